//! The questions of `PUBSUB` and their answers, for clients and for scripts.

use super::arguments::{CommandError, arity_of, unknown_subcommand};
use super::table::Spec;
use crate::host::resp::Args;
use crate::shared::pubsub::{Channels, Topic};
use bytes::Bytes;
use kvorum_core::command::matching::{Matching, TOO_COSTLY};
use kvorum_core::value::{Item, Response};
use std::collections::BTreeMap;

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
    pub(super) fn parse(spec: &Spec, args: Args<'_>) -> Result<Census, CommandError> {
        let word = spec.description_for(args.get(1)).name.strip_prefix("pubsub|");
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

    /// What it is about: a topic, and the only names that matter.
    pub fn subject(&self) -> (Topic, Option<&[Bytes]>) {
        match self {
            Census::Names(topic, _) => (*topic, None),
            Census::Subscribers(topic, names) => (*topic, Some(names)),
            Census::PatternCount => (Topic::Pattern, None),
        }
    }

    /// The counts that this node has without asking anybody.
    pub(super) fn known_counts(&self, channels: &Channels) -> BTreeMap<Bytes, u64> {
        let (topic, only) = self.subject();
        channels.cluster_counts(topic, only)
    }

    /// Answers it, given the number of subscribers of each name.
    pub(super) fn answer(&self, counts: &BTreeMap<Bytes, u64>) -> Response {
        let items: Vec<Item<'_>> = match self {
            Census::Names(_, pattern) => {
                let pattern = pattern.as_deref().unwrap_or(b"*");
                let Ok(names) = Matching::default().filter(pattern, counts.keys(), |name| name) else {
                    return Response::error(&format!("ERR {TOO_COSTLY}"));
                };
                names.into_iter().map(|name| Item::Bulk(name)).collect()
            }
            Census::Subscribers(_, names) => {
                let count_of = |name| Item::Integer(counts.get(name).map_or(0, |count| *count as i64));
                names.iter().flat_map(|name| [Item::Bulk(name), count_of(name)]).collect()
            }
            Census::PatternCount => return Response::Integer(counts.len() as i64),
        };
        Response::of(&[&[Item::Array(items.len() as u32)], &items[..]].concat())
    }
}
