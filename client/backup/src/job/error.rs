//! Why a job has failed, and what the user can do about it.

use crate::BackupError;
use phoenixmldb_bucket::BucketError;
use phoenixmldb_client::{ClientError, PublicError};

/// The advice for a full disk. It also identifies that failure in the outcome of a node's task.
pub(crate) const NO_SPACE: &str = "free some space on its disk, or choose another location";

/// The failure of a backup, restore, import or export.
#[derive(Debug, thiserror::Error)]
#[error("{why}")]
pub struct JobError {
    /// What callers should match on, instead of the text.
    pub cause: Cause,
    /// Whether part of the work has taken effect.
    pub is_partial: bool,
    /// The explanation for the user.
    pub why: String,
    /// What to do next; empty if the job has no advice beyond that of the cause.
    pub next: String,
}

/// The class of a [`JobError`].
#[derive(Debug)]
pub enum Cause {
    /// A call to the cluster has failed.
    Client(Box<ClientError>),
    /// An archive is damaged, incomplete or cannot be decrypted.
    Archive(Box<BackupError>),
    /// A file, a directory or a bucket cannot be used.
    Storage,
    /// The options are malformed or contradict each other.
    Invalid,
    /// The user lacks a permission.
    Auth,
    /// The cluster has to recover first.
    Unhealthy,
    /// The cluster made no progress in time.
    Timeout,
    /// A safety check stopped the job before it changed anything.
    Refused,
    /// Any other failure, such as a missing container.
    Failed,
}

impl JobError {
    /// Creates an error without advice.
    pub fn new(cause: Cause, why: impl Into<String>) -> Self {
        Self { cause, is_partial: false, why: why.into(), next: String::new() }
    }

    /// Creates an error for unusable options.
    pub fn invalid(why: impl Into<String>) -> Self {
        Self::new(Cause::Invalid, why)
    }

    pub(crate) fn partial(why: impl Into<String>) -> Self {
        Self { is_partial: true, ..Self::new(Cause::Failed, why) }
    }

    /// Converts an I/O error, keeping the advice of a bucket that has caused it.
    pub fn io(error: &std::io::Error) -> Self {
        if let Some(error) = BucketError::behind(error) {
            return error.clone().into();
        }
        let is_full = matches!(error.kind(), std::io::ErrorKind::StorageFull | std::io::ErrorKind::QuotaExceeded);
        let next = if is_full { NO_SPACE } else { "check the path, its permissions and the free space on its disk" };
        Self::new(Cause::Storage, error.to_string()).next(next)
    }

    /// Replaces the advice on what to do next.
    #[must_use]
    pub fn next(self, next: impl Into<String>) -> Self {
        Self { next: next.into(), ..self }
    }
}

impl From<BucketError> for JobError {
    fn from(error: BucketError) -> Self {
        Self::new(Cause::Storage, error.why).next(error.next)
    }
}

impl From<BackupError> for JobError {
    fn from(error: BackupError) -> Self {
        if let BackupError::Io(error) = &error {
            return Self::io(error);
        }
        let why = error.to_string();
        let next = error.help();
        Self::new(Cause::Archive(Box::new(error)), why).next(next)
    }
}

impl From<ClientError> for JobError {
    fn from(error: ClientError) -> Self {
        let why = reason(&error);
        Self::new(Cause::Client(Box::new(error)), why)
    }
}

/// The message of a failed call, with its XQuery error code and all schema violations.
pub fn reason(error: &ClientError) -> String {
    let why = error.to_string();
    let ClientError::Refused { error, .. } = error else { return why };
    let named = error.get("xquery_code").map(|code| format!("{code}: {why}")).unwrap_or(why);
    named + &further_places(error, "\n        ")
}

/// The places of a schema violation that its message does not name, each after `separator`.
pub fn further_places(error: &PublicError, separator: &str) -> String {
    error.violations().iter().skip(1).map(|place| format!("{separator}{place}")).collect()
}
