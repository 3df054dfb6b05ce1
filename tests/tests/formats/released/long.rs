//! Folders that are costly to check, or that repeat a state of an earlier format.
//!
//! Tier: long

use super::{Folders, opens_whole_after_starts_that_were_killed, opens_whole_and_goes_on};

released! {
    format_3_newborn: 3 "newborn",
    format_3_two_shards_killed: 3 "two-shards-killed",
    format_3_checkpoint_killed: 3 "checkpoint-killed",
    format_3_three_members: 3 "three-members",
    format_3_hints_only: 3 "hints-only",
    format_3_strong_members_killed: 3 "strong-members-killed",
    format_3_members_left: 3 "members-left",
    format_3_collections: 3 "collections",
    format_3_killed_under_load: 3 "killed-under-load",
    format_3_stopped_during_move: 3 "stopped-during-move",
    format_3_upgraded: 3 "upgraded",
    format_3_redis_members_killed: 3 "redis-members-killed",
    format_3_members_killed_during_large_step: 3 "members-killed-during-large-step",
}
