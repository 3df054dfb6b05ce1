//! Keeps the commands of one connection to a strong keyspace in their order.
//!
//! A *lane* is a single keyspace, or one slot of another one. Each lane has one *batch* in flight, which a
//! shard runs in order: in one step, or after one round if it only reads. A batch may end early, and then its
//! rest waits again. Lanes run side by side. But a task (a script, a `MULTI`, a `WATCH` or a command on
//! several keys) is a barrier: no other lane is in flight beside it. Only a client of Redis Cluster, which expects
//! no order among slots, has tasks that are none.
//!
//! The driver pushes all commands that have arrived, and then starts the batches that are due. It answers
//! the commands in the order of their sequences. A write that is in doubt may still take effect later.

#[cfg(test)]
mod tests;

use crate::command::answer::Moment;
use crate::command::scope::Scope;
use crate::command::task::Task;
use crate::data::{Op, Refusal, Reply};
use crate::ring::slot_of;
use alloc::{boxed::Box, collections::VecDeque, vec::Vec};
use smallvec::SmallVec;

/// Most commands of a batch, and their bytes. The first command may have any size.
const BATCH_COUNT_MAX: usize = 1_024;
const BATCH_BYTES_MAX: usize = 768 << 10;
/// An idle connection keeps memory for so many commands.
const KEPT_COUNT: usize = 16;

/// What a command asks of the shards.
#[derive(Debug)]
pub enum Work {
    /// One request for one key.
    Request(Op),
    /// Anything else. Only a task that is one step can share a batch.
    Task(Box<Task>),
}

/// How the driver starts what is due.
#[derive(Debug)]
pub enum Start {
    /// It sends this request, and hands the reply to [`Batch::on_reply`].
    Batch(Op),
    /// It sees this command to its answer, and then calls [`Lanes::on_answered`].
    Alone(Work),
}

#[derive(Debug)]
struct Entry {
    sequence: u32,
    lane: u16,
    /// It shares no batch, for example because its answer needs more room than one has.
    is_alone: bool,
    /// It is a task that is no barrier, as long as it can travel in a batch.
    is_unordered: bool,
    /// When a batch first ended early while it waited, in Unix milliseconds.
    left_over_ms: Option<u64>,
    work: Work,
}

/// Commands of one lane that travel together, at least one.
#[derive(Debug)]
pub struct Batch {
    entries: SmallVec<Entry, 1>,
    /// The bytes of all but the last one.
    bytes: usize,
    has_watch: bool,
}

/// A command of a batch that has its result.
#[derive(Debug)]
pub struct Finished<'a> {
    /// What the driver has called it.
    pub sequence: u32,
    /// Its part of the reply.
    pub reply: &'a Reply,
    /// Its task, if it has one, which has taken that reply.
    pub task: Option<&'a mut Task>,
    /// The driver may turn it down for lack of room. It is then asked again, alone.
    pub is_repeatable: bool,
}

/// What is left of a batch after its reply.
#[derive(Debug)]
#[must_use]
pub struct Rest {
    sequence: u32,
    entries: Vec<Entry>,
    /// How many commands the next batch should take, going by this one.
    count_max: usize,
    replied_ms: u64,
}

/// The commands of a connection that wait or are in flight. See the module.
#[derive(Debug, Default)]
pub struct Lanes {
    /// In order. Only the first one can start, so none passes a barrier.
    waiting: VecDeque<Entry>,
    /// The lanes in flight.
    busy: Vec<u16>,
    /// For each of them, the sequence of its first command.
    firsts: Vec<u32>,
    /// The only lane in flight has a barrier.
    has_barrier: bool,
    /// Those that were started as a [`Start::Batch`].
    batches: Vec<Batch>,
    /// How far batches stay below [`BATCH_COUNT_MAX`]. Those that keep ending early would otherwise send
    /// their rest again and again.
    shortfall: usize,
    /// The time of the last reply to a batch, in Unix milliseconds.
    replied_ms: u64,
    /// Whether the lanes of those commands are slots.
    are_slots: bool,
}

#[inline]
fn lane_of(scope: Scope, key: Option<&bytes::Bytes>) -> u16 {
    key.filter(|_| scope == Scope::Slot).map_or(0, |key| slot_of(key).0)
}

impl Entry {
    #[inline]
    fn task(&self) -> Option<&Task> {
        if let Work::Task(task) = &self.work { Some(task) } else { None }
    }

    /// A connection runs one task at a time, so one that goes on alone is always a barrier.
    #[inline]
    fn is_barrier(&self) -> bool {
        self.task().is_some() && (self.is_alone || !self.is_unordered)
    }

    fn bytes(&self) -> usize {
        match &self.work {
            Work::Request(Op::Get { key, .. }) => key.len(),
            Work::Request(Op::Put { key, value, .. }) => key.len() + value.len(),
            Work::Request(op) => op.carried_bytes(),
            Work::Task(task) => task.step().map_or(0, |step| step.message_bytes() as usize),
        }
    }

    fn may_write(&self) -> bool {
        match &self.work {
            Work::Request(Op::Run(transaction)) => transaction.may_write(),
            Work::Request(op) => !matches!(op, Op::Get { .. }),
            Work::Task(task) => task.step().is_none_or(|step| step.may_write()),
        }
    }

    fn request(&mut self) -> Op {
        match &mut self.work {
            Work::Request(op) => op.clone(),
            Work::Task(task) => task.step_request().expect("a task that is no step is alone"),
        }
    }

    /// Takes its reply. Returns `None` if it has to go on alone: with more room, or in parts.
    fn finish<'a>(&'a mut self, reply: &'a Reply, moment: Moment, only_reads: bool) -> Option<Finished<'a>> {
        let task = match &mut self.work {
            Work::Request(_) if matches!(reply, Reply::Refused(Refusal::AnswerTooLarge(_))) => return None,
            Work::Request(_) => None,
            Work::Task(task) => Some(task.on_step_reply(reply.clone(), moment).then_some(&mut **task)?),
        };
        Some(Finished { sequence: self.sequence, reply, is_repeatable: only_reads && task.is_none(), task })
    }
}

impl Batch {
    /// Returns the sequence of its first command, by which the batch is known.
    #[inline]
    pub fn sequence(&self) -> u32 {
        self.entries[0].sequence
    }

    /// Returns the number of its commands.
    #[inline]
    pub fn count(&self) -> usize {
        self.entries.len()
    }

    /// Makes room for one more command of its lane. After a `false` the batch is complete.
    fn admit(&mut self, next: &Entry) -> bool {
        let last = &self.entries[self.count() - 1];
        self.bytes += last.bytes();
        self.has_watch |= last.task().is_some_and(Task::is_watch);
        // An `EXEC` carries the versions that its `WATCH` has answered with.
        let needs_answer = self.has_watch && next.task().is_some_and(Task::needs_watch);
        !last.is_alone && !next.is_alone && !needs_answer && self.bytes + next.bytes() <= BATCH_BYTES_MAX
    }

    /// Hands the commands that this reply finishes to `answer`, in their order. That returns `false` to turn
    /// a repeatable one down. The rest has to go to [`Lanes::end_batch`].
    pub fn on_reply(
        self,
        reply: &Reply,
        moment: Moment,
        answer: &mut dyn FnMut(Finished<'_>) -> bool,
    ) -> Rest {
        let (count, only_reads) = (self.count(), !self.entries.iter().any(Entry::may_write));
        let mut rest = Rest {
            sequence: self.sequence(),
            entries: self.entries.into_vec(),
            count_max: count,
            replied_ms: moment.now_ms,
        };
        let mut replies = match reply {
            Reply::Batch(replies) => replies.iter(),
            Reply::Refused(refusal) if count > 1 => return rest.refused(refusal, moment, answer),
            _ => core::slice::from_ref(reply).iter(),
        };
        rest.entries.retain_mut(|entry| {
            let Some(reply) = replies.next() else { return true };
            entry.is_alone = !entry.finish(reply, moment, only_reads).is_some_and(&mut *answer);
            if entry.is_alone && only_reads {
                // It will see a later state than the replies behind it show.
                replies = [].iter();
            }
            entry.is_alone
        });
        rest.count_max = 2 * (count - rest.entries.len() + 1);
        rest
    }
}

impl Rest {
    /// The shard has refused the batch as a whole.
    #[cold]
    fn refused(
        mut self,
        refusal: &Refusal,
        moment: Moment,
        answer: &mut dyn FnMut(Finished<'_>) -> bool,
    ) -> Rest {
        use Refusal::*;
        // Nothing was done then, and reads need no room on a disk.
        let spares_reads = matches!(refusal, DiskFull(_)) && self.entries.iter().any(Entry::may_write);
        if refusal.is_in_doubt()
            || matches!(refusal, TryAgain(_) | NoQuorum { .. } | ClusterDown { .. } | DiskFull(_))
        {
            let [of_write, of_read] = [refusal.clone(), refusal.clone().of_read()].map(Reply::Refused);
            self.entries.retain_mut(|entry| match entry.may_write() {
                true => !entry.finish(&of_write, moment, false).is_some_and(&mut *answer),
                false => spares_reads || !entry.finish(&of_read, moment, false).is_some_and(&mut *answer),
            });
        } else {
            // It may be about one command, such as one whose key is too long. Halving the batch finds that.
            self.entries[0].is_alone = self.entries.len() == 2;
            self.count_max = (self.entries.len() / 2).max(2);
        }
        self
    }
}

impl Lanes {
    /// Returns whether all commands are answered.
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.waiting.is_empty() && self.busy.is_empty()
    }

    /// Returns whether a [`Start::Batch`] is in flight.
    #[inline]
    pub fn has_batch(&self) -> bool {
        !self.batches.is_empty()
    }

    /// Returns whether a command waits, or may have to wait again.
    #[inline]
    pub fn has_unstarted(&self) -> bool {
        !self.waiting.is_empty() || self.has_batch()
    }

    /// Returns the sequences of the commands that wait. They are surely not done.
    pub fn waiting(&self) -> impl Iterator<Item = u32> {
        self.waiting.iter().map(|entry| entry.sequence)
    }

    /// Returns whether a command that waits or is in a batch may have messages to send.
    pub fn may_publish(&self) -> bool {
        let all = self.batches.iter().flat_map(|batch| &batch.entries).chain(&self.waiting);
        all.filter_map(Entry::task).any(Task::may_publish)
    }

    /// Returns whether a command of that scope may be added. When the sharding of a keyspace begins or is cancelled, its keys
    /// get other lanes, so the earlier commands have to be answered first.
    #[inline]
    pub fn takes(&self, scope: Scope) -> bool {
        self.are_slots == (scope == Scope::Slot) || self.is_empty()
    }

    /// Adds the next command. Sequences rise, and may wrap around. The keyspace and the scope change only while the
    /// lanes are empty.
    #[inline]
    pub fn push(&mut self, sequence: u32, scope: Scope, work: Work) {
        let (key, is_alone) = match &work {
            Work::Request(op) => {
                (op.key(), !matches!(op, Op::Get { .. } | Op::Put { context: None, .. } | Op::Run(_)))
            }
            Work::Task(task) => (task.step().map(|step| step.key()), task.step().is_none()),
        };
        self.are_slots = scope == Scope::Slot;
        self.waiting.push_back(Entry {
            sequence,
            lane: lane_of(scope, key),
            is_alone,
            is_unordered: false,
            left_over_ms: None,
            work,
        });
    }

    /// Adds a task of a sharded keyspace that keeps its order only within its slot.
    pub fn push_unordered(&mut self, sequence: u32, task: Box<Task>) {
        self.push(sequence, Scope::Slot, Work::Task(task));
        self.waiting.back_mut().expect("it was just added").is_unordered = true;
    }

    /// Returns whether a request would be due as soon as it is pushed.
    pub fn is_free_for(&self, scope: Scope, op: &Op, window: usize) -> bool {
        self.waiting.is_empty()
            && self.may_open(false, window)
            && !self.busy.contains(&lane_of(scope, op.key()))
    }

    /// Returns whether [`Lanes::take_due`] has a batch.
    #[inline(always)]
    pub fn is_due(&self, window: usize) -> bool {
        let Some(next) = self.waiting.front() else { return false };
        self.may_open(next.is_barrier(), window) && !self.busy.contains(&next.lane)
    }

    #[inline]
    fn may_open(&self, is_barrier: bool, window: usize) -> bool {
        self.busy.is_empty() || (!self.has_barrier && !is_barrier && self.busy.len() < window)
    }

    /// Lets the next command start alone if it is a request that reads, because no batch would have room
    /// for its answer.
    pub fn isolate_next_read(&mut self) {
        if let Some(next) = self.waiting.front_mut() {
            next.is_alone |= next.task().is_none() && !next.may_write();
        }
    }

    /// Takes the commands up to the first one that has to wait, so that at most `window` lanes are in flight.
    /// Each batch has to go to [`Lanes::start`].
    pub fn take_due(&mut self, window: usize) -> Vec<Batch> {
        let (mut due, started_count) = (Vec::<Batch>::new(), self.busy.len());
        while let Some(next) = self.waiting.front() {
            let (lane, is_barrier) = (next.lane, next.is_barrier());
            // `contains` is vectorized, and most lanes of a sharded keyspace are new.
            if self.busy.contains(&lane) {
                let Some(at) = self.busy[started_count..].iter().rposition(|it| *it == lane) else { break };
                let (batch, count_max) = (&mut due[at], BATCH_COUNT_MAX - self.shortfall);
                if (is_barrier && self.busy.len() > 1) || batch.count() >= count_max || !batch.admit(next) {
                    break;
                }
                if batch.count() == 1 && self.busy.len() == 1 {
                    batch.entries.reserve_exact(self.waiting.len().min(count_max));
                }
                batch.entries.push(self.waiting.pop_front().expect("it was the first"));
            } else if self.may_open(is_barrier, window) {
                self.busy.push(lane);
                self.firsts.push(next.sequence);
                if due.len() == 1 {
                    due.reserve(self.waiting.len().min(window));
                }
                let entries = [self.waiting.pop_front().expect("it was the first")].into();
                due.push(Batch { entries, bytes: 0, has_watch: false });
            } else {
                break;
            }
            self.has_barrier |= is_barrier;
        }
        if self.waiting.is_empty() {
            self.waiting.shrink_to(KEPT_COUNT);
        }
        due
    }

    /// Starts a batch. If it has several commands, it ends with the answer that reaches `answer_bytes_max`.
    #[inline]
    pub fn start(&mut self, mut batch: Batch, answer_bytes_max: u32) -> Start {
        let mut op = match &mut batch.entries[..] {
            [only] if only.is_alone || only.task().is_none() => {
                return Start::Alone(batch.entries.pop().expect("it has one").work);
            }
            [only] => only.request(),
            all => Op::batch(all.iter_mut().map(Entry::request), answer_bytes_max)
                .expect("what is no get, put or transaction is alone"),
        };
        if let (Some(left_over_ms), Op::Batch(all)) = (batch.entries[batch.count() - 1].left_over_ms, &mut op)
        {
            // Both times are rounded, and this one must not be too long.
            let waited_ms = self.replied_ms.saturating_sub(left_over_ms + 1) as u32;
            all.iter_mut().for_each(|transaction| transaction.waited_ms = waited_ms);
        }
        self.batches.push(batch);
        Start::Batch(op)
    }

    /// Takes the batch in flight that is known by this sequence, if there is one.
    #[inline]
    pub fn take_batch(&mut self, sequence: u32) -> Option<Batch> {
        let at = self.batches.iter().position(|batch| batch.sequence() == sequence)?;
        let batch = self.batches.swap_remove(at);
        if self.batches.is_empty() {
            self.batches.shrink_to(KEPT_COUNT);
        }
        Some(batch)
    }

    /// Frees the lane of a batch, and lets its rest wait again.
    pub fn end_batch(&mut self, rest: Rest) {
        self.on_answered(rest.sequence);
        let shortfall = BATCH_COUNT_MAX.saturating_sub(rest.count_max);
        self.shortfall = if rest.entries.is_empty() { self.shortfall.min(shortfall) } else { shortfall };
        self.replied_ms = rest.replied_ms;
        if !rest.entries.is_empty() {
            let new = self.waiting.iter_mut().rev().take_while(|entry| entry.left_over_ms.is_none());
            new.for_each(|entry| entry.left_over_ms = Some(rest.replied_ms));
        }
        for mut entry in rest.entries.into_iter().rev() {
            entry.left_over_ms.get_or_insert(rest.replied_ms);
            let is_earlier = |other: &Entry| (other.sequence.wrapping_sub(entry.sequence) as i32) < 0;
            self.waiting.insert(self.waiting.partition_point(is_earlier), entry);
        }
    }

    /// Frees the lane of a command that was started alone. Any other sequence changes nothing.
    #[inline]
    pub fn on_answered(&mut self, sequence: u32) {
        if let Some(at) = self.firsts.iter().position(|first| *first == sequence) {
            self.firsts.swap_remove(at);
            self.busy.swap_remove(at);
            self.has_barrier = false;
        }
    }
}
