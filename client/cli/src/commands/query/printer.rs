//! Writes the items of a result one after the other. What the query declares about the result as a whole holds here, and
//! it holds in the same way for a cluster and for this machine: what stands between two items, and which bytes come out.

use super::grid::Grid;
use crate::output::{shown, shown_result};
use phoenixmldb_client::v1::OutputForm;
use phoenixmldb_xdm::serialize::Parameters;
use std::borrow::Cow;
use std::io::IsTerminal;

pub(super) struct Printer {
    /// Encoding and byte order mark.
    parameters: Parameters,
    /// What stands between two items; `None`: each item is a line.
    separator: Option<String>,
    /// The column names of a CSV result, until they have been written before the first item.
    pub(super) header: Option<String>,
    /// Takes the lines of a CSV result that is printed as a table, which is always UTF-8.
    grid: Option<Box<Grid>>,
    is_terminal: bool,
    is_first: bool,
}

impl Printer {
    /// A printer for a result with these output parameters.
    pub(super) fn new(parameters: &Parameters) -> Self {
        let separator = parameters.item_separator.as_ref().map(ToString::to_string);
        let is_terminal = std::io::stdout().is_terminal();
        Self { parameters: parameters.clone(), separator, header: None, grid: None, is_terminal, is_first: true }
    }

    /// A printer for a result of a cluster, whose first item says how it is written.
    pub(super) fn of_cluster(form: Option<&OutputForm>) -> Self {
        let mut parameters = Parameters::default();
        if let Some(OutputForm { item_separator, encoding, byte_order_mark, .. }) = form {
            parameters.encoding.clone_from(encoding);
            parameters.byte_order_mark = *byte_order_mark;
            parameters.item_separator = item_separator.as_deref().map(Into::into);
        }
        Self { header: form.and_then(|form| form.header.clone()), ..Self::new(&parameters) }
    }

    pub(super) fn with_table(self, is_table: bool) -> Self {
        Self { grid: is_table.then(|| Box::new(Grid::new())), ..self }
    }

    /// The bytes for the next item.
    pub(super) fn item(&mut self, text: &str) -> Vec<u8> {
        if let Some(grid) = &mut self.grid {
            if let Some(header) = self.header.take() {
                grid.set_header(&header);
            }
            return grid.row(text).into_bytes();
        }
        if let Some(header) = self.header.take() {
            return [self.item(&header), self.item(text)].concat();
        }
        let is_first = std::mem::replace(&mut self.is_first, false);
        // Each item may be a JSON text of its own; the separator is escaped below.
        let text = if self.is_terminal { shown_result(text) } else { Cow::from(text) };
        let text = match &self.separator {
            None => format!("{text}\n"),
            Some(_) if is_first => text.into_owned(),
            Some(separator) => format!("{separator}{text}"),
        };
        let text = if self.is_terminal { shown(&text).into_owned() } else { text };
        self.parameters.encode(text, is_first)
    }

    /// The bytes behind the last item: the end of its line, if it has none yet, or the rest of a table.
    pub(super) fn end(&mut self) -> Vec<u8> {
        if let Some(grid) = &mut self.grid {
            return grid.flush().into_bytes();
        }
        let is_open = self.separator.is_some() && !self.is_first;
        self.parameters.encode(if is_open { "\n".to_owned() } else { String::new() }, false)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn printed(form: Option<&OutputForm>, items: &[&str]) -> Vec<u8> {
        let mut printer = Printer { is_terminal: false, ..Printer::of_cluster(form) };
        let mut bytes: Vec<u8> = items.iter().flat_map(|item| printer.item(item)).collect();
        bytes.extend(printer.end());
        bytes
    }

    #[test]
    fn a_result_is_written_as_the_query_declares_it() {
        assert_eq!(printed(None, &["a", "b"]), b"a\nb\n");
        assert_eq!(printed(None, &[]), b"");
        let form = |separator: Option<&str>, encoding: &str, byte_order_mark| OutputForm {
            item_separator: separator.map(str::to_owned),
            encoding: encoding.to_owned(),
            byte_order_mark,
            header: None,
        };
        let table = OutputForm { header: Some("h".to_owned()), ..form(None, "UTF-8", true) };
        assert_eq!(printed(Some(&table), &["a", "b"]), b"\xEF\xBB\xBFh\na\nb\n");
        assert_eq!(printed(Some(&form(Some(", "), "UTF-8", false)), &["a", "b"]), b"a, b\n");
        assert_eq!(printed(Some(&form(Some(""), "UTF-8", true)), &["a", "b"]), b"\xEF\xBB\xBFab\n");
        assert_eq!(printed(Some(&form(None, "ISO-8859-1", false)), &["é"]), b"\xE9\n");
        assert_eq!(printed(Some(&form(None, "UTF-16LE", true)), &["a", "b"]), b"\xFF\xFEa\0\n\0b\0\n\0");
    }
}
