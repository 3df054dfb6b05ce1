//! Hashes, lists, sets, sorted sets and streams, and the commands that change bits of a string. Source: the commands of Redis 7.4, with
//! their answers and the order of their errors.
//!
//! Every collection is an ordered map of elements (`collection`), which lies in its key's record while it is small. A [`Call`] is a
//! command with its arguments, and its answer is a [`Response`]. Each type has a file with its commands as plain functions, and a table of
//! them.

mod call;
mod collection;
mod named;
mod response;
mod score;

mod bits;
mod hash;
mod list;
mod set;
mod sorted_set;
mod stream;

mod loading;
mod whole;

pub use call::{Call, Definition, Effect, Waiting};
pub use collection::Shape;
pub use response::{Item, Response};

pub(super) use whole::{copy_of, restore};

const TABLES: [&[Definition]; 8] = [
    hash::COMMANDS,
    list::COMMANDS,
    set::COMMANDS,
    sorted_set::COMMANDS,
    stream::COMMANDS,
    bits::COMMANDS,
    whole::COMMANDS,
    loading::COMMANDS,
];

#[cfg(test)]
mod tests;
