//! The other side of a join: the documents of another container, which all shards of a node share, or those that the
//! shard itself has of its own container or of a co-located one.

use crate::access::scan::root_after;
use crate::error::Result;
use crate::replica::reader::Selection;
use crate::shard_run::ShardRun;
use parking_lot::Mutex;
use phoenixmldb_protocol::error::CoordinatorError;
use phoenixmldb_protocol::limits::JOINED_BYTES_MAX;
use phoenixmldb_protocol::transport::{FragmentRequest, Read, TransportError};
use phoenixmldb_runtime::threads;
use phoenixmldb_types::planted::{self, Bug};
use phoenixmldb_types::{DocumentName, KeyStep, ShardId, Visibility};
use phoenixmldb_xdm::{Item, Node, NodeKind, Sequence, Tree};
use std::collections::HashMap;
use std::sync::{Arc, Weak};

struct Fetch {
    container: String,
    visible: Visibility,
    read: Read,
    /// Locked during the fetch, which waits for other nodes.
    documents: tokio::sync::Mutex<Option<std::result::Result<Sequence, CoordinatorError>>>,
}

/// The containers that running requests have fetched. When a node fails, its shards are retried with one request each,
/// and they all need the same ones.
#[derive(Default)]
pub(crate) struct Fetches(Mutex<Vec<Weak<Fetch>>>);

/// The containers that one request joins, in its order. Each is fetched when the first shard needs it.
pub(crate) struct JoinedContainers(Vec<Arc<Fetch>>);

impl Fetches {
    pub(crate) fn share(&self, request: &FragmentRequest) -> JoinedContainers {
        let read = request.read;
        let share = |(place, container): (usize, &String)| {
            let visible = match planted::on(Bug::JoinIgnoresLabels) {
                true => Visibility::ALL,
                false => request.joined_visible.get(place).cloned().unwrap_or_default(),
            };
            let mut all = self.0.lock();
            all.retain(|fetch| fetch.strong_count() > 0);
            let is_same =
                |known: &Arc<Fetch>| (&known.container, &known.visible, known.read) == (container, &visible, read);
            let known = all.iter().filter_map(Weak::upgrade).find(is_same);
            known.unwrap_or_else(|| {
                let new = Arc::new(Fetch { container: container.clone(), visible, read, documents: None.into() });
                all.push(Arc::downgrade(&new));
                new
            })
        };
        JoinedContainers(request.joined.iter().enumerate().map(share).collect())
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
/// Documents are placed by the text of their key, but the JSON number `1` equals `1.0` and `"1.0"`, and an array equals its items. A
/// join within each shard finds all pairs only if no key can equal another text.
struct JsonKey {
    /// Its step and its level. `None` if the container is not known here. Any element below the root may then be the key.
    place: Option<(KeyStep, usize)>,
}

impl JsonKey {
    /// `None` if the shard key cannot be a JSON number.
    fn of(run: &ShardRun<'_>) -> Option<Self> {
        Self::of_container(run, &run.request().container_name)
    }

    fn of_container(run: &ShardRun<'_>, name: &str) -> Option<Self> {
        let map = run.reader.replica.coordinator.as_ref().and_then(|coordinator| coordinator.map());
        let mut containers = map.iter().flat_map(|map| &map.containers);
        let container = containers.find(|container| container.name.as_str() == name);
        let Some(path) = container.and_then(|container| container.shard_key_path.as_ref()) else {
            return Some(Self { place: None });
        };
        path.may_be_json()
            .then(|| Self { place: path.elements().last().cloned().map(|step| (step, path.elements().len())) })
    }

    /// Error: the document has a key that can equal another text.
    fn check(&self, tree: &Tree) -> Result<()> {
        let is_key = |row: &u32| {
            let name = || tree.names().get(tree.name_id(*row));
            let is_at = |(key, level): &(KeyStep, usize)| {
                usize::from(tree.level(*row)) == *level
                    && name().is_some_and(|name| key.accepts(&name.uri, &name.local))
            };
            tree.kind(*row) == NodeKind::Element && self.place.as_ref().map_or(tree.level(*row) > 1, is_at)
        };
        // With a known key, an XML document of the same shape matters too, because it can equal a JSON number.
        let is_relevant = self.place.is_some() || tree.has_json();
        if is_relevant && (0..tree.len()).filter(is_key).any(|row| !tree.is_identified_by_text(row)) {
            return Err(not_joined("equal shard keys may be on different shards".to_owned()));
        }
        Ok(())
    }
}

/// After this error the coordinator evaluates the join itself, and finds out what is wrong.
fn not_joined(message: String) -> TransportError {
    TransportError::Query { code: "FODC0002".to_owned(), message, offset: None, cause: None }
}

impl JoinedContainers {
    pub(crate) fn sides(&self, run: &ShardRun<'_>) -> Result<JoinedSides> {
        let mut sides = JoinedSides::default();
        for fetch in &self.0 {
            let roots = if fetch.container == run.request().container_name {
                read_own(run, &mut sides.own_trees)?
            } else if run.request().is_join_local {
                read_colocated(run, fetch)?
            } else {
                fetched(run, fetch)?
            };
            sides.containers.push(roots);
        }
        Ok(sides)
    }

    /// For a shard without candidates. Error: it may have partners for the documents of other shards.
    pub(crate) fn check_placement(&self, run: &ShardRun<'_>) -> Result<()> {
        let joins_own = self.0.iter().any(|fetch| fetch.container == run.request().container_name);
        let may_be_respelled = (joins_own || run.request().is_join_local) && JsonKey::of(run).is_some();
        if may_be_respelled { self.sides(run).map(drop) } else { Ok(()) }
    }
}

/// The documents of a joined container on one shard, or on all.
fn read_joined(
    run: &ShardRun<'_>,
    fetch: &Fetch,
    shard: Option<ShardId>,
) -> std::result::Result<Sequence, CoordinatorError> {
    // Without a timestamp, what another query has fetched may be too old.
    let coordinator = run.reader.replica.coordinator.as_ref().filter(|_| fetch.read.timestamp().is_some());
    let reason = || format!("{} cannot be fetched on this node", fetch.container);
    let coordinator = coordinator.ok_or_else(|| CoordinatorError::Internal { what: "joining", reason: reason() })?;
    coordinator.joined_documents(&fetch.container, &fetch.visible, shard, fetch.read, run.invocation.deadline)
}

fn fetched(run: &ShardRun<'_>, fetch: &Fetch) -> Result<Sequence> {
    let read = || read_joined(run, fetch, None);
    let fetched = threads::waiting(|| threads::block_on(fetch.documents.lock()).get_or_insert_with(read).clone());
    fetched.map_err(|error| not_joined(error.to_string()))
}

/// The documents that a co-located container has on this shard. They are read like any others, because they have locks of their own.
fn read_colocated(run: &ShardRun<'_>, fetch: &Fetch) -> Result<Sequence> {
    let roots = threads::waiting(|| read_joined(run, fetch, Some(run.reader.replica.shard)));
    let roots = roots.map_err(|error| not_joined(error.to_string()))?;
    if let Some(own_key) = JsonKey::of(run) {
        run.reader.for_each(Selection::After(None), |document| {
            run.task.checkpoint()?;
            own_key.check(&*document.tree(&run.request().container_name, document.open()?)?).map(|()| true)
        })?;
        let key = JsonKey::of_container(run, &fetch.container).unwrap_or(JsonKey { place: None });
        roots.iter().try_for_each(|root| root.as_node().map_or(Ok(()), |root| key.check(&root.tree)))?;
    }
    Ok(roots)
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
        json_key.iter().try_for_each(|key| key.check(&root.tree))?;
        trees.insert(document.name.clone(), root.tree.clone());
        roots.push(root);
        Ok(true)
    })?;
    Ok(roots.into_iter().map(Item::Node).collect())
}
