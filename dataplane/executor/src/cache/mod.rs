//! What the queries of a node reuse, and how the memory is divided among it.
//!
//! | file | caches | valid |
//! |---|---|---|
//! | `documents`, `shared_names` | decoded documents | for exactly one version |
//! | `outlines` | which names a block contains | always: a block never changes |
//! | `counts` | the number of documents in a container | see `container` |
//! | `dead_ranges` | where there are only deleted documents or retired postings | see `container` |
//! | `values`, `value_keys` | which documents have a value | see `container` |
//! | `columns` | decoded parts of segments | always: a segment never changes |
//! | `segments` | their names, texts and vectors, and the documents that two share | always |
//! | `tail` | the versions of the documents that are not in a segment yet | see `container` |
//! | `selections` | what a condition or search has found in a segment | always |
//! | `projection` | the parts of all documents that a query reads | see `container` |
//! | `word_positions` | where each word occurs in the searched nodes | see `container` |
//!
//! Writes never touch a cache. A reader checks that an entry fits what it sees.

pub(crate) mod columns;
pub(crate) mod container;
pub(crate) mod counts;
pub(crate) mod dead_ranges;
pub(crate) mod documents;
pub(crate) mod outlines;
pub(crate) mod projection;
pub(crate) mod segments;
pub(crate) mod selections;
mod shared_names;
pub(crate) mod tail;
pub(crate) mod value_keys;
pub(crate) mod values;
pub(crate) mod word_positions;

use crate::limits::{
    DEAD_RANGES_BYTES, DECODED_PER_COLUMN_BYTES, DECODED_PER_OUTLINE_BYTES, DECODED_PER_POSITION_BYTES,
    DECODED_PER_PROJECTION_BYTES, DECODED_PER_SEGMENT_TABLE_BYTES, DECODED_PER_SELECTION_BYTES,
    DECODED_PER_SMALL_CONTAINER_BYTES, DECODED_PER_VALUE_BYTES, PROJECTION_SEGMENT_BYTES_MAX, PROJECTION_SEGMENTS_MIN,
    SMALL_CONTAINER_BYTES_MAX, TAILS_BYTES, VECTORS_PER_DECODED_BYTES,
};
use crate::metrics::Counters;
use columns::ColumnCache;
use container::ContainerCache;
use counts::Counts;
use dead_ranges::DeadRangesKey;
use documents::{CachedDocument, DocumentCache, DocumentRef};
use outlines::Outlines;
use phoenixmldb_protocol::kept_trees::{KeptTree, KeptTrees};
use phoenixmldb_store::dead_ranges::DeadRanges;
use phoenixmldb_types::{ContainerId, DocumentName, ShardId};
use phoenixmldb_xquery::distribute::projection::Parts;
use projection::ProjectionEntry;
use segments::SegmentCaches;
use selections::Selections;
use shared_names::SharedNames;
use tail::TailVersions;
use value_keys::ValueSource;
use values::CachedValues;
use word_positions::{PositionsEntry, PositionsKey};

pub struct Caches {
    /// Whether queries cache anything but decoded documents and counts.
    pub(crate) auto_index: bool,
    pub counters: Counters,
    pub(crate) documents: DocumentCache,
    pub(crate) names: SharedNames,
    pub outlines: Outlines,
    pub counts: Counts,
    pub(crate) values: ContainerCache<ValueSource, CachedValues>,
    pub columns: ColumnCache,
    pub(crate) segments: SegmentCaches,
    pub(crate) selections: Selections,
    pub(crate) tails: ContainerCache<(), TailVersions>,
    pub(crate) dead_ranges: ContainerCache<DeadRangesKey, DeadRanges>,
    pub(crate) projections: ContainerCache<Parts, ProjectionEntry>,
    pub(crate) positions: ContainerCache<PositionsKey, PositionsEntry>,
    /// Text of a container on this node up to which its trees are expected to fit into the document cache.
    pub(crate) small_container_bytes_max: u64,
    /// The size at which a segment of a projection ends.
    pub(crate) segment_bytes: usize,
}

impl Caches {
    /// The other caches get memory in proportion to `decoded_bytes`, the size of the document cache.
    pub(crate) fn new(decoded_bytes: u64, auto_index: bool) -> Self {
        let projection_bytes = decoded_bytes / DECODED_PER_PROJECTION_BYTES;
        Self {
            small_container_bytes_max: SMALL_CONTAINER_BYTES_MAX.min(decoded_bytes / DECODED_PER_SMALL_CONTAINER_BYTES),
            segment_bytes: PROJECTION_SEGMENT_BYTES_MAX.min(projection_bytes / PROJECTION_SEGMENTS_MIN) as usize,
            auto_index,
            counters: Counters::default(),
            documents: DocumentCache::new(decoded_bytes),
            names: SharedNames::default(),
            outlines: Outlines::new(if auto_index { decoded_bytes / DECODED_PER_OUTLINE_BYTES } else { 0 }),
            counts: Counts::default(),
            dead_ranges: ContainerCache::new("dead_ranges", DEAD_RANGES_BYTES),
            tails: ContainerCache::new("tails", TAILS_BYTES),
            values: ContainerCache::new("values", decoded_bytes / DECODED_PER_VALUE_BYTES),
            columns: ColumnCache::new(decoded_bytes / DECODED_PER_COLUMN_BYTES),
            segments: SegmentCaches::new(
                decoded_bytes / DECODED_PER_SEGMENT_TABLE_BYTES,
                decoded_bytes.saturating_mul(VECTORS_PER_DECODED_BYTES),
            ),
            selections: Selections::new(decoded_bytes / DECODED_PER_SELECTION_BYTES),
            projections: ContainerCache::new("projections", projection_bytes),
            positions: ContainerCache::new("positions", decoded_bytes / DECODED_PER_POSITION_BYTES),
        }
    }

    /// Removes the cached data of deleted containers.
    pub fn evict_containers(&self, is_deleted: &dyn Fn(ContainerId) -> bool) {
        self.documents.evict_containers(is_deleted);
        self.outlines.evict_containers(is_deleted);
        self.values.evict_containers(is_deleted);
        self.dead_ranges.evict_containers(is_deleted);
        self.columns.evict_containers(is_deleted);
        self.tails.evict_containers(is_deleted);
        self.segments.evict_containers(is_deleted);
        self.selections.evict_containers(is_deleted);
        self.projections.evict_containers(is_deleted);
        self.positions.evict_containers(is_deleted);
    }
}

/// Stands for the shard of a document that the coordinator has fetched, which belongs to no replica here.
const FETCHED: ShardId = ShardId(u32::MAX);

impl KeptTrees for Caches {
    fn get(&self, container: ContainerId, name: &DocumentName) -> Option<KeptTree> {
        let cached = self.documents.get(DocumentRef { shard: FETCHED, container, name })?;
        Some(KeptTree { version: cached.commit_ts, tree: cached.tree, parts: cached.parts })
    }

    fn put(&self, container: ContainerId, name: &DocumentName, KeptTree { version, tree, parts }: KeptTree) {
        let cached = CachedDocument::new(0, version, tree, parts);
        self.documents.put(DocumentRef { shard: FETCHED, container, name }, cached, true);
    }
}
