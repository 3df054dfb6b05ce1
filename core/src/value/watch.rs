//! What `WATCH` has seen of a key, and whether that still holds.
//!
//! A key that is there has a version. A key that is absent has none, and may come and go. So its watch names the last step, and the
//! records tell whether the key was deleted after that.
//!
//! If the watch's own step has deleted the key, it names that step. The leader sees the rest of the step before it answers, and
//! answers [`Watch::Failed`] if the key is written again there (`absences.rs`).
//!
//! An expired key may be stored still, and its removal is no change. The leader that has answered its watch notes which version it
//! deletes. Another owner cannot tell that from a key that came and went, so there the watch fails.

use super::{Draft, Held, Stop, Version, hash_of};
use crate::base::{DecodeError, Reader, Writer};
use alloc::vec::Vec;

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
    /// The `WATCH` has failed, or the key has changed before its answer.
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
    /// The same in a keyspace that was single. Its source has given positions too, and those do not compare with these.
    AbsentAfterSwitch(Position),
}

impl Watch {
    /// Looks at a key.
    pub(super) fn of(draft: &mut Draft<'_>, key: &[u8]) -> Result<Watch, Stop> {
        if let Some(held) = draft.find(key)?.live {
            return Watch::of_live(draft, key, &held);
        }
        Ok(match draft.stored_version(key)? {
            Some(version) => {
                draft.watch_expired(key);
                Watch::Expired(version)
            }
            None if draft.has_deleted(key) => {
                draft.watch_deleted(key);
                Watch::absent(draft, draft.positions[1])
            }
            None => Watch::absent(draft, draft.positions[0]),
        })
    }

    fn absent(draft: &Draft<'_>, since: Position) -> Watch {
        if draft.copying.was_single { Watch::AbsentAfterSwitch(since) } else { Watch::Absent(since) }
    }

    fn of_live(draft: &mut Draft<'_>, key: &[u8], held: &Held) -> Result<Watch, Stop> {
        let next_ms = if held.field_ends().is_some() { draft.next_field_end(key)? } else { None };
        Ok(next_ms.map_or(Watch::Present(held.version), |next_ms| Watch::Until(held.version, next_ms)))
    }

    /// Whether the key is unchanged. It may say no although it is: after a restart, or after very many deletions of other keys.
    pub(super) fn holds(self, draft: &mut Draft<'_>, key: &[u8]) -> Result<bool, Stop> {
        Ok(match (self, draft.stored_version(key)?) {
            (Watch::Present(seen), Some(stored)) => seen == stored && draft.find(key)?.live.is_some(),
            (Watch::Until(..), Some(_)) => match draft.find(key)?.live {
                Some(held) => Watch::of_live(draft, key, &held)? == self,
                None => false,
            },
            (Watch::Expired(seen), Some(stored)) => seen == stored && draft.find(key)?.live.is_none(),
            (Watch::Expired(seen), None) => draft.was_last_version(key, seen)?,
            (Watch::Absent(since) | Watch::AbsentAfterSwitch(since), None) => {
                self == Watch::absent(draft, since)
                    && !draft.has_deleted(key)
                    && !draft.may_be_deleted(hash_of(key), since)?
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
            Watch::Absent(Position { round, index })
            | Watch::AbsentAfterSwitch(Position { round, index }) => {
                w.u8(if matches!(self, Watch::Absent(_)) { 3 } else { 5 });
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
            5 => Watch::AbsentAfterSwitch(Position { round: r.u64()?, index: r.varint()? }),
            _ => return Err(r.error("a watch")),
        })
    }

    /// Returns the answer of `.version`, which is a bulk string.
    pub(super) fn to_bytes(self) -> Vec<u8> {
        let mut bytes = Vec::new();
        self.encode(&mut Writer(&mut bytes));
        bytes
    }

    /// Reads the answer of `.version`.
    pub fn parse(bytes: &[u8]) -> Option<Watch> {
        Watch::decode(&mut Reader::new(bytes)).ok()
    }
}
