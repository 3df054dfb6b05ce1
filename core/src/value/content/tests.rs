//! Updates as Redis words them, and requests that come twice.

use super::*;
use crate::value::Lifetime;
use crate::value::{Misfit, When};
use crate::version::ExpireWhen;

const NOW_MS: u64 = 1_000_000;

fn text(value: &'static str) -> Bytes {
    Bytes::from_static(value.as_bytes())
}

fn set(value: &'static str, when: When) -> Update {
    Update::Set { value: text(value), expiry: Lifetime::Forever, when, returns_old: false }
}

/// Carries out updates one after the other, each in a request of its own.
struct Key {
    content: Content,
    stamp: u64,
    now_ms: u64,
}

impl Key {
    fn new() -> Key {
        Key { content: Content::default(), stamp: NOW_MS << 16, now_ms: NOW_MS }
    }
    fn ask(&mut self, update: Update) -> Outcome {
        self.stamp += 1;
        let request =
            Request { actor: Actor(1), stamp: Hlc(self.stamp), updates: &[update], is_remote: true };
        let outcome = self.content.apply(request, self.now_ms, 12).unwrap().remove(0);
        // Stored and read back between any two.
        self.content = Content::decode(&self.content.to_bytes()).unwrap();
        outcome
    }
    fn value(&self) -> Option<&[u8]> {
        self.content.live(self.now_ms).map(|held| &held.bytes[..])
    }
}

#[test]
fn values_change_on_their_conditions_only() {
    let mut key = Key::new();
    let (done, unmet) = (|existed| Outcome::Done { existed }, |existed| Outcome::Unmet { existed });
    assert_eq!(key.ask(set("a", When::Present)), unmet(false));
    assert_eq!(key.ask(set("a", When::Absent)), done(false));
    assert_eq!(key.ask(set("b", When::Absent)), unmet(true));
    assert_eq!(key.ask(set("b", When::Equal(text("x")))), unmet(true));
    assert_eq!(key.ask(set("b", When::Equal(text("a")))), done(true));
    assert_eq!(key.ask(set("c", When::Unequal(text("b")))), unmet(true));
    let Outcome::Found(Some(held)) = key.ask(Update::Read) else { panic!("b is there") };
    assert_eq!(key.ask(set("c", When::Unchanged(held.version))), done(true));
    assert_eq!(key.ask(set("d", When::Unchanged(held.version))), unmet(true));
    let take = Update::Delete { when: When::Always, returns_old: true };
    assert_eq!(key.ask(take.clone()), Outcome::Value(Some(text("c"))));
    assert_eq!(key.ask(take), Outcome::Value(None));
    assert_eq!(key.ask(set("e", When::Unchanged(Version::default()))), done(false));
}

#[test]
fn numbers_and_parts_are_those_of_redis() {
    let mut key = Key::new();
    assert_eq!(key.ask(Update::Add(5)), Outcome::Number(5));
    assert_eq!(key.ask(Update::Add(i64::MAX)), Outcome::Misfit(Misfit::Overflow));
    assert_eq!(key.ask(Update::Add(-7)), Outcome::Number(-2));
    assert_eq!(key.ask(Update::Append(text("x"))), Outcome::Number(3));
    assert_eq!(key.ask(Update::Add(1)), Outcome::Misfit(Misfit::NoInteger));
    assert_eq!(key.ask(Update::Overwrite(5, text("yz"))), Outcome::Number(7));
    assert_eq!(key.value(), Some(&b"-2x\0\0yz"[..]));
    assert_eq!(key.ask(Update::Overwrite(11, text("yz"))), Outcome::Misfit(Misfit::TooLong));
    assert_eq!(key.ask(Update::Overwrite(u32::MAX, text(""))), Outcome::Number(7));
    key.ask(set("1.5", When::Always));
    let by = crate::value::Decimal::parse(b"1e1").unwrap();
    assert_eq!(key.ask(Update::AddDecimal(by)), Outcome::Value(Some(text("11.5"))));
}

#[test]
fn a_value_that_has_ended_is_not_there() {
    let mut key = Key::new();
    let update = |expiry, when| Update::Expire { expiry, when, returns_value: false };
    assert_eq!(key.ask(update(Lifetime::Until(5), ExpireWhen::Always)), Outcome::Unmet { existed: false });
    key.ask(set("a", When::Always));
    let at = NOW_MS + 10;
    assert_eq!(key.ask(update(Lifetime::Until(at), ExpireWhen::HasExpiry)), Outcome::Unmet { existed: true });
    assert_eq!(key.ask(update(Lifetime::Until(at), ExpireWhen::Always)), Outcome::Done { existed: true });
    assert_eq!(key.ask(Update::Append(text("b"))), Outcome::Number(2), "an end stays with the value");
    assert_eq!(key.content.newest(), Hlc::from_millis(at));
    key.now_ms = at;
    assert_eq!(key.value(), None);
    assert_eq!(key.ask(Update::Add(1)), Outcome::Number(1));
    assert_eq!(key.content.held().unwrap().ends_ms, None);
}

#[test]
fn a_request_is_carried_out_once_and_in_doubt_when_that_is_forgotten() {
    let mut content = Content::default();
    let mut ask = |actor, stamp_ms, now_ms| {
        let request = Request {
            actor: Actor(actor),
            stamp: Hlc::from_millis(stamp_ms),
            updates: &[Update::Add(1)],
            is_remote: true,
        };
        content.apply(request, now_ms, 99).map(|outcomes| outcomes[0].clone())
    };
    let number = |number| Some(Outcome::Number(number));
    assert_eq!((ask(1, 500, 500), ask(1, 500, 500), ask(2, 400, 500)), (number(1), number(1), number(2)));
    assert_eq!(
        (ask(1, 600, 600), ask(1, 500, 600)),
        (number(3), None),
        "a newer request of that node was done"
    );
    // So much later the first two are forgotten, and nobody can tell whether older ones were done.
    assert_eq!(ask(3, 700 + REMEMBERED_MS, 700 + REMEMBERED_MS), number(4));
    assert_eq!((ask(2, 400, 800), ask(4, 600, 800), ask(4, 601, 800)), (None, None, number(5)));
    assert_eq!(
        Content::absent(Hlc(9)).apply(
            Request { actor: Actor(1), stamp: Hlc(9), updates: &[Update::Add(1)], is_remote: true },
            0,
            9
        ),
        None
    );
}

#[test]
fn the_oldest_request_of_too_many_is_forgotten() {
    let mut content = Content::default();
    for actor in 1..=REQUESTS_MAX as u64 + 1 {
        let request =
            Request { actor: Actor(actor), stamp: Hlc(actor), updates: &[Update::Add(1)], is_remote: true };
        assert!(content.apply(request, 0, 99).is_some());
    }
    assert_eq!((content.done.len(), content.forgotten), (REQUESTS_MAX, Hlc(1)));
}

#[test]
fn bytes_that_are_no_content_are_refused() {
    let mut key = Key::new();
    for update in [set("abc", When::Always), Update::Read, Update::Add(1)] {
        key.ask(update);
    }
    let bytes = key.content.to_bytes();
    for length in 0..bytes.len() {
        assert!(Content::decode(&bytes.slice(..length)).is_err());
    }
    for (at, flipped) in crate::base::tests::flipped(&bytes) {
        let flipped = Bytes::from(flipped);
        assert_eq!(Content::check(&flipped).is_ok(), Content::decode(&flipped).is_ok(), "bit {at}");
    }
}

#[test]
fn neither_the_content_nor_the_outcomes_outgrow_a_message() {
    let large = |byte| Bytes::from(alloc::vec![byte; 9 << 20]);
    let swap = |byte| Update::Set {
        value: large(byte),
        expiry: Lifetime::Forever,
        when: When::Always,
        returns_old: true,
    };
    let mut content = Content::default();
    let mut ask = |stamp, updates: &[Update], is_remote| {
        let outcomes =
            content.apply(Request { actor: Actor(1), stamp: Hlc(stamp), updates, is_remote }, 0, 16 << 20);
        assert!(content.to_bytes().len() as u64 <= MESSAGE_BYTES_MAX);
        (outcomes, content.held().map(|held| held.bytes[0]))
    };
    let (old, cut) = (|byte| Outcome::Value(Some(large(byte))), Outcome::Misfit(Misfit::TooLong));
    assert!(ask(1, &[swap(1)], true) == (Some(alloc::vec![Outcome::Value(None)]), Some(1)));
    assert!(ask(2, &[swap(2)], true) == (Some(alloc::vec![old(1)]), Some(2)));
    assert!(ask(2, &[swap(2)], true) == (None, Some(2)), "it is not done again, and its outcome is not kept");
    let three = [swap(3), swap(4), set("5", When::Always)];
    assert!(ask(3, &three, true) == (Some(alloc::vec![old(2), cut.clone(), cut]), Some(3)));
    assert!(ask(4, &three[..2], false) == (Some(alloc::vec![old(3), old(3)]), Some(4)));
}
