//! Measures the change feed on three nodes, and what retained versions cost the reads of current ones.

use crate::load::drive;
use crate::machine::{self, Machine};
use crate::phoenixmldb::{CONTAINER, SHARDS, formed_with};
use anyhow::{Result, ensure};
use futures::{StreamExt, TryStreamExt};
use phoenixmldb_client::Client;
use phoenixmldb_client::changes::WatchOptions;
use phoenixmldb_client::documents::NewDocument;
use phoenixmldb_client::v1::{Consistency, ContainerOptions, ContainerSettings};
use phoenixmldb_local::LocalNode;
use serde::Serialize;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};

/// Time between two puts while the delay is measured: 1,000 a second.
const PUT_INTERVAL: Duration = Duration::from_millis(1);
const CONSUMERS: usize = 10;
/// Enough to saturate the nodes.
const CLIENTS: usize = 64;
const BATCH_DOCUMENTS: u32 = 1_000;
const LOADING_CLIENTS: usize = 4;
const VERSIONS: u32 = 100;
const VERSIONED_DOCUMENTS: u32 = 1_000;

/// Calls per second without and with something, as medians of alternating rounds.
#[derive(Clone, Debug, Serialize)]
struct Comparison {
    what: &'static str,
    without: f64,
    with: f64,
}

#[derive(Clone, Debug, Serialize)]
pub(crate) struct Report {
    machine: Machine,
    /// From the time at which a put was due to its delivery, over all consumers.
    delay_p50_ms: f64,
    delay_p99_ms: f64,
    backlog: u32,
    caught_up_per_second: f64,
    comparisons: Vec<Comparison>,
}

fn percentile(mut values: Vec<f64>, percent: usize) -> f64 {
    values.sort_by(f64::total_cmp);
    values[values.len() * percent / 100]
}

/// `id` is the same in all versions of a document, and `total` differs.
fn order(number: u32, version: u32) -> String {
    format!("<order><id>{number}</id><total>{}</total></order>", (number + 7 * version) % VERSIONED_DOCUMENTS)
}

async fn load(client: &Client, container: &str, documents: u32, version: u32) -> Result<()> {
    let document = |number| NewDocument {
        name: format!("{number}.xml"),
        content: order(number, version).into(),
        ..NewDocument::default()
    };
    let put = async |first: u32| {
        let batch = (first..documents.min(first + BATCH_DOCUMENTS)).map(document).collect();
        ensure!(client.put_documents(container, batch).await?.iter().all(Result::is_ok), "a put failed");
        Ok(())
    };
    futures::stream::iter((0..documents).step_by(BATCH_DOCUMENTS as usize).map(put))
        .buffer_unordered(LOADING_CLIENTS)
        .try_collect()
        .await
}

async fn delays_ms(client: &Client, length: Duration) -> Result<Vec<f64>> {
    let puts = (length.div_duration_f64(PUT_INTERVAL) as u32).max(1);
    let feeds =
        futures::future::try_join_all((0..CONSUMERS).map(|_| client.watch(CONTAINER, WatchOptions::default()))).await?;
    let begun = Instant::now();
    let mut tasks: JoinSet<Result<Vec<f64>>> = JoinSet::new();
    for mut feed in feeds {
        tasks.spawn(async move {
            let mut delays = Vec::new();
            for _ in 0..puts {
                let number: u32 = feed.next().await?.change.unwrap_or_default().name.parse()?;
                delays.push((begun + PUT_INTERVAL * number).elapsed().as_secs_f64() * 1e3);
            }
            Ok(delays)
        });
    }
    for number in 0..puts {
        sleep_until(begun + PUT_INTERVAL * number).await;
        let client = client.clone();
        tasks.spawn(async move {
            Ok(client.put_document(CONTAINER, &number.to_string(), order(number, 0)).await.map(|_| Vec::new())?)
        });
    }
    let mut all = Vec::new();
    while let Some(delays) = tasks.join_next().await {
        all.extend(delays??);
    }
    Ok(all)
}

#[derive(Clone, Copy)]
enum Call {
    Put,
    Get,
    /// An indexed lookup by this element.
    Query(&'static str),
}

struct Bench {
    client: Client,
    length: Duration,
    rounds: usize,
    next: Arc<AtomicU32>,
}

impl Bench {
    async fn rate(&self, call: Call, container: &'static str, consumers: usize) -> Result<f64> {
        let mut feeds = JoinSet::new();
        for _ in 0..consumers {
            let mut feed = self.client.watch(container, WatchOptions::default()).await?;
            feeds.spawn(async move { while feed.next_page().await.is_ok() {} });
        }
        let client = self.client.clone();
        let next = self.next.clone();
        let call = move |_| {
            let number = next.fetch_add(1, Ordering::Relaxed);
            let known = number % VERSIONED_DOCUMENTS;
            let client = client.clone();
            async move {
                match call {
                    Call::Put => {
                        drop(client.put_document(container, &format!("{number}.xml"), order(number, 0)).await?)
                    }
                    Call::Get => {
                        drop(client.get_document(container, &format!("{known}.xml"), Consistency::Strong).await?)
                    }
                    Call::Query(element) => {
                        let found =
                            client.query(&format!("collection('{container}')/order[{element} = {known}]")).await?;
                        ensure!(found.items.len() == 1, "{element} = {known} has {} hits", found.items.len());
                    }
                }
                Ok(())
            }
        };
        let sample = drive(&[], CLIENTS, self.length, call).await?;
        ensure!(feeds.try_join_next().is_none(), "a feed has failed");
        Ok(sample.per_second)
    }

    async fn compare(
        &self,
        what: &'static str,
        call: Call,
        containers: [&'static str; 2],
        consumers: usize,
    ) -> Result<Comparison> {
        let mut without = Vec::new();
        let mut with = Vec::new();
        for _ in 0..self.rounds {
            without.push(self.rate(call, containers[0], 0).await?);
            with.push(self.rate(call, containers[1], consumers).await?);
        }
        Ok(Comparison { what, without: percentile(without, 50), with: percentile(with, 50) })
    }
}

async fn catch_up_per_second(client: &Client, backlog: u32) -> Result<f64> {
    let mut feed = client.watch("backlog", WatchOptions::default()).await?;
    load(client, "backlog", backlog, 0).await?;
    let begun = Instant::now();
    let mut events = 0;
    while events < backlog as usize {
        events += feed.next_page().await?.events.len();
    }
    ensure!(events == backlog as usize, "{backlog} puts have caused {events} events");
    Ok(f64::from(backlog) / begun.elapsed().as_secs_f64())
}

pub(crate) async fn measure(
    folder: &Path,
    backlog: u32,
    length: Duration,
    rounds: usize,
    say: fn(&str),
) -> Result<Report> {
    let (mut cluster, client) = formed_with(folder, 3, SHARDS).await?;
    let compared = ["plain", "versioned"];
    for name in [CONTAINER, "backlog", "plain", "versioned"] {
        let indexes = if compared.contains(&name) { vec!["id".to_owned(), "total".to_owned()] } else { Vec::new() };
        client.create_container(name, ContainerOptions { indexes, ..ContainerOptions::default() }, false).await?;
        client
            .update_container(name, ContainerSettings { history_ms: Some(86_400_000), expire_after_ms: None })
            .await?;
    }
    say("following writes");
    let delays = delays_ms(&client, length * rounds as u32).await?;
    let bench = Bench { client: client.clone(), length, rounds, next: Arc::default() };
    let mut comparisons = vec![bench.compare("puts, ten consumers", Call::Put, [CONTAINER; 2], CONSUMERS).await?];
    say("reading documents with history");
    load(&client, "plain", VERSIONED_DOCUMENTS, 0).await?;
    for version in 0..VERSIONS {
        load(&client, "versioned", VERSIONED_DOCUMENTS, version).await?;
    }
    for (what, call) in [
        ("gets, 100 versions", Call::Get),
        ("queries by a constant value, 100 versions", Call::Query("id")),
        ("queries by a changing value, 100 versions", Call::Query("total")),
    ] {
        comparisons.push(bench.compare(what, call, compared, 0).await?);
    }
    say("catching up");
    let caught_up_per_second = catch_up_per_second(&client, backlog).await?;
    cluster.nodes.iter_mut().try_for_each(LocalNode::kill)?;
    Ok(Report {
        machine: machine::describe(folder)?,
        delay_p50_ms: percentile(delays.clone(), 50),
        delay_p99_ms: percentile(delays, 99),
        backlog,
        caught_up_per_second,
        comparisons,
    })
}

impl Report {
    pub(crate) fn table(&self) -> String {
        let Self { machine, delay_p50_ms, delay_p99_ms, backlog, caught_up_per_second, comparisons } = self;
        let line = |Comparison { what, without, with }: &Comparison| {
            format!("{what:<44}{without:>9.0}{with:>9.0}{:>7.2}\n", with / without)
        };
        format!(
            "{machine}\nDelivery at 1,000 puts per s: median {delay_p50_ms:.0} ms, p99 {delay_p99_ms:.0} ms\n\
             Catching up on {backlog} events: {caught_up_per_second:.0} per s\n\n{:<44}  without     with  ratio\n{}",
            "per s",
            comparisons.iter().map(line).collect::<String>(),
        )
    }
}
