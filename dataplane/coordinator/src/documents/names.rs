//! Which document a client means by a name, and whether all nodes can store a document under it.

use crate::coordinator::Coordinator;
use crate::documents::request::DocumentRef;
use phoenixmldb_protocol::error::CoordinatorError;
use phoenixmldb_protocol::transport::{ContentWanted, Read};
use phoenixmldb_types::{DocumentName, Feature, MapContainer};
use tokio::time::Instant;

impl Coordinator {
    /// Checks that every node understands these names, before any work is done for them.
    pub(crate) fn check_names<'n>(
        &self,
        names: impl IntoIterator<Item = &'n DocumentName>,
    ) -> Result<(), CoordinatorError> {
        names.into_iter().filter_map(DocumentName::feature).try_for_each(|feature| self.require(feature))
    }

    /// Whether no document can have this name yet. Shards of the previous release fail when they are asked for it.
    pub(crate) async fn is_premature_name(&self, name: &DocumentName) -> Result<bool, CoordinatorError> {
        let feature = Feature::ColonAndPercentNames;
        if name.feature() != Some(feature) || self.router().map()?.supports(feature) {
            return Ok(false);
        }
        // The upgrade may just have ended, and another node may have stored the document since.
        Box::pin(self.control().refresh()).await?;
        Ok(!self.router().map()?.supports(feature))
    }

    /// The name of the document that a client means. Letters are composed, so that a name typed on two systems is one
    /// name. But the first releases stored some names as they were typed, and such a document keeps its name.
    pub(crate) async fn meant_name(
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
