//! Who on this node subscribes to what, and the messages on their way to them. All data threads share it.
//!
//! A publisher's thread puts a message into the inbox of each subscriber, and the subscriber's thread moves it to the connection as far as
//! that has room. Nothing is stored or repeated. So a subscriber gets every message, in the order of its publisher, or it is
//! [disconnected](Loss).
//!
//! `pubsub` knows no sockets. Of other nodes it has only the numbers of their subscribers, in `remote`.

mod remote;

pub use remote::{Count, Counts, RemoteSubscribers};

use super::feed::{Demand, FeedState};
use super::recipient::{Address, Loss};
use super::tracking::Trackers;
use bytes::Bytes;
pub use kvorum_core::command::Publication;
use kvorum_core::command::matching::{Matching, TooCostly};
use std::collections::{BTreeMap, BTreeSet, HashMap, VecDeque};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, RwLock, RwLockReadGuard};
use std::time::{Duration, Instant};

/// Longest name of a channel or a pattern.
pub const NAME_BYTES_MAX: usize = 64 << 10;
/// Memory of a subscription beside its name, if it is the only one of that name: a place in the table of names (up to 280 bytes,
/// while that grows), a table of subscribers (96), a place among its connection's names (70), and the name's own header (48).
const SUBSCRIPTION_BYTES: usize = 512;
/// An inbox that holds more takes no further message.
const INBOX_BYTES_MAX: usize = 32 << 20;

/// What a name stands for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Topic {
    /// A channel of `PUBLISH`.
    Channel,
    /// A pattern of those.
    Pattern,
    /// A channel of `SPUBLISH`.
    Shard,
}

impl Topic {
    /// All of them, by their number.
    pub const ALL: [Topic; 3] = [Topic::Channel, Topic::Pattern, Topic::Shard];

    /// `None` if a subscription of this name gets no keyspace events.
    pub fn demand(self, name: &[u8]) -> Option<Demand> {
        let before_wildcard = || name.iter().position(|byte| b"*?[\\".contains(byte)).map(|at| &name[..at]);
        match self {
            Topic::Channel | Topic::Pattern if name.starts_with(b"__key") => Some(Demand::Always),
            Topic::Pattern if b"__key".starts_with(before_wildcard()?) => Some(Demand::WithEvents),
            _ => None,
        }
    }
}

/// Whether a channel, or each one that a pattern matches, is a channel of keyspace events.
#[inline]
fn is_of_events(name: &[u8]) -> bool {
    name.starts_with(b"__keyspace@") || name.starts_with(b"__keyevent@")
}

/// What other members have to be told of this node's subscribers, all as of one moment.
#[derive(Debug, Default)]
pub struct Changes {
    /// Since they were last taken, in order.
    pub changed: Vec<Count>,
    /// The count of each name, if that was asked for.
    pub all: Vec<Count>,
    /// How many names have subscribers.
    pub name_count: u64,
}

/// A message in the inboxes of its subscribers. It is counted as long as one has it.
#[derive(Debug)]
struct Waiting {
    publication: Publication,
    counted_in: Arc<AtomicUsize>,
}

impl Drop for Waiting {
    fn drop(&mut self) {
        self.counted_in.fetch_sub(self.publication.byte_count(), Ordering::Relaxed);
    }
}

/// A message for one subscriber.
#[derive(Debug)]
pub struct Delivery {
    waiting: Arc<Waiting>,
    /// The pattern that it has matched, if that is why it comes.
    pub pattern: Option<Bytes>,
}

impl Delivery {
    /// The message.
    pub fn publication(&self) -> &Publication {
        &self.waiting.publication
    }
    /// About the size of its encoding.
    pub fn byte_count(&self) -> usize {
        self.publication().byte_count() + self.pattern.as_ref().map_or(0, Bytes::len)
    }
}

#[derive(Debug)]
struct Subscriber {
    address: Address,
    /// It gets only the keyspace events of this node's own slots.
    is_cluster_client: bool,
    since: Instant,
    inbox: Mutex<Inbox>,
    /// Its names in the table that are not those of keyspace events. It changes under the table's lock.
    message_name_count: AtomicUsize,
}

#[derive(Debug, Default)]
struct Inbox {
    deliveries: VecDeque<Delivery>,
    bytes: usize,
    /// Once it is set, no message is added.
    loss: Option<Loss>,
}

impl Inbox {
    fn overflowed() -> Inbox {
        Inbox { loss: Some(Loss::Overflow), ..Inbox::default() }
    }
}

impl Subscriber {
    fn inbox(&self) -> MutexGuard<'_, Inbox> {
        self.inbox.lock().unwrap_or_else(PoisonError::into_inner)
    }
    /// Returns whether its thread has to be woken.
    fn add(&self, delivery: Delivery) -> bool {
        let mut inbox = self.inbox();
        if inbox.loss.is_some() {
            return false;
        }
        if inbox.bytes > INBOX_BYTES_MAX {
            *inbox = Inbox::overflowed();
            return true;
        }
        inbox.bytes += delivery.byte_count();
        inbox.deliveries.push_back(delivery);
        inbox.deliveries.len() == 1
    }
}

type Subscribers = HashMap<u64, Arc<Subscriber>>;

#[derive(Debug, Default)]
struct Table {
    /// By topic and name. No entry is empty.
    names: [HashMap<Bytes, Subscribers>; 3],
    all: Subscribers,
    /// Memory of all subscriptions.
    bytes: usize,
    /// Set while other members are told of them.
    changed: Option<Vec<Count>>,
}

impl Table {
    /// Empties the fullest inboxes. Several may share the same messages, so one is not enough.
    fn cut_off_slowest(&self, wake: &mut impl FnMut(Address)) {
        let most = self.all.values().map(|subscriber| subscriber.inbox().bytes).max().unwrap_or(0);
        for subscriber in
            self.all.values().filter(|subscriber| subscriber.inbox().bytes >= (most - most / 8).max(1))
        {
            *subscriber.inbox() = Inbox::overflowed();
            wake(subscriber.address);
        }
    }
    /// Who gets a message, each with the pattern that has matched. `undecided` gets the subscribers of patterns that cost too much.
    fn receivers<'t>(
        &'t self,
        publication: &'t Publication,
        mut undecided: impl FnMut(&'t Subscribers),
    ) -> impl Iterator<Item = (&'t Arc<Subscriber>, Option<&'t Bytes>)> {
        let Publication { is_sharded, channel, .. } = publication;
        let topic = if *is_sharded { Topic::Shard } else { Topic::Channel };
        let patterns = self.names[Topic::Pattern as usize].iter().filter(move |_| !is_sharded);
        let mut work = Matching::default();
        let matching = patterns.filter(move |(pattern, all)| {
            work.matches(pattern, channel).unwrap_or_else(|TooCostly| {
                undecided(all);
                false
            })
        });
        let named = self.names[topic as usize].get(channel).map(|all| (all, None));
        let groups = named.into_iter().chain(matching.map(|(pattern, all)| (all, Some(pattern))));
        groups.flat_map(|(all, pattern)| all.values().map(move |subscriber| (subscriber, pattern)))
    }
}

/// What a name adds to [`Subscriber::message_name_count`].
fn message_names(topic: Topic, name: &[u8]) -> usize {
    usize::from(topic == Topic::Shard || !is_of_events(name))
}

/// Gives back the memory of a map that is mostly empty, because nothing counts it any more.
fn shrink<K: Eq + std::hash::Hash, V>(map: &mut HashMap<K, V>) {
    if map.len() < map.capacity() / 4 {
        map.shrink_to_fit();
    }
}

/// The subscriptions of a node.
#[derive(Debug)]
pub struct Channels {
    table: RwLock<Table>,
    /// Memory of the messages in all inboxes.
    waiting_bytes: Arc<AtomicUsize>,
    bytes_max: usize,
    /// Derived: `Table::changed` has any.
    has_changes: AtomicBool,
    /// A client has published to a channel of keyspace events, so the change feed is not their only source.
    has_events_from_clients: AtomicBool,
    /// The subscribers of the other members.
    pub remote: RemoteSubscribers,
    /// Where keyspace events and invalidations come from.
    pub feed: Arc<FeedState>,
    /// The clients that get invalidations.
    pub trackers: Arc<Trackers>,
}

impl Channels {
    /// No subscriptions yet. They may take `bytes_max`, the messages in inboxes about as much, and the counts of other
    /// members half of that.
    pub fn new(bytes_max: usize) -> Channels {
        let feed = Arc::<FeedState>::default();
        let trackers = Arc::new(Trackers::new(bytes_max, feed.clone()));
        Channels {
            table: RwLock::default(),
            waiting_bytes: Arc::default(),
            bytes_max,
            has_changes: AtomicBool::new(false),
            has_events_from_clients: AtomicBool::new(false),
            remote: RemoteSubscribers::new(bytes_max / 2),
            feed,
            trackers,
        }
    }
    fn table(&self) -> RwLockReadGuard<'_, Table> {
        self.table.read().unwrap_or_else(PoisonError::into_inner)
    }
    fn change<T>(&self, change: impl FnOnce(&mut Table) -> T) -> T {
        change(&mut self.table.write().unwrap_or_else(PoisonError::into_inner))
    }
    /// Gives a message to its subscribers, and returns how many those are. `wake` gets those whose threads have to look.
    pub fn publish(&self, publication: &Publication, wake: impl FnMut(Address)) -> u64 {
        self.publish_event(publication, true, wake)
    }

    /// The same for a keyspace event, which reaches clients of Redis Cluster only if its key is in this node's own slots.
    pub fn publish_event(
        &self,
        publication: &Publication,
        is_own: bool,
        mut wake: impl FnMut(Address),
    ) -> u64 {
        let (table, mut waiting, mut count) = (self.table(), None, 0);
        if self.waiting_bytes.load(Ordering::Relaxed) > self.bytes_max {
            table.cut_off_slowest(&mut wake);
        }
        let mut undecided = Vec::new();
        let receivers = table.receivers(publication, |all| undecided.extend(all.values()));
        for (subscriber, pattern) in receivers.filter(|(it, _)| is_own || !it.is_cluster_client) {
            let waiting = waiting.get_or_insert_with(|| {
                self.waiting_bytes.fetch_add(publication.byte_count(), Ordering::Relaxed);
                Arc::new(Waiting { publication: publication.clone(), counted_in: self.waiting_bytes.clone() })
            });
            let delivery = Delivery { waiting: waiting.clone(), pattern: pattern.cloned() };
            if subscriber.add(delivery) {
                wake(subscriber.address);
            }
            count += 1;
        }
        for subscriber in undecided {
            let mut inbox = subscriber.inbox();
            if inbox.loss.is_none() {
                inbox.loss = Some(Loss::Costly);
                wake(subscriber.address);
            }
        }
        count
    }

    /// The same for the message of a client of any node.
    #[inline]
    pub fn publish_from_client(&self, publication: &Publication, wake: impl FnMut(Address)) -> u64 {
        if is_of_events(&publication.channel) {
            self.has_events_from_clients.store(true, Ordering::Relaxed);
        }
        self.publish(publication, wake)
    }

    /// How many subscribers a message would have now, with those of the other members that count.
    pub fn receiver_count(&self, publication: &Publication) -> u64 {
        let own_count = self.table().receivers(publication, |_| {}).count() as u64;
        self.remote.add_receivers(publication, own_count)
    }

    /// Messages that were published `age` ago or earlier may be lost. Disconnects who subscribed before then, and returns how many.
    /// Clients that get only keyspace events stay, because the change feed proves that they miss none.
    pub fn on_gap(&self, age: Duration, mut wake: impl FnMut(Address)) -> usize {
        let (table, spares) = (self.table(), !self.has_events_from_clients.load(Ordering::Relaxed));
        let is_affected = |it: &&Arc<Subscriber>| {
            let is_spared = spares && it.message_name_count.load(Ordering::Relaxed) == 0;
            !is_spared && it.since.elapsed() >= age && it.inbox().loss.is_none()
        };
        let affected = table.all.values().filter(is_affected);
        let disconnect = |subscriber: &Arc<Subscriber>| {
            subscriber.inbox().loss.get_or_insert(Loss::Gap);
            wake(subscriber.address);
        };
        affected.map(disconnect).count()
    }
    /// A keyspace event may be lost. Disconnects who could have got it, and returns how many.
    pub fn on_missed_event(&self, wake: &mut dyn FnMut(Address)) -> usize {
        self.disconnect_listeners(|_| true, wake)
    }

    /// This node's own slots have changed. Disconnects the clients of Redis Cluster that follow the changes in them.
    pub fn on_own_slots_changed(&self, has_events: bool, wake: &mut dyn FnMut(Address)) {
        self.trackers.on_own_slots_changed(wake);
        if has_events {
            self.disconnect_listeners(|it| it.is_cluster_client, wake);
        }
    }

    fn disconnect_listeners(
        &self,
        is_chosen: fn(&Subscriber) -> bool,
        wake: &mut dyn FnMut(Address),
    ) -> usize {
        let table = self.table();
        let of =
            |topic: Topic| table.names[topic as usize].iter().filter(move |it| topic.demand(it.0).is_some());
        let affected = Topic::ALL.into_iter().flat_map(of).flat_map(|(_, all)| all.values());
        let affected = affected.filter(|it| is_chosen(it) && it.inbox().loss.replace(Loss::Gap).is_none());
        affected.map(|it| wake(it.address)).count()
    }

    /// The number of subscribers of each of these names that has any; of all names without `only`.
    pub fn counts(&self, topic: Topic, only: Option<&[Bytes]>) -> Vec<(Bytes, u64)> {
        let table = self.table();
        let names = &table.names[topic as usize];
        let count = |(name, all): (&Bytes, &Subscribers)| (name.clone(), all.len() as u64);
        match only {
            Some(only) => only.iter().filter_map(|name| names.get_key_value(name)).map(count).collect(),
            None => names.iter().map(count).collect(),
        }
    }

    /// The same with the subscribers of the other members that count.
    pub fn cluster_counts(&self, topic: Topic, only: Option<&[Bytes]>) -> BTreeMap<Bytes, u64> {
        let mut counts = self.counts(topic, only).into_iter().collect();
        self.remote.add_counts(topic, only, &mut counts);
        counts
    }

    /// Whether [`Channels::take_changes`] would return any.
    #[inline]
    pub fn has_changes(&self) -> bool {
        self.has_changes.load(Ordering::Relaxed)
    }

    /// Takes the changes of counts. They are recorded from the first call on, until [`Channels::stop_recording`].
    pub fn take_changes(&self, with_all: bool) -> Changes {
        self.change(|table| {
            self.has_changes.store(false, Ordering::Relaxed);
            let mut all = Vec::new();
            for (topic, names) in Topic::ALL.into_iter().zip(&table.names).filter(|_| with_all) {
                let count = |(name, all): (&Bytes, &Subscribers)| Count {
                    topic,
                    name: name.clone(),
                    subscribers: all.len() as u32,
                };
                all.extend(names.iter().map(count));
            }
            let name_count = table.names.iter().map(|names| names.len() as u64).sum();
            Changes { changed: table.changed.replace(Vec::new()).unwrap_or_default(), all, name_count }
        })
    }

    /// Stops recording changes, because there are no other members to tell.
    pub fn stop_recording(&self) {
        self.change(|table| {
            table.changed = None;
            self.has_changes.store(false, Ordering::Relaxed);
        });
    }

    fn record(&self, table: &mut Table, topic: Topic, name: &Bytes) {
        if let Some(changed) = &mut table.changed {
            let subscribers = table.names[topic as usize].get(name).map_or(0, |all| all.len() as u32);
            changed.push(Count { topic, name: name.clone(), subscribers });
            self.has_changes.store(true, Ordering::Relaxed);
        }
    }

    /// How many names have subscribers.
    pub fn name_count(&self, topic: Topic) -> usize {
        self.table().names[topic as usize].len()
    }
}

/// What one connection subscribes to, until this is dropped.
#[derive(Debug)]
pub struct Subscriptions {
    channels: Arc<Channels>,
    subscriber: Arc<Subscriber>,
    /// By topic.
    names: [BTreeSet<Bytes>; 3],
    /// During an `EXEC`: the names that it has added (`true`) or removed. The table has them all, and messages wait.
    undo: Option<Vec<(Topic, Bytes, bool)>>,
}

impl Subscriptions {
    /// None yet.
    pub fn new(channels: Arc<Channels>, address: Address, is_cluster_client: bool) -> Subscriptions {
        let subscriber = Arc::new(Subscriber {
            address,
            is_cluster_client,
            since: Instant::now(),
            inbox: Mutex::default(),
            message_name_count: AtomicUsize::new(0),
        });
        channels.change(|table| table.all.insert(address.id, subscriber.clone()));
        Subscriptions { channels, subscriber, names: Default::default(), undo: None }
    }
    /// Its names of one topic.
    pub fn names(&self, topic: Topic) -> &BTreeSet<Bytes> {
        &self.names[topic as usize]
    }
    /// Whether the node has room for these too.
    pub fn has_room<'n>(&self, topic: Topic, names: impl Iterator<Item = &'n [u8]>) -> bool {
        let new = names.filter(|name| !self.names(topic).contains(*name));
        self.channels.table().bytes + new.map(|name| name.len() + SUBSCRIPTION_BYTES).sum::<usize>()
            <= self.channels.bytes_max
    }
    /// Subscribes, unless it has already.
    pub fn add(&mut self, topic: Topic, name: &[u8]) {
        if self.names(topic).contains(name) {
            return;
        }
        self.channels.change(|table| {
            let entry = table.names[topic as usize].entry(Bytes::copy_from_slice(name));
            // All share the table's copy, which may outlive its first subscriber.
            let name = entry.key().clone();
            self.names[topic as usize].insert(name.clone());
            self.undo.iter_mut().for_each(|undo| undo.push((topic, name.clone(), true)));
            if entry.or_default().insert(self.subscriber.address.id, self.subscriber.clone()).is_none() {
                table.bytes += name.len() + SUBSCRIPTION_BYTES;
                topic.demand(&name).into_iter().for_each(|demand| self.channels.feed.hold(demand));
                self.subscriber.message_name_count.fetch_add(message_names(topic, &name), Ordering::Relaxed);
                self.channels.record(table, topic, &name);
            }
        });
    }
    /// Unsubscribes, if it has subscribed.
    pub fn remove(&mut self, topic: Topic, name: &[u8]) {
        match (self.names[topic as usize].take(name), &mut self.undo) {
            (Some(name), Some(undo)) => undo.push((topic, name, false)),
            (Some(name), None) => self.leave_table(topic, &name),
            (None, _) => {}
        }
    }
    fn leave_table(&self, topic: Topic, name: &Bytes) {
        self.channels.change(|table| {
            let names = &mut table.names[topic as usize];
            let Some(all) = names.get_mut(name) else { return };
            if all.remove(&self.subscriber.address.id).is_some() {
                table.bytes -= name.len() + SUBSCRIPTION_BYTES;
                topic.demand(name).into_iter().for_each(|demand| self.channels.feed.release(demand));
                self.subscriber.message_name_count.fetch_sub(message_names(topic, name), Ordering::Relaxed);
            }
            if all.is_empty() {
                names.remove(name);
                shrink(names);
            } else {
                shrink(all);
            }
            self.channels.record(table, topic, name);
        });
    }
    /// Later changes can be taken back. No message is lost either way.
    pub fn begin(&mut self) {
        self.undo.get_or_insert_default();
    }
    /// Whether that has no [`Subscriptions::end`] yet.
    pub fn is_undecided(&self) -> bool {
        self.undo.is_some()
    }
    /// Keeps those changes, or takes them back.
    pub fn end(&mut self, keeps: bool) {
        let undo = self.undo.take().unwrap_or_default();
        for (topic, name, was_added) in undo.iter().rev().filter(|_| !keeps) {
            let names = &mut self.names[*topic as usize];
            if *was_added {
                names.remove(name);
            } else {
                names.insert(name.clone());
            }
        }
        let gone = undo.iter().filter(|(topic, name, _)| !self.names(*topic).contains(name));
        gone.for_each(|(topic, name, _)| self.leave_table(*topic, name));
    }
    /// The size of its next message, if one waits.
    pub fn next_bytes(&self) -> Option<usize> {
        self.subscriber.inbox().deliveries.front().filter(|_| !self.is_undecided()).map(Delivery::byte_count)
    }
    /// Takes that message. `None` also if it has unsubscribed since.
    pub fn take(&self) -> Option<Delivery> {
        let mut inbox = self.subscriber.inbox();
        let delivery = inbox.deliveries.pop_front()?;
        inbox.bytes -= delivery.byte_count();
        let (topic, name) = match (&delivery.pattern, delivery.publication()) {
            (Some(pattern), _) => (Topic::Pattern, pattern),
            (None, Publication { is_sharded: true, channel, .. }) => (Topic::Shard, channel),
            (None, Publication { channel, .. }) => (Topic::Channel, channel),
        };
        self.names(topic).contains(name).then_some(delivery)
    }
    /// Why it has to be disconnected, if it has.
    pub fn loss(&self) -> Option<Loss> {
        self.subscriber.inbox().loss
    }
}

impl Drop for Subscriptions {
    fn drop(&mut self) {
        self.end(true);
        for topic in Topic::ALL {
            while let Some(name) = self.names(topic).first().cloned() {
                self.remove(topic, &name);
            }
        }
        self.channels.change(|table| table.all.remove(&self.subscriber.address.id));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn subscribe(channels: &Arc<Channels>, id: u64, topic: Topic, name: &str) -> Subscriptions {
        let mut subscriptions =
            Subscriptions::new(channels.clone(), Address { thread: 0, place: 0, id }, false);
        subscriptions.add(topic, name.as_bytes());
        subscriptions
    }

    fn message(bytes: usize) -> Publication {
        Publication { is_sharded: false, channel: "news".into(), payload: vec![0; bytes].into() }
    }

    #[test]
    fn a_subscriber_is_woken_once_and_leaves_nothing_behind() {
        let channels = Arc::new(Channels::new(1 << 20));
        let topics = [(Topic::Channel, "news"), (Topic::Pattern, "n*"), (Topic::Shard, "news")];
        let all: Vec<_> =
            (0..).zip(topics).map(|(id, (topic, name))| subscribe(&channels, id, topic, name)).collect();
        let mut woken = Vec::new();
        for _ in 0..2 {
            assert_eq!(channels.publish(&message(1), |address| woken.push(address.id)), 2);
        }
        assert_eq!(woken, [0, 1]);
        assert_eq!(all[1].take().unwrap().pattern.unwrap(), "n*");
        drop(all);
        let table = channels.table();
        assert!(table.all.is_empty() && table.names.iter().all(HashMap::is_empty));
        assert_eq!((table.bytes, channels.waiting_bytes.load(Ordering::Relaxed)), (0, 0));
    }

    #[test]
    fn an_inbox_that_is_not_emptied_overflows_and_others_go_on() {
        let channels = Arc::new(Channels::new(1 << 20));
        let [slow, fast] = [0, 1].map(|id| subscribe(&channels, id, Topic::Channel, "news"));
        for _ in 0..20 {
            channels.publish(&message(100 << 10), |_| {});
            assert!(fast.take().is_some());
        }
        assert_eq!((slow.loss(), slow.next_bytes(), fast.loss()), (Some(Loss::Overflow), None, None));
    }

    #[test]
    fn a_gap_spares_the_listeners_of_events_until_a_client_publishes_there() {
        let channels = Arc::new(Channels::new(1 << 20));
        let [events, mut both] =
            [0, 1].map(|id| subscribe(&channels, id, Topic::Pattern, "__keyevent@0__:*"));
        both.add(Topic::Channel, b"news");
        channels.on_gap(Duration::ZERO, |_| {});
        assert_eq!((events.loss(), both.loss()), (None, Some(Loss::Gap)));
        channels
            .publish_from_client(&Publication { channel: "__keyspace@0__:k".into(), ..message(1) }, |_| {});
        channels.on_gap(Duration::ZERO, |_| {});
        assert_eq!(events.loss(), Some(Loss::Gap));
    }

    #[test]
    fn a_gap_spares_who_subscribed_after_it() {
        let channels = Arc::new(Channels::new(1 << 20));
        let subscriptions = subscribe(&channels, 0, Topic::Channel, "news");
        assert_eq!((channels.on_gap(Duration::from_secs(3_600), |_| {}), subscriptions.loss()), (0, None));
        assert_eq!((channels.on_gap(Duration::ZERO, |_| {}), subscriptions.loss()), (1, Some(Loss::Gap)));
    }
}
