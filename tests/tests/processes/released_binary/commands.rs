//! Commands that the rolling upgrade tries at each of its stages, through each node, while the load runs.
//!
//! **Whatever waits for the gate gets a function here, and a line in [`TRIALS`].** While the gate is closed
//! it must show the release's behaviour or a refusal, and released nodes must read the same result.

use super::writers::{STRONG, connect};
use kvorum_tests::command_line::{done, refused};
use kvorum_tests::conversation::{converse, pipeline, shown};
use kvorum_tests::node::{Node, PATIENCE, binary};
use kvorum_tests::resp::Reply;
use kvorum_tests::wait::until;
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
    a_rehearsal_waits_for_the_gate,
    functions_wait_for_the_gate,
    a_newer_command_is_done_for_all_or_refused,
];

struct Trial<'a> {
    nodes: &'a [Node],
    /// The node to send the commands to.
    through: &'a Node,
    /// No other trial has it, so it can name keys.
    name: String,
}

/// All nodes must be up. If all of them run this build, the gate must be open.
pub fn try_all(nodes: &[Node]) {
    let upgraded_count = nodes.iter().filter(|node| is_upgraded(node)).count();
    for through in nodes {
        let trial = Trial { nodes, through, name: format!("trial-{upgraded_count}-{}", through.name) };
        TRIALS.iter().for_each(|run| run(&trial));
    }
}

pub fn is_upgraded(node: &Node) -> bool {
    node.binary == binary()
}

fn ask(node: &Node, command: &[&str]) -> Reply {
    connect(node.listen, STRONG).unwrap().ask(command).unwrap()
}

/// The asked node proposes a change of users itself, so each build must vote for and adopt the other's bytes.
fn a_topology_reaches_all(Trial { nodes, through, name }: &Trial<'_>) {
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
fn a_changed_limit_holds_at_all(Trial { nodes, through, name }: &Trial<'_>) {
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

fn all_see_a_backlog_delivered_and_dropped(Trial { nodes, through, name }: &Trial<'_>) {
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

fn a_script_changes_all(Trial { nodes, through, name }: &Trial<'_>) {
    let script = "return redis.call('HINCRBY', KEYS[1], 'runs', 1)";
    assert_eq!(ask(through, &["EVAL", script, "1", name]), Reply::Integer(1));
    for node in *nodes {
        assert_eq!(ask(node, &["HGET", name, "runs"]), Reply::bulk("1"), "through {}", node.name);
    }
}

fn a_rehearsal_waits_for_the_gate(Trial { nodes, through, .. }: &Trial<'_>) {
    let url = through.url();
    let rehearse = ["keyspace", "shard", "7", "--rehearse", "--accept-changes", "--admin", &url];
    if nodes.iter().all(is_upgraded) {
        done(&rehearse);
        done(&["keyspace", "shard", "7", "--cancel", "--admin", &url]);
    } else {
        refused(&rehearse, if is_upgraded(through) { "finish the upgrade" } else { "older version" });
    }
    assert_eq!(connect(through.listen, 7).unwrap().ask(&["SINTER", "a", "b"]).unwrap().error(), "");
}

/// In database 7, a single keyspace without load. Any node goes on from the cursor of any other.
fn a_flush_is_a_step(Trial { nodes, through, .. }: &Trial<'_>) {
    let ask = |node: &Node, command: &[&str]| connect(node.listen, 7).unwrap().ask(command).unwrap();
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

fn functions_wait_for_the_gate(Trial { nodes, through, name }: &Trial<'_>) {
    let code = format!("#!lua name=trial\nredis.register_function('trial', function() return '{name}' end)");
    let is_open = nodes.iter().all(is_upgraded);
    let expected = |done: &str| if is_open { done.to_owned() } else { "-ERR".into() };
    assert_eq!(shown(&ask(through, &["FUNCTION", "LOAD", "REPLACE", &code])), expected("trial"));
    for node in *nodes {
        assert_eq!(
            shown(&ask(node, &["FCALL", "trial", "1", name])),
            expected(name),
            "through {}",
            node.name
        );
    }
}

/// A released node refuses it, as the client's node and as the leader.
fn a_newer_command_is_done_for_all_or_refused(Trial { nodes, through, name }: &Trial<'_>) {
    let key = format!("{name}-fields");
    let reply = shown(&ask(through, &["HSETEX", &key, "EXAT", "9000000000", "FIELDS", "1", "f", "v"]));
    let end = match &*reply {
        "1" => "[9000000000]",
        "-ERR" | "-TRYAGAIN" if !nodes.iter().all(is_upgraded) => "[-2]",
        _ => panic!("through {}: {reply}", through.name),
    };
    for node in *nodes {
        assert_eq!(
            shown(&ask(node, &["HEXPIRETIME", &key, "FIELDS", "1", "f"])),
            end,
            "through {}",
            node.name
        );
    }
}
