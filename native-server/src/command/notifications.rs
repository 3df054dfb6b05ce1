//! The commands about keyspace notifications: setting their classes, and subscribing to their channels.

use super::admin_call::AdminCall;
use super::arguments::{CommandError, err, is};
use super::local;
use super::messages::names_in;
use super::node::NodeFacts;
use super::plan::Plan;
use super::scope::is_strong;
use super::session::Session;
use super::table::Spec;
use crate::host::resp::{Args, OwnedArgs, Replies};
use crate::shared::feed::event_classes;
use kvorum_core::base::KeyspaceId;
use kvorum_core::ring::Mode;
use kvorum_core::value::EventClasses;

fn not_strong(keyspace: KeyspaceId) -> CommandError {
    err(format!(
        "not done: database {} is available, and only strong databases have keyspace notifications; `kvorum keyspace list` shows those",
        keyspace.0
    ))
}

/// `CONFIG SET`. The classes of events hold for the whole cluster, so a change of them goes to the vote.
pub fn configure(
    spec: &'static Spec,
    args: Args<'_>,
    session: &mut Session,
    node: &dyn NodeFacts,
    out: &mut Replies<'_>,
) -> Result<Plan, CommandError> {
    let at = (3..args.len()).step_by(2).find(|at| is(args.get(at - 1), "notify-keyspace-events"));
    let classes = at.and_then(|at| EventClasses::parse(args.get(at)));
    if classes.is_some_and(EventClasses::is_on) && node.view().is_some() && !is_strong(session, node) {
        return Err(not_strong(session.keyspace));
    }
    // The present value waits too, for this node may lag, or an earlier attempt may have ended in doubt.
    let Some(classes) = classes.filter(|_| node.view().is_some()) else {
        return local::run(spec, args, session, node, out).map(Plan::from);
    };
    local::run(spec, args, session, node, &mut Replies::new(&mut Vec::new(), session.protocol))?;
    Ok(Plan::Wait(Box::new(AdminCall::SetKeyspaceEvents(classes))))
}

/// What a subscription has to wait for, if it may get events and the node does not follow changes yet.
pub fn prepare(spec: &Spec, args: Args<'_>, node: &dyn NodeFacts) -> Result<Option<Plan>, CommandError> {
    let view =
        node.view().filter(|view| spec.name.ends_with("subscribe") && event_classes(Some(view)).is_on());
    let Some((view, (topic, names))) = view.zip(names_in(spec.verb, args)) else { return Ok(None) };
    let mut waits = false;
    for name in names.filter(|name| topic.demand(name).is_some()) {
        let keyspace = database_in(name).and_then(|id| view.topology.keyspace(id));
        if let Some(keyspace) = keyspace.filter(|keyspace| keyspace.mode != Mode::Strong) {
            return Err(not_strong(keyspace.id));
        }
        waits = !node.settings().has_feed();
    }
    Ok(waits.then(|| Plan::Wait(Box::new(AdminCall::AwaitFeed(OwnedArgs::of(args))))))
}

/// The database that a channel of events names.
fn database_in(name: &[u8]) -> Option<KeyspaceId> {
    let number = name
        .strip_prefix(b"__key")?
        .split(|byte| *byte == b'_')
        .next()?
        .split(|byte| *byte == b'@')
        .nth(1)?;
    std::str::from_utf8(number).ok()?.parse().ok().map(KeyspaceId)
}
