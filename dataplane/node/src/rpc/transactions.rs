//! The calls of `TransactionService` for the transactions that this node coordinates.
//!
//! The node that began a transaction keeps it, and the transaction's id names that node after an `@`. `forwarding.rs`
//! takes calls there.

use super::context::RequestContext;
use super::query::{query_from_wire, result_to_wire};
use super::query_limits::QueryLimits;
use super::transaction_id::{TransactionId, id_for};
use super::wire::{
    document_text, document_to_wire, format_from_wire, invalid, metadata_from_wire, metadata_to_wire, read_info,
    session_stamp,
};
use crate::error::{public_error, status};
use crate::metrics::counters::NodeCounters;
use futures::StreamExt;
use futures::stream::BoxStream;
use phoenixmldb_access::Permission;
use phoenixmldb_coordinator::{
    BeginRequest, Begun, CommitAnswer, Committed, Coordinator, CoordinatorError, DeleteRequest, Isolation,
    MetadataRequest, OpenTransaction, PutRequest, RequestIdentity, Retry, TransactionOutcome,
};
use phoenixmldb_proto::v1::{
    self, BeginTransactionRequest, BeginTransactionResponse, CommitTransactionResponse, ExecuteResponse,
    GetTransactionRequest, GetTransactionResponse, ListTransactionsResponse, RollbackTransactionResponse,
    TransactionDeleteRequest, TransactionDeleteResponse, TransactionExecuteRequest, TransactionExecuteResponse,
    TransactionGetRequest, TransactionGetResponse, TransactionInfo, TransactionPutRequest, TransactionPutResponse,
    TransactionSetMetadataRequest, TransactionSetMetadataResponse,
};
use phoenixmldb_protocol::transport::Unfinished;
use phoenixmldb_query::{QueryCoordinator, QueryRequest};
use phoenixmldb_shard::stored_result;
use phoenixmldb_shard::txn::TxnStatus;
use phoenixmldb_types::clock::Clock;
use phoenixmldb_types::{Access, NodeName, ShardId, Timestamp, TxnHandle};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio_stream::wrappers::ReceiverStream;
use tonic::Status;

/// How long a transaction may stay open if its client does not say.
const TIMEOUT_DEFAULT: Duration =
    Duration::from_millis(phoenixmldb_coordinator::limits::TRANSACTION_TIMEOUT_MS_DEFAULT);

pub(super) type ExecuteStream = BoxStream<'static, Result<TransactionExecuteResponse, Status>>;

#[derive(Clone)]
pub struct TransactionRpc {
    pub(super) coordinator: QueryCoordinator,
    limits: QueryLimits,
    pub(super) clock: Arc<dyn Clock>,
    pub(super) counters: Arc<NodeCounters>,
}

fn ms(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}

fn commit_to_wire(commit: &Committed, replayed: bool) -> CommitTransactionResponse {
    CommitTransactionResponse {
        commit_timestamp: commit.commit_ts.0,
        documents: commit.documents,
        shards: commit.shards.len() as u32,
        replayed,
        home: None,
    }
}

/// A response, and the result that an earlier commit with the same write id has stored. Only the runner reads that.
pub(super) type Recalled<T> = Result<(T, Option<Vec<u8>>), Status>;

fn result_of(commit: &Committed) -> Vec<u8> {
    stored_result::content(&commit.result).to_vec()
}

impl TransactionRpc {
    /// `clock` is used for `fn:current-dateTime()`, and tells how old a stale result is.
    #[must_use]
    pub fn new(
        coordinator: QueryCoordinator,
        limits: QueryLimits,
        clock: Arc<dyn Clock>,
        counters: Arc<NodeCounters>,
    ) -> Self {
        Self { coordinator, limits, clock, counters }
    }

    /// Parses the id of a transaction that this node keeps. Error: another node keeps it; the error names that node.
    pub(super) fn own_transaction(&self, text: &str) -> Result<TxnHandle, Status> {
        let TransactionId { handle, node, .. } = TransactionId::parse(text)?;
        match node.filter(|node| node != self.coordinator.router().own()) {
            None => Ok(handle),
            Some(node) => Err(self.elsewhere(handle, &node)),
        }
    }

    /// Empty if the node has left the cluster.
    fn client_address(&self, node: &NodeName) -> String {
        let map = self.coordinator.router().map().ok();
        map.and_then(|map| Some(map.node(node)?.client_address.clone())).unwrap_or_default()
    }

    pub(super) fn elsewhere(&self, txn: TxnHandle, node: &NodeName) -> Status {
        let address = self.client_address(node);
        let node = node.to_string();
        status(match address.is_empty() {
            true => CoordinatorError::TransactionNotOpen { txn, node },
            false => CoordinatorError::TransactionElsewhere { txn, node, address },
        })
    }

    /// Users, roles and keys; none until the cluster is formed.
    fn access(&self) -> Arc<Access> {
        self.coordinator.router().map().map(|map| map.access.clone()).unwrap_or_default()
    }

    /// What the caller of this coordinator sees of an open transaction. Only who has begun it gets the whole id.
    fn open_info(&self, open: &OpenTransaction, coordinator: &Coordinator) -> TransactionInfo {
        let isolation = match open.isolation {
            Isolation::Snapshot => v1::Isolation::Snapshot,
            Isolation::Serializable => v1::Isolation::Serializable,
        };
        TransactionInfo {
            id: open.handle.to_string(),
            transaction_id: match coordinator.user() == open.owner.as_deref() {
                true => id_for(&self.access(), open.handle, &open.node, coordinator.user()),
                false => format!("{}@{}", open.handle, open.node),
            },
            node: open.node.to_string(),
            address: self.client_address(&open.node),
            start_timestamp: open.handle.0.0,
            isolation: isolation.into(),
            read_only: open.read_only,
            timeout_ms: ms(open.timeout),
            deadline_timestamp: open.handle.0.plus_ms(ms(open.timeout)).0,
            age_ms: ms(open.age),
            writes: open.writes,
            state: if open.committing { "committing" } else { "open" }.to_owned(),
            ..TransactionInfo::default()
        }
    }

    pub(super) async fn begin(
        &self,
        context: &RequestContext,
        request: BeginTransactionRequest,
        only_document: Option<(&str, &str)>,
    ) -> Recalled<BeginTransactionResponse> {
        let (limit, coordinator) = (context.limit(), &context.coordinator);
        let isolation = match v1::Isolation::try_from(request.isolation) {
            Ok(v1::Isolation::Snapshot) => Isolation::Snapshot,
            Ok(v1::Isolation::Unspecified | v1::Isolation::Serializable) => Isolation::Serializable,
            Err(_) => {
                let rule =
                    format!("{} is not a valid isolation level; expected snapshot or serializable", request.isolation);
                return Err(invalid("isolation", rule));
            }
        };
        let timeout = request.timeout_ms.map_or(TIMEOUT_DEFAULT, Duration::from_millis);
        let begin = BeginRequest { isolation, timeout, read_only: request.read_only };
        let retry = match request.retry_of.as_str() {
            "" if request.will_retry => Retry::Announced,
            "" => Retry::Unannounced,
            id => Retry::Of(
                TransactionId::parse(id)
                    .map_err(|_| invalid("retry_of", "must be the ID that a begin call returned (retryOf over HTTP)"))?
                    .handle,
            ),
        };
        let home = request.write_id.as_ref().and_then(|id| id.home);
        let begun = match session_stamp(request.write_id)? {
            Some(stamp) => {
                let identity = RequestIdentity { stamp, digest: &request.request_digest, only_document, home };
                coordinator.begin_once(begin, retry, identity, limit).await
            }
            None => coordinator.begin_attempt(begin, retry, limit).await.map(Begun::Open),
        };
        Ok(match begun.map_err(status)? {
            Begun::Open(open) => {
                let transaction = Some(self.open_info(&open, coordinator));
                (BeginTransactionResponse { transaction, earlier_commit: None }, None)
            }
            Begun::AlreadyCommitted(commit) => {
                let earlier_commit = Some(commit_to_wire(&commit, true));
                (BeginTransactionResponse { transaction: None, earlier_commit }, Some(result_of(&commit)))
            }
        })
    }

    pub(super) async fn get(
        &self,
        context: &RequestContext,
        request: TransactionGetRequest,
    ) -> Result<TransactionGetResponse, Status> {
        let (limit, coordinator) = (context.limit(), &context.coordinator);
        coordinator.call().note_document(&request.container, &request.name);
        let txn = self.own_transaction(&request.transaction_id)?;
        if request.for_update {
            coordinator.lock_in(txn, &request.container, &request.name, limit).await.map_err(status)?;
        }
        let answer = coordinator.get_in(txn, &request.container, &request.name, limit).await.map_err(status)?;
        let Some((info, content)) = answer.document else {
            let (container, document) = (request.container, request.name);
            return Err(public_error(&CoordinatorError::DocumentNotFound { container, document }).into());
        };
        let metadata = content.as_ref().map(metadata_to_wire);
        let name = format!("{}/{}", request.container, request.name);
        let wanted = format_from_wire(request.format)?;
        let (text, format) =
            content.map(|content| document_text(&content, &name, wanted)).transpose()?.unwrap_or_default();
        Ok(TransactionGetResponse {
            for_update: request.for_update,
            document: Some(document_to_wire(info, coordinator.caller())),
            content: text.into(),
            format: format.into(),
            read: Some(read_info(&answer.served, self.clock.wall_ms())),
            metadata,
        })
    }

    pub(super) async fn put(
        &self,
        context: &RequestContext,
        request: TransactionPutRequest,
    ) -> Result<TransactionPutResponse, Status> {
        let (limit, coordinator) = (context.limit(), &context.coordinator);
        coordinator.call().note_document(&request.container, &request.name);
        let txn = self.own_transaction(&request.transaction_id)?;
        let _reservation = self.counters.reserve_put(request.content.len())?;
        let put = PutRequest {
            container: &request.container,
            name: &request.name,
            content: &request.content,
            media_type: super::wire::media_type_from_wire(&request.media_type)?,
            content_type: super::wire::content_type_from_wire(&request.content_type, &request.media_type)?,
            overwrite: request.overwrite.unwrap_or(true),
            if_version: request.if_version,
            stamp: session_stamp(request.write_id)?,
            metadata: request.metadata.map(metadata_from_wire).transpose()?,
            label: super::wire::label_from_wire(request.label.as_deref())?,
        };
        let info = coordinator.put_in(txn, put, limit).await.map_err(status)?;
        Ok(TransactionPutResponse { document: Some(document_to_wire(info, coordinator.caller())) })
    }

    pub(super) async fn set_metadata(
        &self,
        context: &RequestContext,
        request: TransactionSetMetadataRequest,
    ) -> Result<TransactionSetMetadataResponse, Status> {
        let (limit, coordinator) = (context.limit(), &context.coordinator);
        coordinator.call().note_document(&request.container, &request.name);
        let txn = self.own_transaction(&request.transaction_id)?;
        let change = MetadataRequest {
            container: &request.container,
            name: &request.name,
            replace: request.replace,
            remove: request.remove.iter().map(String::as_str).collect(),
            set: metadata_from_wire(request.set.unwrap_or_default())?,
            stamp: session_stamp(request.write_id)?,
        };
        let metadata = coordinator.set_metadata_in(txn, change, limit).await.map_err(status)?;
        let metadata = Some(v1::Metadata { values: metadata.shown() });
        Ok(TransactionSetMetadataResponse { metadata })
    }

    pub(super) async fn delete(
        &self,
        context: &RequestContext,
        request: TransactionDeleteRequest,
    ) -> Result<TransactionDeleteResponse, Status> {
        let (limit, coordinator) = (context.limit(), &context.coordinator);
        coordinator.call().note_document(&request.container, &request.name);
        let txn = self.own_transaction(&request.transaction_id)?;
        let delete = DeleteRequest {
            container: &request.container,
            name: &request.name,
            if_version: request.if_version,
            if_exists: request.if_exists,
            stamp: session_stamp(request.write_id)?,
        };
        let deleted = coordinator.delete_in(txn, delete, limit).await;
        Ok(TransactionDeleteResponse { deleted: deleted.map_err(status)? })
    }

    pub(super) async fn execute(
        &self,
        context: RequestContext,
        request: TransactionExecuteRequest,
    ) -> Result<ExecuteStream, Status> {
        let limits = self.limits;
        let (limit, peer_address) = (limits.time_for(context.timeout), context.client_address());
        let RequestContext { coordinator, endpoint, invocation, .. } = context;
        coordinator.call().note_query(&request.query);
        let txn = self.own_transaction(&request.transaction_id)?;
        let stamp = session_stamp(request.write_id)?;
        let query =
            query_from_wire(request.query, request.variables, request.options, invocation, self.clock.wall_ms())?;
        let query = limits.apply(QueryRequest { peer_address, endpoint, is_read_only: request.read_only, ..query });
        let parts = self
            .coordinator
            .with(coordinator)
            .query_in(txn, query, stamp, limit)
            .await
            .map_err(|error| limits.status(error))?;
        let clock = self.clock.clone();
        let messages = ReceiverStream::new(parts).map(move |part| match part {
            Ok(part) => {
                let ExecuteResponse { items, summary, read, .. } = result_to_wire(part, false, clock.wall_ms());
                Ok(TransactionExecuteResponse { items, summary, read })
            }
            Err(error) => Err(limits.status(error)),
        });
        Ok(Box::pin(messages))
    }

    /// Fails for an updating query, in place of a coordinator that would ignore `read_only`.
    pub(super) async fn reject_update(
        &self,
        context: &RequestContext,
        request: TransactionExecuteRequest,
    ) -> Result<(), Status> {
        let TransactionExecuteRequest { query, variables, options, .. } = request;
        let query = query_from_wire(query, variables, options, None, self.clock.wall_ms())?;
        match self.coordinator.with(context.coordinator.clone()).explain(query).await.map_err(status)?.is_updating {
            true => Err(status(CoordinatorError::UpdateInRead)),
            false => Ok(()),
        }
    }

    /// The commit stores `result` under the write id of the transaction.
    pub(super) async fn commit(
        &self,
        context: &RequestContext,
        id: &str,
        result: Option<Vec<u8>>,
    ) -> Recalled<CommitTransactionResponse> {
        let (limit, coordinator, txn) = (context.limit(), &context.coordinator, self.own_transaction(id)?);
        if let Some(result) = result {
            coordinator.store_with_commit(txn, result);
        }
        let CommitAnswer { commit, is_replayed } = coordinator.commit_or_replay(txn, limit).await.map_err(status)?;
        let home = coordinator.home_of_commit(txn).filter(|_| !is_replayed).map(|home| home.hash);
        Ok((
            CommitTransactionResponse { home, ..commit_to_wire(&commit, is_replayed) },
            is_replayed.then(|| result_of(&commit)),
        ))
    }

    pub(super) async fn rollback(&self, context: &RequestContext, id: &str) -> Recalled<RollbackTransactionResponse> {
        let txn = self.own_transaction(id)?;
        let rolled_back = context.coordinator.rollback(txn).await.map_err(status)?;
        let earlier = context.coordinator.earlier_commit(txn, context.limit()).await.map_err(status)?;
        let earlier_commit = earlier.as_ref().map(|commit| commit_to_wire(commit, true));
        Ok((RollbackTransactionResponse { rolled_back, earlier_commit }, earlier.as_ref().map(result_of)))
    }

    /// Any node can answer: if it does not coordinate the transaction, it asks the shards.
    pub(super) async fn show(
        &self,
        context: &RequestContext,
        request: GetTransactionRequest,
    ) -> Result<GetTransactionResponse, Status> {
        let (limit, coordinator) = (context.limit(), &context.coordinator);
        let id = TransactionId::parse(&request.transaction_id)?;
        let handle = id.handle;
        let needed = if request.settle { Permission::Operate } else { Permission::Monitor };
        let is_own = coordinator.has_begun(handle) || id.proves(&self.access(), coordinator.user());
        if !is_own && !coordinator.may(needed) {
            return Err(status(CoordinatorError::TransactionNotFound { txn: handle }));
        }
        let outcome = coordinator.outcome(handle, request.settle, limit).await.map_err(status)?;
        let numbers = |shards: Vec<ShardId>| shards.into_iter().map(|shard| shard.0).collect();
        let base = TransactionInfo {
            id: handle.to_string(),
            transaction_id: handle.to_string(),
            start_timestamp: handle.0.0,
            ..TransactionInfo::default()
        };
        let transaction = match outcome {
            TransactionOutcome::Open(open) => TransactionInfo {
                shards: numbers(coordinator.written_shards(handle)),
                ..self.open_info(&open, coordinator)
            },
            TransactionOutcome::Pending { deadline, shards } => TransactionInfo {
                state: "pending".to_owned(),
                deadline_timestamp: deadline.0,
                shards: numbers(shards),
                ..base
            },
            TransactionOutcome::Committed { commit_ts, shards } => TransactionInfo {
                state: "committed".to_owned(),
                commit_timestamp: commit_ts.0,
                shards: numbers(shards),
                ..base
            },
            TransactionOutcome::Aborted { reason } => TransactionInfo { state: "aborted".to_owned(), reason, ..base },
        };
        Ok(GetTransactionResponse { transaction: Some(transaction) })
    }

    pub(super) async fn list(&self, context: RequestContext, stuck: bool) -> Result<ListTransactionsResponse, Status> {
        let (limit, coordinator) = (context.limit(), &context.coordinator);
        let (mut open, mut unfinished, silent) = coordinator.all_transactions(limit).await.map_err(status)?;
        if !coordinator.may(Permission::Monitor) {
            open.retain(|open| coordinator.owns(open));
            // Shards do not know who has begun a transaction.
            unfinished.retain(|part| open.iter().any(|open| open.handle == part.txn.handle()));
        }
        // Deadlines are in the oracle's time, which may be ahead of this node's clock.
        let now = coordinator.now(limit).await;
        let now = now.unwrap_or_else(|_| Timestamp::from_ms(self.clock.wall_ms()));
        let mut found: BTreeMap<TxnHandle, TransactionInfo> =
            open.iter().map(|open| (open.handle, self.open_info(open, coordinator))).collect();
        for part in unfinished {
            add_shard(found.entry(part.txn.handle()).or_default(), &part, now);
        }
        Ok(ListTransactionsResponse {
            transactions: found.into_values().filter(|info| !stuck || info.stuck).collect(),
            missing_nodes: silent.into_iter().map(|node| node.to_string()).collect(),
        })
    }
}

/// Adds the locks and the record that a transaction has on one shard to what a client sees of the transaction.
fn add_shard(info: &mut TransactionInfo, part: &Unfinished, now: Timestamp) {
    if info.id.is_empty() {
        info.id = part.txn.to_string();
        info.transaction_id = info.id.clone();
        info.start_timestamp = part.txn.start_ts.0;
        info.age_ms = now.ms_since(part.txn.start_ts);
    }
    match part.status {
        Some(TxnStatus::Committed { commit_ts }) => {
            info.state = "committed".to_owned();
            info.commit_timestamp = commit_ts.0;
        }
        Some(TxnStatus::Aborted) => info.state = "aborted".to_owned(),
        Some(TxnStatus::Pending { .. } | TxnStatus::Absent) | None => {
            if info.state.is_empty() {
                info.state = "pending".to_owned();
            }
        }
    }
    info.shards.push(part.shard.0);
    info.locks += part.locks;
    info.stuck |= part.locks > 0 && part.deadline.is_some_and(|deadline| deadline < now);
}
