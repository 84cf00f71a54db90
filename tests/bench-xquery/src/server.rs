//! Measures the queries through a running server, which stores the document. Times are those that a client sees.
//!
//! Runs on the engine alone and on the server take turns, because the speed of a virtual machine changes from second to second.

use crate::Case;
use crate::own::{self, median};
use crate::report::{Engine, Timing};
use phoenixmldb_client::documents::PutOptions;
use phoenixmldb_client::v1::{ContainerOptions, QueryOptions, ResultItem};
use phoenixmldb_client::{Client, ClientError, ClusterClientOptions};
use phoenixmldb_xquery::DynamicContext;
use std::path::Path;
use std::time::Duration;
use tokio::time::Instant;

/// It is created for the run, and deleted afterwards. A cluster that has one of this name refuses the run.
const CONTAINER: &str = "xmark-benchmark";

fn ms_since(begun: Instant) -> f64 {
    begun.elapsed().as_secs_f64() * 1e3
}

/// Stores the document on the node at `address`, and measures the queries. Returns the engine alone, and the server.
pub(crate) fn measure(address: &str, document: &Path, cases: &[&Case], budget_ms: u64) -> Result<Vec<Engine>, String> {
    let runtime =
        tokio::runtime::Builder::new_current_thread().enable_all().build().map_err(|error| error.to_string())?;
    let failed = |error: ClientError| error.to_string();
    let (mut alone, context) = own::load(document)?;
    runtime.block_on(async {
        let options = ClusterClientOptions { nodes: vec![address.to_owned()], ..Default::default() };
        let client = Client::new(options).map_err(failed)?;
        client.create_container(CONTAINER, ContainerOptions::default(), false).await.map_err(failed)?;
        let (begun, open) = (Instant::now(), || std::fs::File::open(document).map(tokio::fs::File::from_std));
        client.put_document_from(CONTAINER, "auction.xml", open, PutOptions::default()).await.map_err(failed)?;
        let load_ms = ms_since(begun);
        let mut server = Engine { name: "server", load_cpu_ms: load_ms, load_wall_ms: load_ms, ..Engine::default() };
        for case in cases {
            let [own, served] = time(&client, &context, case, Duration::from_millis(budget_ms)).await?;
            alone.timings.push(own);
            server.timings.push(served);
        }
        client.delete_container(CONTAINER, false).await.map_err(failed)?;
        Ok(vec![alone, server])
    })
}

/// The figures of the engine alone, and those of the server. The first half of the runs warms up.
async fn time(client: &Client, context: &DynamicContext, case: &Case, budget: Duration) -> Result<[Timing; 2], String> {
    let (prolog, body) = case.text.split_at(case.text.rfind(";\n").map_or(0, |end| end + 1));
    let query = format!("{prolog} declare context item := doc('{CONTAINER}/auction.xml'); {body}");
    let options = QueryOptions { max_results: u64::MAX, ..QueryOptions::default() };
    let (begun, mut own_ms, mut served_ms) = (Instant::now(), Vec::new(), Vec::new());
    loop {
        let before = Instant::now();
        let text = own::run(case.text, context)?;
        own_ms.push(ms_since(before));
        let before = Instant::now();
        let found = client.query_with(&query, Vec::new(), options.clone()).await.map_err(|error| error.to_string())?;
        served_ms.push(ms_since(before));
        if begun.elapsed() > 2 * budget && own_ms.len() > 4 {
            return Ok([(own_ms, text), (served_ms, joined(&found.items))].map(|(mut took, text)| {
                let (first_cpu_ms, warm) = (Some(took[0]), took.len() / 2);
                let (ms, runs, result) = (Some(median(&mut took[warm..])), took.len() - warm, Some(text.into()));
                Timing { name: case.name.to_owned(), first_cpu_ms, cpu_ms: ms, wall_ms: ms, runs, result }
            }));
        }
    }
}

/// The text that the engine alone makes of these items: a space stands between two atomic values.
fn joined(items: &[ResultItem]) -> String {
    let (mut text, mut after_atomic) = (String::new(), false);
    for item in items {
        let is_atomic = item.kind.starts_with("xs:");
        if std::mem::replace(&mut after_atomic, is_atomic) && is_atomic {
            text.push(' ');
        }
        text.push_str(&item.text);
    }
    text
}
