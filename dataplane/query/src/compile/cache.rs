//! Caches compiled queries, because applications send the same ones again and again.

use crate::limits::{CACHED_QUERY_BYTES_MAX, COMPILED_BYTES_MIN, COMPILED_PER_TEXT_BYTES, QUERY_CACHE_BYTES};
use phoenixmldb_memory::cache::{Cache, Sizing};

/// Compiled forms `T` by query text.
pub(crate) struct QueryCache<T>(Cache<String, T>);

impl<T: Clone + Send + Sync + 'static> Default for QueryCache<T> {
    fn default() -> Self {
        Self(Cache::with_sizing("queries", Sizing::ByLimit, QUERY_CACHE_BYTES, COMPILED_BYTES_MIN as u64))
    }
}

impl<T: Clone> QueryCache<T> {
    pub(crate) fn get(&self, text: &str) -> Option<T> {
        self.0.get(text)
    }

    /// Caches a query unless its text is very long.
    pub(crate) fn put(&self, text: &str, compiled: &T) {
        if text.len() <= CACHED_QUERY_BYTES_MAX {
            let bytes = COMPILED_BYTES_MIN.max(text.len() * COMPILED_PER_TEXT_BYTES);
            self.0.insert(text.to_owned(), compiled.clone(), bytes);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_query_is_found_by_its_text_unless_that_is_very_long() {
        let cache = QueryCache::default();
        let long = "x".repeat(CACHED_QUERY_BYTES_MAX + 1);
        cache.put("text", &1);
        cache.put("text", &2);
        cache.put(&long, &3);
        assert_eq!(["text", "other", &long].map(|text| cache.get(text)), [Some(2), None, None]);
    }
}
