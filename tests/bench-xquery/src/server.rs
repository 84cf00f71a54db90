//! Measures the queries through a running server, which stores the document. Times are those that a client sees.
//!
//! Each query runs in two ways. With an element around it, its result is one text, as that of the engine alone. As it is, every item
//! travels by itself, with its kind.

use crate::Case;
use crate::own::median;
use crate::report::{Engine, Timing};
use phoenixmldb_client::documents::PutOptions;
use phoenixmldb_client::v1::{ContainerOptions, QueryOptions, ResultItem};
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
pub(crate) fn measure(address: &str, document: &Path, cases: &[&Case], budget_ms: u64) -> Result<Vec<Engine>, String> {
    let runtime =
        tokio::runtime::Builder::new_current_thread().enable_all().build().map_err(|error| error.to_string())?;
    let measured = runtime.block_on(async {
        let client = Client::new(ClusterClientOptions { nodes: vec![address.to_owned()], ..Default::default() })?;
        client.create_container(CONTAINER, ContainerOptions::default(), false).await?;
        let (begun, open) = (Instant::now(), || std::fs::File::open(document).map(tokio::fs::File::from_std));
        client.put_document_from(CONTAINER, "auction.xml", open, PutOptions::default()).await?;
        let load_ms = ms_since(begun);
        let mut engines = Vec::new();
        for (name, is_wrapped) in [("one text", true), ("items", false)] {
            let mut engine = Engine { name, load_cpu_ms: load_ms, load_wall_ms: load_ms, ..Engine::default() };
            for case in cases {
                engine.timings.push(time(&client, case, is_wrapped, Duration::from_millis(budget_ms)).await?);
            }
            engines.push(engine);
        }
        client.delete_container(CONTAINER, false).await?;
        Ok::<_, ClientError>(engines)
    });
    measured.map_err(|error| error.to_string())
}

/// The first half of the runs warms up.
async fn time(client: &Client, case: &Case, is_wrapped: bool, budget: Duration) -> Result<Timing, ClientError> {
    let (prolog, body) = case.text.split_at(case.text.rfind(";\n").map_or(0, |end| end + 1));
    let body = if is_wrapped { format!("<all>{{ {body} }}</all>") } else { body.to_owned() };
    let query = format!("{prolog} declare context item := doc('{CONTAINER}/auction.xml'); {body}");
    let options = QueryOptions { max_results: u64::MAX, ..QueryOptions::default() };
    let (begun, mut took) = (Instant::now(), Vec::new());
    loop {
        let before = Instant::now();
        let found = client.query_with(&query, Vec::new(), options.clone()).await?;
        took.push(ms_since(before));
        if begun.elapsed() > budget && took.len() > 4 {
            let (first_cpu_ms, warm) = (Some(took[0]), took.len() / 2);
            let (ms, runs) = (Some(median(&mut took[warm..])), took.len() - warm);
            let text = joined(&found.items);
            let inside = text.strip_prefix("<all>").and_then(|text| text.strip_suffix("</all>"));
            let inside = inside.or_else(|| text.strip_prefix("<all/>"));
            let result = Some(inside.unwrap_or(&text).into());
            return Ok(Timing { name: case.name.to_owned(), first_cpu_ms, cpu_ms: ms, wall_ms: ms, runs, result });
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
