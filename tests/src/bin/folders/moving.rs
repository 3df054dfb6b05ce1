//! Folders of a cluster that was stopped while partitions moved to a new member, or waited for room there.

use crate::catch::{freeze_when, proof, until_caught};
use crate::site::{SMALL, Site, done, wait_down};
use crate::stored::{JournalId, Stored};
use crate::strong::three;
use crate::writer::Writer;
use kvorum_tests::folders::Held;
use kvorum_tests::node::Node;
use rustix::process::Signal;

/// A quarter of the partitions that the fourth member gets.
const SOME: usize = 12;

pub fn stopped_during_move(site: &Site) -> Held {
    until_caught(site, |site| {
        let mut nodes = three(site, &[]);
        let mut writer = Writer::at(&nodes[0]);
        writer.all_kinds("");
        writer.select(1);
        writer.all_kinds("");
        writer.strong_kinds("");
        writer.series("bulk/", 80, 1, 50);
        writer.collections("");
        join_and_hang(site, &mut nodes);
        wait_down(&writer.held, &nodes[0], "n4");
        writer.held.change_all(&nodes[0], "written during the move");
        for node in &mut nodes[..3] {
            node.terminate();
        }
        nodes[3].signal(Signal::TERM);
        nodes[3].signal(Signal::CONT);
        nodes[3].terminate();

        let found = move_proof(&nodes)?;
        let story = "Three members with strong keys. n4 joined and hung when it had some of its partitions. The others wrote \
                     on. All were stopped by SIGTERM.";
        Ok(writer.held(story, &nodes).with_proof(found))
    })
}

pub fn waiting_move(site: &Site) -> Held {
    let mut nodes = three(site, &[]);
    let mut writer = Writer::at(&nodes[0]);
    writer.all_kinds("");
    writer.select(1);
    writer.strong_kinds("");
    done(&nodes[0], "node drain n3 --yes");
    writer.series("bulk/", 160, 1, 60_000);
    site.spawn_next(&mut nodes, &["--disk-max", "8M"]);
    drop(nodes.remove(2));
    std::fs::remove_dir_all(site.root.join("n3")).expect("the folder can be removed");
    let found = freeze_when(&nodes, "the moves to n4 wait", || {
        let topology = Stored::of(&nodes[0])?.topology();
        proof(&[
            (topology.waiting.len(), "moves that wait in the topology of n1"),
            (topology.former_copies.into(), "copies that each key had"),
        ])
    });
    nodes.iter_mut().for_each(Node::kill);
    let story = "Three members, of which n3 was drained. n4 joined with a disk that is too small. All were killed \
                 while its moves waited for room.";
    writer.held(story, &nodes).with_proof(found)
}

/// Lets n4 join three members, and freezes it when it has some partitions.
pub fn join_and_hang(site: &Site, nodes: &mut Vec<Node>) {
    site.spawn_next(nodes, SMALL);
    // It stays frozen until the others have ended, so it gets no more than these.
    freeze_when(&nodes[3..], "n4 has some partitions", || match Stored::of(&nodes[3])?.strong().len() {
        count if count < SOME => Err(format!("only {count}")),
        _ => Ok(()),
    });
}

/// Proves that the folders are in the middle of the move to n4, and that n4 is a learner or is none.
pub fn move_proof(nodes: &[Node]) -> Result<String, String> {
    let first = Stored::of(&nodes[0])?;
    let (old, new) = (first.strong(), Stored::of(&nodes[3])?.strong());
    let moving = first.moving();
    let (arrived, awaited): (Vec<JournalId>, Vec<_>) =
        old.iter().filter(|(partition, _)| moving.contains(partition)).partition(|id| new.contains(*id));
    let found = proof(&[
        (moving.len(), "partitions that move in the topology of n1"),
        (arrived.len(), "strong ones among them of which n4 has keys"),
        (awaited.len(), "of which it has none"),
    ])?;
    let found = format!("{found}; n4 is a learner: {}", first.topology().is_learning);
    // The writes during the move may have begun a few journals.
    if awaited.len() < SOME || !first.topology().is_learning { Err(found) } else { Ok(found) }
}
