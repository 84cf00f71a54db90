//! The metrics of the admission queue and of the node's memory.

use phoenixmldb_memory::ledger;
use phoenixmldb_proto::admin::NodeLoad;
use phoenixmldb_raft::host::{anonymous_bytes, memory_bytes};
use phoenixmldb_runtime::admission::AdmissionStatus;
use phoenixmldb_types::exposition::Family;

/// Adds the figures to the load that a heartbeat carries.
pub(super) fn fill(load: &mut NodeLoad, queue: AdmissionStatus) {
    load.queries_running = queue.running as _;
    load.queries_waiting = queue.waiting as _;
    load.queue_wait_ms = queue.longest_wait.as_millis() as _;
    load.memory_limit_bytes = memory_bytes().unwrap_or(0);
    load.request_memory_bytes = ledger::requests_bytes();
    load.memory_pressure = ledger::is_short();
}

pub(super) fn families(queue: AdmissionStatus) -> Vec<Family> {
    let gauge = |name, help, value: u64| Family::gauge(name, help).with(&[], value);
    let counter = |name, help, value: u64| Family::counter(name, help).with(&[], value);
    vec![
        gauge(
            "phoenixmldb_admission_running",
            "Queries that this node has admitted and is running.",
            queue.running as u64,
        ),
        gauge("phoenixmldb_admission_waiting", "Queries waiting for admission on this node.", queue.waiting as u64),
        counter(
            "phoenixmldb_admission_rejected_total",
            "Queries rejected because they waited too long or the queue was full.",
            queue.rejected_total,
        ),
        Family::counter("phoenixmldb_admission_wait_seconds_total", "Time that queries have waited for admission.")
            .with(&[], queue.waited_total.as_secs_f64()),
        gauge(
            "phoenixmldb_memory_limit_bytes",
            "Memory limit of the cgroup, or the memory of the machine.",
            memory_bytes().unwrap_or(0),
        ),
        gauge(
            "phoenixmldb_memory_used_bytes",
            "Resident memory of the process, without mapped files.",
            anonymous_bytes().unwrap_or(0),
        ),
        gauge(
            "phoenixmldb_memory_requests_bytes",
            "Memory allocated by requests in progress.",
            ledger::requests_bytes(),
        ),
        phoenixmldb_memory::holders::bytes_by_name().into_iter().fold(
            Family::gauge("phoenixmldb_memory_held_bytes", "Estimated memory that outlives requests, such as caches."),
            |family, (holder, bytes)| family.with(&[("holder", holder)], bytes),
        ),
        gauge(
            "phoenixmldb_memory_pressure",
            "1 while the node admits no queries because it is short of memory.",
            ledger::is_short().into(),
        ),
        counter(
            "phoenixmldb_memory_canceled_total",
            "Requests canceled because the node was short of memory.",
            ledger::canceled_requests(),
        ),
    ]
}
