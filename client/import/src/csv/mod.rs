//! `import --csv`: one JSON document for each row.
//!
//! ```text
//!  bytes ─► records (quotes) ─► rows (encoding, delimiter) ─► header (title, keys) ─► columns (types)
//!        ─► cells, numbers, dates (values) ─► table ─► documents
//! ```
//!
//! A guess that affects the data is reported in a note, and has a flag in `options` that overrides it.

mod cells;
mod columns;
pub(crate) mod dates;
mod header;
mod notes;
pub(crate) mod numbers;
pub(crate) mod options;
mod records;
mod rows;
mod table;

#[cfg(test)]
mod csv_test;

use crate::documents::{Source, Take};
use crate::listing::{Found, Refusal};
use crate::naming::Naming;
use crate::place::Counter;
use options::CsvOptions;
use std::io::BufRead;
use std::ops::ControlFlow;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// Reads the CSV files of one import. Clones collect their notes together.
#[derive(Clone)]
pub(crate) struct CsvImport {
    options: CsvOptions,
    notes: Arc<Mutex<Vec<String>>>,
}

impl CsvImport {
    #[must_use]
    pub(crate) fn new(options: CsvOptions) -> Self {
        Self { options, notes: Arc::default() }
    }

    fn notes(&self) -> MutexGuard<'_, Vec<String>> {
        self.notes.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// What was guessed or looked doubtful in the files that have been read, one line each.
    #[must_use]
    pub(crate) fn take_notes(&self) -> Vec<String> {
        std::mem::take(&mut *self.notes())
    }

    /// Gives the documents of a file to `take`. Their default names count data rows, so a title does not change them.
    pub(crate) fn documents(
        &self,
        found: &Found,
        naming: &mut Naming,
        counter: &Counter,
        take: &mut Take<'_>,
    ) -> ControlFlow<()> {
        let is_numbered_input = found.is_numbered_input() && naming.template.is_none();
        let mut notes = notes::Notes::default();
        let mut number = 0_u64;
        let mut row = |line: u64, object: Result<String, String>| {
            number += 1;
            let place = format!("{}, line {line}", found.path);
            let source = object.and_then(|json| {
                let name =
                    naming.by_content(json.as_bytes())?.unwrap_or_else(|| format!("{}{number}.json", found.name));
                let what = format!("{place}, as {name}");
                Ok(Source { what, name, content: json.into(), media_type: None, metadata: None, is_numbered_input })
            });
            take(source.map_err(|why| Refusal { what: place, why }))
        };
        let each = |file: &mut dyn BufRead| table::objects(file, &self.options, &mut notes, &mut row);
        let read = found.place.read(counter, each).unwrap_or_else(|error| Err(error.to_string()));
        let lines = notes.into_lines().map(|note| format!("csv: {}: {note}", found.path).replace('\n', "\\u{a}"));
        self.notes().extend(lines);
        read.unwrap_or_else(|why| take(Err(Refusal { what: found.path.clone(), why })))
    }
}
