//! Undoes deletions, or makes them final.

use crate::{Client, ClientError};
use phoenixmldb_proto::v1::deletion_service_client::DeletionServiceClient;
use phoenixmldb_proto::v1::purge_history_request::Documents;
use phoenixmldb_proto::v1::{
    DeletedContainer, GetDeletedContainerSizeRequest, GetDeletedContainerSizeResponse, ListDeletedContainersRequest,
    PurgeContainerRequest, PurgeDeletedContainerRequest, PurgeHistoryRequest, UndeleteContainerRequest,
};

impl Client {
    /// The deleted containers that can still be brought back, oldest deletion first.
    pub async fn list_deleted_containers(&self) -> Result<Vec<DeletedContainer>, ClientError> {
        self.run(None, |channel| {
            let request = self.request(ListDeletedContainersRequest {});
            async move {
                Ok(DeletionServiceClient::new(channel).list_deleted_containers(request).await?.into_inner().containers)
            }
        })
        .await
    }

    /// Brings the deleted container with this ID back, under a name that is free.
    pub async fn undelete_container(&self, id: u64, name: &str) -> Result<(), ClientError> {
        self.run(None, |channel| {
            let request = self.request(UndeleteContainerRequest { id, name: name.to_owned() });
            async move { DeletionServiceClient::new(channel).undelete_container(request).await.map(drop) }
        })
        .await
    }

    /// Erases the deleted containers of a name for good, and returns their number.
    pub async fn purge_container(&self, name: &str) -> Result<u32, ClientError> {
        self.run(None, |channel| {
            let request = self.request(PurgeContainerRequest { name: name.to_owned() });
            async move { Ok(DeletionServiceClient::new(channel).purge_container(request).await?.into_inner().purged) }
        })
        .await
    }

    /// Erases the deleted container with this ID for good, and returns whether it was still retained.
    pub async fn purge_deleted_container(&self, id: u64) -> Result<bool, ClientError> {
        self.run(None, |channel| {
            let request = self.request(PurgeDeletedContainerRequest { id });
            async move {
                Ok(DeletionServiceClient::new(channel).purge_deleted_container(request).await?.into_inner().purged > 0)
            }
        })
        .await
    }

    /// Counts the documents of the deleted container with this ID.
    pub async fn deleted_container_size(&self, id: u64) -> Result<GetDeletedContainerSizeResponse, ClientError> {
        self.run(None, |channel| {
            let request = self.request(GetDeletedContainerSizeRequest { id });
            async move { Ok(DeletionServiceClient::new(channel).get_deleted_container_size(request).await?.into_inner()) }
        })
        .await
    }

    /// Erases all earlier versions of deleted documents for good. Errors: `REFUSED` if one of the documents exists.
    pub async fn purge_history(&self, container: &str, documents: Documents) -> Result<(), ClientError> {
        self.run(None, |channel| {
            let request = self
                .request(PurgeHistoryRequest { container: container.to_owned(), documents: Some(documents.clone()) });
            async move { DeletionServiceClient::new(channel).purge_history(request).await.map(drop) }
        })
        .await
    }
}
