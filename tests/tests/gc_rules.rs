//! The rules by which members remove what is dead (`docs/internals/gc.md`), tried in every order of events: two
//! owners, a node that stands in for them, two writes, and an owner that is removed between two rounds. The functions of the
//! core merge, refuse and remove the cells. Each rule is left out once, and that must show.

use bytes::Bytes;
use kvorum_core::base::{MemberId, Sabotage};
use kvorum_core::version::{Actor, Body, Cell, Collected, Cover, Dot, Hlc, Resolve, Sibling, Stamp};
use std::collections::HashSet;

/// It keeps hints for the owners, and takes the place of the one that is removed.
const SPARE: usize = 2;
const REMOVED: usize = 1;
/// Steps of a round, as in `data/gc/rounds.rs`. A member begins one when all members have done those before it.
const PROMISE: u8 = 0;
const HOME: u8 = 1;
const AGREE: u8 = 2;
const KNOW: u8 = 3;
const FREE: u8 = 4;
const DONE: u8 = 5;
/// Acknowledgements that a write needs.
const W: u32 = 2;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Rule {
    /// No dot for a write as old as what is being repaired.
    Promise,
    /// Hints are home before owners compare.
    HintsHome,
    Comparison,
    /// Old copies of what was removed are refused.
    Fence,
    /// Nobody listens to a removed member.
    Removal,
}

#[derive(Debug, Clone, Copy)]
struct Case {
    /// What the two writes put, at times 1 and 2; `None` deletes.
    values: [Option<&'static str>; 2],
    /// Through when the rounds before and after the removal repair.
    rounds: [u64; 2],
    without: Option<Rule>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
struct State {
    /// What each member holds as an owner.
    cells: [Option<Bytes>; 3],
    /// What the spare keeps for the first two.
    hints: [Option<Bytes>; 2],
    /// The cell of each write as its coordinator sends it, and the epoch of that. It may arrive late, often or never.
    sent: [Option<(Bytes, bool)>; 2],
    /// The seats that have acknowledged each write.
    votes: [u8; 2],
    promised: [u64; 3],
    through: [u64; 3],
    free: [u64; 3],
    /// The next step of the round at each member.
    step: [u8; 3],
    is_removed: bool,
    /// What the spare has done of its refilling: it knows what is repaired, and it holds the cells.
    has_heard: bool,
    is_whole: bool,
}

fn cell(bytes: &Bytes) -> Cell {
    Cell::decode(bytes).expect("cells are written whole")
}

impl State {
    fn owners(&self) -> [usize; 2] {
        if self.is_removed { [0, SPARE] } else { [0, REMOVED] }
    }
    /// Merges a cell into an owner's, as `data/replica.rs` does. `false` if it is refused, or lost to a newer write.
    fn take(&mut self, owner: usize, incoming: &Bytes, known: u64, case: &Case) -> bool {
        let fence = Hlc::from_millis(self.through[owner]);
        let is_filling = self.is_removed && owner == SPARE && !self.is_whole;
        if is_filling && !self.has_heard {
            return false;
        }
        let held = self.cells[owner].as_ref().map(cell);
        let incoming = cell(incoming);
        let admitted = match () {
            () if case.without == Some(Rule::Fence) => Collected::Whole,
            () if is_filling => incoming.newer(fence),
            () => incoming.admitted(fence, held.as_ref(), known >= self.through[owner]),
        };
        let incoming = match admitted {
            Collected::Nothing => return false,
            Collected::Part(part) => part,
            Collected::Whole => incoming,
        };
        let merged = match held {
            Some(held) => held.merge(&incoming, Resolve::Lww, Sabotage::NONE).cell,
            None => incoming.clone(),
        };
        self.cells[owner] = Some(merged.to_bytes());
        merged.stamp_max() == incoming.stamp_max()
    }
    /// A coordinator gives a write its dot.
    fn begin(&mut self, write: usize, owner: usize, case: &Case) -> bool {
        let time = write as u64 + 1;
        let is_late = time <= self.promised[owner] && case.without != Some(Rule::Promise);
        let stamp = Stamp { hlc: Hlc::from_millis(time), member: MemberId(owner as u16) };
        let held = self.cells[owner].as_ref().map(cell);
        let is_behind = held.as_ref().is_some_and(|held| held.stamp_max() > stamp);
        let is_filling = self.is_removed && owner == SPARE && !self.is_whole;
        if self.sent[write].is_some() || is_late || is_behind || is_filling {
            return false;
        }
        let body = case.values[write].map_or(Body::Tombstone, |value| Body::Value(value.into()));
        let dot = Dot { actor: Actor(owner as u64 + 1), counter: time };
        let sibling = Sibling { dot, stamp, body, expiry: None };
        let new = match held {
            Some(held) => held.put(sibling, Cover::Held, Resolve::Lww).cell,
            None => Cell::first(sibling),
        };
        let bytes = new.to_bytes();
        self.cells[owner] = Some(bytes.clone());
        self.sent[write] = Some((bytes, self.is_removed));
        self.votes[write] = 1 << owner;
        true
    }
    /// A copy of a write arrives at an owner, or at the spare in an owner's place.
    fn arrive(&mut self, write: usize, owner: usize, as_hint: bool, case: &Case) -> bool {
        let Some((copy, epoch)) = self.sent[write].clone() else { return false };
        if epoch != self.is_removed || (as_hint && self.is_removed) {
            return false;
        }
        let is_vote = if as_hint {
            let hint = match &self.hints[owner] {
                Some(hint) => cell(hint).merge(&cell(&copy), Resolve::Lww, Sabotage::NONE).cell,
                None => cell(&copy),
            };
            self.hints[owner] = Some(hint.to_bytes());
            self.hints.iter().flatten().all(|hint| cell(hint).stamp_max() <= cell(&copy).stamp_max())
        } else {
            self.take(owner, &copy, 0, case)
        };
        self.votes[write] |= u8::from(is_vote) << owner;
        true
    }
    /// The spare delivers a hint; for a removed member, to all owners.
    fn deliver(&mut self, target: usize, case: &Case) -> bool {
        let Some(hint) = self.hints[target].clone() else { return false };
        let is_orphan = self.is_removed && target == REMOVED;
        if is_orphan && !self.has_heard {
            return false;
        }
        for owner in self.owners() {
            if is_orphan || owner == target {
                self.take(owner, &hint, 0, case);
            }
        }
        self.hints[target] = None;
        true
    }
    /// A member sends an owner what it holds.
    fn compare(&mut self, from: usize, to: usize, case: &Case) -> bool {
        let can_tell = from != SPARE || self.is_whole;
        match self.cells[from].clone().filter(|_| can_tell) {
            Some(bytes) => {
                self.take(to, &bytes, self.through[from], case);
                true
            }
            None => false,
        }
    }
    /// An owner removes what was dead in time.
    fn collect(&mut self, owner: usize) -> bool {
        let Some(held) = self.cells[owner].as_ref().map(cell) else { return false };
        match held.collected(Hlc::from_millis(self.free[owner])) {
            Collected::Whole => return false,
            Collected::Part(part) => self.cells[owner] = Some(part.to_bytes()),
            Collected::Nothing => self.cells[owner] = None,
        }
        true
    }
    /// A member does its next step of the round.
    fn go_on(&mut self, member: usize, case: &Case) -> bool {
        let members: &[usize] = if self.is_removed { &[0, SPARE] } else { &[0, REMOVED, SPARE] };
        let step = self.step[member];
        let is_next = members.iter().all(|other| self.step[*other] >= step) && members.contains(&member);
        if step == DONE || !is_next || (self.is_removed && !self.is_whole) {
            return false;
        }
        let through = case.rounds[usize::from(self.is_removed)];
        let owners = self.owners();
        match step {
            PROMISE => self.promised[member] = through.max(self.promised[member]),
            HOME => {
                let is_home = member != SPARE || self.hints.iter().all(Option::is_none);
                if (!is_home && case.without != Some(Rule::HintsHome)) || self.clone().collect(member) {
                    return false;
                }
            }
            AGREE if owners.contains(&member) && case.without != Some(Rule::Comparison) => {
                for other in owners {
                    self.compare(member, other, case);
                }
            }
            KNOW => self.through[member] = through.max(self.through[member]),
            FREE => self.free[member] = self.through[member],
            _ => {}
        }
        self.step[member] += 1;
        true
    }
    /// An owner is gone for good, and the spare takes its place.
    fn remove(&mut self) -> bool {
        self.step = [PROMISE; 3];
        !core::mem::replace(&mut self.is_removed, true)
    }
    /// The spare is refilled: it hears what is repaired, then it gets the cells.
    fn refill(&mut self) -> bool {
        if !self.is_removed || self.is_whole {
            return false;
        }
        if self.has_heard {
            let merged = match (&self.cells[0], &self.cells[SPARE]) {
                (Some(from), Some(own)) => {
                    Some(cell(own).merge(&cell(from), Resolve::Lww, Sabotage::NONE).cell.to_bytes())
                }
                (from, own) => from.clone().or(own.clone()),
            };
            (self.cells[SPARE], self.is_whole) = (merged, true);
        } else {
            self.promised[SPARE] = self.promised[0].max(self.promised[SPARE]);
            (self.through[SPARE], self.has_heard) = (self.through[0], true);
        }
        true
    }
    /// All that can happen next.
    fn next(&self, case: &Case) -> Vec<State> {
        let mut next = Vec::new();
        let mut on = |happen: &dyn Fn(&mut State) -> bool| {
            let mut state = self.clone();
            if happen(&mut state) && state != *self {
                next.push(state);
            }
        };
        on(&|state| state.remove());
        on(&|state| state.refill());
        for owner in self.owners() {
            for write in 0..2 {
                on(&|state| state.begin(write, owner, case));
                on(&|state| state.arrive(write, owner, false, case));
                on(&|state| state.arrive(write, owner, true, case));
            }
            on(&|state| state.collect(owner));
            for other in self.owners() {
                on(&|state| state.compare(other, owner, case));
            }
            if self.is_removed && case.without == Some(Rule::Removal) {
                on(&|state| state.compare(REMOVED, owner, case));
            }
        }
        (0..2).for_each(|target| on(&|state| state.deliver(target, case)));
        (0..3).for_each(|member| on(&|state| state.go_on(member, case)));
        next
    }
    /// What is wrong once all that waits has arrived.
    fn complaint(&self, case: &Case) -> Option<String> {
        let mut rest = self.clone();
        loop {
            let before = rest.clone();
            while rest.refill() {}
            for target in 0..2 {
                rest.deliver(target, case);
            }
            let [one, other] = rest.owners();
            rest.compare(one, other, case);
            rest.compare(other, one, case);
            rest.collect(one);
            rest.collect(other);
            if rest == before {
                break;
            }
        }
        let read = |owner: usize| {
            let cell = rest.cells[owner].as_ref().map(cell)?;
            cell.winner(0).and_then(Sibling::value).cloned()
        };
        let [one, other] = rest.owners().map(read);
        if one != other {
            return Some(format!("owners read {one:?} and {other:?}"));
        }
        let is_acknowledged = |write: &usize| self.votes[*write].count_ones() >= W;
        let value = |write: usize| case.values[write].map(Bytes::from);
        let oldest = (0..2).rev().find(is_acknowledged);
        let mut possible = (oldest.unwrap_or(0)..2).filter(|write| self.sent[*write].is_some()).map(value);
        let is_right = possible.any(|value| value == one) || (oldest.is_none() && one.is_none());
        (!is_right).then(|| format!("owners read {one:?}, and {oldest:?} was acknowledged"))
    }
}

/// Goes through all that can happen. Returns how many states there are, or the first complaint.
fn explore(case: &Case) -> Result<usize, String> {
    let mut seen = HashSet::from([State::default()]);
    let mut open = vec![State::default()];
    while let Some(state) = open.pop() {
        if let Some(complaint) = state.complaint(case) {
            return Err(format!("{case:?}: {complaint} in {state:?}"));
        }
        open.extend(state.next(case).into_iter().filter(|next| seen.insert(next.clone())));
    }
    Ok(seen.len())
}

fn cases(without: Option<Rule>) -> impl Iterator<Item = Case> {
    let values = [[Some("v"), None], [None, Some("v")]];
    let rounds = [[1, 2], [2, 2]];
    values.into_iter().flat_map(move |values| rounds.map(|rounds| Case { values, rounds, without }))
}

#[test]
fn nothing_is_lost_and_nothing_comes_back_in_any_order_of_events() {
    for case in cases(None) {
        let states = explore(&case).unwrap_or_else(|complaint| panic!("{complaint}"));
        println!("{case:?}: {states} states");
        assert!(states > 10_000, "{states}");
    }
}

#[test]
fn each_rule_is_needed() {
    let rules = [Rule::Promise, Rule::HintsHome, Rule::Comparison, Rule::Fence, Rule::Removal];
    for rule in rules {
        let found = cases(Some(rule)).find_map(|case| explore(&case).err());
        println!("{}", found.unwrap_or_else(|| panic!("without {rule:?} nothing goes wrong")));
    }
}
