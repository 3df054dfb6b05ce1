//! Commands that take effect as one step of a strong keyspace: a command for several keys of one slot, a script, or a `MULTI`.
//!
//! The proposer does nothing if the answer is larger than the room that the client has been given. Then the step is asked again once
//! there is room.

use super::arguments::{CommandError, err};
use super::script::{LocalRun, may_publish};
use super::transaction::Watched;
use super::{Answer, Moment, NodeFacts, Session, Task, is_strong, pubsub, reply_bytes};
use crate::pubsub::Publication;
use crate::resp::{Protocol, Replies};
use bytes::Bytes;
use kvorum_core::data::{Op, Refusal, Reply, Together};
use kvorum_core::ring::{ClusterView, slot_of};
use kvorum_core::value::{ANSWER_BYTES_MAX, Outcome};
use std::ops::ControlFlow;

/// A command or a `MULTI` that names more keys runs key by key, if it can.
pub const KEY_COUNT_MAX: usize = 10_000;
/// The room that every step has for its answer, and what each of its commands adds.
const ANSWER_BYTES: u32 = 64 << 10;
const COMMAND_ANSWER_BYTES: u32 = 128;

/// Which keys of a keyspace can change in one step.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Scope {
    /// None: the keyspace is available.
    Nothing,
    /// One key, for some member knows no journals yet.
    Key,
    /// Those of one slot.
    Slot,
    /// All.
    Keyspace,
}

impl Scope {
    /// That of a session's keyspace.
    pub fn of(session: &Session, node: &dyn NodeFacts) -> Scope {
        match node.view().map(|view| &view.extension) {
            _ if !is_strong(session, node) => Scope::Nothing,
            Some(extension) if extension.is_single(session.keyspace) => Scope::Keyspace,
            Some(extension) if !extension.is_in_force() => Scope::Key,
            _ => Scope::Slot,
        }
    }
    /// Refuses keys that cannot change in one step.
    pub fn check<'k>(self, mut keys: impl Iterator<Item = &'k [u8]>) -> Result<(), CommandError> {
        let Some(first) = keys.next() else { return Ok(()) };
        let slot = slot_of(first);
        match self {
            Scope::Nothing => super::strong::needs_strong(false),
            Scope::Key if keys.any(|key| key != first) => Err(needs_journals()),
            Scope::Slot if keys.any(|key| slot_of(key) != slot) => Err(CommandError {
                code: "CROSSSLOT",
                message: "Keys in request don't hash to the same slot: give them one {tag}, or use a keyspace that was created with --single"
                    .into(),
            }),
            _ => Ok(()),
        }
    }
}

/// For what only a journal can do.
pub fn needs_journals() -> CommandError {
    err("not done: a step can have only one key until all members of the cluster run this version")
}

/// The answer to one command of a step.
#[derive(Debug)]
pub enum Part {
    /// It is known already.
    Encoded(Vec<u8>),
    /// It is made of the next reply.
    Reply(Answer),
    /// The number of receivers of a message, which goes out when the step is done.
    Publish(Publication),
}

/// How the parts make one answer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Shape {
    /// The only part is the answer.
    Bare,
    /// An array, or nothing if a watched key has changed.
    Exec,
    /// `OK`.
    Ok,
}

/// A step, from its request to its answer.
#[derive(Debug)]
pub struct OneStep {
    together: Together,
    /// Until it is first asked: a `WATCH` before it in a pipeline has no answer yet when this is planned.
    watched: Vec<Watched>,
    parts: Vec<Part>,
    shape: Shape,
    /// Set if this node runs it by itself.
    local: Option<LocalRun>,
    /// Takes its place if it is too large.
    fallback: Option<Box<Task>>,
    state: State,
    /// Room that was given for the answer.
    room_bytes: usize,
}

#[derive(Debug)]
enum State {
    Due,
    Asked,
    /// Its answer needs so much room.
    Waits(u32),
    Done(Option<Vec<Reply>>, Moment),
}

impl OneStep {
    /// Commands with their answers; those without a request are answered already.
    pub fn new(commands: Vec<(Option<Op>, Part)>, watched: Vec<Watched>, shape: Shape) -> OneStep {
        let (ops, parts): (Vec<Option<Op>>, Vec<Part>) = commands.into_iter().unzip();
        let ops: Vec<Op> = ops.into_iter().flatten().collect();
        let key = watched
            .first()
            .map(|watched| &watched.key)
            .or_else(|| ops.iter().find_map(Op::key))
            .cloned()
            .unwrap_or_default();
        let answer_bytes_max = ANSWER_BYTES + COMMAND_ANSWER_BYTES * ops.len() as u32;
        let together = Together { key, watched: Vec::new(), ops, answer_bytes_max };
        OneStep {
            together,
            watched,
            parts,
            shape,
            local: None,
            fallback: None,
            state: State::Due,
            room_bytes: 0,
        }
    }
    /// One command.
    pub fn of(op: Op, answer: Answer) -> OneStep {
        OneStep::new(vec![(Some(op), Part::Reply(answer))], Vec::new(), Shape::Bare)
    }
    /// The same, run by this node.
    pub fn run_by(self, local: Option<LocalRun>) -> OneStep {
        OneStep { local, ..self }
    }
    /// The same, with what is done instead if it is more than a step can hold.
    pub fn or_else(self, fallback: Option<Box<Task>>) -> OneStep {
        OneStep { fallback, ..self }
    }
    /// The keys that it names.
    pub fn keys(&self) -> Vec<&Bytes> {
        let mut keys = Vec::new();
        self.together.ops.iter().for_each(|op| op.for_each_key(&mut |key| keys.push(key)));
        keys
    }
    /// Its request and its answer, if it is one command.
    pub fn as_request(&self) -> Option<(Op, Answer)> {
        match (&self.together.ops[..], &self.parts[..], self.shape) {
            ([op], [Part::Reply(answer)], Shape::Bare) => Some((op.clone(), answer.clone())),
            _ => None,
        }
    }
    /// See [`Task::answer_bytes`].
    pub fn answer_bytes(&self) -> usize {
        let encoded = |part: &Part| if let Part::Encoded(bytes) = part { bytes.len() } else { 0 };
        self.parts.iter().map(encoded).sum::<usize>()
            + match &self.state {
                State::Done(replies, _) => replies.iter().flatten().map(reply_bytes).sum(),
                _ => self.room_bytes,
            }
    }
    /// See [`Task::wanted_room`].
    pub fn wanted_room(&self) -> Option<usize> {
        if let State::Waits(bytes) = self.state {
            Some((bytes as usize).saturating_sub(self.room_bytes))
        } else {
            None
        }
    }
    /// There is that room now.
    pub fn grant_room(&mut self) {
        if let State::Waits(bytes) = self.state {
            (self.together.answer_bytes_max, self.room_bytes, self.state) =
                (bytes, bytes as usize, State::Due);
        }
    }
    /// Whether the next [`OneStep::pull`] may run a script on this thread.
    pub fn is_script_due(&self) -> bool {
        self.local.is_some() && matches!(self.state, State::Due)
    }
    /// Whether it has more to do without a reply.
    pub fn can_continue(&self) -> bool {
        matches!(self.state, State::Due | State::Waits(_))
    }
    /// What to ask next. `Err`: it has ended with that.
    pub fn pull(&mut self) -> Result<Option<Op>, Refusal> {
        if !matches!(self.state, State::Due) {
            return Ok(None);
        }
        self.state = State::Asked;
        let versions =
            self.watched.drain(..).map(|it| (it.key, it.version.get().copied().unwrap_or_default()));
        self.together.watched.extend(versions);
        match self.local.as_mut().map(|local| local.pull(&self.together)) {
            None => Ok(Some(Op::Together(Box::new(self.together.clone())))),
            Some(ControlFlow::Continue(op)) => Ok(Some(op)),
            Some(ControlFlow::Break((reply, moment))) => self.end(reply, moment).map(|()| None),
        }
    }
    /// Takes a reply. `Err`: it has ended with that.
    pub fn on_reply(&mut self, reply: Reply, moment: Moment) -> Result<(), Refusal> {
        let end = match &mut self.local {
            Some(local) => local.on_reply(reply, moment),
            None => Some(reply),
        };
        self.state = State::Due;
        end.map_or(Ok(()), |reply| self.end(reply, moment))
    }
    fn end(&mut self, reply: Reply, moment: Moment) -> Result<(), Refusal> {
        self.state = match reply {
            Reply::Together(replies) => State::Done(replies, moment),
            // A little more, for the answer may grow meanwhile.
            Reply::Refused(Refusal::AnswerTooLarge(bytes)) => {
                State::Waits(bytes.saturating_add(bytes / 8).min(ANSWER_BYTES_MAX))
            }
            Reply::Refused(refusal) => {
                self.state = State::Asked;
                return Err(refusal);
            }
            _ => return Err(Refusal::Invalid("internal error: unexpected reply from a shard")),
        };
        Ok(())
    }
    /// What takes its place after a refusal, if anything does.
    pub fn take_fallback(&mut self, refusal: &Refusal) -> Option<Box<Task>> {
        self.fallback.take_if(|_| *refusal == Refusal::StepTooLarge)
    }
    /// See [`Task::may_publish`].
    pub fn may_publish(&self) -> bool {
        self.parts.iter().any(|part| matches!(part, Part::Publish(_)))
            || self.together.ops.iter().any(may_publish)
    }
    /// Sends its messages in order, if it is done.
    pub fn publish(&mut self, send: &mut dyn FnMut(Publication) -> u64) {
        let State::Done(Some(replies), _) = &mut self.state else { return };
        let mut replies = replies.iter_mut();
        for part in &mut self.parts {
            match part {
                Part::Encoded(_) => {}
                Part::Publish(publication) => {
                    *part = Part::Encoded(pubsub::encoded_count(send(publication.clone())))
                }
                Part::Reply(answer) => {
                    if let (Some(Reply::Updated(Outcome::Value(Some(bytes)))), Answer::Script) =
                        (replies.next(), answer)
                    {
                        pubsub::take_publications(bytes)
                            .into_iter()
                            .for_each(|publication| _ = send(publication));
                    }
                }
            }
        }
    }
    /// Appends the answer.
    pub fn encode(&self, view: Option<&ClusterView>, out: &mut Replies<'_>) {
        let State::Done(Some(replies), moment) = &self.state else { return out.null_array() };
        let encode_parts = |out: &mut Replies<'_>| {
            let mut replies = replies.iter();
            for part in &self.parts {
                match part {
                    Part::Encoded(bytes) => out.raw(bytes),
                    Part::Publish(_) => out.error("ERR", "internal error: the message was not sent"),
                    Part::Reply(answer) => {
                        answer.encode(replies.next().unwrap_or(&Reply::Count(0)), *moment, view, out)
                    }
                }
            }
        };
        match self.shape {
            Shape::Bare => encode_parts(out),
            Shape::Exec => {
                out.array(self.parts.len());
                encode_parts(out);
            }
            Shape::Ok => {
                encode_parts(&mut Replies::new(&mut Vec::new(), Protocol::V2));
                out.ok();
            }
        }
    }
}
