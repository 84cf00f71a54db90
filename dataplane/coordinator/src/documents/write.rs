//! Writes one document without a transaction: the write is carried out once, or refused for good.
//!
//! ```text
//!  the shard ─┬─ written, or the precondition fails ─► the answer, stored under the write's session stamp
//!             └─ a transaction holds the document ───► a pause, then another attempt
//!                                                      time is up ─► "given up" is stored as the answer
//! ```
//!
//! Another attempt never applies the change twice: a shard stores no answer for an attempt that met a lock, and of all
//! attempts with one stamp it carries out at most one. A copy of an attempt may be delayed in the network and arrive
//! after its sender has gone on. Therefore a client hears "given up" only after the shard has stored that answer. And
//! after a first attempt no error claims that nothing happened.
//!
//! Documents that a shard key places are written in [`keyed`](crate::documents::keyed), with the same pauses.

use crate::backoff::ConflictBackoff;
use crate::coordinator::Coordinator;
use crate::documents::request::DocumentRef;
use crate::labels::name_taken;
use crate::shards::retry::RequestKind;
use crate::shards::splits::Doubt;
use phoenixmldb_access::Permission;
use phoenixmldb_protocol::error::CoordinatorError;
use phoenixmldb_shard::{Change, Outcome, Precondition, Refusal, SessionStamp, ShardCommand, WriteOp, Written};
use phoenixmldb_types::planted::{self, Bug};
use phoenixmldb_types::{Actor, ContainerId, Timestamp, TxnHandle};
use tokio::time::Instant;

/// A write of one document without a transaction, apart from the change itself.
#[derive(Clone, Copy)]
pub(crate) struct SingleWrite<'a> {
    pub(crate) document: DocumentRef<'a>,
    pub(crate) precondition: Precondition,
    /// Makes the write idempotent.
    pub(crate) stamp: Option<SessionStamp>,
    /// It has the caller.
    pub(crate) coordinator: &'a Coordinator,
    /// To put or to delete.
    pub(crate) needed: Permission,
}

/// Where the final answer of a write is stored: on the shard of a hash, beside what a transaction of this write would
/// lock there.
#[derive(Clone, Copy)]
pub(crate) struct AnswerPlace {
    pub(crate) hash: u64,
    /// The document's container, or the directory of that container.
    pub(crate) container: ContainerId,
}

impl SingleWrite<'_> {
    /// The command that writes the document on its shard.
    pub(crate) fn command(&self, change: Change) -> ShardCommand {
        let name = self.document.name.clone();
        ShardCommand::Write {
            epoch: Default::default(),
            container: self.document.container.id,
            commit_ts: Timestamp::ZERO,
            session: self.stamp,
            ops: vec![WriteOp { name, precondition: self.precondition, change, actor: self.actor() }],
        }
    }

    pub(crate) fn actor(&self) -> Actor {
        self.coordinator.actor(&self.document.container.name, self.needed)
    }

    /// The answer if the name belongs to a document that is hidden from the caller. Only a put that would succeed reveals that.
    fn answer_for_hidden(&self, document: String) -> Result<(Timestamp, Written), CoordinatorError> {
        let container = self.document.container.name.to_string();
        Err(match (self.precondition, self.needed) {
            (Precondition::Version(Timestamp(expected @ 1..)), _) => {
                CoordinatorError::VersionConflict { container, document, actual: 0, expected }
            }
            (Precondition::Present, _) => CoordinatorError::DocumentNotFound { container, document },
            (_, Permission::Delete) => {
                return Ok((Timestamp::ZERO, Written { existed: false, created_ts: Timestamp::ZERO }));
            }
            (Precondition::Any, _) => name_taken(&container, &document),
            _ => CoordinatorError::DocumentExists { container, document },
        })
    }

    /// The client's answer for a shard's final outcome.
    pub(crate) fn answer(&self, outcome: Outcome) -> Result<(Timestamp, Written), CoordinatorError> {
        let (container, document) = self.document.names();
        Err(match outcome {
            Outcome::Written { commit_ts, changes } => match changes.into_iter().next() {
                Some(written) => return Ok((commit_ts, written)),
                // Nodes of older versions gave this outcome to some writes that were refused.
                None => CoordinatorError::OutcomeForgotten,
            },
            Outcome::Refused(Refusal::Label { name, label, exists, .. }) => {
                let denial = self.coordinator.label_denial(&container, &label, exists, self.needed);
                return denial.map_or_else(|| self.answer_for_hidden(name.into()), Err);
            }
            Outcome::Refused(Refusal::Exists(_)) => CoordinatorError::DocumentExists { container, document },
            Outcome::Refused(Refusal::NotFound(_)) => CoordinatorError::DocumentNotFound { container, document },
            Outcome::Refused(Refusal::Version(_, actual)) => {
                let expected = match self.precondition {
                    Precondition::Version(expected) => expected.0,
                    Precondition::Any
                    | Precondition::Absent
                    | Precondition::Present
                    | Precondition::Restored(_)
                    | Precondition::Unwritten(_) => 0,
                };
                CoordinatorError::VersionConflict { container, document, actual: actual.0, expected }
            }
            Outcome::Refused(Refusal::ContainerDropped(container)) => CoordinatorError::ContainerDropped { container },
            Outcome::Refused(Refusal::SchemaChanged(_)) => CoordinatorError::SchemaChanged,
            Outcome::Refused(Refusal::Forgotten) => CoordinatorError::OutcomeForgotten,
            Outcome::Refused(Refusal::Reused | Refusal::Delegated(_)) | Outcome::Committed(_) => {
                CoordinatorError::WriteIdReused
            }
            Outcome::Refused(Refusal::GivenUp { winner, version, at }) => {
                let winner = (winner != Timestamp::ZERO).then_some(TxnHandle(winner));
                CoordinatorError::WriteConflict {
                    container,
                    document,
                    winner,
                    version: version.0,
                    expires: at.is_some(),
                }
            }
            Outcome::Refused(
                Refusal::Locked { .. }
                | Refusal::Moved(_)
                | Refusal::WriteTooOld(_)
                | Refusal::Conflict { .. }
                | Refusal::Ended
                | Refusal::Expired
                | Refusal::Sealed(_)
                | Refusal::Closed
                | Refusal::Role
                | Refusal::Epoch(_),
            )
            | Outcome::Done
            | Outcome::Prepared
            | Outcome::Reply(_)
            | Outcome::Transaction(_) => CoordinatorError::Internal {
                what: "writing",
                reason: "the leader returned a response that does not belong to a write".to_owned(),
            },
        })
    }
}

/// The refusal to store if the write is given up after this outcome. `None`: the outcome is final.
pub(crate) fn conflict_refusal(outcome: &Outcome) -> Option<Refusal> {
    match outcome {
        Outcome::Refused(Refusal::Locked { holder, .. }) => {
            Some(Refusal::GivenUp { winner: holder.start_ts, version: Timestamp::ZERO, at: None })
        }
        Outcome::Refused(Refusal::Moved(_)) => {
            Some(Refusal::GivenUp { winner: Timestamp::ZERO, version: Timestamp::ZERO, at: None })
        }
        Outcome::Refused(
            Refusal::Exists(_)
            | Refusal::NotFound(_)
            | Refusal::Version(..)
            | Refusal::WriteTooOld(_)
            | Refusal::Epoch(_)
            | Refusal::Sealed(_)
            | Refusal::Closed
            | Refusal::Role
            | Refusal::ContainerDropped(_)
            | Refusal::SchemaChanged(_)
            | Refusal::Forgotten
            | Refusal::Reused
            | Refusal::Delegated(_)
            | Refusal::Label { .. }
            | Refusal::Conflict { .. }
            | Refusal::Ended
            | Refusal::Expired
            | Refusal::GivenUp { .. },
        )
        | Outcome::Written { .. }
        | Outcome::Done
        | Outcome::Prepared
        | Outcome::Reply(_)
        | Outcome::Committed(_)
        | Outcome::Transaction(_) => None,
    }
}

impl Coordinator {
    /// Writes a document on the shard that its name decides. Waits while a transaction holds the document.
    ///
    /// Dropping the future stops further attempts. An attempt that has been sent may still be carried out.
    /// Error: [`CoordinatorError::WriteConflict`] if the conflicts last until time is up.
    pub(crate) async fn write_document(
        &self,
        write: SingleWrite<'_>,
        change: Change,
        deadline: Instant,
    ) -> Result<(Timestamp, Written), CoordinatorError> {
        write.answer(self.carry_out(write, &mut write.command(change), deadline).await?)
    }

    /// Carries out a command on the shard that the document's name decides, and returns its final outcome. The command may write
    /// other documents of that shard as well. Error: [`CoordinatorError::ShardSplit`] if a split has separated them.
    pub(crate) async fn carry_out(
        &self,
        write: SingleWrite<'_>,
        command: &mut ShardCommand,
        deadline: Instant,
    ) -> Result<Outcome, CoordinatorError> {
        let document = write.document;
        let place = AnswerPlace { hash: document.name_hash(), container: document.container.id };
        let mut backoff = ConflictBackoff::new(deadline);
        loop {
            let attempt = self.attempt_write(write, command, place.hash, deadline).await;
            let outcome = attempt.map_err(|error| self.attempt_error(&backoff, write, place.hash, error))?;
            let Some(conflict) = conflict_refusal(&outcome) else { return Ok(outcome) };
            if !backoff.pause().await {
                return self.store_answer(write, place, Outcome::Refused(conflict), deadline).await;
            }
        }
    }

    /// One attempt to write a document on the shard of `hash`, in one log entry. Returns the shard's outcome of this
    /// attempt.
    pub(crate) async fn attempt_write(
        &self,
        write: SingleWrite<'_>,
        command: &mut ShardCommand,
        hash: u64,
        deadline: Instant,
    ) -> Result<Outcome, CoordinatorError> {
        let kind = if write.stamp.is_some() { RequestKind::IdempotentWrite } else { RequestKind::PlainWrite };
        let mut doubt = Doubt::default();
        loop {
            let shard = self.router().locate_hash(hash)?;
            if let Some(uploaded_to) = self.upload_shard().filter(|uploaded_to| *uploaded_to != shard.id) {
                return Err(doubt.qualify(CoordinatorError::ShardSplit { shard: uploaded_to, is_in_doubt: false }));
            }
            if let ShardCommand::Write { epoch, ops, .. } = command {
                *epoch = shard.epoch;
                // Shards do not check hashes.
                let is_here =
                    |op: &WriteOp| shard.range.contains(DocumentRef { name: &op.name, ..write.document }.name_hash());
                if ops.len() > 1 && !ops.iter().all(is_here) && !planted::on(Bug::BatchFollowsFirstDocument) {
                    return Err(doubt.qualify(CoordinatorError::ShardSplit { shard: shard.id, is_in_doubt: false }));
                }
            }
            let (transport, command) = (self.transport(), &*command);
            self.check_generation(command)?;
            let asked = self.ask_leader(shard.id, deadline, kind, |node, left| async move {
                transport.write(&node, shard.id, command, left).await
            });
            match asked.await {
                Ok(Outcome::Refused(Refusal::Epoch(epoch))) => {
                    let left = deadline.saturating_duration_since(Instant::now());
                    if !self.router().wait_epoch(epoch, left).await {
                        return Err(doubt.qualify(CoordinatorError::WrongEpoch { shard: shard.id, epoch }));
                    }
                }
                Err(CoordinatorError::ShardSplit { shard, is_in_doubt }) => doubt.record(shard, is_in_doubt),
                answer => return answer.map_err(|error| doubt.qualify(error)),
            }
        }
    }

    /// The client's error for a failed attempt. After an earlier attempt, of which a copy may still be on its way, the
    /// error must not claim that nothing happened.
    pub(crate) fn attempt_error(
        &self,
        backoff: &ConflictBackoff,
        write: SingleWrite<'_>,
        hash: u64,
        error: CoordinatorError,
    ) -> CoordinatorError {
        // Without a stamp no copies are sent, so each attempt has ended before the next one begins.
        if !backoff.has_paused() || write.stamp.is_none() { error } else { self.may_still_happen(hash, error) }
    }

    /// Turns an error into one that says that the write may still be carried out.
    fn may_still_happen(&self, hash: u64, error: CoordinatorError) -> CoordinatorError {
        // A container that is gone accepts no late attempt either.
        if matches!(error, CoordinatorError::ContainerDropped { .. } | CoordinatorError::ContainerNotFound { .. }) {
            return error;
        }
        let tried = match error {
            CoordinatorError::ShardSplit { shard, .. } => {
                return CoordinatorError::ShardSplit { shard, is_in_doubt: true };
            }
            CoordinatorError::ShardUnavailable { tried, .. } | CoordinatorError::WriteInDoubt { tried, .. } => tried,
            error => error.to_string(),
        };
        match self.router().locate_hash(hash) {
            Ok(shard) => CoordinatorError::WriteInDoubt { shard: shard.id, tried },
            Err(error) => error,
        }
    }

    /// Stores the final answer of a write that has not been carried out. After that no delayed attempt can be carried
    /// out any more. If an attempt already has an answer, that answer is returned instead.
    ///
    /// Error: [`CoordinatorError::ShardUnavailable`]; the write may still be carried out then.
    pub(crate) async fn store_answer(
        &self,
        write: SingleWrite<'_>,
        place: AnswerPlace,
        mut outcome: Outcome,
        deadline: Instant,
    ) -> Result<Outcome, CoordinatorError> {
        // Without a stamp no copies are sent, and the last attempt has ended.
        let Some(session) = write.stamp else { return Ok(outcome) };
        if let Outcome::Refused(Refusal::GivenUp { at, .. }) = &mut outcome {
            *at = self.idempotency_key().map(|_| Timestamp::ZERO);
        }
        let open = |error| self.may_still_happen(place.hash, error);
        let (container, name, at) = (place.container, write.document.name.clone(), Timestamp::ZERO);
        let command = ShardCommand::GiveUp { container, name, at, session, outcome };
        loop {
            let answer = self.send_to_hash(place.hash, &command, deadline).await.map_err(open)?;
            let Outcome::Refused(Refusal::Locked { holder, .. }) = answer else { return Ok(answer) };
            // An attempt has prepared its transaction here. The outcome of that transaction is the answer.
            match self.finish_transaction(self.router().locate_hash(place.hash)?.id, holder, deadline).await {
                // A shard is sealed only when its transactions have finished.
                Ok(()) | Err(CoordinatorError::ShardSplit { .. }) => {}
                Err(error) => return Err(open(error)),
            }
        }
    }
}
