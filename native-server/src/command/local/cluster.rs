//! `CLUSTER` and its subcommands, as the ordinary port answers them. There each node answers `SCAN`, `DBSIZE` and their kin for the whole
//! cluster, and a cluster client adds up all masters. So one member is shown as the master of all slots, and the others as its replicas.
//! The ids by which clients and tools know nodes are made here too.

use crate::command::arguments::{CommandError, arity_of, err, unknown_subcommand};
use crate::command::node::NodeFacts;
use crate::command::session::Session;
use crate::command::table::Spec;
use crate::host::resp::{Args, Replies};
use kvorum_core::base::{MemberId, Now};
use kvorum_core::command::not_done;
use kvorum_core::node::{Candidate, Coverage, choose_master};
use kvorum_core::ring::{Liveness, Member, SLOT_COUNT, View, slot_of};
use std::fmt::Write;
use std::net::SocketAddr;
use std::sync::Arc;

/// `CLUSTER` and its kin. Every member answers every request, so the master only says whom to ask first.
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
    let no_member = || not_done("CLUSTERDOWN", "this node is not a member of a cluster yet");
    let view = node.view().ok_or_else(no_member)?;
    let reached = session.info.laddr;
    let is_plain = node.settings().listen_plain.is_some_and(|plain| {
        plain.port() == reached.port() && (plain.ip().is_unspecified() || plain.ip() == reached.ip())
    });
    let (whole, view) = (view, if is_plain { &alone_at(view, reached) } else { &**view });
    let master = master_of(view, node.now()).ok_or_else(no_member)?;
    let replicas = || view.topology.members.iter().filter(|member| member.id != master.id);
    let serving = || {
        [master].into_iter().chain(replicas().filter(|member| is_live(view, member.id))).collect::<Vec<_>>()
    };
    match (word.as_slice(), args.len()) {
        (b"info", 2) => out.verbatim(&info(whole, view.topology.members.len(), 1)),
        (b"myid", 2) => out.bulk(node_id(view, view.me).as_bytes()),
        (b"myshardid", 2) => out.bulk(node_id(view, master.id).as_bytes()),
        (b"nodes", 2) => out.verbatim(
            &view.topology.members.iter().map(|it| node_line(view, it, master.id) + "\n").collect::<String>(),
        ),
        (b"slots", 2) => slots(&serving(), view, out),
        (b"shards", 2) => shards(&serving(), view, out),
        (b"links", 2) => out.array(0),
        (b"replicas" | b"slaves", 3) => {
            if member_of(view, args.get(2))? != master.id {
                return Err(err("The specified node is not a master"));
            }
            out.array(replicas().count());
            replicas().for_each(|member| out.bulk(node_line(view, member, master.id).as_bytes()));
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

/// The member that is shown as the master. Nodes that see the same members name the same one.
fn master_of(view: &View, now: Now) -> Option<&Member> {
    let members = &view.topology.members;
    let serves = |member: &&Member| is_live(view, member.id) && !member.leaving;
    let candidates =
        members.iter().filter(serves).map(|member| Candidate { member: member.id, is_sentinel: false });
    view.topology.member(choose_master(now, view, true, candidates).unwrap_or(view.me))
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

/// A line of `CLUSTER NODES`.
fn node_line(view: &View, member: &Member, master: MemberId) -> String {
    let (host, port) = host_port(&member.listen);
    let bus = host_port(&member.peer).1;
    let me = if member.id == view.me { "myself," } else { "" };
    let (role, of, slots) = match member.id == master {
        true => ("master", "-".into(), format!(" 0-{}", SLOT_COUNT - 1)),
        false => ("slave", node_id(view, master), String::new()),
    };
    let (down, state) = if is_live(view, member.id) { ("", "connected") } else { (",fail", "disconnected") };
    let (id, epoch) = (node_id(view, member.id), view.topology.epoch.0);
    format!("{id} {host}:{port}@{bus} {me}{role}{down} {of} 0 0 {epoch} {state}{slots}")
}

/// `CLUSTER SLOTS`. The first member is the master.
fn slots(members: &[&Member], view: &View, out: &mut Replies<'_>) {
    out.array(1);
    out.array(2 + members.len());
    out.integer(0);
    out.integer(i64::from(SLOT_COUNT - 1));
    for member in members {
        let (host, port) = host_port(&member.listen);
        out.array(4);
        out.bulk(host.as_bytes());
        out.integer(i64::from(port));
        out.bulk(node_id(view, member.id).as_bytes());
        out.array(0);
    }
}

/// The same for `CLUSTER SHARDS`.
fn shards(members: &[&Member], view: &View, out: &mut Replies<'_>) {
    out.array(1);
    out.map(2);
    out.bulk(b"slots");
    out.array(2);
    out.integer(0);
    out.integer(i64::from(SLOT_COUNT - 1));
    out.bulk(b"nodes");
    out.array(members.len());
    for (index, member) in members.iter().enumerate() {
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
