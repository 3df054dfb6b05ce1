//! What clients that follow changes are told of a step: the keys that it has changed, its keyspace events, and the keys that the scripts
//! of tracking clients have read.
//!
//! ```text
//!  key:    ├ 0 ┼ author varint ┼ length ┼ key ┤
//!  read:   ├ 4 ┼ reader varint ┼ length ┼ key ┤
//!  event:  ├ channels u8 ┼ length ┼ name ┼ length ┼ key ┤        on disk and on the wire: add, never change
//! ```

use crate::base::{Reader, Writer};
use alloc::string::String;

/// The letters of `notify-keyspace-events`, by their bit. On disk: add, never change.
const LETTERS: &[u8] = b"KEg$lshzxetdn";
const CHANNELS: u16 = 0b11;
/// What `A` stands for: the letters from `g` to `d`.
const ALL: u16 = 0b1111_1111_1100;

/// A value of `notify-keyspace-events`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct EventClasses(pub u16);

fn bit_of(letter: u8) -> Option<u16> {
    if letter == b'A' { Some(ALL) } else { LETTERS.iter().position(|it| *it == letter).map(|at| 1 << at) }
}

impl EventClasses {
    /// `None` if a letter is unknown.
    pub fn parse(letters: &[u8]) -> Option<EventClasses> {
        letters.iter().try_fold(0, |bits, letter| Some(bits | bit_of(*letter)?)).map(EventClasses)
    }
    /// Its letters, in the order of Redis.
    pub fn text(self) -> String {
        let order = if self.has(b'A') { "AnKE" } else { "g$lshzxetdnKE" };
        order.chars().filter(|letter| self.has(*letter as u8)).collect()
    }
    /// Whether it has that letter.
    pub fn has(self, letter: u8) -> bool {
        bit_of(letter).is_some_and(|bits| self.0 & bits == bits)
    }
    /// Whether any event is sent. That takes a class and a kind of channel.
    #[inline]
    pub fn is_on(self) -> bool {
        self.0 & CHANNELS != 0 && self.0 & !CHANNELS != 0
    }
}

/// See the module.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[allow(missing_docs)] // Each variant describes its fields.
pub enum Change<'a> {
    /// A key has changed. `author` is that of all [transactions](super::Transaction::author) that changed it, or 0.
    Key { key: &'a [u8], author: u64 },
    /// A script of this [reader](super::Transaction::reader) has read a key, perhaps before the step changed it.
    Read { key: &'a [u8], reader: u64 },
    /// An event, for the `channels` `K`, `E` or both.
    Event { key: &'a [u8], name: &'a [u8], channels: EventClasses },
}

impl<'a> Change<'a> {
    /// Appends its bytes.
    pub fn encode(self, w: &mut Writer<'_>) {
        match self {
            Change::Key { key, author: client } | Change::Read { key, reader: client } => {
                w.u8(if matches!(self, Change::Key { .. }) { 0 } else { 4 });
                w.varint(client);
                w.bytes(key);
            }
            Change::Event { key, name, channels } => {
                w.u8((channels.0 & CHANNELS) as u8);
                w.bytes(name);
                w.bytes(key);
            }
        }
    }
    /// Reads changes from bytes that may be anything.
    pub fn all_in(bytes: &'a [u8]) -> impl Iterator<Item = Change<'a>> {
        let mut r = Reader::new(bytes);
        core::iter::from_fn(move || {
            Some(match EventClasses(r.u8().ok()?.into()) {
                EventClasses(0) => Change::Key { author: r.varint().ok()?, key: r.bytes().ok()? },
                EventClasses(4) => Change::Read { reader: r.varint().ok()?, key: r.bytes().ok()? },
                channels => Change::Event { channels, name: r.bytes().ok()?, key: r.bytes().ok()? },
            })
        })
    }
}
