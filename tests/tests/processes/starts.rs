//! Starts: what a node answers before it serves, an interrupted start, and a first node that has lost its disk.

use kvorum_tests::cluster::Cluster;
use kvorum_tests::disks::lose_disk;
use kvorum_tests::http;
use kvorum_tests::node::{Node, PATIENCE, complaint};
use kvorum_tests::resp::{Client, Reply};
use kvorum_tests::wait::until;

/// The questions must arrive within the second in which a first start listens for an older cluster.
#[test]
fn who_asks_a_new_node_at_once_is_answered_as_soon_as_it_serves_on_a_quiet_machine() {
    let dir = tempfile::tempdir().unwrap();
    let mut node = Node::new(dir.path(), "n1", &["--n", "1", "--r", "1", "--w", "1"]);
    // A first start listens for a moment, so there is time to ask.
    node.spawn(&["--bootstrap"]);
    let connected = || Client::connect(node.listen, PATIENCE).map_err(|error| error.to_string());
    let (mut client, _) = until(PATIENCE, "the port for clients answers", connected);
    client.push(&[b"CLIENT", b"SETNAME", b"early"]);
    client.push(&[b"SET", b"k", b"v"]);
    client.flush().unwrap();
    // Half a command is sent before the node serves, the rest after it.
    client.send_raw(b"*2\r\n$4\r\nEC").unwrap();
    let live = http::get(node.admin, "/livez").unwrap();
    let ready = http::get(node.admin, "/readyz").unwrap();
    assert_eq!((live.status, ready.status), (200, 503), "{}", ready.text());
    let status = http::get(node.admin, "/status").unwrap();
    assert_eq!(status.status, 200, "{}", status.text());
    assert_eq!((client.receive().unwrap(), client.receive().unwrap()), (Reply::ok(), Reply::ok()));
    node.wait_ready();
    client.send_raw(b"HO\r\n$2\r\nhi\r\n").unwrap();
    assert_eq!(client.receive().unwrap(), Reply::bulk("hi"));
    let line = client.ask(&["CLIENT", "LIST"]).unwrap().text().unwrap();
    assert!(line.contains("name=early"), "what it said of itself is forgotten: {line}");
}

#[test]
fn a_start_can_be_ended_before_it_is_done() {
    let dir = tempfile::tempdir().unwrap();
    let mut node = Node::new(dir.path(), "n1", &[]);
    node.spawn(&["--bootstrap"]);
    until(PATIENCE, "it lives", || http::get(node.admin, "/livez").map_err(|error| error.to_string()));
    let (status, _) = node.terminate();
    assert!(status.success(), "{status}");
    node.spawn(&["--bootstrap"]);
    node.wait_ready();
}

/// The other members must connect within the second in which a first start listens for them.
#[test]
fn a_first_node_without_its_disk_hears_its_old_cluster_and_begins_no_new_one_on_a_quiet_machine() {
    let mut cluster = Cluster::start(3, &[]);
    cluster.wait_whole();
    cluster.wait_agreed(PATIENCE);
    assert_eq!(cluster[0].client().ask(&["SET", "k", "v"]).unwrap(), Reply::ok());
    lose_disk(&mut cluster[0]);
    let output = cluster[0].refused(&["--bootstrap"]);
    let said = complaint(&output);
    assert_eq!(output.status.code(), Some(1), "{said}");
    for words in ["member of one that lives", "nothing was written", "--join", "mount"] {
        assert!(said.contains(words), "it should say '{words}':\n{said}");
    }
    assert!(!cluster[0].data.exists());
    // As it says.
    let seed = cluster[1].peer.to_string();
    cluster[0].spawn(&["--join", &seed]);
    cluster[0].wait_ready();
    assert_eq!(cluster[0].client().ask(&["GET", "k"]).unwrap(), Reply::bulk("v"));
}

#[test]
fn a_folder_whose_data_is_missing_begins_no_new_cluster() {
    let mut cluster = Cluster::start(1, &["--n", "1", "--r", "1", "--w", "1"]);
    assert_eq!(cluster[0].client().ask(&["SET", "k", "v"]).unwrap(), Reply::ok());
    cluster[0].terminate();
    let (shard, away) = (cluster[0].data.join("shard-0"), cluster[0].data.with_extension("away"));
    std::fs::rename(&shard, &away).unwrap();
    let said = complaint(&cluster[0].refused(&["--bootstrap"]));
    assert!(said.contains("shard-0 is missing") && said.contains("nothing was changed"), "{said}");
    std::fs::rename(&away, &shard).unwrap();
    cluster[0].spawn(&["--bootstrap"]);
    cluster[0].wait_ready();
    assert_eq!(cluster[0].client().ask(&["GET", "k"]).unwrap(), Reply::bulk("v"));
}
