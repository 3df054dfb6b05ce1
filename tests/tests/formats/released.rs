//! Each set of folders that a released build wrote opens whole. Each has tests of its own, so that they run side by side.

use kvorum_tests::folders::{
    Collection, Elements, Evict, Folders, Held, Kind, LongString, Row, ask, data_of,
};
use kvorum_tests::node::{PATIENCE, complaint, kvorum};
use kvorum_tests::resp::Reply;
use kvorum_tests::wait::until;
use std::collections::BTreeSet;
use std::fs;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};

macro_rules! released {
    ($($module:ident: $format:literal $name:literal,)*) => {
        pub const NAMED: &[(u32, &str)] = &[$(($format, $name)),*];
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

mod ci;
mod long;

// A few cheap ones of each format. The tier `quick` opens those of this file.
released! {
    format_0_two_shards_killed: 0 "two-shards-killed",
    format_0_three_members: 0 "three-members",
    format_1_hints_only: 1 "hints-only",
    format_1_stopped_during_move: 1 "stopped-during-move",
    format_2_killed_under_load: 2 "killed-under-load",
    format_3_redis_killed: 3 "redis-killed",
    format_4_redis_killed: 4 "redis-killed",
    format_4_hash_ring_learner_killed: 4 "hash-ring-learner-killed",
    format_5_killed_during_large_step: 5 "killed-during-large-step",
    format_5_killed_before_switch: 5 "killed-before-switch",
    format_5_upgraded_but_one: 5 "upgraded-but-one",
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
    for (format, name) in [NAMED, ci::NAMED, long::NAMED].concat() {
        assert!(archives.remove(&data_of(format).join(format!("{name}.tar.gz"))), "{name} is found");
    }
    for archive in archives {
        opens_whole_and_goes_on(Folders::unpack(&archive));
        opens_whole_after_starts_that_were_killed(Folders::unpack(&archive));
    }
}

#[test]
fn hints_wait_through_a_start_until_their_owner_is_back() {
    for format in 1..=5 {
        let mut folders = Folders::named(format, "hints-only");
        folders.nodes[0].spawn(&[]);
        folders.held.wait_hints(&folders.nodes[0]);
        folders.nodes[0].kill();
        folders.open();
    }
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
    folders.held.wait_switched(&folders.nodes[1..]);
    folders.held.check(&folders.nodes[2]);
    folders.held.change_all(&folders.nodes[2], "written without n1");
    folders.held.check(&folders.nodes[1]);
}

#[test]
fn members_that_have_left_stay_out() {
    (1..=5).for_each(|format| stay_out(Folders::named(format, "members-left")));
}

fn stay_out(mut folders: Folders) {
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

/// This needs the stored size of the cache, and its stored index of ends.
#[test]
fn a_cache_goes_on_evicting_the_key_that_ends_first() {
    for format in 3..=5 {
        let mut folders = Folders::named(format, "redis-killed");
        folders.open();
        let mut client = folders.held.client(&folders.nodes[0], 2);
        assert_eq!(ask(&mut client, &[b"SET", b"one more", &[b'x'; 10_000]]), Reply::ok());
        let exists = [1, 2, 3, 4, 5, 6].map(|number| client.ask_inline(&format!("EXISTS 'cached {number}'")));
        assert_eq!(exists, [":0", ":1", ":1", ":1", ":1", ":1"]);
    }
}

/// A cache that evicts the soonest would keep only the last of the new keys.
#[test]
fn a_cache_goes_on_evicting_at_random() {
    let mut folders = Folders::named(4, "long-strings");
    folders.nodes[0].spawn(&[]);
    folders.nodes[0].wait_ready();
    let mut client = folders.held.client(&folders.nodes[0], 2);
    for number in 0..60 {
        let key = format!("short-lived {number}");
        assert_eq!(
            ask(&mut client, &[b"SET", key.as_bytes(), &[b'x'; 10_000], b"EX", b"86400"]),
            Reply::ok()
        );
    }
    assert_eq!(ask(&mut client, &[b"DBSIZE"]), Reply::Integer(6));
    assert!(ask(&mut client, &[b"KEYS", b"short-lived *"]).items().len() > 1);
}

/// Owners follow from the hashes of the members' names. If those changed, the next join would move everything.
#[test]
fn a_hash_ring_has_its_former_owners_again_when_a_member_has_come_and_gone() {
    let mut folders = Folders::named(4, "hash-ring");
    folders.open();
    let mut joiner = folders.node("n5");
    joiner.spawn(&["--join", &folders.nodes[0].peer.to_string()]);
    folders.nodes.push(joiner);
    folders.held.wait_whole(&mut folders.nodes);
    let mut five = folders.held.clone();
    five.note_owners(&folders.nodes[0]);
    assert!(five.about.owners.iter().any(|owners| owners.contains("n5")), "{:?}", five.about.owners);

    let drained = kvorum(&["node", "drain", "n5", "--yes", "--admin", &folders.nodes[0].url()]);
    assert!(drained.status.success(), "{}", complaint(&drained));
    folders.nodes.pop();
    folders.held.wait_whole(&mut folders.nodes);
    folders.held.check(&folders.nodes[0]);
}

type Falsify = fn(&mut Held);

fn collection<'a>(held: &'a mut Held, key: &str) -> &'a mut Collection {
    let found = held.rows.get_mut(&0).unwrap().iter_mut().find_map(|row| match row {
        Row::Collection(collection) if collection.key == key.into() => Some(collection),
        _ => None,
    });
    found.unwrap()
}

/// Without this, a check that compares nothing would let all other tests pass.
#[test]
fn a_list_that_differs_from_the_folders_is_noticed() {
    fn strong(held: &mut Held) -> &mut Vec<Row> {
        held.rows.get_mut(&1).unwrap()
    }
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
    assert_noticed(Folders::named(1, "strong-killed"), &cases);

    /// Keeps the length: the first elements are those from 1 to 4.
    fn renumber(held: &mut Held, key: &str) {
        collection(held, key).elements[0] = Elements::Numbered { from: 0, to: 4 };
    }
    let cases: [(&str, Falsify); 14] = [
        ("keyspaces differ", |held| held.keyspaces[0].is_single = false),
        ("the type of", |held| collection(held, "large-set").kind = Kind::List),
        ("the end of", |held| collection(held, "odd-large-hash").ends_at_ms = None),
        ("the length of", |held| drop(collection(held, "inline-hash").elements.pop())),
        ("the elements of", |held| renumber(held, "large-hash")),
        ("the elements of", |held| renumber(held, "inline-set")),
        ("the elements of", |held| renumber(held, "large-stream")),
        ("the elements of", |held| collection(held, "large-list").elements.swap(0, 1)),
        ("the elements of", |held| {
            collection(held, "large-zset").elements[1] = Elements::One(vec!["5.5".into(), "m5".into()])
        }),
        ("the deleted id of", |held| collection(held, "inline-stream").deleted_id = Some((12, 2))),
        ("the pushes to", |held| {
            let row = Row::Pushed { key: "{trimmed}".into(), pushed: 19, in_doubt: 1 };
            held.rows.get_mut(&0).unwrap().push(row)
        }),
        ("nobody wrote", |held| {
            held.rows.get_mut(&0).unwrap().retain(|row| !matches!(row, Row::Collection(_)))
        }),
        ("silent may PUBLISH", |held| held.users.last_mut().unwrap().may.push("PUBLISH news hello".into())),
        // The last one, because the stream takes this id.
        ("the last id of", |held| collection(held, "{empty-stream}").last_id = Some((77, 8))),
    ];
    assert_noticed(Folders::named(2, "single-killed"), &cases);
}

#[test]
fn a_list_that_differs_in_what_format_3_has_brought_is_noticed() {
    fn chunks(held: &mut Held, part: &str) {
        held.rows.get_mut(&0).unwrap().push(Row::Parts { key: "chunks".into(), parts: vec![part.into()] });
    }
    let cases: [(&str, Falsify); 10] = [
        ("mode differs", |held| held.about.is_standalone = false),
        ("notifications differ", |held| held.about.events.clear()),
        ("keyspaces differ", |held| held.keyspaces[2].cache = None),
        ("the ends of the fields", |held| collection(held, "inline-fields").field_ends.clear()),
        ("the ends of the fields", |held| collection(held, "large-fields").field_ends[1].ends_at_ms += 1),
        ("the groups of", |held| collection(held, "inline-groups").groups.clear()),
        ("the groups of", |held| collection(held, "large-groups").groups[0].pending[1].3 = 1),
        ("the groups of", |held| collection(held, "large-groups").groups[0].consumers[0].pending.clear()),
        ("the bytes 0 to 2", |held| chunks(held, "013")),
        ("the whole of", |held| chunks(held, "012")),
    ];
    assert_noticed(Folders::named(3, "redis-killed"), &cases);
}

#[test]
fn a_list_that_differs_in_what_format_4_has_brought_is_noticed() {
    fn longest(held: &mut Held) -> &mut LongString {
        let found = held.rows.get_mut(&1).unwrap().iter_mut().find_map(|row| match row {
            Row::Long(string) if string.key == "longest".into() => Some(string),
            _ => None,
        });
        found.unwrap()
    }
    let cases: [(&str, Falsify); 7] = [
        ("placement differs", |held| held.about.tokens = Some(9)),
        ("owners differ", |held| held.about.owners[63] = "n1".into()),
        ("keyspaces differ", |held| held.keyspaces[2].cache.as_mut().unwrap().evict = Evict::Soonest),
        ("the length of", |held| longest(held).length -= 1),
        ("the end of", |held| longest(held).ends_at_ms = Some(1)),
        ("the bytes 0 to 4", |held| longest(held).pieces[0].1 = "First".into()),
        ("the bits of", |held| drop(longest(held).pieces.pop())),
    ];
    assert_noticed(Folders::named(4, "hash-ring"), &cases);
}

#[test]
fn a_list_that_differs_in_what_format_5_has_brought_is_noticed() {
    let cases: [(&str, Falsify); 6] = [
        ("lead zones differ", |held| held.about.lead_zones.push("east".into())),
        ("sharding differs", |held| held.about.sharding = None),
        ("libraries differ", |held| drop(held.libraries.pop())),
        ("libraries differ", |held| held.libraries[0].code.push(' ')),
        ("libraries differ", |held| drop(held.libraries[0].functions.pop_first())),
        ("the answer to FCALL", |held| held.libraries[0].calls.values_mut().for_each(String::clear)),
    ];
    assert_noticed(Folders::named(5, "sharding-stopped"), &cases);
}

/// Each falsified list fails the check, with a message that has the expected words.
fn assert_noticed(mut folders: Folders, cases: &[(&str, Falsify)]) {
    folders.open();
    for (expected, falsify) in cases {
        let mut held = folders.held.clone();
        falsify(&mut held);
        let panic = catch_unwind(AssertUnwindSafe(|| held.check(&folders.nodes[0]))).expect_err(expected);
        let said = panic.downcast_ref::<String>().unwrap();
        assert!(said.contains(expected), "{expected}: {said}");
    }
}
