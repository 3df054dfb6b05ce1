//! Which of the clients that wait for a stream are woken.

use super::batches::{ask, call};
use super::world::World;
use crate::base::Micros;
use crate::data::{Op, Wait, Waiter};
use crate::value::Kind;
use alloc::{vec, vec::Vec};

/// The groups of eight clients.
const GROUPS: [Option<&str>; 8] =
    [Some("g"), Some("g"), Some("h"), None, Some("g"), Some("h"), None, Some("g")];

fn wait(client: usize, has_ended: bool) -> Op {
    let waiter = Waiter { since: Micros(client as u64), client: client as u64, part: 0 };
    let (group, patience) =
        (GROUPS[client].map(Into::into), Micros::from_secs(if has_ended { 0 } else { 60 }));
    Op::Wait(
        Wait { keys: vec!["s".into()], kind: Kind::Stream, group, passes_on: has_ended, waiter, patience }
            .into(),
    )
}

#[test]
fn an_entry_wakes_one_consumer_of_each_group_who_passes_on_and_the_end_of_a_group_wakes_all() {
    // One of the members is no owner.
    for at in 0..4 {
        let mut world = World::strong(4, 3);
        ask(&mut world, 0, call("xgroup|create create s g $ mkstream"));
        ask(&mut world, 0, call("xgroup|create create s h $"));
        let requests: Vec<u64> =
            (0..GROUPS.len()).map(|client| world.ask(at, 0, wait(client, false))).collect();
        let woken = |world: &mut World| {
            world.run(10);
            (0..GROUPS.len()).filter(|client| world.reply(requests[*client]).is_some()).collect::<Vec<_>>()
        };
        assert_eq!(woken(&mut world), [0; 0]);
        ask(&mut world, 0, call("xadd s 1-1 field value"));
        assert_eq!(woken(&mut world), [0, 2, 3, 6], "at {at}");
        world.ask(at, 0, wait(0, true));
        assert_eq!(woken(&mut world), [0, 1, 2, 3, 4, 6], "at {at}");
        ask(&mut world, 0, call("xgroup|destroy destroy s h"));
        assert_eq!(woken(&mut world).len(), GROUPS.len(), "at {at}");
    }
}
