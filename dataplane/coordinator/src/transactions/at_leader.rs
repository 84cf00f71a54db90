//! Moves the retry of a transaction on one shard to that shard's leader, where it holds its reservations for fewer round trips.

use super::attempt::{NextAttempt, PlacedDocument, Priority};
use crate::change::DocumentKey;
use crate::coordinator::Coordinator;
use crate::limits::SPARE_TIMESTAMP_AGE_MS_MAX;
use phoenixmldb_shard::ShardCommand;
use phoenixmldb_shard::txn::reservation::ReservationCommand;
use phoenixmldb_types::{MapNode, ShardId, Timestamp, TxnHandle};
use std::time::Duration;
use tokio::time::Instant;

/// What another node needs to coordinate a retry.
#[derive(Clone, Debug)]
pub struct RetryTransfer {
    pub shard: ShardId,
    /// The command that reserves its documents.
    pub reservation: ShardCommand,
}

impl Coordinator {
    /// The other node that should coordinate the retry of a failed attempt, if there is one.
    #[must_use]
    pub fn retry_transfer(&self, failed: TxnHandle) -> Option<(MapNode, RetryTransfer)> {
        let NextAttempt { priority, shard, .. } = self.next_attempt(failed)?;
        let shard = shard?;
        let leader = self.router().leader(shard).filter(|leader| leader != self.router().own())?;
        let map = self.router().map().ok()?;
        let documents = priority.documents.into_iter().map(|placed| (placed.key.container, placed.key.name)).collect();
        let reserve = ReservationCommand::Reserve { reservation: priority.reservation, documents, snapshot: None };
        Some((map.node(&leader)?.clone(), RetryTransfer { shard, reservation: ShardCommand::Reservation(reserve) }))
    }

    /// Lets the caller retry here what has failed on another node.
    pub fn adopt_retry(&self, failed: TxnHandle, RetryTransfer { shard, reservation }: RetryTransfer) {
        let ShardCommand::Reservation(ReservationCommand::Reserve { reservation, documents, .. }) = reservation else {
            return;
        };
        let placed = |(container, name)| PlacedDocument { shard, key: DocumentKey { container, name } };
        let priority = Priority { reservation, documents: documents.into_iter().map(placed).collect() };
        let owner = self.call().caller.user.clone();
        self.conflicts().record_retry(failed, NextAttempt { owner, priority, shard: Some(shard) });
    }

    /// Call it once a retry has begun, because only one transaction may inherit from a failed one.
    pub fn forget_retry(&self, failed: TxnHandle) {
        self.conflicts().forget_retry(failed);
    }

    /// A snapshot that costs no round trip, for a retry that has just got its reservations. It follows every commit that was
    /// acknowledged before the retry `arrived`, and those for which this node has asked the oracle since. A commit of another
    /// coordinator may be later and cause one more conflict, so late attempts and reads for update take a new timestamp.
    pub(super) fn spare_snapshot(&self, next: &NextAttempt, arrived: Instant) -> Option<Timestamp> {
        let is_leader = self.router().leader(next.shard?)? == *self.router().own();
        if !is_leader || next.priority.reservation.is_firm {
            return None;
        }
        let excess = arrived.elapsed().saturating_sub(Duration::from_millis(SPARE_TIMESTAMP_AGE_MS_MAX));
        self.transport().spare_timestamp(arrived + excess)
    }
}
