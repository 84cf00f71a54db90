//! Lets a command clean up, and say what is left, when it is told to end.

use crate::error::CliError;
use crate::exit::Exit;
use std::sync::atomic::{AtomicBool, Ordering};
use tokio::signal::unix::{SignalKind, signal};

/// Ends a request to a bucket, which blocks the work and so cannot be dropped with it.
pub(super) static INTERRUPTED: AtomicBool = AtomicBool::new(false);

/// Runs the work. Ctrl-C, SIGTERM, or the end of its terminal drops the work, and returns an error that has yet to say
/// what to do next. Under `nohup`, the work outlives its terminal.
pub(crate) async fn unless_interrupted<T>(work: impl Future<Output = Result<T, CliError>>) -> Result<T, CliError> {
    let io = |error| CliError::io(&error);
    // A handler would undo what `nohup` has set up.
    let hangup = if is_hangup_ignored() { None } else { Some(signal(SignalKind::hangup()).map_err(io)?) };
    let hung_up = async move {
        match hangup {
            Some(mut hangup) => hangup.recv().await,
            None => std::future::pending().await,
        }
    };
    let mut interrupt = signal(SignalKind::interrupt()).map_err(io)?;
    let mut terminate = signal(SignalKind::terminate()).map_err(io)?;
    let mut signalled = tokio::spawn(async move {
        let why = tokio::select! {
            _ = interrupt.recv() => "the command was interrupted",
            _ = terminate.recv() => "the command was terminated",
            _ = hung_up => "the terminal was closed",
        };
        INTERRUPTED.store(true, Ordering::Relaxed);
        why
    });
    let why = tokio::select! {
        done = work => match done {
            Err(_) if INTERRUPTED.load(Ordering::Relaxed) => signalled.await,
            done => {
                signalled.abort();
                return done;
            }
        },
        why = &mut signalled => why,
    };
    Err(CliError::new(Exit::Interrupted, why.unwrap_or("the command was interrupted")))
}

/// Whether this process ignores SIGHUP. It reads `/proc`, because `sigaction` needs unsafe code.
fn is_hangup_ignored() -> bool {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let mask = status.lines().find_map(|line| line.strip_prefix("SigIgn:"));
    // SIGHUP is signal 1, the lowest bit.
    mask.and_then(|mask| u128::from_str_radix(mask.trim(), 16).ok()).is_some_and(|mask| mask & 1 != 0)
}
