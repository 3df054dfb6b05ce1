//! The messages of pub/sub in commands, in answers, and on their way from a script to its client's node.

use super::arguments::{CommandError, err};
use super::table::{Spec, Verb};
use crate::pubsub::{Delivery, NAME_BYTES_MAX, Publication, Topic};
use crate::resp::{Args, Replies};
use bytes::Bytes;
use kvorum_core::base::{Reader, Writer};

/// The first byte of a script's answer that has messages before it. No answer in RESP begins so.
const HAS_PUBLICATIONS: u8 = 0;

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

/// Refuses the name of a channel or a pattern if it is too long.
pub fn check_name(name: &[u8]) -> Result<(), CommandError> {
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
