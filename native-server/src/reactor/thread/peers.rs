//! Messages between nodes, on a data thread: sends them over links, and passes received ones to control or to a shard.

use super::super::cell::ShardMail;
use super::super::mailbox::{Mail, Mailbox};
use super::super::shared::{Shared, bump};
use super::{DataThread, KIND_INBOUND};
use crate::access::Port;
use crate::keepalive::keep_alive;
use crate::peer::{Inbound, Refusal};
use crate::stream::Stream;
use kvorum_core::base::trace::{Kind, split};
use kvorum_core::base::{Micros, Now};
use kvorum_core::control::{Destination, Input as ControlInput};
use kvorum_core::data::Input;
use kvorum_core::message::{ControlMessage, PeerMessage};
use kvorum_core::node::{Addressee, addressee};
use mio::{Interest, Token};
use std::io::ErrorKind;
use std::net::SocketAddr;
use std::sync::Arc;

impl DataThread {
    pub(super) fn accept_peers(&mut self, shared: &Arc<Shared>) {
        while let Some(listeners) = &self.listeners {
            match listeners.peers.accept() {
                Ok((tcp, address)) => {
                    let stream = match shared.settings.certificates.of_node() {
                        Ok(tls) => Stream::new(tcp, tls),
                        Err(error) => {
                            tracing::warn!("peer {address} refused: {error}");
                            continue;
                        }
                    };
                    let thread = self.next_thread;
                    self.next_thread = (self.next_thread + 1) % shared.mailboxes.len();
                    if thread == self.index {
                        self.add_inbound(stream, address);
                    } else {
                        shared.mailboxes[thread].send(Mail::Peer(stream, address));
                    }
                }
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) if error.kind() == ErrorKind::WouldBlock => break,
                Err(error) => return self.accept_again(shared, "a peer", &error),
            }
        }
    }

    pub(super) fn add_inbound(&mut self, mut stream: Stream, address: SocketAddr) {
        let _ = stream.set_nodelay(true);
        keep_alive(&stream);
        let place = self.inbounds.iter().position(Option::is_none).unwrap_or(self.inbounds.len());
        let token = Token(place << 2 | KIND_INBOUND);
        if let Err(error) = stream.register(self.poll.registry(), token, Interest::READABLE) {
            tracing::warn!("a peer could not be registered: {error}");
            return;
        }
        let inbound = Some(Box::new(Inbound::new(stream, address)));
        match self.inbounds.get_mut(place) {
            Some(free) => *free = inbound,
            None => self.inbounds.push(inbound),
        }
    }

    pub(super) fn read_inbound(&mut self, shared: &Arc<Shared>, now: Now, place: usize) {
        let Some(mut inbound) = self.inbounds.get_mut(place).and_then(Option::take) else { return };
        let mut scratch = std::mem::take(&mut self.scratch);
        let view = self.view.clone();
        let shard_count = shared.shards.len() as u8;
        let mut count = 0;
        let is_traced = shared.is_listened_to();
        let result =
            inbound.read(self.links.me(), (view.as_deref(), self.view_version), &mut scratch, |received| {
                count += 1;
                if is_traced {
                    self.trace.set_on(true);
                    let from = received.from.map_or(u32::MAX, |member| u32::from(member.0));
                    let to = view.as_ref().map_or(u32::MAX, |view| u32::from(view.me.0));
                    let [kind, bytes, op_low, op_high] = received.message.traced();
                    let [low, high] = split(received.id);
                    let words = [low, high, from, to, kind, bytes, op_low, op_high];
                    self.trace.emit(now.mono, Kind::Received, &words);
                }
                let to = addressee(&received.message, shard_count);
                match (to, received.message, received.from) {
                    (Addressee::Control, PeerMessage::Control(message), from) => {
                        self.control_inputs.push(ControlInput::Message { from, message });
                    }
                    (Addressee::Shard(shard), PeerMessage::Data { partition, message }, Some(from)) => {
                        let input = Input::Message { from, partition, message };
                        self.pending[usize::from(shard.0)].mail.push(ShardMail::Input(input));
                    }
                    _ => {} // Only members speak about data.
                }
            });
        bump(&self.counters(shared).peer_received, count);
        self.scratch = scratch;
        if let Some(Refusal { reason, request }) = inbound.take_refusal() {
            let line = format!("peer {} was not admitted: {reason}", inbound.address.ip());
            shared.settings.access.refuse_login(Port::Peer, line);
            if let Some(request) = request {
                let refused = ControlMessage::Refused { store: request.store, reason };
                self.send_control(shared, now, &Destination::Address(request.peer), refused);
            }
        }
        let result = match &view {
            Some(view) if result.is_ok() => inbound.complain_if_unreached(&self.links, view),
            _ => result,
        };
        match result {
            Ok(()) => {
                if inbound.stream.is_readable() {
                    self.more_inbounds.push(place as u32);
                }
                self.inbounds[place] = Some(inbound);
            }
            Err(why) => {
                if !why.is_empty() {
                    shared.settings.access.log_refusal(format!(
                        "peer {} ({}) refused: {why}",
                        inbound.address.ip(),
                        inbound.name()
                    ));
                }
            }
        }
    }

    /// While this node is no member yet, the log says whom it waits for and why nothing comes of it.
    pub(super) fn tell_wait(&mut self, now: Now) {
        let Some(control) = &mut self.control else { return };
        if self.view.is_some() {
            control.joining = None;
        } else if let Some(joining) = &mut control.joining {
            let (is_up, problem) = (self.links.is_up(&joining.seed), self.links.problem_of(&joining.seed));
            joining.waits(now.mono, is_up, problem);
        }
    }

    pub(super) fn wake_links(&mut self, shared: &Arc<Shared>, now: Now) {
        if self.links.has_new_addresses() {
            // The links of the other threads are waiting for the same news.
            shared.mailboxes.iter().for_each(Mailbox::notify);
        }
        for address in self.links.wake(now.mono, self.poll.registry()) {
            resolve(shared, self.index, address);
        }
        self.links_due = self.links.wake_at().unwrap_or(Micros(u64::MAX));
    }

    pub(super) fn send_control(
        &mut self,
        shared: &Arc<Shared>,
        now: Now,
        to: &Destination,
        message: ControlMessage,
    ) {
        let message = PeerMessage::Control(message);
        let id = self.next_message_id();
        let is_queued = match (to, &message) {
            (Destination::Member(member), _) => self.links.send(now.mono, *member, id, &message),
            (Destination::Address(address), PeerMessage::Control(message)) => {
                self.links_due = Micros(0);
                self.links.send_to_address(now.mono, address, id, message)
            }
            (Destination::Address(_), PeerMessage::Data { .. }) => {
                unreachable!("it was made of a control message")
            }
        };
        let member = match to {
            Destination::Member(member) => u32::from(member.0),
            Destination::Address(_) => u32::MAX,
        };
        self.note_sent(shared, now, id, member, &message, is_queued);
    }

    /// Unique in the cluster: member, thread, count.
    pub(super) fn next_message_id(&mut self) -> u64 {
        self.message_count += 1;
        let me = self.view.as_ref().map_or(u64::from(u16::MAX), |view| u64::from(view.me.0));
        me << 48 | (self.index as u64) << 41 | self.message_count & ((1 << 41) - 1)
    }

    pub(super) fn note_sent(
        &mut self,
        shared: &Arc<Shared>,
        now: Now,
        id: u64,
        to: u32,
        message: &PeerMessage,
        is_queued: bool,
    ) {
        let counters = self.counters(shared);
        bump(if is_queued { &counters.peer_sent } else { &counters.peer_dropped }, 1);
        if shared.is_listened_to() {
            self.trace.set_on(true);
            let me = self.view.as_ref().map_or(u32::MAX, |view| u32::from(view.me.0));
            let [low, high] = split(id);
            if is_queued {
                let [kind, bytes, op_low, op_high] = message.traced();
                let words = [low, high, me, to, kind, bytes, op_low, op_high];
                self.trace.emit(now.mono, Kind::Sent, &words);
            } else {
                self.trace.emit(now.mono, Kind::Lost, &[low, high, me, to, 3]);
            }
        }
    }
}

/// Looks a host name up on a thread of its own, which reports by mail: a look-up may take seconds, and no data thread may wait for one.
fn resolve(shared: &Arc<Shared>, index: usize, address: String) {
    use std::net::ToSocketAddrs;
    let (node, again) = (shared.clone(), address.clone());
    let shared = Arc::downgrade(shared);
    let started = std::thread::Builder::new().name("names".into()).spawn(move || {
        let found = address.to_socket_addrs().map(Iterator::collect).unwrap_or_default();
        if let Some(shared) = shared.upgrade() {
            shared.mailboxes[index].send(Mail::Resolved(address, found));
        }
    });
    if started.is_err() {
        // The system is short of something: the link tries again soon.
        node.mailboxes[index].send(Mail::Resolved(again, Vec::new()));
    }
}
