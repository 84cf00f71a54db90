//! Runs a fragment on one shard: surveys what the shard has, chooses the access path, and feeds the operator.

use crate::access::cached_values::Unchecked;
use crate::access::index_order::{Chosen, Patience};
use crate::access::learner::Learner;
use crate::access::ordered_shards::OrderedShards;
use crate::access::scan::{Scan, Scanned};
use crate::access::{index_order, nearest, projection, word_positions};
use crate::cache::word_positions::PositionsEntry;
use crate::error::Result;
use crate::error::lacks_memory;
use crate::fragment::{Access, AccessObserver};
use crate::limits::SELECTED_DOCUMENTS_MIN;
use crate::operators::aggregate::{accumulate, aggregate, distinct, partial_groups};
use crate::operators::columnar::over_columns;
use crate::operators::join::JoinedContainers;
use crate::operators::projected::{Outcome, Reducer};
use crate::operators::searched::{over_positions, over_text_index};
use crate::operators::select::select;
use crate::operators::stream::stream;
use crate::operators::structure::send_structure;
use crate::operators::top_n::{TopN, top_n};
use crate::plan::{AccessPath, Blocks, Postings, ProjectionState, Words};
use crate::scale::scaled;
use crate::shard_run::ShardRun;
use crate::survey::Survey;
use phoenixmldb_protocol::transport::{Output, PathCost};
use phoenixmldb_types::DocumentName;
use phoenixmldb_xdm::{Atomic, Sequence};
use phoenixmldb_xquery::distribute::{Needs, Reduction, Runner};
use tokio::time::Instant;

/// Sends the results, fills in the run's summary, and returns the values of an aggregate.
pub(crate) fn execute(
    run: &ShardRun<'_>,
    joined: &JoinedContainers,
    ordered: &OrderedShards,
    observer: Option<&dyn AccessObserver>,
) -> Result<Vec<Atomic>> {
    if run.request().output == Output::Structure {
        return send_structure(run).map(|()| Vec::new());
    }
    let mut declined = Vec::new();
    loop {
        run.task.checkpoint()?;
        let survey = Survey::of(run, &declined)?;
        let path = survey.bids.lowest().path;
        if !matches!(path, AccessPath::Postings(Postings::InOrder) | AccessPath::Vectors) {
            ordered.withdraw(run.reader);
        }
        run.summary.borrow_mut().found_by = survey.describe(run, path);
        if run.is_estimate() {
            estimate(run, &survey)?;
            // Only running them tells whether columns decline.
            if path != AccessPath::Columns {
                return Ok(Vec::new());
            }
        }
        if let Some(observer) = observer.filter(|_| declined.is_empty() && !run.is_estimate()) {
            report(run, path, &survey, observer)?;
        }
        if matches!(path, AccessPath::Columns | AccessPath::Blocks(_)) {
            run.reader.caches.columns.record_demand(run.reader.replica.shard, run.reader.container, Instant::now());
        }
        match follow(run, path, survey, joined, ordered)? {
            Outcome::Answered(values) => return Ok(values),
            Outcome::Selected(names) => {
                run.summary.borrow_mut().expected_documents = Some(names.len() as u64);
                if run.is_estimate() {
                    return Ok(Vec::new());
                }
                if names.is_empty() {
                    return joined.check_placement(run).map(|()| Vec::new());
                }
                return evaluate(run, Scanned::named(names), joined);
            }
            Outcome::Declined => declined.push(path),
        }
    }
}

fn estimate(run: &ShardRun<'_>, survey: &Survey<'_>) -> Result<()> {
    let (all, _) = run.reader.count()?;
    let mut summary = run.summary.borrow_mut();
    let chosen = survey.bids.lowest();
    if matches!(
        chosen.path,
        AccessPath::Postings(Postings::InOrder) | AccessPath::Vectors | AccessPath::Words(Words::Terms)
    ) {
        summary.expected_documents = Some(all.min(chosen.cost.0));
    } else if chosen.path != AccessPath::Columns {
        summary.expected_documents = Some(survey.candidates.count().map_or(all, |named| all.min(named as u64)));
    }
    let name = |path| match path {
        AccessPath::Postings(Postings::InOrder) => format!("{} in order", survey.describe(run, path)),
        _ => survey.describe(run, path),
    };
    let costs = survey.bids.all().map(|bid| PathCost { path: name(bid.path), documents: all.min(bid.cost.0) });
    summary.costs = costs.collect();
    // A projection that is not cached is called a scan too.
    summary.costs.dedup_by(|next, first| next.path == first.path);
    Ok(())
}

fn report(run: &ShardRun<'_>, path: AccessPath, survey: &Survey<'_>, observer: &dyn AccessObserver) -> Result<()> {
    // The scan of a folder says nothing about what an index would save in the whole container.
    if run.reader.has_folder() && path != AccessPath::Postings(Postings::All) {
        return Ok(());
    }
    let conditions = &run.fragment.conditions[..];
    let mut indexes =
        match run.fragment.ordering_index.as_ref().filter(|_| path == AccessPath::Postings(Postings::InOrder)) {
            Some(ordering) => vec![ordering.key],
            None => survey.candidates.indexes.clone(),
        };
    indexes.extend(survey.indexed.iter().map(|search| search.index.key));
    if path == AccessPath::Columns {
        // They serve other values of the same conditions, and must not be dropped as unused.
        indexes.extend(run.fragment.index_conditions.iter().map(|condition| condition.index.key));
    }
    if !conditions.is_empty() || !indexes.is_empty() {
        let (shard, container) = run.reader.place();
        observer.observe(&Access {
            shard,
            container,
            conditions,
            indexes: &indexes,
            candidates: survey.candidates.count().map(|count| count as u64),
        });
    }
    Ok(())
}

fn follow<'a>(
    run: &ShardRun<'a>,
    path: AccessPath,
    survey: Survey<'a>,
    joined: &JoinedContainers,
    ordered: &OrderedShards,
) -> Result<Outcome> {
    let Survey { bids, candidates, projection, positions, indexed, unchecked, nearest, suggested } = survey;
    Ok(match path {
        AccessPath::Names => match run.fragment.plan.needs {
            Needs::Number(counting) if run.request().aggregate => {
                let (documents, _) = run.reader.count()?;
                run.summary.borrow_mut().documents = documents;
                Outcome::Answered((documents > 0).then(|| counting.of(documents)).into_iter().collect())
            }
            _ => Outcome::Answered(evaluate(run, Scanned::default(), joined)?),
        },
        AccessPath::Columns => over_columns(run, None, joined)?,
        AccessPath::Blocks(Blocks::Projected) => {
            let Some(projected) = run.fragment.projected() else { return Ok(Outcome::Declined) };
            run.task.recruit();

            // Learning takes the documents, which the cache spares.
            let learns = projection.state != ProjectionState::Cached && !unchecked.is_cache_full;
            let learner = if learns { Learner::new(run, &unchecked.conditions) } else { Learner::default() };
            let mut reducer = Reducer::new(run, &joined.sides(run)?.containers);
            match projection::of_all(run, &projected.parts, projection, learner, &mut |piece| reducer.add(piece)) {
                // The candidates may not include the large document for which memory is lacking.
                Err(error) if lacks_memory(&error) && candidates.names.is_some() && !reducer.has_sent() => {
                    Outcome::Declined
                }
                read => read.and_then(|()| reducer.finish())?,
            }
        }
        AccessPath::Postings(Postings::All) => {
            let names = Vec::from_iter(candidates.names.into_iter().flatten());
            if names.len() > scaled(SELECTED_DOCUMENTS_MIN)
                && projection.state != ProjectionState::Unusable
                && !run.is_large()?
            {
                projection::postpone(run, &projection, names.len());
            }
            over_candidates(run, names, joined)?
        }
        AccessPath::Words(Words::Cached) => {
            let Some(lookup) = positions else { return Ok(Outcome::Declined) };
            let entry = word_positions::current(run, &lookup)?;
            match &*entry {
                PositionsEntry::Complete(positions) => over_positions(run, &lookup, positions, &candidates)?,
                PositionsEntry::TooLarge => Outcome::Declined,
            }
        }
        AccessPath::Words(Words::Indexed) => match indexed {
            Some(search) => over_text_index(run, &search, &candidates, joined)?,
            None => Outcome::Declined,
        },
        AccessPath::Words(Words::Terms) => {
            let Some(words) = suggested else { return Ok(Outcome::Declined) };
            let Some((counts, others)) = words.count(run)? else { return Ok(Outcome::Declined) };
            let mut partial =
                if others.is_empty() { Vec::new() } else { evaluate(run, Scanned::named(others), joined)? };
            accumulate(run, &mut partial, &Sequence::string(counts.to_string()))?;
            Outcome::Answered(partial)
        }
        AccessPath::Vectors => {
            let Some(wanted) = nearest else { return Ok(Outcome::Declined) };
            let chosen = ordered.choose(run, &|readers, _| nearest::walk(run, readers, wanted))?;
            chosen.map_or(Ok(Outcome::Declined), |chosen| over_chosen(run, chosen, joined))?
        }
        AccessPath::Postings(Postings::InOrder) => {
            let patience =
                if bids.cost_of(AccessPath::Columns).is_some() { Patience::BesideColumns } else { Patience::Full };
            let chosen = ordered.choose(run, &|readers, ranked| index_order::walk(run, readers, patience, ranked))?;
            chosen.map_or(Ok(Outcome::Declined), |chosen| over_chosen(run, chosen, joined))?
        }
        AccessPath::Blocks(Blocks::Whole) => {
            run.task.recruit();
            let Unchecked { conditions, is_cache_full, prefix } = unchecked;
            let learner = if is_cache_full { Learner::filter(&conditions) } else { Learner::new(run, &conditions) };
            Outcome::Answered(evaluate(run, Scanned { prefix, learner, ..Scanned::default() }, joined)?)
        }
    })
}

fn over_chosen(run: &ShardRun<'_>, chosen: Chosen, joined: &JoinedContainers) -> Result<Outcome> {
    let Chosen { names, opened, documents, bytes } = chosen;
    {
        let mut summary = run.summary.borrow_mut();
        summary.documents += documents;
        summary.bytes += bytes;
        summary.expected_documents = Some(names.len() as u64);
    }
    let names = Vec::from_iter(names);
    if opened.is_empty() || names.len() - opened.len() > scaled(SELECTED_DOCUMENTS_MIN) {
        return over_candidates(run, names, joined);
    }
    evaluate(run, Scanned { opened, ..Scanned::named(names) }, joined).map(Outcome::Answered)
}

/// Runs the fragment over the parts of many candidates at a time, unless they are few or their trees stay cached.
fn over_candidates(run: &ShardRun<'_>, names: Vec<DocumentName>, joined: &JoinedContainers) -> Result<Outcome> {
    if names.len() <= scaled(SELECTED_DOCUMENTS_MIN) {
        return Ok(Outcome::Selected(names));
    }
    run.task.recruit();
    let Some(projected) = run.fragment.projected() else { return Ok(Outcome::Selected(names)) };
    if !run.is_large()? {
        return Ok(Outcome::Selected(names));
    }
    run.summary.borrow_mut().expected_documents = Some(names.len() as u64);
    let mut reducer = Reducer::new(run, &joined.sides(run)?.containers);
    projection::of_named(run, &projected.parts, &names, &mut |piece| reducer.add(piece))?;
    Ok(match reducer.finish()? {
        Outcome::Declined => Outcome::Selected(names),
        outcome => outcome,
    })
}

/// Evaluates the fragment over the trees of documents.
pub(crate) fn evaluate<'a>(
    run: &'a ShardRun<'a>,
    documents: Scanned<'a>,
    joined: &JoinedContainers,
) -> Result<Vec<Atomic>> {
    let sides = joined.sides(run)?;
    // Each shard has its own sides of a join.
    let short = run.short().filter(|_| sides.containers.is_empty());
    let kept = short.and_then(|short| short.runner.take());
    let mut runner = kept.unwrap_or_else(|| run.fragment.plan.query.runner(&run.context(&sides.containers)));
    let values = operate(Scan { run, documents, joined_trees: sides.own_trees }, &mut runner)?;
    if let Some(short) = short {
        short.runner.set(Some(runner));
    }
    Ok(values)
}

fn operate(scan: Scan<'_>, runner: &mut Runner) -> Result<Vec<Atomic>> {
    let run = scan.run;
    match &run.fragment.plan.reduction {
        _ if run.fragment.selects_documents => select(scan, runner)?,
        _ if run.request().aggregate => return aggregate(scan, runner),
        Reduction::None => stream(scan, runner, u64::MAX)?,
        Reduction::Stop(items) => stream(scan, runner, *items)?,
        Reduction::Merge => partial_groups(scan, runner)?,
        Reduction::Distinct => distinct(scan, runner)?,
        Reduction::First(items, sorting) => {
            top_n(scan, runner, TopN { items: *items, sorting, current: run.request().current })?;
        }
    }
    Ok(Vec::new())
}
