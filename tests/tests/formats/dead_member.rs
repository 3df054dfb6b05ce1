//! Folders whose members differ serve all strong keys when one member stays dead, and that member catches up later.

use kvorum_tests::folders::Folders;

/// Each line names a test, its folders, and the index of the dead member.
macro_rules! without {
    ($($test:ident: $format:literal $name:literal $dead:literal,)*) => {
        $(#[test]
        fn $test() {
            serves_without(Folders::named($format, $name), $dead);
        })*
    };
}

mod long;

without! {
    // Every majority needs n3, which is behind.
    an_owner_that_lags_serves_nothing_old_without_n1: 2 "lagging-owner" 0,
    a_member_of_format_1_that_was_killed_first_serves_nothing_old_without_n2: 1 "strong-members-killed" 1,
    // The dead one may be the only one that has applied a step.
    accepted_steps_of_format_4_count_without_n1: 4 "killed-under-load" 0,
    accepted_steps_of_format_4_count_without_n2: 4 "killed-under-load" 1,
    accepted_steps_of_format_4_count_without_n3: 4 "killed-under-load" 2,
    a_move_of_format_1_loses_nothing_without_an_old_owner: 1 "stopped-during-move" 0,
    a_move_of_format_1_loses_nothing_without_the_new_owner: 1 "stopped-during-move" 3,
    a_move_on_a_hash_ring_loses_nothing_without_an_old_owner: 4 "hash-ring-learner-killed" 0,
    a_move_on_a_hash_ring_loses_nothing_without_its_learner: 4 "hash-ring-learner-killed" 3,
    // n3 has format 3, so the stored topology has peer protocol 5. Without n1, every majority needs n3.
    a_move_during_an_upgrade_loses_nothing_without_the_older_member: 4 "half-upgraded-during-move" 2,
    a_move_during_an_upgrade_loses_nothing_without_an_upgraded_member: 4 "half-upgraded-during-move" 0,
    // Every majority needs n1, which is behind.
    a_half_upgraded_cluster_serves_without_its_older_member: 2 "half-upgraded" 2,
    // Every majority needs n3, whose registers are behind.
    an_import_goes_on_without_n1: 2 "killed-during-import" 0,
    // Every majority needs n3, which is behind, or has only a part of a copy or of a step.
    kept_steps_and_a_flush_reach_an_owner_without_n1: 4 "kept-steps" 0,
    a_copy_goes_on_without_n1: 3 "killed-during-copy" 0,
    a_copy_of_format_4_goes_on_without_n1: 4 "killed-during-copy" 0,
    a_large_step_of_format_4_is_whole_without_n1: 4 "members-killed-during-large-step" 0,
    // Every majority needs n3, which is behind, and gets steps that list only their own requests.
    steps_of_format_5_reach_an_owner_without_n1: 5 "requests" 0,
    a_sharded_database_serves_without_a_member_of_a_lead_zone: 5 "sharded" 1,
    // n1 is the copier.
    an_interrupted_sharding_loses_nothing_without_n1: 5 "killed-while-sharding" 0,
    // n3 has format 4, so the stored topology has peer protocol 6.
    a_cluster_at_protocol_6_serves_without_its_older_member: 5 "upgraded-but-one" 2,
}

fn serves_without(mut folders: Folders, dead: usize) {
    let mut absent = folders.nodes.remove(dead);
    let (mut strong, all) = (folders.held.only_strong(), &mut folders.held);
    folders.nodes.iter_mut().for_each(|node| node.spawn(&[]));
    for node in &mut folders.nodes {
        node.wait_ready();
    }
    all.wait_switched(&folders.nodes);
    // The last member first: in most folders it is the one that is behind.
    folders.nodes.iter().rev().for_each(|node| strong.check(node));
    strong.change_all(&folders.nodes[0], "written without a member");
    strong.check(&folders.nodes[1]);

    all.rows.extend(strong.rows);
    all.libraries = strong.libraries;
    absent.spawn(&[]);
    folders.nodes.insert(dead, absent);
    all.wait_whole(&mut folders.nodes);
    all.wait_switched(&folders.nodes);
    all.check(&folders.nodes[dead]);
}
