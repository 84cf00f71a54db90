//! Operators split shards, and the control leader carries out what `splits.rs` decides.

use crate::controller::{Controller, refused};
use crate::operations::count;
use crate::splits::Splitter;
use phoenixmldb_proto::PublicError;
use phoenixmldb_proto::admin::{SplitShardRequest, SplitShardResponse, SplitStep};
use phoenixmldb_state::{ClusterState, Command, PlannedSplit, Refusal, SplitGoal};
use phoenixmldb_types::{Code, ShardId, boxed};

fn goal_of(request: &SplitShardRequest) -> Result<SplitGoal, PublicError> {
    match *request {
        SplitShardRequest { shard: Some(shard), into, total: None, .. } => {
            Ok(SplitGoal::Shard { shard: ShardId(shard), into: into.unwrap_or(2) })
        }
        SplitShardRequest { shard: None, into: None, total: Some(total), .. } => Ok(SplitGoal::Total(total)),
        _ => {
            let message = "specify either a shard, optionally with the number of its children, or a total";
            Err(PublicError::new(Code::InvalidArgument, message).help("phoenixmldb-cluster split-shard --help"))
        }
    }
}

impl Controller {
    pub(crate) fn ask_splitter<T>(&self, state: &ClusterState, question: impl FnOnce(&Splitter<'_>) -> T) -> T {
        question(&Splitter { state, heartbeats: &self.heartbeats.lock(), now: self.clock.monotonic() })
    }

    /// Ends the splits whose time it is, and begins the next ones before any replica can start to move.
    pub(crate) async fn advance_splits(&self) -> Result<(), PublicError> {
        // Each node can see one split end and another begin.
        let commands_max = 2 * self.state.borrow().nodes.len();
        for _ in 0..commands_max {
            let state = self.state.borrow().clone();
            let Some(command) = self.ask_splitter(&state, |splitter| splitter.command(self.now_ms())) else { break };
            self.propose(&command).await?;
        }
        Ok(())
    }

    /// Starts, plans or cancels splits, and returns what is left to do. Repeating a running request changes nothing.
    ///
    /// Errors: the numbers are invalid; another split is running; one of the shards cannot be split now.
    #[boxed]
    pub async fn split_shard(&self, request: &SplitShardRequest) -> Result<SplitShardResponse, PublicError> {
        self.confirm_leader().await?;
        if request.cancel {
            let reason = "requested by an operator".to_owned();
            self.propose(&Command::CancelSplit { shard: None, by_operator: true, reason, now_ms: self.now_ms() })
                .await?;
            return Ok(SplitShardResponse::default());
        }
        let goal = goal_of(request)?;
        self.wait_for_heartbeats().await;
        let state = self.state.borrow().clone();
        state.check_split_goal(goal).map_err(|refusal| refused(&refusal))?;
        let planned = goal.remaining(&state.shards);
        let is_new = !planned.is_empty() && state.splitting.request.is_none_or(|known| known.goal != goal);
        if is_new {
            if state.splitting.request.is_some() || !state.shards.splits.is_empty() {
                return Err(refused(&Refusal::SplitRunning));
            }
            let obstacle = |splitter: &Splitter<'_>| planned.iter().find_map(|one| splitter.obstacle(one.shard));
            if let Some(obstacle) = self.ask_splitter(&state, obstacle) {
                return Err(PublicError::new(Code::Refused, obstacle.reason).help(obstacle.next));
            }
        }
        let response = self.ask_splitter(&state, |splitter| {
            let step =
                |one: &PlannedSplit| SplitStep { shard: one.shard.0, into: one.into, bytes: splitter.bytes(one.shard) };
            let shards_before = count(state.shards.shards.len());
            SplitShardResponse {
                steps: planned.iter().map(step).collect(),
                shards_before,
                shards_after: shards_before + planned.iter().map(|one| one.into - 1).sum::<u32>(),
                estimated_ms: splitter.estimated_ms(&planned, self.now_ms()),
            }
        });
        if is_new && !request.dry_run {
            self.propose(&Command::RequestSplit { goal, now_ms: self.now_ms() }).await?;
        }
        Ok(response)
    }
}
