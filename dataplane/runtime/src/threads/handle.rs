//! Lets one thread wake another, and ask the kernel whether that one is blocked.

use std::path::Path;
use std::sync::Arc;
use std::thread::{self, Thread};

#[derive(Clone)]
pub(super) struct ThreadHandle {
    thread: Thread,
    /// `None` on a system without `/proc`.
    stat_file: Option<Arc<Path>>,
}

impl ThreadHandle {
    pub(super) fn current() -> Self {
        thread_local! {
            static CURRENT: ThreadHandle = ThreadHandle {
                thread: thread::current(),
                stat_file: std::fs::canonicalize("/proc/thread-self/stat").ok().map(Arc::from),
            };
        }
        CURRENT.with(Self::clone)
    }

    pub(super) fn unpark(&self) {
        self.thread.unpark();
    }

    /// Whether the thread runs or waits for a core. False if the system does not report it.
    pub(super) fn is_runnable(&self) -> bool {
        let stat = self.stat_file.as_ref().and_then(|file| std::fs::read_to_string(file).ok());
        // The state follows the name, which is in parentheses: proc_pid_stat(5).
        stat.is_some_and(|stat| stat.rsplit_once(") ").is_some_and(|(_, fields)| fields.starts_with('R')))
    }
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;

    #[test]
    fn a_thread_is_runnable_until_it_blocks() {
        let own = ThreadHandle::current();
        assert!(own.is_runnable());
        let sees_it_blocked = thread::spawn(move || (0..1_000_000).any(|_| !own.is_runnable()));
        assert!(sees_it_blocked.join().unwrap());
    }
}
