//! What conditions and searches have selected in a segment. The total, the facets and the page of one variable are separate fragments,
//! which so compute their common selection once.

use super::segments::SegmentKey;
use crate::limits::{SELECTION_BYTES, SHARED_CONDITION_VALUES_MAX};
use fixedbitset::FixedBitSet;
use phoenixmldb_memory::cache::Cache;
use phoenixmldb_types::ContainerId;
use phoenixmldb_xdm::ValueRange;
use phoenixmldb_xquery::distribute::index_predicates::Condition;
use phoenixmldb_xquery::fulltext::inverted::{Candidate, WordQuery};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::ops::Range;
use std::sync::Arc;

/// A text that contains some phrase of a search.
pub(crate) struct TextHit {
    pub(crate) text: u32,
    pub(crate) document: u32,
    pub(crate) is_match: bool,
    /// Its part of [`TextHits::counts`].
    counts: Range<u32>,
}

/// What a search has found in a segment of a text index, including its removed documents.
#[derive(Default)]
pub(crate) struct TextHits {
    /// In the order of the texts.
    pub(crate) all: Vec<TextHit>,
    /// Scored phrases, each with how often a text contains it.
    counts: Vec<(u32, u32)>,
}

impl TextHits {
    pub(crate) fn push(&mut self, found: &Candidate<'_>, document: u32) {
        let first = self.counts.len() as u32;
        self.counts.extend(
            (0..).zip(found.counts).filter(|(_, count)| **count > 0).map(|(phrase, count)| (phrase, *count as u32)),
        );
        let counts = first..self.counts.len() as u32;
        self.all.push(TextHit { text: found.text as u32, document, is_match: found.is_match, counts });
    }

    /// The scored phrases of a hit, each with its count.
    pub(crate) fn counts(&self, hit: &TextHit) -> impl Iterator<Item = (usize, usize)> + use<'_> {
        let own = &self.counts[hit.counts.start as usize..hit.counts.end as usize];
        own.iter().map(|(phrase, count)| (*phrase as usize, *count as usize))
    }

    pub(crate) fn heap_bytes(&self) -> usize {
        self.all.capacity() * size_of::<TextHit>() + self.counts.capacity() * size_of::<(u32, u32)>()
    }
}

struct Selected {
    /// The key has only its hash, because its numbers are not `Eq`.
    condition: Condition,
    documents: FixedBitSet,
}

pub(crate) struct Selections {
    conditions: Cache<(SegmentKey, u64), Arc<Selected>>,
    pub(crate) searches: Cache<(SegmentKey, Arc<WordQuery>), Arc<TextHits>>,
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

    pub(crate) fn evict_containers(&self, is_deleted: &dyn Fn(ContainerId) -> bool) {
        self.conditions.retain(|(segment, _)| !is_deleted(segment.container));
        self.searches.retain(|(segment, _)| !is_deleted(segment.container));
    }
}
