//! `token`: lets one node join a cluster that takes nodes with a certificate only.

use crate::command::Command;
use crate::error::CliError;
use crate::exit::Exit;
use crate::global::Global;
use phoenixmldb_types::NodeName;

/// Create a join token for a new node
///
/// The token admits one node and is valid for one hour. A node needs none if the cluster has no users, and its name
/// resolves to its private address and differs from a member's only in its number.
#[derive(clap::Parser)]
#[command(after_help = "\
Examples:
  phoenixmldb-cluster token --for node4
  phoenixmldb-cluster token --for node4 --json

Save the token to a file, copy it to the new node's host, and pass it to join:
  phoenixmldb-cluster join --node-id node4 --bootstrap-peer node1:5433 --token-file node4.token

Anyone who holds the token can join under that node name.")]
pub(crate) struct Token {
    /// Name of the joining node
    #[arg(long = "for", value_name = "NODE")]
    node: NodeName,
}

impl Command for Token {
    fn aim(&self) -> String {
        format!("create a join token for {}", self.node)
    }

    async fn run(self, global: Global) -> Result<Exit, CliError> {
        let (out, client) = (global.out()?, global.client()?);
        let token = client.create_join_token(self.node.as_str()).await?;
        if out.json() {
            out.value("JoinToken", &serde_json::json!({ "node": self.node, "token": token }))?;
        } else {
            out.text(&token)?;
        }
        Ok(Exit::Ok)
    }
}
