//! The cluster generation: what every member is known to understand.
//!
//! Each release has a generation, which its nodes report to the control leader. When all members have reported one, the
//! leader records it, and it reaches the data plane as [`ClusterMap::generation`](crate::ClusterMap::generation). From
//! then on a node of an earlier generation cannot join. A sender checks the generation before it uses a [`Feature`];
//! a receiver accepts whatever it can decode. A node can hold the generation until an operator finalizes the upgrade.

/// The generation of this release. A feature that ships in a later release takes the next number.
pub const GENERATION: u32 = 15;

/// The generation of release 0.6.0, the oldest that can run beside this one. Senders do not check for its features.
pub const BASELINE_GENERATION: u32 = 14;

/// The next step when a feature is not available yet.
pub const COMPLETE_UPGRADE: &str = "upgrade all nodes; then, if the upgrade is held, run: phoenixmldb-cluster finalize";

/// Declares each feature with its generation, and with its name in error messages.
macro_rules! features {
    ($($(#[$doc:meta])* $name:ident: $generation:literal, $description:literal;)*) => {
        /// Something that a node of an earlier release would misread, reject, or stop at.
        #[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
        pub enum Feature {
            $($(#[$doc])* $name,)*
        }

        impl Feature {
            /// The generation from which every node understands the feature.
            #[must_use]
            pub const fn generation(self) -> u32 {
                match self {
                    $(Self::$name => $generation,)*
                }
            }

            /// The error message for a request that needs the feature too early. Its help is [`COMPLETE_UPGRADE`].
            #[must_use]
            pub const fn refusal(self) -> &'static str {
                match self {
                    $(Self::$name => concat!($description, " is unavailable until the upgrade is finalized"),)*
                }
            }
        }
    };
}

features! {
    /// Commits that a leader holds in memory while their reads are validated.
    HeldCommits: 15, "holding a commit during its validation";
    /// Forwarded queries of a transaction that must not update.
    ReadOnlyStatements: 15, "forwarding a read-only statement";
    /// Indexes, value directories and columns that have the items of JSON arrays, and record their [format](crate::migrations).
    TypedJson: 15, "storing the types of JSON values in indexes and columns";
    /// Trusted hosts, and mutual TLS that the nodes set up without an operator.
    SecureDefaults: 15, "a list of trusted hosts";
    /// Restores that keep the dates and versions of documents.
    WholeBackups: 15, "restoring dates and versions";
    /// Text indexes whose words follow version 18 of Unicode.
    Unicode18Words: 15, "a text index with the words of Unicode 18";
    /// Indexes on lower-cased values, and unique indexes that constrain a name at every depth.
    ExactConstraints: 15, "an index with lower-case() or a unique index with //";
    /// Value directories that the leaders of the shards build, that can be canceled, and that are removed as a range of keys.
    DirectoryBuilds: 15, "building or removing a value directory on each shard";
    /// Shard key paths with `*` or `*:name`, and index paths that begin with `/*`.
    WildcardSteps: 15, "a wildcard in the path of a shard key or an index";
    /// Fragments that summarize only the elements at a path.
    Subtrees: 15, "describing a path of a container";
    /// Commits that build on undecided ones, updates that are forwarded as a whole, and write IDs that name their shard.
    ChainedCommits: 15, "running an update at the leader of its documents";
    /// Index definitions of the type `vector`.
    Vectors: 15, "a vector index";
    /// Searches with the option `any-word`, which an earlier release would take for words.
    AnyWord: 15, "the search option any-word";
    /// Labels and authors in versions, grants that name labels, and the labels of a writer in the log.
    Labels: 15, "a label";
    /// Identity providers, and callers with their tokens.
    Providers: 15, "an identity provider";
    /// Replication between clusters, and the permission `replicate`.
    Standby: 15, "a standby";
}
