//! The status as text. A healthy cluster is the seven lines of the documentation, byte for byte. Every fault adds to a
//! line, or adds a line that begins with `Attention:`.

use super::attention::{Attention, attention};
use super::health::{is_cut_off, shards_state};
use super::survival::Survival;
use crate::facts::{announced, lag_entries};
use crate::format::{abridged, span};
use crate::limits::{FINDINGS_PER_KIND_MAX, UNCOUNTED_NODES_MAX};
use crate::operations;
use phoenixmldb_proto::admin::{ClusterSnapshot, NodeView, SecurityView};
use phoenixmldb_proto::states::{NodeStatus, OperationKind};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;

/// `0.4 s`, `41 s`
fn seconds(ms: u64) -> String {
    if ms < 10_000 { format!("{}.{} s", ms / 1000, ms % 1000 / 100) } else { format!("{} s", ms / 1000) }
}

fn node_line(node: &NodeView, taken_ms: u64) -> String {
    let (name, role, reason) = (&node.name, &node.control_role, &node.reason);
    let since = span(taken_ms.saturating_sub(node.since_ms));
    match node.state() {
        NodeStatus::Healthy => format!("{name}: healthy ({role})"),
        NodeStatus::Lagging => format!("{name}: lagging ({role}, {reason})"),
        NodeStatus::Down if node.cause.is_empty() => format!("{name}: down {since} ({role})"),
        NodeStatus::Down => format!("{name}: down {since} ({role}, {})", node.cause),
        NodeStatus::Joining => format!("{name}: joining ({reason})"),
        // The answering node does not reach the control plane, and does not know since when the state holds.
        NodeStatus::Unknown => format!("{name}: unknown ({role})"),
        _ if reason.is_empty() => format!("{name}: {} {since} ({role})", node.state),
        _ => format!("{name}: {} {since} ({role}, {reason})", node.state),
    }
}

/// `Node states: 33 down (zone c), 67 healthy`
fn node_states_line(cluster: &ClusterSnapshot) -> String {
    let mut zones_by_state = BTreeMap::<&str, Vec<&str>>::new();
    for node in &cluster.nodes {
        zones_by_state.entry(&node.state).or_default().push(&node.zone);
    }
    let count = |(state, zones): (&&str, &Vec<&str>)| match Vec::from_iter(BTreeSet::from_iter(zones))[..] {
        [zone] if !zone.is_empty() && zones.len() < cluster.nodes.len() => {
            format!("{} {state} (zone {zone})", zones.len())
        }
        _ => format!("{} {state}", zones.len()),
    };
    format!("Node states: {}", Vec::from_iter(zones_by_state.iter().map(count)).join(", "))
}

fn cluster_line(cluster: &ClusterSnapshot) -> String {
    let id = if cluster.cluster_id.is_empty() { "-" } else { &cluster.cluster_id };
    if !cluster.formed {
        return format!("Cluster: {id} ({})", cluster.formation);
    }
    if !cluster.quorum {
        let lost = if is_cut_off(cluster) { ", no quorum" } else { "" };
        return format!("Cluster: {id} (view from {}, {} old{lost})", cluster.view_from, seconds(cluster.view_age_ms));
    }
    format!("Cluster: {id}")
}

fn leader_line(cluster: &ClusterSnapshot) -> String {
    match (cluster.leader.is_empty(), cluster.leaderless_ms) {
        (false, _) => format!("Leader: {}", cluster.leader),
        (true, ms) if ms == 0 || !cluster.formed => "Leader: none".to_owned(),
        (true, ms) if is_cut_off(cluster) => format!("Leader: none (no quorum for {})", seconds(ms)),
        (true, ms) => format!("Leader: none (election in progress, {})", seconds(ms)),
    }
}

/// `Standby: cluster dr at b1:5432, following, 0.6 s behind`
#[must_use]
pub fn standby_line(standby: &phoenixmldb_proto::admin::StandbyView) -> String {
    let title = if standby.role == "standby" { "Standby of" } else { "Standby" };
    let behind = |ms| if ms < 60_000 { format!("{:.1} s", ms as f64 / 1e3) } else { crate::format::span(ms) };
    let lag = standby.lag_ms.map(|ms| format!(", {} behind", behind(ms))).unwrap_or_default();
    format!("{title}: cluster {} at {}, {}{lag}", standby.other_cluster, standby.other_address, standby.state)
}

/// The state of an unfinished upgrade.
fn upgrade_line(cluster: &ClusterSnapshot) -> Option<String> {
    let upgrade = cluster.upgrade.as_ref()?;
    let generation = upgrade.generation;
    let waiting = upgrade.waiting_for.join(", ");
    match (upgrade.state.as_str(), waiting.is_empty()) {
        ("held", true) => {
            Some(format!("Upgrade: held at generation {generation}; roll back, or run: phoenixmldb-cluster finalize"))
        }
        ("held", false) => Some(format!("Upgrade: held at generation {generation}; waiting for {waiting}")),
        // A new cluster has no generation until it has heard from every node.
        ("upgrading", false) if generation > 0 => {
            Some(format!("Upgrade: in progress, and final after the last node; waiting for {waiting}"))
        }
        _ => None,
    }
}

#[must_use]
pub fn render(cluster: &ClusterSnapshot) -> String {
    let mut text = String::new();
    let mut line = |line: String| writeln!(text, "{line}").expect("a string takes everything");
    line(cluster_line(cluster));
    line(leader_line(cluster));
    line("Nodes:".to_owned());
    for node in &cluster.nodes {
        line(format!("  {}", node_line(node, cluster.taken_ms)));
    }
    if cluster.nodes.len() > UNCOUNTED_NODES_MAX {
        line(node_states_line(cluster));
    }
    if cluster.formed && !cluster.shards.is_empty() {
        line(format!("Shards: {} ({})", cluster.shards.len(), shards_state(cluster)));
    }
    for split in cluster.operations.iter().filter(|one| one.kind() == OperationKind::Split) {
        let parts = [operations::progress(split), operations::detail(split)];
        line(format!("Splitting: {}", parts.join("; ").trim_end_matches("; ")));
    }
    upgrade_line(cluster).into_iter().for_each(&mut line);
    cluster.standby.iter().for_each(|standby| line(standby_line(standby)));
    if let Some(security) = cluster.security_details.as_ref().filter(|security| !security.trusted_hosts.is_empty()) {
        line(format!("Trusted hosts: {}", trusted_hosts(security)));
    }
    let mut counts = BTreeMap::<&str, usize>::new();
    for Attention { kind, what, next, .. } in attention(cluster).into_iter().filter(|one| !one.is_in_summary) {
        let count = counts.entry(kind).or_default();
        *count += 1;
        if *count <= FINDINGS_PER_KIND_MAX {
            line(format!("Attention: {what}. Next: {next}"));
        }
    }
    let omitted: usize = counts.values().map(|count| count.saturating_sub(FINDINGS_PER_KIND_MAX)).sum();
    if omitted > 0 {
        line(format!("Attention: {omitted} more of the same kinds. Next: phoenixmldb-cluster doctor"));
    }
    text
}

/// How the ports are protected.
fn security(cluster: &ClusterSnapshot) -> &str {
    match cluster.security.as_str() {
        "" | "open" => "open: no TLS between nodes until the cluster has formed or its upgrade is finalized",
        "tls" => "tls: mutual TLS follows when every node is up and any upgrade is finalized",
        "peers" => "peers: nodes authenticate each other with mutual TLS",
        "clients" => "clients: nodes use mutual TLS, and clients must use TLS",
        other => other,
    }
}

/// The most trusted hosts that one line names.
const TRUSTED_HOSTS_SHOWN_MAX: usize = 8;

/// The hosts that are served without credentials, in one line.
#[must_use]
pub fn trusted_hosts(security: &SecurityView) -> String {
    let (shown, omitted) = security.trusted_hosts.split_at(security.trusted_hosts.len().min(TRUSTED_HOSTS_SHOWN_MAX));
    let mut text =
        Vec::from_iter(["loopback", "members"].into_iter().chain(shown.iter().map(String::as_str))).join(", ");
    if !omitted.is_empty() {
        text += &format!(" and {} more (see: phoenixmldb-cluster allow)", omitted.len());
    }
    if security.adopting_hosts {
        text += "; any private host until the first document is stored";
    } else if !security.hosts_enforced {
        text += "; any private host until the upgrade is finalized";
    }
    text
}

fn entries(count: u64) -> String {
    if count == 1 { "1 entry".to_owned() } else { format!("{count} entries") }
}

/// `node3: 12 entries behind (500 ms), last heartbeat 80 ms ago (shard 7: 12 entries, 500 ms; shard 9: unknown)`
fn replication_line(cluster: &ClusterSnapshot, node: &NodeView) -> String {
    let behind = cluster.shards.iter().filter_map(|shard| {
        let replica = shard.replicas.iter().find(|replica| replica.node == node.name)?;
        if replica.lag_unknown {
            return Some(format!("shard {}: unknown", shard.id));
        }
        (replica.lag_entries > 0)
            .then(|| format!("shard {}: {}, {} ms", shard.id, entries(replica.lag_entries), replica.lag_ms))
    });
    let behind: Vec<String> = behind.collect();
    let shards = if behind.is_empty() { String::new() } else { format!(" ({})", abridged(&behind, "; ")) };
    let lag = match lag_entries(node) {
        Some(count) => format!("{} behind ({} ms)", entries(count), node.lag_ms),
        None => "lag unknown".to_owned(),
    };
    format!("{}: {lag}, last heartbeat {} ms ago{shards}", node.name, node.last_seen_ms)
}

/// Former members whose removal is among the recent events.
fn removed_lines(cluster: &ClusterSnapshot) -> Vec<String> {
    let removals = cluster.events.iter().filter(|event| event.text == "removed" && event.by == "operator");
    let gone = removals.filter(|event| cluster.nodes.iter().all(|node| node.name != event.subject));
    gone.map(|event| format!("{}: removed {} ago", event.subject, span(cluster.taken_ms.saturating_sub(event.time_ms))))
        .collect()
}

/// The lines that `--verbose` adds.
#[must_use]
pub fn details(cluster: &ClusterSnapshot) -> String {
    let mut text = String::new();
    let mut line = |line: String| writeln!(text, "{line}").expect("a string takes everything");
    line(format!(
        "View: from {}, {} old, control term {}, applied {}, map epoch {}",
        cluster.view_from,
        seconds(cluster.view_age_ms),
        cluster.control_term,
        cluster.control_applied,
        cluster.epoch
    ));
    if let Some(s) = &cluster.settings {
        line(format!(
            "Settings: shardCount {}, replicationFactor {}, rebalanceThreshold {:.0}%, electionTimeout {}-{}ms, \
             heartbeatInterval {}ms, snapshotThreshold {}, maxLogEntries {}, repairAfter {}s",
            s.shard_count,
            s.replication_factor,
            s.rebalance_threshold * 100.0,
            s.election_timeout_min_ms,
            s.election_timeout_max_ms,
            s.heartbeat_ms,
            s.snapshot_threshold,
            s.max_log_entries,
            s.repair_after_ms / 1000
        ));
    }
    if let Some(upgrade) = &cluster.upgrade {
        let holding = upgrade.holding.join(", ");
        let hold = if holding.is_empty() { String::new() } else { format!("; upgrades are held by {holding}") };
        line(format!("Generation: {} ({}{hold})", upgrade.generation, upgrade.state));
    }
    line(format!("Security: {}", security(cluster)));
    // The summary has this line if the list has entries.
    if let Some(security) = cluster.security_details.as_ref().filter(|security| security.trusted_hosts.is_empty()) {
        line(format!("Trusted hosts: {}", trusted_hosts(security)));
    }
    if cluster.formed {
        Survival::of(cluster).lines().into_iter().for_each(&mut line);
    }
    if !cluster.operations.is_empty() {
        line("Operations:".to_owned());
        cluster.operations.iter().for_each(|one| line(format!("  {}", operations::line(one, cluster.taken_ms))));
    }
    line("Replication:".to_owned());
    for node in cluster.nodes.iter().filter(|node| !announced(node)) {
        line(format!("  {}", replication_line(cluster, node)));
    }
    let removed = removed_lines(cluster);
    if !removed.is_empty() {
        line("Recently removed:".to_owned());
        removed.iter().for_each(|node| line(format!("  {node}")));
    }
    if !cluster.warnings.is_empty() {
        line("Warnings:".to_owned());
        cluster.warnings.iter().for_each(|warning| line(format!("  {warning}")));
    }
    text
}
