//! The textbook's cases of Paxos, as scripts. `cluster.rs` has the stage on which they play.

mod cluster;

use super::Inherited;
use crate::base::{Bug, Epoch, MemberId, Random};
use crate::data::timing::UNCOMMITTED_MAX;
use crate::lsm::Purpose;
use crate::message::{Ballot, Decline, Head, JournalHistory, JournalMessage as Message, JournalPage};
use crate::message::{RefusedWhy, Step, StepId, Votes};
use alloc::{boxed::Box, vec, vec::Vec};
use bytes::Bytes;
use cluster::{BUG, Cluster, JOURNAL, Node, Sent, step};
use core::assert_matches;

const NOTHING: [&str; 0] = [];

fn ballot(round: u64) -> Ballot {
    Ballot { round, member: 1, nonce: 0 }
}

fn prepare(round: u64) -> Message {
    Message::Prepare { ballot: ballot(round), after: 0 }
}

fn accept(round: u64, step: &Step) -> Message {
    Message::Accept { ballot: ballot(round), step: step.clone(), is_recovered: false, truncate_to: 0 }
}

fn rejected(round: u64, promised: u64) -> Message {
    Message::Rejected { ballot: ballot(round), promised: ballot(promised) }
}

fn is_vote(answers: &[Message]) -> bool {
    matches!(answers.last(), Some(Message::Accepted { is_stored: true, .. }))
}

fn is_accept(sent: &Sent) -> bool {
    matches!(sent.packet.message, Message::Accept { .. })
}

fn is_accept_to_peer(sent: &Sent) -> bool {
    is_accept(sent) && sent.from != sent.to
}

fn is_commit(sent: &Sent) -> bool {
    matches!(sent.packet.message, Message::Commit { .. })
}

// --- the acceptor alone: node 0, with the test as node 1 ---

#[test]
fn an_acceptor_keeps_its_promise_across_a_restart() {
    let (mut cluster, a) = (Cluster::new(3, 3), step(ballot(4), StepId::default(), "a"));
    assert_matches!(cluster.ask(1, 0, prepare(5))[..], [Message::Promise(_)]);
    cluster.restart(0);
    assert_eq!(cluster.ask(1, 0, prepare(4)), [rejected(4, 5)]);
    assert_eq!(cluster.ask(1, 0, accept(4, &a)), [rejected(4, 5)]);
    assert!(is_vote(&cluster.ask(1, 0, accept(5, &a))));
}

#[test]
fn a_vote_is_a_promise_too_and_the_next_promise_reports_it() {
    let (mut cluster, a) = (Cluster::new(3, 3), step(ballot(5), StepId::default(), "a"));
    assert!(is_vote(&cluster.ask(1, 0, accept(5, &a))));
    cluster.restart(0);
    assert_eq!(cluster.ask(1, 0, prepare(4)), [rejected(4, 5)]);
    let [Message::Promise(votes)] = &cluster.ask(1, 0, prepare(6))[..] else { panic!("no promise") };
    assert_eq!((votes.promised, &votes.next), (ballot(6), &Some((ballot(5), a))));
}

#[test]
fn no_vote_leaves_before_the_disk_has_it() {
    for question in [prepare(5), accept(5, &step(ballot(5), StepId::default(), "a"))] {
        let mut cluster = Cluster::new(3, 3);
        cluster.act(0, |node| node.is_disk_stalled = true);
        assert_eq!(cluster.ask(1, 0, question.clone()), []);
        assert_eq!(cluster.ask(1, 0, question), [], "a repeated question waits too");
        cluster.act(0, |node| node.is_disk_stalled = false);
        assert_eq!(cluster.take_messages_to(1).len(), 2);
    }
}

#[test]
fn an_acceptor_keeps_a_step_behind_a_gap_when_it_accepts_a_later_one() {
    let mut cluster = Cluster::new(3, 3);
    let [b, d] =
        [(1, "b"), (3, "d")].map(|(index, word)| step(ballot(5), StepId { name: ballot(5), index }, word));
    assert!(is_vote(&cluster.ask(1, 0, accept(5, &b))));
    assert!(is_vote(&cluster.ask(1, 0, accept(5, &d))));
    let [Message::Promise(votes)] = &cluster.ask(1, 0, prepare(6))[..] else { panic!("no promise") };
    assert_eq!((votes.head.last_index, &votes.next), (4, &Some((ballot(5), b))));
    assert_eq!(cluster.log(0).applied, NOTHING);
}

#[test]
fn a_full_acceptor_has_the_leader_wait_for_it_unless_it_has_a_gap() {
    let mut cluster = Cluster::new(3, 3);
    cluster.catch_up.accepted_bytes_max = 0;
    cluster.restart(0);
    let at = |index: u64| step(ballot(5), StepId { name: ballot(5), index: index - 1 }, "a");
    // These do not continue its empty history, so it applies none of them.
    assert!(is_vote(&cluster.ask(1, 0, accept(5, &at(2)))));
    assert!(cluster.ask(1, 0, accept(5, &at(3))).contains(&Message::Refused(RefusedWhy::Refilling)));
    cluster.act(0, |node| node.cx.store.accept(JOURNAL, ballot(5), &at(1), Purpose::Adding)).unwrap();
    assert!(cluster.ask(1, 0, accept(5, &at(3))).contains(&Message::Refused(RefusedWhy::Overloaded)));
    assert!(cluster.ask(1, 0, accept(5, &at(4))).contains(&Message::Refused(RefusedWhy::Refilling)));
}

#[test]
fn an_acceptor_votes_only_among_the_owners_that_it_knows() {
    let mut cluster = Cluster::new(4, 3);
    cluster.change_owners(&[0, 1, 2], &[0, 1, 3], &[0]);
    assert_eq!(cluster.ask(1, 0, prepare(5)), [Message::Refused(RefusedWhy::StaleEpoch(Epoch(2)))]);
    assert_eq!(cluster.ask(0, 1, prepare(5)), [Message::Refused(RefusedWhy::Overloaded)]);
}

// --- three owners ---

#[test]
fn a_write_is_acknowledged_with_a_majority_and_the_next_one_needs_no_promises() {
    let mut cluster = Cluster::new(3, 3);
    cluster.write(0, "a");
    cluster.connect_but(&[0, 1], is_accept_to_peer);
    assert_eq!(cluster.log(0).acknowledged, NOTHING, "its own vote is no majority");
    cluster.connect(&[0, 1]);
    assert_eq!(cluster.log(0).acknowledged, ["a"]);

    cluster.lose_messages();
    cluster.write(0, "b");
    assert!(cluster.in_flight.iter().all(is_accept));
    cluster.connect(&[0, 1]);
    assert_eq!(cluster.log(1).applied, ["a", "b"]);
}

#[test]
fn a_vote_that_comes_twice_counts_once() {
    let mut cluster = Cluster::new(3, 3);
    cluster.write(0, "a");
    cluster.connect_but(&[0, 1], is_accept);
    cluster.in_flight.extend(cluster.in_flight.clone());
    cluster.connect(&[0]);
    assert_eq!(cluster.log(0).acknowledged, NOTHING);
}

#[test]
fn a_duel_is_won_by_the_greater_ballot_and_the_loser_names_the_winner() {
    let mut cluster = Cluster::new(3, 3);
    // Node 0 has its promises, and its step is slow. Node 2 prepares a greater ballot at node 1 meanwhile.
    cluster.write(0, "a");
    cluster.connect_but(&[0, 1], is_accept_to_peer);
    cluster.write(2, "b");
    cluster.connect_but(&[1, 2], is_accept);

    cluster.connect(&[0, 1]);
    assert_eq!(cluster.log(0).acknowledged, NOTHING);
    assert_eq!(cluster.log(0).declined, [("a", Decline::NotLeader(MemberId(2)))]);

    cluster.connect(&[1, 2]);
    assert_eq!(cluster.log(2).acknowledged, ["b"]);
    cluster.connect(&[0, 1, 2]);
    (0..3).for_each(|at| assert_eq!(cluster.log(at).applied, ["b"]));
}

#[test]
fn an_owner_with_a_gap_votes_at_once_and_applies_in_order() {
    let mut cluster = Cluster::new(3, 3);
    for word in ["a", "b"] {
        cluster.write(0, word);
        cluster.connect(&[0, 1]);
    }
    cluster.lose_messages();

    // Node 1 is gone, so the next step needs node 2, which has none of the steps before it.
    cluster.write(0, "c");
    cluster.connect_but(&[0, 2], |sent| matches!(sent.packet.message, Message::Fetch { .. }));
    assert_eq!(cluster.log(0).acknowledged, ["a", "b", "c"]);
    assert_eq!(cluster.log(2).applied, NOTHING);
    cluster.connect(&[0, 2]);
    assert_eq!(cluster.log(2).applied, ["a", "b", "c"]);
}

#[test]
fn a_new_leader_recovers_an_acknowledged_write_that_no_survivor_knows_to_be_committed() {
    let mut cluster = Cluster::new(3, 3);
    cluster.write(0, "a");
    cluster.connect_but(&[0, 1], is_commit);
    assert_eq!(cluster.log(0).acknowledged, ["a"]);

    // Node 0 dies. Node 1 has only accepted the step, and node 2 has never heard of it.
    cluster.lose_messages();
    cluster.restart(1);
    cluster.write(2, "b");
    cluster.connect(&[1, 2]);
    assert_eq!(cluster.log(2).applied, ["a", "b"]);
}

#[test]
fn a_new_leader_first_fetches_what_its_majority_has_applied() {
    let mut cluster = Cluster::new(3, 3);
    cluster.write(0, "a");
    cluster.connect(&[0, 1]);
    cluster.lose_messages();

    cluster.write(2, "b");
    cluster.connect_but(&[1, 2], |sent| matches!(sent.packet.message, Message::Page(..)));
    assert_eq!(cluster.node(2).paxos.proposed_step(JOURNAL), None);
    cluster.connect(&[1, 2]);
    assert_eq!(cluster.log(2).applied, ["a", "b"]);
}

/// Node 0 alone has accepted "old". Then nodes 1 and 2 commit "new" at the same index, and only node 1 knows.
fn two_steps_for_one_index() -> Cluster {
    let mut cluster = Cluster::new(3, 3);
    cluster.write(0, "old");
    cluster.connect_but(&[0, 1], is_accept_to_peer);
    cluster.lose_messages();
    cluster.write(1, "new");
    cluster.connect_but(&[1, 2], is_commit);
    assert_eq!(cluster.log(1).acknowledged, ["new"]);
    cluster.restart(0);
    cluster
}

#[test]
fn of_two_steps_for_one_index_the_one_with_the_greater_ballot_is_recovered() {
    let mut cluster = two_steps_for_one_index();
    cluster.lose_messages();
    cluster.write(0, "next");
    cluster.connect(&[0, 2]);
    assert_eq!(cluster.log(0).applied, ["new", "next"]);
}

#[test]
fn a_commit_at_its_index_does_not_apply_another_step() {
    let mut cluster = two_steps_for_one_index();
    cluster.connect_but(&[0, 1], is_accept);
    assert_eq!(cluster.log(0).applied, ["new"]);
}

#[test]
fn a_step_whose_leader_has_died_is_committed_without_a_client() {
    let mut cluster = Cluster::new(3, 3);
    cluster.write(1, "a");
    cluster.connect_but(&[0, 1], is_commit);
    cluster.lose_messages();
    cluster.pass_time(UNCOMMITTED_MAX);
    cluster.act(0, |Node { cx, paxos, log, .. }| paxos.tick(cx, log));
    cluster.connect(&[0, 2]);
    assert_eq!(cluster.log(2).applied, ["a"]);
}

#[test]
fn a_read_waits_for_a_write_that_its_majority_has_only_accepted() {
    let mut cluster = Cluster::new(3, 3);
    cluster.write(2, "a");
    cluster.connect_but(&[1, 2], is_commit);
    assert_eq!(cluster.log(2).acknowledged, ["a"]);

    cluster.read(0);
    cluster.connect(&[0, 1]);
    assert_eq!(cluster.log(0).reads.len(), 0);
    cluster.connect(&[0, 1, 2]);
    assert_eq!(cluster.log(0).reads, [["a"]]);
}

// --- owners that change, and more than three ---

#[test]
fn a_joint_quorum_needs_a_majority_of_the_old_owners_and_one_of_the_new() {
    for (first, then) in [([0, 1], [0, 3, 4]), ([0, 3], [0, 1, 4])] {
        let mut cluster = Cluster::new(5, 3);
        cluster.change_owners(&[0, 1, 2], &[0, 3, 4], &[0, 1, 2, 3, 4]);
        cluster.write(0, "a");
        cluster.connect_but(&[0, 1, 2, 3, 4], is_accept);
        cluster.connect(&first);
        assert_eq!(cluster.log(0).acknowledged, NOTHING);
        cluster.connect(&then);
        assert_eq!(cluster.log(0).acknowledged, ["a"]);
    }
}

/// A decline that was on its way during a move names the former leader. A request passes over owners only, so
/// it would be sent there again and again, and each such decline would renew the hint.
#[test]
fn no_request_is_redirected_to_a_former_owner() {
    let redirect_after_hint = |node: &mut Node| {
        node.paxos.leadership.note_leader(JOURNAL, MemberId(0), node.cx.now().mono);
        node.paxos.redirect(&node.cx, JOURNAL, &[])
    };
    let mut cluster = Cluster::new(4, 3);
    cluster.change_owners(&[0, 1, 2], &[1, 2, 3], &[0, 1, 2, 3]);
    assert_eq!(cluster.act(3, redirect_after_hint), Some(MemberId(0)));

    cluster.change_owners(&[1, 2, 3], &[], &[0, 1, 2, 3]);
    assert_eq!(cluster.act(3, |node| node.paxos.redirect(&node.cx, JOURNAL, &[])), None);
    assert_eq!(cluster.act(3, redirect_after_hint), None);
}

#[test]
fn a_change_of_the_owners_ends_a_term() {
    let mut cluster = Cluster::new(4, 3);
    cluster.write(0, "a");
    cluster.connect(&[0, 1, 2]);
    cluster.change_owners(&[0, 1, 2], &[0, 1, 3], &[0, 1, 2, 3]);
    cluster.write(0, "b");
    assert!(cluster.in_flight.iter().all(|sent| matches!(sent.packet.message, Message::Prepare { .. })));
    cluster.connect(&[0, 1, 2, 3]);
    assert_eq!(cluster.log(3).applied, ["a", "b"]);
}

#[test]
fn a_new_owner_takes_over_a_write_that_its_sources_have_only_accepted() {
    let mut cluster = Cluster::new(4, 3);
    cluster.write(0, "a");
    cluster.connect_but(&[0, 1], is_commit);
    cluster.lose_messages();

    // Node 3 replaces node 1, and node 0 dies. Of the new majority neither node has voted for the step.
    cluster.change_owners(&[0, 1, 2], &[0, 2, 3], &[1, 2, 3]);
    while cluster.inherit(3, &[1, 2]) != Inherited::All {
        cluster.connect(&[1, 2, 3]);
    }
    cluster.change_owners(&[0, 2, 3], &[], &[1, 2, 3]);
    cluster.write(2, "b");
    cluster.connect(&[2, 3]);
    assert_eq!(cluster.log(2).applied, ["a", "b"]);
}

#[test]
fn a_full_heir_takes_over_the_steps_that_its_source_holds_behind_a_gap() {
    let mut cluster = Cluster::new(4, 3);
    cluster.catch_up.accepted_bytes_max = 0;
    cluster.restart(3);
    for index in [3, 4, 5] {
        let held = step(ballot(4), StepId { name: ballot(4), index: index - 1 }, "behind a gap");
        assert!(is_vote(&cluster.ask(1, 2, accept(4, &held))));
    }

    // No leader closes the gap, as during a merge.
    cluster.change_owners(&[0, 1, 2], &[0, 2, 3], &[2, 3]);
    assert_eq!(cluster.inherit(3, &[2]), Inherited::Open);
    cluster.connect(&[2, 3]);
    assert_eq!(cluster.inherit(3, &[2]), Inherited::All);
    assert_eq!(cluster.node(3).cx.store.journal(JOURNAL).accepted.len(), 3);
}

/// Node 0 has begun a snapshot that needs a step which only node 1 has applied. Also returns the last step of
/// node 2.
fn snapshot_ahead_of_node_2() -> (Cluster, StepId) {
    let mut cluster = Cluster::new(3, 3);
    for word in ["a", "b"] {
        cluster.write(1, word);
        cluster.connect(&[1, 2]);
    }
    cluster.lose_messages();
    let source = cluster.node(2).cx.store.journal(JOURNAL);
    let (first, summary) = (source.applied(), source.state.summary.clone());
    let last = StepId { index: first.index + 1, ..first };
    let page = JournalPage::Records { first, summary, last, records: Vec::new(), next: None };
    cluster.act(0, |node| {
        node.cx.store.copy_records(JOURNAL, page, JournalHistory::default(), Purpose::Adding).unwrap()
    });
    (cluster, first)
}

#[test]
fn a_learner_gives_up_a_snapshot_that_needs_a_step_which_the_remaining_owner_cannot_decide() {
    let (mut cluster, first) = snapshot_ahead_of_node_2();
    cluster.is_learning = true;
    cluster.mark_refilling(1);
    cluster.change_owners(&[1, 2], &[0, 2], &[0, 2]);
    let packet =
        cluster.node(2).cx.transport.packet(JOURNAL, 1, Message::Commit { id: first, truncate_to: 0 });
    cluster.deliver(Sent { from: 2, to: 0, packet });
    cluster.connect(&[0, 2]);
    assert_eq!(cluster.node(0).cx.store.journal(JOURNAL).applied(), first);
}

#[test]
fn a_merge_gives_up_a_snapshot_that_needs_a_step_which_only_a_lost_owner_had_applied() {
    let (mut cluster, first) = snapshot_ahead_of_node_2();
    cluster.is_merging = true;
    cluster.change_owners(&[0, 2], &[], &[0, 2]);
    for _ in 0..3 {
        cluster.inherit(0, &[2]);
        cluster.connect(&[0, 2]);
    }
    assert_eq!(cluster.inherit(0, &[2]), Inherited::All);
    assert_eq!(cluster.node(0).cx.store.journal(JOURNAL).applied(), first);
}

#[test]
fn a_read_that_began_among_three_owners_does_not_take_two_of_five_for_a_majority() {
    let mut cluster = Cluster::new(5, 3);
    cluster.change_owners(&[0, 1, 2, 3, 4], &[], &[1, 2, 3, 4]);
    cluster.write(1, "a");
    cluster.connect(&[1, 3, 4]);
    assert_eq!(cluster.log(1).acknowledged, ["a"]);
    cluster.lose_messages();

    cluster.read(0);
    let round = cluster.in_flight[0].packet.op;
    cluster.lose_messages();
    cluster.tell_owners(0);
    cluster.act(0, |Node { cx, paxos, log, .. }| paxos.on_hedge(cx, log, round));
    assert!(cluster.in_flight.iter().any(|sent| sent.to == 2), "the hedge asks the third owner");
    cluster.connect(&[0, 2]);
    assert_eq!(cluster.log(0).reads.len(), 0);
}

#[test]
fn a_learner_is_sent_the_steps_but_its_vote_is_neither_needed_nor_counted() {
    let mut cluster = Cluster::new(5, 3);
    cluster.is_learning = true;
    cluster.change_owners(&[0, 1, 2], &[0, 3, 4], &[0, 1, 2, 3, 4]);
    cluster.write(0, "a");
    cluster.connect(&[0, 1]);
    assert_eq!(cluster.log(0).acknowledged, ["a"], "no majority of the next owners has answered");

    cluster.write(0, "b");
    cluster.connect(&[0, 3, 4]);
    assert_eq!(cluster.log(0).acknowledged, ["a"], "only one of the owners has accepted it");
    assert_eq!(cluster.log(3).applied, ["a"]);
}

#[test]
fn a_new_owner_gets_no_step_that_the_sole_owner_has_not_synced() {
    let mut cluster = Cluster::new(2, 1);
    cluster.nodes[0].is_disk_stalled = true;
    cluster.write(0, "a");
    cluster.change_owners(&[0], &[0, 1], &[0, 1]);
    let fetch = Message::Fetch {
        from: StepId::default(),
        cursor: Some(Bytes::new()),
        bytes_max: u64::MAX,
        page_bytes: 256 << 10,
    };
    assert_eq!(cluster.ask(1, 0, fetch.clone()), [Message::Refused(RefusedWhy::Overloaded)]);

    cluster.act(0, |node| node.is_disk_stalled = false);
    assert_matches!(cluster.ask(1, 0, fetch)[..], [Message::Page(..)]);
}

#[test]
fn five_owners_need_three_votes_and_any_three_recover_the_write() {
    let mut cluster = Cluster::new(5, 5);
    cluster.write(0, "a");
    cluster.connect_but(&[0, 1, 2], is_accept);
    cluster.connect(&[0, 1]);
    assert_eq!(cluster.log(0).acknowledged, NOTHING);
    cluster.connect_but(&[0, 2], is_commit);
    assert_eq!(cluster.log(0).acknowledged, ["a"]);

    cluster.lose_messages();
    cluster.write(4, "b");
    cluster.connect(&[2, 3, 4]);
    assert_eq!(cluster.log(4).applied, ["a", "b"]);
}

/// With five owners a leader can hear of a later leader's step from a follower, without meeting its ballot.
#[test]
fn a_leader_that_has_fetched_a_step_of_a_greater_ballot_makes_none_behind_it() {
    let mut cluster = Cluster::new(5, 5);
    cluster.write(0, "a");
    cluster.connect(&[0, 1, 2, 3, 4]);
    cluster.write(4, "b");
    cluster.connect(&[2, 3, 4]);
    cluster.in_flight.retain(is_commit);
    cluster.connect(&[0, 4]);
    assert_eq!(cluster.log(0).applied, ["a", "b"]);

    cluster.write(0, "c");
    assert_eq!(cluster.log(0).declined, [("c", Decline::NotLeader(MemberId(4)))]);
    assert!(!cluster.in_flight.iter().any(is_accept));
}

// --- the guards themselves ---

/// Returns the message with which the work panics.
fn panic_of(work: impl FnOnce()) -> Option<&'static str> {
    let payload = std::panic::catch_unwind(std::panic::AssertUnwindSafe(work)).err()?;
    Some(payload.downcast_ref::<&'static str>().copied().unwrap_or_default())
}

#[test]
fn each_broken_rule_fails_its_case() {
    let cases: [(Bug, fn()); 12] = [
        (Bug::PromiseBroken, an_acceptor_keeps_its_promise_across_a_restart),
        (Bug::VoteBeforeSync, no_vote_leaves_before_the_disk_has_it),
        (Bug::OnlyLastStepKept, an_acceptor_keeps_a_step_behind_a_gap_when_it_accepts_a_later_one),
        (Bug::OnlyOwnStepsRecovered, five_owners_need_three_votes_and_any_three_recover_the_write),
        (Bug::ProposerDoesNotCatchUp, a_new_leader_first_fetches_what_its_majority_has_applied),
        (Bug::LowestBallotRecovered, of_two_steps_for_one_index_the_one_with_the_greater_ballot_is_recovered),
        (Bug::AppliedByIndex, a_commit_at_its_index_does_not_apply_another_step),
        (Bug::ReadIgnoresAccepted, a_read_waits_for_a_write_that_its_majority_has_only_accepted),
        (Bug::ReadBelievesOneOwner, a_read_waits_for_a_write_that_its_majority_has_only_accepted),
        (Bug::MoveDecidedByOldOwners, a_joint_quorum_needs_a_majority_of_the_old_owners_and_one_of_the_new),
        (Bug::VotesNotInherited, a_new_owner_takes_over_a_write_that_its_sources_have_only_accepted),
        (
            Bug::StepUnderOlderBallot,
            a_leader_that_has_fetched_a_step_of_a_greater_ballot_makes_none_behind_it,
        ),
    ];
    for (bug, case) in cases {
        BUG.set(Some(bug));
        assert!(panic_of(case).is_some(), "{bug:?} passes");
    }
    BUG.set(None);
}

#[test]
fn a_proposal_that_breaks_a_rule_stops_the_node_before_anything_is_sent() {
    let propose = |make: fn(Ballot, StepId) -> Step| {
        let mut cluster = Cluster::new(3, 3);
        cluster.write(0, "a");
        cluster.connect(&[0, 1, 2]);
        let Node { cx, paxos, log, .. } = &mut cluster.nodes[0];
        let step = make(paxos.next_name(cx, JOURNAL), cx.store.journal(JOURNAL).applied());
        panic_of(|| paxos.propose(cx, log, JOURNAL, step, false)).inspect(|_| assert!(cx.out.pop().is_none()))
    };
    assert_eq!(propose(|name, last| step(name, last, "b")), None);
    assert_eq!(
        propose(|name, _| step(name, StepId::default(), "b")),
        Some("a proposal follows the last applied step")
    );
    assert_eq!(propose(|_, last| step(ballot(1), last, "b")), Some("a new step is named by its ballot"));
}

/// Returns a message of any role, whose ballots and steps are often those that the receiver is waiting for.
fn any_message(random: &mut Random, node: &Node) -> Message {
    let journal = node.cx.store.journal(JOURNAL);
    let (promised, applied) = (journal.state.promised, journal.applied());
    let later = Ballot { round: promised.round.saturating_add(1), ..ballot(0) };
    let ballots = [promised, promised, promised, applied.name, later, ballot(1)];
    let [ballot, name, after] = [(); 3].map(|()| ballots[random.below(6) as usize]);
    let near = StepId { name: after, index: (applied.index + random.below(4)).saturating_sub(1) };
    let last = if random.below(3) == 0 { near } else { applied };
    let (step, flag) = (step(name, last, "any"), random.below(2) == 0);
    let head = Head { applied: last, last_index: step.id.index, has_registers: false };
    let votes = Box::new(Votes {
        promised: ballot,
        head,
        after: last.index,
        next: flag.then(|| (name, step.clone())),
    });
    let snapshot = JournalPage::Records {
        first: step.id,
        summary: step.summary.clone(),
        last: step.id,
        records: Vec::new(),
        next: None,
    };
    match random.below(14) {
        0 => Message::Prepare { ballot, after: last.index },
        1 | 2 => Message::Promise(votes),
        3 => Message::Accept { ballot, step, is_recovered: flag, truncate_to: random.below(4) },
        4..=6 => {
            Message::Accepted { ballot, index: step.id.index, is_stored: random.below(4) > 0, applied: last }
        }
        7 => Message::Rejected { ballot, promised: name },
        8 => Message::Refused(if flag { RefusedWhy::DiskFull } else { RefusedWhy::Storage }),
        9 => Message::Commit { id: step.id, truncate_to: random.below(4) },
        10 => Message::Nudge { through: step.id.index },
        11 => Message::Page(Box::new(JournalPage::Steps(vec![step])), JournalHistory::default()),
        12 => Message::Page(Box::new(if flag { JournalPage::Gone } else { snapshot }), journal.history()),
        _ => Message::Inheritance(votes, JournalHistory::default()),
    }
}

/// Replaces some messages of an ordinary run by others. That breaks the log, and must stop no node.
#[test]
fn no_message_of_a_peer_fails_an_assertion() {
    let (mut acknowledged_count, mut forged_count) = (0, 0);
    for seed in 0..600 {
        let (mut random, mut cluster) =
            (Random::named(seed, "messages"), Cluster::new(3, 1 + (seed % 3) as u8));
        for _ in 0..200 {
            if cluster.in_flight.is_empty() || random.below(30) == 0 {
                cluster.write(random.below(2) as u16, "a");
                continue;
            }
            let at = random.below(cluster.in_flight.len().min(3) as u64) as usize;
            let mut sent = cluster.in_flight.remove(at);
            if sent.from != sent.to && random.below(6) == 0 {
                sent.packet.message = any_message(&mut random, cluster.node(sent.to));
                forged_count += 1;
            }
            cluster.deliver(sent);
        }
        acknowledged_count += cluster.log(1).acknowledged.len();
    }
    assert!(acknowledged_count > 300 && forged_count > 3_000, "{acknowledged_count}, {forged_count}");
}
