//! The directory or archive that is being imported, and its parsed catalogs and DTDs.

use crate::archive::Archive;
use crate::limits::CACHED_CATALOG_BYTES_MAX;
use phoenixmldb_xdm::catalog::Catalogs;
use phoenixmldb_xdm::parse::DocumentType;
use std::collections::{HashMap, VecDeque};
use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError};

/// What is being imported.
#[derive(Clone, Default)]
pub(crate) enum Root {
    /// A stream has no files around it.
    #[default]
    Nothing,
    Folder(Arc<PathBuf>),
    /// With the numbers of its files by their paths.
    Archive(Arc<Mutex<Archive>>, Arc<HashMap<String, usize>>),
}

impl Root {
    fn is(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Folder(own), Self::Folder(other)) => own == other,
            (Self::Archive(own, _), Self::Archive(other, _)) => Arc::ptr_eq(own, other),
            _ => false,
        }
    }
}

/// The URI of a file, relative to its root.
pub(crate) fn uri_of(path: &str) -> String {
    path.replace('%', "%25").replace(':', "%3A")
}

/// A DTD that has been read for one document, and serves others with the same declaration and files.
pub(crate) struct ParsedDtd {
    pub(crate) key: Vec<String>,
    /// The URI of that document, to which the URIs of its entities are relative.
    pub(crate) uri: String,
    pub(crate) declared: Arc<DocumentType>,
}

/// What is known about the catalogs and DTDs of a root.
#[derive(Default)]
pub(crate) struct Known {
    pub(crate) catalogs: Catalogs,
    /// The URIs of those with other names, once they have been searched for.
    pub(crate) published: Option<Vec<String>>,
    /// The most recently read is last.
    pub(crate) dtds: VecDeque<ParsedDtd>,
}

#[derive(Default)]
struct Cached {
    root: Root,
    known: Known,
    bytes: usize,
}

/// The catalogs and DTDs of the latest root. One is enough, because files are imported root by root.
#[derive(Default)]
pub(crate) struct RootCache(Mutex<Cached>);

impl RootCache {
    /// `lookup` also returns the number of bytes that it has read.
    pub(crate) fn with<T>(&self, root: &Root, lookup: impl FnOnce(&mut Known) -> (T, usize)) -> T {
        let mut cached = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if !cached.root.is(root) || cached.bytes > CACHED_CATALOG_BYTES_MAX {
            *cached = Cached { root: root.clone(), ..Cached::default() };
        }
        let (found, bytes) = lookup(&mut cached.known);
        cached.bytes += bytes;
        found
    }
}
