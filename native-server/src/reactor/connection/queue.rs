//! The parsed commands of a connection that wait for earlier ones, and which of them may start together.
//!
//! A script, a `MULTI` or a command on several keys takes effect after all earlier commands, and before all later ones. A request for one key
//! follows the earlier ones of that key, and no command passes a write. A message goes out when all earlier commands are answered.
//!
//! Neighbours that have one journal go there as a *batch*, which keeps their order within one step. One batch is out at a time. It may end
//! early, and the rest waits again.

use super::pipeline::Effect;
use crate::command::Task;
use kvorum_core::base::PartitionId;
use kvorum_core::data::Op;
use std::collections::VecDeque;

/// A larger command is not queued: its connection reads no more until it has started.
pub const QUEUED_BYTES_MAX: usize = 256 << 10;
/// Most commands of a batch, and their bytes.
const BATCH_COUNT_MAX: usize = 512;
const BATCH_BYTES_MAX: usize = 768 << 10;
/// Fewer requests for single keys start together with those for other journals behind them.
const BATCH_COUNT_MIN: usize = 4;
/// A batch takes a step, so one of its first commands has to write.
const LEADING_READS_MAX: usize = 16;

/// A command that has its place among the answers.
pub struct Queued {
    pub sequence: u32,
    /// That of its journal, if it may be in a batch.
    pub partition: Option<PartitionId>,
    pub bytes: usize,
    pub writes: bool,
    pub work: Work,
}

pub enum Work {
    /// With the hash of its key.
    Request(Op, Effect, u32),
    /// One step, what has become of one that did not fit, or a `PUBLISH`.
    Task(Box<Task>),
}

impl Queued {
    pub fn is_message(&self) -> bool {
        matches!(&self.work, Work::Task(task) if task.publication().is_some())
    }
    pub fn may_publish(&self) -> bool {
        matches!(&self.work, Work::Task(task) if task.may_publish())
    }
    /// Whether no command may start beside it, unless in its batch.
    pub fn is_barrier(&self) -> bool {
        matches!(self.work, Work::Task(_)) && !self.is_message()
    }
}

/// See the module.
#[derive(Default)]
pub struct Queue {
    /// In order.
    pub waiting: VecDeque<Queued>,
    /// The commands that are out, under the sequence of the first.
    pub batch: Vec<Queued>,
    /// How far the next batch stays below the limit. Batches that keep ending early would otherwise send their rest again and again.
    shortfall: usize,
}

impl Queue {
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.waiting.is_empty() && self.batch.is_empty()
    }
    pub fn may_publish(&self) -> bool {
        self.batch.iter().chain(&self.waiting).any(Queued::may_publish)
    }
    /// Whether the reply to that command is that of the batch.
    #[inline]
    pub fn is_batch(&self, sequence: u32) -> bool {
        self.batch.first().is_some_and(|first| first.sequence == sequence)
    }
    /// Takes the first commands into a batch, without the messages between them. It takes none if the first is to start otherwise.
    pub fn begin_batch(&mut self) {
        let Some(first) = self.waiting.front().filter(|first| first.partition.is_some()) else { return };
        let neighbours =
            || self.waiting.iter().take_while(|it| it.partition == first.partition || it.is_message());
        let mut count = usize::from(first.is_barrier());
        if neighbours().take(LEADING_READS_MAX).any(|it| it.writes) {
            let mut bytes = 0;
            let fits = |next: &&Queued| {
                bytes += next.bytes;
                bytes <= BATCH_BYTES_MAX
            };
            let all = neighbours().take(BATCH_COUNT_MAX - self.shortfall).take_while(fits).count();
            if all >= self.waiting.len().clamp(2, BATCH_COUNT_MIN)
                || neighbours().take(all).any(Queued::is_barrier)
            {
                count = all;
            }
        }
        let messages: Vec<_>;
        (messages, self.batch) = self.waiting.drain(..count).partition(Queued::is_message);
        self.put_back(messages);
    }
    /// Takes the batch, of which so many commands have a reply.
    pub fn end_batch(&mut self, count: usize) -> Vec<Queued> {
        let next = if count < self.batch.len() { 0 } else { BATCH_COUNT_MAX - self.shortfall };
        self.shortfall = BATCH_COUNT_MAX.saturating_sub(next.max(2 * count + BATCH_COUNT_MIN));
        std::mem::take(&mut self.batch)
    }
    /// Commands in order wait again.
    pub fn put_back(&mut self, commands: Vec<Queued>) {
        for queued in commands.into_iter().rev() {
            let at = self
                .waiting
                .partition_point(|other| (other.sequence.wrapping_sub(queued.sequence) as i32) < 0);
            self.waiting.insert(at, queued);
        }
        if self.waiting.is_empty() {
            self.waiting.shrink_to(BATCH_COUNT_MIN);
        }
    }
}
