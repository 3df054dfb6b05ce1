//! `kvorum import redis://… --follow`, from real servers that change, break and lose their data.

use kvorum_tests::cluster::Cluster;
use kvorum_tests::conversation::{client, converse, play, shown};
use kvorum_tests::import::{FLAGS, Follower, import};
use kvorum_tests::node::{PATIENCE, free_address};
use kvorum_tests::programs::optional_program;
use kvorum_tests::redis::{Redis, all_types_in, begin_move, fill, script, write_all_types};
use kvorum_tests::resp::Client;
use kvorum_tests::wait::until;
use rustix::process::Signal;

fn arrives(target: &mut Client, command: &str, wanted: &str) {
    until(PATIENCE, command, || {
        let found = shown(&target.ask(&command.split(' ').collect::<Vec<_>>()).unwrap());
        (found == wanted).then_some(()).ok_or(found)
    });
}

#[test]
fn all_changes_arrive_also_those_that_redis_does_not_report() {
    let (redis, cluster) = (Redis::start(&[]), Cluster::start(1, &FLAGS));
    let (source, target) = (&mut redis.client(), &mut client(&cluster[0], "1"));
    play(
        source,
        "ACL SETUSER reader on >p ~* +@read +@connection +time +info
         MSET deleted 1 renamed 2 retyped 3
         SET kept 4 EX 1000
         XADD read 1-1 f v
         XGROUP CREATE read g 0
         XADD grouped 1-1 f v
         XADD advanced 1-1 f v",
    );
    source.ask_bytes(&[b"RPUSH", b"huge", &vec![b'x'; (16 << 20) + 1]]).unwrap();
    let follower = Follower::start(&format!("redis://reader:p@{}", redis.address), &cluster[0], &[]);
    assert!(follower.said().contains("more than 16 MiB: \"huge\""), "{}", follower.said());
    write_all_types(source);
    play(source, "DEL deleted retyped huge\nRENAME renamed new\nRPUSH retyped a\nPERSIST kept");
    arrives(target, "TTL kept", "-1");
    // As an idle timeout would. The tracking is whole, so no new scan is needed.
    let clients = redis.text("CLIENT LIST");
    let reading =
        clients.lines().find(|line| line.contains("flags=N") && line.contains("user=reader")).unwrap();
    play(source, &format!("CLIENT KILL ID {}", &reading[3..reading.find(' ').unwrap()]));
    play(
        source,
        "XREADGROUP GROUP g ann STREAMS read >\nXGROUP CREATE grouped g 0\nXSETID advanced 9-9\nSET last 1",
    );
    assert!(!follower.finish(0, "both sides are equal: 21 keys").contains("scanning again"));
    assert!(all_types_in(target) == all_types_in(source));
    converse(
        target,
        "GET deleted => nil\n GET renamed => nil\n GET new => 2\n LLEN retyped => 1\n GET last => 1
         XPENDING read g => [1 1-1 1-1 [[ann 1]]]\n XGROUP DESTROY grouped g => 1\n XADD advanced 9-9 f v => -ERR",
    );
}

#[test]
fn a_large_key_that_keeps_changing_waits_for_the_last_round() {
    let (redis, cluster) = (Redis::start(&[]), Cluster::start(1, &FLAGS));
    let (source, target) = (&mut redis.client(), &mut client(&cluster[0], "1"));
    script(source, "for i = 1, 10000 do redis.call('RPUSH', 'jobs', string.rep('x', 200)) end");
    let follower = Follower::start(&redis.url(), &cluster[0], &[]);
    for round in 1..=10 {
        play(source, &format!("RPUSH jobs {round}\nSET round {round}"));
        arrives(target, "GET round", &round.to_string());
    }
    converse(target, "LINDEX jobs 10005 => nil");
    let said = follower.finish(0, "both sides are equal: 2 keys");
    assert_eq!(said.matches("the key \"jobs\" is large and keeps changing").count(), 1, "{said}");
    converse(target, "LLEN jobs => 10010");
}

#[test]
fn it_refuses_at_once_what_it_cannot_follow_and_deletes_only_what_matches() {
    let (redis, cluster) = (Redis::start(&[]), Cluster::start(1, &FLAGS));
    let (url, node, target) = (redis.url(), &cluster[0], &mut client(&cluster[0], "1"));
    let flags = ["--keyspace", "1", "--follow", "--overwrite", "--user", "writer"];
    play(target, "SET a:old 1\nSET b:own 1\nACL SETUSER writer on nopass ~* +@all -del");
    import(&url, node, &flags, 1, &["may not run DEL"]);
    let deletion = [&[5, 0, 0, 127][..], &[0; 12], b"a:old"].concat();
    let answer = kvorum_tests::http::request(
        node.admin,
        "POST",
        "/keyspace/1/bulk",
        &[("Authorization", "Bearer writer:")],
        &deletion,
    );
    assert_eq!(answer.unwrap().status, 403);
    import(&url, node, &flags[..4], 1, &["has no keys to copy"]);
    play(&mut redis.client(), "MSET a:new 1 b:theirs 1\nACL SETUSER deaf on >p ~* +@all -client");
    import(&url, node, &[&flags[..4], &["--match", "*:old"]].concat(), 1, &["has no keys to copy"]);
    import(&url, node, &flags[..3], 1, &["nothing was imported", "--overwrite"]);
    import(&url.replace("//", "//deaf:p@"), node, &flags[..4], 1, &["cannot report changes"]);
    converse(target, "GET a:old => 1\n GET a:new => nil");
    let follower = Follower::start(&url, node, &["--overwrite", "--match", "a:*"]);
    play(&mut redis.client(), "MSET a:new 2 b:own 2\nDEL b:own");
    follower.finish(0, "equal: 1 key");
    converse(target, "GET a:old => nil\n GET a:new => 2\n GET b:own => 1\n GET b:theirs => nil");
}

#[test]
fn it_scans_again_after_a_cut_and_after_a_restart_of_the_node() {
    let (redis, mut cluster) = (Redis::start(&[]), Cluster::start(1, &FLAGS));
    play(&mut redis.client(), "MSET changed 1 deleted 1 later 1");
    let mut follower = Follower::start(&redis.url(), &cluster[0], &[]);
    follower.unseen(|| {
        redis.cut_tracking();
        play(&mut redis.client(), "MSET changed 2 new 3\nDEL deleted");
    });
    follower.wait_for_scans(2);
    converse(&mut client(&cluster[0], "1"), "GET changed => 2\n GET new => 3\n GET deleted => nil");
    cluster.nodes[0].terminate();
    play(&mut redis.client(), "DEL later");
    follower.wait_for("takes no more writes", 1);
    cluster.nodes[0].spawn(&[]);
    follower.finish(0, "equal: 2 keys");
}

#[test]
fn it_stops_and_deletes_nothing_when_the_source_loses_its_data() {
    let (mut redis, cluster) = (Redis::start(&[]), Cluster::start(1, &FLAGS));
    let demotion = format!("REPLICAOF 127.0.0.1 {}\nREPLICAOF NO ONE", free_address().port());
    for (is_cut, loss, text) in [
        (false, "FLUSHDB", "was flushed"),
        (true, "FLUSHALL", "was flushed"),
        (true, "FLUSHALL\nCONFIG RESETSTAT", "has reset its statistics"),
        (false, &demotion, "has changed its role or its master"),
        (false, "SWAPDB 0 1", "has swapped databases"),
        (false, "", "has restarted"),
    ] {
        play(&mut redis.client(), "FLUSHALL\nMSET quiet 1 busy 1");
        let follower = Follower::start(&redis.url(), &cluster[0], &["--overwrite"]);
        follower.unseen(|| {
            if is_cut {
                redis.cut_tracking();
            }
            play(&mut redis.client(), "SET busy 1");
            if loss.is_empty() {
                redis.restart()
            } else {
                play(&mut redis.client(), loss)
            }
            play(&mut redis.client(), "SET since 1");
        });
        follower.ends(3, text);
        converse(&mut client(&cluster[0], "1"), "GET quiet => 1\n GET busy => 1");
    }
}

#[test]
fn a_writer_that_goes_on_fails_it_unless_it_writes_to_another_database() {
    let (redis, cluster) = (Redis::start(&[]), Cluster::start(1, &FLAGS));
    play(
        &mut redis.client(),
        "MSET quiet 1 count 0\nRPUSH list a\nXADD s 1-1 f v\nXGROUP CREATE s g 0\nXREADGROUP GROUP g ann STREAMS s >",
    );
    for (writes, status, text) in [
        ("SELECT 1\nINCR count\nRPUSH list b\nSET other 1\nFLUSHDB", 0, "equal: 4 keys"),
        ("XCLAIM s g ann 0 1-1", 3, "the pending entries differ"),
        ("INCR count", 3, "the values differ: \"count\""),
    ] {
        let mut follower = Follower::start(&redis.url(), &cluster[0], &["--overwrite"]);
        follower.signal(Signal::INT);
        until(PATIENCE, "it ends", || {
            play(&mut redis.client(), writes);
            follower.child.try_wait().unwrap().ok_or_else(|| follower.said())
        });
        follower.ends(status, text);
    }
}

#[test]
fn a_cluster_is_followed_while_a_slot_moves_to_a_new_master() {
    let (masters, cluster) = (Redis::cluster("redis-server", 4, &[]), Cluster::start(1, &FLAGS));
    play(&mut masters[0].client(), "MSET {b}1 1 {b}2 2");
    let (follower, target) =
        (Follower::start(&masters[1].url(), &cluster[0], &[]), &mut client(&cluster[0], "1"));
    let end = begin_move(&masters, "{b}1 {b}2");
    fill(&masters, 0);
    arrives(target, "DBSIZE", "302");
    masters.iter().rev().for_each(|master| play(&mut master.client(), &end));
    play(&mut masters[3].client(), "DEL {b}1\nINCR {b}2");
    follower.finish(0, "equal: 301 keys");
    converse(target, "MGET {b}1 {b}2 => [nil 3]");
}

#[test]
fn a_strong_keyspace_of_kvorum_is_followed() {
    let (old, new) = (Cluster::start(1, &FLAGS), Cluster::start(1, &FLAGS));
    let (url, source) = (format!("redis://{}/1", old[0].listen), &mut client(&old[0], "1"));
    play(source, "SET a 1\nRPUSH b 1");
    let follower = Follower::start(&url, &new[0], &[]);
    play(source, "DEL a\nRPUSH b 2");
    follower.finish(0, "equal: 1 key");
    let follower = Follower::start(&url, &new[0], &["--overwrite"]);
    play(source, "FLUSHDB");
    follower.ends(3, "was flushed");
    converse(&mut client(&new[0], "1"), "LRANGE b 0 -1 => [1 2]");
}

#[test]
fn fields_that_expire_during_the_verification_are_no_differences() {
    let Some(program) = optional_program("redis-7.4", "redis-server") else { return };
    let (redis, cluster) =
        (Redis::start_program(&program, &["--enable-debug-command", "yes"]), Cluster::start(1, &FLAGS));
    let (source, target) = (&mut redis.client(), &mut client(&cluster[0], "1"));
    // Redis then counts expired fields until they are read.
    play(source, "DEBUG SET-ACTIVE-EXPIRE 0\nHSET some stays 1 ends 1\nHSET all ends 1\nSET text 1");
    let follower = Follower::start(&redis.url(), &cluster[0], &[]);
    play(source, "HEXPIRE some 1 FIELDS 1 ends\nHEXPIRE all 1 FIELDS 1 ends");
    arrives(target, "DBSIZE", "2");
    follower.finish(0, "both sides are equal");
    // What expires on one side only is one.
    play(target, "PEXPIRE text 1900\nHPEXPIRE some 1900 FIELDS 1 stays");
    import(&redis.url(), &cluster[0], &["--keyspace", "1", "--verify"], 1, &["\"text\"", "\"some\""]);
}

#[test]
fn the_first_expiring_field_and_more_changes_than_fit_the_backlog_arrive() {
    let Some(program) = optional_program("redis-7.4", "redis-server") else { return };
    let (redis, cluster) =
        (Redis::start_program(&program, &["--busy-reply-threshold", "10"]), Cluster::start(1, &FLAGS));
    let (source, target) = (&mut redis.client(), &mut client(&cluster[0], "1"));
    play(source, "HSET h f 1");
    let follower = Follower::start(&redis.url(), &cluster[0], &[]);
    play(source, "HEXPIREAT h 4000000000 FIELDS 1 f");
    arrives(target, "HEXPIRETIME h FIELDS 1 f", "[4000000000]");
    script(
        source,
        "for i = 1, 900000 do redis.call('SET', i, 1) if i % 900 > 0 then redis.call('DEL', i) end end",
    );
    assert!(follower.finish(0, "equal: 1001 keys").contains("more keys have changed"));
}
