//! `RestoreService` on the client port: lists and restores versions, and stages a backup for the new replicas of this node.

use super::changes::version_to_wire;
use super::context::{for_caller, note_document};
use super::documents::{new_document_from_wire, original_from_wire, results_to_wire};
use super::wire::{consistency_from_wire, invalid, media_type_from_wire};
use crate::error::status;
use crate::limits::{DIRECTORY_REPAIR_PAGE_MS_MAX, UPLOAD_SILENCE_MS_MAX};
use crate::metrics::counters::{Method, NodeCounters};
use crate::replicas::Replicas;
use crate::scrub::restore::ReplicaRestorer;
use phoenixmldb_coordinator::documents::{RestoredKind, RestoredVersion};
use phoenixmldb_coordinator::{Coordinator, CoordinatorError, HistoryRequest};
use phoenixmldb_proto::v1::restore_service_server::RestoreService;
use phoenixmldb_proto::v1::{
    self, ChangeKind, CheckDirectoryRequest, CheckDirectoryResponse, DigestContainerRequest, DigestContainerResponse,
    EndRestoreRequest, EndRestoreResponse, GetAgeCutoffRequest, GetAgeCutoffResponse, HistoryPosition,
    ListHistoryRequest, ListHistoryResponse, PinSnapshotRequest, PinSnapshotResponse, PrepareRestoreRequest,
    PrepareRestoreResponse, PutDocumentsResponse, RepairDirectoryRequest, RepairDirectoryResponse,
    RestoreReplicaRequest, RestoreReplicaResponse, RestoreVersionsRequest, StageBackupRequest, StageBackupResponse,
    StagedPiece,
};
use phoenixmldb_proto::{PublicError, deadline};
use phoenixmldb_raft::blocking;
use phoenixmldb_store::KvError;
use phoenixmldb_types::{Code, Connection, DocumentName, HashRange, NodeName, ShardId, Timestamp};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::runtime::Handle;
use tonic::{Request, Response, Status, Streaming};

pub struct RestoreRpc {
    coordinator: Coordinator,
    replicas: Arc<Replicas>,
    restorer: Arc<ReplicaRestorer>,
    counters: Arc<NodeCounters>,
}

fn version_from_wire(version: &v1::RestoredVersion) -> Result<RestoredVersion<'_>, Status> {
    let (Some(document), Some(original)) = (&version.document, &version.original) else {
        return Err(invalid("versions", "each needs a document and its original version"));
    };
    let kind = match version.kind() {
        ChangeKind::Delete if version.expired => RestoredKind::Expire,
        ChangeKind::Delete => RestoredKind::Delete,
        ChangeKind::Put | ChangeKind::Unspecified => RestoredKind::Put,
    };
    Ok(RestoredVersion { document: new_document_from_wire(document)?, kind, original: original_from_wire(original) })
}

impl RestoreRpc {
    #[must_use]
    pub(crate) fn new(
        coordinator: Coordinator,
        replicas: Arc<Replicas>,
        restorer: Arc<ReplicaRestorer>,
        counters: Arc<NodeCounters>,
    ) -> Self {
        Self { coordinator, replicas, restorer, counters }
    }

    async fn restore(
        &self,
        request: Request<RestoreVersionsRequest>,
    ) -> Result<Response<PutDocumentsResponse>, Status> {
        let RestoreVersionsRequest { container, versions } = request.get_ref();
        let versions = versions.iter().map(version_from_wire).collect::<Result<Vec<_>, _>>()?;
        for at in 0..versions.len() {
            note_document(&request, |asked| {
                (&asked.container, asked.versions[at].document.as_ref().map_or("", |document| &document.name))
            });
        }
        let _reservation =
            self.counters.reserve_put(versions.iter().map(|version| version.document.content.len()).sum())?;
        let coordinator = for_caller(&self.coordinator, &request)?;
        let results = coordinator.restore_versions(container, &versions, deadline::limit(&request)).await;
        results.map(|results| results_to_wire(results, coordinator.caller())).map_err(status)
    }
}

/// The pieces of a request stream, for a thread that may block.
struct Pieces {
    messages: Streaming<StageBackupRequest>,
    buffered: std::vec::IntoIter<StagedPiece>,
    runtime: Handle,
}

impl Pieces {
    fn next(&mut self) -> Result<Option<StagedPiece>, Status> {
        loop {
            if let Some(piece) = self.buffered.next() {
                return Ok(Some(piece));
            }
            let limit = Duration::from_millis(UPLOAD_SILENCE_MS_MAX);
            let message = self.runtime.block_on(async { tokio::time::timeout(limit, self.messages.message()).await });
            let silent = |_| Status::deadline_exceeded(format!("no message was received for {} s", limit.as_secs()));
            let Some(message) = message.map_err(silent)?? else { return Ok(None) };
            self.buffered = message.pieces.into_iter();
        }
    }
}

fn cannot_stage(error: KvError) -> Status {
    let error = PublicError::new(Code::Internal, format!("cannot stage the backup: {error}"));
    error.help("check the node's disk, or use: phoenixmldb-cluster rebuild-node").into()
}

/// Stages all documents of the stream, and returns their number.
fn stage(replicas: &Replicas, mut pieces: Pieces) -> Result<u64, Status> {
    let staging = replicas.seeds().begin_staging().map_err(cannot_stage)?;
    let mut documents = 0;
    while let Some(first) = pieces.next()? {
        let media_type = media_type_from_wire(&first.media_type)?;
        let mut ready = Some(first);
        let mut has_ended = false;
        let mut failure: Option<Status> = None;
        let mut next_text = || {
            if has_ended || failure.is_some() {
                return None;
            }
            if replicas.is_disk_full() {
                let error = PublicError::new(Code::ReadOnly, "the node's disk has no room to stage the backup");
                failure = Some(error.help("free disk space, or use: phoenixmldb-cluster rebuild-node").into());
                return None;
            }
            let piece = ready.take().or_else(|| pieces.next().map_err(|status| failure = Some(status)).ok()?);
            has_ended = piece.as_ref().is_none_or(|piece| piece.ends_document);
            piece.map(|piece| Vec::from(piece.text))
        };
        staging.blocks.add_document(media_type, &mut next_text).map_err(cannot_stage)?;
        // The parser stops early at a malformed document.
        while next_text().is_some() {}
        failure.map_or(Ok(()), Err)?;
        documents += 1;
    }
    staging.complete();
    Ok(documents)
}

#[phoenixmldb_types::boxed]
impl RestoreService for RestoreRpc {
    async fn list_history(
        &self,
        request: Request<ListHistoryRequest>,
    ) -> Result<Response<ListHistoryResponse>, Status> {
        let ListHistoryRequest { container, at_timestamp, after, consistency } = request.get_ref();
        let position =
            |after: &HistoryPosition| DocumentName::parse(&after.name).map(|name| (name, Timestamp(after.version)));
        let wanted = HistoryRequest {
            container,
            at: Timestamp(*at_timestamp),
            consistency: consistency_from_wire(*consistency, &self.coordinator)?,
            after: after.as_ref().map(position).transpose().map_err(|error| invalid("after", error))?,
            // Set only by the task that writes a volume of a backup.
            range: request.extensions().get::<HashRange>().copied().unwrap_or(HashRange::ALL),
        };
        let coordinator = for_caller(&self.coordinator, &request)?;
        let container = wanted.container;
        let page = coordinator.list_history(wanted, deadline::limit(&request)).await.map_err(status)?;
        Ok(Response::new(ListHistoryResponse {
            versions: page
                .versions
                .iter()
                .map(|version| version_to_wire(version, container, coordinator.caller()))
                .collect(),
            next: page.next.map(|(name, version)| HistoryPosition { name: name.to_string(), version: version.0 }),
            oldest_timestamp: page.floor.0,
        }))
    }

    async fn prepare_restore(
        &self,
        request: Request<PrepareRestoreRequest>,
    ) -> Result<Response<PrepareRestoreResponse>, Status> {
        let coordinator = for_caller(&self.coordinator, &request)?;
        let PrepareRestoreRequest { container, oldest_timestamp } = request.get_ref();
        let floor = oldest_timestamp.map(Timestamp);
        coordinator.prepare_restore(container, floor, deadline::limit(&request)).await.map_err(status)?;
        Ok(Response::new(PrepareRestoreResponse {}))
    }

    async fn restore_versions(
        &self,
        request: Request<RestoreVersionsRequest>,
    ) -> Result<Response<PutDocumentsResponse>, Status> {
        self.counters.observe(Method::Put, self.restore(request)).await
    }

    async fn stage_backup(
        &self,
        request: Request<Streaming<StageBackupRequest>>,
    ) -> Result<Response<StageBackupResponse>, Status> {
        let pieces =
            Pieces { messages: request.into_inner(), buffered: Vec::new().into_iter(), runtime: Handle::current() };
        let replicas = self.replicas.clone();
        #[allow(clippy::disallowed_methods, reason = "it waits for the network and the disk")]
        let staged = tokio::task::spawn_blocking(move || stage(&replicas, pieces)).await;
        let documents = staged.map_err(|error| Status::internal(error.to_string()))??;
        Ok(Response::new(StageBackupResponse { documents }))
    }

    async fn restore_replica(
        &self,
        request: Request<RestoreReplicaRequest>,
    ) -> Result<Response<RestoreReplicaResponse>, Status> {
        let shard = ShardId(request.get_ref().shard);
        let restorer = self.restorer.clone();
        // A task of its own, because a client that goes away must not interrupt the removal of a replica.
        let step = tokio::spawn(async move { restorer.step(shard).await }).await;
        let restored = step.map_err(|error| Status::internal(error.to_string()))?.map_err(|reason| {
            PublicError::new(Code::Refused, format!("the replica of shard {shard} is not replaced: {reason}"))
                .help("retry once the cluster is healthy, or stop the node and empty its data directory first")
        })?;
        Ok(Response::new(RestoreReplicaResponse { restored }))
    }

    async fn end_restore(&self, _: Request<EndRestoreRequest>) -> Result<Response<EndRestoreResponse>, Status> {
        Ok(Response::new(blocking(|| self.replicas.seeds().end())))
    }

    async fn repair_directory(
        &self,
        request: Request<RepairDirectoryRequest>,
    ) -> Result<Response<RepairDirectoryResponse>, Status> {
        let coordinator = for_caller(&self.coordinator, &request)?;
        let RepairDirectoryRequest { container, shards, page_token } = request.into_inner();
        let shards: BTreeSet<ShardId> = shards.into_iter().map(ShardId).collect();
        let limit = Duration::from_millis(DIRECTORY_REPAIR_PAGE_MS_MAX);
        let page = coordinator.repair_directory(&container, &shards, &page_token, limit).await.map_err(status)?;
        let lost_names = page.names.iter().map(ToString::to_string).collect();
        Ok(Response::new(RepairDirectoryResponse { lost_names, next_page_token: page.next }))
    }

    async fn check_directory(
        &self,
        request: Request<CheckDirectoryRequest>,
    ) -> Result<Response<CheckDirectoryResponse>, Status> {
        let coordinator = for_caller(&self.coordinator, &request)?;
        let CheckDirectoryRequest { container, page_token } = request.get_ref();
        let page =
            coordinator.check_directory(container, page_token, deadline::limit(&request)).await.map_err(status)?;
        let inconsistent_names = page.names.iter().map(ToString::to_string).collect();
        Ok(Response::new(CheckDirectoryResponse { inconsistent_names, next_page_token: page.next }))
    }

    async fn digest_container(
        &self,
        request: Request<DigestContainerRequest>,
    ) -> Result<Response<DigestContainerResponse>, Status> {
        let coordinator = for_caller(&self.coordinator, &request)?;
        let DigestContainerRequest { container, at_timestamp } = request.get_ref();
        let digest =
            coordinator.digest(container, Timestamp(*at_timestamp), deadline::limit(&request)).await.map_err(status)?;
        Ok(Response::new(DigestContainerResponse { digest: digest.0 }))
    }

    async fn pin_snapshot(
        &self,
        request: Request<PinSnapshotRequest>,
    ) -> Result<Response<PinSnapshotResponse>, Status> {
        let coordinator = for_caller(&self.coordinator, &request)?;
        let PinSnapshotRequest { timestamp, backup } = request.get_ref();
        if *timestamp > 0 || backup.is_none() {
            coordinator.pin_snapshot(Timestamp(*timestamp), deadline::limit(&request)).await.map_err(status)?;
        }
        if let Some(report) = backup {
            coordinator.check_may_back_up().map_err(status)?;
            let address = request.extensions().get::<Connection>().map(|from| format!(" at {}", from.remote.ip()));
            let holder = format!("{}{}", coordinator.call().caller.shown(), address.unwrap_or_default());
            let stalled_node = NodeName::parse(&report.stalled_node).map(|name| name.to_string()).unwrap_or_default();
            let report = v1::BackupReport { holder, stalled_node, ..report.clone() };
            self.counters.backups().record(report, tokio::time::Instant::now());
        }
        Ok(Response::new(PinSnapshotResponse {}))
    }

    async fn get_age_cutoff(
        &self,
        request: Request<GetAgeCutoffRequest>,
    ) -> Result<Response<GetAgeCutoffResponse>, Status> {
        let silent = || status(CoordinatorError::ClockUnavailable { reason: "its leader does not respond".to_owned() });
        let ages = self.replicas.ages().await.ok_or_else(silent)?;
        Ok(Response::new(GetAgeCutoffResponse { timestamp: ages.older_than(request.get_ref().age_ms).0 }))
    }
}
