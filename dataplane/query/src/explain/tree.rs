//! Prints the operator tree of a query: with the estimates of the shards before it runs, or with what has happened.

use crate::compile::compiled::CompiledQuery;
use crate::coordinator::QueryCoordinator;
use crate::evaluate::dynamic_context;
use crate::explain::choice::{Choice, matches_on_most_shards};
use crate::explain::indexes::describe_indexes;
use crate::explain::statistics::OperatorStatistics;
use crate::fragments::requests::Target;
use crate::limits::{ESTIMATE_MS_MAX, EXPLAINED_DOCUMENTS_MIN};
use crate::request::QueryRequest;
use crate::resolver::reader::{ClusterReader, Fetched, ReadScope};
use phoenixmldb_coordinator::engine::run_engine;
use phoenixmldb_protocol::error::{CoordinatorError, engine_error};
use phoenixmldb_protocol::time::utc;
use phoenixmldb_protocol::transport::{FragmentSummary, Output, Read};
use phoenixmldb_protocol::uris::document_uri;
use phoenixmldb_types::migrations::OUTDATED;
use phoenixmldb_types::units::counted;
use phoenixmldb_types::xquery_module::MODULES_CONTAINER;
use phoenixmldb_xdm::limits::INDENTED_LEVELS_MAX;
use phoenixmldb_xdm::{QName, QueryBudget};
use phoenixmldb_xquery::distribute::Reduction;
use phoenixmldb_xquery::distribute::columnar::{ColumnPlan, Goal};
use phoenixmldb_xquery::distribute::projection::Parts;
use phoenixmldb_xquery::shards::ShardRequest;
use phoenixmldb_xquery::{NoResolver, PlanLine};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// Counts, costs and access paths would reveal the values of hidden documents.
const WITHHELD: &str = "not shown, because you lack a label of a container that the query reads";

async fn operators(compiled: &CompiledQuery, request: &QueryRequest) -> Fetched<Vec<PlanLine>> {
    let deadline = Instant::now() + Duration::from_millis(ESTIMATE_MS_MAX);
    let mut context = dynamic_context(request, Arc::new(NoResolver));
    context.budget = Arc::new(QueryBudget::new(u64::MAX, Some(Box::new(move || Instant::now() >= deadline))));
    let planned = compiled.planned.clone();
    run_engine(move || planned.operators(&context)).await?.map_err(|error| engine_error(&error, &compiled.text))
}

/// Appends a line of the tree with the details below it.
fn print(out: &mut Vec<String>, line: &PlanLine, more_details: Vec<String>) {
    let indent = "  ".repeat(line.depth.min(INDENTED_LEVELS_MAX));
    // The names in a stored module arrive resolved against its URI; see `ClusterReader::place`.
    out.push(format!("{indent}{}", line.text.replace(&document_uri(MODULES_CONTAINER, ""), "")));
    let details = line.operator.iter().flat_map(|operator| operator.details.iter().cloned()).chain(more_details);
    out.extend(details.map(|detail| format!("{indent}  | {}", detail.replace('\n', " "))));
}

fn access_paths<'s>(summaries: impl Iterator<Item = &'s FragmentSummary>) -> String {
    let paths: BTreeSet<&str> = summaries.filter_map(|summary| summary.found_by.split(';').next()).collect();
    Vec::from_iter(paths).join("; ")
}

/// What each access path would cost the shards together; `None` if they had no choice.
fn compared_costs<'s>(summaries: impl Iterator<Item = &'s FragmentSummary>) -> Option<String> {
    let mut totals: BTreeMap<&str, u64> = BTreeMap::new();
    for cost in summaries.flat_map(|summary| &summary.costs) {
        *totals.entry(&cost.path).or_default() += cost.documents;
    }
    let mut totals = Vec::from_iter(totals);
    totals.sort_by_key(|(_, documents)| *documents);
    let all = Vec::from_iter(totals.iter().map(|(path, documents)| format!("{path} {documents}")));
    (all.len() > 1).then(|| format!("costs, in documents read: {}", all.join(", ")))
}

fn list_parts(parts: &Parts) -> String {
    let places = parts.places.iter().map(QName::to_string);
    let contents = parts.contents.iter().map(|name| format!("{name} with its content"));
    let attributes = parts.attributes.iter().map(|name| format!("@{name}"));
    let all: Vec<String> = places.chain(contents).chain(attributes).collect();
    if all.is_empty() { "the document node".to_owned() } else { all.join(", ") }
}

/// Describes how a query would run. No document is read.
pub(crate) async fn explain(
    coordinator: &QueryCoordinator,
    compiled: &CompiledQuery,
    request: &QueryRequest,
) -> Fetched<String> {
    let lines = operators(compiled, request).await?;
    let limit = Duration::from_millis(ESTIMATE_MS_MAX);
    let has_requests =
        lines.iter().any(|line| line.operator.as_ref().is_some_and(|operator| operator.request.is_some()));
    let point = if has_requests { coordinator.strong_point(None, limit).await.ok() } else { None };
    let scope = ReadScope {
        default_container: request.default_container.clone(),
        current: utc(request.now_ms),
        shard_key: request.shard_key.clone(),
        ..ReadScope::new(point.map_or(Read::Stale, |point| point.read), Instant::now() + limit)
    };
    let reader = ClusterReader::new(coordinator.clone(), scope);
    let mut out = Vec::new();
    for line in &lines {
        let details = match line.operator.as_ref().map(|operator| &operator.request) {
            Some(Some(request)) => describe_request(&reader, request).await?,
            Some(None) => vec!["estimate: depends on values that are computed while the query runs".to_owned()],
            None => Vec::new(),
        };
        print(&mut out, line, details);
    }
    if request.skips_optimizer {
        out.push("on the coordinator: the optimizer is disabled".to_owned());
    } else if out.is_empty() {
        out.push("on the coordinator: the query reads no collection".to_owned());
    }
    out.extend(
        compiled
            .planned
            .document_parts()
            .map(|parts| format!("projection read from large documents: {}", list_parts(parts))),
    );
    Ok(out.join("\n"))
}

async fn describe_join(reader: &ClusterReader, target: &Target) -> Option<String> {
    let joined = target.request.fragment.as_ref()?.joined();
    joined.iter().find(|name| **name != target.container.name.as_str())?;
    let how = match Box::pin(reader.may_join_on_shards(target, joined)).await {
        Some(true) => "within each shard, because the containers are co-located",
        Some(false) => "on the shards, with a broadcast to each node",
        None => "on the coordinator",
    };
    Some(format!("the join runs {how}"))
}

async fn describe_request(reader: &ClusterReader, request: &ShardRequest) -> Fetched<Vec<String>> {
    let Ok(container) = reader.container_of(request.collection.as_deref()) else { return Ok(Vec::new()) };
    let target = match reader.target(&container, request).await {
        Err(error @ (CoordinatorError::ContainerNotFound { .. } | CoordinatorError::Name(_))) => {
            return Ok(vec![error.to_string()]);
        }
        target => target?,
    };
    let join = describe_join(reader, &target).await;
    if reader.statistics.lock().is_restricted {
        return Ok(vec![format!("estimate: {WITHHELD}")]);
    }
    let mut details = Vec::from_iter(join);
    if !target.folder.is_empty() {
        details.push(format!("restricted to the folder {}", target.folder));
    }
    let restriction = match (reader.key_in(&target.container), target.keys.as_deref()) {
        (Some(key), _) => Some(format!("the documents with key {key}")),
        (None, Some([key])) => Some(format!("the shard of key {key}, derived from the query")),
        (None, Some(keys)) => Some(format!("the shards of {} keys, derived from the query", keys.len())),
        (None, None) => target.index.as_ref().map(|index| format!("the shards that the global index {index} names")),
    };
    let estimated = estimates(reader, &target).await;
    let is_frequent = estimated.as_deref().is_ok_and(matches_on_most_shards);
    let advice = reader.spread_read(&target).and_then(|read| reader.coordinator.scaling_advice(&read, is_frequent));
    details.extend(advice.map(|advice| format!("asks {} shards; to ask fewer: {advice}", target.shards.len())));
    if let Some(restriction) = restriction {
        let by = if target.index.is_some() { "global_index" } else { "shard_key" };
        let total = reader.coordinator.router().shards()?.len();
        let mut shards = std::mem::take(&mut reader.statistics.lock().document_shards);
        shards.extend(&target.shards);
        details.push(format!("restricted to {restriction}"));
        details.push(format!("shards_queried={} of {total}, restricted_by={by}", shards.len()));
    }
    // With the condition of the shard key option.
    let request = &target.request;
    let plan =
        request.fragment.as_ref().and_then(|fragment| reader.coordinator.fragment_plan(&fragment.text(Some(1))).ok());
    let choice = Choice {
        shards: estimated.as_deref().unwrap_or_default(),
        counts_matches: plan.as_ref().is_some_and(|plan| {
            plan.combine.is_none() && matches!(plan.reduction, Reduction::None | Reduction::Stop(_))
        }),
    };
    if let Some(plan) = &plan {
        details.extend(
            plan.projected
                .iter()
                .filter(|_| choice.uses_projection())
                .map(|projected| format!("projection cached on the shards: {}", list_parts(&projected.parts))),
        );
        details.extend(describe_indexes(
            &target.container,
            plan,
            &plan.conditions(&request.variables, reader.scope.current),
            choice,
        ));
    }
    match &estimated {
        Ok(_) => details.extend(describe_estimate(choice, plan.as_ref().and_then(|plan| plan.columnar.as_ref()))),
        Err(error) => details.push(format!("estimate: not available: {error}")),
    }
    Ok(details)
}

/// Why a fragment reads documents. `has_matches` says that columns have found some that it selects.
fn reason_for_reading(plan: &ColumnPlan, has_matches: bool) -> String {
    match &plan.obstacle {
        Some(obstacle) => format!("columns cannot evaluate {obstacle}"),
        None if has_matches => "they match, and the result is made from them".to_owned(),
        None if matches!(plan.goal, Goal::Rank) => {
            "their columns are not built yet, a value is long or structured, or a sort key has mixed types".to_owned()
        }
        None => "their columns are not built yet, or lack a long or structured value that the query needs".to_owned(),
    }
}

async fn estimates(reader: &ClusterReader, target: &Target) -> Fetched<Vec<FragmentSummary>> {
    let request = reader.fragment_request(target, Output::Estimate, Some(1));
    let shards = reader.each_part(target, request, |_, _| Ok(())).await?.shards;
    Ok(shards.into_iter().map(|(_, summary)| summary).collect())
}

fn describe_estimate(choice: Choice<'_>, plan: Option<&ColumnPlan>) -> Vec<String> {
    let shards = choice.shards;
    let paths = access_paths(shards.iter());
    let documents: Option<u64> = shards.iter().map(|summary| summary.expected_documents).sum();
    let outdated = shards.iter().flat_map(|shard| shard.read_reason.split("; ")).find(|why| why.ends_with(OUTDATED));
    let explained = plan.filter(|_| documents >= Some(EXPLAINED_DOCUMENTS_MIN));
    let reason = outdated
        .map(str::to_owned)
        .or_else(|| explained.map(|plan| reason_for_reading(plan, choice.matches() > 0)))
        .map(|reason| format!("reads documents because {reason}"));
    let documents = documents
        .map_or_else(|| "an unknown number of documents".to_owned(), |documents| counted(documents, "document"));
    let by = if paths.is_empty() { paths } else { format!(", by {paths}") };
    // Columns find matches without reading them, so the two numbers can be far apart.
    let matches = choice.is_by_columns().then(|| match choice.matches() {
        0 => "matches: not known until the query runs".to_owned(),
        matches => format!("matches: at least {}", counted(matches, "document")),
    });
    let to_read = if matches.is_some() { " to read" } else { "" };
    let estimate = format!("estimate: {documents}{to_read} on {}{by}", counted(shards.len() as u64, "shard"));
    matches.into_iter().chain([estimate]).chain(reason).chain(compared_costs(shards.iter())).collect()
}

fn actual(statistics: &OperatorStatistics) -> String {
    let documents = statistics.fetched + statistics.shards.values().map(|shard| shard.documents).sum::<u64>();
    let paths = Some(access_paths(statistics.shards.values())).filter(|paths| !paths.is_empty());
    format!(
        "actual: {} in {:.1} ms, {}, {} read{}",
        counted(statistics.rows, "row"),
        statistics.waited.as_secs_f64() * 1e3,
        counted(statistics.requests, "request"),
        counted(documents, "document"),
        paths.map(|paths| format!(" by {paths}")).unwrap_or_default(),
    )
}

/// Describes how a query has run.
pub(crate) async fn profile(
    compiled: &CompiledQuery,
    request: &QueryRequest,
    reader: &ClusterReader,
) -> Fetched<String> {
    let lines = operators(compiled, request).await?;
    let statistics = reader.statistics.lock();
    let mut out = Vec::new();
    for line in &lines {
        let details = line.operator.iter().map(|operator| match statistics.is_restricted {
            true => format!("actual: {WITHHELD}"),
            false => statistics.operators.get(&operator.id).map_or_else(|| "actual: not run".to_owned(), actual),
        });
        print(&mut out, line, details.collect());
    }
    Ok(out.join("\n"))
}
