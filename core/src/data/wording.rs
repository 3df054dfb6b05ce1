//! Turns the requests of clients into the commands of a strong keyspace, and outcomes into replies.

use super::client::{Op, ReadReply, Refusal, Reply, Together, WriteReply};
use super::store::cell_of;
use crate::ring::slot_of;
use crate::value::{Command, Draft, Outcome, Script, Stop, Transaction, Update, Verdict, When};
use alloc::vec::Vec;

/// How the outcome of a command is told.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Worded {
    /// By [`Reply::Written`]: whether a value was there.
    Written,
    /// By [`Reply::Written`]: whether anything was changed.
    Changed,
    /// By [`Reply::Read`].
    Read,
    /// By [`Reply::Updated`].
    Outcome,
    /// By [`Reply::Together`], each in its own way.
    Together(Vec<Worded>),
}

/// What replies say beside an outcome.
#[derive(Debug, Clone, Copy)]
pub struct Occasion {
    /// The time of the step.
    pub time_ms: u64,
    /// The reply to a write, but for what was there.
    pub written: WriteReply,
}

/// The command that a request asks for, and how its outcome is told.
#[inline]
pub fn command_of(op: Op) -> Result<(Command, Worded), Refusal> {
    let (key, update, worded) = match op {
        Op::Get { key, .. } => (key, Update::Read, Worded::Read),
        Op::Put { key, context: None, value, expiry, .. } => (
            key,
            Update::Set { value, expiry: expiry.into(), when: When::Always, returns_old: false },
            Worded::Written,
        ),
        Op::Delete { key, context: None, .. } => {
            (key, Update::Delete { when: When::Always, returns_old: false }, Worded::Written)
        }
        Op::Put { .. } | Op::Delete { .. } => {
            return Err(Refusal::Invalid("a strong keyspace has versions, not contexts: use KV.CAS"));
        }
        Op::Expire { key, expiry, when } => {
            (key, Update::Expire { expiry: expiry.into(), when, returns_value: false }, Worded::Changed)
        }
        Op::Update { key, update } => (key, *update, Worded::Outcome),
        Op::Command(command) => return Ok((*command, Worded::Outcome)),
        Op::Together(_) | Op::Wait(_) | Op::Scan { .. } | Op::Count { .. } | Op::Explain { .. } => {
            return Err(Refusal::Invalid("it cannot be part of a step"));
        }
    };
    Ok((Command::Update(key, update), worded))
}

/// The same for a request that may be several.
#[inline]
pub fn transaction_of(op: Op) -> Result<(Transaction, Worded), Refusal> {
    let Op::Together(together) = op else {
        return command_of(op).map(|(command, worded)| (Transaction::of(command), worded));
    };
    let Together { watched, ops, answer_bytes_max, .. } = *together;
    let (mut transaction, mut all) =
        (Transaction { watched, commands: Default::default(), answer_bytes_max }, Vec::new());
    for op in ops {
        let (command, worded) = command_of(op)?;
        transaction.commands.push(command);
        all.push(worded);
    }
    Ok((transaction, Worded::Together(all)))
}

/// Whether all keys of a request are of the slot of `key`.
pub fn is_of_slot(op: &Op, key: &[u8]) -> bool {
    let (slot, mut is_same) = (slot_of(key), true);
    op.for_each_key(&mut |other| is_same &= slot_of(other) == slot);
    is_same
}

impl Occasion {
    /// Of a reply that no client gets as it is.
    pub fn at(time_ms: u64) -> Occasion {
        Occasion { time_ms, written: WriteReply { existed: false, acks: 0, hinted: 0, stamp: None } }
    }
}

impl Worded {
    /// Tells an outcome as its request wants it.
    #[inline]
    pub fn reply(self, outcome: Outcome, occasion: Occasion) -> Reply {
        let Occasion { time_ms, written } = occasion;
        match (self, outcome) {
            (Worded::Read, Outcome::Found(held)) => Reply::Read(ReadReply {
                cell: held.as_ref().map(cell_of),
                time_ms,
                kind: held.map(|held| held.kind).unwrap_or_default(),
            }),
            (Worded::Written, Outcome::Done { existed }) => Reply::Written(WriteReply { existed, ..written }),
            (Worded::Changed, outcome @ (Outcome::Done { .. } | Outcome::Unmet { .. })) => {
                Reply::Written(WriteReply { existed: matches!(outcome, Outcome::Done { .. }), ..written })
            }
            (Worded::Together(all), Outcome::All(outcomes)) => {
                Reply::Together(outcomes.map(|outcomes| reply_to_all(all, outcomes, occasion)))
            }
            (_, outcome) => Reply::Updated(outcome),
        }
    }
    /// The same for a transaction. `Err`: why it did nothing.
    #[inline]
    pub fn reply_to(self, verdict: Verdict, occasion: Occasion) -> Result<Reply, Stop> {
        match (self, verdict) {
            (_, Verdict::Stopped(stop)) => Err(stop),
            (_, Verdict::Changed) => Ok(Reply::Together(None)),
            (Worded::Together(all), Verdict::Done(outcomes)) => {
                Ok(Reply::Together(Some(reply_to_all(all, outcomes.into_vec(), occasion))))
            }
            (worded, Verdict::Done(mut outcomes)) => {
                outcomes.pop().map(|outcome| worded.reply(outcome, occasion)).ok_or(Stop::Unreadable)
            }
        }
    }
}

#[inline(never)]
fn reply_to_all(all: Vec<Worded>, outcomes: Vec<Outcome>, occasion: Occasion) -> Vec<Reply> {
    all.into_iter().zip(outcomes).map(|(worded, outcome)| worded.reply(outcome, occasion)).collect()
}

/// Carries out a command of a running script. With [`Refusal::CrossSlot`] it has named a key that the script may not use. With `Err`
/// its transaction does nothing, whatever the script goes on to do.
pub fn call_from_script(script: &Script, draft: &mut Draft<'_>, op: Op) -> Result<Reply, Stop> {
    let is_allowed = draft.has_all_keys || script.keys.first().is_some_and(|key| is_of_slot(&op, key));
    let checked = op.check_sizes(draft.key_bytes_max, draft.value_bytes_max);
    match checked.and_then(|()| if is_allowed { command_of(op) } else { Err(Refusal::CrossSlot) }) {
        Ok((command, worded)) => Ok(worded.reply(command.run(draft, None)?, Occasion::at(draft.now_ms()))),
        Err(refusal) => Ok(Reply::Refused(refusal)),
    }
}

/// Runs a request on a draft that is no journal's. `Err`: why it did nothing.
#[cfg(feature = "std")]
pub fn run_on_draft(
    op: Op,
    draft: &mut Draft<'_>,
    interpreter: &mut dyn crate::value::Interpreter,
) -> Result<Reply, Refusal> {
    let (transaction, worded) = transaction_of(op)?;
    let verdict = transaction.run(draft, Some(interpreter));
    worded.reply_to(verdict, Occasion::at(draft.now_ms())).map_err(|stop| match stop {
        Stop::AnswerTooLarge(bytes) => Refusal::AnswerTooLarge(bytes),
        Stop::TooLarge => Refusal::StepTooLarge,
        _ => Refusal::Invalid("this script can use only the one key that it declares"),
    })
}
