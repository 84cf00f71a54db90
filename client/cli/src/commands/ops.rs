//! `ops`: what operators have begun and has not ended. Lists it, waits for it, and undoes it.

use crate::cluster::snapshot;
use crate::command::Command;
use crate::error::CliError;
use crate::exit::Exit;
use crate::global::Global;
use crate::output::Out;
use crate::progress_line::ProgressLine;
use crate::table::table;
use phoenixmldb_client::Client;
use phoenixmldb_client::admin_v1::{ClusterSnapshot, OperationView, RebalanceRequest, SplitShardRequest};
use phoenixmldb_client::states::{OperationKind, OperationStatus};
use phoenixmldb_status::format::plural;
use phoenixmldb_status::operations::{age, detail, line, progress, step};
use phoenixmldb_types::declared_index::BUILD_CANCELED;
use phoenixmldb_types::shell;
use std::time::Duration;
use tokio::time::Instant;

/// Time between two looks at an operation.
const POLL: Duration = Duration::from_millis(200);

/// How long before its arrival a heartbeat may have been composed.
const REPORT_DELAY: Duration = Duration::from_secs(1);

/// List, wait for or cancel background operations
///
/// Background operations include node removal, rebuilds, maintenance, rebalancing, splits, index builds, backups and erasures.
#[derive(clap::Parser)]
#[command(after_help = "\
Examples:
  phoenixmldb-cluster ops ls
  phoenixmldb-cluster ops wait remove-node4
  phoenixmldb-cluster ops cancel remove-node4")]
pub(crate) enum Ops {
    /// List running operations, their progress and what blocks them
    #[command(after_help = "\
Examples:
  phoenixmldb-cluster ops ls
  phoenixmldb-cluster ops ls -o wide")]
    Ls,
    /// Wait for an operation to finish
    ///
    /// --timeout limits the time without progress, not the total time.
    #[command(after_help = "\
Examples:
  phoenixmldb-cluster ops wait remove-node4
  phoenixmldb-cluster ops wait rebalance --timeout 10m")]
    Wait {
        /// Operation ID, as shown by `ops ls`
        id: String,
    },
    /// Cancel an operation, where possible
    #[command(after_help = "\
Examples:
  phoenixmldb-cluster ops cancel remove-node4
  phoenixmldb-cluster ops cancel rebalance")]
    Cancel {
        /// Operation ID, as shown by `ops ls`
        id: String,
    },
}

impl Command for Ops {
    fn aim(&self) -> String {
        match self {
            Self::Ls => "list operations".to_owned(),
            Self::Wait { id } => format!("wait for {id}"),
            Self::Cancel { id } => format!("cancel {id}"),
        }
    }

    async fn run(self, global: Global) -> Result<Exit, CliError> {
        let (out, client) = (global.out()?, global.client()?);
        match self {
            Self::Ls => list(&out, &snapshot(&client).await?),
            Self::Wait { id } => {
                let end = follow(&out, &client, &id, global.timeout).await?;
                if let Some(container) = id.strip_prefix("index-") {
                    check_indexes(&client, container, &end).await?;
                }
                let result = end.text(&id)?;
                if let Some(node) = id.strip_prefix("rebuild-")
                    && snapshot(&client).await?.nodes.iter().any(|known| known.name == node)
                {
                    super::rebuild_node::wait_until_back(&client, node, global.timeout).await?;
                }
                tell(&out, &id, if out.json() { &result } else { success(&id, &result) })
            }
            Self::Cancel { id } => cancel(&out, &client, &id, global.timeout).await,
        }
    }
}

/// The last line of a successful wait. In JSON, `result` keeps its released wording for scripts.
fn success<'a>(id: &str, result: &'a str) -> &'a str {
    match id {
        "copies" => "finished: no replicas remain to be added or removed",
        "erase" => "finished: no replica holds purged data",
        "migrate" => "finished: no outdated index or column is being rebuilt",
        "rebalance" => "finished: no rebalancing is in progress",
        "split" => "finished: no split is in progress",
        _ => result,
    }
}

fn tell(out: &Out, id: &str, text: &str) -> Result<Exit, CliError> {
    if out.json() {
        out.value("OperationEnd", &serde_json::json!({ "id": id, "result": text }))?;
    } else {
        out.line(text)?;
    }
    Ok(Exit::Ok)
}

fn list(out: &Out, cluster: &ClusterSnapshot) -> Result<Exit, CliError> {
    if out.json() {
        out.value("OperationList", &cluster.operations)?;
    } else if cluster.operations.is_empty() {
        out.line("no operations are running")?;
    } else {
        out.text(&rows(cluster, out.wide()))?;
    }
    if !cluster.quorum {
        out.note(&format!("{} cannot reach a control leader; this list may be stale", cluster.view_from));
    }
    Ok(Exit::Ok)
}

/// One row for each operation. In a wide table its steps follow, a line each.
fn rows(cluster: &ClusterSnapshot, is_wide: bool) -> String {
    let head = ["ID", "STATE", "AGE", "DONE", "DETAILS"].map(str::to_owned).to_vec();
    let or_dash = |text: String| if text.is_empty() { "-".to_owned() } else { text };
    let row = |one: &OperationView| {
        let age = or_dash(age(one, cluster.taken_ms));
        vec![one.id.clone(), one.state.clone(), age, progress(one), or_dash(detail(one))]
    };
    let mut text = String::new();
    let all = table(&[head].into_iter().chain(cluster.operations.iter().map(row)).collect::<Vec<_>>());
    for (at, line) in all.lines().enumerate() {
        text += &format!("{line}\n");
        let steps = at.checked_sub(1).and_then(|at| cluster.operations.get(at)).filter(|_| is_wide);
        steps.iter().flat_map(|one| &one.steps).for_each(|one| text += &format!("  {}\n", step(one)));
    }
    text
}

/// How an operation has ended.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum End {
    Done(String),
    /// Somebody has undone it, or it never began.
    Undone(String),
}

impl End {
    pub(crate) fn text(self, id: &str) -> Result<String, CliError> {
        match self {
            Self::Done(text) => Ok(text),
            Self::Undone(why) => {
                let next = format!("phoenixmldb-cluster events, to see what happened to {id}");
                Err(CliError::new(Exit::Failed, why).next(next))
            }
        }
    }
}

/// What it means that an operation is not in the list, or that it has got where it stays. `None`: it goes on.
///
/// A node without a control leader shows what it last knew, or less, so that nothing follows from its list.
fn end(cluster: &ClusterSnapshot, id: &str) -> Option<End> {
    if !cluster.quorum {
        return None;
    }
    if let Some(known) = cluster.operations.iter().find(|known| known.id == id) {
        if known.kind() == OperationKind::Index && known.waits_for.starts_with(BUILD_CANCELED) {
            return Some(End::Undone(known.waits_for.clone()));
        }
        let text = format!("{} holds no leadership and can be stopped", known.node);
        return (known.state() == OperationStatus::Ready).then_some(End::Done(text));
    }
    let is_member = |name: &str| cluster.nodes.iter().any(|node| node.name == name && !node.raft_id.is_empty());
    Some(match id.split_once('-') {
        Some(("remove", node)) if is_member(node) => {
            End::Undone(format!("{node} is still a member: its removal was canceled or never started"))
        }
        Some(("remove", node)) => End::Done(format!("{node} is not a member")),
        Some(("rebuild", node)) => End::Done(format!("no replicas of {node} are being rebuilt")),
        // A build that has failed leaves the list like one that has succeeded.
        Some(("index", container)) => {
            match cluster.problems.iter().find(|one| one.kind == "index" && one.subject == container) {
                Some(failed) => End::Undone(failed.text.clone()),
                None => End::Done(format!("no index of {container} is being built")),
            }
        }
        Some(("backup", _)) => End::Done(format!("{id} is not running; its command reports whether it has succeeded")),
        Some(("maintenance", node)) => {
            End::Undone(format!("{node} is in service: its maintenance has ended or never started"))
        }
        Some(_) | None => End::Done(format!("{id} is not running")),
    })
}

/// Explains why the build of a container's indexes has not succeeded. A caller who may not list them gets what `status` says.
async fn check_indexes(client: &Client, container: &str, end: &End) -> Result<(), CliError> {
    if matches!(end, End::Done(_)) {
        return Ok(());
    }
    let indexes = client.list_indexes(container).await.unwrap_or_default();
    indexes.iter().find_map(|index| super::index::build_error(container, index)).map_or(Ok(()), Err)
}

/// Whether every healthy node has composed a heartbeat within the last `span`.
fn has_reports_since(cluster: &ClusterSnapshot, span: Duration) -> bool {
    let mut running = cluster.nodes.iter().filter(|node| node.state == "healthy");
    running.all(|node| Duration::from_millis(node.last_seen_ms + cluster.view_age_ms) + REPORT_DELAY < span)
}

fn check(id: &str) -> Result<(), CliError> {
    let is_about_one = ["remove-", "rebuild-", "maintenance-", "index-", "backup-"]
        .iter()
        .any(|kind| id.len() > kind.len() && id.starts_with(kind));
    if is_about_one || ["rebalance", "split", "copies", "erase", "migrate"].contains(&id) {
        return Ok(());
    }
    let why = format!(
        "{id:?} is not an operation ID; expected remove-NODE, rebuild-NODE, maintenance-NODE, index-CONTAINER, \
         backup-ID, rebalance, split, copies, erase or migrate"
    );
    Err(CliError::usage(why).next("phoenixmldb-cluster ops ls"))
}

fn canceled_split(shards: usize) -> String {
    format!("the split was canceled; the cluster has {}", plural(shards, "shard"))
}

/// Returns when an operation has ended, whoever leads the control group by then. Error: nothing has changed for as long as
/// `limit`; it says why, as far as the cluster knows.
pub(crate) async fn follow(out: &Out, client: &Client, id: &str, limit: Duration) -> Result<End, CliError> {
    follow_to(out, client, id, limit, 0).await
}

/// Like [`follow`], for a split that should result in `shards_wanted` shards. A canceled split leaves the list like a
/// finished one, so only the number of shards tells them apart.
pub(crate) async fn follow_to(
    out: &Out,
    client: &Client,
    id: &str,
    limit: Duration,
    mut shards_wanted: usize,
) -> Result<End, CliError> {
    check(id)?;
    let (mut deadline, mut last) = (Instant::now() + limit, String::new());
    let mut shown = ProgressLine::new(out);
    // Without a plan, the number is taken from the progress of the operation.
    let has_plan = shards_wanted > 0;
    let begun = Instant::now();
    loop {
        let seen = snapshot(client).await;
        let shards = seen.as_ref().map_or(0, |cluster| cluster.shards.len());
        // An erasure is known only from heartbeats, so earlier ones may lack a purge that has just returned.
        let is_informed = |cluster: &&ClusterSnapshot| id != "erase" || has_reports_since(cluster, begun.elapsed());
        match seen.as_ref().ok().filter(is_informed).and_then(|cluster| end(cluster, id)) {
            Some(_) if shards < shards_wanted => return Ok(End::Undone(canceled_split(shards))),
            Some(end) => return Ok(end),
            None => {}
        }
        let known = seen.as_ref().ok().and_then(|cluster| cluster.operations.iter().find(|known| known.id == id));
        if let Some(known) = known {
            if !has_plan && known.kind() == OperationKind::Split {
                shards_wanted = shards_wanted.max(shards + known.all.saturating_sub(known.done) as usize);
            }
            // Its age and its estimate change without any progress.
            shown.show(&line(&OperationView { since_ms: 0, ..known.clone() }, 0));
            let text = line(&OperationView { since_ms: 0, estimated_ms: 0, ..known.clone() }, 0);
            if text != last {
                (deadline, last) = (Instant::now() + limit, text);
            }
        }
        if Instant::now() + POLL >= deadline {
            seen?;
            let last = if last.is_empty() { "no control leader is reachable".to_owned() } else { last };
            let why = format!("no progress for {} s; {last}", limit.as_secs());
            return Err(CliError::new(Exit::Timeout, why)
                .next(format!("the operation continues: phoenixmldb-cluster ops wait {}", shell::operands([id]))));
        }
        tokio::time::sleep(POLL).await;
    }
}

async fn cancel(out: &Out, client: &Client, id: &str, limit: Duration) -> Result<Exit, CliError> {
    check(id)?;
    let cluster = snapshot(client).await?;
    let Some(known) = cluster.operations.iter().find(|known| known.id == id) else {
        return Err(CliError::new(Exit::Failed, format!("{id} is not running")).next("phoenixmldb-cluster ops ls"));
    };
    let node = known.node.as_str();
    let refuse = |why: String, next: String| Err(CliError::new(Exit::Refused, why).next(next));
    match known.kind() {
        OperationKind::Remove => {
            client.keep_node(node).await?;
            tell(out, id, &format!("{node} remains a member and keeps its remaining replicas"))
        }
        OperationKind::Maintenance => {
            client.end_maintenance(vec![node.to_owned()]).await?;
            tell(out, id, &format!("{node} is back in service"))
        }
        OperationKind::Rebalance => {
            client.rebalance(RebalanceRequest { pause: true, ..RebalanceRequest::default() }).await?;
            tell(out, id, "rebalancing is paused; to resume: phoenixmldb-cluster rebalance --resume")
        }
        OperationKind::Split => {
            client.split_shard(SplitShardRequest { cancel: true, ..SplitShardRequest::default() }).await?;
            follow(out, client, id, limit).await?;
            tell(out, id, "canceled; finished splits remain, and automatic splits are paused for an hour")
        }
        OperationKind::Index => {
            let container = id.strip_prefix("index-").unwrap_or(id);
            client.cancel_index_build(container).await?;
            tell(out, id, &format!("canceled; to resume: phoenixmldb-cluster index rebuild {container}"))
        }
        OperationKind::Rebuild => refuse(
            format!("the disk of {node} was declared lost, and its replicas are being rebuilt"),
            format!("start {node} with an empty data directory, then run: phoenixmldb-cluster ops wait {id}"),
        ),
        OperationKind::Erase => {
            refuse("purged data cannot be brought back".to_owned(), "phoenixmldb-cluster ops wait erase".to_owned())
        }
        OperationKind::Migrate => refuse(
            "queries cannot use outdated indexes and columns until they are rebuilt".to_owned(),
            "to pause the indexes of one container: phoenixmldb-cluster ops cancel index-CONTAINER".to_owned(),
        ),
        OperationKind::Backup => {
            refuse(format!("a command runs this backup: it was {}", known.warning), "stop that command".to_owned())
        }
        OperationKind::Copies => refuse(
            "the operation results from the configured replication factor".to_owned(),
            "phoenixmldb-cluster config set sharding.replicationFactor=NUMBER".to_owned(),
        ),
        kind => refuse(
            format!("this client version cannot cancel {kind:?}"),
            "use the same version as the nodes".to_owned(),
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use phoenixmldb_client::admin_v1::{NodeView, OperationStep, Problem};

    fn cluster(operations: &[(&str, &str)]) -> ClusterSnapshot {
        let node = NodeView { name: "node2".into(), raft_id: "02".into(), ..NodeView::default() };
        let operation = |(id, state): &(&str, &str)| OperationView {
            id: (*id).into(),
            kind: id.split('-').next().unwrap().into(),
            node: id.split_once('-').map(|(_, node)| node.into()).unwrap_or_default(),
            state: (*state).into(),
            since_ms: 1_000,
            done: 9,
            all: 16,
            ..OperationView::default()
        };
        let operations = operations.iter().map(operation).collect();
        ClusterSnapshot { quorum: true, nodes: vec![node], operations, taken_ms: 13_000, ..ClusterSnapshot::default() }
    }

    #[test]
    fn an_operation_has_ended_only_if_a_control_leader_says_so() {
        let runs = cluster(&[("remove-node4", "running"), ("maintenance-node2", "ready")]);
        let done = |text: &str| Some(End::Done(text.into()));
        assert_eq!(end(&runs, "remove-node4"), None);
        assert_eq!(end(&runs, "maintenance-node2"), done("node2 holds no leadership and can be stopped"));
        assert_eq!(end(&runs, "remove-node5"), done("node5 is not a member"));
        assert!(matches!(end(&runs, "remove-node2"), Some(End::Undone(_))), "node2 is still there");
        assert!(matches!(end(&cluster(&[]), "maintenance-node2"), Some(End::Undone(_))));
        assert_eq!(end(&runs, "rebalance"), done("rebalance is not running"));
        let blind = ClusterSnapshot { quorum: false, operations: Vec::new(), ..runs };
        assert_eq!(end(&blind, "remove-node4"), None, "it shows what the node knows without a leader");
    }

    #[test]
    fn a_failed_or_canceled_index_build_is_no_success() {
        let mut seen = cluster(&[("index-a", "waiting")]);
        assert_eq!(end(&seen, "index-a"), None);
        seen.operations[0].waits_for = BUILD_CANCELED.into();
        seen.problems.push(Problem { kind: "index".into(), subject: "b".into(), ..Problem::default() });
        let is_success = |id| matches!(end(&seen, id).unwrap(), End::Done(_));
        assert_eq!(["index-a", "index-b", "index-c"].map(is_success), [false, false, true]);
    }

    #[test]
    fn a_wrong_id_names_the_right_ones() {
        for id in ["node4", "remove-", "remove", ""] {
            assert!(check(id).unwrap_err().why.contains("remove-NODE"), "{id}");
        }
        for id in ["remove-node4", "rebuild-a-b", "copies", "index-old-orders"] {
            check(id).unwrap();
        }
    }

    #[test]
    fn a_wide_table_has_the_steps_below_each_operation() {
        let mut cluster = cluster(&[("remove-node4", "waiting"), ("rebalance", "running")]);
        let waits_for = "node5 does not answer".to_owned();
        let step = OperationStep {
            group: "shard 7".into(),
            from: "node4".into(),
            to: "node5".into(),
            percent: 41.0,
            waits_for,
        };
        cluster.operations[0].steps.push(step);
        cluster.operations[0].waits_for = "shard 7: node5 does not answer".into();
        let expected = "\
ID            STATE    AGE  DONE              DETAILS
remove-node4  waiting  12s  9 of 16 replicas  shard 7: node5 does not answer
  shard 7 node4 -> node5 41%: node5 does not answer
rebalance     running  12s  9 of 16 replicas  -
";
        assert_eq!(rows(&cluster, true), expected);
        assert_eq!(rows(&cluster, false).lines().count(), 3);
    }
}
