//! The load generator: a number of clients, each with one call at a time.
//!
//! Each measurement starts with a warm-up under the same load, which opens connections and fills caches. A call counts
//! if it began and ended within the measured time. Every put creates a new document. Gets read existing documents, in
//! an order that touches all of them.

use crate::machine::{cpu_us, own_cpu_us};
use anyhow::{Result, ensure};
use bytes::Bytes;
use futures::{StreamExt, TryStreamExt};
use phoenixmldb_local::orders;
use serde::Serialize;
use std::fmt;
use std::future::Future;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;
use tokio::time::Instant;

/// Number of different texts. Every put has its own name.
const TEXTS: u32 = 1_000;

/// Length of the warm-up.
pub(crate) const LEAD_IN: Duration = Duration::from_millis(500);

/// Clients that store the documents for the gets.
const PREPARING_CLIENTS: usize = 16;

/// Step from one document to the next. It is a prime, so that the gets reach all documents.
const STRIDE: u32 = 7_919;

/// A running system under test.
pub(crate) trait System: Sized + Send + Sync + 'static {
    /// The name on the command line and in the report.
    const NAME: &'static str;

    /// Starts three nodes with their data in `folder`, and waits until they serve.
    fn start(folder: &Path) -> impl Future<Output = Result<Self>>;

    fn pids(&self) -> Vec<u32>;

    type Caller: Caller;

    /// A caller that shares the system's connections.
    fn caller(&self) -> Self::Caller;

    /// Terms since the start, summed over all Raft groups. Each new term is an election.
    fn elections(&self) -> impl Future<Output = Result<u64>>;

    fn stop(self) -> Result<()>;
}

/// Puts and gets documents. All clones share their connections.
pub(crate) trait Caller: Clone + Send + Sync + 'static {
    /// Stores a new document. It is durable on a majority when this returns.
    fn put(&self, name: String, text: Bytes) -> impl Future<Output = Result<()>> + Send;

    /// Reads a document, and sees every put that has returned before. Returns the size of the text.
    fn get(&self, name: String) -> impl Future<Output = Result<usize>> + Send;
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Operation {
    /// Puts new documents, durably.
    Put,
    /// Reads documents with linearizable consistency.
    Get,
}

impl fmt::Display for Operation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Put => "put",
            Self::Get => "get",
        })
    }
}

/// The result of one measurement.
#[derive(Clone, Debug, Default, Serialize)]
pub(crate) struct Sample {
    /// Calls within the measured time.
    pub(crate) calls: usize,
    pub(crate) per_second: f64,
    /// Median latency, in microseconds.
    pub(crate) p50_us: u32,
    /// 99th percentile of the latency, in microseconds.
    pub(crate) p99_us: u32,
    /// CPU time of all servers per call, in microseconds.
    pub(crate) server_cpu_us: f64,
    /// CPU time of the load generator per call, in microseconds.
    pub(crate) client_cpu_us: f64,
}

/// Mean size of the texts, in bytes.
pub(crate) fn mean_bytes() -> usize {
    (0..TEXTS).map(|number| orders::order(number).0.len()).sum::<usize>() / TEXTS as usize
}

pub(crate) fn texts() -> Arc<Vec<Bytes>> {
    Arc::new((0..TEXTS).map(|number| orders::order(number).0.into()).collect())
}

/// Measures one operation. Error: a call failed, or no call was measured.
pub(crate) async fn run<S: System>(
    system: &S,
    operation: Operation,
    clients: usize,
    length: Duration,
) -> Result<Sample> {
    run_with(system.caller(), &system.pids(), operation, clients, length).await
}

/// As [`run`], with any caller of the servers that have these process ids.
pub(crate) async fn run_with(
    caller: impl Caller,
    pids: &[u32],
    operation: Operation,
    clients: usize,
    length: Duration,
) -> Result<Sample> {
    let texts = texts();
    if operation == Operation::Get {
        // Creates the documents that the gets read.
        let puts = (0..TEXTS).map(|number| caller.put(orders::name(number), texts[number as usize].clone()));
        futures::stream::iter(puts).buffer_unordered(PREPARING_CLIENTS).try_collect::<()>().await?;
    }
    let turn = Arc::new(AtomicU32::new(0));
    drive(pids, clients, length, move |_| {
        let (caller, texts, turn) = (caller.clone(), texts.clone(), turn.clone());
        async move {
            let number = turn.fetch_add(1, Ordering::Relaxed);
            match operation {
                // These names come after those of the documents that the gets read.
                Operation::Put => {
                    let name = orders::name(TEXTS + number);
                    caller.put(name, texts[(number % TEXTS) as usize].clone()).await?;
                }
                Operation::Get => {
                    let number = number.wrapping_mul(STRIDE) % TEXTS;
                    let bytes = caller.get(orders::name(number)).await?;
                    ensure!(bytes == texts[number as usize].len(), "a get gave another document");
                }
            }
            Ok(())
        }
    })
    .await
}

/// Lets a number of clients repeat a call, and measures the calls. `call` gets the number of its client. Error: a call
/// failed, or no call was measured.
pub(crate) async fn drive<C, F>(pids: &[u32], clients: usize, length: Duration, call: C) -> Result<Sample>
where
    C: Fn(usize) -> F + Clone + Send + 'static,
    F: Future<Output = Result<()>> + Send,
{
    let begin = Instant::now() + LEAD_IN;
    let end = begin + length;
    let tasks: Vec<_> = (0..clients)
        .map(|client| {
            let call = call.clone();
            tokio::spawn(async move {
                let mut took = Vec::new();
                loop {
                    let begun = Instant::now();
                    if begun >= end {
                        return Ok::<Vec<u32>, anyhow::Error>(took);
                    }
                    call(client).await?;
                    let ended = Instant::now();
                    if begun >= begin && ended <= end {
                        took.push(u32::try_from((ended - begun).as_micros()).unwrap_or(u32::MAX));
                    }
                }
            })
        })
        .collect();
    tokio::time::sleep_until(begin).await;
    let (servers, own) = (cpu_us(pids)?, own_cpu_us()?);
    tokio::time::sleep_until(end).await;
    let (servers, own) = (cpu_us(pids)? - servers, own_cpu_us()? - own);
    let mut took = Vec::new();
    for task in tasks {
        took.extend(task.await??);
    }
    took.sort_unstable();
    ensure!(!took.is_empty(), "no call ended within {length:?}");
    let calls = took.len();
    Ok(Sample {
        calls,
        per_second: calls as f64 / length.as_secs_f64(),
        p50_us: took[calls / 2],
        p99_us: took[calls * 99 / 100],
        server_cpu_us: servers as f64 / calls as f64,
        client_cpu_us: own as f64 / calls as f64,
    })
}
