//! Operators remove nodes, and replace disks that are lost.

use crate::controller::{Controller, refused};
use crate::lost_groups::Acceptance;
pub use crate::lost_groups::ELECTING;
use phoenixmldb_proto::PublicError;
use phoenixmldb_state::{ClusterState, Command, Loss, Outcome, apply, node_of_lost_disk};
use phoenixmldb_types::{Code, NodeName, boxed};

/// Field of a refusal because a node runs: for how long it has been silent, in milliseconds.
pub const SILENT_MS: &str = "silent_ms";

/// Field of such a refusal if the node has sent this leader no heartbeat, so that its silence counts from the election.
pub const UNHEARD: &str = "unheard";

/// What a node whose disk is lost is called until its replicas are made again: `node3-old`, or `node3-old2` where that name is
/// taken. Error: the name of the node is so long that none can be made of it.
fn former_name(state: &ClusterState, node: &NodeName) -> Result<NodeName, PublicError> {
    let is_free = |name: &NodeName| !state.nodes.contains_key(name) && !state.announced.contains_key(name);
    let numbered = (2..).map(|number| format!("{node}-old{number}"));
    for text in std::iter::once(format!("{node}-old")).chain(numbered) {
        let name = NodeName::parse(&text).map_err(|_| {
            let message = format!("the name {node} is too long to be renamed to {node}-old");
            let help = format!("phoenixmldb-cluster remove-node {node}, then join the node under another name");
            PublicError::new(Code::Refused, message).help(help)
        })?;
        if is_free(&name) {
            return Ok(name);
        }
    }
    Err(PublicError::new(Code::Refused, format!("no name is available for the lost disk of {node}")))
}

/// The name that stands for a lost disk of the node whose replicas are being made again. A call may be repeated: the operator
/// may have ended the command, or lost its answer.
fn already_former(state: &ClusterState, node: &NodeName) -> Option<NodeName> {
    let is_former = |name: &NodeName| node_of_lost_disk(name) == Some(node.as_str());
    let mut going = state.nodes.values().filter(|record| record.draining).map(|record| &record.node.name);
    going.rfind(|name| is_former(name)).cloned()
}

/// Error: the name stands for a lost disk. It would keep its replicas and its vote, and never answer.
fn check_can_stay(state: &ClusterState, name: &NodeName) -> Result<(), PublicError> {
    let Some(node) = state.lost_disk_of(name) else { return Ok(()) };
    let message = format!("{name} is the abandoned disk of {node}, and its replicas are being rebuilt on other nodes");
    Err(PublicError::new(Code::Refused, message).help(format!("phoenixmldb-cluster ops wait rebuild-{node}")))
}

fn still_running(node: &NodeName, silent_ms: u64) -> PublicError {
    let message = format!("{node} is still running with its disk: it was last seen {} s ago", silent_ms / 1_000);
    let help = format!("stop {node}, empty its data directory and retry; this discards the replicas on that disk");
    PublicError::new(Code::Refused, message).help(help).with(SILENT_MS, silent_ms)
}

impl Controller {
    /// Begins to remove a node, or releases a name that was reserved. Returns whether there was such a node, and how many
    /// replicas have to move to other nodes first, that of the control group included. Errors: a group has no quorum without
    /// this node, or the command is refused.
    #[boxed]
    pub async fn remove(&self, node: NodeName) -> Result<(bool, usize), PublicError> {
        self.confirm_leader().await?;
        let (state, now_ms) = (self.state.borrow().clone(), self.clock.wall_ms());
        let votes = state.nodes.get(&node).is_some_and(|known| known.node.controller);
        let replicas = state.replicas_on(&node) + usize::from(votes);
        if replicas == 0 {
            let outcome = self.propose(&Command::Forget { node, now_ms }).await?;
            return Ok((outcome == Outcome::Deleted(true), 0));
        }
        self.observe(&state, |known| known.check_quorums_without(&node, &Loss::default()))?;
        let command = if votes {
            self.prepare_to_lose_vote(&state, &node).await?;
            Command::Drain { node, now_ms }
        } else {
            Command::SetDraining { node, draining: true, now_ms }
        };
        self.propose(&command).await?;
        Ok((true, replicas))
    }

    /// Stops the removal of a node, which keeps the replicas that it still has. Error: the name stands for a lost disk.
    #[boxed]
    pub async fn cancel_removal(&self, node: NodeName) -> Result<(), PublicError> {
        self.confirm_leader().await?;
        check_can_stay(&self.state.borrow(), &node)?;
        let command = Command::SetDraining { node, draining: false, now_ms: self.clock.wall_ms() };
        self.propose(&command).await.map(drop)
    }

    /// Keeps the shards of a node's lost disk from being re-replicated for a while.
    #[boxed]
    pub async fn postpone_rebuild(&self, node: NodeName, postpone_ms: u64) -> Result<(), PublicError> {
        self.confirm_leader().await?;
        self.postponed.lock().set(node, postpone_ms, self.clock.monotonic());
        Ok(())
    }

    /// The disk of a node is lost: its replicas are made again, and its name is free for a process with an empty folder.
    /// Returns the name that stands for the lost disk until then, and the number of its replicas. A repeated call changes
    /// nothing, and returns the same.
    ///
    /// Errors: the node answers, or has done so a moment ago; a group has no quorum without it.
    #[boxed]
    pub async fn replace_disk(&self, node: NodeName) -> Result<(NodeName, usize), PublicError> {
        self.confirm_leader().await?;
        let (state, now_ms) = (self.state.borrow().clone(), self.clock.wall_ms());
        let replicas = state.replicas_on(&node);
        let (is_gone, silent_ms, is_heard) = {
            let (heartbeats, now) = (self.heartbeats.lock(), self.clock.monotonic());
            (heartbeats.is_gone(&node, now), heartbeats.silent_ms(&node, now), heartbeats.get(&node).is_some())
        };
        let is_here = state.nodes.contains_key(&node);
        if let Some(former) = already_former(&state, &node).filter(|_| !is_here || !is_gone) {
            let replicas = state.replicas_on(&former);
            return Ok((former, replicas));
        }
        if is_here {
            if !is_gone {
                let refusal = still_running(&node, silent_ms);
                return Err(if is_heard { refusal } else { refusal.with(UNHEARD, true) });
            }
            self.observe(&state, |known| known.check_quorums_without(&node, &Loss::default()))?;
            self.prepare_to_lose_vote(&state, &node).await?;
        }
        let former = former_name(&state, &node)?;
        self.propose(&Command::ReplaceDisk { node, former: former.clone(), now_ms }).await?;
        Ok((former, replicas))
    }

    /// Rehearses the removals and rebuilds that are to follow a loss, because the loss cannot be taken back if they are refused.
    pub(crate) async fn check_giving_up(
        &self,
        state: &ClusterState,
        accepted: &Acceptance,
        loss: &Loss,
    ) -> Result<(), PublicError> {
        let now_ms = self.now_ms();
        let mut commands = vec![Command::RecordLoss { loss: loss.clone(), now_ms }];
        for node in accepted.nodes().filter(|node| !state.announced.contains_key(*node)) {
            self.observe(state, |known| known.check_quorums_without(node, loss))?;
            let now = self.clock.monotonic();
            let is_down = self.heartbeats.lock().is_gone(node, now);
            let record = state.nodes.get(node);
            if accepted.removed.contains(node) {
                commands.push(Command::Drain { node: node.clone(), now_ms });
            } else if is_down || record.is_none() {
                commands.push(Command::ReplaceDisk { node: node.clone(), former: former_name(state, node)?, now_ms });
            } else if already_former(state, node).is_none() {
                return Err(still_running(node, self.heartbeats.lock().silent_ms(node, now)));
            }
        }
        let mut rehearsal = state.clone();
        commands.iter().try_for_each(|command| match apply(&mut rehearsal, command) {
            Outcome::Refused(refusal) => Err(refused(&refusal)),
            _ => Ok(()),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::{cluster, join, name};
    use phoenixmldb_state::apply;

    #[test]
    fn a_lost_disk_cannot_be_told_to_stay() {
        let (mut state, former) = (cluster(), NodeName::parse("node3-old").unwrap());
        apply(&mut state, &Command::ReplaceDisk { node: name(3), former: former.clone(), now_ms: 5 });
        let refused = check_can_stay(&state, &former).unwrap_err();
        assert_eq!(refused.help, "phoenixmldb-cluster ops wait rebuild-node3");
        let mut node = state.nodes[&former].node.clone();
        (node.name, node.raft_id.0) = (name(3), 33);
        apply(&mut state, &Command::Register { node: node.clone(), version: String::new(), now_ms: 6 });
        assert_eq!(check_can_stay(&state, &former), Err(refused), "also when node3 is back");

        // An operator may give a node such a name.
        join(&mut state, 4, false);
        (node.name, node.raft_id.0, node.controller) = (NodeName::parse("node4-old").unwrap(), 44, false);
        apply(&mut state, &Command::Register { node: node.clone(), version: String::new(), now_ms: 7 });
        apply(&mut state, &Command::SetDraining { node: node.name.clone(), draining: true, now_ms: 8 });
        assert!(state.nodes[&node.name].draining && check_can_stay(&state, &node.name).is_ok());
    }
}
