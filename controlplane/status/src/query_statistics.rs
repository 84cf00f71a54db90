//! Query statistics as JSON and as the cells of a table, for the command line, the dashboard and the HTTP API.

use crate::format::{UNKNOWN, bytes, is_obeyed, latency, short, span};
use phoenixmldb_proto::v1::{ContendedDocument, ListQueryStatisticsResponse, QueryOrder, ShapeStatistics};
use serde_json::{Value, json};

/// The names by which users choose an order. The first is the default.
pub const ORDERS: [(&str, QueryOrder); 7] = [
    ("time", QueryOrder::Time),
    ("calls", QueryOrder::Calls),
    ("documents", QueryOrder::Documents),
    ("memory", QueryOrder::Memory),
    ("conflicts", QueryOrder::Conflicts),
    ("errors", QueryOrder::Errors),
    ("overloaded", QueryOrder::Overloaded),
];

/// The headings of [`figures`].
pub const HEADINGS: [&str; 11] =
    ["CALLS", "TIME", "MEAN", "MAX", "DOCS", "MEMORY", "CONFLICTS", "ERRORS", "OVERLOADED", "IDLE", "SHARDS"];

#[must_use]
pub fn order_named(name: &str) -> Option<QueryOrder> {
    ORDERS.into_iter().find(|(known, _)| *known == name).map(|(_, order)| order)
}

fn time(us: u64) -> String {
    match us {
        1..100 => "<0.1ms".to_owned(),
        60_000_000.. => span(us / 1_000),
        _ => latency(us as f64 / 1_000.0),
    }
}

/// Retried executions have visited shards too.
fn shards_per_call(shape: &ShapeStatistics) -> u64 {
    shape.shards_visited.div_ceil(shape.calls.saturating_add(shape.conflicts).max(1))
}

/// One sentence for a shape whose queries could ask fewer shards.
#[must_use]
pub fn advice(shape: &ShapeStatistics) -> Option<String> {
    (!shape.advice.is_empty()).then(|| format!("to ask fewer shards: {}", one_line(&shape.advice)))
}

/// Conflicts for each commit from which another data model is worth the effort, in percent: below that, retries cost little.
const CONTENDED_PERCENT_MIN: u64 = 10;

/// The mean number of shards that the commits of a shape have changed, with one decimal; `None` without commits.
#[must_use]
pub fn shards_per_commit(shape: &ShapeStatistics) -> Option<String> {
    (shape.commits > 0).then(|| format!("{:.1}", shape.committed_shards as f64 / shape.commits as f64))
}

/// One sentence for a shape whose commits conflict often, and span shards.
#[must_use]
pub fn contention_advice(shape: &ShapeStatistics) -> Option<String> {
    let is_contended = shape.conflicts.saturating_mul(100) >= shape.commits.saturating_mul(CONTENDED_PERCENT_MIN);
    let shards = shards_per_commit(shape).filter(|_| is_contended && shape.committed_shards > shape.commits)?;
    Some(format!(
        "its commits conflict, and change {shards} shards each; keep their documents on one shard, in co-located containers \
         (--colocate-with) that are compact or have the same shard key for all of them, and that have no global or unique index"
    ))
}

#[must_use]
pub fn figures(shape: &ShapeStatistics) -> [String; 11] {
    [
        short(shape.calls),
        time(shape.total_time_us),
        time(shape.total_time_us.checked_div(shape.calls).unwrap_or(0)),
        time(shape.max_time_us),
        short(shape.documents_read),
        if shape.peak_memory_bytes == 0 { UNKNOWN.to_owned() } else { bytes(shape.peak_memory_bytes) },
        short(shape.conflicts),
        short(shape.errors),
        short(shape.overloaded),
        span(shape.idle_ms),
        short(shards_per_call(shape)),
    ]
}

/// Users choose these texts, which must neither control a terminal nor look like another row.
fn one_line(text: &str) -> String {
    let mut line = String::with_capacity(text.len());
    for character in text.chars() {
        if character.is_control() || is_obeyed(character) {
            line.extend(character.escape_unicode());
        } else {
            line.push(character);
        }
    }
    line
}

/// An endpoint is shown by its name, because its query is generated or begins with a long prolog. The prolog of any other
/// query follows its body as a comment, because it is much the same in every query of an application.
#[must_use]
pub fn label(shape: &ShapeStatistics) -> String {
    one_line(&match shape.shape.rsplit_once(';') {
        _ if !shape.endpoint.is_empty() => format!("endpoint {}", shape.endpoint),
        Some((prolog, body)) if !body.is_empty() => format!("{} (: {prolog}; :)", body.trim_start()),
        _ => shape.shape.clone(),
    })
}

#[must_use]
pub fn document_label(document: &ContendedDocument) -> String {
    let name = if document.name.is_empty() { "?" } else { &document.name };
    one_line(&format!("{}/{name}", document.container))
}

/// Says whose queries are not counted, if there are any.
#[must_use]
pub fn incompleteness(statistics: &ListQueryStatisticsResponse) -> Option<String> {
    let nodes = statistics.missing_nodes.join(", ");
    (!nodes.is_empty()).then(|| format!("no statistics from {nodes} (not responding)"))
}

#[must_use]
pub fn to_json(statistics: &ListQueryStatisticsResponse) -> Value {
    let shape = |shape: &ShapeStatistics| {
        let mut value = json!({
            "id": shape.id,
            "endpoint": shape.endpoint,
            "shape": shape.shape,
            "calls": shape.calls,
            "totalTimeUs": shape.total_time_us,
            "maxTimeUs": shape.max_time_us,
            "documentsRead": shape.documents_read,
            "peakMemoryBytes": shape.peak_memory_bytes,
            "conflicts": shape.conflicts,
            "errors": shape.errors,
            "overloaded": shape.overloaded,
            "idleMs": shape.idle_ms,
            "shardsVisited": shape.shards_visited,
            "commits": shape.commits,
            "committedShards": shape.committed_shards,
        });
        if let Some(advice) = contention_advice(shape) {
            value["contentionAdvice"] = json!(advice);
        }
        if !shape.advice.is_empty() {
            value["advice"] = json!(shape.advice);
        }
        value
    };
    let document =
        |it: &ContendedDocument| json!({ "container": it.container, "name": it.name, "conflicts": it.conflicts });
    json!({
        "shapes": statistics.shapes.iter().map(shape).collect::<Value>(),
        "totalShapes": statistics.total_shapes,
        "evictedShapes": statistics.evicted_shapes,
        "contendedDocuments": statistics.contended_documents.iter().map(document).collect::<Value>(),
        "missingNodes": statistics.missing_nodes,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_commits_that_conflict_and_span_shards_get_advice() {
        let advice = |(conflicts, commits, committed_shards)| {
            contention_advice(&ShapeStatistics { conflicts, commits, committed_shards, ..Default::default() })
        };
        assert!(advice((80, 100, 550)).unwrap().contains("change 5.5 shards each"));
        assert_eq!([(1, 100, 550), (80, 100, 100), (80, 0, 0)].map(advice), [None, None, None]);
    }

    #[test]
    fn a_label_begins_with_the_body_of_the_query() {
        let label = |shape: &str| label(&ShapeStatistics { shape: shape.to_owned(), ..ShapeStatistics::default() });
        let prolog = "declare variable $a external; declare variable $b external;";
        assert_eq!(label(&format!("{prolog} $a + $b")), format!("$a + $b (: {prolog} :)"));
        assert_eq!(label("? + ?"), "? + ?");
    }
}
