//! The flags of `import --csv`. Each one overrides something that is otherwise detected.

use crate::files::csv::numbers::Decimal;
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
    /// Character encoding, such as windows-1251 or shift_jis [default: detected]
    #[arg(long, value_name = "NAME", requires = "csv", value_parser = encoding)]
    pub encoding: Option<&'static Encoding>,
    /// Line that has the column names, or 0 if there is none [default: detected]
    #[arg(long, value_name = "LINE", requires = "csv")]
    pub header_line: Option<u64>,
    /// Decimal separator [default: detected]
    #[arg(long, value_enum, requires = "csv")]
    pub decimal: Option<Decimal>,
    /// Store this column as strings, or all columns with '*'; repeatable
    #[arg(long, value_name = "COLUMN", requires = "csv")]
    pub text_column: Vec<String>,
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
    /// The flags as they are written on a command line.
    #[must_use]
    pub fn arguments(&self) -> Vec<String> {
        let decimal = self.decimal.map(|decimal| if decimal == Decimal::Comma { "comma" } else { "point" });
        let flags = [
            self.csv.then(|| "--csv".to_owned()),
            self.delimiter.map(|byte| format!("--delimiter={}", char::from(byte).to_string().replace('\t', "tab"))),
            self.encoding.map(|encoding| format!("--encoding={}", encoding.name())),
            self.header_line.map(|line| format!("--header-line={line}")),
            decimal.map(|decimal| format!("--decimal={decimal}")),
        ];
        let columns = self.text_column.iter().map(|column| format!("--text-column={column}"));
        flags.into_iter().flatten().chain(columns).collect()
    }
}
