//! What a drill has found, and whether the cluster has passed. Pure.

use crate::catalogue::Drill;
use serde::{Deserialize, Serialize};
use std::fmt::Write;

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Verdict {
    /// Nothing was lost, no strong read was stale, and the cluster is as well as before.
    Passed,
    /// Writes were lost, strong reads were stale, or another guarantee was broken.
    Failed,
    /// The cluster is not as well as before.
    Unhealthy,
    /// The drill was ended early. Nothing is wrong with the cluster as far as it got.
    Aborted,
    /// Somebody has ended the drill.
    Interrupted,
}

/// How the part of a drill ended that breaks something.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum End {
    Done,
    /// Why it was ended early.
    Aborted(String),
    /// The guarantee that the cluster has broken.
    Failed(String),
    Interrupted,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Report {
    pub drill: Drill,
    pub cluster: String,
    /// Completes the sentence "This drill …".
    pub does: String,
    /// When it began, in UTC.
    pub begun: String,
    pub lasted_ms: u64,
    pub verdict: Verdict,
    /// Why it has not passed. Empty if it has.
    pub why: String,
    /// The longest time that a shard took no writes since something was broken.
    pub writes_paused_ms: u64,
    /// Time from when everything was mended until all was well. Absent: that has not happened.
    pub healthy_after_ms: Option<u64>,
    pub acknowledged_writes: u64,
    /// Absent: the documents could not be read.
    pub lost_writes: Option<u64>,
    pub strong_reads: u64,
    pub stale_reads: u64,
    /// Calls that failed in spite of the default retries.
    pub client_errors: u64,
    /// Live replicas of the shard that had the fewest.
    pub fewest_copies: u64,
    /// As many replicas as each shard should have.
    pub copies: u64,
    pub leader_changes: u64,
    /// What is not well, and the first stale reads and errors.
    pub details: Vec<String>,
    /// What has to be undone by hand.
    pub left: Vec<String>,
}

impl Report {
    /// Decides whether the cluster has passed. The worst counts.
    #[must_use]
    pub fn judged(self, end: End) -> Self {
        let lost = self.lost_writes.unwrap_or(0);
        let (verdict, why) = match end {
            _ if lost > 0 => (Verdict::Failed, format!("acknowledged writes lost: {lost}")),
            _ if self.stale_reads > 0 => (Verdict::Failed, format!("stale linearizable reads: {}", self.stale_reads)),
            End::Failed(why) => (Verdict::Failed, why),
            _ if !self.left.is_empty() => (Verdict::Unhealthy, "manual cleanup is required".to_owned()),
            End::Interrupted => {
                (Verdict::Interrupted, "stopped by the user; all injected faults were reverted".to_owned())
            }
            _ if self.healthy_after_ms.is_none() => {
                (Verdict::Unhealthy, "the cluster did not recover fully".to_owned())
            }
            _ if self.lost_writes.is_none() => (Verdict::Unhealthy, "the documents cannot be read".to_owned()),
            End::Aborted(why) => (Verdict::Aborted, why),
            End::Done => (Verdict::Passed, String::new()),
        };
        Self { verdict, why, ..self }
    }

    /// The report for people.
    #[must_use]
    pub fn text(&self) -> String {
        let mut text = String::new();
        let mut line =
            |name: &str, line: String| writeln!(text, "  {name:<9} {line}").expect("a string takes everything");
        line("drill", self.does.clone());
        line("started", format!("{}, lasted {}", self.begun, seconds(self.lasted_ms)));
        let healthy = match self.healthy_after_ms {
            Some(ms) => format!("healthy {} after the repair", seconds(ms)),
            None => "full recovery was not observed".to_owned(),
        };
        line("recovery", format!("writes paused for at most {} ms; {healthy}", self.writes_paused_ms));
        let lost = self.lost_writes.map_or_else(|| "not checked".to_owned(), |lost| format!("{lost} lost"));
        line("writes", format!("{} acknowledged, {lost}", self.acknowledged_writes));
        line("reads", format!("{} linearizable, {} stale", self.strong_reads, self.stale_reads));
        line("errors", format!("{} after client retries", self.client_errors));
        let (fewest, replicas) = (self.fewest_copies, self.copies);
        line(
            "shards",
            format!("at least {fewest} of {replicas} replicas available; leader changes: {}", self.leader_changes),
        );
        self.details.iter().for_each(|detail| line("observed", detail.clone()));
        self.left.iter().for_each(|left| line("to do", left.clone()));
        let verdict = match self.verdict {
            Verdict::Passed => "passed",
            Verdict::Failed => "failed",
            Verdict::Unhealthy => "not healthy",
            Verdict::Aborted => "aborted",
            Verdict::Interrupted => "interrupted",
        };
        let why = if self.why.is_empty() { String::new() } else { format!(": {}", self.why) };
        format!("Drill {} on {}: {verdict}{why}\n{text}", self.drill.name(), self.cluster)
    }
}

/// `0.4 s`, `41.0 s`
fn seconds(ms: u64) -> String {
    format!("{}.{} s", ms / 1_000, ms % 1_000 / 100)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn report() -> Report {
        Report {
            drill: Drill::Failover,
            cluster: "my-cluster".into(),
            does: "kills node2 (SIGKILL), which leads 6 of 16 shards, and restarts it".into(),
            begun: "2026-01-31T12:00:00Z".into(),
            lasted_ms: 9_350,
            verdict: Verdict::Passed,
            why: String::new(),
            writes_paused_ms: 312,
            healthy_after_ms: Some(1_450),
            acknowledged_writes: 4_811,
            lost_writes: Some(0),
            strong_reads: 6_020,
            stale_reads: 0,
            client_errors: 0,
            fewest_copies: 2,
            copies: 3,
            leader_changes: 12,
            details: Vec::new(),
            left: Vec::new(),
        }
    }

    #[test]
    fn only_a_cluster_as_well_as_before_has_passed() {
        let aborted = || End::Aborted("node3 is also down".into());
        type Change = fn(&mut Report);
        let cases: &[(Change, End, Verdict, &str)] = &[
            (|_| {}, End::Done, Verdict::Passed, ""),
            (|seen| seen.client_errors = 3, End::Done, Verdict::Passed, ""),
            (|seen| seen.lost_writes = Some(2), End::Interrupted, Verdict::Failed, "acknowledged writes lost: 2"),
            (|seen| seen.stale_reads = 1, aborted(), Verdict::Failed, "stale linearizable reads: 1"),
            (|seen| seen.lost_writes = None, End::Done, Verdict::Unhealthy, "the documents cannot be read"),
            (|seen| seen.healthy_after_ms = None, aborted(), Verdict::Unhealthy, "the cluster did not recover fully"),
            (|seen| seen.left.push("x".into()), End::Interrupted, Verdict::Unhealthy, "manual cleanup is required"),
            (|_| {}, aborted(), Verdict::Aborted, "node3 is also down"),
            (
                |seen| (seen.healthy_after_ms, seen.lost_writes) = (None, None),
                End::Interrupted,
                Verdict::Interrupted,
                "stopped by the user; all injected faults were reverted",
            ),
        ];
        for (change, end, verdict, why) in cases {
            let mut seen = report();
            change(&mut seen);
            let judged = seen.judged(end.clone());
            assert_eq!((judged.verdict, judged.why.as_str()), (*verdict, *why));
        }
    }

    #[test]
    fn a_report_is_read_as_it_was_written() {
        let text = serde_json::to_string(&report()).unwrap();
        assert!(text.starts_with(r#"{"drill":"failover","cluster":"my-cluster""#), "{text}");
        assert_eq!(serde_json::from_str::<Report>(&text).unwrap(), report());
    }

    #[test]
    fn the_text_begins_with_the_verdict() {
        let mut seen = report();
        (seen.details, seen.left) = (vec!["reading a: no".into()], vec!["start node2".into()]);
        assert_eq!(
            seen.judged(End::Done).text(),
            "Drill failover on my-cluster: not healthy: manual cleanup is required
  drill     kills node2 (SIGKILL), which leads 6 of 16 shards, and restarts it
  started   2026-01-31T12:00:00Z, lasted 9.3 s
  recovery  writes paused for at most 312 ms; healthy 1.4 s after the repair
  writes    4811 acknowledged, 0 lost
  reads     6020 linearizable, 0 stale
  errors    0 after client retries
  shards    at least 2 of 3 replicas available; leader changes: 12
  observed  reading a: no
  to do     start node2
"
        );
    }
}
