//! Operators move the leadership of the control group, and of shards.

use crate::controller::{Controller, refused};
use crate::limits::{PIN_MS_DEFAULT, PLAN_STEPS_MAX, TRANSFER_PLANS_MAX};
use crate::pins;
use crate::time_span::span;
use phoenixmldb_proto::PublicError;
use phoenixmldb_proto::admin::BalanceView;
use phoenixmldb_raft::GroupStatus;
use phoenixmldb_state::{ClusterState, Command, Refusal};
use phoenixmldb_types::shard_map::Shard;
use phoenixmldb_types::{Code, NodeName, ShardId, boxed};

/// The error for a node that is to lead nothing.
fn in_maintenance(node: &NodeName) -> PublicError {
    let error = PublicError::new(
        Code::Refused,
        format!("{node} is in maintenance and cannot be a leader until maintenance ends"),
    );
    error.help(format!("phoenixmldb-cluster node resume {node}"))
}

impl Controller {
    /// The error for a node that cannot lead the control group: it is unknown, or has no vote.
    fn not_a_voter(&self, to: &NodeName, status: &GroupStatus) -> PublicError {
        let state = self.state.borrow();
        if !state.nodes.contains_key(to) {
            let known = state.nodes.keys().map(ToString::to_string).collect();
            return refused(&Refusal::NodeNotFound { name: to.to_string(), known });
        }
        let mut names: Vec<&str> = status.voters.values().map(|peer| peer.name.as_str()).collect();
        names.sort_unstable();
        let voters = if names.len() == 1 { "the voter is" } else { "the voters are" };
        let message = format!("{to} is not a voter in the control group; {voters} {}", names.join(", "));
        let other = status.voters.values().find(|peer| Some(&peer.name) != status.leader.as_ref().map(|l| &l.name));
        let help = match other {
            _ if state.holds_replicas(to) => {
                format!("for shards: phoenixmldb-cluster transfer-leadership --to {to} --shards")
            }
            Some(peer) => format!("phoenixmldb-cluster transfer-leadership --to {}", peer.name),
            None => "phoenixmldb-cluster members".to_owned(),
        };
        PublicError::new(Code::Unsupported, message).help(help)
    }

    /// Makes a node the preferred leader of these shards, or of all shards that have a replica there if `wanted` is empty.
    /// Returns the shards. Each leader hands over once the replica on that node has caught up. For `pin_ms` milliseconds,
    /// [`PIN_MS_DEFAULT`] unless it is given, balancing chooses no other leaders for them.
    #[boxed]
    pub async fn transfer_shards(
        &self,
        to: &NodeName,
        wanted: &[ShardId],
        pin_ms: Option<u64>,
    ) -> Result<Vec<ShardId>, PublicError> {
        self.confirm_leader().await?;
        let state = self.state.borrow().clone();
        if !state.nodes.contains_key(to) {
            let known = state.nodes.keys().map(ToString::to_string).collect();
            return Err(refused(&Refusal::NodeNotFound { name: to.to_string(), known }));
        }
        if state.is_in_maintenance(to) {
            return Err(in_maintenance(to));
        }
        let all = &state.shards.shards;
        if let Some(unknown) = wanted.iter().find(|id| state.shards.shard(**id).is_none()) {
            let message = state.shards.why_missing(*unknown);
            return Err(PublicError::new(Code::InvalidArgument, message).help("phoenixmldb-cluster shards"));
        }
        let is_there = |shard: &Shard| shard.replicas.iter().any(|replica| replica.node == *to);
        if let Some(elsewhere) = all.iter().find(|shard| wanted.contains(&shard.id) && !is_there(shard)) {
            let nodes: Vec<&str> = elsewhere.replicas.iter().map(|replica| replica.node.as_str()).collect();
            let message =
                format!("{to} has no replica of shard {}; its replicas are on {}", elsewhere.id, nodes.join(", "));
            return Err(PublicError::new(Code::Unsupported, message).help("phoenixmldb-cluster shards"));
        }
        let ids: Vec<ShardId> = pins::led_by(&state, to, wanted).iter().map(|arranged| arranged.shard).collect();
        if let Some(leaving) = wanted.iter().find(|id| !ids.contains(id)) {
            let message = format!("the replica of shard {leaving} is moving from {to} to another node");
            return Err(PublicError::new(Code::Unsupported, message).help("phoenixmldb-cluster shards"));
        }
        if ids.is_empty() {
            let message = format!("{to} holds no shard replicas that will stay on it");
            return Err(PublicError::new(Code::Unsupported, message).help("phoenixmldb-cluster shards"));
        }
        let (now_ms, pin_ms) = (self.clock.wall_ms(), pin_ms.unwrap_or(PIN_MS_DEFAULT));
        let (list, last) = (ids.iter().map(ToString::to_string).collect::<Vec<_>>().join(", "), span(pin_ms / 1_000));
        let noun = if ids.len() == 1 { "shard" } else { "shards" };
        let text = format!("leadership of {noun} {list} is pinned to {to} for at least {last}");
        let pin = Command::PinLeaders { shards: ids.clone(), until_ms: now_ms.saturating_add(pin_ms), text, now_ms };
        if let Err(error) = self.propose(&pin).await {
            tracing::debug!(%error, "leaders are not pinned");
        }
        self.prefer_leader(to, &ids).await
    }

    /// Makes a node the preferred leader of these shards, and returns those whose replica still stays on it. A plan lists
    /// every replica, so it is made again if a move starts or ends before it is applied.
    async fn prefer_leader(&self, to: &NodeName, wanted: &[ShardId]) -> Result<Vec<ShardId>, PublicError> {
        for _ in 0..TRANSFER_PLANS_MAX {
            let state = self.state.borrow().clone();
            let shards = pins::led_by(&state, to, wanted);
            let ids: Vec<ShardId> = shards.iter().map(|arranged| arranged.shard).collect();
            if ids.is_empty() {
                break;
            }
            let command = Command::Arrange { shards, clock: Vec::new(), now_ms: self.clock.wall_ms() };
            let Err(error) = self.propose(&command).await else { return Ok(ids) };
            if self.state.borrow().shards == state.shards {
                return Err(error);
            }
        }
        let error = PublicError::new(Code::Refused, "replicas of these shards are moving between nodes");
        Err(error.help("run the command again after: phoenixmldb-cluster status --wait balanced"))
    }

    /// Releases all pinned leaders. Returns whether there were any.
    pub(crate) async fn release_pins(&self, state: &ClusterState) -> Result<bool, PublicError> {
        let Some(command) = pins::release(state, self.clock.wall_ms()) else { return Ok(false) };
        self.propose(&command).await?;
        Ok(true)
    }

    /// The present balance, with the steps that `rebalance` would take after releasing the pinned leaders.
    pub(crate) fn rebalance_plan(&self, state: &ClusterState) -> BalanceView {
        let mut view = self.balance(state, PLAN_STEPS_MAX).view;
        if pins::release(state, self.clock.wall_ms()).is_some() {
            let mut released = state.clone();
            released.pinned.clear();
            view.steps = self.balance(&released, PLAN_STEPS_MAX).view.steps;
        }
        view
    }

    /// Moves the leadership of the control group to a voter, and waits until that one leads.
    #[boxed]
    pub async fn transfer_control(&self, to: &NodeName) -> Result<(), PublicError> {
        self.confirm_leader().await?;
        let status = self.group.status();
        let target = status
            .voters
            .values()
            .find(|peer| peer.name == to.as_str())
            .ok_or_else(|| self.not_a_voter(to, &status))?;
        if self.state.borrow().is_in_maintenance(to) {
            return Err(in_maintenance(to));
        }
        if *to == self.own {
            return Ok(());
        }
        self.group.surrender_leader(target.raft_id).await.map_err(|error| self.control_error(&error))
    }
}
