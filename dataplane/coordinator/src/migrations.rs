//! Finds the documents that the first releases stored under a name that is not in Unicode normal form C.

use crate::coordinator::Coordinator;
use crate::documents::request::DocumentRef;
use phoenixmldb_protocol::error::CoordinatorError;
use phoenixmldb_protocol::transport::{ContentWanted, Read};
use phoenixmldb_types::{DocumentName, MapContainer};
use tokio::time::Instant;

impl Coordinator {
    /// The name of the document that a client means. Letters are composed, so that a name typed on two systems is one
    /// name. But the first releases stored some names as they were typed, and such a document keeps its name.
    pub async fn meant_name(
        &self,
        container: &MapContainer,
        text: &str,
        deadline: Instant,
    ) -> Result<DocumentName, CoordinatorError> {
        let name = DocumentName::parse(text)?;
        let Some(composed) = name.in_normal_form() else { return Ok(name) };
        let as_typed = DocumentRef { container, name: &name };
        let found = self.read_document(as_typed, Read::Newest, ContentWanted::Nothing, deadline).await?.document;
        Ok(if found.is_some() { name } else { composed })
    }
}
