//! A flush that takes several requests: one step for each single keyspace, and a walk that deletes key by key
//! for each other one.

use super::walk::Walk;
use crate::base::KeyspaceId;
use crate::data::{Op, Page, Refusal, Reply};
use crate::value::Call;
use alloc::{collections::VecDeque, vec::Vec};
use bytes::Bytes;

/// How often the deletion of a key is tried. On a disk that is nearly full, deletions wait for compaction.
const TRIES: u8 = 30;

/// See the module.
#[derive(Debug, Default)]
pub struct Flush {
    /// Keyspaces whose step is still to be asked for. They all go out at once, before the walks.
    steps: Vec<KeyspaceId>,
    /// The last one is under way.
    walks: Vec<(KeyspaceId, Walk)>,
    /// Its keys that are still to be deleted, each with the tries that it has had.
    keys: VecDeque<(Bytes, u8)>,
    /// Those under way, by how far the number of the request lies below `u32::MAX`.
    deleting: Vec<Option<(Bytes, u8)>>,
}

impl Flush {
    /// One that has asked nothing yet.
    pub fn new(steps: Vec<KeyspaceId>, walks: Vec<(KeyspaceId, Walk)>) -> Flush {
        Flush { steps, walks, ..Flush::default() }
    }

    /// What to ask next, in which keyspace and under which number. `is_idle`: no request is under way.
    pub fn pull(&mut self, is_idle: bool) -> Option<(KeyspaceId, u32, Op)> {
        if let Some(keyspace) = self.steps.pop() {
            return Some((keyspace, 0, Op::call(Call::of(".flush", &[]))));
        }
        loop {
            let (keyspace, walk) = self.walks.last_mut()?;
            if let Some((key, tries)) = self.keys.pop_front() {
                let slot = self.deleting.iter().position(Option::is_none).unwrap_or(self.deleting.len());
                self.deleting.resize(self.deleting.len().max(slot + 1), None);
                self.deleting[slot] = Some((key.clone(), tries + 1));
                return Some((*keyspace, u32::MAX - slot as u32, Op::Delete { key, context: None, w: None }));
            }
            let page = walk.pull();
            if page.is_some() || !is_idle {
                return page.map(|(number, op)| (*keyspace, number, op));
            }
            self.walks.pop();
        }
    }

    /// Ends the request of that number. Returns whether it is a deletion that will be asked for again.
    pub fn retries(&mut self, number: u32, reply: &Reply) -> bool {
        match (self.deleting.get_mut((u32::MAX - number) as usize).and_then(Option::take), reply) {
            (Some(key @ (_, ..TRIES)), Reply::Refused(Refusal::TryAgain(_))) => {
                self.keys.push_front(key);
                true
            }
            _ => false,
        }
    }

    /// Takes the page of that number.
    pub fn on_page(&mut self, number: u32, page: Page) {
        let Some((_, walk)) = self.walks.last_mut() else { return };
        walk.on_page(number, &page);
        self.keys.extend(page.entries.into_iter().map(|entry| (entry.key, 0)));
    }
}
