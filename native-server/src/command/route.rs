//! Checks that a client may send a command, and hands it to the module that plans it.

use super::arguments::{
    CommandError, call_of, err, is, no_member, unknown_command, unknown_subcommand, wrong_arity,
};
use super::description::unsupported;
use super::messages::names_in;
use super::node::NodeFacts;
use super::plan::Plan;
use super::scope::caller_of;
use super::session::Session;
use super::table::{Spec, Verb};
use super::{acl, eval, function, in_core, local, login, notifications, pubsub, rights, tracking};
use crate::host::resp::{Args, Replies};
use crate::shared::pubsub::Topic;
use kvorum_core::command::{AllKeys, route, route_all_keys};

/// Refuses a command that is unknown, that has the wrong number of arguments, or that this client may not send now. It
/// redirects a client of Redis Cluster that has to ask another node.
#[inline]
pub fn admit(
    spec: Option<&'static Spec>,
    args: Args<'_>,
    session: &mut Session,
    node: &dyn NodeFacts,
) -> Result<&'static Spec, CommandError> {
    let spec = check(spec, args, session, node)?;
    if session.cluster.is_some() {
        let keys = spec.description_for(args.get(1)).keys_in(args).unwrap_or_default();
        let channels = names_in(spec.verb, args).filter(|(topic, _)| *topic == Topic::Shard);
        let keys =
            keys.iter().map(|(at, _)| args.get(*at)).chain(channels.into_iter().flat_map(|(_, names)| names));
        session.admit((spec.verb, args), keys, node.view().map(|view| &**view))?;
    }
    Ok(spec)
}

/// The part of [`admit`] that is repeated at `EXEC`.
#[inline]
pub fn check(
    spec: Option<&'static Spec>,
    args: Args<'_>,
    session: &mut Session,
    node: &dyn NodeFacts,
) -> Result<&'static Spec, CommandError> {
    let spec = spec.ok_or_else(|| unknown(args, session))?;
    if session.is_restricted() {
        rights::check(spec, args, session, node)?;
    }
    // The users are in force before this thread has its first view, which tells the kinds of the databases.
    if node.view().is_none() && !spec.description_for(args.get(1)).is_keyless() {
        return Err(no_member());
    }
    check_form(spec, args, session).map(|()| spec)
}

/// The part of [`admit`] that is the same for all users.
#[inline]
pub fn check_form(spec: &Spec, args: Args<'_>, session: &Session) -> Result<(), CommandError> {
    if !spec.takes(args.len()) {
        return Err(wrong_arity(spec.name));
    }
    if session.only_listens() {
        pubsub::check_subscribed(spec, args)?;
    }
    Ok(())
}

/// Whether this begins a line of an HTTP request that could carry commands. A web page can have a browser send one to this
/// port, and its body would run as inline commands; as in Redis, either word ends the connection before it comes to that.
pub fn is_http(word: &[u8]) -> bool {
    is(word, "post") || is(word, "host:")
}

#[cold]
fn unknown(args: Args<'_>, session: &Session) -> CommandError {
    if session.login().is_none() {
        return rights::not_logged_in();
    }
    unsupported(args.get(0)).map_or_else(|| unknown_command(args), err)
}

/// Plans a command that was admitted, other than `MULTI` and its kin.
#[inline]
pub fn plan(
    spec: &'static Spec,
    args: Args<'_>,
    session: &mut Session,
    node: &dyn NodeFacts,
    now_ms: u64,
    out: &mut Replies<'_>,
) -> Result<Plan, CommandError> {
    match call_of(spec, args)? {
        Some(call) => route(call, true, caller_of(session, node, now_ms)).map(Plan::from),
        None => plan_own(spec, args, session, node, now_ms, out),
    }
}

/// Whether a `CLUSTER` asks for the keys of a slot, with the right number of arguments.
fn is_about_slot(spec: &Spec, args: Args<'_>) -> bool {
    let command = spec.description_for(args.get(1));
    command.name.ends_with("keysinslot") && command.takes(args.len())
}

/// A command whose code is in the server.
fn plan_own(
    spec: &'static Spec,
    args: Args<'_>,
    session: &mut Session,
    node: &dyn NodeFacts,
    now_ms: u64,
    out: &mut Replies<'_>,
) -> Result<Plan, CommandError> {
    match spec.verb {
        Verb::Cluster | Verb::ReadOnly | Verb::ReadWrite | Verb::Asking
            if node.is_standalone() && session.cluster.is_none() =>
        {
            Err(err("This instance has cluster support disabled"))
        }
        Verb::Cluster
        | Verb::Client
        | Verb::Config
        | Verb::Command
        | Verb::Object
        | Verb::Memory
        | Verb::SlowLog
        | Verb::Latency
        | Verb::Module
        | Verb::Acl
        | Verb::PubSub
        | Verb::Script
        | Verb::Function
        | Verb::XGroup
        | Verb::XInfo
            if is(args.get(1), "help") =>
        {
            local::help(spec, args, out).map(Plan::from)
        }
        Verb::Object | Verb::Memory | Verb::XGroup | Verb::XInfo => Err(unknown_subcommand(spec, args)),
        Verb::Scan
        | Verb::Keys
        | Verb::RandomKey
        | Verb::DbSize
        | Verb::FlushDb
        | Verb::FlushAll
        | Verb::KvExplain
        | Verb::Select
        | Verb::Wait
        | Verb::WaitAof
        | Verb::Ping
        | Verb::Echo => in_core::plan(spec, args, session, node, now_ms, out),
        Verb::Cluster if is_about_slot(spec, args) => {
            let view = node.view().map(|view| &**view);
            route_all_keys(AllKeys::InSlot, args, caller_of(session, node, now_ms), view).map(Plan::from)
        }
        Verb::Eval | Verb::EvalSha | Verb::EvalRo | Verb::EvalShaRo | Verb::Script => {
            eval::plan(spec, args, session, node, now_ms, out)
        }
        Verb::FCall | Verb::FCallRo => eval::plan_function(spec, args, session, node, now_ms),
        Verb::Function => function::plan(spec, args, session, node, out),
        Verb::Publish
        | Verb::SPublish
        | Verb::Subscribe
        | Verb::PSubscribe
        | Verb::SSubscribe
        | Verb::Unsubscribe
        | Verb::PUnsubscribe
        | Verb::SUnsubscribe
        | Verb::PubSub => pubsub::plan(spec, args, session, node, out),
        Verb::Client if tracking::is_subcommand(args.get(1)) => {
            tracking::plan(spec, args, session, node, out)
        }
        Verb::Config if is(args.get(1), "set") => notifications::configure(spec, args, session, node, out),
        Verb::Auth => login::auth(args, session, node, out),
        Verb::Hello => login::hello(args, session, node, out),
        Verb::Acl => acl::plan(spec, args, session, node, out),
        _ => local::run(spec, args, session, node, out).map(Plan::from),
    }
}
