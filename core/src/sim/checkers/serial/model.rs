//! A small database as Redis defines it: its commands, and what they answer.

use crate::base::Random;
use crate::value::{Item, Response};
use alloc::{format, string::String, vec::Vec};

/// The keys below this number hold strings, and the others hold lists.
pub const STRING_COUNT: u8 = 4;
/// Keys are numbered from 0, and their names end in `a`, `b` and so on.
pub const KEY_COUNT: u8 = 6;
/// A value is its serial number times this, so it still names its writer after fewer `INCR`s than that.
const STRIDE: i64 = 100_000;

// An answer is compared as a row of numbers, in which the negative ones stand for the other items.
const NULL: i64 = -1;
const OK: i64 = -2;
const NO_SUCH_KEY: i64 = -3;
const FOREIGN: i64 = -4;
const ARRAY: i64 = -5;

/// A command. Each `u8` is a key. Each `u32` is the serial number of a value: they count from 1, and a
/// history writes each of them once at most.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Command {
    /// `GET`.
    Get(u8),
    /// `SET`.
    Set(u8, u32),
    /// `SET` with `NX`.
    SetIfAbsent(u8, u32),
    /// `DEL`, of a string or a list.
    Delete(u8),
    /// `INCR`.
    Increment(u8),
    /// `MGET`.
    GetBoth(u8, u8),
    /// `MSET`. The second key gets the next serial number.
    SetBoth(u8, u8, u32),
    /// `EXISTS`, of a string or a list.
    Exists(u8),
    /// `RENAME` of a string to another key.
    Rename(u8, u8),
    /// `RPUSH`.
    Push(u8, u32),
    /// `LPOP`.
    Pop(u8),
    /// `LLEN`.
    Length(u8),
    /// `LRANGE` of the whole list.
    Range(u8),
    /// `FLUSHDB`.
    Flush,
    /// `KEYS`.
    Keys,
    /// `DBSIZE`.
    Size,
    /// `WATCH`, which guards the next `EXEC` of its connection. It is never drawn.
    Watch(u8),
}

/// Which commands are drawn.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Scope {
    /// Only those that name their keys.
    Slot,
    /// Also `FLUSHDB`, `KEYS` and `DBSIZE`, so the database must have no other keys.
    Database,
}

impl Command {
    /// Draws a command. All connections of a history share `last_serial`, which starts at 0.
    pub fn draw(random: &mut Random, scope: Scope, last_serial: &mut u32) -> Command {
        let mut below = |bound: u8| random.below(bound.into()) as u8;
        let (key, any) = (below(STRING_COUNT), below(KEY_COUNT));
        let other = (key + 1 + below(STRING_COUNT - 1)) % STRING_COUNT;
        let list = STRING_COUNT + below(KEY_COUNT - STRING_COUNT);
        let serial = *last_serial + 1;
        let command = match below(if scope == Scope::Database { 36 } else { 32 }) {
            0..6 => Command::Get(key),
            6..10 => Command::Set(key, serial),
            10..12 => Command::SetIfAbsent(key, serial),
            12..14 => Command::Delete(any),
            14..16 => Command::Increment(key),
            16..20 => Command::GetBoth(key, other),
            20 => Command::SetBoth(key, other, serial),
            21 => Command::Exists(any),
            22 => Command::Rename(key, other),
            23..26 => Command::Push(list, serial),
            26..28 => Command::Pop(list),
            28 => Command::Length(list),
            29..32 => Command::Range(list),
            32 => Command::Flush,
            33 => Command::Size,
            _ => Command::Keys,
        };
        *last_serial += command.serials().len() as u32;
        command
    }

    /// The words to send. The prefix must have no space, and nothing that is special in a pattern.
    pub fn words(self, key_prefix: &str) -> Vec<Vec<u8>> {
        self.text(key_prefix).as_bytes().split(|byte| *byte == b' ').map(<[u8]>::to_vec).collect()
    }

    /// The same words with spaces between them.
    pub fn text(self, key_prefix: &str) -> String {
        let (form, mut key, next_key) = match self {
            Command::Get(key) => ("GET k", key, 0),
            Command::Set(key, _) => ("SET k v", key, 0),
            Command::SetIfAbsent(key, _) => ("SET k v NX", key, 0),
            Command::Delete(key) => ("DEL k", key, 0),
            Command::Increment(key) => ("INCR k", key, 0),
            Command::GetBoth(key, other) => ("MGET k k", key, other),
            Command::SetBoth(key, other, _) => ("MSET k v k v", key, other),
            Command::Exists(key) => ("EXISTS k", key, 0),
            Command::Rename(key, other) => ("RENAME k k", key, other),
            Command::Push(key, _) => ("RPUSH k v", key, 0),
            Command::Pop(key) => ("LPOP k", key, 0),
            Command::Length(key) => ("LLEN k", key, 0),
            Command::Range(key) => ("LRANGE k 0 -1", key, 0),
            Command::Flush => ("FLUSHDB", 0, 0),
            Command::Keys => ("KEYS p*", 0, 0),
            Command::Size => ("DBSIZE", 0, 0),
            Command::Watch(key) => ("WATCH k", key, 0),
        };
        let (mut text, mut serials) = (String::new(), self.serials());
        for letter in form.bytes() {
            match letter {
                b'p' => text += key_prefix,
                b'k' => {
                    text += key_prefix;
                    text.push(char::from(b'a' + core::mem::replace(&mut key, next_key)));
                }
                b'v' => text += &format!("{}", serials.next().unwrap_or(0) as i64 * STRIDE),
                _ => text.push(char::from(letter)),
            }
        }
        text
    }

    /// Whether it can change the database.
    pub fn may_write(self) -> bool {
        use Command::{Exists, Get, GetBoth, Keys, Length, Range, Size, Watch};
        !matches!(self, Get(_) | GetBoth(..) | Exists(_) | Length(_) | Range(_) | Keys | Size | Watch(_))
    }

    /// The serial numbers of the values that it writes.
    pub(super) fn serials(self) -> core::ops::Range<usize> {
        let (first, count) = match self {
            Command::Set(_, first) | Command::SetIfAbsent(_, first) | Command::Push(_, first) => (first, 1),
            Command::SetBoth(_, _, first) => (first, 2),
            _ => (0, 0),
        };
        first as usize..first as usize + count
    }

    /// Appends a server's answer to `row`, in the form of [`Database::apply`].
    pub(super) fn read_answer(self, response: &Response, row: &mut Vec<i64>) {
        let start = row.len();
        for item in response.items() {
            let number = match item {
                Item::Null => NULL,
                Item::Ok | Item::Status(b"OK") => OK,
                Item::Error(text) if text.starts_with(b"ERR no such key") => NO_SUCH_KEY,
                Item::Array(_) | Item::Set(_) => ARRAY,
                Item::Integer(number @ 0..) => number,
                Item::Bulk([.., letter]) if self == Command::Keys => i64::from(letter.wrapping_sub(b'a')),
                Item::Bulk(digits)
                    if (1..18).contains(&digits.len()) && digits.iter().all(u8::is_ascii_digit) =>
                {
                    digits.iter().fold(0, |number, digit| number * 10 + i64::from(digit - b'0'))
                }
                _ => FOREIGN,
            };
            let ahead = row[start..].iter().filter(|it| self != Command::Keys || **it < number).count();
            row.insert(start + ahead, number);
        }
    }
}

/// The serial number from which a value stems. It is 0 for a counter that began at nothing, and for whatever
/// else an answer holds.
pub(super) fn serial_of(value: i64) -> usize {
    usize::try_from(value / STRIDE).unwrap_or(0)
}

/// Appends an answer in words.
pub(super) fn describe_answer(row: &[i64], text: &mut String) {
    for number in row {
        match *number {
            NULL => *text += " nil",
            OK => *text += " OK",
            NO_SUCH_KEY => *text += " no such key",
            FOREIGN => *text += " ?",
            ARRAY => *text += " array",
            _ => *text += &format!(" {number}"),
        }
    }
}

/// Keys with their values, ordered by key. A list has one entry for each element.
#[derive(Clone, Default)]
pub(super) struct Database(pub Vec<(u8, i64)>);

impl Database {
    fn span(&self, key: u8) -> core::ops::Range<usize> {
        let start_of = |key| self.0.iter().take_while(|entry| entry.0 < key).count();
        start_of(key)..start_of(key + 1)
    }

    pub fn entries(&self, key: u8) -> &[(u8, i64)] {
        &self.0[self.span(key)]
    }

    fn get(&self, key: u8) -> i64 {
        self.entries(key).first().map_or(NULL, |entry| entry.1)
    }

    fn delete(&mut self, key: u8) {
        self.0.retain(|entry| entry.0 != key);
    }

    /// Replaces a string, or appends to a list.
    fn put(&mut self, key: u8, value: i64) {
        if key < STRING_COUNT {
            self.delete(key);
        }
        self.0.insert(self.span(key).end, (key, value));
    }

    /// Runs a command, and appends its answer to `row`. Returns false if that answer proves that the command
    /// has changed nothing.
    pub fn apply(&mut self, command: Command, row: &mut Vec<i64>) -> bool {
        let value = command.serials().start as i64 * STRIDE;
        let keys = (0..KEY_COUNT).filter(|key| self.get(*key) != NULL);
        if matches!(command, Command::GetBoth(..) | Command::Range(_) | Command::Keys) {
            row.push(ARRAY);
        }
        match command {
            Command::Get(key) => row.push(self.get(key)),
            Command::GetBoth(key, other) => row.extend_from_slice(&[self.get(key), self.get(other)]),
            Command::Exists(key) => row.push(i64::from(self.get(key) != NULL)),
            Command::Length(key) => row.push(self.span(key).len() as i64),
            Command::Range(key) => self.entries(key).iter().for_each(|entry| row.push(entry.1)),
            Command::Keys => keys.for_each(|key| row.push(key.into())),
            Command::Size => row.push(keys.count() as i64),
            Command::Watch(_) => row.push(OK),
            Command::SetIfAbsent(key, _) if self.get(key) != NULL => row.push(NULL),
            Command::Delete(key) if self.get(key) == NULL => row.push(0),
            Command::Pop(key) if self.get(key) == NULL => row.push(NULL),
            Command::Rename(key, _) if self.get(key) == NULL => row.push(NO_SUCH_KEY),
            _ => {
                row.push(self.write(command, value));
                return true;
            }
        }
        false
    }

    fn write(&mut self, command: Command, value: i64) -> i64 {
        match command {
            Command::Set(key, _) | Command::SetIfAbsent(key, _) => self.put(key, value),
            Command::SetBoth(key, other, _) => {
                self.put(key, value);
                self.put(other, value + STRIDE);
            }
            Command::Rename(key, other) => {
                self.put(other, self.get(key));
                self.delete(key);
            }
            Command::Flush => self.0.clear(),
            Command::Delete(key) => {
                self.delete(key);
                return 1;
            }
            Command::Increment(key) => {
                self.put(key, self.get(key).max(0) + 1);
                return self.get(key);
            }
            Command::Push(key, _) => {
                self.put(key, value);
                return self.span(key).len() as i64;
            }
            Command::Pop(key) => return self.0.remove(self.span(key).start).1,
            _ => unreachable!("`apply` answers the reads"),
        }
        OK
    }
}
