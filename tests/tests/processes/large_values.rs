//! Values of several megabytes, many at once: memory stays bounded, and no acknowledged one is lost.

use kvorum_tests::cluster::Cluster;
use kvorum_tests::load::{Load, Plan};
use kvorum_tests::node::Node;
use kvorum_tests::resp::Reply;
use std::net::SocketAddr;

/// A value must reach its owners within its time-out, which has 100 ms for each MiB. Else it is sent again, and waits
/// behind itself.
#[test]
fn clients_that_write_large_values_at_once_do_not_fill_the_memory_on_a_quiet_machine() {
    let cluster = Cluster::start(3, &["--memory", "256M"]);
    let nodes: Vec<SocketAddr> = cluster.nodes.iter().map(|node| node.listen).collect();
    // First what a node has in memory after a while: records in use.
    let (mut client, value) = (cluster[0].client(), vec![b'.'; 1_000]);
    for page in 0..100 {
        for number in 0..1_000 {
            client.push(&[b"SET", format!("small:{page}:{number}").as_bytes(), &value]);
        }
        client.flush().unwrap();
        for _ in 0..1_000 {
            assert_eq!(client.receive().unwrap(), Reply::ok());
        }
    }
    let before: Vec<u64> = cluster.nodes.iter().map(Node::peak_mib).collect();

    let plan = Plan { connections: 3, keys: 3, value_bytes: 8 << 20, ..Plan::through(&nodes) };
    let large = Load::start(&plan);
    large.wait_acked(40);
    let large = large.finish();
    let after: Vec<u64> = cluster.nodes.iter().map(Node::peak_mib).collect();
    println!("large: {}; memory before {before:?} MiB, after {after:?} MiB", large.line());
    // Records in use give way to what is written. Buffers that the allocator keeps for a while come on top.
    assert!(after.iter().all(|mib| *mib <= 512), "--memory 256M, and {after:?} MiB were taken");
    large.assert_kept(nodes[0]);
}
