//! Connections that other nodes make to this one. They carry messages in one direction only: this node answers the
//! hello and then reads. Only notes travel back.

use super::admission::{Gate, Refusal, Step};
use super::broadcast::{Broadcast, Heard};
use super::greeting::{Greeting, is_outdated, pass_over, sender};
use super::note::Note;
use super::reach::{CONNECT_BACK_MAX, Counted, Direction};
use super::{Links, Sender};
use crate::host::stream::{ReadOutcome, Stream};
use crate::shared::member_states::StateUpdate;
use bytes::Bytes;
use kvorum_core::base::MemberId;
use kvorum_core::message::{Frame, Hello, PeerMessage, Pieces, frame_bytes, split_frame};
use kvorum_core::ring::{Liveness, View};
use std::net::SocketAddr;
use std::time::{Duration, Instant};

/// Bytes read from one peer in one turn; the rest waits for the next.
const TURN_BYTES: usize = 1 << 20;
/// How often a member is told that it cannot be answered.
const COMPLAIN_EVERY: Duration = Duration::from_secs(1);

/// A peer that connected to this node: it speaks, this node only answers its hello.
pub struct Inbound {
    /// Its bytes, as they come.
    pub stream: Stream,
    /// For the log.
    pub address: SocketAddr,
    input: Vec<u8>,
    pieces: Pieces,
    hello: Option<Hello>,
    sender: Sender,
    judged_at: u64,
    since: Instant,
    /// Set by the first message of a member: until then it may have meant to reach somebody else.
    counted: Option<Counted>,
    /// Set while this node does not reach the member.
    complain_at: Option<Instant>,
    gate: Gate,
    refusal: Option<Refusal>,
    broadcasts: Heard,
    /// Since they were last taken.
    updates: Vec<StateUpdate>,
    /// Updates were dropped, because their sender was not known as a member.
    has_missed_state: bool,
    /// The number of the request for a confirmation that is not answered yet.
    confirm: Option<u64>,
}

/// One message of a peer.
pub struct Received {
    /// Who sent it; `None` for somebody who is no member as far as this node knows.
    pub from: Option<MemberId>,
    /// Its id, shared with its `Sent` event.
    pub id: u64,
    /// What it says.
    pub message: PeerMessage,
}

impl Inbound {
    /// A peer that has just connected.
    pub fn new(stream: Stream, address: SocketAddr) -> Inbound {
        let (input, since) = (Vec::new(), Instant::now());
        Inbound {
            stream,
            address,
            input,
            pieces: Pieces::default(),
            hello: None,
            sender: Sender::Stranger,
            judged_at: 0,
            since,
            counted: None,
            complain_at: None,
            gate: Gate::default(),
            refusal: None,
            broadcasts: Heard::default(),
            updates: Vec::new(),
            has_missed_state: false,
            confirm: None,
        }
    }
    /// Whether it has not said hello for so long. A node does so at once.
    pub fn is_silent_for(&self, time: Duration) -> bool {
        self.hello.is_none() && self.since.elapsed() >= time
    }
    /// Its name, once it has said it.
    pub fn name(&self) -> &str {
        self.hello.as_ref().map_or("?", |hello| &hello.name)
    }

    /// When it was accepted. That tells it from the other connections of its member.
    pub fn since(&self) -> Instant {
        self.since
    }

    /// The member that speaks here, if it is one.
    pub fn member(&self) -> Option<MemberId> {
        match self.sender {
            Sender::Member(member) => Some(member),
            Sender::Stranger => None,
        }
    }
    /// Takes the refusal, if the peer has failed to prove a password since the last call.
    #[inline]
    pub fn take_refusal(&mut self) -> Option<Refusal> {
        self.refusal.take()
    }
    /// Takes what it has brought for subscribers. `end`: why it is closed, if it is.
    #[inline]
    pub fn take_broadcasts(&mut self, end: Option<&str>) -> Vec<Broadcast> {
        if let Some(why) = end {
            self.broadcasts.on_end(why.is_empty() && self.input.is_empty());
        }
        self.broadcasts.take()
    }

    /// Takes what its member has told of itself.
    #[inline]
    pub fn take_updates(&mut self) -> Vec<StateUpdate> {
        std::mem::take(&mut self.updates)
    }

    /// Answers what its member has asked. Call it when its broadcasts and updates have taken effect.
    #[inline]
    pub fn answer(&mut self) -> Result<(), String> {
        if self.member().is_none() {
            return Ok(());
        }
        if std::mem::take(&mut self.has_missed_state) {
            self.send(&Note::StateMissed)?;
        }
        self.confirm.take().map_or(Ok(()), |number| self.send(&Note::Confirmed(number)))
    }

    /// The view has changed, or time has passed. Follow it with [`Inbound::take_broadcasts`]. `Err` says why the connection ends.
    pub fn on_view(&mut self, view: &View) -> Result<(), &'static str> {
        if self.hello.as_ref().is_some_and(|hello| is_outdated(hello, view)) {
            return Err("it runs an older kvorum");
        }
        self.sender = self.hello.as_ref().map_or(Sender::Stranger, |hello| sender(hello, view));
        if let Some(member) = self.member() {
            self.broadcasts.on_member();
            self.broadcasts.on_liveness(view.liveness_of(member) == Liveness::Down, self.since.elapsed());
        }
        Ok(())
    }
    /// Called after a read. A member that keeps speaking while this node cannot reach it, or while it does not refute a
    /// suspicion, does not get this node's messages: it is told so, with the problem of the link to it.
    #[inline]
    pub fn complain_if_unreached(&mut self, links: &Links, view: &View) -> Result<(), String> {
        let is_unreached = |id: &MemberId| {
            let is_cut = view.unreachable.contains(id) && !view.put_back.contains(id);
            is_cut || view.liveness_of(*id) != Liveness::Up
        };
        let Some(member) = self.member().filter(is_unreached).and_then(|id| view.topology.member(id)) else {
            self.complain_at = None;
            return Ok(());
        };
        let now = Instant::now();
        let is_due = *self.complain_at.get_or_insert(now + CONNECT_BACK_MAX) <= now;
        if !is_due {
            return Ok(());
        }
        self.complain_at = Some(now + COMPLAIN_EVERY);
        self.send(&Note::CannotAnswer(
            links.problem_of(&member.peer).unwrap_or("messages do not arrive").into(),
        ))
    }
    /// Notes are small and rare, so the socket's buffer is full only if the peer does not read them.
    fn send(&mut self, note: &Note) -> Result<(), String> {
        let mut bytes = Vec::new();
        note.encode(&mut bytes);
        if self.stream.write(&bytes).is_ok_and(|count| count == bytes.len()) {
            Ok(())
        } else {
            Err(String::new())
        }
    }
    /// Reads what is there and hands on whole messages. `Err` says why the connection is to be closed; an empty reason
    /// is a peer that went.
    pub fn read(
        &mut self,
        me: &Greeting,
        (view, view_version): (Option<&View>, u64),
        scratch: &mut [u8],
        mut take: impl FnMut(Received),
    ) -> Result<(), String> {
        let mut budget = TURN_BYTES;
        while self.stream.is_readable() && budget > 0 {
            match self.stream.read(scratch) {
                Ok(ReadOutcome::Nothing) => {}
                Ok(ReadOutcome::End) => return Err(String::new()),
                Ok(ReadOutcome::Bytes(count)) => {
                    budget = budget.saturating_sub(count);
                    // 0 for a new frame, so that a wrong header is refused at once.
                    let awaited = frame_bytes(&self.input);
                    self.input.extend_from_slice(&scratch[..count]);
                    if self.input.len() >= awaited {
                        let input = Bytes::from(std::mem::take(&mut self.input));
                        let used = self.frames(&input, me, (view, view_version), &mut take)?;
                        self.keep(&input[used..]);
                    }
                }
                Err(error) => return Err(error.to_string()),
            }
        }
        Ok(())
    }
    /// Keeps the beginning of a frame, with room for all of it.
    fn keep(&mut self, rest: &[u8]) {
        self.input.reserve_exact(frame_bytes(rest).max(rest.len()));
        self.input.extend_from_slice(rest);
    }
    /// Hands on the whole messages that `bytes` begin with. Keys and values in them share its memory.
    fn frames(
        &mut self,
        bytes: &Bytes,
        me: &Greeting,
        (view, view_version): (Option<&View>, u64),
        take: &mut impl FnMut(Received),
    ) -> Result<usize, String> {
        let mut at = 0;
        while let Some((frame, used)) = split_frame(&bytes[at..]).map_err(|error| error.to_string())? {
            at += used;
            let Some(hello) = &self.hello else {
                let hello =
                    Hello::decode(frame.payload).map_err(|_| "it does not speak Kvorum".to_owned())?;
                let judged = me.judge(&hello, view);
                self.greet(me, view, judged.as_ref().ok().copied());
                self.sender = judged?;
                self.judged_at = view_version;
                self.hello = Some(hello);
                continue;
            };
            if self.judged_at != view_version {
                self.judged_at = view_version;
                self.sender = view.map_or(Sender::Stranger, |view| sender(hello, view));
            }
            if Note::is_in(frame.payload) {
                match Note::decode(frame.payload) {
                    Ok(note) => self.on_note(note, me, view)?,
                    Err(error) => pass_over(hello, &error)?,
                }
                continue;
            }
            let from = self.member();
            if from.is_some() && self.counted.is_none() {
                self.counted = Some(me.reach.count(hello.store, Direction::Incoming));
            }
            let decoded = match Pieces::is_in(frame.payload) {
                false => PeerMessage::decode_within(Some(bytes), frame.payload),
                true if from.is_none() => continue, // Only a member may take so much memory.
                true => match self.pieces.add(frame).transpose() {
                    Some(whole) => whole.and_then(|whole| PeerMessage::decode_within(Some(&whole), &whole)),
                    None => continue,
                },
            };
            let message = match decoded {
                Ok(message) => message,
                Err(error) => {
                    pass_over(hello, &error)?;
                    continue;
                }
            };
            if let (PeerMessage::Control(message), Some(view)) = (&message, view) {
                let step = self.gate.on_message(message, hello, me, view);
                if step != Step::Pass {
                    self.hold_back(step)?;
                    continue;
                }
            }
            take(Received { from, id: frame.message_id, message });
        }
        Ok(at)
    }
    #[cold]
    fn hold_back(&mut self, step: Step) -> Result<(), String> {
        match step {
            Step::Ask(note) => return self.send(&note),
            Step::Refuse(refusal) => self.refusal = Some(refusal),
            Step::Pass | Step::Drop => {}
        }
        Ok(())
    }
    #[cold]
    fn on_note(&mut self, note: Note, me: &Greeting, view: Option<&View>) -> Result<(), String> {
        let member = view.and_then(|view| Some((view.topology.member(self.member()?)?, &view.topology)));
        let is_former = |hello: &Hello| {
            view.is_some_and(|view| view.topology.former.iter().any(|former| former.store == hello.store))
        };
        match (note, member, &self.hello) {
            (Note::Location(location), Some((member, topology)), _) => {
                me.addresses.on_connected(member, &location, self.address.ip());
                me.addresses.on_reported(&location.others, topology);
            }
            (Note::Broadcast(broadcast), None, Some(hello)) if is_former(hello) => {
                self.broadcasts.add_from_former(&broadcast);
            }
            (Note::Broadcast(broadcast), member, _) => self.broadcasts.add(broadcast, member.is_some()),
            (Note::State(update), Some(_), _) => self.updates.push(update),
            (Note::State(_), None, _) => self.has_missed_state = true,
            (Note::Confirm(number), ..) => {
                self.broadcasts.on_confirm();
                self.confirm = Some(number);
            }
            (Note::Proof(proof), _, Some(hello)) => {
                let step = self.gate.on_proof(proof.as_ref(), hello, me);
                self.hold_back(step)?;
            }
            _ => {}
        }
        Ok(())
    }
    /// The answer fits any socket buffer, so one write does; a peer that is gone will not miss it.
    fn greet(&mut self, me: &Greeting, view: Option<&View>, location_for: Option<Sender>) {
        let mut bytes = Vec::new();
        Frame::encode(&mut bytes, 0, |bytes| me.hello(view).encode(bytes));
        if let Some(to) = location_for {
            me.location(to).encode(&mut bytes);
        }
        let _ = self.stream.write(&bytes);
    }
}
