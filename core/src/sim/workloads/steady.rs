//! Clients of a strong keyspace that ask at a steady rate, whatever became of their earlier requests. So a node that fails for a third of
//! the time fails a third of its requests. `checkers/progress.rs` counts them.
//!
//! Some of them watch a key that is mostly absent, see it come and go, and then commit. That commit must fail (C1). The key may have just
//! expired, or be deleted in the step of the watch. Runs with job queues have only these clients.

use super::Workload;
use super::bank::long_script;
use super::client::PATIENCE;
use super::context::{Context, Pending};
use crate::base::{KeyspaceId, Micros, Random};
use crate::data::{Op, Reply, Request};
use crate::ring::Mode;
use crate::sim::checkers::Check;
use crate::sim::cluster::Timer;
use crate::sim::options::Options;
use crate::sim::script::{Action, NodeIndex};
use crate::value::{Call, Command, Expiry, Item, Response, Transaction, Watch};
use alloc::{format, vec, vec::Vec};
use bytes::Bytes;

/// They take so many turns for each operation of the load.
const TURNS_PER_OP: u64 = 3;
/// The pause between the answer to a long job and the next one.
const JOB_PAUSE: Micros = Micros::from_millis(500);

/// The size of the values of the line `fill`, and the pause between them.
pub(crate) const FILL_BYTES: u32 = 2_000;
pub(crate) const FILL_EVERY_MS: u64 = 2;

/// See the module.
#[derive(Debug, Clone)]
pub(crate) struct Steady {
    random: Random,
    /// How many hash tags their keys have.
    journals: u32,
    /// How long a long job works; 0 if there are none.
    work_ms: u32,
    /// When the next long job begins.
    job_at: Micros,
    open: Pending<Option<Asked>>,

    has_next_turn: bool,
}

#[derive(Debug, Clone)]
enum Asked {
    Job,
    /// The stages of a watcher, in their order.
    Expire(Bytes),
    Watch(Bytes),
    /// A batch that writes the key, deletes it and watches it. It may then have the key come and go.
    WatchDeleted(Bytes),
    Come(Bytes, Watch),
    Go(Bytes, Watch),
    Commit(Bytes),
}

/// A key of the journal of that number. Job queues have the first tags too.
pub(crate) fn key_of(journal: u64, name: &str) -> Bytes {
    format!("{{q{journal}}}{name}").into()
}

fn op(name: &str, words: &[&[u8]]) -> Op {
    Op::call(Call::of(name, words))
}

/// Writes a key and deletes it in one transaction, whose step shows only the deletion.
fn come_and_go(key: &[u8]) -> Op {
    let calls = [Call::of("set", &[key, b"job"]), Call::of("del", &[key])];
    Op::Run(Transaction::of(calls.map(Command::from)).into())
}

fn watch_in(reply: &Reply) -> Option<Watch> {
    let Item::Bulk(bytes) = reply.response()?.items().next()? else { return None };
    Watch::parse(bytes)
}

impl Steady {
    pub fn new(seed: u64) -> Steady {
        Steady {
            random: Random::named(seed, "steady"),
            journals: 3,
            work_ms: 0,
            job_at: Micros(0),
            open: Pending::new(),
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

    /// So many writes at once.
    fn burst(&mut self, cx: &mut Context<'_>, count: u32) {
        for _ in 0..count {
            let key = self.key("burst", 1_000);
            self.ask_steadily(cx, None, op("set", &[&key, &[b'.'; 200]]), 0);
        }
    }

    /// A paused node gets none of these writes. It would carry them all out when it goes on.
    fn fill(&mut self, cx: &mut Context<'_>, count: u32) {
        let mut running = cx.cluster.running();
        running.retain(|node| !cx.cluster.hosts[usize::from(node.0)].is_paused);
        for (number, node) in (0..u64::from(count)).zip(running.iter().cycle()) {
            let key = key_of(number % u64::from(self.journals.max(1)), &format!("fill{number}"));
            let value: Vec<u8> =
                (0..FILL_BYTES / 8).flat_map(|_| self.random.next_u64().to_le_bytes()).collect();
            let write = match cx.cluster.options.mode {
                Mode::Strong => op("set", &[&key, &value]),
                Mode::Available => {
                    Op::Put { key, value: value.into(), context: None, expiry: Expiry::Never, w: None }
                }
            };
            self.ask(cx, *node, Micros::from_millis(number * FILL_EVERY_MS), None, write);
        }
    }

    /// Asks any node that runs, after a pause of up to so many milliseconds.
    fn ask_steadily(&mut self, cx: &mut Context<'_>, asked: Option<Asked>, op: Op, pause_ms: u64) {
        let Some(host) = self.random.pick(&cx.cluster.hosts).filter(|host| host.node.is_some()) else {
            return;
        };
        let pause = Micros(self.random.below(pause_ms * 1_000 + 1));
        self.ask(cx, host.index, pause, asked, op);
    }

    fn ask(&mut self, cx: &mut Context<'_>, node: NodeIndex, pause: Micros, asked: Option<Asked>, op: Op) {
        let request = Request::new(KeyspaceId(0), cx.cluster.now + pause, PATIENCE, op);
        cx.submit_after(pause, node, self.open.add(asked), request);
    }

    /// Goes on to the next stage. Returns `None` if the reply ends the client's attempt.
    fn advance(&mut self, cx: &mut Context<'_>, asked: Asked, reply: &Reply) -> Option<()> {
        match (asked, reply) {
            (Asked::Job, _) => self.job_at = cx.cluster.now + JOB_PAUSE,
            (Asked::Expire(key), _) => {
                let version = op(".version", &[&key]);
                self.ask_steadily(cx, Some(Asked::Watch(key)), version, 5);
            }
            (Asked::Watch(key), _) => self.come(cx, key, watch_in(reply)?),
            (Asked::WatchDeleted(key), Reply::Batch(replies)) => {
                let watch = watch_in(replies.get(1)?)?;
                match replies.get(2) {
                    Some(Reply::Ran(_)) => self.commit(cx, key, watch, 100),
                    _ => self.come(cx, key, watch),
                }
            }
            // The key has changed since the watch, unless it was of another type. So the commit fails, whatever else happens.
            (Asked::Come(key, watch), Reply::Ran(responses))
                if matches!(responses.first()?, Response::Ok | Response::Integer(_)) =>
            {
                let (go, way) = (op("del", &[&key]), self.random.below(4));
                match way {
                    // It may have expired by then.
                    0 => self.commit(cx, key, watch, 100),
                    // Deletion and commit may share a step.
                    1 => {
                        self.ask_steadily(cx, None, go, 0);
                        self.commit(cx, key, watch, 0);
                    }
                    _ => self.ask_steadily(cx, Some(Asked::Go(key, watch)), go, 0),
                }
            }
            (Asked::Go(key, watch), _) => self.commit(cx, key, watch, 500),
            (Asked::Commit(key), _) if !cx.cluster.is_loss_allowed => {
                let text =
                    format!("a transaction was done although {key:?} was written after it was watched");
                let verdict = if matches!(reply, Reply::Ran(_)) { Err(text) } else { Ok(()) };
                cx.findings.judge(Check::Watch, cx.cluster.now, Some(verdict));
            }
            _ => return None,
        }
        Some(())
    }

    fn begin_watcher(&mut self, cx: &mut Context<'_>) {
        let key = self.key("watched", 8);
        let (asked, first) = match self.random.below(4) {
            0 => (Asked::Expire(key.clone()), op("psetex", &[&key, b"1", b"job"])),
            1 => {
                let again = self.random.chance(1, 2).then(|| come_and_go(&key));
                let all = [come_and_go(&key), op(".version", &[&key])].into_iter().chain(again);
                (Asked::WatchDeleted(key), Op::batch(all, 1 << 20).expect("all are transactions"))
            }
            _ => (Asked::Watch(key.clone()), op(".version", &[&key])),
        };
        self.ask_steadily(cx, Some(asked), first, 0);
    }

    fn come(&mut self, cx: &mut Context<'_>, key: Bytes, watch: Watch) {
        let come = match self.random.below(4) {
            0 => op("psetex", &[&key, b"20", b"job"]),
            1 => op("set", &[&key, b"job"]),
            2 => come_and_go(&key),
            _ => op("rpush", &[&key, b"job"]),
        };
        self.ask_steadily(cx, Some(Asked::Come(key, watch)), come, 0);
    }

    fn commit(&mut self, cx: &mut Context<'_>, key: Bytes, watch: Watch, pause_ms: u64) {
        let mut transaction = Transaction::of([Command::from(Call::of("del", &[&key]))]);
        transaction.watched.push((key.clone(), watch));
        self.ask_steadily(cx, Some(Asked::Commit(key)), Op::Run(transaction.into()), pause_ms);
    }
}

impl Workload for Steady {
    fn start(&mut self, cx: &mut Context<'_>) {
        let Options { mode, clients, has_queues, .. } = cx.cluster.options;
        let is_wanted = mode == Mode::Strong && clients > 0 && (cx.checkers.progress.is_some() || has_queues);
        if is_wanted && !self.has_next_turn {
            self.tick(cx, Timer::Turn(0));
        }
    }

    fn tick(&mut self, cx: &mut Context<'_>, _: Timer) {
        self.has_next_turn = cx.cluster.load > 0;
        if !self.has_next_turn {
            return;
        }
        let pause = self.random.below(2_000_000 / TURNS_PER_OP / u64::from(cx.cluster.load) + 1);
        cx.tick_after(Micros(pause + 1));
        if self.work_ms > 0 && self.job_at <= cx.cluster.now {
            // Its node may die, and never answer.
            self.job_at = cx.cluster.now + Micros::from_millis(3 * u64::from(self.work_ms)) + PATIENCE;
            let job = long_script(key_of(0, "jobs done"), self.work_ms);
            self.ask_steadily(cx, Some(Asked::Job), job, 0);
        } else if self.random.chance(1, if cx.checkers.progress.is_some() { 8 } else { 30 }) {
            self.begin_watcher(cx);
        } else if cx.checkers.progress.is_some() {
            let op = self.draw(cx.cluster.options.value_bytes_max);
            self.ask_steadily(cx, None, op, 0);
        }
    }

    fn on_reply(&mut self, cx: &mut Context<'_>, number: u32, reply: Reply) {
        if let Some(asked) = self.open.take(number).flatten() {
            self.advance(cx, asked, &reply);
        }
    }

    fn on_line(&mut self, cx: &mut Context<'_>, action: &Action) {
        match *action {
            Action::Burst(count) => self.burst(cx, count),
            Action::Fill(count) => self.fill(cx, count),
            Action::Work(ms) => self.work_ms = ms,
            Action::Journals(count) => self.journals = count,
            Action::Heal => self.work_ms = 0,
            _ => {}
        }
    }
}
