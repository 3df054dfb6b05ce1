//! The cell: everything that a replica knows of one key. Puts and merges of cells decide which values of a key survive.

use super::{Clock, Dot, Hlc, Resolve, Stamp, VersionVector};
use crate::base::{Bug, Order, Sabotage, checksum_seeded};
use bytes::Bytes;
use smallvec::SmallVec;

/// What one write left.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Body {
    /// A deletion.
    Tombstone,
    /// A value.
    Value(Bytes),
}

/// When a value ends, with a stamp of its own: `EXPIRE` changes the value that it saw and makes no new dot.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct ExpiryMark {
    /// Orders changes; the greater one wins.
    pub stamp: Stamp,
    /// Unix milliseconds; `None` for never.
    pub at_ms: Option<u64>,
}

/// One write that nothing seen supersedes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Sibling {
    /// Its name.
    pub dot: Dot,
    /// Its place in the order of writes, and the identity of the put: two siblings of one stamp are one write that
    /// two owners gave a dot.
    pub stamp: Stamp,
    /// What it left.
    pub body: Body,
    /// When that ends; `None` for never, and never changed.
    pub expiry: Option<ExpiryMark>,
}

impl Sibling {
    /// Whether a reader at `now_ms` (Unix) sees a value.
    #[inline]
    pub fn is_live(&self, now_ms: u64) -> bool {
        matches!(self.body, Body::Value(_)) && self.expires_at_ms().is_none_or(|at| at > now_ms)
    }
    /// When it ends, in Unix milliseconds; `None` for never.
    #[inline]
    pub fn expires_at_ms(&self) -> Option<u64> {
        self.expiry.and_then(|mark| mark.at_ms)
    }
    /// The value; `None` for a tombstone.
    pub fn value(&self) -> Option<&Bytes> {
        match &self.body {
            Body::Value(value) => Some(value),
            Body::Tombstone => None,
        }
    }
    fn rank(&self) -> (Stamp, Dot) {
        (self.stamp, self.dot)
    }
}

/// What a put supersedes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Cover<'a> {
    /// All that the owner holds: a plain `SET`.
    Held,
    /// What this context has seen, and nothing else.
    Context(&'a VersionVector),
}

/// What a key holds.
///
/// Ground state. Invariants: at least one sibling; each sibling's dot is covered by the context; siblings are sorted
/// by (dot, stamp, body) and no two are equal in these.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Cell {
    pub(super) context: VersionVector,
    pub(super) siblings: SmallVec<Sibling, 1>,
}

/// The outcome of a merge.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Merged {
    /// What both know together.
    pub cell: Cell,
    /// Live siblings that `lww` trimmed away: values somebody wrote and nobody superseded.
    pub discarded: u32,
    /// Dots found with two different bodies (a restored backup, bit rot): both are kept, and this is an alarm.
    pub collisions: u32,
}

impl Cell {
    /// The cell of a first write.
    pub fn first(sibling: Sibling) -> Cell {
        let mut context = VersionVector::new();
        context.add(sibling.dot);
        Cell { context, siblings: SmallVec::from_iter([sibling]) }
    }
    /// Everything seen.
    pub fn context(&self) -> &VersionVector {
        &self.context
    }
    /// All siblings, tombstones and expired ones among them.
    pub fn siblings(&self) -> &[Sibling] {
        &self.siblings
    }
    /// The greatest stamp: above everything that the context covers.
    pub fn stamp_max(&self) -> Stamp {
        self.top().stamp
    }
    /// The sibling of the greatest (stamp, dot), tombstone or expired or not.
    #[inline]
    pub fn top(&self) -> &Sibling {
        if let [only] = &self.siblings[..] {
            return only;
        }
        let top = self.siblings.iter().max_by_key(|sibling| sibling.rank());
        top.expect("a cell holds at least one sibling")
    }
    /// What a plain `GET` at `now_ms` answers: under `lww` the top sibling if it lives, else the live sibling of the
    /// greatest (stamp, dot), so that a delete does not hide a write that it had not seen.
    #[inline]
    pub fn winner(&self, now_ms: u64) -> Option<&Sibling> {
        // Under `lww` there is one sibling, so one rule serves both.
        match &self.siblings[..] {
            [only] => Some(only).filter(|only| only.is_live(now_ms)),
            _ => self.winner_of_many(now_ms),
        }
    }
    fn winner_of_many(&self, now_ms: u64) -> Option<&Sibling> {
        self.siblings.iter().filter(|sibling| sibling.is_live(now_ms)).max_by_key(|sibling| sibling.rank())
    }
    /// The siblings that live at `now_ms`, the greatest (stamp, dot) first, one for each identity.
    pub fn live(&self, now_ms: u64) -> SmallVec<&Sibling, 4> {
        let mut live: SmallVec<&Sibling, 4> =
            self.siblings.iter().filter(|sibling| sibling.is_live(now_ms)).collect();
        live.order_by_key(|sibling| core::cmp::Reverse(sibling.rank()));
        live.dedup_by_key(|sibling| sibling.stamp);
        live
    }
    /// Whether nothing in it will ever live again without a new write: only tombstones.
    pub fn is_dead(&self) -> bool {
        self.siblings.iter().all(|sibling| sibling.body == Body::Tombstone)
    }
    /// Until when it has a value, in Unix milliseconds: 0 if it has only tombstones, `u64::MAX` for ever.
    pub fn lives_until_ms(&self) -> u64 {
        let values = self.siblings.iter().filter(|sibling| sibling.value().is_some());
        values.map(|sibling| sibling.expires_at_ms().map_or(u64::MAX, |at| at.max(1))).max().unwrap_or(0)
    }
    /// When its last value expired; `None` if one lives, or there is none.
    pub fn expired_at_ms(&self, now_ms: u64) -> Option<u64> {
        let ends =
            self.siblings.iter().filter(|sibling| sibling.value().is_some()).map(Sibling::expires_at_ms);
        ends.max().flatten().filter(|_| self.winner(now_ms).is_none())
    }
    /// How many writes its siblings stand for.
    pub fn identity_count(&self) -> usize {
        let distinct = |index: &usize| {
            let stamp = self.siblings[*index].stamp;
            self.siblings[..*index].iter().all(|other| other.stamp != stamp)
        };
        (0..self.siblings.len()).filter(distinct).count()
    }
    /// The stamp of a write that this put would cover and that is not below it; such a put must be stamped again,
    /// above. Without this rule, trimming to a winner is not associative. A sibling of the put's own stamp is the put
    /// itself and hinders nothing.
    pub fn hinders(&self, stamp: Stamp, cover: Cover<'_>, resolve: Resolve) -> Option<Stamp> {
        let covered = |sibling: &&Sibling| match (resolve, cover) {
            (Resolve::Lww, _) | (_, Cover::Held) => true,
            (Resolve::Siblings, Cover::Context(context)) => context.covers(sibling.dot),
        };
        self.siblings.iter().filter(covered).map(|sibling| sibling.stamp).filter(|held| *held > stamp).max()
    }
    /// The write that a put of `body` would repeat, if its context had seen `seen`: it was not seen, and nothing is left that
    /// was. So a put looks that is sent again by a client that heard no answer.
    pub fn repeated_by(&self, body: &Body, seen: &VersionVector) -> Option<&Sibling> {
        let is_covered = !self.siblings.iter().any(|sibling| seen.covers(sibling.dot));
        let is_done = is_covered && self.context.covers_all(seen);
        self.siblings.iter().find(|sibling| is_done && sibling.body == *body)
    }
    /// Whether it holds the write of that identity.
    pub fn holds(&self, stamp: Stamp) -> bool {
        self.siblings.iter().any(|sibling| sibling.stamp == stamp)
    }
    /// The cell after a put. `self` must not hinder it.
    #[inline]
    pub fn put(&self, sibling: Sibling, cover: Cover<'_>, resolve: Resolve) -> Merged {
        let mut context = self.context.clone();
        context.add(sibling.dot);
        let Cover::Context(seen) = cover else {
            let siblings = SmallVec::inline([sibling]);
            return Merged { cell: Cell { context, siblings }, discarded: 0, collisions: 0 };
        };
        context.join(seen);
        let mut siblings: SmallVec<_, _> =
            self.siblings.iter().filter(|held| !seen.covers(held.dot)).cloned().collect();
        siblings.push(sibling);
        Cell::settled(context, siblings, resolve)
    }
    /// Whether it is one new write that has seen all of `older`. Their merge is then this cell.
    pub fn replaces(&self, older: &Cell) -> bool {
        matches!(&self.siblings[..], [only] if !older.context.covers(only.dot))
            && self.context.covers_all(&older.context)
    }
    /// What both know together.
    pub fn merge(&self, other: &Cell, resolve: Resolve, sabotage: Sabotage) -> Merged {
        let mut siblings: SmallVec<Sibling, 1> = SmallVec::new();
        let mut keep = |mine: &Cell, theirs: &Cell| {
            for sibling in &mine.siblings {
                let both = theirs.siblings.iter().any(|held| held.dot == sibling.dot);
                if both || !theirs.context.covers(sibling.dot) {
                    siblings.push(sibling.clone());
                }
            }
        };
        keep(self, other);
        keep(other, self);
        let mut impossible = 0;
        if siblings.is_empty() {
            // Each side claims to have seen what the other holds, and dropped it: only names given twice (a restored
            // backup) bring that about. Nothing is thrown away, and this is an alarm.
            siblings.extend(self.siblings.iter().chain(&other.siblings).cloned());
            impossible = 1;
        }
        if sabotage.is(Bug::MergeDropsSibling) && siblings.len() > 1 && siblings[0].dot != siblings[1].dot {
            siblings.remove(0);
        }
        let mut context = self.context.clone();
        context.join(&other.context);
        let mut merged = Cell::settled(context, siblings, resolve);
        merged.collisions += impossible;
        merged
    }
    /// Sorts, joins the expiries of equal siblings, and under `lww` trims to the greatest.
    fn settled(context: VersionVector, mut siblings: SmallVec<Sibling, 1>, resolve: Resolve) -> Merged {
        if siblings.len() == 1 {
            return Merged { cell: Cell { context, siblings }, discarded: 0, collisions: 0 };
        }
        siblings
            .order_by(|a, b| (a.dot, a.stamp, &a.body, a.expiry).cmp(&(b.dot, b.stamp, &b.body, b.expiry)));
        siblings.dedup_by(|later, kept| {
            let same = (later.dot, later.stamp) == (kept.dot, kept.stamp) && later.body == kept.body;
            if same {
                kept.expiry = kept.expiry.max(later.expiry);
            }
            same
        });
        let collisions = siblings.windows(2).filter(|pair| pair[0].dot == pair[1].dot).count() as u32;
        let mut discarded = 0;
        if resolve == Resolve::Lww && siblings.len() > 1 {
            let top = siblings.iter().map(Sibling::rank).max();
            let before = siblings.len();
            siblings.retain(|sibling| Some(sibling.rank()) == top);
            discarded = (before - siblings.len()) as u32;
        }
        Merged { cell: Cell { context, siblings }, discarded, collisions }
    }
    /// Forgets actors of which no value is left. Only where no other copy of the key can hold what they had written: merged
    /// with one, it would bring that back.
    pub fn forget_replaced(&mut self) {
        if self.context.len() > 1 {
            let Cell { context, siblings } = self;
            context.retain(|actor| siblings.iter().any(|sibling| sibling.dot.actor == actor));
        }
    }
    /// Changes when the sibling `dot` ends. `false` if it is not here.
    pub fn set_expiry(&mut self, dot: Dot, mark: ExpiryMark) -> bool {
        let found = self.siblings.iter_mut().find(|sibling| sibling.dot == dot);
        let is_here = found.is_some();
        if let Some(sibling) = found {
            sibling.expiry = sibling.expiry.max(Some(mark));
        }
        is_here
    }
    /// Lets `clock` go past every stamp in it.
    pub fn observe(&self, clock: &mut Clock) {
        clock.observe(self.hlc_max());
    }
    /// The greatest stamp in it, expiry changes counted in.
    #[inline]
    pub fn newest(&self) -> Stamp {
        let changes = self.siblings.iter().filter_map(|sibling| sibling.expiry).map(|mark| mark.stamp);
        changes.fold(self.stamp_max(), Stamp::max)
    }
    /// Its time.
    pub fn hlc_max(&self) -> Hlc {
        self.newest().hlc
    }
    /// A hash over the writes that it knows, bound to `seed`: all that it has seen, and of each sibling its dot, its stamp and
    /// when it ends. Not over encoded bytes: owners whose builds encode cells otherwise must agree. Across builds: never change.
    pub fn digest(&self, seed: u64) -> u64 {
        let mut words = Words { seed, bytes: [0; Words::BYTES], used: 0 };
        for dot in self.context.iter() {
            words.add(dot.actor.0);
            words.add(dot.counter);
        }
        for sibling in &self.siblings {
            let (is_tombstone, is_marked) = (sibling.body == Body::Tombstone, sibling.expiry.is_some());
            let ends = sibling.expires_at_ms();
            let flags = u64::from(is_tombstone) | u64::from(is_marked) << 1 | u64::from(ends.is_some()) << 2;
            // Which entry of the context is its actor's says which actor it is.
            let index = self.context.index_of(sibling.dot.actor).unwrap_or_default() as u64;
            words.add(index << 24 | u64::from(sibling.stamp.member.0) << 8 | flags);
            words.add(sibling.dot.counter);
            words.add(sibling.stamp.hlc.0);
            if let Some(mark) = sibling.expiry {
                words.add(mark.stamp.hlc.0);
                words.add(u64::from(mark.stamp.member.0));
                words.add(ends.unwrap_or_default());
            }
        }
        checksum_seeded(&words.bytes[..words.used], words.seed.wrapping_add(self.context.len() as u64))
    }
    /// Whether the invariants hold.
    #[inline]
    pub fn check(&self) -> Result<(), &'static str> {
        if self.siblings.is_empty() {
            return Err("a cell holds at least one sibling");
        }
        if self.siblings.iter().any(|sibling| !self.context.covers(sibling.dot)) {
            return Err("a cell's context covers its siblings");
        }
        let key = |sibling: &Sibling| (sibling.dot, sibling.stamp, sibling.body.clone());
        if self.siblings.len() > 1 && !self.siblings.is_sorted_by(|a, b| key(a) < key(b)) {
            return Err("siblings are sorted and differ");
        }
        Ok(())
    }
}

/// Words that are hashed together, block by block: most cells fit one, so no write allocates for its digest.
struct Words {
    seed: u64,
    bytes: [u8; Words::BYTES],
    used: usize,
}

impl Words {
    const BYTES: usize = 128;

    #[inline(always)] // A few instructions, some ten times for each write.
    fn add(&mut self, word: u64) {
        if self.used > Words::BYTES - 8 {
            self.seed = checksum_seeded(&self.bytes, self.seed);
            self.used = 0;
        }
        self.bytes[self.used..self.used + 8].copy_from_slice(&word.to_le_bytes());
        self.used += 8;
    }
}

#[cfg(test)]
mod tests;
