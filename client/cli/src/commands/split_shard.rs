//! `split-shard`: divides shards while they serve, or shows the plan for it.

use super::ops;
use crate::cluster::snapshot;
use crate::command::Command;
use crate::error::CliError;
use crate::exit::Exit;
use crate::global::Global;
use crate::table::table;
use phoenixmldb_client::admin_v1::{SplitShardRequest, SplitShardResponse, SplitStep};
use phoenixmldb_status::format::{bytes, plural, span};

/// Split shards into smaller ones, without downtime
///
/// The new shards get new numbers, and start on the nodes of the shard that they replace. Rebalancing then spreads them.
/// --timeout limits the time without progress, not the total time.
#[derive(clap::Parser)]
#[command(after_help = "\
Examples:
  phoenixmldb-cluster split-shard 7
  phoenixmldb-cluster split-shard 7 --into 4
  phoenixmldb-cluster split-shard --total 64 --dry-run
  phoenixmldb-cluster ops cancel split")]
pub(crate) struct SplitShard {
    /// Number of the shard to split
    #[arg(required_unless_present = "total")]
    shard: Option<u32>,
    /// Number of shards that replace it, 2 to 16 [default: 2]
    #[arg(long, value_name = "NUMBER", conflicts_with = "total")]
    into: Option<u32>,
    /// Split the widest shards until the cluster has this many
    #[arg(long, value_name = "NUMBER", conflicts_with = "shard", value_parser = clap::value_parser!(u32).range(1..))]
    total: Option<u32>,
    /// Show the plan and its estimated duration without splitting
    #[arg(long)]
    dry_run: bool,
    /// Do not wait until the splits have finished
    #[arg(long, conflicts_with = "dry_run")]
    no_wait: bool,
}

impl Command for SplitShard {
    fn aim(&self) -> String {
        self.shard.map_or_else(|| "split the shards".to_owned(), |shard| format!("split shard {shard}"))
    }

    async fn run(self, global: Global) -> Result<Exit, CliError> {
        let Self { shard, into, total, dry_run, no_wait } = self;
        let (out, client) = (global.out()?, global.client()?);
        let plan = client.split_shard(SplitShardRequest { shard, into, total, dry_run, cancel: false }).await?;
        let result = if plan.steps.is_empty() {
            format!("the cluster already has {}", plural(plan.shards_before as usize, "shard"))
        } else if dry_run {
            plan_text(&plan)
        } else if no_wait {
            format!("{}\nstarted; to follow it: phoenixmldb-cluster ops wait split", plan_text(&plan))
        } else {
            out.note(&plan_text(&plan));
            ops::follow_to(&out, &client, "split", global.timeout, plan.shards_after as usize)
                .await?
                .text("the split")?;
            let cluster = snapshot(&client).await?;
            format!("split; the cluster has {}", plural(cluster.shards.len(), "shard"))
        };
        if out.json() {
            out.value("SplitPlan", &plan)?
        } else {
            out.line(&result)?
        }
        Ok(Exit::Ok)
    }
}

fn plan_text(plan: &SplitShardResponse) -> String {
    let head = ["SHARD", "SIZE", "INTO"].map(str::to_owned).to_vec();
    let row = |step: &SplitStep| vec![step.shard.to_string(), bytes(step.bytes), step.into.to_string()];
    let rows = table(&[head].into_iter().chain(plan.steps.iter().map(row)).collect::<Vec<_>>());
    let SplitShardResponse { shards_before, shards_after, estimated_ms, .. } = plan;
    format!("{rows}Shards: {shards_before} -> {shards_after}\nEstimated time: about {}", span(*estimated_ms))
}
