//! The format version of a data folder: one number for everything that is stored in it.
//!
//! Format 0 was written as a different number in each of the places below. Later formats count on from these numbers,
//! so that a build of format 0 refuses a later one wherever it looks first:
//!
//! | format | `node` | `CURRENT` | footer of a table | cell | topology | first written by |
//! | --- | --- | --- | --- | --- | --- | --- |
//! | 0 | 0 | 2 | 1 | 1 | 1 | commit 4253a3f |
//! | 1 | 1 | 3 | 1 | 1 | 1 to 4 | commit 8a31f71 |
//! | 2 | 2 | 4 | 1 | 1 | 1 to 6 | commit d03cecc8 |
//! | 3 | 3 | 5 | 1 | 1 | 1 to 6 | commit 44d1c2f9 |
//! | 4 | 4 | 6 | 1 | 1 | 1 to 6 | commit fc82cd02 |
//! | 5 | 5 | 7 | 1 | 1 | 1 to 6 | commit 746d68cd |
//! | 6 | 6 | 8 | 1 | 1 | 1 to 7 | not released yet |
//! | n | n | n + 2 | n + 1 | n + 1 | | |
//!
//! Format 1 brings shorter records of the log (`lsm/frame.rs`), keys of strong keyspaces (`data/store/record.rs`), and what a
//! topology says of members that leave, zones and keyspaces (`ring/topology`). Format 2 brings the protocol and
//! the risks in a topology (`ring/topology/v5.rs`), the record of a folder's starts (`control/recovery/starts.rs`), annotations in the log
//! (`lsm/annotations.rs`), checkpoints (`data/store/checkpoint.rs`) and journals (`data/store/journal.rs`, `value/layout.rs`).
//! Format 3 keeps out the builds of peer protocols 1 to 4. It brings trees and chunks (`value/commands/tree.rs`, `chunks.rs`), and
//! references in the log (`lsm/batch.rs`). Formats 4, 5 and 6 keep out the builds without peer protocols 6, 7 and 8, so a
//! member that has named one in a hello cannot go back. Format 6 brings the flat topology (`ring/topology/v6.rs`). What has not
//! changed keeps its number.
//!
//! Each place has the readers and writers of format n in a module `vn` beside it, and a `match` that chooses one.
//!
//! **Nothing of a later format counts before the folder says so**: in `node`, then in the `CURRENT` of each shard. An
//! older build that is started on the folder therefore refuses it by the first file that it reads, and has changed
//! nothing. Shards that lag behind `node` mean that an earlier start was interrupted; the next start goes on from
//! there.

use core::fmt;

/// A format, counted from 0.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Format(pub u32);

impl Format {
    /// What this build writes. It reads this one and all before it.
    pub const LATEST: Format = Format(6);

    /// What this format notes where format 0 noted `zero`.
    pub const fn mark(self, zero: u32) -> u32 {
        zero + self.0
    }
    /// The format that noted `mark` where format 0 noted `zero`; `None` if none did.
    pub const fn of_mark(mark: u32, zero: u32) -> Option<Format> {
        match mark.checked_sub(zero) {
            Some(number) => Some(Format(number)),
            None => None,
        }
    }
}

/// A later format than this build knows. What has it is whole, and a newer build reads it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TooNew(pub Format);

impl fmt::Display for TooNew {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "written by format {}, this build reads 0", self.0.0)?;
        if Format::LATEST > Format(0) { write!(f, " to {}", Format::LATEST.0) } else { Ok(()) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_mark_counts_on_from_that_of_format_0() {
        assert_eq!(Format(0).mark(2), 2);
        assert_eq!(Format::of_mark(Format(3).mark(2), 2), Some(Format(3)));
        assert_eq!(Format::of_mark(1, 2), None);
    }
}
