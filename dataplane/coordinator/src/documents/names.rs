//! Which document a client means by a name, and whether all nodes can store a document under it.
//!
//! Nodes of the first releases know [plain](DocumentName::is_plain) names only. Their replicas stop at any other name in
//! a log, because they could not apply the entry. So before the first write of such a name, this node asks the others
//! for a document of that name: an older node refuses the name, and then nothing is written.

use crate::coordinator::Coordinator;
use crate::documents::request::DocumentRef;
use crate::error::CoordinatorError;
use crate::limits::NAME_PROBE_MS_MAX;
use crate::shards::transport::{ContentWanted, Read, ReadRequest, TransportError};
use futures::future::join_all;
use phoenixmldb_types::{ContainerId, DocumentName, MapContainer, MapNode};
use std::time::Duration;
use tokio::time::Instant;

impl Coordinator {
    /// Checks that every node that answers can store a document under each of these names. A silent node does not hold
    /// up writes: it is either down and about to be upgraded, or of this release.
    pub(crate) async fn check_names<'n>(
        &self,
        names: impl IntoIterator<Item = &'n DocumentName>,
        deadline: Instant,
    ) -> Result<(), CoordinatorError> {
        let Some(name) = names.into_iter().find(|name| !name.is_plain()) else { return Ok(()) };
        let map = self.router().map()?;
        let is_open = |node: &&MapNode| node.data && node.name != *self.router().own();
        let open: Vec<&MapNode> =
            map.nodes.iter().filter(is_open).filter(|node| self.nodes_asked().is_open(node.raft_id)).collect();
        let Some(shard) = map.shards.shards.first().filter(|_| !open.is_empty()).map(|shard| shard.id) else {
            return Ok(());
        };
        let limit = deadline.saturating_duration_since(Instant::now()).min(Duration::from_millis(NAME_PROBE_MS_MAX));
        // No container has this number, so no document is looked for.
        let request =
            ReadRequest { container: ContainerId(0), name, read: Read::Stale, content: ContentWanted::Nothing };
        let answers = join_all(open.iter().map(|node| async move {
            let asked = tokio::time::timeout(limit, self.transport().get(node, shard, request, limit)).await;
            asked.unwrap_or_else(|_| Err(TransportError::Unreachable("timed out".to_owned())))
        }));
        let answers = answers.await;
        for (node, answer) in open.into_iter().zip(&answers) {
            if !self.nodes_asked().record(node.raft_id, answer) {
                let rule = format!(
                    "the name {:?} is not supported by {}, which runs an earlier version: upgrade the node, or use \
                     only letters, digits, '-', '_', '.' and '/'",
                    name.as_str(),
                    node.name
                );
                return Err(CoordinatorError::Field { field: "name", rule });
            }
        }
        Ok(())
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
