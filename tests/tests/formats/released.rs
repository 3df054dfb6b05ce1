//! Each set of folders that a released build wrote opens whole. Each has tests of its own, so that they run side by side.

use crate::folders::Folders;
use kvorum_tests::folders::{Held, Row, data_of};
use kvorum_tests::node::{PATIENCE, complaint};
use kvorum_tests::wait::until;
use std::collections::BTreeSet;
use std::fs;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};

macro_rules! released {
    ($($module:ident: $format:literal $name:literal,)*) => {
        const NAMED: &[(u32, &str)] = &[$(($format, $name)),*];
        $(mod $module {
            #[test]
            fn opens_whole_and_goes_on() {
                super::opens_whole_and_goes_on(super::Folders::named($format, $name));
            }
            #[test]
            fn opens_whole_after_starts_that_were_killed() {
                super::opens_whole_after_starts_that_were_killed(super::Folders::named($format, $name));
            }
        })*
    };
}

released! {
    format_0_newborn: 0 "newborn",
    format_0_one_shard: 0 "one-shard",
    format_0_two_shards_killed: 0 "two-shards-killed",
    format_0_sixteen_shards_memory: 0 "sixteen-shards-memory",
    format_0_three_members: 0 "three-members",
    format_0_late_member_killed: 0 "late-member-killed",
    format_1_newborn: 1 "newborn",
    format_1_one_shard: 1 "one-shard",
    format_1_two_shards_killed: 1 "two-shards-killed",
    format_1_sixteen_shards_memory: 1 "sixteen-shards-memory",
    format_1_three_members: 1 "three-members",
    format_1_late_member_killed: 1 "late-member-killed",
    format_1_hints_only: 1 "hints-only",
    format_1_strong_tables: 1 "strong-tables",
    format_1_strong_killed: 1 "strong-killed",
    format_1_strong_members_killed: 1 "strong-members-killed",
    format_1_members_left: 1 "members-left",
}

fn opens_whole_and_goes_on(mut folders: Folders) {
    folders.open();
    folders.go_on();
}

fn opens_whole_after_starts_that_were_killed(mut folders: Folders) {
    for moment in ["", "shard 0:", "clients on"] {
        for node in &mut folders.nodes {
            fs::remove_file(node.data.with_extension("log")).unwrap_or_default();
            node.spawn(&[]);
        }
        for node in &mut folders.nodes {
            until(PATIENCE, moment, || if node.log().contains(moment) { Ok(()) } else { Err(node.log()) });
            node.kill();
        }
    }
    folders.open();
}

fn entries(folder: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path())
}

/// Folders that somebody puts into `tests/data` are tested without a line above.
#[test]
fn all_other_folders_open_whole_too() {
    let formats = entries(data_of(0).parent().unwrap())
        .filter(|path| path.file_name().is_some_and(|name| name.to_string_lossy().starts_with("format-")));
    let files = formats.flat_map(|format| entries(&format));
    let mut archives: BTreeSet<_> =
        files.filter(|path| path.extension().is_some_and(|end| end == "gz")).collect();
    for (format, name) in NAMED {
        assert!(archives.remove(&data_of(*format).join(format!("{name}.tar.gz"))), "{name} is found");
    }
    for archive in archives {
        opens_whole_and_goes_on(Folders::unpack(&archive));
        opens_whole_after_starts_that_were_killed(Folders::unpack(&archive));
    }
}

#[test]
fn hints_wait_through_a_start_until_their_owner_is_back() {
    let mut folders = Folders::named(1, "hints-only");
    folders.nodes[0].spawn(&[]);
    folders.held.wait_hints(&folders.nodes[0]);
    folders.nodes[0].kill();
    folders.open();
}

#[test]
fn a_member_that_missed_changes_of_strong_keys_does_not_bring_back_old_values() {
    let mut folders = Folders::named(1, "strong-members-killed");
    // Without n1, every majority needs n3, which is behind.
    folders.held.rows.retain(|id, _| [1, 2].contains(id));
    for node in &mut folders.nodes[1..] {
        node.spawn(&[]);
    }
    for node in &mut folders.nodes[1..] {
        node.wait_ready();
    }
    folders.held.check(&folders.nodes[2]);
    folders.held.change_all(&folders.nodes[2], "written without n1");
    folders.held.check(&folders.nodes[1]);
}

#[test]
fn members_that_have_left_stay_out() {
    let mut folders = Folders::named(1, "members-left");
    let [drained, removed] = [0, 1].map(|index| folders.node_at(&folders.held.about.former[index]));
    // The drained one knows it by itself. The removed one hears it from the others.
    let said = complaint(&drained.refused(&[]));
    assert!(said.contains("has left this cluster"), "{said}");
    folders.open();
    let said = complaint(&removed.refused(&[]));
    assert!(said.contains("to take part again"), "{said}");
    folders.held.wait_whole(&mut folders.nodes);
    folders.check();
}

/// Without this, a check that compares nothing would let all other tests pass.
#[test]
fn a_list_that_differs_from_the_folders_is_noticed() {
    fn strong(held: &mut Held) -> &mut Vec<Row> {
        held.rows.get_mut(&1).unwrap()
    }
    type Falsify = fn(&mut Held);
    let cases: [(&str, Falsify); 10] = [
        ("nobody wrote", |held| strong(held).retain(|row| !matches!(row, Row::Counter { .. }))),
        ("lost", |held| {
            strong(held).push(Row::Value { key: "lost".into(), value: "".into(), ends_at_ms: None })
        }),
        ("visits", |held| strong(held).push(Row::Counter { key: "visits".into(), counted: 41 })),
        ("lock", |held| {
            strong(held).push(Row::Value { key: "lock".into(), value: "first".into(), ends_at_ms: None })
        }),
        ("was deleted", |held| strong(held).push(Row::Gone { key: "price".into(), gone: "deleted".into() })),
        ("keyspaces differ", |held| held.keyspaces[1].durability = "memory".into()),
        ("zone of n1", |held| held.about.nodes[0].zone = "east".into()),
        ("users differ", |held| held.users[0].is_deleted = true),
        ("root with guess", |held| held.users[0].passwords.push("guess".into())),
        ("root may not PING", |held| held.users[0].may_not.push("PING".into())),
    ];
    let mut folders = Folders::named(1, "strong-killed");
    folders.open();
    for (expected, falsify) in cases {
        let mut held = folders.held.clone();
        falsify(&mut held);
        let panic = catch_unwind(AssertUnwindSafe(|| held.check(&folders.nodes[0]))).expect_err(expected);
        let said = panic.downcast_ref::<String>().unwrap();
        assert!(said.contains(expected), "{expected}: {said}");
    }
}
