//! Reads the documents of a container in a replica page by page, all of them or those that `selection.rs` has chosen.

use super::concurrency::CpuPermit;
use super::tree_cache::Version;
use super::{FragmentHost, kept_counts::DocumentsAndBytes};
use crate::error::failed;
use crate::limits::{OUTLINED_BLOCKS_MIN, RESERVED_PER_TEXT_BYTES, SCAN_PAGE_DOCUMENTS};
use crate::maintenance::version_gc::check_view;
use crate::metrics::counters::increment;
use crate::repair::StoredVersion;
use crate::snapshot::InstallGuard;
use phoenixmldb_coordinator::memory_pool::MemoryReservation;
use phoenixmldb_coordinator::transport::{Stored, TransportError};
use phoenixmldb_coordinator::{Coordinator, trees, wanted_names};
use phoenixmldb_shard::read;
use phoenixmldb_store::content::{self, DamagedBlock};
use phoenixmldb_store::encode::decode_block;
use phoenixmldb_store::mvcc::VersionInfo;
use phoenixmldb_store::{EncodedDocument, Kv, KvError, Snapshot, keyspace, mvcc};
use phoenixmldb_types::limits::DOCUMENT_BYTES_MAX;
use phoenixmldb_types::{ContainerId, DeclaredIndex, DocumentName, ShardId, Timestamp};
use phoenixmldb_xdm::{EventSink, Node, Tree};
use phoenixmldb_xquery::distribute::projection::Parts;
use std::sync::Arc;
use std::sync::atomic::Ordering;

pub(crate) fn stored(name: DocumentName, info: &VersionInfo) -> Stored {
    Stored {
        name,
        version: info.commit_ts,
        created: info.created_ts,
        bytes: info.text_bytes,
        nodes: info.nodes,
        content_hash: info.content_hash,
        placed_by: info.placed_by,
    }
}

/// The documents of a container at a timestamp.
pub(crate) struct Documents {
    pub(super) kv: Arc<dyn Kv>,
    pub(super) host: Arc<FragmentHost>,
    pub(super) guard: InstallGuard,
    pub(super) shard: ShardId,
    pub(super) container: ContainerId,
    pub(super) read_ts: Timestamp,
    /// The indexes of the container that are complete on all shards.
    pub(super) indexes: Vec<DeclaredIndex>,
    /// The way to other copies and other containers; `None` while the node starts.
    pub(super) coordinator: Option<Coordinator>,
    /// For the largest document that has been read, of the memory of all queries.
    memory: Option<MemoryReservation>,
}

/// A document that has been found, but not read yet.
pub(super) struct Found<'a> {
    documents: &'a Documents,
    view: &'a dyn Snapshot,
    pub(super) name: DocumentName,
    pub(super) info: VersionInfo,
}

impl Found<'_> {
    /// Reads blocks, and has damaged ones repaired. `read` gets a view, and the beginning of the document's keys.
    fn read<T>(&self, read: impl Fn(&dyn Snapshot, &[u8]) -> Result<T, DamagedBlock>) -> Result<T, TransportError> {
        let Documents { kv, host, guard, shard, container, coordinator, .. } = self.documents;
        let document = keyspace::document(*shard, *container, &self.name);
        read(self.view, &document).or_else(|damaged| {
            let (kv, counters, coordinator) = (&**kv, &*host.counters, coordinator.as_ref());
            let (shard, container, name, info) = (*shard, *container, &self.name, &self.info);
            let version = StoredVersion { kv, guard, counters, coordinator, shard, container, name, info };
            // This thread belongs to the runtime, whose workers carry out the calls.
            futures::executor::block_on(version.repair_and_read(damaged, |view| read(view, &document)))
        })
    }

    /// Reads the content in its encoded form. Beyond `bytes_max` it only refers to most of its blocks.
    pub(super) fn content(&self, bytes_max: usize) -> Result<EncodedDocument, TransportError> {
        increment(&self.documents.host.counters.fragment_documents);
        self.read(|view, document| content::load(view, document, &self.info, bytes_max))
    }

    /// Sends the events of the document, with one block in memory at a time and without a tree.
    pub(super) fn send(&self, sink: &mut dyn EventSink) -> Result<(), TransportError> {
        increment(&self.documents.host.counters.fragment_documents);
        (0..self.info.content_blocks()).try_for_each(|place| {
            let block = self.read(|view, document| content::block(view, document, &self.info, place))?;
            decode_block(&block, sink).map_err(|error| failed(&error))
        })
    }

    /// As [`Self::send`], to a sink that keeps only these parts. Leaves out the blocks that are known to have none.
    pub(super) fn send_parts(&self, parts: &Parts, sink: &mut dyn EventSink) -> Result<(), TransportError> {
        let (host, blocks) = (&self.documents.host, self.info.content_blocks());
        if blocks < OUTLINED_BLOCKS_MIN {
            return self.send(sink);
        }
        increment(&host.counters.fragment_documents);
        let mut wanted = wanted_names(parts);
        (0..blocks).try_for_each(|place| {
            let found = self.read(|view, document| {
                host.outlines.block(view, (document, &self.info, place), &wanted, &host.counters)
            })?;
            wanted.pass(&found.outline);
            decode_block(&found.block, sink).map_err(|error| failed(&error))
        })
    }

    /// Reserves memory for keeping the document or its parts, if it is a large one. Returns how much that is, in bytes. Error: other
    /// queries have that memory, or the node has not so much.
    pub(super) fn reserve_memory(&self) -> Result<u64, TransportError> {
        if self.info.text_bytes <= DOCUMENT_BYTES_MAX as u64 {
            return Ok(0);
        }
        let bytes = self.info.text_bytes * RESERVED_PER_TEXT_BYTES;
        if let Some(memory) = &self.documents.memory {
            let refused = |error| TransportError::Overloaded(format!("while reading {}: {error}", self.name));
            memory.resize(bytes.max(memory.bytes())).map_err(refused)?;
        }
        Ok(bytes)
    }

    /// Where the cache of trees has this version of the document.
    fn in_cache(&self) -> ((ShardId, ContainerId, &DocumentName), Version) {
        let Documents { guard, shard, container, .. } = self.documents;
        ((*shard, *container, &self.name), Version { state: guard.state(), commit_ts: self.info.commit_ts })
    }

    /// The tree of the document if a query has decoded it before, and otherwise its blocks.
    ///
    /// Trees are in document order by their serial numbers. A tree whose number is not above `after` is decoded anew, so
    /// that documents that are evaluated together are always in the order of their names.
    pub(super) fn open(&self, after: Option<u64>) -> Result<Opened, TransportError> {
        let (host, (place, version)) = (&self.documents.host, self.in_cache());
        if let Some(tree) = host.trees.get(place, version)
            && after.is_none_or(|after| tree.serial() > after)
        {
            increment(&host.counters.decoded_hits);
            increment(&host.counters.fragment_documents);
            return Ok(Opened::Tree(tree));
        }
        self.reserve_memory()?;
        self.content(usize::MAX).map(Opened::Blocks)
    }

    /// The tree of what [`Self::open`] has given, which is kept for later queries. `container` is the container's name.
    pub(super) fn tree(&self, container: &str, opened: Opened) -> Result<Arc<Tree>, TransportError> {
        let content = match opened {
            Opened::Tree(tree) => return Ok(tree),
            Opened::Blocks(content) => content,
        };
        let (host, (place, version)) = (&self.documents.host, self.in_cache());
        increment(&host.counters.decoded_misses);
        let tree = trees::tree(container, &stored(self.name.clone(), &self.info), &content);
        let mut tree = tree.map_err(|error| failed(&error))?;
        let has_own_names = !host.names.share(&mut tree);
        let bytes = host.trees.put(place, version, (tree.clone(), None), has_own_names);
        host.counters.decoded_bytes.store(bytes, Ordering::Relaxed);
        Ok(tree)
    }
}

/// A whole document in memory.
pub(super) enum Opened {
    Tree(Arc<Tree>),
    Blocks(EncodedDocument),
}

impl Opened {
    pub(super) fn send(&self, sink: &mut dyn EventSink) -> Result<(), TransportError> {
        match self {
            Self::Tree(tree) => Node::root_of(tree).send(sink).map_err(|error| failed(&error)),
            Self::Blocks(content) => content.replay(sink).map_err(|error| failed(&error)),
        }
    }
}

impl Documents {
    /// The replica has to be ready for reads at the timestamp, and `guard` taken before it was made ready.
    pub(crate) fn new(
        kv: Arc<dyn Kv>,
        host: Arc<FragmentHost>,
        guard: InstallGuard,
        (shard, container, read_ts): (ShardId, ContainerId, Timestamp),
    ) -> Self {
        Self { kv, host, guard, shard, container, read_ts, indexes: Vec::new(), coordinator: None, memory: None }
    }

    pub(crate) fn with_coordinator(self, coordinator: Option<Coordinator>) -> Self {
        Self { memory: coordinator.as_ref().map(Coordinator::query_memory), coordinator, ..self }
    }

    /// Whether the reader may use what earlier queries have learned, and keep what it learns. At the end of time, nobody knows which
    /// commits are still missing.
    pub(super) fn may_learn(&self) -> bool {
        self.host.auto_index && self.read_ts != Timestamp::MAX
    }

    /// A document in a view of the database.
    pub(super) fn found<'a>(&'a self, view: &'a dyn Snapshot, name: DocumentName, info: VersionInfo) -> Found<'a> {
        Found { documents: self, view, name, info }
    }

    /// Counts the documents, and the bytes of their texts, without reading them.
    pub(crate) fn count(&self) -> Result<DocumentsAndBytes, TransportError> {
        let (view, place) = (self.kv.snapshot(), (self.shard, self.container));
        check_view(&*view, &self.guard, place, self.read_ts)?;
        let counted = self.host.counts.count(&*view, (self.guard.state(), self.guard.commits()), place, self.read_ts);
        counted.map_err(|error| failed(&error))
    }

    /// Calls `visit` for every document, in name order, until it returns false; or for every one of the selected documents that
    /// exists. Returns whether all were visited. `visit` has to drop the permit before it waits for a reader.
    pub(super) fn for_each(
        &self,
        mut selected: Option<Vec<DocumentName>>,
        mut visit: impl FnMut(Found<'_>, CpuPermit<'_>) -> Result<bool, TransportError>,
    ) -> Result<bool, TransportError> {
        let mut after: Option<DocumentName> = None;
        loop {
            // One view per page: a long-lived view would keep old files on the disk. Versions at a timestamp never
            // change, so the pages fit together.
            let view = self.kv.snapshot();
            let (shard, container, at) = (self.shard, self.container, self.read_ts);
            check_view(&*view, &self.guard, (shard, container), at)?;
            let (page, more) = match &mut selected {
                Some(names) => {
                    let rest = names.split_off(names.len().min(SCAN_PAGE_DOCUMENTS));
                    let page = std::mem::replace(names, rest).into_iter().filter_map(|name| {
                        let info = read::info(&*view, shard, container, &name, at).transpose()?;
                        Some(info.map(|info| (name, info)))
                    });
                    (page.collect(), !names.is_empty())
                }
                None => {
                    let name = after.as_ref().map(DocumentName::as_str);
                    match mvcc::list(&*view, shard, container, "", name, SCAN_PAGE_DOCUMENTS, at) {
                        Ok((page, more)) => (Ok(page), more),
                        Err(error) => (Err(error), false),
                    }
                }
            };
            let page: Vec<(DocumentName, VersionInfo)> = page.map_err(|error: KvError| failed(&error))?;
            after = page.last().map(|(name, _)| name.clone());
            for (name, info) in page {
                let permit = self.host.slots.cpu_permit();
                if !visit(self.found(&*view, name, info), permit)? {
                    return Ok(false);
                }
            }
            if !more {
                return Ok(true);
            }
        }
    }
}
