//! Reads one CSV file as JSON objects. The first rows determine the layout and the types; the rest is streamed.

use crate::csv::cells::{Converted, Remark};
use crate::csv::columns::{Column, Conventions, Heading, Type, infer};
use crate::csv::header;
use crate::csv::notes::{Notes, Topic};
use crate::csv::numbers::Decimal;
use crate::csv::options::CsvOptions;
use crate::csv::records::Quoting;
use crate::csv::rows::{Form, Row, Rows, normalized};
use crate::limits::{CSV_SAMPLE_BYTES_MAX, CSV_SAMPLE_ROWS_MAX};
use crate::position::{Origin, Position};
use crate::record::{Halt, Record, Take};
use phoenixmldb_status::format::plural;
use phoenixmldb_xdm::error::quoted;
use serde_json::Value;
use std::collections::HashMap;
use std::io::BufRead;

/// First cells that mark a last row as a summary of the others.
const TOTALS: [&str; 6] = ["total", "totals", "grand total", "sum", "summe", "gesamt"];

/// What a file says about a table apart from its rows.
#[derive(Default)]
pub(super) struct Known {
    pub(super) names: Vec<String>,
    pub(super) types: HashMap<String, Type>,
    pub(super) lines_before: u64,
}

struct Table<'a> {
    /// The names of the columns; empty if the file has none.
    names: Vec<String>,
    columns: Vec<Column>,
    /// Each key as JSON, with its colon.
    written_keys: Vec<String>,
    conventions: Conventions<'a>,
    notes: &'a mut Notes,
}

const MALFORMED: &str = "a quoted value is not closed, or has an inner quote that is not doubled; if quotes are \
    ordinary characters in this file, add --quote none";

/// The first rows, and the error that has ended them.
fn sample(rows: &mut Rows<'_>, header_line: u64) -> (Vec<Row>, Option<String>) {
    let mut sample = Vec::new();
    let mut bytes = 0;
    while sample.len() < CSV_SAMPLE_ROWS_MAX && bytes < CSV_SAMPLE_BYTES_MAX {
        match rows.read() {
            Ok(Some(row)) if row.line < header_line => {}
            Ok(Some(row)) => {
                bytes += row.cells.iter().map(|cell| cell.len() + 1).sum::<usize>();
                sample.push(row);
            }
            ended => return (sample, ended.err()),
        }
    }
    (sample, None)
}

/// Removes the header, and any title above it, from the first rows, and returns it.
fn take_header(
    sample: &mut Vec<Row>,
    is_dump: bool,
    options: &CsvOptions,
    notes: &mut Notes,
) -> Result<Option<Row>, String> {
    match options.header_line {
        Some(0) => return Ok(None),
        Some(line) if sample.first().is_none_or(|first| first.line != line) => {
            return Err(format!("--header-line: no row begins on line {line}"));
        }
        None if sample.is_empty() || !header::find(sample, is_dump, notes)? => return Ok(None),
        Some(_) | None => {}
    }
    let header = sample.remove(0);
    match header.fault.or(header.is_malformed().then_some(MALFORMED)) {
        Some(why) => Err(format!("line {}: {why}", header.line)),
        None => Ok(Some(header)),
    }
}

impl Table<'_> {
    /// Errors that concern the whole file, and are found before anything is stored.
    fn check(&self, sample: &[Row], is_whole_file: bool) -> Result<(), String> {
        let options = self.conventions.options;
        let is_unknown = |name: &&String| is_whole_file && self.columns.iter().all(|column| column.key != **name);
        let as_text = options.text_column.iter().filter(|name| *name != "*").find(is_unknown);
        let as_number = options.number_column.iter().find(is_unknown);
        for (flag, name) in [("--text-column", as_text), ("--number-column", as_number)] {
            if let Some(name) = name {
                return Err(format!("{flag}: the file has no column {}", quoted(name)));
            }
        }
        for row in sample.iter().filter(|row| !row.is_malformed()) {
            let cells = self.columns.iter().zip(row.cells.iter().zip(&row.forms));
            for (column, (cell, form)) in cells.filter(|(column, _)| column.kind == Type::Number) {
                column.convert(cell, form, &self.conventions).map_err(|why| format!("line {}: {why}", row.line))?;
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
        let Row { line, last_line, fault, .. } = *row;
        fault.map_or(Ok(()), Err)?;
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
        let mut object = String::from('{');
        for (at, column) in self.columns.iter().enumerate() {
            let (cell, form) = (row.cells.get(at).map_or("", String::as_str), row.forms.get(at).unwrap_or(&Form::Bare));
            if cell.is_empty() && !column.is_named && !self.names.is_empty() {
                continue;
            }
            let Converted { json, remark } = column.convert(cell, form, &self.conventions)?;
            if json == "\"\"" && !self.conventions.is_dump && row.forms.iter().all(|form| *form == Form::Exact) {
                let note = || {
                    format!("line {line} has a quoted empty value, which is an empty string; --null '' makes it null")
                };
                self.notes.add(Topic::EmptyString, note);
            }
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
                Some(Remark::Rewritten(flag)) => {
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
            object.extend([if object.len() > 1 { "," } else { "" }, &self.written_keys[at], &json]);
        }
        Ok(object + "}")
    }

    fn note_empty_rows(&mut self, count: u64, place: impl Fn() -> String) {
        (0..count).for_each(|_| {
            self.notes.count(Topic::EmptyRow, || format!("a row without a value was skipped {}", place()))
        });
    }

    /// Notes what is remarkable about the end of the file. `last` is its last row of data.
    fn note_end(&mut self, rows: &Rows<'_>, last: Option<&Row>) {
        if let Some(first) = rows.footer.front() {
            let skipped = plural(rows.footer.len(), "row");
            self.notes.add(Topic::Footer, || format!("skipped {skipped} at the end, from line {}", first.line));
        }
        self.note_empty_rows(if self.columns.len() == 1 { rows.last_blank_lines } else { 0 }, || {
            "at the end".to_owned()
        });
        let is_total = |cell: &str| TOTALS.iter().any(|word| cell.trim_end_matches(':').eq_ignore_ascii_case(word));
        match last {
            _ if rows.is_dump() => {}
            None => self.notes.add(Topic::NoRows, || "the file has no data rows".to_owned()),
            Some(row) if row.values().next().is_some_and(is_total) => self.notes.add(Topic::Total, || {
                let next = format!("--skip-footer {} skips it", rows.footer.len() + 1);
                format!("line {} looks like a row of totals, but was read as data; {next}", row.line)
            }),
            Some(_) => {}
        }
    }
}

fn headings(names: &[String], header: Option<&Row>, width: usize, types: &HashMap<String, Type>) -> Vec<Heading> {
    let heading = |(at, key): (usize, String)| Heading {
        is_named: names.get(at).is_some_and(|name| !name.is_empty()),
        is_padded: matches!(header.and_then(|header| header.forms.get(at)), Some(Form::Padded(_))),
        declared: types.get(&key).copied(),
        key,
    };
    header::keys(names, width).into_iter().enumerate().map(heading).collect()
}

/// Gives each data row of a table to `take`.
pub(super) fn objects(
    text: &mut dyn BufRead,
    options: &CsvOptions,
    known: Known,
    notes: &mut Notes,
    take: &mut Take<'_>,
) -> Result<(), Halt> {
    let Known { names, types, lines_before } = known;
    // Unlike a file, one table of several is not all that a fault leaves unread.
    let halt = |why| {
        if lines_before == 0 { Halt::Rejected(why) } else { Halt::Stopped(Position::of_line(lines_before + 1), why) }
    };
    let mut rows = Rows::open(text, options, lines_before).map_err(halt)?;
    let (mut sample, failure) = sample(&mut rows, options.header_line.unwrap_or(0));
    let header =
        take_header(&mut sample, rows.is_dump(), options, notes).map_err(|why| halt(failure.clone().unwrap_or(why)))?;
    if let Some(why) = failure.as_ref().filter(|_| sample.is_empty()) {
        return Err(halt(why.clone()));
    }
    let names =
        header.as_ref().map_or(names, |header| header.cells.iter().map(|name| normalized(name.trim())).collect());
    // Files that were concatenated repeat their header.
    let is_header = |row: &Row| names.len() > 1 && header.as_ref().is_some_and(|header| row.cells == header.cells);
    let repeats = |line: u64| format!("line {line} repeats the header; such lines were skipped");
    for row in sample.extract_if(.., |row| is_header(row)) {
        notes.count(Topic::RepeatedHeader, || repeats(row.line));
    }
    let width =
        if names.is_empty() { sample.iter().map(|row| row.cells.len()).max().unwrap_or(0) } else { names.len() };
    let conventions = Conventions::of(&sample, rows.delimiter, rows.is_dump(), options);
    let columns = infer(headings(&names, header.as_ref(), width, &types), &sample, &conventions);
    let written_keys = columns.iter().map(|column| format!("{}:", Value::from(column.key.as_str()))).collect();
    let mut table = Table { names: names.clone(), columns, written_keys, conventions, notes };
    table.check(&sample, lines_before == 0).map_err(halt)?;
    table.note_repeated_names();
    let mut last: Option<Row> = None;
    for row in sample.into_iter().map(Ok).chain(failure.map(Err)).chain(std::iter::from_fn(|| rows.read().transpose()))
    {
        let row =
            row.map_err(|why| Halt::Stopped(Position::of_line(last.as_ref().map_or(0, |row| row.last_line) + 1), why))?;
        if is_header(&row) {
            table.notes.count(Topic::RepeatedHeader, || repeats(row.line));
            continue;
        }
        // An empty line is a row only if the table has one column.
        if width > 1 && row.cells == [""] {
            continue;
        }
        table.note_empty_rows(row.empty_rows, || format!("before line {}", row.line));
        let text = table.object(&row).map(String::into_bytes).map_err(|why| match row.last_line > row.line {
            true => format!("lines {} to {} were read as one row: {why}", row.line, row.last_line),
            false => why,
        });
        take(Record { origin: Origin::at(Position::of_line(row.line)), text })?;
        last = Some(row);
    }
    table.note_end(&rows, last.as_ref());
    Ok(())
}
