//! What a client's earlier commands have set for its later ones, and the commands that need nothing else of
//! a node. A driver finds a command's [`Verb`], checks it, and adds commands of its own.

use super::allow_split::AllowSplit;
use super::answer::Answer;
use super::args::Args;
use super::cluster_client::{CROSS_SLOT, ClusterClient, Role, slot_map_of};
use super::error::{CommandError, err, no_member, wrong_arity};
use super::keyspace::{AllKeys, route_all_keys, select};
use super::queue::Queued;
use super::reply::{Protocol, Replies};
use super::route::Route;
use super::scope::{Caller, Scope};
use super::transaction::{Exec, Multi};
use super::verb::Verb;
use super::wait::{self, LastWrite};
use crate::base::KeyspaceId;
use crate::data::Op;
use crate::ring::{View, is_of_slot, slot_of};
use crate::value::Call;
use alloc::{boxed::Box, sync::Arc};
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
    /// Set if it has come through a port for clients of Redis Cluster.
    pub cluster: Option<Box<ClusterClient>>,
    pub(super) last_write: LastWrite,
}

impl Session {
    /// Describes the client to the code that routes its commands.
    #[inline]
    pub fn caller(&self, client: u64, view: Option<&View>, now_ms: u64, allow_split: AllowSplit) -> Caller {
        let (keyspace, protocol) = (self.keyspace, self.protocol);
        let (scope, is_cluster_client) = (Scope::of(view, keyspace), self.cluster.is_some());
        let may_split = allow_split.contains(keyspace) && !is_cluster_client;
        Caller { client, keyspace, scope, protocol, now_ms, is_cluster_client, may_split }
    }

    /// The port through which it has come, if it is a client of Redis Cluster.
    #[inline]
    pub fn role(&self) -> Option<Role> {
        self.cluster.as_ref().map(|cluster| cluster.role)
    }

    /// Refuses or redirects the command of a cluster client by its keys or its shard channels. The driver asks before it
    /// plans or queues a command.
    #[inline]
    pub fn admit<'k>(
        &mut self,
        (verb, args): (Verb, Args<'k>),
        mut keys: impl Iterator<Item = &'k [u8]>,
        view: Option<&View>,
    ) -> Result<(), CommandError> {
        let Some(cluster) = &mut self.cluster else { return Ok(()) };
        // A drained node cannot deliver messages to other members. It redirects `PUBLISH` and scripts without keys by
        // the slot of their first argument.
        let is_drained = || slot_map_of(view, self.keyspace).is_ok_and(|map| map.is_drained());
        let first = keys.next().or_else(|| (verb.may_publish() && is_drained()).then(|| args.get(1)));
        let Some(first) = first else { return Ok(()) };
        let (slot, map) = (slot_of(first), slot_map_of(view, self.keyspace)?);
        if !is_of_slot(keys, first) {
            return Err(CROSS_SLOT);
        }
        // A drained node runs no command. It still queues those of a transaction, whose `EXEC` gives the answer.
        let is_bound = self.multi.slot() == Some(slot) && (self.multi.is_open() || !map.is_drained());
        cluster.admit(slot, map, is_bound)?;
        self.multi.bind(slot);
        Ok(())
    }

    /// [`Session::admit`] for a command on one key outside a transaction. After `false` the driver has to ask that.
    #[inline]
    pub fn admit_plain(&mut self, key: &[u8], view: Option<&View>) -> bool {
        let Some(cluster) = &mut self.cluster else { return true };
        let slot = slot_of(key);
        slot_map_of(view, self.keyspace)
            .is_ok_and(|map| map.redirection(slot).is_none() && cluster.admit(slot, map, false).is_ok())
    }

    /// Whether its blocking command has to end with [`Interruption::Drained`](super::Interruption::Drained). The driver
    /// asks after each change of the view.
    pub fn redirects_waiters(&self, view: Option<&View>) -> bool {
        self.cluster.is_some() && slot_map_of(view, self.keyspace).is_ok_and(|map| map.is_drained())
    }

    /// `EXEC`: ends the transaction and the watch, or appends its answer and returns `None`.
    ///
    /// A node that was drained meanwhile redirects a cluster client. After a `WATCH` it answers as if a key
    /// had changed, because the client would repeat the transaction without its watch.
    pub fn exec(&mut self, view: Option<&View>, out: &mut Replies<'_>) -> Result<Option<Exec>, CommandError> {
        let (slot, is_watching) =
            (self.multi.slot().filter(|_| !self.multi.is_broken()), self.multi.is_watching());
        let exec = self.multi.exec()?;
        if let Some((cluster, slot)) = self.cluster.as_mut().zip(slot) {
            let map = slot_map_of(view, self.keyspace)?;
            let admitted = cluster.admit(slot, map, !map.is_drained());
            if admitted.is_err() && is_watching {
                out.null_array();
                return Ok(None);
            }
            admitted?;
        }
        Ok(Some(exec))
    }

    /// Routes a command, or appends its answer and returns `None`. Only `RANDOMKEY` uses `random`.
    ///
    /// `EXEC` goes to [`Session::exec`] instead, because a transaction may hold commands of the driver.
    pub fn plan(
        &mut self,
        (verb, args): (Verb, Args<'_>),
        caller: Caller,
        view: Option<&View>,
        random: u64,
        out: &mut Replies<'_>,
    ) -> Result<Option<Route>, CommandError> {
        let all_keys = |command| route_all_keys(command, args, caller, view).map(Some);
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
                self.keyspace = select(args.get(1), caller, view)?;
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
