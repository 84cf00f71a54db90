//! The error of every operation on a local cluster.

/// A local cluster could not be started, stopped or awaited.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[error("{why}")]
pub struct LocalError {
    pub why: String,
    /// What the user can do about it.
    pub next: &'static str,
    /// The cluster did not reach the expected state in time.
    pub is_timeout: bool,
}

impl LocalError {
    pub(crate) fn new(why: impl Into<String>, next: &'static str) -> Self {
        Self { why: why.into(), next, is_timeout: false }
    }

    pub(crate) fn io(error: impl std::fmt::Display) -> Self {
        Self::new(error.to_string(), "check the path, its permissions and the free space on its disk")
    }
}
