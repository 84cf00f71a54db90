//! Carries out what `replicas.rs` decides: proposes commands, and asks the leaders of groups to change their members.
//!
//! The mover remembers nothing, so that the next control leader can continue from the replicated state and heartbeats.
//! It runs beside the leader's other duties, because data nodes may be slow to answer.

use crate::balancing::{Balance, Standstill};
use crate::controller::Controller;
use crate::limits::{BALANCING_MOVES_MAX, CALL_TIMEOUT_MS, PLAN_STEPS_MAX, REPLICAS_INTERVAL_MS};
use crate::replicas::{Change, Steps, steps};
use phoenixmldb_proto::PublicError;
use phoenixmldb_proto::admin::{BalanceView, RebalanceRequest};
use phoenixmldb_proto::internal::shard_service_client::ShardServiceClient;
use phoenixmldb_proto::internal::{ChangeMembersRequest, RequestContext, Voter};
use phoenixmldb_state::{Balancing, ClusterState, Command};
use phoenixmldb_types::planted::{self, Bug};
use phoenixmldb_types::shard_map::Replica;
use phoenixmldb_types::{Code, boxed};
use std::time::Duration;

impl Controller {
    /// Gives groups the replicas they lack, and new ones for replicas that are lost. Never returns.
    pub(crate) async fn move_replicas(&self) {
        loop {
            self.ticker.tick(REPLICAS_INTERVAL_MS).await;
            if self.group.leadership().is_none() {
                continue;
            }
            let state = self.state.borrow().clone();
            self.change_controllers(&state).await;
            let now = self.clock.monotonic();
            let Steps { changes, command, failed } =
                steps(&state, &self.heartbeats.lock(), &self.failed_moves.lock(), now, self.clock.wall_ms());
            futures::future::join_all(changes.iter().map(|change| self.change_members(&state, change))).await;
            let command = command.and_then(|command| self.postponed.lock().filter(command, now));
            if let Some(command) = command
                && self.propose_or_log(&command).await
            {
                let mut moves = self.failed_moves.lock();
                for (group, to, reason) in &failed {
                    moves.record(*group, to, *reason, now);
                }
            }
        }
    }

    /// Moves replicas and leaders until the nodes are even, or pauses or resumes that. Returns what is left to do.
    ///
    /// Errors: an operator has paused it; a replica is missing, or a node is being removed, which comes first.
    #[boxed]
    pub async fn rebalance(&self, request: &RebalanceRequest) -> Result<BalanceView, PublicError> {
        let RebalanceRequest { dry_run, pause, resume, moves_max } = *request;
        if moves_max > BALANCING_MOVES_MAX {
            let message = format!("cannot move {moves_max} replicas concurrently; the limit is {BALANCING_MOVES_MAX}");
            return Err(PublicError::new(Code::InvalidArgument, message));
        }
        self.confirm_leader().await?;
        self.wait_for_heartbeats().await;
        let state = self.state.borrow().clone();
        let is_paused = state.balancing == Balancing::Paused;
        if dry_run {
            return Ok(self.rebalance_plan(&state));
        }
        let (balancing, text) = if pause || resume {
            if is_paused == pause {
                return Ok(self.balance(&state, PLAN_STEPS_MAX).view);
            }
            let resumed = (Balancing::Automatic, "rebalancing is resumed");
            if pause { (Balancing::Paused, "rebalancing is paused") } else { resumed }
        } else {
            if is_paused {
                let error = PublicError::new(Code::Refused, "rebalancing was paused by an operator");
                return Err(error.help("phoenixmldb-cluster rebalance --resume"));
            }
            self.failed_moves.lock().forget();
            let Balance { view, standstill } = self.balance(&state, PLAN_STEPS_MAX);
            if let Some(obstacle) = self.balancing_obstacle(&state).filter(|_| !view.balanced) {
                return Err(PublicError::new(Code::Refused, obstacle).help("phoenixmldb-cluster status"));
            }
            let was_pinned = self.release_pins(&state).await?;
            let can_improve = !view.balanced && (was_pinned || standstill == Some(Standstill::LeadersReturning));
            if view.steps.is_empty() && !can_improve {
                return Ok(view);
            }
            (Balancing::Running { moves_max }, "rebalancing begins: requested by an operator")
        };
        let (text, by, now_ms) = (text.to_owned(), "operator".to_owned(), self.clock.wall_ms());
        self.propose(&Command::SetBalancing { balancing, text, by, now_ms }).await?;
        let state = self.state.borrow().clone();
        Ok(self.balance(&state, PLAN_STEPS_MAX).view)
    }

    /// Returns whether the command was carried out.
    pub(crate) async fn propose_or_log(&self, command: &Command) -> bool {
        let proposed = self.propose(command).await;
        if let Err(error) = &proposed {
            tracing::debug!(%error, "a replica change failed and will be retried");
        }
        proposed.is_ok()
    }

    /// Asks the leader of a group to change its members. Once the group has agreed on them, the old replica leaves the
    /// map.
    async fn change_members(&self, state: &ClusterState, change: &Change) {
        let Change { group, leader, voters, old_replica } = change;
        let address = |replica: &Replica| state.nodes.get(&replica.node).map(|known| known.node.peer_address.clone());
        let voter = |replica: &Replica| {
            let (raft_id, node) = (replica.raft_id.0, replica.node.to_string());
            Some(Voter { raft_id, node, peer_address: address(replica)? })
        };
        let context = RequestContext {
            cluster_id: self.membership.cluster_id.to_string(),
            incarnation: self.membership.incarnation.clone(),
            from: self.own.to_string(),
            remaining_ms: CALL_TIMEOUT_MS,
        };
        let request = ChangeMembersRequest {
            context: Some(context),
            group: group.0,
            voters: voters.iter().filter_map(voter).collect(),
            epoch: state.shards.epoch.0,
        };
        let ask = async {
            let known = state.nodes.get(leader).ok_or_else(|| "the node is not a member".to_owned())?;
            let channel = self.dialer.channel(&known.node.peer_address).map_err(|error| error.message)?;
            let answer = ShardServiceClient::new(channel).change_members(request).await;
            answer.map(|answer| answer.into_inner().agreed).map_err(|status| PublicError::from(&status).message)
        };
        if let Some(known) = state.moves.get(group).filter(|_| planted::on(Bug::EndMoveUnconfirmed)) {
            let (from, now_ms) = (known.from.clone(), self.clock.wall_ms());
            self.propose_or_log(&Command::EndMove { group: *group, from, now_ms }).await;
        }
        match tokio::time::timeout(Duration::from_millis(CALL_TIMEOUT_MS * 2), ask).await {
            Ok(Ok(true)) => {
                self.stalls.lock().end(*group);
                if let Some(from) = old_replica.clone() {
                    self.propose_or_log(&Command::EndMove { group: *group, from, now_ms: self.clock.wall_ms() }).await;
                }
            }
            Ok(Ok(false)) => self.stalls.lock().end(*group),
            Ok(Err(reason)) => {
                tracing::debug!(%group, %leader, reason, "the membership of a group cannot change yet");
                self.stalls.lock().record(*group, &reason, self.clock.monotonic());
            }
            Err(_) => {
                tracing::debug!(%group, %leader, "no response to a membership change");
                let reason = format!("{leader} is not responding");
                self.stalls.lock().record(*group, &reason, self.clock.monotonic());
            }
        }
    }
}
