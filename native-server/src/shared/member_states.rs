//! What the other members have told this node about themselves, so that several nodes can look like one server.
//!
//! A member sends all of its state on each new connection, and then each change (`reactor/peers/state_sender.rs`). Nothing of it
//! is stored, and none of it decides about data. All data threads share it. It knows no sockets.

use super::pubsub::{Channels, Counts};
use bytes::Bytes;
use kvorum_core::base::{KeyspaceId, MemberId, PartitionId};
use kvorum_core::data::KeyCount;
use kvorum_core::ring::{Liveness, Member, View, source_of};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// One part of a member's state.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum StateUpdate {
    /// Its Sentinel port, if it has one.
    Sentinel(Option<SentinelPort>),
    /// Its keys in each keyspace of which another member lacks a part.
    Keyspaces(KeyCounts),
    /// The numbers of its subscribers.
    Subscribers(Counts),
    /// The text of a script that was loaded.
    Script(Bytes),
}

/// What a member says of its Sentinel port.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SentinelPort {
    /// Its `--sentinel-name`.
    pub name: String,
    /// host:port.
    pub address: String,
    /// Whether clients may use its node.
    pub serves: bool,
}

/// The keys of some keyspaces.
pub type KeyCounts = BTreeMap<KeyspaceId, KeyCount>;

/// Whether the members tell each other their keys and clients. Subscribers, scripts and Sentinel ports are told in any mode.
pub fn is_one_server(view: &View) -> bool {
    view.topology.settings.standalone && view.topology.members.len() > 1
}

/// Whether a member is neither down nor out of this node's reach.
pub fn is_reachable(view: &View, member: MemberId) -> bool {
    view.liveness_of(member) != Liveness::Down && !view.unreachable.contains(&member)
}

/// The members but this node.
pub fn others(view: &View) -> impl Iterator<Item = &Member> {
    view.topology.members.iter().filter(|member| member.id != view.me)
}

/// In how many of the partitions of a keyspace a member has all keys.
pub fn held_count(view: &View, member: MemberId, keyspace: KeyspaceId) -> usize {
    if view.topology.member(member).is_none_or(|member| member.refilling) {
        return 0;
    }
    let is_owner = |id: &PartitionId| view.partition(*id).is_some_and(|state| state.owners.contains(&member));
    match view.topology.is_single(keyspace) {
        true => usize::from(is_owner(&source_of(keyspace))),
        false => view.partitions_of(keyspace).filter(is_owner).count(),
    }
}

/// Whether a member has all keys of a keyspace.
pub fn holds(view: &View, member: MemberId, keyspace: KeyspaceId) -> bool {
    let all = if view.topology.is_single(keyspace) { 1 } else { view.partitions_of(keyspace).count() };
    held_count(view, member, keyspace) == all
}

/// Returns a count as it is some time later, if nothing is written.
pub fn aged(count: KeyCount, time: Duration) -> KeyCount {
    let passed_ms = count.expiring.saturating_mul(time.as_millis() as u64);
    KeyCount { expiring_ms: count.expiring_ms.saturating_sub(passed_ms), ..count }
}

/// See the module.
#[derive(Debug)]
pub struct MemberStates {
    /// One for each other member of the latest view.
    members: Mutex<BTreeMap<MemberId, MemberState>>,
    /// Has the counts of subscribers, which each `PUBLISH` reads.
    channels: Arc<Channels>,
}

#[derive(Debug, Default)]
struct MemberState {
    /// When the latest connection that has brought its state was accepted. Earlier ones are ignored.
    connection: Option<Instant>,
    is_connected: bool,
    is_reachable: bool,
    sentinel: Option<SentinelPort>,
    /// With the time of their arrival.
    keyspaces: Option<(KeyCounts, Instant)>,
}

impl MemberStates {
    /// Nothing is known yet.
    pub fn new(channels: Arc<Channels>) -> MemberStates {
        MemberStates { members: Mutex::default(), channels }
    }

    fn members(&self) -> MutexGuard<'_, BTreeMap<MemberId, MemberState>> {
        self.members.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Takes a new view, before any data thread has it.
    pub fn follow(&self, view: &View) {
        let mut members = self.members();
        for (id, _) in members.extract_if(.., |id, _| view.topology.member(*id).is_none()) {
            self.channels.remote.forget(id);
        }
        for id in others(view).map(|member| member.id) {
            let state = members.entry(id).or_default();
            state.is_reachable = is_reachable(view, id);
            self.forget_if_gone(id, state);
        }
        let counted = members.iter().filter(|(_, state)| state.is_reachable);
        self.channels.remote.count_only(counted.map(|(id, _)| *id).collect());
    }

    /// Takes an update from the connection that was accepted at that time. Scripts are kept elsewhere.
    pub fn apply(&self, member: MemberId, connection: Instant, update: StateUpdate) {
        let mut members = self.members();
        let Some(state) = members.get_mut(&member).filter(|state| state.connection <= Some(connection))
        else {
            return;
        };
        (state.connection, state.is_connected) = (Some(connection), true);
        match update {
            StateUpdate::Sentinel(port) => state.sentinel = port,
            StateUpdate::Keyspaces(counts) => state.keyspaces = Some((counts, Instant::now())),
            StateUpdate::Subscribers(counts) => self.channels.remote.apply(member, counts),
            StateUpdate::Script(_) => {}
        }
    }

    /// A connection of a member has ended.
    pub fn on_closed(&self, member: MemberId, connection: Instant) {
        if let Some(state) = self.members().get_mut(&member).filter(|it| it.connection == Some(connection)) {
            state.is_connected = false;
            self.forget_if_gone(member, state);
        }
    }

    /// A member that only connects again keeps its state, and so does a silent one, which may go on where it was.
    fn forget_if_gone(&self, member: MemberId, state: &mut MemberState) {
        if !state.is_connected && !state.is_reachable {
            self.channels.remote.forget(member);
            state.keyspaces = None;
            // Clients are still told of its Sentinel port, for the time when it is back.
            state.sentinel.iter_mut().for_each(|port| port.serves = false);
        }
    }

    /// The Sentinel ports of the other members, in the order of those.
    pub fn sentinels(&self) -> Vec<(MemberId, SentinelPort)> {
        self.members().iter().filter_map(|(id, state)| Some((*id, state.sentinel.clone()?))).collect()
    }

    /// Completes this node's own counts of the keyspaces that it does not hold whole.
    pub fn add_keyspaces(&self, view: &View, counts: &mut KeyCounts) {
        let members = self.members();
        for id in
            view.topology.keyspaces.iter().map(|keyspace| keyspace.id).filter(|id| !holds(view, view.me, *id))
        {
            let told = |member: &Member| {
                let state = members.get(&member.id)?;
                let (counts, at) = state.keyspaces.as_ref()?;
                Some((!state.is_reachable, aged(*counts.get(&id)?, at.elapsed())))
            };
            if view.topology.is_single(id) {
                let owners = others(view).filter(|member| holds(view, member.id, id));
                let best = owners.filter_map(told).min_by_key(|(is_stale, _)| *is_stale);
                counts.extend(best.map(|(_, count)| (id, count)));
            } else if is_one_server(view) {
                let own = (held_count(view, view.me, id), counts.get(&id).copied().unwrap_or_default());
                let parts = others(view).filter_map(|member| match told(member)? {
                    (false, count) => Some((held_count(view, member.id, id), count)),
                    (true, _) => None,
                });
                counts.insert(id, scaled(parts.chain([own]), view.partitions_of(id).count()));
            }
        }
    }
}

/// Adds up counts, each of so many partitions, to one copy of `whole` partitions. It is exact if no owner is missing.
fn scaled(parts: impl Iterator<Item = (usize, KeyCount)>, whole: usize) -> KeyCount {
    let (mut sum, mut copies) = (KeyCount::default(), 0);
    for (count, part) in parts.filter(|(count, _)| *count > 0) {
        sum.add_keys(part);
        copies += count as u128;
    }
    let scale = |sum: u64| (u128::from(sum) * whole as u128).checked_div(copies).unwrap_or(0) as u64;
    KeyCount {
        keys: scale(sum.keys),
        expiring: scale(sum.expiring),
        expiring_ms: scale(sum.expiring_ms),
        ..sum
    }
}
