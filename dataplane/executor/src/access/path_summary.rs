//! Answers a fragment from the path summary of its container, without reading documents.
//!
//! ```text
//!  count, exists or empty of a path      the summary has the number of its nodes
//!  a path or a number that never occurs  no document can match
//! ```
//!
//! The first fragment that counts a path builds the summary; in a very small container, any that reads all documents does. Later
//! ones update it only if they have a use for it.

use crate::cache::container::CacheEntry;
use crate::cache::path_summary::PathSummary;
use crate::error::{Result, failed};
use crate::replica::reader::Selection;
use crate::shard_run::ShardRun;
use phoenixmldb_shard::safe_point;
use phoenixmldb_xdm::Atomic;
use std::sync::Arc;

fn counts_path(run: &ShardRun<'_>) -> bool {
    run.request().aggregate && run.fragment.plan.leading_path.as_ref().is_some_and(|path| path.counting.is_some())
}

fn documents_with(run: &ShardRun<'_>, summary: &PathSummary) -> u64 {
    summary.documents_with(run.fragment.plan.leading_path.as_ref(), &run.fragment.conditions)
}

/// Whether the summary, as far as it is cached, may answer the fragment. If not, it may still bound the number of
/// matching documents, which is recorded in the run's summary.
pub(crate) fn may_answer(run: &ShardRun<'_>) -> bool {
    if !run.may_cache() || run.fragment.plan.leading_path.is_none() && run.fragment.conditions.is_empty() {
        return false;
    }
    match run.reader.cached(&run.reader.caches.summaries, &()) {
        Some(entry) if entry.value.is_full => false,
        Some(entry) if !counts_path(run) => {
            let expected = documents_with(run, &entry.value);
            run.summary.borrow_mut().expected_documents = Some(expected);
            expected == 0 && entry.value.documents() > 0
        }
        Some(_) | None => counts_path(run),
    }
}

/// The values of the fragment's result. `None` if the current summary does not answer it after all.
pub(crate) fn answer(run: &ShardRun<'_>) -> Result<Option<Vec<Atomic>>> {
    let entry = run.reader.cached(&run.reader.caches.summaries, &());
    let summary = match entry.map(|entry| updated(run, &entry)).transpose()?.flatten() {
        Some(summary) => summary,
        None if counts_path(run) => built(run)?,
        None => return Ok(None),
    };
    let counted = run.fragment.plan.leading_path.as_ref().filter(|_| counts_path(run));
    let expected = counted.is_none().then(|| documents_with(run, &summary)).filter(|_| !summary.is_full);
    run.summary.borrow_mut().expected_documents = expected;
    Ok(match counted {
        _ if summary.is_full => None,
        Some(path) => path.counting.map(|counting| vec![counting.of(summary.nodes_of(path))]),
        None => (expected == Some(0)).then(Vec::new),
    })
}

/// The summary as the reader sees it. `None` if it is newer than the reader, or the versions that it counts are gone.
fn updated(run: &ShardRun<'_>, entry: &CacheEntry<PathSummary>) -> Result<Option<Arc<PathSummary>>> {
    let cache = &run.reader.caches.summaries;
    let view = run.reader.view()?;
    let has_old_versions = || safe_point::is_readable(&*view.snapshot, run.reader.replica.shard, entry.at);
    let changed = match view.changes_since(cache, &(), entry)? {
        Some(changed) if changed.is_empty() => return Ok(Some(entry.value.clone())),
        Some(changed) if has_old_versions().map_err(failed)? => changed,
        Some(_) | None => {
            if entry.at <= run.reader.replica.read_ts {
                cache.remove(run.reader.place(), &());
            }
            return Ok(None);
        }
    };
    let mut summary = (*entry.value).clone();
    for name in changed {
        run.task.checkpoint()?;
        if let Some(before) = view.version_at(&name, entry.at)? {
            view.document(&before).send(&mut summary.removing())?;
        }
        if let Some(now) = view.version(&name)? {
            let document = view.document(&now);
            run.examine(&document)?;
            document.send(&mut summary.adding())?;
        }
    }
    Ok(Some(run.reader.store(cache, &(), summary)))
}

fn built(run: &ShardRun<'_>) -> Result<Arc<PathSummary>> {
    let mut summary = PathSummary::default();
    run.task.turn.recruit();
    run.reader.sweep(Selection::After(None), |document| {
        run.examine(document)?;
        document.send(&mut summary.adding())?;
        Ok(!summary.is_full)
    })?;
    Ok(run.reader.store(&run.reader.caches.summaries, &(), summary))
}
