//! Commands that take effect together or not at all, and what became of them.

use super::{
    ANSWER_BYTES_MAX, Command, Draft, ITEM_BYTES, Interpreter, MESSAGE_BYTES_MAX, Outcome, Stop, Version,
};
use crate::base::{DecodeError, MemberId, Reader, Writer};
use alloc::vec::Vec;
use bytes::Bytes;
use smallvec::SmallVec;

/// A command, a `MULTI` or a script.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Transaction {
    /// Nothing is done unless these keys have these versions.
    pub watched: Vec<(Bytes, Version)>,
    /// In this order.
    pub commands: SmallVec<[Command; 1]>,
    /// Nothing is done if the outcomes are larger.
    pub answer_bytes_max: u32,
}

/// What became of a transaction.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Verdict {
    /// Done, with an outcome for each command.
    Done(SmallVec<[Outcome; 1]>),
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
    /// For [`Stop::DiskFull`]: who has no space.
    pub full: Vec<MemberId>,
}

impl Transaction {
    /// One command.
    #[inline]
    pub fn of(command: Command) -> Transaction {
        Transaction {
            watched: Vec::new(),
            answer_bytes_max: if let Command::Call(_, bytes_max) = command {
                bytes_max
            } else {
                ANSWER_BYTES_MAX
            },
            commands: SmallVec::from_buf([command]),
        }
    }
    /// Whether it may read elements, which are known only once their keys are.
    pub fn has_calls(&self) -> bool {
        self.commands.iter().any(|command| matches!(command, Command::Call(..)))
    }
    /// Whether it may change anything.
    #[inline]
    pub fn may_write(&self) -> bool {
        self.commands.iter().any(Command::may_write)
    }
    /// About how many bytes it takes in a message.
    pub fn message_bytes(&self) -> u64 {
        let watched: u64 = self.watched.iter().map(|(key, _)| ITEM_BYTES + key.len() as u64).sum();
        watched + self.commands.iter().map(Command::message_bytes).sum::<u64>()
    }
    /// Carries it out. Unless it is done, the caller has to take back what it has left in the draft.
    pub fn run(&self, draft: &mut Draft<'_>, interpreter: Option<&mut dyn Interpreter>) -> Verdict {
        self.try_run(draft, interpreter).unwrap_or_else(Verdict::Stopped)
    }
    fn try_run(
        &self,
        draft: &mut Draft<'_>,
        mut interpreter: Option<&mut dyn Interpreter>,
    ) -> Result<Verdict, Stop> {
        (draft.walked_count, draft.answer_bytes_max) = (0, self.answer_bytes_max);
        for (key, version) in &self.watched {
            if draft.find(key)?.live.map(|held| held.version).unwrap_or_default() != *version {
                return Ok(Verdict::Changed);
            }
        }
        let (mut outcomes, mut bytes) = (SmallVec::new(), 0);
        for command in &self.commands {
            let outcome =
                command.run(draft, interpreter.as_mut().map(|it| &mut **it as &mut dyn Interpreter))?;
            bytes += outcome.message_bytes();
            outcomes.push(outcome);
            if bytes > u64::from(ANSWER_BYTES_MAX) || draft.latest().bytes > MESSAGE_BYTES_MAX {
                return Err(Stop::TooLarge);
            }
        }
        if bytes > u64::from(self.answer_bytes_max) {
            return Err(Stop::AnswerTooLarge(bytes as u32));
        }
        Ok(Verdict::Done(outcomes))
    }
    /// Appends its bytes.
    pub fn encode(&self, w: &mut Writer<'_>) {
        w.varint(u64::from(self.answer_bytes_max));
        w.varint(self.watched.len() as u64);
        for (key, version) in &self.watched {
            w.bytes(key);
            version.encode(w);
        }
        w.varint(self.commands.len() as u64);
        self.commands.iter().for_each(|command| command.encode(w));
    }
    /// Reads what [`Transaction::encode`] wrote.
    pub fn decode(r: &mut Reader<'_>) -> Result<Transaction, DecodeError> {
        let (answer_bytes_max, mut watched, mut commands) = (r.varint_u32()?, Vec::new(), SmallVec::new());
        for _ in 0..r.count(18)? {
            watched.push((r.owned()?, Version::decode(r)?));
        }
        for _ in 0..r.count(3)? {
            commands.push(Command::decode(r)?);
        }
        Ok(Transaction { watched, commands, answer_bytes_max })
    }
}

/// The reasons that need no number, by their byte on the wire less [`FIRST_STOP`]: add, never change.
const STOPS: [Stop; 7] = [
    Stop::NoTime,
    Stop::TooLarge,
    Stop::DiskFull,
    Stop::Unreadable,
    Stop::NotInMemory,
    Stop::NeedsStep,
    Stop::WalksTooFar,
];
const FIRST_STOP: u8 = 3;

impl Verdict {
    /// About how many bytes it takes in a message.
    pub fn message_bytes(&self) -> u64 {
        if let Verdict::Done(outcomes) = self { outcomes.iter().map(Outcome::message_bytes).sum() } else { 8 }
    }
}

impl Answers {
    /// Its bytes.
    pub fn to_bytes(&self) -> Bytes {
        let mut bytes =
            Vec::with_capacity(16 + self.verdicts.iter().map(Verdict::message_bytes).sum::<u64>() as usize);
        let w = &mut Writer(&mut bytes);
        w.varint(self.time_ms);
        w.varint(self.full.len() as u64);
        self.full.iter().for_each(|member| w.u16(member.0));
        for verdict in &self.verdicts {
            match verdict {
                Verdict::Done(outcomes) => {
                    w.u8(0);
                    w.varint(outcomes.len() as u64);
                    outcomes.iter().for_each(|outcome| outcome.encode(w));
                }
                Verdict::Changed => w.u8(1),
                Verdict::Stopped(Stop::AnswerTooLarge(bytes)) => {
                    w.u8(2);
                    w.u32(*bytes);
                }
                Verdict::Stopped(stop) => {
                    w.u8(FIRST_STOP + STOPS.iter().take_while(|it| *it != stop).count() as u8)
                }
            }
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
                0 => {
                    let mut outcomes = SmallVec::new();
                    for _ in 0..r.count(1)? {
                        outcomes.push(Outcome::decode(r)?);
                    }
                    Verdict::Done(outcomes)
                }
                1 => Verdict::Changed,
                2 => Verdict::Stopped(Stop::AnswerTooLarge(r.u32()?)),
                tag => Verdict::Stopped(
                    *STOPS.get(usize::from(tag - FIRST_STOP)).ok_or(r.error("a known verdict"))?,
                ),
            });
        }
        Ok(answers)
    }
}
