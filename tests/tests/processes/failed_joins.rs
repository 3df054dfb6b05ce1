//! Joins that cannot finish do no lasting harm, and logs and status say what to do.

use kvorum_tests::cluster::{Status, start};
use kvorum_tests::command_line::node_command;
use kvorum_tests::dataset::noise;
use kvorum_tests::disks::lose_disk;
use kvorum_tests::http;
use kvorum_tests::keys::{expect, set};
use kvorum_tests::node::PATIENCE;
use kvorum_tests::problems::{wait_down, wait_logged, wait_problem};
use kvorum_tests::resp::Reply;
use kvorum_tests::wait::until_true;

#[test]
fn nodes_that_members_cannot_reach_wait_and_both_sides_say_why() {
    let mut cluster = start(3, &[]);
    for index in 3..5 {
        // They listen on another address.
        cluster.add(&["--advertise", "127.0.0.2"]);
        cluster.spawn(index);
    }
    for node in &cluster.nodes[3..] {
        let (name, peer) = (&node.name, format!("127.0.0.2:{}", node.peer.port()));
        wait_logged(node, &format!("no member has connected to this node at {peer}"));
        assert!(
            http::get(node.admin, "/status").unwrap().text().contains(&format!("connected to it at {peer}"))
        );
        wait_logged(
            &cluster[0],
            &format!("{name} asks to join, and is not admitted until it answers at {peer}"),
        );
        wait_problem(&cluster[0], "unreachable", &format!("--advertise and --peer of {name}"));
    }
    assert_eq!(cluster.status().unwrap().nodes.len(), 3);
    set(&cluster[0], "v");
    for index in 3..5 {
        cluster[index].kill();
        cluster[index].flags.clear();
        cluster.spawn(index);
    }
    cluster.wait_whole();
    expect(&cluster[4], &Reply::bulk("v"));
}

#[test]
fn the_join_of_a_node_that_dies_is_called_off_and_it_joins_again_with_an_empty_folder() {
    // With W=1 a partition moves only when all its owners are up.
    let mut cluster = start(3, &["--w", "1", "--r", "3"]);
    cluster[2].kill();
    cluster.add(&[]);
    cluster.spawn(3);
    wait_logged(&cluster[3], "is a member now");
    set(&cluster[3], "during the move");
    cluster[3].kill();
    wait_down(&cluster[0], "n4");
    assert!(http::get(cluster[0].admin, "/status").unwrap().text().contains("its join is called off after"));
    cluster.spawn(2);
    wait_logged(&cluster[0], "the join of n4 is called off");
    expect(&cluster[0], &Reply::bulk("during the move"));
    cluster.spawn(3);
    wait_logged(&cluster[3], "with an empty data folder and --join");
    lose_disk(&mut cluster[3]);
    cluster.spawn(3);
    cluster.wait_whole();
    expect(&cluster[3], &Reply::bulk("during the move"));
}

#[test]
fn a_new_node_whose_disk_is_too_small_is_drained_as_the_status_says() {
    let mut cluster = start(3, &[]);
    let value = |key: usize| noise(key, 30_000);
    let mut client = cluster[0].client();
    for key in 0..500 {
        assert_eq!(
            client.ask_bytes(&[b"SET", format!("large{key}").as_bytes(), &value(key)]).unwrap(),
            Reply::ok()
        );
    }
    set(&cluster[0], "v");
    cluster.add(&["--disk-max", "8M"]);
    cluster.spawn(3);
    wait_logged(&cluster[3], "is a member now");
    wait_problem(&cluster[3], "disk-full", "kvorum node drain n4");
    wait_problem(&cluster[3], "move-lacks-room", "kvorum node drain n4");
    let (is_done, said) = node_command(&cluster[0], &["drain", "n4", "--yes"]);
    assert!(is_done, "{said}");
    until_true(PATIENCE, "three members are left", || {
        Status::of(&cluster[0].url()).is_ok_and(|status| (status.nodes.len(), status.moving) == (3, 0))
    });
    expect(&cluster[0], &Reply::bulk("v"));
    for key in 0..500 {
        assert_eq!(
            client.ask(&["STRLEN", &format!("large{key}")]).unwrap().integer(),
            Some(value(key).len() as i64)
        );
    }
}
