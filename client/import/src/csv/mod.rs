//! `import --csv`: one JSON document for each row.
//!
//! ```text
//!  bytes ─► encoding ─► pg_dump (tables) ─► records (quotes) ─► rows (delimiter, escapes) ─► header (title, keys)
//!        ─► columns (types) ─► cells, numbers, dates (values) ─► table ─► documents
//! ```
//!
//! A value is converted only if the file admits one reading of it. What was detected is reported in a note, and has a flag
//! in `options` that overrides it.

mod cells;
mod columns;
pub(crate) mod dates;
mod encoding;
mod escapes;
mod header;
mod notes;
pub(crate) mod numbers;
pub(crate) mod options;
mod pg_dump;
mod records;
mod rows;
mod table;

#[cfg(test)]
mod csv_test;

use crate::findings::Note;
use crate::record::{Halt, Record};
use encoding::Decoded;
use notes::Notes;
use options::CsvOptions;
use std::io::{BufRead, BufReader};

/// Gives each data row of a file to `take`, with its number and, in a file of several tables, the prefix of its table.
pub(crate) fn records(
    file: &mut dyn BufRead,
    options: &CsvOptions,
    note: &dyn Fn(Note),
    take: &mut dyn FnMut(&str, u64, Record) -> Result<(), Halt>,
) -> Result<(), Halt> {
    let rejected = |error: std::io::Error| Halt::Rejected(error.to_string());
    let mut text = BufReader::new(Decoded::new(file, options.encoding).map_err(rejected)?);
    let mut read_table = |prefix: &str, text: &mut dyn BufRead, options: &CsvOptions, known: table::Known| {
        let (mut notes, mut number) = (Notes::default(), 0);
        let ended = table::objects(text, options, known, &mut notes, &mut |record| {
            number += 1;
            take(prefix, number, record)
        });
        notes.into_lines().for_each(note);
        ended
    };
    let ended = match pg_dump::is_dump(text.fill_buf().map_err(rejected)?) {
        true => pg_dump::tables(&mut text, options, &mut read_table),
        false => read_table("", &mut text, options, table::Known::default()),
    };
    if let Some(encoding) = text.get_ref().inferred() {
        let text = format!("the file is not UTF-8, and was read as {}; --encoding overrides this", encoding.name());
        note(Note { text, is_warning: true });
    }
    ended
}
