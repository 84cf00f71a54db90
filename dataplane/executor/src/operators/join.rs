//! The other side of a join: the documents of another container, which all shards of a node share, or those of the
//! shard itself.

use crate::access::scan::root_after;
use crate::error::Result;
use crate::shard_run::ShardRun;
use parking_lot::Mutex;
use phoenixmldb_coordinator::limits::JOINED_BYTES_MAX;
use phoenixmldb_coordinator::transport::{Read, TransportError};
use phoenixmldb_coordinator::{CoordinatorError, JoinedDocuments};
use phoenixmldb_types::DocumentName;
use phoenixmldb_xdm::{Item, Node, Sequence, Tree};
use std::collections::HashMap;
use std::sync::{Arc, OnceLock, Weak};

struct Fetch {
    container: String,
    read: Read,
    documents: OnceLock<std::result::Result<JoinedDocuments, CoordinatorError>>,
}

/// The containers that running requests have fetched. An earlier release sends one request per shard, and they all
/// need the same ones.
#[derive(Default)]
pub(crate) struct Fetches(Mutex<Vec<Weak<Fetch>>>);

/// The containers that one request joins, in its order. Each is fetched when the first shard needs it.
pub(crate) struct JoinedContainers(Vec<Arc<Fetch>>);

impl Fetches {
    pub(crate) fn share(&self, containers: &[String], read: Read) -> JoinedContainers {
        let share = |container: &String| {
            let mut all = self.0.lock();
            all.retain(|fetch| fetch.strong_count() > 0);
            let known =
                all.iter().filter_map(Weak::upgrade).find(|known| known.container == *container && known.read == read);
            known.unwrap_or_else(|| {
                let new = Arc::new(Fetch { container: container.clone(), read, documents: OnceLock::new() });
                all.push(Arc::downgrade(&new));
                new
            })
        };
        JoinedContainers(containers.iter().map(share).collect())
    }
}

/// What the fragment joins the documents of one shard with.
#[derive(Default)]
pub(crate) struct JoinedSides {
    pub(crate) containers: Vec<Sequence>,
    /// The trees of the shard's own documents, if it joins them with each other.
    pub(crate) own_trees: HashMap<DocumentName, Arc<Tree>>,
}

/// After this error the coordinator evaluates the join itself, and finds out what is wrong.
fn not_joined(message: String) -> TransportError {
    TransportError::Query { code: "FODC0002".to_owned(), message, offset: None }
}

impl JoinedContainers {
    pub(crate) fn sides(&self, run: &ShardRun<'_>) -> Result<JoinedSides> {
        let mut sides = JoinedSides::default();
        for fetch in &self.0 {
            let is_own = fetch.container == run.request().container_name;
            let roots = if is_own { read_own(run, &mut sides.own_trees)? } else { fetched(run, fetch)? };
            sides.containers.push(roots);
        }
        Ok(sides)
    }
}

fn fetched(run: &ShardRun<'_>, Fetch { container, read, documents }: &Fetch) -> Result<Sequence> {
    // Without a timestamp, what another query has fetched may be too old.
    let coordinator =
        run.reader.replica.coordinator.as_ref().filter(|_| matches!(read, Read::At(_) | Read::StaleAt(_)));
    let coordinator = coordinator.ok_or_else(|| not_joined(format!("{container} cannot be fetched on this node")))?;
    let fetch = || coordinator.joined_documents(container, *read, run.invocation.deadline);
    let fetched = run.task.without_processor(|| documents.get_or_init(fetch));
    Ok(fetched.as_ref().map_err(|error| not_joined(error.to_string()))?.documents.clone())
}

fn read_own(run: &ShardRun<'_>, trees: &mut HashMap<DocumentName, Arc<Tree>>) -> Result<Sequence> {
    let container = &run.request().container_name;
    if run.reader.count()?.1 > JOINED_BYTES_MAX {
        return Err(not_joined(format!("{container} exceeds {JOINED_BYTES_MAX} bytes in one shard")));
    }
    let mut roots: Vec<Node> = Vec::new();
    run.reader.for_each(None, |document| {
        run.task.checkpoint()?;
        let root = root_after(&roots, &document.tree(container, document.open()?)?);
        trees.insert(document.name.clone(), root.tree.clone());
        roots.push(root);
        Ok(true)
    })?;
    Ok(roots.into_iter().map(Item::Node).collect())
}
