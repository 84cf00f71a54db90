//! The options of `import --csv`. Each one overrides something that is otherwise detected.

use crate::csv::dates::DateFormat;
use crate::csv::numbers::Decimal;
use encoding_rs::Encoding;

/// How CSV files are read. What is not set is detected.
#[derive(Clone, Debug, Default)]
pub struct CsvOptions {
    /// The character between two fields.
    pub delimiter: Option<u8>,
    /// Character that encloses values; a double quote by default.
    pub quote: Option<Quote>,
    /// Character encoding, such as windows-1251 or shift_jis.
    pub encoding: Option<&'static Encoding>,
    /// Line that has the column names, or 0 if there is none.
    pub header_line: Option<u64>,
    /// Number of rows to skip at the end of each file, such as totals; empty rows do not count.
    pub skip_footer: Option<u16>,
    /// The decimal separator of all numbers.
    pub decimal: Option<Decimal>,
    /// Order of dates: dmy, mdy, ymd or a pattern such as DD.MM.YYYY; none stores dates as written.
    pub date_format: Option<DateFormat>,
    /// Store these values, such as NA, as null.
    pub null: Vec<String>,
    /// Store these columns as strings, or all columns with '*'.
    pub text_column: Vec<String>,
    /// Store the numbers in these columns as numbers, whatever else they contain.
    pub number_column: Vec<String>,
    /// Whether backslashes are escapes.
    pub escapes: Option<Escapes>,
    /// Remove the whitespace around every value.
    pub trim: bool,
    /// Keep the apostrophes that CSV output puts before text that resembles a formula.
    pub keep_apostrophes: bool,
}

/// What a backslash means.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Escapes {
    /// It begins an escape, as in the text format of PostgreSQL's `COPY`.
    Backslash,
    /// It is an ordinary character.
    None,
}

/// The character that encloses values, if there is one.
#[derive(Clone, Copy, Debug)]
pub struct Quote(pub Option<u8>);

impl CsvOptions {
    pub(super) fn converts_dates(&self) -> bool {
        self.date_format.as_ref().is_none_or(|format| format.order.is_some())
    }
}
