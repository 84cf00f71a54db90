//! Commands about nodes: names are reserved, nodes register, go down, come back and are removed.

use crate::cluster::{ClusterState, NodeRecord, Removal, shorten};
use crate::limits::{ADDRESS_BYTES_MAX, NODES_MAX, REMOVED_MAX};
use crate::migrations::Rules;
use crate::node_state::{Level, NodeState};
use crate::outcome::Outcome;
use crate::refusal::Refusal;
use phoenixmldb_types::limits::IDENTIFIER_BYTES_MAX;
use phoenixmldb_types::{MapNode, NodeName};

/// Checks the description that a node registers with.
fn check_node(node: &MapNode, version: &str) -> Result<(), Refusal> {
    let refuse = |rule| Err(Refusal::BadNode { name: node.name.to_string(), rule });
    for (what, address) in [("client address", &node.client_address), ("peer address", &node.peer_address)] {
        if address.is_empty() || address.len() > ADDRESS_BYTES_MAX {
            return refuse(format!("its {what} has {} bytes, not 1 to {ADDRESS_BYTES_MAX}", address.len()));
        }
    }
    for (what, text) in [("zone", node.zone.as_str()), ("version", version)] {
        if text.len() > IDENTIFIER_BYTES_MAX {
            return refuse(format!("its {what} has {} bytes, more than {IDENTIFIER_BYTES_MAX}", text.len()));
        }
    }
    if !node.controller && !node.data {
        return refuse("it has neither the data nor the controller role".to_owned());
    }
    Ok(())
}

pub(crate) fn announce(state: &mut ClusterState, node: &NodeName, now_ms: u64) -> Result<Outcome, Refusal> {
    if let Some(known) = state.nodes.get(node) {
        let (name, address) = (node.to_string(), known.node.peer_address.clone());
        return Err(Refusal::NameTaken { name, address });
    }
    if state.announced.contains_key(node) {
        return Ok(Outcome::Done);
    }
    if state.nodes.len() + state.announced.len() >= NODES_MAX {
        return Err(Refusal::TooMany { what: "nodes".to_owned(), max: NODES_MAX });
    }
    state.announced.insert(node.clone(), now_ms);
    state.record(now_ms, Level::Info, node.as_str(), "will join", "operator");
    Ok(Outcome::Done)
}

pub(crate) fn forget(state: &mut ClusterState, node: &NodeName, now_ms: u64) -> Result<Outcome, Refusal> {
    if state.announced.remove(node).is_some() {
        state.awaited.remove(node);
        state.record(now_ms, Level::Info, node.as_str(), "will not join", "operator");
        return Ok(Outcome::Deleted(true));
    }
    let Some(known) = state.nodes.get(node) else {
        if state.removed.values().any(|removed| removed == node) {
            return Ok(Outcome::Deleted(false));
        }
        let known = state.nodes.keys().chain(state.announced.keys()).map(ToString::to_string).collect();
        return Err(Refusal::NodeNotFound { name: node.to_string(), known });
    };
    let copies = state.replicas_on(node);
    if copies > 0 {
        return Err(Refusal::NodeInUse { name: node.to_string(), copies });
    }
    if known.node.controller {
        return Err(Refusal::NodeVotes(node.to_string()));
    }
    let disk = known.node.raft_id;
    if state.removed.len() >= REMOVED_MAX {
        // Any of them will do: disks are not kept in the order of their removal, and what matters is the bound.
        state.removed.pop_first();
    }
    state.removed.insert(disk, node.clone());
    state.nodes.remove(node);
    state.version += 1;
    state.record(now_ms, Level::Info, node.as_str(), "removed", "operator");
    Ok(Outcome::Deleted(true))
}

pub(crate) fn register(
    state: &mut ClusterState,
    node: &MapNode,
    version: &str,
    rules: Rules,
    now_ms: u64,
) -> Result<Outcome, Refusal> {
    check_node(node, version)?;
    if let Some(removed) = state.removed.get(&node.raft_id) {
        return Err(Refusal::NodeRemoved(removed.to_string()));
    }
    if let Some(known) = state.by_raft_id(node.raft_id)
        && known.name != node.name
    {
        return Err(Refusal::NameMismatch { known: known.name.to_string(), given: node.name.to_string() });
    }
    state.is_member(&node.name, node.raft_id)?;
    let mut record = NodeRecord {
        node: node.clone(),
        version: version.to_owned(),
        since_ms: now_ms,
        state: NodeState::Joining,
        reason: String::new(),
        state_since_ms: now_ms,
        draining: false,
        removal: None,
        maintenance_since_ms: None,
    };
    let text = match state.nodes.get(&node.name) {
        Some(known) => {
            record = NodeRecord { node: record.node, version: record.version, ..known.clone() };
            // The vote in the command may predate a change of the voters.
            if rules.keeps_votes() {
                record.node.controller = known.node.controller;
            }
            if *known == record {
                return Ok(Outcome::Done);
            }
            if !node.data && state.holds_replicas(&node.name) {
                return Err(Refusal::NodeInUse { name: node.name.to_string(), copies: state.replicas_on(&node.name) });
            }
            (known.node.peer_address != node.peer_address)
                .then(|| format!("moved from {} to {}", known.node.peer_address, node.peer_address))
        }
        None if state.nodes.len() >= NODES_MAX => {
            return Err(Refusal::TooMany { what: "nodes".to_owned(), max: NODES_MAX });
        }
        None => Some(format!("joined at {}", node.peer_address)),
    };
    if let Some(text) = text {
        state.record(now_ms, Level::Info, node.name.as_str(), &text, "control");
    }
    state.announced.remove(&node.name);
    state.awaited.remove(&node.name);
    state.nodes.insert(node.name.clone(), record);
    state.version += 1;
    Ok(Outcome::Done)
}

/// Gives a node whose disk is lost the name `former`, and begins to remove it. Its own name is reserved for a node with
/// another disk.
pub(crate) fn replace_disk(
    state: &mut ClusterState,
    node: &NodeName,
    former: &NodeName,
    rules: Rules,
    now_ms: u64,
) -> Result<Outcome, Refusal> {
    if state.nodes.contains_key(former) || state.announced.contains_key(former) {
        return Err(Refusal::FormerNameTaken(former.to_string()));
    }
    let Some(mut record) = state.nodes.remove(node) else {
        let known = state.nodes.keys().map(ToString::to_string).collect();
        return Err(Refusal::NodeNotFound { name: node.to_string(), known });
    };
    record.node.name.clone_from(former);
    record.draining = true;
    let replicas = state.replicas_on(node);
    if rules.records_removals() {
        record.removal = Some(Removal { since_ms: now_ms, replicas, is_lost_disk: true });
        state.awaited.insert(node.clone());
    }
    state.nodes.insert(former.clone(), record);
    state.announced.insert(node.clone(), now_ms);
    let children = state.shards.splits.iter_mut().flat_map(|split| &mut split.children);
    let shards = state.shards.shards.iter_mut().chain(children).flat_map(|shard| &mut shard.replicas);
    let moving = state.moves.values_mut().flat_map(|one| [Some(&mut one.from), one.to.as_mut()]).flatten();
    for replica in shards.chain(&mut state.shards.clock).chain(moving).filter(|replica| replica.node == *node) {
        replica.node.clone_from(former);
    }
    state.version += 1;
    let text = format!("its disk is lost: {replicas} copies are made again, and {former} is removed");
    state.record(now_ms, Level::Warn, node.as_str(), &text, "operator");
    Ok(Outcome::Done)
}

/// Records a node's new state. Only going down and coming back are events: short stumbles would fill the list.
pub(crate) fn node_state_changed(
    state: &mut ClusterState,
    node: &NodeName,
    new: NodeState,
    reason: &str,
    now_ms: u64,
) -> Result<Outcome, Refusal> {
    let record =
        state.nodes.get_mut(node).ok_or_else(|| Refusal::NodeNotFound { name: node.to_string(), known: Vec::new() })?;
    let old = record.state;
    // A new control leader calls every node joining until its first heartbeat, which is no news of a known node.
    if old == new || new == NodeState::Joining {
        return Ok(Outcome::Done);
    }
    (record.state, record.state_since_ms) = (new, now_ms);
    record.reason = shorten(reason);
    let why = if reason.is_empty() { String::new() } else { format!(": {reason}") };
    match (old, new) {
        (_, NodeState::Down) => {
            state.record(now_ms, Level::Warn, node.as_str(), &format!("is down{why}"), "control");
        }
        (NodeState::Down, _) => {
            state.record(now_ms, Level::Info, node.as_str(), &format!("is back{why}"), "control");
        }
        (NodeState::Joining | NodeState::Healthy | NodeState::Suspect, _) => {}
    }
    Ok(Outcome::Done)
}
