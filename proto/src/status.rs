//! Errors that clients see, and how they are sent as a gRPC status. This is the only place that turns one into the
//! other.
//!
//! | of an error | for | on the wire |
//! |---|---|---|
//! | `message`: what happened | people | message of the status |
//! | [`Code`]: what kind of error | programs | canonical gRPC code, and `reason` of `google.rpc.ErrorInfo` |
//! | `metadata`: the values in the message | programs | `metadata` of `google.rpc.ErrorInfo` |
//! | `help`: what to do next | people | `help` in that metadata |
//! | when to try again | programs | `google.rpc.RetryInfo`, from the code or from `retry_after_ms` in the metadata |
//!
//! A status is sent in headers. If they are too long, the client closes the connection, and all calls on it fail. Users
//! can make an error as long as they like, for example with `fn:error` in a query, so long texts are cut here.

use phoenixmldb_types::{Code, Retry};
use std::collections::{BTreeMap, HashMap};
use std::error::Error as _;
use std::fmt;
use std::time::Duration;
use tonic::{Code as Grpc, Status};
use tonic_types::{ErrorDetails, StatusExt};

/// `google.rpc.ErrorInfo.domain` of all our errors.
pub const DOMAIN: &str = "phoenixmldb";
const HELP_KEY: &str = "help";
const CLASS_KEY: &str = "error_class";
const RETRY_AFTER_KEY: &str = "retry_after_ms";
pub(crate) const VIOLATIONS_KEY: &str = "violations";

/// Longest message, in bytes. It is sent twice, and one of the two is percent-encoded, which can make three bytes of
/// one. Together with the details, the headers stay below 8 KiB, which every gRPC library accepts.
const MESSAGE_BYTES_MAX: usize = 1_024;

/// Longest value of a field, in bytes: the longest document name fits.
const FIELD_BYTES_MAX: usize = 1_024;

/// Largest size of all fields together, in bytes. They are sent as base64, which makes four bytes of three.
const FIELDS_BYTES_MAX: usize = 2_048;

/// Longest list of schema violations, in bytes. To make room, the rest of such an error gets a third of its limits.
pub(crate) const VIOLATIONS_BYTES_MAX: usize = 3_700;

/// Longest delay that an error can ask for, in milliseconds. Change feeds have no deadline, and must not stall on a wrong one.
const RETRY_AFTER_MS_MAX: u64 = 60_000;

/// The end of a text that was cut.
const CUT: &str = "… (cut)";

/// A kind of error within a [`Code`]. A code of its own would break the programs that match the released one.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum ErrorClass {
    /// Within `INVALID_ARGUMENT`: an index definition cannot be parsed.
    InvalidIndexDefinition,
    /// Within `QUERY_DYNAMIC`: a query has tried to access a file or URL outside the database.
    ResourceAccessDenied,
    /// Within `QUERY_DYNAMIC`: an expression needs the context item, and there is none.
    ContextItemAbsent,
    /// Within `QUERY_DYNAMIC`: the output method cannot serialize a map.
    MapNotSerializable,
    /// Within `REFUSED`: a setting would delete existing data. The field `consequence` says which.
    ConfirmationRequired,
}

impl ErrorClass {
    const ALL: [Self; 5] = [
        Self::InvalidIndexDefinition,
        Self::ResourceAccessDenied,
        Self::ContextItemAbsent,
        Self::MapNotSerializable,
        Self::ConfirmationRequired,
    ];

    /// The value of `error_class` in the metadata. It never changes.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::InvalidIndexDefinition => "INVALID_INDEX_DEFINITION",
            Self::ResourceAccessDenied => "RESOURCE_ACCESS_DENIED",
            Self::ContextItemAbsent => "CONTEXT_ITEM_ABSENT",
            Self::MapNotSerializable => "MAP_NOT_SERIALIZABLE",
            Self::ConfirmationRequired => "CONFIRMATION_REQUIRED",
        }
    }
}

/// An error as a client sees it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct PublicError {
    /// The kind of error. [`Code::retry`] says what the caller may do.
    pub code: Code,
    /// What happened, with the names and values that matter.
    pub message: String,
    /// What the user can do next; empty if the message says it all.
    pub help: String,
    /// The values in the message, for programs: `leader`, `epoch`, `shard`, `xquery_code`, `line`, `column` and others.
    pub metadata: BTreeMap<String, String>,
}

impl PublicError {
    /// An error without help and metadata.
    pub fn new(code: Code, message: impl Into<String>) -> Self {
        Self { code, message: message.into(), help: String::new(), metadata: BTreeMap::new() }
    }

    /// Sets what the user can do next.
    #[must_use]
    pub fn help(mut self, help: impl Into<String>) -> Self {
        self.help = help.into();
        self
    }

    /// Adds a field to the metadata.
    #[must_use]
    pub fn with(mut self, key: &str, value: impl fmt::Display) -> Self {
        self.metadata.insert(key.to_owned(), value.to_string());
        self
    }

    /// Sets the class.
    #[must_use]
    pub fn with_class(self, class: ErrorClass) -> Self {
        self.with(CLASS_KEY, class.name())
    }

    /// The class, if the error has one that this release knows.
    #[must_use]
    pub fn class(&self) -> Option<ErrorClass> {
        ErrorClass::ALL.into_iter().find(|class| self.get(CLASS_KEY) == Some(class.name()))
    }

    /// What the caller may do: [`Code::retry`], with the error's own delay if its metadata has `retry_after_ms`.
    #[must_use]
    pub fn retry(&self) -> Retry {
        match (self.code.retry(), self.get(RETRY_AFTER_KEY).and_then(|ms| ms.parse::<u64>().ok())) {
            (Retry::After { .. }, Some(ms)) => Retry::After { ms: ms.min(RETRY_AFTER_MS_MAX) },
            (advice, _) => advice,
        }
    }

    /// A field of the metadata.
    #[must_use]
    pub fn get(&self, key: &str) -> Option<&str> {
        self.metadata.get(key).map(String::as_str)
    }
}

impl fmt::Display for PublicError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.code.name(), self.message)
    }
}

impl std::error::Error for PublicError {}

/// The canonical gRPC code for each of our codes.
const fn grpc(code: Code) -> Grpc {
    match code {
        Code::InvalidArgument
        | Code::MalformedDocument
        | Code::ShardKeyMissing
        | Code::ShardKeyAmbiguous
        | Code::WriteIdReused
        | Code::DocumentsRejected
        | Code::SchemaViolation
        | Code::QueryStatic => Grpc::InvalidArgument,
        Code::ContainerNotFound
        | Code::DocumentNotFound
        | Code::TxnNotFound
        | Code::NodeNotFound
        | Code::IndexNotFound
        | Code::QueryNotFound => Grpc::NotFound,
        Code::ContainerExists | Code::IndexExists | Code::DocumentExists | Code::UniqueViolation => Grpc::AlreadyExists,
        Code::VersionConflict
        | Code::QueryDynamic
        | Code::NotInitialised
        | Code::WrongCluster
        | Code::Refused
        | Code::TlsRequired => Grpc::FailedPrecondition,
        Code::QueryLimit | Code::TooLarge | Code::TooManyResults | Code::Overloaded => Grpc::ResourceExhausted,
        Code::DeadlineExceeded | Code::TxnTimeout => Grpc::DeadlineExceeded,
        Code::TimestampTooOld => Grpc::OutOfRange,
        Code::Cancelled | Code::QueryKilled => Grpc::Cancelled,
        Code::Unsupported => Grpc::Unimplemented,
        Code::NotLeader
        | Code::WrongEpoch
        | Code::NoQuorum
        | Code::ShardUnavailable
        | Code::ClockUnavailable
        | Code::ControlUnavailable
        | Code::Forming
        | Code::ReadOnly
        | Code::ShuttingDown => Grpc::Unavailable,
        Code::TxnConflict | Code::TxnAborted => Grpc::Aborted,
        Code::OutcomeUnknown => Grpc::Unknown,
        Code::IdentityMismatch | Code::Standby => Grpc::FailedPrecondition,
        Code::Unauthenticated => Grpc::Unauthenticated,
        Code::PermissionDenied => Grpc::PermissionDenied,
        // `Code::Internal`. `Code` may get more variants, so the compiler does not accept a complete list.
        _ => Grpc::Internal,
    }
}

/// Shortens a text that is too long, and marks it as cut.
fn cut(mut text: String, bytes_max: usize) -> String {
    if text.len() > bytes_max {
        text.truncate(text.floor_char_boundary(bytes_max.saturating_sub(CUT.len())));
        text.push_str(CUT);
    }
    text
}

/// Cuts fields until they fit together. Long values are cut first, because programs need the short ones unchanged.
fn cut_fields(fields: BTreeMap<String, String>, mut left: usize) -> HashMap<String, String> {
    let mut fields: Vec<(String, String)> = fields.into_iter().collect();
    fields.sort_by_key(|(_, value)| value.len());
    let mut kept = HashMap::new();
    for (key, value) in fields {
        let value = cut(value, FIELD_BYTES_MAX.min(left.saturating_sub(key.len())));
        left = left.saturating_sub(key.len() + value.len());
        kept.insert(key, value);
    }
    kept
}

impl From<PublicError> for Status {
    fn from(mut error: PublicError) -> Self {
        let retry = error.retry();
        if !error.help.is_empty() {
            error.metadata.insert(HELP_KEY.to_owned(), error.help);
        }
        let violations = error.metadata.remove_entry(VIOLATIONS_KEY);
        let divisor = if violations.is_some() { 3 } else { 1 };
        let message = cut(error.message, MESSAGE_BYTES_MAX / divisor);
        let mut metadata = cut_fields(error.metadata, FIELDS_BYTES_MAX / divisor);
        metadata.extend(violations.map(|(key, list)| (key, cut(list, VIOLATIONS_BYTES_MAX))));
        let mut details = ErrorDetails::with_error_info(error.code.name(), DOMAIN, metadata);
        if let Retry::After { ms } = retry {
            details.set_retry_info(Some(Duration::from_millis(ms)));
        }
        Status::with_error_details(grpc(error.code), message, details)
    }
}

/// The most precise message of a status. If there was no connection, the status itself only says `transport error`; its
/// innermost cause says why, such as `Connection refused`.
fn message_of(status: &Status) -> String {
    let mut text = status.message().to_owned();
    let mut cause = status.source();
    while let Some(error) = cause {
        text = error.to_string();
        cause = error.source();
    }
    text
}

impl From<&Status> for PublicError {
    /// Reads an error back. A status that is not from a node, but from a proxy or the connection, gets the most similar
    /// code.
    fn from(status: &Status) -> Self {
        let info = status.get_details_error_info().filter(|info| info.domain == DOMAIN);
        let known = info.as_ref().and_then(|info| Code::from_name(&info.reason));
        let mut metadata: BTreeMap<String, String> =
            info.map(|info| info.metadata.into_iter().collect()).unwrap_or_default();
        let help = metadata.remove(HELP_KEY).unwrap_or_default();
        let code = known.unwrap_or(match status.code() {
            Grpc::Unavailable => Code::ShardUnavailable,
            Grpc::DeadlineExceeded => Code::DeadlineExceeded,
            Grpc::Cancelled => Code::Cancelled,
            Grpc::ResourceExhausted => Code::Overloaded,
            Grpc::Unimplemented => Code::Unsupported,
            Grpc::InvalidArgument => Code::InvalidArgument,
            Grpc::Unauthenticated => Code::Unauthenticated,
            Grpc::PermissionDenied => Code::PermissionDenied,
            _ => Code::Internal,
        });
        Self { code, message: message_of(status), help, metadata }
    }
}

impl From<Status> for PublicError {
    fn from(status: Status) -> Self {
        Self::from(&status)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_error_is_read_back_from_its_status() {
        for code in Code::ALL {
            let error = PublicError::new(*code, "what happened").help("type this").with("leader", "node2");
            let status = Status::from(error.clone());
            assert_eq!(PublicError::from(&status), error);
            assert_ne!(status.code(), Grpc::Ok);
            if let Retry::After { ms } = code.retry() {
                let info = status.get_details_retry_info().expect("advice travels");
                assert_eq!(info.retry_delay, Some(Duration::from_millis(ms)));
            }
        }
    }

    #[test]
    fn an_error_can_carry_its_own_retry_delay() {
        for (code, given, expected_ms) in [
            (Code::Overloaded, "2500", Some(2_500)),
            (Code::Overloaded, "18446744073709551615", Some(RETRY_AFTER_MS_MAX)),
            (Code::Overloaded, "-1", Some(100)),
            (Code::Overloaded, "soon", Some(100)),
            (Code::QueryLimit, "2500", None),
        ] {
            let error = PublicError::new(code, "busy").with(RETRY_AFTER_KEY, given);
            let status = Status::from(error.clone());
            let delay = status.get_details_retry_info().and_then(|info| info.retry_delay);
            assert_eq!(delay, expected_ms.map(Duration::from_millis), "{given}");
            assert_eq!(PublicError::from(&status).retry(), error.retry());
        }
    }

    #[test]
    fn headers_are_never_too_long_for_clients() {
        // Characters that take the most bytes when they are encoded.
        for long in ["<".repeat(100_000), "ä".repeat(50_000), "€".repeat(1_000_000), "\u{1}".repeat(5_000)] {
            let error = PublicError::new(Code::QueryDynamic, long.clone()).help(long.clone());
            let error = error.with("xquery_code", "FOER0000").with("name", &long).with("other", &long);
            let status = Status::from(error);
            let headers = status.clone().into_http::<()>().into_parts().0.headers;
            // HTTP/2 counts 32 more bytes for each header.
            let bytes: usize = headers.iter().map(|(name, value)| name.as_str().len() + value.len() + 32).sum();
            assert!(bytes < 8 << 10, "{bytes} bytes");
            let arrived = PublicError::from(&status);
            assert_eq!((arrived.code, arrived.get("xquery_code")), (Code::QueryDynamic, Some("FOER0000")));
            let text = arrived.message.strip_suffix(CUT).unwrap();
            assert!(long.starts_with(text) && text.len() > 1_000, "{}", text.len());
        }
    }

    #[test]
    fn a_foreign_status_gets_the_most_similar_code() {
        assert_eq!(PublicError::from(Status::unavailable("gone")).code, Code::ShardUnavailable);
        assert_eq!(PublicError::from(Status::data_loss("?")).code, Code::Internal);
    }

    #[derive(Debug)]
    struct Transport(std::io::Error);

    impl fmt::Display for Transport {
        fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str("transport error")
        }
    }

    impl std::error::Error for Transport {
        fn source(&self) -> Option<&(dyn std::error::Error + 'static)> {
            Some(&self.0)
        }
    }

    #[test]
    fn a_failed_connection_is_reported_with_its_cause() {
        let refused = std::io::Error::new(std::io::ErrorKind::ConnectionRefused, "nobody listens");
        let status = Status::from_error(Box::new(Transport(refused)));
        assert_eq!(PublicError::from(&status).message, "nobody listens");
    }
}
