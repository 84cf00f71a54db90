//! Runs a fragment with a full-text search over the positions of words.
//!
//! ```text
//!  statistics, count    the positions give the result
//!  the best N           the positions give the scores; the rest of the fragment runs over the best hits
//!  anything else        the rest of the fragment runs over all hits
//! ```

use super::aggregate::accumulate;
use super::projected::Outcome;
use super::writer::Writer;
use crate::access::candidates::Candidates;
use crate::access::word_positions::PositionsLookup;
use crate::cache::word_positions::{Hit, WordPositions};
use crate::error::{Result, query_error};
use crate::limits::{FIRST_BYTES_KEPT_MAX, SELECTED_DOCUMENTS_MIN};
use crate::replica::reader::Selection;
use crate::shard_run::ShardRun;
use crate::tuples::tuple;
use phoenixmldb_types::DocumentName;
use phoenixmldb_xdm::{Atomic, Item, Node, Sequence, Tree, size};
use phoenixmldb_xquery::distribute::text_search::Goal;
use phoenixmldb_xquery::distribute::{DocumentQuery, Reduction};
use std::sync::Arc;

pub(crate) fn over_positions(
    run: &ShardRun<'_>,
    lookup: &PositionsLookup<'_>,
    positions: &WordPositions,
    candidates: &Candidates,
) -> Result<Outcome> {
    let PositionsLookup { search, bound, .. } = *lookup;
    let is_aggregate = run.request().aggregate && !run.fragment.selects_documents;
    let score = |counts: &[usize], length: usize| match (&search.goal, &bound.bm25) {
        (Goal::Ranked { is_normalized: true, .. }, Some(bm25)) => bm25.relevance(counts, length),
        (_, Some(bm25)) => bm25.score(counts, length),
        (_, None) => 0.0,
    };
    let hits = || {
        let mut hits = positions.hits(&bound.words, search.subject, &score);
        hits.retain(|hit| candidates.names.as_ref().is_none_or(|names| names.contains(hit.document)));
        hits
    };
    match (&search.goal, &run.fragment.plan.reduction) {
        (Goal::Statistics, _) if is_aggregate => {
            Ok(Outcome::Answered(vec![Atomic::string(positions.statistics(&bound.words).to_string())]))
        }
        (Goal::Count, _) if is_aggregate => Ok(Outcome::Answered(vec![Atomic::count(hits().len())])),
        (Goal::Statistics | Goal::Count, _) => Ok(Outcome::Declined),
        _ if run.fragment.selects_documents => Ok(Outcome::Selected(documents_of(&hits()))),
        (Goal::Hits(query), _) if is_aggregate => aggregate(run, query, &hits()),
        (Goal::Hits(query), Reduction::None) => stream(run, query, &hits(), u64::MAX),
        (Goal::Hits(query), Reduction::Stop(items)) => stream(run, query, &hits(), *items),
        (Goal::Ranked { tuples, .. }, Reduction::First(items, _)) => best(run, tuples, &hits(), *items),
        _ => Ok(Outcome::Selected(documents_of(&hits()))),
    }
}

fn documents_of(hits: &[Hit<'_>]) -> Vec<DocumentName> {
    hits.chunk_by(|one, other| one.document == other.document).map(|hits| hits[0].document.clone()).collect()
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
    if names.len() > SELECTED_DOCUMENTS_MIN {
        run.task.turn.recruit();
    }
    let mut runner = query.runner(&run.context(&[]));
    each_tree(run, &names, |name, tree| {
        let from_here = &hits[hits.partition_point(|hit| hit.document < name)..];
        let rows: Vec<u32> = from_here.iter().take_while(|hit| hit.document == name).map(|hit| hit.row).collect();
        visit(&tree, runner.run(Sequence::nodes(&tree, &rows)).map_err(query_error)?)
    })
}

fn aggregate(run: &ShardRun<'_>, query: &DocumentQuery, hits: &[Hit<'_>]) -> Result<Outcome> {
    let mut partial = Vec::new();
    each_result(run, query, hits, |_, results| accumulate(run, &mut partial, &results).map(|()| true))?;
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

/// Evaluates the hits from the best one down until `items_max` items are certain, and sends their tuples in document
/// order, which the coordinator keeps among equal keys.
fn best(run: &ShardRun<'_>, query: &DocumentQuery, hits: &[Hit<'_>], items_max: u64) -> Result<Outcome> {
    let sort_keys = run.request().sort_keys;
    let mut ranked: Vec<usize> = (0..hits.len()).collect();
    ranked.sort_by(|one, other| hits[*other].score.total_cmp(&hits[*one].score));
    let mut runner = query.runner(&run.context(&[]));
    let mut winners: Vec<Winner> = Vec::new();
    let mut items = 0;
    let mut bytes = 0;
    let mut rest = &ranked[..];
    while let Some(next) = rest.first() {
        // Further sort keys decide among equal scores.
        let is_tied = sort_keys > 1 && winners.last().is_some_and(|last| hits[last.hit].score == hits[*next].score);
        if items >= items_max && !is_tied {
            break;
        }
        // Most hits give one item, so this many are usually enough.
        let wanted = items_max.saturating_sub(items).clamp(1, rest.len() as u64) as usize;
        let batch = rest.split_off(..wanted).unwrap_or_default();
        let names: Vec<DocumentName> = batch.iter().map(|index| hits[*index].document.clone()).collect();
        let mut unread = batch.iter().copied();
        each_tree(run, &names, |name, tree| {
            let Some(index) = unread.find(|index| hits[*index].document == name) else { return Ok(false) };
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
            return Ok(Outcome::Selected(documents_of(hits)));
        }
    }
    winners.sort_by_key(|winner| winner.hit);
    let mut writer = Writer::new(run);
    winners.iter().try_for_each(|winner| writer.add_results(&winner.tree, &winner.tuples))?;
    writer.flush().map(|()| Outcome::Answered(Vec::new()))
}
