//! Which parts of a cell nothing can need any more.
//!
//! A key is *repaired through* a time once every write up to then is on all owners, or something newer took its place
//! there. Then each sibling that was dead by that time can go, and so can what the cell has seen of actors without a
//! value in it. Merges never look at the time, so nothing goes by itself: whoever knows that time asks
//! [`Cell::collected`].

use super::{Body, Cell, Hlc, Sibling};
use smallvec::SmallVec;

/// So many entries of a context that no sibling needs are worth a write of the cell.
const SEEN_COUNT_MIN: usize = 4;
/// They stay this long after the last write: by them a put with a context is recognized that its client sends again.
const SENT_AGAIN_MS: u64 = 60_000;

/// What is left of a cell.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Collected {
    /// All of it is needed.
    Whole,
    /// This part is.
    Part(Cell),
    /// Nothing is.
    Nothing,
}

impl Sibling {
    /// When it is dead for good: after its write, its end and the last change of that. `None` if nothing ends it.
    fn dead_at(&self) -> Option<Hlc> {
        match (&self.body, self.expiry) {
            (Body::Tombstone, _) => Some(self.stamp.hlc),
            (Body::Value(_), Some(mark)) => {
                let end = Hlc::from_millis(mark.at_ms.filter(|at_ms| at_ms >> 48 == 0)?);
                Some(end.max(self.stamp.hlc).max(mark.stamp.hlc))
            }
            (Body::Value(_), None) => None,
        }
    }
}

impl Cell {
    /// The time that its key has to be repaired through for something of it to go; `None` while all of it is needed.
    #[inline]
    pub fn collectable_at(&self) -> Option<Hlc> {
        match &self.siblings[..] {
            [only] if self.context.len() == 1 => only.dead_at(),
            siblings => siblings.iter().filter_map(Sibling::dead_at).chain(self.seen_needed_until()).min(),
        }
    }
    /// What is left of it once its key is repaired through that time.
    pub fn collected(&self, through: Hlc) -> Collected {
        let needed = self.only(|sibling| sibling.dead_at().is_none_or(|dead| dead > through));
        if self.seen_needed_until().is_none_or(|until| until > through) {
            return needed;
        }
        let mut cell = match needed {
            Collected::Nothing => return Collected::Nothing,
            Collected::Whole => self.clone(),
            Collected::Part(cell) => cell,
        };
        cell.forget_replaced();
        Collected::Part(cell)
    }
    /// Some of its siblings, with all that it has seen.
    fn only(&self, is_kept: impl Fn(&Sibling) -> bool) -> Collected {
        match self.siblings.iter().filter(|sibling| is_kept(sibling)).count() {
            0 => Collected::Nothing,
            count if count == self.siblings.len() => Collected::Whole,
            _ => {
                let mut cell = self.clone();
                cell.siblings.retain(|sibling| is_kept(sibling));
                Collected::Part(cell)
            }
        }
    }
    /// What of it may still come to a key that is repaired through that time and holds `held`. Whatever is as old and is
    /// neither held nor was seen there has been collected, or will never be acknowledged. An owner that knows as much itself
    /// `is_believed`: of what it holds only the dead is left out, which it has not removed yet.
    pub fn admitted(&self, through: Hlc, held: Option<&Cell>, is_believed: bool) -> Collected {
        if self.siblings.iter().all(|sibling| sibling.stamp.hlc > through) {
            return Collected::Whole;
        }
        self.only(|sibling| {
            let is_held = held.is_some_and(|held| held.siblings.iter().any(|own| own.dot == sibling.dot));
            is_held
                || match is_believed {
                    true => sibling.dead_at().is_none_or(|dead| dead > through),
                    false => {
                        sibling.stamp.hlc > through
                            || held.is_some_and(|held| held.context.covers(sibling.dot))
                    }
                }
        })
    }
    /// What of it an owner may take that does not hold its partition yet, and will get all that was written up to `through`
    /// from the others. For it nothing that old was seen, or it would take the others' copies for replaced.
    pub fn newer(&self, through: Hlc) -> Collected {
        let is_newer = |sibling: &&Sibling| sibling.stamp.hlc > through;
        let is_actor_of = |sibling: &Sibling, actor| sibling.dot.actor == actor;
        let newer: SmallVec<Sibling, 1> = self.siblings.iter().filter(is_newer).cloned().collect();
        if newer.len() == self.siblings.len() {
            return Collected::Whole;
        }
        let mut older = self.siblings.iter().filter(|sibling| !is_newer(sibling));
        let is_mixed = older.any(|old| newer.iter().any(|new| is_actor_of(new, old.dot.actor)));
        if newer.is_empty() || is_mixed {
            return Collected::Nothing;
        }
        let mut context = self.context.clone();
        context.retain(|actor| {
            newer.iter().any(|new| is_actor_of(new, actor))
                || !self.siblings.iter().any(|any| is_actor_of(any, actor))
        });
        Collected::Part(Cell { context, siblings: newer })
    }
    /// Until when it has to remember actors of which it holds no value, if they are worth a write. The cell's latest write
    /// decides, not their own: an owner that forgot having seen an old value would take it back from one that lacks the new.
    fn seen_needed_until(&self) -> Option<Hlc> {
        let is_used = |actor| self.siblings.iter().any(|sibling| sibling.dot.actor == actor);
        let is_worth_it = self.context.len() >= SEEN_COUNT_MIN
            && self.context.iter().filter(|dot| !is_used(dot.actor)).count() >= SEEN_COUNT_MIN;
        is_worth_it.then(|| Hlc::from_millis(self.hlc_max().millis() + SENT_AGAIN_MS + 1))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::MemberId;
    use crate::version::{Actor, Cover, Dot, ExpiryMark, Resolve, Stamp};
    use bytes::Bytes;

    fn at(ms: u64) -> Hlc {
        Hlc::from_millis(ms)
    }
    fn stamp(ms: u64) -> Stamp {
        Stamp { hlc: at(ms), member: MemberId(0) }
    }
    fn write(actor: u64, ms: u64, value: Option<&'static str>, ends_ms: Option<u64>) -> Sibling {
        let body = value.map_or(Body::Tombstone, |value| Body::Value(Bytes::from_static(value.as_bytes())));
        let expiry = ends_ms.map(|end| ExpiryMark { stamp: stamp(ms), at_ms: Some(end) });
        Sibling { dot: Dot { actor: Actor(actor), counter: 1 }, stamp: stamp(ms), body, expiry }
    }

    #[test]
    fn what_is_dead_goes_and_what_may_live_stays() {
        let tombstone = Cell::first(write(1, 10, None, None));
        assert_eq!(tombstone.collectable_at(), Some(at(10)));
        assert_eq!(tombstone.collected(at(9)), Collected::Whole);
        assert_eq!(tombstone.collected(at(10)), Collected::Nothing);
        let value = Cell::first(write(1, 10, Some("v"), None));
        assert_eq!((value.collectable_at(), value.collected(Hlc(u64::MAX))), (None, Collected::Whole));
        let ends = Cell::first(write(1, 10, Some("v"), Some(30)));
        assert_eq!((ends.collected(at(29)), ends.collected(at(30))), (Collected::Whole, Collected::Nothing));
        // An end so late that no stamp reaches it is none.
        assert_eq!(Cell::first(write(1, 10, Some("v"), Some(u64::MAX))).collectable_at(), None);
    }

    #[test]
    fn an_end_that_was_changed_counts_from_the_change_on() {
        let mut cell = Cell::first(write(1, 10, Some("v"), Some(30)));
        let dot = cell.siblings()[0].dot;
        // `EXPIRE` with a time that has passed.
        cell.set_expiry(dot, ExpiryMark { stamp: stamp(50), at_ms: Some(20) });
        assert_eq!((cell.collected(at(49)), cell.collected(at(50))), (Collected::Whole, Collected::Nothing));
        cell.set_expiry(dot, ExpiryMark { stamp: stamp(60), at_ms: None });
        assert_eq!(cell.collectable_at(), None);
    }

    #[test]
    fn a_dead_sibling_goes_without_the_living_one() {
        let cell = Cell::first(write(1, 10, None, None));
        let seen = crate::version::VersionVector::new();
        let cell = cell.put(write(2, 20, Some("v"), None), Cover::Context(&seen), Resolve::Siblings).cell;
        let Collected::Part(left) = cell.collected(at(10)) else { panic!("a part is dead") };
        assert_eq!(left.siblings(), &[write(2, 20, Some("v"), None)]);
        assert_eq!(left.context(), cell.context(), "what was seen of the dead one must not come back");
    }

    #[test]
    fn what_was_collected_does_not_come_back() {
        let (old, dead) = (write(1, 10, Some("v"), None), write(2, 10, None, None));
        let (old, dead) = (Cell::first(old), Cell::first(dead));
        // From a client or a hint: nothing as old as that, unless this owner knows of it.
        assert_eq!(old.admitted(at(9), None, false), Collected::Whole);
        assert_eq!(old.admitted(at(10), None, false), Collected::Nothing);
        assert_eq!(old.admitted(at(10), Some(&old), false), Collected::Whole);
        let replaced = old.put(write(3, 20, Some("v"), None), Cover::Held, Resolve::Lww).cell;
        assert_eq!(old.admitted(at(10), Some(&replaced), false), Collected::Whole);
        // From an owner that knows as much: what lives there lives.
        assert_eq!(old.admitted(at(10), None, true), Collected::Whole);
        assert_eq!(dead.admitted(at(10), None, true), Collected::Nothing);
        assert_eq!(dead.admitted(at(10), Some(&dead), true), Collected::Whole);
        let seen = crate::version::VersionVector::new();
        let both = old.put(write(4, 30, Some("w"), None), Cover::Context(&seen), Resolve::Siblings).cell;
        let Collected::Part(left) = both.admitted(at(10), None, false) else { panic!("one is old") };
        assert_eq!((left.siblings().len(), left.context()), (1, both.context()));
    }

    #[test]
    fn an_owner_that_waits_for_old_values_does_not_claim_to_have_seen_them() {
        let seen = crate::version::VersionVector::new();
        let old = Cell::first(write(1, 10, Some("v"), None));
        let both = old.put(write(2, 30, Some("w"), None), Cover::Context(&seen), Resolve::Siblings).cell;
        assert_eq!((old.newer(at(9)), old.newer(at(10))), (Collected::Whole, Collected::Nothing));
        let Collected::Part(new) = both.newer(at(10)) else { panic!("one is new") };
        assert_eq!(new, Cell::first(write(2, 30, Some("w"), None)));
        let merged = new.merge(&old, Resolve::Siblings, crate::base::Sabotage::NONE).cell;
        assert_eq!(merged.siblings().len(), 2);
        // Two writes of one actor cannot be told apart in what was seen.
        let next = Sibling { dot: Dot { actor: Actor(1), counter: 2 }, ..write(1, 30, Some("w"), None) };
        let both = old.put(next, Cover::Context(&seen), Resolve::Siblings).cell;
        assert_eq!(both.newer(at(10)), Collected::Nothing);
    }

    #[test]
    fn what_was_seen_goes_when_the_whole_cell_is_old() {
        let mut cell = Cell::first(write(1, 10, Some("v"), None));
        for actor in 2..=5 {
            cell = cell.put(write(actor, 10 * actor, Some("v"), None), Cover::Held, Resolve::Lww).cell;
        }
        let until = cell.collectable_at().unwrap();
        assert_eq!(until, at(50 + SENT_AGAIN_MS + 1));
        assert_eq!(cell.collected(Hlc(until.0 - 1)), Collected::Whole);
        let Collected::Part(left) = cell.collected(until) else { panic!("its past is not needed") };
        assert_eq!((left.context().len(), left.siblings()), (1, cell.siblings()));
        assert_eq!(left.collectable_at(), None);
    }
}
