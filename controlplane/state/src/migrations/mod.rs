//! Everything that the control state knows about past generations.
//!
//! A log may hold entries of any release that were never applied, and controllers of two releases must reach the same state.
//! The effect of a command in a past generation therefore never changes. The other modules ask [`Rules`] what to do, and
//! never which generation it is.

mod indexes;
mod introduced;
pub(crate) mod removals;

use crate::cluster::ClusterState;
use crate::command::Command;
pub(crate) use indexes::release_replaced;
use phoenixmldb_types::{Feature, Timestamp};

// The generation of each release.
const RELEASE_0_3: u32 = 11;
const RELEASE_0_4: u32 = 12;
const RELEASE_0_5: u32 = 13;
const RELEASE_0_6: u32 = 14;

/// The rules under which one command is applied.
#[derive(Clone, Copy)]
pub struct Rules {
    generation: u32,
    /// The tokenizer that a change of indexes names.
    words_version: u32,
}

impl From<u32> for Rules {
    fn from(generation: u32) -> Self {
        Self { generation, words_version: 0 }
    }
}

impl Rules {
    pub(crate) fn of(state: &ClusterState) -> Self {
        state.cluster_generation().into()
    }

    const fn has(self, feature: Feature) -> bool {
        self.generation >= feature.generation()
    }

    /// Whether the registration of a member leaves its vote unchanged.
    pub(crate) const fn keeps_votes(self) -> bool {
        self.generation >= RELEASE_0_4
    }

    /// Whether a loss of data begins a new timeline.
    pub(crate) const fn begins_timelines(self) -> bool {
        self.generation >= RELEASE_0_4
    }

    /// Whether the shards follow a list of deleted containers.
    pub(crate) const fn retains_deletions(self) -> bool {
        self.generation >= RELEASE_0_5
    }

    /// Whether removals and lost disks have a record, which outlasts their events.
    pub(crate) const fn records_removals(self) -> bool {
        self.generation >= RELEASE_0_6
    }

    pub(crate) const fn splits_in_parallel(self) -> bool {
        self.generation >= RELEASE_0_6
    }

    /// Whether a new container rejects JSON arrays and objects as shard keys.
    pub(crate) const fn requires_scalar_keys(self) -> bool {
        self.has(Feature::TypedJson)
    }

    /// Whether mutual TLS stays once it is required.
    pub(crate) const fn keeps_mutual_tls(self) -> bool {
        self.has(Feature::SecureDefaults)
    }

    /// Records the generations that a command shows the members to have, after it was applied under these rules.
    pub(crate) fn advance(self, state: &mut ClusterState, command: &Command) {
        state.generation = state.generation.max(command.generation());
        if let Command::CompleteIndexes { known_by_all, .. } = *command {
            state.index_generation = state.index_generation.max(known_by_all);
            if known_by_all >= RELEASE_0_5 {
                describe_earlier_loss(state);
            }
        }
        if state.published_generation() > self.generation {
            state.version += 1;
        }
    }
}

impl ClusterState {
    /// The generation in the cluster map. Before 0.3.0, it was reached without a new version of the map.
    pub(crate) fn published_generation(&self) -> u32 {
        Some(self.cluster_generation()).filter(|reached| *reached >= RELEASE_0_3).unwrap_or(0)
    }
}

/// Releases before 0.5.0 kept only the time of a loss. It gets a full record, so that it is repaired.
fn describe_earlier_loss(state: &mut ClusterState) {
    if state.shards.data_lost_ms.is_some() && state.shards.losses.is_empty() {
        let at = Timestamp::from_ms(state.shards.timeline());
        state.shards.record_loss(Vec::new(), at, at);
        state.version += 1;
    }
}
