//! JSON objects of a file: one on each line, as elements of one list, or one after the other over several lines.

use super::row::Row;
use super::text::{ROW_BYTES_MAX, Text};

/// How the objects stand in the file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Shape {
    /// Each on a line of its own.
    Lines,
    /// Over several lines, without anything between them.
    Spread,
    /// In one list; the next one is its element.
    List,
    /// Everything is read, or nothing more can be.
    Ended,
}

/// The objects of a file.
pub struct Objects {
    text: Text,
    shape: Shape,
}

fn is_blank(byte: u8) -> bool {
    matches!(byte, b' ' | b'\t' | b'\n' | b'\r')
}

impl Objects {
    /// Looks at how they stand.
    pub fn open(mut text: Text) -> Objects {
        let mut shape = Shape::Lines;
        if let Ok(begin) = text.find(0, |byte| !is_blank(byte)) {
            if text.byte(begin) == Some(b'[') {
                text.take(begin + 1);
                shape = Shape::List;
            } else if is_spread(&mut text, begin) {
                shape = Shape::Spread;
            }
        }
        Objects { text, shape }
    }
    /// Its text.
    pub fn text(&self) -> &Text {
        &self.text
    }
    /// The next object and its line; `None` at the end.
    pub fn pull(&mut self) -> Option<(u64, Result<Row, String>)> {
        match self.shape {
            Shape::Lines => self.line(),
            Shape::Spread | Shape::List => self.element(),
            Shape::Ended => None,
        }
    }
    fn line(&mut self) -> Option<(u64, Result<Row, String>)> {
        let line_end = self.text.line_end();
        loop {
            self.text.byte(0)?;
            let line = self.text.line_at(0);
            let end = match self.text.find(0, |byte| byte == line_end) {
                Err(_) if !self.text.is_ended() => {
                    self.text.take_line();
                    return Some((line, Err(format!("it is longer than {ROW_BYTES_MAX} bytes"))));
                }
                Ok(end) | Err(end) => end,
            };
            let row = match self.text.decode(self.text.slice(0, end)) {
                Ok(text) if text.trim().is_empty() => None,
                text => Some(text.and_then(Row::from_json)),
            };
            self.text.take_line();
            if let Some(row) = row {
                return Some((line, row));
            }
        }
    }
    fn element(&mut self) -> Option<(u64, Result<Row, String>)> {
        let is_list = self.shape == Shape::List;
        let next = self.text.find(0, |byte| !is_blank(byte));
        self.text.take(next.unwrap_or_else(|end| end));
        let line = self.text.line_at(0);
        let first = match (self.text.byte(0), is_list) {
            (None, false) => return None,
            (None, true) => return self.end(line, "the list has no closing ]: is the file complete?"),
            (Some(b']'), true) => {
                self.text.take(1);
                let behind = self.text.find(0, |byte| !is_blank(byte)).ok()?;
                return self.end(self.text.line_at(behind), "there is more text after the end of the list");
            }
            (Some(first), _) => first,
        };
        let Some(end) = value_end(&mut self.text, first) else {
            return self.end(line, "the value that begins here never ends: is a quote or a bracket missing?");
        };
        let raw = self.text.decode(self.text.slice(0, end));
        let row = raw.and_then(|raw| {
            if raw.contains(['\n', '\r']) { Row::from_json(&joined(raw)) } else { Row::from_json(raw) }
        });
        self.text.take(end);
        if is_list {
            let next = self.text.find(0, |byte| !is_blank(byte)).unwrap_or_else(|end| end);
            match self.text.byte(next) {
                Some(b',') => self.text.take(next + 1),
                Some(b']') | None => self.text.take(next),
                Some(_) => return self.end(line, "a comma is missing after the value that begins here"),
            }
        }
        Some((line, row))
    }
    /// Nothing more can be read, for this reason.
    fn end(&mut self, line: u64, why: &str) -> Option<(u64, Result<Row, String>)> {
        self.shape = Shape::Ended;
        Some((line, Err(why.into())))
    }
}

/// Whether the first object goes on behind its first line. One that was cut off is followed by the next one.
fn is_spread(text: &mut Text, begin: usize) -> bool {
    let line_end = text.line_end();
    let Ok(end) = text.find(begin, |byte| byte == line_end) else { return false };
    let first: Result<serde::de::IgnoredAny, _> = serde_json::from_slice(text.slice(begin, end));
    let Ok(next) = text.find(end, |byte| !is_blank(byte)) else { return false };
    first.is_err_and(|error| error.is_eof()) && text.byte(next) != Some(b'{')
}

/// The end of the value that begins the text; `None` if it has none.
fn value_end(text: &mut Text, first: u8) -> Option<usize> {
    if !matches!(first, b'{' | b'[' | b'"') {
        // A number or a word, which is no object: whoever parses it says so.
        let is_end = |byte| is_blank(byte) || matches!(byte, b',' | b']' | b'}');
        return Some(text.find(1, is_end).unwrap_or_else(|end| end));
    }
    let (mut at, mut depth) = (0, 0u32);
    loop {
        at = text.find(at, |byte| matches!(byte, b'{' | b'[' | b'"' | b'}' | b']')).ok()?;
        match text.byte(at)? {
            b'{' | b'[' => depth += 1,
            b'"' => at = string_end(text, at + 1)?,
            _ => depth = depth.saturating_sub(1),
        }
        at += 1;
        if depth == 0 {
            return Some(at);
        }
    }
}

/// The place of the quote that closes a string.
fn string_end(text: &mut Text, mut at: usize) -> Option<usize> {
    loop {
        at = text.find(at, |byte| matches!(byte, b'"' | b'\\')).ok()?;
        if text.byte(at)? == b'"' {
            return Some(at);
        }
        at += 2;
    }
}

/// JSON without the blanks between its parts.
fn joined(json: &str) -> String {
    let mut is_string = false;
    let mut is_escaped = false;
    let keep = |letter: &char| {
        let keeps = is_string || !letter.is_ascii_whitespace();
        match letter {
            _ if is_escaped => is_escaped = false,
            '\\' => is_escaped = true,
            '"' => is_string = !is_string,
            _ => {}
        }
        keeps
    };
    json.chars().filter(keep).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rows(bytes: &str) -> Vec<(u64, Result<String, String>)> {
        let mut objects = Objects::open(Text::of(bytes.as_bytes()));
        let rows = std::iter::from_fn(|| objects.pull());
        rows.map(|(line, row)| (line, row.map(|row| row.json().to_owned()))).collect()
    }

    fn good(bytes: &str) -> Vec<(u64, String)> {
        rows(bytes)
            .into_iter()
            .map(|(line, row)| (line, row.unwrap_or_else(|why| panic!("{bytes}: {why}"))))
            .collect()
    }

    #[test]
    fn lines_lists_and_spread_objects_are_one_and_the_same() {
        let (one, two) = (r#"{"id":1,"a":["x, ]\" y"]}"#, r#"{"id":2}"#);
        for (bytes, lines) in [
            (format!("{one}\n\n{two}"), [1, 3]),
            (format!("{one}\r\n{two}\r\n"), [1, 2]),
            (format!("{one}\r{two}\r"), [1, 2]),
            (format!("[{one},{two}]"), [1, 1]),
            (format!("\n[\n  {one},\n  {two}\n]\n"), [3, 4]),
            ("[{\n \"id\" : 1,\n \"a\": [\"x, ]\\\" y\"\n]},{\"id\":2}\n]".into(), [1, 4]),
            ("{\n \"id\": 1,\n \"a\": [\"x, ]\\\" y\"\n]}\n{\n\"id\":2}\n".into(), [1, 5]),
        ] {
            assert_eq!(good(&bytes), [(lines[0], one.to_owned()), (lines[1], two.to_owned())], "{bytes}");
        }
        assert_eq!(good("\u{feff}{\"id\": 1} \n"), [(1, "{\"id\": 1}".into())]);
        assert!(good("").is_empty() && good("[]").is_empty() && good("\n \n").is_empty());
    }

    #[test]
    fn a_broken_line_costs_itself_only() {
        let found = rows("{\"id\":0,\n{\"id\":1}\n\nnonsense\n[1]\n{\"id\":2}");
        let lines: Vec<_> = found.iter().map(|(line, row)| (*line, row.is_ok())).collect();
        assert_eq!(lines, [(1, false), (2, true), (4, false), (5, false), (6, true)]);
    }

    #[test]
    fn a_list_that_is_cut_off_or_torn_is_told() {
        for (bytes, line, said) in [
            ("[{\"id\":1},\n{\"id\":2}", 2, "no closing ]"),
            ("[{\"id\":1},\n{\"id\":2", 2, "never ends"),
            ("[{\"id\":1}\n{\"id\":2}]", 1, "a comma is missing"),
            ("[{\"id\":1}]\n{\"id\":2}", 2, "after the end of the list"),
            ("[{\"id\":1},\n7]", 2, "not a JSON object"),
        ] {
            let found = rows(bytes);
            let (found_line, why) = found.last().unwrap();
            assert!(*found_line == line && why.as_ref().unwrap_err().contains(said), "{bytes}: {why:?}");
        }
    }
}
