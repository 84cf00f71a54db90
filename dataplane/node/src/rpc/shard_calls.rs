//! Answers the calls of other nodes that `transport/calls.rs` lists, however they have arrived.

use crate::error::failed;
use crate::replicas::Replicas;
use crate::statistics::statistics_to_wire;
use crate::timestamps::Timestamps;
use crate::transport::changes_wire::{position_from_wire, position_to_wire, version_to_wire};
use crate::transport::{
    fragment_wire, open_to_wire, read_from_wire, running_query_to_wire, served_to_wire, stored_to_wire, totals_wire,
    unfinished_to_wire, wanted_from_wire,
};
use bytes::Bytes;
use phoenixmldb_coordinator::{Coordinator, TransportError};
use phoenixmldb_proto::internal::{
    GrantRequest, GrantResponse, IndexCounts, KillQueryRequest, KillQueryResponse, PinRequest, PinResponse,
    QueriesRequest, QueriesResponse, QueryTotalsResponse, ReadIndexesRequest, ReadIndexesResponse, ScrubRequest,
    ScrubResponse, ShardBlocksRequest, ShardBlocksResponse, ShardChangesRequest, ShardChangesResponse,
    ShardCountRequest, ShardCountResponse, ShardDigestRequest, ShardDigestResponse, ShardGetManyRequest,
    ShardGetManyResponse, ShardGetRequest, ShardGetResponse, ShardIndexCountsRequest, ShardIndexCountsResponse,
    ShardListRequest, ShardListResponse, ShardRefreshRequest, ShardRefreshResponse, ShardResolvedRequest,
    ShardResolvedResponse, ShardRevisionRequest, ShardRevisionResponse, ShardStatisticsResponse,
    ShardTransactionRequest, ShardTransactionResponse, ShardVersionsRequest, ShardVersionsResponse, ShardWriteRequest,
    ShardWriteResponse, TransactionsRequest, TransactionsResponse,
};
use phoenixmldb_protocol::transport::{
    self, BatchReadRequest, BlocksRequest, ContentWanted, PageRequest, RefreshRequest, Validation,
};
use phoenixmldb_shard::txn::ReadSet;
use phoenixmldb_shard::{Outcome, ShardCommand};
use phoenixmldb_types::{ContainerId, DocumentName, IndexKey, ShardId, Timestamp, TxnId};
use std::sync::Arc;
use std::time::Duration;

type Answer<T> = Result<T, TransportError>;

pub(super) struct ShardCalls {
    pub(super) replicas: Arc<Replicas>,
    pub(super) timestamps: Timestamps,
    pub(super) coordinator: Coordinator,
}

fn txn_id(anchor: u32, start_ts: u64) -> TxnId {
    TxnId { anchor: ShardId(anchor), start_ts: Timestamp(start_ts) }
}

pub(super) fn name(text: &str) -> Answer<DocumentName> {
    DocumentName::parse(text).map_err(|error| failed(&error))
}

impl ShardCalls {
    pub(super) async fn write(&self, request: ShardWriteRequest) -> Answer<ShardWriteResponse> {
        let command = ShardCommand::from_bytes(&request.command);
        let command = command.map_err(|error| failed(&error))?;
        let outcome = self.replicas.write(ShardId(request.shard), command, &self.timestamps).await?;
        Ok(ShardWriteResponse { outcome: Bytes::from(outcome.to_bytes()) })
    }

    pub(super) async fn get(&self, request: ShardGetRequest) -> Answer<ShardGetResponse> {
        let (shard, container) = (ShardId(request.shard), ContainerId(request.container));
        let how = read_from_wire(request.read_timestamp, request.stale, request.is_snapshot);
        let name = name(&request.name)?;
        let content = match request.beginning_is_enough {
            true => ContentWanted::Beginning,
            false => ContentWanted::whole_if(request.with_content),
        };
        let (found, served) = self.replicas.get(shard, container, &name, how, content).await?;
        let read = Some(served_to_wire(served));
        let Some((stored, content)) = found else {
            return Ok(ShardGetResponse { info: None, encoded: Bytes::new(), read });
        };
        let encoded = content.map(|content| Bytes::from(content.to_bytes())).unwrap_or_default();
        Ok(ShardGetResponse { info: Some(stored_to_wire(&stored)), encoded, read })
    }

    pub(super) async fn list(&self, request: ShardListRequest) -> Answer<ShardListResponse> {
        let (shard, container) = (ShardId(request.shard), ContainerId(request.container));
        let how = read_from_wire(request.read_timestamp, request.stale, request.is_snapshot);
        let after = Some(request.after.as_str()).filter(|after| !after.is_empty());
        let wanted = PageRequest {
            container,
            prefix: &request.prefix,
            delimiter: &request.delimiter,
            after,
            count: request.limit,
            read: how,
            schema_revision: request.schema_revision,
        };
        let page = self.replicas.list(shard, wanted).await?;
        Ok(ShardListResponse {
            documents: page.documents.iter().map(stored_to_wire).collect(),
            more: page.more,
            read: Some(served_to_wire(page.served)),
        })
    }

    pub(super) async fn versions(&self, request: ShardVersionsRequest) -> Answer<ShardVersionsResponse> {
        let ShardVersionsRequest { shard, container, name: text, read_timestamp, limit, all_after, stale, .. } =
            request;
        let scope = match all_after {
            None => transport::VersionScope::Document(name(&text)?),
            Some(_) if text.is_empty() => transport::VersionScope::All { after: None },
            Some(version) => transport::VersionScope::All { after: Some((name(&text)?, Timestamp(version))) },
        };
        let request = transport::ShardVersionsRequest {
            container: ContainerId(container),
            scope,
            is_stale: stale,
            at: Timestamp(read_timestamp),
            count: limit,
        };
        let found = self.replicas.versions(ShardId(shard), &request).await?;
        Ok(ShardVersionsResponse {
            versions: found.versions.iter().map(version_to_wire).collect(),
            floor: found.floor.0,
        })
    }

    pub(super) async fn count(&self, request: ShardCountRequest) -> Answer<ShardCountResponse> {
        let (shard, container) = (ShardId(request.shard), ContainerId(request.container));
        let (documents, bytes) = match request.is_deleted {
            true => self.replicas.count_deleted(shard, container).await?,
            false => self.replicas.count(shard, container).await?,
        };
        Ok(ShardCountResponse { documents, bytes })
    }

    pub(super) async fn digest(&self, request: ShardDigestRequest) -> Answer<ShardDigestResponse> {
        let ShardDigestRequest { shard, container, read_timestamp, .. } = request;
        let digest = self.replicas.digest(ShardId(shard), ContainerId(container), Timestamp(read_timestamp)).await?;
        Ok(ShardDigestResponse { digest: digest.0 })
    }

    pub(super) async fn statistics(&self, request: ShardCountRequest) -> Answer<ShardStatisticsResponse> {
        let ShardCountRequest { context, shard, container, .. } = request;
        let limit = Duration::from_millis(context.as_ref().map_or(0, |context| context.remaining_ms));
        self.replicas.statistics(ShardId(shard), ContainerId(container), limit).await.map(statistics_to_wire)
    }

    pub(super) async fn revision(&self, request: ShardRevisionRequest) -> Answer<ShardRevisionResponse> {
        let containers = Vec::from_iter(request.containers.into_iter().map(ContainerId));
        Ok(ShardRevisionResponse { revision: self.replicas.revision(ShardId(request.shard), &containers).await? })
    }

    pub(super) async fn index_counts(&self, request: ShardIndexCountsRequest) -> Answer<ShardIndexCountsResponse> {
        let indexes: Vec<IndexKey> = request.indexes.into_iter().map(IndexKey).collect();
        let counts = self.replicas.index_counts(ShardId(request.shard), ContainerId(request.container), &indexes);
        let counts = counts.await?.into_iter().map(|(unfit, unspecific)| IndexCounts { unfit, unspecific });
        Ok(ShardIndexCountsResponse { counts: counts.collect() })
    }

    pub(super) async fn resolved(&self, request: ShardResolvedRequest) -> Answer<ShardResolvedResponse> {
        let served = self.replicas.resolved(ShardId(request.shard))?;
        Ok(ShardResolvedResponse { read: Some(served_to_wire(served)) })
    }

    pub(super) async fn read_indexes(&self, request: ReadIndexesRequest) -> Answer<ReadIndexesResponse> {
        let ReadIndexesRequest { shards, read_timestamp, .. } = request;
        Ok(ReadIndexesResponse { indexes: self.replicas.read_indexes(&shards, Timestamp(read_timestamp)).await })
    }

    pub(super) async fn refresh(&self, request: ShardRefreshRequest) -> Answer<ShardRefreshResponse> {
        let txn = txn_id(request.anchor, request.start_timestamp);
        let decode = |reads: &[u8]| ReadSet::from_bytes(reads).map_err(|error| failed(&error));
        let reads = decode(&request.reads)?;
        let other_reads = request.others.iter().map(|other| decode(&other.reads)).collect::<Answer<Vec<_>>>()?;
        let others = Vec::from_iter(request.others.iter().map(|other| ShardId(other.shard)).zip(&other_reads));
        let (shard, commit_ts) = (ShardId(request.shard), Timestamp(request.commit_timestamp));
        let selections =
            request.selections.iter().map(|selection| fragment_wire::request_from_wire(selection).map(Arc::new));
        let selections: Vec<_> = selections.collect::<Result<_, _>>()?;
        let (since, is_held) = (txn.start_ts.max(Timestamp(request.since_timestamp)), request.is_held);
        let asked = RefreshRequest { txn, reads: &reads, selections: &selections, since, commit_ts, is_held };
        let (outcome, validated) = match self.replicas.refresh_all(shard, asked, &others, &self.timestamps).await? {
            Validation::Passed(shards) => (Outcome::Done, shards.into_iter().map(|shard| shard.0).collect()),
            Validation::Refused(refusal) => (Outcome::Refused(refusal), Vec::new()),
        };
        Ok(ShardRefreshResponse { outcome: Bytes::from(outcome.to_bytes()), validated })
    }

    pub(super) async fn transactions(&self, _: TransactionsRequest) -> Answer<TransactionsResponse> {
        Ok(TransactionsResponse {
            open: self.coordinator.open_transactions().iter().map(open_to_wire).collect(),
            unfinished: self.replicas.unfinished()?.iter().map(unfinished_to_wire).collect(),
        })
    }

    pub(super) async fn queries(&self, _: QueriesRequest) -> Answer<QueriesResponse> {
        let queries = self.coordinator.own_queries();
        Ok(QueriesResponse { queries: queries.into_iter().map(running_query_to_wire).collect() })
    }

    pub(super) async fn query_totals(&self, _: QueriesRequest) -> Answer<QueryTotalsResponse> {
        Ok(totals_wire::to_wire(self.coordinator.own_query_totals()))
    }

    pub(super) async fn kill_query(&self, request: KillQueryRequest) -> Answer<KillQueryResponse> {
        Ok(KillQueryResponse { killed: self.coordinator.kill_own_query(request.number) })
    }

    pub(super) async fn pin(&self, request: PinRequest) -> Answer<PinResponse> {
        self.coordinator.snapshot_pins().renew(Timestamp(request.timestamp), tokio::time::Instant::now());
        Ok(PinResponse {})
    }

    pub(super) async fn transaction(&self, request: ShardTransactionRequest) -> Answer<ShardTransactionResponse> {
        let txn = txn_id(request.anchor, request.start_timestamp);
        let (status, participants) = self.replicas.transaction(ShardId(request.shard), txn).await?;
        Ok(ShardTransactionResponse {
            outcome: Bytes::from(Outcome::Transaction(status).to_bytes()),
            participants: participants.into_iter().map(|shard| shard.0).collect(),
        })
    }

    pub(super) async fn grant(&self, request: GrantRequest) -> Answer<GrantResponse> {
        let first = self.replicas.grant(request.count).await?;
        Ok(GrantResponse { first: first.0 })
    }

    pub(super) async fn get_many(&self, request: ShardGetManyRequest) -> Answer<ShardGetManyResponse> {
        let ShardGetManyRequest { shard, container, names, read_timestamp, stale, is_snapshot, bytes_max, .. } =
            request;
        let request = BatchReadRequest {
            container: ContainerId(container),
            names: names.iter().map(|text| name(text)).collect::<Result<_, _>>()?,
            read: read_from_wire(read_timestamp, stale, is_snapshot),
            bytes_max,
        };
        let found = self.replicas.get_many(ShardId(shard), &request).await?;
        let documents = found.into_iter().map(|(stored, content)| ShardGetResponse {
            info: Some(stored_to_wire(&stored)),
            encoded: content.map(|content| Bytes::from(content.to_bytes())).unwrap_or_default(),
            read: None,
        });
        Ok(ShardGetManyResponse { documents: documents.collect() })
    }

    pub(super) async fn blocks(&self, request: ShardBlocksRequest) -> Answer<ShardBlocksResponse> {
        let ShardBlocksRequest { shard, container, name: text, version, places, is_repair, wanted, .. } = request;
        let (container, version) = (ContainerId(container), Timestamp(version));
        let wanted = wanted.map(wanted_from_wire);
        let request = BlocksRequest { container, name: name(&text)?, version, places, is_repair, wanted };
        let blocks = self.replicas.blocks(ShardId(shard), &request).await?;
        Ok(ShardBlocksResponse { blocks: blocks.into_iter().map(Bytes::from).collect() })
    }

    pub(super) async fn changes(&self, request: ShardChangesRequest) -> Answer<ShardChangesResponse> {
        let ShardChangesRequest { shard, container, prefix, after, until, limit, .. } = request;
        let request = transport::ShardChangesRequest {
            container: ContainerId(container),
            prefix,
            after: position_from_wire(after)?,
            until: Timestamp(until),
            count: limit,
        };
        let found = self.replicas.changes(ShardId(shard), &request).await?;
        Ok(ShardChangesResponse {
            versions: found.versions.iter().map(version_to_wire).collect(),
            complete: Some(position_to_wire(&found.complete)),
            resolved: found.resolved.0,
        })
    }

    pub(super) async fn scrub(&self, request: ScrubRequest) -> Answer<ScrubResponse> {
        self.replicas.scrub_step(&request).await
    }
}
