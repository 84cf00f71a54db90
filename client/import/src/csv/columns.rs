//! Infers the type of each column from the first rows.

use crate::csv::dates::{Order, Readings, readings};
use crate::csv::numbers::{Decimal, evidence, is_convincing, is_identifier, is_number, number, respelled};
use crate::csv::options::CsvOptions;
use crate::csv::rows::Row;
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
    /// Text on the user's request, about which there is nothing to report.
    Verbatim,
    Boolean,
    Number,
    Date,
    /// Dates whose order or century the first rows do not show.
    AmbiguousDate,
}

pub(super) struct Column {
    pub(super) key: String,
    /// A column without a name is omitted where it is empty, so that trailing delimiters add no keys.
    pub(super) is_named: bool,
    pub(super) kind: Type,
    /// `None` if the first rows do not show it.
    pub(super) decimal: Option<Decimal>,
    /// Whether other columns decided `decimal`.
    pub(super) borrows_decimal: bool,
    /// Whether `1.234` has a decimal point if `decimal` does not say.
    pub(super) assumes_point: bool,
    /// Whether the first rows have integers, beside which `12.500` is more likely to be one too.
    pub(super) has_integers: bool,
    /// The orders that fit all dates in the first rows.
    pub(super) orders: Vec<Order>,
}

pub(super) fn boolean(cell: &str) -> Option<&'static str> {
    ["true", "false"].into_iter().find(|word| cell.eq_ignore_ascii_case(word))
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
    let cells = cells.map(String::as_str).filter(|cell| !options.is_null(cell));
    cells.filter(|cell| options.legacy_types || !is_gap(cell)).collect()
}

/// The value on which all evidence agrees.
fn unanimous<T: PartialEq>(mut values: impl Iterator<Item = T>) -> Option<T> {
    let first = values.next()?;
    values.all(|value| value == first).then_some(first)
}

/// The values of a column with their numbers in the plain spelling, if the column shows that they are amounts. On their
/// own, `+49` may be a calling code and `(1)` a footnote.
fn plain_numbers<'r>(values: &[&'r str], is_requested: bool, options: &CsvOptions) -> Vec<Cow<'r, str>> {
    if options.legacy_types {
        return values.iter().map(|cell| Cow::Borrowed(*cell)).collect();
    }
    let plain: Vec<Cow<'r, str>> = values.iter().map(|cell| respelled(cell)).collect();
    let numbers = || plain.iter().filter(|cell| is_number(cell));
    let has_fraction = numbers().any(|cell| cell.contains(['.', ',']));
    let has_negative = numbers().any(|cell| cell.starts_with(['-', '−']));
    let has_sign = has_negative || numbers().any(|cell| *cell == "0");
    let has_unmarked = values.iter().zip(&plain).any(|(cell, plain)| !cell.ends_with([')', '-']) && is_number(plain));
    let keeps = |cell: &str| {
        let is_code = if cell.starts_with('+') { !has_sign } else { cell.ends_with([')', '-']) && !has_unmarked };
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
    dates: Vec<Readings>,
}

fn profile(key: String, is_named: bool, values: &[&str], options: &CsvOptions) -> Profile {
    let is_requested = options.number_column.contains(&key);
    let plain = plain_numbers(values, is_requested, options);
    let is_numeric = |cell: &str| is_number(cell) || options.decimal.and_then(|sign| number(cell, sign)).is_some();
    let numbers: Vec<&str> = plain.iter().map(|cell| &**cell).filter(|cell| is_numeric(cell)).collect();
    let has_codes =
        plain.iter().any(|cell| is_identifier(cell) || (!options.legacy_types && text_formula(cell).is_some()));
    let format = options.date_format.as_ref();
    let dates = values.iter().filter(|_| options.converts_dates()).filter_map(|cell| readings(cell, format));
    let dates: Vec<Readings> = dates.collect();
    let kind = if is_requested {
        Type::Number
    } else if options.text_column.iter().any(|name| name == "*" || *name == key) {
        Type::Verbatim
    } else if values.is_empty() {
        Type::Unknown
    } else if values.iter().all(|cell| boolean(cell).is_some()) {
        Type::Boolean
    } else if dates.len() * 2 >= values.len() {
        Type::Date
    } else if numbers.len() * 2 >= values.len() && !has_codes {
        Type::Number
    } else if !options.legacy_types && is_mixed(values) {
        Type::Mixed
    } else {
        Type::Text
    };
    // 1,23,456 has a decimal point, which its plain spelling 123,456 no longer shows.
    let regrouped =
        values.iter().zip(&plain).filter(|(cell, plain)| cell.matches(',').count() > plain.matches(',').count());
    let decimals = numbers.iter().copied().filter_map(evidence).chain(regrouped.map(|_| Decimal::Point));
    let decimal = unanimous(decimals).filter(|_| kind == Type::Number);
    let orders = match format.and_then(|format| format.order) {
        Some(order) => vec![order],
        None => Order::ALL.into_iter().filter(|order| dates.iter().all(|date| date.fits(*order))).collect(),
    };
    let has_integers = numbers.iter().any(|cell| !cell.contains(['.', ',']));
    let column =
        Column { key, is_named, kind, decimal, borrows_decimal: false, assumes_point: false, has_integers, orders };
    Profile { column, is_convincing: is_convincing(&numbers), dates }
}

/// The decimal separator for columns that do not show their own. Numbers that may be lists or versions count only if
/// the delimiter is the usual one for their separator.
fn decimal_of_file(profiles: &[Profile], delimiter: u8, options: &CsvOptions) -> Option<Decimal> {
    let decimal = unanimous(profiles.iter().filter_map(|profile| profile.column.decimal))?;
    let is_usual = delimiter == if decimal == Decimal::Comma { b';' } else { b',' };
    let is_proven = profiles.iter().any(|profile| profile.column.decimal.is_some() && profile.is_convincing);
    (is_usual || is_proven || options.legacy_types).then_some(decimal)
}

/// Lets columns of dates share their order, and marks those that stay ambiguous.
fn settle_dates(profiles: &mut [Profile]) {
    let of_dates = profiles.iter().filter(|profile| profile.column.kind == Type::Date);
    let certain = of_dates.filter(|profile| !profile.dates.iter().any(|date| date.is_doubtful));
    let of_file = unanimous(certain.filter_map(|profile| unanimous(profile.column.orders.iter().copied())));
    for Profile { column, dates, .. } in profiles.iter_mut().filter(|profile| profile.column.kind == Type::Date) {
        if let Some(order) = of_file.filter(|order| column.orders.contains(order)) {
            column.orders = vec![order];
        }
        if dates.iter().any(|date| date.is_doubtful || date.iso(&column.orders).is_none()) {
            column.kind = Type::AmbiguousDate;
        }
    }
}

/// `names` is the header, and `keys` has a key for every column.
pub(super) fn infer(
    names: &[String],
    keys: Vec<String>,
    sample: &[Row],
    delimiter: u8,
    options: &CsvOptions,
) -> Vec<Column> {
    let of_column = |(at, key): (usize, String)| {
        profile(key, names.get(at).is_some_and(|name| !name.is_empty()), &values(sample, at, options), options)
    };
    let mut profiles: Vec<Profile> = keys.into_iter().enumerate().map(of_column).collect();
    if options.date_format.is_none() {
        settle_dates(&mut profiles);
    }
    let of_file = decimal_of_file(&profiles, delimiter, options);
    // Locales with a decimal comma do not separate fields with commas. A single column shows no delimiter.
    let has_comma = profiles.iter().any(|profile| profile.column.decimal == Some(Decimal::Comma));
    let assumes_point =
        if options.legacy_types { delimiter != b';' } else { delimiter == b',' && profiles.len() > 1 && !has_comma };
    let settled = |Profile { column, .. }: Profile| Column {
        decimal: options.decimal.or(column.decimal).or(of_file),
        borrows_decimal: options.decimal.or(column.decimal).is_none() && of_file.is_some(),
        assumes_point,
        ..column
    };
    profiles.into_iter().map(settled).collect()
}
