//! Requests that restore a backup. They need the `container` permission on the containers that they name.

use crate::binary::with_media_type;
use crate::documents::{BatchCall, NewDocument, PutOptions};
use crate::leader_cache::cluster;
use crate::node_restore::restore_client;
use crate::{Client, ClientError};
use bytes::Bytes;
use phoenixmldb_proto::PublicError;
use phoenixmldb_proto::admin::{MarkAtomicRestoreRequest, MarkRestoreRequest};
use phoenixmldb_proto::v1::{
    DocumentInfo, ListHistoryRequest, ListHistoryResponse, PrepareRestoreRequest, PutDocumentRequest,
    PutDocumentResponse, PutResult, RestoreVersionsRequest,
};
use std::io;
use tokio::io::AsyncRead;

fn verbatim(container: &str, name: &str, options: PutOptions) -> PutDocumentRequest {
    PutDocumentRequest { verbatim: true, ..options.request(container, name) }
}

impl Client {
    /// Like [`Client::put_document_with`], for content that a read returned. It is stored as it is: whitespace is kept in
    /// any container, and it may exceed limits that did not apply when it was first stored.
    pub async fn restore_document(
        &self,
        container: &str,
        name: &str,
        content: impl Into<Bytes>,
        options: PutOptions,
    ) -> Result<PutDocumentResponse, ClientError> {
        self.put_content(verbatim(container, name, options), content.into()).await
    }

    /// Like [`Client::put_documents`], but stores content as [`Client::restore_document`] does, and replaces no document. If
    /// a document exists, the others on its shard fail with `DOCUMENT_EXISTS` too; with a shard key or a global index, all others.
    pub async fn restore_documents(
        &self,
        container: &str,
        documents: Vec<NewDocument>,
    ) -> Result<Vec<Result<DocumentInfo, PublicError>>, ClientError> {
        self.put_batch(container, documents, BatchCall::Restore).await
    }

    /// Like [`Client::restore_document`], but streams the content as in [`Client::put_document_from`].
    pub async fn restore_document_from<R: AsyncRead + Unpin>(
        &self,
        container: &str,
        name: &str,
        open: impl Fn() -> io::Result<R>,
        options: PutOptions,
    ) -> Result<PutDocumentResponse, ClientError> {
        self.put_stream(verbatim(container, name, options), open).await
    }

    /// Like [`Client::put_binary`], for a container that is being restored.
    pub async fn restore_binary(
        &self,
        container: &str,
        name: &str,
        media_type: &str,
        content: impl Into<Bytes>,
        options: PutOptions,
    ) -> Result<PutDocumentResponse, ClientError> {
        let put = with_media_type(verbatim(container, name, options), media_type)?;
        Box::pin(self.put_content(put, content.into())).await
    }

    /// Like [`Client::put_binary_from`], for a container that is being restored.
    pub async fn restore_binary_from<R: AsyncRead + Unpin>(
        &self,
        container: &str,
        name: &str,
        media_type: &str,
        open: impl Fn() -> io::Result<R>,
        options: PutOptions,
    ) -> Result<PutDocumentResponse, ClientError> {
        let put = with_media_type(verbatim(container, name, options), media_type)?;
        Box::pin(self.put_stream(put, open)).await
    }

    /// Lists one page of the retained versions of all documents of a container. It needs only the `get` permission.
    pub async fn list_history(&self, message: ListHistoryRequest) -> Result<ListHistoryResponse, ClientError> {
        self.run(None, |channel| {
            let request = self.request(message.clone());
            async move { Ok(restore_client(channel).list_history(request).await?.into_inner()) }
        })
        .await
    }

    /// Confirms that a container can take [`Client::restore_versions`], and makes its history begin at `oldest_timestamp`.
    ///
    /// Errors: `INVALID_ARGUMENT` unless [`Client::mark_atomic_restore`] has marked the container; it also fails until an
    /// upgrade from 0.6.0 is finalized.
    pub async fn prepare_restore(&self, container: &str, oldest_timestamp: Option<u64>) -> Result<(), ClientError> {
        self.run(None, |channel| {
            let request = self.request(PrepareRestoreRequest { container: container.to_owned(), oldest_timestamp });
            async move { restore_client(channel).prepare_restore(request).await.map(drop) }
        })
        .await
    }

    /// Stores versions with their original timestamps. The result of one that the container has already is `DOCUMENT_EXISTS`.
    pub async fn restore_versions(&self, message: RestoreVersionsRequest) -> Result<Vec<PutResult>, ClientError> {
        self.run(None, |channel| {
            let request = self.request(message.clone());
            async move { Ok(restore_client(channel).restore_versions(request).await?.into_inner().results) }
        })
        .await
    }

    /// Like [`Client::restore_versions`], for one put that has `original` set and may be too large for a batch.
    pub async fn restore_version(
        &self,
        put: PutDocumentRequest,
        content: Bytes,
    ) -> Result<PutDocumentResponse, ClientError> {
        self.put_content(put, content).await
    }

    /// Like [`Client::restore_version`], but streams the content as in [`Client::put_document_from`].
    pub async fn restore_version_from<R: AsyncRead + Unpin>(
        &self,
        put: PutDocumentRequest,
        open: impl Fn() -> io::Result<R>,
    ) -> Result<PutDocumentResponse, ClientError> {
        self.put_stream(put, open).await
    }

    /// Marks the containers of a restore as unfinished before they are created. Only the `restore_*` methods can then use their
    /// documents. To remove the marks, set `finished`, and pass a `restored_timestamp` from after the last write.
    ///
    /// Errors: `CONTAINER_EXISTS` if a container to be marked exists without this mark.
    pub async fn mark_atomic_restore(
        &self,
        mark: MarkRestoreRequest,
        restored_timestamp: u64,
    ) -> Result<(), ClientError> {
        self.run(None, |channel| {
            let request = self.request(MarkAtomicRestoreRequest { mark: Some(mark.clone()), restored_timestamp });
            async move { cluster(channel).mark_atomic_restore(request).await.map(drop) }
        })
        .await
    }
}
