//! Caches the decoded tables of segments, and which documents two segments share. A segment never changes.

use crate::limits::{HIDDEN_DOCUMENTS_BYTES, SEGMENT_BYTES_MAX, SEGMENT_TABLE_BYTES, UNSHARED_PER_PAIR_MAX};
use crate::vectors::Rows;
use phoenixmldb_columns::SearchedPath;
use phoenixmldb_memory::cache::Cache;
use phoenixmldb_store::segments::texts::{DocumentSet, ROOT_PATH, Texts};
use phoenixmldb_types::{ContainerId, DocumentName, IndexKey, Labels, ShardId};
use phoenixmldb_xquery::distribute::field_path::FieldPath;
use phoenixmldb_xquery::fulltext::inverted::gallop;
use std::cmp::Ordering;
use std::num::NonZeroU32;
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

/// Visits each of the `items` with the one of the `others` that `order` finds equal. Both are sorted, and the time grows mostly with
/// the shorter list.
pub(crate) fn each_equal<'i, T, U>(
    mut items: &'i [T],
    mut others: &'i [U],
    order: impl Fn(&T, &U) -> Ordering,
    mut visit: impl FnMut(&'i T, &'i U),
) {
    while let (Some(item), Some(other)) = (items.first(), others.first()) {
        match order(item, other) {
            Ordering::Less => items = &items[gallop(items, |item| order(item, other).is_lt())..],
            Ordering::Greater => others = &others[gallop(others, |other| order(item, other).is_gt())..],
            Ordering::Equal => {
                visit(item, other);
                items = &items[1..];
            }
        }
    }
}

/// The documents that a segment of an index shares with one of the columns.
pub(crate) struct Pairs {
    pub(crate) all: Vec<Pair>,
    /// One more than the number in the columns of each document of the index from the first pair to the last. Empty if few of those have one.
    by_index: Vec<Option<NonZeroU32>>,
}

impl Pairs {
    pub(crate) fn new(all: Vec<Pair>) -> Self {
        let span = all.first().zip(all.last()).map_or(0, |(first, last)| (last.in_index - first.in_index) as usize + 1);
        let mut by_index = Vec::new();
        if span <= all.len() * UNSHARED_PER_PAIR_MAX {
            by_index.resize(span, None);
            for pair in &all {
                by_index[(pair.in_index - all[0].in_index) as usize] = NonZeroU32::new(pair.in_columns + 1);
            }
        }
        Self { all, by_index }
    }

    pub(crate) fn heap_bytes(&self) -> usize {
        size_of_val(&self.all[..]) + size_of_val(&self.by_index[..])
    }

    /// Visits the numbers in the index of some documents of the columns, whose numbers ascend.
    pub(crate) fn each_in_index(&self, in_columns: &[u32], mut visit: impl FnMut(u32)) {
        let Some((first, last)) = self.all.first().zip(self.all.last()) else { return };
        if (last.in_columns - first.in_columns) as usize >= self.all.len() {
            let order = |number: &u32, pair: &Pair| number.cmp(&pair.in_columns);
            return each_equal(in_columns, &self.all, order, |_, pair| visit(pair.in_index));
        }
        let found = in_columns.iter().filter_map(|number| self.all.get(number.checked_sub(first.in_columns)? as usize));
        found.for_each(|pair| visit(pair.in_index));
    }

    /// Visits the items that the columns have, each with its number there. `in_index` gives their numbers, which never descend.
    pub(crate) fn each_of<T>(&self, items: &[T], in_index: impl Fn(&T) -> u32, mut visit: impl FnMut(&T, u32)) {
        let Some(first) = self.all.first().map(|pair| pair.in_index).filter(|_| !self.by_index.is_empty()) else {
            let order = |item: &T, pair: &Pair| in_index(item).cmp(&pair.in_index);
            return each_equal(items, &self.all, order, |item, pair| visit(item, pair.in_columns));
        };
        for item in &items[items.partition_point(|item| in_index(item) < first)..] {
            match self.by_index.get((in_index(item) - first) as usize) {
                Some(Some(number)) => visit(item, number.get() - 1),
                Some(None) => {}
                None => break,
            }
        }
    }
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
    pub(crate) pairs: Cache<(SegmentKey, u64), Arc<Pairs>>,
    pub(crate) vectors: Cache<SegmentKey, Arc<Rows>>,
    /// The documents that readers with these labels do not see.
    pub(crate) hidden: Cache<(SegmentKey, Labels), Arc<DocumentSet>>,
}

impl SegmentCaches {
    /// `table_bytes` is for each kind of table.
    pub(crate) fn new(table_bytes: u64, vector_bytes: u64) -> Self {
        Self {
            names: Cache::new("segments", table_bytes, SEGMENT_TABLE_BYTES),
            tables: Cache::new("segments", table_bytes, SEGMENT_TABLE_BYTES),
            pairs: Cache::new("segments", table_bytes, SEGMENT_TABLE_BYTES),
            hidden: Cache::new("segments", table_bytes, HIDDEN_DOCUMENTS_BYTES),
            vectors: Cache::new("vectors", vector_bytes, SEGMENT_BYTES_MAX),
        }
    }

    pub(crate) fn evict_containers(&self, is_deleted: &dyn Fn(ContainerId) -> bool) {
        self.names.retain(|segment| !is_deleted(segment.container));
        self.tables.retain(|segment| !is_deleted(segment.container));
        self.pairs.retain(|(segment, _)| !is_deleted(segment.container));
        self.hidden.retain(|(segment, _)| !is_deleted(segment.container));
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
