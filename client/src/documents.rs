//! Calls for containers and documents. Each call has the same name in every layer, down to the shard.

use crate::leader_cache::topology;
use crate::limits::MESSAGE_BYTES_MAX;
use crate::sign_in::Channel;
use crate::{Client, ClientError, LoadBalancing};
use bytes::Bytes;
use phoenixmldb_proto::PublicError;
use phoenixmldb_proto::v1::container_service_client::ContainerServiceClient;
use phoenixmldb_proto::v1::document_service_client::DocumentServiceClient;
use phoenixmldb_proto::v1::{
    self, Consistency, ContainerInfo, ContainerOptions, CreateContainerRequest, CreateContainerResponse,
    DeleteContainerRequest, DeleteDocumentRequest, DeleteDocumentResponse, DocumentExistsRequest,
    DocumentExistsResponse, DocumentFormat, DocumentInfo, GetContainerRequest, GetDocumentResponse,
    ListContainersRequest, ListDocumentsRequest, ListDocumentsResponse, Metadata, PutDocumentRequest,
    PutDocumentResponse, PutDocumentsRequest, PutResult,
};
use phoenixmldb_types::Code;
use phoenixmldb_types::limits::{DOCUMENT_BYTES_MAX, STREAMED_DOCUMENT_BYTES_MAX};
use std::collections::BTreeMap;
use std::sync::Arc;

/// Under which condition a document is stored, and with which metadata.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PutOptions {
    /// Refuse with `DOCUMENT_EXISTS` if the document exists.
    pub no_overwrite: bool,
    /// Refuse with `VERSION_CONFLICT` unless the document has this version. 0: unless it does not exist.
    pub if_version: Option<u64>,
    /// Metadata by key, which replaces all that the document has. `None` leaves it as it is.
    pub metadata: Option<BTreeMap<String, String>>,
}

impl PutOptions {
    /// The request for a put, without its content and its number.
    pub(crate) fn request(self, container: &str, name: &str) -> PutDocumentRequest {
        PutDocumentRequest {
            container: container.to_owned(),
            name: name.to_owned(),
            overwrite: Some(!self.no_overwrite),
            if_version: self.if_version,
            metadata: self.metadata.map(|values| Metadata { values }),
            ..PutDocumentRequest::default()
        }
    }
}

/// A document for [`Client::put_documents`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NewDocument {
    /// Its name in the container.
    pub name: String,
    /// Its text, XML or JSON.
    pub content: Bytes,
    /// Metadata by key, which replaces all that the document has. `None` leaves it as it is.
    pub metadata: Option<BTreeMap<String, String>>,
}

/// A change of a document's metadata. Values are removed first, and then set.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MetadataChange {
    /// Remove all values.
    pub replace: bool,
    /// Remove the values of these keys. A key without a value is no error.
    pub remove: Vec<String>,
    /// Set these values. A key is a word, or a word in a namespace: `status`, `billing:status`.
    pub set: BTreeMap<String, String>,
}

/// How a document is read. By default: its newest version, strongly while the shard has a quorum, in the format in
/// which it was put.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ReadOptions {
    /// What is read while the shard has no quorum. Unspecified: the last replicated state, and the answer says so.
    pub consistency: Consistency,
    /// Read the document as it was at this timestamp, at most 20 minutes back. An older one is refused with
    /// `TIMESTAMP_TOO_OLD`.
    pub at_timestamp: Option<u64>,
    /// The document's shard key, in a container with a path to one. The read then goes to the shard without looking the
    /// name up first.
    pub shard_key: Option<String>,
    /// XML or JSON. JSON is refused for a document that was put as XML.
    pub format: DocumentFormat,
}

/// Which documents a page lists. By default: the first 1,000 of the container.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ListOptions {
    /// Only documents whose names begin with this text.
    pub prefix: String,
    /// Largest number of documents in the page, from 1 to 10,000. 0 stands for 1,000.
    pub page_size: u32,
    /// The `next_page_token` of the page before. Empty: the first page. All pages show the documents at the timestamp
    /// of the first.
    pub page_token: String,
    /// What is read while a shard has no quorum, as in [`ReadOptions`].
    pub consistency: Consistency,
    /// List the documents as they were at this timestamp, at most 20 minutes back.
    pub at_timestamp: Option<u64>,
}

/// Refuses a document that is longer than any node accepts, before it is sent.
pub(crate) fn within_bound(content: impl Into<Bytes>, bytes_max: usize) -> Result<Bytes, ClientError> {
    let content = content.into();
    if content.len() <= bytes_max {
        return Ok(content);
    }
    let message = format!("the document has {} bytes; {bytes_max} is the bound", content.len());
    let error = Box::new(PublicError::new(Code::TooLarge, message).help("divide it"));
    Err(ClientError::Refused { error, node: String::new(), attempts: 0 })
}

pub(crate) fn documents_client(channel: Channel) -> DocumentServiceClient<Channel> {
    DocumentServiceClient::new(channel)
        .max_decoding_message_size(MESSAGE_BYTES_MAX)
        .max_encoding_message_size(MESSAGE_BYTES_MAX)
}

fn containers(channel: Channel) -> ContainerServiceClient<Channel> {
    ContainerServiceClient::new(channel)
}

/// A random id, the same in all attempts of a call on a container, so that the call is applied once.
pub(crate) fn call_id() -> Option<Bytes> {
    Some(Bytes::copy_from_slice(&rand::random::<[u8; 16]>()))
}

impl Client {
    /// Creates a container. Like [`Client::put_document_with`] the call is applied at most once.
    ///
    /// With `if_not_exists` an existing container with the same options is no error. Refusals: `CONTAINER_EXISTS`;
    /// `INVALID_ARGUMENT` for an invalid shard key path, with the position in it.
    pub async fn create_container(
        &self,
        name: &str,
        options: ContainerOptions,
        if_not_exists: bool,
    ) -> Result<CreateContainerResponse, ClientError> {
        let (name, options, call_id) = (name.to_owned(), Some(options), call_id());
        let message = CreateContainerRequest { name, options, if_not_exists, call_id };
        self.run_on_container(|channel| {
            let request = self.request(message.clone());
            async move { Ok(containers(channel).create_container(request).await?.into_inner()) }
        })
        .await
    }

    /// The options of a container, and how many documents and bytes are in it. Refusal: `CONTAINER_NOT_FOUND`.
    pub async fn get_container(&self, name: &str) -> Result<ContainerInfo, ClientError> {
        let message = GetContainerRequest { name: name.to_owned() };
        self.run(None, |channel| {
            let request = self.request(message.clone());
            async move { Ok(containers(channel).get_container(request).await?.into_inner().container.unwrap_or_default()) }
        })
        .await
    }

    /// All containers, sorted by name. `with_counts` adds how many documents and bytes are in each. Only the leaders of
    /// the shards know that: without a quorum the call is refused then, and succeeds without counts.
    pub async fn list_containers(&self, with_counts: bool) -> Result<Vec<ContainerInfo>, ClientError> {
        self.run(None, |channel| {
            let request = self.request(ListContainersRequest { with_counts });
            async move { Ok(containers(channel).list_containers(request).await?.into_inner().containers) }
        })
        .await
    }

    /// Deletes a container and its documents. Like [`Client::put_document_with`] the call is applied at most once.
    /// Returns false if `if_exists` is set and there was no such container. Refusal: `CONTAINER_NOT_FOUND` unless
    /// `if_exists` is set.
    pub async fn delete_container(&self, name: &str, if_exists: bool) -> Result<bool, ClientError> {
        let message = DeleteContainerRequest { name: name.to_owned(), if_exists, call_id: call_id() };
        self.run_on_container(|channel| {
            let request = self.request(message.clone());
            async move { Ok(containers(channel).delete_container(request).await?.into_inner().deleted) }
        })
        .await
    }

    /// The leader of the document's shard, if the options send reads to leaders.
    pub(crate) fn reader_of(&self, container: &str, name: &str) -> Option<Arc<str>> {
        match self.options().load_balancing {
            LoadBalancing::Leader => self.leader_of(container, name),
            LoadBalancing::RoundRobin | LoadBalancing::Random | LoadBalancing::Nearest => None,
        }
    }

    /// The leader of the document's shard, if it is known and has answered this client before.
    pub(crate) fn leader_of(&self, container: &str, name: &str) -> Option<Arc<str>> {
        if self.inner.leaders.is_due() {
            let client = self.clone();
            tokio::spawn(async move {
                // After a failure a later call asks again.
                if let Ok(topology) = client.run(None, topology).await {
                    client.inner.leaders.learn(&topology);
                }
            });
        }
        self.inner.leaders.leader(container, name).filter(|address| self.inner.pool.trusts(address))
    }

    /// Stores a document, XML or JSON, and replaces the version that exists. As [`Client::put_document_with`] without a
    /// condition.
    pub async fn put_document(
        &self,
        container: &str,
        name: &str,
        content: impl Into<Bytes>,
    ) -> Result<PutDocumentResponse, ClientError> {
        self.put_document_with(container, name, content, PutOptions::default()).await
    }

    /// Stores a document, XML or JSON, under a condition. The answer has the document's new version.
    ///
    /// The write is applied at most once, however many attempts it takes. After an error [`ClientError::leaves_open`]
    /// says whether it may have been applied.
    ///
    /// Refusals: `CONTAINER_NOT_FOUND`, `MALFORMED_DOCUMENT` with line and column, `TOO_LARGE` above 1 GiB, and those
    /// of the condition. A document of more than 64 MiB is sent as in [`Client::put_document_from`].
    pub async fn put_document_with(
        &self,
        container: &str,
        name: &str,
        content: impl Into<Bytes>,
        options: PutOptions,
    ) -> Result<PutDocumentResponse, ClientError> {
        let content = within_bound(content, STREAMED_DOCUMENT_BYTES_MAX)?;
        if content.len() > DOCUMENT_BYTES_MAX {
            let open = || Ok(std::io::Cursor::new(content.clone()));
            return Box::pin(self.put_document_from(container, name, open, options)).await;
        }
        let ticket = self.inner.session.begin();
        let message = PutDocumentRequest { content, ..options.request(container, name) };
        let leader = self.leader_of(container, name);
        self.run_write(leader.as_deref(), |channel| {
            let write_id = Some(ticket.write_id());
            let request = self.request(PutDocumentRequest { write_id, ..message.clone() });
            async move { Ok(documents_client(channel).put_document(request).await?.into_inner()) }
        })
        .await
    }

    /// Stores many documents, each of which replaces the one that exists, and returns what has become of each, in their order. One
    /// call writes a shard's log once for all of its documents, so this is the fast way to load a container: up to
    /// [`BATCH_DOCUMENTS_MAX`](phoenixmldb_types::limits::BATCH_DOCUMENTS_MAX) documents with
    /// [`BATCH_BYTES_MAX`](phoenixmldb_types::limits::BATCH_BYTES_MAX) bytes of text at a time.
    ///
    /// Refusals of single documents: `MALFORMED_DOCUMENT`, `INVALID_ARGUMENT` for a name, `TXN_CONFLICT`. Refusals of the whole
    /// call: `CONTAINER_NOT_FOUND`; `TOO_LARGE`; `INVALID_ARGUMENT` for a container with a shard key path, whose documents are put
    /// one by one. After an error some of the documents may be stored; the same call again is safe.
    pub async fn put_documents(
        &self,
        container: &str,
        documents: Vec<NewDocument>,
    ) -> Result<Vec<Result<DocumentInfo, PublicError>>, ClientError> {
        let ticket = self.inner.session.begin();
        let document = |document: NewDocument| v1::NewDocument {
            name: document.name,
            content: document.content,
            metadata: document.metadata.map(|values| Metadata { values }),
        };
        let documents_sent = documents.into_iter().map(document).collect();
        let message =
            PutDocumentsRequest { container: container.to_owned(), documents: documents_sent, write_id: None };
        let answer = self.run_write(None, |channel| {
            let write_id = Some(ticket.write_id());
            let request = self.request(PutDocumentsRequest { write_id, ..message.clone() });
            async move { Ok(documents_client(channel).put_documents(request).await?.into_inner()) }
        });
        let result = |result: PutResult| match result.document {
            Some(document) => Ok(document),
            None => {
                let code = Code::from_name(&result.code).unwrap_or(Code::Internal);
                Err(PublicError::new(code, result.message).help(result.help))
            }
        };
        Ok(answer.await?.results.into_iter().map(result).collect())
    }

    /// Changes a document's metadata, in a transaction of its own, and returns all values after the change. Refusal:
    /// `DOCUMENT_NOT_FOUND`.
    pub async fn set_metadata(
        &self,
        container: &str,
        name: &str,
        change: MetadataChange,
    ) -> Result<BTreeMap<String, String>, ClientError> {
        self.transaction(|txn| {
            let change = change.clone();
            async move { txn.set_metadata(container, name, change).await }
        })
        .await
    }

    /// Reads the newest version of a document. Refusal: `DOCUMENT_NOT_FOUND`.
    pub async fn get_document(
        &self,
        container: &str,
        name: &str,
        consistency: Consistency,
    ) -> Result<GetDocumentResponse, ClientError> {
        let options = ReadOptions { consistency, ..ReadOptions::default() };
        self.get_document_with(container, name, options).await
    }

    /// Reads a document as it was at a timestamp. Refusal: `DOCUMENT_NOT_FOUND`.
    pub async fn get_document_at(
        &self,
        container: &str,
        name: &str,
        timestamp: u64,
        consistency: Consistency,
    ) -> Result<GetDocumentResponse, ClientError> {
        let options = ReadOptions { consistency, at_timestamp: Some(timestamp), ..ReadOptions::default() };
        self.get_document_with(container, name, options).await
    }

    /// Reads a document into memory; [`Client::read_document`] gives a large one piece by piece. Refusal:
    /// `DOCUMENT_NOT_FOUND`, also for one whose shard key is not the one given.
    pub async fn get_document_with(
        &self,
        container: &str,
        name: &str,
        options: ReadOptions,
    ) -> Result<GetDocumentResponse, ClientError> {
        self.read_document(container, name, options).await?.whole().await
    }

    /// Whether a document exists. A container that does not exist is refused with `CONTAINER_NOT_FOUND`.
    pub async fn document_exists(&self, container: &str, name: &str) -> Result<bool, ClientError> {
        Ok(self.document_exists_with(container, name, Consistency::Unspecified).await?.exists)
    }

    /// As [`Client::document_exists`]. The answer also says whether it is strong or stale, and which version the
    /// document has.
    pub async fn document_exists_with(
        &self,
        container: &str,
        name: &str,
        consistency: Consistency,
    ) -> Result<DocumentExistsResponse, ClientError> {
        let options = ReadOptions { consistency, ..ReadOptions::default() };
        self.document_exists_with_options(container, name, options).await
    }

    /// As [`Client::document_exists_with`], with a shard key. [`ReadOptions::at_timestamp`] and [`ReadOptions::format`]
    /// are ignored.
    pub async fn document_exists_with_options(
        &self,
        container: &str,
        name: &str,
        options: ReadOptions,
    ) -> Result<DocumentExistsResponse, ClientError> {
        let message = DocumentExistsRequest {
            container: container.to_owned(),
            name: name.to_owned(),
            consistency: options.consistency.into(),
            shard_key: options.shard_key,
        };
        let leader = self.reader_of(container, name);
        self.run(leader.as_deref(), |channel| {
            let request = self.request(message.clone());
            async move { Ok(documents_client(channel).document_exists(request).await?.into_inner()) }
        })
        .await
    }

    /// Deletes a document. Like [`Client::put_document_with`] the call is applied at most once. Refusal:
    /// `DOCUMENT_NOT_FOUND` unless `if_exists` is set.
    pub async fn delete_document(
        &self,
        container: &str,
        name: &str,
        if_exists: bool,
    ) -> Result<DeleteDocumentResponse, ClientError> {
        let ticket = self.inner.session.begin();
        let message = DeleteDocumentRequest {
            container: container.to_owned(),
            name: name.to_owned(),
            if_version: None,
            if_exists,
            write_id: None,
        };
        let leader = self.leader_of(container, name);
        self.run_write(leader.as_deref(), |channel| {
            let write_id = Some(ticket.write_id());
            let request = self.request(DeleteDocumentRequest { write_id, ..message.clone() });
            async move { Ok(documents_client(channel).delete_document(request).await?.into_inner()) }
        })
        .await
    }

    /// Lists one page of documents, sorted by name. The answer's `next_page_token` leads to the next page, and is empty
    /// on the last one. All pages show the documents at the timestamp of the first page.
    ///
    /// Refusal: `TIMESTAMP_TOO_OLD`, more than 20 minutes after the first page.
    pub async fn list_documents(
        &self,
        container: &str,
        prefix: &str,
        page_size: u32,
        page_token: &str,
    ) -> Result<ListDocumentsResponse, ClientError> {
        let (prefix, page_token) = (prefix.to_owned(), page_token.to_owned());
        let options = ListOptions { prefix, page_size, page_token, ..ListOptions::default() };
        self.list_documents_with(container, options).await
    }

    /// As [`Client::list_documents`], with all options.
    pub async fn list_documents_with(
        &self,
        container: &str,
        options: ListOptions,
    ) -> Result<ListDocumentsResponse, ClientError> {
        let message = ListDocumentsRequest {
            container: container.to_owned(),
            prefix: options.prefix,
            page_size: options.page_size,
            page_token: options.page_token,
            consistency: options.consistency.into(),
            at_timestamp: options.at_timestamp,
        };
        self.run(None, |channel| {
            let request = self.request(message.clone());
            async move { Ok(documents_client(channel).list_documents(request).await?.into_inner()) }
        })
        .await
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ClusterClientOptions;

    #[tokio::test]
    async fn a_document_that_is_too_large_is_not_sent() {
        // Nobody listens on this port: an attempt would end with another error.
        let options = ClusterClientOptions { nodes: vec!["127.0.0.1:1".into()], ..ClusterClientOptions::default() };
        let client = Client::new(options).unwrap();
        let error = client.put_document("c", "d", vec![0; STREAMED_DOCUMENT_BYTES_MAX + 1]).await.unwrap_err();
        assert_eq!(error.code(), Some(Code::TooLarge));
        assert!(error.to_string().contains("1073741824 is the bound"), "{error}");
    }
}
