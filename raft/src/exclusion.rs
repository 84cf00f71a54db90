//! Keeps a node from leading for a while after a fault of its disk or its links, and for longer each time that the fault
//! returns. Pure: callers pass the time.

use crate::limits::{EXCLUSION_DOUBLINGS_MAX, EXCLUSION_FORGOTTEN_MS};
use std::time::Duration;

#[derive(Default, Debug)]
pub(crate) struct Exclusion {
    relapses: u32,
    /// `None`: there has been no fault.
    until: Option<Duration>,
}

impl Exclusion {
    /// Notes a new fault. `first` is the length of the exclusion if it is not a relapse.
    pub(crate) fn begin(&mut self, now: Duration, first: Duration) {
        let is_relapse = self.until.is_some_and(|until| now <= until + Duration::from_millis(EXCLUSION_FORGOTTEN_MS));
        self.relapses = if is_relapse { EXCLUSION_DOUBLINGS_MAX.min(self.relapses + 1) } else { 0 };
        self.prolong(now, first);
    }

    /// Notes that the last fault still lasts.
    pub(crate) fn prolong(&mut self, now: Duration, first: Duration) {
        self.until = Some(now + first * (1 << self.relapses));
    }

    pub(crate) fn lasts(&self, now: Duration) -> bool {
        self.until.is_some_and(|until| now < until)
    }
}
