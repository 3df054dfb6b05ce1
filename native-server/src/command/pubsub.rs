//! `SUBSCRIBE`, `PUBLISH` and their kin. They are the same in every database.
//!
//! `PUBLISH` is a task that asks nothing, so it waits for the commands before it: a subscriber sees what those have written. In a
//! transaction or a script it goes out when that is done.

use super::arguments::{CommandError, arity_of, err, unknown_subcommand};
use super::description::description_for;
use super::{AdminCall, NodeFacts, Plan, Session, Spec, Task, TaskKind, Verb, rights};
use crate::pubsub::{Delivery, NAME_BYTES_MAX, Publication, Subscriptions, Topic};
use crate::resp::{Args, Replies};
use bytes::Bytes;
use kvorum_core::base::{Reader, Writer, glob_matches};
use std::collections::BTreeMap;

/// The first byte of a script's answer that has messages before it. No answer in RESP begins so.
const HAS_PUBLICATIONS: u8 = 0;

/// What `PUBSUB` asks of every member.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Census {
    /// The names that have subscribers and match a pattern.
    Names(Topic, Option<Bytes>),
    /// The number of subscribers of each of these.
    Subscribers(Topic, Vec<Bytes>),
    /// The number of patterns.
    PatternCount,
}

impl Census {
    /// What it is about: a topic, and the only names that matter.
    pub fn subject(&self) -> (Topic, Option<&[Bytes]>) {
        match self {
            Census::Names(topic, _) => (*topic, None),
            Census::Subscribers(topic, names) => (*topic, Some(names)),
            Census::PatternCount => (Topic::Pattern, None),
        }
    }
    /// Answers it, given the number of subscribers of each name.
    pub(super) fn encode(&self, counts: &BTreeMap<Bytes, u64>, out: &mut Replies<'_>) {
        match self {
            Census::Names(_, pattern) => {
                let matches =
                    |name: &&Bytes| pattern.as_ref().is_none_or(|pattern| glob_matches(pattern, name));
                let names: Vec<_> = counts.keys().filter(matches).collect();
                out.array(names.len());
                names.iter().for_each(|name| out.bulk(name));
            }
            Census::Subscribers(_, names) => {
                out.array(2 * names.len());
                for name in names {
                    out.bulk(name);
                    out.integer(counts.get(name).map_or(0, |count| *count as i64));
                }
            }
            Census::PatternCount => out.integer(counts.len() as i64),
        }
    }
}

/// The topic of the names that a command subscribes or publishes to, and those names.
pub fn names_in<'a>(verb: Verb, args: Args<'a>) -> Option<(Topic, impl Iterator<Item = &'a [u8]>)> {
    let (topic, count) = match verb {
        Verb::Subscribe => (Topic::Channel, usize::MAX),
        Verb::PSubscribe => (Topic::Pattern, usize::MAX),
        Verb::SSubscribe => (Topic::Shard, usize::MAX),
        Verb::Publish => (Topic::Channel, 1),
        Verb::SPublish => (Topic::Shard, 1),
        _ => return None,
    };
    Some((topic, args.from(1).iter().take(count)))
}

/// Refuses what a subscriber may not send in RESP2, where it could not tell an answer from a message.
pub fn check_subscribed(spec: &Spec, args: Args<'_>) -> Result<(), CommandError> {
    if matches!(spec.verb, Verb::Ping | Verb::Quit | Verb::Reset) || spec.name.ends_with("subscribe") {
        return Ok(());
    }
    Err(err(format!(
        "Can't execute '{}': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context",
        description_for(spec, args).name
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
    let view = node.view().ok_or_else(rights::no_member)?;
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
        _ => {
            let census = census_of(spec, args)?;
            if view.topology.members.len() > 1 && session.queue.is_none() {
                return Ok(Plan::Wait(Box::new(AdminCall::CountSubscribers(census))));
            }
            let (topic, only) = census.subject();
            census.encode(&node.settings().channels.counts(topic, only).into_iter().collect(), out);
            return Ok(Plan::Answered);
        }
    }
    Ok(Plan::Pushed)
}

fn check_name(name: &[u8]) -> Result<(), CommandError> {
    if name.len() > NAME_BYTES_MAX {
        Err(err("not done: a channel or pattern has at most 65536 bytes"))
    } else {
        Ok(())
    }
}

/// The message of a `PUBLISH` or an `SPUBLISH`.
pub fn publication_of(spec: &Spec, args: Args<'_>) -> Result<Publication, CommandError> {
    check_name(args.get(1))?;
    if args.get(2).len() > crate::resp::Limits::default().bulk_bytes_max as usize {
        return Err(err("not done: a message has at most 16 MiB"));
    }
    let [channel, payload] = [1, 2].map(|at| Bytes::copy_from_slice(args.get(at)));
    Ok(Publication { is_sharded: spec.verb == Verb::SPublish, channel, payload })
}

fn census_of(spec: &Spec, args: Args<'_>) -> Result<Census, CommandError> {
    let word = description_for(spec, args).name.strip_prefix("pubsub|");
    let word = word.ok_or_else(|| unknown_subcommand(spec, args))?;
    let topic = if word.starts_with("shard") { Topic::Shard } else { Topic::Channel };
    let mut names = args.from(2).iter().map(Bytes::copy_from_slice);
    match (word.trim_start_matches("shard"), args.len()) {
        ("channels", 2 | 3) => Ok(Census::Names(topic, names.next())),
        ("numsub", _) => Ok(Census::Subscribers(topic, names.collect())),
        ("numpat", 2) => Ok(Census::PatternCount),
        _ => Err(arity_of(spec, word)),
    }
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
    let address = session.info.address;
    session.change_subscriptions(|subscriptions| {
        let new = || Box::new(Subscriptions::new(node.settings().channels.clone(), address));
        let subscriptions = subscriptions.get_or_insert_with(new);
        if !subscriptions.has_room(topic, names.clone()) {
            return Err(err("not done: the subscriptions of this node take half of its --memory"));
        }
        for name in names {
            subscriptions.add(topic, name);
            confirm(spec, topic, Some(name), Some(subscriptions), out);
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
            confirm(spec, topic, Some(name), subscriptions.as_deref(), out);
        }
        if names.is_empty() {
            confirm(spec, topic, None, subscriptions.as_deref(), out);
        }
    });
}

/// Says how many subscriptions there are now. As in Redis, sharded channels are counted apart.
fn confirm(
    spec: &Spec,
    topic: Topic,
    name: Option<&[u8]>,
    all: Option<&Subscriptions>,
    out: &mut Replies<'_>,
) {
    let count = |topic| all.map_or(0, |all| all.names(topic).len() as i64);
    out.push(3);
    out.bulk(spec.name.as_bytes());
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

/// Appends a message.
pub fn encode_delivery(delivery: &Delivery, out: &mut Replies<'_>) {
    let Publication { is_sharded, channel, payload } = delivery.publication();
    out.push(3 + usize::from(delivery.pattern.is_some()));
    match &delivery.pattern {
        Some(pattern) => [&b"pmessage"[..], pattern].into_iter().for_each(|word| out.bulk(word)),
        None => out.bulk(if *is_sharded { b"smessage" } else { b"message" }),
    }
    out.bulk(channel);
    out.value(payload);
}

/// The answer to a `PUBLISH` that has had so many receivers.
pub fn encoded_count(count: u64) -> Vec<u8> {
    format!(":{count}\r\n").into_bytes()
}

/// Begins the answer of a script with its messages. They travel with it to the client's node. On the wire: add, never change.
pub fn begin_answer(publications: &[Publication], bytes: &mut Vec<u8>) {
    if !publications.is_empty() {
        let w = &mut Writer(bytes);
        w.u8(HAS_PUBLICATIONS);
        w.varint(publications.len() as u64);
        publications.iter().for_each(|publication| publication.encode(w));
    }
}

/// Takes those messages off the answer of a script.
pub fn take_publications(answer: &mut Bytes) -> Vec<Publication> {
    let [HAS_PUBLICATIONS, rest @ ..] = &answer[..] else { return Vec::new() };
    let r = &mut Reader::new(rest);
    let publications = (0..r.count(3).unwrap_or(0)).map_while(|_| Publication::decode(r).ok()).collect();
    *answer = answer.slice(1 + r.offset()..);
    publications
}
