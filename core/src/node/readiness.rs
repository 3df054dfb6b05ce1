//! Whether a node is ready. With three owners or more: if all members are ready, any one may be stopped.
//!
//! A rolling restart stops the next node when this one is ready. So a node is not ready while it lacks writes that
//! a quorum may need. There is one exception, for a start script that waits for each node in turn: a node is ready
//! if its catch-up is blocked on a member that it has not heard from since its own start.

use crate::data::Standing;
use crate::message::Protocols;
use crate::ring::{Folder, View};

const REFILLING: &str = "refilling: its data was lost and is being copied from the other members; until then it \
                         does not count toward quorums";
const CATCHING_UP: &str = "catching up: it lacks writes that the other members have, so they cannot do without \
                           each other yet; see `kvorum status`";
const JOINING: &str = "joining: it is copying its share of the data; see `kvorum status`";

/// What the driver of a node knows of its connections.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Links {
    /// It has just started, and does not know yet which members answer.
    pub is_starting: bool,
    /// Most members that hear it cannot answer.
    pub is_unreachable: bool,
    /// Members run that have no protocol in common with it.
    pub has_older_members: bool,
}

/// Returns why a member is not ready, if it is not. `standing` is that of all its shards.
pub fn why_unready(view: &View, links: Links, standing: &Standing) -> Option<&'static str> {
    let topology = &*view.topology;
    let has_unheard = !view.unchecked.is_empty();
    let awaits_unheard = has_unheard && !standing.is_receiving;
    let is_behind = standing.returns != Some(view.returns)
        || standing.is_catching_up
        || (standing.is_blocked && !has_unheard);
    match why_unavailable(view, links) {
        // A replaced disk is another matter: a second one must not be replaced before it is refilled.
        Some(REFILLING) if awaits_unheard && topology.has_asked_for_refill(view.me) => None,
        Some(why) => Some(why),
        // Its shards wait for voters, and a start script may wait for this node before it starts those.
        None if links.has_older_members || Protocols::are_newer_than(topology) => None,
        None if topology.newcomers.contains(&view.me) && topology.is_gaining(view.me) && !awaits_unheard => {
            Some(JOINING)
        }
        None => is_behind.then_some(CATCHING_UP),
    }
}

/// Returns why clients should use another node, if they should. One that is only behind forwards their requests.
pub fn why_unavailable(view: &View, links: Links) -> Option<&'static str> {
    match view.folder {
        Folder::Unchecked => return Some("starting: the other members are checking its data folder"),
        // A refill or a merge may need the older members, and a rolling update replaces those only while this node is ready.
        _ if links.has_older_members => return None,
        Folder::SecondCluster => return Some("it may be in a second cluster: see `kvorum status`"),
        Folder::PutBack | Folder::Replaced => {
            return Some("its data folder is an old copy: see `kvorum status`");
        }
        Folder::Current if Protocols::are_newer_than(&view.topology) && has_majority(view) => {
            return Some("upgrading: the voters are raising the peer protocol");
        }
        // While a member is missing the merge cannot end, and a start script may wait for this node before it starts that one.
        Folder::Current if !view.topology.merging.is_empty() && view.missing().next().is_none() => {
            return Some("merging the partitions from all members");
        }
        Folder::Current => {}
    }
    match view.topology.member(view.me) {
        Some(member) if member.refilling => Some(REFILLING),
        Some(member) if member.leaving => {
            Some("leaving the cluster: it is handing over its data, and exits when that is done")
        }
        _ if links.is_starting => Some("starting: connecting to the other members"),
        _ if links.is_unreachable => Some(
            "unreachable: other members receive this node's messages but cannot connect to its peer port to reply; check \
             --advertise, --peer and the firewall",
        ),
        _ => None,
    }
}

/// Whether enough voters answer to decide a topology.
fn has_majority(view: &View) -> bool {
    let voters = view.voters();
    voters.iter().filter(|voter| view.is_surely_up(**voter)).count() * 2 > voters.len()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::MemberId;
    use crate::ring::fixture;

    fn verdict(has_unheard: bool, standing: Standing) -> Option<&'static str> {
        let mut view = fixture::view(3, 3);
        view.unchecked.extend(has_unheard.then_some(MemberId(2)));
        assert_eq!(why_unavailable(&view, Links::default()), None, "a node that is behind serves");
        why_unready(&view, Links::default(), &standing)
    }

    #[test]
    fn a_node_is_ready_once_its_shards_have_judged_the_latest_return_and_lack_nothing() {
        let level = Standing { returns: Some(0), ..Standing::default() };
        assert_eq!(verdict(false, level), None);
        assert_eq!(verdict(false, Standing { returns: None, ..level }), Some(CATCHING_UP));
        assert_eq!(verdict(true, Standing { is_catching_up: true, ..level }), Some(CATCHING_UP));
    }

    #[test]
    fn a_node_at_an_older_protocol_is_ready_only_while_the_voters_may_be_waiting_for_it() {
        let mut view = fixture::view(3, 3);
        alloc::sync::Arc::make_mut(&mut view.topology).protocol = 6;
        for (unheard, is_ready) in [(&[2][..], false), (&[1, 2], true)] {
            view.unchecked = unheard.iter().copied().map(MemberId).collect();
            assert_eq!(why_unready(&view, Links::default(), &Standing::default()).is_none(), is_ready);
        }
    }

    #[test]
    fn a_node_that_cannot_go_on_is_ready_only_while_a_member_may_be_waiting_for_it() {
        let blocked = Standing { returns: Some(0), is_blocked: true, ..Standing::default() };
        assert_eq!((verdict(true, blocked), verdict(false, blocked)), (None, Some(CATCHING_UP)));
    }
}
