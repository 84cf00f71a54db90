//! Container and document operations.

use crate::leader_cache::{RequestKind, routes};
use crate::limits::MESSAGE_BYTES_MAX;
use crate::sign_in::Channel;
use crate::{Client, ClientError, LoadBalancing};
use bytes::Bytes;
use phoenixmldb_proto::PublicError;
use phoenixmldb_proto::v1::container_service_client::ContainerServiceClient;
use phoenixmldb_proto::v1::document_service_client::DocumentServiceClient;
use phoenixmldb_proto::v1::{
    self, Consistency, ContainerInfo, ContainerOptions, ContainerSettings, CreateContainerRequest,
    CreateContainerResponse, DeleteContainerRequest, DeleteDocumentRequest, DeleteDocumentResponse,
    DocumentExistsRequest, DocumentExistsResponse, DocumentFormat, DocumentInfo, GetContainerRequest,
    GetDocumentResponse, GetDocumentsRequest, GetDocumentsResponse, ListContainersRequest, ListDocumentsRequest,
    ListDocumentsResponse, Metadata, PutDocumentRequest, PutDocumentResponse, PutDocumentsRequest, PutResult,
    RenameContainerRequest, UpdateContainerRequest,
};
use phoenixmldb_types::Code;
use phoenixmldb_types::limits::{DOCUMENT_BYTES_MAX, STREAMED_DOCUMENT_BYTES_MAX};
use std::collections::BTreeMap;
use std::sync::Arc;

/// Preconditions and metadata for storing a document.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PutOptions {
    /// Fail with `DOCUMENT_EXISTS` if the document exists.
    pub no_overwrite: bool,
    /// Fail with `VERSION_CONFLICT` unless the document has this version. 0 requires that the document does not exist.
    pub if_version: Option<u64>,
    /// Replaces all of the document's metadata. `None` leaves the metadata unchanged.
    pub metadata: Option<BTreeMap<String, String>>,
    /// One of the container's labels, or the empty string for none. `None` leaves the label unchanged.
    pub label: Option<String>,
}

impl PutOptions {
    /// The request for a put, without its content and its number.
    pub(crate) fn request(self, container: &str, name: &str) -> PutDocumentRequest {
        PutDocumentRequest {
            container: container.to_owned(),
            name: name.to_owned(),
            overwrite: Some(!self.no_overwrite),
            if_version: self.if_version,
            label: self.label,
            metadata: self.metadata.map(|values| Metadata { values }),
            ..PutDocumentRequest::default()
        }
    }
}

/// A document for [`Client::put_many`] or [`Client::put_documents`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NewDocument {
    /// The document's name in the container.
    pub name: String,
    /// The XML or JSON content.
    pub content: Bytes,
    /// Replaces all of the document's metadata. `None` leaves the metadata unchanged.
    pub metadata: Option<BTreeMap<String, String>>,
    /// One of the container's labels, or the empty string for none. `None` leaves the label unchanged.
    pub label: Option<String>,
}

/// The calls that store a batch.
#[derive(Clone, Copy)]
pub(crate) enum BatchCall {
    Put,
    Create,
    Restore,
}

/// A change to a document's metadata. Removals are applied before new values are set.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MetadataChange {
    /// Remove all values.
    pub replace: bool,
    /// Keys to remove. Missing keys are ignored.
    pub remove: Vec<String>,
    /// Values to set. A key is a name with an optional namespace, such as `status` or `billing:status`.
    pub set: BTreeMap<String, String>,
}

impl MetadataChange {
    /// The change that gives a document a label, or removes it for `None`.
    #[must_use]
    pub fn label(label: Option<&str>) -> Self {
        let set = [(phoenixmldb_types::label::LABEL_KEY.to_owned(), label.unwrap_or_default().to_owned())].into();
        Self { set, ..Self::default() }
    }
}

/// Options for reading a document. By default, a read returns the latest version in its original format, and is
/// linearizable while any reachable node has a quorum.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ReadOptions {
    /// Read consistency. If unspecified, the read is strong, unless every reachable node reports `NO_QUORUM`: it then
    /// returns the last replicated state, and `read` in the response marks it as stale. A document that this state lacks
    /// is reported as `NO_QUORUM`, not as missing. Specify [`Consistency::Strong`] if the result feeds a write or a copy.
    pub consistency: Consistency,
    /// Read the document as of this timestamp, within the last 20 minutes or the container's history. Older
    /// timestamps fail with `TIMESTAMP_TOO_OLD`.
    pub at_timestamp: Option<u64>,
    /// The document's shard key, for a container with a shard key path. It routes the read directly to the shard,
    /// avoiding a name lookup.
    pub shard_key: Option<String>,
    /// The output format, XML or JSON. A document stored as XML cannot be read as JSON.
    pub format: DocumentFormat,
}

/// Options for listing documents. The default lists the first 1,000 documents in the container.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ListOptions {
    /// List only documents whose names start with this prefix.
    pub prefix: String,
    /// Maximum number of documents per page, from 1 to 10,000. 0 means 1,000.
    pub page_size: u32,
    /// The `next_page_token` of the previous page, or empty for the first page. All pages read the same snapshot.
    pub page_token: String,
    /// Read consistency, as in [`ReadOptions`].
    pub consistency: Consistency,
    /// List the documents as of this timestamp, within the last 20 minutes or the container's history.
    pub at_timestamp: Option<u64>,
}

/// Options for changing the settings of a container.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct UpdateOptions {
    /// Apply the settings even if they delete existing documents or versions.
    pub confirm: bool,
}

/// Refuses a document that is longer than any node accepts, before it is sent.
pub(crate) fn within_bound(content: impl Into<Bytes>, bytes_max: usize) -> Result<Bytes, ClientError> {
    let content = content.into();
    if content.len() <= bytes_max {
        return Ok(content);
    }
    let message = format!("the document has {} bytes; the limit is {bytes_max}", content.len());
    let error = Box::new(PublicError::new(Code::TooLarge, message).help("split the document"));
    Err(ClientError::Refused { error, node: String::new(), attempts: 0 })
}

pub(crate) fn documents_client(channel: Channel) -> DocumentServiceClient<Channel> {
    DocumentServiceClient::new(channel)
        .max_decoding_message_size(MESSAGE_BYTES_MAX)
        .max_encoding_message_size(MESSAGE_BYTES_MAX)
}

fn containers(channel: Channel) -> ContainerServiceClient<Channel> {
    ContainerServiceClient::new(channel).max_decoding_message_size(MESSAGE_BYTES_MAX)
}

/// A random id, the same in all attempts of a call on a container, so that the call is applied once.
pub(crate) fn call_id() -> Option<Bytes> {
    Some(Bytes::copy_from_slice(&rand::random::<[u8; 16]>()))
}

impl Client {
    /// Creates a container. Like [`Client::put_document_with`], the request is applied at most once. With
    /// `if_not_exists`, it succeeds if a container with the same options already exists.
    ///
    /// Errors: `CONTAINER_EXISTS`; `INVALID_ARGUMENT` for an invalid shard key path, with the position of the error.
    pub async fn create_container(
        &self,
        name: &str,
        options: ContainerOptions,
        if_not_exists: bool,
    ) -> Result<CreateContainerResponse, ClientError> {
        self.create_placed_container(name, options, None, Default::default(), if_not_exists).await
    }

    pub(crate) async fn send_creation(
        &self,
        message: CreateContainerRequest,
    ) -> Result<CreateContainerResponse, ClientError> {
        let message = CreateContainerRequest { call_id: call_id(), ..message };
        self.run_on_container(|channel| {
            let request = self.request(message.clone());
            async move { Ok(containers(channel).create_container(request).await?.into_inner()) }
        })
        .await
    }

    /// Returns a container's options, document count and size in bytes.
    ///
    /// Errors: `CONTAINER_NOT_FOUND`.
    pub async fn get_container(&self, name: &str) -> Result<ContainerInfo, ClientError> {
        let message = GetContainerRequest { name: name.to_owned(), ..GetContainerRequest::default() };
        self.run(None, |channel| {
            let request = self.request(message.clone());
            async move { Ok(containers(channel).get_container(request).await?.into_inner().container.unwrap_or_default()) }
        })
        .await
    }

    /// Lists all containers, sorted by name. `with_counts` adds document counts and sizes. These come from the shard
    /// leaders, so a request with counts fails without a quorum, while a request without them succeeds.
    pub async fn list_containers(&self, with_counts: bool) -> Result<Vec<ContainerInfo>, ClientError> {
        self.run(None, |channel| {
            let request = self.request(ListContainersRequest { with_counts });
            async move { Ok(containers(channel).list_containers(request).await?.into_inner().containers) }
        })
        .await
    }

    /// Deletes a container and its documents. Like [`Client::put_document_with`], the request is applied at most once.
    /// Returns false if `if_exists` is set and the container does not exist.
    ///
    /// Errors: `CONTAINER_NOT_FOUND` unless `if_exists` is set.
    pub async fn delete_container(&self, name: &str, if_exists: bool) -> Result<bool, ClientError> {
        let message = DeleteContainerRequest { name: name.to_owned(), if_exists, call_id: call_id() };
        self.run_on_container(|channel| {
            let request = self.request(message.clone());
            async move { Ok(containers(channel).delete_container(request).await?.into_inner().deleted) }
        })
        .await
    }

    /// Renames a container without moving its documents, and returns it without counts. Like
    /// [`Client::put_document_with`], the request is applied at most once.
    ///
    /// Errors: `CONTAINER_NOT_FOUND`; `CONTAINER_EXISTS` if the new name is in use.
    pub async fn rename_container(&self, name: &str, new_name: &str) -> Result<ContainerInfo, ClientError> {
        let message =
            RenameContainerRequest { name: name.to_owned(), new_name: new_name.to_owned(), call_id: call_id() };
        let renamed = self.run_on_container(|channel| {
            let request = self.request(message.clone());
            async move { Ok(containers(channel).rename_container(request).await?.into_inner().container) }
        });
        Ok(renamed.await?.unwrap_or_default())
    }

    /// Changes the settings that are `Some`, and keeps the others; `Some(0)` turns one off. Like
    /// [`Client::put_document_with`], the request is applied at most once.
    ///
    /// Errors: `CONTAINER_NOT_FOUND`; `INVALID_ARGUMENT` for a period below one second or above 100 years; `REFUSED` with
    /// the class [`ConfirmationRequired`](crate::ErrorClass::ConfirmationRequired) if the settings would delete existing
    /// documents or versions.
    pub async fn update_container(
        &self,
        name: &str,
        settings: ContainerSettings,
    ) -> Result<ContainerInfo, ClientError> {
        self.update_container_with(name, settings, UpdateOptions::default()).await
    }

    /// Like [`Client::update_container`], with options.
    pub async fn update_container_with(
        &self,
        name: &str,
        settings: ContainerSettings,
        UpdateOptions { confirm }: UpdateOptions,
    ) -> Result<ContainerInfo, ClientError> {
        let (name, settings) = (name.to_owned(), Some(settings));
        self.send_update(UpdateContainerRequest { name, settings, call_id: call_id(), confirm, ..Default::default() })
            .await
    }

    /// Adds to the labels that the documents of a container may have. A label cannot be removed.
    pub async fn add_labels(&self, name: &str, labels: Vec<String>) -> Result<ContainerInfo, ClientError> {
        let is_empty = labels.is_empty();
        let message = UpdateContainerRequest { name: name.to_owned(), add_labels: labels, ..Default::default() };
        let updated = self.send_update(message).await?;
        // Release 0.6.0 ignores the field.
        if updated.labels.is_empty() && !is_empty {
            let error =
                PublicError::new(Code::Unsupported, "this node does not support labels").help("upgrade the cluster");
            return Err(ClientError::Refused { error: Box::new(error), node: String::new(), attempts: 1 });
        }
        Ok(updated)
    }

    /// Fails as [`Client::update_container`] would, and changes nothing. Release 0.6.0 does not check the settings.
    pub async fn check_container_settings(&self, name: &str, settings: ContainerSettings) -> Result<(), ClientError> {
        let message = UpdateContainerRequest { name: name.to_owned(), check: Some(settings), ..Default::default() };
        self.send_update(message).await.map(drop)
    }

    async fn send_update(&self, message: UpdateContainerRequest) -> Result<ContainerInfo, ClientError> {
        let updated = self.run_on_container(|channel| {
            let request = self.request(message.clone());
            async move { Ok(containers(channel).update_container(request).await?.into_inner().container) }
        });
        Ok(updated.await?.unwrap_or_default())
    }

    /// The leader of the document's shard, if the options send reads to leaders.
    pub(crate) fn reader_of(&self, container: &str, name: &str, consistency: Consistency) -> Option<Arc<str>> {
        match self.options().load_balancing {
            LoadBalancing::Auto if consistency == Consistency::Stale => None,
            LoadBalancing::Auto | LoadBalancing::Leader => self.leader_of(container, name),
            LoadBalancing::RoundRobin | LoadBalancing::Random | LoadBalancing::Nearest => None,
        }
    }

    /// The leader of the document's shard, if it is known and has answered this client before.
    pub(crate) fn leader_of(&self, container: &str, name: &str) -> Option<Arc<str>> {
        self.refresh_leaders();
        self.inner.leaders.leader(container, name).filter(|address| self.inner.pool.trusts(address))
    }

    /// The same for the home of a query or a transaction, if the options send requests to leaders.
    pub(crate) fn home_leader(&self, kind: RequestKind) -> Option<Arc<str>> {
        let leaders = &self.inner.leaders;
        if !(matches!(self.options().load_balancing, LoadBalancing::Auto | LoadBalancing::Leader)
            && leaders.has_homes())
        {
            return None;
        }
        self.refresh_leaders();
        leaders.home_leader(kind).filter(|address| self.inner.pool.trusts(address))
    }

    fn refresh_leaders(&self) {
        if self.inner.leaders.is_due() {
            let client = self.clone();
            tokio::spawn(async move {
                // After a failure a later call asks again.
                if let Ok(response) = client.run(None, routes).await {
                    client.inner.leaders.learn(response);
                }
            });
        }
    }

    /// Stores an XML or JSON document, replacing any existing version. Equivalent to [`Client::put_document_with`] with
    /// no precondition.
    pub async fn put_document(
        &self,
        container: &str,
        name: &str,
        content: impl Into<Bytes>,
    ) -> Result<PutDocumentResponse, ClientError> {
        self.put_document_with(container, name, content, PutOptions::default()).await
    }

    /// Stores an XML or JSON document, subject to a precondition, and returns its new version. Documents larger than 64
    /// MiB, as text or in their stored form, are streamed as in [`Client::put_document_from`].
    ///
    /// The write is applied at most once, regardless of retries. After an error, [`ClientError::leaves_open`] reports
    /// whether it may have been applied.
    ///
    /// Errors: `CONTAINER_NOT_FOUND`; `MALFORMED_DOCUMENT`, with line and column; `TOO_LARGE` above 1 GiB; the
    /// precondition errors of [`PutOptions`].
    pub async fn put_document_with(
        &self,
        container: &str,
        name: &str,
        content: impl Into<Bytes>,
        options: PutOptions,
    ) -> Result<PutDocumentResponse, ClientError> {
        let content = within_bound(content, STREAMED_DOCUMENT_BYTES_MAX)?;
        self.put_content(options.request(container, name), content).await
    }

    /// Sends the content in one message if the node accepts that, and otherwise as a stream.
    pub(crate) async fn put_content(
        &self,
        put: PutDocumentRequest,
        content: Bytes,
    ) -> Result<PutDocumentResponse, ClientError> {
        // A proxy may have delivered the message to another node too, so the stream must have the same write ID.
        let client = self.for_one_put();
        if content.len() <= DOCUMENT_BYTES_MAX {
            match client.put_message(PutDocumentRequest { content: content.clone(), ..put.clone() }).await {
                // Only the node knows the size of the stored form, which can be many times that of the text.
                Err(error) if error.code() == Some(Code::TooLarge) => {}
                answer => return answer,
            }
        }
        Box::pin(client.put_stream(put, || Ok(std::io::Cursor::new(content.clone())))).await
    }

    async fn put_message(&self, message: PutDocumentRequest) -> Result<PutDocumentResponse, ClientError> {
        let ticket = self.put_ticket();
        let leader = self.leader_of(&message.container, &message.name);
        self.run_write(leader.as_deref(), |channel| {
            let write_id = Some(ticket.write_id());
            let request = self.request(PutDocumentRequest { write_id, ..message.clone() });
            async move { Ok(documents_client(channel).put_document(request).await?.into_inner()) }
        })
        .await
    }

    /// Stores a batch of documents, replacing existing versions, and returns one result per document in input order. A
    /// batch needs only one log write per shard, which makes it the fastest way to load a container. It can hold up to
    /// [`BATCH_DOCUMENTS_MAX`](phoenixmldb_types::limits::BATCH_DOCUMENTS_MAX) documents and
    /// [`BATCH_BYTES_MAX`](phoenixmldb_types::limits::BATCH_BYTES_MAX) bytes of content.
    ///
    /// The call succeeds even if every document is rejected. To load documents, use [`Client::put_many`], which fails.
    ///
    /// Errors for individual documents: `MALFORMED_DOCUMENT`; `INVALID_ARGUMENT` for an invalid name; `TXN_CONFLICT`.
    ///
    /// Errors for the whole batch: `CONTAINER_NOT_FOUND`; `TOO_LARGE`. A failed batch may be partially stored and is safe to retry.
    pub async fn put_documents(
        &self,
        container: &str,
        documents: Vec<NewDocument>,
    ) -> Result<Vec<Result<DocumentInfo, PublicError>>, ClientError> {
        self.put_batch(container, documents, BatchCall::Put).await
    }

    /// Like [`Client::put_documents`], but replaces no document. If one exists, all that would commit with it fail with
    /// `DOCUMENT_EXISTS` too: those of its shard or, with a shard key or a global index, all.
    ///
    /// Additional errors: `UNSUPPORTED` if the node runs release 0.6.0.
    pub async fn create_documents(
        &self,
        container: &str,
        documents: Vec<NewDocument>,
    ) -> Result<Vec<Result<DocumentInfo, PublicError>>, ClientError> {
        self.put_batch(container, documents, BatchCall::Create).await
    }

    pub(crate) async fn put_batch(
        &self,
        container: &str,
        documents: Vec<NewDocument>,
        call: BatchCall,
    ) -> Result<Vec<Result<DocumentInfo, PublicError>>, ClientError> {
        let ticket = self.inner.session.begin();
        let document = |document: NewDocument| v1::NewDocument {
            name: document.name,
            label: document.label,
            content: document.content,
            metadata: document.metadata.map(|values| Metadata { values }),
            media_type: String::new(),
        };
        let documents_sent = documents.into_iter().map(document).collect();
        let message =
            PutDocumentsRequest { container: container.to_owned(), documents: documents_sent, write_id: None };
        let answer = self.run_write(None, |channel| {
            let write_id = Some(ticket.write_id());
            let request = self.request(PutDocumentsRequest { write_id, ..message.clone() });
            async move {
                let mut client = documents_client(channel);
                let answer = match call {
                    BatchCall::Put => client.put_documents(request).await,
                    BatchCall::Create => client.create_documents(request).await,
                    BatchCall::Restore => client.restore_documents(request).await,
                };
                Ok(answer?.into_inner())
            }
        });
        let result = |result: PutResult| match result.document {
            Some(document) => Ok(document),
            None => {
                let code = Code::from_name(&result.code).unwrap_or(Code::Internal);
                Err(PublicError::new(code, result.message).help(result.help).with_violations(&result.violations))
            }
        };
        Ok(answer.await?.results.into_iter().map(result).collect())
    }

    /// Changes a document's metadata in its own transaction and returns the resulting metadata.
    ///
    /// Errors: `DOCUMENT_NOT_FOUND`.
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

    /// Gives a document a label, or removes it for `None`. Needs the `put` permission on both the old and the new label.
    pub async fn set_label(&self, container: &str, name: &str, label: Option<&str>) -> Result<(), ClientError> {
        self.set_metadata(container, name, MetadataChange::label(label)).await.map(drop)
    }

    /// Reads the latest version of a document.
    ///
    /// Errors: `DOCUMENT_NOT_FOUND`.
    pub async fn get_document(
        &self,
        container: &str,
        name: &str,
        consistency: Consistency,
    ) -> Result<GetDocumentResponse, ClientError> {
        let options = ReadOptions { consistency, ..ReadOptions::default() };
        self.get_document_with(container, name, options).await
    }

    /// Reads a document as of a timestamp.
    ///
    /// Errors: `DOCUMENT_NOT_FOUND`.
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

    /// Reads a document into memory. Use [`Client::read_document`] to stream a large document.
    ///
    /// Errors: `DOCUMENT_NOT_FOUND`, including when the document has a different shard key from the one given.
    pub async fn get_document_with(
        &self,
        container: &str,
        name: &str,
        options: ReadOptions,
    ) -> Result<GetDocumentResponse, ClientError> {
        self.read_document(container, name, options).await?.whole().await
    }

    /// Reads up to [`BATCH_DOCUMENTS_MAX`](phoenixmldb_types::limits::BATCH_DOCUMENTS_MAX) documents from one snapshot,
    /// which is the latest unless `at_timestamp` is given. Documents that do not fit into the response are named in its
    /// `omitted`; read them with [`Client::get_document_at`]. Names that do not exist are left out.
    ///
    /// Errors: `CONTAINER_NOT_FOUND`; `INVALID_ARGUMENT` for an invalid or repeated name, or too many.
    pub async fn get_documents(
        &self,
        container: &str,
        names: Vec<String>,
        consistency: Consistency,
        at_timestamp: Option<u64>,
    ) -> Result<GetDocumentsResponse, ClientError> {
        let read = self.run_read(None, consistency, |channel, consistency| {
            let (container, names, consistency) = (container.to_owned(), names.clone(), consistency.into());
            let request = self.request(GetDocumentsRequest { container, names, consistency, at_timestamp });
            async move { Ok(documents_client(channel).get_documents(request).await?.into_inner()) }
        });
        Ok(read.await?.0)
    }

    /// Returns whether a document exists. The read is always strong.
    ///
    /// Errors: `CONTAINER_NOT_FOUND`; `NO_QUORUM`.
    pub async fn document_exists(&self, container: &str, name: &str) -> Result<bool, ClientError> {
        Ok(self.document_exists_with(container, name, Consistency::Strong).await?.exists)
    }

    /// Like [`Client::document_exists`], but also returns the document's version and whether the read was linearizable
    /// or stale.
    pub async fn document_exists_with(
        &self,
        container: &str,
        name: &str,
        consistency: Consistency,
    ) -> Result<DocumentExistsResponse, ClientError> {
        let options = ReadOptions { consistency, ..ReadOptions::default() };
        self.document_exists_with_options(container, name, options).await
    }

    /// Like [`Client::document_exists_with`], with a shard key. [`ReadOptions::at_timestamp`] and [`ReadOptions::format`]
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
        let leader = self.reader_of(container, name, options.consistency);
        let read = self.run_read(leader.as_deref(), options.consistency, |channel, consistency| {
            let request = self.request(DocumentExistsRequest { consistency: consistency.into(), ..message.clone() });
            async move { Ok(documents_client(channel).document_exists(request).await?.into_inner()) }
        });
        Ok(read.await?.0)
    }

    /// Deletes a document. Like [`Client::put_document_with`], the request is applied at most once.
    ///
    /// Errors: `DOCUMENT_NOT_FOUND` unless `if_exists` is set.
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

    /// Lists one page of documents, sorted by name. The response's `next_page_token` selects the next page and is empty
    /// on the last page. All pages read the same snapshot.
    ///
    /// Errors: `TIMESTAMP_TOO_OLD` more than 20 minutes after the first page, unless the container has a longer history.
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

    /// Like [`Client::list_documents`], with all options.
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
            delimiter: String::new(),
        };
        let read = self.run_read(None, options.consistency, |channel, consistency| {
            let request = self.request(ListDocumentsRequest { consistency: consistency.into(), ..message.clone() });
            async move { Ok(documents_client(channel).list_documents(request).await?.into_inner()) }
        });
        Ok(read.await?.0)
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
        assert!(error.to_string().contains("the limit is 1073741824"), "{error}");
    }
}
