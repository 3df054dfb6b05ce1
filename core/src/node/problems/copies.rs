//! The problems of a cluster whose copies survive less than they could: they share a zone, are too few, or cannot be made.

use super::{Code, Facts, Problem, Severity, listed};
use crate::base::{MemberId, Order};
use crate::data::LargeCell;
use crate::node::remedy::Remedy;
use crate::ring::{Comparison, Goal, View, zones};
use alloc::{format, vec::Vec};

/// Partitions that are spread over fewer zones than there are. This node knows its own zone before the others do.
pub(super) fn crowded_zones(view: &View, facts: &Facts) -> Option<Problem> {
    let topology = &*view.topology;
    let zone_of = |id: &MemberId| match &facts.pending_zone {
        Some(zone) if *id == view.me => zone.as_str(),
        _ => zones::zone_of(topology, *id),
    };
    let staying = topology.members.iter().filter(|member| !member.leaving);
    let zone_count = zones::count(staying.map(|member| zone_of(&member.id)));
    let (mut count, mut crowded) = (0, Vec::new());
    for state in &topology.partitions {
        let held = state.owners.iter().map(zone_of);
        if zones::count(held.clone()) < zone_count.min(state.owners.len()) {
            count += 1;
            let is_shared = |zone: &&str| held.clone().filter(|it| zones::is_same_zone(it, zone)).count() > 1;
            crowded.extend(held.clone().filter(is_shared));
        }
    }
    crowded.order();
    crowded.dedup();
    let which = if crowded.len() == 1 { "zone" } else { "one of the zones" };
    let message = format!(
        "{count} of {} partitions are spread over fewer zones than they could be: the loss of {which} {} would \
         take several copies at once",
        topology.partitions.len(),
        listed(&crowded),
    );
    (count > 0).then(|| Problem::new(Code::ZoneCrowded, Severity::Warning, message, Remedy::AwaitSpread))
}

/// Members have left, and too few stay for the copies that each key had. A cluster that was never larger is not listed.
pub(super) fn too_few_members(view: &View) -> Option<Problem> {
    let staying = view.topology.members.iter().filter(|member| !member.leaving).count();
    let had = usize::from(view.topology.former_copies);
    let message = format!("too few members are left for {had} copies of each key: it has only {staying}");
    (staying < had).then(|| Problem::new(Code::TooFewMembers, Severity::Warning, message, Remedy::AddNode))
}

/// The round that ends a refill or a removal is slow. Only its leader knows that.
pub(super) fn missing(view: &View) -> Option<Problem> {
    let Some(Comparison { goal: Goal::Recopy(lost), is_slow: true, .. }) = view.comparison else {
        return None;
    };
    let member = view.topology.member(lost)?;
    let message = format!(
        "the {} of {} ends when all other members have delivered their hints and compared their data: until then \
         some writes may have only one copy",
        if member.leaving { "removal" } else { "refill" },
        member.name,
    );
    Some(Problem::new(Code::CopiesMissing, Severity::Warning, message, Remedy::ClearWayForRepair))
}

/// Only the log names the key, because users who may see the status need not be allowed to see keys.
pub(super) fn unsendable_key(view: &View, facts: &Facts) -> Option<Problem> {
    let LargeCell { keyspace, bytes, .. } =
        facts.unsendable.as_ref().filter(|_| view.topology.members.len() > 1)?;
    let message = format!(
        "a key of database {} has {} MiB of siblings on {}: that is too much to be read from there, repaired or moved",
        keyspace.0,
        bytes >> 20,
        facts.name,
    );
    Some(Problem::new(Code::KeyTooLarge, Severity::Warning, message, Remedy::ReplaceKey(facts.name.clone())))
}
