//! How well a node could lead, judging by its disk and its links. Pure.
//!
//! A poor fitness is a preference and not a ban. A leader that has to hand over takes the fittest voter, so leadership can
//! move even after a stall that has hit all nodes.

use crate::limits::{LOG_WRITE_MS_MAX, RECOVERED_DISK_WAIT_MS_MAX};
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// From the best to the worst. The order is part of the protocol: a leader sends the worst that it would accept.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub(crate) enum Fitness {
    Sound,
    /// The node works, but has had a fault recently.
    Recovered,
    /// The disk is full, or the links are faulty. The node hands over again as soon as a better one exists.
    Impaired,
    /// The disk does not respond, so the node could not even store its vote.
    Stalled,
}

/// What a node knows about itself.
#[derive(Clone, Copy, Default)]
pub(crate) struct Symptoms {
    pub(crate) disk_blocked_for: Duration,
    pub(crate) was_disk_slow: bool,
    pub(crate) is_disk_full: bool,
    pub(crate) is_network_faulty: bool,
    pub(crate) was_network_faulty: bool,
}

impl Symptoms {
    pub(crate) fn fitness(self) -> Fitness {
        let blocked_ms_max = if self.was_disk_slow { RECOVERED_DISK_WAIT_MS_MAX } else { LOG_WRITE_MS_MAX };
        if self.disk_blocked_for > Duration::from_millis(blocked_ms_max) {
            Fitness::Stalled
        } else if self.is_disk_full || self.is_network_faulty {
            Fitness::Impaired
        } else if self.was_disk_slow || self.was_network_faulty {
            Fitness::Recovered
        } else {
            Fitness::Sound
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_disk_that_has_stalled_before_is_given_less_time() {
        let slow = Symptoms { disk_blocked_for: Duration::from_millis(LOG_WRITE_MS_MAX), ..Symptoms::default() };
        let recovered = Symptoms { was_disk_slow: true, ..Symptoms::default() };
        let all =
            [slow, recovered, Symptoms { is_disk_full: true, ..recovered }, Symptoms { was_disk_slow: true, ..slow }];
        assert_eq!(
            all.map(Symptoms::fitness),
            [Fitness::Sound, Fitness::Recovered, Fitness::Impaired, Fitness::Stalled]
        );
    }
}
