//! A fingerprint of the documents in a container, with which a backup proves that it matches the cluster.

use xxhash_rust::xxh3::xxh3_64_with_seed;

/// The sum of the documents' hashes. So shards compute it independently, and a backup updates it from the changes alone.
/// Repositories store it, so it must never change.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Digest(pub u64);

impl Digest {
    /// The digest of one version of a document.
    #[must_use]
    pub fn of(name: &str, version: u64, content_hash: u64) -> Self {
        Self(xxh3_64_with_seed(&content_hash.to_be_bytes(), xxh3_64_with_seed(name.as_bytes(), version)))
    }

    /// The digest of both sets of documents together.
    #[must_use]
    pub const fn with(self, other: Self) -> Self {
        Self(self.0.wrapping_add(other.0))
    }

    /// The digest without some of its documents.
    #[must_use]
    pub const fn without(self, other: Self) -> Self {
        Self(self.0.wrapping_sub(other.0))
    }
}
