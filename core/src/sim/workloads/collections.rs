//! Clients of a single keyspace that is sharded meanwhile. They make the changes that are hardest to copy: large collections of
//! each type that grow, are trimmed, renamed, and get ends that are renewed just in time. `checkers/sharding.rs` judges the copy.
//!
//! Beside them, `walks` lists keys across the switch, and `probes` holds the preflight against the rehearsal. After a line
//! `settled`, no command gets an error from the cluster (C12).

mod probes;
mod walks;

use super::connection::{ClientId, Threads};
use super::{Context, Workload};
use crate::base::{KeyspaceId, Micros, Random};
use crate::control::KeyspaceRequest;
use crate::data::Reply;
use crate::node::Input;
use crate::ring::{Keyspace, Mode};
use crate::sim::cluster::Timer;
use crate::sim::options::Options;
use crate::sim::script::{Action, NodeIndex, Script};
use crate::sim::verdict::Checker;
use alloc::{format, string::String, vec, vec::Vec};
use probes::Probes;
use walks::Walks;

const KEYSPACE: KeyspaceId = KeyspaceId(7);
const ACT_EVERY: Micros = Micros::from_millis(20);
const WRITER_COUNT: usize = 3;
const TAG_COUNT: u64 = 3;
/// The errors that commands get for their own sake.
const OWN_ERRORS: [&str; 5] = ["-ERR no such key", "-ERR BY option", "-BUSYGROUP", "-NOGROUP", "-CROSSSLOT"];

pub(crate) struct Collections {
    random: Random,
    threads: Threads,
    exchanges: Vec<Exchange>,
    walks: Walks,
    probes: Probes,
    /// When a writer flushes the keyspace, in the runs in which one does.
    flush_at: Option<Micros>,
}

/// A few commands on a connection of their own.
struct Exchange {
    role: Role,
    client: ClientId,
    node: NodeIndex,
    command_count: usize,
    answers: Vec<String>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Role {
    Writer,
    Walker,
    Prober,
}

impl Collections {
    /// Returns `None` unless the script has a line `collections`, and database 0 is strong.
    pub fn of(options: &Options, script: &Script) -> Option<Collections> {
        let mut random = Random::named(options.seed, "collections");
        let is_wanted = script.has(|action| *action == Action::Collections);
        (is_wanted && options.mode == Mode::Strong).then(|| Collections {
            flush_at: random.chance(1, 4).then(|| Micros(random.between(3_000_000, 10_000_000))),
            random,
            threads: Threads::new(Random::named(options.seed, "collection threads")),
            exchanges: Vec::new(),
            walks: Walks::default(),
            probes: Probes::default(),
        })
    }

    /// Draws the commands of a writer.
    fn draw_changes(&mut self) -> Vec<String> {
        let random = &mut self.random;
        let (tag, count) =
            (random.below(TAG_COUNT), if random.chance(1, 4) { 140 } else { random.between(1, 8) });
        let (from, kept, ttl_ms) = (random.below(200), random.below(200), random.between(30, 400));
        let key = |name: &str| format!("{{t{tag}}}{name}");
        let each = |word: fn(u64) -> String| (from..from + count).map(word).collect::<String>();
        let (members, pairs) = (each(|it| format!(" m{it}")), each(|it| format!(" {it} m{it}")));
        let [list, hash, set, sorted, stream] = ["list", "hash", "set", "sorted", "stream"].map(key);
        let any = key(["list", "hash", "set", "sorted", "stream"][random.below(5) as usize]);
        let lines = match random.below(20) {
            0 | 1 => format!("RPUSH {list}{members};LTRIM {list} -300 -1"),
            2 => format!("LTRIM {list} {count} {}", 2 * kept),
            3 => format!("HSET {hash}{pairs}"),
            4 => format!("HPEXPIRE {hash} {ttl_ms} FIELDS 2 {from} {kept};HDEL {hash} {count}"),
            5 => format!("SADD {set}{members};SPOP {set} 3"),
            6 => format!("ZADD {sorted}{pairs}"),
            7 => format!("ZREMRANGEBYRANK {sorted} {from} {kept}"),
            8 => format!("XADD {stream} MAXLEN {} *{pairs};XGROUP CREATE {stream} group 0", 1 + kept),
            9 => format!("XREADGROUP GROUP group consumer{from} COUNT 2 STREAMS {stream} >"),
            10 => format!("RENAME {any} {}", key("renamed")),
            11 => format!("COPY {any} {} REPLACE", key("copy")),
            12 => format!("DEL {any}"),
            13 => format!("SETRANGE {} {} x", key("text"), 10 * from),
            14 => format!(
                "RPUSH {lease}{members};LTRIM {lease} 0 150;PEXPIRE {lease} {ttl_ms}",
                lease = key("lease")
            ),
            _ => format!("PEXPIRE {} {ttl_ms}", key("lease")),
        };
        lines.split(';').map(String::from).collect()
    }

    /// Lets one of the roles begin an exchange at a node.
    fn act(&mut self, cx: &mut Context<'_>, node: NodeIndex) {
        let role = [Role::Walker, Role::Prober, Role::Writer, Role::Writer][self.random.below(4) as usize];
        let open_count = self.exchanges.iter().filter(|exchange| exchange.role == role).count();
        let lines = match role {
            _ if open_count >= if role == Role::Writer { WRITER_COUNT } else { 1 } => return,
            Role::Walker => vec![self.walks.next(&mut self.random)],
            Role::Prober => self.probes.next(cx.cluster, &mut self.random),
            Role::Writer if self.flush_at.take_if(|at| *at <= cx.cluster.now).is_some() => {
                self.walks.on_flush();
                vec!["FLUSHDB".into()]
            }
            Role::Writer => self.draw_changes(),
        };
        let client = self.threads.connect(node, KEYSPACE);
        self.exchanges.push(Exchange { role, client, node, command_count: lines.len(), answers: Vec::new() });
        lines.into_iter().for_each(|line| self.threads.send(cx, client, line));
    }

    /// Judges the exchanges that have all their answers.
    fn take_answers(&mut self, cx: &mut Context<'_>) {
        for exchange in &mut self.exchanges {
            let answers = core::iter::from_fn(|| self.threads.take_answer(exchange.client));
            exchange.answers.extend(answers.map(|answer| String::from_utf8_lossy(&answer).into_owned()));
        }
        for Exchange { role, client, answers, .. } in
            self.exchanges.extract_if(.., |it| it.answers.len() == it.command_count)
        {
            let socket = self.threads.remove(client).expect("an exchange has its connection");
            let is_failure = |answer: &&String| {
                answer.starts_with('-') && !OWN_ERRORS.iter().any(|own| answer.starts_with(own))
            };
            match answers.iter().find(is_failure) {
                Some(error) if cx.cluster.is_settled() => cx.report(
                    Checker::C12,
                    format!("a command that had to succeed has got {}", error.trim_end()),
                ),
                Some(_) => {}
                None if role == Role::Walker => self.walks.on_answer(cx, &answers[0]),
                None if role == Role::Prober => self.probes.on_answers(cx, &socket, &answers),
                None => {}
            }
        }
    }
}

impl Workload for Collections {
    fn tick(&mut self, cx: &mut Context<'_>, timer: Timer) {
        if let Timer::Timeout(node) = timer {
            self.threads.tick(cx, NodeIndex(node as u8));
            return self.take_answers(cx);
        }
        if cx.cluster.load == 0 {
            return;
        }
        cx.tick_after(ACT_EVERY);
        let node = NodeIndex(self.random.below(cx.cluster.hosts.len() as u64) as u8);
        match cx.cluster.view_of(node).map(|view| view.topology.keyspace(KEYSPACE).is_some()) {
            Some(true) => self.act(cx, node),
            Some(false) => {
                let keyspace = Keyspace { id: KEYSPACE, ..Keyspace::strong(cx.cluster.options.n) };
                let request =
                    KeyspaceRequest { keyspace, is_new: true, is_single: true, limits: Default::default() };
                cx.cluster.deliver(cx.cluster.now, node, Input::AlterKeyspace(request));
            }
            None => {}
        }
    }

    fn on_reply(&mut self, cx: &mut Context<'_>, number: u32, reply: Reply) {
        self.threads.on_reply(cx, number, reply);
    }

    fn on_line(&mut self, cx: &mut Context<'_>, action: &Action) {
        self.threads.on_line(cx, action);
    }

    fn on_difference(&mut self, keyspace: KeyspaceId) {
        if keyspace == KEYSPACE {
            self.probes.on_difference();
        }
    }

    fn on_crash(&mut self, cx: &mut Context<'_>, node: NodeIndex) {
        self.threads.on_crash(cx, node);
        for lost in self.exchanges.extract_if(.., |exchange| exchange.node == node) {
            self.threads.remove(lost.client);
        }
    }

    fn finish(&mut self, _: &mut Context<'_>) -> Option<String> {
        self.exchanges.first().map(|it| format!("a command on collections has no answer from {}", it.node))
    }
}
