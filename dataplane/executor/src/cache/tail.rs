//! The versions of the documents that the columns of a container lack; see `access/tail.rs`.

use super::container::HeapSize;
use phoenixmldb_store::mvcc::VersionInfo;
use phoenixmldb_types::DocumentName;
use std::collections::BTreeMap;
use std::sync::Arc;

/// A document without a version is deleted or binary.
#[derive(Default)]
pub(crate) struct TailVersions(pub(crate) BTreeMap<DocumentName, Option<Arc<VersionInfo>>>);

impl TailVersions {
    pub(crate) fn get(&self, name: &DocumentName) -> Option<&Option<Arc<VersionInfo>>> {
        self.0.get(name)
    }
}

impl HeapSize for TailVersions {
    fn heap_bytes(&self) -> usize {
        let bytes = |(name, version): (&DocumentName, &Option<Arc<VersionInfo>>)| {
            let blocks = version.as_ref().map_or(0, |version| size_of_val(&version.blocks[..]));
            size_of::<(DocumentName, VersionInfo)>() + name.as_str().len() + blocks
        };
        self.0.iter().map(bytes).sum()
    }
}
