//! `CLUSTER` and its subcommands, as the ordinary port answers them. A member is shown as the master of the slots for
//! which it should be asked first, and as a replica of its other ones. The ids by which clients and tools know nodes are
//! made here too.

use crate::command::arguments::{CommandError, arity_of, err, unknown_subcommand};
use crate::command::node::NodeFacts;
use crate::command::session::Session;
use crate::command::table::Spec;
use crate::host::resp::{Args, Replies};
use kvorum_core::base::MemberId;
use kvorum_core::node::Coverage;
use kvorum_core::ring::{Liveness, Member, PartitionState, SLOT_COUNT, View, slot_of};
use std::fmt::Write;
use std::net::SocketAddr;
use std::sync::Arc;

/// Consecutive slots with the same live owners, the one to ask first in front.
struct Range {
    from: u16,
    to: u16,
    owners: Vec<MemberId>,
}

/// The slots that a list of owners holds.
type Group = (Vec<MemberId>, Vec<(u16, u16)>);

/// `CLUSTER` and its kin: the ring as clients of Redis Cluster read it. Every owner answers every request, so the
/// order only says whom to ask first.
pub fn cluster(
    spec: &'static Spec,
    args: Args<'_>,
    session: &Session,
    node: &dyn NodeFacts,
    out: &mut Replies<'_>,
) -> Result<(), CommandError> {
    let word = args.get(1).to_ascii_lowercase();
    if let (b"keyslot", 3) = (word.as_slice(), args.len()) {
        out.integer(i64::from(slot_of(args.get(2)).0));
        return Ok(());
    }
    let view = node.view().ok_or(CommandError {
        code: "CLUSTERDOWN",
        message: "not done: this node is not a member of a cluster yet".into(),
    })?;
    let reached = session.info.laddr;
    let is_plain = node.settings().listen_plain.is_some_and(|plain| {
        plain.port() == reached.port() && (plain.ip().is_unspecified() || plain.ip() == reached.ip())
    });
    let (whole, view) = (view, if is_plain { &alone_at(view, reached) } else { &**view });
    match (word.as_slice(), args.len()) {
        (b"info", 2) => {
            let members = &view.topology.members;
            let live_count = members.iter().filter(|member| is_live(view, member.id)).count();
            out.verbatim(&info(whole, members.len(), live_count))
        }
        (b"myid", 2) => out.bulk(node_id(view, view.me).as_bytes()),
        (b"myshardid", 2) => out.bulk(node_id(view, view.me).as_bytes()),
        (b"nodes", 2) => out.verbatim(&nodes(view)),
        (b"slots", 2) if session.info.is_of_library("redis-py") => {
            slots(with_masters_first(ranges(view)), view, out)
        }
        (b"slots", 2) => slots(ranges(view), view, out),
        (b"shards", 2) => shards(view, out),
        (b"links", 2) => out.array(0),
        (b"replicas" | b"slaves", 3) => {
            let lines = replicas(view, member_of(view, args.get(2))?);
            out.array(lines.len());
            lines.iter().for_each(|line| out.bulk(line.as_bytes()));
        }
        (b"count-failure-reports", 3) => out.integer(0),
        (
            b"keyslot" | b"info" | b"myid" | b"nodes" | b"slots" | b"shards" | b"countkeysinslot"
            | b"getkeysinslot",
            _,
        ) => {
            return Err(arity_of(spec, &String::from_utf8_lossy(&word)));
        }
        (
            b"meet" | b"forget" | b"failover" | b"addslots" | b"delslots" | b"setslot" | b"reset"
            | b"replicate",
            _,
        ) => {
            return Err(err("Kvorum manages the topology itself: to add a node, start it with --join"));
        }
        _ => return Err(unknown_subcommand(spec, args)),
    }
    Ok(())
}

/// The cluster for a client at `--listen-plain`: this node alone, with all slots. The addresses that members tell each other
/// need TLS, and any node answers any key.
fn alone_at(view: &View, address: SocketAddr) -> View {
    let mut view = view.clone();
    let topology = Arc::make_mut(&mut view.topology);
    topology.members.retain(|member| member.id == view.me);
    let listen = crate::host::stream::canonical(address).to_string();
    topology.members.iter_mut().for_each(|member| member.listen.clone_from(&listen));
    topology.partitions.iter_mut().for_each(|partition| partition.owners = [view.me].into_iter().collect());
    view
}

/// The bits of a lineage that are random; the others follow from them in clusters founded since ids begin with their member.
const RANDOM_BITS: u64 = (1 << 48) - 1;

/// The lineage of a new cluster. It shows by itself that node ids of this cluster begin with their member's part: tools show
/// the first eight digits. Those of older clusters stay as they are, for programs may have kept them.
pub fn new_lineage(random: u64) -> u64 {
    // 0 stands for no cluster.
    let random = (random & RANDOM_BITS).max(1);
    random | (random.wrapping_mul(0x9e37_79b9_7f4a_7c15) & !RANDOM_BITS)
}

/// Forty hexadecimal digits, as clients expect them.
fn node_id(view: &View, member: MemberId) -> String {
    id_of(view, member.0.into())
}

/// The id of a member, or of something else whose number is above those of all members.
pub(super) fn id_of(view: &View, number: u32) -> String {
    let lineage = view.topology.lineage;
    if new_lineage(lineage) != lineage {
        return format!("{lineage:016x}{number:024x}");
    }
    // An odd factor keeps members apart.
    let first = (lineage as u32) ^ (number + 1).wrapping_mul(0x9e37_79b1);
    format!("{first:08x}{lineage:016x}{number:016x}")
}

/// The member of that id.
fn member_of(view: &View, id: &[u8]) -> Result<MemberId, CommandError> {
    let mut ids = view.topology.members.iter().map(|member| member.id);
    ids.find(|member| node_id(view, *member).as_bytes() == id).ok_or_else(|| unknown_node(id))
}

pub(super) fn unknown_node(id: &[u8]) -> CommandError {
    err(format!("Unknown node {}", String::from_utf8_lossy(&id[..id.len().min(128)])))
}

fn is_live(view: &View, id: MemberId) -> bool {
    view.liveness_of(id) != Liveness::Down && view.topology.member(id).is_some_and(|member| !member.refilling)
}

/// Live owners in order; all of them when none seems to live, so that a client has whom to ask.
fn owners_of(view: &View, partition: &PartitionState) -> Vec<MemberId> {
    let live: Vec<_> = partition.owners.iter().copied().filter(|id| is_live(view, *id)).collect();
    if live.is_empty() { partition.owners.clone() } else { live }
}

fn ranges(view: &View) -> Vec<Range> {
    let partitions = &view.topology.partitions;
    let width = SLOT_COUNT / view.topology.partition_count().max(1);
    let mut ranges: Vec<Range> = Vec::new();
    for (index, partition) in partitions.iter().enumerate() {
        let owners = owners_of(view, partition);
        let from = index as u16 * width;
        let to = from + (width - 1);
        match ranges.last_mut() {
            Some(last) if last.owners == owners => last.to = to,
            _ => ranges.push(Range { from, to, owners }),
        }
    }
    ranges
}

pub(super) fn host_port(address: &str) -> (&str, u16) {
    let (host, port) = address.rsplit_once(':').unwrap_or((address, "0"));
    (host.trim_start_matches('[').trim_end_matches(']'), port.parse().unwrap_or(0))
}

/// `CLUSTER INFO` of a port that shows so many nodes, and so many masters that serve.
pub(super) fn info(view: &View, node_count: usize, master_count: usize) -> String {
    let (topology, Coverage { served_count, is_ok }) = (&view.topology, Coverage::of(view));
    let mut text = String::new();
    let mut line = |name: &str, value: &dyn std::fmt::Display| {
        let _ = write!(text, "{name}:{value}\r\n");
    };
    line("cluster_state", &if is_ok { "ok" } else { "fail" });
    line("cluster_slots_assigned", &SLOT_COUNT);
    line("cluster_slots_ok", &served_count);
    line("cluster_slots_pfail", &0);
    line("cluster_slots_fail", &(SLOT_COUNT - served_count));
    line("cluster_known_nodes", &node_count);
    line("cluster_size", &master_count);
    line("cluster_current_epoch", &topology.epoch.0);
    line("cluster_my_epoch", &topology.epoch.0);
    text
}

/// A line of `CLUSTER NODES`, without slots: a member as master, or as replica of another one.
fn node_line(view: &View, member: &Member, of: Option<MemberId>) -> String {
    let (host, port) = host_port(&member.listen);
    let bus = host_port(&member.peer).1;
    let me = if member.id == view.me { "myself," } else { "" };
    let role = if of.is_some() { "slave" } else { "master" };
    let down = if is_live(view, member.id) { "" } else { ",fail" };
    let state = if is_live(view, member.id) { "connected" } else { "disconnected" };
    let master = of.map_or("-".into(), |master| node_id(view, master));
    let (id, epoch) = (node_id(view, member.id), view.topology.epoch.0);
    format!("{id} {host}:{port}@{bus} {me}{role}{down} {master} 0 0 {epoch} {state}")
}

/// Who else owns slots for which `master` is to be asked first.
fn replicas(view: &View, master: MemberId) -> Vec<String> {
    let ranges = ranges(view);
    let led = || ranges.iter().filter(|range| range.owners.first() == Some(&master));
    let members = view.topology.members.iter();
    let others =
        members.filter(|member| member.id != master && led().any(|range| range.owners.contains(&member.id)));
    others.map(|member| node_line(view, member, Some(master))).collect()
}

fn nodes(view: &View) -> String {
    let ranges = ranges(view);
    let mut text = String::new();
    for member in &view.topology.members {
        text.push_str(&node_line(view, member, None));
        for range in ranges.iter().filter(|range| range.owners.first() == Some(&member.id)) {
            if range.from == range.to {
                let _ = write!(text, " {}", range.from);
            } else {
                let _ = write!(text, " {}-{}", range.from, range.to);
            }
        }
        text.push('\n');
    }
    text
}

fn members<'a>(view: &'a View, ids: &'a [MemberId]) -> impl Iterator<Item = &'a Member> {
    ids.iter().filter_map(|id| view.topology.member(*id))
}

/// For redis-py: for each member, a range that it leads comes first and names nobody else. It takes a member for what it is named
/// first, and loads scripts only where it knows a master.
fn with_masters_first(ranges: Vec<Range>) -> Vec<Range> {
    let (mut first, mut rest) = (Vec::<Range>::new(), Vec::new());
    for mut range in ranges {
        if first.iter().all(|known| known.owners.first() != range.owners.first()) {
            range.owners.truncate(1);
        }
        if range.owners.len() == 1 { first.push(range) } else { rest.push(range) }
    }
    first.extend(rest);
    first
}

fn slots(ranges: Vec<Range>, view: &View, out: &mut Replies<'_>) {
    out.array(ranges.len());
    for range in &ranges {
        let owners: Vec<_> = members(view, &range.owners).collect();
        out.array(2 + owners.len());
        out.integer(i64::from(range.from));
        out.integer(i64::from(range.to));
        for member in owners {
            let (host, port) = host_port(&member.listen);
            out.array(4);
            out.bulk(host.as_bytes());
            out.integer(i64::from(port));
            out.bulk(node_id(view, member.id).as_bytes());
            out.array(0);
        }
    }
}

fn shards(view: &View, out: &mut Replies<'_>) {
    let mut groups: Vec<Group> = Vec::new();
    for range in ranges(view) {
        let slots = (range.from, range.to);
        match groups.iter_mut().find(|(owners, _)| *owners == range.owners) {
            Some((_, group)) => group.push(slots),
            None => groups.push((range.owners, vec![slots])),
        }
    }
    out.array(groups.len());
    for (owners, slots) in &groups {
        out.map(2);
        out.bulk(b"slots");
        out.array(slots.len() * 2);
        for (from, to) in slots {
            out.integer(i64::from(*from));
            out.integer(i64::from(*to));
        }
        out.bulk(b"nodes");
        let members: Vec<_> = members(view, owners).collect();
        out.array(members.len());
        for (index, member) in members.into_iter().enumerate() {
            let (host, port) = host_port(&member.listen);
            out.map(7);
            out.bulk(b"id");
            out.bulk(node_id(view, member.id).as_bytes());
            out.bulk(b"port");
            out.integer(i64::from(port));
            out.bulk(b"ip");
            out.bulk(host.as_bytes());
            out.bulk(b"endpoint");
            out.bulk(host.as_bytes());
            out.bulk(b"role");
            out.bulk(if index == 0 { b"master" } else { b"replica" });
            out.bulk(b"replication-offset");
            out.integer(0);
            out.bulk(b"health");
            out.bulk(b"online");
        }
    }
}
