//! Makes the projection that a fragment runs over, keeps it for later ones, and brings it up to date.
//!
//! The first query reads all documents and keeps their parts. Later ones only read what has changed since. Where an index names the
//! documents, the projection is made only when it pays.

use super::evaluate::{Evaluation, incomplete};
use super::kept::{Bytes, Known};
use super::path_summary::PathSummary;
use super::projection::{Building, Projection};
use super::selection::Selection;
use crate::error::failed;
use crate::limits::{
    PROJECTED_PART_MIN, PROJECTING_TIME_PART_MAX, PROJECTION_RETRIED_MS, SELECTED_DOCUMENTS_MIN, SELECTED_PART_MAX,
};
use crate::maintenance::version_gc::check_view;
use phoenixmldb_coordinator::transport::{FragmentSummary, TransportError};
use phoenixmldb_shard::{meta, read};
use phoenixmldb_store::keyspace::MetaTag;
use phoenixmldb_xquery::distribute::projection::Parts;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use tokio::time::Instant;

/// What queries keep of a container.
pub(super) enum KeptProjection {
    Whole(Projection),
    /// There was no memory for it, or no time beside a query that could do without.
    TooLarge,
    /// An index has spared making it so far. The queries have looked at so many documents instead.
    Postponed(u64),
}

impl Bytes for KeptProjection {
    fn bytes(&self) -> usize {
        match self {
            Self::Whole(projection) => projection.bytes(),
            Self::TooLarge | Self::Postponed(_) => 0,
        }
    }
}

impl Bytes for Parts {
    fn bytes(&self) -> usize {
        let names = [&self.places, &self.contents, &self.attributes];
        names.into_iter().flatten().map(|name| size_of_val(name) + name.uri.len() + name.local.len()).sum()
    }
}

impl Evaluation<'_> {
    /// The projection as the reader sees it. `Err`: these few documents are all that has to be looked at.
    pub(super) fn projection(
        &mut self,
        parts: &Parts,
        deadline: Instant,
        summary: &mut FragmentSummary,
    ) -> Result<Result<Arc<KeptProjection>, Selection>, TransportError> {
        let documents = self.documents;
        if !documents.may_learn() {
            return self.select().map(Err);
        }
        let (place, kept) = ((documents.shard, documents.container), &documents.host.projections);
        let about = (place.0, place.1, parts.clone());
        let mut looked_at = 0;
        if let Some(known) = kept.get(&about, documents.guard.state()) {
            let view = documents.kv.snapshot();
            check_view(&*view, &documents.guard, place, documents.read_ts)?;
            let last_commit = meta::timestamp(&*view, place.0, MetaTag::LastCommit).map_err(|error| failed(&error))?;
            match &*known.what {
                KeptProjection::TooLarge if documents.read_ts.ms() < known.at.ms() + PROJECTION_RETRIED_MS => {
                    return Ok(Ok(known.what));
                }
                KeptProjection::Whole(projection) if known.helps(documents.read_ts, last_commit) => {
                    let since = (known.at, documents.read_ts);
                    let changed = documents.guard.commits().between(&*view, last_commit, place, since);
                    if let Some(changed) = changed.map_err(|error| failed(&error))? {
                        if changed.is_empty() {
                            return Ok(Ok(known.what));
                        }
                        let _permit = documents.host.slots.cpu_permit();
                        let updated = projection.updated(parts, &changed, |name, sink| {
                            let info = read::info(&*view, place.0, place.1, name, documents.read_ts);
                            let Some(info) = info.map_err(|error| failed(&error))? else { return Ok(()) };
                            let found = documents.found(&*view, name.clone(), info);
                            self.count(&found, summary);
                            found.reserve_memory()?;
                            found.send_parts(parts, sink)
                        })?;
                        return Ok(Ok(self.keep_projection(parts, KeptProjection::Whole(updated))));
                    }
                }
                KeptProjection::Postponed(documents) => looked_at = *documents,
                KeptProjection::Whole(_) | KeptProjection::TooLarge => {}
            }
        }
        let selection = self.select()?;
        let made = match &selection.names {
            None => self.make_projection(parts, selection.paths, deadline, summary)?,
            Some(names) if self.postpones(parts, names.len(), looked_at)? => return Ok(Err(selection)),
            // The query can do without, and so must not fail for lack of time or memory.
            Some(_) => {
                let now = Instant::now();
                let until = now + deadline.saturating_duration_since(now) / PROJECTING_TIME_PART_MAX;
                self.make_projection(parts, None, until, summary).unwrap_or(KeptProjection::TooLarge)
            }
        };
        Ok(Ok(self.keep_projection(parts, made)))
    }

    /// Reads all documents for a new projection, and for their summary if `paths` is given. Error: it is not done by `until`.
    fn make_projection(
        &self,
        parts: &Parts,
        mut paths: Option<PathSummary>,
        until: Instant,
        summary: &mut FragmentSummary,
    ) -> Result<KeptProjection, TransportError> {
        let (documents, kept) = (self.documents, &self.documents.host.projections);
        let (mut building, mut is_too_large, mut reserved) = (Building::new(parts), false, 0);
        let is_complete = documents.for_each(None, |found, _permit| {
            if !self.should_continue() || Instant::now() >= until {
                return Ok(false);
            }
            self.count(&found, summary);
            reserved = found.reserve_memory()?.max(reserved);
            building.add(&found.name, |sink| match &mut paths {
                Some(paths) => found.send(&mut paths.adding().beside(sink)),
                None => found.send_parts(parts, sink),
            })?;
            is_too_large = building.bytes() as u64 > kept.learned_bytes_max() as u64 + reserved;
            Ok(!is_too_large)
        })?;
        if is_too_large {
            return Ok(KeptProjection::TooLarge);
        }
        if !is_complete {
            return Err(incomplete());
        }
        documents.keep_paths(paths);
        Ok(KeptProjection::Whole(building.finish()))
    }

    /// Whether looking at the `named` documents is better than making the projection. It is for one query. But a repeated one that
    /// names many documents soon costs more than reading all once. Earlier ones have `looked_at` so many.
    fn postpones(&self, parts: &Parts, named: usize, looked_at: u64) -> Result<bool, TransportError> {
        if named <= SELECTED_DOCUMENTS_MIN {
            return Ok(true);
        }
        // The first query does not pay for counting.
        if looked_at > 0 {
            let all = self.documents.count()?.0;
            if named as u64 * PROJECTED_PART_MIN < all {
                return Ok(true);
            }
            if looked_at * SELECTED_PART_MAX as u64 >= all {
                return Ok(false);
            }
        }
        self.keep_projection(parts, KeptProjection::Postponed(looked_at + named as u64));
        Ok(true)
    }

    fn keep_projection(&self, parts: &Parts, projection: KeptProjection) -> Arc<KeptProjection> {
        let (documents, what) = (self.documents, Arc::new(projection));
        if documents.guard.is_intact() {
            let known = Known { state: documents.guard.state(), at: documents.read_ts, what: what.clone() };
            let kept = &documents.host.projections;
            kept.put((documents.shard, documents.container, parts.clone()), known);
            documents.host.counters.projections_bytes.store(kept.bytes() as u64, Ordering::Relaxed);
        }
        what
    }
}

#[cfg(test)]
mod tests {
    use super::super::evaluate::tests::request;
    use super::super::projection_test::{Over, answer_with_summary};
    use super::super::selection::tests::Replica;
    use super::*;

    fn indexed() -> Replica {
        let mut replica = Replica::with_indexes(&["v"], true);
        (0..1_000).for_each(|number| replica.write(number, Some(&format!("<o><v>{}</v></o>", number % 100))));
        replica
    }

    /// How many documents each run of a query looks at that finds `expected` orders.
    fn looked_at<const RUNS: usize>(replica: &Replica, condition: &str, expected: u32) -> [u64; RUNS] {
        std::array::from_fn(|_| {
            let (query, mut summary) = (format!("count(collection('c')//o[{condition}])"), FragmentSummary::default());
            let found = answer_with_summary(&replica.documents(replica.now), &query, Over::Projection, &mut summary);
            assert_eq!(found, Ok(format!("{expected};")));
            summary.documents
        })
    }

    #[test]
    fn a_repeated_query_stops_reading_the_many_documents_that_an_index_names() {
        let replica = indexed();
        assert_eq!(looked_at(&replica, "v = 7", 10), [10; 40], "few documents stay with the index");
        assert_eq!(looked_at(&replica, "v >= 90", 100), [100, 100, 100, 1_000, 0, 0]);
    }

    #[test]
    fn a_query_without_time_for_the_projection_stays_with_the_index() {
        let replica = indexed();
        looked_at::<3>(&replica, "v >= 90", 100);
        let (documents, request) = (replica.documents(replica.now), request("count($D//o[v >= 90])", true));
        let mut evaluation = Evaluation::new(&documents, &request, || false).unwrap();
        let parts = evaluation.compiled.over_projection.as_ref().unwrap().parts.clone();
        let made = evaluation.projection(&parts, Instant::now(), &mut FragmentSummary::default()).unwrap();
        assert!(matches!(made.as_deref(), Ok(KeptProjection::TooLarge)));
        assert_eq!(looked_at(&replica, "v >= 90", 100), [100; 8], "it is not tried again at once");
    }
}
