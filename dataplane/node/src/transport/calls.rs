//! The calls between data nodes that have one request and one response: one row for each.
//!
//! A new call needs its messages in `ShardRequest` and `ShardResponse` with their fields in `messages.rs`, a row in
//! [`phoenixmldb_protocol::calls`], a row with its handler here, and a [`Feature`](phoenixmldb_types::Feature).

use super::fragment_wire;
use super::messages::Wire;
use super::peers::{Lane, Peer};
use super::wire::error_from_wire;
use crate::error::failed;
use crate::replicas::Replicas;
use crate::timestamps::Timestamps;
use futures::future::BoxFuture;
use futures::{FutureExt, TryFutureExt};
use phoenixmldb_proto::internal::shard_request::Call;
use phoenixmldb_proto::internal::shard_response::Answer;
use phoenixmldb_proto::internal::{self as wire, RequestContext};
use phoenixmldb_protocol::calls::{ComputeDigest, CountDocuments, CountUnindexed, Request, Response};
use phoenixmldb_protocol::transport::{ContentWanted, PageRequest, Read, ReadRequest, RefreshRequest, TransportError};
use phoenixmldb_shard::ShardCommand;
use phoenixmldb_shard::txn::ReadSet;
use phoenixmldb_types::{ContainerId, ShardId, Timestamp, TxnId};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

type Answered<T> = Result<T, TransportError>;

/// Answers the calls for this node, whether they come from its own coordinator or from another node.
#[derive(Clone, Copy)]
pub(crate) struct Handlers<'a> {
    pub(crate) replicas: &'a Arc<Replicas>,
    pub(crate) timestamps: &'a Timestamps,
}

fn another_kind() -> TransportError {
    failed(&"the response belongs to another kind of request")
}

macro_rules! calls {
    (
        requests |$replicas:ident, $limit:ident| {
            $($name:ident($request:pat_param) as $message:ident on $lane:ident => $handler:expr;)*
        }
        messages { $($method:ident: $variant:ident($sent:ident) -> $received:ident on $message_lane:ident;)* }
    ) => {
        impl<'a> Handlers<'a> {
            pub(super) async fn serve(self, request: Request, $limit: Duration) -> Answered<Response> {
                let $replicas = self.replicas;
                Ok(match request {
                    $(Request::$name($request) => Response::$name($handler),)*
                })
            }

            async fn serve_message(self, request: Answered<Request>, limit: Duration) -> Answered<Answer> {
                Ok(match self.serve(request?, limit).await? {
                    $(Response::$name(response) => Answer::$name(response.into_wire()),)*
                })
            }

            /// The context of a call from another node, and the work that answers it. `None` for a round.
            pub(crate) fn receive(self, call: Call) -> Option<(RequestContext, BoxFuture<'a, Answered<Answer>>)> {
                let (context, request) = match call {
                    $(Call::$name(mut message) => (message.context.take(), Wire::from_wire(message).map(Request::$name)),)*
                    $(Call::$variant(mut message) => {
                        let context = message.context.take().unwrap_or_default();
                        return Some((context, self.$method(message).map_ok(Answer::$variant).boxed()));
                    })*
                    Call::Round(_) => return None,
                };
                let context = context.unwrap_or_default();
                let limit = Duration::from_millis(context.remaining_ms);
                Some((context, self.serve_message(request, limit).boxed()))
            }
        }

        impl Peer {
            pub(super) async fn request(&self, context: Option<RequestContext>, request: Request) -> Answered<Response> {
                let (lane, call) = match request {
                    $(Request::$name(request) => {
                        let mut message: wire::$message = request.into_wire();
                        message.context = context;
                        (Lane::$lane, Call::$name(message))
                    })*
                };
                match self.call(lane, call).await.map_err(|status| error_from_wire(&status))? {
                    $(Some(Answer::$name(message)) => Wire::from_wire(message).map(Response::$name),)*
                    _ => Err(another_kind()),
                }
            }

            $(pub(super) async fn $method(&self, message: wire::$sent) -> Answered<wire::$received> {
                match self.call(Lane::$message_lane, Call::$variant(message)).await {
                    Ok(Some(Answer::$variant(response))) => Ok(response),
                    Ok(_) => Err(another_kind()),
                    Err(status) => Err(error_from_wire(&status)),
                }
            })*
        }
    };
}

calls! {
    requests |replicas, limit| {
        GetMany((shard, request)) as ShardGetManyRequest on Queries => replicas.get_many(shard, &request).await?;
        Blocks((shard, request)) as ShardBlocksRequest on Queries => replicas.blocks(shard, &request).await?;
        Changes((shard, request)) as ShardChangesRequest on Queries => replicas.changes(shard, &request).await?;
        Versions((shard, request)) as ShardVersionsRequest on Documents => replicas.versions(shard, &request).await?;
        Count((shard, CountDocuments { container, visible, is_deleted })) as ShardCountRequest on Documents => match is_deleted {
            true => replicas.count_deleted(shard, container).await?,
            false => replicas.count(shard, container, &visible).await?,
        };
        Digest((shard, ComputeDigest { container, at })) as ShardDigestRequest on Documents =>
            replicas.digest(shard, container, at).await?;
        Statistics((shard, container)) as ShardCountRequest on Documents => replicas.statistics(shard, container.0, limit).await?;
        IndexCounts((shard, CountUnindexed { container, indexes })) as ShardIndexCountsRequest on Documents =>
            replicas.index_counts(shard, container, &indexes).await?;
        Revision((shard, containers)) as ShardRevisionRequest on Documents => replicas.revision(shard, &containers.0).await?;
        Resolved((shard, _)) as ShardResolvedRequest on Documents => replicas.resolved(shard)?;
        Transaction((shard, txn)) as ShardTransactionRequest on Urgent => replicas.transaction(shard, txn).await?;
        Transactions(_) as TransactionsRequest on Documents => (replicas.coordinator()?.open_transactions(), replicas.unfinished()?);
        Queries(_) as QueriesRequest on Documents => replicas.coordinator()?.own_queries();
        QueryTotals(_) as QueriesRequest on Documents => replicas.coordinator()?.own_query_totals();
        KillQuery(number) as KillQueryRequest on Documents => replicas.coordinator()?.kill_own_query(number.0);
        Pin(at) as PinRequest on Documents => replicas.coordinator()?.snapshot_pins().renew(at.0, Instant::now());
    }
    // The senders of these borrow their requests, or are not coordinators. They build the messages, and the methods below answer.
    messages {
        write: Write(ShardWriteRequest) -> ShardWriteResponse on Documents;
        get: Get(ShardGetRequest) -> ShardGetResponse on Documents;
        list: List(ShardListRequest) -> ShardListResponse on Documents;
        refresh: Refresh(ShardRefreshRequest) -> ShardRefreshResponse on Documents;
        read_indexes: ReadIndexes(ReadIndexesRequest) -> ReadIndexesResponse on Documents;
        grant: Grant(GrantRequest) -> GrantResponse on Urgent;
        scrub: Scrub(ScrubRequest) -> ScrubResponse on Queries;
    }
}

impl Handlers<'_> {
    async fn write(self, request: wire::ShardWriteRequest) -> Answered<wire::ShardWriteResponse> {
        let command = ShardCommand::from_bytes(&request.command).map_err(|error| failed(&error))?;
        let outcome = self.replicas.write(ShardId(request.shard), command, self.timestamps).await?;
        Ok(wire::ShardWriteResponse { outcome: outcome.into_wire() })
    }

    async fn get(self, request: wire::ShardGetRequest) -> Answered<wire::ShardGetResponse> {
        let (shard, container) = (ShardId(request.shard), ContainerId(request.container));
        let read = Read::from_wire((request.read_timestamp, request.stale, request.is_snapshot))?;
        let (name, visible) = (Wire::from_wire(request.name)?, &Wire::from_wire(request.visible)?);
        let content = match request.beginning_is_enough {
            true => ContentWanted::Beginning,
            false => ContentWanted::whole_if(request.with_content),
        };
        let (found, served) =
            self.replicas.get(shard, ReadRequest { container, visible, name: &name, read, content }).await?;
        Ok(wire::ShardGetResponse { read: served.into_wire(), ..found.map(Wire::into_wire).unwrap_or_default() })
    }

    async fn list(self, request: wire::ShardListRequest) -> Answered<wire::ShardListResponse> {
        let wanted = PageRequest {
            container: ContainerId(request.container),
            visible: &Wire::from_wire(request.visible)?,
            prefix: &request.prefix,
            delimiter: &request.delimiter,
            after: Some(request.after.as_str()).filter(|after| !after.is_empty()),
            count: request.limit,
            read: Read::from_wire((request.read_timestamp, request.stale, request.is_snapshot))?,
            schema_revision: request.schema_revision,
        };
        Ok(self.replicas.list(ShardId(request.shard), wanted).await?.into_wire())
    }

    async fn refresh(self, request: wire::ShardRefreshRequest) -> Answered<wire::ShardRefreshResponse> {
        let txn = TxnId::from_wire((request.anchor, request.start_timestamp))?;
        let decode = |reads: &[u8]| ReadSet::from_bytes(reads).map_err(|error| failed(&error));
        let reads = decode(&request.reads)?;
        let other_reads = request.others.iter().map(|other| decode(&other.reads)).collect::<Answered<Vec<_>>>()?;
        let others = Vec::from_iter(request.others.iter().map(|other| ShardId(other.shard)).zip(&other_reads));
        let (shard, commit_ts) = (ShardId(request.shard), Timestamp(request.commit_timestamp));
        let selections =
            request.selections.iter().map(|selection| fragment_wire::request_from_wire(selection).map(Arc::new));
        let selections: Vec<_> = selections.collect::<Result<_, _>>()?;
        let (since, is_held) = (txn.start_ts.max(Timestamp(request.since_timestamp)), request.is_held);
        let asked = RefreshRequest { txn, reads: &reads, selections: &selections, since, commit_ts, is_held };
        Ok(self.replicas.refresh_all(shard, asked, &others, self.timestamps).await?.into_wire())
    }

    async fn read_indexes(self, request: wire::ReadIndexesRequest) -> Answered<wire::ReadIndexesResponse> {
        let indexes = self.replicas.read_indexes(&request.shards, Timestamp(request.read_timestamp)).await;
        Ok(wire::ReadIndexesResponse { indexes })
    }

    pub(crate) async fn grant(self, request: wire::GrantRequest) -> Answered<wire::GrantResponse> {
        Ok(wire::GrantResponse { first: self.replicas.grant(request.count).await?.0 })
    }

    async fn scrub(self, request: wire::ScrubRequest) -> Answered<wire::ScrubResponse> {
        self.replicas.scrub_step(&request).await
    }
}
