//! Folders and backups with the keys of `structures`, on the ring and in `--mode redis`.

use crate::catch::proof;
use crate::collections::{INLINE, LARGE};
use crate::site::{SMALL, Site, done, wait_down, wait_merged};
use crate::stored::{Stored, Structure, reference_count};
use crate::structures;
use crate::writer::Writer;
use kvorum_tests::folders::Held;
use kvorum_tests::node::Node;
use std::time::{Duration, Instant};

/// So many members of a cluster in `--mode redis`. Each has these flags.
pub fn redis_nodes(site: &Site, count: usize, flags: &[&str]) -> Vec<Node> {
    let mut nodes = vec![site.begin(&[flags, &["--partitions", "64", "--mode", "redis"]].concat())];
    (1..count).for_each(|_| site.join(&mut nodes, flags));
    nodes
}

fn fill_ring(writer: &mut Writer, node: &Node) {
    writer.all_kinds("");
    writer.keyspaces(node, &["create 2 --mode strong --single", "create 3 --mode strong --max-bytes 1G"]);
    structures::cache(writer, node);
    writer.select(1);
    structures::write(writer, "");
}

fn fill_redis(writer: &mut Writer, node: &Node) {
    structures::cache(writer, node);
    writer.select(15);
    writer.across_slots();
    writer.select(0);
    writer.all_kinds("");
    writer.collections("");
    structures::write(writer, "");
}

/// Counts the records of each structure that are only in the log, or those that are in tables.
fn structures_in(node: &Node, is_in_log: bool) -> String {
    let stored = Stored::of(node).expect("it has ended");
    let count = |structure| stored.structures.get(&(structure, is_in_log)).copied().unwrap_or(0);
    let found = proof(&[
        (count(Structure::Group), "records of groups"),
        (count(Structure::FieldTree), "pages of trees of expiring fields"),
        (count(Structure::SortedSetTree), "of sorted sets"),
        (count(Structure::ListTree), "of lists"),
        (count(Structure::Chunk), "chunks"),
    ]);
    format!("in {}, {}", if is_in_log { "the log" } else { "tables" }, found.expect("each was written"))
}

pub fn ring_structures(site: &Site) -> Held {
    let mut node = site.begin(&[SMALL, &["--partitions", "64", "--shards", "2"]].concat());
    let mut writer = Writer::at(&node);
    fill_ring(&mut writer, &node);
    writer.series("bulk/", 20, 12, 35_000);
    wait_merged(&node);
    writer.held.change(&node, 1, "written over a table");
    node.terminate();
    let found = [false, true].map(|is_in_log| structures_in(&node, is_in_log)).join("; ");
    let story = "One node of two shards on the ring, with groups, expiring fields, trees, chunks and two \
                 caches. They are in tables, and changes of them in the log. Stopped by SIGTERM.";
    writer.held(story, &[node]).with_proof(found)
}

pub fn redis_killed(site: &Site) -> Held {
    let mut nodes = redis_nodes(site, 1, &["--shards", "2"]);
    let mut writer = Writer::at(&nodes[0]);
    fill_redis(&mut writer, &nodes[0]);
    let (began, lifetime_ms) = (Instant::now(), 5_000);
    structures::expiring_fields(&mut writer, "inline-fields-that-end-while-off", INLINE, lifetime_ms);
    structures::expiring_fields(&mut writer, "large-fields-that-end-while-off", LARGE, lifetime_ms);
    writer.series_cut_off("cut off/", || nodes[0].kill());
    assert!(began.elapsed() < Duration::from_millis(lifetime_ms), "the fields have outlived the node");
    let story = "One node of two shards in the mode redis, with groups, expiring fields, trees, chunks and \
                 a cache. Killed while it wrote. Some fields have expired since.";
    writer.held(story, &nodes).with_proof(structures_in(&nodes[0], true))
}

pub fn redis_members_killed(site: &Site) -> Held {
    let mut nodes = redis_nodes(site, 3, &[]);
    let mut writer = Writer::at(&nodes[0]);
    fill_redis(&mut writer, &nodes[0]);
    // n3 is the proposer of some of the databases. Changes of database 0 would make the archive too large.
    (1..16).for_each(|id| writer.held.change(&nodes[2], id, "written by three"));
    nodes[2].kill();
    wait_down(&writer.held, &nodes[0], "n3");
    writer.held.change_all(&nodes[1], "written while n3 was down");
    writer.series("referred to/", 5, 1, 3_000);
    writer.series_cut_off("cut off/", || nodes.iter_mut().for_each(Node::kill));
    let found = proof(&[
        (reference_count(&nodes[0]), "references in the log of n1"),
        (reference_count(&nodes[1]), "of n2"),
        (Stored::of(&nodes[0]).expect("it has ended").history_count, "journals with a history of proposers"),
    ]);
    let story = "Three members in the mode redis, with groups, expiring fields, trees, chunks and a cache. \
                 n3 was killed and has missed changes. The others were killed while they wrote.";
    writer.held(story, &nodes).with_proof(found.expect("values were large, and n3 had proposed"))
}

pub fn ring_backup(site: &Site) -> Held {
    let elsewhere = tempfile::tempdir().expect("a temporary folder");
    let node = Site { root: elsewhere.path(), ..*site }.begin(&["--partitions", "64"]);
    let mut writer = Writer::at(&node);
    fill_ring(&mut writer, &node);
    done(&node, &format!("backup {}", site.root.join("backup").display()));
    writer.held(
        "A backup of one node on the ring, with groups, expiring fields, trees, chunks and caches.",
        &[],
    )
}

pub fn redis_backup_stream(site: &Site) -> Held {
    let elsewhere = tempfile::tempdir().expect("a temporary folder");
    let nodes = redis_nodes(&Site { root: elsewhere.path(), ..*site }, 3, SMALL);
    let mut writer = Writer::at(&nodes[0]);
    fill_redis(&mut writer, &nodes[0]);
    std::fs::write(site.root.join("backup"), done(&nodes[0], "backup -")).expect("the file can be written");
    let story = "A backup of three members in the mode redis, with groups, expiring fields, trees, chunks \
                 and a cache.";
    writer.held(story, &[])
}
