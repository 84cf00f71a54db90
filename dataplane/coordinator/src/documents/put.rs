//! Stores a document that has been encoded, under the conditions of its put.

use crate::backoff::ConflictBackoff;
use crate::coordinator::Coordinator;
use crate::documents::encode::bounded_metadata;
use crate::documents::request::{DocumentInfo, DocumentRef, PutRequest};
use crate::documents::validation::{Admitted, Validation};
use crate::documents::write::SingleWrite;
use phoenixmldb_access::Permission;
use phoenixmldb_protocol::error::CoordinatorError;
use phoenixmldb_protocol::indexing::indexer::with_postings;
use phoenixmldb_protocol::transport::{ContentWanted, Read, Stored};
use phoenixmldb_runtime::blocking::run_blocking;
use phoenixmldb_schema::Report;
use phoenixmldb_shard::{Change, Outcome, Precondition, SessionStamp};
use phoenixmldb_store::EncodedDocument;
use phoenixmldb_types::{Label, Metadata, Timestamp};
use tokio::time::Instant;

/// The metadata that a put outside a transaction writes.
pub(crate) struct PutMetadata {
    /// `None` keeps the stored metadata.
    pub(crate) metadata: Option<Metadata>,
    /// The version whose metadata was copied, or 0 for a missing document. Replacing any other version would lose a change.
    pub(crate) based_on: Option<Timestamp>,
}

impl Coordinator {
    pub(crate) async fn metadata_of_put(
        &self,
        document: DocumentRef<'_>,
        request: &PutRequest<'_>,
        deadline: Instant,
    ) -> Result<PutMetadata, CoordinatorError> {
        if !request.needs_stored_metadata() {
            return Ok(PutMetadata { metadata: request.metadata_to_write(None), based_on: None });
        }
        let read = Box::pin(self.read_document(document, Read::Newest, ContentWanted::Beginning, deadline));
        let found = read.await?.document;
        let version = found.as_ref().map_or(Timestamp::ZERO, |(info, _)| info.stored.version);
        let stored = found.and_then(|(_, content)| content?.metadata);
        let metadata = request.metadata_to_write(stored.as_ref());
        Ok(PutMetadata { based_on: metadata.is_some().then_some(version), metadata })
    }

    /// As [`Validation::admit`]. But the retry of a put that was stored under earlier schemas must get its original answer, so
    /// it goes to the shard. Without a schema revision, it cannot be stored a second time.
    pub(crate) async fn admit_put(
        &self,
        validation: &Validation<'_>,
        document: DocumentRef<'_>,
        encoded: EncodedDocument,
        report: Report,
        stamp: Option<SessionStamp>,
        deadline: Instant,
    ) -> Result<Admitted, CoordinatorError> {
        if let Some(stamp) = stamp.filter(|_| validation.rejects(&report)) {
            let hash = encoded.placement.map_or_else(|| document.name_hash(), |placement| placement.hash);
            let stamp = self.current_stamp(Some(stamp), hash, deadline).await?.unwrap_or(stamp);
            if let Outcome::Written { .. } = Box::pin(self.stored_answer(hash, stamp, deadline)).await? {
                return Ok(Admitted { encoded, warnings: Vec::new() });
            }
        }
        validation.admit(document, encoded, report)
    }

    /// Stores a document whose metadata and `based_on` come from [`Self::metadata_of_put`]. If another write came first,
    /// the put is repeated with the metadata of that write.
    ///
    /// Error: [`CoordinatorError::WriteConflict`] if it cannot be repeated: the shard has stored the refusal under its
    /// stamp, or its blocks have been uploaded and cannot be indexed again.
    pub(crate) async fn put_encoded(
        &self,
        document: DocumentRef<'_>,
        mut encoded: EncodedDocument,
        mut based_on: Option<Timestamp>,
        request: &PutRequest<'_>,
        deadline: Instant,
    ) -> Result<DocumentInfo, CoordinatorError> {
        encoded = self.labeled(document.container, encoded, request.label.as_ref())?;
        let is_unconditional = request.if_version.is_none();
        let is_repeatable = is_unconditional && request.stamp.is_none() && encoded.references.is_none();
        let mut backoff = ConflictBackoff::new(deadline);
        loop {
            let spare = (is_repeatable && based_on.is_some()).then(|| encoded.clone());
            let conflict = match self.put_once(document, encoded, based_on, request, deadline).await {
                Err(CoordinatorError::VersionConflict { container, document, actual, .. }) if is_unconditional => {
                    CoordinatorError::WriteConflict {
                        container,
                        document,
                        winner: None,
                        version: actual,
                        expires: false,
                    }
                }
                put => return put,
            };
            let Some(spare) = spare else { return Err(conflict) };
            if !backoff.pause().await {
                return Err(conflict);
            }
            let current = self.metadata_of_put(document, request, deadline).await?;
            let metadata = current.metadata.map(bounded_metadata).transpose()?;
            let unindexed = EncodedDocument { metadata, postings: Default::default(), ..spare };
            encoded = run_blocking(unindexed.encoded_bytes(), || with_postings(document.container, unindexed))?;
            based_on = current.based_on;
        }
    }

    async fn put_once(
        &self,
        document: DocumentRef<'_>,
        encoded: EncodedDocument,
        based_on: Option<Timestamp>,
        request: &PutRequest<'_>,
        deadline: Instant,
    ) -> Result<DocumentInfo, CoordinatorError> {
        if let Some(original) = self.original() {
            let version = vec![(document.name.clone(), Change::Put(encoded), original.clone(), Label::NONE)];
            let result = self.write_restored(document.container, version, deadline).await?.pop();
            return result.expect("every version has a result");
        }
        let precondition = match (request.if_version, request.overwrite) {
            (Some(version), _) => Precondition::Version(Timestamp(version)),
            (None, true) => based_on.map_or(Precondition::Any, Precondition::Version),
            (None, false) => Precondition::Absent,
        };
        self.claim_key(document, request.stamp, deadline).await?;
        let hash = encoded.placement.map_or_else(|| document.name_hash(), |placement| placement.hash);
        let stamp = self.current_stamp(request.stamp, hash, deadline).await?;
        let write = SingleWrite { document, precondition, stamp, coordinator: self, needed: Permission::Put };
        if document.container.has_directories() {
            return self.put_with_directories(write, encoded, deadline).await;
        }
        let stored = Stored::uncommitted(document.name.clone(), &encoded);
        let (version, written) = self.write_document(write, Change::Put(encoded), deadline).await?;
        let (container, name) = (document.container.name.clone(), document.name.clone());
        let shard = self.router().locate(document.container, &name)?.id;
        let stored = Stored { version, created: written.created_ts, ..stored };
        Ok(DocumentInfo { container, container_id: document.container.id, stored, shard, warnings: Vec::new() })
    }
}
