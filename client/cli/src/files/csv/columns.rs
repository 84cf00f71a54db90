//! Infers the type of each column from the first rows, and converts cells to JSON.

use crate::files::csv::numbers::{Decimal, evidence, is_identifier, is_number, number};
use crate::files::csv::options::CsvOptions;
use crate::files::csv::rows::Row;
use phoenixmldb_xdm::csv::resembles_formula;
use phoenixmldb_xdm::error::quoted;
use serde_json::Value;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Type {
    /// The first rows have no value, so each cell is typed on its own.
    Unknown,
    Text,
    /// Text on the user's request, about which there is nothing to report.
    Verbatim,
    Boolean,
    Number,
}

pub(super) struct Column {
    pub(super) key: String,
    /// A column without a name is omitted where it is empty, so that trailing delimiters add no keys.
    pub(super) is_named: bool,
    pub(super) kind: Type,
    /// `None` if the first rows do not show it.
    pub(super) decimal: Option<Decimal>,
}

fn boolean(cell: &str) -> Option<&'static str> {
    ["true", "false"].into_iter().find(|word| cell.eq_ignore_ascii_case(word))
}

fn values(sample: &[Row], at: usize) -> impl Iterator<Item = &str> {
    let cells = sample.iter().filter(|row| !row.is_malformed).filter_map(move |row| row.cells.get(at));
    cells.map(String::as_str).filter(|cell| !cell.is_empty())
}

/// The separator on which all evidence agrees.
fn unanimous(mut decimals: impl Iterator<Item = Decimal>) -> Option<Decimal> {
    let first = decimals.next()?;
    decimals.all(|decimal| decimal == first).then_some(first)
}

/// What a text that is stored as a string appears to be, if a user might have expected a conversion.
fn appearance(cell: &str) -> Option<&'static str> {
    let parts: Vec<&str> = cell.split(' ').next().unwrap_or_default().split(['/', '.']).collect();
    let is_date = parts.len() == 3
        && parts.iter().all(|part| matches!(part.len(), 1 | 2 | 4) && part.bytes().all(|byte| byte.is_ascii_digit()))
        && parts.iter().any(|part| part.len() == 4);
    if is_date {
        return Some("a date that is not in the form 2026-01-31");
    }
    if !is_number(cell) && number(cell, Decimal::Comma).is_some() {
        return Some("a number only with --decimal comma");
    }
    let bare = cell.trim_matches(|c: char| c.is_whitespace() || "$€£¥%()".contains(c)).trim_end_matches('-');
    let has_unit = cell.split_once(' ').is_some_and(|(first, unit)| unit.len() <= 3 && is_number(first));
    (has_unit || (bare != cell && is_number(bare))).then_some("a number with a unit or in accounting format")
}

/// `names` is the header, and `keys` has a key for every column.
pub(super) fn infer(names: &[String], keys: Vec<String>, sample: &[Row], options: &CsvOptions) -> Vec<Column> {
    let is_numeric =
        |cell: &str| is_number(cell) || options.decimal.and_then(|decimal| number(cell, decimal)).is_some();
    let column = |(at, key): (usize, String)| {
        let count = values(sample, at).count();
        let numbers = values(sample, at).filter(|cell| is_numeric(cell)).count();
        let kind = if options.text_column.iter().any(|name| name == "*" || *name == key) {
            Type::Verbatim
        } else if count == 0 {
            Type::Unknown
        } else if values(sample, at).all(|cell| boolean(cell).is_some()) {
            Type::Boolean
        } else if numbers * 2 >= count && !values(sample, at).any(is_identifier) {
            Type::Number
        } else {
            Type::Text
        };
        let decimal = unanimous(values(sample, at).filter_map(evidence)).filter(|_| kind == Type::Number);
        Column { key, is_named: names.get(at).is_some_and(|name| !name.is_empty()), kind, decimal }
    };
    let mut columns: Vec<Column> = keys.into_iter().enumerate().map(column).collect();
    let of_file = unanimous(columns.iter().filter_map(|column| column.decimal));
    for column in &mut columns {
        column.decimal = options.decimal.or(column.decimal).or(of_file);
    }
    columns
}

pub(super) struct Converted {
    pub(super) json: String,
    /// Why the cell is a string although the user may expect another type.
    pub(super) doubt: Option<&'static str>,
}

impl Column {
    /// Error: the cell is a different number with each decimal separator.
    fn number(&self, cell: &str, delimiter: u8) -> Result<Option<String>, String> {
        if let Some(decimal) = self.decimal.or_else(|| evidence(cell)) {
            return Ok(number(cell, decimal));
        }
        match (number(cell, Decimal::Point), number(cell, Decimal::Comma)) {
            // Semicolons are typical of locales with a decimal comma. In other files, 1.234 has a decimal point.
            (Some(point), Some(comma)) if point != comma && (delimiter == b';' || cell.contains(',')) => Err(format!(
                "{} in column {} is {point} with --decimal point, and {comma} with --decimal comma; add one of them",
                quoted(cell),
                quoted(&self.key)
            )),
            (point, _) => Ok(point),
        }
    }

    /// Error: the cell is an ambiguous number.
    pub(super) fn convert(&self, cell: &str, delimiter: u8) -> Result<Converted, String> {
        let typed = match self.kind {
            _ if cell.is_empty() => Some("null".to_owned()),
            Type::Boolean => boolean(cell).map(str::to_owned),
            Type::Number => self.number(cell, delimiter)?,
            Type::Unknown => self.number(cell, delimiter)?.or_else(|| boolean(cell).map(str::to_owned)),
            Type::Text | Type::Verbatim => None,
        };
        if let Some(json) = typed {
            return Ok(Converted { json, doubt: None });
        }
        let doubt = match self.kind {
            Type::Boolean => Some("not a Boolean like the rest of the column"),
            Type::Number => Some("not a number like the rest of the column"),
            Type::Text | Type::Unknown => appearance(cell),
            Type::Verbatim => None,
        };
        // Undoes the protection that CSV output gives to text that resembles a formula.
        let text = cell.strip_prefix('\'').filter(|rest| resembles_formula(rest)).unwrap_or(cell);
        Ok(Converted { json: Value::from(text).to_string(), doubt })
    }
}
