//! What `WATCH` has seen of a key, and whether that still holds.
//!
//! A key that is there has a version. A key that is absent has none, and may come and go. So its watch names the last step, and the
//! records tell whether the key was deleted after that.

use super::{Draft, Stop, Version, hash_of};
use crate::base::{DecodeError, Reader, Writer};

/// The place of a step in its journal. Later steps have greater ones, also where a crash has taken steps back.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub struct Position {
    /// Of the ballot under which the step was made.
    pub round: u64,
    /// Its number.
    pub index: u64,
}

/// See the module.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Watch {
    /// The `WATCH` has failed, so the key counts as changed.
    #[default]
    Failed,
    /// The key had this version.
    Present(Version),
    /// The key had this version, and was a hash whose next field expires at this time.
    Until(Version, u64),
    /// The key had expired, and its record of this version was still there.
    Expired(Version),
    /// The key had no record after this step.
    Absent(Position),
}

impl Watch {
    /// Looks at a key.
    pub(super) fn of(draft: &mut Draft<'_>, key: &[u8]) -> Result<Watch, Stop> {
        if let Some(held) = draft.find(key)?.live {
            let next_ms = if held.field_ends().is_some() { draft.next_field_end(key)? } else { None };
            return Ok(
                next_ms.map_or(Watch::Present(held.version), |next_ms| Watch::Until(held.version, next_ms))
            );
        }
        Ok(match draft.stored_version(key)? {
            Some(version) => Watch::Expired(version),
            // A deletion later in the same step could not be told from this one.
            None if draft.has_deleted(key) => {
                draft.ends_step = true;
                Watch::Absent(draft.positions[1])
            }
            None => Watch::Absent(draft.positions[0]),
        })
    }
    /// Whether the key is unchanged. It may say no although it is: after a restart, or after very many deletions of other keys.
    pub(super) fn holds(self, draft: &mut Draft<'_>, key: &[u8]) -> Result<bool, Stop> {
        Ok(match (self, draft.stored_version(key)?) {
            (Watch::Present(seen), Some(stored)) => seen == stored && draft.find(key)?.live.is_some(),
            (Watch::Until(..), Some(_)) => Watch::of(draft, key)? == self,
            (Watch::Expired(seen), Some(stored)) => seen == stored && draft.find(key)?.live.is_none(),
            (Watch::Absent(since), None) => {
                !draft.has_deleted(key) && !draft.may_be_deleted(hash_of(key), since)?
            }
            _ => false,
        })
    }
    /// Appends its bytes.
    pub fn encode(self, w: &mut Writer<'_>) {
        match self {
            Watch::Failed => w.u8(0),
            Watch::Present(version) | Watch::Expired(version) => {
                w.u8(1 + u8::from(matches!(self, Watch::Expired(_))));
                version.encode(w);
            }
            Watch::Absent(Position { round, index }) => {
                w.u8(3);
                w.u64(round);
                w.varint(index);
            }
            Watch::Until(version, next_ms) => {
                w.u8(4);
                version.encode(w);
                w.varint(next_ms);
            }
        }
    }
    /// Reads what [`Watch::encode`] wrote.
    pub fn decode(r: &mut Reader<'_>) -> Result<Watch, DecodeError> {
        Ok(match r.u8()? {
            0 => Watch::Failed,
            1 => Watch::Present(Version::decode(r)?),
            2 => Watch::Expired(Version::decode(r)?),
            3 => Watch::Absent(Position { round: r.u64()?, index: r.varint()? }),
            4 => Watch::Until(Version::decode(r)?, r.varint()?),
            _ => return Err(r.error("a watch")),
        })
    }
    /// Reads the answer of `.version`.
    pub fn parse(bytes: &[u8]) -> Option<Watch> {
        Watch::decode(&mut Reader::new(bytes)).ok()
    }
}
