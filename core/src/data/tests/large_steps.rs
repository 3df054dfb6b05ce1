//! An owner pauses while it stores a large step. That is no reason to replace a proposer, but a failure is.

use super::world::World;
use crate::base::{KeyspaceId, Micros};
use crate::data::{JournalId, Op, Reply};
use crate::message::Ballot;
use crate::value::{Call, Response};
use bytes::Bytes;

const VALUE_BYTES: usize = 12 << 20;

/// A `GETDEL` of a large value, whose step holds its answer.
struct Taking {
    world: World,
    id: JournalId,
    proposer: u16,
    request: u64,
}

impl Taking {
    /// Asks through that member, and runs until the proposer stores the step.
    fn until_proposer_pauses(at: u16) -> Taking {
        let (mut world, proposer) = (World::strong(4, 3), 0);
        let key = world.key_owned_by(proposer);
        let id = JournalId { partition: world.place(&key).0, keyspace: KeyspaceId(0) };
        world.ask(proposer, 0, Op::call(Call::of("set", &[key.as_bytes(), &value()])));
        world.run(3_000);
        (world.messages_per_ms, world.large_write_pause) = (2, Some(Micros::from_millis(1_000)));
        world.patience = Micros::from_secs(2);
        let request = world.ask(at, 0, Op::call(Call::of("getdel", &[key.as_bytes()])));
        let has_paused = (0..5_000).any(|_| {
            world.run(1);
            world.is_paused(proposer)
        });
        assert!(has_paused && world.reply(request).is_none());
        Taking { world, id, proposer, request }
    }

    fn greatest_ballot(&mut self) -> Option<Ballot> {
        (0..4).map(|member| self.world.context(member).store.journal(self.id).state.promised).max()
    }

    fn is_answered(&self) -> bool {
        self.world.reply(self.request).and_then(Reply::response) == Some(&Response::Value(value()))
    }
}

fn value() -> Bytes {
    alloc::vec![7; VALUE_BYTES].into()
}

#[test]
fn a_proposer_keeps_its_journal_while_it_stores_a_large_step_even_if_it_is_reported_down() {
    for at in 0..4 {
        let mut taking = Taking::until_proposer_pauses(at);
        let ballot = taking.greatest_ballot();
        assert_eq!(ballot.map(|ballot| ballot.member), Some(taking.proposer));
        taking.world.run(600);
        taking.world.set_up(taking.proposer, false);
        taking.world.run(390);
        taking.world.set_up(taking.proposer, true);
        taking.world.run(1_000);
        assert_eq!(taking.greatest_ballot(), ballot, "through {at}");
        assert!(taking.is_answered(), "through {at}");
    }
}

#[test]
fn another_owner_finishes_the_large_step_of_a_proposer_that_stays_away() {
    for at in 1..4 {
        let mut taking = Taking::until_proposer_pauses(at);
        taking.world.set_up(taking.proposer, false);
        taking.world.run(5_000);
        assert!(taking.is_answered(), "through {at}");
    }
}
