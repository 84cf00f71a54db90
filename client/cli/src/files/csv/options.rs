//! The flags of `import --csv`. Each one overrides something that is otherwise detected.

use crate::files::csv::dates::DateFormat;
use crate::files::csv::numbers::Decimal;
use crate::files::limits::CSV_FOOTER_ROWS_MAX;
use encoding_rs::Encoding;

#[derive(Clone, Debug, Default, clap::Args)]
#[command(next_help_heading = "CSV options")]
pub struct CsvOptions {
    /// Store each row of CSV files as a JSON document, with the column names as keys
    #[arg(long, conflicts_with = "split")]
    pub csv: bool,
    /// Field delimiter: one character, or tab [default: detected]
    #[arg(long, value_name = "CHAR", requires = "csv", value_parser = delimiter)]
    pub delimiter: Option<u8>,
    /// Character that encloses values, or none [default: "]
    #[arg(long, value_name = "CHAR", requires = "csv", value_parser = quote)]
    pub quote: Option<Quote>,
    /// Character encoding, such as windows-1251 or shift_jis [default: detected]
    #[arg(long, value_name = "NAME", requires = "csv", value_parser = encoding)]
    pub encoding: Option<&'static Encoding>,
    /// Line that has the column names, or 0 if there is none [default: detected]
    #[arg(long, value_name = "LINE", requires = "csv")]
    pub header_line: Option<u64>,
    /// Number of rows to skip at the end of each file, such as totals; empty rows do not count
    #[arg(long, value_name = "ROWS", requires = "csv", value_parser = clap::value_parser!(u16).range(..=i64::from(CSV_FOOTER_ROWS_MAX)))]
    pub skip_footer: Option<u16>,
    /// Decimal separator [default: detected]
    #[arg(long, value_enum, requires = "csv")]
    pub decimal: Option<Decimal>,
    /// Order of dates: dmy, mdy, ymd or a pattern such as DD.MM.YYYY; none stores dates as written [default: detected]
    #[arg(long, value_name = "FORMAT", requires = "csv", value_parser = DateFormat::parse)]
    pub date_format: Option<DateFormat>,
    /// Store this value, such as NA, as null; repeatable
    #[arg(long, value_name = "WORD", requires = "csv", allow_hyphen_values = true)]
    pub null: Vec<String>,
    /// Store this column as strings, or all columns with '*'; repeatable
    #[arg(long, value_name = "COLUMN", requires = "csv")]
    pub text_column: Vec<String>,
    /// Store the numbers in this column as numbers, whatever else it contains; repeatable
    #[arg(long, value_name = "COLUMN", requires = "csv")]
    pub number_column: Vec<String>,
    /// Convert values as release 0.3.0 did: dates and accounting numbers stay strings
    #[arg(long, requires = "csv", conflicts_with = "date_format")]
    pub legacy_types: bool,
}

/// The character that encloses values, if there is one.
#[derive(Clone, Copy, Debug)]
pub struct Quote(pub(super) Option<u8>);

fn quote(text: &str) -> Result<Quote, String> {
    match text.as_bytes() {
        b"none" | b"" => Ok(Quote(None)),
        [byte] if byte.is_ascii_punctuation() => Ok(Quote(Some(*byte))),
        _ => Err("expected none, or one ASCII punctuation character".to_owned()),
    }
}

fn delimiter(text: &str) -> Result<u8, String> {
    match text.as_bytes() {
        b"tab" | b"\\t" => Ok(b'\t'),
        [byte] if !matches!(byte, b'"' | b'\r' | b'\n') => Ok(*byte),
        _ => Err("expected tab, or one ASCII character other than a quote".to_owned()),
    }
}

fn encoding(label: &str) -> Result<&'static Encoding, String> {
    let known = Encoding::for_label_no_replacement(label.as_bytes());
    known.ok_or_else(|| "unknown encoding; use a name such as utf-8, windows-1251 or shift_jis".to_owned())
}

impl CsvOptions {
    pub(super) fn is_null(&self, cell: &str) -> bool {
        cell.is_empty() || self.null.iter().any(|word| word == cell)
    }

    pub(super) fn converts_dates(&self) -> bool {
        !self.legacy_types && self.date_format.as_ref().is_none_or(|format| format.order.is_some())
    }

    /// The flags as they are written on a command line.
    #[must_use]
    pub fn arguments(&self) -> Vec<String> {
        let decimal = self.decimal.map(|decimal| if decimal == Decimal::Comma { "comma" } else { "point" });
        let quote =
            self.quote.map(|quote| quote.0.map_or_else(|| "none".to_owned(), |byte| char::from(byte).to_string()));
        let flags = [
            self.csv.then(|| "--csv".to_owned()),
            self.delimiter.map(|byte| format!("--delimiter={}", char::from(byte).to_string().replace('\t', "tab"))),
            self.encoding.map(|encoding| format!("--encoding={}", encoding.name())),
            self.header_line.map(|line| format!("--header-line={line}")),
            decimal.map(|decimal| format!("--decimal={decimal}")),
            quote.map(|quote| format!("--quote={quote}")),
            self.skip_footer.map(|rows| format!("--skip-footer={rows}")),
            self.date_format.as_ref().map(|format| format!("--date-format={}", format.written)),
            self.legacy_types.then(|| "--legacy-types".to_owned()),
        ];
        let lists = [("null", &self.null), ("text-column", &self.text_column), ("number-column", &self.number_column)];
        let repeated =
            lists.into_iter().flat_map(|(flag, values)| values.iter().map(move |value| format!("--{flag}={value}")));
        flags.into_iter().flatten().chain(repeated).collect()
    }
}
