//! Chooses the documents of a page that is sorted by similarity, by going through a vector index from the highest bound down.
//!
//! ```text
//!  the best two     at most 0.93  c7    looked at: 0.92
//!                   at most 0.91  c3    looked at: it fails the filter
//!                   at most 0.90  c1    looked at: 0.89
//!                   at most 0.88  c9    cannot be in the result: the fragment runs over c1 and c7
//! ```
//!
//! The index never decides a result: only what the fragment itself finds in a document counts. The documents that it lacks, or
//! whose vectors are unfit, are always looked at. The shards of a node are walked together, so that they read one page in all.

mod bounds;
mod filter;
mod leaders;

use super::index_order::Chosen;
use super::segments::SegmentSet;
use crate::error::{Result, failed};
use crate::fragment::{BoundSearches, IndexedNearest};
use crate::limits::{ORDERED_DOCUMENTS_MAX, REJECTED_NEIGHBORS_MIN, SELECTED_PART_MAX};
use crate::replica::reader::{ShardReader, View};
use crate::scale::scaled;
use crate::shard_run::ShardRun;
use crate::vectors::Probe;
use bounds::Bounds;
use filter::{Filtering, ShardVectors};
use leaders::Leaders;
use phoenixmldb_protocol::indexing::vectors::vector_indexes;
use phoenixmldb_protocol::transport::TransportError;
use phoenixmldb_xquery::distribute::Reduction;
use phoenixmldb_xquery::distribute::nearest::Nearest;
use std::sync::Arc;

impl IndexedNearest {
    pub(crate) fn look_up<'a>(run: &ShardRun<'a>) -> Option<&'a Self> {
        let fragment = run.fragment;
        let nearest = fragment
            .plan
            .nearest
            .as_ref()
            .filter(|_| !fragment.selects_documents && run.request().joined.is_empty())?;
        let Reduction::First(items, _) = fragment.plan.reduction else { return None };
        let bind = || {
            let bound = nearest.bind(&run.context(&[]))?;
            let mut indexes = vector_indexes(&run.invocation.indexes, nearest);
            let index = indexes.find(|index| index.definition.dimensions() == Some(bound.vector.len()))?.clone();
            let candidates =
                bound.candidates.map(|candidates| candidates.max(usize::try_from(items).unwrap_or(usize::MAX)));
            let probe = Arc::new(Probe::new(&bound.vector));
            Some(Self { index, items, probe, candidates, minimum: bound.minimum, searches: BoundSearches::new() })
        };
        fragment.nearest.get_or_init(bind).as_ref()
    }
}

/// How a pass over the bounds has ended.
enum End {
    /// No other document can have one of the first items.
    Certain,
    /// All documents with a bound have been looked at.
    Exhausted,
    /// The fragment has found nothing in too many documents.
    Rejected,
}

struct Walk<'a> {
    nearest: &'a Nearest,
    wanted: &'a IndexedNearest,
    shards: &'a [ShardVectors<'a>],
    leaders: Leaders<'a>,
}

impl Walk<'_> {
    fn pass(&mut self, filtering: Filtering, candidates: Option<usize>, mut rejected_max: u64) -> Result<End> {
        let mut bounds = Bounds::scan(self.shards, self.nearest, self.wanted, filtering, candidates)?;
        while let Some(next) = bounds.next() {
            if self.leaders.rule_out(next.bound) || self.wanted.minimum.is_some_and(|minimum| next.bound < minimum) {
                return Ok(End::Certain);
            }
            for name in bounds.name(&next)? {
                if self.leaders.look_at(next.shard, name)? == Some(0) {
                    let Some(left) = rejected_max.checked_sub(1) else { return Ok(End::Rejected) };
                    rejected_max = left;
                }
            }
        }
        Ok(if self.leaders.are_enough() { End::Certain } else { End::Exhausted })
    }

    /// Returns false if another access path has to take over.
    fn run(&mut self) -> Result<bool> {
        let mut documents = 0;
        for (place, shard) in self.shards.iter().enumerate() {
            shard.set.stale.iter().try_for_each(|name| self.leaders.look_at(place, name.clone()).map(drop))?;
            documents += shard.set.segments.iter().map(|segment| u64::from(segment.documents)).sum::<u64>();
        }
        let mut filtering = Filtering::first(self.shards[0].run, self.nearest);
        let mut candidates = self.wanted.candidates;
        loop {
            let rejected_max = match filtering {
                Filtering::Conditions => scaled(REJECTED_NEIGHBORS_MIN) as u64,
                Filtering::None | Filtering::Evaluation => {
                    (documents / SELECTED_PART_MAX).max(scaled(ORDERED_DOCUMENTS_MAX) as u64)
                }
            };
            match (self.pass(filtering, candidates, rejected_max.saturating_add(self.wanted.items))?, filtering) {
                (End::Certain, _) => return Ok(true),
                (End::Rejected, Filtering::Conditions) => filtering = Filtering::Evaluation,
                (End::Rejected, _) => return Ok(false),
                (End::Exhausted, _) if candidates.is_some() => candidates = None,
                // Tuples without a vector come next, and the index does not have them.
                (End::Exhausted, _) => return Ok(self.wanted.minimum.is_some()),
            }
        }
    }
}

/// For each reader, the documents that the vector index leaves. `None` if it does not help.
pub(crate) fn walk(
    run: &ShardRun<'_>,
    readers: &[&ShardReader],
    wanted: &IndexedNearest,
) -> Result<Option<Vec<Chosen>>> {
    let Some(nearest) = &run.fragment.plan.nearest else { return Ok(None) };
    let runs = Vec::from_iter(readers.iter().map(|reader| run.on(reader)));
    let views: Vec<View<'_>> = readers.iter().map(|reader| reader.view()).collect::<Result<_>>()?;
    let mut shards = Vec::with_capacity(readers.len());
    for (run, view) in runs.iter().zip(&views) {
        let Some(mut set) = SegmentSet::of_index(run, view, &wanted.index)? else { return Ok(None) };
        set.stale.extend(set.inexact().map_err(failed)?);
        shards.push(ShardVectors { run, view, set });
    }
    let mut walk = Walk { nearest, wanted, shards: &shards, leaders: Leaders::new(&shards, wanted.items) };
    match walk.run() {
        // The documents may be intact although a segment is not.
        Err(TransportError::Failed(reason)) => {
            tracing::warn!(
                index = wanted.index.definition.name(),
                "a vector index is unreadable, so documents are read instead: {reason}"
            );
            Ok(None)
        }
        is_complete => Ok(is_complete?.then(|| walk.leaders.finish())),
    }
}
