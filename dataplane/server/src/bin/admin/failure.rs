//! Why a command failed, what to do next, and its exit status.

use phoenixmldb_process::StartError;
use std::io::{ErrorKind, Write};

/// The numbers mean what they do for `phoenixmldb-cluster`.
#[derive(Clone, Copy)]
pub(crate) enum Exit {
    Failed = 1,
    Damaged = 5,
    Refused = 8,
    Partial = 9,
    Interrupted = 130,
}

pub(crate) struct Failure {
    pub(crate) exit: Exit,
    pub(crate) why: String,
    pub(crate) next: String,
}

impl Failure {
    pub(crate) fn new(exit: Exit, why: impl Into<String>, next: impl Into<String>) -> Self {
        Self { exit, why: why.into(), next: next.into() }
    }

    pub(crate) fn io(error: std::io::Error) -> Self {
        Self::new(Exit::Failed, error.to_string(), "check the path, its permissions and the free space on its disk")
    }

    /// The data directory cannot be locked.
    pub(crate) fn locking(error: StartError) -> Self {
        match &error {
            StartError::InUse { pid, .. } => {
                Self::new(Exit::Refused, error.to_string(), format!("stop process {pid}, and run the command again"))
            }
            _ => Self::new(Exit::Failed, error.to_string(), error.help()),
        }
    }
}

/// Prints a result. A reader that has closed its end of the pipe does not change the exit status.
pub(crate) fn print(bytes: &[u8]) -> Result<(), Failure> {
    match std::io::stdout().lock().write_all(bytes) {
        Err(error) if error.kind() != ErrorKind::BrokenPipe => Err(Failure::io(error)),
        Ok(()) | Err(_) => Ok(()),
    }
}
