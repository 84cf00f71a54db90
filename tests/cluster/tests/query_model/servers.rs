//! The server processes under test, scaled down so that a hundred documents take the access paths of millions.

use phoenixmldb_client::Client;
use phoenixmldb_client::admin_v1::{ClusterSnapshot, SplitShardRequest};
use phoenixmldb_cluster_tests::{LONG_TIMEOUTS, client, healthy};
use phoenixmldb_local::{LocalCluster, LocalNode, free_ports, wait_for};
use std::path::Path;

pub(super) struct Servers {
    cluster: LocalCluster,
    shards: u32,
    pub(super) client: Client,
}

impl Servers {
    /// The processes do not run until the first [`Self::restart`].
    pub(super) fn new(folder: &Path, nodes: usize) -> Self {
        let mut cluster = match nodes {
            1 => LocalCluster { nodes: vec![LocalNode::single(folder, free_ports(1).unwrap()[0]).unwrap()] },
            _ => LocalCluster::combined(folder, nodes, LONG_TIMEOUTS).unwrap(),
        };
        let shards = 2;
        for node in &mut cluster.nodes {
            node.set_arg("--shards", &shards.to_string());
            if let Some(program) = std::env::var_os("PHOENIXMLDB_MODEL_SERVER") {
                node.set_program(program.into());
            }
        }
        let client = client(cluster.nodes.iter().map(|node| node.client.clone()).collect());
        Self { cluster, shards, client }
    }

    /// From the next restart on, even the smallest containers get columns.
    pub(super) fn enable_columns(&mut self) {
        self.cluster.nodes.iter_mut().for_each(|node| node.set_variable("PHOENIXMLDB_SCALE_COLUMNS", "1"));
    }

    /// Kills all nodes, and starts them with a document cache of this size.
    pub(super) async fn restart(&mut self, cache_bytes: u64) {
        for node in &mut self.cluster.nodes {
            assert_eq!(node.ended(), None);
            node.kill().unwrap();
            node.set_variable("PHOENIXMLDB_SCALE_DOWN", &cache_bytes.to_string());
        }
        self.cluster.start().unwrap();
        healthy(&self.client).await;
    }

    /// Begins a split. Later writes and queries overlap with it.
    pub(super) async fn split(&mut self) {
        self.finish_split().await;
        self.shards += 1;
        let request = SplitShardRequest { total: Some(self.shards), ..SplitShardRequest::default() };
        self.client.split_shard(request).await.unwrap();
    }

    pub(super) async fn finish_split(&self) {
        let is_done = |cluster: &ClusterSnapshot| {
            cluster.shards.len() == self.shards as usize
                && cluster.operations.is_empty()
                && phoenixmldb_status::healthy(cluster)
        };
        wait_for(&self.client, "the end of the split", is_done).await.unwrap();
    }
}
