//! Takes a write through the leader of its shard.
//!
//! ```text
//!  latches on the names ─► registered as in flight ─► timestamp ─► the shard's log ─► applied ─► answer
//!                            ▲                                                           │
//!                            └── a newer version exists, or a lock could be resolved ◄───┘
//! ```
//!
//! A write registers before it has its timestamp. So a reader at a timestamp can wait for every write that may still
//! commit at or below it (`in_flight.rs`). `transactions/steps.rs` continues with the steps of transactions,
//! `transactions/locks.rs` with locks.

use super::Replicas;
use super::contact::{check_disks, wait_rejected};
use crate::error::failed;
use crate::limits::{CUT_OFF_GRACE_MS, CUT_OFF_POLL_MS, SUPERSEDED_ATTEMPTS_MAX};
use crate::timestamps::Timestamps;
use bytes::Bytes;
use phoenixmldb_coordinator::transport::TransportError;
use phoenixmldb_raft::status::DiskState;
use phoenixmldb_raft::{GroupError, LeaderToken, RaftGroup};
use phoenixmldb_shard::txn::TxnCommand;
use phoenixmldb_shard::uploads::UploadCommand;
use phoenixmldb_shard::{Outcome, Refusal, SessionStamp, ShardCommand, apply, containers};
use phoenixmldb_store::kv::Overlay;
use phoenixmldb_types::ShardId;
use phoenixmldb_types::planted::{self, Bug};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::sleep;

/// Whether a command stores more documents. Others end what has begun, and need little room.
fn adds_data(command: &ShardCommand) -> bool {
    matches!(
        command,
        ShardCommand::Write { .. }
            | ShardCommand::Upload(UploadCommand::Add { .. })
            | ShardCommand::Transaction(TxnCommand::Prepare { .. } | TxnCommand::CommitOnePhase { .. })
    )
}

impl Replicas {
    /// Gives a write its timestamp, replicates and applies it. The write runs in a task of its own: a caller that is
    /// cancelled does not release its latches too early.
    pub async fn write(
        self: &Arc<Self>,
        shard: ShardId,
        command: ShardCommand,
        timestamps: &Timestamps,
    ) -> Result<Outcome, TransportError> {
        let group = self.group(shard)?;
        let Some(token) = group.leadership() else {
            return Err(self.group_error(&group, &GroupError::NotLeader { leader: group.leader() }));
        };
        if group.is_cut_off() {
            return Err(self.group_error(&group, &GroupError::NoQuorum));
        }
        if group.is_disk_full() && adds_data(&command) {
            return Err(TransportError::ReadOnly(format!("the disk of {} is full: the node is read-only", self.own)));
        }
        check_disks(&group, if adds_data(&command) { DiskState::Full } else { DiskState::Rejecting })?;
        self.counters.record_shard_request(shard);
        let (in_flight, timestamps, this) = (self.in_flight(shard), timestamps.clone(), self.clone());
        let leader = group.clone();
        let write = match command {
            ShardCommand::Write { epoch, container, session, ops, .. } => (epoch, container, session, ops),
            ShardCommand::Transaction(step) => {
                let task =
                    tokio::spawn(async move { this.transaction_step(shard, &group, token, step, &timestamps).await });
                return self.while_leading(shard, &leader, token, task).await;
            }
            // The node that deletes a container waits until no shard serves the container any more.
            ShardCommand::RetainContainers { below, ref live } => {
                let others = containers::serves_dropped(&*self.kv.snapshot(), shard, below, live);
                if !others.map_err(|error| failed(&error))? {
                    return Ok(Outcome::Done);
                }
                return self.propose(&group, token, &command).await;
            }
            ShardCommand::GiveUp { container, name, session, outcome, .. } => {
                let at = self.commit_ts(&group, &timestamps).await?;
                let command = ShardCommand::GiveUp { container, name, at, session, outcome };
                return self.propose(&group, token, &command).await;
            }
            ShardCommand::Recall(_) => {
                group.read_barrier().await.map_err(|error| self.group_error(&group, &error))?;
                let guard = self.state_changes(shard).guard();
                let view = self.kv.snapshot();
                guard.check()?;
                return apply(&mut Overlay::new(&*view), shard, &command).map_err(|error| failed(&error));
            }
            // Nobody sees these blocks, so they need neither a latch nor a timestamp.
            ShardCommand::Upload(UploadCommand::Add { .. } | UploadCommand::Cancel { .. }) => {
                let task = tokio::spawn(async move { this.propose(&group, token, &command).await });
                return self.while_leading(shard, &leader, token, task).await;
            }
            ShardCommand::Upload(UploadCommand::Forget { .. })
            | ShardCommand::AdvanceResolved { .. }
            | ShardCommand::Configure { .. }
            | ShardCommand::CollectGarbage { .. }
            | ShardCommand::DefineIndexes(_)
            | ShardCommand::IndexDocuments(_)
            | ShardCommand::ForgetSessions { .. } => {
                // The leader proposes these commands itself.
                return Err(failed(&"only writes are accepted from other nodes"));
            }
        };
        let (epoch, container, session, ops) = write;
        let task = tokio::spawn(async move {
            let mut names: Vec<_> = ops.iter().map(|op| op.name.clone()).collect();
            names.sort();
            names.dedup();
            let mut latches = Vec::with_capacity(names.len());
            for name in &names {
                latches.push(in_flight.latch(container, name).await);
            }
            // An earlier attempt of this write holds the same latches until it is decided, so its answer is stored by now.
            if let Some(answer) = session.and_then(|stamp| this.stored_answer(shard, &stamp)) {
                return Ok(answer);
            }
            for _ in 0..SUPERSEDED_ATTEMPTS_MAX {
                let ticket = in_flight.register();
                let commit_ts = this.commit_ts(&group, &timestamps).await?;
                ticket.set_timestamp(commit_ts);
                let command = ShardCommand::Write { epoch, container, commit_ts, session, ops: ops.clone() };
                if planted::on(Bug::AckBeforeQuorum) {
                    return this.acknowledge_early(shard, group, token, command);
                }
                let reply = group.propose_as(token, Bytes::from(command.to_bytes())).await;
                if let Err(error @ GroupError::Ambiguous) = &reply {
                    // The write may still commit. Readers and the next writers wait until it has, or no longer can.
                    let unknown = this.group_error(&group, error);
                    tokio::spawn(async move {
                        group.settled(token).await;
                        drop((ticket, latches));
                    });
                    return Err(unknown);
                }
                let outcome = Outcome::from_bytes(&reply.map_err(|error| this.group_error(&group, &error))?);
                drop(ticket);
                match outcome.map_err(|error| failed(&error))? {
                    Outcome::Refused(Refusal::WriteTooOld(_)) => {}
                    Outcome::Refused(Refusal::Locked { .. }) => {
                        let documents: Vec<_> = names.iter().map(|name| (container, name.clone())).collect();
                        let remaining =
                            this.resolve_locks_for_writer(shard, &group, &documents, None, &timestamps).await?;
                        if let Some(refusal) = remaining {
                            return Ok(Outcome::Refused(refusal));
                        }
                    }
                    outcome => return Ok(outcome),
                }
            }
            Err(TransportError::Overloaded(
                "the document is being written faster than timestamps can be issued".to_owned(),
            ))
        });
        self.while_leading(shard, &leader, token, task).await
    }

    /// The answer to an earlier attempt of a write. It is committed and final, so it holds even if this replica has been
    /// deposed. Without an answer the write goes through the log, where the shard checks the stamp again.
    fn stored_answer(&self, shard: ShardId, stamp: &SessionStamp) -> Option<Outcome> {
        let guard = self.state_changes(shard).guard();
        let answer = phoenixmldb_shard::session::earlier_answer(&*self.kv.snapshot(), shard, stamp);
        answer.ok().flatten().filter(|_| guard.is_intact())
    }

    /// Implements [`Bug::AckBeforeQuorum`]: answers with the outcome that the write would have on this replica, before
    /// it commits.
    fn acknowledge_early(
        &self,
        shard: ShardId,
        group: RaftGroup,
        token: LeaderToken,
        command: ShardCommand,
    ) -> Result<Outcome, TransportError> {
        let view = self.kv.snapshot();
        let outcome = apply(&mut Overlay::new(&*view), shard, &command).map_err(|error| failed(&error));
        tokio::spawn(async move { drop(group.propose_as(token, Bytes::from(command.to_bytes())).await) });
        outcome
    }

    /// Returns the outcome of `task`, or an error as soon as this leader has lost its quorum or its office. The task itself
    /// goes on.
    async fn while_leading(
        &self,
        shard: ShardId,
        group: &RaftGroup,
        token: LeaderToken,
        task: tokio::task::JoinHandle<Result<Outcome, TransportError>>,
    ) -> Result<Outcome, TransportError> {
        let replaced = async {
            while group.leadership().is_some_and(|now| now.term == token.term) {
                sleep(Duration::from_millis(CUT_OFF_POLL_MS)).await;
            }
            // Usually the next leader soon tells this replica what has become of its last entries. It cannot if this node is
            // heard by nobody.
            sleep(Duration::from_millis(CUT_OFF_GRACE_MS)).await;
        };
        tokio::select! {
            done = task => done.map_err(|error| failed(&error))?,
            () = self.wait_cut_off(shard) => Err(TransportError::Lost("the leader has lost its quorum".to_owned())),
            // The entry may already be in the log, and then commits when space is freed.
            reason = wait_rejected(group) => Err(TransportError::Lost(reason.to_string())),
            () = replaced => Err(TransportError::Lost("another replica is now the leader".to_owned())),
        }
    }
}
