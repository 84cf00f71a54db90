//! The retained versions of a document, and reverting to one. See `docs/develop/history.md`.

use crate::changes::changes_client;
use crate::documents::PutOptions;
use crate::{Client, ClientError};
use phoenixmldb_proto::PublicError;
use phoenixmldb_proto::v1::{
    ChangeKind, Consistency, DocumentInfo, GetDocumentResponse, ListVersionsRequest, ListVersionsResponse,
};
use phoenixmldb_types::Code;

/// The result of [`Client::revert`].
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct Reverted {
    /// The earlier version whose content was stored again.
    pub restored_version: u64,
    /// The document with its new version.
    pub document: DocumentInfo,
}

impl Client {
    /// Lists one page of the retained versions of a document, newest first and including deletions. `before` is the last
    /// version of the previous page. `limit` is from 1 to 10,000; 0 means 1,000.
    ///
    /// Errors: `CONTAINER_NOT_FOUND`.
    pub async fn list_versions(
        &self,
        container: &str,
        name: &str,
        before: Option<u64>,
        limit: u32,
    ) -> Result<ListVersionsResponse, ClientError> {
        let message = ListVersionsRequest { container: container.to_owned(), name: name.to_owned(), before, limit };
        self.run(None, |channel| {
            let request = self.request(message.clone());
            async move { Ok(changes_client(channel).list_versions(request).await?.into_inner()) }
        })
        .await
    }

    /// Stores the content, metadata and media type that a document had at the version or timestamp `to` as a new version.
    /// `None` selects the last put before the current state, which also restores a deleted document. The content is held
    /// in memory.
    ///
    /// Errors: `DOCUMENT_NOT_FOUND` if the document did not exist then, or no earlier version is retained;
    /// `TIMESTAMP_TOO_OLD`; `VERSION_CONFLICT` if the document changes during the call.
    pub async fn revert(&self, container: &str, name: &str, to: Option<u64>) -> Result<Reverted, ClientError> {
        let page = self.list_versions(container, name, None, 0).await?;
        let current = page.versions.first().filter(|newest| newest.kind() == ChangeKind::Put);
        let if_version = Some(current.map_or(0, |current| current.version));
        // The earlier version's label could publish the document. A deletion has the label of what it has deleted.
        let label = page.versions.first().map(|newest| newest.label().to_owned());
        let earlier = self.read_listed(container, name, to, page).await?;
        let info = earlier.document.unwrap_or_default();
        // Without a value, the put would keep the current metadata.
        let mut metadata = earlier.metadata.unwrap_or_default().values;
        metadata.remove(phoenixmldb_types::label::LABEL_KEY);
        let label = label.filter(|label| !label.is_empty());
        let options = PutOptions { if_version, metadata: Some(metadata), label, ..PutOptions::default() };
        let stored = if info.media_type.is_empty() {
            Box::pin(self.put_document_with(container, name, earlier.content, options)).await?
        } else {
            Box::pin(self.put_binary(container, name, &info.media_type, earlier.content, options)).await?
        };
        Ok(Reverted { restored_version: info.version, document: stored.document.unwrap_or_default() })
    }

    /// Reads the version that [`Client::revert`] would restore, with the same errors.
    pub async fn get_version(
        &self,
        container: &str,
        name: &str,
        at: Option<u64>,
    ) -> Result<GetDocumentResponse, ClientError> {
        let page = self.list_versions(container, name, None, 0).await?;
        self.read_listed(container, name, at, page).await
    }

    /// `page` is the first page of the document's versions.
    async fn read_listed(
        &self,
        container: &str,
        name: &str,
        to: Option<u64>,
        page: ListVersionsResponse,
    ) -> Result<GetDocumentResponse, ClientError> {
        // If no replaced version matches `to`, the read returns the current one or explains why there is none.
        let Some(at) = self.last_visible(container, name, to, page).await?.or(to) else {
            let message = format!("no earlier version of {container}/{name} is retained");
            // Naming a period here could shorten a longer history, which removes versions.
            let help =
                format!("check the name, and the retained history: phoenixmldb-cluster container info {container}");
            let error = Box::new(PublicError::new(Code::DocumentNotFound, message).help(help));
            return Err(ClientError::Refused { error, node: String::new(), attempts: 0 });
        };
        Box::pin(self.get_document_at(container, name, at, Consistency::Strong)).await
    }

    /// The last timestamp at which the version to restore was current. Its own timestamp may precede the retained history,
    /// even if it was replaced a moment ago.
    async fn last_visible(
        &self,
        container: &str,
        name: &str,
        to: Option<u64>,
        mut page: ListVersionsResponse,
    ) -> Result<Option<u64>, ClientError> {
        let mut successor: Option<u64> = None;
        loop {
            for listed in &page.versions {
                let is_wanted = match to {
                    Some(to) => listed.version <= to,
                    None => successor.is_some() && listed.kind() == ChangeKind::Put,
                };
                if is_wanted {
                    return Ok(successor.map(|version| version.saturating_sub(1)));
                }
                successor = Some(listed.version);
            }
            if !page.more || page.versions.is_empty() {
                return Ok(None);
            }
            page = self.list_versions(container, name, successor, 0).await?;
        }
    }
}
