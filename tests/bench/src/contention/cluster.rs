//! The contended writes in PhoenixmlDb.

use super::workload::{COUNTERS, Database, Totals, Write};
use crate::http::Http;
use crate::zones;
use anyhow::{Result, bail};
use phoenixmldb_client::Client;
use phoenixmldb_client::v1::{Consistency, ContainerOptions, QueryOptions, TypedValue, Variable};
use phoenixmldb_local::LocalCluster;
use phoenixmldb_local::Relay;
use std::path::Path;

const TRANSACTION: &str = "declare variable $names external; declare variable $id external;
    for $name in $names let $n := doc('counters/' || $name)/n return replace value of node $n with xs:integer($n) + 1,
    dbxml:put('log/' || $id, <entry>{doc('counters/0')/n}</entry>)";

const TOTALS: &str = "sum(collection('counters')/n ! xs:integer(.)), count(collection('log'))";

pub(super) struct Cluster {
    client: Client,
    nodes: Vec<Http>,
    _processes: LocalCluster,
}

impl Cluster {
    pub(super) async fn start(folder: &Path, relay: &Relay, shards: u32) -> Result<Self> {
        let folder = folder.join(format!("{shards}-shards"));
        std::fs::create_dir(&folder)?;
        let (processes, client) = zones::start(&folder, relay, COUNTERS, &["--shards", &shards.to_string()]).await?;
        client.create_container("log", ContainerOptions::default(), false).await?;
        let nodes = processes.nodes.iter().map(|node| Http::new(&node.client)).collect();
        Ok(Self { client, nodes, _processes: processes })
    }
}

fn variable(name: &str, numbers: &[u32]) -> Variable {
    let value = |number: &u32| TypedValue { r#type: "xs:string".to_owned(), value: number.to_string() };
    Variable { name: name.to_owned(), values: numbers.iter().map(value).collect() }
}

impl Database for Cluster {
    async fn commit(&self, client: usize, write: &Write) -> Result<()> {
        match write {
            Write::Update(counter) => zones::increment(&self.nodes[client % self.nodes.len()], *counter).await,
            Write::Transaction { id, counters } => {
                let committed = self.client.transaction(|txn| {
                    let variables = vec![variable("names", counters), variable("id", &[*id])];
                    async move { txn.execute_with(TRANSACTION, variables, QueryOptions::default()).await.map(drop) }
                });
                Ok(Box::pin(committed).await?)
            }
        }
    }

    async fn totals(&self) -> Result<Totals> {
        let options = QueryOptions { consistency: Consistency::Strong.into(), ..QueryOptions::default() };
        let found = self.client.query_with(TOTALS, Vec::new(), options).await?;
        let [sum, entries] = &found.items[..] else { bail!("expected two totals") };
        Ok([sum.text.parse()?, entries.text.parse()?])
    }
}
