//! Compiles the schemas of containers before writes need them: when the node starts, and when another node has set them.

use crate::coordinator::Coordinator;
use crate::documents::validation::invalid_schema;
use crate::engine::run_engine;
use crate::limits::{SCHEMA_PRELOAD_MS_MAX, SCHEMA_PRELOAD_PAUSE_MS_MAX};
use phoenixmldb_protocol::error::CoordinatorError;
use phoenixmldb_types::{Code, MapContainer, Schemas, boxed};
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::time::Instant;

/// The digests that need no further attempt. Each is compiled once, so schemas that exceed the cache do not evict each other forever.
#[derive(Default)]
struct Settled(BTreeSet<String>);

impl Settled {
    /// Returns whether the schemas should be tried again. Writes report the failures that a retry cannot fix.
    fn record(&mut self, digest: &str, outcome: &Result<(), CoordinatorError>) -> bool {
        let is_final = matches!(
            outcome,
            Ok(())
                | Err(CoordinatorError::InvalidSchema { .. }
                    | CoordinatorError::Internal { .. }
                    | CoordinatorError::Control { code: Code::Refused, .. })
        );
        self.0.extend(is_final.then(|| digest.to_owned()));
        !is_final
    }
}

impl Coordinator {
    /// Follows the cluster map until the node stops.
    #[boxed]
    pub async fn preload_schemas(&self) {
        let (mut maps, mut settled) = (self.router().watch_map(), Settled::default());
        loop {
            let map = maps.borrow_and_update().clone();
            let (mut current, mut needs_retry) = (BTreeSet::new(), false);
            for container in map.as_ref().map_or(&[][..], |map| &map.containers) {
                let Some(schemas) = &container.rules.schemas else { continue };
                current.insert(&schemas.digest);
                if !settled.0.contains(&schemas.digest) {
                    needs_retry |= settled.record(&schemas.digest, &self.preload(container, schemas).await);
                }
            }
            settled.0.retain(|digest| current.contains(digest));
            if needs_retry {
                tokio::time::sleep(Duration::from_millis(SCHEMA_PRELOAD_PAUSE_MS_MAX)).await;
            } else if maps.changed().await.is_err() {
                return;
            }
        }
    }

    /// It does not take the lock of [`Self::bundle_loads`], for which writes to other containers would wait.
    async fn preload(&self, container: &MapContainer, schemas: &Schemas) -> Result<(), CoordinatorError> {
        if self.validators().get(&schemas.digest).is_some() {
            return Ok(());
        }
        let deadline = Instant::now() + Duration::from_millis(SCHEMA_PRELOAD_MS_MAX);
        let bundle = self.load_bundle(container, schemas, deadline).await?;
        let this = self.clone();
        run_engine(move || this.validators().compile(&bundle).map(drop).map_err(invalid_schema)).await?
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_transient_failures_are_retried() {
        let mut settled = Settled::default();
        let lost = CoordinatorError::Control { code: Code::Refused, message: String::new(), help: String::new() };
        assert!(settled.record("late", &Err(CoordinatorError::Deadline { limit: Duration::ZERO })));
        assert!(!settled.record("lost", &Err(lost)));
        assert!(!settled.record("ready", &Ok(())));
        assert!(settled.0.iter().eq(["lost", "ready"]));
    }
}
