//! The calls in an open transaction.

use super::{Transaction, transactions};
use crate::ClientError;
use crate::binary::checked_media_type;
use crate::documents::{MetadataChange, PutOptions, within_bound};
use crate::query::QueryResult;
use bytes::Bytes;
use phoenixmldb_proto::v1::{
    DocumentInfo, Metadata, QueryOptions, TransactionDeleteRequest, TransactionExecuteRequest, TransactionGetRequest,
    TransactionGetResponse, TransactionPutRequest, TransactionSetMetadataRequest, Variable,
};
use phoenixmldb_types::limits::DOCUMENT_BYTES_MAX;
use std::collections::BTreeMap;

impl Transaction {
    /// Reads a document from the transaction's snapshot, including the transaction's own writes.
    ///
    /// Errors: `DOCUMENT_NOT_FOUND`.
    pub async fn get(&self, container: &str, name: &str) -> Result<TransactionGetResponse, ClientError> {
        self.read(container, name, false).await
    }

    /// Like [`Transaction::get`], and reserves the document, even if it does not exist. Other writers wait or retry, and the commit
    /// fails if one has changed it nevertheless.
    ///
    /// Errors: `DOCUMENT_NOT_FOUND`; `TXN_CONFLICT` if it is reserved already or has changed since the snapshot, which ends the
    /// transaction. [`crate::Client::transaction`] then waits for the document, and retries.
    pub async fn get_for_update(&self, container: &str, name: &str) -> Result<TransactionGetResponse, ClientError> {
        self.read(container, name, true).await
    }

    async fn read(&self, container: &str, name: &str, for_update: bool) -> Result<TransactionGetResponse, ClientError> {
        let message = TransactionGetRequest {
            transaction_id: self.info.transaction_id.clone(),
            for_update,
            container: container.to_owned(),
            name: name.to_owned(),
            ..TransactionGetRequest::default()
        };
        self.client
            .run(self.node(), |channel| {
                let request = self.client.request(message.clone());
                async move { Ok(transactions(channel).transaction_get(request).await?.into_inner()) }
            })
            .await
    }

    /// Stores a document when the transaction commits.
    ///
    /// Errors: as for [`crate::Client::put_document_with`].
    pub async fn put(
        &self,
        container: &str,
        name: &str,
        content: impl Into<Bytes>,
    ) -> Result<DocumentInfo, ClientError> {
        self.put_with(container, name, content, PutOptions::default()).await
    }

    /// Like [`Transaction::put`], with a precondition that is checked against the transaction's view of the document.
    pub async fn put_with(
        &self,
        container: &str,
        name: &str,
        content: impl Into<Bytes>,
        options: PutOptions,
    ) -> Result<DocumentInfo, ClientError> {
        self.put_as(container, name, String::new(), content.into(), options).await
    }

    /// Like [`Transaction::put_with`], for a binary document as in [`crate::Client::put_binary`].
    pub async fn put_binary(
        &self,
        container: &str,
        name: &str,
        media_type: &str,
        content: impl Into<Bytes>,
        options: PutOptions,
    ) -> Result<DocumentInfo, ClientError> {
        self.put_as(container, name, checked_media_type(media_type)?, content.into(), options).await
    }

    async fn put_as(
        &self,
        container: &str,
        name: &str,
        media_type: String,
        content: Bytes,
        options: PutOptions,
    ) -> Result<DocumentInfo, ClientError> {
        let ticket = self.session.begin();
        let message = TransactionPutRequest {
            transaction_id: self.info.transaction_id.clone(),
            container: container.to_owned(),
            name: name.to_owned(),
            content: within_bound(content, DOCUMENT_BYTES_MAX)?,
            overwrite: Some(!options.no_overwrite),
            if_version: options.if_version,
            write_id: None,
            metadata: options.metadata.map(|values| Metadata { values }),
            media_type,
            content_type: String::new(),
            label: options.label,
        };
        self.client
            .run(self.node(), |channel| {
                let write_id = Some(ticket.write_id());
                let request = self.client.request(TransactionPutRequest { write_id, ..message.clone() });
                async move {
                    Ok(transactions(channel).transaction_put(request).await?.into_inner().document.unwrap_or_default())
                }
            })
            .await
    }

    /// Changes a document's metadata when the transaction commits, and returns the resulting metadata.
    ///
    /// Errors: `DOCUMENT_NOT_FOUND`.
    pub async fn set_metadata(
        &self,
        container: &str,
        name: &str,
        change: MetadataChange,
    ) -> Result<BTreeMap<String, String>, ClientError> {
        let ticket = self.session.begin();
        let message = TransactionSetMetadataRequest {
            transaction_id: self.info.transaction_id.clone(),
            container: container.to_owned(),
            name: name.to_owned(),
            set: Some(Metadata { values: change.set }),
            remove: change.remove,
            replace: change.replace,
            write_id: None,
        };
        self.client
            .run(self.node(), |channel| {
                let write_id = Some(ticket.write_id());
                let request = self.client.request(TransactionSetMetadataRequest { write_id, ..message.clone() });
                async move {
                    let answer = transactions(channel).transaction_set_metadata(request).await?.into_inner();
                    Ok(answer.metadata.unwrap_or_default().values)
                }
            })
            .await
    }

    /// Deletes a document when the transaction commits. Returns whether the document exists.
    ///
    /// Errors: `DOCUMENT_NOT_FOUND` unless `if_exists` is set.
    pub async fn delete(&self, container: &str, name: &str, if_exists: bool) -> Result<bool, ClientError> {
        let ticket = self.session.begin();
        let message = TransactionDeleteRequest {
            transaction_id: self.info.transaction_id.clone(),
            container: container.to_owned(),
            name: name.to_owned(),
            if_exists,
            if_version: None,
            write_id: None,
        };
        self.client
            .run(self.node(), |channel| {
                let write_id = Some(ticket.write_id());
                let request = self.client.request(TransactionDeleteRequest { write_id, ..message.clone() });
                async move { Ok(transactions(channel).transaction_delete(request).await?.into_inner().deleted) }
            })
            .await
    }

    /// Runs a query in the transaction and returns its complete result. The changes made by an updating query become
    /// part of the transaction. The query is not retried if the response is lost.
    pub async fn execute(&self, query: &str) -> Result<QueryResult, ClientError> {
        self.execute_with(query, Vec::new(), QueryOptions::default()).await
    }

    /// Like [`Transaction::execute`], with query variables and options.
    pub async fn execute_with(
        &self,
        query: &str,
        variables: Vec<Variable>,
        options: QueryOptions,
    ) -> Result<QueryResult, ClientError> {
        let ticket = self.session.begin();
        let message = TransactionExecuteRequest {
            transaction_id: self.info.transaction_id.clone(),
            query: query.to_owned(),
            variables,
            options: Some(options),
            write_id: Some(ticket.write_id()),
            read_only: false,
        };
        self.client
            .run_once(self.node(), |channel| {
                let request = self.client.request(message.clone());
                async move {
                    let mut stream = transactions(channel).transaction_execute(request).await?.into_inner();
                    let (mut result, mut whole) = (QueryResult::default(), false);
                    while let Some(message) = stream.message().await? {
                        result.items.extend(message.items);
                        if let Some(summary) = message.summary {
                            result.summary = summary;
                            whole = true;
                        }
                    }
                    let cut = || tonic::Status::unavailable("the result ended without its summary");
                    if whole { Ok(result) } else { Err(cut()) }
                }
            })
            .await
    }
}
