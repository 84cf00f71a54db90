//! Numbers of JSON documents as atomic values.
//!
//! Such a value is an `xs:untypedAtomic` with the text as written, so it is accepted wherever a string is. Where an
//! untyped value would become a double, it becomes the number that the same literal has in a query.
//!
//! The numbers of JSON that is passed to a query are numeric from the start: see [`typed`].

use super::{Atomic, AtomicType, Decimal, NotDecimal, parse_double, parse_number};
use crate::Str;
use crate::limits::JSON_EXPONENT_MAX;

/// Decimals of up to this many digits remain distinct when they are rounded to doubles.
const DOUBLE_DIGITS_MAX: usize = 15;

/// The magnitudes of the numbers with an exponent that are added as decimals. Others would give a sum hundreds of digits.
const SUMMED_EXACTLY: std::ops::Range<f64> = 1e-40..1e40;

/// The annotation that marks an `xs:integer` from [`typed`]. No other value has this abstract type.
pub(super) const TYPED_INTEGER: AtomicType = AtomicType::Numeric;

fn after_digits(text: &str) -> Option<&str> {
    let rest = text.trim_start_matches(|c: char| c.is_ascii_digit());
    (rest.len() < text.len()).then_some(rest)
}

/// What follows the number at the beginning of a text.
fn after_number(text: &str) -> Option<&str> {
    let unsigned = text.strip_prefix('-').unwrap_or(text);
    let mut rest = unsigned.strip_prefix('0').or_else(|| after_digits(unsigned))?;
    if let Some(fraction) = rest.strip_prefix('.') {
        rest = after_digits(fraction)?;
    }
    match rest.strip_prefix(['e', 'E']) {
        Some(exponent) => after_digits(exponent.strip_prefix(['+', '-']).unwrap_or(exponent)),
        None => Some(rest),
    }
}

/// Whether a text is a number by the grammar of JSON.
#[must_use]
pub fn is_valid(text: &str) -> bool {
    after_number(text) == Some("")
}

/// Whether an untyped text counts as a number beside a JSON number. Digits with a leading zero are an identifier.
#[must_use]
pub fn is_number(text: &str) -> bool {
    let is_padded = || matches!(text.trim_ascii_start().as_bytes(), [b'0', b'0'..=b'9', ..]);
    parse_double(text).is_some_and(f64::is_finite) && !is_padded()
}

/// An integer or decimal. A double if the number has an exponent and a double keeps its digits, or if it has more digits than a
/// decimal can have.
#[must_use]
pub fn value(text: &str) -> Atomic {
    let exact = parse_number(text, AtomicType::Integer).or_else(|| parse_number(text, AtomicType::Decimal));
    exact.unwrap_or_else(|| {
        let double = parse_double(text).unwrap_or(f64::NAN);
        let has_many_digits = text.len() > DOUBLE_DIGITS_MAX && double.is_normal();
        let decimal = has_many_digits.then(|| beyond_double(text.trim_ascii(), double)).flatten();
        decimal.map_or(Atomic::Double(double), Atomic::Decimal)
    })
}

/// A number of a JSON variable. It has the type of [`value`], except that it is a decimal if a double would lose digits.
///
/// Queries are written against `fn:parse-json`, whose numbers are doubles. These integers and decimals are therefore also
/// instances of `xs:double`, and a division by zero treats them as such.
#[must_use]
pub fn typed(text: &str) -> Atomic {
    let number = value(text);
    if text.starts_with('-') && text.bytes().all(|byte| matches!(byte, b'-' | b'0' | b'.')) {
        return Atomic::Double(-0.0);
    }
    if let Atomic::Integer(integer, _) = number {
        return Atomic::Integer(integer, TYPED_INTEGER);
    }
    if let Atomic::Decimal(decimal) = number {
        let zeros = if text.contains(['e', 'E']) { 0 } else { text.len() - text.trim_end_matches('0').len() };
        return Atomic::Decimal(decimal.with_json_zeros(Some(u8::try_from(zeros).unwrap_or(u8::MAX))));
    }
    let exact = number.to_double().and_then(|double| beyond_double(text, double));
    exact.map_or(number, |decimal| Atomic::Decimal(decimal.with_json_zeros(Some(0))))
}

/// A number of parsed JSON. It is the double that the standard prescribes, unless that has another value.
#[must_use]
pub fn double_unless_rounded(text: &str) -> Atomic {
    let double = parse_double(text).unwrap_or(f64::NAN);
    let is_rounded =
        text.len() > DOUBLE_DIGITS_MAX && comparable(text).to_str() != comparable(&format!("{double:e}")).to_str();
    if is_rounded { typed(text) } else { Atomic::Double(double) }
}

/// The exact value of a number. Error: its exponent exceeds [`JSON_EXPONENT_MAX`], or it has too many digits.
pub(super) fn exact(text: &str) -> Result<Decimal, NotDecimal> {
    let Some((mantissa, exponent)) = text.split_once(['e', 'E']) else { return Decimal::parse(text) };
    let mantissa = Decimal::parse(mantissa)?;
    if mantissa.is_zero() {
        return Ok(mantissa);
    }
    let is_negative = exponent.starts_with('-');
    let exceeded = || if is_negative { NotDecimal::TooPrecise } else { NotDecimal::TooLarge };
    let places = exponent.parse().map(i32::unsigned_abs).ok().filter(|places| *places <= JSON_EXPONENT_MAX);
    let places = places.ok_or_else(exceeded)?;
    let power = if is_negative {
        Decimal::new(1, places)
    } else {
        Decimal::parse(&format!("1{}", "0".repeat(places as usize)))?
    };
    mantissa.checked_mul(&power).ok_or_else(exceeded)
}

/// The exact value of a number with an exponent, if the shortest spelling of its double has another value.
fn beyond_double(text: &str, double: f64) -> Option<Decimal> {
    let (mantissa, _) = text.split_once(['e', 'E'])?;
    if mantissa.len() <= DOUBLE_DIGITS_MAX && double.is_normal() {
        return None;
    }
    let exact = exact(text).ok()?;
    (Decimal::parse(&double.to_string()).as_ref() != Ok(&exact)).then_some(exact)
}

/// The value by which JSON numbers are compared with each other. A double counts as the shortest decimal that rounds to
/// it, because promoting the other operand instead would make equality intransitive.
#[must_use]
pub fn comparable(text: &str) -> Atomic {
    match value(text) {
        Atomic::Double(double) => Decimal::parse(&double.to_string()).map_or(Atomic::Double(double), Atomic::Decimal),
        exact => exact,
    }
}

/// The value that a number has in a sum. One double would round the whole sum, and make it depend on the order of the terms.
#[must_use]
pub fn summand(text: &str) -> Atomic {
    match value(text) {
        Atomic::Double(double) if double == 0.0 || SUMMED_EXACTLY.contains(&double.abs()) => comparable(text),
        number => number,
    }
}

/// The spelling that all equal numbers share: `1` for `1.0` and `10e-1`.
#[must_use]
pub fn canonical(text: &Str) -> Str {
    if is_plainly_canonical(text) { text.clone() } else { comparable(text).to_str() }
}

/// Whether a text is a number, but not written as [`canonical`] writes it.
#[must_use]
pub fn is_respelled(text: &str) -> bool {
    !is_plainly_canonical(text) && (is_valid(text) || is_number(text)) && comparable(text).to_str().as_str() != text
}

/// Recognizes most identifiers and amounts without parsing them.
fn is_plainly_canonical(text: &str) -> bool {
    let has_trailing_zero = text.contains('.') && text.ends_with('0');
    text.len() <= 2 * DOUBLE_DIGITS_MAX
        && is_valid(text)
        && text != "-0"
        && !has_trailing_zero
        && !text.contains(['e', 'E'])
}

/// Whether rounding a number to a double changes no comparison with an integer or a double.
#[must_use]
pub fn compares_as_double(text: &str) -> bool {
    text.len() <= DOUBLE_DIGITS_MAX
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_grammar_of_json_is_accepted() {
        for text in ["0", "-0", "10", "1.50", "-1e5", "1.5E-07"] {
            assert!(is_valid(text), "{text}");
        }
        for text in ["", "-", "01", "+1", "1.", ".5", "1e", "1e+", " 1", "1 ", "NaN", "2026-01"] {
            assert!(!is_valid(text), "{text}");
        }
    }

    #[test]
    fn equal_numbers_have_one_canonical_spelling() {
        for (text, expected) in
            [("1.0", "1"), ("10e-1", "1"), ("-0", "0"), ("0.10", "0.1"), ("1e-1", "0.1"), ("100", "100")]
        {
            assert_eq!(canonical(&Str::from(text)).as_str(), expected);
            assert_eq!(is_respelled(text), text != expected, "{text}");
        }
    }

    #[test]
    fn untyped_numbers_are_respelled_unless_they_are_identifiers() {
        let canonical = |text: &str| Atomic::Untyped(text.into()).canonical_number().map(|text| text.to_string());
        for (text, expected) in [(" 100\n", "100"), (".5", "0.5"), ("+7.", "7"), ("1E3", "1000"), ("0.0", "0")] {
            assert_eq!(canonical(text).as_deref(), Some(expected), "{text}");
        }
        for text in ["007", "", "abc", "INF", "NaN", "123e4567"] {
            assert_eq!(canonical(text), None, "{text}");
        }
    }
}
