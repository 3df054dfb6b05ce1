//! Removes what has expired, in passes over all keys. A pass goes on with what is written, so that it costs about as much
//! as the writes, or in the background when its time has come. A store in which nothing expires has one pass after it is
//! opened and none later.

use crate::disk::Disk;
use crate::record::{Record, WriteBatch, now_ms};
use crate::space::ENTRY_BYTES;
use crate::trouble::warn;
use bytes::Bytes;
use kvorum_core::lsm::{Batch, BlockCache, Db, ScanRange};

/// A step is due each time that so much was written, and looks at about twice as much.
const STEP_BYTES: u64 = 64 << 10;
const STEP_COUNT_MAX: u32 = 2_048;
/// After a pass the background rests a millisecond for so many bytes that it has read: 100 s after 100 MB.
const RESTED_BYTES: u64 = 1_000;

/// How far the pass is.
#[derive(Debug, Default)]
pub(crate) struct Sweep {
    /// Where it goes on; `None` when none is under way.
    next: Option<Bytes>,
    /// When the first entry expires that was written or seen since the last pass began.
    earliest_ms: Option<u64>,
    /// No pass begins in the background before this time.
    rests_until_ms: u64,
    written_bytes: u64,
    /// What this pass has seen.
    seen_bytes: u64,
    /// What the store took when it was opened, until the first pass has told how much of that is alive.
    opened_bytes: Option<u64>,
}

/// What a step has found.
#[derive(Debug, Default)]
pub(crate) struct Swept {
    pub(crate) removals: Batch,
    /// What these take, and what an earlier run has removed without getting its space back.
    pub(crate) dead_bytes: u64,
}

impl Sweep {
    /// A first pass over a store of this size: nobody knows what expires in there.
    pub(crate) fn of_all(stored_bytes: u64) -> Sweep {
        Sweep {
            next: (stored_bytes > 0).then(Bytes::new),
            opened_bytes: Some(stored_bytes),
            ..Sweep::default()
        }
    }
    pub(crate) fn on_write(&mut self, batch: &WriteBatch) {
        self.written_bytes += batch.bytes;
        self.note(batch.earliest_ms);
    }
    /// The engine did not take what a step wanted removed: the next pass meets it again.
    pub(crate) fn on_refused(&mut self) {
        self.note(Some(0));
    }
    /// When the background should go on with a pass, in milliseconds since 1970.
    pub(crate) fn due_at_ms(&self) -> Option<u64> {
        if self.is_under_way() { Some(0) } else { self.earliest_ms.map(|at| at.max(self.rests_until_ms)) }
    }
    pub(crate) fn is_under_way(&self) -> bool {
        self.next.is_some()
    }
    /// Whether the writes since the last call pay for a step.
    pub(crate) fn take_due_step(&mut self) -> bool {
        let is_due = self.written_bytes >= STEP_BYTES;
        if is_due {
            self.written_bytes = 0;
        }
        is_due
    }
    /// Begins a pass if something has expired. With `anew` also one that is under way starts from the first key again.
    pub(crate) fn begin(&mut self, anew: bool) {
        if (anew || !self.is_under_way()) && self.earliest_ms.take_if(|at| *at <= now_ms()).is_some() {
            (self.next, self.seen_bytes) = (Some(Bytes::new()), 0);
        }
    }
    /// Looks at the next keys of the pass.
    pub(crate) fn step(&mut self, db: &mut Db, disk: &Disk, cache: &mut BlockCache) -> Swept {
        let mut swept = Swept::default();
        let Some(from) = self.next.take() else { return swept };
        let to = Bytes::from(crate::cursor::behind_all());
        let range =
            ScanRange { from, to, limit: STEP_COUNT_MAX, bytes_max: 2 * STEP_BYTES as u32, reverse: false };
        let page = db.scan(range).run(disk, cache);
        let Ok(page) = page.inspect_err(|error| warn("the search for expired values has stopped", error))
        else {
            return swept;
        };
        let now_ms = now_ms();
        for (key, stored) in &page.entries {
            let bytes = (key.len() + stored.len()) as u64 + ENTRY_BYTES;
            self.seen_bytes += bytes;
            match Record::read(stored) {
                Ok(record) if record.is_over(now_ms) => {
                    swept.removals.delete(key);
                    swept.dead_bytes += bytes;
                }
                Ok(record) => self.note(record.expires),
                Err(_) => {}
            }
        }
        self.next = page.next;
        if self.next.is_none() {
            self.rests_until_ms = now_ms + self.seen_bytes / RESTED_BYTES;
            let opened_bytes = self.opened_bytes.take().filter(|bytes| *bytes > 2 * self.seen_bytes);
            swept.dead_bytes += opened_bytes.map_or(0, |bytes| bytes - self.seen_bytes);
        }
        swept
    }
    fn note(&mut self, expires_ms: Option<u64>) {
        self.earliest_ms = self.earliest_ms.into_iter().chain(expires_ms).min();
    }
}
