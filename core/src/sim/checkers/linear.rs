//! Checks C1: the answers about a key of a strong keyspace fit one order of its operations, in which none comes before one that
//! had ended when it began.
//!
//! An operation whose end nobody heard of may have happened at any time after it began, or never.
//!
//! Source: Lowe, "Testing for linearizability" (2017): the search of Wing and Gong, which remembers what was tried.

use crate::base::{BTreeSet, Micros, Order as _, hash128};
use alloc::vec::Vec;

/// Steps of a search after which it is given up.
const STEPS_MAX: u32 = 2_000_000;

/// What a client asked of a key that holds a number or nothing.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Act {
    /// Answered by what is there.
    Read,
    /// Answered by nothing.
    Write(u64),
    /// Answered by 1 if it was written, else by 0.
    WriteIfAbsent(u64),
    /// Answered by the sum.
    Add(u64),
    /// Answered by 1 if there was something, else by 0.
    Delete,
}

/// An operation on a key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Call {
    /// When it began.
    pub began: Micros,
    /// When its client was answered, and what; `None` if it was not told.
    pub ended: Option<(Micros, Option<u64>)>,
    /// What was asked.
    pub act: Act,
}

/// What a search has found.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Order {
    /// There is an order that explains all answers.
    Found,
    /// There is none. The operation of this index has an answer that fits nowhere, behind all orders of the others.
    None(usize),
    /// The search took too long.
    Unknown,
}

impl Act {
    /// What is there after it, and the answer.
    fn apply(self, held: Option<u64>) -> (Option<u64>, Option<u64>) {
        match self {
            Act::Read => (held, held),
            Act::Write(value) => (Some(value), None),
            Act::WriteIfAbsent(value) => (held.or(Some(value)), Some(u64::from(held.is_none()))),
            Act::Add(by) => {
                let sum = Some(held.unwrap_or(0).wrapping_add(by));
                (sum, sum)
            }
            Act::Delete => (None, Some(u64::from(held.is_some()))),
        }
    }
}

/// The beginnings and ends of calls in order of time, as a list from which a call can be taken and put back.
struct Events {
    /// Of each event its call, and whether it is the end.
    of: Vec<(usize, bool)>,
    next: Vec<usize>,
    before: Vec<usize>,
    /// Where each call ends.
    end_of: Vec<usize>,
}

impl Events {
    /// Event 0 is none: the list begins behind it and ends at it.
    fn new(calls: &[Call]) -> Events {
        let mut times: Vec<(Micros, bool, usize)> = Vec::new();
        for (index, call) in calls.iter().enumerate() {
            times.push((call.began, false, index));
            times.push((call.ended.map_or(Micros(u64::MAX), |(at, _)| at), true, index));
        }
        times.order();
        let count = times.len() + 1;
        let of: Vec<(usize, bool)> = core::iter::once((0, true))
            .chain(times.iter().map(|(_, is_end, call)| (*call, *is_end)))
            .collect();
        let mut end_of = alloc::vec![0; calls.len()];
        for (event, (call, is_end)) in of.iter().enumerate().skip(1) {
            if *is_end {
                end_of[*call] = event;
            }
        }
        let next = (0..count).map(|event| (event + 1) % count).collect();
        let before = (0..count).map(|event| (event + count - 1) % count).collect();
        Events { of, next, before, end_of }
    }
    fn take(&mut self, event: usize) {
        let (before, next) = (self.before[event], self.next[event]);
        self.next[before] = next;
        self.before[next] = before;
    }
    fn put_back(&mut self, event: usize) {
        let (before, next) = (self.before[event], self.next[event]);
        self.next[before] = event;
        self.before[next] = event;
    }
}

/// Returns for each unanswered call the one before it that no answer can tell from it. Such twins are
/// interchangeable, so the search takes them only in the order in which they began.
fn earlier_twins(calls: &[Call]) -> Vec<Option<usize>> {
    let may_show = |call: &Call, value| {
        matches!(call.act, Act::Add(_)) || call.ended.is_some_and(|(_, told)| told == Some(value))
    };
    let is_hidden = |value| !calls.iter().any(|call| may_show(call, value));
    let mut unanswered: Vec<usize> = (0..calls.len()).filter(|it| calls[*it].ended.is_none()).collect();
    unanswered.order_by_key(|index| calls[*index].began);
    let (mut twins, mut earlier) = (alloc::vec![None; calls.len()], Vec::new());
    for index in unanswered {
        let effect = match calls[index].act {
            Act::Write(value) if is_hidden(value) => (Act::Write(0), true),
            Act::WriteIfAbsent(value) if is_hidden(value) => (Act::WriteIfAbsent(0), true),
            act => (act, false),
        };
        twins[index] = earlier.iter().rfind(|(other, _)| *other == effect).map(|(_, twin)| *twin);
        earlier.push((effect, index));
    }
    twins
}

/// Looks for an order of `calls` that explains their answers. The key holds nothing at first.
pub fn order_of(calls: &[Call]) -> Order {
    let mut events = Events::new(calls);
    let names: Vec<u128> = (0..calls.len() as u64).map(|index| hash128(&index.to_le_bytes())).collect();
    let (twins, mut is_placed) = (earlier_twins(calls), alloc::vec![false; calls.len()]);
    let mut tried: BTreeSet<u128> = BTreeSet::new();
    // Calls that are in the order so far, with what was there before each.
    let mut order: Vec<(usize, Option<u64>)> = Vec::new();
    let (mut held, mut chosen, mut event) = (None, 0u128, events.next[0]);
    let (mut longest, mut stuck) = (0, 0);
    for _ in 0..STEPS_MAX {
        if event == 0 {
            return Order::Found;
        }
        let (index, is_end) = events.of[event];
        if is_end && calls[index].ended.is_none() {
            // All answered calls have their place, and the others need none.
            return Order::Found;
        }
        if !is_end {
            let (after, answer) = calls[index].act.apply(held);
            // An unanswered call is worth a place only if it changes the value, and the next call sees that.
            // Otherwise each such call would double the search.
            let hides_unanswered = matches!(calls[index].act, Act::Write(_))
                && order.last().is_some_and(|(last, _)| calls[events.of[*last].0].ended.is_none());
            let is_true = !hides_unanswered
                && twins[index].is_none_or(|twin| is_placed[twin])
                && calls[index].ended.map_or(after != held, |(_, told)| told == answer);
            let state = hash128(&after.map_or(0, |value| value.wrapping_add(1)).to_le_bytes());
            if is_true && tried.insert((chosen ^ names[index]).wrapping_mul(3) ^ state) {
                order.push((event, held));
                chosen ^= names[index];
                (held, is_placed[index]) = (after, true);
                events.take(event);
                events.take(events.end_of[index]);
                event = events.next[0];
            } else {
                event = events.next[event];
            }
            continue;
        }
        // This call has ended, and all that began before its end were tried: one of those before was chosen wrongly.
        if order.len() >= longest {
            (longest, stuck) = (order.len(), index);
        }
        loop {
            let Some((last, before)) = order.pop() else { return Order::None(stuck) };
            let (index, _) = events.of[last];
            events.put_back(events.end_of[index]);
            events.put_back(last);
            chosen ^= names[index];
            (held, is_placed[index]) = (before, false);
            event = events.next[last];
            // A read that fits changes nothing, so a later place for it is no better. Trying those would
            // double the search for each of many concurrent reads.
            if calls[index].act != Act::Read {
                break;
            }
        }
    }
    Order::Unknown
}

#[cfg(test)]
mod tests {
    use super::*;
    use core::assert_matches;

    fn call(began: u64, ended: u64, act: Act, told: Option<u64>) -> Call {
        Call { began: Micros(began), ended: Some((Micros(ended), told)), act }
    }
    fn unheard(began: u64, act: Act) -> Call {
        Call { began: Micros(began), ended: None, act }
    }

    #[test]
    fn answers_that_fit_an_order_are_good() {
        let good: [&[Call]; 6] = [
            &[],
            &[call(0, 1, Act::Read, None), call(2, 3, Act::Write(7), None), call(4, 5, Act::Read, Some(7))],
            // Two at the same time, in the order that the later read tells.
            &[
                call(0, 9, Act::Write(1), None),
                call(0, 9, Act::Write(2), None),
                call(10, 11, Act::Read, Some(1)),
            ],
            // A write that nobody heard of is seen late.
            &[unheard(0, Act::Write(1)), call(1, 2, Act::Read, None), call(3, 4, Act::Read, Some(1))],
            &[unheard(0, Act::Add(1)), call(1, 2, Act::Add(1), Some(1)), call(3, 4, Act::Add(1), Some(3))],
            &[
                call(0, 5, Act::WriteIfAbsent(1), Some(0)),
                call(0, 5, Act::WriteIfAbsent(2), Some(1)),
                call(6, 7, Act::Delete, Some(1)),
                call(8, 9, Act::Delete, Some(0)),
            ],
        ];
        for calls in good {
            assert_eq!(order_of(calls), Order::Found, "{calls:?}");
        }
    }

    #[test]
    fn answers_that_fit_none_are_bad() {
        // With the calls of which one has to be named.
        let bad: [(&[Call], &[usize]); 5] = [
            // An old value is read after a newer one.
            (
                &[
                    call(0, 1, Act::Write(1), None),
                    call(2, 9, Act::Write(2), None),
                    call(3, 4, Act::Read, Some(2)),
                    call(5, 6, Act::Read, Some(1)),
                ],
                &[3],
            ),
            // An increment is lost.
            (&[call(0, 5, Act::Add(1), Some(1)), call(0, 6, Act::Add(1), Some(1))], &[0, 1]),
            // One answer comes twice, though a third increment may have happened.
            (
                &[
                    unheard(0, Act::Add(1)),
                    call(1, 2, Act::Add(1), Some(2)),
                    call(3, 4, Act::Add(1), Some(2)),
                ],
                &[1, 2],
            ),
            // Two holders of a lock.
            (
                &[call(0, 5, Act::WriteIfAbsent(1), Some(1)), call(0, 6, Act::WriteIfAbsent(2), Some(1))],
                &[0, 1],
            ),
            // A value that was deleted comes back.
            (
                &[
                    call(0, 1, Act::Write(1), None),
                    call(2, 3, Act::Delete, Some(1)),
                    call(4, 5, Act::Read, Some(1)),
                ],
                &[2],
            ),
        ];
        for (calls, stuck) in bad {
            let order = order_of(calls);
            assert_matches!(order, Order::None(one) if stuck.contains(&one), "{order:?}: {calls:?}");
        }
    }

    #[test]
    fn many_unanswered_calls_do_not_make_the_search_give_up() {
        let acts = (1..30).flat_map(|value| [Act::Read, Act::Write(value), Act::WriteIfAbsent(value)]);
        let mut calls: Vec<Call> = acts.map(|act| unheard(0, act)).collect();
        calls.extend([call(1, 2, Act::Write(50), None), call(3, 4, Act::Read, Some(1))]);
        assert_eq!(order_of(&calls), Order::Found);
        calls.push(call(5, 6, Act::Read, Some(50)));
        assert_matches!(order_of(&calls), Order::None(_));
    }

    #[test]
    fn many_unanswered_increments_do_not_make_the_search_give_up() {
        let mut calls: Vec<Call> = (0..60).map(|began| unheard(began, Act::Add(1))).collect();
        calls.extend([call(70, 71, Act::Read, Some(30)), call(72, 73, Act::Read, Some(29))]);
        assert_matches!(order_of(&calls), Order::None(_));
        calls.push(unheard(0, Act::Delete));
        assert_eq!(order_of(&calls), Order::Found);
    }

    #[test]
    fn many_concurrent_reads_do_not_make_the_search_give_up() {
        let mut calls = alloc::vec![unheard(0, Act::Add(1))];
        calls.extend([call(1, 9, Act::Read, Some(1)); 40]);
        calls.extend([call(2, 3, Act::Add(1), Some(1))]);
        assert_eq!(order_of(&calls), Order::Found);
        calls.push(call(10, 11, Act::Read, None));
        assert_matches!(order_of(&calls), Order::None(_));
    }

    /// Tries every order.
    fn has_order(calls: &[Call], held: Option<u64>) -> bool {
        calls.is_empty()
            || calls.iter().enumerate().any(|(index, first)| {
                let (after, answer) = first.act.apply(held);
                calls.iter().all(|other| other.ended.is_none_or(|(at, _)| at >= first.began))
                    && first.ended.is_none_or(|(_, told)| told == answer)
                    && has_order(&[&calls[..index], &calls[index + 1..]].concat(), after)
            })
    }

    #[test]
    fn the_search_agrees_with_trying_every_order() {
        let (mut random, mut found_count) = (crate::base::Random::named(1, "orders"), 0);
        for _ in 0..5_000 {
            let calls = [(); 6].map(|()| {
                let (began, value) = (random.below(12), random.between(1, 4));
                let acts =
                    [Act::Read, Act::Write(value), Act::WriteIfAbsent(value), Act::Add(1), Act::Delete];
                let act = acts[random.below(5) as usize];
                let (_, told) = act.apply(Some(random.below(3)).filter(|held| *held > 0));
                if random.chance(1, 3) {
                    unheard(began, act)
                } else {
                    call(began, began + random.below(5), act, told)
                }
            });
            let is_found = order_of(&calls) == Order::Found;
            assert_eq!(is_found, has_order(&calls, None), "{calls:?}");
            found_count += u32::from(is_found);
        }
        assert!((500..4_500).contains(&found_count), "{found_count}");
    }

    #[test]
    fn a_long_history_is_judged_soon() {
        let adds = (0..2_000).map(|n| call(n * 10, n * 10 + 35, Act::Add(1), Some(n + 1)));
        let mut calls: Vec<Call> = adds.collect();
        assert_eq!(order_of(&calls), Order::Found);
        calls[1_500].ended = Some((Micros(15_035), Some(1_500)));
        assert_matches!(order_of(&calls), Order::None(_));
    }
}
