//! Which losses a cluster bears: that of any one node, and that of any one zone.

use crate::quorum::{lost_without, members, uncontrolled_without};
use phoenixmldb_proto::admin::{ClusterSnapshot, NodeView};
use phoenixmldb_proto::states::NodeStatus;
use serde::Serialize;
use std::collections::BTreeMap;

/// Whether everything goes on after a loss.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Borne {
    /// `None`: nobody can say.
    pub survives: Option<bool>,
    /// Why not, or why nobody can say.
    pub why: String,
}

impl Borne {
    fn of(lost: Option<String>) -> Self {
        Self { survives: Some(lost.is_none()), why: lost.unwrap_or_default() }
    }

    fn words(&self) -> String {
        match self.survives {
            Some(true) => "yes".to_owned(),
            Some(false) => format!("no, {}", self.why),
            None => format!("unknown, {}", self.why),
        }
    }
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct Survival {
    pub node: Borne,
    pub zone: Borne,
}

/// What is lost when these nodes go as well. Nodes that are down have gone already.
fn lost(cluster: &ClusterSnapshot, going: &[&NodeView]) -> Option<String> {
    let mut gone: Vec<String> = going.iter().map(|node| node.name.clone()).collect();
    gone.extend(cluster.nodes.iter().filter(|node| node.state() == NodeStatus::Down).map(|node| node.name.clone()));
    lost_without(cluster, &gone).or_else(|| uncontrolled_without(cluster, &gone))
}

/// The running nodes of each zone.
fn zones(cluster: &ClusterSnapshot) -> BTreeMap<&str, Vec<&NodeView>> {
    let mut zones: BTreeMap<&str, Vec<&NodeView>> = BTreeMap::new();
    for node in members(cluster).filter(|node| node.state() != NodeStatus::Down && !node.zone.is_empty()) {
        zones.entry(&node.zone).or_default().push(node);
    }
    zones
}

impl Survival {
    #[must_use]
    pub fn of(cluster: &ClusterSnapshot) -> Self {
        let node =
            members(cluster).filter(|node| node.state() != NodeStatus::Down).find_map(|node| lost(cluster, &[node]));
        let zones = zones(cluster);
        let zone = if members(cluster).any(|node| node.zone.is_empty()) {
            Borne { survives: None, why: "not every node has a zone (--zone)".to_owned() }
        } else {
            let lost =
                |(zone, nodes): (&&str, &Vec<&NodeView>)| Some(format!("zone {zone}: {}", lost(cluster, nodes)?));
            Borne::of(zones.iter().find_map(lost))
        };
        // A node that has not reached a control leader since it started knows nothing about the replicas.
        if !cluster.quorum && cluster.shards.is_empty() {
            let unknown = || Borne { survives: None, why: "no control leader is reachable".to_owned() };
            return Self { node: unknown(), zone: unknown() };
        }
        Self { node: Borne::of(node), zone }
    }

    /// As `status --verbose` and `doctor` show it.
    #[must_use]
    pub fn lines(&self) -> [String; 2] {
        let line = |what: &str, borne: &Borne| format!("Survives the loss of any one {what}: {}", borne.words());
        [line("node", &self.node), line("zone", &self.zone)]
    }
}
