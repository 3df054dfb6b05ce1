//! Commands that the rolling upgrade tries at each of its stages, through each node, while the load runs.
//!
//! **A new command gets a row in [`WRITES`]. Anything else that waits for the gate gets a function here, and a
//! line in [`TRIALS`].** While the gate is closed it must show the release's behaviour or a refusal, and released
//! nodes must read the same result.

use super::writers::{STRONG, connect};
use kvorum_tests::cluster::Status;
use kvorum_tests::cluster_port::{master, own_key, wait_masters};
use kvorum_tests::command_line::done;
use kvorum_tests::conversation::{client, converse, pipeline, shown};
use kvorum_tests::node::{Node, PATIENCE, binary};
use kvorum_tests::problems::status;
use kvorum_tests::resp::Reply;
use kvorum_tests::wait::{until, until_true};
use serde_json::json;
use std::assert_matches;

const TRIALS: &[fn(&Trial<'_>)] = &[
    a_topology_reaches_all,
    a_script_changes_all,
    a_changed_limit_holds_at_all,
    a_changed_eviction_reaches_all,
    pipelined_reads_are_answered,
    a_flush_is_a_step,
    scripts_select,
    any_owner_runs_harmless_commands,
    all_see_a_backlog_delivered_and_dropped,
    a_database_is_sharded_for_all,
    all_call_the_latest_library,
    a_lead_zone_reaches_all,
    the_cluster_port_serves_or_refuses,
    each_write_is_done_for_all_or_refused,
];

/// A command, and a read that the release has too. `KEY` stands for a key that is absent.
struct Write {
    /// The first peer protocol whose nodes all know the command.
    protocol: u16,
    command: &'static str,
    answer: &'static str,
    read: &'static str,
    /// The answer to the read when the command is done.
    result: &'static str,
}

const WRITES: &[Write] = &[Write {
    protocol: 7,
    command: "HSETEX KEY EXAT 9000000000 FIELDS 1 f v",
    answer: "1",
    read: "HEXPIRETIME KEY FIELDS 1 f",
    result: "[9000000000]",
}];

struct Trial<'a> {
    nodes: &'a [Node],
    /// The node to send the commands to.
    through: &'a Node,
    /// No other trial has it, so it can name keys.
    name: String,
    /// A single database without load, which no other round of trials has. One of the trials shards it.
    single: usize,
}

/// All nodes must be up. If all of them run this build, the gate must be open.
pub fn try_all(nodes: &[Node]) {
    let upgraded_count = nodes.iter().filter(|node| is_upgraded(node)).count();
    for (index, through) in nodes.iter().enumerate() {
        let (name, single) = (format!("trial-{upgraded_count}-{}", through.name), upgraded_count * 3 + index);
        // Only `--mode redis` starts with single databases.
        if status(through)["standalone"] == false {
            let (number, url) = (single.to_string(), through.url());
            done(&["keyspace", "create", &number, "--mode", "strong", "--single", "--admin", &url]);
            nodes.iter().for_each(|node| drop(client(node, &number)));
        }
        let trial = Trial { nodes, through, name, single };
        TRIALS.iter().for_each(|run| run(&trial));
    }
}

pub fn is_upgraded(node: &Node) -> bool {
    node.binary == binary()
}

/// Each node has a zone of its own.
pub fn zone_of(node: &Node) -> String {
    format!("zone-{}", node.name)
}

pub fn shard(through: &Node, database: usize) {
    done(&[
        "keyspace",
        "shard",
        &database.to_string(),
        "--yes",
        "--accept-changes",
        "--admin",
        &through.url(),
    ]);
}

fn ask(node: &Node, command: &[&str]) -> Reply {
    connect(node.listen, STRONG).unwrap().ask(command).unwrap()
}

/// The asked node proposes a change of users itself, so each build must vote for and adopt the other's bytes.
fn a_topology_reaches_all(Trial { nodes, through, name, .. }: &Trial<'_>) {
    assert_eq!(ask(through, &["ACL", "SETUSER", name]), Reply::ok());
    for node in *nodes {
        until(PATIENCE, &format!("{} knows the user {name}", node.name), || {
            let users = ask(node, &["ACL", "USERS"]);
            if users.items().contains(&Reply::bulk(name)) { Ok(()) } else { Err(format!("{users:?}")) }
        });
    }
}

fn pipelined_reads_are_answered(Trial { through, name, .. }: &Trial<'_>) {
    let (mut client, key) = (connect(through.listen, STRONG).unwrap(), format!("read-{name}"));
    assert_eq!(client.ask(&["SET", &key, "milk"]).unwrap(), Reply::ok());
    let answers = pipeline(&mut client, &["WATCH", "GET", "STRLEN"].map(|it| format!("{it} {key}")));
    assert_eq!(answers, [Reply::ok(), Reply::bulk("milk"), Reply::Integer(4)]);
}

/// Released nodes obey the fence, under load. The size is never reached, so the writers lose nothing.
fn a_changed_limit_holds_at_all(Trial { nodes, through, name, .. }: &Trial<'_>) {
    for size in ["9G", "0"] {
        done(&["keyspace", "alter", "1", "--max-bytes", size, "--admin", &through.url()]);
        for node in *nodes {
            wait_listed(node, "max-bytes 9G", size != "0");
            assert_eq!(ask(node, &["SET", &format!("{name}-size"), size]), Reply::ok());
        }
    }
}

fn scripts_select(Trial { through, name, .. }: &Trial<'_>) {
    for words in [format!("'SELECT', {STRONG}"), "'INFO', 'server'".into()] {
        let reply = ask(through, &["EVAL", &format!("redis.call({words}) return 1"), "1", name]);
        assert_eq!(reply, Reply::Integer(1));
    }
}

fn a_changed_eviction_reaches_all(Trial { nodes, through, .. }: &Trial<'_>) {
    let url = through.url();
    let alter = |policy| ["keyspace", "alter", "1", "--evict", policy, "--admin", &url];
    for policy in ["random", "soonest"] {
        done(&alter(policy));
        nodes.iter().for_each(|node| wait_listed(node, "evict random", policy == "random"));
    }
}

fn wait_listed(node: &Node, limit: &str, is_set: bool) {
    until(PATIENCE, &format!("{} has adopted the change of {limit}", node.name), || {
        let listed = done(&["keyspace", "list", "--admin", &node.url()]);
        if listed.contains(limit) == is_set { Ok(()) } else { Err(listed) }
    });
}

/// The script is so long that the owner compiles it.
fn any_owner_runs_harmless_commands(Trial { through, name, .. }: &Trial<'_>) {
    let text = format!("return(7)--{}", name.repeat(10_000));
    let hash = shown(&ask(through, &["EVAL", "return redis.sha1hex(ARGV[1])", "0", &text]));
    let lines = format!(
        "MULTI => OK
         SCRIPT LOAD {text} => QUEUED
         EVALSHA {hash} 1 {name} => QUEUED
         SELECT {STRONG} => QUEUED
         EXEC => [{hash} 7 OK]"
    );
    converse(&mut connect(through.listen, STRONG).unwrap(), &lines);
}

fn all_see_a_backlog_delivered_and_dropped(Trial { nodes, through, name, .. }: &Trial<'_>) {
    let (key, client) = (format!("{name}-stream"), &mut connect(through.listen, STRONG).unwrap());
    let lines = format!(
        "EVAL for~id=1,1200~do~redis.call('XADD',KEYS[1],id,'f','v')~end 1 {key} => nil
         XGROUP CREATE {key} g 0 => OK
         MULTI => OK
         XREADGROUP GROUP g bob COUNT 1 STREAMS {key} > => QUEUED
         EXEC => [[[{key} [[1-0 [f v]]]]]]"
    );
    converse(client, &lines);
    assert_eq!(ask(through, &["XREADGROUP", "GROUP", "g", "ann", "STREAMS", &key, ">"]).error(), "");
    converse(
        client,
        &format!("XGROUP DELCONSUMER {key} g ann => 1199\nXGROUP CREATECONSUMER {key} g ann => 1"),
    );
    for node in *nodes {
        assert_eq!(shown(&ask(node, &["XPENDING", &key, "g"])), "[1 1-0 1-0 [[bob 1]]]");
        assert_eq!(shown(&ask(node, &["XPENDING", &key, "g", "-", "+", "9", "ann"])), "[]");
    }
}

fn a_script_changes_all(Trial { nodes, through, name, .. }: &Trial<'_>) {
    let script = "return redis.call('HINCRBY', KEYS[1], 'runs', 1)";
    assert_eq!(ask(through, &["EVAL", script, "1", name]), Reply::Integer(1));
    for node in *nodes {
        assert_eq!(ask(node, &["HGET", name, "runs"]), Reply::bulk("1"), "through {}", node.name);
    }
}

/// Any node goes on from the cursor of any other.
fn a_flush_is_a_step(Trial { nodes, through, single, .. }: &Trial<'_>) {
    let ask = |node: &Node, command: &[&str]| connect(node.listen, *single).unwrap().ask(command).unwrap();
    ask(through, &["EVAL", "for key = 1, 30 do redis.call('SET', key, 1) end", "0"]);
    assert_eq!(ask(through, &["DBSIZE"]), Reply::Integer(30));
    assert_eq!(ask(through, &["KEYS", "*"]).items().len(), 30);
    assert_matches!(ask(through, &["RANDOMKEY"]), Reply::Bulk(_));
    for scan in [&["SCAN", "0"][..], &["EVAL", "return redis.call('SCAN', 0)", "0"]] {
        let cursor = ask(through, scan).items()[0].text().unwrap();
        assert!(cursor.parse::<u32>().is_ok(), "{cursor}");
        for node in *nodes {
            assert_eq!(ask(node, &["SCAN", &cursor, "COUNT", "99"]).items()[1].items().len(), 20);
        }
    }
    let flushed = ask(through, &["EVAL", "redis.call('FLUSHDB') return redis.call('SET', 1, 1)", "0"]);
    assert_eq!(flushed, Reply::ok());
    assert_eq!(ask(through, &["DBSIZE"]), Reply::Integer(1));
    assert_eq!(ask(through, &["FLUSHDB"]), Reply::ok());
    nodes.iter().for_each(|node| assert_eq!(ask(node, &["KEYS", "*"]), Reply::Array(Vec::new())));
}

fn a_database_is_sharded_for_all(Trial { nodes, through, single, .. }: &Trial<'_>) {
    let (number, url) = (single.to_string(), through.url());
    let at_each = |lines: &str| nodes.iter().for_each(|node| converse(&mut client(node, &number), lines));
    let fill = "EVAL for~n=1,200~do~redis.call('SET',n,n)~redis.call('RPUSH','list',n)~end 0 => nil";
    converse(&mut client(through, &number), fill);
    for (flags, answer) in [(&["--rehearse", "--accept-changes"][..], "-CROSSSLOT"), (&["--cancel"], "[]")] {
        done(&[&["keyspace", "shard", &number, "--admin", &url], flags].concat());
        at_each(&format!("SINTER a b => {answer}"));
    }
    shard(through, *single);
    at_each("SINTER a b => -CROSSSLOT\n MGET 1 99 200 => [1 99 200]\n LINDEX list 199 => 200");
    for node in *nodes {
        assert_eq!(client(node, &number).ask(&["KEYS", "*"]).unwrap().items().len(), 201, "at {}", node.name);
    }
}

/// After the answer to a change, no node runs the code before it.
fn all_call_the_latest_library(Trial { nodes, through, name, .. }: &Trial<'_>) {
    let (key, mut sum) = (format!("{name}-calls"), 0);
    for (step, words) in [(1, &["FUNCTION", "LOAD"][..]), (100, &["FUNCTION", "LOAD", "REPLACE"])] {
        let code = format!(
            "#!lua name=trial
             redis.register_function('add', function(keys) return redis.call('INCRBY', keys[1], {step}) end)
             redis.register_function{{function_name = 'step', flags = {{'no-writes'}},
               callback = function() return {step} end}}"
        );
        assert_eq!(ask(through, &[words, &[&code]].concat()), Reply::bulk("trial"));
        for node in *nodes {
            sum += step;
            let calls = [["FCALL", "add", "1", &key], ["FCALL_RO", "step", "1", &key]];
            assert_eq!(
                calls.map(|call| ask(node, &call)),
                [sum, step].map(Reply::Integer),
                "at {}",
                node.name
            );
        }
    }
    assert_eq!(ask(through, &["FUNCTION", "DELETE", "trial"]), Reply::ok());
    nodes.iter().for_each(|node| assert_eq!(shown(&ask(node, &["FCALL", "add", "1", &key])), "-ERR"));
}

/// The leaders move to the asked node and back, under load.
fn a_lead_zone_reaches_all(Trial { nodes, through, name, .. }: &Trial<'_>) {
    let (zone, key, mut count) = (zone_of(through), format!("{name}-led"), 0);
    for (word, zones) in [(&*zone, json!([zone])), ("none", json!([]))] {
        done(&["node", "lead-zone", word, "--admin", &through.url()]);
        for node in *nodes {
            until_true(PATIENCE, "each node has the lead zones", || status(node)["lead_zones"] == zones);
            count += 1;
            assert_eq!(ask(node, &["INCR", &key]), Reply::Integer(count), "at {}", node.name);
        }
    }
}

/// The port needs a database 0 that is strong and not single.
fn the_cluster_port_serves_or_refuses(Trial { nodes, through, name, .. }: &Trial<'_>) {
    let status = status(through);
    if status["databases"][0]["mode"] != "strong" || status["single_databases"][0] == 0 {
        return converse(&mut master(through), "GET key => -ERR");
    }
    wait_masters(nodes);
    let key = own_key(through);
    converse(&mut master(through), &format!("SET {key} {name} => OK"));
    for node in *nodes {
        let at_port = if node.name == through.name { name } else { "-MOVED" };
        converse(&mut master(node), &format!("GET {key} => {at_port}"));
        converse(&mut node.client(), &format!("GET {key} => {name}"));
    }
}

/// A released node refuses a newer command, as the client's node and as the leader.
fn each_write_is_done_for_all_or_refused(Trial { nodes, through, name, .. }: &Trial<'_>) {
    let spoken = Status::of(&through.url()).unwrap().protocol.unwrap();
    for (index, Write { protocol, command, answer, read, result }) in WRITES.iter().enumerate() {
        let say = |node, line: &str| {
            let line = line.replace(" KEY", &format!(" {name}-write-{index}"));
            shown(&ask(node, &line.split(' ').collect::<Vec<_>>()))
        };
        let before = say(through, read);
        let expected = match &*say(through, command) {
            "-ERR" | "-TRYAGAIN" if spoken < *protocol => &before,
            reply if reply == *answer => *result,
            reply => panic!("{command} through {}: {reply}", through.name),
        };
        nodes.iter().for_each(|node| assert_eq!(say(node, read), expected, "{read} through {}", node.name));
    }
}
