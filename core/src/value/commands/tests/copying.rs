//! The calls of the copier: a target gets the very records of its source, and takes only the calls of the present attempt.

use super::{KINDS, Partition};
use crate::value::{
    BEHIND_ELEMENTS, Command, Phase, Response, Stop, Totals, WriteSet, copied_totals, copy_calls,
};
use alloc::{format, vec::Vec};

const ATTEMPT: u64 = 5;

/// Has a small and a large value of each type, an expiring key, and an expiring field.
fn source() -> Partition {
    let mut source = Partition { agreed_ms: Some(1), ..Partition::default() };
    for (number, kind) in KINDS.into_iter().enumerate() {
        source.fill(kind, &format!("small{number}"), 0..3);
        source.fill(kind, &format!("large{number}"), 0..300);
    }
    source.run("hset fields a 1 b 2");
    source.run("hpexpireat fields 4000000000000 FIELDS 1 a");
    source.run("pexpireat large2 4000000000000");
    source
}

/// Sends all records of the source but its indexes, and returns the responses.
fn copy(
    source: &Partition,
    target: &mut Partition,
    attempt: u64,
    is_first: bool,
) -> Vec<Result<Response, Stop>> {
    let mut changes = WriteSet::default();
    for (record_key, record) in source.records.iter().filter(|(record_key, _)| **record_key < BEHIND_ELEMENTS)
    {
        changes.insert(record_key.clone(), Some(record.clone()));
    }
    target
        .step(&Vec::from_iter(copy_calls(attempt, is_first, &changes).into_iter().map(Command::from)))
        .responses
}

#[test]
fn a_target_gets_the_same_records_and_totals_also_from_a_repeated_call() {
    let (source, mut target) = (source(), Partition { attempt: ATTEMPT, ..Partition::default() });
    for _ in 0..2 {
        let responses = copy(&source, &mut target, ATTEMPT, false);
        assert_eq!(target.records, source.records);
        assert_eq!(target.totals, Totals { phase: Phase::Filling, ..source.totals });
        assert_eq!(copied_totals(responses.last().unwrap().as_ref().unwrap()), Some(target.totals));
    }
}

#[test]
fn the_first_call_of_an_attempt_removes_what_an_earlier_one_has_left() {
    let mut target = Partition { attempt: ATTEMPT, ..Partition::default() };
    copy(&source(), &mut target, ATTEMPT, false);
    copy(&Partition::default(), &mut target, ATTEMPT, true);
    assert!(target.records.is_empty() && target.totals.keys == 0);
}

#[test]
fn a_call_of_another_attempt_is_refused() {
    for (present, called) in [(ATTEMPT, ATTEMPT - 1), (ATTEMPT, ATTEMPT + 1), (0, ATTEMPT), (0, 0)] {
        let mut target = Partition { attempt: present, ..source() };
        let before = target.records.clone();
        assert_eq!(copy(&Partition::default(), &mut target, called, true)[0], Err(Stop::Closed));
        assert_eq!(target.records, before);
    }
}
