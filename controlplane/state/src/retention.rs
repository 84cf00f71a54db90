//! Changes the history and expiry of containers.

use crate::cluster::{ClusterState, FormerExpiry};
use crate::limits::FORMER_EXPIRIES_MAX;
use crate::node_state::Level;
use crate::outcome::Outcome;
use crate::refusal::Refusal;
use phoenixmldb_types::units::period_text;
use phoenixmldb_types::{ContainerName, RetentionChange, Timestamp};

pub(crate) fn change(
    state: &mut ClusterState,
    name: &ContainerName,
    change: RetentionChange,
    at: Option<Timestamp>,
    now_ms: u64,
) -> Result<Outcome, Refusal> {
    let container = state.containers.get_mut(name).ok_or_else(|| Refusal::ContainerNotFound(name.to_string()))?;
    let retention = container.retention.changed(change);
    let expire_after_ms = container.retention.expire_after_ms;
    if let Some(until) = at.filter(|_| retention.expire_after_ms != expire_after_ms) {
        state.former_expiries.push_back(FormerExpiry { container: container.id, expire_after_ms, until });
        state.former_expiries.drain(..state.former_expiries.len().saturating_sub(FORMER_EXPIRIES_MAX));
    }
    let is_changed = std::mem::replace(&mut container.retention, retention) != retention;
    // Always recorded under its call id, so that a late retry does not undo another client's change.
    let outcome = Outcome::Container(container.clone(), true);
    if is_changed {
        let history = period_text(retention.history_ms);
        let expiry = period_text(retention.expire_after_ms);
        state.version += 1;
        state.record(
            now_ms,
            Level::Info,
            "control",
            &format!("container {name}: history {history}, expiry {expiry}"),
            "operator",
        );
    }
    Ok(outcome)
}
