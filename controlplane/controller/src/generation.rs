//! The generation gate of the control plane, and the raising of the generation. `upgrade.rs` decides when.

use crate::controller::Controller;
use crate::heartbeats::Health;
use crate::upgrade::{due_generation, outdated};
use phoenixmldb_proto::PublicError;
use phoenixmldb_state::{ClusterState, Command};
use phoenixmldb_types::generation::COMPLETE_UPGRADE;
use phoenixmldb_types::{Code, GENERATION, NodeName, RaftId, boxed};

impl Controller {
    /// Fails for a command that would stop a controller, or end the possibility of a rollback as a side effect.
    pub(crate) fn check_generation(&self, command: &Command) -> Result<(), PublicError> {
        match command.feature().filter(|feature| feature.generation() > self.state.borrow().generation) {
            Some(feature) => Err(PublicError::new(Code::Refused, feature.refusal()).help(COMPLETE_UPGRADE)),
            None => Ok(()),
        }
    }

    /// Raises the generation as soon as that is due, because a member that is lost later could no longer report its release.
    pub(crate) async fn raise_generation(&self, state: &ClusterState, places_shards: bool) -> Result<(), PublicError> {
        if state.cluster_generation() >= GENERATION {
            return Ok(());
        }
        let all_registered = self.all_voters_registered(state);
        let due = due_generation(state, &self.heartbeats.lock(), all_registered, places_shards);
        let Some(due) = due else { return Ok(()) };
        self.propose(&Command::raise_generation(due, self.now_ms())).await.map(drop)
    }

    /// Raises the generation although it is held, and returns whether that was still to do. Error: a member has not
    /// reported this release.
    #[boxed]
    pub async fn finalize_upgrade(&self) -> Result<bool, PublicError> {
        self.confirm_leader().await?;
        self.wait_for_heartbeats().await;
        let state = self.state.borrow().clone();
        if state.cluster_generation() >= GENERATION {
            return Ok(false);
        }
        let mut missing = outdated(&state, &self.heartbeats.lock());
        let voters = self.group.status().voters.into_values();
        missing.extend(voters.filter(|peer| state.by_raft_id(RaftId(peer.raft_id)).is_none()).map(|peer| peer.name));
        // A node that has stopped since its last heartbeat may be in the middle of a rollback.
        let is_away = |name: &&NodeName| self.heartbeats.lock().health(name, self.clock.monotonic()) != Health::Healthy;
        missing.extend(state.nodes.keys().filter(is_away).map(ToString::to_string));
        missing.sort();
        missing.dedup();
        if !missing.is_empty() {
            let message = format!("not every node is running the new version: waiting for {}", missing.join(", "));
            let help = "upgrade, start or remove these nodes; see: phoenixmldb-cluster members -o wide";
            return Err(PublicError::new(Code::Refused, message).help(help));
        }
        self.propose(&Command::raise_generation(GENERATION, self.now_ms())).await?;
        self.list_trusted_hosts().await?;
        let version = self.state.borrow().version;
        self.wait_until_known(version).await;
        Ok(true)
    }
}
