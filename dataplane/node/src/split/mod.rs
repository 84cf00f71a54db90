//! Splits a shard that is led here. `phoenixmldb_shard::split` has the rules.
//!
//! ```text
//!  freeze ─► scan ─► copy what was written meanwhile ─► a short pass? ─► drain ─► seal ─► last pass, open the children
//!                       ▲                                    │ no          │ commits remain
//!                       └────────────────────────────────────┴─────────────┘
//! ```
//!
//! Only the time from the seal to the opening is a pause for clients, and it needs no controller.

mod driver;

use crate::replicas::{Leading, Replicas};
use phoenixmldb_proto::internal::SplitReport;
use phoenixmldb_shard::meta;
use phoenixmldb_shard::split::SplitState;
use phoenixmldb_types::{ShardId, Split};

const JOB: &str = "split";

impl Replicas {
    /// Drives the split of a parent until it is done or canceled, or another replica leads. Returns at once if that is
    /// happening already.
    pub(crate) async fn drive_split(&self, leading: Leading<'_>, split: &Split) {
        let Some(claim) = self.jobs.claim(JOB, split.parent.0) else { return };
        let result = Box::pin(driver::run(self, leading, split, &claim)).await;
        self.state_changes(split.parent).dirty_keys().stop();
        claim.record(result.is_ok());
        if let Err(error) = result {
            tracing::info!(shard = %split.parent, %error, "the split was interrupted; the shard's leader will resume it");
        }
    }

    /// What a replica knows of its split; `None` if its shard takes part in none.
    pub(crate) fn split_report(&self, shard: ShardId) -> Option<SplitReport> {
        let map = self.map()?;
        let split = map.shards.split_of(shard)?;
        let view = self.kv().snapshot();
        let state = SplitState::load(&*view, shard).ok()?;
        let progress = state.as_ref().and_then(|state| state.progress_of(split.epoch));
        Some(SplitReport {
            configured_epoch: meta::configuration(&*view, shard).ok()?.map_or(0, |(epoch, _)| epoch.0),
            is_sealed: matches!(state, Some(SplitState::Sealed { .. })),
            copied_bytes: progress.map_or(0, |progress| progress.text_bytes),
            waits_for: self.jobs.waits_for(JOB, shard.0),
        })
    }
}
