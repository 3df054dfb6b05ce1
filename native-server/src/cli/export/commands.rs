//! Writes keys as the commands that make them in a Redis, for `redis-cli --pipe`.
//!
//! No command makes a pending entry whose stream entry is deleted. So such an entry is added as a *placeholder*,
//! claimed, and deleted again.

use crate::api::collection::Page;
use crate::api::entry::Entry;
use crate::cli::redis::{id_in, id_text, write_command};
use kvorum_core::base::checksum;
use kvorum_core::value::Kind;
use std::collections::{BTreeSet, HashSet};
use std::io::{self, Write};

/// The pending ids of one stream that are kept in memory, in about 64 MB.
pub const PENDING_COUNT_MAX: usize = 2_000_000;
/// Elements of one `RPUSH`. A page may have a whole list.
const PUSHED_COUNT_MAX: usize = 4_096;
/// Redis holds the entries that a group has read below those that were added, so that number is set last.
const ADDED_MAX: &[u8] = b"9223372036854775807";

type Id = u128;

fn unreadable() -> io::Error {
    io::Error::other("the node's answer has an element that cannot be read")
}

pub fn write_string(out: &mut dyn Write, Entry { key, value, expires_at_ms, .. }: &Entry) -> io::Result<()> {
    match expires_at_ms {
        0 => write_command(out, [&b"SET"[..], key, value]),
        at => write_command(out, [&b"SET"[..], key, value, b"PXAT", at.to_string().as_bytes()]),
    }
}

/// The ids of a stream that are pending in any group.
#[derive(Default)]
pub struct PendingIds {
    ids: BTreeSet<Id>,
    /// There were more than [`PENDING_COUNT_MAX`].
    pub has_overflowed: bool,
}

impl PendingIds {
    pub fn add(&mut self, page: &Page) {
        for mut row in page.groups.iter() {
            if let (Some(b"pending"), Some(id)) = (row.next(), row.nth(1).and_then(id_in)) {
                self.has_overflowed |= self.ids.len() >= PENDING_COUNT_MAX;
                self.ids.extend((!self.has_overflowed).then_some(id));
            }
        }
    }
}

/// Writes one collection, page by page.
pub struct Collection<'a> {
    out: &'a mut dyn Write,
    key: &'a [u8],
    kind: Kind,
    expires_at_ms: Option<u64>,
    stream: Stream,
}

/// What is left to do for a stream.
#[derive(Default)]
struct Stream {
    /// Those behind the last entry that was written.
    pending: BTreeSet<Id>,
    /// Placeholders behind an entry. The others are trimmed, which leaves the greatest deleted id as it is.
    placeholders: Vec<Id>,
    entry_count: u64,
    has_all_entries: bool,
    last_id: String,
    /// Checksums of the names of the groups that were made.
    groups: HashSet<u64>,
    removed_count: u64,
    deleted_id: Option<Vec<u8>>,
}

impl<'a> Collection<'a> {
    /// Replaces the key.
    pub fn begin(
        out: &'a mut dyn Write,
        entry: &'a Entry,
        pending: PendingIds,
    ) -> io::Result<Collection<'a>> {
        write_command(out, [&b"DEL"[..], &entry.key])?;
        let stream = Stream { pending: pending.ids, ..Stream::default() };
        Ok(Collection { out, key: &entry.key, kind: entry.kind, expires_at_ms: None, stream })
    }

    /// `name` may have two words.
    fn command(&mut self, name: &str, arguments: &[&[u8]]) -> io::Result<()> {
        let words = name.split(' ').map(str::as_bytes).chain([self.key]).chain(arguments.iter().copied());
        write_command(self.out, words)
    }

    pub fn add(&mut self, page: &Page) -> io::Result<()> {
        self.expires_at_ms = page.expires_at_ms;
        let elements: Vec<Vec<&[u8]>> = page.elements.iter().map(Iterator::collect).collect();
        match self.kind {
            Kind::Stream => self.add_to_stream(page, &elements),
            _ if elements.is_empty() => Ok(()),
            Kind::List => {
                elements.chunks(PUSHED_COUNT_MAX).try_for_each(|some| self.command("RPUSH", &some.concat()))
            }
            Kind::Set => self.command("SADD", &elements.concat()),
            Kind::SortedSet => self.command("ZADD", &elements.concat()),
            Kind::Hash => self.add_fields(&elements),
            Kind::String | Kind::Chunked => elements.iter().try_for_each(|words| self.add_run(words)),
        }
    }

    fn add_fields(&mut self, fields: &[Vec<&[u8]>]) -> io::Result<()> {
        self.command(
            "HSET",
            &fields.iter().flat_map(|words| words.iter().take(2).copied()).collect::<Vec<_>>(),
        )?;
        fields.iter().try_for_each(|words| match words[..] {
            [field, _, at] if at != b"0" => self.command("HPEXPIREAT", &[at, b"FIELDS", b"1", field]),
            _ => Ok(()),
        })
    }

    /// The first run of a long string has no bytes, and its offset is the length.
    fn add_run(&mut self, words: &[&[u8]]) -> io::Result<()> {
        let [length, b""] = words else { return self.command("SETRANGE", words) };
        let last = str::from_utf8(length).ok().and_then(|text| text.parse::<u64>().ok()?.checked_sub(1));
        self.command("SETRANGE", &[last.ok_or_else(unreadable)?.to_string().as_bytes(), b"\0"])
    }

    fn add_to_stream(&mut self, page: &Page, entries: &[Vec<&[u8]>]) -> io::Result<()> {
        self.stream.last_id = page.last_id.clone().ok_or_else(unreadable)?;
        for words in entries {
            let id = words.first().and_then(|id| id_in(id)).ok_or_else(unreadable)?;
            self.add_placeholders(Some(id))?;
            self.stream.pending.remove(&id);
            self.command("XADD", words)?;
            self.stream.entry_count += 1;
        }
        page.groups.iter().try_for_each(|row| {
            self.end_entries()?;
            self.add_row(&row.collect::<Vec<_>>())
        })
    }

    /// Adds those that come before an id, or all.
    fn add_placeholders(&mut self, before: Option<Id>) -> io::Result<()> {
        while let Some(id) =
            self.stream.pending.first().copied().filter(|id| before.is_none_or(|end| *id < end))
        {
            self.stream.pending.remove(&id);
            self.stream.placeholders.extend((self.stream.entry_count > 0).then_some(id));
            self.command("XADD", &[id_text(id).as_bytes(), b"", b""])?;
        }
        Ok(())
    }

    fn end_entries(&mut self) -> io::Result<()> {
        if std::mem::replace(&mut self.stream.has_all_entries, true) {
            return Ok(());
        }
        if self.stream.entry_count == 0 {
            self.command("XGROUP CREATE", &[b"-", b"0", b"MKSTREAM"])?;
            self.command("XGROUP DESTROY", &[b"-"])?;
        }
        // The stream may have been replaced since its pending ids were read.
        let last_id = self.stream.last_id.clone();
        self.stream.pending.retain(|id| Some(*id) <= id_in(last_id.as_bytes()));
        self.add_placeholders(None)?;
        self.command("XSETID", &[last_id.as_bytes(), b"ENTRIESADDED", ADDED_MAX])
    }

    fn add_row(&mut self, row: &[&[u8]]) -> io::Result<()> {
        match *row {
            [b"group", name, delivered, read, ..] if self.stream.groups.insert(checksum(name)) => {
                self.command("XGROUP CREATE", &[name, delivered, b"ENTRIESREAD", read])
            }
            [b"counters", removed, deleted, ..] => {
                let removed = str::from_utf8(removed).ok().and_then(|text| text.parse().ok());
                self.stream.removed_count = removed.ok_or_else(unreadable)?;
                self.stream.deleted_id = Some(deleted.into());
                Ok(())
            }
            // Its group was made during the export.
            [_, group, ..] if !self.stream.groups.contains(&checksum(group)) => Ok(()),
            [b"consumer", group, name, ..] => self.command("XGROUP CREATECONSUMER", &[group, name]),
            [b"pending", group, id, consumer, at, count] => self.command(
                "XCLAIM",
                &[group, consumer, b"0", id, b"TIME", at, b"RETRYCOUNT", count, b"FORCE", b"JUSTID"],
            ),
            _ => Ok(()),
        }
    }

    pub fn finish(mut self) -> io::Result<()> {
        if self.kind == Kind::Stream {
            self.end_entries()?;
            let Stream { placeholders, entry_count, last_id, removed_count, deleted_id, .. } =
                std::mem::take(&mut self.stream);
            placeholders.into_iter().try_for_each(|id| self.command("XDEL", &[id_text(id).as_bytes()]))?;
            self.command("XTRIM", &[b"MAXLEN", entry_count.to_string().as_bytes()])?;
            let (added, deleted) =
                (entry_count.saturating_add(removed_count).to_string(), deleted_id.unwrap_or("0-0".into()));
            self.command(
                "XSETID",
                &[last_id.as_bytes(), b"ENTRIESADDED", added.as_bytes(), b"MAXDELETEDID", &deleted],
            )?;
        }
        self.expires_at_ms.map_or(Ok(()), |at| self.command("PEXPIREAT", &[at.to_string().as_bytes()]))
    }
}
