//! Converts a cell to JSON by the type of its column.

use crate::csv::columns::{Column, Type, boolean, is_gap, text_formula};
use crate::csv::dates::{Order, readings};
use crate::csv::numbers::{Decimal, evidence, is_number, number, respelled};
use crate::csv::options::CsvOptions;
use phoenixmldb_xdm::error::quoted;
use phoenixmldb_xdm::formulas::{unguard, unguard_start};
use serde_json::Value;
use std::borrow::Cow;

/// Why a cell is a string although the user may expect another type.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Doubt {
    NotBoolean,
    NotNumber,
    NotDate,
    Gap,
    AmbiguousDate,
    DateInText,
    NumberInText,
    DecimalComma,
    Unit,
}

impl Doubt {
    /// What the cell is, and which flag changes how it is stored.
    pub(super) const fn explanation(self) -> (&'static str, &'static str) {
        match self {
            Self::NotBoolean => ("not a Boolean like the rest of the column", ""),
            Self::NotNumber => ("not a number like the rest of the column", " unless --null names them"),
            Self::NotDate => ("not a date like the rest of the column", " unless they fit --date-format"),
            Self::Gap => ("probably a missing value", " unless --null names them"),
            Self::AmbiguousDate => {
                ("possibly a date, of uncertain order or century", " unless you add --date-format dmy, mdy or ymd")
            }
            Self::DateInText => ("a date in a column of text", " unless --null names the other values"),
            Self::NumberInText => ("a number in a column of text", " unless you add --number-column"),
            Self::DecimalComma => ("a number only with --decimal comma", ""),
            Self::Unit => ("a number with a unit", ""),
        }
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Remark {
    Doubt(Doubt),
    /// The value depends on a guess, which this flag overrides.
    Guess(&'static str),
}

pub(super) struct Converted {
    pub(super) json: String,
    pub(super) remark: Option<Remark>,
}

impl Converted {
    fn certain(json: &str) -> Self {
        Self { json: json.to_owned(), remark: None }
    }
}

/// Whether a cell is a number with a currency sign, a percent sign or a short unit.
pub(super) fn has_unit(cell: &str) -> bool {
    let bare = cell.trim_matches(|c: char| c.is_whitespace() || "$€£¥₹%()-".contains(c));
    let has_word = cell.split_once(' ').is_some_and(|(first, unit)| unit.len() <= 3 && is_number(first));
    has_word || (bare != cell && is_number(bare) && !is_number(&respelled(cell)))
}

/// What a cell in a column of text appears to be.
fn appearance(cell: &str, options: &CsvOptions) -> Option<Doubt> {
    let date = readings(cell, None).filter(|_| options.converts_dates());
    if date.is_some_and(|date| !date.is_doubtful && date.iso(&Order::ALL).as_deref() != Some(cell)) {
        return Some(Doubt::DateInText);
    }
    if !is_number(cell) && number(cell, Decimal::Comma).is_some() {
        return Some(Doubt::DecimalComma);
    }
    has_unit(cell).then_some(Doubt::Unit)
}

impl Column {
    /// Error: the cell is a different number with each decimal separator.
    fn number(&self, cell: &str, options: &CsvOptions) -> Result<Option<Converted>, String> {
        let may_respell = self.kind == Type::Number && !options.legacy_types;
        let plain = if may_respell { respelled(cell) } else { Cow::Borrowed(cell) };
        let point = number(&plain, Decimal::Point);
        let comma = number(&plain, Decimal::Comma);
        let is_ambiguous = point.is_some() && comma.is_some() && point != comma;
        let decimal = self.decimal.or_else(|| evidence(&plain));
        if let (None, Some(point), Some(comma)) = (decimal, &point, &comma)
            && is_ambiguous
            && (!self.assumes_point || plain.contains(','))
        {
            return Err(format!(
                "{} in column {} is {point} with --decimal point, and {comma} with --decimal comma; add one of them",
                quoted(cell),
                quoted(&self.key)
            ));
        }
        let is_as_written = self.assumes_point && point.as_deref() == Some(cell);
        let is_guessed = self.borrows_decimal || decimal.is_none();
        let remark = if is_ambiguous && is_guessed && (!is_as_written || self.has_integers) {
            Some(Remark::Guess("--decimal"))
        } else {
            (plain != cell).then_some(Remark::Guess("--text-column"))
        };
        let json = if decimal == Some(Decimal::Comma) { comma } else { point };
        Ok(json.map(|json| Converted { json, remark }))
    }

    fn date(&self, cell: &str, options: &CsvOptions) -> Option<Converted> {
        let format = options.date_format.as_ref();
        let date = readings(cell, format).filter(|date| format.is_some() || !date.is_doubtful)?;
        let iso = date.iso(&self.orders).filter(|_| options.converts_dates())?;
        let flag = if date.is_self_evident() { "--date-format none" } else { "--date-format" };
        let remark = (iso != cell && format.is_none()).then_some(Remark::Guess(flag));
        Some(Converted { json: format!("\"{iso}\""), remark })
    }

    fn doubt(&self, cell: &str, options: &CsvOptions) -> Option<Doubt> {
        match self.kind {
            Type::Boolean | Type::Number | Type::Date if is_gap(cell) => Some(Doubt::Gap),
            Type::Boolean => Some(Doubt::NotBoolean),
            Type::Number => Some(Doubt::NotNumber),
            Type::Date => Some(Doubt::NotDate),
            Type::AmbiguousDate => {
                let is_ambiguous =
                    readings(cell, None).is_some_and(|date| date.is_doubtful || date.iso(&self.orders).is_none());
                is_ambiguous.then_some(Doubt::AmbiguousDate)
            }
            Type::Mixed | Type::Unknown if is_number(&respelled(cell)) => Some(Doubt::NumberInText),
            Type::Text | Type::Mixed | Type::Unknown => appearance(cell, options),
            Type::Verbatim => None,
        }
    }

    /// Error: the cell is an ambiguous number.
    pub(super) fn convert(&self, cell: &str, delimiter: u8, options: &CsvOptions) -> Result<Converted, String> {
        let boolean = || boolean(cell).map(Converted::certain);
        let typed = match self.kind {
            _ if options.is_null(cell) => Some(Converted::certain("null")),
            Type::Boolean => boolean(),
            Type::Number => self.number(cell, options)?,
            Type::Date => self.date(cell, options),
            Type::Unknown => self.number(cell, options)?.or_else(boolean).or_else(|| self.date(cell, options)),
            Type::Text | Type::Mixed | Type::Verbatim | Type::AmbiguousDate => None,
        };
        Ok(typed.unwrap_or_else(|| {
            // Undoes the protection that CSV output gives to text that resembles a formula.
            let text = match text_formula(cell) {
                _ if options.legacy_types => unguard_start(cell).to_owned(),
                Some(text) if self.kind != Type::Verbatim => text.to_owned(),
                _ => unguard(cell, char::from(delimiter)),
            };
            Converted { json: Value::from(text).to_string(), remark: self.doubt(cell, options).map(Remark::Doubt) }
        }))
    }
}
