//! Verifies the table files of this node, on threads of low priority.

use super::pace::{Pace, Throttle};
use crate::limits::SCRUB_STEP_MS_MAX;
use crate::machine::ORACLE_PARTITION;
use phoenixmldb_engine::{Engine, TableError};
use phoenixmldb_raft::blocking;
use phoenixmldb_runtime::threads::{as_background, run_in_background, spawn_dedicated};
use phoenixmldb_store::{Cf, keyspace};
use phoenixmldb_types::GroupId;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::time::Instant;

/// Verifies a family from a key on, for a limited time. Returns the key to continue at, or `None` at the end of the
/// family. Dropping the future ends the work.
pub(super) async fn verify_step(
    engine: &Arc<dyn Engine>,
    family: Cf,
    from: Vec<u8>,
    mut pace: Pace,
) -> Result<Option<Vec<u8>>, TableError> {
    let engine = engine.clone();
    let (reply, verified) = oneshot::channel();
    let verify = move || {
        let deadline = Instant::now() + Duration::from_millis(SCRUB_STEP_MS_MAX);
        let mut proceeds = |bytes| !pace.after_entry(bytes) || (Instant::now() < deadline && !reply.is_closed());
        let next = as_background(|| engine.verify_tables(family, &from, &mut proceeds));
        drop(reply.send(next));
    };
    let started = spawn_dedicated("scrub".to_owned(), verify);
    started.map_err(|error| TableError::Failed(format!("cannot start a thread: {error}")))?;
    verified.await.map_err(|_| TableError::Failed("the verification has panicked".to_owned()))?
}

/// Verifies all files as fast as possible, because something points to damage, and returns the damaged families.
/// Families are not compacted until they are found intact. `None`: no damage was found, but not every file could be read.
pub(super) async fn confirm_damage(engine: &Arc<dyn Engine>, throttle: &Throttle) -> Option<Vec<Cf>> {
    let suspend = |family: Cf, is_suspended| {
        if let Err(error) = blocking(|| engine.suspend_compactions(family, is_suspended)) {
            tracing::warn!(%error, family = family.name(), "failed to suspend or resume compactions");
        }
    };
    Cf::ALL.into_iter().for_each(|family| suspend(family, true));
    let mut damaged = Vec::new();
    let mut is_complete = true;
    for family in Cf::ALL {
        match verify_family(engine, family, throttle).await {
            Ok(()) => suspend(family, false),
            Err(TableError::Damaged(reason)) => {
                tracing::error!(family = family.name(), "a table file is corrupt; suspending compactions: {reason}");
                engine.record_corruption(&reason);
                damaged.push(family);
            }
            Err(TableError::Failed(reason)) => {
                tracing::warn!(family = family.name(), "cannot verify table files until the next scrub pass: {reason}");
                is_complete = false;
                suspend(family, false);
            }
        }
    }
    (is_complete || !damaged.is_empty()).then_some(damaged)
}

/// Those of the groups that cannot read their keys in these families.
pub(super) fn unreadable(engine: &dyn Engine, families: &[Cf], groups: Vec<GroupId>) -> BTreeSet<GroupId> {
    let is_unreadable = |group: &GroupId| {
        let keys = keyspace::shard_range(group.as_shard().unwrap_or(ORACLE_PARTITION));
        families.iter().any(|family| !engine.is_readable(*family, keys.clone()))
    };
    run_in_background(|| groups.into_iter().filter(is_unreadable).collect())
}

async fn verify_family(engine: &Arc<dyn Engine>, family: Cf, throttle: &Throttle) -> Result<(), TableError> {
    let mut next = Some(Vec::new());
    while let Some(from) = next {
        next = verify_step(engine, family, from, throttle.pace(0)).await?;
    }
    Ok(())
}
