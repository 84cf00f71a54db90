//! Numbers as spreadsheets write them. They are rewritten as text, so no digit is lost to floating point.

use std::borrow::Cow;

/// Longest integer that is stored as a number, in digits. Spreadsheets and JavaScript round longer ones.
const INTEGER_DIGITS_MAX: usize = 15;

/// Thousands separators that cannot be mistaken for a decimal separator.
const GROUPING: [char; 5] = ['\u{A0}', '\u{202F}', '\u{2009}', '\'', '’'];

/// The character that separates the fraction of a number.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Decimal {
    /// Decimal point, as in 1,234.5
    Point,
    /// Decimal comma, as in 1.234,5
    Comma,
}

pub(super) fn is_digits(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())
}

pub(super) fn is_long_integer(cell: &str) -> bool {
    let digits = cell.strip_prefix('-').unwrap_or(cell);
    digits.len() > INTEGER_DIGITS_MAX && is_digits(digits) && !digits.starts_with('0')
}

/// Whether a cell consists of digits that a number would not preserve: a postal code, a phone number, a long key.
pub(super) fn is_identifier(cell: &str) -> bool {
    cell.strip_prefix(['+', '0']).is_some_and(is_digits) || is_long_integer(cell)
}

/// The cell as a JSON number, if it is a number with this decimal separator.
pub(super) fn number(cell: &str, decimal: Decimal) -> Option<String> {
    if is_identifier(cell) {
        return None;
    }
    let [point, thousands] = if decimal == Decimal::Point { ['.', ','] } else { [',', '.'] };
    let negated = cell.strip_prefix(['-', '−']);
    let unsigned = negated.or_else(|| cell.strip_prefix('+')).unwrap_or(cell);
    // Every cell is tested, and most are plain integers or words.
    if is_digits(cell) {
        return Some(cell.to_owned());
    }
    if !unsigned.starts_with(|c: char| c.is_ascii_digit() || c == point) {
        return None;
    }
    let (mantissa, exponent) = unsigned.split_at(unsigned.find(['e', 'E']).unwrap_or(unsigned.len()));
    let (whole, fraction) = mantissa.split_once(point).map_or((mantissa, None), |(whole, rest)| (whole, Some(rest)));
    if let Some(power) = exponent.get(1..) {
        // 12E3 is more likely a part number.
        let digits = power.strip_prefix(['+', '-']).or(fraction.map(|_| power))?;
        if !is_digits(digits) {
            return None;
        }
    }
    let whole = if whole.is_empty() && fraction.is_some() { "0" } else { whole };
    // Without a fraction, groups between ordinary spaces are more likely a phone number.
    let mut groups = whole.split(|c: char| c == thousands || GROUPING.contains(&c) || (c == ' ' && fraction.is_some()));
    let first = groups.next()?;
    let rest: Vec<&str> = groups.collect();
    let is_valid = is_digits(first)
        && (whole == "0" || !first.starts_with('0'))
        && (rest.is_empty() || first.len() <= 3)
        && rest.iter().all(|group| group.len() == 3 && is_digits(group))
        && fraction.is_none_or(is_digits);
    let sign = if negated.is_some() { "-" } else { "" };
    let (dot, fraction) = fraction.map_or(("", ""), |digits| (".", digits));
    is_valid.then(|| [sign, first, &rest.concat(), dot, fraction, exponent].concat())
}

/// The decimal separator that a cell proves, because it is not a number with the other one.
pub(super) fn evidence(cell: &str) -> Option<Decimal> {
    match (number(cell, Decimal::Point), number(cell, Decimal::Comma)) {
        (Some(_), None) => Some(Decimal::Point),
        // Points alone prove nothing: 192.168.100.200 is an address.
        (None, Some(_)) if cell.contains(',') => Some(Decimal::Comma),
        _ => None,
    }
}

pub(super) fn is_number(cell: &str) -> bool {
    number(cell, Decimal::Point).is_some() || evidence(cell).is_some()
}

/// The text with full-width digits and punctuation replaced by those of ASCII.
pub(super) fn narrow(text: &str) -> Cow<'_, str> {
    let ascii = |c: char| ('！'..='～').contains(&c).then(|| char::from((u32::from(c) - 0xFEE0) as u8));
    if text.chars().any(|c| ascii(c).is_some()) {
        Cow::Owned(text.chars().map(|c| ascii(c).unwrap_or(c)).collect())
    } else {
        Cow::Borrowed(text)
    }
}

/// Regroups `12,34,567.8`, as numbers are written in India, in thousands.
fn in_thousands(text: &str) -> Option<String> {
    let (whole, fraction) = text.split_at(text.find('.').unwrap_or(text.len()));
    let [first, middle @ .., last] = &whole.split(',').collect::<Vec<_>>()[..] else { return None };
    let is_indian = matches!(first.len(), 1 | 2)
        && !middle.is_empty()
        && middle.iter().all(|group| group.len() == 2)
        && last.len() == 3;
    let digits = whole.replace(',', "");
    if !is_indian || !is_digits(&digits) {
        return None;
    }
    let groups: Vec<_> = digits.as_bytes().rchunks(3).rev().map(String::from_utf8_lossy).collect();
    Some(groups.join(",") + fraction)
}

/// Rewrites the rarer spellings of a number in the form that [`number`] reads: `(40.25)`, `40.25-`, `+12`, `１２` and
/// `1,23,456`. Any other text stays as it is.
pub(super) fn respelled(cell: &str) -> Cow<'_, str> {
    let text = narrow(cell);
    let in_parentheses = text.strip_prefix('(').and_then(|rest| rest.strip_suffix(')'));
    let negated = in_parentheses.or_else(|| text.strip_suffix(['-', '−'])).map(str::trim);
    let negated = negated.or_else(|| text.strip_prefix(['-', '–']));
    let unsigned = negated.or_else(|| text.strip_prefix('+').filter(|rest| is_digits(rest))).unwrap_or(&text);
    if !unsigned.starts_with(|c: char| c.is_ascii_digit() || c == '.' || c == ',') {
        return Cow::Borrowed(cell);
    }
    let sign = if negated.is_some() { "-" } else { "" };
    let plain = format!("{sign}{}", in_thousands(unsigned).as_deref().unwrap_or(unsigned));
    let is_valid = [Decimal::Point, Decimal::Comma].into_iter().any(|decimal| number(&plain, decimal).is_some());
    if is_valid { Cow::Owned(plain) } else { Cow::Borrowed(cell) }
}

/// Whether the numbers of a column are unlikely to be lists such as `1,2` or versions such as `1.2`.
pub(super) fn is_convincing(numbers: &[&str]) -> bool {
    let fraction_digits = |cell: &str| cell.rsplit_once(['.', ',']).map_or(0, |(_, fraction)| fraction.len());
    let is_measure = |cell: &&str| {
        let has_both = cell.contains('.') && cell.contains(',');
        evidence(cell).is_some() && (has_both || cell.starts_with(['0', '-', '−']) || fraction_digits(cell) > 2)
    };
    numbers.iter().any(is_measure) || (numbers.len() > 1 && numbers.iter().all(|cell| fraction_digits(cell) == 2))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_keep_their_digits_in_either_convention() {
        for (with_point, with_comma, json) in [
            ("0", "0", "0"),
            ("-1.50", "−1,50", "-1.50"),
            (".5", ",5", "0.5"),
            ("1,234,567.8", "1.234.567,8", "1234567.8"),
            ("1'234", "1\u{A0}234", "1234"),
            ("1 234.5", "1 234,5", "1234.5"),
            ("2.5E+03", "2,5E+03", "2.5E+03"),
            ("1e-7", "1e-7", "1e-7"),
        ] {
            assert_eq!(number(with_point, Decimal::Point).as_deref(), Some(json));
            assert_eq!(number(with_comma, Decimal::Comma).as_deref(), Some(json));
        }
    }

    #[test]
    fn codes_dates_and_addresses_are_not_numbers() {
        let cells = "|-|.|1.|007|+4930|123456789012345678|12E3|1e|e+1|NaN|1.2.3|31.01.2024|555 123 456|192.168.100.200";
        for cell in cells.split('|') {
            assert!(!is_number(cell), "{cell}");
        }
    }
}
