//! Turns the error of one layer into the error that the next layer reports.
//!
//! ```text
//!  KvError ──► StateFault         the database is damaged or full: the replica stops
//!  any error ─► TransportError    this replica could not serve a request
//!  CoordinatorError ─► Status     what a client sees
//! ```

use phoenixmldb_coordinator::CoordinatorError;
use phoenixmldb_proto::{ErrorClass, PublicError, violations};
use phoenixmldb_protocol::error::Duplicate;
use phoenixmldb_protocol::transport::TransportError;
use phoenixmldb_protocol::uris::ACCESS_DENIED;
use phoenixmldb_raft::StateFault;
use phoenixmldb_runtime::limits::CANCELED_BYTES_MIN;
use phoenixmldb_store::KvError;
use phoenixmldb_types::NameError;
use phoenixmldb_xdm::error::Cause;
use phoenixmldb_xquery::context::DATABASE_NAMESPACE;
use tonic::Status;

/// A storage error that stops the replica; `what` says what the replica was doing.
pub(crate) fn storage_fault(what: &'static str) -> impl Fn(KvError) -> StateFault {
    move |error| StateFault::new(what, &error).with_corruption(matches!(error, KvError::Damaged { .. }))
}

/// An internal error of this replica, in the words of its cause.
pub(crate) fn failed(error: &dyn std::fmt::Display) -> TransportError {
    TransportError::Failed(error.to_string())
}

/// An error as the gRPC status that clients get.
pub(crate) fn status(error: CoordinatorError) -> Status {
    public_error(&error).into()
}

/// Rejects a request for documents of this size if they are large and the node is short of memory.
pub(crate) fn check_memory(bytes: u64) -> Result<(), Status> {
    if bytes >= CANCELED_BYTES_MIN && phoenixmldb_memory::ledger::is_short() {
        let what = "this node is short of memory, and serves only small documents at the moment".to_owned();
        return Err(status(CoordinatorError::Overloaded { what }));
    }
    Ok(())
}

/// The status that an error code made by `dbxml:http` stands for.
fn http_status(xquery_code: &str) -> Option<u16> {
    let digits = xquery_code.strip_prefix("Q{")?.strip_prefix(DATABASE_NAMESPACE)?.strip_prefix("}HTTP")?;
    digits.parse().ok().filter(|status| (400..600).contains(status))
}

/// An error with its public code, its advice, and the details that clients read by key. Every new error has to be
/// listed here.
#[deny(clippy::wildcard_enum_match_arm)]
pub(crate) fn public_error(error: &CoordinatorError) -> PublicError {
    let public = PublicError::new(error.code(), error.to_string()).help(error.help());
    match error {
        CoordinatorError::Malformed { error, .. } => public.with("line", error.line).with("column", error.column),
        CoordinatorError::Name(
            NameError::Index { .. } | NameError::IndexDefinition { .. } | NameError::IndexPrefix { .. },
        ) => public.with_class(ErrorClass::InvalidIndexDefinition),
        CoordinatorError::UpdateInRead => public.with("xquery_code", "XUST0001").with("needs", "update"),
        CoordinatorError::Query { code, message, place, module, cause } => {
            let mut public = public.with("xquery_code", code);
            // The standard prescribes the same codes as for a missing document. The text, unlike a cause, survives when a
            // query catches the error and raises it again, and released programs get the class in that case too.
            if message.contains(ACCESS_DENIED) {
                public = public.with_class(ErrorClass::ResourceAccessDenied);
            } else if code == "XPDY0002" && *cause == Some(Cause::AbsentContextItem) {
                public = public.with_class(ErrorClass::ContextItemAbsent);
            } else if code == "SENR0001" && *cause == Some(Cause::UnserializableMap) {
                public = public.with_class(ErrorClass::MapNotSerializable);
            }
            if let Some(module) = module {
                public = public.with("module", module);
            }
            let public = match http_status(code) {
                Some(status) => public.with("http_status", status),
                None => public,
            };
            match place {
                Some((line, column)) => public.with("line", line).with("column", column),
                None => public,
            }
        }
        CoordinatorError::Advised { error, help } => public_error(error).help(help.clone()),
        CoordinatorError::SchemaViolation { violations, .. } => {
            public.with_violations(&violations::to_wire(violations.clone()))
        }
        CoordinatorError::InvalidSchema { module, line, code, .. } => {
            let public = public.with("module", module).with("schema_code", code);
            match line {
                Some(line) => public.with("line", line),
                None => public,
            }
        }
        CoordinatorError::Unconfirmed { consequence } => {
            public.with_class(ErrorClass::ConfirmationRequired).with("consequence", consequence)
        }
        CoordinatorError::KeyPath(error) => public.with("position", error.at),
        CoordinatorError::ShardKeyMissing { container, document, path, .. }
        | CoordinatorError::ShardKeyNamespace { container, document, path, .. }
        | CoordinatorError::ShardKeyAmbiguous { container, document, path, .. }
        | CoordinatorError::ShardKeyComposite { container, document, path } => {
            public.with("container", container).with("document", document).with("path", path)
        }
        CoordinatorError::UniqueViolation(duplicate) => {
            let Duplicate { container, document, index, path, value, other } = &**duplicate;
            let public = public.with("container", container).with("document", document).with("index", index);
            let public = value.iter().fold(public.with("path", path), |public, value| public.with("value", value));
            other.iter().fold(public, |public, other| public.with("other_document", other))
        }
        CoordinatorError::VersionConflict { actual, .. } => public.with("actual_version", actual),
        CoordinatorError::NoQuorum { shard, answering, silent, since_ms, .. } => public
            .with("shard", shard)
            .with("since_ms", since_ms)
            .with("answering", answering.join(","))
            .with("silent", silent.join(",")),
        CoordinatorError::ShardUnavailable { shard, .. }
        | CoordinatorError::ReadInterrupted { shard, .. }
        | CoordinatorError::NoUsableReplica { shard, .. }
        | CoordinatorError::WriteInDoubt { shard, .. } => public.with("shard", shard),
        CoordinatorError::TransactionConflict { container, document, winner, version }
        | CoordinatorError::WriteConflict { container, document, winner, version, .. } => {
            let public = public.with("container", container).with("document", document).with("version", version);
            match winner {
                Some(winner) => public.with("winner", winner),
                None => public,
            }
        }
        CoordinatorError::TransactionElsewhere { node, address, .. } => {
            public.with("leader", node).with("leader_address", address)
        }
        CoordinatorError::TransactionUnknown { txn, .. }
        | CoordinatorError::TransactionAbsent { txn, .. }
        | CoordinatorError::TransactionNotOpen { txn, .. }
        | CoordinatorError::TransactionTimeout { txn, .. }
        | CoordinatorError::TransactionAborted { txn, .. } => public.with("transaction", txn),
        CoordinatorError::WrongEpoch { shard, epoch } => public.with("shard", shard).with("epoch", epoch),
        CoordinatorError::ShardSplit { shard, .. } => public.with("shard", shard),
        CoordinatorError::NotAdmitted { retry_after_ms, .. } => public.with("retry_after_ms", retry_after_ms),
        CoordinatorError::Standby { primary, is_changing } => {
            public.with("primary_address", primary).with("changing", is_changing)
        }
        CoordinatorError::Denied(denied) => public.with("needs", denied.grant()),
        // The message says everything.
        CoordinatorError::Name(_)
        | CoordinatorError::Field { .. }
        | CoordinatorError::TooLarge { .. }
        | CoordinatorError::TooManyDocuments { .. }
        | CoordinatorError::ContainerNotFound { .. }
        | CoordinatorError::ContainerDropped { .. }
        | CoordinatorError::DocumentNotFound { .. }
        | CoordinatorError::DocumentExists { .. }
        | CoordinatorError::DocumentOfOtherKey { .. }
        | CoordinatorError::BinaryDocument { .. }
        | CoordinatorError::OutcomeForgotten
        | CoordinatorError::WriteIdReused
        | CoordinatorError::SchemaChanged
        | CoordinatorError::UnfitForIndex { .. }
        | CoordinatorError::Forming { .. }
        | CoordinatorError::ClockUnavailable { .. }
        | CoordinatorError::Deadline { .. }
        | CoordinatorError::DistortedTime { .. }
        | CoordinatorError::TooOld { .. }
        | CoordinatorError::Cursor { .. }
        | CoordinatorError::TooManyResults { .. }
        | CoordinatorError::QueryLimit { .. }
        | CoordinatorError::BulkUpdate { .. }
        | CoordinatorError::QueryKilled { .. }
        | CoordinatorError::QueryNotFound { .. }
        | CoordinatorError::QueryOutOfReach { .. }
        | CoordinatorError::TransactionNotFound { .. }
        | CoordinatorError::TransactionOver { .. }
        | CoordinatorError::TransactionTooLarge { .. }
        | CoordinatorError::TransactionReadOnly { .. }
        | CoordinatorError::Overloaded { .. }
        | CoordinatorError::ShuttingDown
        | CoordinatorError::Control { .. }
        | CoordinatorError::ReadOnly { .. }
        | CoordinatorError::Internal { .. } => public,
    }
}
