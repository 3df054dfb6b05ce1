//! `BLPOP` and its kin as a task. [`Blocked`] decides what such a command asks and when it is over; this file interrupts it and encodes its end.

use crate::base::Micros;
use crate::command::answer::{encode, refuse, reply_bytes};
use crate::command::cluster_client::moved;
use crate::command::error::{CommandError, err};
use crate::command::reply::Replies;
use crate::data::{Blocked, Ending, Op, Refusal, Reply};
use crate::ring::{View, slot_of};
use crate::value::{Call, Waiting};
use alloc::sync::Arc;

/// Most keys of several slots. Each has a wait of its own.
const KEY_COUNT_MAX: usize = 1_000;

/// Why a blocking command ends before its time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Interruption {
    /// `CLIENT UNBLOCK`: as if its time were over.
    Timeout,
    /// `CLIENT UNBLOCK … ERROR`.
    Error,
    /// Its client has hung up or lost its rights, or the node stops. The connection closes without an answer.
    Close,
    /// The node is drained, and redirects its cluster client.
    Drained,
}

/// A blocking command, from its plan to its answer.
#[derive(Debug)]
pub struct Blocking {
    call: Arc<Call>,
    waiting: Waiting,
    is_one_step: bool,
    client: u64,
    now: Micros,
    /// `None` until the commands before it are answered.
    blocked: Option<Blocked>,
    interruption: Option<Interruption>,
    answer_bytes: usize,
}

impl Blocking {
    pub(in crate::command) fn new(
        call: Arc<Call>,
        waiting: Waiting,
        is_one_step: bool,
        client: u64,
    ) -> Result<Blocking, CommandError> {
        if !is_one_step && waiting.key_count > KEY_COUNT_MAX {
            return Err(err("not done: a pop takes at most 1000 keys of several slots"));
        }
        Ok(Blocking {
            call,
            waiting,
            is_one_step,
            client,
            now: Micros(0),
            blocked: None,
            interruption: None,
            answer_bytes: 0,
        })
    }
    /// The driver calls this before it pulls the task or gives it a reply. All clients of a node share that clock.
    pub fn set_time(&mut self, now: Micros) {
        self.now = now;
    }
    /// Whether it has found nothing, and has not ended.
    pub fn is_waiting(&self) -> bool {
        self.blocked.as_ref().is_some_and(Blocked::is_waiting)
    }
    /// Whether it waits without a timeout.
    pub fn waits_for_ever(&self) -> bool {
        self.waiting.timeout_ms.is_none() && self.is_waiting()
    }
    /// Whether a pop of it is under way or has ended it. Otherwise it has taken nothing.
    pub fn may_have_popped(&self) -> bool {
        self.blocked.as_ref().is_some_and(|blocked| blocked.is_popping() || blocked.ending().is_some())
    }
    pub(super) fn call(&self) -> &Arc<Call> {
        &self.call
    }
    pub(super) fn answer_bytes(&self) -> usize {
        self.answer_bytes
    }
    fn drive<T>(&mut self, work: impl FnOnce(&mut Blocked, Micros) -> T) -> T {
        let now = self.now;
        let begin = || Blocked::new(now, self.call.clone(), self.waiting, self.client, self.is_one_step);
        work(self.blocked.get_or_insert_with(begin), now)
    }
    pub(super) fn pull(&mut self) -> Option<(u32, Op)> {
        self.drive(|blocked, _| blocked.pull())
    }
    pub(super) fn on_reply(&mut self, number: u32, reply: Reply) {
        self.answer_bytes = self.answer_bytes.max(reply_bytes(&reply));
        self.drive(|blocked, now| blocked.on_reply(now, number, reply));
    }
    /// Ends it as soon as no pop is under way. If that finds an element, it is the answer all the same.
    pub fn interrupt(&mut self, why: Interruption) {
        if self.interruption != Some(Interruption::Close) {
            self.interruption = Some(why);
        }
        self.drive(Blocked::unblock);
    }
    fn ending(&self) -> Option<&Ending> {
        self.blocked.as_ref()?.ending()
    }
    /// Whether it has ended without an answer.
    pub fn closes(&self) -> bool {
        self.interruption == Some(Interruption::Close) && self.ending() == Some(&Ending::Unblocked)
    }
    pub(super) fn encode(&self, view: Option<&View>, out: &mut Replies<'_>) {
        match (self.ending(), self.interruption) {
            (Some(Ending::Answered(response)), _) => encode(response, out),
            (Some(Ending::Refused(refusal)), _) => refuse(refusal, view, out),
            (Some(Ending::Unblocked), Some(Interruption::Close)) => {}
            (Some(Ending::Unblocked), Some(Interruption::Error)) => {
                out.error("UNBLOCKED", "client unblocked via CLIENT UNBLOCK");
            }
            (Some(Ending::Unblocked), Some(Interruption::Drained)) => self.redirect(view, out),
            _ => out.null_array(),
        }
    }

    fn redirect(&self, view: Option<&View>, out: &mut Replies<'_>) {
        let slot = slot_of(self.call.key().map_or(&[], |key| key));
        match view.and_then(|view| view.slot_map.as_ref()?.redirection(slot)) {
            Some(master) => {
                let CommandError { code, message } = moved(slot, &master.address);
                out.error(code, &message);
            }
            None => refuse(&Refusal::TryAgain("this node is leaving the cluster"), view, out),
        }
    }
}
