//! `standby`: keeps a copy of a cluster at another site, and moves the role of the primary between the two.

mod follow;
mod save;

use crate::cluster::snapshot;
use crate::command::Command;
use crate::error::CliError;
use crate::exit::Exit;
use crate::global::Global;
use crate::output::Out;
use phoenixmldb_client::Client;
use phoenixmldb_client::admin_v1::StandbyView;
use phoenixmldb_status::format::span;
use phoenixmldb_types::Timestamp;
use serde_json::json;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// How often a change of role is checked.
const POLL: Duration = Duration::from_millis(100);

/// Longest wait for a switchover: the primary abandons it after a minute.
const SWITCHOVER_LIMIT: Duration = Duration::from_secs(75);

/// Longest wait for a promotion, or for a former primary to stop. Both take seconds unless a shard lacks its majority.
const TAKEOVER_LIMIT: Duration = Duration::from_secs(300);

const STATUS: &str = "phoenixmldb-cluster standby status";

/// Keep a continuous copy of a cluster at another site, and switch over to it
#[derive(clap::Parser)]
#[command(after_help = "\
Examples:
  phoenixmldb-cluster standby status
  phoenixmldb-cluster --endpoint west1:5432 standby follow east1:5432 --primary-ca east-ca.crt --key-file standby.key
  phoenixmldb-cluster standby switchover
  phoenixmldb-cluster --endpoint west1:5432 standby promote")]
pub(crate) struct Standby {
    #[command(subcommand)]
    action: Action,
}

#[derive(clap::Subcommand)]
enum Action {
    Follow(follow::Follow),
    /// Show the role of this cluster, and how far the standby is behind
    #[command(after_help = "\
Examples:
  phoenixmldb-cluster standby status
  phoenixmldb-cluster standby status --json")]
    Status,
    /// Swap the roles of the primary and its standby without loss; either cluster accepts the command
    #[command(after_help = "\
Examples:
  phoenixmldb-cluster standby switchover
  phoenixmldb-cluster --endpoint east1:5432 standby switchover")]
    Switchover,
    /// Make this standby the primary after the primary is lost, giving up the commits that have not arrived
    #[command(after_help = "\
Examples:
  phoenixmldb-cluster --endpoint west1:5432 standby promote
  phoenixmldb-cluster standby promote --accept-data-loss")]
    Promote {
        /// Do not ask before giving up those commits
        #[arg(long)]
        accept_data_loss: bool,
    },
    /// Make this primary give up its standby, and retain nothing more for it
    #[command(after_help = "\
Examples:
  phoenixmldb-cluster standby remove
  phoenixmldb-cluster standby remove --yes")]
    Remove,
}

impl Command for Standby {
    fn aim(&self) -> String {
        match self.action {
            Action::Follow(_) => "follow the primary",
            Action::Status => "show the standby",
            Action::Switchover => "switch over",
            Action::Promote { .. } => "promote the standby",
            Action::Remove => "remove the standby",
        }
        .to_owned()
    }

    async fn run(self, global: Global) -> Result<Exit, CliError> {
        let (out, client) = (global.out()?, global.client()?);
        match self.action {
            Action::Follow(follow) => follow.run(&global, &out, &client).await,
            Action::Status => status(&out, &client).await,
            Action::Switchover => switch_over(&out, &client).await,
            Action::Promote { accept_data_loss } => promote(&global, &out, &client, accept_data_loss).await,
            Action::Remove => remove(&global, &out, &client).await,
        }
    }
}

/// The name of the cluster, and its part in the replication. Error: it has none.
async fn pairing(client: &Client) -> Result<(String, StandbyView), CliError> {
    let cluster = snapshot(client).await?;
    let alone = || {
        CliError::new(Exit::Refused, format!("cluster {} has no standby, and is none", cluster.cluster_id))
            .next("on an empty cluster, run: phoenixmldb-cluster standby follow PRIMARY")
    };
    Ok((cluster.cluster_id.clone(), cluster.standby.clone().ok_or_else(alone)?))
}

/// Waits until the cluster's view is `wanted`. Failed reads are repeated, because logins and leaders change with the role.
async fn wait_for(
    client: &Client,
    what: &str,
    limit: Duration,
    wanted: impl Fn(&StandbyView) -> bool,
) -> Result<StandbyView, CliError> {
    let deadline = Instant::now() + limit;
    loop {
        let reason = match pairing(client).await {
            Ok((_, view)) if wanted(&view) => return Ok(view),
            Ok((_, view)) => format!("the state is {}. {}", view.state, view.reason),
            Err(error) => error.why,
        };
        if Instant::now() >= deadline {
            let why = format!("{what} within {} s: {}", limit.as_secs(), reason.trim_end_matches(['.', ' ']));
            return Err(CliError::new(Exit::Timeout, why).next(STATUS));
        }
        sleep(POLL).await;
    }
}

fn moment(timestamp: u64) -> String {
    let time = i64::try_from(Timestamp(timestamp).ms()).ok().and_then(|ms| jiff::Timestamp::from_millisecond(ms).ok());
    format!("{} (timestamp {timestamp})", time.unwrap_or_default())
}

async fn status(out: &Out, client: &Client) -> Result<Exit, CliError> {
    let cluster = snapshot(client).await?;
    let problems = Vec::from_iter(cluster.problems.iter().filter(|problem| problem.kind == "standby"));
    if out.json() {
        out.value("StandbyStatus", &json!({ "cluster": cluster.cluster_id, "standby": cluster.standby }))?;
    } else if let Some(view) = &cluster.standby {
        out.line(&format!("Cluster {} is the {}", cluster.cluster_id, view.role))?;
        out.line(&phoenixmldb_status::standby_line(view))?;
        if let Some(timestamp) = view.safe_timestamp {
            out.line(&format!("Safe time: {}", moment(timestamp)))?;
        }
        if view.retain_ms > 0 {
            out.line(&format!("The primary retains changes for up to {}", span(view.retain_ms)))?;
        }
        if problems.is_empty() && !view.reason.is_empty() {
            out.line(&format!("Waiting: {}", view.reason))?;
        }
        problems
            .iter()
            .try_for_each(|problem| out.line(&format!("Problem: {}\n  next: {}", problem.text, problem.next)))?;
    } else {
        out.line(&format!("Cluster {} has no standby, and is none", cluster.cluster_id))?;
    }
    Ok(if problems.is_empty() { Exit::Ok } else { Exit::Unhealthy })
}

async fn switch_over(out: &Out, client: &Client) -> Result<Exit, CliError> {
    let (own, before) = pairing(client).await?;
    let begun = Instant::now();
    client.switch_over().await?;
    let has_moved = |view: &StandbyView| view.role != before.role && view.takeovers > before.takeovers;
    // Only the primary shows that a switchover is under way, and so that it was canceled.
    let has_begun = std::cell::Cell::new(false);
    let is_over = |view: &StandbyView| {
        let is_switching = view.state == "switching";
        has_moved(view) || has_begun.replace(is_switching) && !is_switching
    };
    let after = wait_for(client, "the roles were not swapped", SWITCHOVER_LIMIT, is_over).await?;
    if !has_moved(&after) {
        let error = CliError::new(Exit::Failed, "the primary has canceled the switchover, and keeps its role");
        return Err(error.next("for the reason, run: phoenixmldb-cluster events"));
    }
    let line = phoenixmldb_status::standby_line(&after);
    let done = format!("cluster {own} is the {} now", after.role);
    let (primary, standby) =
        if after.role == "primary" { (own, after.other_cluster) } else { (after.other_cluster, own) };
    let ms = begun.elapsed().as_millis();
    if out.json() {
        out.value("Switchover", &json!({ "primary": primary, "standby": standby, "elapsedMs": ms }))?;
    } else {
        out.line(&format!("{done}; the switchover took {ms} ms\n{line}"))?;
    }
    Ok(Exit::Ok)
}

async fn promote(global: &Global, out: &Out, client: &Client, is_accepted: bool) -> Result<Exit, CliError> {
    let (own, view) = pairing(client).await?;
    if view.role == "primary" {
        let why = format!("cluster {own} is the primary");
        return Err(
            CliError::new(Exit::Refused, why).next(format!("name the standby: --endpoint {}", view.other_address))
        );
    }
    if let Some((timestamp, lag_ms)) = view.safe_timestamp.zip(view.lag_ms) {
        let seconds = lag_ms as f64 / 1e3;
        out.note(&format!("cluster {own} has all commits up to {}, which is {seconds:.1} s ago", moment(timestamp)));
        if view.reason.is_empty() && view.state == "following" {
            out.note("if the primary still runs, avoid the loss with: phoenixmldb-cluster standby switchover");
        }
        if !is_accepted {
            let consequence = format!("loses every later commit of cluster {}", view.other_cluster);
            global
                .confirm("cluster", &own, &consequence)
                .map_err(|error| error.next("add --accept-data-loss to confirm"))?;
        }
    }
    let timestamp = client.promote_standby().await?;
    wait_for(client, "the promotion has not finished", TAKEOVER_LIMIT, |view| view.role == "primary").await?;
    if out.json() {
        out.value("Promotion", &json!({ "primary": own, "timestamp": timestamp.to_string() }))?;
    } else {
        out.line(&format!("cluster {own} is the primary, with all commits up to {}", moment(timestamp)))?;
        out.note("when the former primary returns, run there: phoenixmldb-cluster standby follow PRIMARY --save-to DIRECTORY");
    }
    Ok(Exit::Ok)
}

async fn remove(global: &Global, out: &Out, client: &Client) -> Result<Exit, CliError> {
    let (own, view) = pairing(client).await?;
    if view.role == "primary" {
        global.confirm("standby", &view.other_cluster, "ends the replication, and a new standby needs a full copy")?;
    }
    client.remove_standby().await?;
    if out.json() {
        out.value("StandbyRemoval", &json!({ "primary": own, "removed": view.other_cluster }))?;
    } else {
        out.line(&format!("cluster {own} no longer has the standby {}", view.other_cluster))?;
    }
    Ok(Exit::Ok)
}
