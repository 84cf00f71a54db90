//! Members that send no heartbeats, and what runs at their addresses. Pure, and only in the memory of the control leader.
//!
//! A node that was set up with `init` or `join` keeps the addresses of its peers only on its disk. Once that disk is
//! emptied it cannot find its cluster, so the leader *recalls* it: it tells the process at the member's last address
//! whose name it has and, after `rebuild-node`, that it may join. Answers are not authenticated. They change what
//! `status` advises, and never the replicated state.

use crate::heartbeats::Heartbeats;
use crate::limits::SUSPECT_AFTER_MS;
use crate::problems::{failed_dial, problem};
use phoenixmldb_proto::admin::{NodeView, Problem};
use phoenixmldb_proto::internal::{DialFailure, DialStep, RecallRequest, RecallResponse};
use phoenixmldb_proto::states::NodeStatus;
use phoenixmldb_state::ClusterState;
use phoenixmldb_types::intent::{AWAITS_JOIN, IDENTITY_LOST, STARTED_EMPTY};
use phoenixmldb_types::{MapNode, NodeName};
use std::collections::BTreeMap;
use std::time::Duration;

struct Absentee {
    /// The member as it last registered.
    member: MapNode,
    /// An operator has given up its disk, so another disk may take its name.
    is_replaced: bool,
    answer: RecallResponse,
}

/// A request to send, with its destination.
pub struct Recall {
    pub node: NodeName,
    pub address: String,
    pub request: RecallRequest,
}

#[derive(Default)]
pub(crate) struct Absentees(BTreeMap<NodeName, Absentee>);

impl Absentees {
    pub(crate) fn update(&mut self, state: &ClusterState, heartbeats: &Heartbeats, now: Duration) {
        let before = std::mem::take(&mut self.0);
        for record in state.nodes.values() {
            let member = &record.node;
            let is_silent = heartbeats.silent_ms(&member.name, now) >= SUSPECT_AFTER_MS;
            let name = match state.lost_disk_of(&member.name) {
                Some(node) => state.announced.keys().find(|name| name.as_str() == node),
                None => (is_silent && !record.draining).then_some(&member.name),
            };
            let Some(name) = name else { continue };
            let is_replaced = *name != member.name;
            let absentee = Absentee { member: member.clone(), is_replaced, answer: RecallResponse::default() };
            self.0.insert(name.clone(), absentee);
        }
        for (name, earlier) in before {
            if let Some(current) = self.0.get_mut(&name) {
                if current.member.raft_id == earlier.member.raft_id {
                    current.answer = earlier.answer;
                }
            } else if state.announced.contains_key(&name) {
                // Other nodes have taken over all replicas, and the state has dropped the address with the lost disk.
                self.0.insert(name, Absentee { is_replaced: true, ..earlier });
            }
        }
    }

    pub(crate) fn recalls(&self, state: &ClusterState, leader: &NodeName) -> Vec<Recall> {
        let Some((cluster_id, incarnation)) = &state.identity else { return Vec::new() };
        let Some(leader) = state.nodes.get(leader) else { return Vec::new() };
        let recall = |(name, absentee): (&NodeName, &Absentee)| Recall {
            node: name.clone(),
            address: absentee.member.peer_address.clone(),
            request: RecallRequest {
                cluster_id: cluster_id.to_string(),
                incarnation: incarnation.clone(),
                node: name.to_string(),
                raft_id: absentee.member.raft_id.0,
                zone: absentee.member.zone.clone(),
                leader_address: leader.node.peer_address.clone(),
                is_replaced: absentee.is_replaced,
                needs_token: state.security.needs_join_token(),
            },
        };
        self.0.iter().map(recall).collect()
    }

    pub(crate) fn record(&mut self, node: &NodeName, answer: RecallResponse) {
        if let Some(absentee) = self.0.get_mut(node) {
            absentee.answer = answer;
        }
    }

    /// Reports the nodes that count as down although they are running, because a restart would not help them.
    pub(crate) fn explain(&self, leader: &NodeName, nodes: &[NodeView], problems: &mut Vec<Problem>) {
        let unexplained = nodes.iter().filter(|node| node.state() == NodeStatus::Down && node.cause.is_empty());
        for name in unexplained.map(|node| node.name.as_str()) {
            let absentee = self.0.iter().find(|(known, one)| known.as_str() == name && one.answer.is_running);
            let Some((_, Absentee { answer, .. })) = absentee else { continue };
            let has = |one: &Problem, kind: &str| one.kind == kind && one.subject == name;
            let failure = DialFailure { step: answer.failed_step, reason: String::new() };
            let found = match failure.step() {
                // Probes cannot tell these from a faulty network.
                DialStep::Lookup | DialStep::Handshake => {
                    problems.retain(|one| !has(one, "network"));
                    failed_dial("warn", name, leader.as_str(), &failure)
                }
                _ if problems.iter().any(|one| has(one, "network") || has(one, "disk")) => continue,
                DialStep::Connect => failed_dial("warn", name, leader.as_str(), &failure),
                DialStep::Unspecified => {
                    let text = "is running, but its heartbeats do not arrive".to_owned();
                    let next = "wait if it is starting; otherwise, check its log, disk and network".to_owned();
                    problem("network", "warn", name, text, next)
                }
            };
            problems.push(found);
        }
    }

    /// Marks the nodes that are running without their disks.
    pub(crate) fn annotate(&self, nodes: &mut [NodeView]) {
        for (name, absentee) in self.0.iter().filter(|(_, absentee)| absentee.answer.has_lost_identity) {
            let Some(node) = nodes.iter_mut().find(|node| node.name == name.as_str()) else { continue };
            if node.raft_id.is_empty() {
                let reason = if absentee.answer.needs_join { AWAITS_JOIN } else { STARTED_EMPTY };
                reason.clone_into(&mut node.reason);
            } else if node.state() == NodeStatus::Down && node.raft_id == absentee.member.raft_id.to_string() {
                IDENTITY_LOST.clone_into(&mut node.cause);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::{Beat, cluster, name};
    use phoenixmldb_state::{Command, apply};

    const NOW: Duration = Duration::from_secs(20);
    const LOST: RecallResponse =
        RecallResponse { has_lost_identity: true, needs_join: false, is_running: false, failed_step: 0 };

    /// The recalls while node3 is silent: name, address, and whether the node may join.
    fn recalled(absentees: &mut Absentees, state: &ClusterState) -> Vec<String> {
        let mut heartbeats = Heartbeats::since(Duration::ZERO);
        (1..=2).for_each(|node| Beat::default().send(node, NOW, &mut heartbeats));
        absentees.update(state, &heartbeats, NOW);
        let text = |recall: &Recall| format!("{} {} {}", recall.node, recall.address, recall.request.is_replaced);
        absentees.recalls(state, &name(1)).iter().map(text).collect()
    }

    #[test]
    fn only_a_node_whose_disk_was_given_up_is_invited() {
        let mut state = cluster();
        let mut absentees = Absentees::default();
        apply(&mut state, &Command::Announce { node: name(4), now_ms: 4 });
        assert_eq!(recalled(&mut absentees, &state), ["node3 node3:5433 false"]);
        let former = NodeName::parse("node3-old").unwrap();
        apply(&mut state, &Command::ReplaceDisk { node: name(3), former: former.clone(), now_ms: 5 });
        assert_eq!(recalled(&mut Absentees::default(), &state), ["node3 node3:5433 true"], "by a new leader");
        assert_eq!(recalled(&mut absentees, &state), ["node3 node3:5433 true"]);
        state.nodes.remove(&former);
        assert_eq!(recalled(&mut absentees, &state), ["node3 node3:5433 true"], "after its replicas have moved");
        apply(&mut state, &Command::Forget { node: name(3), now_ms: 6 });
        assert!(recalled(&mut absentees, &state).is_empty());
    }

    #[test]
    fn a_silent_node_says_which_step_of_its_connections_fails() {
        let mut absentees = Absentees::default();
        recalled(&mut absentees, &cluster());
        absentees.record(
            &name(3),
            RecallResponse { is_running: true, failed_step: DialStep::Lookup.into(), ..Default::default() },
        );
        let mut problems = vec![Problem { kind: "network".into(), subject: "node3".into(), ..Problem::default() }];
        let down = NodeView { name: "node3".into(), state: "down".into(), ..NodeView::default() };
        absentees.explain(&name(1), &[down], &mut problems);
        let texts = Vec::from_iter(problems.iter().map(|problem| format!("{}: {}", problem.subject, problem.text)));
        assert_eq!(texts, ["node3: cannot connect to node1: name lookup failed"]);
    }

    #[test]
    fn the_view_shows_a_lost_identity_while_the_node_reports_it() {
        let state = cluster();
        let mut absentees = Absentees::default();
        recalled(&mut absentees, &state);
        let raft_id = state.nodes[&name(3)].node.raft_id.to_string();
        let down = NodeView { name: "node3".into(), state: "down".into(), raft_id, ..NodeView::default() };
        let announced = NodeView { name: "node3".into(), reason: "not started".into(), ..NodeView::default() };
        for (answer, cause, reason) in [
            (LOST, IDENTITY_LOST, STARTED_EMPTY),
            (RecallResponse { needs_join: true, ..LOST }, IDENTITY_LOST, AWAITS_JOIN),
            (RecallResponse::default(), "", "not started"),
        ] {
            absentees.record(&name(3), answer);
            recalled(&mut absentees, &state);
            let mut nodes = [down.clone(), announced.clone()];
            nodes.chunks_mut(1).for_each(|node| absentees.annotate(node));
            assert_eq!((nodes[0].cause.as_str(), nodes[1].reason.as_str()), (cause, reason));
        }
    }
}
