//! Errors as RFC 9457 problem documents, which HTTP clients get in place of a gRPC status.

use crate::PublicError;
use crate::status::VIOLATIONS_KEY;
use crate::violations::with_list;
use phoenixmldb_types::{Code, Retry};
use serde_json::{Value, json};
use tonic::Status;
use tonic::codegen::http::{HeaderValue, Response, StatusCode, header};

/// Longest `detail`, in bytes. A message can quote a client's input, which may have any length.
pub const DETAIL_BYTES_MAX: usize = 2_048;

/// An error and its HTTP status.
#[derive(Clone, Debug)]
pub struct Problem {
    /// Usually determined by the code. HTTP has finer distinctions for invalid requests, such as 405 and 415.
    pub status: StatusCode,
    /// The error as a gRPC client would get it.
    pub error: PublicError,
}

fn status_of(code: Code) -> StatusCode {
    match code {
        Code::InvalidArgument | Code::QueryStatic | Code::TlsRequired => StatusCode::BAD_REQUEST,
        Code::Unauthenticated => StatusCode::UNAUTHORIZED,
        Code::PermissionDenied => StatusCode::FORBIDDEN,
        Code::ContainerNotFound
        | Code::DocumentNotFound
        | Code::IndexNotFound
        | Code::NodeNotFound
        | Code::QueryNotFound
        | Code::TxnNotFound => StatusCode::NOT_FOUND,
        Code::Cancelled => StatusCode::REQUEST_TIMEOUT,
        Code::ContainerExists
        | Code::DocumentExists
        | Code::UniqueViolation
        | Code::IndexExists
        | Code::TxnConflict
        | Code::TxnAborted
        | Code::TxnTimeout
        | Code::Refused
        | Code::QueryKilled => StatusCode::CONFLICT,
        Code::TimestampTooOld => StatusCode::GONE,
        Code::VersionConflict => StatusCode::PRECONDITION_FAILED,
        Code::TooLarge => StatusCode::PAYLOAD_TOO_LARGE,
        Code::MalformedDocument
        | Code::ShardKeyMissing
        | Code::ShardKeyAmbiguous
        | Code::SchemaViolation
        | Code::QueryDynamic
        | Code::QueryLimit
        | Code::TooManyResults
        | Code::DocumentsRejected
        | Code::WriteIdReused => StatusCode::UNPROCESSABLE_ENTITY,
        Code::Overloaded => StatusCode::TOO_MANY_REQUESTS,
        Code::Unsupported => StatusCode::NOT_IMPLEMENTED,
        Code::NotLeader
        | Code::WrongEpoch
        | Code::NoQuorum
        | Code::ShardUnavailable
        | Code::ClockUnavailable
        | Code::ControlUnavailable
        | Code::Forming
        | Code::NotInitialised
        | Code::WrongCluster
        | Code::IdentityMismatch
        | Code::ReadOnly
        | Code::Standby
        | Code::ShuttingDown => StatusCode::SERVICE_UNAVAILABLE,
        Code::DeadlineExceeded | Code::OutcomeUnknown => StatusCode::GATEWAY_TIMEOUT,
        // `Code` is not exhaustive. A test checks that only `Code::Internal` ends up here.
        _ => StatusCode::INTERNAL_SERVER_ERROR,
    }
}

/// The advice of an error for an HTTP client, to which logging in with the command line is of no use.
#[must_use]
pub fn http_help(error: &PublicError) -> &str {
    if error.help.starts_with("phoenixmldb-cluster login") {
        "use HTTP Basic authentication (curl -u NAME; basic_auth in Prometheus), or send an API key in the header \
         \"Authorization: Bearer KEY\""
    } else {
        &error.help
    }
}

impl Problem {
    /// A problem with the usual status of its code.
    pub fn new(code: Code, message: impl Into<String>) -> Self {
        PublicError::new(code, message).into()
    }

    /// A problem with the code `INVALID_ARGUMENT`.
    pub fn invalid(message: impl Into<String>) -> Self {
        Self::new(Code::InvalidArgument, message)
    }

    /// Sets what the user can do next.
    #[must_use]
    pub fn help(self, help: impl Into<String>) -> Self {
        Self { error: self.error.help(help), ..self }
    }

    /// Adds a field to the metadata.
    #[must_use]
    pub fn with(self, key: &str, value: impl std::fmt::Display) -> Self {
        Self { error: self.error.with(key, value), ..self }
    }

    /// Replaces the usual status of the code.
    #[must_use]
    pub fn with_status(self, status: StatusCode) -> Self {
        Self { status, ..self }
    }

    /// The problem document.
    #[must_use]
    pub fn to_json(&self) -> Value {
        let PublicError { code, message, metadata, .. } = &self.error;
        let mut document = json!({
            "type": format!("urn:phoenixmldb:error:{}", code.name()),
            "title": self.status.canonical_reason().unwrap_or("Error"),
            "status": self.status.as_u16(),
            "code": code.name(),
            "detail": message[..message.floor_char_boundary(DETAIL_BYTES_MAX)],
        });
        if !self.error.help.is_empty() {
            document["help"] = json!(http_help(&self.error));
        }
        document["retry"] = json!(match self.error.retry() {
            Retry::Never => "never",
            Retry::After { .. } => "after",
            Retry::Elsewhere => "elsewhere",
            Retry::WholeTransaction => "transaction",
            Retry::AskOutcome => "ask",
        });
        if let Retry::After { ms } = self.error.retry() {
            document["retryAfterMs"] = json!(ms);
        }
        let mut metadata = metadata.clone();
        metadata.remove(VIOLATIONS_KEY);
        document["metadata"] = json!(metadata);
        with_list(document, "violations", &self.error.violations())
    }

    /// The response with the problem document, and the headers that its status calls for.
    #[must_use]
    pub fn into_response(self) -> Response<String> {
        let mut response = Response::new(format!("{}\n", self.to_json()));
        *response.status_mut() = self.status;
        let headers = response.headers_mut();
        headers.insert(header::CONTENT_TYPE, HeaderValue::from_static("application/problem+json"));
        headers.insert(header::X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
        if self.status == StatusCode::UNAUTHORIZED {
            headers.insert(header::WWW_AUTHENTICATE, challenge(&self.error));
        }
        match self.error.retry() {
            Retry::After { ms } => drop(headers.insert(header::RETRY_AFTER, ms.div_ceil(1_000).into())),
            Retry::Elsewhere => drop(headers.insert(header::RETRY_AFTER, 1.into())),
            Retry::Never | Retry::WholeTransaction | Retry::AskOutcome => {}
        }
        response
    }
}

impl From<PublicError> for Problem {
    fn from(error: PublicError) -> Self {
        Self { status: status_of(error.code), error }
    }
}

impl From<Status> for Problem {
    fn from(status: Status) -> Self {
        PublicError::from(&status).into()
    }
}

/// The value of `WWW-Authenticate`. A browser must not ask for a password because a token was refused (RFC 6750).
#[must_use]
pub fn challenge(error: &PublicError) -> HeaderValue {
    HeaderValue::from_static(match error.get("token") {
        Some(_) => "Bearer realm=\"phoenixmldb\", error=\"invalid_token\"",
        None => "Basic realm=\"phoenixmldb\"",
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_internal_error_has_status_500() {
        let internal = Code::ALL.iter().filter(|code| status_of(**code) == StatusCode::INTERNAL_SERVER_ERROR);
        assert_eq!(internal.collect::<Vec<_>>(), [&Code::Internal]);
    }

    #[test]
    fn a_retryable_problem_says_when_to_retry() {
        let problem = Problem::new(Code::Overloaded, "busy");
        assert_eq!(problem.to_json()["retryAfterMs"], 100);
        let response = problem.into_response();
        assert_eq!((response.status().as_u16(), &response.headers()[header::RETRY_AFTER]), (429, &1.into()));
        let later = Problem::new(Code::Overloaded, "busy").with("retry_after_ms", 2_001);
        assert_eq!(later.to_json()["retryAfterMs"], 2_001);
        assert_eq!(later.into_response().headers()[header::RETRY_AFTER], "3");
    }
}
