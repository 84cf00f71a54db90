//! Whether a command applies external DTDs to documents that parse without them, and its warning if defaults are lost.

use crate::files::limits::COMPARED_DTD_BYTES_MAX;
use crate::files::root::CatalogCache;
use phoenixmldb_xdm::catalog;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicUsize, Ordering};

/// Shared by all files of one command, which warns only about the first.
#[derive(Default)]
pub struct DtdDefaults {
    pub(super) are_applied: bool,
    pub(super) catalogs: CatalogCache,
    compared_bytes: AtomicUsize,
    warning: OnceLock<String>,
}

impl DtdDefaults {
    #[must_use]
    pub fn new(are_applied: bool) -> Self {
        Self { are_applied, ..Self::default() }
    }

    #[must_use]
    pub fn warning(&self) -> Option<&str> {
        self.warning.get().map(String::as_str)
    }

    /// Records whether the DTD that was left out would have changed a document.
    pub(super) fn record_comparison(&self, uri: &str, differs: bool, dtd_bytes: usize) {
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
    pub(super) fn record_unmapped(&self, uri: &str, address: &str) {
        let address = address.replace(char::is_control, " ");
        self.warning.get_or_init(|| format!("warning: {uri} refers to {address}; {}", catalog::advice(&address)));
    }

    pub(super) fn record_unread(&self, uri: &str, reason: &str) {
        if self.are_applied {
            self.warning.get_or_init(|| format!("warning: --dtd-defaults cannot apply {uri:?}: {reason}"));
        }
    }
}
