//! `transfer-leadership`: has a node lead the control group, or shards.

use crate::cluster::{POLL, snapshot};
use crate::command::Command;
use crate::error::CliError;
use crate::exit::Exit;
use crate::global::Global;
use crate::values::duration;
use phoenixmldb_status::format::span;
use phoenixmldb_types::NodeName;
use serde_json::json;
use std::time::Duration;
use tokio::time::Instant;

/// Transfer leadership of the control group or of shards
#[derive(clap::Parser)]
#[command(after_help = "\
Examples:
  phoenixmldb-cluster transfer-leadership --to node2
  phoenixmldb-cluster transfer-leadership --to node2 --timeout 5s
  phoenixmldb-cluster transfer-leadership --to node2 --shards --pin 1m")]
pub(crate) struct TransferLeadership {
    /// Node that becomes the leader
    #[arg(long)]
    to: NodeName,
    /// Transfer leadership of this shard; repeatable
    #[arg(long, value_name = "NUMBER")]
    shard: Vec<u32>,
    /// Transfer leadership of every shard that has a replica on the node
    #[arg(long, conflicts_with = "shard")]
    shards: bool,
    /// Prevent rebalancing from moving these leaders for this long; the rebalance command releases them earlier
    #[arg(long, value_name = "TIME", default_value = "10m", value_parser = duration)]
    pin: Duration,
}

impl Command for TransferLeadership {
    fn aim(&self) -> String {
        format!("make {} the leader", self.to)
    }

    async fn run(self, global: Global) -> Result<Exit, CliError> {
        if self.shards || !self.shard.is_empty() {
            self.of_shards(&global).await
        } else {
            global.in_time(self.of_control_group(&global)).await
        }
    }
}

impl TransferLeadership {
    async fn of_control_group(&self, global: &Global) -> Result<Exit, CliError> {
        let (out, client, to) = (global.out()?, global.client()?, self.to.as_str());
        let already = snapshot(&client).await.is_ok_and(|cluster| cluster.leader == to);
        let leader = client.transfer_leadership(to).await?;
        if out.json() {
            out.value("Leadership", &json!({ "leader": leader, "already": already }))?;
        } else {
            out.line(&format!("Leader: {leader}{}", if already { " (already)" } else { "" }))?;
        }
        Ok(Exit::Ok)
    }

    /// Waits until the node leads all of the shards.
    async fn of_shards(self, global: &Global) -> Result<Exit, CliError> {
        let (out, client, to) = (global.out()?, global.client()?, self.to.as_str());
        let deadline = Instant::now() + global.timeout;
        let chosen = client.transfer_shards_for(to, self.shard, self.pin).await?;
        let list = |shards: &[u32]| shards.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ");
        loop {
            let seen = snapshot(&client).await?;
            let leads = |id: &u32| seen.shards.iter().any(|shard| shard.id == *id && shard.leader == to);
            let (done, left): (Vec<u32>, Vec<u32>) = chosen.iter().copied().partition(leads);
            if left.is_empty() {
                if out.json() {
                    out.value("Leadership", &json!({ "leader": to, "shards": done }))?;
                } else {
                    let noun = if done.len() == 1 { "shard" } else { "shards" };
                    out.line(&format!("{to} leads {noun} {}", list(&done)))?;
                    let time = span(u64::try_from(self.pin.as_millis()).unwrap_or(u64::MAX));
                    out.note(&format!("pinned for {time}; to release earlier: phoenixmldb-cluster rebalance"));
                }
                return Ok(Exit::Ok);
            }
            if Instant::now() + POLL >= deadline {
                let why = format!(
                    "the node does not lead these shards yet: {}; leadership moves once its replicas catch up",
                    list(&left)
                );
                return Err(CliError::new(Exit::Timeout, why).next("phoenixmldb-cluster shards"));
            }
            tokio::time::sleep(POLL).await;
        }
    }
}
