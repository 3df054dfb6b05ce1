//! Runs scripts on the client's node where no journal can: those without a key, those that only read a key of an available keyspace, and
//! the compilation of `SCRIPT LOAD`. One that takes more than a moment is begun again on a worker thread.
//!
//! A function gets here only in an available keyspace. It runs after a journal has confirmed that this node's libraries are current.

use super::Lua;
use super::limits::CpuMeter;
use crate::command::local::ServerInfo;
use crate::command::node::NodeFacts;
use crate::command::session::Session;
use crate::shared::access::User;
use crate::shared::libraries::CurrentLibraries;
use crate::shared::pubsub::Channels;
use bytes::Bytes;
use kvorum_core::base::{KeyspaceId, Micros};
use kvorum_core::command::{LocalJob, LocalScript, Moment, Next};
use kvorum_core::data::{IN_PLACE_TIME, Op, Refusal, Reply};
use kvorum_core::value::{Draft, Held, Meter, Time, Transaction, Verdict};
use std::sync::Arc;
use std::time::Instant;

/// A script on one key or none.
#[derive(Debug, Clone)]
pub struct LocalRun {
    key: Option<Bytes>,
    /// The user whose rights the script needs, unless that has all.
    user: Option<Arc<User>>,
    channels: Arc<Channels>,
    libraries: Arc<CurrentLibraries>,
    /// The read that has to succeed before a function runs, until it has.
    probe: Option<(KeyspaceId, Op)>,
    keyspace: KeyspaceId,
    server: ServerInfo,
    step_bytes_max: u64,
    /// What the key holds, once that is read.
    copy: Option<Option<Held>>,
    /// The time in Unix milliseconds, and when it was that.
    clock: (u64, Instant),
    /// It has overrun its time on the data thread.
    is_long: bool,
}

impl LocalRun {
    /// One that has read nothing yet.
    pub fn new(key: Option<Bytes>, session: &Session, node: &dyn NodeFacts, now_ms: u64) -> LocalRun {
        let (settings, keyspace) = (node.settings(), session.keyspace);
        LocalRun {
            key,
            user: session.login().map(|login| login.user.clone()),
            channels: settings.channels.clone(),
            libraries: settings.libraries.clone(),
            probe: None,
            keyspace,
            server: ServerInfo::new(settings, node.view().map(|view| &**view), keyspace),
            step_bytes_max: settings.step_bytes_max,
            copy: None,
            clock: (now_ms, Instant::now()),
            is_long: false,
        }
    }

    /// The same for a function, with the core's [probe](kvorum_core::command::library_fence::probe).
    pub fn after(self, probe: Option<(KeyspaceId, Op)>) -> LocalRun {
        LocalRun { probe, ..self }
    }

    fn run(&self, transaction: &Transaction, time_max: Micros, meter: &mut dyn Meter) -> Reply {
        let (held, (then_ms, since)) = (self.copy.clone().flatten(), self.clock);
        // A value that was live when it was read stays so for this run.
        let last_ms =
            held.as_ref().and_then(|held| held.ends_ms).map_or(u64::MAX, |ends_ms| ends_ms.saturating_sub(1));
        let time = Time::at(last_ms.min(then_ms + since.elapsed().as_millis() as u64));
        let lua = &mut Lua {
            users: &|_| self.user.clone(),
            channels: &self.channels,
            libraries: &self.libraries,
            server: &|_| self.server,
            began: Instant::now(),
        };
        let run = |draft: &mut Draft<'_>| {
            draft.keyspace = self.keyspace;
            draft.step_bytes_max = self.step_bytes_max;
            draft.budget.end_at(time_max);
            transaction.run(draft, Some(lua))
        };
        let key = self.key.as_deref().map(|key| (key, held));
        Reply::Refused(match Draft::on_one_key_metered(key, time, Some(meter), run) {
            Verdict::Done(responses) => return Reply::Ran(responses),
            Verdict::Stopped(stop) if let Some(refusal) = Refusal::of_limit(stop, time_max) => refusal,
            _ => Refusal::Invalid("this script can use only the one key that it declares"),
        })
    }
}

impl LocalScript for LocalRun {
    fn pull(&mut self, transaction: &Transaction) -> Next {
        if let Some((_, probe)) = &self.probe {
            return Next::Ask(probe.clone());
        }
        if let (Some(key), None) = (&self.key, &self.copy) {
            return Next::Ask(Op::Get { key: key.clone(), r: None });
        }
        if self.is_long {
            return Next::Ask(Op::Run(Box::new(Transaction::of([]))));
        }
        match self.run(transaction, IN_PLACE_TIME, &mut CpuMeter::start()) {
            Reply::Refused(Refusal::TooLong(_)) => {
                self.is_long = true;
                Next::Job
            }
            reply => {
                self.copy = None;
                Next::End(reply)
            }
        }
    }

    fn keyspace(&self) -> Option<KeyspaceId> {
        self.probe.as_ref().map(|(keyspace, _)| *keyspace)
    }

    fn job(&self, transaction: &Transaction) -> Option<LocalJob> {
        let (local, transaction) = self.is_long.then(|| (self.clone(), transaction.clone()))?;
        Some(Box::new(move |time_max| local.run(&transaction, time_max, &mut CpuMeter::start())))
    }
    fn on_reply(&mut self, reply: Reply, moment: Moment) -> Option<Reply> {
        (self.copy, self.is_long) = (None, false);
        if self.probe.take_if(|_| matches!(reply, Reply::Ran(_))).is_some() {
            return None;
        }
        let Reply::Read(read) = reply else { return Some(reply) };
        (self.copy, self.clock) = (Some(read.held(moment.now_ms)), (moment.now_ms, Instant::now()));
        None
    }
}
