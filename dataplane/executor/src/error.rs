//! The errors of a fragment, as the coordinator receives them.

use phoenixmldb_protocol::transport::TransportError;
use phoenixmldb_xdm::Limit;

pub(crate) type Result<T> = std::result::Result<T, TransportError>;

/// An internal error of this replica.
pub(crate) fn failed(error: impl std::fmt::Display) -> TransportError {
    TransportError::Failed(error.to_string())
}

/// The error of a fragment whose deadline has passed or whose reader is gone. The latter never sees it.
pub(crate) fn canceled() -> TransportError {
    TransportError::Unreachable("the deadline was exceeded".to_owned())
}

/// Whether a fragment has failed for lack of memory, now or in any case.
pub(crate) fn lacks_memory(error: &TransportError) -> bool {
    matches!(error, TransportError::Overloaded(_))
        || matches!(error, TransportError::Query { code, .. } if code == Limit::Memory.code())
}

#[allow(clippy::boxed_local, reason = "the engine boxes its errors")]
pub(crate) fn query_error(error: Box<phoenixmldb_xdm::Error>) -> TransportError {
    if Limit::of(&error) == Some(Limit::NodeMemory) {
        return TransportError::Overloaded(error.message);
    }
    let code = if error.code.uri == phoenixmldb_xdm::error::ERROR_NAMESPACE {
        error.code.local.to_string()
    } else {
        format!("Q{{{}}}{}", error.code.uri, error.code.local)
    };
    TransportError::Query {
        code,
        offset: error.span.map(|(start, _)| start),
        message: error.message,
        cause: error.cause,
    }
}
