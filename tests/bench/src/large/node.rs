//! PhoenixmlDb as a system under test: a cluster of one node with default settings, queried over gRPC.

use super::confinement::Confinement;
use super::database::{Answer, Database, Directories, StoredIndex, TIMEOUT, Writer};
use super::orders::Orders;
use super::queries::{Index, Statement};
use crate::phoenixmldb::CONTAINER;
use anyhow::{Context, Result, bail, ensure};
use futures::{StreamExt, TryStreamExt};
use phoenixmldb_client::documents::NewDocument;
use phoenixmldb_client::v1::ContainerOptions;
use phoenixmldb_client::{Client, ClusterClientOptions, RetryPolicy};
use phoenixmldb_local::{LocalNode, free_ports, wait_for};
use phoenixmldb_types::limits::BATCH_DOCUMENTS_MAX;
use std::collections::BTreeSet;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::thread::sleep;
use std::time::Duration;
use tokio::runtime::Handle;
use tokio::time::Instant;

pub(super) const SERVER: &str = "phoenixmldb-server";
const NODE: &str = "node1";
const CONCURRENT_BATCHES: usize = 4;

/// Long enough that polling adds little to the CPU time of an index build.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Each poll reads the journals of the columns.
const COLUMN_POLL_INTERVAL: Duration = Duration::from_secs(2);

/// A failed index build is retried forever, so it is abandoned after this much time per document plus [`TIMEOUT`].
const BUILD_TIME_PER_DOCUMENT_MAX: Duration = Duration::from_millis(5);

pub(super) struct Node {
    runtime: Handle,
    binaries: PathBuf,
    home: PathBuf,
    process: LocalNode,
    client: Option<Client>,
}

impl Node {
    pub(super) fn new(home: &Path, binaries: &Path, confinement: &Confinement) -> Result<Self> {
        std::fs::create_dir_all(home)?;
        let launcher = home.join("launch");
        std::fs::write(&launcher, confinement.script(&binaries.join(SERVER)))?;
        std::fs::set_permissions(&launcher, PermissionsExt::from_mode(0o755))?;
        let ports = free_ports(2)?;
        let process = LocalNode::new(&launcher.to_string_lossy(), NODE, home, (ports[0], ports[1]), &["--cluster"])?;
        Ok(Self { runtime: Handle::current(), binaries: binaries.into(), home: home.into(), process, client: None })
    }

    fn client(&self) -> Result<&Client> {
        self.client.as_ref().context("the node is not running")
    }

    fn connect(&self, retry_policy: RetryPolicy) -> Result<Client> {
        Ok(Client::new(ClusterClientOptions {
            nodes: vec![self.process.client.clone()],
            no_discovery: true,
            request_timeout: TIMEOUT,
            retry_policy,
            ..ClusterClientOptions::default()
        })?)
    }

    fn is_ready(&self) -> Result<bool> {
        let probe = self.connect(RetryPolicy { max_retries: 0, ..RetryPolicy::default() })?;
        Ok(self.runtime.block_on(probe.is_ready()).unwrap_or(false))
    }
}

impl Database for Node {
    fn version(&self) -> Result<String> {
        let server = self.binaries.join(SERVER);
        let output = Command::new(&server).arg("--version").output().with_context(|| server.display().to_string())?;
        Ok(String::from_utf8(output.stdout)?.trim().to_owned())
    }

    fn directories(&self) -> Directories {
        let all = self.home.join(NODE);
        Directories { documents: all.join("datadb"), log: all.join("raftdb"), all }
    }

    fn initialize(&mut self) -> Result<()> {
        let program = self.binaries.join("phoenixmldb-cluster");
        let mut init = Command::new(&program);
        init.args(["init", "--node-id", NODE, "--cluster-id", "large", "--data"]).arg(self.directories().all);
        init.env("PHOENIXMLDB_CONTEXTS", self.home.join("contexts"));
        let output = init.output().with_context(|| program.display().to_string())?;
        ensure!(output.status.success(), "init failed: {}", String::from_utf8_lossy(&output.stderr));
        Ok(())
    }

    fn start(&mut self) -> Result<()> {
        self.process.start()?;
        let started = Instant::now();
        while !self.is_ready()? {
            self.pid()?;
            ensure!(started.elapsed() < TIMEOUT, "the node did not become ready; see {NODE}.log");
            sleep(POLL_INTERVAL);
        }
        let client = self.connect(RetryPolicy::default())?;
        self.runtime.block_on(wait_for(&client, "bootstrapping", |cluster| cluster.formed))?;
        self.client = Some(client);
        Ok(())
    }

    fn stop(&mut self) -> Result<()> {
        self.client = None;
        Ok(self.process.stop()?)
    }

    fn pid(&mut self) -> Result<u32> {
        if let Some(reason) = self.process.ended() {
            bail!(reason);
        }
        self.process.pid().context("the node is not running")
    }

    fn load(&mut self, orders: &Orders) -> Result<()> {
        let client = self.client()?;
        self.runtime.block_on(client.create_container(CONTAINER, ContainerOptions::default(), false))?;
        let batches = (0..orders.count).step_by(BATCH_DOCUMENTS_MAX).map(|first| async move {
            let document = |number| NewDocument {
                name: orders.name(number),
                content: orders.xml(number, 1).into(),
                metadata: None,
                label: None,
            };
            let batch = (first..orders.count).take(BATCH_DOCUMENTS_MAX).map(document).collect();
            for result in client.put_documents(CONTAINER, batch).await? {
                result?;
            }
            Ok::<(), anyhow::Error>(())
        });
        self.runtime.block_on(futures::stream::iter(batches).buffer_unordered(CONCURRENT_BATCHES).try_collect())
    }

    /// A load is complete when the columns have all documents, so that a query expects to read none.
    fn flush(&mut self) -> Result<()> {
        let started = Instant::now();
        let query = format!("count(collection('{CONTAINER}')/order[absent = 1])");
        while !self
            .runtime
            .block_on(self.client()?.explain(&query, Vec::new(), Default::default()))?
            .contains("estimate: 0 documents")
        {
            ensure!(started.elapsed() < TIMEOUT, "the columns were not built; see {NODE}.log");
            sleep(COLUMN_POLL_INTERVAL);
        }
        Ok(())
    }

    fn indexes(&mut self) -> Result<Vec<StoredIndex>> {
        let indexes = self.runtime.block_on(self.client()?.list_all_indexes(CONTAINER, false))?.into_iter();
        Ok(indexes.map(|index| StoredIndex { is_complete: index.state == "complete", name: index.name }).collect())
    }

    fn build_indexes(&mut self, indexes: &[Index], orders: &Orders) -> Result<()> {
        for Index { name, definition, .. } in indexes {
            self.runtime.block_on(self.client()?.create_index(CONTAINER, &format!("{name}: {definition}"), false))?;
        }
        let deadline = Instant::now() + TIMEOUT + BUILD_TIME_PER_DOCUMENT_MAX * orders.count;
        loop {
            let stored = self.indexes()?;
            if indexes.iter().all(|index| stored.iter().any(|stored| stored.name == index.name && stored.is_complete)) {
                return Ok(());
            }
            ensure!(Instant::now() < deadline, "the index build did not finish; see {NODE}.log");
            sleep(POLL_INTERVAL);
        }
    }

    fn drop_index(&mut self, name: &str) -> Result<()> {
        self.runtime.block_on(self.client()?.drop_index(CONTAINER, name, true))?;
        Ok(())
    }

    fn query(&mut self, statement: &Statement) -> Result<Answer> {
        let result = self.runtime.block_on(self.client()?.query(&statement.xquery))?;
        let paths: BTreeSet<&str> = result.summary.shards.iter().map(|shard| shard.found_by.as_str()).collect();
        let documents: u64 = result.summary.shards.iter().map(|shard| shard.documents).sum();
        let access_path = format!("{}; {documents} documents", Vec::from_iter(paths).join(", "));
        Ok(Answer { items: result.items.iter().map(|item| item.text.as_str().to_owned()).collect(), access_path })
    }

    fn writer<'a>(&self, orders: &'a Orders) -> Result<Writer<'a>> {
        let client = self.connect(RetryPolicy::default())?;
        let runtime = self.runtime.clone();
        Ok(Box::new(move |number, revision| {
            runtime.block_on(client.put_document(CONTAINER, &orders.name(number), orders.xml(number, revision)))?;
            Ok(())
        }))
    }
}
