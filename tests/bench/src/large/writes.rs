//! Rewrites orders at a steady rate while queries run.

use super::database::Writer;
use crate::applications_data::draw;
use anyhow::{Context, Result, anyhow};
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::time::Duration;
use tokio::time::Instant;

pub(super) const WRITES_PER_S: u32 = 500;

/// Runs `work` while `writer` rewrites random orders among the first `documents`. Returns its result and the achieved
/// writes per second, which fall short if the server cannot keep up.
pub(super) fn during<T>(mut writer: Writer<'_>, documents: u32, work: impl FnOnce() -> Result<T>) -> Result<(T, f64)> {
    std::thread::scope(|scope| {
        let (running, stopped) = channel::<()>();
        let writes = scope.spawn(move || -> Result<f64> {
            let started = Instant::now();
            let mut written = 0;
            loop {
                let due = Duration::from_secs(u64::from(written)) / WRITES_PER_S;
                if stopped.recv_timeout(due.saturating_sub(started.elapsed())) != Err(RecvTimeoutError::Timeout) {
                    return Ok(f64::from(written) / started.elapsed().as_secs_f64());
                }
                writer(draw(written, 50, documents), 2 + written)?;
                written += 1;
            }
        });
        let result = work();
        drop(running);
        let rate = writes.join().map_err(|_| anyhow!("the writer panicked"))?;
        Ok((result?, rate.context("a concurrent write failed")?))
    })
}
