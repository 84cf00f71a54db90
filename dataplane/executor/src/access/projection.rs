//! Provides the projection that a fragment runs over, piece by piece.
//!
//! ```text
//!  documents in name order   |── cached, and updated from those that have changed ──|── read, and kept while there is room ──|
//! ```
//!
//! So a container that is too large for the cache costs only the reading of its uncached share, once per query.

use super::learner::Learner;
use super::parts::PartsReader;
use crate::cache::projection::{Projection, ProjectionBuilder, ProjectionEntry};
use crate::error::{Result, failed};
use crate::limits::{SELECTED_DOCUMENTS_MIN, SELECTED_PART_MAX};
use crate::plan::ProjectionState;
use crate::replica::reader::{Document, Selection, View};
use crate::scale::scaled;
use crate::shard_run::ShardRun;
use phoenixmldb_columns::Reassembly;
use phoenixmldb_protocol::projecting::Grafting;
use phoenixmldb_types::DocumentName;
use phoenixmldb_xquery::distribute::projection::Parts;
use std::collections::BTreeSet;

/// What the cache has for a fragment.
#[derive(Default)]
pub(crate) struct ProjectionLookup {
    pub(crate) state: ProjectionState,
    /// The projection of the first documents or of all, and those of them that have changed since it was cached.
    cached: Option<(Projection, BTreeSet<DocumentName>)>,
}

impl ProjectionLookup {
    pub(crate) const fn is_partial(&self) -> bool {
        self.cached.is_some() && !matches!(self.state, ProjectionState::Cached)
    }
}

/// Takes the pieces of a projection in the order of their documents, until it returns false.
pub(crate) type Visit<'a> = &'a mut dyn FnMut(&Projection) -> Result<bool>;

pub(crate) fn look_up(run: &ShardRun<'_>, view: &View<'_>, parts: &Parts) -> Result<ProjectionLookup> {
    let cache = &run.reader.caches.projections;
    let missing =
        |documents_read| ProjectionLookup { state: ProjectionState::Missing { documents_read }, cached: None };
    let Some(entry) = run.reader.cached(cache, parts) else { return Ok(missing(0)) };
    let projection = match &*entry.value {
        ProjectionEntry::Built(projection) => projection,
        ProjectionEntry::Postponed(documents_read) => return Ok(missing(*documents_read)),
    };
    let Some(mut changed) = view.changes_since(cache, parts, &entry)? else { return Ok(missing(0)) };
    changed.retain(|name| projection.last.as_ref().is_none_or(|last| name <= last));
    // Reading all documents in their order is faster than looking up so many.
    if changed.len() > scaled(SELECTED_DOCUMENTS_MIN).max(projection.documents() / SELECTED_PART_MAX as usize) {
        return Ok(missing(0));
    }
    let state = if projection.last.is_none() { ProjectionState::Cached } else { missing(0).state };
    Ok(ProjectionLookup { state, cached: Some((projection.clone(), changed)) })
}

/// Records that a fragment reads so many candidates instead of building its projection.
pub(crate) fn postpone(run: &ShardRun<'_>, lookup: &ProjectionLookup, candidates: usize) {
    if let (ProjectionState::Missing { documents_read }, Some(projected)) = (lookup.state, run.fragment.projected())
        && lookup.cached.is_none()
    {
        let entry = ProjectionEntry::Postponed(documents_read + candidates as u64);
        run.reader.store(&run.reader.caches.projections, &projected.parts, entry);
    }
}

/// Visits the projection of all documents, and caches as much of it as fits.
pub(crate) fn of_all(
    run: &ShardRun<'_>,
    parts: &Parts,
    lookup: ProjectionLookup,
    mut learner: Learner<'_>,
    visit: Visit<'_>,
) -> Result<()> {
    let cache = &run.reader.caches.projections;
    let mut kept = Projection::default();
    if let Some((cached, changed)) = lookup.cached {
        kept = if changed.is_empty() { cached } else { updated(run, parts, &cached, &changed)? };
        if !changed.is_empty() {
            run.reader.store(cache, parts, ProjectionEntry::Built(kept.clone()));
        }
        if !visit(&kept)? || kept.last.is_none() {
            return Ok(());
        }
        learner = Learner::default();
    }
    let after = kept.last.clone();
    let mut allowance = cache.allowance(run.shards);
    let mut kept_bytes = kept.bytes();
    let mut has_room = run.may_cache();
    let mut is_extended = false;
    let read = build(run, parts, after.as_ref(), &mut learner, &mut |piece| {
        kept_bytes += piece.bytes();
        // The parts of a very large document are covered by the memory that the query has reserved for it.
        has_room = has_room && allowance.covers(kept_bytes.saturating_sub(run.reader.reserved_bytes()));
        if has_room {
            kept.segments.extend(piece.segments.iter().cloned());
            kept.last.clone_from(&piece.last);
            is_extended = true;
        }
        visit(piece)
    });
    // Even a query that has run out of time spares the next one what it has read.
    if is_extended {
        run.reader.store(cache, parts, ProjectionEntry::Built(kept));
    }
    if read? {
        learner.finish(run);
    }
    Ok(())
}

/// Visits the projection of the documents with these sorted names. It is not cached.
pub(crate) fn of_named(run: &ShardRun<'_>, parts: &Parts, names: &[DocumentName], visit: Visit<'_>) -> Result<()> {
    let mut pieces = Pieces::new(run, parts, visit);
    if run.reader.sweep(Selection::Named(names), |document| pieces.add_document(run, document))? {
        pieces.finish()?;
    }
    Ok(())
}

/// As [`of_named`], from the columns of a segment in which the documents have these numbers, and are complete.
pub(crate) fn of_columns(
    run: &ShardRun<'_>,
    parts: &Parts,
    mut reassembly: Reassembly<'_>,
    numbers: &[u32],
    names: &[DocumentName],
    visit: Visit<'_>,
) -> Result<()> {
    let mut pieces = Pieces::new(run, parts, visit);
    for (number, name) in numbers.iter().zip(names) {
        reassembly.load(*number);
        if !pieces.add(name, |_, sink| reassembly.send(sink).map_err(failed))? {
            return Ok(());
        }
    }
    pieces.finish()
}

fn updated(
    run: &ShardRun<'_>,
    parts: &Parts,
    cached: &Projection,
    changed: &BTreeSet<DocumentName>,
) -> Result<Projection> {
    let view = run.reader.view()?;
    let mut reader = PartsReader::new(parts);
    cached.updated(run.reader.caches.segment_bytes, changed, |name, sink| {
        let Some(version) = view.version(name)? else { return Ok(()) };
        let document = view.document(&version);
        document.reserve_memory()?;
        reader.send(run, &document, sink)
    })
}

/// Builds a projection from documents in name order, and visits each segment as soon as it is full.
struct Pieces<'p, 'v> {
    reader: PartsReader<'p>,
    builder: ProjectionBuilder,
    visit: Visit<'v>,
}

impl<'p, 'v> Pieces<'p, 'v> {
    fn new(run: &ShardRun<'_>, parts: &'p Parts, visit: Visit<'v>) -> Self {
        Self {
            reader: PartsReader::new(parts),
            builder: ProjectionBuilder::new(run.reader.caches.segment_bytes),
            visit,
        }
    }

    /// Returns whether more documents are wanted.
    fn add(
        &mut self,
        name: &DocumentName,
        send: impl FnOnce(&mut PartsReader<'p>, &mut Grafting<'_>) -> Result<()>,
    ) -> Result<bool> {
        self.builder.add(name, |sink| send(&mut self.reader, sink))?;
        let Some(segment) = self.builder.take_full() else { return Ok(true) };
        (self.visit)(&Projection { segments: vec![segment], last: Some(name.clone()) })
    }

    fn add_document(&mut self, run: &ShardRun<'_>, document: &Document<'_>) -> Result<bool> {
        document.reserve_memory()?;
        self.add(document.name, |reader, sink| reader.send(run, document, sink))
    }

    fn finish(self) -> Result<()> {
        (self.visit)(&self.builder.finish()).map(drop)
    }
}

/// Reads the documents behind `after`. Returns whether all were read.
fn build(
    run: &ShardRun<'_>,
    parts: &Parts,
    after: Option<&DocumentName>,
    learner: &mut Learner<'_>,
    visit: Visit<'_>,
) -> Result<bool> {
    let mut pieces = Pieces::new(run, parts, visit);
    let is_complete = run.reader.sweep(Selection::After(after), |document| {
        if learner.is_learning() {
            document.reserve_memory()?;
            learner.observe(run, document)?;
        }
        pieces.add_document(run, document)
    })?;
    if is_complete {
        pieces.finish()?;
    }
    Ok(is_complete)
}

/// The names of the documents in a projection.
pub(crate) fn documents_of(projection: &Projection) -> Result<Vec<DocumentName>> {
    let names = projection.segments.iter().flat_map(|segment| segment.document_names());
    names.map(|name| DocumentName::parse(name).map_err(failed)).collect()
}
