//! How old a version certainly is. Expiry and history remove data by age, which a wrong clock must not inflate.
//!
//! Timestamps follow the time of day. The oracle records a *gap* wherever they have advanced by more than its monotonic
//! clock has measured: at a jump of the clocks, and between two leaders. Gaps do not count as age. That includes the time
//! during which a cluster was stopped, because it cannot be told from a start with wrong clocks.

use crate::limits::CLOCK_GAPS_MAX;
use phoenixmldb_store::KvError;
use phoenixmldb_store::codec::{Reader, Writer};
use phoenixmldb_types::Timestamp;
use phoenixmldb_types::planted::{self, Bug};

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
struct Gap {
    /// The time of the first timestamp after the gap.
    end_ms: u64,
    length_ms: u64,
}

/// The gaps of a cluster's timestamps, oldest first.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Gaps(Vec<Gap>);

impl Gaps {
    pub(crate) fn record(&mut self, end_ms: u64, length_ms: u64) {
        let gaps = &mut self.0;
        gaps.push(Gap { end_ms, length_ms });
        if gaps.len() <= CLOCK_GAPS_MAX {
            return;
        }
        // Joining a gap to the next one makes the versions in between seem younger, never older.
        let error = |at: &usize| {
            let next = gaps[at + 1];
            let between_ms = next.end_ms.saturating_sub(next.length_ms).saturating_sub(gaps[*at].end_ms);
            let age_ms = end_ms.saturating_sub(gaps[*at].end_ms);
            u128::from(gaps[*at].length_ms) * u128::from(between_ms) / (u128::from(age_ms) + 1)
        };
        let at = (0..CLOCK_GAPS_MAX).min_by_key(error).unwrap_or(0);
        let joined = gaps.remove(at);
        gaps[at].length_ms = gaps[at].length_ms.saturating_add(joined.length_ms);
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    #[must_use]
    pub fn to_bytes(&self) -> Vec<u8> {
        self.0.iter().fold(Writer::new(), |writer, gap| writer.varint(gap.end_ms).varint(gap.length_ms)).finish()
    }

    pub fn from_bytes(bytes: &[u8]) -> Result<Self, KvError> {
        let mut reader = Reader::new("clock gaps", bytes);
        let mut gaps = Vec::new();
        while !reader.is_empty() {
            gaps.push(Gap { end_ms: reader.varint()?, length_ms: reader.varint()? });
        }
        Ok(Self(gaps))
    }
}

/// A timestamp, and all gaps before it.
#[derive(Clone, Debug, Default)]
pub struct Ages {
    pub now: Timestamp,
    pub gaps: Gaps,
}

impl Ages {
    /// Everything at or below the result was committed at least `age_ms` ago.
    #[must_use]
    pub fn older_than(&self, age_ms: u64) -> Timestamp {
        let mut cutoff_ms = self.now.ms().saturating_sub(age_ms);
        for gap in self.gaps.0.iter().rev() {
            if cutoff_ms < gap.end_ms && !planted::on(Bug::ExpireByOracleClock) {
                cutoff_ms = cutoff_ms.saturating_sub(gap.length_ms);
            }
        }
        Timestamp::from_ms(cutoff_ms)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn an_age_is_never_overstated_and_is_exact_until_gaps_are_joined(
            steps in prop::collection::vec((1..1_000u64, 0..1_000_000u64), 1..3 * CLOCK_GAPS_MAX),
            age_ms in 1..30_000u64,
        ) {
            let mut gaps = Gaps::default();
            let mut commits = Vec::new();
            let mut real_ms = 0;
            let mut shown_ms = 1_000_000;
            for (passed_ms, jump_ms) in &steps {
                commits.push((real_ms, Timestamp::from_ms(shown_ms)));
                real_ms += passed_ms;
                shown_ms += passed_ms + jump_ms;
                gaps.record(shown_ms, *jump_ms);
            }
            let gaps = Gaps::from_bytes(&gaps.to_bytes()).unwrap();
            let cutoff = Ages { now: Timestamp::from_ms(shown_ms), gaps }.older_than(age_ms);
            for (committed_ms, version) in commits {
                let is_old = real_ms - committed_ms >= age_ms;
                prop_assert!(is_old || version > cutoff);
                prop_assert!(!is_old || version <= cutoff || steps.len() > CLOCK_GAPS_MAX);
            }
        }
    }
}
