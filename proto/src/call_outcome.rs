//! Whether a failed call may have been carried out. Clients and nodes use the same rule, because both have to know
//! whether they may send a call again.

use crate::PublicError;
use phoenixmldb_types::Code;
use std::error::Error as _;
use tonic::Status;
use tonic_types::StatusExt;

/// True when a call that failed with this code may have been carried out, or may still be: an answer was lost on the
/// way.
#[must_use]
pub const fn leaves_open(code: Code) -> bool {
    matches!(
        code,
        Code::ShardUnavailable
            | Code::ControlUnavailable
            | Code::DeadlineExceeded
            | Code::Cancelled
            | Code::OutcomeUnknown
            | Code::Internal
    )
}

/// True when a call that ended with this status may have been carried out. It was not if there was no connection, or if
/// a node has answered with a reason that excludes it.
#[must_use]
pub fn may_have_happened(status: &Status) -> bool {
    // A node has answered if the status has one of our codes. All others come from the connection, except for unknown
    // methods.
    match status.get_details_error_info() {
        Some(_) => leaves_open(PublicError::from(status).code),
        None => status.code() != tonic::Code::Unimplemented && !never_sent(status),
    }
}

/// True when the call was never sent, because there was no connection.
#[must_use]
pub fn never_sent(status: &Status) -> bool {
    let mut source = status.source();
    while let Some(error) = source {
        // With a custom connector, tonic applies the connect timeout outside of what it reports as `ConnectError`. Nothing
        // else in a channel wraps an elapsed timer in an I/O error.
        let cause = error.downcast_ref::<std::io::Error>().and_then(std::io::Error::get_ref);
        let is_connect_timeout = cause.is_some_and(|cause| cause.is::<tokio::time::error::Elapsed>());
        if is_connect_timeout || error.is::<tonic::ConnectError>() {
            return true;
        }
        source = error.source();
    }
    false
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_refused_or_unsent_call_has_not_happened() {
        let refused = |code| Status::from(PublicError::new(code, ""));
        for code in [Code::NotLeader, Code::NoQuorum, Code::Forming, Code::ContainerExists] {
            assert!(!may_have_happened(&refused(code)), "{code:?}");
        }
        assert!(may_have_happened(&refused(Code::ShardUnavailable)));
        assert!(!may_have_happened(&Status::unimplemented("")));
        let broken = std::io::Error::from(std::io::ErrorKind::ConnectionReset);
        assert!(may_have_happened(&Status::from_error(Box::new(broken))));
        let refused = std::io::Error::from(std::io::ErrorKind::ConnectionRefused);
        assert!(!may_have_happened(&Status::from_error(Box::new(tonic::ConnectError(Box::new(refused))))));
    }
}
