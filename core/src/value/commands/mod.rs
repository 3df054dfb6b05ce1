//! All commands on keys. Source: those of Redis 7.4 and a few later ones, with their answers and the order of their errors.
//!
//! A command is a row ([`Definition`]) and a function, both in the file of its type. A [`Call`] is a command with its arguments, and its
//! answer is a [`Response`]. A single command, a `MULTI` and a script all make calls.
//!
//! Every collection is an ordered map of elements (`collection`), which lies in its key's record while it is small.

mod definition;
mod key_spec;

mod available;
mod call;
mod events;
mod response;
mod run;

mod chunks;
mod collection;
mod lifetime;
mod named;
mod ranking;
mod score;
mod tree;

mod bits;
mod geo;
mod hash;
mod hyperloglog;
mod key_list;
mod keys;
mod kv;
mod list;
mod listing;
mod set;
mod sort;
mod sorted_set;
mod stream;
mod string;

mod additions;
mod copying;
mod loading;
mod whole;

pub use additions::Additions;
pub use available::{Available, KvOptions};
pub use call::{Call, Waiting};
pub use chunks::{CHUNK_BYTES, OVERSIZED, is_oversized, without_zeros};
pub use collection::Shape;
pub(super) use copying::is_of_copier;
pub use copying::{barrier_call, copied_totals, copy_calls};
pub use definition::{Definition, Effect, Split};
pub use key_list::{KEYS_BYTES_MAX, KEYS_COUNT_MAX, KeyList};
pub use key_spec::{Begin, End, KeySpec};
pub use kv::version_text;
pub use lifetime::expiry_in;
pub use listing::{cursor_of, hash_at, place_of};
pub use response::{Item, Response};
pub use run::integer;
pub(super) use stream::news::entry_count;
pub use stream::news::{News, StreamState};
pub use stream::rows::{groups_cursor, is_group_row};

const TABLES: [&[Definition]; 17] = [
    string::COMMANDS,
    hash::COMMANDS,
    list::COMMANDS,
    set::COMMANDS,
    sorted_set::COMMANDS,
    stream::COMMANDS,
    keys::COMMANDS,
    bits::COMMANDS,
    kv::COMMANDS,
    string::conditional::COMMANDS,
    hyperloglog::COMMANDS,
    geo::COMMANDS,
    sort::COMMANDS,
    listing::COMMANDS,
    whole::COMMANDS,
    loading::COMMANDS,
    copying::COMMANDS,
];

#[cfg(test)]
mod tests;
