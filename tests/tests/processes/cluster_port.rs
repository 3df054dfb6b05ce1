//! The port of `--listen-cluster`, at which Redis Cluster is the specification, and `CLUSTER` at every port.

use kvorum_tests::cluster::{Cluster, start};
use kvorum_tests::cluster_port::{
    STRONG_MODE, add_cluster_port, cluster_address, master, own_key, own_keys, replica,
    start_with_cluster_ports, wait_masters,
};
use kvorum_tests::command_line::{Following, run};
use kvorum_tests::conversation::{
    INCR, ask, client, converse, info, line_of, next, pipeline, play, send, shown, wait_blocked,
};
use kvorum_tests::import::import;
use kvorum_tests::node::{Node, PATIENCE, complaint, set_password};
use kvorum_tests::problems::wait_problem;
use kvorum_tests::programs::text;
use kvorum_tests::redis::{Redis, fill};
use kvorum_tests::resp::{Client, Reply};
use kvorum_tests::wait::until_true;
use rustix::process::Signal;
use std::collections::BTreeSet;
use std::fs::File;
use std::net::{TcpListener, TcpStream};
use std::process::Command;
use std::time::{Duration, Instant};

const KEY_COUNT: usize = 300;

fn write_keys(node: &Node) {
    let writes: Vec<String> = (0..KEY_COUNT).map(|number| format!("SET k{number} v")).collect();
    assert!(pipeline(&mut node.client(), &writes).iter().all(|reply| *reply == Reply::ok()));
}

fn texts(reply: &Reply) -> Vec<String> {
    reply.items().iter().map(|item| item.text().unwrap()).collect()
}

/// One call of `SCAN`: its cursor and its keys.
fn scan_page(client: &mut Client, cursor: &str) -> (String, Vec<String>) {
    let reply = ask(client, &format!("SCAN {cursor} COUNT 5"));
    assert_eq!(reply.error(), "");
    (reply.items()[0].text().unwrap(), texts(&reply.items()[1]))
}

fn scan_from(client: &mut Client, (mut cursor, mut keys): (String, Vec<String>)) -> Vec<String> {
    while cursor != "0" {
        let page = scan_page(client, &cursor);
        cursor = page.0;
        keys.extend(page.1);
    }
    keys.sort();
    keys
}

fn keys_at(client: &mut Client) -> Vec<String> {
    let mut keys = texts(&ask(client, "KEYS *"));
    keys.sort();
    keys
}

/// Stops the last node. Returns a key of its slots, and the node that has become the master of that.
fn lose_last_node<T>(cluster: &mut Cluster, stop: fn(&mut Node) -> T) -> (String, usize) {
    let last = cluster.nodes.len() - 1;
    let key = own_key(&cluster[last]);
    stop(&mut cluster[last]);
    wait_masters(&cluster.nodes[..last]);
    let heir = (0..last).find(|index| own_keys(&cluster[*index]).any(|own| own == key));
    (key, heir.unwrap())
}

fn restart_last_node(cluster: &mut Cluster) {
    cluster.spawn(cluster.nodes.len() - 1);
    cluster.wait_whole();
    wait_masters(&cluster.nodes);
}

#[test]
fn the_masters_together_count_each_key_and_subscriber_once() {
    let cluster = start_with_cluster_ports(4, &[]);
    write_keys(&cluster[0]);
    converse(&mut client(&cluster[0], "1"), "SET other v => OK");
    let mut subscriber = master(&cluster[1]);
    converse(&mut subscriber, "SUBSCRIBE news => [subscribe news 1]");
    let (mut all, mut subscriber_count) = (Vec::new(), 0);
    for node in &cluster.nodes {
        let own = keys_at(&mut master(node));
        for mut client in [master(node), replica(node)] {
            let first = scan_page(&mut client, "0");
            assert_eq!(scan_from(&mut client, first), own);
            assert!(own.contains(&ask(&mut client, "RANDOMKEY").text().unwrap()));
            until_true(PATIENCE, "it counts its own keys", || {
                let line = line_of(&mut client, &["INFO", "keyspace"], "db0").unwrap_or_default();
                line.starts_with(&format!("keys={},", own.len()))
                    && ask(&mut client, "DBSIZE").integer() == Some(own.len() as i64)
            });
            subscriber_count += ask(&mut client, "PUBSUB NUMSUB news").items()[1].integer().unwrap();
        }
        all.extend(own);
    }
    all.sort();
    assert_eq!((all.len(), subscriber_count), (KEY_COUNT, 1));
    assert_eq!(keys_at(&mut cluster[0].client()), all);

    let flushed = keys_at(&mut master(&cluster[2]));
    converse(&mut master(&cluster[2]), "FLUSHALL => OK\n SELECT 1 => -ERR\n SELECT 0 => OK");
    all.retain(|key| !flushed.contains(key));
    assert_eq!(keys_at(&mut cluster[0].client()), all);
    converse(&mut client(&cluster[0], "1"), "GET other => v");
}

#[test]
fn each_port_has_one_id_and_one_role() {
    let cluster = start_with_cluster_ports(3, &[]);
    let mut ids = BTreeSet::new();
    for node in &cluster.nodes {
        let port = cluster_address(node).unwrap().port();
        for (mut client, role, port) in [(master(node), "master", port), (replica(node), "slave", port + 1)] {
            assert_eq!(ask(&mut client, "ROLE").items()[0], Reply::bulk(role));
            assert_eq!([info(&mut client, "role"), info(&mut client, "tcp_port")], [role, &port.to_string()]);
            let [id, nodes] =
                ["MYID", "NODES"].map(|word| client.ask(&["CLUSTER", word]).unwrap().text().unwrap());
            let own = nodes.lines().find(|line| line.contains("myself")).unwrap();
            assert!(own.starts_with(&format!("{id} 127.0.0.1:{port}@")) && own.contains(role), "{own}");
            assert_eq!((nodes.lines().count(), ask(&mut client, "CLUSTER SHARDS").items().len()), (6, 3));
            assert!(ids.insert(id) && ids.insert(info(&mut client, "run_id")));
        }
    }
}

#[test]
fn a_command_is_redirected_refused_or_atomic() {
    let cluster = start_with_cluster_ports(3, &[]);
    let (mut keys, foreign) = (own_keys(&cluster[0]), own_key(&cluster[1]));
    let (a, b) = (keys.next().unwrap(), keys.next().unwrap());
    let slot = shown(&ask(&mut master(&cluster[0]), &format!("CLUSTER KEYSLOT {foreign}")));
    for mut client in [master(&cluster[0]), replica(&cluster[0])] {
        let moved = format!("MOVED {slot} {}", cluster_address(&cluster[1]).unwrap());
        assert_eq!(ask(&mut client, &format!("SET {foreign} v")).error(), moved);
        let lines = format!(
            "MSET {a} 1 {b} 1 => -CROSSSLOT
             MSET {a} 1 {a}x 2 => OK
             DEL {a} {b} => -CROSSSLOT
             RENAME {a} {b} => -CROSSSLOT
             SPUBLISH {foreign} v => -MOVED
             WATCH {a} => OK\n WATCH {b} => -CROSSSLOT\n UNWATCH => OK
             MULTI => OK\n INCR {a} => QUEUED\n INCR {b} => QUEUED\n EXEC => -CROSSSLOT
             MULTI => OK\n INCR {a} => QUEUED\n INCR {foreign} => -MOVED\n EXEC => -EXECABORT
             MULTI => OK\n INCR {a} => QUEUED\n DBSIZE => QUEUED\n EXEC => -EXECABORT
             MULTI => OK\n INCR {a} => QUEUED\n INCR {a}x => QUEUED\n EXEC => [2 3]
             RESET => RESET\n GET {foreign} => -MOVED"
        );
        converse(&mut client, &lines);
    }
    converse(&mut cluster[0].client(), &format!("MGET {a} {b} {foreign} => [2 nil nil]"));

    let alone = ["EVAL", "#!lua flags=no-cluster\nreturn 1", "0"];
    assert!(master(&cluster[0]).ask(&alone).unwrap().error().contains("'no-cluster' flag"));
    assert_eq!(cluster[0].client().ask(&alone).unwrap().integer(), Some(1));

    let script = "redis.call('incr',KEYS[1])~return~type(redis.pcall('incr',ARGV[1]).err)";
    converse(&mut master(&cluster[0]), &format!("EVAL {script} 1 {a} {foreign} => string\n GET {a} => 3"));
    converse(
        &mut cluster[0].client(),
        &format!("EVAL {script} 1 {a} {foreign} => -ERR\n MGET {a} {foreign} => [3 nil]"),
    );
}

#[test]
fn pipelined_scripts_and_transactions_keep_the_order_of_each_slot() {
    let cluster = start_with_cluster_ports(3, &[]);
    let keys: Vec<String> = own_keys(&cluster[0]).take(20).collect();
    let (mut lines, mut wanted) = (Vec::new(), Vec::new());
    for (round, key) in (0..20).flat_map(|round| keys.iter().map(move |key| (2 * round, key))) {
        let commands = format!("EVAL {INCR} 1 {key};MULTI;INCR {key};EXEC;MGET {key} {key}x");
        lines.extend(commands.split(';').map(String::from));
        let answers = format!("{};OK;QUEUED;[{1}];[{1} nil]", round + 1, round + 2);
        wanted.extend(answers.split(';').map(String::from));
    }
    lines.extend(["FLUSHDB".into(), format!("INCR {}", keys[19])]);
    wanted.extend(["OK".into(), "1".into()]);
    assert_eq!(pipeline(&mut master(&cluster[0]), &lines).iter().map(shown).collect::<Vec<_>>(), wanted);
}

#[test]
fn a_scan_a_watch_and_a_wait_end_where_they_began() {
    let mut cluster = start_with_cluster_ports(3, &[]);
    write_keys(&cluster[0]);
    let (key, heir) = lose_last_node(&mut cluster, Node::kill);
    let [mut scanner, mut watcher, mut waiter] = [(); 3].map(|()| master(&cluster[heir]));
    let (own, first) = (keys_at(&mut scanner), scan_page(&mut scanner, "0"));
    converse(&mut watcher, &format!("GET {key} => nil"));
    converse(&mut watcher, &format!("SET {key} 1 => OK\n WATCH {key} => OK"));
    send(&mut waiter, &format!("BLPOP {key}jobs 0"));
    wait_blocked(&cluster[heir], 1);

    restart_last_node(&mut cluster);
    converse(
        &mut watcher,
        &format!("GET {key} => 1\n MULTI => OK\n DEL {key} => QUEUED\n EXEC => [1]\n GET {key} => -MOVED"),
    );
    converse(&mut master(&cluster[2]), &format!("RPUSH {key}jobs job => 1"));
    assert_eq!(next(&mut waiter), format!("[{key}jobs job]"));
    assert!(keys_at(&mut scanner).len() < own.len());
    assert!(ask(&mut master(&cluster[2]), &format!("SCAN {}", first.0)).error().contains("invalid cursor"));
    assert_eq!(scan_from(&mut scanner, first), own);
}

#[test]
fn a_connection_that_always_has_a_backlog_is_served_when_its_node_becomes_the_master() {
    let mut cluster = start_with_cluster_ports(3, &[]);
    let (key, heir) = lose_last_node(&mut cluster, Node::kill);
    restart_last_node(&mut cluster);
    let mut client = master(&cluster[heir]);
    let pair = format!("BLPOP {} 0.01\nEXISTS {key}", own_key(&cluster[heir]));
    (0..10).for_each(|_| send(&mut client, &pair));
    let mut next_answer = || {
        send(&mut client, &pair);
        next(&mut client);
        next(&mut client)
    };
    assert_eq!(next_answer(), "-MOVED");
    cluster[2].kill();
    let deadline = Instant::now() + PATIENCE;
    while next_answer() != "0" {
        assert!(Instant::now() < deadline, "it is still redirected");
    }
}

/// phpredis does that for a node that has restarted.
#[test]
fn a_client_that_keeps_coming_back_is_served_the_slots_of_that_master() {
    let cluster = start_with_cluster_ports(3, &[]);
    let (mut client, mut keys) = (master(&cluster[0]), own_keys(&cluster[1]));
    let write = format!("SET {} v", keys.next().unwrap());
    assert_eq!((0..1_000).position(|_| ask(&mut client, &write) == Reply::ok()), Some(501));
    converse(
        &mut client,
        &format!("INCR {} => 1\n GET {} => -MOVED", keys.next().unwrap(), own_key(&cluster[2])),
    );
}

#[test]
fn listeners_follow_the_slots_of_their_master() {
    let mut cluster = start_with_cluster_ports(3, &[]);
    converse(&mut cluster[0].client(), "CONFIG SET notify-keyspace-events E$ => OK");
    // The return of a node that has crashed disconnects all subscribers.
    let (key, heir) = lose_last_node(&mut cluster, Node::terminate);
    let foreign = own_key(&cluster[1 - heir]);
    let [mut events, mut broadcast, mut reader, mut channel] = [(); 4].map(|()| master(&cluster[heir]));
    until_true(PATIENCE, "the node follows changes", || {
        ask(&mut events, "SUBSCRIBE __keyevent@0__:set").error().is_empty()
    });
    play(&mut broadcast, "HELLO 3\n CLIENT TRACKING ON BCAST");
    converse(&mut channel, &format!("SSUBSCRIBE {key} => [ssubscribe {key} 1]"));
    converse(&mut cluster[0].client(), &format!("SET {foreign} v => OK\n SET {key} v => OK"));
    assert_eq!(next(&mut events), format!("[message __keyevent@0__:set {key}]"));
    assert_eq!(next(&mut broadcast), format!("[invalidate [{key}]]"));
    play(&mut reader, &format!("HELLO 3\n CLIENT TRACKING ON\n GET {key}"));

    restart_last_node(&mut cluster);
    assert!(events.is_closed() && broadcast.is_closed());
    assert_eq!(next(&mut channel), format!("[sunsubscribe {key} 0]"));
    converse(&mut master(&cluster[2]), &format!("SET {key} w => OK"));
    assert_eq!(next(&mut reader), format!("[invalidate [{key}]]"));
}

#[test]
fn a_drained_node_redirects_its_waiters() {
    let mut cluster = start_with_cluster_ports(4, &[]);
    let (key, mut waiter) = (own_key(&cluster[3]), master(&cluster[3]));
    send(&mut waiter, &format!("BLPOP {key} 0\nRPUSH {key} job"));
    wait_blocked(&cluster[3], 1);
    let mut drain = Following::start(&cluster[0], &["drain", "n4", "--yes"]);
    assert_eq!([next(&mut waiter), next(&mut waiter)], ["-MOVED", "-MOVED"]);
    assert!(drain.wait().0);
    until_true(PATIENCE, "the node ends", || cluster[3].exit_status().is_some_and(|status| status.success()));
    converse(&mut cluster[0].client(), &format!("EXISTS {key} => 0"));
}

/// It races the five seconds for which the node goes on, and the time between its last answer and its end.
#[test]
fn a_drained_node_goes_on_redirecting_on_a_quiet_machine() {
    let mut cluster = start_with_cluster_ports(4, &[]);
    let (key, mut ordinary) = (own_key(&cluster[3]), cluster[3].client());
    let [mut watcher, mut queuer] = [(); 2].map(|()| master(&cluster[3]));
    converse(&mut watcher, &format!("WATCH {key} => OK"));
    converse(&mut queuer, &format!("MULTI => OK\n SET {key} v => QUEUED"));
    let _drain = Following::start(&cluster[0], &["drain", "n4", "--yes"]);
    assert!(ordinary.is_closed());
    let mut client = master(&cluster[3]);
    converse(&mut client, &format!("GET {key} => -MOVED\n PUBLISH news v => -MOVED\n KEYS * => []"));
    converse(&mut watcher, &format!("MULTI => OK\n SET {key} v => QUEUED\n EXEC => nil"));
    converse(&mut queuer, "EXEC => -MOVED");
    let own_port = format!(" {} ", cluster_address(&cluster[3]).unwrap().port());
    assert!(!shown(&ask(&mut client, "CLUSTER SLOTS")).contains(&own_port));
    assert!(client.is_closed() && TcpStream::connect(cluster_address(&cluster[3]).unwrap()).is_err());
    assert!(TcpStream::connect(cluster[3].admin).is_ok(), "it has kept silent sockets until its end");
    until_true(PATIENCE, "the node ends", || cluster[3].exit_status().is_some());
}

/// It races the end of the node, which comes five seconds after the last command.
#[test]
fn clients_that_stay_with_a_drained_node_are_served_or_redirected_on_a_quiet_machine() {
    let cluster = start_with_cluster_ports(4, &[]);
    let write = |(key, mut client): (String, Client)| {
        let mut redirected_at = None;
        while redirected_at.is_none_or(|at: Instant| at.elapsed() < Duration::from_secs(8)) {
            let reply = ask(&mut client, &format!("SET {key} v"));
            if reply != Reply::ok() {
                assert!(reply.error().starts_with("MOVED"), "{}", shown(&reply));
                redirected_at.get_or_insert_with(Instant::now);
                std::thread::sleep(Duration::from_millis(1));
            }
        }
    };
    let writers: Vec<_> = own_keys(&cluster[3]).take(16).map(|key| (key, master(&cluster[3]))).collect();
    let _drain = Following::start(&cluster[0], &["drain", "n4", "--yes"]);
    std::thread::scope(|scope| {
        for writer in writers {
            scope.spawn(|| write(writer));
        }
    });
}

#[test]
fn the_slots_of_a_member_without_the_port_are_served_and_counted_once() {
    let mut cluster = start_with_cluster_ports(3, &[]);
    write_keys(&cluster[0]);
    let key = own_key(&cluster[2]);
    cluster[2].terminate();
    cluster[2].variables.clear();
    cluster.spawn(2);
    cluster.wait_whole();
    for node in &cluster.nodes[..2] {
        until_true(PATIENCE, "the map lacks that member", || {
            ask(&mut master(node), "CLUSTER SHARDS").items().len() == 2
        });
        converse(&mut master(node), &format!("GET {key} => nil"));
    }
    assert_eq!(keys_at(&mut master(&cluster[0])).len() + keys_at(&mut master(&cluster[1])).len(), KEY_COUNT);
}

#[test]
fn a_node_without_a_majority_fails_and_gives_errors_that_clients_retry() {
    let cluster = start_with_cluster_ports(3, &["--request-time", "900"]);
    let key = own_key(&cluster[0]);
    until_true(PATIENCE, "the key is served", || {
        ask(&mut master(&cluster[0]), &format!("GET {key}")) == Reply::Null
    });
    let mut watcher = master(&cluster[0]);
    converse(&mut watcher, &format!("WATCH {key} => OK\n MULTI => OK\n GET {key} => QUEUED"));
    cluster.nodes[1..].iter().for_each(|node| node.signal(Signal::STOP));
    // A client that retried this one would do so without its watch.
    converse(&mut watcher, "EXEC => nil");
    converse(&mut master(&cluster[0]), &format!("GET {key} => -CLUSTERDOWN"));
    for mut client in [master(&cluster[0]), cluster[0].client()] {
        until_true(PATIENCE, "the state is fail", || {
            line_of(&mut client, &["CLUSTER", "INFO"], "cluster_state").unwrap() == "fail"
        });
    }
}

#[test]
fn the_port_names_the_mode_that_it_needs() {
    for mode in ["available", "redis"] {
        let flags = ["--partitions", "64", "--mode", mode];
        let cluster = Cluster::empty().start_with(1, &flags, add_cluster_port);
        for line in ["SET k v", "GET k", "SCAN 0", "FLUSHALL"] {
            assert!(ask(&mut master(&cluster[0]), line).error().contains("--mode strong"), "{line}");
        }
        assert_eq!(ask(&mut master(&cluster[0]), "CLUSTER SLOTS").items().len(), 1);
        wait_problem(&cluster[0], "cluster-port-unusable", "");
    }
}

#[test]
fn the_port_has_the_users_of_the_ordinary_one_and_needs_the_next_port() {
    let mut cluster = Cluster::empty();
    let node = cluster.add(&[]);
    add_cluster_port(node);
    set_password(node, "a-long-secret-of-this-test");
    let address = cluster_address(node).unwrap();
    let taken = TcpListener::bind((address.ip(), address.port() + 1)).unwrap();
    let output = node.refused(&["--bootstrap", "--listen-cluster", &address.to_string()]);
    assert!(complaint(&output).contains("needs the port after it"), "{output:?}");
    drop(taken);
    node.spawn(&["--bootstrap", "--mode", "strong"]);
    node.wait_ready();
    let lines = "GET a -> NOAUTH\n CLUSTER SLOTS -> NOAUTH\n AUTH a-long-secret-of-this-test
                 ACL SETUSER ann on >another-long-secret +get ~a
                 AUTH ann another-long-secret\n GET a\n GET b -> NOPERM\n SET a v -> NOPERM";
    [master(node), replica(node)].iter_mut().for_each(|client| play(client, lines));
}

#[test]
fn the_keys_of_a_slot_are_exact_and_a_loaded_script_runs_on_any_node() {
    let cluster = start(3, &[]);
    let mut first = client(&cluster[0], "1");
    let writes: Vec<String> =
        (0..1_500).map(|number| format!("SET {}{number} v", ["{b}", "k"][number % 2])).collect();
    assert!(pipeline(&mut first, &writes).iter().all(|reply| *reply == Reply::ok()));
    converse(&mut first, "CLUSTER COUNTKEYSINSLOT 3300 => 750\n CLUSTER GETKEYSINSLOT 3300 -1 => -ERR");
    for (wanted, count) in [(0, 0), (600, 600), (9_999, 750)] {
        let keys = texts(&ask(&mut first, &format!("CLUSTER GETKEYSINSLOT 3300 {wanted}")));
        assert_eq!(keys.iter().filter(|key| key.starts_with("{b}")).collect::<BTreeSet<_>>().len(), count);
        assert_eq!(keys.len(), count);
    }
    let hash = shown(&ask(&mut first, &format!("SCRIPT LOAD {INCR}")));
    for node in &cluster.nodes {
        until_true(PATIENCE, "the node has the script", || {
            ask(&mut client(node, "1"), &format!("EVALSHA {hash} 1 n")).integer().is_some()
        });
    }
    assert!(ask(&mut cluster[0].client(), "INCR n").error().contains("--mode strong"));
}

/// The steps of `docs/start/redis-cluster.md`.
#[test]
fn keys_come_from_a_redis_cluster_outlast_a_node_and_go_back() {
    let old = Redis::cluster("redis-server", 3, &[]);
    fill(&old, 0);
    let mut cluster = Cluster::empty().start_with(3, &STRONG_MODE, add_cluster_port);
    import(&old[0].url(), &cluster[0], &[], 0, &[]);
    wait_masters(&cluster.nodes);
    let (key, heir) = lose_last_node(&mut cluster, Node::kill);
    converse(&mut master(&cluster[heir]), &format!("RPUSH {key} a b => 2"));

    let file = cluster.root().join("all.resp");
    assert!(run(&cluster[0], &["export", text(&file)]).status.success());
    old.iter().for_each(|master| converse(&mut master.client(), "FLUSHALL => OK"));
    for master in &old {
        let mut pipe = Command::new("redis-cli");
        pipe.args(["-p", &master.address.port().to_string(), "--pipe"]);
        let said = complaint(&pipe.stdin(File::open(&file).unwrap()).output().unwrap());
        assert!(said.lines().all(|line| line.starts_with("MOVED")), "{said}");
    }
    import(&old[0].url(), &cluster[0], &["--verify"], 0, &["301 keys"]);
}
