//! Client errors.

use crate::options::OptionsError;
use phoenixmldb_proto::{PublicError, call_outcome};
use phoenixmldb_types::Code;
use std::error::Error;
use std::sync::Arc;
use std::time::Duration;
use tonic::Status;

/// The error returned when a request fails after all attempts allowed by the retry policy.
///
/// [`ClientError::is_retryable`] reports whether the request may succeed later, and [`ClientError::leaves_open`]
/// whether a write may have been applied despite the error.
#[derive(Clone, Debug, thiserror::Error)]
pub enum ClientError {
    /// The client options are invalid. No request was sent.
    #[error("{0}")]
    Options(OptionsError),
    /// No node could be reached.
    #[error("no node reachable: {}", attempts(tried))]
    Unreachable {
        /// The address and failure reason of each attempt, in order.
        tried: Vec<(String, String)>,
    },
    /// [`crate::ClusterClientOptions::request_timeout`] elapsed, or no node responded.
    #[error("no response within {} ms{}", after.as_millis(), if tried.is_empty() { String::new() } else { format!(": {}", attempts(tried)) })]
    Timeout {
        /// How long the request waited.
        after: Duration,
        /// The attempts that failed before the timeout, as in [`ClientError::Unreachable`].
        tried: Vec<(String, String)>,
    },
    /// The request was rejected.
    #[error("{}", error.message)]
    Refused {
        /// The error code, message and suggested next step.
        error: Box<PublicError>,
        /// The node's address. Empty if the client rejected the request before sending it.
        node: String,
        /// The total number of attempts.
        attempts: usize,
    },
    /// An application error created with [`ClientError::custom`].
    #[error(transparent)]
    Custom(Arc<dyn Error + Send + Sync>),
}

/// The nodes in the order in which they were tried, each once, with its last reason.
fn attempts(tried: &[(String, String)]) -> String {
    let mut nodes: Vec<(&str, &str)> = Vec::new();
    for (node, why) in tried {
        match nodes.iter_mut().find(|(known, _)| known == node) {
            Some(known) => known.1 = why,
            None => nodes.push((node, why)),
        }
    }
    nodes.iter().map(|(node, why)| format!("{node} ({why})")).collect::<Vec<_>>().join(", ")
}

impl ClientError {
    /// Wraps a string or any error so that it can roll back a transaction. [`crate::Client::transaction`] returns it
    /// unchanged and does not retry.
    pub fn custom(reason: impl Into<Box<dyn Error + Send + Sync>>) -> Self {
        Self::Custom(Arc::from(reason.into()))
    }

    /// Returns the error code, or `None` if the request was not rejected.
    #[must_use]
    pub fn code(&self) -> Option<Code> {
        match self {
            Self::Refused { error, .. } => Some(error.code),
            Self::Options(_) | Self::Unreachable { .. } | Self::Timeout { .. } | Self::Custom(_) => None,
        }
    }

    /// Returns the kind of error within its code, if it has one.
    #[must_use]
    pub fn class(&self) -> Option<crate::ErrorClass> {
        match self {
            Self::Refused { error, .. } => error.class(),
            Self::Options(_) | Self::Unreachable { .. } | Self::Timeout { .. } | Self::Custom(_) => None,
        }
    }

    /// Returns whether a write may have been applied despite this error. If so, check the document before you retry.
    #[must_use]
    pub fn leaves_open(&self) -> bool {
        match self {
            Self::Refused { error, .. } => call_outcome::leaves_open(error.code),
            Self::Unreachable { .. } | Self::Timeout { .. } => true,
            Self::Options(_) | Self::Custom(_) => false,
        }
    }

    /// Returns whether the same request may succeed later. The client has already retried as often as its options
    /// allow.
    #[must_use]
    pub fn is_retryable(&self) -> bool {
        match self {
            Self::Refused { error, .. } => crate::retry::is_retryable(error),
            Self::Unreachable { .. } | Self::Timeout { .. } => true,
            Self::Options(_) | Self::Custom(_) => false,
        }
    }

    /// Returns how long to wait before you retry after `OVERLOADED`: the delay that the server asks for, plus jitter. It
    /// is zero for any other error.
    #[must_use]
    pub fn overload_delay(&self) -> Duration {
        match self {
            Self::Refused { error, .. } => crate::retry::overload_delay(error),
            Self::Options(_) | Self::Unreachable { .. } | Self::Timeout { .. } | Self::Custom(_) => Duration::ZERO,
        }
    }
}

/// The refusal of a write that may have been applied by one attempt, while no later attempt could tell.
pub(crate) fn unknown(tried: &[(String, String)]) -> PublicError {
    let message = format!("the outcome of the request is unknown: {}", attempts(tried));
    PublicError::new(Code::OutcomeUnknown, message).help("check whether the request was applied before you retry it")
}

/// The innermost cause of a broken connection: "Connection refused", and not "transport error".
pub(crate) fn root(status: &Status) -> String {
    let mut why = status.message().to_owned();
    let mut source = status.source();
    while let Some(error) = source {
        why = error.to_string();
        source = error.source();
    }
    why
}

/// Whether a status was made by this client because the connection failed, also in the middle of an answer. A status
/// that a server has sent has no source.
pub(crate) fn is_transport(status: &Status) -> bool {
    status.source().is_some()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_answer_that_breaks_off_counts_as_no_answer() {
        assert!(!is_transport(&Status::unavailable("the shard is looking for its leader")));
        let broken = std::io::Error::from(std::io::ErrorKind::ConnectionReset);
        assert!(is_transport(&Status::from_error(Box::new(broken))));
    }
}
