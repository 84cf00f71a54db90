//! `members`: the nodes of the cluster.

use crate::cluster::{node_table, snapshot};
use crate::command::Command;
use crate::error::CliError;
use crate::exit::Exit;
use crate::global::Global;

/// List the nodes of the cluster
#[derive(clap::Parser)]
#[command(
    alias = "nodes",
    after_help = "\
Examples:
  phoenixmldb-cluster members
  phoenixmldb-cluster members -o wide"
)]
pub(crate) struct Members;

impl Command for Members {
    fn aim(&self) -> String {
        "list nodes".to_owned()
    }

    async fn run(self, global: Global) -> Result<Exit, CliError> {
        let (out, client) = (global.out()?, global.client()?);
        let cluster = snapshot(&client).await?;
        if out.json() {
            out.value("NodeList", &cluster.nodes)?
        } else {
            out.text(&node_table(&out, &cluster))?
        }
        Ok(Exit::Ok)
    }
}
