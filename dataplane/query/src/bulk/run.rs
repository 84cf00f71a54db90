//! Runs the batches of a bulk update, from wherever earlier runs have left it.
//!
//! After any failure, the run first asks the shards for the latest batch. That settles a commit whose outcome was unknown,
//! and follows another run with the same token.

use crate::bulk::batch_size::BatchSize;
use crate::bulk::candidates::Candidates;
use crate::bulk::job::Job;
use crate::bulk::position::{self, Position};
use crate::bulk::select::NameSelection;
use crate::bulk::token::Token;
use crate::bulk::transaction::Batch;
use crate::coordinator::QueryCoordinator;
use parking_lot::Mutex;
use phoenixmldb_access::Call;
use phoenixmldb_coordinator::backoff::ConflictBackoff;
use phoenixmldb_coordinator::documents::validation::add_warnings;
use phoenixmldb_protocol::error::CoordinatorError;
use phoenixmldb_types::{Code, Retry, Violation};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::time::Instant;

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum BulkState {
    #[default]
    Selecting,
    Changing,
    Complete,
}

/// The counts cover the committed batches of all runs with the same token.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct BulkProgress {
    pub state: BulkState,
    pub batches: u64,
    pub documents_processed: u64,
    pub documents_changed: u64,
    /// Selected documents that wait for their batch.
    pub documents_remaining: u64,
    /// All names up to this one are done. Empty before the first batch.
    pub last_document: String,
    /// The first schema warnings of this run.
    pub warnings: Vec<Violation>,
}

#[derive(Clone, Copy, Debug)]
pub struct BulkLimits {
    /// Most documents in a batch; 0 for the default.
    pub batch_documents: u32,
    /// How long a batch may take, and how long failures are retried.
    pub batch: Duration,
    pub selection: Duration,
}

/// Decides whether a failure is retried, and waits before that.
struct Retries {
    limit: Duration,
    /// Begins with the first failure.
    backoff: Option<ConflictBackoff>,
}

impl Retries {
    const fn new(limit: Duration) -> Self {
        Self { limit, backoff: None }
    }

    /// Returns the error if it is final. A node that shuts down leaves the update to another one.
    async fn wait(&mut self, error: CoordinatorError) -> Result<(), CoordinatorError> {
        let is_transient = error.code().retry() != Retry::Never && error.code() != Code::ShuttingDown;
        let backoff = self.backoff.get_or_insert_with(|| ConflictBackoff::until(Instant::now() + self.limit));
        if is_transient && backoff.pause().await { Ok(()) } else { Err(error) }
    }
}

pub(super) struct Run<'a> {
    pub(super) coordinator: &'a QueryCoordinator,
    pub(super) job: &'a Job,
    pub(super) token: Token,
    pub(super) limits: BulkLimits,
    pub(super) progress: &'a Mutex<BulkProgress>,
    pub(super) sender: &'a mpsc::Sender<Result<BulkProgress, CoordinatorError>>,
}

impl Run<'_> {
    /// Returns the last progress, which it does not send.
    pub(super) async fn complete(&self, mut position: Position) -> Result<BulkProgress, CoordinatorError> {
        if position.is_complete {
            return Ok(self.note(BulkState::Complete, &position, 0));
        }
        self.send(self.note(BulkState::Selecting, &position, 0)).await;
        let mut candidates = self.select(&position).await?;
        let mut size = BatchSize::new(self.limits.batch_documents as usize, self.coordinator.transaction_bytes_max());
        let mut retries = Retries::new(self.limits.batch);
        let mut reported = None;
        while !position.is_complete {
            let next = candidates.after(&position.last_document, size.documents())?;
            if reported.replace(position.batches) != Some(position.batches) {
                self.send(self.note(BulkState::Changing, &position, candidates.count())).await;
                retries = Retries::new(self.limits.batch);
            }
            let coordinator = &self.with_current_rights()?;
            let is_last = next.len() as u64 == candidates.count();
            let batch =
                Batch { coordinator, job: self.job, token: self.token, before: &position, candidates: &next, is_last };
            let error = match batch.commit(self.limits.batch).await {
                Ok(committed) => {
                    size.committed(committed.bytes);
                    add_warnings(&mut self.progress.lock().warnings, committed.warnings);
                    position = committed.position;
                    continue;
                }
                Err(error) => error,
            };
            // If this fails as well, the next attempt is still safe: it has the same write id.
            if let Ok(Some(later)) = self.coordinator.later_position(self.token, &position, self.limits.batch).await {
                position = later;
                continue;
            }
            // A canceled request stays canceled. Its client resumes the update with a new one.
            phoenixmldb_memory::check()?;
            match error.code() {
                Code::TooLarge | Code::QueryLimit | Code::DeadlineExceeded | Code::TxnTimeout => {
                    if !size.halve(next.len()) {
                        return Err(with_document(error, next.first().map(|only| only.name.as_str())));
                    }
                }
                // A smaller batch meets fewer concurrent writes, and needs less memory.
                Code::TxnConflict | Code::Overloaded => {
                    size.halve(next.len());
                    retries.wait(error).await?;
                }
                _ => retries.wait(error).await?,
            }
        }
        Ok(self.note(BulkState::Complete, &position, 0))
    }

    async fn select(&self, position: &Position) -> Result<Candidates, CoordinatorError> {
        let limit = self.limits.selection;
        let selection = NameSelection {
            coordinator: self.coordinator,
            job: self.job,
            after: position.last_document.as_str().max(self.job.start_after.as_str()),
            report: &|count| self.progress.lock().documents_remaining = count,
        };
        let mut retries = Retries::new(self.limits.batch);
        loop {
            match tokio::time::timeout(limit, Box::pin(selection.run(limit))).await {
                Ok(Ok(candidates)) => return Ok(candidates),
                Ok(Err(error)) => retries.wait(error).await?,
                Err(_) => {
                    let message = format!("selecting the documents took longer than {} ms", limit.as_millis());
                    let help = "create an index for the condition, update one folder at a time, or raise \
                                query.defaultTimeout if the node's configuration sets it";
                    return Err(CoordinatorError::Control { code: Code::DeadlineExceeded, message, help: help.into() });
                }
            }
        }
    }

    /// An update can outlast the permissions with which it began.
    fn with_current_rights(&self) -> Result<QueryCoordinator, CoordinatorError> {
        let access = self.coordinator.router().map()?.access.clone();
        let call = self.coordinator.call();
        if access.is_open() {
            return Ok(self.coordinator.clone());
        }
        let caller = Arc::new(call.caller.under(&access));
        Ok(self.coordinator.for_call(&Call { caller, ..call.clone() }))
    }

    fn note(&self, state: BulkState, position: &Position, documents_remaining: u64) -> BulkProgress {
        let progress = BulkProgress {
            state,
            batches: position.batches,
            documents_processed: position.documents_processed,
            documents_changed: position.documents_changed,
            documents_remaining,
            last_document: position.last_document.clone(),
            warnings: self.progress.lock().warnings.clone(),
        };
        self.progress.lock().clone_from(&progress);
        progress
    }

    async fn send(&self, progress: BulkProgress) {
        // Fails if the client has gone, which ends the run.
        drop(self.sender.send(Ok(progress)).await);
    }
}

/// The error of a batch that exceeds a limit with a single document. Its usual advice, to use batches, would not help.
fn with_document(error: CoordinatorError, document: Option<&str>) -> CoordinatorError {
    let Some(document) = document else { return error };
    let help = match error.code() {
        Code::DeadlineExceeded | Code::TxnTimeout => "resume the update with a longer timeout",
        _ => "change or remove that document separately, then resume the update",
    };
    let message = format!("cannot update {document}, even in a batch of its own: {error}");
    CoordinatorError::Control { code: error.code(), message, help: help.to_owned() }
}

impl QueryCoordinator {
    /// The position after the latest batch, if that is beyond `known`.
    pub(super) async fn later_position(
        &self,
        token: Token,
        known: &Position,
        limit: Duration,
    ) -> Result<Option<Position>, CoordinatorError> {
        let deadline = Instant::now() + limit;
        position::latest(known.batches, |batch| self.recall(token.stamp(batch), deadline)).await
    }
}
