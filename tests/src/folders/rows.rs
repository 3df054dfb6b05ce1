//! The keys of one keyspace as a list names them, and how a client compares them with what a node serves.

use super::collection::{Collection, Elements, Kind, shown};
use super::long_string::LongString;
use crate::node::PATIENCE;
use crate::resp::{Client, Reply};
use crate::wait::until;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// Bytes as one can read them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(untagged)]
pub enum Text {
    /// Text.
    Plain(String),
    /// What is no text.
    Hex {
        /// Two digits for each byte.
        hex: String,
    },
    /// A long one.
    Repeated {
        /// What is repeated.
        repeat: String,
        /// How often.
        times: usize,
    },
}

impl Text {
    /// The bytes.
    pub fn bytes(&self) -> Vec<u8> {
        match self {
            Text::Plain(text) => text.clone().into_bytes(),
            Text::Hex { hex } => {
                let digits = |at: usize| u8::from_str_radix(&hex[at..at + 2], 16).expect("two digits");
                (0..hex.len()).step_by(2).map(digits).collect()
            }
            Text::Repeated { repeat, times } => repeat.repeat(*times).into_bytes(),
        }
    }
}

impl From<&str> for Text {
    fn from(text: &str) -> Text {
        Text::Plain(text.into())
    }
}

/// What must be found under a key, or under many.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(untagged)]
pub enum Row {
    /// One value.
    Value {
        /// Its key.
        key: Text,
        /// The value.
        value: Text,
        /// When it ends, in Unix milliseconds.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        ends_at_ms: Option<u64>,
    },
    /// A long string in a strong keyspace, which is read and changed in parts.
    Parts {
        /// Its key.
        key: Text,
        /// The value is these, one after the other. None is empty.
        parts: Vec<Text>,
    },
    /// A string of over 16 MiB.
    Long(LongString),
    /// A number in a strong keyspace, which `INCR` goes on from.
    Counter {
        /// Its key.
        key: Text,
        /// The number.
        counted: i64,
    },
    /// Concurrent values, in any order.
    Siblings {
        /// Their key.
        key: Text,
        /// The values.
        values: Vec<Text>,
    },
    /// A hash, list, set, sorted set or stream.
    Collection(Collection),
    /// A list to which a client pushed numbered elements when its node was killed.
    Pushed {
        /// Its key.
        key: Text,
        /// Elements from 0 on that are there. At least one.
        pushed: usize,
        /// Elements behind them whose pushes were never answered: each is there once, or not at all.
        in_doubt: usize,
    },
    /// Nothing any more.
    Gone {
        /// The key.
        key: Text,
        /// Why: for the reader.
        gone: String,
    },
    /// Keys that begin alike and end with a number, each with a value made from its key.
    Series {
        /// What the keys begin with.
        series: String,
        /// Keys from 0 on that are there.
        count: usize,
        /// Keys behind them whose writes were never answered: each is there with its value, or not at all.
        #[serde(default)]
        in_doubt: usize,
        /// Which writing of the series is the last one.
        round: usize,
        /// Length of a value.
        value_bytes: usize,
    },
}

/// A key of a series, and what it holds after this round.
pub fn series_pair(series: &str, number: usize, round: usize, value_bytes: usize) -> (String, Vec<u8>) {
    let key = format!("{series}{number:05}");
    let mut value = format!("round {round} of {key}").into_bytes();
    value.resize(value_bytes, b'.');
    (key, value)
}

/// Reads every key through this connection and compares values, ends, siblings, and which keys there are.
pub(super) fn check(rows: &[Row], client: &mut Client) {
    let (mut there, mut perhaps) = (BTreeSet::new(), BTreeSet::new());
    for row in rows {
        match row {
            Row::Value { key, value, ends_at_ms } => {
                let key = key.bytes();
                let name = String::from_utf8_lossy(&key[..key.len().min(60)]).into_owned();
                let value = Reply::Bulk(value.bytes());
                assert_eq!(ask(client, &[b"GET", &key]), value, "{name}");
                assert_eq!(ask(client, &[b"KV.GET", &key]), Reply::Array(vec![value]), "{name}");
                let ends = ends_at_ms.map_or(-1, |at| at as i64);
                assert_eq!(ask(client, &[b"PEXPIRETIME", &key]), Reply::Integer(ends), "{name}");
                let left = ask(client, &[b"PTTL", &key]).integer().expect("a number");
                assert_eq!(left > 0, ends_at_ms.is_some(), "{name} ends in {left} ms");
                there.insert(key);
            }
            Row::Parts { key, parts } => {
                let (name, mut whole) = (key.bytes(), Vec::new());
                for part in parts.iter().map(Text::bytes) {
                    let [first, last] = [whole.len(), whole.len() + part.len() - 1].map(|at| at.to_string());
                    whole.extend(&part);
                    let found = ask(client, &[b"GETRANGE", &name, first.as_bytes(), last.as_bytes()]);
                    assert!(found == Reply::Bulk(part), "the bytes {first} to {last} of {key:?}");
                }
                assert!(ask(client, &[b"GET", &name]) == Reply::Bulk(whole), "the whole of {key:?}");
                there.insert(name);
            }
            Row::Long(string) => {
                string.check(client);
                there.insert(string.key.bytes());
            }
            Row::Counter { key, counted } => {
                assert_eq!(
                    ask(client, &[b"GET", &key.bytes()]),
                    Reply::bulk(&counted.to_string()),
                    "{key:?}"
                );
                there.insert(key.bytes());
            }
            Row::Siblings { key, values } => {
                let Reply::Array(mut found) = ask(client, &[b"KV.GET", &key.bytes()]) else {
                    panic!("no values of {key:?}")
                };
                let mut values: Vec<Reply> = values.iter().map(|value| Reply::Bulk(value.bytes())).collect();
                let order = |reply: &Reply| reply.text();
                found.sort_by_key(order);
                values.sort_by_key(order);
                assert_eq!(found, values, "{key:?}");
                there.insert(key.bytes());
            }
            Row::Collection(collection) => {
                collection.check(client);
                there.insert(collection.key.bytes());
            }
            Row::Pushed { key, pushed, in_doubt } => {
                let mut list = Collection::new(key.clone(), Kind::List, Vec::new());
                let found = list.read(client);
                list.elements
                    .push(Elements::Numbered { from: 0, to: found.len().clamp(*pushed, pushed + in_doubt) });
                assert_eq!(shown(&found), shown(&list.listed()), "the pushes to {key:?}");
                there.insert(key.bytes());
            }
            Row::Gone { key, gone } => {
                assert_eq!(ask(client, &[b"GET", &key.bytes()]), Reply::Null, "{key:?} was {gone}");
                assert_eq!(ask(client, &[b"EXISTS", &key.bytes()]), Reply::Integer(0), "{key:?} was {gone}");
            }
            Row::Series { series, count, in_doubt, round, value_bytes } => {
                let pairs: Vec<_> =
                    (0..count + in_doubt).map(|n| series_pair(series, n, *round, *value_bytes)).collect();
                pairs.iter().for_each(|(key, _)| client.push(&[b"GET", key.as_bytes()]));
                client.flush().expect("the node takes commands");
                let replies: Vec<_> =
                    pairs.iter().map(|_| client.receive().expect("the node answers")).collect();
                for (number, ((key, value), mut found)) in pairs.into_iter().zip(replies).enumerate() {
                    if is_not_done(&found) {
                        found = ask(client, &[b"GET", key.as_bytes()]);
                    }
                    let is_absent = number >= *count && found == Reply::Null;
                    assert!(is_absent || found == Reply::Bulk(value), "{key}: {found:?}");
                    if number < *count { &mut there } else { &mut perhaps }.insert(key.into_bytes());
                }
            }
        }
    }
    let Reply::Array(keys) = ask(client, &[b"KEYS", b"*"]) else { panic!("no keys") };
    let keys: BTreeSet<Vec<u8>> = keys
        .into_iter()
        .map(|key| if let Reply::Bulk(key) = key { key } else { panic!("{key:?} is no key") })
        .collect();
    let name = |key: &Vec<u8>| String::from_utf8_lossy(&key[..key.len().min(60)]).into_owned();
    let missing: Vec<_> = there.difference(&keys).map(name).collect();
    assert!(missing.is_empty(), "not listed: {missing:?}");
    let unknown: Vec<_> = keys.difference(&there).filter(|key| !perhaps.contains(*key)).map(name).collect();
    assert!(unknown.is_empty(), "nobody wrote {unknown:?}");
}

/// Changes keys of every kind and notes the result. Of the plain values one in three becomes `text` and one is deleted.
/// In a strong keyspace the commands depend on what a key holds, so they fail if a voter has forgotten it.
pub(super) fn change(rows: &mut Vec<Row>, client: &mut Client, is_strong: bool, text: &str) {
    let written = |key: &Text| Row::Value { key: key.clone(), value: text.into(), ends_at_ms: None };
    let bytes = text.as_bytes();
    for (number, row) in rows.iter_mut().enumerate() {
        match (&mut *row, number % 3) {
            (Row::Value { key, .. }, 0) => {
                assert_eq!(ask(client, &[b"SET", &key.bytes(), bytes]), Reply::ok(), "{key:?}");
                *row = written(key);
            }
            (Row::Value { key, .. }, 1) => {
                let reply = ask(client, &[b"DEL", &key.bytes()]);
                assert!(reply.integer().is_some(), "{key:?}: {reply:?}");
                *row = Row::Gone { key: key.clone(), gone: format!("deleted when others were {text}") };
            }
            (Row::Value { key, .. }, _) if is_strong => {
                assert_eq!(ask(client, &[b"SET", &key.bytes(), bytes, b"NX"]), Reply::Null, "{key:?}");
            }
            (Row::Gone { key, .. }, 0) if is_strong => {
                assert_eq!(ask(client, &[b"SET", &key.bytes(), bytes, b"NX"]), Reply::ok(), "{key:?}");
                *row = written(key);
            }
            (Row::Parts { key, parts }, _) => {
                parts.push(text.into());
                let length = parts.iter().map(|part| part.bytes().len() as i64).sum();
                assert_eq!(ask(client, &[b"APPEND", &key.bytes(), bytes]), Reply::Integer(length), "{key:?}");
            }
            (Row::Long(string), _) => string.change(client, text),
            (Row::Counter { key, counted }, _) => {
                *counted += 1;
                assert_eq!(ask(client, &[b"INCR", &key.bytes()]), Reply::Integer(*counted), "{key:?}");
            }
            (Row::Collection(collection), _) => collection.change(client, text),
            (Row::Pushed { key, pushed, in_doubt }, _) => {
                // Its answer ends the doubt.
                let length = ask(client, &[b"RPUSH", &key.bytes(), bytes]).integer().expect("a length");
                let to = (length as usize - 1).clamp(*pushed, *pushed + *in_doubt);
                let elements = vec![Elements::Numbered { from: 0, to }, Elements::One(vec![text.into()])];
                *row = Row::Collection(Collection::new(key.clone(), Kind::List, elements));
            }
            _ => {}
        }
    }
    let key = format!("new, {text}");
    assert_eq!(ask(client, &[b"SET", key.as_bytes(), bytes]), Reply::ok());
    rows.push(written(&key.as_str().into()));
}

/// Notes the ends that a cache with `--ttl-max` must have given to the values that were written without one.
pub(super) fn note_given_ends(rows: &mut [Row], client: &mut Client) {
    for row in rows {
        if let Row::Value { key, ends_at_ms: end @ None, .. } = row {
            let found = ask(client, &[b"PEXPIRETIME", &key.bytes()]).integer();
            *end = found.and_then(|at_ms| u64::try_from(at_ms).ok());
            assert!(end.is_some(), "the cache has given {key:?} no end");
        }
    }
}

/// On a busy machine members take each other for gone, for a moment. These answers say that nothing was changed.
fn is_not_done(reply: &Reply) -> bool {
    ["TRYAGAIN", "CLUSTERDOWN", "NOQUORUM"].iter().any(|code| reply.error().starts_with(code))
}

/// Sends a command, again and again while the node answers that it was not done.
pub fn ask(client: &mut Client, args: &[&[u8]]) -> Reply {
    let done = || match client.ask_bytes(args).expect("the node answers") {
        reply if is_not_done(&reply) => Err(reply.error().to_owned()),
        reply => Ok(reply),
    };
    until(PATIENCE, "the command is done", done).0
}
