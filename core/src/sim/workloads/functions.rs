//! Clients that change function libraries and call their functions. Each node has the product's [`Changer`], and this
//! workload plays the admin thread that drives it. `checkers/functions.rs` judges which code each call has run.
//!
//! A few keys are busy. The others are *quiet*: they are called only just after a change is acknowledged, each at the node
//! that leads its journal. Nobody else takes such a journal from a leader that misses the change, so only a barrier keeps
//! that leader's step of the old code from being recovered later.
//!
//! A change may fail under faults, but one must succeed when the cluster has settled (C4).

mod stand_in;

pub(crate) use stand_in::StandIn;

use super::Workload;
use super::context::{Context, Pending};
use crate::base::{BTreeMap, KeyspaceId, Micros, Random};
use crate::command::{
    ChangeId, Changer, ChangerInput as Input, ChangerOutput as Output, LibraryCommand, LibraryRequest,
    library_fence,
};
use crate::control::Setting;
use crate::data::{Op, Reply, Request};
use crate::node;
use crate::ring::Mode;
use crate::sim::checkers::{ChangeEnd, Check, FunctionHistory};
use crate::sim::cluster::{Audits, Timer};
use crate::sim::options::Options;
use crate::sim::script::{Action, NodeIndex, Script};
use crate::value::Response;
use alloc::{format, string::String, vec, vec::Vec};
use bytes::Bytes;

const KEYSPACE: KeyspaceId = KeyspaceId(0);
const LIBRARY_COUNT: u8 = 2;
const BUSY_KEY_COUNT: u64 = 2;
const QUIET_KEY_COUNT: u64 = 12;
const CALL_EVERY_MAX: Micros = Micros::from_millis(60);
const CHANGE_EVERY_MAX: Micros = Micros::from_millis(1_500);
/// A call outlasts the pause of its node.
const CALL_TIME: Micros = Micros::from_secs(5);
/// The longest time that the admin thread takes to compile, or to hear from the control plane.
const WORK_TIME_MAX: Micros = Micros::from_millis(5);

const CALL_TURN: u16 = 0;
const CHANGE_TURN: u16 = 1;
/// The turns from here on are those of each node's admin thread.
const FIRST_ADMIN_TURN: u16 = 2;

pub(crate) struct Functions {
    random: Random,
    history: FunctionHistory,
    /// By host.
    admins: Vec<AdminThread>,
    requests: Pending<(NodeIndex, Asked)>,
    /// By library: the code that was last sent.
    last_codes: [Option<u32>; LIBRARY_COUNT as usize],
    code_count: u32,
    /// Set once the cluster has settled: whether a change has succeeded since.
    has_last_change: Option<bool>,
    /// A test has this driver pretend that each barrier is committed.
    #[cfg(test)]
    skips_barriers: bool,
}

/// It ends with its node.
#[derive(Default)]
struct AdminThread {
    changer: Changer,
    /// The changes that have no answer yet, each with its number in the history.
    open: BTreeMap<ChangeId, usize>,
    /// What the changer gets at its next turn.
    inbox: Vec<Input>,
    /// A place for the reply to each barrier that is asked for.
    barriers: Vec<Option<Reply>>,
}

enum Asked {
    Call,
    /// The probe before a call that its node runs by itself, as in an available keyspace.
    LocalCall {
        number: u32,
        library: u8,
    },
    Probe(ChangeId),
    Barrier(usize),
}

fn key_of(number: u64) -> Bytes {
    format!("function:{number}").into()
}

impl Functions {
    /// Returns `None` unless the script has a line `functions`, and database 0 is strong.
    pub fn of(options: &Options, script: &Script) -> Option<Functions> {
        let is_wanted = script.has(|action| *action == Action::Functions);
        (is_wanted && options.mode == Mode::Strong).then(|| Functions {
            random: Random::named(options.seed, "functions"),
            history: FunctionHistory::new(),
            admins: (0..options.node_count()).map(|_| AdminThread::default()).collect(),
            requests: Pending::new(),
            last_codes: Default::default(),
            code_count: 0,
            has_last_change: None,
            #[cfg(test)]
            skips_barriers: false,
        })
    }

    fn draw_library(&mut self) -> u8 {
        self.random.below(LIBRARY_COUNT.into()) as u8
    }

    fn send(&mut self, cx: &mut Context<'_>, node: NodeIndex, asked: Asked, keyspace: KeyspaceId, op: Op) {
        let time = if matches!(asked, Asked::Call) { CALL_TIME } else { cx.request_time };
        let request = Request::new(keyspace, cx.cluster.now, time, op);
        cx.submit_after(Micros(0), node, self.requests.add((node, asked)), request);
    }

    fn call(&mut self, cx: &mut Context<'_>, node: NodeIndex, key: Option<Bytes>, only_reads: bool) {
        let library = self.draw_library();
        let op = stand_in::call(self.history.begin_call(library), library, key, only_reads);
        self.send(cx, node, Asked::Call, KEYSPACE, op);
    }

    /// Makes a call of any kind at any node.
    fn call_somewhere(&mut self, cx: &mut Context<'_>) {
        let Some(&node) = self.random.pick(&cx.cluster.running()) else { return };
        let (key, only_reads) = (key_of(self.random.below(BUSY_KEY_COUNT)), self.random.chance(1, 3));
        match self.random.below(4) {
            0 if let Some((keyspace, probe)) =
                cx.cluster.view_of(node).and_then(|it| library_fence::probe(&it)) =>
            {
                let library = self.draw_library();
                let number = self.history.begin_call(library);
                self.send(cx, node, Asked::LocalCall { number, library }, keyspace, probe);
            }
            1 => self.call(cx, node, None, only_reads),
            _ => self.call(cx, node, Some(key), only_reads),
        }
    }

    fn call_quiet_keys(&mut self, cx: &mut Context<'_>) {
        for key in (BUSY_KEY_COUNT..BUSY_KEY_COUNT + QUIET_KEY_COUNT).map(key_of) {
            if let Some(&leader) = cx.cluster.owners_of(KEYSPACE, &key).first() {
                let only_reads = self.random.chance(1, 5);
                self.call(cx, leader, Some(key), only_reads);
            }
        }
    }

    /// Asks any member for a change. Most load new code, and some send again what was sent last.
    fn change(&mut self, cx: &mut Context<'_>) {
        let members = cx.cluster.hosts.iter().filter(|host| host.view().is_some()).map(|host| host.index);
        let Some(&node) = self.random.pick(&members.collect::<Vec<_>>()) else { return };
        let (library, kind) = (self.draw_library(), self.random.below(12));
        let (command, number) = match kind {
            0 => (LibraryCommand::Flush, self.history.begin_change(None, None)),
            1 => {
                let name = stand_in::library_name(library);
                (LibraryCommand::Delete(name), self.history.begin_change(Some(library), None))
            }
            _ => {
                self.code_count += 1;
                let last = &mut self.last_codes[usize::from(library)];
                let code = *last.insert(last.filter(|_| kind < 4).unwrap_or(self.code_count));
                let (sources, replaces) = (vec![stand_in::source(library, code)], self.random.chance(7, 8));
                (
                    LibraryCommand::Load { sources, replaces },
                    self.history.begin_change(Some(library), Some(code)),
                )
            }
        };
        let (id, may_be_repeated) = (ChangeId(self.random.next_u64()), self.random.chance(1, 2));
        self.admins[usize::from(node.0)].open.insert(id, number);
        self.post(cx, node, Input::Request(id, LibraryRequest { command, may_be_repeated }));
    }

    /// Hands a node's changer an input a moment later.
    fn post(&mut self, cx: &mut Context<'_>, node: NodeIndex, input: Input) {
        self.admins[usize::from(node.0)].inbox.push(input);
        let at = cx.cluster.now + Micros(self.random.below(WORK_TIME_MAX.0));
        cx.set_timer(at, Timer::Turn(FIRST_ADMIN_TURN + u16::from(node.0)));
    }

    /// Gives a node's admin thread a turn, unless the node is paused.
    fn drive(&mut self, cx: &mut Context<'_>, node: NodeIndex) {
        let (index, now) = (usize::from(node.0), cx.cluster.now);
        let Some(view) = cx.cluster.view_of(node).filter(|_| !cx.cluster.hosts[index].is_paused) else {
            return;
        };
        let AdminThread { changer, inbox, .. } = &mut self.admins[index];
        let planned = changer.wake_at();
        inbox.drain(..).chain([Input::Wake]).for_each(|input| changer.handle(now, &view, input));
        if let Some(at) = changer.wake_at().filter(|at| Some(*at) != planned) {
            cx.set_timer(at, Timer::Turn(FIRST_ADMIN_TURN + u16::from(node.0)));
        }
        while let Some(output) = self.admins[index].changer.poll() {
            self.perform(cx, node, output);
        }
    }

    fn perform(&mut self, cx: &mut Context<'_>, node: NodeIndex, output: Output) {
        let admin = &mut self.admins[usize::from(node.0)];
        match output {
            Output::Probe(id, keyspace, probe) => self.send(cx, node, Asked::Probe(id), keyspace, probe),
            Output::Compile(source) => self.post(cx, node, Input::Compiled(Ok(stand_in::compile(source)))),
            Output::Propose(_, libraries) => {
                cx.cluster.deliver(cx.cluster.now, node, node::Input::Set(Setting::Libraries(libraries)));
            }
            Output::ListMembers => {
                let snapshot = cx.cluster.node(node).map(|node| node.control().snapshot());
                let members = snapshot.map(|it| it.members.iter().map(Into::into).collect());
                self.post(cx, node, Input::Members(members));
            }
            #[cfg(test)]
            Output::CommitBarriers(_, barriers) if self.skips_barriers => {
                self.post(
                    cx,
                    node,
                    Input::BarrierReplies(vec![Reply::Ran(Default::default()); barriers.len()]),
                );
            }
            Output::CommitBarriers(keyspace, barriers) => {
                admin.barriers = vec![None; barriers.len()];
                for (place, barrier) in barriers.into_iter().enumerate() {
                    self.send(cx, node, Asked::Barrier(place), keyspace, barrier);
                }
            }
            Output::Log(..) => {}
            Output::Answer(id, result) => {
                let end = match result {
                    Ok(()) => ChangeEnd::Done,
                    Err(error) if error.code == "INDOUBT" => ChangeEnd::Unknown,
                    Err(_) => ChangeEnd::NotDone,
                };
                self.history.end_change(admin.open.remove(&id).expect("a change is answered once"), end);
                if end == ChangeEnd::Done {
                    self.has_last_change = self.has_last_change.and(Some(true));
                    self.call_quiet_keys(cx);
                }
            }
        }
    }
}

/// A barrier is a step like any other, so the promise ends where steps may be lost.
fn judge(cx: &mut Context<'_>, verdict: Result<(), String>) {
    cx.findings.judge(Check::Functions, cx.cluster.now, (!cx.cluster.is_loss_allowed).then_some(verdict));
}

impl Workload for Functions {
    fn start(&mut self, cx: &mut Context<'_>) {
        [CALL_TURN, CHANGE_TURN].into_iter().for_each(|turn| self.tick(cx, Timer::Turn(turn)));
    }

    fn tick(&mut self, cx: &mut Context<'_>, timer: Timer) {
        let pause_max = match timer {
            Timer::Turn(turn @ FIRST_ADMIN_TURN..) => {
                return self.drive(cx, NodeIndex((turn - FIRST_ADMIN_TURN) as u8));
            }
            _ if cx.cluster.load == 0 => return,
            Timer::Turn(CHANGE_TURN) => {
                // Changes that begin together compete for the decision.
                (0..[1, 1, 1, 3][self.random.below(4) as usize]).for_each(|_| self.change(cx));
                CHANGE_EVERY_MAX
            }
            _ => {
                self.call_somewhere(cx);
                CALL_EVERY_MAX
            }
        };
        cx.set_timer(cx.cluster.now + Micros(1 + self.random.below(pause_max.0)), timer);
    }

    fn on_reply(&mut self, cx: &mut Context<'_>, number: u32, reply: Reply) {
        let Some((node, asked)) = self.requests.take(number) else { return };
        match (asked, reply) {
            (Asked::Probe(id), reply) => self.post(cx, node, Input::Probed(id, reply)),
            (Asked::Barrier(place), reply) => {
                let barriers = &mut self.admins[usize::from(node.0)].barriers;
                barriers[place] = Some(reply);
                if barriers.iter().all(Option::is_some) {
                    let replies = barriers.drain(..).flatten().collect();
                    self.post(cx, node, Input::BarrierReplies(replies));
                }
            }
            (Asked::LocalCall { number, library }, Reply::Ran(_)) => {
                let interpreter = StandIn::of(&cx.cluster.hosts[usize::from(node.0)]);
                let code = interpreter.code_of(&stand_in::function_name(library, true));
                judge(cx, self.history.on_ran(number, code));
            }
            (Asked::Call, Reply::Ran(ref responses)) if let [Response::Script(answer)] = &responses[..] => {
                stand_in::runs_in(answer).for_each(|(call, code)| judge(cx, self.history.on_ran(call, code)));
            }
            _ => {}
        }
    }

    fn on_line(&mut self, cx: &mut Context<'_>, action: &Action) {
        if matches!(action, Action::Resume(_) | Action::Heal) {
            cx.cluster.running().into_iter().for_each(|node| self.drive(cx, node));
        }
    }

    fn on_crash(&mut self, _: &mut Context<'_>, node: NodeIndex) {
        self.requests.retain(|(at, _)| *at != node);
        for number in core::mem::take(&mut self.admins[usize::from(node.0)]).open.into_values() {
            self.history.end_change(number, ChangeEnd::Unknown);
        }
    }

    fn finish(&mut self, cx: &mut Context<'_>) -> Option<String> {
        if self.admins.iter().any(|admin| !admin.open.is_empty()) {
            return Some("a change of the function libraries has no answer".into());
        }
        if *self.has_last_change.get_or_insert(false) {
            return None;
        }
        self.change(cx);
        Some("no change of the function libraries succeeds".into())
    }

    fn check(&mut self, cx: &mut Context<'_>, _: &Audits) {
        if let Err(text) = self.history.judge_all() {
            judge(cx, Err(text));
        }
    }
}

#[cfg(test)]
mod tests;
