//! Records of a CSV file (RFC 4180), one at a time. A quote must be closed, and its field must end there. Otherwise the
//! record is reported as an error, so that an unclosed quote cannot swallow the rows behind it.

use super::text::{ROW_BYTES_MAX, Text};

/// One record.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Record {
    /// On which it begins.
    pub line: u64,
    /// Its fields.
    pub fields: Vec<String>,
    /// No field has text, and none has quotes: a line of blanks or of separators.
    pub is_empty: bool,
}

/// A record that cannot be read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Trouble {
    /// On which the record begins.
    pub line: u64,
    /// What is wrong.
    pub why: String,
}

/// What stands between fields.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Delimiter {
    /// The character.
    pub byte: u8,
    /// A blank follows it each time, as people type it, and belongs to no field.
    pub has_blank: bool,
}

/// What was found at a place.
pub struct Found {
    /// The record, or why it is none.
    pub record: Result<Record, Trouble>,
    /// Where its last line ends. Behind a trouble it may lie within a line, whose rest is to be left out.
    pub end: usize,
}

fn is_line_end(byte: u8) -> bool {
    byte == b'\n' || byte == b'\r'
}

/// The record at a place, or behind the empty lines there; `None` at the end. Takes nothing.
pub fn look(text: &mut Text, from: usize, delimiter: Delimiter) -> Option<Found> {
    let begin = text.find(from, |byte| !is_line_end(byte)).ok()?;
    let line = text.line_at(begin);
    let mut record = Record { line, fields: Vec::new(), is_empty: true };
    let mut unreadable = None;
    let mut at = begin;
    loop {
        let bytes;
        match field(text, at, delimiter.byte, &mut record) {
            Ok(found) => (bytes, at) = found,
            Err(why) => {
                // What a quote swallowed is looked at anew, from the line behind it on.
                let end = text.find(at, is_line_end).unwrap_or_else(|end| end);
                return Some(Found { record: Err(Trouble { line, why }), end });
            }
        }
        match text.decode(&bytes) {
            Ok(field) => record.fields.push(field.to_owned()),
            Err(why) => unreadable = unreadable.or(Some(why)),
        }
        match text.byte(at) {
            Some(byte) if byte == delimiter.byte => {
                at += 1;
                while delimiter.has_blank && text.byte(at) == Some(b' ') {
                    at += 1;
                }
            }
            _ => break,
        }
    }
    let record = unreadable.map_or(Ok(record), |why| Err(Trouble { line, why }));
    Some(Found { record, end: at })
}

/// Reads a field; returns it and the place of its delimiter or line end.
fn field(
    text: &mut Text,
    begin: usize,
    delimiter: u8,
    record: &mut Record,
) -> Result<(Vec<u8>, usize), String> {
    let is_end = |byte| byte == delimiter || is_line_end(byte);
    let mut bytes = Vec::new();
    let mut at = begin;
    if text.byte(at) == Some(b'"') {
        record.is_empty = false;
        at = quoted(text, begin, &mut bytes).map_err(|why| said(text, record.line, begin, &why))?;
    }
    let end = match text.find(at, is_end) {
        Err(_) if !text.is_ended() => return Err(format!("it is longer than {ROW_BYTES_MAX} bytes")),
        Ok(end) | Err(end) => end,
    };
    let rest = text.slice(at, end);
    let trimmed = rest.trim_ascii();
    if at > begin && !trimmed.is_empty() {
        let closed = text.line_at(at - 1);
        let why = format!(
            "is followed by more text where it closes, in line {closed}: is an earlier quote missing? A quote inside a \
             quoted field must be doubled"
        );
        return Err(said(text, record.line, begin, &why));
    }
    // Behind a blank a quote is part of the text, so it would not hold a delimiter together.
    if at == begin
        && rest.first().is_some_and(u8::is_ascii_whitespace)
        && trimmed.first() == Some(&b'"')
        && (trimmed.len() < 2 || trimmed.last() != Some(&b'"'))
    {
        return Err(said(
            text,
            record.line,
            begin,
            "follows a space, so it does not start a quoted field: remove the space",
        ));
    }
    record.is_empty &= trimmed.is_empty();
    bytes.extend_from_slice(rest);
    Ok((bytes, end))
}

/// Names the line of a quote if it is not that of the record.
fn said(text: &Text, record_line: u64, quote: usize, why: &str) -> String {
    match text.line_at(quote) {
        line if line == record_line => format!("a quote (\") that opens here {why}"),
        line => format!("a quote (\") that opens in line {line} {why}"),
    }
}

/// Reads what is between quotes; returns the place behind them.
fn quoted(text: &mut Text, begin: usize, bytes: &mut Vec<u8>) -> Result<usize, String> {
    let mut at = begin + 1;
    loop {
        let Ok(quote) = text.find(at, |byte| byte == b'"') else {
            return Err(if text.is_ended() {
                "is never closed".into()
            } else {
                format!("is not closed within {ROW_BYTES_MAX} bytes")
            });
        };
        bytes.extend_from_slice(text.slice(at, quote));
        if text.byte(quote + 1) != Some(b'"') {
            return Ok(quote + 1);
        }
        bytes.push(b'"');
        at = quote + 2;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    const COMMA: Delimiter = Delimiter { byte: b',', has_blank: false };

    /// Its line, and its fields or what is wrong.
    type Found = Result<(u64, Vec<String>), (u64, String)>;

    fn records(bytes: &[u8]) -> Vec<Found> {
        let mut text = Text::of(bytes);
        let mut all = Vec::new();
        while let Some(found) = look(&mut text, 0, COMMA) {
            text.take(found.end);
            all.push(match found.record {
                Ok(record) => Ok((record.line, record.fields)),
                Err(Trouble { line, why }) => Err((line, why)),
            });
        }
        all
    }

    fn fields(line: u64, fields: &[&str]) -> Found {
        Ok((line, fields.iter().map(|field| field.to_string()).collect()))
    }

    #[test]
    fn fields_are_read_as_rfc_4180_has_them_with_any_line_end() {
        let rows = |end: &str| ["a,\"b,\"\"c\"\"\"", "", "5\" pipe,\"two", "lines\"", ",x"].join(end);
        for end in ["\n", "\r\n", "\r"] {
            let two = format!("two{end}lines");
            let expected =
                [fields(1, &["a", "b,\"c\""]), fields(3, &["5\" pipe", &two]), fields(5, &["", "x"])];
            assert_eq!(records(rows(end).as_bytes()), expected, "{end:?}");
        }
    }

    #[test]
    fn an_unclosed_quote_takes_no_other_line_with_it() {
        for (bytes, line, said) in [
            ("1,ok\n2,\"open\n3,c\n4,d\n", 2, "opens here is never closed"),
            ("1,ok\n2,\"open\n3,\"c\"\n4,d\n", 2, "closes, in line 3"),
            ("1,ok\n2,\"say \"hi\" to\"\n3,c\n4,d", 2, "closes, in line 2"),
            ("1,ok\n2, \"a\n3,c\n4,d\n", 2, "follows a space"),
            ("1,ok\n\"2\n2\",\"open\n3,c\n4,d\n", 2, "opens in line 3 is never closed"),
        ] {
            let found = records(bytes.as_bytes());
            let troubles: Vec<_> = found.iter().filter_map(|found| found.as_ref().err()).collect();
            assert!(troubles[0].0 == line && troubles[0].1.contains(said), "{bytes:?}: {troubles:?}");
            let rows: Vec<&str> = found.iter().flatten().map(|(_, fields)| fields[0].as_str()).collect();
            assert!(
                rows.starts_with(&["1"]) && rows.ends_with(&["3", "4"]) || rows.ends_with(&["4"]),
                "{rows:?}"
            );
        }
    }

    #[test]
    fn what_is_no_text_is_refused_field_by_field() {
        // Together the two halves would be a letter.
        let found = records(b"\xc3,\xa9\n1,2\n");
        assert!(found[0].as_ref().unwrap_err().1.contains("byte c3"));
        assert_eq!(found[1], fields(2, &["1", "2"]));
    }

    proptest! {
        #[test]
        fn what_the_csv_crate_writes_is_read_back(
            rows in proptest::collection::vec(proptest::collection::vec("[a\",; \r\n\u{ac00}]{0,6}", 3), 0..9)
        ) {
            let mut writer = csv::Writer::from_writer(Vec::new());
            rows.iter().for_each(|row| writer.write_record(row).unwrap());
            let found = records(&writer.into_inner().unwrap());
            let found: Vec<Vec<String>> = found.into_iter().map(|row| row.unwrap().1).collect();
            prop_assert_eq!(found, rows);
        }

        #[test]
        fn any_bytes_are_read_as_the_csv_crate_reads_them_or_refused(bytes in "[a\", \r\n]{0,24}") {
            let mut reader = csv::ReaderBuilder::new().has_headers(false).flexible(true).from_reader(bytes.as_bytes());
            let twin: Vec<Vec<String>> =
                reader.records().map(|row| row.unwrap().iter().map(String::from).collect()).collect();
            let found = records(bytes.as_bytes());
            if found.iter().all(Result::is_ok) {
                let found: Vec<Vec<String>> = found.into_iter().map(|row| row.unwrap().1).collect();
                prop_assert_eq!(found, twin);
            }
        }
    }
}
