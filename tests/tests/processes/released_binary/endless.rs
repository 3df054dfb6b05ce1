//! An endless script at the default `--transaction-time`, which is four times that of the last release.
//!
//! Tier: long

use super::{FORMER, start_released, start_upgraded};
use crate::journals::converse;
use crate::long_work::{LONG, assert_endless_script_ends};
use kvorum_tests::cluster::Cluster;

fn upgrade(cluster: &mut Cluster, index: usize) {
    cluster[index].terminate();
    start_upgraded(cluster, index);
    cluster.wait_whole();
}

#[test]
fn an_endless_script_has_the_budget_of_its_node_under_a_leader_of_either_version() {
    let Some(mut cluster) = start_released(FORMER, 3, &["--mode", "redis"]) else { return };
    assert_eq!(cluster[0].client().ask(&["EVAL", LONG, "1", "first"]).unwrap().integer(), Some(1));
    let leader = cluster.nodes.iter().position(|node| node.metric("kvorum_step_jobs_total") > 0.0).unwrap();
    let [new, old] = [1, 2].map(|offset| (leader + offset) % 3);
    upgrade(&mut cluster, new);
    converse(&mut cluster[old].client(), "CONFIG GET transaction-time => [transaction-time 5000]");
    assert_endless_script_ends(&cluster, new, old);
    upgrade(&mut cluster, leader);
    assert_endless_script_ends(&cluster, new, old);
}
