//! Metrics of this process. Pure; `docs/reference/metrics.md` documents each name.

use phoenixmldb_raft::{GroupMetrics, GroupStatus, LATENCY_BOUNDS_US, Latencies, LogMetrics, PeerTraffic, Role};
use phoenixmldb_types::GroupId;
use phoenixmldb_types::exposition::{Buckets, Family, Labels};
use std::collections::BTreeMap;
use std::time::Duration;

/// The values behind the metrics of a process.
pub struct ProcessView<'a> {
    pub node: &'a str,
    pub uptime_s: u64,
    /// File descriptors that the process may open.
    pub descriptors_max: u64,
    /// Refused messages: they came from another cluster, or were meant for another identity.
    pub rejected_total: u64,
    /// Responses that were given up because their clients had stopped reading.
    pub stalled_total: u64,
    /// The Raft groups of this process.
    pub groups: Vec<(GroupId, GroupStatus, GroupMetrics)>,
    /// The log that all groups share.
    pub log: LogMetrics,
    /// How late timers of the Raft runtime fire.
    pub lateness: Latencies,
    /// What was sent to each other node.
    pub traffic: Vec<PeerTraffic>,
    /// The round-trip time to each peer, by name.
    pub round_trips: BTreeMap<String, Duration>,
}

fn seconds(family: &mut Family, labels: Labels<'_>, read: &Latencies) {
    let bounds = LATENCY_BOUNDS_US.map(|us| us as f64 / 1e6);
    family.add_buckets(labels, Buckets { bounds: &bounds, counts: &read.counts, sum: read.sum_us as f64 / 1e6 });
}

fn timed(name: &'static str, help: &'static str, read: &Latencies) -> Family {
    let mut family = Family::histogram(name, help);
    seconds(&mut family, &[], read);
    family
}

#[must_use]
pub fn families(view: &ProcessView<'_>) -> Vec<Family> {
    let mut families = vec![
        Family::gauge("phoenixmldb_build_info", "Version of this process; always 1.")
            .with(&[("version", env!("CARGO_PKG_VERSION")), ("node", view.node)], 1),
        Family::gauge("phoenixmldb_uptime_seconds", "Time since the process started.").with(&[], view.uptime_s),
        Family::gauge(
            "phoenixmldb_file_descriptors_max",
            "Maximum number of file descriptors that the process can open.",
        )
        .with(&[], view.descriptors_max),
        Family::counter(
            "phoenixmldb_rejected_cluster_id_total",
            "Raft messages rejected because they were addressed to another cluster or node identity.",
        )
        .with(&[], view.rejected_total),
        Family::counter(
            "phoenixmldb_stalled_responses_total",
            "Responses given up because the client stopped reading.",
        )
        .with(&[], view.stalled_total),
    ];
    families.extend(per_group(view));
    families.extend(over_groups(view));
    let mut messages =
        Family::counter("phoenixmldb_raft_messages_sent_total", "Messages sent to another node, by lane.");
    let mut frames = Family::counter(
        "phoenixmldb_raft_frames_sent_total",
        "Requests carried in messages to another node, across all groups.",
    );
    let mut bytes = Family::counter("phoenixmldb_raft_sent_bytes_total", "Bytes of requests sent to another node.");
    let mut snapshots = Family::counter("phoenixmldb_snapshot_transfer_bytes_total", "Bytes of snapshots sent.");
    for sent in &view.traffic {
        let labels = [("peer", sent.peer.as_str()), ("lane", sent.lane)];
        messages.add(&labels, sent.messages_total);
        frames.add(&labels, sent.frames_total);
        bytes.add(&labels, sent.bytes_total);
        if sent.lane == "bulk" {
            snapshots.add(&labels[..1], sent.snapshot_bytes_total);
        }
    }
    let mut round_trips = Family::gauge(
        "phoenixmldb_raft_peer_round_trip_seconds",
        "Median round-trip time of recent heartbeats to another node.",
    );
    for (peer, time) in &view.round_trips {
        round_trips.add(&[("peer", peer.as_str())], time.as_secs_f64());
    }
    families.extend([messages, frames, bytes, snapshots, round_trips]);
    families
}

/// One value for each group.
fn per_group(view: &ProcessView<'_>) -> Vec<Family> {
    let each = |mut family: Family, value: &dyn Fn(&GroupStatus, &GroupMetrics) -> u64| {
        for (id, status, metrics) in &view.groups {
            family.add(&[("group", &id.to_string())], value(status, metrics));
        }
        family
    };
    let gauge = |name, help, value: &dyn Fn(&GroupStatus, &GroupMetrics) -> u64| each(Family::gauge(name, help), value);
    let counter =
        |name, help, value: &dyn Fn(&GroupStatus, &GroupMetrics) -> u64| each(Family::counter(name, help), value);
    let mut heartbeats = Family::counter("phoenixmldb_raft_heartbeats_sent_total", "Heartbeats sent to each follower.");
    let mut contact = Family::gauge(
        "phoenixmldb_raft_contact_age_seconds",
        "Time since a leader last heard from a quorum, or a follower from its leader.",
    );
    for (id, status, metrics) in &view.groups {
        let group = id.to_string();
        contact.add(&[("group", &group)], status.silent_ms as f64 / 1e3);
        for (member, sent) in &metrics.heartbeats_sent {
            let peer = status.voters.get(member).or_else(|| status.learners.get(member));
            let name = peer.map_or_else(|| format!("{member:016x}"), |peer| peer.name.clone());
            heartbeats.add(&[("group", &group), ("follower", &name)], sent);
        }
    }
    vec![
        gauge("phoenixmldb_raft_term", "Raft term of the group.", &|status, _| status.term),
        gauge("phoenixmldb_raft_leader", "1 on the group's leader.", &|status, _| {
            u64::from(status.role == Role::Leader)
        }),
        gauge("phoenixmldb_raft_last_index", "Index of the last entry in the local log.", &|status, _| {
            status.last_index
        }),
        gauge("phoenixmldb_raft_commit_index", "Index of the last entry known to be committed.", &|status, _| {
            status.committed
        }),
        gauge("phoenixmldb_raft_applied_index", "Index of the last entry applied locally.", &|status, _| {
            status.applied
        }),
        gauge("phoenixmldb_raft_commit_lag_entries", "Committed entries not yet applied.", &|status, _| {
            status.committed.saturating_sub(status.applied)
        }),
        gauge("phoenixmldb_raft_snapshot_index", "Log index of the latest snapshot.", &|status, _| status.snapshot),
        gauge("phoenixmldb_raft_log_entries", "Entries retained in the log.", &|status, _| {
            status.last_index.saturating_sub(status.purged)
        }),
        contact,
        heartbeats,
        counter(
            "phoenixmldb_raft_leader_changes_total",
            "Leader changes observed, including loss of the leader.",
            &|_, metrics| metrics.leader_changes_total,
        ),
        counter("phoenixmldb_raft_elections_total", "Elections started by this replica.", &|_, metrics| {
            metrics.elections_total
        }),
        counter("phoenixmldb_raft_elections_won_total", "Elections won by this replica.", &|_, metrics| {
            metrics.elections_won_total
        }),
        counter(
            "phoenixmldb_snapshots_total",
            "Snapshots taken, each a flush of the state that allows the log to be truncated.",
            &|_, m| m.snapshots_built_total,
        ),
        counter("phoenixmldb_snapshots_sent_total", "Snapshots sent to followers.", &|_, m| m.snapshots_sent_total),
        counter("phoenixmldb_snapshot_sent_bytes_total", "Bytes of snapshots sent to followers.", &|_, metrics| {
            metrics.snapshot_sent_bytes_total
        }),
        counter(
            "phoenixmldb_snapshots_installed_total",
            "Snapshots received from a leader and installed.",
            &|_, metrics| metrics.snapshots_installed_total,
        ),
        counter("phoenixmldb_raft_applied_total", "Commands applied.", &|_, metrics| metrics.applied_total),
        counter("phoenixmldb_raft_proposals_total", "Commands proposed on this node.", &|_, metrics| {
            metrics.proposals_total
        }),
        counter(
            "phoenixmldb_raft_proposals_failed_total",
            "Commands proposed on this node that were rejected or whose outcome is unknown.",
            &|_, metrics| metrics.proposals_failed_total,
        ),
        gauge(
            "phoenixmldb_raft_proposals_in_flight",
            "Commands proposed on this node that are still pending.",
            &|_, metrics| metrics.proposals_in_flight,
        ),
        counter("phoenixmldb_raft_log_bytes_total", "Bytes of entries appended to the log.", &|_, metrics| {
            metrics.log_append_bytes_total
        }),
    ]
}

/// Latencies of all groups together, so that the number of series does not depend on the number of shards.
fn over_groups(view: &ProcessView<'_>) -> Vec<Family> {
    let all = |of: &dyn Fn(&GroupMetrics) -> Latencies| {
        view.groups.iter().fold(Latencies::default(), |sum, (_, _, metrics)| sum.plus(&of(metrics)))
    };
    vec![
        timed(
            "phoenixmldb_election_timeout_seconds",
            "Time since the last contact with a leader when a local replica started an election.",
            &all(&|m| m.election_timeout),
        ),
        timed(
            "phoenixmldb_raft_propose_seconds",
            "Latency from proposing a command to its reply.",
            &all(&|m| m.propose),
        ),
        timed(
            "phoenixmldb_raft_append_seconds",
            "Latency from appending log entries until they are durable.",
            &all(&|m| m.log_append),
        ),
        timed(
            "phoenixmldb_raft_apply_seconds",
            "Time taken to apply one batch of committed entries.",
            &all(&|m| m.apply),
        ),
        timed(
            "phoenixmldb_wal_fsync_seconds",
            "Synchronous log writes, each shared by all waiting groups.",
            &view.log.sync,
        ),
        Family::counter("phoenixmldb_wal_ops_total", "Log operations.").with(&[], view.log.ops_total),
        Family::counter("phoenixmldb_wal_bytes_total", "Bytes written to the log.").with(&[], view.log.bytes_total),
        Family::gauge("phoenixmldb_wal_queued", "Log operations waiting in the queue.").with(&[], view.log.queued),
        timed(
            "phoenixmldb_raft_timer_late_seconds",
            "Delay with which timers of the Raft runtime fire.",
            &view.lateness,
        ),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;
    use phoenixmldb_raft::Peer;
    use phoenixmldb_types::exposition::text;

    #[test]
    fn process_metrics_name_followers_and_add_up_groups() {
        let peer = Peer { raft_id: 2, name: "node2".into(), address: String::new() };
        let status = GroupStatus { voters: [(2, peer)].into(), silent_ms: 1_500, ..GroupStatus::default() };
        let mut append = Latencies { sum_us: 100, ..Latencies::default() };
        append.counts[1] = 1;
        let metrics = GroupMetrics { heartbeats_sent: [(2, 9)].into(), log_append: append, ..GroupMetrics::default() };
        let group = |id| (id, status.clone(), metrics.clone());
        let view = ProcessView {
            node: "node1",
            uptime_s: 1,
            descriptors_max: 1_024,
            rejected_total: 2,
            stalled_total: 0,
            groups: vec![group(GroupId::CONTROL), group(GroupId::ORACLE)],
            log: LogMetrics::default(),
            lateness: Latencies::default(),
            traffic: Vec::new(),
            round_trips: [("node2".to_owned(), Duration::from_millis(250))].into(),
        };
        let text = text(&families(&view));
        for line in [
            "phoenixmldb_rejected_cluster_id_total 2",
            "phoenixmldb_raft_contact_age_seconds{group=\"clock\"} 1.5",
            "phoenixmldb_raft_heartbeats_sent_total{group=\"control\",follower=\"node2\"} 9",
            "phoenixmldb_raft_append_seconds_bucket{le=\"0.0001\"} 2",
            "phoenixmldb_raft_append_seconds_count 2",
            "phoenixmldb_raft_peer_round_trip_seconds{peer=\"node2\"} 0.25",
        ] {
            assert!(text.lines().any(|l| l == line), "{line} is missing in\n{text}");
        }
    }
}
