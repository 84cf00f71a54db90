//! Provides the projection that a fragment runs over: builds it from all documents, or updates the cached one from
//! those that have changed.

use super::learner::Learner;
use crate::cache::projection::{ProjectionBuilder, ProjectionEntry};
use crate::error::Result;
use crate::limits::{PROJECTING_TIME_PART_MAX, PROJECTION_RETRIED_MS};
use crate::plan::ProjectionState;
use crate::replica::reader::View;
use crate::shard_run::ShardRun;
use phoenixmldb_types::DocumentName;
use phoenixmldb_xquery::distribute::projection::Parts;
use std::collections::BTreeSet;
use std::sync::Arc;
use tokio::time::Instant;

/// What the cache has for a fragment.
#[derive(Default)]
pub(crate) struct ProjectionLookup {
    pub(crate) state: ProjectionState,
    /// A complete projection, and the documents that have changed since it was cached.
    cached: Option<(Arc<ProjectionEntry>, BTreeSet<DocumentName>)>,
}

pub(crate) fn look_up(run: &ShardRun<'_>, view: &View<'_>, parts: &Parts) -> Result<ProjectionLookup> {
    let cache = &run.reader.caches.projections;
    let missing =
        |documents_read| ProjectionLookup { state: ProjectionState::Missing { documents_read }, cached: None };
    let Some(entry) = run.reader.cached(cache, parts) else { return Ok(missing(0)) };
    Ok(match *entry.value {
        ProjectionEntry::Complete(_) => match view.changes_since(cache, parts, &entry)? {
            Some(changed) => ProjectionLookup { state: ProjectionState::Cached, cached: Some((entry.value, changed)) },
            None => missing(0),
        },
        ProjectionEntry::TooLarge if run.reader.replica.read_ts.ms() < entry.at.ms() + PROJECTION_RETRIED_MS => {
            ProjectionLookup::default()
        }
        ProjectionEntry::TooLarge => missing(0),
        ProjectionEntry::Postponed(documents_read) => missing(documents_read),
    })
}

/// Records that a fragment reads so many candidates instead of building its projection.
pub(crate) fn postpone(run: &ShardRun<'_>, lookup: &ProjectionLookup, candidates: usize) {
    if let (ProjectionState::Missing { documents_read }, Some(projected)) = (lookup.state, run.fragment.projected()) {
        let entry = ProjectionEntry::Postponed(documents_read + candidates as u64);
        run.reader.store(&run.reader.caches.projections, &projected.parts, entry);
    }
}

/// The projection as the reader sees it. If it `is_optional`, the fragment has candidates to fall back on, and must not
/// fail for lack of time or memory.
pub(crate) fn current(
    run: &ShardRun<'_>,
    parts: &Parts,
    lookup: ProjectionLookup,
    learner: Learner<'_>,
    is_optional: bool,
) -> Result<Arc<ProjectionEntry>> {
    let entry = match lookup.cached.as_ref().map(|(entry, changed)| (entry, &**entry, changed)) {
        Some((entry, _, changed)) if changed.is_empty() => return Ok(entry.clone()),
        Some((_, ProjectionEntry::Complete(projection), changed)) => {
            let view = run.reader.view()?;
            ProjectionEntry::Complete(projection.updated(parts, changed, |name, sink| {
                let Some(version) = view.version(name)? else { return Ok(()) };
                let document = view.document(&version);
                run.examine(&document)?;
                document.reserve_memory()?;
                document.send_parts(parts, sink)
            })?)
        }
        _ if is_optional => {
            let now = Instant::now();
            let until = now + run.invocation.deadline.saturating_duration_since(now) / PROJECTING_TIME_PART_MAX;
            build(run, parts, learner, Some(until)).unwrap_or(ProjectionEntry::TooLarge)
        }
        _ => build(run, parts, learner, None)?,
    };
    Ok(run.reader.store(&run.reader.caches.projections, parts, entry))
}

fn build(
    run: &ShardRun<'_>,
    parts: &Parts,
    mut learner: Learner<'_>,
    until: Option<Instant>,
) -> Result<ProjectionEntry> {
    let bytes_max = run.reader.caches.projections.build_bytes_max() as u64;
    let mut builder = ProjectionBuilder::new(parts);
    let mut reserved = 0;
    let is_complete = run.reader.for_each(None, |document| {
        run.examine(document)?;
        reserved = document.reserve_memory()?.max(reserved);
        builder.add(document.name, |sink| {
            if !learner.is_active() {
                return document.send_parts(parts, sink);
            }
            learner.observe(document.name, Some(sink), |all| document.send(all)).map(drop)
        })?;
        Ok(builder.bytes() as u64 <= bytes_max + reserved && until.is_none_or(|until| Instant::now() < until))
    })?;
    if !is_complete {
        return Ok(ProjectionEntry::TooLarge);
    }
    learner.finish(run);
    Ok(ProjectionEntry::Complete(builder.finish()))
}
