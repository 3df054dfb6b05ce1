//! Makes keys and values out of rows, and decides about a key that occurs in several of them.

use super::row::Row;
use super::rows::Rows;
use super::template::Template;
use crate::api::entry::{ENTRY_KEY_BYTES_MAX, Entry};
use crate::cli::loading::quoted;
use bytes::Bytes;
use clap::ValueEnum;
use kvorum_core::base::{checksum_seeded, hash128};
use kvorum_core::value::Kind;
use std::collections::HashMap;

/// Without `--overwrite` so many rows are remembered, for the better message. The cluster refuses an older key by itself.
const REMEMBERED_COUNT_MAX: usize = 200_000;

/// `--repeat`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Repeat {
    /// The last row wins
    Overwrite,
    /// The second becomes KEY#2, the third KEY#3
    Number,
}

/// See the module.
pub struct Maker {
    /// Of the key; `None` if rows are what an export wrote.
    template: Option<Template>,
    repeat: Option<Repeat>,
    overwrites: bool,
    /// For `--repeat number`: the keys that are given, each with its last number.
    numbers: HashMap<String, u32>,
    /// Without `--repeat`: for the hash of a key and an offset, the checksum and the line of its first row.
    firsts: HashMap<u128, (u64, u64)>,
    /// After [`Maker::find_last_rows`]: for the hash of a key, the line at which its last value begins.
    lasts: HashMap<u128, u64>,
    /// The key of the row before, and whether that row was taken.
    before: Option<(Bytes, bool)>,
}

impl Maker {
    pub fn new(template: Option<Template>, repeat: Option<Repeat>, overwrites: bool) -> Maker {
        let (numbers, firsts, lasts) = Default::default();
        Maker { template, repeat, overwrites, numbers, firsts, lasts, before: None }
    }

    /// Reads the whole file, so that only the last row of each key is sent. An earlier one would be in its way.
    pub fn find_last_rows(&mut self, mut rows: Rows) {
        while let Some((line, row)) = rows.pull() {
            if let Ok((entry, 0)) = row.and_then(|row| self.read(&row)) {
                self.lasts.insert(hash128(&entry.key), line);
            }
        }
    }

    /// The entry of a row, and its offset in a collection.
    fn read(&mut self, row: &Row) -> Result<(Entry, u64), String> {
        let Some(template) = &self.template else { return Ok((row.exported()?, row.offset())) };
        let mut key = template.fill(row)?;
        if self.repeat == Some(Repeat::Number) {
            key = self.numbered(key);
        }
        Ok((Entry::new(key.into(), Kind::String, row.json().to_owned().into(), 0), 0))
    }

    /// Returns `None` if a later row takes this one's place.
    pub fn entry(&mut self, line: u64, row: Result<Row, String>) -> Result<Option<Entry>, String> {
        let before = self.before.take();
        let (entry, offset) = self.read(&row?)?;
        if entry.key.len() > ENTRY_KEY_BYTES_MAX {
            return Err(format!("a key of {} bytes is too long", entry.key.len()));
        }
        let checked = match before.filter(|(key, _)| *key == entry.key) {
            Some((_, false)) if offset > 0 => {
                Err("it continues a collection whose line before has failed".into())
            }
            None if offset > 0 && !self.overwrites => Err(format!(
                "it adds to the key {}, and does not follow a line of that key. To allow that, give --overwrite",
                quoted(&entry.key)
            )),
            _ if self.repeat.is_none() => self.check_is_first(line, &entry, offset),
            _ => Ok(()),
        };
        self.before = Some((entry.key.clone(), checked.is_ok()));
        let is_replaced = !self.lasts.is_empty() && self.lasts.get(&hash128(&entry.key)) > Some(&line);
        checked.map(|()| (!is_replaced).then_some(entry))
    }

    /// Fails if an earlier row has this key with another value.
    fn check_is_first(&mut self, line: u64, entry: &Entry, offset: u64) -> Result<(), String> {
        if !self.overwrites && self.firsts.len() == REMEMBERED_COUNT_MAX {
            self.firsts.clear();
        }
        let (place, sum) =
            (hash128(&entry.key) ^ u128::from(offset), checksum_seeded(&entry.value, entry.expires_at_ms));
        let &mut (first_sum, first_line) = self.firsts.entry(place).or_insert((sum, line));
        if first_sum == sum {
            return Ok(());
        }
        let all = if self.template.is_some() { "--repeat number keeps all rows. " } else { "" };
        Err(format!(
            "line {first_line} has the key {} too, with another value. {all}With --repeat overwrite the last row wins; \
             add --overwrite if the first one is written already",
            quoted(&entry.key)
        ))
    }

    /// A key that no row had before: this one, or this one with a number.
    fn numbered(&mut self, key: String) -> String {
        let Some(mut count) = self.numbers.get(&key).copied() else {
            self.numbers.insert(key.clone(), 1);
            return key;
        };
        let numbered = loop {
            count += 1;
            let numbered = format!("{key}#{count}");
            if !self.numbers.contains_key(&numbered) {
                break numbered;
            }
        };
        self.numbers.insert(key, count);
        self.numbers.insert(numbered.clone(), 1);
        numbered
    }
}
