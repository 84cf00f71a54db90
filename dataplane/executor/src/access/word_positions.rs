//! Provides the positions of words in memory: for a ranking without a text index, and for the documents that a text index
//! lacks. Cached ones are updated from the documents that have changed.

use crate::cache::word_positions::{PositionsEntry, PositionsKey, Segment, SegmentBuilder, WordPositions};
use crate::error::Result;
use crate::limits::{POSITIONS_PART_MAX, POSITIONS_RETRIED_MS, POSITIONS_TIME_PART_MAX, STALE_POSITIONS_BYTES_MAX};
use crate::replica::reader::{Selection, View};
use crate::shard_run::ShardRun;
use crate::tuples::run_over;
use phoenixmldb_types::DocumentName;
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

fn time_limit(run: &ShardRun<'_>) -> Instant {
    let now = Instant::now();
    now + run.invocation.deadline.saturating_duration_since(now) / POSITIONS_TIME_PART_MAX
}

pub(crate) fn look_up<'a>(run: &ShardRun<'a>, view: &View<'_>) -> Result<Option<PositionsLookup<'a>>> {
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
            PositionsEntry::TooLarge => {}
        }
    }
    // The positions take about as much memory as the text, and those of all shards have to fit together.
    let fits = |bytes: u64| bytes <= bytes_max(run).min(cache.bytes_max() / run.shards as u64);
    // Only statistics need every document anyway.
    if !matches!(search.goal, Goal::Statistics) || run.is_large()? && !fits(run.size()?.1) {
        return Ok(None);
    }
    Ok(Some(PositionsLookup { search, bound, key, cached: None }))
}

/// The positions as the reader sees them, unless they take too much memory or time.
pub(crate) fn current(run: &ShardRun<'_>, lookup: &PositionsLookup<'_>) -> Result<Arc<PositionsEntry>> {
    let until = time_limit(run);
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
    let room_bytes = bytes_max(run).saturating_sub(positions.bytes() as u64);
    let entry = match segment(run, lookup.search, lookup.bound, names.as_deref(), room_bytes, until)? {
        Some(segment) => {
            positions.push(segment);
            PositionsEntry::Complete(positions)
        }
        // The deadline of one query says nothing about the next.
        None if Instant::now() >= until => return Ok(Arc::new(PositionsEntry::TooLarge)),
        None => PositionsEntry::TooLarge,
    };
    Ok(run.reader.store(cache, &lookup.key, entry))
}

/// The positions in some documents, which are not cached. `None` if they take too much memory or time.
pub(crate) fn of_named(
    run: &ShardRun<'_>,
    search: &TextSearch,
    bound: &BoundSearch,
    names: &[DocumentName],
) -> Result<Option<WordPositions>> {
    let mut positions = WordPositions::default();
    if !names.is_empty() {
        let found = segment(run, search, bound, Some(names), STALE_POSITIONS_BYTES_MAX, time_limit(run))?;
        let Some(segment) = found else { return Ok(None) };
        positions.push(segment);
    }
    Ok(Some(positions))
}

/// Reads the named documents, or all. `None`: the fragment is better off without the positions.
fn segment(
    run: &ShardRun<'_>,
    search: &TextSearch,
    bound: &BoundSearch,
    names: Option<&[DocumentName]>,
    bytes_max: u64,
    until: Instant,
) -> Result<Option<Segment>> {
    run.task.recruit();
    let bytes_max = usize::try_from(bytes_max).unwrap_or(usize::MAX);
    let mut runner = search.fields.runner(&run.context(&[]));
    let mut builder = SegmentBuilder::new(bound.words.form());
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
