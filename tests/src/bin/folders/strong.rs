//! Folders and a backup with strong keys, more keyspaces, users, and members that have left.

use crate::site::{SMALL, Site, done, wait_down};
use crate::writer::Writer;
use kvorum_tests::folders::{Held, Place};
use kvorum_tests::node::{Node, PATIENCE};
use kvorum_tests::wait::until_true;

/// Makes the keyspaces 2 (strong), 3 (siblings) and 15 (empty), alters two, and writes keys of all kinds.
pub fn fill(writer: &mut Writer, node: &Node) {
    let made = ["create 2 --mode strong", "create 3 --resolve siblings", "create 15 --durability memory"];
    writer.keyspaces(node, &made);
    writer.keyspaces(node, &["alter 2 --durability interval", "alter 3 --durability interval"]);
    writer.select(0);
    writer.all_kinds("old:");
    writer.select(3);
    writer.siblings("basket", &["우유", "달걀", "bread"]);
    // Names that other keyspaces have too, with other values.
    writer.set("old:fruit".into(), "of keyspace 3".into(), None);
    writer.select(2);
    writer.set("old:fruit".into(), "of keyspace 2".into(), None);
    writer.strong_kinds("{cart}:");
    writer.select(1);
    writer.strong_keys("old:");
}

/// Three members, one of them of two shards. Each has these flags.
pub fn three(site: &Site, flags: &[&str]) -> Vec<Node> {
    let mut nodes = vec![site.begin(&[SMALL, flags, &["--partitions", "64"]].concat())];
    site.join(&mut nodes, &[SMALL, flags, &["--shards", "2"]].concat());
    site.join(&mut nodes, &[SMALL, flags].concat());
    nodes
}

pub fn strong_members_killed(site: &Site) -> Held {
    let zones = ["east", "west", "west"];
    let mut nodes = three(site, &[]);
    let mut writer = Writer::at(&nodes[0]);
    for (node, zone) in nodes.iter().zip(zones) {
        done(&nodes[0], &format!("node zone {} {zone} --yes", node.name));
    }
    fill(&mut writer, &nodes[0]);
    writer.keyspaces(&nodes[0], &["alter 0 --r 3", "create 4 --r 1 --w 3"]);
    writer.keyspaces(&nodes[0], &["alter 0 --r 2 --durability interval"]);
    writer.users();
    writer.require_login();
    writer.held.wait_whole(&mut nodes);
    nodes[2].kill();
    wait_down(&writer.held, &nodes[0], "n3");
    // Through another node, so that the strong keys have had two proposers.
    writer.held.change_all(&nodes[1], "written while n3 was down");
    writer.strong_kinds("{late}:");
    writer.held.wait_hints(&nodes[0]);
    writer.series_cut_off("cut off/", || nodes.iter_mut().for_each(Node::kill));
    let story = "Three members in two zones, six keyspaces, users and `default` off. n3 was killed and has missed changes \
                 and deletions of strong keys. The others were killed while they wrote.";
    let mut held = writer.held(story, &nodes);
    held.about.nodes.iter_mut().zip(zones).for_each(|(place, zone)| place.zone = zone.into());
    held
}

pub fn members_left(site: &Site) -> Held {
    let mut nodes = three(site, &[]);
    let mut writer = Writer::at(&nodes[0]);
    writer.all_kinds("");
    writer.select(1);
    writer.strong_keys("");
    writer.series("bulk/", 100, 1, 50);
    site.join(&mut nodes, SMALL);
    site.join(&mut nodes, SMALL);
    // The first member proposed most of what the strong keys hold.
    writer.move_to(&nodes[1]);
    done(&nodes[1], "node drain n1 --yes");
    let mut drained = nodes.remove(0);
    until_true(PATIENCE, "n1 ends", || drained.exit_status().is_some());
    let mut removed = nodes.remove(2);
    removed.kill();
    wait_down(&writer.held, &nodes[0], "n4");
    done(&nodes[0], "node remove n4 --yes");
    writer.held.wait_whole(&mut nodes);
    writer.held.change_all(&nodes[0], "written when two had left");
    for node in &mut nodes {
        node.terminate();
    }
    writer.held.about.former = vec![Place::of(&drained), Place::of(&removed)];
    let story = "Three members with strong keys became five. n1 was drained, n4 was killed and removed. The others were \
                 stopped by SIGTERM.";
    writer.held(story, &nodes)
}

/// Runs `kvorum backup TARGET` against three members with `default` off, and returns its output too. `write` makes their keys and
/// users, and returns the story.
pub fn back_up(site: &Site, target: &str, write: fn(&mut Writer, &Node) -> &'static str) -> (Held, Vec<u8>) {
    let elsewhere = tempfile::tempdir().expect("a temporary folder");
    let nodes = three(&Site { root: elsewhere.path(), ..*site }, &[]);
    let mut writer = Writer::at(&nodes[0]);
    let story = write(&mut writer, &nodes[0]);
    writer.require_login();
    let (user, password) = writer.held.about.login.clone().expect("it was just required");
    let file = elsewhere.path().join("password");
    std::fs::write(&file, password).expect("the file can be written");
    let output =
        done(&nodes[0], &format!("backup {target} --user {user} --password-file {}", file.display()));
    (writer.held(story, &[]), output)
}
