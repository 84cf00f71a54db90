//! Compiled schemas, by the digest of their bundle.

use crate::bundle::Bundle;
use crate::error::SchemaError;
use crate::limits::CACHE_BYTES_MAX;
use crate::validator::Validator;
use quick_cache::sync::{Cache, DefaultLifecycle};
use quick_cache::{DefaultHashBuilder, OptionsBuilder, Weighter};
use std::sync::Arc;

/// The weight of a schema apart from its text, because each has its own built-in types.
const ENTRY_BYTES: u64 = 64 << 10;

#[derive(Clone)]
struct Entry {
    validator: Arc<Validator>,
    source_bytes: u64,
}

#[derive(Clone)]
struct BySource;

impl Weighter<String, Entry> for BySource {
    fn weight(&self, _: &String, entry: &Entry) -> u64 {
        ENTRY_BYTES + entry.source_bytes + entry.validator.pattern_bytes() as u64
    }
}

/// A bounded cache of compiled schemas. Its keys depend on content only, so it needs no invalidation.
pub struct ValidatorCache(Cache<String, Entry, BySource>);

impl Default for ValidatorCache {
    fn default() -> Self {
        // With several shards, the largest bundle would fit in none.
        let options = OptionsBuilder::new()
            .shards(1)
            .estimated_items_capacity((CACHE_BYTES_MAX / ENTRY_BYTES) as usize)
            .weight_capacity(CACHE_BYTES_MAX)
            .build()
            .expect("both capacities are set");
        Self(Cache::with_options(options, BySource, DefaultHashBuilder::default(), DefaultLifecycle::default()))
    }
}

impl ValidatorCache {
    /// The validator of the bundle with this [digest](Bundle::digest), if it is cached.
    #[must_use]
    pub fn get(&self, digest: &str) -> Option<Arc<Validator>> {
        self.0.get(digest).map(|entry| entry.validator)
    }

    /// The validator of a bundle. Concurrent callers wait for one compilation.
    pub fn compile(&self, bundle: &Bundle) -> Result<Arc<Validator>, SchemaError> {
        let compile =
            || Ok(Entry { validator: Arc::new(Validator::compile(bundle)?), source_bytes: bundle.bytes() as u64 });
        self.0.get_or_insert_with(&bundle.digest(), compile).map(|entry| entry.validator)
    }
}
