//! Messages between nodes. This part owns a thread's outgoing links, its inbound connections, and the trace of their
//! messages. It puts what it receives into the outbox, for control or for a shard.
//!
//! On thread 0, `state_sender` tells the other members about this node's subscribers, scripts and keys.

mod state_sender;

use super::context::Context;
use super::flow::{WorkList, deliver};
use super::node::{JoinNotices, Mail, Mailbox, Source, bump};
use crate::command::Scripts;
use crate::host::keepalive::keep_alive;
use crate::host::stream::Stream;
use crate::peer::{Broadcast, Greeting, Inbound, Link, Links, Purpose, Refusal};
use crate::shared::access::Port;
use crate::shared::member_states::{StateUpdate, is_reachable, others};
use kvorum_core::base::trace::{Kind, Trace, split};
use kvorum_core::base::{MemberId, Micros};
use kvorum_core::control::{Destination, Input as ControlInput};
use kvorum_core::message::{ControlMessage, PeerMessage};
use kvorum_core::node;
use kvorum_core::ring::Folder;
use mio::Interest;
use slab::Slab;
use state_sender::StateSender;
use std::collections::BTreeSet;
use std::net::{SocketAddr, ToSocketAddrs};
use std::sync::Arc;
use std::time::Duration;

pub struct Peers {
    links: Links,
    bulk: Links,
    /// On thread 0, once the node has started.
    state: Option<StateSender>,
    /// Some members were not told of a gap after the restart, on the word of the data folder.
    has_spared_members: bool,
    /// When the links' timers are due.
    links_due: Micros,
    inbounds: Slab<Inbound>,
    /// Inbound connections that have more to read.
    readable: WorkList,
    /// Of the members in the last view, on thread 0.
    stores: Vec<u64>,
    message_count: u64,
    trace: Trace,
}

impl Peers {
    pub fn new(me: Greeting) -> Peers {
        let token = |purpose, place| Source::Link(purpose, place).token();
        Peers {
            links: Links::new(me.clone(), Purpose::Messages, token),
            bulk: Links::new(me, Purpose::Bulk, token),
            state: None,
            has_spared_members: false,
            links_due: Micros(0),
            inbounds: Slab::new(),
            readable: WorkList::default(),
            stores: Vec::new(),
            message_count: 0,
            trace: Trace::default(),
        }
    }

    /// The node has opened its data folder, whose number it greets with. No peer is connected before that.
    pub fn start(&mut self, cx: &Context<'_>) {
        *self = Peers::new(Greeting { store: cx.shared.settings.store(), ..self.links.me().clone() });
        self.state = (cx.thread == 0).then(StateSender::default);
        if let Some(confirmed_stores) = cx.shared.before_restart.get() {
            self.bulk.on_restart(cx.now.mono, confirmed_stores.clone());
            self.has_spared_members = cx.thread == 0 && !confirmed_stores.is_empty();
        }
        self.on_view(cx);
    }

    pub fn on_view(&mut self, cx: &Context<'_>) {
        if let Some(view) = &cx.view {
            self.links.set_view(cx.now.mono, view);
            self.bulk.set_view(cx.now.mono, view);
            self.trace.set_node(u32::from(view.me.0));
            self.links_due = Micros(0);
            self.state.iter_mut().for_each(StateSender::wake);
            // An old copy of the folder knows nothing of the later processes, which may have lost messages.
            if !matches!(view.folder, Folder::Unchecked | Folder::Current)
                && std::mem::take(&mut self.has_spared_members)
            {
                self.bulk.broadcast(cx.now.mono, Broadcast::Gap(Duration::ZERO));
            }
            if cx.thread == 0 {
                let stores = view.topology.members.iter().map(|member| member.store).collect();
                let earlier = std::mem::replace(&mut self.stores, stores);
                // A member that has left or lost its disk will never report what it could not send.
                if earlier.iter().any(|store| !self.stores.contains(store)) {
                    deliver(cx.shared, &Broadcast::Gap(Duration::ZERO));
                }
            }
            self.judge_inbounds(cx);
        }
    }

    fn judge_inbounds(&mut self, cx: &Context<'_>) {
        let Some(view) = &cx.view else { return };
        self.inbounds.retain(|_, inbound| {
            let result = inbound.on_view(view).map_err(String::from);
            take_notes(cx, inbound, result).is_ok()
        });
    }

    pub fn is_busy(&self) -> bool {
        self.readable.count() > 0 || self.state.as_ref().is_some_and(StateSender::is_busy)
    }

    pub fn wake_at(&self) -> Micros {
        self.links_due
    }

    pub fn add_inbound(&mut self, cx: &Context<'_>, mut stream: Stream, address: SocketAddr) {
        let _ = stream.set_nodelay(true);
        keep_alive(&stream);
        let entry = self.inbounds.vacant_entry();
        match stream.register(cx.poll.registry(), Source::Inbound(entry.key()).token(), Interest::READABLE) {
            Ok(()) => _ = entry.insert(Inbound::new(stream, address)),
            Err(error) => tracing::warn!("a peer could not be registered: {error}"),
        }
    }

    /// Closes inbound connections that have sent no hello in time, because no limit counts them. Also notices a member
    /// that has stayed down since it connected.
    pub fn check_inbounds(&mut self, cx: &Context<'_>, hello_timeout: Duration) {
        self.inbounds.retain(|_, inbound| !inbound.is_silent_for(hello_timeout));
        self.judge_inbounds(cx);
    }

    pub fn on_inbound_event(&mut self, cx: &mut Context<'_>, place: usize, is_read_closed: bool) {
        if let Some(inbound) = self.inbounds.get_mut(place) {
            inbound.stream.on_event(is_read_closed);
            self.read_inbound(cx, place);
        }
    }

    /// Continues with the connections that had more than one read takes.
    pub fn read_more(&mut self, cx: &mut Context<'_>) {
        for _ in 0..self.readable.count() {
            let Some(place) = self.readable.pop() else { break };
            self.read_inbound(cx, place as usize);
        }
    }

    fn read_inbound(&mut self, cx: &mut Context<'_>, place: usize) {
        let Some(inbound) = self.inbounds.get_mut(place) else { return };
        let (view, access) = (cx.view.as_deref(), &cx.shared.settings.access);
        let (shard_count, is_traced) = (cx.out.shards.len() as u8, cx.shared.is_listened_to());
        let mut result =
            inbound.read(self.links.me(), (view, cx.view_version), &mut cx.scratch, |received| {
                bump(&cx.counters.peer_received, 1);
                if is_traced {
                    self.trace.set_on(true);
                    let from = received.from.map_or(u32::MAX, |member| u32::from(member.0));
                    let to = view.map_or(u32::MAX, |view| u32::from(view.me.0));
                    for (id, [kind, bytes, op_low, op_high]) in received.message.traced(received.id) {
                        let [low, high] = split(id);
                        let words = [low, high, from, to, kind, bytes, op_low, op_high];
                        self.trace.emit(cx.now.mono, Kind::Received, &words);
                    }
                }
                match (received.message, received.from) {
                    (PeerMessage::Control(message), from) => {
                        cx.out.control.push(ControlInput::Message { from, message });
                    }
                    (PeerMessage::Data { partition, message }, Some(from)) => {
                        node::deliver(from, partition, message, shard_count, |shard, input| {
                            cx.out.tell_shard(usize::from(shard.0), input)
                        });
                    }
                    _ => {} // Only members may send data messages.
                }
            });
        let (refusal, ip) = (inbound.take_refusal(), inbound.address.ip());
        if let Some(Refusal { reason, request }) = refusal {
            access.refuse_login(Port::Peer, format!("peer {ip} was not admitted: {reason}"));
            if let Some(request) = request {
                let refused = ControlMessage::Refused { store: request.store, reason };
                self.send_control(cx, &Destination::Address(request.peer), refused);
            }
        }
        let inbound = &mut self.inbounds[place];
        if let (Some(view), Ok(())) = (view, &result) {
            result = inbound.complain_if_unreached(&self.links, view);
        }
        if let Err(why) = take_notes(cx, inbound, result) {
            if !why.is_empty() {
                access.log_refusal(format!("peer {ip} ({}) refused: {why}", inbound.name()));
            }
            self.inbounds.remove(place);
        } else if inbound.stream.is_readable() {
            self.readable.add(place as u32);
        }
    }

    pub fn on_link_event(&mut self, cx: &mut Context<'_>, purpose: Purpose, place: usize) {
        let links = if purpose == Purpose::Messages { &mut self.links } else { &mut self.bulk };
        links.ready(cx.now.mono, place, cx.view.as_deref(), &mut cx.scratch);
        self.state.iter_mut().filter(|_| purpose == Purpose::Bulk).for_each(StateSender::wake);
        self.links_due = Micros(0);
    }

    pub fn on_resolved(&mut self, cx: &Context<'_>, address: &str, found: Vec<SocketAddr>) {
        self.links.resolved(cx.now.mono, address, found.clone(), cx.poll.registry());
        self.bulk.resolved(cx.now.mono, address, found, cx.poll.registry());
        self.links_due = Micros(0);
    }

    /// Runs the timers of the links, if they are due.
    pub fn wake_links(&mut self, cx: &Context<'_>) {
        if self.links.has_new_addresses() || self.bulk.has_new_addresses() {
            // The links of the other threads need the new addresses too.
            cx.shared.mailboxes.iter().for_each(Mailbox::notify);
        } else if cx.now.mono < self.links_due {
            return;
        }
        let mut unresolved = self.links.wake(cx.now.mono, cx.poll.registry());
        unresolved.extend(self.bulk.wake(cx.now.mono, cx.poll.registry()));
        unresolved.into_iter().collect::<BTreeSet<_>>().into_iter().for_each(|address| resolve(cx, address));
        let due = self.links.wake_at().into_iter().chain(self.bulk.wake_at()).min();
        self.links_due = due.unwrap_or(Micros(u64::MAX));
    }

    /// Tells control of links that went down. Only its own thread also reports those that came up.
    pub fn report_links(&mut self, cx: &mut Context<'_>, has_control: bool) {
        for event in self.links.take_events().into_iter().filter(|event| has_control || event.up.is_none()) {
            cx.out.control.push(ControlInput::Link { member: event.member, up: event.up });
        }
    }

    /// Logs which seed a joining node waits for, and why.
    pub fn log_joining(&self, cx: &Context<'_>, joining: &mut JoinNotices) {
        let (is_up, problem) = (self.links.is_up(&joining.seed), self.links.problem_of(&joining.seed));
        joining.waits(cx.now.mono, is_up, problem, cx.shared.uncalled_at());
    }

    pub fn send(&mut self, cx: &Context<'_>, to: MemberId, message: &PeerMessage) {
        let id = self.next_message_id(cx);
        self.message_count += message.id_count() - 1;
        let is_bulk = Purpose::of(message) == Purpose::Bulk && self.bulk.reaches(to);
        let links = if is_bulk { &mut self.bulk } else { &mut self.links };
        let is_queued = links.send(cx.now.mono, to, id, message);
        self.count_sent(cx, id, u32::from(to.0), message, is_queued);
    }

    pub fn send_control(&mut self, cx: &Context<'_>, to: &Destination, message: ControlMessage) {
        match to {
            Destination::Member(member) => self.send(cx, *member, &PeerMessage::Control(message)),
            Destination::Address(address) => {
                let id = self.next_message_id(cx);
                self.links_due = Micros(0);
                let is_queued = self.links.send_to_address(cx.now.mono, address, id, &message);
                self.count_sent(cx, id, u32::MAX, &PeerMessage::Control(message), is_queued);
            }
        }
    }

    /// Unique in the cluster: member, thread, count.
    fn next_message_id(&mut self, cx: &Context<'_>) -> u64 {
        self.message_count += 1;
        let me = cx.view.as_ref().map_or(u64::from(u16::MAX), |view| u64::from(view.me.0));
        me << 48 | (cx.thread as u64) << 41 | self.message_count & ((1 << 41) - 1)
    }

    fn count_sent(&mut self, cx: &Context<'_>, id: u64, to: u32, message: &PeerMessage, is_queued: bool) {
        bump(if is_queued { &cx.counters.peer_sent } else { &cx.counters.peer_dropped }, 1);
        if cx.shared.is_listened_to() {
            self.trace.set_on(true);
            let me = cx.view.as_ref().map_or(u32::MAX, |view| u32::from(view.me.0));
            for (id, [kind, bytes, op_low, op_high]) in message.traced(id) {
                let [low, high] = split(id);
                if is_queued {
                    self.trace.emit(
                        cx.now.mono,
                        Kind::Sent,
                        &[low, high, me, to, kind, bytes, op_low, op_high],
                    );
                } else {
                    self.trace.emit(cx.now.mono, Kind::Lost, &[low, high, me, to, 3]);
                }
            }
        }
    }

    /// Sends what clients have published in this turn, and what has changed of this node's state. If there was any, returns
    /// the most bytes that a link has still to send.
    #[inline]
    pub fn broadcast(&mut self, cx: &mut Context<'_>) -> Option<usize> {
        let is_publishing = cx.publishing.is_active();
        if is_publishing {
            let queued = cx.publishing.take_queued();
            queued.into_iter().for_each(|broadcast| self.bulk.broadcast(cx.now.mono, broadcast));
            self.bulk.flush(cx.now.mono, cx.view.as_deref());
        }
        let has_sent_state = self.state.as_mut().is_some_and(|state| state.run(cx, &mut self.bulk));
        (is_publishing || has_sent_state).then(|| self.bulk.backlog_bytes(cx.now.mono))
    }

    /// The node stops: asks the members to confirm this thread's broadcasts. Returns whether all have that can.
    pub fn confirm_broadcasts(&mut self, cx: &Context<'_>) -> bool {
        let Some(view) = cx.view.as_deref() else { return true };
        let (now, mut is_done) = (cx.now.mono, true);
        for id in others(view).map(|member| member.id) {
            if !self.bulk.to(id).is_none_or(Link::has_confirmed_broadcasts) {
                self.bulk.push_to(now, id, |link| link.confirm(now));
                is_done &= !is_reachable(view, id);
            }
        }
        self.bulk.flush(now, Some(view));
        // Members do not answer a node that has left the cluster.
        is_done || cx.shared.has_left()
    }

    /// The stores of the members that have all broadcasts of this thread, or the report of their loss.
    pub fn confirmed_stores(&self, cx: &Context<'_>) -> Vec<u64> {
        let members = cx.view.as_deref().into_iter().flat_map(others);
        let confirmed = members.filter(|it| self.bulk.to(it.id).is_some_and(Link::has_confirmed_broadcasts));
        confirmed.map(|member| member.store).collect()
    }

    /// Writes to the links, and publishes the trace of this turn.
    pub fn flush(&mut self, cx: &Context<'_>) {
        self.links.flush(cx.now.mono, cx.view.as_deref());
        self.bulk.flush(cx.now.mono, cx.view.as_deref());
        let words = self.trace.take();
        if cx.shared.is_listened_to() {
            cx.shared.publish_trace(words);
        } else if self.trace.on() {
            self.trace.set_on(false);
        }
    }
}

/// Hands on the broadcasts and the state that a connection has brought, and then answers it. `result` says whether the
/// connection goes on, and so does the returned one.
fn take_notes(cx: &Context<'_>, inbound: &mut Inbound, result: Result<(), String>) -> Result<(), String> {
    let (members, connection) = (&cx.shared.settings.members, inbound.since());
    let deliver_all = |inbound: &mut Inbound, end: Option<&str>| {
        inbound.take_broadcasts(end).iter().for_each(|broadcast| deliver(cx.shared, broadcast));
    };
    deliver_all(inbound, result.as_ref().err().map(String::as_str));
    for update in inbound.take_updates() {
        match (update, inbound.member()) {
            (StateUpdate::Script(text), _) => Scripts::of_process().keep_copy(text),
            (update, Some(member)) => members.apply(member, connection, update),
            (_, None) => {}
        }
    }
    let result =
        result.and_then(|()| inbound.answer().inspect_err(|_| deliver_all(inbound, Some("it is gone"))));
    if let (Err(_), Some(member)) = (&result, inbound.member()) {
        members.on_closed(member, connection);
    }
    result
}

/// Looks up a host name on a thread of its own, because that may take seconds. The result comes by mail.
fn resolve(cx: &Context<'_>, address: String) {
    let (shared, thread, name) = (Arc::downgrade(cx.shared), cx.thread, address.clone());
    let started = std::thread::Builder::new().name("names".into()).spawn(move || {
        let found = name.to_socket_addrs().map(Iterator::collect).unwrap_or_default();
        if let Some(shared) = shared.upgrade() {
            shared.mailboxes[thread].send(Mail::Resolved(name, found));
        }
    });
    if started.is_err() {
        // The link tries again soon.
        cx.shared.mailboxes[thread].send(Mail::Resolved(address, Vec::new()));
    }
}
