//! Data messages read back as they were written.

use super::*;
use crate::base::Random;
use bytes::Bytes;

fn samples() -> Vec<DataMessage> {
    let stamp = Stamp { hlc: Hlc(7), member: MemberId(3) };
    let key = Bytes::from_static(b"key");
    let (op, epoch, keyspace) = (9, Epoch(4), KeyspaceId(0));
    let mut seen = VersionVector::new();
    seen.add(Dot { actor: Actor(1), counter: 2 });
    let forward = |expiry| Forward {
        op,
        epoch,
        keyspace,
        key: key.clone(),
        stamp,
        value: Some(key.clone()),
        context: Some(seen.clone()),
        expiry,
        w: 2,
        lifetime_ms: 6,
        is_final: true,
    };
    let paged = PagedCell { keyspace, key: key.clone(), cell: key.clone() };
    let reason = Reason::Hint { target: MemberId(1) };
    alloc::vec![
        DataMessage::Write(Write { op, epoch, keyspace, reason, key: key.clone(), cell: key.clone() }),
        DataMessage::WriteAnswer { op, answer: WriteAnswer::Outrun(stamp) },
        DataMessage::WriteAnswer { op, answer: WriteAnswer::HeldAfter(Before { stamp, was_there: true }) },
        DataMessage::WriteAnswer { op, answer: WriteAnswer::Refused(RefusedWhy::StaleEpoch(epoch)) },
        DataMessage::Read(Read { op, epoch, keyspace, target: Some(MemberId(2)), key: key.clone() }),
        DataMessage::ReadAnswer { op, answer: ReadAnswer::Cell(key.clone()) },
        DataMessage::Forward(forward(Expiry::At(5)).into()),
        DataMessage::Forward(forward(Expiry::Never).into()),
        DataMessage::Forward(forward(Expiry::Keep).into()),
        DataMessage::ForwardAnswer { op, answer: ForwardAnswer::Done { existed: true, acks: 2, hinted: 1 } },
        DataMessage::ForwardAnswer { op, answer: ForwardAnswer::Expired(300) },
        DataMessage::ForwardAnswer { op, answer: ForwardAnswer::Ahead(300) },
        DataMessage::ForwardAnswer { op, answer: ForwardAnswer::Refused(RefusedWhy::DiskFull) },
        DataMessage::ForwardAnswer {
            op,
            answer: ForwardAnswer::PartlyStored { full: alloc::vec![MemberId(2)] }
        },
        DataMessage::Pull(Pull { op, epoch, from: Position { keyspace, hash: 8 } }, Vec::new()),
        DataMessage::Pull(
            Pull { op, epoch, from: Position { keyspace: KeyspaceId(3), hash: 8 } },
            alloc::vec![(keyspace, Box::new([7; 32])), (KeyspaceId(1), Box::new([1 << 90; 32]))]
        ),
        DataMessage::PullPage {
            op,
            page: Some((alloc::vec![paged.clone()], Some(Position { keyspace, hash: 3 }))),
            through: Hlc(0)
        },
        DataMessage::PullPage {
            op,
            page: Some((alloc::vec![paged.clone()], Some(Position { keyspace: KeyspaceId(1), hash: 3 }))),
            through: Hlc(0)
        },
        DataMessage::PullPage { op, page: Some((alloc::vec![paged], None)), through: Hlc(5) },
        DataMessage::Scan(Scan { op, epoch, keyspace, from: 0, limit: 10 }),
        DataMessage::ScanPage {
            op,
            keys: alloc::vec![ScannedKey { hash: 1, key, stamp, live: true }],
            next: None,
            listing: Listing::Whole
        },
        DataMessage::ScanPage { op, keys: alloc::vec![], next: Some(9), listing: Listing::Dead },
        DataMessage::Count { op, keyspace },
        DataMessage::Count { op, keyspace: KeyspaceId(1) },
        DataMessage::CountAnswer { op, count: 12 },
        DataMessage::Pressure { steps: 7 },
        DataMessage::HintsAsked { op },
        DataMessage::HintsKept { op, count: 3, shard_count: 4 },
        DataMessage::Write(Write {
            op,
            epoch,
            keyspace,
            reason: Reason::Owner { through: Hlc(5) },
            key: Bytes::from_static(b"key"),
            cell: Bytes::from_static(b"cell")
        }),
        DataMessage::WriteAnswer { op, answer: WriteAnswer::Refused(RefusedWhy::Past) },
        DataMessage::Round { op, epoch, step: RoundStep::Know, through: Hlc(5) },
        DataMessage::RepairRound { op, epoch, step: RoundStep::Agree, without: MemberId(3) },
        DataMessage::RecopyRound { op, epoch, step: RoundStep::Home, lost: MemberId(4) },
        DataMessage::RoundDone { op, step: RoundStep::Free, life: 8 },
        DataMessage::SumsAsked { op, epoch, of: SumsOf::RootsUnless(1 << 100) },
        DataMessage::SumsAsked { op, epoch, of: SumsOf::Range(KeyspaceId(1), 7, u32::MAX) },
        DataMessage::SumsAsked { op, epoch, of: SumsOf::Leaves(KeyspaceId(1), 31) },
        DataMessage::SumsAsked { op, epoch, of: SumsOf::Branches(KeyspaceId(1)) },
        DataMessage::SumsTold { op, sums: None },
        DataMessage::SumsTold { op, sums: Some(alloc::vec![1 << 100, 2]) },
    ]
}

#[test]
fn messages_read_back() {
    for message in samples() {
        let mut bytes = Vec::new();
        message.encode(&mut bytes);
        let mut r = Reader::new(&bytes);
        assert_eq!(DataMessage::decode(&mut r).as_ref(), Ok(&message));
        assert_eq!(r.remaining(), 0);
    }
}

#[test]
fn a_bundle_reads_back_unless_it_holds_another() {
    let parts = (0..).map(PartitionId).zip(samples()).filter(|(_, part)| part.weight_in_bundle().is_some());
    let bundle = DataMessage::Bundle(parts.collect());
    let nested = DataMessage::Bundle(alloc::vec![(PartitionId(0), bundle.clone())]);
    assert!(bundle.parts(PartitionId(0)).count() > 6);
    for (message, is_read) in [(bundle, true), (nested, false)] {
        let mut bytes = Vec::new();
        message.encode(&mut bytes);
        assert_eq!(DataMessage::decode(&mut Reader::new(&bytes)).ok(), is_read.then_some(message));
    }
}

/// Nodes of other builds read them.
#[test]
fn requests_keep_their_bytes() {
    let head = |tag: u8| [&[tag][..], &9u64.to_le_bytes(), &[4, 0]].concat();
    let stamp = [&7u64.to_le_bytes()[..], &3u16.to_le_bytes()].concat();
    let key = b"\x03key";
    let hint_for_1 = [2, 1, 0];
    let write = [&head(1)[..], &hint_for_1, key, key].concat();
    let for_2 = 3u32.to_le_bytes();
    let read = [&head(3)[..], &for_2, key].concat();
    let has_value_context_and_is_final = [7];
    let context = [&[1][..], &1u64.to_le_bytes(), &[2]].concat();
    let ends_at_5 = [2, 5];
    let w_and_lifetime = [2, 6, 0, 0, 0];
    let forward = [
        &head(5)[..],
        key,
        &stamp,
        &has_value_context_and_is_final,
        key,
        &context,
        &ends_at_5,
        &w_and_lifetime,
    ]
    .concat();
    for expected in [write, read, forward] {
        let message = samples().into_iter().find(|message| message.kind() == expected[0]).unwrap();
        let mut bytes = Vec::new();
        message.encode(&mut bytes);
        assert_eq!(bytes, expected, "{message:?}");
    }
}

#[test]
fn any_bytes_are_refused_without_panic() {
    let mut random = Random::new(crate::base::tests::seed(1));
    for message in samples() {
        let mut bytes = Vec::new();
        message.encode(&mut bytes);
        for _ in 0..crate::base::tests::rounds(200) {
            let mut damaged = bytes.clone();
            let at = random.below(damaged.len() as u64) as usize;
            damaged[at] = random.next_u64() as u8;
            damaged.truncate(random.between(1, damaged.len() as u64) as usize);
            let _ = DataMessage::decode(&mut Reader::new(&damaged));
        }
    }
}
