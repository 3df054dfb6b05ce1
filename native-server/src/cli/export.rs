//! `kvorum export`: writes all keys and values to a JSON-lines or CSV file, or as commands for a Redis.

mod commands;
mod pages;
mod part_file;

pub(super) use pages::for_each_page;

use super::client::{Answer, Client, patiently};
use super::exit::{DONE, MISTAKE, NOT_DONE, PARTLY, complain};
use super::libraries;
use super::loading::{Findings, entries_in, has_keys, keys, quoted};
use super::options::{AdminOptions, KeysOptions};
use super::redis::write_command;
use crate::api::backup::PacedFile;
use crate::api::collection::{Page, Part, described};
use crate::api::entry::Entry;
use crate::api::status::Status;
use bytes::Bytes;
use clap::Args;
use commands::{Collection, PENDING_COUNT_MAX, PendingIds};
use csv::QuoteStyle;
use indicatif::{ProgressBar, ProgressStyle};
use kvorum_core::node::Code;
use kvorum_core::value::{Kind, hash_of};
use pages::Ending;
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
/// A spreadsheet may begin a cell behind each of these. Quotes do not prevent that if it does not split at commas, for it then finds
/// them in the middle of a cell.
pub(super) const CELL_BREAKS: [char; 4] = [';', '\t', '\r', '\n'];
/// A spreadsheet may run a cell that begins with one of these. Some skip blanks first, and some read the wide forms too.
const FORMULA_STARTS: [char; 8] = ['=', '+', '-', '@', '＝', '＋', '－', '＠'];

/// A line has about so many bytes of elements, or a single larger one. An import writes each line in one step, whose size is limited.
const PART_BYTES_MAX: usize = 256 << 10;
const PART_COUNT_MAX: usize = 4_096;

/// Flags of `kvorum export`.
#[derive(Debug, Args)]
#[command(after_long_help = "\
A .jsonl file contains one object for each key: {\"key\": …, \"value\": …}, with \"expires_at_ms\" (Unix milliseconds) if
the value expires. Bytes that are not UTF-8 text appear as \"key_hex\" and \"value_hex\". A .csv file has the columns key,
value and expires_at_ms, and cannot hold such bytes. It is refused if a spreadsheet would run one of its cells as a formula.
`kvorum import FILE --exported` restores the keys.

A hash, list, set, sorted set or stream has \"type\" and \"elements\" in place of \"value\", and takes several objects if it
is large. So has a string of over 16 MiB. A .csv file cannot hold one: the export fails.

A .resp file has the commands that make all keys and function libraries in a Redis: `redis-cli --pipe < FILE.resp`. That needs
Redis 7.0, and 7.4 if fields of hashes expire.

Only one keyspace is exported. Without --keyspace that is 0, and the export is refused if another one has keys.

Keys and elements that are written or deleted during the export may or may not be included. All others are, or the command
names the key and exits with 3. So it does for a key with concurrent values, of which only the newest is written. The file
gets its name only at the end, and only its owner can read it.

Exit status: 0 the file has all, 1 nothing was exported, 2 a mistake on the command line, 3 something is left out.")]
pub struct ExportOptions {
    /// A .jsonl, .csv or .resp file; created or replaced
    file: PathBuf,
    /// Begin each cell of a .csv file with an apostrophe, so that a spreadsheet keeps it as text and runs no formula
    #[arg(long)]
    for_spreadsheet: bool,
    /// Write the cells of a .csv file as they are, also those that a spreadsheet would run as formulas
    #[arg(long, conflicts_with = "for_spreadsheet")]
    raw_cells: bool,
    /// Leave the function libraries out of a .resp file
    #[arg(long)]
    without_functions: bool,
    /// Number of the database, as in SELECT [default: 0, if no other one has keys]
    #[arg(long, value_name = "NUMBER")]
    keyspace: Option<u8>,
    #[command(flatten)]
    admin: AdminOptions,
}

/// Why an export has ended early.
enum Halt {
    /// The file cannot hold a key. Another run would end there too.
    Refused(String),
    /// The cluster or the disk has failed.
    Broken(String),
}

impl From<String> for Halt {
    fn from(why: String) -> Halt {
        Halt::Broken(why)
    }
}

impl From<std::io::Error> for Halt {
    fn from(error: std::io::Error) -> Halt {
        Halt::Broken(error.to_string())
    }
}

/// Whether a spreadsheet may run the cell. A negative number begins like a formula, and is none.
fn is_formula(cell: &str) -> bool {
    let is_plain = |byte: u8| byte.is_ascii_digit() || b".eE+-".contains(&byte);
    let cell = cell.trim();
    let is_negative_number =
        cell.starts_with('-') && cell.bytes().all(is_plain) && cell.parse::<f64>().is_ok();
    cell.starts_with(FORMULA_STARTS) && !is_negative_number
}

/// Whether a spreadsheet may find a formula behind one of the [`CELL_BREAKS`].
fn hides_formula(cell: &str) -> bool {
    cell.split(CELL_BREAKS).skip(1).any(|piece| is_formula(piece.trim_start_matches([' ', '"'])))
}

/// The cells of a row for a spreadsheet. If one hides a formula, each break gets a mark too, and a second mark before the expiry
/// time tells the import so.
fn marked([key, value, expires]: [&str; 3]) -> [String; 3] {
    let cells = if hides_formula(key) || hides_formula(value) {
        let mark = |cell: String, at: char| cell.replace(at, &format!("{at}{TEXT_MARK}"));
        let [key, value] = [key, value].map(|cell| CELL_BREAKS.into_iter().fold(cell.into(), mark));
        [key, value, format!("{TEXT_MARK}{expires}")]
    } else {
        [key, value, expires].map(String::from)
    };
    cells.map(|cell| format!("{TEXT_MARK}{cell}"))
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
    takes_formulas: bool,
}

impl Table {
    fn begin(mut file: BufWriter<PacedFile>, options: &ExportOptions) -> Table {
        let is_for_spreadsheet = options.for_spreadsheet;
        let (suffix, quotes) =
            if is_for_spreadsheet { (TEXT_SUFFIX, QuoteStyle::Always) } else { ("", QuoteStyle::Necessary) };
        // Errors here come again with the first row. Without the byte-order mark, Excel reads a code page.
        if is_for_spreadsheet {
            let _ = file.write_all("\u{feff}".as_bytes());
        }
        let mut out = csv::WriterBuilder::new().quote_style(quotes).from_writer(file);
        let _ = out.write_record(["key", "value", EXPIRES_COLUMN].map(|name| format!("{name}{suffix}")));
        Table { out, is_for_spreadsheet, takes_formulas: options.raw_cells }
    }
    fn write(&mut self, Entry { key, value, expires_at_ms, .. }: &Entry) -> Result<(), Halt> {
        let refused = |why: &str| Err(Halt::Refused(format!("key {}: {why}", quoted(key))));
        let (Ok(key), Ok(value)) = (str::from_utf8(key), str::from_utf8(value)) else {
            return refused("the key or its value is not UTF-8; export to .jsonl");
        };
        let expires = if *expires_at_ms == 0 { String::new() } else { expires_at_ms.to_string() };
        let cells = [key, value, &expires];
        let written = if self.is_for_spreadsheet {
            self.out.write_record(marked(cells))
        } else if self.takes_formulas
            || !cells.into_iter().any(|cell| is_formula(cell) || hides_formula(cell))
        {
            self.out.write_record(cells)
        } else {
            return refused(
                "a spreadsheet would run the key or its value as a formula. Give --for-spreadsheet to mark all cells as \
                 text, or --raw-cells if only programs read the file",
            );
        };
        Ok(written.map_err(|error| error.to_string())?)
    }
}

impl Target {
    fn write(&mut self, entry @ Entry { key, value, expires_at_ms, .. }: &Entry) -> Result<(), Halt> {
        match self {
            Target::Commands(out) => Ok(commands::write_string(out, entry)?),
            Target::Lines(out) => {
                let map = columns_of(&[("key", key), ("value", value)], *expires_at_ms);
                Ok(writeln!(out, "{}", serde_json::Value::Object(map))?)
            }
            Target::Csv(table) => table.write(entry),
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

/// Writes a collection of which a scan has returned the first page. Notes it if the file may lack a part of it.
fn write_collection(
    client: &Client,
    target: &mut Target,
    entry: &Entry,
    lacking: &mut Findings,
) -> Result<(), Halt> {
    let ending = match target {
        Target::Csv(_) => {
            let (key, kind) = (quoted(&entry.key), described(entry.kind));
            let why = format!("key {key} holds a {kind}, which a .csv file cannot hold; export to .jsonl");
            return Err(Halt::Refused(why));
        }
        Target::Lines(out) => {
            let mut offset = 0;
            for_each_page(client, entry, |page| {
                parts_of(page, &mut offset).iter().try_for_each(|part| {
                    let columns = columns_of(&[("key", &entry.key)], page.expires_at_ms.unwrap_or(0));
                    serde_json::to_writer(&mut *out, &Line { columns, kind: entry.kind.name(), part })?;
                    writeln!(out)
                })
            })?
        }
        Target::Commands(out) => {
            let pending = pending_ids(client, entry)?;
            if pending.has_overflowed {
                let why = format!(
                    "of its pending entries beyond the first {PENDING_COUNT_MAX}, those whose entries are deleted are left out"
                );
                lacking.note(&entry.key, &why);
            }
            let mut collection = Collection::begin(out, entry, pending)?;
            let ending = for_each_page(client, entry, |page| collection.add(page))?;
            collection.finish()?;
            ending
        }
    };
    match ending {
        Ending::Whole => {}
        Ending::Cut => lacking.note(&entry.key, "it was deleted or replaced while it was read, and is cut short"),
        Ending::Changed if entry.kind == Kind::Chunked => lacking.note(
            &entry.key,
            "the string is too large to be read at once, and has changed meanwhile, so it is a mix of several versions",
        ),
        Ending::Changed => lacking.note(
            &entry.key,
            "the list is too large to be read at once, and has changed meanwhile, so elements may be missing or come twice",
        ),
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
    Ok(pending)
}

/// The lines of a page. `offset` counts the elements of the collection that have been passed.
fn parts_of(page: &Page, offset: &mut u64) -> Vec<Part> {
    let (mut parts, mut part, mut bytes) = (Vec::new(), Part { offset: *offset, ..Part::default() }, 0);
    for words in page.elements.iter() {
        let own_bytes: usize = words.clone().map(<[u8]>::len).sum();
        if (bytes > 0 && bytes + own_bytes > PART_BYTES_MAX) || part.elements.count() == PART_COUNT_MAX {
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
    if (options.for_spreadsheet || options.raw_cells) && extension != "csv" {
        complain("--for-spreadsheet and --raw-cells are for a file whose name ends in .csv");
        return MISTAKE;
    }
    let (part, file) = match PartFile::create(&options.file) {
        Ok((part, file)) => (part, BufWriter::with_capacity(1 << 20, PacedFile::new(file))),
        Err(error) => {
            complain(format!("{} cannot be written: {error}", options.file.display()));
            return NOT_DONE;
        }
    };
    let target = match extension.as_str() {
        "csv" => Target::Csv(Box::new(Table::begin(file, options))),
        "resp" => Target::Commands(file),
        _ => Target::Lines(file),
    };
    let bar = ProgressBar::new_spinner();
    if let Ok(style) = ProgressStyle::with_template("{spinner} {pos} keys  {per_sec}  {elapsed}") {
        bar.set_style(style);
    }
    let written = write_all(options, target, &bar).and_then(|lacks| Ok(part.publish().map(|()| lacks)?));
    bar.finish_and_clear();
    match written {
        Ok(lacks) => {
            // The file is whole, and some file systems cannot sync a folder.
            if let Err(why) = part.sync_name() {
                complain(format!("warning: a power cut may take the file's name away: {why}"));
            }
            complain(format!("{} keys written to {}", bar.position(), options.file.display()));
            lacks.iter().for_each(complain);
            if lacks.is_empty() { DONE } else { PARTLY }
        }
        Err(Halt::Broken(why)) if bar.position() > 0 => {
            complain(format!(
                "{why}; {} keys are in {}, which is incomplete: run the command again",
                bar.position(),
                part.path.display()
            ));
            PARTLY
        }
        Err(Halt::Refused(why) | Halt::Broken(why)) => {
            part.discard();
            complain(format!("nothing was exported: {why}"));
            NOT_DONE
        }
    }
}

/// Returns what the file lacks, each as a message.
fn write_all(options: &ExportOptions, mut target: Target, bar: &ProgressBar) -> Result<Vec<String>, Halt> {
    let at = KeysOptions { keyspace: options.keyspace.unwrap_or(0), admin: options.admin.clone() };
    let status = status_of(&options.admin)?;
    if options.keyspace.is_none() {
        check_no_others(&options.admin, status.as_ref())?;
    }
    let lacking = write_keys(&Client::of_keys(&at), &mut target, bar)?;
    let mut lacks = Vec::from_iter((lacking.count() > 0).then(|| {
        format!(
            "the file is INCOMPLETE for {}:{lacking}\nExport again while nobody changes them. `kvorum backup` has each key \
             whole, with all its values",
            keys(lacking.count())
        )
    }));
    if let (Target::Commands(out), false) = (&mut target, options.without_functions) {
        lacks.extend(write_libraries(&options.admin, out)?);
    }
    // Keys can be listed while a loss is not accepted. One may also have begun, or have been accepted, meanwhile.
    let problems =
        [status, status_of(&options.admin)?].into_iter().flatten().flat_map(|status| status.problems);
    let mut losses = problems.filter(|problem| problem.code == Code::LossNotAccepted.name());
    lacks.extend(losses.next().map(|loss| format!("the file may be incomplete, because {}", loss.message)));
    target.finish()?;
    Ok(lacks)
}

/// `None` if the user may read keys, and no figures.
fn status_of(admin: &AdminOptions) -> Result<Option<Status>, String> {
    let client = Client::new(admin);
    Some(patiently(|| client.get("/status"))?).filter(|it| it.status != 403).map(Answer::read).transpose()
}

/// Only a file for a Redis has a place for them. Returns why they are left out, if they are.
fn write_libraries(admin: &AdminOptions, out: &mut impl Write) -> std::io::Result<Option<String>> {
    let codes = match libraries::list(admin) {
        Ok(codes) => codes,
        Err(why) => {
            return Ok(Some(format!(
                "function libraries are left out, if there are any: {why}\nLet the user run FUNCTION LIST, or give \
                 --without-functions"
            )));
        }
    };
    for code in codes.values() {
        write_command(out, [&b"FUNCTION"[..], b"LOAD", b"REPLACE", code])?;
    }
    if !codes.is_empty() {
        complain(format!("{} written", libraries::counted(codes.len())));
    }
    Ok(None)
}

/// Refuses if a keyspace other than 0 has keys: the file would be taken for all there is.
fn check_no_others(admin: &AdminOptions, status: Option<&Status>) -> Result<(), Halt> {
    let mut others = Vec::new();
    for keyspace in 1..=u8::MAX {
        let client = || Client::of_keys(&KeysOptions { keyspace, admin: admin.clone() });
        let exists = match status {
            Some(status) => status.databases.iter().any(|known| known.id == keyspace),
            None => client().get("/scan?count=1&names=true")?.status != 400,
        };
        let unknown =
            |why| format!("keyspace {keyspace} may have keys too, so name one with --keyspace: {why}");
        if exists && has_keys(&client()).map_err(unknown)? {
            others.push(keyspace.to_string());
        }
    }
    match others.first() {
        None => Ok(()),
        Some(first) => Err(Halt::Refused(format!(
            "a file holds one keyspace, and there are keys beyond keyspace 0, in {}. Export each to a file of its own, with \
             --keyspace 0, --keyspace {first} and so on. `kvorum backup` takes all",
            others.join(", ")
        ))),
    }
}

/// Returns the keys of which the file lacks a part.
fn write_keys(client: &Client, target: &mut Target, bar: &ProgressBar) -> Result<Findings, Halt> {
    let (mut cursor, mut lacking) = (0, Findings::default());
    // A single keyspace comes in the order of the hashes. When it is sharded, the keys up to the last of those come again.
    let mut passed_hash = None;
    loop {
        let answer = patiently(|| client.get(&format!("/scan?cursor={cursor}&count=1024&types=true")))?;
        let (next, is_single, with_siblings) =
            (answer.cursor, answer.is_single, answer.with_siblings.clone());
        let mut entries = entries_in(answer.done()?)?;
        for entry in with_siblings.into_iter().filter_map(|place| entries.get(place)) {
            lacking.note(&entry.key, "it has concurrent values, of which only the newest is written");
        }
        if is_single {
            passed_hash = passed_hash.max(entries.last().map(|entry| hash_of(&entry.key)));
        } else {
            entries.retain(|entry| passed_hash.is_none_or(|passed| hash_of(&entry.key) > passed));
        }
        for entry in &entries {
            match entry.kind {
                Kind::String => target.write(entry)?,
                _ => write_collection(client, target, entry, &mut lacking)?,
            }
        }
        bar.inc(entries.len() as u64);
        match next.ok_or_else(|| "the node's answer has no cursor".to_owned())? {
            0 => return Ok(lacking),
            next => cursor = next,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_plain_negative_number_may_begin_like_a_formula() {
        for cell in ["", "a=b", "7", "-7", "-0.5", "-.5", "-1e-3", "\t-1", "'=1"] {
            assert!(!is_formula(cell), "{cell}");
        }
        for cell in ["=1+1", "+1", "@SUM(A1)", " =A1", "\r=A1", "-", "-1+1", "-1-1", "-E1", "-inf", "＝1"] {
            assert!(is_formula(cell), "{cell}");
        }
    }
}
