//! Drives a commit to its end, in a task of its own, so that a client that goes away does not stop the commit.
//!
//! A commit that writes to one shard takes one entry of the shard's log; `validation.rs` checks its reads. A commit on several shards performs the actions of
//! [`CommitProtocol`], independent actions at the same time. If the answer to the decision is lost, the driver asks the
//! transaction's record to abort: whatever the record says then is the outcome. The outcome is unknown only if the
//! record cannot be asked either.
//!
//! A shard is sealed for a split only while it has no unfinished transaction, so a commit that meets a sealed shard has
//! left nothing there. It is planned again with the children and the same start timestamp. Shards that have prepared stay
//! prepared, and learn of a new anchor from the repeated prepare.

use crate::change::permission_for;
use crate::change::{DocumentKey, ShardChange};
use crate::coordinator::Coordinator;
use crate::crash_point::reach;
use crate::labels::name_taken;
use crate::transactions::plan::{Chain, Footprint, ShardPlan};
use crate::transactions::steps::unexpected_outcome;
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use parking_lot::Mutex;
use phoenixmldb_access::Permission;
use phoenixmldb_protocol::error::CoordinatorError;
use phoenixmldb_shard::limits::{COMMIT_PHASE_MS, OUTCOME_LIFETIME_MS};
use phoenixmldb_shard::txn::reservation::{Claim, ReservationCommand};
use phoenixmldb_shard::txn::{Action, CommitProtocol, Event, Intent, TxnCommand, TxnStatus, Verdict};
use phoenixmldb_shard::txn::{ReadSet, Receipt};
use phoenixmldb_shard::{Change, Committed, Outcome, Refusal, SessionStamp, ShardCommand};
use phoenixmldb_store::EncodedDocument;
use phoenixmldb_types::limits::LEADER_WAIT_MS;
use phoenixmldb_types::planted::{self, Bug};
use phoenixmldb_types::{Epoch, ShardId, Timestamp, TxnHandle, TxnId};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// A commit with everything it needs.
#[derive(Clone)]
pub(crate) struct CommitDriver {
    pub(crate) coordinator: Coordinator,
    pub(crate) txn: TxnId,
    pub(crate) footprint: Arc<Footprint>,
    pub(crate) plan: ShardPlan,
    /// How long the commit may take.
    pub(crate) phase_ms: u64,
    /// From this time on others may abort the commit.
    pub(crate) expires: Timestamp,
    pub(crate) deadline: Instant,
    /// For a single write: its session stamp. The anchor stores the answer.
    pub(crate) stamp: Option<SessionStamp>,
    /// For a transaction with a write id: the stamp under which the anchor records the decision.
    pub(crate) commit_stamp: Option<SessionStamp>,
    /// What the anchor stores with that decision.
    pub(crate) result: Vec<u8>,
    pub(crate) findings: Arc<Findings>,
    pub(crate) claim: Option<Claim>,
    /// Replaces the validation of `plan.reads`.
    pub(crate) chain: Option<Chain>,
}

/// What the driver learns besides the outcome of the commit.
#[derive(Default)]
pub(crate) struct Findings {
    /// The stored answer to an earlier attempt of the same single write.
    pub(crate) earlier_answer: Mutex<Option<Outcome>>,
    /// Why a shard could not be asked to prepare.
    pub(crate) failure: Mutex<Option<CoordinatorError>>,
    /// The timestamp of the last successful validation, from which the next one continues.
    pub(crate) validated_until: Mutex<Timestamp>,
    /// The number of documents that the last replay has written.
    pub(crate) replayed_documents: Mutex<Option<u64>>,
}

/// A shard of the plan has been split before the decision.
struct Outdated;

fn expired(txn: TxnHandle, phase_ms: u64) -> CoordinatorError {
    let reason = format!("the commit took longer than {phase_ms} ms");
    CoordinatorError::TransactionAborted { txn, reason }
}

/// The error of a commit that repeats an earlier attempt. The client gets [`Findings::earlier_answer`] instead.
fn repeated_attempt(txn: TxnHandle) -> CoordinatorError {
    CoordinatorError::TransactionAborted { txn, reason: "an earlier attempt has already completed".to_owned() }
}

impl CommitDriver {
    /// Drives the commit to its end. Calls `answer` as soon as the outcome is known, before the locks are removed.
    pub(crate) async fn run(mut self, answer: impl FnOnce(Result<Timestamp, CoordinatorError>) + Send) {
        let mut answer = Some(answer);
        // Once an anchor has prepared, it cannot commit last.
        let is_anchor_last = self.lets_anchor_commit_last();
        let mut has_prepared = false;
        while let Err(Outdated) = self.run_plan(is_anchor_last, &mut has_prepared, &mut answer).await {
            match self.coordinator.plan(&self.footprint, self.deadline).await {
                Ok(plan) => (self.txn.anchor, self.plan) = (plan.anchor, plan),
                // Recovery removes the locks of the shards that have prepared.
                Err(error) => {
                    let aborted = self.result(Verdict::Unreachable(error.to_string()));
                    return answer.into_iter().for_each(|answer| answer(aborted.clone()));
                }
            }
        }
    }

    async fn run_plan(
        &self,
        is_anchor_last: bool,
        has_prepared: &mut bool,
        answer: &mut Option<impl FnOnce(Result<Timestamp, CoordinatorError>)>,
    ) -> Result<(), Outdated> {
        let writers: BTreeSet<ShardId> = self.plan.changes.keys().copied().collect();
        let is_anchor = |shard: &ShardId| *shard == self.txn.anchor;
        let is_alone = writers.iter().chain(self.plan.reads.keys()).all(is_anchor);
        // Only a leader can validate selections, so they cannot be a part of the log entry.
        let has_selections = !self.plan.reads.is_empty() && !self.footprint.reads.selections.is_empty();
        let in_one_entry = if let Some(chain) = &self.chain {
            match writers.iter().all(is_anchor) {
                true => Some(self.settle_only_step(self.chained_step(chain, &[chain.shard]).await).await),
                false => None,
            }
        } else if is_alone && !has_selections && (self.commit_stamp.is_none() || is_anchor_last) {
            Some(self.commit_on_one_shard().await)
        } else if !*has_prepared && self.may_hold() {
            Box::pin(self.commit_held()).await
        } else {
            None
        };
        if let Some(result) = in_one_entry {
            if matches!(result, Err(CoordinatorError::ShardSplit { .. })) {
                return Err(Outdated);
            }
            if let Some(answer) = answer.take() {
                answer(result);
            }
            return Ok(());
        }
        *has_prepared = true;
        // One action stands for the validation on all shards, because those of one node share a request.
        let readers = (!self.plan.reads.is_empty()).then_some(self.txn.anchor).into_iter().collect();
        let mut protocol = match is_anchor_last {
            true => CommitProtocol::anchor_last(self.txn, writers),
            false => CommitProtocol::new(self.txn, writers, readers),
        };
        let participants = protocol.participants();
        let mut running = FuturesUnordered::new();
        let mut actions = protocol.on(Event::Begin);
        loop {
            for action in std::mem::take(&mut actions) {
                match action {
                    Action::Answer(verdict) => {
                        reach("before", "answer").await;
                        // The cleanup waits for the same shard, which must not keep other large commits waiting.
                        if matches!(verdict, Verdict::Unreachable(_) | Verdict::Expired | Verdict::Unknown) {
                            self.footprint.admitted.lock().take();
                        }
                        if let Some(answer) = answer.take() {
                            answer(self.result(verdict));
                        }
                    }
                    action @ (Action::Prepare(_)
                    | Action::TakeTimestamp
                    | Action::Refresh(..)
                    | Action::Decide(_)
                    | Action::CommitLast
                    | Action::Abort
                    | Action::Resolve(..)) => running.push(self.perform(action, &participants)),
                }
            }
            match running.next().await {
                Some(Ok(Some(event))) => actions = protocol.on(event),
                Some(Err(Outdated)) if answer.is_some() => return Err(Outdated),
                Some(Ok(None) | Err(Outdated)) => {}
                None => return Ok(()),
            }
        }
    }

    /// Reads are validated at the commit timestamp before the decision, and the retries of a single write rely on the anchor's
    /// locks, so both need the anchor to prepare. So does an anchor without a quorum: a failed prepare lets the other
    /// shards roll back at once, whereas a failed `CommitLast` leaves their locks until the anchor returns.
    pub(super) fn lets_anchor_commit_last(&self) -> bool {
        self.chain.is_some()
            || self.plan.reads.is_empty()
                && self.stamp.is_none()
                && !self.coordinator.router().has_lost_quorum(self.txn.anchor)
    }

    pub(super) fn last_step(&self, epoch: Epoch, participants: &[ShardId]) -> TxnCommand {
        TxnCommand::CommitLast {
            txn: self.txn,
            epoch,
            commit_ts: Timestamp::ZERO,
            deadline: self.expires,
            participants: participants.to_vec(),
            intents: self.intents(self.txn.anchor),
            bases: self.chain.as_ref().map(|chain| chain.bases.clone()).unwrap_or_default(),
            receipt: self.receipt(Timestamp::ZERO).map(Box::new),
        }
    }

    async fn commit_last(&self, participants: &[ShardId]) -> Result<Event, Outdated> {
        let step = |epoch| self.last_step(epoch, participants);
        let answer = match &self.chain {
            Some(chain) => Box::pin(self.chained_step(chain, participants)).await,
            None => self.step_in_epoch(self.txn.anchor, step, self.deadline).await,
        };
        let verdict = match answer {
            Ok(Outcome::Transaction(status @ TxnStatus::Committed { .. })) => return Ok(Event::Decided(status)),
            Ok(Outcome::Refused(refusal)) => Verdict::Refused(refusal),
            Ok(outcome) => Verdict::Unreachable(unexpected_outcome(&outcome).to_string()),
            Err(CoordinatorError::ShardSplit { .. }) => {
                return match self.abort_unless_committed("the anchor was split").await {
                    Ok(status @ TxnStatus::Committed { .. }) => Ok(Event::Decided(status)),
                    Ok(TxnStatus::Aborted | TxnStatus::Pending { .. } | TxnStatus::Absent) => Err(Outdated),
                    Err(_) => Ok(Event::DecisionLost),
                };
            }
            Err(error) => {
                let reason = error.to_string();
                // A single write reports this once its transaction is known to be aborted.
                if matches!(error, CoordinatorError::ReadOnly { .. }) {
                    self.findings.failure.lock().get_or_insert(error);
                }
                Verdict::Unreachable(reason)
            }
        };
        // Another copy of the step may have committed before, or may still commit.
        Ok(match self.abort_unless_committed("the anchor did not confirm the commit").await {
            Ok(status @ TxnStatus::Committed { .. }) => Event::Decided(status),
            Ok(TxnStatus::Aborted | TxnStatus::Pending { .. } | TxnStatus::Absent) => Event::Failed(verdict),
            Err(_) => Event::DecisionLost,
        })
    }

    /// The client's answer for the protocol's verdict.
    fn result(&self, verdict: Verdict) -> Result<Timestamp, CoordinatorError> {
        let txn = self.txn.handle();
        match verdict {
            Verdict::Committed(commit_ts) => Ok(commit_ts),
            Verdict::Refused(refusal) => Err(self.refusal_error(refusal)),
            Verdict::Expired => Err(expired(txn, self.phase_ms)),
            Verdict::Unreachable(reason) => Err(CoordinatorError::TransactionAborted { txn, reason }),
            Verdict::Unknown => Err(CoordinatorError::TransactionUnknown {
                txn,
                reason: format!("shard {} did not respond", self.txn.anchor),
            }),
        }
    }

    /// The client's error for a shard's refusal.
    pub(super) fn refusal_error(&self, refusal: Refusal) -> CoordinatorError {
        let txn = self.txn.handle();
        match refusal {
            Refusal::Locked { .. } | Refusal::Conflict { .. } => {
                self.coordinator.conflict_of(&refusal).expect("these refusals are conflicts")
            }
            Refusal::ContainerDropped(container) => CoordinatorError::ContainerDropped { container },
            Refusal::SchemaChanged(_) => CoordinatorError::SchemaChanged,
            Refusal::Label { container, name, label, exists } => {
                let write = self.plan.writes.get(&DocumentKey { container, name: name.clone() });
                let needed = write.map_or(Permission::Put, |write| permission_for(&write.change));
                let container = self.coordinator.container_name(container);
                let denial = self.coordinator.label_denial(&container, &label, exists, needed);
                denial.unwrap_or_else(|| name_taken(&container, name.as_str()))
            }
            Refusal::Ended => CoordinatorError::TransactionAborted {
                txn,
                reason: "a concurrent request for its outcome aborted it".to_owned(),
            },
            Refusal::Expired => expired(txn, self.phase_ms),
            refusal @ (Refusal::Exists(_)
            | Refusal::NotFound(_)
            | Refusal::Version(..)
            | Refusal::WriteTooOld(_)
            | Refusal::Epoch(_)
            | Refusal::Forgotten
            | Refusal::Reused
            | Refusal::Delegated(_)
            | Refusal::Moved(_)
            | Refusal::Sealed(_)
            | Refusal::Closed
            | Refusal::Role
            | Refusal::GivenUp { .. }) => unexpected_outcome(&Outcome::Refused(refusal)),
        }
    }

    /// The changes of one shard, as its log has them.
    fn intents(&self, shard: ShardId) -> Vec<Intent> {
        let changes = self.plan.changes.get(&shard).into_iter().flatten();
        let written = |key: &DocumentKey| self.plan.writes[key].change.clone();
        let intent = |change: &ShardChange| {
            let (container, key, change) = match change {
                ShardChange::Document(key) => (key.container, key, written(key)),
                ShardChange::MoveIn(key, created_ts) => {
                    let mut change = written(key);
                    if let Change::Put(EncodedDocument { placement: Some(placement), .. }) = &mut change {
                        placement.created_ts = *created_ts;
                    }
                    (key.container, key, change)
                }
                ShardChange::MoveOut(key) if self.plan.writes[key].change == Change::Expire => {
                    (key.container, key, Change::Expire)
                }
                ShardChange::MoveOut(key) => (key.container, key, Change::Delete),
                ShardChange::DirectoryEntry(key, None) => (key.container.directory(), key, Change::Delete),
                ShardChange::DirectoryEntry(key, Some(placement)) => {
                    (key.container.directory(), key, Change::Put(EncodedDocument::directory_entry(*placement)))
                }
                ShardChange::ValueEntry(position) => {
                    let entry = &self.footprint.value_entries[*position];
                    (entry.key.container, &entry.key, entry.change.clone())
                }
            };
            // The entries of directories have no labels or authors.
            let write = self.plan.writes.get(key).filter(|_| container == container.base());
            Intent {
                container,
                name: key.name.clone(),
                change,
                actor: write.map(|it| it.actor.clone()).unwrap_or_default(),
            }
        };
        changes.map(intent).collect()
    }

    /// The session stamp, if this shard stores the answer.
    fn stamp_on(&self, shard: ShardId) -> Option<SessionStamp> {
        self.stamp.filter(|_| shard == self.txn.anchor)
    }

    /// Whether a shard's outcome is the stored answer to an earlier attempt. Remembers that answer.
    fn is_earlier_answer(&self, outcome: &Outcome) -> bool {
        let is_answer = matches!(
            outcome,
            Outcome::Written { .. }
                | Outcome::Committed(_)
                | Outcome::Refused(
                    Refusal::Exists(_)
                        | Refusal::NotFound(_)
                        | Refusal::Version(..)
                        | Refusal::Forgotten
                        | Refusal::Reused
                        | Refusal::Delegated(_)
                        | Refusal::GivenUp { .. }
                )
        );
        if is_answer {
            *self.findings.earlier_answer.lock() = Some(outcome.clone());
        }
        is_answer
    }

    pub(super) fn epoch(&self, shard: ShardId) -> Epoch {
        let map = self.coordinator.router().map().ok();
        map.and_then(|map| map.shards.shard(shard).map(|shard| shard.epoch)).unwrap_or_default()
    }

    /// Has a shard carry out a step that depends on the shard map. If the shard has a newer map, waits for that map and
    /// asks again.
    pub(super) async fn step_in_epoch(
        &self,
        shard: ShardId,
        step: impl Fn(Epoch) -> TxnCommand,
        deadline: Instant,
    ) -> Result<Outcome, CoordinatorError> {
        loop {
            let step = step(self.epoch(shard));
            let command = match self.claim {
                Some(claim) => ShardCommand::Reservation(ReservationCommand::Step(claim, step)),
                None => ShardCommand::Transaction(step),
            };
            let outcome = self.coordinator.send_idempotent(shard, &command, deadline).await?;
            let Outcome::Refused(Refusal::Epoch(epoch)) = outcome else { return Ok(outcome) };
            let left = deadline.saturating_duration_since(Instant::now());
            if !self.coordinator.router().wait_epoch(epoch, left).await {
                return Err(CoordinatorError::WrongEpoch { shard, epoch });
            }
        }
    }

    /// Decides a commit whose answer was lost: aborts it, unless it has happened. Error: the record cannot be asked, or
    /// has been forgotten; `doubt` says why the outcome was unknown before.
    async fn abort_unless_committed(&self, doubt: &str) -> Result<TxnStatus, String> {
        let deadline = self.deadline.max(Instant::now() + Duration::from_millis(LEADER_WAIT_MS));
        let abort = TxnCommand::Abort { txn: self.txn, now: Timestamp::MAX };
        let asked = match self.coordinator.status_step(self.txn.anchor, abort, deadline).await {
            // No late copy of a step can commit on a sealed anchor, so nothing has to be aborted.
            Err(CoordinatorError::ShardSplit { .. }) => self.coordinator.inherited_status(self.txn, deadline).await,
            asked => asked,
        };
        let status = asked.map_err(|error| format!("{doubt}; {error}"))?;
        if status == TxnStatus::Aborted {
            // Shards also say "aborted" about transactions that they have forgotten. That happens here only if the time
            // of the oracle has jumped far ahead.
            let left = deadline.saturating_duration_since(Instant::now());
            let now = self.coordinator.transport().timestamp(left).await;
            let now = now.map_err(|reason| format!("{doubt}; no timestamp: {reason}"))?;
            if now.ms_since(self.txn.start_ts) > OUTCOME_LIFETIME_MS {
                return Err(format!("{doubt}; the clock has jumped since the transaction began"));
            }
        }
        Ok(status)
    }

    /// The step that commits on the anchor alone. The log entry validates `reads`, which a commit with a write id cannot have.
    pub(super) fn only_step(&self, epoch: Epoch, reads: ReadSet) -> TxnCommand {
        let shard = self.txn.anchor;
        match self.commit_stamp {
            Some(_) => self.last_step(epoch, &[shard]),
            None => TxnCommand::CommitOnePhase {
                txn: self.txn,
                epoch,
                commit_ts: Timestamp::ZERO,
                deadline: self.expires,
                intents: self.intents(shard),
                reads,
                stamp: self.stamp_on(shard),
            },
        }
    }

    async fn commit_on_one_shard(&self) -> Result<Timestamp, CoordinatorError> {
        let shard = self.txn.anchor;
        let step = |epoch| self.only_step(epoch, self.plan.reads.get(&shard).cloned().unwrap_or_default());
        self.settle_only_step(self.step_in_epoch(shard, step, self.deadline).await).await
    }

    /// The result of the commit, given the answer to [`Self::only_step`].
    pub(super) async fn settle_only_step(
        &self,
        answer: Result<Outcome, CoordinatorError>,
    ) -> Result<Timestamp, CoordinatorError> {
        let (txn, shard) = (self.txn, self.txn.anchor);
        // Some answers leave it open whether the transaction has committed. `error` is the result if it has not,
        // `doubt` says what is unclear.
        let (error, doubt) = match answer {
            Ok(outcome) if self.is_earlier_answer(&outcome) => return Err(repeated_attempt(txn.handle())),
            Ok(Outcome::Transaction(TxnStatus::Committed { commit_ts })) => return Ok(commit_ts),
            // Another copy of this step may have committed before, or may still commit.
            Ok(Outcome::Refused(refusal @ (Refusal::Locked { .. } | Refusal::Expired | Refusal::Ended))) => {
                let doubt = format!("shard {shard} rejected a commit request that may have been a retry");
                (self.refusal_error(refusal), doubt)
            }
            Ok(Outcome::Refused(refusal)) => return Err(self.refusal_error(refusal)),
            Ok(
                outcome @ (Outcome::Written { .. }
                | Outcome::Done
                | Outcome::Prepared
                | Outcome::Committed(_)
                | Outcome::Reply(_)
                | Outcome::Transaction(_)),
            ) => {
                return Err(unexpected_outcome(&outcome));
            }
            Err(split @ CoordinatorError::ShardSplit { .. }) => (split, format!("shard {shard} was split")),
            Err(error) => {
                // Only once: the simulation would not see a second retry among the effects of the first.
                if planted::on(Bug::BlindRetry)
                    && self.findings.failure.lock().is_none()
                    && let limit = Duration::from_millis(COMMIT_PHASE_MS)
                    && let Ok(start_ts) = self.coordinator.transport().timestamp(limit).await
                {
                    let (txn, expires) = (TxnId { anchor: shard, start_ts }, start_ts.plus_ms(COMMIT_PHASE_MS));
                    *self.findings.failure.lock() = Some(error);
                    let again = Self { txn, expires, deadline: Instant::now() + limit, ..self.clone() };
                    return Box::pin(again.commit_on_one_shard()).await;
                }
                let reason = error.to_string();
                // A single write reports this once its transaction is known to be aborted.
                if matches!(error, CoordinatorError::ReadOnly { .. }) {
                    self.findings.failure.lock().get_or_insert(error);
                }
                (CoordinatorError::TransactionAborted { txn: txn.handle(), reason: reason.clone() }, reason)
            }
        };
        match self.abort_unless_committed(&doubt).await {
            Ok(TxnStatus::Committed { commit_ts }) => Ok(commit_ts),
            Ok(TxnStatus::Aborted | TxnStatus::Pending { .. } | TxnStatus::Absent) => Err(error),
            Err(reason) => Err(CoordinatorError::TransactionUnknown { txn: txn.handle(), reason }),
        }
    }

    /// Performs one action, between its two crash points. Returns the event for the protocol, if there is one.
    async fn perform(&self, action: Action, participants: &[ShardId]) -> Result<Option<Event>, Outdated> {
        let crash_point = self.crash_point(&action);
        reach("before", crash_point).await;
        let event = self.event_of(action, participants).await;
        reach("after", crash_point).await;
        event
    }

    fn crash_point(&self, action: &Action) -> &'static str {
        let at_anchor = |shard: &ShardId| *shard == self.txn.anchor;
        match action {
            Action::Prepare(shard) if at_anchor(shard) => "prepare-anchor",
            Action::Prepare(_) => "prepare-other",
            Action::TakeTimestamp => "timestamp",
            Action::Refresh(..) => "refresh",
            Action::Decide(_) => "decide",
            Action::CommitLast => "commit",
            Action::Abort => "abort",
            Action::Answer(_) => "answer",
            Action::Resolve(shard, _) if at_anchor(shard) => "resolve-anchor",
            Action::Resolve(..) => "resolve-other",
        }
    }

    async fn event_of(&self, action: Action, participants: &[ShardId]) -> Result<Option<Event>, Outdated> {
        let txn = self.txn;
        Ok(match action {
            Action::Prepare(shard) => Some(self.prepare(shard, participants).await?),
            Action::CommitLast => Some(self.commit_last(participants).await?),
            Action::TakeTimestamp => {
                let left = self.deadline.saturating_duration_since(Instant::now());
                Some(match self.coordinator.transport().timestamp(left).await {
                    Ok(commit_ts) => Event::Timestamp(commit_ts),
                    Err(reason) => Event::Unreachable(reason),
                })
            }
            Action::Refresh(shard, commit_ts) => Some(match self.validate(commit_ts, false).await {
                Ok(None) => Event::Refreshed(shard),
                Ok(Some(refusal)) => Event::Refused(shard, refusal),
                Err(CoordinatorError::ShardSplit { .. }) => return Err(Outdated),
                Err(error) => Event::Unreachable(error.to_string()),
            }),
            Action::Decide(commit_ts) => {
                let decide = self.decision(commit_ts);
                let status = match self.coordinator.status_step(txn.anchor, decide, self.deadline).await {
                    Ok(TxnStatus::Aborted) => {
                        self.abort_unless_committed("the transaction record shows that it was aborted").await
                    }
                    Ok(status @ (TxnStatus::Committed { .. } | TxnStatus::Pending { .. } | TxnStatus::Absent)) => {
                        Ok(status)
                    }
                    Err(error) => self.abort_unless_committed(&error.to_string()).await,
                };
                Some(status.map_or(Event::DecisionLost, Event::Decided))
            }
            Action::Abort => {
                let abort = TxnCommand::Abort { txn, now: Timestamp::MAX };
                let aborted = self.coordinator.status_step(txn.anchor, abort, self.cleanup_deadline()).await;
                if let Err(error) = aborted {
                    tracing::debug!(%txn, %error, "abort failed; the transaction record will expire automatically");
                }
                None
            }
            Action::Resolve(shard, _) if shard != txn.anchor && planted::on(Bug::ForgetLocks) => {
                Some(Event::Resolved(shard))
            }
            Action::Resolve(shard, commit_ts) => {
                let resolve = TxnCommand::Resolve { txn, commit_ts, last: shard == txn.anchor };
                match self.coordinator.status_step(shard, resolve, self.cleanup_deadline()).await {
                    // A shard that has been split had no locks.
                    Ok(_) | Err(CoordinatorError::ShardSplit { .. }) => Some(Event::Resolved(shard)),
                    Err(error) => {
                        tracing::debug!(%txn, %shard, %error, "failed to release locks; deferring to recovery");
                        None
                    }
                }
            }
            Action::Answer(_) => None,
        })
    }

    fn receipt(&self, commit_ts: Timestamp) -> Option<Receipt> {
        let stamp = self.commit_stamp?;
        let shards = self.plan.changes.keys().copied().collect();
        Some(Receipt {
            stamp,
            commit: Committed {
                commit_ts,
                documents: self.plan.writes.len() as u64,
                shards,
                result: self.result.clone(),
            },
        })
    }

    fn decision(&self, commit_ts: Timestamp) -> TxnCommand {
        match self.receipt(commit_ts) {
            Some(Receipt { stamp, commit }) => TxnCommand::DecideOnce { txn: self.txn, commit, stamp },
            None => TxnCommand::Decide { txn: self.txn, commit_ts },
        }
    }

    /// How long the work after the decision is tried. After that it is left to recovery.
    fn cleanup_deadline(&self) -> Instant {
        self.deadline.max(Instant::now() + Duration::from_millis(self.phase_ms))
    }

    async fn prepare(&self, shard: ShardId, participants: &[ShardId]) -> Result<Event, Outdated> {
        let intents = self.intents(shard);
        let step = |epoch| TxnCommand::Prepare {
            txn: self.txn,
            epoch,
            deadline: self.expires,
            participants: participants.to_vec(),
            intents: intents.clone(),
            stamp: self.stamp_on(shard),
        };
        Ok(match self.step_in_epoch(shard, step, self.deadline).await {
            // A chained commit is not planned again, because its bases belong to one plan.
            Err(CoordinatorError::ShardSplit { .. }) if self.chain.is_none() => return Err(Outdated),
            // An earlier attempt has been answered, so this transaction must not happen. Any refusal does that.
            Ok(outcome) if self.is_earlier_answer(&outcome) => Event::Refused(shard, Refusal::Ended),
            Ok(Outcome::Prepared) => Event::Prepared(shard),
            Ok(Outcome::Refused(refusal)) => Event::Refused(shard, refusal),
            Ok(
                outcome @ (Outcome::Written { .. }
                | Outcome::Done
                | Outcome::Committed(_)
                | Outcome::Reply(_)
                | Outcome::Transaction(_)),
            ) => Event::Unreachable(unexpected_outcome(&outcome).to_string()),
            Err(error) => {
                let reason = error.to_string();
                self.findings.failure.lock().get_or_insert(error);
                Event::Unreachable(reason)
            }
        })
    }
}
