//! Reads one CSV file as JSON objects. The first rows determine the layout and the types; the rest is streamed.

use crate::csv::cells::{Converted, Remark};
use crate::csv::columns::{Column, Type, infer};
use crate::csv::header;
use crate::csv::notes::{Notes, Topic};
use crate::csv::numbers::Decimal;
use crate::csv::options::CsvOptions;
use crate::csv::records::Quoting;
use crate::csv::rows::{Row, Rows, evident_encoding};
use crate::limits::{CSV_SAMPLE_BYTES_MAX, CSV_SAMPLE_ROWS_MAX};
use crate::utf8::decoded;
use phoenixmldb_status::format::plural;
use phoenixmldb_xdm::error::quoted;
use serde_json::Value;
use std::io::BufRead;
use std::ops::ControlFlow;

/// First cells that mark a last row as a summary of the others.
const TOTALS: [&str; 6] = ["total", "totals", "grand total", "sum", "summe", "gesamt"];

/// Receives the line of a data row, and its JSON object or the reason why there is none.
pub(super) type Take<'a> = dyn FnMut(u64, Result<String, String>) -> ControlFlow<()> + 'a;

struct Table<'a> {
    /// The cells of the header; empty if the file has none.
    names: Vec<String>,
    columns: Vec<Column>,
    delimiter: u8,
    options: &'a CsvOptions,
    notes: &'a mut Notes,
}

const MALFORMED: &str = "a quoted value is not closed, or has an inner quote that is not doubled; if quotes are \
    ordinary characters in this file, add --quote none";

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
        None => header::skip_title(sample, notes),
    }
    let header = sample.remove(0);
    if header.is_malformed() { Err(format!("line {}: {MALFORMED}", header.line)) } else { Ok(header.cells) }
}

impl Table<'_> {
    /// Errors that concern the whole file, and are found before anything is stored.
    fn check(&self, sample: &[Row]) -> Result<(), String> {
        let is_unknown = |name: &&String| self.columns.iter().all(|column| column.key != **name);
        let as_text = self.options.text_column.iter().filter(|name| *name != "*").find(is_unknown);
        let as_number = self.options.number_column.iter().find(is_unknown);
        for (flag, name) in [("--text-column", as_text), ("--number-column", as_number)] {
            if let Some(name) = name {
                return Err(format!("{flag}: the file has no column {}", quoted(name)));
            }
        }
        for row in sample.iter().filter(|row| !row.is_malformed()) {
            for (column, cell) in self.columns.iter().zip(&row.cells).filter(|(column, _)| column.kind == Type::Number)
            {
                let converted = column.convert(cell, self.delimiter, self.options);
                converted.map_err(|why| format!("line {}: {why}", row.line))?;
            }
        }
        Ok(())
    }

    fn note_repeated_names(&mut self) {
        for (at, (name, column)) in self.names.iter().zip(&self.columns).enumerate() {
            if column.is_named && *name != column.key {
                let note = || format!("column {} repeats a name, and is stored as {}", at + 1, quoted(&column.key));
                self.notes.count(Topic::RepeatedName, note);
            }
        }
    }

    /// Error: the row does not fit the table.
    fn check_layout(&mut self, row: &Row) -> Result<(), String> {
        let Row { line, last_line, .. } = *row;
        match row.quoting {
            Quoting::Valid => {}
            Quoting::Malformed => return Err(MALFORMED.to_owned()),
            Quoting::SpansRows => self.notes.count(Topic::SpansRows, || {
                let next = "if quotes are ordinary characters in this file, add --quote none";
                format!("lines {line} to {last_line} are one row, because a quoted value spans them; {next}")
            }),
            Quoting::Literal => self.notes.count(Topic::LiteralQuotes, || {
                format!(
                    "line {line} has quotes that were read as ordinary characters; --quote none does so on all lines"
                )
            }),
        }
        if row.extent() > self.columns.len() {
            let next = "quote values that contain the delimiter, or set --delimiter or --header-line";
            let width = self.columns.len();
            return Err(format!("the row has {} values, but the table has only {width}; {next}", row.extent()));
        }
        if self.columns.iter().skip(row.cells.len()).any(|column| column.is_named) {
            self.notes
                .add(Topic::ShortRow, || format!("line {line} is shorter than the header; missing values are null"));
        }
        Ok(())
    }

    fn object(&mut self, row: &Row) -> Result<String, String> {
        self.check_layout(row)?;
        let line = row.line;
        let mut members = Vec::new();
        for (at, column) in self.columns.iter().enumerate() {
            let cell = row.cells.get(at).map_or("", String::as_str);
            if cell.is_empty() && !column.is_named {
                continue;
            }
            let Converted { json, remark } = column.convert(cell, self.delimiter, self.options)?;
            let key = &column.key;
            if !column.is_named && !self.names.is_empty() {
                let note = || format!("column {} has no name, and is stored as {}", at + 1, quoted(key));
                self.notes.add(Topic::UnnamedColumn, note);
            }
            let value = || format!("line {line}: {} in column {}", quoted(cell), quoted(key));
            match remark {
                Some(Remark::Doubt(doubt)) => self.notes.add(Topic::Doubt(at), || {
                    let (what, next) = doubt.explanation();
                    format!("{} is {what}; such values are stored as strings{next}", value())
                }),
                Some(Remark::Guess(flag)) => {
                    self.notes
                        .add(Topic::Rewritten(at), || format!("{} was read as {json}; {flag} overrides this", value()));
                }
                None => {}
            }
            let has_comma = column.kind == Type::Number && column.decimal == Some(Decimal::Comma);
            if has_comma && cell.contains([',', '.']) && !json.starts_with('"') {
                let note = || format!("numbers have a decimal comma: {} on line {line} is {json}", quoted(cell));
                self.notes.add(Topic::Decimal, note);
            }
            members.push(format!("{}:{json}", Value::from(key.as_str())));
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
    let repeats = |line: u64| format!("line {line} repeats the header; such lines were skipped");
    for row in sample.extract_if(.., |row| is_header(row)) {
        notes.count(Topic::RepeatedHeader, || repeats(row.line));
    }
    let columns = infer(&names, header::keys(&names, width), &sample, rows.delimiter, options);
    let mut table = Table { names: names.clone(), columns, delimiter: rows.delimiter, options, notes };
    table.check(&sample)?;
    table.note_repeated_names();
    let mut last: Option<Row> = None;
    for row in sample.into_iter().map(Ok).chain(std::iter::from_fn(|| rows.read().transpose())) {
        let read = last.as_ref().map_or(0, |row| row.last_line);
        let row = row.map_err(|why| format!("{why}; the rest of the file, after line {read}, was not stored"))?;
        if is_header(&row) {
            table.notes.count(Topic::RepeatedHeader, || repeats(row.line));
            continue;
        }
        let object = table.object(&row).map_err(|why| match row.last_line > row.line {
            true => format!("lines {} to {} were read as one row: {why}", row.line, row.last_line),
            false => why,
        });
        if take(row.line, object).is_break() {
            return Ok(ControlFlow::Break(()));
        }
        last = Some(row);
    }
    if let Some(first) = rows.footer.front() {
        let skipped = plural(rows.footer.len(), "row");
        notes.add(Topic::Footer, || format!("skipped {skipped} at the end, from line {}", first.line));
    }
    let is_total = |cell: &str| TOTALS.iter().any(|word| cell.trim_end_matches(':').eq_ignore_ascii_case(word));
    match last {
        None => notes.add(Topic::NoRows, || "the file has no data rows".to_owned()),
        Some(row) if row.values().next().is_some_and(is_total) => notes.add(Topic::Total, || {
            let next = format!("--skip-footer {} skips it", rows.footer.len() + 1);
            format!("line {} looks like a row of totals, but was read as data; {next}", row.line)
        }),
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
            notes.add(Topic::Encoding, || note);
        }
        ended
    };
    match encoding {
        Some(encoding) => read(&mut decoded(file, encoding)),
        None => read(file),
    }
}
