//! Rules out the vectors of documents that fail the conditions of a fragment, before any is compared.

use crate::access::candidates::Candidates;
use crate::access::column_searches::{ColumnSearches, SegmentSearches};
use crate::access::segments::SegmentSet;
use crate::access::stored_segment::StoredSegment;
use crate::access::{columns, index_lookup};
use crate::error::Result;
use crate::fragment::IndexedNearest;
use crate::limits::POSTINGS_READ_MAX;
use crate::replica::reader::View;
use crate::shard_run::ShardRun;
use fixedbitset::FixedBitSet;
use phoenixmldb_columns::{ColumnCondition, Evaluation, Segment, SegmentEvaluation};
use phoenixmldb_types::DocumentName;
use phoenixmldb_xquery::distribute::Reduction;
use phoenixmldb_xquery::distribute::columnar::ColumnPlan;
use phoenixmldb_xquery::distribute::nearest::Nearest;
use std::collections::BTreeSet;
use tokio::time::Instant;

/// How much of a filter is checked ahead. The fragment checks all of it in the documents that it looks at.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Filtering {
    /// There is no filter.
    None,
    /// Conditions become bitmaps, which takes almost no time.
    Conditions,
    /// The columns also evaluate the filter for each remaining document, which takes about as long as comparing its vector.
    Evaluation,
}

impl Filtering {
    pub(super) fn first(run: &ShardRun<'_>, nearest: &Nearest) -> Self {
        let has_search =
            run.fragment.index_conditions.iter().any(|condition| condition.index.definition.has_word_positions());
        match &nearest.filter {
            None => Self::None,
            Some(_) if has_search => Self::Evaluation,
            Some(_) => Self::Conditions,
        }
    }
}

/// Those of some documents in which a filter finds something, or may.
fn passing(run: &ShardRun<'_>, mut evaluation: SegmentEvaluation<'_>, mut rest: &[u32]) -> Result<Vec<u32>> {
    let mut numbers = Vec::new();
    while !rest.is_empty() {
        run.task.checkpoint()?;
        let batch = evaluation.next_batch(&mut rest);
        numbers.extend(batch.rows.iter().map(|row| row.document).chain(batch.undecided));
    }
    numbers.sort_unstable();
    Ok(numbers)
}

/// One shard's part of the index.
pub(super) struct ShardVectors<'a> {
    pub(super) run: &'a ShardRun<'a>,
    pub(super) view: &'a View<'a>,
    /// Its stale documents include those with unfit vectors.
    pub(super) set: SegmentSet<'a>,
}

impl ShardVectors<'_> {
    /// For each segment of the index, the documents that the columns do not rule out.
    fn by_columns(
        &self,
        columns: &SegmentSet<'_>,
        filter: Option<&ColumnPlan>,
        wanted: &IndexedNearest,
    ) -> Result<Vec<FixedBitSet>> {
        let run = self.run;
        let conditions = Vec::from_iter(run.fragment.conditions.iter().filter_map(ColumnCondition::new));
        let mut evaluated = filter.map(|plan| {
            let evaluation = Evaluation::new(plan, &Reduction::None, &run.context(&[]), run.request().current);
            (evaluation, ColumnSearches::new(run, self.view, plan, &wanted.searches))
        });
        let mut allowed = self.with_names(&columns.stale)?;
        for stored in columns.all(run.reader) {
            run.task.checkpoint()?;
            let segment = Segment::open(&stored, stored.listed.documents).ok();
            let mut numbers = stored.candidates(segment.as_ref(), stored.in_folder()?, &conditions)?;
            if let Some(((evaluation, searches), segment)) = evaluated.as_mut().zip(segment.as_ref()) {
                let texts = SegmentSearches::new(searches, &stored, &numbers);
                numbers = passing(run, evaluation.of_segment(segment, &texts), &numbers)?;
            }
            for (vectors, allowed) in self.set.all(run.reader).zip(&mut allowed).filter(|_| !numbers.is_empty()) {
                vectors.pairs_with(&stored)?.each_in_index(&numbers, |number| allowed.insert(number as usize));
            }
        }
        Ok(allowed)
    }

    fn with_names(&self, names: &BTreeSet<DocumentName>) -> Result<Vec<FixedBitSet>> {
        let of_segment = |stored: StoredSegment<'_>| {
            let mut documents = FixedBitSet::with_capacity(stored.listed.documents as usize);
            documents.extend(stored.numbers(names)?.into_iter().map(|number| number as usize));
            Ok(documents)
        };
        self.set.all(self.run.reader).map(of_segment).collect()
    }

    /// For each segment, the documents whose vectors have to be compared.
    pub(super) fn allowed(
        &self,
        nearest: &Nearest,
        wanted: &IndexedNearest,
        filtering: Filtering,
    ) -> Result<Vec<FixedBitSet>> {
        let run = self.run;
        let mut allowed: Vec<FixedBitSet> =
            self.set.all(run.reader).map(|stored| stored.visible()).collect::<Result<_>>()?;
        let mut restrict = |others: Vec<FixedBitSet>| {
            allowed.iter_mut().zip(&others).for_each(|(own, other)| own.intersect_with(other))
        };
        if filtering != Filtering::None {
            run.reader.caches.columns.record_demand(run.reader.replica.shard, run.reader.container, Instant::now());
            let columns = columns::open(run, self.view)?;
            if let Some(columns) = &columns {
                restrict(self.by_columns(
                    columns,
                    nearest.filter.as_ref().filter(|_| filtering == Filtering::Evaluation),
                    wanted,
                )?);
            }
            let unchecked = run.fragment.index_conditions.iter().filter(|condition| {
                columns.is_none() || !condition.is_in_columns && !condition.index.definition.has_word_positions()
            });
            let mut named = Candidates::default();
            index_lookup::narrow(run, self.view, &Vec::from_iter(unchecked), POSTINGS_READ_MAX, &mut named)?;
            if let Some(names) = &named.names {
                restrict(self.with_names(names)?);
            }
        }
        Ok(allowed)
    }
}
