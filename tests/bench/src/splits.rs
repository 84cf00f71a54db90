//! Measures what a split costs clients, and what a cluster with too few shards gains from one.

use crate::growth::{add_nodes, document, settled};
use crate::load::{Sample, drive};
use crate::machine::{self, Machine, memory_bytes};
use crate::phoenixmldb::{CONTAINER, formed_with};
use crate::quota::Quota;
use anyhow::{Result, ensure};
use futures::{StreamExt, TryStreamExt};
use phoenixmldb_client::admin_v1::SplitShardRequest;
use phoenixmldb_client::v1::ContainerOptions;
use phoenixmldb_client::{Client, ClientError, TransactionOptions};
use phoenixmldb_local::{LocalCluster, LocalNode, client, orders};
use phoenixmldb_types::ContainerName;
use phoenixmldb_types::shard_map::key_hash;
use serde::Serialize;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::{Instant, interval, sleep};

/// Time between two puts: 200 a second.
const PUT_INTERVAL: Duration = Duration::from_millis(5);

/// The same for nodes with a CPU quota, which the full rate would overload.
const LIMITED_PUT_INTERVAL: Duration = Duration::from_millis(25);

/// Every so many puts a transaction begins too.
const PUTS_PER_TRANSACTION: u32 = 4;

/// Length of the load before the split, and after it.
const QUIET_TIME: Duration = Duration::from_secs(5);

/// Longest wait for the splits.
const SPLIT_TIME_MAX: Duration = Duration::from_secs(3_600);

/// Clients that store the documents of the shard.
const LOADING_CLIENTS: usize = 8;

/// Enough clients to saturate one node.
const CLIENTS_PER_NODE: usize = 64;

/// Each of six nodes leads the same number of these.
const GROWN_SHARDS: u32 = 12;

/// The requests that began during one step.
#[derive(Clone, Debug, Serialize)]
struct Step {
    what: &'static str,
    seconds: f64,
    requests: usize,
    failed: usize,
    p99_ms: f64,
    longest_ms: f64,
}

#[derive(Clone, Debug, Serialize)]
pub(crate) struct CostReport {
    machine: Machine,
    shard_bytes: u64,
    steps: Vec<Step>,
    /// The documents that a fourth node received afterwards, and how long that took.
    moved_bytes: u64,
    move_seconds: f64,
    /// The largest memory that a server has ever used.
    memory_bytes: u64,
}

#[derive(Clone, Debug, Serialize)]
pub(crate) struct GainReport {
    machine: Machine,
    core_percent: u64,
    before: Sample,
    growth: Step,
    after: Sample,
}

/// A name on the given one of two shards.
fn name_on(shard: u64, stem: &str) -> String {
    let container = ContainerName::parse(CONTAINER).expect("the name is valid");
    let mut names = (0..).map(|suffix: u32| format!("{stem}-{suffix}.xml"));
    names.find(|name| key_hash(&container, name) >> 63 == shard).expect("names are spread over both shards")
}

async fn put_on_both_shards(client: &Client, stem: &str, text: String) -> Result<(), ClientError> {
    let transaction = client.begin(TransactionOptions::default()).await?;
    for shard in [0, 1] {
        transaction.put(CONTAINER, &name_on(shard, stem), text.clone()).await?;
    }
    transaction.commit().await.map(drop)
}

/// Does `work` while requests arrive at a fixed rate, whether or not earlier ones have returned. Latency counts from
/// the time at which a request was due.
async fn under_load(
    client: &Client,
    what: &'static str,
    put_interval: Duration,
    work: impl Future<Output = Result<()>>,
) -> Result<Step> {
    let begun = Instant::now();
    let mut requests = JoinSet::new();
    let arrivals = async {
        let mut ticks = interval(put_interval);
        for number in 0..=u32::MAX {
            let due = ticks.tick().await;
            let text = orders::order(number).0;
            if number % PUTS_PER_TRANSACTION == 0 {
                let (client, text) = (client.clone(), text.clone());
                let stem = format!("{what}/transaction/{number}");
                requests.spawn(async move { (put_on_both_shards(&client, &stem, text).await.is_ok(), due.elapsed()) });
            }
            let client = client.clone();
            let name = name_on(0, &format!("{what}/put/{number}"));
            requests.spawn(async move { (client.put_document(CONTAINER, &name, text).await.is_ok(), due.elapsed()) });
        }
    };
    tokio::select! {
        done = work => done?,
        () = arrivals => {}
    }
    let seconds = begun.elapsed().as_secs_f64();
    let outcomes = requests.join_all().await;
    ensure!(!outcomes.is_empty(), "no request began during the step {what}");
    let mut latencies_ms: Vec<f64> = outcomes.iter().map(|(_, took)| took.as_secs_f64() * 1e3).collect();
    latencies_ms.sort_by(f64::total_cmp);
    Ok(Step {
        what,
        seconds,
        requests: outcomes.len(),
        failed: outcomes.iter().filter(|(is_ok, _)| !is_ok).count(),
        p99_ms: latencies_ms[outcomes.len() * 99 / 100],
        longest_ms: latencies_ms[outcomes.len() - 1],
    })
}

async fn split(client: &Client, request: SplitShardRequest) -> Result<()> {
    let wanted = client.split_shard(request).await?.shards_after as usize;
    let begun = Instant::now();
    while client.get_cluster().await?.shards.len() < wanted {
        ensure!(begun.elapsed() < SPLIT_TIME_MAX, "the split has not finished within {SPLIT_TIME_MAX:?}");
        sleep(Duration::from_millis(250)).await;
    }
    Ok(())
}

async fn two_shards(folder: &Path) -> Result<(LocalCluster, Client)> {
    let (cluster, client) = formed_with(folder, 3, 2).await?;
    client.change_settings([("sharding.maxShardBytes".to_owned(), "off".to_owned())]).await?;
    client.create_container(CONTAINER, ContainerOptions::default(), false).await?;
    Ok((cluster, client))
}

fn pids(cluster: &LocalCluster) -> Vec<u32> {
    cluster.nodes.iter().filter_map(LocalNode::pid).collect()
}

/// Fills one of two shards, splits it under load, and lets a fourth node take over replicas.
pub(crate) async fn measure_cost(folder: &Path, megabytes: u32, say: fn(&str)) -> Result<CostReport> {
    let (mut cluster, client) = two_shards(folder).await?;
    let documents = u32::try_from((u64::from(megabytes) * 1_000_000).div_ceil(document(0).len() as u64))?;
    say(&format!("storing {documents} documents"));
    let put = async |number: u32| {
        let name = name_on(0, &format!("archive/{number}"));
        let stored = client.put_document(CONTAINER, &name, document(number)).await?.document.unwrap_or_default();
        ensure!(stored.shard == 0, "{name} is on shard {}", stored.shard);
        Ok(stored.bytes)
    };
    let puts = futures::stream::iter((0..documents).map(put)).buffer_unordered(LOADING_CLIENTS);
    let shard_bytes = puts.try_fold(0, async |sum, bytes| Ok(sum + bytes)).await?;

    let quiet = async || {
        sleep(QUIET_TIME).await;
        Ok(())
    };
    let request = SplitShardRequest { shard: Some(0), ..SplitShardRequest::default() };
    say("splitting");
    let steps = vec![
        under_load(&client, "before", PUT_INTERVAL, quiet()).await?,
        under_load(&client, "split", PUT_INTERVAL, split(&client, request)).await?,
        under_load(&client, "after", PUT_INTERVAL, quiet()).await?,
    ];

    say(&format!("{}adding a node", table(&steps)));
    let begun = Instant::now();
    let added = add_nodes(&mut cluster, folder, 1)?;
    settled(client.clone(), 4).await?;
    let move_seconds = begun.elapsed().as_secs_f64();
    let shards = client.get_cluster().await?.shards;
    let moved = shards.iter().filter(|shard| shard.replicas.iter().any(|replica| added.contains(&replica.node)));
    let moved_bytes = moved.map(|shard| shard.bytes).sum();
    let memory_bytes = memory_bytes(pids(&cluster).into_iter());
    cluster.nodes.iter_mut().try_for_each(LocalNode::kill)?;
    Ok(CostReport { machine: machine::describe(folder)?, shard_bytes, steps, moved_bytes, move_seconds, memory_bytes })
}

/// Saturates all nodes with puts of new documents.
async fn throughput(cluster: &LocalCluster, length: Duration) -> Result<Sample> {
    let nodes = cluster.nodes.len();
    let client = client(cluster.endpoints())?;
    let texts = crate::load::texts();
    let next = Arc::new(AtomicU32::new(0));
    let put = move |_| {
        let number = next.fetch_add(1, Ordering::Relaxed);
        let text = texts[number as usize % texts.len()].clone();
        let client = client.clone();
        async move { Ok(client.put_document(CONTAINER, &format!("{nodes}/{number}.xml"), text).await.map(drop)?) }
    };
    drive(&pids(cluster), CLIENTS_PER_NODE * nodes, length, put).await
}

/// Compares two shards on three nodes with the same cluster after it has been split and has grown to six nodes.
pub(crate) async fn measure_gain(
    folder: &Path,
    core_percent: u64,
    length: Duration,
    say: fn(&str),
) -> Result<GainReport> {
    let (mut cluster, client) = two_shards(folder).await?;
    let limit = |pids: &[u32]| pids.iter().map(|pid| Quota::set(*pid, core_percent)).collect::<Result<Vec<_>>>();
    let mut quotas = limit(&pids(&cluster))?;
    let before = throughput(&cluster, length).await?;
    say(&format!("{:.0} puts per s; splitting and adding nodes", before.per_second));
    let grow = async {
        split(&client, SplitShardRequest { total: Some(GROWN_SHARDS), ..SplitShardRequest::default() }).await?;
        add_nodes(&mut cluster, folder, 3)?;
        quotas.extend(limit(&pids(&cluster)[3..])?);
        settled(client.clone(), 6).await.map(drop)
    };
    let growth = under_load(&client, "growth", LIMITED_PUT_INTERVAL, grow).await?;
    let after = throughput(&cluster, length).await?;
    cluster.nodes.iter_mut().try_for_each(LocalNode::kill)?;
    Ok(GainReport { machine: machine::describe(folder)?, core_percent, before, growth, after })
}

fn table(steps: &[Step]) -> String {
    let line = |Step { what, seconds, requests, failed, p99_ms, longest_ms }: &Step| {
        format!("{what:<8}{seconds:>8.1}{requests:>10}{failed:>8}{p99_ms:>9.0}{longest_ms:>12.0}\n")
    };
    format!("               s  requests  failed   p99 ms  longest ms\n{}", steps.iter().map(line).collect::<String>())
}

impl CostReport {
    pub(crate) fn table(&self) -> String {
        format!(
            "{}\nA shard of {} MB; 200 puts and 50 cross-shard transactions per s\n\n{}\n\
             A fourth node received {} MB in {:.0} s. Peak memory of a node: {} MB\n",
            self.machine,
            self.shard_bytes / 1_000_000,
            table(&self.steps),
            self.moved_bytes / 1_000_000,
            self.move_seconds,
            self.memory_bytes / 1_000_000,
        )
    }
}

impl GainReport {
    pub(crate) fn table(&self) -> String {
        format!(
            "{}\n{}% of a core for each node\n\n2 shards on 3 nodes: {:.0} puts per s\n\
             {GROWN_SHARDS} shards on 6 nodes: {:.0} puts per s\n\n{}",
            self.machine,
            self.core_percent,
            self.before.per_second,
            self.after.per_second,
            table(std::slice::from_ref(&self.growth)),
        )
    }
}
