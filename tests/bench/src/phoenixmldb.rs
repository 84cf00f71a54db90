//! A cluster of three `phoenixmldb-server` processes with both roles and default settings.

use crate::load::{Caller, System};
use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use phoenixmldb_client::admin_v1::ClusterSnapshot;
use phoenixmldb_client::v1::{Consistency, ContainerOptions};
use phoenixmldb_client::{Client, ClusterClientOptions, Credentials};
use phoenixmldb_local::{LocalCluster, LocalNode, sibling};
use phoenixmldb_local::{client, wait_for};
use phoenixmldb_status::{balanced, healthy};
use std::path::Path;

/// Default number of shards.
pub(crate) const SHARDS: usize = 16;

pub(crate) const CONTAINER: &str = "orders";

pub(crate) struct PhoenixmlDb {
    cluster: LocalCluster,
    client: Client,
}

/// The name of the same cluster when its client uses unary calls, as that of etcd does.
pub(crate) const UNARY: &str = "unary";

/// The name of a cluster with one shard, and so one Raft group for all data, as etcd has.
pub(crate) const ONE_SHARD: &str = "one-shard";

impl PhoenixmlDb {
    pub(crate) async fn start_with(folder: &Path, nodes: usize, shards: usize) -> Result<Self> {
        let (cluster, client) = formed_with(folder, nodes, shards).await?;
        client.create_container(CONTAINER, ContainerOptions::default(), false).await?;
        Ok(Self { cluster, client })
    }

    pub(crate) fn without_multiplexing(mut self) -> Result<Self> {
        self.client = Client::without_multiplexing(self.client.options().clone())?;
        Ok(self)
    }

    pub(crate) fn client(&self) -> &Client {
        &self.client
    }

    /// From now on, calls are made with this login.
    pub(crate) fn sign_in(&mut self, credentials: Option<Credentials>) -> Result<()> {
        self.client = Client::new(ClusterClientOptions { credentials, ..self.client.options().clone() })?;
        Ok(())
    }

    /// Deletes all documents, so that the next puts are new ones again.
    pub(crate) async fn empty(&self) -> Result<()> {
        self.client.delete_container(CONTAINER, true).await?;
        self.client.create_container(CONTAINER, ContainerOptions::default(), false).await?;
        Ok(())
    }
}

/// Starts a cluster of nodes with both roles, and waits until it has formed.
pub(crate) async fn formed(folder: &Path, nodes: usize) -> Result<(LocalCluster, Client)> {
    formed_with(folder, nodes, SHARDS).await
}

/// Like [`formed`], with this number of shards.
pub(crate) async fn formed_with(folder: &Path, nodes: usize, shards: usize) -> Result<(LocalCluster, Client)> {
    let mut cluster = LocalCluster::combined(folder, nodes, &["--shards", &shards.to_string()])?;
    if nodes == 1 {
        // A cluster of one does not form by itself.
        let mut init = std::process::Command::new(sibling("phoenixmldb-cluster")?);
        init.args(["init", "--node-id", "node1", "--cluster-id", "my-cluster", "--data"]).arg(folder.join("node1"));
        init.env("PHOENIXMLDB_CONTEXTS", folder.join("contexts"));
        ensure!(init.output()?.status.success(), "init has failed");
    }
    cluster.start()?;
    let client = client(cluster.endpoints())?;
    // Fewer than three nodes have fewer copies than wanted.
    let is_formed = |cluster: &ClusterSnapshot| cluster.formed && balanced(cluster) && (nodes < 3 || healthy(cluster));
    let formed = wait_for(&client, "forming", is_formed).await?;
    ensure!(formed.shards.len() == shards, "{} shards instead of {shards}", formed.shards.len());
    Ok((cluster, client))
}

impl System for PhoenixmlDb {
    const NAME: &'static str = "phoenixmldb";
    type Caller = Documents;

    async fn start(folder: &Path) -> Result<Self> {
        Self::start_with(folder, 3, SHARDS).await
    }

    fn pids(&self) -> Vec<u32> {
        self.cluster.nodes.iter().filter_map(LocalNode::pid).collect()
    }

    fn caller(&self) -> Documents {
        Documents(self.client.clone())
    }

    async fn elections(&self) -> Result<u64> {
        let cluster = self.client.get_cluster().await?;
        Ok(cluster.control_term + cluster.shards.iter().map(|shard| shard.term).sum::<u64>())
    }

    fn stop(mut self) -> Result<()> {
        // A hand-over of leadership is not needed, because the data is deleted with the folder.
        Ok(self.cluster.nodes.iter_mut().try_for_each(LocalNode::kill)?)
    }
}

#[derive(Clone)]
pub(crate) struct Documents(pub(crate) Client);

impl Caller for Documents {
    async fn put(&self, name: String, text: Bytes) -> Result<()> {
        self.0.put_document(CONTAINER, &name, text).await.map(|_| ()).context("a put")
    }

    async fn get(&self, name: String) -> Result<usize> {
        let got = self.0.get_document(CONTAINER, &name, Consistency::Strong).await.context("a get")?;
        Ok(got.content.len())
    }
}
