//! Commands that read a value and decide what follows it. In a strong keyspace each is one step; an available one refuses them
//! with `-NOAPSAFE`, because concurrent updates would be lost there.

use super::arguments::{CommandError, err, integer, is, not_an_integer, syntax};
use super::step::OneStep;
use super::{Answer, NodeFacts, Plan, Session, Spec, Task, Verb, collections};
use crate::hex::from_hex;
use crate::resp::{Args, Replies};
use bytes::Bytes;
use kvorum_core::base::{KeyspaceId, Reader, Writer};
use kvorum_core::data::{Expiry, Op, ReadReply, version_of};
use kvorum_core::ring::{Keyspace, Mode};
use kvorum_core::value::{Command, Decimal, Held, Lifetime, Misfit, Outcome, Update, Version, When};

const NO_APSAFE: &str = "this keyspace is available, not strong: a read-modify-write command would lose updates here; use database 1 (SELECT 1, or \
 /1 at the end of the URL), which is strong, or KV.GET … WITHCONTEXT and KV.PUT … CONTEXT, which keep concurrent writes";

pub(super) const WRONG_TYPE: &str = "Operation against a key holding the wrong kind of value";

/// Whether the keyspace of a session is strong.
pub fn is_strong(session: &Session, node: &dyn NodeFacts) -> bool {
    match node.view() {
        Some(view) => {
            view.topology.keyspace(session.keyspace).is_some_and(|keyspace| keyspace.mode == Mode::Strong)
        }
        None => session.keyspace == Keyspace::STRONG,
    }
}

/// Refuses a command unless its keyspace is strong.
pub fn needs_strong(is_strong: bool) -> Result<(), CommandError> {
    if is_strong { Ok(()) } else { Err(CommandError { code: "NOAPSAFE", message: NO_APSAFE.into() }) }
}

fn bytes(argument: &[u8]) -> Bytes {
    Bytes::copy_from_slice(argument)
}

/// What a command does to its key. It has the right number of arguments.
pub fn plan(spec: &Spec, args: Args<'_>, keyspace: KeyspaceId) -> Result<Plan, CommandError> {
    let set = |value: &[u8], when, returns_old| {
        let (value, expiry) = (bytes(value), Lifetime::Forever);
        Update::Set { value, expiry, when, returns_old }
    };
    let by = |sign: i64| {
        let number = integer(args.get(2))?;
        number.checked_mul(sign).ok_or_else(|| err("decrement would overflow"))
    };
    let update = match spec.verb {
        Verb::SetNx => set(args.get(2), When::Absent, false),
        Verb::MSetNx if args.len() == 3 => set(args.get(2), When::Absent, false),
        Verb::MSetNx if args.len().is_multiple_of(2) => {
            return Err(err("wrong number of arguments for 'msetnx' command"));
        }
        Verb::MSetNx => {
            let pairs = args.from(1).iter().map(bytes).collect();
            return Ok(one_step(Command::SetAll { pairs, only_if_absent: true }, Answer::Existed));
        }
        Verb::RenameNx => return Ok(one_step(copy(args, false, true), Answer::Renamed(true))),
        Verb::Copy => return Ok(one_step(copy(args, replaces(args, keyspace)?, false), Answer::Existed)),
        Verb::GetSet => set(args.get(2), When::Always, true),
        Verb::GetDel => Update::Delete { when: When::Always, returns_old: true },
        Verb::Incr => Update::Add(1),
        Verb::Decr => Update::Add(-1),
        Verb::IncrBy => Update::Add(by(1)?),
        Verb::DecrBy => Update::Add(by(-1)?),
        Verb::IncrByFloat => {
            Update::AddDecimal(Decimal::parse(args.get(2)).ok_or_else(|| err("value is not a valid float"))?)
        }
        Verb::Append => Update::Append(bytes(args.get(2))),
        Verb::SetRange => {
            let offset = integer(args.get(2))?;
            if offset < 0 {
                return Err(err("offset is out of range"));
            }
            Update::Overwrite(u32::try_from(offset).map_err(|_| too_long())?, bytes(args.get(3)))
        }
        Verb::KvCas => {
            let when = match args.get(2) {
                b"0" => When::Absent,
                version => When::Unchanged(read_version(version)?),
            };
            set(args.get(3), when, false)
        }
        _ => return Err(err("internal error: the command is not implemented")),
    };
    let answer = if spec.verb == Verb::KvCas { Answer::Ok } else { Answer::Existed };
    Ok(Plan::Ask { op: Op::Update { key: bytes(args.get(1)), update: update.into() }, answer })
}

fn one_step(command: Command, answer: Answer) -> Plan {
    Plan::Run(Task::of_step(OneStep::of(Op::Command(Box::new(command)), answer)))
}

fn copy(args: Args<'_>, replaces: bool, moves: bool) -> Command {
    Command::Copy { keys: Box::new([bytes(args.get(1)), bytes(args.get(2))]), replaces, moves }
}

/// Judges the arguments of `COPY`. Returns whether it may replace its target.
fn replaces(args: Args<'_>, keyspace: KeyspaceId) -> Result<bool, CommandError> {
    let (mut replaces, mut options) = (false, args.from(3).iter());
    while let Some(option) = options.next() {
        if is(option, "replace") {
            replaces = true;
        } else if integer(options.next().filter(|_| is(option, "db")).ok_or_else(syntax)?)?
            != i64::from(keyspace.0)
        {
            return Err(err("Copying to another database is not allowed in cluster mode"));
        }
    }
    if args.get(1) == args.get(2) {
        Err(err("source and destination objects are the same"))
    } else {
        Ok(replaces)
    }
}

/// The live value that a read has found, with its expiry and its version.
pub fn held_in(read: &ReadReply, now_ms: u64) -> Option<Held> {
    let (sibling, cell) = read.winner(now_ms).zip(read.cell.as_ref())?;
    Some(Held {
        kind: read.kind,
        bytes: sibling.value()?.clone(),
        ends_ms: sibling.expires_at_ms(),
        version: version_of(cell),
    })
}

/// `SET` with a condition, a relative expiry or `GET`.
pub fn set(key: &[u8], value: &[u8], expiry: Lifetime, when: When, returns_old: bool) -> Plan {
    let update = Update::Set { value: bytes(value), expiry, when, returns_old };
    Plan::Ask { op: Op::Update { key: bytes(key), update: update.into() }, answer: Answer::Ok }
}

/// What an expiry that was planned at `now_ms` means. One that `is_relative` counts from the time of its step, not from this node's clock.
pub fn lifetime(expiry: Expiry, is_relative: bool, now_ms: u64) -> Lifetime {
    match expiry {
        Expiry::At(at_ms) if is_relative => Lifetime::For(at_ms.saturating_sub(now_ms)),
        expiry => expiry.into(),
    }
}

/// The condition that an option of `SET` names, and how many arguments that takes.
pub fn condition(args: Args<'_>, at: usize) -> Result<(When, usize), CommandError> {
    let option = args.get(at);
    let operand = || if at + 1 < args.len() { Ok(args.get(at + 1)) } else { Err(syntax()) };
    Ok(match option {
        word if is(word, "nx") => (When::Absent, 1),
        word if is(word, "xx") => (When::Present, 1),
        word if is(word, "ifeq") => (When::Equal(bytes(operand()?)), 2),
        word if is(word, "ifne") => (When::Unequal(bytes(operand()?)), 2),
        word if is(word, "ifdeq") => (When::Digest(digest(operand()?)?), 2),
        word if is(word, "ifdne") => (When::OtherDigest(digest(operand()?)?), 2),
        _ => return Err(syntax()),
    })
}

/// The digest of a value as `DIGEST` of Redis writes it: 16 hexadecimal digits.
fn digest(text: &[u8]) -> Result<u64, CommandError> {
    let number = std::str::from_utf8(text).ok().filter(|text| text.len() == 16);
    let number = number.and_then(|text| u64::from_str_radix(text, 16).ok());
    number.ok_or_else(|| err("must be exactly 16 hexadecimal characters"))
}

/// A version as clients keep it, in hexadecimal digits.
pub fn version_text(version: Version) -> String {
    let mut bytes = Vec::new();
    version.encode(&mut Writer(&mut bytes));
    crate::hex::to_hex(&bytes)
}

fn read_version(text: &[u8]) -> Result<Version, CommandError> {
    let bytes = from_hex(text).unwrap_or_default();
    let mut reader = Reader::new(&bytes);
    let version = Version::decode(&mut reader).ok().filter(|_| reader.remaining() == 0);
    version.ok_or_else(|| {
        err("invalid version: pass the one from KV.GET … WITHCONTEXT unchanged, or 0 for a key that does not exist")
    })
}

fn too_long() -> CommandError {
    err("string exceeds maximum allowed size")
}

impl Answer {
    /// Words the outcome of an update.
    pub(super) fn encode_outcome(&self, outcome: &Outcome, out: &mut Replies<'_>) {
        match (self, outcome) {
            (Answer::Script, Outcome::Value(Some(encoded))) => out.raw(encoded),
            (Answer::Renamed(_), Outcome::Unmet { existed: false }) => out.error("ERR", "no such key"),
            (Answer::Ok | Answer::Renamed(false), Outcome::Done { .. }) => out.ok(),
            (Answer::Ok, Outcome::Unmet { .. }) => out.null(),
            (_, Outcome::Done { .. }) => out.integer(1),
            (_, Outcome::Unmet { .. }) => out.integer(0),
            (_, Outcome::Number(number)) => out.integer(*number),
            (_, Outcome::Response(response)) => collections::encode(response, out),
            (_, Outcome::Value(Some(value))) => out.value(value),
            (_, Outcome::Value(None) | Outcome::Found(None)) => out.null(),
            (_, Outcome::Found(Some(held))) => out.value(&held.bytes),
            (_, Outcome::All(Some(outcomes))) => {
                out.array(outcomes.len());
                outcomes.iter().for_each(|outcome| self.encode_outcome(outcome, out));
            }
            (_, Outcome::All(None)) => out.error("ERR", "internal error: unexpected reply from a shard"),
            (_, Outcome::Misfit(misfit)) => {
                let error = match misfit {
                    Misfit::NoInteger => not_an_integer(),
                    Misfit::Overflow => err("increment or decrement would overflow"),
                    Misfit::NoDecimal => err("value is not a valid float"),
                    Misfit::TooLong => too_long(),
                    Misfit::WrongType => CommandError { code: "WRONGTYPE", message: WRONG_TYPE.into() },
                };
                out.error(error.code, &error.message);
            }
        }
    }
}

/// `GETEX` with an option: reads and changes the end in one step.
pub fn get_ex(key: Bytes, expiry: Lifetime) -> Plan {
    let when = kvorum_core::data::ExpireWhen::Always;
    Plan::Ask {
        op: Op::Update { key, update: Update::Expire { expiry, when, returns_value: true }.into() },
        answer: Answer::Value,
    }
}
