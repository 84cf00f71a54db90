//! Measures what growing and shrinking a cluster costs, and a backup, while clients put and get documents.
//!
//! ```text
//!  3 nodes with documents ─► 2 more join ─► balanced ─► 2 are removed ─► balanced ─► a backup
//!  8 clients             ─────────────────────────────────────────────────────────────────────►
//! ```
//!
//! Then the backup is restored into new clusters of one and of five nodes, whose documents have to be equal.

use crate::machine::{self, Machine, memory_bytes};
use crate::phoenixmldb::formed;
use anyhow::{Context, Result, ensure};
use phoenixmldb_client::Client;
use phoenixmldb_client::admin_v1::ClusterSnapshot;
use phoenixmldb_client::documents::ListOptions;
use phoenixmldb_client::v1::{Consistency, ContainerOptions};
use phoenixmldb_local::{LocalCluster, LocalNode, free_ports, sibling};
use phoenixmldb_local::{orders, wait_for};
use phoenixmldb_status::{balanced, healthy};
use serde::Serialize;
use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::io::{Read, Write as _};
use std::net::TcpStream;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::time::Duration;
use tokio::time::Instant;

const CONTAINER: &str = "archive";

/// Orders in one document. About 64 KB, so that many megabytes are stored in a short time.
const ORDERS: u32 = 64;

/// Clients that put and get documents all the time.
const CLIENTS: usize = 8;

/// Sizes of the clusters into which the backup is restored, in nodes.
const RESTORED_INTO: [usize; 2] = [1, 5];

/// Longest wait for one step.
const STEP: Duration = Duration::from_secs(1_800);

/// What one step has cost.
#[derive(Clone, Debug, Serialize)]
struct Step {
    what: String,
    seconds: f64,
    /// Sent from node to node, or written to the backup, in bytes.
    bytes: u64,
    /// What had to be sent: the documents of all copies that a node has now and had not before.
    least_bytes: u64,
    calls: usize,
    failed: usize,
    /// 99th percentile of the latency of puts and gets, in microseconds.
    p99_us: u32,
    /// Copies of shards on each node, and shards that it leads.
    copies: Vec<u32>,
    leaders: Vec<u32>,
    /// The largest memory that a server has ever used, in bytes.
    memory_bytes: u64,
}

/// A new cluster that got the backup.
#[derive(Clone, Debug, Serialize)]
struct Restored {
    nodes: usize,
    seconds: f64,
    documents: usize,
}

#[derive(Clone, Debug, Serialize)]
pub(crate) struct Report {
    machine: Machine,
    document_bytes: u64,
    documents: u32,
    steps: Vec<Step>,
    restored: Vec<Restored>,
}

pub(crate) fn document(number: u32) -> String {
    let orders: String = (0..ORDERS).map(|order| orders::order(number * ORDERS + order).0).collect();
    format!("<orders>{orders}</orders>")
}

/// What these nodes have sent to each other: copies of shards, as snapshots or as log entries, and all that clients have put.
fn sent_bytes(nodes: &[LocalNode]) -> Result<u64> {
    let mut sum = 0.0;
    for node in nodes.iter().filter(|node| node.pid().is_some()) {
        // A node that is just starting has sent nothing yet.
        let Ok(mut page) = TcpStream::connect(&node.client) else { continue };
        page.write_all(b"GET /metrics HTTP/1.0\r\n\r\n")?;
        let mut text = String::new();
        page.read_to_string(&mut text)?;
        let sent = ["phoenixmldb_snapshot_transfer_bytes_total{", "phoenixmldb_raft_sent_bytes_total{"];
        let lines = text.lines().filter(|line| sent.iter().any(|name| line.starts_with(name)));
        sum += lines.filter_map(|line| line.rsplit(' ').next()?.parse::<f64>().ok()).sum::<f64>();
    }
    Ok(sum as u64)
}

/// Each shard's nodes and bytes.
fn placed(cluster: &ClusterSnapshot) -> Vec<(Vec<String>, u64)> {
    let nodes = |shard: &phoenixmldb_client::admin_v1::ShardView| {
        shard.replicas.iter().map(|copy| copy.node.clone()).collect::<Vec<_>>()
    };
    cluster.shards.iter().map(|shard| (nodes(shard), shard.bytes)).collect()
}

/// Name of each document, and the hash of its content.
async fn contents(client: &Client) -> Result<BTreeMap<String, u64>> {
    let (mut found, mut page_token) = (BTreeMap::new(), String::new());
    loop {
        let options = ListOptions { page_size: 10_000, page_token, ..ListOptions::default() };
        let listed = client.list_documents_with(CONTAINER, options).await?;
        found.extend(listed.documents.into_iter().map(|info| (info.name, info.content_hash)));
        page_token = listed.next_page_token;
        if page_token.is_empty() {
            return Ok(found);
        }
    }
}

/// Restores a backup into a new cluster. Returns how long that took, in seconds, and what is there.
async fn restore(folder: &Path, backup: &Path, nodes: usize) -> Result<(f64, BTreeMap<String, u64>)> {
    let folder = folder.join(format!("restored-{nodes}"));
    std::fs::create_dir(&folder)?;
    let (mut cluster, client) = formed(&folder, nodes).await?;
    let begun = Instant::now();
    let mut command = std::process::Command::new(sibling("phoenixmldb-cluster")?);
    command.args(["--endpoint", &cluster.nodes[0].client, "restore", "--from"]).arg(backup);
    let ended = tokio::task::spawn_blocking(move || command.output()).await??;
    ensure!(ended.status.success(), "{}", String::from_utf8_lossy(&ended.stderr));
    let (seconds, found) = (begun.elapsed().as_secs_f64(), contents(&client).await?);
    cluster.nodes.iter_mut().try_for_each(LocalNode::kill)?;
    Ok((seconds, found))
}

struct Bench {
    cluster: LocalCluster,
    client: Client,
    documents: u32,
}

impl Bench {
    /// Does something while clients put and get documents.
    async fn step<F: Future<Output = Result<u64>>>(&mut self, what: &str, work: F) -> Result<Step> {
        let (before, sent) = (placed(&self.client.get_cluster().await?), sent_bytes(&self.cluster.nodes)?);
        let (stop, failures) = (Arc::new(AtomicBool::new(false)), Arc::new(AtomicU32::new(0)));
        let clients: Vec<_> = (0..CLIENTS as u32)
            .map(|own| {
                let (client, stop, failures, documents) =
                    (self.client.clone(), stop.clone(), failures.clone(), self.documents);
                tokio::spawn(async move {
                    let mut took = Vec::new();
                    for turn in 0.. {
                        if stop.load(Ordering::Relaxed) {
                            break;
                        }
                        let (begun, number) = (Instant::now(), turn * CLIENTS as u32 + own);
                        let done = if turn % 2 == 0 {
                            let (text, _) = orders::order(number);
                            client.put_document(CONTAINER, &format!("new/{}", orders::name(number)), text).await.is_ok()
                        } else {
                            let name = orders::name(number % documents);
                            client.get_document(CONTAINER, &name, Consistency::Strong).await.is_ok()
                        };
                        if !done {
                            failures.fetch_add(1, Ordering::Relaxed);
                        }
                        took.push(u32::try_from(begun.elapsed().as_micros()).unwrap_or(u32::MAX));
                    }
                    took
                })
            })
            .collect();
        let begun = Instant::now();
        let result = work.await;
        let seconds = begun.elapsed().as_secs_f64();
        stop.store(true, Ordering::Relaxed);
        let mut took = Vec::new();
        for client in clients {
            took.extend(client.await?);
        }
        took.sort_unstable();
        let written = result.with_context(|| what.to_owned())?;
        ensure!(!took.is_empty(), "no call ended during this step: {what}");
        let cluster = self.client.get_cluster().await?;
        let new = placed(&cluster)
            .into_iter()
            .zip(&before)
            .map(|((nodes, bytes), (old, _))| bytes * nodes.iter().filter(|node| !old.contains(node)).count() as u64);
        let sent = sent_bytes(&self.cluster.nodes)?.saturating_sub(sent);
        Ok(Step {
            what: what.to_owned(),
            seconds,
            bytes: if written > 0 { written } else { sent },
            least_bytes: new.sum(),
            calls: took.len(),
            failed: failures.load(Ordering::Relaxed) as usize,
            p99_us: took[took.len() * 99 / 100],
            copies: cluster.nodes.iter().map(|node| node.shard_copies).collect(),
            leaders: cluster.nodes.iter().map(|node| node.shard_leaders).collect(),
            memory_bytes: memory_bytes(self.cluster.nodes.iter().filter_map(LocalNode::pid)),
        })
    }

    async fn load(&self) -> Result<()> {
        let next = Arc::new(AtomicU32::new(0));
        let tasks = (0..CLIENTS).map(|_| {
            let (client, next, documents) = (self.client.clone(), next.clone(), self.documents);
            tokio::spawn(async move {
                loop {
                    let number = next.fetch_add(1, Ordering::Relaxed);
                    if number >= documents {
                        return Ok::<(), phoenixmldb_client::ClientError>(());
                    }
                    client.put_document(CONTAINER, &orders::name(number), document(number)).await?;
                }
            })
        });
        for task in tasks.collect::<Vec<_>>() {
            task.await??;
        }
        Ok(())
    }
}

/// Starts nodes that join the cluster, and returns their names.
pub(crate) fn add_nodes(cluster: &mut LocalCluster, folder: &Path, count: usize) -> Result<Vec<String>> {
    let peer = cluster.nodes[0].peer.clone();
    let mut names = Vec::new();
    for ports in free_ports(2 * count)?.chunks(2) {
        let name = format!("node{}", cluster.nodes.len() + 1);
        let args = ["--cluster", "--peers", &peer];
        let mut node = LocalNode::new("phoenixmldb-server", &name, folder, (ports[0], ports[1]), &args)?;
        node.start()?;
        names.push(name);
        cluster.nodes.push(node);
    }
    Ok(names)
}

/// Waits until the cluster has so many healthy nodes, and is balanced.
pub(crate) async fn settled(client: Client, nodes: usize) -> Result<u64> {
    let good = |cluster: &ClusterSnapshot| cluster.nodes.len() == nodes && healthy(cluster) && balanced(cluster);
    let begun = Instant::now();
    loop {
        // Each wait has a limit of its own.
        match wait_for(&client, "balancing", good).await {
            Ok(_) => return Ok(0),
            Err(error) if begun.elapsed() >= STEP => return Err(error.into()),
            Err(_) => {}
        }
    }
}

/// Stores so many megabytes in `first` nodes, grows the cluster to `most` nodes, shrinks it again, and takes a backup.
pub(crate) async fn measure(
    folder: &Path,
    megabytes: u32,
    (first, most): (usize, usize),
    copy_rate: Option<&str>,
    say: fn(&str),
) -> Result<Report> {
    let (cluster, client) = formed(folder, first).await?;
    client.change_settings(copy_rate.map(|rate| ("sharding.copyRate".to_owned(), rate.to_owned()))).await?;
    client.create_container(CONTAINER, ContainerOptions::default(), false).await?;
    let document_bytes = (0..10).map(|number| document(number).len() as u64).sum::<u64>() / 10;
    let documents = u32::try_from((u64::from(megabytes) * 1_000_000).div_ceil(document_bytes))?;
    let mut bench = Bench { cluster, client: client.clone(), documents };
    say(&format!("{documents} documents of {document_bytes} bytes are stored"));
    bench.load().await?;

    let mut steps = Vec::new();
    let mut done = |step: Step| {
        say(&format!("{}: {:.0} s, p99 {:.1} ms", step.what, step.seconds, f64::from(step.p99_us) / 1e3));
        steps.push(step);
    };
    // As long as the other steps take at least.
    let quiet = || async {
        tokio::time::sleep(Duration::from_secs(20)).await;
        Ok(0)
    };
    done(bench.step(&format!("{first} nodes"), quiet()).await?);

    let new = add_nodes(&mut bench.cluster, folder, most - first)?;
    done(bench.step(&format!("{first} -> {most} nodes"), settled(client.clone(), most)).await?);
    // Each write has more copies now, if there were fewer than three nodes.
    done(bench.step(&format!("{most} nodes"), quiet()).await?);
    // Copies need nodes of their own, so that a cluster cannot shrink below three.
    let removal = async {
        for name in &new {
            client.remove_node(name).await?;
        }
        settled(client.clone(), first).await
    };
    if first >= 3 {
        done(bench.step(&format!("{most} -> {first} nodes"), removal).await?);
    }

    let (file, endpoint) = (folder.join("backup.tar"), bench.cluster.nodes[0].client.clone());
    let run = |args: &[&str]| {
        let program = sibling("phoenixmldb-cluster");
        let mut command = program.map(std::process::Command::new)?;
        command.args(["--endpoint", &endpoint]).args(args).arg(&file);
        Ok::<_, anyhow::Error>(async move {
            let ended = tokio::task::spawn_blocking(move || command.output()).await??;
            ensure!(ended.status.success(), "{}", String::from_utf8_lossy(&ended.stderr));
            Ok(u64::from(megabytes) * 1_000_000)
        })
    };
    done(bench.step("backup", run(&["backup", "--to"])?).await?);
    done(bench.step("restore", run(&["restore", "--container", CONTAINER, "--as", "restored", "--from"])?).await?);
    let original = contents(&client).await?;
    bench.cluster.nodes.iter_mut().try_for_each(LocalNode::kill)?;
    let mut restored = Vec::new();
    for nodes in RESTORED_INTO {
        let (seconds, found) = Box::pin(restore(folder, &file, nodes)).await?;
        say(&format!("restored into {nodes} nodes in {seconds:.0} s"));
        // Clients went on after the backup, and only with new names.
        let is_there = |number| {
            let name = orders::name(number);
            found.get(&name).is_some_and(|hash| original.get(&name) == Some(hash))
        };
        ensure!((0..documents).all(is_there), "a document of {nodes} nodes is missing or another one");
        restored.push((nodes, seconds, found));
    }
    ensure!(restored.windows(2).all(|pair| pair[0].2 == pair[1].2), "the restored clusters differ");
    let restored =
        restored.into_iter().map(|(nodes, seconds, found)| Restored { nodes, seconds, documents: found.len() });
    Ok(Report { machine: machine::describe(folder)?, document_bytes, documents, steps, restored: restored.collect() })
}

impl Report {
    pub(crate) fn json(&self) -> Result<String> {
        Ok(serde_json::to_string_pretty(self)? + "\n")
    }

    pub(crate) fn table(&self) -> String {
        let mut text = format!(
            "{}\n{} documents of {} bytes; {CLIENTS} clients put and get documents\n\n",
            self.machine, self.documents, self.document_bytes
        );
        let mut row = |cells: [&str; 9]| {
            let [what, seconds, bytes, least, calls, failed, p99, memory, copies] = cells;
            writeln!(
                text,
                "{what:<14}{seconds:>8}{bytes:>10}{least:>10}{calls:>8}{failed:>8}{p99:>9}{memory:>10}  {copies}"
            )
            .expect("a string takes everything");
        };
        row(["", "s", "MB", "least MB", "calls", "failed", "p99 ms", "memory MB", "copies / leaders of each node"]);
        for step in &self.steps {
            let megabytes = |bytes: u64| format!("{:.0}", bytes as f64 / 1e6);
            let list = |counts: &[u32]| counts.iter().map(u32::to_string).collect::<Vec<_>>().join(" ");
            row([
                &step.what,
                &format!("{:.0}", step.seconds),
                &megabytes(step.bytes),
                &megabytes(step.least_bytes),
                &step.calls.to_string(),
                &step.failed.to_string(),
                &format!("{:.1}", f64::from(step.p99_us) / 1e3),
                &megabytes(step.memory_bytes),
                &format!("{} / {}", list(&step.copies), list(&step.leaders)),
            ]);
        }
        for Restored { nodes, seconds, documents } in &self.restored {
            writeln!(text, "restored into {nodes} new nodes: {documents} documents in {seconds:.0} s, all equal")
                .expect("a string takes everything");
        }
        text
    }
}
