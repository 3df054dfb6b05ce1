//! Commands about the node and the connection, in transactions and scripts.

use kvorum_tests::cluster::{Cluster, REDIS_MODE};
use kvorum_tests::conversation::{ask, client, converse, pipeline, play, shown};
use kvorum_tests::resp::{Client, Reply};

const INCREMENT: &str = "return(redis.call('INCR',KEYS[1]))";

fn name_of(client: &mut Client, text: &str) -> String {
    client.ask(&["EVAL", "return redis.sha1hex(ARGV[1])", "0", text]).unwrap().text().unwrap()
}

/// The answer to `EXEC`. Semicolons separate the commands.
fn exec(client: &mut Client, commands: &str) -> String {
    let lines: Vec<_> = ["MULTI"].into_iter().chain(commands.split(';')).chain(["EXEC"]).collect();
    shown(&pipeline(client, &lines).pop().unwrap())
}

#[test]
fn a_transaction_takes_harmless_commands() {
    let cluster = Cluster::start(1, &REDIS_MODE);
    let client = &mut client(&cluster[0], "3");
    assert_eq!(exec(client, &format!("EVAL {INCREMENT} 1 n;SELECT 3;INCR n")), "[1 OK 2]");
    assert_eq!(exec(client, "CONFIG GET databases;ACL WHOAMI;GET n"), "[[databases 16] default 2]");
    assert_eq!(exec(client, "CLIENT GETNAME;CLIENT SETNAME ann;CLIENT GETNAME"), "[nil OK ann]");
    assert_eq!(
        exec(client, "SCRIPT LOAD return(;CLIENT SETINFO no such;SETEX k 0 v;INCR n"),
        "[-ERR -ERR -ERR 3]"
    );
    let too_many = vec!["CLIENT ID"; 10_000].join(";");
    let refused = "SELECT 4,SELECT x,SELECT,CONFIG GET,CONFIG SET timeout 0,SCRIPT LOAD,SCRIPT FLUSH,SCRIPT,\
                   CLIENT REPLY OFF,CLIENT FLY,ACL SETUSER bob,HELLO 3,EVALSHA 00 0";
    for commands in refused.split(',').chain([&*too_many]) {
        assert_eq!(
            exec(client, &format!("CLIENT SETNAME bob;INCR n;{commands}")),
            "-EXECABORT",
            "{commands}"
        );
    }
    play(client, "WATCH n");
    assert_eq!(exec(client, "CLIENT SETNAME bob"), "-EXECABORT");
    converse(client, "CLIENT GETNAME => ann\nWATCH n => OK\nINCR n => 4");
    assert_eq!(exec(client, "SELECT 3;CONFIG GET databases;INCR n"), "nil");
}

#[test]
fn a_transaction_runs_the_script_that_it_loads() {
    let cluster = Cluster::start(3, &REDIS_MODE);
    for (node, padding) in cluster.nodes.iter().flat_map(|node| [(node, 0), (node, 100_000)]) {
        let (client, text) =
            (&mut node.client(), format!("{INCREMENT}--{}{}", node.name, "x".repeat(padding)));
        let name = name_of(client, &text);
        let (load, run) =
            (format!("SCRIPT LOAD {text}"), format!("EVALSHA {} 1 {name}", name.to_uppercase()));
        play(client, &format!("MULTI\n{load}\n{run}\nDISCARD\nMULTI\n{run} -> NOSCRIPT\nDISCARD"));
        let exists = format!("SCRIPT EXISTS {name}");
        assert_eq!(exec(client, &format!("{exists};{load};{run};{exists}")), format!("[[0] {name} 1 [1]]"));
        // So many texts of `EVAL` displace any script that is not loaded.
        pipeline(client, &(0..500).map(|it| format!("EVAL return({}) 0", padding + it)).collect::<Vec<_>>());
        assert_eq!(exec(client, &format!("SCRIPT LOAD ){text};{run}")), "[-ERR 2]");
    }
}

#[test]
fn a_script_selects_its_own_database_and_asks_for_the_version() {
    for (flags, database) in [(&REDIS_MODE[..], "3"), (&REDIS_MODE[..4], "1")] {
        let cluster = Cluster::start(1, flags);
        let client = &mut client(&cluster[0], database);
        let lasting = |info: Reply| -> Vec<String> {
            info.text().unwrap().lines().filter(|it| !it.starts_with("uptime")).map(Into::into).collect()
        };
        let info = lasting(ask(client, "INFO server"));
        assert_eq!(info[..2], ["# Server", "redis_version:7.4.0"]);
        for keys in ["0", "1 k"] {
            let mut call = |words: &str| ask(client, &format!("EVAL_RO return(redis.call({words})) {keys}"));
            assert_eq!(call(&format!("'SELECT',{database}")), Reply::ok());
            assert_eq!(lasting(call("'info','SERVER'")), info);
            for words in ["'SELECT',0", "'INFO'", "'INFO','server','memory'"] {
                assert!(call(words).error().contains("not allowed from script"), "{words}");
            }
        }
    }
}

#[test]
fn harmless_commands_need_their_rights() {
    let cluster = Cluster::start(1, &REDIS_MODE);
    play(
        &mut cluster[0].client(),
        "ACL SETUSER ann on >s3cret ~* +@all -@dangerous -select -script|load -client|setname -evalsha
         AUTH ann s3cret
         EVAL return(redis.call('SELECT',0)) 0 -> NOPERM
         EVAL return(redis.call('INFO','server')) 0 -> NOPERM
         MULTI
         CLIENT ID
         SELECT 0 -> NOPERM
         SCRIPT LOAD return(1) -> NOPERM
         EVALSHA 00 0 -> NOPERM
         CONFIG GET dir -> NOPERM
         CLIENT SETNAME ann -> NOPERM
         CLIENT LIST -> NOPERM
         ACL LIST -> NOPERM
         EXEC -> EXECABORT",
    );
}
