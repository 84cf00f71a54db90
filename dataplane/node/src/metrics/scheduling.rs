//! The metrics of how queries get their threads and their compiled forms.

use phoenixmldb_runtime::threads::{self, inline};
use phoenixmldb_types::exposition::Family;

pub(super) fn families(compilations: u64) -> [Family; 5] {
    let counter = |name, help, value: u64| Family::counter(name, help).with(&[], value);
    let (attempts, interruptions) = inline::attempts_total();
    [
        counter(
            "phoenixmldb_inline_attempts_total",
            "Evaluations and fragments begun on the thread of their connection.",
            attempts,
        ),
        counter(
            "phoenixmldb_inline_interruptions_total",
            "Inline attempts that had to start over on another thread.",
            interruptions,
        ),
        counter("phoenixmldb_pool_jobs_total", "Jobs given to the threads for CPU work.", threads::jobs_total()),
        counter(
            "phoenixmldb_query_tasks_total",
            "Queries that have needed a task apart from that of their request.",
            phoenixmldb_query::query_tasks_total(),
        ),
        counter("phoenixmldb_compilations_total", "Queries and fragments compiled on this node.", compilations),
    ]
}
