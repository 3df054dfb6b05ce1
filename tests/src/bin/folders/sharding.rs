//! Folders and a backup with function libraries, and with a database that was sharded or is on its way.

use crate::catch::{freeze_when, proof, until_caught};
use crate::modes::redis_nodes;
use crate::site::{SMALL, Site, done};
use crate::stored::Stored;
use crate::structures;
use crate::writer::Writer;
use kvorum_core::ring::Stage;
use kvorum_core::value::Phase;
use kvorum_tests::cluster_port::{set_cluster_port, wait_masters};
use kvorum_tests::command_line::Following;
use kvorum_tests::folders::{Held, Library, Sharding};
use kvorum_tests::node::Node;
use rustix::process::Signal;

const STOCK: &str = "#!lua name=stock
redis.register_function('add_and_take', function(keys, args)
  redis.call('INCRBY', keys[1], args[1])
  redis.call('INCRBY', keys[1], args[2])
  return redis.call('GETDEL', keys[1])
end)
redis.register_function{function_name = 'Greet', description = '인사', flags = {'no-writes', 'no-cluster'},
  callback = function(keys, args) return 'hello ' .. args[1] end}";

const CONSTANTS: &str = "#!lua name=constants
local answer = 6 * 7
redis.register_function{function_name = 'answer', flags = {'allow-oom', 'allow-stale', 'allow-cross-slot-keys'},
  callback = function() return answer end}";

impl Writer {
    /// Loads libraries with all flags. One has replaced another, and one was deleted.
    fn libraries(&mut self) {
        for (name, function) in [("stock", "replaced"), ("deleted", "deleted")] {
            let code = format!("#!lua name={name}\nredis.register_function('{function}', function() end)");
            Library::load(&mut self.client, &code, &[]);
        }
        self.say("FUNCTION DELETE deleted");
        let calls = [
            ("FCALL add_and_take 1 apples 40 2", "42"),
            ("FCALL_RO add_and_take 1 apples 40 2", "-ERR"),
            ("FCALL_RO greet 1 apples 서울", "hello 서울"),
            ("FCALL replaced 1 apples", "-ERR"),
            ("FCALL deleted 1 apples", "-ERR"),
        ];
        self.held.libraries = vec![
            Library::load(&mut self.client, STOCK, &calls),
            Library::load(&mut self.client, CONSTANTS, &[("FCALL answer 1 apples", "42")]),
        ];
    }
}

/// Loads libraries, and writes keys of all types to database 0.
fn fill(node: &Node) -> Writer {
    let mut writer = Writer::at(node);
    writer.libraries();
    writer.select(1);
    writer.across_slots();
    writer.select(0);
    writer.all_kinds("");
    writer.strong_kinds("");
    writer.collections("");
    // The slot of this tag lies in partition 0, whose keys go to partition 1 at the switch.
    structures::write(&mut writer, "{t29}");
    writer.series("bulk/", 100, 1, 50);
    writer
}

fn shard(writer: &mut Writer, node: &Node) {
    writer.keyspaces(node, &["shard 0 --yes --accept-changes"]);
    writer.held.change(node, 0, "written after the switch");
}

/// Counts the journals in this phase.
fn count_in(stored: &Stored, phase: Phase) -> usize {
    stored.journals.values().filter(|journal| journal.phase == phase).count()
}

fn stage_of(stored: &Stored) -> Option<Stage> {
    stored.topology().sharding.map(|sharding| sharding.stage)
}

pub fn sharded(site: &Site) -> Held {
    let zones = ["east", "west", "north"];
    let mut nodes = redis_nodes(site, 3, SMALL);
    for (index, zone) in zones.iter().enumerate() {
        done(&nodes[0], &format!("node zone {} {zone} --yes", nodes[index].name));
        let node = &mut nodes[index];
        node.terminate();
        set_cluster_port(node, (node.peer.ip(), node.peer.port() + 1).into());
        node.spawn(&[]);
        Held::default().wait_whole(&mut nodes);
    }
    done(&nodes[0], "node lead-zone west north");
    let mut writer = fill(&nodes[0]);
    shard(&mut writer, &nodes[0]);
    writer.keyspaces(&nodes[0], &["shard 1 --rehearse --accept-changes"]);
    wait_masters(&nodes[1..]);
    let found = freeze_when(&nodes, "the source is emptied", || {
        let stored = Stored::of(&nodes[0])?;
        let topology = stored.topology();
        proof(&[
            (count_in(&stored, Phase::Retired), "journals that are retired"),
            (topology.lead_zones.len(), "lead zones"),
            (topology.cluster_ports.len(), "cluster ports"),
            (topology.libraries.all().len(), "libraries"),
        ])
    });
    nodes.iter_mut().for_each(Node::kill);
    let story = "Three members in the mode redis, with lead zones, cluster ports and function libraries. \
                 Database 0 was sharded, and database 1 rehearses. Killed when idle.";
    let mut held = writer.held(story, &nodes);
    held.about.nodes.iter_mut().zip(zones).for_each(|(place, zone)| place.zone = zone.into());
    held.with_proof(found)
}

/// Begins to shard database 0, and kills all nodes when `look` has found its proof in the folder of n1.
fn interrupt(
    nodes: &mut [Node],
    writer: &mut Writer,
    look: fn(&Stored) -> Result<String, String>,
) -> Result<String, String> {
    nodes.iter().for_each(|node| node.signal(Signal::STOP));
    let _command = Following::command(&nodes[0], &["keyspace", "shard", "0", "--yes", "--accept-changes"]);
    freeze_when(nodes, "the state is caught, or the switch is over", || {
        let stored = Stored::of(&nodes[0])?;
        if stored.topology().single & 1 == 0 { Ok(String::new()) } else { look(&stored) }
    });
    nodes.iter_mut().for_each(Node::kill);
    // The copier stores nothing, so the next start stops the attempt.
    writer.held.about.sharding = Some(Sharding { keyspace: 0, stage: "stopped".into() });
    look(&Stored::of(&nodes[0])?)
}

pub fn killed_while_sharding(site: &Site) -> Held {
    until_caught(site, |site| {
        let mut nodes = redis_nodes(site, 3, SMALL);
        let mut writer = fill(&nodes[0]);
        writer.series("large/", 60, 1, 35_000);
        let found = interrupt(&mut nodes, &mut writer, |stored| {
            let records = |is_source: bool| -> usize {
                let journals = stored.journals.iter().filter(|((_, keyspace), _)| *keyspace == 0);
                let chosen = journals.filter(|((partition, _), _)| (*partition == 0) == is_source);
                chosen.map(|(_, journal)| journal.record_count).sum()
            };
            proof(&[
                (matches!(stage_of(stored), Some(Stage::Copying(_))).into(), "attempts that copy"),
                (count_in(stored, Phase::Filling), "targets of n1 that are being filled"),
                (records(false), "records in them"),
                (records(true).saturating_sub(records(false)), "that they lack"),
            ])
        })?;
        let story = "Three members in the mode redis, with function libraries. All were killed in the middle of \
                     the copy that shards database 0.";
        Ok(writer.held(story, &nodes).with_proof(found))
    })
}

pub fn killed_before_switch(site: &Site) -> Held {
    until_caught(site, |site| {
        let mut nodes = redis_nodes(site, 1, &["--shards", "2"]);
        let mut writer = fill(&nodes[0]);
        let found = interrupt(&mut nodes, &mut writer, |stored| {
            proof(&[
                (matches!(stage_of(stored), Some(Stage::Paused(..))).into(), "attempts in their pause"),
                (count_in(stored, Phase::Filling), "targets that are filled"),
            ])
        })?;
        let story = "One node of two shards in the mode redis, with function libraries. Killed while database 0 \
                     was closed for the switch to its shards.";
        Ok(writer.held(story, &nodes).with_proof(found))
    })
}

pub fn sharding_stopped(site: &Site) -> Held {
    let mut held = killed_before_switch(site);
    let mut node = Node::new(site.root, "n1", &[]);
    node.spawn(&[]);
    node.wait_ready();
    held.check(&node);
    held.change(&node, 0, "written after the attempt");
    node.terminate();
    let stage = stage_of(&Stored::of(&node).expect("it has ended"));
    assert!(matches!(stage, Some(Stage::Stopped(_))), "{stage:?}");
    held.about.story += " It was started again, took writes, and was stopped by SIGTERM.";
    held.with_proof(format!("stage: {stage:?}"))
}

pub fn backup(site: &Site) -> Held {
    let elsewhere = tempfile::tempdir().expect("a temporary folder");
    let nodes = redis_nodes(&Site { root: elsewhere.path(), ..*site }, 3, SMALL);
    let mut writer = fill(&nodes[0]);
    shard(&mut writer, &nodes[0]);
    done(&nodes[0], &format!("backup {}", site.root.join("backup").display()));
    let story =
        "A backup of three members in the mode redis, with function libraries. Database 0 was sharded.";
    writer.held(story, &[])
}
