//! Three nodes that reach each other through a relay, and store counters. Each is in a zone that has the node's name.

use crate::http::Http;
use crate::parameterized::store;
use anyhow::Result;
use phoenixmldb_client::Client;
use phoenixmldb_client::documents::NewDocument;
use phoenixmldb_client::v1::ContainerOptions;
use phoenixmldb_local::Relay;
use phoenixmldb_local::{LocalCluster, client, wait_for};
use phoenixmldb_status::{balanced, healthy};
use std::path::Path;

pub(crate) const CONTAINER: &str = "counters";

const INCREMENT: &str = "declare variable $name external;
    let $n := doc('counters/' || $name)/n return replace value of node $n with xs:integer($n) + 1";

/// Starts the cluster, and stores counters that are named by their numbers.
pub(crate) async fn start(
    folder: &Path,
    relay: &Relay,
    counters: u32,
    arguments: &[&str],
) -> Result<(LocalCluster, Client)> {
    let mut cluster = LocalCluster::combined(folder, 3, arguments)?;
    relay.separate(&mut cluster)?;
    cluster.start()?;
    let client = client(cluster.endpoints())?;
    let formed = wait_for(&client, "forming", |view| view.formed && balanced(view) && healthy(view)).await;
    formed.map_err(|error| cluster.explain(error))?;
    client.create_container(CONTAINER, ContainerOptions::default(), false).await?;
    let zero =
        |number: u32| NewDocument { name: number.to_string(), content: "<n>0</n>".into(), metadata: None, label: None };
    store(&client, CONTAINER, counters, zero).await?;
    Ok((cluster, client))
}

/// Increments a counter with an autocommit update, which the server retries after conflicts.
pub(crate) async fn increment(node: &Http, counter: u32) -> Result<()> {
    node.post_query(&format!("/v1/update?var.name={counter}"), INCREMENT).await.map(drop)
}
