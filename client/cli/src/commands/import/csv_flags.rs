//! The flags of `import --csv`. Each one overrides something that is otherwise detected.

use encoding_rs::Encoding;
use phoenixmldb_import::limits::CSV_FOOTER_ROWS_MAX;
use phoenixmldb_import::{CsvOptions, DateFormat, Quote};

#[derive(Clone, Debug, Default, clap::Args)]
#[command(next_help_heading = "CSV options")]
pub(super) struct CsvFlags {
    /// Store each row of CSV files and PostgreSQL dumps as a JSON document, with the column names as keys
    #[arg(long, conflicts_with = "split")]
    csv: bool,
    /// Field delimiter: one character, or tab [default: detected]
    #[arg(long, value_name = "CHAR", requires = "csv", value_parser = delimiter)]
    delimiter: Option<u8>,
    /// Character that encloses values, or none [default: "]
    #[arg(long, value_name = "CHAR", requires = "csv", value_parser = quote)]
    quote: Option<Quote>,
    /// Character encoding, such as windows-1251 or shift_jis [default: detected]
    #[arg(long, value_name = "NAME", requires = "csv", value_parser = encoding)]
    encoding: Option<&'static Encoding>,
    /// Line that has the column names, or 0 if there is none [default: detected]
    #[arg(long, value_name = "LINE", requires = "csv")]
    header_line: Option<u64>,
    /// Number of rows to skip at the end of each file, such as totals; empty rows do not count
    #[arg(long, value_name = "ROWS", requires = "csv", value_parser = clap::value_parser!(u16).range(..=i64::from(CSV_FOOTER_ROWS_MAX)))]
    skip_footer: Option<u16>,
    /// Decimal separator [default: detected]
    #[arg(long, value_enum, requires = "csv")]
    decimal: Option<Decimal>,
    /// Order of dates: dmy, mdy, ymd or a pattern such as DD.MM.YYYY; none stores dates as written [default: detected]
    #[arg(long, value_name = "FORMAT", requires = "csv", value_parser = DateFormat::parse)]
    date_format: Option<DateFormat>,
    /// Store this value, such as NA, as null; repeatable
    #[arg(long, value_name = "WORD", requires = "csv", allow_hyphen_values = true)]
    null: Vec<String>,
    /// Store this column as strings, or all columns with '*'; repeatable
    #[arg(long, value_name = "COLUMN", requires = "csv")]
    text_column: Vec<String>,
    /// Store the numbers in this column as numbers, whatever else it contains; repeatable
    #[arg(long, value_name = "COLUMN", requires = "csv")]
    number_column: Vec<String>,
    /// Whether backslashes are escapes, as in the text format of PostgreSQL [default: detected]
    #[arg(long, value_enum, requires = "csv")]
    escapes: Option<Escapes>,
    /// Remove the whitespace around every value, even within quotes
    #[arg(long, requires = "csv")]
    trim: bool,
    /// Keep the apostrophes that CSV output puts before text that resembles a formula
    #[arg(long, requires = "csv")]
    keep_apostrophes: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, clap::ValueEnum)]
enum Escapes {
    /// Null, tabs and line ends are escaped, and nothing is quoted
    Backslash,
    /// A backslash is an ordinary character
    None,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, clap::ValueEnum)]
enum Decimal {
    /// Decimal point, as in 1,234.5
    Point,
    /// Decimal comma, as in 1.234,5
    Comma,
}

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

impl CsvFlags {
    pub(super) fn options(&self) -> Option<CsvOptions> {
        let decimal = self.decimal.map(|decimal| match decimal {
            Decimal::Point => phoenixmldb_import::Decimal::Point,
            Decimal::Comma => phoenixmldb_import::Decimal::Comma,
        });
        self.csv.then(|| CsvOptions {
            delimiter: self.delimiter,
            quote: self.quote,
            encoding: self.encoding,
            header_line: self.header_line,
            skip_footer: self.skip_footer,
            decimal,
            date_format: self.date_format.clone(),
            null: self.null.clone(),
            text_column: self.text_column.clone(),
            number_column: self.number_column.clone(),
            escapes: self.escapes.map(|escapes| match escapes {
                Escapes::Backslash => phoenixmldb_import::Escapes::Backslash,
                Escapes::None => phoenixmldb_import::Escapes::None,
            }),
            trim: self.trim,
            keep_apostrophes: self.keep_apostrophes,
        })
    }
}
