//! Nothing destroys the last good copy of a write: not a member that is away, not a folder from the past, not two lost disks
//! and not `kvorum recover`. Where writes may be lost, the cluster refuses and names the command that helps.

use kvorum_tests::cluster::start;
use kvorum_tests::command_line::node_command;
use kvorum_tests::disks::{lose_disk, put_back, take_copy};
use kvorum_tests::keys::{KEYS, expect, for_keys, set, until_all};
use kvorum_tests::node::{PATIENCE, complaint, kvorum};
use kvorum_tests::problems::{wait_down, wait_logged};
use kvorum_tests::resp::Reply;
use kvorum_tests::wait::{until, until_true};

#[test]
fn a_member_is_marked_away_only_when_one_more_disk_can_be_lost() {
    let mut cluster = start(5, &["--away-max", "1s"]);
    cluster[2].kill();
    set(&cluster[0], "missed by n3");
    cluster[3].kill();
    cluster.spawn(2);
    until_true(PATIENCE, "n4 is away", || {
        let output = kvorum(&["status", "--admin", &cluster[0].url()]);
        String::from_utf8_lossy(&output.stdout)
            .lines()
            .any(|line| line.starts_with("n4") && line.contains("when it is back"))
    });
    lose_disk(&mut cluster[4]);
    cluster.spawn(3);
    cluster.spawn(4);
    cluster.wait_whole();
    expect(&cluster[0], &Reply::bulk("missed by n3"));
}

#[test]
fn a_cluster_of_three_marks_none_away_so_a_return_ends_an_outage() {
    let mut cluster = start(3, &["--away-max", "1s"]);
    set(&cluster[0], "v");
    cluster[2].kill();
    wait_down(&cluster[0], "n3");
    // Far longer than --away-max: nothing is to happen, so there is nothing to wait for.
    std::thread::sleep(std::time::Duration::from_secs(3));
    cluster[1].kill();
    cluster.spawn(2);
    expect(&cluster[0], &Reply::bulk("v"));
}

#[test]
fn remove_counts_an_owner_that_is_down_as_missing() {
    let mut cluster = start(5, &[]);
    for (index, name) in [(3, "n4"), (4, "n5")] {
        cluster[index].kill();
        wait_down(&cluster[0], name);
    }
    let (is_done, said) = node_command(&cluster[0], &["remove", "n5", "--yes"]);
    assert!(!is_done && said.contains("--accept-loss"), "{said}");
}

#[test]
fn a_folder_that_is_put_back_does_not_vote_and_is_refilled() {
    let mut cluster = start(3, &[]);
    set(&cluster[0], "old");
    cluster.wait_agreed(PATIENCE);
    take_copy(&mut cluster, 2);
    set(&cluster[2], "old");
    cluster[1].terminate();
    set(&cluster[0], "new");
    cluster[0].kill();
    put_back(&mut cluster[2]);
    cluster.spawn(1);
    cluster.spawn(2);
    wait_logged(&cluster[1], "the data folder of n3 is an old copy");
    for node in &cluster.nodes[1..] {
        let replies = for_keys(node, 1, 20, &["GET"]);
        assert!(replies.iter().all(|reply| reply.error().contains("not done")), "{replies:?}");
    }
    cluster.spawn(0);
    cluster.wait_whole();
    cluster[0].kill();
    expect(&cluster[2], &Reply::bulk("new"));
}

#[test]
fn snapshots_of_different_moments_are_kept_until_the_loss_is_accepted() {
    let mut cluster = start(3, &[]);
    for (index, value) in ["first", "second", "third"].into_iter().enumerate() {
        set(&cluster[0], value);
        cluster.wait_agreed(PATIENCE);
        take_copy(&mut cluster, index);
    }
    set(&cluster[0], "lost");
    cluster.nodes.iter_mut().for_each(put_back);
    // Only the newest copy can tell that the second one is old.
    cluster.spawn(2);
    cluster[2].wait_ready();
    (0..2).for_each(|index| cluster.spawn(index));
    let (said, _) =
        until(PATIENCE, "the loss waits", || match node_command(&cluster[2], &["accept-loss", "--plan"]) {
            (true, said) if said.contains("n1, n2 is merged as it is") => Ok(said),
            (_, said) => Err(said),
        });
    assert!(said.contains("64 of 64 partitions"), "{said}");
    assert!(for_keys(&cluster[2], 0, 1, &["GET"])[0].error().contains("not done"));
    let (is_done, said) = node_command(&cluster[2], &["accept-loss"]);
    assert!(!is_done && said.contains("use --yes"), "{said}");
    let (is_done, said) = node_command(&cluster[2], &["accept-loss", "--yes"]);
    assert!(is_done, "{said}");
    cluster.wait_whole();
    expect(&cluster[0], &Reply::bulk("third"));
}

#[test]
fn strong_keys_of_two_lost_disks_are_refused_until_the_loss_is_accepted() {
    let mut cluster = start(5, &[]);
    set(&cluster[0], "v");
    cluster.wait_agreed(PATIENCE);
    (3..5).for_each(|index| lose_disk(&mut cluster[index]));
    (3..5).for_each(|index| cluster.spawn(index));
    wait_logged(&cluster[0], "`kvorum node accept-loss`");
    cluster.wait_whole();
    let replies = for_keys(&cluster[0], 1, KEYS, &["GET"]);
    let refused = replies
        .iter()
        .filter(|reply| matches!(reply, Reply::Error(why) if why.contains("accept-loss")))
        .count();
    assert!(refused > 0 && refused < KEYS, "only the keys of some partitions: {refused}");
    until_all(&cluster[0], 0, KEYS, &["GET"], &Reply::bulk("v"));
    let (is_done, said) = node_command(&cluster[1], &["accept-loss", "--yes"]);
    assert!(is_done && said.contains("may lack acknowledged writes"), "{said}");
    expect(&cluster[0], &Reply::bulk("v"));
    assert_eq!(node_command(&cluster[1], &["accept-loss"]), (true, "there is no loss to accept\n".into()));
}

#[test]
fn recover_keeps_the_data_of_all_survivors() {
    let mut cluster = start(4, &[]);
    set(&cluster[0], "v");
    cluster.wait_agreed(PATIENCE);
    (2..4).for_each(|index| lose_disk(&mut cluster[index]));
    (0..2).for_each(|index| cluster[index].kill());
    let data = cluster[0].data.display().to_string();
    let unknown = kvorum(&["recover", "--data", &data, "--keep", "n2", "n9", "--yes"]);
    assert!(complaint(&unknown).contains("no member called n9"), "{}", complaint(&unknown));
    let done = kvorum(&["recover", "--data", &data, "--keep", "n2", "--yes"]);
    // Members are listed in the order in which they have joined.
    let said = (complaint(&done) + &String::from_utf8_lossy(&done.stdout)).replace("n4, n3", "n3, n4");
    for words in
        ["Owners left: 1 in ", "The newest write in this folder is of 2", "members no more: n3, n4", "Done."]
    {
        assert!(said.contains(words), "it should say '{words}': {said}");
    }
    cluster.spawn(0);
    cluster[0].wait_ready();
    assert!(for_keys(&cluster[0], 0, 1, &["GET"])[0].error().contains("being merged"));
    cluster.spawn(1);
    cluster[1].wait_ready();
    expect(&cluster[1], &Reply::bulk("v"));
    (2..4).for_each(|index| cluster.spawn(index));
    cluster.wait_whole();
    expect(&cluster[3], &Reply::bulk("v"));
}

#[test]
fn recover_takes_over_later_keyspaces_even_if_it_is_run_on_both_survivors() {
    let mut cluster = start(3, &[]);
    set(&cluster[0], "v");
    cluster[0].terminate();
    wait_down(&cluster[1], "n1");
    let created = kvorum(&["keyspace", "create", "2", "--mode", "strong", "--admin", &cluster[1].url()]);
    assert!(created.status.success(), "{}", complaint(&created));
    until_all(&cluster[1], 2, KEYS, &["SET", "later"], &Reply::ok());
    lose_disk(&mut cluster[2]);
    cluster[1].kill();
    // The second run on the first folder has the highest epoch, and the oldest keyspaces.
    for (index, other) in [(1, "n1"), (0, "n2"), (0, "n2")] {
        let done = kvorum(&[
            "recover",
            "--data",
            &cluster[index].data.display().to_string(),
            "--keep",
            other,
            "--yes",
        ]);
        assert!(done.status.success(), "{}", complaint(&done));
    }
    (0..3).for_each(|index| cluster.spawn(index));
    cluster.wait_whole();
    expect(&cluster[0], &Reply::bulk("v"));
    until_all(&cluster[0], 2, KEYS, &["GET"], &Reply::bulk("later"));
}
