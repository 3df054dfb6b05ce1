//! Ranges and scripts on cold records wait for the disk beside other requests, not on the shard's thread.

use super::batches::{ask, call};
use super::world::World;
use crate::data::{Op, Reply};
use crate::sim::audit_script;
use alloc::{format, string::String};

/// Returns a world with large collections and a bank, all in tables. With `is_cold` no cache has them.
fn filled(member_count: u16, is_cold: bool) -> World {
    let mut world = World::strong(member_count, member_count as u8);
    let words = |each: fn(u32) -> String| (0..2_000).map(each).collect::<String>();
    let (members, pairs) = (words(|at| format!(" member{at}")), words(|at| format!(" {at} member{at}")));
    for line in [
        format!("rpush list{members}"),
        format!("sadd set{members}"),
        format!("zadd board{pairs}"),
        format!("hset hash{pairs}"),
        format!("mset {{b0}}9 {} {{b0}}0 1 {{b0}}1 2", "x".repeat(9_000)),
    ] {
        assert!(ask(&mut world, 0, call(&line)).0.response().is_some_and(|it| it.as_error().is_none()));
    }
    (0..member_count).for_each(|member| world.context(member).store.compact());
    world.run(2_000);
    for member in (0..member_count).filter(|_| is_cold) {
        world.restart_on(member, world.snapshot(member));
    }
    world.run(2_000);
    world
}

fn answer(world: &mut World, op: Op) -> String {
    let Reply::Ran(responses) = ask(world, 0, op).0 else { panic!("it has not run") };
    format!("{responses:?}")
}

#[test]
fn cold_ranges_and_scripts_are_read_ahead_and_answer_as_warm_ones_do() {
    let lines = [
        "lrange list 700 702",
        "zrange board 1000 1002",
        "zrank board member1500",
        "hscan hash 0",
        "smembers set",
        "zpopmin board 3",
        "zadd board 5 member1900",
        "ltrim list 600 -1",
    ];
    for member_count in [1, 3] {
        for (name, op) in
            lines.map(|line| (line, call(line))).into_iter().chain([("a script", audit_script(0))])
        {
            let mut cold = filled(member_count, true);
            assert_eq!(answer(&mut cold, op.clone()), answer(&mut filled(member_count, false), op), "{name}");
            let waits: u64 =
                (0..member_count).map(|member| cold.context(member).counters.reads_in_place).sum();
            assert_eq!(waits, 0, "{name} among {member_count}");
        }
    }
}
