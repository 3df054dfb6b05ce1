//! Cases that repeat one of the other tier, with another dead member or another format.
//!
//! Tier: long

use super::{Folders, serves_without};

without! {
    an_owner_that_lags_serves_nothing_old_without_n2: 2 "lagging-owner" 1,
    a_member_that_was_killed_first_serves_nothing_old_without_n1: 2 "strong-members-killed" 0,
    accepted_steps_count_without_n1: 2 "killed-under-load" 0,
    accepted_steps_count_without_n2: 2 "killed-under-load" 1,
    accepted_steps_count_without_n3: 2 "killed-under-load" 2,
    a_move_of_format_2_loses_nothing_without_an_old_owner: 2 "stopped-during-move" 0,
    a_move_of_format_2_loses_nothing_without_the_new_owner: 2 "stopped-during-move" 3,
    a_half_upgraded_cluster_serves_without_an_upgraded_member: 2 "half-upgraded" 1,
    an_import_goes_on_without_n2: 2 "killed-during-import" 1,
    a_member_of_one_redis_that_lags_serves_nothing_old_without_n1: 3 "redis-members-killed" 0,
    a_large_step_is_whole_without_n1: 3 "members-killed-during-large-step" 0,
    a_member_of_one_redis_that_lags_serves_nothing_old_without_n2: 3 "redis-members-killed" 1,
    a_copy_goes_on_without_n2: 3 "killed-during-copy" 1,
    a_large_step_is_whole_without_n2: 3 "members-killed-during-large-step" 1,
    a_member_of_format_3_that_lags_serves_nothing_old_without_n1: 3 "strong-members-killed" 0,
    accepted_steps_of_format_3_count_without_n1: 3 "killed-under-load" 0,
    accepted_steps_of_format_3_count_without_n2: 3 "killed-under-load" 1,
    accepted_steps_of_format_3_count_without_n3: 3 "killed-under-load" 2,
    a_move_of_format_3_loses_nothing_without_an_old_owner: 3 "stopped-during-move" 0,
    a_move_of_format_3_loses_nothing_without_the_new_owner: 3 "stopped-during-move" 3,
    a_member_of_format_4_that_lags_serves_nothing_old_without_n1: 4 "strong-members-killed" 0,
    a_member_of_one_redis_of_format_4_serves_nothing_old_without_n1: 4 "redis-members-killed" 0,
    a_member_of_one_redis_of_format_4_serves_nothing_old_without_n2: 4 "redis-members-killed" 1,
    kept_steps_and_a_flush_reach_an_owner_without_n2: 4 "kept-steps" 1,
    a_copy_of_format_4_goes_on_without_n2: 4 "killed-during-copy" 1,
    a_large_step_of_format_4_is_whole_without_n2: 4 "members-killed-during-large-step" 1,
    a_move_of_format_4_loses_nothing_without_an_old_owner: 4 "stopped-during-move" 0,
    a_move_of_format_4_loses_nothing_without_its_learner: 4 "stopped-during-move" 3,
    a_move_during_an_upgrade_loses_nothing_without_the_new_owner: 4 "half-upgraded-during-move" 3,
}
