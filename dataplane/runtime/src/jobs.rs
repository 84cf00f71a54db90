//! Runs background jobs: when their steps are due, that a job works on a shard only once at a time, and how they have fared.

use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::fmt::Display;
use std::ops::RangeInclusive;
use std::time::Duration;
use tokio::time::{Instant, sleep, sleep_until};

/// When a job takes its next step.
#[derive(Debug)]
pub enum Next {
    /// At the end of its period.
    Later,
    /// At the end of the first period after this pause, because the job waits for something.
    After(Duration),
    Now,
    /// A part of the work has failed, which must not hold up the rest.
    NowDespite(Failure),
}

impl Next {
    /// For a job with several parts, of which some `have_more` to do at once.
    pub fn after_parts(have_more: bool, failure: Option<Failure>) -> Result<Self, Failure> {
        match (have_more, failure) {
            (true, failure) => Ok(failure.map_or(Self::Now, Self::NowDespite)),
            (false, failure) => failure.map_or(Ok(Self::Later), Err),
        }
    }
}

/// Why a step has failed.
#[derive(Debug)]
pub struct Failure(String);

impl<E: Display> From<E> for Failure {
    fn from(error: E) -> Self {
        Self(error.to_string())
    }
}

#[async_trait::async_trait]
pub trait Job: Send {
    async fn step(&mut self) -> Result<Next, Failure>;
}

#[derive(Clone, Debug)]
pub struct Schedule {
    pub name: &'static str,
    pub period_ms: u64,
    /// The additional pause after a failure. It grows by a period with each further one.
    pub retry_ms: RangeInclusive<u64>,
}

#[derive(Clone, Copy, Debug)]
pub struct JobStatus {
    /// Until the first success, when the job began, so that one that never succeeds is noticed too.
    pub last_success: Instant,
    pub failures: u64,
}

/// The jobs of one node.
#[derive(Default)]
pub struct Jobs {
    statuses: Mutex<BTreeMap<&'static str, JobStatus>>,
    /// By job and shard, with what each is waiting for.
    claims: Mutex<BTreeMap<(&'static str, u32), String>>,
}

/// The right to run a job on a shard. Dropping it allows the next run, also after a panic.
pub struct Claim<'a> {
    jobs: &'a Jobs,
    key: (&'static str, u32),
}

impl Jobs {
    /// Never returns. `period_end` tells when a period of this length ends next, so that jobs wake together.
    pub async fn run(&self, schedule: &Schedule, period_end: impl Fn(u64) -> Instant, mut job: Box<dyn Job>) {
        let Schedule { name, period_ms, retry_ms } = schedule;
        let mut failures_in_row: u64 = 0;
        self.record(name, true);
        sleep_until(period_end(*period_ms)).await;
        loop {
            let stepped = job.step().await;
            if let Ok(Next::NowDespite(Failure(error))) | Err(Failure(error)) = &stepped {
                failures_in_row += 1;
                // Every election makes some step fail once.
                if failures_in_row > 1 && failures_in_row.is_power_of_two() {
                    tracing::warn!(
                        job = name,
                        failures_in_row,
                        "a background job keeps failing, and will be retried: {error}"
                    );
                } else {
                    tracing::debug!(job = name, %error, "a background job has failed, and will be retried");
                }
            } else {
                failures_in_row = 0;
            }
            self.record(name, failures_in_row == 0);
            match stepped {
                Ok(Next::Now | Next::NowDespite(_)) => tokio::task::yield_now().await,
                Ok(Next::Later) => sleep_until(period_end(*period_ms)).await,
                Ok(Next::After(pause)) => {
                    sleep(pause).await;
                    sleep_until(period_end(*period_ms)).await;
                }
                Err(_) => {
                    let pause_ms = retry_ms.start().saturating_add((failures_in_row - 1).saturating_mul(*period_ms));
                    sleep(Duration::from_millis(pause_ms.min(*retry_ms.end()))).await;
                    sleep_until(period_end(*period_ms)).await;
                }
            }
        }
    }

    /// `None` while the job runs on this shard already.
    #[must_use]
    pub fn claim(&self, job: &'static str, shard: u32) -> Option<Claim<'_>> {
        let mut claims = self.claims.lock();
        if claims.contains_key(&(job, shard)) {
            return None;
        }
        claims.insert((job, shard), String::new());
        Some(Claim { jobs: self, key: (job, shard) })
    }

    /// Empty while the job makes progress, or does not run.
    #[must_use]
    pub fn waits_for(&self, job: &'static str, shard: u32) -> String {
        self.claims.lock().get(&(job, shard)).cloned().unwrap_or_default()
    }

    pub fn record(&self, job: &'static str, has_succeeded: bool) {
        let mut statuses = self.statuses.lock();
        let status = statuses.entry(job).or_insert(JobStatus { last_success: Instant::now(), failures: 0 });
        if has_succeeded {
            status.last_success = Instant::now();
        } else {
            status.failures += 1;
        }
    }

    /// The jobs that have begun.
    #[must_use]
    pub fn statuses(&self) -> BTreeMap<&'static str, JobStatus> {
        self.statuses.lock().clone()
    }
}

impl Claim<'_> {
    pub fn set_waits_for(&self, what: String) {
        self.jobs.claims.lock().insert(self.key, what);
    }

    pub fn record(&self, has_succeeded: bool) {
        self.jobs.record(self.key.0, has_succeeded);
    }
}

impl Drop for Claim<'_> {
    fn drop(&mut self) {
        self.jobs.claims.lock().remove(&self.key);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};

    struct Scripted(std::vec::IntoIter<Option<Next>>, UnboundedSender<Instant>);

    #[async_trait::async_trait]
    impl Job for Scripted {
        async fn step(&mut self) -> Result<Next, Failure> {
            let Some(next) = self.0.next() else { return std::future::pending().await };
            self.1.send(Instant::now()).unwrap();
            next.ok_or_else(|| "no quorum".into())
        }
    }

    #[tokio::test(start_paused = true)]
    async fn steps_follow_the_period_and_back_off_after_failures() {
        let start = Instant::now();
        let jobs = Jobs::default();
        let (sender, mut times) = unbounded_channel();
        let despite = Next::NowDespite("one shard".into());
        let script = vec![
            Some(despite),
            Some(Next::Now),
            Some(Next::Later),
            None,
            None,
            None,
            Some(Next::Later),
            None,
            Some(Next::After(Duration::from_secs(10))),
            Some(Next::Later),
        ];
        let schedule = Schedule { name: "test", period_ms: 1_000, retry_ms: 2_000..=3_000 };
        let period_end = |period_ms| Instant::now() + Duration::from_millis(period_ms);
        let running = jobs.run(&schedule, period_end, Box::new(Scripted(script.into_iter(), sender)));
        tokio::time::timeout(Duration::from_secs(60), running).await.unwrap_err();
        let seconds = Vec::from_iter(std::iter::from_fn(|| times.try_recv().ok()).map(|at| (at - start).as_secs()));
        assert_eq!(seconds, [1, 1, 1, 2, 5, 9, 13, 14, 17, 28]);
        let status = jobs.statuses()["test"];
        assert_eq!(((status.last_success - start).as_secs(), status.failures), (28, 5));
    }

    #[test]
    fn a_job_runs_once_at_a_time_on_each_shard() {
        let jobs = Jobs::default();
        let claim = jobs.claim("split", 1).unwrap();
        claim.set_waits_for("a child".to_owned());
        assert!(jobs.claim("split", 1).is_none() && jobs.claim("split", 1).is_none());
        assert!(jobs.claim("split", 2).is_some() && jobs.claim("columns", 1).is_some());
        assert_eq!(jobs.waits_for("split", 1), "a child");
        drop(claim);
        assert!(jobs.waits_for("split", 1).is_empty() && jobs.claim("split", 1).is_some());
    }
}
