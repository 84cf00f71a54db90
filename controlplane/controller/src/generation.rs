//! Raises the cluster generation: automatically once every member runs this release, or on request if nodes hold it.

use crate::controller::Controller;
use crate::heartbeats::Health;
use crate::upgrade::{is_held, outdated};
use phoenixmldb_proto::PublicError;
use phoenixmldb_state::{ClusterState, Command, GENERATION};
use phoenixmldb_types::generation::{COMPLETE_UPGRADE, FIRST_PUBLISHED_GENERATION};
use phoenixmldb_types::{Code, NodeName, RaftId, boxed};

impl Controller {
    /// Fails for a command that would end the possibility of a rollback as a side effect.
    pub(crate) fn check_upgrade_allows(&self, command: &Command) -> Result<(), PublicError> {
        let state = self.state.borrow().clone();
        let is_raise = matches!(command, Command::CompleteIndexes { .. });
        let is_new = !is_raise && command.generation() > state.generation;
        if is_new && (command.generation() > FIRST_PUBLISHED_GENERATION || is_held(&state, &self.heartbeats.lock())) {
            let message = "this change is unavailable until the upgrade is finalized";
            return Err(PublicError::new(Code::Refused, message).help(COMPLETE_UPGRADE));
        }
        Ok(())
    }

    /// Records that all nodes know the newest commands, as soon as that is so. Later, when one of them is lost, nobody could
    /// tell, and the command that replaces it, or a new index, would be refused.
    pub(crate) async fn raise_generation(&self, state: &ClusterState) -> Result<(), PublicError> {
        if state.cluster_generation() >= GENERATION {
            return Ok(());
        }
        let is_due = {
            let heartbeats = self.heartbeats.lock();
            !is_held(state, &heartbeats) && outdated(state, &heartbeats).is_empty()
        };
        if is_due && self.all_voters_registered(state) { self.propose_raise().await } else { Ok(()) }
    }

    async fn propose_raise(&self) -> Result<(), PublicError> {
        // Changes nothing but the generations.
        let raise = Command::CompleteIndexes { all: Vec::new(), known_by_all: GENERATION, now_ms: self.now_ms() };
        self.propose(&raise).await.map(drop)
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
        self.propose_raise().await?;
        // The operator may use a new feature through any node next.
        let version = self.state.borrow().version;
        self.wait_until_known(version).await;
        Ok(true)
    }
}
