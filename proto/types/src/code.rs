//! All error codes that clients can get, each with advice on retrying.
//!
//! Clients match on the name of a code, so a released code never changes. Only `proto/src/status.rs` turns a code into
//! a gRPC status. [`Code::QueryStatic`] and [`Code::QueryDynamic`] come with the code of the XQuery specification, such
//! as `XPST0003`.

use serde::{Deserialize, Serialize};

/// What a caller may do after an error.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Retry {
    /// Change the request: the same one fails again.
    Never,
    /// Wait, and send the same request again. A write has to carry the same id, so that it is applied only once.
    After {
        /// How long to wait, in milliseconds.
        ms: u64,
    },
    /// Send the same request again at once: to the leader or with the epoch that the error names, or to any other node.
    Elsewhere,
    /// Begin the transaction again, from its first read on. Nothing of it has happened.
    WholeTransaction,
    /// Ask for the outcome first. The request may have been carried out, so sending it again could do it twice.
    AskOutcome,
}

macro_rules! codes {
    ($($(#[doc = $doc:literal])+ $variant:ident = $name:literal, $retry:expr;)*) => {
        /// Everything that can go wrong, as clients see it. On the wire, the name is the `reason` of
        /// `google.rpc.ErrorInfo`.
        #[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
        #[non_exhaustive]
        pub enum Code {
            $($(#[doc = $doc])+ $variant,)*
        }

        impl Code {
            /// Every code, in the order in which they are defined.
            pub const ALL: &'static [Self] = &[$(Self::$variant,)*];

            /// The name on the wire. It never changes.
            #[must_use]
            pub const fn name(self) -> &'static str {
                match self { $(Self::$variant => $name,)* }
            }

            /// The code with this name. `None` for the code of a newer release.
            #[must_use]
            pub fn from_name(name: &str) -> Option<Self> {
                match name { $($name => Some(Self::$variant),)* _ => None }
            }

            /// What the caller may do after this error.
            #[must_use]
            pub const fn retry(self) -> Retry {
                match self { $(Self::$variant => $retry,)* }
            }

            /// What the code means, in one sentence.
            #[must_use]
            pub const fn summary(self) -> &'static str {
                match self { $(Self::$variant => concat!($($doc),+),)* }
            }
        }
    };
}

impl Code {
    /// True when the error is about one document, so that writing other documents may still succeed.
    #[must_use]
    pub const fn concerns_one_document(self) -> bool {
        matches!(
            self,
            Self::InvalidArgument
                | Self::MalformedDocument
                | Self::ShardKeyMissing
                | Self::ShardKeyAmbiguous
                | Self::SchemaViolation
                | Self::UniqueViolation
                | Self::DocumentExists
                | Self::VersionConflict
                | Self::TooLarge
                | Self::TxnConflict
        )
    }
}

codes! {
    /// A field of the request is missing or breaks a rule; the message names both.
    InvalidArgument = "INVALID_ARGUMENT", Retry::Never;
    /// The document is not well-formed, as XML or as JSON; line and column are given.
    MalformedDocument = "MALFORMED_DOCUMENT", Retry::Never;
    /// The document has no value at its container's shard key path; the message names both.
    ShardKeyMissing = "SHARD_KEY_MISSING", Retry::Never;
    /// The document has more than one value at its container's shard key path; the message names both.
    ShardKeyAmbiguous = "SHARD_KEY_AMBIGUOUS", Retry::Never;
    /// No container has this name.
    ContainerNotFound = "CONTAINER_NOT_FOUND", Retry::Never;
    /// A container with this name exists, with other options or without `if_not_exists`.
    ContainerExists = "CONTAINER_EXISTS", Retry::Never;
    /// The container has an index with this name, and another definition or without `if_not_exists`.
    IndexExists = "INDEX_EXISTS", Retry::Never;
    /// The container has no index with this name.
    IndexNotFound = "INDEX_NOT_FOUND", Retry::Never;
    /// No document has this name.
    DocumentNotFound = "DOCUMENT_NOT_FOUND", Retry::Never;
    /// The document exists and `overwrite` was off.
    DocumentExists = "DOCUMENT_EXISTS", Retry::Never;
    /// The document does not have the version that the request expects.
    VersionConflict = "VERSION_CONFLICT", Retry::Never;
    /// The query is wrong before it runs; the W3C code and the position are given.
    QueryStatic = "QUERY_STATIC", Retry::Never;
    /// The query failed while running; the W3C code and the position are given.
    QueryDynamic = "QUERY_DYNAMIC", Retry::Never;
    /// The query needs more steps, memory, depth or results than it may use.
    QueryLimit = "QUERY_LIMIT", Retry::Never;
    /// Documents can no longer be read at such an old timestamp; the oldest possible one is given.
    TimestampTooOld = "TIMESTAMP_TOO_OLD", Retry::Never;
    /// The deadline has passed, or the client has gone away.
    DeadlineExceeded = "DEADLINE_EXCEEDED", Retry::Never;
    /// The caller cancelled the request.
    Cancelled = "CANCELLED", Retry::Never;
    /// There is no such feature; the message says whether it is planned.
    Unsupported = "UNSUPPORTED", Retry::Never;
    /// Another replica leads; the error names it if it is known.
    NotLeader = "NOT_LEADER", Retry::Elsewhere;
    /// The request was routed by an old shard map; the error has the epoch of the right one.
    WrongEpoch = "WRONG_EPOCH", Retry::Elsewhere;
    /// This node cannot reach a majority of the shard's replicas: writes are refused, stale reads are served.
    NoQuorum = "NO_QUORUM", Retry::Elsewhere;
    /// No replica of the shard answered in time.
    ShardUnavailable = "SHARD_UNAVAILABLE", Retry::After { ms: 200 };
    /// There is no timestamp for the request, because the oracle has no quorum within reach.
    ClockUnavailable = "CLOCK_UNAVAILABLE", Retry::After { ms: 200 };
    /// The control group has no quorum within reach; documents are still served.
    ControlUnavailable = "CONTROL_UNAVAILABLE", Retry::After { ms: 500 };
    /// The cluster is still forming; the message says which nodes are missing.
    Forming = "FORMING", Retry::After { ms: 500 };
    /// The node belongs to no cluster yet: run init or join.
    NotInitialised = "NOT_INITIALISED", Retry::Never;
    /// Another transaction or write was first; the message names the document and the winner.
    TxnConflict = "TXN_CONFLICT", Retry::WholeTransaction;
    /// The transaction was rolled back earlier.
    TxnAborted = "TXN_ABORTED", Retry::WholeTransaction;
    /// The transaction was open for longer than its timeout.
    TxnTimeout = "TXN_TIMEOUT", Retry::WholeTransaction;
    /// No transaction has this id, or it ended more than 24 hours ago.
    TxnNotFound = "TXN_NOT_FOUND", Retry::Never;
    /// The request may have been carried out, and nobody can say whether it was.
    OutcomeUnknown = "OUTCOME_UNKNOWN", Retry::AskOutcome;
    /// A queue or budget is full.
    Overloaded = "OVERLOADED", Retry::After { ms: 100 };
    /// Something is larger than allowed; the message names the limit.
    TooLarge = "TOO_LARGE", Retry::Never;
    /// The result has more items than `max_results`.
    TooManyResults = "TOO_MANY_RESULTS", Retry::Never;
    /// The sender belongs to another cluster.
    WrongCluster = "WRONG_CLUSTER", Retry::Never;
    /// The name belongs to another node, or the node's disk has lost its identity.
    IdentityMismatch = "IDENTITY_MISMATCH", Retry::Never;
    /// No node has this name.
    NodeNotFound = "NODE_NOT_FOUND", Retry::Never;
    /// A rule forbids the operation now; the message says which.
    Refused = "REFUSED", Retry::Never;
    /// The disk is full or read-only; documents can still be read.
    ReadOnly = "READ_ONLY", Retry::After { ms: 1000 };
    /// The node is shutting down.
    ShuttingDown = "SHUTTING_DOWN", Retry::Elsewhere;
    /// A fault of the database; please report it with the request id.
    Internal = "INTERNAL", Retry::Never;
    /// An operator has ended the query.
    QueryKilled = "QUERY_KILLED", Retry::Never;
    /// No query with this id runs; it may have ended.
    QueryNotFound = "QUERY_NOT_FOUND", Retry::Never;
    /// The port wants encrypted connections.
    TlsRequired = "TLS_REQUIRED", Retry::Never;
    /// The cluster wants a login, or does not know this one.
    Unauthenticated = "UNAUTHENTICATED", Retry::Never;
    /// The caller lacks a permission; the message names it.
    PermissionDenied = "PERMISSION_DENIED", Retry::Never;
    /// The write id or idempotency key was already used for a different write.
    WriteIdReused = "WRITE_ID_REUSED", Retry::Never;
    /// The document does not satisfy a schema of its container; up to 20 places are given.
    SchemaViolation = "SCHEMA_VIOLATION", Retry::Never;
    /// Another document has the same value in a unique index.
    UniqueViolation = "UNIQUE_VIOLATION", Retry::Never;
    /// A bulk load has rejected some documents and stored the others; the rejections are listed.
    DocumentsRejected = "DOCUMENTS_REJECTED", Retry::Never;
    /// The cluster is a standby, which serves only stale reads; the error names its primary.
    Standby = "STANDBY", Retry::Never;
}

/// How RocksDB begins its reports of corrupt data, which pass through openraft and the network as text. A test of the
/// engine checks the wording.
pub const ROCKSDB_CORRUPTION: &str = "Corruption:";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_unique_and_round_trip() {
        for code in Code::ALL {
            assert_eq!(Code::from_name(code.name()), Some(*code));
            assert!(!code.summary().is_empty());
        }
        assert_eq!(Code::from_name("NO_SUCH_CODE"), None);
    }

    #[test]
    fn every_code_is_explained_in_the_documentation() {
        let page = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/reference/errors.md");
        let page = std::fs::read_to_string(page).unwrap();
        let missing: Vec<_> =
            Code::ALL.iter().map(|code| code.name()).filter(|name| !page.contains(&format!("`{name}`"))).collect();
        assert!(missing.is_empty(), "docs/reference/errors.md does not explain {missing:?}");
    }
}
