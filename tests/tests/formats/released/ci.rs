//! Folders with a state, or a conversion, that the quick ones lack.

use super::{Folders, opens_whole_after_starts_that_were_killed, opens_whole_and_goes_on};

released! {
    format_0_newborn: 0 "newborn",
    format_0_one_shard: 0 "one-shard",
    format_0_sixteen_shards_memory: 0 "sixteen-shards-memory",
    format_0_late_member_killed: 0 "late-member-killed",
    format_1_newborn: 1 "newborn",
    format_1_two_shards_killed: 1 "two-shards-killed",
    format_1_strong_tables: 1 "strong-tables",
    format_1_strong_killed: 1 "strong-killed",
    format_1_members_left: 1 "members-left",
    format_2_checkpoint_killed: 2 "checkpoint-killed",
    format_2_collections: 2 "collections",
    format_2_lagging_owner: 2 "lagging-owner",
    format_2_stopped_during_move: 2 "stopped-during-move",
    format_3_ring_structures: 3 "ring-structures",
    format_3_killed_during_copy: 3 "killed-during-copy",
    format_4_newborn: 4 "newborn",
    format_4_two_shards_killed: 4 "two-shards-killed",
    format_4_checkpoint_killed: 4 "checkpoint-killed",
    format_4_three_members: 4 "three-members",
    format_4_hints_only: 4 "hints-only",
    format_4_killed_during_copy: 4 "killed-during-copy",
    format_4_long_strings: 4 "long-strings",
    format_4_kept_steps: 4 "kept-steps",
    format_4_hash_ring: 4 "hash-ring",
}
