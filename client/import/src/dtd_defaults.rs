//! Whether a command applies external DTDs to documents that parse without them, and its warning if defaults are lost.

use crate::limits::COMPARED_DTD_BYTES_MAX;
use crate::root::CatalogCache;
use phoenixmldb_xdm::catalog;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicUsize, Ordering};

/// Shared by all files of one command, which warns only about the first.
#[derive(Default)]
pub struct DtdDefaults {
    pub(crate) are_applied: bool,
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
        self.warning.get_or_init(|| format!("warning: {uri} refers to {address}; {}", catalog::advice(&address)));
    }

    pub(crate) fn record_unread(&self, uri: &str, reason: &str) {
        if self.are_applied {
            self.warning.get_or_init(|| format!("warning: --dtd-defaults cannot apply {uri:?}: {reason}"));
        }
    }
}
