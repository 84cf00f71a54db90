//! Times the calls into the file system that are under way in this process, so that one that does not return is noticed.
//!
//! Only calls that a sound disk finishes in milliseconds belong here. Bulk work, such as a flush or a compaction, can take
//! minutes.

use parking_lot::Mutex;
use phoenixmldb_types::clock::{Clock, SystemClock};
use std::time::Duration;

/// When each unfinished call began. There is at most one for each thread.
#[derive(Default)]
struct DiskCalls(Mutex<Vec<Duration>>);

static CALLS: DiskCalls = DiskCalls(Mutex::new(Vec::new()));

/// Ends its call when it is dropped, also by a panic.
struct Call<'a> {
    calls: &'a DiskCalls,
    begun: Duration,
}

impl Drop for Call<'_> {
    fn drop(&mut self) {
        let mut calls = self.calls.0.lock();
        if let Some(at) = calls.iter().position(|begun| *begun == self.begun) {
            calls.swap_remove(at);
        }
    }
}

impl DiskCalls {
    fn begin(&self, now: Duration) -> Call<'_> {
        self.0.lock().push(now);
        Call { calls: self, begun: now }
    }

    fn oldest_age(&self, now: Duration) -> Duration {
        self.0.lock().iter().min().map_or(Duration::ZERO, |begun| now.saturating_sub(*begun))
    }
}

/// Runs a short call into a file system of the data directory.
pub fn timed<R>(call: impl FnOnce() -> R) -> R {
    let _call = CALLS.begin(SystemClock.monotonic());
    call()
}

/// For how long the oldest unfinished call has lasted; zero if there is none.
#[must_use]
pub fn oldest_age() -> Duration {
    CALLS.oldest_age(SystemClock.monotonic())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn calls_that_finish_do_not_hide_an_older_one() {
        let (calls, at) = (DiskCalls::default(), Duration::from_secs);
        let hung = calls.begin(at(1));
        drop([calls.begin(at(1)), calls.begin(at(2))]);
        let later = calls.begin(at(3));
        assert_eq!(calls.oldest_age(at(5)), at(4));
        drop(hung);
        assert_eq!(calls.oldest_age(at(5)), at(2));
        drop(later);
        assert_eq!(calls.oldest_age(at(5)), Duration::ZERO);
    }
}
