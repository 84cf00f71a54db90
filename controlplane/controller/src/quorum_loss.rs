//! Decides whether the control group may restart without its majority, and from which controller. Pure:
//! `link/recovery.rs` asks the members and carries it out.
//!
//! Every member must either answer or be declared lost, because any of them may hold the newest cluster map.

use phoenixmldb_proto::PublicError;
use phoenixmldb_proto::internal::InventoryResponse;
use phoenixmldb_raft::{ABANDONED, GroupStatus};
use phoenixmldb_state::{ClusterState, Recovery};
use phoenixmldb_types::shard_map::Replica;
use phoenixmldb_types::{ClusterMap, Code, ContainerId, MapNode, NodeName, RaftId, Timestamp};
use std::collections::{BTreeMap, BTreeSet};

/// The next step when there is no controller to continue from.
pub(crate) const RESTORE_ELSEWHERE: &str =
    "start a controller; if all are lost, restore a backup into a new cluster: phoenixmldb-cluster restore --help";

/// What a surviving member has reported.
#[derive(Clone, Debug, Default)]
pub(crate) struct Survivor {
    /// `None` without a replica of the control group.
    pub(crate) control_applied: Option<u64>,
    pub(crate) leads_control: bool,
    pub(crate) inventory: InventoryResponse,
}

#[derive(Clone, Debug)]
pub(crate) enum Answer {
    Given(Survivor),
    /// The member is running, but cannot take part, for this reason.
    Failed(String),
    Silent,
}

pub(crate) struct Survey {
    /// The newest map among the answers.
    pub(crate) map: ClusterMap,
    pub(crate) answers: BTreeMap<RaftId, Answer>,
}

fn refused(message: String, help: &str) -> PublicError {
    PublicError::new(Code::Refused, message).help(help)
}

fn names<'a>(nodes: impl Iterator<Item = &'a MapNode>, separator: &str) -> String {
    nodes.map(|node| node.name.as_str()).collect::<Vec<_>>().join(separator)
}

pub(crate) fn check_not_abandoned(state: &ClusterState, disk: RaftId) -> Result<(), PublicError> {
    if !state.shards.abandoned.contains(&disk) {
        return Ok(());
    }
    let help = "stop the node and empty its data directory; see: phoenixmldb-cluster rebuild-node --help";
    Err(PublicError::new(Code::IdentityMismatch, ABANDONED).help(help))
}

impl Survey {
    fn answer(&self, node: &MapNode) -> &Answer {
        self.answers.get(&node.raft_id).unwrap_or(&Answer::Silent)
    }

    fn survivors(&self) -> impl Iterator<Item = (&MapNode, &Survivor)> {
        self.map.nodes.iter().filter_map(|node| match self.answer(node) {
            Answer::Given(survivor) => Some((node, survivor)),
            Answer::Failed(_) | Answer::Silent => None,
        })
    }

    /// The disks of these members. Error: a name is not that of a member.
    pub(crate) fn disks_of(&self, lost: &[NodeName]) -> Result<BTreeSet<RaftId>, PublicError> {
        let disk = |name: &NodeName| {
            self.map.node(name).map(|node| node.raft_id).ok_or_else(|| {
                let message = format!("{name} is not a member; the members are {}", names(self.map.nodes.iter(), ", "));
                PublicError::new(Code::NodeNotFound, message).help("phoenixmldb-cluster status")
            })
        };
        lost.iter().map(disk).collect()
    }

    /// The controller to continue from: the one that has applied most. Errors: the control group has a leader; the members
    /// that are silent are not exactly the lost ones; no controller is left.
    pub(crate) fn choose_controller(&self, lost: &BTreeSet<RaftId>) -> Result<&MapNode, PublicError> {
        if let Some((leader, _)) = self.survivors().find(|(_, survivor)| survivor.leads_control) {
            let message = format!("the control group still has a quorum, led by {}", leader.name);
            return Err(refused(message, "give up lost nodes with: phoenixmldb-cluster remove-node NODE"));
        }
        let mut unaccounted = Vec::new();
        for node in &self.map.nodes {
            let name = &node.name;
            let is_lost = lost.contains(&node.raft_id) || self.map.shards.abandoned.contains(&node.raft_id);
            match (self.answer(node), is_lost) {
                (Answer::Given(_), false) | (Answer::Silent, true) => {}
                (Answer::Silent, false) => unaccounted.push(node),
                (Answer::Given(_) | Answer::Failed(_), true) => {
                    let help = format!("name only nodes that are permanently lost, or stop {name} for good");
                    return Err(refused(format!("{name} is still running"), &help));
                }
                (Answer::Failed(reason), false) => {
                    let message = format!("{name} cannot take part in the recovery: {reason}");
                    return Err(refused(
                        message,
                        &format!("make sure that {name} has started and runs the current version, and retry"),
                    ));
                }
            }
        }
        if !unaccounted.is_empty() {
            let silent = names(unaccounted.into_iter(), ", ");
            let message = format!("no response from {silent}, which may know of newer changes than the other nodes");
            return Err(refused(message, "start or reconnect these nodes; if they are lost too, name them as well"));
        }
        let controllers = self.survivors().filter(|(node, _)| node.controller);
        let best = controllers.filter_map(|(node, survivor)| Some((survivor.control_applied?, node)));
        let best = best.max_by_key(|(applied, node)| (*applied, node.raft_id));
        best.map(|(_, node)| node).ok_or_else(|| refused("no controller has survived".to_owned(), RESTORE_ELSEWHERE))
    }

    /// Fails if the surviving voters can elect a leader. `control` is the group as the chosen controller sees it.
    pub(crate) fn check_majority_is_lost(&self, control: &GroupStatus) -> Result<(), PublicError> {
        let survives = |id: &u64| self.survivors().any(|(node, _)| node.raft_id.0 == *id);
        let has_majority = |voters: Vec<u64>| voters.iter().filter(|id| survives(id)).count() * 2 > voters.len();
        let agreed: Vec<u64> = control.agreed_voters.iter().copied().collect();
        if has_majority(control.voters.keys().copied().collect()) && (agreed.is_empty() || has_majority(agreed)) {
            let message = "a majority of the controllers is running, so they can elect a leader".to_owned();
            return Err(refused(message, "wait for the election; if there is none, see the logs of the controllers"));
        }
        Ok(())
    }

    /// The replica from which the timestamp oracle has to restart, if any.
    fn oracle(&self) -> Option<Replica> {
        let replicas = &self.map.shards.clock;
        let is_member = |node: &MapNode| replicas.iter().any(|replica| replica.raft_id == node.raft_id);
        // A replica that is still catching up could never help to elect a leader.
        let left =
            self.survivors().filter(|(node, survivor)| is_member(node) && survivor.inventory.votes_in_oracle).count();
        let is_led = self.survivors().any(|(_, survivor)| survivor.inventory.leads_oracle);
        if replicas.is_empty() || is_led || left * 2 > replicas.len() {
            return None;
        }
        // The oracle restarts above every surviving timestamp, so it can do with an empty replica.
        let data_nodes = self.survivors().filter(|(node, _)| node.data);
        let best = data_nodes.max_by_key(|(node, survivor)| (is_member(node), survivor.inventory.newest_timestamp));
        // Without a data node, the oracle restarts with the shards, once a new node has joined.
        best.map(|(node, _)| Replica { node: node.name.clone(), raft_id: node.raft_id })
    }

    pub(crate) fn recovery(&self, lost: BTreeSet<RaftId>, controller: RaftId, now_ms: u64) -> Recovery<'_> {
        let inventories = || self.survivors().map(|(_, survivor)| &survivor.inventory);
        Recovery {
            map: &self.map,
            lost,
            controller,
            oracle: self.oracle(),
            newest_timestamp: Timestamp(inventories().map(|stored| stored.newest_timestamp).max().unwrap_or(0)),
            stored_containers: inventories().flat_map(|stored| &stored.containers).copied().map(ContainerId).collect(),
            now_ms,
        }
    }
}

/// The refusal of a recovery whose losses the operator has not accepted yet.
pub(crate) fn unconfirmed(recovery: &Recovery<'_>, controller: &NodeName) -> PublicError {
    let lost =
        |separator| names(recovery.map.nodes.iter().filter(|node| recovery.lost.contains(&node.raft_id)), separator);
    let message = format!(
        "the control group would continue from {controller} alone; changes to containers, users and settings that \
         reached only {} would be lost, and those disks could never rejoin",
        lost(", ")
    );
    let help = format!(
        "start the nodes; if that is impossible: phoenixmldb-cluster recover-quorum {} --accept-data-loss control",
        lost(" ")
    );
    refused(message, &help)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::{cluster, control, join, name};
    use phoenixmldb_state::{Command, Recovered, Relocation, apply};
    use phoenixmldb_types::{ContainerName, GroupId, ShardId};

    /// These nodes answer, each with how far its replica of the control group has come.
    fn survey(state: &ClusterState, survivors: &[(u64, Option<u64>)]) -> Survey {
        let answer = |&(n, control_applied): &(u64, Option<u64>)| {
            (RaftId(n), Answer::Given(Survivor { control_applied, ..Survivor::default() }))
        };
        Survey { map: state.map().unwrap(), answers: survivors.iter().map(answer).collect() }
    }

    fn disks(numbers: &[u64]) -> BTreeSet<RaftId> {
        numbers.iter().copied().map(RaftId).collect()
    }

    fn create(state: &mut ClusterState, name: &str) {
        let command = Command::CreateContainer {
            name: ContainerName::parse(name).unwrap(),
            strip_whitespace: false,
            shard_key_path: None,
            indexes: BTreeSet::new(),
            placement: Default::default(),
            if_not_exists: false,
            call_id: None,
            now_ms: 5,
        };
        apply(state, &command);
    }

    #[test]
    fn every_member_must_answer_or_be_declared_lost() {
        let mut state = cluster();
        join(&mut state, 4, true);
        join(&mut state, 5, false);
        let chosen = |survivors: &[(u64, Option<u64>)], lost: &[u64]| {
            let survey = survey(&state, survivors);
            survey.choose_controller(&disks(lost)).map_or_else(|error| error.message, |node| node.name.to_string())
        };
        assert_eq!(chosen(&[(3, Some(9)), (4, Some(7)), (5, None)], &[1, 2]), "node3");
        assert!(chosen(&[(3, Some(9)), (4, Some(7))], &[1, 2]).starts_with("no response from node5"));
        assert_eq!(chosen(&[(2, Some(9)), (3, Some(9))], &[1, 2, 4, 5]), "node2 is still running");
        assert_eq!(chosen(&[(5, None)], &[1, 2, 3, 4]), "no controller has survived");
    }

    #[test]
    fn a_majority_that_is_still_electing_is_left_alone() {
        assert!(survey(&cluster(), &[(2, Some(9)), (3, Some(9))]).check_majority_is_lost(&control()).is_err());
        assert!(survey(&cluster(), &[(3, Some(9))]).check_majority_is_lost(&control()).is_ok());
    }

    #[test]
    fn a_node_that_the_survey_missed_rejects_the_recovered_map() {
        let outdated = cluster();
        let mut newest = outdated.clone();
        join(&mut newest, 4, false);
        let survey = survey(&outdated, &[(3, Some(5))]);
        let mut state = survey.recovery(disks(&[1, 2]), RaftId(3), 8).applied_to(&outdated).unwrap().state;
        let recovered = state.map().unwrap();
        assert!(!recovered.overlooks(&outdated.map().unwrap()));
        join(&mut state, 4, false);
        assert!(state.map().unwrap().overlooks(&newest.map().unwrap()), "even after it has registered again");
        assert!(!state.map().unwrap().overlooks(&recovered));
    }

    #[test]
    fn the_oracle_restarts_unless_a_majority_of_its_replicas_can_vote() {
        for (both_vote, restarts) in [(true, false), (false, true)] {
            let mut survey = survey(&cluster(), &[]);
            for (node, votes_in_oracle) in [(2, both_vote), (3, true)] {
                let inventory = InventoryResponse { votes_in_oracle, ..Default::default() };
                survey.answers.insert(RaftId(node), Answer::Given(Survivor { inventory, ..Survivor::default() }));
            }
            assert_eq!(survey.oracle().is_some(), restarts);
        }
    }

    #[test]
    fn an_outdated_controller_drops_nothing_and_reuses_no_number() {
        let outdated = cluster();
        let mut newest = outdated.clone();
        join(&mut newest, 4, false);
        create(&mut newest, "orders");
        let replica = |n: u64| Replica { node: name(n), raft_id: RaftId(n) };
        let group = GroupId::shard(ShardId(1));
        let moves = vec![Relocation { group, from: replica(3), replicas: [1, 2, 4, 3].map(replica).to_vec() }];
        apply(&mut newest, &Command::BeginMoves { moves, reason: String::new(), now_ms: 6 });
        apply(&mut newest, &Command::EndMove { group, from: replica(3), now_ms: 7 });
        let mut survey = survey(&newest, &[(3, Some(5))]);
        // Only the lost controllers knew the second container.
        let inventory = InventoryResponse { newest_timestamp: 1 << 60, containers: vec![1, 2], ..Default::default() };
        survey.answers.insert(RaftId(4), Answer::Given(Survivor { inventory, ..Survivor::default() }));

        let recovery = survey.recovery(disks(&[1, 2]), RaftId(3), 8);
        let Recovered { state, renamed_containers } = recovery.applied_to(&outdated).unwrap();
        assert_eq!(state.shards.replicas_of(group), [1, 2, 4].map(replica));
        let containers = Vec::from_iter(state.containers.values().map(|one| (one.name.as_str(), one.id.0)));
        assert_eq!((containers, renamed_containers.len()), (vec![("orders", 1), ("recovered-2", 2)], 1));
        assert!(state.next_container > 1_000 && state.version > newest.version + 1_000);
        assert!(state.shards.shards.iter().all(|shard| shard.epoch.0 > newest.shards.epoch.0 + 1_000));
        assert_eq!(state.shards.clock, [replica(3)]);
        assert!(state.shards.alone_since(GroupId::ORACLE).is_some());
        assert!(state.shards.clock_restart.unwrap().floor > Timestamp(1 << 60));
        assert_eq!(names(state.map().unwrap().nodes.iter().filter(|node| node.controller), " "), "node3");
        assert!(check_not_abandoned(&state, RaftId(2)).is_err() && check_not_abandoned(&state, RaftId(4)).is_ok());
    }
}
