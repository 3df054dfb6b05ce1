//! Transactions, scripts and pipelines: what is one step, what shares syncs, and who waits for whom.

use kvorum_tests::cluster::Cluster;
use kvorum_tests::conversation::{INCR, converse, info, pipeline, send_all, strict_client};
use kvorum_tests::node::{Node, PATIENCE};
use kvorum_tests::resp::{Client, Reply};
use kvorum_tests::wait::until_true;
use rustix::process::Signal;
use std::time::Duration;

const ENDLESS: &str = "while(true)do\tend";

/// The answer to `EXEC`.
fn exec(client: &mut Client, lines: &[impl AsRef<str>]) -> Reply {
    let lines: Vec<&str> =
        ["MULTI"].into_iter().chain(lines.iter().map(AsRef::as_ref)).chain(["EXEC"]).collect();
    pipeline(client, &lines).pop().unwrap()
}

fn integers(numbers: &[i64]) -> Reply {
    Reply::Array(numbers.iter().copied().map(Reply::Integer).collect())
}

#[test]
fn a_transaction_on_one_key_is_one_step_also_with_scripts_and_commands_for_several_keys() {
    let cluster = Cluster::start(3, &[]);
    let middles = [
        (format!("EVAL {INCR} 1 k"), Reply::Integer(2)),
        ("EVAL return\t7 0".into(), Reply::Integer(7)),
        ("MGET k k".into(), Reply::Array(vec![Reply::bulk("1"); 2])),
        ("EXISTS k k".into(), Reply::Integer(2)),
        ("MSET k 5 k 6".into(), Reply::ok()),
    ];
    std::thread::scope(|scope| {
        for (index, (middle, wanted)) in middles.iter().enumerate() {
            let mut client = strict_client(&cluster[index % 3], "1");
            scope.spawn(move || {
                for _ in 0..40 {
                    let answer = exec(&mut client, &["INCR k", middle, "DEL k k"]);
                    assert_eq!(
                        answer.items(),
                        [Reply::Integer(1), wanted.clone(), Reply::Integer(1)],
                        "{answer:?}"
                    );
                }
            });
        }
    });

    // Each of these changes the key, so they conflict and run again.
    let script = format!("EVAL {INCR} 1 n");
    let count = |node: &Node| {
        let mut client = strict_client(node, "1");
        let answers = (0..40).map(|_| exec(&mut client, &[script.as_str(), "INCR n"]));
        let done = answers.filter(|answer| !answer.error().starts_with("TRYAGAIN"));
        done.map(|answer| answer.items().iter().map(|item| item.integer().unwrap()).collect()).collect()
    };
    let mut pairs: Vec<Vec<i64>> = std::thread::scope(|scope| {
        let threads = [0, 0, 1, 2].map(|index| &cluster[index]).map(|node| scope.spawn(move || count(node)));
        threads.into_iter().flat_map(|thread| -> Vec<Vec<i64>> { thread.join().unwrap() }).collect()
    });
    pairs.sort();
    assert!(pairs.len() >= 40, "{} are done", pairs.len());
    assert_eq!(pairs.concat(), (1..=2 * pairs.len() as i64).collect::<Vec<_>>());
}

#[test]
fn a_transaction_with_a_script_depends_on_watch_and_on_versions() {
    let cluster = Cluster::start(1, &[]);
    let (mut one, mut other) = (strict_client(&cluster[0], "1"), strict_client(&cluster[0], "1"));
    let script = format!("EVAL {INCR} 1 k");
    pipeline(&mut one, &["SET k 1", "WATCH k"]);
    assert_eq!(exec(&mut one, &[script.as_str(), "INCR k"]), integers(&[2, 3]));
    pipeline(&mut one, &["WATCH k"]);
    pipeline(&mut other, &["SET k 3"]);
    assert_eq!(exec(&mut one, &[&script]), Reply::Null, "an equal value is another version");
    pipeline(&mut one, &["WATCH k"]);
    assert!(exec(&mut one, &[format!("EVAL {INCR} 1 other")]).error().starts_with("EXECABORT"));

    let read = other.ask(&["KV.GET", "k", "WITHCONTEXT"]).unwrap();
    let swap = format!("KV.CAS k {} 10", read.field("context").and_then(Reply::text).unwrap());
    assert_eq!(exec(&mut one, &[&swap, &script]).items(), [Reply::ok(), Reply::Integer(11)]);
    assert_eq!(exec(&mut one, &[&swap, &script]).items(), [Reply::Null, Reply::Integer(12)]);
}

#[test]
fn commands_on_several_keys_keep_their_order_for_each_key_and_share_syncs() {
    const SYNCS: &str = "kvorum_wal_fsync_duration_seconds_count";
    let cluster = Cluster::start(1, &["--allow-split", "all"]);
    let shares_syncs = |work: &mut dyn FnMut()| {
        let before = cluster[0].metric(SYNCS);
        work();
        let syncs = cluster[0].metric(SYNCS) - before;
        assert!(syncs < 250.0, "500 changes or more took {syncs} syncs");
    };
    for database in ["0", "1"] {
        let mut client = strict_client(&cluster[0], database);
        let of_key = |key| {
            ["SET # a", "EXPIRE # 100", "GET #", "DEL #"].map(|line| line.replace('#', &format!("k{key}")))
        };
        let lines: Vec<String> = (0..500).flat_map(of_key).collect();
        let wanted = [Reply::ok(), Reply::Integer(1), Reply::bulk("a"), Reply::Integer(1)];
        shares_syncs(&mut || assert!(exec(&mut client, &lines).items().chunks(4).eq([&wanted; 500])));

        let answer = exec(
            &mut client,
            &["SET a 1", "MSET a 2 b 2", "MGET a b", "DBSIZE", "FLUSHDB", "SET b 3", "DBSIZE"],
        );
        let both = Reply::Array(vec![Reply::bulk("2"); 2]);
        assert_eq!(
            answer.items()[2..],
            [both, Reply::Integer(2), Reply::ok(), Reply::ok(), Reply::Integer(1)]
        );
    }

    let mut client = strict_client(&cluster[0], "1");
    let scripts: Vec<String> = (0..500).map(|key| format!("EVAL {INCR} 1 s{key}")).collect();
    shares_syncs(&mut || assert_eq!(exec(&mut client, &scripts), integers(&[1; 500])));
    let counts: Vec<i64> = (1..=500).collect();
    shares_syncs(&mut || assert_eq!(pipeline(&mut client, &["INCR n"; 500]), integers(&counts).items()));
    let mixed = pipeline(
        &mut client,
        &["SET n 1", "INCR n", "GET n", "INCR n", "GETDEL n", "INCR n", "DEL n", "GET n"],
    );
    let number = Reply::Integer;
    assert_eq!(
        mixed[1..],
        [number(2), Reply::bulk("2"), number(3), Reply::bulk("3"), number(1), number(1), Reply::Null]
    );
}

#[test]
fn commands_about_the_node_run_at_exec() {
    let cluster = Cluster::start(1, &["--slowlog-log-slower-than", "0"]);
    let mut client = strict_client(&cluster[0], "0");
    let micros = |time: &Reply| {
        time.items()
            .iter()
            .fold(0, |sum, part| sum * 1_000_000 + part.text().unwrap().parse::<u64>().unwrap())
    };
    pipeline(&mut client, &["MULTI", "TIME"]);
    std::thread::sleep(Duration::from_millis(20));
    let meanwhile = micros(&cluster[0].client().ask(&["TIME"]).unwrap());
    assert!(micros(&client.ask(&["EXEC"]).unwrap().items()[0]) >= meanwhile);

    let logged = client.ask(&["SLOWLOG", "LEN"]).unwrap().integer().unwrap();
    let after =
        pipeline(&mut client, &["MULTI", "SLOWLOG RESET", "DISCARD", "SLOWLOG LEN"])[3].integer().unwrap();
    assert!(0 < logged && logged <= after, "{logged} entries before, {after} after");
    assert_eq!(
        exec(&mut client, &["SLOWLOG RESET", "SLOWLOG LEN"]).items(),
        [Reply::ok(), Reply::Integer(0)]
    );
}

#[test]
fn others_are_served_between_slow_scripts() {
    const SCRIPTS: usize = 20;
    let cluster = Cluster::start(1, &["--transaction-time", "100"]);
    let (mut slow, mut other) = (strict_client(&cluster[0], "1"), strict_client(&cluster[0], "1"));
    for keys in ["0", "1 k"] {
        let lines = vec![format!("EVAL {ENDLESS} {keys}"); SCRIPTS];
        let served = std::thread::scope(|scope| {
            let answer = scope.spawn(|| assert_eq!(pipeline(&mut slow, &lines).len(), SCRIPTS));
            let mut served = 0;
            while !answer.is_finished() {
                assert_eq!(other.ask(&["MGET", "a", "b"]).unwrap().items().len(), 2);
                served += 1;
            }
            served
        });
        assert!(served >= SCRIPTS / 4, "another client got {served} answers");
    }
}

#[test]
fn a_pause_of_the_node_does_not_count_as_time_of_a_script() {
    let cluster = Cluster::start(1, &[]);
    let mut client = strict_client(&cluster[0], "1");
    std::thread::scope(|scope| {
        let pauses = scope.spawn(|| {
            for _ in 0..6 {
                std::thread::sleep(Duration::from_millis(50));
                cluster[0].signal(Signal::STOP);
                std::thread::sleep(Duration::from_millis(250));
                cluster[0].signal(Signal::CONT);
            }
        });
        while !pauses.is_finished() {
            let answer = client.ask(&["EVAL", "for i = 1, 500000 do end return 1", "0"]).unwrap();
            assert_eq!(answer, Reply::Integer(1));
        }
    });
}

#[test]
fn a_script_hears_why_a_command_is_refused() {
    let cluster = Cluster::start(1, &[]);
    let mut client = strict_client(&cluster[0], "1");
    client.ask(&["SET", "k", &"x".repeat(1 << 20)]).unwrap();
    for (script, wanted) in [
        ("redis.call('lcs', 'k', 'a')", "ERR unsupported command 'lcs': "),
        ("redis.call('dbsize')", "ERR This Redis command is not allowed from script: it needs all keys"),
        ("redis.call('mget', 'k', 'other')", "ERR Script attempted to access a non local key"),
        (
            "local t = {} for i = 1, 80 do t[i] = 'k' end redis.call('mget', unpack(t))",
            "ERR not done: it writes more than --step-max",
        ),
    ] {
        let answer = client.ask(&["EVAL", script, "1", "k"]).unwrap();
        assert!(answer.error().starts_with(wanted), "{script}: {answer:?}");
    }
}

#[test]
fn info_names_a_cluster_only_in_database_0() {
    let cluster = Cluster::start(1, &[]);
    for (database, wanted) in [
        ("0", ["redis_mode:cluster", "cluster_enabled:1"]),
        ("1", ["redis_mode:standalone", "cluster_enabled:0"]),
    ] {
        let info = strict_client(&cluster[0], database).ask(&["INFO"]).unwrap().text().unwrap();
        assert!(wanted.iter().all(|line| info.lines().any(|said| said == *line)), "{info}");
    }
}

#[test]
fn after_a_pause_strong_changes_are_carried_out_only_for_clients_that_still_wait() {
    let cluster = Cluster::start(1, &["--request-time", "30000", "--allow-split", "1"]);
    let [mut waiting, mut gone] = [(); 2].map(|()| strict_client(&cluster[0], "1"));
    let script = format!("EVAL {INCR} 1 k");
    // So that the node is not stopped in a turn that serves those two.
    strict_client(&cluster[0], "1");
    cluster[0].signal(Signal::STOP);
    let lines = ["INCR k", &script, "MSET a 1 b 2"];
    send_all(&mut waiting, &lines);
    send_all(&mut gone, &["SET late 1", "MSET later 1 latest 1"]);
    gone.stream().shutdown(std::net::Shutdown::Write).unwrap();
    std::thread::sleep(Duration::from_millis(800));
    cluster[0].signal(Signal::CONT);
    assert_eq!(
        lines.map(|_| waiting.receive().unwrap()),
        [Reply::Integer(1), Reply::Integer(2), Reply::ok()]
    );
    for _ in 0..2 {
        assert!(is_error(&gone.receive().unwrap(), "TRYAGAIN"));
    }
    assert_eq!(waiting.ask(&["EXISTS", "late", "later", "latest"]).unwrap(), Reply::Integer(0));
}

#[test]
fn a_key_that_is_renewed_in_time_is_never_read_as_absent() {
    let cluster = Cluster::start(3, &["--request-time", "30000"]);
    let [mut reader, mut holder, mut counter] = [(); 3].map(|()| strict_client(&cluster[0], "1"));
    let signal = |signal| [1, 2].map(|index| cluster[index].signal(signal));
    // Until this node has proposed in time, which it does for a third of the keys.
    let (mut renewed, mut counted) = (0, 0);
    for round in 0_u64.. {
        assert!(round < 200, "no change came in time");
        let ttl_ms = 150 + 5 * round;
        let (key, hits) = (format!("{{{round}}}key"), format!("{{{round}}}hits"));
        pipeline(
            &mut holder,
            &[format!("SET {key} holder PX {ttl_ms}"), format!("SET {hits} 5 PX {ttl_ms}")],
        );
        signal(Signal::STOP);
        send_all(&mut reader, &[format!("GET {key}")]);
        std::thread::sleep(Duration::from_millis(5));
        send_all(&mut holder, &[format!("PEXPIRE {key} 600000")]);
        send_all(&mut counter, &["MULTI", &format!("INCR {hits}"), &format!("GET {hits}"), "EXEC"]);
        std::thread::sleep(Duration::from_millis(ttl_ms + 20));
        signal(Signal::CONT);
        let read = reader.receive().unwrap();
        if holder.receive().unwrap() == Reply::Integer(1) {
            assert!(read == Reply::bulk("holder") || !read.error().is_empty(), "{read:?}");
            renewed += 1;
        }
        let both = (0..4).map(|_| counter.receive().unwrap()).last().unwrap();
        if let [Reply::Integer(count), read] = both.items() {
            assert_eq!(*read, Reply::bulk(&count.to_string()));
            counted += usize::from(*count == 6);
        }
        if renewed >= 2 && counted >= 2 {
            break;
        }
    }
}

#[test]
fn rename_moves_a_value_with_its_expiry_and_loses_no_write_to_the_source() {
    let cluster = Cluster::start(3, &["--request-time", "30000", "--allow-split", "1"]);
    let mut mover = strict_client(&cluster[0], "1");
    let lines =
        ["SET a 1 PXAT 99999999999999", "SET b 2", "RENAME a b", "MGET a b", "PEXPIRETIME b", "RENAME b b"];
    let moved = Reply::Array(vec![Reply::Null, Reply::bulk("1")]);
    let ok = Reply::ok;
    assert_eq!(
        pipeline(&mut mover, &lines),
        [ok(), ok(), ok(), moved, Reply::Integer(99_999_999_999_999), ok()]
    );
    assert_eq!(mover.ask(&["RENAME", "a", "b"]).unwrap().error(), "ERR no such key");
    let answer = exec(&mut mover, &["INCR b", "RENAME b c", "INCR c", "EXISTS b"]);
    assert_eq!(answer.items(), [Reply::Integer(2), ok(), Reply::Integer(3), Reply::Integer(0)]);
    assert!(is_error(&cluster[0].client().ask(&["RENAME", "a", "b"]).unwrap(), "NOAPSAFE"));

    // Each increment ends up in one of the targets, or stays in the source.
    let mut counter = strict_client(&cluster[1], "1");
    let mut sum = 0;
    std::thread::scope(|scope| {
        let counting = scope.spawn(move || {
            for _ in 0..200 {
                assert!(counter.ask(&["INCR", "source"]).unwrap().integer().is_some());
                std::thread::sleep(Duration::from_millis(3));
            }
        });
        while !counting.is_finished() {
            if mover.ask(&["RENAME", "source", "target"]).unwrap() == ok() {
                sum += mover.ask(&["INCRBY", "target", "0"]).unwrap().integer().unwrap();
            }
        }
    });
    assert_eq!(sum + mover.ask(&["INCRBY", "source", "0"]).unwrap().integer().unwrap(), 200);
}

fn is_error(reply: &Reply, words: &str) -> bool {
    reply.error().contains(words) || reply.items().iter().any(|item| is_error(item, words))
}

#[test]
fn a_watch_notices_a_key_that_came_and_went_and_no_other_deletion() {
    for count in [1, 3] {
        let cluster = Cluster::start(count, &[]);
        let (mut one, mut other) = (strict_client(&cluster[0], "1"), strict_client(&cluster[count - 1], "1"));
        let commit = |answer: &str| format!("MULTI => OK\nSET {{q}}done 1 => QUEUED\nEXEC => {answer}");
        for (between, answer) in [
            ("ZADD {q}due 1 job => 1\nZREM {q}due job => 1", "nil"),
            ("EVAL redis.call('set',KEYS[1],1)~redis.call('del',KEYS[1]) 1 {q}due => nil", "nil"),
            ("SET {q}other 1 => OK\nDEL {q}other {q}due => 1", "[OK]"),
        ] {
            converse(&mut one, "WATCH {q}due => OK");
            converse(&mut other, between);
            converse(&mut one, &commit(answer));
        }
    }
}

/// Watches keys that have expired, and runs each transaction once its key is removed.
fn check_that_an_expired_key_does_not_abort(node_count: usize) {
    let cluster = Cluster::start(node_count, &[]);
    let mut client = strict_client(&cluster[0], "1");
    let count_of = |node: &Node| info(&mut node.client(), "expired_keys").parse::<u32>().unwrap();
    let removed_count = || cluster.nodes.iter().map(count_of).max().unwrap();
    // In some rounds the sweep may come before the `WATCH`.
    for round in 1..=10 {
        converse(&mut client, "SET {q}due 1 PX 1 => OK");
        std::thread::sleep(Duration::from_millis(5));
        converse(&mut client, "WATCH {q}due => OK\nGET {q}due => nil");
        until_true(PATIENCE, "the expired key is removed", || removed_count() >= round);
        converse(&mut client, "MULTI => OK\nSET {q}done 1 => QUEUED");
        let answer = client.ask(&["EXEC"]).unwrap();
        assert_eq!(answer, Reply::Array(vec![Reply::ok()]), "the removal of an expired key has aborted EXEC");
    }
}

#[test]
fn a_key_that_expired_before_its_watch_has_not_changed_on_three_nodes() {
    check_that_an_expired_key_does_not_abort(3);
}

#[test]
fn a_key_that_expired_before_its_watch_has_not_changed_on_one_node() {
    check_that_an_expired_key_does_not_abort(1);
}

#[test]
fn a_transaction_with_a_command_that_is_too_large_to_read_is_discarded() {
    let cluster = Cluster::start(1, &[]);
    let (mut client, large) =
        (strict_client(&cluster[0], "1"), format!("SET {{t}}b {}", "x".repeat(17 << 20)));
    let answers = pipeline(&mut client, &["MULTI", "SET {t}a 1", &large, "EXEC", "GET {t}a"]);
    assert!(answers[2].error().contains("are taken"), "{:?}", answers[2]);
    assert!(answers[3].error().starts_with("EXECABORT"), "{:?}", answers[3]);
    assert_eq!(answers[4], Reply::Null);
}

#[test]
fn a_wrong_number_of_arguments_aborts_the_transaction_also_for_commands_that_are_never_queued() {
    let cluster = Cluster::start(1, &["--mode", "redis"]);
    let mut client = cluster[0].client();
    for wrong in ["WATCH", "MULTI x", "DISCARD x"] {
        let answers = pipeline(&mut client, &["MULTI", wrong, "SET a 1", "EXEC", "GET a"]);
        assert!(answers[1].error().contains("wrong number of arguments"), "{:?}", answers[1]);
        assert!(answers[3].error().starts_with("EXECABORT"), "{wrong}: {:?}", answers[3]);
        assert_eq!(answers[4], Reply::Null);
    }
}
