//! The outgoing connections of one data thread for one purpose, by address and by member. [`Links`] keeps one for each
//! other member of the view, and reports to control when a member's connection comes up or breaks.

use super::link::{Change, Link, Purpose};
use super::note::Note;
use super::{Broadcast, Greeting, Reach};
use crate::shared::member_states::others;
use kvorum_core::base::{MemberId, Micros};
use kvorum_core::control::Greeted;
use kvorum_core::message::{ControlMessage, PeerMessage};
use kvorum_core::ring::View;
use mio::{Interest, Registry, Token};
use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::Arc;

/// A link to an address that no member has ends after so long without use.
const IDLE_MAX: Micros = Micros::from_secs(30);

/// What the control plane wants to know of links.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LinkEvent {
    /// Whose link.
    pub member: MemberId,
    /// What its hello has said, if it works now.
    pub up: Option<Greeted>,
}

/// The outgoing connections of one data thread.
pub struct Links {
    me: Arc<Greeting>,
    purpose: Purpose,
    /// The version of the address book that the links follow.
    book_version: u64,
    links: Vec<Option<Link>>,
    by_address: HashMap<String, usize>,
    /// By member number.
    members: Vec<Option<usize>>,
    /// The latest time at which this node may have published. A member that gets its link later has missed that.
    published_at: Option<Micros>,
    /// Until the first view: the stores that have confirmed all broadcasts of the process before this one.
    confirmed_stores: Vec<u64>,
    dirty: Vec<usize>,
    events: Vec<LinkEvent>,
    /// Turns a link's place into its token.
    token: fn(Purpose, usize) -> Token,
}

impl Links {
    /// No links yet.
    pub fn new(mut me: Greeting, purpose: Purpose, token: fn(Purpose, usize) -> Token) -> Links {
        if purpose == Purpose::Bulk {
            // They must not count as connections over which a member hears this node.
            me.reach = Reach::default();
        }
        Links {
            me: Arc::new(me),
            purpose,
            book_version: 0,
            links: Vec::new(),
            by_address: HashMap::new(),
            members: Vec::new(),
            published_at: None,
            confirmed_stores: Vec::new(),
            dirty: Vec::new(),
            events: Vec::new(),
            token,
        }
    }
    /// Who this node says it is.
    pub fn me(&self) -> &Greeting {
        &self.me
    }
    /// An earlier process of this member may have lost messages without saying so, except those for `confirmed_stores`.
    /// Call it before the first view.
    pub fn on_restart(&mut self, now: Micros, confirmed_stores: Vec<u64>) {
        (self.published_at, self.confirmed_stores) = (Some(now), confirmed_stores);
    }
    fn at_address(&mut self, now: Micros, address: &str) -> usize {
        if let Some(place) = self.by_address.get(address) {
            return *place;
        }
        let place = self.links.iter().position(Option::is_none).unwrap_or(self.links.len());
        let link = Some(Link::new(address.to_owned(), now, self.me.clone(), self.purpose));
        match self.links.get_mut(place) {
            Some(free) => *free = link,
            None => self.links.push(link),
        }
        self.by_address.insert(address.to_owned(), place);
        place
    }
    /// The cluster looks like this now: a link for each other member, none for those that went.
    pub fn set_view(&mut self, now: Micros, view: &View) {
        self.me.addresses.follow(&view.topology);
        self.me.reach.follow(&view.topology);
        self.book_version = 0;
        for place in 0..self.links.len() {
            if let Some(link) = &mut self.links[place] {
                let change = link.follow_protocol(now, view);
                self.note(place, change);
            }
        }
        let (earlier, confirmed) =
            (std::mem::take(&mut self.members), std::mem::take(&mut self.confirmed_stores));
        let is_member = |link: &Link| others(view).any(|member| member.peer == link.address);
        for link in self.links.iter_mut().flatten() {
            if !is_member(link) {
                link.expect(None);
            }
        }
        for member in others(view) {
            let place = self.at_address(now, &member.peer);
            if let Some(link) = &mut self.links[place] {
                link.used_at = now;
                let change = link.expect(Some(member));
                self.note(place, change);
            }
            let index = usize::from(member.id.0);
            if self.members.len() <= index {
                self.members.resize(index + 1, None);
            }
            self.members[index] = Some(place);
            let has_missed = earlier.get(index) != Some(&Some(place)) && !confirmed.contains(&member.store);
            if let Some(until) = self.published_at.filter(|_| has_missed) {
                self.push(now, place, |link| {
                    link.miss_broadcasts(until);
                    true
                });
            }
        }
    }

    #[inline]
    fn place_of(&self, member: MemberId) -> Option<usize> {
        self.members.get(usize::from(member.0)).copied().flatten()
    }

    /// The link to a member.
    pub fn to(&self, member: MemberId) -> Option<&Link> {
        self.links[self.place_of(member)?].as_ref()
    }

    /// Lets the caller use the link to a member. If `queue` returns true, the link is written at the end of the turn.
    pub fn push_to(&mut self, now: Micros, member: MemberId, queue: impl FnOnce(&mut Link) -> bool) -> bool {
        self.place_of(member).is_some_and(|place| self.push(now, place, queue))
    }

    /// Whether messages flow to a member.
    pub fn reaches(&self, member: MemberId) -> bool {
        self.to(member).is_some_and(Link::is_to_member)
    }

    /// Queues a message for a member; false when it is dropped.
    #[inline]
    pub fn send(&mut self, now: Micros, to: MemberId, id: u64, message: &PeerMessage) -> bool {
        let Some(place) = self.place_of(to) else { return false };
        let is_other = |link: &Link| link.is_up() && !link.is_to_member();
        if self.links[place].as_ref().is_none_or(is_other) {
            return false;
        }
        self.push(now, place, |link| link.push(now, id, message))
    }
    /// Queues a broadcast for every other member.
    pub fn broadcast(&mut self, now: Micros, broadcast: Broadcast) {
        self.published_at = Some(now);
        if self.members.is_empty() {
            return;
        }
        let mut frame = Vec::new();
        Note::Broadcast(broadcast).encode(&mut frame);
        for member in 0..self.members.len() {
            if let Some(place) = self.members[member] {
                self.push(now, place, |link| link.push_broadcast(now, &frame));
            }
        }
    }
    /// The most bytes that a working link has to send.
    pub fn backlog_bytes(&self, now: Micros) -> usize {
        self.links.iter().flatten().map(|link| link.backlog_bytes(now)).max().unwrap_or(0)
    }
    /// Queues a message for whoever answers at an address.
    pub fn send_to_address(&mut self, now: Micros, address: &str, id: u64, message: &ControlMessage) -> bool {
        let place = self.at_address(now, address);
        self.push(now, place, |link| link.push_addressed(id, message))
    }
    #[inline]
    fn push(&mut self, now: Micros, place: usize, queue: impl FnOnce(&mut Link) -> bool) -> bool {
        let Some(link) = self.links.get_mut(place).and_then(Option::as_mut) else { return false };
        link.used_at = now;
        let is_queued = queue(link);
        if is_queued && !link.is_dirty {
            link.is_dirty = true;
            self.dirty.push(place);
        }
        is_queued
    }
    /// Writes all that was queued in this turn.
    pub fn flush(&mut self, now: Micros, view: Option<&View>) {
        while let Some(place) = self.dirty.pop() {
            let Some(link) = self.links.get_mut(place).and_then(Option::as_mut) else { continue };
            link.is_dirty = false;
            link.release_addressed(now, view);
            let change = link.flush(now);
            self.note(place, change);
        }
    }
    fn note(&mut self, place: usize, change: Change) {
        let (Some(link), Purpose::Messages) = (&self.links[place], self.purpose) else { return };
        if let (Some(member), Change::Up | Change::Down) = (link.expected, change) {
            self.events.push(LinkEvent { member, up: link.answered().filter(|_| change == Change::Up) });
        }
    }
    /// The socket of a link said something.
    pub fn ready(&mut self, now: Micros, place: usize, view: Option<&View>, scratch: &mut [u8]) {
        let Some(link) = self.links.get_mut(place).and_then(Option::as_mut) else { return };
        let change = link.ready(now, view, scratch);
        if link.is_up() && !link.is_dirty {
            link.is_dirty = true;
            self.dirty.push(place);
        }
        self.note(place, change);
    }
    /// Whether the address book has changed since the last [`Links::wake`].
    #[inline]
    pub fn has_new_addresses(&self) -> bool {
        self.me.addresses.version() != self.book_version
    }
    /// Connects what is due, gives up what takes too long, forgets what is idle. Returns addresses to be looked up
    /// elsewhere, because a look-up blocks.
    pub fn wake(&mut self, now: Micros, registry: &Registry) -> Vec<String> {
        let mut unresolved = Vec::new();
        let book_version = self.me.addresses.version();
        let has_new_addresses = std::mem::replace(&mut self.book_version, book_version) != book_version;
        for place in 0..self.links.len() {
            let Some(link) = &mut self.links[place] else { continue };
            if link.expected.is_none() && link.used_at + IDLE_MAX <= now {
                if let Some(stream) = link.stream() {
                    let _ = stream.deregister(registry);
                }
                self.by_address.remove(&link.address);
                self.links[place] = None;
                continue;
            }
            let followed = if has_new_addresses { link.follow_addresses(now) } else { Change::None };
            let change = link.wake(now).max_with(followed);
            if link.is_due(now) {
                match link.target() {
                    Some(address) => self.connect(now, place, vec![address], registry),
                    None => {
                        link.set_resolving(now);
                        unresolved.push(link.address.clone());
                    }
                }
            }
            self.note(place, change);
        }
        unresolved
    }
    /// A look-up ended.
    pub fn resolved(&mut self, now: Micros, address: &str, found: Vec<SocketAddr>, registry: &Registry) {
        let is_waiting = |place: &usize| self.links[*place].as_ref().is_some_and(Link::is_resolving);
        if let Some(place) = self.by_address.get(address).copied().filter(is_waiting) {
            self.connect(now, place, found, registry);
        }
    }
    fn connect(&mut self, now: Micros, place: usize, addresses: Vec<SocketAddr>, registry: &Registry) {
        let token = (self.token)(self.purpose, place);
        let Some(link) = &mut self.links[place] else { return };
        let is_begun = link.connect(now, addresses).is_some_and(|stream| {
            stream.register(registry, token, Interest::READABLE | Interest::WRITABLE).is_ok()
        });
        if !is_begun {
            self.note(place, Change::Down);
        }
    }
    /// Why there is no connection to an address; `None` if there is one, or none was tried yet.
    pub fn problem_of(&self, address: &str) -> Option<&str> {
        self.links.get(*self.by_address.get(address)?)?.as_ref()?.problem()
    }
    /// Whether messages flow to an address.
    pub fn is_up(&self, address: &str) -> bool {
        let link = self.by_address.get(address).and_then(|place| self.links.get(*place)?.as_ref());
        link.is_some_and(Link::is_up)
    }
    /// When to call [`Links::wake`].
    pub fn wake_at(&self) -> Option<Micros> {
        self.links.iter().flatten().filter_map(Link::wake_at).min()
    }
    /// Takes what changed.
    pub fn take_events(&mut self) -> Vec<LinkEvent> {
        std::mem::take(&mut self.events)
    }
}
