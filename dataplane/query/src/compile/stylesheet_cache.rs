//! The compiled XSLT stylesheets of a node. `query/stylesheets.rs` decides whether a query may use one.

use crate::limits::{STYLESHEET_CACHE_BYTES, STYLESHEET_TYPICAL_BYTES};
use phoenixmldb_memory::cache::{Cache, Sizing};
use std::any::Any;
use std::collections::BTreeSet;
use std::sync::Arc;

/// Only the engine knows the type.
pub(crate) type CompiledStylesheet = Arc<dyn Any + Send + Sync>;

#[derive(Clone)]
pub(crate) struct Entry {
    pub(crate) stylesheet: CompiledStylesheet,
    /// The URIs whose revisions the engine is likely to ask for. Correctness does not depend on them.
    pub(crate) modules: Arc<BTreeSet<String>>,
}

pub(crate) struct StylesheetCache(Cache<String, Entry>);

impl Default for StylesheetCache {
    fn default() -> Self {
        Self(Cache::with_sizing("stylesheets", Sizing::ByUse, STYLESHEET_CACHE_BYTES, STYLESHEET_TYPICAL_BYTES))
    }
}

impl StylesheetCache {
    pub(crate) fn get(&self, key: &str) -> Option<Entry> {
        self.0.get(key)
    }

    pub(crate) fn put(&self, key: &str, entry: Entry, stylesheet_bytes: usize) {
        let bytes = stylesheet_bytes + key.len() + entry.modules.iter().map(String::len).sum::<usize>();
        self.0.insert(key.to_owned(), entry, bytes);
    }
}
