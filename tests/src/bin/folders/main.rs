//! Makes the data folders that are kept as test data of a format, in states in which users have them.
//!
//! ```text
//! KVORUM_BIN=PATH folders OUT      OUT/NAME.tar.gz and OUT/NAME.jsonl for each, written by the kvorum at PATH
//! ```
//!
//! `CONTRIBUTING.md` says when. `tests/formats.rs` opens what is in `tests/data`.

use kvorum_tests::cluster::Status;
use kvorum_tests::folders::{
    About, Held, Place, Row, Text, claim_addresses, node_at, pack, series_pair, wait_whole,
};
use kvorum_tests::node::{Node, PATIENCE};
use kvorum_tests::resp::{Client, Reply};
use kvorum_tests::wait::until;
use std::path::Path;

/// Small memtables, so that little data makes tables.
const SMALL: &[&str] = &["--memory", "8M"];
/// In the year 2100.
const FAR_MS: u64 = 4_102_444_800_123;

fn main() {
    let out = std::env::args_os().nth(1).expect("usage: KVORUM_BIN=PATH folders OUT");
    let _claim = claim_addresses();
    for (name, make) in [
        ("newborn", newborn as fn(&Path) -> Held),
        ("one-shard", one_shard),
        ("two-shards-killed", two_shards_killed),
        ("sixteen-shards-memory", sixteen_shards_memory),
        ("three-members", three_members),
        ("late-member-killed", late_member_killed),
    ] {
        let dir = tempfile::tempdir().expect("a temporary folder");
        let held = make(dir.path());
        let out = Path::new(&out);
        pack(dir.path(), &out.join(format!("{name}.tar.gz")));
        held.write(&out.join(format!("{name}.jsonl")));
    }
}

/// Writes, and notes what must be there afterwards.
struct Writer {
    client: Client,
    rows: Vec<Row>,
}

impl Writer {
    fn at(node: &Node) -> Writer {
        Writer { client: node.client(), rows: Vec::new() }
    }
    fn ask(&mut self, args: &[&[u8]]) -> Reply {
        let reply = self.client.ask_bytes(args).expect("the node answers");
        assert!(reply.error().is_empty(), "{}", reply.error());
        reply
    }
    fn set(&mut self, key: Text, value: Text, ends_at_ms: Option<u64>) {
        let (name, bytes) = (key.bytes(), value.bytes());
        match ends_at_ms {
            None => self.ask(&[b"SET", &name, &bytes]),
            Some(at) => self.ask(&[b"SET", &name, &bytes, b"PXAT", at.to_string().as_bytes()]),
        };
        self.rows.push(Row::Value { key, value, ends_at_ms });
    }
    fn gone(&mut self, key: &str, gone: &str, last: &[&[u8]]) {
        self.ask(&[b"SET", key.as_bytes(), b"was here"]);
        self.ask(last);
        self.rows.push(Row::Gone { key: key.into(), gone: gone.into() });
    }
    /// Keys and values of all kinds, ends and deletions; `tag` keeps two such sets apart.
    fn all_kinds(&mut self, tag: &str) {
        let named = |name: &str| Text::Plain(format!("{tag}{name}"));
        self.set(named("fruit"), "apple".into(), None);
        self.set(named("empty value"), "".into(), None);
        self.set(named("서울"), "대한민국의 수도".into(), None);
        self.set(named("number"), "42".into(), None);
        self.set(named("line\r\nbreak"), "a\r\nb\0c".into(), None);
        self.set(named("long value"), Text::Repeated { repeat: "0123456789 ".into(), times: 20_000 }, None);
        self.set(named("ends in 2100"), "late".into(), Some(FAR_MS));
        let every: String = (0..=255).map(|byte| format!("{byte:02x}")).collect();
        let key = tag.bytes().map(|byte| format!("{byte:02x}")).collect::<String>() + "ff00fe0d0a";
        self.set(Text::Hex { hex: key }, Text::Hex { hex: every }, None);
        let key = format!("{tag}kept");
        self.set(key.as_str().into(), "for ever".into(), None);
        self.ask(&[b"EXPIRE", key.as_bytes(), b"100"]);
        self.ask(&[b"PERSIST", key.as_bytes()]);
        let key = format!("{tag}given an end");
        self.set(key.as_str().into(), "later".into(), Some(FAR_MS + 1));
        self.ask(&[b"PEXPIREAT", key.as_bytes(), (FAR_MS + 2).to_string().as_bytes()]);
        let Some(Row::Value { ends_at_ms, .. }) = self.rows.last_mut() else {
            unreachable!("it was just set")
        };
        *ends_at_ms = Some(FAR_MS + 2);
        let (deleted, past, soon) =
            (format!("{tag}deleted"), format!("{tag}ended"), format!("{tag}ends soon"));
        self.gone(&deleted, "deleted", &[b"DEL", deleted.as_bytes()]);
        self.gone(&past, "given an end in the past", &[b"PEXPIREAT", past.as_bytes(), b"1000"]);
        self.gone(&soon, "written to end after a moment", &[b"PSETEX", soon.as_bytes(), b"50", b"short"]);
    }
    /// Values that were written without having seen each other. Needs `--resolve siblings`.
    fn siblings(&mut self, key: &str, values: &[&str]) {
        self.ask(&[b"SET", key.as_bytes(), b"first"]);
        let seen = self.ask(&[b"KV.GET", key.as_bytes(), b"WITHCONTEXT"]);
        let context = seen.field("context").and_then(Reply::text).expect("a context");
        for value in values {
            self.ask(&[b"KV.PUT", key.as_bytes(), value.as_bytes(), b"CONTEXT", context.as_bytes()]);
        }
        // Beside them lies a deletion that had seen no more than they.
        self.ask(&[b"KV.DEL", key.as_bytes(), b"CONTEXT", context.as_bytes()]);
        self.rows.push(Row::Siblings {
            key: key.into(),
            values: values.iter().copied().map(Text::from).collect(),
        });
    }
    /// Writes a series again and again, all keys in each round.
    fn series(&mut self, series: &str, count: usize, rounds: usize, value_bytes: usize) {
        for round in 1..=rounds {
            for number in 0..count {
                let (key, value) = series_pair(series, number, round, value_bytes);
                self.client.push(&[b"SET", key.as_bytes(), &value]);
            }
            self.client.flush().expect("the node takes commands");
            (0..count)
                .for_each(|_| assert_eq!(self.client.receive().expect("the node answers"), Reply::ok()));
        }
        self.rows.push(Row::Series { series: series.into(), count, in_doubt: 0, round: rounds, value_bytes });
    }
    /// Sends a series, waits for half of the answers, and does `kill`.
    fn series_cut_off(&mut self, series: &str, kill: impl FnOnce()) {
        let (sent, count, value_bytes) = (600, 300, 200);
        for number in 0..sent {
            let (key, value) = series_pair(series, number, 1, value_bytes);
            self.client.push(&[b"SET", key.as_bytes(), &value]);
        }
        self.client.flush().expect("the node takes commands");
        (0..count).for_each(|_| assert_eq!(self.client.receive().expect("the node answers"), Reply::ok()));
        kill();
        let in_doubt = sent - count;
        self.rows.push(Row::Series { series: series.into(), count, in_doubt, round: 1, value_bytes });
    }
    fn held(self, story: &str, nodes: &[Node]) -> Held {
        let place = |node: &Node| Place {
            name: node.name.clone(),
            listen: node.listen,
            admin: node.admin,
            peer: node.peer,
        };
        let about = About { story: story.into(), nodes: nodes.iter().map(place).collect() };
        Held { about, rows: self.rows }
    }
}

/// Waits until the node's engines have merged tables, which compresses them.
fn wait_merged(node: &Node) {
    until(PATIENCE, "tables are merged", || {
        let text = kvorum_tests::http::get(node.admin, "/metrics").map_err(|error| error.to_string())?.text();
        let tables = text.lines().filter(|line| line.starts_with("kvorum_lsm_sstables"));
        let below = tables.filter(|line| !line.contains("level=\"0\"") && !line.ends_with(" 0")).count();
        if below > 0 { Ok(()) } else { Err("none yet".into()) }
    });
}

fn begin(root: &Path, flags: &[&str]) -> Node {
    let mut node = node_at(root, 1, flags);
    node.spawn(&["--bootstrap"]);
    node.wait_ready();
    node
}

fn newborn(root: &Path) -> Held {
    let mut node = begin(root, &[]);
    let writer = Writer::at(&node);
    node.terminate();
    writer.held("One node with the default flags, stopped before anything was written.", &[node])
}

fn one_shard(root: &Path) -> Held {
    let mut node = begin(root, &[SMALL, &["--partitions", "64"]].concat());
    let mut writer = Writer::at(&node);
    writer.all_kinds("old ");
    writer.series("bulk/", 200, 12, 3_500);
    wait_merged(&node);
    writer.series("more/", 200, 2, 3_500);
    writer.all_kinds("");
    node.terminate();
    let story =
        "One node, durability always: compressed tables, one just flushed and a log, stopped by SIGTERM.";
    writer.held(story, &[node])
}

fn two_shards_killed(root: &Path) -> Held {
    let flags = ["--partitions", "128", "--shards", "2", "--durability", "interval", "--resolve", "siblings"];
    let mut node = begin(root, &[SMALL, &flags].concat());
    let mut writer = Writer::at(&node);
    writer.siblings("old basket", &["milk", "eggs"]);
    writer.series("bulk/", 200, 12, 3_500);
    wait_merged(&node);
    writer.all_kinds("");
    writer.siblings("basket", &["우유", "달걀", "bread"]);
    writer.series_cut_off("cut off/", || node.kill());
    writer.held(
        "One node of two shards, durability interval, concurrent values, killed while it wrote.",
        &[node],
    )
}

fn sixteen_shards_memory(root: &Path) -> Held {
    let flags = ["--partitions", "64", "--shards", "16", "--durability", "memory"];
    let mut node = begin(root, &[SMALL, &flags].concat());
    let mut writer = Writer::at(&node);
    writer.all_kinds("");
    writer.series("few/", 100, 1, 50);
    node.kill();
    writer.held("One node of 16 shards, durability memory, all data in the logs, killed when idle.", &[node])
}

fn join(root: &Path, nodes: &mut Vec<Node>, flags: &[&str]) {
    let mut node = node_at(root, nodes.len() as u16 + 1, flags);
    node.spawn(&["--join", &nodes[0].peer.to_string()]);
    nodes.push(node);
    wait_whole(nodes);
}

/// Waits until somebody keeps hints for a member that is down.
fn wait_hints(node: &Node) {
    until(PATIENCE, "hints wait", || match Status::of(&node.url())?.hints {
        0 => Err("none".into()),
        _ => Ok(()),
    });
}

fn three_members(root: &Path) -> Held {
    let flags = ["--partitions", "64", "--resolve", "siblings"];
    let mut nodes = vec![begin(root, &[SMALL, &flags].concat())];
    join(root, &mut nodes, &[SMALL, &["--shards", "2"]].concat());
    join(root, &mut nodes, SMALL);
    let mut writer = Writer::at(&nodes[0]);
    writer.all_kinds("old ");
    writer.siblings("old basket", &["milk", "eggs"]);
    writer.series("bulk/", 500, 1, 100);
    nodes[2].kill();
    writer.all_kinds("");
    writer.siblings("basket", &["우유", "달걀", "bread"]);
    wait_hints(&nodes[0]);
    for node in &mut nodes[..2] {
        node.terminate();
    }
    let story = "Three members, N=3, one of them of two shards. n3 was killed, the others wrote on and noted what it lacks, \
                 and were stopped by SIGTERM.";
    writer.held(story, &nodes)
}

fn late_member_killed(root: &Path) -> Held {
    let flags = ["--partitions", "64", "--n", "2", "--r", "1", "--w", "2"];
    let mut nodes = vec![begin(root, &[SMALL, &flags].concat())];
    join(root, &mut nodes, SMALL);
    let mut writer = Writer::at(&nodes[1]);
    writer.all_kinds("old ");
    writer.series("bulk/", 500, 1, 100);
    join(root, &mut nodes, &[SMALL, &["--shards", "4"]].concat());
    let rows = std::mem::take(&mut writer.rows);
    nodes[1].kill();
    let mut writer = Writer { rows, ..Writer::at(&nodes[0]) };
    writer.all_kinds("");
    wait_hints(&nodes[0]);
    let (first, third) = nodes.split_at_mut(2);
    writer.series_cut_off("cut off/", || {
        third[0].kill();
        first[0].kill();
    });
    let story = "Three members, N=2. n3 joined when there was data. n2 was killed, the others kept hints for it, and were \
                 killed while they wrote.";
    writer.held(story, &nodes)
}
