//! Clients that repeat writes, and keep account of them.
//!
//! Unlike [`crate::load::drive`], this survives failures and times the calls that outlast the measurement, because
//! those are the starved ones.

use super::workload::{Database, Totals, Workload};
use crate::load::LEAD_IN;
use anyhow::{Result, ensure};
use futures::future::join_all;
use serde::Serialize;
use std::cell::Cell;
use std::time::Duration;
use tokio::time::{Instant, sleep};

const PAUSE_AFTER_FAILURE: Duration = Duration::from_millis(100);

#[derive(Clone, Debug, Serialize)]
pub(super) struct Sample {
    pub(super) per_second: f64,
    pub(super) p99_ms: f64,
    pub(super) failures: usize,
}

struct Call {
    begun: Instant,
    ended: Instant,
    outcome: Result<()>,
}

#[derive(Default)]
pub(super) struct Clients {
    next_id: Cell<u32>,
    attempted: Cell<Totals>,
    acknowledged: Cell<Totals>,
}

impl Clients {
    pub(super) async fn run(
        &self,
        database: &impl Database,
        workload: Workload,
        count: usize,
        length: Duration,
        say: fn(&str),
    ) -> Result<Sample> {
        let begin = Instant::now() + LEAD_IN;
        let end = begin + length;
        let calls = join_all((0..count).map(|client| self.repeat(database, workload, client, end))).await;
        let (mut commits, mut took, mut errors) = (0_u32, Vec::new(), Vec::new());
        for Call { begun, ended, outcome } in calls.into_iter().flatten() {
            commits += u32::from(outcome.is_ok() && (begin..end).contains(&ended));
            took.extend((ended >= begin).then_some(ended - begun));
            errors.extend(outcome.err());
        }
        if let Some(error) = errors.first() {
            say(&format!("{} writes failed, for example: {error:#}", errors.len()));
        }
        ensure!(commits > 0, "no write committed within {length:?}");
        took.sort_unstable();
        let p99_ms = took[took.len() * 99 / 100].as_secs_f64() * 1e3;
        Ok(Sample { per_second: f64::from(commits) / length.as_secs_f64(), p99_ms, failures: errors.len() })
    }

    async fn repeat(&self, database: &impl Database, workload: Workload, client: usize, end: Instant) -> Vec<Call> {
        let mut calls = Vec::new();
        while Instant::now() < end {
            let write = workload(self.next_id.replace(self.next_id.get() + 1));
            self.attempted.set(write.add_to(self.attempted.get()));
            let begun = Instant::now();
            let outcome = database.commit(client, &write).await;
            let ended = Instant::now();
            match outcome {
                Ok(()) => self.acknowledged.set(write.add_to(self.acknowledged.get())),
                Err(_) => sleep(PAUSE_AFTER_FAILURE).await,
            }
            calls.push(Call { begun, ended, outcome });
        }
        calls
    }

    /// The totals must be exact, except that a failed write may have committed.
    pub(super) fn verify(&self, stored: Totals) -> Result<()> {
        let (least, most) = (self.acknowledged.get(), self.attempted.get());
        ensure!(
            (0..stored.len()).all(|place| (least[place]..=most[place]).contains(&stored[place])),
            "increments and log entries: {stored:?} are stored, but {least:?} of {most:?} were acknowledged"
        );
        Ok(())
    }
}
