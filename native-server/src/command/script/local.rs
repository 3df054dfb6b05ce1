//! Runs scripts on the client's node where no journal can: those without a key, and those that only read a key of an available keyspace.

use super::Lua;
use crate::access::User;
use crate::command::answer::Moment;
use crate::pubsub::Channels;
use bytes::Bytes;
use kvorum_core::data::{Op, Refusal, Reply};
use kvorum_core::value::{Draft, Held, Stop, Time, Transaction, Verdict};
use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::Instant;

/// A script on one key or none.
#[derive(Debug)]
pub struct LocalRun {
    key: Option<Bytes>,
    /// The user whose rights the script needs, unless that has all.
    user: Option<Arc<User>>,
    channels: Arc<Channels>,
    /// What the key holds, once that is read.
    copy: Option<Option<Held>>,
    /// The time in Unix milliseconds, and when it was that.
    clock: (u64, Instant),
}

impl LocalRun {
    /// One that has read nothing yet.
    pub fn new(
        key: Option<Bytes>,
        user: Option<Arc<User>>,
        channels: Arc<Channels>,
        now_ms: u64,
    ) -> LocalRun {
        LocalRun { key, user, channels, copy: None, clock: (now_ms, Instant::now()) }
    }
    /// What to ask next, or the reply to `transaction`.
    pub fn pull(&mut self, transaction: &Transaction) -> ControlFlow<Reply, Op> {
        if let (Some(key), None) = (&self.key, &self.copy) {
            return ControlFlow::Continue(Op::Get { key: key.clone(), r: None });
        }
        let (held, (then_ms, since)) = (self.copy.take().flatten(), self.clock);
        // A value that was live when it was read stays so for this run.
        let last_ms =
            held.as_ref().and_then(|held| held.ends_ms).map_or(u64::MAX, |ends_ms| ends_ms.saturating_sub(1));
        let time = Time::at(last_ms.min(then_ms + since.elapsed().as_millis() as u64));
        let users = |_: &[u8]| self.user.clone();
        let run = |draft: &mut Draft<'_>| transaction.run(draft, Some(&mut Lua::new(&users, &self.channels)));
        ControlFlow::Break(match Draft::on_one_key(self.key.as_deref().map(|key| (key, held)), time, run) {
            Verdict::Done(responses) => Reply::Ran(responses),
            Verdict::Stopped(Stop::AnswerTooLarge(bytes)) => Reply::Refused(Refusal::AnswerTooLarge(bytes)),
            Verdict::Stopped(Stop::TooLarge) => Reply::Refused(Refusal::StepTooLarge),
            _ => Reply::Refused(Refusal::Invalid("this script can use only the one key that it declares")),
        })
    }
    /// Takes the reply to its read. Gives it back if it is a refusal.
    pub fn on_reply(&mut self, reply: Reply, moment: Moment) -> Option<Reply> {
        let Reply::Read(read) = reply else { return Some(reply) };
        (self.copy, self.clock) = (Some(read.held(moment.now_ms)), (moment.now_ms, Instant::now()));
        None
    }
}
