//! Asks the source when the fields of a hash expire.

use super::connection::{Connection, Reply};
use super::source::SKEW_MS_MAX;

/// How a source is asked.
#[derive(Debug, Clone, Copy)]
pub struct FieldExpiry {
    /// False if the source lacks the commands, or says that no field has an expiry.
    pub is_used: bool,
    /// It tells Unix times by the cluster's clock. Otherwise it tells what time is left.
    is_absolute: bool,
}

impl FieldExpiry {
    /// `database` is the source's line of `INFO keyspace`, if the user may read that.
    pub fn of(
        connection: &mut Connection,
        database: Option<&str>,
        has_cluster_time: bool,
    ) -> Result<FieldExpiry, String> {
        connection.push(["HPTTL"]);
        connection.push(["HPEXPIRETIME"]);
        let replies = connection.replies()?;
        let says = |at: usize, text| matches!(&replies[at], Reply::Error(why) if why.contains(text));
        let is_zero = |count| matches!(count, "subexpiry=0" | "keys_with_volatile_items=0");
        let has_none = database.is_some_and(|line| line.split(',').any(is_zero));
        let is_absolute = has_cluster_time && says(1, "wrong number");
        let is_known = is_absolute || says(0, "wrong number") || says(0, "NOPERM");
        Ok(FieldExpiry { is_used: is_known && !has_none, is_absolute })
    }
    /// Pushes the command about the fields of these elements.
    pub fn request(self, connection: &mut Connection, key: &[u8], elements: &[Vec<&[u8]>]) {
        let (command, count) =
            (if self.is_absolute { "HPEXPIRETIME" } else { "HPTTL" }, elements.len().to_string());
        let head = [command.as_bytes(), key, b"FIELDS", count.as_bytes()];
        connection.push(head.into_iter().chain(elements.iter().map(|words| words[0])));
    }
    /// Reads its reply about `count` fields, which came at `now_ms`: their ends by the cluster's clock, and 0 for never.
    pub fn ends_in(self, reply: &Reply, count: usize, now_ms: u64) -> Result<Vec<u64>, String> {
        let end_of = |item: &Reply| match *item {
            Reply::Integer(-1) => Some(0),
            // The field has gone since it was read, so it gets an end that is long over.
            Reply::Integer(..0) => Some(1),
            Reply::Integer(ms) => Some(ms as u64 + if self.is_absolute { 0 } else { now_ms }),
            _ => None,
        };
        let ends: Option<Vec<u64>> = reply.items().iter().map(end_of).collect();
        ends.filter(|ends| ends.len() == count)
            .ok_or_else(|| format!("the expiry of its fields is unknown: {}", reply.refusal()))
    }
    /// Whether its reply has about these ends.
    pub fn agrees(self, reply: &Reply, ours: &[u64], now_ms: u64) -> bool {
        let is_near = |(theirs, ours): (&u64, &u64)| theirs.abs_diff(*ours) <= SKEW_MS_MAX;
        self.ends_in(reply, ours.len(), now_ms).is_ok_and(|theirs| theirs.iter().zip(ours).all(is_near))
    }
}

/// The end in an element of a hash of the cluster, or 0.
pub fn end_of(words: &[&[u8]]) -> u64 {
    words.get(2).and_then(|end| kvorum_core::value::integer(end)).unwrap_or(0) as u64
}
