//! Anti-entropy: owners of the same partitions find out where they differ, and send each other what the other lacks.
//!
//! Two nodes first exchange one digest for each group of partitions that they share. Where it differs, they compare the
//! roots of the trees (one tree for each keyspace of a partition), then branches, leaves, and the keys of leaves page
//! by page. No step keeps state: each message says all that the next one needs, so any of them may be lost or doubled.
//!
//! Source: Dynamo (SOSP 2007), §4.7. Differs: trees are kept up to date by every write instead of built for a comparison.

use super::anti_entropy::{as_owner, is_settled_in};
use crate::base::BTreeMap;
use crate::base::trace::Kind;
use crate::base::{
    Bug, Epoch, KeyspaceId, MemberId, PartitionId, ShardIndex, Writer, checksum_seeded, hash128,
};
use crate::data::context::{Context, Part};
use crate::data::pending::{Continuations, PartId, Token};
use crate::data::store::key::place_of;
use crate::data::store::{
    FANOUT, HashPage, HashRange, PageResult, Paging, ReadResult, Stored, leaves_range, partitions_of,
};
use crate::message::{DataMessage, KeyDigest, TreeRoot, Write};
use crate::ring::Keyspace;
use alloc::boxed::Box;
use alloc::vec::Vec;
use bytes::Bytes;

/// Most partitions of a group that are gone into at once.
const DESCENTS_MAX: usize = 64;

/// Whose turn it is.
#[derive(Debug, Clone)]
pub struct Compare {
    turn: u64,
    pages: Continuations<AfterScan>,
    reads: Continuations<(MemberId, PartitionId)>,
}

#[derive(Debug, Clone)]
enum AfterScan {
    /// A peer is told what lies in these leaves.
    DigestOut { to: MemberId, stretch: HashRange },
    /// A peer has told what lies there, up to the hash `told`.
    DigestIn { from: MemberId, stretch: HashRange, told: u32, keys: Vec<KeyDigest> },
    /// A peer wants these.
    Wanted { to: MemberId, stretch: HashRange, keys: Vec<KeyDigest> },
}

impl Part for Compare {
    fn on_read(&mut self, cx: &mut Context, token: Token, engine_key: &Bytes, value: ReadResult) {
        let (to, partition) = self.reads.take(token);
        self.send_repair(cx, to, partition, engine_key, value.ok().flatten());
    }
    fn on_page(&mut self, cx: &mut Context, token: Token, page: PageResult) {
        let (after, Ok(page)) = (self.pages.take(token), page.map(HashPage::from)) else { return };
        match after {
            AfterScan::DigestOut { to, stretch } => self.send_digests(cx, to, stretch, page),
            AfterScan::DigestIn { from, stretch, told, keys } => {
                self.compare_digests(cx, from, stretch, told, &keys, page)
            }
            AfterScan::Wanted { to, stretch, keys } => self.send_wanted(cx, to, stretch, keys, page),
        }
    }
}

impl Compare {
    pub fn new() -> Compare {
        Compare {
            turn: 0,
            pages: Continuations::new(PartId::Compare),
            reads: Continuations::new(PartId::Compare),
        }
    }
    /// Sends the next peer a digest for each group.
    pub fn compare_next(&mut self, cx: &mut Context) {
        let view = cx.view().clone();
        let others: Vec<MemberId> = view
            .topology
            .members
            .iter()
            .map(|member| member.id)
            .filter(|member| *member != view.me && view.is_usable(*member))
            .collect();
        if others.is_empty() || cx.is_refilling() {
            return;
        }
        self.turn += 1;
        if cx.has_bug(Bug::ProcessDependentOrder) {
            self.turn += crate::base::sabotage::process_count();
        }
        let peer = others[(self.turn % others.len() as u64) as usize];
        let epoch = cx.epoch();
        for group in cx.groups() {
            let digest = self.digest(cx, peer, group);
            cx.send(peer, PartitionId(u16::from(group)), DataMessage::TreeDigest { epoch, group, digest });
        }
    }
    /// Roots of the group's partitions that stand still and that both nodes own, one for each keyspace.
    fn roots(&mut self, cx: &mut Context, peer: MemberId, group: u8) -> Vec<TreeRoot> {
        let view = cx.view().clone();
        let now = cx.now().mono;
        let mut roots = Vec::new();
        for (partition, state) in partitions_of(&view.topology, group) {
            let is_shared =
                state.next.is_empty() && state.owners.contains(&view.me) && state.owners.contains(&peer);
            if !is_shared {
                continue;
            }
            // What one owner has removed already would be a difference.
            if !cx.store.rebuild().is_complete(partition) || cx.has_garbage(partition) {
                continue;
            }
            for Keyspace { id: keyspace, .. } in &view.topology.keyspaces {
                let keyspace = *keyspace;
                if cx.has_bug(Bug::OnlyFirstKeyspaceCompared) && keyspace != KeyspaceId(0) {
                    continue;
                }
                if !cx.store.begin_comparison(partition, keyspace, now) {
                    continue;
                }
                let root = cx.store.trees().get(partition, keyspace).map_or(0, |tree| tree.root());
                roots.push(TreeRoot { partition, keyspace, root });
            }
        }
        roots
    }
    fn digest(&mut self, cx: &mut Context, peer: MemberId, group: u8) -> u128 {
        let mut bytes = Vec::new();
        for TreeRoot { partition, keyspace, root } in self.roots(cx, peer, group) {
            let mut w = Writer(&mut bytes);
            w.u16(partition.0);
            w.u8(keyspace.0);
            w.u128(root);
        }
        hash128(&bytes)
    }
    pub fn on_message(
        &mut self,
        cx: &mut Context,
        from: MemberId,
        partition: PartitionId,
        message: DataMessage,
    ) {
        match message {
            DataMessage::TreeDigest { epoch, group, digest } => {
                cx.saw_epoch(from, epoch);
                if epoch == cx.epoch() && self.owns_group(cx, group) && self.digest(cx, from, group) != digest
                {
                    let roots = self.roots(cx, from, group);
                    cx.send(from, partition, DataMessage::TreeRoots { epoch, group, roots });
                }
            }
            DataMessage::TreeRoots { epoch, group, roots } => self.on_roots(cx, from, epoch, group, &roots),
            DataMessage::TreeBranches { epoch, keyspace, sums } if is_settled_in(cx, partition, epoch) => {
                for branch in differing(&cx.store.trees().sums(partition, keyspace, None), &sums) {
                    let sums = Box::new(cx.store.trees().sums(partition, keyspace, Some(branch)));
                    cx.send(from, partition, DataMessage::TreeLeaves { epoch, keyspace, branch, sums });
                }
            }
            DataMessage::TreeLeaves { epoch, keyspace, branch, sums }
                if is_settled_in(cx, partition, epoch) =>
            {
                let own = cx.store.trees().sums(partition, keyspace, Some(branch));
                let leaves: Vec<u8> = differing(&own, &sums).collect();
                if let (Some(first), Some(last)) = (leaves.first(), leaves.last()) {
                    cx.counters.tree_differences += leaves.len() as u64;
                    let words = [u32::from(from.0), u32::from(partition.0), 2, leaves.len() as u32];
                    cx.trace_event(Kind::TreeCompared, &words);
                    let (first, last) = leaves_range(branch % FANOUT as u8, *first, *last);
                    self.tell_digests(cx, from, HashRange { partition, keyspace, from: first, to: last });
                }
            }
            DataMessage::TreeKeys { epoch, keyspace, from: first, to: told, end, keys }
                if is_settled_in(cx, partition, epoch) && first <= told && told <= end =>
            {
                let stretch = HashRange { partition, keyspace, from: first, to: end };
                let range = stretch.page(cx.page_limit());
                cx.read_page(
                    range,
                    Paging::ByHash,
                    self.pages.add(AfterScan::DigestIn { from, stretch, told, keys }),
                );
            }
            DataMessage::TreeWant { epoch, keyspace, keys } if is_settled_in(cx, partition, epoch) => {
                let (Some(first), Some(last)) =
                    (keys.iter().map(|key| key.hash).min(), keys.iter().map(|key| key.hash).max())
                else {
                    return;
                };
                let stretch = HashRange { partition, keyspace, from: first, to: last };
                cx.read_page(
                    stretch.page(cx.page_limit()),
                    Paging::ByHash,
                    self.pages.add(AfterScan::Wanted { to: from, stretch, keys }),
                );
            }
            _ => {} // Of another epoch, or of a partition that moves: compared again when it stands still.
        }
    }
    /// Reads a page of this node's keys for a peer that holds others there.
    fn tell_digests(&mut self, cx: &mut Context, to: MemberId, stretch: HashRange) {
        let range = stretch.page(cx.page_limit());
        cx.read_page(range, Paging::ByHash, self.pages.add(AfterScan::DigestOut { to, stretch }));
    }
    fn owns_group(&self, cx: &Context, group: u8) -> bool {
        group < ShardIndex::COUNT_MAX && group % cx.config().shard_count.max(1) == cx.config().shard.0
    }
    fn on_roots(&mut self, cx: &mut Context, from: MemberId, epoch: Epoch, group: u8, theirs: &[TreeRoot]) {
        if epoch != cx.epoch() || !self.owns_group(cx, group) {
            return;
        }
        let own = self.roots(cx, from, group);
        let own: BTreeMap<(PartitionId, KeyspaceId), u128> =
            own.into_iter().map(|tree| ((tree.partition, tree.keyspace), tree.root)).collect();
        let differ = |tree: &&TreeRoot| {
            own.get(&(tree.partition, tree.keyspace)).is_some_and(|root| *root != tree.root)
        };
        for TreeRoot { partition, keyspace, .. } in theirs.iter().filter(differ).take(DESCENTS_MAX) {
            let (partition, keyspace) = (*partition, *keyspace);
            let words = [u32::from(from.0), u32::from(partition.0), 0, 1];
            cx.trace_event(Kind::TreeCompared, &words);
            let sums = Box::new(cx.store.trees().sums(partition, keyspace, None));
            cx.send(from, partition, DataMessage::TreeBranches { epoch, keyspace, sums });
        }
    }
    /// A page of this node's keys is at hand: the peer is told.
    pub fn send_digests(&mut self, cx: &mut Context, to: MemberId, stretch: HashRange, page: HashPage) {
        let HashRange { partition, keyspace, from, to: end } = stretch;
        let keys = page.entries.iter().filter_map(|(key, cell)| digest_of(key, cell)).collect();
        let epoch = cx.epoch();
        let message = DataMessage::TreeKeys { epoch, keyspace, from, to: page.last(end), end, keys };
        cx.send(to, partition, message);
    }
    /// A page of both nodes' keys is at hand: what this one holds otherwise goes out, what it lacks is asked for. Then it
    /// is this one's turn to tell what comes next.
    pub fn compare_digests(
        &mut self,
        cx: &mut Context,
        peer: MemberId,
        stretch: HashRange,
        told: u32,
        theirs: &[KeyDigest],
        page: HashPage,
    ) {
        let HashRange { partition, keyspace, from: first, to: end } = stretch;
        let last = page.last(end).min(told);
        let theirs: BTreeMap<(u32, u64), u64> = theirs
            .iter()
            .filter(|key| (first..=last).contains(&key.hash))
            .map(|key| ((key.hash, key.key), key.cell))
            .collect();
        let mut wanted = theirs.clone();
        for (engine_key, cell) in &page.entries {
            let Some(own) = digest_of(engine_key, cell).filter(|own| own.hash <= last) else { continue };
            let name = (own.hash, own.key);
            if theirs.get(&name) == Some(&own.cell) {
                wanted.remove(&name);
            } else {
                self.send_repair(cx, peer, partition, engine_key, Some(cell.clone()));
            }
        }
        if !wanted.is_empty() {
            let keys = wanted.into_iter().map(|((hash, key), cell)| KeyDigest { hash, key, cell }).collect();
            let epoch = cx.epoch();
            cx.send(peer, partition, DataMessage::TreeWant { epoch, keyspace, keys });
        }
        if last < end {
            self.tell_digests(cx, peer, HashRange { from: last + 1, ..stretch });
        }
    }
    /// What a peer wants is among these, or behind them.
    pub fn send_wanted(
        &mut self,
        cx: &mut Context,
        to: MemberId,
        stretch: HashRange,
        mut keys: Vec<KeyDigest>,
        page: HashPage,
    ) {
        let partition = stretch.partition;
        let names: BTreeMap<(u32, u64), ()> = keys.iter().map(|key| ((key.hash, key.key), ())).collect();
        for (engine_key, cell) in &page.entries {
            let is_wanted =
                digest_of(engine_key, cell).is_some_and(|own| names.contains_key(&(own.hash, own.key)));
            if is_wanted {
                // Read once more: it may have changed since the page was made.
                match cx.read(engine_key) {
                    Ok(cell) => self.send_repair(cx, to, partition, engine_key, cell),
                    Err(miss) => cx.read_later(engine_key, miss, self.reads.add((to, partition))),
                }
            }
        }
        let last = page.last(stretch.to);
        keys.retain(|key| key.hash > last);
        if !keys.is_empty() {
            let stretch = HashRange { from: last + 1, ..stretch };
            cx.read_page(
                stretch.page(cx.page_limit()),
                Paging::ByHash,
                self.pages.add(AfterScan::Wanted { to, stretch, keys }),
            );
        }
    }
    /// A cell goes to a peer, to be merged there.
    pub fn send_repair(
        &mut self,
        cx: &mut Context,
        to: MemberId,
        partition: PartitionId,
        engine_key: &Bytes,
        cell: Option<Bytes>,
    ) {
        let (Some(place), Some(cell)) = (place_of(engine_key), cell) else { return };
        let (epoch, keyspace, key) = (cx.epoch(), place.keyspace, place.key);
        let write = Write { op: 0, epoch, keyspace, reason: as_owner(cx, partition), key, cell };
        cx.send(to, partition, DataMessage::Write(write));
    }
}

/// A cell as it is compared; `None` for bytes that are none.
pub fn digest_of(engine_key: &Bytes, cell: &Bytes) -> Option<KeyDigest> {
    let place = place_of(engine_key)?;
    let key = checksum_seeded(&place.key, u64::from(place.keyspace.0));
    let cell = Stored::decode(cell).ok()?.weight(place.keyspace, &place.key).sum;
    Some(KeyDigest { hash: place.hash, key, cell }).filter(|_| cell != 0)
}

pub fn differing<'a>(own: &'a [u128; FANOUT], theirs: &'a [u128; FANOUT]) -> impl Iterator<Item = u8> + 'a {
    own.iter()
        .zip(theirs)
        .enumerate()
        .filter(|(_, (own, theirs))| own != theirs)
        .map(|(index, _)| index as u8)
}
