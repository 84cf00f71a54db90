//! Converts a cell to JSON by the type of its column.

use crate::csv::columns::{Column, Conventions, Type, boolean, boolean_letter, is_gap, text_formula};
use crate::csv::dates::{Order, in_utc, readings};
use crate::csv::numbers::{Decimal, evidence, is_long_integer, is_number, number, respelled};
use crate::csv::options::CsvOptions;
use crate::csv::rows::Form;
use phoenixmldb_xdm::error::quoted;
use phoenixmldb_xdm::formulas::unguard;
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
    Padded,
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
            Self::Padded => ("surrounded by whitespace", " with it, unless you add --trim"),
        }
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Remark {
    Doubt(Doubt),
    /// The value was rewritten, which this flag overrides.
    Rewritten(&'static str),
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
    fn number(&self, cell: &str) -> Result<Option<Converted>, String> {
        let is_amount = !cell.ends_with('-') || self.has_fractions || self.is_declared_numeric;
        let plain = if self.kind == Type::Number && is_amount { respelled(cell) } else { Cow::Borrowed(cell) };
        let point = number(&plain, Decimal::Point);
        let comma = number(&plain, Decimal::Comma);
        let is_ambiguous = point.is_some() && comma.is_some() && point != comma;
        let decimal = self.decimal.or_else(|| evidence(&plain));
        let is_unproven = match decimal {
            None => !self.assumes_point || (plain.contains(',') && !self.may_group),
            // Other columns alone do not make a number a thousand times larger.
            Some(Decimal::Point) => self.borrows_decimal && !self.may_group && plain.contains(','),
            Some(Decimal::Comma) => self.borrows_decimal && !self.may_group && plain.contains('.'),
        };
        if let (true, Some(point), Some(comma)) = (is_ambiguous && is_unproven, &point, &comma) {
            return Err(format!(
                "{} in column {} is {point} with --decimal point, and {comma} with --decimal comma; add one of them",
                quoted(cell),
                quoted(&self.key)
            ));
        }
        let is_as_written = self.assumes_point && point.as_deref() == Some(cell);
        let is_guessed = self.borrows_decimal || decimal.is_none();
        let remark = if is_ambiguous && is_guessed && (!is_as_written || self.has_integers) {
            Some(Remark::Rewritten("--decimal"))
        } else {
            // 101,102 may be a list, even beside 103,104,105.
            let is_grouped_integer = decimal == Some(Decimal::Point) && cell.contains(',') && !cell.contains('.');
            (plain != cell || is_grouped_integer).then_some(Remark::Rewritten("--text-column"))
        };
        let json = if decimal == Some(Decimal::Comma) { comma } else { point };
        Ok(json.map(|json| Converted { json, remark }))
    }

    fn date(&self, cell: &str, options: &CsvOptions) -> Option<Converted> {
        let format = options.date_format.as_ref();
        let date = readings(cell, format).filter(|date| format.is_some() || !date.is_doubtful)?;
        let iso = date.iso(&self.orders).filter(|_| options.converts_dates())?;
        let iso = in_utc(&iso, self.utc).unwrap_or(iso);
        let flag = match format {
            Some(_) => (!date.has_century).then_some("--text-column"),
            None if iso == cell => None,
            None => Some(if date.is_self_evident() { "--date-format none" } else { "--date-format" }),
        };
        Some(Converted { json: format!("\"{iso}\""), remark: flag.map(Remark::Rewritten) })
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

    fn text(&self, cell: &str, form: &Form, conventions: &Conventions<'_>) -> Converted {
        let string = |text: &str, remark: Option<Remark>| Converted { json: Value::from(text).to_string(), remark };
        if let Form::Padded(written) = form
            && !self.is_padded
        {
            return string(written, (self.kind != Type::Verbatim).then_some(Remark::Doubt(Doubt::Padded)));
        }
        let remark = self.doubt(cell, conventions.options).map(Remark::Doubt);
        match text_formula(cell) {
            Some(text) if self.kind != Type::Verbatim && !conventions.is_dump => string(text, remark),
            // Undoes the protection that CSV output gives to text that resembles a formula.
            _ if conventions.guards_formulas && cell.contains('\'') => {
                let plain = unguard(cell, char::from(conventions.delimiter));
                string(&plain, if plain == cell { remark } else { Some(Remark::Rewritten("--keep-apostrophes")) })
            }
            _ => string(cell, remark),
        }
    }

    /// Error: the cell is an ambiguous number.
    pub(super) fn convert(&self, cell: &str, form: &Form, conventions: &Conventions<'_>) -> Result<Converted, String> {
        let options = conventions.options;
        let is_typed = matches!(self.kind, Type::Boolean | Type::Number | Type::Date | Type::AmbiguousDate);
        let is_blank_text = cell.is_empty() && matches!(form, Form::Padded(_)) && !is_typed && !self.is_padded;
        let boolean = || boolean(cell).map(Converted::certain);
        let typed = match self.kind {
            _ if is_blank_text => None,
            _ if conventions.is_null(cell, form, is_typed) => Some(Converted::certain("null")),
            Type::Boolean => boolean().or_else(|| boolean_letter(cell).map(Converted::certain)),
            Type::Number if self.is_declared_numeric && is_long_integer(cell) => Some(Converted::certain(cell)),
            Type::Number => self.number(cell)?,
            Type::Date => self.date(cell, options),
            Type::Unknown => self.number(cell)?.or_else(boolean).or_else(|| self.date(cell, options)),
            Type::Text | Type::Mixed | Type::Verbatim | Type::AmbiguousDate => None,
        };
        Ok(typed.unwrap_or_else(|| self.text(cell, form, conventions)))
    }
}
