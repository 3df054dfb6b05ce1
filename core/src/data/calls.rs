//! Turns the requests to a strong keyspace into transactions, and their verdicts into replies. A put, a get or a deletion is a call like any
//! other there.

use super::client::{Op, ReadReply, Refusal, Reply, WriteReply, check_size};
use super::relay::{ReplyKind, Transactions};
use super::store::cell_of;
use crate::ring::{SameSlot, is_of_slot};
use crate::value::{
    Call, Cause, Difference, Draft, Effect, Expiry, Held, Response, Script, Stop, Transaction, Verdict,
};
use crate::version::{ExpireWhen, Stamp};
use alloc::string::ToString;
use alloc::vec::Vec;
use bytes::Bytes;

/// What replies say about the step or the read in which a transaction ran.
#[derive(Debug, Clone, Copy)]
pub struct StepFacts {
    pub time_ms: u64,
    pub acks: u8,
    pub stamp: Option<Stamp>,
}

impl StepFacts {
    /// Of a read outside a step.
    pub fn of_read(time_ms: u64) -> StepFacts {
        StepFacts { time_ms, acks: 0, stamp: None }
    }
}

/// Returns the transactions that a request asks for, at least one.
#[inline]
pub fn transactions_of(op: Op) -> Result<(Transactions, ReplyKind), Refusal> {
    match op {
        Op::Batch(all) if !all.is_empty() => Ok((all.into(), ReplyKind::Batch)),
        op => transaction_of(op).map(|(transaction, kind)| ([transaction].into(), kind)),
    }
}

#[inline]
fn transaction_of(op: Op) -> Result<(Transaction, ReplyKind), Refusal> {
    let (call, kind) = match op {
        Op::Run(transaction) => return Ok((*transaction, ReplyKind::Ran)),

        Op::Get { key, .. } => (Call::get(key), ReplyKind::Read),
        Op::Put { key, context: None, value, expiry, .. } => {
            (Call::put(key, value, expiry), ReplyKind::Written)
        }
        Op::Delete { key, context: None, .. } => (Call::of("del", &[&key]), ReplyKind::Written),
        Op::Put { .. } | Op::Delete { .. } => {
            return Err(Refusal::Invalid("a strong keyspace has versions, not contexts: use KV.CAS"));
        }
        Op::Expire {
            key,
            expiry: Expiry::At(at_ms) | Expiry::AfterSpan(at_ms),
            when: ExpireWhen::Always,
        } => {
            let at_ms = at_ms.min(i64::MAX as u64).to_string();
            (Call::of("pexpireat", &[&key, at_ms.as_bytes()]), ReplyKind::Written)
        }
        Op::Expire { key, expiry: Expiry::Never, when: ExpireWhen::Always } => {
            (Call::of("persist", &[&key]), ReplyKind::Written)
        }
        _ => return Err(Refusal::Invalid("it cannot be part of a step")),
    };
    Ok((Transaction::of([call.into()]), kind))
}

impl Op {
    /// Runs gets, puts and transactions of one journal in this order, until their answers have about so many bytes. `None` if one of them is
    /// anything else.
    pub fn batch(ops: impl IntoIterator<Item = Op>, bytes_max: u32) -> Option<Op> {
        let ops = ops.into_iter();
        let mut all = Vec::with_capacity(ops.size_hint().0);
        for op in ops {
            let (transaction, _) = transaction_of(op).ok().filter(|(it, kind)| *kind == ReplyKind::of(it))?;
            let batch_bytes_max = if all.is_empty() { 0 } else { bytes_max.max(1) };
            all.push(Transaction { answer_bytes_max: bytes_max, batch_bytes_max, ..transaction });
        }
        Some(Op::Batch(all))
    }
}

impl ReplyKind {
    /// That of a transaction in a batch.
    pub fn of(transaction: &Transaction) -> ReplyKind {
        match transaction.only_call().map(|call| call.definition.name) {
            Some(".get") => ReplyKind::Read,
            Some(".put") => ReplyKind::Written,
            _ => ReplyKind::Ran,
        }
    }
    /// The reply for a transaction. `Err`: why it did nothing.
    #[inline]
    pub fn reply_to(self, verdict: Verdict, facts: StepFacts) -> Result<Reply, Stop> {
        let StepFacts { time_ms, acks, stamp } = facts;
        let responses = match verdict {
            Verdict::Done(responses) => responses,
            Verdict::Changed => return Ok(Reply::Changed),
            Verdict::Stopped(stop) => return Err(stop),
        };
        match (self, &responses[..]) {
            (ReplyKind::Ran | ReplyKind::Copier(_), _) => Ok(Reply::Ran(responses)),
            (ReplyKind::Read, [Response::Null]) => Ok(Reply::Read(ReadReply::of_string(None, time_ms))),
            (ReplyKind::Read, [Response::Value(record)]) => {
                let held = Held::of_record(record).map_err(|_| Stop::Unreadable)?;
                Ok(Reply::Read(ReadReply { cell: Some(cell_of(&held)), time_ms, kind: held.kind }))
            }
            (ReplyKind::Written, [Response::Integer(count)]) => {
                Ok(Reply::Written(WriteReply { existed: *count > 0, acks, hinted: 0, stamp }))
            }
            _ => Err(Stop::Unreadable),
        }
    }
}

/// Carries out a call of a running script. With [`Refusal::CrossSlot`] it has named a key that the script may not use. With a [`Stop`] its
/// transaction does nothing, whatever the script goes on to do. `slot` is new for each run of a script.
pub fn call_from_script(
    script: &Script,
    slot: &mut SameSlot,
    draft: &mut Draft<'_>,
    call: Call,
) -> Result<Result<Response, Refusal>, Stop> {
    let checked = check_call_sizes(&call, draft.key_bytes_max, draft.value_bytes_max);
    let mut other_key =
        || call.keys().find(|key| script.keys.first().is_none_or(|first| !slot.holds(first, key)));
    let is_allowed = draft.has_all_keys || other_key().is_none();
    if draft.wants_difference()
        && let other_key = other_key()
        && (other_key.is_some() || call.key().is_none())
    {
        note_difference(script, draft, &call, other_key);
    }
    draft.note_reads(&call);
    match checked {
        Ok(()) if script.only_reads && call.effect != Effect::Reads => {
            Ok(Err(Refusal::Invalid("a read-only script cannot write")))
        }
        Ok(()) if is_allowed => call.run_as_part(draft).map(Ok),
        Ok(()) => Ok(call.wrong_argument(draft.keyspace, draft.now_ms()).ok_or(Refusal::CrossSlot)),
        Err(refusal) => Ok(Err(refusal)),
    }
}

/// A script of a single keyspace has used a key outside its slot, or a call without keys.
#[cold]
fn note_difference(script: &Script, draft: &mut Draft<'_>, call: &Call, other_key: Option<&Bytes>) {
    let first = script.keys.first();
    // Its connection has counted a script that declares keys of several slots.
    if first.is_some_and(|first| !is_of_slot(script.keys.iter(), first)) {
        return;
    }
    let (cause, command) = match (other_key, call.definition.name.strip_prefix('.')) {
        (Some(_), _) => (Cause::UndeclaredKey, if script.is_function { "fcall" } else { "eval" }),
        (None, Some("flush")) => (Cause::AllKeysInScript, "flushdb"),
        (None, Some(name)) => (Cause::AllKeysInScript, name),
        (None, None) => return,
    };
    draft.note_difference(Difference { cause, command, example: [first.cloned(), other_key.cloned()] });
}

/// Refuses a call with a key or a value beyond its limit.
pub(crate) fn check_call_sizes(call: &Call, key_bytes_max: u32, value_bytes_max: u32) -> Result<(), Refusal> {
    check_size("key", call.keys().map(Bytes::len).max().unwrap_or(0), key_bytes_max)?;
    check_size("value", call.value_bytes(), value_bytes_max)
}
