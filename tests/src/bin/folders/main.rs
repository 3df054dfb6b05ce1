//! Makes the data folders and backups that are kept as test data of a format, in states in which users have them.
//!
//! ```text
//! KVORUM_BIN=PATH folders OUT [NAME…]    OUT/NAME.tar.gz and OUT/NAME.jsonl, written by the kvorum at PATH; all without NAME
//! ```
//!
//! `CONTRIBUTING.md` says when. `tests/formats` opens what is in `tests/data`.

mod site;
mod writer;

mod available;
mod strong;

use kvorum_tests::folders::{Held, claim_ports, pack};
use site::Site;
use std::path::Path;

type Make = fn(&Site) -> Held;

/// The name of each, the first of its hundred ports, and what makes it. Folders of several members have ports of their own,
/// so that their tests run side by side. All lie below the ports that tests or the system give out.
const ALL: &[(&str, u16, Make)] = &[
    ("newborn", 21_000, available::newborn),
    ("one-shard", 21_000, available::one_shard),
    ("two-shards-killed", 21_000, available::two_shards_killed),
    ("sixteen-shards-memory", 21_000, available::sixteen_shards_memory),
    ("three-members", 21_100, available::three_members),
    ("late-member-killed", 21_200, available::late_member_killed),
    ("hints-only", 21_300, available::hints_only),
    ("strong-tables", 21_000, strong::strong_tables),
    ("strong-killed", 21_000, strong::strong_killed),
    ("strong-members-killed", 21_400, strong::strong_members_killed),
    ("members-left", 21_500, strong::members_left),
    ("backups/three-members", 21_600, strong::backup),
];

fn main() {
    let args: Vec<String> = std::env::args().skip(1).collect();
    let (out, names) = args.split_first().expect("usage: KVORUM_BIN=PATH folders OUT [NAME…]");
    let out = Path::new(out);
    for name in names {
        assert!(ALL.iter().any(|(known, ..)| known == name), "no folders are named {name}");
    }
    std::fs::create_dir_all(out.join("backups")).expect("the folder can be made");
    for &(name, ports, make) in ALL {
        if !names.is_empty() && !names.iter().any(|wanted| wanted == name) {
            continue;
        }
        let _claim = claim_ports(ports);
        let dir = tempfile::tempdir().expect("a temporary folder");
        let held = make(&Site { root: dir.path(), ports });
        pack(dir.path(), &out.join(format!("{name}.tar.gz")));
        held.write(&out.join(format!("{name}.jsonl")));
    }
}
