//! Who votes in the control group. `votes.rs` decides, and this file lets the group agree on it.
//!
//! ```text
//!  a node joins, and there are fewer than three votes ─┐
//!  a voter is lost or being removed ───────────────────┴─► SetControllers: the node opens its replica of the group
//!                                                             └─► the group gives it a vote, and takes that of the other node
//!                                                                   └─► SetControllers: the other node deletes its replica
//! ```

use crate::controller::Controller;
use crate::heartbeats::Health;
use crate::votes::{control_nodes, vote_steps};
use phoenixmldb_placement::{ControlNode, Future};
use phoenixmldb_proto::PublicError;
use phoenixmldb_raft::GroupStatus;
use phoenixmldb_state::{ClusterState, Command};
use phoenixmldb_types::{Code, NodeName};

impl Controller {
    /// Gives nodes a vote in the control group, and takes it from those that are lost or being removed.
    pub(crate) async fn change_controllers(&self, state: &ClusterState) {
        let GroupStatus { voters, joint, .. } = self.group.status();
        if joint {
            // A change of members is under way, and has to end first.
            return;
        }
        let steps = vote_steps(state, &self.heartbeats.lock(), &voters, self.clock.monotonic());
        let now_ms = self.clock.wall_ms();
        if !steps.added.is_empty() {
            let (added, reason) = (steps.added, steps.reason);
            self.propose_or_log(&Command::SetControllers { added, removed: Vec::new(), reason, now_ms }).await;
            return;
        }
        if steps.voters.is_empty() {
            return;
        }
        match self.group.change_members(&steps.voters).await {
            Ok(true) if !steps.removed.is_empty() => {
                let (removed, reason) = (steps.removed, steps.reason);
                self.propose_or_log(&Command::SetControllers { added: Vec::new(), removed, reason, now_ms }).await;
            }
            Ok(_) => {}
            Err(error) => tracing::debug!(%error, "the voters of the control group cannot change yet"),
        }
    }

    /// Makes sure that the control group can do without this node. If no other node votes, a free one gets a vote first.
    /// Errors: there is none, or too few of the others answer.
    pub(crate) async fn prepare_to_lose_vote(&self, state: &ClusterState, node: &NodeName) -> Result<(), PublicError> {
        let (others, silent, free) = {
            let (heartbeats, now) = (self.heartbeats.lock(), self.clock.monotonic());
            let nodes = control_nodes(state, &heartbeats, &self.group.status().voters, now);
            let other = |one: &&ControlNode| one.name != *node && one.future != Future::Leaves;
            let others: Vec<NodeName> =
                nodes.iter().filter(other).filter(|one| one.votes).map(|one| one.name.clone()).collect();
            let is_silent = |name: &&NodeName| heartbeats.health(name, now) != Health::Healthy;
            let silent: Vec<String> = others.iter().filter(is_silent).map(ToString::to_string).collect();
            let free = nodes.iter().filter(other).find(|one| !one.votes && one.is_ready).map(|one| one.name.clone());
            (others, silent, free)
        };
        // The group already does without a node that is down.
        let is_down = self.heartbeats.lock().health(node, self.clock.monotonic()) == Health::Down;
        if others.is_empty() {
            let Some(free) = free else { return Ok(()) };
            let (reason, now_ms) = (format!("{node} is being removed"), self.clock.wall_ms());
            self.propose(&Command::SetControllers { added: vec![free], removed: Vec::new(), reason, now_ms }).await?;
        } else if silent.len() * 2 >= others.len() && !is_down {
            let message =
                format!("the control group has no quorum without {node}: no response from {}", silent.join(", "));
            return Err(PublicError::new(Code::Refused, message).help(format!("start {} first", silent.join(", "))));
        }
        Ok(())
    }
}
