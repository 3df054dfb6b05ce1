//! Pipelines share steps and syncs whatever is in them, and keep their order.

use kvorum_core::base::Random;
use kvorum_tests::cluster::{Cluster, REDIS_MODE};
use kvorum_tests::conversation::{INCR, pipeline, send_all, strict_client};
use kvorum_tests::node::PATIENCE;
use kvorum_tests::resp::Reply;
use kvorum_tests::wait::until_true;
use rustix::process::Signal;
use std::time::Duration;

const SYNCS: &str = "kvorum_wal_fsync_duration_seconds_count";

fn lines_of(shape: &str, number: u64) -> Vec<String> {
    shape.replace('#', &number.to_string()).split(';').map(String::from).collect()
}

#[test]
fn scripts_transactions_reads_and_messages_share_syncs() {
    let cluster = Cluster::start(3, &[]);
    for (database, shape) in [
        ("1", &*format!("EVAL {INCR} 1 {{t}}#")),
        ("1", "MULTI;INCR {t}#;EXPIRE {t}# 100;EXEC"),
        ("1", "MSET {t}a # {t}b #;MGET {t}a {t}b"),
        ("1", "SET one #;GET one"),
        ("1", "INCR n#;PTTL n#"),
        ("1", "SELECT 1;CLIENT REPLY ON;INCR one"),
        ("1", "SETRANGE big 70000 #;GET big"),
        ("1", "SET one #;PUBLISH news #"),
        ("0", "SET k# v;GET k#"),
        ("0", "SET k# v;PUBLISH news #"),
    ] {
        let lines: Vec<String> = (0..300).flat_map(|number| lines_of(shape, number)).collect();
        let before = cluster[0].metric(SYNCS);
        let answers = pipeline(&mut strict_client(&cluster[1], database), &lines);
        assert!(answers.iter().all(|answer| answer.error().is_empty()), "{shape}: {answers:?}");
        let syncs = cluster[0].metric(SYNCS) - before;
        assert!(syncs < 100.0, "300 times `{shape}` took {syncs} syncs");
    }
}

#[test]
fn a_pipeline_gets_the_answers_of_its_commands_one_by_one() {
    let (cluster, random) = (Cluster::lone(&["--shards", "2"]), &mut Random::new(1));
    let (large, long_key) =
        (format!("SET @large #{}", "x".repeat(200_000)), format!("SET @{} 1", "k".repeat(66_000)));
    let shapes = [
        "SET @a #",
        "GET @a",
        "INCR @a",
        "SET other #;GET other",
        "MSET @a # @b #",
        "MGET @a @b other",
        "DEL @a @b",
        "RPUSH @list # #;LPOP @list;LRANGE @list 0 3",
        "MULTI;INCR @b;GET @a;EXEC",
        "WATCH @a;MULTI;INCR @b;EXEC",
        "WATCH @a;SET @a #;MULTI;INCR @b;EXEC",
        "PUBLISH news #;PING",
        "SELECT 0;GET @a;SET @a #;GET @a;SET @a 1#;SET @a 2#;SELECT 1",
        &format!("EVAL {INCR} 1 @a"),
        // These end their batch: for their answer, their time and their key.
        "GET @large;APPEND @large #",
        "EVAL return{redis.call('incr',KEYS[1]),string.rep('x',150000)} 1 @a",
        "EVAL for\ti=1,2e6\tdo\tend\treturn\tredis.call('incr',KEYS[1]) 1 @b",
        &large,
        &long_key,
    ];
    let draw = |number| {
        let count = if random.chance(1, 5) { shapes.len() } else { shapes.len() - 5 };
        let tag = if random.chance(1, 12) { "{u}" } else { "{t}" };
        lines_of(&shapes[random.below(count as u64) as usize].replace('@', tag), number)
    };
    let lines: Vec<String> = ["FLUSHALL".into()].into_iter().chain((0..700).flat_map(draw)).collect();
    let mut client = strict_client(&cluster[0], "1");
    for (at, (line, answer)) in lines.iter().zip(pipeline(&mut client, &lines)).enumerate() {
        assert!(pipeline(&mut client, &[line]) == [answer], "command {at}, {line:.80}");
    }
}

#[test]
fn messages_keep_their_order_and_follow_the_writes_before_them() {
    let cluster = Cluster::start(3, &[]);
    let (mut publisher, mut subscriber, mut reader) =
        (strict_client(&cluster[0], "1"), cluster[0].client(), strict_client(&cluster[2], "1"));
    subscriber.ask(&["SUBSCRIBE", "news"]).unwrap();
    let shapes = [
        "SET n #;PUBLISH news #",
        "EVAL redis.call('set',KEYS[1],#)redis.call('publish','news',#) 1 n",
        "MULTI;SET n #;PUBLISH news #;EXEC",
    ];
    send_all(
        &mut publisher,
        &(0..300).flat_map(|number| lines_of(shapes[number as usize % 3], number)).collect::<Vec<_>>(),
    );
    for number in 0..300 {
        assert_eq!(subscriber.receive().unwrap().items()[2], Reply::bulk(&number.to_string()));
        assert!(reader.ask(&["GET", "n"]).unwrap().text().unwrap().parse::<u64>().unwrap() >= number);
    }
}

#[test]
fn the_messages_of_a_script_go_out_although_its_client_was_disconnected() {
    let cluster = Cluster::start(2, &["--request-time", "20000"]);
    let (mut publisher, mut subscriber, mut other) =
        (strict_client(&cluster[0], "1"), cluster[0].client(), cluster[0].client());
    subscriber.ask(&["SUBSCRIBE", "news"]).unwrap();
    let id = publisher.ask(&["CLIENT", "ID"]).unwrap().integer().unwrap().to_string();
    cluster[1].signal(Signal::STOP);
    send_all(&mut publisher, &["EVAL redis.call('set',KEYS[1],1)redis.call('publish','news','done') 1 n"]);
    until_true(PATIENCE, "the script is read", || {
        other.ask(&["CLIENT", "LIST"]).unwrap().text().unwrap().contains("cmd=eval")
    });
    assert_eq!(other.ask(&["CLIENT", "KILL", "ID", &id]).unwrap(), Reply::Integer(1));
    other.ask(&["PING"]).unwrap();
    cluster[1].signal(Signal::CONT);
    assert_eq!(subscriber.receive().unwrap().items()[2], Reply::bulk("done"));
    assert!(publisher.is_closed());
}

#[test]
fn pipelined_reads_of_any_kind_share_their_messages() {
    let cluster = Cluster::start(3, &REDIS_MODE);
    let mut client = cluster[1].client();
    pipeline(&mut client, &["MSET a 1 b 2", &format!("SET large {}", "x".repeat(70_000))]);
    for shape in [
        "MGET a b",
        "EXISTS a b;GET a;DBSIZE;OBJECT ENCODING a",
        "MULTI;GET a;STRLEN b;EXEC",
        "WATCH a;UNWATCH",
        "GET large",
    ] {
        let lines: Vec<String> = (0..200).flat_map(|number| lines_of(shape, number)).collect();
        // Gossip and repair send messages too, so the least of some tries counts.
        until_true(PATIENCE, &format!("200 times `{shape}` take under 50 messages"), || {
            let sent = || cluster[1].metric("kvorum_peer_messages_total{what=\"sent\"}");
            let before = sent();
            assert!(pipeline(&mut client, &lines).iter().all(|answer| answer.error().is_empty()), "{shape}");
            (1.0..50.0).contains(&(sent() - before))
        });
    }
}

#[test]
fn the_commands_that_wait_behind_a_batch_run_although_the_connection_was_reset_on_a_quiet_machine() {
    let cluster = Cluster::start(2, &REDIS_MODE);
    let (mut writer, mut other) = (cluster[0].client(), cluster[0].client());
    cluster[1].signal(Signal::STOP);
    for (line, listed) in [("SET n 1", "cmd=set"), ("INCR n", "cmd=incr")] {
        send_all(&mut writer, &[line]);
        until_true(PATIENCE, "it is read", || {
            other.ask(&["CLIENT", "LIST"]).unwrap().text().unwrap().contains(listed)
        });
    }
    rustix::net::sockopt::set_socket_linger(writer.stream(), Some(Duration::ZERO)).unwrap();
    drop(writer);
    other.ask(&["PING"]).unwrap();
    cluster[1].signal(Signal::CONT);
    until_true(PATIENCE, "both are done", || other.ask(&["GET", "n"]).unwrap() == Reply::bulk("2"));
    until_true(PATIENCE, "it is closed", || {
        other.ask(&["CLIENT", "LIST"]).unwrap().text().unwrap().lines().count() == 1
    });
}

#[test]
fn a_lease_that_a_long_script_renews_is_never_read_as_expired_on_one_node() {
    let cluster = Cluster::start(1, &REDIS_MODE);
    let (mut holder, mut reader) = (cluster[0].client(), cluster[0].client());
    let script =
        "local renewed = redis.call('pexpire', KEYS[1], 600000) for i = 1, 5e7 do end return renewed";
    until_true(PATIENCE, "the script comes in time", || {
        holder.ask(&["SET", "lease", "mine", "PX", "80"]).unwrap();
        std::thread::scope(|scope| {
            let (renewal, mut was_gone) =
                (scope.spawn(|| holder.ask(&["EVAL", script, "1", "lease"])), false);
            while !renewal.is_finished() {
                was_gone |= reader.ask(&["EXISTS", "lease"]).unwrap() == Reply::Integer(0);
            }
            let is_renewed = renewal.join().unwrap().unwrap() == Reply::Integer(1);
            assert!(!(is_renewed && was_gone), "the lease was gone, and came back");
            is_renewed
        })
    });
}
