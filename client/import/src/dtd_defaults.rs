//! Whether a command applies external DTDs to documents that parse without them, and its warning if defaults are lost.

use crate::limits::COMPARED_DTD_BYTES_MAX;
use crate::root::{CatalogCache, Root, uri_of};
use phoenixmldb_xdm::catalog;
use phoenixmldb_xdm::limits::CATALOG_BYTES_MAX;
use std::path::Path;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicUsize, Ordering};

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
pub struct DtdDefaults {
    pub(crate) are_applied: bool,
    pub(crate) catalog: Option<NamedCatalog>,
    pub(crate) catalogs: CatalogCache,
    compared_bytes: AtomicUsize,
    warning: OnceLock<String>,
}

impl DtdDefaults {
    /// With `are_applied`, external DTDs are read even for documents that parse without them.
    #[must_use]
    pub fn new(are_applied: bool) -> Self {
        Self { are_applied, ..Self::default() }
    }

    /// Consults this catalog before any other.
    #[must_use]
    pub fn with_catalog(self, catalog: Option<NamedCatalog>) -> Self {
        Self { catalog, ..self }
    }

    /// The first warning about a DTD that was not applied.
    #[must_use]
    pub fn warning(&self) -> Option<&str> {
        self.warning.get().map(String::as_str)
    }

    /// Records whether the DTD that was left out would have changed a document.
    pub(crate) fn record_comparison(&self, uri: &str, differs: bool, dtd_bytes: usize) {
        if differs || self.compared_bytes.fetch_add(dtd_bytes, Ordering::Relaxed) > COMPARED_DTD_BYTES_MAX {
            self.warning.get_or_init(|| {
                format!(
                    "warning: the attribute defaults of the DTD were not applied to {uri}; add --dtd-defaults to apply \
                     them to every file"
                )
            });
        }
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

    pub(crate) fn record_unread(&self, uri: &str, reason: &str) {
        if self.are_applied {
            self.warning.get_or_init(|| format!("warning: --dtd-defaults cannot apply {uri:?}: {reason}"));
        }
    }
}
