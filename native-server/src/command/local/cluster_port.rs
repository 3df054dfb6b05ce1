//! `CLUSTER` and `ROLE` at the ports for clients of Redis Cluster. They show each member that has such ports as one shard:
//! a master, and a replica at the port after it. The core's [`SlotMap`] says which slots that has.

use super::cluster::{self, host_port, id_of, info, unknown_node};
use crate::command::arguments::{CommandError, err};
use crate::command::node::{NodeFacts, NodeSettings};
use crate::command::session::Session;
use crate::command::table::Spec;
use crate::host::resp::{Args, Replies};
use kvorum_core::command::Role;
use kvorum_core::ring::{ClusterNode, SLOT_COUNT, SlotMap, View};
use std::fmt::Write;

const ROLES: [Role; 2] = [Role::Master, Role::Replica];

/// Consecutive slots of one master.
#[derive(Clone, Copy)]
struct Range {
    first: u16,
    last: u16,
    /// Its index in [`SlotMap::nodes`].
    node: usize,
}

/// The map as the client of one port sees it.
struct Shards<'a> {
    view: &'a View,
    nodes: &'a [ClusterNode],
    ranges: Vec<Range>,
    role: Role,
}

/// The host and the port of this node's master, as `ROLE` and `INFO` show them.
pub(super) fn master_address(settings: &NodeSettings) -> (&str, u16) {
    host_port(settings.listen_cluster.as_deref().unwrap_or_default())
}

/// `ROLE`. Both ports serve the same data, so no offset lags.
pub fn role(role: Role, settings: &NodeSettings, out: &mut Replies<'_>) {
    let (host, port) = master_address(settings);
    if role == Role::Master {
        out.array(3);
        out.bulk(b"master");
        out.integer(0);
        out.array(1);
        out.array(3);
        [host, &(port + 1).to_string(), "0"].iter().for_each(|word| out.bulk(word.as_bytes()));
    } else {
        out.array(5);
        out.bulk(b"slave");
        out.bulk(host.as_bytes());
        out.integer(port.into());
        out.bulk(b"connected");
        out.integer(0);
    }
}

/// `CLUSTER`. What does not depend on the map is answered as at the ordinary port.
pub fn cluster(
    spec: &'static Spec,
    args: Args<'_>,
    (session, role): (&Session, Role),
    node: &dyn NodeFacts,
    out: &mut Replies<'_>,
) -> Result<(), CommandError> {
    let Some((view, map)) = node.view().and_then(|view| Some((view, view.slot_map.as_ref()?))) else {
        return cluster::cluster(spec, args, session, node, out);
    };
    let shards = || Shards { view, nodes: map.nodes(), ranges: ranges(map), role };
    let own_id = |role| id_of(view, number_of(view.me.0, role));
    match (&args.get(1).to_ascii_lowercase()[..], args.len()) {
        (b"info", 2) => {
            let master_count = shards().by_node().iter().filter(|ranges| !ranges.is_empty()).count();
            out.verbatim(&info(view, ROLES.len() * map.nodes().len(), master_count));
        }
        (b"myid", 2) => out.bulk(own_id(role).as_bytes()),
        (b"myshardid", 2) => out.bulk(own_id(Role::Master).as_bytes()),
        (b"nodes", 2) => out.verbatim(&shards().nodes()),
        (b"slots", 2) => shards().slots(out),
        (b"shards", 2) => shards().shards(node.settings().certificates.is_on(), out),
        (b"replicas" | b"slaves", 3) => shards().replicas(args.get(2), out)?,
        _ => cluster::cluster(spec, args, session, node, out)?,
    }
    Ok(())
}

/// The number from which an id is made. Those of replicas lie above all members.
fn number_of(member: u16, role: Role) -> u32 {
    u32::from(member) | u32::from(role == Role::Replica) << u16::BITS
}

fn address_of(node: &ClusterNode, role: Role) -> (&str, i64) {
    let (host, port) = host_port(&node.address);
    (host, i64::from(port) + i64::from(role == Role::Replica))
}

fn ranges(map: &SlotMap) -> Vec<Range> {
    let (width, mut ranges) = (SLOT_COUNT / map.masters().len() as u16, Vec::<Range>::new());
    for (partition, node) in (0..).zip(map.masters()) {
        let (first, last) = (partition * width, partition * width + (width - 1));
        match ranges.last_mut() {
            Some(range) if range.node == node => range.last = last,
            _ => ranges.push(Range { first, last, node }),
        }
    }
    ranges
}

impl Shards<'_> {
    fn id(&self, node: &ClusterNode, role: Role) -> String {
        id_of(self.view, number_of(node.member.0, role))
    }

    /// The ranges of each node.
    fn by_node(&self) -> Vec<Vec<Range>> {
        let mut by_node = vec![Vec::new(); self.nodes.len()];
        self.ranges.iter().for_each(|range| by_node[range.node].push(*range));
        by_node
    }

    /// A line of `CLUSTER NODES`, without slots.
    fn line(&self, node: &ClusterNode, role: Role) -> String {
        let (host, port) = address_of(node, role);
        let bus = self.view.topology.member(node.member).map_or(0, |member| host_port(&member.peer).1);
        let myself = if (node.member, role) == (self.view.me, self.role) { "myself," } else { "" };
        let (flag, master) = match role {
            Role::Master => ("master", "-".into()),
            Role::Replica => ("slave", self.id(node, Role::Master)),
        };
        let (fail, link) = if node.is_live { ("", "connected") } else { (",fail", "disconnected") };
        let (id, epoch) = (self.id(node, role), self.view.topology.epoch.0);
        format!("{id} {host}:{port}@{bus} {myself}{flag}{fail} {master} 0 0 {epoch} {link}")
    }

    fn nodes(&self) -> String {
        let mut text = String::new();
        for (node, ranges) in self.nodes.iter().zip(self.by_node()) {
            text += &self.line(node, Role::Master);
            for Range { first, last, .. } in ranges {
                let _ =
                    if first == last { write!(text, " {first}") } else { write!(text, " {first}-{last}") };
            }
            let _ = writeln!(text, "\n{}", self.line(node, Role::Replica));
        }
        text
    }

    fn replicas(&self, id: &[u8], out: &mut Replies<'_>) -> Result<(), CommandError> {
        let find = |role| self.nodes.iter().find(|node| self.id(node, role).as_bytes() == id);
        if find(Role::Replica).is_some() {
            return Err(err("The specified node is not a master"));
        }
        let line = self.line(find(Role::Master).ok_or_else(|| unknown_node(id))?, Role::Replica);
        out.array(1);
        out.bulk(line.as_bytes());
        Ok(())
    }

    /// Some clients ask for this at each web request, so the part of each node is encoded only once.
    fn slots(&self, out: &mut Replies<'_>) {
        let protocol = out.protocol();
        let encode = |node| {
            let mut bytes = Vec::new();
            let out = &mut Replies::new(&mut bytes, protocol);
            for role in ROLES {
                let (host, port) = address_of(node, role);
                out.array(4);
                out.bulk(host.as_bytes());
                out.integer(port);
                out.bulk(self.id(node, role).as_bytes());
                out.map(0);
            }
            bytes
        };
        let encoded: Vec<Vec<u8>> = self.nodes.iter().map(encode).collect();
        out.array(self.ranges.len());
        for Range { first, last, node } in &self.ranges {
            out.array(2 + ROLES.len());
            out.integer((*first).into());
            out.integer((*last).into());
            out.raw(&encoded[*node]);
        }
    }

    /// Clients differ in the field from which they take a port with TLS, so both have it then.
    fn shards(&self, has_tls: bool, out: &mut Replies<'_>) {
        out.array(self.nodes.len());
        for (node, ranges) in self.nodes.iter().zip(self.by_node()) {
            out.map(2);
            out.bulk(b"slots");
            out.array(2 * ranges.len());
            ranges
                .iter()
                .flat_map(|range| [range.first, range.last])
                .for_each(|slot| out.integer(slot.into()));
            out.bulk(b"nodes");
            out.array(ROLES.len());
            for role in ROLES {
                let ((host, port), id) = (address_of(node, role), self.id(node, role));
                let numbers = [("port", port), ("replication-offset", 0), ("tls-port", port)];
                let numbers = &numbers[..2 + usize::from(has_tls)];
                let texts = [
                    ("id", &id[..]),
                    ("ip", host),
                    ("endpoint", host),
                    ("role", if role == Role::Master { "master" } else { "replica" }),
                    ("health", if node.is_live { "online" } else { "fail" }),
                ];
                out.map(texts.len() + numbers.len());
                texts.iter().flat_map(|(name, text)| [name, text]).for_each(|word| out.bulk(word.as_bytes()));
                for (name, number) in numbers {
                    out.bulk(name.as_bytes());
                    out.integer(*number);
                }
            }
        }
    }
}
