//! The four rules, against members whose answers change in the middle of a read.

use super::*;
use crate::base::{Epoch, KeyspaceId, MemberId, Micros, PartitionId, Random};
use crate::data::{BackupKey, BackupRange, JournalId};
use crate::ring::{Keyspace, Member, Mode, PartitionState, Topology};
use crate::version::{Actor, Body, Cell, Dot, Hlc, Sibling, Stamp};
use alloc::{string::String, string::ToString, vec, vec::Vec};
use bytes::Bytes;
use core::assert_matches;

/// Five members, named by their numbers. The first three own the only partition.
fn topology() -> Topology {
    let state =
        PartitionState { owners: (0..3).map(MemberId).collect(), since: Epoch(1), ..Default::default() };
    let available = Keyspace { id: KeyspaceId(0), mode: Mode::Available, ..Keyspace::strong(3) };
    let members = (0..5).map(|id| Member::new(MemberId(id), id.to_string(), id.into())).collect();
    Topology::new(7, members, vec![state], vec![available])
}

/// A write at that time; a deletion if there is no value.
fn cell(time: u64, value: Option<&'static str>) -> Bytes {
    let body = value.map_or(Body::Tombstone, |value| Body::Value(value.into()));
    let stamp = Stamp { hlc: Hlc(time), member: MemberId(0) };
    Cell::first(Sibling { dot: Dot { actor: Actor(1), counter: time }, stamp, body, expiry: None }).to_bytes()
}

/// Members 0 to 2 are owners, and 3 has hints for 0. `page` also gets the number of pages that were read before.
struct Scripted {
    down: &'static [u64],
    lost: &'static [MemberId],
    page: fn(PageQuery, u32) -> Page,
    /// Changes the topology once the first page was read.
    change: fn(&mut Topology),
    count: u32,
}

fn scripted(page: fn(PageQuery, u32) -> Page) -> Scripted {
    Scripted { down: &[], lost: &[], page, change: |_| {}, count: 0 }
}

impl Scripted {
    fn survey(&self, name: Option<&str>) -> Result<Survey, String> {
        let store = name.map_or(0, |name| name.parse().unwrap());
        if self.down.contains(&store) {
            return Err("down".into());
        }
        let mut topology = topology();
        if self.count > 0 {
            (self.change)(&mut topology);
        }
        let range = BackupRange { partition: PartitionId(0), hints_for: Some(MemberId(0)) };
        Ok(Survey {
            store,
            now_ms: 0,
            hinted: Vec::from_iter((store == 3).then_some(range)),
            topology,
            at_risk: Vec::new(),
            lost: self.lost.to_vec(),
        })
    }

    fn answer(&mut self, Question { member, query }: Question) -> Result<Answer, String> {
        match query {
            Query::Survey => self.survey(member.as_deref()).map(|survey| Answer::Survey(survey.into())),
            Query::Page(query) => {
                self.count += 1;
                Ok(Answer::Page((self.page)(query, self.count - 1)))
            }
            Query::Journal(_) => Err("it has no journals".into()),
        }
    }

    /// Returns the stored bytes of the entries, how the backup has ended, and when.
    fn back_up(mut self) -> (Vec<Bytes>, Result<Summary, Failure>, Micros) {
        let (mut now, mut found) = (Micros(0), Vec::new());
        let mut collector = Collector::new(now, 0);
        loop {
            match collector.poll() {
                Some(Output::Ask(questions)) => {
                    let answers = questions.into_iter().map(|question| self.answer(question)).collect();
                    collector.handle(now, Input::Answers(answers));
                }
                Some(Output::Entry(entry)) => found.push(entry.stored),
                Some(Output::End(end)) => return (found, end, now),
                Some(_) => {}
                None => {
                    now = collector.wake_at().unwrap();
                    collector.handle(now, Input::Wake);
                }
            }
        }
    }
}

fn milk() -> Bytes {
    cell(1, Some("milk"))
}

fn holding(stored: Option<Bytes>) -> Page {
    let copies = Vec::from_iter(stored.map(|stored| (BackupKey { hash: 9, ..Default::default() }, stored)));
    Page { since: Epoch(1), through: Hlc(0), next: Cursor::END, copies, heads: Vec::new() }
}

fn collect(members: Scripted) -> Result<Vec<Bytes>, String> {
    let (found, end, _) = members.back_up();
    end.map(|_| found).map_err(Failure::into_message)
}

#[test]
fn fewer_than_w_members_may_be_missing_even_if_they_own_nothing() {
    let without =
        |down| collect(Scripted { down, ..scripted(|query, _| holding((query.store == 2).then(milk))) });
    assert_eq!(without(&[1]), Ok(vec![milk()]));
    assert!(without(&[3, 4]).unwrap_err().ends_with("\n  3: down\n  4: down"));
}

#[test]
fn members_whose_data_is_lost_put_a_partition_at_risk_and_others_are_needed() {
    let members =
        |down| Scripted { down, lost: &[MemberId(1), MemberId(2)], ..scripted(|_, _| holding(Some(milk()))) };
    let (found, end, _) = members(&[1, 2]).back_up();
    assert_eq!((found.len(), end.unwrap().at_risk), (1, vec![PartitionId(0)]));
    assert!(collect(members(&[1, 2, 3])).unwrap_err().ends_with("3: down"));
}

#[test]
fn a_hint_that_is_delivered_meanwhile_is_found() {
    let members = scripted(|query, count| holding((query.store == if count < 3 { 3 } else { 0 }).then(milk)));
    assert_eq!(collect(members), Ok(vec![milk()]));
}

#[test]
fn a_partition_that_moves_is_read_from_its_new_owners() {
    let members = scripted(|query, _| Page { since: Epoch(2), ..holding((query.store == 4).then(milk)) });
    let change = |topology: &mut Topology| {
        (topology.epoch, topology.partitions[0].since) = (Epoch(2), Epoch(2));
        topology.partitions[0].owners[0] = MemberId(4);
    };
    assert_eq!(collect(Scripted { change, ..members }), Ok(vec![milk()]));
}

#[test]
fn a_key_whose_tombstone_is_removed_meanwhile_stays_deleted() {
    let members = scripted(|query, count| match query.store {
        0 if count < 4 => holding(Some(milk())),
        3 => holding(Some(milk())),
        _ => Page { through: Hlc(2), ..holding(None) },
    });
    assert_eq!(collect(members), Ok(vec![]));
}

#[test]
fn a_tombstone_counts_although_it_is_on_a_later_page_of_its_member() {
    let members = scripted(|query, _| match query.store {
        0 => holding(Some(milk())),
        _ if query.from == Cursor::default() => {
            Page { next: Cursor::of(&BackupKey { hash: 9, ..Default::default() }), ..holding(None) }
        }
        _ => holding(Some(cell(2, None))),
    });
    assert_eq!(collect(members), Ok(vec![]));
}

#[test]
fn it_waits_half_a_minute_for_members_that_fail_after_the_beginning() {
    let (_, end, now) = scripted(|_, _| Page { since: Epoch(0), ..holding(None) }).back_up();
    assert_matches!(end, Err(Failure::Unavailable(_)));
    assert_eq!(now.as_millis() / 1_000, 30);
}

fn page_query() -> Query {
    Query::Page(PageQuery { store: 0, partition: 0, hints_for: None, from: Cursor(0), journals: true })
}

#[test]
fn a_page_that_was_cut_off_is_not_taken_for_a_shorter_one() {
    let copies = vec![(BackupKey::default(), milk()); 2];
    let page = Page { copies: copies.clone(), ..holding(None) };
    let bytes = Bytes::from(Answer::encode(&Ok(Answer::Page(page))));
    assert_matches!(Answer::decode(&page_query(), &bytes), Ok(Answer::Page(page)) if page.copies == copies);
    assert!((0..bytes.len()).all(|length| Answer::decode(&page_query(), &bytes.slice(..length)).is_err()));
}

#[test]
fn no_answer_makes_the_collector_panic() {
    let (mut random, head) = (Random::named(1, "answers"), Answer::encode(&Ok(Answer::Journal(None))));
    let journal = JournalId { partition: PartitionId(0), keyspace: KeyspaceId(0) };
    let journal = Query::Journal(JournalQuery { store: 0, journal, from: Default::default(), cursor: None });
    for _ in 0..2_000 {
        let (mut bytes, byte_max) = (head.clone(), [3, 256][random.below(2) as usize]);
        bytes.extend((0..random.below(100)).map(|_| random.below(byte_max) as u8));
        for query in [&Query::Survey, &page_query(), &journal] {
            let _ = Answer::decode(query, &bytes.clone().into());
        }
    }
}
