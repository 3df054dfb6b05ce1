//! The rows of a CSV file. Finds the line with the column names and the delimiter, unless the user says them, and puts
//! the fields of each row under their columns.

use super::records::{self, Delimiter, Record, Trouble};
use super::row::{self, Row};
use super::text::Text;
use std::sync::Arc;

/// What may stand between fields, the likeliest first.
const DELIMITERS: [u8; 4] = *b",;\t|";
/// Records that are looked through for the names of columns, to say where they are.
const LOOKED_THROUGH: usize = 20;

/// How a table is to be read.
#[derive(Debug, Clone, Default)]
pub struct Form {
    /// Between fields; found out if it is not told.
    pub delimiter: Option<u8>,
    /// The line with the names of columns; 0 for the first that has any.
    pub head_line: u64,
    /// Columns that there must be; for each one of these names.
    pub wanted: Vec<Vec<String>>,
    /// A row without any text counts, too: an export may have written it.
    pub keeps_empty: bool,
}

/// A CSV file behind its line of column names.
pub struct Table {
    text: Text,
    delimiter: Delimiter,
    keeps_empty: bool,
    names: Arc<[String]>,
    /// `"NAME":` for each, as JSON has it.
    labels: Vec<String>,
    /// Several columns without a name cannot be told apart.
    has_unnamed: bool,
}

impl Table {
    /// Reads the names of the columns.
    pub fn open(mut text: Text, form: &Form) -> Result<Table, String> {
        let mut delimiters = form.delimiter.map_or(DELIMITERS.to_vec(), |delimiter| vec![delimiter]);
        // Spreadsheets say so in a first line that is no part of the table.
        let first = text.find(0, |byte| byte == b'\n' || byte == b'\r').unwrap_or_else(|end| end);
        if let [b's', b'e', b'p', b'=', delimiter] = *text.slice(0, first) {
            text.take_line();
            delimiters = vec![form.delimiter.unwrap_or(delimiter)];
        }
        while text.line_at(0) < form.head_line && text.byte(0).is_some() {
            text.take_line();
        }
        if form.head_line > 1 && text.byte(0).is_none() {
            return Err(format!("the file ends before line {}, which --head-line names", form.head_line));
        }
        let plain = |byte| Delimiter { byte, has_blank: false };
        let delimiters: Vec<Delimiter> = delimiters.into_iter().map(plain).collect();
        let mut found = None;
        for delimiter in &delimiters {
            // A file without any text has no rows either.
            let nothing = Record { line: 1, fields: Vec::new(), is_empty: true };
            let Some((record, end)) = head(&mut text, 0, *delimiter)? else {
                found = Some((*delimiter, nothing, 0));
                break;
            };
            if has_all(&record.fields, &form.wanted)? {
                found = Some((*delimiter, record, end));
                break;
            }
        }
        let Some((mut delimiter, mut record, mut end)) = found else {
            return Err(missing(&mut text, &delimiters, &form.wanted));
        };
        delimiter.has_blank = has_blank(&record.fields)
            && records::look(&mut text, end, delimiter)
                .is_some_and(|first| first.record.map_or(true, |row| has_blank(&row.fields)));
        if let Some(typed) = head(&mut text, 0, delimiter)? {
            (record, end) = typed;
        }
        text.take(end);
        let names = record.fields;
        let is_named = |name: &&String| !name.is_empty();
        for (index, name) in names.iter().enumerate().filter(|(_, name)| is_named(name)) {
            if let Some(first) = names[..index].iter().position(|earlier| earlier == name) {
                return Err(format!(
                    "line {}: columns {} and {} are both named '{name}': rename one",
                    record.line,
                    first + 1,
                    index + 1
                ));
            }
        }
        let has_unnamed = names.iter().filter(|name| name.is_empty()).count() > 1;
        let labels = names.iter().map(|name| format!("{}:", quoted(name))).collect();
        Ok(Table { text, delimiter, keeps_empty: form.keeps_empty, names: names.into(), labels, has_unnamed })
    }
    /// Its text.
    pub fn text(&self) -> &Text {
        &self.text
    }
    /// The next row and its line; `None` at the end.
    pub fn pull(&mut self) -> Option<(u64, Result<Row, String>)> {
        loop {
            let found = records::look(&mut self.text, 0, self.delimiter)?;
            self.text.take(found.end);
            match found.record {
                Ok(record) if record.is_empty && !self.keeps(&record) => {}
                Ok(record) => return Some((record.line, self.row(record.fields))),
                Err(Trouble { line, why }) => {
                    if self.text.byte(0).is_some_and(|byte| byte != b'\n' && byte != b'\r') {
                        self.text.take_line();
                    }
                    return Some((line, Err(why)));
                }
            }
        }
    }
    fn keeps(&self, empty: &Record) -> bool {
        self.keeps_empty && empty.fields.len() == self.names.len()
    }
    fn row(&self, mut fields: Vec<String>) -> Result<Row, String> {
        let expected = self.names.len();
        // Delimiters behind the last column are nothing.
        while fields.len() > expected && fields.last().is_some_and(String::is_empty) {
            fields.pop();
        }
        if fields.len() != expected {
            return Err(format!("it has {} fields, the line of column names has {expected}", fields.len()));
        }
        let mut text = String::from("{");
        for (index, field) in fields.iter().enumerate() {
            let is_named = !self.names[index].is_empty();
            if !is_named && index + 1 == expected && field.is_empty() {
                continue; // A delimiter at the end of a line begins no column.
            }
            if !is_named && self.has_unnamed {
                if field.trim().is_empty() {
                    continue;
                }
                return Err(format!("its field {} is '{field}', but that column has no name", index + 1));
            }
            if text.len() > 1 {
                text.push(',');
            }
            text.push_str(&self.labels[index]);
            text.push_str(&quoted(field));
        }
        text.push('}');
        Ok(Row::from_fields(&self.names, fields, text))
    }
}

/// A text as JSON has it.
fn quoted(text: &str) -> String {
    serde_json::Value::from(text).to_string()
}

/// Whether a blank stands behind each delimiter. A table is typed that way if its first row is so, too, or cannot be read
/// otherwise: a quote behind a blank opens nothing.
fn has_blank(fields: &[String]) -> bool {
    fields.len() > 1 && fields[1..].iter().all(|field| field.starts_with(' '))
}

/// The first record from a place on that is more than blanks and delimiters, and its end.
fn head(text: &mut Text, mut from: usize, delimiter: Delimiter) -> Result<Option<(Record, usize)>, String> {
    while let Some(found) = records::look(text, from, delimiter) {
        let record = found.record.map_err(|Trouble { line, why }| format!("line {line}: {why}"))?;
        if !record.is_empty {
            return Ok(Some((record, found.end)));
        }
        from = found.end;
    }
    Ok(None)
}

fn has_all(names: &[String], wanted: &[Vec<String>]) -> Result<bool, String> {
    for any in wanted {
        let mut is_there = false;
        for name in any {
            is_there |= row::find(names, name)?.is_some();
        }
        if !is_there {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Says what was found in place of the wanted columns, and where they are if they are further down.
fn missing(text: &mut Text, delimiters: &[Delimiter], wanted: &[Vec<String>]) -> String {
    let heads = delimiters.iter().filter_map(|delimiter| head(text, 0, *delimiter).ok()?);
    let Some((record, end)) = heads.max_by_key(|(record, _)| record.fields.len()) else {
        return "it has no line of column names".into();
    };
    let is_missing =
        |any: &&Vec<String>| !has_all(&record.fields, std::slice::from_ref(*any)).unwrap_or(true);
    let name = wanted.iter().find(is_missing).and_then(|any| any.first()).map_or("", String::as_str);
    let said = format!(
        "line {}: it has no column '{name}'; its columns: {}",
        record.line,
        row::listed(&record.fields)
    );
    for delimiter in delimiters {
        let mut from = end;
        for _ in 0..LOOKED_THROUGH {
            let Ok(Some((lower, end))) = head(text, from, *delimiter) else { break };
            if has_all(&lower.fields, wanted).unwrap_or(false) {
                return format!(
                    "{said}; line {0} has it: use --head-line {0} if that is where the table begins",
                    lower.line
                );
            }
            from = end;
        }
    }
    said
}

#[cfg(test)]
mod tests {
    use super::*;

    fn form(wanted: &[&str]) -> Form {
        Form { wanted: wanted.iter().map(|name| vec![name.to_string()]).collect(), ..Form::default() }
    }

    /// Its line, and itself or what is wrong.
    type Found = (u64, Result<String, String>);

    fn rows(form: &Form, bytes: &str) -> Result<Vec<Found>, String> {
        let mut table = Table::open(Text::of(bytes.as_bytes()), form)?;
        let rows = std::iter::from_fn(|| table.pull());
        Ok(rows.map(|(line, row)| (line, row.map(|row| row.json().to_owned()))).collect())
    }

    #[test]
    fn rows_are_found_however_people_save_them() {
        let expected = [(r#"{"id":"1","name":"Ada"}"#), (r#"{"id":"2","name":"b"}"#)];
        for bytes in [
            "id,name\n1,Ada\n2,b\n",
            "id;name\n1;Ada\n2;b\n",
            "id\tname\r\n1\tAda\r\n2\tb",
            "id|name\n1|Ada\n2|b",
            "sep=;\r\nid;name\r\n1;Ada\r\n2;b\r\n",
            "\n,\nid,name\n1,Ada\n,\n   \n\n2,b\n , \n",
            "id,name,\n1,Ada,\n2,b,\n",
            "id,name,,\n1,Ada,,\n2,b,,\n",
            "id, name\n1, Ada\n2, \"b\"\n",
            "id,name\n1,Ada,,\n2,b,\n",
        ] {
            let found: Vec<_> = rows(&form(&["id"]), bytes).unwrap().into_iter().map(|row| row.1).collect();
            assert_eq!(found, expected.map(|row| Ok(row.into())), "{bytes:?}");
        }
        let titled = Form { head_line: 3, ..form(&["id"]) };
        let found = rows(&titled, "People\n\nid,name\n1,Ada\n").unwrap();
        assert_eq!(found, [(4, Ok(expected[0].into()))]);
    }

    #[test]
    fn what_a_comma_reads_right_is_not_read_otherwise() {
        let found = rows(&form(&["a;b"]), "a;b,c\n1;2,3\n").unwrap();
        assert_eq!(found, [(2, Ok(r#"{"a;b":"1;2","c":"3"}"#.into()))]);
        // One column without a name is an index.
        let found = rows(&form(&["id"]), ",id\n0,7\n,8\n").unwrap();
        assert_eq!(found, [(2, Ok(r#"{"":"0","id":"7"}"#.into())), (3, Ok(r#"{"":"","id":"8"}"#.into()))]);
        let found = rows(&form(&["id"]), "id,name, x\n1, \"b\",c\n").unwrap();
        assert_eq!(found, [(2, Ok(r#"{"id":"1","name":" \"b\""," x":"c"}"#.into()))]);
        let found = rows(&form(&["id"]), "id, x\n1,  c\n").unwrap();
        assert_eq!(found, [(2, Ok(r#"{"id":"1","x":"c"}"#.into()))]);
        let found = rows(&form(&["id"]), "id, x\n1,c\n2, d\n").unwrap();
        assert_eq!(found[1], (3, Ok(r#"{"id":"2"," x":" d"}"#.into())));
        let found = rows(&form(&["id"]), "id, x, y\n1, \"a, b\", c\n").unwrap();
        assert_eq!(found, [(2, Ok(r#"{"id":"1","x":"a, b","y":"c"}"#.into()))]);
        assert_eq!(rows(&form(&["id"]), "\n , \n"), Ok(Vec::new()));
        assert_eq!(rows(&form(&["id"]), ""), Ok(Vec::new()));
    }

    #[test]
    fn what_is_wrong_with_the_columns_is_said_with_what_was_found() {
        for (bytes, said) in [
            (
                "People 2026;;\n\nid;name;city\n1;a;b\n",
                "line 1: it has no column 'id'; its columns: 'People 2026'",
            ),
            ("People 2026;;\n\nid;name;city\n1;a;b\n", "--head-line 3"),
            ("no;name\n1;a\n", "line 1: it has no column 'id'; its columns: 'no', 'name'"),
            ("id,name,name\n1,a,b\n", "line 1: columns 2 and 3 are both named 'name'"),
            ("Id,ID\n1,2\n", "'id' is ambiguous: it may be the column 'Id' or 'ID'"),
            ("id,\"name\n1,a\n", "line 1: a quote (\") that opens here is never closed"),
        ] {
            let why = rows(&form(&["id"]), bytes).unwrap_err();
            assert!(why.contains(said), "{bytes:?}: {why}");
        }
        let found = rows(&form(&["id"]), "id,,\n1,x,\n2,,\n3\n4,,,y\n").unwrap();
        assert!(found[0].1.as_ref().unwrap_err().contains("its field 2 is 'x'"));
        assert_eq!(found[1], (3, Ok(r#"{"id":"2"}"#.into())));
        assert!(found[2].1.as_ref().unwrap_err().contains("it has 1 fields"));
        assert!(found[3].1.as_ref().unwrap_err().contains("it has 4 fields"));
    }

    #[test]
    fn an_unclosed_quote_costs_its_own_row_only() {
        let found = rows(&form(&["id"]), "id,note\n1,ok\n2,\"open\n3,c\n4,d\n").unwrap();
        assert_eq!(
            found.iter().map(|(line, row)| (*line, row.is_ok())).collect::<Vec<_>>(),
            [(2, true), (3, false), (4, true), (5, true)]
        );
    }
}
