//! The server processes under test, scaled down so that a hundred documents take the access paths of millions.

use crate::shared::Servers;
use phoenixmldb_client::Client;
use phoenixmldb_client::admin_v1::{ClusterSnapshot, SplitShardRequest};
use phoenixmldb_local::wait_for;

pub(super) struct ScaledServers {
    servers: Servers,
    shards: u32,
}

impl ScaledServers {
    /// The processes do not run until the first [`Self::restart`].
    pub(super) fn new(nodes: usize) -> Self {
        let shards = 2;
        let mut servers = Servers::new(nodes, shards, &[]);
        if let Some(program) = std::env::var_os("PHOENIXMLDB_MODEL_SERVER") {
            servers.cluster.nodes.iter_mut().for_each(|node| node.set_program(program.clone().into()));
        }
        Self { servers, shards }
    }

    pub(super) const fn client(&self) -> &Client {
        &self.servers.client
    }

    fn set_variable(&mut self, name: &str, value: &str) {
        self.servers.cluster.nodes.iter_mut().for_each(|node| node.set_variable(name, value));
    }

    /// From the next restart on, even the smallest containers get columns.
    pub(super) fn enable_columns(&mut self) {
        self.set_variable("PHOENIXMLDB_SCALE_COLUMNS", "1");
    }

    /// Kills all nodes, and starts them with a document cache of this size, and this budget for inline attempts.
    pub(super) async fn restart(&mut self, cache_bytes: u64, inline_budget: &str) {
        self.set_variable("PHOENIXMLDB_SCALE_INLINE", inline_budget);
        self.set_variable("PHOENIXMLDB_SCALE_DOWN", &cache_bytes.to_string());
        self.servers.restart().await;
    }

    /// Begins a split. Later writes and queries overlap with it.
    pub(super) async fn split(&mut self) {
        self.finish_split().await;
        self.shards += 1;
        let request = SplitShardRequest { total: Some(self.shards), ..SplitShardRequest::default() };
        self.client().split_shard(request).await.unwrap();
    }

    pub(super) async fn finish_split(&self) {
        let is_done = |cluster: &ClusterSnapshot| {
            cluster.shards.len() == self.shards as usize
                && cluster.operations.iter().all(|operation| operation.id == "erase")
                && phoenixmldb_status::healthy(cluster)
        };
        wait_for(self.client(), "the end of the split", is_done).await.unwrap();
    }
}
