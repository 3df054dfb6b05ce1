//! What the members decide together with a topology, beyond the fields of [`Topology`].
//!
//! Programs build a `Topology` by naming all of its fields, so it cannot get new ones. The register's value is both: a
//! topology of format 5 has the extension behind its other bytes.
//!
//! ```text
//!  ├ protocol u16 ┼ redundant ┼ at risk ┼ merging ┼ put back ┼ former lineages ┼ recovered epoch ┼ tail ┤    a count before each list
//!  tail:      nothing, or ├ single u16 ┤, or ├ single u16 ┼ voters ┼ newcomers ┼ ancestors ┼ forked ┼ to merge ┼ old copies ┼ misled ┼ spare ┼ recovered hash u64 ┼ [settings] ┼ [learning u8] ┼ [rest] ┤
//!  rest:      ├ lead zones ┼ waiting moves ┼ former copies u8 ┼ [cluster ports] ┼ [spread u16] ┼ [functions] ┼ [sharding] ┤    only behind the gate of protocol 7
//!  functions: ├ 255 ┼ epoch varint ┼ libraries ┤
//!  port:      ├ member u16 ┼ address ┤
//!  waiting:   ├ partition u16 ┼ target ┼ receivers ┤
//!  put back:  ├ member u16 ┼ start u64 ┼ epoch varint ┤
//! ```

use super::ancestry::Ancestor;
use super::libraries::Libraries;
use super::settings::Settings;
use super::sharding::Sharding;
use super::topology::Topology;
use crate::base::{DecodeError, Epoch, MemberId, PartitionId, Reader, Writer};
use alloc::{string::String, sync::Arc, vec::Vec};

/// The first peer protocol whose members read an [`Extension`].
const EXTENSION_PROTOCOL: u16 = 4;
/// Stands before the libraries. A sharding begins with the number of its keyspace, which is lower.
const LIBRARIES_MARK: u8 = 255;

/// The part of a decision that is not in the [`Topology`]. It is empty in what a cluster of format 0 or 1 has decided.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Extension {
    /// The oldest peer protocol that a member may speak, or 0 in an empty extension. It never goes down.
    pub protocol: u16,
    /// Members that were marked away after the other owners had all of their writes, until they are refilled. Nothing is
    /// lost with their data.
    pub redundant: Vec<MemberId>,
    /// Partitions that have lost so many copies that acknowledged writes may be gone, sorted. Their strong keys are refused
    /// until an operator accepts the loss.
    pub at_risk: Vec<PartitionId>,
    /// Partitions that each owner merges from all members that may hold a part of them, sorted. They serve no request
    /// meanwhile.
    pub merging: Vec<PartitionId>,
    /// For each member whose folder was ever put back from a copy: the last time that this was noticed.
    pub put_back: Vec<PutBack>,
    /// Lineages that `kvorum recover --keep` has ended. A member whose folder is still of one of them changes over.
    pub former_lineages: Vec<u64>,
    /// The epoch of such a lineage from which the keyspaces and users were taken over.
    pub recovered_epoch: Epoch,
    /// A bit for each strong keyspace whose keys are all in one partition.
    pub single: u16,
    /// Members that still wait for their first partition, sorted. No write has counted on them alone.
    pub newcomers: Vec<MemberId>,
    /// The members that vote on the next topology, sorted. Empty until format 3 has decided them.
    pub voters: Vec<MemberId>,
    /// The topologies before this one, the latest last.
    pub ancestors: Vec<Ancestor>,
    /// Sorted. Of those at risk: the partitions that have lost no owner's data, but whose journals have forked. Of those that are merged:
    /// the partitions of which an operator has seen which branch is dropped.
    pub forked: Vec<PartitionId>,
    /// Partitions that may have moved from old copies while an intact owner was down, sorted. Their former owners keep them, and they are
    /// merged once all members are up.
    pub to_merge: Vec<PartitionId>,
    /// Members whose outdated data is being merged. Their journals count only where they continue those of the others.
    pub old_copies: Vec<MemberId>,
    /// Members that have worked with the latest old copies before those were found, and then those too. Their journals may be of the wrong branch.
    pub misled: Vec<MemberId>,
    /// While a recovered cluster is merged: the members of which any one is refilled if it turns out to be an old copy.
    pub spare: Vec<MemberId>,
    /// The hash of the topology of [`Extension::recovered_epoch`], or 0.
    pub recovered_hash: u64,
    /// What the operator has set beyond the keyspaces.
    pub settings: Settings,
    /// The members that partitions move to are still *learners*: they copy the journals, and no quorum of a
    /// journal counts on them.
    pub is_learning: bool,
    /// Owners in these zones lead the journals while they are healthy. Sorted.
    pub lead_zones: Vec<String>,
    /// The moves that lack room, sorted by partition.
    pub waiting: Vec<WaitingMove>,
    /// The copies that each key had before members left, until it has as many again. Otherwise 0.
    pub former_copies: u8,
    /// The members that have a port for cluster clients, sorted, each with its host:port.
    pub cluster_ports: Vec<(MemberId, String)>,
    /// A bit for each keyspace that is or was single, and whose other journals may have records. It is set for good by
    /// the first attempt to shard the keyspace.
    pub spread: u16,
    /// The keyspace that is being sharded.
    pub sharding: Option<Sharding>,
    /// The function libraries.
    pub libraries: Arc<Libraries>,
    /// The epoch that has changed them last, or 0 if all members of this lineage have begun with them.
    pub libraries_epoch: Epoch,
}

/// A move that is put off, because some of the members that would gain the partition have no room for it. The partition's
/// `next` leaves those out, so no quorum counts on them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WaitingMove {
    /// Which partition.
    pub partition: PartitionId,
    /// The owners that it should have.
    pub target: Vec<MemberId>,
    /// Those of them that lack room.
    pub receivers: Vec<MemberId>,
}

/// The cluster has taken note that a member runs on an old copy of its folder.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PutBack {
    /// The member.
    pub member: MemberId,
    /// The random number of the start in which it noticed that.
    pub start: u64,
    /// The epoch that took note.
    pub epoch: Epoch,
}

impl Extension {
    /// Whether it is not empty. From then on strong keys are in journals.
    pub fn is_in_force(&self) -> bool {
        self.protocol >= EXTENSION_PROTOCOL
    }

    /// Whether the gate is open: every member understands peer protocol 7, and older nodes are refused.
    #[inline]
    pub fn allows_protocol_7(&self) -> bool {
        self.protocol >= 7
    }

    /// The members that vote on what follows `topology`. Without a list the formula of the released formats holds, because a
    /// vote may be open across the upgrade.
    pub fn voters_of(&self, topology: &Topology) -> Vec<MemberId> {
        if self.voters.is_empty() { topology.voters() } else { self.voters.clone() }
    }
    /// The address of a member's port for cluster clients, if it has one.
    pub fn cluster_port_of(&self, member: MemberId) -> Option<&str> {
        let at = self.cluster_ports.binary_search_by_key(&member, |(id, _)| *id).ok()?;
        Some(&self.cluster_ports[at].1)
    }

    /// The move of a partition, if it waits for room.
    pub fn waiting_move(&self, partition: PartitionId) -> Option<&WaitingMove> {
        self.waiting.binary_search_by_key(&partition, |it| it.partition).ok().map(|at| &self.waiting[at])
    }

    /// The partitions that wait for room on a member.
    pub fn waiting_for(&self, member: MemberId) -> impl Iterator<Item = PartitionId> + '_ {
        self.waiting.iter().filter(move |it| it.receivers.contains(&member)).map(|it| it.partition)
    }

    /// Whether any partition is moving to a member, or waits to.
    pub fn is_gaining(&self, topology: &Topology, member: MemberId) -> bool {
        topology.is_receiving(member) || self.waiting_for(member).next().is_some()
    }

    /// Counts the partitions that move, or wait to.
    pub fn moving_count(&self, topology: &Topology) -> usize {
        let is_only_waiting =
            |it: &&WaitingMove| topology.partition(it.partition).is_some_and(|state| state.next.is_empty());
        topology.partitions.iter().filter(|state| !state.next.is_empty()).count()
            + self.waiting.iter().filter(is_only_waiting).count()
    }

    /// Whether acknowledged writes of a partition may be lost, and nobody has accepted that.
    #[inline]
    pub fn is_at_risk(&self, partition: PartitionId) -> bool {
        self.at_risk.binary_search(&partition).is_ok()
    }
    /// Whether the owners of a partition are merging it from all its copies.
    #[inline]
    pub fn is_merging(&self, partition: PartitionId) -> bool {
        self.merging.binary_search(&partition).is_ok()
    }
    /// See [`Extension::forked`].
    pub fn is_forked(&self, partition: PartitionId) -> bool {
        self.forked.binary_search(&partition).is_ok()
    }
    /// Whether the cluster has taken note of what `member` found out in that start.
    pub fn knows_put_back(&self, member: MemberId, start: u64) -> bool {
        self.put_back.iter().any(|noted| (noted.member, noted.start) == (member, start))
    }
    /// The last epoch that took note of an old copy, or 0.
    pub fn put_back_epoch(&self) -> Epoch {
        self.put_back.iter().map(|noted| noted.epoch).max().unwrap_or_default()
    }
    /// Whether `member` is being refilled because its folder was put back.
    pub fn is_put_back(&self, topology: &Topology, member: MemberId) -> bool {
        let void = topology.member(member).map(|member| member.void);
        self.put_back.iter().any(|noted| noted.member == member && Some(noted.epoch) == void)
    }

    /// Whether `member` has asked for its refill itself, because its disk is damaged or has no room for a copy.
    /// It has voted until then, unlike one that was away or whose folder was put back.
    pub fn has_asked_for_refill(&self, topology: &Topology, member: MemberId) -> bool {
        topology.member(member).is_some_and(|it| it.refilling && it.has_void_data() && !it.leaving)
            && self.is_in_force()
            && !self.redundant.contains(&member)
            && !self.is_put_back(topology, member)
    }

    pub(super) fn encode(&self, w: &mut Writer<'_>) {
        w.u16(self.protocol);
        w.varint(self.redundant.len() as u64);
        self.redundant.iter().for_each(|member| w.u16(member.0));
        for partitions in [&self.at_risk, &self.merging] {
            w.varint(partitions.len() as u64);
            partitions.iter().for_each(|partition| w.u16(partition.0));
        }
        w.varint(self.put_back.len() as u64);
        for noted in &self.put_back {
            w.u16(noted.member.0);
            w.u64(noted.start);
            w.varint(noted.epoch.0);
        }
        w.varint(self.former_lineages.len() as u64);
        self.former_lineages.iter().for_each(|lineage| w.u64(*lineage));
        w.varint(self.recovered_epoch.0);
        // Members compare hashes of these bytes, so what format 2 has stored must encode as it did.
        let has_rest = !self.lead_zones.is_empty()
            || !self.waiting.is_empty()
            || self.former_copies > 0
            || !self.cluster_ports.is_empty()
            || self.has_tail();
        let has_settings = self.settings != Settings::default() || self.is_learning || has_rest;
        let has_lists = has_settings || !self.voters.is_empty() || !self.ancestors.is_empty();
        if self.single != 0 || has_lists {
            w.u16(self.single);
        }
        if has_lists {
            for members in [&self.voters, &self.newcomers] {
                w.varint(members.len() as u64);
                members.iter().for_each(|member| w.u16(member.0));
            }
            Ancestor::encode_all(&self.ancestors, w);
            for partitions in [&self.forked, &self.to_merge] {
                w.varint(partitions.len() as u64);
                partitions.iter().for_each(|partition| w.u16(partition.0));
            }
            for members in [&self.old_copies, &self.misled, &self.spare] {
                w.varint(members.len() as u64);
                members.iter().for_each(|member| w.u16(member.0));
            }
            w.u64(self.recovered_hash);
        }
        if self.is_learning || has_rest {
            self.settings.encode_whole(w);
            w.u8(u8::from(self.is_learning));
        } else if has_settings {
            self.settings.encode(w);
        }
        if has_rest {
            self.encode_rest(w);
        }
    }

    fn encode_rest(&self, w: &mut Writer<'_>) {
        w.varint(self.lead_zones.len() as u64);
        self.lead_zones.iter().for_each(|zone| w.bytes(zone.as_bytes()));
        w.varint(self.waiting.len() as u64);
        for WaitingMove { partition, target, receivers } in &self.waiting {
            w.u16(partition.0);
            for members in [target, receivers] {
                w.varint(members.len() as u64);
                members.iter().for_each(|member| w.u16(member.0));
            }
        }
        w.u8(self.former_copies);
        if !self.cluster_ports.is_empty() || self.has_tail() {
            w.varint(self.cluster_ports.len() as u64);
        }
        for (member, address) in &self.cluster_ports {
            w.u16(member.0);
            w.bytes(address.as_bytes());
        }
        if self.has_tail() {
            w.u16(self.spread);
        }
        if self.has_libraries() {
            w.u8(LIBRARIES_MARK);
            w.varint(self.libraries_epoch.0);
            self.libraries.encode(w);
        }
        self.sharding.iter().for_each(|sharding| sharding.encode(w));
    }

    /// Whether anything follows the cluster ports.
    fn has_tail(&self) -> bool {
        self.spread != 0 || self.sharding.is_some() || self.has_libraries()
    }

    fn has_libraries(&self) -> bool {
        self.libraries.last_change().is_some() || self.libraries_epoch > Epoch(0)
    }

    fn decode_rest(&mut self, r: &mut Reader<'_>) -> Result<(), DecodeError> {
        for _ in 0..r.count(1)? {
            let zone = core::str::from_utf8(r.bytes()?).map_err(|_| r.error("a zone in UTF-8"))?;
            self.lead_zones.push(zone.into());
        }
        for _ in 0..r.count(4)? {
            let (partition, mut target, mut receivers) = (PartitionId(r.u16()?), Vec::new(), Vec::new());
            for members in [&mut target, &mut receivers] {
                for _ in 0..r.count(2)? {
                    members.push(MemberId(r.u16()?));
                }
            }
            self.waiting.push(WaitingMove { partition, target, receivers });
        }
        if !self.waiting.is_sorted_by(|a, b| a.partition < b.partition) {
            return Err(r.error("waiting moves in order"));
        }
        self.former_copies = r.u8()?;
        for _ in 0..if r.remaining() > 0 { r.count(3)? } else { 0 } {
            let member = MemberId(r.u16()?);
            let address = core::str::from_utf8(r.bytes()?).map_err(|_| r.error("an address in UTF-8"))?;
            self.cluster_ports.push((member, address.into()));
        }
        if !self.cluster_ports.is_sorted_by(|a, b| a.0 < b.0) {
            return Err(r.error("cluster ports in order"));
        }
        self.spread = if r.remaining() > 0 { r.u16()? } else { 0 };
        if r.clone().u8() == Ok(LIBRARIES_MARK) {
            r.u8()?;
            (self.libraries_epoch, self.libraries) = (Epoch(r.varint()?), Arc::new(Libraries::decode(r)?));
        }
        self.sharding = (r.remaining() > 0).then(|| Sharding::decode(r)).transpose()?;
        Ok(())
    }

    pub(super) fn decode(r: &mut Reader<'_>) -> Result<Extension, DecodeError> {
        let mut extension = Extension { protocol: r.u16()?, ..Extension::default() };
        if !extension.is_in_force() {
            return Err(r.error("a peer protocol of 4 or later"));
        }
        for _ in 0..r.count(2)? {
            extension.redundant.push(MemberId(r.u16()?));
        }
        for partitions in [&mut extension.at_risk, &mut extension.merging] {
            for _ in 0..r.count(2)? {
                partitions.push(PartitionId(r.u16()?));
            }
            if !partitions.is_sorted_by(|a, b| a < b) {
                return Err(r.error("partitions in order"));
            }
        }
        for _ in 0..r.count(11)? {
            let member = MemberId(r.u16()?);
            extension.put_back.push(PutBack { member, start: r.u64()?, epoch: Epoch(r.varint()?) });
        }
        for _ in 0..r.count(8)? {
            extension.former_lineages.push(r.u64()?);
        }
        extension.recovered_epoch = Epoch(r.varint()?);
        extension.single = if r.remaining() > 0 { r.u16()? } else { 0 };
        if r.remaining() > 0 {
            for members in [&mut extension.voters, &mut extension.newcomers] {
                for _ in 0..r.count(2)? {
                    members.push(MemberId(r.u16()?));
                }
                if !members.is_sorted_by(|a, b| a < b) {
                    return Err(r.error("members in order"));
                }
            }
            extension.ancestors = Ancestor::decode_all(r)?;
            for partitions in [&mut extension.forked, &mut extension.to_merge] {
                for _ in 0..r.count(2)? {
                    partitions.push(PartitionId(r.u16()?));
                }
            }
            for members in [&mut extension.old_copies, &mut extension.misled, &mut extension.spare] {
                for _ in 0..r.count(2)? {
                    members.push(MemberId(r.u16()?));
                }
            }
            extension.recovered_hash = r.u64()?;
        }
        if r.remaining() > 0 {
            extension.settings = Settings::decode(r)?;
            extension.is_learning = r.remaining() > 0 && r.u8()? != 0;
        }
        if r.remaining() > 0 {
            extension.decode_rest(r)?;
        }
        Ok(extension)
    }
}
