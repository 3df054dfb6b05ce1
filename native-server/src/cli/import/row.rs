//! One row of a file, with its columns and its text as a JSON object.

use crate::api::entry::Entry;
use crate::cli::export::{CELL_BREAKS, EXPIRES_COLUMN, TEXT_MARK, TEXT_SUFFIX};
use bytes::Bytes;
use kvorum_core::base::from_hex;
use kvorum_core::value::Kind;
use serde::Deserialize;
use serde::de::{Deserializer, MapAccess, Visitor};
use serde_json::value::RawValue;
use std::sync::Arc;

/// Columns that a message names.
const NAMED_MAX: usize = 12;

/// One row, with its columns in the order of the file.
#[derive(Debug, Clone, PartialEq)]
pub struct Row {
    names: Arc<[String]>,
    values: Vec<Value>,
    text: String,
}

/// What a column holds.
#[derive(Debug, Clone, PartialEq)]
enum Value {
    Text(String),
    /// As the file writes it: no number is too long.
    Number(String),
    Bool(bool),
    /// Null, a list or an object.
    Other,
}

impl Row {
    /// Reads a JSON object, which stays as it is written.
    pub fn from_json(text: &str) -> Result<Row, String> {
        let text = text.trim();
        if !text.starts_with('{') {
            let parsed: Result<&RawValue, _> = serde_json::from_str(text);
            return Err(parsed.map_or_else(|error| no_json(&error), |_| "it is not a JSON object".into()));
        }
        let Columns(columns) = serde_json::from_str(text).map_err(|error| no_json(&error))?;
        if has_half_a_letter(text) {
            return Err("it is not valid JSON: it has an unpaired surrogate".into());
        }
        let (names, values): (Vec<_>, Vec<_>) = columns.into_iter().unzip();
        Ok(Row { names: names.into(), values, text: text.to_owned() })
    }
    /// A row of a table: all its columns are text.
    pub fn from_fields(names: &Arc<[String]>, fields: Vec<String>, text: String) -> Row {
        Row { names: names.clone(), values: fields.into_iter().map(Value::Text).collect(), text }
    }
    /// The row as JSON.
    pub fn json(&self) -> &str {
        &self.text
    }
    fn value(&self, name: &str) -> Result<Option<&Value>, String> {
        Ok(find(&self.names, name)?.and_then(|index| self.values.get(index)))
    }
    /// A column's text.
    pub fn column(&self, name: &str) -> Result<String, String> {
        match self.value(name)? {
            Some(Value::Text(text)) => Ok(text.clone()),
            Some(Value::Number(number)) => Ok(number_text(number)),
            Some(Value::Bool(value)) => Ok(value.to_string()),
            Some(Value::Other) => Err(format!("its column '{name}' is neither text nor a number")),
            None => Err(format!("it has no column '{name}'; its columns: {}", listed(&self.names))),
        }
    }
    /// What `kvorum export` wrote as this row.
    pub fn exported(&self) -> Result<Entry, String> {
        if self.value("key")?.is_none() && self.value(&format!("key{TEXT_SUFFIX}"))?.is_some() {
            return self.without_marks()?.exported();
        }
        let bytes = |name: &str| match (self.value(name)?, self.value(&format!("{name}_hex"))?) {
            (Some(Value::Text(text)), None) => Ok(Bytes::from(text.clone())),
            (None, Some(Value::Text(text))) => from_hex(text.as_bytes())
                .map(Bytes::from)
                .ok_or_else(|| format!("its column '{name}_hex' is not hexadecimal")),
            _ => Err(format!(
                "it was not written by `kvorum export`: it needs '{name}' or '{name}_hex', as text"
            )),
        };
        let expires_at_ms = match self.value(EXPIRES_COLUMN)? {
            None => Some(0),
            Some(Value::Text(text)) if text.is_empty() => Some(0),
            Some(Value::Text(text) | Value::Number(text)) => text.parse().ok(),
            Some(_) => None,
        };
        let expires_at_ms =
            expires_at_ms.ok_or_else(|| format!("its column '{EXPIRES_COLUMN}' is not a valid time"))?;
        let key = bytes("key")?;
        match bytes("value") {
            Ok(value) => Ok(Entry::new(key, Kind::String, value, expires_at_ms)),
            // The node reads the elements from the row as it is.
            Err(_) if self.value("elements")? == Some(&Value::Other) => {
                Ok(Entry::new(key, self.collection_kind()?, self.text.clone().into(), expires_at_ms))
            }
            Err(why) => Err(why),
        }
    }
    /// In a row of an export: how many elements the earlier rows of its collection have.
    pub fn offset(&self) -> u64 {
        let is_part = self.value("elements") == Ok(Some(&Value::Other));
        if let (true, Ok(Some(Value::Number(offset)))) = (is_part, self.value("offset")) {
            offset.parse().unwrap_or(0)
        } else {
            0
        }
    }
    fn collection_kind(&self) -> Result<Kind, String> {
        let name = self.column("type")?;
        Kind::named(name.as_bytes())
            .map(Kind::in_parts)
            .ok_or_else(|| format!("its type '{name}' is none of hash, list, set, zset, stream and string"))
    }
    /// A row of `export --for-spreadsheet` as a plain export has it.
    fn without_marks(&self) -> Result<Row, String> {
        let names: Arc<[String]> = ["key", "value", EXPIRES_COLUMN].map(String::from).into();
        let unmarked = |name: &String| {
            let name = format!("{name}{TEXT_SUFFIX}");
            // If a spreadsheet has dropped the marks, a second apostrophe could not be told from the first.
            let text = self.column(&name)?.strip_prefix(TEXT_MARK).map(String::from);
            text.ok_or_else(|| {
                format!("its column '{name}' lacks the leading apostrophe that the export wrote")
            })
        };
        let mut fields: Vec<String> = names.iter().map(unmarked).collect::<Result<_, _>>()?;
        // A second mark before the expiry time says that each break has one too.
        if fields[2].starts_with(TEXT_MARK) {
            fields[2].remove(0);
            let unmark = |cell: String, at: char| cell.replace(&format!("{at}{TEXT_MARK}"), &at.to_string());
            fields = fields.into_iter().map(|cell| CELL_BREAKS.into_iter().fold(cell, unmark)).collect();
        }
        Ok(Row::from_fields(&names, fields, String::new()))
    }
}

/// Which column has this name: as it is written, else but for blanks around it and the case of letters.
pub fn find(names: &[String], name: &str) -> Result<Option<usize>, String> {
    // The last of one name, as readers of JSON have it.
    if let Some(index) = names.iter().rposition(|known| known == name) {
        return Ok(Some(index));
    }
    let plain = |name: &str| name.trim().to_lowercase();
    let wanted = plain(name);
    let alike: Vec<usize> = (0..names.len()).filter(|index| plain(&names[*index]) == wanted).collect();
    match alike[..] {
        [] => Ok(None),
        [index] => Ok(Some(index)),
        [first, second, ..] => Err(format!(
            "'{name}' is ambiguous: it may be the column '{}' or '{}'",
            names[first], names[second]
        )),
    }
}

/// The names of columns, for a message.
pub fn listed(names: &[String]) -> String {
    let short = |name: &String| match name.char_indices().nth(40) {
        Some((end, _)) => format!("'{}…'", &name[..end]),
        None => format!("'{name}'"),
    };
    let named: Vec<String> = names.iter().take(NAMED_MAX).map(short).collect();
    match names.len().saturating_sub(NAMED_MAX) {
        _ if names.is_empty() => "none".into(),
        0 => named.join(", "),
        more => format!("{} and {more} more", named.join(", ")),
    }
}

fn no_json(error: &serde_json::Error) -> String {
    // The line is told before it, and is that of the file.
    format!("it is not valid JSON: {}", error.to_string().replace(" at line 1 column ", " at column "))
}

/// The columns of an object in their order.
struct Columns(Vec<(String, Value)>);

impl<'de> Deserialize<'de> for Columns {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Columns, D::Error> {
        struct Pairs;
        impl<'de> Visitor<'de> for Pairs {
            type Value = Columns;
            fn expecting(&self, to: &mut std::fmt::Formatter) -> std::fmt::Result {
                to.write_str("an object")
            }
            fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Columns, A::Error> {
                let mut columns = Vec::new();
                while let Some((name, raw)) = map.next_entry::<String, &RawValue>()? {
                    let raw = raw.get();
                    let value = match raw.as_bytes()[0] {
                        b'"' => Value::Text(serde_json::from_str(raw).map_err(serde::de::Error::custom)?),
                        b'-' | b'0'..=b'9' => Value::Number(raw.to_owned()),
                        b't' | b'f' => Value::Bool(raw == "true"),
                        _ => Value::Other,
                    };
                    columns.push((name, value));
                }
                Ok(Columns(columns))
            }
        }
        deserializer.deserialize_map(Pairs)
    }
}

/// Whether a text of JSON escapes one half of a surrogate pair without the other. Lists and objects within a row are not
/// decoded, so nobody else would notice.
fn has_half_a_letter(text: &str) -> bool {
    let mut rest = text;
    let mut is_high = false;
    while let Some(at) = rest.find('\\') {
        let unit = rest[at..].strip_prefix("\\u").and_then(|digits| digits.get(..4));
        let unit = unit.and_then(|digits| u16::from_str_radix(digits, 16).ok());
        let is_low = matches!(unit, Some(0xdc00..=0xdfff));
        if is_low != (is_high && at == 0) || is_high && at > 0 {
            return true;
        }
        is_high = matches!(unit, Some(0xd800..=0xdbff));
        rest = &rest[at + if unit.is_some() { 6 } else { 2 }..];
    }
    is_high
}

/// A number as a key has it: as the file writes it, but one that fits a 64-bit number is written as that is, so 1e2 and
/// 100.0 are one key.
fn number_text(written: &str) -> String {
    let number: Option<serde_json::Number> = serde_json::from_str(written).ok();
    let short = number.map(|number| number.to_string());
    short.filter(|short| decimal(short) == decimal(written)).unwrap_or_else(|| written.to_owned())
}

/// A number's sign, its digits without zeros around them, and the power of ten of the last one; `None` if that is beyond all
/// bounds.
fn decimal(text: &str) -> Option<(bool, String, i64)> {
    let (mantissa, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
    let exponent: i64 = exponent.parse().ok()?;
    let (whole, part) = mantissa.split_once('.').unwrap_or((mantissa, ""));
    let is_negative = whole.starts_with('-');
    let digits = format!("{}{part}", whole.trim_start_matches('-'));
    let significant = digits.trim_end_matches('0');
    let zeros = (digits.len() - significant.len()) as i64;
    let power = exponent.checked_sub(part.len() as i64)?.checked_add(zeros)?;
    let significant = significant.trim_start_matches('0');
    let power = if significant.is_empty() { 0 } else { power };
    Some((is_negative, significant.to_owned(), power))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_an_export_wrote_is_read_as_it_was_and_nothing_else_is() {
        let read = |text: &str| Row::from_json(text).unwrap().exported();
        let entry = |key: &'static [u8], value: &'static [u8], expires_at_ms| {
            Entry::new(key.into(), Kind::String, value.into(), expires_at_ms)
        };
        assert_eq!(read(r#"{"key":"k","value":"v"}"#), Ok(entry(b"k", b"v", 0)));
        assert_eq!(read(r#"{"key_hex":"00ff","value":"","expires_at_ms":5}"#), Ok(entry(&[0, 0xff], b"", 5)));
        assert_eq!(read(r#"{"key":"k","value":"v","expires_at_ms":""}"#), Ok(entry(b"k", b"v", 0)));
        for wrong in [
            r#"{"key":"k"}"#,
            r#"{"key":"k","elements":["a"]}"#,
            r#"{"key":"k","type":"module","elements":["a"]}"#,
            r#"{"key":"k","value":1}"#,
            r#"{"key":"k","key_hex":"00","value":"v"}"#,
            r#"{"key_hex":"0","value":"v"}"#,
            r#"{"key":"k","value":"v","expires_at_ms":-1}"#,
            r#"{"key":"k","value":"v","expires_at_ms":"soon"}"#,
        ] {
            assert!(read(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn numbers_of_any_length_stay_and_short_ones_are_written_as_ever() {
        for (written, key) in [
            ("7", "7"),
            ("-12", "-12"),
            ("99999999999999999001", "99999999999999999001"),
            ("3.14159265358979323846", "3.14159265358979323846"),
            ("1e999", "1e999"),
            ("1e99999999999999999999", "1e99999999999999999999"),
            // As version 0.1.0 wrote them.
            ("9.50", "9.5"),
            ("1e2", "100.0"),
            ("1.0", "1.0"),
            ("0.000", "0.0"),
        ] {
            let row = Row::from_json(&format!("{{\"id\": {written}}}")).unwrap();
            assert_eq!(row.column("id"), Ok(key.into()), "{written}");
            assert!(row.json().contains(written));
        }
    }

    #[test]
    fn a_column_is_found_as_people_write_it_unless_two_may_be_meant() {
        let row = Row::from_json(r#"{" ID ":1,"name":"a","Name":"b","x":null}"#).unwrap();
        assert_eq!(row.column("id"), Ok("1".into()));
        assert_eq!(row.column("name"), Ok("a".into()));
        assert!(row.column("NAME").unwrap_err().contains("'name' or 'Name'"));
        assert!(
            row.column("city").unwrap_err().contains("it has no column 'city'; its columns: ' ID ', 'name'")
        );
        assert!(row.column("x").is_err());
    }

    #[test]
    fn what_is_no_json_is_refused_as_ever() {
        let refused = |text: &str| Row::from_json(text).is_err();
        assert_eq!(
            Row::from_json("{\"a\":1},"),
            Err("it is not valid JSON: trailing characters at column 8".into())
        );
        for text in ["", "nonsense", "[1]", "1", "{\"a\":}", "{\"a\":01}", "{\"a\":1} x", "{\"a\":\"\n\"}"] {
            assert!(refused(text), "{text}");
        }
        assert!(refused(r#"{"a":["\ud83d"]}"#) && refused(r#"{"a":["\ude00"]}"#));
        assert!(refused(r#"{"a":["\ud83dx\ude00"]}"#) && refused(r#"{"a":["\ud83d\n"]}"#));
        assert!(!refused(r#"{"a":["\ud83d\ude00\u0041\\ud83d"]}"#));
    }
}
