//! `EVAL` and its kin: runs a Lua script on one key of a strong keyspace, as one step.
//!
//! The script works on a copy of the key. What it has made of it is written if the key is still as it was, else the script runs
//! again on a new copy. So nothing is replicated but the outcome. Scripts of one key follow each other without waiting (`speculation`).

mod json;
mod lua;
mod pattern;
mod scripts;
mod speculation;

pub use lua::{Value, parse_reply};
pub use scripts::{Script, Scripts};

use speculation::{Speculation, Step};

use super::arguments::{CommandError, err, integer, is, syntax, unknown_subcommand};
use super::plan::plan_for_script;
use super::{Moment, NodeFacts, Plan, Session, Spec, Task, TaskKind, Verb, find, rights, strong};
use crate::access::User;
use crate::resp::{Args, Protocol, Replies};
use bytes::Bytes;
use kvorum_core::base::KeyspaceId;
use kvorum_core::data::{Draft, Found, Op, Refusal, Reply};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// A larger answer is kept only if the client has room for it.
const SMALL_ANSWER_BYTES: usize = 256;

/// A script that a client has called.
#[derive(Debug)]
pub struct Run {
    script: Arc<Script>,
    /// It was declared read-only.
    is_read_only: bool,
    /// The user whose rights its commands need, unless that has all. The key was checked with the call.
    user: Option<Arc<User>>,
    key: Option<Bytes>,
    arguments: Vec<Bytes>,
    now_ms: u64,
    bytes_max: u32,
    /// It is not begun again later than this.
    until: Instant,
    keyspace: KeyspaceId,
    /// The line from whose end it went on, if it has not read the key itself.
    line: Option<u64>,
    /// What it has made of the key, until that is written.
    step: Option<Step>,
    /// It must read the key itself.
    is_wary: bool,
    state: State,
    answer: Value,
    /// The memory of `answer`.
    answer_bytes: usize,
    /// It is not known yet whether there is room for `answer`. Nothing is written until then.
    is_unjudged: bool,
    /// When a run was discarded for lack of room. The wait for that does not count toward `until`.
    discarded_at: Option<Instant>,
}

#[derive(Debug, PartialEq, Eq)]
enum State {
    /// The key is to be read.
    Begins,
    /// An answer is awaited.
    Waits,
    /// This is to be written.
    Writes(Option<Op>),
    Done,
}

/// `EVAL`, `EVALSHA` and `SCRIPT`.
pub fn plan(
    spec: &'static Spec,
    args: Args<'_>,
    session: &Session,
    node: &dyn NodeFacts,
    now_ms: u64,
    out: &mut Replies<'_>,
) -> Result<Plan, CommandError> {
    let scripts = Scripts::of_process();
    if spec.verb == Verb::Script {
        scripts_command(spec, args, scripts, out)?;
        return Ok(Plan::Answered);
    }
    let count = integer(args.get(2))?;
    let keys = usize::try_from(count).map_err(|_| err("Number of keys can't be negative"))?;
    if keys > args.len() - 3 {
        return Err(err("Number of keys can't be greater than number of args"));
    }
    if keys > 1 {
        return Err(err("not done: a script can use at most one key, because keys live on different nodes"));
    }
    let only_reads = matches!(spec.verb, Verb::EvalRo | Verb::EvalShaRo);
    if keys == 1 && !only_reads {
        strong::needs_strong(strong::is_strong(session, node))?;
    }
    let script = match spec.verb {
        Verb::Eval | Verb::EvalRo => scripts.load(args.get(1), false)?,
        _ => scripts.get(args.get(1)).ok_or(CommandError {
            code: "NOSCRIPT",
            message: "No matching script. Please use EVAL.".into(),
        })?,
    };
    let run = Run {
        is_read_only: only_reads || script.is_read_only()?,
        script,
        user: session.login().filter(|_| session.is_restricted()).map(|login| login.user.clone()),
        key: (keys == 1).then(|| Bytes::copy_from_slice(args.get(3))),
        arguments: args.from(3 + keys).iter().map(Bytes::copy_from_slice).collect(),
        now_ms,
        bytes_max: crate::resp::Limits::default().bulk_bytes_max,
        until: Instant::now() + Duration::from_micros(node.settings().tuning.request_time().0),
        keyspace: session.keyspace,
        line: None,
        step: None,
        is_wary: false,
        state: State::Begins,
        answer: Value::Nothing,
        answer_bytes: 0,
        is_unjudged: false,
        discarded_at: None,
    };
    Ok(Plan::Run(Box::new(Task::new(TaskKind::Script(Box::new(run))))))
}

fn scripts_command(
    spec: &Spec,
    args: Args<'_>,
    scripts: &Scripts,
    out: &mut Replies<'_>,
) -> Result<(), CommandError> {
    match args.get(1) {
        word if is(word, "load") && args.len() == 3 => {
            let script = scripts.load(args.get(2), false)?;
            script.is_read_only()?;
            lua::check(&script).map_err(|why| err(why.trim_start_matches("ERR ").to_owned()))?;
            out.bulk(scripts.load(args.get(2), true)?.name.as_bytes());
        }
        word if is(word, "exists") && args.len() > 2 => {
            out.array(args.len() - 2);
            args.from(2).iter().for_each(|name| out.integer(i64::from(scripts.get(name).is_some())));
        }
        word if is(word, "flush") => {
            let option = args.get(2);
            if args.len() > 3 || (args.len() == 3 && !is(option, "async") && !is(option, "sync")) {
                return Err(syntax());
            }
            scripts.clear();
            out.ok();
        }
        _ => return Err(unknown_subcommand(spec, args)),
    }
    Ok(())
}

impl Run {
    /// Memory of its answer, once that is kept.
    pub fn answer_bytes(&self) -> usize {
        if self.is_unjudged { 0 } else { self.answer_bytes }
    }
    /// Memory of an answer that waits for [`Run::judge`].
    pub fn unjudged_bytes(&self) -> Option<usize> {
        self.is_unjudged.then_some(self.answer_bytes)
    }
    /// Keeps the answer, or discards the run so that the script runs again.
    pub fn judge(&mut self, is_kept: bool) {
        self.is_unjudged = false;
        if !is_kept {
            self.set_answer(Value::Nothing);
            (self.step, self.state, self.discarded_at) = (None, State::Begins, Some(Instant::now()));
        }
    }
    fn set_answer(&mut self, answer: Value) {
        self.answer_bytes = answer.held_bytes();
        self.is_unjudged = self.answer_bytes > SMALL_ANSWER_BYTES;
        self.answer = answer;
    }
    /// What to ask next.
    pub fn pull(&mut self) -> Option<(u32, Op)> {
        if self.is_unjudged {
            return None;
        }
        if let Some(waited) = self.discarded_at.take().map(|at| at.elapsed()) {
            self.until += waited;
            self.now_ms += waited.as_millis() as u64;
        }
        match std::mem::replace(&mut self.state, State::Waits) {
            State::Begins => {
                let Some(key) = self.key.clone() else {
                    self.run(None);
                    return None;
                };
                let latest = Speculation::of_process().latest(self.keyspace, &key).filter(|_| !self.is_wary);
                let Some((line, held)) = latest else { return Some((0, Op::Get { key, r: None })) };
                self.line = Some(line);
                self.run(Some(held));
                if self.state == State::Done {
                    // It has only read, and what it has read may never be written.
                    self.set_answer(Value::Nothing);
                    (self.is_wary, self.state) = (true, State::Waits);
                    return Some((0, Op::Get { key, r: None }));
                }
                self.pull()
            }
            State::Writes(op) => op.map(|op| (1, op)),
            state => {
                self.state = state;
                None
            }
        }
    }
    /// Takes a reply that is no refusal. `Err`: others change the key too often.
    pub fn on_reply(&mut self, reply: &Reply, moment: Moment) -> Result<(), Refusal> {
        match reply {
            Reply::Read(read) => {
                (self.now_ms, self.line) = (moment.now_ms, None);
                self.run(Some(Found::of(read.cell.as_ref(), moment.now_ms)));
            }
            Reply::Together(None) => {
                self.step = None;
                self.set_answer(Value::Nothing);
                if self.until <= Instant::now() {
                    return Err(Refusal::TryAgain(
                        "the script could not commit, because other clients keep changing its key",
                    ));
                }
                (self.now_ms, self.is_wary, self.state) = (moment.now_ms, false, State::Begins);
            }
            _ => {
                if let Some(step) = self.step.take() {
                    step.end();
                }
                self.state = State::Done;
            }
        }
        Ok(())
    }
    /// Runs it on what the key holds; `None` if it has declared none.
    fn run(&mut self, held: Option<Option<Found>>) {
        let (now_ms, key) = (self.now_ms, self.key.clone());
        let draft = |held| Draft::new(key.clone().unwrap_or_default(), held, now_ms, self.bytes_max);
        let (mut draft, mut is_astray) = (held.map(draft), false);
        let mut call = |words: &[Vec<u8>]| {
            if self.is_read_only && is_write(words) {
                return Value::Error(b"ERR Write commands are not allowed from read-only scripts.".to_vec());
            }
            if let Some(Err(error)) =
                self.user.as_ref().map(|user| rights::permit_named(user, &name_of(words)))
            {
                return Value::Error(format!("{} {}", error.code, error.message).into());
            }
            call(words, &mut draft, now_ms, &mut is_astray)
        };
        let (answer, is_stopped) = lua::run(&self.script, key.as_slice(), &self.arguments, &mut call);
        self.set_answer(answer);
        // One that ends with an error has written what it wrote before that, as in Redis; one that is stopped has not.
        let change = draft.filter(|_| !is_stopped && !is_astray).and_then(|draft| draft.change());
        let Some((held, op)) = change else {
            if is_astray {
                self.set_answer(Value::Error(ASTRAY.into()));
            }
            self.state = State::Done;
            return;
        };
        self.step = key.and_then(|key| Speculation::of_process().go_on(self.keyspace, &key, self.line, held));
        self.state = State::Writes(Some(op));
    }
    /// Appends what the script has returned.
    pub fn encode(&self, out: &mut Replies<'_>) {
        self.answer.encode(out);
    }
}

/// What a script hears, and its client, that asks for another key than the one it has declared.
const ASTRAY: &str =
    "ERR Script attempted to access a non local key: a script can use only the key that it declares";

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

/// A command of a script.
fn call(words: &[Vec<u8>], draft: &mut Option<Draft>, now_ms: u64, is_astray: &mut bool) -> Value {
    let is_named = |name: &str| words.first().is_some_and(|word| is(word, name));
    match words {
        [_] if is_named("time") => {
            let text = |number: u64| Value::Bulk(number.to_string().into_bytes());
            return Value::Array(vec![text(now_ms / 1_000), text(now_ms % 1_000 * 1_000)]);
        }
        [_] if is_named("ping") => return Value::Status(b"PONG".to_vec()),
        [_, text] if is_named("ping") || is_named("echo") => return Value::Bulk(text.clone()),
        _ => {}
    }
    // What names keys one after the other is carried out one by one: all of them have to be the declared one.
    let mut each = |name: &str, words: &[Vec<u8>]| {
        let words: Vec<Vec<u8>> = [name.as_bytes()]
            .into_iter()
            .chain(words.iter().map(Vec::as_slice))
            .map(<[u8]>::to_vec)
            .collect();
        call(&words, draft, now_ms, is_astray)
    };
    if words.len() > 1 && is_named("mget") {
        return Value::Array(words[1..].iter().map(|key| each("get", std::slice::from_ref(key))).collect());
    }
    if words.len() > 1 && words.len() % 2 == 1 && is_named("mset") {
        let set = words[1..].chunks(2).map(|pair| each("set", pair));
        return set.last().unwrap_or(Value::Nothing);
    }
    for name in ["del", "unlink", "exists", "touch"] {
        if words.len() > 2 && is_named(name) {
            let answer = words[1..].iter().map(|key| each(name, std::slice::from_ref(key)));
            let count = |answer| if let Value::Integer(count) = answer { count } else { 0 };
            return Value::Integer(answer.map(count).sum());
        }
    }
    let mut bytes = Vec::new();
    let mut out = Replies::new(&mut bytes, Protocol::V2);
    let planned = plan_for_script(words, now_ms).map(|(op, answer)| match draft {
        Some(draft) if op.key() == Some(draft.key()) => Some((draft.ask(op), answer)),
        _ => None,
    });
    match planned {
        Ok(None) => {
            *is_astray = true;
            return Value::Error(ASTRAY.into());
        }
        Ok(Some((reply, answer))) => answer.encode(&reply, Moment { now_ms, lineage: 0 }, None, &mut out),
        Err(error) => out.error(error.code, &error.message),
    }
    parse_reply(&bytes)
}
