//! Converts between values of Lua and of the Redis protocol, as Redis does.

use super::limits::{is_late, within_limits};
use super::value::Value;
use crate::resp::{Protocol, double_text};
use bytes::Bytes;
use kvorum_core::command::in_protocol;
use kvorum_core::value::{Item, Response};
use mlua::{Lua, LuaString, Table, Value as LuaValue};

/// Room for the arguments of a usual command.
const WORDS_BYTES: usize = 256;
/// Deepest nesting of what a script returns.
const DEPTH_MAX: usize = 100;
/// Most bytes of what a script returns.
const ANSWER_BYTES_MAX: usize = 64 << 20;
pub const ANSWER_TOO_LONG: &str = "ERR the answer of the script is too long";

/// The first `count` values of a table as the arguments of `redis.call`; `None` if there are none, or one is neither a string nor a number.
pub fn words_of(arguments: &Table, count: usize) -> mlua::Result<Option<Vec<Bytes>>> {
    let (mut all, mut lengths) = (Vec::with_capacity(WORDS_BYTES), Vec::with_capacity(count));
    for place in 1..=count {
        let start = all.len();
        match arguments.raw_get(place)? {
            LuaValue::String(text) => all.extend_from_slice(&text.as_bytes()),
            LuaValue::Integer(number) => all.extend_from_slice(number.to_string().as_bytes()),
            LuaValue::Number(number) => all.extend_from_slice(double_text(number).as_bytes()),
            _ => return Ok(None),
        }
        lengths.push(all.len() - start);
        // One long text may be given many times.
        if all.len() > WORDS_BYTES || place == count {
            within_limits(all.len())?;
        }
    }
    let mut all = Bytes::from(all);
    Ok((count > 0).then(|| lengths.into_iter().map(|length| all.split_to(length)).collect()))
}

/// The answer of a command, for a script that has chosen `protocol`.
pub fn to_lua(lua: &Lua, response: &Response, protocol: Protocol) -> mlua::Result<LuaValue> {
    next_value(lua, &mut response.items().filter_map(|item| in_protocol(item, protocol)), protocol)
}

/// Takes an item, with its parts if it is an aggregate.
fn next_value<'a>(
    lua: &Lua,
    items: &mut impl Iterator<Item = Item<'a>>,
    protocol: Protocol,
) -> mlua::Result<LuaValue> {
    let text = |bytes: &[u8]| lua.create_string(bytes).map(LuaValue::String);
    let field = |name: &str, value: LuaValue| lua.create_table_from([(name, value)]).map(LuaValue::Table);
    let (item, mut next) = (items.next(), || next_value(lua, items, protocol));
    match item {
        Some(Item::Integer(number)) => Ok(LuaValue::Number(number as f64)),
        Some(Item::Bulk(bytes)) => text(bytes),
        Some(Item::Ok) => field("ok", text(b"OK")?),
        Some(Item::Status(status)) => field("ok", text(status)?),
        Some(Item::Error(error)) => field("err", text(error)?),
        Some(Item::Double(bits)) => field("double", LuaValue::Number(f64::from_bits(bits))),
        Some(Item::DoubleText(bits)) => text(double_text(f64::from_bits(bits)).as_bytes()),
        Some(Item::Decimal(digits)) => {
            field("double", String::from_utf8_lossy(digits).parse().map_or(LuaValue::Nil, LuaValue::Number))
        }
        Some(Item::Array(count)) => {
            let table = lua.create_table()?;
            (1..=count).try_for_each(|index| table.raw_set(index, next()?))?;
            Ok(LuaValue::Table(table))
        }
        Some(Item::Map(count)) => {
            let table = lua.create_table()?;
            (0..count).try_for_each(|_| table.raw_set(next()?, next()?))?;
            field("map", LuaValue::Table(table))
        }
        Some(Item::Set(count)) => {
            let table = lua.create_table()?;
            (0..count).try_for_each(|_| table.raw_set(next()?, true))?;
            field("set", LuaValue::Table(table))
        }
        // Null. No protocol has the other items.
        _ if protocol == Protocol::V3 => Ok(LuaValue::Nil),
        _ => Ok(LuaValue::Boolean(false)),
    }
}

/// What a script returns that has chosen `protocol`.
pub fn answer_of(value: &LuaValue, protocol: Protocol) -> Value {
    let mut answer = AnswerBuilder { protocol, room_bytes: ANSWER_BYTES_MAX };
    answer.value(value, DEPTH_MAX).unwrap_or_else(|why| Value::Error(why.into()))
}

struct AnswerBuilder {
    protocol: Protocol,
    /// How many bytes more the answer may have. A table may name one text many times.
    room_bytes: usize,
}

type Built<T> = Result<T, &'static str>;

impl AnswerBuilder {
    fn take_room(&mut self, bytes: usize) -> Built<()> {
        self.room_bytes = self.room_bytes.checked_sub(bytes).filter(|_| !is_late()).ok_or(ANSWER_TOO_LONG)?;
        Ok(())
    }
    fn text(&mut self, text: &LuaString) -> Built<Vec<u8>> {
        self.take_room(text.as_bytes().len())?;
        Ok(text.as_bytes().to_vec())
    }
    fn value(&mut self, value: &LuaValue, depth: usize) -> Built<Value> {
        self.take_room(16)?;
        Ok(match value {
            LuaValue::Boolean(is) if self.protocol == Protocol::V3 => Value::Boolean(*is),
            LuaValue::Boolean(true) => Value::Integer(1),
            LuaValue::Integer(number) => Value::Integer(*number),
            LuaValue::Number(number) => Value::Integer(*number as i64),
            LuaValue::String(text) => Value::Bulk(self.text(text)?),
            LuaValue::Table(table) => self.table(table, depth)?,
            _ => Value::Nothing,
        })
    }
    /// A table is an array, unless it has a field that names another type.
    fn table(&mut self, table: &Table, depth: usize) -> Built<Value> {
        let field = |table: &Table, name: &str| table.raw_get(name).unwrap_or(LuaValue::Nil);
        let text = |table: &Table, name: &str| table.raw_get::<Option<LuaString>>(name).ok().flatten();
        if let Some(error) = text(table, "err") {
            return self.text(&error).map(Value::Error);
        }
        if let Some(status) = text(table, "ok") {
            return self.text(&status).map(Value::Status);
        }
        if let Ok(Some(number)) = table.raw_get::<Option<f64>>("double") {
            return Ok(Value::Double(double_text(number)));
        }
        if let LuaValue::String(digits) = field(table, "big_number") {
            return self.text(&digits).map(Value::BigNumber);
        }
        if let LuaValue::Table(verbatim) = field(table, "verbatim_string")
            && let (Some(format), Some(string)) = (text(&verbatim, "format"), text(&verbatim, "string"))
        {
            let mut head = self.text(&format)?;
            head.resize(3, b' ');
            return Ok(Value::Verbatim([head, vec![b':'], self.text(&string)?].concat()));
        }
        let depth = depth.checked_sub(1).ok_or("ERR the answer of the script is nested too deeply")?;
        let mut items = Vec::new();
        if let LuaValue::Table(map) = field(table, "map") {
            for (name, value) in map.pairs::<LuaValue, LuaValue>().map_while(Result::ok) {
                items.extend([self.value(&name, depth)?, self.value(&value, depth)?]);
            }
            return Ok(Value::Map(items));
        }
        if let LuaValue::Table(set) = field(table, "set") {
            for (member, _) in set.pairs::<LuaValue, LuaValue>().map_while(Result::ok) {
                items.push(self.value(&member, depth)?);
            }
            return Ok(Value::Set(items));
        }
        for item in (1..).map_while(|index| table.raw_get(index).ok().filter(|item| *item != LuaValue::Nil)) {
            items.push(self.value(&item, depth)?);
        }
        Ok(Value::Array(items))
    }
}

/// The message of an error of one of our functions, without the stack trace behind it.
pub fn message_of(error: &mlua::Error) -> String {
    match error {
        mlua::Error::CallbackError { cause, .. } => message_of(cause),
        mlua::Error::RuntimeError(text) | mlua::Error::MemoryError(text) => {
            text.lines().next().unwrap_or_default().to_owned()
        }
        _ => error.to_string(),
    }
}

/// The error with which a script has ended.
pub fn problem_of(value: &LuaValue) -> Value {
    match value {
        LuaValue::String(text) => Value::Error([b"ERR ", &text.as_bytes()[..]].concat()),
        LuaValue::Error(error) => Value::Error(format!("ERR {}", message_of(error)).into_bytes()),
        _ => match answer_of(value, Protocol::V2) {
            error @ Value::Error(_) => error,
            _ => Value::Error(b"ERR the script ended with an error".to_vec()),
        },
    }
}
