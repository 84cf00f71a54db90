//! `DeletionService`.

use super::context::for_caller;
use super::wire::invalid;
use crate::error::status;
use crate::maintenance::cluster::retention_ms;
use phoenixmldb_coordinator::{Coordinator, Purged};
use phoenixmldb_proto::deadline::limit;
use phoenixmldb_proto::v1::deletion_service_server::DeletionService;
use phoenixmldb_proto::v1::purge_history_request::Documents;
use phoenixmldb_proto::v1::{
    DeletedContainer, GetDeletedContainerSizeRequest, GetDeletedContainerSizeResponse, ListDeletedContainersRequest,
    ListDeletedContainersResponse, PurgeContainerRequest, PurgeContainerResponse, PurgeDeletedContainerRequest,
    PurgeHistoryRequest, PurgeHistoryResponse, UndeleteContainerRequest, UndeleteContainerResponse,
};
use phoenixmldb_types::ContainerId;
use tonic::{Request, Response, Status};

pub(crate) struct DeletionRpc {
    pub(crate) coordinator: Coordinator,
    /// The history that every container has.
    pub(crate) history_ms: u64,
}

#[phoenixmldb_types::boxed]
impl DeletionService for DeletionRpc {
    async fn list_deleted_containers(
        &self,
        request: Request<ListDeletedContainersRequest>,
    ) -> Result<Response<ListDeletedContainersResponse>, Status> {
        let deleted = for_caller(&self.coordinator, &request)?.deleted_containers().await.map_err(status)?;
        let containers = deleted.iter().map(|one| DeletedContainer {
            name: one.container.name.to_string(),
            id: one.container.id.0,
            created_ms: one.container.created_ms,
            deleted_ms: one.deleted_ms,
            retained_until_ms: one.deleted_ms + retention_ms(one, self.history_ms),
            deleted_timestamp: one.deleted_at.0,
        });
        Ok(Response::new(ListDeletedContainersResponse { containers: containers.collect() }))
    }

    async fn undelete_container(
        &self,
        request: Request<UndeleteContainerRequest>,
    ) -> Result<Response<UndeleteContainerResponse>, Status> {
        let coordinator = for_caller(&self.coordinator, &request)?;
        let UndeleteContainerRequest { id, name } = request.get_ref();
        coordinator.undelete_container(ContainerId(*id), name, limit(&request)).await.map_err(status)?;
        Ok(Response::new(UndeleteContainerResponse {}))
    }

    async fn purge_container(
        &self,
        request: Request<PurgeContainerRequest>,
    ) -> Result<Response<PurgeContainerResponse>, Status> {
        let coordinator = for_caller(&self.coordinator, &request)?;
        let purged = coordinator.purge_container(&request.get_ref().name, limit(&request)).await.map_err(status)?;
        Ok(Response::new(PurgeContainerResponse { purged: u32::try_from(purged).unwrap_or(u32::MAX) }))
    }

    async fn purge_deleted_container(
        &self,
        request: Request<PurgeDeletedContainerRequest>,
    ) -> Result<Response<PurgeContainerResponse>, Status> {
        let coordinator = for_caller(&self.coordinator, &request)?;
        let purged = coordinator.purge_deleted_container(ContainerId(request.get_ref().id), limit(&request));
        Ok(Response::new(PurgeContainerResponse { purged: u32::from(purged.await.map_err(status)?) }))
    }

    async fn get_deleted_container_size(
        &self,
        request: Request<GetDeletedContainerSizeRequest>,
    ) -> Result<Response<GetDeletedContainerSizeResponse>, Status> {
        let coordinator = for_caller(&self.coordinator, &request)?;
        let size = coordinator.deleted_container_size(ContainerId(request.get_ref().id), limit(&request));
        let (documents, bytes) = size.await.map_err(status)?;
        Ok(Response::new(GetDeletedContainerSizeResponse { documents, bytes }))
    }

    async fn purge_history(
        &self,
        request: Request<PurgeHistoryRequest>,
    ) -> Result<Response<PurgeHistoryResponse>, Status> {
        let coordinator = for_caller(&self.coordinator, &request)?;
        let PurgeHistoryRequest { container, documents } = request.get_ref();
        let documents = match documents {
            Some(Documents::Name(name)) => Purged::Name(name),
            Some(Documents::Prefix(prefix)) => Purged::Prefix(prefix),
            None => return Err(invalid("documents", "set either name or prefix")),
        };
        coordinator.purge_history(container, documents, limit(&request)).await.map_err(status)?;
        Ok(Response::new(PurgeHistoryResponse {}))
    }
}
