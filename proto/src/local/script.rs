//! A whole transaction as one request, which the node retries until it commits.

use super::{Admission, Pending};
use crate::problem::Problem;
use crate::v1::{
    CommitTransactionResponse, ExecuteResponse, Isolation, Metadata, QuerySummary, SchemaViolation,
    TransactionDeleteRequest, TransactionExecuteRequest, TransactionGetResponse, TransactionPutRequest,
    TransactionSetMetadataRequest, WriteId,
};
use phoenixmldb_types::limits::REQUEST_DEADLINE_MS_DEFAULT;
use prost::bytes::Bytes;
use std::sync::Arc;
use std::time::Duration;
use tonic::{Extensions, Status};

/// On whose behalf a script runs. Each of its calls is admitted and audited like that of a gRPC client.
pub trait Caller: Send + Sync {
    /// Admits a call of the method with this gRPC path, and adds what it needs to the extensions of its request.
    fn admit<'a>(
        &'a self,
        path: &'static str,
        extensions: &'a mut Extensions,
    ) -> Pending<'a, Result<Arc<dyn Admission>, Status>>;

    /// Adds what all its calls have in their extensions.
    fn describe(&self, extensions: &mut Extensions);
}

/// Checked in each attempt, after its snapshot has been taken.
#[allow(missing_docs)]
pub struct Precondition {
    /// What it requires, for the digest of the request.
    pub text: String,
    pub check: Box<dyn Fn() -> Pending<'static, Result<(), Problem>> + Send + Sync>,
}

/// Computes the new content of a document from the present one.
pub type Rewrite = Box<dyn Fn(TransactionGetResponse) -> Result<Bytes, Problem> + Send + Sync>;

/// A call without its transaction ID.
#[allow(missing_docs)]
pub enum Step {
    Put(TransactionPutRequest),
    Delete(TransactionDeleteRequest),
    Execute(TransactionExecuteRequest),
    SetMetadata(TransactionSetMetadataRequest, Option<Precondition>),
    /// A read and a put, whose commit fails if the document has changed between them.
    Rewrite {
        container: String,
        name: String,
        /// Tells this change from any other, for the digest of the request.
        fingerprint: Bytes,
        rewrite: Rewrite,
    },
}

/// The steps of a transaction, and how it is run.
#[allow(missing_docs)]
pub struct Script {
    pub steps: Vec<Step>,
    pub isolation: Isolation,
    /// For all attempts together.
    pub timeout: Duration,
    pub write_id: Option<WriteId>,
    /// Tells the request from another one with the same write ID.
    pub request_digest: Bytes,
    /// Errors name the index of the step that failed.
    pub is_batch: bool,
    /// If the result is too long to be stored for retries, commit an empty transaction instead. That uses up the write ID, so no
    /// other attempt can apply the steps either.
    pub needs_replay: bool,
}

impl Script {
    /// A script of one step, with the default timeout and no write ID.
    #[must_use]
    pub fn single(step: Step, isolation: Isolation) -> Self {
        Self { is_batch: false, ..Self::batch(vec![step], isolation) }
    }

    /// The query, if that is all that the script runs.
    #[must_use]
    pub fn query(&self) -> Option<&TransactionExecuteRequest> {
        match &self.steps[..] {
            [Step::Execute(request)] if !self.is_batch => Some(request),
            _ => None,
        }
    }

    /// As [`Self::single`], for any number of steps.
    #[must_use]
    pub fn batch(steps: Vec<Step>, isolation: Isolation) -> Self {
        let (timeout, request_digest) = (Duration::from_millis(REQUEST_DEADLINE_MS_DEFAULT), Bytes::new());
        Self { steps, isolation, timeout, write_id: None, request_digest, is_batch: true, needs_replay: false }
    }
}

/// What the last step returned.
#[allow(missing_docs)]
pub enum Output {
    None,
    /// The result of the query was not stored by the earlier request with the same write ID, or was too long to be.
    Omitted,
    Messages(Vec<ExecuteResponse>),
    Metadata(Metadata),
    Warnings(Vec<SchemaViolation>),
}

/// A script that has committed, now or in an earlier request.
#[allow(missing_docs)]
pub struct Committed {
    pub commit: CommitTransactionResponse,
    pub output: Output,
    /// The first schema warnings of all steps.
    pub warnings: Vec<SchemaViolation>,
}

impl Committed {
    /// The result of an update, or a summary alone if that was omitted.
    pub fn take_messages(&mut self) -> Vec<ExecuteResponse> {
        if let Output::Messages(messages) = &mut self.output {
            return std::mem::take(messages);
        }
        let summary = QuerySummary { documents_changed: self.commit.documents, ..QuerySummary::default() };
        vec![ExecuteResponse { summary: Some(summary), ..ExecuteResponse::default() }]
    }
}
