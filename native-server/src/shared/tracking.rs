//! Which clients of this node may have cached which keys, and the invalidations on their way to them. All data threads share it.
//!
//! A key is entered before its read is sent. What a script reads is not known then, so the change feed brings that, in its place among the
//! changes. A key leaves the table with its next change, or when the table is full. As in Redis, the table knows no databases.
//!
//! `tracking` knows no sockets and no other nodes.

use super::feed::{Demand, FeedState};
use super::recipient::{Address, Loss};
use bytes::Bytes;
use kvorum_core::base::hash_key;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::hash::{BuildHasher, RandomState};
use std::ops::Bound::{Included, Unbounded};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// Memory of a key beside its bytes, in the table or in an inbox.
pub const KEY_BYTES: usize = 128;
/// A client is cut off when more invalidations than this wait for it.
pub const UNSENT_BYTES_MAX: usize = 32 << 20;

/// The keys of one message.
pub type Invalidation = Vec<Bytes>;

/// The one of these prefixes, which do not overlap, that begins a key.
pub fn prefix_of<'p>(prefixes: &'p BTreeSet<Bytes>, key: &[u8]) -> Option<&'p Bytes> {
    prefixes.range::<[u8], _>((Unbounded, Included(key))).next_back().filter(|it| key.starts_with(it))
}

#[derive(Debug)]
struct Inbox {
    address: Address,
    /// In the mode `BCAST` it is told only of this node's own slots.
    is_cluster_client: bool,
    waiting: Vec<Invalidation>,
    bytes: usize,
    loss: Option<Loss>,
}

/// By the id of their tracker.
#[derive(Debug, Default)]
struct Inboxes {
    all: HashMap<u64, Inbox>,
    bytes: usize,
    bytes_max: usize,
}

impl Inboxes {
    fn add(&mut self, tracker: u64, keys: Invalidation, wake: &mut dyn FnMut(Address)) {
        let share_bytes =
            if self.bytes > self.bytes_max { self.bytes_max / self.all.len().max(1) } else { usize::MAX };
        let Some(inbox) = self.all.get_mut(&tracker).filter(|it| it.loss.is_none()) else { return };
        if inbox.bytes > UNSENT_BYTES_MAX.min(share_bytes) {
            inbox.loss = Some(Loss::Overflow);
            return wake(inbox.address);
        }
        let bytes = keys.iter().map(|key| KEY_BYTES + key.len()).sum::<usize>();
        (inbox.bytes, self.bytes) = (inbox.bytes + bytes, self.bytes + bytes);
        inbox.waiting.push(keys);
        if inbox.waiting.len() == 1 {
            wake(inbox.address);
        }
    }
}

#[derive(Debug, Default)]
struct Table {
    /// The hash of a key, the key, and a tracker. Those of trackers that have gone stay until they are invalidated.
    keys: BTreeSet<(u64, Bytes, u64)>,
    key_bytes: usize,
    /// Of the trackers in the mode `BCAST`.
    prefixes: BTreeMap<u64, BTreeSet<Bytes>>,
    inboxes: Inboxes,
}

impl Table {
    fn invalidate(&mut self, entry: (u64, Bytes, u64), wake: &mut dyn FnMut(Address)) {
        if let Some((_, key, tracker)) = self.keys.take(&entry) {
            self.key_bytes -= KEY_BYTES + key.len();
            self.inboxes.add(tracker, vec![key], wake);
        }
    }
}

/// The tracking clients of a node.
#[derive(Debug)]
pub struct Trackers {
    table: Mutex<Table>,
    key_bytes_max: usize,
    feed: Arc<FeedState>,
}

impl Trackers {
    /// None yet. Invalidations may take about `bytes_max`, and the keys a quarter of that.
    pub fn new(bytes_max: usize, feed: Arc<FeedState>) -> Trackers {
        let table = Table { inboxes: Inboxes { bytes_max, ..Inboxes::default() }, ..Table::default() };
        Trackers { table: Mutex::new(table), key_bytes_max: bytes_max / 4, feed }
    }
    fn table(&self) -> MutexGuard<'_, Table> {
        self.table.lock().unwrap_or_else(PoisonError::into_inner)
    }
    /// How many they are.
    pub fn count(&self) -> usize {
        self.table().inboxes.all.len()
    }
    /// A tracker, if it is one of this node, is told of the next change of a key.
    pub fn track(&self, tracker: u64, key: Bytes, wake: &mut dyn FnMut(Address)) {
        let (hash, bytes, mut table) = (hash_key(&key), KEY_BYTES + key.len(), self.table());
        if table.inboxes.all.contains_key(&tracker) && table.keys.insert((hash, key, tracker)) {
            table.key_bytes += bytes;
        }
        // The next hash is that of a random key.
        while table.key_bytes > self.key_bytes_max
            && let Some(other) =
                table.keys.range((hash.wrapping_add(1), Bytes::new(), 0)..).chain(&table.keys).next().cloned()
        {
            table.invalidate(other, wake);
        }
    }
    /// A step has changed these keys, each with its author. `is_own` says whether a key is in this node's own slots.
    /// `wake` gets the clients whose threads have to look.
    pub fn on_changes(
        &self,
        changes: &[(Bytes, u64)],
        is_own: impl Fn(&[u8]) -> bool,
        wake: &mut dyn FnMut(Address),
    ) {
        let table = &mut *self.table();
        for (key, author) in changes {
            let hash = hash_key(key);
            let readers = table.keys.range((hash, key.clone(), 0)..=(hash, key.clone(), u64::MAX));
            // The author's entry stays, because it may cache what it has written.
            let told: Vec<_> = readers.filter(|it| it.2 != *author).cloned().collect();
            told.into_iter().for_each(|entry| table.invalidate(entry, wake));
        }
        for (&tracker, prefixes) in &table.prefixes {
            // As in Redis, each prefix has its own message.
            let mut messages = BTreeMap::<_, Invalidation>::new();
            let hears_all = table.inboxes.all.get(&tracker).is_some_and(|inbox| !inbox.is_cluster_client);
            for (key, _) in changes.iter().filter(|(_, author)| *author != tracker) {
                if let Some(prefix) = prefix_of(prefixes, key).filter(|_| hears_all || is_own(key)) {
                    messages.entry(prefix).or_default().push(Bytes::copy_from_slice(key));
                }
            }
            messages.into_values().for_each(|keys| table.inboxes.add(tracker, keys, wake));
        }
    }
    /// A change may have been missed. Disconnects them all, and returns how many those are.
    pub fn on_gap(&self, wake: &mut dyn FnMut(Address)) -> usize {
        let disconnect = |inbox: &mut Inbox| {
            inbox.loss = Some(Loss::Gap);
            wake(inbox.address);
        };
        self.table().inboxes.all.values_mut().filter(|inbox| inbox.loss.is_none()).map(disconnect).count()
    }

    /// This node's own slots have changed. Disconnects those who are told only of them.
    pub fn on_own_slots_changed(&self, wake: &mut dyn FnMut(Address)) {
        let Table { prefixes, inboxes, .. } = &mut *self.table();
        for tracker in prefixes.keys() {
            if let Some(inbox) = inboxes.all.get_mut(tracker).filter(|inbox| inbox.is_cluster_client) {
                inbox.loss.get_or_insert(Loss::Gap);
                wake(inbox.address);
            }
        }
    }
}

/// One connection's place among the [`Trackers`], until this is dropped.
#[derive(Debug)]
pub struct Tracker {
    all: Arc<Trackers>,
    /// Names it in the whole cluster, as the author or the reader of a transaction.
    pub id: u64,
}

impl Tracker {
    /// It tracks nothing yet.
    pub fn new(all: Arc<Trackers>, address: Address, is_cluster_client: bool) -> Tracker {
        all.feed.hold(Demand::Always);
        let id = RandomState::new().hash_one(address) | 1;
        all.table()
            .inboxes
            .all
            .insert(id, Inbox { address, is_cluster_client, waiting: Vec::new(), bytes: 0, loss: None });
        Tracker { all, id }
    }
    /// It is told of all keys with these prefixes.
    pub fn set_prefixes(&self, prefixes: BTreeSet<Bytes>) {
        self.all.table().prefixes.insert(self.id, prefixes);
    }
    /// It is told of a key now.
    pub fn invalidate(&self, key: Bytes) {
        self.all.table().inboxes.add(self.id, vec![key], &mut |_| {});
    }
    /// Empties its inbox if `takes`. `Err`: it has to be disconnected.
    pub fn take(&self, takes: bool) -> Result<Vec<Invalidation>, Loss> {
        let Inboxes { all, bytes, .. } = &mut self.all.table().inboxes;
        let inbox = all.get_mut(&self.id).expect("an inbox stays until its tracker is dropped");
        inbox.loss.map_or(Ok(()), Err)?;
        if !takes {
            return Ok(Vec::new());
        }
        *bytes -= std::mem::take(&mut inbox.bytes);
        Ok(std::mem::take(&mut inbox.waiting))
    }
}

impl Drop for Tracker {
    fn drop(&mut self) {
        self.all.feed.release(Demand::Always);
        let table = &mut *self.all.table();
        table.prefixes.remove(&self.id);
        table.inboxes.bytes -= table.inboxes.all.remove(&self.id).map_or(0, |inbox| inbox.bytes);
        if table.inboxes.all.is_empty() {
            (table.keys, table.key_bytes) = (BTreeSet::new(), 0);
        }
    }
}
