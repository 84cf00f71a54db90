//! Lost disks stay in the state under other names until their copies are made again: `node3-old` for a disk of `node3`. Where
//! nothing is left to make them from, a shard goes on with what there is.

use crate::cluster::{ClusterState, subject};
use crate::command::Arrangement;
use crate::node_state::Level;
use crate::outcome::Outcome;
use crate::placing::check_replicas;
use crate::refusal::Refusal;
use phoenixmldb_types::{Feature, GroupId, NodeName};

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
        let node = node_of_lost_disk(name).filter(|_| self.nodes.get(name).is_some_and(|record| record.draining))?;
        let is_awaited = self.announced.keys().any(|known| known.as_str() == node);
        let told = format!("and {name} is removed");
        let was_lost = self.events.iter().any(|event| event.subject == node && event.text.ends_with(&told));
        (is_awaited || was_lost).then_some(node)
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

/// Leaves each of these shards with a single copy.
pub(crate) fn accept_data_loss(
    state: &mut ClusterState,
    shards: &[Arrangement],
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
    if state.cluster_generation() >= Feature::Changes.generation() {
        state.shards.data_lost_ms = Some(state.shards.data_lost_ms.map_or(now_ms, |last| now_ms.max(last + 1)));
    }
    for Arrangement { shard, replicas } in shards {
        let Some(copy) = replicas.first() else { continue };
        let group = GroupId::shard(*shard);
        let (left, lost): (Vec<_>, Vec<_>) = state.shards.copies(group).iter().partition(|known| *known == copy);
        let lost: Vec<&str> = lost.iter().map(|known| known.node.as_str()).collect();
        let text = match left.is_empty() {
            true => format!("begins again on {} without documents: no copy is left", copy.node),
            false => {
                format!("goes on with the copy on {} alone: what only {} had is lost", copy.node, lost.join(", "))
            }
        };
        state.moves.remove(&group);
        // The children were on the same lost nodes.
        if state.is_splitting(group) {
            state.shards.drop_split();
        }
        state.shards.leave_alone(*shard, copy.clone());
        state.version += 1;
        state.record(now_ms, Level::Warn, &subject(group), &text, "operator");
    }
    Ok(Outcome::Done)
}
