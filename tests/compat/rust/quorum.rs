//! `quorum`: whom to ask, and which votes are enough.

use crate::ring::{ids, view};
use crate::{fields, implements};
use kvorum_core::base::{MemberId, Members, PartitionId, Sabotage};
use kvorum_core::quorum::{Electorate, Plan, Purpose, Seat, Tally, Verdict, VoteSet};
use kvorum_core::ring::Liveness;

fields!(Plan { tally: Tally, vacant: Members, observers: Members });
fields!(Seat { owner: MemberId, holder: Option<MemberId>, voted: bool, refused: bool });
implements!(Plan, Tally, VoteSet, Electorate => Clone + Eq);

const PARTITION: PartitionId = PartitionId(0);

#[test]
fn a_fallback_votes_for_an_owner_that_is_down() {
    let mut view = view();
    view.liveness = vec![(MemberId(1), Liveness::Down)];
    assert_eq!(Plan::fallbacks(&view, PARTITION), ids([3, 4]));
    let plan: Plan = Plan::new(&view, PARTITION, 2, Purpose::Write, Sabotage::NONE).unwrap();
    assert_eq!(
        plan.holders()[..],
        [(MemberId(0), None), (MemberId(3), Some(MemberId(1))), (MemberId(2), None)]
    );
    assert_eq!(plan.another(&view, PARTITION), Some(MemberId(4)));

    let mut tally: Tally = plan.tally.clone();
    assert_eq!((tally.needed(), tally.possible(), tally.needed_of_each()[0]), (2_u8, 3_u8, 2_u8));
    tally.vote(MemberId(0), Sabotage::NONE);
    tally.vote(MemberId(0), Sabotage::NONE);
    assert_eq!(tally.verdict(), Verdict::Open);
    tally.vote(MemberId(3), Sabotage::NONE);
    assert_eq!((tally.verdict(), tally.hinted()), (Verdict::Met, 1_u8));
    assert_eq!(tally.voters()[..], ids([0, 3]));
    assert!(tally.has_voted(MemberId(3)) && !tally.is_holder(MemberId(1)));
    assert_eq!((tally.is_heard(), tally.owners_heard()), (false, (1_u8, 2_u8)));

    let mut again: Tally = plan.tally;
    assert_eq!(again.carry(&tally)[..], [(MemberId(0), MemberId(0)), (MemberId(3), MemberId(1))]);
    assert_eq!(again.verdict(), Verdict::Met);
}

#[test]
fn refusals_lose_a_quorum_until_somebody_stands_in() {
    let mut tally = Plan::new(&view(), PARTITION, 3, Purpose::Read, Sabotage::NONE).unwrap().tally;
    let set: &VoteSet = &tally.sets[0];
    let _: &[Seat] = &set.seats;
    assert_eq!(&VoteSet::new(set.seats.clone(), set.needed), set);
    let open: Members = tally.refuse(MemberId(2));
    assert_eq!((&open[..], tally.verdict()), (&ids([2])[..], Verdict::Lost));
    tally.stand_in(MemberId(2), MemberId(4));
    assert_eq!(tally.verdict(), Verdict::Open);
}

#[test]
fn a_majority_of_an_electorate_decides() {
    let electorate: Electorate = Electorate::of_partition(&view(), PARTITION).unwrap();
    assert_eq!(electorate, Electorate::new(ids([0, 1, 2])));
    assert_eq!(electorate.members().collect::<Vec<_>>(), ids([0, 1, 2]));
    assert!(electorate.contains(MemberId(2)) && !electorate.contains(MemberId(3)));
    assert!(electorate.counts(MemberId(2)));
    assert!(electorate.is_decided(|member| member != MemberId(0)));
    assert!(!electorate.is_decided(|member| member == MemberId(0)));
    assert_eq!(electorate.within_reach(|member| member == MemberId(0)), (1_u8, 2_u8));
}
