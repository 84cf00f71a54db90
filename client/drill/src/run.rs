//! Runs one drill from the first write to the report.
//!
//! ```text
//! container ─► load ─► break ─► mend ─► well again? ─► stop the load ─► look for what was lost ─► no container ─► report
//!                        └── a node more is down, too many errors, too long, Ctrl-C: mend at once
//! ```

use crate::acts::act;
use crate::catalogue::Drill;
use crate::error::DrillError;
use crate::limits::{BEFORE_MS, ERRORS_MAX, HOLD_MS, POLL_MS};
use crate::load::{Load, Shape, lost};
use crate::mending::{mend, recovered};
use crate::minority::check_not_applied;
use crate::plan::Plan;
use crate::program::Program;
use crate::report::{End, Report, Verdict};
use crate::safety::{CONTAINERS, other_drill, trouble};
use crate::server::Servers;
use crate::stage::{Stage, ms};
use crate::watcher::Watcher;
use phoenixmldb_client::Client;
use phoenixmldb_client::admin_v1::ClusterSnapshot;
use phoenixmldb_client::v1::ContainerOptions;
use phoenixmldb_types::clock::{Clock, SystemClock};
use std::pin::pin;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};

/// What a drill needs from whoever starts it.
pub struct Setting<'a> {
    /// A client with the default retries, as those of the cluster's users.
    pub client: &'a Client,
    pub program: &'a Program,
    pub servers: &'a Servers,
    /// Longest time for each of: what the drill breaks, the repair, and the recovery after it.
    pub limit: Duration,
    /// Gets a line for each step.
    pub tell: &'a dyn Fn(&str),
}

/// The present time in UTC.
fn now() -> String {
    let ms = i64::try_from(SystemClock.wall_ms()).unwrap_or(i64::MAX);
    jiff::Timestamp::from_millisecond(ms / 1_000 * 1_000).unwrap_or_default().to_string()
}

/// Makes the container of the drill. Error: another drill has one.
async fn container(client: &Client) -> Result<String, DrillError> {
    let name = format!("{CONTAINERS}{:08x}", rand::random::<u32>());
    client.create_container(&name, ContainerOptions::default(), false).await?;
    let other = client.get_confirmed_cluster().await.map(|cluster| other_drill(&cluster, &name));
    let why = match other {
        Ok(None) => return Ok(name),
        Ok(Some(other)) => DrillError::Busy(other),
        Err(error) => error.into(),
    };
    client.delete_container(&name, true).await?;
    Err(why)
}

/// Returns when the clients have seen too many errors.
async fn errors(load: &Load) -> String {
    while load.errors() <= ERRORS_MAX {
        sleep(ms(POLL_MS)).await;
    }
    format!("clients saw more than {ERRORS_MAX} errors")
}

/// Runs a drill on a cluster that is well. `interrupted` returns when somebody wants the drill to end.
///
/// Error: it has not begun, and nothing has changed.
pub async fn run(
    setting: &Setting<'_>,
    plan: &Plan,
    cluster: &ClusterSnapshot,
    interrupted: impl Future<Output = ()>,
) -> Result<Report, DrillError> {
    let Setting { client, program, servers, limit, tell } = *setting;
    let (begun, started) = (now(), Instant::now());
    let mut interrupted = pin!(interrupted);
    // Asked once before anything is made: from now on Ctrl-C does not end the process any more.
    tokio::select! {
        biased;
        () = &mut interrupted => return Err(DrillError::Busy("stopped by the user".to_owned())),
        () = std::future::ready(()) => {}
    }
    let container = container(client).await?;
    let load = Load::start(client, &container, Shape::gentle(u32::try_from(cluster.shards.len()).unwrap_or(u32::MAX)));
    let watcher = Watcher::start(client.clone(), cluster.clone(), plan.stops());
    let undo = parking_lot::Mutex::default();
    let stage =
        Stage { client, program, servers, plan, container: &container, load: &load, watcher: &watcher, tell, undo };

    let breaking = async {
        tell(&format!("writing to and reading from container {container}"));
        sleep(ms(BEFORE_MS)).await;
        load.mark();
        tell(&format!("the drill {}", plan.does));
        Box::pin(act(&stage)).await
    };
    let late = || format!("timed out after {} s", limit.as_secs());
    let mut end = tokio::select! {
        done = Box::pin(breaking) => end_of(done),
        // That drill stops no node, and tests that none goes down.
        why = watcher.alarm() => if plan.drill == Drill::Overload { End::Failed(why) } else { End::Aborted(why) },
        why = errors(&load) => End::Aborted(why),
        () = sleep(limit) => End::Aborted(late()),
        () = &mut interrupted => End::Interrupted,
    };
    if let End::Aborted(why) | End::Failed(why) = &end {
        tell(&format!("aborting: {why}"));
    }

    let mut left = mend(&stage, limit).await;
    let mut healthy_after = None;
    if end != End::Interrupted {
        tell("faults reverted; waiting for the cluster to recover");
        let was_balanced = cluster.balance.as_ref().is_some_and(|balance| balance.balanced);
        // The load goes on for a while, because a server that has returned could give old answers.
        let recovery = async { tokio::join!(recovered(&stage, was_balanced), sleep(ms(HOLD_MS))).0 };
        tokio::select! {
            ended = timeout(limit, Box::pin(recovery)) => healthy_after = ended.ok().and_then(Result::ok),
            () = &mut interrupted => end = End::Interrupted,
        }
    }
    let unwell = (end != End::Interrupted && healthy_after.is_none())
        .then(|| trouble(&watcher.cluster()).unwrap_or_else(|| "the cluster is not balanced".to_owned()));
    let observed = watcher.observed();
    drop(stage);
    let seen = load.stop().await;
    if plan.drill == Drill::Partition && end == End::Done {
        let checked = timeout(limit, Box::pin(check_not_applied(client, &container))).await;
        end = checked.map_or_else(|_| End::Aborted(late()), end_of);
    }
    let unread = |why: String| {
        tell(&format!("the documents cannot be read: {why}"));
        None
    };
    let lost = match end {
        End::Interrupted => None,
        End::Done | End::Aborted(_) | End::Failed(_) => {
            match timeout(limit, lost(client, &container, &seen.acknowledged)).await {
                Ok(lost) => lost.map_or_else(unread, Some),
                Err(_) => unread(late()),
            }
        }
    };
    if let Err(error) = client.delete_container(&container, true).await {
        left.push(format!(
            "container {container} still exists: {error}; phoenixmldb-cluster container delete {container}"
        ));
    }
    let wanted = cluster.settings.as_ref().map_or(0, |settings| settings.replication_factor);
    let report = Report {
        drill: plan.drill,
        cluster: cluster.cluster_id.clone(),
        does: plan.does.clone(),
        begun,
        lasted_ms: whole_ms(started.elapsed()),
        verdict: Verdict::Passed,
        why: String::new(),
        writes_paused_ms: whole_ms(seen.longest_pause()),
        healthy_after_ms: healthy_after.map(whole_ms),
        acknowledged_writes: seen.writes,
        lost_writes: lost,
        strong_reads: seen.reads,
        stale_reads: seen.stale.count,
        client_errors: seen.errors.count,
        fewest_copies: observed.fewest_copies.unwrap_or(0) as u64,
        copies: u64::from(wanted),
        leader_changes: observed.leader_changes,
        details: unwell.into_iter().chain(seen.stale.first).chain(seen.errors.first).collect(),
        left,
    };
    Ok(report.judged(end))
}

fn end_of(result: Result<(), DrillError>) -> End {
    match result {
        Ok(()) => End::Done,
        Err(DrillError::Violation(why)) => End::Failed(why),
        Err(error) => End::Aborted(error.to_string()),
    }
}

fn whole_ms(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}
