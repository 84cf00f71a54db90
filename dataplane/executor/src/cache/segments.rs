//! Caches the decoded tables of segments, and which documents two segments share. A segment never changes.

use crate::limits::{SEGMENT_BYTES_MAX, SEGMENT_TABLE_BYTES};
use crate::vectors::Rows;
use phoenixmldb_columns::SearchedPath;
use phoenixmldb_memory::cache::Cache;
use phoenixmldb_store::segments::texts::{ROOT_PATH, Texts};
use phoenixmldb_types::{ContainerId, DocumentName, IndexKey, ShardId};
use phoenixmldb_xquery::distribute::field_path::FieldPath;
use std::ops::Range;
use std::sync::Arc;

#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) struct SegmentKey {
    pub(crate) shard: ShardId,
    pub(crate) container: ContainerId,
    /// Columns belong to no index.
    pub(crate) index: Option<IndexKey>,
    /// The number of the replica's state, which changes when a snapshot replaces it.
    pub(crate) state: u64,
    pub(crate) id: u64,
}

/// The numbers of one document in a segment of an index and in one of the columns. Both ascend with its name.
#[derive(Clone, Copy)]
pub(crate) struct Pair {
    pub(crate) in_index: u32,
    pub(crate) in_columns: u32,
}

/// The [`Texts`] of a segment, with what searches derive from them.
pub(crate) struct TextTable {
    /// Its `starts` have moved to the next field, so that searches can share them.
    pub(crate) texts: Texts,
    pub(crate) starts: Arc<[u32]>,
    /// For each text, how many with the same path precede it in its document.
    pub(crate) ordinals: Vec<u32>,
    /// For each path, the number of its texts and of their words.
    pub(crate) totals: Vec<(u64, u64)>,
}

impl TextTable {
    pub(crate) fn new(mut texts: Texts) -> Self {
        let starts = std::mem::take(&mut texts.starts).into();
        let paths = texts.steps.len() + 1;
        let mut table =
            Self { ordinals: Vec::with_capacity(texts.paths.len()), totals: vec![(0, 0); paths], texts, starts };
        let mut counts = vec![0; paths];
        for document in 0..table.texts.first_texts.len() as u32 {
            for text in table.texts_of(document) {
                let path = table.path_of(text);
                table.ordinals.push(counts[path]);
                counts[path] += 1;
                table.totals[path] = (table.totals[path].0 + 1, table.totals[path].1 + u64::from(table.length(text)));
            }
            table.texts_of(document).for_each(|text| counts[table.path_of(text)] = 0);
        }
        table
    }

    pub(crate) fn heap_bytes(&self) -> usize {
        let numbers = 3 * self.texts.paths.len() + self.texts.first_texts.len();
        numbers * size_of::<u32>() + size_of_val(&self.texts.steps[..]) + size_of_val(&self.totals[..])
    }

    pub(crate) fn texts_of(&self, document: u32) -> Range<u32> {
        let first = |document: u32| self.texts.first_texts.get(document as usize).copied();
        let end = self.texts.paths.len() as u32;
        first(document).unwrap_or(end)..first(document + 1).unwrap_or(end)
    }

    pub(crate) fn path_of(&self, text: u32) -> usize {
        self.texts.paths[text as usize] as usize
    }

    /// The number of words in a text.
    pub(crate) fn length(&self, text: u32) -> u32 {
        self.starts[text as usize + 1] - self.starts[text as usize]
    }

    /// For each path, whether it leads to a field.
    pub(crate) fn selected_paths(&self, fields: &FieldPath) -> Vec<bool> {
        let mut progress = vec![fields.at_document()];
        for step in &self.texts.steps {
            progress.push(fields.at_child(progress[step.parent as usize], &step.name, step.is_attribute));
        }
        progress.into_iter().map(|progress| fields.selects(progress)).collect()
    }

    /// The number of a path, if any text is at or below it.
    pub(crate) fn find_path(&self, path: &SearchedPath) -> Option<usize> {
        path.names.iter().enumerate().try_rfold(ROOT_PATH as usize, |parent, (level, name)| {
            let is_attribute = level == 0 && path.is_attribute;
            let mut later = self.texts.steps[parent..].iter();
            let found = later.position(|step| {
                step.parent as usize == parent && step.is_attribute == is_attribute && step.name == *name
            });
            Some(parent + found? + 1)
        })
    }
}

pub(crate) struct SegmentCaches {
    pub(crate) names: Cache<SegmentKey, Arc<[DocumentName]>>,
    pub(crate) tables: Cache<SegmentKey, Arc<TextTable>>,
    /// By the segment of the index, and the ID of that of the columns.
    pub(crate) pairs: Cache<(SegmentKey, u64), Arc<[Pair]>>,
    pub(crate) vectors: Cache<SegmentKey, Arc<Rows>>,
}

impl SegmentCaches {
    /// `table_bytes` is for each kind of table.
    pub(crate) fn new(table_bytes: u64, vector_bytes: u64) -> Self {
        Self {
            names: Cache::new("segments", table_bytes, SEGMENT_TABLE_BYTES),
            tables: Cache::new("segments", table_bytes, SEGMENT_TABLE_BYTES),
            pairs: Cache::new("segments", table_bytes, SEGMENT_TABLE_BYTES),
            vectors: Cache::new("vectors", vector_bytes, SEGMENT_BYTES_MAX),
        }
    }

    pub(crate) fn evict_containers(&self, is_deleted: &dyn Fn(ContainerId) -> bool) {
        self.names.retain(|segment| !is_deleted(segment.container));
        self.tables.retain(|segment| !is_deleted(segment.container));
        self.pairs.retain(|(segment, _)| !is_deleted(segment.container));
        self.vectors.retain(|segment| !is_deleted(segment.container));
    }
}

/// The cached value of a key. Unlike [`Cache::get_or_insert_with`], it never waits for another thread, which a short request must
/// not do.
pub(crate) fn cached<K: Eq + std::hash::Hash, V: Clone, E>(
    cache: &Cache<K, V>,
    key: K,
    make: impl FnOnce() -> Result<(V, usize), E>,
) -> Result<V, E> {
    if let Some(known) = cache.get(&key) {
        return Ok(known);
    }
    let (value, heap_bytes) = make()?;
    cache.insert(key, value.clone(), heap_bytes);
    Ok(value)
}
