//! Starts and ends the evaluation of a [`Scout`].

use crate::evaluate::{CancelOnDrop, dynamic_context};
use crate::query_run::QueryRun;
use crate::resolver::reader::{ClusterReader, ReadScope};
use crate::resolver::scout::Scout;
use crate::resolver::uris::ClusterResolver;
use phoenixmldb_coordinator::documents::prefetcher::Prefetcher;
use phoenixmldb_coordinator::engine::RUNNING;
use phoenixmldb_memory::Account;
use phoenixmldb_runtime::blocking::catch_panic;
use phoenixmldb_runtime::threads::{self, yielding_budget};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use tokio::time::Instant;

/// Dropping it ends the scout.
pub(crate) struct RunningScout {
    prefetcher: Arc<Prefetcher>,
    _cancel: CancelOnDrop,
}

impl Drop for RunningScout {
    fn drop(&mut self) {
        self.prefetcher.close();
    }
}

impl QueryRun<'_> {
    pub(crate) fn start_scout(&self, of: &ClusterResolver) -> RunningScout {
        let ClusterReader { scope, prefetcher, .. } = of.reader();
        let deadline = self.deadline;
        let budget = yielding_budget(u64::MAX, move || Instant::now() >= deadline);
        let scout = Scout::new(prefetcher.clone(), budget.clone());
        let resolver = ClusterResolver::new(self.coordinator.clone(), ReadScope { transaction: None, ..scope.clone() });
        let resolver = resolver.for_endpoint(self.request).scouting_for(of, scout);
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
