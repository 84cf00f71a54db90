//! Changes the history and expiry of containers.

use crate::cluster::ClusterState;
use crate::node_state::Level;
use crate::outcome::Outcome;
use crate::refusal::Refusal;
use phoenixmldb_types::units::period_text;
use phoenixmldb_types::{ContainerName, RetentionChange};

pub(crate) fn change(
    state: &mut ClusterState,
    name: &ContainerName,
    change: RetentionChange,
    now_ms: u64,
) -> Result<Outcome, Refusal> {
    let container = state.containers.get_mut(name).ok_or_else(|| Refusal::ContainerNotFound(name.to_string()))?;
    let retention = container.retention.changed(change);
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
