//! Keeps spreadsheets from evaluating CSV values as formulas, with apostrophes that a reader can remove again.
//!
//! A spreadsheet splits at the separator of its locale, which need not be the delimiter of the file. It then ignores
//! quotes that are not at the start of one of its cells, so a cell can also begin in the middle of a value.

use std::borrow::Cow;

const FORMULA_STARTS: [char; 8] = ['=', '+', '-', '@', '＝', '＋', '－', '＠'];

/// Where spreadsheets begin a new cell unless they are configured otherwise.
const SEPARATORS: [char; 5] = [',', ';', '\t', '\n', '\r'];

/// Quotes do protect the file's own delimiter.
fn splits(c: char, delimiter: char) -> bool {
    c != delimiter && SEPARATORS.contains(&c)
}

fn is_invisible(c: char) -> bool {
    c.is_whitespace() || c.is_control() || c == '\u{FEFF}'
}

fn is_negative_number(text: &str) -> bool {
    text.strip_prefix('-').is_some_and(|number| {
        number.starts_with(|c: char| c.is_ascii_digit() || c == '.') && number.trim_end().parse::<f64>().is_ok()
    })
}

/// Apostrophes that are already there are ignored, which lets a reader remove the added one without ambiguity.
fn resembles_formula(text: &str) -> bool {
    let visible = text.trim_start_matches('\'').trim_start_matches(is_invisible);
    visible.starts_with(FORMULA_STARTS) && !is_negative_number(visible)
}

/// The same for the `rest` of a value after a separator. It never looks past the next separator, so that apostrophes
/// further on do not change the answer.
fn continues_as_formula(separator: char, rest: &str, delimiter: char) -> bool {
    let (piece, after) = rest.split_at(rest.find(|c| splits(c, delimiter)).unwrap_or(rest.len()));
    let visible = piece.trim_start_matches(|c| is_invisible(c) || c == '\'' || c == '"');
    let is_whole_cell = after.is_empty() || after.starts_with([separator, '\n', '\r']);
    visible.starts_with(FORMULA_STARTS) && !(is_whole_cell && is_negative_number(visible))
}

/// The offsets within a value at which a formula could begin.
fn inner_formulas(text: &str, delimiter: char) -> impl Iterator<Item = usize> {
    let separators = text.char_indices().filter(move |(_, c)| splits(*c, delimiter));
    separators
        .filter(move |(at, separator)| continues_as_formula(*separator, &text[at + 1..], delimiter))
        .map(|(at, _)| at + 1)
}

/// Adds an apostrophe if the value begins like a formula.
#[must_use]
pub fn guard_start(text: &str) -> Cow<'_, str> {
    if resembles_formula(text) { Cow::Owned(format!("'{text}")) } else { Cow::Borrowed(text) }
}

/// Reverses [`guard_start`].
#[must_use]
pub fn unguard_start(text: &str) -> &str {
    text.strip_prefix('\'').filter(|rest| resembles_formula(rest)).unwrap_or(text)
}

/// Adds an apostrophe wherever a formula could begin in a value of a file with this delimiter.
#[must_use]
pub fn guard(text: &str, delimiter: char) -> String {
    let mut guarded = String::with_capacity(text.len());
    let mut copied = 0;
    for at in inner_formulas(text, delimiter) {
        guarded.push_str(&text[copied..at]);
        guarded.push('\'');
        copied = at;
    }
    guarded.push_str(&text[copied..]);
    if resembles_formula(&guarded) {
        guarded.insert(0, '\'');
    }
    guarded
}

/// Reverses [`guard`].
#[must_use]
pub fn unguard(text: &str, delimiter: char) -> String {
    let text = unguard_start(text);
    let mut plain = String::with_capacity(text.len());
    let mut copied = 0;
    for at in inner_formulas(text, delimiter).filter(|at| text[*at..].starts_with('\'')) {
        plain.push_str(&text[copied..at]);
        copied = at + 1;
    }
    plain + &text[copied..]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn negative_numbers_are_not_formulas() {
        for text in ["=1+1", "+49 30", "-1+1", "-INF", "@SUM(A1)", "\t=1", " =1", "＝1", "'=1", "-"] {
            assert!(resembles_formula(text), "{text}");
        }
        for text in ["-1", "-0.5", "-.5", "-1.5E-7", "a=b", "", "'tis"] {
            assert!(!resembles_formula(text), "{text}");
        }
    }

    #[test]
    fn a_formula_after_another_separator_is_guarded() {
        for (text, guarded) in [
            ("fine;=6*7;thanks", "fine;'=6*7;thanks"),
            ("a\n@b\t +c", "a\n'@b\t' +c"),
            ("a;\"=1", "a;'\"=1"),
            ("a;-5,1+A1", "a;'-5,1+A1"),
            ("1;-5;-6", "1;-5;-6"),
            ("[1,-2]", "[1,-2]"),
        ] {
            assert_eq!(guard(text, ','), guarded);
            assert_eq!(unguard(guarded, ','), text);
        }
        assert_eq!(guard("a,=1;=2", ';'), "a,'=1;=2");
    }
}
