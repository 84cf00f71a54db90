//! Garbage collection of old versions.
//!
//! ```text
//!  on the leader, now and then: find documents with versions below the safe point, on a view
//!    ─► CollectGarbage { below, documents } through the log ─► every replica removes the same versions
//! ```
//!
//! A reader checks the safe point in the view that it reads from: what it can see there has not been removed.

use super::progress::{Cursor, GcPass};
use crate::error::failed;
use crate::limits::{GC_STEPS_MAX, GC_VERSIONS_READ_MAX, SWEEPS_PER_PERIOD_MIN};
use crate::replicas::Replicas;
use crate::timestamps::Timestamps;
use phoenixmldb_protocol::transport::TransportError;
use phoenixmldb_raft::{LeaderToken, RaftGroup, blocking};
use phoenixmldb_shard::limits::COLLECTED_DOCUMENTS_MAX;
use phoenixmldb_shard::retention::{self, ContainerRetention};
use phoenixmldb_shard::split::SplitState;
use phoenixmldb_shard::{ShardCommand, meta, safe_point};
use phoenixmldb_store::keyspace::{self, MetaTag};
use phoenixmldb_store::version_gc;
use phoenixmldb_types::planted::{self, Bug};
use phoenixmldb_types::site::Phase;
use phoenixmldb_types::{ClusterMap, ShardId, Timestamp};
use std::time::Duration;
use tokio::time::Instant;

impl Replicas {
    /// Continues the current pass. Begins a new one if it is time and there can be new garbage.
    pub(super) async fn collect_versions(
        &self,
        cursor: &Cursor<'_>,
        group: &RaftGroup,
        token: LeaderToken,
        timestamps: &Timestamps,
    ) -> Result<(), TransportError> {
        let shard = cursor.shard;
        // The parent of a split would ignore the command.
        let is_frozen = SplitState::load(&*self.kv().snapshot(), shard).map_err(|error| failed(&error))?.is_some();
        if is_frozen && !planted::on(Bug::CollectWhileCopying) {
            return Ok(());
        }
        let map = self.map().ok_or(TransportError::NoReplica)?;
        let pinned = self.pinned(shard, group)?.unwrap_or(Timestamp::MAX).min(self.needed_by_standby(&map, group));
        let mut pass = cursor.gc_pass();
        if pass.next.is_none() {
            // Often enough that removable versions are few beside those that have to stay.
            let history_ms = self.history_ms();
            if pass.began.elapsed() < Duration::from_millis(history_ms / 4) {
                return Ok(());
            }
            pass = self.next_gc_pass(shard, pass, pinned, timestamps).await?;
        }
        pass.below = pass.below.min(pinned);
        for _ in 0..GC_STEPS_MAX {
            let Some(from) = pass.next.take() else { break };
            let histories = raised_floors(&self.retentions(shard)?, &pass);
            let floors = histories.iter().map(|history| (history.container, history.floor)).collect();
            let limits = (COLLECTED_DOCUMENTS_MAX, GC_VERSIONS_READ_MAX);
            let find = || {
                version_gc::find_below_floors(&*self.kv().snapshot(), shard, pass.below, &floors, Some(from), limits)
            };
            let found = blocking(find).map_err(|error| failed(&error))?;
            let Some((container, name)) = found.documents.first() else {
                pass.next = found.next;
                continue;
            };
            // One command removes a limited number of versions. The next step starts at the same document and finds
            // the rest.
            pass.next = Some(keyspace::document(shard, *container, name));
            let has_garbage =
                |history: &ContainerRetention| found.documents.iter().any(|(id, _)| id.base() == history.container);
            let mut commands: Vec<_> =
                histories.into_iter().filter(has_garbage).map(ShardCommand::SetRetention).collect();
            commands.push(ShardCommand::CollectGarbage { below: pass.below, documents: found.documents });
            for command in commands {
                self.propose(group, token, &crate::standby::in_era(&map, command)).await?;
            }
        }
        cursor.save_gc_pass(pass);
        Ok(())
    }

    /// The oldest timestamp at which a standby reads: this cluster, or the one that follows it. A full disk overrides the latter.
    fn needed_by_standby(&self, map: &ClusterMap, group: &RaftGroup) -> Timestamp {
        match (&map.site.standby, &map.site.hold) {
            (Some(standby), _) => {
                let oldest = if let Phase::Diverged(common) = standby.phase { Some(common) } else { standby.safe_time };
                Timestamp::from_ms(oldest.unwrap_or_default().ms().saturating_sub(self.history_ms()))
            }
            (None, Some(hold)) if hold.lapse.is_none() && !group.has_full_member() => hold.from,
            (None, _) => Timestamp::MAX,
        }
    }

    /// The oldest snapshot that the shard keeps for a backup.
    fn pinned(&self, shard: ShardId, group: &RaftGroup) -> Result<Option<Timestamp>, TransportError> {
        let pins = self.coordinator()?.snapshot_pins();
        let now = Instant::now();
        if pins.oldest(Timestamp::ZERO, now).is_none() || group.has_full_member() {
            return Ok(None);
        }
        let safe_point = safe_point::get(&*self.kv().snapshot(), shard).map_err(|error| failed(&error))?;
        let histories = self.retentions(shard)?.into_iter().filter(|known| known.settings.history_ms > 0);
        Ok(pins.oldest(histories.map(|history| history.floor).fold(safe_point, Timestamp::min), now))
    }

    fn retentions(&self, shard: ShardId) -> Result<Vec<ContainerRetention>, TransportError> {
        retention::all(&*self.kv().snapshot(), shard).map_err(|error| failed(&error))
    }

    /// A new pass or, if that could find nothing, the finished one.
    async fn next_gc_pass(
        &self,
        shard: ShardId,
        last: GcPass,
        pinned: Timestamp,
        timestamps: &Timestamps,
    ) -> Result<GcPass, TransportError> {
        let stored = |tag| meta::timestamp(&*self.kv().snapshot(), shard, tag).map_err(|error| failed(&error));
        let last_commit = stored(MetaTag::LastCommit)?;
        let retentions = self.retentions(shard)?;
        let revisions = retentions.iter().map(|one| one.settings.revision).sum();
        let histories = raised_floors(&retentions, &last);
        // History ages, and can be shortened, without any commit.
        let has_aged = |history: &ContainerRetention| {
            history.floor < last_commit
                && last.began.elapsed() >= Duration::from_millis(history.settings.history_ms / SWEEPS_PER_PERIOD_MIN)
        };
        let is_history_due = revisions != last.revisions || histories.iter().any(has_aged);
        if last_commit <= last.below && !is_history_due {
            return Ok(last);
        }
        let now = timestamps.next().await.map_err(TransportError::Clock)?;
        // Versions above the resolved timestamp stay in any case. A search for them would find the same documents
        // again and again.
        let below =
            Timestamp::from_ms(now.ms().saturating_sub(self.history_ms())).min(stored(MetaTag::Resolved)?).min(pinned);
        if below <= last.below && !is_history_due {
            return Ok(GcPass { began: Instant::now(), ..last });
        }
        // Without an answer, no floor rises in this pass.
        let ages = if histories.is_empty() { None } else { self.ages().await }.unwrap_or_default();
        Ok(GcPass { began: Instant::now(), below, next: Some(keyspace::shard_range(shard).start), ages, revisions })
    }
}

/// The containers with history, each with the floor that a pass may give it.
fn raised_floors(retentions: &[ContainerRetention], pass: &GcPass) -> Vec<ContainerRetention> {
    let raise = |known: &ContainerRetention| {
        let floor = pass.ages.older_than(known.settings.history_ms).max(known.floor).min(pass.below);
        ContainerRetention { floor, ..*known }
    };
    retentions.iter().filter(|known| known.settings.history_ms > 0).map(raise).collect()
}
