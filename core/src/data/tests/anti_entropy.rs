//! Anti-entropy: owners that differ agree in the end, though no client reads the keys.

use super::world::{Sent, World, fill, is_done, neighbours};
use crate::base::MemberId;
use crate::message::{DataMessage, Reason};

/// Enough for the slowest comparison: a partition that just changed is left alone for a while, and peers take turns.
const A_WHILE: u64 = 12_000;

/// Whether a message is a client's write on its way to a replica, rather than repair.
fn is_of_client(sent: &Sent) -> bool {
    matches!(&sent.message, DataMessage::Write(write) if write.reason == Reason::Client)
}

#[test]
fn owners_that_differ_beyond_the_first_page_of_a_leaf_agree_in_the_end() {
    let mut world = World::with_keyspaces(3, 3, 2);
    let keys = neighbours(20);
    let (partition, _) = world.place(&keys[0]);
    fill(&mut world, 0, &keys[..9]);
    // From here on the third owner hears of nothing but comparisons and what they send.
    world.holds_back = |sent| sent.to == MemberId(2) && is_of_client(sent);
    fill(&mut world, 0, &keys[9..]);
    world.run(A_WHILE);
    assert_ne!(world.root(0, partition), 0);
    assert_eq!(world.root(2, partition), world.root(0, partition));
}

#[test]
fn each_owner_gives_what_the_other_lacks() {
    let mut world = World::new(3, 3);
    world.holds_back = |sent| sent.to == MemberId(2) && is_of_client(sent);
    assert!(is_done(&world.put(0, 0, "milk")));
    world.holds_back = |sent| sent.to == MemberId(0) && is_of_client(sent);
    assert!(is_done(&world.put(2, 0, "eggs")));
    let missing = |world: &mut World| (world.held(2, "milk").is_none(), world.held(0, "eggs").is_none());
    assert_eq!(missing(&mut world), (true, true));
    world.run(A_WHILE);
    assert_eq!(missing(&mut world), (false, false));
}

#[test]
fn owners_that_agree_send_no_sums() {
    let mut world = World::new(3, 3);
    assert!(is_done(&world.put(0, 0, "milk")) && is_done(&world.put(1, 0, "eggs")));
    world.holds_back = |sent| {
        let is_told =
            matches!(&sent.message, DataMessage::SumsTold { sums: Some(sums), .. } if !sums.is_empty());
        assert!(!is_told, "nothing differs");
        false
    };
    world.run(A_WHILE);
}

#[test]
fn an_owner_among_a_hundred_members_is_repaired_as_soon_as_among_three() {
    let mut world = World::new(100, 3);
    let key = world.key_owned_by(60);
    world.holds_back = |sent| sent.to == MemberId(62) && is_of_client(sent);
    assert!(is_done(&world.put(60, 0, &key)));
    assert_eq!(world.held(62, &key), None);
    world.run(A_WHILE);
    assert!(world.held(62, &key).is_some());
}
