//! A flush that takes several requests: one step for each single keyspace, and a walk that deletes key by key
//! for each other one.

use super::walk::Walk;
use crate::base::{KeyspaceId, PartitionId};
use crate::data::{Op, Page, PageEntry, Refusal, Reply};
use crate::ring::{source_of, targets_of};
use crate::value::Call;
use alloc::{collections::VecDeque, vec::Vec};

/// How often the deletion of a key is tried. On a disk that is nearly full, deletions wait for compaction.
const TRIES: u8 = 30;

/// The request for the step of a keyspace has this number plus that of the keyspace. Pages have that of their partition.
const FIRST_STEP: u32 = 1 << 16;

/// A key that a walk has listed.
#[derive(Debug)]
struct Deletion {
    partition: PartitionId,
    entry: PageEntry,
    tries: u8,
    /// A full disk has refused it. That also happens if the key has gone since it was listed, because its
    /// tombstone then frees nothing. So the refusal counts only if a second listing still shows the key.
    refusal: Option<Refusal>,
}

/// See the module.
#[derive(Debug, Default)]
pub struct Flush {
    /// Keyspaces whose step is still to be asked for. They all go out at once, before the walks.
    steps: Vec<KeyspaceId>,
    /// The last one is under way.
    walks: Vec<(KeyspaceId, Walk)>,
    /// Its keys that are still to be deleted.
    keys: VecDeque<Deletion>,
    /// Those under way, by how far the number of the request lies below `u32::MAX`.
    deleting: Vec<Option<Deletion>>,
}

impl Flush {
    /// One that has asked nothing yet.
    pub fn new(steps: Vec<KeyspaceId>, walks: Vec<(KeyspaceId, Walk)>) -> Flush {
        Flush { steps, walks, ..Flush::default() }
    }

    /// What to ask next, in which keyspace and under which number. `is_idle`: no request is under way.
    pub fn pull(&mut self, is_idle: bool) -> Option<(KeyspaceId, u32, Op)> {
        if let Some(keyspace) = self.steps.pop() {
            return Some((keyspace, FIRST_STEP + u32::from(keyspace.0), Op::call(Call::of(".flush", &[]))));
        }
        loop {
            let (keyspace, walk) = self.walks.last_mut()?;
            if let Some(deletion) = self.keys.pop_front() {
                let op = match deletion.refusal {
                    Some(_) => walk.page(deletion.partition, deletion.entry.hash, 1),
                    None => Op::Delete { key: deletion.entry.key.clone(), context: None, w: None },
                };
                let slot = self.deleting.iter().position(Option::is_none).unwrap_or(self.deleting.len());
                self.deleting.resize_with(self.deleting.len().max(slot + 1), || None);
                self.deleting[slot] = Some(deletion);
                return Some((*keyspace, u32::MAX - slot as u32, op));
            }
            let page = walk.pull();
            if page.is_some() || !is_idle {
                return page.map(|(number, op)| (*keyspace, number, op));
            }
            self.walks.pop();
        }
    }

    /// Ends the request of that number. Returns the reply that counts for the command, if there is one.
    pub fn on_reply(&mut self, number: u32, reply: Reply) -> Option<Reply> {
        let Some(mut deletion) = self.deleting.get_mut((u32::MAX - number) as usize).and_then(Option::take)
        else {
            match reply {
                Reply::Page(page) => self.on_page(number, page),
                // The sharding of the keyspace has begun since this was planned, or has ended.
                Reply::Refused(Refusal::CrossSlot) if number >= FIRST_STEP => {
                    let keyspace = KeyspaceId((number - FIRST_STEP) as u8);
                    self.walks.insert(0, (keyspace, Walk::with_expired([source_of(keyspace).0])));
                }
                Reply::Refused(Refusal::Sharded(partition_count)) => {
                    let (keyspace, walk) = self.walks.last_mut()?;
                    *walk = Walk::with_expired(
                        targets_of(*keyspace, partition_count).map(|partition| partition.0),
                    );
                }
                reply => return Some(reply),
            }
            return None;
        };
        match (deletion.refusal.take(), reply) {
            (None, Reply::Refused(Refusal::TryAgain(_))) if deletion.tries < TRIES => deletion.tries += 1,
            (None, Reply::Refused(full @ Refusal::DiskFull(_))) => deletion.refusal = Some(full),
            (None, reply) => return Some(reply),
            (Some(_), Reply::Page(page)) if page.entries.iter().all(|it| it.key != deletion.entry.key) => {
                return None;
            }
            (Some(full), _) => return Some(Reply::Refused(full)),
        }
        self.keys.push_front(deletion);
        None
    }

    /// Takes the page of that number.
    fn on_page(&mut self, number: u32, page: Page) {
        let Some((_, walk)) = self.walks.last_mut() else { return };
        walk.on_page(number, &page);
        let partition = PartitionId(number as u16);
        let deletion = |entry| Deletion { partition, entry, tries: 1, refusal: None };
        self.keys.extend(page.entries.into_iter().map(deletion));
    }
}
