//! The setting `--allow-split`: the databases in which a node may do a command in parts, where it would otherwise refuse it.

use crate::base::KeyspaceId;
use crate::control::KEYSPACE_COUNT_MAX;
use core::fmt;
use core::str::FromStr;

/// A set of databases. It is written as `all`, `none`, or their numbers with commas between them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub struct AllowSplit {
    /// The lowest bit is database 0.
    pub bits: u16,
}

const _: () = assert!(KEYSPACE_COUNT_MAX as u32 == u16::BITS, "each bit is a database");

impl AllowSplit {
    /// The default.
    pub const NONE: AllowSplit = AllowSplit { bits: 0 };
    /// All databases, also those that are created later.
    pub const ALL: AllowSplit = AllowSplit { bits: u16::MAX };

    /// Whether it has that database.
    #[inline]
    pub fn contains(self, keyspace: KeyspaceId) -> bool {
        self.bits.unbounded_shr(keyspace.0.into()) & 1 == 1
    }
}

impl FromStr for AllowSplit {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<AllowSplit, Self::Err> {
        let add = |bits: u16, number: &str| Some(bits | 1u16.checked_shl(number.trim_ascii().parse().ok()?)?);
        match text.trim_ascii() {
            "all" => Some(AllowSplit::ALL),
            "none" | "" => Some(AllowSplit::NONE),
            list => list.split(',').try_fold(0, add).map(|bits| AllowSplit { bits }),
        }
        .ok_or("it must be all, none, or numbers of databases from 0 to 15, such as 1,2")
    }
}

impl fmt::Display for AllowSplit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            AllowSplit::ALL => f.write_str("all"),
            AllowSplit::NONE => f.write_str("none"),
            _ => (0..KEYSPACE_COUNT_MAX)
                .filter(|number| self.contains(KeyspaceId(*number)))
                .enumerate()
                .try_for_each(|(at, number)| write!(f, "{}{number}", if at == 0 { "" } else { "," })),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::string::ToString;

    #[test]
    fn a_set_is_read_as_people_write_it_and_printed_in_one_way() {
        for (text, printed) in [
            ("all", "all"),
            ("none", "none"),
            ("", "none"),
            ("1", "1"),
            (" 15, 0,0 ", "0,15"),
            ("2,1", "1,2"),
        ] {
            assert_eq!(text.parse::<AllowSplit>().unwrap().to_string(), printed);
        }
        for text in ["16", "-1", "1,", "all,1", "yes", "1 2", "4294967296"] {
            assert!(text.parse::<AllowSplit>().is_err(), "{text}");
        }
        let set: AllowSplit = "1,15".parse().unwrap();
        assert_eq!([0, 1, 15, 17].map(|id| set.contains(KeyspaceId(id))), [false, true, true, false]);
    }
}
