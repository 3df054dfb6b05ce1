//! Writes collections of all types, in each form in which they are stored.

use crate::writer::{FAR_MS, Writer};
use kvorum_tests::folders::{Collection, Elements, Kind, Row, Text};
use std::ops::Range;

/// So many elements lie in the record of their key.
pub const INLINE: usize = 12;
/// More than 128, so that each element has a record of its own.
pub const LARGE: usize = 140;
/// More than 1,000, so that they are deleted as one range.
pub const HUGE: usize = 1_010;

pub fn numbered(numbers: Range<usize>) -> Elements {
    Elements::Numbered { from: numbers.start, to: numbers.end }
}

pub fn one(words: &[&str]) -> Elements {
    Elements::One(words.iter().copied().map(Text::from).collect())
}

/// A collection with the first `count` numbered elements.
pub fn counted(key: &str, kind: Kind, count: usize) -> Collection {
    let last_id = (kind == Kind::Stream).then_some((count as u64, 1));
    Collection { last_id, ..Collection::new(key, kind, vec![numbered(0..count)]) }
}

impl Writer {
    /// Each type inline and large, with elements removed, and bits. Each key begins with `tag`, which has no blank.
    pub fn collections(&mut self, tag: &str) {
        for kind in Kind::ALL {
            for (size, count) in [("inline", INLINE), ("large", LARGE)] {
                self.thinned(&format!("{tag}{size}-{}", kind.name()), kind, count);
            }
        }
        let key = format!("{tag}bits");
        self.say(&format!(
            "SETBIT {key} 0 1; SETBIT {key} 9 1; BITFIELD {key} SET u8 24 255; SETBIT {key} 24 0"
        ));
        self.note(Row::Value {
            key: Text::Plain(key),
            value: Text::Hex { hex: "8040007f".into() },
            ends_at_ms: None,
        });
        let key = format!("{tag}many-bits");
        self.say(&format!("SETBIT {key} 79999 1; SETBIT {key} 79999 0"));
        let value = Text::Repeated { repeat: "\0".into(), times: 10_000 };
        self.note(Row::Value { key: Text::Plain(key), value, ends_at_ms: None });
    }
    /// Each type with an end and with odd elements, and large collections that were deleted, replaced, renamed or trimmed.
    pub fn rare_collections(&mut self, tag: &str) {
        for kind in Kind::ALL {
            let key = |name: &str| format!("{tag}{name}-{}", kind.name());
            self.odd(&key("odd-inline"), kind, 10);
            // Above 2 KiB a few elements make a large collection, and a name above 1 KiB is stored under its hash.
            self.odd(&key("odd-large"), kind, 3_000);
        }
        let key = |name: &str| format!("{tag}{{{name}}}");
        for (name, kind, count, last) in [
            ("deleted", Kind::Hash, LARGE, "DEL KEY"),
            ("deleted-as-a-range", Kind::List, HUGE, "DEL KEY"),
            ("ended", Kind::Zset, LARGE, "PEXPIREAT KEY 1000"),
            ("ends-soon", Kind::Set, LARGE, "PEXPIRE KEY 1"),
            ("emptied", Kind::List, LARGE, "LTRIM KEY 1 0"),
        ] {
            self.add(&counted(&key(name), kind, count));
            self.say(&last.replace("KEY", &key(name)));
            self.note(Row::Gone { key: Text::Plain(key(name)), gone: format!("large before {last}") });
        }
        let replaced = key("replaced-by-a-string");
        self.add(&counted(&replaced, Kind::Set, LARGE));
        self.set(Text::Plain(replaced), "a string".into(), None);

        let (old, new) = (key("renamed") + "old", key("renamed") + "new");
        self.add(&counted(&new, Kind::List, LARGE));
        self.add(&counted(&old, Kind::Hash, LARGE));
        self.say(&format!("RENAME {old} {new}"));
        self.note(Row::Gone { key: Text::Plain(old), gone: "renamed over a large list".into() });
        self.note(Row::Collection(counted(&new, Kind::Hash, LARGE)));

        let trimmed = key("trimmed");
        self.add(&counted(&trimmed, Kind::List, HUGE + 20));
        self.say(&format!("LTRIM {trimmed} {HUGE} -1"));
        self.note(Row::Collection(Collection::new(
            trimmed.as_str(),
            Kind::List,
            vec![numbered(HUGE..HUGE + 20)],
        )));

        let empty = key("empty-stream");
        self.say(&format!("XADD {empty} 5-1 n 1; XTRIM {empty} MAXLEN 0; XSETID {empty} 77-7"));
        let empty = Collection {
            last_id: Some((77, 7)),
            ..Collection::new(empty.as_str(), Kind::Stream, Vec::new())
        };
        self.note(Row::Collection(empty));
    }
    /// A list that a backup reads in several pages, and a restore writes in several steps.
    pub fn list_of_several_pages(&mut self, key: &str) {
        let long = |number: usize| {
            Elements::One(vec![Text::Repeated { repeat: format!("{number:05}"), times: 12_000 }])
        };
        let list = Collection::new(key, Kind::List, (0..20).map(long).collect());
        self.add(&list);
        self.note(Row::Collection(list));
    }
    /// Adds its elements, and notes nothing.
    pub fn add(&mut self, collection: &Collection) {
        let (key, listed) = (collection.key.bytes(), collection.listed());
        let head = [collection.kind.adding().as_bytes(), &key];
        // `XADD` takes one element. A transaction makes one step of them all.
        let per_command = if collection.kind == Kind::Stream { 1 } else { listed.len() };
        self.say("MULTI");
        for elements in listed.chunks(per_command) {
            self.ask(
                &head.into_iter().chain(elements.iter().flatten().map(Vec::as_slice)).collect::<Vec<_>>(),
            );
        }
        self.say("EXEC");
    }
    /// Numbered elements, of which the first, the last and one between them are removed.
    fn thinned(&mut self, key: &str, kind: Kind, count: usize) {
        let (mut collection, last) = (counted(key, kind, count), count - 1);
        self.add(&collection);
        collection.elements = vec![numbered(1..5), numbered(6..last)];
        self.say(&match kind {
            Kind::Hash => format!("HDEL {key} f0 f5 f{last}"),
            Kind::List => format!("LPOP {key}; LREM {key} 1 e5; RPOP {key}; LINSERT {key} AFTER e4 inserted"),
            Kind::Set => format!("SREM {key} e0 e5 e{last}"),
            Kind::Zset => format!("ZPOPMIN {key}; ZINCRBY {key} -0.25 m5; ZPOPMAX {key}"),
            Kind::Stream => format!("XTRIM {key} MINID 2; XDEL {key} 6-1 {count}-1"),
        });
        match kind {
            Kind::List => collection.elements.insert(1, one(&["inserted"])),
            Kind::Zset => collection.elements.insert(1, one(&["5.25", "m5"])),
            Kind::Stream => collection.deleted_id = collection.last_id,
            Kind::Hash | Kind::Set => {}
        }
        self.note(Row::Collection(collection));
    }
    /// A collection with an end, whose names and values are empty, binary, Korean, and `long_bytes` long.
    fn odd(&mut self, key: &str, kind: Kind, long_bytes: usize) {
        let long = Text::Repeated { repeat: "0123456789".into(), times: long_bytes / 10 };
        let texts = ["서울".into(), "".into(), Text::Hex { hex: "00ff0d0a80".into() }, long];
        let (scores, ids) = (["-inf", "-1.5", "0", "inf"], ["0-1", "1-0", "1-1", "18446744073709551615-7"]);
        let element = |index: usize| {
            let (name, value) = (texts[index].clone(), texts[(index + 1) % texts.len()].clone());
            Elements::One(match kind {
                Kind::Hash => vec![name, value],
                Kind::List | Kind::Set => vec![name],
                Kind::Zset => vec![scores[index].into(), name],
                Kind::Stream => vec![ids[index].into(), name, value, "second".into(), "field".into()],
            })
        };
        let collection = Collection {
            ends_at_ms: Some(FAR_MS),
            last_id: (kind == Kind::Stream).then_some((u64::MAX, 7)),
            ..Collection::new(key, kind, (0..texts.len()).map(element).collect())
        };
        self.add(&collection);
        self.say(&format!("PEXPIREAT {key} {FAR_MS}"));
        self.note(Row::Collection(collection));
    }
}
