//! Provides the positions of words for a full-text search: builds them from all documents, or updates the cached ones
//! from those that have changed.

use crate::cache::word_positions::{PositionsEntry, PositionsKey, Segment, SegmentBuilder, WordPositions};
use crate::error::Result;
use crate::limits::{POSITIONED_DOCUMENTS_MIN, POSITIONS_PART_MAX, POSITIONS_RETRIED_MS, POSITIONS_TIME_PART_MAX};
use crate::replica::reader::{Selection, View};
use crate::shard_run::ShardRun;
use crate::tuples::run_over;
use phoenixmldb_types::{DocumentName, IndexType};
use phoenixmldb_xquery::distribute::text_search::{BoundSearch, Goal, TextSearch};
use std::collections::BTreeSet;
use std::sync::Arc;
use tokio::time::Instant;

/// A search for which the positions are cached, or worth building.
pub(crate) struct PositionsLookup<'a> {
    pub(crate) search: &'a TextSearch,
    pub(crate) bound: &'a BoundSearch,
    key: PositionsKey,
    /// Complete positions, and the documents that have changed since they were cached.
    cached: Option<(Arc<PositionsEntry>, BTreeSet<DocumentName>)>,
}

fn bytes_max(run: &ShardRun<'_>) -> u64 {
    run.reader.caches.positions.bytes_max() / POSITIONS_PART_MAX
}

/// With `has_alternative`, a text index can give the statistics.
pub(crate) fn look_up<'a>(
    run: &ShardRun<'a>,
    view: &View<'_>,
    has_alternative: bool,
) -> Result<Option<PositionsLookup<'a>>> {
    let fragment = run.fragment;
    let is_usable = run.may_cache() && run.request().joined.is_empty();
    let Some(search) = fragment.plan.text_search.as_ref().filter(|_| is_usable) else { return Ok(None) };
    let Some(bound) = fragment.bound_search.get_or_init(|| search.bind(&run.context(&[]))) else { return Ok(None) };
    let key = PositionsKey { path: search.path.clone(), form: bound.words.form() };
    let cache = &run.reader.caches.positions;
    let entry = run.reader.cached(cache, &key);
    if let Some(entry) = &entry {
        match *entry.value {
            PositionsEntry::Complete(_) => {
                if let Some(changed) = view.changes_since(cache, &key, entry)? {
                    let cached = Some((entry.value.clone(), changed));
                    return Ok(Some(PositionsLookup { search, bound, key, cached }));
                }
                // Positions for an earlier timestamp would not be kept.
                if entry.at > run.reader.replica.read_ts {
                    return Ok(None);
                }
            }
            PositionsEntry::TooLarge if run.reader.replica.read_ts.ms() < entry.at.ms() + POSITIONS_RETRIED_MS => {
                return Ok(None);
            }
            PositionsEntry::TooLarge | PositionsEntry::Wanted => {}
        }
    }
    // Statistics need every document anyway. A search has the index, and pays for the positions only if it recurs.
    if matches!(search.goal, Goal::Statistics) {
        // The positions take about as much memory as the text, and those of all shards have to fit together.
        let fits = |bytes: u64| bytes <= bytes_max(run).min(cache.bytes_max() / run.shards as u64);
        if has_alternative || run.is_large()? && !fits(run.size()?.1) {
            return Ok(None);
        }
    } else {
        let mut types = run.invocation.indexes.iter().map(|index| index.definition.value_type());
        let has_text_index = types.any(|value_type| matches!(value_type, IndexType::Text { .. }));
        if !has_text_index || run.is_estimate() || run.size()?.0 < POSITIONED_DOCUMENTS_MIN || !run.may_build()? {
            return Ok(None);
        }
        if entry.is_none() {
            run.reader.store(cache, &key, PositionsEntry::Wanted);
            return Ok(None);
        }
    }
    Ok(Some(PositionsLookup { search, bound, key, cached: None }))
}

/// The positions as the reader sees them, unless they take too much memory or time.
pub(crate) fn current(run: &ShardRun<'_>, lookup: &PositionsLookup<'_>) -> Result<Arc<PositionsEntry>> {
    let now = Instant::now();
    let until = now + run.invocation.deadline.saturating_duration_since(now) / POSITIONS_TIME_PART_MAX;
    let mut positions = WordPositions::default();
    let mut names = None;
    if let Some((entry, changed)) = &lookup.cached
        && let PositionsEntry::Complete(cached) = &**entry
    {
        if changed.is_empty() {
            return Ok(entry.clone());
        }
        let mut unread = changed.clone();
        positions = cached.without(&mut unread);
        names = Some(Vec::from_iter(unread));
    }
    let cache = &run.reader.caches.positions;
    let bytes_max = usize::try_from(bytes_max(run)).unwrap_or(usize::MAX);
    let entry = match segment(run, lookup, names.as_deref(), bytes_max.saturating_sub(positions.bytes()), until)? {
        Some(segment) => {
            positions.push(segment);
            PositionsEntry::Complete(positions)
        }
        // The deadline of one query says nothing about the next.
        None if Instant::now() >= until => return Ok(Arc::new(PositionsEntry::Wanted)),
        None => PositionsEntry::TooLarge,
    };
    Ok(run.reader.store(cache, &lookup.key, entry))
}

/// Reads the named documents, or all. `None`: the fragment is better off without the positions.
fn segment(
    run: &ShardRun<'_>,
    lookup: &PositionsLookup<'_>,
    names: Option<&[DocumentName]>,
    bytes_max: usize,
    until: Instant,
) -> Result<Option<Segment>> {
    run.task.turn.recruit();
    let mut runner = lookup.search.fields.runner(&run.context(&[]));
    let mut builder = SegmentBuilder::new(lookup.key.form);
    let is_complete = run.reader.sweep(Selection::of(names), |document| {
        run.examine(document)?;
        // A document that is too large to read must not fail a search that the index would keep away from it.
        let Ok(tree) = document.open().and_then(|content| document.tree(&run.request().container_name, content)) else {
            return Ok(false);
        };
        let fields = run_over(&mut runner, &tree)?;
        let fits =
            fields.iter().all(|field| field.as_node().is_some_and(|node| builder.add(document.name, node, bytes_max)));
        Ok(fits && Instant::now() < until)
    })?;
    Ok(is_complete.then(|| builder.finish()))
}
