//! Shards whose majority is lost for good go on with what is left of them, when an operator accepts what that costs.

use crate::controller::Controller;
use crate::copies::Planner;
use crate::heartbeats::{Health, Heartbeats};
use phoenixmldb_proto::PublicError;
use phoenixmldb_proto::admin::{AcceptDataLossResponse, ShardLeft};
use phoenixmldb_state::{Arrangement, ClusterState, Command};
use phoenixmldb_types::shard_map::Replica;
use phoenixmldb_types::{Code, GroupId, ShardId, boxed};
use std::time::Duration;

/// Whether a shard has no leader, and most of its copies are on nodes that are down. While a copy moves, nobody knows whether the
/// old one or the new one votes, so the shard may need either.
pub(crate) fn lacks_majority(state: &ClusterState, heartbeats: &Heartbeats, shard: ShardId, now: Duration) -> bool {
    let group = GroupId::shard(shard);
    let (copies, moves) = (state.shards.copies(group), state.moves.get(&group));
    let is_lost_without = |left_out: Option<&Replica>| {
        let voters = copies.iter().filter(|copy| Some(*copy) != left_out);
        let (lost, others): (Vec<_>, Vec<_>) =
            voters.partition(|copy| heartbeats.health(&copy.node, now) == Health::Down);
        others.len() <= lost.len()
    };
    let old_and_new = [moves.and_then(|one| one.to.as_ref()), moves.map(|one| &one.from)];
    heartbeats.leader(group, now).is_none() && old_and_new.into_iter().any(is_lost_without)
}

/// The copy with which a shard goes on: the one that has most of its log, or a new one on the node with the fewest copies.
/// Errors: most copies answer or are expected back; nobody can take the shard.
fn last_copy(planner: &Planner<'_>, shard: ShardId) -> Result<Replica, PublicError> {
    let refused = |message: String, help: &str| PublicError::new(Code::Refused, message).help(help);
    let Planner { state, heartbeats, now } = *planner;
    let (lost, there): (Vec<&Replica>, Vec<&Replica>) = (state.shards.copies(GroupId::shard(shard)).iter())
        .partition(|copy| heartbeats.health(&copy.node, now) == Health::Down);
    if !lacks_majority(state, heartbeats, shard, now) {
        let there = there.iter().map(|copy| copy.node.as_str()).collect::<Vec<_>>().join(", ");
        let message = format!("shard {shard} still has a quorum on {there}, so there is no data loss to accept");
        return Err(refused(message, "phoenixmldb-cluster shards"));
    }
    if let Some(away) = lost.iter().map(|copy| &copy.node).find(|name| state.is_in_maintenance(name)) {
        let message =
            format!("shard {shard} has a replica on {away}, which is in maintenance and is expected to return");
        return Err(refused(message, &format!("start {away}")));
    }
    if let Some(copy) = there.iter().find(|copy| heartbeats.health(&copy.node, now) != Health::Healthy) {
        let message = format!("shard {shard} has a replica on {}, which is starting or not responding", copy.node);
        return Err(refused(message, "retry when the node responds or is marked down"));
    }
    let log = |copy: &&&Replica| {
        let report = heartbeats.get(&copy.node)?.groups.get(&GroupId::shard(shard).0)?;
        Some((report.committed, report.last_index))
    };
    if let Some(best) = there.iter().max_by_key(log) {
        return Ok((*best).clone());
    }
    let target = planner.targets().into_iter().min_by_key(|node| state.copies_on(&node.name));
    let target = target.ok_or_else(|| {
        refused(format!("no data node can host shard {shard}"), "add a data node first: phoenixmldb-cluster join")
    })?;
    Ok(Replica { node: target.name, raft_id: target.raft_id })
}

impl Controller {
    /// Lets shards go on with one copy, and says where. A repeated call changes nothing. Errors: there is no such shard; a shard
    /// has a majority, or may get it back.
    #[boxed]
    pub async fn accept_data_loss(&self, shards: &[ShardId]) -> Result<AcceptDataLossResponse, PublicError> {
        self.confirm_leader().await?;
        self.wait_for_heartbeats().await;
        let (state, now_ms) = (self.state.borrow().clone(), self.clock.wall_ms());
        let (mut left, mut plans) = (Vec::new(), Vec::new());
        for &shard in shards {
            let copies = state.shards.copies(GroupId::shard(shard));
            if state.shards.shard(shard).is_none() {
                let message = state.shards.why_missing(shard);
                return Err(PublicError::new(Code::InvalidArgument, message).help("phoenixmldb-cluster shards"));
            }
            let before = state.shards.alone_since(GroupId::shard(shard)).and(copies.first());
            let copy = match before {
                Some(copy) => copy.clone(),
                None => {
                    let (heartbeats, now) = (self.heartbeats.lock(), self.clock.monotonic());
                    let copy = last_copy(&Planner { state: &state, heartbeats: &heartbeats, now }, shard)?;
                    plans.push(Arrangement { shard, replicas: vec![copy.clone()] });
                    copy
                }
            };
            let (node, has_documents) = (copy.node.to_string(), copies.contains(&copy));
            left.push(ShardLeft { shard: shard.0, node, has_documents });
        }
        if !plans.is_empty() {
            self.propose(&Command::AcceptDataLoss { shards: plans, now_ms }).await?;
        }
        Ok(AcceptDataLossResponse { shards: left })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::{Beat, cluster, join, name};
    use phoenixmldb_proto::internal::GroupReport;
    use phoenixmldb_state::{Relocation, apply};

    const NOW: Duration = Duration::from_secs(60);
    const SHARD: ShardId = ShardId(1);

    /// The nodes have just sent a heartbeat, in which their copies of the shard end at these entries.
    fn heard(nodes: &[(u64, u64)]) -> Heartbeats {
        let mut heartbeats = Heartbeats::since(Duration::ZERO);
        for (n, last_index) in nodes {
            Beat::default().send(*n, NOW, &mut heartbeats);
            let mut last = heartbeats.get(&name(*n)).unwrap().clone();
            let report = GroupReport { committed: *last_index, last_index: *last_index, ..GroupReport::default() };
            last.groups.insert(GroupId::shard(SHARD).0, report);
            heartbeats.record(name(*n), last);
        }
        heartbeats
    }

    fn chosen(state: &ClusterState, heartbeats: &Heartbeats) -> Result<String, String> {
        let planner = Planner { state, heartbeats, now: NOW };
        last_copy(&planner, SHARD).map(|copy| copy.node.to_string()).map_err(|error| error.message)
    }

    #[test]
    fn a_shard_goes_on_with_the_copy_that_has_most() {
        let mut state = cluster();
        join(&mut state, 4, false);
        join(&mut state, 5, false);
        assert_eq!(chosen(&state, &heard(&[(3, 7), (4, 0)])), Ok("node3".into()));
        assert_eq!(chosen(&state, &heard(&[(4, 0), (5, 0)])), Ok("node4".into()), "no copy is left");
        let refused = chosen(&state, &heard(&[(1, 7), (3, 7)])).unwrap_err();
        assert!(refused.contains("still has a quorum on node1, node3"), "{refused}");
        assert!(chosen(&state, &heard(&[])).unwrap_err().contains("no data node"));
        // While the copy of node3 moves to node4, a majority may need either of them.
        let mut moving = state.clone();
        let copy = |n: u64| Replica { node: name(n), raft_id: phoenixmldb_types::RaftId(n) };
        let replicas = [1, 2, 4, 3].map(copy).to_vec();
        let moves = vec![Relocation { group: GroupId::shard(SHARD), from: copy(3), replicas }];
        apply(&mut moving, &Command::BeginMoves { moves, reason: String::new(), now_ms: 5 });
        assert_eq!(chosen(&moving, &heard(&[(1, 7), (4, 2)])), Ok("node1".into()));
        let away = Command::SetMaintenance { nodes: vec![name(2)], begins: true, now_ms: 5 };
        apply(&mut state, &away);
        assert!(chosen(&state, &heard(&[(3, 7)])).unwrap_err().contains("in maintenance"));
    }
}
