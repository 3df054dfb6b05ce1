//! Which nodes have clients that are blocked on which keys. A node that stops saying so is forgotten.

use crate::base::{BTreeMap, MemberId, Micros};
use crate::data::store::JournalId;
use crate::data::timing::WATCHED_FOR;
use crate::value::Kind;
use smallvec::SmallVec;

/// Most keys.
const COUNT_MAX: usize = 1 << 20;

/// A journal, the hash of a key, and the type that is waited for.
pub type Topic = (JournalId, u64, Kind);

#[derive(Debug, Clone, Copy)]
pub struct Watcher {
    pub member: MemberId,
    /// When the first of its clients blocked.
    pub since: Micros,
    until: Micros,
}

#[derive(Debug, Clone, Default)]
pub struct Watchers(BTreeMap<Topic, SmallVec<Watcher, 2>>);

impl Watchers {
    /// Notes for how long a node has waited, or that it does not wait any more.
    pub fn set(&mut self, now: Micros, topic: Topic, member: MemberId, waited: Option<Micros>) {
        let mut watchers = self.0.remove(&topic).unwrap_or_default();
        watchers.retain(|it| it.member != member);
        watchers.extend(waited.map(|waited| Watcher {
            member,
            since: now - waited,
            until: now + WATCHED_FOR,
        }));
        if !watchers.is_empty() && self.0.len() < COUNT_MAX {
            self.0.insert(topic, watchers);
        }
    }

    pub fn of(&self, topic: Topic) -> &[Watcher] {
        self.0.get(&topic).map_or(&[], |watchers| watchers)
    }

    pub fn topics(&self) -> impl Iterator<Item = &Topic> {
        self.0.keys()
    }

    #[inline]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn tick(&mut self, now: Micros) {
        self.0.retain(|_, watchers| {
            watchers.retain(|it| now < it.until);
            !watchers.is_empty()
        });
    }
}
