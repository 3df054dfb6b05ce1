//! Commands that take effect as one step of a strong keyspace: a command for several keys of one slot, a script, or a `MULTI`.
//!
//! The proposer does nothing if the answer is larger than the room that the client has been given. Then the step is asked again once
//! there is room.

use crate::base::{KeyspaceId, Micros};
use crate::command::answer::{Moment, UNEXPECTED, encode};
use crate::command::publication::{Publication, encoded_count, may_publish, take_publications};
use crate::command::queue::Watched;
use crate::command::reply::Replies;
use crate::data::{Op, Refusal, Reply};
use crate::value::{ANSWER_BYTES_MAX, Command, Item, KeyList, Response, Transaction};
use alloc::{boxed::Box, vec::Vec};
use bytes::Bytes;

/// The room that every step has for its answer, and what each of its commands adds.
const ANSWER_BYTES: u32 = 64 << 10;
const COMMAND_ANSWER_BYTES: u32 = 128;

/// A script that the client's node runs by itself, because no journal can. The server has the interpreter.
pub trait LocalScript: core::fmt::Debug + Send {
    /// Goes on with `transaction`.
    fn pull(&mut self, transaction: &Transaction) -> Next;
    /// The keyspace of what was pulled last, unless that is the client's.
    fn keyspace(&self) -> Option<KeyspaceId>;
    /// What a worker is to run in place of the request that is pulled next, if that is so.
    fn job(&self, transaction: &Transaction) -> Option<LocalJob>;
    /// Takes the reply to its read. Gives it back if it is a refusal, or the reply of its job.
    fn on_reply(&mut self, reply: Reply, moment: Moment) -> Option<Reply>;
}

/// What a [`LocalScript`] does next.
pub enum Next {
    /// It asks a shard, or waits for its [`LocalJob`] under this request, which is empty then.
    Ask(Op),
    /// It has a [`LocalJob`] now.
    Job,
    /// It has ended.
    End(Reply),
}

/// A run for a worker thread, which takes its budget of CPU time.
pub type LocalJob = Box<dyn FnOnce(Micros) -> Reply + Send>;

/// The answer to one command of a `MULTI`.
#[derive(Debug)]
pub enum Part {
    /// It is known already.
    Encoded(Vec<u8>),
    /// The answers to so many commands are the next responses.
    Responses(usize),
    /// The number of receivers of a message, which goes out when the step is done.
    Publish(Publication),
}

/// How the responses make one answer.
#[derive(Debug)]
pub enum Shape {
    /// The first response is the answer.
    Bare,
    /// An array of these, or nothing if a watched key has changed.
    Exec(Vec<Part>),
    /// `OK`. They are the versions of these keys.
    Watch(Vec<Watched>),
}

/// A step, from its request to its answer.
#[derive(Debug)]
pub struct OneStep {
    transaction: Transaction,
    /// Until it is first asked: a `WATCH` before it in a pipeline has no answer yet when this is planned.
    watched: Vec<Watched>,
    shape: Shape,
    /// Set if this node runs it by itself.
    local: Option<Box<dyn LocalScript>>,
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
    Done(Vec<Response>),
    /// A watched key has changed.
    Changed,
}

fn answer_count(parts: &[Part]) -> usize {
    parts.iter().map(|part| if let Part::Responses(count) = part { *count } else { 1 }).sum()
}

impl OneStep {
    /// One that has asked nothing yet.
    pub fn new(commands: impl IntoIterator<Item = Command>, watched: Vec<Watched>, shape: Shape) -> OneStep {
        let mut transaction = Transaction::of(commands);
        let count =
            if let Shape::Exec(parts) = &shape { answer_count(parts) } else { transaction.commands.len() };
        transaction.answer_bytes_max = ANSWER_BYTES + COMMAND_ANSWER_BYTES * count as u32;
        OneStep { transaction, watched, shape, local: None, state: State::Due, room_bytes: 0 }
    }
    /// One command.
    pub fn of(command: Command) -> OneStep {
        OneStep::new([command], Vec::new(), Shape::Bare)
    }
    /// The same, run by this node.
    pub fn run_by(self, local: Option<Box<dyn LocalScript>>) -> OneStep {
        OneStep { local, ..self }
    }
    /// The keys that it names.
    pub fn keys(&self) -> Vec<&Bytes> {
        self.transaction.keys().collect()
    }
    /// Its command, if it is one.
    pub fn only_command(&self) -> Option<&Command> {
        self.transaction.commands.first().filter(|_| matches!(self.shape, Shape::Bare))
    }
    /// See [`Transaction::author`] and [`Transaction::reader`].
    pub fn set_client(&mut self, author: u64, reader: u64) {
        (self.transaction.author, self.transaction.reader) = (author, reader);
    }
    /// Whether its commands have run.
    pub fn is_done(&self) -> bool {
        matches!(self.state, State::Done(_))
    }
    fn parts(&self) -> &[Part] {
        if let Shape::Exec(parts) = &self.shape { parts } else { &[] }
    }
    /// Memory that it holds for its answer.
    pub fn answer_bytes(&self) -> usize {
        let encoded = |part: &Part| if let Part::Encoded(bytes) = part { bytes.len() } else { 0 };
        self.parts().iter().map(encoded).sum::<usize>()
            + match &self.state {
                State::Done(responses) => responses.iter().map(Response::byte_count).sum(),
                State::Changed => 0,
                _ => self.room_bytes,
            }
    }
    /// The room that its answer still needs.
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
            (self.transaction.answer_bytes_max, self.room_bytes, self.state) =
                (bytes, bytes as usize, State::Due);
        }
    }
    /// Whether the next [`OneStep::pull`] may run a script on this thread.
    pub fn is_script_due(&self) -> bool {
        self.local.is_some() && matches!(self.state, State::Due)
    }

    /// See [`LocalScript::keyspace`].
    pub fn keyspace(&self) -> Option<KeyspaceId> {
        self.local.as_ref()?.keyspace()
    }

    /// See [`LocalScript::job`].
    pub fn job(&self) -> Option<LocalJob> {
        self.local.as_ref().filter(|_| self.is_script_due())?.job(&self.transaction)
    }
    /// Whether it has more to do without a reply.
    pub fn can_continue(&self) -> bool {
        matches!(self.state, State::Due | State::Waits(_))
    }
    fn take_watches(&mut self) {
        let versions = self.watched.drain(..).map(|it| (it.key, it.version.get()));
        self.transaction.watched.extend(versions);
    }
    /// Whether it is a `WATCH`.
    pub fn is_watch(&self) -> bool {
        matches!(self.shape, Shape::Watch(_))
    }

    /// Whether it is an `EXEC` behind a `WATCH`.
    pub fn is_guarded(&self) -> bool {
        self.needs_watch() || !self.transaction.watched.is_empty()
    }

    /// Whether its request needs the answer to a `WATCH`.
    pub fn needs_watch(&self) -> bool {
        !self.watched.is_empty()
    }

    /// Its transaction, if a batch can carry that.
    pub fn for_batch(&self) -> Option<&Transaction> {
        let has_key = self.watched.is_empty() || self.transaction.keys().next().is_some();
        // Only by itself can a long `KEYS` run outside a step.
        let is_keys = KeyList::call_in(core::slice::from_ref(&self.transaction)).is_some();
        (self.local.is_none() && has_key && !is_keys).then_some(&self.transaction)
    }
    /// The request for that. It may be made again until it has a reply.
    pub fn request(&mut self) -> Op {
        self.take_watches();
        Op::Run(Box::new(self.transaction.clone()))
    }
    /// What to ask next. `Err`: it has ended with that.
    pub fn pull(&mut self) -> Result<Option<Op>, Refusal> {
        if !matches!(self.state, State::Due) {
            return Ok(None);
        }
        self.state = State::Asked;
        self.take_watches();
        match self.local.as_mut().map(|local| local.pull(&self.transaction)) {
            None => Ok(Some(self.request())),
            Some(Next::Ask(op)) => Ok(Some(op)),
            Some(Next::Job) => {
                self.state = State::Due;
                Ok(None)
            }
            Some(Next::End(reply)) => self.end(reply).map(|()| None),
        }
    }
    /// Takes a reply. `Err`: it has ended with that.
    pub fn on_reply(&mut self, reply: Reply, moment: Moment) -> Result<(), Refusal> {
        let end = match &mut self.local {
            Some(local) => local.on_reply(reply, moment),
            None => Some(reply),
        };
        self.state = State::Due;
        end.map_or(Ok(()), |reply| self.end(reply))
    }
    fn end(&mut self, reply: Reply) -> Result<(), Refusal> {
        self.state = match reply {
            Reply::Ran(responses) => {
                if let Shape::Watch(keys) = &self.shape {
                    keys.iter().zip(&responses).for_each(|(key, response)| key.version.note(response));
                }
                State::Done(responses.into_vec())
            }
            Reply::Changed => State::Changed,
            // A little more, for the answer may grow meanwhile.
            Reply::Refused(Refusal::AnswerTooLarge(bytes)) => {
                State::Waits(bytes.saturating_add(bytes / 8).min(ANSWER_BYTES_MAX))
            }
            Reply::Refused(refusal) => {
                self.state = State::Asked;
                return Err(refusal);
            }
            _ => return Err(UNEXPECTED),
        };
        Ok(())
    }
    /// Whether it may have messages to send when it is done.
    pub fn may_publish(&self) -> bool {
        self.parts().iter().any(|part| matches!(part, Part::Publish(_))) || may_publish(&self.transaction)
    }
    /// Sends its messages in order, if it is done.
    pub fn publish(&mut self, send: &mut dyn FnMut(Publication) -> u64) {
        let State::Done(responses) = &mut self.state else { return };
        let parts =
            if let Shape::Exec(parts) = &mut self.shape { &mut parts[..] } else { &mut [Part::Responses(1)] };
        let mut responses = responses.iter_mut();
        for part in parts {
            match part {
                Part::Encoded(_) => {}
                Part::Publish(publication) => *part = Part::Encoded(encoded_count(send(publication.clone()))),
                Part::Responses(count) => {
                    for response in responses.by_ref().take(*count) {
                        if let Response::Script(answer) = response {
                            take_publications(answer)
                                .into_iter()
                                .for_each(|publication| _ = send(publication));
                        }
                    }
                }
            }
        }
    }
    /// Tells of each key that a `GET` or an `MGET` has asked for whether it had a value.
    pub fn count_lookups(&self, count: &mut dyn FnMut(bool)) {
        let State::Done(responses) = &self.state else { return };
        for (command, response) in self.transaction.commands.iter().zip(responses) {
            if command.call().is_some_and(|call| matches!(call.definition.name, "get" | "mget")) {
                let values = response.items().filter(|item| matches!(item, Item::Bulk(_) | Item::Null));
                values.for_each(|item| count(item != Item::Null));
            }
        }
    }
    /// Appends the answer.
    pub fn encode(&self, out: &mut Replies<'_>) {
        let State::Done(responses) = &self.state else { return out.null_array() };
        let mut responses = responses.iter();
        match &self.shape {
            Shape::Bare => responses.take(1).for_each(|response| encode(response, out)),
            Shape::Exec(parts) => {
                out.array(answer_count(parts));
                for part in parts {
                    match part {
                        Part::Encoded(bytes) => out.raw(bytes),
                        Part::Responses(count) => {
                            (0..*count)
                                .for_each(|_| encode(responses.next().unwrap_or(&Response::Null), out));
                        }
                        Part::Publish(_) => out.error("ERR", "internal error: the message was not sent"),
                    }
                }
            }
            Shape::Watch(_) => out.ok(),
        }
    }
}
