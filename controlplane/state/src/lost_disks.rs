//! Lost disks stay in the state under other names until their replicas are made again: `node3-old` for a disk of `node3`. Where
//! nothing is left to make them from, a shard goes on with what there is.

use crate::cluster::{ClusterState, subject};
use crate::command::{Arrangement, Loss};
use crate::migrations::{Rules, removals};
use crate::node_state::Level;
use crate::outcome::Outcome;
use crate::placing::check_replicas;
use crate::refusal::Refusal;
use crate::value_directories;
use phoenixmldb_types::shard_map::Replica;
use phoenixmldb_types::{GroupId, NodeName, Timestamp};

/// The node whose lost disk has this name: `node3` for `node3-old` and `node3-old2`.
#[must_use]
pub fn node_of_lost_disk(name: &NodeName) -> Option<&str> {
    let (node, number) = name.as_str().rsplit_once("-old")?;
    number.bytes().all(|byte| byte.is_ascii_digit()).then_some(node)
}

impl ClusterState {
    /// The node whose lost disk has this name. `None`: it is the name of a node, even if it looks like that of a lost disk.
    #[must_use]
    pub fn lost_disk_of<'a>(&self, name: &'a NodeName) -> Option<&'a str> {
        let node = node_of_lost_disk(name)?;
        let record = self.nodes.get(name).filter(|record| record.draining)?;
        let removal = record.removal;
        removal.map_or_else(|| removals::is_lost_disk(self, node, name), |known| known.is_lost_disk).then_some(node)
    }

    /// Nodes whose disks were given up, and that have not come back with another one.
    pub fn awaited_nodes(&self) -> impl Iterator<Item = &NodeName> {
        self.announced
            .iter()
            .filter(|(node, since_ms)| self.awaited.contains(*node) || removals::is_awaited(self, node, **since_ms))
            .map(|(node, _)| node)
    }

    /// Nodes that have not come back with another disk yet, and whose lost disk has a vote in the control group.
    pub fn awaited_voters(&self) -> impl Iterator<Item = &NodeName> {
        let lost = |node: &NodeName| {
            let voting = self.nodes.values().filter(|record| record.draining && record.node.controller);
            voting.filter_map(|record| node_of_lost_disk(&record.node.name)).any(|name| name == node.as_str())
        };
        self.announced.keys().filter(move |node| lost(node))
    }
}

/// Leaves each of these shards with a single replica.
pub(crate) fn restart_shards(
    state: &mut ClusterState,
    shards: &[Arrangement],
    rules: Rules,
    now_ms: u64,
) -> Result<Outcome, Refusal> {
    check_replicas(state, shards.iter().flat_map(|one| &one.replicas)).map_err(Refusal::BadPlan)?;
    let is_single = |one: &&Arrangement| one.replicas.len() == 1 && state.shards.shard(one.shard).is_some();
    if let Some(wrong) = shards.iter().find(|one| !is_single(one)) {
        return Err(Refusal::BadPlan(format!(
            "shard {} does not exist or would not have exactly one replica",
            wrong.shard
        )));
    }
    if rules.begins_timelines() {
        state.shards.begin_timeline(now_ms);
    }
    for Arrangement { shard, replicas } in shards {
        let Some(replica) = replicas.first() else { continue };
        let group = GroupId::shard(*shard);
        let (left, lost): (Vec<_>, Vec<_>) =
            state.shards.replicas_of(group).iter().partition(|known| *known == replica);
        let lost: Vec<&str> = lost.iter().map(|known| known.node.as_str()).collect();
        let text = match left.is_empty() {
            true => format!("begins again on {} without documents: no copy is left", replica.node),
            false => {
                format!("goes on with the copy on {} alone: what only {} had is lost", replica.node, lost.join(", "))
            }
        };
        state.moves.remove(&group);
        // The children were on the same lost nodes.
        if let Some(parent) = state.shards.split_of(*shard).map(|split| split.parent) {
            state.shards.drop_split(parent);
        }
        state.shards.leave_alone(*shard, replica.clone());
        state.version += 1;
        state.record(now_ms, Level::Warn, &subject(group), &text, "operator");
    }
    Ok(Outcome::Done)
}

pub(crate) fn record_loss(
    state: &mut ClusterState,
    loss: &Loss,
    rules: Rules,
    now_ms: u64,
) -> Result<Outcome, Refusal> {
    check_replicas(state, loss.oracle.iter()).map_err(Refusal::BadPlan)?;
    if !loss.shards.is_empty() {
        restart_shards(state, &loss.restarts, rules, now_ms)?;
        state.shards.record_loss(loss.shards.clone(), loss.intact_until, loss.resumed_at);
        let shards: Vec<String> = loss.shards.iter().map(ToString::to_string).collect();
        let text = format!("a new timeline begins, because commits may have been lost in shard {}", shards.join(", "));
        state.record(now_ms, Level::Warn, "control", &text, "operator");
    }
    if let Some(replica) = &loss.oracle {
        restart_oracle(state, replica, loss.resumed_at, now_ms);
    }
    state.shards.abandoned.extend(&loss.abandoned);
    state.version += 1;
    Ok(Outcome::Done)
}

pub(crate) fn restart_oracle(state: &mut ClusterState, replica: &Replica, floor: Timestamp, now_ms: u64) {
    state.moves.remove(&GroupId::ORACLE);
    state.shards.restart_oracle(replica.clone(), floor);
    let text = format!("the timestamp oracle restarts on {} alone", replica.node);
    state.record(now_ms, Level::Warn, "clock", &text, "operator");
}

pub(crate) fn record_repair(state: &mut ClusterState, timeline: u64, rules: Rules, now_ms: u64) -> Outcome {
    if state.shards.timeline() == timeline && state.shards.awaits_repair() {
        state.shards.losses.iter_mut().for_each(|loss| loss.is_repaired = true);
        let deleted = state.deleted.containers.iter_mut().map(|deleted| &mut deleted.container);
        for container in state.containers.values_mut().chain(deleted) {
            value_directories::rebuild(container, |known| !value_directories::is_canceled(known), rules, now_ms);
        }
        state.version += 1;
        state.record(
            now_ms,
            Level::Info,
            "control",
            "name directories and schemas are repaired after the loss of data",
            "control",
        );
    }
    Outcome::Done
}
