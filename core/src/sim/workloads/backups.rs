//! Makes backups with the collector and the responder of the product, and plays the command line and the admin ports
//! between them. `checkers/backups.rs` judges each complete one.
//!
//! Several run at a time. Each is slow in one partition, so that hints are delivered, owners change and tombstones are
//! removed between two of its reads. The admin ports have faults of their own: some backups cannot reach a member that
//! works, and others reach one that is cut off from its peers.
//!
//! A backup may fail under faults, but the one that is made when the cluster has settled must not (C12).

use super::Workload;
use super::bank::torn_bank;
use super::context::{Context, Pending};
use crate::backup::{
    Answer, Collector, Entry, Failure, Header, Input, Output, Query, Question, Record, Responder,
    ResponderConfig, Summary, Task,
};
#[cfg(test)]
use crate::base::tests::Mark;
use crate::base::{KeyspaceId, Micros, PartitionId, Random};
use crate::data::Reply;
use crate::lsm::BlockCache;
use crate::node;
use crate::ring::Mode;
use crate::sim::checkers::Backup;
use crate::sim::cluster::{Host, Timer};
use crate::sim::options::Options;
use crate::sim::script::{Action, NodeIndex, Script};
use crate::sim::verdict::Checker;
use alloc::{boxed::Box, format, string::String, vec::Vec};

/// The longest time between the beginnings of two backups.
const BEGIN_EVERY_MAX: Micros = Micros::from_millis(600);
/// The longest time that a task of a responder usually takes.
const TASK_TIME_MAX: Micros = Micros(400);
const LONG_TASK_TIME_MAX: Micros = Micros::from_millis(10);
/// The longest time that a slow question takes: enough for repair and a round of garbage collection.
const SLOW_TIME_MAX: Micros = Micros::from_secs(10);
/// How many questions of one backup are slow.
const SLOW_QUESTION_COUNT: u32 = 8;
/// The longest time until a node that is paused or cut off is given up.
const TIMEOUT_MAX: Micros = Micros::from_millis(2_000);
/// Turn 0 begins a backup. The turns from here on wake the collector of a job.
const FIRST_JOB: u16 = 1;

pub(crate) struct Backups {
    random: Random,
    /// `None` for those that have ended.
    jobs: Vec<Option<Job>>,
    requests: Pending<Request>,
    /// The index of the job that has begun when the cluster had settled.
    last_job: Option<usize>,
}

/// One run of `kvorum backup`.
struct Job {
    collector: Collector,
    began: Micros,
    /// The node that relays its questions.
    relay: NodeIndex,
    page_record_count: u32,
    faults: Faults,
    /// One for each question that is out.
    answers: Vec<Option<Result<Answer, String>>>,
    runs: Vec<Vec<Record>>,
    header: Option<Box<Header>>,
    entries: Vec<Entry>,
}

/// What befalls the questions of one backup.
#[derive(Default)]
struct Faults {
    /// Its admin port cannot be reached.
    closed: Option<NodeIndex>,
    /// The cuts between peers also apply to the admin ports.
    has_cuts: bool,
    slow_partition: Option<PartitionId>,
    /// There either the hints are slow, or the owners' copies.
    are_hints_slow: bool,
    /// This member answers at once in the slow partition too.
    quick: Option<NodeIndex>,
    slow_time: Micros,
    slow_questions_left: u32,
}

/// A question that is on its way, or that a member works on.
struct Request {
    job: usize,
    /// Its place among the questions of that job.
    place: usize,
    member: NodeIndex,
    /// The lives of the relay and of the member in which it was sent.
    lives: [u32; 2],
    /// The shard that was visited last.
    shard: usize,
    responder: Responder,
    task: Task,
}

impl Backups {
    /// Returns `None` unless the script has a line `backups`.
    pub fn of(options: &Options, script: &Script) -> Option<Backups> {
        script.has(|action| *action == Action::Backups).then(|| Backups {
            random: Random::named(options.seed, "backups"),
            jobs: Vec::new(),
            requests: Pending::new(),
            last_job: None,
        })
    }

    /// Begins a backup through a member that stays. Returns its index, if there is such a member.
    fn begin(&mut self, cx: &mut Context<'_>, faults: Faults) -> Option<usize> {
        let (random, stays) =
            (&mut self.random, |host: &&Host| host.view().is_some() && host.leaving.is_none());
        let relay = *random.pick(&cx.cluster.hosts.iter().filter(stays).collect::<Vec<_>>())?;
        self.jobs.push(Some(Job {
            collector: Collector::new(cx.cluster.now, [300, 1 << 20][random.below(2) as usize]),
            began: cx.cluster.now,
            relay: relay.index,
            page_record_count: [4, 16, 2_048][random.below(3) as usize],
            faults,
            answers: Vec::new(),
            runs: Vec::new(),
            header: None,
            entries: Vec::new(),
        }));
        self.drive(cx, self.jobs.len() - 1, Input::Wake);
        Some(self.jobs.len() - 1)
    }

    fn draw_faults(&mut self, cx: &Context<'_>) -> Option<Faults> {
        let (random, history, hosts) = (&mut self.random, &cx.checkers.keys.history, &cx.cluster.hosts);
        let (view, key) = (cx.cluster.best_view()?.1, random.below(history.key_count().max(1).into()) as u16);
        let mut hints = Vec::new();
        for host in hosts {
            for shard in host.node.iter().flat_map(|node| node.shards()) {
                hints.extend(shard.hint_counts().into_iter().map(|hint| (host.index, hint)));
            }
        }
        let faults = Faults {
            are_hints_slow: random.chance(1, 2),
            slow_questions_left: SLOW_QUESTION_COUNT,
            ..Faults::default()
        };
        // A hint tells of an owner that lacks a write. That owner is read at once, and the others after the repair.
        if let Some((holder, hint)) = random.pick(&hints).filter(|_| random.chance(2, 3)) {
            let target = view.topology.member(hint.target)?;
            let quick = hosts.iter().find(|host| host.name == target.name).map(|host| host.index);
            // Without the hint, only the other owners can show that write.
            let closed = (!faults.are_hints_slow).then_some(*holder);
            return Some(Faults {
                closed,
                slow_partition: Some(hint.partition),
                quick,
                slow_time: SLOW_TIME_MAX,
                ..faults
            });
        }
        // The other owners hear late what a lagging leader has acknowledged.
        let lagging = hosts.iter().map(|host| host.index).find(|node| cx.cluster.network.slow(*node).0 > 0);
        let [closed, quick] = [(); 2].map(|()| random.pick(hosts).map(|host| host.index));
        Some(Faults {
            closed: lagging.or(closed).filter(|_| random.chance(1, 3)),
            has_cuts: random.chance(1, 2),
            slow_partition: Some(view.partition_of(history.keyspace_of(key), &history.key_name(key))),
            quick,
            slow_time: Micros(SLOW_TIME_MAX.0 / [500, 20, 3][random.below(3) as usize]),
            ..faults
        })
    }

    /// Hands a collector an input, and performs its outputs.
    fn drive(&mut self, cx: &mut Context<'_>, index: usize, input: Input) {
        let (Some(mut job), now) = (self.jobs[index].take(), cx.cluster.now) else { return };
        job.collector.handle(now, input);
        while let Some(output) = job.collector.poll() {
            match output {
                Output::Ask(questions) if questions.is_empty() => {
                    job.collector.handle(now, Input::Answers(Vec::new()))
                }
                Output::Ask(questions) => {
                    for question in questions {
                        let slow_time = job.faults.slow_time_of(cx, &question);
                        let request = job.request(cx, index, question);
                        let delay = Micros(self.random.between(slow_time.0 / 2, slow_time.0));
                        self.schedule(cx, &job, request, delay);
                    }
                }
                Output::WriteRun(run, records) if run == job.runs.len() => job.runs.push(records),
                Output::WriteRun(run, records) => job.runs[run].extend(records),
                Output::ReadRun(run) => {
                    #[cfg(test)]
                    Mark::BackupMergesSteps.hit_if(run > 0);
                    let count = job.runs[run].len().min(8);
                    job.collector.handle(now, Input::Records(job.runs[run].drain(..count).collect()));
                }
                Output::DropRuns => job.runs.clear(),
                Output::Begin(header) => job.header = Some(header),
                Output::Entry(entry) => job.entries.push(entry),
                Output::End(end) => return job.judge(cx, end, self.last_job == Some(index)),
            }
        }
        if let Some(at) = job.collector.wake_at() {
            cx.set_timer(at, Timer::Turn(FIRST_JOB + index as u16));
        }
        self.jobs[index] = Some(job);
    }

    /// Draws when the next task of a request is done. If a node does not answer now, the request times out.
    fn schedule(&mut self, cx: &mut Context<'_>, job: &Job, mut request: Request, mut delay: Micros) {
        let (relay, member, network) = (job.relay, request.member, &cx.cluster.network);
        let is_paused = [relay, member].iter().any(|node| cx.cluster.hosts[usize::from(node.0)].is_paused);
        let is_cut = job.faults.has_cuts && (network.is_cut(relay, member) || network.is_cut(member, relay));
        // Some tasks take long enough for a compaction or for several steps to overtake them.
        let mut time_max = if self.random.chance(1, 64) { LONG_TASK_TIME_MAX } else { TASK_TIME_MAX };
        if member != relay && job.faults.closed == Some(member) {
            request.task = Task::Answer(Err("its admin port is closed".into()));
        } else if is_paused || is_cut {
            (request.task, time_max) = (Task::Answer(Err("it does not answer in time".into())), TIMEOUT_MAX);
        } else if let Task::Visit(_, wait) = request.task {
            delay = delay + wait;
        }
        let at = cx.cluster.now + delay + Micros(self.random.between(1, time_max.0));
        cx.set_timer(at, Timer::Timeout(self.requests.add(request)));
    }

    /// Does the task of a request.
    fn perform(&mut self, cx: &mut Context<'_>, mut request: Request) {
        let (index, now) = (request.job, cx.cluster.now);
        let Some(mut job) = self.jobs[index].take() else { return };
        let lives = [job.relay, request.member].map(|node| cx.cluster.hosts[usize::from(node.0)].life);
        let host = &mut cx.cluster.hosts[usize::from(request.member.0)];
        let answer = match (request.task, host.node.as_mut().filter(|_| lives == request.lives)) {
            (Task::Answer(answer), _) => answer,
            (_, None) => Err("it has stopped".into()),
            (_, Some(_)) if host.is_paused => Err("it does not answer in time".into()),
            (Task::Visit(shard, _), Some(node)) => {
                request.shard = usize::from(shard.0);
                request.task = request.responder.on_shard(&mut node.shards_mut()[request.shard]);
                // The shard may have to write that it keeps steps.
                cx.cluster.deliver(now, request.member, node::Input::Wake);
                self.schedule(cx, &job, request, Micros(0));
                return self.jobs[index] = Some(job);
            }
            (Task::Scan(scan), Some(_)) => {
                let scanned = scan.run(&host.disks[request.shard], &mut BlockCache::new(0));
                request.task = request.responder.on_scan(scanned);
                self.schedule(cx, &job, request, Micros(0));
                return self.jobs[index] = Some(job);
            }
        };
        job.answers[request.place] = Some(answer);
        let has_all = job.answers.iter().all(Option::is_some);
        let answers = has_all.then(|| job.answers.drain(..).flatten().collect());
        self.jobs[index] = Some(job);
        if let Some(answers) = answers {
            self.drive(cx, index, Input::Answers(answers));
        }
    }
}

impl Faults {
    /// Returns up to how long a question is delayed.
    fn slow_time_of(&mut self, cx: &Context<'_>, question: &Question) -> Micros {
        let partition = match &question.query {
            Query::Survey => return Micros(0),
            Query::Page(query) if query.hints_for.is_some() != self.are_hints_slow => return Micros(0),
            Query::Page(query) => PartitionId(query.partition),
            Query::Journal(query) => query.journal.partition,
        };
        let quick = self.quick.map(|node| &cx.cluster.hosts[usize::from(node.0)].name);
        if self.slow_partition != Some(partition)
            || self.slow_questions_left == 0
            || quick == question.member.as_ref()
        {
            return Micros(0);
        }
        self.slow_questions_left -= 1;
        self.slow_time
    }
}

impl Job {
    fn request(&mut self, cx: &Context<'_>, job: usize, Question { member, query }: Question) -> Request {
        let relay = &cx.cluster.hosts[usize::from(self.relay.0)];
        let host = cx.cluster.hosts.iter().find(|host| member.as_ref() == Some(&host.name)).unwrap_or(relay);
        let config = ResponderConfig {
            store: host.store,
            shard_count: host.disks.len() as u8,
            now_ms: host.now(cx.cluster.now).wall.as_millis(),
            page_record_count: self.page_record_count,
        };
        let (responder, mut task) = Responder::new(config, query);
        if relay.node.is_none() {
            task = Task::Answer(Err("the node that relays the questions has stopped".into()));
        }
        self.answers.push(None);
        let (place, lives) = (self.answers.len() - 1, [relay.life, host.life]);
        Request { job, place, member: host.index, lives, shard: 0, responder, task }
    }

    fn judge(&self, cx: &mut Context<'_>, end: Result<Summary, Failure>, must_succeed: bool) {
        let (summary, header) = match (end, &self.header) {
            (Ok(summary), Some(header)) => (summary, header),
            (Err(Failure::Unreadable(why)), _) => {
                return cx.report(Checker::C2, format!("a backup fails: {why}"));
            }
            (Err(Failure::Unavailable(why)), _) if must_succeed => {
                return cx.report(Checker::C12, format!("a backup of the settled cluster fails: {why}"));
            }
            _ => return,
        };
        #[cfg(test)]
        {
            let newest = cx.cluster.best_view().map(|(_, view)| &view.topology.partitions);
            let owners = |all: &[crate::ring::PartitionState]| Vec::from_iter(all.iter().map(|it| it.since));
            Mark::BackupWithoutMember.hit_if(!summary.without.is_empty());
            Mark::BackupDuringMove
                .hit_if(newest.is_some_and(|it| owners(it) != owners(&header.topology.partitions)));
            Mark::BackupOfSettledCluster.hit_if(must_succeed);
        }
        let backup = Backup { began: self.began, header, entries: &self.entries, at_risk: &summary.at_risk };
        backup.judge(cx.cluster, &cx.checkers.keys, cx.findings);
        if cx.cluster.options.mode == Mode::Strong
            && let Some(bank) = torn_bank(|key| backup.cell(KeyspaceId(0), key))
        {
            let text = format!("bank {bank} has only a part of a transfer");
            backup.report(cx.findings, Checker::C1, cx.cluster.now, &text);
        }
    }
}

impl Workload for Backups {
    fn tick(&mut self, cx: &mut Context<'_>, timer: Timer) {
        match timer {
            Timer::Turn(0) if cx.cluster.load > 0 => {
                let faults = self.draw_faults(cx).unwrap_or_default();
                self.begin(cx, faults);
                // More begin while a node is cut off, because it then lacks writes and can still be read.
                let rate = if cx.cluster.network.cuts().next().is_some() { 4 } else { 1 };
                cx.tick_after(Micros(self.random.below(BEGIN_EVERY_MAX.0 / rate)));
            }
            Timer::Turn(turn @ FIRST_JOB..) => self.drive(cx, usize::from(turn - FIRST_JOB), Input::Wake),
            Timer::Timeout(number) if let Some(request) = self.requests.take(number) => {
                self.perform(cx, request)
            }
            _ => {}
        }
    }

    fn on_reply(&mut self, _: &mut Context<'_>, _: u32, _: Reply) {}

    fn finish(&mut self, cx: &mut Context<'_>) -> Option<String> {
        self.last_job = self.last_job.or_else(|| self.begin(cx, Faults::default()));
        self.last_job.filter(|index| self.jobs[*index].is_some()).map(|_| "a backup has not ended".into())
    }
}
