//! The documents of a container in one shard, so that a scan over cached documents reads nothing from the database.

use super::container::HeapSize;
use phoenixmldb_store::mvcc::VersionInfo;
use phoenixmldb_types::DocumentName;
use std::collections::BTreeSet;
use std::sync::Arc;

pub(crate) struct DocumentVersion {
    pub(crate) name: DocumentName,
    pub(crate) info: VersionInfo,
}

impl DocumentVersion {
    fn bytes(&self) -> usize {
        // The reference to it, and the two reference counts.
        3 * size_of::<usize>() + size_of::<Self>() + self.name.as_str().len() + size_of_val(&self.info.blocks[..])
    }
}

#[derive(Default)]
pub(crate) struct Listing {
    /// Sorted by name, for scans and binary searches.
    versions: Vec<Arc<DocumentVersion>>,
    bytes: usize,
}

impl HeapSize for Listing {
    fn heap_bytes(&self) -> usize {
        self.bytes
    }
}

impl Listing {
    pub(crate) fn versions(&self) -> &[Arc<DocumentVersion>] {
        &self.versions
    }

    pub(crate) fn find(&self, name: &DocumentName) -> Option<&Arc<DocumentVersion>> {
        self.versions.binary_search_by(|version| version.name.cmp(name)).ok().map(|place| &self.versions[place])
    }

    /// Appends documents that follow all others in name order.
    pub(crate) fn extend(&mut self, versions: &[Arc<DocumentVersion>]) {
        self.bytes += versions.iter().map(|version| version.bytes()).sum::<usize>();
        self.versions.extend_from_slice(versions);
    }

    /// The listing after some documents have changed. `current` returns `None` for a deleted one.
    pub(crate) fn updated<E>(
        &self,
        changed: &BTreeSet<DocumentName>,
        current: impl Fn(&DocumentName) -> Result<Option<Arc<DocumentVersion>>, E>,
    ) -> Result<Self, E> {
        let mut updated = Self { versions: Vec::with_capacity(self.versions.len() + changed.len()), bytes: 0 };
        let mut rest = &self.versions[..];
        for name in changed {
            updated.extend(&rest[..rest.partition_point(|version| version.name < *name)]);
            updated.extend(current(name)?.as_slice());
            rest = &rest[rest.partition_point(|version| version.name <= *name)..];
        }
        updated.extend(rest);
        Ok(updated)
    }
}
