//! Keeps the history of the operations on single keys, and hands it to the checkers that apply to the run.

use super::abandoned::AbandonedChecker;
use super::absent::AbsentChecker;
use super::boundary::{has_lost_unsynced, promises_reads, promises_writes};
use super::counted::judge_count;
use super::counts::Check;
use super::findings::Findings;
use super::history::{Asked, History, OpNumber, Record, outcome_of};
use super::linear::{Order, order_of};
use super::lost::{is_among_siblings, lost_acks};
use super::quorum::QuorumChecker;
use super::salvage::Salvage;
use super::stale::{Quorum, StaleChecker, Written};
use super::zombie::{inventions, zombies};
use super::{FinalKey, bounds, may_be_gone};
use crate::base::{BTreeSet, KeyspaceId, Micros, Sabotage};
use crate::data::{ReadReply, Refusal, Reply, WriteReply, read_cell};
use crate::ring::Mode;
use crate::sim::cluster::{Audits, Cluster};
use crate::sim::options::{FaultLevels, ONLY_FULL_DISKS, Options};
use crate::sim::script::{Action, DiskMood, NodeIndex};
use crate::sim::verdict::Checker;
use crate::value::Response;
use crate::version::{Cell, Resolve};
use alloc::{format, string::String, vec::Vec};
use bytes::Bytes;

/// So long after the last trouble all nodes know that all are there.
const QUIET: Micros = Micros::from_millis(1_000);

#[derive(Debug)]
pub(crate) struct KeyCheckers {
    pub history: History,
    /// Every value ever read: key, who wrote it, when read.
    pub reads: Vec<(u16, OpNumber, Micros)>,
    /// The history does not know what a Redis command means, so these keys are not judged.
    pub written_by_calls: BTreeSet<(KeyspaceId, Bytes)>,
    /// R and W of the keyspace, or what a guest was content with if that was less. Events do not say what a
    /// single request waits for, so all are judged by the least.
    pub needed_least: (u8, u8),
    pub quorum: QuorumChecker,
    pub abandoned: AbandonedChecker,
    absent: AbsentChecker,
    stale: StaleChecker,
    salvage: Salvage,
    /// The reads of this turn wait for its events, which tell whether fallbacks have answered.
    unjudged_reads: Vec<(OpNumber, FinalKey)>,
    /// Since when the script demands that requests have their quorums.
    settled_at: Option<Micros>,
}

impl KeyCheckers {
    pub fn new(options: &Options) -> KeyCheckers {
        KeyCheckers {
            history: History::of(options),
            reads: Vec::new(),
            written_by_calls: BTreeSet::new(),
            needed_least: (options.r, options.w),
            quorum: QuorumChecker::new(options.n, options.w),
            abandoned: AbandonedChecker::default(),
            absent: AbsentChecker::default(),
            stale: StaleChecker::default(),
            salvage: Salvage::default(),
            unjudged_reads: Vec::new(),
            settled_at: None,
        }
    }

    /// Records and judges the answer to an operation.
    pub fn on_reply(&mut self, cluster: &Cluster, findings: &mut Findings, number: OpNumber, reply: &Reply) {
        self.history.end(number, cluster.now, outcome_of(reply));
        let Some(record) = self.history.get(number) else { return };
        let (key, is_put) = (record.key, matches!(record.asked, Asked::Put { .. }));
        if cluster.options.mode == Mode::Strong {
            let told = told_by(reply, cluster.true_ms(), key, &self.history).filter(|_| !is_put);
            self.history.note_told(number, told);
        } else if self.knows_writes_of(key) {
            match reply {
                Reply::Read(read) => {
                    let found = FinalKey { key, cell: read.cell.clone(), read_ms: cluster.true_ms() };
                    self.unjudged_reads.push((number, found));
                }
                Reply::Written(written) => self.on_written(cluster, findings, number, written),
                _ => {}
            }
        }
        if let Reply::Read(ReadReply { cell: Some(cell), .. }) = reply {
            let members = cluster.hosts.len();
            findings.extend(bounds::siblings(key, cell.identity_count(), members, cluster.now));
            findings.extend(bounds::repeats(key, cell, members, cluster.now));
        }
        self.judge_on_low_disks(cluster, findings, number, reply);
        self.judge_settled(cluster, findings, number, reply);
    }

    /// The script has wiped a disk, or put it back.
    pub fn on_disk_failed(&mut self, cluster: &Cluster) {
        self.salvage.on_disk_failed(&self.history, cluster);
    }

    /// A request asks for these quorums instead of those of its keyspace.
    pub fn note_quorum(&mut self, r: Option<u8>, w: Option<u8>) {
        let least = &mut self.needed_least;
        *least = (least.0.min(r.unwrap_or(least.0)), least.1.min(w.unwrap_or(least.1)));
    }

    /// Whether the history has all writes of its key with that number.
    pub fn knows_writes_of(&self, key: u16) -> bool {
        let written = &self.written_by_calls;
        written.is_empty() || !written.contains(&(self.history.keyspace_of(key), self.history.key_name(key)))
    }

    fn on_written(
        &mut self,
        cluster: &Cluster,
        findings: &mut Findings,
        number: OpNumber,
        reply: &WriteReply,
    ) {
        let Some(record) = self.history.get(number) else { return };
        let ((r, w), options) = (self.needed_least, &cluster.options);
        let quorum = Quorum { n: options.n, r, w };
        self.absent.on_ended(number, record, cluster.now);
        self.stale.on_ended(number, record, quorum, cluster.now);
        // A delete that is sent again, or meets a crash or a move, may find its own tombstone.
        let is_steady = cluster.hosts.iter().all(|host| host.troubled_at < record.started)
            && options.joiners + options.leavers == 0;
        if options.resolve == Resolve::Lww
            && is_steady
            && has_only_kills(cluster)
            && !has_lost_unsynced(cluster)
        {
            findings.judge(
                Check::DeleteCounts,
                cluster.now,
                judge_count(&self.history, number, reply.existed, quorum),
            );
        }
    }

    /// Judges the reads that were answered in this turn.
    pub fn judge_reads(&mut self, cluster: &Cluster, findings: &mut Findings) {
        for (number, found) in core::mem::take(&mut self.unjudged_reads) {
            if let Some(read) =
                self.history.get(number).filter(|_| promises_reads(cluster, self.needed_least))
            {
                self.judge_read(cluster, findings, (number, read), &found);
            }
        }
    }

    fn judge_read(
        &self,
        cluster: &Cluster,
        findings: &mut Findings,
        (number, read): (OpNumber, &Record),
        found: &FinalKey,
    ) {
        let (history, options, now) = (&self.history, &cluster.options, cluster.now);
        if found.cell.is_none() {
            if options.collect_after.is_some()
                && may_be_gone(history, self.quorum.voters(), read, found.read_ms)
            {
                return;
            }
            findings.count(Check::AbsentReads, 1);
            findings.extend(self.absent.on_absent(number, read, now));
        }
        let has_only_kills = has_only_kills(cluster);
        let is_calm_since = |since| has_only_kills && cluster.troubled_since(since) <= 1;
        let is_seen = |write: &Written| self.is_seen(options, write, found);
        let verdict =
            self.stale.on_read((number, read), self.quorum.is_sloppy(number), is_calm_since, is_seen);
        findings.judge(Check::StaleReads, now, verdict);
        if options.resolve == Resolve::Lww
            && let Some(writer) =
                found.cell.as_ref().and_then(|cell| history.writer(read.key, cell.top().value()?))
        {
            let replaced = self.abandoned.on_read(history, writer, read, cluster.clocks_apart(), now);
            findings.extend(replaced.filter(|_| cluster.troubled_since(read.started - QUIET) == 0));
        }
    }

    /// Whether a read has found a write, or what has replaced it.
    fn is_seen(&self, options: &Options, write: &Written, found: &FinalKey) -> bool {
        let (history, Some(cell)) = (&self.history, &found.cell) else { return false };

        match options.resolve {
            Resolve::Lww => write.stamp.hlc <= cell.hlc_max(),
            Resolve::Siblings => {
                let (voters, is_collected) = (self.quorum.voters(), options.collect_after.is_some());
                let is_replaced = |dot| history.get(write.number).is_some_and(|write| write.had_seen(dot));
                !found.found(history).iter().any(|value| is_replaced(value.dot))
                    && is_among_siblings(history, voters, found, write.number, is_collected)
            }
        }
    }

    /// C12 of an answer while disks are low and nothing else is wrong.
    fn judge_on_low_disks(
        &mut self,
        cluster: &Cluster,
        findings: &mut Findings,
        number: OpNumber,
        reply: &Reply,
    ) {
        let (Reply::Refused(refusal), Some(record)) = (reply, self.history.get(number)) else { return };
        if cluster.options.faults != ONLY_FULL_DISKS
            || cluster.hosts.iter().all(|host| host.mood != DiskMood::Full)
        {
            return;
        }
        findings.count(Check::LowDisks, 1);
        let adds_data = matches!(record.asked, Asked::Put { .. } | Asked::PutIfAbsent | Asked::Add);
        let is_wrong = match refusal {
            Refusal::DiskFull(_) => !adds_data,
            // A strong deletion shares the fate of a write that it was proposed with, just as the disks became low. One with a context
            // may change nothing, and then the owners are sent newer values.
            Refusal::PartlyStored { .. } => {
                let has_context = matches!(record.asked, Asked::Delete { seen: Some(_) });
                !adds_data && !has_context && cluster.options.mode == Mode::Available
            }
            Refusal::InDoubt { acks, needed } => acks < needed,
            Refusal::NoQuorum { .. } | Refusal::ClusterDown { .. } | Refusal::Storage(_) => true,
            _ => false,
        };
        if is_wrong {
            let (key, node, asked) = (record.key, record.node, &record.asked);
            let text = format!(
                "operation {} of k{key} through {node} ({asked:?}) failed on low disks: {refusal}",
                number.0
            );
            findings.report(Checker::C12, cluster.now, text);
        }
    }

    /// No partition may be moving now, and until healing no request may lack its quorum. An owner that is dead excuses both.
    pub fn demand_settled(&mut self, cluster: &Cluster, findings: &mut Findings) {
        let Some((_, view)) = cluster.best_view() else { return };
        let (topology, dead) = (&view.topology, cluster.hosts.iter().filter(|host| host.node.is_none()));
        if dead
            .filter_map(|host| topology.member_named(&host.name))
            .any(|member| topology.is_owner(member.id))
        {
            return;
        }
        self.settled_at = Some(cluster.now);
        let moving = view.topology.moving_count();
        if moving > 0 {
            findings.report(
                Checker::C12,
                cluster.now,
                format!("all owners are up, and {moving} partitions still move"),
            );
        }
    }

    /// Holds an answer against that demand.
    fn judge_settled(&mut self, cluster: &Cluster, findings: &mut Findings, number: OpNumber, reply: &Reply) {
        findings.count(Check::Settled, usize::from(self.settled_at > cluster.healed_at));
        if let Reply::Refused(refusal @ (Refusal::ClusterDown { .. } | Refusal::NoQuorum { .. })) = reply
            && self.settled_at > cluster.healed_at
        {
            findings.report(
                Checker::C12,
                cluster.now,
                format!("all owners are up, and operation {} failed: {refusal}", number.0),
            );
        }
    }

    /// Whether the answers about each key of a strong keyspace fit an order of its operations.
    pub fn judge_order(&mut self, cluster: &Cluster, findings: &mut Findings) {
        for key in 0..self.history.key_count() {
            // An order knows no time: of what has ended by itself it can say nothing.
            if self.history.has_ends(key) || !self.knows_writes_of(key) {
                continue;
            }
            let (numbers, calls) = self.history.calls(key);
            findings.count(Check::Order, calls.len());
            let stuck = match order_of(&calls) {
                Order::Found => continue,
                Order::None(stuck) => stuck,
                Order::Unknown => {
                    let text = format!("the search for an order of the operations on k{key} was given up");
                    return findings.report(Checker::C1, cluster.now, text);
                }
            };
            let (number, call) = (numbers[stuck], calls[stuck]);
            let ms = |at: Micros| at.as_millis();
            let told = call.ended.map_or(0, |(at, _)| ms(at));
            let text = format!(
                "no order of the operations on k{key} explains all answers: that to {} ({:?}, {} to {told} ms) fits nowhere",
                number.0,
                call,
                ms(call.began),
            );
            findings.report(Checker::C1, cluster.now, text);
        }
    }

    /// Compares the owners' disks with each other and with the history.
    pub fn judge_disks(&mut self, cluster: &Cluster, findings: &mut Findings, audits: &Audits) {
        let mut finals = Vec::new();
        for key in (0..self.history.key_count()).filter(|key| self.knows_writes_of(*key)) {
            let (whole, disagreement) = self.final_key(cluster, key, audits);
            disagreement.into_iter().for_each(|text| findings.report(Checker::C4, cluster.now, text));
            finals.push(whole);
        }
        self.judge_history(cluster, findings, &finals);
    }

    /// What the owners of a key hold together, and who disagrees.
    fn final_key(&self, cluster: &Cluster, key: u16, audits: &Audits) -> (FinalKey, Option<String>) {
        let name = self.history.key_name(key);
        let mut agreed: Option<(NodeIndex, Option<&Bytes>)> = None;
        let mut whole: Option<Cell> = None;
        let mut disagreement = None;
        for (index, view, audit) in audits {
            let partition = view.partition_of(self.history.keyspace_of(key), &name);
            if !view.owns(partition) {
                continue;
            }
            let held = audit.cells.get(&(partition, self.history.keyspace_of(key), name.clone()));
            match held.map(read_cell) {
                None => {}
                Some(Err(error)) => {
                    disagreement = Some(format!("the cell of k{key} at {index} is damaged: {error}"));
                }
                Some(Ok(None)) => {}
                Some(Ok(Some(cell))) => {
                    let merge =
                        |known: Cell| known.merge(&cell, cluster.options.resolve, Sabotage::NONE).cell;
                    whole = Some(whole.map_or(cell.clone(), merge));
                }
            }
            match agreed {
                None => agreed = Some((*index, held)),
                Some((_, known)) if known == held => {}
                Some((other, _)) => {
                    disagreement = Some(format!("{index} and {other} hold different cells of k{key}"));
                }
            }
        }
        (FinalKey { key, cell: whole, read_ms: cluster.true_ms() }, disagreement)
    }

    fn judge_history(&mut self, cluster: &Cluster, findings: &mut Findings, finals: &[FinalKey]) {
        if cluster.options.mode == Mode::Strong {
            // Else the order was judged up to that moment.
            if !cluster.is_loss_allowed {
                self.judge_order(cluster, findings);
            }
            return;
        }
        self.salvage.judge(&self.history, cluster, findings, finals);
        let (resolve, now, voters) = (cluster.options.resolve, cluster.now, self.quorum.voters());
        let reads: Vec<_> =
            self.reads.iter().copied().filter(|(key, ..)| self.knows_writes_of(*key)).collect();
        findings.count(Check::Inventions, reads.len());
        let mut found = inventions(&self.history, &reads);
        if promises_writes(cluster, self.needed_least.1) {
            let writes = self.history.iter().filter(|(_, record)| record.is_write() && record.is_done());
            findings.count(Check::LostWrites, writes.count());
            findings.count(Check::Zombies, finals.len());
            let rules = (resolve, cluster.options.collect_after.is_some());
            found.extend(lost_acks(&self.history, voters, finals, rules, cluster.power_cut_at, now));
            found.extend(zombies(&self.history, voters, finals, resolve, now));
            if resolve == Resolve::Lww {
                findings.count(Check::Abandoned, self.abandoned.write_count(&self.history));
                found.extend(self.abandoned.judge(&self.history, finals, cluster.clocks_apart(), now));
            }
        }
        let members = cluster.hosts.len();
        for final_key in finals {
            let count = final_key.cell.as_ref().map_or(0, Cell::identity_count);
            found.extend(bounds::siblings(final_key.key, count, members, now));
        }
        findings.extend(found);
    }
}

/// What a client of a strong keyspace is told of a key, as a number.
fn told_by(reply: &Reply, now_ms: u64, key: u16, history: &History) -> Option<u64> {
    match reply {
        Reply::Read(read) => history.told_of(key, read.winner(now_ms)?.value()?),
        Reply::Ran(all) if let [Response::Integer(number)] = all[..] => u64::try_from(number).ok(),
        Reply::Ran(_) => Some(0),
        Reply::Written(written) => Some(u64::from(written.existed)),
        _ => None,
    }
}

/// Whether the seed draws no faults but kills, so that every message is answered at once or not at all.
fn has_only_kills(cluster: &Cluster) -> bool {
    let faults = cluster.options.faults;
    faults == FaultLevels { kills: faults.kills, ..FaultLevels::NONE }
        && !cluster.is_beyond_quorums()
        && !cluster.script.has(|action| matches!(action, Action::Slow(..)))
}
