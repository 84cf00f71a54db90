//! What the coordinator does for the shards of its own node.

use crate::coordinator::QueryCoordinator;
use crate::resolver::reader::{Fetched, ReadScope};
use crate::resolver::uris::ClusterResolver;
use phoenixmldb_protocol::cluster_access::ClusterAccess;
use phoenixmldb_protocol::error::engine_error;
use phoenixmldb_protocol::transport::{BlocksRequest, Read};
use phoenixmldb_types::{ClusterMap, ShardId, Visibility};
use phoenixmldb_xdm::Sequence;
use phoenixmldb_xdm::error::Result;
use phoenixmldb_xquery::Resolver;
use phoenixmldb_xquery::distribute::FragmentPlan;
use std::sync::Arc;
use tokio::time::Instant;

#[phoenixmldb_types::boxed]
impl ClusterAccess for QueryCoordinator {
    fn map(&self) -> Option<Arc<ClusterMap>> {
        self.router().map().ok()
    }

    fn plan(&self, fragment: &str) -> Result<Arc<FragmentPlan>> {
        self.fragment_plan(fragment)
    }

    fn joined_documents(
        &self,
        container: &str,
        visible: &Visibility,
        only_shard: Option<ShardId>,
        read: Read,
        deadline: Instant,
    ) -> Fetched<Sequence> {
        let resolver = ClusterResolver::new(
            self.with(self.seeing(visible.clone())),
            ReadScope { only_shard, ..ReadScope::new(read, deadline) },
        );
        let documents = resolver.collection(Some(container));
        documents.map_err(|error| resolver.reader().failure().unwrap_or_else(|| engine_error(&error, "")))
    }

    async fn intact_block(&self, shard: ShardId, request: &BlocksRequest) -> std::result::Result<Vec<u8>, String> {
        self.block_of_another_replica(shard, request).await
    }
}
