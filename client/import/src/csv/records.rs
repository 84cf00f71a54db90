//! Reads records so that a stray quote costs one row, and not the rows that it would otherwise enclose.

use crate::limits::{CSV_TOP_ROWS_MAX, REREAD_BYTES_MIN, REREAD_FACTOR};
use phoenixmldb_xdm::csv::{Dialect, Field, Reader, Record};
use phoenixmldb_xdm::limits::CSV_COLUMNS_MAX;
use std::collections::VecDeque;
use std::io::{BufRead, Read, Result};

/// An input that remembers the bytes of the current record, and can take them back.
struct Tape<R> {
    from: R,
    unread: VecDeque<u8>,
    record: Vec<u8>,
    fresh_bytes: usize,
    has_failed: bool,
}

impl<R: BufRead> Read for Tape<R> {
    fn read(&mut self, into: &mut [u8]) -> Result<usize> {
        let count = self.fill_buf()?.read(into)?;
        self.consume(count);
        Ok(count)
    }
}

impl<R: BufRead> BufRead for Tape<R> {
    fn fill_buf(&mut self) -> Result<&[u8]> {
        if self.unread.is_empty() {
            let bytes = self.from.fill_buf().inspect_err(|_| self.has_failed = true)?;
            let count = bytes.len();
            self.unread.extend(bytes);
            self.from.consume(count);
            self.fresh_bytes += count;
        }
        Ok(self.unread.as_slices().0)
    }

    fn consume(&mut self, count: usize) {
        self.record.extend_from_slice(&self.unread.as_slices().0[..count]);
        self.unread.consume(count);
    }
}

/// What the quotes of a record did to it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Quoting {
    Valid,
    /// It is valid, but a quoted value spans lines that look like rows.
    SpansRows,
    /// It is a line of tab-separated text whose quotes were read as ordinary characters.
    Literal,
    Malformed,
}

pub(super) struct Parsed {
    pub(super) line: u64,
    pub(super) last_line: u64,
    pub(super) fields: Vec<Field>,
    pub(super) quoting: Quoting,
}

pub(super) struct Records<R> {
    reader: Reader<Tape<R>>,
    delimiter: u8,
    /// Whether quotes may be ordinary characters, as the media type of tab-separated text has it.
    is_lenient: bool,
    /// The number of fields in the last valid record that had several.
    width: Option<usize>,
    reread_bytes: usize,
}

fn is_line_end(byte: &u8) -> bool {
    matches!(byte, b'\n' | b'\r')
}

/// A field of tab-separated text, which loses its quotes only if they are valid.
fn lenient_field(written: &[u8]) -> Field {
    let inner = written.trim_ascii().strip_prefix(b"\"").and_then(|rest| rest.strip_suffix(b"\""));
    let unquoted = inner.and_then(|inner| {
        let mut bytes = Vec::new();
        let mut rest = inner.iter().copied();
        while let Some(byte) = rest.next() {
            bytes.push(if byte == b'"' { rest.next().filter(|next| *next == byte)? } else { byte });
        }
        Some(bytes)
    });
    Field { is_quoted: unquoted.is_some(), bytes: unquoted.unwrap_or_else(|| written.to_vec()), leading_spaces: 0 }
}

impl<R: BufRead> Records<R> {
    pub(super) fn new(from: R, dialect: Dialect, is_lenient: bool) -> Self {
        let tape = Tape { from, unread: VecDeque::new(), record: Vec::new(), fresh_bytes: 0, has_failed: false };
        Self {
            reader: Reader::new(tape, dialect),
            delimiter: dialect.delimiter,
            is_lenient,
            width: None,
            reread_bytes: 0,
        }
    }

    /// Takes the beginning of the text for that of this line.
    pub(super) fn start_at(&mut self, line: u64) {
        self.reader.restart(line);
    }

    /// Whether most later lines of the current record have as many fields as a row. A valid record needs more evidence:
    /// exactly as many, also on its first line.
    fn spans_rows(&mut self, is_valid: bool) -> bool {
        let delimiter = self.delimiter;
        let lines = self.reader.input().record.split(is_line_end).filter(|line| !line.is_empty());
        let mut widths = lines.map(|line| line.split(|byte| *byte == delimiter).count()).take(CSV_TOP_ROWS_MAX);
        let first = widths.next().unwrap_or(1);
        let width = self.width.unwrap_or(first);
        let later: Vec<usize> = widths.collect();
        let rows = later.iter().filter(|fields| **fields == width || (**fields > width && !is_valid)).count();
        rows > 0 && rows * 2 >= later.len() && (first == width || !is_valid)
    }

    /// Takes back all but the first line of the current record. Returns whether the limit allowed it.
    fn keep_first_line(&mut self, line: u64) -> bool {
        let tape = self.reader.input();
        let end = tape.record.iter().position(is_line_end).unwrap_or(tape.record.len());
        let next = end + if tape.record[end..].starts_with(b"\r\n") { 2 } else { 1 };
        let later = tape.record.get(next..).unwrap_or_default();
        if self.reread_bytes + later.len() > REREAD_BYTES_MIN + REREAD_FACTOR * tape.fresh_bytes {
            return false;
        }
        self.reread_bytes += later.len();
        later.iter().rev().for_each(|byte| tape.unread.push_front(*byte));
        tape.record.truncate(end);
        self.reader.restart(line + 1);
        true
    }

    /// The current record, which is one line with stray quotes.
    fn stray(&mut self, line: u64) -> Parsed {
        let delimiter = self.delimiter;
        let written = self.reader.input().record.split(is_line_end).next().unwrap_or_default();
        let fields = written.split(|byte| *byte == delimiter).take(CSV_COLUMNS_MAX + 1).map(lenient_field);
        let fields: Vec<Field> = fields.collect();
        let is_literal = self.is_lenient && fields.len() <= CSV_COLUMNS_MAX;
        Parsed {
            line,
            last_line: line,
            fields,
            quoting: if is_literal { Quoting::Literal } else { Quoting::Malformed },
        }
    }

    /// The next record, or `None` at the end. After an error the rest of the text cannot be read.
    pub(super) fn read(&mut self) -> Result<Option<Parsed>> {
        self.reader.input().record.clear();
        let line = self.reader.line();
        let Record { fields, is_malformed, .. } = match self.reader.record() {
            Ok(Some(record)) => record,
            Ok(None) => return Ok(None),
            // In a large file, an unclosed quote reaches the limit of a row before the end.
            Err(_) if !self.reader.input().has_failed && self.spans_rows(false) && self.keep_first_line(line) => {
                return Ok(Some(self.stray(line)));
            }
            Err(error) => return Err(error),
        };
        let is_terminated = self.reader.input().record.last().is_some_and(is_line_end);
        let last_line = self.reader.line() - u64::from(is_terminated);
        let spans_rows = last_line > line && (is_malformed || self.width.is_some()) && self.spans_rows(!is_malformed);
        let is_stray = if is_malformed { spans_rows || last_line == line } else { spans_rows && self.is_lenient };
        if is_stray && (last_line == line || self.keep_first_line(line)) {
            return Ok(Some(self.stray(line)));
        }
        if !is_malformed && fields.len() > 1 {
            self.width = Some(fields.len());
        }
        let quoting = match (is_malformed, spans_rows) {
            (true, _) => Quoting::Malformed,
            (false, true) => Quoting::SpansRows,
            (false, false) => Quoting::Valid,
        };
        Ok(Some(Parsed { line, last_line, fields, quoting }))
    }
}
