//! The directory or archive that is being imported, and its parsed catalogs.

use crate::archive::Archive;
use crate::limits::CACHED_CATALOG_BYTES_MAX;
use phoenixmldb_xdm::catalog::Catalogs;
use std::collections::HashMap;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError};

/// What is being imported.
#[derive(Clone, Default)]
pub(crate) enum Root {
    /// Standard input, or a compressed file.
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

/// What is known about the catalogs of a root.
#[derive(Default)]
pub(crate) struct Known {
    pub(crate) catalogs: Catalogs,
    /// The URIs of those with other names, once they have been searched for.
    pub(crate) published: Option<Vec<String>>,
}

#[derive(Default)]
struct Cached {
    root: Root,
    known: Known,
    bytes: usize,
}

/// The catalogs of the latest root. One is enough, because files are imported root by root.
#[derive(Default)]
pub(crate) struct CatalogCache(Mutex<Cached>);

impl CatalogCache {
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
