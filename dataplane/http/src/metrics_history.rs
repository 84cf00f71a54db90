//! The last hour of a few metrics, as this node has seen them. The console draws its charts from it.
//!
//! Every node records the whole cluster from the heartbeats, so the figures of a node outlive its failure. Heartbeats carry
//! neither errors nor the latency of queries; these are recorded for the node's own clients.

use crate::limits::{HISTORY_INTERVAL_MS, HISTORY_NODES_MAX, HISTORY_SAMPLES_MAX};
use parking_lot::Mutex;
use phoenixmldb_proto::admin::{ClusterSnapshot, NodeLoad};
use phoenixmldb_proto::states::{NodeStatus, ShardStatus};
use phoenixmldb_types::{Code, Retry};
use serde::Serialize;
use serde_json::{Value, json};
use std::collections::{BTreeMap, VecDeque};

/// The requests that this node's clients have completed in one interval.
#[derive(Clone, Copy, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct LocalRequests {
    pub succeeded: u64,
    /// Failures for which the cluster is responsible.
    pub server_errors: u64,
    pub client_errors: u64,
    pub p50_us: u64,
    pub p99_us: u64,
    pub max_us: u64,
}

impl LocalRequests {
    pub fn add_errors(&mut self, code: Code, count: u64) {
        let is_of_server = match code.retry() {
            Retry::After { .. } | Retry::Elsewhere | Retry::AskOutcome => true,
            Retry::Never | Retry::WholeTransaction => matches!(code, Code::DeadlineExceeded | Code::Internal),
        };
        if is_of_server {
            self.server_errors += count;
        } else {
            self.client_errors += count;
        }
    }
}

#[derive(Clone, Serialize)]
struct UnhealthyNode {
    name: String,
    state: String,
}

#[derive(Clone, Serialize)]
#[serde(rename_all = "camelCase")]
struct ClusterFigures {
    nodes: usize,
    healthy_nodes: usize,
    unhealthy_nodes: Vec<UnhealthyNode>,
    unavailable_shards: usize,
    leader_changes: usize,
    reads_per_s: f64,
    writes_per_s: f64,
    queries_per_s: f64,
    read_p99_ms: f64,
    write_p99_ms: f64,
}

#[derive(Clone, Serialize)]
#[serde(rename_all = "camelCase")]
struct Sample {
    time_ms: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    cluster: Option<ClusterFigures>,
    local: LocalRequests,
}

#[derive(Default)]
struct Recorded {
    samples: VecDeque<Sample>,
    /// The last known leader of each shard.
    leaders: BTreeMap<u32, String>,
}

impl Recorded {
    /// Remembers the leaders, and returns how many shards have another one. An election in progress is not a change yet.
    fn follow_leaders(&mut self, cluster: &ClusterSnapshot) -> usize {
        let mut earlier = std::mem::take(&mut self.leaders);
        let mut changes = 0;
        for shard in &cluster.shards {
            let before = earlier.remove(&shard.id);
            let current = Some(&shard.leader).filter(|leader| !leader.is_empty());
            changes += usize::from(before.as_ref().zip(current).is_some_and(|(before, current)| before != current));
            self.leaders.extend(current.cloned().or(before).map(|leader| (shard.id, leader)));
        }
        changes
    }
}

fn summarize(cluster: &ClusterSnapshot, leader_changes: usize) -> ClusterFigures {
    let members = || cluster.nodes.iter().filter(|node| node.state() != NodeStatus::Removed);
    let mut unhealthy = Vec::from_iter(members().filter(|node| node.state() != NodeStatus::Healthy));
    unhealthy.sort_by_key(|node| node.state() != NodeStatus::Down);
    // A silent node keeps the load of its last heartbeat.
    let reporting = members().filter(|node| !matches!(node.state(), NodeStatus::Down | NodeStatus::Suspect));
    let loads = Vec::from_iter(reporting.filter_map(|node| node.load.as_ref()));
    let total =
        |figure: fn(&NodeLoad) -> f64| (loads.iter().fold(0.0, |sum, load| sum + figure(load)) * 10.0).round() / 10.0;
    let highest = |figure: fn(&NodeLoad) -> f64| loads.iter().map(|load| figure(load)).fold(0.0, f64::max);
    let listed = unhealthy.iter().take(HISTORY_NODES_MAX);
    ClusterFigures {
        nodes: members().count(),
        healthy_nodes: members().count() - unhealthy.len(),
        unhealthy_nodes: listed
            .map(|node| UnhealthyNode { name: node.name.clone(), state: node.state.clone() })
            .collect(),
        unavailable_shards: cluster.shards.iter().filter(|shard| shard.state() == ShardStatus::Unavailable).count(),
        leader_changes,
        reads_per_s: total(|load| load.reads_per_s),
        writes_per_s: total(|load| load.writes_per_s),
        queries_per_s: total(|load| load.queries_per_s),
        read_p99_ms: highest(|load| load.read_p99_ms),
        write_p99_ms: highest(|load| load.write_p99_ms),
    }
}

#[derive(Default)]
pub struct MetricsHistory {
    node: String,
    recorded: Mutex<Recorded>,
}

impl MetricsHistory {
    #[must_use]
    pub fn new(node: String) -> Self {
        Self { node, recorded: Mutex::default() }
    }

    /// Adds the interval that ends at `time_ms`. `cluster` is `None` while the node reaches no control leader.
    pub fn record(&self, time_ms: u64, cluster: Option<&ClusterSnapshot>, local: LocalRequests) {
        let mut recorded = self.recorded.lock();
        let cluster = cluster.map(|cluster| summarize(cluster, recorded.follow_leaders(cluster)));
        // The samples stay in order if the clock is set back.
        recorded.samples.retain(|sample| sample.time_ms < time_ms);
        if recorded.samples.len() == HISTORY_SAMPLES_MAX {
            recorded.samples.pop_front();
        }
        recorded.samples.push_back(Sample { time_ms, cluster, local });
    }

    pub(crate) fn to_json(&self) -> Value {
        let samples = self.recorded.lock().samples.clone();
        json!({ "node": self.node, "intervalMs": HISTORY_INTERVAL_MS, "samples": samples })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use phoenixmldb_proto::admin::{NodeView, ShardView};

    /// Each node reports 10 writes per second, with a latency of as many milliseconds as its number.
    fn cluster(states: &[&str], leaders: &[&str]) -> ClusterSnapshot {
        let nodes = states.iter().zip(1_u32..).map(|(state, number)| NodeView {
            name: format!("node{number}"),
            state: (*state).to_owned(),
            load: Some(NodeLoad { writes_per_s: 10.0, write_p99_ms: f64::from(number), ..NodeLoad::default() }),
            ..NodeView::default()
        });
        let shards = leaders.iter().zip(0..).map(|(leader, id)| ShardView {
            id,
            leader: (*leader).to_owned(),
            state: if leader.is_empty() { "unavailable" } else { "ok" }.to_owned(),
            ..ShardView::default()
        });
        ClusterSnapshot { nodes: nodes.collect(), shards: shards.collect(), ..ClusterSnapshot::default() }
    }

    fn column(history: &MetricsHistory, pointer: &str) -> Value {
        let samples = history.to_json()["samples"].take();
        samples.as_array().unwrap().iter().map(|sample| sample.pointer(pointer).cloned().unwrap_or_default()).collect()
    }

    #[test]
    fn a_failover_remains_visible_after_the_node_has_returned() {
        let history = MetricsHistory::default();
        let views = [
            Some(cluster(&["healthy", "healthy", "healthy", "removed"], &["node1", "node3"])),
            None,
            Some(cluster(&["healthy", "healthy", "suspect"], &["node1", ""])),
            Some(cluster(&["healthy", "healthy", "down"], &["node1", "node2"])),
            Some(cluster(&["healthy", "healthy", "healthy"], &["node1", "node2", "node3"])),
        ];
        for (view, time_ms) in views.iter().zip(1..) {
            history.record(time_ms, view.as_ref(), LocalRequests::default());
        }
        assert_eq!(column(&history, "/cluster/nodes"), json!([3, null, 3, 3, 3]));
        assert_eq!(column(&history, "/cluster/healthyNodes"), json!([3, null, 2, 2, 3]));
        assert_eq!(column(&history, "/cluster/unhealthyNodes/0/state"), json!([null, null, "suspect", "down", null]));
        assert_eq!(column(&history, "/cluster/unavailableShards"), json!([0, null, 1, 0, 0]));
        assert_eq!(column(&history, "/cluster/leaderChanges"), json!([0, null, 0, 1, 0]));
        assert_eq!(column(&history, "/cluster/writesPerS"), json!([30.0, null, 20.0, 20.0, 30.0]));
        assert_eq!(column(&history, "/cluster/writeP99Ms"), json!([3.0, null, 2.0, 2.0, 3.0]));
    }

    #[test]
    fn only_the_latest_samples_are_retained() {
        let history = MetricsHistory::default();
        for time_ms in 0..HISTORY_SAMPLES_MAX as u64 + 5 {
            history.record(time_ms, None, LocalRequests::default());
        }
        assert_eq!(column(&history, "/timeMs"), json!(Vec::from_iter(5..HISTORY_SAMPLES_MAX + 5)));
    }

    #[test]
    fn a_sample_names_few_nodes_and_those_that_are_down_first() {
        let history = MetricsHistory::default();
        let mut states = ["lagging"; 100];
        states[99] = "down";
        history.record(1, Some(&cluster(&states, &[])), LocalRequests::default());
        let listed = column(&history, "/cluster/unhealthyNodes")[0].take();
        assert_eq!(listed.as_array().unwrap().len(), HISTORY_NODES_MAX);
        assert_eq!(listed[0]["name"], "node100");
        assert_eq!(column(&history, "/cluster/healthyNodes"), json!([0]));
    }

    #[test]
    fn samples_stay_in_order_when_the_clock_is_set_back() {
        let history = MetricsHistory::default();
        for time_ms in [10, 20, 90, 20, 30] {
            history.record(time_ms, None, LocalRequests::default());
        }
        assert_eq!(column(&history, "/timeMs"), json!([10, 20, 30]));
    }

    #[test]
    fn outages_and_timeouts_are_counted_apart_from_bad_requests() {
        let mut requests = LocalRequests::default();
        for code in [Code::NoQuorum, Code::Overloaded, Code::OutcomeUnknown, Code::DeadlineExceeded, Code::Internal] {
            requests.add_errors(code, 1);
        }
        for code in [Code::DocumentNotFound, Code::QueryStatic, Code::TxnConflict] {
            requests.add_errors(code, 10);
        }
        assert_eq!((requests.server_errors, requests.client_errors), (5, 30));
    }
}
