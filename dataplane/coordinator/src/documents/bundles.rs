//! Stores and loads the frozen schemas of a container.
//!
//! A bundle is a binary document in the container's [schema store](phoenixmldb_types::ContainerId::schema_store), which no
//! client can name. So it is replicated, scrubbed, split and deleted like the container's own documents.

use crate::coordinator::Coordinator;
use crate::documents::request::DocumentRef;
use crate::documents::write::SingleWrite;
use crate::limits::STORED_BUNDLE_DOCUMENTS;
use phoenixmldb_protocol::error::CoordinatorError;
use phoenixmldb_protocol::transport::{ContentWanted, Read};
use phoenixmldb_protocol::trees::unreadable;
use phoenixmldb_runtime::blocking::run_blocking;
use phoenixmldb_schema::Bundle;
use phoenixmldb_shard::{Change, Precondition};
use phoenixmldb_store::EncodedDocument;
use phoenixmldb_types::limits::DOCUMENT_BYTES_MAX;
use phoenixmldb_types::{Code, DocumentName, MapContainer, MediaType, Schemas, Timestamp, boxed};
use tokio::time::Instant;

fn store_of(container: &MapContainer) -> MapContainer {
    MapContainer { id: container.id.schema_store(), shard_key_path: None, ..container.clone() }
}

fn names(stored_as: Timestamp) -> Vec<DocumentName> {
    let name = |number| DocumentName::parse(&format!("{}.{number}", stored_as.0)).expect("digits and a period");
    (0..STORED_BUNDLE_DOCUMENTS).map(name).collect()
}

impl Coordinator {
    pub(crate) async fn store_bundle(
        &self,
        container: &MapContainer,
        stored_as: Timestamp,
        bundle: &Bundle,
        deadline: Instant,
    ) -> Result<(), CoordinatorError> {
        let media_type = MediaType::parse(MediaType::UNKNOWN).expect("a valid constant");
        let encoded = run_blocking(bundle.bytes(), || {
            EncodedDocument::from_binary(&serde_json::to_vec(bundle).expect("strings are valid JSON"), media_type)
        });
        let bytes = encoded.encoded_bytes();
        if bytes > DOCUMENT_BYTES_MAX {
            let what = "the encoded schemas with their code lists";
            return Err(CoordinatorError::TooLarge { what, bytes, max: DOCUMENT_BYTES_MAX });
        }
        self.change_bundle(container, stored_as, Change::Put(encoded), deadline).await
    }

    /// Stores the frozen schemas again wherever a loss of data has removed them, unless they are lost everywhere.
    #[boxed]
    pub async fn repair_bundle(&self, container: &MapContainer, deadline: Instant) -> Result<(), CoordinatorError> {
        let Some(schemas) = &container.rules.schemas else { return Ok(()) };
        match self.load_bundle(container, schemas, deadline).await {
            Ok(bundle) => self.store_bundle(container, schemas.stored_as, &bundle, deadline).await,
            Err(CoordinatorError::Control { code: Code::Refused, message, help }) => {
                tracing::error!("{message}; {help}");
                Ok(())
            }
            Err(error) => Err(error),
        }
    }

    /// After a failure, the bundle only takes up space until its container is deleted.
    pub(crate) async fn discard_bundle(&self, container: &MapContainer, stored_as: Timestamp, deadline: Instant) {
        if let Err(error) = self.change_bundle(container, stored_as, Change::Delete, deadline).await {
            tracing::debug!(container = %container.name, %error, "failed to delete unused schemas");
        }
    }

    #[boxed]
    async fn change_bundle(
        &self,
        container: &MapContainer,
        stored_as: Timestamp,
        change: Change,
        deadline: Instant,
    ) -> Result<(), CoordinatorError> {
        let container = &store_of(container);
        // Setting schemas needs no permission on documents.
        let (coordinator, needed) =
            (&self.for_call(&phoenixmldb_access::Call::unrestricted()), crate::change::permission_for(&change));
        for name in &names(stored_as) {
            let document = DocumentRef { container, name };
            let write = SingleWrite { document, precondition: Precondition::Any, stamp: None, coordinator, needed };
            self.write_document(write, change.clone(), deadline).await?;
        }
        Ok(())
    }

    /// Error: [`CoordinatorError::SchemaChanged`] if the bundle has been replaced since the map described it.
    #[boxed]
    pub(crate) async fn load_bundle(
        &self,
        container: &MapContainer,
        schemas: &Schemas,
        deadline: Instant,
    ) -> Result<Bundle, CoordinatorError> {
        let store = &store_of(container);
        let mut failure = None;
        // A bundle never changes, so any replica will do. Only a new one may still be invisible to stale reads.
        for read in [Read::Stale, Read::Newest] {
            failure = None;
            for name in &names(schemas.stored_as) {
                match self.read_bundle(DocumentRef { container: store, name }, read, deadline).await {
                    Ok(Some(bundle)) => return Ok(bundle),
                    Ok(None) => {}
                    Err(error) => failure = Some(error),
                }
            }
        }
        failure.map_or(Ok(()), Err)?;
        let name = &container.name;
        self.confirm_map(name).await?;
        if self.router().container(name)?.rules.schema_revision != container.rules.schema_revision {
            return Err(CoordinatorError::SchemaChanged);
        }
        Err(CoordinatorError::Control {
            code: Code::Refused,
            message: format!("the frozen schemas of {name} were lost with their shards"),
            help: format!("set them again: phoenixmldb-cluster container set {name} --no-schema --schema DOCUMENT"),
        })
    }

    async fn read_bundle(
        &self,
        document: DocumentRef<'_>,
        read: Read,
        deadline: Instant,
    ) -> Result<Option<Bundle>, CoordinatorError> {
        let found = self.read_document(document, read, ContentWanted::Whole, deadline).await?.document;
        let Some((info, Some(content))) = found else { return Ok(None) };
        let content = self.whole(&info, content, deadline).await?;
        run_blocking(content.encoded_bytes(), || {
            serde_json::from_slice(&content.to_binary().map_err(unreadable)?).map(Some).map_err(unreadable)
        })
    }
}
