//! `MONITOR`: shows the commands of this node's clients, in Redis's format.
//!
//! Monitors are subscribers of a table of their own, which `PUBLISH` does not reach. A monitor that does not
//! read is disconnected like any slow subscriber, and does not block other clients.

use super::arguments::is;
use super::client::ClientInfo;
use super::table::{Spec, Verb};
use crate::host::resp::Args;
use crate::shared::pubsub::{Channels, Publication, Subscriptions, Topic};
use crate::shared::recipient::Address;
use bytes::Bytes;
use kvorum_core::base::{KeyspaceId, Micros};
use std::fmt::Write;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

/// A line shows at most so many bytes of a command.
const SHOWN_BYTES_MAX: usize = 1 << 20;

/// The monitors of a node.
#[derive(Debug)]
pub struct Monitors {
    channels: Arc<Channels>,
    count: AtomicUsize,
}

/// A client is a monitor until this is dropped.
#[derive(Debug)]
pub struct Monitor {
    /// Its lines wait here.
    pub lines: Subscriptions,
    all: Arc<Monitors>,
    client: Arc<ClientInfo>,
}

impl Monitors {
    /// Makes a table without monitors. Unread lines may take about `bytes_max`.
    pub fn new(bytes_max: usize) -> Monitors {
        Monitors { channels: Channels::new(bytes_max).into(), count: AtomicUsize::new(0) }
    }

    /// Whether there is none.
    #[inline(always)]
    pub fn is_empty(&self) -> bool {
        self.count.load(Ordering::Relaxed) == 0
    }

    pub(super) fn add(self: &Arc<Monitors>, client: &Arc<ClientInfo>) -> Monitor {
        let mut lines = Subscriptions::new(self.channels.clone(), client.address, false);
        lines.add(Topic::Channel, b"");
        client.set_monitor(true);
        self.count.fetch_add(1, Ordering::SeqCst);
        Monitor { lines, all: self.clone(), client: client.clone() }
    }

    /// Shows a command that a client has sent, unless it is administrative: those may hold secrets.
    pub fn show(
        &self,
        (spec, args): (&Spec, Args<'_>),
        sender: (KeyspaceId, SocketAddr),
        at: Micros,
        wake: impl FnMut(Address),
    ) {
        if !spec.description_for(args.get(1)).flags.contains(&"admin") {
            let words: Vec<&[u8]> = (0..args.len()).map(|index| args.get(index)).collect();
            let payload = line(spec.verb, &words, sender, at).into();
            self.channels.publish(&Publication { is_sharded: false, channel: Bytes::new(), payload }, wake);
        }
    }
}

impl Drop for Monitor {
    fn drop(&mut self) {
        self.client.set_monitor(false);
        self.all.count.fetch_sub(1, Ordering::SeqCst);
    }
}

fn line(verb: Verb, words: &[&[u8]], (keyspace, address): (KeyspaceId, SocketAddr), at: Micros) -> String {
    let mut line = format!("{}.{:06} [{} {address}]", at.0 / 1_000_000, at.0 % 1_000_000, keyspace.0);
    let (mut room, mut secret_count) = (SHOWN_BYTES_MAX, 0);
    for (index, word) in words.iter().enumerate() {
        if room == 0 {
            let _ = write!(line, " \"... ({} more arguments)\"", words.len() - index);
            break;
        }
        let is_secret = secret_count > 0;
        secret_count = match verb {
            _ if is_secret => secret_count - 1,
            Verb::Auth => words.len(),
            Verb::Hello if is(word, "auth") => 2,
            _ => 0,
        };
        let word = if is_secret { b"(redacted)" } else { *word };
        let (shown, cut) = word.split_at(word.len().min(room));
        room = room.saturating_sub(shown.len() + 1);
        line.push_str(" \"");
        shown.iter().for_each(|byte| push_escaped(&mut line, *byte));
        if !cut.is_empty() {
            let _ = write!(line, "... ({} more bytes)", cut.len());
        }
        line.push('"');
    }
    line
}

fn push_escaped(line: &mut String, byte: u8) {
    match byte {
        0x07 => line.push_str("\\a"),
        0x08 => line.push_str("\\b"),
        b'\'' => line.push('\''),
        _ => line.extend(byte.escape_ascii().map(char::from)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shown(verb: Verb, words: &[&[u8]]) -> String {
        let line = line(verb, words, (KeyspaceId(3), ([10, 0, 0, 1], 50).into()), Micros(7_000_042));
        line.strip_prefix("7.000042 [3 10.0.0.1:50] ").unwrap().into()
    }

    #[test]
    fn any_bytes_stay_within_one_line() {
        let words: [&[u8]; 3] = [b"set", b"it's \"a\"\\", b"\r\n\t\x07\x08\x00\xff"];
        assert_eq!(shown(Verb::Data, &words), r#""set" "it's \"a\"\\" "\r\n\t\a\b\x00\xff""#);
    }

    #[test]
    fn passwords_are_left_out() {
        assert_eq!(shown(Verb::Auth, &[b"AUTH", b"ann", b"pw"]), r#""AUTH" "(redacted)" "(redacted)""#);
        assert_eq!(
            shown(Verb::Hello, &[b"hello", b"3", b"Auth", b"auth", b"pw", b"setname", b"n"]),
            r#""hello" "3" "Auth" "(redacted)" "(redacted)" "setname" "n""#
        );
    }

    #[test]
    fn a_large_command_is_cut() {
        let line = shown(Verb::Data, &[b"rpush", &vec![b'x'; SHOWN_BYTES_MAX], b"a", b"b"]);
        assert!(line.ends_with(r#"xx... (6 more bytes)" "... (2 more arguments)""#));
    }
}
