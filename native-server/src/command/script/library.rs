//! The functions for scripts that are written in Rust. `glue.lua` makes the libraries of Redis of them.
//!
//! Lua's limits of time and memory do not reach into Rust, so each function checks them. Any number of values goes in and out as
//! a table with the count in its field `n`, because `mlua` can refer to only some thousands of values at a time.

mod bit;
mod json;
mod json_decoder;
mod msgpack;
mod packing;
mod pattern;
mod random;

use super::convert::message_of;
use super::limits::{begin_long_call, is_late, within_limits};
use super::scripts::name_of;
use crate::command::local::REDIS_VERSION;
use mlua::{FromLua, IntoLua, Lua, LuaString, MultiValue, Result, Table, Value};
use pattern::Capture;

/// All of them, by the names that `glue.lua` uses.
pub fn functions(lua: &Lua) -> Result<Table> {
    let all = lua.create_table()?;
    all.raw_set("version", REDIS_VERSION)?;
    all.raw_set("null", Value::NULL)?;
    all.raw_set("is_late", lua.create_function(|_, ()| Ok(is_late()))?)?;
    let long_call = |_: &Lua, bytes: usize| {
        begin_long_call(bytes);
        within_limits(bytes)
    };
    all.raw_set("begin_long_call", lua.create_function(long_call)?)?;
    all.raw_set("search", lua.create_function(search)?)?;
    let plain_error = |lua: &Lua, problem: Value| match problem {
        Value::Error(error) => message_of(&error).into_lua(lua),
        other => Ok(other),
    };
    all.raw_set("plain_error", lua.create_function(plain_error)?)?;
    let sha1hex = |_: &Lua, text: LuaString| within_limits(0).map(|()| name_of(&text.as_bytes()));
    all.raw_set("sha1hex", lua.create_function(sha1hex)?)?;
    type Settings = (Value, usize, usize, bool, usize, usize);
    let encode = |lua: &Lua, (value, depth, digits, converts, ratio, safe): Settings| {
        lua.create_string(json::encode(&value, depth, &json::Style { digits, converts, ratio, safe })?)
    };
    all.raw_set("encode_json", lua.create_function(encode)?)?;
    let decode =
        |lua: &Lua, (text, depth): (LuaString, usize)| json_decoder::decode(lua, &text.as_bytes(), depth);
    all.raw_set("decode_json", lua.create_function(decode)?)?;
    all.raw_set("pack_msgpack", lua.create_function(msgpack::pack)?)?;
    all.raw_set("unpack_msgpack", lua.create_function(msgpack::unpack)?)?;
    all.raw_set("pack_struct", lua.create_function(packing::pack)?)?;
    all.raw_set("unpack_struct", lua.create_function(packing::unpack)?)?;
    all.raw_set("struct_size", lua.create_function(packing::size)?)?;
    all.raw_set("bit", bit::functions(lua)?)?;
    random::add_functions(lua, &all)?;
    Ok(all)
}

/// Any number of arguments or results, `nil` among them.
pub struct List {
    items: Table,
    count: usize,
}

impl List {
    fn new(lua: &Lua) -> Result<List> {
        Ok(List { items: lua.create_table()?, count: 0 })
    }
    fn push(&mut self, value: impl IntoLua) -> Result<()> {
        self.count += 1;
        self.items.raw_set(self.count, value)
    }
    fn pop(&mut self) -> Result<Value> {
        let last = self.items.raw_get(self.count);
        self.count = self.count.saturating_sub(1);
        last
    }
    /// The values in order.
    pub fn iter(&self) -> impl Iterator<Item = Result<Value>> {
        (1..=self.count).map(|place| self.items.raw_get(place))
    }
}

impl FromLua for List {
    fn from_lua(value: Value, lua: &Lua) -> Result<List> {
        let items = Table::from_lua(value, lua)?;
        Ok(List { count: items.raw_get("n")?, items })
    }
}

impl IntoLua for List {
    fn into_lua(self, _: &Lua) -> Result<Value> {
        self.items.raw_set("n", self.count)?;
        Ok(Value::Table(self.items))
    }
}

/// Where a pattern matches, and what it captures: what `string.find` returns. `from` counts from 1, or from the end if negative.
/// `asker`: as in `glue.lua`.
fn search(
    lua: &Lua,
    (text, pattern, from, is_plain, asker): (LuaString, LuaString, Option<f64>, Value, u8),
) -> Result<MultiValue> {
    let (text, pattern) = (text.as_bytes(), pattern.as_bytes());
    let from = from.unwrap_or(1.0) as i64;
    let from = if from < 0 { from + text.len() as i64 + 1 } else { from };
    let init = usize::try_from(from - 1).unwrap_or(0).min(text.len());
    let is_plain = !matches!(is_plain, Value::Nil | Value::Boolean(false));
    within_limits(0)?;
    let found = match is_plain || asker == 0 && pattern::is_plain(&pattern) {
        true => pattern::find_plain(&text, &pattern, init),
        false => pattern::find(&text, &pattern, init, asker != 2, is_late).map_err(mlua::Error::runtime)?,
    };
    let mut values = MultiValue::new();
    let Some(found) = found else {
        values.push_back(Value::Nil);
        return Ok(values);
    };
    let place = |at: usize| Value::Number(at as f64);
    values.push_back(place(found.from + 1));
    values.push_back(place(found.to));
    for capture in found.captures {
        values.push_back(match capture {
            Capture::Text(from, to) => Value::String(lua.create_string(&text[from..to])?),
            Capture::Place(at) | Capture::Open(at) => place(at + 1),
        });
    }
    Ok(values)
}
