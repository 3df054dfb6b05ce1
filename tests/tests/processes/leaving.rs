//! Nodes leave a cluster that is at work: some hand over and end, one is dead and is removed.

use kvorum_tests::cluster::Cluster;
use kvorum_tests::load::{Load, Plan};
use kvorum_tests::node::{PATIENCE, binary, complaint, kvorum};
use kvorum_tests::resp::Reply;
use kvorum_tests::say;
use kvorum_tests::wait::until;
use std::fs::File;
use std::net::SocketAddr;
use std::process::{Command, Output};
use std::time::Instant;

/// `kvorum node`, asked through `n1`.
fn node(cluster: &Cluster, args: &[&str]) -> Output {
    kvorum(&[&["node"], args, &["--admin", &cluster[0].url()]].concat())
}

fn said(output: &Output) -> String {
    String::from_utf8_lossy(&output.stdout).into_owned() + &complaint(output)
}

/// The node's process ends well, and its folder begins no other life.
fn expect_left(cluster: &mut Cluster, index: usize) {
    let (status, _) = until(PATIENCE, "its process ends", || {
        cluster[index].exit_status().ok_or_else(|| "it still runs".into())
    });
    assert!(status.success(), "{status}");
    assert!(cluster[index].log().contains("has left its cluster"), "{}", cluster[index].log());
    let seed = cluster[0].peer.to_string();
    let refused = cluster[index].refused(&["--join", &seed]);
    assert!(refused.status.code() == Some(1) && complaint(&refused).contains("has left this cluster"));
}

#[test]
fn three_nodes_become_six_and_three_again_under_load_and_nothing_is_lost() {
    let flags = ["--partitions", "128"];
    let mut cluster = Cluster::start(3, &flags);
    let nodes: Vec<SocketAddr> = cluster.nodes.iter().map(|node| node.listen).collect();
    let load = Load::start(&Plan { connections: 2, keys: 1_000, ..Plan::through(&nodes) });
    load.wait_acked(5_000);
    for index in 3..6 {
        cluster.add(&flags);
        cluster.spawn(index);
    }
    cluster.wait_whole();
    let began = Instant::now();
    for index in [5, 4, 3] {
        let name = cluster[index].name.clone();
        let plan = node(&cluster, &["drain", &name, "--plan"]);
        assert!(
            plan.status.success() && said(&plan).contains("with 3 copies of each key"),
            "{}",
            said(&plan)
        );
        let url = cluster[0].url();
        let drained = std::thread::scope(|scope| {
            let drain = scope.spawn(|| kvorum(&["node", "drain", &name, "--yes", "--admin", &url]));
            if index == 5 {
                // One that stays for now loses its process in the midst of it.
                until(PATIENCE, "it begins", || {
                    let status = cluster.status()?;
                    let is_leaving = status.nodes.iter().any(|node| node.leaving);
                    if is_leaving { Ok(()) } else { Err("nobody leaves".into()) }
                });
                cluster[4].kill();
                cluster.spawn(4);
            }
            drain.join().expect("the command ends")
        });
        assert!(drained.status.success() && said(&drained).contains("has left"), "{}", said(&drained));
        expect_left(&mut cluster, index);
    }
    let took = began.elapsed();
    let outcome = load.finish();
    cluster.nodes.truncate(3);
    cluster.wait_whole();
    cluster.wait_agreed(PATIENCE);
    say(format!("three of six nodes left in {:.1} s; {}", took.as_secs_f64(), outcome.line()));
    nodes.into_iter().for_each(|node| outcome.assert_kept(node));
    outcome.assert_only_retryable();
}

#[test]
fn a_dead_node_is_removed_and_brings_nothing_back() {
    let flags = ["--partitions", "64"];
    let mut cluster = Cluster::start(4, &flags);
    let mut client = cluster[0].client();
    for number in 0..500 {
        assert_eq!(client.ask(&["SET", &format!("k{number}"), "old"]).unwrap(), Reply::ok());
    }
    let unsure = node(&cluster, &["remove", "n4", "--yes"]);
    assert!(unsure.status.code() == Some(1) && said(&unsure).contains("n4 answers"), "{}", said(&unsure));
    cluster[3].kill();
    until(PATIENCE, "n4 is down", || {
        let status = cluster.status()?;
        if status.state_of("n4") == "down" { Ok(()) } else { Err(status.state_of("n4").into()) }
    });
    for number in 0..500 {
        assert_eq!(client.ask(&["DEL", &format!("k{number}")]).unwrap(), Reply::Integer(1));
    }
    let status = || said(&kvorum(&["status", "--admin", &cluster[0].url()]));
    assert!(status().contains("`kvorum node remove n4`"), "{}", status());
    for (args, why) in [
        (&["drain", "n4", "--yes"][..], "n4 does not answer"),
        (&["drain", "n3", "--yes"], "n4 is down"),
        (&["drain", "n9", "--yes"], "the members are n1, n2, n3, n4"),
        (&["remove", "n4"], "use --yes"),
    ] {
        let output = node(&cluster, args);
        assert!(
            output.status.code() == Some(1) && said(&output).contains(why),
            "{args:?}: {}",
            said(&output)
        );
    }
    let removed = node(&cluster, &["remove", "n4", "--yes"]);
    assert!(removed.status.success() && said(&removed).contains("is removed"), "{}", said(&removed));
    assert!(!status().contains("remove n4"), "{}", status());
    let seed = cluster[0].peer.to_string();
    let refused = cluster[3].refused(&["--join", &seed]);
    assert!(complaint(&refused).contains("to take part again"), "{}", complaint(&refused));
    let mut gone = cluster.nodes.pop().expect("it was the fourth");
    cluster.wait_whole();
    cluster.wait_agreed(PATIENCE);
    assert_eq!(client.ask(&["DBSIZE"]).unwrap(), Reply::Integer(0));
    // Under its name a new one may begin.
    std::fs::remove_dir_all(&gone.data).expect("the folder is ours");
    gone.spawn(&["--join", &seed]);
    cluster.nodes.push(gone);
    cluster.wait_whole();
    assert_eq!(cluster[3].client().ask(&["GET", "k7"]).unwrap(), Reply::Null);
}

#[test]
fn a_new_node_takes_the_place_of_another_and_copies_are_spread_over_zones() {
    let flags = ["--partitions", "64"];
    let mut cluster = Cluster::start(4, &flags);
    let mut client = cluster[0].client();
    for number in 0..300 {
        assert_eq!(client.ask(&["SET", &format!("k{number}"), "v"]).unwrap(), Reply::ok());
    }
    for (args, why) in [
        (&["replace", "n9", "n5", "--yes"][..], "the members are n1, n2, n3, n4"),
        (&["replace", "n4", "", "--yes"], "must name the replacement"),
        (&["replace", "n4", "n5"], "use --yes"),
        (&["zone", "n4", "east"], "use --yes"),
    ] {
        let output = node(&cluster, args);
        assert!(
            output.status.code() == Some(1) && said(&output).contains(why),
            "{args:?}: {}",
            said(&output)
        );
    }
    let plan = node(&cluster, &["replace", "n4", "n5", "--plan"]);
    assert!(said(&plan).starts_with("n5 takes the place of n4: 48 partitions"), "{}", said(&plan));
    cluster.add(&flags);
    let path = cluster.root().join("replace.out");
    let output = File::create(&path).unwrap();
    let mut replace = Command::new(binary());
    replace.args(["node", "replace", "n4", "n5", "--yes", "--admin", &cluster[0].url()]);
    let mut replace = replace.stdout(output.try_clone().unwrap()).stderr(output).spawn().unwrap();
    let printed = || std::fs::read_to_string(&path).unwrap();
    until(PATIENCE, "the list and the command say that it waits for n5", || {
        let (list, text) = (said(&node(&cluster, &["list"])), printed());
        let is_told = list.contains("until n5 has joined") && text.contains("waiting for n5");
        if is_told { Ok(()) } else { Err(list + &text) }
    });
    cluster.spawn(4);
    let (status, text) = (replace.wait().unwrap(), printed());
    assert!(status.success(), "{text}");
    assert!(text.contains("n5 has taken the place of n4, whose process exits"), "{text}");
    expect_left(&mut cluster, 3);
    cluster.nodes.remove(3);
    cluster.wait_whole();
    for (name, zone) in [("n1", "east"), ("n2", "east"), ("n3", "west"), ("n5", "north")] {
        let stands = node(&cluster, &["zone", name, zone, "--yes"]);
        assert!(stands.status.success() && said(&stands).contains(zone), "{}", said(&stands));
    }
    cluster.wait_whole();
    let status = cluster.status().expect("it answers");
    for owners in status.partitions.iter().map(|partition| &partition.owners) {
        let is_spread = owners.contains(&"n3".into()) && owners.contains(&"n5".into());
        assert!(owners.len() == 3 && is_spread, "{owners:?}");
    }
    for number in 0..300 {
        assert_eq!(client.ask(&["GET", &format!("k{number}")]).unwrap(), Reply::bulk("v"));
    }
}
