//! Fetches the parts that a query needs of a large document, some blocks at a time.
//!
//! ```text
//!  names that the query needs ─► a replica ─► blocks that have them, stand-ins for the others ─► Projector ─► a small tree
//! ```

use crate::coordinator::QueryCoordinator;
use crate::limits::OUTLINED_BLOCKS_PER_REQUEST_MAX;
use phoenixmldb_coordinator::documents::request::DocumentInfo;
use phoenixmldb_protocol::error::CoordinatorError;
use phoenixmldb_protocol::projecting::{Grafting, kept_of, wanted_names};
use phoenixmldb_protocol::transport::BlocksRequest;
use phoenixmldb_protocol::trees::{builder, unreadable};
use phoenixmldb_store::EncodedDocument;
use phoenixmldb_store::outline::WantedNames;
use phoenixmldb_store::projector::Projector;
use phoenixmldb_types::ContainerId;
use phoenixmldb_xdm::{EventSink, Tree};
use phoenixmldb_xquery::distribute::projection::Parts;
use std::sync::Arc;
use tokio::time::Instant;

/// A stored version of which only the beginning is here.
pub(crate) struct LargeDocument<'a> {
    pub(crate) container: ContainerId,
    pub(crate) info: &'a DocumentInfo,
    pub(crate) beginning: &'a EncodedDocument,
}

impl QueryCoordinator {
    /// The tree with these parts. Decodes on the thread of the caller.
    pub(crate) async fn fetch_parts(
        &self,
        LargeDocument { container, info, beginning }: LargeDocument<'_>,
        parts: &Parts,
        deadline: Instant,
    ) -> Result<Arc<Tree>, CoordinatorError> {
        let (stored, names) = (&info.stored, wanted_names(parts, beginning.is_json().map_err(unreadable)?));
        let mut tree = builder(info.container.as_str(), stored, beginning).map_err(unreadable)?;
        tree.start_document().map_err(unreadable)?;
        let mut projector = Projector::new(|name| kept_of(parts, name)).with_namespaces();
        let mut next = 0;
        while next < beginning.blocks.len() {
            let places = (0..).take(beginning.blocks.len()).skip(next).take(OUTLINED_BLOCKS_PER_REQUEST_MAX).collect();
            let wanted = Some(WantedNames { inside: projector.inside(), ..names.clone() });
            let (name, version) = (stored.name.clone(), stored.version);
            let request = BlocksRequest { container, name, version, places, is_repair: false, wanted };
            let blocks = self.ask_for_blocks(info, &request, deadline).await?;
            next += blocks.len();
            blocks.iter().try_for_each(|block| projector.block(block, &mut Grafting(&mut tree))).map_err(unreadable)?;
            phoenixmldb_memory::check()?;
        }
        tree.end_document().map_err(unreadable)?;
        Ok(tree.finish())
    }
}
