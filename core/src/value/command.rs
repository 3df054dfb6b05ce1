//! The commands of a strong keyspace: each is a function from a [`Draft`] to an [`Outcome`].

use super::collections::{copy_of, restore};
use super::{
    ANSWER_BYTES_MAX, Call, Draft, Effect, ITEM_BYTES, Kind, Lifetime, Misfit, Outcome, Stop, Update, When,
};
use crate::base::{DecodeError, Reader, Writer};
use alloc::{boxed::Box, sync::Arc, vec::Vec};
use bytes::Bytes;

/// What a client or a script asks for. All its keys are in one partition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Command {
    /// Reads or changes one key.
    Update(Bytes, Update),
    /// `MGET`. Answered by [`Outcome::All`], with an [`Outcome::Value`] for each key.
    GetAll(Vec<Bytes>),
    /// `EXISTS` and `DEL`. Answered by the number of keys that were there.
    Count {
        /// One that is named twice is looked at twice.
        keys: Vec<Bytes>,
        /// Whether they are deleted.
        deletes: bool,
    },
    /// `MSET` and `MSETNX`.
    SetAll {
        /// Keys and values in turn.
        pairs: Vec<Bytes>,
        /// Nothing is set if one of the keys is there.
        only_if_absent: bool,
    },
    /// `COPY`, `RENAME` and `RENAMENX`. [`Outcome::Unmet`] says whether the source is there.
    Copy {
        /// The source and the target.
        keys: Box<[Bytes; 2]>,
        /// Whether a target that is there is replaced.
        replaces: bool,
        /// Whether the source is deleted.
        moves: bool,
    },
    /// Answered by an [`Outcome::Value`] with what the [`Interpreter`] returns.
    Script(Box<Script>),
    /// A command on collections. By itself it does nothing if its answer has more bytes than the number says.
    Call(Arc<Call>, u32),
}

/// A call of a script. The core knows only its keys.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Script {
    /// The keys that it declares.
    pub keys: Vec<Bytes>,
    /// For the interpreter: which script, for whom, with which arguments.
    pub words: Vec<Bytes>,
}

/// Runs scripts. The driver of a shard lends it.
pub trait Interpreter {
    /// Runs a script, and returns its answer. With `Err` its changes are taken back.
    fn run(&mut self, script: &Script, draft: &mut Draft<'_>) -> Result<Bytes, Bytes>;
    /// Whether scripts have run for so long that the driver should do its other work first.
    fn is_turn_over(&self) -> bool;
}

impl Command {
    /// A call whose answer may be of any size.
    #[inline]
    pub fn of(call: Arc<Call>) -> Command {
        Command::Call(call, ANSWER_BYTES_MAX)
    }
    /// The keys that it names.
    pub fn keys(&self) -> impl Iterator<Item = &Bytes> {
        let (keys, stride) = match self {
            Command::Update(key, _) => (core::slice::from_ref(key), 1),
            Command::GetAll(keys) | Command::Count { keys, .. } => (&keys[..], 1),
            Command::SetAll { pairs, .. } => (&pairs[..], 2),
            Command::Copy { keys, .. } => (&keys[..], 1),
            Command::Script(script) => (&script.keys[..], 1),
            Command::Call(call, _) => (call.keys(), 1),
        };
        keys.iter().step_by(stride)
    }
    /// The bytes of the largest value that it brings.
    pub fn value_bytes(&self) -> usize {
        match self {
            Command::Update(_, update) => update.bytes(),
            Command::SetAll { pairs, .. } => {
                pairs.iter().skip(1).step_by(2).map(Bytes::len).max().unwrap_or(0)
            }
            Command::Call(call, _) => call.value_bytes(),
            _ => 0,
        }
    }
    /// About how many bytes it takes in a message.
    pub fn message_bytes(&self) -> u64 {
        let of = |words: &[Bytes]| words.iter().map(|word| 4 + word.len() as u64).sum::<u64>();
        ITEM_BYTES
            + match self {
                Command::Update(key, update) => key.len() as u64 + update.message_bytes(),
                Command::GetAll(words)
                | Command::Count { keys: words, .. }
                | Command::SetAll { pairs: words, .. } => of(words),
                Command::Copy { keys, .. } => of(&keys[..]),
                Command::Script(script) => of(&script.keys) + of(&script.words),
                Command::Call(call, _) => call.message_bytes(),
            }
    }
    /// Whether it may change anything. A script always counts as that.
    pub fn may_write(&self) -> bool {
        match self {
            Command::Update(_, update) => update.changes(),
            Command::GetAll(_) | Command::Count { deletes: false, .. } => false,
            Command::Call(call, _) => call.definition.effect != Effect::Reads,
            _ => true,
        }
    }
    /// Whether it is there to store new data.
    pub fn adds_data(&self) -> bool {
        match self {
            Command::Update(_, update) => update.adds_data(),
            Command::Call(call, _) => call.definition.effect == Effect::Adds,
            _ => matches!(self, Command::SetAll { .. }),
        }
    }
    /// Carries it out. Without an interpreter a script stops as if a record were not in memory.
    pub fn run(
        &self,
        draft: &mut Draft<'_>,
        interpreter: Option<&mut dyn Interpreter>,
    ) -> Result<Outcome, Stop> {
        let outcome = match self {
            Command::Update(key, update) => run_update(draft, key, update),
            Command::GetAll(keys) => get_all(draft, keys),
            Command::Count { keys, deletes } => count(draft, keys, *deletes),
            Command::SetAll { pairs, only_if_absent } => set_all(draft, pairs, *only_if_absent),
            Command::Copy { keys, replaces, moves } => copy(draft, keys, *replaces, *moves),
            Command::Call(call, _) => call.run(draft),
            Command::Script(script) => interpreter
                .map_or(Err(Stop::NotInMemory), |interpreter| run_script(draft, script, interpreter)),
        };
        draft.note(outcome)
    }
    /// Appends its bytes. On the wire: add, never change.
    pub fn encode(&self, w: &mut Writer<'_>) {
        let (head, words): ([u8; 2], &[Bytes]) = match self {
            Command::Update(key, update) => {
                w.u8(0);
                w.bytes(key);
                return update.encode(w);
            }
            Command::Call(call, _) => {
                w.u8(6);
                return call.encode(w);
            }
            Command::GetAll(keys) => ([1, 0], keys),
            Command::Count { keys, deletes } => ([2, u8::from(*deletes)], keys),
            Command::SetAll { pairs, only_if_absent } => ([3, u8::from(*only_if_absent)], pairs),
            Command::Copy { keys, replaces, moves } => {
                ([4, u8::from(*replaces) | u8::from(*moves) << 1], &keys[..])
            }
            Command::Script(script) => ([5, 0], &script.keys),
        };
        w.raw(&head);
        encode_words(w, words);
        if let Command::Script(script) = self {
            encode_words(w, &script.words);
        }
    }
    /// Reads what [`Command::encode`] wrote.
    pub fn decode(r: &mut Reader<'_>) -> Result<Command, DecodeError> {
        let kind = r.u8()?;
        if kind == 0 {
            return Ok(Command::Update(r.owned()?, Update::decode(r)?));
        }
        if kind == 6 {
            return Ok(Command::of(Arc::new(Call::decode(r)?)));
        }
        let (flags, words) = (r.u8()?, decode_words(r)?);
        Ok(match (kind, &words[..]) {
            (1, _) => Command::GetAll(words),
            (2, _) => Command::Count { keys: words, deletes: flags != 0 },
            (3, _) => Command::SetAll { pairs: words, only_if_absent: flags != 0 },
            (4, [source, target]) => {
                let keys = Box::new([source.clone(), target.clone()]);
                Command::Copy { keys, replaces: flags & 1 != 0, moves: flags & 2 != 0 }
            }
            (5, _) => Command::Script(Box::new(Script { keys: words, words: decode_words(r)? })),
            _ => return Err(r.error("a known command")),
        })
    }
}

fn encode_words(w: &mut Writer<'_>, words: &[Bytes]) {
    w.varint(words.len() as u64);
    words.iter().for_each(|word| w.bytes(word));
}

fn decode_words(r: &mut Reader<'_>) -> Result<Vec<Bytes>, DecodeError> {
    let mut words = Vec::new();
    for _ in 0..r.count(1)? {
        words.push(r.owned()?);
    }
    Ok(words)
}

fn run_update(draft: &mut Draft<'_>, key: &[u8], update: &Update) -> Result<Outcome, Stop> {
    let entry = if update.depends_on_value() { draft.find(key)? } else { draft.find_to_replace(key)? };
    let kind = entry.live.as_ref().map_or(Kind::String, |held| held.kind);
    if kind != Kind::String && update.needs_string() {
        return Ok(Outcome::Misfit(Misfit::WrongType));
    }
    let now_ms = if matches!(update.lifetime(), Some(Lifetime::For(_))) { draft.agreed_ms()? } else { 0 };
    let (next, outcome) = update.next(entry.live.as_ref(), now_ms, draft.value_bytes_max);
    if let Some(next) = next {
        let kind = if matches!(update, Update::Expire { .. }) { kind } else { Kind::String };
        let next = next.map(|(bytes, ends_ms)| (kind, bytes, ends_ms));
        draft.write(entry, next.filter(|_| update.lifetime() != Some(Lifetime::For(0))))?;
    }
    Ok(outcome)
}

fn get_all(draft: &mut Draft<'_>, keys: &[Bytes]) -> Result<Outcome, Stop> {
    let (mut values, mut bytes) = (Vec::with_capacity(keys.len()), 0);
    for key in keys {
        let value = Outcome::Value(
            draft.find(key)?.live.filter(|held| held.kind == Kind::String).map(|held| held.bytes),
        );
        bytes += value.message_bytes();
        if bytes > u64::from(ANSWER_BYTES_MAX) {
            return Err(Stop::TooLarge);
        }
        values.push(value);
    }
    Ok(Outcome::All(Some(values)))
}

fn count(draft: &mut Draft<'_>, keys: &[Bytes], deletes: bool) -> Result<Outcome, Stop> {
    let mut count = 0;
    for key in keys {
        let entry = if deletes { draft.find_to_replace(key)? } else { draft.find(key)? };
        count += i64::from(entry.live.is_some());
        if deletes {
            draft.write(entry, None)?;
        }
    }
    Ok(Outcome::Number(count))
}

fn set_all(draft: &mut Draft<'_>, pairs: &[Bytes], only_if_absent: bool) -> Result<Outcome, Stop> {
    let (pairs, _) = pairs.as_chunks::<2>();
    for [key, _] in pairs.iter().filter(|_| only_if_absent) {
        if draft.find(key)?.live.is_some() {
            return Ok(Outcome::Unmet { existed: true });
        }
    }
    for [key, value] in pairs {
        let (value, expiry) = (value.clone(), Lifetime::Forever);
        run_update(draft, key, &Update::Set { value, expiry, when: When::Always, returns_old: false })?;
    }
    Ok(Outcome::Done { existed: false })
}

fn copy(
    draft: &mut Draft<'_>,
    [source, target]: &[Bytes; 2],
    replaces: bool,
    moves: bool,
) -> Result<Outcome, Stop> {
    let mut from = draft.find(source)?;
    let Some(held) = from.live.clone() else { return Ok(Outcome::Unmet { existed: false }) };
    let to = draft.find(target)?;
    let existed = to.live.is_some();
    if existed && !replaces {
        return Ok(Outcome::Unmet { existed: true });
    }
    if source == target {
        return Ok(Outcome::Done { existed });
    }
    if !moves && held.kind != Kind::String {
        let held = copy_of(draft, source)?.ok_or(Stop::Unreadable)?;
        return restore(draft, target, held).map(|()| Outcome::Done { existed });
    }
    draft.write(to, Some((held.kind, held.bytes, held.ends_ms)))?;
    if moves {
        from.set_elements(None); // They are the target's now.
        draft.write(from, None)?;
    }
    Ok(Outcome::Done { existed })
}

fn run_script(
    draft: &mut Draft<'_>,
    script: &Script,
    interpreter: &mut dyn Interpreter,
) -> Result<Outcome, Stop> {
    draft.take_stop();
    draft.begin();
    let room = core::mem::replace(&mut draft.answer_bytes_max, ANSWER_BYTES_MAX);
    let answer = interpreter.run(script, draft);
    draft.answer_bytes_max = room;
    draft.end(answer.is_ok());
    let (Ok(answer) | Err(answer)) = answer;
    draft.take_stop().map_or(Ok(Outcome::Value(Some(answer))), Err)
}
