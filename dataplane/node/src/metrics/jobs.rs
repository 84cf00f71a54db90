//! The metrics of background jobs.

use phoenixmldb_runtime::jobs::JobStatus;
use phoenixmldb_types::exposition::Family;
use std::collections::BTreeMap;

pub(super) fn families(jobs: &BTreeMap<&'static str, JobStatus>) -> [Family; 2] {
    let mut success = Family::gauge(
        "phoenixmldb_job_last_success_age_seconds",
        "Time since a step of a background job last succeeded.",
    );
    let mut failures = Family::counter("phoenixmldb_job_failures_total", "Steps of a background job that have failed.");
    for (name, status) in jobs {
        // Prometheus gives every series a label `job` of its own.
        let labels = &[("name", *name)];
        success = success.with(labels, status.last_success.elapsed().as_secs_f64());
        failures = failures.with(labels, status.failures);
    }
    [success, failures]
}
