//! Runs a fragment on one shard: surveys what the shard has, chooses the access path, and feeds the operator.

use crate::access::cached_values::Unchecked;
use crate::access::candidates::Candidates;
use crate::access::index_order::{Chosen, Patience};
use crate::access::learner::Learner;
use crate::access::ordered_shards::OrderedShards;
use crate::access::projection::{self, ProjectionLookup};
use crate::access::scan::{Scan, Scanned};
use crate::access::text_matches::IndexedSearch;
use crate::access::word_positions::{self, PositionsLookup};
use crate::access::{cached_values, columns, index_lookup, index_order};
use crate::cache::word_positions::PositionsEntry;
use crate::error::Result;
use crate::error::lacks_memory;
use crate::fragment::{Access, AccessObserver, IndexCondition};
use crate::limits::{POSTINGS_READ_MAX, PROJECTED_PART_MIN, SELECTED_DOCUMENTS_MIN};
use crate::operators::aggregate::{aggregate, distinct, partial_groups};
use crate::operators::columnar::over_columns;
use crate::operators::join::JoinedContainers;
use crate::operators::projected::{Outcome, Reducer};
use crate::operators::searched::{over_positions, over_text_index};
use crate::operators::select::select;
use crate::operators::stream::stream;
use crate::operators::top_n::{TopN, top_n};
use crate::plan::{AccessPath, ProjectionState, Situation, choose};
use crate::scale::scaled;
use crate::shard_run::ShardRun;
use phoenixmldb_types::{DeclaredIndex, DocumentName};
use phoenixmldb_xdm::Atomic;
use phoenixmldb_xquery::distribute::index_predicates::Condition;
use phoenixmldb_xquery::distribute::typed_values::ComparedAs;
use phoenixmldb_xquery::distribute::value_order::{ValueOrder, WantedValues};
use phoenixmldb_xquery::distribute::{Needs, Reduction};
use tokio::time::Instant;

/// What a shard has for a fragment.
#[derive(Default)]
struct Survey<'a> {
    situation: Situation,
    candidates: Candidates,
    projection: ProjectionLookup,
    positions: Option<PositionsLookup<'a>>,
    indexed: Option<IndexedSearch<'a>>,
    unchecked: Unchecked<'a>,
}

/// Sends the results, fills in the run's summary, and returns the values of an aggregate.
pub(crate) fn execute(
    run: &ShardRun<'_>,
    joined: &JoinedContainers,
    ordered: &OrderedShards,
    observer: Option<&dyn AccessObserver>,
) -> Result<Vec<Atomic>> {
    let mut declined = Vec::new();
    loop {
        run.task.checkpoint()?;
        let survey = survey(run, &declined)?;
        let path = choose(&survey.situation);
        if path != AccessPath::IndexOrder {
            ordered.withdraw(run.reader);
        }
        run.summary.borrow_mut().found_by = describe(run, path, &survey);
        // Only running them tells whether columns decline.
        if run.is_estimate() && path != AccessPath::Columns {
            return estimate(run, &survey.situation).map(|()| Vec::new());
        }
        if let Some(observer) = observer.filter(|_| declined.is_empty() && !run.is_estimate()) {
            report(run, path, &survey, observer)?;
        }
        if matches!(path, AccessPath::Columns | AccessPath::Projection | AccessPath::FullScan) {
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

fn survey<'a>(run: &ShardRun<'a>, declined: &[AccessPath]) -> Result<Survey<'a>> {
    let mut survey = Survey::default();
    let Survey { situation, candidates, projection, positions, indexed, unchecked } = &mut survey;
    situation.ignores_content = run.ignores_content();
    if situation.ignores_content {
        return Ok(survey);
    }
    let view = run.reader.view()?;
    let mut conditions: Vec<&IndexCondition> = run.fragment.index_conditions.iter().collect();
    // An estimate wants the number of candidates.
    if !declined.contains(&AccessPath::TextIndex) && !run.is_estimate() {
        *indexed = IndexedSearch::look_up(run);
    }
    if let Some(IndexedSearch { index, .. }) = indexed {
        // Other conditions may be more selective than the search.
        conditions.retain(|condition| condition.index.key != index.key);
        index_lookup::narrow(run, &view, &conditions, POSTINGS_READ_MAX, candidates)?;
        situation.candidates = candidates.count().map(|count| count as u64);
        situation.has_text_index = true;
        return Ok(survey);
    }
    if !declined.contains(&AccessPath::WordPositions) {
        *positions = word_positions::look_up(run, &view)?;
        situation.has_positions = positions.is_some();
        if situation.has_positions && !run.is_estimate() && run.fragment.conditions.iter().all(is_of_words) {
            // The positions stand in for the text indexes, which must not be dropped as unused.
            candidates.indexes = conditions.iter().map(|condition| condition.index.key).collect();
            return Ok(survey);
        }
    }
    situation.has_ordering_index = run.fragment.ordering_index.is_some() && !declined.contains(&AccessPath::IndexOrder);
    let is_page = run.fragment.value_order().is_some_and(is_shallow) && !run.is_estimate();
    if situation.has_ordering_index && is_page && run.fragment.ordered_group.is_some() {
        // The walk reads no document outside its group, so only the conditions on other indexes can do better.
        let ordering = run.fragment.ordering_index.as_ref().map(|index| index.key);
        conditions.retain(|condition| Some(condition.index.key) != ordering);
        index_lookup::narrow(run, &view, &conditions, scaled(SELECTED_DOCUMENTS_MIN), candidates)?;
        situation.candidates = candidates.count().map(|count| count as u64);
        return Ok(survey);
    }
    let wants_columns = run.fragment.plan.columnar.is_some()
        && !run.fragment.plan.selects_all
        && !situation.has_positions
        && !declined.contains(&AccessPath::Columns);
    situation.has_columns = wants_columns && columns::journal(run, &view)?.is_some();
    if situation.has_columns {
        situation.has_ordering_index &= run.fragment.value_order().is_some_and(is_shallow);
        conditions.retain(|condition| !situation.has_ordering_index || !index_order::follows_bounds(run, condition));
        if !conditions.is_empty() {
            let postings_max = columns::cost_in_documents(run, SELECTED_DOCUMENTS_MIN)?;
            index_lookup::narrow(run, &view, &conditions, postings_max, candidates)?;
        }
        situation.candidates = candidates.count().map(|count| count as u64);
        return Ok(survey);
    }
    if let Some(projected) = run.fragment.projected()
        && !declined.contains(&AccessPath::Projection)
        && (run.may_cache() || !run.fragment.plan.without_indexes && run.is_large()?)
    {
        *projection = projection::look_up(run, &view, &projected.parts)?;
    }
    situation.projection = projection.state;
    let is_repeated =
        !matches!(projection.state, ProjectionState::Unusable | ProjectionState::Missing { documents_read: 0 });
    if run.is_estimate() || is_repeated && !run.fragment.conditions.is_empty() {
        situation.documents = Some(if run.is_estimate() { view.count()?.0 } else { run.size()?.0 });
    }
    // More candidates than this would lose against the cached projection.
    let entries_max = match (projection.state, situation.documents) {
        (ProjectionState::Cached, Some(all)) if !run.is_estimate() => (all / PROJECTED_PART_MIN) as usize,
        _ => usize::MAX,
    };
    index_lookup::narrow(run, &view, &conditions, entries_max.min(POSTINGS_READ_MAX), candidates)?;
    *unchecked = cached_values::narrow(run, &view, entries_max, candidates)?;
    if candidates.count().is_some_and(|count| count > scaled(SELECTED_DOCUMENTS_MIN)) {
        situation.documents = situation.documents.or(Some(run.size()?.0));
        situation.is_large = run.is_large()?;
        situation.may_build = run.may_build()?;
    }
    situation.candidates = candidates.count().map(|count| count as u64);
    Ok(survey)
}

/// Whether the first few documents in the order of an index are likely to be enough.
fn is_shallow(order: &ValueOrder) -> bool {
    match order.wanted {
        WantedValues::First(items) => items <= SELECTED_DOCUMENTS_MIN as u64,
        WantedValues::Distinct => !order.is_filtered,
        WantedValues::Extreme => true,
    }
}

const fn is_of_words(condition: &Condition) -> bool {
    matches!(condition.compared_as, ComparedAs::Word | ComparedAs::Stem(_))
}

/// The access path as `--profile` shows it.
fn describe(run: &ShardRun<'_>, path: AccessPath, survey: &Survey<'_>) -> String {
    let named = |index: &DeclaredIndex| format!("the index {}", index.definition.name());
    match path {
        AccessPath::KeysOnly => "document names only".to_owned(),
        AccessPath::Columns => "columns".to_owned(),
        AccessPath::Projection if survey.projection.is_partial() => "partly cached projection".to_owned(),
        AccessPath::Projection if run.may_cache() => "cached projection".to_owned(),
        AccessPath::Lookup => survey.candidates.found_by(),
        AccessPath::TextIndex => survey.indexed.iter().map(|search| named(search.index)).collect(),
        AccessPath::IndexOrder => run.fragment.ordering_index.iter().map(named).collect(),
        AccessPath::FullScan | AccessPath::Projection if run.reader.has_folder() => "folder scan".to_owned(),
        AccessPath::FullScan if survey.unchecked.prefix.is_some() => "partly cached values".to_owned(),
        AccessPath::FullScan | AccessPath::Projection => "full scan".to_owned(),
        AccessPath::WordPositions => "cached word positions".to_owned(),
    }
}

fn estimate(run: &ShardRun<'_>, situation: &Situation) -> Result<()> {
    let all = situation.documents.map_or_else(|| run.reader.count().map(|(documents, _)| documents), Ok)?;
    let mut summary = run.summary.borrow_mut();

    summary.expected_documents = Some(situation.candidates.map_or(all, |named| named.min(all)));
    Ok(())
}

fn report(run: &ShardRun<'_>, path: AccessPath, survey: &Survey<'_>, observer: &dyn AccessObserver) -> Result<()> {
    // The scan of a folder says nothing about what an index would save in the whole container.
    if run.reader.has_folder() && path != AccessPath::Lookup {
        return Ok(());
    }
    let conditions = &run.fragment.conditions[..];
    let mut indexes = match run.fragment.ordering_index.as_ref().filter(|_| path == AccessPath::IndexOrder) {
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
            candidates: survey.situation.candidates,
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
    let Survey { situation, candidates, projection, positions, indexed, unchecked } = survey;
    Ok(match path {
        AccessPath::KeysOnly => match run.fragment.plan.needs {
            Needs::Number(counting) if run.request().aggregate => {
                let (documents, _) = run.reader.count()?;
                run.summary.borrow_mut().documents = documents;
                Outcome::Answered((documents > 0).then(|| counting.of(documents)).into_iter().collect())
            }
            _ => Outcome::Answered(evaluate(run, Scanned::default(), joined)?),
        },
        AccessPath::Columns => over_columns(run, joined)?,
        AccessPath::Projection => {
            let Some(projected) = run.fragment.projected() else { return Ok(Outcome::Declined) };
            run.task.turn.recruit();

            // Learning takes the documents, which the cache spares.
            let learns = situation.projection != ProjectionState::Cached && !unchecked.is_cache_full;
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
        AccessPath::Lookup => {
            let names = Vec::from_iter(candidates.names.into_iter().flatten());
            if names.len() > scaled(SELECTED_DOCUMENTS_MIN) && !situation.is_large {
                projection::postpone(run, &projection, names.len());
            }
            over_candidates(run, names, joined)?
        }
        AccessPath::WordPositions => {
            let Some(lookup) = positions else { return Ok(Outcome::Declined) };
            let entry = word_positions::current(run, &lookup)?;
            match &*entry {
                PositionsEntry::Complete(positions) => over_positions(run, &lookup, positions, &candidates)?,
                PositionsEntry::TooLarge => Outcome::Declined,
            }
        }
        AccessPath::TextIndex => match indexed {
            Some(search) => over_text_index(run, &search, &candidates, joined)?,
            None => Outcome::Declined,
        },
        AccessPath::IndexOrder => {
            let patience = if situation.has_columns { Patience::BesideColumns } else { Patience::Full };
            match ordered.choose(run, patience)? {
                Some(chosen) => over_chosen(run, chosen, joined)?,
                None => Outcome::Declined,
            }
        }
        AccessPath::FullScan => {
            run.task.turn.recruit();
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
    run.task.turn.recruit();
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
    let context = run.context(&sides.containers);
    let runner = &mut run.fragment.plan.query.runner(&context);
    let scan = Scan { run, documents, joined_trees: sides.own_trees };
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
