//! Measures how long shards accept no writes when one of three nodes is killed or shut down under load.
//!
//! The load is that of the drills: one writer per shard and a reader, with the client's default retries.

use crate::machine::{self, Machine};
use crate::phoenixmldb::{CONTAINER, formed_with};
use anyhow::{Result, anyhow, ensure};
use phoenixmldb_client::admin_v1::ClusterSnapshot;
use phoenixmldb_client::v1::ContainerOptions;
use phoenixmldb_drills::load::{Load, Shape, lost};
use phoenixmldb_local::wait_for;
use phoenixmldb_status::{balanced, healthy};
use serde::Serialize;
use std::path::Path;
use std::time::Duration;
use tokio::time::sleep;

const NODES: usize = 3;

/// How long the load runs before a node is stopped.
const BEFORE: Duration = Duration::from_millis(500);

/// How long it continues afterwards: several election timeouts.
const AFTER: Duration = Duration::from_millis(1_500);

/// The distribution of the longest gap between two acknowledged writes, with one sample per shard and round.
#[derive(Clone, Debug, Serialize)]
struct Line {
    signal: &'static str,
    /// Whether the stopped node was the leader of these shards.
    led: bool,
    samples: usize,
    median_ms: f64,
    p90_ms: f64,
    max_ms: f64,
}

impl Line {
    fn new(signal: &'static str, led: bool, mut gaps_ms: Vec<f64>) -> Self {
        gaps_ms.sort_unstable_by(f64::total_cmp);
        let samples = gaps_ms.len();
        let at = |percent: usize| {
            let place = (samples * percent / 100).min(samples.saturating_sub(1));
            gaps_ms.get(place).copied().unwrap_or(0.0)
        };
        Self { signal, led, samples, median_ms: at(50), p90_ms: at(90), max_ms: at(100) }
    }
}

#[derive(Clone, Debug, Serialize)]
pub(crate) struct Report {
    machine: Machine,
    shards: usize,
    /// Rounds for each of the two signals.
    rounds: usize,
    /// Acknowledged writes of all rounds. Losing one fails the measurement.
    writes: u64,
    /// Requests that failed in spite of the client's retries.
    errors: u64,
    gaps: Vec<Line>,
}

fn is_settled(cluster: &ClusterSnapshot) -> bool {
    healthy(cluster) && balanced(cluster)
}

/// Stops the nodes in turn, `rounds` times with SIGKILL and then `rounds` times with SIGTERM.
pub(crate) async fn measure(folder: &Path, rounds: usize, shards: usize, say: fn(&str)) -> Result<Report> {
    let (mut cluster, client) = formed_with(folder, NODES, shards).await?;
    client.create_container(CONTAINER, ContainerOptions::default(), false).await?;
    let (mut writes, mut errors, mut from) = (0_u64, 0_u64, 0_u64);
    let mut gaps = Vec::new();
    for (signal, is_graceful) in [("SIGKILL", false), ("SIGTERM", true)] {
        let (mut of_led, mut of_others) = (Vec::new(), Vec::new());
        for round in 0..rounds {
            wait_for(&client, "recovery", is_settled).await?;
            let load = Load::start(&client, CONTAINER, Shape::full(shards as u32, from));
            // The values of a document have to grow from round to round.
            from += 1_000_000;
            sleep(BEFORE).await;
            let shards = client.get_cluster().await?.shards;
            let node = &mut cluster.nodes[round % NODES];
            let led: Vec<u32> = shards.iter().filter(|shard| shard.leader == node.name).map(|shard| shard.id).collect();
            load.mark();
            if is_graceful {
                node.stop()?;
            } else {
                node.kill()?;
            }
            sleep(AFTER).await;
            let seen = load.stop().await;
            ensure!(seen.stale.count == 0, "stale reads: {:?}", seen.stale.first);
            let missing = lost(&client, CONTAINER, &seen.acknowledged).await.map_err(|error| anyhow!(error))?;
            ensure!(missing == 0, "acknowledged writes were lost in {missing} documents");
            let longest_ms = seen.longest_pause().as_millis();
            say(&format!("round {} {signal} {}: longest gap {longest_ms} ms", round + 1, node.name));
            writes += seen.writes;
            errors += seen.errors.count;
            for (shard, gap) in &seen.pauses {
                let samples = if led.contains(shard) { &mut of_led } else { &mut of_others };
                samples.push(gap.as_secs_f64() * 1e3);
            }
            node.start()?;
        }
        gaps.push(Line::new(signal, true, of_led));
        gaps.push(Line::new(signal, false, of_others));
    }
    drop(cluster);
    Ok(Report { machine: machine::describe(folder)?, shards, rounds, writes, errors, gaps })
}

impl Report {
    pub(crate) fn json(&self) -> Result<String> {
        Ok(serde_json::to_string_pretty(self)? + "\n")
    }

    pub(crate) fn table(&self) -> String {
        let Self { machine, shards, rounds, writes, errors, gaps } = self;
        let mut text =
            format!("{machine}\nshards: {shards}, rounds per signal: {rounds}, writes: {writes}, errors: {errors}\n\n");
        text.push_str("signal   shards   samples  median ms     p90 ms     max ms\n");
        for Line { signal, led, samples, median_ms, p90_ms, max_ms } in gaps {
            let shards = if *led { "led" } else { "other" };
            text.push_str(&format!(
                "{signal:<9}{shards:<7}{samples:>9}{median_ms:>11.0}{p90_ms:>11.0}{max_ms:>11.0}\n"
            ));
        }
        text
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn percentiles_are_taken_from_sorted_samples() {
        let line = Line::new("SIGKILL", true, (0..20_u32).rev().map(f64::from).collect());
        assert_eq!((line.samples, line.median_ms, line.p90_ms, line.max_ms), (20, 10.0, 18.0, 19.0));
        assert_eq!(Line::new("SIGKILL", true, Vec::new()).samples, 0);
    }
}
