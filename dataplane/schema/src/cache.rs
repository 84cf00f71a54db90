//! Compiled schemas, by the digest of their bundle.

use crate::bundle::Bundle;
use crate::error::SchemaError;
use crate::limits::CACHE_BYTES_MAX;
use crate::validator::Validator;
use phoenixmldb_memory::cache::{Cache, Sizing};
use std::sync::Arc;

/// The weight of a schema apart from its text, because each has its own built-in types.
const ENTRY_BYTES: usize = 64 << 10;

/// A bounded cache of compiled schemas. Its keys depend on content only, so it needs no invalidation.
pub struct ValidatorCache(Cache<String, Arc<Validator>>);

impl Default for ValidatorCache {
    fn default() -> Self {
        Self(Cache::with_sizing("schemas", Sizing::ByUse, CACHE_BYTES_MAX, ENTRY_BYTES as u64))
    }
}

impl ValidatorCache {
    /// The validator of the bundle with this [digest](Bundle::digest), if it is cached.
    #[must_use]
    pub fn get(&self, digest: &str) -> Option<Arc<Validator>> {
        self.0.get(digest)
    }

    /// The validator of a bundle. Concurrent callers wait for one compilation.
    pub fn compile(&self, bundle: &Bundle) -> Result<Arc<Validator>, SchemaError> {
        self.0.get_or_insert_with(&bundle.digest(), || {
            let validator = Validator::compile(bundle)?;
            // An entry that did not fit would be compiled again for every document.
            let bytes = (ENTRY_BYTES + bundle.bytes() + validator.compiled_bytes()).min(CACHE_BYTES_MAX as usize / 2);
            Ok((Arc::new(validator), bytes))
        })
    }
}
