//! A cluster in three zones outlives any one of them, and its leaders stay in the zones that are chosen.

use kvorum_tests::cluster::{Cluster, start};
use kvorum_tests::command_line::node_command;
use kvorum_tests::dataset::{self, count_of};
use kvorum_tests::http;
use kvorum_tests::keys::{expect, for_keys, set};
use kvorum_tests::node::{Node, PATIENCE, complaint, kvorum};
use kvorum_tests::problems::{wait_down, wait_logged, wait_no_problems, wait_problem};
use kvorum_tests::resp::Reply;
use kvorum_tests::wait::until;

/// Starts a node in each of these zones, all at once.
fn start_in(zones: &[&str], flags: &[&str]) -> Cluster {
    let zone_of = |node: &mut Node| {
        let index = node.name[1..].parse::<usize>().unwrap() - 1;
        node.flags.extend(["--zone".into(), zones[index].into()]);
    };
    Cluster::empty().start_with(zones.len(), &[&["--partitions", "64"], flags].concat(), zone_of)
}

#[test]
fn joiners_take_their_share_in_their_zone_at_once() {
    let mut cluster = start_in(&["a", "b", "c"], &[]);
    set(&cluster[0], "v");
    for (index, zone) in (3..).zip(["a", "b", "c"]) {
        cluster.add(&["--zone", zone]);
        cluster.spawn(index);
    }
    until(PATIENCE, "six members have their shares", || {
        let status = cluster.status()?;
        for partition in &status.partitions {
            let is_in = |zone: [&str; 2]| partition.owners.iter().any(|owner| zone.contains(&owner.as_str()));
            assert!([["n1", "n4"], ["n2", "n5"], ["n3", "n6"]].into_iter().all(is_in), "{partition:?}");
        }
        if (status.nodes.len(), status.moving) == (6, 0) {
            Ok(())
        } else {
            Err(format!("{:?}", status.nodes))
        }
    });
    assert!(cluster.nodes.iter().all(|node| !node.log().contains("is not applied yet")));
    [0, 3].into_iter().for_each(|index| cluster[index].kill());
    expect(&cluster[1], &Reply::bulk("v"));
}

#[test]
fn a_crowded_zone_is_named_until_the_copies_have_moved() {
    let mut cluster = start_in(&["a", "a", "b"], &[]);
    dataset::write(&cluster[0], 0..count_of(10), 0);
    wait_no_problems(&cluster[0]);
    cluster.add(&["--zone", "c", "--disk-max", "8M"]);
    cluster.spawn(3);
    wait_problem(&cluster[0], "move-lacks-room", "on n4");
    wait_problem(&cluster[0], "zone-crowded", "until the copies have moved");
    assert!(http::get(cluster[0].admin, "/status").unwrap().text().contains("the loss of zone a would"));
    cluster[3].terminate();
    cluster[3].flags.truncate(2);
    cluster.spawn(3);
    cluster.wait_whole();
    wait_no_problems(&cluster[0]);
}

#[test]
fn the_lead_zone_makes_the_steps_of_all_databases_also_after_its_return() {
    let mut cluster = start_in(&["a", "b", "c"], &["--mode", "redis"]);
    let wait_leaders = |cluster: &Cluster, wanted: [bool; 3]| {
        until(PATIENCE, "the leaders are where they should be", || {
            let steps = || [0, 1, 2].map(|index| cluster[index].metric("kvorum_steps_total"));
            let before = steps();
            (0..16).for_each(|database| _ = for_keys(&cluster[0], database, 1, &["INCR"]));
            std::thread::sleep(std::time::Duration::from_millis(300));
            let after = steps();
            let leads = [0, 1, 2].map(|index| after[index] > before[index]);
            if leads == wanted { Ok(()) } else { Err(format!("{leads:?}")) }
        });
    };
    let (is_done, said) = node_command(&cluster[0], &["lead-zone", "b", "far"]);
    assert!(!is_done && said.contains("no member is in zone \"far\""), "{said}");
    let (is_done, said) = node_command(&cluster[0], &["lead-zone", "b"]);
    assert!(is_done && said.contains("64 of 64 partitions"), "{said}");
    assert!(http::get(cluster[0].admin, "/status").unwrap().text().contains(r#""lead_zones":["b"]"#));
    wait_leaders(&cluster, [false, true, false]);
    cluster[1].kill();
    set(&cluster[0], "1");
    cluster.spawn(1);
    cluster.wait_whole();
    wait_leaders(&cluster, [false, true, false]);
    assert!(node_command(&cluster[0], &["lead-zone", "none"]).0);
    wait_leaders(&cluster, [true; 3]);
}

/// The layouts of `docs/operate/zones.md` that have two sites.
#[test]
fn two_sites_outlive_the_smaller_one_only_if_the_larger_has_two_zones() {
    let mut cluster = start_in(&["east", "west", "east", "west"], &[]);
    set(&cluster[0], "v");
    [1, 3].into_iter().for_each(|index| cluster[index].kill());
    wait_problem(&cluster[0], "no-quorum", "kvorum recover");
    let refused =
        for_keys(&cluster[0], 1, 100, &["GET"]).iter().filter(|it| **it != Reply::bulk("v")).count();
    assert!((20..80).contains(&refused), "{refused} of 100 strong keys are refused");

    let mut cluster = start_in(&["east-a", "east-b", "west", "east-a", "east-b", "west"], &[]);
    set(&cluster[0], "v");
    [2, 5].into_iter().for_each(|index| cluster[index].kill());
    set(&cluster[0], "without the west");
    [2, 5].into_iter().for_each(|index| cluster.spawn(index));
    cluster.wait_whole();
    cluster.wait_agreed(PATIENCE);
    [0, 1, 3, 4].into_iter().for_each(|index| cluster[index].kill());
    wait_problem(&cluster[2], "no-quorum", "kvorum recover");
    [2, 5].into_iter().for_each(|index| _ = cluster[index].terminate());
    let data = cluster[2].data.display().to_string();
    let recovered = kvorum(&["recover", "--data", &data, "--keep", "n6", "--yes"]);
    assert!(recovered.status.success(), "{}", complaint(&recovered));
    [2, 5].into_iter().for_each(|index| cluster[index].spawn(&[]));
    cluster[2].wait_ready();
    expect(&cluster[2], &Reply::bulk("without the west"));
}

#[test]
fn twelve_nodes_lose_each_zone_and_still_change_their_users_and_remove_the_dead() {
    let mut cluster = start(1, &["--zone", "z0"]);
    for (zone, indexes) in [("z0", 1..4), ("z1", 4..8), ("z2", 8..12)] {
        for index in indexes {
            cluster.add(&["--zone", zone]);
            cluster.spawn(index);
        }
        cluster.nodes.iter().for_each(|node| wait_logged(node, "this node is in zone"));
        cluster.wait_whole();
    }
    set(&cluster[0], "v");
    // The zone of the oldest members goes last, and for good.
    for zone in [2, 1, 0] {
        let (dead, asked) = (zone * 4..zone * 4 + 4, (zone + 1) % 3 * 4);
        dead.clone().for_each(|index| cluster[index].kill());
        dead.clone().for_each(|index| wait_down(&cluster[asked], &cluster[index].name));
        until(PATIENCE, "a user is added", || {
            match cluster[asked].client().ask(&["ACL", "SETUSER", &format!("user{zone}")]) {
                Ok(reply) if reply == Reply::ok() => Ok(()),
                other => Err(format!("{other:?}")),
            }
        });
        if zone > 0 {
            dead.for_each(|index| cluster.spawn(index));
            cluster.wait_whole();
        }
    }
    let dead: Vec<_> = cluster.nodes.drain(..4).collect();
    // Side by side, because the partitions of one move to the others of its zone first.
    std::thread::scope(|scope| {
        for node in &dead {
            scope.spawn(|| {
                let (is_done, said) =
                    node_command(&cluster[0], &["remove", &node.name, "--accept-loss", "--yes"]);
                assert!(is_done, "{said}");
            });
        }
    });
    cluster.wait_whole();
    expect(&cluster[0], &Reply::bulk("v"));
}
