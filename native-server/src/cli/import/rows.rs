//! The rows of a file, whether it is CSV or JSON.

use super::objects::Objects;
use super::row::Row;
use super::table::{Form, Table};
use super::text::Text;
use encoding_rs::Encoding;
use std::path::Path;

/// The rows of a file with the number of the line on which each begins.
pub struct Rows {
    source: Source,
    is_broken: bool,
}

enum Source {
    Table(Table),
    Objects(Objects),
}

impl Rows {
    /// Opens a file; its extension says what it is.
    pub fn open(path: &Path, encoding: Option<&'static Encoding>, form: &Form) -> Result<Rows, String> {
        let extension = path.extension().and_then(|extension| extension.to_str()).unwrap_or_default();
        let extension = extension.to_ascii_lowercase();
        let text = || Text::open(path, encoding);
        let source = match extension.as_str() {
            "csv" => Source::Table(Table::open(text()?, form)?),
            "tsv" => {
                let delimiter = form.delimiter.or(Some(b'\t'));
                Source::Table(Table::open(text()?, &Form { delimiter, ..form.clone() })?)
            }
            "jsonl" | "ndjson" | "json" => Source::Objects(Objects::open(text()?)),
            _ => {
                // A missing file is the nearer reason.
                std::fs::metadata(path).map_err(|error| error.to_string())?;
                return Err("the file name must end in .csv, .tsv, .jsonl, .ndjson or .json".into());
            }
        };
        Ok(Rows { source, is_broken: false })
    }
    fn text(&self) -> &Text {
        match &self.source {
            Source::Table(table) => table.text(),
            Source::Objects(objects) => objects.text(),
        }
    }
    /// Size of the file.
    pub fn total_bytes(&self) -> u64 {
        self.text().total_bytes()
    }
    /// Bytes read.
    pub fn offset(&self) -> u64 {
        self.text().read_bytes()
    }
    /// The next row and its line; `None` at the end.
    pub fn pull(&mut self) -> Option<(u64, Result<Row, String>)> {
        if self.is_broken {
            return None;
        }
        let row = match &mut self.source {
            Source::Table(table) => table.pull(),
            Source::Objects(objects) => objects.pull(),
        };
        // A row that ends where reading failed may be half a row.
        if let Some(why) = self.text().failure() {
            let line = row.map_or_else(|| self.text().line_at(0), |(line, _)| line);
            let why = format!("the file cannot be read past this point: {why}");
            self.is_broken = true;
            return Some((line, Err(why)));
        }
        row
    }
}
