//! `BLPOP` and its kin. The core decides what such a command asks and when it is over ([`Blocked`]). This file gives it the time, shows
//! other clients that it waits, and encodes its end.

use crate::command::answer::{encode, refuse, reply_bytes};
use crate::command::arguments::{CommandError, err};
use crate::command::client::{ClientInfo, Interruption};
use crate::command::node::NodeFacts;
use crate::command::session::Session;
use crate::resp::Replies;
use kvorum_core::base::Micros;
use kvorum_core::data::{Blocked, Ending, Op, Reply};
use kvorum_core::ring::ClusterView;
use kvorum_core::value::{Call, Waiting};
use std::sync::Arc;
use std::time::Instant;

/// Most keys of several slots. Each has a wait of its own.
const KEY_COUNT_MAX: usize = 1_000;

/// A blocking command, from its plan to its answer.
#[derive(Debug)]
pub struct Blocking {
    call: Arc<Call>,
    waiting: Waiting,
    is_one_step: bool,
    client: Arc<ClientInfo>,
    /// The zero of its clock, which all clients of the node share.
    epoch: Instant,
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
        session: &Session,
        node: &dyn NodeFacts,
    ) -> Result<Blocking, CommandError> {
        if !is_one_step && waiting.key_count > KEY_COUNT_MAX {
            return Err(err("not done: a pop takes at most 1000 keys of several slots"));
        }
        let (client, epoch) = (session.info.clone(), node.settings().since);
        Ok(Blocking {
            call,
            waiting,
            is_one_step,
            client,
            epoch,
            blocked: None,
            interruption: None,
            answer_bytes: 0,
        })
    }
    pub(super) fn call(&self) -> &Arc<Call> {
        &self.call
    }
    pub(super) fn answer_bytes(&self) -> usize {
        self.answer_bytes
    }
    fn drive<T>(&mut self, work: impl FnOnce(&mut Blocked, Micros) -> T) -> T {
        let now = Micros(self.epoch.elapsed().as_micros() as u64);
        let begin = || Blocked::new(now, self.call.clone(), self.waiting, self.client.id, self.is_one_step);
        let blocked = self.blocked.get_or_insert_with(begin);
        let result = work(blocked, now);
        self.client.set_blocked(blocked.is_waiting());
        result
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
    pub(super) fn encode(&self, view: Option<&ClusterView>, out: &mut Replies<'_>) {
        match (self.ending(), self.interruption) {
            (Some(Ending::Answered(response)), _) => encode(response, out),
            (Some(Ending::Refused(refusal)), _) => refuse(refusal, view, out),
            (Some(Ending::Unblocked), Some(Interruption::Close)) => {}
            (Some(Ending::Unblocked), Some(Interruption::Error)) => {
                out.error("UNBLOCKED", "client unblocked via CLIENT UNBLOCK");
            }
            _ => out.null_array(),
        }
    }
}
