//! Crash points in asynchronous code: steps at which a test can hold this process, to kill it or another one there.

use phoenixmldb_types::crash_point;

/// Waits while a test holds the process at this crash point, which is named `when-step`. Does nothing in a release.
pub async fn reach(when: &'static str, step: &'static str) {
    if crash_point::are_watched() {
        #[allow(clippy::disallowed_methods, reason = "a crash point may hold its thread for ever")]
        let reached = tokio::task::spawn_blocking(move || crash_point::reach(&format!("{when}-{step}"))).await;
        reached.expect("waiting at a crash point does not panic");
    }
}
