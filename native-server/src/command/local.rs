//! Commands that a thread answers by itself, without a shard: about the connection, the node and the cluster. The long
//! ones have files of their own in `local/`.

mod client;
mod cluster;
mod cluster_port;
mod config;
mod describe;
mod help;
mod info;
mod server_info;

pub(super) use client::{client_name, list_clients};
pub use cluster::new_lineage;
pub(super) use info::is_section_wanted;
pub(super) use server_info::REDIS_VERSION;
pub use server_info::ServerInfo;

use super::arguments::{CommandError, arity_of, err, is, unknown_subcommand};
use super::node::NodeFacts;
use super::session::Session;
use super::table::{Spec, Verb};
use super::time;
use crate::host::resp::{Args, Protocol, Replies};

/// Whether a connection goes on after an answer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Next {
    /// The client may go on asking.
    GoOn,
    /// It closes when the answer is written.
    Close,
}

/// Answers `HELP` of a command.
pub fn help(spec: &Spec, args: Args<'_>, out: &mut Replies<'_>) -> Result<Next, CommandError> {
    if args.len() > 2 {
        return Err(arity_of(spec, "help"));
    }
    let lines = help::lines_of(spec.verb);
    let name = spec.name.to_ascii_uppercase();
    out.array(lines.len() + 3);
    out.simple(&format!("{name} <subcommand> [<arg> [value] [opt] ...]. Subcommands are:"));
    lines.iter().for_each(|line| out.simple(line));
    out.simple("HELP");
    out.simple("    Prints this help.");
    Ok(Next::GoOn)
}

/// Answers a command that needs no shard.
pub fn run(
    spec: &'static Spec,
    args: Args<'_>,
    session: &mut Session,
    node: &dyn NodeFacts,
    out: &mut Replies<'_>,
) -> Result<Next, CommandError> {
    match spec.verb {
        Verb::Quit => {
            out.ok();
            return Ok(Next::Close);
        }
        Verb::Reset => {
            let cluster = session.cluster.take();
            *session = Session::new(session.info.clone(), node.settings().access.anonymous());
            session.cluster = cluster;
            session.info.set_name(String::new());
            session.info.set_keyspace(session.keyspace);
            session.info.set_protocol(Protocol::V2);
            out.simple("RESET");
        }
        Verb::ReadOnly | Verb::ReadWrite | Verb::Asking => out.ok(),
        Verb::Time => {
            out.array(2);
            time::of_node(node.now_us()).iter().for_each(|number| out.bulk(number.as_bytes()));
        }
        Verb::Role if let Some(role) = session.role() => cluster_port::role(role, node.settings(), out),
        Verb::Role => {
            out.array(3);
            out.bulk(b"master");
            out.integer(0);
            out.array(0);
        }
        Verb::Client => return client::client(spec, args, session, node, out),
        Verb::Config => config::config(spec, args, session, node, out)?,
        Verb::SlowLog => node.settings().slow_log.answer(spec, args, out)?,
        Verb::Latency | Verb::Module => {
            let word = if spec.verb == Verb::Latency { "latest" } else { "list" };
            if !is(args.get(1), word) {
                return Err(unknown_subcommand(spec, args));
            }
            if args.len() > 2 {
                return Err(arity_of(spec, word));
            }
            out.array(0);
        }
        Verb::Monitor => {
            session.monitor.get_or_insert_with(|| node.settings().monitors.add(&session.info).into());
            out.ok();
        }
        Verb::Info => out.verbatim(&info::info(args.from(1), session, node)),
        Verb::Command => describe::command(spec, args, session.cluster.is_some(), out)?,
        Verb::Cluster if let Some(role) = session.role() => {
            cluster_port::cluster(spec, args, (session, role), node, out)?
        }
        Verb::Cluster => cluster::cluster(spec, args, session, node, out)?,
        _ => return Err(err("internal error: the command is not implemented")),
    }
    Ok(Next::GoOn)
}
