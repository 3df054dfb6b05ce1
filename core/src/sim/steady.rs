//! Clients of a strong keyspace that ask at a steady rate, whatever became of their earlier requests. So a node that fails for a third of
//! the time fails a third of its requests. `checkers/progress.rs` counts them.
//!
//! Some of them watch a key that is mostly absent, see it come and go, and then commit. That commit must fail (C1). Runs with job queues
//! have only these.

use super::bank::long_script;
use super::client::PATIENCE;
use super::host::Arrival;
use super::verdict::{Checker, Violation};
use super::world::{Event, World};
use crate::base::{BTreeMap, KeyspaceId, Micros, Random};
use crate::data::{Op, Reply, Request, RequestId};
use crate::node::Input;
use crate::value::{Call, Command, Item, Response, Transaction, Watch};
use alloc::{format, vec};
use bytes::Bytes;

/// The ids of their requests count from here.
const FIRST_ID: u64 = 1 << 40;
/// They take so many turns for each operation of the load.
const TURNS_PER_OP: u64 = 3;
/// The pause between the answer to a long job and the next one.
const JOB_PAUSE: Micros = Micros::from_millis(500);

/// See the module.
#[derive(Debug, Clone)]
pub(super) struct Steady {
    random: Random,
    /// How many hash tags their keys have.
    pub journals: u32,
    /// How long a long job works; 0 if there are none.
    pub work_ms: u32,
    /// When the next long job begins.
    job_at: Micros,
    open: BTreeMap<u64, Asked>,
    last_id: u64,
    has_next_turn: bool,
}

#[derive(Debug, Clone)]
enum Asked {
    Job,
    /// The stages of a watcher, in their order.
    Watch(Bytes),
    Come(Bytes, Watch),
    Go(Bytes, Watch),
    Commit(Bytes),
}

/// A key of the journal of that number. Job queues have the first tags too.
pub(super) fn key_of(journal: u64, name: &str) -> Bytes {
    format!("{{q{journal}}}{name}").into()
}

fn op(name: &str, words: &[&[u8]]) -> Op {
    Op::call(Call::of(name, words))
}

impl Steady {
    pub fn new(seed: u64) -> Steady {
        Steady {
            random: Random::named(seed, "steady"),
            journals: 3,
            work_ms: 0,
            job_at: Micros(0),
            open: BTreeMap::new(),
            last_id: FIRST_ID,
            has_next_turn: false,
        }
    }
    fn key(&mut self, name: &str, count: u64) -> Bytes {
        let journal = self.random.below(u64::from(self.journals.max(1)));
        key_of(journal, &format!("{name}{}", self.random.below(count)))
    }
    fn draw(&mut self, bytes_max: u32) -> Op {
        let (key, list) = (self.key("value", 30), self.key("list", 1));
        let value = vec![b'.'; self.random.below(u64::from(bytes_max) + 1) as usize];
        match self.random.below(10) {
            0..3 => op("set", &[&key, &value]),
            3..5 => op("rpush", &[&list, &value]),
            5 => op("lpop", &[&list, b"3"]),
            6..8 => op("del", &[&key]),
            _ => Op::Get { key, r: None },
        }
    }
}

impl World {
    /// The load begins.
    pub(super) fn start_steady(&mut self) {
        if (self.progress.is_some() || self.options.has_queues) && !self.steady.has_next_turn {
            self.let_steady_act();
        }
    }
    /// They take a turn, and plan the next one.
    pub(super) fn let_steady_act(&mut self) {
        let steady = &mut self.steady;
        steady.has_next_turn = self.load > 0;
        if !steady.has_next_turn {
            return;
        }
        let pause = steady.random.below(2_000_000 / TURNS_PER_OP / u64::from(self.load) + 1);
        self.queue.add(self.now + Micros(pause + 1), Event::SteadyActs);
        if steady.work_ms > 0 && steady.job_at <= self.now {
            // Its node may die, and never answer.
            steady.job_at = self.now + Micros::from_millis(3 * u64::from(steady.work_ms)) + PATIENCE;
            let job = long_script(key_of(0, "jobs done"), steady.work_ms);
            self.ask_steadily(Some(Asked::Job), job, 0);
        } else if steady.random.chance(1, if self.progress.is_some() { 8 } else { 30 }) {
            let key = steady.key("watched", 8);
            let version = op(".version", &[&key]);
            self.ask_steadily(Some(Asked::Watch(key)), version, 0);
        } else if self.progress.is_some() {
            let op = steady.draw(self.options.value_bytes_max);
            self.ask_steadily(None, op, 0);
        }
    }
    /// So many writes at once.
    pub(super) fn burst(&mut self, count: u32) {
        for _ in 0..count {
            let key = self.steady.key("burst", 1_000);
            self.ask_steadily(None, op("set", &[&key, &[b'.'; 200]]), 0);
        }
    }
    /// Asks any node that runs, after a pause of up to so many milliseconds.
    fn ask_steadily(&mut self, asked: Option<Asked>, op: Op, pause_ms: u64) {
        let steady = &mut self.steady;
        let Some(host) = steady.random.pick(&self.hosts).filter(|host| host.node.is_some()) else { return };
        steady.last_id += 1;
        steady.open.extend(asked.map(|asked| (steady.last_id, asked)));
        let at = self.now + Micros(steady.random.below(pause_ms * 1_000 + 1));
        let request = Request { keyspace: KeyspaceId(0), deadline: at + PATIENCE, since: None, op };
        let what = Arrival::Input(Input::Request { id: RequestId(steady.last_id), request });
        self.queue.add(at, Event::Arrives { at: host.index, life: host.life, what });
    }
    /// Takes a reply if it is for a steady client, else gives it back.
    pub(super) fn on_steady_reply(&mut self, id: RequestId, reply: Reply) -> Option<Reply> {
        if !(FIRST_ID..=self.steady.last_id).contains(&id.0) {
            return Some(reply);
        }
        match (self.steady.open.remove(&id.0)?, &reply) {
            (Asked::Job, _) => self.steady.job_at = self.now + JOB_PAUSE,
            (Asked::Watch(key), _) => {
                let Item::Bulk(text) = reply.response()?.items().next()? else { return None };
                let come = match self.steady.random.below(3) {
                    0 => op("psetex", &[&key, b"20", b"job"]),
                    1 => op("set", &[&key, b"job"]),
                    _ => op("rpush", &[&key, b"job"]),
                };
                self.ask_steadily(Some(Asked::Come(key, Watch::parse(text)?)), come, 0);
            }
            // The key has changed since the watch, unless it was of another type. So the commit fails, whatever else happens.
            (Asked::Come(key, watch), _)
                if matches!(reply.response()?, Response::Ok | Response::Integer(_)) =>
            {
                let (go, way) = (op("del", &[&key]), self.steady.random.below(4));
                match way {
                    // It may have expired by then.
                    0 => self.commit(key, watch, 100),
                    // Deletion and commit may share a step.
                    1 => {
                        self.ask_steadily(None, go, 0);
                        self.commit(key, watch, 0);
                    }
                    _ => self.ask_steadily(Some(Asked::Go(key, watch)), go, 0),
                }
            }
            (Asked::Go(key, watch), _) => self.commit(key, watch, 500),
            (Asked::Commit(key), Reply::Ran(_)) if !self.rescue.is_loss_accepted => {
                let text =
                    format!("a transaction was done although {key:?} was written after it was watched");
                self.violations.push(Violation { checker: Checker::C1, at: self.now, text });
            }
            _ => {}
        }
        None
    }
    fn commit(&mut self, key: Bytes, watch: Watch, pause_ms: u64) {
        let mut transaction = Transaction::of([Command::from(Call::of("del", &[&key]))]);
        transaction.watched.push((key.clone(), watch));
        self.ask_steadily(Some(Asked::Commit(key)), Op::Run(transaction.into()), pause_ms);
    }
}
