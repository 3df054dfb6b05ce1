//! Tells the other members this node's state: all of it on each new connection, and then each change. They keep it in
//! their [`crate::shared::member_states`].
//!
//! Only thread 0 sends it, so updates arrive in order. An unchanged state costs no message.

use crate::command::{NodeFacts, Scripts};
use crate::peer::{Link, Links, state_frame};
use crate::reactor::context::Context;
use crate::shared::member_states::{
    KeyCounts, SentinelPort, StateUpdate, aged, held_count, holds, is_one_server, is_reachable, others,
};
use crate::shared::pubsub::{Changes, Count, Counts};
use bytes::Bytes;
use kvorum_core::base::{MemberId, Micros};
use kvorum_core::data::KeyCount;
use kvorum_core::node::is_clock_off;
use kvorum_core::ring::{Liveness, View};
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

/// How often the node looks whether it serves, and how often it counts its keys.
const CHECK_EVERY: Micros = Micros::from_millis(100);
const COUNT_EVERY: Micros = Micros::from_secs(1);
/// Receivers let the average time to live run down by themselves. They are told when it is off by more than this.
const TTL_ERROR_MS_MAX: u64 = 5_000;
/// A frame of counts ends with the name that reaches this size.
const FRAME_BYTES: usize = 64 << 10;
/// A member that is so far behind with the changes gets the whole state instead.
const BEHIND_BYTES_MAX: usize = 64 << 20;
/// The whole state has at most so many bytes of scripts. Clients load a script again that a node lacks.
const SCRIPT_BYTES_MAX: usize = 4 << 20;

#[derive(Default)]
pub struct StateSender {
    /// For each member that is connected.
    queues: BTreeMap<MemberId, Queue>,
    /// As the members were last told.
    sentinel: Option<SentinelPort>,
    keyspaces: KeyCounts,
    keyspaces_at: Micros,
    /// The latest ticket whose changes are in the queues.
    ticket: u64,
    check_at: Micros,
    count_at: Micros,
    is_due: bool,
}

/// The frames for one member that its link has no room for yet.
#[derive(Default)]
struct Queue {
    frames: VecDeque<Bytes>,
    bytes: usize,
    /// The size of the whole state, with which it has begun.
    first_bytes: usize,
    /// The ticket that the link's open request for a confirmation stands for.
    asked: Option<u64>,
    confirmed: u64,
}

impl StateSender {
    /// A link or the view has changed.
    pub fn wake(&mut self) {
        self.is_due = true;
    }

    /// Whether it has frames that a link would take at once.
    pub fn is_busy(&self) -> bool {
        self.is_due
    }

    /// Sends what has changed. Returns whether it has had work.
    #[inline]
    pub fn run(&mut self, cx: &Context<'_>, links: &mut Links) -> bool {
        let ticket = cx.shared.confirmations.requested();
        let is_due = std::mem::take(&mut self.is_due)
            || ticket != self.ticket
            || self.check_at <= cx.now.mono
            || cx.shared.settings.channels.has_changes();
        let view = cx.view.as_deref().filter(|_| is_due);
        view.map(|view| self.send(cx, view, links, ticket)).is_some()
    }

    #[inline(never)]
    fn send(&mut self, cx: &Context<'_>, view: &View, links: &mut Links, ticket: u64) {
        let now = cx.now.mono;
        self.ticket = ticket;
        self.queues
            .retain(|id, queue| links.reaches(*id) && queue.bytes <= queue.first_bytes + BEHIND_BYTES_MAX);
        let mut beginning: Vec<MemberId> =
            others(view).map(|it| it.id).filter(|id| links.reaches(*id)).collect();
        beginning
            .retain(|id| links.push_to(now, *id, Link::take_state_request) || !self.queues.contains_key(id));

        let channels = &cx.shared.settings.channels;
        let mut updates = self.check(cx, view);
        let mut whole = Vec::new();
        if view.topology.members.len() > 1 {
            let Changes { changed, all, name_count } = channels.take_changes(!beginning.is_empty());
            updates.extend(in_frames(changed, false, name_count));
            whole = in_frames(all, true, name_count);
        } else {
            channels.stop_recording();
        }
        // Also the members that begin: the whole state may leave a long script out.
        let scripts = frames_of(Scripts::of_process().take_unsent().into_iter().map(StateUpdate::Script));
        let changes = frames_of(updates);
        self.queues.values_mut().for_each(|queue| queue.extend(&changes));
        if !beginning.is_empty() {
            let frames = frames_of(self.whole_state(now, view, whole));
            for id in beginning {
                let mut queue = Queue::default();
                queue.extend(&frames);
                queue.first_bytes = queue.bytes;
                self.queues.insert(id, queue);
            }
        }
        for (id, queue) in &mut self.queues {
            queue.extend(&scripts);
            links.push_to(now, *id, |link| queue.send(now, link, ticket));
        }
        links.flush(now, Some(view));
        let can_go_on = |(id, queue): (&MemberId, &Queue)| {
            !queue.frames.is_empty() && links.to(*id).is_some_and(Link::takes_state)
        };
        self.is_due = self.queues.iter().any(can_go_on);

        let awaited =
            others(view).filter(|it| view.liveness_of(it.id) == Liveness::Up && is_reachable(view, it.id));
        let confirmed = awaited.map(|it| self.queues.get(&it.id).map_or(0, |queue| queue.confirmed)).min();
        cx.shared.confirmations.confirm(confirmed.unwrap_or(ticket), &cx.shared.mailboxes);
    }

    /// Returns the updates of the Sentinel port and of the keys, as far as they are due.
    fn check(&mut self, cx: &Context<'_>, view: &View) -> Vec<StateUpdate> {
        let (now, mut updates) = (cx.now.mono, Vec::new());
        if self.check_at <= now {
            self.check_at = now + CHECK_EVERY;
            let sentinel = cx.shared.settings.sentinel.as_ref().map(|own| SentinelPort {
                name: own.name.clone(),
                address: own.address.clone(),
                serves: cx.why_unavailable().is_none() && !is_clock_off(cx.now, view, view.me),
            });
            if sentinel != self.sentinel {
                updates.push(StateUpdate::Sentinel(sentinel.clone()));
                self.sentinel = sentinel;
            }
        }
        if self.count_at <= now {
            self.count_at = now + COUNT_EVERY;
            let (counts, told) = (wanted_counts(cx, view), self.told_keyspaces(now));
            if !(counts.keys().eq(told.keys()) && counts.values().zip(told.values()).all(is_about_equal)) {
                updates.push(StateUpdate::Keyspaces(counts.clone()));
                (self.keyspaces, self.keyspaces_at) = (counts, now);
            }
        }
        updates
    }

    /// The counts as the members have them now.
    fn told_keyspaces(&self, now: Micros) -> KeyCounts {
        let time = Duration::from_micros(now.since(self.keyspaces_at).0);
        self.keyspaces.iter().map(|(id, count)| (*id, aged(*count, time))).collect()
    }

    fn whole_state(&self, now: Micros, view: &View, subscribers: Vec<StateUpdate>) -> Vec<StateUpdate> {
        let mut updates = vec![StateUpdate::Sentinel(self.sentinel.clone())];
        updates.extend(
            Scripts::of_process().loaded_texts(SCRIPT_BYTES_MAX).into_iter().map(StateUpdate::Script),
        );
        if is_one_server(view) {
            updates.push(StateUpdate::Keyspaces(self.told_keyspaces(now)));
        }
        updates.extend(subscribers);
        updates
    }
}

impl Queue {
    fn extend(&mut self, frames: &[Bytes]) {
        self.bytes += frames.iter().map(Bytes::len).sum::<usize>();
        self.frames.extend(frames.iter().cloned());
    }

    /// Moves frames to the link, and asks for a confirmation behind the last one. Returns whether the link has got anything.
    fn send(&mut self, now: Micros, link: &mut Link, ticket: u64) -> bool {
        self.confirmed = self.asked.take_if(|_| !link.is_confirming()).unwrap_or(self.confirmed);
        let bytes_before = self.bytes;
        while let Some(frame) = self.frames.pop_front_if(|_| link.takes_state()) {
            link.push_state(now, &frame);
            self.bytes -= frame.len();
        }
        let has_asked = self.frames.is_empty() && self.confirmed < ticket && link.confirm(now);
        if has_asked {
            self.asked = Some(ticket);
        }
        has_asked || self.bytes < bytes_before
    }
}

fn frames_of(updates: impl IntoIterator<Item = StateUpdate>) -> Vec<Bytes> {
    updates.into_iter().map(state_frame).collect()
}

/// Cuts counts into updates. A list of all names makes one even if it is empty.
fn in_frames(counts: Vec<Count>, is_all: bool, name_count: u64) -> Vec<StateUpdate> {
    let (mut updates, mut next, mut bytes) =
        (Vec::new(), Counts { is_first: is_all, ..Counts::default() }, 0);
    for count in counts {
        if bytes >= FRAME_BYTES {
            updates.push(StateUpdate::Subscribers(std::mem::take(&mut next)));
            bytes = 0;
        }
        bytes += count.name.len() + size_of::<u64>();
        next.counts.push(count);
    }
    if is_all || !next.counts.is_empty() {
        updates.push(StateUpdate::Subscribers(Counts { name_count: Some(name_count), ..next }));
    }
    updates
}

/// Counts this node's keys in the keyspaces of which it holds a part, and of which another member lacks one.
fn wanted_counts(cx: &Context<'_>, view: &View) -> KeyCounts {
    let is_wanted =
        |id| held_count(view, view.me, id) > 0 && !others(view).all(|member| holds(view, member.id, id));
    let keyspaces = view.topology.keyspaces.iter().map(|keyspace| keyspace.id);
    let wanted: Vec<_> = keyspaces.filter(|id| is_one_server(view) && is_wanted(*id)).collect();
    let counts = if wanted.is_empty() { KeyCounts::new() } else { cx.shared.key_counts() };
    wanted.into_iter().map(|id| (id, counts.get(&id).copied().unwrap_or_default())).collect()
}

fn is_about_equal((one, other): (&KeyCount, &KeyCount)) -> bool {
    (one.keys, one.expiring) == (other.keys, other.expiring)
        && one.expiring_ms.abs_diff(other.expiring_ms) <= one.expiring.saturating_mul(TTL_ERROR_MS_MAX)
}
