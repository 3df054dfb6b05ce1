//! Nodes that lose their disks: one at a time they are refilled, and `kvorum recover` helps when too many are lost at
//! once.

use kvorum_tests::cluster::{Cluster, Status};
use kvorum_tests::disks::{SlowSyncs, lose_disk};
use kvorum_tests::node::{PATIENCE, complaint, kvorum};
use kvorum_tests::resp::{Client, Reply};
use kvorum_tests::wait::{until, until_true};
use kvorum_tests::{conversation, http};
use std::time::Duration;

/// Partitions move, and stores are filled, within this.
const FILLED_WITHIN: Duration = Duration::from_secs(90);

fn fill(client: &mut Client, keys: usize) {
    client.set_keys(keys, &"v".repeat(500)).unwrap();
}

fn count_there(client: &mut Client, keys: usize) -> usize {
    let there = |key: &usize| client.ask(&["GET", &format!("k{key}")]).unwrap().text().is_some();
    (0..keys).step_by(50).filter(there).count()
}

/// Starts a node again with an empty disk, by way of `seed`.
fn replace_disk(cluster: &mut Cluster, index: usize, seed: usize) {
    lose_disk(&mut cluster[index]);
    let seed = cluster[seed].peer.to_string();
    cluster[index].spawn(&["--join", &seed]);
}

/// The old disks are slow, so the next one is lost while the other members are still storing the topology that ends the refill.
/// If two members counted as lost at once, strong keys would be refused.
#[test]
fn a_node_is_ready_once_its_word_counts_so_disks_can_be_replaced_one_by_one() {
    let cluster = Cluster::empty();
    let old_disks = SlowSyncs::build(cluster.root());
    let mut cluster = cluster.start_with(3, &[], |node| node.variables.extend(old_disks.variables()));
    cluster.wait_agreed(FILLED_WITHIN);
    fill(&mut cluster[0].client(), 10_000);
    fill(&mut conversation::client(&cluster[0], "1"), 1_000);
    cluster.wait_agreed(FILLED_WITHIN);
    old_disks.switch_on();
    let mut reasons = Vec::new();
    for index in 0..3 {
        cluster[index].variables.clear();
        replace_disk(&mut cluster, index, (index + 1) % 3);
        until(FILLED_WITHIN, "the node is ready", || match http::get(cluster[index].admin, "/readyz") {
            Ok(answer) if answer.status == 200 => Ok(()),
            Ok(answer) => {
                reasons.push(answer.text());
                Err(answer.text())
            }
            Err(error) => Err(error.to_string()),
        });
        let status = Status::of(&cluster[index].url()).unwrap();
        let refilling: Vec<_> =
            status.nodes.iter().filter(|node| node.refilling).map(|node| &node.name).collect();
        assert!(refilling.is_empty(), "{refilling:?}");
    }
    assert!(reasons.iter().any(|reason| reason.contains("refilling")), "{reasons:?}");
    for node in &cluster.nodes {
        assert_eq!(count_there(&mut node.client(), 10_000), 200);
        assert_eq!(count_there(&mut conversation::client(node, "1"), 1_000), 20);
    }
}

/// Changes a byte in each KiB of all tables in a folder. Returns how many.
fn damage_tables(folder: &std::path::Path) -> usize {
    let mut damaged = 0;
    for entry in std::fs::read_dir(folder).unwrap().map(Result::unwrap) {
        if entry.path().is_dir() {
            damaged += damage_tables(&entry.path());
        } else if entry.path().extension().is_some_and(|extension| extension == "sst") {
            let mut bytes = std::fs::read(entry.path()).unwrap();
            bytes.iter_mut().step_by(1024).skip(1).for_each(|byte| *byte ^= 1);
            damaged += bytes.len() / 1024;
            // In place, as a disk does it.
            let file = std::fs::OpenOptions::new().write(true).open(entry.path()).unwrap();
            std::os::unix::fs::FileExt::write_all_at(&file, &bytes, 0).unwrap();
        }
    }
    damaged
}

#[test]
fn a_node_whose_data_is_damaged_is_refilled_by_the_others() {
    let mut cluster = Cluster::start(3, &["--memory", "8M"]);
    cluster.wait_whole();
    fill(&mut cluster[0].client(), 40_000);
    cluster.wait_agreed(FILLED_WITHIN);
    assert!(damage_tables(&cluster[2].data) > 1_000);
    until(FILLED_WITHIN, "it notices", || {
        assert_eq!(count_there(&mut cluster[2].client(), 40_000), 800, "the others answer");
        let log = cluster[2].log();
        if log.contains("is damaged: it is thrown away") { Ok(()) } else { Err(log) }
    });
    until(FILLED_WITHIN, "it is ready", || match http::get(cluster[2].admin, "/readyz") {
        Ok(answer) if answer.status == 200 => Ok(()),
        other => Err(format!("{other:?}")),
    });
    until(FILLED_WITHIN, "it knows that the damage is gone", || {
        let status =
            http::get(cluster[2].admin, "/status?local=1").map_err(|error| error.to_string())?.text();
        if status.contains(r#""damaged":false"#) { Ok(()) } else { Err(cluster[2].log()) }
    });
    assert_eq!(cluster[2].log().matches("it is thrown away").count(), 1, "{}", cluster[2].log());
    cluster.wait_agreed(FILLED_WITHIN);
    // Every node must know that the refill has ended.
    cluster.wait_whole();
    cluster[0].kill();
    assert_eq!(count_there(&mut cluster[2].client(), 40_000), 800);
    // A start meets nothing of the damage.
    cluster[2].kill();
    cluster.spawn(2);
    cluster.spawn(0);
    cluster.wait_whole();
}

/// Each node announces 127.0.0.2, where only its peer port listens.
#[test]
fn a_damaged_node_is_refilled_although_no_member_reaches_the_admin_port_of_another() {
    let flags = ["--memory", "8M", "--partitions", "64", "--advertise", "127.0.0.2"];
    let cluster = Cluster::empty().start_with(3, &flags, |node| node.peer.set_ip([127, 0, 0, 2].into()));
    let local = || http::get(cluster[2].admin, "/status?local=1").unwrap().text();
    let status = Status::of(&cluster[2].url()).unwrap();
    assert!(status.agreement().is_err(), "the other members' admin ports have answered");
    cluster[0].client().set_keys(6_000, &"v".repeat(1_000)).unwrap();
    until_true(FILLED_WITHIN, "a table is written", || damage_tables(&cluster[2].data) > 0);
    until_true(FILLED_WITHIN, "it is refilled", || {
        assert_eq!(count_there(&mut cluster[2].client(), 6_000), 120);
        cluster[2].log().contains("is damaged: it is thrown away") && local().contains(r#""damaged":false"#)
    });
}

#[test]
fn the_others_go_on_without_a_node_that_is_away_for_long_and_refill_it() {
    let mut cluster = Cluster::start(4, &["--away-max", "4s"]);
    cluster.wait_whole();
    fill(&mut cluster[0].client(), 2_000);
    cluster[3].kill();
    let mut client = cluster[0].client();
    for key in 0..2_000 {
        client.push(&[b"DEL", format!("k{key}").as_bytes()]);
    }
    client.flush().unwrap();
    (0..2_000).for_each(|_| assert_eq!(client.receive().unwrap(), Reply::Integer(1)));
    until(FILLED_WITHIN, "nothing dead stays because of it", || {
        let output = kvorum(&["status", "--admin", &cluster[0].url()]);
        let tombstones: f64 = cluster.nodes[..3].iter().map(|node| node.metric("kvorum_tombstones")).sum();
        let text = String::from_utf8_lossy(&output.stdout).into_owned();
        let is_done = tombstones == 0.0 && text.contains("refilled when it is back");
        if is_done { Ok(()) } else { Err(format!("{tombstones} tombstones; {text}")) }
    });
    cluster.spawn(3);
    cluster.wait_whole();
    cluster.wait_agreed(FILLED_WITHIN);
    assert!(cluster[3].log().contains("was away for longer"), "{}", cluster[3].log());
    assert_eq!(count_there(&mut cluster[3].client(), 2_000), 0, "nothing comes back");
}

#[test]
fn a_node_that_holds_the_data_founds_the_cluster_anew() {
    let mut cluster = Cluster::start(3, &[]);
    cluster.wait_whole();
    cluster.wait_agreed(FILLED_WITHIN);
    fill(&mut cluster[0].client(), 5_000);
    cluster.wait_agreed(FILLED_WITHIN);
    // Two of three disks are gone at once: the last voter can take nobody back.
    let data = cluster[2].data.display().to_string();
    let running = kvorum(&["recover", "--data", &data, "--yes"]);
    assert!(complaint(&running).contains("another server runs on"), "{}", complaint(&running));
    for index in 0..3 {
        cluster[index].kill();
    }
    for index in 0..2 {
        std::fs::remove_dir_all(&cluster[index].data).unwrap();
    }
    let asked = kvorum(&["recover", "--data", &data]);
    assert_eq!(asked.status.code(), Some(1));
    for words in
        ["n3 holds 1024 of 1024 partitions", "members no more: n1, n2", "Nothing was changed", "--yes"]
    {
        assert!(complaint(&asked).contains(words), "it should say '{words}': {}", complaint(&asked));
    }
    let done = kvorum(&["recover", "--data", &data, "--yes"]);
    assert!(done.status.success(), "{}", complaint(&done));
    let seed = cluster[2].peer.to_string();
    assert!(String::from_utf8_lossy(&done.stdout).contains(&format!("--join {seed}")));
    // The line that it always had.
    cluster[2].spawn(&["--join", "127.0.0.1:1"]);
    cluster[2].wait_ready();
    assert_eq!(count_there(&mut cluster[2].client(), 5_000), 100);
    for index in 0..2 {
        cluster[index].spawn(&["--join", &seed]);
    }
    until(FILLED_WITHIN, "all three hold everything", || {
        let status = Status::of(&cluster[2].url())?;
        let is_whole = status.nodes.len() == 3 && status.moving == 0;
        let has_owners = status.partitions.iter().all(|partition| partition.owners.len() == 3);
        if is_whole && has_owners { Ok(()) } else { Err(format!("{} moving", status.moving)) }
    });
    cluster.wait_agreed(FILLED_WITHIN);
    cluster[2].kill();
    until(PATIENCE, "the others serve without it", || {
        match cluster[0].client().ask(&["GET", "k0"]).map_err(|error| error.to_string())? {
            Reply::Bulk(_) => Ok(()),
            other => Err(format!("{other:?}")),
        }
    });
    assert_eq!(count_there(&mut cluster[0].client(), 5_000), 100);
}

#[test]
fn what_is_no_data_folder_founds_nothing_and_is_left_alone() {
    let dir = tempfile::tempdir().unwrap();
    let missing = dir.path().join("missing");
    for path in [&missing, &dir.path().to_path_buf()] {
        let said = kvorum(&["recover", "--data", &path.display().to_string(), "--yes"]);
        assert_eq!(said.status.code(), Some(1));
        assert!(complaint(&said).contains("is no data folder of a node"), "{}", complaint(&said));
    }
    assert!(!missing.exists() && std::fs::read_dir(dir.path()).unwrap().next().is_none());
}
