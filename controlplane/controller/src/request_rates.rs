//! How many requests each shard gets, averaged over minutes: leaderships are to follow what lasts, and not every burst. In the
//! memory of the control leader only. A new one begins at zero, so that it moves nothing before it has watched for a while.

use crate::limits::{DOWN_AFTER_MS, REQUESTS_AVERAGED_MS};
use phoenixmldb_types::GroupId;
use std::collections::BTreeMap;
use std::time::Duration;

/// For each group an exponentially weighted moving average, and the time of its last sample.
#[derive(Clone, Debug, Default)]
pub(crate) struct RequestRates(BTreeMap<GroupId, (f64, Duration)>);

impl RequestRates {
    /// Takes what the leader of a group has reported.
    pub(crate) fn record(&mut self, group: GroupId, per_s: f64, at: Duration) {
        if !per_s.is_finite() || per_s < 0.0 {
            return;
        }
        let (average, last) = self.0.entry(group).or_insert((0.0, at));
        // A sample says nothing about a long silence before it.
        let covers = at.saturating_sub(*last).min(Duration::from_millis(DOWN_AFTER_MS));
        let weight = covers.div_duration_f64(Duration::from_millis(REQUESTS_AVERAGED_MS));
        (*average, *last) = (*average + weight * (per_s - *average), at);
    }

    pub(crate) fn per_s(&self, group: GroupId) -> f64 {
        self.0.get(&group).map_or(0.0, |(average, _)| *average)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_burst_counts_for_little_and_a_lasting_rate_in_full() {
        let after = |seconds: u64, per_s: f64| {
            let mut rates = RequestRates::default();
            (0..=seconds).for_each(|second| rates.record(GroupId(16), per_s, Duration::from_secs(second)));
            rates.per_s(GroupId(16))
        };
        assert!(after(5, 1_000.0) < 50.0 && after(600, 1_000.0) > 990.0);
        assert_eq!([f64::NAN, f64::INFINITY, -1.0].map(|wrong| after(5, wrong)), [0.0; 3]);
    }
}
