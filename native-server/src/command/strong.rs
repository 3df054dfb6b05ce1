//! Commands that read a value and decide what follows it. In a strong keyspace each is one step; an available one refuses them
//! with `-NOAPSAFE`, because concurrent updates would be lost there.

use super::arguments::{CommandError, err, integer, is, not_an_integer, syntax};
use super::{Answer, NodeFacts, Plan, Session, Spec, Verb};
use crate::hex::from_hex;
use crate::resp::{Args, Replies};
use bytes::Bytes;
use kvorum_core::base::{Reader, Writer};
use kvorum_core::data::{Expiry, Op};
use kvorum_core::ring::{Keyspace, Mode};
use kvorum_core::value::{Decimal, Misfit, Outcome, Update, Version, When};

const NO_APSAFE: &str = "this keyspace is available, not strong: a read-modify-write command would lose updates here; use database 1 (SELECT 1, or \
 /1 at the end of the URL), which is strong, or KV.GET … WITHCONTEXT and KV.PUT … CONTEXT, which keep concurrent writes";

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
pub fn plan(spec: &Spec, args: Args<'_>) -> Result<Plan, CommandError> {
    let set = |value: &[u8], when, returns_old| {
        let (value, expiry) = (bytes(value), Expiry::Never);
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
            return Err(err(
                "not done: several keys cannot be set atomically, because keys live on different nodes",
            ));
        }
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
            (Answer::Ok, Outcome::Done { .. }) => out.ok(),
            (Answer::Ok, Outcome::Unmet { .. }) => out.null(),
            (_, Outcome::Done { .. }) => out.integer(1),
            (_, Outcome::Unmet { .. }) => out.integer(0),
            (_, Outcome::Number(number)) => out.integer(*number),
            (_, Outcome::Value(Some(value))) => out.value(value),
            (_, Outcome::Value(None) | Outcome::Found(None)) => out.null(),
            (_, Outcome::Found(Some(held))) => out.value(&held.bytes),
            (_, Outcome::All(_)) => out.error("ERR", "internal error: unexpected reply from a shard"),
            (_, Outcome::Misfit(misfit)) => {
                let error = match misfit {
                    Misfit::NoInteger => not_an_integer(),
                    Misfit::Overflow => err("increment or decrement would overflow"),
                    Misfit::NoDecimal => err("value is not a valid float"),
                    Misfit::TooLong => too_long(),
                };
                out.error(error.code, &error.message);
            }
        }
    }
}

/// `GETEX` with an option: reads and changes the end in one step.
pub fn get_ex(key: Bytes, expiry: Expiry) -> Plan {
    let when = kvorum_core::data::ExpireWhen::Always;
    Plan::Ask {
        op: Op::Update { key, update: Update::Expire { expiry, when, returns_value: true }.into() },
        answer: Answer::Value,
    }
}
