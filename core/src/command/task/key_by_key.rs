//! A command whose keys cannot change in one step, as one request for each key.

use super::GET_BYTES_MAX;
use crate::base::BTreeSet;
use crate::command::answer::{Moment, run_on};
use crate::command::reply::Replies;
use crate::data::{KEY_BYTES_MAX, Op, ReadReply, Refusal, Reply, VALUE_BYTES_MAX, check_call_sizes};
use crate::value::{Available, Call, Kind, OVERSIZED, Response, Split};
use crate::version::Sibling;
use alloc::sync::Arc;
use alloc::{vec, vec::Vec};
use bytes::Bytes;

/// The requests of such a command, and what their replies add up to.
#[derive(Debug)]
pub struct KeyByKey {
    call: Arc<Call>,
    is_strong: bool,
    /// The numbers of the keys that are still to be asked, the next one last. `None` until it begins: most are only the fallback of a step.
    left: Option<Vec<u32>>,
    values: Values,
    sum: i64,
}

/// The answer of an `MGET` whose keys are read one by one.
#[derive(Debug, Default)]
pub(super) struct Values {
    /// By the number of the key.
    all: Vec<Option<Bytes>>,
    bytes: usize,
}

impl Values {
    pub fn new(count: usize) -> Values {
        Values { all: vec![None; count], bytes: 0 }
    }

    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Keeps the string that was read of a key, in place of an earlier one. `Err`: it or the answer is too large.
    pub fn set(&mut self, number: usize, read: Option<&ReadReply>, moment: Moment) -> Result<(), Refusal> {
        if read.is_some_and(|read| read.kind == Kind::Chunked) {
            return Err(Refusal::Invalid(OVERSIZED.trim_start_matches("ERR not done: ")));
        }
        let Some(place) = self.all.get_mut(number) else { return Ok(()) };
        let string = read.filter(|read| read.kind == Kind::String);
        let value = string.and_then(|read| read.winner(moment.now_ms)).and_then(Sibling::value);
        self.bytes = self.bytes + value.map_or(0, Bytes::len) - place.as_ref().map_or(0, Bytes::len);
        *place = value.cloned();
        if self.bytes > GET_BYTES_MAX {
            *self = Values::default();
            return Err(Refusal::Invalid("the values total more than 512 MiB; ask for fewer keys at once"));
        }
        Ok(())
    }

    pub fn encode(&self, out: &mut Replies<'_>) {
        out.array(self.all.len());
        for value in &self.all {
            match value {
                Some(value) => out.value(value),
                None => out.null(),
            }
        }
    }
}

impl KeyByKey {
    /// One that has asked nothing yet.
    pub fn new(call: Arc<Call>, is_strong: bool) -> KeyByKey {
        KeyByKey { call, is_strong, left: None, values: Values::default(), sum: 0 }
    }
    pub(super) fn call(&self) -> &Call {
        &self.call
    }
    pub(super) fn keeps_values(&self) -> bool {
        self.call.definition.split == Some(Split::Values)
    }
    pub(super) fn answer_bytes(&self) -> usize {
        self.values.bytes()
    }
    fn begin(&mut self) -> Vec<u32> {
        let (keys, mut seen): (Vec<&Bytes>, _) = (self.call.keys().collect(), BTreeSet::new());
        if self.keeps_values() {
            self.values = Values::new(keys.len());
        }
        // Only the last value of a key is written, because shards may finish two puts in either order.
        let is_asked = |number: &u32| {
            self.call.definition.split != Some(Split::Pairs) || seen.insert(&keys[*number as usize][..])
        };
        (0..keys.len() as u32).rev().filter(is_asked).collect()
    }
    /// `Err`: a key or value is too large. A shard would say so only after other keys have changed.
    pub(super) fn pull(&mut self) -> Result<Option<(u32, Op)>, Refusal> {
        if self.left.is_none() {
            check_call_sizes(&self.call, KEY_BYTES_MAX, VALUE_BYTES_MAX)?;
            self.left = Some(self.begin());
        }
        Ok(self.next_request())
    }
    fn next_request(&mut self) -> Option<(u32, Op)> {
        let number = self.left.as_mut()?.pop()?;
        let part = self.call.part(number as usize)?;
        let key = part.key()?.clone();
        let op = match part.available(0) {
            Ok(Some(Available::Put(value, expiry, _))) => {
                Op::Put { key, value, context: None, expiry, w: None }
            }
            Ok(Some(Available::Delete(_))) => Op::Delete { key, context: None, w: None },
            _ if self.is_strong && !self.keeps_values() => Op::call(part),
            _ => Op::Get { key, r: None },
        };
        Some((number, op))
    }
    /// Takes a reply that is no refusal. `Err`: the answer is too large.
    pub(super) fn on_reply(&mut self, number: u32, reply: &Reply, moment: Moment) -> Result<(), Refusal> {
        let count_in = |response: &Response| if let Response::Integer(count) = response { *count } else { 0 };
        match reply {
            Reply::Read(read) if self.keeps_values() => {
                self.values.set(number as usize, Some(read), moment)?
            }
            Reply::Read(read) => {
                self.sum +=
                    self.call.part(number as usize).map_or(0, |part| count_in(&run_on(&part, read, moment)));
            }
            Reply::Written(written) => self.sum += i64::from(written.existed),
            _ => self.sum += reply.response().map_or(0, count_in),
        }
        Ok(())
    }
    pub(super) fn encode(&self, out: &mut Replies<'_>) {
        match self.call.definition.split {
            Some(Split::Values) => self.values.encode(out),
            Some(Split::Sum) => out.integer(self.sum),
            _ => out.ok(),
        }
    }
}
