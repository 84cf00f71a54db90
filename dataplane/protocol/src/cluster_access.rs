//! What a shard needs from the coordinator of its node while it serves a read.

use crate::error::CoordinatorError;
use crate::transport::{BlocksRequest, Read};
use async_trait::async_trait;
use phoenixmldb_types::{ClusterMap, ShardId, Visibility};
use phoenixmldb_xdm::Sequence;
use phoenixmldb_xquery::distribute::FragmentPlan;
use std::sync::Arc;
use tokio::time::Instant;

#[async_trait]
pub trait ClusterAccess: Send + Sync {
    fn map(&self) -> Option<Arc<ClusterMap>>;

    /// The plan of a fragment, from a cache.
    fn plan(&self, fragment: &str) -> phoenixmldb_xdm::error::Result<Arc<FragmentPlan>>;

    /// Fetches the documents of a container for a join, in name order. Blocks the thread, which must belong to the runtime
    /// without being one of its workers.
    fn joined_documents(
        &self,
        container: &str,
        visible: &Visibility,
        shard: Option<ShardId>,
        read: Read,
        deadline: Instant,
    ) -> Result<Sequence, CoordinatorError>;

    /// An intact block from a replica on another node. Error: what each of them has answered.
    async fn intact_block(&self, shard: ShardId, request: &BlocksRequest) -> Result<Vec<u8>, String>;
}
