//! Turns openraft's errors into ours, so that its types stay in this crate.

use crate::error::GroupError;
use crate::type_config::C;
use openraft::error::{ClientWriteError, Fatal, RaftError};

pub(crate) fn stopped(fatal: &Fatal<C>) -> GroupError {
    GroupError::Stopped { reason: fatal.to_string() }
}

pub(crate) fn write_error(error: ClientWriteError<C>) -> GroupError {
    match error {
        ClientWriteError::ForwardToLeader(forward) => GroupError::NotLeader { leader: forward.leader_node },
        ClientWriteError::ChangeMembershipError(error) => GroupError::Refused { reason: error.to_string() },
        other => {
            tracing::debug!(error = %other, "proposal outcome unknown");
            GroupError::Ambiguous
        }
    }
}

pub(crate) fn raft_error<E: std::error::Error>(
    error: RaftError<C, E>,
    api: impl FnOnce(E) -> GroupError,
) -> GroupError {
    match error {
        RaftError::APIError(error) => api(error),
        RaftError::Fatal(fatal) => stopped(&fatal),
    }
}
