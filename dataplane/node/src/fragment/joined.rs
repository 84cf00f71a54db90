//! The other side of a join: the documents of another container, which all shards of a node share, or those of the shard itself.

use super::documents::Documents;
use crate::transport::read_to_wire;
use parking_lot::Mutex;
use phoenixmldb_coordinator::limits::JOINED_BYTES_MAX;
use phoenixmldb_coordinator::transport::{FragmentRequest, Read, TransportError};
use phoenixmldb_coordinator::{CoordinatorError, JoinedDocuments};
use phoenixmldb_types::DocumentName;
use phoenixmldb_xdm::{Item, Node, Sequence};
use std::collections::HashMap;
use std::sync::{Arc, OnceLock, Weak};
use tokio::time::Instant;

type Fetched = OnceLock<Result<JoinedDocuments, CoordinatorError>>;

/// The name of a container, the timestamp of the read, and whether that is a stale one.
type ContainerAt = (String, (u64, bool));

/// The containers that running fragments have fetched.
#[derive(Default)]
pub(super) struct FetchedContainers(Mutex<HashMap<ContainerAt, Weak<Fetched>>>);

impl FetchedContainers {
    fn place_for(&self, container: ContainerAt) -> Arc<Fetched> {
        let mut all = self.0.lock();
        all.retain(|_, fetched| fetched.strong_count() > 0);
        all.get(&container).and_then(Weak::upgrade).unwrap_or_else(|| {
            let new = Arc::default();
            all.insert(container, Arc::downgrade(&new));
            new
        })
    }
}

/// What one fragment joins its documents with.
#[derive(Default)]
pub(super) struct Joined {
    /// In the order of the request.
    pub(super) containers: Vec<Sequence>,
    /// Size of their texts, in bytes.
    pub(super) bytes: u64,
    /// For a join within the shard: the roots of its documents, which both sides have to share.
    pub(super) own: HashMap<DocumentName, Node>,
    fetched: Vec<Arc<Fetched>>,
}

/// An error after which the coordinator runs the query by itself, and finds out what is wrong.
fn not_joined(message: String) -> TransportError {
    TransportError::Query { code: "FODC0002".to_owned(), message, offset: None }
}

impl Joined {
    pub(super) fn of(
        documents: &Documents,
        request: &FragmentRequest,
        deadline: Instant,
    ) -> Result<Self, TransportError> {
        let mut joined = Self::default();
        for container in &request.joined {
            let roots = match *container == request.container_name {
                true => joined.read_own(documents, container)?,
                false => joined.fetch(documents, container, request.read, deadline)?,
            };
            joined.bytes += roots.iter().filter_map(|root| Some(root.as_node()?.tree.facts()?.bytes)).sum::<u64>();
            joined.containers.push(roots);
        }
        Ok(joined)
    }

    pub(super) fn is_in_place(&self) -> bool {
        !self.own.is_empty()
    }

    fn fetch(
        &mut self,
        documents: &Documents,
        container: &str,
        read: Read,
        deadline: Instant,
    ) -> Result<Sequence, TransportError> {
        // Without a timestamp, what another query has fetched may be too old.
        let coordinator = documents.coordinator.as_ref().filter(|_| matches!(read, Read::At(_) | Read::StaleAt(_)));
        let coordinator =
            coordinator.ok_or_else(|| not_joined(format!("{container} cannot be fetched on this node")))?;
        let place = documents.host.joined.place_for((container.to_owned(), read_to_wire(read)));
        let fetched = place.get_or_init(|| coordinator.joined_documents(container, read, deadline)).as_ref();
        let roots = fetched.map_err(|error| not_joined(error.to_string()))?.documents.clone();
        self.fetched.push(place);
        Ok(roots)
    }

    fn read_own(&mut self, documents: &Documents, container: &str) -> Result<Sequence, TransportError> {
        if documents.count()?.1 > JOINED_BYTES_MAX {
            return Err(not_joined(format!("{container} exceeds {JOINED_BYTES_MAX} bytes in one shard")));
        }
        let mut roots: Vec<Node> = Vec::new();
        documents.for_each(None, |found, _permit| {
            let opened = found.open(roots.last().map(|before| before.tree.serial()))?;
            let root = Node::root_of(&found.tree(container, opened)?);
            self.own.insert(found.name, root.clone());
            roots.push(root);
            Ok(true)
        })?;
        Ok(roots.into_iter().map(Item::Node).collect())
    }
}
