//! A client of the port at which Redis Cluster is the specification: which of its commands are redirected.
//!
//! A client repeats a redirected command at another node. If this node served a later command of that slot meanwhile,
//! the two would change places. So a slot stays redirected for all that has arrived when the redirection leaves the
//! node, even if the node has become its master since.
//!
//! A client that cannot reach a master may ask another node for ever: phpredis does, for a node that has restarted. Any
//! node can serve any slot, so a client that keeps coming back is served.

use super::error::{CommandError, err, no_member};
use super::scope::Scope;
use crate::base::{BTreeMap, BTreeSet, KeyspaceId, MemberId, Slot};
use crate::ring::{SlotMap, View};
use alloc::{borrow::Cow, format, sync::Arc};

/// In the words of Redis, which some clients look for.
pub const CROSS_SLOT: CommandError =
    CommandError { code: "CROSSSLOT", message: Cow::Borrowed("Keys in request don't hash to the same slot") };

/// A client whose socket never runs dry is taken to have read a redirection after so many further commands.
const COMMAND_COUNT_MAX: u32 = 1 << 20;
/// A client that comes back with one slot so often in a row, each time after it has read the redirection, is taken not to
/// reach the master.
const RETURN_COUNT_MAX: u32 = 500;

/// The two ports of a node. They serve the same slots.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Role {
    /// The port of `--listen-cluster`.
    Master,
    /// The one after it.
    Replica,
}

/// How far the input of a connection has come, in a unit that its driver chooses.
#[derive(Debug, Clone, Copy)]
pub struct InputPosition {
    /// The end of the commands that were planned.
    pub planned: u64,
    /// The end of all that has arrived, unless the socket may have more.
    pub arrived: Option<u64>,
}

/// See the module.
#[derive(Debug)]
pub struct ClusterClient {
    /// The port through which it has come.
    pub role: Role,
    /// The slots that were redirected since `older` was filled, each with the address that was named.
    newer: BTreeMap<Slot, Arc<str>>,
    /// Those whose redirections all have a sequence before `older_end`.
    older: BTreeMap<Slot, Arc<str>>,
    older_end: u32,
    /// The end of the input for which `older` holds. It is known when those redirections have left the node.
    older_input_end: Option<u64>,
    /// Its commands on keys since `older` was filled.
    command_count: u32,
    /// The slot of its last command on keys if that was redirected, and how often it has come back with that.
    returns: Option<(Slot, u32)>,
    /// The masters to which it is not redirected any more.
    unreachable: BTreeSet<MemberId>,
}

/// Returns the map by which a cluster client of that keyspace is served, or why it can use no keys.
pub fn slot_map_of(view: Option<&View>, keyspace: KeyspaceId) -> Result<&SlotMap, CommandError> {
    let map = view.and_then(|view| view.slot_map.as_deref()).ok_or_else(no_member)?;
    let way = match Scope::of(view, keyspace) {
        Scope::Slot if !view.is_some_and(|view| view.topology.is_single(keyspace)) => return Ok(map),
        Scope::Nothing => "in a cluster created with --mode strong",
        _ if view.is_some_and(|view| view.topology.settings.standalone) => {
            "after `kvorum keyspace shard 0`, or in a cluster created with --mode strong"
        }
        Scope::Slot | Scope::Keyspace => "after `kvorum keyspace shard 0`",
    };
    Err(err(format!(
        "not done: this port is for clients of Redis Cluster, and needs a database 0 that is strong and sharded, as {way}; see \
         `kvorum status`"
    )))
}

/// The error that sends a client to that address.
pub fn moved(slot: Slot, address: &str) -> CommandError {
    CommandError { code: "MOVED", message: format!("{} {address}", slot.0).into() }
}

impl ClusterClient {
    /// One that has just connected.
    pub fn new(role: Role) -> ClusterClient {
        ClusterClient {
            role,
            newer: BTreeMap::new(),
            older: BTreeMap::new(),
            older_end: 0,
            older_input_end: None,
            command_count: 0,
            returns: None,
            unreachable: BTreeSet::new(),
        }
    }

    /// Redirects a command of that slot, unless it is served here. `is_bound`: it continues a transaction that has
    /// begun here.
    #[inline]
    pub(super) fn admit(&mut self, slot: Slot, map: &SlotMap, is_bound: bool) -> Result<(), CommandError> {
        self.command_count = self.command_count.saturating_add(1);
        let returns = self.returns.take();
        if let Some(master) = map.redirection(slot)
            && !is_bound
            && (map.is_drained() || !self.unreachable.contains(&master.member))
        {
            let has_read_all = self.newer.is_empty() && self.older.is_empty();
            let count =
                returns.filter(|(last, _)| *last == slot && has_read_all).map_or(0, |(_, count)| count + 1);
            self.returns = Some((slot, count % RETURN_COUNT_MAX));
            self.unreachable.extend((count == RETURN_COUNT_MAX).then_some(master.member));
            self.newer.insert(slot, master.address.clone());
            return Err(moved(slot, &master.address));
        }
        self.newer
            .get(&slot)
            .or_else(|| self.older.get(&slot))
            .map_or(Ok(()), |address| Err(moved(slot, address)))
    }

    /// The answers before the sequence `sent_end` have left the node, and the next command gets `next`.
    #[inline]
    pub(super) fn on_sent(&mut self, sent_end: u32, next: u32, input: InputPosition) {
        while !(self.older.is_empty() && self.newer.is_empty()) {
            if self.older.is_empty() {
                self.older = core::mem::take(&mut self.newer);
                (self.older_end, self.older_input_end, self.command_count) = (next, None, 0);
            }
            if (sent_end.wrapping_sub(self.older_end) as i32) < 0 {
                return;
            }
            self.older_input_end = self.older_input_end.or(input.arrived);
            if self.older_input_end.map_or(self.command_count < COMMAND_COUNT_MAX, |end| input.planned < end)
            {
                return;
            }
            self.older.clear();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ring::{Liveness, fixture};

    const SLOT: Slot = Slot(0);

    /// The maps of member 1: while member 0 is the master of `SLOT`, and while that is down.
    fn maps() -> [SlotMap; 2] {
        let mut view = fixture::view(3, 3);
        view.me = MemberId(1);
        Arc::make_mut(&mut view.topology).cluster_ports = [(MemberId(0), "other:1".into())].into();
        let foreign = SlotMap::new(&view, "own:1", None, 0);
        view.liveness = [(MemberId(0), Liveness::Down)].into();
        [foreign, SlotMap::new(&view, "own:1", None, 0)]
    }

    fn input(planned: u64, arrived: Option<u64>) -> InputPosition {
        InputPosition { planned, arrived }
    }

    #[test]
    fn a_slot_stays_redirected_for_what_has_arrived_when_the_redirection_leaves() {
        let ([foreign, own], mut client) = (maps(), ClusterClient::new(Role::Master));
        assert_eq!(client.admit(SLOT, &foreign, false), Err(moved(SLOT, "other:1")));
        for (sent_end, planned, arrived) in [(0, 1, Some(1)), (1, 3, None), (1, 5, Some(9)), (1, 8, Some(20))]
        {
            client.on_sent(sent_end, planned as u32, input(planned, arrived));
            assert_eq!(client.admit(SLOT, &own, false), Err(moved(SLOT, "other:1")));
            assert_eq!(client.admit(Slot(1), &own, false), Ok(()));
        }
        client.on_sent(1, 9, input(9, Some(30)));
        assert_eq!(client.admit(SLOT, &own, false), Ok(()));
    }

    #[test]
    fn a_client_whose_input_never_ends_is_not_redirected_for_ever() {
        let ([foreign, own], mut client) = (maps(), ClusterClient::new(Role::Master));
        assert!(client.admit(SLOT, &foreign, false).is_err());
        let served = (1..=3 * COMMAND_COUNT_MAX).find(|sequence| {
            client.on_sent(*sequence, *sequence, input((*sequence).into(), None));
            client.admit(SLOT, &own, false).is_ok()
        });
        assert!(served.is_some_and(|sequence| sequence > COMMAND_COUNT_MAX), "{served:?}");
    }

    #[test]
    fn only_a_client_that_keeps_coming_back_with_one_command_is_served() {
        let [foreign, _] = maps();
        let first_served = |depth: u32, slot_count: u32| {
            let mut client = ClusterClient::new(Role::Master);
            (0..10 * RETURN_COUNT_MAX).find(|sequence| {
                client.on_sent(*sequence, *sequence, input(0, (sequence % depth == 0).then_some(0)));
                client.admit(Slot((sequence % slot_count) as u16), &foreign, false).is_ok()
            })
        };
        assert_eq!(first_served(1, 1), Some(RETURN_COUNT_MAX + 1));
        assert_eq!([first_served(2, 1), first_served(1, 2)], [None, None]);
    }

    #[test]
    fn a_transaction_that_has_begun_is_not_redirected() {
        let [foreign, _] = maps();
        assert_eq!(ClusterClient::new(Role::Master).admit(SLOT, &foreign, true), Ok(()));
    }
}
