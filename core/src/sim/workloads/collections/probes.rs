//! Sends the same commands to a keyspace before its sharding and from its rehearsal on. The preflight must count a command if and
//! only if it is refused or split then (C1).

use super::KEYSPACE;
use crate::base::{Epoch, Random};
use crate::ring::is_of_slot;
use crate::sim::checkers::Check;
use crate::sim::cluster::Cluster;
use crate::sim::verdict::Checker;
use crate::sim::workloads::Context;
use crate::sim::workloads::connection::Socket;
use alloc::{format, string::String, vec::Vec};

/// Each is sent with `@` and `$` as hash tags of the same slot, and of two.
const PROBES: [&str; 14] = [
    "MSET @a 1 $b 1",
    "MGET @a $b",
    "DEL @a $b",
    "EXISTS @a $b",
    "MSETNX @a 1 $b 1",
    "SET @a 1;RENAME @a $b",
    "SET @a 1;COPY @a $b REPLACE",
    "SINTER @none $none",
    "LMOVE @none $none LEFT LEFT",
    "BLPOP @none $none 0.05",
    "WATCH @a $b",
    "MULTI;GET @a;GET $b;EXEC",
    "SORT @none STORE $none",
    "SADD @set 1;SORT @set BY $*",
];

#[derive(Default)]
pub struct Probes {
    /// For each probe and each choice of tags: whether it was counted, and whether it was refused or split.
    seen: [[[Option<bool>; 2]; 2]; PROBES.len()],
    open: Option<Open>,
}

/// The probe that is under way.
struct Open {
    number: usize,
    is_scattered: bool,
    /// The epoch in which all nodes were when it was sent.
    epoch: Epoch,
    is_counted_by_leader: bool,
}

fn text_of(number: usize, is_scattered: bool) -> String {
    PROBES[number].replace('@', "{x}").replace('$', if is_scattered { "{y}" } else { "{x}" })
}

/// Returns the epoch of all running members and whether the keyspace is atomic in it, unless they differ.
fn common_view(cluster: &Cluster) -> Option<(Epoch, bool)> {
    let (_, best) = cluster.best_view()?;
    let mut views = cluster.hosts.iter().filter_map(|host| host.node.as_ref()?.view());
    let epoch = best.topology.epoch;
    views.all(|view| view.topology.epoch == epoch).then(|| (epoch, best.topology.is_atomic(KEYSPACE)))
}

impl Probes {
    /// Draws the commands of the next probe.
    pub fn next(&mut self, cluster: &Cluster, random: &mut Random) -> Vec<String> {
        let (number, is_scattered) = (random.below(PROBES.len() as u64) as usize, random.chance(1, 2));
        // A leader may count a probe late whose answer was lost.
        let epoch = common_view(cluster).filter(|_| self.open.is_none()).map_or(Epoch(0), |(epoch, _)| epoch);
        self.open = Some(Open { number, is_scattered, epoch, is_counted_by_leader: false });
        text_of(number, is_scattered).split(';').map(String::from).collect()
    }

    /// A leader has counted a command of the keyspace.
    pub fn on_difference(&mut self) {
        self.open.iter_mut().for_each(|open| open.is_counted_by_leader = true);
    }

    /// Judges the answers to that probe, none of which tells of a fault.
    pub fn on_answers(&mut self, cx: &mut Context<'_>, socket: &Socket, answers: &[String]) {
        let Some(Open { number, is_scattered, epoch, is_counted_by_leader }) = self.open.take() else {
            return;
        };
        let Some((_, is_atomic)) = common_view(cx.cluster).filter(|(now, _)| *now == epoch) else { return };
        let [is_counted, is_changed] = &mut self.seen[number][usize::from(is_scattered)];
        if is_atomic {
            *is_counted = Some(is_counted_by_leader || socket.difference_count() > 0);
        } else {
            let keys = &socket.fresh_keys;
            // Such a read asks each key by itself too, but shows them at one moment. The profile `transfers` checks that.
            let is_snapshot = !cx.cluster.allow_split.contains(KEYSPACE)
                && ["MGET", "EXISTS"].iter().any(|name| PROBES[number].starts_with(name));
            let is_split = !is_snapshot
                && keys.first().is_some_and(|first| !is_of_slot(keys.iter().map(|key| &key[..]), first));
            *is_changed = Some(is_split || answers.iter().any(|answer| answer.starts_with('-')));
        }
        let Some((is_counted, is_changed)) = is_counted.zip(*is_changed) else { return };
        cx.findings.count(Check::Preflight, 1);
        if is_counted != is_changed {
            let what = if is_counted { "counts, although sharding keeps," } else { "misses" };
            cx.report(Checker::C1, format!("the preflight {what} {}", text_of(number, is_scattered)));
        }
    }
}
