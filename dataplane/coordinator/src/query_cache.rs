//! Caches compiled queries, because applications send the same ones again and again.

use crate::cache::Cache;
use crate::limits::{
    CACHED_QUERY_BYTES_MAX, CACHED_QUERY_VARIANTS_MAX, COMPILED_BYTES_MIN, COMPILED_PER_TEXT_BYTES, QUERY_CACHE_BYTES,
};
use std::sync::Arc;

/// Compiled forms `T` by query text. `K` is everything else that a compiled form depends on.
pub struct QueryCache<K, T>(Cache<String, Variants<K, T>>);

/// The compiled forms of one text, the newest first.
type Variants<K, T> = Arc<[Arc<(K, T)>]>;

impl<K, T> Default for QueryCache<K, T> {
    fn default() -> Self {
        Self(Cache::new(QUERY_CACHE_BYTES, COMPILED_BYTES_MIN as u64))
    }
}

impl<K: PartialEq, T: Clone> QueryCache<K, T> {
    pub fn get(&self, text: &str, key: &K) -> Option<T> {
        self.0.get(text)?.iter().find(|variant| variant.0 == *key).map(|variant| variant.1.clone())
    }

    /// Caches a query unless its text is very long.
    pub fn put(&self, text: &str, key: K, compiled: &T) {
        if text.len() > CACHED_QUERY_BYTES_MAX {
            return;
        }
        let known = self.0.peek(text).unwrap_or_default();
        let new = Arc::new((key, compiled.clone()));
        let others = known.iter().filter(|variant| variant.0 != new.0);
        let variants: Variants<K, T> =
            [&new].into_iter().chain(others).take(CACHED_QUERY_VARIANTS_MAX).cloned().collect();
        let bytes = variants.len() * COMPILED_BYTES_MIN.max(text.len() * COMPILED_PER_TEXT_BYTES);
        self.0.insert(text.to_owned(), variants, bytes);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_query_is_found_by_its_text_and_its_key() {
        let cache = QueryCache::default();
        cache.put("text", 'a', &1);
        cache.put("text", 'b', &2);
        cache.put("text", 'a', &3);
        assert_eq!(['a', 'b', 'c'].map(|key| cache.get("text", &key)), [Some(3), Some(2), None]);
        let long = "x".repeat(CACHED_QUERY_BYTES_MAX + 1);
        cache.put(&long, 'a', &1);
        assert_eq!((cache.get("other", &'a'), cache.get(&long, &'a')), (None, None));
    }
}
