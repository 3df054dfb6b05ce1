//! Folders and backups whose strong keys are in journals, with collections, single keyspaces and rules about channels.

use crate::catch::{freeze_when, proof, until_caught};
use crate::interrupted::journal_of;
use crate::modes::redis_nodes;
use crate::site::{SMALL, Site, wait_down, wait_merged};
use crate::stored::{Journal, Stored};
use crate::strong::{back_up, three};
use crate::writer::Writer;
use kvorum_tests::folders::{Held, Kind, Row, series_pair};
use kvorum_tests::node::{Node, PATIENCE};
use kvorum_tests::resp::Client;
use kvorum_tests::wait::until_true;
use std::sync::atomic::{AtomicUsize, Ordering};

/// Five types, inline and large.
const FORM_COUNT: usize = 10;

/// Makes keyspace 2, which is single, and writes collections to it and to keyspace 1.
fn fill(writer: &mut Writer, node: &Node) {
    writer.keyspaces(node, &["create 2 --mode strong --single"]);
    writer.select(2);
    writer.collections("");
    writer.across_slots();
    writer.select(1);
    writer.strong_kinds("");
    writer.collections("old:");
}

pub fn collections(site: &Site) -> Held {
    let mut node = site.begin(&[SMALL, &["--partitions", "64", "--shards", "2"]].concat());
    let mut writer = Writer::at(&node);
    fill(&mut writer, &node);
    writer.rare_collections("old:");
    writer.series("bulk/", 20, 12, 35_000);
    wait_merged(&node);
    writer.users();
    writer.channel_users();
    writer.held.change(&node, 1, "written over a table");
    writer.collections("");
    node.terminate();
    let forms = Stored::of(&node).expect("it has ended").forms;
    let in_log = forms.iter().filter(|form| form.is_in_log).count();
    assert_eq!((in_log, forms.len()), (FORM_COUNT, 2 * FORM_COUNT), "{forms:?}");
    let story = "One node of two shards, with a single keyspace and rules about channels. Each type of collection is inline \
                 and large, in tables and in the log. Stopped by SIGTERM.";
    writer.held(story, &[node])
}

pub fn killed_under_load(site: &Site) -> Held {
    until_caught(site, |site| {
        let mut nodes = three(site, &[]);
        let mut writer = Writer::at(&nodes[0]);
        fill(&mut writer, &nodes[0]);
        let counts: [AtomicUsize; 12] = Default::default();
        std::thread::scope(|scope| {
            for (index, count) in counts.iter().enumerate() {
                let client = writer.held.client(&nodes[index % 3], 1 + u8::from(index >= 10));
                scope.spawn(move || write_until_failure(client, index, count));
            }
            let has_begun = || counts.iter().all(|count| count.load(Ordering::Relaxed) >= 8);
            until_true(PATIENCE, "all clients have answers", has_begun);
            freeze_when(&nodes, "steps are accepted and not applied", || unapplied(&nodes));
            nodes.iter_mut().for_each(Node::kill);
        });
        for (index, count) in counts.into_iter().map(AtomicUsize::into_inner).enumerate() {
            let key = load_key(index);
            let row = match index % 2 {
                0 => Row::Pushed { key: key.as_str().into(), pushed: count, in_doubt: 1 },
                _ => Row::Series { series: key, count, in_doubt: 1, round: 1, value_bytes: LOAD_VALUE_BYTES },
            };
            writer.held.rows.entry(1 + u8::from(index >= 10)).or_default().push(row);
        }
        let story = "Three members with collections, all killed at once while twelve clients pushed to lists and set keys.";
        Ok(writer.held(story, &nodes).with_proof(unapplied(&nodes)?))
    })
}

const LOAD_VALUE_BYTES: usize = 40;

fn load_key(index: usize) -> String {
    format!("load {index}/")
}

/// Sends one write at a time, and counts those that are acknowledged. A client of an even index pushes to a list, the others
/// write a series.
fn write_until_failure(mut client: Client, index: usize, count: &AtomicUsize) {
    let key = load_key(index);
    for number in 0.. {
        let (member, value) = series_pair(&key, number, 1, LOAD_VALUE_BYTES);
        let reply = match index % 2 {
            0 => client.ask_bytes(&[b"RPUSH", key.as_bytes(), &Kind::List.numbered(number)[0]]),
            _ => client.ask_bytes(&[b"SET", member.as_bytes(), &value]),
        };
        if !reply.is_ok_and(|reply| reply.error().is_empty()) {
            return;
        }
        count.fetch_add(1, Ordering::Relaxed);
    }
}

/// Counts the journals by what has become of their last step.
fn unapplied(nodes: &[Node]) -> Result<String, String> {
    let owners = Stored::of_all(nodes)?;
    let count = |is_so: fn(usize, usize) -> bool| {
        let is_counted = |id: &&_| {
            let journals: Vec<Journal> = owners.iter().map(|owner| owner.journal(**id)).collect();
            let last = journals.iter().map(|it| it.accepted.max(it.applied)).max().unwrap_or(0);
            let applied = journals.iter().filter(|it| it.applied == last).count();
            is_so(applied, journals.iter().filter(|it| it.accepted == last && it.applied < last).count())
        };
        owners[0].journals.keys().filter(is_counted).count()
    };
    proof(&[
        (
            count(|applied, accepted| applied == 0 && accepted == 1),
            "journals whose last step only one owner has accepted",
        ),
        (
            count(|applied, accepted| applied == 0 && accepted > 1),
            "that a majority has accepted and nobody has applied",
        ),
        (
            count(|applied, accepted| applied == 1 && accepted > 0),
            "that one has applied and others have only accepted",
        ),
    ])
}

pub fn requests(site: &Site) -> Held {
    let mut nodes = redis_nodes(site, 3, SMALL);
    let mut writer = Writer::at(&nodes[0]);
    writer.strong_kinds("");
    for node in &nodes {
        writer.held.change(node, 0, &format!("written through {}", node.name));
    }
    nodes[2].kill();
    wait_down(&writer.held, &nodes[0], "n3");
    for node in &nodes[..2] {
        writer.held.change(node, 0, &format!("written through {} while n3 was down", node.name));
    }
    nodes.iter_mut().for_each(Node::kill);
    let [first, lagging] = [0, 2].map(|index| journal_of(&nodes[index]).expect("it has ended"));
    let found = proof(&[
        (first.request_count, "records of requests in database 0 of n1"),
        (3 - first.listed_request_count, "members whose requests its last step does not list"),
        ((first.applied - lagging.applied) as usize, "steps that n3 lacks"),
    ]);
    let story = "Three members in the mode redis. Each has sent requests to database 0. n3 was killed and has missed \
                 steps. The others were killed when idle.";
    writer.held(story, &nodes).with_proof(found.expect("the members have taken turns"))
}

pub fn backup_folder(site: &Site) -> Held {
    let held = back_up(site, &site.root.join("backup").display().to_string(), fill_for_backup).0;
    let manifest = std::fs::read(site.root.join("backup/manifest.json")).expect("it has a manifest");
    let manifest: serde_json::Value = serde_json::from_slice(&manifest).expect("it is JSON");
    // A backup names the oldest format that reads it.
    assert_eq!(manifest["format"], 3, "{manifest}");
    held
}

fn fill_for_backup(writer: &mut Writer, node: &Node) -> &'static str {
    fill(writer, node);
    writer.rare_collections("");
    writer.list_of_several_pages("pages");
    writer.keyspaces(node, &["create 3 --resolve siblings"]);
    writer.select(3);
    writer.siblings("basket", &["우유", "달걀", "bread"]);
    writer.select(0);
    writer.all_kinds("");
    writer.users();
    writer.channel_users();
    "A backup of three members with all types of collections, a single keyspace, rules about channels and `default` off."
}
