//! Infers the type of each column from the first rows.

use crate::csv::dates::{Order, Readings, readings};
use crate::csv::numbers::{Decimal, evidence, is_convincing, is_digits, is_identifier, is_number, number, respelled};
use crate::csv::options::CsvOptions;
use crate::csv::rows::{Form, Row};
use phoenixmldb_xdm::formulas::{guard, unguard};
use std::borrow::Cow;
use std::collections::HashSet;

/// What programs and people write for a missing value. It says nothing about the type of its column.
const GAPS: [&str; 14] = ["na", "n/a", "n.a.", "#n/a", "#nv", "nan", "null", "nil", "none", "\\n", "-", "–", ".", "?"];

/// An integer with a plus sign and more digits than this is taken for a phone number.
const SIGNED_DIGITS_MAX: usize = 6;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Type {
    /// The first rows have no value, so each cell is typed on its own.
    Unknown,
    Text,
    /// Text with so many numbers that the user may expect a numeric column.
    Mixed,
    /// Text on the user's request or by its definition, about which there is nothing to report.
    Verbatim,
    Boolean,
    Number,
    Date,
    /// Dates whose order or century the first rows do not show.
    AmbiguousDate,
}

pub(super) struct Column {
    pub(super) key: String,
    /// A column that the header does not name is omitted where it is empty, so that trailing delimiters add no keys.
    pub(super) is_named: bool,
    pub(super) kind: Type,
    /// Whether it is numeric on request or by its definition, so that a long integer is no identifier.
    pub(super) is_declared_numeric: bool,
    /// `None` if the first rows do not show it.
    pub(super) decimal: Option<Decimal>,
    /// Whether other columns decided `decimal`.
    pub(super) borrows_decimal: bool,
    /// Whether `1,234` may be an integer because the delimiter suggests it: the other integers are all below 1,000.
    pub(super) may_group: bool,
    /// Whether the first rows have fractions. Without them, `2-` is more likely a grade or a code than an amount.
    pub(super) has_fractions: bool,
    /// Whether whitespace around unquoted values is layout, because the name or every value has it.
    pub(super) is_padded: bool,
    /// How UTC is written. `Z` would sort a whole second behind its fractions, so it stays only if all times are alike.
    pub(super) utc: &'static str,
    /// Whether `1.234` has a decimal point if `decimal` does not say.
    pub(super) assumes_point: bool,
    /// Whether the first rows have integers, beside which `12.500` is more likely to be one too.
    pub(super) has_integers: bool,
    /// The orders that fit all dates in the first rows.
    pub(super) orders: Vec<Order>,
}

/// What the first rows show about the program that wrote a file.
pub(super) struct Conventions<'a> {
    pub(super) options: &'a CsvOptions,
    pub(super) delimiter: u8,
    pub(super) is_dump: bool,
    /// The words for null, and the empty one, that occur without quotes. In quotes they are text, as for PostgreSQL.
    bare_nulls: HashSet<String>,
    /// Whether it may have put an apostrophe before text that resembles a formula: no such text lacks one.
    pub(super) guards_formulas: bool,
}

impl<'a> Conventions<'a> {
    pub(super) fn of(sample: &[Row], delimiter: u8, is_dump: bool, options: &'a CsvOptions) -> Self {
        let cells = || sample.iter().flat_map(|row| row.cells.iter().zip(&row.forms));
        let is_word = |cell: &String| cell.is_empty() || options.null.contains(cell);
        let bare_nulls =
            cells().filter(|(cell, form)| **form != Form::Exact && is_word(cell)).map(|(cell, _)| cell.clone());
        let separator = char::from(delimiter);
        let is_unguarded =
            |cell: &str| cell.contains(['=', '+', '-', '@']) && guard(&unguard(cell, separator), separator) != cell;
        // Some programs enclose text in apostrophes.
        let is_enclosed =
            |cell: &str| cell.strip_prefix('\'').is_some_and(|rest| rest.trim_start_matches('\'').contains('\''));
        let guards_formulas =
            !is_dump && !options.keep_apostrophes && !cells().any(|(cell, _)| is_unguarded(cell) || is_enclosed(cell));
        Self { options, delimiter, is_dump, bare_nulls: bare_nulls.collect(), guards_formulas }
    }

    /// Whether a cell has no value. A column of numbers or dates has no empty strings unless the file tells them apart.
    pub(super) fn is_null(&self, cell: &str, form: &Form, is_typed: bool) -> bool {
        let is_named = self.options.null.iter().any(|word| word == cell);
        match form {
            Form::Null => true,
            Form::Bare | Form::Padded(_) => cell.is_empty() || is_named,
            Form::Exact if cell.is_empty() => {
                is_named || (is_typed && !self.is_dump && !self.bare_nulls.contains(cell))
            }
            Form::Exact => is_named && !self.bare_nulls.contains(cell),
        }
    }
}

pub(super) fn boolean(cell: &str) -> Option<&'static str> {
    ["true", "false"].into_iter().find(|word| cell.eq_ignore_ascii_case(word))
}

/// A Boolean as PostgreSQL writes it.
pub(super) fn boolean_letter(cell: &str) -> Option<&'static str> {
    ["true", "false"].into_iter().find(|word| cell == &word[..1])
}

pub(super) fn is_gap(cell: &str) -> bool {
    GAPS.iter().any(|word| cell.eq_ignore_ascii_case(word))
}

/// The text of `="01067"`, which keeps a spreadsheet from reading a code as a number.
pub(super) fn text_formula(cell: &str) -> Option<&str> {
    cell.strip_prefix("=\"")?.strip_suffix('"').filter(|text| !text.contains('"'))
}

fn is_phone_number(cell: &str) -> bool {
    cell.starts_with('+') && is_identifier(cell) && cell.len() > SIGNED_DIGITS_MAX + 1
}

/// The cells of a column that tell its type.
fn values<'r>(sample: &'r [Row], at: usize, options: &CsvOptions) -> Vec<&'r str> {
    let cells = sample.iter().filter(|row| !row.is_malformed()).filter_map(|row| row.cells.get(at));
    cells.filter(|cell| !cell.is_empty() && !options.null.contains(cell) && !is_gap(cell)).map(String::as_str).collect()
}

/// Whether a column has several unquoted values, and whitespace around each of them.
fn is_aligned(sample: &[Row], at: usize) -> bool {
    let cells = sample.iter().filter_map(|row| row.cells.get(at).zip(row.forms.get(at)));
    let mut unquoted =
        cells.filter(|(cell, form)| matches!(form, Form::Padded(_)) || (**form == Form::Bare && !cell.is_empty()));
    unquoted.clone().nth(1).is_some() && unquoted.all(|(_, form)| matches!(form, Form::Padded(_)))
}

/// The value on which all evidence agrees.
fn unanimous<T: PartialEq>(mut values: impl Iterator<Item = T>) -> Option<T> {
    let first = values.next()?;
    values.all(|value| value == first).then_some(first)
}

/// The values of a column with their numbers in the plain spelling, if the column shows that they are amounts. On their
/// own, `+49` may be a calling code and `(1)` a footnote.
fn plain_numbers<'r>(values: &[&'r str], is_requested: bool) -> Vec<Cow<'r, str>> {
    let plain: Vec<Cow<'r, str>> = values.iter().map(|cell| respelled(cell)).collect();
    let numbers = || plain.iter().filter(|cell| is_number(cell));
    let has_fraction = numbers().any(|cell| cell.contains(['.', ',']));
    let has_negative = numbers().any(|cell| cell.starts_with(['-', '−']));
    let has_sign = has_negative || numbers().any(|cell| *cell == "0");
    let has_unmarked = values.iter().zip(&plain).any(|(cell, plain)| !cell.ends_with([')', '-']) && is_number(plain));
    let keeps = |cell: &str| {
        let is_code = if cell.starts_with('+') {
            !has_sign
        } else {
            cell.ends_with('-') || (cell.ends_with(')') && !has_unmarked)
        };
        !is_requested && ((is_phone_number(cell) && !has_negative) || (is_code && !has_fraction))
    };
    values.iter().zip(plain).map(|(cell, plain)| if keeps(cell) { Cow::Borrowed(*cell) } else { plain }).collect()
}

/// Whether a column that is stored as text could be numbers with other words for a gap, or with signs.
fn is_mixed(values: &[&str]) -> bool {
    let is_code =
        |cell: &&str| is_phone_number(cell) || text_formula(cell).is_some() || is_identifier(&respelled(cell));
    let (numbers, words): (Vec<&str>, Vec<&str>) = values.iter().partition(|cell| is_number(&respelled(cell)));
    let has_few_words = words.iter().collect::<HashSet<_>>().len() <= 2;
    !numbers.is_empty() && !values.iter().any(is_code) && (has_few_words || numbers.len() * 4 >= values.len())
}

/// A column, and what its first rows say about others.
struct Profile {
    column: Column,
    /// Whether its numbers are unlikely to be lists or versions.
    is_convincing: bool,
}

fn profile(
    key: String,
    is_named: bool,
    declared: Option<Type>,
    values: &[&str],
    conventions: &Conventions<'_>,
) -> Profile {
    let options = conventions.options;
    let is_text = options.text_column.iter().any(|name| name == "*" || *name == key);
    let is_requested = options.number_column.contains(&key) || (declared == Some(Type::Number) && !is_text);
    let plain = plain_numbers(values, is_requested);
    let is_numeric = |cell: &str| is_number(cell) || options.decimal.and_then(|sign| number(cell, sign)).is_some();
    let numbers: Vec<&str> = plain.iter().map(|cell| &**cell).filter(|cell| is_numeric(cell)).collect();
    // Beside 1,2,3 or 1.2.3, the value 1,2 or 1.2 is a list or a version too.
    let has_decimal_comma = numbers.iter().any(|cell| cell.contains('.') && evidence(cell) == Some(Decimal::Comma));
    let is_list = |cell: &str| {
        let is_grouped = is_numeric(cell) || (has_decimal_comma && number(cell, Decimal::Comma).is_some());
        let has_parts =
            |separator: char| cell.split(separator).nth(2).is_some() && cell.split(separator).all(is_digits);
        [',', '.'].into_iter().any(has_parts) && !is_grouped
    };
    let has_codes = plain.iter().any(|cell| is_identifier(cell) || text_formula(cell).is_some() || is_list(cell));
    let format = options.date_format.as_ref();
    let dates = values.iter().filter(|_| options.converts_dates()).filter_map(|cell| readings(cell, format));
    let dates: Vec<Readings> = dates.collect();
    let orders = match format.and_then(|format| format.order) {
        Some(order) => vec![order],
        None => Order::ALL.into_iter().filter(|order| dates.iter().all(|date| date.fits(*order))).collect(),
    };
    // On its own, f may stand for female.
    let are_letters =
        values.iter().all(|cell| boolean_letter(cell).is_some()) && (conventions.is_dump || values.contains(&"t"));
    let kind = if is_requested {
        Type::Number
    } else if is_text || declared == Some(Type::Verbatim) {
        Type::Verbatim
    } else if values.is_empty() {
        Type::Unknown
    } else if are_letters || values.iter().all(|cell| boolean(cell).is_some()) {
        Type::Boolean
    } else if dates.len() * 2 >= values.len() {
        let is_ambiguous = format.is_none() && dates.iter().any(|date| date.is_doubtful || date.iso(&orders).is_none());
        if is_ambiguous { Type::AmbiguousDate } else { Type::Date }
    } else if numbers.len() * 2 >= values.len() && !has_codes {
        Type::Number
    } else if is_mixed(values) {
        Type::Mixed
    } else {
        Type::Text
    };
    // 1,23,456 has a decimal point, which its plain spelling 123,456 no longer shows.
    let regrouped =
        values.iter().zip(&plain).filter(|(cell, plain)| cell.matches(',').count() > plain.matches(',').count());
    let decimals = numbers.iter().copied().filter_map(evidence).chain(regrouped.map(|_| Decimal::Point));
    let decimal = unanimous(decimals).filter(|_| kind == Type::Number);
    let are_alike = unanimous(dates.iter().map(Readings::utc_time_bytes)).flatten().is_some();
    let integers = || numbers.iter().filter(|cell| !cell.contains(['.', ',']));
    let column = Column {
        key,
        is_named,
        kind,
        is_declared_numeric: is_requested,
        decimal,
        borrows_decimal: false,
        may_group: integers().next().is_some() && integers().all(|cell| cell.trim_start_matches('-').len() <= 3),
        has_fractions: numbers.iter().any(|cell| cell.contains(['.', ','])),
        is_padded: false,
        utc: if are_alike { "Z" } else { "+00:00" },
        assumes_point: false,
        has_integers: integers().next().is_some(),
        orders,
    };
    Profile { column, is_convincing: is_convincing(&numbers) }
}

/// Whether a delimiter is the one of the locales with this decimal separator.
fn is_usual(decimal: Decimal, delimiter: u8) -> bool {
    delimiter == if decimal == Decimal::Comma { b';' } else { b',' }
}

/// The decimal separator for columns that do not show their own. Numbers that may be lists or versions count only if
/// the delimiter is the usual one for their separator.
fn decimal_of_file(profiles: &[Profile], delimiter: u8) -> Option<Decimal> {
    let decimal = unanimous(profiles.iter().filter_map(|profile| profile.column.decimal))?;
    let is_proven = profiles.iter().any(|profile| profile.column.decimal.is_some() && profile.is_convincing);
    (is_usual(decimal, delimiter) || is_proven).then_some(decimal)
}

/// What is known about a column before its values are read.
pub(super) struct Heading {
    pub(super) key: String,
    pub(super) is_named: bool,
    pub(super) is_padded: bool,
    pub(super) declared: Option<Type>,
}

pub(super) fn infer(headings: Vec<Heading>, sample: &[Row], conventions: &Conventions<'_>) -> Vec<Column> {
    let Conventions { options, delimiter, is_dump, .. } = *conventions;
    let of_column = |(at, Heading { key, is_named, is_padded, declared }): (usize, Heading)| {
        let mut profile = profile(key, is_named, declared, &values(sample, at, options), conventions);
        profile.column.is_padded = is_padded || is_aligned(sample, at);
        profile
    };
    let profiles: Vec<Profile> = headings.into_iter().enumerate().map(of_column).collect();
    let stated = options.decimal.or(is_dump.then_some(Decimal::Point));
    let of_file = decimal_of_file(&profiles, delimiter);
    // Locales with a decimal comma do not separate fields with commas. A single column shows no delimiter.
    let has_comma = profiles.iter().any(|profile| profile.column.decimal == Some(Decimal::Comma));
    let assumes_point = delimiter == b',' && profiles.len() > 1 && !has_comma;
    let settled = |Profile { column, .. }: Profile| Column {
        decimal: stated.or(column.decimal).or(of_file),
        borrows_decimal: stated.or(column.decimal).is_none() && of_file.is_some(),
        may_group: column.may_group && of_file.map_or(assumes_point, |decimal| is_usual(decimal, delimiter)),
        assumes_point,
        ..column
    };
    profiles.into_iter().map(settled).collect()
}
