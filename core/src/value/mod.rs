//! What a key of a strong keyspace holds, and how updates change it.
//!
//! In such a keyspace the owners of a key decide one [`Content`] after another. A content is a value, and the last requests
//! that changed it with their [`Outcome`]s: an [`Update`] that comes a second time is answered, not done again. Read `content`
//! first.
//!
//! `value` knows no voters, no ballots and no disks, and it is told what time it is.

mod content;
mod decimal;
mod outcome;
mod update;

pub use content::{Content, Held, Request, Version};
pub use decimal::Decimal;
pub use outcome::{Misfit, Outcome};
pub use update::{Update, When};

/// The first byte of what an owner holds of a key of a strong keyspace: that of a cell of format 1.
pub const RECORD_MARK: u8 = 2;

/// Most bytes of a content, a request or its outcomes: the largest value and a little more. The rest of a frame is for the key,
/// and for what the estimates leave out.
pub const MESSAGE_BYTES_MAX: u64 = crate::version::CELL_VALUE_BYTES_MAX as u64 + (256 << 10);
/// What an update or an outcome takes beside its values, as a rule at most.
const ITEM_BYTES: u64 = 40;
