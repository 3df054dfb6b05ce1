//! Asks the source when the fields of a hash expire.

use super::connection::{Connection, Reply};
use super::error_reply::Cause;
use super::server::{SKEW_MS_MAX, is_expiring};

/// How a source is asked.
#[derive(Debug, Clone, Copy)]
pub struct FieldExpiry {
    /// False if the source lacks the commands, or says that no field has an expiry.
    pub is_used: bool,
    /// The source has the commands.
    pub is_known: bool,
    /// It tells Unix times by the cluster's clock. Otherwise it tells what time is left.
    is_absolute: bool,
}

impl FieldExpiry {
    pub fn of(connection: &mut Connection, has_cluster_time: bool) -> Result<FieldExpiry, String> {
        connection.push(["HPTTL"]);
        connection.push(["HPEXPIRETIME"]);
        let replies = connection.replies()?;
        let is_absolute = has_cluster_time && replies[1].fails_as(Cause::WrongArity);
        let is_known =
            is_absolute || replies[0].fails_as(Cause::WrongArity) || replies[0].fails_as(Cause::Forbidden);
        Ok(FieldExpiry { is_used: is_known, is_known, is_absolute })
    }
    /// Asks whether any field has an expiry now.
    pub fn refresh(&mut self, connection: &mut Connection) -> Result<(), String> {
        if self.is_known {
            let databases = connection.ask(["INFO", "keyspace"])?;
            let line = databases.line(&format!("db{}", connection.address.database));
            let is_zero = |count| matches!(count, "subexpiry=0" | "keys_with_volatile_items=0");
            self.is_used = !line.is_some_and(|line| line.split(',').any(is_zero));
        }
        Ok(())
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
        let is_near = |(theirs, ours): (&u64, &u64)| {
            (theirs.abs_diff(*ours) <= SKEW_MS_MAX && (*theirs == 0) == (*ours == 0))
                || (is_expiring(*theirs, now_ms) && is_expiring(*ours, now_ms))
        };
        self.ends_in(reply, ours.len(), now_ms).is_ok_and(|theirs| theirs.iter().zip(ours).all(is_near))
    }
}

/// The end in an element of a hash of the cluster, or 0.
pub fn end_of(words: &[&[u8]]) -> u64 {
    words.get(2).and_then(|end| kvorum_core::value::integer(end)).unwrap_or(0) as u64
}
