//! What a shard needs from the coordinator of its node while it serves a read.

use crate::error::CoordinatorError;
use crate::memory_pool::MemoryReservation;
use crate::transport::{BlocksRequest, Read};
use async_trait::async_trait;
use phoenixmldb_types::{ClusterMap, ShardId};
use phoenixmldb_xdm::Sequence;
use phoenixmldb_xquery::distribute::FragmentPlan;
use std::sync::Arc;
use tokio::time::Instant;

/// All documents of a container, in the order of their names.
pub struct JoinedDocuments {
    pub documents: Sequence,
    /// The documents count as memory of a query until this is dropped.
    pub memory: Box<dyn Send + Sync>,
}

#[async_trait]
pub trait ClusterAccess: Send + Sync {
    fn map(&self) -> Option<Arc<ClusterMap>>;

    /// An empty share of the memory of all queries of this node.
    fn reservation(&self) -> MemoryReservation;

    /// The plan of a fragment, from a cache.
    fn plan(&self, fragment: &str) -> phoenixmldb_xdm::error::Result<Arc<FragmentPlan>>;

    /// Fetches the documents of a container for a join. Blocks the thread, which must belong to the runtime without being
    /// one of its workers.
    fn joined_documents(
        &self,
        container: &str,
        read: Read,
        deadline: Instant,
    ) -> Result<JoinedDocuments, CoordinatorError>;

    /// An intact block from a replica on another node. Error: what each of them has answered.
    async fn intact_block(&self, shard: ShardId, request: &BlocksRequest) -> Result<Vec<u8>, String>;
}
