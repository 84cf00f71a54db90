//! The one assessment of what needs an operator. `status`, `doctor`, the dashboard, `/v1/cluster` and the console all show it.

use crate::advice::{Advice, after_identity_loss, even_control_group, is_corrupt, is_stalled, out_of_service};
use crate::facts::{announced, ignored_settings, is_single, missing_data_nodes};
use crate::format::{abridged, plural, span};
use crate::health::{is_cut_off, shards_state};
use crate::overload::{MEMORY, QUEUE, notices};
use phoenixmldb_proto::admin::{ClusterSnapshot, NodeView, Problem};
use phoenixmldb_proto::states::{NodeStatus, ShardStatus};
use serde::Serialize;

pub const FORMING: &str = "forming";
pub const CONTROL: &str = "control";
pub const SHARDS: &str = "shards";
pub const NODES: &str = "nodes";
pub const CONTENT: &str = "content";
pub const COPIES: &str = "copies";
pub const SETTINGS: &str = "settings";
pub const VOTES: &str = "votes";
pub const QUORUM: &str = "quorum";
pub const PROCESS: &str = "process";

pub(crate) const JOIN: &str = "phoenixmldb-cluster join --help";
const WAIT: &str = "phoenixmldb-cluster status --wait healthy";

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Severity {
    /// The operator should look at it.
    Warning,
    /// The operator has to act.
    Critical,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct Attention<'a> {
    /// One of the words above, or the kind of a problem that the cluster has reported.
    pub kind: &'a str,
    pub severity: Severity,
    pub what: String,
    pub next: String,
    /// `status` shows it in its line about the leader, the node or the shards, and not in a line of its own.
    #[serde(skip)]
    pub(crate) is_in_summary: bool,
}

impl<'a> Attention<'a> {
    fn new(kind: &'a str, severity: Severity, what: String, next: &str) -> Self {
        Self { kind, severity, what, next: next.to_owned(), is_in_summary: false }
    }

    /// Whether the node copes with this by itself. `doctor` lists it, but does not count it in its exit status.
    #[must_use]
    pub fn is_notice(&self) -> bool {
        [MEMORY, QUEUE, PROCESS].contains(&self.kind)
    }

    fn in_summary(self) -> Self {
        Self { is_in_summary: true, ..self }
    }
}

/// All findings, the critical ones first.
#[must_use]
pub fn attention(cluster: &ClusterSnapshot) -> Vec<Attention<'_>> {
    let mut found = Vec::from_iter(forming(cluster));
    found.extend(unavailable_shards(cluster));
    found.extend(down_nodes(cluster));
    found.extend(cluster.problems.iter().map(|problem| {
        let severity = if problem.level == "notice" { Severity::Warning } else { Severity::Critical };
        Attention::new(&problem.kind, severity, format!("{}: {}", problem.subject, problem.text), &problem.next)
    }));
    for shard in cluster.shards.iter().filter(|shard| !shard.inconsistency.is_empty()) {
        let what = format!("replicas of shard {} differ: {}", shard.id, shard.inconsistency);
        found.push(Attention::new(CONTENT, Severity::Critical, what, "phoenixmldb-cluster check --shards"));
    }
    found.extend(control_group(cluster));
    if cluster.formed {
        found.extend(cluster.nodes.iter().filter_map(|node| impaired_node(cluster, node)));
        found.extend(missing_replicas(cluster));
    }
    let next = "correct the node's startup configuration, or see: phoenixmldb-cluster config show";
    found.extend(ignored_settings(cluster).map(|text| Attention::new(SETTINGS, Severity::Warning, text.clone(), next)));
    if let Some(Advice { what, next }) = even_control_group(cluster) {
        found.push(Attention::new(VOTES, Severity::Warning, what, &next));
    }
    found.extend(notices(cluster).into_iter().map(|it| Attention::new(it.kind, Severity::Warning, it.what, it.next)));
    if let Some(quorum) = quorum_problem(cluster) {
        // These are its symptoms, and their own remedies would be refused or would not help.
        let symptoms = found.iter_mut().filter(|finding| finding.severity == Severity::Critical);
        for symptom in symptoms.filter(|finding| [SHARDS, NODES, CONTROL, "timestamps"].contains(&finding.kind)) {
            symptom.next.clone_from(&quorum.next);
        }
    }
    found.sort_by_key(|finding| std::cmp::Reverse(finding.severity));
    found
}

fn quorum_problem(cluster: &ClusterSnapshot) -> Option<&Problem> {
    cluster.problems.iter().find(|problem| problem.kind == QUORUM)
}

fn forming(cluster: &ClusterSnapshot) -> Option<Attention<'static>> {
    let since = match cluster.leaderless_ms {
        0 => String::new(),
        ms => format!(", for {}", span(ms)),
    };
    // A control leader has its quorum, and waits only for data nodes.
    let next = if cluster.quorum {
        "start more data nodes, or start the controllers with --expect-data-nodes set to the planned number"
    } else {
        "start the missing nodes, or correct their --peers"
    };
    let what = format!("not serving requests yet{since}");
    (!cluster.formed).then(|| Attention::new(FORMING, Severity::Critical, what, next))
}

fn unavailable(cluster: &ClusterSnapshot) -> impl Iterator<Item = u32> {
    cluster.shards.iter().filter(|shard| shard.state() == ShardStatus::Unavailable).map(|shard| shard.id)
}

fn unavailable_shards(cluster: &ClusterSnapshot) -> Option<Attention<'static>> {
    let ids: Vec<String> = unavailable(cluster).map(|id| id.to_string()).collect();
    let what = format!("{} without a quorum: {}", plural(ids.len(), "shard"), abridged(&ids, ", "));
    let next = "start the nodes that hold their replicas: phoenixmldb-cluster shards";
    (!ids.is_empty()).then(|| Attention::new(SHARDS, Severity::Critical, what, next))
}

fn control_group(cluster: &ClusterSnapshot) -> Option<Attention<'static>> {
    if !is_cut_off(cluster) {
        let what = "no control leader; an election is in progress".to_owned();
        let is_electing = cluster.formed && !cluster.quorum;
        return is_electing.then(|| Attention::new(CONTROL, Severity::Warning, what, WAIT).in_summary());
    }
    let lacks_oracle = cluster.problems.iter().any(|problem| problem.kind == "timestamps" && problem.level == "error");
    let served = match unavailable(cluster).count() {
        0 if cluster.shards.is_empty() && !lacks_oracle => "the state of the shards is unknown".to_owned(),
        lost if lacks_oracle && lost < cluster.shards.len().max(1) => "all shards are read-only".to_owned(),
        0 => "documents are still served".to_owned(),
        1 => "1 shard is read-only".to_owned(),
        lost => format!("{lost} shards are read-only"),
    };
    let what = format!("{} sees no control leader; {served}", cluster.view_from);
    let silent = cluster.nodes.iter().filter(|node| matches!(node.state(), NodeStatus::Down | NodeStatus::Suspect));
    let silent: Vec<&str> = silent.filter(|node| !announced(node)).map(|node| node.name.as_str()).collect();
    let arguments = if silent.is_empty() { "--help".to_owned() } else { silent.join(" ") };
    let next = format!(
        "start or reconnect controllers; if they are lost for good: phoenixmldb-cluster recover-quorum {arguments}"
    );
    Some(Attention::new(CONTROL, Severity::Critical, what, &next))
}

fn down_nodes(cluster: &ClusterSnapshot) -> Vec<Attention<'static>> {
    let mut found = Vec::new();
    // A stalled node has a problem of its own, and restarting it does not help.
    let down = || cluster.nodes.iter().filter(|node| node.state() == NodeStatus::Down && !is_stalled(cluster, node));
    let (unexplained, explained): (Vec<&NodeView>, Vec<&NodeView>) =
        down().filter(|node| out_of_service(cluster, node).is_none()).partition(|node| node.cause.is_empty());
    if !unexplained.is_empty() {
        let names: Vec<&str> = unexplained.iter().map(|node| node.name.as_str()).collect();
        let next = match names.len() {
            1 => "restart the node; it catches up automatically",
            _ => "restart the nodes; they catch up automatically",
        };
        found.push(Attention::new(NODES, Severity::Critical, format!("{} down", names.join(", ")), next));
    }
    for node in explained {
        let next = after_identity_loss(node);
        if next.is_none() && is_corrupt(cluster, node) {
            continue;
        }
        let next = next.as_deref().unwrap_or("fix the cause, then restart the node");
        found.push(Attention::new(NODES, Severity::Critical, format!("{} down: {}", node.name, node.cause), next));
    }
    let intended = down().filter_map(|node| out_of_service(cluster, node));
    found.extend(intended.map(|Advice { what, next }| Attention::new(NODES, Severity::Warning, what, &next)));
    found
}

/// A node that is neither healthy nor down.
fn impaired_node(cluster: &ClusterSnapshot, node: &NodeView) -> Option<Attention<'static>> {
    if matches!(node.state(), NodeStatus::Healthy | NodeStatus::Down) || announced(node) {
        return None;
    }
    if let Some(Advice { what, next }) = out_of_service(cluster, node) {
        return Some(Attention::new(NODES, Severity::Warning, what, &next));
    }
    let next = match node.state() {
        NodeStatus::ReadOnly => "free up disk space or enlarge the disk",
        // Without a control leader, nothing declares the node down.
        NodeStatus::Suspect if is_cut_off(cluster) => "start the node, or restore the network between the nodes",
        _ => WAIT,
    };
    let reason = if node.reason.is_empty() { String::new() } else { format!(": {}", node.reason) };
    let what = format!("{} is {}{reason}", node.name, node.state);
    Some(Attention::new(NODES, Severity::Warning, what, next).in_summary())
}

fn missing_replicas(cluster: &ClusterSnapshot) -> Option<Attention<'static>> {
    let is_short = cluster.shards.iter().any(|shard| shard.state() == ShardStatus::UnderReplicated);
    // Where a node is down, its return brings the replicas back.
    let is_catching_up = is_short
        && cluster.quorum
        && !is_single(cluster)
        && cluster.nodes.iter().all(|node| node.state() != NodeStatus::Down);
    let next = (missing_data_nodes(cluster) > 0).then_some(JOIN).or(is_catching_up.then_some(WAIT))?;
    Some(Attention::new(COPIES, Severity::Warning, format!("shards: {}", shards_state(cluster)), next).in_summary())
}
