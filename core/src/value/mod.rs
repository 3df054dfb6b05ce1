//! What the keys of a strong keyspace hold, and the commands that change them.
//!
//! A command is a plain function over a [`Draft`]: it reads records, and leaves its changes in a write set. A [`Transaction`] is
//! several commands that take effect together. Read `draft` first, then `commands`, which has a file for each type. `layout` has the records.
//!
//! `value` knows no voters, no ballots and no disks, and it is told what time it is.

mod absences;
mod budget;
mod change;
mod command;
mod commands;
mod content;
mod decimal;
mod difference;
mod draft;
mod expiry;
mod key_sampler;
mod layout;
mod push;
mod span;
mod transaction;
mod watch;
mod write_set;

pub use absences::ResponseIndex;
pub use budget::{Budget, Meter};
pub use change::{Change, EventClasses};
pub use command::{Command, Interpreter, Packed, Script};
pub use commands::{
    Additions, Available, Begin, CHUNK_BYTES, Call, Definition, Effect, End, Item, KEYS_BYTES_MAX,
    KEYS_COUNT_MAX, KeyList, KeySpec, KvOptions, News, OVERSIZED, Response, Shape, Split, StreamState,
    Waiting, barrier_call, copied_totals, copy_calls, cursor_of, expiry_in, groups_cursor, hash_at, integer,
    is_group_row, is_oversized, place_of, version_text, without_zeros,
};
pub use content::Content;
pub use decimal::Decimal;
pub use difference::{Cause, Difference};
pub use draft::{Copying, Draft, Eviction, Flushing, NoRecords, Quota, Records, Stop, Sweeping, Time};
pub use expiry::Expiry;
pub use key_sampler::{KeySampler, KeyUse, KeyUses};
use layout::element_key;
pub use layout::{
    BEHIND_ELEMENTS, BEHIND_ENDS, BEHIND_FIELD_ENDS, BEHIND_KEYS, ELEMENT_PREFIX_BYTES, FieldEnds, Held,
    KEY_MARK, Kind, Phase, Totals, Version, element_in, element_record, end_record, field_end_record,
    hash_of, key_head, key_in, key_record,
};
pub use push::Push;
pub use span::{Entries, Span, after, is_flush};
pub use transaction::{Answers, Transaction, Verdict};
pub use watch::{Position, Watch};
pub use write_set::WriteSet;

use absences::Absences;
use draft::{BYTES_IN_UNIT, Elements, Entry, REMOVED_ONE_BY_ONE, REWRITTEN_BYTES_MAX, Written};
use span::Gaps;
use write_set::CHANGE_BYTES;

/// The first byte of the register of a strong key, as format 1 has them: that of a cell of format 1.
pub const RECORD_MARK: u8 = 2;

/// The lowest limit for the changes of a step: the largest value and a little more.
pub const STEP_BYTES_MIN: u64 = crate::version::CELL_VALUE_BYTES_MAX as u64 + (1 << 20);
/// The highest one.
pub const STEP_BYTES_MAX: u64 = 64 << 20;
/// Most bytes of a transaction in a message: 64 MiB of arguments, and what its commands add.
pub const REQUEST_BYTES_MAX: u64 = 128 << 20;
/// Most bytes of the answers of one transaction.
pub const ANSWER_BYTES_MAX: u32 = 65 << 20;
/// What a command takes beside its values, as a rule at most.
const ITEM_BYTES: u64 = 40;
