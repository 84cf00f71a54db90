//! Every change of the control plane's state, as it stands in the log.

use crate::access_change::AccessChange;
use crate::balancing_mode::Balancing;
use crate::encoding::{DecodeError, decode, encode};
use crate::node_state::{Level, NodeState};
use crate::split_goal::SplitGoal;
use phoenixmldb_types::ContainerPlacement;
use phoenixmldb_types::shard_map::Replica;
use phoenixmldb_types::{
    CallId, ClusterId, ContainerId, ContainerName, Epoch, GroupId, Index, IndexChange, MapNode, NodeName, RaftId,
    RetentionChange, RulesUpdate, SecurityLevel, Settings, ShardId, ShardKeyPath, Timestamp, UnfinishedRestore,
};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// Indexes that all shards have completed.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct CompleteIndexes {
    pub container: ContainerId,
    /// The index version up to which they are complete.
    pub version: u64,
}

/// A change. `now_ms` is the proposer's clock, in milliseconds since 1970.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Command {
    /// Gives the cluster its name and its settings. The first command of every log; refused later on.
    Form { cluster_id: ClusterId, incarnation: String, settings: Settings, now_ms: u64 },
    /// A node registers: a new one, or a known one with another address, zone, role or version.
    Register { node: MapNode, version: String, now_ms: u64 },
    /// Places all shards. Happens once.
    Place {
        /// Replicas by shard number, the preferred leader first.
        shards: Vec<Vec<Replica>>,
        /// Voting replicas of the oracle.
        clock: Vec<Replica>,
        now_ms: u64,
    },
    CreateContainer {
        name: ContainerName,
        /// Drop white-space-only text when parsing.
        strip_whitespace: bool,
        /// Where a document has the key that places it. Without a path its name places it.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        shard_key_path: Option<ShardKeyPath>,
        #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
        indexes: BTreeSet<Index>,
        #[serde(default, skip_serializing_if = "ContainerPlacement::is_default")]
        placement: ContainerPlacement,
        /// Accept a container that exists with the same options.
        if_not_exists: bool,
        /// The client's call. A call takes effect once, however often its command is in the log.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        call_id: Option<CallId>,
        now_ms: u64,
    },
    DeleteContainer {
        name: ContainerName,
        /// Accept that there is no container of this name.
        if_exists: bool,
        /// The present, from which the container is retained. `None`: it is gone at once.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        at: Option<Timestamp>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        call_id: Option<CallId>,
        now_ms: u64,
    },
    /// The control leader sees a node in another state than before.
    NodeStateChanged {
        node: NodeName,
        state: NodeState,
        /// In words: `no heartbeat for 4 s`.
        reason: String,
        now_ms: u64,
    },
    /// Groups have new leaders.
    LeadersChanged { changes: Vec<LeaderChange>, now_ms: u64 },
    /// Replaces all settings. The initial number of shards is fixed once they are placed.
    SetSettings { settings: Settings, now_ms: u64 },
    Record {
        level: Level,
        /// What the event is about: `node3`, `shard 7`, `control`.
        subject: String,
        text: String,
        /// Who caused the event: `raft`, `control`, `operator`.
        by: String,
        now_ms: u64,
    },
    /// Reserves a name for a node that will join. Refused when a member has the name.
    Announce { node: NodeName, now_ms: u64 },
    /// The result of comparing the replicas of shards. It is remembered until a later comparison finds something else.
    ShardsChecked {
        /// One for each shard that was compared.
        findings: Vec<Finding>,
        now_ms: u64,
    },
    /// Gives shards and the oracle more replicas, or shards another preferred leader. Takes no replica away.
    Arrange {
        /// The shards that change, with all their replicas.
        shards: Vec<Arrangement>,
        /// All voting replicas of the oracle; empty when they stay as they are.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        clock: Vec<Replica>,
        now_ms: u64,
    },
    /// Begins to move replicas. The map has the new replica from now on, and the old one until [`Command::EndMove`]. A group
    /// moves one replica at a time; a move that has not ended can be turned back.
    BeginMoves {
        /// One for each group.
        moves: Vec<Relocation>,
        /// In words: `node3 is lost`.
        reason: String,
        now_ms: u64,
    },
    /// The group has agreed on members without the old replica, so that the map loses it too.
    EndMove { group: GroupId, from: Replica, now_ms: u64 },
    /// A data node is to be removed once other nodes have its replicas; or is to stay after all.
    SetDraining { node: NodeName, draining: bool, now_ms: u64 },
    /// Removes a node that holds no replicas, or releases a name that was reserved. The disk of a removed node may not
    /// come back.
    Forget { node: NodeName, now_ms: u64 },
    /// Begins, ends, pauses or resumes the balancing of the nodes.
    SetBalancing {
        balancing: Balancing,
        /// The event that tells of it.
        text: String,
        /// Who caused it: `control` or `operator`.
        by: String,
        now_ms: u64,
    },
    /// The preferred leaders of these shards stay for a while: balancing chooses no other ones.
    PinLeaders {
        shards: Vec<ShardId>,
        /// In milliseconds since 1970.
        until_ms: u64,
        /// The event that tells of it.
        text: String,
        now_ms: u64,
    },
    /// Says who is to vote in the control group. The group itself agrees on its voters: before this for those that leave,
    /// and after it for those that come.
    SetControllers {
        /// Nodes that are to get a vote.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        added: Vec<NodeName>,
        /// Nodes that the group does without.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        removed: Vec<NodeName>,
        /// In words: `node3 is being removed`.
        reason: String,
        now_ms: u64,
    },
    /// As [`Command::SetDraining`], for a node that may also vote in the control group. Its vote goes to another node if
    /// there is one.
    Drain { node: NodeName, now_ms: u64 },
    /// The disk of a node is lost. The node becomes one that is being removed, under the name `former`. Its own name is free
    /// for a node with another disk.
    ReplaceDisk { node: NodeName, former: NodeName, now_ms: u64 },
    /// Nodes go into maintenance, or come back from it: until then they lead no shard. Without nodes it changes nothing.
    SetMaintenance {
        nodes: Vec<NodeName>,
        /// Whether maintenance begins for them, or ends.
        begins: bool,
        now_ms: u64,
    },
    /// A backup of all containers is whole.
    RecordBackup { backup: Backup, now_ms: u64 },
    /// Restarts shards as [`Command::RecordLoss`] does, without recording the loss. It occurs only in old logs.
    AcceptDataLoss {
        /// With one replica each: one that is left, or an empty one.
        shards: Vec<Arrangement>,
        now_ms: u64,
    },
    /// An operator changes the indexes of a container.
    ChangeIndexes {
        container: ContainerName,
        change: IndexChange,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        call_id: Option<CallId>,
        now_ms: u64,
    },
    /// All shards have completed indexes. Without any it changes nothing else.
    CompleteIndexes {
        all: Vec<CompleteIndexes>,
        /// The generation that every member has reached.
        known_by_all: u32,
        now_ms: u64,
    },
    /// Certificates that these authorities sign count from now on, beside those of the authorities before them. Without
    /// authorities it changes nothing.
    TrustAuthorities {
        /// Signs nodes: its certificate in PEM form.
        node: String,
        /// The same for the one that signs users.
        user: String,
        now_ms: u64,
    },
    /// Nodes show these certificates to clients behind their own ones; none if the text is empty.
    SetChain { chain: String, now_ms: u64 },
    /// Closes the cluster, or opens it again.
    SetSecurityLevel { level: SecurityLevel, now_ms: u64 },
    /// Takes a step of the protection that nodes have by default.
    SecureNodes { step: NodeSecurityStep, now_ms: u64 },
    /// Changes who may do what.
    ChangeAccess {
        change: AccessChange,
        /// Who asked for it.
        by: String,
        now_ms: u64,
    },
    /// Marks the containers that a restore is about to create or resume. Refused if one of them exists without this mark.
    BeginRestore { containers: Vec<ContainerName>, restore: UnfinishedRestore, now_ms: u64 },
    /// Removes this mark from the containers that have it.
    EndRestore {
        containers: Vec<ContainerName>,
        restore: UnfinishedRestore,
        /// A timestamp after the last write of an atomic restore.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        restored_at: Option<Timestamp>,
        now_ms: u64,
    },
    /// Gives a container another name. Its previous name stays reserved until [`Command::ReleaseNames`].
    RenameContainer {
        name: ContainerName,
        new_name: ContainerName,
        /// The present, for reads at a time that use the name.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        at: Option<Timestamp>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        call_id: Option<CallId>,
        now_ms: u64,
    },
    /// Every data node has stored this version of the cluster map, so the names that were vacated up to it are free.
    ReleaseNames { map_version: u64 },
    /// Adds to the labels of a container.
    AddLabels { name: ContainerName, labels: Vec<phoenixmldb_types::Label>, now_ms: u64 },
    /// Changes the history or expiry of a container.
    UpdateContainer {
        name: ContainerName,
        change: RetentionChange,
        /// The present, for backups of earlier times.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        at: Option<Timestamp>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        call_id: Option<CallId>,
        now_ms: u64,
    },
    /// Replaces the schemas and default namespaces of a container.
    SetRules {
        name: ContainerName,
        update: RulesUpdate,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        call_id: Option<CallId>,
        now_ms: u64,
    },
    /// An operator asks for splits. The control leader begins each when its nodes are free.
    RequestSplit { goal: SplitGoal, now_ms: u64 },
    /// Plans the children of a shard. The shard's leader does the rest.
    BeginSplit {
        shard: ShardId,
        into: u32,
        /// The first hashes of all children but the first. Empty: the children have equal widths.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        cuts: Vec<u64>,
        /// The request that the split belongs to; `None` for an automatic one.
        goal: Option<SplitGoal>,
        /// In words: `it holds 5.2 GiB`.
        reason: String,
        now_ms: u64,
    },
    /// Asks the parents of running splits to stop, unless they are sealed.
    CancelSplit {
        /// The parent; `None` for all.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        shard: Option<ShardId>,
        by_operator: bool,
        reason: String,
        now_ms: u64,
    },
    /// All children of the split that began in `epoch` are open, or else its parent has stopped.
    EndSplit { epoch: Epoch, is_complete: bool, now_ms: u64 },
    /// As [`Command::CancelSplit`], for a split that would fail again: the request is withdrawn, and automatic splits pause.
    GiveUpSplit { reason: String, now_ms: u64 },
    /// Begins a new timeline.
    RecordLoss { loss: Loss, now_ms: u64 },
    /// What spans shards is consistent again, after all losses up to this timeline.
    RecordRepair { timeline: u64, now_ms: u64 },
    /// Lists a retained container again, under any free name.
    UndeleteContainer { container: ContainerId, name: ContainerName, now_ms: u64 },
    /// Erases the deleted containers with these map versions for good.
    PurgeContainers { deletions: Vec<u64>, lacks_space: bool, now_ms: u64 },
    /// Changes the role of the cluster towards another site, unless the era in which that was decided is over.
    ChangeSite { era: u64, change: phoenixmldb_types::site_calls::SiteChange, now_ms: u64 },
}

/// A loss of commits, and how the affected groups continue.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Loss {
    /// The shards that may have lost commits.
    pub shards: Vec<ShardId>,
    /// Those of them that restart from one replica.
    pub restarts: Vec<Arrangement>,
    /// The replica from which the timestamp oracle restarts, if it does.
    pub oracle: Option<Replica>,
    /// Disks that must never take part again.
    pub abandoned: BTreeSet<RaftId>,
    /// Commits between this timestamp and `resumed_at` may be missing.
    pub intact_until: Timestamp,
    pub resumed_at: Timestamp,
}

/// A backup of all containers.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Backup {
    /// The moment that it shows, in milliseconds since 1970.
    pub at_ms: u64,
    pub documents: u64,
    /// Size of their texts.
    pub bytes: u64,
}

/// All replicas that a shard is to have.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Arrangement {
    pub shard: ShardId,
    /// The preferred leader first.
    pub replicas: Vec<Replica>,
}

/// A group loses one replica, and may get another one for it.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Relocation {
    pub group: GroupId,
    pub from: Replica,
    /// All replicas of the group from now on: the preferred leader first, the old replica last.
    pub replicas: Vec<Replica>,
}

/// The result of comparing the replicas of a shard.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Finding {
    pub shard: ShardId,
    /// How the replicas differ, in words; empty when they are equal.
    pub difference: String,
}

/// The leader of a group in a new term.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct LeaderChange {
    pub group: GroupId,
    pub leader: NodeName,
    pub term: u64,
    /// The previous leader, if the new one knew it.
    pub before: Option<NodeName>,
    /// How long the previous leader had been silent when the new one stood for election, in milliseconds.
    pub silent_ms: Option<u64>,
    /// Duration of the election, in milliseconds.
    pub election_ms: Option<u64>,
}

impl Command {
    #[must_use]
    pub fn to_bytes(&self) -> Vec<u8> {
        encode(self)
    }

    pub fn from_bytes(bytes: &[u8]) -> Result<Self, DecodeError> {
        decode("a control command", bytes)
    }

    /// The client's call, for commands that may be repeated.
    pub(crate) fn call_id(&self) -> Option<CallId> {
        match self {
            Self::CreateContainer { call_id, .. }
            | Self::DeleteContainer { call_id, .. }
            | Self::RenameContainer { call_id, .. }
            | Self::UpdateContainer { call_id, .. }
            | Self::SetRules { call_id, .. }
            | Self::ChangeIndexes { call_id, .. } => *call_id,
            Self::Form { .. }
            | Self::Register { .. }
            | Self::Place { .. }
            | Self::NodeStateChanged { .. }
            | Self::LeadersChanged { .. }
            | Self::SetSettings { .. }
            | Self::Record { .. }
            | Self::Announce { .. }
            | Self::ShardsChecked { .. }
            | Self::Arrange { .. }
            | Self::BeginMoves { .. }
            | Self::EndMove { .. }
            | Self::SetDraining { .. }
            | Self::Forget { .. }
            | Self::SetBalancing { .. }
            | Self::PinLeaders { .. }
            | Self::SetControllers { .. }
            | Self::Drain { .. }
            | Self::ReplaceDisk { .. }
            | Self::SetMaintenance { .. }
            | Self::RecordBackup { .. }
            | Self::BeginRestore { .. }
            | Self::EndRestore { .. }
            | Self::ReleaseNames { .. }
            | Self::RequestSplit { .. }
            | Self::BeginSplit { .. }
            | Self::CancelSplit { .. }
            | Self::EndSplit { .. }
            | Self::AcceptDataLoss { .. }
            | Self::CompleteIndexes { .. }
            | Self::TrustAuthorities { .. }
            | Self::SetChain { .. }
            | Self::SetSecurityLevel { .. }
            | Self::SecureNodes { .. }
            | Self::GiveUpSplit { .. }
            | Self::RecordLoss { .. }
            | Self::RecordRepair { .. }
            | Self::UndeleteContainer { .. }
            | Self::PurgeContainers { .. }
            | Self::AddLabels { .. }
            | Self::ChangeSite { .. }
            | Self::ChangeAccess { .. } => None,
        }
    }
}

/// What a [`Command::SecureNodes`] does. No step lowers the security level.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum NodeSecurityStep {
    /// Has the members obtain certificates. The CA certificates, in PEM form, are used unless the cluster has some.
    Encrypt { node: String, user: String },
    /// Requires mutual TLS. If the cluster did not do so before and has no users, named nodes can join without a token.
    Authenticate,
    /// An operator lets named nodes join without a token again.
    AdmitNamedNodes,
}
