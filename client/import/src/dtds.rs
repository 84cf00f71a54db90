//! How a command finds external DTDs, and its warning about one that it could not apply.

use crate::root::{Root, RootCache, uri_of};
use phoenixmldb_xdm::catalog;
use phoenixmldb_xdm::limits::CATALOG_BYTES_MAX;
use std::path::Path;
use std::sync::OnceLock;

/// A catalog that the user has named. It may map references to any file below its directory.
#[derive(Clone)]
pub struct NamedCatalog {
    pub(crate) root: Root,
    pub(crate) uri: String,
}

impl NamedCatalog {
    /// Error: why the file cannot serve as a catalog.
    pub fn open(path: &str) -> Result<Self, String> {
        let file = Path::new(path).canonicalize().map_err(|error| error.to_string())?;
        let is_small = |about: std::fs::Metadata| about.is_file() && about.len() <= CATALOG_BYTES_MAX as u64;
        let content = file.metadata().is_ok_and(is_small).then(|| std::fs::read(&file)).transpose();
        if !content.map_err(|error| error.to_string())?.is_some_and(|content| catalog::is_catalog(&content)) {
            return Err(format!("it is not an OASIS XML catalog of at most {} MiB", CATALOG_BYTES_MAX >> 20));
        }
        let uri = uri_of(&file.file_name().unwrap_or_default().to_string_lossy());
        Ok(Self { root: Root::Folder(file.parent().unwrap_or(&file).to_owned().into()), uri })
    }

    /// The file, with an absolute path.
    #[must_use]
    pub fn path(&self) -> String {
        let folder = if let Root::Folder(folder) = &self.root { folder.as_path() } else { Path::new("") };
        folder.join(phoenixmldb_types::escapes::unescaped(&self.uri, '%').unwrap_or_default()).display().to_string()
    }
}

/// Shared by all files of one command, which warns only about the first.
#[derive(Default)]
pub struct Dtds {
    are_expected: bool,
    pub(crate) catalog: Option<NamedCatalog>,
    pub(crate) cache: RootCache,
    warning: OnceLock<String>,
}

impl Dtds {
    /// `catalog` is consulted before any other. With `are_expected`, a DTD that does not exist is worth a warning: most
    /// documents that name one by its URL need nothing of it.
    #[must_use]
    pub fn new(catalog: Option<NamedCatalog>, are_expected: bool) -> Self {
        Self { are_expected, catalog, ..Self::default() }
    }

    /// The first warning about a DTD that was not applied.
    #[must_use]
    pub fn warning(&self) -> Option<&str> {
        self.warning.get().map(String::as_str)
    }

    /// Records that a document could not be parsed without a file on the web.
    pub(crate) fn record_unmapped(&self, uri: &str, address: &str) {
        let address = address.replace(char::is_control, " ");
        self.warning.get_or_init(|| {
            format!(
                "warning: {uri} refers to {address}; name its catalog with --catalog, or {}",
                catalog::advice(&address)
            )
        });
    }

    /// Records that a part of a DTD was not read, because it is absent or for another reason.
    pub(crate) fn record_unread(&self, uri: &str, reason: &str, is_absent: bool) {
        if self.are_expected || !is_absent {
            self.warning.get_or_init(|| format!("warning: the DTD {uri:?} was not applied: {reason}"));
        }
    }
}
