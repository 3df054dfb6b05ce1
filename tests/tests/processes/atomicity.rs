//! A command is one atomic step or is refused, unless `--allow-split` names its database.

use kvorum_tests::cluster::{Cluster, REDIS_MODE};
use kvorum_tests::cluster_port::{add_cluster_port, master};
use kvorum_tests::command_line::done;
use kvorum_tests::conversation::{ask, client, converse, pipeline, play, shown};
use kvorum_tests::problems::wait_no_problems;
use kvorum_tests::resp::{Client, Reply};
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};

const SPLIT_COMMANDS: [&str; 5] =
    ["MSET a 1 b 2", "DEL a b", "UNLINK a b", "RENAME c d", "MULTI; INCR x; INCR y; EXEC"];

/// Sends commands with `; ` between them, and returns the last answer.
fn last_of(client: &mut Client, commands: &str) -> Reply {
    pipeline(client, &commands.split("; ").collect::<Vec<_>>()).pop().unwrap()
}

#[track_caller]
fn assert_refused(client: &mut Client, commands: &str, code: &str, advice: &str) {
    let reply = last_of(client, commands);
    assert!(reply.error().starts_with(code) && reply.error().contains(advice), "{commands}: {reply:?}");
}

#[test]
fn a_command_over_several_slots_is_refused_until_the_advice_of_its_error_is_followed() {
    let cluster = Cluster::empty().start_with(2, &["--mode", "strong"], add_cluster_port);
    let [mut first, mut second] = [0, 1].map(|index| client(&cluster[index], "1"));
    play(&mut first, "SET a 0\n SET c 3");
    for commands in SPLIT_COMMANDS.into_iter().chain(["MULTI; GET a; GET b; EXEC"]) {
        assert_refused(&mut first, commands, "CROSSSLOT", "--allow-split 1");
    }
    assert_refused(&mut first, "MULTI; SET a 1; DEL a b; EXEC", "EXECABORT", "");
    assert_refused(&mut first, "MULTI; SET a 1; FLUSHDB; EXEC", "EXECABORT", "--allow-split");
    converse(&mut first, "MGET a b c x => [0 nil 3 nil]\n EXISTS a b c a => 3\n MSET {t}a 1 {t}b 2 => OK");
    converse(&mut first, "RPUSH q2 job => 1\n BLPOP q1 q2 1 => [q2 job]");

    converse(&mut first, "CONFIG SET allow-split 1 => OK\n CONFIG GET allow-split => [allow-split 1]");
    for commands in SPLIT_COMMANDS {
        assert_eq!(last_of(&mut first, commands).error(), "", "{commands}");
    }
    converse(&mut second, "MGET a b c d x y => [nil nil nil 3 1 1]");
    assert_refused(&mut second, "MSET a 1 b 2", "CROSSSLOT", "--allow-split 1");
    assert_refused(&mut cluster[0].client(), "MSET a 1 b 2", "CROSSSLOT", "--allow-split 0");
    let printed = done(&["status", "--admin", &cluster[1].url()]);
    assert!(
        printed.contains("warning allow-split-differs") && printed.contains("1 at n1; none at n2"),
        "{printed}"
    );

    play(&mut first, "CONFIG SET allow-split 16 -> ERR\n CONFIG SET allow-split all");
    play(&mut second, "CONFIG SET allow-split all");
    wait_no_problems(&cluster[0]);
    play(&mut cluster[0].client(), "MSET a 1 b 2");
    play(&mut master(&cluster[0]), "MSET a 1 b 2 -> CROSSSLOT\n MGET a b -> CROSSSLOT");
}

#[test]
fn a_read_over_several_slots_shows_one_moment() {
    let cluster = Cluster::start(3, &["--mode", "strong"]);
    let keys: Vec<String> = (0..200).map(|number| format!("k{number}")).collect();
    let (mget, is_over) = (format!("MGET first {} second", keys.join(" ")), AtomicBool::new(false));
    let (mut writer, mut reader) = (cluster[0].client(), cluster[1].client());
    play(&mut writer, "SET first 0\n SET second 0\n SET token:0 1");
    std::thread::scope(|scope| {
        scope.spawn(|| {
            for round in 1..=300 {
                // The first key is never behind the second, and one of the tokens is always there.
                let (new, old) = (round % 2, (round + 1) % 2);
                play(&mut writer, &format!("INCR first\n INCR second\n SET token:{new} 1\n DEL token:{old}"));
            }
            is_over.store(true, SeqCst);
        });
        let mut is_last = false;
        while !is_last {
            is_last = is_over.load(SeqCst);
            let [values, count] =
                [&mget, &format!("EXISTS token:0 {} token:1", keys.join(" "))].map(|it| ask(&mut reader, it));
            // Two keys that keep changing may outlast the patience of a read.
            let is_refused = |reply: &Reply| !is_last && reply.error().starts_with("TRYAGAIN");
            if !is_refused(&values) {
                let number = |at: usize| shown(&values.items()[at]).parse::<u32>().unwrap();
                assert!(number(0) >= number(keys.len() + 1), "{} {}", number(0), number(keys.len() + 1));
            }
            assert!(is_refused(&count) || count.integer() >= Some(1), "{count:?}");
        }
    });
}

#[test]
fn a_key_that_keeps_changing_does_not_starve_a_read_over_several_slots() {
    let cluster = Cluster::start(1, &["--mode", "strong"]);
    let (mut writer, mut reader, is_over) =
        (cluster[0].client(), cluster[0].client(), AtomicBool::new(false));
    play(&mut writer, "SET calm 1\n SET hits 0");
    let replies: Vec<Reply> = std::thread::scope(|scope| {
        scope.spawn(|| {
            while !is_over.load(SeqCst) {
                pipeline(&mut writer, &["INCR hits"; 10]);
            }
        });
        let replies = (0..200).map(|_| ask(&mut reader, "MGET calm hits absent")).collect();
        is_over.store(true, SeqCst);
        replies
    });
    assert!(replies.iter().all(|reply| reply.items().len() == 3), "{replies:?}");
}

#[test]
fn a_single_database_refuses_what_exceeds_a_step_and_takes_wrong_arguments_as_redis_does() {
    let cluster = Cluster::start(1, &[&REDIS_MODE[..], &["--step-max", "17M"]].concat());
    let mut client = cluster[0].client();
    let value = "v".repeat(1 << 20);
    let pairs: Vec<String> = (0..20).map(|number| format!("k{number} {value}")).collect();
    let multi = format!("MULTI; SET {}; EXEC", pairs.join("; SET "));
    let mget = format!("MGET{}", " large".repeat(70));
    play(&mut client, &format!("SET large {value}"));
    for commands in [&format!("MSET {}", pairs.join(" ")), &multi, &mget] {
        assert!(last_of(&mut client, commands).error().contains("--step-max"), "{}", &commands[..10]);
    }
    assert_refused(&mut client, "MULTI; INCR n; KV.EXPLAIN n; INCR n; EXEC", "EXECABORT", "KV.EXPLAIN");
    converse(&mut client, "DBSIZE => 1");

    let wrong = "MULTI; SET a 1; SET b 2 NONSENSE; EXPIRE a soon; MSET a 1 b; SCAN x; EVAL x 5; PING a b; INCR a; EXEC";
    let answers = last_of(&mut client, wrong);
    let errors: Vec<bool> = answers.items().iter().map(|it| it.error().starts_with("ERR")).collect();
    assert_eq!(errors, [false, true, true, true, true, true, true, false], "{answers:?}");
    converse(&mut client, "MGET a b => [2 nil]\n CONFIG SET allow-split 0 => OK");
    assert_eq!(last_of(&mut client, &multi).items().len(), 20);
}

#[test]
fn an_available_database_imitates_no_read_modify_write() {
    let cluster = Cluster::start(1, &["--mode", "available"]);
    let mut client = cluster[0].client();
    play(&mut client, "SET k v EX 1000");
    let several = [
        "MULTI; SET a 1; SET b 2; EXEC",
        "MULTI; GET k; DEL a b; EXEC",
        "MULTI; MSET a 1 b 2; MGET a b; EXEC",
    ];
    several.iter().for_each(|commands| assert_refused(&mut client, commands, "NOAPSAFE", "--allow-split 0"));
    let long = format!("MULTI{}; SET {{t}}b 1; EXEC", "; SET {t}a 1".repeat(2_000));
    assert_refused(&mut client, &long, "NOAPSAFE", "--allow-split 0");
    converse(&mut client, "EXISTS a b {t}a => 0");
    for setting in ["none", "all"] {
        play(&mut client, &format!("CONFIG SET allow-split {setting}"));
        for commands in [
            "EXPIRE k 5 NX",
            "PEXPIRE k 5 XX",
            "EXPIREAT k 5 GT",
            "PEXPIREAT k 5 LT",
            "SET k w KEEPTTL",
            "GETEX k EX 5",
            "GETEX k PERSIST",
            "MULTI; GET k; DEL k; EXEC",
            "MULTI; SET k w; TTL k; EXEC",
            "MULTI; SET other 1; EXPIRE k 5; GET k; EXEC",
            "MULTI; MGET other k; MSET k w third x; EXEC",
        ] {
            assert_refused(&mut client, commands, "NOAPSAFE", "read-modify-write");
        }
        assert!(ask(&mut client, "TTL k").integer() > Some(500));
        converse(&mut client, "GETEX k => v\n MSET a 1 b 2 => OK\n MGET a b => [1 2]\n DEL a b => 2");
        assert_eq!(shown(&last_of(&mut client, "MULTI; SET s 1; EXPIRE s 100; PERSIST s; EXEC")), "[OK 1 1]");
        assert_eq!(shown(&last_of(&mut client, "MULTI; GET s; TTL s; EXEC")), "[1 -1]");
    }
    several.iter().for_each(|commands| assert_eq!(last_of(&mut client, commands).error(), "", "{commands}"));
}
