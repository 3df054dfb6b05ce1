//! Runs scripts in Lua 5.1, as Redis does: what they may use, what they return, and how long they may take.
//!
//! Each data thread has a state of its own, in which scripts run one after the other. `glue.lua` keeps them from changing what
//! the next one finds.

use super::Script;
use super::json;
use super::pattern::{self, Capture};
use super::scripts::name_of;
use crate::resp::Replies;
use bytes::Bytes;
use mlua::{
    Function, HookTriggers, Lua, LuaOptions, LuaString, MultiValue, StdLib, Table, Value as LuaValue,
    Variadic, VmState,
};
use std::cell::{Cell, RefCell};
use std::collections::HashMap;
use std::time::{Duration, Instant};

/// Longest time of a run. Other clients of the thread wait meanwhile.
const TIME_MAX: Duration = Duration::from_millis(200);
/// How many instructions run between two looks at the clock.
const LOOK_EVERY: u32 = 200;
/// Most memory of a state.
const MEMORY_MAX: usize = 64 << 20;
/// Most scripts that a state keeps compiled, and the bytes of their texts.
const COMPILED_MAX: usize = 1_000;
const COMPILED_BYTES_MAX: usize = MEMORY_MAX / 16;
/// Deepest nesting of what a script returns.
const DEPTH_MAX: usize = 100;
/// Most bytes of what a script returns.
const ANSWER_BYTES_MAX: usize = 64 << 20;
const LATE: &str = "the script took too long";
const ANSWER_TOO_LONG: &str = "ERR the answer of the script is too long";

/// What a command has answered to a script, or a script to its client.
#[derive(Debug, Clone, PartialEq)]
pub enum Value {
    /// `nil`, `false`.
    Nothing,
    /// A number.
    Integer(i64),
    /// Bytes.
    Bulk(Vec<u8>),
    /// A short text, such as `OK`.
    Status(Vec<u8>),
    /// An error: its code and its text.
    Error(Vec<u8>),
    /// Several of them.
    Array(Vec<Value>),
}

impl Value {
    /// The memory that it holds.
    pub fn held_bytes(&self) -> usize {
        match self {
            Value::Nothing | Value::Integer(_) => 0,
            Value::Bulk(bytes) | Value::Status(bytes) | Value::Error(bytes) => bytes.len(),
            Value::Array(items) => items.iter().map(|item| size_of::<Value>() + item.held_bytes()).sum(),
        }
    }
    /// Appends it for a client.
    pub fn encode(&self, out: &mut Replies<'_>) {
        match self {
            Value::Nothing => out.null(),
            Value::Integer(number) => out.integer(*number),
            Value::Bulk(bytes) => out.bulk(bytes),
            Value::Status(text) => out.simple(&String::from_utf8_lossy(text)),
            Value::Error(text) => {
                let text = String::from_utf8_lossy(text);
                let (code, message) = text.split_once(' ').unwrap_or(("ERR", &text));
                let is_code = !code.is_empty() && code.bytes().all(|byte| byte.is_ascii_uppercase());
                if is_code { out.error(code, message) } else { out.error("ERR", &text) }
            }
            Value::Array(items) => {
                out.array(items.len());
                items.iter().for_each(|item| item.encode(out));
            }
        }
    }
}

/// Reads what a command has answered in RESP2.
pub fn parse_reply(bytes: &[u8]) -> Value {
    let mut rest = bytes;
    read(&mut rest).unwrap_or_else(|| Value::Error(b"ERR internal: an answer that cannot be read".to_vec()))
}

fn read(rest: &mut &[u8]) -> Option<Value> {
    let end = rest.windows(2).position(|two| two == b"\r\n")?;
    let (line, behind) = (&rest[..end], &rest[end + 2..]);
    *rest = behind;
    let (kind, text) = line.split_first()?;
    let number = || std::str::from_utf8(text).ok()?.parse::<i64>().ok();
    Some(match kind {
        b'+' => Value::Status(text.to_vec()),
        b'-' => Value::Error(text.to_vec()),
        b':' => Value::Integer(number()?),
        b'$' | b'*' if number()? < 0 => Value::Nothing,
        b'$' => {
            let length = usize::try_from(number()?).ok()?;
            let bytes = behind.get(..length)?.to_vec();
            *rest = behind.get(length + 2..)?;
            Value::Bulk(bytes)
        }
        b'*' => Value::Array((0..number()?).map(|_| read(rest)).collect::<Option<_>>()?),
        _ => return None,
    })
}

/// A state, and the scripts that it has compiled, by name.
struct Machine {
    lua: Lua,
    compile: Function,
    compiled: HashMap<String, Function>,
    /// Of their texts. They share the memory of the state with the script that runs.
    compiled_bytes: usize,
}

thread_local! {
    static MACHINE: RefCell<Option<Machine>> = const { RefCell::new(None) };
    /// When the time of the script that runs is over.
    static ENDS: Cell<Option<Instant>> = const { Cell::new(None) };
}

fn is_late() -> bool {
    ENDS.get().is_some_and(|ends| ends <= Instant::now())
}

/// For functions of ours that scripts call: fails if the time is over, or if `bytes` are more than a script may have.
fn within_limits(bytes: usize) -> mlua::Result<()> {
    if bytes > MEMORY_MAX {
        return Err(mlua::Error::runtime("not enough memory"));
    }
    if is_late() { Err(mlua::Error::runtime(LATE)) } else { Ok(()) }
}

/// Whether a text is a script, else what is wrong with it.
pub fn check(script: &Script) -> Result<(), String> {
    let answer = with_machine(|machine| match machine.compiled(script)? {
        Ok(_) => Ok(Value::Nothing),
        Err(problem) => Ok(problem),
    });
    if let Value::Error(text) = answer { Err(String::from_utf8_lossy(&text).into_owned()) } else { Ok(()) }
}

/// Runs a script on its keys and arguments. `call` carries out its commands. Also returns whether it was stopped: for it took too
/// long, or more memory than it may.
pub fn run(
    script: &Script,
    keys: &[Bytes],
    arguments: &[Bytes],
    call: &mut dyn FnMut(&[Vec<u8>]) -> Value,
) -> (Value, bool) {
    let mut is_stopped = false;
    let answer = with_machine(|machine| {
        let answer = machine.run(script, keys, arguments, call);
        let is_too_large = match &answer {
            Ok(Value::Error(text)) => {
                text.ends_with(b"not enough memory") || text == ANSWER_TOO_LONG.as_bytes()
            }
            Ok(_) => false,
            Err(_) => true,
        };
        is_stopped = is_late() || is_too_large;
        answer
    });
    (if is_stopped { answer_when_stopped(answer) } else { answer }, is_stopped)
}

/// A script that is stopped writes nothing, so it must not answer as if it had. Its time may end while its answer is copied.
fn answer_when_stopped(answer: Value) -> Value {
    match answer {
        Value::Error(_) => answer,
        _ => Value::Error(format!("ERR {LATE}").into_bytes()),
    }
}

fn with_machine(work: impl FnOnce(&mut Machine) -> mlua::Result<Value>) -> Value {
    MACHINE.with_borrow_mut(|place| {
        let machine = match place.take().map_or_else(Machine::new, Ok) {
            Ok(machine) => place.insert(machine),
            Err(error) => {
                return Value::Error(format!("ERR the script engine does not start: {error}").into_bytes());
            }
        };
        ENDS.set(Some(Instant::now() + TIME_MAX));
        let answer = work(machine);
        // After such an end nothing is known of the state.
        let is_spent = is_late() || machine.lua.used_memory() > MEMORY_MAX / 2;
        ENDS.set(None);
        if is_spent {
            *place = None;
        }
        answer.unwrap_or_else(|error| Value::Error(format!("ERR {error}").into_bytes()))
    })
}

impl Machine {
    fn new() -> mlua::Result<Machine> {
        let lua = Lua::new_with(StdLib::TABLE | StdLib::STRING | StdLib::MATH, LuaOptions::default())?;
        lua.set_memory_limit(MEMORY_MAX)?;
        let look = |_: &Lua, _: &mlua::debug::Debug<'_>| match is_late() {
            true => Err(mlua::Error::runtime(LATE)),
            false => Ok(VmState::Continue),
        };
        lua.set_hook(HookTriggers::new().every_nth_instruction(LOOK_EVERY), look)?;
        let late = lua.create_function(|_, ()| Ok(is_late()))?;
        let search = lua.create_function(search)?;
        let sha1hex = lua.create_function(|_, text: LuaString| {
            within_limits(0)?;
            Ok(name_of(&text.as_bytes()))
        })?;
        type Settings = (LuaValue, usize, usize, bool, usize, usize);
        let encode = lua.create_function(|lua, settings: Settings| {
            let (value, depth, digits, converts, ratio, safe) = settings;
            let style = json::Style { digits, converts, ratio, safe, check: within_limits };
            lua.create_string(json::encode(&value, depth, &style)?)
        })?;
        let decode = lua.create_function(|lua, (text, depth): (LuaString, usize)| {
            json::decode(lua, &text.as_bytes(), depth, within_limits)
        })?;
        let glue = lua.load(include_str!("glue.lua")).set_name("=glue");
        let compile = glue.call((late, search, sha1hex, encode, decode, LuaValue::NULL))?;
        Ok(Machine { lua, compile, compiled: HashMap::new(), compiled_bytes: 0 })
    }
    /// What runs a script, or why it is none.
    fn compiled(&mut self, script: &Script) -> mlua::Result<Result<Function, Value>> {
        if let Some(body) = self.compiled.get(&script.name) {
            return Ok(Ok(body.clone()));
        }
        let text = self.lua.create_string(script.code())?;
        let (body, problem): (Option<Function>, Option<String>) = self.compile.call(text)?;
        let Some(body) = body else {
            let text = format!("ERR Error compiling script: {}", problem.unwrap_or_default());
            return Ok(Err(Value::Error(text.into_bytes())));
        };
        if self.compiled.len() >= COMPILED_MAX || self.compiled_bytes + script.text.len() > COMPILED_BYTES_MAX
        {
            self.compiled.clear();
            self.compiled_bytes = 0;
        }
        self.compiled_bytes += script.text.len();
        self.compiled.insert(script.name.clone(), body.clone());
        Ok(Ok(body))
    }
    fn run(
        &mut self,
        script: &Script,
        keys: &[Bytes],
        arguments: &[Bytes],
        call: &mut dyn FnMut(&[Vec<u8>]) -> Value,
    ) -> mlua::Result<Value> {
        let body = match self.compiled(script)? {
            Ok(body) => body,
            Err(problem) => return Ok(problem),
        };
        let list = |items: &[Bytes]| {
            let table = self.lua.create_table()?;
            for (index, item) in items.iter().enumerate() {
                table.raw_set(index + 1, self.lua.create_string(item)?)?;
            }
            Ok::<Table, mlua::Error>(table)
        };
        let (keys, arguments) = (list(keys)?, list(arguments)?);
        let (is_done, value): (bool, LuaValue) = self.lua.scope(|scope| {
            let call = scope.create_function_mut(|lua, words: Variadic<LuaValue>| {
                // One long text may be given many times.
                within_limits(
                    words.iter().filter_map(LuaValue::as_string).map(|text| text.as_bytes().len()).sum(),
                )?;
                let answer = match words.iter().map(word_of).collect::<Option<Vec<_>>>() {
                    Some(words) if !words.is_empty() => call(&words),
                    _ => Value::Error(
                        b"ERR Lua redis lib command arguments must be strings or integers".to_vec(),
                    ),
                };
                to_lua(lua, &answer)
            })?;
            body.call((keys, arguments, call))
        })?;
        Ok(if is_done { answer_of(&value) } else { problem_of(&value) })
    }
}

/// Where a pattern matches, and what it captures: what `string.find` returns. `from` counts from 1, or from the end if negative.
/// `asker`: as in `glue.lua`.
fn search(
    lua: &Lua,
    (text, pattern, from, is_plain, asker): (LuaString, LuaString, Option<f64>, LuaValue, u8),
) -> mlua::Result<MultiValue> {
    let (text, pattern) = (text.as_bytes(), pattern.as_bytes());
    let from = from.unwrap_or(1.0) as i64;
    let from = if from < 0 { from + text.len() as i64 + 1 } else { from };
    let init = usize::try_from(from - 1).unwrap_or(0).min(text.len());
    let is_plain = !matches!(is_plain, LuaValue::Nil | LuaValue::Boolean(false));
    within_limits(0)?;
    let found = match is_plain || asker == 0 && pattern::is_plain(&pattern) {
        true => pattern::find_plain(&text, &pattern, init),
        false => pattern::find(&text, &pattern, init, asker != 2, is_late).map_err(mlua::Error::runtime)?,
    };
    let mut values = MultiValue::new();
    let Some(found) = found else {
        values.push_back(LuaValue::Nil);
        return Ok(values);
    };
    let place = |at: usize| LuaValue::Number(at as f64);
    values.push_back(place(found.from + 1));
    values.push_back(place(found.to));
    for capture in found.captures {
        values.push_back(match capture {
            Capture::Text(from, to) => LuaValue::String(lua.create_string(&text[from..to])?),
            Capture::Place(at) | Capture::Open(at) => place(at + 1),
        });
    }
    Ok(values)
}

/// An argument of `redis.call`.
fn word_of(value: &LuaValue) -> Option<Vec<u8>> {
    match value {
        LuaValue::String(text) => Some(text.as_bytes().to_vec()),
        LuaValue::Integer(number) => Some(number.to_string().into_bytes()),
        LuaValue::Number(number) => Some(number_text(*number).into_bytes()),
        _ => None,
    }
}

/// A number as Redis writes it: the shortest text that reads back as the same one.
fn number_text(number: f64) -> String {
    if number as i64 as f64 == number {
        return (number as i64).to_string();
    }
    let text = format!("{number:e}");
    let Some((mantissa, exponent)) = text.split_once('e') else { return text };
    let exponent: i32 = exponent.parse().unwrap_or_default();
    let digits = mantissa.bytes().filter(u8::is_ascii_digit).count() as i32;
    let last = exponent + 1 - digits;
    let is_plain = if last >= 0 { exponent < digits + 7 } else { last > -7 || exponent.abs() < 4 };
    if is_plain {
        return number.to_string();
    }
    format!("{mantissa}e{}{}", if exponent < 0 { '-' } else { '+' }, exponent.abs())
}

fn to_lua(lua: &Lua, answer: &Value) -> mlua::Result<LuaValue> {
    let field = |name: &str, text: &[u8]| {
        let table = lua.create_table()?;
        table.raw_set(name, lua.create_string(text)?)?;
        Ok(LuaValue::Table(table))
    };
    match answer {
        Value::Nothing => Ok(LuaValue::Boolean(false)),
        Value::Integer(number) => Ok(LuaValue::Number(*number as f64)),
        Value::Bulk(bytes) => lua.create_string(bytes).map(LuaValue::String),
        Value::Status(text) => field("ok", text),
        Value::Error(text) => field("err", text),
        Value::Array(items) => {
            let table = lua.create_table()?;
            for (index, item) in items.iter().enumerate() {
                table.raw_set(index + 1, to_lua(lua, item)?)?;
            }
            Ok(LuaValue::Table(table))
        }
    }
}

/// What a script returns, as Redis turns it into an answer.
fn answer_of(value: &LuaValue) -> Value {
    let mut room = ANSWER_BYTES_MAX;
    from_lua(value, DEPTH_MAX, &mut room).unwrap_or_else(|why| Value::Error(why.as_bytes().to_vec()))
}

/// `room`: how many bytes more the answer may have. A table may name one text many times.
fn from_lua(value: &LuaValue, depth: usize, room: &mut usize) -> Result<Value, &'static str> {
    let size = 16 + if let LuaValue::String(text) = value { text.as_bytes().len() } else { 0 };
    *room = room.checked_sub(size).filter(|_| !is_late()).ok_or(ANSWER_TOO_LONG)?;
    Ok(match value {
        LuaValue::Boolean(true) => Value::Integer(1),
        LuaValue::Integer(number) => Value::Integer(*number),
        LuaValue::Number(number) => Value::Integer(*number as i64),
        LuaValue::String(text) => Value::Bulk(text.as_bytes().to_vec()),
        LuaValue::Table(table) => {
            let field = |name: &str| table.raw_get::<Option<LuaString>>(name).ok().flatten();
            if let Some(text) = field("err") {
                return Ok(Value::Error(text.as_bytes().to_vec()));
            }
            if let Some(text) = field("ok") {
                return Ok(Value::Status(text.as_bytes().to_vec()));
            }
            if let Ok(Some(number)) = table.raw_get::<Option<f64>>("double") {
                return Ok(Value::Bulk(number_text(number).into_bytes()));
            }
            if depth == 0 {
                return Err("ERR the answer of the script is nested too deeply");
            }
            let items =
                (1..).map_while(|index| table.raw_get(index).ok().filter(|item| *item != LuaValue::Nil));
            Value::Array(items.map(|item| from_lua(&item, depth - 1, room)).collect::<Result<_, _>>()?)
        }
        _ => Value::Nothing,
    })
}

/// The error with which a script has ended.
fn problem_of(value: &LuaValue) -> Value {
    match value {
        LuaValue::Table(_) => match answer_of(value) {
            error @ Value::Error(_) => error,
            _ => Value::Error(b"ERR the script ended with an error".to_vec()),
        },
        LuaValue::String(text) => Value::Error([b"ERR ", &text.as_bytes()[..]].concat()),
        LuaValue::Error(error) => {
            // Behind the first line is where in the script and in this file.
            let text = error.to_string();
            let line = text.lines().next().unwrap_or_default().trim_start_matches("runtime error: ");
            Value::Error(format!("ERR {line}").into_bytes())
        }
        _ => Value::Error(b"ERR the script ended with an error".to_vec()),
    }
}

#[cfg(test)]
mod tests;
