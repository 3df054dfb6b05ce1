//! Trouble with networks: lost packets, names with several addresses, addresses that mean nothing elsewhere, and a
//! proxy in front of the admin port.

use kvorum_tests::cluster::{Cluster, Status, wait_whole};
use kvorum_tests::dataset::bytes_of;
use kvorum_tests::http::{get, request};
use kvorum_tests::network::far::{FAR, FarHost, NEAR};
use kvorum_tests::network::in_own_network;
use kvorum_tests::node::{Node, PATIENCE};
use kvorum_tests::resp::{Client, Reply};
use kvorum_tests::say;
use kvorum_tests::wait::until;
use std::process::Command;
use std::time::Duration;

/// So long a cut that the system's next try to send is some 20 seconds behind its end.
const CUT: Duration = Duration::from_secs(30);
/// Far more than the nodes need, and far less than that.
const MENDED: Duration = Duration::from_secs(12);

#[test]
fn a_mended_network_is_used_within_seconds() {
    in_own_network("network::a_mended_network_is_used_within_seconds", |network| {
        let mut cluster = Cluster::start(3, &["--partitions", "64"]);
        if !network.cut() {
            return say("SKIPPED: packets cannot be lost here, so a mended network was not tried");
        }
        std::thread::sleep(CUT);
        network.mend();
        let took = wait_whole(&mut cluster.nodes, MENDED);
        say(format!("whole {:.1} s after a cut of {} s", took.as_secs_f64(), CUT.as_secs()));
        for node in &cluster.nodes {
            assert_eq!(node.client().ask(&["SET", &node.name, "v"]).unwrap(), Reply::ok());
        }
    });
}

/// The image listens in this way.
#[test]
fn a_star_listens_on_the_kinds_of_address_that_the_machine_has_and_announces_ipv4_if_it_can() {
    let name =
        "network::a_star_listens_on_the_kinds_of_address_that_the_machine_has_and_announces_ipv4_if_it_can";
    in_own_network(name, |_| {
        let ip = |line: &str| Command::new("ip").args(line.split(' ')).status().unwrap().success();
        let (v4, v6) = ("192.0.2.5", "[fd00::5]");
        for (change, hosts) in
            [("add 192.0.2.5", &[v4][..]), ("add fd00::5", &[v4, v6]), ("del 192.0.2.5", &[v6])]
        {
            let prefix = if change.contains(':') { "/64" } else { "/24" };
            if !ip(&format!("address {change}{prefix} dev lo")) {
                return say("SKIPPED: this kernel has no IPv6");
            }
            let dir = tempfile::tempdir().unwrap();
            let mut nodes = ["n1", "n2"]
                .map(|name| Node::new(dir.path(), name, &["--partitions=64", "--insecure-without-auth"]));
            let seed = format!("{}:{}", hosts[0], nodes[0].peer.port());
            for (node, begin) in nodes.iter_mut().zip([&["--bootstrap"][..], &["--join", &seed]]) {
                node.listens_everywhere = true;
                node.spawn(begin);
            }
            wait_whole(&mut nodes, PATIENCE);
            assert!(get(nodes[1].admin, "/status").unwrap().text().contains(&seed), "{hosts:?}");
            for host in hosts.iter().chain(&["127.0.0.1"]) {
                let address = format!("{host}:{}", nodes[1].listen.port());
                let mut client = Client::connect(address.parse().unwrap(), PATIENCE).unwrap();
                assert_eq!(client.ask(&["SET", "k", "v"]).unwrap(), Reply::ok());
                let info = client.ask(&["CLIENT", "INFO"]).unwrap().text().unwrap();
                assert!(
                    info.contains(&format!(" addr={host}:")) && info.contains(&format!("laddr={address}")),
                    "{info}"
                );
                assert_eq!(
                    get(format!("{host}:{}", nodes[1].admin.port()).parse().unwrap(), "/readyz")
                        .unwrap()
                        .status,
                    200
                );
            }
        }
    });
}

#[test]
fn every_address_of_a_name_is_tried() {
    in_own_network("network::every_address_of_a_name_is_tried", |network| {
        let dir = tempfile::tempdir().unwrap();
        network.name_hosts(dir.path(), "127.0.0.7 many\n127.0.0.8 many\n127.0.0.9 many\n::1 many\n");
        let mut first = Node::new(dir.path(), "n1", &["--partitions", "64"]);
        first.peer.set_ip([127, 0, 0, 8].into());
        first.spawn(&["--bootstrap"]);
        first.wait_ready();
        let mut second = Node::new(dir.path(), "n2", &["--partitions", "64"]);
        second.spawn(&["--join", &format!("many:{}", first.peer.port())]);
        wait_whole(&mut [first, second], PATIENCE);
    });
}

#[test]
fn nobody_is_told_an_address_that_means_everybody() {
    in_own_network("network::nobody_is_told_an_address_that_means_everybody", |_| {
        let dir = tempfile::tempdir().unwrap();
        let mut node = Node::new(dir.path(), "n1", &["--partitions", "64", "--insecure-without-auth"]);
        for (flags, expected) in [(&[][..], node.listen.port()), (&["--advertise", "127.0.0.1:17379"], 17379)]
        {
            node.listen.set_ip([0, 0, 0, 0].into());
            node.peer.set_ip([0, 0, 0, 0].into());
            node.spawn(&[&["--bootstrap"], flags].concat());
            node.listen.set_ip([127, 0, 0, 1].into());
            node.wait_ready();
            until(PATIENCE, "the address is told", || {
                let told = Status::of(&node.url())?.nodes[0].listen.clone();
                if told == format!("127.0.0.1:{expected}") { Ok(()) } else { Err(told) }
            });
            let nodes = node.client().ask(&["CLUSTER", "NODES"]).unwrap().text().unwrap().to_owned();
            assert!(!nodes.contains("0.0.0.0"), "{nodes}");
            node.terminate();
        }
    });
}

#[test]
fn members_that_come_back_with_other_addresses_find_each_other() {
    let mut cluster = Cluster::start_in_order(3, &["--partitions", "64"]);
    assert_eq!(cluster[0].client().ask(&["SET", "k", "v"]).unwrap(), Reply::ok());
    for (round, moving) in [&[1, 2][..], &[0, 1, 2]].into_iter().enumerate() {
        moving.iter().for_each(|index| cluster[*index].kill());
        for index in moving {
            let node = &mut cluster[*index];
            let host = [127, 0, 0, (10 * (round + 1) + index) as u8];
            for address in [&mut node.listen, &mut node.admin, &mut node.peer] {
                address.set_ip(host.into());
            }
        }
        // The others are told of the first, which is told of nobody.
        let seed = cluster[0].peer.to_string();
        for index in moving {
            let begin = ["--join", &seed];
            cluster[*index].spawn(if *index == 0 { &[] } else { &begin });
        }
        let here: Vec<String> = cluster.nodes.iter().map(|node| node.listen.to_string()).collect();
        let (_, took) = until(PATIENCE, "all know the new addresses", || {
            for node in &cluster.nodes {
                let told: Vec<String> =
                    Status::of(&node.url())?.nodes.into_iter().map(|member| member.listen).collect();
                if told != here {
                    return Err(format!("{} knows {told:?}", node.name));
                }
            }
            Ok(())
        });
        cluster.wait_whole();
        say(format!("{} of 3 with other addresses: known after {:.1} s", moving.len(), took.as_secs_f64()));
        for node in &cluster.nodes {
            assert_eq!(node.client().ask(&["GET", "k"]).unwrap(), Reply::bulk("v"), "{}", node.name);
        }
    }
}

#[test]
fn a_named_proxy_may_stand_before_the_admin_port() {
    let cluster = Cluster::start(1, &["--admin-name", "kv.example", "--admin-name", "metrics.internal"]);
    let asked = |host: &str, origin: Option<&str>| {
        let headers: Vec<_> =
            [("Host", host)].into_iter().chain(origin.map(|origin| ("Origin", origin))).collect();
        request(cluster[0].admin, "GET", "/status", &headers, &[]).unwrap().status
    };
    assert_eq!(asked("metrics.internal:7380", None), 200);
    assert_eq!(asked("kv.example", Some("https://kv.example")), 200);
    assert_eq!(asked("other.example", None), 403);
    assert_eq!(asked("kv.example", Some("https://other.example")), 403);
}

/// The link needs 16 seconds for these values on a machine of any speed. Votes and probes must not wait behind them.
#[test]
fn a_burst_of_available_writes_on_a_narrow_link_takes_no_node_down() {
    in_own_network("network::a_burst_of_available_writes_on_a_narrow_link_takes_no_node_down", |network| {
        let far = FarHost::new(network);
        let cluster = Cluster::between(&[NEAR, FAR], &far);
        if !far.narrow("2mbit") {
            return say("SKIPPED: a link cannot be narrowed here, so a burst was not tried");
        }
        let (mut burst, mut counter) = (cluster[0].client(), cluster[0].client());
        assert_eq!(counter.ask(&["SELECT", "1"]).unwrap(), Reply::ok());
        for key in 0..200 {
            burst.push(&[b"SET", format!("k{key}").as_bytes(), &bytes_of(key, 20_000)]);
        }
        burst.flush().unwrap();
        // Most of them outlast the request time, and end in doubt.
        (0..200).for_each(|_| drop(burst.receive().unwrap()));

        for count in 1..=20 {
            assert_eq!(counter.ask(&["INCR", "count"]).unwrap().integer(), Some(count));
        }
        for node in &cluster.nodes {
            assert!(!node.log().contains(" is down"), "{}", node.log());
        }
    });
}
