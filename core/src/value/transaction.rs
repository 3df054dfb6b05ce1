//! Commands that take effect together or not at all, and what became of them.

use super::commands::is_of_copier;
use super::{
    ANSWER_BYTES_MAX, BYTES_IN_UNIT, Call, Command, Draft, ITEM_BYTES, Interpreter, Item, Push, Response,
    Script, Stop, Watch,
};
use crate::base::Micros;
use crate::base::{DecodeError, MemberId, Reader, Writer};
use alloc::{sync::Arc, vec::Vec};
use bytes::Bytes;
use smallvec::SmallVec;

/// A command, a `MULTI` or a script.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Transaction {
    /// Nothing is done if one of these keys has changed.
    pub watched: Vec<(Bytes, Watch)>,
    /// In this order.
    pub commands: SmallVec<Command, 1>,
    /// Nothing is done if the responses are larger.
    pub answer_bytes_max: u32,
    /// Above zero if it continues the batch of the transaction before it. It is skipped if the earlier answers of that batch have so many
    /// bytes, or if one of them [ends it](Verdict::ends_batch).
    pub batch_bytes_max: u32,
    /// For so long it has been left over from an earlier batch. Clients that have blocked since then come after it.
    pub waited_ms: u32,
    /// Names a client that does not want to be told of its own [changes](super::Change), or is 0.
    pub author: u64,
    /// Names a client that tracks the keys that its scripts read, or is 0.
    pub reader: u64,
}

/// What became of a transaction.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Verdict {
    /// Done, with a response for each command.
    Done(SmallVec<Response, 1>),
    /// Not done: a watched key has changed.
    Changed,
    /// Not done.
    Stopped(Stop),
}

/// What became of the transactions of a request.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Answers {
    /// The time of their step.
    pub time_ms: u64,
    /// One for each of the first transactions. The step had no room for the others, and they are not done.
    pub verdicts: Vec<Verdict>,
    /// For [`Stop::DiskFull`] and [`Stop::TooLargeForDisk`]: who has no space.
    pub full: Vec<MemberId>,
    /// The indexes of the transactions that have worked for long, and their time. No step stores them.
    pub long: Vec<(u32, Micros)>,
    /// In the order of their transactions. No step stores them.
    pub pushes: Vec<Push>,
}

impl Transaction {
    /// Commands whose answers may be of any size.
    #[inline]
    pub fn of(commands: impl IntoIterator<Item = Command>) -> Transaction {
        Transaction {
            watched: Vec::new(),
            commands: commands.into_iter().collect(),
            answer_bytes_max: ANSWER_BYTES_MAX,
            batch_bytes_max: 0,
            waited_ms: 0,
            author: 0,
            reader: 0,
        }
    }
    /// Its calls, without those that scripts make.
    #[inline]
    pub fn calls(&self) -> impl Iterator<Item = &Arc<Call>> {
        self.commands.iter().filter_map(Command::call)
    }
    /// Its calls of scripts.
    pub fn scripts(&self) -> impl Iterator<Item = &Script> {
        self.commands
            .iter()
            .filter_map(|it| if let Command::Script(script) = it { Some(&**script) } else { None })
    }
    /// Its call, if it is no more than that.
    #[inline]
    pub fn only_call(&self) -> Option<&Arc<Call>> {
        if let ([], [command]) = (&self.watched[..], &self.commands[..]) { command.call() } else { None }
    }
    /// The keys that it watches or names.
    pub fn keys(&self) -> impl Iterator<Item = &Bytes> {
        self.watched.iter().map(|(key, _)| key).chain(self.commands.iter().flat_map(Command::keys))
    }
    /// The key that decides its partition. It is empty for a script without keys.
    #[inline]
    pub fn key(&self) -> &Bytes {
        static NONE: Bytes = Bytes::new();
        let watched = || self.watched.first().map(|(key, _)| key);
        self.commands.iter().find_map(Command::key).or_else(watched).unwrap_or(&NONE)
    }
    /// Whether it may need elements, which can be read ahead only once their keys are known.
    pub fn wants_elements(&self) -> bool {
        self.calls().any(|call| !call.definition.is_basic)
    }

    /// Whether it is likely to read records that it does not name.
    #[inline]
    pub fn may_scan(&self) -> bool {
        self.commands.iter().any(|command| command.call().is_none_or(|call| call.may_scan()))
    }

    /// Whether it may change anything. Only a step can tell a tracking client what its script has read.
    #[inline]
    pub fn may_write(&self) -> bool {
        self.commands.iter().any(Command::may_write) || (self.reader != 0 && self.scripts().next().is_some())
    }
    /// About how many bytes it takes in a message.
    pub fn message_bytes(&self) -> u64 {
        let watched: u64 = self.watched.iter().map(|(key, _)| ITEM_BYTES + key.len() as u64).sum();
        watched + self.commands.iter().map(Command::message_bytes).sum::<u64>()
    }
    /// Carries it out. Unless it is done, the caller has to take back what it has left in the draft.
    pub fn run(&self, draft: &mut Draft<'_>, interpreter: Option<&mut dyn Interpreter>) -> Verdict {
        draft.reseed();
        draft.set_client(self.author, self.reader);
        draft.waited_ms = self.waited_ms;
        draft.pushes.clear();
        let verdict = self.try_run(draft, interpreter).unwrap_or_else(Verdict::Stopped);
        draft.set_client(0, 0);
        draft.end_difference(matches!(verdict, Verdict::Done(_)));
        verdict
    }

    /// Runs each command as far as it gets, so that the records show what it would read. A script keeps the
    /// commands that it has finished, so those that pop one queue each find their own element. The draft is of no
    /// other use afterwards. It fails when the time is over.
    pub fn try_out(&self, draft: &mut Draft<'_>, interpreter: &mut dyn Interpreter) -> Result<(), Stop> {
        draft.reseed();
        draft.is_trial = true;
        for command in &self.commands {
            match command {
                Command::Call(call) => drop(call.run_as_part(draft)),
                Command::Script(script) => drop(interpreter.run(script, draft)),
                Command::Packed(packed) => {
                    let is_in_time = |call: Call| call.run_as_part(draft) != Err(Stop::TooLong);
                    packed.calls().map_while(Result::ok).all(is_in_time);
                }
            }
            if draft.take_stop() == Some(Stop::TooLong) {
                return Err(Stop::TooLong);
            }
        }
        Ok(())
    }

    fn try_run(
        &self,
        draft: &mut Draft<'_>,
        mut interpreter: Option<&mut dyn Interpreter>,
    ) -> Result<Verdict, Stop> {
        if draft.copying.is_closed && !self.calls().next().is_some_and(|call| is_of_copier(call)) {
            return Err(Stop::Closed);
        }
        draft.answer_bytes_max = self.answer_bytes_max;
        draft.is_lone_call = self.only_call().is_some();
        let bytes_before = draft.latest().totals.bytes;
        for (key, watch) in &self.watched {
            if !watch.holds(draft, key)? {
                return Ok(Verdict::Changed);
            }
        }
        let (mut responses, mut bytes) = (SmallVec::new(), 0);
        draft.response_index.command = 0;
        let mut take = |response: Response, draft: &mut Draft<'_>| {
            bytes += message_bytes(&response);
            // Items are copies, and the others share the bytes of a record.
            let copied_bytes = if matches!(response, Response::Items(_)) { response.byte_count() } else { 0 };
            responses.push(response);
            draft.response_index.command += 1;
            if bytes > u64::from(ANSWER_BYTES_MAX) || draft.latest().bytes > draft.step_bytes_max {
                return Err(Stop::TooLarge);
            }
            if self.only_call().is_some() {
                Ok(())
            } else {
                draft.charge((copied_bytes / BYTES_IN_UNIT) as u64)
            }
        };
        for command in &self.commands {
            if let Command::Packed(packed) = command {
                packed
                    .calls()
                    .try_for_each(|call| take(call.map_err(|_| Stop::UnknownCommand)?.run(draft)?, draft))?;
            } else {
                take(
                    command.run(draft, interpreter.as_mut().map(|it| &mut **it as &mut dyn Interpreter))?,
                    draft,
                )?;
            }
        }
        if bytes > u64::from(self.answer_bytes_max) {
            return Err(Stop::AnswerTooLarge(bytes as u32));
        }
        if let Some(quota) = draft.quota {
            draft.make_room(quota, bytes_before)?;
        }
        Ok(Verdict::Done(responses))
    }
    /// Appends its bytes.
    pub fn encode(&self, w: &mut Writer<'_>) {
        w.varint(u64::from(self.answer_bytes_max));
        // The upper half is of protocol 8.
        w.varint(u64::from(self.waited_ms) << 32 | u64::from(self.batch_bytes_max));
        w.varint(self.author);
        w.varint(self.reader);
        w.varint(self.watched.len() as u64);
        for (key, watch) in &self.watched {
            w.bytes(key);
            watch.encode(w);
        }
        w.varint(self.commands.len() as u64);
        self.commands.iter().for_each(|command| command.encode(w));
    }
    /// Reads what [`Transaction::encode`] wrote.
    pub fn decode(r: &mut Reader<'_>) -> Result<Transaction, DecodeError> {
        let (answer_bytes_max, halves) = (r.varint_u32()?, r.varint()?);
        let (waited_ms, batch_bytes_max) = ((halves >> 32) as u32, halves as u32);
        let (author, reader) = (r.varint()?, r.varint()?);
        let (mut watched, mut commands) = (Vec::new(), SmallVec::new());
        for _ in 0..r.count(2)? {
            watched.push((r.owned()?, Watch::decode(r)?));
        }
        for _ in 0..r.count(3)? {
            commands.push(Command::decode(r)?);
        }
        Ok(Transaction { watched, commands, answer_bytes_max, batch_bytes_max, waited_ms, author, reader })
    }
}

/// The reasons that need no number, by their byte on the wire less [`FIRST_STOP`]: add, never change.
const STOPS: [Stop; 16] = [
    Stop::NoTime,
    Stop::TooLarge,
    Stop::DiskFull,
    Stop::Unreadable,
    Stop::NotInMemory,
    Stop::NeedsStep,
    Stop::TooLong,
    Stop::UnknownCommand,
    Stop::OutOfMemory,
    Stop::Abandoned,
    Stop::TooLargeForDisk,
    Stop::Skipped,
    Stop::KeyspaceFull,
    Stop::AnswerLost,
    Stop::Closed,
    Stop::CrossSlot,
];
const FIRST_STOP: u8 = 4;
/// Stands in place of a verdict, before an entry of [`Answers::long`].
const LONG: u8 = 255;
/// The same for [`Answers::pushes`], from protocol 8 on.
const PUSH: u8 = 254;

fn message_bytes(response: &Response) -> u64 {
    10 + response.byte_count() as u64
}

impl Verdict {
    /// Whether its client may ask again, with more room or in parts. No later transaction of that client must run before then.
    pub fn ends_batch(&self) -> bool {
        matches!(
            self,
            Verdict::Stopped(
                Stop::AnswerTooLarge(_)
                    | Stop::TooLarge
                    | Stop::TooLong
                    | Stop::Skipped
                    | Stop::Closed
                    | Stop::CrossSlot
            )
        )
    }

    /// Replaces the response of that command, which is a watch, by one that no `EXEC` passes.
    pub fn fail_watch(&mut self, command: usize) {
        if let Verdict::Done(responses) = self {
            responses[command] = Response::of(&[Item::Bulk(&Watch::Failed.to_bytes())]);
        }
    }

    /// The bytes of its values.
    #[inline]
    pub fn byte_count(&self) -> u64 {
        if let Verdict::Done(responses) = self {
            responses.iter().map(|it| it.byte_count() as u64).sum()
        } else {
            0
        }
    }
    /// About how many bytes it takes in a message.
    pub fn message_bytes(&self) -> u64 {
        if let Verdict::Done(responses) = self { responses.iter().map(message_bytes).sum() } else { 8 }
    }
}

impl Answers {
    /// Its bytes.
    pub fn to_bytes(&self) -> Bytes {
        self.encode(&self.verdicts, &self.long, &self.pushes)
    }

    /// The bytes that a step stores, with only so many verdicts.
    pub fn first_to_bytes(&self, count: usize) -> Bytes {
        self.encode(&self.verdicts[..count], &[], &[])
    }

    fn encode(&self, verdicts: &[Verdict], long: &[(u32, Micros)], pushes: &[Push]) -> Bytes {
        let mut bytes =
            Vec::with_capacity(16 + verdicts.iter().map(Verdict::message_bytes).sum::<u64>() as usize);
        let w = &mut Writer(&mut bytes);
        w.varint(self.time_ms);
        w.varint(self.full.len() as u64);
        self.full.iter().for_each(|member| w.u16(member.0));
        for verdict in verdicts {
            match verdict {
                Verdict::Done(responses) => {
                    w.u8(0);
                    w.varint(responses.len() as u64);
                    responses.iter().for_each(|response| response.encode(w));
                }
                Verdict::Changed => w.u8(1),
                Verdict::Stopped(Stop::AnswerTooLarge(bytes)) => {
                    w.u8(2);
                    w.u32(*bytes);
                }
                Verdict::Stopped(Stop::RemovesTooMany(count)) => {
                    w.u8(3);
                    w.u32(*count);
                }
                Verdict::Stopped(stop) => {
                    w.u8(FIRST_STOP + STOPS.iter().take_while(|it| *it != stop).count() as u8)
                }
            }
        }
        for (index, time) in long {
            w.u8(LONG);
            w.varint(u64::from(*index));
            w.varint(time.0);
        }
        for push in pushes {
            w.u8(PUSH);
            push.encode(w);
        }
        Bytes::from(bytes)
    }
    /// Reads what [`Answers::to_bytes`] wrote, from bytes that may be anything. Values are slices of them.
    pub fn decode(bytes: &Bytes) -> Result<Answers, DecodeError> {
        let r = &mut Reader::within(Some(bytes), bytes);
        let mut answers = Answers { time_ms: r.varint()?, ..Answers::default() };
        for _ in 0..r.count(2)? {
            answers.full.push(MemberId(r.u16()?));
        }
        while r.remaining() > 0 {
            answers.verdicts.push(match r.u8()? {
                LONG => {
                    answers.long.push((r.varint_u32()?, Micros(r.varint()?)));
                    continue;
                }
                PUSH => {
                    answers.pushes.push(Push::decode(r)?);
                    continue;
                }
                0 => {
                    let mut responses = SmallVec::new();
                    for _ in 0..r.count(1)? {
                        responses.push(Response::decode(r)?);
                    }
                    Verdict::Done(responses)
                }
                1 => Verdict::Changed,
                2 => Verdict::Stopped(Stop::AnswerTooLarge(r.u32()?)),
                3 => Verdict::Stopped(Stop::RemovesTooMany(r.u32()?)),
                tag => Verdict::Stopped(
                    *STOPS.get(usize::from(tag - FIRST_STOP)).ok_or(r.error("a known verdict"))?,
                ),
            });
        }
        Ok(answers)
    }
}
