//! A cluster in three zones outlives any one of them.

use crate::last_copies::{expect, node_command, set, start, wait_down, wait_logged};
use kvorum_tests::node::PATIENCE;
use kvorum_tests::resp::Reply;
use kvorum_tests::wait::until;

// Tier: long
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
