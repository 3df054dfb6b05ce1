//! The record by which a node notices that its data folder is an old copy, such as a restored snapshot of its machine.
//!
//! Each start draws a random number. The folder keeps its recent starts, each with a counter that goes up while data is
//! written. A node tells the others a [`StartMark`] only once that is durable, and they keep the newest one. So a folder
//! always has every mark that another member knows, whatever crashes there were, unless it was put back.
//!
//! ```text
//!  ├ 1 ┼ lineage u64 ┼ put back: 0, or 1 and a start u64 ┼ own marks ┼ (store u64 ┼ mark) of other members ┼ misled store u64… ┤
//! ```
//!
//! This file only keeps the record; `folder_check` sends and receives the marks.

use crate::base::{DecodeError, Reader, VecMap, Writer};
use crate::message::StartMark;
use alloc::{vec, vec::Vec};
use bytes::Bytes;

/// Starts that a folder remembers. A mark of an earlier one proves nothing.
const START_COUNT_MAX: usize = 32;
/// A folder that was put back skips so many start numbers, so that no member knows a higher one from the lost time.
const NUMBERS_SKIPPED: u64 = 1 << 16;

/// The starts of this folder, and the newest mark of each other member.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Starts {
    /// The lineage in which it was last written.
    lineage: u64,
    /// The start in which this folder was found to be an old copy, until the topology shows that.
    put_back: Option<u64>,
    /// Meanwhile: the stores of the members that had worked with it. Its own store is here while it has itself worked with an
    /// old copy that the topology does not show.
    misled: Vec<u64>,
    /// Oldest first, with consecutive numbers.
    own: Vec<StartMark>,
    /// By store.
    others: VecMap<u64, StartMark>,
}

/// What a mark of another member was to this record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Noted {
    Known,
    HigherCounter,
    NewStart,
}

impl Starts {
    /// Adds a start with that random number.
    pub fn begin(&mut self, id: u64) {
        let number = self.own.last().map_or(1, |last| last.number.saturating_add(1));
        if self.own.len() >= START_COUNT_MAX {
            self.own.remove(0);
        }
        self.own.push(StartMark { number, id, counter: 0 });
    }
    /// The mark of the present start.
    pub fn latest(&self) -> Option<StartMark> {
        self.own.last().copied()
    }
    /// Data was written since the counter last went up.
    pub fn count(&mut self) {
        if let Some(latest) = self.own.last_mut() {
            latest.counter += 1;
        }
    }
    /// Whether another member knows a state of this folder that the folder does not have.
    pub fn lacks(&self, known: StartMark) -> bool {
        let is_had = |own: &StartMark| {
            (own.number, own.id) == (known.number, known.id) && own.counter >= known.counter
        };
        self.own.first().is_some_and(|oldest| known.number >= oldest.number) && !self.own.iter().any(is_had)
    }
    /// This folder lacks a state of the start of that number. It begins a new history, in a start with that random number.
    pub fn note_put_back(&mut self, number: u64, id: u64, misled: Vec<u64>) {
        let newest = self.latest().map_or(0, |latest| latest.number).max(number);
        self.own = vec![StartMark { number: newest.saturating_add(NUMBERS_SKIPPED), id, counter: 0 }];
        self.put_back = Some(id);
        self.misled.extend(misled);
    }
    /// The start in which this folder was found to be an old copy, until [`Starts::forget_put_back`].
    pub fn put_back(&self) -> Option<u64> {
        self.put_back
    }
    pub fn forget_put_back(&mut self) {
        (self.put_back, self.misled) = Default::default();
    }
    /// Returns whether that is a change.
    pub fn set_misled(&mut self, store: u64, is_misled: bool) -> bool {
        let was_misled = self.is_misled(store);
        self.misled.retain(|known| *known != store);
        self.misled.extend(is_misled.then_some(store));
        was_misled != is_misled
    }
    /// Whether a member had worked with an old copy before that was found.
    pub fn is_misled(&self, store: u64) -> bool {
        self.misled.contains(&store)
    }
    /// The newest mark that a store has told.
    pub fn of(&self, store: u64) -> Option<StartMark> {
        self.others.get(&store).copied()
    }
    /// A store tells a mark. An older one changes nothing: the newer one is the evidence against a copy.
    pub fn note(&mut self, store: u64, mark: StartMark) -> Noted {
        let noted = match self.of(store) {
            Some(known)
                if (known.number, known.id) == (mark.number, mark.id) && known.counter < mark.counter =>
            {
                Noted::HigherCounter
            }
            Some(known) if known.number >= mark.number => return Noted::Known,
            _ => Noted::NewStart,
        };
        self.others.insert(store, mark);
        noted
    }
    /// Forgets stores that are no members. Returns whether the lineage is new.
    pub fn follow(&mut self, lineage: u64, is_member: impl Fn(u64) -> bool) -> bool {
        self.others.retain(|store, _| is_member(*store));
        core::mem::replace(&mut self.lineage, lineage) != lineage
    }
    pub fn encode(&self) -> Bytes {
        let mut bytes = Vec::new();
        let mut w = Writer(&mut bytes);
        w.u8(1);
        w.u64(self.lineage);
        w.u8(u8::from(self.put_back.is_some()));
        self.put_back.into_iter().for_each(|start| w.u64(start));
        w.varint(self.own.len() as u64);
        self.own.iter().for_each(|mark| mark.encode(&mut w));
        w.varint(self.others.len() as u64);
        for (store, mark) in self.others.iter() {
            w.u64(*store);
            mark.encode(&mut w);
        }
        self.misled.iter().for_each(|store| w.u64(*store));
        bytes.into()
    }
    pub fn decode(bytes: &[u8]) -> Result<Starts, DecodeError> {
        let mut r = Reader::new(bytes);
        if r.u8()? != 1 {
            return Err(r.error("a record of starts of version 1"));
        }
        let mut starts = Starts { lineage: r.u64()?, ..Starts::default() };
        starts.put_back = if r.u8()? == 0 { None } else { Some(r.u64()?) };
        for _ in 0..r.count(10)? {
            starts.own.push(StartMark::decode(&mut r)?);
        }
        for _ in 0..r.count(18)? {
            starts.others.insert(r.u64()?, StartMark::decode(&mut r)?);
        }
        while r.remaining() > 0 {
            starts.misled.push(r.u64()?);
        }
        Ok(starts)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn started(ids: impl IntoIterator<Item = u64>) -> Starts {
        let mut starts = Starts::default();
        ids.into_iter().for_each(|id| starts.begin(id));
        starts
    }

    #[test]
    fn a_copy_lacks_later_starts_and_later_counters() {
        let mut folder = started([11]);
        let (mut copy, first) = (folder.clone(), folder.latest().unwrap());
        folder.count();
        let counted = folder.latest().unwrap();
        folder.begin(12);
        let second = folder.latest().unwrap();
        assert!([first, counted, second].iter().all(|mark| !folder.lacks(*mark)));
        copy.begin(13);
        assert_eq!([first, counted, second].map(|mark| copy.lacks(mark)), [false, true, true]);
        copy.note_put_back(counted.number, 14, vec![7]);
        assert!(!copy.lacks(second), "it is found out once, whatever other members know");
        assert_eq!(Starts::decode(&copy.encode()), Ok(copy));
    }

    #[test]
    fn a_member_that_slept_through_many_starts_accuses_nobody() {
        let first = started([0]).latest().unwrap();
        assert!(!started(0..100).lacks(first));
    }

    #[test]
    fn a_copy_cannot_overwrite_the_evidence() {
        let (mut peer, mark) = (Starts::default(), |number, id, counter| StartMark { number, id, counter });
        assert_eq!(peer.note(7, mark(2, 12, 0)), Noted::NewStart);
        assert_eq!(peer.note(7, mark(2, 12, 5)), Noted::HigherCounter);
        for old in [mark(2, 12, 4), mark(2, 13, 9), mark(1, 11, 99)] {
            assert_eq!(peer.note(7, old), Noted::Known);
        }
        assert_eq!(Starts::decode(&peer.encode()).unwrap().of(7), Some(mark(2, 12, 5)));
        assert!(peer.follow(99, |_| true) && peer.of(7).is_some(), "`kvorum recover` keeps it too");
    }
}
