//! Keeps the calls of a client's transaction with their answers, so that its commit can replay them.

use super::context::RequestContext;
use super::transaction_id::TransactionId;
use super::transactions::{ExecuteStream, TransactionRpc};
use futures::{StreamExt, TryStreamExt};
use phoenixmldb_coordinator::limits::REPLAYED_BYTES_MAX;
use phoenixmldb_coordinator::{Recording, Replay, Statement};
use phoenixmldb_proto::v1::{
    QuerySummary, TransactionDeleteRequest, TransactionDeleteResponse, TransactionExecuteRequest,
    TransactionExecuteResponse, TransactionGetRequest, TransactionGetResponse, TransactionPutRequest,
    TransactionPutResponse, TransactionSetMetadataRequest, TransactionSetMetadataResponse,
};
use phoenixmldb_types::planted::{self, Bug};
use prost::Message;
use std::sync::Arc;
use tonic::Status;

/// A call for one document of a transaction.
pub(super) trait DocumentCall: Message + Clone + 'static {
    type Response: Message;

    fn transaction_id(&self) -> &str;

    fn make(
        self,
        rpc: &TransactionRpc,
        context: &RequestContext,
    ) -> impl Future<Output = Result<Self::Response, Status>> + Send;

    /// All of a response on which a client can base a decision.
    fn answer(response: &Self::Response) -> Vec<u8> {
        response.encode_to_vec()
    }

    /// The container and the name of the document whose version the answer has.
    fn versioned(&self) -> Option<(&str, &str)> {
        None
    }
}

macro_rules! document_call {
    ($request:ty => $response:ty, $method:ident $(, $more:item)*) => {
        impl DocumentCall for $request {
            type Response = $response;

            fn transaction_id(&self) -> &str {
                &self.transaction_id
            }

            async fn make(self, rpc: &TransactionRpc, context: &RequestContext) -> Result<$response, Status> {
                rpc.$method(context, self).await
            }

            $($more)*
        }
    };
}

document_call!(TransactionPutRequest => TransactionPutResponse, put);
document_call!(TransactionSetMetadataRequest => TransactionSetMetadataResponse, set_metadata);
document_call!(TransactionDeleteRequest => TransactionDeleteResponse, delete);
document_call!(TransactionGetRequest => TransactionGetResponse, get,
    fn answer(response: &TransactionGetResponse) -> Vec<u8> {
        TransactionGetResponse { read: None, ..response.clone() }.encode_to_vec()
    },
    fn versioned(&self) -> Option<(&str, &str)> {
        Some((&self.container, &self.name))
    }
);

struct Recorded<R> {
    rpc: TransactionRpc,
    context: RequestContext,
    request: R,
    answer: Vec<u8>,
}

impl<R> Recorded<R> {
    fn is_same(&self, answer: Option<Vec<u8>>) -> bool {
        answer.is_some_and(|answer| answer == self.answer || planted::on(Bug::ReplayIgnoresAnswer))
    }
}

#[phoenixmldb_types::boxed]
impl<R: DocumentCall> Statement for Recorded<R> {
    async fn repeat(&self, replay: &Replay) -> bool {
        let response = self.request.clone().make(&self.rpc, &self.context.in_replay(replay)).await;
        self.is_same(response.ok().as_ref().map(R::answer))
    }

    fn has_version_of(&self, container: &str, name: &str) -> bool {
        self.request.versioned() == Some((container, name))
    }
}

struct Query(TransactionExecuteRequest);

/// Adds a message to the answer of a query, which does not depend on how its items are divided. Returns whether it is the last.
fn add_to_answer(answer: &mut Vec<u8>, message: &TransactionExecuteResponse) -> bool {
    for item in &message.items {
        answer.extend(item.encode_length_delimited_to_vec());
    }
    let Some(QuerySummary { items, truncated, documents_changed, warnings, .. }) = message.summary.clone() else {
        return false;
    };
    answer.extend(QuerySummary { items, truncated, documents_changed, warnings, ..Default::default() }.encode_to_vec());
    true
}

#[phoenixmldb_types::boxed]
impl Statement for Recorded<Query> {
    async fn repeat(&self, replay: &Replay) -> bool {
        let answer = async {
            let mut messages = self.rpc.execute(self.context.in_replay(replay), self.request.0.clone()).await.ok()?;
            let mut answer = Vec::new();
            while answer.len() <= REPLAYED_BYTES_MAX {
                if add_to_answer(&mut answer, &messages.next().await?.ok()?) {
                    return Some(answer);
                }
            }
            None
        };
        self.is_same(answer.await)
    }
}

impl TransactionRpc {
    /// `None` if the transaction will not be replayed, which a request of this size rules out too.
    fn recording(context: &RequestContext, transaction_id: &str, request: &impl Message) -> Option<Recording> {
        let recording = context.coordinator.record_statement(TransactionId::parse(transaction_id).ok()?.handle)?;
        (request.encoded_len() <= REPLAYED_BYTES_MAX).then_some(recording)
    }

    pub(super) async fn call<R: DocumentCall>(
        &self,
        context: &RequestContext,
        request: R,
    ) -> Result<R::Response, Status> {
        let Some(recording) = Self::recording(context, request.transaction_id(), &request) else {
            return request.make(self, context).await;
        };
        let response = request.clone().make(self, context).await?;
        if response.encoded_len() <= REPLAYED_BYTES_MAX {
            let answer = R::answer(&response);
            let bytes = size_of::<Recorded<R>>() + request.encoded_len() + answer.len();
            recording
                .finish(Arc::new(Recorded { rpc: self.clone(), context: context.clone(), request, answer }), bytes);
        }
        Ok(response)
    }

    pub(super) async fn query(
        &self,
        context: RequestContext,
        request: TransactionExecuteRequest,
    ) -> Result<ExecuteStream, Status> {
        let Some(recording) = Self::recording(&context, &request.transaction_id, &request) else {
            return self.execute(context, request).await;
        };
        let messages = self.execute(context.clone(), request.clone()).await?;
        let request_bytes = size_of::<Recorded<Query>>() + request.encoded_len();
        let mut unfinished =
            Some((recording, Recorded { rpc: self.clone(), context, request: Query(request), answer: Vec::new() }));
        let record = move |message: &TransactionExecuteResponse| {
            let Some((recording, mut statement)) = unfinished.take() else { return };
            let is_last = add_to_answer(&mut statement.answer, message);
            let bytes = request_bytes + statement.answer.len();
            if is_last {
                recording.finish(Arc::new(statement), bytes);
            } else if bytes <= REPLAYED_BYTES_MAX {
                unfinished = Some((recording, statement));
            }
        };
        Ok(messages.inspect_ok(record).boxed())
    }
}
