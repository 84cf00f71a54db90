//! How a task has failed, in a form that a node can send.

use crate::job::{Cause, JobError};
use phoenixmldb_client::{ClientError, Code, Retry};
use serde::{Deserialize, Serialize};

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum Kind {
    /// The node or a shard did not respond.
    Unavailable,
    /// The node could not use the directory or the bucket.
    Storage,
    Auth,
    Refused,
    /// The cluster no longer has the versions of the snapshot.
    Expired,
    #[serde(other)]
    Failed,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Failure {
    pub(crate) kind: Kind,
    pub(crate) why: String,
    pub(crate) next: String,
}

impl Failure {
    /// Whether another attempt may succeed.
    pub(crate) const fn is_transient(&self) -> bool {
        matches!(self.kind, Kind::Unavailable | Kind::Storage)
    }
}

fn kind_of(error: &ClientError) -> Kind {
    match error.code() {
        Some(Code::Unauthenticated | Code::PermissionDenied) => Kind::Auth,
        Some(Code::Refused) => Kind::Refused,
        Some(Code::TimestampTooOld) => Kind::Expired,
        Some(code) if code.retry() == Retry::Never && code != Code::DeadlineExceeded => Kind::Failed,
        Some(_) | None => Kind::Unavailable,
    }
}

impl From<JobError> for Failure {
    fn from(JobError { cause, why, mut next, .. }: JobError) -> Self {
        let kind = match cause {
            Cause::Client(error) => {
                if let ClientError::Refused { error, .. } = &*error
                    && next.is_empty()
                {
                    next.clone_from(&error.help);
                }
                kind_of(&error)
            }
            Cause::Unhealthy | Cause::Timeout => Kind::Unavailable,
            Cause::Storage => Kind::Storage,
            Cause::Auth => Kind::Auth,
            Cause::Refused => Kind::Refused,
            Cause::Archive(_) | Cause::Invalid | Cause::Failed => Kind::Failed,
        };
        Self { kind, why, next }
    }
}

impl From<Failure> for JobError {
    fn from(Failure { kind, why, next }: Failure) -> Self {
        let (cause, next) = match kind {
            Kind::Unavailable if next.is_empty() => (Cause::Unhealthy, "phoenixmldb-cluster status".to_owned()),
            Kind::Unavailable => (Cause::Unhealthy, next),
            Kind::Storage => (Cause::Storage, next),
            Kind::Refused => (Cause::Refused, next),
            Kind::Auth => (Cause::Auth, next),
            Kind::Expired => {
                (Cause::Failed, "take a backup of a later time; a full disk also releases a pinned snapshot".to_owned())
            }
            Kind::Failed => (Cause::Failed, next),
        };
        Self::new(cause, why).next(next)
    }
}
