//! Caches decoded documents, one version of each.
//!
//! A reader uses a tree only if it has the version that the reader sees in its view of the database, and the number of
//! the replica's state, which changes when a snapshot replaces it. So writes need not invalidate anything.

use crate::limits::{DECODED_DOCUMENT_BYTES, DECODED_NAME_BYTES, DECODED_SUMMARY_FACTOR, DECODED_USES_MAX};
use phoenixmldb_memory::cache::{Cache, Equivalent};
use phoenixmldb_types::{ContainerId, DocumentName, ShardId, Timestamp};
use phoenixmldb_xdm::Tree;
use phoenixmldb_xdm::limits::SUMMARY_ROWS_MIN;
use phoenixmldb_xquery::distribute::projection::Parts;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

type DocumentKey = (ShardId, ContainerId, DocumentName);

/// A borrowed [`DocumentKey`], with the same hash.
#[derive(Clone, Copy, Hash)]
pub(crate) struct DocumentRef<'a> {
    pub(crate) shard: ShardId,
    pub(crate) container: ContainerId,
    pub(crate) name: &'a DocumentName,
}

impl Equivalent<DocumentKey> for DocumentRef<'_> {
    fn equivalent(&self, (shard, container, name): &DocumentKey) -> bool {
        (self.shard, self.container, self.name) == (*shard, *container, name)
    }
}

#[derive(Clone)]
pub(crate) struct CachedDocument {
    pub(crate) state: u64,
    pub(crate) commit_ts: Timestamp,
    pub(crate) tree: Arc<Tree>,
    /// The parts of the document that the tree has; `None`: all.
    pub(crate) parts: Option<Arc<Parts>>,
    /// Counted only for trees that are large enough for a summary, to which each query may add unmeasured values.
    uses: Option<Arc<AtomicU32>>,
}

impl CachedDocument {
    pub(crate) fn new(state: u64, commit_ts: Timestamp, tree: Arc<Tree>, parts: Option<Arc<Parts>>) -> Self {
        let uses = (tree.len() >= SUMMARY_ROWS_MIN).then(Arc::default);
        Self { state, commit_ts, tree, parts, uses }
    }

    fn heap_bytes(&self, has_own_names: bool) -> usize {
        // The columns grow by doubling, so about a third of their capacity is unused.
        let columns = self.tree.bytes() * 3 / 2;
        let columns = if self.uses.is_some() { columns * DECODED_SUMMARY_FACTOR } else { columns };
        let names = if has_own_names { self.tree.names().all().len() * DECODED_NAME_BYTES } else { 0 };
        size_of::<Tree>() + columns + names
    }
}

pub(crate) struct DocumentCache(Cache<DocumentKey, CachedDocument>);

impl DocumentCache {
    pub(crate) fn new(bytes_max: u64) -> Self {
        Self(Cache::new("documents", bytes_max, DECODED_DOCUMENT_BYTES))
    }

    /// The cached version of a document, which the caller has to check.
    pub(crate) fn get(&self, document: DocumentRef<'_>) -> Option<CachedDocument> {
        let cached = self.0.get(&document)?;
        if cached.uses.as_ref().is_some_and(|uses| uses.fetch_add(1, Ordering::Relaxed) >= DECODED_USES_MAX) {
            self.0.remove(&document);
            return None;
        }
        Some(cached)
    }

    pub(crate) fn put(&self, document: DocumentRef<'_>, new: CachedDocument, has_own_names: bool) {
        // Most readers see the newest version, and one at an old timestamp must not displace it.
        if self.0.peek(&document).is_none_or(|known| known.state != new.state || known.commit_ts <= new.commit_ts) {
            let bytes = new.heap_bytes(has_own_names) + document.name.as_str().len();
            self.0.insert((document.shard, document.container, document.name.clone()), new, bytes);
        }
    }

    pub(crate) fn evict_containers(&self, is_deleted: &dyn Fn(ContainerId) -> bool) {
        self.0.retain(|(_, container, _)| !is_deleted(*container));
    }

    pub(crate) fn bytes_max(&self) -> u64 {
        self.0.bytes_max()
    }

    pub(crate) fn bytes(&self) -> u64 {
        self.0.bytes()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use phoenixmldb_xdm::{ParseOptions, parse_xml};

    fn cached(state: u64, commit_ts: u64, children: u32) -> CachedDocument {
        let xml = format!("<a>{}</a>", "<b/>".repeat(children as usize));
        let tree = parse_xml(xml.as_bytes(), &ParseOptions::default()).unwrap();
        CachedDocument::new(state, Timestamp(commit_ts), tree, None)
    }

    fn in_container(container: u64, name: &DocumentName) -> DocumentRef<'_> {
        DocumentRef { shard: ShardId(1), container: ContainerId(container), name }
    }

    #[test]
    fn the_newest_version_of_each_document_is_cached() {
        let cache = DocumentCache::new(1 << 20);
        let name = DocumentName::parse("a.xml").unwrap();
        let put = |state, commit_ts| {
            cache.put(in_container(1, &name), cached(state, commit_ts, 0), true);
            cache.get(in_container(1, &name)).unwrap().commit_ts.0
        };
        assert_eq!([put(0, 5), put(0, 4), put(0, 6)], [5, 5, 6]);
        assert_eq!(put(2, 3), 3, "the state was replaced");
        assert!(cache.get(in_container(2, &name)).is_none());
        cache.evict_containers(&|container| container == ContainerId(1));
        assert_eq!(cache.bytes(), 0);
    }

    #[test]
    fn a_tree_with_a_summary_is_decoded_again_now_and_then() {
        let cache = DocumentCache::new(1 << 30);
        let name = DocumentName::parse("a.xml").unwrap();
        for (children, hits) in [(SUMMARY_ROWS_MIN, DECODED_USES_MAX), (0, 3 * DECODED_USES_MAX)] {
            cache.put(in_container(1, &name), cached(0, 1, children), true);
            let found = (0..3 * DECODED_USES_MAX).filter_map(|_| cache.get(in_container(1, &name)));
            assert_eq!(found.count(), hits as usize);
        }
    }
}
