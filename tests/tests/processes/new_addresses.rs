//! Members that return at a new IP address while the address that they announce is still the old one, as pods do until DNS
//! follows.

use kvorum_tests::cluster::Cluster;
use kvorum_tests::disks::copy;
use kvorum_tests::network::in_own_network;
use kvorum_tests::node::{Node, PATIENCE, complaint};
use kvorum_tests::problems::wait_problem;
use kvorum_tests::resp::Reply;
use kvorum_tests::wait::until;
use kvorum_tests::{http, say};
use std::net::{IpAddr, Ipv4Addr, TcpListener};

/// Each node announces 127.0.0.1, wherever it listens.
const FLAGS: &[&str] = &["--partitions", "64", "--shards", "2", "--advertise", "127.0.0.1"];

fn set_host(node: &mut Node, host: u8) {
    for address in [&mut node.listen, &mut node.admin, &mut node.peer] {
        address.set_ip(IpAddr::V4(Ipv4Addr::new(127, 0, 0, host)));
    }
}

fn restart_at(node: &mut Node, host: u8) {
    node.terminate();
    set_host(node, host);
    node.spawn(&[]);
}

/// Waits until each node reaches both others, at their peer ports and at their admin ports.
fn wait_all_linked(cluster: &Cluster) {
    for node in &cluster.nodes {
        until(PATIENCE, &format!("{} writes to all", node.name), || {
            let reply = node.client().ask(&["KV.PUT", "k", "v", "W", "3"]).unwrap();
            if reply.error().is_empty() { Ok(()) } else { Err(reply.error().to_owned()) }
        });
    }
    cluster.wait_agreed(PATIENCE);
}

#[test]
fn members_serve_from_new_addresses_through_a_rolling_restart() {
    let mut cluster = Cluster::start(3, FLAGS);
    for index in 0..3 {
        restart_at(&mut cluster[index], 2);
        cluster[index].wait_ready();
        wait_all_linked(&cluster);
    }
    // Two that return together learn of each other from the third.
    cluster[1].kill();
    restart_at(&mut cluster[0], 3);
    set_host(&mut cluster[1], 3);
    cluster[1].spawn(&[]);
    cluster.wait_whole();
    wait_all_linked(&cluster);
}

#[test]
fn a_member_is_found_although_its_old_address_is_silent_or_has_another_node() {
    let mut cluster = Cluster::start(3, FLAGS);
    cluster[2].kill();
    let silent = TcpListener::bind(cluster[2].peer).unwrap();
    let old_peer = cluster[2].peer;
    set_host(&mut cluster[2], 2);
    cluster[2].spawn(&[]);
    cluster[2].wait_ready();
    assert_eq!(cluster[2].client().ask(&["SET", "k", "v"]).unwrap(), Reply::ok());

    drop(silent);
    let mut other = Node::new(cluster.root(), "other", &[]);
    other.peer = old_peer;
    other.spawn(&["--join", &kvorum_tests::node::free_address().to_string()]);
    restart_at(&mut cluster[2], 3);
    cluster[2].wait_ready();
    wait_all_linked(&cluster);
}

#[test]
fn a_node_whose_peer_port_gets_blocked_is_told_so_by_the_others() {
    in_own_network(
        "new_addresses::a_node_whose_peer_port_gets_blocked_is_told_so_by_the_others",
        |network| {
            let mut cluster = Cluster::start(3, FLAGS);
            if !network.block(cluster[2].peer.port()) {
                return say("SKIPPED: a port cannot be blocked here");
            }
            // The connections that the others had made still look open to it.
            until(PATIENCE, "it is not ready", || {
                let text = http::get(cluster[2].admin, "/readyz").unwrap().text();
                if text.starts_with("unreachable") { Ok(()) } else { Err(text) }
            });
            assert_eq!(cluster[2].metric("kvorum_ready"), 0.0);
            wait_problem(&cluster[2], "unreachable", "--advertise");
            cluster[0].wait_ready();
            // Without anybody who hears it, nothing is known against it.
            (0..2).for_each(|index| cluster[index].kill());
            cluster[2].wait_ready();
            network.unblock();
            (0..2).for_each(|index| cluster.spawn(index));
            cluster.wait_whole();
        },
    );
}

#[test]
fn a_copy_does_not_displace_a_member() {
    let mut cluster = Cluster::start(3, FLAGS);
    // A copy with the same settings on another machine: the name leads to the original.
    let mut twin = copy(cluster.root(), &cluster[1]);
    (twin.listen, twin.admin, twin.peer) = (cluster[1].listen, cluster[1].admin, cluster[1].peer);
    twin.flags.clone_from(&cluster[1].flags);
    set_host(&mut twin, 9);
    twin.spawn(&[]);
    until(PATIENCE, "the copy is not answered", || {
        let text = http::get(twin.admin, "/readyz").map_err(|error| error.to_string())?.text();
        if text.starts_with("unreachable") { Ok(()) } else { Err(text) }
    });
    twin.kill();
    wait_all_linked(&cluster);

    // A copy that announces its own address is refused, also when only a detour leads to the original.
    restart_at(&mut cluster[1], 2);
    cluster[1].wait_ready();
    twin.flags.clear();
    let said = complaint(&twin.refused(&[]));
    assert!(said.contains("a copy of n2's data folder"), "{said}");
    wait_all_linked(&cluster);
}
