//! Verifies the table files of this node, on threads of low priority.

use super::pace::{Pace, Throttle};
use crate::limits::SCRUB_STEP_MS_MAX;
use phoenixmldb_engine::{RocksEngine, TableError};
use phoenixmldb_protocol::threads::as_background;
use phoenixmldb_raft::blocking;
use phoenixmldb_store::Cf;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::time::Instant;

/// Verifies a family from a key on, for a limited time. Returns the key to continue at, or `None` at the end of the
/// family. Dropping the future ends the work.
pub(super) async fn verify_step(
    engine: &Arc<RocksEngine>,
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
    let started = std::thread::Builder::new().name("scrub".to_owned()).spawn(verify);
    started.map_err(|error| TableError::Failed(format!("cannot start a thread: {error}")))?;
    verified.await.map_err(|_| TableError::Failed("the verification has panicked".to_owned()))?
}

/// Verifies all files as fast as possible, because something points to damage, and returns whether there is any.
/// Families are not compacted until they are found intact.
pub(super) async fn confirm_damage(engine: &Arc<RocksEngine>, throttle: &Throttle) -> bool {
    let suspend = |family: Cf, is_suspended| {
        if let Err(error) = blocking(|| engine.suspend_compactions(family, is_suspended)) {
            tracing::warn!(%error, family = family.name(), "failed to suspend or resume compactions");
        }
    };
    Cf::ALL.into_iter().for_each(|family| suspend(family, true));
    let mut is_damaged = false;
    for family in Cf::ALL {
        match verify_family(engine, family, throttle).await {
            Ok(()) => suspend(family, false),
            Err(TableError::Damaged(reason)) => {
                tracing::error!(family = family.name(), "a table file is corrupt; suspending compactions: {reason}");
                engine.record_corruption(&reason);
                is_damaged = true;
            }
            Err(TableError::Failed(reason)) => {
                tracing::warn!(family = family.name(), "cannot verify table files until the next scrub pass: {reason}");
                suspend(family, false);
            }
        }
    }
    is_damaged
}

async fn verify_family(engine: &Arc<RocksEngine>, family: Cf, throttle: &Throttle) -> Result<(), TableError> {
    let mut next = Some(Vec::new());
    while let Some(from) = next {
        next = verify_step(engine, family, from, throttle.pace(0)).await?;
    }
    Ok(())
}
