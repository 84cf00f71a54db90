//! Operators take nodes out of service for a while: others lead, and their replicas go on following.

use crate::controller::Controller;
use crate::heartbeats::{Health, Heartbeats, has_vote};
use crate::problems::subject;
use phoenixmldb_proto::PublicError;
use phoenixmldb_raft::GroupStatus;
use phoenixmldb_state::{ClusterState, Command};
use phoenixmldb_types::{Code, GroupId, NodeName, RaftId, boxed};
use std::collections::BTreeSet;
use std::time::Duration;

/// The groups that nobody could lead at this moment without these nodes, and the nodes that would have to answer for that.
fn leaderless_without(
    state: &ClusterState,
    heartbeats: &Heartbeats,
    control: &GroupStatus,
    nodes: &[NodeName],
    now: Duration,
) -> (Vec<GroupId>, BTreeSet<NodeName>) {
    let voting = |group: GroupId| -> Vec<&NodeName> {
        if group == GroupId::CONTROL {
            let voters = control.agreed_voters.iter().filter_map(|id| state.by_raft_id(RaftId(*id)));
            return voters.map(|node| &node.name).collect();
        }
        let report = heartbeats.leader(group, now).map(|(_, report)| report);
        let votes = state.voters(group).filter(|replica| report.is_none_or(|report| has_vote(report, replica.raft_id)));
        votes.map(|replica| &replica.node).collect()
    };
    let (mut groups, mut silent) = (Vec::new(), BTreeSet::new());
    for group in state.shards.groups().map(|(group, _)| group).chain([GroupId::CONTROL]) {
        let voting = voting(group);
        if !voting.iter().any(|name| nodes.contains(name)) {
            continue;
        }
        let others = voting.into_iter().filter(|name| !nodes.contains(name) && !state.is_in_maintenance(name));
        let (there, gone): (Vec<&NodeName>, Vec<&NodeName>) =
            others.partition(|name| heartbeats.health(name, now) == Health::Healthy);
        if there.is_empty() {
            groups.push(group);
            silent.extend(gone.into_iter().cloned());
        }
    }
    (groups, silent)
}

impl Controller {
    /// The disks of the nodes in maintenance.
    #[must_use]
    pub fn maintained(&self) -> Vec<u64> {
        let state = self.state.borrow();
        let records = state.nodes.values().filter(|record| record.maintenance_since_ms.is_some());
        records.map(|record| record.node.raft_id.0).collect()
    }

    /// Begins or ends the maintenance of these nodes. Errors: nobody else could lead a group; there is no such node.
    #[boxed]
    pub async fn set_maintenance(&self, nodes: Vec<NodeName>, begins: bool) -> Result<(), PublicError> {
        self.confirm_leader().await?;
        if begins {
            self.wait_for_heartbeats().await;
            let state = self.state.borrow().clone();
            let new: Vec<NodeName> = nodes.iter().filter(|name| !state.is_in_maintenance(name)).cloned().collect();
            let (control, now) = (self.group.status(), self.clock.monotonic());
            let (groups, silent) = leaderless_without(&state, &self.heartbeats.lock(), &control, &new, now);
            // Without silent nodes the rules of the state refuse it, and say why.
            if let Some(first) = groups.first().filter(|_| !silent.is_empty()) {
                let list = |names: &mut dyn Iterator<Item = &NodeName>| {
                    names.map(NodeName::as_str).collect::<Vec<_>>().join(", ")
                };
                let (own, others) = (list(&mut new.iter()), list(&mut silent.iter()));
                let more = if groups.len() > 1 { format!(" (and {} more)", groups.len() - 1) } else { String::new() };
                let verb = if silent.len() == 1 { "is" } else { "are" };
                let message =
                    format!("only {own} can lead {}{more} right now: {others} {verb} not responding", subject(*first));
                return Err(PublicError::new(Code::Refused, message).help(format!("start {others} first")));
            }
        }
        self.propose(&Command::SetMaintenance { nodes, begins, now_ms: self.clock.wall_ms() }).await.map(drop)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::{Beat, cluster, control, name};

    #[test]
    fn a_node_stays_in_service_while_the_others_are_silent() {
        let now = Duration::from_secs(1);
        let found = |heard: &[u64], nodes: &[u64]| {
            let mut heartbeats = Heartbeats::since(Duration::ZERO);
            heard.iter().for_each(|n| Beat::default().send(*n, now, &mut heartbeats));
            let nodes: Vec<NodeName> = nodes.iter().copied().map(name).collect();
            let (groups, silent) = leaderless_without(&cluster(), &heartbeats, &control(), &nodes, now);
            (groups.len(), silent.len())
        };
        assert_eq!(found(&[1, 2, 3], &[2]), (0, 0));
        assert_eq!(found(&[1, 2], &[1]), (0, 0));
        assert_eq!(found(&[1], &[1]), (4, 2), "two shards, the timestamp oracle and the control group");
        assert_eq!(found(&[1, 2], &[1, 2]), (4, 1));
        assert_eq!(found(&[1, 2, 3], &[1, 2, 3]), (4, 0), "the state refuses that");
    }

    #[test]
    fn a_controller_whose_vote_is_not_agreed_takes_over_from_nobody() {
        let (now, mut heartbeats) = (Duration::from_secs(1), Heartbeats::since(Duration::ZERO));
        (1..=3).for_each(|n| Beat::default().send(n, now, &mut heartbeats));
        let control = GroupStatus { agreed_voters: [1].into(), ..control() };
        assert_eq!(leaderless_without(&cluster(), &heartbeats, &control, &[name(1)], now).0, [GroupId::CONTROL]);
    }
}
