//! Restarts the groups whose loss an operator has accepted, and begins a new timeline. `lost_groups.rs` decides.

use crate::controller::Controller;
use crate::lost_groups::Acceptance;
use crate::quorum_loss::Answer;
use phoenixmldb_proto::PublicError;
use phoenixmldb_proto::admin::{AcceptDataLossResponse, ShardLeft};
use phoenixmldb_state::limits::RECOVERY_TIMESTAMP_MARGIN_MS;
use phoenixmldb_state::{ClusterState, Command, Loss};
use phoenixmldb_types::{Code, GroupId, MapNode, ShardId, Timestamp, boxed};

impl Controller {
    /// Restarts groups from one replica, and says where. A repeated or refused call changes nothing. Errors: there is no such
    /// shard; a group has a majority, or may get it back; the nodes could not be given up afterwards.
    #[boxed]
    pub async fn accept_data_loss(&self, accepted: &Acceptance) -> Result<AcceptDataLossResponse, PublicError> {
        self.confirm_leader().await?;
        self.wait_for_heartbeats().await;
        let state = self.state.borrow().clone();
        let loss = self.observe(&state, |known| known.plan_loss(accepted))?;
        let left = |&shard: &ShardId| {
            let replicas = state.shards.replicas_of(GroupId::shard(shard));
            let restart = loss.restarts.iter().find(|restart| restart.shard == shard);
            let replica = restart.map_or(replicas, |restart| &restart.replicas).first()?;
            Some(ShardLeft {
                shard: shard.0,
                node: replica.node.to_string(),
                has_documents: replicas.contains(replica),
            })
        };
        let shards = accepted.shards.iter().filter_map(left).collect();
        let oracle = loss.oracle.as_ref().map(|replica| replica.node.to_string()).unwrap_or_default();
        if !loss.shards.is_empty() || loss.oracle.is_some() {
            self.check_giving_up(&state, accepted, &loss).await?;
            self.restart_groups(&state, accepted, loss).await?;
        }
        Ok(AcceptDataLossResponse { shards, oracle })
    }

    async fn restart_groups(&self, state: &ClusterState, accepted: &Acceptance, loss: Loss) -> Result<(), PublicError> {
        let issued = if loss.oracle.is_none() { self.timestamp(state).await } else { None };
        let resumed_at = match issued {
            Some(now) => now,
            None => self.timestamp_ceiling(state).await?,
        };
        let state = self.state.borrow().clone();
        let current = self.observe(&state, |known| known.plan_loss(accepted))?;
        if current.restarts != loss.restarts || current.oracle != loss.oracle {
            let message = "the affected replicas have changed meanwhile, so no loss was accepted";
            return Err(PublicError::new(Code::Refused, message).help("phoenixmldb-cluster status"));
        }
        self.begin_timeline(Loss { resumed_at, ..loss }).await
    }

    /// A timestamp above all that an oracle without a leader can have issued.
    async fn timestamp_ceiling(&self, state: &ClusterState) -> Result<Timestamp, PublicError> {
        let is_up = |node: &&MapNode| !self.heartbeats.lock().is_gone(&node.name, self.clock.monotonic());
        let nodes: Vec<&MapNode> = state.data_nodes().filter(is_up).collect();
        let surveys: Vec<_> = nodes.iter().map(|node| self.survey_member(node)).collect();
        let answers = futures::future::join_all(surveys).await;
        let mut newest = self.estimated_timestamp(state);
        for (node, (answer, _)) in nodes.into_iter().zip(answers) {
            let reason = match answer {
                Answer::Given(survivor) if !survivor.inventory.leads_oracle => {
                    newest = newest.max(Timestamp(survivor.inventory.newest_timestamp));
                    continue;
                }
                Answer::Given(_) => "it has just become the leader of the timestamp oracle".to_owned(),
                Answer::Failed(reason) => reason,
                Answer::Silent => "it does not respond".to_owned(),
            };
            let message =
                format!("the newest timestamp of {} is unknown, so no loss was accepted: {reason}", node.name);
            return Err(
                PublicError::new(Code::Refused, message).help("retry when the node is healthy or is marked down")
            );
        }
        Ok(newest.plus_ms(RECOVERY_TIMESTAMP_MARGIN_MS))
    }

    /// The node keeps these shards closed until this has succeeded.
    pub(crate) async fn record_log_loss(
        &self,
        shards: Vec<ShardId>,
        intact_until: Timestamp,
    ) -> Result<(), PublicError> {
        self.confirm_leader().await?;
        let state = self.state.borrow().clone();
        let resumed_at = self.timestamp(&state).await.ok_or_else(|| {
            PublicError::new(Code::ClockUnavailable, "the timestamp oracle has no leader")
                .help("phoenixmldb-cluster status")
        })?;
        self.begin_timeline(Loss { shards, intact_until, resumed_at, ..Loss::default() }).await
    }

    /// Returns when no healthy node honors the cursors and tokens of the previous timeline.
    async fn begin_timeline(&self, loss: Loss) -> Result<(), PublicError> {
        self.propose_and_publish(&Command::RecordLoss { loss, now_ms: self.now_ms() }).await.map(drop)
    }
}
