//! Runs a fragment over a projection instead of one document after the other.
//!
//! ```text
//!  avg, count, group by …   the projection gives the result
//!  distinct-values          the projection gives each value with its first document
//!  order by, the first N    the projection gives the keys; for items, the fragment then runs over their documents
//! ```

use super::aggregate::accumulate;
use super::top_n::TopN;
use super::writer::{Writer, truncated};
use crate::access::index_order::by_projection_order;
use crate::cache::projection::{Projection, Segment};
use crate::error::{Result, failed};
use crate::shard_run::ShardRun;
use crate::tuples::{last_member, run_over, tuple};
use phoenixmldb_coordinator::transport::{Output, TransportError};
use phoenixmldb_types::DocumentName;
use phoenixmldb_xdm::item::atomize_node;
use phoenixmldb_xdm::json_values::JsonValue;
use phoenixmldb_xdm::{Atomic, Node, Sequence};
use phoenixmldb_xquery::distribute::projection::{Projected, Run};
use phoenixmldb_xquery::distribute::{Kinds, Reduction, Runner, SortKeys};
use std::collections::HashSet;
use std::sync::Arc;

/// What an access path has achieved.
pub(crate) enum Outcome {
    /// The results have been sent, except for these values of an aggregate.
    Answered(Vec<Atomic>),
    /// The fragment has to run over these documents, in name order.
    Selected(Vec<DocumentName>),
    /// Another access path has to be chosen. Nothing has been sent.
    Declined,
}

/// A tuple whose items are not needed.
struct Row<'p> {
    document: &'p str,
    keys: SortKeys,
    items: u64,
}

/// Declines after a query error, so that the fragment runs over the documents and the message names the one to blame.
pub(crate) fn over_projection(
    run: &ShardRun<'_>,
    projected: &Projected,
    projection: &Projection,
    joined: &[Sequence],
) -> Result<Outcome> {
    let query = match &projected.run {
        Run::Fragment => &run.fragment.plan.query,
        Run::Nodes(query) | Run::Tuples(query) => query,
    };
    let context = run.context(joined);
    let mut runner = query.runner(&context);
    let narrowed = by_projection_order(run, projection, &projected.parts, &mut runner)?;
    match evaluate(run, narrowed.as_ref().unwrap_or(projection), &mut runner) {
        Err(TransportError::Query { .. }) => run.task.checkpoint().map(|()| Outcome::Declined),
        outcome => outcome,
    }
}

fn evaluate(run: &ShardRun<'_>, projection: &Projection, runner: &mut Runner) -> Result<Outcome> {
    let request = run.request();
    let segments = projection.segments.iter().map(|segment| {
        run.task.checkpoint()?;
        Ok((&**segment, run_over(runner, &segment.tree)?))
    });
    let rows = match &run.fragment.plan.reduction {
        Reduction::Merge => partial_groups(segments, request.sort_keys)?,
        Reduction::Distinct => distinct(segments)?,
        Reduction::First(items, sorting) => {
            let wanted = TopN { items: *items, sorting, current: request.current };
            let Some(rows) = top_n(segments, request.sort_keys, wanted)? else { return Ok(Outcome::Declined) };
            if request.output != Output::Keys {
                let names = rows.chunk_by(|one, other| one.document == other.document);
                let names = names.map(|rows| DocumentName::parse(rows[0].document).map_err(failed));
                return names.collect::<Result<_>>().map(Outcome::Selected);
            }
            rows
        }
        Reduction::None | Reduction::Stop(_) => {
            let mut partial = Vec::new();
            for segment in segments {
                accumulate(run, &mut partial, &segment?.1)?;
            }
            return Ok(Outcome::Answered(partial));
        }
    };
    let mut writer = Writer::new(run);
    rows.into_iter().try_for_each(|row| writer.add_keys(row.document, row.keys, row.items))?;
    writer.flush().map(|()| Outcome::Answered(Vec::new()))
}

/// Each segment with the results of the query over it.
trait Segments<'p>: Iterator<Item = Result<(&'p Segment, Sequence)>> {}

impl<'p, I: Iterator<Item = Result<(&'p Segment, Sequence)>>> Segments<'p> for I {}

fn partial_groups<'p>(segments: impl Segments<'p>, sort_keys: usize) -> Result<Vec<Row<'p>>> {
    let mut rows = Vec::new();
    for segment in segments {
        let (segment, results) = segment?;
        for result in results.iter() {
            let node = last_member(&result).filter(|node| Arc::ptr_eq(&node.tree, &segment.tree));
            let document = segment.document_of(node.map_or(1, |node| node.pre));
            rows.push(Row { document, keys: tuple(&result, sort_keys)?.0, items: 1 });
        }
    }
    Ok(rows)
}

fn distinct<'p>(segments: impl Segments<'p>) -> Result<Vec<Row<'p>>> {
    let mut seen: HashSet<(&'p str, Option<JsonValue>)> = HashSet::new();
    let mut rows = Vec::new();
    for segment in segments {
        let (segment, nodes) = segment?;
        let add = |row: u32| {
            if seen.insert((segment.tree.string_value(row), segment.tree.json_value(row)))
                && let Some(value) = atomize_node(&Node { tree: segment.tree.clone(), pre: row })
            {
                rows.push(Row { document: segment.document_of(row), keys: vec![vec![value]], items: 1 });
            }
        };
        match &nodes {
            Sequence::Nodes(_, pres) => pres.iter().copied().for_each(add),
            nodes => nodes.iter().filter_map(|item| item.as_node().map(|node| node.pre)).for_each(add),
        }
    }
    Ok(rows)
}

/// The tuples with the first items, in the order of their documents. `None` if the projection cannot tell.
fn top_n<'p>(segments: impl Segments<'p>, sort_keys: usize, wanted: TopN<'_>) -> Result<Option<Vec<Row<'p>>>> {
    let mut kinds = Kinds::default();
    let mut rows: Vec<Row<'p>> = Vec::new();
    for segment in segments {
        let (segment, sorted) = segment?;
        let mut found = 0;
        for result in sorted.iter() {
            let (keys, items) = tuple(&result, sort_keys)?;
            kinds.add(&keys);
            if found < wanted.items && !items.is_empty() {
                // The loop variable can also be an atomic value or a constructed node, which identifies no document.
                let node = last_member(&result).filter(|node| Arc::ptr_eq(&node.tree, &segment.tree));
                let Some(node) = node else { return Ok(None) };
                let items = items.len() as u64;
                found += items;
                rows.push(Row { document: segment.document_of(node.pre), keys: truncated(keys), items });
            }
        }
    }
    // How keys of several kinds compare depends on all of them.
    if !kinds.are_uniform() {
        return Ok(None);
    }
    let keys = rows.iter().map(|row| row.keys.clone()).collect();
    let mut is_winner = wanted.winners(keys, |row| rows[row].items)?.into_iter();
    rows.retain(|_| is_winner.next() == Some(true));
    rows.sort_by_key(|row| row.document);
    Ok(Some(rows))
}
