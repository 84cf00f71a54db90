//! Finds the leader at which a transaction on one shard should run, and moves the retry of a client's transaction there.

use super::attempt::{Mode, NextAttempt, PlacedDocument, Priority};
use crate::change::DocumentKey;
use crate::coordinator::Coordinator;
use phoenixmldb_shard::ShardCommand;
use phoenixmldb_shard::txn::reservation::ReservationCommand;
use phoenixmldb_types::{MapNode, ShardId, TxnHandle};

/// What another node needs to coordinate a retry.
#[derive(Clone, Debug)]
pub struct RetryTransfer {
    pub shard: ShardId,
    /// The command that reserves its documents.
    pub reservation: ShardCommand,
}

impl Coordinator {
    /// The other node that leads all documents of a failed attempt, and a hash of their shard.
    #[must_use]
    pub fn leader_for_retry(&self, failed: TxnHandle) -> Option<(MapNode, u64)> {
        let hash = self.router().map().ok()?.shards.shard(self.conflicts().retry(failed)?.shard?)?.range.first;
        Some((self.other_leader(hash)?, hash))
    }

    /// The node that leads the shard of a hash, unless that is this one.
    #[must_use]
    pub fn other_leader(&self, hash: u64) -> Option<MapNode> {
        let router = self.router();
        let leader = router.leader(router.locate_hash(hash).ok()?.id).filter(|leader| leader != router.own())?;
        router.map().ok()?.node(&leader).cloned()
    }

    /// The other node that should coordinate the retry of a failed attempt, if there is one.
    #[must_use]
    pub fn retry_transfer(&self, failed: TxnHandle) -> Option<(MapNode, RetryTransfer)> {
        let (leader, _) = self.leader_for_retry(failed)?;
        let NextAttempt { priority: Priority { reservation, documents }, shard, .. } = self.next_attempt(failed)?;
        let documents = documents.into_keys().map(|placed| (placed.key.container, placed.key.name)).collect();
        let reserve = ReservationCommand::Reserve { reservation, documents, shared: Vec::new(), snapshot: None };
        Some((leader, RetryTransfer { shard: shard?, reservation: ShardCommand::Reservation(reserve) }))
    }

    /// Lets the caller retry here what has failed on another node.
    pub fn adopt_retry(&self, failed: TxnHandle, RetryTransfer { shard, reservation }: RetryTransfer) {
        let ShardCommand::Reservation(ReservationCommand::Reserve { reservation, documents, .. }) = reservation else {
            return;
        };
        let placed =
            |(container, name)| (PlacedDocument { shard, key: DocumentKey { container, name } }, Mode::Exclusive);
        let priority = Priority { reservation, documents: documents.into_iter().map(placed).collect() };
        let owner = self.call().caller.user.clone();
        self.conflicts()
            .record_retry(failed, NextAttempt { owner, priority, shard: Some(shard), expected: Vec::new() });
    }

    /// Call it once a retry has begun, because only one transaction may inherit from a failed one.
    pub fn forget_retry(&self, failed: TxnHandle) {
        self.conflicts().forget_retry(failed);
    }
}
