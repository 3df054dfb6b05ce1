//! What a transaction consists of: calls of commands, and scripts that make such calls.

use super::{ANSWER_BYTES_MAX, Call, Draft, Effect, ITEM_BYTES, Response, Stop};
use crate::base::{DecodeError, Reader, Writer};
use alloc::{boxed::Box, sync::Arc, vec::Vec};
use bytes::Bytes;

/// What a client asks for. All its keys are in one partition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Command {
    /// A command with its arguments.
    Call(Arc<Call>),
    /// Answered by a [`Response::Script`] with what the [`Interpreter`] returns.
    Script(Box<Script>),
    /// Many calls, each with a response of its own.
    Packed(Box<Packed>),
}

/// Calls as they are encoded. They are decoded one by one while they run, so a long `MULTI` takes little more memory than its arguments.
/// They count as writes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Packed {
    /// The first key. The sender has checked that all others may be in one step with it, and that no argument is too long.
    pub key: Bytes,
    /// A key of another slot, if they have any. It is not encoded: only the sender's node checks the slots.
    pub other_key: Option<Bytes>,
    /// Of [`Call::encode`].
    pub bytes: Bytes,
}

impl Packed {
    /// Its calls. Their arguments share its bytes.
    pub fn calls(&self) -> impl Iterator<Item = Result<Call, DecodeError>> {
        let mut r = Reader::within(Some(&self.bytes), &self.bytes);
        core::iter::from_fn(move || (r.remaining() > 0).then(|| Call::decode(&mut r)))
    }
}

/// A call of a script or of a function. The core knows only its keys.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Script {
    /// The keys that it declares.
    pub keys: Vec<Bytes>,
    /// The hash of its text, or the name of the function.
    pub name: Bytes,
    /// It is not encoded with the call: a request carries it once, and only if the proposer may lack it.
    pub text: Bytes,
    /// For the interpreter: for whom, and with which arguments.
    pub words: Vec<Bytes>,
    /// It is refused any write, so it runs without a step. It is encoded with its text.
    pub only_reads: bool,
    /// It has no text: the node that runs it finds the name among its libraries.
    pub is_function: bool,
}

/// Runs scripts. The driver of a shard lends it.
pub trait Interpreter {
    /// Runs a script, and returns its answer. With `Err` its changes are taken back. It ends when the draft's budget does, and
    /// notes that in the draft.
    fn run(&mut self, script: &Script, draft: &mut Draft<'_>) -> Result<Bytes, Bytes>;
}

impl Script {
    /// Whether a request carries its text apart from it, and only if the proposer may lack that.
    pub fn travels_by_name(&self) -> bool {
        !self.only_reads && !self.is_function
    }
}

impl From<Call> for Command {
    #[inline]
    fn from(call: Call) -> Command {
        Command::Call(Arc::new(call))
    }
}

impl Command {
    /// Its call, if it is one.
    #[inline]
    pub fn call(&self) -> Option<&Arc<Call>> {
        if let Command::Call(call) = self { Some(call) } else { None }
    }
    /// The keys that it names.
    #[inline]
    pub fn keys(&self) -> impl Iterator<Item = &Bytes> {
        let declared = match self {
            Command::Call(_) => &[],
            Command::Script(script) => &script.keys[..],
            Command::Packed(packed) => core::slice::from_ref(&packed.key),
        };
        self.call().into_iter().flat_map(|call| call.keys()).chain(declared)
    }
    /// The first of them.
    #[inline]
    pub fn key(&self) -> Option<&Bytes> {
        match self {
            Command::Call(call) => call.key(),
            Command::Script(script) => script.keys.first(),
            Command::Packed(packed) => Some(&packed.key),
        }
    }
    /// About how many bytes it takes in a message.
    #[inline]
    pub fn message_bytes(&self) -> u64 {
        let of = |words: &[Bytes]| words.iter().map(|word| 4 + word.len() as u64).sum::<u64>();
        ITEM_BYTES
            + match self {
                Command::Call(call) => call.message_bytes(),
                Command::Packed(packed) => (packed.key.len() + packed.bytes.len()) as u64,
                Command::Script(script) => {
                    let text_bytes = if script.only_reads { script.text.len() } else { 0 };
                    (script.name.len() + text_bytes) as u64 + of(&script.keys) + of(&script.words)
                }
            }
    }
    /// Whether it may change anything.
    #[inline]
    pub fn may_write(&self) -> bool {
        match self {
            Command::Call(call) => call.effect != Effect::Reads,
            Command::Script(script) => !script.only_reads,
            Command::Packed(_) => true,
        }
    }
    /// Carries it out, unless it is [packed](Packed). Without an interpreter a script stops as if a record were not in memory.
    #[inline]
    pub fn run(
        &self,
        draft: &mut Draft<'_>,
        interpreter: Option<&mut dyn Interpreter>,
    ) -> Result<Response, Stop> {
        let response = match self {
            Command::Call(call) => call.run(draft),
            Command::Packed(_) => Err(Stop::UnknownCommand),
            Command::Script(script) => interpreter
                .map_or(Err(Stop::NotInMemory), |interpreter| run_script(draft, script, interpreter)),
        };
        draft.note(response)
    }
    /// Appends its bytes. On the wire: add, never change.
    pub fn encode(&self, w: &mut Writer<'_>) {
        match self {
            Command::Call(call) => {
                w.u8(0);
                call.encode(w);
            }
            Command::Packed(packed) => {
                w.u8(2);
                w.bytes(&packed.key);
                w.bytes(&packed.bytes);
            }
            Command::Script(script) => {
                w.u8(match (script.is_function, script.only_reads) {
                    (false, false) => 1,
                    (false, true) => 3,
                    (true, false) => 4,
                    (true, true) => 5,
                });
                w.bytes(&script.name);
                if script.only_reads {
                    w.bytes(&script.text);
                }
                [&script.keys, &script.words].into_iter().for_each(|words| encode_words(w, words));
            }
        }
    }
    /// Reads what [`Command::encode`] wrote.
    pub fn decode(r: &mut Reader<'_>) -> Result<Command, DecodeError> {
        match r.u8()? {
            0 => Call::decode(r).map(Command::from),
            tag @ (1 | 3..=5) => {
                let (name, only_reads, is_function) = (r.owned()?, matches!(tag, 3 | 5), tag >= 4);
                let text = if only_reads { r.owned()? } else { Bytes::new() };
                let (keys, words) = (decode_words(r)?, decode_words(r)?);
                Ok(Command::Script(Box::new(Script { keys, name, text, words, only_reads, is_function })))
            }
            2 => {
                Ok(Command::Packed(Box::new(Packed { key: r.owned()?, other_key: None, bytes: r.owned()? })))
            }
            _ => Err(r.error("a call or a script")),
        }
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

fn run_script(
    draft: &mut Draft<'_>,
    script: &Script,
    interpreter: &mut dyn Interpreter,
) -> Result<Response, Stop> {
    draft.take_stop();
    draft.begin();
    let room = core::mem::replace(&mut draft.answer_bytes_max, ANSWER_BYTES_MAX);
    let answer = interpreter.run(script, draft);
    draft.answer_bytes_max = room;
    draft.end(answer.is_ok());
    let (Ok(answer) | Err(answer)) = answer;
    draft.take_stop().map_or(Ok(Response::Script(answer)), Err)
}
