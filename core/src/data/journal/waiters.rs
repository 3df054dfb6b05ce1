//! Clients that wait for a key to get elements. They wait at their own node, and nothing about them is
//! stored: a waiter is only told when to look again (`blocked.rs`).
//!
//! An owner sees each change when it applies a step. Another node asks the nearest owner to tell it. Because
//! such a message may get lost, the first waiter of each key also looks once a second.
//!
//! A new entry of a stream wakes one waiter of each consumer group, and every `XREAD` client. The number of
//! undelivered entries is not tracked, so a consumer that gets entries wakes the next waiters of its group.
//! The same happens when a group is moved back, or another stream takes the place of the key.

use super::paxos::{ReplyTo, nearest};
use crate::base::{BTreeMap, BTreeSet, Bug, MemberId, Micros, hash_key};
use crate::data::client::{Refusal, Reply, RequestId, Wait, Waiter};
use crate::data::context::Context;
use crate::data::store::JournalId;
use crate::data::timers::Timer;
use crate::data::timing::{WAITER_POLL_AFTER_WAKE, WAITER_POLL_EVERY, WATCHED_FOR};
use crate::data::transport::Health;
use crate::message::JournalMessage as Message;
use crate::value::{Held, Kind, News, StreamState, element_in, key_in};
use alloc::vec::Vec;
use bytes::Bytes;
use smallvec::SmallVec;

/// Most waits of a shard, and most keys that it watches for other nodes.
const COUNT_MAX: usize = 1 << 20;

/// A journal, the hash of a key, and the type that is waited for.
type Topic = (JournalId, u64, Kind);

/// The hash of the name of a consumer group.
type Group = Option<u64>;

/// So many waiters look after one that was served. With two, a burst reaches all idle consumers in a few rounds.
const PASSED_ON_COUNT: usize = 2;

#[derive(Debug, Clone, Default)]
pub struct Waiters {
    parked: BTreeMap<Waiter, Parked>,
    queues: BTreeMap<Topic, Queue>,
    deadlines: BTreeSet<(Micros, Waiter)>,
    /// The earliest time for which a timer is set.
    armed: Option<Micros>,
    /// Other nodes that wait, and until when.
    watchers: BTreeMap<Topic, SmallVec<(MemberId, Micros), 2>>,
    /// What the streams that are waited for were like at their last change.
    streams: BTreeMap<Topic, StreamState>,
}

#[derive(Debug, Clone)]
struct Parked {
    client: RequestId,
    topics: SmallVec<Topic, 1>,
    group: Group,
    until: Micros,
}

/// What a step has done to a stream.
struct StreamChange {
    topic: Topic,
    length: u64,
    news: News,
}

/// Those who wait for one key, by group and the longest first. It is never empty.
#[derive(Debug, Clone, Default)]
struct Queue {
    waiters: BTreeSet<(Group, Waiter)>,
    poll_at: Micros,
    /// The owner that was asked to tell of it, if this node is none.
    source: Option<MemberId>,
}

impl Queue {
    fn of_group(&self, group: Group) -> impl Iterator<Item = Waiter> {
        let first = Waiter { since: Micros(0), client: 0, part: 0 };
        self.waiters.range((group, first)..).take_while(move |it| it.0 == group).map(|it| it.1)
    }

    /// Returns the first waiter of each consumer group, and all that have no group.
    fn first_of_groups(&self) -> impl Iterator<Item = Waiter> {
        let first = Waiter { since: Micros(0), client: 0, part: 0 };
        let from = move |group: u64| self.waiters.range((Some(group), first)..).next();
        let firsts = core::iter::successors(from(0), move |(group, _)| from((*group)?.checked_add(1)?));
        self.of_group(None).chain(firsts.map(|it| it.1))
    }
}

/// Asks an owner to tell of a key, unless this node sees its changes itself.
fn watch(cx: &mut Context, (id, hash, kind): Topic) -> Option<MemberId> {
    let owners =
        (!cx.owns(id.partition)).then(|| nearest(cx, cx.electorate(id.partition).voting_members()))?;
    let owner = owners.into_iter().find(|owner| cx.transport.health(*owner, id.partition) == Health::Up)?;
    cx.send_journal(id, owner, 0, Message::Watch { hash, kind });
    Some(owner)
}

impl Waiters {
    pub fn park(&mut self, cx: &mut Context, id: JournalId, client: RequestId, wait: Wait) {
        let (Wait { keys, kind, group, passes_on, waiter, patience }, now) = (wait, cx.now().mono);
        let topics: SmallVec<_, _> = keys.iter().map(|key| (id, hash_key(key), kind)).collect();
        let group = group.map(|name| hash_key(&name));
        self.release(cx, waiter, false);
        if passes_on {
            let queues = topics.iter().filter_map(|topic| self.queues.get(topic));
            let next = queues.flat_map(|queue| queue.of_group(group).take(PASSED_ON_COUNT)).collect();
            self.release_all(cx, next, false);
        }
        if patience == Micros(0) {
            return cx.reply(client, Reply::Woken(false));
        }
        if self.parked.len() >= COUNT_MAX {
            return cx.refuse(client, Refusal::TryAgain("too many clients are blocked"));
        }
        for topic in &topics {
            let new = || Queue {
                waiters: BTreeSet::new(),
                poll_at: now + WAITER_POLL_EVERY,
                source: watch(cx, *topic),
            };
            self.queues.entry(*topic).or_insert_with(new).waiters.insert((group, waiter));
        }
        self.parked.insert(waiter, Parked { client, topics, group, until: now + patience });
        self.deadlines.insert((now + patience, waiter));
        self.arm(cx);
    }

    fn arm(&mut self, cx: &mut Context) {
        let first = self.deadlines.iter().next().map(|(until, _)| *until);
        if let Some(at) = first.filter(|at| self.armed.is_none_or(|armed| *at < armed)) {
            self.armed = Some(at);
            cx.timers.set(at, Timer::Waits);
        }
    }

    fn release(&mut self, cx: &mut Context, waiter: Waiter, has_elements: bool) {
        let Some(Parked { client, topics, group, until }) = self.parked.remove(&waiter) else { return };
        self.deadlines.remove(&(until, waiter));
        for topic in topics {
            let queue = self.queues.get_mut(&topic);
            if queue.is_some_and(|queue| queue.waiters.remove(&(group, waiter)) && queue.waiters.is_empty()) {
                self.queues.remove(&topic);
            }
        }
        cx.reply(client, Reply::Woken(has_elements));
    }

    fn release_all(&mut self, cx: &mut Context, waiters: Vec<Waiter>, has_elements: bool) {
        waiters.into_iter().for_each(|waiter| self.release(cx, waiter, has_elements));
    }

    /// Releases the first waiters of a key that has so many elements. A stream without any may be gone, which
    /// all of its waiters have to see.
    fn release_first(&mut self, cx: &mut Context, topic: Topic, count: u64, has_elements: bool) {
        let Some(queue) = self.queues.get(&topic) else { return };
        let first = match (topic.2, count) {
            (Kind::Stream, 0) => queue.waiters.iter().map(|it| it.1).collect(),
            (Kind::Stream, _) => queue.first_of_groups().collect(),
            _ => queue.of_group(None).take(count as usize).collect(),
        };
        self.release_all(cx, first, has_elements);
    }

    /// The time of some waiters is over.
    pub fn on_timer(&mut self, cx: &mut Context) {
        let now = cx.now().mono;
        self.armed.take_if(|at| *at <= now);
        while let Some(&(_, waiter)) = self.deadlines.iter().next().filter(|(until, _)| *until <= now) {
            self.release(cx, waiter, false);
        }
        self.arm(cx);
    }

    /// Records have changed here. They come in their order, which has keys before elements.
    #[inline]
    pub fn on_changes<'a>(
        &mut self,
        cx: &mut Context,
        id: JournalId,
        changes: impl Iterator<Item = (&'a [u8], Option<&'a [u8]>)>,
    ) {
        if self.queues.is_empty() && self.watchers.is_empty() && self.streams.is_empty() {
            return;
        }
        // The large streams among the changed keys, by the id of their elements.
        let mut spread = BTreeMap::new();
        for (record_key, record) in changes {
            if let Some((_, key)) = key_in(record_key) {
                spread.extend(self.on_key(cx, id, hash_key(key), record));
            } else if let Some((elements, key)) = element_in(record_key)
                && let Some(change) = spread.get_mut(&elements)
                && let Some(stream) = self.streams.get_mut(&change.topic)
            {
                change.news = change.news.max(stream.on_element(key, record));
            }
        }
        spread.into_values().for_each(|change| self.on_stream(cx, change));
    }

    /// Wakes the waiters of a changed key. Returns a large stream instead, with the id of its elements, because
    /// its groups are among those.
    fn on_key(
        &mut self,
        cx: &mut Context,
        id: JournalId,
        hash: u64,
        record: Option<&[u8]>,
    ) -> Option<(u64, StreamChange)> {
        let (kind, as_stream) = (record.and_then(Kind::of_record), (id, hash, Kind::Stream));
        // A deleted key, or one of any other type, may have been a stream. Its blocked consumers then have to
        // get an error.
        if kind != Some(Kind::Stream) && self.is_awaited(as_stream) {
            self.streams.remove(&as_stream);
            self.wake_everywhere(cx, as_stream, 0);
        }
        let topic = Some((id, hash, kind?)).filter(|topic| self.is_awaited(*topic))?;
        let held = Held::of_record(&Bytes::copy_from_slice(record?)).ok()?;
        let shape = held.shape()?;
        if topic != as_stream {
            self.wake_everywhere(cx, topic, shape.length);
            return None;
        }
        let news = self.streams.entry(topic).or_default().on_value(&held.bytes);
        let change = StreamChange { topic, length: shape.length, news };
        if shape.id > 0 {
            return Some((shape.id, change));
        }
        self.on_stream(cx, change);
        None
    }

    fn is_awaited(&self, topic: Topic) -> bool {
        self.queues.contains_key(&topic)
            || self.watchers.contains_key(&topic)
            || self.streams.contains_key(&topic)
    }

    fn on_stream(&mut self, cx: &mut Context, StreamChange { topic, length, news }: StreamChange) {
        match news {
            News::Nothing => {}
            News::Entries => self.wake_everywhere(cx, topic, length),
            News::GroupGone => self.wake_everywhere(cx, topic, 0),
        }
    }

    /// All keys of a journal are gone. That is news only to the consumers of streams, which get an error.
    #[cold]
    pub fn on_flush(&mut self, cx: &mut Context, id: JournalId) {
        let all = self.queues.keys().chain(self.watchers.keys()).chain(self.streams.keys());
        for topic in all.copied().filter(|it| (it.0, it.2) == (id, Kind::Stream)).collect::<Vec<_>>() {
            self.streams.remove(&topic);
            self.wake_everywhere(cx, topic, 0);
        }
    }

    /// A keyspace has switched to its targets. The waiters of its source look again, and then wait there.
    pub fn on_switch(&mut self, cx: &mut Context) {
        let is_left =
            |parked: &Parked| parked.topics.iter().any(|(id, ..)| cx.sharded_refusal(*id).is_some());
        let waiters =
            self.parked.iter().filter(|(_, parked)| is_left(parked)).map(|(waiter, _)| *waiter).collect();
        self.release_all(cx, waiters, false);
    }

    fn wake_everywhere(&mut self, cx: &mut Context, topic @ (id, hash, kind): Topic, count: u64) {
        for (member, _) in self.watchers.get(&topic).into_iter().flatten() {
            cx.send_journal(id, *member, 0, Message::Wake { hash, kind, count });
        }
        self.on_wake(cx, topic, count);
    }

    /// A key has so many elements now.
    pub fn on_wake(&mut self, cx: &mut Context, topic: Topic, count: u64) {
        self.release_first(cx, topic, count, count > 0);
        if let Some(queue) = self.queues.get_mut(&topic) {
            queue.poll_at = queue.poll_at.min(cx.now().mono + WAITER_POLL_AFTER_WAKE);
        }
    }

    /// Another node waits for a key.
    pub fn on_watch(&mut self, cx: &Context, peer: ReplyTo, hash: u64, kind: Kind) {
        if self.watchers.len() < COUNT_MAX {
            let watchers = self.watchers.entry((peer.id, hash, kind)).or_default();
            watchers.retain(|(member, _)| *member != peer.member);
            watchers.push((peer.member, cx.now().mono + WATCHED_FOR));
        }
    }

    /// Regular work.
    pub fn tick(&mut self, cx: &mut Context) {
        let (now, mut due) = (cx.now().mono, Vec::new());
        self.watchers.retain(|_, watchers| {
            watchers.retain(|(_, until)| now < *until);
            !watchers.is_empty()
        });
        self.streams.retain(|topic, _| self.queues.contains_key(topic) || self.watchers.contains_key(topic));
        for (topic, queue) in self.queues.iter_mut() {
            let is_lost = |owner| cx.transport.health(owner, topic.0.partition) != Health::Up;
            if queue.poll_at <= now || queue.source.is_some_and(is_lost) {
                (queue.poll_at, queue.source) = (now + WAITER_POLL_EVERY, watch(cx, *topic));
                due.push(*topic);
            }
        }
        for topic in due {
            if !cx.has_bug(Bug::WaiterDoesNotPoll) {
                self.release_first(cx, topic, 1, false);
            }
        }
    }
}
