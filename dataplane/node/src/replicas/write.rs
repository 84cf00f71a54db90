//! Takes a write through the leader of its shard.
//!
//! ```text
//!  latches on the names ─► registered as in flight ─► timestamp ─► the shard's log ─► applied ─► answer
//!                            ▲                                                           │
//!                            └── a newer version exists, or a lock could be resolved ◄───┘
//! ```
//!
//! A write registers before it has its timestamp. So a reader at a timestamp can wait for every write that may still
//! commit at or below it (`in_flight.rs`). `write_queue.rs` takes these steps for many writes at once.
//! `transactions/steps.rs` continues with the steps of transactions, `transactions/locks.rs` with locks.

use super::contact::check_disks;
use super::in_flight::Latch;
use super::write_queue::{Guards, QueuedWrite, WriteFailure};
use super::{Replicas, serving};
use crate::error::failed;
use crate::limits::{
    BULK_WRITE_DOCUMENTS_MIN, CUT_OFF_GRACE_MS, CUT_OFF_POLL_MS, RECALLED_WRITE_BYTES_MIN, SUPERSEDED_ATTEMPTS_MAX,
};
use crate::timestamps::Timestamps;
use bytes::Bytes;
use futures::FutureExt;
use phoenixmldb_protocol::transport::TransportError;
use phoenixmldb_raft::status::DiskState;
use phoenixmldb_raft::{GroupError, LeaderToken, RaftGroup};
use phoenixmldb_shard::columns::ColumnCommand;
use phoenixmldb_shard::entry::Entry;
use phoenixmldb_shard::erasure::ErasureCommand;
use phoenixmldb_shard::split::{Import, SplitCommand};
use phoenixmldb_shard::txn::TxnCommand;
use phoenixmldb_shard::txn::reservation::{Mode, ReservationCommand};
use phoenixmldb_shard::uploads::UploadCommand;
use phoenixmldb_shard::{Change, Outcome, Refusal, SessionStamp, ShardCommand, WriteOp, apply, containers};
use phoenixmldb_store::columns;
use phoenixmldb_store::kv::Overlay;
use phoenixmldb_types::planted::{self, Bug};
use phoenixmldb_types::{GroupId, ShardId, Timestamp};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// Whether a command stores more documents. Others end what has begun, and need little room.
fn adds_data(command: &ShardCommand) -> bool {
    matches!(
        command,
        ShardCommand::Write { .. }
            | ShardCommand::Split(SplitCommand::Import(Import { is_urgent: false, .. }))
            | ShardCommand::Upload(UploadCommand::Add { .. })
            | ShardCommand::Reservation(ReservationCommand::Hold(..))
            | ShardCommand::Transaction(
                TxnCommand::Prepare { .. } | TxnCommand::CommitOnePhase { .. } | TxnCommand::CommitLast { .. }
            )
    )
}

fn text_bytes(ops: &[WriteOp]) -> u64 {
    let bytes = |op: &WriteOp| match &op.change {
        Change::Put(document) => document.text_bytes,
        Change::Delete | Change::Expire => 0,
    };
    ops.iter().map(bytes).fold(0, u64::saturating_add)
}

/// A shard that is led here, as one request uses it.
#[derive(Clone, Copy)]
pub(crate) struct Leading<'a> {
    pub(crate) shard: ShardId,
    pub(crate) group: &'a RaftGroup,
    pub(crate) token: LeaderToken,
    pub(crate) timestamps: &'a Timestamps,
}

impl Replicas {
    /// Gives a write its timestamp, replicates and applies it. Cancel safe: a write that has been queued keeps its latches
    /// until it is decided.
    pub async fn write(
        self: &Arc<Self>,
        shard: ShardId,
        command: ShardCommand,
        timestamps: &Timestamps,
    ) -> Result<Outcome, TransportError> {
        let (command, claim) = match command {
            ShardCommand::Reservation(ReservationCommand::Step(claim, step)) => {
                (ShardCommand::Transaction(step), Some(claim))
            }
            command => (command, None),
        };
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
        let leading = Leading { shard, group: &group, token, timestamps };
        if matches!(command, ShardCommand::Split(SplitCommand::Import(_))) {
            return self.while_leading(leading, self.propose(&group, token, &command)).await;
        }
        // Only saves a log entry: applying the command checks this again.
        if self.is_in_transition(shard) && !planted::on(Bug::WriteAfterSeal) {
            self.check_serving(shard)?;
        }
        self.counters.record_shard_request(shard);
        match command {
            ShardCommand::Write { .. } => self.while_leading(leading, self.write_documents(leading, command)).await,
            ShardCommand::Transaction(step) => {
                self.while_leading(leading, Box::pin(self.transaction_step(leading, step, claim))).await
            }
            ShardCommand::Reservation(ReservationCommand::Reserve { reservation, documents, shared, snapshot }) => {
                let shared = shared.into_iter().map(|document| (document, Mode::Shared));
                let documents =
                    shared.chain(documents.into_iter().map(|document| (document, Mode::Exclusive))).collect();
                let outcome = self
                    .while_leading(leading, Box::pin(self.reserve(leading, reservation, documents, snapshot)))
                    .await?;
                if matches!(outcome, Outcome::Refused(_)) {
                    self.in_flight(shard).reservations.release(reservation.claim);
                }
                Ok(outcome)
            }
            ShardCommand::Reservation(ReservationCommand::Turn { reservation, mut documents }) => {
                documents.sort();
                let reservations = &self.in_flight(shard).reservations;
                let turn = async {
                    for document in &documents {
                        reservations.acquire(document, reservation, Mode::Exclusive).await;
                    }
                    Ok(Outcome::Done)
                };
                self.while_leading(leading, Box::pin(turn)).await
            }
            ShardCommand::Reservation(ReservationCommand::Release(claim)) => {
                self.in_flight(shard).reservations.release(claim);
                Ok(Outcome::Done)
            }
            ShardCommand::Reservation(ReservationCommand::Hold(claim, step)) => {
                self.while_leading(leading, Box::pin(self.hold_commit(leading, step, claim))).await
            }
            ShardCommand::Reservation(ReservationCommand::Confirm { txn, commit_ts }) => {
                self.while_leading(leading, Box::pin(self.confirm_commit(leading, txn, commit_ts))).await
            }
            ShardCommand::Reservation(ReservationCommand::Cancel(commit_ts)) => {
                drop(self.in_flight(shard).take_held(commit_ts));
                Ok(Outcome::Done)
            }
            ShardCommand::Reservation(ReservationCommand::Step(..)) => unreachable!("unwrapped above"),
            // The node that deletes a container waits until no shard serves the container any more.
            ShardCommand::RetainContainers { below, ref live } => {
                let others = containers::serves_dropped(&*self.kv.snapshot(), shard, below, live);
                if !others.map_err(|error| failed(&error))? {
                    return Ok(Outcome::Done);
                }
                self.propose(&group, token, &command).await
            }
            ShardCommand::GiveUp { container, name, session, outcome, .. } => {
                let at = self.commit_ts(&group, timestamps).await?;
                let command = ShardCommand::GiveUp { container, name, at, session, outcome };
                self.propose(&group, token, &command).await
            }
            ShardCommand::Delegate(..) => {
                let submitted = self.submit(leading, Entry::new(&command), None, Guards::default());
                self.while_leading(leading, Box::pin(async { Ok(submitted.await?.0) })).await
            }
            ShardCommand::Recall(_) => {
                group.read_barrier().await.map_err(|error| self.group_error(&group, &error))?;
                let guard = self.state_changes(shard).guard();
                let view = self.kv.snapshot();
                guard.check()?;
                serving::check(&*view, shard)?;
                serving::check_open(&*view, shard)?;
                apply(&mut Overlay::new(&*view), shard, &command).map_err(|error| failed(&error))
            }
            // Nobody sees these blocks, so they need neither a latch nor a timestamp.
            ShardCommand::Upload(UploadCommand::Add { .. } | UploadCommand::Cancel { .. }) => {
                self.while_leading(leading, self.propose(&group, token, &command)).await
            }
            ShardCommand::Standby(era, step) => {
                self.while_leading(leading, Box::pin(self.standby_step(leading, era, step))).await
            }
            ShardCommand::Purge(purge) => self.while_leading(leading, Box::pin(self.purge(leading, purge))).await,
            ShardCommand::Columns(ColumnCommand::Build(container))
                if columns::get(&*self.kv.snapshot(), shard, container) == Ok(None) =>
            {
                Ok(Outcome::Done)
            }
            ShardCommand::SetContainers(ref list) if list.is_applied(&*self.kv.snapshot(), shard) == Ok(true) => {
                Ok(Outcome::Done)
            }
            ShardCommand::SetContainers(_)
            | ShardCommand::Erasure(ErasureCommand::Request { .. })
            | ShardCommand::SetRetention(_)
            | ShardCommand::OpenHistory { .. }
            | ShardCommand::FenceSchemas { .. }
            | ShardCommand::RemoveDirectory { .. }
            | ShardCommand::Columns(ColumnCommand::Build(_)) => {
                self.while_leading(leading, self.propose(&group, token, &command)).await
            }
            ShardCommand::Upload(UploadCommand::Forget { .. })
            | ShardCommand::AdvanceResolved { .. }
            | ShardCommand::Configure { .. }
            | ShardCommand::CollectGarbage { .. }
            | ShardCommand::DefineIndexes(_)
            | ShardCommand::IndexDocuments(_)
            | ShardCommand::UpdateSegments(_)
            | ShardCommand::Columns(ColumnCommand::Compact(_) | ColumnCommand::Update(_))
            | ShardCommand::Erasure(ErasureCommand::DropResults(_) | ErasureCommand::Settle(_))
            | ShardCommand::StartTallies
            | ShardCommand::Compare
            | ShardCommand::Split(_)
            | ShardCommand::ForgetSessions { .. } => {
                // The leader proposes these commands itself.
                Err(failed(&"only writes are accepted from other nodes"))
            }
        }
    }

    async fn write_documents(&self, leading: Leading<'_>, command: ShardCommand) -> Result<Outcome, TransportError> {
        let Leading { shard, group, timestamps, .. } = leading;
        let ShardCommand::Write { container, session, ops, .. } = &command else {
            return Err(failed(&"the command writes no documents"));
        };
        let bytes = text_bytes(ops);
        if ops.len() == 1 {
            self.foreground.note_request();
        }
        let mut documents: Vec<_> = ops.iter().map(|op| (*container, op.name.clone())).collect();
        documents.sort();
        documents.dedup();
        let in_flight = self.in_flight(shard);
        let admitted = in_flight.reservations.wait_for_container(&documents, None).await;
        let queued = in_flight.reservations.turn_of_write(&documents).await;
        let _turn = if ops.len() >= BULK_WRITE_DOCUMENTS_MIN { self.foreground.admit_bulk(bytes).await } else { None };
        let mut latches = in_flight.latch_all(&documents).await;
        drop((admitted, queued));
        // An earlier attempt of this write holds the same latches until it is decided, so its answer is stored by now.
        // Retries that pile up behind a slow attempt must not each add an entry, which would slow the shard further.
        let is_worth_lookup = bytes >= RECALLED_WRITE_BYTES_MIN || latches.iter().any(|latch| latch.was_contended);
        if let Some(answer) = session.filter(|_| is_worth_lookup).and_then(|stamp| self.stored_answer(shard, &stamp)) {
            return Ok(answer);
        }
        if planted::on(Bug::AckBeforeQuorum) {
            return Box::pin(self.acknowledge_early(leading, command)).await;
        }
        for _ in 0..SUPERSEDED_ATTEMPTS_MAX {
            let guards = Guards { latches, ..Guards::default() };
            let outcome;
            (outcome, latches) = self.submit(leading, Entry::without_timestamp(&command), None, guards).await?;
            match outcome {
                Outcome::Refused(Refusal::WriteTooOld(_)) => {}
                Outcome::Refused(Refusal::Locked { .. }) => {
                    let remaining = Box::pin(self.resolve_locks_for_writer(shard, group, &documents, None, timestamps));
                    if let Some(refusal) = remaining.await? {
                        return Ok(Outcome::Refused(refusal));
                    }
                }
                outcome => return Ok(outcome),
            }
        }
        Err(TransportError::Overloaded("the document is being written faster than timestamps can be issued".to_owned()))
    }

    /// Queues an entry at once. The future gives its outcome and the latches. `start_ts` is that of the transaction which the entry
    /// commits.
    pub(crate) fn submit<'a>(
        &'a self,
        leading: Leading<'a>,
        entry: Entry,
        start_ts: Option<Timestamp>,
        guards: Guards,
    ) -> impl Future<Output = Result<(Outcome, Vec<Latch>), TransportError>> + use<'a> {
        let Leading { shard, group, token, timestamps } = leading;
        let in_flight = self.in_flight(shard);
        let write = QueuedWrite { group: group.clone(), token, in_flight, entry, start_ts, guards };
        self.write_queue.submit(write, timestamps).map(move |answer| match answer {
            Ok((reply, latches)) => Ok((serving::served_outcome(&reply)?, latches)),
            Err(WriteFailure::Clock(reason)) => Err(self.oracle_error(group, reason)),
            Err(WriteFailure::Group(error)) => Err(self.group_error(group, &error)),
            Err(WriteFailure::BeginsAfter(commit_ts)) => {
                let start_ts = start_ts.unwrap_or_default();
                Err(failed(&format!(
                    "shard {shard} cannot commit the transaction: it began at {start_ts}, which is not before {commit_ts}"
                )))
            }
        })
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
    async fn acknowledge_early(&self, leading: Leading<'_>, command: ShardCommand) -> Result<Outcome, TransportError> {
        let Leading { shard, group, token, timestamps } = leading;
        let entry = Entry::without_timestamp(&command).into_bytes(self.commit_ts(group, timestamps).await?);
        let command = ShardCommand::from_bytes(&entry).map_err(|error| failed(&error))?;
        let outcome = apply(&mut Overlay::new(&*self.kv.snapshot()), shard, &command).map_err(|error| failed(&error));
        let group = group.clone();
        tokio::spawn(async move { drop(group.propose_as(token, Bytes::from(entry)).await) });
        outcome
    }

    /// Returns the outcome of `work`, or an error as soon as this leader has lost its quorum or its office.
    async fn while_leading(
        &self,
        leading: Leading<'_>,
        work: impl Future<Output = Result<Outcome, TransportError>>,
    ) -> Result<Outcome, TransportError> {
        let Leading { shard, group, token, .. } = leading;
        let lost = async {
            let mut replaced_at = None;
            loop {
                sleep(Duration::from_millis(CUT_OFF_POLL_MS)).await;
                if self.is_cut_off(GroupId::shard(shard)) {
                    return "the leader has lost its quorum".to_owned();
                }
                // The entry may already be in the log, and then commits when space is freed.
                if let Err(reason) = check_disks(group, DiskState::Rejecting) {
                    return reason.to_string();
                }
                // Usually the next leader soon tells this replica what has become of its last entries. It cannot if this
                // node is heard by nobody.
                if group.leadership() != Some(token)
                    && replaced_at.get_or_insert_with(Instant::now).elapsed() >= Duration::from_millis(CUT_OFF_GRACE_MS)
                {
                    return "another replica is now the leader".to_owned();
                }
            }
        };
        tokio::select! {
            biased;
            done = work => done,
            reason = lost => Err(TransportError::Lost(reason)),
        }
    }
}
