//! Reads the documents of a container in one replica at a timestamp, through the caches. Binary documents are not part
//! of a collection, so they are left out here, and no access path or cache ever sees one.

use super::repair::StoredVersion;
use super::state::{InstallGuard, check_view};
use crate::cache::Caches;
use crate::cache::container::{CacheEntry, ContainerCache, HeapSize};
use crate::cache::counts::DocumentsAndBytes;
use crate::cache::documents::{CachedDocument, DocumentRef};
use crate::cache::listing::{DocumentVersion, Listing};
use crate::error::{Result, failed};
use crate::limits::{OUTLINED_BLOCKS_MIN, RESERVED_PER_TEXT_BYTES, SCAN_PAGE_DOCUMENTS, SELECTED_DOCUMENTS_MIN};
use crate::metrics::increment;
use phoenixmldb_coordinator::memory_pool::MemoryReservation;
use phoenixmldb_coordinator::transport::{Stored, TransportError};
use phoenixmldb_coordinator::{Coordinator, trees, wanted_names};
use phoenixmldb_shard::{meta, read};
use phoenixmldb_store::content::{self, DamagedBlock};
use phoenixmldb_store::encode::decode_block;
use phoenixmldb_store::keyspace::MetaTag;
use phoenixmldb_store::mvcc::VersionInfo;
use phoenixmldb_store::{EncodedDocument, Kv, Snapshot, keyspace, mvcc};
use phoenixmldb_types::limits::DOCUMENT_BYTES_MAX;
use phoenixmldb_types::{ContainerId, DocumentName, ShardId, Timestamp};
use phoenixmldb_xdm::{EventSink, Node, Tree};
use phoenixmldb_xquery::distribute::projection::Parts;
use std::collections::BTreeSet;
use std::hash::Hash;
use std::sync::Arc;

#[must_use]
pub fn stored(name: DocumentName, info: &VersionInfo) -> Stored {
    Stored {
        name,
        version: info.commit_ts,
        created: info.created_ts,
        bytes: info.text_bytes,
        nodes: info.nodes,
        content_hash: info.content_hash,
        placed_by: info.placed_by,
        media_type: info.media_type.clone(),
    }
}

/// A replica in which nothing can commit at or below `read_ts` any more.
pub struct ReadyReplica {
    pub kv: Arc<dyn Kv>,
    pub shard: ShardId,
    pub read_ts: Timestamp,
    /// Taken before the replica was made ready.
    pub guard: InstallGuard,
    /// Reaches other replicas and other containers; `None` while the node starts.
    pub coordinator: Option<Coordinator>,
}

/// The documents of a container in a [`ReadyReplica`].
pub struct ShardReader {
    pub(crate) replica: ReadyReplica,
    pub(crate) container: ContainerId,
    /// The reader sees only the names with this prefix.
    folder: String,
    pub(crate) caches: Arc<Caches>,
    /// Covers the largest document that has been read.
    memory: Option<MemoryReservation>,
}

/// A view of the database that has every version the reader may see. Drop it soon: it keeps old files on the disk.
pub(crate) struct View<'a> {
    reader: &'a ShardReader,
    pub(crate) snapshot: Box<dyn Snapshot + 'a>,
}

/// A document that has been located, but not read yet.
pub(crate) struct Document<'a> {
    view: &'a View<'a>,
    pub(crate) name: &'a DocumentName,
    pub(crate) info: &'a VersionInfo,
}

/// A whole document in memory.
pub(crate) enum Content {
    Tree(Arc<Tree>),
    Blocks(EncodedDocument),
}

impl ShardReader {
    #[must_use]
    pub fn new(replica: ReadyReplica, container: ContainerId, caches: Arc<Caches>) -> Self {
        let memory = replica.coordinator.as_ref().map(Coordinator::query_memory);
        Self { replica, container, folder: String::new(), caches, memory }
    }

    /// Restricts the reader to the names with a prefix.
    pub(crate) fn in_folder(self, folder: &str) -> Self {
        Self { folder: folder.to_owned(), ..self }
    }

    pub(crate) fn has_folder(&self) -> bool {
        !self.folder.is_empty()
    }

    pub(crate) fn sees(&self, name: &DocumentName) -> bool {
        name.as_str().starts_with(self.folder.as_str())
    }

    pub(crate) fn place(&self) -> (ShardId, ContainerId) {
        (self.replica.shard, self.container)
    }

    pub(crate) fn view(&self) -> Result<View<'_>> {
        let snapshot = self.replica.kv.snapshot();
        check_view(&*snapshot, &self.replica.guard, self.place(), self.replica.read_ts)?;
        Ok(View { reader: self, snapshot })
    }

    /// Whether the reader may use and fill the caches of containers. A read of the newest versions may not, because it
    /// cannot tell which commits it has missed. Nor may the reader of a folder: the entries describe whole containers.
    pub(crate) fn may_cache(&self) -> bool {
        self.caches.auto_index && self.replica.read_ts != Timestamp::MAX && !self.has_folder()
    }

    /// An entry for this container, which may be outdated; see [`View::changes_since`].
    pub(crate) fn cached<K, T>(&self, cache: &ContainerCache<K, T>, key: &K) -> Option<CacheEntry<T>>
    where
        K: Clone + Eq + Hash + HeapSize,
        T: HeapSize,
    {
        self.may_cache().then(|| cache.get(self.place(), key, self.replica.guard.state()))?
    }

    /// Caches a value that describes the container as this reader sees it.
    pub(crate) fn store<K, T>(&self, cache: &ContainerCache<K, T>, key: &K, value: impl Into<Arc<T>>) -> Arc<T>
    where
        K: Clone + Eq + Hash + HeapSize,
        T: HeapSize,
    {
        let value = value.into();
        let ReadyReplica { guard, read_ts, .. } = &self.replica;
        if self.may_cache() && guard.is_intact() {
            cache.put(self.place(), key, CacheEntry { state: guard.state(), at: *read_ts, value: value.clone() });
        }
        value
    }

    /// Counts the documents, and the bytes of their texts, without reading them.
    pub fn count(&self) -> Result<DocumentsAndBytes> {
        self.view()?.count()
    }

    /// As [`Self::count`], including binary documents.
    pub fn count_all(&self) -> Result<DocumentsAndBytes> {
        let view = self.view()?;
        self.caches
            .counts
            .count(&*view.snapshot, &self.replica.guard, self.place(), self.replica.read_ts)
            .map_err(failed)
    }

    /// Calls `visit` in name order until it returns false: for every document, or for those of the sorted `names` that
    /// exist. Returns whether all were visited.
    pub(crate) fn for_each(
        &self,
        names: Option<&[DocumentName]>,
        visit: impl FnMut(&Document<'_>) -> Result<bool>,
    ) -> Result<bool> {
        let listing = match names {
            Some(names) if names.len() <= SELECTED_DOCUMENTS_MIN => None,
            _ => self.cached_listing()?,
        };
        self.visit_documents(names, listing, visit)
    }

    /// As [`Self::for_each`], but uses the cached listing however few the names are. That pays for a query that has to
    /// follow the container's changes anyway.
    pub(crate) fn for_each_listed(
        &self,
        names: &[DocumentName],
        visit: impl FnMut(&Document<'_>) -> Result<bool>,
    ) -> Result<bool> {
        if names.is_empty() { Ok(true) } else { self.visit_documents(Some(names), self.cached_listing()?, visit) }
    }

    fn visit_documents(
        &self,
        names: Option<&[DocumentName]>,
        listing: Option<Arc<Listing>>,
        mut visit: impl FnMut(&Document<'_>) -> Result<bool>,
    ) -> Result<bool> {
        let mut new_listing = (names.is_none() && listing.is_none() && self.may_cache()).then(Listing::default);
        let mut start = 0;
        let mut after: Option<DocumentName> = None;
        // Versions at a timestamp never change, so pages from different views fit together.
        loop {
            let view = self.view()?;
            let page_of =
                |length: usize| (start..length.min(start + SCAN_PAGE_DOCUMENTS), start + SCAN_PAGE_DOCUMENTS < length);
            let loaded: Vec<Arc<DocumentVersion>>;
            let (page, has_more) = match (names, &listing) {
                (None, Some(listing)) => {
                    let (range, has_more) = page_of(listing.versions().len());
                    (&listing.versions()[range], has_more)
                }
                (Some(names), _) => {
                    let (range, has_more) = page_of(names.len());
                    let find = |name: &DocumentName| match &listing {
                        Some(listing) => listing.find(name).cloned().map(Ok),
                        None => view.version(name).transpose(),
                    };
                    loaded = names[range].iter().filter_map(find).collect::<Result<_>>()?;
                    (&loaded[..], has_more)
                }
                (None, None) => {
                    let (mut listed, has_more) = view.list(after.as_ref())?;
                    after = listed.last().map(|last| last.name.clone());
                    listed.retain(|version| version.info.media_type.is_none());
                    loaded = listed;
                    (&loaded[..], has_more)
                }
            };
            for version in page {
                if !visit(&view.document(version))? {
                    return Ok(false);
                }
            }
            new_listing.iter_mut().for_each(|listing| listing.extend(page));
            new_listing.take_if(|listing| listing.heap_bytes() > self.caches.listings.build_bytes_max());
            if !has_more {
                break;
            }
            start += SCAN_PAGE_DOCUMENTS;
        }
        if let Some(listing) = new_listing {
            self.store(&self.caches.listings, &(), listing);
        }
        Ok(true)
    }

    fn cached_listing(&self) -> Result<Option<Arc<Listing>>> {
        let Some(entry) = self.cached(&self.caches.listings, &()) else { return Ok(None) };
        let view = self.view()?;
        let Some(changed) = view.changes_since(&self.caches.listings, &(), &entry)? else { return Ok(None) };
        if changed.is_empty() {
            return Ok(Some(entry.value));
        }
        // Listing the keys again is faster than looking up most of them.
        if changed.len() > SELECTED_DOCUMENTS_MIN.max(entry.value.versions().len() / 2) {
            return Ok(None);
        }
        let listing = entry.value.updated(&changed, |name| view.version(name))?;
        Ok(Some(self.store(&self.caches.listings, &(), listing)))
    }
}

impl<'a> View<'a> {
    /// The documents that have changed since an entry was cached. `None` if the entry is of no use to this reader.
    pub(crate) fn changes_since<K, T>(
        &self,
        cache: &ContainerCache<K, T>,
        key: &K,
        entry: &CacheEntry<T>,
    ) -> Result<Option<BTreeSet<DocumentName>>>
    where
        K: Clone + Eq + Hash + HeapSize,
        T: HeapSize,
    {
        let ReadyReplica { shard, read_ts, guard, .. } = &self.reader.replica;
        let last_commit_in = |view: &dyn Snapshot| meta::timestamp(view, *shard, MetaTag::LastCommit).map_err(failed);
        // An entry from after the reader's timestamp is valid only if nothing was committed in between. That takes a new
        // view to tell, because the entry can be more recent than this one.
        if entry.at > *read_ts && last_commit_in(&*self.reader.view()?.snapshot)? > *read_ts {
            return Ok(None);
        }
        let last_commit = last_commit_in(&*self.snapshot)?;
        let changed = guard.commits().between(&*self.snapshot, last_commit, self.reader.place(), (entry.at, *read_ts));
        let changed = changed.map_err(failed)?;
        if last_commit > entry.at && changed.as_ref().is_some_and(BTreeSet::is_empty) {
            // The commits were to other containers, and later readers need not look through them again.
            self.reader.store(cache, key, entry.value.clone());
        }
        Ok(changed)
    }

    pub(crate) fn count(&self) -> Result<DocumentsAndBytes> {
        let ShardReader { replica, container, folder, caches, .. } = self.reader;
        let tally = if self.reader.has_folder() {
            mvcc::tally_with_prefix(&*self.snapshot, replica.shard, *container, folder, replica.read_ts)
        } else {
            caches.counts.tally(&*self.snapshot, &replica.guard, self.reader.place(), replica.read_ts)
        };
        Ok(tally.map_err(failed)?.parsed)
    }

    /// The version that the reader sees; `None` if the document does not exist.
    pub(crate) fn version(&self, name: &DocumentName) -> Result<Option<Arc<DocumentVersion>>> {
        self.version_at(name, self.reader.replica.read_ts)
    }

    pub(crate) fn version_at(&self, name: &DocumentName, at: Timestamp) -> Result<Option<Arc<DocumentVersion>>> {
        if !self.reader.sees(name) {
            return Ok(None);
        }
        let (shard, container) = self.reader.place();
        let info = read::info(&*self.snapshot, shard, container, name, at).map_err(failed)?;
        let info = info.filter(|info| info.media_type.is_none());
        Ok(info.map(|info| Arc::new(DocumentVersion { name: name.clone(), info })))
    }

    /// A page of documents, including binary ones, and whether more follow.
    fn list(&self, after: Option<&DocumentName>) -> Result<(Vec<Arc<DocumentVersion>>, bool)> {
        let (shard, container) = self.reader.place();
        let after = after.map(DocumentName::as_str);
        let at = self.reader.replica.read_ts;
        let (page, has_more) =
            mvcc::list(&*self.snapshot, shard, container, &self.reader.folder, after, SCAN_PAGE_DOCUMENTS, at)
                .map_err(failed)?;
        Ok((page.into_iter().map(|(name, info)| Arc::new(DocumentVersion { name, info })).collect(), has_more))
    }

    pub(crate) fn document(&'a self, version: &'a DocumentVersion) -> Document<'a> {
        Document { view: self, name: &version.name, info: &version.info }
    }
}

impl Document<'_> {
    pub(crate) fn stored(&self) -> Stored {
        stored(self.name.clone(), self.info)
    }

    /// Reads blocks, and has damaged ones repaired. `read` gets a view and the prefix of the document's keys.
    fn read<T>(&self, read: impl Fn(&dyn Snapshot, &[u8]) -> std::result::Result<T, DamagedBlock>) -> Result<T> {
        let ShardReader { replica, container, caches, .. } = self.view.reader;
        let document = keyspace::document(replica.shard, *container, self.name);
        read(&*self.view.snapshot, &document).or_else(|damaged| {
            let version = StoredVersion {
                kv: &*replica.kv,
                guard: &replica.guard,
                counters: &caches.counters,
                coordinator: replica.coordinator.as_ref(),
                shard: replica.shard,
                container: *container,
                name: self.name,
                info: self.info,
            };
            // This thread belongs to the runtime, whose workers carry out the calls.
            futures::executor::block_on(version.repair_and_read(damaged, |view| read(view, &document)))
        })
    }

    /// Reads the encoded content. Beyond `bytes_max` it only refers to most of its blocks.
    pub(crate) fn encoded(&self, bytes_max: usize) -> Result<EncodedDocument> {
        increment(&self.view.reader.caches.counters.fragment_documents);
        self.read(|view, document| content::load(view, document, self.info, bytes_max))
    }

    /// Sends the events of the document, with one block in memory at a time and without a tree.
    pub(crate) fn send(&self, sink: &mut dyn EventSink) -> Result<()> {
        increment(&self.view.reader.caches.counters.fragment_documents);
        (0..self.info.content_blocks()).try_for_each(|place| {
            let block = self.read(|view, document| content::block(view, document, self.info, place))?;
            decode_block(&block, sink).map_err(failed)
        })
    }

    /// As [`Self::send`], to a sink that keeps only these parts. Skips the blocks that are known to have none.
    pub(crate) fn send_parts(&self, parts: &Parts, sink: &mut dyn EventSink) -> Result<()> {
        let caches = &self.view.reader.caches;
        let blocks = self.info.content_blocks();
        if blocks < OUTLINED_BLOCKS_MIN {
            return self.send(sink);
        }
        increment(&caches.counters.fragment_documents);
        let mut wanted = wanted_names(parts);
        (0..blocks).try_for_each(|place| {
            let found = self.read(|view, document| {
                caches.outlines.block(view, (document, self.info, place), &wanted, &caches.counters)
            })?;
            wanted.pass(&found.outline);
            decode_block(&found.block, sink).map_err(failed)
        })
    }

    /// Reserves memory for a large document or its parts, and returns the number of bytes. Error: the node's queries
    /// do not have that much left.
    pub(crate) fn reserve_memory(&self) -> Result<u64> {
        if self.info.text_bytes <= DOCUMENT_BYTES_MAX as u64 {
            return Ok(0);
        }
        let bytes = self.info.text_bytes * RESERVED_PER_TEXT_BYTES;
        if let Some(memory) = &self.view.reader.memory {
            let refused = |error| TransportError::Overloaded(format!("while reading {}: {error}", self.name));
            memory.resize(bytes.max(memory.bytes())).map_err(refused)?;
        }
        Ok(bytes)
    }

    fn cache_key(&self) -> DocumentRef<'_> {
        let (shard, container) = self.view.reader.place();
        DocumentRef { shard, container, name: self.name }
    }

    /// The cached tree of the document, or else its blocks.
    pub(crate) fn open(&self) -> Result<Content> {
        let ShardReader { replica, caches, .. } = self.view.reader;
        if let Some(cached) = caches.documents.get(self.cache_key())
            && (cached.state, cached.commit_ts) == (replica.guard.state(), self.info.commit_ts)
        {
            increment(&caches.counters.decoded_hits);
            increment(&caches.counters.fragment_documents);
            return Ok(Content::Tree(cached.tree));
        }
        self.reserve_memory()?;
        self.encoded(usize::MAX).map(Content::Blocks)
    }

    /// The tree of what [`Self::open`] has returned. It is cached for later queries.
    pub(crate) fn tree(&self, container_name: &str, content: Content) -> Result<Arc<Tree>> {
        let blocks = match content {
            Content::Tree(tree) if trees::is_of_container(&tree, container_name) => return Ok(tree),
            Content::Tree(_) => self.reserve_memory().and_then(|_| self.encoded(usize::MAX))?,
            Content::Blocks(blocks) => blocks,
        };
        let ShardReader { replica, caches, .. } = self.view.reader;
        increment(&caches.counters.decoded_misses);
        let mut tree = trees::tree(container_name, &self.stored(), &blocks).map_err(failed)?;
        let has_own_names = !caches.names.share(&mut tree);
        let cached = CachedDocument::new(replica.guard.state(), self.info.commit_ts, tree.clone(), None);
        caches.documents.put(self.cache_key(), cached, has_own_names);
        Ok(tree)
    }
}

impl Content {
    pub(crate) fn send(&self, sink: &mut dyn EventSink) -> Result<()> {
        match self {
            Self::Tree(tree) => Node::root_of(tree).send(sink).map_err(failed),
            Self::Blocks(content) => content.replay(sink).map_err(failed),
        }
    }
}
