//! How long a container keeps its documents and their earlier versions.

use crate::limits::{RETENTION_MS_MAX, RETENTION_MS_MIN};
use serde::{Deserialize, Serialize};

/// The settings of a container that can be changed. A period of 0 is off.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Retention {
    /// Counts the changes, so that a shard can ignore the settings of an outdated cluster map.
    pub revision: u64,
    /// How long a version stays readable after it was replaced or deleted.
    pub history_ms: u64,
    /// How long after its last change a document is deleted.
    pub expire_after_ms: u64,
}

/// New values for the settings in [`Retention`]. `None` keeps one.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct RetentionChange {
    /// As in [`Retention`].
    pub history_ms: Option<u64>,
    /// As in [`Retention`].
    pub expire_after_ms: Option<u64>,
}

impl Retention {
    /// True if the settings were never changed.
    #[must_use]
    pub const fn is_unset(&self) -> bool {
        self.revision == 0
    }

    /// The settings after a change, with the next revision if they differ.
    #[must_use]
    pub fn changed(self, change: RetentionChange) -> Self {
        let changed = Self {
            revision: self.revision,
            history_ms: change.history_ms.unwrap_or(self.history_ms),
            expire_after_ms: change.expire_after_ms.unwrap_or(self.expire_after_ms),
        };
        Self { revision: self.revision + u64::from(changed != self), ..changed }
    }
}

/// Error: the rule that a period breaks.
pub fn check_period(period_ms: u64) -> Result<u64, String> {
    if period_ms == 0 || (RETENTION_MS_MIN..=RETENTION_MS_MAX).contains(&period_ms) {
        return Ok(period_ms);
    }
    Err("expected a period from one second to 100 years, or 0 to turn the setting off".to_owned())
}
