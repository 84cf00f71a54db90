//! From bytes to rows of text: detects the encoding and the delimiter.

use crate::csv::options::CsvOptions;
use crate::csv::records::{Parsed, Quoting, Records};
use crate::limits::{CSV_SAMPLE_BYTES_MAX, CSV_TOP_ROWS_MAX};
use encoding_rs::{Encoding, UTF_16BE, UTF_16LE, WINDOWS_1252};
use icu_normalizer::ComposingNormalizerBorrowed;
use phoenixmldb_xdm::csv::Dialect;
use std::borrow::Cow;
use std::collections::{BTreeMap, VecDeque};
use std::io::{BufRead, Chain, Cursor, Read};

/// Later ones win a tie: a comma is more likely to occur within a value.
const DELIMITERS: [u8; 4] = *b"|,;\t";

/// Consecutive non-ASCII bytes that Western European text does not have, but other legacy encodings do.
const FOREIGN_RUN_BYTES: usize = 4;

/// A row with at least one value.
#[derive(Clone)]
pub(super) struct Row {
    pub(super) line: u64,
    pub(super) last_line: u64,
    /// Trimmed, and in Unicode NFC.
    pub(super) cells: Vec<String>,
    pub(super) quoting: Quoting,
    pub(super) follows_blank: bool,
}

impl Row {
    pub(super) fn is_malformed(&self) -> bool {
        self.quoting == Quoting::Malformed
    }

    pub(super) fn values(&self) -> impl Iterator<Item = &str> {
        self.cells.iter().map(String::as_str).filter(|cell| !cell.is_empty())
    }

    /// The number of cells without the empty ones at the end.
    pub(super) fn extent(&self) -> usize {
        self.cells.iter().rposition(|cell| !cell.is_empty()).map_or(0, |last| last + 1)
    }
}

/// The encoding that the first bytes show: by a byte order mark, or by the zero bytes of UTF-16.
pub(super) fn evident_encoding(head: &[u8]) -> Option<&'static Encoding> {
    match head {
        [1..=255, 0, 1..=255, 0, ..] if Encoding::for_bom(head).is_none() => Some(UTF_16LE),
        [0, 1..=255, 0, 1..=255, ..] => Some(UTF_16BE),
        _ => Encoding::for_bom(head).map(|(encoding, _)| encoding),
    }
}

fn dialect(delimiter: u8, quote: Option<u8>) -> Dialect {
    Dialect { delimiter, quote, terminator: None, skips_spaces: true }
}

/// How many of the first rows agree on a number of columns under this delimiter; 0 if that is implausible.
fn agreement(head: &[u8], dialect: Dialect) -> usize {
    let mut reader = Records::new(head, dialect, false);
    let records = std::iter::from_fn(|| reader.read().ok().flatten()).filter(|record| !record.fields.is_empty());
    let width = |record: Parsed| if record.quoting == Quoting::Malformed { 1 } else { record.fields.len() };
    let widths: Vec<usize> = records.take(2 * CSV_TOP_ROWS_MAX).map(width).collect();
    let mut counts = BTreeMap::<usize, usize>::new();
    for width in widths.iter().filter(|width| **width > 1) {
        *counts.entry(*width).or_default() += 1;
    }
    let rows = counts.into_values().max().unwrap_or(0);
    let is_plausible = widths.first().is_some_and(|first| *first > 1) || (rows > 1 && rows * 4 >= widths.len());
    if is_plausible { rows } else { 0 }
}

/// The delimiter of a first line such as `sep=;`, which Excel understands.
fn declared_delimiter(head: &[u8]) -> Option<u8> {
    match head.strip_prefix(b"\"").unwrap_or(head) {
        [b's' | b'S', b'e' | b'E', b'p' | b'P', b'=', delimiter, ..] if !b"\"\r\n".contains(delimiter) => {
            Some(*delimiter).filter(u8::is_ascii)
        }
        _ => None,
    }
}

fn check_format(head: &[u8]) -> Result<(), String> {
    let text = head.trim_ascii_start();
    if head.starts_with(b"\xD0\xCF\x11\xE0") {
        return Err("it is an Excel workbook; save the sheet as CSV".to_owned());
    }
    if head.starts_with(b"%PDF") {
        return Err("it is a PDF file, not CSV".to_owned());
    }
    let squeezed: Vec<u8> = text.iter().filter(|byte| !byte.is_ascii_whitespace()).take(5).copied().collect();
    let is_markup = text.starts_with(b"<") && text.windows(2).any(|pair| pair == b"</" || pair == b"/>");
    if is_markup || ["<?xml", "{\"", "[{", "[["].iter().any(|first| squeezed.starts_with(first.as_bytes())) {
        return Err("it is XML, HTML or JSON, not CSV; import it without --csv".to_owned());
    }
    Ok(())
}

pub(super) struct Rows<'a> {
    reader: Records<Chain<Cursor<Vec<u8>>, &'a mut dyn BufRead>>,
    pub(super) delimiter: u8,
    has_declaration: bool,
    /// The first line that was not UTF-8 and was read as Windows-1252.
    pub(super) legacy_line: Option<u64>,
    /// The rows that were read ahead. At the end of the file, they are the footer.
    pub(super) footer: VecDeque<Row>,
    footer_rows: usize,
}

impl<'a> Rows<'a> {
    /// `from` is in UTF-8 without a byte order mark, or in an undeclared encoding.
    pub(super) fn open(from: &'a mut dyn BufRead, options: &CsvOptions) -> Result<Self, String> {
        let mut head = Vec::new();
        (&mut *from).take(CSV_SAMPLE_BYTES_MAX as u64).read_to_end(&mut head).map_err(|error| error.to_string())?;
        if options.delimiter.is_none() {
            check_format(&head)?;
        }
        let declared = declared_delimiter(&head);
        let quote = options.quote.map_or(Some(b'"'), |quote| quote.0);
        let delimiter = options.delimiter.or(declared).unwrap_or_else(|| {
            let scored =
                DELIMITERS.into_iter().map(|delimiter| (delimiter, agreement(&head, dialect(delimiter, quote))));
            let best = scored.filter(|(_, rows)| *rows > 0).max_by_key(|(_, rows)| *rows);
            best.map_or(b',', |(delimiter, _)| delimiter)
        });
        if quote == Some(delimiter) {
            return Err("--quote is the same character as the delimiter; change it, or set --delimiter".to_owned());
        }
        let is_lenient = delimiter == b'\t' && options.quote.is_none();
        let reader = Records::new(Cursor::new(head).chain(from), dialect(delimiter, quote), is_lenient);
        let footer_rows = usize::from(options.skip_footer.unwrap_or(0));
        Ok(Self {
            reader,
            delimiter,
            has_declaration: declared.is_some(),
            legacy_line: None,
            footer: VecDeque::new(),
            footer_rows,
        })
    }

    fn text(&mut self, bytes: &[u8], line: u64) -> Result<String, String> {
        let text = match std::str::from_utf8(bytes) {
            Ok(text) => Cow::Borrowed(text),
            Err(_) if bytes.split(u8::is_ascii).any(|run| run.len() >= FOREIGN_RUN_BYTES) => {
                let next = "name its encoding, as in --encoding windows-1251, or save the file as UTF-8";
                return Err(format!("line {line} is neither UTF-8 nor Western European text; {next}"));
            }
            Err(_) => {
                self.legacy_line = self.legacy_line.or(Some(line));
                WINDOWS_1252.decode_without_bom_handling(bytes).0
            }
        };
        // Concatenated files have byte order marks in the middle, and DOS programs end a file with Ctrl-Z.
        let text = text.trim_matches(|c: char| c.is_whitespace() || matches!(c, '\u{FEFF}' | '\u{1A}' | '\0'));
        Ok(ComposingNormalizerBorrowed::new_nfc().normalize(text).replace("\r\n", "\n"))
    }

    /// The next row that has a value and is not in the footer. After an error the rest of the file cannot be read.
    pub(super) fn read(&mut self) -> Result<Option<Row>, String> {
        while let Some(row) = self.read_ahead()? {
            self.footer.push_back(row);
            if self.footer.len() > self.footer_rows {
                return Ok(self.footer.pop_front());
            }
        }
        Ok(None)
    }

    fn read_ahead(&mut self) -> Result<Option<Row>, String> {
        let mut follows_blank = false;
        while let Some(Parsed { line, last_line, fields, quoting }) = self.reader.read().map_err(|e| e.to_string())? {
            let cells = fields.iter().map(|field| self.text(&field.bytes, line)).collect::<Result<Vec<_>, _>>()?;
            let row = Row { line, last_line, cells, quoting, follows_blank };
            // Text that is copied from Markdown comes with its code fence.
            let is_fence = matches!(&row.cells[..], [only] if only.starts_with("```"));
            let is_declaration = self.has_declaration && line == 1;
            if row.extent() > 0 && !is_fence && !is_declaration {
                return Ok(Some(row));
            }
            follows_blank = true;
        }
        Ok(None)
    }
}
