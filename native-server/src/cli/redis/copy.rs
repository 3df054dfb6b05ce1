//! Copies the keys of one server. It asks for sizes before values, so that neither the source nor this command holds more than a few
//! megabytes of replies.

use super::connection::{Connection, Reply};
use super::elements::{PAGE_BYTES, Pages};
use super::error_reply::Cause;
use super::groups;
use super::large_keys::LARGE_BYTES;
use super::progress::Progress;
use super::server::{Server, is_expiring, kind_named};
use super::unchanged;
use crate::api::collection::runs_of;
use crate::api::entry::Entry;
use crate::cli::exit::complain;
use crate::cli::loading::{Loader, Target, quoted};
use crate::cli::parts::{LastPart, Spool};
use crate::server::{KEY_BYTES_MAX, VALUE_BYTES_MAX};
use bytes::Bytes;
use kvorum_core::value::{Kind, is_oversized};

/// Bytes of values that are asked for at once.
const GROUP_BYTES: usize = 2 << 20;
/// What a word of an element costs beside its bytes.
const WORD_BYTES: usize = 16;

/// A key that is to be read.
struct Found {
    key: Bytes,
    expires_at_ms: u64,
}

/// What `--follow` has to know of the keys of a page.
#[derive(Default)]
pub struct Seen {
    /// Those that the source lacks. If one goes while it is read, the source reports it again.
    pub gone: Vec<Bytes>,
    /// The streams, with their [`groups::fingerprint`].
    pub streams: Vec<(Bytes, Option<u64>)>,
    /// Those of at least [`LARGE_BYTES`].
    pub large: Vec<Bytes>,
}

/// An import under way. An error ends it; a key that cannot be copied is only noted.
pub struct Copy<'a> {
    pub target: &'a Target,
    pub loader: &'a mut Loader,
    pub progress: &'a mut Progress,
    /// The source reports each key that changes, and that is copied again. So a torn copy does no harm.
    pub is_tracked: bool,
}

/// Cuts items with their sizes into groups of about [`GROUP_BYTES`].
fn groups_of<T>(items: Vec<(T, usize)>) -> Vec<Vec<T>> {
    let (mut groups, mut bytes) = (Vec::<Vec<T>>::new(), 0);
    for (item, size) in items {
        bytes += size;
        match groups.last_mut() {
            Some(group) if bytes <= GROUP_BYTES => group.push(item),
            _ => {
                groups.push(vec![item]);
                bytes = size;
            }
        }
    }
    groups
}

/// Reads a string in ranges. The inner error says why it cannot be.
fn read_string(
    connection: &mut Connection,
    Found { key, expires_at_ms }: &Found,
    spool: &mut Spool,
    progress: &mut Progress,
) -> Result<Result<(), String>, String> {
    let length = match connection.ask([b"STRLEN", &key[..]])? {
        Reply::Integer(length) if is_oversized(length as u64) => length as u64,
        // It has been replaced or deleted since it was found.
        _ => {
            return match connection.ask([b"GET", &key[..]])? {
                Reply::Text(value) => {
                    spool.push(0, &Entry::new(key.clone(), Kind::String, value, *expires_at_ms)).map(Ok)
                }
                Reply::Nil => Ok(Ok(())),
                other => Ok(Err(other.refusal())),
            };
        }
    };
    let (mut pages, end) =
        (Pages::new(key.clone(), Kind::Chunked, *expires_at_ms, false), length.to_string());
    let mut entries = pages.entries_of(&[vec![end.as_bytes(), b""]])?;
    for start in (0..length).step_by(GROUP_BYTES) {
        let [from, to] = [start, start + GROUP_BYTES as u64 - 1].map(|at| at.to_string().into_bytes());
        let bytes = match connection.ask([b"GETRANGE", &key[..], &from, &to])? {
            Reply::Text(bytes) => bytes,
            other => return Ok(Err(other.refusal())),
        };
        let runs: Vec<_> = runs_of(start, &bytes).collect();
        let elements: Vec<_> = runs.iter().map(|(offset, run)| vec![offset.as_bytes(), run]).collect();
        entries.extend(pages.entries_of(&elements)?);
        entries.drain(..).try_for_each(|entry| spool.push(0, &entry))?;
        progress.add(0);
    }
    Ok(Ok(()))
}

impl Copy<'_> {
    fn leave_out(&mut self, key: &[u8], reason: &str) {
        self.loader.findings.note(key, reason);
        self.progress.add(1);
    }
    /// These keys of the server.
    pub fn page(&mut self, server: &mut Server, keys: Vec<Bytes>) -> Result<Seen, String> {
        for key in &keys {
            server.connection.push([b"STRLEN", &key[..]]);
            server.connection.push([server.expiry_command(), key]);
        }
        let (replies, now_ms) = (server.connection.replies()?, self.target.now_ms());
        let (mut strings, mut others, mut seen) = (Vec::new(), Vec::new(), Seen::default());
        for (key, replies) in keys.into_iter().zip(replies.as_chunks::<2>().0) {
            if matches!(replies[0], Reply::Integer(length) if length >= LARGE_BYTES as i64) {
                seen.large.push(key.clone());
            }
            match (&replies[0], server.expiry_in(&replies[1], now_ms)) {
                (_, Ok(None)) => seen.gone.extend((key.len() <= KEY_BYTES_MAX as usize).then_some(key)),
                (_, Err(why)) => self.leave_out(&key, &why),
                _ if key.len() > KEY_BYTES_MAX as usize => {
                    self.leave_out(&key, &format!("the key is longer than {} KiB", KEY_BYTES_MAX >> 10));
                }
                (Reply::Integer(length), Ok(Some(expires_at_ms))) if is_oversized(*length as u64) => {
                    match self.oversized_string(server, &Found { key: key.clone(), expires_at_ms })? {
                        Ok(()) => self.progress.add(1),
                        Err(why) => self.leave_out(&key, &why),
                    }
                }
                (Reply::Integer(length), Ok(Some(expires_at_ms))) => {
                    strings.push((Found { key, expires_at_ms }, *length as usize));
                }
                (reply, Ok(Some(expires_at_ms))) if reply.fails_as(Cause::WrongType) => {
                    others.push(Found { key, expires_at_ms });
                }
                (other, _) => self.leave_out(&key, &other.refusal()),
            }
        }
        groups_of(strings).into_iter().try_for_each(|group| self.strings(server, group))?;
        let collections = self.collections_among(server, others)?;
        if collections.iter().any(|(pages, _)| pages.kind == Kind::Hash) {
            server.field_expiry.refresh(&mut server.connection)?;
        }
        for group in groups_of(collections) {
            group.iter().for_each(|pages| _ = pages.request(&mut server.connection));
            for (mut pages, first) in group.into_iter().zip(server.connection.replies()?) {
                let copied = self.collection(server, &mut pages, first, &mut seen);
                let copied = copied.map_err(|why| {
                    format!("{why}, in the middle of the {} {}", pages.kind.name(), quoted(&pages.key))
                })?;
                match copied {
                    Ok(()) => self.progress.add(1),
                    Err(why) => self.leave_out(&pages.key, &why),
                }
            }
        }
        Ok(seen)
    }
    fn strings(&mut self, server: &mut Server, group: Vec<Found>) -> Result<(), String> {
        // MGET would need keys of one slot, and would hide a key that has become a collection.
        group.iter().for_each(|found| server.connection.push([b"GET", &found.key[..]]));
        let mut count = 0;
        for (Found { key, expires_at_ms }, reply) in group.into_iter().zip(server.connection.replies()?) {
            match reply {
                Reply::Text(value) => {
                    count += 1;
                    self.loader.push(Entry::new(key, Kind::String, value, expires_at_ms))?;
                }
                Reply::Nil => {}
                other => self.leave_out(&key, &other.refusal()),
            }
        }
        self.progress.add(count);
        Ok(())
    }

    /// Copies a string that is too long to be read whole, without its runs of zeros. The inner error says why it has not.
    fn oversized_string(
        &mut self,
        server: &mut Server,
        found @ Found { key, .. }: &Found,
    ) -> Result<Result<(), String>, String> {
        let size = VALUE_BYTES_MAX >> 20;
        if self.target.no_collections.is_some() {
            return Ok(Err(format!("the value is larger than {size} MiB")));
        }
        if self.loader.oversized.insert(key.clone()) {
            complain(format!(
                "warning: the string {} has over {size} MiB, so GET cannot read it. GETRANGE and the commands on bits can",
                quoted(key)
            ));
        }
        let mut fill = |connection: &mut Connection, spool: &mut Spool| {
            read_string(connection, found, spool, self.progress)
        };
        let spool = if self.is_tracked {
            let mut spool = Spool::new();
            fill(&mut server.connection, &mut spool)?.map(|()| spool)
        } else {
            unchanged::read(&mut server.connection, key, "string", fill)?
        };
        self.push_spool(server, spool)
    }

    /// Finds out the types of keys that are no strings, and about how large their first pages are.
    fn collections_among(
        &mut self,
        server: &mut Server,
        keys: Vec<Found>,
    ) -> Result<Vec<(Pages, usize)>, String> {
        for Found { key, .. } in &keys {
            server.connection.push([b"TYPE", &key[..]]);
            server.connection.push([b"MEMORY", &b"USAGE"[..], key]);
        }
        let mut collections = Vec::new();
        for (Found { key, expires_at_ms }, replies) in
            keys.into_iter().zip(server.connection.replies()?.as_chunks::<2>().0)
        {
            let bytes = if let Reply::Integer(bytes) = replies[1] { bytes as usize } else { PAGE_BYTES };
            match (&replies[0], kind_named(&replies[0])) {
                (Reply::Text(name), _) if name == "none" => {}
                (Reply::Text(name), None) => {
                    self.leave_out(&key, &format!("Kvorum has no type {}", name.escape_ascii()))
                }
                (other, None) => self.leave_out(&key, &other.refusal()),
                (_, Some(Kind::String)) => self.strings(server, vec![Found { key, expires_at_ms }])?,
                (_, Some(kind)) => match &self.target.no_collections {
                    Some(why) => {
                        let why = why.trim_start_matches("not done: ");
                        self.leave_out(&key, &format!("type {}, but {why} (see --keyspace)", kind.name()));
                    }
                    None if kind == Kind::List
                        && matches!(replies[1], Reply::Integer(_))
                        && bytes <= GROUP_BYTES =>
                    {
                        collections.push((Pages::of_whole_list(key, expires_at_ms), bytes));
                    }
                    None => collections.push((
                        Pages::new(key, kind, expires_at_ms, bytes < PAGE_BYTES),
                        bytes.min(PAGE_BYTES),
                    )),
                },
            }
        }
        Ok(collections)
    }
    /// The ends of the elements of a page, if they are fields that may have any.
    fn field_ends(
        &self,
        server: &mut Server,
        pages: &Pages,
        elements: &[Vec<&[u8]>],
    ) -> Result<Result<Vec<u64>, String>, String> {
        if pages.kind != Kind::Hash || !server.field_expiry.is_used || elements.is_empty() {
            return Ok(Ok(Vec::new()));
        }
        server.field_expiry.request(&mut server.connection, &pages.key, elements);
        let replies = server.connection.replies()?;
        Ok(server.field_expiry.ends_in(&replies[0], elements.len(), self.target.now_ms()))
    }
    /// Writes the part before this one.
    fn push_part(&mut self, last: &mut LastPart, entry: Entry) -> Result<(), String> {
        last.replace(entry, self.target.now_ms()).map_or(Ok(()), |before| self.loader.push(before))
    }
    /// Writes the last part of a value. If it `is_long`, its expiry time is read again. Returns `false` if that shows that the
    /// source has deleted the key.
    fn push_last(&mut self, server: &mut Server, last: LastPart, is_long: bool) -> Result<bool, String> {
        let (Some(mut entry), mut exists) = (last.entry, true) else { return Ok(true) };
        if is_long || last.has_others {
            let reply = server.connection.ask([server.expiry_command(), &entry.key])?;
            let now_ms = self.target.now_ms();
            match server.expiry_in(&reply, now_ms) {
                Ok(Some(expires_at_ms)) => entry.expires_at_ms = expires_at_ms,
                Ok(None) => exists = is_expiring(entry.expires_at_ms, now_ms),
                Err(why) => self.loader.findings.note(&entry.key, &why),
            }
        }
        self.loader.push(entry).map(|()| exists)
    }
    /// Writes a value that was read whole, or passes on why it was not.
    fn push_spool(
        &mut self,
        server: &mut Server,
        spool: Result<Spool, String>,
    ) -> Result<Result<(), String>, String> {
        let spool = match spool {
            Ok(spool) => spool,
            Err(why) => return Ok(Err(why)),
        };
        let mut last = LastPart::default();
        spool.drain(|_, entry| self.push_part(&mut last, entry))?;
        self.push_last(server, last, true).map(|_| Ok(()))
    }
    /// Copies a list that takes several pages, as of one moment.
    fn long_list(&mut self, server: &mut Server, pages: &Pages) -> Result<Result<(), String>, String> {
        let spool = unchanged::read(&mut server.connection, &pages.key, "list", |connection, spool| {
            let mut pages = pages.restarted();
            while pages.request(connection) {
                let replies = connection.replies()?;
                match pages.elements_in(&replies[0]).and_then(|elements| pages.entries_of(&elements)) {
                    Ok(entries) => entries.iter().try_for_each(|entry| spool.push(0, entry))?,
                    Err(why) => return Ok(Err(why)),
                }
            }
            Ok(Ok(()))
        })?;
        self.push_spool(server, spool)
    }
    /// Copies a collection whose first page has come. The inner error says what of it was not copied.
    fn collection(
        &mut self,
        server: &mut Server,
        pages: &mut Pages,
        first: Reply,
        seen: &mut Seen,
    ) -> Result<Result<(), String>, String> {
        let mut last = LastPart::default();
        let copied = self.parts(server, pages, first, seen, &mut last)?;
        // A scan of a key that has gone ends like any other.
        if !self.push_last(server, last, pages.page_count > 1)? && !self.is_tracked && pages.page_count > 1 {
            return Ok(Err("it was deleted while it was read, and the cluster has a part of it".into()));
        }
        Ok(copied)
    }
    /// The same up to its last part.
    fn parts(
        &mut self,
        server: &mut Server,
        pages: &mut Pages,
        first: Reply,
        seen: &mut Seen,
        last: &mut LastPart,
    ) -> Result<Result<(), String>, String> {
        let (mut next, mut lacks, mut has_ends) = (Some(first), Ok(()), false);
        let mut bytes = 0;
        while let Some(reply) = next.take() {
            let mut elements = match pages.elements_in(&reply) {
                Ok(elements) => elements,
                Err(why) => return Ok(Err(why)),
            };
            if pages.kind == Kind::List && pages.has_more() && !self.is_tracked {
                return self.long_list(server, pages);
            }
            bytes += elements.iter().flatten().map(|word| WORD_BYTES + word.len()).sum::<usize>();
            let ends = self.field_ends(server, pages, &elements)?.unwrap_or_else(|why| {
                lacks = Err(format!("the hash was copied, but {why}"));
                Vec::new()
            });
            // Behind a field that expires all have a third word, so that `/bulk` takes their parts even if the key has gone.
            has_ends |= ends.iter().any(|end| *end > 0);
            let ends: Vec<String> = ends.iter().filter(|_| has_ends).map(u64::to_string).collect();
            elements.iter_mut().zip(&ends).for_each(|(words, end)| words.push(end.as_bytes()));
            match pages.entries_of(&elements) {
                Ok(entries) => entries.into_iter().try_for_each(|entry| self.push_part(last, entry))?,
                Err(why) => return Ok(Err(why)),
            }
            if pages.request(&mut server.connection) {
                next = server.connection.replies()?.pop();
            }
            self.progress.add(0);
        }
        seen.large.extend((bytes >= LARGE_BYTES).then(|| pages.key.clone()));
        if pages.kind != Kind::Stream {
            return Ok(lacks);
        }
        let info = server.connection.ask([b"XINFO", &b"STREAM"[..], &pages.key])?;
        let info = groups::with_count(&mut server.connection, &pages.key, info)?;
        seen.streams.push((pages.key.clone(), groups::fingerprint(&info)));
        let Some(last_id) = info.field("last-generated-id") else {
            return Ok(Err(format!("the stream's last id and groups are unknown: {}", info.refusal())));
        };
        let has_released = match info.field("groups") {
            Some(Reply::Integer(1..)) => {
                groups::copy(&mut server.connection, self.target, &pages.key.clone(), &mut |rows| {
                    self.progress.add(0);
                    pages.entry_of_groups(rows).map_or(Ok(()), |entry| self.push_part(last, entry))
                })?
            }
            _ => Ok(false),
        };
        if has_released == Ok(true) && !std::mem::replace(&mut server.has_told_of_released, true) {
            complain(format!(
                "warning: streams such as {} have pending entries that XNACK has released. Here the consumer with the empty name \
                 holds them, and XCLAIM or XAUTOCLAIM can take them at once",
                quoted(&pages.key)
            ));
        }
        pages
            .end_of_stream(last_id.text(), groups::counters(&info))
            .map_or(Ok(()), |entry| self.push_part(last, entry))?;
        Ok(has_released.map(drop))
    }
}
