//! Folders whose keys are all in available keyspaces.

use crate::catch::{proof, until_caught};
use crate::site::{SMALL, Site, wait_down, wait_merged};
use crate::stored::Stored;
use crate::writer::Writer;
use kvorum_tests::folders::Held;

pub fn newborn(site: &Site) -> Held {
    let mut node = site.begin(&[]);
    let writer = Writer::at(&node);
    node.terminate();
    writer.held("One node with the default flags, stopped before anything was written.", &[node])
}

pub fn two_shards_killed(site: &Site) -> Held {
    let flags = ["--partitions", "128", "--shards", "2", "--durability", "interval", "--resolve", "siblings"];
    let mut node = site.begin(&[SMALL, &flags].concat());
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

/// A shard begins to keep checkpoints of its trees when it holds 64 MiB.
pub fn checkpoint_killed(site: &Site) -> Held {
    until_caught(site, |site| {
        let mut node = site.begin(&["--partitions", "64", "--shards", "1", "--memory", "512M"]);
        let mut writer = Writer::at(&node);
        writer.all_kinds("old ");
        writer.series("bulk/", 90, 1, 1 << 20);
        writer.held.rows.entry(0).or_default().pop();
        writer.series("bulk/", 90, 1, 50);
        node.terminate();
        node.flags = SMALL.iter().map(|flag| flag.to_string()).collect();
        node.spawn(&[]);
        node.wait_ready();
        writer.move_to(&node);
        writer.series("more/", 20, 12, 35_000);
        wait_merged(&node);
        writer.held.change_all(&node, "written after the checkpoint");
        writer.all_kinds("");
        node.kill();
        let Stored { has_checkpoint, annotation_count, .. } = Stored::of(&node)?;
        let found =
            proof(&[(has_checkpoint.into(), "checkpoints"), (annotation_count, "records of changes")])?;
        let story = "One node with a checkpoint of its trees, and changes since. Its tables hold large values that were replaced. \
                     Killed when idle.";
        Ok(writer.held(story, &[node]).with_proof(found))
    })
}

pub fn three_members(site: &Site) -> Held {
    let flags = ["--partitions", "64", "--resolve", "siblings"];
    let mut nodes = vec![site.begin(&[SMALL, &flags].concat())];
    site.join(&mut nodes, &[SMALL, &["--shards", "2"]].concat());
    site.join(&mut nodes, SMALL);
    let mut writer = Writer::at(&nodes[0]);
    writer.all_kinds("old ");
    writer.siblings("old basket", &["milk", "eggs"]);
    writer.series("bulk/", 500, 1, 100);
    nodes[2].kill();
    writer.all_kinds("");
    writer.siblings("basket", &["우유", "달걀", "bread"]);
    writer.held.wait_hints(&nodes[0]);
    for node in &mut nodes[..2] {
        node.terminate();
    }
    let story = "Three members, N=3, one of them of two shards. n3 was killed, the others wrote on and noted what it lacks, \
                 and were stopped by SIGTERM.";
    writer.held(story, &nodes)
}

/// Anti-entropy would make up for a lost hint if another owner had the write. With N=1 none has.
pub fn hints_only(site: &Site) -> Held {
    let mut nodes =
        vec![site.begin(&[SMALL, &["--partitions", "64", "--n", "1", "--r", "1", "--w", "1"]].concat())];
    site.join(&mut nodes, SMALL);
    let mut writer = Writer::at(&nodes[0]);
    writer.keyspaces(&nodes[0], &["create 2"]);
    for keyspace in [0, 2] {
        writer.select(keyspace);
        writer.all_kinds("old ");
    }
    nodes[1].terminate();
    wait_down(&writer.held, &nodes[0], "n2");
    for keyspace in [0, 2] {
        writer.select(keyspace);
        writer.held.change(&nodes[0], keyspace, "written while n2 was down");
        writer.series("hinted/", 100, 1, 100);
    }
    writer.held.wait_hints(&nodes[0]);
    nodes[0].kill();
    let story = "Two members, N=1. n2 was stopped. n1 took writes and deletions for it in two keyspaces, and was killed: \
                 its hints are the only copy of them.";
    writer.held(story, &nodes)
}
