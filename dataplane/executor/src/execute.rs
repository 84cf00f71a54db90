//! Runs a fragment on one shard: surveys what the shard has, chooses the access path, and feeds the operator.

use crate::access::candidates::Candidates;
use crate::access::learner::Learner;
use crate::access::projection::{self, ProjectionLookup};
use crate::access::scan::Scan;
use crate::access::word_positions::{self, PositionsLookup};
use crate::access::{cached_values, index_lookup, index_order, path_summary};
use crate::cache::projection::ProjectionEntry;
use crate::cache::word_positions::PositionsEntry;
use crate::error::Result;
use crate::fragment::{Access, AccessObserver, ValueCondition};
use crate::limits::{POSTINGS_READ_MAX, PROJECTED_PART_MIN, SELECTED_DOCUMENTS_MIN};
use crate::operators::aggregate::{aggregate, distinct, partial_groups};
use crate::operators::join::JoinedContainers;
use crate::operators::projected::{Outcome, over_projection};
use crate::operators::searched::over_positions;
use crate::operators::select::select;
use crate::operators::stream::stream;
use crate::operators::top_n::{TopN, top_n};
use crate::plan::{AccessPath, CandidateCount, ProjectionState, Situation, choose};
use crate::shard_run::ShardRun;
use phoenixmldb_types::DocumentName;
use phoenixmldb_xdm::Atomic;
use phoenixmldb_xquery::distribute::index_predicates::Condition;
use phoenixmldb_xquery::distribute::typed_values::ComparedAs;
use phoenixmldb_xquery::distribute::{Needs, Reduction};

/// What a shard has for a fragment.
#[derive(Default)]
struct Survey<'a> {
    situation: Situation,
    candidates: Candidates,
    projection: ProjectionLookup,
    positions: Option<PositionsLookup<'a>>,
    /// The conditions whose values are not cached.
    unlearned: Vec<&'a ValueCondition>,
}

/// Sends the results, fills in the run's summary, and returns the values of an aggregate.
pub(crate) fn execute(
    run: &ShardRun<'_>,
    joined: &JoinedContainers,
    observer: Option<&dyn AccessObserver>,
) -> Result<Vec<Atomic>> {
    let mut declined = Vec::new();
    loop {
        run.task.checkpoint()?;
        let survey = survey(run, &declined)?;
        let path = choose(&survey.situation);
        run.summary.borrow_mut().found_by = describe(run, path, &survey.candidates);
        if run.is_estimate() {
            return estimate(run, &survey.situation).map(|()| Vec::new());
        }
        if let Some(observer) = observer.filter(|_| declined.is_empty()) {
            report(run, path, &survey, observer);
        }
        match follow(run, path, survey, joined)? {
            Outcome::Answered(values) => return Ok(values),
            Outcome::Selected(names) => {
                run.summary.borrow_mut().expected_documents = Some(names.len() as u64);
                if names.is_empty() {
                    return joined.check_placement(run).map(|()| Vec::new());
                }
                return evaluate(run, Some(names), Learner::default(), joined);
            }
            Outcome::Declined => declined.push(path),
        }
    }
}

fn survey<'a>(run: &ShardRun<'a>, declined: &[AccessPath]) -> Result<Survey<'a>> {
    let mut survey = Survey::default();
    let Survey { situation, candidates, projection, positions, unlearned } = &mut survey;
    situation.ignores_content = run.ignores_content();
    if situation.ignores_content {
        return Ok(survey);
    }
    let view = run.reader.view()?;
    if !declined.contains(&AccessPath::WordPositions) {
        *positions = word_positions::look_up(run, &view)?;
        situation.has_positions = positions.is_some();
        // Other conditions may be more selective than the search, and an estimate wants the number of candidates.
        if situation.has_positions && !run.is_estimate() && run.fragment.conditions.iter().all(is_of_words) {
            // The positions stand in for the text indexes, which must not be dropped as unused.
            candidates.indexes = run.fragment.index_conditions.iter().map(|condition| condition.index.key).collect();
            return Ok(survey);
        }
    }
    if let Some(projected) = run.fragment.projected()
        && run.may_cache()
        && !declined.contains(&AccessPath::Projection)
    {
        *projection = projection::look_up(run, &view, &projected.parts)?;
    }
    situation.projection = projection.state;
    let is_repeated =
        !matches!(projection.state, ProjectionState::Unusable | ProjectionState::Missing { documents_read: 0 });
    if run.is_estimate() || is_repeated && !run.fragment.conditions.is_empty() {
        situation.documents = Some(view.count()?.0);
    }
    // More candidates than this would lose against the cached projection.
    let entries_max = match (projection.state, situation.documents) {
        (ProjectionState::Cached, Some(all)) if !run.is_estimate() => (all / PROJECTED_PART_MIN) as usize,
        _ => usize::MAX,
    };
    index_lookup::narrow(run, &view, entries_max.min(POSTINGS_READ_MAX), candidates)?;
    *unlearned = cached_values::narrow(run, &view, entries_max, candidates)?;
    let is_from_index = !candidates.indexes.is_empty();
    situation.candidates = candidates.count().map(|count| CandidateCount { documents: count as u64, is_from_index });
    situation.has_ordering_index = run.fragment.ordering_index.is_some() && !declined.contains(&AccessPath::IndexOrder);
    situation.summary_answers =
        !candidates.are_final() && !declined.contains(&AccessPath::PathSummary) && path_summary::may_answer(run);
    Ok(survey)
}

const fn is_of_words(condition: &Condition) -> bool {
    matches!(condition.compared_as, ComparedAs::Word | ComparedAs::Stem(_))
}

/// The access path as `--profile` shows it.
fn describe(run: &ShardRun<'_>, path: AccessPath, candidates: &Candidates) -> String {
    match path {
        AccessPath::KeysOnly => "document names only".to_owned(),
        AccessPath::PathSummary => "path summary".to_owned(),
        AccessPath::Projection => "cached projection".to_owned(),
        AccessPath::IndexLookup | AccessPath::CachedValues => candidates.found_by(),
        AccessPath::IndexOrder => {
            run.fragment.ordering_index.iter().map(|index| format!("the index {}", index.definition.name())).collect()
        }
        AccessPath::FullScan if run.reader.has_folder() => "folder scan".to_owned(),
        AccessPath::FullScan => "full scan".to_owned(),
        AccessPath::WordPositions => "cached word positions".to_owned(),
    }
}

fn estimate(run: &ShardRun<'_>, situation: &Situation) -> Result<()> {
    let all = situation.documents.map_or_else(|| run.reader.count().map(|(documents, _)| documents), Ok)?;
    let mut summary = run.summary.borrow_mut();
    let bounds = summary.expected_documents.into_iter().chain(situation.candidates.map(|named| named.documents));
    summary.expected_documents = Some(bounds.fold(all, u64::min));
    Ok(())
}

fn report(run: &ShardRun<'_>, path: AccessPath, survey: &Survey<'_>, observer: &dyn AccessObserver) {
    let ordering =
        run.fragment.ordering_index.as_ref().filter(|_| path == AccessPath::IndexOrder).map(|index| index.key);
    let conditions = &run.fragment.conditions[..];
    // The scan of a folder says nothing about what an index would save in the whole container.
    let scans_folder = run.reader.has_folder() && path != AccessPath::IndexLookup;
    if scans_folder || conditions.is_empty() && ordering.is_none() {
        return;
    }
    let (shard, container) = run.reader.place();
    let indexes = if ordering.is_some() { ordering.as_slice() } else { &survey.candidates.indexes };
    let candidates = survey.situation.candidates.map(|named| named.documents);
    observer.observe(&Access {
        shard,
        container,
        conditions,
        path,
        indexes,
        candidates,
        documents: survey.situation.documents,
    });
}

fn follow(run: &ShardRun<'_>, path: AccessPath, survey: Survey<'_>, joined: &JoinedContainers) -> Result<Outcome> {
    let Survey { candidates, projection, positions, unlearned, .. } = survey;
    Ok(match path {
        AccessPath::KeysOnly => match run.fragment.plan.needs {
            Needs::Number(counting) if run.request().aggregate => {
                let (documents, _) = run.reader.count()?;
                run.summary.borrow_mut().documents = documents;
                Outcome::Answered((documents > 0).then(|| counting.of(documents)).into_iter().collect())
            }
            _ => Outcome::Answered(evaluate(run, None, Learner::default(), joined)?),
        },
        AccessPath::PathSummary => path_summary::answer(run)?.map_or(Outcome::Declined, Outcome::Answered),
        AccessPath::Projection => {
            let Some(projected) = run.fragment.projected() else { return Ok(Outcome::Declined) };
            run.task.turn.recruit();
            run.summary.borrow_mut().expected_documents = None;
            let learner = Learner::new(run, &unlearned);
            match &*projection::current(run, &projected.parts, projection, learner, candidates.names.is_some())? {
                ProjectionEntry::Complete(projection) => {
                    over_projection(run, projected, projection, &joined.sides(run)?.containers)?
                }
                ProjectionEntry::TooLarge | ProjectionEntry::Postponed(_) => Outcome::Declined,
            }
        }
        AccessPath::IndexLookup | AccessPath::CachedValues => {
            let names = Vec::from_iter(candidates.names.into_iter().flatten());
            if names.len() > SELECTED_DOCUMENTS_MIN {
                run.task.turn.recruit();
                projection::postpone(run, &projection, names.len());
            }
            Outcome::Selected(names)
        }
        AccessPath::WordPositions => {
            let Some(lookup) = positions else { return Ok(Outcome::Declined) };
            let entry = word_positions::current(run, &lookup)?;
            match &*entry {
                PositionsEntry::Complete(positions) => over_positions(run, &lookup, positions, &candidates)?,
                PositionsEntry::Wanted | PositionsEntry::TooLarge => Outcome::Declined,
            }
        }
        AccessPath::IndexOrder => index_order::by_index_order(run)?.map_or(Outcome::Declined, Outcome::Selected),
        AccessPath::FullScan => {
            run.task.turn.recruit();
            Outcome::Answered(evaluate(run, None, Learner::new(run, &unlearned), joined)?)
        }
    })
}

/// Evaluates the fragment over the named documents, or over all.
fn evaluate(
    run: &ShardRun<'_>,
    names: Option<Vec<DocumentName>>,
    learner: Learner<'_>,
    joined: &JoinedContainers,
) -> Result<Vec<Atomic>> {
    let sides = joined.sides(run)?;
    let context = run.context(&sides.containers);
    let runner = &mut run.fragment.plan.query.runner(&context);
    let scan = Scan { run, names, learner, joined_trees: sides.own_trees };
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
