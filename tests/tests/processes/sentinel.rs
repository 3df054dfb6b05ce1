//! The Sentinel port. `queues` and `recipes` have real clients that fail over through it.

use kvorum_tests::clocks::{make_shiftable, shift};
use kvorum_tests::cluster::Cluster;
use kvorum_tests::command_line::certificates;
use kvorum_tests::conversation::ask;
use kvorum_tests::http;
use kvorum_tests::network::far::{FarHost, NEAR};
use kvorum_tests::network::in_own_network;
use kvorum_tests::node::{Node, PATIENCE, complaint, free_address};
use kvorum_tests::programs::run;
use kvorum_tests::resp::{Client, Reply};
use kvorum_tests::sentinel::{VARIABLE, sentinel_address, start_with_sentinels};
use kvorum_tests::wait::until_true;
use rustix::process::Signal;
use std::net::SocketAddr;

fn connect(node: &Node) -> Client {
    Client::connect(sentinel_address(node), PATIENCE).unwrap()
}

fn address_of(node: &Node) -> Reply {
    Reply::Array(vec![Reply::bulk("127.0.0.1"), Reply::bulk(&node.listen.port().to_string())])
}

fn wait_until_it_names_itself(node: &Node) {
    until_true(PATIENCE, "it names itself", || {
        ask(&mut connect(node), "SENTINEL GET-MASTER-ADDR-BY-NAME mymaster") == address_of(node)
    });
}

#[test]
fn the_sentinel_port_names_its_node_and_serves_no_data() {
    let cluster =
        start_with_sentinels(1, &["--partitions", "64", "--sentinel-name", "shop", "--max-connections", "2"]);
    let (node, mut client, mut sentinel) = (&cluster[0], cluster[0].client(), connect(&cluster[0]));
    assert!(ask(&mut client, "SENTINEL MASTERS").error().starts_with("ERR unknown command 'SENTINEL'"));
    assert_eq!(
        ask(&mut client, "ROLE").items(),
        [Reply::bulk("master"), Reply::Integer(0), Reply::Array(vec![])]
    );
    let mut ask = |line: &str| ask(&mut sentinel, line);
    for hello in ["HELLO 3", "HELLO 2"] {
        assert_eq!(ask(hello).field("mode"), Some(&Reply::bulk("sentinel")));
        assert_eq!(ask("sentinel get-master-addr-by-name shop"), address_of(node));
        assert_eq!(ask("sentinel get-master-addr-by-name mymaster"), Reply::Null);
        let master = ask("SENTINEL MASTER shop");
        assert_eq!(["ip", "port"].map(|name| master.field(name).unwrap().clone()), address_of(node).items());
        assert_eq!(ask("SENTINEL MASTERS").items(), [master]);
        assert_eq!(ask("SENTINEL REPLICAS shop"), Reply::Array(vec![]));
    }
    assert_eq!(ask("ROLE").items()[0], Reply::bulk("sentinel"));
    assert!(ask("INFO server").text().unwrap().contains("redis_mode:sentinel"));
    for line in
        ["GET k", "SET k 1", "EVAL return 0", "MULTI", "RESET", "CLIENT LIST", "CONFIG GET *", "PUBLISH a b"]
    {
        assert!(ask(line).error().starts_with("ERR unknown command"), "{line}");
    }
    for (line, error) in [
        ("SENTINEL", "wrong number"),
        ("SENTINEL MASTER", "wrong number"),
        ("SENTINEL MASTER other", "No such master"),
        ("SENTINEL FAILOVER shop", "unknown subcommand"),
        (&format!("SUBSCRIBE{}", " a".repeat(65)), "at most 64 subscriptions"),
    ] {
        assert!(ask(line).error().contains(error), "{line}");
    }
    assert_eq!(ask("SUBSCRIBE +switch-master").items()[2], Reply::Integer(1));
    assert_eq!(client.ask(&["PUBLISH", "+switch-master", "elsewhere"]).unwrap(), Reply::Integer(0));
    assert_eq!(connect(node).receive().unwrap().error(), "ERR max number of clients reached");
}

#[test]
fn a_node_without_a_majority_names_nobody_and_sends_its_clients_away() {
    let mut cluster = start_with_sentinels(3, &["--partitions", "64", "--mode", "strong", "--shards", "2"]);
    cluster.nodes.iter().for_each(wait_until_it_names_itself);
    let (mut listener, mut idle, mut blocked) =
        (connect(&cluster[0]), cluster[0].client(), cluster[0].client());
    ask(&mut listener, "SUBSCRIBE +switch-master");
    // The node looks at its members ten times a second, and has to have seen the one that it loses.
    assert_eq!(ask(&mut blocked, "BLPOP jobs 0.3"), Reply::Null);
    cluster[1].kill();
    let event =
        format!("mymaster 127.0.0.1 {} 127.0.0.1 {}", cluster[1].listen.port(), cluster[0].listen.port());
    assert_eq!(listener.receive().unwrap().items()[2], Reply::bulk(&event));
    assert_eq!(ask(&mut idle, "INCR n"), Reply::Integer(1));

    // Its sockets stay open, as behind a cut cable.
    blocked.send_raw(b"BLPOP jobs 0\r\n").unwrap();
    cluster[2].signal(Signal::STOP);
    assert!(idle.is_closed() && blocked.is_closed() && listener.is_closed());
    let mut sentinel = connect(&cluster[0]);
    assert_eq!(ask(&mut sentinel, "SENTINEL GET-MASTER-ADDR-BY-NAME mymaster"), Reply::Null);
    assert_eq!(ask(&mut sentinel, "SENTINEL MASTERS"), Reply::Array(vec![]));
    assert!(ask(&mut sentinel, "SENTINEL MASTER mymaster").error().starts_with("NOQUORUM"));
    assert_eq!(sentinel.ask_inline("HELLO 3"), "closed");

    let mut later = cluster[0].client();
    cluster[2].signal(Signal::CONT);
    wait_until_it_names_itself(&cluster[0]);
    until_true(PATIENCE, "it serves", || ask(&mut later, "GET n") == Reply::bulk("1"));
}

#[test]
fn the_sentinel_port_has_the_tls_and_the_users_of_the_clients_port() {
    let (mut cluster, address) = (Cluster::empty(), free_address());
    let (certs, password) = (certificates(cluster.root(), "ours", "n1"), cluster.root().join("password"));
    std::fs::write(&password, "a-long-secret-of-this-test").unwrap();
    let node = cluster.add(&["--certs", &certs, "--partitions", "64"]);
    let open = node.refused(&["--bootstrap", "--listen-sentinel", &format!("0.0.0.0:{}", address.port())]);
    assert!(complaint(&open).contains("give --password-file"), "{}", complaint(&open));
    node.spawn(&[
        "--bootstrap",
        "--listen-sentinel",
        &address.to_string(),
        "--password-file",
        password.to_str().unwrap(),
    ]);
    until_true(PATIENCE, "it listens", || Client::connect(address, PATIENCE).is_ok());
    let cli = |at: SocketAddr, line: &str| {
        let line = format!("--tls --cacert {certs}/ca.crt -p {} {line}", at.port());
        run("redis-cli", &line.split(' ').collect::<Vec<_>>())
    };
    let add_user = "-a a-long-secret-of-this-test ACL SETUSER app on >another-long-secret +get ~*";
    until_true(PATIENCE, "the user is added", || cli(node.listen, add_user).trim() == "OK");
    assert!(cli(address, "SENTINEL MASTERS").starts_with("NOAUTH"));
    let as_user = |line: &str| cli(address, &format!("--user app -a another-long-secret {line}"));
    until_true(PATIENCE, "it names itself", || as_user("SENTINEL MASTERS").contains("mymaster"));
    assert!(cli(address, "-a a-long-secret-of-this-test GET k").starts_with("ERR unknown command"));
}

fn master_of(node: &Node) -> Reply {
    ask(&mut connect(node), "SENTINEL GET-MASTER-ADDR-BY-NAME mymaster")
}

/// The ports of the other Sentinels with their flags, sorted.
fn others_of(node: &Node) -> Vec<[String; 2]> {
    let listed = ask(&mut connect(node), "SENTINEL SENTINELS mymaster");
    let fields = |other: &Reply| ["port", "flags"].map(|name| other.field(name).unwrap().text().unwrap());
    let mut others: Vec<_> = listed.items().iter().map(fields).collect();
    others.sort();
    others
}

fn listed(nodes: &[(&Node, &str)]) -> Vec<[String; 2]> {
    let mut others: Vec<_> = nodes
        .iter()
        .map(|(node, flags)| [sentinel_address(node).port().to_string(), flags.to_string()])
        .collect();
    others.sort();
    others
}

#[test]
fn sentinels_list_each_other_and_in_redis_mode_name_one_master() {
    let mut cluster = start_with_sentinels(3, &["--partitions", "64", "--mode", "redis"]);
    for (at, node) in cluster.nodes.iter().enumerate() {
        let others = listed(&[1, 2].map(|step| (&cluster[(at + step) % 3], "sentinel")));
        until_true(PATIENCE, "it lists the others", || others_of(node) == others);
        until_true(PATIENCE, "it names the first member", || master_of(node) == address_of(&cluster[0]));
        let master = ask(&mut connect(node), "SENTINEL MASTER mymaster");
        assert_eq!(master.field("num-other-sentinels"), Some(&Reply::bulk("2")));
        assert!(ask(&mut connect(node), "INFO sentinel").text().unwrap().contains("sentinels=3"));
    }

    // The loss of a node that is not the master is no event.
    let mut listener = connect(&cluster[1]);
    ask(&mut listener, "SUBSCRIBE +switch-master");
    cluster[2].kill();
    let with_dead = listed(&[(&cluster[0], "sentinel"), (&cluster[2], "s_down,sentinel,disconnected")]);
    until_true(PATIENCE, "the dead one stays listed", || others_of(&cluster[1]) == with_dead);
    cluster.spawn(2);
    cluster.wait_whole();

    cluster[0].kill();
    let first = cluster[0].listen.port().to_string();
    let event = listener.receive().unwrap().items()[2].text().unwrap();
    let words: Vec<&str> = event.split(' ').collect();
    assert_eq!(words[2], first, "{event}");
    let successor =
        cluster.nodes[1..].iter().find(|node| node.listen.port().to_string() == words[4]).unwrap();
    for node in &cluster.nodes[1..] {
        until_true(PATIENCE, "it names the successor", || master_of(node) == address_of(successor));
    }
    let mut staying = successor.client();
    cluster.spawn(0);
    let event = listener.receive().unwrap().items()[2].text().unwrap();
    assert!(event.ends_with(&first), "{event}");
    assert_eq!(ask(&mut staying, "PING").text().unwrap(), "PONG");
}

#[test]
fn the_nodes_of_a_ring_list_each_other_and_name_themselves() {
    let cluster = start_with_sentinels(2, &["--partitions", "64"]);
    for (node, other) in [(&cluster[0], &cluster[1]), (&cluster[1], &cluster[0])] {
        until_true(PATIENCE, "it lists the other", || others_of(node) == listed(&[(other, "sentinel")]));
        wait_until_it_names_itself(node);
    }
}

/// As where each application has a node beside it. Here both hosts share their loopback address.
#[test]
fn the_loopback_address_of_another_machine_is_neither_named_nor_listed() {
    in_own_network(
        "sentinel::the_loopback_address_of_another_machine_is_neither_named_nor_listed",
        |network| {
            let _far = FarHost::new(network);
            let flags = ["--partitions", "64", "--mode", "redis", "--insecure-without-auth"];
            let cluster = Cluster::empty().start_with(2, &flags, |node| {
                node.peer.set_ip(if node.name == "n1" { NEAR.peers } else { NEAR.clients }.into());
                node.variables.push((VARIABLE, free_address().to_string()));
            });
            until_true(PATIENCE, "it has the state of the other", || {
                cluster[1].client().ask(&["PUBLISH", "a", "b"]).unwrap() == Reply::Integer(0)
            });
            assert_eq!((master_of(&cluster[1]), others_of(&cluster[1])), (address_of(&cluster[1]), vec![]));
        },
    );
}

/// Starts three nodes in order, of which the first has a clock that can be shifted.
fn start_with_shiftable_first(mode: &str) -> Cluster {
    let mut cluster = Cluster::empty();
    for index in 0..3 {
        let node = cluster.add(&["--partitions", "64", "--mode", mode]);
        node.variables.push((VARIABLE, free_address().to_string()));
        if index == 0 {
            make_shiftable(node);
            node.spawn(&["--bootstrap"]);
        } else {
            cluster.spawn(index);
        }
        cluster.wait_whole();
    }
    cluster
}

/// Waits until each node names the one at that index.
fn wait_until_they_name(cluster: &Cluster, masters: &[(usize, usize)]) {
    for (asked, master) in masters {
        until_true(PATIENCE, &format!("node {asked} names node {master}"), || {
            // A node may disconnect this client with its others.
            let reply = connect(&cluster[*asked]).ask(&["SENTINEL", "GET-MASTER-ADDR-BY-NAME", "mymaster"]);
            reply.is_ok_and(|reply| reply == address_of(&cluster[*master]))
        });
    }
}

fn listen_for_switches(node: &Node) -> Client {
    let mut listener = connect(node);
    ask(&mut listener, "SUBSCRIBE +switch-master");
    // The node looks at its members ten times a second, and has to have seen the one that it gives up.
    assert_eq!(ask(&mut node.client(), "BLPOP jobs 0.3"), Reply::Null);
    listener
}

fn wait_for_switch(listener: &mut Client, from: &Node, to: &Node) {
    let event = format!("mymaster 127.0.0.1 {} 127.0.0.1 {}", from.listen.port(), to.listen.port());
    while listener.receive().unwrap().items()[2] != Reply::bulk(&event) {}
}

#[test]
fn no_sentinel_names_a_node_whose_clock_is_off_until_it_is_right_again() {
    let cluster = start_with_shiftable_first("redis");
    for hours in [-1, 1] {
        wait_until_they_name(&cluster, &[(0, 0), (1, 0), (2, 0)]);
        let [mut own, mut other] = [0, 2].map(|index| listen_for_switches(&cluster[index]));
        let mut client = cluster[0].client();
        shift(&cluster[0], hours);
        wait_for_switch(&mut own, &cluster[0], &cluster[1]);
        wait_for_switch(&mut other, &cluster[0], &cluster[1]);
        assert!(client.is_closed(), "its clients have to ask again");
        wait_until_they_name(&cluster, &[(0, 1), (1, 1), (2, 1)]);
        until_true(PATIENCE, "the master takes an expiry", || {
            ask(&mut cluster[1].client(), "SET session 1 EX 100") == Reply::ok()
        });
        assert_eq!(ask(&mut connect(&cluster[1]), "SENTINEL REPLICAS mymaster"), Reply::Array(vec![]));
        until_true(PATIENCE, "it is ready", || http::get(cluster[0].admin, "/readyz").unwrap().status == 200);
        shift(&cluster[0], 0);
        wait_for_switch(&mut other, &cluster[1], &cluster[0]);
    }
}

#[test]
fn a_node_of_a_sharded_cluster_names_another_while_its_clock_is_off() {
    let cluster = start_with_shiftable_first("strong");
    wait_until_they_name(&cluster, &[(0, 0), (1, 1), (2, 2)]);
    let (mut listener, mut client) = (listen_for_switches(&cluster[2]), cluster[0].client());
    shift(&cluster[0], 1);
    wait_for_switch(&mut listener, &cluster[0], &cluster[2]);
    assert!(client.is_closed(), "its clients have to ask again");
    wait_until_they_name(&cluster, &[(0, 1), (1, 1), (2, 2)]);
    shift(&cluster[0], 0);
    wait_until_they_name(&cluster, &[(0, 0)]);
}
