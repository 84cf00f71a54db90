//! Reads one CSV file as JSON objects. The first rows determine the layout and the types; the rest is streamed.

use crate::files::csv::columns::{Column, Type, infer};
use crate::files::csv::header;
use crate::files::csv::numbers::{Decimal, is_number};
use crate::files::csv::options::CsvOptions;
use crate::files::csv::rows::{Row, Rows, evident_encoding};
use crate::files::limits::{CSV_SAMPLE_BYTES_MAX, CSV_SAMPLE_ROWS_MAX};
use crate::files::utf8::decoded;
use phoenixmldb_xdm::error::quoted;
use serde_json::Value;
use std::collections::BTreeMap;
use std::io::BufRead;
use std::ops::ControlFlow;

/// First cells that mark a last row as a summary of the others.
const TOTALS: [&str; 6] = ["total", "totals", "grand total", "sum", "summe", "gesamt"];

/// Receives the line of a data row, and its JSON object or the reason why there is none.
pub(super) type Take<'a> = dyn FnMut(u64, Result<String, String>) -> ControlFlow<()> + 'a;

/// What a note is about. Only the first note on each topic is kept, so that their number is bounded.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) enum Topic {
    Encoding,
    Title,
    Header,
    Key(usize),
    Decimal,
    RepeatedHeader,
    ShortRow,
    Value(usize),
    Total,
    NoRows,
}

pub(super) type Notes = BTreeMap<Topic, String>;

struct Table<'a> {
    /// The cells of the header; empty if the file has none.
    names: Vec<String>,
    columns: Vec<Column>,
    delimiter: u8,
    notes: &'a mut Notes,
}

fn malformed() -> String {
    "a quoted value is not closed, or has an inner quote that is not doubled".to_owned()
}

fn sample(rows: &mut Rows<'_>, header_line: u64) -> Result<Vec<Row>, String> {
    let mut sample = Vec::new();
    let mut bytes = 0;
    while sample.len() < CSV_SAMPLE_ROWS_MAX
        && bytes < CSV_SAMPLE_BYTES_MAX
        && let Some(row) = rows.read()?
    {
        if row.line >= header_line {
            bytes += row.cells.iter().map(|cell| cell.len() + 1).sum::<usize>();
            sample.push(row);
        }
    }
    Ok(sample)
}

/// Removes the header, and any title above it, from the first rows. Returns the cells of the header.
fn take_header(sample: &mut Vec<Row>, options: &CsvOptions, notes: &mut Notes) -> Result<Vec<String>, String> {
    match options.header_line {
        Some(0) => return Ok(Vec::new()),
        Some(line) if sample.first().is_none_or(|first| first.line != line) => {
            return Err(format!("--header-line: no row begins on line {line}"));
        }
        Some(_) => {}
        None if sample.is_empty() => return Ok(Vec::new()),
        None => {
            let at = header::position(sample);
            let line = sample[at].line;
            if at > 0 {
                let title = quoted(sample[0].values().next().unwrap_or_default());
                let note = format!("line {line} is the header, and the title above it, {title}, was skipped");
                notes.insert(Topic::Title, format!("{note}; --header-line overrides this"));
            }
            if sample[at].values().any(is_number) {
                let note = format!("line {line} is the header but has numbers; if it is data, add --header-line 0");
                notes.insert(Topic::Header, note);
            }
            sample.drain(..at);
        }
    }
    let header = sample.remove(0);
    if header.is_malformed { Err(format!("line {}: {}", header.line, malformed())) } else { Ok(header.cells) }
}

impl Table<'_> {
    fn note(&mut self, topic: Topic, text: impl FnOnce() -> String) {
        self.notes.entry(topic).or_insert_with(text);
    }

    /// Errors that concern the whole file, and are found before anything is stored.
    fn check(&self, sample: &[Row], options: &CsvOptions) -> Result<(), String> {
        let is_known = |name: &&String| *name == "*" || self.columns.iter().any(|column| column.key == **name);
        if let Some(name) = options.text_column.iter().find(|name| !is_known(name)) {
            return Err(format!("--text-column: the file has no column {}", quoted(name)));
        }
        for row in sample.iter().filter(|row| !row.is_malformed) {
            for (column, cell) in self.columns.iter().zip(&row.cells) {
                column.convert(cell, self.delimiter).map_err(|why| format!("line {}: {why}", row.line))?;
            }
        }
        Ok(())
    }

    fn object(&mut self, row: &Row) -> Result<String, String> {
        let line = row.line;
        if row.is_malformed {
            return Err(malformed());
        }
        if row.extent() > self.columns.len() {
            let next = "quote values that contain the delimiter, or set --delimiter or --header-line";
            return Err(format!(
                "the row has {} values, but the table has only {}; {next}",
                row.extent(),
                self.columns.len()
            ));
        }
        if self.columns.iter().skip(row.cells.len()).any(|column| column.is_named) {
            self.note(Topic::ShortRow, || format!("line {line} is shorter than the header; missing values are null"));
        }
        let mut members = Vec::new();
        for (at, column) in self.columns.iter().enumerate() {
            let cell = row.cells.get(at).map_or("", String::as_str);
            if cell.is_empty() && !column.is_named {
                continue;
            }
            let converted = column.convert(cell, self.delimiter)?;
            let key = &column.key;
            if let Some(name) = self.names.get(at).filter(|name| *name != key) {
                let fault = if name.is_empty() { "has no name" } else { "repeats a name" };
                let note = || format!("column {} {fault}, and is stored as {}", at + 1, quoted(key));
                self.notes.entry(Topic::Key(at)).or_insert_with(note);
            }
            if let Some(doubt) = converted.doubt {
                self.notes.entry(Topic::Value(at)).or_insert_with(|| {
                    let value = format!("{} in column {}", quoted(cell), quoted(key));
                    format!("line {line}: {value} is {doubt}; such values are stored as strings")
                });
            }
            if column.kind == Type::Number && column.decimal == Some(Decimal::Comma) && cell.contains([',', '.']) {
                self.notes.entry(Topic::Decimal).or_insert_with(|| {
                    format!("numbers have a decimal comma: {} on line {line} is {}", quoted(cell), converted.json)
                });
            }
            members.push(format!("{}:{}", Value::from(key.as_str()), converted.json));
        }
        Ok(format!("{{{}}}", members.join(",")))
    }
}

fn stream(
    rows: &mut Rows<'_>,
    options: &CsvOptions,
    notes: &mut Notes,
    take: &mut Take<'_>,
) -> Result<ControlFlow<()>, String> {
    let mut sample = sample(rows, options.header_line.unwrap_or(0))?;
    let names = take_header(&mut sample, options, notes)?;
    let width =
        if names.is_empty() { sample.iter().map(|row| row.cells.len()).max().unwrap_or(0) } else { names.len() };
    // Files that were concatenated repeat their header.
    let is_header = |row: &Row| names.len() > 1 && row.cells == names;
    let mut repeated_header = sample.iter().find(|row| is_header(row)).map(|row| row.line);
    sample.retain(|row| !is_header(row));
    let columns = infer(&names, header::keys(&names, width), &sample, options);
    let mut table = Table { names: names.clone(), columns, delimiter: rows.delimiter, notes };
    table.check(&sample, options)?;
    let mut last = None;
    for row in sample.into_iter().map(Ok).chain(std::iter::from_fn(|| rows.read().transpose())) {
        let row = row.map_err(|why| format!("{why}; the rest of the file was not read"))?;
        if is_header(&row) {
            repeated_header = repeated_header.or(Some(row.line));
            continue;
        }
        if take(row.line, table.object(&row)).is_break() {
            return Ok(ControlFlow::Break(()));
        }
        last = Some(row);
    }
    if let Some(line) = repeated_header {
        table.note(Topic::RepeatedHeader, || format!("line {line} repeats the header; such lines were skipped"));
    }
    let is_total = |cell: &str| TOTALS.iter().any(|word| cell.trim_end_matches(':').eq_ignore_ascii_case(word));
    match last {
        None => table.note(Topic::NoRows, || "the file has no data rows".to_owned()),
        Some(row) if row.values().next().is_some_and(is_total) => {
            table.note(Topic::Total, || format!("line {} looks like a row of totals, but was read as data", row.line));
        }
        Some(_) => {}
    }
    Ok(ControlFlow::Continue(()))
}

/// Gives each data row to `take`. Error: the file, or the rest of it, cannot be read as CSV.
pub(super) fn objects(
    file: &mut dyn BufRead,
    options: &CsvOptions,
    notes: &mut Notes,
    take: &mut Take<'_>,
) -> Result<ControlFlow<()>, String> {
    let encoding = options.encoding.or(evident_encoding(file.fill_buf().map_err(|error| error.to_string())?));
    let mut read = |text: &mut dyn BufRead| -> Result<ControlFlow<()>, String> {
        let mut rows = Rows::open(text, options)?;
        let ended = stream(&mut rows, options, notes, take);
        if let Some(line) = rows.legacy_line {
            let note = format!("line {line} is not UTF-8, and was read as Windows-1252; --encoding overrides this");
            notes.insert(Topic::Encoding, note);
        }
        ended
    };
    match encoding {
        Some(encoding) => read(&mut decoded(file, encoding)),
        None => read(file),
    }
}
