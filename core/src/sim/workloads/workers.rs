//! Clients of job queues in a strong keyspace. Producers push jobs, and workers take them with plain and blocking pops. A worker drives
//! [`Blocked`] as the server does, so its command ends with its node. `checkers/jobs.rs` judges what they are told.
//!
//! Most lists are busy. A *quiet* list has one worker without a time-out, and gets one job for each of its commands. So no later job hides a
//! wake that was lost.

mod keys;

mod consumers;
mod judging;

use super::Workload;
use super::context::{Context, Pending};
use crate::base::{KeyspaceId, Micros, Random};
use crate::data::{Blocked, Ending, Op, Refusal, Reply};
use crate::sim::checkers::bounds::HEALED_GRACE;
use crate::sim::checkers::{Heard, Interval, Jobs, Judged, LIST_COUNT, Taking};
use crate::sim::cluster::{Audits, Host, Timer};
use crate::sim::script::NodeIndex;
use crate::sim::verdict::Checker;
use crate::value::{Item, Response};
use alloc::{format, string::String, sync::Arc, vec, vec::Vec};
use bytes::Bytes;
use core::ops::Range;
use keys::{QUEUE_COUNT, call, element_of, key, list_key, number_in, op, queue_of, word};

/// The first lists are quiet. Each has the worker of its own number.
const QUIET_COUNT: usize = 2;
const WORKER_COUNT: usize = 6;
/// The longest pause between two turns of these clients.
const PAUSE_MAX: Micros = Micros::from_millis(50);

/// A node, and which of its lives.
type Life = (NodeIndex, u32);

/// See the module.
#[derive(Debug, Clone)]
pub(crate) struct Workers {
    random: Random,
    jobs: Jobs,
    consumers: consumers::Consumers,
    commands: [Option<Blocking>; WORKER_COUNT],

    open: Pending<Open>,

    /// The id of the latest blocking command.
    last_id: u64,
    has_next_turn: bool,
}

/// The command that a worker is in.
#[derive(Debug, Clone)]
struct Blocking {
    blocked: Blocked,
    /// Tells it from the worker's earlier commands, whose last replies may still come.
    id: u64,
    node: Life,
    lists: Vec<usize>,
    taking: Taking,
    began: Micros,
    /// No pop of it that is under way was sent before this.
    pop_began: Micros,
    /// A job for it was pushed onto its quiet list.
    is_fed: bool,
}

#[derive(Debug, Clone)]
struct Open {
    asked: Asked,
    node: Life,
    began: Micros,
}

#[derive(Debug, Clone)]
enum Asked {
    Push {
        list: usize,
        numbers: Range<usize>,
    },
    Pop {
        list: usize,
        count: usize,
    },
    Finish(Vec<usize>),
    /// A request of a blocking command, with the number that [`Blocked`] has given it.
    Part {
        command: u64,
        number: u32,
    },
    Count,
    Scratch,
    Group(consumers::Request),
}

impl Workload for Workers {
    fn start(&mut self, cx: &mut Context<'_>) {
        if !self.has_next_turn {
            self.tick(cx, Timer::Turn(0));
        }
    }

    fn tick(&mut self, cx: &mut Context<'_>, _: Timer) {
        report(self.act(cx), cx);
    }

    fn on_reply(&mut self, cx: &mut Context<'_>, number: u32, reply: Reply) {
        report(self.judge_reply(cx, number, reply), cx);
    }

    fn check(&mut self, cx: &mut Context<'_>, audits: &Audits) {
        report(self.judge(cx, audits), cx);
    }
}

fn report(judged: Judged, cx: &mut Context<'_>) {
    if let Err((checker, text)) = judged
        && !(cx.cluster.is_loss_allowed && matches!(checker, Checker::C1 | Checker::C2))
    {
        cx.report(checker, text);
    }
}

fn bulks_of(response: &Response) -> Vec<Bytes> {
    let bulk =
        |item| if let Item::Bulk(bytes) = item { Some(response.as_bytes().slice_ref(bytes)) } else { None };
    response.items().filter_map(bulk).collect()
}

fn is_alive(cx: &Context<'_>, (node, life): Life) -> bool {
    let host = &cx.cluster.hosts[usize::from(node.0)];
    host.life == life && host.node.is_some()
}

fn unexpected(answer: &dyn core::fmt::Debug) -> Judged {
    Err((Checker::C1, format!("a client of a queue got an answer that does not fit: {answer:?}")))
}

/// What a client knows of a transaction after its reply. Its commands from `first` on must each have counted so many jobs.
fn heard_of(reply: &Reply, first: usize, count: usize, now: Micros) -> (Heard, Judged) {
    let counted = Response::Integer(count as i64);
    match reply {
        Reply::Refused(refusal) if refusal.is_in_doubt() => (Heard::InDoubt, Ok(())),
        Reply::Refused(_) => (Heard::NotDone, Ok(())),
        Reply::Ran(responses) if responses.iter().skip(first).all(|response| *response == counted) => {
            (Heard::Done(now), Ok(()))
        }
        _ => (Heard::InDoubt, unexpected(reply)),
    }
}

/// A collection has as many elements as its length says.
fn judge_count(reply: &Reply) -> Judged {
    match reply {
        Reply::Ran(responses)
            if let [Response::Integer(length), all] = &responses[..]
                && bulks_of(all).len() as i64 != *length =>
        {
            Err((Checker::C1, format!("a collection of {length} elements has {}", bulks_of(all).len())))
        }
        _ => Ok(()),
    }
}

/// Some time after healing every request succeeds, unless its node leaves.
fn judge_refusal(cx: &Context<'_>, open: &Open, refusal: &Refusal) -> Judged {
    let (node, _) = open.node;
    let is_healed = cx.cluster.healed_at.is_some_and(|at| open.began > at + HEALED_GRACE);
    if is_healed && cx.cluster.hosts[usize::from(node.0)].leaving.is_none() {
        return Err((
            Checker::C12,
            format!("{:?} through {node} failed after healing: {refusal}", open.asked),
        ));
    }
    Ok(())
}

impl Workers {
    pub fn new(seed: u64) -> Workers {
        Workers {
            random: Random::named(seed, "workers"),
            jobs: Jobs::default(),
            consumers: Default::default(),
            commands: Default::default(),
            open: Pending::new(),
            last_id: 0,
            has_next_turn: false,
        }
    }

    fn act(&mut self, cx: &mut Context<'_>) -> Judged {
        self.forget_the_dead(cx);
        self.has_next_turn = cx.cluster.load > 0;
        if !self.has_next_turn {
            self.unblock_consumers(cx)?;
            return (0..WORKER_COUNT).try_for_each(|worker| self.unblock(cx, worker));
        }
        cx.tick_after(Micros(self.random.below(PAUSE_MAX.0)));
        let Some(node) = self.pick_node(cx) else { return Ok(()) };
        if self.random.chance(1, 2) {
            self.let_consumer_act(cx, node)?;
        }
        let (list, queue) = (self.busy_list(), self.random.below(QUEUE_COUNT as u64) as usize);
        let worker = self.random.below(WORKER_COUNT as u64) as usize;
        match self.random.below(100) {
            0..30 => self.push(cx, node, list),
            30..42 => self.feed(cx, node, worker % QUIET_COUNT),
            42..65 => {
                let count = [1, 1, 3, 60][self.random.below(4) as usize];
                self.ask(cx, node, Asked::Pop { list, count }, op("lpop", list_key(list), [word(count)]));
            }
            65..70 => {
                let op = keys::scratch(queue, &mut self.random);
                self.ask(cx, node, Asked::Scratch, op);
            }
            70..74 => {
                let op = keys::count(queue, &mut self.random);
                self.ask(cx, node, Asked::Count, op);
            }
            74..78 if worker >= QUIET_COUNT => return self.unblock(cx, worker),
            _ => {}
        }
        match self.pick_node(cx) {
            Some(node) if self.commands[worker].is_none() => self.block(cx, node, worker),
            _ => Ok(()),
        }
    }

    /// A node that runs. After healing it is a member: one that joins serves nobody until no partition moves.
    fn pick_node(&mut self, cx: &Context<'_>) -> Option<Life> {
        let serves = |host: &&Host| {
            host.node.as_ref().is_some_and(|node| cx.cluster.healed_at.is_none() || node.view().is_some())
        };
        self.random.pick(&cx.cluster.hosts).filter(serves).map(|host| (host.index, host.life))
    }

    fn busy_list(&mut self) -> usize {
        self.random.between(QUIET_COUNT as u64, LIST_COUNT as u64 - 1) as usize
    }

    /// Nodes that have stopped answer nothing. Their pops may have taken jobs.
    fn forget_the_dead(&mut self, cx: &Context<'_>) {
        self.open.retain(|open| {
            let is_alive = is_alive(cx, open.node);
            if let (Asked::Pop { list, count }, false) = (&open.asked, is_alive) {
                self.jobs.on_doubt(*list, Taking::Popped, *count);
            }
            is_alive
        });
        for place in &mut self.commands {
            let dead = place.take_if(|command| !is_alive(cx, command.node));
            if let Some(command) = dead.filter(|command| command.blocked.is_popping()) {
                command.lists.iter().for_each(|list| self.jobs.on_doubt(*list, command.taking, 1));
            }
        }
    }

    fn ask(&mut self, cx: &mut Context<'_>, node: Life, asked: Asked, op: Op) {
        let number = self.open.add(Open { asked, node, began: cx.cluster.now });
        if is_alive(cx, node) {
            cx.submit(node.0, number, KeyspaceId(0), op);
        }
    }

    fn push(&mut self, cx: &mut Context<'_>, node: Life, list: usize) {
        let (count, bytes) = match self.random.below(80) {
            _ if list < QUIET_COUNT => (1, 8),
            // Too many for the record of a key, and too large.
            0 => (140, 0),
            1..4 => (4, 600),
            // The answers of pops are some KiB then, and steps go in pieces and slices.
            4..30 if cx.checkers.progress.is_some() => (2, cx.cluster.options.value_bytes_max as usize / 4),
            _ => (1, 20),
        };
        let first = self.jobs.count();
        let elements: Vec<Bytes> =
            (0..count).map(|_| element_of(self.jobs.begin(list, cx.cluster.now), bytes)).collect();
        self.ask(cx, node, Asked::Push { list, numbers: first..first + count }, keys::push(list, &elements));
    }

    /// Pushes a job onto a quiet list, if its worker waits for one.
    fn feed(&mut self, cx: &mut Context<'_>, node: Life, list: usize) {
        if let Some(command) = self.commands[list].as_mut().filter(|it| it.blocked.is_waiting() && !it.is_fed)
        {
            command.is_fed = true;
            self.push(cx, node, list);
        }
    }

    /// A worker begins a blocking command.
    fn block(&mut self, cx: &mut Context<'_>, node: Life, worker: usize) -> Judged {
        let (is_quiet, taking) =
            (worker < QUIET_COUNT, [Taking::Popped, Taking::Moved][self.random.below(3) as usize / 2]);
        let mut lists = vec![if is_quiet { worker } else { self.busy_list() }];
        if !is_quiet && taking == Taking::Popped && self.random.chance(1, 2) {
            let other = self.busy_list();
            lists.extend((other != lists[0]).then_some(other));
        }
        let timeout =
            word(if is_quiet { "0" } else { ["0.005", "0.05", "0.3", "4"][self.random.below(4) as usize] });
        let (queue, first) = (queue_of(lists[0]), list_key(lists[0]));
        let call = match taking {
            Taking::Popped => {
                call("blpop", first, lists[1..].iter().map(|list| list_key(*list)).chain([timeout]))
            }
            Taking::Moved => {
                call("blmove", first, [key(queue, "running"), word("left"), word("right"), timeout])
            }
        };
        let Some(waiting) = call.waiting() else { return unexpected(&call) };
        let (is_one_step, now) = (lists.iter().all(|list| queue_of(*list) == queue), cx.cluster.now);
        self.last_id += 1;
        let id = self.last_id;
        let blocked = Blocked::new(now, Arc::new(call), waiting, id, is_one_step)
            .with_sabotage(cx.cluster.options.sabotage);
        self.commands[worker] =
            Some(Blocking { blocked, id, node, lists, taking, began: now, pop_began: now, is_fed: false });
        self.drive(cx, worker, |_| {})
    }

    fn unblock(&mut self, cx: &mut Context<'_>, worker: usize) -> Judged {
        let now = cx.cluster.now;
        self.drive(cx, worker, |blocked| blocked.unblock(now))
    }

    /// Tells a worker's command something, and sends what it asks for then.
    fn drive(&mut self, cx: &mut Context<'_>, worker: usize, tell: impl FnOnce(&mut Blocked)) -> Judged {
        let Some(mut command) = self.commands[worker].take() else { return Ok(()) };
        if !command.blocked.is_popping() {
            command.pop_began = cx.cluster.now;
        }
        tell(&mut command.blocked);
        while let Some((number, op)) = command.blocked.pull() {
            self.ask(cx, command.node, Asked::Part { command: command.id, number }, op);
        }
        let Some(ending) = command.blocked.ending() else {
            self.commands[worker] = Some(command);
            return Ok(());
        };
        let (Blocking { node, lists, taking, .. }, ended) = (&command, cx.cluster.now);
        let whole = Interval { began: command.began, ended };
        lists.iter().for_each(|list| self.jobs.on_waited(*list, whole));
        match ending {
            Ending::Answered(response) if let Some(element) = bulks_of(response).pop() => {
                let pop = Interval { began: command.pop_began, ended };
                return self.on_taken(cx, *node, (lists, *taking, pop), &[element]);
            }
            Ending::Answered(response) => return unexpected(response),
            Ending::TimedOut => lists.iter().for_each(|list| self.jobs.on_empty(*list, whole)),
            Ending::Refused(refusal) if refusal.is_in_doubt() => {
                lists.iter().for_each(|list| self.jobs.on_doubt(*list, *taking, 1));
            }
            Ending::Refused(_) | Ending::Unblocked => {}
        }
        Ok(())
    }

    fn judge_reply(&mut self, cx: &mut Context<'_>, number: u32, reply: Reply) -> Judged {
        let Some(open) = self.open.take(number) else {
            return Err((Checker::C12, format!("request {number} of the queues was answered twice")));
        };
        let in_time =
            if let Reply::Refused(refusal) = &reply { judge_refusal(cx, &open, refusal) } else { Ok(()) };
        let now = cx.cluster.now;
        let judged = match open.asked {
            Asked::Push { list, numbers } => {
                let (heard, judged) = heard_of(&reply, 1, numbers.len(), now);
                numbers.for_each(|number| self.jobs.on_pushed(number, heard));
                if let (Some(Some(command)), Reply::Refused(_)) =
                    (self.commands[..QUIET_COUNT].get_mut(list), reply)
                {
                    command.is_fed = false;
                }
                judged
            }
            Asked::Finish(numbers) => {
                let (heard, judged) = heard_of(&reply, 0, numbers.len(), now);
                numbers.into_iter().for_each(|number| self.jobs.on_finished(number, heard));
                judged
            }
            Asked::Pop { list, count } => self.on_popped(cx, &open, (list, count), &reply),
            Asked::Part { command, number } => {
                let worker =
                    self.commands.iter().position(|it| it.as_ref().is_some_and(|it| it.id == command));
                worker.map_or(Ok(()), |worker| self.drive(cx, worker, |it| it.on_reply(now, number, reply)))
            }
            Asked::Count => judge_count(&reply),
            Asked::Scratch => Ok(()),
            Asked::Group(request) => self.on_consumer_reply(cx, open.node, request, reply),
        };
        judged.and(in_time)
    }

    /// Takes the reply to an `LPOP` of so many jobs.
    fn on_popped(
        &mut self,
        cx: &mut Context<'_>,
        open: &Open,
        (list, count): (usize, usize),
        reply: &Reply,
    ) -> Judged {
        let pop = Interval { began: open.began, ended: cx.cluster.now };
        match reply {
            Reply::Refused(refusal) if refusal.is_in_doubt() => {
                self.jobs.on_doubt(list, Taking::Popped, count)
            }
            Reply::Refused(_) => {}
            _ if let Some(response) = reply.response() => {
                let elements = bulks_of(response);
                if elements.len() < count {
                    self.jobs.on_empty(list, pop);
                }
                return self.on_taken(cx, open.node, (&[list], Taking::Popped, pop), &elements);
            }
            _ => return unexpected(reply),
        }
        Ok(())
    }

    /// A pop over these lists has returned jobs of one of them. Its client finishes them at once.
    fn on_taken(
        &mut self,
        cx: &mut Context<'_>,
        node: Life,
        (lists, taking, pop): (&[usize], Taking, Interval),
        elements: &[Bytes],
    ) -> Judged {
        let numbers: Vec<usize> =
            elements.iter().map(|it| self.number_of(it, lists)).collect::<Result<_, _>>()?;
        let Some(list) = numbers.first().and_then(|first| self.jobs.list_of(*first)) else { return Ok(()) };
        for number in &numbers {
            self.jobs.on_taken(*number, taking, pop)?;
            self.jobs.on_finished(*number, Heard::InDoubt);
        }
        self.ask(cx, node, Asked::Finish(numbers), keys::finish(queue_of(list), elements, taking));
        Ok(())
    }

    /// The number of a job, which must have been pushed onto one of these lists.
    fn number_of(&self, element: &Bytes, lists: &[usize]) -> Result<usize, (Checker, String)> {
        number_in(element)
            .filter(|number| self.jobs.list_of(*number).is_some_and(|list| lists.contains(&list)))
            .ok_or_else(|| (Checker::C1, format!("nobody has pushed {element:?} onto the lists {lists:?}")))
    }
}
