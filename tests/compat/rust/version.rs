//! `version`: what a key holds, and how two copies of it merge.

use crate::{fields, implements};
use bytes::Bytes;
use kvorum_core::base::{DecodeError, KeyspaceId, MemberId, Micros, Reader, Sabotage, Writer};
use kvorum_core::version::{
    APART, Actor, Body, CELL_VALUE_BYTES_MAX, Cell, ClientContext, Clock, Collected, ContextError, Cover,
    Dot, ExpireWhen, Expiry, ExpiryMark, Hlc, Merged, Resolve, SIBLING_COUNT_MAX, SIBLING_COUNT_WARN,
    SKEW_MS_MAX, Sibling, Stamp, VersionVector, decode_context, encode_context, peek_winner_stamp,
};

fields!(Merged { cell: Cell, discarded: u32, collisions: u32 });
fields!(ClientContext { seen: VersionVector, hlc: Hlc });
fields!(Hlc { 0: u64 });
fields!(Actor { 0: u64 });
implements!(Hlc, Stamp, Actor, Dot => Copy + Ord + std::hash::Hash);
implements!(Cell, Sibling, VersionVector => Clone + Eq + Send + Sync);
implements!(ContextError => std::error::Error);

const _: (u32, usize, usize, u64, Micros, u64) =
    (CELL_VALUE_BYTES_MAX, SIBLING_COUNT_MAX, SIBLING_COUNT_WARN, SKEW_MS_MAX, APART, Actor::GENERATION_MASK);

fn stamp(member: u16, at_ms: u64) -> Stamp {
    Stamp { hlc: Hlc::from_millis(at_ms), member: MemberId(member) }
}

/// The first write of a member.
fn write(member: u16, at_ms: u64, body: Body) -> Sibling {
    let dot = Dot { actor: Actor::new(MemberId(member), 1), counter: 1 };
    Sibling { dot, stamp: stamp(member, at_ms), body, expiry: None }
}

fn milk() -> Cell {
    Cell::first(write(1, 100, Body::Value("milk".into())))
}

fn eggs() -> Cell {
    Cell::first(write(2, 200, Body::Value("eggs".into())))
}

fn values(cell: &Cell, now_ms: u64) -> Vec<Bytes> {
    cell.live(now_ms).iter().filter_map(|sibling| sibling.value()).cloned().collect()
}

#[test]
fn concurrent_writes_stay_until_a_write_has_seen_both() {
    let last: Merged = milk().merge(&eggs(), Resolve::Lww, Sabotage::NONE);
    assert_eq!((values(&last.cell, 0), last.discarded), (vec!["eggs".into()], 1));

    let both: Cell = milk().merge(&eggs(), Resolve::Siblings, Sabotage::NONE).cell;
    assert_eq!(values(&both, 0), ["eggs", "milk"]);
    assert_eq!((both.siblings().len(), both.identity_count(), both.check()), (2, 2, Ok(())));
    assert_eq!((both.winner(0), both.stamp_max()), (Some(both.top()), stamp(2, 200)));
    assert!(both.holds(stamp(1, 100)));
    assert_eq!(both.hinders(stamp(3, 150), Cover::Held, Resolve::Siblings), Some(stamp(2, 200)));
    assert_eq!(both.repeated_by(&eggs().top().body, &VersionVector::new()), Some(eggs().top()));
    let digest: u64 = both.digest(7);
    assert_eq!(digest, eggs().merge(&milk(), Resolve::Siblings, Sabotage::NONE).cell.digest(7));
    assert_ne!(digest, milk().digest(7));

    let cart = write(3, 300, Body::Value("milk, eggs".into()));
    let mut resolved: Cell = both.put(cart, Cover::Context(both.context()), Resolve::Siblings).cell;
    assert_eq!(values(&resolved, 0), ["milk, eggs"]);
    assert!(resolved.replaces(&both));
    resolved.forget_replaced();
    assert_eq!(resolved.context().len(), 1);
}

#[test]
fn a_version_vector_covers_what_it_has_seen() {
    let dot: Dot = milk().top().dot;
    assert_eq!((dot.actor.member(), dot.actor.generation()), (MemberId(1), 1_u64));
    let mut seen = VersionVector::new();
    assert!(seen.is_empty() && !seen.covers(dot));
    seen.add(Dot { counter: 3, ..dot });
    assert!(seen.covers(dot) && !seen.covers_all(eggs().context()));
    seen.join(eggs().context());
    assert_eq!(seen.counter(dot.actor), 3_u64);
    assert_eq!(seen.iter().map(|dot: Dot| dot.counter).collect::<Vec<_>>(), [3, 1]);
}

#[test]
fn cells_and_contexts_read_back() {
    let (cell, mut encoded) = (milk(), Vec::new());
    cell.encode(&mut encoded);
    let bytes: Bytes = cell.to_bytes();
    assert_eq!(bytes, encoded);
    assert_eq!(Cell::decode(&bytes), Ok::<_, DecodeError>(milk()));
    assert_eq!(peek_winner_stamp(&bytes), Some(stamp(1, 100)));

    let context: Bytes = encode_context(9, KeyspaceId(0), b"cart", &cell);
    let read: ClientContext = decode_context(9, KeyspaceId(0), b"cart", &context).unwrap();
    assert_eq!((&read.seen, read.hlc), (cell.context(), cell.hlc_max()));
    assert_eq!(decode_context(9, KeyspaceId(0), b"other", &context), Err(ContextError));
}

#[test]
fn values_expire() {
    let mut cell = milk();
    assert!(cell.set_expiry(cell.top().dot, ExpiryMark { stamp: stamp(1, 150), at_ms: Some(500) }));
    assert_eq!((cell.top().expires_at_ms(), cell.lives_until_ms()), (Some(500_u64), 500_u64));
    assert!(cell.top().is_live(499) && !cell.top().is_live(501));
    assert_eq!((cell.expired_at_ms(501), cell.newest()), (Some(500), stamp(1, 150)));

    let ends = [Expiry::Never, Expiry::At(9), Expiry::Keep].map(|expiry| expiry.at_ms(Some(5)));
    assert_eq!(ends, [None, Some(9), Some(5)]);
    let mut bytes = Vec::new();
    Expiry::At(9).encode(&mut Writer(&mut bytes));
    assert_eq!(Expiry::decode(&mut Reader::new(&bytes)), Ok(Expiry::At(9)));

    use ExpireWhen::{Always, Earlier, HasExpiry, HasLater, Later, NoExpiry};
    let allowed =
        [Always, NoExpiry, HasExpiry, Later, Earlier, HasLater].map(|when| when.allows(Some(5), Some(9)));
    assert_eq!(allowed, [true, false, true, true, false, false]);
    assert_eq!(ExpireWhen::decode(&mut Reader::new(&[Later as u8])), Ok(Later));
}

#[test]
fn what_is_dead_can_be_collected() {
    let deleted = Cell::first(write(3, 300, Body::Tombstone));
    let (before, after) = (Hlc::from_millis(50), Hlc::from_millis(400));
    assert!(deleted.is_dead());
    assert_eq!(deleted.collectable_at(), Some(Hlc::from_millis(300)));
    assert_eq!([before, after].map(|at| deleted.collected(at)), [Collected::Whole, Collected::Nothing]);
    assert_eq!(deleted.admitted(after, None, false), Collected::Nothing);
    assert_eq!(deleted.newer(before), Collected::Whole);
    let mixed = deleted.merge(&milk(), Resolve::Siblings, Sabotage::NONE).cell;
    assert!(matches!(mixed.collected(after), Collected::Part(rest) if rest.siblings() == milk().siblings()));
}

#[test]
fn a_clock_never_goes_back() {
    let (mut clock, wall) = (Clock::restored(Hlc(0)), Micros::from_millis(50));
    let first: Hlc = clock.next(wall);
    assert_eq!((first.millis(), clock.last()), (50_u64, first));
    clock.rested(wall);
    assert!(clock.shown_by(wall) >= first);
    assert!(clock.late(wall, true).is_late_and_awaited());
    milk().observe(&mut clock);
    assert!(clock.next(wall) > milk().hlc_max());
    clock.observe(Hlc::from_millis(900));
    assert_eq!(clock.raise_ceiling(), Some(clock.ceiling()));
    assert!(Clock::restored(clock.ceiling()).next(wall) > clock.last());
}
