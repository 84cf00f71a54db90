//! The calls that prepare and run a bulk update.
//!
//! Preparing changes nothing, and running can be repeated. So a client that keeps the token in between can retry either call
//! after any failure.

use crate::bulk::job::BulkRequest;
use crate::bulk::position::Position;
use crate::bulk::run::{BulkLimits, BulkProgress, Run};
use crate::bulk::token::Token;
use crate::coordinator::QueryCoordinator;
use crate::limits::{BULK_BATCH_DOCUMENTS_DEFAULT, BULK_BATCH_DOCUMENTS_MAX, BULK_PROGRESS_MS, RESULT_PIECES_BUFFERED};
use crate::monitoring::running_queries::Beginning;
use parking_lot::Mutex;
use phoenixmldb_protocol::error::CoordinatorError;
use phoenixmldb_runtime::blocking::catch_panic_async;
use phoenixmldb_shard::limits::BULK_UPDATE_LIFETIME_MS;
use phoenixmldb_types::{ContainerName, boxed};
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::time::Instant;

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct PreparedBulkUpdate {
    pub token: String,
    /// The container that the update will change.
    pub container: ContainerName,
}

/// Repeats the latest progress, so that proxies see traffic during a long selection. It never returns.
async fn repeat(progress: &Mutex<BulkProgress>, sender: &mpsc::Sender<Result<BulkProgress, CoordinatorError>>) {
    loop {
        tokio::time::sleep(Duration::from_millis(BULK_PROGRESS_MS)).await;
        let latest = progress.lock().clone();
        // Fails if the client has not read the earlier messages.
        drop(sender.try_send(Ok(latest)));
    }
}

impl QueryCoordinator {
    /// Checks that a query can run in batches, and returns the token of a new update.
    #[boxed]
    pub async fn prepare_bulk_update(
        &self,
        request: BulkRequest,
        limit: Duration,
    ) -> Result<PreparedBulkUpdate, CoordinatorError> {
        let deadline = Instant::now() + limit;
        let _slot = self.admit(&request.query.text, limit).await?;
        let now_ms = request.query.now_ms;
        let prepared = self.strong_point(None, limit).await?.served.read_ts;
        let job = self.bulk_job(request, prepared, deadline).await?;
        let token = Token::new(prepared, now_ms, job.fingerprint).to_string();
        Ok(PreparedBulkUpdate { token, container: job.container.name })
    }

    /// Starts or resumes a prepared update. The last message is [`BulkState::Complete`](super::run::BulkState::Complete)
    /// or an error. Dropping the receiver stops the update, although a commit in progress still ends.
    #[boxed]
    pub async fn run_bulk_update(
        &self,
        mut request: BulkRequest,
        token: String,
        mut limits: BulkLimits,
    ) -> Result<mpsc::Receiver<Result<BulkProgress, CoordinatorError>>, CoordinatorError> {
        if limits.batch_documents > BULK_BATCH_DOCUMENTS_MAX {
            let rule = format!("{} exceeds the limit of {BULK_BATCH_DOCUMENTS_MAX} documents", limits.batch_documents);
            return Err(CoordinatorError::Field { field: "batch_size", rule });
        }
        if limits.batch_documents == 0 {
            limits.batch_documents = BULK_BATCH_DOCUMENTS_DEFAULT;
        }
        // Otherwise a client that resumes the update would keep coming back to this node.
        if self.transactions().is_closed() {
            return Err(CoordinatorError::ShuttingDown);
        }
        let token = Token::parse(&token)?;
        let deadline = Instant::now() + limits.batch;
        let slot = self.admit(&request.query.text, limits.batch).await?;
        let now = self.strong_point(None, limits.batch).await?.served.read_ts;
        let now_ms = std::mem::replace(&mut request.query.now_ms, token.now_ms);
        let job = self.bulk_job(request, now, deadline).await?;
        token.check_request(job.fingerprint)?;
        token.check_age(now)?;
        token.check_timeline(&self.router().map()?.shards)?;
        let position = self.later_position(token, &Position::default(), limits.batch).await?.unwrap_or_default();
        let running = self.running_queries().begin(&Beginning {
            text: &job.update.request.text,
            peer_address: &job.update.request.peer_address,
            transaction: None,
            now_ms,
            limit: Duration::from_millis(BULK_UPDATE_LIFETIME_MS - now.ms_since(token.prepared)),
        });
        let (sender, receiver) = mpsc::channel(RESULT_PIECES_BUFFERED);
        let coordinator = self.clone();
        tokio::spawn(phoenixmldb_memory::inherit(async move {
            let progress = Mutex::default();
            let run = Run { coordinator: &coordinator, job: &job, token, limits, progress: &progress, sender: &sender };
            let last = tokio::select! {
                biased;
                () = sender.closed() => return,
                () = running.killed() => Err(CoordinatorError::QueryKilled { documents_changed: 0 }),
                ended = catch_panic_async("running a bulk update", Box::pin(run.complete(position))) => ended.flatten(),
                () = repeat(&progress, &sender) => return,
            };
            drop((running, slot));
            // Fails if the client has gone.
            drop(sender.send(last).await);
        }));
        Ok(receiver)
    }
}
