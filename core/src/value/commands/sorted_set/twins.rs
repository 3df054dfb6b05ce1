//! Members of one score that share their first 1,024 bytes. Their keys differ only in a hash, so they are stored
//! in the order of that, and sorted when they are read.
//!
//! Twins lie next to each other, so sorting them moves no other member. A walk that meets the `n`th stored twin
//! gives the `n`th one by name in its place.

use super::super::named::{NAME_BYTES_MAX, within_memory};
use super::super::run::Done;
use super::super::score::Score;
use super::order::{SortedSet, StoredMembers, head_of};
use crate::base::Order;
use crate::value::{Draft, Span, Stop};
use alloc::vec::Vec;
use bytes::Bytes;

/// Goes through members in their order. Those that it has given may be removed meanwhile.
#[derive(Debug)]
pub struct Members {
    stored: StoredMembers,
    /// The twins that are left to give. The next one is the last.
    twins: Vec<(Score, Bytes)>,
    /// The member behind those.
    behind: Option<(Score, Bytes)>,
    has_begun: bool,
}

/// Returns all twins of a long member and itself, as they are stored.
fn twins_of(set: &SortedSet<'_>, draft: &mut Draft<'_>, score: Score, member: &[u8]) -> Done<Vec<Bytes>> {
    let key = |tail: &[u8]| Bytes::from([&head_of(score), &member[..NAME_BYTES_MAX], tail].concat());
    let mut walk = set.walk_stored(draft, Span { from: key(&[0]), to: key(&[0xff; 21]) }, false, u64::MAX)?;
    let (mut twins, mut bytes) = (Vec::new(), 0);
    while let Some((_, twin)) = walk.next(set, draft)? {
        within_memory(&mut bytes, twin.len())?;
        twins.push(twin);
    }
    Ok(twins)
}

fn index_in(twins: &[Bytes], member: &[u8]) -> Done<usize> {
    twins.iter().position(|twin| twin == member).ok_or(Stop::Unreadable.into())
}

impl Members {
    pub fn new(stored: StoredMembers) -> Members {
        Members { stored, twins: Vec::new(), behind: None, has_begun: false }
    }

    /// The rank of a member that has this score.
    pub fn rank_of(set: &SortedSet<'_>, draft: &mut Draft<'_>, member: &[u8], score: Score) -> Done<u64> {
        let stored_rank = set.stored_rank_of(draft, member, score)?;
        if member.len() <= NAME_BYTES_MAX {
            return Ok(stored_rank);
        }
        let twins = twins_of(set, draft, score, member)?;
        let lesser_count = twins.iter().filter(|twin| twin[..] < *member).count();
        Ok((stored_rank + lesser_count as u64).saturating_sub(index_in(&twins, member)? as u64))
    }

    #[inline]
    pub fn next(&mut self, set: &SortedSet<'_>, draft: &mut Draft<'_>) -> Done<Option<(Score, Bytes)>> {
        if let Some(twin) = self.twins.pop() {
            return Ok(Some(twin));
        }
        let next = self.behind.take().map_or_else(|| self.stored.next(set, draft), |it| Ok(Some(it)))?;
        let is_first = !core::mem::replace(&mut self.has_begun, true);
        match next {
            Some((score, member)) if member.len() > NAME_BYTES_MAX => {
                self.sort_twins(set, draft, (score, member), is_first)?;
                Ok(self.twins.pop())
            }
            next => Ok(next),
        }
    }

    /// Reads on to the end of a long member's twins, before any of them is removed.
    #[cold]
    fn sort_twins(
        &mut self,
        set: &SortedSet<'_>,
        draft: &mut Draft<'_>,
        (score, first): (Score, Bytes),
        is_first: bool,
    ) -> Done {
        let (mut twins, mut bytes) = (alloc::vec![first.clone()], 0);
        let is_twin = |it: &mut (Score, Bytes)| {
            it.0 == score && it.1.len() > NAME_BYTES_MAX && it.1[..NAME_BYTES_MAX] == first[..NAME_BYTES_MAX]
        };
        loop {
            self.behind = self.stored.next(set, draft)?;
            let Some((_, twin)) = self.behind.take_if(is_twin) else { break };
            within_memory(&mut bytes, twin.len())?;
            twins.push(twin);
        }
        let (count, reverse, mut before) = (twins.len(), self.stored.is_reverse(), 0);
        // At either end of the walk there may be more of them.
        if is_first || self.behind.is_none() {
            twins = twins_of(set, draft, score, &first)?;
            before = index_in(&twins, &first)?;
            before = if reverse { twins.len() - 1 - before } else { before };
        }
        twins.order();
        if reverse {
            twins.reverse();
        }
        self.twins.extend(twins.into_iter().skip(before).take(count).rev().map(|twin| (score, twin)));
        Ok(())
    }
}
