//! Cases that repeat one of the other tier, with another dead member or a later format.
//!
//! Tier: long

use super::{Folders, serves_without};

without! {
    a_member_of_one_redis_that_lags_serves_nothing_old_without_n2: 3 "redis-members-killed" 1,
    a_copy_goes_on_without_n2: 3 "killed-during-copy" 1,
    a_large_step_is_whole_without_n2: 3 "members-killed-during-large-step" 1,
    a_member_of_format_3_that_lags_serves_nothing_old_without_n1: 3 "strong-members-killed" 0,
    accepted_steps_of_format_3_count_without_n1: 3 "killed-under-load" 0,
    accepted_steps_of_format_3_count_without_n2: 3 "killed-under-load" 1,
    accepted_steps_of_format_3_count_without_n3: 3 "killed-under-load" 2,
    a_move_of_format_3_loses_nothing_without_an_old_owner: 3 "stopped-during-move" 0,
    a_move_of_format_3_loses_nothing_without_the_new_owner: 3 "stopped-during-move" 3,
}
