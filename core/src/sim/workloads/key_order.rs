//! Connections that pipeline commands on available keys, and often hang up before they have their answers.
//!
//! Each connection has keys of its own. It has to see its own writes in their order, also after a pause of its node
//! or its hang-up. One more key it shares with a *rival*, which writes that key after the hang-up, through any node.
//! The writes that the first connection has left behind must not replace the rival's.

use super::Workload;
use super::connection::{ClientId, PAUSE_MIN, Threads};
use super::context::Context;
use crate::base::{BTreeMap, KeyspaceId, Micros, Random};
use crate::data::Reply;
use crate::ring::{Liveness, Mode};
use crate::sim::checkers::Check;
use crate::sim::checkers::own_writes::{KeyHistory, Outcome};
use crate::sim::cluster::{Audits, Timer};
use crate::sim::options::Options;
use crate::sim::script::{Action, NodeIndex, Script};
use crate::sim::verdict::Checker;
use crate::version::{Cell, Resolve};
use alloc::{collections::VecDeque, format, string::String, vec, vec::Vec};
use bytes::Bytes;
use core::ops::Range;

/// A write that begins later after a hang-up gets a newer stamp, and only its read finds the rival's write.
const BACKDATED_WITHIN: Micros = Micros::from_millis(4_500);

/// A node may gather inputs for a millisecond before it stamps a write, and stamps count in milliseconds.
const STAMPED_WITHIN: Micros = Micros::from_millis(2);

type Key = (KeyspaceId, String);

pub(crate) struct KeyOrder {
    random: Random,
    threads: Threads,
    /// The connections that have not ended.
    open: BTreeMap<ClientId, Session>,
    keys: BTreeMap<Key, KeyHistory>,
    /// By the connection that has hung up.
    races: BTreeMap<ClientId, Race>,
    last_value: u32,
}

struct Session {
    node: NodeIndex,
    keyspace: KeyspaceId,
    began: Micros,
    /// For each command without an answer: the keys that it names, each with its place in that key's history.
    awaited: VecDeque<Vec<(Key, usize)>>,
    /// How many more times it sends commands.
    burst_count: u64,
    /// Set for a rival: the connection whose key it writes.
    rival_of: Option<ClientId>,
    /// All nodes were up while it ran, so its quorums meet.
    is_calm: bool,
}

/// A hang-up, and the rival's write after it.
struct Race {
    node: NodeIndex,
    closed_at: Micros,
    /// The node cannot know of the hang-up before this time, so a write that it has begun may still win.
    blind_until: Micros,
    /// When the rival began, once it has.
    began: Option<Micros>,
    is_acknowledged: bool,
    /// The writes that were left behind have old stamps, or their reads have found every earlier write.
    is_promised: bool,
}

impl Session {
    fn sees_all_writes(&self, cx: &Context<'_>) -> bool {
        let Options { n, r, w, .. } = cx.cluster.options;
        self.is_calm && r + w > n
    }
}

fn shared_key(client: ClientId) -> String {
    format!("c{client}:shared")
}

impl KeyOrder {
    /// Returns `None` unless the script has a line `pipelines`, and database 0 is available.
    pub fn of(options: &Options, script: &Script) -> Option<KeyOrder> {
        let is_wanted = script.has(|action| *action == Action::Pipelines);
        (is_wanted && options.mode == Mode::Available).then(|| KeyOrder {
            random: Random::named(options.seed, "key order"),
            threads: Threads::new(Random::named(options.seed, "threads")),
            open: BTreeMap::new(),
            keys: BTreeMap::new(),
            races: BTreeMap::new(),
            last_value: 0,
        })
    }

    fn connect(&mut self, cx: &Context<'_>, node: NodeIndex, rival_of: Option<ClientId>) -> ClientId {
        let (keyspace, began) = (KeyspaceId(0), cx.cluster.now);
        let burst_count = if rival_of.is_some() { 0 } else { self.random.between(1, 3) };
        let session =
            Session { node, keyspace, began, awaited: VecDeque::new(), burst_count, rival_of, is_calm: true };
        let client = self.threads.connect(node, keyspace);
        self.open.insert(client, session);
        client
    }

    /// Sends a few commands at once. After its last ones a connection may hang up.
    fn send_burst(&mut self, cx: &mut Context<'_>, client: ClientId) {
        let Some(session) = self.open.get_mut(&client) else { return };
        session.burst_count -= 1;
        let (node, is_last) = (session.node, session.burst_count == 0);
        for _ in 0..self.random.between(1, 8) {
            self.send_command(cx, client);
        }
        if !is_last {
            let delay = self.draw_delay();
            cx.set_timer(cx.cluster.now + delay, Timer::HangUp(client));
        } else if self.random.chance(2, 3) {
            self.threads.close(cx, client);
            let closed_at = cx.cluster.now;
            self.races.insert(
                client,
                Race {
                    node,
                    closed_at,
                    blind_until: closed_at,
                    began: None,
                    is_acknowledged: false,
                    is_promised: true,
                },
            );
            let delay = self.draw_delay();
            cx.set_timer(closed_at + delay, Timer::HangUp(client));
        }
    }

    fn draw_delay(&mut self) -> Micros {
        let delay_max = [300, 4_000, 30_000, 200_000][self.random.below(4) as usize];
        Micros(self.random.between(1, delay_max))
    }

    fn send_command(&mut self, cx: &mut Context<'_>, client: ClientId) {
        let Some(session) = self.open.get_mut(&client) else { return };
        let own = [format!("c{client}:a"), format!("c{client}:b")];
        let one = vec![own[usize::from(self.random.chance(1, 3))].clone()];
        let (name, names) = match self.random.below(16) {
            0..4 => ("SET", one),
            4..7 => ("GET", one),
            // Under `siblings` a delete covers only what one owner holds, and may bring an older value to light.
            7 if cx.cluster.options.resolve == Resolve::Lww => ("DEL", one),
            7 => ("GET", one),
            8 => ("MSET", own.into()),
            9..11 => ("MGET", own.into()),
            11..14 => ("SET", vec![shared_key(client)]),
            14 => ("MSET", vec![own[0].clone(), shared_key(client)]),
            _ => {
                session.keyspace = KeyspaceId(self.random.below(cx.cluster.options.keyspaces.into()) as u8);
                session.awaited.push_back(Vec::new());
                return self.threads.send(cx, client, format!("SELECT {}", session.keyspace.0));
            }
        };
        let (mut line, mut named) = (String::from(name), Vec::new());
        for key in names {
            line += &format!(" {key}");
            let key = (session.keyspace, key);
            let history = self.keys.entry(key.clone()).or_default();
            let place = match name {
                "GET" | "MGET" => history.next_place(),
                "DEL" => history.write(None),
                _ => {
                    self.last_value += 1;
                    line += &format!(" {}", self.last_value);
                    history.write(Some(self.last_value))
                }
            };
            named.push((key, place));
        }
        session.awaited.push_back(named);
        self.threads.send(cx, client, line);
    }

    fn send_rival(&mut self, cx: &mut Context<'_>, of: ClientId) {
        let Some(race) = self.races.get_mut(&of) else { return };
        let other = self.random.pick(&cx.cluster.running()).copied().filter(|_| self.random.chance(1, 2));
        let node = other.unwrap_or(race.node);
        if cx.cluster.view_of(node).is_some() {
            race.began = Some(cx.cluster.now);
            let rival = self.connect(cx, node, Some(of));
            self.open.entry(rival).and_modify(|session| session.awaited.push_back(Vec::new()));
            self.threads.send(cx, rival, format!("SET {} 0", shared_key(of)));
        }
    }

    /// Judges the answers that the connections of a node have got, and ends those that have all.
    fn take_answers(&mut self, cx: &mut Context<'_>, node: NodeIndex, has_crashed: bool) {
        let clients: Vec<_> = self.open.iter().filter(|(_, it)| it.node == node).map(|(id, _)| *id).collect();
        for client in clients {
            let Some(mut session) = self.open.remove(&client) else { continue };
            let is_up = |(_, state): &(_, Liveness)| *state == Liveness::Up;
            session.is_calm &= cx.cluster.troubled_since(session.began) == 0
                && cx.cluster.view_of(node).is_some_and(|view| view.liveness.iter().all(is_up));
            while let Some(answer) = self.threads.take_answer(client) {
                self.on_answer(cx, &mut session, &String::from_utf8_lossy(&answer));
            }
            if !has_crashed && (session.burst_count > 0 || !session.awaited.is_empty()) {
                self.open.insert(client, session);
            } else if let (Some(socket), Some(race)) =
                (self.threads.remove(client), self.races.get_mut(&client))
            {
                let told_at = socket.hang_up_told_at.unwrap_or(cx.cluster.now);
                let has_begun = socket.fresh_keys.contains(&Bytes::from(shared_key(client)));
                race.blind_until =
                    blind_until(pauses_of(&cx.cluster.script, node), race.closed_at..told_at, has_begun);
                race.is_promised =
                    cx.cluster.now.since(session.began) < BACKDATED_WITHIN || session.sees_all_writes(cx);
            }
        }
    }

    fn on_answer(&mut self, cx: &mut Context<'_>, session: &mut Session, answer: &str) {
        let Some(named) = session.awaited.pop_front() else {
            return cx.report(Checker::C12, format!("a connection got an answer too many: {answer}"));
        };
        let mut lines = answer.lines().skip(answer.starts_with('*').into());
        let is_overtaken = named.len() == 1 && answer.starts_with("-TRYAGAIN") && answer.contains("overtook");
        for (key, place) in named.into_iter().filter(|((_, name), _)| !name.ends_with("shared")) {
            let Some(history) = self.keys.get_mut(&key) else { continue };
            let verdict = match answer.as_bytes()[0] {
                b'$' | b'*' => {
                    let value =
                        lines.next().filter(|head| *head != "$-1").and_then(|_| lines.next()?.parse().ok());
                    history.check_read(place, value, session.sees_all_writes(cx))
                }
                b'+' | b':' => history.end(place, Outcome::Done),
                _ if is_overtaken => history.end(place, Outcome::Overtaken),
                _ => Ok(()),
            };
            cx.findings.count(Check::KeyOrder, 1);
            if let Err(text) = verdict {
                cx.report(
                    Checker::C2,
                    format!("{} in database {}, through {}: {text}", key.1, key.0.0, session.node),
                );
            }
        }
    }
}

/// The times in which a node is paused.
fn pauses_of(script: &Script, node: NodeIndex) -> impl Iterator<Item = Range<Micros>> {
    let times =
        move |action| script.lines.iter().filter(move |line| line.action == action).map(|line| line.at);
    times(Action::Pause(node)).zip(times(Action::Resume(node))).map(|(start, end)| start..end)
}

/// Until when a node may take a client's write for fresh. `unseen`: from the hang-up until the node was told.
/// `has_begun`: it has begun such a write.
fn blind_until(
    mut pauses: impl Iterator<Item = Range<Micros>>,
    unseen: Range<Micros>,
    has_begun: bool,
) -> Micros {
    match pauses.find(|pause| pause.end > unseen.start && pause.start < unseen.end) {
        Some(pause)
            if pause.start <= unseen.start && pause.end.since(pause.start) >= PAUSE_MIN && !has_begun =>
        {
            unseen.start
        }
        None if !has_begun => unseen.start,
        _ => unseen.end + STAMPED_WITHIN,
    }
}

/// Returns the values that the owners of a key have in the end, the winner first.
fn final_values(audits: &Audits, (keyspace, key): &Key) -> Vec<u32> {
    let cell = audits.iter().find_map(|(_, view, audit)| {
        let place = (view.partition_of(*keyspace, key.as_bytes()), *keyspace, Bytes::from(key.clone()));
        Cell::decode(audit.cells.get(&place)?).ok()
    });
    let siblings = cell.iter().flat_map(|cell| cell.winner(0).into_iter().chain(cell.live(0)));
    siblings.filter_map(|sibling| core::str::from_utf8(sibling.value()?).ok()?.parse().ok()).collect()
}

impl Workload for KeyOrder {
    fn tick(&mut self, cx: &mut Context<'_>, timer: Timer) {
        match timer {
            Timer::Timeout(node) => {
                self.threads.tick(cx, NodeIndex(node as u8));
                self.take_answers(cx, NodeIndex(node as u8), false);
            }
            Timer::HangUp(client) if self.races.contains_key(&client) => self.send_rival(cx, client),
            Timer::HangUp(client) => self.send_burst(cx, client),
            Timer::Turn(_) if cx.cluster.load > 0 => {
                cx.tick_after(Micros(self.random.between(1, 60_000)));
                let node = NodeIndex(self.random.below(cx.cluster.hosts.len() as u64) as u8);
                if cx.cluster.view_of(node).is_some() {
                    let client = self.connect(cx, node, None);
                    self.send_burst(cx, client);
                }
            }
            Timer::Turn(_) => {}
        }
    }

    fn on_reply(&mut self, cx: &mut Context<'_>, number: u32, reply: Reply) {
        let rival_of = self.threads.client_of(number).and_then(|client| self.open.get(&client)?.rival_of);
        if let (Some(race), Reply::Written(written)) =
            (rival_of.and_then(|of| self.races.get_mut(&of)), &reply)
        {
            // A write that has waited through a pause, and could not read its key, is dated before that pause.
            race.is_acknowledged =
                !written.stamp.is_some_and(|it| it.hlc.is_late() && !it.hlc.is_late_and_awaited());
        }
        self.threads.on_reply(cx, number, reply);
    }

    fn on_line(&mut self, cx: &mut Context<'_>, action: &Action) {
        self.threads.on_line(cx, action);
    }

    fn on_crash(&mut self, cx: &mut Context<'_>, node: NodeIndex) {
        self.threads.on_crash(cx, node);
        self.take_answers(cx, node, true);
    }

    fn finish(&mut self, _: &mut Context<'_>) -> Option<String> {
        self.open.keys().next().map(|client| format!("a command of connection {client} has no answer"))
    }

    fn check(&mut self, cx: &mut Context<'_>, audits: &Audits) {
        for (key, history) in self.keys.iter().filter(|((_, name), _)| !name.ends_with("shared")) {
            let value = final_values(audits, key).first().copied();
            if let Err(text) = history.check_read(history.next_place(), value, true) {
                cx.report(Checker::C2, format!("{} in database {}, in the end: {text}", key.1, key.0.0));
            }
        }
        // The clock of a node that has started again is ahead for a while.
        let has_true_clocks = cx.cluster.hosts.iter().all(|host| host.life <= 1);
        for (client, race) in
            self.races.iter().filter(|(_, race)| race.is_acknowledged && race.is_promised && has_true_clocks)
        {
            let Some(began) = race.began.filter(|at| *at > race.blind_until + cx.cluster.clocks_apart())
            else {
                continue;
            };
            let key = (KeyspaceId(0), shared_key(*client));
            cx.findings.count(Check::LeftBehind, usize::from(self.keys.contains_key(&key)));
            if !final_values(audits, &key).contains(&0) {
                let (closed_ms, began_ms) = (race.closed_at.as_millis(), began.as_millis());
                let text = format!(
                    "{}: a write of a connection to {} that closed at {closed_ms} ms has replaced one that began at {began_ms} ms",
                    key.1, race.node
                );
                cx.report(Checker::C2, text);
            }
        }
    }
}
