//! Adds labels to containers.

use crate::cluster::ClusterState;
use crate::node_state::Level;
use crate::outcome::Outcome;
use crate::refusal::Refusal;
use phoenixmldb_types::limits::LABELS_MAX;
use phoenixmldb_types::{ContainerName, Label};
use std::collections::BTreeSet;
use std::sync::Arc;

pub(crate) fn add(
    state: &mut ClusterState,
    name: &ContainerName,
    labels: &[Label],
    now_ms: u64,
) -> Result<Outcome, Refusal> {
    let container = state.containers.get_mut(name).ok_or_else(|| Refusal::ContainerNotFound(name.to_string()))?;
    let added =
        BTreeSet::from_iter(labels.iter().filter(|label| !label.is_none() && !container.labels.contains(label)));
    if container.labels.len() + added.len() > LABELS_MAX {
        return Err(Refusal::TooMany { what: "labels of this container".to_owned(), max: LABELS_MAX });
    }
    Arc::make_mut(&mut container.labels).extend(added.iter().copied().cloned());
    let outcome = Outcome::Container(container.clone(), !added.is_empty());
    if !added.is_empty() {
        let text = format!(
            "container {name}: labels added: {}",
            Vec::from_iter(added.iter().map(|it| it.as_str())).join(", ")
        );
        state.version += 1;
        state.record(now_ms, Level::Info, "control", &text, "operator");
    }
    Ok(outcome)
}
