//! From text to rows of cells: detects the delimiter, and whether backslashes are escapes.

use crate::csv::escapes::{self, Evidence, unescaped};
use crate::csv::options::{CsvOptions, Escapes};
use crate::csv::records::{Parsed, Quoting, Records};
use crate::limits::{CSV_SAMPLE_BYTES_MAX, CSV_TOP_ROWS_MAX};
use icu_normalizer::ComposingNormalizerBorrowed;
use phoenixmldb_xdm::csv::{Dialect, Field};
use std::collections::{BTreeMap, VecDeque};
use std::io::{BufRead, BufReader, Chain, Cursor, Read};

/// Later ones win a tie: a comma is more likely to occur within a value.
const DELIMITERS: [u8; 4] = *b"|,;\t";

const INVALID: &str = "it is not valid in the encoding of the file; correct it, or name another with --encoding";

/// How a cell is written.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum Form {
    Bare,
    /// Without quotes, and with this whitespace around it.
    Padded(String),
    /// In quotes, or in a dump: every character belongs to the value.
    Exact,
    /// Written as `\N`, which only tab-separated dumps have.
    Null,
}

/// A row with at least one value.
#[derive(Clone)]
pub(super) struct Row {
    pub(super) line: u64,
    pub(super) last_line: u64,
    /// Those that are not exact are trimmed, and in Unicode NFC.
    pub(super) cells: Vec<String>,
    pub(super) forms: Vec<Form>,
    pub(super) quoting: Quoting,
    /// Why its text cannot be read.
    pub(super) fault: Option<&'static str>,
    pub(super) follows_blank: bool,
    /// How many rows of its width without a value precede it.
    pub(super) empty_rows: u64,
}

impl Row {
    pub(super) fn is_malformed(&self) -> bool {
        self.quoting == Quoting::Malformed || self.fault.is_some()
    }

    pub(super) fn values(&self) -> impl Iterator<Item = &str> {
        self.cells.iter().map(String::as_str).filter(|cell| !cell.is_empty())
    }

    /// The number of cells without the empty ones at the end.
    pub(super) fn extent(&self) -> usize {
        self.cells.iter().rposition(|cell| !cell.is_empty()).map_or(0, |last| last + 1)
    }

    /// Whether the row was written to say that its values are null or empty. A spreadsheet writes all cells of an empty
    /// row alike.
    fn states_emptiness(&self) -> bool {
        let exact = self.forms.iter().filter(|form| **form == Form::Exact).count();
        self.forms.contains(&Form::Null) || (exact > 0 && (exact < self.forms.len() || exact == 1))
    }
}

pub(super) fn normalized(text: &str) -> String {
    if text.is_ascii() { text.to_owned() } else { ComposingNormalizerBorrowed::new_nfc().normalize(text).into_owned() }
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
    if head.starts_with(b"PGDMP") {
        return Err("it is a PostgreSQL archive; convert it to a plain dump with pg_restore --file".to_owned());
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

/// What the backslashes in the lines of a text show, if it is read as tab-separated.
fn evidence_of(text: &[u8]) -> Evidence {
    let mut evidence = Evidence::default();
    if text.contains(&b'\\') {
        text.split(|byte| matches!(byte, b'\t' | b'\n' | b'\r')).for_each(|cell| evidence.add(cell));
    }
    evidence
}

/// An input that has failed, and does so again once what was read before is used up.
struct Failed(Option<std::io::Error>);

impl Read for Failed {
    fn read(&mut self, _: &mut [u8]) -> std::io::Result<usize> {
        self.0.take().map_or(Ok(0), Err)
    }
}

/// The start of a file, which was read to choose the dialect, and the error that ended it, if any.
type Sample = Chain<Cursor<Vec<u8>>, BufReader<Failed>>;

pub(super) struct Rows<'a> {
    reader: Records<Chain<Sample, &'a mut dyn BufRead>>,
    pub(super) delimiter: u8,
    has_declaration: bool,
    trims: bool,
    /// `None` in tab-separated text whose rows have had no backslash so far.
    escapes: Option<Escapes>,
    /// `None` unless the file decides what backslashes mean.
    evidence: Option<Evidence>,
    /// The rows that were read ahead. At the end of the file, they are the footer.
    pub(super) footer: VecDeque<Row>,
    footer_rows: usize,
    /// The number of empty lines at the end of the file, once that is reached.
    pub(super) last_blank_lines: u64,
}

impl<'a> Rows<'a> {
    /// `from` is in UTF-8 without a byte order mark, and follows `lines_before` other lines of its file.
    pub(super) fn open(from: &'a mut dyn BufRead, options: &CsvOptions, lines_before: u64) -> Result<Self, String> {
        let mut head = Vec::new();
        let failure = (&mut *from).take(CSV_SAMPLE_BYTES_MAX as u64).read_to_end(&mut head).err();
        if options.delimiter.is_none() {
            check_format(&head)?;
        }
        let declared = declared_delimiter(&head);
        let quote = options.quote.map_or(Some(b'"'), |quote| quote.0);
        let whole_lines =
            if head.len() < CSV_SAMPLE_BYTES_MAX { head.len() } else { memchr::memrchr(b'\n', &head).unwrap_or(0) };
        let evidence = evidence_of(&head[..whole_lines]);
        let delimiter = options.delimiter.or(declared).unwrap_or_else(|| {
            let is_dump = evidence.has_null && head.contains(&b'\t');
            if is_dump || options.escapes == Some(Escapes::Backslash) {
                return b'\t';
            }
            let scored =
                DELIMITERS.into_iter().map(|delimiter| (delimiter, agreement(&head, dialect(delimiter, quote))));
            let best = scored.filter(|(_, rows)| *rows > 0).max_by_key(|(_, rows)| *rows);
            best.map_or(if evidence.has_null { b'\t' } else { b',' }, |(delimiter, _)| delimiter)
        });
        if quote == Some(delimiter) {
            return Err("--quote is the same character as the delimiter; change it, or set --delimiter".to_owned());
        }
        let evidence = (options.escapes.is_none() && delimiter == b'\t').then_some(evidence);
        let escapes = evidence.map_or(Ok(options.escapes.or(Some(Escapes::None))), Evidence::escapes)?;
        let dialect = match escapes {
            Some(Escapes::Backslash) => {
                Dialect { skips_spaces: false, ..dialect(delimiter, options.quote.and_then(|quote| quote.0)) }
            }
            Some(Escapes::None) | None => dialect(delimiter, quote),
        };
        let is_lenient = delimiter == b'\t' && options.quote.is_none();
        let text = Cursor::new(head).chain(BufReader::new(Failed(failure))).chain(from);
        let mut reader = Records::new(text, dialect, is_lenient);
        reader.start_at(lines_before + 1);
        Ok(Self {
            reader,
            delimiter,
            has_declaration: declared.is_some(),
            trims: options.trim,
            escapes,
            evidence,
            footer: VecDeque::new(),
            footer_rows: usize::from(options.skip_footer.unwrap_or(0)),
            last_blank_lines: 0,
        })
    }

    /// Whether the file is in the text format of a database.
    pub(super) fn is_dump(&self) -> bool {
        self.escapes == Some(Escapes::Backslash)
    }

    fn cell(&self, field: Field, fault: &mut Option<&'static str>) -> (String, Form) {
        let has_nulls = self.is_dump() || self.evidence.is_some_and(|evidence| evidence.has_null);
        if has_nulls && !field.is_quoted && field.bytes == escapes::NULL {
            return (String::new(), Form::Null);
        }
        let bytes = if self.is_dump() { unescaped(&field.bytes) } else { field.bytes };
        let text = String::from_utf8(bytes).unwrap_or_else(|error| {
            *fault = Some(INVALID);
            String::from_utf8_lossy(error.as_bytes()).into_owned()
        });
        if field.is_quoted || self.is_dump() {
            return (if self.trims { text.trim().to_owned() } else { text }, Form::Exact);
        }
        // Concatenated files have byte order marks in the middle, and DOS programs end a file with Ctrl-Z.
        let text = text.trim_matches(['\u{FEFF}', '\u{1A}', '\0']);
        let is_padded = !self.trims && (field.leading_spaces > 0 || text.trim().len() < text.len());
        let form =
            if is_padded { Form::Padded(" ".repeat(field.leading_spaces) + &normalized(text)) } else { Form::Bare };
        (normalized(text.trim()), form)
    }

    fn row(&mut self, Parsed { line, last_line, mut fields, quoting }: Parsed) -> Row {
        let mut fault = None;
        if let Some(evidence) = self.evidence.as_mut().filter(|_| self.escapes.is_none()) {
            let mut with_row = *evidence;
            fields.iter().for_each(|field| with_row.add(&field.bytes));
            match with_row.escapes() {
                Ok(escapes) => (*evidence, self.escapes) = (with_row, escapes),
                Err(why) => fault = Some(why),
            }
        }
        if self.is_dump() && fields.is_empty() {
            fields.push(Field { bytes: Vec::new(), is_quoted: false, leading_spaces: 0 });
        }
        let (cells, forms) = fields.into_iter().map(|field| self.cell(field, &mut fault)).unzip();
        Row { line, last_line, cells, forms, quoting, fault, follows_blank: false, empty_rows: 0 }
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
        // The number of empty rows of each width.
        let mut skipped = BTreeMap::<usize, u64>::new();
        while let Some(parsed) = self.reader.read().map_err(|error| error.to_string())? {
            if self.is_dump() && matches!(&parsed.fields[..], [only] if only.bytes == escapes::END) {
                continue;
            }
            let row = self.row(parsed);
            // Text that is copied from Markdown comes with its code fence.
            let is_fence =
                matches!((&row.cells[..], &row.forms[..]), ([only], [Form::Bare]) if only.starts_with("```"));
            if is_fence || (self.has_declaration && row.line == 1) {
                continue;
            }
            if row.extent() > 0 || row.states_emptiness() {
                let empty_rows = skipped.get(&row.cells.len()).copied().unwrap_or(0);
                return Ok(Some(Row { follows_blank: !skipped.is_empty(), empty_rows, ..row }));
            }
            *skipped.entry(row.cells.len().max(1)).or_default() += 1;
        }
        self.last_blank_lines += skipped.get(&1).copied().unwrap_or(0);
        Ok(None)
    }
}
