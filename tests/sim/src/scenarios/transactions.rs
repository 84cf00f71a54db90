//! Reads and commits that meet a transaction at one particular step.

use super::steps::{
    LIMIT, SHORT, begin_replacing, coordinator, decide, holders, prepare, propose, put, store_on, text, text_at,
    timestamp,
};
use crate::world::{CONTAINER, World};
use phoenixmldb_coordinator::{BeginRequest, Isolation, TransactionOutcome};
use phoenixmldb_shard::txn::{Intent, TxnCommand, TxnStatus};
use phoenixmldb_shard::{Change, Outcome};
use phoenixmldb_types::{Code, ContainerId, DocumentName, Epoch, ShardId, Timestamp, TxnId};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::sleep;

const ANCHOR: ShardId = ShardId(0);

/// Keeps entries of [`ANCHOR`] in flight for at least 200 ms. Its leader keeps its lease meanwhile.
fn slow_down_anchor(world: &World) {
    world.nodes[..2].iter().for_each(|node| node.log.set_sync_ms((200, 200)));
}

/// Takes a timestamp while an entry of the slow anchor is in flight, and reads a document at it.
async fn read_meanwhile(world: &World, name: &str) -> (Timestamp, Option<String>) {
    sleep(Duration::from_millis(50)).await;
    let at = timestamp(world).await;
    (at, text_at(world, name, at).await)
}

fn deletion(name: &str) -> Vec<Intent> {
    vec![Intent {
        container: ContainerId(1),
        name: DocumentName::parse(name).unwrap(),
        change: Change::Delete,
        actor: Default::default(),
    }]
}

pub(super) async fn a_snapshot_includes_a_write_in_flight(world: Arc<World>) {
    let name = store_on(&world, ANCHOR).await;
    let here = coordinator(&world, 1);
    slow_down_anchor(&world);
    let write = here.put_document(put(CONTAINER, &name, "<b/>", true), LIMIT);
    let (written, (at, found)) = tokio::join!(write, read_meanwhile(&world, &name));
    let version = written.unwrap().stored.version;
    let expected = if version <= at { "<b/>" } else { "<a/>" };
    assert_eq!(found.as_deref(), Some(expected), "read at {at}, written at {version}");
}

pub(super) async fn a_get_includes_a_write_that_precedes_an_acknowledged_one(world: Arc<World>) {
    let slow = store_on(&world, ANCHOR).await;
    let fast = store_on(&world, ShardId(2)).await;
    let here = coordinator(&world, 1);
    slow_down_anchor(&world);
    let overtake = async {
        sleep(Duration::from_millis(50)).await;
        let acknowledged = here.put_document(put(CONTAINER, &fast, "<b/>", true), LIMIT).await.unwrap();
        (acknowledged.stored.version, text(&here, CONTAINER, &slow).await.unwrap())
    };
    let write = here.put_document(put(CONTAINER, &slow, "<b/>", true), LIMIT);
    let (written, (acknowledged, found)) = tokio::join!(write, overtake);
    assert!(written.unwrap().stored.version < acknowledged, "the slow write comes first in timestamp order");
    assert_eq!(found.as_deref(), Some("<b/>"), "the get misses a write that precedes an acknowledged one");
}

pub(super) async fn a_transaction_that_a_get_misses_commits_after_it(world: Arc<World>) {
    let name = store_on(&world, ANCHOR).await;
    let txn = prepare(&world, &name, &[ANCHOR]).await;
    let commit_ts = timestamp(&world).await;
    assert!(text(&coordinator(&world, 1), CONTAINER, &name).await.unwrap().is_some());
    let outcome = propose(&world, ANCHOR, TxnCommand::Decide { txn, commit_ts }).await;
    assert_ne!(outcome, Outcome::Transaction(TxnStatus::Committed { commit_ts }), "it commits before the get began");
}

pub(super) async fn a_snapshot_includes_an_anchor_commit_in_flight(world: Arc<World>) {
    let other = ShardId(2);
    let on_anchor = store_on(&world, ANCHOR).await;
    let on_other = store_on(&world, other).await;
    let txn = TxnId { anchor: ANCHOR, start_ts: timestamp(&world).await };
    let epoch = Epoch(1);
    let deadline = txn.start_ts.plus_ms(5_000);
    let participants = vec![ANCHOR, other];
    let intents = deletion(&on_other);
    let lock = TxnCommand::Prepare { txn, epoch, deadline, participants: participants.clone(), intents, stamp: None };
    assert_eq!(propose(&world, other, lock).await, Outcome::Prepared);

    slow_down_anchor(&world);
    let intents = deletion(&on_anchor);
    let commit = TxnCommand::CommitLast {
        bases: Vec::new(),
        receipt: None,
        txn,
        epoch,
        commit_ts: Timestamp::ZERO,
        deadline,
        participants,
        intents,
    };
    let (outcome, (at, found)) = tokio::join!(propose(&world, ANCHOR, commit), read_meanwhile(&world, &on_other));
    let Outcome::Transaction(TxnStatus::Committed { commit_ts }) = outcome else {
        panic!("the anchor did not commit: {outcome:?}");
    };
    assert_eq!(found.is_none(), commit_ts <= at, "read {found:?} at {at}, deleted at {commit_ts}");
}

pub(super) async fn a_read_sees_a_commit_that_is_still_locked(world: Arc<World>) {
    let name = store_on(&world, ANCHOR).await;
    let txn = prepare(&world, &name, &[ANCHOR]).await;
    decide(&world, txn).await;
    assert_eq!(text(&coordinator(&world, 1), CONTAINER, &name).await.unwrap(), None, "the deletion has committed");
}

pub(super) async fn a_pushed_transaction_does_not_change_the_snapshot(world: Arc<World>) {
    let name = store_on(&world, ANCHOR).await;
    let txn = prepare(&world, &name, &[ANCHOR]).await;
    let commit_ts = timestamp(&world).await;
    let at = timestamp(&world).await;
    assert_eq!(text_at(&world, &name, at).await.as_deref(), Some("<a/>"));
    propose(&world, ANCHOR, TxnCommand::Decide { txn, commit_ts }).await;
    assert_eq!(text_at(&world, &name, at).await.as_deref(), Some("<a/>"), "the read is not repeatable");
}

pub(super) async fn a_late_decision_does_not_undo_an_abort(world: Arc<World>) {
    let txn = prepare(&world, "a.xml", &[ANCHOR, ShardId(1)]).await;
    let commit_ts = timestamp(&world).await;
    let aborted = Outcome::Transaction(TxnStatus::Aborted);
    assert_eq!(propose(&world, ANCHOR, TxnCommand::Abort { txn, now: Timestamp::MAX }).await, aborted);
    assert_eq!(propose(&world, ANCHOR, TxnCommand::Decide { txn, commit_ts }).await, aborted);
}

pub(super) async fn a_transaction_reported_as_aborted_cannot_commit(world: Arc<World>) {
    let here = coordinator(&world, 1);
    let (txn, _) = begin_replacing(&here, "a.xml").await;
    let outcome = coordinator(&world, 2).outcome(txn, true, LIMIT).await.unwrap();
    assert!(matches!(outcome, TransactionOutcome::Aborted { .. }), "{outcome:?}");
    assert!(here.commit(txn, LIMIT).await.is_err(), "a transaction that was reported as aborted has committed");
    assert_eq!(text(&here, CONTAINER, "a.xml").await.unwrap().as_deref(), Some("<a/>"));
}

pub(super) async fn a_commit_is_remembered(world: Arc<World>) {
    let here = coordinator(&world, 1);
    let (txn, _) = begin_replacing(&here, "a.xml").await;
    here.commit(txn, LIMIT).await.unwrap();
    sleep(Duration::from_secs(3)).await;
    let outcome = coordinator(&world, 2).outcome(txn, false, LIMIT).await.unwrap();
    assert!(matches!(outcome, TransactionOutcome::Committed { .. }), "{outcome:?}");
}

/// On the anchor, the transaction's record protects the lock as well.
pub(super) async fn a_put_does_not_take_a_live_lock(world: Arc<World>) {
    for shards in [&[ANCHOR, ShardId(1)][..], &[ANCHOR]] {
        let shard = *shards.last().unwrap();
        let name = store_on(&world, shard).await;
        prepare(&world, &name, shards).await;
        let written = coordinator(&world, 1).put_document(put(CONTAINER, &name, "<b/>", true), SHORT).await;
        assert!(written.is_err(), "a locked document on shard {shard} was overwritten");
    }
}

pub(super) async fn an_abandoned_commit_is_finished_within_two_seconds(world: Arc<World>) {
    let shards = [ANCHOR, ShardId(1), ShardId(2)];
    let txn = prepare(&world, "a.xml", &shards).await;
    decide(&world, txn).await;
    sleep(Duration::from_secs(2)).await;
    for shard in shards {
        assert_eq!(holders(&world, shard).await, [], "shard {shard}");
    }
}

pub(super) async fn the_first_committer_wins(world: Arc<World>) {
    let here = coordinator(&world, 1);
    let (txn, _) = begin_replacing(&here, "a.xml").await;
    here.put_document(put(CONTAINER, "a.xml", "<c/>", true), LIMIT).await.unwrap();
    assert_eq!(here.commit(txn, LIMIT).await.unwrap_err().code(), Code::TxnConflict);
}

pub(super) async fn a_serializable_commit_validates_its_reads(world: Arc<World>) {
    let name = store_on(&world, ANCHOR).await;
    let here = coordinator(&world, 1);
    let request = BeginRequest { isolation: Isolation::Serializable, timeout: LIMIT, read_only: false };
    let txn = here.begin(request, LIMIT).await.unwrap().handle;
    assert!(here.get_in(txn, CONTAINER, &name, LIMIT).await.unwrap().document.is_some());
    here.put_in(txn, put(CONTAINER, "copy.xml", "<a/>", true), LIMIT).await.unwrap();
    here.put_document(put(CONTAINER, &name, "<b/>", true), LIMIT).await.unwrap();
    assert_eq!(here.commit(txn, LIMIT).await.unwrap_err().code(), Code::TxnConflict);
}
