//! Removes the replicas of purged data from the state of a shard that is led here: stored results, columns and text indexes.

use crate::error::failed;
use crate::replicas::Replicas;
use crate::replicas::column_pace::COLUMNS_JOB;
use crate::replicas::erasures::next_turn;
use phoenixmldb_executor::{IndexingError, SegmentContents, SegmentSource};
use phoenixmldb_protocol::transport::TransportError;
use phoenixmldb_raft::{LeaderToken, RaftGroup, blocking};
use phoenixmldb_runtime::blocking::catch_panic;
use phoenixmldb_runtime::threads::run_in_background;
use phoenixmldb_shard::columns::ColumnCommand;
use phoenixmldb_shard::erasure::{DROPPED_CONTAINERS, Erasure, ErasureCommand, Extent};
use phoenixmldb_shard::{Outcome, ShardCommand, containers, session};
use phoenixmldb_store::segments::update::SegmentUpdate;
use phoenixmldb_types::{ContainerId, ShardId, boxed};
use tokio::time::Instant;

struct Settlement<'a> {
    replicas: &'a Replicas,
    shard: ShardId,
    group: &'a RaftGroup,
    token: LeaderToken,
}

/// How far the rewriting of one index has got.
#[derive(Default)]
struct Rewriting {
    /// The journal has the deletions before this position.
    journal_end: Option<u64>,
    /// The segments below this id were written before those deletions were applied to them.
    stale_below: Option<u64>,
}

impl Rewriting {
    fn next_update(&mut self, source: SegmentSource<'_>) -> Result<Option<SegmentUpdate>, IndexingError> {
        let Some((journal, manifest)) = source.progress()? else { return Ok(None) };
        if journal.start >= *self.journal_end.get_or_insert(journal.end) {
            let below = *self.stale_below.get_or_insert(manifest.revision + 1);
            if !manifest.segments.iter().any(|segment| segment.id < below && segment.removed > 0) {
                return Ok(None);
            }
        }
        Ok(source.next_step_compacting(false, self.stale_below.unwrap_or(0))?.map(|step| step.update))
    }
}

impl Settlement<'_> {
    async fn propose(&self, command: ShardCommand) -> Result<(), TransportError> {
        match self.replicas.propose(self.group, self.token, &command).await? {
            Outcome::Refused(refusal) => Err(failed(&format!("{refusal:?}"))),
            _ => Ok(()),
        }
    }

    #[boxed]
    async fn run(&self, erasure: &Erasure) -> Result<(), TransportError> {
        let map = self.replicas.map().ok_or_else(|| failed(&"the node has no cluster map"))?;
        let extent = erasure.extent_after(erasure.settled);
        self.drop_results(&extent).await?;
        for container in map.stored_containers().filter(|container| extent.contains(container.id)) {
            self.rewrite(container.id, SegmentContents::columns_for(&map)).await?;
            for index in container.index_changes.added.iter().filter(|index| index.definition.has_segments()) {
                self.rewrite(container.id, SegmentContents::Index(index)).await?;
            }
        }
        self.propose(ShardCommand::Erasure(ErasureCommand::Settle(erasure.requested))).await
    }

    async fn drop_results(&self, extent: &Extent) -> Result<(), TransportError> {
        let mut from = None;
        loop {
            let page = blocking(|| {
                let view = self.replicas.kv().snapshot();
                let (below, live) = containers::served(&*view, self.shard)?;
                let is_dropped = |id: ContainerId| id < below && !live.contains(&id);
                let is_purged = |id| extent.contains(id) || extent.contains(DROPPED_CONTAINERS) && is_dropped(id);
                session::quoting(&*view, self.shard, from.take(), is_purged)
            });
            let page = page.map_err(|error| failed(&error))?;
            if !page.found.is_empty() {
                self.propose(ShardCommand::Erasure(ErasureCommand::DropResults(page.found))).await?;
            }
            if page.next.is_none() {
                return Ok(());
            }
            from = page.next;
            tokio::task::yield_now().await;
        }
    }

    async fn rewrite(&self, container: ContainerId, contents: SegmentContents<'_>) -> Result<(), TransportError> {
        let mut rewriting = Rewriting::default();
        loop {
            let guard = self.replicas.state_changes(self.shard).guard();
            let next = || {
                let view = self.replicas.kv().snapshot();
                rewriting.next_update(SegmentSource { view: &*view, shard: self.shard, container, contents })
            };
            let update = run_in_background(|| catch_panic("erasing purged data", next));
            guard.check()?;
            let update = update.map_err(|error| failed(&error))?;
            let update = update.map_err(|error| match error {
                IndexingError::Failed(error) => failed(&error),
                IndexingError::Damaged(found) => failed(&found.2.error),
            })?;
            let Some(update) = update else { return Ok(()) };
            self.propose(match contents {
                SegmentContents::Columns(_) => ShardCommand::Columns(ColumnCommand::Update(update)),
                SegmentContents::Index(_) => ShardCommand::UpdateSegments(update),
            })
            .await?;
        }
    }
}

impl Replicas {
    /// Returns whether there was nothing to do.
    pub(crate) async fn settle_erasure(&self, shard: ShardId, group: &RaftGroup, token: LeaderToken) -> bool {
        let Ok(erasure) = Erasure::load(&*self.kv().snapshot(), shard) else { return false };
        if erasure.settled >= erasure.requested {
            return true;
        }
        let begun = Instant::now();
        let is_due = self.erasures.next_settlements.lock().get(&shard).is_none_or(|next| *next <= begun);
        // The builder of columns would only compete for the same segments.
        if is_due && let Some(_claim) = self.jobs.claim(COLUMNS_JOB, shard.0) {
            let settled = Settlement { replicas: self, shard, group, token }.run(&erasure).await;
            self.jobs.record("erasure of derived data", settled.is_ok());
            if let Err(error) = settled {
                tracing::debug!(%shard, %error, "failed to remove purged data from derived data; will retry");
            }
            self.erasures.next_settlements.lock().insert(shard, next_turn(begun));
        }
        false
    }
}
