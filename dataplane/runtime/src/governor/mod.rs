//! Watches the real memory use of the process against its limit, and carries out the decisions of `policy`.
//!
//! It has a thread of its own, which the allocator wakes whenever requests have grown by a step. Beside it, `concurrency`
//! decides how many queries run.

mod concurrency;
mod policy;

use crate::admission::QueryAdmission;
use crate::limits::{
    BASE_MEMORY_BYTES, CANCELED_BYTES_MIN, CANCELED_MS_MAX, CONGESTED_THREADS_MIN, GOVERNOR_BUSY_MS, GOVERNOR_IDLE_MS,
    MEMORY_LIMIT_CHECK_MS, MEMORY_WARNING_INTERVAL_MS,
};
use crate::threads::{busy_threads, end_spare_threads};
use phoenixmldb_memory::holders::{self, Allowance};
use phoenixmldb_memory::ledger::{self, Outlook};
use phoenixmldb_memory::samples::largest_requests;
use policy::{Candidate, Policy, Reading, victims};
use std::time::Duration;
use tokio::runtime::Handle;
use tokio::time::Instant;

/// What the governor asks of the process. `None`: the system does not report it.
#[derive(Clone, Copy)]
pub struct Host {
    /// Reads the limit again, which changes when a container is resized.
    pub memory_limit_bytes: fn() -> Option<u64>,
    pub used_bytes: fn() -> Option<u64>,
    pub request_bytes_max: fn() -> u64,
    /// Makes the allocator return memory to the system.
    pub release_freed_memory: fn(),
    pub raise_priority: fn(),
}

struct Governor {
    limit_bytes: u64,
    policy: Policy,
    admission: QueryAdmission,
    host: Host,
    /// The limit from which the caches have derived their sizes.
    first_limit_bytes: u64,
    allowance: Option<Allowance>,
    limit_read_at: Instant,
    released_at: Instant,
    canceled_at: Option<Instant>,
    warned_at: Option<Instant>,
}

/// Starts the governor, which runs until the process ends. `replication` is the runtime of Raft.
pub fn start(admission: QueryAdmission, replication: Handle, host: Host) -> std::io::Result<()> {
    tokio::spawn(concurrency::regulate(admission.clone(), crate::sizing::cores(), replication));
    let now = Instant::now();
    let limit_bytes = (host.memory_limit_bytes)().unwrap_or(BASE_MEMORY_BYTES + 2 * (host.request_bytes_max)());
    let mut governor = Governor {
        limit_bytes,
        policy: Policy::new(limit_bytes, now),
        admission,
        host,
        first_limit_bytes: limit_bytes,
        allowance: None,
        limit_read_at: now,
        released_at: now,
        canceled_at: None,
        warned_at: None,
    };
    let thread = std::thread::Builder::new().name("memory-governor".to_owned()).spawn(move || {
        (host.raise_priority)();
        loop {
            std::thread::park_timeout(governor.step());
        }
    })?;
    ledger::govern((host.request_bytes_max)(), thread.thread().clone());
    Ok(())
}

impl Governor {
    fn read(&self) -> Reading {
        let requests_bytes = ledger::requests_bytes();
        Reading { used_bytes: (self.host.used_bytes)().unwrap_or(BASE_MEMORY_BYTES + requests_bytes), requests_bytes }
    }

    /// Returns the time until the next step.
    fn step(&mut self) -> Duration {
        let now = Instant::now();
        self.follow_limit(now);
        let mut reading = self.read();
        // Connections, replication and small requests grow without waking the governor.
        let is_busy = self.policy.is_busy(reading) || self.policy.is_high(reading) || busy_threads() > 0;
        let pause = Duration::from_millis(if is_busy { GOVERNOR_BUSY_MS } else { GOVERNOR_IDLE_MS });
        // Memory that has been freed, but not returned, is no reason to refuse anything.
        if self.policy.is_high(reading) && now >= self.released_at + pause {
            end_spare_threads();
            (self.host.release_freed_memory)();
            self.released_at = now;
            reading = self.read();
        }
        let decision = self.policy.decide(reading, now);
        ledger::publish(Outlook {
            requests_bytes_max: decision.requests_bytes_max,
            wake_at_bytes: decision.wake_at_bytes,
            is_short: decision.is_short,
            is_congested: decision.is_short || busy_threads() >= CONGESTED_THREADS_MIN,
        });
        self.admission.set_paused(decision.is_short);
        let percent = decision.cache_percent * self.limit_bytes.min(self.first_limit_bytes) / self.first_limit_bytes;
        let allowance = Allowance { percent, limit_bytes: self.limit_bytes };
        if self.allowance.replace(allowance) != Some(allowance) {
            holders::resize(allowance);
        }
        if decision.excess_bytes > 0 {
            self.cancel(decision.excess_bytes, now);
        }
        if decision.is_short {
            self.warn(reading, now);
        }
        pause
    }

    fn follow_limit(&mut self, now: Instant) {
        if now < self.limit_read_at + Duration::from_millis(MEMORY_LIMIT_CHECK_MS) {
            return;
        }
        self.limit_read_at = now;
        if let Some(limit_bytes) = (self.host.memory_limit_bytes)().filter(|bytes| *bytes != self.limit_bytes) {
            tracing::info!(
                from_mib = self.limit_bytes >> 20,
                to_mib = limit_bytes >> 20,
                "the memory limit has changed"
            );
            self.limit_bytes = limit_bytes;
            self.policy = Policy::new(limit_bytes, now);
            ledger::govern((self.host.request_bytes_max)(), std::thread::current());
        }
    }

    fn cancel(&mut self, excess_bytes: u64, now: Instant) {
        // A request that cannot stop, such as a write that is being replicated, must not shield the others for long.
        let is_patient = self.canceled_at.is_some_and(|at| now < at + Duration::from_millis(CANCELED_MS_MAX));
        let mut requests = largest_requests(CANCELED_BYTES_MIN);
        requests.retain(|request| is_patient || request.cancellation().is_none());
        let candidates: Vec<Candidate> = requests
            .iter()
            .map(|request| Candidate { bytes: request.bytes(), is_ending: request.cancellation().is_some() })
            .collect();
        for position in victims(&candidates, excess_bytes) {
            requests[position].cancel();
            self.canceled_at = Some(now);
        }
    }

    fn warn(&mut self, reading: Reading, now: Instant) {
        if self.warned_at.is_some_and(|at| now < at + Duration::from_millis(MEMORY_WARNING_INTERVAL_MS)) {
            return;
        }
        self.warned_at = Some(now);
        tracing::warn!(
            used_mib = reading.used_bytes >> 20,
            limit_mib = self.limit_bytes >> 20,
            requests_mib = reading.requests_bytes >> 20,
            canceled_total = ledger::canceled_requests(),
            "this node is short of memory: new queries wait, and the largest may be canceled; to find them, run \
             phoenixmldb-cluster queries --top"
        );
    }
}
