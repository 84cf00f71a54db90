//! Garbage collection of old versions.
//!
//! ```text
//!  on the leader, now and then: find documents with versions below the safe point, on a view
//!    ─► CollectGarbage { below, documents } through the log ─► every replica removes the same versions
//! ```
//!
//! A reader checks the safe point in the view that it reads from: what it can see there has not been removed.

use super::progress::{GcPass, Round};
use crate::error::failed;
use crate::limits::{GC_STEPS_MAX, GC_VERSIONS_READ_MAX};
use crate::replicas::Replicas;
use crate::timestamps::Timestamps;
use bytes::Bytes;
use phoenixmldb_protocol::transport::TransportError;
use phoenixmldb_raft::{LeaderToken, RaftGroup, blocking};
use phoenixmldb_shard::limits::COLLECTED_DOCUMENTS_MAX;
use phoenixmldb_shard::split::SplitState;
use phoenixmldb_shard::{ShardCommand, meta};
use phoenixmldb_store::keyspace::{self, MetaTag};
use phoenixmldb_store::version_gc;
use phoenixmldb_types::Timestamp;
use phoenixmldb_types::planted::{self, Bug};
use std::time::Duration;
use tokio::time::Instant;

impl Replicas {
    /// Continues the current pass. Begins a new one if it is time and a commit has followed the last pass.
    pub(super) async fn collect_versions(
        &self,
        round: &Round<'_>,
        group: &RaftGroup,
        token: LeaderToken,
        timestamps: &Timestamps,
    ) -> Result<(), TransportError> {
        let shard = round.shard;
        // The parent of a split would ignore the command.
        let is_frozen = SplitState::load(&*self.kv().snapshot(), shard).map_err(|error| failed(&error))?.is_some();
        if is_frozen && !planted::on(Bug::CollectWhileCopying) {
            return Ok(());
        }
        let mut pass = round.gc_pass();
        if pass.next.is_none() {
            // Often enough that removable versions are few beside those that have to stay.
            let history_ms = self.history_ms();
            if pass.began.elapsed() < Duration::from_millis(history_ms / 4) {
                return Ok(());
            }
            let last = meta::timestamp(&*self.kv().snapshot(), shard, MetaTag::LastCommit);
            if last.map_err(|error| failed(&error))? <= pass.below {
                return Ok(());
            }
            let now = timestamps.next().await.map_err(TransportError::Clock)?;
            // Versions above the resolved timestamp stay in any case. A search for them would find the same documents
            // again and again.
            let resolved = meta::timestamp(&*self.kv().snapshot(), shard, MetaTag::Resolved);
            let resolved = resolved.map_err(|error| failed(&error))?;
            let below = Timestamp::from_ms(now.ms().saturating_sub(history_ms)).min(resolved);
            if below <= pass.below {
                round.save_gc_pass(GcPass { began: Instant::now(), ..pass });
                return Ok(());
            }
            pass = GcPass { began: Instant::now(), below, next: Some(keyspace::shard_range(shard).start) };
        }
        for _ in 0..GC_STEPS_MAX {
            let Some(from) = pass.next.take() else { break };
            let limits = (COLLECTED_DOCUMENTS_MAX, GC_VERSIONS_READ_MAX);
            let found = blocking(|| version_gc::find(&*self.kv().snapshot(), shard, pass.below, Some(from), limits));
            let found = found.map_err(|error| failed(&error))?;
            pass.next = match found.documents.first() {
                None => found.next,
                // One command removes a limited number of versions. The next step starts at the same document and finds
                // the rest.
                Some((container, name)) => Some(keyspace::document(shard, *container, name)),
            };
            if !found.documents.is_empty() {
                let command = ShardCommand::CollectGarbage { below: pass.below, documents: found.documents };
                let proposed = group.propose_as(token, Bytes::from(command.to_bytes())).await;
                proposed.map_err(|error| self.group_error(group, &error))?;
            }
        }
        round.save_gc_pass(pass);
        Ok(())
    }
}
