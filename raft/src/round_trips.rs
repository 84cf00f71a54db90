//! The round-trip time to each peer, measured on the heartbeats that this node sends as a leader. A peer answers a
//! heartbeat from memory, so the time does not include its disk.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;
use tokio::time::Instant;

/// Samples kept per peer: about a second of heartbeats. Their median ignores a reconnect or a single late answer.
const SAMPLES_MAX: usize = 21;

/// Time without an answer after which a peer is forgotten, in milliseconds: many heartbeats, even between distant sites.
const SAMPLE_AGE_MS_MAX: u64 = 10_000;

#[derive(Debug, Default)]
pub(crate) struct RoundTrips(BTreeMap<String, Samples>);

#[derive(Debug)]
struct Samples {
    answered: Instant,
    times: VecDeque<Duration>,
}

impl RoundTrips {
    pub(crate) fn record(&mut self, peer: &str, sent: Instant, answered: Instant) {
        let samples = self.0.entry(peer.to_owned()).or_insert_with(|| Samples { answered, times: VecDeque::new() });
        if samples.times.len() == SAMPLES_MAX {
            samples.times.pop_front();
        }
        samples.times.push_back(answered.saturating_duration_since(sent));
        samples.answered = answered;
    }

    /// The shortest recent time of the farthest peer. A few samples may all have waited for the connection.
    pub(crate) fn distance(&self, now: Instant) -> Duration {
        let is_telling = |samples: &&Samples| {
            samples.times.len() > SAMPLES_MAX / 4 && now <= samples.answered + Duration::from_millis(SAMPLE_AGE_MS_MAX)
        };
        self.0
            .values()
            .filter(is_telling)
            .filter_map(|samples| samples.times.iter().min().copied())
            .max()
            .unwrap_or_default()
    }

    /// The median time of each peer that has answered recently, by name.
    pub(crate) fn medians(&mut self, now: Instant) -> BTreeMap<String, Duration> {
        let age_max = Duration::from_millis(SAMPLE_AGE_MS_MAX);
        self.0.retain(|_, samples| now.saturating_duration_since(samples.answered) <= age_max);
        let median = |samples: &Samples| {
            let mut times: Vec<Duration> = samples.times.iter().copied().collect();
            times.sort_unstable();
            times.get(times.len() / 2).copied()
        };
        self.0.iter().filter_map(|(peer, samples)| Some((peer.clone(), median(samples)?))).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_median_follows_recent_answers_and_expires() {
        let ms = Duration::from_millis;
        let start = Instant::now();
        let mut trips = RoundTrips::default();
        for time_ms in [2, 900, 3] {
            trips.record("node2", start, start + ms(time_ms));
        }
        assert_eq!(trips.medians(start)["node2"], ms(3));
        for _ in 0..SAMPLES_MAX {
            trips.record("node2", start, start + ms(40));
        }
        assert_eq!(trips.medians(start)["node2"], ms(40));
        assert!(trips.medians(start + ms(2 * SAMPLE_AGE_MS_MAX)).is_empty());
    }
}
