//! Background work that the leader of a shard repeats, about once a second.
//!
//! A shard that does not answer delays only what needs it.

pub(crate) mod cluster;
mod columns;
pub(crate) mod expiry;
pub(crate) mod index_build;
pub(crate) mod progress;
mod recovery;
mod retention;
mod settlement;
pub(crate) mod value_directories;
pub(crate) mod version_gc;

use crate::replicas::Replicas;
use crate::timestamps::Timestamps;
use phoenixmldb_raft::{LeaderToken, RaftGroup};
use phoenixmldb_types::ShardId;

impl Replicas {
    /// Runs one round of background work on a shard, unless a round is running already. Returns whether no
    /// work is pending.
    pub(crate) async fn maintain(
        &self,
        shard: ShardId,
        group: &RaftGroup,
        token: LeaderToken,
        timestamps: &Timestamps,
    ) -> bool {
        let Some(claim) = self.jobs.claim("transaction recovery", shard.0) else { return false };
        let cursor = self.maintenance().of(shard);
        let recovered = self.recover_transactions(&cursor, group, token, timestamps).await;
        claim.record(recovered.is_ok());
        if let Err(error) = &recovered {
            tracing::debug!(%shard, %error, "recovery of unfinished transactions failed; will retry");
        }
        self.forget(&cursor, group, token, timestamps).await;
        let collected = self.collect_versions(&cursor, group, token, timestamps).await;
        self.jobs.record("garbage collection", collected.is_ok());
        if let Err(error) = &collected {
            tracing::debug!(%shard, %error, "garbage collection of old versions failed; will retry");
        }
        matches!((recovered, collected), (Ok(0), Ok(()))) && cursor.gc_pass().next.is_none()
    }
}
