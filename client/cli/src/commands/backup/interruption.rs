//! Lets a command clean up, and say what is left, when it is told to end.

use crate::error::CliError;
use crate::exit::Exit;
use tokio::signal::unix::{SignalKind, signal};

/// Runs the work. Ctrl-C, SIGTERM, or the end of its terminal drops the work, and returns an error that has yet to say
/// what to do next.
pub(crate) async fn unless_interrupted<T>(work: impl Future<Output = Result<T, CliError>>) -> Result<T, CliError> {
    let io = |error| CliError::io(&error);
    let mut interrupt = signal(SignalKind::interrupt()).map_err(io)?;
    let mut terminate = signal(SignalKind::terminate()).map_err(io)?;
    let mut hangup = signal(SignalKind::hangup()).map_err(io)?;
    tokio::select! {
        done = work => done,
        _ = interrupt.recv() => Err(CliError::new(Exit::Interrupted, "the command was interrupted")),
        _ = terminate.recv() => Err(CliError::new(Exit::Interrupted, "the command was terminated")),
        _ = hangup.recv() => Err(CliError::new(Exit::Interrupted, "the terminal was closed")),
    }
}
