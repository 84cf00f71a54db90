//! Reads the documents of a schema: from the request, or from one snapshot with the caller's permissions.

use crate::coordinator::Coordinator;
use phoenixmldb_access::{Permission, Permissions};
use phoenixmldb_protocol::error::CoordinatorError;
use phoenixmldb_protocol::transport::ReadConsistency;
use phoenixmldb_protocol::trees::unreadable;
use phoenixmldb_protocol::uris::{document_uri, path_of};
use phoenixmldb_runtime::threads::Runtime;
use phoenixmldb_schema::limits::LISTS_BYTES_MAX;
use phoenixmldb_types::{Code, ContainerName, DocumentName, Timestamp};
use std::collections::BTreeMap;
use tokio::time::Instant;

fn address(given: &str) -> Result<(ContainerName, DocumentName), CoordinatorError> {
    let path = path_of(given).unwrap_or_default();
    let (container, name) = path.split_once('/').ok_or_else(|| CoordinatorError::Field {
        field: "schema",
        rule: format!("{given:?} is not a stored document; store the schema, and name it as container/name"),
    })?;
    Ok((ContainerName::parse(container)?, DocumentName::parse(name)?))
}

/// The one spelling of a document's URI.
pub(super) fn canonical_uri(given: &str) -> Result<String, CoordinatorError> {
    address(given).map(|(container, name)| document_uri(container.as_str(), name.as_str()))
}

/// Its methods block the thread.
pub(super) struct Sources {
    coordinator: Coordinator,
    runtime: Runtime,
    given: BTreeMap<String, String>,
    at: Timestamp,
    deadline: Instant,
    /// An error that is not the schema's fault. It counts even if the schema can do without the document.
    pub(super) failure: Option<CoordinatorError>,
}

impl Sources {
    /// Must be called on the runtime.
    pub(super) fn new(
        coordinator: &Coordinator,
        given: BTreeMap<String, String>,
        at: Timestamp,
        deadline: Instant,
    ) -> Self {
        let given = given.into_iter().map(|(uri, text)| (canonical_uri(&uri).unwrap_or(uri), text)).collect();
        let coordinator = coordinator.needing(Permissions::of(&[Permission::Get]));
        Self { coordinator, runtime: Runtime::current(), given, at, deadline, failure: None }
    }

    pub(super) fn time_left(&self) -> std::time::Duration {
        self.deadline.saturating_duration_since(Instant::now())
    }

    pub(super) fn load(&mut self, uri: &str) -> Result<Vec<u8>, String> {
        if !self.given.is_empty() {
            let text = self.given.get(canonical_uri(uri).as_deref().unwrap_or(uri));
            return text
                .map(|text| text.clone().into_bytes())
                .ok_or_else(|| "it is not among the given sources".to_owned());
        }
        self.runtime.block_on(self.read(uri)).map_err(|error| {
            let reason = error.to_string();
            // Catalogs are looked for by name, and a large document of that name is something else.
            let is_unrelated = matches!(error, CoordinatorError::TooLarge { .. })
                && uri.rsplit('/').next() == Some(phoenixmldb_xdm::catalog::FILE_NAME);
            if !is_unrelated
                && !matches!(error.code(), Code::ContainerNotFound | Code::DocumentNotFound | Code::InvalidArgument)
            {
                self.failure.get_or_insert(error);
            }
            reason
        })
    }

    /// Whether the caller has supplied the texts, as a restore does.
    pub(super) fn are_given(&self) -> bool {
        !self.given.is_empty()
    }

    async fn read(&self, uri: &str) -> Result<Vec<u8>, CoordinatorError> {
        let (container, name) = address(uri)?;
        let (container, document) = (container.to_string(), name.to_string());
        let limit = self.deadline.saturating_duration_since(Instant::now());
        let read =
            self.coordinator.get_document(&container, &document, ReadConsistency::Strong, Some(self.at.0), true, limit);
        let Some((info, Some(content))) = read.await?.document else {
            return Err(CoordinatorError::DocumentNotFound { container, document });
        };
        if !info.stored.label.is_none() {
            let rule =
                format!("{container}/{document} has a label, but every reader of a container can read its schemas");
            return Err(CoordinatorError::Field { field: "schema", rule: format!("{rule}; store an unlabeled copy") });
        }
        let bytes = usize::try_from(info.stored.bytes).unwrap_or(usize::MAX);
        if bytes > LISTS_BYTES_MAX {
            return Err(CoordinatorError::TooLarge { what: "a schema document", bytes, max: LISTS_BYTES_MAX });
        }
        let content = self.coordinator.whole(&info, content, self.deadline).await?;
        match content.media_type {
            Some(_) => content.to_binary().map_err(unreadable),
            None => content.to_text().map(String::into_bytes).map_err(unreadable),
        }
    }
}
