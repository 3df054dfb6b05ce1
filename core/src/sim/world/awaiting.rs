//! The line `await`, with which a script does what an operator does: it goes on when nodes are ready.

use crate::base::Micros;
use crate::ring::Liveness;
use crate::sim::checkers::{Check, Findings};
use crate::sim::cluster::{Cluster, Host};
use crate::sim::script::NodeIndex;
use alloc::format;

const LOOK_EVERY: Micros = Micros::from_millis(10);
/// Nodes that are not ready after this time wait for themselves.
const WAIT_MAX: Micros = Micros::from_secs(40);

/// How long the next line has waited.
#[derive(Debug, Default)]
pub(super) struct Awaiting(Micros);

impl Awaiting {
    /// Puts the rest of the script off a little, unless `node` is ready, or without one all. Returns whether it has.
    pub fn puts_off(
        &mut self,
        cluster: &mut Cluster,
        findings: &mut Findings,
        node: Option<NodeIndex>,
    ) -> bool {
        let mut awaited = cluster.hosts.iter().filter(|host| node.is_none_or(|node| node == host.index));
        let unready = awaited.find(|host| !is_ready(cluster, host, node.is_none())).map(|host| host.index);
        if unready.is_some() && self.0 < WAIT_MAX {
            self.0 = self.0 + LOOK_EVERY;
            cluster.script.lines[cluster.next_line..]
                .iter_mut()
                .for_each(|line| line.at = line.at + LOOK_EVERY);
            return true;
        }
        let verdict = unready.map_or(Ok(()), |node| {
            let problem =
                cluster.problems_of(node).into_iter().next().map(|it| it.message).unwrap_or_default();
            Err(format!("{node} is not ready after {} ms: {problem}", self.0.as_millis()))
        });
        findings.judge(Check::Readiness, cluster.now, Some(verdict));
        self.0 = Micros(0);
        false
    }
}

/// A host that does not run holds up nothing.
fn is_ready(cluster: &Cluster, host: &Host, must_hear_all: bool) -> bool {
    let Some(node) = &host.node else { return true };
    let hears = |other: &Host| {
        let member = cluster.member(host.index, other.index);
        node.view().zip(member).is_some_and(|(view, member)| view.liveness_of(member) == Liveness::Up)
    };
    node.is_ready() && (!must_hear_all || cluster.hosts.iter().filter(|it| it.node.is_some()).all(hears))
}
