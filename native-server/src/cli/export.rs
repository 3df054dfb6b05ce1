//! `kvorum export`: writes all keys and values to a JSON-lines or CSV file, or as commands for a Redis.

mod commands;
mod part_file;

use super::client::{Answer, Client, patiently};
use super::exit::{DONE, MISTAKE, NOT_DONE, PARTLY, complain};
use super::libraries;
use super::options::KeysOptions;
use super::redis::write_command;
use crate::api::backup::PacedFile;
use crate::api::collection::{Page, Part, described};
use crate::api::entry::{Entry, read_entries};
use crate::api::status::Status;
use bytes::Bytes;
use clap::Args;
use commands::{Collection, PENDING_COUNT_MAX, PendingIds};
use csv::QuoteStyle;
use indicatif::{ProgressBar, ProgressStyle};
use kvorum_core::node::Code;
use kvorum_core::value::Kind;
use part_file::PartFile;
use serde::Serialize;
use std::io::{BufWriter, Write};
use std::path::PathBuf;

/// When a value ends, in Unix milliseconds.
pub(super) const EXPIRES_COLUMN: &str = "expires_at_ms";

/// With `--for-spreadsheet`, the name of each column ends with this, and each cell begins with [`TEXT_MARK`].
pub(super) const TEXT_SUFFIX: &str = "_text";
/// A spreadsheet takes what begins with it for text, and not for a formula, a number or a date.
pub(super) const TEXT_MARK: char = '\'';
/// A spreadsheet may run a cell that begins with one of these. Some skip blanks first.
const FORMULA_STARTS: [char; 4] = ['=', '+', '-', '@'];

/// A line has about so many bytes of elements, or a single larger one. An import writes each line in one step, whose size is limited.
const PART_BYTES_MAX: usize = 256 << 10;

/// Flags of `kvorum export`.
#[derive(Debug, Args)]
#[command(after_long_help = "\
A .jsonl file contains one object for each key: {\"key\": …, \"value\": …}, with \"expires_at_ms\" (Unix milliseconds) if
the value expires. Bytes that are not UTF-8 text appear as \"key_hex\" and \"value_hex\". A .csv file has the columns key,
value and expires_at_ms, and cannot hold such bytes. `kvorum import FILE --exported` restores the keys.

A hash, list, set, sorted set or stream has \"type\" and \"elements\" in place of \"value\", and takes several objects if it
is large. So has a string of over 16 MiB. A .csv file cannot hold one: the export fails.

A .resp file has the commands that make all keys and function libraries in a Redis: `redis-cli --pipe < FILE.resp`. That needs
Redis 7.0, and 7.4 if fields of hashes expire.

If a key has concurrent values, only the newest is written.

Only one keyspace is exported: 0, or the one given with --keyspace.

Keys and elements that are written or deleted during the export may or may not be included. The file gets its name only
when it is complete.")]
pub struct ExportOptions {
    /// A .jsonl, .csv or .resp file; created or replaced
    file: PathBuf,
    /// Begin each cell of a .csv file with an apostrophe, so that a spreadsheet keeps it as text and runs no formula
    #[arg(long)]
    for_spreadsheet: bool,
    #[command(flatten)]
    at: KeysOptions,
}

enum Target {
    Lines(BufWriter<PacedFile>),
    Csv(Box<Table>),
    Commands(BufWriter<PacedFile>),
}

/// A CSV file that is being written.
struct Table {
    out: csv::Writer<BufWriter<PacedFile>>,
    is_for_spreadsheet: bool,
    /// Cells that a spreadsheet may run.
    formula_count: u64,
}

impl Table {
    fn begin(mut file: BufWriter<PacedFile>, is_for_spreadsheet: bool) -> Table {
        let (suffix, quotes) =
            if is_for_spreadsheet { (TEXT_SUFFIX, QuoteStyle::Always) } else { ("", QuoteStyle::Necessary) };
        // Errors here come again with the first row. Without the byte-order mark, Excel reads a code page.
        if is_for_spreadsheet {
            let _ = file.write_all("\u{feff}".as_bytes());
        }
        let mut out = csv::WriterBuilder::new().quote_style(quotes).from_writer(file);
        let _ = out.write_record(["key", "value", EXPIRES_COLUMN].map(|name| format!("{name}{suffix}")));
        Table { out, is_for_spreadsheet, formula_count: 0 }
    }
    fn write(&mut self, cells: [&str; 3]) -> csv::Result<()> {
        if self.is_for_spreadsheet {
            return self.out.write_record(cells.map(|cell| format!("{TEXT_MARK}{cell}")));
        }
        let is_formula = |cell: &&&str| cell.trim_start().starts_with(FORMULA_STARTS);
        self.formula_count += cells.iter().filter(is_formula).count() as u64;
        self.out.write_record(cells)
    }
}

impl Target {
    fn write(&mut self, entry @ Entry { key, value, expires_at_ms, .. }: &Entry) -> Result<(), String> {
        match self {
            Target::Commands(out) => commands::write_string(out, entry).map_err(|error| error.to_string()),
            Target::Lines(out) => {
                let map = columns_of(&[("key", key), ("value", value)], *expires_at_ms);
                writeln!(out, "{}", serde_json::Value::Object(map)).map_err(|error| error.to_string())
            }
            Target::Csv(table) => {
                let text = |bytes| std::str::from_utf8(bytes).ok();
                let expires = if *expires_at_ms == 0 { String::new() } else { expires_at_ms.to_string() };
                let (Some(key_text), Some(value_text)) = (text(key), text(value)) else {
                    let key = String::from_utf8_lossy(key);
                    return Err(format!("key {key}: the key or its value is not UTF-8; export to .jsonl"));
                };
                table.write([key_text, value_text, &expires]).map_err(|error| error.to_string())
            }
        }
    }
    fn finish(self) -> Result<(), String> {
        let written = match self {
            Target::Lines(out) | Target::Commands(out) => {
                out.into_inner().map_err(|error| error.to_string())?
            }
            Target::Csv(table) => {
                let out = table.out.into_inner().map_err(|error| error.to_string())?;
                out.into_inner().map_err(|error| error.to_string())?
            }
        };
        written.file.sync_all().map_err(|error| error.to_string())
    }
}

/// Bytes under their names, and the end if there is one.
fn columns_of(named: &[(&str, &Bytes)], expires_at_ms: u64) -> serde_json::Map<String, serde_json::Value> {
    let mut map = serde_json::Map::new();
    for (name, bytes) in named {
        match std::str::from_utf8(bytes) {
            Ok(text) => map.insert((*name).into(), text.into()),
            Err(_) => map.insert(format!("{name}_hex"), kvorum_core::base::to_hex(bytes).into()),
        };
    }
    if expires_at_ms > 0 {
        map.insert(EXPIRES_COLUMN.into(), expires_at_ms.into());
    }
    map
}

/// A line of a collection.
#[derive(Serialize)]
struct Line<'a> {
    #[serde(flatten)]
    columns: serde_json::Map<String, serde_json::Value>,
    #[serde(rename = "type")]
    kind: &'a str,
    #[serde(flatten)]
    part: &'a Part,
}

/// Writes a collection of which a scan has returned the first page.
fn write_collection(client: &Client, target: &mut Target, entry: &Entry) -> Result<(), String> {
    let (key, mut count) = (String::from_utf8_lossy(&entry.key), 0);
    let is_whole = match target {
        Target::Csv(_) => {
            let kind = described(entry.kind);
            return Err(format!("key {key} holds a {kind}, which a .csv file cannot hold; export to .jsonl"));
        }
        Target::Lines(out) => for_each_page(client, entry, |page| {
            parts_of(page, &mut count).iter().try_for_each(|part| {
                let columns = columns_of(&[("key", &entry.key)], page.expires_at_ms.unwrap_or(0));
                serde_json::to_writer(&mut *out, &Line { columns, kind: entry.kind.name(), part })?;
                writeln!(out)
            })
        })?,
        Target::Commands(out) => {
            let pending = pending_ids(client, entry)?;
            let mut collection = Collection::begin(out, entry, pending).map_err(|error| error.to_string())?;
            let is_whole = for_each_page(client, entry, |page| {
                count += page.elements.count() as u64;
                collection.add(page)
            })?;
            collection.finish().map(|()| is_whole).map_err(|error| error.to_string())?
        }
    };
    if !is_whole {
        complain(format!(
            "warning: key {key} was deleted or replaced during the export; the file has its first {count} elements"
        ));
    }
    Ok(())
}

/// Reads a stream once for those, because its groups come behind its entries. Other types have none.
fn pending_ids(client: &Client, entry: &Entry) -> Result<PendingIds, String> {
    let mut pending = PendingIds::default();
    if entry.kind == Kind::Stream {
        for_each_page(client, entry, |page| {
            pending.add(page);
            Ok(())
        })?;
    }
    if pending.has_overflowed {
        complain(format!(
            "warning: the stream {} has over {PENDING_COUNT_MAX} pending entries; of the further ones, those whose entries \
             are deleted are left out",
            String::from_utf8_lossy(&entry.key)
        ));
    }
    Ok(pending)
}

/// Visits the pages of such a collection. Returns `false` if its key has gone before the last one.
fn for_each_page(
    client: &Client,
    entry: &Entry,
    mut visit: impl FnMut(&Page) -> std::io::Result<()>,
) -> Result<bool, String> {
    let mut page: Page = serde_json::from_slice(&entry.value)
        .map_err(|error| format!("the node's answer cannot be read: {error}"))?;
    loop {
        visit(&page).map_err(|error| error.to_string())?;
        let Some(cursor) = page.cursor else { return Ok(true) };
        let answer = patiently(|| client.post(&format!("/elements?cursor={cursor}&count=4096"), &entry.key))?;
        let next = if matches!(answer.status, 404 | 409) { None } else { Some(answer.read::<Page>()?) };
        let Some(next) = next.filter(|next| next.kind == entry.kind.name()) else { return Ok(false) };
        page = next;
    }
}

/// The lines of a page. `offset` counts the elements of the collection that have been passed.
fn parts_of(page: &Page, offset: &mut u64) -> Vec<Part> {
    let (mut parts, mut part, mut bytes) = (Vec::new(), Part { offset: *offset, ..Part::default() }, 0);
    for words in page.elements.iter() {
        let own_bytes: usize = words.clone().map(<[u8]>::len).sum();
        if bytes > 0 && bytes + own_bytes > PART_BYTES_MAX {
            parts.push(std::mem::replace(&mut part, Part { offset: *offset, ..Part::default() }));
            bytes = 0;
        }
        words.for_each(|word| part.elements.push_word(word));
        part.elements.end_element();
        (*offset, bytes) = (*offset + 1, bytes + own_bytes);
    }
    part.groups = page.groups.clone();
    *offset += part.group_row_count();
    // A stream that has its last id takes no entry below it.
    part.last_id = page.last_id.clone().filter(|_| page.cursor.is_none());
    parts.extend(
        Some(part)
            .filter(|part| part.elements.count() > 0 || part.last_id.is_some() || !part.groups.is_empty()),
    );
    parts
}

/// `kvorum export`.
pub fn run(options: &ExportOptions) -> u8 {
    let extension = options.file.extension().and_then(|extension| extension.to_str()).unwrap_or_default();
    let extension = extension.to_ascii_lowercase();
    if !["jsonl", "csv", "resp"].contains(&extension.as_str()) {
        let file = options.file.display();
        complain(format!("{file}: the file name must end in .jsonl or .csv, or in .resp for a Redis"));
        return NOT_DONE;
    }
    if options.for_spreadsheet && extension != "csv" {
        complain("--for-spreadsheet is for a file whose name ends in .csv");
        return MISTAKE;
    }
    let (part, file) = match PartFile::create(&options.file) {
        Ok((part, file)) => (part, BufWriter::with_capacity(1 << 20, PacedFile::new(file))),
        Err(error) => {
            complain(format!("{} cannot be written: {error}", options.file.display()));
            return NOT_DONE;
        }
    };
    let mut target = match extension.as_str() {
        "csv" => Target::Csv(Box::new(Table::begin(file, options.for_spreadsheet))),
        "resp" => Target::Commands(file),
        _ => Target::Lines(file),
    };
    let bar = ProgressBar::new_spinner();
    if let Ok(style) = ProgressStyle::with_template("{spinner} {pos} keys  {per_sec}  {elapsed}") {
        bar.set_style(style);
    }
    let count = pages(&Client::of_keys(&options.at), &mut target, &bar);
    bar.finish_and_clear();
    if let Target::Csv(table) = &target
        && table.formula_count > 0
    {
        complain(format!(
            "warning: {} cells begin with =, +, - or @, and a spreadsheet may run them as formulas; export with \
             --for-spreadsheet to open the file in one",
            table.formula_count
        ));
    }
    let written = count.and_then(|()| write_libraries(options, &mut target)).and_then(|()| target.finish());
    match written.and_then(|()| part.publish().map_err(|error| error.to_string())) {
        Ok(()) => {
            // The file is whole, and some file systems cannot sync a folder.
            if let Err(why) = part.sync_name() {
                complain(format!("warning: a power cut may take the file's name away: {why}"));
            }
            complain(format!("{} keys written to {}", bar.position(), options.file.display()));
            warn_of_loss(options);
            if options.at.keyspace == 0 {
                name_others(options);
            }
            DONE
        }
        Err(why) if bar.position() == 0 => {
            part.discard();
            complain(format!("{why}; nothing was exported"));
            NOT_DONE
        }
        Err(why) => {
            complain(format!(
                "{why}; {} keys are in {}, which is incomplete: run the command again",
                bar.position(),
                part.path.display()
            ));
            PARTLY
        }
    }
}

/// Only a file for a Redis has a place for them. A user that may read keys need not be allowed to list them.
fn write_libraries(options: &ExportOptions, target: &mut Target) -> Result<(), String> {
    let Target::Commands(out) = target else { return Ok(()) };
    let codes = libraries::list(&options.at.admin).unwrap_or_else(|why| {
        complain(format!("warning: function libraries are left out, if there are any: {why}"));
        libraries::Codes::new()
    });
    for code in codes.values() {
        write_command(out, [&b"FUNCTION"[..], b"LOAD", b"REPLACE", code])
            .map_err(|error| error.to_string())?;
    }
    if !codes.is_empty() {
        complain(format!("{} written", libraries::counted(codes.len())));
    }
    Ok(())
}

/// Keys can be listed while a loss is not accepted, so the export succeeds with what is left.
fn warn_of_loss(options: &ExportOptions) {
    let status = Client::new(&options.at.admin).get("/status").and_then(Answer::read::<Status>);
    let problems = status.map(|status| status.problems).unwrap_or_default();
    if let Some(loss) = problems.iter().find(|problem| problem.code == Code::LossNotAccepted.name()) {
        complain(format!("warning: the file may be incomplete, because {}", loss.message));
    }
}

/// Says which other keyspaces have keys: an export contains one.
fn name_others(options: &ExportOptions) {
    let status = Client::new(&options.at.admin).get("/status").and_then(Answer::read::<Status>);
    for keyspace in status.map(|status| status.databases).unwrap_or_default().iter().filter(|one| one.id > 0)
    {
        let at = KeysOptions { keyspace: keyspace.id, ..options.at.clone() };
        let page = Client::of_keys(&at).get("/scan?cursor=0&count=1&types=true");
        if page.is_ok_and(|page| page.status == 200 && (!page.body.is_empty() || page.cursor != Some(0))) {
            let number = keyspace.id;
            complain(format!(
                "keyspace {number} has keys, too: `kvorum export FILE --keyspace {number}` writes those"
            ));
        }
    }
}

fn pages(client: &Client, target: &mut Target, bar: &ProgressBar) -> Result<(), String> {
    let mut cursor = 0;
    loop {
        let answer = patiently(|| client.get(&format!("/scan?cursor={cursor}&count=1024&types=true")))?;
        let next = answer.cursor;
        let entries = read_entries(&Bytes::from(answer.done()?)).ok_or("the node's answer is truncated")?;
        for entry in &entries {
            match entry.kind {
                Kind::String => target.write(entry)?,
                _ => write_collection(client, target, entry)?,
            }
        }
        bar.inc(entries.len() as u64);
        match next {
            Some(0) => return Ok(()),
            Some(next) => cursor = next,
            None => return Err("the node's answer has no cursor".into()),
        }
    }
}
