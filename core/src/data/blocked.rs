//! A client's blocking command, such as `BLPOP`: which requests it makes, and when it is over. The server and the simulator drive it.
//!
//! It reads its keys, and sends an ordinary pop when it sees an element. Otherwise it waits until its shard says that it should look again
//! (`journal/waiters.rs`). So no owner hands an element to a waiter, and nothing has to be handed over when a leader dies.
//!
//! A part that was woken waits again or ends its wait, which tells its shard that its pop is over. The client that has pushed waits for that
//! (`journal/handover.rs`).
//!
//! **A pop that is under way is awaited**, also when the time is over: the answer is its element, nothing, or that nobody knows.
//!
//! `XREADGROUP` begins with its pop, which creates the consumer. While it waits it only reads whether its group has something new.
//!
//! Keys that can change in one step are one part. Otherwise each key is a part, and they are popped one at a time, in their order.

use super::client::{Op, Refusal, Reply, Wait, Waiter};
use crate::base::{Bug, Micros, Sabotage};
use crate::value::{Call, Item, Kind, Response, Waiting};
use alloc::{boxed::Box, collections::VecDeque, sync::Arc, vec, vec::Vec};
use bytes::Bytes;

/// The pause after a request was not done.
const AGAIN_AFTER: Micros = Micros::from_millis(50);
/// One wait lasts at most so long.
const PATIENCE_MAX: Micros = Micros::from_secs(60);

/// What the number of a request says beside its part.
const PEEK: u32 = 0;
const POP: u32 = 1;
const WAIT: u32 = 2;
const END_WAIT: u32 = 3;
const KIND_COUNT: u32 = 4;

/// How a blocking command has ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Ending {
    /// With elements, or with an error of the command.
    Answered(Response),
    /// Nothing came in time.
    TimedOut,
    /// By [`Blocked::unblock`], with nothing taken.
    Unblocked,
    /// Not done, or nobody knows.
    Refused(Refusal),
}

#[derive(Debug, Clone, Default)]
struct Part {
    keys: Vec<Bytes>,
    is_peeking: bool,
    is_parked: bool,
    /// Its shard counts it as a waiter, parked or woken.
    is_listed: bool,
    /// A pop is likely to find something.
    is_ready: bool,
    /// Why its last request was not done.
    failure: Option<Refusal>,
    /// It has not paused since.
    must_pause: bool,
    /// It has heard of elements while it waited, and no pop has found them gone.
    was_woken: bool,
    /// Its keys have become parts of their own, because their keyspace was sharded.
    is_split: bool,
}

/// See the module.
#[derive(Debug, Clone)]
pub struct Blocked {
    call: Arc<Call>,
    kind: Kind,
    parts: Vec<Part>,
    waiter: Waiter,
    until: Option<Micros>,
    /// It has looked at all its keys once, and found nothing.
    is_waiting: bool,
    is_popping: bool,
    is_unblocked: bool,
    ending: Option<Ending>,
    requests: VecDeque<(u32, Op)>,
    sabotage: Sabotage,
}

impl Blocked {
    /// Begins at `now` on the driver's clock. `client` tells it from all others of its node. `is_one_step`: all its keys can change in one.
    pub fn new(now: Micros, call: Arc<Call>, waiting: Waiting, client: u64, is_one_step: bool) -> Blocked {
        let keys: Vec<Bytes> = call.keys().take(waiting.key_count).cloned().collect();
        let parts = if is_one_step { vec![keys] } else { keys.into_iter().map(|key| vec![key]).collect() };
        let mut blocked = Blocked {
            call,
            kind: waiting.kind,
            parts: parts.into_iter().map(|keys| Part { keys, ..Part::default() }).collect(),
            waiter: Waiter { since: now, client, part: 0 },
            until: waiting.timeout_ms.and_then(|ms| now.0.checked_add(ms.checked_mul(1_000)?)).map(Micros),
            is_waiting: false,
            is_popping: false,
            is_unblocked: false,
            ending: None,
            requests: VecDeque::new(),
            sabotage: Sabotage::NONE,
        };
        if blocked.call.group().is_some() {
            blocked.parts.iter_mut().for_each(|part| part.is_ready = true);
            blocked.advance(now);
        } else {
            (0..blocked.parts.len()).for_each(|at| blocked.peek(at));
        }
        blocked
    }
    pub(crate) fn with_sabotage(self, sabotage: Sabotage) -> Blocked {
        Blocked { sabotage, ..self }
    }
    /// Its command.
    pub fn call(&self) -> &Arc<Call> {
        &self.call
    }
    /// What to ask next, with a number that comes back with its reply.
    pub fn pull(&mut self) -> Option<(u32, Op)> {
        self.requests.pop_front()
    }
    /// Whether it has found nothing, and has not ended.
    pub fn is_waiting(&self) -> bool {
        self.is_waiting && self.ending.is_none()
    }
    /// Whether a request of it may take an element.
    pub fn is_popping(&self) -> bool {
        self.is_popping
    }
    /// How it has ended. Its last requests are still to be pulled then.
    pub fn ending(&self) -> Option<&Ending> {
        self.ending.as_ref()
    }
    /// Ends it, as soon as no pop is under way.
    pub fn unblock(&mut self, now: Micros) {
        self.is_unblocked = true;
        // One that was not pulled yet need not begin.
        if let Some(at) = self.requests.iter().position(|(number, _)| number % KIND_COUNT == POP) {
            self.requests.remove(at);
            self.is_popping = false;
        }
        self.advance(now);
    }
    /// Takes the reply to what was asked under `number`.
    pub fn on_reply(&mut self, now: Micros, number: u32, reply: Reply) {
        let (at, kind) = ((number / KIND_COUNT) as usize, number % KIND_COUNT);
        let part = &mut self.parts[at];
        match kind {
            PEEK => part.is_peeking = false,
            POP => self.is_popping = false,
            WAIT => part.is_parked = false,
            _ => return,
        }
        match reply {
            _ if self.ending.is_some() || part.is_split => {}
            Reply::Refused(Refusal::CrossSlot)
                if part.keys.len() > 1 && self.call.pops_key_by_key(part.keys.len()) =>
            {
                self.split(at)
            }
            Reply::Woken(has_elements) => part.is_ready |= has_elements,
            Reply::Refused(refusal) if kind != WAIT && self.is_waiting && refusal.may_pass() => {
                (part.failure, part.must_pause) = (Some(refusal), true);
                self.end_wait(at);
            }
            // It could not go on waiting, but the pop decides.
            Reply::Refused(_) if self.is_popping => {}
            Reply::Refused(refusal) => self.end(Ending::Refused(refusal)),
            reply => match reply.response() {
                Some(response) if kind == PEEK => self.on_peeked(at, response),
                Some(response) if response.is_null() => (part.failure, part.was_woken) = (None, false),
                Some(_) if self.is_over(now) && self.sabotage.is(Bug::TimeoutDropsPop) => {
                    self.end(Ending::TimedOut)
                }
                Some(response) => self.end(Ending::Answered(response.clone())),
                None => self
                    .end(Ending::Refused(Refusal::Invalid("internal error: unexpected reply from a shard"))),
            },
        }
        self.parts[at].was_woken |= self.is_waiting && self.parts[at].is_ready;
        self.advance(now);
    }

    /// Begins again with a part for each key.
    fn split(&mut self, at: usize) {
        self.end_wait(at);
        let part = &mut self.parts[at];
        (part.is_split, part.is_ready, part.failure) = (true, false, None);
        for key in part.keys.clone() {
            self.parts.push(Part { keys: vec![key], ..Part::default() });
            if !self.is_waiting {
                self.peek(self.parts.len() - 1);
            }
        }
    }

    fn is_over(&self, now: Micros) -> bool {
        self.until.is_some_and(|until| until <= now)
    }
    fn on_peeked(&mut self, at: usize, response: &Response) {
        let (mut last_ids, part) = (Vec::new(), &mut self.parts[at]);
        for item in response.items() {
            match item {
                // A key of another type is an error only at first, as in Redis.
                Item::Integer(kind) => part.is_ready |= kind == self.kind as i64 || !self.is_waiting,
                Item::Bulk(id) => last_ids.push(Bytes::copy_from_slice(id)),
                _ => {}
            }
        }
        part.failure = None;
        if self.kind == Kind::Stream && !self.is_waiting {
            self.call = Arc::new(self.call.after_ids(&last_ids));
        }
    }
    fn advance(&mut self, now: Micros) {
        if self.ending.is_some() || self.is_popping {
            return;
        }
        if self.is_unblocked {
            return self.end(Ending::Unblocked);
        }
        if !self.is_waiting && self.parts.iter().any(|part| part.is_peeking) {
            return;
        }
        if let Some(at) = self.parts.iter().position(|part| part.is_ready) {
            let part = &mut self.parts[at];
            (part.is_ready, self.is_popping) = (false, true);
            let call = if self.parts.len() == 1 {
                self.call.clone()
            } else {
                self.call.over(&self.parts[at].keys).into()
            };
            if self.sabotage.is(Bug::WokenConsumerNotPending) && self.is_waiting && call.group().is_some() {
                return self.ask(at, POP, Op::call(call.without_ack()));
            }
            return self.ask(at, POP, Op::call(call));
        }
        self.is_waiting = true;
        if self.is_over(now) {
            // It cannot say that there was nothing if it could not look.
            let failure = self.parts.iter().find_map(|part| part.failure.clone());
            return self.end(failure.map_or(Ending::TimedOut, Ending::Refused));
        }
        let left = self.until.map_or(PATIENCE_MAX, |until| until.since(now).min(PATIENCE_MAX));
        for at in 0..self.parts.len() {
            let part = &mut self.parts[at];
            if part.is_split || core::mem::replace(&mut part.is_parked, true) {
                continue;
            }
            let pauses = core::mem::take(&mut part.must_pause);
            self.wait(at, WAIT, if pauses { left.min(AGAIN_AFTER) } else { left });
            // It looks after it has begun to wait, so that it misses no change between the two.
            if !pauses && !self.parts[at].is_peeking {
                self.peek(at);
            }
        }
    }
    fn ask(&mut self, at: usize, kind: u32, op: Op) {
        self.requests.push_back((at as u32 * KIND_COUNT + kind, op));
    }
    fn peek(&mut self, at: usize) {
        self.parts[at].is_peeking = true;
        let group = self.call.group();
        let words: Vec<&[u8]> = group.into_iter().chain(&self.parts[at].keys).map(|word| &word[..]).collect();
        self.ask(at, PEEK, Op::call(Call::of(if group.is_some() { ".unread" } else { ".peek" }, &words)));
    }
    fn wait(&mut self, at: usize, kind: u32, patience: Micros) {
        let (keys, waiter) = (self.parts[at].keys.clone(), Waiter { part: at as u32, ..self.waiter });
        let (group, passes_on) = (self.call.group().cloned(), self.passes_on(at));
        let moves = self.call.is_blocking_move();
        self.parts[at].is_listed = kind == WAIT;
        self.ask(
            at,
            kind,
            Op::Wait(Box::new(Wait { keys, kind: self.kind, group, passes_on, moves, waiter, patience })),
        );
    }

    /// Whether it has ended as the one consumer of its group that was woken, or without a pop for its last wake-up.
    fn passes_on(&self, at: usize) -> bool {
        let part = &self.parts[at];
        match &self.ending {
            None => false,
            Some(_) if self.kind == Kind::Stream => part.was_woken && self.call.group().is_some(),
            Some(Ending::Answered(it)) => {
                part.is_listed && (part.is_ready || part.is_parked || it.as_error().is_some())
            }
            Some(_) => part.is_listed,
        }
    }

    /// Has a wait answered at once.
    fn end_wait(&mut self, at: usize) {
        if self.parts[at].is_listed || self.passes_on(at) {
            self.wait(at, END_WAIT, Micros(0));
        }
    }
    fn end(&mut self, ending: Ending) {
        self.ending = Some(ending);
        (0..self.parts.len()).for_each(|at| self.end_wait(at));
    }
}
