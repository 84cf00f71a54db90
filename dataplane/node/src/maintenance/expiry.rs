//! Deletes the expired documents of the shards that are led here.
//!
//! They are ordinary conditional deletes, so a concurrent update wins, and directories, indexes and feeds follow. The
//! sweeps of a node take turns, so that a large backlog in one container does not hold up the others.

use crate::error::failed;
use crate::limits::{
    EXPIRY_BATCH_DOCUMENTS, EXPIRY_DELETE_MS_MAX, EXPIRY_INDEXED_DOCUMENTS, EXPIRY_INTERVAL_MS_MAX,
    GC_VERSIONS_READ_MAX, SWEEPS_PER_PERIOD_MIN,
};
use crate::replicas::Replicas;
use futures::future::join_all;
use phoenixmldb_memory::Account;
use phoenixmldb_protocol::transport::TransportError;
use phoenixmldb_runtime::jobs::{Failure, Job, Next};
use phoenixmldb_runtime::threads::run_in_background;
use phoenixmldb_shard::age::Ages;
use phoenixmldb_shard::retention;
use phoenixmldb_store::kv::Caching;
use phoenixmldb_store::visible::VisibleVersions;
use phoenixmldb_store::{KvError, Snapshot, keyspace};
use phoenixmldb_types::planted::{self, Bug};
use phoenixmldb_types::{ContainerId, DocumentName, MapContainer, ShardId, Timestamp};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::time::{Instant, sleep_until, timeout};

/// The search of one container on one shard.
#[derive(Default)]
struct Sweep {
    /// When it was last due.
    begun: Option<Instant>,
    /// The last name that a running sweep has seen.
    after: Option<DocumentName>,
    /// No document that the sweep has passed, or that was written since, is older.
    oldest: Timestamp,
}

struct Expired {
    name: DocumentName,
    version: Timestamp,
}

impl Sweep {
    fn is_due(&self, container: &MapContainer) -> bool {
        let interval_ms = (container.retention.expire_after_ms / SWEEPS_PER_PERIOD_MIN).min(EXPIRY_INTERVAL_MS_MAX);
        self.after.is_some() || self.begun.is_none_or(|begun| begun.elapsed() >= Duration::from_millis(interval_ms))
    }

    fn next_batch(
        &mut self,
        view: &dyn Snapshot,
        shard: ShardId,
        container: ContainerId,
        cutoff: Timestamp,
    ) -> Result<Vec<Expired>, KvError> {
        let keys = keyspace::name_range(shard, container, "", self.after.take().as_ref().map(DocumentName::as_str));
        let mut documents = VisibleVersions::new(view, keys, Timestamp::MAX, Caching::Bypass);
        let mut expired = Vec::new();
        let mut read = 0;
        while let Some((name, info)) = documents.next_document()? {
            read += 1;
            if info.commit_ts <= cutoff {
                expired.push(Expired { name: name.clone(), version: info.commit_ts });
            } else {
                self.oldest = self.oldest.min(info.commit_ts);
            }
            if expired.len() == EXPIRY_BATCH_DOCUMENTS || read == GC_VERSIONS_READ_MAX {
                self.after = Some(name);
                break;
            }
        }
        Ok(expired)
    }

    /// Deletes the next batch.
    async fn step(
        &mut self,
        replicas: &Replicas,
        shard: ShardId,
        container: &MapContainer,
        ages: &Ages,
    ) -> Result<(), TransportError> {
        let begun = Instant::now();
        let cutoff = ages.older_than(container.retention.expire_after_ms);
        if self.after.is_none() {
            self.begun = Some(begun);
            // The period of restored documents begins when they become visible, however long the restore has taken.
            if container.restored_at.is_some_and(|restored_at| cutoff < restored_at) {
                return Ok(());
            }
            if cutoff < self.oldest || planted::on(Bug::ExpireSkipsIdle) && self.oldest > Timestamp::ZERO {
                return Ok(());
            }
            self.oldest = replicas.newest_resolved(shard).map_err(|error| failed(&error))?;
        }
        let guard = replicas.state_changes(shard).guard();
        let find = || self.next_batch(&*replicas.kv().snapshot(), shard, container.id, cutoff);
        let expired = run_in_background(find).map_err(|error| failed(&error))?;
        guard.check()?;
        if expired.is_empty() {
            return Ok(());
        }
        confirm_settings(replicas, shard, container).await?;
        let coordinator = replicas.coordinator()?;
        let limit = Duration::from_millis(EXPIRY_DELETE_MS_MAX);
        let has_entries = container.maintained_directories().next().is_some();
        let mut deleted = 0;
        for some in expired.chunks(if has_entries { EXPIRY_INDEXED_DOCUMENTS } else { EXPIRY_BATCH_DOCUMENTS }) {
            let deletes =
                Vec::from_iter(some.iter().map(|one| coordinator.expire(container, &one.name, one.version, limit)));
            let outcomes = Account::default().scope(join_all(deletes)).await;
            let count = outcomes.iter().filter(|outcome| outcome.is_ok()).count();
            deleted += count;
            // The others would wait for the same fault, one after another. Documents that fail quickly hold up nothing.
            if count == 0 && begun.elapsed() >= limit {
                break;
            }
        }
        replicas.counters().expired_documents.fetch_add(deleted as u64, Ordering::Relaxed);
        if deleted < expired.len() {
            self.oldest = Timestamp::ZERO;
        }
        sleep_until(begun + Duration::from_secs(expired.len() as u64) / replicas.sizing.expired_per_s).await;
        Ok(())
    }
}

/// Error: this node's map may be outdated. A change of the settings is acknowledged once the shards have it.
async fn confirm_settings(replicas: &Replicas, shard: ShardId, container: &MapContainer) -> Result<(), TransportError> {
    let group = replicas.group(shard)?;
    let confirmed = timeout(Duration::from_millis(EXPIRY_DELETE_MS_MAX), group.read_barrier()).await;
    confirmed.map_err(|error| failed(&error))?.map_err(|error| replicas.group_error(&group, &error))?;
    replicas.check_serving(shard)?;
    match retention::get(&*replicas.kv().snapshot(), shard, container.id).map_err(|error| failed(&error))? {
        Some(known) if known.settings == container.retention => Ok(()),
        Some(_) | None => Err(failed(&"the settings are being changed")),
    }
}

/// Sweeps whichever shards this node leads.
pub(crate) struct Expiry {
    replicas: Arc<Replicas>,
    sweeps: BTreeMap<(ShardId, ContainerId), Sweep>,
}

impl Expiry {
    pub(crate) const fn new(replicas: Arc<Replicas>) -> Self {
        Self { replicas, sweeps: BTreeMap::new() }
    }
}

#[phoenixmldb_types::boxed]
impl Job for Expiry {
    async fn step(&mut self) -> Result<Next, Failure> {
        let Self { replicas, sweeps } = self;
        let Some(map) = replicas.map() else { return Ok(Next::Later) };
        let mut is_unfinished = false;
        let mut failure = None;
        let expires = |one: &&MapContainer| one.retention.expire_after_ms > 0 && !map.restores.contains_key(&one.name);
        let containers: Vec<_> = map.containers.iter().filter(expires).collect();
        let mut known = std::mem::take(sweeps);
        let mut ages = None;
        for container in containers {
            for shard in replicas.led() {
                let key = (shard, container.id);
                let sweep = sweeps.entry(key).or_insert(known.remove(&key).unwrap_or_default());
                if map.shards.shard(shard).is_none() || !sweep.is_due(container) {
                    continue;
                }
                if ages.is_none() {
                    ages = Some(replicas.ages().await);
                }
                let Some(Some(ages)) = &ages else { continue };
                if let Err(error) = Box::pin(sweep.step(replicas, shard, container, ages)).await {
                    failure = Some(format!("container {} on shard {shard}: {error}", container.name).into());
                    *sweep = Sweep::default();
                }
                is_unfinished |= sweep.after.is_some();
                tokio::task::yield_now().await;
            }
        }
        Next::after_parts(is_unfinished, failure)
    }
}
