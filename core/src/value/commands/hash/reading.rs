//! Reads many fields of a hash: all of them, some by chance, or a page. Expired fields that are still stored add little to the cost.

use super::fields::{EXPIRING, Field, Fields};
use crate::base::BTreeSet;
use crate::value::commands::collection::Walk;
use crate::value::commands::named::within_memory;
use crate::value::commands::run::Done;
use crate::value::{Draft, Entries, Span, Stop};
use alloc::vec::Vec;
use bytes::Bytes;
use core::ops::Range;

/// A scan passes about so many fields in the time of one lookup.
const SCANNED_PER_LOOKUP: u64 = 8;
/// Most keys of the tree that are in memory at once.
const RANK_COUNT_MAX: u64 = 512;

/// Takes a name and its value.
type Visit<'v> = &'v mut dyn FnMut(&[u8], &[u8]) -> Done;

/// Goes through all stored fields in the order of their hashes. So a cursor misses no field that gains or loses its end meanwhile.
pub struct ByHash {
    lasting: Walk,
    expiring: Option<Walk>,
    /// What each of them has returned ahead.
    ahead: [Option<(Bytes, Bytes)>; 2],
}

impl ByHash {
    /// The next name with its field, expired or not.
    pub fn next(&mut self, draft: &mut Draft<'_>) -> Done<Option<(Bytes, Field)>> {
        let Some(expiring) = &mut self.expiring else {
            return self.lasting.next(draft)?.map(Field::of).transpose();
        };
        for (walk, ahead) in [&mut self.lasting, expiring].into_iter().zip(&mut self.ahead) {
            if ahead.is_none() {
                *ahead = walk.next(draft)?;
            }
        }
        let takes_expiring = match &self.ahead {
            [Some((lasting, _)), Some((expiring, _))] => expiring.get(1..) < lasting.get(1..),
            [lasting, _] => lasting.is_none(),
        };
        self.ahead[usize::from(takes_expiring)].take().map(Field::of).transpose()
    }
}

impl Fields<'_> {
    /// From a key without its first byte on. Unless `is_ordered`, the fields of an inline hash come as they were added.
    pub fn by_hash(&self, from: &[u8], is_ordered: bool) -> ByHash {
        let walk = |first: u8| {
            let span = Span::new(&[&[first], from].concat(), &[first + 1]);
            if is_ordered {
                self.map.walk(span, false, u64::MAX)
            } else {
                self.map.walk_unordered(span, u64::MAX)
            }
        };
        ByHash { lasting: walk(0), expiring: self.has_ends().then(|| walk(EXPIRING)), ahead: [None, None] }
    }
    /// Visits all fields that have not expired.
    #[inline]
    pub fn for_each(&self, draft: &mut Draft<'_>, mut visit: impl FnMut(&[u8], &[u8]) -> Done) -> Done {
        let mut lasting = self.map.names();
        while let Some((name, value)) = lasting.lend(draft)? {
            visit(name, value)?;
        }
        if self.live_ranks.is_empty() { Ok(()) } else { self.for_each_expiring(draft, &mut visit) }
    }
    fn for_each_expiring(&self, draft: &mut Draft<'_>, visit: Visit<'_>) -> Done {
        let Range { start, end } = self.live_ranks;
        if self.live_expiring_count() < end / SCANNED_PER_LOOKUP {
            let mut starts = (start..end).step_by(RANK_COUNT_MAX as usize);
            return starts
                .try_for_each(|from| self.look_up(draft, from..end.min(from + RANK_COUNT_MAX), visit));
        }
        let mut walk = self.map.walk_unordered(Span::new(&[EXPIRING], &[EXPIRING + 1]), end);
        while let Some((name, field)) = walk.next(draft)?.map(Field::of).transpose()? {
            if !self.has_expired(field.ends_ms) {
                visit(&name, &field.value)?;
            }
        }
        Ok(())
    }
    /// Visits the fields of these ranks in the order of ends.
    fn look_up(&self, draft: &mut Draft<'_>, ranks: Range<u64>, visit: Visit<'_>) -> Done {
        for ordered in self.ordered(draft, ranks)? {
            let element = self.map.get(draft, &ordered.key)?.ok_or(Stop::Unreadable)?;
            let (name, field) = Field::of((ordered.key, element))?;
            visit(&name, &field.value)?;
        }
        Ok(())
    }
    /// Whether it is cheaper to read all fields than to look for so many.
    pub fn is_small_for(&self, count: u64) -> bool {
        self.map.is_small_for(count) && self.live_expiring_count() <= count.saturating_mul(SCANNED_PER_LOOKUP)
    }
    /// So many different fields by chance, or all.
    pub fn sample(&self, draft: &mut Draft<'_>, count: u64) -> Done<Entries> {
        if self.live_ranks.is_empty() {
            return self.map.sample(draft, count);
        }
        let (mut found, mut bytes, length) = (Vec::new(), 0, self.length());
        let mut keep = |name: &[u8], value: &[u8]| {
            within_memory(&mut bytes, name.len() + value.len())?;
            found.push((Bytes::copy_from_slice(name), Bytes::copy_from_slice(value)));
            Ok(())
        };
        if self.map.is_inline() || count >= length / 2 {
            self.for_each(draft, &mut keep)?;
            while found.len() as u64 > count {
                found.swap_remove(draft.random().below(found.len() as u64) as usize);
            }
            return Ok(found);
        }
        // A rank behind the order of ends stands for a field without an end.
        let (mut ranks, mut lasting_count) = (BTreeSet::new(), 0);
        while (ranks.len() as u64) < count {
            draft.charge(1)?;
            let rank = self.live_ranks.start + draft.random().below(length);
            match ranks.insert(rank) {
                true if rank < self.live_ranks.end => self.look_up(draft, rank..rank + 1, &mut keep)?,
                is_new => lasting_count += u64::from(is_new),
            }
        }
        if lasting_count > 0 {
            found.extend(self.map.sample(draft, lasting_count)?);
        }
        Ok(found)
    }
    /// One field by chance, of a hash that is not empty.
    pub fn any(&self, draft: &mut Draft<'_>) -> Done<(Bytes, Bytes)> {
        if self.live_ranks.is_empty() {
            return self.map.any(draft);
        }
        Ok(self.sample(draft, 1)?.pop().ok_or(Stop::Unreadable)?)
    }
}
