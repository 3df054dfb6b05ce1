//! The head of an RDB file: its version, and the fields that say who wrote it. Only a Redis reads the keys behind it.
//!
//! ```text
//!  REDIS0012 or VALKEY080 │ 0xfa name value │ 0xfa name value │ … │ keys │ 0xff
//! ```
//!
//! A name or value is a length below 64 and so many bytes, or 0xc0 to 0xc2 and a little-endian number of 1, 2 or 4 bytes.

use std::time::{Duration, SystemTime};

/// The fields of a head fit into so many bytes.
pub const HEAD_BYTES: u64 = 1 << 10;
const FIELD: u8 = 0xfa;
const END: u8 = 0xff;

/// What a head says.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Head {
    version: u32,
    /// Since Valkey 9 the versions of the two projects count apart.
    has_valkey_format: bool,
    is_from_valkey: bool,
    /// The version of the server.
    release: Option<String>,
    pub saved_at: Option<SystemTime>,
    /// It is the beginning of an AOF, so commands may follow its end.
    pub begins_aof: bool,
    pub is_empty: bool,
}

fn take_word(rest: &mut &[u8]) -> Option<String> {
    match *rest.split_off_first()? {
        length @ ..64 => Some(rest.split_off(..usize::from(length))?.escape_ascii().to_string()),
        tag @ 0xc0..=0xc2 => {
            let bytes = rest.split_off(..1 << (tag - 0xc0))?;
            Some(bytes.iter().rfold(0, |number, byte| number << 8 | u32::from(*byte)).to_string())
        }
        _ => None,
    }
}

impl Head {
    /// Reads the first bytes of a file. `None` unless it is an RDB file.
    pub fn parse(bytes: &[u8]) -> Option<Head> {
        let (magic, mut rest) = bytes.split_at_checked(9)?;
        let digits = magic.strip_prefix(b"REDIS").or(magic.strip_prefix(b"VALKEY"))?;
        let mut head = Head {
            version: str::from_utf8(digits).ok()?.parse().ok()?,
            has_valkey_format: magic.starts_with(b"VALKEY"),
            ..Head::default()
        };
        while let Some(field) = rest.strip_prefix(&[FIELD]) {
            rest = field;
            let Some((name, value)) = take_word(&mut rest).zip(take_word(&mut rest)) else {
                return Some(head);
            };
            match name.as_str() {
                "redis-ver" | "valkey-ver" => {
                    (head.is_from_valkey, head.release) = (name == "valkey-ver", Some(value));
                }
                "ctime" => {
                    let since = value.parse().ok().map(Duration::from_secs);
                    head.saved_at = since.and_then(|since| SystemTime::UNIX_EPOCH.checked_add(since));
                }
                "aof-base" | "aof-preamble" => head.begins_aof = value == "1",
                _ => {}
            }
        }
        Some(Head { is_empty: rest.first() == Some(&END), ..head })
    }

    /// The usual name of a program that reads it.
    pub fn program(&self) -> &'static str {
        if self.has_valkey_format || self.is_from_valkey { "valkey-server" } else { "redis-server" }
    }

    /// Says who wrote it, and who reads it.
    pub fn describe(&self) -> String {
        let readers = match (self.has_valkey_format, self.version) {
            (false, ..=9) => "Redis 5 or later, or Valkey",
            (false, 10) => "Redis 7.0 or later, or Valkey",
            (false, 11) => "Redis 7.2 or later, or Valkey",
            (false, 12) => "Redis 7.4 or later; Valkey refuses it",
            (false, 13) => "Redis 8.6 or later; Valkey refuses it",
            (false, 14) => "Redis 8.8 or later; Valkey refuses it",
            (false, _) => "a Redis that is at least as new; Valkey refuses it",
            (true, ..=80) => "Valkey 9 or later; Redis refuses it",
            (true, _) => "a Valkey that is at least as new; Redis refuses it",
        };
        let project = if self.is_from_valkey { "Valkey" } else { "Redis" };
        let writer = self.release.as_ref().map(|release| format!(" from {project} {release}"));
        format!("RDB version {}{}. It needs {readers}", self.version, writer.unwrap_or_default())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    const VALKEY: &[u8] =
        b"VALKEY080\xfa\x0avalkey-ver\x059.1.0\xfa\x05ctime\xc2\x53\x82\x3b\x6b\xfa\x08aof-base\xc0\x01\xff";

    #[test]
    fn a_head_names_its_writer_and_its_readers() {
        let head = Head::parse(VALKEY).unwrap();
        assert_eq!(
            head.describe(),
            "RDB version 80 from Valkey 9.1.0. It needs Valkey 9 or later; Redis refuses it"
        );
        assert_eq!(head.saved_at, Some(SystemTime::UNIX_EPOCH + Duration::from_secs(0x6b3b_8253)));
        assert_eq!((head.program(), head.begins_aof, head.is_empty), ("valkey-server", true, true));

        let head = Head::parse(b"REDIS0012\xfa\x09redis-ver\x057.4.7\xfe\x00").unwrap();
        assert_eq!(
            head.describe(),
            "RDB version 12 from Redis 7.4.7. It needs Redis 7.4 or later; Valkey refuses it"
        );
        assert_eq!((head.program(), head.begins_aof, head.is_empty), ("redis-server", false, false));
        assert_eq!(
            [&b"REDIS"[..], b"REDIS,name,id", b"*1\r\n$4\r\nPING\r\n"].map(Head::parse),
            [None, None, None]
        );
    }

    proptest! {
        #[test]
        fn any_bytes_behind_the_version_leave_a_head(cut in 9..VALKEY.len(), rest: Vec<u8>) {
            prop_assert!(Head::parse(&[&VALKEY[..cut], &rest].concat()).is_some());
        }
    }
}
