//! The configuration of a simulated cluster, and the map that it begins with.

use phoenixmldb_types::migrations::IndexFormat;
use phoenixmldb_types::shard_map::{Epoch, HashRange, Replica, Shard, ShardMap};
use phoenixmldb_types::{
    ClusterId, ClusterMap, ContainerId, ContainerName, Index, IndexChanges, MapContainer, MapNode, NodeName, RaftId,
    Settings, ShardId, ShardKeyPath,
};
use std::collections::BTreeSet;

/// The first nodes found the control group. Later its votes move to others.
pub(crate) const CONTROLLERS: u64 = 3;

pub const FIRST_SITE: &str = "sim";

/// The container that most clients use.
pub const CONTAINER: &str = "sim";

/// The container of [`crate::clients::keyed`], whose documents have a shard key.
pub(crate) const KEYED_CONTAINER: &str = "keyed";

/// The container of [`crate::clients::lists`]. Only these clients write to it, because a serializable transaction that has read
/// all of it conflicts with every write.
pub(crate) const LISTS_CONTAINER: &str = "lists";

/// The configuration of a simulated cluster.
#[derive(Clone, Copy, Debug)]
pub struct ClusterConfig {
    pub nodes: u64,
    pub shards: u32,
    /// Replicas of each shard, and members of the oracle.
    pub copies: usize,
    /// Applied entries between two snapshots of a group.
    pub snapshot_threshold: u64,
    /// Most entries that a log keeps.
    pub max_log_entries: u64,
    /// How far back reads at a timestamp may go, in milliseconds.
    pub history_ms: u64,
    /// Log entries that are kept behind the last applied one.
    pub purge_margin_entries: u64,
    /// Whether there is a control plane. Without it, shards are placed from the start, and the simulation itself
    /// changes the map.
    pub controllers: bool,
    /// The first three nodes are dedicated controllers, and the others only hold data.
    pub dedicated: bool,
    /// Further nodes that a scenario can let join.
    pub spare_nodes: u64,
    /// The nodes are in these zones in turn.
    pub zones: &'static [&'static str],
    /// Documents of a container on a shard from which it gets columns.
    pub column_documents_min: usize,
    /// Changes the settings with which the cluster forms.
    pub settings: fn(&mut Settings),
    /// The incarnation. Only [`FIRST_SITE`] begins with containers.
    pub site: &'static str,
}

impl Default for ClusterConfig {
    fn default() -> Self {
        // Small numbers, so that a short history has many snapshots and purges.
        Self {
            nodes: 3,
            shards: 3,
            copies: 3,
            snapshot_threshold: 40,
            max_log_entries: 120,
            purge_margin_entries: 40,
            controllers: false,
            dedicated: false,
            spare_nodes: 0,
            zones: &[""],
            column_documents_min: phoenixmldb_node::limits::COLUMN_DOCUMENTS_MIN,
            settings: |_| {},
            history_ms: 4_000,
            site: FIRST_SITE,
        }
    }
}

/// Log entries that are kept behind a snapshot in half of the seeds.
const LOG_MARGIN_MIN: u64 = 5;

/// Silence after which a node counts as lost in some seeds, in milliseconds: shorter than many faults last.
const QUICK_REPAIR_MS: u64 = 5_000;

/// Time between two scrub passes in some seeds, in milliseconds: several passes meet the faults of a run.
const QUICK_SCRUB_MS: u64 = 5_000;

impl ClusterConfig {
    /// Whether the node with this disk has the data role.
    pub(crate) const fn has_data(self, id: u64) -> bool {
        let number = if id > self.nodes { id - self.nodes } else { id };
        !self.dedicated || number > CONTROLLERS
    }

    /// Half of the seeds have the shortest possible logs, which shows sooner if entries are purged too early.
    pub(super) const fn for_seed(self, seed: u64) -> Self {
        if seed.is_multiple_of(2) {
            Self {
                max_log_entries: self.snapshot_threshold + LOG_MARGIN_MIN,
                purge_margin_entries: LOG_MARGIN_MIN,
                ..self
            }
        } else {
            self
        }
    }

    pub(super) fn cluster_settings(self, seed: u64) -> Settings {
        let mut settings = Settings {
            shard_count: self.shards,
            replication_factor: self.copies as u32,
            snapshot_threshold: self.snapshot_threshold,
            max_log_entries: self.max_log_entries,
            expect_data_nodes: (1..=self.nodes).filter(|id| self.has_data(*id)).count() as u32,
            ..Settings::default()
        };
        if seed % 5 >= 3 {
            settings.repair_after_ms = QUICK_REPAIR_MS;
        }
        if seed % 4 == 3 {
            settings.scrub_interval_ms = QUICK_SCRUB_MS;
        }
        (self.settings)(&mut settings);
        settings
    }
}

pub(super) fn cluster_id() -> ClusterId {
    ClusterId::parse("sim").expect("a checked name")
}

pub(super) fn node_name(id: u64) -> NodeName {
    NodeName::parse(&format!("node{id}")).expect("a checked name")
}

pub(super) fn zone_of(id: u64, zones: &[&str]) -> String {
    zones[(id as usize - 1) % zones.len()].to_owned()
}

fn map_node(name: NodeName, id: u64, zones: &[&str]) -> MapNode {
    MapNode {
        raft_id: RaftId(id),
        client_address: format!("{name}:5432"),
        peer_address: format!("{name}:5433"),
        controller: false,
        data: true,
        zone: zone_of(id, zones),
        name,
    }
}

/// The indexes of all containers.
pub(crate) fn indexes() -> BTreeSet<Index> {
    BTreeSet::from([Index::parse("v").expect("a checked name")])
}

pub(super) fn container(id: u64, name: ContainerName, shard_key_path: Option<ShardKeyPath>) -> MapContainer {
    let (indexes, index_changes) =
        (indexes(), IndexChanges { first_format: IndexFormat::CURRENT, ..IndexChanges::default() });
    let (id, created_ms, strip_whitespace) = (ContainerId(id), 0, false);
    MapContainer {
        name,
        id,
        created_ms,
        strip_whitespace,
        shard_key_path,
        indexes,
        index_changes,
        placement: Default::default(),
        original_name: None,
        restored_at: None,
        name_vacated_at: None,
        name_held_during: None,
        has_scalar_keys: false,
        labels: Default::default(),
        retention: Default::default(),
        rules: Default::default(),
    }
}

/// The containers that exist from the start, in the order of their numbers, with their shard key paths.
pub(crate) fn containers() -> [(ContainerName, Option<ShardKeyPath>); 3] {
    let name = |name| ContainerName::parse(name).expect("a checked name");
    let path = ShardKeyPath::parse("/d/@key").expect("a checked path");
    [(name(CONTAINER), None), (name(KEYED_CONTAINER), Some(path)), (name(LISTS_CONTAINER), None)]
}

/// The first map of a cluster without a control plane.
pub(super) fn cluster_map(config: ClusterConfig, settings: Settings) -> ClusterMap {
    let replica = |id: u64| Replica { node: node_name(id), raft_id: RaftId(id) };
    let place = |first: u64| -> Vec<Replica> {
        (0..config.copies as u64).map(|next| replica((first + next) % config.nodes + 1)).collect()
    };
    let shards = (0u32..).zip(HashRange::even(config.shards)).map(|(number, range)| Shard {
        id: ShardId(number),
        range,
        replicas: place(u64::from(number)),
        epoch: Epoch(1),
    });
    let containers: Vec<_> = (1..).zip(containers()).map(|(id, (name, path))| container(id, name, path)).collect();
    ClusterMap {
        cluster_id: cluster_id(),
        incarnation: config.site.to_owned(),
        version: 1,
        shards: ShardMap { epoch: Epoch(1), shards: shards.collect(), clock: place(1), ..ShardMap::default() },
        nodes: (1..=config.nodes).map(|id| map_node(node_name(id), id, config.zones)).collect(),
        next_container: containers.len() as u64 + 1,
        removed: [].into(),
        containers,
        settings,
        security: Default::default(),
        site: Default::default(),
        access: std::sync::Arc::default(),
        restores: Default::default(),
        deleted: Default::default(),
        generation: phoenixmldb_types::GENERATION,
    }
}
