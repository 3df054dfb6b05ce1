//! The way back to Redis, by `kvorum export FILE.resp`.

use kvorum_tests::cluster::{Cluster, REDIS_MODE};
use kvorum_tests::conversation::{converse, play};
use kvorum_tests::import::{import, move_out};
use kvorum_tests::node::{binary, complaint, kvorum};
use kvorum_tests::programs::{optional_program, root};
use kvorum_tests::redis::{Redis, all_types_in, script, write_all_types};
use std::fs::Permissions;
use std::net::TcpListener;
use std::os::unix::fs::PermissionsExt;
use std::process::{Command, Stdio};

#[test]
fn all_types_go_back_to_redis_and_a_second_run_doubles_nothing() {
    let (redis, cluster) = (Redis::start(&[]), Cluster::start(1, &REDIS_MODE));
    write_all_types(&mut cluster[0].client());
    for _ in 0..2 {
        move_out(&cluster[0], "0", &redis);
        assert!(all_types_in(&mut redis.client()) == all_types_in(&mut cluster[0].client()));
    }
    play(&mut cluster[0].client(), "SETBIT bits 200000007 0\nSETBIT bits 77 1\nSETBIT bits 150000000 1");
    move_out(&cluster[0], "0", &redis);
    converse(&mut redis.client(), "STRLEN bits => 25000001\nBITCOUNT bits => 2\nGETBIT bits 150000000 => 1");
}

#[test]
fn groups_go_back_with_the_pending_entries_that_were_trimmed_or_deleted() {
    let (redis, cluster) = (Redis::start(&[]), Cluster::start(1, &REDIS_MODE));
    let own = &mut cluster[0].client();
    for (key, count) in [("small", 9), ("trimmed", 9), ("emptied", 9), ("large", 6_000)] {
        script(own, &format!("for i = 1, {count} do redis.call('XADD', '{key}', i .. '-1', 'n', i) end"));
        play(
            own,
            &format!(
                "XGROUP CREATE {key} one 0\nXGROUP CREATE {key} - 4-1\nXGROUP CREATECONSUMER {key} one idle"
            ),
        );
        play(
            own,
            &format!(
                "XREADGROUP GROUP one ann STREAMS {key} >\nXREADGROUP GROUP - bob COUNT 2 STREAMS {key} >"
            ),
        );
        play(
            own,
            &format!("XCLAIM {key} one cat 0 7-1 RETRYCOUNT 5\nXACK {key} one 8-1\nXTRIM {key} MINID 3"),
        );
    }
    play(
        own,
        "XDEL small 5-1 9-1\nXDEL large 5-1 5000-1\nXTRIM emptied MAXLEN 0\nXGROUP CREATE new g $ MKSTREAM",
    );
    move_out(&cluster[0], "0", &redis);
    converse(
        &mut redis.client(),
        "XPENDING small one => [8 1-1 9-1 [[ann 7] [cat 1]]]\nXLEN small => 5\nXLEN emptied => 0\nXLEN large => 5996
         XREADGROUP GROUP - bob STREAMS small 0 => [[small [[5-1 nil] [6-1 [n 6]]]]]",
    );
}

#[test]
fn fields_go_back_with_their_expiry() {
    let Some(program) = optional_program("redis-7.4", "redis-server") else { return };
    let (redis, cluster) = (Redis::start_program(&program, &[]), Cluster::start(1, &REDIS_MODE));
    play(&mut cluster[0].client(), "HSET h a 1 b 2\nHPEXPIREAT h 4000000000123 FIELDS 1 a");
    move_out(&cluster[0], "0", &redis);
    converse(&mut redis.client(), "HPEXPIRETIME h FIELDS 2 a b => [4000000000123 -1]");
}

#[test]
fn a_file_is_written_by_one_export_at_a_time_and_stays_private() {
    let cluster = Cluster::start(1, &REDIS_MODE);
    play(&mut cluster[0].client(), "SET k secret");
    let (file, part) = (cluster.root().join("all.resp"), cluster.root().join("all.resp.part"));
    let (name, url) = (file.to_str().unwrap(), cluster[0].url());
    std::fs::write(&file, "old").unwrap();
    std::fs::set_permissions(&file, Permissions::from_mode(0o644)).unwrap();
    let fails = |flags: &[&str], why: &str| {
        let output = kvorum(&[&["export", "--admin", &url], flags].concat());
        assert!(output.status.code() == Some(1) && complaint(&output).contains(why), "{output:?}");
        assert_eq!(std::fs::read(&file).unwrap(), b"old");
    };

    // The first export waits for a node that does not answer.
    let silent = TcpListener::bind("127.0.0.1:0").unwrap();
    let mut first = Command::new(binary());
    first.args(["export", name, "--admin", &silent.local_addr().unwrap().to_string()]).stderr(Stdio::null());
    let (mut first, _connection) = (first.spawn().unwrap(), silent.accept().unwrap());
    fails(&[name], "another export is writing it");
    first.kill().unwrap();
    first.wait().unwrap();

    fails(&[name, "--keyspace", "16"], "nothing was exported");
    assert!(!part.exists());
    let folder = cluster.root().join("folder.resp");
    std::fs::create_dir(&folder).unwrap();
    fails(&[folder.to_str().unwrap()], "folder.resp cannot be written");

    std::fs::write(&part, "stale".repeat(1_000)).unwrap();
    assert!(kvorum(&["export", name, "--admin", &url]).status.success());
    let text = std::fs::read_to_string(&file).unwrap();
    assert!(text.contains("secret") && !text.contains("stale"), "{text}");
    assert_eq!(file.metadata().unwrap().permissions().mode() & 0o777, 0o600);
    import(name, &cluster[0], &[], 2, &["redis-cli --pipe"]);
}

#[test]
fn an_export_syncs_its_folder_after_the_file_has_its_name() {
    let cluster = Cluster::start(1, &REDIS_MODE);
    let (library, source) =
        (cluster.root().join("syncs.so"), root().join("tests/tests/processes/folder_syncs.c"));
    assert!(
        Command::new("cc")
            .args(["-shared", "-fPIC", "-o"])
            .args([&library, &source])
            .status()
            .unwrap()
            .success()
    );
    for (failing, is_warned) in [("other", false), ("all.jsonl", true)] {
        let folder = tempfile::tempdir().unwrap();
        let mut export = Command::new(std::path::absolute(binary()).unwrap());
        export.args(["export", "all.jsonl", "--admin", &cluster[0].url()]).current_dir(&folder);
        let output = export.env("LD_PRELOAD", &library).env("FAILS_WITH_FILE", failing).output().unwrap();
        assert!(
            output.status.success() && complaint(&output).contains("a power cut") == is_warned,
            "{output:?}"
        );
    }
}
