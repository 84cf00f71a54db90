//! `members`: the nodes of the cluster.

use crate::cluster::{current_snapshot, node_table};
use crate::command::Command;
use crate::error::CliError;
use crate::exit::Exit;
use crate::global::Global;
use phoenixmldb_client::admin_v1::ClusterSnapshot;
use phoenixmldb_types::NodeName;

/// List the nodes of the cluster
#[derive(clap::Parser)]
#[command(
    alias = "nodes",
    after_help = "\
Examples:
  phoenixmldb-cluster members
  phoenixmldb-cluster members -o wide
  phoenixmldb-cluster members --absent node4 node5"
)]
pub(crate) struct Members {
    /// Exit with status 1 if any of these nodes is still a member, or with status 5 if no control leader can confirm
    /// the membership
    #[arg(long, value_name = "NODE", num_args = 1.., value_delimiter = ',')]
    absent: Vec<NodeName>,
}

fn check_absent(cluster: &ClusterSnapshot, names: &[NodeName]) -> Result<(), CliError> {
    // Without a quorum the list may be outdated or empty, so a missing name proves nothing.
    if !cluster.quorum {
        return Err(CliError::new(Exit::Unhealthy, "no control leader is reachable to confirm the membership"));
    }
    let is_member = |name: &&str| cluster.nodes.iter().any(|node| node.name == *name);
    let members: Vec<&str> = names.iter().map(NodeName::as_str).filter(is_member).collect();
    let why = match members.as_slice() {
        [] => return Ok(()),
        [name] => format!("{name} is still a member"),
        names => format!("{} are still members", names.join(", ")),
    };
    Err(CliError::new(Exit::Failed, why).next(format!("phoenixmldb-cluster remove-node {}", members.join(" "))))
}

impl Command for Members {
    fn aim(&self) -> String {
        if self.absent.is_empty() { "list nodes" } else { "confirm that the nodes have left the cluster" }.to_owned()
    }

    async fn run(self, global: Global) -> Result<Exit, CliError> {
        let (out, client) = (global.out()?, global.client()?);
        let cluster = current_snapshot(&client).await?;
        if !self.absent.is_empty() {
            check_absent(&cluster, &self.absent)?;
        }
        if out.json() {
            out.value("NodeList", &cluster.nodes)?
        } else {
            out.text(&node_table(&out, &cluster))?
        }
        Ok(Exit::Ok)
    }
}
