//! Clients that wait for a key to get elements. They wait at their own node, and nothing about them is
//! stored: a waiter is only told when to look again (`blocked.rs`).
//!
//! An owner sees each change when it applies a step. Another node asks the nearest owner to tell it. Because
//! such a message may get lost, the first waiter of each key also looks once a second.
//!
//! A new entry of a stream wakes one waiter of each consumer group, and every `XREAD` client. The number of
//! undelivered entries is not tracked, so a consumer that gets entries wakes the next waiters of its group.
//! The same happens when a group is moved back, or another stream takes the place of the key.
//!
//! A waiter that is woken stays in its queue, as *awake*, until it waits again or ends its wait. Its pop is over
//! then. That is what the client of a push waits for (`handover.rs`).

use super::paxos::{ReplyTo, nearest};
use crate::base::{BTreeMap, BTreeSet, Bug, MemberId, Members, Micros, hash_key};
use crate::data::client::{Refusal, Reply, RequestId, Wait, Waiter};
use crate::data::context::{Context, Topic, Watchers};
use crate::data::store::JournalId;
use crate::data::timers::Timer;
use crate::data::timing::{HANDOVER_MAX, WAITER_POLL_AFTER_WAKE, WAITER_POLL_EVERY};
use crate::data::transport::Health;
use crate::message::JournalMessage as Message;
use crate::value::{Held, Kind, News, Push, StreamState, element_in, key_in};
use alloc::vec::Vec;
use bytes::Bytes;
use smallvec::SmallVec;

/// Most waits of a shard.
const COUNT_MAX: usize = 1 << 20;

/// The hash of the name of a consumer group.
type Group = Option<u64>;

/// So many waiters look after one that was served. With two, a burst reaches all idle consumers in a few rounds.
const PASSED_ON_COUNT: u64 = 2;

#[derive(Debug, Clone, Default)]
pub struct Waiters {
    parked: BTreeMap<Waiter, Parked>,
    queues: BTreeMap<Topic, Queue>,
    deadlines: BTreeSet<(Micros, Waiter)>,
    /// The earliest time for which a timer is set.
    armed: Option<Micros>,
    /// The nodes that are no owners, and have asked this one to wake them.
    watchers: Watchers,
    /// What the streams that are waited for were like at their last change.
    streams: BTreeMap<Topic, StreamState>,
}

#[derive(Debug, Clone)]
struct Parked {
    /// `None` while it is awake.
    client: Option<RequestId>,
    topics: SmallVec<Topic, 1>,
    group: Group,
    moves: bool,
    /// When it first waited.
    since: Micros,
    /// When it is woken, or forgotten if it is awake.
    until: Micros,
    /// When the wake-up began that has reached it last.
    woken_at: Micros,
    /// That wake-up has told of elements.
    is_called: bool,
    /// When elements first came while it was awake. Its pop may have been too early for them.
    missed_at: Option<Micros>,
}

/// A [`Message::Serve`]. It is answered when no waiter is awake any more that was woken before it came.
#[derive(Debug, Clone)]
struct Service {
    from: ReplyTo,
    came_at: Micros,
    count: u64,
    is_move: bool,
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
    /// By [`Parked::woken_at`].
    awake: BTreeSet<(Micros, Waiter)>,
    services: Vec<Service>,
    poll_at: Micros,
    /// The owner that was asked to tell of it, if this node is none.
    source: Option<MemberId>,
}

impl Queue {
    /// Returns the waiters from the first one of a group on.
    fn starting_at(&self, group: Group) -> impl Iterator<Item = &(Group, Waiter)> {
        self.waiters.range((group, Waiter { since: Micros(0), client: 0, part: 0 })..)
    }

    /// Returns the first waiter of each consumer group, and the first that has no group.
    fn firsts(&self) -> impl Iterator<Item = &(Group, Waiter)> {
        let next = |(group, _): &&(Group, Waiter)| {
            self.starting_at(Some(group.map_or(Some(0), |it| it.checked_add(1))?)).next()
        };
        core::iter::successors(self.starting_at(None).next(), next)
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

/// Tells the owners for how long a client of this node has been blocked on a key, or that none is.
fn announce(cx: &mut Context, topic @ (id, hash, kind): Topic, waited: Option<Micros>) {
    if !cx.view().topology.allows_protocol_8() {
        return;
    }
    for owner in cx.electorate(id.partition).voting_members().collect::<Members>() {
        if owner == cx.me() {
            let now = cx.now().mono;
            cx.blocked.set(now, topic, owner, waited);
        } else {
            cx.send_journal(id, owner, 0, Message::Blocked { hash, kind, waited });
        }
    }
}

impl Waiters {
    pub fn park(&mut self, cx: &mut Context, id: JournalId, client: RequestId, wait: Wait) {
        let (Wait { keys, kind, group, passes_on, moves, waiter, patience }, now) = (wait, cx.now().mono);
        let topics: SmallVec<_, _> = keys.iter().map(|key| (id, hash_key(key), kind)).collect();
        let group = group.map(|name| hash_key(&name));
        let earlier = self.remove(cx, waiter);
        let (since, woken_at, is_called, missed_at) = earlier
            .as_ref()
            .map_or((now, now, false, None), |it| (it.since, it.woken_at, it.is_called, it.missed_at));
        if patience == Micros(0) {
            // If several of its keys have got elements, it has taken those of one.
            let has_left = is_called && (passes_on || (missed_at.is_some() && topics.len() > 1));
            for &topic in &topics {
                if kind != Kind::Stream && has_left {
                    self.release_group(cx, (topic, None), 1, true, woken_at);
                } else if kind == Kind::Stream && passes_on {
                    let are_owed =
                        self.queues.get(&topic).is_some_and(|it| it.services.iter().any(|it| it.count > 1));
                    self.release_group(cx, (topic, group), PASSED_ON_COUNT, are_owed, woken_at);
                }
            }
            cx.reply(client, Reply::Woken(false));
        } else if self.parked.len() >= COUNT_MAX {
            cx.refuse(client, Refusal::TryAgain("too many clients are blocked"));
        } else {
            for &topic in &topics {
                let new = || {
                    announce(cx, topic, Some(now.since(since)));
                    Queue { poll_at: now + WAITER_POLL_EVERY, source: watch(cx, topic), ..Queue::default() }
                };
                self.queues.entry(topic).or_insert_with(new).waiters.insert((group, waiter));
            }
            let (client, until) = (Some(client), now + patience);
            let parked = Parked {
                client,
                topics,
                group,
                moves,
                since,
                until,
                woken_at,
                is_called: false,
                missed_at: None,
            };
            self.parked.insert(waiter, parked);
            self.deadlines.insert((until, waiter));
            missed_at.into_iter().for_each(|at| self.release(cx, waiter, true, at));
            self.arm(cx);
        }
        self.settle_all(cx, earlier);
    }

    fn arm(&mut self, cx: &mut Context) {
        let first = self.deadlines.iter().next().map(|(until, _)| *until);
        if let Some(at) = first.filter(|at| self.armed.is_none_or(|armed| *at < armed)) {
            self.armed = Some(at);
            cx.timers.set(at, Timer::Waits);
        }
    }

    /// Forgets a waiter. The result has to go to [`Waiters::settle_all`].
    fn remove(&mut self, cx: &mut Context, waiter: Waiter) -> Option<Parked> {
        let parked = self.parked.remove(&waiter)?;
        self.deadlines.remove(&(parked.until, waiter));
        for topic in &parked.topics {
            if let Some(queue) = self.queues.get_mut(topic) {
                queue.waiters.remove(&(parked.group, waiter));
                queue.awake.remove(&(parked.woken_at, waiter));
            }
        }
        parked.client.into_iter().for_each(|client| cx.reply(client, Reply::Woken(false)));
        Some(parked)
    }

    fn settle_all(&mut self, cx: &mut Context, removed: Option<Parked>) {
        removed.iter().flat_map(|it| &it.topics).for_each(|topic| self.settle(cx, *topic));
    }

    /// Answers each [`Message::Serve`] for this key whose woken clients have popped. Drops the key's queue if no client waits.
    fn settle(&mut self, cx: &mut Context, topic: Topic) {
        let Some(Queue { waiters, awake, services, .. }) = self.queues.get_mut(&topic) else { return };
        let (count, is_empty) = (services.len(), waiters.is_empty());
        services.retain(|service| {
            let mut earlier = awake.iter().take_while(|(woken_at, _)| *woken_at <= service.came_at);
            let is_open =
                earlier.any(|(_, it)| !(service.is_move && self.parked.get(it).is_some_and(|it| it.moves)));
            if !is_open {
                service.from.send(cx, Message::Served { hash: topic.1 });
            }
            is_open
        });
        if is_empty || services.len() < count {
            self.announce_first(cx, topic);
        }
        if is_empty {
            self.queues.remove(&topic);
        }
    }

    fn announce_first(&self, cx: &mut Context, topic: Topic) {
        let firsts = self.queues.get(&topic).into_iter().flat_map(Queue::firsts);
        let since = firsts.filter_map(|(_, waiter)| Some(self.parked.get(waiter)?.since)).min();
        announce(cx, topic, since.map(|since| cx.now().mono.since(since)));
    }

    /// Wakes a waiter, as part of a wake-up that began `at` that time.
    fn release(&mut self, cx: &mut Context, waiter: Waiter, has_elements: bool, at: Micros) {
        let Some(parked) = self.parked.get_mut(&waiter) else { return };
        let Some(client) = parked.client.take() else {
            parked.missed_at = parked.missed_at.or(has_elements.then_some(at));
            return;
        };
        self.deadlines.remove(&(parked.until, waiter));
        (parked.until, parked.woken_at, parked.is_called) = (cx.now().mono + HANDOVER_MAX, at, has_elements);
        self.deadlines.insert((parked.until, waiter));
        for topic in &parked.topics {
            self.queues.get_mut(topic).map(|queue| queue.awake.insert((at, waiter)));
        }
        cx.reply(client, Reply::Woken(has_elements));
        self.arm(cx);
    }

    /// Releases the first waiters of a group, until so many have been woken that were not awake.
    fn release_group(
        &mut self,
        cx: &mut Context,
        (topic, group): (Topic, Group),
        mut count: u64,
        has_elements: bool,
        at: Micros,
    ) {
        let (Some(queue), mut first) = (self.queues.get(&topic), Vec::new()) else { return };
        for (_, waiter) in queue.starting_at(group).take_while(|it| it.0 == group) {
            if count == 0 {
                break;
            }
            count -= u64::from(self.parked.get(waiter).is_some_and(|it| it.client.is_some()));
            first.push(*waiter);
        }
        first.into_iter().for_each(|waiter| self.release(cx, waiter, has_elements, at));
    }

    /// Releases the first waiters of a key that has so many elements. A stream without any may be gone, which
    /// all of its waiters have to see.
    fn release_first(&mut self, cx: &mut Context, topic: Topic, count: u64, has_elements: bool) {
        let Some(queue) = self.queues.get(&topic) else { return };
        for group in queue.firsts().map(|it| it.0).collect::<Vec<_>>() {
            let count = match topic.2 {
                Kind::Stream if count == 0 || group.is_none() => u64::MAX,
                Kind::Stream => 1,
                _ => count,
            };
            self.release_group(cx, (topic, group), count, has_elements, cx.now().mono);
        }
    }

    /// The time of some waiters is over.
    pub fn on_timer(&mut self, cx: &mut Context) {
        let now = cx.now().mono;
        self.armed.take_if(|at| *at <= now);
        while let Some(&(_, waiter)) = self.deadlines.iter().next().filter(|(until, _)| *until <= now) {
            if self.parked.get(&waiter).is_some_and(|it| it.client.is_some()) {
                self.release(cx, waiter, false, now);
            } else {
                let removed = self.remove(cx, waiter);
                self.settle_all(cx, removed);
            }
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
            || !self.watchers.of(topic).is_empty()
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
        let all = self.queues.keys().chain(self.watchers.topics()).chain(self.streams.keys());
        for topic in all.copied().filter(|it| (it.0, it.2) == (id, Kind::Stream)).collect::<Vec<_>>() {
            self.streams.remove(&topic);
            self.wake_everywhere(cx, topic, 0);
        }
    }

    /// A keyspace has switched to its targets. The waiters of its source look again, and then wait there.
    pub fn on_switch(&mut self, cx: &mut Context) {
        let is_left =
            |parked: &Parked| parked.topics.iter().any(|(id, ..)| cx.sharded_refusal(*id).is_some());
        let waiters: Vec<Waiter> =
            self.parked.iter().filter(|(_, parked)| is_left(parked)).map(|(waiter, _)| *waiter).collect();
        waiters.into_iter().for_each(|waiter| self.release(cx, waiter, false, cx.now().mono));
    }

    fn wake_everywhere(&mut self, cx: &mut Context, topic @ (id, hash, kind): Topic, count: u64) {
        for watcher in self.watchers.of(topic) {
            cx.send_journal(id, watcher.member, 0, Message::Wake { hash, kind, count });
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
        self.watchers.set(cx.now().mono, (peer.id, hash, kind), peer.member, Some(Micros(0)));
    }

    /// A client has pushed, and waits until the clients of this node have popped.
    pub fn on_serve(&mut self, cx: &mut Context, from: ReplyTo, push: Push, is_move: bool) {
        let (id, Push { hash, kind, count, step, .. }) = (from.id, push);
        // An owner has woken them when it applied the step.
        if !cx.owns(id.partition) || cx.store.journal(id).applied().index < step {
            self.on_wake(cx, (id, hash, kind), count);
        }
        let service = Service { from, came_at: cx.now().mono, count, is_move };
        self.queues.entry((id, hash, kind)).or_default().services.push(service);
        self.settle(cx, (id, hash, kind));
    }

    /// Regular work.
    pub fn tick(&mut self, cx: &mut Context) {
        let (now, mut due) = (cx.now().mono, Vec::new());
        self.watchers.tick(now);
        cx.blocked.tick(now);
        self.streams
            .retain(|topic, _| self.queues.contains_key(topic) || !self.watchers.of(*topic).is_empty());
        for (topic, queue) in self.queues.iter_mut() {
            let is_lost = |owner| cx.transport.health(owner, topic.0.partition) != Health::Up;
            if queue.poll_at <= now || queue.source.is_some_and(is_lost) {
                (queue.poll_at, queue.source) = (now + WAITER_POLL_EVERY, watch(cx, *topic));
                due.push(*topic);
            }
        }
        for topic in due {
            self.announce_first(cx, topic);
            if !cx.has_bug(Bug::WaiterDoesNotPoll) {
                self.release_first(cx, topic, 1, false);
            }
        }
    }
}
