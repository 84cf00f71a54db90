//! How the `csv` method delimits, quotes and guards its cells.

use crate::formulas::{guard, guard_start, unguard_start};
use std::borrow::Cow;

/// The text, in quotes if it needs them.
fn enclosed(text: &str, delimiter: char) -> String {
    // Spreadsheets may also split at commas, semicolons and tabs.
    if text.contains([delimiter, ',', '"', '\n', '\r', ';', '\t']) || text.trim() != text {
        format!("\"{}\"", text.replace('"', "\"\""))
    } else {
        text.to_owned()
    }
}

/// A cell as it travels in an encoded row.
pub(super) fn encoded_cell(text: &str) -> String {
    enclosed(&guard_start(text), ',')
}

/// The serialization parameters that only the `csv` method has.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Layout {
    /// The parameter `field-delimiter`.
    pub delimiter: char,
    /// The parameter `escape-formulas`: whether text that resembles a formula gets an apostrophe.
    pub escapes_formulas: bool,
}

impl Default for Layout {
    fn default() -> Self {
        Self { delimiter: ',', escapes_formulas: true }
    }
}

impl Layout {
    /// Parses a delimiter. Error: describes the valid ones.
    pub fn parse_delimiter(text: &str) -> std::result::Result<char, &'static str> {
        match text.as_bytes() {
            b"tab" | b"\\t" | b"\t" => Ok('\t'),
            // After an empty first cell, the excluded ones would begin a formula or be taken for its guard.
            [byte] if byte.is_ascii_punctuation() && !b"\"'=+-@".contains(byte) => Ok(char::from(*byte)),
            _ => Err("tab, or one ASCII punctuation character other than quotes, =, +, - and @"),
        }
    }

    /// Rewrites a cell of an encoded row.
    fn cell(self, encoded: &str) -> String {
        let inner = encoded.strip_prefix('"').and_then(|rest| rest.strip_suffix('"'));
        let guarded = inner.map_or(Cow::Borrowed(encoded), |inner| Cow::Owned(inner.replace("\"\"", "\"")));
        let text = unguard_start(&guarded);
        if self.escapes_formulas {
            enclosed(&guard(text, self.delimiter), self.delimiter)
        } else {
            enclosed(text, self.delimiter)
        }
    }

    /// Joins the cells of an encoded row.
    pub(super) fn line(self, encoded: &[&str]) -> String {
        // Readers skip an empty line.
        if matches!(encoded, [""]) {
            return "\"\"".to_owned();
        }
        let mut cells: Vec<String> = encoded.iter().map(|cell| self.cell(cell)).collect();
        // Where the comma is the decimal separator, the line -5,1+A1 is a formula, and -5,"1+A1" is not.
        if let [first, second, ..] = &mut cells[..]
            && self.escapes_formulas
            && first.starts_with('-')
            && second.starts_with(|c: char| c.is_ascii_digit())
            && second.parse::<f64>().is_err()
        {
            *second = format!("\"{second}\"");
        }
        cells.join(self.delimiter.to_string().as_str())
    }
}
