//! Folders that are torn, littered, damaged, incomplete or of a later format.

use kvorum_core::base::{checksum, hash128};
use kvorum_core::lsm::{Batch, BlockCache, Db, Options};
use kvorum_core::storage::FileStorage;
use kvorum_tests::folders::Folders;
use kvorum_tests::node::complaint;
use rustix::process::geteuid;
use std::collections::BTreeMap;
use std::fs::{self, OpenOptions, Permissions};
use std::os::unix::fs::{FileExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::time::SystemTime;

/// Ends the last log that was written with a record that was begun and not finished.
fn tear(shard: &Path) {
    let logs = fs::read_dir(shard).unwrap().map(|entry| entry.unwrap().path());
    let logs = logs.filter(|path| path.extension().is_some_and(|extension| extension == "wal"));
    let ends = logs.filter_map(|path| {
        let end = fs::read(&path).unwrap().iter().rposition(|byte| *byte != 0)?;
        Some((path, (end + 1).next_multiple_of(8)))
    });
    let (log, end) = ends.max().expect("a log with records");
    let number: u32 = log.file_stem().unwrap().to_string_lossy().parse().unwrap();
    let (sum, len) = (0x0123_4567_89ab_cdef_u64, 500_u32);
    let begun = [&sum.to_le_bytes()[..], &len.to_le_bytes(), &number.to_le_bytes(), &[7; 100]].concat();
    OpenOptions::new().write(true).open(log).unwrap().write_all_at(&begun, end as u64).unwrap();
}

#[test]
fn a_torn_tail_is_cut_and_the_rest_is_there() {
    // Its logs were never used twice, so nothing lies behind their ends.
    let mut folders = Folders::named(0, "sixteen-shards-memory");
    tear(&folders.folder("n1/shard-0"));
    tear(&folders.folder("n1/shard-9"));
    folders.open();
    let log = folders.nodes[0].log();
    assert_eq!(log.matches("a torn tail of").count(), 2, "{log}");
}

#[test]
fn what_lies_about_in_a_folder_does_no_harm() {
    let mut folders = Folders::named(0, "one-shard");
    for name in ["node.tmp", ".DS_Store", "shard-0/000900.tmp", "shard-0/000005.sst~", "shard-0/notes"] {
        fs::write(folders.folder("n1").join(name), "half of something").unwrap();
    }
    // As if it came from a backup that keeps no locks.
    fs::remove_file(folders.folder("n1/lock")).unwrap();
    folders.open();
}

#[test]
fn a_start_under_a_wrong_name_leaves_the_folder_to_the_older_build() {
    let mut folders = Folders::named(3, "redis-killed");
    folders.nodes[0].name = "typo".into();
    let said = complaint(&folders.nodes[0].refused(&[]));
    assert!(said.contains("belongs to node n1"), "{said}");
    let node = fs::read_to_string(folders.folder("n1/node")).unwrap();
    assert!(node.starts_with("kvorum data folder, format 3\n"), "{node}");
}

fn files_in(folder: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path());
    entries.flat_map(|path| if path.is_dir() { files_in(&path) } else { vec![path] }).collect()
}

#[test]
fn a_read_only_folder_is_refused_with_the_reason_or_opens_for_root() {
    let mut folders = Folders::named(0, "one-shard");
    let folder = folders.folder("n1");
    let set = |mode: u32| {
        for path in files_in(&folder).iter().chain([&folder.join("shard-0"), &folder]) {
            let is_dir = path.is_dir();
            fs::set_permissions(path, Permissions::from_mode(if is_dir { mode | 0o111 } else { mode }))
                .unwrap();
        }
    };
    set(0o444);
    if geteuid().is_root() {
        return folders.open();
    }
    let said = complaint(&folders.nodes[0].refused(&[]));
    assert!(said.contains("must be able to write"), "{said}");
    set(0o644);
    folders.open();
}

/// Every file but the lock, by name: what it holds and when it was last changed.
fn state_of(folder: &Path) -> BTreeMap<PathBuf, (u128, SystemTime)> {
    let files = files_in(folder).into_iter().filter(|path| !path.ends_with("lock"));
    let state = |path: PathBuf| {
        let changed = fs::metadata(&path).unwrap().modified().unwrap();
        (path.clone(), (hash128(&fs::read(&path).unwrap()), changed))
    };
    files.map(state).collect()
}

/// Lets the present build meet the folder of `n1`, which it must refuse and leave as it is; returns what it says.
fn refused_untouched(folders: &Folders) -> String {
    let folder = folders.folder("n1");
    let before = state_of(&folder);
    let output = folders.nodes[0].refused(&[]);
    let said = complaint(&output);
    assert_eq!(output.status.code(), Some(1), "{said}");
    assert!(state_of(&folder) == before, "it changed the folder that it refused: {said}");
    said
}

#[test]
fn a_later_format_is_refused_by_name_and_nothing_is_touched() {
    let folders = Folders::named(0, "two-shards-killed");
    let node = folders.folder("n1/node");
    let whole = fs::read_to_string(&node).unwrap();
    for text in [whole.replace("format 0", "format 7"), "kvorum data folder, format 7\n\u{1}other".into()] {
        fs::write(&node, text).unwrap();
        let said = refused_untouched(&folders);
        assert!(
            said.contains("written by format 7, this build reads 0 to 6") && said.contains("run a newer"),
            "{said}"
        );
        assert!(!said.contains("damaged"), "{said}");
    }
    fs::write(&node, whole).unwrap();

    // Only the last shard says so: the others are not touched either.
    let current = folders.folder("n1/shard-1/CURRENT");
    let mut bytes = fs::read(&current).unwrap();
    bytes[8] += 7;
    let sum = checksum(&bytes[..24]);
    bytes[24..].copy_from_slice(&sum.to_le_bytes());
    fs::write(&current, bytes).unwrap();
    let said = refused_untouched(&folders);
    assert!(said.contains("shard-1") && said.contains("written by format 7"), "{said}");
}

#[test]
fn damage_is_told_from_a_later_format() {
    let folders = Folders::named(0, "two-shards-killed");
    let node = folders.folder("n1/node");
    let whole = fs::read(&node).unwrap();
    for text in ["", "nonsense", "kvorum data folder, format \n", "kvorum data folder, format 0\nstore x\n"] {
        fs::write(&node, text).unwrap();
        let said = refused_untouched(&folders);
        assert!(said.contains("is damaged") && said.contains("--join") && !said.contains("newer"), "{said}");
    }
    fs::write(&node, whole).unwrap();
    let current = folders.folder("n1/shard-1/CURRENT");
    let bytes = fs::read(&current).unwrap();
    fs::write(&current, &bytes[..20]).unwrap();
    let said = refused_untouched(&folders);
    assert!(said.contains("CURRENT is damaged") && !said.contains("newer"), "{said}");
}

#[test]
fn a_folder_of_which_a_shard_was_not_copied_is_refused() {
    for missing in [0, 1] {
        let mut folders = Folders::named(0, "two-shards-killed");
        let (shard, away) = (folders.folder(&format!("n1/shard-{missing}")), folders.folder("away"));
        fs::rename(&shard, &away).unwrap();
        let output = folders.nodes[0].refused(&["--bootstrap"]);
        let said = complaint(&output);
        assert!(said.contains(&format!("shard-{missing} is missing")), "{said}");
        fs::rename(&away, &shard).unwrap();
        folders.open();
    }
}

#[test]
fn a_member_whose_shards_were_removed_is_refilled() {
    let mut folders = Folders::named(0, "three-members");
    for shard in ["n2/shard-0", "n2/shard-1"] {
        fs::remove_dir_all(folders.folder(shard)).unwrap();
    }
    let seed = folders.nodes[0].peer.to_string();
    let join = ["--join", &seed];
    for (index, node) in folders.nodes.iter_mut().enumerate() {
        node.spawn(if index == 1 { &join } else { &[] });
    }
    folders.held.wait_whole(&mut folders.nodes);
    folders.check();
    let log = folders.nodes[1].log();
    assert!(log.contains("will be refilled"), "its store was taken for whole:\n{log}");
}

/// Puts a value that is no cell of format 0 under `key`.
fn put_raw(shard: &Path, key: &str, value: &[u8]) {
    let (mut disk, mut cache) = (FileStorage::open(shard).unwrap(), BlockCache::new(1 << 20));
    let (mut db, _) = Db::open(&mut disk, &mut cache, Options::default()).unwrap();
    let mut batch = Batch::new();
    // Column of cells, partition, keyspace, hash.
    batch.put(&[&[1, 0, 0, 0, 0, 0, 0, 9], key.as_bytes()].concat(), value, false);
    db.write(&batch).unwrap();
    db.log_write(true).unwrap().run(&mut disk);
}

#[test]
fn a_value_that_cannot_be_read_is_named() {
    for (value, why) in
        [(&[8, 1, 2][..], "written by format 7, this build reads 0 to 6"), (&[1, 9, 9], "damaged")]
    {
        let folders = Folders::named(0, "one-shard");
        put_raw(&folders.folder("n1/shard-0"), "user:서울", value);
        let said = complaint(&folders.nodes[0].refused(&[]));
        assert!(said.contains("\"user:서울\" in the log") && said.contains(why), "{said}");
        let advice = if why == "damaged" { "--join" } else { "run a newer kvorum" };
        assert!(said.contains(advice), "{said}");
    }
}
