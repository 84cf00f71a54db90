//! Servers that the steps of one test share. nextest runs each test in a process of its own, so tests cannot share any.

use phoenixmldb_client::documents::NewDocument;
use phoenixmldb_client::v1::ContainerOptions;
use phoenixmldb_client::{Client, ClusterClientOptions};
use phoenixmldb_cluster_tests::{LONG_TIMEOUTS, formed, healthy};
use phoenixmldb_local::{LocalCluster, LocalNode, free_ports};
use std::path::Path;
use std::time::Duration;
use tempfile::TempDir;

/// Documents in one call of [`load`].
const BATCH_DOCUMENTS: usize = 500;

/// Only a guard against hangs: on a busy machine, a few seconds of work can outlast the default.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(300);

pub(crate) struct Servers {
    pub(crate) cluster: LocalCluster,
    pub(crate) client: Client,
    /// The last field, so that it is removed after the processes have ended.
    pub(crate) folder: TempDir,
}

impl Servers {
    /// Servers that do not run yet. One node is a server without a cluster. Every shard costs CPU time, even when idle.
    pub(crate) fn new(nodes: usize, shards: u32, flags: &[&str]) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let mut cluster = match nodes {
            1 => LocalCluster { nodes: vec![LocalNode::single(folder.path(), free_ports(1).unwrap()[0]).unwrap()] },
            _ => LocalCluster::combined(folder.path(), nodes, LONG_TIMEOUTS).unwrap(),
        };
        for node in &mut cluster.nodes {
            node.set_arg("--shards", &shards.to_string());
            node.add_args(flags);
        }
        let nodes = cluster.nodes.iter().map(|node| node.client.clone()).collect();
        let client =
            Client::new(ClusterClientOptions { nodes, request_timeout: REQUEST_TIMEOUT, ..Default::default() })
                .unwrap();
        Self { cluster, client, folder }
    }

    /// Starts servers, and waits until they are healthy.
    pub(crate) async fn start(nodes: usize, shards: u32, flags: &[&str]) -> Self {
        let mut servers = Self::new(nodes, shards, flags);
        if nodes == 1 {
            servers.restart().await;
        } else {
            formed(&mut servers.cluster).await;
        }
        servers
    }

    /// Starts three nodes for a test that injects no fault. However busy the machine is, no election should interrupt it.
    pub(crate) async fn steady(shards: u32, flags: &[&str]) -> Self {
        let mut servers = Self::steady_or_single(3, shards, flags);
        formed(&mut servers.cluster).await;
        servers
    }

    /// As [`Self::new`], with the timeouts of [`Self::steady`] if there are several nodes.
    pub(crate) fn steady_or_single(nodes: usize, shards: u32, flags: &[&str]) -> Self {
        let mut servers = Self::new(nodes, shards, flags);
        for node in servers.cluster.nodes.iter_mut().filter(|_| nodes > 1) {
            node.set_arg("--election-timeout", "4-8s");
            node.set_arg("--heartbeat-interval", "250ms");
        }
        servers
    }

    /// Kills the nodes that run, and starts all. Fails if one has ended by itself.
    pub(crate) async fn restart(&mut self) {
        for node in &mut self.cluster.nodes {
            assert_eq!(node.ended(), None);
            node.kill().unwrap();
        }
        self.cluster.start().unwrap();
        healthy(&self.client).await;
    }

    /// The client addresses of the nodes.
    pub(crate) fn endpoints(&self) -> Vec<String> {
        self.cluster.nodes.iter().map(|node| node.client.clone()).collect()
    }

    /// The folder with the data directories and the logs.
    pub(crate) fn folder(&self) -> &Path {
        self.folder.path()
    }

    /// Runs a step, and deletes its containers, so that the next one begins without any.
    pub(crate) async fn step(&self, future: impl Future<Output = ()>) {
        step(future).await;
        delete_containers(&self.client).await;
    }
}

/// Runs the future of an `async fn`, and prints its name first, so that the output of a failed test shows the step.
#[allow(clippy::print_stdout)] // for whoever reads a failure
pub(crate) fn step<F: Future<Output = ()>>(future: F) -> impl Future<Output = ()> {
    println!("step {}", std::any::type_name::<F>().trim_end_matches("::{{closure}}"));
    Box::pin(future)
}

pub(crate) async fn delete_containers(client: &Client) {
    for container in client.list_containers(false).await.unwrap() {
        client.delete_container(&container.name, false).await.unwrap();
    }
}

/// Creates a container. Without a shard key path, its documents are placed by name.
pub(crate) async fn create(client: &Client, container: &str, shard_key_path: &str, indexes: &[&str]) {
    let options = ContainerOptions {
        shard_key_path: shard_key_path.to_owned(),
        indexes: indexes.iter().map(|&index| index.to_owned()).collect(),
        ..ContainerOptions::default()
    };
    client.create_container(container, options, false).await.unwrap();
}

pub(crate) fn document(name: impl Into<String>, text: impl Into<Vec<u8>>) -> NewDocument {
    NewDocument { name: name.into(), content: text.into().into(), metadata: None, label: None }
}

/// Stores documents in batches, which costs far less than a call for each.
pub(crate) async fn load(client: &Client, container: &str, documents: impl IntoIterator<Item = NewDocument>) {
    for batch in Vec::from_iter(documents).chunks(BATCH_DOCUMENTS) {
        for result in client.put_documents(container, batch.to_vec()).await.unwrap() {
            result.unwrap();
        }
    }
}

/// The texts of the items of a query that has to succeed.
pub(crate) async fn texts(client: &Client, query: &str) -> Vec<String> {
    let result = client.query(query).await.unwrap_or_else(|error| panic!("{query}: {error}"));
    result.items.into_iter().map(|item| item.text).collect()
}
