//! Measures what indexes cost: storing documents with and without them, and building them over stored documents.

use crate::collection::load;
use crate::machine::{self, Machine};
use crate::phoenixmldb::formed;
use anyhow::{Result, ensure};
use phoenixmldb_client::Client;
use phoenixmldb_client::v1::ContainerOptions;
use phoenixmldb_local::LocalNode;
use serde::Serialize;
use std::fmt::Write as _;
use std::path::Path;
use std::time::Duration;
use tokio::time::{Instant, sleep};

const INDEXES: [&str; 4] = ["total", "total as number", "line/sku as string", "note as text in en"];

/// How often the node is asked whether an index is complete.
const POLL: Duration = Duration::from_millis(10);

#[derive(Clone, Debug, Serialize)]
struct Cost {
    index: &'static str,
    /// Storing all documents in a container that has the index.
    load_ms: f64,
    /// Building it over the same documents without any.
    build_ms: f64,
}

#[derive(Clone, Debug, Serialize)]
pub(crate) struct Report {
    machine: Machine,
    documents: u32,
    load_ms: f64,
    indexes: Vec<Cost>,
}

async fn build(client: &Client, container: &str, index: &str) -> Result<f64> {
    let begun = Instant::now();
    client.create_index(container, index, false).await?;
    while client.list_indexes(container).await?.iter().any(|index| index.state != "complete") {
        ensure!(begun.elapsed() < Duration::from_secs(600), "{index} is not complete after ten minutes");
        sleep(POLL).await;
    }
    Ok(begun.elapsed().as_secs_f64() * 1e3)
}

/// Stores so many orders on one node, once without an index, and once with each.
pub(crate) async fn measure(folder: &Path, documents: u32, say: fn(&str)) -> Result<Report> {
    let (mut cluster, client) = formed(folder, 1).await?;
    let stored = async |container: &str, indexes: Vec<String>| {
        client.create_container(container, ContainerOptions { indexes, ..ContainerOptions::default() }, false).await?;
        load(&client, container, documents).await
    };
    // The first documents also pay for what the node sets up.
    stored("warm", Vec::new()).await?;
    client.delete_container("warm", false).await?;
    let load_ms = stored("plain", Vec::new()).await?;
    say(&format!("{documents} documents stored in {load_ms:.0} ms"));
    let mut indexes = Vec::new();
    for (number, index) in INDEXES.into_iter().enumerate() {
        let build_ms = build(&client, "plain", index).await?;
        let name = client.list_indexes("plain").await?.remove(0).name;
        client.drop_index("plain", &name, false).await?;
        let container = format!("indexed{number}");
        let load_ms = stored(&container, vec![index.to_owned()]).await?;
        client.delete_container(&container, false).await?;
        say(&format!("{index}: stored in {load_ms:.0} ms, built in {build_ms:.0} ms"));
        indexes.push(Cost { index, load_ms, build_ms });
    }
    cluster.nodes.iter_mut().try_for_each(LocalNode::stop)?;
    Ok(Report { machine: machine::describe(folder)?, documents, load_ms, indexes })
}

impl Report {
    pub(crate) fn json(&self) -> Result<String> {
        Ok(serde_json::to_string_pretty(self)? + "\n")
    }

    pub(crate) fn table(&self) -> String {
        let mut text = format!("{}\n{} orders of about 1 KB on one node\n\n", self.machine, self.documents);
        let mut row = |index: &str, load_ms: f64, build_ms: Option<f64>| {
            let each_us = load_ms * 1e3 / f64::from(self.documents);
            let build = build_ms.map_or(String::new(), |build_ms| format!("{:>12.1}", build_ms / 1e3));
            writeln!(text, "{index:<24}{each_us:>12.1}{build}").expect("a string takes everything");
        };
        row("no index", self.load_ms, None);
        self.indexes.iter().for_each(|cost| row(cost.index, cost.load_ms, Some(cost.build_ms)));
        text + "\nmicroseconds for each stored document; seconds to build the index over all\n"
    }
}
