//! An outgoing connection to one peer address. A [`Link`] connects, greets, sends what is queued, and connects again
//! when the connection breaks. Its queue is bounded. Messages beyond the bound, and those that are queued when a
//! connection breaks, are dropped, as if the network had lost them.
//!
//! After a change of certificates it reconnects without losing a message: it ends its side between two messages, waits until the peer
//! has read everything and closed, and keeps its queue for the next connection.

use super::admission::{censor, parties};
use super::broadcast::Sent;
use super::greeting::{Greeting, Sender, is_outdated, pass_over};
use super::note::{Location, Note};
use super::reach::{Counted, Direction};
use super::route::Route;
use crate::host::keepalive::{give_up_soon, keep_alive};
use crate::host::stream::{ReadOutcome, Standing, Stream};
use crate::shared::access::Challenge;
use kvorum_core::base::{MemberId, Micros};
use kvorum_core::control::Greeted;
use kvorum_core::message::{
    ControlMessage, DataMessage, Frame, Hello, LARGE_BYTES_MIN, PeerMessage, encode_frames, split_frame,
};
use kvorum_core::ring::{Member, View};
use std::io::ErrorKind;
use std::net::SocketAddr;
use std::sync::Arc;

/// Bytes of messages that wait for a peer; more are dropped, as if the network had lost them.
const QUEUE_BYTES_MAX: usize = 8 << 20;
/// While there is no connection less is kept: most of it is stale when there is one.
const QUEUE_BYTES_UNCONNECTED: usize = 256 << 10;
/// Most messages for an address that wait until it is known who answers there.
const ADDRESSED_COUNT_MAX: usize = 1_024;
/// First pause before connecting again.
const RETRY_MIN: Micros = Micros::from_millis(20);
/// Longest pause before connecting again.
const RETRY_MAX: Micros = Micros::from_millis(500);
/// A connection that takes no bytes, or whose bytes nobody acknowledges, is given up after so long. Left alone, the system
/// sends lost bytes again at pauses of up to two minutes, and would notice as late that a mended network carries them.
const STUCK_MAX: Micros = Micros::from_secs(5);
/// A connection that is not made in this time is given up.
const CONNECT_MAX: Micros = Micros::from_secs(1);
/// The same for an attempt by name, look-up included, when the member has just been heard from some address.
const CONNECT_MAX_HURRIED: Micros = Micros::from_millis(250);
/// A name that leads to another node than the expected member is looked up again after so long.
const OTHER_NODE_MAX: Micros = Micros::from_secs(2);
/// Publishers do not wait for a connection that has taken no bytes for so long.
const AWAITED_MAX: Micros = Micros::from_millis(500);
/// Longest hello or note.
const INPUT_BYTES_MAX: usize = 64 << 10;
/// An output buffer above this is given back once it is empty.
const KEPT_BYTES: usize = 256 << 10;

/// Of another server, or of another port of a node.
const NO_HELLO: &str = "what answers there does not speak Kvorum";
/// Of a port that takes the connection and says nothing. A node does that until it has read its data.
const SILENT: &str = "it has not answered yet: it may still be starting, or this is no --peer address";
/// Of a node at the address of another member.
const OTHER_NODE: &str = "another node answers there";

/// A system's error without its number.
fn plain(error: &std::io::Error) -> String {
    let text = error.to_string();
    let words = text.split(" (os error").next().unwrap_or_default();
    let mut letters = words.chars();
    letters.next().map_or_else(String::new, |first| first.to_lowercase().chain(letters).collect())
}

enum State {
    /// Not connected; to be tried again then.
    Idle { retry_at: Micros },
    /// Its host name is being looked up.
    Resolving { since: Micros },
    /// Connecting, or connected and waiting for its hello.
    Greeting { stream: Stream, since: Micros, is_connected: bool },
    /// Working.
    Up { stream: Stream, since: Micros },
    /// Waiting for the peer to close, in order to reconnect with the current certificates.
    Closing { stream: Stream, since: Micros },
}

/// What a link carries.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Purpose {
    /// The messages of the core. These links show who can be reached, and log why not.
    Messages,
    /// Broadcasts, and large messages about available keys. They have no window, so votes and probes must not
    /// wait behind them.
    Bulk,
}

impl Purpose {
    /// Returns which link a message of the core should take. The core relies on no order among its messages.
    #[inline]
    pub fn of(message: &PeerMessage) -> Purpose {
        match message {
            PeerMessage::Data { message: DataMessage::Journal(_) | DataMessage::Bundle(_), .. } => {
                Purpose::Messages
            }
            PeerMessage::Data { message, .. } if message.weight() >= LARGE_BYTES_MIN => Purpose::Bulk,
            _ => Purpose::Messages,
        }
    }
}

/// An outgoing connection to one peer address.
pub struct Link {
    /// host:port.
    pub address: String,
    /// Who should answer there.
    pub expected: Option<MemberId>,
    /// Last used for an address that no member has; such links end when idle.
    pub used_at: Micros,
    /// Listed for writing at the end of the turn.
    pub is_dirty: bool,
    purpose: Purpose,
    state: State,
    me: Arc<Greeting>,
    /// The store of the expected member.
    store: Option<u64>,
    route: Route,
    /// The version of the address book that `route` follows.
    book_version: u64,
    /// The process that answered, if it has said so.
    process: Option<u64>,
    /// Set while the expected member answers.
    counted: Option<Counted>,
    pause: Micros,
    out: Vec<u8>,
    out_at: usize,
    /// The socket has taken only a part of the queue, and so perhaps of a message.
    is_mid_write: bool,
    /// The next connection is expected to work, and the queue is kept whole for it: from [`State::Closing`] on, and for
    /// the first one of broadcasts. The member does not count as down meanwhile.
    is_renewing: bool,
    /// Messages for whoever answers here, with their ids. Who that is decides what of them is sent.
    addressed: Vec<(u64, ControlMessage)>,
    input: Vec<u8>,
    progress_at: Micros,
    /// Said last, so that a refusal is logged once.
    complaint: String,
    /// Why the last attempt failed; empty while it is up.
    problem: String,
    /// Who answered, while it is up.
    hello: Option<Hello>,
    /// Whether that is the expected member: if not, what is for a member is not for who answers there.
    is_expected: bool,
    broadcasts: Sent,
    /// The member needs the whole state of this node.
    lacks_state: bool,
    /// The size of the latest frame of that state. It takes no room from broadcasts, whose loss disconnects clients.
    state_bytes: usize,
}

/// What changed about a link.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Change {
    /// Nothing.
    None,
    /// It works now.
    Up,
    /// It broke, or was refused.
    Down,
}

impl Link {
    /// A link to be connected at once.
    pub fn new(address: String, now: Micros, me: Arc<Greeting>, purpose: Purpose) -> Link {
        Link {
            address,
            expected: None,
            used_at: now,
            is_dirty: false,
            purpose,
            state: State::Idle { retry_at: now },
            me,
            store: None,
            route: Route::default(),
            book_version: 0,
            process: None,
            counted: None,
            pause: RETRY_MIN,
            out: Vec::new(),
            out_at: 0,
            is_mid_write: false,
            is_renewing: purpose == Purpose::Bulk,
            addressed: Vec::new(),
            input: Vec::new(),
            progress_at: now,
            complaint: String::new(),
            problem: String::new(),
            hello: None,
            is_expected: false,
            broadcasts: Sent::default(),
            lacks_state: true,
            state_bytes: 0,
        }
    }
    /// Whether messages flow.
    pub fn is_up(&self) -> bool {
        matches!(self.state, State::Up { .. })
    }
    /// Why there is no connection; `None` if there is one, or none was tried yet.
    pub fn problem(&self) -> Option<&str> {
        Some(self.problem.as_str()).filter(|problem| !problem.is_empty())
    }
    /// Whether the member that should answer there does.
    pub fn is_to_member(&self) -> bool {
        self.is_expected && self.is_up()
    }

    /// What the node that answers has said in its hello.
    pub fn answered(&self) -> Option<Greeted> {
        self.hello.as_ref().map(|hello| Greeted { store: hello.store, protocols: hello.protocols })
    }

    /// Ends the connection if the node that answers lacks the protocol of this view.
    pub fn follow_protocol(&mut self, now: Micros, view: &View) -> Change {
        match self.hello.as_ref().is_some_and(|hello| is_outdated(hello, view)) {
            true => self.fail(now, "it runs an older kvorum"),
            false => Change::None,
        }
    }

    /// The expected member is this one now, as the topology names it: judges again who answers there. A node that does
    /// not know yet that it is a member is one all the same; one that lost its store is not.
    pub fn expect(&mut self, member: Option<&Member>) -> Change {
        let was = self.is_to_member();
        self.expected = member.map(|member| member.id);
        let store = member.map(|member| member.store);
        if self.store != store {
            (self.store, self.book_version) = (store, 0);
            self.route.set_detours(Vec::new());
        }
        self.is_expected = match (&self.hello, member) {
            (Some(hello), Some(member)) => hello.store == member.store && hello.name == member.name,
            _ => false,
        };
        match (was, store.filter(|_| self.is_to_member())) {
            (false, Some(store)) => {
                self.counted = Some(self.me.reach.count(store, Direction::Outgoing));
                self.lacks_state = true;
                self.route.on_reached();
                self.me.addresses.on_reached(store, self.route.detour());
                Change::Up
            }
            (true, None) => {
                self.counted = None;
                Change::Down
            }
            _ => Change::None,
        }
    }
    /// Acts on what the address book has learned of the expected member since the last call.
    pub fn follow_addresses(&mut self, now: Micros) -> Change {
        let known = self.store.map(|store| self.me.addresses.of(store));
        let Some(known) = known.filter(|known| known.version > self.book_version) else {
            return Change::None;
        };
        self.book_version = known.version;
        self.route.set_detours(known.detours());
        let is_other_process = self.process.zip(known.process).is_some_and(|(linked, heard)| linked != heard);
        let is_outdated = self.route.detour().is_some_and(|detour| !known.detours().contains(&detour));
        let change = match self.state {
            // A machine that vanished has closed nothing, so its connection still looks open.
            State::Up { .. } if is_other_process => self.fail(now, "it was started again"),
            State::Up { .. } if self.is_expected => {
                self.route.on_reached();
                return Change::None;
            }
            State::Greeting { .. } if is_outdated => return self.fail(now, "it has another address now"),
            State::Idle { .. } => Change::None,
            _ => return Change::None,
        };
        (self.state, self.pause) = (State::Idle { retry_at: now }, RETRY_MIN);
        change
    }
    /// Queues a message; false when there is no room, or it is too long. It may take several frames.
    pub fn push(&mut self, now: Micros, id: u64, message: &PeerMessage) -> bool {
        self.make_room(now) && encode_frames(&mut self.out, id, message)
    }

    /// Call it before anything is queued: an idle link has not been stuck. Returns the bytes that are queued already.
    #[inline]
    fn begin_queueing(&mut self, now: Micros) -> usize {
        let queued = self.out.len() - self.out_at;
        if queued == 0 {
            self.progress_at = now;
        }
        queued
    }

    /// Whether the queue takes more.
    #[inline]
    fn make_room(&mut self, now: Micros) -> bool {
        let queued = self.begin_queueing(now);
        let is_kept = self.is_up() || self.is_renewing;
        queued <= if is_kept { QUEUE_BYTES_MAX + self.state_bytes } else { QUEUE_BYTES_UNCONNECTED }
    }
    /// Queues the frame of a broadcast; false when it is dropped.
    pub fn push_broadcast(&mut self, now: Micros, frame: &[u8]) -> bool {
        if (self.is_up() && !self.is_to_member()) || !self.make_room(now) {
            self.broadcasts.on_dropped(now);
            return false;
        }
        self.report_gap(now, self.out.len());
        self.out.extend_from_slice(frame);
        self.broadcasts.on_queued(now);
        true
    }
    /// The member has not been sent what was published until then.
    pub fn miss_broadcasts(&mut self, until: Micros) {
        self.broadcasts.on_dropped(until);
    }

    /// Returns whether the member needs the whole state of this node, which the caller then sends.
    pub fn take_state_request(&mut self) -> bool {
        std::mem::take(&mut self.lacks_state)
    }

    /// Whether [`Link::push_state`] may be called.
    pub fn takes_state(&self) -> bool {
        self.is_to_member() && self.out.len() - self.out_at <= QUEUE_BYTES_MAX / 2
    }

    /// Queues a frame of this node's state.
    pub fn push_state(&mut self, now: Micros, frame: &[u8]) {
        self.begin_queueing(now);
        self.out.extend_from_slice(frame);
        self.state_bytes = frame.len();
    }

    /// Asks the member to confirm all that is queued. Returns false if a request is open, or there is no connection.
    pub fn confirm(&mut self, now: Micros) -> bool {
        let may_ask = self.is_to_member() && !self.is_confirming();
        if may_ask {
            self.begin_queueing(now);
            self.report_gap(now, self.out.len());
            Note::Confirm(self.broadcasts.begin_confirming()).encode(&mut self.out);
        }
        may_ask
    }

    /// Whether that request is open. It also ends with its connection.
    pub fn is_confirming(&self) -> bool {
        self.broadcasts.is_confirming()
    }

    /// Whether the member is known to have each broadcast, or the report of its loss.
    pub fn has_confirmed_broadcasts(&self) -> bool {
        self.broadcasts.is_confirmed()
    }

    /// If broadcasts may have been lost, says so at this place of the queue.
    #[cold]
    fn report_gap(&mut self, now: Micros, at: usize) {
        if let Some(gap) = self.is_to_member().then(|| self.broadcasts.take_gap(now)).flatten() {
            let mut frame = Vec::new();
            Note::Broadcast(gap).encode(&mut frame);
            self.out.splice(at..at, frame);
        }
    }
    /// The bytes that it has to send, if it is sending.
    pub fn backlog_bytes(&self, now: Micros) -> usize {
        let is_awaited = (self.is_up() || self.is_renewing) && now < self.progress_at + AWAITED_MAX;
        if is_awaited { self.out.len() - self.out_at } else { 0 }
    }
    /// Queues a message for whoever answers at this address; false when there is no room.
    pub fn push_addressed(&mut self, id: u64, message: &ControlMessage) -> bool {
        let has_room = self.addressed.len() < ADDRESSED_COUNT_MAX;
        if has_room {
            self.addressed.push((id, message.clone()));
        }
        has_room
    }
    /// Moves those messages to the queue, once it is known who answers.
    #[inline]
    pub fn release_addressed(&mut self, now: Micros, view: Option<&View>) {
        if self.addressed.is_empty() || !self.is_up() {
            return;
        }
        for (id, message) in std::mem::take(&mut self.addressed) {
            let permitted = match (&self.hello, view) {
                (Some(hello), Some(view)) => censor(message, hello, &self.me, view),
                _ => Some(message),
            };
            if let Some(message) = permitted {
                self.push(now, id, &PeerMessage::Control(message));
            }
        }
    }
    /// When to call [`Link::wake`].
    pub fn wake_at(&self) -> Option<Micros> {
        match &self.state {
            State::Idle { retry_at } => Some(*retry_at),
            State::Resolving { since } | State::Greeting { since, .. } if self.route.is_hurried() => {
                Some(*since + CONNECT_MAX_HURRIED)
            }
            State::Resolving { .. } => None,
            State::Greeting { since, .. } | State::Closing { since, .. } => Some(*since + CONNECT_MAX),
            State::Up { since, .. } if self.may_find_member_elsewhere() => {
                Some(if self.route.is_hurried() { *since } else { *since + OTHER_NODE_MAX })
            }
            State::Up { .. } if self.out_at < self.out.len() => Some(self.progress_at + STUCK_MAX),
            State::Up { .. } => None,
        }
    }
    /// Whether it is time to connect; the caller then resolves the address and calls [`Link::connect`].
    pub fn is_due(&self, now: Micros) -> bool {
        matches!(&self.state, State::Idle { retry_at } if *retry_at <= now)
    }
    /// Whether another node answers here, and a new attempt may lead somewhere else.
    fn may_find_member_elsewhere(&self) -> bool {
        let is_other = self.expected.is_some() && !self.is_expected;
        is_other
            && (self.route.has_detours()
                || self.route.detour().is_some()
                || self.address.parse::<SocketAddr>().is_err())
    }
    /// Where the next attempt goes; `None` if the name has to be looked up for that.
    pub fn target(&self) -> Option<SocketAddr> {
        self.route.detour().or_else(|| self.address.parse().ok())
    }
    /// Its host name is being looked up elsewhere.
    pub fn set_resolving(&mut self, now: Micros) {
        self.state = State::Resolving { since: now };
    }
    /// Whether it still waits for that.
    pub fn is_resolving(&self) -> bool {
        matches!(self.state, State::Resolving { .. })
    }
    /// Begins to connect to one of these addresses. The others have their turn if nobody answers there.
    pub fn connect(&mut self, now: Micros, addresses: Vec<SocketAddr>) -> Option<&mut Stream> {
        let Some(address) = self.route.pick(addresses) else {
            // Looked up again and again, so it is named once.
            self.complain("its name cannot be looked up");
            self.fail(now, "its name cannot be looked up");
            return None;
        };
        let stream = match self.me.certificates.to_node().and_then(|tls| Stream::connect(address, tls)) {
            Ok(stream) => stream,
            Err(error) => {
                self.fail(now, &plain(&error));
                return None;
            }
        };
        let _ = stream.set_nodelay(true);
        keep_alive(&stream);
        give_up_soon(&stream);
        self.state = State::Greeting { stream, since: now, is_connected: false };
        match &mut self.state {
            State::Greeting { stream, .. } => Some(stream),
            _ => None,
        }
    }
    /// Time passed: gives up what takes too long.
    pub fn wake(&mut self, now: Micros) -> Change {
        if self.wake_at().is_none_or(|at| now < at) {
            return Change::None;
        }
        match &self.state {
            State::Idle { .. } => Change::None,
            State::Closing { .. } => self.fail(now, "it does not close the old connection"),
            State::Resolving { .. } => self.fail(now, "its name was not looked up in time"),
            State::Greeting { is_connected: false, .. } => self.fail(now, "no connection within a second"),
            State::Greeting { .. } => self.fail(now, self.why_not_greeted()),
            State::Up { .. } if self.may_find_member_elsewhere() => self.fail(now, OTHER_NODE),
            State::Up { .. } => self.fail(now, "it takes no bytes"),
        }
    }

    fn why_not_greeted(&self) -> &'static str {
        if self.input.is_empty() { SILENT } else { NO_HELLO }
    }

    fn complain(&mut self, why: &str) {
        if self.complaint != why && self.purpose == Purpose::Messages {
            tracing::warn!("peer {}: {why}", self.address);
            self.complaint = why.to_owned();
        }
    }
    fn fail(&mut self, now: Micros, why: &str) -> Change {
        // What went wrong on a detour is no news about the address that the operator knows.
        if self.route.detour().is_none() || self.is_to_member() {
            self.problem.clear();
            self.problem.push_str(why);
        }
        let mut retry_at = now + self.pause;
        if self.is_to_member() {
            self.route.restart();
        } else if self.route.on_failed() {
            self.pause = Micros((self.pause.0 * 2).min(RETRY_MAX.0));
            self.store.inspect(|store| self.me.reach.on_failed(*store));
        } else {
            retry_at = now;
        }
        self.state = State::Idle { retry_at };
        (self.counted, self.process) = (None, None);
        self.input.clear();
        self.hello = None;
        self.is_expected = false;
        // Half a frame may have gone out: what is queued starts again at nothing.
        self.out.clear();
        (self.out_at, self.is_mid_write, self.is_renewing) = (0, false, false);
        self.addressed.clear();
        self.broadcasts.on_broken();
        Change::Down
    }
    /// The socket said something.
    pub fn ready(&mut self, now: Micros, view: Option<&View>, scratch: &mut [u8]) -> Change {
        if let State::Greeting { stream, is_connected: is_connected @ false, .. } = &mut self.state {
            match stream.is_connected() {
                Ok(true) => {}
                Ok(false) => return Change::None,
                Err(error) => {
                    let why = plain(&error);
                    // Certificates that do not fit go on not fitting.
                    if matches!(error.kind(), ErrorKind::InvalidData | ErrorKind::UnexpectedEof) {
                        self.complain(&why);
                    }
                    return self.fail(now, &why);
                }
            }
            *is_connected = true;
            let mut bytes = Vec::new();
            Frame::encode(&mut bytes, 0, |bytes| self.me.hello(view).encode(bytes));
            // A new socket takes this much at once.
            if !stream.write(&bytes).is_ok_and(|count| count == bytes.len()) {
                return self.fail(now, "it takes no bytes");
            }
        }
        self.close_if_outdated(now);
        if matches!(self.state, State::Closing { .. }) {
            self.await_close(now, scratch);
            return Change::None;
        }
        let change = self.read(now, view, scratch);
        if change == Change::Down { change } else { self.flush(now).max_with(change) }
    }
    /// Begins to reconnect if the certificates have changed. In the middle of a message, a distrusted connection fails instead.
    #[inline]
    fn close_if_outdated(&mut self, now: Micros) {
        let State::Up { stream, .. } = &mut self.state else { return };
        if self.is_mid_write || stream.standing() == Standing::Good {
            return;
        }
        if let State::Up { mut stream, .. } =
            std::mem::replace(&mut self.state, State::Idle { retry_at: now })
        {
            // If this fails, so does the next read.
            let _ = stream.end_writing();
            (self.state, self.is_renewing) = (State::Closing { stream, since: now }, true);
        }
    }
    fn await_close(&mut self, now: Micros, scratch: &mut [u8]) {
        let State::Closing { stream, .. } = &mut self.state else { return };
        match stream.read(scratch) {
            Ok(ReadOutcome::Nothing) => return,
            // A last note. The end may have come with it, and then no event follows.
            Ok(ReadOutcome::Bytes(_)) if matches!(stream.read(scratch), Ok(ReadOutcome::Nothing)) => return,
            Ok(ReadOutcome::End) => {}
            _ => self.broadcasts.on_broken(),
        }
        self.input.clear();
        self.broadcasts.give_up_confirming();
        (self.state, self.hello) = (State::Idle { retry_at: now }, None);
    }
    /// After its hello a peer sends only notes here.
    fn read(&mut self, now: Micros, view: Option<&View>, scratch: &mut [u8]) -> Change {
        let mut change = Change::None;
        while let Some(stream) = self.stream() {
            let taken = match stream.read(scratch) {
                Ok(ReadOutcome::Nothing) => break,
                Ok(ReadOutcome::End) if self.is_up() => Err("it closed the connection".into()),
                Ok(ReadOutcome::End) => Err(self.why_not_greeted().into()),
                Ok(ReadOutcome::Bytes(count)) => {
                    self.input.extend_from_slice(&scratch[..count]);
                    self.frames(now, view).inspect_err(|why| {
                        self.pause = RETRY_MAX;
                        if self.route.detour().is_none() {
                            self.complain(why);
                        }
                    })
                }
                Err(error) => Err(plain(&error)),
            };
            match taken {
                Ok(taken) => change = taken.max_with(change),
                Err(why) => return self.fail(now, &why),
            }
        }
        change
    }
    /// Takes the whole frames in `input`. `Err` says why the connection cannot go on.
    fn frames(&mut self, now: Micros, view: Option<&View>) -> Result<Change, String> {
        let (input, mut at, mut change) = (std::mem::take(&mut self.input), 0, Change::None);
        while let Some((frame, used)) = split_frame(&input[at..]).map_err(|_| NO_HELLO)? {
            at += used;
            let Some(hello) = &self.hello else {
                let hello = Hello::decode(frame.payload).map_err(|_| NO_HELLO)?;
                self.me.judge(&hello, view)?;
                self.hello = Some(hello);
                // On a detour the location has to show first that this is no copy of the member.
                if self.route.detour().is_none() {
                    change = self.greeted(now, view);
                }
                continue;
            };
            match Note::decode(frame.payload) {
                Err(error) => pass_over(hello, &error).map_err(|_| NO_HELLO)?,
                Ok(Note::Location(location)) => {
                    change = self.on_location(now, &location, view)?.max_with(change)
                }
                Ok(Note::Challenge(challenge)) => self.on_challenge(now, &challenge),
                Ok(Note::Confirmed(number)) => self.broadcasts.on_confirmed(number),
                Ok(Note::StateMissed) => self.lacks_state = true,
                Ok(Note::Proof(_) | Note::Broadcast(_) | Note::Confirm(_) | Note::State(_)) => {}
                Ok(Note::CannotAnswer(why)) => {
                    if let Some(store) = self.store.filter(|_| self.is_to_member()) {
                        self.me.reach.on_complaint(store, why);
                    }
                }
            }
        }
        self.input = input[at..].to_vec();
        if self.input.len() < INPUT_BYTES_MAX { Ok(change) } else { Err(NO_HELLO.into()) }
    }
    fn on_location(
        &mut self,
        now: Micros,
        location: &Location,
        view: Option<&View>,
    ) -> Result<Change, String> {
        let mut change = Change::None;
        if let Some(detour) = self.route.detour().filter(|_| !self.is_up()) {
            let store = self.hello.as_ref().map(|hello| hello.store);
            if store != self.store || location.advertised != self.address {
                return Err(OTHER_NODE.into());
            }
            if self.purpose == Purpose::Messages {
                tracing::info!("peer {} is not reached by that name, but at {detour}", self.address);
            }
            change = self.greeted(now, view);
        }
        self.process = Some(location.process);
        if let Some(view) = view.filter(|_| self.is_to_member()) {
            self.me.addresses.on_reported(&location.others, &view.topology);
        }
        Ok(change)
    }
    fn on_challenge(&mut self, now: Micros, challenge: &Challenge) {
        // A proof from this node to itself would be good at its own port.
        let Some(asker) = self.hello.as_ref().filter(|hello| hello.store != self.me.store) else { return };
        if self.out.len() <= QUEUE_BYTES_UNCONNECTED {
            let parties = parties((&self.me.name, self.me.store), asker.store);
            Note::Proof(self.me.access.prove(challenge, &parties)).encode(&mut self.out);
            self.progress_at = now;
        }
    }
    /// The hello is accepted: messages flow from now on.
    fn greeted(&mut self, now: Micros, view: Option<&View>) -> Change {
        self.complaint.clear();
        self.problem.clear();
        let state = std::mem::replace(&mut self.state, State::Idle { retry_at: now });
        if let State::Greeting { stream, .. } = state {
            self.state = State::Up { stream, since: now };
        }
        (self.pause, self.is_renewing) = (RETRY_MIN, false);
        self.progress_at = now;
        let member = self.expected.and_then(|expected| view?.topology.member(expected));
        self.is_expected = false;
        // Whoever answers may be written to by address, also if it is not the member.
        let change = self.expect(member);
        // What was queued meanwhile is for the member alone.
        if !self.is_expected {
            self.out.clear();
            self.broadcasts.on_broken();
        }
        self.report_gap(now, 0);
        if let Some(store) = self.store.filter(|_| !self.is_expected && !self.route.is_hurried()) {
            self.me.reach.on_failed(store);
        }
        let to = self.expected.filter(|_| self.is_expected).map_or(Sender::Stranger, Sender::Member);
        self.me.location(to).encode(&mut self.out);
        change
    }
    /// Writes what the socket takes.
    pub fn flush(&mut self, now: Micros) -> Change {
        if self.broadcasts.has_gap() && self.make_room(now) {
            self.report_gap(now, self.out.len());
        }
        self.close_if_outdated(now);
        let State::Up { stream, .. } = &mut self.state else { return Change::None };
        if self.out_at < self.out.len() {
            match stream.write(&self.out[self.out_at..]) {
                Ok(0) => {}
                Ok(count) => {
                    self.out_at += count;
                    self.progress_at = now;
                }
                Err(error) => return self.fail(now, &plain(&error)),
            }
            self.is_mid_write = self.out_at < self.out.len();
            if self.is_mid_write {
                if self.out_at > QUEUE_BYTES_MAX / 2 {
                    self.out.drain(..self.out_at);
                    self.out_at = 0;
                }
                return Change::None;
            }
        }
        self.out_at = 0;
        self.out.clear();
        if self.out.capacity() > KEPT_BYTES {
            self.out = Vec::new();
        }
        Change::None
    }
    /// The connection, to be deregistered.
    pub fn stream(&mut self) -> Option<&mut Stream> {
        match &mut self.state {
            State::Greeting { stream, .. } | State::Up { stream, .. } | State::Closing { stream, .. } => {
                Some(stream)
            }
            _ => None,
        }
    }
}

impl Change {
    /// This change, or the earlier one if this is none.
    pub fn max_with(self, earlier: Change) -> Change {
        if self == Change::None { earlier } else { self }
    }
}
