//! Requests while owners are away. A read returns the value or says that it cannot tell, and never that an existing key
//! is absent.

use kvorum_tests::cluster::Cluster;
use kvorum_tests::resp::Reply;
use rustix::process::Signal;

/// Not done, for owners are away.
fn is_refused(reply: &Reply) -> bool {
    ["CLUSTERDOWN", "NOQUORUM"].iter().any(|code| reply.error().starts_with(code))
}

#[test]
fn with_two_of_five_nodes_dead_no_read_says_that_a_key_is_not_there() {
    let mut cluster = Cluster::start(5, &[]);
    let keys: Vec<String> = (0..400).map(|number| format!("key:{number}")).collect();
    let mut client = cluster[0].client();
    for key in &keys {
        let written = client.ask(&["KV.PUT", key, "v", "W", "3"]).unwrap();
        assert_eq!(written.field("acks").and_then(Reply::integer), Some(3), "{written:?}");
    }
    cluster[3].kill();
    cluster[4].kill();
    let mut found = 0;
    for node in &cluster.nodes[..3] {
        let mut client = node.client();
        for key in &keys {
            for (command, wanted) in [("GET", Reply::bulk("v")), ("EXISTS", Reply::Integer(1))] {
                let reply = client.ask(&[command, key]).unwrap();
                let is_known = reply == wanted;
                assert!(is_known || is_refused(&reply), "{command} {key} through {}: {reply:?}", node.name);
                found += u32::from(is_known);
            }
        }
    }
    assert!(found > 0, "where an owner is left it answers");
    // Nobody can list partitions of which two owners are gone.
    let listed = client.ask(&["KEYS", "*"]).unwrap();
    assert!(is_refused(&listed), "{listed:?}");
}

/// The requests must arrive before the failure detector declares the paused nodes down.
#[test]
fn a_request_that_waits_in_vain_says_whether_it_was_done_on_a_quiet_machine() {
    let cluster = Cluster::start(3, &[]);
    let mut client = cluster[0].client();
    assert_eq!(client.ask(&["SET", "k", "v"]).unwrap(), Reply::ok());
    assert_eq!(client.ask(&["CONFIG", "SET", "request-time", "300"]).unwrap(), Reply::ok());
    for node in &cluster.nodes[1..] {
        node.signal(Signal::STOP);
    }
    let read = client.ask(&["GET", "k"]).unwrap();
    assert!(read.error().starts_with("NOQUORUM"), "{read:?}");
    let written = client.ask(&["SET", "k", "w"]).unwrap();
    assert!(written.error().starts_with("INDOUBT"), "{written:?}");
    for node in &cluster.nodes[1..] {
        node.signal(Signal::CONT);
    }
    assert!(cluster[0].metric("kvorum_replies_refused_total{code=\"NOQUORUM\"}") >= 1.0);
}
