//! The value directories of global and unique indexes, which tell the shards of the documents that have a value.
//!
//! ```text
//!  create ─► building ─► complete ─► (drop) retiring ─► sweeping ─► gone
//!               │  ▲         │  │              ▲
//!               │  └─────────┘  └► replaced ───┘ once its successor in a newer format is built
//!               ▼   rebuild, or a loss of data
//!       failed, canceled ─► (drop) sweeping
//! ```
//!
//! Every step but the one to `complete` raises the container's [schema revision](crate::ContainerRules::schema_revision). The next
//! step waits until all shards enforce that, so no node that is two steps behind can put a document or read the directory.

use crate::declared_index::{IndexDefinition, IndexScope};
use crate::migrations::{Entries, IndexFormat};
use crate::shard_map::HashRange;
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
    /// An operator has stopped its build. It is treated like a failed one.
    Canceled,
    /// It has an outdated format, and enforces its unique index until the directory that replaces it is built.
    Replaced,
    /// Its index is dropped, but queries on other nodes may not know that yet.
    Retiring,
    /// Its entries are being deleted.
    Sweeping,
}

/// The progress of a build among the documents with some hashes. The leader of the shard with the first hash works on it.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct BuildPart {
    /// The range of one shard when the build began.
    pub range: HashRange,
    /// The documents that the build has passed.
    pub documents: u64,
    /// Those of them that the index rejects.
    pub rejected: u64,
    /// A hash of the last of their names, after which another node resumes. A purge would not reach the name itself.
    pub last_name_hash: Option<u64>,
    /// The directory has all documents of the range from this timestamp on.
    pub finished_at: Option<Timestamp>,
    /// Why it makes no progress.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub waits_for: String,
}

impl BuildPart {
    /// A part whose work has not begun.
    #[must_use]
    pub const fn new(range: HashRange) -> Self {
        Self { range, documents: 0, rejected: 0, last_name_hash: None, finished_at: None, waits_for: String::new() }
    }

    /// The state of a directory whose build consists of these parts.
    #[must_use]
    pub fn outcome(parts: &[Self]) -> DirectoryState {
        let finished = parts.iter().map(|part| part.finished_at).collect::<Option<Vec<_>>>();
        match (finished.and_then(|all| all.into_iter().max()), parts.iter().map(|part| part.rejected).sum()) {
            (None, _) => DirectoryState::Building,
            (Some(at), 0) => DirectoryState::Complete(at),
            (Some(_), rejected) => DirectoryState::Failed(BuildFailure::new(rejected)),
        }
    }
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
    /// The parts of the running build. They are set once all shards enforce its revision.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub parts: Vec<BuildPart>,
    /// That of its entries. It never changes: a rebuild in another format makes a new directory.
    #[serde(flatten)]
    pub format: IndexFormat,
    /// The unique index was complete before a rebuild began. Writes go on rejecting duplicates even if that rebuild fails or
    /// is canceled.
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
            parts: Vec::new(),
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
            DirectoryState::Building
            | DirectoryState::Complete(_)
            | DirectoryState::Replaced
            | DirectoryState::Retiring => true,
            DirectoryState::Failed(_) | DirectoryState::Canceled => self.stays_enforced,
            DirectoryState::Sweeping => false,
        }
    }

    /// Whether it belongs to a listed index.
    #[must_use]
    pub const fn is_listed(&self) -> bool {
        !matches!(self.state, DirectoryState::Retiring | DirectoryState::Sweeping)
    }

    /// Whether its state is that of its index.
    #[must_use]
    pub const fn is_primary(&self) -> bool {
        self.is_listed() && !matches!(self.state, DirectoryState::Replaced)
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
    /// The first report of a build has all its parts, and later ones those of the sender. They take the place of `documents_done`,
    /// and end the build when the last one is finished.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub parts: Vec<BuildPart>,
}

impl DirectoryStep {
    /// A report without progress.
    #[must_use]
    pub const fn new(directory: &ValueDirectory, next: Option<DirectoryState>) -> Self {
        Self { number: directory.number, revision: directory.revision, documents_done: 0, next, parts: Vec::new() }
    }
}

/// What the names of all entries of the directory with this number begin with.
#[must_use]
pub fn entry_prefix(number: u64) -> String {
    format!("{number:x}/")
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
