//! Finds out whether a container has JSON documents whose shard key is an array or an object.
//!
//! Releases up to 0.6.0 placed such a document by its joined text, and a restore still does. `key = 'a'` matches `["a", "b"]`, which
//! is not on the shard of `a`, so a condition can name shards only in a container without them. Once all nodes reject new ones, a
//! container that has none stays so, and each node searches it only once. A container that was created later, other than by a
//! restore, needs no search.

use crate::coordinator::QueryCoordinator;
use crate::describe::whole_container;
use crate::fragments::joins::has_json_key;
use crate::fragments::key_findings::Finding;
use crate::fragments::pruning::key_path;
use crate::limits::KEY_SURVEY_MS_MAX;
use crate::resolver::reader::{ClusterReader, Fetched};
use crate::results::merge::cut_off;
use futures::StreamExt;
use phoenixmldb_protocol::transport::{FragmentRequest, Output, Read};
use phoenixmldb_types::{ClusterMap, Feature, MapContainer};
use phoenixmldb_xdm::Atomic;
use phoenixmldb_xquery::distribute::documents_variable;
use phoenixmldb_xquery::fragment::KeyPath;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, timeout_at};

/// Whether a node of the previous release, a restore or a refill can still store such a key. No search would then remain valid.
fn may_gain_composite_keys(map: &ClusterMap, container: &MapContainer) -> bool {
    // A refill can follow a loss at any time, and leaves no trace in the map.
    let may_be_refilled = map.shards.data_lost_ms.is_some_and(|lost_ms| lost_ms >= container.created_ms);
    !map.supports(Feature::TypedJson) || map.restores.contains_key(&container.name) || may_be_refilled
}

impl QueryCoordinator {
    async fn has_composite_keys(
        &self,
        container: &MapContainer,
        path: &KeyPath,
        read: Read,
        deadline: Instant,
    ) -> Fetched<bool> {
        let query = format!("exists(${}/{}/*)", documents_variable(), path.expression());
        let request = Arc::new(FragmentRequest {
            query,
            output: Output::Items,
            ..whole_container(container, phoenixmldb_types::Visibility::ALL, "", read)
        });
        let shards = self.router().shards_of(container.id)?;
        for (shard, stream) in self.with(self.with_coverage(None)).start_fragments(&shards, &request, deadline).await {
            let mut stream = stream?;
            loop {
                let part =
                    stream.next().await.ok_or_else(|| cut_off(shard))?.map_err(|error| error.for_query(shard))?;
                if part.values.iter().any(|value| matches!(value, Atomic::Boolean(true))) {
                    return Ok(true);
                }
                if part.summary.is_some() {
                    break;
                }
            }
        }
        Ok(false)
    }

    async fn survey_keys(&self, container: &MapContainer, path: &KeyPath) -> Finding {
        let limit = Duration::from_millis(KEY_SURVEY_MS_MAX);
        let Ok(now) = self.now(limit).await else { return Finding::Failed { at: Instant::now() } };
        match self.has_composite_keys(container, path, Read::At(now), Instant::now() + limit).await {
            Ok(false) => Finding::ScalarSince(now),
            Ok(true) => Finding::Composite { at: Instant::now() },
            Err(_) => Finding::Failed { at: Instant::now() },
        }
    }
}

impl ClusterReader {
    /// Whether every document that equals a key is certain to be on the shard of that key.
    pub(crate) async fn has_scalar_keys(&self, container: &MapContainer) -> Fetched<bool> {
        let Some(path) = key_path(container).filter(|_| has_json_key(container) && !container.has_scalar_keys) else {
            return Ok(true);
        };
        if let Some(known) = self.scalar_keys.lock().get(&container.id) {
            return Ok(*known);
        }
        let map = self.coordinator.router().map()?;
        if may_gain_composite_keys(&map, container) {
            return Ok(false);
        }
        // The query needs the rest of its time to ask all shards instead.
        let patience = Instant::now() + self.scope.deadline.saturating_duration_since(Instant::now()) / 2;
        let is_scalar = match timeout_at(patience, self.finding(&map, container, &path)).await.ok().flatten() {
            Some(Finding::ScalarSince(since)) if self.scope.read.timestamp().is_some_and(|at| at >= since) => true,
            Some(Finding::ScalarSince(_) | Finding::Failed { .. }) => {
                let found = self.coordinator.has_composite_keys(container, &path, self.scope.read, patience).await;
                found.is_ok_and(|found| !found)
            }
            Some(Finding::Composite { .. }) | None => false,
        };
        self.scalar_keys.lock().insert(container.id, is_scalar);
        Ok(is_scalar)
    }

    /// Concurrent queries share one search, which continues if they leave.
    async fn finding(&self, map: &ClusterMap, container: &MapContainer, path: &KeyPath) -> Option<Finding> {
        let mut known = self.coordinator.key_surveys().of(map, container.id).lock_owned().await;
        if known.is_some_and(|finding| !finding.is_outdated()) {
            return *known;
        }
        let (coordinator, container, path) = (self.coordinator.clone(), container.clone(), path.clone());
        let search = async move { *known.insert(coordinator.survey_keys(&container, &path).await) };
        self.runtime.handle().spawn(search).await.ok()
    }
}
