//! One call of a script, and the commands that it sends to the copy of its key.

use super::super::arguments::is;
use super::super::plan::plan_for_script;
use super::super::{Moment, find, rights};
use super::limits::MEMORY_MAX;
use super::value::Value;
use super::{Script, lua};
use crate::access::User;
use crate::resp::{Protocol, Replies};
use bytes::Bytes;
use kvorum_core::data::Draft;
use std::sync::Arc;

/// What a script hears, and its client, that asks for another key than the one it has declared.
const UNDECLARED: &str =
    "ERR Script attempted to access a non local key: a script can use only the key that it declares";

/// A script with its key and its arguments.
#[derive(Debug)]
pub struct Call {
    pub(super) script: Arc<Script>,
    /// It was declared read-only.
    pub(super) is_read_only: bool,
    /// The user whose rights its commands need, unless that has all. The key was checked with the call.
    pub(super) user: Option<Arc<User>>,
    pub(super) key: Option<Bytes>,
    pub(super) arguments: Vec<Bytes>,
}

impl Call {
    /// Runs it on a copy of its key. If it ends with an error, the copy keeps what it has written, as in Redis. If it is stopped,
    /// the copy is as before.
    pub(super) fn run(&self, draft: &mut Option<Draft>, now_ms: u64) -> Value {
        let own = draft.clone().filter(|_| self.key.is_some());
        let mut commands = Commands { call: self, draft: own, now_ms, has_used_other_key: false };
        let mut answer = |words: &[Vec<u8>], protocol| commands.answer(words, protocol);
        let (answer, is_stopped) = lua::run(&self.script, self.key.as_slice(), &self.arguments, &mut answer);
        if commands.has_used_other_key {
            return Value::Error(UNDECLARED.into());
        }
        if !is_stopped && commands.draft.is_some() {
            *draft = commands.draft;
        }
        answer
    }
}

struct Commands<'a> {
    call: &'a Call,
    draft: Option<Draft>,
    now_ms: u64,
    has_used_other_key: bool,
}

impl Commands<'_> {
    fn answer(&mut self, words: &[Vec<u8>], protocol: Protocol) -> Value {
        if self.call.is_read_only && is_write(words) {
            return Value::Error(b"ERR Write commands are not allowed from read-only scripts.".to_vec());
        }
        if let Some(Err(error)) =
            self.call.user.as_ref().map(|user| rights::permit_named(user, &name_of(words)))
        {
            return Value::Error(format!("{} {}", error.code, error.message).into());
        }
        match words {
            [name] if is(name, "time") => {
                let text = |number: u64| Value::Bulk(number.to_string().into_bytes());
                Value::Array(vec![text(self.now_ms / 1_000), text(self.now_ms % 1_000 * 1_000)])
            }
            [name] if is(name, "ping") => Value::Status(b"PONG".to_vec()),
            [name, text] if is(name, "ping") || is(name, "echo") => Value::Bulk(text.clone()),
            _ => self.answer_from_draft(words, protocol),
        }
    }
    fn answer_from_draft(&mut self, words: &[Vec<u8>], protocol: Protocol) -> Value {
        let (draft, op, answer) = match (plan_for_script(words, self.now_ms), &mut self.draft) {
            (Err(error), _) => return Value::Error(format!("{} {}", error.code, error.message).into()),
            (Ok(Some((op, answer))), Some(draft)) if op.key() == Some(draft.key()) => (draft, op, answer),
            _ => {
                self.has_used_other_key = true;
                return Value::Error(UNDECLARED.into());
            }
        };
        let (reply, moment) = (draft.ask(op), Moment { now_ms: self.now_ms, lineage: 0 });
        if answer.bytes(&reply, moment) > MEMORY_MAX {
            return Value::Error(b"ERR the values total more than 64 MiB: not enough memory".to_vec());
        }
        let mut bytes = Vec::new();
        answer.encode(&reply, moment, None, &mut Replies::new(&mut bytes, protocol));
        Value::parse(&bytes)
    }
}

/// The name of a command as rights have it. `OBJECT` is the only one with subcommands that scripts can call.
fn name_of(words: &[Vec<u8>]) -> Vec<u8> {
    match words {
        [name, _, ..] if is(name, "object") => words[..2].join(&b'|'),
        _ => words.first().cloned().unwrap_or_default(),
    }
}

fn is_write(words: &[Vec<u8>]) -> bool {
    words.first().and_then(|name| find(name)).is_some_and(|spec| spec.has_flag("write"))
}
