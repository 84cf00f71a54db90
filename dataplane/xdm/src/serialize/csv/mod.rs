//! The `csv` method, which is not part of the standard.
//!
//! ```text
//!  item ─► row(), on any node ─► encoded row ─► Table, where the result is merged ─► header and lines
//! ```
//!
//! No single item determines the header, so an encoded row carries the names of its cells. It is a tag followed by
//! texts written as `length:text`: the cells of a positional row, or alternating names and cells. All are already
//! quoted for a comma-separated file, and guarded at their start. Encoded rows travel between nodes, so the format must
//! not change; the [`Layout`] of a result is applied only by its [`Table`].

mod cells;

use super::csv_layout::{Layout, encoded_cell};
use super::{Growth, Parameters};
use crate::QueryBudget;
use crate::error::{Error, Result, fail, quoted};
use crate::item::Item;
use crate::limits::{CSV_COLUMNS_MAX, CSV_ROW_BYTES_MAX};
use crate::sequence::Sequence;
use hashbrown::{HashMap, HashSet};

const NAMED: char = 'N';
const POSITIONAL: char = 'P';

fn not_a_table(message: String) -> Box<Error> {
    fail("SENR0001", message)
}

fn too_many_columns() -> Box<Error> {
    not_a_table(format!("CSV output is limited to {CSV_COLUMNS_MAX} columns; return one item for each row"))
}

/// Builds an encoded row.
struct RowWriter<'a> {
    parameters: &'a Parameters,
    encoded: String,
    cells: usize,
    names: HashSet<String>,
    /// The last number that was appended to each repeated name.
    repeats: HashMap<String, usize>,
}

impl RowWriter<'_> {
    fn push(&mut self, text: &str) -> Result<()> {
        let text = encoded_cell(&self.parameters.normalized(text));
        self.encoded.push_str(&format!("{}:{text}", text.len()));
        if self.encoded.len() > CSV_ROW_BYTES_MAX {
            return Err(not_a_table(format!(
                "a CSV row exceeds {CSV_ROW_BYTES_MAX} bytes; return one item for each row"
            )));
        }
        Ok(())
    }

    /// Adds a cell. Either all cells of a row have a name, or none has.
    fn cell(&mut self, name: Option<&str>, text: &str) -> Result<()> {
        if self.cells == CSV_COLUMNS_MAX {
            return Err(too_many_columns());
        }
        if self.cells == 0 {
            self.encoded.push(if name.is_some() { NAMED } else { POSITIONAL });
        }
        self.cells += 1;
        if let Some(name) = name {
            let name = self.parameters.normalized(name).into_owned();
            let mut unique = name.clone();
            while !self.names.insert(unique.clone()) {
                let number = self.repeats.entry(name.clone()).or_insert(1);
                *number += 1;
                unique = format!("{name}_{number}");
            }
            self.push(&unique)?;
        }
        self.push(text)
    }
}

/// Encodes an item as a row for a [`Table`]. Errors: SENR0001, SERE0008, and those of the budget.
pub fn row(item: &Item, parameters: &Parameters, budget: &QueryBudget) -> Result<String> {
    parameters.check()?;
    let mut writer =
        RowWriter { parameters, encoded: String::new(), cells: 0, names: HashSet::new(), repeats: HashMap::new() };
    cells::each(item, budget, &mut |name, text| writer.cell(name, text))?;
    parameters.encodable(&writer.encoded, parameters.repertoire())?;
    Ok(writer.encoded)
}

fn texts(mut rest: &str) -> impl Iterator<Item = &str> {
    std::iter::from_fn(move || {
        let (length, after) = rest.split_once(':')?;
        let (text, after) = after.split_at_checked(length.parse().ok()?)?;
        rest = after;
        Some(text)
    })
}

/// The columns of a result, in the order of their first occurrence.
#[derive(Debug, Default)]
pub struct Table {
    layout: Layout,
    names: Vec<String>,
    positions: HashMap<String, usize>,
}

impl Table {
    /// A table without columns.
    #[must_use]
    pub fn new(layout: Layout) -> Self {
        Self { layout, ..Self::default() }
    }

    /// Adds the columns of an encoded row. Error: SENR0001 if there are too many.
    pub fn add_columns(&mut self, row: &str) -> Result<()> {
        for name in texts(row.strip_prefix(NAMED).unwrap_or_default()).step_by(2) {
            if self.positions.contains_key(name) {
                continue;
            }
            if self.names.len() == CSV_COLUMNS_MAX {
                return Err(too_many_columns());
            }
            self.positions.insert(name.to_owned(), self.names.len());
            self.names.push(name.to_owned());
        }
        Ok(())
    }

    /// The header line; `None` if no row has named its cells.
    #[must_use]
    pub fn header(&self) -> Option<String> {
        let names: Vec<&str> = self.names.iter().map(String::as_str).collect();
        (!names.is_empty()).then(|| self.layout.line(&names))
    }

    /// The line of an encoded row. Error: SENR0001 if the row has a column that the header lacks.
    pub fn line(&self, row: &str) -> Result<String> {
        if let Some(positional) = row.strip_prefix(POSITIONAL) {
            return Ok(self.layout.line(&texts(positional).collect::<Vec<_>>()));
        }
        let mut cells = vec![""; self.names.len()];
        let mut parts = texts(row.strip_prefix(NAMED).unwrap_or_default());
        while let (Some(name), Some(cell)) = (parts.next(), parts.next()) {
            let position = self.positions.get(name).ok_or_else(|| {
                not_a_table(format!(
                    "the column {} first occurs after the CSV header was sent; return maps that all have this key",
                    quoted(name)
                ))
            })?;
            cells[*position] = cell;
        }
        Ok(self.layout.line(&cells))
    }
}

/// A whole sequence as a table. Lines are separated, but not terminated, by a newline or the item separator.
pub(super) fn write(sequence: &Sequence, parameters: &Parameters, budget: &QueryBudget) -> Result<String> {
    let mut table = Table::new(parameters.csv);
    let mut rows = Vec::new();
    for item in sequence {
        budget.charge(1)?;
        let encoded = row(&item, parameters, budget)?;
        budget.hold((encoded.len() + size_of::<String>()) as u64)?;
        table.add_columns(&encoded)?;
        rows.push(encoded);
    }
    let mut out = String::new();
    let mut growth = Growth::new(budget);
    let lines = table.header().map(Ok).into_iter().chain(rows.iter().map(|encoded| table.line(encoded)));
    for (at, line) in lines.enumerate() {
        if at > 0 {
            out.push_str(parameters.item_separator.as_deref().unwrap_or("\n"));
        }
        out.push_str(&line?);
        growth.note(&out)?;
    }
    Ok(out)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::csv::{Dialect, Reader};
    use crate::formulas::unguard;
    use crate::json::parse_document;
    use crate::{Array, Function, Node, ParseOptions};
    use proptest::prelude::*;

    fn document(text: &str) -> Item {
        Item::Node(Node::root_of(&parse_document(text.as_bytes(), &ParseOptions::default()).unwrap()))
    }

    fn csv(items: Vec<Item>) -> String {
        write(&Sequence::from(items), &Parameters::default(), &QueryBudget::default()).unwrap()
    }

    #[test]
    fn stored_json_keeps_its_keys_digits_and_characters() {
        let first = document(r#"{"unit price": -1.50, "id": 123456789012345678, "note": "a\u0001\\b", "seen": null}"#);
        let second = document(r#"{"tags": ["a", 1], "id": 2, "more": {}}"#);
        let expected =
            "unit price,id,note,seen,tags,more\n-1.50,123456789012345678,a\u{1}\\b,,,\n,2,,,\"[\"\"a\"\",1]\",{}";
        assert_eq!(csv(vec![first, second]), expected);
        assert_eq!(csv(vec![document(r#"["=1", true]"#)]), "'=1,true");
    }

    #[test]
    fn a_column_that_the_header_lacks_is_an_error() {
        let encoded = |text| row(&document(text), &Parameters::default(), &QueryBudget::default()).unwrap();
        let mut table = Table::default();
        table.add_columns(&encoded(r#"{"a": 1, "b": 2}"#)).unwrap();
        assert_eq!(table.line(&encoded(r#"{"b": 3}"#)).unwrap(), ",3");
        assert!(table.line(&encoded(r#"{"late": 3}"#)).unwrap_err().message.contains("late"));
    }

    #[test]
    fn a_negative_number_does_not_begin_a_formula_with_the_next_cell() {
        assert_eq!(csv(vec![document(r#"[-5, "1+A1"]"#), document("[-5, 1]")]), "-5,\"1+A1\"\n-5,1");
    }

    proptest! {
        #[test]
        fn cells_read_back_and_never_begin_a_formula(
            cells in prop::collection::vec("[-=+@'\",;:\r\n\t 1é]{0,6}", 1..5),
            delimiter in prop::sample::select(vec![b',', b';', b'\t', b':']),
            escapes_formulas: bool,
        ) {
            let members = cells.iter().map(|cell| Sequence::string(cell.as_str())).collect();
            let row = Sequence::from(Function::from(Array::new(members)));
            let layout = Layout { delimiter: char::from(delimiter), escapes_formulas };
            let parameters = Parameters { csv: layout, ..Parameters::default() };
            let text = write(&row, &parameters, &QueryBudget::default()).unwrap();
            let dialect = Dialect { delimiter, quote: Some(b'"'), terminator: None, skips_spaces: false };
            let record = Reader::new(text.as_bytes(), dialect).record().unwrap().unwrap();
            prop_assert!(!record.is_malformed);
            prop_assert_eq!(record.fields.len(), cells.len());
            for (field, cell) in record.fields.iter().zip(&cells) {
                let read = std::str::from_utf8(&field.bytes).unwrap();
                if !escapes_formulas {
                    prop_assert_eq!(read, cell.as_str());
                    continue;
                }
                prop_assert_eq!(&unguard(read, layout.delimiter), cell);
                let others = [',', ';', '\t'].into_iter().filter(|other| *other != layout.delimiter);
                for piece in others.flat_map(|other| read.split([other, '\n', '\r'])).map(str::trim) {
                    prop_assert!(!piece.starts_with(['=', '+', '-', '@']) || piece.parse::<f64>().is_ok(), "{:?}", read);
                }
            }
        }
    }
}
