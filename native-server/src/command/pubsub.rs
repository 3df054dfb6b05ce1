//! `SUBSCRIBE`, `PUBLISH` and their kin. They are the same in every database.
//!
//! `PUBLISH` is a task that asks nothing, so it waits for the commands before it: a subscriber sees what those have written. In a
//! transaction or a script it goes out when that is done.

use super::admin_call::AdminCall;
use super::arguments::{CommandError, err, no_member};
use super::census::Census;
use super::messages::{check_name, publication_of};
use super::node::NodeFacts;
use super::notifications;
use super::plan::Plan;
use super::session::Session;
use super::table::{Spec, Verb};
use crate::host::resp::{Args, Replies};
use crate::shared::pubsub::{NAME_BYTES_MAX, Subscriptions, Topic};
use bytes::Bytes;
use kvorum_core::command::matching;
use kvorum_core::command::{Role, Task, TaskKind, encode_response};

/// Refuses what a subscriber may not send in RESP2, where it could not tell an answer from a message.
pub fn check_subscribed(spec: &Spec, args: Args<'_>) -> Result<(), CommandError> {
    if matches!(spec.verb, Verb::Ping | Verb::Quit | Verb::Reset) || spec.name.ends_with("subscribe") {
        return Ok(());
    }
    Err(err(format!(
        "Can't execute '{}': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context",
        spec.description_for(args.get(1)).name
    )))
}

/// Plans a command of pub/sub. It has the right number of arguments.
pub fn plan(
    spec: &Spec,
    args: Args<'_>,
    session: &mut Session,
    node: &dyn NodeFacts,
    out: &mut Replies<'_>,
) -> Result<Plan, CommandError> {
    let view = node.view().ok_or_else(no_member)?;
    let is_in_exec = session.subscriptions().is_some_and(Subscriptions::is_undecided);
    if !session.is_sentinel()
        && let Some(wait) = notifications::prepare(spec, args, node)?
    {
        return if is_in_exec { Err(err("the node has stopped following changes")) } else { Ok(wait) };
    }
    match spec.verb {
        Verb::Publish | Verb::SPublish => {
            return Ok(Plan::Run(Box::new(Task::new(TaskKind::Publish(publication_of(spec, args)?)))));
        }
        Verb::Subscribe => subscribe(spec, Topic::Channel, args, session, node, out)?,
        Verb::PSubscribe => subscribe(spec, Topic::Pattern, args, session, node, out)?,
        Verb::SSubscribe => subscribe(spec, Topic::Shard, args, session, node, out)?,
        Verb::Unsubscribe => unsubscribe(spec, Topic::Channel, args, session, out),
        Verb::PUnsubscribe => unsubscribe(spec, Topic::Pattern, args, session, out),
        Verb::SUnsubscribe => unsubscribe(spec, Topic::Shard, args, session, out),
        // Clients of Redis Cluster add up the answers of all masters and replicas.
        _ if let Some(role) = session.role() => {
            let census = Census::parse(spec, args)?;
            let (topic, only) = census.subject();
            let counts = (role == Role::Master).then(|| node.settings().channels.counts(topic, only));
            encode_response(&census.answer(&counts.into_iter().flatten().collect()), out);
            return Ok(Plan::Answered);
        }
        _ => {
            let (census, channels) = (Census::parse(spec, args)?, &node.settings().channels);
            if !channels.remote.is_complete() && !session.multi.is_open() {
                return Ok(Plan::Wait(Box::new(AdminCall::CountSubscribers(census))));
            }
            encode_response(&census.answer(&census.known_counts(channels)), out);
            return Ok(Plan::Answered);
        }
    }
    // The feed may have broken before the names were in the table.
    if !session.is_sentinel() && matches!(notifications::prepare(spec, args, node), Ok(Some(_))) {
        node.kill(&session.info);
    }
    session.awaits_members |= !session.is_sentinel() && view.topology.members.len() > 1;
    Ok(Plan::Pushed)
}

/// An `EXEC` is about to change subscriptions. They hold before its step runs, so that no message falls between the two.
pub fn begin_subscribing(session: &mut Session, node: &dyn NodeFacts) {
    let (address, is_cluster_client) = (session.info.address, session.cluster.is_some());
    let new = || Box::new(Subscriptions::new(node.settings().channels.clone(), address, is_cluster_client));
    session.change_subscriptions(|all| all.get_or_insert_with(new).begin());
}

fn subscribe(
    spec: &Spec,
    topic: Topic,
    args: Args<'_>,
    session: &mut Session,
    node: &dyn NodeFacts,
    out: &mut Replies<'_>,
) -> Result<(), CommandError> {
    let names = args.from(1).iter();
    names.clone().try_for_each(check_name)?;
    if topic == Topic::Pattern && !names.clone().all(|pattern| matching::suits(pattern, NAME_BYTES_MAX)) {
        return Err(err("not done: a pattern with ?, [ or \\ has at most 256 bytes from its first * on"));
    }
    let (address, is_cluster_client) = (session.info.address, session.cluster.is_some());
    let sentinel = node.settings().sentinel.as_ref().filter(|_| session.is_sentinel());
    let channels = sentinel.map_or(&node.settings().channels, |sentinel| &sentinel.channels);
    session.change_subscriptions(|subscriptions| {
        let new = || Box::new(Subscriptions::new(channels.clone(), address, is_cluster_client));
        let subscriptions = subscriptions.get_or_insert_with(new);
        if !subscriptions.has_room(topic, names.clone()) {
            return Err(err("not done: the subscriptions of this node take half of its --memory"));
        }
        for name in names {
            subscriptions.add(topic, name);
            confirm(spec.name, topic, Some(name), Some(subscriptions), out);
        }
        Ok(())
    })
}

fn unsubscribe(spec: &Spec, topic: Topic, args: Args<'_>, session: &mut Session, out: &mut Replies<'_>) {
    session.change_subscriptions(|subscriptions| {
        let names: Vec<Bytes> = match args.len() {
            1 => subscriptions.iter().flat_map(|all| all.names(topic)).cloned().collect(),
            _ => args.from(1).iter().map(Bytes::copy_from_slice).collect(),
        };
        for name in &names {
            subscriptions.iter_mut().for_each(|all| all.remove(topic, name));
            confirm(spec.name, topic, Some(name), subscriptions.as_deref(), out);
        }
        if names.is_empty() {
            confirm(spec.name, topic, None, subscriptions.as_deref(), out);
        }
    });
}

/// Ends the subscription of a shard channel that has moved to another node, and tells the client as Redis does.
pub fn leave_shard_channel(name: &[u8], session: &mut Session, out: &mut Replies<'_>) {
    session.change_subscriptions(|subscriptions| {
        subscriptions.iter_mut().for_each(|all| all.remove(Topic::Shard, name));
        confirm("sunsubscribe", Topic::Shard, Some(name), subscriptions.as_deref(), out);
    });
}

/// Says how many subscriptions there are now. As in Redis, sharded channels are counted apart.
fn confirm(
    command: &str,
    topic: Topic,
    name: Option<&[u8]>,
    all: Option<&Subscriptions>,
    out: &mut Replies<'_>,
) {
    let count = |topic| all.map_or(0, |all| all.names(topic).len() as i64);
    out.push(3);
    out.bulk(command.as_bytes());
    match name {
        Some(name) => out.bulk(name),
        None => out.null(),
    }
    out.integer(if topic == Topic::Shard {
        count(topic)
    } else {
        count(Topic::Channel) + count(Topic::Pattern)
    });
}
