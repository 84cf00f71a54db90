//! Measures the queries through a running server, which stores the document. Times are those that a client sees.

use crate::Case;
use crate::own::median;
use crate::report::{Engine, Timing};
use phoenixmldb_client::documents::PutOptions;
use phoenixmldb_client::v1::{ContainerOptions, QueryOptions};
use phoenixmldb_client::{Client, ClientError, ClusterClientOptions};
use std::path::Path;
use std::time::Duration;
use tokio::time::Instant;

/// It is created for the run, and deleted afterwards. A cluster that has one of this name refuses the run.
const CONTAINER: &str = "xmark-benchmark";

fn ms_since(begun: Instant) -> f64 {
    begun.elapsed().as_secs_f64() * 1e3
}

/// Stores the document on the node at `address`, and measures the queries.
pub(crate) fn measure(address: &str, document: &Path, cases: &[&Case], budget_ms: u64) -> Result<Engine, String> {
    let runtime =
        tokio::runtime::Builder::new_current_thread().enable_all().build().map_err(|error| error.to_string())?;
    let measured = runtime.block_on(async {
        let client = Client::new(ClusterClientOptions { nodes: vec![address.to_owned()], ..Default::default() })?;
        client.create_container(CONTAINER, ContainerOptions::default(), false).await?;
        let (begun, open) = (Instant::now(), || std::fs::File::open(document).map(tokio::fs::File::from_std));
        client.put_document_from(CONTAINER, "auction.xml", open, PutOptions::default()).await?;
        let load_ms = ms_since(begun);
        let mut engine = Engine { name: "server", load_cpu_ms: load_ms, load_wall_ms: load_ms, ..Engine::default() };
        for case in cases {
            engine.timings.push(time(&client, case, Duration::from_millis(budget_ms)).await?);
        }
        client.delete_container(CONTAINER, false).await?;
        Ok::<_, ClientError>(engine)
    });
    measured.map_err(|error| error.to_string())
}

/// The first half of the runs warms up. The result is one item: the text that the engine alone makes, too.
async fn time(client: &Client, case: &Case, budget: Duration) -> Result<Timing, ClientError> {
    let (prolog, body) = case.text.split_at(case.text.rfind(";\n").map_or(0, |end| end + 1));
    let query = format!(
        "declare context item := doc('{CONTAINER}/auction.xml'); {prolog} serialize(({body}), map {{ 'omit-xml-declaration': true() }})"
    );
    let (begun, mut took) = (Instant::now(), Vec::new());
    loop {
        let before = Instant::now();
        let found = client.query_with(&query, Vec::new(), QueryOptions::default()).await?;
        took.push(ms_since(before));
        if begun.elapsed() > budget && took.len() > 2 {
            let (first_cpu_ms, warm) = (Some(took[0]), took.len() / 2);
            let (ms, runs) = (Some(median(&mut took[warm..])), took.len() - warm);
            let result = Some(found.items.into_iter().flat_map(|item| item.text.into_bytes()).collect());
            return Ok(Timing { name: case.name.to_owned(), first_cpu_ms, cpu_ms: ms, wall_ms: ms, runs, result });
        }
    }
}
