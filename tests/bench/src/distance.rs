//! `--distance`: the round trips between nodes that an operation waits for, beside etcd.
//!
//! Requests use HTTP, because the Rust client would bypass the chosen node and call the leader.

use crate::etcd::{Etcd, Keys};
use crate::http::Http;
use crate::load::Caller;
use crate::machine::{self, Machine};
use crate::markdown::{paragraph, table};
use crate::zones::{self, CONTAINER};
use anyhow::{Context, Result, ensure};
use axum::http::Method;
use bytes::Bytes;
use phoenixmldb_client::admin_v1::ClusterSnapshot;
use phoenixmldb_local::Relay;
use phoenixmldb_local::wait_for;
use serde::{Deserialize, Serialize};
use std::path::Path;
use std::time::Duration;
use tokio::time::{Instant, sleep};

const ROUND_TRIP_MS: u64 = 30;

/// Runs of which the median counts.
const RUNS: usize = 7;

const DOCUMENTS: u32 = 50;
const LOOKUPS: &str = "count(for $name in 0 to 49 return doc('counters/' || $name)/n)";
const CONTENT: &str = "<n>1</n>";

#[derive(Clone, Copy)]
enum Operation {
    Put,
    Get,
    Update,
    /// Gets and puts both documents.
    Transaction([u32; 2]),
    Lookups,
}

#[derive(Debug, Serialize, Deserialize)]
struct Timing {
    undelayed_ms: f64,
    delayed_ms: f64,
    round_trips: f64,
}

#[derive(Debug, Serialize, Deserialize)]
struct Timings {
    follower: Timing,
    leader: Timing,
}

#[derive(Debug, Serialize, Deserialize)]
struct Line {
    operation: String,
    phoenixmldb: Timings,
    etcd: Option<Timings>,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Report {
    machine: Machine,
    round_trip_ms: u64,
    distance: Vec<Line>,
}

async fn perform(node: &Http, operation: Operation) -> Result<()> {
    let document = |name: u32| format!("/v1/containers/{CONTAINER}/documents/{name}");
    match operation {
        Operation::Put => node.send(Method::PUT, &document(0), CONTENT.into()).await.map(drop),
        Operation::Get => node.send(Method::GET, &(document(0) + "?consistency=strong"), Bytes::new()).await.map(drop),
        Operation::Update => zones::increment(node, 0).await,
        Operation::Transaction(names) => {
            let begun = node.send(Method::POST, "/v1/transactions", Bytes::new()).await?;
            let begun: serde_json::Value = serde_json::from_slice(&begun)?;
            let id = begun["id"].as_str().context("the transaction has no ID")?;
            for name in names {
                let target = format!("{}?transaction={id}", document(name));
                node.send(Method::GET, &target, Bytes::new()).await?;
                node.send(Method::PUT, &target, CONTENT.into()).await?;
            }
            node.send(Method::POST, &format!("/v1/transactions/{id}/commit"), Bytes::new()).await.map(drop)
        }
        Operation::Lookups => {
            let found = node.post_query("/v1/query?consistency=strong", LOOKUPS).await?;
            ensure!(std::str::from_utf8(&found)?.trim() == DOCUMENTS.to_string(), "the query returned {found:?}");
            Ok(())
        }
    }
}

async fn timing<N>(relay: &Relay, node: &N, call: &impl AsyncFn(&N) -> Result<()>) -> Result<Timing> {
    let mut medians = [0.0; 2];
    for (median, ms) in medians.iter_mut().zip([0, ROUND_TRIP_MS]) {
        relay.set_round_trip_ms(ms);
        let mut took = Vec::new();
        for _ in 0..RUNS {
            let begun = Instant::now();
            call(node).await?;
            took.push(begun.elapsed());
            // Work that follows the response, such as releasing locks, must not delay the next run.
            sleep(Duration::from_millis(10 + 4 * ms)).await;
        }
        took.sort_unstable();
        *median = took[RUNS / 2].as_secs_f64() * 1e3;
    }
    let [undelayed_ms, delayed_ms] = medians;
    Ok(Timing {
        undelayed_ms,
        delayed_ms,
        round_trips: f64::max(delayed_ms - undelayed_ms, 0.0) / ROUND_TRIP_MS as f64,
    })
}

async fn timings<N>(
    relay: &Relay,
    [follower, leader]: &[N; 2],
    call: impl AsyncFn(&N) -> Result<()>,
) -> Result<Timings> {
    Ok(Timings { follower: timing(relay, follower, &call).await?, leader: timing(relay, leader, &call).await? })
}

async fn in_cluster(folder: &Path, say: fn(&str)) -> Result<Vec<Line>> {
    let relay = Relay::default();
    let (cluster, client) = zones::start(folder, &relay, DOCUMENTS, &[]).await.context("starting the cluster")?;
    let leader = &cluster.nodes[0];
    client.change_settings([("sharding.leaderZone".to_owned(), leader.name.clone())]).await?;
    let leads_all = |view: &ClusterSnapshot| {
        view.clock_nodes.first() == Some(&leader.name) && view.shards.iter().all(|shard| shard.leader == leader.name)
    };
    let view = wait_for(&client, "moving the leaders to one zone", &leads_all).await?;
    let follower = cluster.nodes[1..].iter().find(|node| node.name != view.leader).context("every node leads")?;
    let nodes = [follower, leader].map(|node| Http::new(&node.client));
    let (shard, mut other) = (client.locate(CONTAINER, "0").await?.shard, 1_u32);
    while client.locate(CONTAINER, &other.to_string()).await?.shard == shard {
        other += 1;
    }
    let mut lines = Vec::new();
    for (name, operation) in [
        ("put", Operation::Put),
        ("strong get", Operation::Get),
        ("update query", Operation::Update),
        ("transaction on two shards", Operation::Transaction([0, other])),
        ("50 `doc()` calls", Operation::Lookups),
    ] {
        let own = timings(&relay, &nodes, async |node: &Http| perform(node, operation).await).await.context(name)?;
        say(&format!(
            "{name}: {:.1} round trips, {:.1} at the leader",
            own.follower.round_trips, own.leader.round_trips
        ));
        ensure!(leads_all(&client.get_cluster().await?), "a leader moved during the measurement; run it again");
        lines.push(Line { operation: name.to_owned(), phoenixmldb: own, etcd: None });
    }
    Ok(lines)
}

/// Times a put and a get, which are the first two lines of the report.
async fn in_etcd(folder: &Path) -> Result<[Timings; 2]> {
    let relay = Relay::default();
    let etcd = Etcd::start_with(folder, Some(&relay)).await?;
    let leader = etcd.leader().await?;
    let members = [etcd.member((leader + 1) % 3), etcd.member(leader)];
    let put = timings(&relay, &members, async |keys: &Keys| keys.put("0".to_owned(), CONTENT.into()).await).await?;
    let get = timings(&relay, &members, async |keys: &Keys| keys.get("0".to_owned()).await.map(drop)).await?;
    ensure!(etcd.leader().await? == leader, "the leader moved during the measurement; run it again");
    Ok([put, get])
}

pub(crate) async fn measure(folder: &Path, with_etcd: bool, say: fn(&str)) -> Result<Report> {
    let mut distance = in_cluster(folder, say).await?;
    if with_etcd {
        for (line, peer) in distance.iter_mut().zip(in_etcd(folder).await.context("measuring etcd")?) {
            line.etcd = Some(peer);
        }
    }
    Ok(Report { machine: machine::describe(folder)?, round_trip_ms: ROUND_TRIP_MS, distance })
}

impl Report {
    pub(crate) fn table(&self) -> String {
        format!("{}\n\n{}\n", self.machine, self.blocks().join("\n\n"))
    }

    /// The section of the benchmarks page.
    pub(crate) fn blocks(&self) -> Vec<String> {
        let head = ["Operation", "From another zone", "From the leaders' zone", "etcd follower", "etcd leader"];
        let cells = |at: &Timings| [at.follower.round_trips, at.leader.round_trips].map(|trips| format!("{trips:.1}"));
        let row = |line: &Line| {
            let mut row = vec![line.operation.clone()];
            row.extend(cells(&line.phoenixmldb));
            row.extend(line.etcd.iter().flat_map(cells));
            row.resize(head.len(), "n/a".to_owned());
            row
        };
        let ms = self.round_trip_ms;
        let text = format!(
            "Three nodes are in three zones, and `sharding.leaderZone` names one of them. Figures count round trips \
             between nodes: the latency that a round trip of {ms} ms adds to an operation, divided by {ms} ms. See the \
             [method](../../tests/bench/README.md#contention-and-distance)."
        );
        vec![paragraph(&text), table(&head, 1, &self.distance.iter().map(row).collect::<Vec<_>>())]
    }
}
