//! `ready`: whether one node serves, for health checks.

use crate::command::Command;
use crate::error::CliError;
use crate::exit::Exit;
use crate::global::Global;
use phoenixmldb_client::{Client, ClusterClientOptions, RetryPolicy};

/// Check whether a node is ready to serve requests
///
/// Checks only the first address in --endpoint. Intended for health checks.
#[derive(clap::Parser)]
#[command(after_help = "\
Examples:
  phoenixmldb-cluster ready
  phoenixmldb-cluster --endpoint 127.0.0.1:5432 ready --timeout 2s")]
pub(crate) struct Ready;

impl Command for Ready {
    fn aim(&self) -> String {
        "confirm that the node is ready".to_owned()
    }

    async fn run(self, global: Global) -> Result<Exit, CliError> {
        let out = global.out()?;
        // One node is asked once: the answer of another node would say nothing about it.
        let options = global.options()?;
        let nodes: Vec<String> = options.nodes.iter().take(1).cloned().collect();
        let options = ClusterClientOptions {
            nodes: nodes.clone(),
            retry_policy: RetryPolicy { max_retries: 0, ..RetryPolicy::default() },
            no_discovery: true,
            ..options
        };
        let ready = Client::new(options)?.is_ready().await?;
        if out.json() {
            out.value("Readiness", &serde_json::json!({ "node": nodes[0], "ready": ready }))?;
        } else if ready {
            out.line("ready")?;
        }
        if ready {
            Ok(Exit::Ok)
        } else {
            Err(CliError::new(Exit::Unhealthy, format!("{} is not ready to serve requests", nodes[0])))
        }
    }
}
