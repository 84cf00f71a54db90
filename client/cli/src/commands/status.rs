//! `status`: whether the cluster is well, once, again and again, or as soon as it is.

use crate::cluster::{POLL, current_snapshot, node_table, shard_table};
use crate::command::Command;
use crate::error::CliError;
use crate::exit::Exit;
use crate::global::Global;
use crate::output::{Out, Stdout};
use crate::values::duration;
use phoenixmldb_client::Client;
use phoenixmldb_client::admin_v1::ClusterSnapshot;
use phoenixmldb_status::advice::Advice;
use phoenixmldb_status::rebalancing::split_advice;
use phoenixmldb_status::waiting::Goal;
use phoenixmldb_status::{Report, details, healthy, render};
use std::time::Duration;
use tokio::time::Instant;

/// Show cluster health
#[derive(clap::Parser)]
#[command(after_help = "\
Examples:
  phoenixmldb-cluster status --check
  phoenixmldb-cluster status --wait balanced --timeout 5m
  phoenixmldb-cluster status --watch 2s --shards
  phoenixmldb-cluster status --json")]
pub(crate) struct Status {
    /// Exit with status 5 unless the cluster is healthy
    #[arg(long)]
    check: bool,
    /// Wait until the cluster is healthy, also balanced, or caught-up (healthy apart from maintenance); exits with
    /// status 7 if --timeout expires first
    #[arg(long, value_name = "STATE", value_parser = ["healthy", "balanced", "caught-up"], conflicts_with = "watch")]
    wait: Option<String>,
    /// Refresh continuously at this interval [default: 1s]
    #[arg(long, value_name = "INTERVAL", value_parser = duration, num_args = 0..=1, default_missing_value = "1s")]
    watch: Option<Duration>,
    /// Include warnings, settings and replication lag
    #[arg(short, long)]
    verbose: bool,
    /// Include the list of shards
    #[arg(long)]
    shards: bool,
}

impl Command for Status {
    fn aim(&self) -> String {
        "show the status".to_owned()
    }

    async fn run(self, global: Global) -> Result<Exit, CliError> {
        let (out, client) = (global.out()?, global.client()?);
        match self.watch {
            Some(every) => self.watch(&out, &client, every).await,
            None => self.once(&out, &client, global.timeout).await,
        }
    }
}

impl Status {
    fn show(&self, out: &Out, cluster: &ClusterSnapshot) -> Result<(), CliError> {
        if out.json() {
            return out.value("ClusterStatus", &Report::new(cluster));
        }
        if out.tabular() {
            out.text(&node_table(out, cluster))?;
        } else {
            out.states(&render(cluster))?;
        }
        if self.verbose {
            out.text(&details(cluster))?;
        }
        if self.shards {
            out.text(&shard_table(out, &cluster.shards))?;
        }
        Ok(())
    }

    /// Ends only with Ctrl-C, or when its reader has gone: a cluster that does not answer now may answer the next time.
    async fn watch(&self, out: &Out, client: &Client, every: Duration) -> Result<Exit, CliError> {
        loop {
            match current_snapshot(client).await {
                Ok(cluster) => {
                    out.restart()?;
                    self.show(out, &cluster)?;
                    if !Stdout::has_reader() {
                        return Ok(Exit::Ok);
                    }
                }
                Err(error) => out.note(&error.why),
            }
            tokio::time::sleep(every).await;
        }
    }

    /// Shows the cluster now, or with `--wait` as soon as it is in the state that was asked for.
    async fn once(&self, out: &Out, client: &Client, limit: Duration) -> Result<Exit, CliError> {
        let deadline = Instant::now() + limit;
        let goal = self.wait.as_deref().map(|state| match state {
            "balanced" => Goal::Balanced,
            "caught-up" => Goal::CaughtUp,
            _ => Goal::Healthy,
        });
        let not_in_time = || {
            let state = self.wait.as_deref().unwrap_or_default();
            format!("the cluster was not {state} within {} ms", limit.as_millis())
        };
        loop {
            let seen = current_snapshot(client).await;
            let is_late = Instant::now() + POLL >= deadline;
            match seen {
                Ok(cluster) if goal.is_none_or(|goal| goal.is_reached(&cluster)) => {
                    self.show(out, &cluster)?;
                    // Scripts read the standard output, and a job that runs --check would mail the advice every time.
                    if let Some(advice) = split_advice(&cluster).filter(|_| !out.json() && !self.check) {
                        out.note(&advice);
                    }
                    return Ok(if self.check && !healthy(&cluster) { Exit::Unhealthy } else { Exit::Ok });
                }
                Ok(cluster) if is_late => {
                    self.show(out, &cluster)?;
                    return Err(match goal.and_then(|goal| goal.obstacle(&cluster)) {
                        Some(Advice { what, next }) => {
                            CliError::new(Exit::Timeout, format!("{}: {what}", not_in_time())).next(next)
                        }
                        None => CliError::new(Exit::Timeout, not_in_time()),
                    });
                }
                Err(error) if self.wait.is_none() => return Err(error),
                Err(error) if is_late => {
                    let why = format!("{}: {}", not_in_time(), error.why);
                    return Err(CliError::new(Exit::Timeout, why).next(error.next));
                }
                // With --wait a cluster that does not answer yet is waited for, too.
                Ok(_) | Err(_) => tokio::time::sleep(POLL).await,
            }
        }
    }
}
