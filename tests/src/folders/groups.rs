//! The consumer groups of a stream as a list names them.

use super::rows::ask;
use crate::resp::{Client, Reply};
use serde::{Deserialize, Serialize};

/// A group, as `XINFO STREAM … FULL` describes it. Times are in Unix milliseconds.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Group {
    /// Its name.
    pub name: String,
    /// The id of the last entry that it has delivered.
    pub last_id: String,
    /// How many entries it has read, if the stream knows that.
    pub read: Option<i64>,
    /// How many entries it has yet to read, if the stream knows that.
    pub lag: Option<i64>,
    /// The id, consumer, time of delivery and count of deliveries of each pending entry.
    pub pending: Vec<(String, String, i64, i64)>,
    /// Its consumers, by name.
    pub consumers: Vec<Consumer>,
}

/// A consumer of a [`Group`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Consumer {
    /// Its name.
    pub name: String,
    /// When it last asked for entries.
    pub seen_at_ms: i64,
    /// When it last got entries, or -1.
    pub active_at_ms: i64,
    /// The ids of its pending entries, which have an index of their own.
    pub pending: Vec<String>,
}

impl Group {
    /// The groups of a stream, as the node has them.
    pub fn all_of(client: &mut Client, key: &[u8]) -> Vec<Group> {
        let stream = ask(client, &[b"XINFO", b"STREAM", key, b"FULL", b"COUNT", b"0"]);
        field(&stream, "groups").items().iter().map(Group::of).collect()
    }

    fn of(group: &Reply) -> Group {
        let entry = |it: &[Reply]| (text(&it[0]), text(&it[1]), number(&it[2]), number(&it[3]));
        let consumer = |it: &Reply| Consumer {
            name: text(field(it, "name")),
            seen_at_ms: number(field(it, "seen-time")),
            active_at_ms: number(field(it, "active-time")),
            pending: field(it, "pending").items().iter().map(|entry| text(&entry.items()[0])).collect(),
        };
        Group {
            name: text(field(group, "name")),
            last_id: text(field(group, "last-delivered-id")),
            read: field(group, "entries-read").integer(),
            lag: field(group, "lag").integer(),
            pending: field(group, "pending").items().iter().map(Reply::items).map(entry).collect(),
            consumers: field(group, "consumers").items().iter().map(consumer).collect(),
        }
    }

    /// Delivers the next entry to `consumer`, and then acknowledges the oldest pending one. Returns the ids
    /// that must be pending now.
    pub(super) fn advance(&self, client: &mut Client, key: &[u8], consumer: &str) -> Vec<String> {
        let (name, after) = (self.name.as_bytes(), format!("({}", self.last_id));
        let next = ask(client, &[b"XRANGE", key, after.as_bytes(), b"+", b"COUNT", b"1"]);
        let consumer = consumer.as_bytes();
        let read =
            ask(client, &[b"XREADGROUP", b"GROUP", name, consumer, b"COUNT", b"1", b"STREAMS", key, b">"]);
        assert_eq!(read.items()[0].items()[1], next, "the next entry of {}", self.name);
        let mut ids = self.pending_ids();
        ids.push(text(&next.items()[0].items()[0]));
        assert_eq!(ask(client, &[b"XACK", key, name, ids.remove(0).as_bytes()]), Reply::Integer(1));
        ids
    }

    /// The ids of its pending entries.
    pub fn pending_ids(&self) -> Vec<String> {
        self.pending.iter().map(|(id, ..)| id.clone()).collect()
    }
}

fn field<'a>(map: &'a Reply, name: &str) -> &'a Reply {
    map.field(name).unwrap_or_else(|| panic!("no {name} in {map:?}"))
}

fn text(reply: &Reply) -> String {
    reply.text().expect("a text")
}

fn number(reply: &Reply) -> i64 {
    reply.integer().expect("a number")
}
