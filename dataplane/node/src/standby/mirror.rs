//! Repeats on a standby what its primary has removed without writing a version: purges, and dropped value directories.
//!
//! The primary keeps no list of purged names. The standby asks it which of its own deleted documents have lost their history.

use super::export::not_yet;
use super::in_era;
use super::pull::from_primary;
use crate::replicas::{Leading, Replicas};
use phoenixmldb_protocol::transport::TransportError;
use phoenixmldb_raft::blocking;
use phoenixmldb_shard::purge::Purge;
use phoenixmldb_shard::standby::{ExportRequest, Floors, Progress, Purged, StandbyCommand, Tombstone, tombstones};
use phoenixmldb_shard::{ShardCommand, value_directories};
use phoenixmldb_store::{keyspace, mvcc};
use phoenixmldb_types::{ClusterMap, Timestamp};

const JOB: &str = "standby purges";

impl Replicas {
    /// Returns whether there was nothing to do.
    pub(crate) async fn mirror_removals(&self, leading: Leading<'_>, map: &ClusterMap) -> bool {
        let Some(safe_time) = map.site.standby.as_ref().and_then(|standby| standby.safe_time) else { return true };
        let Some(claim) = self.jobs.claim(JOB, leading.shard.0) else { return false };
        let purged = Box::pin(self.mirror_purges(leading, map, safe_time)).await;
        let mirrored = self.remove_dropped_directories(leading, map).await.and(purged);
        claim.record(mirrored.is_ok());
        mirrored
            .inspect_err(
                |error| tracing::debug!(shard = %leading.shard, %error, "failed to repeat a purge; will retry"),
            )
            .is_ok()
    }

    async fn remove_dropped_directories(&self, leading: Leading<'_>, map: &ClusterMap) -> Result<(), TransportError> {
        for container in map.containers.iter().filter(|container| container.rules.schema_revision > 0) {
            for number in
                self.read_state(leading.shard, |view, shard| value_directories::dropped(view, shard, container))?
            {
                let remove = ShardCommand::RemoveDirectory { container: container.id, number };
                self.propose(leading.group, leading.token, &in_era(map, remove)).await?;
            }
        }
        Ok(())
    }

    /// A purge cannot be undone, so only deletions up to the safe time are looked at.
    async fn mirror_purges(
        &self,
        leading: Leading<'_>,
        map: &ClusterMap,
        safe_time: Timestamp,
    ) -> Result<(), TransportError> {
        let Leading { shard, group, token, .. } = leading;
        let Progress { purges, mirrored, .. } = self.read_state(shard, Progress::load)?;
        let until = purges.requested.min(safe_time);
        if until <= mirrored {
            return Ok(());
        }
        let (extent, range) =
            (purges.extent_after(mirrored), map.shards.range_of(shard).ok_or(TransportError::NoReplica)?);
        let mut floors = Floors::default();
        let affected = map.stored_containers().filter(|container| extent.contains(container.id));
        // The directory comes first, so that no entry ever leads to a version that is gone.
        for container in Vec::from_iter(affected.flat_map(|container| [container.id.directory(), container.id])) {
            let mut keys = keyspace::container_range(shard, container);
            loop {
                let (found, next) =
                    blocking(|| self.read_state(shard, |view, _| tombstones(view, keys.clone(), safe_time)))?;
                if !found.is_empty() {
                    let request = ExportRequest::Purged(range, found.clone());
                    let answer = self.ask_for_export(map, shard.0, &request).await.map_err(from_primary)?;
                    let answer = Purged::from_bytes(&answer).map_err(|error| not_yet(error.to_string()))?;
                    floors = answer.floors;
                    let gone =
                        found.into_iter().zip(answer.are_gone).filter_map(|(one, is_gone)| is_gone.then_some(one));
                    self.purge_behind(leading, map, gone.collect(), safe_time).await?;
                }
                let Some(next) = next else { break };
                keys.start = next;
                tokio::task::yield_now().await;
            }
        }
        self.propose(group, token, &ShardCommand::Standby(map.site.era, StandbyCommand::Mirrored(until, floors)))
            .await
            .map(drop)
    }

    /// Erases the versions behind tombstones of one container.
    async fn purge_behind(
        &self,
        leading: Leading<'_>,
        map: &ClusterMap,
        tombstones: Vec<Tombstone>,
        safe_time: Timestamp,
    ) -> Result<(), TransportError> {
        let mut purges: Vec<Purge> = Vec::new();
        for (container, name, at) in tombstones {
            let document = keyspace::document(leading.shard, container, &name);
            let last = self.read_state(leading.shard, |view, _| mvcc::record_at(view, &document, safe_time))?;
            // Documents that are still deleted share one command.
            let until = if last.is_some_and(|record| record.commit_ts() == at) { safe_time } else { at };
            match purges.iter_mut().find(|purge| purge.until == until) {
                Some(purge) => purge.names.push(name),
                None => purges.push(Purge { container, until, names: vec![name], prefix: None }),
            }
        }
        for purge in purges {
            self.purge_page(leading, &purge, |command| in_era(map, command)).await?;
        }
        Ok(())
    }
}
