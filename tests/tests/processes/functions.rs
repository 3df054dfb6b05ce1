//! Function libraries belong to the cluster: every node runs the acknowledged code, and it moves with the data.

use kvorum_tests::cluster::{Cluster, REDIS_MODE, start};
use kvorum_tests::cluster_port::{master, own_key, start_with_cluster_ports};
use kvorum_tests::command_line::{done, restored};
use kvorum_tests::conversation::{ask, client, converse, play, send, shown};
use kvorum_tests::import::{FLAGS, Follower, import, move_out};
use kvorum_tests::network::far::{FAR, FarHost, NEAR};
use kvorum_tests::network::in_own_network;
use kvorum_tests::node::{Node, PATIENCE};
use kvorum_tests::programs::{optional_program, run, text};
use kvorum_tests::redis::Redis;
use kvorum_tests::resp::{Client, Reply};
use kvorum_tests::say;
use kvorum_tests::wait::until_true;
use rustix::process::Signal;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::thread::{scope, sleep};
use std::time::Duration;

/// The library `stock`. Its functions answer with its version, which `write` also stores.
fn stock(version: i64) -> String {
    format!(
        "#!lua name=stock
        redis.register_function('write', function(keys) redis.call('SET', keys[1], {version}) return {version} end)
        redis.register_function('keyless', function() return {version} end)
        redis.register_function{{function_name = 'read', flags = {{'no-writes'}},
            callback = function(keys) redis.call('GET', keys[1]) return {version} end}}"
    )
}

/// A library of exactly so many bytes, with one function of its own name.
fn padded(name: &str, bytes: usize) -> String {
    let code = format!("#!lua name={name}\nredis.register_function('{name}', function() return 1 end)--");
    format!("{code}{}", "x".repeat(bytes - code.len()))
}

#[track_caller]
fn load(client: &mut Client, code: &str) {
    let reply = client.ask(&["FUNCTION", "LOAD", "REPLACE", code]).unwrap();
    assert!(code.starts_with(&format!("#!lua name={}\n", shown(&reply))), "{reply:?}");
}

fn epoch(cluster: &Cluster) -> u64 {
    cluster.status().unwrap().epoch
}

#[test]
fn a_library_runs_at_once_on_all_nodes_and_outlives_a_flush_and_a_restart() {
    let mut cluster = start(3, &[]);
    for version in 1..=3 {
        load(&mut cluster[version as usize - 1].client(), &stock(version));
        for node in &cluster.nodes {
            let calls = format!("FCALL write 1 k => {version}\nFCALL_RO read 1 k => {version}");
            converse(&mut client(node, "1"), &calls);
            converse(&mut node.client(), &format!("FCALL keyless 0 => {version}"));
        }
    }
    converse(&mut cluster[0].client(), "FCALL write 1 k => -NOAPSAFE\nFCALL read 1 k => 3\nFLUSHALL => OK");
    cluster.nodes.iter_mut().for_each(Node::kill);
    (0..3).for_each(|index| cluster.spawn(index));
    cluster.wait_whole();
    converse(
        &mut client(&cluster[1], "1"),
        "FCALL write 2 a b => -CROSSSLOT
         MULTI => OK
         FCALL write 1 k => QUEUED
         FCALL keyless 0 => QUEUED
         INCR k => QUEUED
         EXEC => [3 3 4]
         FUNCTION DUMP => -ERR
         FUNCTION DELETE stock => OK",
    );
    converse(&mut client(&cluster[2], "1"), "FCALL keyless 0 => -ERR\nFUNCTION LIST => []");
}

#[test]
fn functions_get_the_answers_of_redis_7_4() {
    let Some(redis_server) = optional_program("redis-7.4", "redis-server") else { return };
    let cluster = Cluster::start(3, &REDIS_MODE);
    let ports: Vec<String> = cluster.nodes.iter().map(|node| node.listen.port().to_string()).collect();
    let args = ["tests/clients/comparison/functions.py", &redis_server, &ports[0], &ports[1], &ports[2]];
    say(run("python3", &args).trim());
}

#[test]
fn a_hundred_workers_that_load_the_same_code_decide_it_once() {
    let cluster = Cluster::start(3, &REDIS_MODE);
    load(&mut cluster[0].client(), &stock(1));
    let before = epoch(&cluster);
    scope(|scope| {
        for node in cluster.nodes.iter().cycle().take(100) {
            scope.spawn(|| {
                let mut client = node.client();
                load(&mut client, &stock(2));
                converse(&mut client, "FCALL write 1 k => 2");
            });
        }
    });
    assert_eq!(epoch(&cluster), before + 1);
}

#[test]
fn changes_at_several_nodes_are_each_made_once_and_keep_to_the_limit() {
    let cluster = Cluster::start(3, &REDIS_MODE);
    let replies: Vec<Reply> = scope(|scope| {
        let loading = (0..12).zip(cluster.nodes.iter().cycle()).map(|(number, node)| {
            let code = padded(&format!("f{}", number / 2), 200 << 10);
            scope.spawn(move || node.client().ask(&["FUNCTION", "LOAD", &code]).unwrap())
        });
        loading.collect::<Vec<_>>().into_iter().map(|thread| thread.join().unwrap()).collect()
    });
    let count = |text| replies.iter().filter(|reply| reply.error().contains(text)).count();
    assert_eq!(
        [count("already exists"), count("may have 1048576 in all"), count("ERR")],
        [5, 2, 7],
        "{replies:?}"
    );
    let mut client = cluster[1].client();
    load(&mut client, &padded("last", 24 << 10));
    let refused = client.ask(&["FUNCTION", "LOAD", "REPLACE", &padded("last", (24 << 10) + 1)]).unwrap();
    assert!(refused.error().contains("1048577 bytes"), "{refused:?}");
    converse(
        &mut client,
        "FUNCTION STATS => [running_script nil engines [LUA [libraries_count 6 functions_count 6]]]",
    );
}

#[test]
fn a_node_that_joins_gets_a_mebibyte_of_libraries() {
    let mut cluster = start(2, &["--mode", "strong"]);
    load(&mut cluster[0].client(), &padded("large", 1 << 20));
    cluster.add(&[]);
    cluster.spawn(2);
    cluster.wait_whole();
    let mut client = cluster[2].client();
    (0..20).for_each(|key| converse(&mut client, &format!("FCALL large 1 {key} => 1")));
}

#[test]
fn only_the_cluster_port_takes_a_change_twice() {
    let cluster = start_with_cluster_ports(3, &[]);
    let picky = "#!lua name=picky
        redis.register_function{function_name = 'picky', callback = function() return 1 end, flags = {'no-cluster'}}";
    let loads = |client: &mut Client, code: &str| shown(&client.ask(&["FUNCTION", "LOAD", code]).unwrap());
    for node in &cluster.nodes {
        let mut master = master(node);
        assert_eq!(
            [&stock(1), picky, &stock(2)].map(|code| loads(&mut master, code)),
            ["stock", "picky", "-ERR"]
        );
        assert_eq!(loads(&mut node.client(), &stock(1)), "-ERR");
        converse(&mut master, &format!("FCALL write 1 {} => 1\nFCALL picky 0 => -ERR", own_key(node)));
        converse(&mut node.client(), "FCALL picky 0 => 1");
    }
    converse(&mut master(&cluster[0]), &format!("FCALL write 1 {} => -MOVED", own_key(&cluster[1])));
    cluster.nodes.iter().for_each(|node| converse(&mut master(node), "FUNCTION DELETE stock => OK"));
    converse(&mut cluster[0].client(), "FUNCTION DELETE stock => -ERR");
}

#[test]
fn a_function_has_the_rights_of_its_caller() {
    let cluster = Cluster::start(3, &REDIS_MODE);
    load(&mut cluster[0].client(), &stock(1));
    play(&mut cluster[0].client(), "ACL SETUSER ann on >secret ~a* +fcall +get +function|list");
    for node in &cluster.nodes {
        converse(
            &mut node.client(),
            "AUTH ann secret => OK
             FCALL read 1 a => 1
             FCALL read 1 b => -NOPERM
             FCALL write 1 a => -NOPERM
             FCALL_RO read 1 a => -NOPERM
             FUNCTION FLUSH => -NOPERM
             FUNCTION LIST LIBRARYNAME none => []",
        );
    }
}

/// Clients of all nodes call `stock` while `disturb` runs. That gets a function which replaces the library through the
/// first node. Panics if a call answers with a version that was replaced before the call began.
fn while_calling(cluster: &Cluster, disturb: impl FnOnce(&dyn Fn() -> i64)) {
    let (acknowledged, is_over) = (AtomicI64::new(0), AtomicBool::new(false));
    let replace = || {
        let version = acknowledged.load(Ordering::SeqCst) + 1;
        until_true(PATIENCE, "the library is replaced", || {
            cluster[0]
                .client()
                .ask(&["FUNCTION", "LOAD", "REPLACE", &stock(version)])
                .unwrap()
                .error()
                .is_empty()
        });
        acknowledged.store(version, Ordering::SeqCst);
        version
    };
    let call_until_over = |node: &Node, database: &str, call: &str| {
        let mut client = client(node, database);
        loop {
            let (least, is_last) = (acknowledged.load(Ordering::SeqCst), is_over.load(Ordering::SeqCst));
            let reply = ask(&mut client, call);
            match reply.integer() {
                Some(version) if is_last => return assert_eq!(version, least),
                Some(version) => {
                    assert!(version >= least, "{call} at {} ran {version} after {least}", node.name)
                }
                None => assert!(!reply.error().starts_with("ERR"), "{call} at {}: {reply:?}", node.name),
            }
            sleep(Duration::from_millis(2));
        }
    };
    replace();
    scope(|scope| {
        for node in &cluster.nodes {
            for call in ["FCALL write 1 k", "FCALL read 1 k", "FCALL keyless 0"] {
                scope.spawn(move || call_until_over(node, "1", call));
            }
            scope.spawn(move || call_until_over(node, "0", "FCALL keyless 0"));
        }
        let disturbed = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| disturb(&replace)));
        is_over.store(true, Ordering::SeqCst);
        disturbed.unwrap();
    });
}

/// Has the last node lead quiet journals, takes it away while the library is replaced, and then sends it calls for them.
/// No other leader takes those journals over, so without the barriers it would commit steps of the old code when it is back.
fn replace_behind_a_leader(cluster: &Cluster, leave: &dyn Fn(), come_back: &dyn Fn()) {
    let last = cluster.nodes.last().unwrap();
    let calls: Vec<String> = (0..24).map(|key| format!("FCALL write 1 quiet{key}")).collect();
    let mut clients: Vec<Client> = calls.iter().map(|_| client(last, "1")).collect();
    while_calling(cluster, |replace| {
        for _ in 0..2 {
            for (client, call) in clients.iter_mut().zip(&calls) {
                until_true(PATIENCE, "the last node serves", || ask(client, call).error().is_empty());
            }
            leave();
            let version = replace();
            clients.iter_mut().zip(&calls).for_each(|(client, call)| send(client, call));
            sleep(Duration::from_millis(100));
            come_back();
            for reply in clients.iter_mut().map(|client| client.receive().unwrap()) {
                assert!(reply.integer().is_none_or(|ran| ran == version), "{reply:?} after {version}");
            }
        }
    });
}

#[test]
fn no_call_runs_replaced_code_at_a_node_that_was_paused() {
    let cluster = start(3, &[]);
    replace_behind_a_leader(&cluster, &|| cluster[2].signal(Signal::STOP), &|| {
        cluster[2].signal(Signal::CONT)
    });
}

#[test]
fn no_call_runs_replaced_code_at_a_node_that_was_cut_off() {
    in_own_network("functions::no_call_runs_replaced_code_at_a_node_that_was_cut_off", |network| {
        let far = FarHost::new(network);
        let cluster = Cluster::between(&[NEAR, NEAR, FAR], &far);
        if !far.cut() {
            return say("SKIPPED: packets cannot be dropped here");
        }
        let mut cut_off = cluster[2].client();
        for command in
            [&["FCALL", "keyless", "0"][..], &["FUNCTION", "LOAD", &stock(0)], &["FUNCTION", "FLUSH"]]
        {
            let reply = cut_off.ask(command).unwrap();
            assert!(reply.error().contains("not done"), "{command:?}: {reply:?}");
        }
        far.mend();
        replace_behind_a_leader(&cluster, &|| assert!(far.cut()), &|| far.mend());
    });
}

#[test]
fn no_change_is_acknowledged_while_most_owners_of_a_partition_may_go_on_alone() {
    let cluster = start(5, &[]);
    load(&mut cluster[0].client(), &stock(1));
    cluster.nodes[3..].iter().for_each(|node| node.signal(Signal::STOP));
    let reply = cluster[0].client().ask(&["FUNCTION", "LOAD", "REPLACE", &stock(2)]).unwrap();
    cluster.nodes[3..].iter().for_each(|node| node.signal(Signal::CONT));
    assert!(["-INDOUBT", "-CLUSTERDOWN", "-NOQUORUM"].contains(&&*shown(&reply)), "{reply:?}");
}

#[test]
fn libraries_are_in_backups() {
    let cluster = Cluster::start(1, &REDIS_MODE);
    [stock(1), padded("other", 100)].iter().for_each(|code| load(&mut cluster[0].client(), code));
    let first = restored(&cluster, "backup", &cluster[0].url());
    converse(&mut first[0].client(), "FCALL keyless 0 => 1\nFCALL other 0 => 1");
    load(&mut first[0].client(), &stock(2));

    let (second, backup) = (Cluster::start(2, &REDIS_MODE), cluster.root().join("backup"));
    load(&mut second[0].client(), &stock(3));
    let restore = ["restore", text(&backup), "--into-cluster", "--admin", &second[0].url()];
    let partly = kvorum_tests::node::kvorum(&restore);
    assert!(
        partly.status.code() == Some(3) && kvorum_tests::node::complaint(&partly).contains("stock"),
        "{partly:?}"
    );
    converse(&mut second[1].client(), "FCALL keyless 0 => 3\nFCALL other 0 => 1");
    done(&[&restore[..], &["--overwrite"]].concat());
    converse(&mut second[1].client(), "FCALL keyless 0 => 1");
}

#[test]
fn libraries_move_in_from_a_redis_and_out_to_one() {
    let (source, cluster, keyspace) = (Redis::start(&[]), Cluster::start(1, &FLAGS), ["--keyspace", "1"]);
    let (node, verify) = (&cluster[0], ["--keyspace", "1", "--verify"]);
    play(&mut source.client(), "SET k v");
    load(&mut source.client(), &stock(1));
    import(&source.url(), node, &keyspace, 0, &["1 function library copied"]);
    converse(&mut client(node, "1"), "FCALL read 1 k => 1");
    load(&mut source.client(), &stock(2));
    import(&source.url(), node, &verify, 1, &["has other code for them: stock"]);

    let follower = Follower::start(&source.url(), node, &["--overwrite"]);
    play(&mut source.client(), "FUNCTION DELETE stock");
    load(&mut source.client(), &stock(3).replace("name=stock", "name=renamed"));
    follower.finish(0, "both sides are equal");
    let target = Redis::start(&[]);
    move_out(node, "1", &target);
    converse(&mut target.client(), "FCALL read 1 k => 3");

    load(&mut source.client(), &padded("huge", 2 << 20));
    import(&source.url(), node, &keyspace, 3, &["1 key copied", "huge: ERR not done"]);
}

#[test]
fn an_import_loads_any_number_of_libraries_in_one_change() {
    let (source, cluster) = (Redis::start(&[]), Cluster::start(1, &FLAGS));
    let mut client = source.client();
    (0..500).for_each(|number| load(&mut client, &padded(&format!("f{number}"), 100)));
    let before = epoch(&cluster);
    import(&source.url(), &cluster[0], &[], 0, &["500 function libraries copied"]);
    assert_eq!(epoch(&cluster), before + 1);
    converse(&mut cluster[0].client(), "FCALL f499 0 => 1");
}

#[test]
fn a_source_that_refuses_to_list_libraries_fails_an_import_unless_it_says_that_it_has_none() {
    let cluster = Cluster::start(1, &FLAGS);
    let source = Redis::start(&[]);
    load(&mut source.client(), &stock(1));
    play(
        &mut source.client(),
        "ACL SETUSER counts on >p ~* +@all -function\nACL SETUSER blind on >p ~* +@read",
    );
    for url in ["//counts:p@", "//blind:p@"].map(|login| source.url().replace("//", login)) {
        import(&url, &cluster[0], &[], 3, &["function libraries are unknown", "--without-functions"]);
        import(&url, &cluster[0], &["--verify"], 1, &["function libraries are unknown"]);
        import(&url, &cluster[0], &["--without-functions"], 0, &[]);
    }
    for flags in
        [&["--rename-command", "FUNCTION", ""][..], &["--user", "default on nopass ~* +@all -function"]]
    {
        let words: Vec<&str> = flags.iter().flat_map(|flag| flag.split(' ')).collect();
        let source = Redis::start(&words);
        play(&mut source.client(), "SET k v");
        assert_ne!(ask(&mut source.client(), "FUNCTION LIST").error(), "");
        import(&source.url(), &cluster[0], &[], 0, &["1 key copied"]);
        import(&source.url(), &cluster[0], &["--verify"], 0, &["both sides are equal"]);
    }
}
