//! Bulk updates: an updating query over any number of documents, in atomic batches.
//!
//! ```no_run
//! # async fn example(client: phoenixmldb_client::Client) -> Result<(), phoenixmldb_client::ClientError> {
//! use phoenixmldb_client::v1::BulkUpdate;
//!
//! let query = "for $o in collection('orders')/order[@year < 2020] return delete node root($o)".to_owned();
//! let update = BulkUpdate { query, ..BulkUpdate::default() };
//! let token = client.prepare_bulk_update(&update).await?.token; // store it to resume after a crash
//! let done = client.run_bulk_update(&update, &token, None, |now| println!("{}", now.documents_changed)).await?;
//! println!("{} documents deleted", done.documents_changed);
//! # Ok(()) }
//! ```

use crate::error::is_transport;
use crate::query::queries;
use crate::retry::Backoff;
use crate::{Client, ClientError};
use phoenixmldb_proto::PublicError;
use phoenixmldb_proto::v1::{
    BulkUpdate, BulkUpdateProgress, BulkUpdateState, PrepareBulkUpdateRequest, PrepareBulkUpdateResponse,
    RunBulkUpdateRequest,
};
use tonic::Streaming;

/// The next message of a run on `node`. The stream must not end before the update is complete.
async fn next(stream: &mut Streaming<BulkUpdateProgress>, node: &str) -> Result<BulkUpdateProgress, ClientError> {
    let cut = |why: &str| ClientError::Unreachable { tried: vec![(node.to_owned(), why.to_owned())] };
    match stream.message().await {
        Ok(Some(progress)) => Ok(progress),
        Ok(None) => Err(cut("the response ended before the update was complete")),
        Err(status) if is_transport(&status) => Err(cut(status.message())),
        Err(status) => {
            Err(ClientError::Refused { error: Box::new(PublicError::from(status)), node: node.to_owned(), attempts: 1 })
        }
    }
}

impl Client {
    /// Checks that a query can run in batches, and returns the token of a new bulk update. Nothing is changed yet.
    ///
    /// Errors: `INVALID_ARGUMENT` if the query cannot run in batches; `QUERY_STATIC`.
    pub async fn prepare_bulk_update(&self, update: &BulkUpdate) -> Result<PrepareBulkUpdateResponse, ClientError> {
        self.run(None, |channel| {
            let request = self.request(PrepareBulkUpdateRequest { update: Some(update.clone()) });
            async move { Ok(queries(channel).prepare_bulk_update(request).await?.into_inner()) }
        })
        .await
    }

    /// Starts or resumes a prepared bulk update, and returns its final progress. If its node fails, the update continues
    /// on another. Each document is changed once, however often this is called with the same token.
    ///
    /// `batch_size` is the largest number of documents in a batch, 1,000 by default. The request timeout applies to each
    /// batch. After an error, or if the future is dropped, the committed batches remain.
    pub async fn run_bulk_update(
        &self,
        update: &BulkUpdate,
        token: &str,
        batch_size: Option<u32>,
        mut report: impl FnMut(&BulkUpdateProgress),
    ) -> Result<BulkUpdateProgress, ClientError> {
        let message = RunBulkUpdateRequest {
            update: Some(update.clone()),
            token: token.to_owned(),
            batch_size: batch_size.unwrap_or(0),
        };
        let mut backoff = Backoff::new(&self.options().retry_policy);
        let mut batches = 0;
        loop {
            let started = self.run_on(|channel| {
                let request = self.request(message.clone());
                async move { Ok(queries(channel).run_bulk_update(request).await?.into_inner()) }
            });
            let (mut stream, node) = started.await?;
            let error = loop {
                let progress = match next(&mut stream, &node).await {
                    Ok(progress) => progress,
                    Err(error) => break error,
                };
                report(&progress);
                if progress.state() == BulkUpdateState::Complete {
                    // The audit log records a call as cancelled unless its stream is read to the end.
                    drop(stream.message().await);
                    return Ok(progress);
                }
                if std::mem::replace(&mut batches, progress.batches) < progress.batches {
                    backoff = Backoff::new(&self.options().retry_policy);
                }
            };
            let Some(wait) = backoff.next_wait().filter(|_| error.is_retryable()) else { return Err(error) };
            tokio::time::sleep(wait.max(error.overload_delay())).await;
        }
    }
}
