//! The requests by which a node learns that it has the current function libraries, and that no call can run older ones.
//!
//! A change of the libraries is a [fence](crate::ring::fence), so an owner that has missed it gets no vote. That alone
//! is not enough. Such an owner can still make a step by the old code, and accept it itself. When it is back, a leader
//! must recover that step, for it cannot tell that no majority has had it.
//!
//! So a change is acknowledged only when each journal with such an owner has committed a *barrier*: an empty step under
//! the new topology. It takes the index that the owner would use next, and its ballot ends the owner's term.

use crate::base::{KeyspaceId, MemberId, Order, PartitionId};
use crate::data::Op;
use crate::ring::{Mode, PartitionState, View, partition_of_key};
use crate::value::{Call, Transaction};
use alloc::{boxed::Box, format, string::String, vec, vec::Vec};

fn strong_keyspaces(view: &View) -> impl Iterator<Item = KeyspaceId> {
    view.topology.keyspaces.iter().filter(|it| it.mode == Mode::Strong).map(|it| it.id)
}

/// Keys that lead to all partitions sooner or later. They are never written.
fn keys() -> impl Iterator<Item = String> {
    (0u32..).map(|number| format!("kvorum:fence:{number}"))
}

fn request(command: &str, key: &str) -> Op {
    Op::Run(Box::new(Transaction::of([Call::of(command, &[key.as_bytes()]).into()])))
}

fn has_majority(view: &View, partition: PartitionId) -> bool {
    view.partition(partition).is_some_and(|PartitionState { owners, .. }| {
        owners.iter().filter(|owner| view.is_usable(**owner)).count() > owners.len() / 2
    })
}

/// Returns a read with its keyspace. A journal answers it only once this node has adopted every change of the libraries
/// that was acknowledged before.
pub fn probe(view: &View) -> Option<(KeyspaceId, Op)> {
    /// So many keys are tried for a journal whose owners are up.
    const TRY_COUNT: usize = 16;
    let keyspace = strong_keyspaces(view).next()?;
    let is_served = |key: &String| has_majority(view, view.partition_of(keyspace, key.as_bytes()));
    let key = keys().take(TRY_COUNT).find(is_served).or_else(|| keys().next())?;
    Some((keyspace, request(".probe", &key)))
}

/// Whether each journal has a majority of its owners up. Otherwise a change could not be acknowledged.
pub fn can_hold(view: &View) -> bool {
    strong_keyspaces(view).all(|id| view.partitions_of(id).all(|partition| has_majority(view, partition)))
}

/// Returns a barrier for each journal that one of the `lagging` members may lead, by keyspace.
pub fn barriers(view: &View, lagging: &[MemberId]) -> Vec<(KeyspaceId, Vec<Op>)> {
    let keys = key_of_each_partition(view.topology.partition_count());
    let is_lagging =
        |state: &PartitionState| state.owners.iter().chain(&state.next).any(|it| lagging.contains(it));
    let of_keyspace = |keyspace| {
        let mut journals: Vec<_> =
            keys.iter().map(|key| (view.partition_of(keyspace, key.as_bytes()), key)).collect();
        journals.order_by_key(|(partition, _)| *partition);
        journals.dedup_by_key(|(partition, _)| *partition);
        journals.retain(|(partition, _)| view.partition(*partition).is_some_and(is_lagging));
        (keyspace, journals.into_iter().map(|(_, key)| request(".fence", key)).collect())
    };
    strong_keyspaces(view).map(of_keyspace).collect()
}

fn key_of_each_partition(count: u16) -> Vec<String> {
    let mut is_found = vec![false; count.into()];
    let is_first = |key: &String| {
        !core::mem::replace(&mut is_found[usize::from(partition_of_key(key.as_bytes(), count).0)], true)
    };
    keys().filter(is_first).take(count.into()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ring::{Keyspace, PARTITION_COUNT_MAX, fixture};
    use alloc::sync::Arc;

    fn barred(view: &View, lagging: &[MemberId]) -> Vec<PartitionId> {
        let [(keyspace, ops)] = &barriers(view, lagging)[..] else { panic!("one keyspace is strong") };
        ops.iter().map(|op| view.partition_of(*keyspace, op.key().unwrap())).collect()
    }

    #[test]
    fn each_journal_of_a_lagging_owner_gets_one_barrier() {
        let (mut view, lagging) = (fixture::view(5, 3), MemberId(4));
        for (single, spread) in [(0, 0), (1, 0), (0, 1)] {
            let [single, spread] = [single, spread].map(|bit| bit << Keyspace::STRONG.0);
            let topology = Arc::make_mut(&mut view.topology);
            (topology.single, topology.spread) = (single, spread);
            let mut journals: Vec<_> = view.partitions_of(Keyspace::STRONG).collect();
            let all: Vec<_> = view.topology.members.iter().map(|member| member.id).collect();
            assert_eq!(barred(&view, &all), journals);
            journals.retain(|partition| view.partition(*partition).unwrap().owners.contains(&lagging));
            assert_eq!(barred(&view, &[lagging]), journals);
            assert_eq!(barred(&view, &[]), []);
        }
    }

    #[test]
    fn the_keys_reach_each_of_the_most_partitions() {
        assert_eq!(key_of_each_partition(PARTITION_COUNT_MAX).len(), usize::from(PARTITION_COUNT_MAX));
    }
}
