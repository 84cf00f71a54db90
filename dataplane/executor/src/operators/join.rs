//! The other side of a join: the documents of another container, which all shards of a node share, or those of the
//! shard itself.

use crate::access::scan::root_after;
use crate::error::Result;
use crate::replica::reader::Selection;
use crate::shard_run::ShardRun;
use parking_lot::Mutex;
use phoenixmldb_protocol::error::CoordinatorError;
use phoenixmldb_protocol::limits::JOINED_BYTES_MAX;
use phoenixmldb_protocol::threads;
use phoenixmldb_protocol::transport::{Read, TransportError};
use phoenixmldb_types::DocumentName;
use phoenixmldb_xdm::json_values::JsonValue;
use phoenixmldb_xdm::{Item, Node, NodeKind, Sequence, Tree};
use std::collections::HashMap;
use std::sync::{Arc, Weak};

struct Fetch {
    container: String,
    read: Read,
    /// Locked during the fetch, which waits for other nodes.
    documents: tokio::sync::Mutex<Option<std::result::Result<Sequence, CoordinatorError>>>,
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
                let new = Arc::new(Fetch { container: container.clone(), read, documents: None.into() });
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

/// The element that holds the shard key of a container's JSON documents.
///
/// Documents are placed by the text of their key, but the JSON numbers `1` and `1.0` are equal. A join within each shard
/// finds all pairs only if every number among the keys has its canonical spelling.
struct JsonKey {
    /// `None` if the container is not known here. Any element may then be the key.
    local_name: Option<String>,
}

impl JsonKey {
    /// `None` if the shard key cannot be a JSON number.
    fn of(run: &ShardRun<'_>) -> Option<Self> {
        let map = run.reader.replica.coordinator.as_ref().and_then(|coordinator| coordinator.map());
        let mut containers = map.iter().flat_map(|map| &map.containers);
        let container = containers.find(|container| container.id == run.request().container);
        let Some(path) = container.and_then(|container| container.shard_key_path.as_ref()) else {
            return Some(Self { local_name: None });
        };
        let is_json = path.attribute().is_none() && matches!(path.elements().first()?.local.as_str(), "map" | "array");
        is_json.then(|| Self { local_name: path.elements().last().map(|name| name.local.clone()) })
    }

    fn is_respelled_in(&self, tree: &Tree) -> bool {
        let is_key = |row: &u32| {
            let name = || tree.names().get(tree.name_id(*row)).map(|name| name.local.as_str());
            tree.kind(*row) == NodeKind::Element && self.local_name.as_deref().is_none_or(|key| name() == Some(key))
        };
        let is_respelled = |row| tree.json_value(row) == Some(JsonValue::Number) && !tree.is_identified_by_text(row);
        tree.has_json() && (0..tree.len()).filter(is_key).any(is_respelled)
    }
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

    /// For a shard without candidates. Error: it may have partners for the documents of other shards.
    pub(crate) fn check_placement(&self, run: &ShardRun<'_>) -> Result<()> {
        let joins_own = self.0.iter().any(|fetch| fetch.container == run.request().container_name);
        if joins_own && JsonKey::of(run).is_some() { read_own(run, &mut HashMap::new()).map(drop) } else { Ok(()) }
    }
}

fn fetched(run: &ShardRun<'_>, Fetch { container, read, documents }: &Fetch) -> Result<Sequence> {
    // Without a timestamp, what another query has fetched may be too old.
    let coordinator = run.reader.replica.coordinator.as_ref().filter(|_| read.timestamp().is_some());
    let coordinator = coordinator.ok_or_else(|| not_joined(format!("{container} cannot be fetched on this node")))?;
    let fetch = || coordinator.joined_documents(container, *read, run.invocation.deadline);
    let fetched = threads::waiting(|| threads::block_on(documents.lock()).get_or_insert_with(fetch).clone());
    fetched.map_err(|error| not_joined(error.to_string()))
}

fn read_own(run: &ShardRun<'_>, trees: &mut HashMap<DocumentName, Arc<Tree>>) -> Result<Sequence> {
    let container = &run.request().container_name;
    if run.reader.count()?.1 > JOINED_BYTES_MAX {
        return Err(not_joined(format!("{container} exceeds {JOINED_BYTES_MAX} bytes in one shard")));
    }
    let json_key = JsonKey::of(run);
    let mut roots: Vec<Node> = Vec::new();
    run.reader.for_each(Selection::After(None), |document| {
        run.task.checkpoint()?;
        let root = root_after(&roots, &document.tree(container, document.open()?)?);
        if json_key.as_ref().is_some_and(|key| key.is_respelled_in(&root.tree)) {
            return Err(not_joined(format!("equal shard keys of {container} may be on different shards")));
        }
        trees.insert(document.name.clone(), root.tree.clone());
        roots.push(root);
        Ok(true)
    })?;
    Ok(roots.into_iter().map(Item::Node).collect())
}
