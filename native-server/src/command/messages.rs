//! The messages of pub/sub in commands and in answers.

use super::arguments::{CommandError, err};
use super::table::{Spec, Verb};
use crate::host::resp::{Args, Replies};
use crate::shared::pubsub::{Delivery, NAME_BYTES_MAX, Publication, Topic};
use bytes::Bytes;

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
    if args.get(2).len() > crate::host::resp::Limits::default().bulk_bytes_max as usize {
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
