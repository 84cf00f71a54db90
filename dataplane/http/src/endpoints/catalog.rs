//! Keeps the table of this node current.
//!
//! A request uses a table of up to [`TABLE_AGE_MS_MAX`], and the coordinator verifies the versions of the code that it
//! runs. A request that such a table cannot serve waits for a new one. That leaves new routes that take requests from
//! existing ones, and whoever adds those waits until all older tables have expired.

use super::source::{self, SourceId, Sources, list_all};
use super::table::Table;
use crate::limits::{CODE_BYTES_MAX, CODE_DOCUMENTS_MAX, SOURCE_READS_MAX, TABLE_AGE_MS_MAX, TABLE_WAIT_MS_MAX};
use crate::memory::too_large;
use crate::services::Services;
use futures::{StreamExt, TryStreamExt};
use parking_lot::Mutex;
use phoenixmldb_memory::Shortage;
use phoenixmldb_proto::problem::Problem;
use phoenixmldb_proto::v1::{ListDocumentsRequest, ListDocumentsResponse};
use phoenixmldb_types::xquery_module::{ENDPOINTS_CONTAINER, MODULES_CONTAINER};
use phoenixmldb_types::{Access, ClusterMap, Code};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::Instant;

pub(crate) const TABLE_AGE_MAX: Duration = Duration::from_millis(TABLE_AGE_MS_MAX);
const TABLE_WAIT_MAX: Duration = Duration::from_millis(TABLE_WAIT_MS_MAX);

#[derive(Clone)]
pub(crate) struct Snapshot {
    pub(crate) table: Arc<Table>,
    /// The table has every change that was complete at this instant.
    pub(crate) as_of: Instant,
    timestamp: u64,
}

#[derive(Default)]
struct State {
    snapshot: Option<Snapshot>,
    /// When the running load began.
    loading_since: Option<Instant>,
    /// When the last load began, if it failed.
    failure: Option<(Instant, Problem)>,
}

pub(crate) struct Catalog {
    /// They have all permissions, because callers may run code that they cannot read.
    pub(crate) services: Services,
    map: watch::Receiver<Option<Arc<ClusterMap>>>,
    state: Mutex<State>,
    turn: tokio::sync::Mutex<()>,
}

/// Runs the compiler on a thread that may block. Its memory counts for the current request, and a shortage stops it.
pub(crate) async fn compiling<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Result<T, Problem> {
    let account = phoenixmldb_memory::current();
    let charged = move || match account {
        Some(account) => account.enter(work),
        None => work(),
    };
    let done = tokio::task::spawn_blocking(charged).await.map_err(internal)?;
    // The result would report the shortage as a fault of the code.
    match phoenixmldb_memory::cancellation() {
        None => Ok(done),
        Some(shortage @ Shortage::TooLarge { .. }) => {
            Err(Problem::new(Code::TooLarge, format!("compiling the code failed: {shortage}"))
                .help("split the module, or give the node more memory"))
        }
        Some(shortage @ Shortage::Crowded { .. }) => {
            Err(Problem::new(Code::Overloaded, format!("compiling the code failed: {shortage}")).help("retry shortly"))
        }
    }
}

fn internal(error: tokio::task::JoinError) -> Problem {
    Problem::new(Code::Internal, format!("compiling the stored code failed: {error}"))
        .help("please report this bug and include the node's log")
}

impl Catalog {
    pub(crate) fn new(services: Services, map: watch::Receiver<Option<Arc<ClusterMap>>>) -> Self {
        Self { services, map, state: Mutex::default(), turn: tokio::sync::Mutex::default() }
    }

    pub(crate) fn access(&self) -> Arc<Access> {
        self.map.borrow().as_ref().map(|map| map.access.clone()).unwrap_or_default()
    }

    pub(crate) fn supports(&self, feature: phoenixmldb_types::Feature) -> bool {
        self.map.borrow().as_ref().is_some_and(|map| map.supports(feature))
    }

    /// A table for a request that verifies what it runs. While shards are unavailable it can be older, so that only the
    /// endpoints that depend on those shards fail.
    pub(crate) async fn recent(self: &Arc<Self>) -> Result<Snapshot, Problem> {
        let (known, loading_since) = {
            let state = self.state.lock();
            (state.snapshot.clone(), state.loading_since)
        };
        let Some(known) = known else { return self.since(Instant::now()).await };
        if known.as_of.elapsed() < TABLE_AGE_MAX {
            return Ok(known);
        }
        let began = loading_since.unwrap_or_else(Instant::now);
        if began.elapsed() >= TABLE_WAIT_MAX {
            return Ok(known);
        }
        let oldest = Instant::now().checked_sub(TABLE_AGE_MAX).unwrap_or(began);
        let loaded = tokio::time::timeout_at(began + TABLE_WAIT_MAX, self.since(oldest)).await;
        Ok(loaded.ok().and_then(Result::ok).unwrap_or(known))
    }

    pub(crate) async fn current(self: &Arc<Self>) -> Result<Arc<Table>, Problem> {
        Ok(self.since(Instant::now()).await?.table)
    }

    /// A table that has every change that was complete at `instant`. Concurrent callers share a load, which continues
    /// if they leave.
    pub(crate) async fn since(self: &Arc<Self>, instant: Instant) -> Result<Snapshot, Problem> {
        let this = self.clone();
        tokio::spawn(async move { this.load_unless_done(instant).await }).await.map_err(internal)?
    }

    async fn load_unless_done(&self, instant: Instant) -> Result<Snapshot, Problem> {
        let _turn = self.turn.lock().await;
        let began = Instant::now();
        let known = {
            let mut state = self.state.lock();
            match (&state.snapshot, &state.failure) {
                (Some(known), _) if known.as_of >= instant => return Ok(known.clone()),
                (_, Some((failed, problem))) if *failed >= instant => return Err(problem.clone()),
                _ => state.loading_since = Some(began),
            }
            state.snapshot.clone()
        };
        let loaded = Box::pin(self.load(known, began)).await;
        let mut state = self.state.lock();
        state.loading_since = None;
        state.failure = loaded.as_ref().err().map(|problem| (began, problem.clone()));
        if let Ok(snapshot) = &loaded {
            state.snapshot = Some(snapshot.clone());
        }
        loaded
    }

    async fn list(&self, container: &str, at_timestamp: Option<u64>) -> Result<ListDocumentsResponse, Problem> {
        let request = ListDocumentsRequest { container: container.to_owned(), at_timestamp, ..Default::default() };
        let listing = list_all(&self.services, request, CODE_DOCUMENTS_MAX);
        let is_absent = (self.map.borrow().as_ref())
            .is_some_and(|map| map.containers.iter().all(|known| known.name.as_str() != container));
        if !is_absent {
            return listing.await;
        }
        // Only the control plane can say that it has just been created, and endpoints must work without that.
        let listed = tokio::time::timeout(TABLE_WAIT_MAX / 4, listing).await;
        Ok(listed.ok().and_then(Result::ok).unwrap_or_default())
    }

    async fn load(&self, known: Option<Snapshot>, as_of: Instant) -> Result<Snapshot, Problem> {
        // Modules first: without the record of their application, their functions would be served with other settings.
        let timestamp_of = |listing: &ListDocumentsResponse| listing.read.as_ref().map(|read| read.read_timestamp);
        let modules = self.list(MODULES_CONTAINER, None).await?;
        let endpoints = self.list(ENDPOINTS_CONTAINER, timestamp_of(&modules)).await?;
        let at = timestamp_of(&modules).or(timestamp_of(&endpoints));
        // Without a quorum the listing is stale, and can be older than what this node has seen.
        if let Some(newer) = known.clone().filter(|known| at.is_some_and(|at| at < known.timestamp)) {
            return Ok(Snapshot { as_of, ..newer });
        }
        let previous = known.map(|known| known.table).unwrap_or_default();
        let mut sources = Sources::new();
        let mut changed = Vec::new();
        let mut bytes = 0;
        for (container, listing) in [(MODULES_CONTAINER, modules), (ENDPOINTS_CONTAINER, endpoints)] {
            for info in listing.documents {
                let Some(id) = SourceId::of_document(container, &info.name) else { continue };
                bytes += info.bytes;
                match previous.sources.get(&id).filter(|source| source.version == info.version) {
                    Some(source) => drop(sources.insert(id, source.clone())),
                    None => changed.push(id),
                }
            }
        }
        if bytes > CODE_BYTES_MAX as u64 {
            return Err(too_large("the stored code", CODE_BYTES_MAX).help("delete the modules that are no longer used"));
        }
        let timestamp = at.unwrap_or(0);
        if changed.is_empty() && sources.len() == previous.sources.len() {
            return Ok(Snapshot { table: previous, as_of, timestamp });
        }
        let reads = futures::stream::iter(changed).map(|id| async move {
            let source = source::read(&self.services, &id, at).await?;
            Ok::<_, Problem>(source.map(|source| (id, Arc::new(source))))
        });
        let read: Vec<_> = reads.buffer_unordered(SOURCE_READS_MAX).try_collect().await?;
        sources.extend(read.into_iter().flatten());
        let table = compiling(move || Table::build(sources, &previous)).await?;
        Ok(Snapshot { table: Arc::new(table), as_of, timestamp })
    }
}
