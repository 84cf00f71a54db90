//! SIGTERM and SIGINT: the first signal asks the program to stop, the second one ends it at once.
//!
//! Both are registered once, before anything else starts. From then on a signal does not end the process by itself any
//! more, so that an unregistered one would be lost.
//!
//! SIGHUP never ends the process: operators send it to reload certificates, also to nodes that have none.

use signal_hook::consts::{SIGINT, SIGTERM};
use signal_hook::flag;
use std::io;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use tokio::signal::unix::{Signal, SignalKind, signal};

/// The exit code after a second signal: that of Ctrl-C in shells.
const SECOND: i32 = 130;

/// Ends the process at once, without destructors of static values: they would wait for a compaction of RocksDB, while
/// everything else goes on serving. For the disk this is the same as a crash, which it bears.
pub fn end(code: i32) -> ! {
    crate::log_queue::flush_all();
    signal_hook::low_level::exit(code)
}

pub struct Signals {
    term: Signal,
    int: Signal,
    came: bool,
}

impl Signals {
    /// Registers the signals. Has to be called within a runtime.
    pub fn listen() -> io::Result<Self> {
        // The listeners come first: a signal that only set the flag would neither end the process nor be seen.
        let term = signal(SignalKind::terminate())?;
        let int = signal(SignalKind::interrupt())?;
        let came = Arc::new(AtomicBool::new(false));
        for number in [SIGTERM, SIGINT] {
            // The order matters: the first signal finds the flag unset, and sets it. This happens in the signal
            // handler, because a second signal has to work even if the runtime hangs.
            flag::register_conditional_shutdown(number, SECOND, came.clone())?;
            flag::register(number, came.clone())?;
        }
        // Tokio's handler stays installed for the life of the process, also without a listener.
        drop(signal(SignalKind::hangup())?);
        Ok(Self { term, int, came: false })
    }

    /// Waits for the first signal. Cancel safe.
    pub async fn came(&mut self) {
        if !self.came {
            tokio::select! { _ = self.term.recv() => {}, _ = self.int.recv() => {} }
            self.came = true;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt;

    #[tokio::test]
    async fn sighup_does_not_end_the_process() {
        let mut signals = Signals::listen().unwrap();
        // The signal is delivered before `raise` returns.
        signal_hook::low_level::raise(signal_hook::consts::SIGHUP).unwrap();
        assert!(signals.came().now_or_never().is_none());
    }
}
