//! Makes one step of a script, or of a transaction on one key that contains scripts.
//!
//! Its commands work on a copy of the key. What they have made of it is written if the key is still as it was, else they run
//! again on a new copy. So nothing is replicated but the outcome. Runs on one key follow each other without waiting (`speculation`).
//!
//! Scripts run only in [`Run::pull`], one at a time, so that the data thread can serve other clients in between.

use super::super::task::{GET_BYTES_MAX, TRANSACTION_TOO_LARGE};
use super::super::{Answer, Moment};
use super::call::Call;
use super::speculation::{Speculation, Step};
use super::value::Value;
use crate::resp::{Limits, Protocol, Replies};
use bytes::Bytes;
use kvorum_core::base::KeyspaceId;
use kvorum_core::data::{Draft, Found, Op, Refusal, Reply, version_of};
use kvorum_core::value::{Update, Version, When};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

/// A larger answer is kept only if the client has room for it.
const SMALL_ANSWER_BYTES: usize = 256;

/// A command of a run.
#[derive(Debug)]
pub enum Command {
    /// A script on the key of the run, or on none.
    Script(Call),
    /// A request about the key.
    Request(Op, Answer),
    /// Answered already.
    Encoded(Vec<u8>),
}

/// What a transaction adds to a run.
#[derive(Debug)]
pub struct Exec {
    /// In which its commands answer.
    pub protocol: Protocol,
    /// The version that the key must have.
    pub watched: Option<Arc<OnceLock<Version>>>,
}

/// Commands on one key, until their outcome is written.
#[derive(Debug)]
pub struct Run {
    commands: Vec<Command>,
    exec: Option<Exec>,
    keyspace: KeyspaceId,
    key: Option<Bytes>,
    /// Its commands depend on the version of the key, and not only on the value.
    needs_version: bool,
    /// The time of the cluster, and when it was that.
    moment: (Moment, Instant),
    /// It is not begun again later than this. Waiting for a turn or for memory does not count.
    until: Instant,
    /// Since when it could go on.
    ready_since: Instant,
    /// It must read the key itself.
    is_wary: bool,
    state: State,
    /// What it has made of the key, until that is written.
    step: Option<Step>,
    /// One for each command that has run.
    answers: Vec<Value>,
    /// The memory of `answers`, and for how much of that the client is known to have room. Nothing is written until it has.
    answer_bytes: usize,
    judged_bytes: usize,
}

#[derive(Debug)]
enum State {
    /// The key is to be read.
    Begins,
    /// A reply is awaited.
    Waits,
    /// The key was read: its value and its version.
    Read(Option<Found>, Version),
    /// Commands are still to run on this copy. `line`: it came from the speculation, and was not read.
    Runs {
        draft: Option<Draft>,
        now_ms: u64,
        line: Option<u64>,
    },
    /// This is to be written.
    Writes(Op),
    Done,
    /// The watched key has changed.
    Aborted,
}

impl Run {
    /// A script that is to be done within `time`.
    pub(super) fn new(call: Call, keyspace: KeyspaceId, now_ms: u64, time: Duration) -> Run {
        let now = Instant::now();
        Run {
            key: call.key.clone(),
            commands: vec![Command::Script(call)],
            exec: None,
            keyspace,
            needs_version: false,
            moment: (Moment { now_ms, lineage: 0 }, now),
            until: now + time,
            ready_since: now,
            is_wary: false,
            state: State::Begins,
            step: None,
            answers: Vec::new(),
            answer_bytes: 0,
            judged_bytes: 0,
        }
    }
    /// Its key, if it has one.
    pub fn key(&self) -> Option<&Bytes> {
        self.key.as_ref()
    }
    /// Its commands, to become part of a transaction.
    pub fn take_commands(&mut self) -> Vec<Command> {
        std::mem::take(&mut self.commands)
    }
    /// Makes it run the commands of a transaction on `key` instead.
    pub fn set_transaction(&mut self, key: Bytes, commands: Vec<Command>, exec: Exec) {
        self.needs_version = exec.watched.is_some() || commands.iter().any(Command::uses_version);
        (self.key, self.commands, self.exec) = (Some(key), commands, Some(exec));
    }
    /// Memory of its answer, once that is kept.
    pub fn answer_bytes(&self) -> usize {
        if self.unjudged_bytes().is_some() { 0 } else { self.answer_bytes }
    }
    /// Memory of an answer that waits for [`Run::judge`].
    pub fn unjudged_bytes(&self) -> Option<usize> {
        (self.answer_bytes > self.judged_bytes + SMALL_ANSWER_BYTES).then_some(self.answer_bytes)
    }
    /// Keeps the answer, or discards it so that the commands run again.
    pub fn judge(&mut self, is_kept: bool) {
        if is_kept { self.judged_bytes = self.answer_bytes } else { self.begin_again() }
    }
    /// Whether the next [`Run::pull`] may run a script.
    pub fn is_script_due(&self) -> bool {
        matches!(self.state, State::Begins | State::Read(..) | State::Runs { .. })
    }
    /// Whether [`Run::pull`] has something to do without a reply.
    pub fn can_continue(&self) -> bool {
        self.is_script_due() || matches!(self.state, State::Writes(_))
    }
    /// Runs at most one command. Returns what to ask next, if anything.
    pub fn pull(&mut self) -> Option<Op> {
        if self.unjudged_bytes().is_some() {
            return None;
        }
        if self.is_script_due() {
            self.until += self.ready_since.elapsed();
        }
        let now_ms = self.moment.0.now_ms + self.moment.1.elapsed().as_millis() as u64;
        match std::mem::replace(&mut self.state, State::Waits) {
            State::Begins => {
                let Some(key) = &self.key else { return self.run_next(None, now_ms, None) };
                let may_speculate = !self.is_wary && !self.needs_version;
                match may_speculate.then(|| Speculation::of_process().latest(self.keyspace, key)).flatten() {
                    Some((line, held)) => self.run_next(self.draft(held, now_ms), now_ms, Some(line)),
                    None => self.read(),
                }
            }
            State::Read(held, version) => {
                // The value was live when it was read. If it has expired since, the script's write fails, and it runs again.
                let ends_ms = held.as_ref().and_then(|held| held.ends_ms);
                let now_ms = ends_ms.map_or(now_ms, |ends_ms| now_ms.min(ends_ms.saturating_sub(1)));
                let draft = self.draft(held, now_ms);
                let draft =
                    if self.needs_version { draft.map(|draft| draft.of_version(version)) } else { draft };
                self.run_next(draft, now_ms, None)
            }
            State::Runs { draft, now_ms, line } => self.run_next(draft, now_ms, line),
            State::Writes(op) => Some(op),
            state => {
                self.state = state;
                None
            }
        }
    }
    /// Takes a reply that is no refusal. `Err`: others change the key too often.
    pub fn on_reply(&mut self, reply: &Reply, moment: Moment) -> Result<(), Refusal> {
        self.ready_since = Instant::now();
        self.moment = (moment, self.ready_since);
        match reply {
            Reply::Read(read) => {
                let held = Found::of(read, moment.now_ms);
                let version =
                    read.cell.as_ref().filter(|_| held.is_some()).map(version_of).unwrap_or_default();
                let watched = self.exec.as_ref().and_then(|exec| exec.watched.as_ref());
                let has_changed =
                    watched.is_some_and(|seen| seen.get().copied().unwrap_or_default() != version);
                self.state = if has_changed { State::Aborted } else { State::Read(held, version) };
            }
            // Written only over the watched version.
            Reply::Together(None) if self.exec.as_ref().is_some_and(|exec| exec.watched.is_some()) => {
                self.begin_again();
                self.state = State::Aborted;
            }
            Reply::Together(None) => {
                self.begin_again();
                self.is_wary = false;
                if self.until <= self.ready_since {
                    return Err(Refusal::TryAgain(
                        "the script could not commit, because other clients keep changing its key",
                    ));
                }
            }
            _ => {
                if let Some(step) = self.step.take() {
                    step.end();
                }
                self.state = State::Done;
            }
        }
        Ok(())
    }
    /// Appends what the script has returned, or the answer to `EXEC`.
    pub fn encode(&self, out: &mut Replies<'_>) {
        match (&self.exec, &self.state) {
            (_, State::Aborted) => return out.null_array(),
            (Some(_), _) => out.array(self.answers.len()),
            (None, _) => {}
        }
        self.answers.iter().for_each(|answer| answer.encode(out));
    }

    fn begin_again(&mut self) {
        self.answers.clear();
        (self.answer_bytes, self.judged_bytes) = (0, 0);
        (self.step, self.state, self.ready_since) = (None, State::Begins, Instant::now());
    }
    fn read(&mut self) -> Option<Op> {
        self.state = State::Waits;
        Some(Op::Get { key: self.key.clone()?, r: None })
    }
    fn draft(&self, held: Option<Found>, now_ms: u64) -> Option<Draft> {
        Some(Draft::new(self.key.clone()?, held, now_ms, Limits::default().bulk_bytes_max))
    }
    fn run_next(&mut self, mut draft: Option<Draft>, now_ms: u64, line: Option<u64>) -> Option<Op> {
        let answer = self.answer_next(&mut draft, now_ms);
        self.answer_bytes += answer.held_bytes();
        self.answers.push(answer);
        self.ready_since = Instant::now();
        if self.answers.len() < self.commands.len() {
            self.state = State::Runs { draft, now_ms, line };
            return None;
        }
        match (draft.and_then(|draft| draft.change()), &self.key) {
            (Some((held, op)), Some(key)) => {
                self.step = Speculation::of_process().go_on(self.keyspace, key, line, held);
                self.state = State::Writes(op);
            }
            // It has only read, and what it has read may never be written.
            _ if line.is_some() => {
                self.begin_again();
                self.is_wary = true;
                return self.read();
            }
            _ => self.state = State::Done,
        }
        None
    }
    fn answer_next(&self, draft: &mut Option<Draft>, now_ms: u64) -> Value {
        let too_large = || Value::Error(format!("ERR {TRANSACTION_TOO_LARGE}").into_bytes());
        let room_bytes = GET_BYTES_MAX.saturating_sub(self.answer_bytes);
        match (&self.commands[self.answers.len()], draft) {
            (Command::Encoded(bytes), _) => Value::Encoded(bytes.clone()),
            (Command::Script(call), draft) => {
                let mut changed = draft.clone();
                let answer = call.run(&mut changed, now_ms);
                if answer.held_bytes() > room_bytes {
                    return too_large();
                }
                *draft = changed;
                answer
            }
            (Command::Request(op, answer), Some(draft)) => {
                let (mut changed, moment) = (draft.clone(), Moment { now_ms, ..self.moment.0 });
                let reply = changed.ask(op.clone());
                if answer.bytes(&reply, moment) > room_bytes {
                    return too_large();
                }
                *draft = changed;
                let (mut bytes, protocol) = (Vec::new(), self.exec.as_ref().map(|exec| exec.protocol));
                answer.encode(
                    &reply,
                    moment,
                    None,
                    &mut Replies::new(&mut bytes, protocol.unwrap_or_default()),
                );
                Value::Encoded(bytes)
            }
            (Command::Request(..), None) => unreachable!("a transaction has a key"),
        }
    }
}

impl Command {
    /// `KV.CAS` and `KV.GET`.
    fn uses_version(&self) -> bool {
        match self {
            Command::Request(Op::Update { update, .. }, _) => {
                matches!(**update, Update::Set { when: When::Unchanged(_), .. })
            }
            Command::Request(_, answer) => matches!(answer, Answer::Siblings(_)),
            Command::Script(_) | Command::Encoded(_) => false,
        }
    }
}
