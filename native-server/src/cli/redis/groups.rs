//! Reads the consumer groups of a stream of the source as the rows that `/bulk` takes, and compares the cluster's rows with the source.
//!
//! Since Redis 8.8, `XNACK` releases a pending entry: it then has no consumer, and can be claimed at once. Here each pending entry has
//! one. So a *stand-in*, the consumer with the empty name, gets such entries, as if they were delivered at time 0.

use super::connection::{Connection, Reply};
use super::elements::id_after;
use crate::api::collection::Page;
use crate::api::elements::Elements;
use crate::cli::loading::Target;
use kvorum_core::base::checksum;
use std::collections::{HashMap, HashSet};

/// Rows of a part.
const ROW_COUNT_MAX: usize = 1_024;

type Row = Vec<Vec<u8>>;

fn number_of(reply: Option<&Reply>) -> Option<i64> {
    if let Reply::Integer(number) = reply? { Some(*number) } else { None }
}

/// A text or a number as a word of a row. What the source does not know is -1.
fn word_of(reply: Option<&Reply>) -> Vec<u8> {
    match reply {
        Some(Reply::Text(text)) => text.to_vec(),
        other => number_of(other).unwrap_or(-1).to_string().into(),
    }
}

fn group_row(group: &Reply) -> Row {
    let fields = ["name", "last-delivered-id", "entries-read", "consumers", "pending"];
    std::iter::once("group".into()).chain(fields.map(|name| word_of(group.field(name)))).collect()
}

/// The same with one consumer more.
fn with_stand_in(group: &Reply) -> Row {
    let mut row = group_row(group);
    row[4] = number_of(group.field("consumers")).unwrap_or(0).saturating_add(1).to_string().into();
    row
}

/// From the reply to `XINFO STREAM`. Redis before 7.0 counts no removed entries.
fn counters_row(info: &Reply) -> Row {
    let [added, length, groups] =
        ["entries-added", "length", "groups"].map(|name| number_of(info.field(name)));
    let removed = added.zip(length).map_or(0, |(added, length)| added.wrapping_sub(length));
    let deleted = info.field("max-deleted-entry-id").map_or(&b"0-0"[..], Reply::text);
    vec![
        "counters".into(),
        removed.to_string().into(),
        deleted.into(),
        groups.unwrap_or(0).to_string().into(),
    ]
}

fn elements_of(rows: &[Row]) -> Elements {
    let mut elements = Elements::default();
    for row in rows {
        row.iter().for_each(|word| elements.push_word(word));
        elements.end_element();
    }
    elements
}

/// The row for the last part of a stream, from the reply to `XINFO STREAM`.
pub fn counters(info: &Reply) -> Elements {
    elements_of(&[counters_row(info)])
}

/// Adds the number of groups to a reply to `XINFO STREAM` that lacks it, as that of Kvrocks does.
pub fn with_count(connection: &mut Connection, key: &[u8], info: Reply) -> Result<Reply, String> {
    if info.items().is_empty() || info.field("groups").is_some() {
        return Ok(info);
    }
    let count = connection.ask([b"XINFO", &b"GROUPS"[..], key])?.items().len();
    Ok(Reply::Array([info.items(), &[Reply::Text("groups".into()), Reply::Integer(count as i64)]].concat()))
}

/// A checksum of all that can change in a stream without an invalidation, from the reply to `XINFO STREAM`. `None` if it has groups.
pub fn fingerprint(info: &Reply) -> Option<u64> {
    let words = [counters_row(info), vec![word_of(info.field("last-generated-id"))]].concat();
    (number_of(info.field("groups")) == Some(0)).then(|| checksum(&words.join(&b' ')))
}

/// Whether a group of the source has released entries, and no consumer with the name of their stand-in.
fn needs_stand_in(connection: &mut Connection, key: &[u8], group: &[u8]) -> Result<bool, String> {
    let consumers = connection.ask([b"XINFO", &b"CONSUMERS"[..], key, group])?;
    let owned_count: i64 = consumers.items().iter().filter_map(|it| number_of(it.field("pending"))).sum();
    let pending_count = number_of(connection.ask([b"XPENDING", key, group])?.items().first());
    Ok(pending_count > Some(owned_count)
        && consumers.items().iter().all(|it| !word_of(it.field("name")).is_empty()))
}

/// Hands the rows of all groups to `write`, a part at a time. The inner error says what was not copied, and the inner value whether
/// any entry was a released one.
pub fn copy(
    connection: &mut Connection,
    target: &Target,
    key: &[u8],
    write: &mut dyn FnMut(Elements) -> Result<(), String>,
) -> Result<Result<bool, String>, String> {
    let (mut lacks, mut has_released) = (Ok(()), false);
    let mut list = |words: &[&[u8]]| {
        connection.ask(words.iter().copied()).map(|reply| match reply {
            Reply::Array(items) => items,
            other => {
                lacks =
                    Err(format!("not all of the stream's consumer groups were copied: {}", other.refusal()));
                Vec::new()
            }
        })
    };
    // Idle times are kept, so the two clocks need not agree.
    let time_before = |idle: Option<&Reply>| match number_of(idle) {
        Some(idle_ms @ 0..) => target.now_ms().saturating_sub(idle_ms as u64).to_string().into_bytes(),
        _ => "-1".into(),
    };
    for group in list(&[b"XINFO", b"GROUPS", key])? {
        let (name, mut rows) = (word_of(group.field("name")), vec![group_row(&group)]);
        for it in list(&[b"XINFO", b"CONSUMERS", key, &name])? {
            let [seen, active] =
                [it.field("idle"), it.field("inactive").or(it.field("idle"))].map(time_before);
            rows.push(vec!["consumer".into(), name.clone(), word_of(it.field("name")), seen, active]);
        }
        let (mut cursor, count) = (Some("-".to_owned()), ROW_COUNT_MAX.to_string());
        while let Some(from) = cursor {
            let page = list(&[b"XPENDING", key, &name, from.as_bytes(), b"+", count.as_bytes()])?;
            for items in page.iter().map(Reply::items) {
                let [id, consumer, count] = [0, 1, 3].map(|at| word_of(items.get(at)));
                has_released |= consumer.is_empty() && number_of(items.get(2)) == Some(-1);
                rows.push(vec![
                    "pending".into(),
                    name.clone(),
                    id,
                    consumer,
                    time_before(items.get(2)),
                    count,
                ]);
            }
            cursor = rows.last().filter(|_| page.len() == ROW_COUNT_MAX).and_then(|last| id_after(&last[2]));
            std::mem::take(&mut rows).chunks(ROW_COUNT_MAX).try_for_each(|some| write(elements_of(some)))?;
        }
    }
    Ok(lacks.map(|()| has_released))
}

/// What the source should say of some rows of the cluster. Times are not compared. The rows hold counts, so the source can have no others.
pub enum Check {
    Counters(Row),
    Groups(Vec<Row>),
    /// Of those rows, only the last ids that were delivered.
    Delivered(Vec<Row>),
    Consumers(Vec<Row>),
    Pending(Vec<Row>),
}

impl Check {
    /// Those of a page of a stream, each with its command and the arguments behind the key.
    pub fn all_of(page: &Page) -> Vec<(&'static str, Row, Check)> {
        let rows: Vec<Row> = page.groups.iter().map(|words| words.map(Vec::from).collect()).collect();
        let (mut checks, mut counters) = (Vec::new(), counters_row(&Reply::Nil));
        let is_run = |one: &Row, next: &Row| {
            one.len() == next.len()
                && one.len() > 1
                && one[0] == next[0]
                && (one[0] == b"group" || one[1] == next[1])
        };
        for run in rows.chunk_by(is_run) {
            match run[0].iter().map(Vec::as_slice).collect::<Vec<_>>()[..] {
                [b"group", _, ..] => checks.push(("XINFO GROUPS", Vec::new(), Check::Groups(run.into()))),
                [b"consumer", group, _, _, _] => {
                    checks.push(("XINFO CONSUMERS", vec![group.into()], Check::Consumers(run.into())))
                }
                [b"pending", group, first, _, _, _] => {
                    let rest = vec![group.into(), first.into(), "+".into(), run.len().to_string().into()];
                    checks.push(("XPENDING", rest, Check::Pending(run.into())));
                }
                _ => counters.clone_from(&run[0]),
            }
        }
        checks.extend(page.cursor.is_none().then_some((
            "XINFO STREAM",
            Vec::new(),
            Check::Counters(counters),
        )));
        checks
    }
    /// What is left of it if the cluster may lack the later rows of the stream.
    pub fn for_part(self) -> Option<Check> {
        match self {
            Check::Counters(_) => None,
            Check::Groups(rows) => Some(Check::Delivered(rows)),
            other => Some(other),
        }
    }
    /// Whether the reply about this key fits, and what is said otherwise. It may ask the source for more.
    pub fn judge(
        &self,
        connection: &mut Connection,
        key: &[u8],
        reply: &Reply,
    ) -> Result<(bool, &'static str), String> {
        let items = reply.items().iter();
        Ok(match self {
            Check::Counters(ours) => match counters_row(&with_count(connection, key, reply.clone())?) {
                theirs if theirs.last() != ours.last() => (false, "the consumer groups differ"),
                theirs => (theirs == *ours, "the counters of removed entries differ"),
            },
            Check::Groups(ours) => {
                let theirs: HashMap<_, _> = items.map(|it| (word_of(it.field("name")), it)).collect();
                let mut is_equal = true;
                for row in ours {
                    is_equal = is_equal
                        && match theirs.get(&row[1]) {
                            Some(group) if group_row(group) == *row => true,
                            Some(group) if with_stand_in(group) == *row => {
                                needs_stand_in(connection, key, &row[1])?
                            }
                            _ => false,
                        };
                }
                (is_equal, "the consumer groups differ")
            }
            Check::Delivered(ours) => {
                let theirs: HashSet<Row> = items.map(|it| group_row(it)[..3].to_vec()).collect();
                (ours.iter().all(|row| theirs.contains(&row[..3])), "the consumer groups differ")
            }
            Check::Consumers(ours) => {
                let theirs: HashSet<_> = items.map(|it| word_of(it.field("name"))).collect();
                let is_equal = match ours.iter().filter(|row| !theirs.contains(&row[2])).collect::<Vec<_>>()[..]
                {
                    [] => true,
                    [row] if row[2].is_empty() => needs_stand_in(connection, key, &row[1])?,
                    _ => false,
                };
                (is_equal, "the consumers differ")
            }
            Check::Pending(ours) => {
                let theirs = items.map(|it| [0, 1, 3].map(|at| word_of(it.items().get(at))));
                (
                    theirs.eq(ours.iter().map(|row| [2, 3, 5].map(|at| row[at].clone()))),
                    "the pending entries differ",
                )
            }
        })
    }
}
