//! `remove-node`: takes nodes out of the cluster, and waits while their replicas move to others.

use super::data_loss::{LostGroup, accept, request, wait_for_repair};
use crate::cluster::snapshot;
use crate::command::Command;
use crate::error::CliError;
use crate::exit::Exit;
use crate::global::Global;
use crate::output::Out;
use crate::progress_line::ProgressLine;
use phoenixmldb_client::Client;
use phoenixmldb_client::admin_v1::{AcceptDataLossRequest, ClusterSnapshot, OperationView};
use phoenixmldb_status::format::plural;
use phoenixmldb_types::NodeName;
use std::time::Duration;
use tokio::time::Instant;

/// Time between two looks at the replicas that move.
const POLL: Duration = Duration::from_millis(200);

/// Decommission nodes after moving their replicas
#[derive(clap::Parser)]
#[command(after_help = "\
Examples:
  phoenixmldb-cluster remove-node node4
  phoenixmldb-cluster remove-node node4 node5 --timeout 1m")]
pub(crate) struct RemoveNode {
    /// Node names
    #[arg(required = true)]
    nodes: Vec<NodeName>,
    /// Do not wait for the removal to finish
    #[arg(long)]
    no_wait: bool,
    /// Recover these shards (shard=7,9), or only the timestamp oracle (clock), from a permanent loss of quorum, discarding writes held only by lost nodes
    #[arg(long, value_name = "SHARDS", value_delimiter = ',', conflicts_with = "cancel")]
    accept_data_loss: Vec<LostGroup>,
    /// Cancel the removal; the nodes keep their remaining replicas
    #[arg(long, conflicts_with = "no_wait")]
    cancel: bool,
}

impl Command for RemoveNode {
    fn aim(&self) -> String {
        let names: Vec<&str> = self.nodes.iter().map(NodeName::as_str).collect();
        format!("{} {}", if self.cancel { "keep" } else { "remove" }, names.join(", "))
    }

    async fn run(self, global: Global) -> Result<Exit, CliError> {
        let (out, client) = (global.out()?, global.client()?);
        let nodes: Vec<&str> = self.nodes.iter().map(NodeName::as_str).collect();
        if self.cancel {
            return keep(&out, &client, &nodes).await;
        }
        let removed_nodes = self.nodes.iter().map(ToString::to_string).collect();
        accept(&out, &client, AcceptDataLossRequest { removed_nodes, ..request(&self.accept_data_loss) }).await?;
        let answers = begin(&client, &nodes).await?;
        wait_for_repair(&out, &client, &self.accept_data_loss).await;
        let leaving: Vec<&str> =
            answers.iter().filter(|(_, removal)| removal.copies_left > 0).map(|(node, _)| *node).collect();
        if !self.no_wait && !leaving.is_empty() {
            let next = format!(
                "the removal continues: phoenixmldb-cluster events; \
                 to stop it: phoenixmldb-cluster remove-node {} --cancel",
                leaving.join(" ")
            );
            follow(&out, &client, &leaving, global.timeout, &next).await?;
        }
        for (node, Removal { was_there, copies_left }) in &answers {
            match (self.no_wait, *copies_left) {
                (true, left @ 1..) => {
                    let text = format!("{node} will be removed after moving {}", plural(left as usize, "replica"));
                    tell(&out, node, &text, false, left)?;
                }
                _ if *was_there => tell(&out, node, &format!("{node} is removed"), true, 0)?,
                _ => tell(&out, node, &format!("{node} was already removed"), false, 0)?,
            }
        }
        Ok(Exit::Ok)
    }
}

/// How the removal of a node has begun.
struct Removal {
    was_there: bool,
    /// Replicas that have to move to other nodes first.
    copies_left: u32,
}

/// Begins to remove all these nodes, before any of them is waited for: replicas move to nodes that stay. A replica that begins to
/// move between two of the calls may go to the next node first, and then moves on.
///
/// If one node is refused, those before it stay, except for nodes without replicas, which are out at once.
async fn begin<'a>(client: &Client, nodes: &[&'a str]) -> Result<Vec<(&'a str, Removal)>, CliError> {
    let mut begun: Vec<(&str, Removal)> = Vec::new();
    for &node in nodes {
        match client.remove_node(node).await {
            Ok(answer) => {
                begun.push((node, Removal { was_there: answer.removed, copies_left: answer.copies_left }));
            }
            Err(error) => {
                for (node, _) in begun.iter().filter(|(_, removal)| removal.copies_left > 0) {
                    client.keep_node(node).await?;
                }
                return Err(error.into());
            }
        }
    }
    Ok(begun)
}

fn tell(out: &Out, node: &str, text: &str, removed: bool, copies_left: u32) -> Result<(), CliError> {
    if out.json() {
        let value = serde_json::json!({ "node": node, "removed": removed, "copiesLeft": copies_left });
        return out.value("NodeRemoval", &value);
    }
    out.line(text)
}

async fn keep(out: &Out, client: &Client, nodes: &[&str]) -> Result<Exit, CliError> {
    for node in nodes {
        client.keep_node(node).await?;
        let cluster = snapshot(client).await?;
        let replicas = cluster.nodes.iter().find(|known| known.name == *node).map_or(0, |known| known.shard_copies);
        tell(
            out,
            node,
            &format!("{node} remains a member, with {}", plural(replicas as usize, "replica")),
            false,
            replicas,
        )?;
    }
    Ok(Exit::Ok)
}

/// How many replicas a node still has: `node4: 4 replicas left, 2 moving`. With `each_move`, the moves are listed:
/// `; shard 7 -> node2 41%`. `None`: the node is out of the cluster.
fn progress(cluster: &ClusterSnapshot, node: &str, each_move: bool) -> Option<String> {
    let replicas = cluster.nodes.iter().find(|known| known.name == node)?.shard_copies;
    let mut text = format!("{node}: {} left", plural(replicas as usize, "replica"));
    let moves = cluster.moves.iter().filter(|one| one.from == node);
    let moves: Vec<String> =
        moves.map(|one| format!("shard {} -> {} {:.0}%", one.shard, one.to, one.percent)).collect();
    match moves.len() {
        0 => {}
        _ if each_move => text += &format!("; {}", moves.join(", ")),
        count => text += &format!(", {count} moving"),
    }
    let why = stall(cluster, node);
    Some(if why.is_empty() { text } else { format!("{text}; {why}") })
}

/// Why the replicas of a node stay where they are; empty if they move.
fn stall<'a>(cluster: &'a ClusterSnapshot, node: &str) -> &'a str {
    let is_about = |one: &&OperationView| one.node == node || one.steps.iter().any(|step| step.from == node);
    cluster.operations.iter().find(is_about).map_or("", |one| &one.waits_for)
}

/// Returns when all these nodes are out. Error: nothing has changed for as long as `limit`; `next` says what to do then.
pub(super) async fn follow(
    out: &Out,
    client: &Client,
    nodes: &[&str],
    limit: Duration,
    next: &str,
) -> Result<(), CliError> {
    let (mut deadline, mut last) = (Instant::now() + limit, String::new());
    let mut line = ProgressLine::new(out);
    loop {
        let cluster = snapshot(client).await?;
        let describe = |each_move: bool| {
            nodes.iter().filter_map(|node| progress(&cluster, node, each_move)).collect::<Vec<_>>().join("; ")
        };
        let text = describe(true);
        if text.is_empty() {
            return Ok(());
        }
        line.show(&describe(out.wide()));
        if text != last {
            (deadline, last) = (Instant::now() + limit, text);
        }
        if Instant::now() + POLL >= deadline {
            let why = format!("no progress for {} s; {last}", limit.as_secs());
            return Err(CliError::new(Exit::Timeout, why).next(next));
        }
        tokio::time::sleep(POLL).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use phoenixmldb_client::admin_v1::{MoveView, NodeView};

    #[test]
    fn progress_lists_the_moves_only_on_request() {
        let node = NodeView { name: "node4".into(), shard_copies: 12, ..NodeView::default() };
        let moving = |shard| MoveView { shard, from: "node4".into(), to: "node2".into(), ..MoveView::default() };
        let moves = (0..8).map(moving).collect();
        let cluster = ClusterSnapshot { nodes: vec![node], moves, ..ClusterSnapshot::default() };
        assert_eq!(progress(&cluster, "node4", false).unwrap(), "node4: 12 replicas left, 8 moving");
        assert!(progress(&cluster, "node4", true).unwrap().ends_with("shard 7 -> node2 0%"));
        assert_eq!(progress(&cluster, "node5", false), None);
    }
}
