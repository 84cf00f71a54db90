//! A file that has documents.

use crate::marklogic;
use crate::neighbors::Neighbors;
use crate::place::Place;

/// What messages call the path `-`.
pub(crate) const STANDARD_INPUT: &str = "standard input";

/// How documents lie in a file.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Kind {
    /// The file is a document.
    Whole,
    /// Each JSON value is a document, or is split separately if there is a `--split`.
    Values,
    /// Each element at the path of `--split` is a document.
    Split,
    /// Each row of CSV is a document.
    Rows,
}

/// Where the metadata of a file is.
#[derive(Clone, Debug)]
pub(crate) enum Sidecar {
    None,
    /// In the file that `export` writes, which need not exist on disk.
    Exported(Place),
    MarkLogic(marklogic::Document),
}

/// A file with documents.
#[derive(Clone, Debug)]
pub(crate) struct Found {
    /// The path, for messages.
    pub path: String,
    pub place: Place,
    pub sidecar: Sidecar,
    /// The name of the document; if there are several, the prefix of their names.
    pub name: String,
    pub kind: Kind,
    /// Present if the file is a binary document.
    pub media_type: Option<String>,
    pub neighbors: Neighbors,
    pub bytes: u64,
    /// The file was named on the command line, and not found in a directory or archive.
    pub is_named: bool,
}

impl Found {
    /// A file that is one document, with nothing around it.
    pub(crate) fn new(path: String, place: Place, name: String, bytes: u64) -> Self {
        let (sidecar, neighbors) = (Sidecar::None, Neighbors::default());
        Self { path, place, sidecar, name, kind: Kind::Whole, media_type: None, neighbors, bytes, is_named: false }
    }

    /// Whether this is standard input with several documents, whose default names are nothing but their positions.
    #[must_use]
    pub(crate) fn is_numbered_input(&self) -> bool {
        self.path == STANDARD_INPUT && self.place.is_read_once() && self.kind != Kind::Whole
    }
}
