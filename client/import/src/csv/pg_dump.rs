//! Finds the tables in a plain-format dump of PostgreSQL. Their rows follow `COPY` statements, and the `CREATE TABLE`
//! statements before them have the types of their columns.

use crate::csv::columns::Type;
use crate::csv::escapes::END;
use crate::csv::options::{CsvOptions, Escapes};
use crate::csv::table::Known;
use crate::position::Position;
use crate::record::Halt;
use phoenixmldb_xdm::limits::CSV_ROW_BYTES_MAX;
use std::collections::HashMap;
use std::io::{BufRead, BufReader, Error, Read, Result};

/// The beginnings of the names of numeric types.
const NUMERIC_TYPES: [&str; 6] = ["smallint", "integer", "bigint", "numeric", "real", "double precision"];

/// The same for other types whose values are converted. All remaining ones are stored as strings.
const INFERRED_TYPES: [&str; 3] = ["boolean", "date", "timestamp"];

/// Most columns whose types are remembered, in all tables. The types of later ones are inferred from their values.
const TYPED_COLUMNS_MAX: usize = 1_000_000;

pub(super) fn is_dump(head: &[u8]) -> bool {
    head.starts_with(b"--")
        && head.split(|byte| *byte == b'\n').take(3).any(|line| line.trim_ascii() == b"-- PostgreSQL database dump")
}

/// The identifier at the start of a text, without its quotes, and what follows it.
fn identifier(text: &str) -> (String, &str) {
    let Some(mut rest) = text.strip_prefix('"') else {
        let (name, rest) = text.split_at(text.find([' ', '.', ',', ')']).unwrap_or(text.len()));
        return (name.to_owned(), rest);
    };
    let mut name = String::new();
    while let Some((part, behind)) = rest.split_once('"') {
        name.push_str(part);
        let Some(more) = behind.strip_prefix('"') else { return (name, behind) };
        name.push('"');
        rest = more;
    }
    (name + rest, "")
}

/// The name of a table, with its schema unless that is `public`, and what follows it.
fn table_name(text: &str) -> (String, &str) {
    let (first, rest) = identifier(text);
    let Some((table, rest)) = rest.strip_prefix('.').map(identifier) else { return (first, rest) };
    (if first == "public" { table } else { format!("{first}.{table}") }, rest)
}

/// The table and the columns of `COPY table (a, b) FROM stdin;`.
fn copy_statement(line: &str) -> Option<(String, Vec<String>)> {
    let (table, rest) = table_name(line.strip_prefix("COPY ")?.strip_suffix(" FROM stdin;")?);
    let (mut names, mut rest) = (Vec::new(), rest.strip_prefix(" ("));
    while let Some((name, behind)) = rest.map(identifier) {
        names.push(name);
        rest = behind.strip_prefix(", ");
    }
    Some((table, names))
}

/// The lines of a dump.
struct Lines<'a> {
    from: &'a mut dyn BufRead,
    line: Vec<u8>,
    number: u64,
}

impl Lines<'_> {
    /// Reads the next line, and returns whether there is one.
    fn advance(&mut self) -> Result<bool> {
        self.line.clear();
        self.number += 1;
        let count = (&mut *self.from).take(CSV_ROW_BYTES_MAX as u64 + 1).read_until(b'\n', &mut self.line)?;
        if count > CSV_ROW_BYTES_MAX {
            return Err(Error::other(format!("line {} is longer than {CSV_ROW_BYTES_MAX} bytes", self.number)));
        }
        Ok(count > 0)
    }
}

/// The rows of one table.
struct Data<'l, 'a> {
    lines: &'l mut Lines<'a>,
    given_bytes: usize,
    has_ended: bool,
}

impl Read for Data<'_, '_> {
    fn read(&mut self, into: &mut [u8]) -> Result<usize> {
        if !self.has_ended && self.given_bytes == self.lines.line.len() {
            // A row without its line end may have been cut anywhere.
            let is_whole = self.lines.advance()? && self.lines.line.ends_with(b"\n");
            (self.given_bytes, self.has_ended) = (0, self.lines.line.trim_ascii_end() == END);
            if !is_whole && !self.has_ended {
                self.lines.line.clear();
                return Err(Error::other("the dump is truncated: the data of a table does not end"));
            }
        }
        let count = if self.has_ended { 0 } else { (&self.lines.line[self.given_bytes..]).read(into)? };
        self.given_bytes += count;
        Ok(count)
    }
}

/// Reads a table: with the prefix of its documents, its rows, and what the dump says about them.
pub(super) type ReadTable<'a> =
    dyn FnMut(&str, &mut dyn BufRead, &CsvOptions, Known) -> std::result::Result<(), Halt> + 'a;

pub(super) fn tables(
    from: &mut dyn BufRead,
    options: &CsvOptions,
    read: &mut ReadTable<'_>,
) -> std::result::Result<(), Halt> {
    let options = CsvOptions {
        delimiter: Some(b'\t'),
        escapes: Some(Escapes::Backslash),
        header_line: Some(0),
        ..options.clone()
    };
    let mut lines = Lines { from, line: Vec::new(), number: 0 };
    let mut types = HashMap::<String, HashMap<String, Type>>::new();
    let (mut defined, mut typed_columns, mut has_tables): (Option<String>, usize, bool) = (None, 0, false);
    while lines.advance().map_err(|error| Halt::Stopped(Position::of_line(lines.number), error.to_string()))? {
        let line = String::from_utf8_lossy(lines.line.trim_ascii_end()).into_owned();
        if let Some(rest) = line.strip_prefix("CREATE TABLE ").or_else(|| line.strip_prefix("CREATE UNLOGGED TABLE ")) {
            defined = Some(table_name(rest).0);
        } else if let Some((table, column)) = defined.as_ref().zip(line.strip_prefix("    ")) {
            let (name, rest) = identifier(column);
            let is_array = rest.split(" DEFAULT ").next().is_some_and(|kind| kind.contains("[]"));
            let is_among = |kinds: &[&str]| !is_array && kinds.iter().any(|kind| rest.trim_start().starts_with(kind));
            if !is_among(&INFERRED_TYPES) && typed_columns < TYPED_COLUMNS_MAX {
                let kind = if is_among(&NUMERIC_TYPES) { Type::Number } else { Type::Verbatim };
                types.entry(table.clone()).or_default().insert(name, kind);
                typed_columns += 1;
            }
        } else if let Some((table, names)) = copy_statement(&line) {
            let known = Known { names, types: types.remove(&table).unwrap_or_default(), lines_before: lines.number };
            let given_bytes = lines.line.len();
            let data = Data { lines: &mut lines, given_bytes, has_ended: false };
            read(&format!("{table}/"), &mut BufReader::new(data), &options, known)?;
            has_tables = true;
        } else {
            defined = None;
        }
    }
    let no_data = "the dump has no COPY statements; create it without --inserts and --schema-only";
    if has_tables { Ok(()) } else { Err(Halt::Rejected(no_data.to_owned())) }
}
