//! The library `bit`: operations on signed numbers of 32 bits.
//!
//! Source: the manual of Lua BitOp 1.0.2.

use mlua::{Error, FromLua, Lua, Result, Table, Value, Variadic};

/// An argument: a number that is rounded and taken modulo 2³².
#[derive(Clone, Copy)]
struct Bits(u32);

impl FromLua for Bits {
    fn from_lua(value: Value, lua: &Lua) -> Result<Bits> {
        let kind = value.type_name();
        let number = lua.coerce_number(value)?;
        let number = number.ok_or_else(|| Error::runtime(format!("number expected, got {kind}")))?;
        // The sum has the rounded number in the lowest bits of its mantissa.
        Ok(Bits((number + (3u64 << 51) as f64).to_bits() as u32))
    }
}

type Unary = fn(u32) -> u32;
type Binary = fn(u32, u32) -> u32;

pub fn functions(lua: &Lua) -> Result<Table> {
    let unary: [(&str, Unary); 3] = [("tobit", |x| x), ("bnot", |x| !x), ("bswap", u32::swap_bytes)];
    let folds: [(&str, Binary); 3] = [("band", |x, y| x & y), ("bor", |x, y| x | y), ("bxor", |x, y| x ^ y)];
    let shifts: [(&str, Binary); 5] = [
        ("lshift", u32::wrapping_shl),
        ("rshift", u32::wrapping_shr),
        ("arshift", |x, by| (x as i32).wrapping_shr(by) as u32),
        ("rol", u32::rotate_left),
        ("ror", u32::rotate_right),
    ];
    let library = lua.create_table()?;
    for (name, apply) in unary {
        library.raw_set(name, lua.create_function(move |_, Bits(x)| Ok(apply(x) as i32))?)?;
    }
    for (name, apply) in folds {
        let fold = move |_: &Lua, (Bits(first), rest): (Bits, Variadic<Bits>)| {
            Ok(rest.iter().fold(first, |x, y| apply(x, y.0)) as i32)
        };
        library.raw_set(name, lua.create_function(fold)?)?;
    }
    for (name, apply) in shifts {
        library.raw_set(name, lua.create_function(move |_, (Bits(x), Bits(by))| Ok(apply(x, by) as i32))?)?;
    }
    library.raw_set("tohex", lua.create_function(|_, (x, digits)| Ok(to_hex(x, digits)))?)?;
    Ok(library)
}

/// The last digits of a number; capitals if their count is negative.
fn to_hex(Bits(number): Bits, digits: Option<Bits>) -> String {
    let digits = digits.map_or(8, |digits| digits.0 as i32);
    let all = if digits < 0 { format!("{number:08X}") } else { format!("{number:08x}") };
    all[8 - digits.unsigned_abs().min(8) as usize..].to_owned()
}
