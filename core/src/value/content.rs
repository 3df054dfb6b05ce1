//! The content of a key's register, as format 1 has them: a value, and the last request of each node that asked for a change.
//!
//! A node that hears no answer hands its request to another proposer, which may find that it was done already. So the content
//! remembers requests with their outcomes, and each is carried out once. A node has one request per key under way and stamps
//! each above the one before: one entry per node is enough. Outcomes that would not fit into a message beside the value are
//! left out, and a repeated request is then in doubt.
//!
//! ```text
//!  ├ flags ┼ [type ┼ value: [ends] ┼ version ┼ len ┼ bytes] ┼ forgotten u64 ┼ requests ┼ request… ┤    flags: bit 0 has a value
//!  request: ├ actor u64 ┼ stamp u64 ┼ outcomes ┼ outcome… ┤                                             numbers are varints unless sized
//! ```

use super::{Held, MESSAGE_BYTES_MAX, Misfit, Outcome, Update, Version};
use crate::base::{DecodeError, Reader, Writer};
use crate::version::{Actor, Hlc};
use alloc::vec::Vec;
use bytes::Bytes;
use smallvec::SmallVec;

/// How long a request is remembered. No client waits for half of that, so no node hands one on that is older.
const REMEMBERED_MS: u64 = 120_000;
/// Most requests that are remembered, one for each node.
const REQUESTS_MAX: usize = 64;
/// The type of a value that is a string: others may follow.
const STRING: u8 = 0;

/// Updates that one node asks for, to be carried out together and once.
#[derive(Debug, Clone, Copy)]
pub struct Request<'a> {
    /// The memory of the node that asks: a node that lost its disk is another one.
    pub actor: Actor,
    /// Above those of all its requests before.
    pub stamp: Hlc,
    /// What to do, in this order.
    pub updates: &'a [Update],
    /// Whether the outcomes must fit into a message. The first update whose outcome does not, and all after it, are not carried
    /// out, and get [`Misfit::TooLong`].
    pub is_remote: bool,
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct Done {
    actor: Actor,
    stamp: Hlc,
    outcomes: Vec<Outcome>,
}

/// What the owners of a key decide.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Content {
    held: Option<Held>,
    done: SmallVec<[Done; 1]>,
    /// The newest stamp of a request that was done and is not remembered any more.
    forgotten: Hlc,
}

impl Content {
    /// The content of a key of which nothing is left. Requests up to this stamp may have been done.
    pub fn absent(forgotten: Hlc) -> Content {
        Content { forgotten, ..Content::default() }
    }
    /// The content that holds a value, and knows of no request.
    pub fn holding(held: Option<Held>) -> Content {
        Content { held, ..Content::default() }
    }
    /// The value that a reader sees at `now_ms`.
    pub fn live(&self, now_ms: u64) -> Option<&Held> {
        self.held.as_ref().filter(|held| held.ends_ms.is_none_or(|ends| ends > now_ms))
    }
    /// The value, ended or not.
    pub fn held(&self) -> Option<&Held> {
        self.held.as_ref()
    }
    /// The newest time in it: while that is not proven to be past on all owners, nothing of it may be dropped.
    pub fn newest(&self) -> Hlc {
        let ends =
            self.held.as_ref().and_then(|held| held.ends_ms).map_or(0, |ends| ends.min(u64::MAX >> 16));
        let done = self.done.iter().map(|done| done.stamp).max().unwrap_or_default();
        done.max(self.forgotten).max(Hlc::from_millis(ends))
    }
    /// Carries out a request, unless that was done before. `None`: nobody can tell whether it was.
    pub fn apply(&mut self, request: Request<'_>, now_ms: u64, bytes_max: u32) -> Option<Vec<Outcome>> {
        let Request { actor, stamp, updates, is_remote } = request;
        let changes = updates.iter().any(Update::changes);
        let known = self.done.iter().position(|done| done.actor == actor);
        match known.map(|index| &self.done[index]) {
            _ if !changes => {} // Reading twice does no harm.
            Some(done) if done.stamp == stamp && !done.outcomes.is_empty() => {
                return Some(done.outcomes.clone());
            }
            Some(done) if done.stamp >= stamp => return None,
            None if stamp <= self.forgotten => return None,
            _ => {}
        }
        let (mut outcomes, mut bytes) = (Vec::with_capacity(updates.len()), 0);
        for (index, update) in updates.iter().enumerate() {
            let version = Version { actor, stamp, index: index as u32 };
            let before = self.held.clone();
            let outcome = self.change(update, version, now_ms, bytes_max);
            bytes += outcome.message_bytes();
            if is_remote && bytes > MESSAGE_BYTES_MAX && !update.may_be_too_long() {
                self.held = before;
                break;
            }
            outcomes.push(outcome);
        }
        outcomes.resize(updates.len(), Outcome::Misfit(Misfit::TooLong));
        if changes {
            let done = Done { actor, stamp, outcomes: outcomes.clone() };
            match known {
                Some(index) => self.done[index] = done,
                None => self.done.push(done),
            }
            self.forget(now_ms);
        }
        self.fit_into_message();
        Some(outcomes)
    }
    /// Drops the largest outcomes until the rest fits.
    fn fit_into_message(&mut self) {
        let bytes_of = |done: &Done| done.outcomes.iter().map(Outcome::message_bytes).sum::<u64>();
        let room =
            MESSAGE_BYTES_MAX.saturating_sub(self.held.as_ref().map_or(0, |held| held.bytes.len() as u64));
        while self.done.iter().map(bytes_of).sum::<u64>() > room
            && let Some(largest) = self.done.iter_mut().max_by_key(|done| bytes_of(done))
        {
            largest.outcomes.clear();
        }
    }
    /// Carries out an update that makes the value `version`.
    pub fn change(&mut self, update: &Update, version: Version, now_ms: u64, bytes_max: u32) -> Outcome {
        if let Update::All { when, updates } = update {
            if !when.is_met(self.live(now_ms)) {
                return Outcome::All(None);
            }
            let one = |update| self.change(update, version, now_ms, bytes_max);
            return Outcome::All(Some(updates.iter().map(one).collect()));
        }
        let (next, outcome) = update.next(self.live(now_ms), now_ms, bytes_max);
        if let Some(next) = next {
            self.held =
                next.map(|(bytes, ends_ms)| Held { kind: super::Kind::String, bytes, ends_ms, version });
        }
        outcome
    }
    /// Drops what nobody can ask for any more, and the oldest if there are too many.
    fn forget(&mut self, now_ms: u64) {
        let mut through = Hlc::from_millis(now_ms.saturating_sub(REMEMBERED_MS));
        if self.done.len() > REQUESTS_MAX {
            through = through.max(self.done.iter().map(|done| done.stamp).min().unwrap_or_default());
        }
        let newest = self.done.iter().map(|done| done.stamp).filter(|stamp| *stamp <= through).max();
        self.forgotten = self.forgotten.max(newest.unwrap_or_default());
        self.done.retain(|done| done.stamp > through);
    }
    /// Its bytes.
    pub fn to_bytes(&self) -> Bytes {
        let size = self.held.as_ref().map_or(0, |held| held.bytes.len());
        let mut bytes = Vec::with_capacity(128 + size);
        let mut w = Writer(&mut bytes);
        w.u8(u8::from(self.held.is_some()));
        if let Some(held) = &self.held {
            w.u8(STRING);
            held.encode(&mut w);
        }
        w.u64(self.forgotten.0);
        w.varint(self.done.len() as u64);
        for done in &self.done {
            w.u64(done.actor.0);
            w.u64(done.stamp.0);
            w.varint(done.outcomes.len() as u64);
            done.outcomes.iter().for_each(|outcome| outcome.encode(&mut w));
        }
        Bytes::from(bytes)
    }
    /// Reads what [`Content::to_bytes`] wrote, from bytes that may be anything. Values are slices of `bytes`.
    pub fn decode(bytes: &Bytes) -> Result<Content, DecodeError> {
        let mut r = Reader::within(Some(bytes), bytes);
        let (held, forgotten) = (read_held(&mut r)?, Hlc(r.u64()?));
        let mut done = SmallVec::new();
        for _ in 0..r.count(17)? {
            let (actor, stamp) = (Actor(r.u64()?), Hlc(r.u64()?));
            let count = r.count(1)?;
            let mut outcomes = Vec::with_capacity(count.min(1 << 10));
            for _ in 0..count {
                outcomes.push(Outcome::decode(&mut r)?);
            }
            done.push(Done { actor, stamp, outcomes });
        }
        r.finish()?;
        Ok(Content { held, done, forgotten })
    }
    /// Fails where [`Content::decode`] does, and keeps nothing.
    pub fn check(bytes: &Bytes) -> Result<(), DecodeError> {
        let mut r = Reader::within(Some(bytes), bytes);
        read_held(&mut r)?;
        r.u64()?;
        for _ in 0..r.count(17)? {
            r.u128()?;
            for _ in 0..r.count(1)? {
                Outcome::decode(&mut r)?;
            }
        }
        r.finish()
    }
    /// Reads the value only.
    pub fn decode_held(bytes: &Bytes) -> Result<Option<Held>, DecodeError> {
        read_held(&mut Reader::within(Some(bytes), bytes))
    }
}

fn read_held(r: &mut Reader<'_>) -> Result<Option<Held>, DecodeError> {
    match r.u8()? {
        0 => Ok(None),
        1 if r.u8()? == STRING => Held::decode(r).map(Some),
        1 => Err(r.error("a known type of value")),
        _ => Err(r.error("the content of a register")),
    }
}

#[cfg(test)]
mod tests;
