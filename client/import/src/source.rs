//! A document that was read from a file, or the reason why there is none.

use crate::position::Origin;
use bytes::Bytes;
use phoenixmldb_xdm::ParseError;
use phoenixmldb_xdm::json::is_json;
use std::collections::BTreeMap;
use std::ops::ControlFlow;

pub(crate) type Metadata = BTreeMap<String, String>;

/// A document to store.
#[derive(Clone, Debug)]
pub struct Source {
    /// File, line and name, for messages.
    pub what: String,
    /// The name under which it is stored.
    pub name: String,
    /// The text, or the bytes of a binary document.
    pub content: Bytes,
    /// Present for a binary document.
    pub media_type: Option<String>,
    /// `None` leaves the metadata of an existing document as it is.
    pub metadata: Option<Metadata>,
    /// The name is the document's position in standard input, and so identifies nothing.
    pub is_numbered_input: bool,
    /// Present if it is one of several records in its file.
    pub(crate) origin: Option<Origin>,
    /// The path of that file, if it is such a record.
    pub(crate) file: Option<String>,
}

/// A document that was not stored or written, or a file that is none.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Refusal {
    /// File or name of the document, or both.
    pub what: String,
    /// The explanation for the user.
    pub why: String,
    /// The line on which a record begins.
    pub line: Option<u64>,
    /// The path of the file of a record.
    pub(crate) file: Option<String>,
}

/// A file whose remaining records could not be found.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Stop {
    /// The path of the file.
    pub what: String,
    /// No record was read from this line on.
    pub line: u64,
    /// The explanation for the user.
    pub why: String,
    /// The size of the remaining text, if it is known.
    pub unread_bytes: Option<u64>,
}

/// What was found in place of a document.
#[derive(Clone, Debug)]
pub enum Failure {
    /// A file or a record is no document.
    Rejected(Refusal),
    /// The rest of a file was not read.
    Stopped(Stop),
}

/// Receives a document, or the reason why there is none.
pub(crate) type Take<'a> = dyn FnMut(Result<Source, Failure>) -> ControlFlow<()> + 'a;

impl Refusal {
    pub(crate) fn new(what: impl Into<String>, why: impl Into<String>) -> Self {
        Self { what: what.into(), why: why.into(), line: None, file: None }
    }

    /// Sorts by file, and the records of a file by line.
    pub(crate) fn order(&self) -> (&str, Option<u64>, &str) {
        (self.file.as_ref().unwrap_or(&self.what), self.line, &self.what)
    }
}

impl Source {
    pub(crate) fn refusal(&self, why: impl Into<String>) -> Refusal {
        Refusal {
            line: self.origin.map(|origin| origin.start.line),
            file: self.file.clone(),
            ..Refusal::new(&self.what, why)
        }
    }
}

/// Says why the text of a file or record is not well-formed, with the position in the file.
pub(crate) fn malformed(text: &[u8], origin: Option<Origin>, error: &ParseError) -> String {
    let format = if is_json(text) { "JSON" } else { "XML" };
    let fault = origin.map_or_else(|| error.to_string(), |origin| origin.describe(text, error));
    let next = if error.needs_other_files { "; put the DTD beside the file, or locate it with --catalog" } else { "" };
    format!("it is not well-formed {format}: {fault}{next}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn records_are_sorted_by_file_and_line_whatever_the_file_is_called() {
        let record = |file: &str, line| Refusal {
            line: Some(line),
            file: Some(file.into()),
            ..Refusal::new(format!("{file}, line {line}"), "")
        };
        let sorted = [record("a, line 1", 9), record("a, line 1", 10), record("a, line 2", 3)];
        assert!(sorted.is_sorted_by_key(Refusal::order));
    }
}
