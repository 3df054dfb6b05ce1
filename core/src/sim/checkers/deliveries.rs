//! C1 and C2 for a consumer group: each entry is delivered as new at most once, and is pending from then until it is acknowledged.
//!
//! A read whose outcome is unknown excuses nothing: all that the group has passed must be pending or acknowledged.

use super::findings::Judged;
use super::jobs::Heard;
use crate::base::{BTreeMap, BTreeSet};
use crate::sim::verdict::Checker;
use alloc::format;

/// The id of an entry.
pub type EntryId = (u64, u64);

/// What the consumers of one group were told.
#[derive(Debug, Clone, Default)]
pub struct Deliveries {
    delivered: BTreeSet<EntryId>,
    acknowledged: BTreeMap<EntryId, Heard>,
}

fn broken(checker: Checker, (ms, sequence): EntryId, what: &str) -> Judged {
    Err((checker, format!("entry {ms}-{sequence} {what}")))
}

impl Deliveries {
    /// A consumer has got an entry as a new one.
    pub fn on_new(&mut self, id: EntryId) -> Judged {
        if self.delivered.insert(id) { Ok(()) } else { broken(Checker::C1, id, "was delivered as new twice") }
    }
    /// Whether an entry may be acknowledged now. It may not if another acknowledgement can have taken effect.
    pub fn begin_ack(&mut self, id: EntryId) -> bool {
        let is_first = self.acknowledged.get(&id).is_none_or(|heard| *heard == Heard::NotDone);
        if is_first {
            self.acknowledged.insert(id, Heard::InDoubt);
        }
        is_first
    }
    /// That acknowledgement was answered.
    pub fn on_ack(&mut self, id: EntryId, heard: Heard) {
        self.acknowledged.insert(id, heard);
    }
    /// Takes what is there in the end: the stream's entries and the group's pending ones, both in order, and the group's last id.
    pub fn judge(&self, entries: &[EntryId], pending: &[EntryId], last: EntryId) -> Judged {
        for id in entries.iter().chain(self.delivered.iter()) {
            let is_pending = pending.binary_search(id).is_ok();
            match self.acknowledged.get(id).unwrap_or(&Heard::NotDone) {
                _ if *id > last && (is_pending || self.delivered.contains(id)) => {
                    broken(Checker::C2, *id, "was delivered, and is new again")
                }
                Heard::NotDone if *id <= last && !is_pending => {
                    broken(Checker::C2, *id, "is neither new, pending nor acknowledged")
                }
                Heard::Done(_) if is_pending => broken(Checker::C2, *id, "was acknowledged, and is pending"),
                _ => Ok(()),
            }?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::Micros;

    #[test]
    fn an_entry_that_is_doubled_lost_or_back_is_found() {
        let (mut group, all @ [one, two, three]) = (Deliveries::default(), [(1, 0), (2, 0), (3, 0)]);
        assert!(group.on_new(one).is_ok() && group.on_new(one).is_err());
        assert!(group.begin_ack(one) && !group.begin_ack(one));
        assert!(group.judge(&all, &[one], one).is_ok() && group.judge(&all, &[], one).is_ok());
        group.on_ack(one, Heard::Done(Micros(1)));
        assert!(group.judge(&all, &[two], two).is_ok());
        for (pending, last) in [(&[one][..], one), (&[three], three), (&[], (0, 0))] {
            assert!(group.judge(&all, pending, last).is_err(), "{pending:?} {last:?}");
        }
    }
}
