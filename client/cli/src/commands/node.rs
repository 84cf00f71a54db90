//! `node`: takes nodes out of service for a while, and back.

use super::ops::follow;
use crate::cluster::snapshot;
use crate::command::Command;
use crate::error::CliError;
use crate::exit::Exit;
use crate::global::Global;
use crate::output::Out;
use phoenixmldb_types::NodeName;

/// Put nodes into maintenance, or return them to service
#[derive(clap::Parser)]
#[command(after_help = "\
Examples:
  phoenixmldb-cluster node drain node2
  phoenixmldb-cluster node resume node2")]
pub(crate) enum Node {
    /// Transfer all leadership away from nodes so that they can be stopped safely
    ///
    /// A drained node keeps its replicas as a follower and can be stopped and restarted. `status` shows it as
    /// maintenance until `node resume`.
    #[command(after_help = "\
Examples:
  phoenixmldb-cluster node drain node2
  phoenixmldb-cluster node drain node2 --no-wait")]
    Drain {
        /// Node names
        #[arg(required = true)]
        nodes: Vec<NodeName>,
        /// Do not wait for the leadership transfers
        #[arg(long)]
        no_wait: bool,
    },
    /// End maintenance, so that the nodes can lead shards again
    #[command(after_help = "\
Examples:
  phoenixmldb-cluster node resume node2
  phoenixmldb-cluster node resume node1 node2")]
    Resume {
        /// Node names
        #[arg(required = true)]
        nodes: Vec<NodeName>,
    },
}

fn list(nodes: &[NodeName]) -> String {
    nodes.iter().map(NodeName::as_str).collect::<Vec<_>>().join(", ")
}

fn tell(out: &Out, node: &NodeName, state: &str, warning: &str, text: &str) -> Result<(), CliError> {
    if out.json() {
        let value = serde_json::json!({ "node": node.as_str(), "state": state, "warning": warning });
        return out.value("NodeMaintenance", &value);
    }
    if !warning.is_empty() {
        out.note(warning);
    }
    out.line(text)
}

impl Command for Node {
    fn aim(&self) -> String {
        match self {
            Self::Drain { nodes, .. } => format!("drain {}", list(nodes)),
            Self::Resume { nodes } => format!("resume {}", list(nodes)),
        }
    }

    async fn run(self, global: Global) -> Result<Exit, CliError> {
        let (out, client) = (global.out()?, global.client()?);
        let names = |nodes: &[NodeName]| nodes.iter().map(ToString::to_string).collect();
        match self {
            Self::Resume { nodes } => {
                client.end_maintenance(names(&nodes)).await?;
                for node in &nodes {
                    tell(&out, node, "in-service", "", &format!("{node} is back in service"))?;
                }
            }
            Self::Drain { nodes, no_wait } => {
                client.begin_maintenance(names(&nodes)).await?;
                for node in &nodes {
                    if no_wait {
                        tell(&out, node, "running", "", &format!("{node} is transferring its leadership"))?;
                        continue;
                    }
                    let id = format!("maintenance-{node}");
                    let text = follow(&out, &client, &id, global.timeout).await?.text(&id)?;
                    let cluster = snapshot(&client).await?;
                    let warning =
                        cluster.operations.into_iter().find(|known| known.id == id).map(|known| known.warning);
                    tell(&out, node, "ready", &warning.unwrap_or_default(), &text)?;
                }
            }
        }
        Ok(Exit::Ok)
    }
}
