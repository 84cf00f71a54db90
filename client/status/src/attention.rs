//! What needs an operator, with what to do next: the lines of `status` that begin with `Attention:`.

use super::advice::{Advice, even_control_group, is_corrupt, out_of_service};
use super::health::is_cut_off;
use phoenixmldb_client::admin_v1::{ClusterSnapshot, NodeView};

pub(crate) const FORMING: &str = "forming";
pub(crate) const DOWN: &str = "down";
pub(crate) const CONTENT: &str = "content";
pub(crate) const CONTROL: &str = "control";
pub(crate) const VOTES: &str = "votes";

pub(crate) struct Attention<'a> {
    /// One of the words above, or the kind of a problem that the cluster has reported.
    pub(crate) kind: &'a str,
    pub(crate) what: String,
    pub(crate) next: String,
}

pub(crate) fn span(ms: u64) -> String {
    match ms / 1000 {
        seconds @ 0..60 => format!("{seconds}s"),
        seconds @ 60..3600 => format!("{}m{}s", seconds / 60, seconds % 60),
        seconds => format!("{}h{}m", seconds / 3600, seconds / 60 % 60),
    }
}

#[must_use]
pub(crate) fn attention(cluster: &ClusterSnapshot) -> Vec<Attention<'_>> {
    let mut found = Vec::new();
    let mut add = |kind, what, next: &str| found.push(Attention { kind, what, next: next.to_owned() });
    if !cluster.formed {
        let since = match cluster.leaderless_ms {
            0 => String::new(),
            ms => format!(", for {}", span(ms)),
        };
        // The control leader says this when the number of nodes is too small.
        let next = if cluster.formation.contains("more data node") {
            "start more data nodes, or start the controllers with --expect-data-nodes set to the planned number"
        } else {
            "start the missing nodes, or correct their --peers"
        };
        add(FORMING, format!("not serving requests yet{since}"), next);
    }
    let down = || cluster.nodes.iter().filter(|node| node.state == "down");
    let (unexplained, explained): (Vec<&NodeView>, Vec<&NodeView>) =
        down().filter(|node| out_of_service(cluster, node).is_none()).partition(|node| node.cause.is_empty());
    if !unexplained.is_empty() {
        let names: Vec<&str> = unexplained.iter().map(|node| node.name.as_str()).collect();
        let next = match names.len() {
            1 => "restart the node; it catches up automatically",
            _ => "restart the nodes; they catch up automatically",
        };
        add(DOWN, format!("{} down", names.join(", ")), next);
    }
    for node in explained {
        let next = crate::advice::after_identity_loss(node);
        if next.is_none() && is_corrupt(cluster, node) {
            continue;
        }
        let next = next.as_deref().unwrap_or("fix the cause, then restart the node");
        add(DOWN, format!("{} down: {}", node.name, node.cause), next);
    }
    for Advice { what, next } in down().filter_map(|node| out_of_service(cluster, node)) {
        add(DOWN, what, &next);
    }
    for problem in &cluster.problems {
        add(&problem.kind, format!("{}: {}", problem.subject, problem.text), &problem.next);
    }
    for shard in cluster.shards.iter().filter(|shard| !shard.inconsistency.is_empty()) {
        let what = format!("replicas of shard {} differ: {}", shard.id, shard.inconsistency);
        add(CONTENT, what, "phoenixmldb-cluster check --shards");
    }
    if is_cut_off(cluster) {
        let served = match cluster.shards.iter().filter(|shard| shard.state == "unavailable").count() {
            0 => "documents are still served".to_owned(),
            1 => "1 shard is read-only".to_owned(),
            lost => format!("{lost} shards are read-only"),
        };
        let what = format!("{} sees no control leader; {served}", cluster.view_from);
        add(CONTROL, what, "start or reconnect controllers");
    }
    if let Some(Advice { what, next }) = even_control_group(cluster) {
        add(VOTES, what, &next);
    }
    found
}
