//! Backups of released builds are verified and restored.

use kvorum_tests::command_line::done;
use kvorum_tests::folders::{Folders, Group, Kind, Row, ask};
use kvorum_tests::resp::Reply;

#[test]
fn a_backup_of_format_1_becomes_a_cluster_that_holds_all_of_it() {
    becomes_a_cluster(Folders::named(1, "backups/three-members"));
}

#[test]
fn a_backup_of_strings_by_format_2_becomes_a_cluster_that_holds_all_of_it() {
    becomes_a_cluster(Folders::named(2, "backups/three-members"));
}

#[test]
fn a_backup_of_format_2_becomes_a_cluster_that_holds_all_of_it() {
    becomes_a_cluster(Folders::named(2, "backups/collections"));
}

#[test]
fn a_stream_of_format_2_becomes_a_cluster_that_holds_all_of_it() {
    becomes_a_cluster(Folders::named(2, "backups/collections-stream"));
}

#[test]
fn a_backup_of_format_2_fills_a_running_cluster() {
    fills_a_running_cluster(Folders::named(2, "backups/collections"));
}

#[test]
fn a_stream_of_format_2_fills_a_running_cluster() {
    fills_a_running_cluster(Folders::named(2, "backups/collections-stream"));
}

#[test]
fn a_backup_of_format_3_becomes_a_cluster_that_holds_all_of_it() {
    becomes_a_cluster(Folders::named(3, "backups/ring-structures"));
}

#[test]
fn a_backup_of_format_3_fills_a_running_cluster() {
    fills_a_running_cluster(Folders::named(3, "backups/ring-structures"));
}

#[test]
fn a_stream_of_one_redis_becomes_a_cluster_that_holds_all_of_it() {
    becomes_a_cluster(Folders::named(3, "backups/redis-stream"));
}

#[test]
fn a_stream_of_one_redis_fills_a_running_cluster() {
    fills_a_running_cluster(Folders::named(3, "backups/redis-stream"));
}

#[test]
fn a_backup_of_format_3_with_users_becomes_a_cluster_that_holds_all_of_it() {
    becomes_a_cluster(Folders::named(3, "backups/collections"));
}

#[test]
fn a_backup_of_format_3_with_users_fills_a_running_cluster() {
    fills_a_running_cluster(Folders::named(3, "backups/collections"));
}

#[test]
fn a_backup_of_format_4_becomes_a_cluster_that_holds_all_of_it() {
    becomes_a_cluster(Folders::named(4, "backups/ring-structures"));
}

#[test]
fn a_backup_of_format_4_fills_a_running_cluster() {
    fills_a_running_cluster(Folders::named(4, "backups/ring-structures"));
}

#[test]
fn a_stream_of_format_4_becomes_a_cluster_that_holds_all_of_it() {
    becomes_a_cluster(Folders::named(4, "backups/redis-stream"));
}

#[test]
fn a_stream_of_format_4_fills_a_running_cluster() {
    fills_a_running_cluster(Folders::named(4, "backups/redis-stream"));
}

#[test]
fn a_backup_of_format_4_with_users_becomes_a_cluster_that_holds_all_of_it() {
    becomes_a_cluster(Folders::named(4, "backups/collections"));
}

#[test]
fn a_backup_of_format_4_with_users_fills_a_running_cluster() {
    fills_a_running_cluster(Folders::named(4, "backups/collections"));
}

#[test]
fn a_backup_of_a_hash_ring_becomes_a_cluster_that_holds_all_of_it() {
    becomes_a_cluster(Folders::named(4, "backups/hash-ring"));
}

#[test]
fn a_backup_of_a_hash_ring_fills_a_running_cluster() {
    fills_a_running_cluster(Folders::named(4, "backups/hash-ring"));
}

#[test]
fn a_backup_of_format_5_becomes_a_cluster_that_holds_all_of_it() {
    becomes_a_cluster(Folders::named(5, "backups/ring-structures"));
}

#[test]
fn a_backup_of_format_5_fills_a_running_cluster() {
    fills_a_running_cluster(Folders::named(5, "backups/ring-structures"));
}

#[test]
fn a_stream_of_format_5_becomes_a_cluster_that_holds_all_of_it() {
    becomes_a_cluster(Folders::named(5, "backups/redis-stream"));
}

#[test]
fn a_stream_of_format_5_fills_a_running_cluster() {
    fills_a_running_cluster(Folders::named(5, "backups/redis-stream"));
}

#[test]
fn a_backup_of_format_5_with_users_becomes_a_cluster_that_holds_all_of_it() {
    becomes_a_cluster(Folders::named(5, "backups/collections"));
}

#[test]
fn a_backup_of_format_5_with_users_fills_a_running_cluster() {
    fills_a_running_cluster(Folders::named(5, "backups/collections"));
}

#[test]
fn a_backup_of_a_hash_ring_of_format_5_becomes_a_cluster_that_holds_all_of_it() {
    becomes_a_cluster(Folders::named(5, "backups/hash-ring"));
}

#[test]
fn a_backup_of_a_hash_ring_of_format_5_fills_a_running_cluster() {
    fills_a_running_cluster(Folders::named(5, "backups/hash-ring"));
}

#[test]
fn a_backup_with_libraries_and_a_sharded_database_becomes_a_cluster_that_holds_all_of_it() {
    becomes_a_cluster(Folders::named(5, "backups/sharded"));
}

#[test]
fn a_backup_with_libraries_and_a_sharded_database_fills_a_running_cluster() {
    fills_a_running_cluster(Folders::named(5, "backups/sharded"));
}

fn fills_a_running_cluster(mut folders: Folders) {
    let mut node = folders.node("first");
    let mode = if folders.held.about.is_standalone { "redis" } else { "available" };
    node.spawn(&["--bootstrap", "--partitions", "128", "--mode", mode]);
    node.wait_ready();
    // A restore leaves a single database single.
    for sharded in folders.held.keyspaces.iter().filter(|it| mode == "redis" && !it.is_single) {
        done(&["keyspace", "shard", &sharded.id.to_string(), "--yes", "--admin", &node.url()]);
    }
    done(&["restore", folders.folder("backup").to_str().unwrap(), "--into-cluster", "--admin", &node.url()]);
    // The cluster keeps its notifications and placement.
    folders.held.about.events.clear();
    folders.held.about.tokens = None;
    folders.nodes.push(node);
    folders.check();
    folders.go_on();
}

/// Streams take a consumer group, which delivers their first entries.
fn add_groups(folders: &mut Folders) {
    for keyspace in folders.held.rows.keys().copied().collect::<Vec<_>>() {
        let client = &mut folders.held.client(&folders.nodes[0], keyspace);
        for row in folders.held.rows.get_mut(&keyspace).unwrap() {
            let stream = match row {
                Row::Collection(it) if it.kind == Kind::Stream && it.ends_at_ms.is_none() => it,
                _ => continue,
            };
            let key = stream.key.bytes();
            assert_eq!(ask(client, &[b"XGROUP", b"CREATE", &key, b"g", b"0"]), Reply::ok());
            let [_, history] = [b">", b"0"].map(|id| {
                ask(client, &[b"XREADGROUP", b"GROUP", b"g", b"c", b"COUNT", b"9", b"STREAMS", &key, id])
            });
            assert_eq!(
                history.items()[0].items()[1],
                ask(client, &[b"XRANGE", &key, b"-", b"+", b"COUNT", b"9"])
            );
            stream.groups = Group::all_of(client, &key);
        }
    }
}

fn becomes_a_cluster(mut folders: Folders) {
    let (backup, data) = (folders.folder("backup"), folders.folder("first"));
    let backup = backup.to_str().unwrap();
    done(&["backup", "verify", backup]);
    done(&["restore", backup, "--data", data.to_str().unwrap(), "--shards", "2"]);
    folders.nodes.push(folders.node("first"));
    folders.open();
    add_groups(&mut folders);

    let mut second = folders.node("second");
    // A closed cluster admits a node only with an administrator's password.
    second
        .variables
        .extend(folders.held.about.login.clone().map(|(_, password)| ("KVORUM_PASSWORD", password)));
    second.spawn(&["--join", &folders.nodes[0].peer.to_string()]);
    folders.nodes.push(second);
    folders.held.wait_whole(&mut folders.nodes);
    folders.go_on();
}
