//! The drill `overload`: a crowd of short, long and memory-hungry queries runs beside the checked load.
//!
//! The cluster may reject queries with `OVERLOADED`, and the one that can never fit with `QUERY_LIMIT`. Any other error, a
//! restart or an election fails the drill.

use crate::error::DrillError;
use crate::limits::{CROWD_MS, PIN_MS, START_TIME_TOLERANCE_MS};
use crate::plan::crowd_size;
use crate::stage::{Stage, Undo, ms};
use phoenixmldb_client::admin_v1::{ClusterSnapshot, NodeView};
use phoenixmldb_client::{Client, ClientError, ClusterClientOptions, Code, RetryPolicy};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Query {
    Short,
    Long,
    /// Holds about 16 MiB.
    Hungry,
    /// Would hold 10 TiB.
    Oversized,
}

impl Query {
    fn of_client(number: usize) -> Self {
        match (number, number % 8) {
            (0, _) => Self::Oversized,
            (_, 0) => Self::Hungry,
            (_, 1) => Self::Long,
            _ => Self::Short,
        }
    }

    fn name(self) -> &'static str {
        match self {
            Self::Short => "short",
            Self::Long => "long",
            Self::Hungry => "memory-hungry",
            Self::Oversized => "oversized",
        }
    }

    /// Each reads the container of the drill, so that the shards take part.
    fn text(self, container: &str) -> String {
        let documents = format!("collection('{container}')");
        // The name of the variable gives each query a shape of its own in `queries --top`.
        let joined = |variable: &str, mebibytes: u64| {
            format!(
                "let ${variable} := string-join((1 to 1024) ! string-join((1 to 64) ! '0123456789abcdef')) || count({documents}) \
                 return string-length(string-join(for $i in 1 to {mebibytes} return ${variable} || $i))"
            )
        };
        match self {
            Self::Short => format!("count({documents})"),
            Self::Long => {
                format!("let $n := count({documents}) + 1 return sum(for $i in 1 to 1000000 return $i mod $n)")
            }
            Self::Hungry => joined("hungry", 8),
            Self::Oversized => joined("oversized", 10 << 20),
        }
    }

    fn allows(self, error: &ClientError) -> bool {
        error.code() == Some(Code::Overloaded) || (self == Self::Oversized && error.code() == Some(Code::QueryLimit))
    }
}

#[derive(Default)]
struct Tally {
    answered: u64,
    rejected: u64,
}

async fn keep_asking(client: Client, query: Query, text: String, until: Instant) -> Result<Tally, DrillError> {
    let mut tally = Tally::default();
    while Instant::now() < until {
        let answer = tokio::select! {
            answer = client.query(&text) => answer,
            // Long work yields to the short queries. Waiting for its backlog would prolong the overload, up to its deadline.
            () = sleep_until(until), if query != Query::Short => break,
        };
        match answer {
            Ok(_) => tally.answered += 1,
            Err(error) if !query.allows(&error) => {
                let code = error.code().map(|code| format!("{}: ", code.name())).unwrap_or_default();
                return Err(DrillError::Violation(format!("the {} query failed: {code}{error}", query.name())));
            }
            Err(error) if !error.is_retryable() => break,
            Err(error) => {
                tally.rejected += 1;
                sleep_until(until.min(Instant::now() + error.overload_delay())).await;
            }
        }
    }
    Ok(tally)
}

async fn run_crowd(stage: &Stage<'_>, clients: usize) -> Result<Tally, DrillError> {
    // Connections of its own keep the crowd from delaying the checked load on this machine. Retries would hide errors.
    let retry_policy = RetryPolicy { max_retries: 0, ..RetryPolicy::default() };
    let client = Client::new(ClusterClientOptions { retry_policy, ..stage.client.options().clone() })?;
    client.get_topology().await?;
    let until = Instant::now() + ms(CROWD_MS);
    let mut crowd = JoinSet::new();
    for query in (0..clients).map(Query::of_client) {
        crowd.spawn(keep_asking(client.clone(), query, query.text(stage.container), until));
    }
    let mut total = Tally::default();
    while let Some(ended) = crowd.join_next().await {
        let tally = ended.expect("the clients neither panic nor are aborted")?;
        total.answered += tally.answered;
        total.rejected += tally.rejected;
    }
    Ok(total)
}

/// When the process of a node started, by its own clock.
fn started_ms(node: &NodeView) -> Option<u64> {
    node.load?.wall_ms.checked_sub(node.uptime_s.saturating_mul(1_000))
}

/// A restart or an election between two snapshots. Terms also reveal an election that the same node has won again.
fn disruption(before: &ClusterSnapshot, after: &ClusterSnapshot) -> Option<String> {
    let restart = before.nodes.iter().find_map(|earlier| {
        let later = after.nodes.iter().find(|node| node.name == earlier.name)?;
        let has_restarted = started_ms(later)? > started_ms(earlier)? + START_TIME_TOLERANCE_MS;
        has_restarted.then(|| format!("{} restarted", later.name))
    });
    let of_control =
        (after.control_term > before.control_term).then(|| "the control group held an election".to_owned());
    let of_shards = before.shards.iter().find_map(|earlier| {
        let later = after.shards.iter().find(|shard| shard.id == earlier.id)?;
        (later.term > earlier.term).then(|| format!("shard {} held an election", later.id))
    });
    restart.or(of_control).or(of_shards)
}

/// Returns a snapshot for which every node has reported since the call.
async fn fresh_snapshot(stage: &Stage<'_>) -> std::sync::Arc<ClusterSnapshot> {
    let begun = Instant::now();
    let is_heard = |node: &NodeView| node.load.is_none() || u128::from(node.last_seen_ms) < begun.elapsed().as_millis();
    stage.watcher.until(|cluster| cluster.nodes.iter().all(is_heard)).await;
    stage.watcher.cluster()
}

pub(crate) async fn act(stage: &Stage<'_>) -> Result<(), DrillError> {
    // Balancing moves leaders by their load, and such a transfer could not be told from an election.
    stage.undo_later(Undo::Pins);
    stage.pin_for(ms(PIN_MS)).await?;
    let before = fresh_snapshot(stage).await;
    let Tally { answered, rejected } = run_crowd(stage, crowd_size(&before)).await?;
    (stage.tell)(&format!("{answered} queries were answered, and {rejected} were rejected with OVERLOADED"));
    if let Some(why) = disruption(&before, &*fresh_snapshot(stage).await) {
        return Err(DrillError::Violation(why));
    }
    if answered == 0 {
        return Err(DrillError::Violation("no query was answered".to_owned()));
    }
    // The checked load retries for longer than the crowd lasts, so not even `OVERLOADED` may have reached it.
    if let Some(error) = stage.load.seen().errors.first.first() {
        return Err(DrillError::Violation(format!("a request beside the crowd failed: {error}")));
    }
    for query in [Query::Short, Query::Long, Query::Hungry] {
        let failed =
            |error| DrillError::Violation(format!("the {} query failed after the overload: {error}", query.name()));
        stage.client.query(&query.text(stage.container)).await.map_err(failed)?;
    }
    (stage.tell)("queries are served normally again");
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::cluster;
    use phoenixmldb_client::PublicError;
    use phoenixmldb_client::admin_v1::NodeLoad;

    fn at(seconds: u64) -> ClusterSnapshot {
        let mut seen = cluster();
        for node in &mut seen.nodes {
            node.uptime_s = seconds;
            node.load = Some(NodeLoad { wall_ms: 1_700_000_000_000 + 1_000 * seconds, ..NodeLoad::default() });
        }
        seen
    }

    #[test]
    fn a_restart_or_an_election_is_a_disruption() {
        type Change = fn(&mut ClusterSnapshot);
        let cases: [(Change, Option<&str>); 4] = [
            (|seen| seen.nodes[1].uptime_s -= 1, None),
            (|seen| seen.nodes[1].uptime_s = 12, Some("node2 restarted")),
            (|seen| seen.control_term += 1, Some("the control group held an election")),
            (|seen| seen.shards[2].term += 1, Some("shard 2 held an election")),
        ];
        for (change, expected) in cases {
            let mut after = at(20);
            change(&mut after);
            assert_eq!(disruption(&at(5), &after).as_deref(), expected);
        }
    }

    #[test]
    fn only_the_oversized_query_may_exceed_a_limit() {
        let refused = |code| ClientError::Refused {
            error: Box::new(PublicError::new(code, "")),
            node: String::new(),
            attempts: 1,
        };
        for query in (0..9).map(Query::of_client) {
            assert!(query.allows(&refused(Code::Overloaded)) && !query.allows(&refused(Code::ShardUnavailable)));
            assert_eq!(query.allows(&refused(Code::QueryLimit)), query == Query::Oversized);
            assert!(!query.allows(&ClientError::Timeout { after: ms(1), tried: Vec::new() }));
        }
    }
}
