//! Writes what format 4 has brought to databases, and makes folders with it: strings of over 16 MiB, flushes
//! that remove a span, caches that evict at random, and steps that are kept for an owner or a backup.

use crate::catch::proof;
use crate::interrupted::journal_of;
use crate::modes::redis_nodes;
use crate::site::{SMALL, Site, done, wait_down, wait_merged};
use crate::stored::Stored;
use crate::structures::CACHED_UNTIL_MS;
use crate::writer::{FAR_MS, Writer};
use kvorum_tests::folders::{Held, LongString, Row, Text};
use kvorum_tests::node::Node;
use kvorum_tests::resp::Reply;

/// The longest string that is one value.
const VALUE_BYTES_MAX: usize = 16 << 20;
const STRING_BYTES_MAX: usize = 512 << 20;

impl Writer {
    /// Strings of over 16 MiB that are nearly all zeros. Each key begins with `tag`, which has no blank.
    pub fn sparse_strings(&mut self, tag: &str) {
        let pieces = [(0, "first"), (VALUE_BYTES_MAX - 4, "across 16 MiB"), (STRING_BYTES_MAX - 4, "last")];
        let longest = self.long_string(&format!("{tag}longest"), pieces.map(|(at, text)| (at, text.into())));
        self.note(Row::Long(longest));

        // Both keys have the slot of the hash tag.
        let (bits, result) = (format!("{{{tag}bits}}"), format!("{{{tag}bits}}-or"));
        self.say(&format!("SETBIT {bits} 1 1; SETBIT {bits} 160000001 1; BITOP OR {result} {bits} {bits}"));
        self.say(&format!("PEXPIREAT {bits} {FAR_MS}"));
        for (key, ends_at_ms) in [(bits, Some(FAR_MS)), (result, None)] {
            let pieces = vec![(0, "@".into()), (20_000_000, "@".into())];
            self.note(Row::Long(LongString {
                key: Text::Plain(key),
                length: 20_000_001,
                pieces,
                ends_at_ms,
            }));
        }

        let key = format!("{tag}was-long");
        self.long_string(&key, [(VALUE_BYTES_MAX, "end".into())]);
        self.set(Text::Plain(key), "short again".into(), None);
    }

    /// A string of over 16 MiB without zeros, which compresses well.
    pub fn dense_string(&mut self, key: &str) {
        let piece = Text::Repeated { repeat: "01234567".into(), times: VALUE_BYTES_MAX / 8 + 1_000 };
        let dense = self.long_string(key, [(0, piece)]);
        self.note(Row::Long(dense));
    }

    fn long_string(&mut self, key: &str, pieces: impl IntoIterator<Item = (usize, Text)>) -> LongString {
        let mut string = LongString { key: key.into(), length: 0, pieces: Vec::new(), ends_at_ms: None };
        pieces.into_iter().for_each(|(offset, piece)| string.write(&mut self.client, offset, piece));
        string
    }

    /// Makes this strong keyspace a cache that has evicted keys at random. All its keys have one slot.
    pub fn random_cache(&mut self, node: &Node, keyspace: u8) {
        self.select(keyspace);
        self.keyspaces(node, &[&format!("alter {keyspace} --max-bytes 64K --evict random")]);
        let value = Text::Repeated { repeat: "0123456789".into(), times: 1_000 };
        let keys: Vec<_> =
            (1..=12).map(|number| (format!("cached {number}"), CACHED_UNTIL_MS - number)).collect();
        for (key, end) in &keys {
            self.ask(&[b"SET", key.as_bytes(), &value.bytes(), b"PXAT", end.to_string().as_bytes()]);
        }
        let mut are_there = Vec::new();
        for (key, end) in keys {
            let is_there = self.ask(&[b"EXISTS", key.as_bytes()]) == Reply::Integer(1);
            are_there.push(is_there);
            self.note(match is_there {
                true => Row::Value { key: Text::Plain(key), value: value.clone(), ends_at_ms: Some(end) },
                false => Row::Gone { key: Text::Plain(key), gone: "evicted".into() },
            });
        }
        // Six such values fit. Had the soonest gone, the first five would be among them.
        assert!(are_there[..5].contains(&false), "keys were evicted at random: {are_there:?}");
    }

    /// Fills the selected single keyspace so far that a flush removes a span, not each key.
    fn fill_for_flush(&mut self) {
        self.strong_kinds("flushed:");
        self.sparse_strings("flushed:");
        self.say("HSET flushed:fields a 1 b 2; HEXPIRE flushed:fields 1000000 FIELDS 1 a");
        self.series("flushed/", 17, 1, 1 << 20);
    }

    /// Flushes the selected keyspace, and writes one of its keys again.
    fn flush(&mut self) {
        self.say("FLUSHDB");
        self.forget_keys();
        for key in ["flushed:visits", "flushed:longest", "flushed:fields", "flushed/00000"] {
            self.note(Row::Gone { key: key.into(), gone: "flushed".into() });
        }
        self.set("flushed:lock".into(), "written after the flush".into(), None);
    }
}

pub fn long_strings(site: &Site) -> Held {
    let mut nodes = redis_nodes(site, 1, &[SMALL, &["--shards", "2"]].concat());
    let mut writer = Writer::at(&nodes[0]);
    writer.random_cache(&nodes[0], 2);
    writer.select(0);
    writer.sparse_strings("old:");
    writer.dense_string("dense");
    wait_merged(&nodes[0]);
    writer.sparse_strings("");
    nodes[0].kill();
    let strings = Stored::of(&nodes[0]).expect("it has ended").long_strings;
    let in_log = strings.iter().filter(|is_in_log| **is_in_log).count();
    let found = proof(&[(strings.len() - in_log, "long strings in tables"), (in_log, "in the log")]);
    let story = "One node of two shards in the mode redis, with strings of over 16 MiB and a cache that evicts at \
                 random. Killed when idle.";
    writer.held(story, &nodes).with_proof(found.expect("the dense string has pushed the old ones out"))
}

pub fn kept_steps(site: &Site) -> Held {
    let mut nodes = redis_nodes(site, 3, SMALL);
    let mut writer = Writer::at(&nodes[0]);
    writer.fill_for_flush();
    let elsewhere = tempfile::tempdir().expect("a temporary folder");
    done(&nodes[0], &format!("backup {}", elsewhere.path().join("backup").display()));
    writer.held.wait_whole(&mut nodes);
    nodes[2].kill();
    wait_down(&writer.held, &nodes[0], "n3");
    writer.flush();
    writer.sparse_strings("");
    writer.collections("");
    writer.random_cache(&nodes[0], 2);
    nodes.iter_mut().for_each(Node::kill);

    let journals = nodes.iter().map(|node| journal_of(node).expect("it has ended")).collect::<Vec<_>>();
    let [n1, n2, n3] = journals[..] else { unreachable!("there are three") };
    let missed = n1.applied - n3.applied;
    let stored = Stored::of_all(&nodes).expect("they have ended");
    let found = proof(&[
        (missed as usize, "steps of database 0 that n3 lacks"),
        (
            [n1, n2].iter().filter(|it| it.applied - it.kept_count <= n3.applied).count(),
            "owners that keep all",
        ),
        (n1.flush_count, "steps among them that remove all records as a span"),
        (n3.record_count, "records that n3 still has"),
        (stored.iter().filter(|it| it.is_pinned).count(), "folders with the mark of a backup's pin"),
    ]);
    let story = "Three members in the mode redis, just after a backup. n3 was killed, and has missed a flush of 17 MiB, \
                 strings of over 16 MiB, and a cache that evicts at random. The others keep those steps, and were \
                 killed when idle.";
    writer.held(story, &nodes).with_proof(found.expect("n3 was down"))
}
