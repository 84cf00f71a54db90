//! `rebuild-node`: gives up the lost disk of a node, and waits until its replicas are made again.

use super::data_loss::{LostGroup, accept, request, wait_for_repair};
use super::remove_node::follow;
use crate::cluster::{POLL, snapshot};
use crate::command::Command;
use crate::error::CliError;
use crate::exit::Exit;
use crate::global::Global;
use crate::output::Out;
use phoenixmldb_client::Client;
use phoenixmldb_client::admin_v1::{AcceptDataLossRequest, ClusterSnapshot, RebuildNodeResponse};
use phoenixmldb_client::states::NodeStatus;
use phoenixmldb_status::format::plural;
use phoenixmldb_types::NodeName;
use phoenixmldb_types::SecurityLevel;
use phoenixmldb_types::intent::{AWAITS_JOIN, STARTED_EMPTY, join_command, token_steps};
use std::time::Duration;
use tokio::time::Instant;

/// Rebuild a node whose disk is lost or corrupt
#[derive(clap::Parser)]
#[command(after_help = "\
Examples:
  phoenixmldb-cluster rebuild-node node3
  phoenixmldb-cluster rebuild-node node3 --timeout 10m

Stop the node, empty its data directory, and start it with its usual command
line, before or after this command. Its replicas are rebuilt from the other
nodes. If the cluster has users, the node also needs a join token. The
command succeeds only once the node is running again.")]
pub(crate) struct RebuildNode {
    /// Node name; the rebuilt node keeps it
    node: NodeName,
    /// Recover these shards (shard=7,9), or only the timestamp oracle (clock), from a permanent loss of quorum, discarding writes held only by lost nodes
    #[arg(long, value_name = "SHARDS", value_delimiter = ',')]
    accept_data_loss: Vec<LostGroup>,
    /// Do not wait for re-replication to finish
    #[arg(long)]
    no_wait: bool,
}

impl Command for RebuildNode {
    fn aim(&self) -> String {
        format!("rebuild {}", self.node)
    }

    async fn run(self, global: Global) -> Result<Exit, CliError> {
        let (out, client, node) = (global.out()?, global.client()?, self.node.as_str());
        let rebuilt_nodes = vec![node.to_owned()];
        accept(&out, &client, AcceptDataLossRequest { rebuilt_nodes, ..request(&self.accept_data_loss) }).await?;
        let Rebuilt { copies, former, is_back, operator_step } =
            rebuild(&out, &client, node, (!self.no_wait).then_some(global.timeout)).await?;
        wait_for_repair(&out, &client, &self.accept_data_loss).await;
        if out.json() {
            let value = serde_json::json!({
                "node": node, "copies": copies, "formerName": former, "done": !self.no_wait, "started": is_back,
            });
            out.value("NodeRebuild", &value)?;
            return Ok(Exit::Ok);
        }
        let step = operator_step.map(|step| format!("; {step}")).unwrap_or_default();
        out.line(&match self.no_wait {
            true => format!("rebuilding {} of {node}{step}", plural(copies as usize, "replica")),
            false => format!("{node} is rebuilt"),
        })?;
        Ok(Exit::Ok)
    }
}

/// What has come of a node whose disk was given up.
pub(super) struct Rebuilt {
    pub(super) copies: u32,
    /// The name that stands for the lost disk until its replicas are made again.
    pub(super) former: String,
    /// Whether a process with another disk has its name.
    pub(super) is_back: bool,
    /// What an operator has to do before it can come back.
    pub(super) operator_step: Option<String>,
}

/// Gives up the disk of a node. With a limit, waits until its replicas are made again.
pub(super) async fn rebuild(
    out: &Out,
    client: &Client,
    node: &str,
    limit: Option<Duration>,
) -> Result<Rebuilt, CliError> {
    let RebuildNodeResponse { copies, former } = replace_disk(client, node).await?;
    if let Some(limit) = limit {
        wait_for_rebuild(out, client, node, &former, limit).await?;
    }
    let cluster = snapshot(client).await?;
    Ok(Rebuilt { copies, former, is_back: is_back(&cluster, node), operator_step: operator_step(&cluster, node) })
}

/// Gives up the disk of a node. From then on, a process with its name and an empty data directory joins and is sent
/// replicas. Repeating the call while the rebuild is running changes nothing.
async fn replace_disk(client: &Client, node: &str) -> Result<RebuildNodeResponse, CliError> {
    Ok(client.rebuild_node(node).await?)
}

/// Waits until the lost disk `former` has no replicas left, and the node is back. Error: there was no progress for as long as `limit`.
pub(super) async fn wait_for_rebuild(
    out: &Out,
    client: &Client,
    node: &str,
    former: &str,
    limit: Duration,
) -> Result<(), CliError> {
    if let Some(step) = operator_step(&snapshot(client).await?, node) {
        out.note(&format!("{node} cannot receive its replicas yet; {step}"));
    }
    let wait = format!("phoenixmldb-cluster ops wait rebuild-{node}");
    let Err(error) = follow(out, client, &[former], limit, &format!("the rebuild continues: {wait}")).await else {
        return wait_until_back(client, node, limit).await;
    };
    // The advice has to fit the state at the end of the wait, because the node may have started since.
    let step = match error.exit {
        Exit::Timeout => snapshot(client).await.ok().and_then(|cluster| operator_step(&cluster, node)),
        _ => None,
    };
    Err(match step {
        Some(step) => error.next(format!("the rebuild continues; {step}; then: {wait}")),
        None => error,
    })
}

/// Waits until the node is running again. With a spare node in the cluster, its replicas are rebuilt without it.
pub(super) async fn wait_until_back(client: &Client, node: &str, limit: Duration) -> Result<(), CliError> {
    let deadline = Instant::now() + limit;
    loop {
        let Some(error) = absence(&snapshot(client).await?, node) else { return Ok(()) };
        if Instant::now() + POLL >= deadline {
            return Err(error);
        }
        tokio::time::sleep(POLL).await;
    }
}

/// The error for a node whose replicas have been rebuilt. `None`: the node is running.
fn absence(cluster: &ClusterSnapshot, node: &str) -> Option<CliError> {
    let state = cluster.nodes.iter().find(|known| known.name == node).map(|known| known.state());
    if state.is_some_and(|state| {
        !matches!(state, NodeStatus::Joining | NodeStatus::Suspect | NodeStatus::Down | NodeStatus::Unknown)
    }) {
        return None;
    }
    let step =
        operator_step(cluster, node).unwrap_or_else(|| "check its log, and start it if it has stopped".to_owned());
    let why = format!("the replicas of {node} were rebuilt, but the node is not running in the cluster");
    let next = format!(
        "{step}; then: phoenixmldb-cluster ops wait rebuild-{node}; or do without it: phoenixmldb-cluster remove-node \
         {node}"
    );
    Some(CliError::new(Exit::Timeout, why).next(next))
}

/// Whether a process with a new disk has registered under this name.
fn is_back(cluster: &ClusterSnapshot, node: &str) -> bool {
    cluster.nodes.iter().any(|known| known.name == node && !known.raft_id.is_empty())
}

/// What an operator has to do before a node can come back. `None`: it is back, or on its way.
fn operator_step(cluster: &ClusterSnapshot, node: &str) -> Option<String> {
    if is_back(cluster, node) {
        return None;
    }
    let find = |name: &str| cluster.nodes.iter().find(|known| known.name == name);
    let peer = find(&cluster.leader).map_or("HOST:5433", |leader| leader.peer_address.as_str());
    let needs_token = cluster.security_details.as_ref().is_some_and(|security| {
        !security.admits_named_nodes
            && security.level.parse().is_ok_and(|level: SecurityLevel| level >= SecurityLevel::Peers)
    });
    let join = join_command(node, peer);
    Some(match find(node).map_or("", |known| known.reason.as_str()) {
        STARTED_EMPTY => return None,
        AWAITS_JOIN if needs_token => token_steps(node, peer),
        AWAITS_JOIN => format!("on its host: {join}"),
        _ if needs_token => format!("empty its data directory and {}", token_steps(node, peer)),
        _ => format!("start it with an empty data directory; if it then reports \"not initialised\", run: {join}"),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use phoenixmldb_client::admin_v1::{NodeView, SecurityView};

    fn step(token_required: bool, reason: &str, raft_id: &str) -> Option<String> {
        let leader = NodeView { name: "node1".into(), peer_address: "node1:5433".into(), ..NodeView::default() };
        let node =
            NodeView { name: "node3".into(), reason: reason.into(), raft_id: raft_id.into(), ..NodeView::default() };
        let cluster = ClusterSnapshot {
            leader: "node1".into(),
            security_details: Some(SecurityView {
                level: "peers".into(),
                admits_named_nodes: !token_required,
                ..SecurityView::default()
            }),
            nodes: vec![leader, node],
            ..ClusterSnapshot::default()
        };
        operator_step(&cluster, "node3")
    }

    #[test]
    fn a_rebuild_has_failed_while_the_node_is_not_running() {
        for (state, raft_id, has_failed) in
            [("joining", "", true), ("joining", "33", true), ("down", "33", true), ("lagging", "33", false)]
        {
            let node =
                NodeView { name: "node3".into(), state: state.into(), raft_id: raft_id.into(), ..NodeView::default() };
            let cluster = ClusterSnapshot { nodes: vec![node], ..ClusterSnapshot::default() };
            assert_eq!(absence(&cluster, "node3").map(|error| error.exit), has_failed.then_some(Exit::Timeout));
        }
    }

    #[test]
    fn the_advice_names_only_what_is_left_to_do() {
        assert_eq!(step(false, STARTED_EMPTY, ""), None);
        assert_eq!(step(true, "", "33"), None);
        for (token_required, reason, expected) in [
            (false, "not started", [true, false]),
            (false, AWAITS_JOIN, [false, false]),
            (true, "not started", [true, true]),
            (true, AWAITS_JOIN, [false, true]),
        ] {
            let text = step(token_required, reason, "").unwrap();
            assert!(text.contains("join --node-id node3 --bootstrap-peer node1:5433"), "{text}");
            assert_eq!(["empty", "token --for node3"].map(|part| text.contains(part)), expected, "{text}");
        }
    }
}
