//! A sharding that a released build has begun can be ended in both ways, and one that it has ended serves
//! cluster clients.

use kvorum_tests::cluster_port::wait_masters;
use kvorum_tests::command_line::done;
use kvorum_tests::conversation::play;
use kvorum_tests::folders::Folders;
use kvorum_tests::node::PATIENCE;
use kvorum_tests::problems::status;
use kvorum_tests::wait::until_true;

#[test]
fn an_interrupted_copy_is_made_again_and_ends_in_the_switch() {
    shard(Folders::named(5, "killed-while-sharding"));
}

#[test]
fn a_sharding_that_was_interrupted_in_its_pause_ends_in_the_switch() {
    shard(Folders::named(5, "killed-before-switch"));
}

/// The targets still hold keys that were changed or deleted after the attempt.
#[test]
fn a_stopped_sharding_ends_in_the_switch_and_brings_back_no_key() {
    shard(Folders::named(5, "sharding-stopped"));
}

#[test]
fn a_rehearsal_ends_in_the_switch() {
    shard(Folders::named(5, "sharded"));
}

#[test]
fn an_interrupted_sharding_is_cancelled() {
    let mut folders = Folders::named(5, "killed-while-sharding");
    end(&mut folders, "--cancel");
    folders.nodes.iter().for_each(|node| play(&mut node.client(), "SINTER a b"));
    folders.go_on();
}

#[test]
fn the_lead_zones_of_a_sharded_database_serve_cluster_clients() {
    let mut folders = Folders::named(5, "sharded");
    folders.open();
    // n1 is in no lead zone, so it is no master.
    wait_masters(&folders.nodes[1..]);
}

fn shard(mut folders: Folders) {
    let id = end(&mut folders, "--accept-changes");
    folders.held.keyspaces.iter_mut().filter(|it| it.id == id).for_each(|it| it.is_single = false);
    folders.check();
    folders.go_on();
}

/// Opens the folders, and ends their sharding by a command with this flag. Returns the number of the keyspace.
fn end(folders: &mut Folders, flag: &str) -> u8 {
    folders.open();
    let id = folders.held.about.sharding.take().unwrap().keyspace;
    play(&mut folders.held.client(&folders.nodes[0], id), "SINTER a b -> CROSSSLOT");
    done(&["keyspace", "shard", &id.to_string(), "--yes", flag, "--admin", &folders.nodes[0].url()]);
    for node in &folders.nodes {
        until_true(PATIENCE, "each node knows of the end", || status(node)["sharding"].is_null());
    }
    id
}
