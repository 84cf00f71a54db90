//! What a drill does on a certain cluster, or why it cannot run there. Pure.
//!
//! Drills that need processes choose among the nodes whose processes can be reached. Whether the cluster is well is
//! decided in [`crate::safety`].

use crate::catalogue::Drill;
use crate::limits::{CROWD_CLIENTS_MAX, CROWD_CLIENTS_PER_NODE_MAX, CROWD_MS, ROOM_PERCENT};
use crate::safety::trouble;
use phoenixmldb_client::admin_v1::{ClusterSnapshot, NodeView};
use phoenixmldb_status::quorum::{controllers, lost_without, members, uncontrolled_without};
use std::collections::{BTreeMap, BTreeSet};

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Plan {
    pub drill: Drill,
    /// The nodes that are stopped, or that get leaderships. For a node that joins: the one on whose disk it will be.
    pub nodes: Vec<String>,
    /// The shard that is split.
    pub shard: Option<u32>,
    /// Completes the sentence "This …".
    pub does: String,
}

impl Plan {
    /// The nodes that the cluster has to do without for a while.
    #[must_use]
    pub fn stops(&self) -> &[String] {
        match self.drill {
            Drill::Pause
            | Drill::Failover
            | Drill::ControllersDown
            | Drill::ZoneLoss
            | Drill::Partition
            | Drill::BrokenLink
            | Drill::SlowDisk => &self.nodes,
            Drill::Leadership
            | Drill::Rebalance
            | Drill::Restore
            | Drill::AddNode
            | Drill::RemoveNode
            | Drill::Split
            | Drill::SiteFailover
            | Drill::Overload => &[],
        }
    }
}

const UNREACHABLE: &str = "the drill needs access to the node processes; for nodes on this machine, add --data DIR";

/// What the drill does. Error: why it cannot run here, whether the cluster is well or not.
pub fn plan(drill: Drill, cluster: &ClusterSnapshot, reachable: &BTreeSet<String>) -> Result<Plan, String> {
    let (nodes, does) = match drill {
        Drill::Leadership => {
            let all = leaders_to_be(cluster)?;
            let does = format!("makes each of {} in turn the leader of all its shards", all.join(", "));
            (all, does)
        }
        Drill::Rebalance => {
            let one = leaders_to_be(cluster)?.swap_remove(0);
            let does = format!("makes {one} the leader of all its shards, then rebalances the leaders");
            (vec![one], does)
        }
        Drill::Restore => {
            let does = "backs up the drill container, restores it under another name, and compares the two";
            (Vec::new(), does.to_owned())
        }
        Drill::Pause => {
            let victim = busiest(cluster, reachable)?;
            let does = format!("pauses {}, and resumes it", led_by(victim, "SIGSTOP", cluster));
            (vec![victim.name.clone()], does)
        }
        Drill::Failover => {
            let victim = busiest(cluster, reachable)?;
            let does = format!("kills {}, and restarts it", led_by(victim, "SIGKILL", cluster));
            (vec![victim.name.clone()], does)
        }
        Drill::ControllersDown => {
            let all = separate_controllers(cluster, reachable)?;
            let does = format!("kills all controllers, {} (SIGKILL), and restarts them", all.join(", "));
            (all, does)
        }
        Drill::ZoneLoss => {
            let (zone, all) = zone(cluster, reachable)?;
            let does = format!("kills all nodes in zone {zone}, {} (SIGKILL), and restarts them", all.join(", "));
            (all, does)
        }
        Drill::AddNode => {
            let host = host(cluster, reachable)?;
            let does =
                format!("adds a node next to {host}, waits until it has received its replicas, and removes it again");
            (vec![host], does)
        }
        Drill::RemoveNode => {
            let host = host(cluster, reachable)?;
            let does = format!("adds a node next to {host}, and removes it once it has received its replicas");
            (vec![host], does)
        }
        Drill::Partition => {
            let victim = busiest(cluster, reachable)?;
            let does = format!("partitions {}, {}, from the other nodes", victim.name, leading(victim, cluster));
            (vec![victim.name.clone()], does)
        }
        Drill::BrokenLink => {
            let victim = busiest(cluster, reachable)?;
            let peer = far_end(cluster, &victim.name).ok_or("the drill needs three data nodes")?;
            let does =
                format!("blocks the connections from {}, {}, to {}", victim.name, leading(victim, cluster), peer.name);
            (vec![victim.name.clone()], does)
        }
        Drill::SiteFailover => {
            let standby = cluster.standby.as_ref().filter(|view| view.state == "following");
            let standby = standby.ok_or("the drill needs a standby cluster that follows its primary")?;
            (Vec::new(), format!("swaps the roles of this cluster and {}, and swaps them back", standby.other_cluster))
        }
        Drill::Split => {
            let shard = shard_to_split(cluster).ok_or("the cluster has no shards yet")?;
            let does = format!("splits shard {shard} in two, which cannot be undone");
            return Ok(Plan { drill, nodes: Vec::new(), shard: Some(shard), does });
        }
        Drill::Overload => {
            let clients = crowd_size(cluster);
            let does = format!(
                "overloads the cluster with queries from {clients} clients for {} s, which delays or rejects other queries",
                CROWD_MS / 1_000
            );
            (Vec::new(), does)
        }
        Drill::SlowDisk => {
            let victim = busiest(cluster, reachable)?;
            let does = format!("delays every disk write on {}, {}", victim.name, leading(victim, cluster));
            (vec![victim.name.clone()], does)
        }
    };
    let plan = Plan { drill, nodes, shard: None, does };
    let is_lost = lost_without(cluster, plan.stops());
    let is_uncontrolled = || match drill {
        Drill::ControllersDown => None,
        _ if plan.stops().is_empty() => None,
        _ => uncontrolled_without(cluster, plan.stops()),
    };
    // A cluster in trouble says why by itself.
    match is_lost.or_else(is_uncontrolled).filter(|_| trouble(cluster).is_none()) {
        Some(why) => Err(why),
        None => Ok(plan),
    }
}

/// The number of clients with which the drill `overload` queries this cluster.
pub(crate) fn crowd_size(cluster: &ClusterSnapshot) -> usize {
    (data_nodes(cluster).count().max(1) * CROWD_CLIENTS_PER_NODE_MAX).min(CROWD_CLIENTS_MAX)
}

/// The other end of the link that `broken-link` cuts. `None`: no third node could lead.
pub(crate) fn far_end<'a>(cluster: &'a ClusterSnapshot, victim: &str) -> Option<&'a NodeView> {
    let others: Vec<&NodeView> = data_nodes(cluster).filter(|node| node.name != victim).collect();
    others.last().copied().filter(|_| others.len() >= 2)
}

/// The oldest of the smallest shards, because it is copied soonest.
fn shard_to_split(cluster: &ClusterSnapshot) -> Option<u32> {
    cluster.shards.iter().min_by_key(|shard| shard.bytes).map(|shard| shard.id)
}

fn data_nodes(cluster: &ClusterSnapshot) -> impl Iterator<Item = &NodeView> {
    members(cluster).filter(|node| node.data && node.shard_copies > 0)
}

/// The nodes that can lead shards, those with most replicas first.
fn leaders_to_be(cluster: &ClusterSnapshot) -> Result<Vec<String>, String> {
    let mut nodes: Vec<&NodeView> = data_nodes(cluster).collect();
    nodes.sort_by_key(|node| std::cmp::Reverse(node.shard_copies));
    match nodes.len() {
        0 | 1 => Err("the drill needs two nodes with replicas of the same shard".to_owned()),
        _ => Ok(nodes.into_iter().map(|node| node.name.clone()).collect()),
    }
}

/// The node that leads most shards. Of two that lead as many, the first one.
fn busiest<'a>(cluster: &'a ClusterSnapshot, reachable: &BTreeSet<String>) -> Result<&'a NodeView, String> {
    let here = data_nodes(cluster).filter(|node| reachable.contains(&node.name));
    here.min_by_key(|node| std::cmp::Reverse(node.shard_leaders)).ok_or_else(|| UNREACHABLE.to_owned())
}

/// `node2 (SIGKILL), which leads 6 of 16 shards`
fn led_by(node: &NodeView, signal: &str, cluster: &ClusterSnapshot) -> String {
    format!("{} ({signal}), {}", node.name, leading(node, cluster))
}

fn leading(node: &NodeView, cluster: &ClusterSnapshot) -> String {
    format!("which leads {} of {} shards", node.shard_leaders, cluster.shards.len())
}

fn separate_controllers(cluster: &ClusterSnapshot, reachable: &BTreeSet<String>) -> Result<Vec<String>, String> {
    if let Some(both) = controllers(cluster).find(|node| node.data) {
        return Err(format!("the drill needs dedicated controllers; {} is also a data node", both.name));
    }
    let all: Vec<String> = controllers(cluster).map(|node| node.name.clone()).collect();
    let is_here = !all.is_empty() && all.iter().all(|name| reachable.contains(name));
    if is_here { Ok(all) } else { Err(UNREACHABLE.to_owned()) }
}

/// A zone that the cluster can do without, and its nodes.
fn zone(cluster: &ClusterSnapshot, reachable: &BTreeSet<String>) -> Result<(String, Vec<String>), String> {
    let mut zones: BTreeMap<&str, Vec<String>> = BTreeMap::new();
    for node in members(cluster).filter(|node| !node.zone.is_empty()) {
        zones.entry(&node.zone).or_default().push(node.name.clone());
    }
    if zones.len() < 2 {
        return Err("the drill needs nodes in different zones: phoenixmldb-server --zone".to_owned());
    }
    let mut why = UNREACHABLE.to_owned();
    for (zone, nodes) in zones.into_iter().filter(|(_, nodes)| nodes.iter().all(|node| reachable.contains(node))) {
        match lost_without(cluster, &nodes).or_else(|| uncontrolled_without(cluster, &nodes)) {
            Some(lost) => why = format!("the drill needs a zone whose loss the cluster can tolerate: {lost}"),
            None => return Ok((zone.to_owned(), nodes)),
        }
    }
    Err(why)
}

/// A node with a process within reach, whose disk has room for another node.
fn host(cluster: &ClusterSnapshot, reachable: &BTreeSet<String>) -> Result<String, String> {
    let has_room = |node: &&NodeView| {
        let load = node.load.unwrap_or_default();
        load.disk_total_bytes == 0 || load.disk_free_bytes >= load.data_bytes / 100 * ROOM_PERCENT
    };
    let here: Vec<&NodeView> = data_nodes(cluster).filter(|node| reachable.contains(&node.name)).collect();
    let first = here.first().ok_or_else(|| UNREACHABLE.to_owned())?;
    let found = here.iter().copied().find(has_room);
    found
        .map(|node| node.name.clone())
        .ok_or_else(|| format!("the drill needs space for another node on the disk of {}", first.name))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::catalogue::DRILLS;
    use crate::fixture::cluster;
    use phoenixmldb_client::admin_v1::NodeLoad;

    fn all() -> BTreeSet<String> {
        (1..=6).map(|n| format!("node{n}")).collect()
    }

    /// The nodes that the drill uses, or why it cannot run.
    fn nodes(drill: Drill, cluster: &ClusterSnapshot) -> Result<String, String> {
        plan(drill, cluster, &all()).map(|plan| plan.nodes.join(" "))
    }

    #[test]
    fn without_processes_drills_work_by_leadership_alone() {
        let can_run = |row: &&crate::catalogue::Row| plan(row.drill, &cluster(), &BTreeSet::new()).is_ok();
        let names: Vec<&str> = DRILLS.iter().filter(can_run).map(|row| row.name).collect();
        assert_eq!(names, ["leadership", "rebalance", "restore", "split", "overload"]);
    }

    #[test]
    fn the_victim_leads_most_of_those_within_reach() {
        let found = plan(Drill::Failover, &cluster(), &all()).unwrap();
        assert_eq!(found.stops(), ["node2"]);
        assert_eq!(found.does, "kills node2 (SIGKILL), which leads 2 of 3 shards, and restarts it");
        let here = BTreeSet::from(["node1".to_owned(), "node3".to_owned()]);
        assert_eq!(plan(Drill::Pause, &cluster(), &here).unwrap().nodes, ["node1"]);
    }

    #[test]
    fn a_node_that_a_quorum_needs_is_not_stopped() {
        let mut seen = cluster();
        seen.clock_nodes = vec!["node2".into()];
        let why = nodes(Drill::Failover, &seen).unwrap_err();
        assert_eq!(why, "the timestamp oracle has no quorum without node2");
        assert!(nodes(Drill::Leadership, &seen).is_ok(), "it stops nothing");
    }

    #[test]
    fn controllers_stop_only_where_others_have_the_documents() {
        let mut seen = cluster();
        let why = nodes(Drill::ControllersDown, &seen).unwrap_err();
        assert_eq!(why, "the drill needs dedicated controllers; node1 is also a data node");
        for node in &mut seen.nodes {
            node.control_role = "data".into();
        }
        seen.nodes.push(NodeView {
            name: "node4".into(),
            state: "healthy".into(),
            control_role: "leader".into(),
            raft_id: "4".into(),
            ..NodeView::default()
        });
        assert_eq!(nodes(Drill::ControllersDown, &seen).unwrap(), "node4");
    }

    #[test]
    fn a_zone_is_lost_only_if_a_majority_is_elsewhere() {
        let mut seen = cluster();
        assert!(nodes(Drill::ZoneLoss, &seen).unwrap_err().starts_with("the drill needs nodes in different zones"));
        for (node, zone) in seen.nodes.iter_mut().zip(["a", "a", "b"]) {
            node.zone = zone.into();
        }
        assert_eq!(nodes(Drill::ZoneLoss, &seen).unwrap(), "node3");
        seen.nodes[2].zone = "a".into();
        seen.nodes[0].zone = "b".into();
        seen.nodes[0].name = "elsewhere".into();
        let why = nodes(Drill::ZoneLoss, &seen).unwrap_err();
        assert_eq!(
            why,
            "the drill needs a zone whose loss the cluster can tolerate: shard 0 has no quorum without node2, node3"
        );
    }

    #[test]
    fn another_node_needs_room_on_the_disk() {
        let mut seen = cluster();
        let load = |free| NodeLoad {
            disk_total_bytes: 1 << 40,
            disk_free_bytes: free,
            data_bytes: 1 << 30,
            ..NodeLoad::default()
        };
        for node in &mut seen.nodes {
            node.load = Some(load(1 << 30));
        }
        assert_eq!(
            nodes(Drill::AddNode, &seen).unwrap_err(),
            "the drill needs space for another node on the disk of node1"
        );
        seen.nodes[2].load = Some(load(3 << 30));
        assert_eq!(nodes(Drill::AddNode, &seen).unwrap(), "node3");
    }
}
