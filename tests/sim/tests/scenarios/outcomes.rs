//! What nodes say about the outcome of a transaction.

use super::{
    LIMIT, begin_replacing, coordinator, eventually, leader, prepare, propose, roll_back, shard_of, with_cluster,
};
use phoenixmldb_coordinator::{BeginRequest, Isolation, TransactionOutcome};
use phoenixmldb_node::limits::{FORGET_INTERVAL_MS, IDLE_ROUND_INTERVAL_MS};
use phoenixmldb_shard::Outcome;
use phoenixmldb_shard::limits::{OUTCOME_KEPT_MS, OUTCOME_LIFETIME_MS};
use phoenixmldb_shard::txn::TxnStatus;
use phoenixmldb_types::{Code, ShardId, TxnHandle, TxnId};
use std::time::Duration;

#[test]
fn an_outcome_is_known_while_another_shard_is_unreachable() {
    with_cluster(|world| async move {
        let here = coordinator(&world, 1);
        let mut names = (0..).map(|number| format!("{number}.xml"));
        let name = names.find(|name| shard_of(&here, name) == ShardId(0)).unwrap();
        let (committed, _) = begin_replacing(&here, &name).await;
        let done = here.commit(committed, LIMIT).await.unwrap();
        let aborted = prepare(&world, "a.xml", &[ShardId(0), ShardId(1)]).await;
        roll_back(&world, aborted).await;
        // The third shard loses its quorum.
        world.crash(3).await;
        world.crash(4).await;
        let outcome = |txn: TxnHandle| {
            let other = coordinator(&world, 2);
            async move { other.outcome(txn, false, LIMIT).await.unwrap() }
        };
        let expected = TransactionOutcome::Committed { commit_ts: done.commit_ts, shards: vec![ShardId(0)] };
        assert_eq!(outcome(committed).await, expected);
        assert_eq!(outcome(aborted.handle()).await, TransactionOutcome::Aborted { reason: String::new() });
    });
}

#[test]
fn every_node_tells_who_holds_a_transaction_open() {
    with_cluster(|world| async move {
        let (here, elsewhere) = (coordinator(&world, 1), coordinator(&world, 2));
        let (txn, _) = begin_replacing(&here, "a.xml").await;
        let TransactionOutcome::Open(open) = elsewhere.outcome(txn, false, LIMIT).await.unwrap() else {
            panic!("it is open")
        };
        assert_eq!(open.node, *here.router().own());
        assert_eq!(here.written_shards(txn), [shard_of(&here, "a.xml")]);
        assert_eq!(elsewhere.rollback(txn).await.unwrap_err().help(), format!("phoenixmldb-cluster txn show {txn}"));
        here.rollback(txn).await.unwrap();
        let nobody = elsewhere.outcome(txn, false, LIMIT).await.unwrap_err();
        assert_eq!(nobody.help(), format!("phoenixmldb-cluster txn abort {txn}"), "{nobody}");
        assert!(matches!(elsewhere.outcome(txn, true, LIMIT).await, Ok(TransactionOutcome::Aborted { .. })));
    });
}

#[test]
fn a_commit_without_changes_is_remembered() {
    with_cluster(|world| async move {
        let coordinator = coordinator(&world, 1);
        let request = BeginRequest { isolation: Isolation::Snapshot, timeout: LIMIT, read_only: true };
        let txn = eventually(|| async { coordinator.begin(request, LIMIT).await.ok() }).await.handle;
        let done = coordinator.commit(txn, LIMIT).await.unwrap();
        tokio::time::sleep(Duration::from_secs(60)).await;
        let known = TransactionOutcome::Committed { commit_ts: done.commit_ts, shards: Vec::new() };
        assert_eq!(coordinator.outcome(txn, true, LIMIT).await.unwrap(), known);
    });
}

#[test]
fn a_forgotten_commit_is_never_called_aborted() {
    with_cluster(|world| async move {
        let coordinator = coordinator(&world, 1);
        let (txn, commit) = begin_replacing(&coordinator, "a.xml").await;
        let shard = shard_of(&coordinator, "a.xml");
        propose(&world, shard, commit).await;
        let jump_ms = i64::try_from(OUTCOME_KEPT_MS).unwrap() + 3_600_000;
        world.nodes.iter().for_each(|node| node.clock.jump(jump_ms));
        tokio::time::sleep(Duration::from_millis(FORGET_INTERVAL_MS + IDLE_ROUND_INTERVAL_MS + 5_000)).await;
        let forgotten = TxnId { anchor: shard, start_ts: txn.0 };
        let (status, _) = leader(&world, shard).await.replicas.transaction(shard, forgotten).await.unwrap();
        assert_eq!(status, TxnStatus::Aborted, "so shards say of what they have forgotten");
        assert_eq!(coordinator.commit(txn, LIMIT).await.unwrap_err().code(), Code::OutcomeUnknown);
    });
}

#[test]
fn an_old_commit_is_known_while_its_shard_remembers_it() {
    with_cluster(|world| async move {
        let (txn, commit) = begin_replacing(&coordinator(&world, 1), "a.xml").await;
        let other = coordinator(&world, 2);
        let shard = shard_of(&other, "a.xml");
        let Outcome::Transaction(TxnStatus::Committed { commit_ts }) = propose(&world, shard, commit).await else {
            panic!("nothing is in its way");
        };
        let jump_ms = i64::try_from(OUTCOME_LIFETIME_MS).unwrap() + 60_000;
        world.nodes.iter().for_each(|node| node.clock.jump(jump_ms));
        let known = TransactionOutcome::Committed { commit_ts, shards: vec![shard] };
        assert_eq!(other.outcome(txn, true, LIMIT).await.unwrap(), known);
    });
}
