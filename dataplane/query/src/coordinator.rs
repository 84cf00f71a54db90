//! The coordinator of a node together with what its queries share. Queries are further methods of [`QueryCoordinator`].

use crate::compile::cache::QueryCache;
use crate::compile::compiled::CompiledQuery;
use crate::compile::stylesheet_cache::StylesheetCache;
use crate::fragments::key_findings::KeySurveys;
use crate::hints::outline_cache::OutlineCache;
use crate::limits::COMPILED_PER_TEXT_BYTES;
use crate::monitoring::running_queries::RunningQueries;
use crate::monitoring::slow_queries::SlowQueries;
use crate::namespaces::mentions::Mentions;
use crate::results::spill_space::SpillSpace;
use phoenixmldb_access::{Call, Permissions};
use phoenixmldb_coordinator::Coordinator;
use phoenixmldb_protocol::kept_trees::KeptTrees;
use phoenixmldb_runtime::threads::inline;
use phoenixmldb_xquery::distribute::FragmentPlan;
use phoenixmldb_xquery::literals::Template;
use std::ops::Deref;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// A [`Coordinator`] that also runs queries. Cloning is cheap, and each request works on a clone with its own options.
#[derive(Clone)]
pub struct QueryCoordinator {
    coordinator: Coordinator,
    shared: Arc<Shared>,
}

/// What all queries on a node share.
#[derive(Clone, Default)]
struct Shared {
    spill_space: Option<Arc<SpillSpace>>,
    running_queries: Arc<RunningQueries>,
    slow_queries: Arc<SlowQueries>,
    compiled_queries: Arc<QueryCache<CompiledQuery>>,
    query_templates: Arc<QueryCache<Arc<Template>>>,
    compilations: Arc<AtomicU64>,
    stylesheet_cache: Arc<StylesheetCache>,
    fragment_plans: Arc<QueryCache<Arc<FragmentPlan>>>,
    query_mentions: Arc<QueryCache<Arc<Mentions>>>,
    outline_cache: Arc<OutlineCache>,
    key_surveys: Arc<KeySurveys>,
    kept_trees: Option<Arc<dyn KeptTrees>>,
}

impl Deref for QueryCoordinator {
    type Target = Coordinator;

    fn deref(&self) -> &Coordinator {
        &self.coordinator
    }
}

impl QueryCoordinator {
    #[must_use]
    pub fn new(coordinator: Coordinator) -> Self {
        Self { coordinator, shared: Arc::default() }
    }

    /// A clone whose queries have the caller and the options of this coordinator.
    #[must_use]
    pub fn with(&self, coordinator: Coordinator) -> Self {
        Self { coordinator, shared: self.shared.clone() }
    }

    /// A clone that serves one request, and does only what its caller may do.
    #[must_use]
    pub fn for_call(&self, call: &Call) -> Self {
        self.with(self.coordinator.for_call(call))
    }

    pub(crate) fn needing(&self, needed: Permissions) -> Self {
        self.with(self.coordinator.needing(needed))
    }

    pub(crate) fn with_given_timestamp(self, at: Option<u64>) -> Self {
        Self { coordinator: self.coordinator.with_given_timestamp(at), ..self }
    }

    fn configured(mut self, change: impl FnOnce(&mut Shared)) -> Self {
        change(Arc::make_mut(&mut self.shared));
        self
    }

    /// Lets large sorts spill to unnamed temporary files in this directory.
    #[must_use]
    pub fn with_spill_directory(self, directory: PathBuf) -> Self {
        self.configured(|shared| {
            shared.spill_space = Some(Arc::new(SpillSpace::new(directory, crate::limits::SPILLED_BYTES_MAX)))
        })
    }

    #[must_use]
    pub fn spill_space(&self) -> Option<&Arc<SpillSpace>> {
        self.shared.spill_space.as_ref()
    }

    /// Sets another time from which queries are logged as slow; `None`: none is.
    #[must_use]
    pub fn with_slow_queries_from(self, threshold: Option<Duration>) -> Self {
        self.configured(|shared| shared.slow_queries = Arc::new(SlowQueries::new(threshold)))
    }

    /// Lets queries that run on this node share the trees of large documents.
    #[must_use]
    pub fn with_kept_trees(self, trees: Arc<dyn KeptTrees>) -> Self {
        self.configured(|shared| shared.kept_trees = Some(trees))
    }

    pub(crate) fn kept_trees(&self) -> Option<&dyn KeptTrees> {
        self.shared.kept_trees.as_deref()
    }

    pub(crate) fn compiled_queries(&self) -> &QueryCache<CompiledQuery> {
        &self.shared.compiled_queries
    }

    pub(crate) fn query_templates(&self) -> &QueryCache<Arc<Template>> {
        &self.shared.query_templates
    }

    pub(crate) fn count_compilation(&self) {
        self.shared.compilations.fetch_add(1, Ordering::Relaxed);
    }

    /// The queries and fragments that this node has not found in its caches.
    #[must_use]
    pub fn compilations_total(&self) -> u64 {
        self.shared.compilations.load(Ordering::Relaxed)
    }

    pub(crate) fn stylesheet_cache(&self) -> &StylesheetCache {
        &self.shared.stylesheet_cache
    }

    pub(crate) fn query_mentions(&self) -> &QueryCache<Arc<Mentions>> {
        &self.shared.query_mentions
    }

    pub(crate) fn outline_cache(&self) -> &OutlineCache {
        &self.shared.outline_cache
    }

    pub(crate) fn key_surveys(&self) -> &KeySurveys {
        &self.shared.key_surveys
    }

    /// The plan of a fragment, from the cache that this coordinator shares with the replicas of its node.
    pub fn fragment_plan(&self, text: &str) -> phoenixmldb_xdm::error::Result<Arc<FragmentPlan>> {
        if let Some(plan) = self.shared.fragment_plans.get(text) {
            return Ok(plan);
        }
        inline::expect_bytes((text.len() * COMPILED_PER_TEXT_BYTES) as u64);
        self.count_compilation();
        let plan = Arc::new(FragmentPlan::analyze(text)?);
        self.shared.fragment_plans.put(text, &plan);
        Ok(plan)
    }

    pub(crate) fn slow_queries(&self) -> &SlowQueries {
        &self.shared.slow_queries
    }

    /// The queries that clients asked of this node.
    pub(crate) fn running_queries(&self) -> &Arc<RunningQueries> {
        &self.shared.running_queries
    }
}
