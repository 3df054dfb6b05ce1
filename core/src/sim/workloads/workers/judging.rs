//! Reads the job queues from their owners' disks at the end of a run, and has the checker judge them.

use super::Workers;
use super::keys::{QUEUE_COUNT, call, key, list_key, queue_of, word};
use crate::base::{BTreeMap, KeyspaceId, Micros};
use crate::sim::checkers::bounds::HEALED_GRACE;
use crate::sim::checkers::{Check, Judged, LIST_COUNT, Places};
use crate::sim::cluster::Audits;
use crate::sim::verdict::Checker;
use crate::sim::workloads::context::Context;
use crate::value::{Call, Draft, Time, Totals};
use alloc::{format, string::String, vec, vec::Vec};
use bytes::Bytes;

pub(super) type Journal = BTreeMap<Bytes, Bytes>;

/// The records of a queue's partition, which all its owners must have alike.
fn journal_of(queue: usize, audits: &Audits) -> Result<Journal, (Checker, String)> {
    let mut copies = audits.iter().filter_map(|(node, view, audit)| {
        let partition = view.partition_of(KeyspaceId(0), &key(queue, ""));
        view.owns(partition).then(|| (node, audit.journals.get(&(partition, KeyspaceId(0)))))
    });
    let Some((first, journal)) = copies.next() else { return Ok(Journal::new()) };
    match copies.find(|(_, other)| *other != journal) {
        Some((other, _)) => {
            Err((Checker::C4, format!("{first} and {other} hold different records of queue {queue}")))
        }
        None => Ok(journal.cloned().unwrap_or_default()),
    }
}

pub(super) fn read(mut journal: &Journal, call: &Call) -> Result<Vec<Bytes>, (Checker, String)> {
    match call.run(&mut Draft::new(&mut journal, Totals::default(), Time::UNKNOWN)) {
        Ok(response) => Ok(super::bulks_of(&response)),
        other => Err((Checker::C7, format!("{:?} cannot be read: {other:?}", call.key()))),
    }
}

impl Workers {
    pub(super) fn judge(&mut self, cx: &mut Context<'_>, audits: &Audits) -> Judged {
        self.forget_the_dead(cx);
        let journals: Vec<Journal> =
            (0..QUEUE_COUNT).map(|queue| journal_of(queue, audits)).collect::<Result<_, _>>()?;
        if let Some(open) = self.open.oldest().filter(|_| cx.cluster.load == 0) {
            let text = format!("{} has not answered a request of {} ms", open.node.0, open.began.as_millis());
            return Err((Checker::C12, text));
        }
        if cx.cluster.is_loss_allowed {
            return Ok(());
        }
        cx.findings.count(Check::Jobs, self.jobs.count());
        cx.findings.count(Check::Deliveries, self.consumers.entry_count());
        self.consumers.judge(&journals[0])?;
        let places = self.places(&journals)?;
        let since = cx.cluster.healed_at.map_or(Micros(u64::MAX), |at| at + HEALED_GRACE);
        self.jobs.judge(&places).and(self.jobs.judge_waits(&places, since))
    }
    fn places(&self, journals: &[Journal]) -> Result<Vec<Places>, (Checker, String)> {
        let mut places = vec![Places::default(); self.jobs.count()];
        let range = |name, key| call(name, key, [word(0), word(-1)]);
        for (queue, journal) in journals.iter().enumerate() {
            let lists: Vec<usize> = (0..LIST_COUNT).filter(|list| queue_of(*list) == queue).collect();
            for list in &lists {
                for element in read(journal, &range("lrange", list_key(*list)))? {
                    places[self.number_of(&element, &[*list])?].ready += 1;
                }
            }
            for element in read(journal, &range("lrange", key(queue, "running")))? {
                places[self.number_of(&element, &lists)?].running += 1;
            }
            let mut noted = read(journal, &call("hkeys", key(queue, "jobs"), []))?;
            let mut due = read(journal, &range("zrange", key(queue, "due")))?;
            noted.sort_unstable();
            due.sort_unstable();
            if noted != due {
                return Err((Checker::C1, format!("the hash and the sorted set of queue {queue} differ")));
            }
            for element in noted {
                places[self.number_of(&element, &lists)?].noted += 1;
            }
        }
        Ok(places)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sim::world::World;
    use crate::sim::{FaultLevels, LAST_ANSWERS, Options, default_script};

    /// Polls would hide that nobody is woken, and a run in which no job is taken keeps every promise.
    #[test]
    fn without_faults_every_node_wakes_its_blocked_clients_at_once() {
        let (faults, nodes) = (FaultLevels::NONE, 6);
        let options = Options { faults, nodes, n: 3, joiners: 0, power_cut: false, ..Options::queues(1) };
        let script = default_script(&options);
        let end = script.end();
        let mut world = World::new(Options { r: 2, w: 2, ..options }, script);
        world.run_until(end + LAST_ANSWERS);
        world.judge();
        assert_eq!(world.violations(), []);
        let workers = world.workloads.find::<Workers>().unwrap();
        let places = vec![Places::default(); workers.jobs.count()];
        let waits: Vec<_> = workers.jobs.waits_beside(&places, Micros::from_secs(4)).collect();
        assert!(waits.len() > 100, "{} jobs were waited for", waits.len());
        let (longest, job) = waits.into_iter().max().unwrap();
        assert!(longest < Micros::from_millis(200), "a client waited {longest:?} beside job {job}");
    }
}
