//! The value directories of global and unique indexes, which tell the shards of the documents that have a value.
//!
//! ```text
//!  create ─► building ─► complete ─► (drop) retiring ─► sweeping ─► gone
//!               │  ▲         │
//!               ▼  └─────────┘ rebuild, or a loss of data
//!            failed ─► (drop) sweeping
//! ```
//!
//! Every step but the one to `complete` raises the container's [schema revision](crate::ContainerRules::schema_revision). The next
//! step waits until all shards enforce that, so no node that is two steps behind can put a document or read the directory.

use crate::declared_index::{IndexDefinition, IndexScope};
use crate::migrations::{Entries, IndexFormat};
use crate::timestamp::Timestamp;
use serde::{Deserialize, Serialize};

/// Why a directory could not be built. It names no documents, because a purge does not reach the control state.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct BuildFailure {
    /// The documents that the index rejects.
    pub documents: u64,
    /// Release 0.6.0 stored names here, and cannot read a failure without the list. No command's effect depends on it.
    #[serde(skip_deserializing)]
    examples: [(); 0],
}

impl BuildFailure {
    /// The failure of an index that rejects this many documents.
    #[must_use]
    pub const fn new(documents: u64) -> Self {
        Self { documents, examples: [] }
    }
}

/// See the diagram above.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum DirectoryState {
    /// Writes maintain it, while a job enters the existing documents.
    Building,
    /// It has every document in the snapshots from this timestamp on.
    Complete(Timestamp),
    /// Queries do not use it, and writes only if it [stays enforced](ValueDirectory::stays_enforced).
    Failed(BuildFailure),
    /// Its index is dropped, but queries on other nodes may not know that yet.
    Retiring,
    /// Its entries are being deleted.
    Sweeping,
}

/// The directory of one index.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ValueDirectory {
    /// Begins the names of its entries. No other directory of the container ever has it.
    pub number: u64,
    /// That of its index.
    pub definition: IndexDefinition,
    /// How far it is.
    pub state: DirectoryState,
    /// The schema revision of its last step, which tells one build from the next.
    pub revision: u64,
    /// The documents that the running build has entered, as of its last report.
    pub documents_done: u64,
    /// That of its entries. A rebuild keeps the entries, so the format changes only when it ends.
    #[serde(flatten)]
    pub format: IndexFormat,
    /// The unique index was complete before a rebuild began. Writes go on rejecting duplicates even if that rebuild fails.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub stays_enforced: bool,
}

impl ValueDirectory {
    /// A directory in the current format whose build is about to begin. Its number is the schema revision of this step.
    #[must_use]
    pub const fn new(definition: IndexDefinition, revision: u64) -> Self {
        Self {
            number: revision,
            definition,
            state: DirectoryState::Building,
            revision,
            documents_done: 0,
            format: IndexFormat::CURRENT,
            stays_enforced: false,
        }
    }

    /// Whether its entries are those that this release computes. Queries never read an outdated directory.
    #[must_use]
    pub fn is_current(&self) -> bool {
        self.format.is_current(Entries::Claims)
    }

    /// Whether writes change its entries.
    #[must_use]
    pub const fn is_maintained(&self) -> bool {
        match self.state {
            DirectoryState::Building | DirectoryState::Complete(_) | DirectoryState::Retiring => true,
            DirectoryState::Failed(_) => self.stays_enforced,
            DirectoryState::Sweeping => false,
        }
    }

    /// Whether it belongs to a listed index.
    #[must_use]
    pub const fn is_listed(&self) -> bool {
        !matches!(self.state, DirectoryState::Retiring | DirectoryState::Sweeping)
    }

    /// Whether it waits for the job that advances directories.
    #[must_use]
    pub const fn is_pending(&self) -> bool {
        matches!(self.state, DirectoryState::Building) || !self.is_listed()
    }

    /// Whether no two documents may have the same value.
    #[must_use]
    pub fn is_unique(&self) -> bool {
        self.definition.scope() == IndexScope::Unique
    }
}

/// A report of the job that advances directories.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct DirectoryStep {
    /// As in [`ValueDirectory`].
    pub number: u64,
    /// As in [`ValueDirectory`]. The report is ignored if the directory has another one by now.
    pub revision: u64,
    /// As in [`ValueDirectory`].
    pub documents_done: u64,
    /// `None` removes the directory. A build that goes on reports `Building`.
    pub next: Option<DirectoryState>,
}

/// The part of an entry's name that places it. The rest tells the documents with that value apart.
#[must_use]
pub fn placing_part(entry: &str) -> &str {
    entry.rsplit_once('/').map_or(entry, |(bucket, _)| bucket)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failure_of_an_earlier_release_loses_its_names() {
        let stored = r#"{"failed":{"documents":2,"examples":["b.xml has the same value as a.xml"]}}"#;
        let state: DirectoryState = serde_json::from_str(stored).unwrap();
        assert_eq!(serde_json::to_string(&state).unwrap(), r#"{"failed":{"documents":2,"examples":[]}}"#);
    }
}
