//! `kvorum import` with the files of a Redis: the scripts that it prints run against real servers, and a server that has not loaded its
//! files is refused.

use kvorum_tests::cluster::{Cluster, REDIS_MODE};
use kvorum_tests::conversation::{client, converse, play};
use kvorum_tests::import::import;
use kvorum_tests::node::{Node, PATIENCE, complaint, free_address, kvorum};
use kvorum_tests::programs::optional_program;
use kvorum_tests::redis::{Redis, all_types_in, write_all_types};
use kvorum_tests::wait::until_true;
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::SystemTime;

const AOF: [&str; 4] = ["--appendonly", "yes", "--appendfsync", "always"];
/// Afterwards the dump has only `early`, and the AOF only `late`, and `other` in database 3.
const OUTDATE_DUMP: &str = "SET early 1\nSAVE\nSET late 1\nDEL early\nSELECT 3\nSET other 3";

/// A new folder, whose name a shell would take apart.
fn folder(cluster: &Cluster, name: &str) -> PathBuf {
    let folder = cluster.root().join("it's \"my\" $HOME `id` *").join(name);
    fs::create_dir_all(&folder).unwrap();
    folder
}

fn start_in(program: &str, folder: &Path, flags: &[&str]) -> Redis {
    let redis = Redis::start_program(program, &[&["--dir", folder.to_str().unwrap()], flags].concat());
    until_true(PATIENCE, "it has loaded its files", || {
        redis.client().ask(&["DBSIZE"]).unwrap().error().is_empty()
    });
    redis
}

/// Lets a Redis run these commands in the folder, and kills it.
fn write_in(folder: &Path, flags: &[&str], commands: &str) {
    play(&mut start_in("redis-server", folder, flags).client(), commands);
}

fn content_of(folder: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let paths = folder.read_dir().unwrap().map(|entry| entry.unwrap().path());
    paths
        .flat_map(|path| {
            if path.is_dir() { content_of(&path) } else { [(path.clone(), fs::read(path).unwrap())].into() }
        })
        .collect()
}

/// What the command has printed.
struct Recipe {
    script: Vec<u8>,
    variables: Vec<(&'static str, String)>,
}

impl Recipe {
    #[track_caller]
    fn of(path: &Path, node: &Node, flags: &[&str], texts: &[&str]) -> Recipe {
        let output = kvorum(&[&["import", path.to_str().unwrap(), "--admin", &node.url()], flags].concat());
        let said = complaint(&output);
        assert!(output.status.code() == Some(2) && texts.iter().all(|text| said.contains(text)), "{said}");
        Recipe { script: output.stdout, variables: vec![("SOURCE_PORT", free_address().port().to_string())] }
    }

    fn with(mut self, variable: &'static str, value: &str) -> Recipe {
        self.variables.push((variable, value.into()));
        self
    }

    /// Also checks that it leaves no copy behind.
    #[track_caller]
    fn run(self, status: i32, texts: &[&str]) {
        let (mut file, copies) = (tempfile::NamedTempFile::new().unwrap(), tempfile::tempdir().unwrap());
        file.write_all(&self.script).unwrap();
        let output = Command::new("sh")
            .arg(file.path())
            .env("TMPDIR", copies.path())
            .envs(self.variables)
            .output()
            .unwrap();
        let said = complaint(&output);
        assert!(
            output.status.code() == Some(status) && texts.iter().all(|text| said.contains(text)),
            "{}: {said}",
            output.status
        );
        assert_eq!(copies.path().read_dir().unwrap().count(), 0);
    }
}

#[test]
fn a_dump_of_any_name_comes_in_by_its_recipe() {
    let cluster = Cluster::start(1, &REDIS_MODE);
    let (node, data) = (&cluster[0], folder(&cluster, "data"));
    let old = start_in("redis-server", &data, &["--dbfilename", "monday's backup"]);
    write_all_types(&mut old.client());
    play(&mut old.client(), "SAVE");
    let recipe = |flags| {
        Recipe::of(
            &data.join("monday's backup"),
            node,
            flags,
            &["a dump with RDB version", "It needs Redis 7"],
        )
    };

    recipe(&["--verify"]).run(1, &["14 keys: missing in the cluster", "INCOMPLETE"]);
    // Another server has the port, and must not be taken for the copy.
    recipe(&[]).with("SOURCE_PORT", &old.address.port().to_string()).run(1, &["has not started"]);
    converse(&mut node.client(), "DBSIZE => 0");
    recipe(&[]).run(0, &["14 keys copied", "both sides are equal: 14 keys"]);
    assert!(all_types_in(&mut node.client()) == all_types_in(&mut old.client()));
    recipe(&["--keyspace=5", "--match", "{list*"]).run(0, &["2 keys copied to keyspace 5"]);
}

#[test]
fn each_way_to_name_a_folder_with_an_aof_brings_its_last_writes_and_leaves_it_as_it_is() {
    let cluster = Cluster::start(1, &REDIS_MODE);
    let (node, data) = (&cluster[0], folder(&cluster, "data"));
    write_in(&data, &[&AOF[..], &["--appendfilename", "my \"log\".aof"]].concat(), OUTDATE_DUMP);
    // A server cuts off the half of a command that a crash has left.
    let last = "appendonlydir/my \"log\".aof.1.incr.aof";
    File::options().append(true).open(data.join(last)).unwrap().write_all(b"*3\r\n$3\r\nSET\r\n$1").unwrap();
    let before = content_of(&data);
    let parts = ["appendonlydir/my \"log\".aof.manifest", "appendonlydir/my \"log\".aof.1.base.rdb", last];
    for name in [&["", "..", "dump.rdb", "appendonlydir"][..], &parts].concat() {
        let of_dump = if name.starts_with("append") { "" } else { "dump.rdb is left out" };
        Recipe::of(&data.join(name), node, &[], &["an AOF in parts", of_dump])
            .run(0, &["Truncating the AOF"]);
        converse(&mut node.client(), "KEYS * => [late]\nSELECT 3 => OK\nGET other => 3\nFLUSHALL => OK");
    }
    assert!(content_of(&data) == before);

    fs::remove_file(data.join(last)).unwrap();
    Recipe::of(&data.join("dump.rdb"), node, &[], &["the AOF is incomplete", "1.incr.aof, which is missing"]);
    fs::remove_file(data.join(parts[0])).unwrap();
    Recipe::of(&data, node, &[], &["its manifest is missing"]);
}

#[test]
fn an_aof_in_one_file_comes_in_with_or_without_an_rdb_head() {
    let cluster = Cluster::start(1, &REDIS_MODE);
    for (has_head, text) in [("yes", "an AOF with RDB version"), ("no", "an AOF with only commands")] {
        let (new, old) = (folder(&cluster, &format!("new-{has_head}")), folder(&cluster, has_head));
        write_in(&new, &[&AOF[..], &["--aof-use-rdb-preamble", has_head]].concat(), OUTDATE_DUMP);
        // Before Redis 7.0, the parts stood one behind the other.
        let mut parts = content_of(&new.join("appendonlydir"));
        parts.retain(|path, _| path.extension().unwrap() != "manifest");
        fs::write(old.join("appendonly.aof"), parts.into_values().collect::<Vec<_>>().concat()).unwrap();
        fs::copy(new.join("dump.rdb"), old.join("dump.rdb")).unwrap();
        fs::copy(old.join("appendonly.aof"), old.join("renamed")).unwrap();
        let before = content_of(&old);
        for name in ["", "dump.rdb", "appendonly.aof", "renamed"] {
            // Of the whole folder, `renamed` is left out.
            Recipe::of(&old.join(name), &cluster[0], &[], &[text])
                .run(if name.is_empty() { 3 } else { 0 }, &[]);
            converse(&mut cluster[0].client(), "KEYS * => [late]\nFLUSHALL => OK");
        }
        assert!(content_of(&old) == before);
    }
}

#[test]
fn shards_come_in_one_by_one_and_are_verified_together() {
    let cluster = Cluster::start(3, &["--partitions", "64"]);
    let (node, shards, strong) = (&cluster[0], folder(&cluster, "shards"), ["--keyspace", "1"]);
    write_in(&folder(&cluster, "shards/7000"), &[], "MSET a 1 b 2\nSAVE");
    write_in(&folder(&cluster, "shards/7001"), &AOF, "SET gone 1\nSAVE\nDEL gone\nRPUSH c 1 2");
    write_in(&folder(&cluster, "shards/7002/data"), &[], "HSET d f 1\nSAVE");
    write_in(&folder(&cluster, "shards/empty"), &[], "SAVE");
    Recipe::of(&shards, node, &strong, &["Each is taken for a shard", "its number plus 1"])
        .run(0, &["the cluster has all that the source has: 2 keys"]);
    converse(&mut client(&cluster[1], "1"), "DBSIZE => 4\nGET b => 2\nLLEN c => 2\nHGET d f => 1");

    let first = start_in("redis-server", &shards.join("7000"), &[]);
    let subset = ["--keyspace", "1", "--verify", "--subset"];
    import(&first.url(), node, &subset[..3], 1, &["2 keys: only in the cluster", "--subset"]);
    import(&first.url(), node, &subset, 0, &["2 keys"]);
    import(&first.url(), node, &["--subset"], 2, &["--verify"]);
    play(&mut first.client(), "MSET b other new 1");
    import(&first.url(), node, &subset, 1, &["the values differ: \"b\"", "missing in the cluster: \"new\""]);

    // Two dumps in one folder that have the same key are no shards.
    let copies = folder(&cluster, "copies");
    write_in(&copies, &["--dbfilename", "1.rdb"], "SET k 1\nSAVE");
    write_in(&copies, &["--dbfilename", "2.rdb"], "SET k 2\nSAVE");
    let texts = ["left as it is in the cluster", "the values differ: \"k\"", "INCOMPLETE", "--overwrite"];
    Recipe::of(&copies, node, &strong, &[]).run(1, &texts);
    converse(&mut client(node, "1"), "GET k => 1");
    Recipe::of(&copies.join("2.rdb"), node, &["--keyspace", "1", "--overwrite", "--match", "k"], &[])
        .run(0, &[]);
    converse(&mut client(node, "1"), "GET k => 2");
    Recipe::of(&copies.join("1.rdb"), node, &strong, &["Not included: ", "2.rdb"]);
}

#[test]
fn files_are_found_by_their_content_and_what_is_left_out_is_named() {
    let cluster = Cluster::start(1, &REDIS_MODE);
    let (node, shards) = (&cluster[0], folder(&cluster, "shards"));
    let [first, second, third] = ["1", "2", "3"].map(|name| folder(&cluster, &format!("shards/{name}")));
    write_in(&first, &["--dbfilename", "dump.rdb.bak"], "SET deleted 1\nSAVE");
    write_in(&first, &[], "SET a 1\nSAVE");
    write_in(&second, &["--dbfilename", "dump-6380"], "SET b 1\nSAVE");
    write_in(&third, &[], "SET c stale\nSAVE");
    let commands = "*2\r\n$6\r\nSELECT\r\n$1\r\n0\r\n*3\r\n$3\r\nSET\r\n$1\r\nc\r\n$1\r\n1\r\n";
    fs::write(third.join("appendonly.log"), commands).unwrap();
    fs::write(folder(&cluster, "shards/4").join("dump.rdb.gz"), b"\x1f\x8b").unwrap();
    std::os::unix::fs::symlink("nowhere", shards.join("5")).unwrap();

    let left_out = ["Not included: ", "1/dump.rdb.bak", "shards/4", "shards/5"];
    Recipe::of(&shards, node, &[], &left_out).run(3, &left_out);
    converse(&mut node.client(), "DBSIZE => 3\nMGET a b c => [1 1 1]\nFLUSHALL => OK");
    Recipe::of(&third.join("dump.rdb"), node, &[], &["dump.rdb is left out"]).run(0, &[]);
    converse(&mut node.client(), "GET c => 1");
}

#[test]
fn an_aof_that_is_cut_before_whole_commands_is_no_success() {
    let cluster = Cluster::start(1, &REDIS_MODE);
    let (node, data) = (&cluster[0], folder(&cluster, "data"));
    write_in(&data, &AOF, "SET a 1\nSET bb 2\nMULTI\nSET ccc 3\nSET d 4\nEXEC");
    let last = data.join("appendonlydir/appendonly.aof.1.incr.aof");
    let whole = fs::read_to_string(&last).unwrap();
    for length in ["$2\r\nbb", "$3\r\nccc"] {
        fs::write(&last, whole.replace(length, &length.replace('$', "$9000"))).unwrap();
        Recipe::of(&data, node, &[], &[]).run(1, &["INCOMPLETE", "the AOF is damaged"]);
    }
    converse(&mut node.client(), "DBSIZE => 0");

    // A crash has left a transaction without its end.
    fs::write(&last, &whole[..whole.len() - 5]).unwrap();
    Recipe::of(&data, node, &[], &[]).run(0, &["has not loaded the last"]);
    converse(&mut node.client(), "MGET a bb ccc => [1 2 nil]");
}

#[test]
fn files_without_keys_and_wrong_files_are_no_success() {
    let cluster = Cluster::start(1, &REDIS_MODE);
    let (node, data) = (&cluster[0], folder(&cluster, "data"));
    let (dump, refused) = (data.join("dump.rdb"), |path: &Path, why| {
        Recipe::of(path, node, &[], &[why]).run(1, &["nothing was moved"]);
    });
    refused(&data, "has no dump (.rdb) and no AOF");
    refused(&dump, "dump.rdb cannot be read");
    refused(&data.join("mistyped"), "mistyped cannot be read");
    write_in(&data, &[], "SAVE");
    Recipe::of(&dump, node, &["--key", "id"], &[]).run(1, &["has found no keys"]);
    write_in(&data, &[], "SET k 1\nSAVE");
    File::options().write(true).open(&dump).unwrap().set_len(dump.metadata().unwrap().len() - 10).unwrap();
    Recipe::of(&dump, node, &[], &[]).run(1, &["Unexpected EOF", "has not started"]);
    fs::write(&dump, b"\x1f\x8b compressed").unwrap();
    refused(&data, "is no RDB file");
    fs::write(data.join("people.csv"), "id\n1\n").unwrap();
    let recipe = Recipe::of(&data.join("people.csv"), node, &[], &["--key or --exported is required"]);
    assert!(recipe.script.is_empty());
}

#[test]
fn a_server_that_has_not_loaded_its_files_is_refused() {
    let cluster = Cluster::start(1, &REDIS_MODE);
    let node = &cluster[0];
    let refused = |folder: &Path, flags, why| {
        let redis = start_in("redis-server", folder, flags);
        for flags in [&[][..], &["--verify"], &["--follow"]] {
            import(&redis.url(), node, flags, 1, &["nothing was", why]);
        }
    };
    let (both, renamed) = (folder(&cluster, "both"), folder(&cluster, "renamed"));
    write_in(&renamed, &["--dbfilename", "backup.rdb"], "SET k 1\nSAVE");
    refused(&renamed, &[], "has no keys, and has not loaded");
    refused(
        &renamed,
        &["--dbfilename", "backup.rdb", "--appendonly", "yes"],
        "has no keys, and has not loaded",
    );
    write_in(&both, &AOF, OUTDATE_DUMP);
    refused(&both, &[], "runs without `appendonly yes`");
    refused(&both, &["--dbfilename", "none.rdb"], "runs without `appendonly yes`");
    converse(&mut node.client(), "DBSIZE => 0");
    let loaded = start_in("redis-server", &both, &AOF);
    let said = import(&loaded.url(), node, &[], 0, &["1 key copied"]);
    assert!(!said.contains("warning"), "{said}");
    drop(loaded);

    // A server whose AOF was turned off is in use, or has saved its dump since.
    let (used, warning) =
        (start_in("redis-server", &both, &[]), ["warning", "Ignore this if it is outdated"]);
    play(&mut used.client(), "SET new 1");
    import(&used.url(), node, &[], 0, &warning);
    for part in content_of(&both.join("appendonlydir")).into_keys() {
        File::open(part).unwrap().set_modified(SystemTime::UNIX_EPOCH).unwrap();
    }
    import(&start_in("redis-server", &both, &[]).url(), node, &[], 0, &warning);
    Recipe::of(&both, node, &[], &["although it was saved after the last change of the AOF"]);

    play(&mut node.client(), "FLUSHALL");
    for flags in [&[][..], &["--verify"]] {
        import(
            &Redis::start(&[]).url(),
            node,
            flags,
            0,
            &["warning: the source has no keys in any database"],
        );
    }
}

#[test]
fn a_recipe_names_the_servers_that_read_a_file() {
    let cluster = Cluster::start(1, &REDIS_MODE);
    let (Some(redis_7), Some(redis_8), Some(valkey)) = (
        optional_program("redis-7.4", "redis-server"),
        optional_program("redis-8.8", "redis-server"),
        optional_program("valkey-9", "valkey-server"),
    ) else {
        return;
    };
    for (name, writer, needs, refusers) in [
        ("Redis 7.4", &redis_7, "Redis 7.4 or later; Valkey refuses it", &[&valkey][..]),
        ("Redis 8.8", &redis_8, "Redis 8.8 or later; Valkey refuses it", &[&redis_7, &valkey]),
        ("Valkey 9", &valkey, "Valkey 9 or later; Redis refuses it", &[&redis_7, &redis_8]),
    ] {
        let data = folder(&cluster, name);
        play(&mut start_in(writer, &data, &AOF).client(), OUTDATE_DUMP);
        let recipe = || Recipe::of(&data, &cluster[0], &[], &[&format!("from {name}"), needs]);
        for refuser in refusers {
            recipe().with("SOURCE_SERVER", refuser).run(1, &["has not started"]);
        }
        let path =
            format!("{}:{}", Path::new(writer).parent().unwrap().display(), std::env::var("PATH").unwrap());
        recipe().with("PATH", &path).run(0, &[]);
        converse(&mut cluster[0].client(), "KEYS * => [late]\nFLUSHALL => OK");
        import(&start_in(writer, &data, &[]).url(), &cluster[0], &[], 1, &["runs without `appendonly yes`"]);
    }
}
