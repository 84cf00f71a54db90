//! `rebalance`: moves copies and leaderships until the nodes are even, or shows what would move, and why.

use crate::cluster::{POLL, snapshot};
use crate::command::Command;
use crate::error::CliError;
use crate::exit::Exit;
use crate::global::Global;
use crate::output::Out;
use crate::table::table;
use phoenixmldb_client::admin_v1::{BalanceStep, BalanceView, ClusterSnapshot, RebalanceRequest};
use phoenixmldb_client::{Client, ClientError, Code};
use phoenixmldb_status::format::bytes;
use phoenixmldb_status::format::plural;
use std::time::Duration;
use tokio::time::Instant;

/// Balance replicas and leaders across the nodes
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
    /// Maximum number of concurrent replica moves, 1 to 8 [default: 4]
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
        if request.dry_run {
            let numbers = if self.explain { explanation(&balance) } else { String::new() };
            return tell(&out, &balance, format!("{numbers}{}", plan(&balance)).trim_end());
        }
        if balance.steps.is_empty() && balance.state != "running" {
            return match balance.balanced {
                true => tell(&out, &balance, "already balanced"),
                false => Err(unfinished(&balance, Exit::Failed)),
            };
        }
        if self.no_wait {
            return tell(&out, &balance, plan(&balance).trim_end());
        }
        out.note(plan(&balance).trim_end());
        let steps = balance.steps.len();
        let balance = follow(&out, &client, copies(&balance), global.timeout).await?;
        if !balance.balanced {
            return Err(unfinished(&balance, Exit::Partial));
        }
        tell(&out, &balance, &format!("balanced after {steps} step{}", if steps == 1 { "" } else { "s" }))
    }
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

/// How many copies still have to begin to move.
fn copies(balance: &BalanceView) -> usize {
    balance.steps.iter().filter(|step| step.kind == "copy").count()
}

fn plan(balance: &BalanceView) -> String {
    if balance.steps.is_empty() {
        return if balance.balanced {
            "already balanced\n".to_owned()
        } else {
            "no moves are currently possible\n".to_owned()
        };
    }
    let head = ["SHARD", "WHAT", "FROM", "TO", "SIZE", "WHY"].map(str::to_owned).to_vec();
    let row = |step: &BalanceStep| {
        let size = if step.kind == "copy" { bytes(step.bytes) } else { "-".to_owned() };
        vec![step.shard.to_string(), step.kind.clone(), step.from.clone(), step.to.clone(), size, step.reason.clone()]
    };
    table(&[head].into_iter().chain(balance.steps.iter().map(row)).collect::<Vec<_>>())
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

/// `9 of 12 copies moved; shard 7 -> node2 41%`
fn progress(cluster: &ClusterSnapshot, left: usize, all: usize) -> String {
    let moved = all.saturating_sub(left + cluster.moves.len());
    let moves = cluster.moves.iter().map(|one| format!("shard {} -> {} {:.0}%", one.shard, one.to, one.percent));
    let moves: Vec<String> = moves.collect();
    let moves = if moves.is_empty() { String::new() } else { format!("; {}", moves.join(", ")) };
    format!("{moved} of {} moved{moves}", plural(all, "replica"))
}

/// Returns when nothing moves any more. `all` copies are to move. Error: nothing has changed for as long as `limit`.
async fn follow(out: &Out, client: &Client, all: usize, limit: Duration) -> Result<BalanceView, CliError> {
    let (mut deadline, mut last) = (Instant::now() + limit, String::new());
    let plan = RebalanceRequest { dry_run: true, ..RebalanceRequest::default() };
    loop {
        let cluster = snapshot(client).await?;
        let balance = client.rebalance(plan).await?;
        if balance.state != "running" && cluster.moves.is_empty() {
            return Ok(balance);
        }
        let text = progress(&cluster, copies(&balance), all);
        if text != last {
            out.note(&text);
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
