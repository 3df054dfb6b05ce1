//! The commands of the Sentinel port, through which clients of a single Redis find a node that can serve them.
//!
//! The core chooses the master (`kvorum_core::node::choose_master`) among the members that serve and that clients of this node can
//! reach. A node that cannot serve reports no master.
//! A node lists the other Sentinels, and no replicas. Every user that has logged in may ask, whatever its rights.

use super::arguments::{CommandError, err, is, unknown_command};
use super::in_core;
use super::local::{self, REDIS_VERSION};
use super::node::{NodeFacts, Sentinel};
use super::plan::Plan;
use super::session::Session;
use super::table::{Spec, Verb};
use super::{login, pubsub, rights, route};
use crate::host::resp::{Args, Replies};
use crate::shared::member_states::{SentinelPort, is_reachable, others};
use crate::shared::pubsub::{Publication, Topic};
use kvorum_core::base::MemberId;
use kvorum_core::node::{Candidate, choose_master};
use kvorum_core::ring::Member;
use std::net::IpAddr;

/// Most subscriptions of a connection, and the longest name. Sentinel's events are fewer and shorter.
const SUBSCRIPTION_COUNT_MAX: usize = 64;
const CHANNEL_BYTES_MAX: usize = 64;

const HELP: [&str; 11] = [
    "SENTINEL <subcommand> [<arg> [value] [opt] ...]. Subcommands are:",
    "GET-MASTER-ADDR-BY-NAME <name> | MASTER <name> | MASTERS",
    "    Name a node that serves, if this one is ready and reaches a majority.",
    "CKQUORUM <name>",
    "    Say whether it does, or why not.",
    "SENTINELS <name>",
    "    List the Sentinel ports of the other nodes.",
    "REPLICAS <name>",
    "    Return an empty list.",
    "MYID",
    "    Return the id of this node.",
];

/// Plans any command of a connection to the Sentinel port.
#[cold]
pub fn plan(
    spec: Option<&'static Spec>,
    args: Args<'_>,
    session: &mut Session,
    node: &dyn NodeFacts,
    out: &mut Replies<'_>,
) -> Result<Plan, CommandError> {
    use Verb::*;
    // A login would wait for the start of the node, while the client could ask the next one.
    let Some(sentinel) = node.settings().sentinel.as_ref().filter(|_| node.view().is_some()) else {
        return Ok(Plan::AnsweredAndClose);
    };
    if session.login().is_none() && !spec.is_some_and(|spec| spec.has_flag("no_auth")) {
        return Err(rights::not_logged_in());
    }
    if is(args.get(0), "sentinel") && !session.only_listens() {
        return discover(sentinel, args, node, out).map(|()| Plan::Answered);
    }
    let spec = spec.ok_or_else(|| unknown_command(args))?;
    route::check_form(spec, args, session)?;
    let is_about_itself = || ["id", "getname", "setname", "setinfo"].iter().any(|word| is(args.get(1), word));
    match spec.verb {
        // Lettuce asks only the first Sentinel that completes a handshake, and Jedis asks again only when its subscription ends.
        Hello | Ping | Subscribe | PSubscribe if node.why_unavailable().is_some() => {
            Ok(Plan::AnsweredAndClose)
        }
        Hello => login::hello(args, session, node, out),
        Auth => login::auth(args, session, node, out),
        Subscribe | PSubscribe if !has_room(args.from(1), session) => Err(err(format!(
            "not done: a client of the Sentinel port has at most {SUBSCRIPTION_COUNT_MAX} subscriptions of {CHANNEL_BYTES_MAX} bytes"
        ))),
        Subscribe | PSubscribe | Unsubscribe | PUnsubscribe => pubsub::plan(spec, args, session, node, out),
        Ping | Echo => in_core::plan(spec, args, session, node, node.now_us() / 1_000, out),
        Quit => local::run(spec, args, session, node, out).map(Plan::from),
        Client if is_about_itself() => local::run(spec, args, session, node, out).map(Plan::from),
        Role => {
            out.array(2);
            out.bulk(b"sentinel");
            out.array(1);
            out.bulk(sentinel.name.as_bytes());
            Ok(Plan::Answered)
        }
        Info => {
            out.verbatim(&info(sentinel, args.from(1), session, node));
            Ok(Plan::Answered)
        }
        _ => Err(unknown_command(args)),
    }
}

fn has_room(names: Args<'_>, session: &Session) -> bool {
    let count = |topic| session.subscriptions().map_or(0, |all| all.names(topic).len());
    count(Topic::Channel) + count(Topic::Pattern) + names.len() <= SUBSCRIPTION_COUNT_MAX
        && names.iter().all(|name| name.len() <= CHANNEL_BYTES_MAX)
}

/// `SENTINEL`. A node that cannot serve gives each question the answer that sends its clients to their next Sentinel.
fn discover(
    sentinel: &Sentinel,
    args: Args<'_>,
    node: &dyn NodeFacts,
    out: &mut Replies<'_>,
) -> Result<(), CommandError> {
    let given = String::from_utf8_lossy(&args.get(1)[..args.get(1).len().min(128)]);
    let word = given.to_ascii_lowercase();
    let arity = match word.as_str() {
        "masters" | "myid" | "help" => 2,
        "get-master-addr-by-name" | "master" | "replicas" | "slaves" | "sentinels" | "ckquorum" => 3,
        _ if args.len() == 1 => return Err(err("wrong number of arguments for 'sentinel' command")),
        _ => return Err(err(format!("unknown subcommand '{given}'. Try SENTINEL HELP."))),
    };
    if args.len() != arity {
        return Err(err(format!("wrong number of arguments for 'sentinel|{word}' command")));
    }
    let is_known = args.get(2) == sentinel.name.as_bytes();
    let master = node.why_unavailable().map_or_else(|| Ok(sentinel.master(node, true)), Err);
    match (word.as_str(), master) {
        ("help", _) => {
            out.array(HELP.len());
            HELP.iter().for_each(|line| out.simple(line));
        }
        ("myid", _) => out.bulk(run_id(node.settings().store()).as_bytes()),
        ("masters", Ok(Some(master))) => {
            out.array(1);
            describe(sentinel, &master, node, out);
        }
        ("masters", _) => out.array(0),
        ("get-master-addr-by-name", Ok(Some(master))) if is_known => {
            out.array(2);
            host_and_port(&master.address).iter().for_each(|part| out.bulk(part.as_bytes()));
        }
        ("get-master-addr-by-name", _) => out.null_array(),
        _ if !is_known => return Err(err("No such master with that name")),
        ("master" | "ckquorum", Err(why)) => {
            return Err(CommandError {
                code: "NOQUORUM",
                message: format!("ask another node: {why}").into(),
            });
        }
        ("master", Ok(Some(master))) => describe(sentinel, &master, node, out),
        ("ckquorum", Ok(_)) => out.simple("OK this node is ready and reaches a majority"),
        ("sentinels", _) => {
            let others = sentinel.others(node);
            out.array(others.len());
            others.iter().for_each(|other| describe_other(other, out));
        }
        _ => out.array(0),
    }
    Ok(())
}

fn describe(sentinel: &Sentinel, master: &Master, node: &dyn NodeFacts, out: &mut Replies<'_>) {
    let [host, port] = host_and_port(&master.address);
    let (epoch, member_count) =
        node.view().map_or((0, 0), |view| (view.topology.epoch.0, view.topology.members.len()));
    let fields = [
        ["name", &sentinel.name],
        ["ip", host],
        ["port", port],
        ["runid", &run_id(master.store)],
        ["flags", "master"],
        ["role-reported", "master"],
        ["config-epoch", &epoch.to_string()],
        ["num-slaves", "0"],
        ["num-other-sentinels", &sentinel.others(node).len().to_string()],
        ["quorum", &(member_count / 2 + 1).to_string()],
    ];
    encode_fields(&fields, out);
}

fn describe_other(Other { member, port, is_up }: &Other<'_>, out: &mut Replies<'_>) {
    let ([host, port], id) = (host_and_port(&port.address), run_id(member.store));
    let flags = if *is_up { "sentinel" } else { "s_down,sentinel,disconnected" };
    encode_fields(&[["name", &id], ["ip", host], ["port", port], ["runid", &id], ["flags", flags]], out);
}

fn encode_fields(fields: &[[&str; 2]], out: &mut Replies<'_>) {
    out.map(fields.len());
    fields.as_flattened().iter().for_each(|text| out.bulk(text.as_bytes()));
}

fn info(sentinel: &Sentinel, wanted: Args<'_>, session: &Session, node: &dyn NodeFacts) -> String {
    let server = format!(
        "# Server\r\nredis_version:{REDIS_VERSION}\r\nredis_mode:sentinel\r\nrun_id:{}\r\ntcp_port:{}\r\n",
        run_id(node.settings().store()),
        session.info.laddr.port(),
    );
    let master = node.why_unavailable().is_none().then(|| sentinel.master(node, true)).flatten();
    let master = format!(
        "# Sentinel\r\nsentinel_masters:1\r\nmaster0:name={},status={},address={},slaves=0,sentinels={}\r\n",
        sentinel.name,
        if master.is_some() { "ok" } else { "odown" },
        master.as_ref().map_or(&node.settings().listen, |master| &master.address),
        sentinel.others(node).len() + 1,
    );
    let sections = [("server", server), ("sentinel", master)].into_iter();
    let chosen = sections.filter(|(section, _)| local::is_section_wanted(section, wanted));
    chosen.map(|(_, text)| text).collect::<Vec<_>>().join("\r\n")
}

fn run_id(store: u64) -> String {
    format!("{store:040x}")
}

fn host_and_port(address: &str) -> [&str; 2] {
    let (host, port) = address.rsplit_once(':').unwrap_or((address, "0"));
    [host.trim_matches(['[', ']']), port]
}

/// Whether a client of this node can use an address of another member. It cannot if that is the loopback address of another machine.
fn is_usable(address: &str, member: &Member, node: &dyn NodeFacts) -> bool {
    let is_loopback =
        |host: &str| host == "localhost" || host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback());
    let [host, peer, own_peer] =
        [address, &member.peer, &node.settings().peer].map(|it| host_and_port(it)[0]);
    !is_loopback(host) || is_loopback(peer) || peer == own_peer
}

/// The node that clients are sent to.
#[derive(Debug)]
pub struct Master {
    /// Which.
    pub member: MemberId,
    /// Its port for clients.
    pub address: String,
    store: u64,
}

/// The Sentinel port of another member.
struct Other<'a> {
    member: &'a Member,
    port: SentinelPort,
    is_up: bool,
}

impl Sentinel {
    fn is_listed(&self, port: &SentinelPort, member: &Member, node: &dyn NodeFacts) -> bool {
        port.name == self.name && is_usable(&port.address, member, node)
    }

    /// The other Sentinels of this master's name, in the order of their members.
    fn others<'a>(&self, node: &'a dyn NodeFacts) -> Vec<Other<'a>> {
        let other = |(id, port): (_, SentinelPort)| {
            let (view, member) = node.view().and_then(|view| Some((view, view.topology.member(id)?)))?;
            self.is_listed(&port, member, node).then(|| Other { member, port, is_up: is_reachable(view, id) })
        };
        node.settings().members.sentinels().into_iter().filter_map(other).collect()
    }

    /// Chooses the master. `serves` says whether this node could be it.
    pub fn master(&self, node: &dyn NodeFacts, serves: bool) -> Option<Master> {
        let (view, settings) = (node.view()?, node.settings());
        let ports = settings.members.sentinels();
        let candidate = |member: &Member| {
            let port = ports.iter().find(|(id, _)| *id == member.id).map(|(_, port)| port);
            let is_serving = match port {
                Some(port) => port.serves && is_reachable(view, member.id),
                None => view.is_surely_up(member.id) && !member.leaving,
            };
            (is_serving && is_usable(&member.listen, member, node)).then(|| Candidate {
                member: member.id,
                is_sentinel: port.is_some_and(|port| self.is_listed(port, member, node)),
            })
        };
        let own = serves.then_some(Candidate { member: view.me, is_sentinel: true });
        let candidates = others(view).filter_map(candidate).chain(own);
        match choose_master(node.now(), view, node.is_one_server(), candidates)? {
            member if member == view.me => {
                Some(Master { member, address: settings.listen.clone(), store: settings.store() })
            }
            member => view.topology.member(member).map(|it| Master {
                member,
                address: it.listen.clone(),
                store: it.store,
            }),
        }
    }

    /// The event that sends clients from one address to another.
    pub fn switch_event(&self, from: &str, to: &str) -> Publication {
        let [from, to] = [from, to].map(|address| host_and_port(address).join(" "));
        let payload = format!("{} {from} {to}", self.name).into();
        Publication { is_sharded: false, channel: "+switch-master".into(), payload }
    }
}
