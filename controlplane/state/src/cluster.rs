//! The state that the control group replicates, and the rules that hold in it after every command.

use crate::balancing_mode::Balancing;
use crate::command::Backup;
use crate::encoding::{DecodeError, decode, encode};
use crate::limits::{EVENT_TEXT_BYTES_MAX, EVENTS_MAX};
use crate::node_state::{Level, NodeState};
use crate::outcome::Outcome;
use crate::refusal::Refusal;
use crate::split_goal::SplitGoal;
use phoenixmldb_types::generation::{BASELINE_GENERATION, Feature};
use phoenixmldb_types::planted::{self, Bug};
use phoenixmldb_types::shard_map::Replica;
use phoenixmldb_types::site::Site;
use phoenixmldb_types::{
    Access, CallId, ClusterId, ClusterMap, ContainerId, ContainerName, Deletions, GroupId, MapContainer, MapNode,
    NodeName, RaftId, Security, Settings, ShardId, ShardMap, Split, Timestamp, UnfinishedRestore,
};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Event {
    /// Events are numbered without gaps.
    pub id: u64,
    /// In milliseconds since 1970.
    pub time_ms: u64,
    pub level: Level,
    /// What the event is about: `node3`, `shard 7`, `control`.
    pub subject: String,
    pub text: String,
    /// Who caused the event.
    pub by: String,
}

/// A node with what only the control plane needs to know.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct NodeRecord {
    /// The part that the cluster map tells every node.
    pub node: MapNode,
    /// The release that the node runs.
    pub version: String,
    /// Time of the first registration, in milliseconds since 1970.
    pub since_ms: u64,
    #[serde(default)]
    pub state: NodeState,
    /// Why the node is in this state, in words.
    #[serde(default)]
    pub reason: String,
    /// Start of this state, in milliseconds since 1970.
    #[serde(default)]
    pub state_since_ms: u64,
    /// The node is being removed: its replicas move to other nodes first.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub draining: bool,
    /// Meaningful only while the node is draining. `None`: only an event tells how that began.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub removal: Option<Removal>,
    /// Since when the node is in maintenance, in milliseconds since 1970. Others lead what it would lead, and it gets no
    /// new replicas.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub maintenance_since_ms: Option<u64>,
}

/// How the removal of a node began.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Removal {
    /// In milliseconds since 1970.
    pub since_ms: u64,
    /// The replicas that the node had at that time.
    pub replicas: usize,
    /// Whether the record stands for the lost disk of a node, rather than for the node itself.
    pub is_lost_disk: bool,
}

/// The leader of a group in a term.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Leading {
    pub leader: NodeName,
    pub term: u64,
}

/// A replica of a group that moves from one node to another.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Move {
    /// The old replica. It votes until the group has agreed on members without it.
    pub from: Replica,
    /// The new replica. `None`: the group gets none for the old one.
    pub to: Option<Replica>,
    /// Start of the move, in milliseconds since 1970.
    pub since_ms: u64,
}

/// An operator's request for splits.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct SplitRequest {
    pub goal: SplitGoal,
    /// The number of shards when the request was made.
    pub shards_before: u32,
    /// In milliseconds since 1970.
    pub since_ms: u64,
}

/// What is known of splits beyond the shard map. Times are in milliseconds since 1970.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Splitting {
    pub request: Option<SplitRequest>,
    /// Since when splits have been running.
    pub begun_ms: u64,
    /// When each split began that found others running, by its parent.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub joined_ms: BTreeMap<ShardId, u64>,
    /// No automatic split begins before this time.
    pub paused_until_ms: u64,
}

fn is_idle(splitting: &Splitting) -> bool {
    *splitting == Splitting::default()
}

/// The replicas of a shard differ.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Inconsistency {
    /// How they differ, in words.
    pub difference: String,
    /// Time of the first comparison that found a difference, in milliseconds since 1970.
    pub since_ms: u64,
}

fn is_zero(generation: &u32) -> bool {
    *generation == 0
}

fn is_unset(access: &Arc<Access>) -> bool {
    access.is_unset()
}

/// The replicated state. Only [`apply`](crate::apply()) changes it, unless a [`Recovery`](crate::Recovery) replaces it.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
pub struct ClusterState {
    /// Cluster id and incarnation; `None` until the cluster is formed.
    pub identity: Option<(ClusterId, String)>,
    pub settings: Settings,
    pub nodes: BTreeMap<NodeName, NodeRecord>,
    /// Names that are reserved for nodes which have not registered yet, with the time of that in milliseconds since
    /// 1970.
    #[serde(default)]
    pub announced: BTreeMap<NodeName, u64>,
    /// The announced nodes that have lost a disk.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub awaited: BTreeSet<NodeName>,
    /// Disks of removed nodes, with the names of these nodes. They may not come back.
    #[serde(default)]
    pub removed: BTreeMap<RaftId, NodeName>,
    pub containers: BTreeMap<ContainerName, MapContainer>,
    pub next_container: u64,
    #[serde(default, skip_serializing_if = "Deletions::is_unset")]
    pub deleted: Deletions,
    /// Names that no container has any more, in the order in which they were vacated.
    #[serde(default, skip_serializing_if = "VecDeque::is_empty")]
    pub former_names: VecDeque<FormerName>,
    /// The oldest come first, and are dropped first.
    #[serde(default, skip_serializing_if = "VecDeque::is_empty")]
    pub former_expiries: VecDeque<FormerExpiry>,
    /// The latest calls that created or deleted a container, oldest first, with their outcomes: a repeated call gets
    /// the same one.
    #[serde(default, skip_serializing_if = "VecDeque::is_empty")]
    pub calls: VecDeque<(CallId, Outcome)>,
    pub shards: ShardMap,
    /// Replicas that move, by group.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub moves: BTreeMap<GroupId, Move>,
    #[serde(default, skip_serializing_if = "is_idle")]
    pub splitting: Splitting,
    /// The last leader of each group that was recorded, so that a change is one event. Who leads now is known from
    /// heartbeats.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub leaders: BTreeMap<GroupId, Leading>,
    /// Shards whose replicas differed when they were last compared.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub inconsistent: BTreeMap<ShardId, Inconsistency>,
    /// Whether replicas and leaders move in order to even out the nodes.
    #[serde(default, skip_serializing_if = "Balancing::is_automatic")]
    pub balancing: Balancing,
    /// Shards whose preferred leader an operator has chosen, and until when it stays, in milliseconds since 1970.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub pinned: BTreeMap<ShardId, u64>,
    /// The newest backup of all containers that the cluster was told of.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_backup: Option<Backup>,
    /// Containers whose restore is running or was interrupted. A name is marked just before its container is created.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub restores: BTreeMap<ContainerName, UnfinishedRestore>,
    /// Previous names of renamed containers, which some data node may still resolve.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub vacated_names: BTreeMap<ContainerName, VacatedName>,
    /// How closed the cluster is, and whose certificates count.
    #[serde(default, skip_serializing_if = "Security::is_default")]
    pub security: Security,
    /// Users, roles and keys.
    #[serde(default, skip_serializing_if = "is_unset")]
    pub access: Arc<Access>,
    /// Whether the cluster has a standby, or is one.
    #[serde(default, skip_serializing_if = "Site::is_unset")]
    pub site: Site,
    /// The highest generation of the commands so far. Every controller knows commands of this generation.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub generation: u32,
    /// The generation to which the cluster was last raised. The name is part of the stored format.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub index_generation: u32,
    /// The latest events, oldest first.
    pub events: VecDeque<Event>,
    pub next_event: u64,
    /// Version of the cluster map: counts the changes that nodes have to know.
    pub version: u64,
}

/// The expiry that a container had before a change, so that a backup of that time does not carry a later mistake.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct FormerExpiry {
    pub container: ContainerId,
    pub expire_after_ms: u64,
    pub until: Timestamp,
}

/// The last use of a name, so that the next container of that name is not mistaken for its predecessor.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct FormerName {
    pub name: ContainerName,
    pub container: ContainerId,
    /// What the container had as [`MapContainer::name_vacated_at`].
    pub since: Option<Timestamp>,
    pub until: Timestamp,
}

/// The reservation of a container's previous name.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct VacatedName {
    pub container: ContainerId,
    /// The first version of the cluster map in which the container does not have the name.
    pub map_version: u64,
}

impl ClusterState {
    /// The map that nodes get; `None` until the cluster is formed.
    #[must_use]
    pub fn map(&self) -> Option<ClusterMap> {
        let (cluster_id, incarnation) = self.identity.clone()?;
        Some(ClusterMap {
            cluster_id,
            incarnation,
            version: self.version,
            shards: self.shards.clone(),
            nodes: self.nodes.values().map(|record| record.node.clone()).collect(),
            containers: self.containers.values().cloned().collect(),
            next_container: self.next_container,
            deleted: self.deleted.clone(),
            restores: self.restores.clone(),
            removed: self.removed.keys().copied().collect(),
            settings: self.settings.clone(),
            security: self.security.clone(),
            access: self.access.clone(),
            site: Arc::new(self.site.clone()),
            generation: self.published_generation(),
        })
    }

    /// The generation that every controller and every data node has reached.
    #[must_use]
    pub fn cluster_generation(&self) -> u32 {
        self.generation.min(self.index_generation)
    }

    /// Whether every member understands the feature. Only a proposer asks: a rule asks [`Rules`](crate::Rules).
    #[must_use]
    pub fn supports(&self, feature: Feature) -> bool {
        self.cluster_generation() >= feature.generation()
    }

    /// Whether a node of this generation may join and hold replicas.
    #[must_use]
    pub fn admits_generation(&self, generation: u32) -> bool {
        generation >= self.cluster_generation().max(BASELINE_GENERATION)
    }

    pub fn data_nodes(&self) -> impl Iterator<Item = &MapNode> {
        self.nodes.values().map(|record| &record.node).filter(|node| node.data)
    }

    /// Data nodes that are not being removed.
    pub fn staying(&self) -> impl Iterator<Item = &MapNode> {
        self.nodes.values().filter(|record| !record.draining).map(|record| &record.node).filter(|node| node.data)
    }

    #[must_use]
    pub fn by_raft_id(&self, id: RaftId) -> Option<&MapNode> {
        self.nodes.values().map(|record| &record.node).find(|node| node.raft_id == id)
    }

    /// Whether the node is a member. Error: the member of this name has another disk.
    pub fn is_member(&self, name: &NodeName, disk: RaftId) -> Result<bool, Refusal> {
        match self.nodes.get(name).map(|record| &record.node) {
            Some(known) if known.raft_id != disk && !planted::on(Bug::AdmitOtherDisk) => {
                Err(Refusal::IdentityMismatch {
                    name: name.to_string(),
                    address: known.peer_address.clone(),
                    known: known.raft_id,
                    given: disk,
                })
            }
            known => Ok(known.is_some()),
        }
    }

    /// Data nodes to wait for before shards are placed: the number that was set, else the first members with a data
    /// role, else as many as there are replicas.
    #[must_use]
    pub fn expected_data_nodes(&self, founders_with_data: u32) -> u32 {
        match (self.settings.expect_data_nodes, founders_with_data) {
            (0, 0) => self.settings.replication_factor,
            (0, founders) => founders,
            (set, _) => set,
        }
    }

    /// Whether the node is in maintenance.
    #[must_use]
    pub fn is_in_maintenance(&self, node: &NodeName) -> bool {
        self.nodes.get(node).is_some_and(|record| record.maintenance_since_ms.is_some())
    }

    /// Whether the node has replicas of shards or of the oracle.
    #[must_use]
    pub fn holds_replicas(&self, node: &NodeName) -> bool {
        self.replicas_on(node) > 0
    }

    /// Number of replicas on the node, of shards and of the oracle.
    #[must_use]
    pub fn replicas_on(&self, node: &NodeName) -> usize {
        self.replicas().filter(|replica| replica.node == *node).count()
    }

    fn replicas(&self) -> impl Iterator<Item = &Replica> {
        self.shards.groups().flat_map(|(_, replicas)| replicas)
    }

    /// The replicas that are to vote in a group: all but an old one that moves away.
    pub fn voters(&self, group: GroupId) -> impl Iterator<Item = &Replica> {
        let goes = self.moves.get(&group).map(|known| &known.from);
        self.shards.replicas_of(group).iter().filter(move |replica| Some(*replica) != goes)
    }

    /// Whether the preferred leader of a shard has to stay, because an operator has chosen it.
    #[must_use]
    pub fn is_pinned(&self, shard: ShardId, now_ms: u64) -> bool {
        self.pinned.get(&shard).is_some_and(|until_ms| *until_ms > now_ms)
    }

    pub(crate) fn record(&mut self, time_ms: u64, level: Level, subject: &str, text: &str, by: &str) {
        let (id, subject, text, by) = (self.next_event, shorten(subject), shorten(text), shorten(by));
        self.next_event += 1;
        self.events.push_back(Event { id, time_ms, level, subject, text, by });
        if self.events.len() > EVENTS_MAX {
            self.events.pop_front();
        }
    }

    /// Checks the rules that hold after every command. Error: the broken rule, in words.
    pub fn check(&self) -> Result<(), String> {
        if self.identity.is_none() {
            let empty = self.nodes.is_empty()
                && self.announced.is_empty()
                && self.containers.is_empty()
                && !self.shards.is_formed();
            return if empty { Ok(()) } else { Err("the state has contents but no cluster identity".to_owned()) };
        }
        let mut disks = BTreeSet::new();
        for (name, record) in &self.nodes {
            if record.node.name != *name {
                return Err(format!("node {} is listed as {name}", record.node.name));
            }
            if !disks.insert(record.node.raft_id) {
                return Err(format!("node {name} has the identity {} of another node", record.node.raft_id));
            }
        }
        if let Some(name) = self.announced.keys().find(|name| self.nodes.contains_key(*name)) {
            return Err(format!("node {name} is both announced and a member"));
        }
        if let Some(name) = self.awaited.iter().find(|name| !self.announced.contains_key(*name)) {
            return Err(format!("node {name} is awaited but not announced"));
        }
        if let Some(disk) = disks.iter().find(|disk| self.removed.contains_key(disk)) {
            return Err(format!("disk {disk} belongs to a member but is marked as removed"));
        }
        let mut ids = BTreeSet::new();
        for (name, container) in &self.containers {
            if container.name != *name {
                return Err(format!("container {} is listed as {name}", container.name));
            }
            if container.id.0 >= self.next_container || !ids.insert(container.id) {
                return Err(format!("container {name} has an invalid or duplicate ID, {}", container.id.0));
            }
        }
        if let Some(deleted) = self.deleted.containers.iter().find(|deleted| !ids.insert(deleted.container.id)) {
            return Err(format!("the deleted container {} has the ID of another", deleted.container.name));
        }
        self.shards.check()?;
        if self.shards.is_formed() == self.shards.clock.is_empty() {
            return Err("the shards and the timestamp oracle must be placed together".to_owned());
        }
        for replica in self.replicas() {
            let known = self.nodes.get(&replica.node).map(|record| &record.node);
            if known.is_none_or(|node| !node.data || node.raft_id != replica.raft_id) {
                return Err(format!("{} is not a data node with identity {}", replica.node, replica.raft_id));
            }
        }
        for (group, Move { from, to, .. }) in &self.moves {
            let replicas = self.shards.replicas_of(*group);
            if Some(from) == to.as_ref() || !to.iter().chain([from]).all(|replica| replicas.contains(replica)) {
                return Err(format!("{group} has a move between replicas that it does not have"));
            }
        }
        let is_moving =
            |split: &Split| self.moves.keys().filter_map(|group| group.as_shard()).any(|id| split.involves(id));
        if let Some(split) =
            self.shards.splits.iter().find(|split| self.shards.shard(split.parent).is_none() || is_moving(split))
        {
            return Err(format!("shard {} is being split, but is missing or has a replica that moves", split.parent));
        }
        if let Some(shard) = self.inconsistent.keys().find(|shard| self.shards.shard(**shard).is_none()) {
            return Err(format!("shard {shard} is marked inconsistent but does not exist"));
        }
        if let Some(shard) = self.pinned.keys().find(|shard| self.shards.shard(**shard).is_none()) {
            return Err(format!("the leader of shard {shard} is pinned, but the shard does not exist"));
        }
        let kept = u64::try_from(self.events.len()).unwrap_or(u64::MAX);
        let numbered = (self.next_event.saturating_sub(kept)..).zip(&self.events).all(|(id, event)| event.id == id);
        if self.events.len() > EVENTS_MAX || !numbered {
            return Err("event IDs are not consecutive".to_owned());
        }
        Ok(())
    }

    #[must_use]
    pub fn to_bytes(&self) -> Vec<u8> {
        encode(self)
    }

    /// Reads a snapshot. Errors: it is damaged, has another format, or breaks a rule of [`check`](Self::check); the
    /// replica stops.
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, DecodeError> {
        let what = "a control snapshot";
        let state: Self = decode(what, bytes)?;
        state.check().map_err(|rule| DecodeError::Inconsistent { what, rule })?;
        Ok(state)
    }
}

/// The name of a group in events.
pub(crate) fn subject(group: GroupId) -> String {
    group.as_shard().map_or_else(|| group.to_string(), |shard| format!("shard {shard}"))
}

/// Cuts a text to [`EVENT_TEXT_BYTES_MAX`], with `…` at the end.
pub(crate) fn shorten(text: &str) -> String {
    if text.len() <= EVENT_TEXT_BYTES_MAX {
        return text.to_owned();
    }
    let mark = '…';
    let end = text.floor_char_boundary(EVENT_TEXT_BYTES_MAX - mark.len_utf8());
    format!("{}{mark}", &text[..end])
}
