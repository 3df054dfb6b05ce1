//! Folders and a backup of clusters with `--placement ring`.

use crate::catch::until_caught;
use crate::moving::{join_and_hang, move_proof};
use crate::site::{SMALL, Site, done, wait_down};
use crate::writer::Writer;
use kvorum_tests::folders::Held;
use kvorum_tests::node::Node;

/// So many members with so many tokens each. They have keys of both kinds, and a cache that evicts at random.
fn ring(site: &Site, member_count: usize, tokens: &str) -> (Vec<Node>, Writer) {
    let flags = ["--partitions", "64", "--placement", "ring", "--tokens", tokens];
    let mut nodes = vec![site.begin(&[SMALL, &flags].concat())];
    (1..member_count).for_each(|_| site.join(&mut nodes, SMALL));
    let mut writer = Writer::at(&nodes[0]);
    assert_eq!(writer.held.about.tokens, tokens.parse().ok());
    writer.all_kinds("");
    writer.keyspaces(&nodes[0], &["create 2 --mode strong --single"]);
    writer.random_cache(&nodes[0], 2);
    writer.select(1);
    writer.strong_kinds("");
    writer.sparse_strings("");
    writer.series("bulk/", 80, 1, 50);
    (nodes, writer)
}

pub fn hash_ring(site: &Site) -> Held {
    let (mut nodes, mut writer) = ring(site, 4, "8");
    writer.held.note_owners(&nodes[0]);
    for node in &mut nodes {
        node.terminate();
    }
    let story = "Four members on a hash ring with 8 tokens each, with strings of over 16 MiB and a cache that evicts at \
                 random. Stopped by SIGTERM.";
    writer.held(story, &nodes)
}

pub fn learner_killed(site: &Site) -> Held {
    until_caught(site, |site| {
        let (mut nodes, mut writer) = ring(site, 3, "128");
        join_and_hang(site, &mut nodes);
        wait_down(&writer.held, &nodes[0], "n4");
        writer.held.change_all(&nodes[0], "written during the move");
        nodes.iter_mut().for_each(Node::kill);
        let story = "Three members on a hash ring with 128 tokens each. n4 joined, and hung as a learner when it had some \
                     of its partitions. The others wrote on. All were killed.";
        Ok(writer.held(story, &nodes).with_proof(move_proof(&nodes)?))
    })
}

pub fn backup(site: &Site) -> Held {
    let elsewhere = tempfile::tempdir().expect("a temporary folder");
    let (nodes, mut writer) = ring(&Site { root: elsewhere.path(), ..*site }, 3, "8");
    writer.dense_string("dense");
    done(&nodes[0], &format!("backup {}", site.root.join("backup").display()));
    let story = "A backup of three members on a hash ring with 8 tokens each, with strings of over 16 MiB and a cache \
                 that evicts at random.";
    writer.held(story, &[])
}
