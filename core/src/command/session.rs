//! What a client's earlier commands have set for its later ones, and the commands that need nothing else of
//! a node. A driver finds a command's [`Verb`], checks it, and adds commands of its own.

use super::answer::Answer;
use super::args::Args;
use super::error::{CommandError, err, no_member, wrong_arity};
use super::keyspace::{AllKeys, route_all_keys, select};
use super::queue::Queued;
use super::reply::{Protocol, Replies};
use super::route::Route;
use super::scope::{Caller, Scope};
use super::transaction::Multi;
use super::verb::Verb;
use super::wait::{self, LastWrite};
use crate::base::KeyspaceId;
use crate::data::Op;
use crate::ring::ClusterView;
use crate::value::Call;
use alloc::sync::Arc;
use bytes::Bytes;

/// What `CLIENT REPLY` has asked for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum ReplyMode {
    /// Every command is answered.
    #[default]
    On,
    /// No command is.
    Off,
    /// The next one is not.
    SkipNext,
}

/// The state of a client between two commands.
#[derive(Debug, Default)]
pub struct Session {
    /// The database that it has selected.
    pub keyspace: KeyspaceId,
    /// The version of RESP that it speaks.
    pub protocol: Protocol,
    /// Whether it wants answers.
    pub reply_mode: ReplyMode,
    /// Its `MULTI`, and the keys that it watches.
    pub multi: Multi,
    /// The command that is being planned is not answered before the other members know what it has changed.
    pub awaits_members: bool,
    pub(super) last_write: LastWrite,
}

impl Session {
    /// Describes the client to the code that routes its commands.
    #[inline]
    pub fn caller(&self, client: u64, view: Option<&ClusterView>, now_ms: u64) -> Caller {
        let (keyspace, protocol) = (self.keyspace, self.protocol);
        Caller { client, keyspace, scope: Scope::of(view, keyspace), protocol, now_ms }
    }

    /// Routes a command, or appends its answer and returns `None`. Only `RANDOMKEY` uses `random`.
    ///
    /// `EXEC` goes to [`Multi::exec`] instead, because a transaction may hold commands of the driver.
    pub fn plan(
        &mut self,
        (verb, args): (Verb, Args<'_>),
        caller: Caller,
        view: Option<&ClusterView>,
        random: u64,
        out: &mut Replies<'_>,
    ) -> Result<Option<Route>, CommandError> {
        let all_keys = |command| route_all_keys(command, args, caller.keyspace, view).map(Some);
        match verb {
            Verb::Scan => return all_keys(AllKeys::Scan),
            Verb::Keys => return all_keys(AllKeys::Keys),
            Verb::RandomKey => return all_keys(AllKeys::RandomKey(random)),
            Verb::DbSize => return all_keys(AllKeys::DbSize),
            Verb::FlushDb => return all_keys(AllKeys::FlushDb),
            Verb::FlushAll => return all_keys(AllKeys::FlushAll),
            Verb::Watch => return self.multi.watch(args, caller).map(Some),
            Verb::KvExplain => {
                let op = Op::Explain { key: Bytes::copy_from_slice(args.get(1)) };
                return Ok(Some(Route::Ask { op, answer: Answer::Explained }));
            }
            Verb::Multi => self.multi.begin().map(|()| out.ok())?,
            Verb::Discard => self.multi.discard().map(|()| out.ok())?,
            Verb::Unwatch => {
                self.multi.unwatch();
                out.ok();
            }
            Verb::Select => {
                self.keyspace = select(args.get(1), view)?;
                out.ok();
            }
            Verb::Wait | Verb::WaitAof => {
                wait::check_arguments(verb, args, caller.now_ms)?;
                self.last_write.answer(verb, &view.ok_or_else(no_member)?.topology, self.keyspace, out);
            }
            Verb::Ping if args.len() == 1 => out.simple("PONG"),
            Verb::Ping if args.len() > 2 => return Err(wrong_arity("ping")),
            Verb::Ping | Verb::Echo => out.bulk(args.get(1)),
            _ => return Err(err("internal error: the command is not implemented")),
        }
        Ok(None)
    }

    /// Checks a command on keys that follows `MULTI`.
    pub fn queued_call(&mut self, call: Arc<Call>, caller: Caller) -> Result<Queued, CommandError> {
        let (queued, votes) = Queued::of_call(call, caller)?;
        self.last_write.queue(votes);
        Ok(queued)
    }

    /// Checks a command that follows `MULTI`, if planning it would change the session.
    pub fn queued_setting(&self, verb: Verb, args: Args<'_>) -> Option<Result<Queued, CommandError>> {
        match verb {
            Verb::Unwatch => Some(Ok(Queued::unwatch())),
            Verb::Select => Some(Queued::select(args.get(1), self.keyspace)),
            _ => None,
        }
    }

    /// Whether a command that began under the mode `before` gets no answer. Uses up a `SKIP`.
    #[inline]
    pub(super) fn take_silence(&mut self, before: ReplyMode) -> bool {
        if before == ReplyMode::On || self.reply_mode == ReplyMode::On {
            return false;
        }
        if (before, self.reply_mode) == (ReplyMode::SkipNext, ReplyMode::SkipNext) {
            self.reply_mode = ReplyMode::On;
        }
        true
    }
}
