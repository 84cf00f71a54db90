//! A container, as the cluster map describes it.

use crate::declared_index::{DeclaredIndex, IndexDefinition};
use crate::ids::ContainerId;
use crate::index::Index;
use crate::index_changes::IndexChanges;
use crate::key_path::ShardKeyPath;
use crate::limits::AUTOMATIC_INDEXES_MAX;
use crate::name::ContainerName;
use crate::placement::{ContainerPlacement, Partitioner};
use crate::retention::Retention;
use crate::rules::ContainerRules;
use crate::timestamp::Timestamp;
use crate::value_directory::{DirectoryState, ValueDirectory};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;

/// The options with which a container is created. Only its indexes can be changed later.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct ContainerOptions {
    /// Drop text that is only white space when parsing documents.
    pub strip_whitespace: bool,
    /// Where documents have the value that decides their shard. `None`: their names decide.
    pub shard_key_path: Option<ShardKeyPath>,
    /// Elements and attributes by whose values queries find documents.
    pub indexes: BTreeSet<Index>,
    /// Which shards have its documents.
    #[serde(default, skip_serializing_if = "ContainerPlacement::is_default")]
    pub placement: ContainerPlacement,
}

/// A container.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct MapContainer {
    /// What people call the container.
    pub name: ContainerName,
    /// The container's number, which is never reused.
    pub id: ContainerId,
    /// When it was created, in milliseconds since 1970.
    pub created_ms: u64,
    /// As in [`ContainerOptions`].
    pub strip_whitespace: bool,
    /// As in [`ContainerOptions`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub shard_key_path: Option<ShardKeyPath>,
    /// As in [`ContainerOptions`].
    #[serde(default, skip_serializing_if = "ContainerPlacement::is_default")]
    pub placement: ContainerPlacement,
    /// Of the indexes that the container was created with, those that it still has.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub indexes: BTreeSet<Index>,
    /// What has changed since.
    #[serde(default, skip_serializing_if = "IndexChanges::is_empty")]
    pub index_changes: IndexChanges,
    /// The name that it was created with, if it has another one now.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub original_name: Option<ContainerName>,
    /// Its history and expiry.
    #[serde(default, skip_serializing_if = "Retention::is_unset")]
    pub retention: Retention,
    /// Its schemas and default namespaces. Shared, because every request clones its container.
    #[serde(default, skip_serializing_if = "ContainerRules::is_unset")]
    pub rules: Arc<ContainerRules>,
    /// When an atomic restore finished. Earlier snapshots hold only some of the documents, so they do not show the
    /// container.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restored_at: Option<Timestamp>,
    /// Up to this timestamp, its name belonged to another container.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name_vacated_at: Option<Timestamp>,
    /// The exception to that: it had this very name until it was deleted, and has been undeleted since.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name_held_during: Option<Range<Timestamp>>,
    /// It has never had, and never accepts, a JSON array or object as a shard key. A restore stores such keys.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_scalar_keys: bool,
    /// The labels that its documents may have. None is ever removed, because earlier versions keep theirs.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub labels: Arc<BTreeSet<crate::Label>>,
}

impl MapContainer {
    /// The name that goes into the hashes of its documents. A rename does not change it, so no document moves.
    #[must_use]
    pub fn placement_name(&self) -> &ContainerName {
        self.placement.name.as_ref().or(self.original_name.as_ref()).unwrap_or(&self.name)
    }

    /// Computes the hashes of its documents.
    #[must_use]
    pub fn partitioner(&self) -> Partitioner<'_> {
        Partitioner { name: self.placement_name(), is_compact: self.placement.is_compact }
    }

    /// Whether a user has asked for equal keys of the two containers to be on one shard.
    #[must_use]
    pub fn is_colocated_with(&self, other: &Self) -> bool {
        let is_requested = self.placement.name.is_some() || other.placement.name.is_some();
        is_requested && self.id != other.id && self.partitioner() == other.partitioner()
    }

    /// The value directories that writes have to maintain.
    pub fn maintained_directories(&self) -> impl Iterator<Item = &ValueDirectory> {
        self.index_changes.directories.iter().filter(|directory| directory.is_maintained())
    }

    /// The value directory of a listed index.
    #[must_use]
    pub fn directory_of(&self, index: &str) -> Option<&ValueDirectory> {
        self.index_changes.directories.iter().find(|known| known.is_primary() && known.definition.name() == index)
    }

    /// Whether an operator has canceled the build of an index, or of its value directory.
    #[must_use]
    pub fn is_build_canceled(&self, index: &DeclaredIndex) -> bool {
        let state = self.directory_of(index.definition.name()).map(|directory| &directory.state);
        let is_unfinished = index.since > self.index_changes.built;
        state == Some(&DirectoryState::Canceled) || self.index_changes.is_cancelled && is_unfinished
    }

    /// Whether a write of one document may change a directory too, and so may need a transaction.
    #[must_use]
    pub fn has_directories(&self) -> bool {
        self.is_keyed() || self.maintained_directories().next().is_some()
    }

    /// When another container last gave up the name, if that one may have had it at this timestamp.
    #[must_use]
    pub fn name_vacated_after(&self, at: Timestamp) -> Option<Timestamp> {
        let was_own = self.name_held_during.as_ref().is_some_and(|held| held.contains(&at));
        self.name_vacated_at.filter(|vacated| at < *vacated && !was_own)
    }

    /// The options that would create the container as it is now, apart from indexes that have a name of their own.
    #[must_use]
    pub fn options(&self) -> ContainerOptions {
        ContainerOptions {
            strip_whitespace: self.strip_whitespace,
            shard_key_path: self.shard_key_path.clone(),
            placement: self.placement.clone(),
            indexes: self.all_indexes().iter().filter_map(|index| index.definition.only_path().cloned()).collect(),
        }
    }

    /// All indexes, complete or not.
    #[must_use]
    pub fn all_indexes(&self) -> Vec<DeclaredIndex> {
        let first = self.indexes.iter().map(|index| DeclaredIndex {
            format: self.index_changes.first_format,
            ..DeclaredIndex::new(index.clone().into(), index.first_key(), 0)
        });
        first.chain(self.index_changes.added.iter().cloned()).collect()
    }

    /// The indexes that the shards store: all, and those that are being replaced.
    #[must_use]
    pub fn stored_indexes(&self) -> Vec<DeclaredIndex> {
        let mut all = self.all_indexes();
        all.extend_from_slice(&self.index_changes.replaced);
        all
    }

    /// The indexes that are complete on all shards, including outdated ones.
    #[must_use]
    pub fn complete_indexes(&self) -> Vec<DeclaredIndex> {
        let mut all = self.stored_indexes();
        all.retain(|index| index.since <= self.index_changes.built);
        all
    }

    /// The indexes that users have declared, complete or not.
    #[must_use]
    pub fn declared_indexes(&self) -> Vec<DeclaredIndex> {
        let mut all = self.all_indexes();
        all.retain(|index| !index.is_automatic());
        all
    }

    /// The complete and current indexes that a node's queries use, declared ones first.
    #[must_use]
    pub fn usable_indexes(&self, with_automatic: bool) -> Vec<DeclaredIndex> {
        let mut all = self.complete_indexes();
        all.retain(|index| index.is_current() && (with_automatic || !index.is_automatic()));
        all.sort_by_key(DeclaredIndex::is_automatic);
        all
    }

    /// Whether there is room for this automatic index, no user has declined it, and no other index does its work.
    #[must_use]
    pub fn admits_automatic_index(&self, wanted: &IndexDefinition) -> bool {
        let IndexChanges { added, declined, .. } = &self.index_changes;
        let is_related = |other: &IndexDefinition| other.covers(wanted) || wanted.covers(other);
        added.iter().filter(|index| index.is_automatic()).count() < AUTOMATIC_INDEXES_MAX
            && !declined.iter().any(|declined| is_related(&declined.definition))
            && !self
                .all_indexes()
                .iter()
                .any(|index| index.format.displaces_automatic() && index.definition.covers(wanted))
    }

    /// True if a value in each document decides its shard, and not the document's name.
    #[must_use]
    pub const fn is_keyed(&self) -> bool {
        self.shard_key_path.is_some()
    }
}
