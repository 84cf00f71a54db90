//! The cluster generation: what every member is known to understand.
//!
//! Each release has a generation, which its nodes report to the control leader. When all members have reported one, the
//! leader records it, and it reaches the data plane as [`ClusterMap::generation`](crate::ClusterMap::generation). From
//! then on a node of an earlier generation cannot join. A sender checks the generation before it uses a [`Feature`];
//! a receiver accepts whatever it can decode. A node can hold the generation until an operator finalizes the upgrade.

/// The generation of this release. A feature that ships in a later release takes the next number.
pub const GENERATION: u32 = 13;

/// The first generation that the cluster map publishes, and that a data directory is marked for.
pub const FIRST_PUBLISHED_GENERATION: u32 = 11;

/// The next step when a feature is not available yet.
pub const COMPLETE_UPGRADE: &str = "upgrade all nodes; then, if the upgrade is held, run: phoenixmldb-cluster finalize";

/// Something that a node of an earlier release would misread, reject, or stop at.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Feature {
    /// Document names that are not [plain](crate::DocumentName::is_plain), written or read.
    ExtendedNames,
    /// Document names with `:` or `%`, written or read.
    ColonAndPercentNames,
    /// Query fragments that write the nodes of JSON documents as JSON.
    JsonNodes,
    /// Uploads in several log entries, versions that share blocks, and reads of single blocks.
    BlockStorage,
    /// Indexes that the cluster creates itself, and [extended](crate::DeclaredIndex::is_extended) indexes.
    AutomaticIndexes,
    /// One request for the fragments of all shards of a node, which may ask for keys, documents or an estimate.
    NodeFragments,
    /// Session stamps that carry a fingerprint of their write.
    WriteFingerprints,
    /// Transactions whose commit is recorded under a write id.
    IdempotentCommits,
    /// The serialization method `auto` in query fragments.
    AutoSerialization,
    /// The serialization method `csv` in query fragments, whose items are encoded rows.
    CsvSerialization,
    /// Heartbeats with lease promises and resolved timestamps, and requests for timestamps as Raft frames.
    Leases,
    /// Transactions whose anchor commits last, in one log entry.
    AnchorLastCommits,
    /// Containers whose documents are placed by an earlier name.
    ContainerRenames,
    /// Documents that are stored byte for byte with a media type.
    BinaryDocuments,
    /// Query fragments and read sets that are restricted to a folder.
    Folders,
    /// The metadata key `dbxml:version` in query fragments.
    VersionMetadata,
    /// The third full-text tokenizer, with its search options and scores, in query fragments.
    WordsVersion3,
    /// Commits that store the result of their request under its write id.
    StoredResults,
    /// Abandoned writes whose outcome records when they were abandoned.
    DatedConflicts,
    /// [Covering](crate::DeclaredIndex::is_covering) indexes, and index builds that rewrite no block.
    CoveringIndexes,
    /// Bulk updates, whose progress the leaders of shards keep for longer than other sessions.
    BulkUpdates,
    /// Text indexes that are kept in [segments](crate::DeclaredIndex::is_segmented).
    TextSegments,
    /// Document counts that replicas store and keep up to date.
    StoredTallies,
    /// Comparisons of replicas at a log entry, and the settings of the scrub.
    Scrub,
    /// Shards that are split while they serve.
    ShardSplits,
    /// Requests for the versions of a container in commit order, and for those of one document.
    Changes,
    /// The history and expiry of containers.
    Retention,
    /// Roles that allow calling endpoints.
    CallGrants,
    /// The schemas and default namespaces of containers, and puts that carry a schema revision.
    ContainerRules,
    /// [Exhaustive](crate::DeclaredIndex::is_exhaustive) indexes, and index builds with the fourth tokenizer.
    ExhaustiveIndexes,
    /// Losses of data that are recorded with their timestamps, and repaired afterwards.
    Timelines,
    /// Deleted containers that are retained, and histories that are erased on request.
    Undeletion,
    /// Tombstones that tell expiry from deletion.
    ExpiryMarks,
    /// Segments with a column for every path.
    Columns,
    /// Requests that reserve documents for a transaction.
    Reservations,
    /// The `ReadIndexes` call, after which followers serve a snapshot.
    LocalReads,
    /// Lease promises whose length follows the election timeout.
    LongPromises,
    /// The setting `sharding.leaderZone`.
    LeaderZone,
    /// Write ids that are stored by the entry that commits, on a shard that the transaction chooses.
    DelegatedWriteIds,
    /// Serializable reads that are validated by the conditions of their fragments.
    SelectionValidation,
    /// Schemas in RELAX NG, and schemas whose web addresses stand for stored documents.
    ExtendedSchemas,
    /// Applications that were written for BaseX.
    BaseXApplications,
}

impl Feature {
    /// The generation from which every node understands the feature.
    #[must_use]
    pub const fn generation(self) -> u32 {
        match self {
            Self::ExtendedNames | Self::BlockStorage => 10,
            Self::ColonAndPercentNames | Self::JsonNodes => 12,
            Self::CsvSerialization => 11,
            Self::AutomaticIndexes | Self::NodeFragments => 11,
            Self::Folders | Self::VersionMetadata => 11,
            Self::WriteFingerprints | Self::IdempotentCommits | Self::AutoSerialization => 11,
            Self::Leases | Self::AnchorLastCommits => 11,
            Self::ContainerRenames => 11,
            Self::BinaryDocuments => 11,
            Self::WordsVersion3 => 12,
            Self::CoveringIndexes => 12,
            Self::StoredResults | Self::DatedConflicts => 12,
            Self::BulkUpdates => 12,
            Self::Scrub => 12,
            Self::Changes | Self::Retention => 12,
            Self::CallGrants | Self::ContainerRules => 12,
            Self::TextSegments | Self::StoredTallies | Self::ShardSplits => 12,
            Self::ExhaustiveIndexes | Self::Timelines | Self::Undeletion | Self::ExpiryMarks | Self::Columns => 13,
            Self::Reservations | Self::LocalReads | Self::LongPromises | Self::LeaderZone => 13,
            Self::DelegatedWriteIds | Self::SelectionValidation | Self::ExtendedSchemas => 13,
            Self::BaseXApplications => 13,
        }
    }

    /// Names the feature in an error message.
    #[must_use]
    pub const fn description(self) -> &'static str {
        match self {
            Self::CoveringIndexes => "a covering index",
            Self::ExtendedNames => "a document name with characters other than letters, digits, '-', '_', '.' and '/'",
            Self::ColonAndPercentNames => "a document name with ':' or '%'",
            Self::JsonNodes => "writing JSON nodes as JSON on the shards",
            Self::BlockStorage => "a streamed document",
            Self::AutomaticIndexes => "an automatic index",
            Self::NodeFragments => "a query request for several shards",
            Self::Folders => "a query over a folder",
            Self::VersionMetadata => "the metadata key dbxml:version",
            Self::WriteFingerprints => "detection of reused write ids",
            Self::IdempotentCommits => "a transaction with a write id or idempotency key",
            Self::AutoSerialization => "the serialization method auto",
            Self::CsvSerialization => "the serialization method csv",
            Self::Leases => "a leader lease",
            Self::AnchorLastCommits => "a commit that ends on its anchor shard",
            Self::ContainerRenames => "renaming a container",
            Self::BinaryDocuments => "a binary document",
            Self::WordsVersion3 => "a full-text search on the shards",
            Self::StoredResults => "a result that is stored with its commit",
            Self::DatedConflicts => "retrying an idempotency key after a conflict",
            Self::BulkUpdates => "a bulk update",
            Self::TextSegments => "a text index with word positions",
            Self::StoredTallies => "stored document counts",
            Self::Scrub => "the scrub",
            Self::ShardSplits => "splitting a shard",
            Self::Changes => "listing changes or versions",
            Self::Retention => "history or expiry",
            Self::Timelines => "recording a loss of data",
            Self::Undeletion => "undeleting or purging",
            Self::ExpiryMarks => "marking a deletion as an expiry",
            Self::Columns => "storing columns",
            Self::Reservations => "reading a document for update",
            Self::LocalReads => "reading a snapshot from a follower",
            Self::LongPromises => "a long leader lease",
            Self::LeaderZone => "a zone for leaders",
            Self::DelegatedWriteIds => "storing a write id on another shard",
            Self::SelectionValidation => "validating a query by its conditions",
            Self::ExtendedSchemas => "a RELAX NG schema, or a schema that needs a catalog",
            Self::BaseXApplications => "an application in the BaseX dialect",
            Self::CallGrants => "a call grant",
            Self::ContainerRules => "a schema or default namespace",
            Self::ExhaustiveIndexes => "repairing the indexes of an earlier release",
        }
    }
}
