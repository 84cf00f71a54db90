//! What conditions and searches have selected in a segment. The total, the facets and the page of one variable are separate fragments,
//! which so compute their common selection once.

use super::columns::SegmentKey;
use crate::limits::{SELECTION_BYTES, SHARED_CONDITION_VALUES_MAX};
use fixedbitset::FixedBitSet;
use phoenixmldb_columns::{SearchedPath, TextMatches};
use phoenixmldb_memory::cache::Cache;
use phoenixmldb_types::{ContainerId, IndexKey, Timestamp};
use phoenixmldb_xdm::ValueRange;
use phoenixmldb_xquery::distribute::index_predicates::Condition;
use phoenixmldb_xquery::fulltext::inverted::WordQuery;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;

/// Text indexes change independently of the segment, so their matches hold for one timestamp.
#[derive(Clone, PartialEq, Eq, Hash)]
pub(crate) struct SearchKey {
    pub(crate) segment: SegmentKey,
    pub(crate) read_ts: Timestamp,
    pub(crate) index: IndexKey,
    pub(crate) words: WordQuery,
    pub(crate) path: SearchedPath,
}

struct Selected {
    /// The key has only its hash, because its numbers are not `Eq`.
    condition: Condition,
    documents: FixedBitSet,
}

pub(crate) struct Selections {
    conditions: Cache<(SegmentKey, u64), Arc<Selected>>,
    searches: Cache<SearchKey, TextMatches>,
}

fn hash_of(condition: &Condition) -> u64 {
    let mut hasher = DefaultHasher::new();
    (&condition.name, &condition.parents).hash(&mut hasher);
    for range in &condition.values {
        match range {
            ValueRange::Numbers(from, to) => (from.to_bits(), to.to_bits()).hash(&mut hasher),
            ValueRange::Texts(from, to) => (from, to).hash(&mut hasher),
        }
    }
    hasher.finish()
}

fn range_bytes(range: &ValueRange) -> usize {
    let ValueRange::Texts(from, to) = range else { return size_of::<ValueRange>() };
    size_of::<ValueRange>() + from.iter().chain(to).map(String::len).sum::<usize>()
}

impl Selections {
    pub(crate) fn new(bytes_max: u64) -> Self {
        Self {
            conditions: Cache::new("selections", bytes_max / 2, SELECTION_BYTES),
            searches: Cache::new("selections", bytes_max / 2, SELECTION_BYTES),
        }
    }

    /// The result of `find`, from now or from an earlier call.
    pub(crate) fn of_condition(
        &self,
        segment: SegmentKey,
        condition: &Condition,
        find: impl FnOnce() -> Option<FixedBitSet>,
    ) -> Option<FixedBitSet> {
        if condition.values.len() > SHARED_CONDITION_VALUES_MAX {
            return find();
        }
        let key = (segment, hash_of(condition));
        if let Some(known) = self.conditions.get(&key).filter(|known| known.condition == *condition) {
            return Some(known.documents.clone());
        }
        let documents = find()?;
        // A lookup would leave an entry for each segment, all of which a Bloom filter answers as fast.
        if !documents.is_clear() {
            let values_bytes: usize = condition.values.iter().map(range_bytes).sum();
            let bytes =
                size_of::<Selected>() + values_bytes + size_of_val(&condition.parents[..]) + documents.len() / 8;
            self.conditions.insert(
                key,
                Arc::new(Selected { condition: condition.clone(), documents: documents.clone() }),
                bytes,
            );
        }
        Some(documents)
    }

    /// As [`Self::of_condition`]. Two reads of the newest versions may see different ones, and share nothing.
    pub(crate) fn of_search(&self, key: SearchKey, find: impl FnOnce() -> Option<TextMatches>) -> Option<TextMatches> {
        if key.read_ts == Timestamp::MAX {
            return find();
        }
        self.searches.get(&key).or_else(|| {
            let matches = find()?;
            let key_bytes = key.words.heap_bytes() + size_of_val(&key.path.names[..]);
            self.searches.insert(
                key,
                matches.clone(),
                key_bytes + size_of_val(&matches.found[..]) + size_of_val(&matches.unknown[..]),
            );
            Some(matches)
        })
    }

    pub(crate) fn evict_containers(&self, is_deleted: &dyn Fn(ContainerId) -> bool) {
        self.conditions.retain(|(segment, _)| !is_deleted(segment.container));
        self.searches.retain(|key| !is_deleted(key.segment.container));
    }
}
