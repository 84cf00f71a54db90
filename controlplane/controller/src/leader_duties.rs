//! What the leader of the control group does on its own: it forms the cluster, places shards, and records leaders, node
//! states and problems. `mover.rs` does the rest of its work.

use crate::controller::Controller;
use crate::heartbeats::{Health, election_report};
use crate::limits::{DOWN_AFTER_MS, DUTY_INTERVAL_MS, FOLLOWER_CHECK_INTERVAL_MS};
use crate::problems::{Observations, is_due_as_event, problem, problems, why_down};
use crate::splits::Splitter;
use crate::trends::Trends;
use phoenixmldb_placement::{PlacementNode, oracle_voters, place};
use phoenixmldb_proto::PublicError;
use phoenixmldb_proto::admin::Problem;
use phoenixmldb_proto::internal::ElectionReport;
use phoenixmldb_state::{ClusterState, Command, LeaderChange, Level, NodeState};
use phoenixmldb_types::{Code, GENERATION, GroupId, NodeName, RaftId};
use std::time::Duration;
use tokio::time::Instant;

impl Controller {
    /// Does the leader's work whenever this node leads the control group. Never returns.
    pub(crate) async fn run(&self) {
        tokio::join!(self.lead(), self.move_replicas());
    }

    async fn lead(&self) {
        let mut led: Option<u64> = None;
        let is_upgrading = |state: &ClusterState| state.identity.is_some() && state.cluster_generation() < GENERATION;
        let mut has_earlier_entries = is_upgrading(&self.state.borrow());
        loop {
            // The entries of an earlier release can name documents, and no purge reaches this log.
            if has_earlier_entries && !is_upgrading(&self.state.borrow()) {
                has_earlier_entries = false;
                self.group.release_committed();
            }
            let Some(token) = self.group.leadership() else {
                led = None;
                self.group.changed(self.ticker.next(FOLLOWER_CHECK_INTERVAL_MS) - Instant::now()).await;
                continue;
            };
            if led != Some(token.term) {
                led = Some(token.term);
                self.discard_old_heartbeats();
                *self.trends.lock() = Trends::default();
                self.failed_moves.lock().forget();
                self.stalls.lock().forget();
                *self.standby_contact.lock() = None;
                tracing::info!(term = token.term, "leading the control group");
            }
            if let Err(error) = self.perform_duties().await {
                tracing::debug!(%error, "a control leader task failed and will be retried");
            }
            self.ticker.tick(DUTY_INTERVAL_MS).await;
        }
    }

    pub(crate) async fn perform_duties(&self) -> Result<(), PublicError> {
        let state = self.state.borrow().clone();
        let now_ms = self.clock.wall_ms();
        if state.identity.is_none() {
            let form = Command::Form {
                cluster_id: self.membership.cluster_id.clone(),
                incarnation: self.membership.incarnation.clone(),
                settings: self.settings.clone(),
                now_ms,
            };
            self.propose(&form).await?;
            return Ok(());
        }
        // Before everything else, because proposals may have to wait for a majority.
        let mut found = self.find_problems(&state, now_ms);
        let nodes: Vec<PlacementNode> = state.data_nodes().map(PlacementNode::from).collect();
        let expected = self.expected_data_nodes(&state) as usize;
        let may_place = !state.shards.is_formed() && nodes.len() >= expected.max(1) && !self.awaits_releases(&state);
        // Before the shards are placed, because a new cluster serves from then on.
        self.raise_generation(&state, may_place).await?;
        // A failure, such as a disk that cannot hold the CA keys, must not hold up the other duties of a running cluster.
        let is_secured = self.secure_nodes().await.unwrap_or_else(|error| {
            if error.code == Code::Internal {
                let (text, next) =
                    (format!("cannot set up mutual TLS: {}", error.message), format!("check the disk of {}", self.own));
                found.push(problem("disk", "error", "security", text, next));
            }
            false
        });
        // The data nodes propose hosts too, so a new cluster waits for them.
        let has_hosts = (may_place || state.shards.is_formed()) && self.list_trusted_hosts().await?;
        if may_place && is_secured && has_hosts {
            let settings = &state.settings;
            let shards = place(settings.shard_count, settings.replication_factor, &nodes)
                .map_err(|error| PublicError::new(Code::Forming, error.to_string()))?;
            let clock = oracle_voters(settings.replication_factor, &nodes, &shards);
            self.propose(&Command::Place { shards, clock, now_ms }).await?;
        }
        self.protect_primary(&state, now_ms).await?;
        // A standby takes these steps from its primary.
        let is_writable = state.site.is_writable();
        if is_writable {
            self.complete_indexes(&state, now_ms).await?;
            self.purge_for_space(&state).await?;
        }
        self.release_names(&state).await?;
        self.record_leaders(&state, now_ms).await?;
        self.record_node_states(&state, now_ms).await?;
        self.record_problems(&found, &state, now_ms).await?;
        self.advance_splits().await?;
        if is_writable { self.age_indexes(&state, now_ms).await } else { Ok(()) }
    }

    /// Whether a node is about to report which release it runs. The wait is bounded, because a minority may be absent.
    fn awaits_releases(&self, state: &ClusterState) -> bool {
        let all_registered = self.all_voters_registered(state);
        let heartbeats = self.heartbeats.lock();
        let now = self.clock.monotonic();
        let is_new_leader = heartbeats.age(now) < Duration::from_millis(DOWN_AFTER_MS);
        is_new_leader && !all_registered
            || state.nodes.keys().any(|name| heartbeats.health(name, now) == Health::Joining)
    }

    pub(crate) fn all_voters_registered(&self, state: &ClusterState) -> bool {
        self.group.status().voters.keys().all(|id| state.by_raft_id(RaftId(*id)).is_some())
    }

    /// Records new leaders: those of shards and of the oracle from heartbeats, and this node for the control
    /// group.
    async fn record_leaders(&self, state: &ClusterState, now_ms: u64) -> Result<(), PublicError> {
        let changes = {
            let heartbeats = self.heartbeats.lock();
            let now = self.clock.monotonic();
            let groups = state.shards.shards.iter().map(|shard| GroupId::shard(shard.id)).chain([GroupId::ORACLE]);
            let mut changes: Vec<LeaderChange> = groups
                .filter_map(|group| {
                    let (leader, report) = heartbeats.leader(group, now)?;
                    Some(leader_change(group, leader.clone(), report.term, report.election.as_ref()))
                })
                .collect();
            if let Some(token) = self.group.leadership() {
                let election = self.group.election().map(|election| election_report(&election));
                changes.push(leader_change(GroupId::CONTROL, self.own.clone(), token.term, election.as_ref()));
            }
            changes.retain(|change| state.leaders.get(&change.group).is_none_or(|known| known.term < change.term));
            changes
        };
        if !changes.is_empty() {
            self.propose(&Command::LeadersChanged { changes, now_ms }).await?;
        }
        Ok(())
    }

    /// Records nodes that are in another state than before.
    async fn record_node_states(&self, state: &ClusterState, now_ms: u64) -> Result<(), PublicError> {
        let now = self.clock.monotonic();
        for (name, record) in &state.nodes {
            let (health, reason) = {
                let heartbeats = self.heartbeats.lock();
                (heartbeats.health(name, now), why_down(heartbeats.why_silent(name, now), heartbeats.get(name)))
            };
            let new = match health {
                // This leader has no heartbeat of the node yet, so that it knows nothing of it.
                Health::Joining => continue,
                Health::Healthy => NodeState::Healthy,
                Health::Suspect => NodeState::Suspect,
                Health::Down => NodeState::Down,
            };
            if new == record.state {
                continue;
            }
            let reason = if new == NodeState::Healthy { String::new() } else { reason };
            self.propose(&Command::NodeStateChanged { node: name.clone(), state: new, reason, now_ms }).await?;
        }
        Ok(())
    }

    /// Updates the trends, and returns what needs an operator. Empty between two updates.
    fn find_problems(&self, state: &ClusterState, now_ms: u64) -> Vec<Problem> {
        let (now, heartbeats, mut trends) = (self.clock.monotonic(), self.heartbeats.lock(), self.trends.lock());
        if !trends.is_due(now) {
            return Vec::new();
        }
        trends.update(state, &heartbeats, &self.group.status(), now, now_ms);
        let mut found = problems(&Observations { state, heartbeats: &heartbeats, trends: &trends, now });
        found.extend(self.failed_moves.lock().problems());
        found.extend(self.tls_problem(state, &heartbeats, now));
        found.extend(Splitter { state, heartbeats: &heartbeats, now }.problems(self.now_ms()));
        found
    }

    /// Records each problem as an event, and again at long intervals while it lasts.
    async fn record_problems(&self, found: &[Problem], state: &ClusterState, now_ms: u64) -> Result<(), PublicError> {
        for problem in found.iter().filter(|problem| is_due_as_event(problem, state.events.iter(), now_ms)) {
            let (subject, text) = (problem.subject.clone(), format!("{}; {}", problem.text, problem.next));
            let level = if problem.level == "error" { Level::Error } else { Level::Warn };
            self.propose(&Command::Record { level, subject, text, by: "control".to_owned(), now_ms }).await?;
        }
        Ok(())
    }
}

/// Describes a leader and its election. `election` may be that of an earlier term, and is left out then.
fn leader_change(group: GroupId, leader: NodeName, term: u64, election: Option<&ElectionReport>) -> LeaderChange {
    let election = election.filter(|election| election.term == term);
    LeaderChange {
        group,
        leader,
        term,
        before: election.and_then(|election| NodeName::parse(&election.before).ok()),
        silent_ms: election.map(|election| election.silent_ms),
        election_ms: election.map(|election| election.election_ms),
    }
}
