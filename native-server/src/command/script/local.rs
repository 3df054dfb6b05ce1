//! Runs scripts on the client's node where no journal can: those without a key, and those that only read a key of an available keyspace.
//!
//! Until all members know journals, scripts on a strong key run here too, on a copy of it. What they have made of that is written if the key
//! is unchanged, else they run again. That part goes with `core/src/data/registers`.

use super::super::Moment;
use super::super::strong::held_in;
use super::Lua;
use crate::access::User;
use crate::pubsub::Channels;
use bytes::Bytes;
use kvorum_core::data::{Expiry, Op, Refusal, Reply, Together, run_on_draft};
use kvorum_core::value::{
    ANSWER_BYTES_MAX, Draft, Held, Kind, Records, Stop, Time, Totals, hash_of, key_record,
};
use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::{Duration, Instant};

const NO_COLLECTIONS: Refusal =
    Refusal::Invalid("collections work once all members of the cluster run this version");

/// Commands and scripts on one key or none, until their outcome is written.
#[derive(Debug)]
pub struct LocalRun {
    key: Option<Bytes>,
    /// The user whose rights the scripts need, unless that has all.
    user: Option<Arc<User>>,
    channels: Arc<Channels>,
    /// What the key holds, once that is read.
    copy: Option<Option<Held>>,
    /// The time, and when it was that.
    moment: (Moment, Instant),
    /// How long its own requests may still take.
    time_left: Duration,
    /// The reply of the last run, while its change is being written.
    unwritten: Option<Reply>,
}

/// The one record that a run may use, under its record key.
struct OneKey(Option<(Bytes, Option<Bytes>)>);

impl Records for OneKey {
    fn get(&mut self, record_key: &[u8]) -> Result<Option<Bytes>, Stop> {
        self.0
            .as_ref()
            .filter(|(own, _)| own == record_key)
            .map(|(_, record)| record.clone())
            .ok_or(Stop::Unreadable)
    }
}

impl LocalRun {
    /// One that is to be done within `time`.
    pub fn new(
        key: Option<Bytes>,
        user: Option<Arc<User>>,
        channels: Arc<Channels>,
        now_ms: u64,
        time: Duration,
    ) -> LocalRun {
        let moment = (Moment { now_ms, lineage: 0 }, Instant::now());
        LocalRun { key, user, channels, copy: None, moment, time_left: time, unwritten: None }
    }
    /// What to ask next, or the reply to `together`.
    pub fn pull(&mut self, together: &Together) -> ControlFlow<(Reply, Moment), Op> {
        if let (Some(key), None) = (&self.key, &self.copy) {
            return ControlFlow::Continue(Op::Get { key: key.clone(), r: None });
        }
        let (held, (moment, since)) = (self.copy.take().flatten(), self.moment);
        // A value that was live when it was read stays so for this run.
        let last_ms =
            held.as_ref().and_then(|held| held.ends_ms).map_or(u64::MAX, |ends_ms| ends_ms.saturating_sub(1));
        let now_ms = last_ms.min(moment.now_ms + since.elapsed().as_millis() as u64);
        let record_key = self.key.as_ref().map(|key| key_record(hash_of(key), key));
        let records = &mut OneKey(
            record_key.clone().map(|record_key| (record_key, held.as_ref().map(Held::to_record))),
        );
        let mut draft = Draft::new(
            records,
            Totals::default(),
            Time { own_ms: now_ms, agreed_ms: Some(now_ms), removes_through_ms: now_ms },
        );
        draft.value_bytes_max = crate::resp::Limits::default().bulk_bytes_max;
        let users = |_: &[u8]| self.user.clone();
        let lua = &mut Lua::new(&users, &self.channels);
        let reply = run_on_draft(Op::Together(Box::new(together.clone())), &mut draft, lua)
            .unwrap_or_else(Reply::Refused);
        let change = record_key.and_then(|record_key| draft.finish().changes.remove(&record_key));
        let (Some(key), Some(record), Reply::Together(Some(_))) = (self.key.clone(), change, &reply) else {
            return ControlFlow::Break((reply, moment));
        };
        let op = match record.and_then(|record| Held::of_record(&record).ok()) {
            None => Op::Delete { key: key.clone(), context: None, w: None },
            Some(Held { kind: Kind::String, bytes: value, ends_ms, .. }) => Op::Put {
                key: key.clone(),
                value,
                context: None,
                expiry: ends_ms.map_or(Expiry::Never, Expiry::At),
                w: None,
            },
            Some(_) => return ControlFlow::Break((Reply::Refused(NO_COLLECTIONS), moment)),
        };
        (self.unwritten, self.moment.1) = (Some(reply), Instant::now());
        let watched = vec![(key.clone(), held.map(|held| held.version).unwrap_or_default())];
        ControlFlow::Continue(Op::Together(Box::new(Together {
            key,
            watched,
            ops: vec![op],
            answer_bytes_max: ANSWER_BYTES_MAX,
        })))
    }
    /// Takes a reply. Returns that to the whole, unless there is more to pull.
    pub fn on_reply(&mut self, reply: Reply, moment: Moment) -> Option<Reply> {
        self.time_left = self.time_left.saturating_sub(self.moment.1.elapsed());
        self.moment = (moment, Instant::now());
        match reply {
            Reply::Read(read) => {
                self.copy = Some(held_in(&read, moment.now_ms));
                None
            }
            Reply::Together(Some(_)) => self.unwritten.take(),
            Reply::Together(None) => self.time_left.is_zero().then_some(Reply::Refused(Refusal::TryAgain(
                "the script could not commit, because other clients keep changing its key",
            ))),
            other => Some(other),
        }
    }
}
