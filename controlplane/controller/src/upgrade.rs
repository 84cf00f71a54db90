//! How far an upgrade has come, and whether nodes hold it for an operator to finalize. Pure: `generation.rs` acts on it.
//!
//! The hold is a node setting that arrives with heartbeats, because the release that is being replaced could not store it.
//! It cannot be missed: the generation is raised only on the evidence of a heartbeat from every member.

use crate::heartbeats::Heartbeats;
use phoenixmldb_proto::admin::UpgradeView;
use phoenixmldb_state::ClusterState;
use phoenixmldb_types::generation::BASELINE_GENERATION;
use phoenixmldb_types::{GENERATION, NodeName};

fn holding<'a>(state: &'a ClusterState, heartbeats: &'a Heartbeats) -> impl Iterator<Item = &'a NodeName> {
    state.nodes.keys().filter(|name| heartbeats.get(name).is_some_and(|last| last.holds_generation))
}

/// A cluster without a generation is new, and has no earlier release to return to.
fn is_held(state: &ClusterState, heartbeats: &Heartbeats) -> bool {
    state.cluster_generation() > 0 && state.generation < GENERATION && holding(state, heartbeats).next().is_some()
}

/// The members that keep the generation from being raised.
pub(crate) fn outdated(state: &ClusterState, heartbeats: &Heartbeats) -> Vec<String> {
    if state.cluster_generation() >= GENERATION {
        return Vec::new();
    }
    let is_current = |name: &NodeName| heartbeats.get(name).is_some_and(|last| last.command_generation >= GENERATION);
    state.nodes.keys().filter(|name| !is_current(name)).map(ToString::to_string).collect()
}

/// The generation to raise the cluster to now, if any. A new cluster that `places_shards` does not wait for founders that
/// have yet to register.
pub(crate) fn due_generation(
    state: &ClusterState,
    heartbeats: &Heartbeats,
    all_registered: bool,
    places_shards: bool,
) -> Option<u32> {
    if (all_registered || places_shards) && !is_held(state, heartbeats) && outdated(state, heartbeats).is_empty() {
        return Some(GENERATION);
    }
    // Nodes of this release use the baseline's features regardless, so neither a hold nor an absent member delays it.
    let has_shards = places_shards || state.shards.is_formed();
    (has_shards && state.cluster_generation() < BASELINE_GENERATION).then_some(BASELINE_GENERATION)
}

pub(crate) fn view(state: &ClusterState, heartbeats: &Heartbeats) -> UpgradeView {
    let generation = state.cluster_generation();
    let name = match generation {
        GENERATION.. => "finalized",
        _ if is_held(state, heartbeats) => "held",
        _ => "upgrading",
    };
    UpgradeView {
        state: name.to_owned(),
        generation,
        target_generation: GENERATION,
        waiting_for: outdated(state, heartbeats),
        holding: holding(state, heartbeats).map(ToString::to_string).collect(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::{cluster, name};
    use crate::heartbeats::Heartbeat;
    use phoenixmldb_state::{Command, apply};
    use std::time::Duration;

    /// The state of an upgrade and whom it waits for, if the three nodes report these generations and holds.
    fn shown(generation: u32, reports: [(u32, bool); 3]) -> (String, Vec<String>) {
        let mut state = cluster();
        apply(&mut state, &Command::raise_generation(generation, 5));
        let mut heartbeats = Heartbeats::since(Duration::ZERO);
        for (n, (command_generation, holds_generation)) in (1..).zip(reports) {
            heartbeats.record(name(n), Heartbeat { command_generation, holds_generation, ..Heartbeat::default() });
        }
        let UpgradeView { state, waiting_for, .. } = view(&state, &heartbeats);
        (state, waiting_for)
    }

    #[test]
    fn old_data_reaches_the_baseline_despite_a_hold_and_absent_members() {
        let holds = Heartbeat { command_generation: GENERATION, holds_generation: true, ..Heartbeat::default() };
        for (stored, running) in [(0, 2), (5, 2), (BASELINE_GENERATION - 1, 2), (BASELINE_GENERATION - 1, 3)] {
            let mut state = cluster();
            apply(&mut state, &Command::raise_generation(stored, 5));
            assert!(state.map().unwrap().precedes_baseline() && !state.admits_generation(BASELINE_GENERATION - 1));
            let mut heartbeats = Heartbeats::since(Duration::ZERO);
            (1..=running).for_each(|n| heartbeats.record(name(n), holds.clone()));
            assert_eq!(due_generation(&state, &heartbeats, true, false), Some(BASELINE_GENERATION));
            apply(&mut state, &Command::raise_generation(BASELINE_GENERATION, 6));
            assert!(!state.map().unwrap().precedes_baseline() && state.admits_generation(BASELINE_GENERATION));
            assert_eq!(due_generation(&state, &heartbeats, true, false), None);
        }
    }

    #[test]
    fn one_node_holds_an_upgrade_but_not_a_new_cluster() {
        let old = (GENERATION - 1, false);
        let new = (GENERATION, false);
        let holds = (GENERATION, true);
        assert_eq!(shown(GENERATION - 1, [new, new, old]), ("upgrading".into(), vec!["node3".into()]));
        assert_eq!(shown(GENERATION - 1, [new, holds, old]), ("held".into(), vec!["node3".into()]));
        assert_eq!(shown(GENERATION - 1, [new, holds, new]), ("held".into(), vec![]));
        assert_eq!(shown(GENERATION, [holds; 3]), ("finalized".into(), vec![]));
        assert_eq!(shown(0, [holds; 3]), ("upgrading".into(), vec![]));
    }
}
