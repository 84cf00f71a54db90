//! What a standby and its primary tell each other, and the changes of a cluster's [`Site`](crate::site::Site).

use crate::access::Hidden;
use crate::shard_map::DataLoss;
use crate::site::{Origin, Remote, Successor, Takeover};
use crate::{Access, ContainerId, ContainerName, Deletions, MapContainer, Timestamp, UnfinishedRestore};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// A request of the other cluster. Each is answered with a [`Checkpoint`], and can be repeated.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct PeerRequest {
    /// The caller, without a key.
    pub from: Remote,
    /// What it asks for.
    pub call: PeerCall,
}

impl PeerRequest {
    /// Whether it is small enough to be stored in the cluster map.
    #[must_use]
    pub fn is_bounded(&self) -> bool {
        self.from.is_bounded()
            && match &self.call {
                PeerCall::Poll { erased: Some(erased), .. } => erased.len() <= crate::limits::SHARDS_MAX as usize,
                PeerCall::Yield(_, key) | PeerCall::Depose { key, .. } => key.0.len() <= crate::site::REMOTE_BYTES_MAX,
                _ => true,
            }
    }
}

/// What a [`PeerRequest`] asks for.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum PeerCall {
    /// Changes nothing. Fails if the caller could not become the standby.
    Inspect,
    /// Makes the caller the standby.
    Attach {
        /// As in [`Hold`](crate::site::Hold).
        retain_ms: u64,
        /// The caller is a former primary that continues from the takeover.
        is_failback: bool,
    },
    /// Reports the progress of the standby.
    Poll {
        /// The definitions of this version are left out of the answer.
        known_version: u64,
        /// That of the standby.
        safe_time: Option<Timestamp>,
        /// As in [`Hold`](crate::site::Hold), if it has changed.
        erased: Option<Vec<(u64, Timestamp)>>,
    },
    /// An operator of the standby asks for a switchover.
    Switch,
    /// The standby has caught up, so the primary of this era stops accepting writes.
    Fence(u64),
    /// The standby has everything, so the primary of this era becomes its standby, and calls it with this key.
    Yield(u64, Hidden),
    /// The caller was promoted.
    Depose {
        /// As in [`Successor`].
        takeovers: u64,
        /// As in [`Successor`].
        common: Timestamp,
        /// With which the former primary calls it.
        key: Hidden,
    },
}

/// How far a primary is with a switchover.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Stage {
    /// None is wanted.
    Serving,
    /// It waits for the standby to catch up.
    Requested,
    /// It waits for its transactions to end.
    Draining,
    /// The checkpoint is above its last commit.
    Drained,
    /// It is a standby now.
    Yielded,
}

/// A timestamp of a primary, with the definitions that were in effect then.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Checkpoint {
    /// The timestamp.
    pub at: Timestamp,
    /// The version of the primary's cluster map.
    pub version: u64,
    /// The primary's era.
    pub era: u64,
    /// As in [`Site`](crate::site::Site).
    pub takeovers: u64,
    /// How far it is with a switchover.
    pub stage: Stage,
    /// `None` if the caller has those of this version.
    pub definitions: Option<Arc<Definitions>>,
}

/// What a standby takes over from its primary's control plane. Fields have the meaning that they have in the cluster map.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[allow(missing_docs)]
pub struct Definitions {
    pub primary: Remote,
    pub lineage: String,
    pub generation: u32,
    pub containers: Vec<MapContainer>,
    pub next_container: u64,
    pub deleted: Deletions,
    pub restores: BTreeMap<ContainerName, UnfinishedRestore>,
    /// Without the trusted hosts, which belong to a site.
    pub access: Access,
    pub data_lost_ms: Option<u64>,
    pub losses: Vec<DataLoss>,
    /// The first hashes of its shards, including those that a split is about to open.
    pub cuts: Vec<u64>,
    /// If it was promoted in the caller's place.
    pub takeover: Option<Takeover>,
    /// Former names and settings, and the outcomes of recent calls, as the control plane encodes them.
    pub records: String,
}

impl Definitions {
    /// The containers whose documents are complete on the primary's shards: all but those that a restore still hides.
    pub fn copied(&self) -> impl Iterator<Item = &MapContainer> {
        let is_hidden = |one: &&MapContainer| self.restores.get(&one.name).is_some_and(|restore| restore.is_atomic);
        let deleted = self.deleted.containers.iter().map(|deleted| &deleted.container);
        self.containers.iter().filter(move |one| !is_hidden(one)).chain(deleted)
    }

    /// Whether the primary still stored everything that these definitions list when it had the `later` ones. Otherwise a copy that
    /// was made between the two may lack parts.
    #[must_use]
    pub fn are_stored_in(&self, later: &Self) -> bool {
        let later: BTreeMap<ContainerId, &MapContainer> = later.copied().map(|one| (one.id, one)).collect();
        let indexes = |one: &MapContainer| BTreeSet::from_iter(one.stored_indexes().iter().map(|index| index.key));
        let directories = |one: &MapContainer| BTreeSet::from_iter(one.maintained_directories().map(|it| it.number));
        self.copied().all(|one| {
            later.get(&one.id).is_some_and(|later| {
                one.index_changes == later.index_changes
                    || indexes(one).is_subset(&indexes(later)) && directories(one).is_subset(&directories(later))
            })
        })
    }
}

/// A change of a cluster's role, or of its progress in that role.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum SiteChange {
    /// The other cluster has made a call, when the present was this timestamp.
    Peer(Box<PeerRequest>, Timestamp),
    /// An operator of the primary asks for a switchover.
    Switch,
    /// An operator of the primary gives up the standby.
    Remove,
    /// The primary stops retaining versions, for this reason.
    Lapse(String),
    /// The primary gives up a switchover, for this reason.
    CancelSwitch(String),
    /// An operator has shown the primary that another cluster was promoted in its place.
    Depose(Box<Successor>),
    /// The former primary has been told of the promotion.
    Deposed,
    /// The fenced primary has no commit above this timestamp, and none is in progress.
    Drained(Timestamp),
    /// The cluster becomes a standby.
    Follow(Box<Follow>),
    /// The standby gets other addresses or credentials for its primary, its own addresses, and the time of retention.
    Reconnect(Box<Remote>, Vec<String>, u64),
    /// The standby takes over the users of these definitions, and prepares for their containers and shards.
    Expect(Arc<Definitions>),
    /// All shards of the standby have reached a checkpoint.
    Adopt(Checkpoint),
    /// Why the safe time does not advance.
    Trouble(String),
    /// The standby cannot follow any more, for this reason.
    Stop(String),
    /// An operator has the standby take over at its safe time.
    Promote,
    /// The standby is ready for writes, and its oracle is above this timestamp.
    Promoted(Timestamp),
}

/// The arguments of [`SiteChange::Follow`].
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[allow(missing_docs)] // as in `Standby`
pub struct Follow {
    pub primary: Remote,
    pub own_addresses: Vec<String>,
    pub retain_ms: u64,
    pub origin: Origin,
    pub takeovers: u64,
    pub definitions: Arc<Definitions>,
}
