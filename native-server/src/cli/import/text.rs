//! Reads the text of a file through a bounded window, so that a file of any size needs little memory. Text in the
//! window can be looked at again until it is taken.

use super::encoding::Decoded;
use encoding_rs::Encoding;
use std::fs::File;
use std::path::Path;

/// Longest row: an exported value, each byte of which may be written like `\u0000`.
pub const ROW_BYTES_MAX: usize = 6 * (17 << 20);

/// A file's text. Places are counted from the first byte that is not yet taken.
pub struct Text {
    source: Decoded,
    total_bytes: u64,
    buffer: Vec<u8>,
    /// Taken bytes at the beginning of the buffer.
    taken: usize,
    /// Of the first byte that is not taken.
    line: u64,
    /// What ends lines: a carriage return in files of old Macs, where no line feed follows any.
    line_end: u8,
    is_end: bool,
    /// Why reading ended before the end of the file.
    failure: Option<String>,
}

impl Text {
    /// Opens a file; `Err` says why it cannot be read as text.
    pub fn open(path: &Path, encoding: Option<&'static Encoding>) -> Result<Text, String> {
        let file = File::open(path).map_err(|error| error.to_string())?;
        let total_bytes = file.metadata().map_or(0, |metadata| metadata.len());
        Ok(Text::new(Decoded::open(file, encoding)?, total_bytes))
    }
    fn new(source: Decoded, total_bytes: u64) -> Text {
        let mut text = Text {
            source,
            total_bytes,
            buffer: Vec::new(),
            taken: 0,
            line: 1,
            line_end: b'\n',
            is_end: false,
            failure: None,
        };
        text.read_more();
        // Files that were put together from marked ones begin with more than one.
        while text.rest().starts_with("\u{feff}".as_bytes()) {
            text.taken += 3;
        }
        let is_old_mac = |pair: &[u8]| pair[0] == b'\r' && pair[1] != b'\n';
        if !text.rest().contains(&b'\n') && text.rest().windows(2).any(is_old_mac) {
            text.line_end = b'\r';
        }
        text
    }
    /// Size of the file.
    pub fn total_bytes(&self) -> u64 {
        self.total_bytes
    }
    /// Bytes of the file that were read.
    pub fn read_bytes(&self) -> u64 {
        self.source.read_bytes()
    }
    /// Why reading ended early, if it did: what was read last is not whole then.
    pub fn failure(&self) -> Option<&str> {
        self.failure.as_deref()
    }
    /// What ends its lines.
    pub fn line_end(&self) -> u8 {
        self.line_end
    }
    /// What is in the window.
    fn rest(&self) -> &[u8] {
        &self.buffer[self.taken..]
    }
    /// Whether the end of the file was read. If not, and a look found nothing, then what was looked for is further away than
    /// a row can be long.
    pub fn is_ended(&self) -> bool {
        self.is_end
    }
    /// Widens the window; false at the end of the file or of what a row may have.
    fn read_more(&mut self) -> bool {
        if self.is_end || self.rest().len() >= ROW_BYTES_MAX {
            return false;
        }
        // Each byte is moved once at most, on average.
        if self.taken > self.buffer.len() / 2 {
            self.buffer.drain(..self.taken);
            self.taken = 0;
        }
        match self.source.read_into(&mut self.buffer) {
            Ok(is_more) => self.is_end = !is_more,
            Err(error) => {
                self.is_end = true;
                self.failure = Some(error.to_string());
            }
        }
        !self.is_end
    }
    /// The byte at a place; `None` behind the end.
    pub fn byte(&mut self, at: usize) -> Option<u8> {
        loop {
            if let Some(byte) = self.buffer.get(self.taken + at) {
                return Some(*byte);
            }
            if !self.read_more() {
                return None;
            }
        }
    }
    /// The first place from `at` on whose byte is such a one; `Err` has the end of the text if there is none.
    pub fn find(&mut self, mut at: usize, is_it: impl Fn(u8) -> bool) -> Result<usize, usize> {
        loop {
            let rest = self.rest().get(at..).unwrap_or_default();
            if let Some(found) = rest.iter().position(|byte| is_it(*byte)) {
                return Ok(at + found);
            }
            at += rest.len();
            if !self.read_more() {
                return Err(at);
            }
        }
    }
    /// The bytes between two places that were looked at.
    pub fn slice(&self, from: usize, to: usize) -> &[u8] {
        &self.rest()[from..to]
    }
    /// The line of a place that was looked at.
    pub fn line_at(&self, at: usize) -> u64 {
        self.line + self.rest()[..at].iter().filter(|byte| **byte == self.line_end).count() as u64
    }
    /// Takes everything before a place that was looked at.
    pub fn take(&mut self, count: usize) {
        self.line = self.line_at(count);
        self.taken += count;
    }
    /// Takes the rest of a line, however long it is.
    pub fn take_line(&mut self) {
        let line_end = self.line_end;
        loop {
            match self.find(0, |byte| byte == line_end) {
                Ok(at) => return self.take(at + 1),
                Err(end) => self.take(end),
            }
            if self.is_end {
                return;
            }
        }
    }
    /// Bytes as text; `Err` names the first that is none.
    pub fn decode<'a>(&self, bytes: &'a [u8]) -> Result<&'a str, String> {
        std::str::from_utf8(bytes).map_err(|error| {
            let (before, wrong) = bytes.split_at(error.valid_up_to());
            if self.source.encoding() != "UTF-8" {
                return format!("it has bytes that are not valid {}", self.source.encoding());
            }
            let before = String::from_utf8_lossy(before);
            let before: String = before.chars().skip(before.chars().count().saturating_sub(12)).collect();
            let place = if before.is_empty() { String::new() } else { format!(" after {before:?}") };
            format!(
                "it is not valid UTF-8 (byte {:02x}{place}): save the file as UTF-8, or name its encoding, for example \
                 --encoding windows-1252",
                wrong[0]
            )
        })
    }
}

#[cfg(test)]
impl Text {
    /// The text of a file with these bytes.
    pub fn of(bytes: &[u8]) -> Text {
        let file = tempfile::NamedTempFile::new().expect("a temporary file");
        std::fs::write(file.path(), bytes).expect("it can be written");
        Text::open(file.path(), None).expect("it is text")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_are_counted_and_left_out_across_windows() {
        let mut text = Text::of(&[&[b'a'; 700_000][..], b"\nb\n\nc"].concat());
        assert_eq!(text.find(0, |byte| byte == b'b'), Ok(700_001));
        assert_eq!(text.line_at(700_001), 2);
        text.take_line();
        assert_eq!((text.byte(0), text.line_at(0)), (Some(b'b'), 2));
        assert_eq!(text.find(0, |byte| byte == b'x'), Err(4));
        assert_eq!((text.slice(3, 4), text.line_at(3)), (&b"c"[..], 4));
        text.take_line();
        text.take_line();
        text.take_line();
        assert_eq!((text.byte(0), text.is_ended()), (None, true));
        assert_eq!(Text::of(b"\xef\xbb\xbf\xef\xbb\xbfa\rb").line_end(), b'\r');
        assert_eq!(Text::of(b"a\r\nb").line_end(), b'\n');
    }

    #[test]
    fn what_is_longer_than_a_row_is_not_kept() {
        let mut text = Text::of(&[&vec![b'a'; ROW_BYTES_MAX + (1 << 20)][..], b"\nb"].concat());
        assert!(text.find(0, |byte| byte == b'\n').is_err() && !text.is_ended());
        text.take_line();
        assert_eq!((text.byte(0), text.line_at(0)), (Some(b'b'), 2));
    }
}
