//! The cluster map: what every node knows of the cluster, its nodes, containers, settings and shards.
//!
//! The control plane makes the map and sends it to all nodes. Each node keeps it on its disk, so that the node can
//! restart and serve documents while no controller is running.
//!
//! The map is sent and stored as JSON. Readers skip fields that they do not know, so nodes of different releases
//! understand each other.

use crate::access::Access;
use crate::generation::{BASELINE_GENERATION, Feature};
use crate::ids::{ClusterId, ContainerId, NodeName, RaftId};
use crate::map_container::MapContainer;
use crate::name::ContainerName;
use crate::security::Security;
use crate::shard_map::ShardMap;
use crate::site::{REMOTE_ADDRESSES_MAX, Remote, Site};
use crate::timestamp::Timestamp;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Settings that hold for the whole cluster.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[serde(default)]
pub struct Settings {
    /// Number of shards that the cluster forms with. Splits add to it.
    pub shard_count: u32,
    /// Number of replicas of each shard.
    pub replication_factor: u32,
    /// How far the fullest node may be above the mean before replicas move, as a fraction.
    pub rebalance_threshold: f64,
    /// Shortest election timeout, in milliseconds.
    pub election_timeout_min_ms: u64,
    /// Longest election timeout, in milliseconds.
    pub election_timeout_max_ms: u64,
    /// Time between heartbeats, in milliseconds.
    pub heartbeat_ms: u64,
    /// Number of log entries after which a group makes a new snapshot.
    pub snapshot_threshold: u64,
    /// Most log entries that a group keeps for followers that are behind.
    pub max_log_entries: u64,
    /// Number of data nodes that have to be up before shards are placed for the first time. 0: all peers that `init`
    /// names.
    pub expect_data_nodes: u32,
    /// How long a data node may be silent before it counts as lost, and its replicas are made again on other nodes, in
    /// milliseconds.
    #[serde(skip_serializing_if = "is_repair_default")]
    pub repair_after_ms: u64,
    /// Most bytes per second that a node sends to make copies of shards on other nodes; 0: as many as it can.
    #[serde(skip_serializing_if = "is_zero")]
    pub copy_bytes_per_s: u64,
    /// Time from the end of one scrub pass of a node to the start of the next, in milliseconds. 0: the scrub is off.
    #[serde(skip_serializing_if = "is_scrub_interval_default")]
    pub scrub_interval_ms: u64,
    /// Most bytes per second that a node reads for scrub passes; 0: as many as it can.
    #[serde(skip_serializing_if = "is_scrub_rate_default")]
    pub scrub_bytes_per_s: u64,
    /// Size of a shard's documents above which it is split automatically, in bytes. 0: never.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub max_shard_bytes: u64,
    /// The zone whose replicas lead the shards and the timestamp oracle. Empty: any.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub leader_zone: String,
}

/// Five minutes: long enough to restart a machine, also if somebody has to come and look at it first.
const REPAIR_AFTER_MS_DEFAULT: u64 = 300_000;

/// A replica of this size is rebuilt on another node within a few minutes; see `docs/operate/scaling.md`.
const MAX_SHARD_BYTES_DEFAULT: u64 = 4_000_000_000;

/// One day: damage is then unlikely to reach a second replica before the first is repaired.
const SCRUB_INTERVAL_MS_DEFAULT: u64 = 86_400_000;

/// A small share of any disk's throughput, which still covers several hundred gigabytes a day.
const SCRUB_BYTES_PER_S_DEFAULT: u64 = 8_000_000;

fn is_scrub_interval_default(ms: &u64) -> bool {
    *ms == SCRUB_INTERVAL_MS_DEFAULT
}

fn is_scrub_rate_default(bytes_per_s: &u64) -> bool {
    *bytes_per_s == SCRUB_BYTES_PER_S_DEFAULT
}

/// The default is left out, so that maps look as they did before this setting existed.
fn is_repair_default(ms: &u64) -> bool {
    *ms == REPAIR_AFTER_MS_DEFAULT
}

fn is_zero(number: &u64) -> bool {
    *number == 0
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            shard_count: 16,
            replication_factor: 3,
            rebalance_threshold: 0.10,
            election_timeout_min_ms: 150,
            election_timeout_max_ms: 300,
            heartbeat_ms: 50,
            snapshot_threshold: 10_000,
            max_log_entries: 100_000,
            expect_data_nodes: 0,
            repair_after_ms: REPAIR_AFTER_MS_DEFAULT,
            copy_bytes_per_s: 0,
            scrub_interval_ms: SCRUB_INTERVAL_MS_DEFAULT,
            scrub_bytes_per_s: SCRUB_BYTES_PER_S_DEFAULT,
            max_shard_bytes: MAX_SHARD_BYTES_DEFAULT,
            leader_zone: String::new(),
        }
    }
}

/// A node, and how others reach it.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct MapNode {
    /// What people call the node.
    pub name: NodeName,
    /// Identity of the node's data folder.
    pub raft_id: RaftId,
    /// `host:port` for clients.
    pub client_address: String,
    /// `host:port` for other nodes.
    pub peer_address: String,
    /// True if the node votes in the control group.
    pub controller: bool,
    /// True if the node holds shards.
    pub data: bool,
    /// Where the node stands: replicas of a shard are spread over zones. Empty when unknown.
    pub zone: String,
}

/// A deleted container that can still be brought back. Shards store it, but do not serve it.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct DeletedContainer {
    /// As it was when it was deleted.
    pub container: MapContainer,
    /// Its retention counts from here.
    pub deleted_at: Timestamp,
    /// The same moment as a time of day, in milliseconds since 1970.
    pub deleted_ms: u64,
    /// The first version of the cluster map without it.
    pub map_version: u64,
    /// The users whose grants on its name allowed undeleting it when it was deleted. The empty name stands for anonymous
    /// clients. Users with those permissions on all containers are not listed.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub holders: BTreeSet<String>,
}

/// All deleted containers that are retained.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Deletions {
    /// The version of the cluster map in which the list last changed, so that a shard can ignore an outdated one.
    pub revision: u64,
    /// In the order of their deletion.
    pub containers: Vec<DeletedContainer>,
}

impl Deletions {
    /// True if no container was ever retained.
    #[must_use]
    pub const fn is_unset(&self) -> bool {
        self.revision == 0
    }
}

/// Marks a container into which a backup has not been restored completely.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct UnfinishedRestore {
    /// Identifies the backup: the SHA-256 checksum of its manifest.
    pub backup: String,
    /// The point in time that the backup reflects, in UTC.
    pub backup_time: String,
    /// Only the restore can use the container until the mark is removed.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_atomic: bool,
}

impl UnfinishedRestore {
    /// Whether both restore the same backup.
    #[must_use]
    pub fn has_same_backup(&self, other: &Self) -> bool {
        self.backup == other.backup && self.backup_time == other.backup_time
    }
}

/// The nodes, containers, settings and shards of a cluster, at one version.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct ClusterMap {
    /// What people call the cluster.
    pub cluster_id: ClusterId,
    /// A uuid made when the cluster was formed. Another cluster may have the same name.
    pub incarnation: String,
    /// Grows with every change of the map.
    pub version: u64,
    /// Where the shards and their replicas are.
    pub shards: ShardMap,
    /// All nodes, also those that are down.
    pub nodes: Vec<MapNode>,
    /// All containers that exist.
    pub containers: Vec<MapContainer>,
    /// The number that the next container gets. A container with a smaller number that is not in [`Self::containers`]
    /// was deleted. 0: unknown.
    #[serde(default)]
    pub next_container: u64,
    /// Deleted containers that are still stored.
    #[serde(default, skip_serializing_if = "Deletions::is_unset")]
    pub deleted: Deletions,
    /// Containers whose restore is running or was interrupted.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub restores: BTreeMap<ContainerName, UnfinishedRestore>,
    /// Disks of removed nodes. A node that has the name of one of them and another disk may join.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub removed: BTreeSet<RaftId>,
    /// Settings of the whole cluster.
    pub settings: Settings,
    /// How closed the cluster is, and whose certificates count.
    #[serde(default, skip_serializing_if = "Security::is_default")]
    pub security: Security,
    /// Users, roles and keys.
    #[serde(default, skip_serializing_if = "is_unset")]
    pub access: Arc<Access>,
    /// Whether the cluster has a standby, or is one.
    #[serde(default, skip_serializing_if = "Site::is_unset")]
    pub site: Arc<Site>,
    /// The [generation](crate::generation) that every member has reached. 0 if the control leader does not publish one.
    #[serde(default, skip_serializing_if = "is_unpublished")]
    pub generation: u32,
}

fn is_unpublished(generation: &u32) -> bool {
    *generation == 0
}

/// Without users, maps look as they did before there were any.
fn is_unset(access: &Arc<Access>) -> bool {
    access.is_unset()
}

impl ClusterMap {
    /// Identifies the history of versions, which a standby shares with its primary. Cursors and tokens are valid within it.
    #[must_use]
    pub fn lineage(&self) -> &str {
        self.site.lineage.as_ref().unwrap_or(&self.incarnation)
    }

    /// This cluster as the other site sees it.
    #[must_use]
    pub fn as_remote(&self) -> Remote {
        let addresses = self.nodes.iter().filter(|node| node.data).map(|node| node.client_address.clone());
        Remote {
            cluster_id: self.cluster_id.to_string(),
            incarnation: self.incarnation.clone(),
            advertised: addresses.take(REMOTE_ADDRESSES_MAX).collect(),
            authorities: self.security.node_authorities.clone(),
            ..Remote::default()
        }
    }

    /// True when a node that has the map `known` should take this one instead.
    #[must_use]
    pub fn is_newer_than(&self, known: Option<&Self>) -> bool {
        known.is_none_or(|known| known.version < self.version)
    }

    /// True when this map comes from a recovery of the control group that began with an older map than `known`. The node
    /// that has `known` was not asked, and may have the only copy of replicas that this map places elsewhere.
    #[must_use]
    pub fn overlooks(&self, known: &Self) -> bool {
        let is_after_recovery = self.shards.recovered_from != known.shards.recovered_from;
        is_after_recovery && self.shards.recovered_from.is_some_and(|version| version < known.version)
    }

    /// True when every member understands the feature, including members that are down and those that join later.
    #[must_use]
    pub const fn supports(&self, feature: Feature) -> bool {
        self.generation >= feature.generation()
    }

    /// True for the map of a cluster whose data the control leader has yet to raise to [`BASELINE_GENERATION`].
    #[must_use]
    pub fn precedes_baseline(&self) -> bool {
        self.shards.is_formed() && self.generation < BASELINE_GENERATION
    }

    /// The containers whose documents the shards store, including deleted ones that are retained and those that a standby is copying.
    pub fn stored_containers(&self) -> impl Iterator<Item = &MapContainer> {
        let deleted = self.deleted.containers.iter().map(|deleted| &deleted.container);
        self.containers.iter().chain(deleted).chain(self.site.standby.iter().flat_map(|standby| &standby.expected))
    }

    /// A bound, and the numbers of all stored containers. Other containers below the bound are gone for good. Containers
    /// from the bound on may have been created after this map was made.
    #[must_use]
    pub fn live_containers(&self) -> (ContainerId, BTreeSet<ContainerId>) {
        (ContainerId(self.next_container), self.stored_containers().map(|container| container.id).collect())
    }

    /// True when a former member had this disk under this name: the name is free, or another disk has it now.
    #[must_use]
    pub fn is_replaced(&self, name: &NodeName, disk: RaftId) -> bool {
        self.removed.contains(&disk) || self.nodes.iter().any(|node| node.raft_id == disk && node.name != *name)
    }

    /// `None` when no node has this name.
    #[must_use]
    pub fn node(&self, name: &NodeName) -> Option<&MapNode> {
        self.nodes.iter().find(|node| node.name == *name)
    }

    /// The unfinished restore that keeps this container from being used, if there is one.
    #[must_use]
    pub fn atomic_restore(&self, name: &ContainerName) -> Option<&UnfinishedRestore> {
        self.restores.get(name).filter(|restore| restore.is_atomic)
    }

    /// `None` when no container has this name.
    #[must_use]
    pub fn container(&self, name: &ContainerName) -> Option<&MapContainer> {
        self.containers.iter().find(|container| container.name == *name)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_map_tells_deleted_containers_from_newer_ones() {
        let listed: ClusterMap = serde_json::from_str(
            r#"{"cluster_id":"c","incarnation":"i","version":1,"shards":{"epoch":1,"shards":[],"clock":[]},"nodes":[],
                "containers":[{"name":"orders","id":2,"created_ms":0,"strip_whitespace":false}],
                "next_container":4,"settings":null}"#
                .replace("null", &serde_json::to_string(&Settings::default()).unwrap())
                .as_str(),
        )
        .unwrap();
        let left = BTreeSet::from([ContainerId(2)]);
        assert_eq!(listed.live_containers(), (ContainerId(4), left), "1 and 3 are deleted, later ones may exist");
    }
}
