//! `math.random` with the generator of Redis, POSIX's `lrand48`, so that a seed gives the same numbers as there.

use super::{Functions, arguments};
use crate::command::script::stack::{Result, Value};
use std::cell::Cell;

thread_local! {
    /// Differs from node to node until a script sets it.
    static STATE: Cell<u64> = Cell::new(getrandom::u64().unwrap_or_default());
}

pub const FUNCTIONS: Functions = &[
    ("random", |frame| {
        let bounds = (arguments::optional_number(frame, 0)?, arguments::optional_number(frame, 1)?);
        frame.push(Value::Number(random(bounds)?))
    }),
    ("randomseed", |frame| {
        STATE.set(u64::from(arguments::number(frame, 0)? as i64 as u32) << 16 | 0x330e);
        Ok(())
    }),
];

fn random(bounds: (Option<f64>, Option<f64>)) -> Result<f64> {
    const MODULUS: u64 = i32::MAX as u64;
    STATE.set(STATE.get().wrapping_mul(0x5_deec_e66d).wrapping_add(0xb) & ((1 << 48) - 1));
    let fraction = ((STATE.get() >> 17) % MODULUS) as f64 / MODULUS as f64;
    let (least, most) = match bounds {
        (None, _) => return Ok(fraction),
        (Some(most), None) => (1.0, most.trunc()),
        (Some(least), Some(most)) => (least.trunc(), most.trunc()),
    };
    if least > most {
        return Err("bad argument to 'random' (interval is empty)".into());
    }
    Ok((fraction * (most - least + 1.0)).floor() + least)
}
