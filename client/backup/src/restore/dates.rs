//! The timestamps that restored versions get: their own, unless those are in the future of the cluster.

use crate::Manifest;
use crate::job::containers::new_timestamp;
use crate::job::{JobError, Observer};
use phoenixmldb_client::Client;
use phoenixmldb_types::Timestamp;
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// Longest wait for the cluster to reach the time of a backup, in milliseconds. Timestamps are a few seconds ahead of the clock after
/// an election; more than that means a wrong clock.
const CATCH_UP_MS_MAX: u64 = 10_000;

/// The period into which versions from the future are moved, in milliseconds. It has room for millions of versions of one document.
const MOVED_MS: u64 = 1_000;

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Dates {
    /// Versions up to this one keep their timestamps.
    pub(super) kept: u64,
    /// The timestamp of a current version that is later. Later versions of a history come in between.
    latest: u64,
    /// Where the history begins, if the backup has one of the container.
    pub(super) history_oldest: Option<u64>,
}

impl Dates {
    /// A version in the future would be invisible, and would block every write of its document.
    pub(super) async fn of(observer: &dyn Observer, client: &Client, manifest: &Manifest) -> Result<Self, JobError> {
        let taken = manifest.source.timestamp;
        let mut now = new_timestamp(client).await?;
        let ahead_ms = Timestamp(taken).ms_since(Timestamp(now));
        if taken >= now && ahead_ms <= CATCH_UP_MS_MAX {
            tokio::time::sleep(Duration::from_millis(ahead_ms + 1)).await;
            now = new_timestamp(client).await?;
        }
        if taken < now {
            return Ok(Self { kept: taken, latest: taken, history_oldest: None });
        }
        observer.note(
            "the timestamps of the backup are ahead of this cluster's clock; dates in the future become the present",
        );
        let kept = Timestamp::from_ms(Timestamp(now).ms().saturating_sub(MOVED_MS)).0;
        Ok(Self { kept, latest: now, history_oldest: None })
    }

    pub(super) const fn with_history(self, history_oldest: Option<u64>) -> Self {
        Self { history_oldest, ..self }
    }

    pub(super) fn of_current(self, version: u64) -> u64 {
        if (1..=self.kept).contains(&version) { version } else { self.latest }
    }

    /// `previous` is the result for the version of the same document before this one, or 0.
    pub(super) fn of_earlier(self, version: u64, previous: u64) -> u64 {
        if version <= self.kept { version } else { previous.max(self.kept).saturating_add(1) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn versions_from_the_future_keep_their_order() {
        let dates = Dates { kept: 100, latest: 200, history_oldest: None };
        let mut previous = 0;
        let earlier = [7, 100, 900, 950].map(|version| {
            previous = dates.of_earlier(version, previous);
            previous
        });
        assert_eq!(earlier, [7, 100, 101, 102]);
        assert_eq!([50, 990, 0].map(|version| dates.of_current(version)), [50, 200, 200]);
    }
}
