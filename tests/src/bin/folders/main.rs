//! Makes the data folders and backups that are kept as test data of a format, in states in which users have them.
//!
//! ```text
//! KVORUM_BIN=PATH folders OUT [NAME…]    OUT/NAME.tar.gz and OUT/NAME.jsonl, written by the kvorum at PATH; all without NAME
//! ```
//!
//! The folders of an unfinished upgrade also need `KVORUM_FORMER_BIN`, a kvorum of the format before.
//!
//! `CONTRIBUTING.md` says when. `tests/formats` opens what is in `tests/data`.

mod catch;
mod collections;
mod site;
mod stored;
mod structures;
mod writer;

mod available;
mod hash_ring;
mod interrupted;
mod journals;
mod large;
mod modes;
mod moving;
mod sharding;
mod strong;
mod upgrading;

use kvorum_tests::folders::{Held, claim_ports, pack};
use kvorum_tests::node::{Node, binary};
use site::Site;
use std::path::Path;
use stored::Stored;

type Make = fn(&Site) -> Held;

/// The name of each, which hundred of its format's ports it has, and what makes it. Folders of several members with
/// different hundreds are tested side by side. Lone nodes and backups are tested at other ports.
const ALL: &[(&str, u16, Make)] = &[
    ("newborn", 0, available::newborn),
    ("two-shards-killed", 0, available::two_shards_killed),
    ("checkpoint-killed", 0, available::checkpoint_killed),
    ("three-members", 1, available::three_members),
    ("hints-only", 3, available::hints_only),
    ("strong-members-killed", 4, strong::strong_members_killed),
    ("members-left", 5, strong::members_left),
    ("collections", 0, journals::collections),
    ("killed-under-load", 7, journals::killed_under_load),
    ("stopped-during-move", 8, moving::stopped_during_move),
    ("upgraded", 0, upgrading::upgraded),
    ("ring-structures", 0, modes::ring_structures),
    ("redis-killed", 0, modes::redis_killed),
    ("redis-members-killed", 2, modes::redis_members_killed),
    ("killed-during-copy", 6, interrupted::killed_during_copy),
    ("killed-during-large-step", 0, interrupted::killed_during_large_step),
    ("members-killed-during-large-step", 9, interrupted::members_killed_during_large_step),
    ("long-strings", 0, large::long_strings),
    ("kept-steps", 1, large::kept_steps),
    ("hash-ring", 3, hash_ring::hash_ring),
    ("hash-ring-learner-killed", 5, hash_ring::learner_killed),
    ("half-upgraded-during-move", 0, upgrading::half_upgraded_during_move),
    ("sharded", 2, sharding::sharded),
    ("killed-while-sharding", 7, sharding::killed_while_sharding),
    ("killed-before-switch", 0, sharding::killed_before_switch),
    ("sharding-stopped", 0, sharding::sharding_stopped),
    ("requests", 8, journals::requests),
    ("waiting-move", 4, moving::waiting_move),
    ("upgraded-but-one", 9, upgrading::upgraded_but_one),
    ("backups/collections", 0, journals::backup_folder),
    ("backups/ring-structures", 0, modes::ring_backup),
    ("backups/redis-stream", 0, modes::redis_backup_stream),
    ("backups/hash-ring", 0, hash_ring::backup),
    ("backups/sharded", 0, sharding::backup),
];

/// Each format from 1 on has a thousand ports below this one. Tests and the system give out those above it.
const PORTS_END: u16 = 22_000;

/// The format that the binary writes.
fn format_of_binary() -> u32 {
    let dir = tempfile::tempdir().expect("a temporary folder");
    let mut node = Node::new(dir.path(), "n1", &[]);
    node.spawn(&["--bootstrap"]);
    node.wait_ready();
    node.terminate();
    Stored::of(&node).expect("it has ended").format
}

fn main() {
    let args: Vec<String> = std::env::args().skip(1).collect();
    let (out, names) = args.split_first().expect("usage: KVORUM_BIN=PATH folders OUT [NAME…]");
    let out = Path::new(out);
    for name in names {
        assert!(ALL.iter().any(|(known, ..)| known == name), "no folders are named {name}");
    }
    std::fs::create_dir_all(out.join("backups")).expect("the folder can be made");
    let (binary, format) = (binary(), format_of_binary());
    for &(name, hundred, make) in ALL {
        if !names.is_empty() && !names.iter().any(|wanted| wanted == name) {
            continue;
        }
        let ports = PORTS_END - 1_000 * format as u16 + 100 * hundred;
        let _claim = claim_ports(ports);
        let dir = tempfile::tempdir().expect("a temporary folder");
        let held = make(&Site { root: dir.path(), binary: &binary, format, ports });
        pack(dir.path(), &out.join(format!("{name}.tar.gz")));
        held.write(&out.join(format!("{name}.jsonl")));
        kvorum_tests::say(format!("{name} is made. {}", held.about.proof));
    }
}
