//! Commands that take several requests, such as `MGET`, `SCAN` and `FLUSHDB`. A [`Task`] says what to ask next,
//! collects the replies in any order, and encodes one answer. It knows no shards and no connection.

mod batch;
mod blocking;
mod flush;
mod key_by_key;
mod order;
mod rename;
mod slot_keys;
mod snapshot;
mod step;
mod walk;

pub use batch::{Batch, Step};
pub use blocking::{Blocking, Interruption};
pub use flush::Flush;
pub use key_by_key::KeyByKey;
pub use rename::Rename;
pub use slot_keys::SlotKeys;
pub use snapshot::Snapshot;
pub use step::{LocalJob, LocalScript, Next, OneStep, Part, Shape};
pub use walk::{RandomWalk, ScanWalk, Walk};

use super::answer::{Answer, LISTED_KEY_BYTES, Moment, is_unacknowledged, refusal_message, refuse};
use super::matching::{Matching, TOO_COSTLY, TooCostly};
use super::scope::Scope;
use crate::base::{KeyspaceId, PartitionId};
use crate::command::publication::Publication;
use crate::command::reply::Replies;
use crate::data::{Op, Refusal, Reply};
use crate::ring::{View, targets_of};
use crate::value::{Command, Difference, KEYS_BYTES_MAX, KEYS_COUNT_MAX, Kind, Transaction};
use alloc::{boxed::Box, format, string::ToString, vec, vec::Vec};
use bytes::Bytes;

/// Most requests of one command in flight: enough to fill a batch, too few to crowd others out.
const WINDOW: usize = 128;
/// Most bytes of values that `MGET` or `EXEC` answers with.
const GET_BYTES_MAX: usize = 512 << 20;
/// Takes the place of a command whose values do not fit into the answer of `EXEC` any more.
const TRANSACTION_TOO_LARGE: Refusal =
    Refusal::Invalid("the values of the transaction total more than 512 MiB; ask for fewer at once");

/// A command that takes several requests. Pulled: [`Task::pull`] says what to ask, [`Task::on_reply`] takes the
/// answers in any order, [`Task::encode`] encodes the reply once [`Task::is_finished`].
#[derive(Debug)]
pub struct Task {
    /// The keyspace that it asks about.
    keyspace: KeyspaceId,
    kind: TaskKind,
    outstanding: usize,
    refusal: Option<Refusal>,
    /// Memory of the keys that `SCAN` or `KEYS` has found.
    listed_bytes: usize,
    fallback: Option<Fallback>,
    /// It is an `EXEC` that changes subscriptions. No later command is planned before its end.
    pub is_subscribing: bool,
    has_failed: bool,
    /// One of its writes is done, so a refusal of another must not say that nothing was done.
    has_written: bool,
    /// What sharding would change of it, until its connection has counted that.
    pub(super) difference: Option<Box<Difference>>,
}

/// Makes the task that takes the place of a step whose keyspace has been sharded. With `--allow-split` it also replaces one that is too
/// large or too long.
pub(super) struct Fallback {
    make: Box<dyn FnOnce() -> Option<Box<Task>> + Send>,
    is_for_limits: bool,
}

impl Fallback {
    pub(super) fn new(make: impl FnOnce() -> Option<Box<Task>> + Send + 'static) -> Fallback {
        Fallback { make: Box::new(make), is_for_limits: true }
    }

    /// The same for a step that is refused for a limit rather than done in parts.
    pub(super) fn if_sharded(make: impl FnOnce() -> Option<Box<Task>> + Send + 'static) -> Fallback {
        Fallback { is_for_limits: false, ..Fallback::new(make) }
    }

    fn is_for(&self, refusal: &Refusal) -> bool {
        let is_limit = matches!(refusal, Refusal::StepTooLarge | Refusal::TooLong(_));
        *refusal == Refusal::CrossSlot || (is_limit && self.is_for_limits)
    }
}

impl core::fmt::Debug for Fallback {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        f.write_str("Fallback")
    }
}

/// What is done.
#[derive(Debug)]
pub enum TaskKind {
    /// `MGET`, `MSET`, `DEL` and `EXISTS` in an available keyspace, or with `--allow-split`.
    KeyByKey(KeyByKey),
    /// `MGET` and `EXISTS` over several slots, at one moment.
    Snapshot(Box<Snapshot>),
    /// `BLPOP` and its kin.
    Blocking(Box<Blocking>),
    /// `PUBLISH`. It asks nothing, and whoever would start it sends its message instead.
    Publish(Publication),
    /// `RENAME` across slots, with `--allow-split`.
    Rename(Box<Rename>),
    /// `SCAN`.
    Scan {
        /// Where it goes, and how far.
        walk: ScanWalk,
        /// Only these.
        pattern: Option<Bytes>,
        /// Only of this type.
        kind: Option<Kind>,
        /// What matched.
        found: Vec<Bytes>,
    },
    /// `KEYS`.
    Keys {
        /// Pages still to be asked.
        walk: Walk,
        /// Only these.
        pattern: Bytes,
        /// What matched.
        found: Vec<Bytes>,
        /// The size of those keys, which is limited.
        bytes: usize,
    },
    /// `RANDOMKEY`.
    Random(RandomWalk),
    /// `CLUSTER COUNTKEYSINSLOT` and `GETKEYSINSLOT`.
    SlotKeys(SlotKeys),
    /// `DBSIZE`.
    Count {
        /// Partitions still to be asked.
        partitions: vec::IntoIter<u16>,
        /// Keys of the partitions that have answered.
        sum: u64,
    },
    /// `EXEC` of commands that each run by themselves.
    Batch(Box<Batch>),
    /// What is one step of a strong keyspace, and `EVAL`.
    Step(Box<OneStep>),
    /// `FLUSHALL`, and a `FLUSHDB` that is not one step.
    Flush(Flush),
}

impl Task {
    /// A task that has asked nothing yet.
    pub fn new(kind: TaskKind) -> Task {
        Task {
            keyspace: KeyspaceId(0),
            kind,
            outstanding: 0,
            refusal: None,
            listed_bytes: 0,
            fallback: None,
            is_subscribing: false,
            has_failed: false,
            has_written: false,
            difference: None,
        }
    }
    /// Whether the cluster has failed to acknowledge one of its requests.
    pub fn has_failed(&self) -> bool {
        self.has_failed
    }
    pub(super) fn boxed(kind: TaskKind) -> Box<Task> {
        Box::new(Task::new(kind))
    }
    /// One that is a single step.
    pub fn of_step(step: OneStep) -> Box<Task> {
        Task::boxed(TaskKind::Step(Box::new(step)))
    }
    /// The same, with what is done instead if it is refused.
    pub(super) fn or_else(mut self: Box<Task>, fallback: Fallback) -> Box<Task> {
        self.fallback = Some(fallback);
        self
    }

    /// The same, with what sharding would change of it. That is looked for only if all its keys can change in one step.
    #[inline]
    pub fn with_difference(
        mut self: Box<Task>,
        scope: Scope,
        find: impl FnOnce() -> Option<Difference>,
    ) -> Box<Task> {
        if scope == Scope::Keyspace {
            self.difference = find().map(Box::new);
        }
        self
    }

    /// Whether it must replace nothing that is written after its client has gone. `FLUSHDB` deletes whatever it finds.
    pub fn respects_newer(&self) -> bool {
        !self.is_flush()
    }

    pub(super) fn is_flush(&self) -> bool {
        matches!(self.kind, TaskKind::Flush(_))
    }

    /// Chooses the keyspace.
    pub fn set_keyspace(&mut self, keyspace: KeyspaceId) {
        self.keyspace = keyspace;
    }
    /// The keyspace of what was pulled last.
    pub fn keyspace(&self) -> KeyspaceId {
        match &self.kind {
            TaskKind::Batch(batch) => batch.keyspace().unwrap_or(self.keyspace),
            TaskKind::Step(step) => step.keyspace().unwrap_or(self.keyspace),
            _ => self.keyspace,
        }
    }
    /// Memory that it holds for its answer, which is about the size of that.
    pub fn answer_bytes(&self) -> usize {
        match &self.kind {
            TaskKind::Batch(batch) => batch.answer_bytes(),
            TaskKind::Step(step) => step.answer_bytes(),
            TaskKind::Blocking(blocking) => blocking.answer_bytes(),
            TaskKind::Rename(rename) => rename.value_bytes(),
            TaskKind::KeyByKey(parts) => parts.answer_bytes(),
            TaskKind::Snapshot(snapshot) => snapshot.answer_bytes(),
            _ => self.listed_bytes,
        }
    }
    /// The keys of one that has asked nothing yet; `None` if it is about all.
    pub(super) fn keys(&self) -> Option<Vec<&[u8]>> {
        let keys: Vec<&Bytes> = match &self.kind {
            TaskKind::KeyByKey(parts) => parts.call().keys().collect(),
            TaskKind::Snapshot(snapshot) => snapshot.call().keys().collect(),
            TaskKind::Rename(rename) => rename.keys(),
            TaskKind::Step(step) => step.keys(),
            TaskKind::Blocking(blocking) => blocking.call().keys().collect(),
            _ => return None,
        };
        Some(keys.into_iter().map(|key| &key[..]).collect())
    }
    /// Whether it is a command that writes key by key.
    pub(super) fn writes_key_by_key(&self) -> bool {
        matches!(&self.kind, TaskKind::KeyByKey(parts) if !parts.call().definition.only_reads())
    }
    /// Its command, if it is a step of one.
    pub(super) fn only_command(&self) -> Option<&Command> {
        if let TaskKind::Step(step) = &self.kind { step.only_command() } else { None }
    }
    /// Its transaction, if it is a step that its connection can ask for in place of [`Task::pull`].
    pub fn step(&self) -> Option<&Transaction> {
        if let TaskKind::Step(step) = &self.kind {
            step.for_batch().filter(|_| !self.is_subscribing)
        } else {
            None
        }
    }
    /// Whether it is a `WATCH`.
    pub(super) fn is_watch(&self) -> bool {
        matches!(&self.kind, TaskKind::Step(step) if step.is_watch())
    }

    /// Whether it is an `EXEC` whose request needs the answer to a `WATCH`.
    pub(super) fn needs_watch(&self) -> bool {
        matches!(&self.kind, TaskKind::Step(step) if step.needs_watch())
    }

    /// The request for its [`Task::step`].
    pub(super) fn step_request(&mut self) -> Option<Op> {
        if let TaskKind::Step(step) = &mut self.kind { Some(step.request()) } else { None }
    }
    /// Takes the reply to that request. Returns false if it is not finished, and has to be pulled from now on.
    pub(super) fn on_step_reply(&mut self, reply: Reply, moment: Moment) -> bool {
        self.outstanding += 1;
        self.on_reply(0, reply, moment);
        matches!(self.kind, TaskKind::Step(_)) && !self.can_continue()
    }
    /// Sets [`Transaction::author`] and [`Transaction::reader`], if it is one step.
    pub fn set_client(&mut self, author: u64, reader: u64) {
        if let TaskKind::Step(step) = &mut self.kind {
            step.set_client(author, reader);
        }
    }
    /// Whether it was neither refused, nor given up for a watched key.
    pub fn has_run(&self) -> bool {
        self.refusal.is_none() && !matches!(&self.kind, TaskKind::Step(step) if !step.is_done())
    }
    /// Its blocking command, if it is one.
    pub fn blocking(&mut self) -> Option<&mut Blocking> {
        if let TaskKind::Blocking(blocking) = &mut self.kind { Some(blocking) } else { None }
    }
    /// Its message, if it is a `PUBLISH`.
    pub fn publication(&self) -> Option<&Publication> {
        if let TaskKind::Publish(publication) = &self.kind { Some(publication) } else { None }
    }
    /// Whether it may have messages to send when it is done.
    pub fn may_publish(&self) -> bool {
        match &self.kind {
            TaskKind::Batch(batch) => batch.may_publish(),
            TaskKind::Step(step) => step.may_publish(),
            kind => matches!(kind, TaskKind::Publish(_)),
        }
    }
    /// Hands the messages of a finished task to `send`, which returns the number of their receivers. It comes before [`Task::encode`].
    /// Returns false if messages may be lost, because it is in doubt.
    pub fn publish(&mut self, send: &mut dyn FnMut(Publication) -> u64) -> bool {
        match &mut self.kind {
            TaskKind::Batch(batch) => return batch.publish(send),
            TaskKind::Step(step) => step.publish(send),
            _ => {}
        }
        !(self.refusal.as_ref().is_some_and(Refusal::is_in_doubt) && self.may_publish())
    }
    /// See [`OneStep::count_lookups`]. The reads of other tasks are requests of their own, and were counted as such.
    pub fn count_lookups(&self, count: &mut dyn FnMut(bool)) {
        match &self.kind {
            TaskKind::Batch(batch) => batch.tasks_run().for_each(|task| task.count_lookups(count)),
            TaskKind::Step(step) => step.count_lookups(count),
            TaskKind::Snapshot(snapshot) => (0..snapshot.miss_count()).for_each(|_| count(false)),
            _ => {}
        }
    }
    /// Whether it keeps values that it reads now for its answer.
    fn keeps_values(&self) -> bool {
        match &self.kind {
            _ if self.refusal.is_some() => false,
            TaskKind::KeyByKey(parts) => parts.keeps_values(),
            TaskKind::Snapshot(snapshot) => snapshot.keeps_values(),
            TaskKind::Rename(_) => true,
            _ => false,
        }
    }
    /// By how much the reply to the read `number` would increase [`Task::answer_bytes`].
    pub fn kept_bytes(&self, number: u32, reply: &Reply, moment: Moment) -> usize {
        let listed = |pattern: Option<&Bytes>| {
            let Reply::Page(page) = reply else { return 0 };
            let keys = page.entries.iter().map(|entry| &entry.key);
            let matching = matching_keys(pattern, keys).unwrap_or_default();
            matching.iter().map(|key| key.len() + LISTED_KEY_BYTES).sum()
        };
        match &self.kind {
            TaskKind::Batch(batch) => batch.kept_bytes(number, reply, moment),
            TaskKind::Scan { pattern, .. } => listed(pattern.as_ref()),
            TaskKind::Keys { pattern, .. } => listed(Some(pattern)),
            TaskKind::SlotKeys(keys) if let Reply::Page(page) = reply => {
                keys.listed_in(page).map(|key| key.len() + LISTED_KEY_BYTES).sum()
            }
            _ if self.keeps_values() => Answer::Value.bytes(reply, moment),
            _ => 0,
        }
    }
    /// The room that a step needs for its answer. The task does not go on until that is granted.
    pub fn wanted_room(&self) -> Option<usize> {
        match &self.kind {
            _ if self.refusal.is_some() => None,
            TaskKind::Batch(batch) => batch.next_task()?.wanted_room(),
            TaskKind::Step(step) => step.wanted_room(),
            _ => None,
        }
    }
    /// There is that room now.
    pub fn grant_room(&mut self) {
        match &mut self.kind {
            TaskKind::Batch(batch) => batch.grant_room(),
            TaskKind::Step(step) => step.grant_room(),
            _ => {}
        }
    }
    /// Whether the next [`Task::pull`] may run a script.
    pub fn is_script_due(&self) -> bool {
        match &self.kind {
            TaskKind::Batch(batch) => {
                self.can_continue() && batch.next_task().is_some_and(Task::is_script_due)
            }
            TaskKind::Step(step) => self.can_continue() && step.is_script_due(),
            _ => false,
        }
    }
    /// What a worker thread is to run in place of the next request of [`Task::pull`], if that is so.
    pub fn job(&self) -> Option<LocalJob> {
        match &self.kind {
            TaskKind::Batch(batch) => batch.next_task()?.job(),
            TaskKind::Step(step) => step.job(),
            _ => None,
        }
    }
    /// Whether it has more to do without a reply, although [`Task::pull`] has asked nothing.
    pub fn can_continue(&self) -> bool {
        let may_ask = self.outstanding < WINDOW && self.refusal.is_none();
        match &self.kind {
            TaskKind::Batch(batch) => may_ask && batch.can_continue(),
            TaskKind::Step(step) => may_ask && step.can_continue(),
            _ => false,
        }
    }
    /// What to ask next, with a number that comes back with its reply; `None` for now when as much as may be is in
    /// flight, or nothing is left.
    pub fn pull(&mut self) -> Option<(u32, Op)> {
        // The waits of a blocking command cost nothing, and none may wait for another.
        if (self.outstanding >= WINDOW && self.blocking().is_none()) || self.refusal.is_some() {
            return None;
        }
        let next = match &mut self.kind {
            TaskKind::KeyByKey(parts) => parts.pull().map_err(|refusal| self.refusal = Some(refusal)).ok()?,
            TaskKind::Snapshot(snapshot) => {
                snapshot.pull().map_err(|refusal| self.refusal = Some(refusal)).ok()?
            }
            TaskKind::Scan { walk, .. } => walk.pull().filter(|_| self.outstanding == 0).map(|op| (0, op)),
            TaskKind::Keys { walk, .. } => walk.pull(),
            TaskKind::Random(walk) => walk.pull(),
            TaskKind::SlotKeys(keys) => keys.pull(),
            TaskKind::Count { partitions, .. } => {
                partitions.next().map(|id| (0, Op::Count { partition: PartitionId(id) }))
            }
            TaskKind::Batch(batch) => batch.pull(),
            TaskKind::Step(step) => {
                step.pull().map_err(|refusal| self.refusal = Some(refusal)).ok()?.map(|op| (0, op))
            }
            TaskKind::Blocking(blocking) => blocking.pull(),
            TaskKind::Publish(_) => None,
            TaskKind::Rename(rename) => rename.pull().map(|op| (0, op)),
            TaskKind::Flush(flush) => flush.pull(self.outstanding == 0).map(|(keyspace, number, op)| {
                self.keyspace = keyspace;
                (number, op)
            }),
        };
        self.outstanding += usize::from(next.is_some());
        next
    }
    /// Takes the reply to what was asked under `number`.
    pub fn on_reply(&mut self, number: u32, reply: Reply, moment: Moment) {
        self.outstanding -= 1;
        // A blocking command repeats what was refused.
        self.has_failed = is_unacknowledged(&reply) || (self.has_failed && self.blocking().is_none());
        if let TaskKind::Batch(batch) = &mut self.kind {
            return batch.on_reply(number, reply, moment);
        }
        if let Some(blocking) = self.blocking() {
            return blocking.on_reply(number, reply);
        }
        if let TaskKind::Step(step) = &mut self.kind {
            let Err(refusal) = step.on_reply(reply, moment) else { return };
            let fallback = self.fallback.take_if(|fallback| fallback.is_for(&refusal));
            return match fallback.and_then(|fallback| (fallback.make)()) {
                Some(fallback) => {
                    *self = Task { keyspace: self.keyspace, is_subscribing: self.is_subscribing, ..*fallback }
                }
                None => self.refuse(refusal),
            };
        }
        let reply = match &mut self.kind {
            TaskKind::Flush(flush) => flush.on_reply(number, reply),
            _ => Some(reply),
        };
        let reply = match reply {
            None => return,
            Some(Reply::Refused(Refusal::Sharded(partition_count))) => {
                return self.begin_again(partition_count);
            }
            Some(Reply::Refused(refusal)) => return self.refuse(refusal),
            Some(reply) => reply,
        };
        self.has_written |= matches!(reply, Reply::Written(_));
        match &mut self.kind {
            TaskKind::KeyByKey(parts) => {
                if let Err(refusal) = parts.on_reply(number, &reply, moment) {
                    self.refuse(refusal);
                }
            }
            TaskKind::Publish(_) => {}
            TaskKind::Snapshot(snapshot) => {
                if let Err(refusal) = snapshot.on_reply(number, &reply, moment) {
                    self.refuse(refusal);
                }
            }
            TaskKind::Scan { walk, pattern, kind, found } => {
                let Reply::Page(page) = reply else { return };
                let keys =
                    walk.on_page(page).into_iter().filter(|entry| kind.is_none_or(|kind| kind == entry.kind));
                let Ok(keys) = matching_keys(pattern.as_ref(), keys.map(|entry| entry.key)) else {
                    return self.refuse(Refusal::Invalid(TOO_COSTLY));
                };
                for key in keys {
                    self.listed_bytes += key.len() + LISTED_KEY_BYTES;
                    found.push(key);
                }
            }
            TaskKind::Keys { walk, pattern, found, bytes } => {
                let Reply::Page(page) = reply else { return };
                walk.on_page(number, &page);
                let Ok(keys) = matching_keys(Some(pattern), page.entries.into_iter().map(|entry| entry.key))
                else {
                    return self.refuse(Refusal::Invalid(TOO_COSTLY));
                };
                for key in keys {
                    *bytes += key.len() + 16;
                    self.listed_bytes += key.len() + LISTED_KEY_BYTES;
                    found.push(key);
                }
                if found.len() > KEYS_COUNT_MAX || *bytes > KEYS_BYTES_MAX {
                    self.refuse(Refusal::Invalid("more keys match than KEYS may list; use SCAN"));
                }
            }
            TaskKind::Random(walk) => {
                if let Reply::Page(page) = reply {
                    walk.on_page(number, page);
                }
            }
            TaskKind::SlotKeys(keys) => {
                let Reply::Page(page) = reply else { return };
                self.listed_bytes +=
                    keys.listed_in(&page).map(|key| key.len() + LISTED_KEY_BYTES).sum::<usize>();
                keys.on_page(number, &page);
                if self.listed_bytes > KEYS_BYTES_MAX {
                    self.refuse(Refusal::Invalid(
                        "the keys take more than 48 MiB; ask for fewer, or use SCAN",
                    ));
                }
            }
            TaskKind::Count { sum, .. } => {
                if let Reply::Count(count) = reply {
                    *sum += count;
                }
            }
            TaskKind::Rename(rename) => {
                if let Err(refusal) = rename.on_reply(&reply, moment) {
                    self.refuse(refusal);
                }
            }
            TaskKind::Batch(_) | TaskKind::Step(_) | TaskKind::Blocking(_) => {} // Taken above.
            TaskKind::Flush(_) => self.has_written = true,
        }
    }
    /// The keyspace of a walk over its source has been sharded, so the walk begins again in the targets.
    fn begin_again(&mut self, partition_count: u16) {
        let keyspace = self.keyspace;
        let targets = || targets_of(keyspace, partition_count).map(|partition| partition.0);
        self.listed_bytes = 0;
        match &mut self.kind {
            TaskKind::Scan { walk, found, .. } => match walk.begin_again(keyspace, partition_count) {
                true => found.clear(),
                false => self.refuse(Refusal::Sharded(partition_count)),
            },
            TaskKind::Keys { walk, found, bytes, .. } => {
                (*walk, *found, *bytes) = (Walk::new(targets()), Vec::new(), 0)
            }
            TaskKind::Random(walk) => walk.begin_again(targets()),
            TaskKind::SlotKeys(keys) => keys.begin_again(keyspace, partition_count),
            TaskKind::Count { partitions, .. } => *partitions = Vec::from_iter(targets()).into_iter(),
            _ => self.refuse(Refusal::Sharded(partition_count)),
        }
    }

    /// The first refusal is the answer, but "outcome unknown" outranks "not done": parts may have been done.
    pub(super) fn refuse(&mut self, refusal: Refusal) {
        let in_doubt = refusal.is_in_doubt();
        if self.refusal.is_none() || in_doubt {
            self.refusal = Some(refusal);
        }
    }
    /// Whether all is asked and answered. Ask [`Task::pull`] first, for as long as it [can continue](Task::can_continue).
    pub fn is_finished(&self) -> bool {
        self.outstanding == 0 && self.wanted_room().is_none()
    }
    /// Appends the answer.
    pub fn encode(&self, view: Option<&View>, out: &mut Replies<'_>) {
        if let Some(refusal) = self.refusal.as_ref().filter(|_| !matches!(self.kind, TaskKind::Rename(_))) {
            if self.has_written && !refusal.is_in_doubt() {
                let why = refusal_message(refusal, view);
                return out.error("INDOUBT", &format!("done for some keys only. Another key: {why}"));
            }
            // A cluster client would repeat the transaction without its watch.
            let is_guarded = matches!(&self.kind, TaskKind::Step(step) if step.is_guarded());
            if out.is_for_cluster_client && is_guarded && refusal.may_pass() {
                return out.null_array();
            }
            return refuse(refusal, view, out);
        }
        match &self.kind {
            TaskKind::Rename(rename) => rename.encode(self.refusal.as_ref(), view, out),
            TaskKind::KeyByKey(parts) => parts.encode(out),
            TaskKind::Flush(_) => out.ok(),
            TaskKind::Batch(batch) => batch.encode(view, out),
            TaskKind::Step(step) => step.encode(out),
            TaskKind::Blocking(blocking) => blocking.encode(view, out),
            TaskKind::Publish(_) => out.error("ERR", "internal error: the message was not sent"),
            TaskKind::Snapshot(snapshot) => snapshot.encode(out),
            TaskKind::Scan { walk, found, .. } => {
                out.array(2);
                out.bulk(walk.cursor().to_string().as_bytes());
                out.array(found.len());
                found.iter().for_each(|key| out.bulk(key));
            }
            TaskKind::Random(walk) => match walk.chosen() {
                Some(key) => out.bulk(key),
                None => out.null(),
            },
            TaskKind::Keys { found, .. } => {
                out.array(found.len());
                found.iter().for_each(|key| out.bulk(key));
            }
            TaskKind::SlotKeys(keys) => keys.encode(out),
            TaskKind::Count { sum, .. } => out.integer(*sum as i64),
        }
    }
}

/// Those keys of one page that match, or all without a pattern.
fn matching_keys<K: AsRef<[u8]>>(
    pattern: Option<&Bytes>,
    keys: impl Iterator<Item = K>,
) -> Result<Vec<K>, TooCostly> {
    Matching::default().filter(pattern.map_or(b"*", |pattern| pattern), keys, K::as_ref)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::command::reply::Protocol;
    use crate::data::{Page, PageEntry, WriteReply};
    use crate::value::Call;
    use alloc::string::String;

    const MOMENT: Moment = Moment { now_ms: 0, lineage: 0 };

    fn run(mut task: Task, mut reply_to: impl FnMut(Op) -> Reply) -> String {
        loop {
            let mut asked = Vec::new();
            while let Some((number, op)) = task.pull() {
                asked.push((number, op));
            }
            assert!(asked.len() <= WINDOW);
            if asked.is_empty() && task.is_finished() {
                break;
            }
            for (number, op) in asked.into_iter().rev() {
                task.on_reply(number, reply_to(op), MOMENT);
            }
        }
        let mut out = Vec::new();
        task.encode(None, &mut Replies::new(&mut out, Protocol::V3));
        String::from_utf8(out).unwrap()
    }

    #[test]
    fn a_scan_ends_after_the_last_partition() {
        let walk = ScanWalk::new(Some((PartitionId(62), 9)), 64, 10);
        let kind =
            TaskKind::Scan { walk, pattern: Some(Bytes::from_static(b"b*")), kind: None, found: Vec::new() };
        let said = run(Task::new(kind), |op| match op {
            Op::Scan { partition, from_hash, .. } => {
                assert!(partition.0 == 63 || from_hash == 9);
                let key = |text: &'static str| PageEntry {
                    hash: 1,
                    key: Bytes::from_static(text.as_bytes()),
                    kind: Kind::String,
                };
                Reply::Page(Page { entries: vec![key("a"), key("b1")], next_hash: None, looked_at: 2 })
            }
            _ => panic!("a scan asks for pages"),
        });
        assert_eq!(said, "*2\r\n$1\r\n0\r\n*2\r\n$2\r\nb1\r\n$2\r\nb1\r\n");
    }

    #[test]
    fn a_flush_deletes_what_it_finds_and_doubt_outranks_not_done() {
        let mut deleted = 0;
        let walks = [0, 1].map(|id| (KeyspaceId(id), Walk::new(0..64)));
        let kind = TaskKind::Flush(Flush::new(Vec::new(), walks.into()));
        let said = run(Task::new(kind), |op| match op {
            Op::Scan { from_hash, .. } => {
                let entries =
                    (0..10).map(|_| PageEntry { hash: 0, key: Bytes::new(), kind: Kind::String }).collect();
                Reply::Page(Page { entries, next_hash: (from_hash == 0).then_some(7), looked_at: 10 })
            }
            _ => {
                deleted += 1;
                Reply::Written(WriteReply { existed: true, acks: 1, hinted: 0, stamp: None })
            }
        });
        assert_eq!((said.as_str(), deleted), ("+OK\r\n", 2 * 64 * 20));

        let call = Call::of("mset", &[b"a", b"", b"b", b"", b"c", b""]);
        let mut answers = 0;
        let said = run(Task::new(TaskKind::KeyByKey(KeyByKey::new(call.into(), false))), |_| {
            answers += 1;
            Reply::Refused(match answers {
                1 => Refusal::TryAgain("starting"),
                2 => Refusal::InDoubt { acks: 1, needed: 2 },
                _ => Refusal::BadContext,
            })
        });
        assert!(said.starts_with("-INDOUBT"), "{said}");
    }

    #[test]
    fn a_full_disk_fails_a_flush_only_if_the_refused_key_is_still_there() {
        for (mut listings_with_key, expected) in [(1, "+OK"), (2, "no space")] {
            let flush = Flush::new(Vec::new(), vec![(KeyspaceId(0), Walk::new(3..4))]);
            let said = run(Task::new(TaskKind::Flush(flush)), |op| match op {
                Op::Scan { partition, from_hash, .. } => {
                    assert!(partition.0 == 3 && from_hash <= 7);
                    let key = if listings_with_key > 0 { "key" } else { "written later" };
                    listings_with_key -= 1;
                    let entries = vec![PageEntry { hash: 7, key: key.into(), kind: Kind::String }];
                    Reply::Page(Page { entries, next_hash: None, looked_at: 1 })
                }
                _ => Reply::Refused(Refusal::DiskFull("n1".into())),
            });
            assert!(said.contains(expected), "{said}");
        }
    }

    #[test]
    fn a_refusal_says_not_done_only_if_no_key_was_written() {
        let kind_of = |name| match name {
            "flushdb" => TaskKind::Flush(Flush::new(Vec::new(), vec![(KeyspaceId(0), Walk::new(0..1))])),
            _ => TaskKind::KeyByKey(KeyByKey::new(Call::of(name, &[b"a", b"a", b"b", b"b"]).into(), false)),
        };
        let entry = |key: &'static str| PageEntry { hash: 0, key: key.into(), kind: Kind::String };
        for name in ["mset", "del", "unlink", "flushdb"] {
            for (reachable_key, code) in [("a", "-INDOUBT"), ("b", "-INDOUBT"), ("c", "-CLUSTERDOWN")] {
                let said = run(Task::new(kind_of(name)), |op| match op.key() {
                    None => Reply::Page(Page {
                        entries: vec![entry("b"), entry("a")],
                        next_hash: None,
                        looked_at: 2,
                    }),
                    Some(key) if key == reachable_key => {
                        Reply::Written(WriteReply { existed: true, acks: 2, hinted: 0, stamp: None })
                    }
                    Some(_) => Reply::Refused(Refusal::ClusterDown { reachable: 1, needed: 2 }),
                });
                assert!(said.starts_with(code) && said.contains("1 of 2"), "{name} {reachable_key}: {said}");
            }
        }
    }
}
