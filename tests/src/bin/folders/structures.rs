//! Writes what format 3 has brought: consumer groups, expiring fields, trees, strings in chunks and caches.

use crate::collections::{HUGE, INLINE, LARGE, counted, numbered, one};
use crate::writer::{FAR_MS, Writer};
use kvorum_tests::folders::{Collection, FieldEnd, Group, Kind, Row, Text};
use kvorum_tests::node::Node;
use kvorum_tests::resp::Reply;

/// The start of the year 2100, which is within the lifetime of the cache.
pub const CACHED_UNTIL_MS: u64 = 4_102_444_800_000;

/// Each key begins with `tag`, which has no blank.
pub fn write(writer: &mut Writer, tag: &str) {
    for (size, count) in [("inline", INLINE), ("large", LARGE)] {
        groups(writer, &format!("{tag}{size}-groups"), count);
        expiring_fields(writer, &format!("{tag}{size}-fields"), count, 1);
    }
    trees(writer, tag);
    chunks(writer, tag);
}

fn groups(writer: &mut Writer, key: &str, count: usize) {
    let mut stream = counted(key, Kind::Stream, count);
    writer.add(&stream);
    let commands = "XGROUP CREATE KEY workers 0; XGROUP CREATE KEY 서울 $; XGROUP CREATE KEY destroyed 0; \
        XREADGROUP GROUP destroyed ann STREAMS KEY >; XGROUP DESTROY KEY destroyed; \
        XREADGROUP GROUP workers ann COUNT 4 STREAMS KEY >; XACK KEY workers 1-1; \
        XREADGROUP GROUP workers left COUNT 1 STREAMS KEY >; XGROUP DELCONSUMER KEY workers left; \
        XCLAIM KEY workers bob 0 3-1 RETRYCOUNT 7; XGROUP CREATECONSUMER KEY workers idle; XDEL KEY 4-1";
    writer.say(&commands.replace("KEY", key));
    (stream.elements, stream.deleted_id) = (vec![numbered(0..3), numbered(4..count)], Some((4, 1)));
    stream.groups = Group::all_of(&mut writer.client, key.as_bytes());
    let pending: Vec<_> = stream.groups.iter().map(Group::pending_ids).collect();
    assert_eq!(pending, [&["2-1", "3-1", "4-1"][..], &[]], "a deleted entry stays pending");
    writer.note(Row::Collection(stream));
}

/// A hash whose fields end late, never, or after `lifetime_ms`. The list leaves out the last kind.
pub fn expiring_fields(writer: &mut Writer, key: &str, count: usize, lifetime_ms: u64) {
    let mut hash = counted(key, Kind::Hash, count);
    writer.add(&hash);
    for (from, to, ends_at_ms) in [(2, 4, FAR_MS + 1), (6, count, FAR_MS)] {
        let names: Vec<_> = (from..to).map(|number| format!("f{number}")).collect();
        writer.say(&format!("HPEXPIREAT {key} {ends_at_ms} FIELDS {} {}", names.len(), names.join(" ")));
        hash.field_ends.push(FieldEnd { from, to, ends_at_ms });
    }
    writer.say(&format!("HEXPIRE {key} 100 FIELDS 2 f4 f5; HPERSIST {key} FIELDS 1 f4; HSET {key} f5 v5"));
    writer.say(&format!("HPEXPIRE {key} {lifetime_ms} FIELDS 2 f0 f1"));
    hash.elements = vec![numbered(2..count)];
    writer.note(Row::Collection(hash));
}

/// A sorted set and a list whose trees have inner pages.
fn trees(writer: &mut Writer, tag: &str) {
    let key = format!("{tag}zset-tree");
    writer.add(&counted(&key, Kind::Zset, HUGE / 2));
    writer.say(&format!("ZREMRANGEBYRANK {key} 100 199; ZADD {key} 150 between"));
    let elements = vec![numbered(0..100), one(&["150", "between"]), numbered(200..HUGE / 2)];
    writer.note(Row::Collection(Collection::new(key.as_str(), Kind::Zset, elements)));

    // The tree of a list has an entry for each run of elements, and each removal ends a run.
    let key = format!("{tag}list-tree");
    let with_gaps = (0..LARGE).flat_map(|number| [numbered(number..number + 1), one(&["gap"])]);
    writer.add(&Collection::new(key.as_str(), Kind::List, with_gaps.collect()));
    writer.say(&format!("LREM {key} 0 gap; LINSERT {key} BEFORE e9 inserted"));
    let elements = vec![numbered(0..9), one(&["inserted"]), numbered(9..LARGE)];
    writer.note(Row::Collection(Collection::new(key.as_str(), Kind::List, elements)));
}

fn chunks(writer: &mut Writer, tag: &str) {
    let repeated = |text: &str, times| Text::Repeated { repeat: text.into(), times };
    let key = format!("{tag}chunks");
    writer.ask(&[b"SET", key.as_bytes(), &repeated("0123456789", 1_000).bytes()]);
    // The first chunk ends at byte 2,048.
    writer.say(&format!("SETRANGE {key} 2040 two-chunks; APPEND {key} appended"));
    let parts = vec![
        repeated("0123456789", 204),
        "two-chunks".into(),
        repeated("0123456789", 795),
        "appended".into(),
    ];
    writer.note(Row::Parts { key: Text::Plain(key), parts });

    let key = format!("{tag}sparse-chunks");
    writer.say(&format!("SETRANGE {key} 100000 end; SETBIT {key} 400001 1"));
    let parts = vec![repeated("\0", 50_000), "@".into(), repeated("\0", 49_999), "end".into()];
    writer.note(Row::Parts { key: Text::Plain(key), parts });

    let key = format!("{tag}chunks-with-an-end");
    writer.ask(&[b"SET", key.as_bytes(), &repeated("ab", 5_000).bytes()]);
    writer.say(&format!("PEXPIREAT {key} {FAR_MS}; APPEND {key} ab"));
    writer.note(Row::Value { key: Text::Plain(key), value: repeated("ab", 5_001), ends_at_ms: Some(FAR_MS) });

    let key = format!("{tag}whole-again");
    writer.say(&format!("SETRANGE {key} 10000 end"));
    writer.set(Text::Plain(key), repeated("one record ", 300), None);
}

/// Makes the single keyspace 2 a cache that has evicted keys, and switches notifications on.
pub fn cache(writer: &mut Writer, node: &Node) {
    writer.select(2);
    writer.say("CONFIG SET notify-keyspace-events Exe");
    writer.keyspaces(node, &["alter 2 --max-bytes 64K --ttl-max 36500d"]);
    let value = Text::Repeated { repeat: "0123456789".into(), times: 1_000 };
    let evicted = ["evicted first", "evicted next"];
    for key in evicted {
        writer.ask(&[
            b"SET",
            key.as_bytes(),
            &value.bytes(),
            b"PXAT",
            CACHED_UNTIL_MS.to_string().as_bytes(),
        ]);
    }
    // Six such values fit.
    for number in 1..=6 {
        writer.set(Text::Plain(format!("cached {number}")), value.clone(), Some(CACHED_UNTIL_MS + number));
    }
    for key in evicted {
        assert_eq!(writer.ask(&[b"EXISTS", key.as_bytes()]), Reply::Integer(0), "{key}");
        writer.note(Row::Gone { key: key.into(), gone: "evicted".into() });
    }
}
