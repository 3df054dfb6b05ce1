//! What a [`Changer`](super::Changer) takes and puts out, and what its stages share.

use crate::base::{Epoch, KeyspaceId, MemberId, Micros};
use crate::command::error::CommandError;
use crate::control::MemberSnapshot;
use crate::data::{Op, Reply};
use crate::ring::{Libraries, Library, LibraryChange, LibraryError, View};
use alloc::{collections::VecDeque, format, string::String, sync::Arc, vec::Vec};
use bytes::Bytes;

/// Longest wait for a decision, or for the next barrier to be committed.
pub(super) const SILENCE_MAX: Micros = Micros::from_secs(5);
/// Longest wait of a change for those of other clients, in each stage.
pub(super) const TURN_TIME_MAX: Micros = Micros::from_secs(30);
/// The pause before a request is repeated.
pub(super) const RETRY_PAUSE: Micros = Micros::from_millis(10);

/// Names a change in the whole cluster. The driver draws it at random.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ChangeId(pub u64);

/// The code of a library that a client wants loaded.
#[derive(Debug, Clone)]
pub struct LibrarySource {
    /// The name that its first line gives it.
    pub name: Bytes,
    /// With the first line.
    pub code: Bytes,
}

/// The subcommands of `FUNCTION` that change the libraries.
#[derive(Debug)]
pub enum LibraryCommand {
    /// `LOAD`.
    Load {
        /// The libraries. A Redis client sends one.
        sources: Vec<LibrarySource>,
        /// `REPLACE`.
        replaces: bool,
    },
    /// `DELETE` of that name.
    Delete(Bytes),
    /// `FLUSH`.
    Flush,
}

/// A change of the function libraries.
#[derive(Debug)]
pub struct LibraryRequest {
    /// The subcommand.
    pub command: LibraryCommand,
    /// Its client sends it to each master. So it succeeds if it is done already.
    pub may_be_repeated: bool,
}

/// What this node knows of a member's topology.
#[derive(Debug, Clone, Copy)]
pub struct MemberEpoch {
    /// The member.
    pub id: MemberId,
    /// The newest topology that it is known to have adopted.
    pub epoch: Epoch,
    /// Whether it may soon tell of a newer one.
    pub is_in_reach: bool,
}

impl From<&MemberSnapshot> for MemberEpoch {
    fn from(member: &MemberSnapshot) -> MemberEpoch {
        MemberEpoch { id: member.id, epoch: member.epoch, is_in_reach: member.is_in_reach() }
    }
}

/// What has happened.
#[derive(Debug)]
pub enum Input {
    /// A client asks for a change. It gets exactly one [`Output::Answer`].
    Request(ChangeId, LibraryRequest),
    /// Answers [`Output::Probe`].
    Probed(ChangeId, Reply),
    /// Answers [`Output::Compile`].
    Compiled(Result<Library, CommandError>),
    /// Answers [`Output::ListMembers`], with `None` if the control plane does not say.
    Members(Option<Vec<MemberEpoch>>),
    /// Answers [`Output::CommitBarriers`], in the order of the requests.
    BarrierReplies(Vec<Reply>),
    /// Time has passed. Early and repeated wakes are harmless.
    Wake,
}

/// What the driver must do. It owes an input for each output that names one, and may take its time.
#[derive(Debug)]
pub enum Output {
    /// Send this request to a shard, for [`Input::Probed`].
    Probe(ChangeId, KeyspaceId, Op),
    /// Run this code and note what it registers, for [`Input::Compiled`].
    Compile(LibrarySource),
    /// Hand the control plane [`Setting::Libraries`](crate::control::Setting::Libraries), asked for in that epoch.
    Propose(Epoch, Arc<Libraries>),
    /// Ask the control plane about all members, for [`Input::Members`].
    ListMembers,
    /// Send these requests to the shards, for [`Input::BarrierReplies`].
    CommitBarriers(KeyspaceId, Vec<Op>),
    /// Tell the audit log what the client of this change has done.
    Log(ChangeId, String),
    /// The change has ended. With the code `INDOUBT` its outcome is unknown, and with any other error it is not done.
    Answer(ChangeId, Result<(), CommandError>),
}

/// Who waits for a change.
#[derive(Debug, Clone, Copy)]
pub(super) struct Client {
    pub id: ChangeId,
    pub may_be_repeated: bool,
}

/// What the stages see during one input, and what each hands to the next.
pub(super) struct Context<'a> {
    pub now: Micros,
    pub view: &'a View,
    pub out: &'a mut VecDeque<Output>,
    /// The changes that go on to the decider.
    pub compiled: Vec<(Client, LibraryChange)>,
    /// Those that go on to the enforcer, each with its refusal if it has one.
    pub decided: Vec<(ChangeId, Option<LibraryError>)>,
}

impl<'a> Context<'a> {
    pub fn libraries(&self) -> &'a Libraries {
        &self.view.topology.libraries
    }

    pub fn fail(&mut self, id: ChangeId, error: CommandError) {
        self.out.push_back(Output::Answer(id, Err(error)));
    }
}

pub(super) fn in_doubt(why: &str) -> CommandError {
    CommandError {
        code: "INDOUBT",
        message: format!("outcome unknown: {why}; send the command again").into(),
    }
}
