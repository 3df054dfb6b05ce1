//! Checks that all answers about a small database fit one order of its operations. In that order no operation
//! comes before one that was answered before it was sent, or before an earlier one of its connection.
//!
//! The search extends prefixes of an order. It keeps a queue for each length, takes the most likely entries
//! of each, and goes back further and wider while it is stuck. A depth-first search would try every
//! combination of the writes in doubt before it took back one wrong choice.
//!
//! To prove that there is no order it must empty all queues. Each unread write with an unknown outcome
//! widens the search. After many such writes, a wrong answer is reported as [`Finding::GaveUp`].

mod model;

pub use model::{Command, KEY_COUNT, STRING_COUNT, Scope};

use crate::base::{BTreeSet, Micros, Order as _, hash128};
use crate::value::Response;
use alloc::{format, string::String, vec, vec::Vec};
use model::{Database, describe_answer, serial_of};

/// The deadline of an operation that need not take effect.
const NEVER: Micros = Micros(u64::MAX);
/// How many entries of each queue are taken while the search advances.
const WIDTH_MIN: usize = 4;
/// The search pays this cost to apply an unread write with an unknown outcome. Older writes cost more.
const DOUBT_COST: usize = 16;
/// The size of the table that finds equal prefixes.
const BUCKET_COUNT: usize = 1 << 14;

/// Commands that take effect at one moment: a single one, a transaction or a script.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Operation {
    /// Who sent it. A client that connects again takes a new number.
    pub connection: u32,
    /// Its commands, without `MULTI` and `EXEC`.
    pub commands: Vec<Command>,
    /// Whether it is an `EXEC`. That may commit only if no key has changed since its connection watched it,
    /// and it ends those watches whatever its outcome.
    pub is_exec: bool,
    /// When it was sent.
    pub sent: Micros,
    /// What its client was told.
    pub outcome: Outcome,
}

/// What a client knows of an operation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Outcome {
    /// It was answered at this time, with one answer for each command.
    Done(Micros, Vec<Response>),
    /// It was refused, or it is an `EXEC` that aborted.
    NotDone,
    /// It takes effect never, or at any time after it was sent and after the done operations before it on its
    /// connection.
    Unknown,
}

/// The result of a search. A text says where the longest order ends.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Finding {
    /// An order explains all answers.
    Found,
    /// No order does.
    NoOrder(String),
    /// The search has used up its tries.
    GaveUp(String),
}

/// Looks for an order of `history`, which lists each connection's operations as they were sent. The database
/// is empty at first. Time and memory grow with the tries, of which a lawful history of four connections
/// needs some dozens for each operation.
///
/// # Panics
///
/// If two operations that may have taken effect write the same serial number.
pub fn search(history: &[Operation], try_count_max: usize) -> Finding {
    let rules = Rules::new(history);
    let mut search = Search {
        rules: &rules,
        prefixes: Vec::new(),
        buckets: vec![Vec::new(); BUCKET_COUNT],
        queues: vec![BTreeSet::new(); rules.required_count + 1],
        longest: 0,
        try_count: 0,
    };
    search.add(Prefix { placed: vec![0; rules.steps.len().div_ceil(8)], ..Prefix::default() });
    let (mut length, mut width, mut stuck_at) = (0, WIDTH_MIN, 0);
    loop {
        for _ in 0..width {
            if search.try_count >= try_count_max || !search.take_from(length) {
                break;
            }
        }
        let longest = &search.prefixes[search.longest];
        if longest.length == rules.required_count {
            return Finding::Found;
        }
        if longest.length > stuck_at {
            (width, stuck_at) = (WIDTH_MIN, longest.length);
        }
        length += 1;
        if length > stuck_at {
            if search.queues[..length].iter().all(BTreeSet::is_empty) {
                return Finding::NoOrder(rules.account(longest));
            }
            if search.try_count >= try_count_max {
                return Finding::GaveUp(rules.account(longest));
            }
            width = width.saturating_add(width / 2);
            length = stuck_at.saturating_sub(width.saturating_mul(2));
        }
    }
}

/// An operation that may have taken effect.
struct Step<'a> {
    operation: &'a Operation,
    answer: Option<Vec<i64>>,
    /// It comes before all that was sent later than this. A write in doubt has a deadline if its value was
    /// read.
    deadline: Micros,
    /// The last done step before it on its connection.
    after: Option<usize>,
    /// Whether it is a `WATCH` whose `EXEC` may have committed.
    is_guard: bool,
}

/// A key that must not change between two steps.
struct Guard {
    key: u8,
    watch: usize,
    exec: usize,
}

/// The beginning of an order.
#[derive(Clone, Default)]
struct Prefix {
    database: Database,
    /// A bit for each step that is in it, or that can no longer take effect.
    placed: Vec<u8>,
    /// How many steps with a deadline are in it.
    length: usize,
    /// The first step with a deadline that is not.
    first_open: usize,
    /// How unlikely it is. This only guides the search.
    cost: usize,
    /// Equal for prefixes that differ only in steps without a deadline, and in values that are not read
    /// again.
    digest: u128,
}

impl Prefix {
    fn has(&self, step: usize) -> bool {
        self.placed[step / 8] & (1 << (step % 8)) != 0
    }

    fn place(&mut self, step: usize) {
        self.placed[step / 8] |= 1 << (step % 8);
    }
}

/// What a history demands of an order.
#[derive(Default)]
struct Rules<'a> {
    /// In the order of sending.
    steps: Vec<Step<'a>>,
    /// How many of them have a deadline.
    required_count: usize,
    /// The others.
    optional: Vec<usize>,
    guards: Vec<Guard>,
    /// For each serial number the steps that have read it, and as which value.
    readers: Vec<Vec<(usize, i64)>>,
}

impl<'a> Rules<'a> {
    fn new(history: &'a [Operation]) -> Rules<'a> {
        let mut by_time: Vec<usize> = (0..history.len()).collect();
        by_time.order_by_key(|index| (history[*index].sent, *index));
        let (mut rules, mut watches) = (Rules::default(), Vec::new());
        for index in by_time {
            rules.add(&history[index], &mut watches);
        }
        let mut writers = Vec::new();
        for (index, step) in rules.steps.iter().enumerate() {
            for serial in step.operation.commands.iter().flat_map(|command| command.serials()) {
                writers.resize(writers.len().max(serial + 1), None);
                assert!(serial > 0 && writers[serial].replace(index).is_none(), "values are unique");
            }
        }
        rules.readers.resize(writers.len().max(1), Vec::new());
        for reader in 0..rules.steps.len() {
            for value in rules.steps[reader].answer.clone().unwrap_or_default() {
                if let Some(&Some(writer)) = writers.get(serial_of(value)) {
                    rules.readers[serial_of(value)].push((reader, value));
                    rules.steps[writer].deadline =
                        rules.steps[writer].deadline.min(rules.steps[reader].deadline);
                }
            }
        }
        rules.optional = (0..rules.steps.len()).filter(|it| rules.steps[*it].deadline == NEVER).collect();
        rules.required_count = rules.steps.len() - rules.optional.len();
        rules
    }

    /// Adds the operation that was sent next. `watches` are the steps and keys that still await their `EXEC`.
    fn add(&mut self, operation: &'a Operation, watches: &mut Vec<(usize, u8)>) {
        let (index, commands) = (self.steps.len(), &operation.commands);
        let is_own = |step: &Step| step.operation.connection == operation.connection;
        let after = self.steps.iter().rposition(|step| is_own(step) && step.answer.is_some());
        let step = Step { operation, answer: None, deadline: NEVER, after, is_guard: false };
        match &operation.outcome {
            Outcome::Done(answered, responses) => {
                let mut row = Vec::new();
                for (command, response) in commands.iter().zip(responses) {
                    command.read_answer(response, &mut row);
                    if let Command::Watch(key) = command {
                        watches.push((index, *key));
                    }
                }
                let answer = Some(if responses.len() == commands.len() { row } else { Vec::new() });
                self.steps.push(Step { answer, deadline: *answered, ..step });
            }
            Outcome::Unknown if commands.iter().any(|command| command.may_write()) => self.steps.push(step),
            Outcome::Unknown | Outcome::NotDone => {}
        }
        watches.retain(|&(watch, key)| {
            let ends = operation.is_exec && is_own(&self.steps[watch]);
            if ends && index < self.steps.len() {
                self.steps[watch].is_guard = true;
                self.guards.push(Guard { key, watch, exec: index });
            }
            !ends
        });
    }

    fn is_open(&self, prefix: &Prefix, index: usize) -> bool {
        !prefix.has(index) && self.steps[index].after.is_none_or(|after| prefix.has(after))
    }

    /// Returns the steps with a deadline that may come next, and the first step that was sent too late for
    /// that.
    fn candidates(&self, prefix: &Prefix) -> (Vec<usize>, usize) {
        let (mut candidates, mut deadline, mut index) = (Vec::new(), NEVER, prefix.first_open);
        while let Some(step) = self.steps.get(index).filter(|step| step.operation.sent <= deadline) {
            if !prefix.has(index) && step.deadline != NEVER {
                deadline = deadline.min(step.deadline);
                if self.is_open(prefix, index) {
                    candidates.push(index);
                }
            }
            index += 1;
        }
        (candidates, index)
    }

    /// The lowest value of this serial number that a step behind the prefix has read.
    fn awaited(&self, prefix: &Prefix, serial: usize) -> Option<i64> {
        self.readers[serial].iter().filter(|(reader, _)| !prefix.has(*reader)).map(|(_, value)| *value).min()
    }

    /// Appends a step if it fits. Also returns whether another place for it could make a difference.
    fn extend(&self, prefix: &Prefix, index: usize) -> Option<(Prefix, bool)> {
        let step = &self.steps[index];
        let (mut database, mut row, mut is_choice) = (prefix.database.clone(), Vec::new(), step.is_guard);
        for command in &step.operation.commands {
            is_choice |= database.apply(*command, &mut row);
        }
        if step.answer.as_ref().map_or(!is_choice, |answer| *answer != row) {
            return None;
        }
        let mut next = Prefix { database, placed: prefix.placed.clone(), ..*prefix };
        next.place(index);
        next.length += usize::from(step.deadline != NEVER);
        while self
            .steps
            .get(next.first_open)
            .is_some_and(|it| it.deadline == NEVER || next.has(next.first_open))
        {
            next.first_open += 1;
        }
        if !is_choice {
            return Some((next, false));
        }
        // A value is written once and only grows, so it must stay until its last reader has come.
        let is_lost = |serial| {
            let is_held = |read| next.database.0.iter().any(|it| it.1 <= read && serial_of(it.1) == serial);
            !self.awaited(&next, serial).is_none_or(is_held)
        };
        if prefix.database.0.iter().any(|entry| is_lost(serial_of(entry.1)))
            || step.operation.commands.iter().any(|command| command.serials().any(is_lost))
        {
            return None;
        }
        for &Guard { key, watch, exec } in &self.guards {
            if next.has(watch)
                && !next.has(exec)
                && prefix.database.entries(key) != next.database.entries(key)
            {
                if self.steps[exec].deadline != NEVER {
                    return None;
                }
                next.place(exec);
            }
        }
        Some((next, true))
    }

    fn digest(&self, prefix: &Prefix) -> u128 {
        let mut bytes = prefix.placed.clone();
        self.optional.iter().for_each(|step| bytes[step / 8] |= 1 << (step % 8));
        for &(key, value) in &prefix.database.0 {
            let matters = serial_of(value) == 0 || self.awaited(prefix, serial_of(value)).is_some();
            bytes.push(key);
            bytes.extend_from_slice(&if matters { value } else { 0 }.to_le_bytes());
        }
        hash128(&bytes)
    }

    fn account(&self, prefix: &Prefix) -> String {
        let mut text =
            format!("after {} of {} operations the database is {{", prefix.length, self.required_count);
        for (key, value) in &prefix.database.0 {
            text += &format!(" {}={value}", char::from(b'a' + key));
        }
        text += " }, and each of these answers otherwise, removes what is read later, or breaks a WATCH:";
        for index in self.candidates(prefix).0 {
            let Step { operation, answer, .. } = &self.steps[index];
            text += &format!("\n  connection {} at {} us:", operation.connection, operation.sent.0);
            for command in &operation.commands {
                text += &format!(" {};", command.text(""));
            }
            text += if answer.is_some() { " answered" } else { " in doubt" };
            describe_answer(answer.as_deref().unwrap_or_default(), &mut text);
        }
        text
    }
}

/// The prefixes that were reached, and the ways to extend them that were not tried yet.
struct Search<'a> {
    rules: &'a Rules<'a>,
    prefixes: Vec<Prefix>,
    /// Indexes of the prefixes, by digest.
    buckets: Vec<Vec<usize>>,
    /// By the length of the prefix. An entry is a cost, a prefix and a step, in 32 bits each.
    queues: Vec<BTreeSet<u128>>,
    longest: usize,
    try_count: usize,
}

impl Search<'_> {
    /// Keeps a prefix, with all reads that fit behind it, unless one is known that can do all that it can.
    fn add(&mut self, mut prefix: Prefix) {
        let rules = self.rules;
        let mut choices = Vec::new();
        let end = loop {
            let ((candidates, end), length) = (rules.candidates(&prefix), prefix.length);
            choices.clear();
            for step in candidates {
                self.try_count += 1;
                match rules.extend(&prefix, step) {
                    Some((next, false)) => prefix = next,
                    Some(_) => choices.push(step),
                    None => {}
                }
            }
            if prefix.length == length {
                break end;
            }
        };
        prefix.digest = rules.digest(&prefix);
        let (bucket, index) = (&mut self.buckets[prefix.digest as usize % BUCKET_COUNT], self.prefixes.len());
        let mut cost = prefix.cost;
        for twin in bucket.iter().map(|it| &self.prefixes[*it]).filter(|it| it.digest == prefix.digest) {
            if rules.optional.iter().all(|step| prefix.has(*step) || !twin.has(*step)) {
                return;
            }
            self.try_count += 1;
            cost += if twin.cost <= prefix.cost { DOUBT_COST } else { 0 };
        }
        bucket.push(index);
        if self.prefixes.get(self.longest).is_some_and(|longest| longest.length < prefix.length) {
            self.longest = index;
        }
        self.prefixes.push(prefix);
        for step in &choices {
            let sooner = choices.iter().filter(|it| rules.steps[**it].deadline < rules.steps[*step].deadline);
            self.enqueue(cost + sooner.count(), index, *step);
        }
        self.enqueue_optional(cost + DOUBT_COST, index, end);
    }

    fn enqueue(&mut self, cost: usize, prefix: usize, step: usize) {
        let entry = (cost as u128) << 64 | (prefix as u128) << 32 | step as u128;
        self.queues[self.prefixes[prefix].length].insert(entry);
    }

    /// Offers the last write in doubt before the step `end`. Older ones follow it one by one.
    fn enqueue_optional(&mut self, cost: usize, prefix: usize, end: usize) {
        let is_open = |step: &&usize| **step < end && self.rules.is_open(&self.prefixes[prefix], **step);
        if let Some(step) = self.rules.optional.iter().rfind(is_open) {
            self.enqueue(cost + (end - step) / 4, prefix, *step);
        }
    }

    /// Tries entries of a queue until one fits. Returns false if none is left.
    fn take_from(&mut self, length: usize) -> bool {
        while let Some(&entry) = self.queues[length].iter().next() {
            self.queues[length].remove(&entry);
            let [cost, prefix, step] = [64, 32, 0].map(|shift| (entry >> shift) as u32 as usize);
            let is_optional = self.rules.steps[step].deadline == NEVER;
            if is_optional {
                self.enqueue_optional(cost + 1, prefix, step);
            }
            self.try_count += 1;
            if let Some((next, _)) = self.rules.extend(&self.prefixes[prefix], step) {
                self.add(Prefix { cost: if is_optional { cost } else { next.cost }, ..next });
                return true;
            }
        }
        false
    }
}

#[cfg(test)]
mod tests;
