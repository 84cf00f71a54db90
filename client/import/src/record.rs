//! What the readers of files with many documents produce.

use crate::position::{Origin, Position};

/// One JSON value, XML element or row of a file.
pub(crate) struct Record {
    pub(crate) origin: Origin,
    /// Error: why it is no document.
    pub(crate) text: Result<Vec<u8>, String>,
}

/// Why a reader did not reach the end of its file.
#[derive(PartialEq, Eq, Debug)]
pub(crate) enum Halt {
    /// The import has ended.
    Canceled,
    /// The file has a fault that was found before its first record.
    Rejected(String),
    /// The records from this position on cannot be found.
    Stopped(Position, String),
}

pub(crate) type Take<'a> = dyn FnMut(Record) -> Result<(), Halt> + 'a;
