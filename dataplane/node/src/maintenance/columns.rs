//! Builds the columns of the shards that are led here, keeps them up to date, and rebuilds those that the scrub finds wrong.

use crate::error::failed;
use crate::limits::{
    COLUMN_LARGE_DOCUMENTS_MIN, COLUMN_SEARCHED_BYTES_MIN, COLUMN_TEXT_BYTES_MIN, OVERLAPPED_SEGMENT_BYTES_MAX,
};
use crate::replicas::Replicas;
use crate::replicas::column_pace::{Backlog, COLUMNS_JOB, ColumnBuilds, Pace};
use phoenixmldb_executor::limits::SHREDDED_BYTES_MAX;
use phoenixmldb_executor::{IndexingError, SegmentContents, SegmentSource, SegmentStep, check_columns};
use phoenixmldb_protocol::transport::TransportError;
use phoenixmldb_raft::{LeaderToken, RaftGroup};
use phoenixmldb_runtime::blocking::catch_panic;
use phoenixmldb_runtime::threads::run_in_background;
use phoenixmldb_shard::ShardCommand;
use phoenixmldb_shard::columns::ColumnCommand;
use phoenixmldb_store::segments::IndexKeys;
use phoenixmldb_store::segments::manifest::{Manifest, Segment};
use phoenixmldb_store::{KvError, Snapshot, columns, tally};
use phoenixmldb_types::migrations::ColumnFormat;
use phoenixmldb_types::{ClusterMap, ContainerId, MapContainer, ShardId};
use std::collections::BTreeMap;
use tokio::time::Instant;

fn segments(view: &dyn Snapshot, shard: ShardId, container: ContainerId) -> Result<Vec<Segment>, KvError> {
    Ok(Manifest::get(view, &IndexKeys::of_columns(shard, container))?.segments)
}

/// Without `documents_min`, only existing columns are maintained.
fn backlog(
    view: &dyn Snapshot,
    shard: ShardId,
    container: &MapContainer,
    documents_min: Option<u64>,
) -> Result<Option<Backlog>, KvError> {
    let is_searched = || container.complete_indexes().iter().any(|index| index.definition.has_word_positions());
    let container = container.id;
    let Some(state) = columns::get(view, shard, container)? else {
        let (documents, text_bytes) = tally::newest(view, shard, container)?.unwrap_or_default().parsed;
        let is_large = documents >= COLUMN_LARGE_DOCUMENTS_MIN && text_bytes >= COLUMN_TEXT_BYTES_MIN
            || text_bytes >= COLUMN_SEARCHED_BYTES_MIN && is_searched();
        let is_worthwhile =
            |least: &u64| documents >= *least || is_large && text_bytes <= documents * SHREDDED_BYTES_MAX;
        return Ok(documents_min.filter(is_worthwhile).map(|_| Backlog::Unbuilt(documents)));
    };
    if !state.is_complete || state.compact_below > 0 && state.to_compact(&segments(view, shard, container)?).is_some() {
        return Ok(Some(Backlog::Unfinished));
    }
    Ok((state.journal.entries() > 0).then_some(Backlog::Journaled(state.journal.entries())))
}

impl Replicas {
    fn are_columns_in_demand(&self, shard: ShardId, container: ContainerId) -> bool {
        self.executor().caches().columns.is_in_demand(shard, container, Instant::now())
    }

    /// Works on the containers that are due. Returns whether none had a backlog.
    pub(crate) async fn build_columns(&self, shard: ShardId, group: &RaftGroup, token: LeaderToken) -> bool {
        let Some(map) = self.map() else { return true };
        let ColumnBuilds { documents_min, paces, .. } = &self.column_builds;
        let Some(claim) = self.jobs.claim(COLUMNS_JOB, shard.0) else { return false };
        let earlier = paces.lock().remove(&shard);
        let mut waiting = BTreeMap::new();
        let is_format_current = ColumnFormat::written_in(map.generation).is_current();
        let backlogs: Vec<_> = {
            let view = self.kv().snapshot();
            let of = |container: &MapContainer| {
                let has_index = || container.complete_indexes().iter().any(|index| !index.is_automatic());
                let may_begin = is_format_current && (self.executor().auto_index() || has_index());
                backlog(&*view, shard, container, may_begin.then_some(*documents_min))
                    .unwrap_or(Some(Backlog::Unfinished))
            };
            map.containers.iter().filter_map(|container| Some((container, of(container)?))).collect()
        };
        for &(container, backlog) in &backlogs {
            let known = earlier.as_ref().and_then(|earlier| earlier.get(&container.id).copied());
            let mut pace = known.unwrap_or_else(|| Pace::new(backlog, Instant::now()));
            // What a restart has left over has waited long enough. The child of a split must be ready when it opens.
            let is_wanted = self.are_columns_in_demand(shard, container.id)
                || earlier.is_none()
                || map.shards.shard(shard).is_none();
            if !pace.is_due(backlog, is_wanted, Instant::now()) {
                waiting.insert(container.id, pace);
            } else if let Err(TransportError::Failed(reason)) =
                Box::pin(self.build_columns_of(&map, shard, container.id, group, token)).await
            {
                tracing::warn!(%shard, container = %container.name, "building columns failed and will be retried; queries read documents meanwhile: {reason}");
                pace = Pace::new(backlog, Instant::now());
                pace.has_failed = true;
                waiting.insert(container.id, pace);
            }
        }
        claim.record(!waiting.values().any(|pace| pace.has_failed));
        paces.lock().insert(shard, waiting);
        backlogs.is_empty()
    }

    /// Ends when the segments have all that was written before the call, and none is left to rewrite.
    pub(crate) async fn build_columns_of(
        &self,
        map: &ClusterMap,
        shard: ShardId,
        container: ContainerId,
        group: &RaftGroup,
        token: LeaderToken,
    ) -> Result<(), TransportError> {
        let state = columns::get(&*self.kv().snapshot(), shard, container).map_err(|error| failed(&error))?;
        let journal_end = state.map_or(0, |state| state.journal.end);
        while !group.is_disk_full() {
            let state = columns::get(&*self.kv().snapshot(), shard, container).map_err(|error| failed(&error))?;
            if state.is_none() {
                self.propose(group, token, &ShardCommand::Columns(ColumnCommand::Build(container))).await?;
            }
            let is_complete = state.is_some_and(|state| state.is_complete);
            // Taken for each step, so that a long build does not hold up the journals of other shards.
            let turn = self.column_builds.turn(|| is_complete && self.are_columns_in_demand(shard, container)).await;
            let guard = self.state_changes(shard).guard();
            let next_step = || {
                SegmentSource {
                    view: &*self.kv().snapshot(),
                    shard,
                    container,
                    contents: SegmentContents::columns_for(map),
                }
                .next_step(true)
            };
            let step = turn.urgency.run(|| catch_panic("building columns", next_step));
            guard.check()?;
            let step =
                step.map_err(|panic| TransportError::Failed(panic.to_string()))?.map_err(|error| match error {
                    IndexingError::Failed(error) => failed(&error),
                    IndexingError::Damaged(found) => failed(&found.2.error),
                })?;
            let Some(SegmentStep { update, has_sequel }) = step else { break };
            let is_last = !has_sequel && update.journal_start >= journal_end;
            // Small updates of many shards are replicated together. Large ones would pile up in memory.
            let bytes: usize = update.parts.iter().map(|(_, value)| value.len()).sum();
            let _turn = (bytes > OVERLAPPED_SEGMENT_BYTES_MAX).then_some(turn);
            self.propose(group, token, &ShardCommand::Columns(ColumnCommand::Update(update))).await?;
            if is_last {
                break;
            }
        }
        Ok(())
    }

    /// If the shard is led here, has its wrong columns rebuilt, and the values of former versions erased from the others.
    pub(crate) async fn scrub_columns(
        &self,
        map: &ClusterMap,
        shard: ShardId,
        seed: u64,
    ) -> Result<(), TransportError> {
        let group = self.group(shard)?;
        let Some(token) = group.leadership() else { return Ok(()) };
        for container in
            map.containers.iter().filter(|one| columns::get(&*self.kv().snapshot(), shard, one.id) != Ok(None))
        {
            let guard = self.state_changes(shard).guard();
            let checked = run_in_background(|| {
                let view = self.kv().snapshot();
                check_columns(&*view, shard, container.id, seed).and_then(|()| segments(&*view, shard, container.id))
            });
            guard.check()?;
            let command = match checked {
                Ok(segments) if segments.iter().all(|segment| segment.removed == 0) => continue,
                Ok(_) => ColumnCommand::Compact(container.id),
                // A replica would stop at an entry for which it cannot read the manifest.
                Err(error @ KvError::Damaged { .. })
                    if segments(&*self.kv().snapshot(), shard, container.id).is_ok() =>
                {
                    tracing::error!(%shard, container = %container.name, %error, "the columns are rebuilt; check this node's disk and memory");
                    ColumnCommand::Build(container.id)
                }
                Err(error) => return Err(failed(&error)),
            };
            self.propose(&group, token, &ShardCommand::Columns(command)).await?;
        }
        Ok(())
    }
}
