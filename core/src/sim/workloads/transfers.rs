//! The clients of a bank whose accounts lie in several slots of database 0. They move money by `MULTI`, and audit it by `MGET`.
//!
//! Without `--allow-split` a transfer is done whole or refused, so each audit adds up to zero. An audit also shows all keys at one
//! moment: one client counts a key up before it counts a second one up, and no `MGET` may find the second ahead (C1).
//! With `--allow-split` no transfer is refused for its slots (C12).

#[cfg(test)]
mod tests;

use super::Workload;
use super::connection::{ClientId, Threads};
use super::context::Context;
use crate::base::{KeyspaceId, Micros, Random};
use crate::data::Reply;
use crate::ring::Mode;
use crate::sim::checkers::Check;
use crate::sim::cluster::Timer;
use crate::sim::options::Options;
use crate::sim::script::{Action, NodeIndex, Script};
use crate::sim::verdict::Checker;
use alloc::{format, string::String, vec, vec::Vec};

const KEYSPACE: KeyspaceId = KeyspaceId(0);
/// Those with one tag can exchange money in any database.
const ACCOUNTS: [&str; 5] = ["{t0}a", "{t0}b", "{t1}a", "{t1}b", "{t2}a"];
/// The first is never behind the second.
const COUNTERS: [&str; 2] = ["leading", "following"];
const OPEN_COUNT_MAX: usize = 6;

pub(crate) struct Transfers {
    random: Random,
    threads: Threads,
    open: Vec<Visit>,
    /// What the lines of the script have allowed so far.
    may_split: bool,
    was_split_allowed: bool,
    /// The counter that is counted up next.
    next_counter: usize,
    has_final_audit: bool,
}

/// A connection that sends a few commands, and ends with their last answer.
struct Visit {
    id: ClientId,
    node: NodeIndex,
    purpose: Purpose,
    missing_count: usize,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Purpose {
    /// With whether it may be split.
    Transfer(bool),
    Audit,
    FinalAudit,
    Count,
    ReadCounters,
}

impl Transfers {
    /// Returns `None` unless the script has a line `transfers`, and database 0 is strong.
    pub fn of(options: &Options, script: &Script) -> Option<Transfers> {
        let is_wanted = script.has(|action| *action == Action::Transfers) && options.mode == Mode::Strong;
        is_wanted.then(|| Transfers {
            random: Random::named(options.seed, "transfers"),
            threads: Threads::new(Random::named(options.seed, "transfer threads")),
            open: Vec::new(),
            may_split: false,
            was_split_allowed: false,
            next_counter: 0,
            has_final_audit: false,
        })
    }

    fn is_open(&self, purpose: Purpose) -> bool {
        self.open.iter().any(|visit| visit.purpose == purpose)
    }

    fn visit(&mut self, cx: &mut Context<'_>, purpose: Purpose) {
        let Some(&node) = self.random.pick(&cx.cluster.running()) else { return };
        // A node without a view takes database 0 for an available one.
        if cx.cluster.view_of(node).is_none() {
            return;
        }
        let lines = match purpose {
            Purpose::Transfer(_) => {
                let [from, to] =
                    [(); 2].map(|()| ACCOUNTS[self.random.below(ACCOUNTS.len() as u64) as usize]);
                let amount = self.random.between(1, 1_000);
                vec![
                    "MULTI".into(),
                    format!("DECRBY {from} {amount}"),
                    format!("INCRBY {to} {amount}"),
                    "EXEC".into(),
                ]
            }
            Purpose::Audit | Purpose::FinalAudit => vec![format!("MGET {}", ACCOUNTS.join(" "))],
            Purpose::Count => vec![format!("INCR {}", COUNTERS[self.next_counter])],
            Purpose::ReadCounters => vec![format!("MGET {}", COUNTERS.join(" "))],
        };
        let id = self.threads.connect(node, KEYSPACE);
        self.open.push(Visit { id, node, purpose, missing_count: lines.len() });
        lines.into_iter().for_each(|line| self.threads.send(cx, id, line));
    }

    fn take_answers(&mut self, cx: &mut Context<'_>) {
        for mut visit in core::mem::take(&mut self.open) {
            let mut last = None;
            while let Some(answer) = self.threads.take_answer(visit.id) {
                (last, visit.missing_count) = (Some(answer), visit.missing_count - 1);
            }
            match last.filter(|_| visit.missing_count == 0) {
                Some(answer) => {
                    self.threads.remove(visit.id);
                    self.judge(cx, visit.purpose, &String::from_utf8_lossy(&answer));
                }
                None => self.open.push(visit),
            }
        }
    }

    fn judge(&mut self, cx: &mut Context<'_>, purpose: Purpose, answer: &str) {
        let (is_done, is_atomic) =
            (!answer.starts_with('-'), !self.was_split_allowed && !cx.cluster.is_loss_allowed);
        let verdict = match purpose {
            Purpose::Transfer(true) if self.may_split && answer.starts_with("-CROSSSLOT") => {
                return cx.report(Checker::C12, "a transfer was refused in spite of --allow-split".into());
            }
            Purpose::Transfer(_) => match is_done && answer.lines().any(|line| line.starts_with('-')) {
                true => Err(format!("a transfer was done in parts: {answer:?}")),
                false => Ok(()),
            },
            Purpose::Count => {
                // The second counter is counted up at most once for each time that the first one surely was.
                self.next_counter = usize::from(self.next_counter == 0 && is_done);
                if is_done && cx.cluster.load > 0 && self.random.chance(3, 4) {
                    self.visit(cx, Purpose::Count);
                }
                return;
            }
            _ if !is_done => return,
            Purpose::Audit | Purpose::FinalAudit => {
                self.has_final_audit |= purpose == Purpose::FinalAudit;
                match numbers_in(answer).sum::<i64>() {
                    0 => Ok(()),
                    sum => Err(format!("the accounts add up to {sum}, so a transfer was seen in parts")),
                }
            }
            Purpose::ReadCounters => match numbers_in(answer).is_sorted_by(|first, second| first >= second) {
                true => Ok(()),
                false => {
                    Err(format!("an MGET has found two counters as they never were together: {answer:?}"))
                }
            },
        };
        cx.findings.judge(Check::Transfers, cx.cluster.now, is_atomic.then_some(verdict));
    }
}

/// The values in the answer to an `MGET`. An absent key counts as 0.
fn numbers_in(answer: &str) -> impl Iterator<Item = i64> {
    answer.lines().filter_map(|line| if line == "$-1" { Some(0) } else { line.parse().ok() })
}

impl Workload for Transfers {
    fn tick(&mut self, cx: &mut Context<'_>, timer: Timer) {
        if let Timer::Timeout(node) = timer {
            self.threads.tick(cx, NodeIndex(node as u8));
            self.take_answers(cx);
        } else if cx.cluster.load > 0 {
            // Visits come in bursts, so that they meet each other.
            let pause_max = if self.random.chance(1, 6) { 200_000 } else { 3_000 };
            cx.tick_after(Micros(self.random.between(1, pause_max)));
            let purpose = match self.random.below(8) {
                0..3 => Purpose::Transfer(self.may_split),
                3..5 => Purpose::Audit,
                5 if !self.is_open(Purpose::Count) => Purpose::Count,
                _ => Purpose::ReadCounters,
            };
            if self.open.len() < OPEN_COUNT_MAX {
                self.visit(cx, purpose);
            }
        }
    }

    fn on_reply(&mut self, cx: &mut Context<'_>, number: u32, reply: Reply) {
        self.threads.on_reply(cx, number, reply);
    }

    fn on_line(&mut self, cx: &mut Context<'_>, action: &Action) {
        if let Action::AllowSplit(databases) = action {
            self.may_split = databases.contains(KEYSPACE);
            self.was_split_allowed |= self.may_split;
        }
        self.threads.on_line(cx, action);
    }

    fn on_crash(&mut self, cx: &mut Context<'_>, node: NodeIndex) {
        self.threads.on_crash(cx, node);
        self.take_answers(cx);
        for lost in self.open.extract_if(.., |visit| visit.node == node) {
            self.threads.remove(lost.id);
            self.next_counter *= usize::from(lost.purpose != Purpose::Count);
        }
    }

    fn finish(&mut self, cx: &mut Context<'_>) -> Option<String> {
        if self.has_final_audit || cx.cluster.is_loss_allowed {
            return None;
        }
        if self.open.is_empty() {
            self.visit(cx, Purpose::FinalAudit);
        }
        Some("the final audit of the accounts has no answer".into())
    }
}
