//! The changes that can be made to the indexes of a container, and the record of those that were.

use crate::declared_index::{DeclaredIndex, DeclinedIndex, IndexDefinition};
use crate::index::IndexKey;
use crate::migrations::{FirstFormat, IndexFormat, LAST_WORDS_VERSION};
use crate::value_directory::{DirectoryStep, ValueDirectory};
use serde::{Deserialize, Serialize};

/// A change to the indexes of a container.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum IndexChange {
    /// Adds an index.
    Create {
        /// What is in it.
        definition: IndexDefinition,
        /// Accept an index of this name with the same definition.
        if_not_exists: bool,
        /// See [`LAST_WORDS_VERSION`].
        #[serde(default, skip_serializing_if = "crate::migrations::is_zero")]
        words_version: u32,
    },
    /// Removes an index.
    Drop {
        /// What it is called.
        name: String,
        /// Accept that there is no index of this name.
        if_exists: bool,
    },
    /// Builds an index anew, or all of them without a name. Goes on where a building was cancelled.
    Rebuild {
        /// What it is called.
        name: Option<String>,
        /// See [`LAST_WORDS_VERSION`].
        #[serde(default, skip_serializing_if = "crate::migrations::is_zero")]
        words_version: u32,
        /// Set when a node converts an outdated index: the key of that index. The node's copy of the map may be old,
        /// so the request does nothing if the index has been replaced or a build was canceled.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        converts: Option<IndexKey>,
    },
    /// Stops the building. Indexes that are not complete stay, and are not used.
    Cancel,
    /// A node reports what its queries need.
    Observe {
        /// Automatic indexes to add, as far as the container admits them. Their names are ignored.
        wanted: Vec<IndexDefinition>,
        /// Automatic indexes that queries have needed.
        used: Vec<IndexKey>,
        /// See [`LAST_WORDS_VERSION`].
        words_version: u32,
    },
    /// The control leader counts an hour of operation, and drops automatic indexes that are unused or redundant.
    Age,
    /// A node reports on its work for a value directory.
    Advance(DirectoryStep),
}

impl IndexChange {
    /// A user's request for an index.
    #[must_use]
    pub const fn create(definition: IndexDefinition, if_not_exists: bool) -> Self {
        Self::Create { definition, if_not_exists, words_version: LAST_WORDS_VERSION }
    }

    /// A user's request to rebuild one index, or all of them.
    #[must_use]
    pub const fn rebuild(name: Option<String>) -> Self {
        Self::Rebuild { name, words_version: LAST_WORDS_VERSION, converts: None }
    }

    /// A node's request to rebuild an outdated index.
    #[must_use]
    pub fn conversion(index: &DeclaredIndex) -> Self {
        let name = Some(index.definition.name().to_owned());
        Self::Rebuild { name, words_version: LAST_WORDS_VERSION, converts: Some(index.key) }
    }

    /// A node's report of the automatic indexes that its queries want and use.
    #[must_use]
    pub const fn observe(wanted: Vec<IndexDefinition>, used: Vec<IndexKey>) -> Self {
        Self::Observe { wanted, used, words_version: LAST_WORDS_VERSION }
    }
}

fn is_zero(number: &u64) -> bool {
    *number == 0
}

/// How the indexes of a container have changed since it was created. By default: not at all.
#[derive(Clone, PartialEq, Eq, Default, Serialize, Deserialize, Debug)]
#[serde(default)]
pub struct IndexChanges {
    /// The number of the last change.
    pub version: u64,
    /// Indexes up to this version are complete on all shards, and queries use them.
    pub built: u64,
    /// An operator has stopped the building of the others.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_cancelled: bool,
    /// When the building began, in milliseconds since 1970.
    #[serde(skip_serializing_if = "is_zero")]
    pub since_ms: u64,
    /// Indexes that were declared later.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub added: Vec<DeclaredIndex>,
    /// Indexes that the container was created with and has lost.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub dropped: Vec<IndexKey>,
    /// Outdated indexes that are no longer listed. Writes maintain them until their successors are complete, because nodes of the
    /// previous release read them.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub replaced: Vec<DeclaredIndex>,
    /// Automatic indexes that users have dropped, the oldest first.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub declined: Vec<DeclinedIndex>,
    /// When the last hour of operation was counted, in milliseconds since 1970.
    #[serde(skip_serializing_if = "is_zero")]
    pub aged_ms: u64,
    /// The format of the indexes that the container was created with.
    #[serde(flatten, with = "FirstFormat")]
    pub first_format: IndexFormat,
    /// The version that the last automatic rebuild of an outdated index has made.
    #[serde(skip_serializing_if = "is_zero")]
    pub converted: u64,
    /// Those of the global and unique indexes, including dropped ones that still have entries.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub directories: Vec<ValueDirectory>,
}

impl IndexChanges {
    /// True as long as nothing has changed.
    #[must_use]
    pub const fn is_none(&self) -> bool {
        self.version == 0
    }

    /// Whether the cluster map can omit this record.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.is_none() && self.first_format == IndexFormat::default()
    }

    /// Whether some indexes are not complete yet.
    #[must_use]
    pub const fn is_building(&self) -> bool {
        self.built < self.version
    }

    /// Whether a user is waiting for an index.
    #[must_use]
    pub fn is_building_declared(&self) -> bool {
        self.added.iter().any(|index| index.since > self.built && !index.is_automatic())
    }
}
