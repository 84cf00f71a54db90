//! The cluster as operators see it, made of the replicated state and heartbeats. Pure.

use crate::backlogs::applied_position;
use crate::heartbeats::{Health, Heartbeats, has_vote};
use crate::limits::{DATABASE_AHEAD_MS, DOWN_AFTER_MS, HEARTBEAT_INTERVAL_MS, LAGGING_ENTRIES};
use crate::migrations::event_text;
use crate::problems::{Observations, cause, data_losses, full, problems};
use crate::trends::Trends;
use phoenixmldb_proto::admin::{
    ClusterSnapshot, ContainerView, Event, FormerExpiry, LastBackup, MoveView, NodeView, ReplicaView, SettingsView,
    ShardView,
};
use phoenixmldb_proto::internal::GroupReport;
use phoenixmldb_proto::states::{ControlRole, NodeStatus, ReplicaRole, ReplicaStatus, ShardStatus};
use phoenixmldb_raft::GroupStatus;
use phoenixmldb_state::{Backup, ClusterState, Move, NodeRecord, NodeState};
use phoenixmldb_types::ShardMap;
use phoenixmldb_types::intent::{DISK_ABANDONED, STANDALONE_NODE};
use phoenixmldb_types::shard_map::Shard;
use phoenixmldb_types::{Access, GroupId, SecurityLevel, Settings};
use std::collections::BTreeMap;
use std::time::Duration;

/// How closed the cluster is: whether connections are encrypted, and who is let in.
fn security(level: SecurityLevel, access: &Access) -> String {
    let callers = match (access.is_open(), access.requires_login) {
        (true, _) => return level.to_string(),
        (false, false) => "users; callers without a login have the role anonymous",
        (false, true) => "login; callers without one are refused",
    };
    if level == SecurityLevel::Open { callers.to_owned() } else { format!("{level}, {callers}") }
}

/// Events in a snapshot, in events: as many as a dashboard shows.
const EVENTS_SHOWN: usize = 50;

/// Where and when a snapshot is taken.
pub struct Viewpoint<'a> {
    /// The name of this node.
    pub from: &'a str,
    /// On the monotonic clock.
    pub now: Duration,
    /// In milliseconds since 1970.
    pub wall_ms: u64,
    /// What the cluster waits for until it is formed, in words.
    pub forming: String,
}

#[must_use]
pub fn snapshot(
    state: &ClusterState,
    heartbeats: &Heartbeats,
    trends: &Trends,
    control: &GroupStatus,
    viewpoint: &Viewpoint<'_>,
) -> ClusterSnapshot {
    let known = Observations { state, heartbeats, trends, now: viewpoint.now };
    let formed = state.shards.is_formed();
    let shards: Vec<ShardView> = state.shards.shards.iter().map(|shard| shard_view(&known, shard)).collect();
    let (cluster_id, incarnation) = state.identity.clone().map(|(id, life)| (id.to_string(), life)).unwrap_or_default();
    let leader = control.leader.as_ref().map(|peer| peer.name.clone()).unwrap_or_default();
    let oracle_leader = heartbeats.leader(GroupId::ORACLE, viewpoint.now).map(|(name, _)| name.clone());
    let mut clock: Vec<_> = state.shards.clock.iter().map(|replica| replica.node.clone()).collect();
    clock.sort_by_key(|name| Some(name) != oracle_leader.as_ref());
    let nodes = node_views(&known, control, viewpoint, &shards);
    let mut counted: BTreeMap<u64, (u64, u64)> = BTreeMap::new();
    for shard in &state.shards.shards {
        let led = heartbeats.leader(GroupId::shard(shard.id), viewpoint.now);
        for count in led.iter().flat_map(|(_, report)| &report.containers) {
            let (documents, bytes) = counted.entry(count.id).or_default();
            (*documents, *bytes) = (*documents + count.documents, *bytes + count.bytes);
        }
    }
    let mut warnings = Vec::new();
    let replicas = state.settings.replication_factor as usize;
    let short = state.shards.shards.iter().filter(|shard| shard.replicas.len() < replicas).count();
    let is_standalone = state.nodes.keys().map(|name| name.as_str()).eq([STANDALONE_NODE]);
    if short > 0 && !is_standalone {
        let placed = state.shards.shards.iter().map(|shard| shard.replicas.len()).min().unwrap_or(0);
        warnings.push(format!(
            "{short} {} {placed} of {replicas} replicas: add {} more data node{}",
            if short == 1 { "shard has" } else { "shards have" },
            replicas - placed,
            if replicas - placed == 1 { "" } else { "s" }
        ));
    }
    for name in state.nodes.keys() {
        let notes = heartbeats.get(name).map(|heartbeat| heartbeat.notes.as_slice()).unwrap_or_default();
        warnings.extend(notes.iter().map(|note| format!("{name}: {note}")));
    }
    ClusterSnapshot {
        standby: None,
        cluster_id,
        incarnation,
        formation: if formed { "formed".to_owned() } else { viewpoint.forming.clone() },
        formed,
        quorum: !leader.is_empty(),
        leader,
        control_term: control.term,
        control_applied: control.applied,
        epoch: state.shards.epoch.0,
        nodes,
        shards,
        containers: state
            .containers
            .values()
            .map(|container| {
                let (documents, bytes) = counted.get(&container.id.0).copied().unwrap_or_default();
                ContainerView { name: container.name.to_string(), id: container.id.0, documents, bytes }
            })
            .collect(),
        events: events(state, 0, EVENTS_SHOWN),
        settings: Some(settings_view(&state.settings, &state.shards)),
        view_from: viewpoint.from.to_owned(),
        view_age_ms: 0,
        leaderless_ms: 0,
        taken_ms: viewpoint.wall_ms,
        warnings,
        moves: move_views(state, heartbeats, viewpoint.now),
        clock_nodes: clock.into_iter().map(|name| name.to_string()).collect(),
        problems: problems(&known),
        data_losses: data_losses(&state.shards),
        former_expiries: state
            .former_expiries
            .iter()
            .map(|former| FormerExpiry {
                container_id: former.container.0,
                expire_after_ms: former.expire_after_ms,
                until_timestamp: former.until.0,
            })
            .collect(),
        security: security(state.security.level, &state.access),
        security_details: Some(crate::security_view::view(state, heartbeats, viewpoint.now)),
        oldest_member_since_ms: state.nodes.values().map(|record| record.since_ms).min().unwrap_or(0),
        upgrade: Some(crate::upgrade::view(state, heartbeats)),
        // The control leader adds these: they depend on moves that have failed.
        balance: None,
        operations: Vec::new(),
        // A backup that a wrong clock has dated in the future would count as recent until then.
        last_backup: state
            .last_backup
            .filter(|last| last.at_ms <= viewpoint.wall_ms + DATABASE_AHEAD_MS)
            .map(|Backup { at_ms, documents, bytes }| LastBackup { at_ms, documents, bytes }),
    }
}

/// A cluster is not balanced while a shard is between two leaders, because the outcome is not known yet.
pub(crate) fn note_leader_changes(cluster: &mut ClusterSnapshot) {
    let changing =
        cluster.shards.iter().find(|shard| shard.leader.is_empty() && shard.state() != ShardStatus::Unavailable);
    if let (Some(shard), Some(balance)) = (changing, cluster.balance.as_mut().filter(|balance| balance.balanced)) {
        balance.balanced = false;
        balance.waits_for = format!("shard {} is changing its leader", shard.id);
    }
}

/// Replicas of shards that move. Without a known leader of the shard, the move counts as just begun.
fn move_views(state: &ClusterState, heartbeats: &Heartbeats, now: Duration) -> Vec<MoveView> {
    let view = |(group, one): (&GroupId, &Move)| {
        let (shard, to) = (group.as_shard()?, one.to.as_ref()?);
        let led = heartbeats.leader(*group, now).map(|(_, report)| report);
        let is_lost = heartbeats.health(&one.from.node, now) == Health::Down;
        Some(MoveView {
            shard: shard.0,
            from: one.from.node.to_string(),
            to: to.node.to_string(),
            step: if led.is_some_and(|report| has_vote(report, to.raft_id)) { "voter" } else { "learner" }.to_owned(),
            percent: led.map_or(0.0, |report| heartbeats.caught_up_percent(report, to)),
            reason: if is_lost { format!("{} is lost", one.from.node) } else { String::new() },
        })
    };
    state.moves.iter().filter_map(view).collect()
}

/// The newest `count` events after `after_id`, oldest first.
#[must_use]
pub fn events(state: &ClusterState, after_id: u64, count: usize) -> Vec<Event> {
    let mut newest: Vec<Event> = state
        .events
        .iter()
        .rev()
        .take_while(|event| event.id > after_id)
        .take(count)
        .map(|event| Event {
            id: event.id,
            time_ms: event.time_ms,
            level: event.level.name().to_owned(),
            subject: event.subject.clone(),
            text: event_text::shown(&event.text),
            by: event.by.clone(),
        })
        .collect();
    newest.reverse();
    newest
}

/// The settings that the public API shows.
#[must_use]
pub fn settings_view(settings: &Settings, shards: &ShardMap) -> SettingsView {
    let ms = |value: u64| u32::try_from(value).unwrap_or(u32::MAX);
    SettingsView {
        // Splits only ever add shards.
        shard_count: settings.shard_count.max(u32::try_from(shards.shards.len()).unwrap_or(u32::MAX)),
        replication_factor: settings.replication_factor,
        rebalance_threshold: settings.rebalance_threshold,
        election_timeout_min_ms: ms(settings.election_timeout_min_ms),
        election_timeout_max_ms: ms(settings.election_timeout_max_ms),
        heartbeat_ms: ms(settings.heartbeat_ms),
        snapshot_threshold: settings.snapshot_threshold,
        max_log_entries: settings.max_log_entries,
        repair_after_ms: settings.repair_after_ms,
        copy_bytes_per_s: settings.copy_bytes_per_s,
    }
}

/// Longest time without a reported leader that counts as a leader change, in milliseconds: two elections, plus the
/// heartbeats that report the old leader, its resignation and its successor.
fn leader_change_ms_max(settings: &Settings) -> u64 {
    settings.election_timeout_max_ms.saturating_mul(2).saturating_add(3 * HEARTBEAT_INTERVAL_MS)
}

fn shard_view(known: &Observations<'_>, shard: &Shard) -> ShardView {
    let Observations { state, heartbeats, trends, now } = *known;
    let group = GroupId::shard(shard.id);
    let led = heartbeats.leader(group, now);
    let leader_last = led.map_or(0, |(_, report)| report.last_index);
    let reported = led.and_then(|(name, _)| heartbeats.get(name)).map_or(now, |heartbeat| heartbeat.at);
    let (mut live, mut voting) = (0, 0);
    let replicas: Vec<ReplicaView> = shard
        .replicas
        .iter()
        .map(|replica| {
            let health = heartbeats.health(&replica.node, now);
            let own = heartbeats.get(&replica.node).and_then(|heartbeat| heartbeat.groups.get(&group.0));
            let behind_ms = trends.behind_ms(group, replica.raft_id);
            let leads = led.is_some_and(|(name, _)| *name == replica.node);
            let matched = match led {
                Some((_, report)) if leads => report.last_index,
                Some((_, report)) => report.matched.get(&replica.raft_id.0).copied().unwrap_or(0),
                None => own.map_or(0, |report| report.last_index),
            };
            let has_vote = led.is_none_or(|(_, report)| has_vote(report, replica.raft_id));
            // A new leader reports 0 for a replica until it answers. Only a new replica really has nothing.
            let is_empty = !has_vote && own.is_none_or(|report| report.last_index == 0);
            // A replica that has been away may be silent towards the leader for a while, but knows its own position. That is
            // its applied index, because its last log index already includes a snapshot that is still being installed.
            let own_position = own.map(|report| report.applied);
            let far_behind = own_position.filter(|applied| leader_last.saturating_sub(*applied) > LAGGING_ENTRIES);
            let lag_unknown = led.is_none() || (matched == 0 && leader_last > 0 && !is_empty && far_behind.is_none());
            let matched = far_behind.filter(|_| matched == 0).unwrap_or(matched);
            let applied = led.map_or(matched, |(_, report)| applied_position(report, matched, own));
            let lag_entries = if lag_unknown { 0 } else { leader_last.saturating_sub(applied) };
            let lag_ms = if lag_entries == 0 { 0 } else { trends.lag_ms(group, applied, reported) };
            let has_backlog = has_vote && heartbeats.has_backlog(group, &replica.node, now);
            let state = match (health, own) {
                (Health::Down, _) => ReplicaStatus::Down,
                (_, None) => ReplicaStatus::Unknown,
                (_, Some(_)) if lag_entries > LAGGING_ENTRIES || behind_ms > 0 || has_backlog => ReplicaStatus::Lagging,
                (_, Some(_)) => ReplicaStatus::Healthy,
            };
            voting += usize::from(has_vote);
            live += usize::from(has_vote && own.is_some() && known.counts(group, replica));
            ReplicaView {
                node: replica.node.to_string(),
                role: match (leads, has_vote) {
                    (true, _) => ReplicaRole::Leader,
                    (false, true) => ReplicaRole::Follower,
                    // The replica is still catching up.
                    (false, false) => ReplicaRole::Learner,
                }
                .to_string(),
                state: state.to_string(),
                match_index: matched,
                applied_index: own.map_or(0, |report| report.applied),
                lag_entries,
                behind_ms,
                lag_ms,
                lag_unknown,
            }
        })
        .collect();
    let inconsistency = state.inconsistent.get(&shard.id).map(|known| known.difference.clone()).unwrap_or_default();
    let is_changing = trends.leaderless_ms(group, now).is_some_and(|ms| ms <= leader_change_ms_max(&state.settings));
    let state = if (led.is_none() && !is_changing) || live * 2 <= voting {
        ShardStatus::Unavailable
    } else if !inconsistency.is_empty() {
        ShardStatus::Inconsistent
    } else if live < state.voters(group).count() {
        ShardStatus::UnderReplicated
    } else {
        ShardStatus::Ok
    };
    let nothing = GroupReport::default();
    let report = led.map_or(&nothing, |(_, report)| report);
    ShardView {
        id: shard.id.0,
        range: format!("{:016x}-{:016x}", shard.range.first, shard.range.last),
        epoch: shard.epoch.0,
        leader: led.map(|(name, _)| name.to_string()).unwrap_or_default(),
        term: report.term,
        replicas,
        documents: report.documents,
        bytes: report.bytes,
        requests_per_s: report.requests_per_s,
        commit_index: report.committed,
        state: state.to_string(),
        resolved_timestamp: report.resolved_timestamp,
        inconsistency,
        joint_ms: trends.joint_ms(group),
    }
}

/// What keeps a node in the cluster that is being removed.
fn left_on(state: &ClusterState, record: &NodeRecord) -> String {
    match state.replicas_on(&record.node.name) {
        0 if record.node.controller => "still a voter in the control group".to_owned(),
        1 => "1 replica left".to_owned(),
        replicas => format!("{replicas} replicas left"),
    }
}

/// When the removal of a node began. If that is not known, the removal is older than every remaining event.
fn draining_since_ms(state: &ClusterState, record: &NodeRecord) -> u64 {
    let oldest_ms = || state.events.front().map_or(record.since_ms, |event| event.time_ms);
    event_text::removal(state, record).map_or_else(oldest_ms, |removal| removal.since_ms)
}

/// When a node that is suspect or down was last heard from, in milliseconds since 1970.
fn silent_since_ms(heartbeats: &Heartbeats, record: &NodeRecord, viewpoint: &Viewpoint<'_>) -> u64 {
    let name = &record.node.name;
    let observed_ms = viewpoint.wall_ms.saturating_sub(heartbeats.stalled_ms(name, viewpoint.now));
    if heartbeats.get(name).is_none() && record.state == NodeState::Down {
        // An earlier control leader saw the failure, and recorded it after the usual delay.
        observed_ms.min(record.state_since_ms.saturating_sub(DOWN_AFTER_MS))
    } else {
        observed_ms
    }
}

fn node_views(
    known: &Observations<'_>,
    control: &GroupStatus,
    viewpoint: &Viewpoint<'_>,
    shards: &[ShardView],
) -> Vec<NodeView> {
    let Observations { state, heartbeats, trends, .. } = *known;
    let mut replicas_of = BTreeMap::<&str, Vec<&ReplicaView>>::new();
    for replica in shards.iter().flat_map(|shard| &shard.replicas) {
        replicas_of.entry(&replica.node).or_default().push(replica);
    }
    let view = |record: &NodeRecord| {
        let node = &record.node;
        let name = node.name.to_string();
        let heartbeat = heartbeats.get(&node.name);
        let replicas = || replicas_of.get(name.as_str()).into_iter().flatten();
        let lag_entries = replicas().map(|replica| replica.lag_entries).max().unwrap_or(0);
        let lag_ms = replicas().map(|replica| replica.lag_ms).max().unwrap_or(0);
        let disk_full = heartbeat.and_then(|heartbeat| full(&heartbeat.load));
        let is_read_only = disk_full.is_some();
        let health = match heartbeats.health(&node.name, viewpoint.now) {
            // The node has started long ago, and only this new leader has no heartbeat of it yet.
            Health::Joining if record.state != NodeState::Joining => Health::Suspect,
            health => health,
        };
        let (behind_ms, replicas_behind) = known.behind_ms(&node.name);
        let has_lagging_replica = replicas().any(|replica| replica.state() == ReplicaStatus::Lagging);
        let lagging =
            health == Health::Healthy && (lag_entries > LAGGING_ENTRIES || behind_ms > 0 || has_lagging_replica);
        let silent_ms = heartbeats.silent_ms(&node.name, viewpoint.now);
        let voter = control.agreed_voters.contains(&node.raft_id.0);
        let leads = control.leader.as_ref().is_some_and(|peer| peer.raft_id == node.raft_id.0);
        let is_maintained = record.maintenance_since_ms.is_some();
        let shard_leaders = replicas().filter(|replica| replica.role() == ReplicaRole::Leader).count();
        let reason = match health {
            Health::Joining => "not started".to_owned(),
            Health::Down if record.draining => left_on(state, record),
            Health::Suspect | Health::Down => heartbeats.why_silent(&node.name, viewpoint.now),
            Health::Healthy if record.draining => left_on(state, record),
            Health::Healthy if is_maintained && shard_leaders == 1 => "still leads 1 shard".to_owned(),
            Health::Healthy if is_maintained && shard_leaders > 0 => format!("still leads {shard_leaders} shards"),
            Health::Healthy if is_read_only => disk_full.unwrap_or_default(),
            Health::Healthy if behind_ms > 0 => {
                let replicas = if replicas_behind == 1 { "replica" } else { "replicas" };
                format!("{replicas_behind} {replicas} behind for {} s", behind_ms / 1000)
            }
            Health::Healthy if lagging && lag_entries == 0 => "applying its log".to_owned(),
            Health::Healthy if lagging && lag_ms > 0 => format!("{lag_entries} entries behind, {lag_ms} ms"),
            Health::Healthy if lagging => format!("{lag_entries} entries behind"),
            Health::Healthy => String::new(),
        };
        NodeView {
            name: name.clone(),
            state: match health {
                Health::Healthy if record.draining => NodeStatus::Draining,
                Health::Healthy if is_maintained => NodeStatus::Maintenance,
                Health::Healthy if is_read_only => NodeStatus::ReadOnly,
                Health::Healthy if lagging => NodeStatus::Lagging,
                health => health.status(),
            }
            .to_string(),
            reason,
            since_ms: match health {
                Health::Healthy if record.draining => draining_since_ms(state, record),
                Health::Healthy if is_maintained => record.maintenance_since_ms.unwrap_or(0),
                Health::Healthy if is_read_only => {
                    viewpoint.wall_ms.saturating_sub(trends.read_only_ms(&node.name, viewpoint.now))
                }
                Health::Healthy if lagging => viewpoint.wall_ms.saturating_sub(behind_ms.max(lag_ms)),
                // The node has recovered a moment ago, and that is not recorded yet.
                Health::Healthy if record.state != NodeState::Healthy => viewpoint.wall_ms,
                Health::Healthy | Health::Joining => record.state_since_ms,
                Health::Suspect | Health::Down => silent_since_ms(heartbeats, record, viewpoint),
            },
            control_role: if leads {
                ControlRole::Leader
            } else if voter {
                ControlRole::Follower
            } else {
                ControlRole::Data
            }
            .to_string(),
            controller: node.controller,
            data: node.data,
            zone: node.zone.clone(),
            client_address: node.client_address.clone(),
            peer_address: node.peer_address.clone(),
            version: record.version.clone(),
            uptime_s: heartbeat.map_or(0, |heartbeat| heartbeat.uptime_s),
            shard_leaders: u32::try_from(shard_leaders).unwrap_or(0),
            shard_copies: u32::try_from(replicas().count()).unwrap_or(0),
            lag_entries,
            lag_ms,
            lag_unknown: replicas().any(|replica| replica.lag_unknown),
            load: heartbeat.map(|heartbeat| heartbeat.load),
            round_trips: heartbeat
                .iter()
                .flat_map(|heartbeat| &heartbeat.round_trips_ms)
                .map(|(peer, time_ms)| phoenixmldb_proto::admin::PeerRoundTrip {
                    peer: peer.clone(),
                    time_ms: *time_ms,
                })
                .collect(),
            last_seen_ms: silent_ms,
            raft_id: node.raft_id.to_string(),
            clock_offset_ms: trends.clock_offset_ms(&node.name),
            behind_ms,
            cause: if health == Health::Down && state.shards.abandoned.contains(&record.node.raft_id) {
                DISK_ABANDONED.to_owned()
            } else if health == Health::Down {
                let cause = cause(record, heartbeat);
                if cause.is_empty() && is_maintained { "in maintenance".to_owned() } else { cause }
            } else {
                String::new()
            },
        }
    };
    let announced = state.announced.iter().map(|(name, since_ms)| NodeView {
        name: name.to_string(),
        state: NodeStatus::Joining.name().to_owned(),
        reason: "not started".to_owned(),
        since_ms: *since_ms,
        control_role: "data".to_owned(),
        data: true,
        ..NodeView::default()
    });
    state.nodes.values().map(view).chain(announced).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::{Beat, WALL_MS, cluster, control};
    use crate::problems::CORRUPT_DATA;
    use phoenixmldb_proto::admin::BalanceView;
    use phoenixmldb_state::Command;

    /// The view after so many seconds of heartbeats. `beat(node, second)` is one of them.
    fn seen(state: &ClusterState, seconds: u64, beat: impl Fn(u64, u64) -> Beat) -> ClusterSnapshot {
        let (mut heartbeats, mut trends, mut now) =
            (Heartbeats::since(Duration::ZERO), Trends::default(), Duration::ZERO);
        for second in 1..=seconds {
            now = Duration::from_secs(second);
            (1..=3).for_each(|node| beat(node, second).send(node, now, &mut heartbeats));
            trends.update(state, &heartbeats, &control(), now, WALL_MS + second * 1_000);
        }
        let viewpoint = Viewpoint { from: "node1", now, wall_ms: WALL_MS + seconds * 1_000, forming: String::new() };
        snapshot(state, &heartbeats, &trends, &control(), &viewpoint)
    }

    /// After 20 s: state, reason and cause of node3, the state of the shards, and all problems.
    type Seen = (&'static str, &'static str, &'static str, &'static str, &'static [&'static str]);

    /// The heartbeat of a node in a certain second.
    type Beats = fn(u64, u64) -> Beat;

    const CASES: &[(&str, Beats, Seen)] = &[
        ("all is well", |_, _| Beat::default(), ("healthy", "", "", "ok", &[])),
        (
            "its copies stand still while the logs grow",
            |_, second| Beat { last: second * 10, matched: [second * 10, 50], ..Beat::default() },
            (
                "lagging",
                "3 replicas behind for 14 s",
                "",
                "under-replicated",
                &["warn node3: copies behind for 14s: shard 0, shard 1, clock"],
            ),
        ),
        (
            "it is far behind, and gets on",
            |_, second| Beat {
                last: second * 5_000,
                matched: [second * 5_000, second * 5_000 - 4_000],
                ..Beat::default()
            },
            ("lagging", "4000 entries behind", "", "ok", &[]),
        ),
        (
            "its heartbeats have ended",
            |node, second| Beat { is_silent: node == 3 && second > 10, ..Beat::default() },
            ("down", "no heartbeat for 10 s", "", "under-replicated", &[]),
        ),
        (
            "they ended when its disk was full",
            |node, second| Beat {
                is_silent: node == 3 && second > 10,
                disk_free_bytes: if node == 3 { 12 << 20 } else { 50 << 30 },
                ..Beat::default()
            },
            ("down", "no heartbeat for 10 s", "disk full, 12 MiB left", "under-replicated", &[]),
        ),
        (
            "its disk fills",
            |node, _| Beat { disk_free_bytes: if node == 3 { 7 << 30 } else { 50 << 30 }, ..Beat::default() },
            ("healthy", "", "", "ok", &["notice node3: disk 93% full, 7.0 GiB left"]),
        ),
        (
            "its disk is full, and it still runs",
            |node, _| Beat { disk_free_bytes: if node == 3 { 12 << 20 } else { 50 << 30 }, ..Beat::default() },
            ("read-only", "disk full, 12 MiB left", "", "ok", &["warn node3: disk full, 12 MiB left"]),
        ),
        (
            "its clock is eight hours ahead",
            |node, _| Beat { ahead_ms: if node == 3 { 8 * 3_600_000 } else { 0 }, ..Beat::default() },
            ("healthy", "", "", "ok", &["notice node3: clock 8h ahead of the other nodes"]),
        ),
        (
            "changes of members do not end",
            |_, second| Beat { is_joint: second > 5, ..Beat::default() },
            (
                "healthy",
                "",
                "",
                "ok",
                &[
                    "warn shard 0: members half changed for 14s: a membership change has not completed",
                    "warn shard 1: members half changed for 14s: a membership change has not completed",
                    "warn clock: members half changed for 14s: a membership change has not completed",
                ],
            ),
        ),
    ];

    #[test]
    fn heartbeats_show_in_nodes_shards_and_problems() {
        for (what, beat, expected) in CASES {
            let cluster = seen(&cluster(), 20, beat);
            let (node, problems) = (&cluster.nodes[2], cluster.problems.iter());
            let problems: Vec<String> =
                problems.map(|found| format!("{} {}: {}", found.level, found.subject, found.text)).collect();
            let problems: Vec<&str> = problems.iter().map(String::as_str).collect();
            let found =
                (node.state.as_str(), node.reason.as_str(), node.cause.as_str(), cluster.shards[0].state.as_str());
            assert_eq!((found.0, found.1, found.2, found.3, &problems[..]), *expected, "{what}");
            assert!(cluster.problems.iter().all(|found| !found.next.is_empty()), "{what}");
        }
    }

    #[test]
    fn lag_is_unknown_until_the_leader_has_heard_from_the_replica() {
        let cluster = seen(&cluster(), 2, |_, _| Beat { last: 5_000, matched: [5_000, 0], ..Beat::default() });
        let lag = |node: &NodeView| (node.state.clone(), node.lag_entries, node.lag_unknown);
        assert_eq!(lag(&cluster.nodes[1]), ("healthy".to_owned(), 0, false));
        assert_eq!(lag(&cluster.nodes[2]), ("healthy".to_owned(), 0, true));
    }

    #[test]
    fn a_replica_lags_until_it_has_installed_its_snapshot() {
        let beat = |node, _| Beat {
            last: 5_000,
            unapplied: if node == 3 { 4_990 } else { 0 },
            matched: [5_000, 0],
            ..Beat::default()
        };
        let cluster = seen(&cluster(), 2, beat);
        assert_eq!((cluster.nodes[2].state.as_str(), cluster.nodes[2].lag_entries), ("lagging", 4_990));
    }

    #[test]
    fn a_node_is_not_healthy_until_it_has_applied_what_it_received() {
        // The slow node has the whole log from the start, and applies 20 entries a second. Node1 is the leader.
        for slow in [1, 3] {
            let beat = |node, second: u64| Beat {
                last: 600,
                matched: [600, 600],
                unapplied: if node == slow { 600_u64.saturating_sub(second * 20) } else { 0 },
                ..Beat::default()
            };
            let after = |seconds| {
                let cluster = seen(&cluster(), seconds, beat);
                assert_eq!(cluster.shards[0].state, "ok", "a received entry counts towards the quorum");
                let node = &cluster.nodes[slow as usize - 1];
                (node.state.clone(), node.lag_entries, cluster.problems.len())
            };
            assert_eq!(after(1), ("lagging".to_owned(), 580, 0));
            assert_eq!(after(20), ("lagging".to_owned(), 200, 1));
            assert_eq!(after(30), ("healthy".to_owned(), 0, 0));
        }
    }

    #[test]
    fn corruption_is_reported_while_the_node_runs_and_after_it_has_stopped() {
        let beat =
            |node, second| Beat { is_corrupt: node == 3, is_silent: node == 3 && second > 10, ..Beat::default() };
        let mut recorded = cluster();
        let down = Command::NodeStateChanged {
            node: crate::fixture::name(3),
            state: NodeState::Down,
            reason: format!("no heartbeat for 4 s; {CORRUPT_DATA}"),
            now_ms: WALL_MS,
        };
        phoenixmldb_state::apply(&mut recorded, &down);
        let by_new_leader = seen(&recorded, 20, |node, _| Beat { is_silent: node == 3, ..Beat::default() });
        for (cluster, cause) in
            [(seen(&cluster(), 5, beat), ""), (seen(&cluster(), 20, beat), CORRUPT_DATA), (by_new_leader, CORRUPT_DATA)]
        {
            let [problem] = &cluster.problems[..] else { panic!("{:?}", cluster.problems) };
            assert_eq!((problem.kind.as_str(), problem.level.as_str()), ("corruption", "warn"));
            assert!(problem.next.ends_with("phoenixmldb-cluster rebuild-node node3"), "{problem:?}");
            assert_eq!(cluster.nodes[2].cause, cause);
        }
    }

    #[test]
    fn a_node_that_repairs_itself_needs_no_rebuild_and_leaves_a_notice() {
        let repairing = |node, _| Beat { is_corrupt: node == 3, is_repairing: node == 3, ..Beat::default() };
        let repaired = |node, _| Beat { was_repaired: node == 3, ..Beat::default() };
        for (cluster, expected) in [
            (seen(&cluster(), 5, repairing), ("corruption", "warn")),
            (seen(&cluster(), 5, repaired), ("scrub", "notice")),
        ] {
            let [problem] = &cluster.problems[..] else { panic!("{:?}", cluster.problems) };
            assert_eq!((problem.kind.as_str(), problem.level.as_str()), expected);
            assert!(!problem.next.contains("rebuild-node"), "{problem:?}");
        }
    }

    #[test]
    fn lag_is_measured_in_entries_and_in_time() {
        let beat =
            |_, second: u64| Beat { last: second * 10, matched: [second * 10, second.min(5) * 10], ..Beat::default() };
        let cluster = seen(&cluster(), 8, beat);
        let lags: Vec<(u64, u64)> = cluster.nodes.iter().map(|node| (node.lag_entries, node.lag_ms)).collect();
        assert_eq!(lags, [(0, 0), (0, 0), (30, 2_000)]);
    }

    #[test]
    fn a_shard_is_available_while_its_leader_changes() {
        let beat = |_, second: u64| Beat { leader: u64::from(second <= 5), ..Beat::default() };
        let mut changing = seen(&cluster(), 6, beat);
        assert_eq!((changing.shards[0].state.as_str(), changing.shards[0].leader.as_str()), ("ok", ""));
        changing.balance = Some(BalanceView { balanced: true, ..BalanceView::default() });
        note_leader_changes(&mut changing);
        assert!(!changing.balance.unwrap().balanced);
        assert_eq!(seen(&cluster(), 20, beat).shards[0].state, "unavailable");
    }

    #[test]
    fn the_age_of_a_state_counts_from_its_cause() {
        let mut state = cluster();
        crate::fixture::join(&mut state, 4, false);
        let node = crate::fixture::name(2);
        phoenixmldb_state::apply(&mut state, &Command::Drain { node, now_ms: WALL_MS + 18_000 });
        let node = crate::fixture::name(3);
        let reason = String::new();
        let down = Command::NodeStateChanged { node, state: NodeState::Down, reason, now_ms: WALL_MS + 14_000 };
        phoenixmldb_state::apply(&mut state, &down);
        let cluster = seen(&state, 20, |node, second| Beat {
            is_silent: node == 3 && second > 10,
            disk_free_bytes: if node == 1 && second >= 12 { 7 << 20 } else { 50 << 30 },
            ..Beat::default()
        });
        let ages: Vec<(&str, u64)> =
            cluster.nodes[..3].iter().map(|node| (node.state.as_str(), cluster.taken_ms - node.since_ms)).collect();
        assert_eq!(ages, [("read-only", 8_000), ("draining", 2_000), ("down", 10_000)]);
    }

    #[test]
    fn a_full_disk_is_reported_first_and_needs_no_restart() {
        let cluster = seen(&cluster(), 20, |node, second| Beat {
            last: second * 10,
            matched: [second * 10, 50],
            disk_free_bytes: if node == 3 { 7 << 20 } else { 50 << 30 },
            ..Beat::default()
        });
        let kinds: Vec<&str> = cluster.problems.iter().map(|problem| problem.kind.as_str()).collect();
        assert_eq!(kinds, ["disk", "copies"]);
        assert!(cluster.problems.iter().all(|problem| problem.next.starts_with("free up disk space")));
    }

    #[test]
    fn a_controller_is_no_follower_before_its_vote_is_agreed() {
        let control = GroupStatus { agreed_voters: [1, 2].into(), joint: true, ..control() };
        let viewpoint = Viewpoint { from: "node1", now: Duration::ZERO, wall_ms: WALL_MS, forming: String::new() };
        let seen = snapshot(&cluster(), &Heartbeats::default(), &Trends::default(), &control, &viewpoint);
        let roles: Vec<&str> = seen.nodes.iter().map(|node| node.control_role.as_str()).collect();
        assert_eq!(roles, ["leader", "follower", "data"]);
    }

    #[test]
    fn a_backup_dated_in_the_future_is_ignored_and_replaced_by_the_next() {
        let mut state = cluster();
        let viewpoint = Viewpoint { from: "node1", now: Duration::ZERO, wall_ms: WALL_MS, forming: String::new() };
        for (now_ms, shown_ms) in [(WALL_MS + 86_400_000, None), (WALL_MS, Some(WALL_MS))] {
            let backup = Backup { at_ms: now_ms, documents: 1, bytes: 1 };
            phoenixmldb_state::apply(&mut state, &Command::RecordBackup { backup, now_ms });
            let seen = snapshot(&state, &Heartbeats::default(), &Trends::default(), &control(), &viewpoint);
            assert_eq!(seen.last_backup.map(|last| last.at_ms), shown_ms);
        }
    }

    #[test]
    fn a_new_leader_knows_why_a_node_is_down() {
        let mut state = cluster();
        let reason = "no heartbeat for 4 s; disk full, 12 MiB left".to_owned();
        let node = crate::fixture::name(3);
        let down = Command::NodeStateChanged { node, state: NodeState::Down, reason, now_ms: WALL_MS };
        phoenixmldb_state::apply(&mut state, &down);
        let cluster = seen(&state, 20, |node, _| Beat { is_silent: node == 3, ..Beat::default() });
        assert_eq!(cluster.nodes[2].cause, "disk full, 12 MiB left");
    }
}
