//! The size of each database: what one node holds of it, and what the answers of all members add up to.

use crate::api::reports::{Size, Sizes};
use kvorum_core::base::{KeyspaceId, MemberId};
use kvorum_core::data::Snapshot;
use kvorum_core::ring::{Keyspace, Mode, View};

/// What a member has said that it holds.
pub struct Holding<'a> {
    pub member: MemberId,
    pub sizes: &'a Sizes,
    /// It is getting data that it lacks.
    pub is_behind: bool,
}

/// Returns what the shards of this node hold.
pub fn held(view: &View, snapshots: &[Snapshot]) -> Sizes {
    let size = |keyspace: &Keyspace| {
        let counts = || snapshots.iter().filter_map(|snapshot| snapshot.counters.keyspaces.get(&keyspace.id));
        let bytes = (keyspace.mode == Mode::Strong).then(|| counts().map(|count| count.bytes).sum());
        (keyspace.id.0, Size { keys: counts().map(|count| count.keys).sum(), bytes, nodes: Vec::new() })
    };
    view.topology.keyspaces.iter().map(size).collect()
}

/// Returns the owners of a single database.
pub fn owners(view: &View, database: KeyspaceId) -> &[MemberId] {
    view.partition(view.partition_of(database, &[])).map_or(&[], |state| &state.owners)
}

/// Returns the size of one copy of each database. It is an estimate while members are missing or behind.
pub fn of_cluster(view: &View, holdings: &[Holding<'_>]) -> Sizes {
    let topology = &view.topology;
    let size = |Keyspace { id, .. }: &Keyspace| {
        let single_owners = view.topology.is_single(*id).then(|| owners(view, *id));
        let states: Vec<_> =
            view.partitions_of(*id).filter_map(|partition| view.partition(partition)).collect();
        let share = |member: MemberId| states.iter().filter(|state| state.owners.contains(&member)).count();
        let parts =
            holdings.iter().filter_map(|it| Some((share(it.member), it.sizes.get(&id.0)?, it.is_behind)));
        let names = single_owners.into_iter().flatten().filter_map(|owner| topology.member(*owner));
        Some((
            id.0,
            Size {
                nodes: names.map(|it| it.name.clone()).collect(),
                ..scaled(parts.collect(), states.len())?
            },
        ))
    };
    topology.keyspaces.iter().filter_map(size).collect()
}

/// Scales the sizes of parts to `whole` partitions. Each part has its number of partitions, and says whether its
/// node is behind. Those count only if there are no others.
fn scaled(mut parts: Vec<(usize, &Size, bool)>, whole: usize) -> Option<Size> {
    parts.retain(|(count, ..)| *count > 0);
    let are_all_behind = parts.iter().all(|(.., is_behind)| *is_behind);
    parts.retain(|(.., is_behind)| *is_behind == are_all_behind);
    let count: usize = parts.iter().map(|(count, ..)| count).sum();
    let scale = |sum: u64| Some((u128::from(sum) * whole as u128).checked_div(count as u128)? as u64);
    Some(Size {
        keys: scale(parts.iter().map(|(_, size, _)| size.keys).sum())?,
        bytes: parts.iter().map(|(_, size, _)| size.bytes).sum::<Option<u64>>().and_then(scale),
        nodes: Vec::new(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn size(keys: u64) -> Size {
        Size { keys, bytes: Some(100 * keys), nodes: Vec::new() }
    }

    #[test]
    fn the_copies_of_a_database_count_once() {
        let (large, small) = (size(600), size(300));
        let parts = vec![(64, &large, false), (64, &large, false), (32, &small, false), (32, &small, false)];
        assert_eq!(scaled(parts, 64), Some(size(600)));
    }

    #[test]
    fn a_node_that_is_behind_counts_only_if_no_other_answers() {
        let (whole, begun) = (size(600), size(5));
        assert_eq!(scaled(vec![(1, &whole, false), (1, &begun, true)], 1), Some(size(600)));
        assert_eq!(scaled(vec![(0, &whole, false), (1, &begun, true)], 1), Some(size(5)));
        assert_eq!(scaled(vec![(0, &whole, false)], 1), None);
    }
}
