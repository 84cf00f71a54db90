//! Overlaps the reads of a query that spends its time waiting for documents of which this node has no replica.
//!
//! A *scout* evaluates the query a second time without waiting. For each `fn:doc` it starts a prefetch, and continues with an earlier
//! document of the same container, which usually has the same shape. Its results, errors and updates are discarded, so a wrong
//! guess only wastes a read. This works wherever the call is: in a loop, a function or a stylesheet.

use super::evaluate::{CancelOnDrop, RUNNING, dynamic_context};
use super::held_documents::Origin;
use super::query_run::QueryRun;
use super::reader::{ClusterReader, ReadScope};
use super::resolver::ClusterResolver;
use crate::documents::prefetch::{Prefetcher, ReadOptions};
use crate::limits::{SCOUT_REPEATS_MAX, SCOUTED_READS_MIN, SCOUTED_WAIT_MS_MIN, SCOUTED_WAIT_PART_MAX};
use parking_lot::Mutex;
use phoenixmldb_memory::Account;
use phoenixmldb_protocol::blocking::catch_panic;
use phoenixmldb_protocol::threads::{self, yielding_budget};
use phoenixmldb_protocol::transport::ContentWanted;
use phoenixmldb_types::{ContainerName, DocumentName};
use phoenixmldb_xdm::{Node, QueryBudget};
use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::Instant;

/// The round trips that a query has spent on documents without a replica here.
pub(crate) struct RemoteWaits {
    begun: Instant,
    reads: AtomicU32,
    excessive: Notify,
}

impl RemoteWaits {
    pub(crate) fn new() -> Self {
        Self { begun: Instant::now(), reads: AtomicU32::new(0), excessive: Notify::new() }
    }

    /// Counts only the network's share of the wait, so that an overloaded cluster does not get more work.
    pub(crate) fn record(&self, distance: Duration) {
        let reads = self.reads.fetch_add(1, Ordering::Relaxed).saturating_add(1);
        let waited = distance.saturating_mul(reads);
        if reads >= SCOUTED_READS_MIN
            && waited >= Duration::from_millis(SCOUTED_WAIT_MS_MIN).max(self.begun.elapsed() / SCOUTED_WAIT_PART_MAX)
        {
            self.excessive.notify_one();
        }
    }

    pub(crate) async fn until_excessive(&self) {
        self.excessive.notified().await;
    }
}

/// What makes a resolver that of a scout.
pub(crate) struct Scout {
    prefetcher: Arc<Prefetcher>,
    stand_ins: Mutex<HashMap<ContainerName, Node>>,
    repeats: AtomicU32,
    budget: Arc<QueryBudget>,
}

impl Scout {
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
        let known = self.prefetcher.known_documents();
        let is_open =
            self.prefetcher.request(&reader.coordinator, container, DocumentName::parse(name).ok()?, options).await;
        if self.prefetcher.known_documents() > known {
            self.repeats.store(0, Ordering::Relaxed);
        } else if !is_open || self.repeats.fetch_add(1, Ordering::Relaxed) >= SCOUT_REPEATS_MAX {
            self.budget.cancel();
        }
        stand_in
    }
}

/// Dropping it ends the scout.
pub(super) struct RunningScout {
    prefetcher: Arc<Prefetcher>,
    _cancel: CancelOnDrop,
}

impl Drop for RunningScout {
    fn drop(&mut self) {
        self.prefetcher.close();
    }
}

impl QueryRun<'_> {
    pub(super) fn start_scout(&self, of: &ClusterResolver) -> RunningScout {
        let ClusterReader { scope, prefetcher, .. } = of.reader();
        let deadline = self.deadline;
        let budget = yielding_budget(u64::MAX, move || Instant::now() >= deadline);
        let scout = Scout {
            prefetcher: prefetcher.clone(),
            stand_ins: Mutex::default(),
            repeats: AtomicU32::new(0),
            budget: budget.clone(),
        };
        let resolver = ClusterResolver::new(self.coordinator.clone(), ReadScope { transaction: None, ..scope.clone() });
        let resolver = resolver.for_endpoint(self.request.invocation.clone()).scouting_for(of, scout);
        resolver.shards.may_deliver.store(false, Ordering::Relaxed);

        let mut context = dynamic_context(self.request, Arc::new(resolver));
        context.budget = budget.clone();
        let planned = self.compiled.planned.clone();
        // Its memory must not count against the query's limit.
        Account::default()
            .enter(|| threads::spawn(move || drop(catch_panic(RUNNING, || planned.query().update(&context)))));
        RunningScout { prefetcher: prefetcher.clone(), _cancel: CancelOnDrop(budget) }
    }
}
