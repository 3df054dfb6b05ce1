//! A copy of a key of a strong keyspace on which a script works. When it is done, one request writes what has become of it, if
//! the key is still as the script found it; else the script begins anew.

use super::asked_by;
use super::asking::word;
use crate::base::hash128;
use crate::data::client::{Op, ReadReply, Reply, WriteReply};
use crate::value::{Content, Held, Version, When};
use crate::version::Expiry;
use bytes::Bytes;

/// A value and when it ends, in Unix milliseconds.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Found {
    /// Its bytes.
    pub bytes: Bytes,
    /// `None` for never.
    pub ends_ms: Option<u64>,
}

impl Found {
    /// What a read at `now_ms` has found.
    pub fn of(read: &ReadReply, now_ms: u64) -> Option<Found> {
        let sibling = read.winner(now_ms)?;
        Some(Found { bytes: sibling.value()?.clone(), ends_ms: sibling.expires_at_ms() })
    }
}

/// A key as a script sees it.
#[derive(Debug, Clone)]
pub struct Draft {
    key: Bytes,
    before: Option<Found>,
    /// Of `before`, if an equal value of another version will not do.
    version: Option<Version>,
    content: Content,
    now_ms: u64,
    bytes_max: u32,
}

impl Draft {
    /// A copy of what a key held at `now_ms`. No value gets longer than `bytes_max`.
    pub fn new(key: Bytes, before: Option<Found>, now_ms: u64, bytes_max: u32) -> Draft {
        let held = before.clone().map(|Found { bytes, ends_ms }| Held {
            bytes,
            ends_ms,
            version: Version::default(),
        });
        Draft { key, before, version: None, content: Content::holding(held), now_ms, bytes_max }
    }
    /// The same new copy, of the value of that version. It is written only over that version.
    pub fn of_version(self, version: Version) -> Draft {
        let held = self.content.held().map(|held| Held { version, ..held.clone() });
        Draft { version: Some(version), content: Content::holding(held), ..self }
    }
    /// The key.
    pub fn key(&self) -> &Bytes {
        &self.key
    }
    /// Does on the copy what a request asks of the key.
    pub fn ask(&mut self, op: Op) -> Reply {
        let (update, worded) = match asked_by(op) {
            Ok(asked) => asked,
            Err(refusal) => return Reply::Refused(refusal),
        };
        let outcome = self.content.change(&update, Version::default(), self.now_ms, self.bytes_max);
        word(worded, outcome, WriteReply { existed: false, acks: 0, hinted: 0, stamp: None })
    }
    /// What the key is to hold, and the request that makes it so unless the key has changed; `None` if nothing is to be written.
    pub fn change(&self) -> Option<(Option<Found>, Op)> {
        let live = self.content.live(self.now_ms);
        let after = live.map(|held| Found { bytes: held.bytes.clone(), ends_ms: held.ends_ms });
        if after == self.before {
            return None;
        }
        let key = self.key.clone();
        let op = match after.clone() {
            None => Op::Delete { key: key.clone(), context: None, w: None },
            Some(Found { bytes: value, ends_ms }) => {
                let expiry = ends_ms.map_or(Expiry::Never, Expiry::At);
                Op::Put { key: key.clone(), value, context: None, expiry, w: None }
            }
        };
        let is = |before: &Found| When::Like(hash128(&before.bytes), before.ends_ms);
        let when =
            self.version.map_or_else(|| self.before.as_ref().map_or(When::Absent, is), When::Unchanged);
        Some((after, Op::Together { key, when, ops: alloc::vec![op] }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::value::Update;

    #[test]
    fn a_draft_is_written_only_if_it_has_changed() {
        let key = Bytes::from_static(b"k");
        let add = |by| Op::Update { key: key.clone(), update: Update::Add(by).into() };
        let mut draft = Draft::new(key.clone(), None, 0, 100);
        assert!(matches!(draft.ask(add(2)), Reply::Updated(_)));
        let (after, op) = draft.change().expect("2 is to be written");
        assert_eq!(after, Some(Found { bytes: "2".into(), ends_ms: None }));
        let Op::Together { when: When::Absent, ops, .. } = op else { panic!("{op:?}") };
        assert!(matches!(&ops[..], [Op::Put { value, .. }] if value == "2"));
        draft.ask(Op::Delete { key: key.clone(), context: None, w: None });
        assert_eq!(draft.change(), None);
    }
}
