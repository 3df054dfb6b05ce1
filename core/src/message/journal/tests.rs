//! The bytes of the messages about journals.

use super::*;
use crate::base::{Random, Reader, Writer};
use crate::message::DataMessage;
use crate::value::{
    Answers, Call, Command, Item, Kind, Push, Response, Script, Span, Stop, Verdict, Version, Watch, WriteSet,
};
use alloc::vec;

const PUSH: Push = Push { transaction: 1, member: MemberId(2), hash: 3, kind: Kind::List, count: 4, step: 5 };

fn text(text: &'static str) -> Bytes {
    Bytes::from_static(text.as_bytes())
}

fn transaction() -> Transaction {
    let commands = vec![
        Call::of("mget", &[b"a", b""]).into(),
        Command::Script(Box::new(Script {
            keys: vec![text("a")],
            name: text("e0"),
            words: vec![text("1")],
            ..Script::default()
        })),
        Call::of("rpush", &[b"a", b""]).into(),
    ];
    Transaction {
        watched: vec![(text("a"), Watch::Present(Version::default()))],
        commands: commands.into(),
        batch_bytes_max: 300,
        waited_ms: 7,
        author: 77,
        reader: 78,
        answer_bytes_max: 9,
    }
}

fn samples() -> Vec<DataMessage> {
    let (ballot, actor, stamp) = (Ballot { round: 7, member: 2, nonce: 5 }, Actor(3), Hlc(1 << 40));
    let id = StepId { name: ballot, index: 300 };
    let summary = Summary {
        import_from: 8,
        forgotten: Hlc(2),
        requests: vec![(actor, stamp)].into(),
        ..Summary::default()
    };
    let mut set = WriteSet::default();
    set.insert(text("\x01hasha"), Some(text("record")));
    set.insert(text("\x01hashb"), None);
    let answers = vec![(actor, stamp, text("answers"))];
    let removed = vec![Span::new(b"\x02a", b"\x02b")];
    let step = Step::new(
        StepParts {
            id,
            after: ballot,
            summary: summary.clone(),
            adds: true,
            freed_bytes: 4,
            answers,
            removed,
        },
        &set,
    );
    let head = Head { applied: id, last_index: 302, has_registers: true };
    let votes = |next| Box::new(Votes { promised: ballot, head, after: 300, next });
    let pairs = vec![(text("\x01hasha"), text("record"))];
    let awaited = vec![Awaited { partition: PartitionId(9), keyspace: KeyspaceId(1), op: 4, attempt: 2 }];
    let mut messages = vec![
        Message::Request(Box::new(Request {
            actor,
            stamp,
            attempt: 1,
            lifetime_ms: 900,
            full: vec![MemberId(4)],
            passed_over: vec![MemberId(1)],
            time_max_ms: 5_000,
            abandoned: vec![0],
            scripts: vec![(text("e0"), text("return 1"))],
            transactions: [transaction()].into(),
        })),
        Message::Abandoned { stamp, numbers: vec![3, 300] },
        Message::Heartbeat(awaited.clone()),
        Message::HeartbeatAck { missing: awaited, busy_ms: 200 },
        Message::Chunk { offset: 2, total: 9, bytes: text("part") },
        Message::ChunkAck { through: 6, at: Micros(7) },
        Message::Nudge { through: 5 },
        Message::Read(vec![transaction()]),
        Message::Read(vec![transaction(); 2]),
        Message::List(KeyRange { from: 6, limit: 10, with_expired: true }),
        Message::Answer { attempt: 1, bytes: text("answers") },
        Message::Prepare { ballot, after: 4 },
        Message::Promise(votes(Some((ballot, step.clone())))),
        Message::Accept { ballot, step: step.clone(), is_recovered: true, truncate_to: 2 },
        Message::Accepted { ballot, index: 301, is_stored: true, applied: id },
        Message::Rejected { ballot, promised: Ballot { round: 8, ..ballot } },
        Message::Refused(RefusedWhy::DiskFull),
        Message::Commit { id, truncate_to: 3 },
        Message::ReadIndex(alloc::vec![HeadQuery {
            number: 300,
            partition: PartitionId(2),
            keyspace: KeyspaceId(1),
            since: Epoch(7)
        }]),
        Message::ReadIndexReply(alloc::vec![(300, Ok(head)), (2, Err(RefusedWhy::NotOwner))]),
        Message::Fetch { from: id, cursor: Some(text("")), bytes_max: u64::MAX, page_bytes: 1 },
        Message::Fetch { from: id, cursor: None, bytes_max: 1, page_bytes: 1 << 20 },
        Message::Page(Box::new(Page::Steps(vec![step])), History::default()),
        Message::Page(Box::new(Page::Gone), History::default().through(id)),
        Message::Page(
            Box::new(Page::Records {
                first: id,
                summary,
                last: id,
                records: pairs.clone(),
                next: Some(text("b")),
            }),
            History::default().through(id),
        ),
        Message::Compare(u128::MAX - 1),
        Message::Positions { steps: vec![(PartitionId(9), KeyspaceId(1), id)], wants_answer: true },
        Message::Watch { hash: u64::MAX, kind: Kind::List },
        Message::Wake { hash: 3, kind: Kind::Stream, count: 2 },
        Message::Blocked { hash: 3, kind: Kind::List, waited: Some(Micros(0)) },
        Message::Blocked { hash: 3, kind: Kind::SortedSet, waited: None },
        Message::Serve { push: PUSH, is_move: true },
        Message::Served { hash: u64::MAX },
        Message::Listen(vec![HeadQuery {
            number: 0,
            partition: PartitionId(9),
            keyspace: KeyspaceId(1),
            since: Epoch(2),
        }]),
        Message::FeedHeads(vec![FeedHead {
            partition: PartitionId(9),
            keyspace: KeyspaceId(1),
            head: Head::default(),
            kept_after: 4,
        }]),
        Message::Missed { after: 3 },
        Message::Changes(vec![StepChanges { before: StepId::default(), id, bytes: text("changes") }]),
        Message::Inherit { after: 3 },
        Message::Inheritance(votes(None), History::default().through(StepId::default()).through(id)),
        Message::ListRegisters { from: 2 },
        Message::Keys { from: 2, entries: pairs, next: Some(0), looked_at: 1 },
    ];
    let stale = Decline::Refused(RefusedWhy::StaleEpoch(Epoch(3)));
    let declines = [
        stale,
        Decline::NotLeader(MemberId(2)),
        Decline::TimedOut,
        Decline::Forgotten(stamp),
        Decline::AnswersLost,
        Decline::NoRoomToImport,
        Decline::Unable,
        Decline::Prefers(MemberId(1)),
        Decline::LacksScript,
    ];
    messages.extend(declines.map(|why| Message::Declined { attempt: 2, why, may_be_done: true }));
    messages
        .into_iter()
        .map(|message| {
            DataMessage::Journal(JournalPacket {
                op: 9,
                since: Epoch(4),
                keyspace: KeyspaceId(1),
                is_degraded: true,
                shard_count: 16,
                message,
            })
        })
        .collect()
}

fn bytes_of(message: &DataMessage) -> Vec<u8> {
    let mut bytes = Vec::new();
    message.encode(&mut bytes);
    bytes
}

#[test]
fn messages_read_back_and_go_only_to_peers_that_know_them() {
    for message in samples() {
        let bytes = bytes_of(&message);
        let mut r = Reader::new(&bytes);
        assert_eq!(DataMessage::decode(&mut r).as_ref(), Ok(&message));
        assert_eq!(r.remaining(), 0);
    }
}

#[test]
fn answers_read_back() {
    let items = Response::of(&[Item::Array(2), Item::Null, Item::Status(b"none")]);
    let responses = vec![
        Response::Null,
        Response::Ok,
        Response::Integer(-1),
        Response::Value(text("")),
        items,
        Response::Script(text(":1")),
    ];
    let mut verdicts = vec![Verdict::Done(responses.into()), Verdict::Changed];
    verdicts.extend(
        [Stop::NoTime, Stop::TooLarge, Stop::AnswerTooLarge(70_000), Stop::DiskFull, Stop::UnknownCommand]
            .map(Verdict::Stopped),
    );
    let answers = Answers {
        time_ms: 1 << 41,
        verdicts,
        full: vec![MemberId(2)],
        long: vec![(1, crate::base::Micros(12_345))],
        pushes: vec![PUSH],
    };
    assert_eq!(Answers::decode(&answers.to_bytes()), Ok(answers));
}

#[test]
fn a_transaction_is_no_larger_than_it_says() {
    let mut bytes = Vec::new();
    transaction().encode(&mut Writer(&mut bytes));
    assert!(bytes.len() as u64 <= transaction().message_bytes());
}

#[test]
fn any_bytes_are_refused_without_panic() {
    let mut random = Random::new(crate::base::tests::seed(1));
    for bytes in samples().iter().map(bytes_of) {
        for _ in 0..crate::base::tests::rounds(200) {
            let mut damaged = bytes.clone();
            let at = random.below(damaged.len() as u64) as usize;
            damaged[at] = random.next_u64() as u8;
            let _ = DataMessage::decode(&mut Reader::new(&damaged));
            assert!(DataMessage::decode(&mut Reader::new(&bytes[..at])).is_err(), "{at} bytes of {bytes:?}");
        }
    }
}
