//! `rebalance`: moves replicas and leaders until the nodes are even, or shows what would move, and why.

use crate::cluster::{POLL, snapshot};
use crate::command::Command;
use crate::error::CliError;
use crate::exit::Exit;
use crate::global::Global;
use crate::output::Out;
use crate::progress_line::ProgressLine;
use crate::table::table;
use phoenixmldb_client::admin_v1::{BalanceStep, BalanceView, ClusterSnapshot, RebalanceRequest};
use phoenixmldb_client::states::BalanceStatus;
use phoenixmldb_client::{Client, ClientError, Code};
use phoenixmldb_status::format::{bytes, plural, span};
use phoenixmldb_status::rebalancing::{MoveCount, concurrent_moves, estimated_ms, remaining_steps, split_advice};
use std::time::Duration;
use tokio::time::Instant;

/// Balance replicas and leaders across the nodes
///
/// Leaders that transfer-leadership has pinned are released first.
#[derive(clap::Parser)]
#[command(after_help = "\
Examples:
  phoenixmldb-cluster rebalance
  phoenixmldb-cluster rebalance --explain
  phoenixmldb-cluster rebalance --rate 50MB/s
  phoenixmldb-cluster rebalance --pause")]
pub(crate) struct Rebalance {
    /// Show the planned moves without making them
    #[arg(long, group = "what")]
    dry_run: bool,
    /// Show the current imbalance and the reasons for each decision
    #[arg(long, group = "what")]
    explain: bool,
    /// Start no new moves until --resume; moves in progress complete
    #[arg(long, group = "what")]
    pause: bool,
    /// Resume paused rebalancing
    #[arg(long, group = "what")]
    resume: bool,
    /// Maximum number of concurrent replica moves in the cluster, 1 to 8 [default: 4 to each node, and 2 from each]
    #[arg(long, value_name = "NUMBER", value_parser = clap::value_parser!(u32).range(1..=8), conflicts_with = "what")]
    max_concurrent: Option<u32>,
    /// Per-node bandwidth limit for replica transfers, such as 50MB/s or unlimited; saved as sharding.copyRate
    #[arg(long, value_name = "RATE", conflicts_with = "what")]
    rate: Option<String>,
    /// Do not wait until the cluster is balanced
    #[arg(long, conflicts_with = "what")]
    no_wait: bool,
}

impl Command for Rebalance {
    fn aim(&self) -> String {
        match (self.pause, self.resume, self.dry_run || self.explain) {
            (true, ..) => "pause rebalancing",
            (_, true, _) => "resume rebalancing",
            (.., true) => "plan the rebalancing",
            _ => "rebalance",
        }
        .to_owned()
    }

    async fn run(self, global: Global) -> Result<Exit, CliError> {
        let (out, client) = (global.out()?, global.client()?);
        let request = RebalanceRequest {
            dry_run: self.dry_run || self.explain,
            pause: self.pause,
            resume: self.resume,
            moves_max: self.max_concurrent.unwrap_or(0),
        };
        if let Some(rate) = self.rate {
            client.change_settings([("sharding.copyRate".to_owned(), rate)]).await?;
        }
        let balance = client.rebalance(request).await.map_err(refusal)?;
        if self.pause || self.resume {
            return tell(&out, &balance, if self.pause { "rebalancing is paused" } else { "rebalancing is resumed" });
        }
        // The snapshot only adds detail to the plan, and the caller may lack the right to read it.
        let cluster = snapshot(&client).await.unwrap_or_default();
        if let Some(advice) = split_advice(&cluster) {
            out.note(&advice);
        }
        if !request.dry_run && balance.steps.is_empty() && balance.state() != BalanceStatus::Running {
            return match balance.balanced {
                true => tell(&out, &balance, "already balanced"),
                false => Err(unfinished(&balance, Exit::Failed)),
            };
        }
        let steps = remaining_steps(&cluster, &balance);
        let estimated_ms =
            estimated_ms(&cluster, &steps, self.max_concurrent.unwrap_or_else(|| concurrent_moves(&steps)));
        let text = plan(&balance, &steps, estimated_ms);
        if request.dry_run || self.no_wait {
            if out.json() {
                out.value("Balance", &Plan { balance: &balance, estimated_ms })?;
            } else {
                let numbers = if self.explain { explanation(&balance) } else { String::new() };
                out.line(&format!("{numbers}{text}"))?;
            }
            return Ok(Exit::Ok);
        }
        out.note(&text);
        let balance = follow(&out, &client, global.timeout).await?;
        if !balance.balanced {
            return Err(unfinished(&balance, Exit::Partial));
        }
        match steps.len() {
            0 => tell(&out, &balance, "balanced"),
            count => tell(&out, &balance, &format!("balanced after {}", plural(count, "step"))),
        }
    }
}

/// A plan as JSON.
#[derive(serde::Serialize)]
#[serde(rename_all = "camelCase")]
struct Plan<'a> {
    #[serde(flatten)]
    balance: &'a BalanceView,
    estimated_ms: u64,
}

/// A refusal names what has to end first.
fn refusal(error: ClientError) -> CliError {
    let is_refusal = error.code() == Some(Code::Refused);
    let error = CliError::from(error);
    if is_refusal { CliError { exit: Exit::Failed, ..error } } else { error }
}

fn unfinished(balance: &BalanceView, exit: Exit) -> CliError {
    CliError::new(exit, balance.waits_for.clone()).next("phoenixmldb-cluster rebalance --explain")
}

fn tell(out: &Out, balance: &BalanceView, text: &str) -> Result<Exit, CliError> {
    if out.json() {
        out.value("Balance", balance)?
    } else {
        out.line(text)?
    }
    Ok(Exit::Ok)
}

fn plan(balance: &BalanceView, steps: &[BalanceStep], estimated_ms: u64) -> String {
    if steps.is_empty() {
        return match (balance.balanced, balance.state()) {
            (true, _) => "already balanced",
            (false, BalanceStatus::Running) => "all moves have been made; waiting for leaders to take over",
            (false, _) => "no moves are currently possible",
        }
        .to_owned();
    }
    let head = ["SHARD", "WHAT", "FROM", "TO", "SIZE", "WHY"].map(str::to_owned).to_vec();
    let row = |step: &BalanceStep| {
        let size = if step.kind == "copy" { bytes(step.bytes) } else { "-".to_owned() };
        vec![step.shard.to_string(), step.kind.clone(), step.from.clone(), step.to.clone(), size, step.reason.clone()]
    };
    let rows = table(&[head].into_iter().chain(steps.iter().map(row)).collect::<Vec<_>>());
    format!("{rows}Estimated time: about {}", span(estimated_ms))
}

fn explanation(balance: &BalanceView) -> String {
    let BalanceView { copies_percent, leaders_percent, bytes_percent, requests_percent, threshold_percent, .. } =
        balance;
    let mut text = format!(
        "Imbalance: replicas {copies_percent}%, leaders {leaders_percent}%, bytes {bytes_percent}%, \
         requests {requests_percent}%; automatic rebalancing starts above {threshold_percent}%\nState: {}\n",
        balance.state
    );
    if !balance.waits_for.is_empty() {
        text += &format!("Blocked: {}\n", balance.waits_for);
    }
    text
}

/// `; shard 7 -> node2 41%` for each move in progress.
fn moves(cluster: &ClusterSnapshot) -> String {
    let each = cluster.moves.iter().map(|one| format!("; shard {} -> {} {:.0}%", one.shard, one.to, one.percent));
    each.collect::<Vec<_>>().concat()
}

/// Returns when nothing moves any more. Error: nothing has changed for as long as `limit`.
async fn follow(out: &Out, client: &Client, limit: Duration) -> Result<BalanceView, CliError> {
    let (mut deadline, mut last) = (Instant::now() + limit, String::new());
    let mut line = ProgressLine::new(out);
    let mut count = MoveCount::default();
    let plan = RebalanceRequest { dry_run: true, ..RebalanceRequest::default() };
    loop {
        let cluster = snapshot(client).await?;
        let balance = client.rebalance(plan).await?;
        if balance.state() != BalanceStatus::Running && cluster.moves.is_empty() {
            return Ok(balance);
        }
        let summary = count.update(&cluster, &balance);
        let text = format!("{summary}{}", moves(&cluster));
        line.show(if out.wide() { &text } else { &summary });
        if text != last {
            (deadline, last) = (Instant::now() + limit, text);
        }
        if Instant::now() + POLL >= deadline {
            let why = format!("no progress for {} s; {last}", limit.as_secs());
            let next = "rebalancing continues: phoenixmldb-cluster events; \
                        to stop it: phoenixmldb-cluster rebalance --pause";
            return Err(CliError::new(Exit::Timeout, why).next(next));
        }
        tokio::time::sleep(POLL).await;
    }
}
