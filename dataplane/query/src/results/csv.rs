//! Turns the encoded rows of a CSV result into lines below one header.
//!
//! The header has to precede the rows but depends on them, so the first rows are held back while their columns are
//! collected. Which rows those are depends only on the result, not on how it was divided into batches.

use crate::limits::{CSV_HEADER_BYTES_MAX, CSV_HEADER_ROWS_MAX};
use crate::results::batch::ItemBatch;
use phoenixmldb_protocol::error::CoordinatorError;
use phoenixmldb_protocol::items::{CSV_ROW, OutputForm, ResultItem};
use phoenixmldb_xdm::Error;
use phoenixmldb_xdm::serialize::csv::Table;
use std::collections::VecDeque;

#[derive(Default)]
pub(crate) struct CsvRows {
    table: Table,
    waiting: VecDeque<ResultItem>,
    /// The size of the rows that have determined the header.
    inspected_bytes: usize,
    is_header_final: bool,
    is_header_sent: bool,
}

fn refused(error: &Error) -> CoordinatorError {
    CoordinatorError::Query {
        code: error.code.local.to_string(),
        message: error.message.to_string(),
        place: None,
        module: None,
        cause: error.cause.clone(),
    }
}

/// A result consists either of encoded rows or of other items.
pub(crate) fn has_rows(batch: &ItemBatch) -> bool {
    batch.runs.first().is_some_and(|run| run.kind == CSV_ROW)
}

impl CsvRows {
    pub(crate) fn new(form: Option<&OutputForm>) -> Box<Self> {
        Box::new(Self { table: Table::new(form.map(|form| form.csv).unwrap_or_default()), ..Self::default() })
    }

    pub(crate) fn add(&mut self, batch: &ItemBatch) -> Result<(), CoordinatorError> {
        for (text, run) in batch.items() {
            let row = ResultItem { text: text.to_owned(), kind: run.kind.clone(), document: run.document.clone() };
            self.waiting.push_back(row);
            if !self.is_header_final {
                self.table.add_columns(text).map_err(|error| refused(&error))?;
                self.inspected_bytes += text.len();
                self.is_header_final =
                    self.waiting.len() >= CSV_HEADER_ROWS_MAX || self.inspected_bytes >= CSV_HEADER_BYTES_MAX;
            }
        }
        Ok(())
    }

    /// Releases the rows that were held back, because no more will follow.
    pub(crate) fn end(&mut self) {
        self.is_header_final = true;
    }

    /// Returns the header once, to accompany the first lines.
    pub(crate) fn take_header(&mut self) -> Option<String> {
        if std::mem::replace(&mut self.is_header_sent, true) { None } else { self.table.header() }
    }

    /// The next lines that can be sent. Error: a row has a column that the header lacks.
    pub(crate) fn lines(&mut self) -> Result<Option<ItemBatch>, CoordinatorError> {
        let mut batch = ItemBatch::default();
        while self.is_header_final
            && !batch.is_full()
            && let Some(row) = self.waiting.pop_front()
        {
            let text = self.table.line(&row.text).map_err(|error| refused(&error))?;
            batch.push(ResultItem { text, ..row });
        }
        Ok((!batch.lengths.is_empty()).then_some(batch))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use phoenixmldb_protocol::items::serialize;
    use phoenixmldb_xdm::serialize::{Method, Parameters};
    use phoenixmldb_xdm::{Atomic, Function, Item, Map, Sequence};

    fn batch(key: &str, rows: usize) -> ItemBatch {
        let map = Map::from_iter([(Atomic::string(key), Sequence::string("x"))]);
        let parameters = Parameters { method: Method::Csv, ..Parameters::default() };
        std::iter::repeat_n(serialize(&Item::Function(Function::from(map)), &parameters).unwrap(), rows).collect()
    }

    #[test]
    fn the_header_covers_the_rows_of_all_batches() {
        let mut rows = CsvRows::default();
        for key in ["a", "b"] {
            assert!(has_rows(&batch(key, 1)));
            rows.add(&batch(key, 1)).unwrap();
            assert!(rows.lines().unwrap().is_none());
        }
        rows.end();
        assert_eq!(rows.take_header().as_deref(), Some("a,b"));
        assert_eq!(rows.take_header(), None);
        assert!(rows.lines().unwrap().unwrap().items().map(|(text, _)| text).eq(["x,", ",x"]));
    }

    #[test]
    fn a_long_result_streams_and_fails_at_a_new_column() {
        let mut rows = CsvRows::default();
        rows.add(&batch("a", CSV_HEADER_ROWS_MAX)).unwrap();
        let sent: usize = std::iter::from_fn(|| rows.lines().unwrap()).map(|lines| lines.lengths.len()).sum();
        assert_eq!(sent, CSV_HEADER_ROWS_MAX);
        rows.add(&batch("late", 1)).unwrap();
        assert!(matches!(rows.lines(), Err(CoordinatorError::Query { message, .. }) if message.contains("late")));
    }
}
