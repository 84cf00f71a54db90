//! Writes log lines from a thread of their own, so that a collector that stops reading costs lines and not availability.
//!
//! While the destination keeps up, a caller waits for its line, so that a crash does not lose the last ones.

use crate::limits::{LOG_FLUSH_MS_MAX, LOG_LINE_WAIT_MS_MAX, LOG_QUEUE_BYTES_MAX};
use parking_lot::{Condvar, Mutex, MutexGuard};
use std::collections::VecDeque;
use std::io::{self, Write};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

/// The queues that [`flush_all`] waits for.
static QUEUES: Mutex<Vec<LogQueue>> = Mutex::new(Vec::new());
static STANDARD_ERROR: OnceLock<LogQueue> = OnceLock::new();
static DROPPED: AtomicU64 = AtomicU64::new(0);

/// Each write is one entry, which is either passed on whole or dropped. Cheap to clone.
#[derive(Clone, Default)]
pub(crate) struct LogQueue(Arc<Shared>);

#[derive(Default)]
struct Shared {
    state: Mutex<State>,
    has_lines: Condvar,
    is_empty: Condvar,
}

#[derive(Default)]
struct State {
    lines: VecDeque<Vec<u8>>,
    /// Includes the line that is being written.
    bytes: usize,
    /// A caller has waited in vain. No other one waits until the queue is empty again.
    is_stalled: bool,
}

impl LogQueue {
    /// The thread lasts as long as the process.
    pub(crate) fn start(mut destination: impl Write + Send + 'static) -> io::Result<Self> {
        let queue = Self::default();
        let shared = queue.0.clone();
        std::thread::Builder::new().name("log".to_owned()).spawn(move || {
            // Raft's threads may be waiting for it.
            phoenixmldb_raft::raise_priority();
            let mut state = shared.state.lock();
            loop {
                while let Some(line) = state.lines.pop_front() {
                    // There is no other place to report a failure.
                    drop(MutexGuard::unlocked(&mut state, || destination.write_all(&line)));
                    state.bytes -= line.len();
                }
                state.is_stalled = false;
                shared.is_empty.notify_all();
                shared.has_lines.wait(&mut state);
            }
        })?;
        QUEUES.lock().push(queue.clone());
        Ok(queue)
    }

    fn wait_until_empty(&self, state: &mut MutexGuard<'_, State>, limit_ms: u64) {
        self.0.is_empty.wait_while_for(state, |state| state.bytes > 0, Duration::from_millis(limit_ms));
        state.is_stalled = state.bytes > 0;
    }
}

impl Write for LogQueue {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        let mut state = self.0.state.lock();
        if state.bytes >= LOG_QUEUE_BYTES_MAX {
            DROPPED.fetch_add(1, Ordering::Relaxed);
            return Ok(line.len());
        }
        state.bytes += line.len();
        state.lines.push_back(line.to_vec());
        self.0.has_lines.notify_one();
        if !state.is_stalled {
            self.wait_until_empty(&mut state, LOG_LINE_WAIT_MS_MAX);
        }
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.wait_until_empty(&mut self.0.state.lock(), LOG_FLUSH_MS_MAX);
        Ok(())
    }
}

/// Puts a queue in front of standard error. If no thread can be started for it, writes stay direct.
pub(crate) fn queue_standard_error() {
    if let Ok(queue) = LogQueue::start(io::stderr()) {
        STANDARD_ERROR.get_or_init(|| queue);
    }
}

pub(crate) fn standard_error() -> Box<dyn Write> {
    match STANDARD_ERROR.get() {
        Some(queue) => Box::new(queue.clone()),
        None => Box::new(io::stderr().lock()),
    }
}

/// Gives the last lines of a process a moment to be written.
pub(crate) fn flush_all() {
    let queues = QUEUES.lock().clone();
    queues.into_iter().for_each(|mut queue| drop(queue.flush()));
}

pub(crate) fn dropped_total() -> u64 {
    DROPPED.load(Ordering::Relaxed)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::{BufRead, BufReader};

    #[test]
    fn a_stalled_reader_costs_whole_lines_and_blocks_nobody() {
        let (reader, pipe) = io::pipe().unwrap();
        let mut queue = LogQueue::start(pipe).unwrap();
        let line = |number: usize| format!("{number:0999}");
        let written = 4 * LOG_QUEUE_BYTES_MAX / 1_000;
        (0..written).for_each(|number| queue.write_all(format!("{}\n", line(number)).as_bytes()).unwrap());
        let kept = written - dropped_total() as usize;
        assert!((written / 4..written).contains(&kept), "{kept}");
        let read = Vec::from_iter(BufReader::new(reader).lines().take(kept).map(Result::unwrap));
        assert!(read.is_sorted() && read.iter().all(|line| line.len() == 999));
    }
}
