//! Why a drill cannot begin, or a part of it has failed.

use phoenixmldb_client::ClientError;
use std::path::PathBuf;

#[derive(Debug, thiserror::Error)]
pub enum DrillError {
    #[error("{0}")]
    Client(#[from] ClientError),
    /// A folder is not that of a node within reach.
    #[error("{}: {why}", folder.display())]
    Folder { folder: PathBuf, why: String },
    #[error("the process of {0} is not accessible")]
    OutOfReach(String),
    /// Something on this machine does not work.
    #[error("{what}: {error}")]
    Io { what: String, error: std::io::Error },
    /// A program that the drill has started has failed.
    #[error("{line}: {why}")]
    Program { line: String, why: String },
    /// Another drill runs on the cluster.
    #[error("{0}")]
    Busy(String),
    /// The restored container is not equal to its original.
    #[error("the restored container differs: {0}")]
    Differs(String),
    /// The cluster has broken a guarantee that the drill checks.
    #[error("{0}")]
    Violation(String),
}

impl DrillError {
    pub(crate) fn io(what: impl Into<String>) -> impl FnOnce(std::io::Error) -> Self {
        let what = what.into();
        |error| Self::Io { what, error }
    }

    pub(crate) fn folder(folder: impl Into<PathBuf>, why: impl Into<String>) -> Self {
        Self::Folder { folder: folder.into(), why: why.into() }
    }
}
