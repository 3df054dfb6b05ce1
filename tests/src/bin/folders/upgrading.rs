//! Folders on their way from format 2, without trees, and from the format before, with its peer protocol.

use crate::catch::{freeze_when, proof, until_caught};
use crate::moving::{join_and_hang, move_proof};
use crate::site::{SMALL, Site, wait_down};
use crate::stored::Stored;
use crate::strong::three;
use crate::writer::Writer;
use kvorum_core::value::Kind;
use kvorum_tests::folders::{Held, data_of, unpack};
use kvorum_tests::node::Node;

/// Three members that run the binary which `KVORUM_FORMER_BIN` names.
fn former_nodes(site: &Site) -> Vec<Node> {
    let former = std::env::var_os("KVORUM_FORMER_BIN");
    let former = former.expect("KVORUM_FORMER_BIN names a kvorum of the format before");
    three(&Site { binary: former.as_ref(), ..*site }, &[])
}

fn upgrade(site: &Site, node: &mut Node) {
    node.terminate();
    node.binary = site.binary.into();
    node.spawn(&[]);
}

pub fn half_upgraded_during_move(site: &Site) -> Held {
    until_caught(site, |site| {
        let mut nodes = former_nodes(site);
        let mut writer = Writer::at(&nodes[0]);
        writer.all_kinds("");
        writer.keyspaces(&nodes[0], &["create 2 --mode strong --single"]);
        writer.select(2);
        writer.across_slots();
        writer.select(1);
        writer.strong_kinds("");
        writer.collections("");
        writer.series("bulk/", 80, 1, 50);
        for index in 0..2 {
            upgrade(site, &mut nodes[index]);
            writer.held.wait_whole(&mut nodes);
        }
        nodes[2].kill();
        wait_down(&writer.held, &nodes[0], "n3");
        writer.held.change_all(&nodes[0], "written while n3 was down");
        join_and_hang(site, &mut nodes);
        nodes.iter_mut().for_each(Node::kill);

        let stored = Stored::of_all(&nodes)?;
        // Learners need peer protocol 6.
        let found = format!("{}; {}", gate_proof(site, &stored), move_proof(&nodes)?);
        let story = "Three members of the format before. n1 and n2 were upgraded. n3 was killed and has missed \
                     changes, so the cluster is still at the former peer protocol. n4 joined, and all were killed \
                     when it had some of its partitions.";
        Ok(writer.held(story, &nodes).with_proof(found))
    })
}

/// Proves that only n3 has the format before, and that all are at that format's newest peer protocol.
fn gate_proof(site: &Site, stored: &[Stored]) -> String {
    let formats: Vec<_> = stored.iter().map(|it| it.format).collect();
    let protocols: Vec<_> = stored.iter().map(|it| u32::from(it.topology().protocol)).collect();
    assert_eq!(formats, (0..stored.len()).map(|at| site.format - u32::from(at == 2)).collect::<Vec<_>>());
    assert_eq!(protocols, vec![site.format + 1; stored.len()]);
    format!("formats: {formats:?}; protocols: {protocols:?}")
}

/// Databases 0 and 1 stay empty, so that a test can put its own load there.
pub fn upgraded_but_one(site: &Site) -> Held {
    let mut nodes = former_nodes(site);
    let mut writer = Writer::at(&nodes[0]);
    let made = ["create 2 --mode strong --single", "create 3 --mode strong", "create 4 --r 1 --w 1"];
    writer.keyspaces(&nodes[0], &made);
    for id in [2, 3] {
        writer.select(id);
        writer.strong_kinds("");
        writer.collections("");
    }
    writer.select(4);
    writer.all_kinds("");
    for index in 0..2 {
        upgrade(site, &mut nodes[index]);
        writer.held.wait_whole(&mut nodes);
    }
    nodes[2].kill();
    wait_down(&writer.held, &nodes[0], "n3");
    for node in &nodes[..2] {
        [2, 3]
            .into_iter()
            .for_each(|id| writer.held.change(node, id, &format!("written through {}", node.name)));
    }
    nodes[..2].iter_mut().for_each(|node| _ = node.terminate());
    let found = gate_proof(site, &Stored::of_all(&nodes).expect("they have ended"));
    let story = "Three members of the format before. n1 and n2 were upgraded. n3 was killed and has missed changes \
                 of strong keys, so the cluster is still at the former peer protocol. The others were stopped by \
                 SIGTERM.";
    writer.held(story, &nodes).with_proof(found)
}

/// Opens a kept folder of format 2. Its collections get their trees only once a command needs them.
pub fn upgraded(site: &Site) -> Held {
    unpack(&data_of(2).join("collections.tar.gz"), site.root);
    let mut held = Held::read(&data_of(2).join("collections.jsonl"));
    let mut nodes = [Node::new(site.root, "n1", SMALL)];
    nodes[0].spawn(&[]);
    nodes[0].wait_ready();
    held.change(&nodes[0], 2, "written after the upgrade");
    let mut used = held.clone();
    used.rows.retain(|keyspace, _| *keyspace == 2);
    used.check(&nodes[0]);
    let found = freeze_when(&nodes, "trees are built", || {
        let large = Stored::of(&nodes[0])?.large;
        let count = |form| large.values().filter(|found| **found == form).count();
        proof(&[
            (count((Kind::SortedSet, true)), "large sorted sets with a tree"),
            (count((Kind::SortedSet, false)), "without one"),
            (count((Kind::List, true)), "large lists with a tree"),
            (count((Kind::List, false)), "without one"),
        ])
    });
    nodes[0].kill();
    held.about.story =
        "The folder `collections` of format 2 was upgraded. Only keyspace 2 was used. Killed when idle."
            .into();
    held.with_proof(found)
}
