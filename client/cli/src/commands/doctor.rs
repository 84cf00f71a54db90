//! `doctor`: everything that is wrong with a running cluster, what it can cost, and what to type.
//!
//! What is wrong is decided in `status/findings.rs`. Here the nodes are asked for their metrics.

use crate::cluster::current_snapshot;
use crate::command::Command;
use crate::commands::secure::expiry::expiring;
use crate::error::CliError;
use crate::exit::Exit;
use crate::global::Global;
use crate::output::Out;
use futures::future::join_all;
use phoenixmldb_client::Client;
use phoenixmldb_client::admin_v1::{ClusterSnapshot, NodeView};
use phoenixmldb_client::states::NodeStatus;
use phoenixmldb_status::attention::attention;
use phoenixmldb_status::{Finding, Known, NodePage, Survival, findings};
use serde_json::json;
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::sleep;

/// How often a node is asked. Between two heartbeats the time since the last answer grows, and only the shortest one comes
/// close to a round trip.
const LOOKS: u32 = 5;

/// Most milliseconds between two looks.
const LOOK_MS_MAX: u64 = 300;

/// Diagnose problems and suggest fixes
#[derive(clap::Parser)]
#[command(after_help = "\
Examples:
  phoenixmldb-cluster doctor
  phoenixmldb-cluster doctor --backup-hours 170
  phoenixmldb-cluster doctor --json")]
pub(crate) struct Doctor {
    /// Maximum acceptable age of the latest backup, in hours or with a unit such as 7d
    #[arg(long, value_name = "HOURS", default_value = "26", value_parser = crate::values::hours)]
    backup_hours: std::time::Duration,
}

impl Command for Doctor {
    fn aim(&self) -> String {
        "check the cluster".to_owned()
    }

    async fn run(self, global: Global) -> Result<Exit, CliError> {
        let (out, client) = (global.out()?, global.client()?);
        let check = async {
            let cluster = current_snapshot(&client).await?;
            let mut nodes = BTreeMap::new();
            let mut texts = Vec::new();
            for (name, answer) in ask_all(&client, &cluster).await {
                texts.extend(answer.as_ref().ok().map(|answer| (name.clone(), answer.text.clone())));
                nodes.insert(name, answer.map(|answer| answer.page));
            }
            let backup_ms_max = u64::try_from(self.backup_hours.as_millis()).unwrap_or(u64::MAX);
            let mut found = findings(&Known { cluster: &cluster, nodes: &nodes, backup_ms_max });
            found.extend(expiring(&texts, cluster.taken_ms));
            found.extend(
                texts.iter().flat_map(|(node, page)| page.lines().filter_map(|line| unreachable_provider(node, line))),
            );
            show(&out, &cluster, &found)?;
            Ok(if found.is_empty() { Exit::Ok } else { Exit::Unhealthy })
        };
        global.in_time(check).await
    }
}

/// The finding in a line of a node's metrics, if it reports that the keys of an identity provider cannot be updated.
fn unreachable_provider(node: &str, line: &str) -> Option<Finding> {
    let name = line.strip_prefix("phoenixmldb_provider_keys_failing{provider=\"")?.strip_suffix("\"} 1")?;
    Some(Finding {
        check: "identity providers",
        what: format!("{node} cannot update the keys of identity provider {name}"),
        cost: "tokens that are signed with a new key are rejected, and a withdrawn key stays trusted",
        next: format!("look for the reason in the log of {node}"),
    })
}

/// What a node says about itself.
struct Answer {
    page: NodePage,
    /// Its metrics at the first look.
    text: String,
}

/// What each node that should run says about itself, or why it does not answer.
async fn ask_all(client: &Client, cluster: &ClusterSnapshot) -> Vec<(String, Result<Answer, String>)> {
    let heartbeat_ms = cluster.settings.as_ref().map_or(0, |settings| u64::from(settings.heartbeat_ms));
    // Not a whole number of heartbeats, so that each look comes at another moment between two of them.
    let pause = Duration::from_millis((heartbeat_ms * 3 / 5).clamp(1, LOOK_MS_MAX));
    let mut answers = Vec::new();
    for node in cluster.nodes.iter().filter(|node| node.state() != NodeStatus::Down && !node.client_address.is_empty())
    {
        answers.push(async move { (node.name.clone(), ask(client, node, pause).await) });
    }
    join_all(answers).await
}

async fn ask(client: &Client, node: &NodeView, pause: Duration) -> Result<Answer, String> {
    let metrics = async || client.get_node_metrics(&node.name).await.map_err(|error| error.to_string());
    let text = metrics().await?;
    let mut page = NodePage::read(&text);
    for _ in 1..LOOKS {
        sleep(pause).await;
        page = page.and_later(&NodePage::read(&metrics().await?));
    }
    Ok(Answer { page, text })
}

fn show(out: &Out, cluster: &ClusterSnapshot, found: &[Finding]) -> Result<(), CliError> {
    let notices = Vec::from_iter(attention(cluster).into_iter().filter(|one| one.is_notice()));
    if out.json() {
        let notices = notices.iter().map(|one| json!({ "kind": one.kind, "what": one.what, "next": one.next }));
        let notices = Vec::from_iter(notices);
        let survives = cluster.formed.then(|| Survival::of(cluster));
        return out.value(
            "Diagnosis",
            &json!({ "cluster": cluster.cluster_id, "well": found.is_empty(), "survives": survives, "findings": found, "notices": notices }),
        );
    }
    let mut lines = vec![format!("Cluster: {}", cluster.cluster_id)];
    if cluster.formed {
        lines.extend(Survival::of(cluster).lines());
    }
    lines.push(format!("Findings: {}", if found.is_empty() { "none".to_owned() } else { found.len().to_string() }));
    for Finding { check, what, cost, next } in found {
        lines.extend([format!("  {check}: {what}"), format!("    risk: {cost}"), format!("    next: {next}")]);
    }
    if !notices.is_empty() {
        lines.push(format!("Notices: {}", notices.len()));
    }
    for notice in notices {
        lines.extend([format!("  {}: {}", notice.kind, notice.what), format!("    next: {}", notice.next)]);
    }
    out.text(&(lines.join("\n") + "\n"))
}
