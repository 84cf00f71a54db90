//! What operators have begun, as text: the same in `ops`, in `status --verbose` and on the dashboard. Pure.

use crate::format::{plural, span};
use phoenixmldb_proto::admin::{OperationStep, OperationView};
use phoenixmldb_proto::states::OperationKind;

/// Most steps that one line names.
const STEPS_NAMED_MAX: usize = 4;

/// `9 of 16 replicas`
#[must_use]
pub fn progress(operation: &OperationView) -> String {
    let OperationView { done, all, .. } = operation;
    let of = |what: &str| format!("{done} of {}", plural(*all as usize, what));
    match operation.kind() {
        OperationKind::Maintenance => format!("{} transferred", of("leader")),
        OperationKind::Index => of("document"),
        OperationKind::Migrate => of("container"),
        OperationKind::Backup if *all == 0 => plural(*done as usize, "document"),
        OperationKind::Backup => of("volume"),
        OperationKind::Split => format!("{} added", of("shard")),
        _ => of("replica"),
    }
}

/// How long it has lasted, at `now_ms`. Empty if that is not known.
#[must_use]
pub fn age(operation: &OperationView, now_ms: u64) -> String {
    if operation.since_ms == 0 { String::new() } else { span(now_ms.saturating_sub(operation.since_ms)) }
}

/// `shard 7 node4 -> node2 41%`, or `shard 7 node4: it has no leader to copy from`
#[must_use]
pub fn step(step: &OperationStep) -> String {
    let from = if step.from.is_empty() { String::new() } else { format!(" {}", step.from) };
    let to = if step.to.is_empty() { String::new() } else { format!(" -> {} {:.0}%", step.to, step.percent) };
    let why = if step.waits_for.is_empty() { String::new() } else { format!(": {}", step.waits_for) };
    format!("{}{from}{to}{why}", step.group)
}

/// Why it waits, or what moves, and what an operator should know.
#[must_use]
pub fn detail(operation: &OperationView) -> String {
    let moving: Vec<String> = operation.steps.iter().filter(|step| !step.to.is_empty()).map(step).collect();
    let more = if moving.len() > STEPS_NAMED_MAX { ", …" } else { "" };
    let moving = moving.into_iter().take(STEPS_NAMED_MAX).collect::<Vec<_>>().join(", ") + more;
    let first = if operation.waits_for.is_empty() { &moving } else { &operation.waits_for };
    let is_estimated = operation.estimated_ms > 0 && operation.waits_for.is_empty();
    let left = if is_estimated { format!("about {} left", span(operation.estimated_ms)) } else { String::new() };
    [first, &left, &operation.warning]
        .into_iter()
        .filter(|part| !part.is_empty())
        .cloned()
        .collect::<Vec<_>>()
        .join("; ")
}

/// All of it in one line: `remove-node4: waiting for 3m12s, 9 of 16 replicas; shard 7: it has no leader to copy from`.
#[must_use]
pub fn line(operation: &OperationView, now_ms: u64) -> String {
    let (age, detail) = (age(operation, now_ms), detail(operation));
    let age = if age.is_empty() { age } else { format!(" for {age}") };
    let detail = if detail.is_empty() { detail } else { format!("; {detail}") };
    format!("{}: {}{age}, {}{detail}", operation.id, operation.state, progress(operation))
}
