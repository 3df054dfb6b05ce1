//! Each checker against hand-made histories: one that it must pass, one that it must not.

use super::abandoned::AbandonedChecker;
use super::*;
use crate::base::trace::{Kind, Record as TraceRecord, split};
use crate::base::{MemberId, Micros, Sabotage};
use crate::sim::script::NodeIndex;
use crate::sim::verdict::{Checker, Violation};
use crate::version::{Actor, Body, Hlc, Resolve, Sibling, Stamp, VersionVector};
use alloc::vec;

const DONE: Outcome = Outcome::Done { hinted: 0, stamp: None };
const NOW_MS: u64 = 100_000;

/// Builds a history of one key, line by line.
#[derive(Default)]
struct Story(History);

impl Story {
    fn tell(&mut self, asked: Asked, started: u64, ended: u64, outcome: Outcome) -> OpNumber {
        let number = self.0.begin(0, NodeIndex(0), Micros(started), |_| asked);
        if outcome != Outcome::Unknown {
            self.0.end(number, Micros(ended), outcome);
        }
        number
    }
    fn put(&mut self, started: u64, ended: u64, outcome: Outcome) -> OpNumber {
        self.put_until(Ends::Never, None, started, ended, outcome)
    }
    fn put_until(
        &mut self,
        ends: Ends,
        seen: Option<Seen>,
        started: u64,
        ended: u64,
        o: Outcome,
    ) -> OpNumber {
        self.tell(Asked::Put { seen, ends, bytes: 8 }, started, ended, o)
    }
    fn delete(&mut self, started: u64, ended: u64, outcome: Outcome) -> OpNumber {
        self.tell(Asked::Delete { seen: None }, started, ended, outcome)
    }
    fn judge(&self, cell: Option<Cell>, resolve: Resolve, cut: Option<Micros>) -> Vec<Checker> {
        let finals = [FinalKey { key: 0, cell, read_ms: NOW_MS }];
        let mut found = lost_acks(&self.0, &Voters::default(), &finals, (resolve, false), cut, Micros(0));
        found.extend(zombies(&self.0, &Voters::default(), &finals, resolve, Micros(0)));
        found.into_iter().map(|violation| violation.checker).collect()
    }
}

fn cell(writers: &[OpNumber]) -> Option<Cell> {
    let one = |writer: &OpNumber| {
        let actor = Actor::new(MemberId(writer.0 as u16), 1);
        Cell::first(Sibling {
            dot: Dot { actor, counter: 1 },
            stamp: Stamp { hlc: Hlc(u64::from(writer.0) + 1), member: MemberId(1) },
            body: Body::Value(value_of(*writer, 8)),
            expiry: None,
        })
    };
    let mut cells = writers.iter().map(one);
    let first = cells.next()?;
    Some(cells.fold(first, |all, next| all.merge(&next, Resolve::Siblings, Sabotage::NONE).cell))
}

#[test]
fn an_earlier_write_over_a_later_acknowledged_one_is_a_loss() {
    let mut story = Story::default();
    let first = story.put(0, 10, DONE);
    let second = story.put(20, 30, DONE);
    assert_eq!(story.judge(cell(&[second]), Resolve::Lww, None), []);
    assert_eq!(story.judge(cell(&[first]), Resolve::Lww, None), [Checker::C2]);
    assert_eq!(story.judge(None, Resolve::Lww, None), [Checker::C2]);
    assert_eq!(story.judge(None, Resolve::Lww, Some(Micros(40))), [Checker::C7]);
}

#[test]
fn a_put_that_was_given_up_on_does_not_replace_a_later_one() {
    let at = |ms| Micros::from_millis(ms);
    let mut story = Story::default();
    let abandoned = story.put(0, 0, Outcome::Unknown);
    let later = story.put(at(2_600).0, at(2_700).0, DONE);
    let judge = |given_up, there, clocks_apart| {
        let mut checker = AbandonedChecker::default();
        checker.on_given_up(abandoned, at(given_up));
        let finals = [FinalKey { key: 0, cell: cell(&[there]), read_ms: NOW_MS }];
        checker.judge(&story.0, &finals, at(clocks_apart), at(9_000)).len()
    };
    assert_eq!(judge(2_000, abandoned, 0), 1);
    assert_eq!(judge(2_000, later, 0), 0);
    assert_eq!(judge(2_000, abandoned, 800), 0, "clocks lie so far apart");
    assert_eq!(judge(2_650, abandoned, 0), 0, "they overlap");
}

#[test]
fn a_late_copy_may_cover_a_newer_write_only_where_quorums_need_not_meet() {
    let done = |time| {
        let stamp = Stamp { hlc: Hlc(time), member: MemberId(1) };
        (stamp, Outcome::Done { hinted: 0, stamp: Some(stamp) })
    };
    let mut story = Story::default();
    // By a clock that is ahead: the greater stamp is that of the earlier write.
    let ((ahead, first), (behind, second)) = (done(9), done(5));
    let first = story.put(0, 10, first);
    story.put(20, 30, second);
    let finals = [FinalKey { key: 0, cell: cell(&[first]), read_ms: NOW_MS }];
    let judge = |w, both: u32| {
        let mut voters = Voters::new(3, w);
        voters.note(ahead, &[1].into_iter().collect());
        voters.note(behind, &[both].into_iter().collect());
        lost_acks(&story.0, &voters, &finals, (Resolve::Siblings, false), None, Micros(0)).len()
    };
    assert_eq!((judge(1, 2), judge(1, 1), judge(2, 2)), (0, 1, 1));
}

#[test]
fn a_put_that_is_sent_again_stays_covered() {
    let mut story = Story::default();
    let first = story.put(0, 10, DONE);
    let blind = story.put(20, 30, DONE);
    let again = story.put(40, 50, DONE);
    let judge = |story: &Story| story.judge(cell(&[blind]), Resolve::Siblings, None);
    assert_eq!(judge(&story), [Checker::C2], "another value is another write");
    for number in [first, again] {
        story.0.note_value(number, value_of(first, 8));
    }
    assert_eq!(judge(&story), []);
}

#[test]
fn of_overlapping_writes_either_may_win_and_an_unknown_one_may_win_late() {
    let mut story = Story::default();
    let unknown = story.put(0, 0, Outcome::Unknown);
    let one = story.put(10, 30, DONE);
    let other = story.put(20, 40, DONE);
    for winner in [unknown, one, other] {
        assert_eq!(story.judge(cell(&[winner]), Resolve::Lww, None), []);
    }
}

#[test]
fn absence_wants_a_delete_or_an_end() {
    let mut story = Story::default();
    story.delete(0, 5, DONE);
    story.put(10, 20, DONE);
    assert_eq!(story.judge(None, Resolve::Lww, None), [Checker::C2], "that delete was over");
    story.delete(15, 16, Outcome::Unknown);
    assert_eq!(story.judge(None, Resolve::Lww, None), []);

    let mut story = Story::default();
    story.put_until(Ends::At(NOW_MS - 1), None, 0, 1, DONE);
    assert_eq!(story.judge(None, Resolve::Lww, None), []);
    let mut story = Story::default();
    story.put_until(Ends::At(NOW_MS + 60_000), None, 0, 1, DONE);
    assert_eq!(story.judge(None, Resolve::Lww, None), [Checker::C2]);
}

#[test]
fn a_deleted_value_that_is_back_is_a_zombie() {
    let mut story = Story::default();
    let value = story.put(0, 10, DONE);
    story.delete(20, 30, DONE);
    assert_eq!(story.judge(None, Resolve::Lww, None), []);
    assert_eq!(story.judge(cell(&[value]), Resolve::Lww, None), [Checker::C3]);
}

#[test]
fn a_collected_delete_hides_a_later_put_only_if_their_quorums_did_not_meet() {
    for (put_voter, is_allowed) in [(0, false), (1, true)] {
        let (mut story, mut voters) = (Story::default(), Voters::new(3, 1));
        let mut done = |hlc, voter: u32| {
            let stamp = Stamp { hlc: Hlc(hlc), member: MemberId(0) };
            voters.note(stamp, &[voter].into_iter().collect());
            Outcome::Done { hinted: 0, stamp: Some(stamp) }
        };
        story.delete(0, 10, done(2, 0));
        story.put(20, 30, done(1, put_voter));
        let read = story.tell(Asked::Read, 40, 50, DONE);
        assert_eq!(may_be_gone(&story.0, &voters, story.0.get(read).unwrap(), NOW_MS), is_allowed);
    }
}

#[test]
fn a_value_past_every_end_it_can_have_is_a_zombie() {
    let mut story = Story::default();
    let value = story.put_until(Ends::At(NOW_MS - 10_000), None, 0, 10, DONE);
    assert_eq!(story.judge(cell(&[value]), Resolve::Lww, None), [Checker::C3]);
    story.tell(Asked::Expire { ends: Ends::Never }, 20, 30, Outcome::Unknown);
    assert_eq!(story.judge(cell(&[value]), Resolve::Lww, None), []);
}

#[test]
fn a_sibling_that_nobody_covered_must_stay() {
    let mut story = Story::default();
    let blind_but_over = story.put(0, 5, DONE);
    let one = story.put_until(Ends::Never, Some(Seen::default()), 10, 20, DONE);
    let other = story.put_until(Ends::Never, Some(Seen::default()), 10, 20, DONE);
    let all = cell(&[blind_but_over, one, other]);
    assert_eq!(story.judge(all, Resolve::Siblings, None), []);
    assert_eq!(story.judge(cell(&[blind_but_over, one]), Resolve::Siblings, None), [Checker::C2]);
    let seen = Seen { values: vec![other], vector: VersionVector::new() };
    let third = story.put_until(Ends::Never, Some(seen), 30, 40, DONE);
    assert_eq!(story.judge(cell(&[blind_but_over, one, third]), Resolve::Siblings, None), []);
}

#[test]
fn a_sibling_that_an_acknowledged_context_had_seen_is_a_zombie() {
    let mut story = Story::default();
    let value = story.put(0, 10, DONE);
    let held = cell(&[value]).unwrap();
    let seen = Seen { values: vec![value], vector: held.context().clone() };
    let next = story.put_until(Ends::Never, Some(seen), 20, 30, DONE);
    assert_eq!(story.judge(cell(&[next]), Resolve::Siblings, None), []);
    assert_eq!(story.judge(cell(&[value, next]), Resolve::Siblings, None), [Checker::C3]);
}

#[test]
fn what_nobody_wrote_or_was_said_to_be_undone_is_an_invention() {
    let mut story = Story::default();
    let fine = story.put(0, 10, DONE);
    let undone = story.put(0, 10, Outcome::NotDone);
    let read = story.tell(Asked::Read, 0, 10, DONE);
    let late = story.put(50, 60, DONE);
    let judge = |key, writer| inventions(&story.0, &[(key, writer, Micros(20))]).len();
    assert_eq!(judge(0, fine), 0);
    assert_eq!(judge(1, fine), 1);
    assert_eq!(judge(0, undone), 1);
    assert_eq!(judge(0, read), 1);
    assert_eq!(judge(0, late), 1);
    assert_eq!(judge(0, OpNumber(99)), 1);
}

fn feed(checker: &mut ControlChecker, node: u32, kind: Kind, payload: &[u32]) -> Vec<Violation> {
    checker.feed(&TraceRecord { kind, node, time: Micros(0), payload }, 5);
    checker.take()
}

#[test]
fn a_down_wants_two_reporters_of_that_incarnation() {
    let mut checker = ControlChecker::default();
    let down = |bits: u64, incarnation: u64| {
        let ([a, b], [c, d]) = (split(bits), split(incarnation));
        [3, a, b, c, d]
    };
    feed(&mut checker, 0, Kind::Suspected, &[3, 0, 7, 0]);
    assert_eq!(feed(&mut checker, 0, Kind::WentDown, &down(0b01, 7)).len(), 1, "one reporter");
    // n0 heard that n1 suspects: hearsay until n1 records it.
    feed(&mut checker, 0, Kind::Suspected, &[3, 1, 7, 0]);
    assert_eq!(feed(&mut checker, 0, Kind::WentDown, &down(0b11, 7)).len(), 1, "hearsay");
    feed(&mut checker, 1, Kind::Suspected, &[3, 1, 7, 0]);
    assert_eq!(feed(&mut checker, 0, Kind::WentDown, &down(0b11, 7)).len(), 0);
    assert_eq!(feed(&mut checker, 0, Kind::WentDown, &down(0b11, 8)).len(), 2, "another incarnation");
}

#[test]
fn an_epoch_has_one_topology_and_nobody_goes_back() {
    let mut checker = ControlChecker::default();
    assert_eq!(feed(&mut checker, 0, Kind::TopologyAdopted, &[2, 0, 9, 9]).len(), 0);
    assert_eq!(feed(&mut checker, 1, Kind::TopologyAdopted, &[2, 0, 9, 9]).len(), 0);
    assert_eq!(feed(&mut checker, 2, Kind::TopologyAdopted, &[2, 0, 8, 9]).len(), 1);
    assert_eq!(feed(&mut checker, 0, Kind::TopologyAdopted, &[1, 0, 1, 1]).len(), 1);
    checker.forget(crate::sim::NodeIndex(1), Some(crate::base::MemberId(1)));
    assert_eq!(feed(&mut checker, 1, Kind::TopologyAdopted, &[1, 0, 1, 1]).len(), 0);
}
