//! `demo`: starts a cluster of separate processes, loads documents, kills a node under load, and shows that nothing is
//! lost. The cluster then goes on running for the user.

mod closed;
mod home;
mod next_steps;

use crate::command::Command;
use crate::contexts::{Context, Contexts};
use crate::error::CliError;
use crate::exit::Exit;
use crate::global::Global;
use futures::StreamExt;
use home::Home;
use phoenixmldb_client::Client;
use phoenixmldb_client::admin_v1::ClusterSnapshot;
use phoenixmldb_client::v1::ContainerOptions;
use phoenixmldb_drills::load::{self, Load, Shape};
use phoenixmldb_local::{LocalCluster, LocalNode};
use phoenixmldb_local::{client, orders, wait_for};
use phoenixmldb_status::format::plural;
use phoenixmldb_status::{balanced, healthy, render};
use serde_json::json;
use std::path::PathBuf;
use std::time::Duration;
use tokio::time::Instant;

/// Documents in flight at once while the demo loads them.
const PUTS_MAX: usize = 32;

/// Time for which the load runs before the node is killed, and after all shards have a new leader.
const LOAD_TIME: Duration = Duration::from_millis(500);

const CONTAINER: &str = "orders";

/// The context with which commands find the cluster that goes on running.
const CONTEXT: &str = "demo";
const QUERY: &str = "for $order in collection('orders')//order where $order/total > 1000 return $order";

/// Run a demo cluster on this machine
///
/// Starts a local cluster, loads documents, kills a node and verifies that no write is lost.
#[derive(clap::Parser)]
#[command(after_help = "\
Examples:
  phoenixmldb-cluster demo
  phoenixmldb-cluster demo --documents 10000
  phoenixmldb-cluster demo --secure
  phoenixmldb-cluster demo --stop")]
pub(crate) struct Demo {
    /// Run unattended: stop the cluster at the end and print a summary as one line of JSON
    #[arg(long)]
    ci: bool,
    /// Directory for data and logs. It must be empty or hold an earlier demo, which is deleted [default: a per-user
    /// directory under the system's temporary directory]
    #[arg(long)]
    data: Option<PathBuf>,
    /// Number of documents to load
    #[arg(long, default_value_t = 1_000)]
    documents: u32,
    /// Secure the cluster with TLS and authentication before loading documents
    #[arg(long)]
    secure: bool,
    /// Stop a demo cluster that was left running
    #[arg(long)]
    stop: bool,
}

impl Command for Demo {
    fn aim(&self) -> String {
        "run the demo".to_owned()
    }

    async fn run(self, global: Global) -> Result<Exit, CliError> {
        let out = global.out()?;
        let is_given = self.data.is_some();
        let home = Home::new(self.data)?;
        if self.stop {
            return stop(home, is_given).await;
        }
        home.clear().await?;
        let mut cluster = LocalCluster::split(home.path(), 3, 4, &[])?;
        say("start", "3 controllers and 4 data nodes, each in its own process");
        let started = Instant::now();
        cluster.start()?;
        let client = client(cluster.endpoints())?;
        let formed = wait_for(&client, "bootstrapping", |cluster| healthy(cluster) && balanced(cluster)).await;
        let formed = formed.map_err(|error| cluster.explain(error))?;
        say("ready", &format!("{} shards after {} ms", formed.shards.len(), started.elapsed().as_millis()));
        let (client, context) = if self.secure {
            let (client, context) = closed::close(&client, home.path()).await?;
            say("secured", "mutual TLS between nodes; clients use TLS and authenticate");
            (client, context)
        } else {
            (client, Context { endpoints: cluster.endpoints(), ..Context::default() })
        };
        client.create_container(CONTAINER, ContainerOptions::default(), true).await?;
        let took = store_orders(&client, self.documents).await?;
        say("load", &format!("{} in {} ms", plural(self.documents as usize, "document"), took.as_millis()));

        let asked = Instant::now();
        let result = client.query(QUERY).await?;
        let query_ms = asked.elapsed().as_millis();
        let expected = (0..self.documents).filter(|number| orders::order(*number).1 > 100_000).count();
        let (items, shards) = (result.items.len(), result.summary.shards_queried);
        say("query", QUERY);
        say("", &format!("{} from {} in {query_ms} ms", plural(items, "item"), plural(shards as usize, "shard")));

        let loss = kill_under_load(&client, &mut cluster, formed.shards.len() as u32).await?;
        let last = wait_for(&client, "recovery", |cluster| healthy(cluster) && balanced(cluster)).await?;
        let status = render(&last);
        if self.ci {
            cluster.stop()?;
            let line = json!({
                "documents": self.documents,
                "shards": last.shards.len(),
                "query_items": items,
                "query_items_expected": expected,
                "query_ms": query_ms,
                "load_ms": took.as_millis(),
                "killed_node": loss.killed,
                "acknowledged": loss.acknowledged,
                "lost": loss.lost,
                "errors": loss.errors,
                "unavailable_ms": loss.unavailable.as_millis(),
                "status": status,
            });
            out.line(&line.to_string())?;
        } else {
            let console = next_steps::console(&context);
            leave_running(&home, &mut cluster, context)?;
            if is_given {
                // So that `demo --stop` finds the cluster without --data.
                drop(Home::new(None)?.point_to(&home).await);
            }
            out.text(&status)?;
            let own = std::env::current_exe().map_err(|error| CliError::io(&error))?;
            let command = next_steps::command(&own, &std::env::var_os("PATH").unwrap_or_default());
            out.text(&next_steps::text(&command, home.path(), &console))?;
        }
        let is_right = loss.lost == 0 && loss.errors == 0 && items == expected;
        Ok(if is_right { Exit::Ok } else { Exit::Failed })
    }
}

/// The folders in which the demos of this user may run.
pub(crate) fn folders() -> Vec<PathBuf> {
    Home::all()
}

/// Progress goes to stderr, so that stdout holds the result alone.
fn say(what: &str, text: &str) {
    crate::output::report(&format!("  {what:<10} {text}"));
}

async fn store_orders(client: &Client, documents: u32) -> Result<Duration, CliError> {
    let started = Instant::now();
    let puts = futures::stream::iter((0..documents).map(|number| async move {
        client.put_document(CONTAINER, &orders::name(number), orders::order(number).0).await
    }));
    let mut puts = puts.buffer_unordered(PUTS_MAX);
    while let Some(put) = puts.next().await {
        put?;
    }
    Ok(started.elapsed())
}

/// What the loss of a node has cost.
struct Loss {
    killed: String,
    acknowledged: u64,
    /// Acknowledged writes that are gone.
    lost: u64,
    errors: u64,
    /// Longest time that a shard took no writes.
    unavailable: Duration,
}

/// Kills the node that leads most shards while documents are read and written, and starts it again at the end.
async fn kill_under_load(client: &Client, cluster: &mut LocalCluster, shards: u32) -> Result<Loss, CliError> {
    let killed = busiest(&client.get_cluster().await?)
        .ok_or_else(|| CliError::new(Exit::Failed, "no data node leads a shard"))?;
    let load = Load::start(client, CONTAINER, Shape::full(shards, 0));
    tokio::time::sleep(LOAD_TIME).await;
    say("kill", &format!("SIGKILL to {killed}, which leads the most shards, under load"));
    let node = cluster
        .node(&killed)
        .ok_or_else(|| CliError::new(Exit::Failed, format!("{killed} was not started by this demo")))?;
    node.kill()?;
    wait_for(client, "an election in every shard", |cluster| {
        cluster.shards.iter().all(|shard| !shard.leader.is_empty() && shard.leader != killed)
    })
    .await?;
    tokio::time::sleep(LOAD_TIME).await;
    let seen = load.stop().await;
    let lost = load::lost(client, CONTAINER, &seen.acknowledged).await;
    let loss = Loss {
        killed,
        acknowledged: seen.writes,
        lost: lost.map_err(|error| CliError::new(Exit::Failed, error))?,
        errors: seen.errors.count + seen.stale.count,
        unavailable: seen.longest_pause(),
    };
    say("recovered", &format!("writes were delayed by at most {} ms", loss.unavailable.as_millis()));
    let Loss { acknowledged, lost, errors, .. } = &loss;
    say("checked", &format!("{acknowledged} acknowledged writes, {lost} lost, {errors} errors"));
    seen.errors.first.iter().chain(&seen.stale.first).take(3).for_each(|error| say("error", error));
    if let Some(node) = cluster.node(&loss.killed) {
        node.start()?;
    }
    Ok(loss)
}

/// The data node that leads most shards.
fn busiest(cluster: &ClusterSnapshot) -> Option<String> {
    let data = cluster.nodes.iter().filter(|node| node.data);
    data.max_by_key(|node| node.shard_leaders).map(|node| node.name.clone())
}

/// Lets the processes run on after this one. With a context the next command finds them without an address.
fn leave_running(home: &Home, cluster: &mut LocalCluster, context: Context) -> Result<(), CliError> {
    home.remember(cluster.nodes.iter().filter_map(LocalNode::pid))?;
    let mut contexts = Contexts::load()?;
    contexts.visit(CONTEXT, context.endpoints.clone());
    contexts.contexts.insert(CONTEXT.to_owned(), context);
    contexts.save()?;
    cluster.nodes.iter_mut().for_each(LocalNode::detach);
    Ok(())
}

/// `demo --stop`. Without `--data` it tries the default folder, and then that of the last demo.
async fn stop(home: Home, is_given: bool) -> Result<Exit, CliError> {
    let mut stopped = home.stop().await?;
    if stopped == 0
        && !is_given
        && let Some(other) = home.pointed_to()
    {
        // An error is none here: the folder may be gone, or belong to another user.
        stopped = other.stop().await.unwrap_or(0);
    }
    // Without it the next command talks to the cluster that it talked to before the demo.
    if stopped > 0 || !is_given {
        let mut contexts = Contexts::load()?;
        if contexts.leave(CONTEXT) {
            contexts.save()?;
        }
    }
    match stopped {
        0 => say("none", &format!("no demo is running in {}", home.path().display())),
        _ => say("stopped", &format!("{stopped} processes")),
    }
    Ok(Exit::Ok)
}
