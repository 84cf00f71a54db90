//! Why a request failed, as its caller hears it: one variant for each reason, with a public code and a next step.

use crate::time::utc;
use crate::uris::document_uri;
use phoenixmldb_access::Denied;
use phoenixmldb_memory::Shortage;
use phoenixmldb_types::xquery_module::{MODULES_CONTAINER, namespace_of};
use phoenixmldb_types::{Code, ContainerId, Epoch, KeyPathError, NameError, ShardId, Timestamp, TxnHandle, Violation};
use phoenixmldb_xdm::atomic::{Atomic, AtomicType};
use phoenixmldb_xdm::error::{Cause, Location};
use phoenixmldb_xdm::{Limit, ParseError};
use phoenixmldb_xquery::syntax::locate;
use std::time::Duration;

/// The advice for an update that is too large for one transaction.
pub const USE_BATCHES: &str = "run a large update in batches with query --bulk or POST /v1/bulk-update";

#[derive(Clone, Debug, thiserror::Error)]
pub enum CoordinatorError {
    /// The name of a container or document breaks the rules for names.
    #[error("{0}")]
    Name(#[from] NameError),
    /// The shard key path of a new container breaks the rules for such paths.
    #[error("{0}")]
    KeyPath(#[from] KeyPathError),
    #[error("{container}/{document} has no value at the shard key path {path} of its container{}",
        if *empty { ": the value is empty" } else { "" })]
    ShardKeyMissing {
        container: String,
        document: String,
        path: String,
        /// The element or attribute is there, but without text.
        empty: bool,
    },
    /// The path would match if it named another namespace for one of its steps.
    #[error("{container}/{document} has no value at the shard key path {path} of its container: {mismatch}")]
    ShardKeyNamespace { container: String, document: String, path: String, mismatch: String },
    #[error("{container}/{document} has {found} values at the shard key path {path} of its container")]
    ShardKeyAmbiguous { container: String, document: String, path: String, found: u64 },
    #[error("{container}/{document} has an array or an object at the shard key path {path} of its container")]
    ShardKeyComposite { container: String, document: String, path: String },
    #[error("this setting {consequence}, and needs confirmation")]
    Unconfirmed { consequence: String },
    #[error("{}", violations_text(violations, *is_truncated))]
    SchemaViolation {
        /// The places in one document; at least one.
        violations: Vec<Violation>,
        is_truncated: bool,
    },
    #[error("{0}")]
    UniqueViolation(Box<Duplicate>),
    /// A global or unique index cannot hold the values of a document.
    #[error("{container}/{document} {fault}")]
    UnfitForIndex { container: String, document: String, fault: String },
    /// A shard knows newer schemas than the write was validated against. Callers validate it again, so clients see this
    /// only after an upload.
    #[error("the schemas or global indexes of the container changed during the write, which was not applied")]
    SchemaChanged,
    #[error("cannot use the schema {module}{}: {message} [{code}]", line.map(|line| format!(", line {line}")).unwrap_or_default())]
    InvalidSchema { module: String, line: Option<u32>, code: String, message: String },
    /// A query has asked for the tree of a binary document.
    #[error("{container}/{document} is a binary document ({media_type}), not XML or JSON")]
    BinaryDocument { container: String, document: String, media_type: String },
    /// Another field of the request breaks a rule.
    #[error("{field}: {rule}")]
    Field {
        field: &'static str,
        /// The rule, together with the value that breaks it.
        rule: String,
    },
    #[error("{container}/{document} {}: {error}", match (error.needs_other_files, *json) {
        _ if error.is_no_document => "is not an XML or JSON document",
        (true, _) => "depends on external files",
        (false, true) => "is not well-formed JSON",
        (false, false) => "is not well-formed XML",
    })]
    Malformed {
        container: String,
        document: String,
        /// The text begins like JSON, so it was parsed as JSON.
        json: bool,
        error: ParseError,
    },
    #[error("{what} is {bytes} bytes, which exceeds the limit of {max}")]
    TooLarge { what: &'static str, bytes: usize, max: usize },
    #[error("the batch has {count} documents, which exceeds the limit of {max}")]
    TooManyDocuments { count: usize, max: usize },
    #[error("container {name:?} does not exist")]
    ContainerNotFound { name: String },
    /// The caller may do other things with the container, but not this.
    #[error("{0}")]
    Denied(#[from] Denied),
    /// The shards have dropped the container. The map of this node may still list it.
    #[error("the container was deleted or renamed")]
    ContainerDropped { container: ContainerId },
    #[error("document {container}/{document} does not exist")]
    DocumentNotFound { container: String, document: String },
    /// The document exists, and the request does not allow replacing it.
    #[error("document {container}/{document} already exists")]
    DocumentExists { container: String, document: String },
    #[error(
        "document {container}/{document} already exists with another shard key than the one to which the query is restricted"
    )]
    DocumentOfOtherKey { container: String, document: String },
    /// The request expects another version of the document.
    #[error("document {container}/{document} {}", match (actual, expected) {
        // Only a transaction meets a document without a version: one that it has written itself.
        (0, 0) => "was written by this transaction, but expected version 0 requires that it does not exist".to_owned(),
        (actual, expected) => format!("has version {actual}, expected {expected}"),
    })]
    VersionConflict {
        container: String,
        document: String,
        /// 0 if there is no document, or if the same transaction has written it.
        actual: u64,
        expected: u64,
    },
    /// The client has confirmed that it has the answer of this write, so the shard no longer keeps that answer.
    #[error("the outcome of this write is no longer stored: the client has already acknowledged it")]
    OutcomeForgotten,
    #[error("the write id or idempotency key was already used for a different write; this one was not applied")]
    WriteIdReused,
    /// The cluster has not placed its shards yet.
    #[error("the cluster is bootstrapping: {waiting}")]
    Forming { waiting: String },
    #[error(
        "shard {shard} has no quorum reachable from {node}: {} of {} replicas responding{}; read-only since {}",
        answering.len(), answering.len() + silent.len(), listed(answering), utc_text(*since_ms)
    )]
    NoQuorum {
        shard: ShardId,
        /// The node that looked for a quorum.
        node: String,
        /// Nodes whose replica answered.
        answering: Vec<String>,
        /// Nodes whose replica did not answer.
        silent: Vec<String>,
        /// In milliseconds since 1970.
        since_ms: u64,
    },
    /// No replica of the shard led within the time that a coordinator waits.
    #[error("shard {shard} has no leader: {tried}")]
    ShardUnavailable {
        shard: ShardId,
        /// The replicas asked, each with its answer.
        tried: String,
    },
    /// The replica had accepted the read, and failed before the end of its result.
    #[error("the read from shard {shard} was interrupted: {reason}")]
    ReadInterrupted { shard: ShardId, reason: String },
    /// The read needs no leader, but every replica is unreachable or too far behind.
    #[error("no replica of shard {shard} can serve the read: {tried}")]
    NoUsableReplica { shard: ShardId, tried: String },
    /// As `ShardUnavailable`, after an attempt whose answer was lost.
    #[error("shard {shard} has not confirmed the write: {tried}; the write may still be applied")]
    WriteInDoubt { shard: ShardId, tried: String },
    /// The oracle gives out no timestamps.
    #[error("the timestamp oracle is unavailable: {reason}")]
    ClockUnavailable { reason: String },
    /// The shard has a newer shard map, which did not reach this node in time.
    #[error("shard {shard} has advanced to epoch {epoch}")]
    WrongEpoch { shard: ShardId, epoch: Epoch },
    /// The router now knows the children of the shard. Callers continue there, so clients see this only after an upload.
    #[error("shard {shard} was split during the request")]
    ShardSplit {
        shard: ShardId,
        /// The answer to an earlier attempt was lost, so the shard may have carried out the write before it was split.
        is_in_doubt: bool,
    },
    #[error("the deadline of {} ms was exceeded", limit.as_millis())]
    Deadline { limit: Duration },
    /// The timestamp was computed from a time of day, and may select the state of another time.
    #[error("cannot find the state at {}: a clock was wrong, and has displaced the time of the database", utc_text(*ms))]
    DistortedTime {
        /// In milliseconds since 1970.
        ms: u64,
    },
    /// The versions that were visible at the timestamp have been removed.
    #[error(
        "the timestamp is too old: the oldest retained timestamp is {safe_point} ({})",
        utc_text(Timestamp(*safe_point).ms())
    )]
    TooOld {
        /// The oldest timestamp that can still be read at.
        safe_point: u64,
    },
    /// A change feed cannot start or continue where it was asked to.
    #[error("{reason}")]
    Cursor { code: Code, reason: String },
    /// The query has an error, or failed while it ran.
    #[error("{message}{}", place_in_module(.module.as_deref(), .place.as_ref()))]
    Query {
        /// The error code of the W3C specifications.
        code: String,
        message: String,
        /// Line and column in the query or the module, from 1.
        place: Option<(u32, u32)>,
        /// The namespace of the library module in which the error arose.
        module: Option<String>,
        cause: Option<Cause>,
    },
    /// An error of a query, with advice that its documents suggest. Only the last piece of a result is one.
    #[error("{error}")]
    Advised { error: Box<Self>, help: String },
    /// The result has more items than the caller accepts.
    #[error("the result exceeds the item limit of {max}")]
    TooManyResults { max: u64 },
    /// An operator has ended the query.
    #[error("the query was killed by an operator")]
    QueryKilled {
        /// Documents that the query had changed in its transaction by then. Only the rest of its result is missing.
        documents_changed: u64,
    },
    #[error("query {id} is not running: it has finished or never started")]
    QueryNotFound { id: String },
    /// Nobody could tell the node of a query to end it.
    #[error("{node}, the coordinator of query {id}, is not responding: {reason}")]
    QueryOutOfReach { id: String, node: String, reason: String },
    /// The query needs more memory than one query may have.
    #[error("{what}")]
    QueryLimit { what: String },
    /// A query cannot run in batches, or a token cannot resume it.
    #[error("{reason}")]
    BulkUpdate { reason: String, help: &'static str },
    /// No transaction has this id, or its outcome has been forgotten.
    #[error("transaction {txn} does not exist or is more than a day old")]
    TransactionNotFound { txn: TxnHandle },
    /// The node does not have the transaction: it ended a while ago, or it began before the node was started.
    #[error("transaction {txn} is not open on {node}")]
    TransactionNotOpen { txn: TxnHandle, node: String },
    /// No shard knows of a commit, and no node holds the transaction open. Until the transaction is aborted, its commit
    /// may still arrive.
    #[error("transaction {txn} has not been committed and is not open on any node{}", without(silent))]
    TransactionAbsent {
        txn: TxnHandle,
        /// Nodes that could not be asked whether they hold the transaction open.
        silent: Vec<String>,
    },
    #[error("transaction {txn} is coordinated by {node}")]
    TransactionElsewhere {
        txn: TxnHandle,
        node: String,
        /// Where clients reach that node.
        address: String,
    },
    /// Another transaction or write changed a document first. The client has to begin the transaction again.
    #[error("{container}/{document} {}", match (winner, version) {
        (Some(winner), 0) => format!("is being modified by transaction {winner}"),
        (Some(winner), version) => format!("was modified by transaction {winner}, committed at {version}"),
        (None, 0) => "is being modified by a concurrent transaction".to_owned(),
        (None, version) => format!("was modified at {version}, after the transaction began"),
    })]
    TransactionConflict {
        container: String,
        document: String,
        /// The transaction that was first; `None` for a single write.
        winner: Option<TxnHandle>,
        /// The version that was first; 0 while the winner is not decided.
        version: u64,
    },
    /// A single write met conflicts until its time was up. It has changed nothing, and never will.
    #[error("{container}/{document} {}", match winner {
        Some(winner) => format!("is being modified by transaction {winner}"),
        None => "is being modified continuously by concurrent writes".to_owned(),
    })]
    WriteConflict {
        container: String,
        document: String,
        /// The transaction of the last conflict; `None` for a single write.
        winner: Option<TxnHandle>,
        /// The version that was first; 0 while that is not decided.
        version: u64,
        /// The write's idempotency key can be retried after [`CONFLICT_REPLAYED_MS`](crate::limits::CONFLICT_REPLAYED_MS).
        expires: bool,
    },
    /// The transaction was rolled back, by its client or after a conflict.
    #[error("transaction {txn} was rolled back: {reason}")]
    TransactionAborted { txn: TxnHandle, reason: String },
    /// The transaction was committed, and takes no more requests.
    #[error("transaction {txn} has already ended: {reason}")]
    TransactionOver { txn: TxnHandle, reason: String },
    #[error("transaction {txn} was rolled back: it was open for longer than {} ms", timeout.as_millis())]
    TransactionTimeout { txn: TxnHandle, timeout: Duration },
    #[error("the transaction would grow to {bytes} bytes, which exceeds the limit of {max}")]
    TransactionTooLarge { bytes: u64, max: u64 },
    /// An updating query in a call that only reads. Such a call is repeated if its answer is lost, and would update twice.
    #[error("an updating query requires a transaction: begin one, execute the query in it, and commit")]
    UpdateInRead,
    /// A write in a read-only transaction.
    #[error("transaction {txn} is read-only")]
    TransactionReadOnly { txn: TxnHandle },
    /// The answer to the commit was lost, and nobody could tell the outcome in time.
    #[error("the outcome of transaction {txn} is not known yet: {reason}")]
    TransactionUnknown { txn: TxnHandle, reason: String },
    /// A bound on requests or memory is reached.
    #[error("overloaded: {what}")]
    Overloaded { what: String },
    /// A query has found no place among the running ones.
    #[error("overloaded: {what}")]
    NotAdmitted { what: String, retry_after_ms: u64 },
    /// The node is draining its transactions before it exits.
    #[error("this node is shutting down and accepts no new transactions")]
    ShuttingDown,
    /// The disks of a shard are full.
    #[error("{why}")]
    ReadOnly { why: String },
    #[error("this cluster is a standby, which serves only stale reads; its primary is at {primary}")]
    Standby {
        primary: String,
        /// The roles have just changed, so the address that the client uses may soon lead to the primary.
        is_changing: bool,
    },
    /// The control plane refused the request.
    #[error("{message}")]
    Control { code: Code, message: String, help: String },
    /// An invariant of this program is broken.
    #[error("{what}: {reason}")]
    Internal {
        /// What was being done.
        what: &'static str,
        reason: String,
    },
}

impl From<Shortage> for CoordinatorError {
    fn from(shortage: Shortage) -> Self {
        match shortage {
            Shortage::TooLarge { .. } => Self::QueryLimit { what: shortage.to_string() },
            Shortage::Crowded { .. } => Self::Overloaded { what: shortage.to_string() },
        }
    }
}

/// A value that a write would give to a second document.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{container}/{document} has the same value as {} in the unique index {index}: {path}{}",
    other.as_ref().map_or_else(|| "another document".to_owned(), |other| format!("{container}/{other}")),
    value.as_ref().map_or_else(|| " is a duplicate".to_owned(), |value| format!(" is {value}")))]
pub struct Duplicate {
    pub container: String,
    pub document: String,
    pub index: String,
    /// Where the document has the value.
    pub path: String,
    /// `None` if the caller may not read documents.
    pub value: Option<String>,
    /// The document that has the value already. `None` if the caller may not read documents.
    pub other: Option<String>,
}

fn violations_text(violations: &[Violation], is_truncated: bool) -> String {
    let Some(first) = violations.first() else { return String::new() };
    let places = match violations.len() {
        count if is_truncated => format!(" in more than {count} places, first"),
        1 => String::new(),
        count => format!(" in {count} places, first"),
    };
    format!("{} violates its schema{places} at {first}", first.document)
}

/// ` (a, b)`, or an empty text without names.
fn listed(names: &[String]) -> String {
    if names.is_empty() { String::new() } else { format!(" ({})", names.join(", ")) }
}

/// `; a, b did not answer`, or an empty text without names.
fn without(silent: &[String]) -> String {
    if silent.is_empty() { String::new() } else { format!("; {} did not respond", silent.join(", ")) }
}

/// Milliseconds since 1970 as `2026-03-01T12:00:00Z`.
pub fn utc_text(ms: u64) -> String {
    Atomic::DateTime(utc(ms), AtomicType::DateTime).to_str().to_string()
}

/// Line and column of a byte offset in a query, from 1.
pub fn line_and_column(query: &str, offset: u32) -> (u32, u32) {
    let location = locate(query, offset as usize, None);
    (location.line, location.column)
}

/// The byte offset of a line and a column; the inverse of [`line_and_column`].
pub fn byte_offset(text: &str, (line, column): (u32, u32)) -> u32 {
    let before: usize = text.split_inclusive('\n').take(line.saturating_sub(1) as usize).map(str::len).sum();
    let within: usize = text[before..].chars().take(column.saturating_sub(1) as usize).map(char::len_utf8).sum();
    u32::try_from(before + within).unwrap_or(u32::MAX - 1)
}

/// An error of the query engine, with its place in the text of the query.
pub fn engine_error(error: &phoenixmldb_xdm::Error, query: &str) -> CoordinatorError {
    if Limit::of(error) == Some(Limit::NodeMemory) {
        return CoordinatorError::Overloaded { what: error.message.clone() };
    }
    let (place, module) = match &error.location {
        Some(Location { module: Some(uri), line, column }) => {
            let document = uri.strip_prefix(&document_uri(MODULES_CONTAINER, ""));
            (Some((*line, *column)), Some(document.and_then(namespace_of).unwrap_or_else(|| uri.to_string())))
        }
        Some(_) | None => (error.span.map(|(start, _)| line_and_column(query, start)), None),
    };
    let code = if error.code.uri == phoenixmldb_xdm::error::ERROR_NAMESPACE {
        error.code.local.to_string()
    } else {
        format!("Q{{{}}}{}", error.code.uri, error.code.local)
    };
    CoordinatorError::Query { code, message: error.message.clone(), place, module, cause: error.cause.clone() }
}

/// Clients can show a place in the query's text, but do not have that of a module.
fn place_in_module(module: Option<&str>, place: Option<&(u32, u32)>) -> String {
    let shown =
        |(module, (line, column)): (&str, &(u32, u32))| format!(" (line {line}, column {column} of module {module})");
    module.zip(place).map(shown).unwrap_or_default()
}

impl CoordinatorError {
    /// A purge has erased a document that a transaction or query would see.
    #[must_use]
    pub fn erased() -> Self {
        Self::Control {
            code: Code::TxnAborted,
            message: "a document in the snapshot has been deleted and purged since the snapshot was taken".to_owned(),
            help: "run the query or the transaction again".to_owned(),
        }
    }

    /// Only a quorum was missing, so a stale read may still be served.
    #[must_use]
    pub const fn lacks_quorum(&self) -> bool {
        matches!(
            self,
            Self::NoQuorum { .. }
                | Self::ShardUnavailable { .. }
                | Self::ReadInterrupted { .. }
                | Self::NoUsableReplica { .. }
                | Self::WriteInDoubt { .. }
                | Self::ClockUnavailable { .. }
                | Self::ReadOnly { .. }
        )
    }

    /// The text for a log, from which a purge cannot remove anything: only the code, if the message may quote a document
    /// or its name.
    #[must_use]
    pub fn for_log(&self) -> String {
        let is_about_cluster = matches!(
            self,
            Self::Forming { .. }
                | Self::WrongEpoch { .. }
                | Self::ShardSplit { .. }
                | Self::Deadline { .. }
                | Self::Overloaded { .. }
                | Self::NotAdmitted { .. }
                | Self::Internal { .. }
        );
        if is_about_cluster || self.lacks_quorum() { self.to_string() } else { self.code().name().to_owned() }
    }

    #[must_use]
    pub fn code(&self) -> Code {
        match self {
            Self::Name(_) | Self::KeyPath(_) | Self::Field { .. } => Code::InvalidArgument,
            Self::BinaryDocument { .. } | Self::DistortedTime { .. } => Code::InvalidArgument,
            Self::BulkUpdate { .. } | Self::InvalidSchema { .. } => Code::InvalidArgument,
            Self::SchemaViolation { .. } | Self::UnfitForIndex { .. } => Code::SchemaViolation,
            Self::UniqueViolation(_) => Code::UniqueViolation,
            Self::ShardKeyMissing { .. } | Self::ShardKeyNamespace { .. } => Code::ShardKeyMissing,
            Self::ShardKeyAmbiguous { .. } | Self::ShardKeyComposite { .. } => Code::ShardKeyAmbiguous,
            Self::Unconfirmed { .. } => Code::Refused,
            Self::Malformed { .. } => Code::MalformedDocument,
            Self::TooLarge { .. } | Self::TooManyDocuments { .. } => Code::TooLarge,
            Self::ContainerNotFound { .. } | Self::ContainerDropped { .. } => Code::ContainerNotFound,
            Self::Denied(_) => Code::PermissionDenied,
            Self::DocumentNotFound { .. } => Code::DocumentNotFound,
            Self::DocumentExists { .. } | Self::DocumentOfOtherKey { .. } => Code::DocumentExists,
            Self::VersionConflict { .. } => Code::VersionConflict,
            Self::OutcomeForgotten => Code::OutcomeUnknown,
            Self::WriteIdReused => Code::WriteIdReused,
            Self::Forming { .. } => Code::Forming,
            Self::NoQuorum { .. } => Code::NoQuorum,
            Self::ShardUnavailable { .. }
            | Self::ReadInterrupted { .. }
            | Self::WriteInDoubt { .. }
            | Self::NoUsableReplica { .. } => Code::ShardUnavailable,
            Self::ClockUnavailable { .. } => Code::ClockUnavailable,
            Self::WrongEpoch { .. } | Self::ShardSplit { .. } | Self::SchemaChanged => Code::WrongEpoch,
            Self::Deadline { .. } => Code::DeadlineExceeded,
            Self::TooOld { .. } => Code::TimestampTooOld,
            Self::Query { code, .. } if code == phoenixmldb_xquery::query::ENGINE_FAULT.0 => Code::Internal,
            // The engine has reached one of its bounds, such as memory.
            Self::Query { code, .. } if code.starts_with("PXLM") => Code::QueryLimit,
            Self::Query { code, .. } => {
                // The specifications name static errors XPST and XQST. All other errors happen while the query runs.
                let is_static = code.starts_with("XPST") || code.starts_with("XQST");
                if is_static { Code::QueryStatic } else { Code::QueryDynamic }
            }
            Self::Advised { error, .. } => error.code(),
            Self::UpdateInRead => Code::QueryDynamic,
            Self::TooManyResults { .. } => Code::TooManyResults,
            Self::QueryLimit { .. } => Code::QueryLimit,
            Self::QueryKilled { .. } => Code::QueryKilled,
            Self::QueryNotFound { .. } => Code::QueryNotFound,
            Self::TransactionNotFound { .. } | Self::TransactionNotOpen { .. } | Self::TransactionAbsent { .. } => {
                Code::TxnNotFound
            }
            Self::TransactionElsewhere { .. } => Code::NotLeader,
            Self::TransactionConflict { .. } | Self::WriteConflict { .. } => Code::TxnConflict,
            Self::TransactionAborted { .. } => Code::TxnAborted,
            Self::TransactionTimeout { .. } => Code::TxnTimeout,
            Self::TransactionTooLarge { .. } => Code::TooLarge,
            Self::TransactionReadOnly { .. } | Self::TransactionOver { .. } | Self::QueryOutOfReach { .. } => {
                Code::Refused
            }
            Self::TransactionUnknown { .. } => Code::OutcomeUnknown,
            Self::Overloaded { .. } | Self::NotAdmitted { .. } => Code::Overloaded,
            Self::ShuttingDown => Code::ShuttingDown,
            Self::ReadOnly { .. } => Code::ReadOnly,
            Self::Standby { .. } => Code::Standby,
            Self::Control { code, .. } | Self::Cursor { code, .. } => *code,
            Self::Internal { .. } => Code::Internal,
        }
    }

    /// What to type or do next; empty if the message is enough.
    #[must_use]
    pub fn help(&self) -> String {
        let text = match self {
            Self::Name(error) => return error.help(),
            Self::KeyPath(error) => return error.help(),
            Self::Denied(denied) => return denied.help(),
            Self::Control { help, .. } | Self::Advised { help, .. } => help,
            Self::BulkUpdate { help, .. } => *help,
            // The message contains the rule, or is shown with the place of the error in the query.
            Self::Field { .. } | Self::Query { .. } | Self::UpdateInRead => "",
            Self::Malformed { error, .. } if error.is_no_document => {
                "provide XML, which begins with <, or JSON, which begins with { or [; to store other content, use put --binary, or ?binary=true in HTTP"
            }
            Self::Malformed { error, .. } if error.needs_other_files => {
                "declare the entity in the internal subset (between [ and ]> of the <!DOCTYPE), replace the \
                 reference with its text, or make the DTD the schema of the container"
            }
            Self::Malformed { error, .. } => {
                // Text and pictures can begin like XML or JSON.
                return format!(
                    "correct the document at line {}, column {}; to store other content than XML or JSON, use put \
                     --binary, or ?binary=true in HTTP",
                    error.line, error.column
                );
            }
            Self::TooLarge {
                what: "the document" | "the encoded document",
                max: phoenixmldb_types::limits::DOCUMENT_BYTES_MAX,
                ..
            } => "put it by itself and outside a transaction, as a stream: PutDocumentStream",
            Self::TooLarge { .. } | Self::TooManyDocuments { .. } => "split it into smaller parts",
            Self::ContainerNotFound { name } => {
                return format!("create it first: phoenixmldb-cluster container create {name}");
            }
            Self::ContainerDropped { .. } => "phoenixmldb-cluster container ls",
            Self::DocumentNotFound { container, .. } => return format!("phoenixmldb-cluster ls {container}"),
            Self::ShardKeyMissing { container, path, .. } => {
                return format!(
                    "add a value at {path}, or use a container without that shard key path: container info {container}"
                );
            }
            Self::ShardKeyNamespace { .. } => {
                "correct the document, or create a container whose shard key path names that namespace: with a prefix of the \
                 container, as Q{uri}name, or as *:name for any namespace"
            }
            Self::ShardKeyAmbiguous { path, .. } => {
                return format!("keep exactly one value at {path}: it determines the document's shard");
            }
            Self::ShardKeyComposite { path, .. } => {
                return format!("store one string, number or Boolean at {path}: it determines the document's shard");
            }
            Self::Unconfirmed { .. } => {
                "to confirm, repeat the request with --yes on the command line, confirm=true over HTTP, or the confirm \
                 option of a client"
            }
            Self::SchemaViolation { .. } => {
                "correct the document, or the update that produces it; container info names the schemas"
            }
            Self::UniqueViolation(_) => "nothing was stored; use another value, or change the other document first",
            Self::UnfitForIndex { container, .. } => {
                return format!("correct the document, or declare the index differently: index ls {container}");
            }
            Self::SchemaChanged => "send the request again; if this persists, set the schemas again with container set",
            Self::InvalidSchema { .. } => {
                "store a correct schema with all documents that it refers to, then set it again"
            }
            Self::BinaryDocument { .. } => "read it with dbxml:binary-doc() or unparsed-text()",
            Self::DocumentExists { .. } => {
                "to replace it, enable overwrite (omit --no-overwrite; in a query, pass map { 'overwrite': true() })"
            }
            Self::DocumentOfOtherKey { .. } => {
                "choose a name that is unique in the container; to replace the document, run the query with its key or without one"
            }
            Self::VersionConflict { .. } => "read the current version of the document, then retry",
            Self::OutcomeForgotten => "read the document to check whether the write was applied",
            Self::WriteIdReused => "use a new id or key for each write, and reuse one only to retry the same request",
            Self::Forming { .. } => "phoenixmldb-cluster status",
            Self::NoQuorum { silent, .. } => {
                let others = if silent.is_empty() { "another node".to_owned() } else { silent.join(" or ") };
                return format!("connect to {others}, or read with --consistency stale; phoenixmldb-cluster status");
            }
            Self::ShardUnavailable { shard, .. } | Self::WriteInDoubt { shard, .. } => {
                return format!("phoenixmldb-cluster shards {shard}");
            }
            Self::ReadInterrupted { shard, .. } => {
                return format!("retry the request; if it fails again, see: phoenixmldb-cluster shards {shard}");
            }
            Self::NoUsableReplica { shard, .. } => {
                return format!(
                    "for a recent timestamp, retry or use strong consistency; see: phoenixmldb-cluster shards {shard}"
                );
            }
            Self::ClockUnavailable { .. } => "read with --consistency stale; phoenixmldb-cluster status",
            Self::ShardSplit { .. } => "send the request again",
            Self::WrongEpoch { .. } | Self::Overloaded { .. } => "retry shortly",
            Self::NotAdmitted { retry_after_ms, .. } => {
                return format!("retry in {retry_after_ms} ms; to see the load: phoenixmldb-cluster queries --top");
            }
            Self::ReadOnly { .. } => "free up space on the disk, or enlarge it: phoenixmldb-cluster status",
            Self::Standby { primary, .. } => {
                return format!("connect to {primary}, or list both clusters");
            }
            Self::Deadline { .. } => "increase --timeout or the deadline of the call",
            Self::ShuttingDown => "begin the transaction on another node, or after this one has restarted",
            Self::DistortedTime { .. } => {
                "read at a version instead of a time of day; to list versions: phoenixmldb-cluster history CONTAINER NAME"
            }
            Self::TooOld { .. } => {
                "omit the timestamp, or use a later one; container set --history keeps versions longer"
            }
            Self::Cursor { code: Code::TimestampTooOld, .. } => {
                "start again: export or list the container, and watch it with --since and that timestamp; container set \
                 --history keeps changes longer"
            }
            Self::Cursor { .. } => {
                "pass a cursor exactly as this container's feed returned it, or start again: export or list the container, \
                 and watch it with --since and that timestamp"
            }
            Self::TooManyResults { .. } => "raise max_results (--max-results), or truncate the result (--truncate)",
            Self::QueryKilled { documents_changed: 0 } => {
                "contact the cluster operator before retrying: the query may have been slowing down other requests"
            }
            Self::QueryKilled { documents_changed } => {
                return format!(
                    "roll back the transaction, which has already modified documents ({documents_changed} so far)"
                );
            }
            Self::QueryNotFound { .. } => "phoenixmldb-cluster queries",
            Self::QueryOutOfReach { .. } => "check whether the query is still running: phoenixmldb-cluster queries",
            Self::QueryLimit { .. } => "reduce the amount of data that the query processes at once",
            Self::TransactionConflict { .. } | Self::TransactionAborted { .. } | Self::TransactionTimeout { .. } => {
                "retry the transaction"
            }
            Self::WriteConflict { expires: true, .. } => {
                let seconds = crate::limits::CONFLICT_REPLAYED_MS / 1_000;
                return format!(
                    "nothing was written; retry with a new Idempotency-Key, or with this one after {seconds} s"
                );
            }
            Self::WriteConflict { .. } => "nothing was written; retry the write, with a new write id if it had one",
            Self::TransactionUnknown { txn, .. } | Self::TransactionNotOpen { txn, .. } => {
                return format!("phoenixmldb-cluster txn show {txn}");
            }
            Self::TransactionAbsent { txn, .. } => return format!("phoenixmldb-cluster txn abort {txn}"),
            Self::TransactionNotFound { .. } | Self::TransactionOver { .. } => "phoenixmldb-cluster txn list",
            Self::TransactionElsewhere { node, .. } => return format!("send the request to {node}"),
            Self::TransactionReadOnly { .. } => "begin a read-write transaction",
            Self::TransactionTooLarge { .. } => {
                return format!("{USE_BATCHES}; or commit the changes made so far and continue in a new transaction");
            }
            Self::Internal { reason, .. } if reason.contains(phoenixmldb_types::ROCKSDB_CORRUPTION) => {
                "retry while the damaged replica is repaired; see: phoenixmldb-cluster status"
            }
            Self::Internal { .. } => "please report this bug and include the node's log",
        };
        text.to_owned()
    }
}
