//! Checks that a cluster makes progress under lasting faults: 95 % of the requests that have a majority succeed in time.
//!
//! A node is *sound* if it runs and its disk does not hang. A request *has a majority* if its node is sound, and can talk both ways with
//! a sound owner that can talk both ways with a majority of sound owners. For a request that adds data those owners need room, too.
//!
//! A script that awaits readiness stops only nodes that the cluster can do without, so there every such request has to succeed.
//! The same holds for connected clients in a script with the line `patient`. The time of their requests begins again when
//! their node resumes.
//!
//! Two more promises are judged here. A request without a majority of sound owners is refused in about its request time. And while
//! one node crashes and nothing else fails, no change through another node loses its answer.

use crate::base::{BTreeMap, Micros};
use crate::data::{Op, Presence, Refusal, Reply, Request, RequestId};
use crate::node::Node;
use crate::sim::cluster::Cluster;
use crate::sim::script::{Action, DiskMood, NodeIndex, Script};
use crate::value::Command;
use alloc::{format, string::String};

/// So many of a hundred requests have to succeed.
const SHARE_MIN: usize = 95;
/// With fewer judged requests a run proves nothing, which is a violation too.
const JUDGED_MIN: usize = 20;
/// That is demanded only if requests were judged for so long.
const WINDOW_MIN: Micros = Micros::from_secs(2);
/// How long after its deadline a request without a majority may be refused.
const REFUSAL_SLACK: Micros = Micros::from_millis(500);
/// So long after its start a node is not asked for progress.
const START_TAKES: Micros = Micros::from_millis(500);
/// With slower syncs a takeover may outlast the request time.
const QUICK_SYNC_MS: u32 = 30;

/// See the module.
#[derive(Debug, Clone, Default)]
pub struct Progress {
    /// Since when requests are judged, and how long each may take.
    window: Option<(Micros, Micros)>,
    /// The only faults are crashes of one node.
    keeps_answers: bool,
    /// No request may fail.
    is_strict: bool,
    /// The only faults are pauses, through which connected clients wait.
    is_patient: bool,
    requests: BTreeMap<RequestId, Judged>,
}

#[derive(Debug, Clone)]
struct Judged {
    node: NodeIndex,
    began: Micros,
    /// By when it has to be answered.
    due: Micros,
    has_majority: bool,
    /// When it was answered, and the refusal if it was one.
    ended: Option<(Micros, Option<Refusal>)>,
}

impl Judged {
    fn has_failed(&self) -> bool {
        self.ended
            .as_ref()
            .is_none_or(|(at, refusal)| *at > self.due || (self.has_majority && refusal.is_some()))
    }

    fn story(&self) -> String {
        let (node, began) = (self.node, self.began.as_millis());
        let end = match &self.ended {
            None => "got no answer".into(),
            Some((at, None)) => format!("was done at {} ms", at.as_millis()),
            Some((at, Some(refusal))) => format!("failed at {} ms: {refusal}", at.as_millis()),
        };
        format!("a request of {began} ms through {node} {end}")
    }
}

impl Progress {
    /// The checker of a script that demands progress.
    pub fn of(script: &Script) -> Option<Progress> {
        let actions = || script.lines.iter().map(|line| &line.action);
        actions().find(|action| matches!(action, Action::Progress(_)))?;
        let mut crashed = None;
        let keeps_answers = actions().all(|action| match action {
            Action::Kill(node) | Action::Power(node) => *crashed.get_or_insert(node) == node,
            Action::Sync(_, ms) => *ms <= QUICK_SYNC_MS,
            Action::Load(_) => true,
            // These change the owners.
            Action::Drain(_) | Action::Remove(_) | Action::Replace(..) | Action::Zone(..) => false,
            Action::Bootstrap(_) | Action::Operator => false,
            action => !action.is_fault(),
        });
        let is_patient = actions().any(|action| *action == Action::Patient);
        Some(Progress { keeps_answers, is_strict: script.awaits(), is_patient, ..Progress::default() })
    }

    /// Requests are judged from now on.
    pub fn demand(&mut self, now: Micros, patience: Micros) {
        self.window = Some((now, patience));
    }

    /// Shows the checker a request that reaches a node.
    pub fn on_request(&mut self, cluster: &Cluster, node: NodeIndex, id: RequestId, request: &Request) {
        let Some((_, patience)) = self.window else { return };
        if self.is_patient {
            if request.presence == Presence::Connected && !matches!(request.op, Op::Wait(_)) {
                let (began, due) = (cluster.now, cluster.now + patience);
                self.requests.insert(id, Judged { node, began, due, has_majority: true, ended: None });
            }
            return;
        }
        let host = |node: NodeIndex| &cluster.hosts[usize::from(node.0)];
        let is_sound =
            |node| host(node).node.is_some() && !host(node).is_paused && !host(node).strains.hangs();
        let is_asked = is_sound(node) && host(node).strains.started_at + START_TAKES <= cluster.now;
        // Nothing is promised to the clients of a node that crawls, or whose link is busy with its own copy.
        let crawls = || cluster.done().any(|action| matches!(action, Action::Slow(slow, _) if *slow == node));
        let is_asked =
            is_asked && !(self.is_strict && (!cluster.node(node).is_some_and(Node::is_ready) || crawls()));
        let Some(key) = request.op.key().filter(|_| is_asked && !matches!(request.op, Op::Wait(_))) else {
            return;
        };
        let owners = cluster.owners_of(request.keyspace, key);
        let talk = |one, other| !cluster.network.is_cut(one, other) && !cluster.network.is_cut(other, one);
        let has_majority = |counts: &dyn Fn(NodeIndex) -> bool| {
            let near = |node| owners.iter().copied().filter(move |it| counts(*it) && talk(node, *it));
            near(node).any(|owner| near(owner).count() * 2 > owners.len())
        };
        let adds = may_add(&request.op);
        let can_succeed = has_majority(&|it| is_sound(it) && !(adds && host(it).mood == DiskMood::Full));
        // An owner that is cut one way, or whose disk hangs, may still be of some use. Then nothing is promised.
        let is_gone = |it: NodeIndex| {
            let is_alone = owners.iter().all(|other| *other == it || cluster.network.is_cut(it, *other));
            host(it).node.is_none() || host(it).is_paused || is_alone
        };
        if !can_succeed && owners.iter().filter(|it| !is_gone(**it)).count() * 2 > owners.len() {
            return;
        }
        let due = if can_succeed { cluster.now + patience } else { request.deadline + REFUSAL_SLACK };
        let judged = Judged { node, began: cluster.now, due, has_majority: can_succeed, ended: None };
        self.requests.insert(id, judged);
    }

    /// Takes an answer of any node.
    pub fn on_reply(&mut self, id: RequestId, reply: &Reply, now: Micros) {
        if let Some(request) = self.requests.get_mut(&id) {
            request.ended =
                Some((now, if let Reply::Refused(why) = reply { Some(why.clone()) } else { None }));
        }
    }

    /// Takes a line of the script that is about to be carried out.
    pub fn on_line(&mut self, action: &Action, now: Micros) {
        match (action, self.window) {
            // A learner that begins to stand still or to crawl keeps its own clients waiting.
            (Action::Pause(node) | Action::Slow(node, _), _) if self.is_strict => self.on_crash(*node),
            (Action::Resume(node), Some((_, patience))) if self.is_patient => {
                let open = self.requests.values_mut().filter(|it| it.node == *node && it.ended.is_none());
                open.for_each(|request| request.due = now + patience);
            }
            _ => {}
        }
    }

    /// A node has ended, and with it the connections of its clients.
    pub fn on_crash(&mut self, node: NodeIndex) {
        self.requests.retain(|_, request| request.node != node || request.ended.is_some());
    }

    /// Ends the judging, because the faults end. Requests that are not due yet are left out, whether they were answered or not.
    /// Returns how many were judged.
    pub fn judge(&mut self, now: Micros) -> Result<usize, String> {
        let Some((since, patience)) = self.window.take() else { return Ok(0) };
        let all = core::mem::take(&mut self.requests);
        let is_in_doubt = |it: &&Judged| matches!(&it.ended, Some((_, Some(why))) if why.is_in_doubt());
        if let Some(lost) = all.values().filter(|it| it.has_majority && self.keeps_answers).find(is_in_doubt)
        {
            return Err(format!("only one node has crashed, and {}", lost.story()));
        }
        let (mut due, mut count, mut failed, mut first) = (0, 0, 0, None);
        for request in all.values().filter(|it| it.due <= now) {
            due += 1;
            count += usize::from(request.has_majority);
            if request.has_failed() && !request.has_majority {
                return Err(format!(
                    "without a majority the error has to come in time, and {}",
                    request.story()
                ));
            }
            if request.has_failed() {
                failed += 1;
                first = first.filter(|first: &&Judged| first.began <= request.began).or(Some(request));
            }
        }
        match first {
            Some(first)
                if self.is_strict || self.is_patient || (count - failed) * 100 < count * SHARE_MIN =>
            {
                Err(format!(
                    "{failed} of {count} requests with a majority did not succeed within {} ms; first {}",
                    patience.as_millis(),
                    first.story()
                ))
            }
            _ if due < JUDGED_MIN && now >= since + patience + WINDOW_MIN => {
                Err(format!("only {due} requests could be judged"))
            }
            _ => Ok(due),
        }
    }
}

/// Whether a request may need room on the disks.
fn may_add(op: &Op) -> bool {
    let removes =
        |command: &Command| command.call().is_some_and(|it| ["del", "lpop"].contains(&it.definition.name));
    match op {
        Op::Run(_) | Op::Batch(_) => {
            op.transactions().iter().flat_map(|it| &it.commands).any(|it| it.may_write() && !removes(it))
        }
        op => matches!(op, Op::Put { .. }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Micros = Micros::from_secs(1);
    const IN_DOUBT: Refusal = Refusal::InDoubt { acks: 1, needed: 2 };

    /// So many requests that may take a second. All but the first `odd_count` succeed at once.
    fn history(count: u64, odd_count: u64, odd: Option<(Micros, Option<Refusal>)>) -> Progress {
        let mut progress = Progress::default();
        progress.demand(Micros(0), SECOND);
        for id in 0..count {
            let ended = if id < odd_count { odd.clone() } else { Some((Micros(1), None)) };
            let judged =
                Judged { node: NodeIndex(0), began: Micros(0), due: SECOND, has_majority: true, ended };
            progress.requests.insert(RequestId(id), judged);
        }
        progress
    }

    fn verdict(mut progress: Progress) -> String {
        progress.judge(Micros::from_secs(5)).err().unwrap_or_default()
    }

    #[test]
    fn five_of_a_hundred_may_be_refused_or_late_or_unanswered() {
        for odd in [Some((Micros(1), Some(IN_DOUBT))), Some((SECOND + SECOND, None)), None] {
            assert_eq!(verdict(history(100, 5, odd.clone())), "");
            assert!(verdict(history(100, 6, odd)).starts_with("6 of 100 requests"));
        }
    }

    #[test]
    fn none_may_fail_if_the_script_awaits_readiness() {
        assert!(
            verdict(Progress { is_strict: true, ..history(100, 1, None) }).starts_with("1 of 100 requests")
        );
    }

    #[test]
    fn too_few_requests_prove_nothing() {
        assert_eq!(verdict(history(19, 0, None)), "only 19 requests could be judged");
    }

    #[test]
    fn one_crash_loses_no_answer() {
        let progress = history(100, 1, Some((Micros(1), Some(IN_DOUBT))));
        assert!(verdict(Progress { keeps_answers: true, ..progress }).starts_with("only one node"));
    }

    #[test]
    fn without_a_majority_the_error_comes_in_time() {
        for (at, is_late) in [(SECOND, false), (SECOND + SECOND, true)] {
            let mut progress = history(100, 1, Some((at, Some(IN_DOUBT))));
            progress.requests.values_mut().for_each(|request| request.has_majority = false);
            assert_eq!(verdict(progress).starts_with("without a majority"), is_late);
        }
    }
}
