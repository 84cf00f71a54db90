//! The options of the CSV functions, and the rows that a text has under them.

use crate::eval::CallContext;
use phoenixmldb_xdm::csv::{Dialect, Field, Reader};
use phoenixmldb_xdm::error::{Error, Result, fail, quoted};
use phoenixmldb_xdm::limits::CSV_COLUMNS_MAX;
use phoenixmldb_xdm::{Atomic, Map, Str, size};

/// The parser takes single bytes, but the options take any characters. So these bytes, which never occur in UTF-8,
/// replace the field delimiter, the quote and the row delimiter while a text is parsed.
const MARKS: [u8; 3] = [0xFD, 0xFE, 0xFF];

#[derive(Default)]
pub(super) struct Options {
    /// The characters for which [`MARKS`] stand.
    special: [char; 3],
    trims_whitespace: bool,
    has_header: bool,
    names: Vec<Str>,
    /// Indexes from 0; empty for all columns.
    selected: Vec<usize>,
    trims_rows: bool,
}

pub(super) struct Parsed {
    pub(super) names: Vec<Str>,
    pub(super) rows: Vec<Vec<Str>>,
}

fn wrong_type(name: &str, expected: &str) -> Box<Error> {
    fail("XPTY0004", format!("option {name} must be {expected}"))
}

fn flag(name: &str, values: &[Atomic]) -> Result<bool> {
    if let [Atomic::Boolean(value) | Atomic::JsonBoolean(value)] = values {
        Ok(*value)
    } else {
        Err(wrong_type(name, "a single xs:boolean"))
    }
}

fn character(name: &str, values: &[Atomic]) -> Result<char> {
    let [Atomic::String(text, _) | Atomic::Untyped(text) | Atomic::JsonNumber(text)] = values else {
        return Err(wrong_type(name, "a single string"));
    };
    text.parse().map_err(|_| fail("FOCV0002", format!("option {name} must be one character, not {}", quoted(text))))
}

/// The index from 0 of a position from 1; `None` unless the value is a positive integer.
pub(super) fn index(position: &Atomic) -> Option<usize> {
    let Atomic::Integer(position, _) = position else { return None };
    let position = position.saturated();
    (position > 0).then(|| usize::try_from(position - 1).unwrap_or(usize::MAX))
}

impl Options {
    /// `has_columns`: the function takes the options that concern columns. Errors: XPTY0004, FOCV0002, FOCV0003.
    pub(super) fn read(map: &Map, has_columns: bool) -> Result<Self> {
        let mut options = Self { special: [',', '"', '\n'], ..Self::default() };
        for (key, value) in map.iter() {
            let name = key.to_str();
            if value.get(CSV_COLUMNS_MAX).is_some() {
                return Err(wrong_type(&name, &format!("at most {CSV_COLUMNS_MAX} items")));
            }
            let values = value.atomize()?;
            match (name.as_str(), has_columns) {
                ("field-delimiter" | "separator", _) => options.special[0] = character(&name, &values)?,
                ("quote-character", _) => options.special[1] = character(&name, &values)?,
                ("row-delimiter", _) => options.special[2] = character(&name, &values)?,
                ("trim-whitespace", _) => options.trims_whitespace = flag(&name, &values)?,
                ("trim-rows", true) => options.trims_rows = flag(&name, &values)?,
                ("header", true) if values.iter().all(|value| value.as_text().is_some()) => {
                    options.names = values.iter().map(Atomic::to_str).collect();
                }
                ("header", true) => options.has_header = flag(&name, &values)?,
                ("select-columns", true) => {
                    let selected: Option<Vec<usize>> = values.iter().map(index).collect();
                    options.selected = selected.ok_or_else(|| wrong_type(&name, "a sequence of positive integers"))?;
                }
                _ => return Err(fail("XPTY0004", format!("{} is not an option of this function", quoted(&name)))),
            }
        }
        let [delimiter, quote, terminator] = options.special;
        if delimiter == quote || delimiter == terminator || quote == terminator {
            return Err(fail("FOCV0003", "field-delimiter, row-delimiter and quote-character must all differ"));
        }
        Ok(options)
    }

    /// The text with normalized line endings, and with marks in place of the special characters.
    fn marked(&self, text: &str) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(text.len());
        let mut characters = text.strip_prefix('\u{FEFF}').unwrap_or(text).chars().peekable();
        while let Some(mut character) = characters.next() {
            if character == '\r' && !self.special.contains(&'\r') {
                characters.next_if_eq(&'\n');
                character = '\n';
            }
            match self.special.iter().position(|special| *special == character) {
                Some(at) => bytes.push(MARKS[at]),
                None => bytes.extend_from_slice(character.encode_utf8(&mut [0; 4]).as_bytes()),
            }
        }
        bytes
    }

    fn text(&self, field: &Field) -> Str {
        let mut text = String::with_capacity(field.bytes.len());
        for chunk in field.bytes.utf8_chunks() {
            text.push_str(chunk.valid());
            let marks = chunk.invalid().iter().filter_map(|byte| MARKS.iter().position(|mark| mark == byte));
            text.extend(marks.map(|at| self.special[at]));
        }
        Str::from(if self.trims_whitespace && !field.is_quoted { text.trim_ascii() } else { text.as_str() })
    }

    /// Holds memory for the result, which the caller releases. Errors: FOCV0001, and those of the budget.
    pub(super) fn parse(&self, ctx: &CallContext<'_>, text: &str) -> Result<Parsed> {
        ctx.hold(2 * text.len())?;
        let marked = self.marked(text);
        let [delimiter, quote, terminator] = MARKS;
        let dialect = Dialect {
            delimiter,
            quote: Some(quote),
            terminator: Some(terminator),
            skips_spaces: self.trims_whitespace,
        };
        let mut reader = Reader::new(marked.as_slice(), dialect);
        let mut rows: Vec<Vec<Str>> = Vec::new();
        while let Some(record) = reader.record().map_err(|error| fail("FOCV0001", format!("CSV: {error}")))? {
            let has_stray_quote = record.fields.iter().any(|field| !field.is_quoted && field.bytes.contains(&quote));
            if record.is_malformed || has_stray_quote {
                let why = "a field with quotes must be enclosed in quotes, and the inner ones must be doubled";
                return Err(fail("FOCV0001", format!("CSV: invalid quoting in row {}: {why}", rows.len() + 1)));
            }
            let mut row: Vec<Str> = record.fields.iter().map(|field| self.text(field)).collect();
            if !self.selected.is_empty() {
                row = self.selected.iter().map(|at| row.get(*at).cloned().unwrap_or_default()).collect();
            } else if let Some(first) = rows.first().filter(|_| self.trims_rows) {
                row.resize(first.len(), Str::default());
            }
            let values = record.fields.len().max(row.len()) + 1;
            ctx.charge(values)?;
            ctx.hold(values * 2 * size::ITEM_BYTES as usize)?;
            rows.push(row);
        }
        let names = if self.has_header && !rows.is_empty() {
            rows.remove(0).iter().map(|name| Str::from(name.trim_ascii())).collect()
        } else {
            self.names.clone()
        };
        Ok(Parsed { names, rows })
    }
}
