//! The hello at the beginning of a connection between nodes: what this node says of itself, and how it judges what the
//! other one says. Nodes without a common protocol version get no connection. A node of another cluster is a stranger: the
//! control plane decides what follows from it.

use super::note::{Location, Note};
use super::{AddressBook, Reach};
use crate::host::certificates::Certificates;
use crate::shared::access::Access;
use kvorum_core::base::{DecodeError, MemberId};
use kvorum_core::message::{Hello, Protocols};
use kvorum_core::ring::{Member, View};
use std::net::SocketAddr;
use std::sync::Arc;

/// Who this node says it is, and what the connections of all its threads share.
#[derive(Debug, Clone)]
pub struct Greeting {
    /// Its name.
    pub name: String,
    /// The random number of its data folder. A known name with another number is a node that lost its data, or a stranger.
    pub store: u64,
    /// By which it shows that it is a node.
    pub certificates: Certificates,
    /// The passwords that it can prove, and those that it accepts.
    pub access: Access,
    /// A random number of this process.
    pub process: u64,
    /// The peer address that it announces.
    pub advertised: String,
    /// What its peer port is bound to.
    pub listening: SocketAddr,
    /// Where the other members were last heard from.
    pub addresses: Arc<AddressBook>,
    /// Which of them hear this node, and which answer.
    pub reach: Reach,
}

/// Who is at the other end of a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Sender {
    /// A member of this cluster as this node knows it.
    Member(MemberId),
    /// Somebody else, who may speak to the control plane.
    Stranger,
}

impl Greeting {
    /// The hello to send, under a view.
    pub fn hello(&self, view: Option<&View>) -> Hello {
        Hello {
            protocols: offered(view),
            lineage: view.map_or(0, |view| view.topology.lineage),
            member: view.map(|view| view.me),
            name: self.name.clone(),
            store: self.store,
        }
    }
    /// The note that follows the hello. Only members learn where the others are.
    pub fn location(&self, to: Sender) -> Note {
        Note::Location(Location {
            process: self.process,
            advertised: self.advertised.clone(),
            listening: self.listening,
            others: if to == Sender::Stranger { Vec::new() } else { self.addresses.report() },
        })
    }
    /// Judges a hello; `Err` says why the connection cannot be.
    pub fn judge(&self, hello: &Hello, view: Option<&View>) -> Result<Sender, String> {
        let (Hello { name, protocols: theirs, .. }, own) = (hello, offered(view));
        if theirs.newest < own.oldest {
            if view.is_some_and(|view| sender(hello, view) != Sender::Stranger) {
                self.reach.on_older(hello.store, theirs.newest);
            }
            return Err(format!(
                "node '{name}' runs an older kvorum, which cannot work with this one (peer protocol {theirs}, here {own}): \
                 restart it with this version"
            ));
        }
        if own.common(*theirs).is_none() {
            return Err(format!(
                "node '{name}' speaks peer protocol {theirs}, this build speaks {own}: upgrade this node, one version at a time"
            ));
        }
        Ok(view.map_or(Sender::Stranger, |view| sender(hello, view)))
    }
}

fn offered(view: Option<&View>) -> Protocols {
    Protocols::offered(Protocols::ALL.newest, view)
}

/// Whether the cluster has left the protocols of an accepted hello behind. Its connection must then end, and
/// the next hello is refused in words.
pub fn is_outdated(hello: &Hello, view: &View) -> bool {
    offered(Some(view)).common(hello.protocols).is_none()
}

/// Judges a whole frame that does not decode. That of a newer build may be of a kind that this one does not know: it counts as lost, and
/// the connection goes on.
#[cold]
pub fn pass_over(hello: &Hello, error: &DecodeError) -> Result<(), String> {
    if hello.protocols.newest > Protocols::ALL.newest { Ok(()) } else { Err(error.to_string()) }
}

/// A member is whom the topology names by name and store, also when it had not yet heard so when it said hello. A node
/// that lost its store is a stranger until it is decided otherwise, and so is one with this node's own store: a copy of
/// its data dir, which may be asked who it is.
pub fn sender(hello: &Hello, view: &View) -> Sender {
    let may_be = hello.lineage == 0
        || hello.lineage == view.topology.lineage
        // A connection keeps the hello that a kept member said before it changed over.
        || !view.topology.former_lineages.is_empty();
    let is_it = |member: &&Member| {
        member.name == hello.name
            && member.store == hello.store
            && member.id != view.me
            && hello.member.is_none_or(|said| said == member.id)
    };
    let member = view.topology.members.iter().find(is_it).filter(|_| may_be);
    member.map_or(Sender::Stranger, |member| Sender::Member(member.id))
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use kvorum_core::base::{Epoch, KeyspaceId};
    use kvorum_core::ring::{Durability, Keyspace, Mode, PartitionState, Topology, View};
    use kvorum_core::version::Resolve;

    /// The first member of [`view`].
    pub fn greeting() -> Greeting {
        Greeting {
            name: "a".into(),
            store: 100,
            certificates: Certificates::default(),
            access: Access::default(),
            process: 1,
            advertised: "a:7381".into(),
            listening: SocketAddr::from(([127, 0, 0, 1], 7381)),
            addresses: Arc::default(),
            reach: Reach::default(),
        }
    }

    /// The view of the first of these members. Their stores count from 100.
    pub fn view(names: &[&str]) -> View {
        let member =
            |(id, name): (u16, &&str)| Member::new(MemberId(id), (*name).into(), u64::from(id) + 100);
        let keyspace = Keyspace {
            id: KeyspaceId(0),
            n: 3,
            r: 2,
            w: 2,
            resolve: Resolve::Lww,
            durability: Durability::Always,
            mode: Mode::Available,
        };
        let state = PartitionState { owners: vec![MemberId(0)], since: Epoch(1), ..Default::default() };
        let members = (0..).zip(names).map(member).collect();
        View::new(Arc::new(Topology::new(7, members, vec![state; 64], vec![keyspace])), MemberId(0))
    }

    #[test]
    fn members_are_known_and_all_others_are_strangers() {
        let (me, view) = (greeting(), view(&["a", "b"]));
        let hello = |lineage, member: Option<u16>, name: &str, store| Hello {
            protocols: Protocols::ALL,
            lineage,
            member: member.map(MemberId),
            name: name.into(),
            store,
        };
        let judge = |hello: Hello| me.judge(&hello, Some(&view));
        assert_eq!(judge(hello(7, Some(1), "b", 101)), Ok(Sender::Member(MemberId(1))));
        assert_eq!(judge(hello(7, Some(1), "b", 999)), Ok(Sender::Stranger));
        assert_eq!(judge(hello(7, Some(9), "z", 109)), Ok(Sender::Stranger));
        assert_eq!(judge(hello(0, None, "c", 102)), Ok(Sender::Stranger));
        assert_eq!(judge(hello(0, None, "b", 101)), Ok(Sender::Member(MemberId(1))));
        assert_eq!(judge(hello(8, Some(1), "b", 999)), Ok(Sender::Stranger));
        assert_eq!(
            judge(hello(8, Some(1), "b", 101)),
            Ok(Sender::Stranger),
            "it may have run `recover --keep`"
        );
        assert_eq!(judge(hello(7, Some(0), "a", 100)), Ok(Sender::Stranger), "a copy of its folder");
        let speaks = |oldest, newest| {
            let protocols = Protocols { oldest, newest };
            judge(Hello { protocols, ..hello(7, Some(1), "b", 101) })
        };
        assert_eq!(speaks(6, 7), Ok(Sender::Member(MemberId(1))), "the release before, before its gate");
        assert_eq!(speaks(7, 7), Ok(Sender::Member(MemberId(1))), "the release before");
        assert_eq!(speaks(8, 9), Ok(Sender::Member(MemberId(1))), "the next release");
        assert!(speaks(5, 6).is_err_and(|said| said.contains("runs an older kvorum")));
        assert!(speaks(98, 99).is_err_and(|said| said.contains("peer protocol 98 to 99")));
        assert_eq!(me.judge(&hello(8, Some(1), "b", 101), None), Ok(Sender::Stranger));
    }
}
