//! Operators remove nodes, and replace disks that are lost.

use crate::controller::Controller;
use crate::data_loss::lacks_majority;
use crate::heartbeats::Health;
use crate::problems::subject;
use phoenixmldb_proto::PublicError;
use phoenixmldb_state::{ClusterState, Command, Outcome, node_of_lost_disk};
use phoenixmldb_types::shard_map::Replica;
use phoenixmldb_types::{Code, GroupId, NodeName, ShardId, boxed};

/// Field of a refusal because a node runs: for how long it has been silent, in milliseconds.
pub const SILENT_MS: &str = "silent_ms";

/// What a node whose disk is lost is called until its copies are made again: `node3-old`, or `node3-old2` where that name is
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

/// The name that stands for a lost disk of the node whose copies are being made again. A call may be repeated: the operator
/// may have ended the command, or lost its answer.
fn already_former(state: &ClusterState, node: &NodeName) -> Option<NodeName> {
    let is_former = |name: &NodeName| node_of_lost_disk(name) == Some(node.as_str());
    let mut going = state.nodes.values().filter(|record| record.draining).map(|record| &record.node.name);
    going.rfind(|name| is_former(name)).cloned()
}

/// Error: the name stands for a lost disk. It would keep its copies and its vote, and never answer.
fn check_can_stay(state: &ClusterState, name: &NodeName) -> Result<(), PublicError> {
    let Some(node) = state.lost_disk_of(name) else { return Ok(()) };
    let message = format!("{name} is the abandoned disk of {node}, and its replicas are being rebuilt on other nodes");
    Err(PublicError::new(Code::Refused, message).help(format!("phoenixmldb-cluster ops wait rebuild-{node}")))
}

impl Controller {
    /// Begins to remove a node, or releases a name that was reserved. Returns whether there was such a node, and how many
    /// copies have to move to other nodes first, that of the control group included. Errors: a group has no quorum without
    /// this node, or the command is refused.
    #[boxed]
    pub async fn remove(&self, node: NodeName) -> Result<(bool, usize), PublicError> {
        self.confirm_leader().await?;
        let (state, now_ms) = (self.state.borrow().clone(), self.clock.wall_ms());
        let votes = state.nodes.get(&node).is_some_and(|known| known.node.controller);
        let copies = state.copies_on(&node) + usize::from(votes);
        if copies == 0 {
            let outcome = self.propose(&Command::Forget { node, now_ms }).await?;
            return Ok((outcome == Outcome::Deleted(true), 0));
        }
        self.check_quorums_without(&state, &node)?;
        let command = if votes {
            self.prepare_to_lose_vote(&state, &node).await?;
            Command::Drain { node, now_ms }
        } else {
            Command::SetDraining { node, draining: true, now_ms }
        };
        self.propose(&command).await?;
        Ok((true, copies))
    }

    /// Stops the removal of a node, which keeps the copies that it still has. Error: the name stands for a lost disk.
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

    /// The disk of a node is lost: its copies are made again, and its name is free for a process with an empty folder.
    /// Returns the name that stands for the lost disk until then, and the number of its copies. A repeated call changes
    /// nothing, and returns the same.
    ///
    /// Errors: the node answers, or has done so a moment ago; a group has no quorum without it.
    #[boxed]
    pub async fn replace_disk(&self, node: NodeName) -> Result<(NodeName, usize), PublicError> {
        self.confirm_leader().await?;
        let (state, now_ms) = (self.state.borrow().clone(), self.clock.wall_ms());
        let copies = state.copies_on(&node);
        let (health, silent_ms) = {
            let (heartbeats, now) = (self.heartbeats.lock(), self.clock.monotonic());
            (heartbeats.health(&node, now), heartbeats.silent_ms(&node, now))
        };
        let is_here = state.nodes.contains_key(&node);
        if let Some(former) = already_former(&state, &node).filter(|_| !is_here || health != Health::Down) {
            let copies = state.copies_on(&former);
            return Ok((former, copies));
        }
        if is_here {
            if health != Health::Down {
                let message =
                    format!("{node} is still running with its disk: it was last seen {} s ago", silent_ms / 1_000);
                let help =
                    format!("stop {node}, empty its data directory and retry; this discards the replicas on that disk");
                return Err(PublicError::new(Code::Refused, message).help(help).with(SILENT_MS, silent_ms));
            }
            self.check_quorums_without(&state, &node)?;
            self.prepare_to_lose_vote(&state, &node).await?;
        }
        let former = former_name(&state, &node)?;
        self.propose(&Command::ReplaceDisk { node, former: former.clone(), now_ms }).await?;
        Ok((former, copies))
    }

    /// Error: the node is down, and a group that has a copy on it has no leader. The copy is needed to make another.
    fn check_quorums_without(&self, state: &ClusterState, node: &NodeName) -> Result<(), PublicError> {
        let (heartbeats, now) = (self.heartbeats.lock(), self.clock.monotonic());
        if heartbeats.health(node, now) != Health::Down {
            return Ok(());
        }
        let is_here = |replicas: &[Replica]| replicas.iter().any(|copy| copy.node == *node);
        let here = state.shards.groups().filter(|(_, replicas)| is_here(replicas)).map(|(group, _)| group);
        // The children of a running split share the fate of their parent.
        let here = here.filter(|group| group.as_shard().is_none_or(|shard| state.shards.shard(shard).is_some()));
        let without: Vec<GroupId> = here.filter(|group| heartbeats.leader(*group, now).is_none()).collect();
        let Some(first) = without.first() else { return Ok(()) };
        let more = if without.len() > 1 { format!(" (and {} more)", without.len() - 1) } else { String::new() };
        let message = format!(
            "{}{more} has no quorum without {node}, whose replica is needed for re-replication",
            subject(*first)
        );
        let shards: Vec<ShardId> = without.iter().filter_map(|group| group.as_shard()).collect();
        let are_lost = shards.iter().all(|shard| lacks_majority(state, &heartbeats, *shard, now));
        let help = if are_lost && shards.len() == without.len() {
            let shards = shards.iter().map(|shard| format!("shard={shard}")).collect::<Vec<_>>().join(",");
            format!(
                "restart {node}; if that is impossible, abandon the data that only it holds: --accept-data-loss \
                 {shards}"
            )
        } else {
            format!("restart {node}")
        };
        Err(PublicError::new(Code::Refused, message).help(help))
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
