//! A hash, list, set, sorted set or stream as a list names it, and how a client compares it with what a node serves.

use super::groups::Group;
use super::rows::{Text, ask};
use crate::resp::{Client, Reply};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The type of a collection.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Kind {
    /// An element is a field and its value.
    Hash,
    /// An element is a value.
    List,
    /// An element is a member.
    Set,
    /// An element is a score and a member.
    Zset,
    /// An element is an id, and then fields and values in turn.
    Stream,
}

/// The words of one element, in the order in which the command that adds it takes them.
type Element = Vec<Vec<u8>>;

impl Kind {
    /// All of them.
    pub const ALL: [Kind; 5] = [Kind::Hash, Kind::List, Kind::Set, Kind::Zset, Kind::Stream];

    /// As `TYPE` calls it.
    pub fn name(self) -> &'static str {
        ["hash", "list", "set", "zset", "stream"][self as usize]
    }
    /// The command that adds an element.
    pub fn adding(self) -> &'static str {
        ["HSET", "RPUSH", "SADD", "ZADD", "XADD"][self as usize]
    }
    /// The element of this number in [`Elements::Numbered`].
    pub fn numbered(self, number: usize) -> Element {
        let words = match self {
            Kind::Hash => format!("f{number} v{number}"),
            Kind::List | Kind::Set => format!("e{number}"),
            Kind::Zset => format!("{number}.5 m{number}"),
            Kind::Stream => format!("{}-1 n {number}", number + 1),
        };
        words.split(' ').map(Vec::from).collect()
    }
}

/// One element, or many.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(untagged)]
pub enum Elements {
    /// The words of one.
    One(Vec<Text>),
    /// Those that [`Kind::numbered`] makes.
    Numbered {
        /// The first number.
        from: usize,
        /// The number behind the last.
        to: usize,
    },
}

/// The end of some numbered fields of a hash.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct FieldEnd {
    /// The first number.
    pub from: usize,
    /// The number behind the last.
    pub to: usize,
    /// When they end, in Unix milliseconds.
    pub ends_at_ms: u64,
}

/// What a key must hold.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Collection {
    /// The key.
    pub key: Text,
    /// Its type.
    #[serde(rename = "type")]
    pub kind: Kind,
    /// In their order, unless it is a hash or a set.
    pub elements: Vec<Elements>,
    /// When it ends, in Unix milliseconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ends_at_ms: Option<u64>,
    /// The last id that a stream has given, whether that entry is there or not.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_id: Option<(u64, u64)>,
    /// The greatest id that `XDEL` has removed. Its second number is above 0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub deleted_id: Option<(u64, u64)>,
    /// The fields of a hash that expire. Those that are not among the elements any more do not count.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub field_ends: Vec<FieldEnd>,
    /// The consumer groups of a stream.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub groups: Vec<Group>,
}

impl Collection {
    /// One without an end and without ids.
    pub fn new(key: impl Into<Text>, kind: Kind, elements: Vec<Elements>) -> Collection {
        Collection {
            key: key.into(),
            kind,
            elements,
            ends_at_ms: None,
            last_id: None,
            deleted_id: None,
            field_ends: Vec::new(),
            groups: Vec::new(),
        }
    }
    /// Each of its elements.
    pub fn listed(&self) -> Vec<Element> {
        let each = |elements: &Elements| match elements {
            Elements::One(words) => vec![words.iter().map(Text::bytes).collect()],
            Elements::Numbered { from, to } => {
                (*from..*to).map(|number| self.kind.numbered(number)).collect()
            }
        };
        self.elements.iter().flat_map(each).collect()
    }
    /// Sends a command with the key as its first argument.
    fn ask(&self, client: &mut Client, command: &str, args: &[&[u8]]) -> Reply {
        ask(client, &[&[command.as_bytes(), &self.key.bytes()], args].concat())
    }
    /// Compares the type, the end, the length and all elements. Looks some of them up, which may read other records.
    pub(super) fn check(&self, client: &mut Client) {
        let (key, mut listed) = (&self.key, self.listed());
        let kind = Reply::Simple(self.kind.name().into());
        assert_eq!(self.ask(client, "TYPE", &[]), kind, "the type of {key:?}");
        let ends = Reply::Integer(self.ends_at_ms.map_or(-1, |at| at as i64));
        assert_eq!(self.ask(client, "PEXPIRETIME", &[]), ends, "the end of {key:?}");
        let length = self.ask(client, ["HLEN", "LLEN", "SCARD", "ZCARD", "XLEN"][self.kind as usize], &[]);
        assert_eq!(length, Reply::Integer(listed.len() as i64), "the length of {key:?}");
        let mut found = self.read(client);
        if matches!(self.kind, Kind::Hash | Kind::Set) {
            found.sort();
            listed.sort();
        }
        assert_eq!(shown(&found), shown(&listed), "the elements of {key:?}");
        for (index, element) in listed.iter().enumerate().step_by((listed.len() / 2).max(1)) {
            self.look_up(client, index, element);
        }
        self.check_ids(client);
        match self.kind {
            Kind::Hash => self.check_field_ends(client, &listed),
            Kind::Stream => {
                assert_eq!(Group::all_of(client, &key.bytes()), self.groups, "the groups of {key:?}")
            }
            Kind::List | Kind::Set | Kind::Zset => {}
        }
    }

    fn check_field_ends(&self, client: &mut Client, fields: &[Element]) {
        let mut ends = BTreeMap::new();
        for &FieldEnd { from, to, ends_at_ms } in &self.field_ends {
            ends.extend((from..to).map(|number| (self.kind.numbered(number), ends_at_ms as i64)));
        }
        let listed = fields.iter().map(|field| Reply::Integer(ends.get(field).copied().unwrap_or(-1)));
        let count = fields.len().to_string();
        let mut args = vec![&b"FIELDS"[..], count.as_bytes()];
        args.extend(fields.iter().map(|field| &field[0][..]));
        let found = self.ask(client, "HPEXPIRETIME", &args);
        assert_eq!(found, Reply::Array(listed.collect()), "the ends of the fields of {:?}", self.key);
    }

    /// All elements, as the node has them.
    pub(super) fn read(&self, client: &mut Client) -> Vec<Element> {
        let (command, args, width): (_, &[&[u8]], _) = match self.kind {
            Kind::Hash => ("HGETALL", &[], 2),
            Kind::List => ("LRANGE", &[b"0", b"-1"], 1),
            Kind::Set => ("SMEMBERS", &[], 1),
            Kind::Zset => ("ZRANGE", &[b"0", b"-1", b"WITHSCORES"], 2),
            Kind::Stream => ("XRANGE", &[b"-", b"+"], 1),
        };
        let reply = self.ask(client, command, args);
        assert_eq!(reply.error(), "", "{command} {:?}", self.key);
        let mut found: Vec<Element> = reply.items().chunks(width).map(words_in).collect();
        if self.kind == Kind::Zset {
            found.iter_mut().for_each(|element| element.reverse());
        }
        found
    }
    fn look_up(&self, client: &mut Client, index: usize, element: &Element) {
        let (first, index) = (&element[0][..], index.to_string());
        let (found, expected) = match self.kind {
            Kind::Hash => (self.ask(client, "HGET", &[first]), &element[1..]),
            Kind::List => (self.ask(client, "LINDEX", &[index.as_bytes()]), &element[..]),
            Kind::Set => (self.ask(client, "SISMEMBER", &[first]), &[b"1".to_vec()][..]),
            Kind::Zset => (self.ask(client, "ZSCORE", &[&element[1]]), &element[..1]),
            Kind::Stream => (self.ask(client, "XRANGE", &[first, first]), &element[..]),
        };
        assert_eq!(words_in(&[found]), expected, "element {index} of {:?}", self.key);
        if self.kind == Kind::Zset {
            let rank = self.ask(client, "ZRANK", &[&element[1]]);
            assert_eq!(words_in(&[rank]), [index.as_bytes()], "a rank in {:?}", self.key);
        }
    }
    /// No command tells these ids. They show in what a stream refuses.
    fn check_ids(&self, client: &mut Client) {
        if let Some((ms, sequence)) = self.last_id {
            let reply = self.ask(client, "XADD", &[format!("{ms}-{sequence}").as_bytes(), b"n", b"again"]);
            assert!(reply.error().contains("equal or smaller"), "the last id of {:?}: {reply:?}", self.key);
        }
        if let Some((ms, sequence)) = self.deleted_id {
            let reply = self.ask(client, "XSETID", &[format!("{ms}-{}", sequence - 1).as_bytes()]);
            assert!(reply.error().contains("max_deleted"), "the deleted id of {:?}: {reply:?}", self.key);
        }
    }
    /// Adds an element that is made of `text` behind the last one, and removes the first one.
    /// Each group of a stream advances by one entry.
    pub(super) fn change(&mut self, client: &mut Client, text: &str) {
        let added = match self.kind {
            Kind::Hash => vec![text.to_owned(), "new".into()],
            Kind::List | Kind::Set => vec![text.to_owned()],
            Kind::Zset => vec!["inf".into(), text.to_owned()],
            Kind::Stream => {
                let (ms, sequence) = self.last_id.as_mut().expect("a stream has a last id");
                *sequence += 1;
                let (id, wish) = (format!("{ms}-{sequence}"), format!("{ms}-*"));
                let reply = self.ask(client, "XADD", &[wish.as_bytes(), b"new", text.as_bytes()]);
                assert_eq!(reply, Reply::bulk(&id), "the next id of {:?}", self.key);
                vec![id, "new".into(), text.to_owned()]
            }
        };
        if self.kind != Kind::Stream {
            let words: Vec<_> = added.iter().map(String::as_bytes).collect();
            let count = if self.kind == Kind::List { self.listed().len() + 1 } else { 1 };
            let reply = self.ask(client, self.kind.adding(), &words);
            assert_eq!(reply, Reply::Integer(count as i64), "adding to {:?}", self.key);
        }
        // Members of one score are in the order of their bytes.
        let is_behind = |elements: &&Elements| match elements {
            Elements::One(words) if self.kind == Kind::Zset => {
                words[0] == "inf".into() && words[1].bytes()[..] > *text.as_bytes()
            }
            _ => false,
        };
        let place = self.elements.len() - self.elements.iter().filter(is_behind).count();
        self.elements.insert(place, Elements::One(added.into_iter().map(Text::Plain).collect()));
        let key = self.key.bytes();
        let pending: Vec<_> = self.groups.iter().map(|group| group.advance(client, &key, text)).collect();
        self.remove_first(client);
        if !self.groups.is_empty() {
            // Only the node knows the new times.
            self.groups = Group::all_of(client, &key);
            let found: Vec<_> = self.groups.iter().map(Group::pending_ids).collect();
            assert_eq!(found, pending, "the pending entries of {:?}", self.key);
        }
    }
    fn remove_first(&mut self, client: &mut Client) {
        let first = self.listed().swap_remove(0);
        let reply = match self.kind {
            Kind::Hash => self.ask(client, "HDEL", &[&first[0]]),
            Kind::List => self.ask(client, "LREM", &[b"1", &first[0]]),
            Kind::Set => self.ask(client, "SREM", &[&first[0]]),
            Kind::Zset => self.ask(client, "ZREM", &[&first[1]]),
            Kind::Stream => self.ask(client, "XDEL", &[&first[0]]),
        };
        assert_eq!(reply, Reply::Integer(1), "removing from {:?}", self.key);
        match &mut self.elements[0] {
            Elements::Numbered { from, to } if *from + 1 < *to => *from += 1,
            _ => drop(self.elements.remove(0)),
        }
    }
}

/// The strings and numbers in these replies, however they are nested.
fn words_in(replies: &[Reply]) -> Element {
    let words = |reply: &Reply| match reply {
        Reply::Bulk(bytes) => vec![bytes.clone()],
        Reply::Integer(number) => vec![number.to_string().into()],
        other => words_in(other.items()),
    };
    replies.iter().flat_map(words).collect()
}

/// The same as one can read it.
pub(super) fn shown(elements: &[Element]) -> Vec<Vec<String>> {
    elements.iter().map(|words| words.iter().map(|word| word.escape_ascii().to_string()).collect()).collect()
}
