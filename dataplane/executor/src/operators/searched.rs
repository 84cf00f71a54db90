//! Runs a fragment with a full-text search over the positions of words.
//!
//! ```text
//!  statistics, count    the positions give the result
//!  the best N           the positions give the scores; the rest of the fragment runs over the best hits
//!  anything else        the rest of the fragment runs over all hits
//! ```
//!
//! With a text index, the columns evaluate the hits instead if they can, and then no document is read.

use super::aggregate::accumulate;
use super::columnar::{is_reduced, over_columns};
use super::join::JoinedContainers;
use super::projected::Outcome;
use super::writer::Writer;
use crate::access::candidates::Candidates;
use crate::access::columns;
use crate::access::segments::SegmentSet;
use crate::access::text_matches::{IndexedSearch, StoredMatches};
use crate::access::word_positions::{self, PositionsLookup};
use crate::cache::word_positions::{Hit, WordPositions};
use crate::error::{Result, failed, query_error};
use crate::limits::{
    FIRST_BYTES_KEPT_MAX, LISTED_HITS_MAX, RANKED_HITS_GROWTH_FACTOR, SEARCHED_DOCUMENTS_MIN, SELECTED_DOCUMENTS_MIN,
};
use crate::replica::reader::Selection;
use crate::scale::scaled;
use crate::shard_run::ShardRun;
use crate::tuples::tuple;
use phoenixmldb_types::DocumentName;
use phoenixmldb_xdm::{Atomic, Item, Node, Sequence, Tree, size};
use phoenixmldb_xquery::distribute::index_predicates::Condition;
use phoenixmldb_xquery::distribute::text_search::{BoundSearch, Goal, TextSearch};
use phoenixmldb_xquery::distribute::{Combine, DocumentQuery, Reduction};
use std::sync::Arc;
use tokio::time::Instant;

/// The words of a shard: those in a text index, if one is used, and those of all other documents.
struct Words<'a> {
    search: &'a TextSearch,
    bound: &'a BoundSearch,
    stored: Option<StoredMatches<'a>>,
    positions: &'a WordPositions,
    candidates: &'a Candidates,
}

/// Hits in document order.
struct Hits<'a> {
    all: Vec<Hit<'a>>,
    /// How many of the best ones are certain to be the best of the shard. `None`: no hit is missing.
    certain: Option<usize>,
}

fn in_document_order(mut hits: Vec<Hit<'_>>) -> Vec<Hit<'_>> {
    hits.sort_by(|one, other| (&one.document, one.row).cmp(&(&other.document, other.row)));
    hits.dedup_by(|later, kept| {
        let is_same = later.row == kept.row && later.document == kept.document;
        if is_same {
            kept.score = kept.score.max(later.score);
        }
        is_same
    });
    hits
}

impl<'a> Words<'a> {
    fn in_memory(&self) -> Vec<Hit<'a>> {
        let score =
            |counts: &[usize], length: usize| self.search.score(self.bound, counts.iter().copied().enumerate(), length);
        self.positions.hits(&self.bound.words, self.search.subject, &score)
    }

    fn best(&self, wanted: usize) -> Result<Hits<'a>> {
        let mut all = self.in_memory();
        let is_complete = self.stored.as_ref().map_or(Ok(true), |stored| stored.add_best(wanted, &mut all))?;
        Ok(Hits { all: in_document_order(all), certain: (!is_complete).then_some(wanted) })
    }

    fn is_candidate(&self, hit: &Hit<'_>) -> bool {
        self.candidates.names.as_ref().is_none_or(|names| names.contains(&*hit.document))
    }

    /// Passes all hits to `operator`, unless they are too many to list.
    fn with_all(&self, operator: impl FnOnce(&[Hit<'a>]) -> Result<Outcome>) -> Result<Outcome> {
        if self.stored.as_ref().is_some_and(|stored| stored.fields() > LISTED_HITS_MAX) {
            return Ok(Outcome::Declined);
        }
        let mut hits = self.best(usize::MAX)?.all;
        hits.retain(|hit| self.is_candidate(hit));
        operator(&hits)
    }

    fn selected(&self) -> Result<Outcome> {
        self.with_all(|hits| Ok(Outcome::Selected(documents_of(hits))))
    }

    fn answer(&self, run: &ShardRun<'_>) -> Result<Outcome> {
        let is_aggregate = run.request().aggregate && !run.fragment.selects_documents;
        match (&self.search.goal, &run.fragment.plan.reduction) {
            (Goal::Statistics, _) if is_aggregate => {
                let mut statistics = self.positions.statistics(&self.bound.words);
                self.stored.iter().for_each(|stored| statistics.merge(&stored.statistics));
                Ok(Outcome::Answered(vec![Atomic::string(statistics.to_string())]))
            }
            (Goal::Count, _) if is_aggregate => {
                let stored = self.stored.as_ref().map_or(Ok(0), StoredMatches::count)?;
                Ok(Outcome::Answered(vec![Atomic::count(stored + in_document_order(self.in_memory()).len())]))
            }
            (Goal::Statistics | Goal::Count, _) => Ok(Outcome::Declined),
            _ if run.fragment.selects_documents => self.selected(),
            (Goal::Hits(query), _) if is_aggregate => self.with_all(|hits| aggregate(run, query, hits)),
            (Goal::Hits(query), Reduction::None) => self.with_all(|hits| stream(run, query, hits, u64::MAX)),
            (Goal::Hits(query), Reduction::Stop(items)) => self.with_all(|hits| stream(run, query, hits, *items)),
            (Goal::Ranked { tuples, .. }, Reduction::First(items, _)) => self.rank(run, tuples, *items),
            _ => self.selected(),
        }
    }

    fn rank(&self, run: &ShardRun<'_>, query: &DocumentQuery, items_max: u64) -> Result<Outcome> {
        // One more shows whether the last one is tied.
        let mut wanted = usize::try_from(items_max).unwrap_or(usize::MAX).saturating_add(1);
        loop {
            let Hits { all, certain } = self.best(wanted)?;
            let mut ranked: Vec<usize> = (0..all.len()).collect();
            ranked.sort_by(|one, other| all[*other].score.total_cmp(&all[*one].score));
            ranked.truncate(certain.unwrap_or(usize::MAX));
            ranked.retain(|hit| self.is_candidate(&all[*hit]));
            let Some(Winners { mut found, is_exhausted }) = best(run, query, &all, &ranked, items_max)? else {
                return self.selected();
            };
            if !is_exhausted || certain.is_none() {
                // The coordinator keeps document order among equal keys.
                found.sort_by_key(|winner| winner.hit);
                let mut writer = Writer::new(run);
                found.iter().try_for_each(|winner| writer.add_results(&winner.tree, &winner.tuples))?;
                return writer.flush().map(|()| Outcome::Answered(Vec::new()));
            }
            if wanted > LISTED_HITS_MAX {
                return Ok(Outcome::Declined);
            }
            wanted *= RANKED_HITS_GROWTH_FACTOR;
        }
    }
}

pub(crate) fn over_positions(
    run: &ShardRun<'_>,
    lookup: &PositionsLookup<'_>,
    positions: &WordPositions,
    candidates: &Candidates,
) -> Result<Outcome> {
    Words { search: lookup.search, bound: lookup.bound, stored: None, positions, candidates }.answer(run)
}

/// The most hits that are faster to read than to leave to the columns. `None` if those can neither evaluate nor rule out any.
fn read_hits_max(run: &ShardRun<'_>) -> Result<Option<usize>> {
    let is_translated = run.fragment.plan.columnar.as_ref().is_some_and(|plan| plan.obstacle.is_none());
    let small_documents = match is_reduced(run) && is_translated {
        true => Some(SEARCHED_DOCUMENTS_MIN),
        false => {
            run.fragment.conditions.iter().any(Condition::is_of_node_values).then(|| scaled(SELECTED_DOCUMENTS_MIN))
        }
    };
    small_documents.map(|documents| columns::in_own_documents(run, documents)).transpose()
}

pub(crate) fn over_text_index(
    run: &ShardRun<'_>,
    wanted: &IndexedSearch<'_>,
    candidates: &Candidates,
    joined: &JoinedContainers,
) -> Result<Outcome> {
    let IndexedSearch { search, bound, .. } = *wanted;
    let view = run.reader.view()?;
    let Some(mut index) = SegmentSet::of_index(run, &view, wanted.index)? else { return Ok(Outcome::Declined) };
    let inexact = index.inexact().map_err(failed)?;
    // These documents are large. Scores need all of them, but other searches only those that have their terms.
    if !inexact.is_empty() && matches!(search.goal, Goal::Count | Goal::Hits(_)) {
        return Ok(Outcome::Declined);
    }
    index.stale.extend(inexact);
    let stored = StoredMatches::find(run, &index, wanted)?;
    if matches!(search.goal, Goal::Hits(_) | Goal::Ranked { .. })
        && stored.fields() > 0
        && read_hits_max(run)?.is_some_and(|most| stored.fields() > most)
    {
        run.reader.caches.columns.record_demand(run.reader.replica.shard, run.reader.container, Instant::now());
        match over_columns(run, Some(&stored), joined)? {
            Outcome::Declined => {}
            outcome => return Ok(outcome),
        }
    }
    let stale = Vec::from_iter(index.stale.iter().cloned());
    let Some(positions) = word_positions::of_named(run, search, bound, &stale)? else { return Ok(Outcome::Declined) };
    Words { search, bound, stored: Some(stored), positions: &positions, candidates }.answer(run)
}

fn documents_of(hits: &[Hit<'_>]) -> Vec<DocumentName> {
    hits.chunk_by(|one, other| one.document == other.document).map(|hits| (*hits[0].document).clone()).collect()
}

/// Calls `visit` with the tree of each of the documents in turn, until it returns false.
fn each_tree(
    run: &ShardRun<'_>,
    names: &[DocumentName],
    mut visit: impl FnMut(&DocumentName, Arc<Tree>) -> Result<bool>,
) -> Result<()> {
    let visited = run.reader.for_each(Selection::Named(names), |document| {
        run.examine(document)?;
        visit(document.name, document.tree(&run.request().container_name, document.open()?)?)
    });
    visited.map(drop)
}

/// Calls `visit` with the results for the hits of each document, until it returns false.
fn each_result(
    run: &ShardRun<'_>,
    query: &DocumentQuery,
    hits: &[Hit<'_>],
    mut visit: impl FnMut(&Tree, Sequence) -> Result<bool>,
) -> Result<()> {
    let names = documents_of(hits);
    run.summary.borrow_mut().expected_documents = Some(names.len() as u64);
    if names.len() > scaled(SELECTED_DOCUMENTS_MIN) {
        run.task.recruit();
    }
    let mut runner = query.runner(&run.context(&[]));
    each_tree(run, &names, |name, tree| {
        let from_here = &hits[hits.partition_point(|hit| *hit.document < *name)..];
        let rows: Vec<u32> = from_here.iter().take_while(|hit| *hit.document == *name).map(|hit| hit.row).collect();
        visit(&tree, runner.run(Sequence::nodes(&tree, &rows)).map_err(query_error)?)
    })
}

fn aggregate(run: &ShardRun<'_>, query: &DocumentQuery, hits: &[Hit<'_>]) -> Result<Outcome> {
    let mut partial = Vec::new();
    each_result(run, query, hits, |_, results| {
        accumulate(run, &mut partial, &results)?;
        // One item decides `exists` and `empty`.
        Ok(!matches!(
            (run.fragment.plan.combine, &partial[..]),
            (Some(Combine::Any), [Atomic::Boolean(true)]) | (Some(Combine::All), [Atomic::Boolean(false)])
        ))
    })?;
    Ok(Outcome::Answered(partial))
}

fn stream(run: &ShardRun<'_>, query: &DocumentQuery, hits: &[Hit<'_>], items_max: u64) -> Result<Outcome> {
    let mut writer = Writer::new(run);
    each_result(run, query, hits, |tree, results| {
        if !results.is_empty() {
            writer.add_results(tree, &results)?;
        }
        Ok(run.summary.borrow().items < items_max)
    })?;
    writer.flush().map(|()| Outcome::Answered(Vec::new()))
}

struct Winner {
    /// An index into the hits.
    hit: usize,
    tree: Arc<Tree>,
    tuples: Sequence,
}

struct Winners {
    found: Vec<Winner>,
    /// The hits have run out, so a further one might have won too.
    is_exhausted: bool,
}

/// Evaluates the `ranked` hits from the best one down until `items_max` items are certain. `None`: that takes too much memory.
fn best(
    run: &ShardRun<'_>,
    query: &DocumentQuery,
    hits: &[Hit<'_>],
    ranked: &[usize],
    items_max: u64,
) -> Result<Option<Winners>> {
    let sort_keys = run.request().sort_keys;
    let mut runner = query.runner(&run.context(&[]));
    let mut winners: Vec<Winner> = Vec::new();
    let mut items = 0;
    let mut bytes = 0;
    let mut rest = ranked;
    while let Some(next) = rest.first() {
        // Further sort keys decide among equal scores.
        let is_tied = sort_keys > 1 && winners.last().is_some_and(|last| hits[last.hit].score == hits[*next].score);
        if items >= items_max && !is_tied {
            break;
        }
        // Most hits give one item, so this many are usually enough.
        let wanted = items_max.saturating_sub(items).clamp(1, rest.len() as u64) as usize;
        let batch = rest.split_off(..wanted).unwrap_or_default();
        let names: Vec<DocumentName> = batch.iter().map(|index| (*hits[*index].document).clone()).collect();
        let mut unread = batch.iter().copied();
        each_tree(run, &names, |name, tree| {
            let Some(index) = unread.find(|index| *hits[*index].document == *name) else { return Ok(false) };
            let subject = Item::Node(Node { tree: tree.clone(), pre: hits[index].row });
            let input = Sequence::from(vec![subject, Item::Atomic(Atomic::Double(hits[index].score))]);
            let tuples = runner.run(input).map_err(query_error)?;
            for result in tuples.iter() {
                items += tuple(&result, sort_keys)?.1.len() as u64;
                bytes += tree.bytes() as u64 + size::of_item(&result);
            }
            winners.extend((!tuples.is_empty()).then_some(Winner { hit: index, tree, tuples }));
            Ok(bytes < FIRST_BYTES_KEPT_MAX)
        })?;
        if bytes >= FIRST_BYTES_KEPT_MAX {
            return Ok(None);
        }
    }
    Ok(Some(Winners { found: winners, is_exhausted: rest.is_empty() }))
}
