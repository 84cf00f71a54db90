//! Overlaps the reads of a query that spends its time waiting for documents of which this node has no replica.
//!
//! A *scout* evaluates the query a second time without waiting. For each `fn:doc` it starts a prefetch, and continues with an earlier
//! document of the same container, which usually has the same shape. Its results, errors and updates are discarded, so a wrong
//! guess only wastes a read. This works wherever the call is: in a loop, a function or a stylesheet.

use crate::limits::SCOUT_REPEATS_MAX;
use crate::resolver::held_documents::Origin;
use crate::resolver::reader::ClusterReader;
use parking_lot::Mutex;
use phoenixmldb_coordinator::documents::prefetch::ReadOptions;
use phoenixmldb_coordinator::documents::prefetcher::Prefetcher;
use phoenixmldb_protocol::transport::ContentWanted;
use phoenixmldb_types::{ContainerName, DocumentName};
use phoenixmldb_xdm::{Node, QueryBudget};
use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

/// What makes a resolver that of a scout.
pub(crate) struct Scout {
    prefetcher: Arc<Prefetcher>,
    stand_ins: Mutex<HashMap<ContainerName, Node>>,
    repeats: AtomicU32,
    budget: Arc<QueryBudget>,
}

impl Scout {
    pub(crate) fn new(prefetcher: Arc<Prefetcher>, budget: Arc<QueryBudget>) -> Self {
        Self { prefetcher, stand_ins: Mutex::default(), repeats: AtomicU32::new(0), budget }
    }

    /// Makes a stored document the stand-in for the others of its container.
    pub(crate) fn remember(&self, root: &Node) {
        if let Some(origin) = Origin::of(&root.tree) {
            self.stand_ins.lock().insert(origin.container.clone(), root.clone());
        }
    }

    /// Prefetches a document, and returns its stand-in. `None`: the scout has to read the document itself.
    pub(crate) async fn skip(&self, reader: &ClusterReader, container: &str, name: &str) -> Option<Node> {
        let container = reader.find_container(&ContainerName::parse(container).ok()?).await.ok()?;
        let stand_in = self.stand_ins.lock().get(&container.name).cloned();
        let options = ReadOptions { content: ContentWanted::Beginning, ..reader.read_options() };
        let is_new =
            self.prefetcher.request(&reader.coordinator, container, DocumentName::parse(name).ok()?, options).await;
        if is_new == Some(true) {
            self.repeats.store(0, Ordering::Relaxed);
        } else if is_new.is_none() || self.repeats.fetch_add(1, Ordering::Relaxed) >= SCOUT_REPEATS_MAX {
            self.budget.cancel();
        }
        stand_in
    }
}
