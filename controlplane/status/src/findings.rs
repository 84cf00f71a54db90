//! What `doctor` finds: one row of [`CHECKS`] for each thing that it looks at. Pure.
//!
//! It takes everything from [`crate::attention`], and adds risks and what only the metrics of each node show.

use super::advice::{CORRUPTION, NETWORK, even_voters, is_stalled, odd_voters_advice};
use super::attention::{CONTENT, CONTROL, COPIES, FORMING, JOIN, NODES, SETTINGS, SHARDS, VOTES, attention};
use super::node_page::NodePage;
use super::survival::Survival;
use crate::attention::QUORUM;
use crate::facts::is_single;
use crate::format::{plural, span};
use crate::quorum::{controllers, members};
use phoenixmldb_proto::admin::{ClusterSnapshot, NodeView};
use phoenixmldb_proto::states::{BalanceStatus, NodeStatus};
use serde::Serialize;
use std::collections::{BTreeMap, BTreeSet};

/// Fewest votes with which a group bears a loss.
const VOTES_MIN: usize = 3;

/// Mean time of a synced write that is reported, in milliseconds: a hard disk takes a tenth of that.
const SYNC_MS_MAX: f64 = 100.0;

/// Fewest files and connections that a node should be allowed to open. The node warns of fewer in its log, too.
const DESCRIPTORS_MIN: f64 = 1_024.0;

pub struct Known<'a> {
    pub cluster: &'a ClusterSnapshot,
    /// What each node says about itself, or why it could not be asked.
    pub nodes: &'a BTreeMap<String, Result<NodePage, String>>,
    /// Age of the newest backup that is reported, in milliseconds.
    pub backup_ms_max: u64,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct Finding {
    pub check: &'static str,
    pub what: String,
    pub cost: &'static str,
    pub next: String,
}

/// What is wrong, and what to do next.
type Found = (String, String);

struct Check {
    name: &'static str,
    /// What a finding can cost.
    cost: &'static str,
    find: fn(&Known<'_>) -> Vec<Found>,
}

const fn check(name: &'static str, cost: &'static str, find: fn(&Known<'_>) -> Vec<Found>) -> Check {
    Check { name, cost, find }
}

/// Everything that is looked at, the most urgent first.
const CHECKS: &[Check] = &[
    check("forming", "documents cannot be read or written", |known| reported(known, FORMING)),
    check(QUORUM, "writes fail until the quorum is back", |known| reported(known, QUORUM)),
    check(CONTROL, "nodes, containers and settings cannot be changed", |known| reported(known, CONTROL)),
    check(SHARDS, "documents on these shards are read-only", |known| reported(known, SHARDS)),
    check("timestamps", "writes are unavailable, or will be after one more failure", |known| {
        reported(known, "timestamps")
    }),
    check("data-loss", "documents with a shard key may not be found by name", |known| reported(known, "data-loss")),
    check("standby", "the loss of the primary's site would lose more writes", |known| reported(known, "standby")),
    check("content", "the same read can return different results", |known| reported(known, CONTENT)),
    check(
        CORRUPTION,
        "the node can stop at any time, and its replicas may be unreadable when they are needed",
        |known| reported(known, CORRUPTION),
    ),
    check(NETWORK, "fewer nodes can lead, and the shards tolerate fewer failures", |known| reported(known, NETWORK)),
    check(NODES, "its shards tolerate fewer failures until it recovers", |known| reported(known, NODES)),
    check(COPIES, "a missing or lagging replica does not count towards a quorum", |known| reported(known, COPIES)),
    check("members", "the shard cannot accept writes without a quorum of both its old and its new replicas", |known| {
        reported(known, "members")
    }),
    check("disk", "a node stops when it cannot write to its disk", |known| reported(known, "disk")),
    check(
        "survival",
        "writes stop if that node fails, and data without another replica is lost with its disk",
        survival,
    ),
    check("votes", "one more failure blocks writes, or changes to nodes, containers and settings", |known| {
        votes(known, |voters| voters < VOTES_MIN)
    }),
    check("votes", "the quorum is larger, and neither side of an even network partition has one", |known| {
        votes(known, |voters| voters > VOTES_MIN)
    }),
    check("zones", "writes stop if that zone fails", zones),
    check("clock", "if most clocks are wrong, reads and backups at a time of day fail", |known| {
        reported(known, "clock")
    }),
    check("round-trip", "unnecessary leader elections delay writes", round_trips),
    check("sync", "slow syncs add to the latency of every write", slow_disks),
    check("descriptors", "opening connections and files fails under load", descriptors),
    check("versions", "new features are unavailable until all nodes are upgraded", versions),
    check(SETTINGS, "the requested configuration is not in effect", |known| reported(known, SETTINGS)),
    check("scrub", "hardware that has corrupted data once is likely to do so again", |known| reported(known, "scrub")),
    check("shard-size", "its replicas take long to move and to rebuild", |known| reported(known, "shard-size")),
    check("balance", "replicas are not moved off nodes that are filling up", paused),
    check("backups", "data written since the last backup is lost if the disks fail", backups),
    check("unasked", "its disk, network and resource limits were not checked", unasked),
    check("other", "see the description", other),
];

/// Kinds of problems that have a row of their own.
const KINDS: &[&str] = &[
    QUORUM,
    "data-loss",
    "standby",
    "timestamps",
    "members",
    "disk",
    "clock",
    "shard-size",
    "scrub",
    NETWORK,
    COPIES,
    CORRUPTION,
    FORMING,
    CONTENT,
    CONTROL,
    NODES,
    SETTINGS,
    SHARDS,
    VOTES,
];

/// All findings, the most urgent first. None: all is well.
#[must_use]
pub fn findings(known: &Known<'_>) -> Vec<Finding> {
    // Before a cluster is formed, everything else is missing for that one reason.
    let checks = CHECKS.iter().filter(|check| known.cluster.formed || check.name == FORMING);
    let all = checks.flat_map(|&Check { name, cost, find }| {
        find(known).into_iter().map(move |(what, next)| Finding { check: name, what, cost, next })
    });
    all.collect()
}

fn reported(known: &Known<'_>, kind: &str) -> Vec<Found> {
    attention(known.cluster).into_iter().filter(|one| one.kind == kind).map(|one| (one.what, one.next)).collect()
}

fn running_data_nodes(cluster: &ClusterSnapshot) -> usize {
    members(cluster).filter(|node| node.data && node.state() != NodeStatus::Down).count()
}

fn survival(known: &Known<'_>) -> Vec<Found> {
    let (cluster, borne) = (known.cluster, Survival::of(known.cluster).node);
    if borne.survives != Some(false) || is_single(cluster) {
        return Vec::new();
    }
    let replicas = cluster.settings.as_ref().map_or(0, |settings| settings.replication_factor as usize);
    let down = || cluster.nodes.iter().filter(|node| node.state() == NodeStatus::Down);
    let next = if down().any(|node| is_stalled(cluster, node)) {
        "repair the disk or the network that is named above".to_owned()
    } else if down().next().is_some() {
        "start the nodes that are down".to_owned()
    } else if running_data_nodes(cluster) < VOTES_MIN {
        format!("run at least {VOTES_MIN} data nodes: {JOIN}")
    } else if replicas < VOTES_MIN {
        format!("use a replication factor of at least {VOTES_MIN} (--replicas)")
    } else {
        "phoenixmldb-cluster status --verbose --shards".to_owned()
    };
    vec![(format!("the cluster does not survive the loss of any one node: {}", borne.why), next)]
}

/// An even number of votes bears no more losses than one vote less, and needs one more for every decision.
/// The groups with one voter or an even number, among those whose number of voters `is_selected`.
fn votes(known: &Known<'_>, is_selected: fn(usize) -> bool) -> Vec<Found> {
    let cluster = known.cluster;
    if is_single(cluster) {
        return Vec::new();
    }
    let weak = |votes: usize| match votes {
        _ if !is_selected(votes) => None,
        1 => Some("1 voter, which is a single point of failure".to_owned()),
        votes => even_voters(votes),
    };
    let voters = controllers(cluster).count();
    let control = weak(voters).map(|how| (format!("control group: {how}"), odd_voters_advice(voters)));
    let clock = weak(cluster.clock_nodes.len()).map(|how| (format!("timestamp oracle: {how}"), JOIN.to_owned()));
    control.into_iter().chain(clock).collect()
}

fn zones(known: &Known<'_>) -> Vec<Found> {
    let cluster = known.cluster;
    let (named, unnamed): (Vec<&NodeView>, Vec<&NodeView>) =
        members(cluster).filter(|node| node.data).partition(|node| !node.zone.is_empty());
    if named.is_empty() {
        return Vec::new();
    }
    if !unnamed.is_empty() {
        let names: Vec<&str> = unnamed.iter().map(|node| node.name.as_str()).collect();
        let next = "start it with --zone, like the other nodes".to_owned();
        return vec![(format!("{}: no zone is set", names.join(", ")), next)];
    }
    let zones: BTreeSet<&str> = named.iter().map(|node| node.zone.as_str()).collect();
    if zones.len() < VOTES_MIN {
        let all = zones.iter().copied().collect::<Vec<_>>().join(", ");
        let what =
            format!("the nodes are in only {} ({all}): one zone always holds a majority", plural(zones.len(), "zone"));
        return vec![(what, format!("run nodes in at least {VOTES_MIN} zones: phoenixmldb-server --zone"))];
    }
    let borne = Survival::of(cluster).zone;
    if borne.survives != Some(false) {
        return Vec::new();
    }
    let what = format!("the cluster does not survive the loss of any one zone: {}", borne.why);
    vec![(what, "phoenixmldb-cluster rebalance --explain".to_owned())]
}

/// The pages of the nodes that have answered.
fn pages<'a>(known: &'a Known<'_>) -> impl Iterator<Item = (&'a String, &'a NodePage)> {
    known.nodes.iter().filter_map(|(name, page)| Some((name, page.as_ref().ok()?)))
}

fn round_trips(known: &Known<'_>) -> Vec<Found> {
    // The time since a quorum last responded is then the length of the outage.
    if !known.cluster.quorum {
        return Vec::new();
    }
    let heartbeat_ms = known.cluster.settings.as_ref().map_or(0, |settings| settings.heartbeat_ms);
    // The same holds for a node whose disk or network has a finding of its own.
    let is_explained =
        |name: &str| known.cluster.nodes.iter().any(|node| node.name == name && is_stalled(known.cluster, node));
    let slow = pages(known).filter(|(name, _)| !is_explained(name)).filter_map(|(name, page)| {
        let ms = page.answered_ms.values().copied().fold(0.0, f64::max);
        let what =
            format!("{name} waits {ms:.0} ms for a quorum to respond, but sends heartbeats every {heartbeat_ms} ms");
        let next = "fix the network, or set raft.heartbeatInterval above that latency and raft.electionTimeout \
             to ten times the interval: phoenixmldb-cluster config set --help";
        (heartbeat_ms > 0 && ms > f64::from(heartbeat_ms)).then(|| (what, next.to_owned()))
    });
    slow.collect()
}

fn slow_disks(known: &Known<'_>) -> Vec<Found> {
    let slow = pages(known).filter_map(|(name, page)| {
        let ms = page.sync_ms.filter(|ms| *ms > SYNC_MS_MAX)?;
        Some((format!("{name}: a synced write takes {ms:.0} ms"), "use a faster or dedicated disk".to_owned()))
    });
    slow.collect()
}

fn descriptors(known: &Known<'_>) -> Vec<Found> {
    let few = pages(known).filter_map(|(name, page)| {
        let few = page.descriptors.filter(|all| *all < DESCRIPTORS_MIN)?;
        let next = format!("raise the limit to at least {DESCRIPTORS_MIN} and restart the node: ulimit -Hn");
        Some((format!("{name} is limited to {few} file descriptors"), next))
    });
    few.collect()
}

fn versions(known: &Known<'_>) -> Vec<Found> {
    let mut versions: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for node in members(known.cluster).filter(|node| !node.version.is_empty()) {
        versions.entry(&node.version).or_default().push(&node.name);
    }
    if versions.len() < 2 {
        return Vec::new();
    }
    let each: Vec<String> =
        versions.iter().map(|(version, nodes)| format!("{version} on {}", nodes.join(", "))).collect();
    let next = "complete the rolling upgrade to the newest release".to_owned();
    vec![(format!("mixed releases: {}", each.join("; ")), next)]
}

fn paused(known: &Known<'_>) -> Vec<Found> {
    let is_paused = known.cluster.balance.as_ref().is_some_and(|balance| balance.state() == BalanceStatus::Paused);
    let found = || ("rebalancing is paused".to_owned(), "phoenixmldb-cluster rebalance --resume".to_owned());
    is_paused.then(found).into_iter().collect()
}

fn backups(known: &Known<'_>) -> Vec<Found> {
    let cluster = known.cluster;
    let what = match &cluster.last_backup {
        None if cluster.containers.is_empty() => return Vec::new(),
        None => "no backup of all containers has been recorded".to_owned(),
        Some(last) => match cluster.taken_ms.saturating_sub(last.at_ms) {
            age_ms if age_ms > known.backup_ms_max => format!("the newest backup is {} old", span(age_ms)),
            _ => return Vec::new(),
        },
    };
    vec![(what, "phoenixmldb-cluster backup --to backup.tar".to_owned())]
}

fn unasked(known: &Known<'_>) -> Vec<Found> {
    // A suspect node has a finding of its own.
    let is_suspect =
        |name: &str| known.cluster.nodes.iter().any(|node| node.name == name && node.state() == NodeStatus::Suspect);
    let silent = known.nodes.iter().filter(|(name, _)| !is_suspect(name)).filter_map(|(name, page)| {
        let why = page.as_ref().err()?;
        let next = "check the log of that node, and its connection to the other nodes".to_owned();
        Some((format!("cannot read the metrics of {name}: {why}"), next))
    });
    silent.collect()
}

/// Problems that only a later release knows.
fn other(known: &Known<'_>) -> Vec<Found> {
    let new = attention(known.cluster).into_iter().filter(|one| !KINDS.contains(&one.kind) && !one.is_notice());
    new.map(|one| (one.what, one.next)).collect()
}
