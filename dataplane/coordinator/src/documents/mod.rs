//! Documents and containers without a transaction. This file puts and deletes documents.

pub(crate) mod batch;
pub mod blocks;
mod bounded_validator;
mod bundles;
pub(crate) mod containers;
pub mod coverage;
pub(crate) mod deletions;
mod departures;
mod directory_repair;
pub mod encode;
mod idempotency_keys;
pub(crate) mod keyed;
pub(crate) mod list;
pub(crate) mod pin;
pub mod prefetch;
pub mod prefetcher;
pub(crate) mod put;
pub(crate) mod read;
pub(crate) mod read_batch;
pub mod read_point;
pub mod request;
mod restore;
mod retention;
mod retention_losses;
pub mod shard_key;
pub(crate) mod shard_pages;
pub mod stale_attempts;
pub(crate) mod upload;
pub mod validation;
pub(crate) mod versions;
pub(crate) mod write;

pub use crate::change::Original;
pub use batch::{NewDocument, PutResult};
pub use read_batch::{BatchEntry, GetManyRequest};
pub use request::{DeleteRequest, DocumentInfo, GetRequest, PutRequest, ReadAnswer};
pub use restore::{RestoredKind, RestoredVersion};
pub use upload::Pieces;

use crate::coordinator::Coordinator;
use crate::documents::encode::{encode_binary, encode_document_with, needs_dtd};
use crate::documents::put::PutMetadata;
use crate::documents::request::DocumentRef;
use crate::documents::write::SingleWrite;
use crate::fingerprint::stamped;
use phoenixmldb_access::Permission;
use phoenixmldb_protocol::error::CoordinatorError;
use phoenixmldb_shard::{Change, Precondition, SessionStamp};
use phoenixmldb_types::{ContainerName, DocumentName, MapContainer, Timestamp, boxed};
use std::time::Duration;
use tokio::time::Instant;

impl Coordinator {
    /// Puts a document. A document that is not well-formed is refused before any shard is asked. If an earlier attempt
    /// with the same stamp has put the document, nothing changes, and the answer has the version of that attempt.
    #[boxed]
    pub async fn put_document<'a>(
        &'a self,
        request: PutRequest<'a>,
        limit: Duration,
    ) -> Result<DocumentInfo, CoordinatorError> {
        let deadline = Instant::now() + limit;
        let container = ContainerName::parse(request.container)?;
        // An invalid name is reported before anything else can fail.
        DocumentName::parse(request.name)?;
        let stamp = stamped(request.stamp, || request.fingerprint().content(request.content).finish());
        let request = &PutRequest { stamp, ..request };
        let put = |container: MapContainer| async move {
            let name = &self.meant_name(&container, request.name, deadline).await?;
            self.put_into(DocumentRef { container: &container, name }, request, deadline).await
        };
        self.with_container(&container, put).await
    }

    async fn put_into(
        &self,
        document: DocumentRef<'_>,
        request: &PutRequest<'_>,
        deadline: Instant,
    ) -> Result<DocumentInfo, CoordinatorError> {
        let options = self.parse_options(document.container);
        let PutMetadata { metadata, based_on } = self.metadata_of_put(document, request, deadline).await?;
        let mut encoded = match &request.media_type {
            Some(media_type) => encode_binary(document, request.content, media_type, metadata.as_ref()),
            None => encode_document_with(document, request.content, metadata.as_ref(), &options),
        };
        let is_incomplete = needs_dtd(&encoded);
        if is_incomplete && let Some(text) = self.with_dtd_applied(document, request.content, deadline).await? {
            encoded = encode_document_with(document, &text, metadata.as_ref(), &options);
        }
        let encoded = encoded?;
        let validation = self.validation(document.container, deadline).await?;
        // The lines of the completed text are not those that the writer knows.
        let (encoded, report) = validation.of_document(encoded, (!is_incomplete).then_some(request.content)).await?;
        let admitted = self.admit_put(&validation, document, encoded, report, request.stamp, deadline).await?;
        let info = self.put_encoded(document, admitted.encoded, based_on, request, deadline).await?;
        Ok(DocumentInfo { warnings: admitted.warnings, ..info })
    }

    /// The text of a document with the container's frozen DTD applied, or else the stored one that it names.
    #[boxed]
    async fn with_dtd_applied(
        &self,
        document: DocumentRef<'_>,
        text: &[u8],
        deadline: Instant,
    ) -> Result<Option<Vec<u8>>, CoordinatorError> {
        if let Some(completed) = self.validation(document.container, deadline).await?.with_dtd_applied(text) {
            return Ok(Some(completed));
        }
        self.with_stored_dtd(document.container.name.as_str(), document.name.as_str(), text.to_vec(), deadline).await
    }

    /// Deletes a document. Returns whether the document existed, and the version of the deletion.
    #[boxed]
    pub async fn delete_document(
        &self,
        container: &str,
        name: &str,
        if_version: Option<u64>,
        if_exists: bool,
        stamp: Option<SessionStamp>,
        limit: Duration,
    ) -> Result<(bool, Timestamp), CoordinatorError> {
        let deadline = Instant::now() + limit;
        let request = DeleteRequest { container, name, if_version, if_exists, stamp };
        let stamp = stamped(stamp, || request.fingerprint());
        let container = &ContainerName::parse(container)?;
        // An invalid name is reported before anything else can fail.
        DocumentName::parse(name)?;
        let precondition = match (if_version, if_exists) {
            (Some(version), _) => Precondition::Version(Timestamp(version)),
            (None, true) => Precondition::Any,
            (None, false) => Precondition::Present,
        };
        let delete = |container: MapContainer| async move {
            let name = &self.meant_name(&container, name, deadline).await?;
            let document = DocumentRef { container: &container, name };
            let stamp = self.current_stamp(stamp, document.name_hash(), deadline).await?;
            let write = SingleWrite { document, precondition, stamp, coordinator: self, needed: Permission::Delete };
            let (version, written) = match container.has_directories() {
                true => self.delete_with_directories(write, Change::Delete, deadline).await?,
                false => self.write_document(write, Change::Delete, deadline).await?,
            };
            // A hidden document is answered like a missing one, whose deletion has a timestamp.
            Ok((written.existed, if version == Timestamp::ZERO { self.now(limit).await? } else { version }))
        };
        self.with_container(container, delete).await
    }
}
