//! Lets a stale read ask only the shards that it needs for their resolved timestamps.
//!
//! Which shards those are turns out while the read runs. An attempt may use only the shards that its timestamp *covers*. It fails
//! when it wants another, and the next attempt covers all that it has wanted.

use crate::coordinator::Coordinator;
use crate::documents::coverage::Coverage;
use crate::documents::read_point::ReadPoint;
use crate::limits::NARROW_STALE_ATTEMPTS_MAX;
use parking_lot::Mutex;
use phoenixmldb_protocol::error::CoordinatorError;
use phoenixmldb_protocol::transport::Read;
use phoenixmldb_types::ShardId;
use std::sync::Arc;
use tokio::time::Instant;

pub struct StaleAttempts<'a> {
    coordinator: &'a Coordinator,
    at: Option<u64>,
    deadline: Instant,
    last: Option<Arc<Coverage>>,
    narrow_left: usize,
}

impl<'a> StaleAttempts<'a> {
    pub const fn new(coordinator: &'a Coordinator, at: Option<u64>, deadline: Instant) -> Self {
        Self { coordinator, at, deadline, last: None, narrow_left: NARROW_STALE_ATTEMPTS_MAX }
    }

    /// For a read that cannot be repeated. Its only attempt covers all shards.
    pub const fn once(coordinator: &'a Coordinator, at: Option<u64>, deadline: Instant) -> Self {
        Self { coordinator, at, deadline, last: None, narrow_left: 0 }
    }

    /// The shards that the next attempt covers; `None` for all.
    fn narrow_shards(&mut self) -> Option<Vec<ShardId>> {
        self.narrow_left = self.narrow_left.checked_sub(1)?;
        if let Some(last) = &self.last {
            return Some(last.wanted.lock().iter().copied().collect());
        }
        let router = self.coordinator.router();
        let map = router.map().ok()?;
        let shards = &map.shards.shards;
        let is_own = |shard: &&phoenixmldb_types::Shard| shard.replicas.iter().any(|one| one.node == *router.own());
        // Asking a replica on this node takes no message.
        let own = shards.iter().find(is_own).or(shards.first())?;
        (!shards.iter().all(|shard| is_own(&shard))).then(|| vec![own.id])
    }

    /// The coordinator and the timestamp of the next attempt. Repeat it if it fails and [`Coordinator::lacks_coverage`].
    pub async fn next(&mut self) -> Result<(Coordinator, ReadPoint), CoordinatorError> {
        let Self { coordinator, at, deadline, .. } = *self;
        if let Some(shards) = self.narrow_shards()
            && let Ok((point, _)) = coordinator.stale_point(&shards, at, deadline, false).await
        {
            let coverage =
                Coverage { read: point.read, covered: shards.into_iter().collect(), wanted: Mutex::default() };
            let coverage = self.last.insert(Arc::new(coverage)).clone();
            return Ok((coordinator.with_coverage(Some(coverage)), point));
        }
        // A shard that is out of reach is an error only when the attempt reads it.
        let (point, _) = coordinator.stale_point(&coordinator.router().shards()?, at, deadline, true).await?;
        Ok((coordinator.with_coverage(None), point))
    }
}

impl Coordinator {
    /// Error: the read is part of an attempt whose timestamp does not cover all these shards.
    pub fn check_coverage(&self, shards: &[ShardId], read: Read) -> Result<(), CoordinatorError> {
        let Some(coverage) = self.coverage().filter(|coverage| coverage.read == read) else { return Ok(()) };
        coverage.wanted.lock().extend(shards);
        // A shard that is split while it is read may be followed by items that cannot be taken back.
        let is_covered = |shard: &&ShardId| {
            coverage.covered.contains(shard)
                || coverage.covered.iter().any(|one| self.router().are_related(*one, **shard))
        };
        shards.iter().find(|shard| !is_covered(shard)).map_or(Ok(()), |shard| {
            Err(CoordinatorError::NoUsableReplica {
                shard: *shard,
                tried: "it has not been asked for a timestamp".to_owned(),
            })
        })
    }

    /// Whether the current attempt has wanted a shard that it does not cover.
    pub fn lacks_coverage(&self) -> bool {
        self.coverage().is_some_and(|coverage| !coverage.wanted.lock().is_subset(&coverage.covered))
    }
}
