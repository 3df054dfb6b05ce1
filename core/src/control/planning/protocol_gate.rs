//! Says when the cluster may switch to the newest peer protocol, by raising [`Topology::protocol`].
//!
//! A node always understands its newest protocol, and produces it only after that decision. The release
//! before takes much of a newer protocol without an error and gets it wrong, so a majority is not enough:
//! every member must have named the protocol in a hello, from the data folder that it has now. Members that
//! are away or given up do not count, because their data is discarded anyway.
//!
//! A hello still counts when its member is down, since the older build no longer opens that folder. Hellos
//! are neither stored nor passed on. Any one member that has heard all of them proposes the raise.

use crate::base::{MemberId, Micros, VecSet};
use crate::message::Protocols;
use crate::ring::Topology;
use alloc::vec::Vec;

/// The least that each decision notes as [`Topology::protocol`]. A majority may do that for all, because no
/// older node is listened to. A newer protocol needs all members: see [`ProtocolGate`].
pub(crate) const PROTOCOL: u16 = Protocols::ALL.oldest;
/// How long a drained member of the older release gets to learn that it has left. It learns that only by
/// asking, and after the raise nobody would answer.
const FAREWELL: Micros = Micros::from_secs(5);

/// What a member has said in the hello of a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Greeted {
    /// The random number of its data folder.
    pub store: u64,
    /// The protocols that it speaks.
    pub protocols: Protocols,
}

#[derive(Debug, Clone)]
pub(crate) struct ProtocolGate {
    /// The newest protocol of this node.
    newest: u16,
    /// Whether the topology in force has an older one.
    is_closed: bool,
    /// The other members whose hellos are needed, with their stores. Empty unless the gate is closed.
    needed: Vec<(MemberId, u64)>,
    /// The stores whose latest hello has named `newest`.
    upgraded: VecSet<u64>,
    not_before: Micros,
    /// The result of the last review. A new topology or hello voids it.
    is_due: bool,
}

impl ProtocolGate {
    pub fn new(newest: u16) -> ProtocolGate {
        ProtocolGate {
            newest,
            is_closed: false,
            needed: Vec::new(),
            upgraded: VecSet::default(),
            not_before: Micros(0),
            is_due: false,
        }
    }

    /// Takes the topology that has come into force.
    pub fn follow(&mut self, now: Micros, topology: &Topology, me: MemberId) {
        if self.awaited().any(|id| topology.member(id).is_none()) {
            self.not_before = now + FAREWELL;
        }
        (self.is_closed, self.is_due) = (topology.protocol < self.newest, false);
        let others = topology.members.iter().filter(|member| self.is_closed && member.id != me);
        let needed = others.filter(|member| !member.away && !member.is_given_up());
        self.needed = needed.map(|member| (member.id, member.store)).collect();
        self.upgraded.retain(|store| topology.members.iter().any(|member| member.store == *store));
    }

    pub fn on_hello(&mut self, Greeted { store, protocols }: Greeted) {
        if protocols.newest >= self.newest {
            self.upgraded.insert(store);
        } else {
            // A copy of the folder from before its upgrade has the same store.
            self.upgraded.remove(&store);
        }
        self.is_due = false;
    }

    pub fn is_closed(&self) -> bool {
        self.is_closed
    }

    /// The members that hold the gate closed, as far as this node has heard.
    pub fn awaited(&self) -> impl Iterator<Item = MemberId> + '_ {
        self.needed.iter().filter(|(_, store)| !self.upgraded.contains(store)).map(|(id, _)| *id)
    }

    /// Judges again, and returns whether the raise has become due. The members must also have checked this
    /// node's folder and found it current: a decision among old copies would fork the topology.
    pub fn review(&mut self, now: Micros, is_current: bool, has_checked: impl Fn(MemberId) -> bool) -> bool {
        let was_due = self.is_due;
        self.is_due = self.is_closed
            && is_current
            && now >= self.not_before
            && self.awaited().next().is_none()
            && self.needed.iter().all(|(id, _)| has_checked(*id));
        self.is_due && !was_due
    }

    /// The protocol to propose, if the raise is due.
    pub fn raise(&self) -> Option<u16> {
        self.is_due.then_some(self.newest)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ring::fixture;

    const NOW: Micros = Micros::from_secs(1);

    /// The gate of the first of three members, which has heard the second one say 8.
    fn waiting_for_the_third() -> (ProtocolGate, Topology) {
        let (mut gate, topology) = (ProtocolGate::new(8), Topology::clone(&fixture::view(3, 3).topology));
        follow(&mut gate, &topology);
        hear(&mut gate, topology.members[1].store, 8);
        assert_eq!(gate.awaited().collect::<Vec<_>>(), [MemberId(2)]);
        (gate, topology)
    }

    fn follow(gate: &mut ProtocolGate, topology: &Topology) {
        gate.follow(NOW, &Topology { protocol: 7, ..topology.clone() }, MemberId(0));
    }

    fn hear(gate: &mut ProtocolGate, store: u64, newest: u16) {
        gate.on_hello(Greeted { store, protocols: Protocols { oldest: 7, newest } });
    }

    fn reviewed(gate: &mut ProtocolGate) -> Option<u16> {
        gate.review(NOW, true, |_| true);
        gate.raise()
    }

    #[test]
    fn the_latest_hello_of_each_member_counts() {
        let (mut gate, topology) = waiting_for_the_third();
        for (newest, raise) in [(7, None), (8, Some(8)), (7, None), (9, Some(8))] {
            hear(&mut gate, topology.members[2].store, newest);
            assert_eq!(reviewed(&mut gate), raise);
        }
    }

    #[test]
    fn a_hello_does_not_count_for_the_disk_that_replaces_its_own() {
        let (mut gate, mut topology) = waiting_for_the_third();
        let lost = topology.members[2].store;
        hear(&mut gate, lost, 8);
        assert_eq!(reviewed(&mut gate), Some(8));
        topology.members[2].store = 999;
        follow(&mut gate, &topology);
        assert_eq!(gate.raise(), None);
        hear(&mut gate, lost, 8);
        assert_eq!(reviewed(&mut gate), None, "that hello was still on its way");
        hear(&mut gate, 999, 8);
        assert_eq!(reviewed(&mut gate), Some(8));
    }

    #[test]
    fn only_members_that_are_away_or_given_up_are_not_waited_for() {
        for (away, leaving, refilling, raise) in [
            (false, true, false, None),
            (false, false, true, None),
            (true, false, true, Some(8)),
            (false, true, true, Some(8)),
        ] {
            let (mut gate, mut topology) = waiting_for_the_third();
            let third = &mut topology.members[2];
            (third.away, third.leaving, third.refilling) = (away, leaving, refilling);
            follow(&mut gate, &topology);
            assert_eq!(reviewed(&mut gate), raise);
        }
    }

    #[test]
    fn a_folder_that_may_be_an_old_copy_raises_nothing() {
        let (mut gate, topology) = waiting_for_the_third();
        hear(&mut gate, topology.members[2].store, 8);
        assert!(!gate.review(NOW, false, |_| true));
        assert!(!gate.review(NOW, true, |id| id != MemberId(2)));
        assert!(gate.review(NOW, true, |_| true));
    }
}
