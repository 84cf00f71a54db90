//! Grants reservations, and turns away the commits that cannot win before they reach the log.

use super::locks::LockScope;
use crate::error::failed;
use crate::limits::PREPARED_WAIT_MS_MAX;
use crate::replicas::{Leading, Replicas, serving};
use phoenixmldb_protocol::transport::TransportError;
use phoenixmldb_raft::blocking;
use phoenixmldb_shard::limits::LARGE_STEP_DOCUMENTS_MIN;
use phoenixmldb_shard::txn::reservation::{Claim, DocumentId, Mode, Reservation, whole_container};
use phoenixmldb_shard::txn::{TxnStatus, record, validation};
use phoenixmldb_shard::{Outcome, Refusal};
use phoenixmldb_store::Snapshot;
use phoenixmldb_types::{ShardId, Timestamp, TxnId};
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::Instant;

pub(super) fn reserved_by(shard: ShardId, (container, name): &DocumentId, rival: Claim) -> Refusal {
    Refusal::Locked { container: *container, name: name.clone(), holder: TxnId { anchor: shard, start_ts: rival.age } }
}

/// Whether no step of a transaction has been applied here.
pub(super) fn is_new(view: &dyn Snapshot, shard: ShardId, txn: TxnId) -> Result<bool, TransportError> {
    Ok(record::status(view, shard, txn).map_err(|error| failed(&error))?.0 == TxnStatus::Absent)
}

impl Replicas {
    /// The conflict that the log would find for these writes. It is final even if this replica has been deposed: the newer version
    /// is committed, so no copy of a step can succeed after it.
    pub(super) fn certain_conflict(
        &self,
        shard: ShardId,
        txn: TxnId,
        documents: &[DocumentId],
    ) -> Result<Option<Refusal>, TransportError> {
        let guard = self.state_changes(shard).guard();
        let view = self.kv().snapshot();
        guard.check()?;
        let check = || validation::newer_version(&*view, shard, documents, txn.start_ts);
        let found = if documents.len() >= LARGE_STEP_DOCUMENTS_MIN { blocking(check) } else { check() };
        let Some(conflict) = found.map_err(|error| failed(&error))? else { return Ok(None) };
        serving::check(&*view, shard)?;
        // For a repeated step, the newer version may be the transaction's own.
        Ok(is_new(&*view, shard, txn)?.then_some(conflict))
    }

    /// Returns when the documents are reserved, and the writes that began before have their timestamps. Cancel safe.
    pub(crate) async fn reserve(
        &self,
        leading: Leading<'_>,
        wanted: Reservation,
        modes: BTreeMap<DocumentId, Mode>,
        snapshot: Option<Timestamp>,
    ) -> Result<Outcome, TransportError> {
        let Leading { shard, group, timestamps, .. } = leading;
        let in_flight = self.in_flight(shard);
        let Some(start_ts) = snapshot else {
            return self.wait_in_line(shard, wanted, &modes).await.map(|()| Outcome::Done);
        };
        for (document, mode) in &modes {
            if let Err(taken) = in_flight.reservations.try_acquire(document, wanted, *mode) {
                return Ok(Outcome::Refused(reserved_by(shard, document, taken.by)));
            }
        }
        let documents = Vec::from_iter(modes.into_keys());
        drop(in_flight.latch_all(&documents).await);
        let refusal = match self.resolve_locks_for_writer(shard, group, &documents, None, timestamps).await? {
            None => self.certain_conflict(shard, TxnId { anchor: shard, start_ts }, &documents)?,
            locked => locked,
        };
        Ok(refusal.map_or(Outcome::Done, Outcome::Refused))
    }

    async fn wait_in_line(
        &self,
        shard: ShardId,
        wanted: Reservation,
        modes: &BTreeMap<DocumentId, Mode>,
    ) -> Result<(), TransportError> {
        let in_flight = self.in_flight(shard);
        for (document, mode) in modes {
            in_flight.reservations.acquire(document, wanted, *mode).await;
        }
        let deadline = Instant::now() + Duration::from_millis(PREPARED_WAIT_MS_MAX);
        for document @ (container, name) in modes.keys() {
            if *document == whole_container(container.base()) {
                in_flight.wait_container_timestamped(container.base()).await;
                continue;
            }
            in_flight.wait_timestamped(document).await;
            let is_locked = || Ok(!self.locks_in(shard, LockScope::Document(*container, name))?.is_empty());
            self.wait_resolved(shard, deadline, is_locked).await?;
        }
        Ok(())
    }
}
