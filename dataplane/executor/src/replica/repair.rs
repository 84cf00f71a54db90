//! Replaces a damaged block by that of another replica, when a read has found it.
//!
//! The block is written without the log: every replica has, or had, the same bytes under the same key, so the replicas only become equal
//! again.

use super::state::InstallGuard;
use crate::error::failed;
use crate::metrics::{Counters, increment};
use phoenixmldb_protocol::cluster_access::ClusterAccess;
use phoenixmldb_protocol::transport::{BlocksRequest, TransportError};
use phoenixmldb_runtime::blocking::run_blocking;
use phoenixmldb_store::content::{self, DamagedBlock};
use phoenixmldb_store::mvcc::{self, VersionInfo};
use phoenixmldb_store::{Batch, Cf, Kv, KvError, Snapshot, keyspace};
use phoenixmldb_types::{ContainerId, DocumentName, ShardId};

/// A version of a document in a replica of this node.
pub struct StoredVersion<'a> {
    pub kv: &'a dyn Kv,
    pub guard: &'a InstallGuard,
    pub counters: &'a Counters,
    /// The way to the other replicas; `None`: they are not to be asked.
    pub coordinator: Option<&'a dyn ClusterAccess>,
    pub shard: ShardId,
    pub container: ContainerId,
    pub name: &'a DocumentName,
    pub info: &'a VersionInfo,
}

impl StoredVersion<'_> {
    /// Goes on with a read that has found a damaged block: repairs it and reads again, as often as it takes.
    pub async fn repair_and_read<T>(
        &self,
        damaged: DamagedBlock,
        read: impl Fn(&dyn Snapshot) -> Result<T, DamagedBlock>,
    ) -> Result<T, TransportError> {
        self.repair_all(damaged, read, Some(self.name)).await
    }

    /// As [`Self::repair_and_read`], for background work. Its errors reach the log and the status, so they name no document.
    pub async fn repair_for_job<T>(
        &self,
        damaged: DamagedBlock,
        read: impl Fn(&dyn Snapshot) -> Result<T, DamagedBlock>,
    ) -> Result<T, TransportError> {
        self.repair_all(damaged, read, None).await
    }

    /// `shown` is the name that errors may have.
    async fn repair_all<T>(
        &self,
        mut damaged: DamagedBlock,
        read: impl Fn(&dyn Snapshot) -> Result<T, DamagedBlock>,
        shown: Option<&DocumentName>,
    ) -> Result<T, TransportError> {
        // The reader's snapshot may be older than a repair of this block.
        self.guard.check()?;
        if let Ok(found) = read(&*self.kv.snapshot()) {
            return Ok(found);
        }
        loop {
            // A snapshot that is being installed, or the collection of an old version, leaves blocks missing that are not damaged.
            self.guard.check()?;
            if !self.exists().map_err(failed)? {
                return Err(TransportError::Unreachable("the version was removed while it was being read".to_owned()));
            }
            increment(&self.counters.damaged_blocks);
            self.repair(&damaged, shown).await?;
            match read(&*self.kv.snapshot()) {
                Ok(found) => return Ok(found),
                Err(again) if again.place == damaged.place => {
                    return Err(self.beyond_repair(&again, shown, "the replacement is also corrupt"));
                }
                Err(next) => damaged = next,
            }
        }
    }

    fn document(&self) -> Vec<u8> {
        keyspace::document(self.shard, self.container, self.name)
    }

    fn exists(&self) -> Result<bool, KvError> {
        Ok(mvcc::version(&*self.kv.snapshot(), &self.document(), self.info.commit_ts)?.is_some())
    }

    async fn repair(&self, damaged: &DamagedBlock, shown: Option<&DocumentName>) -> Result<(), TransportError> {
        let coordinator =
            self.coordinator.ok_or_else(|| self.beyond_repair(damaged, shown, "no other replica was contacted"))?;
        let (container, name, version) = (self.container, self.name.clone(), self.info.commit_ts);
        let places = u32::try_from(damaged.place).into_iter().collect();
        let request = BlocksRequest { container, name, version, places, is_repair: true, wanted: None };
        let block = coordinator.intact_block(self.shard, &request).await;
        let block = block.map_err(|tried| self.beyond_repair(damaged, shown, &tried))?;
        let key = content::key(&self.document(), self.info, damaged.place).ok_or_else(|| failed(&damaged.error))?;
        // The answer may have taken a while. A block of a version that is gone would stay for ever.
        self.guard.check()?;
        if self.exists().map_err(failed)? {
            let mut batch = Batch::default();
            batch.put(Cf::Block, key, block);
            // The write may wait for the disk, however small it is.
            run_blocking(usize::MAX, || self.kv.write(batch)).map_err(failed)?;
            increment(&self.counters.repaired_blocks);
            tracing::warn!(
                "{}; the block was repaired from another replica. Check this node's disk",
                self.describe(damaged, None)
            );
        }
        Ok(())
    }

    /// The log gets the version in place of the `name`, which a purge could not remove from it.
    fn describe(&self, DamagedBlock { place, error }: &DamagedBlock, name: Option<&DocumentName>) -> String {
        let map = self.coordinator.and_then(ClusterAccess::map);
        let container = map.iter().flat_map(|map| &map.containers).find(|known| known.id == self.container.base());
        let container =
            container.map_or_else(|| format!("container {}", self.container.0), |known| known.name.to_string());
        let document = match name {
            Some(name) => format!("{container}/{name}"),
            None => format!("a document of {container} with the version {}", self.info.commit_ts),
        };
        format!("block {place} of {document} in shard {} cannot be read: {error}", self.shard)
    }

    fn beyond_repair(&self, damaged: &DamagedBlock, shown: Option<&DocumentName>, why: &str) -> TransportError {
        let next = "write the document again, or restore it from a backup";
        let message = |name| format!("{}; the block was not repaired ({why}): {next}", self.describe(damaged, name));
        let logged = format!("{}; phoenixmldb-admin check names the document", message(None));
        tracing::error!("{logged}");
        TransportError::Failed(if shown.is_some() { message(shown) } else { logged })
    }
}
