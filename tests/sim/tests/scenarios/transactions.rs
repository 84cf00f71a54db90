//! Transactions over several shards: their isolation, and their atomicity while nodes are killed.

use crate::operated::{nodes, operate};
use crate::queries::{query, request};
use crate::{LIMIT, ask, eventually, put, text};
use futures::future::join_all;
use phoenixmldb_coordinator::{BeginRequest, CoordinatorError, Isolation, ReadConsistency, TransactionOutcome};
use phoenixmldb_query::QueryCoordinator;
use phoenixmldb_raft::testing::Weather;
use phoenixmldb_sim::world::CONTAINER;
use phoenixmldb_types::{Code, TxnHandle};
use std::cell::Cell;
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::time::{sleep, timeout};

const ACCOUNTS: u64 = 16;

async fn begin(through: &QueryCoordinator, isolation: Isolation) -> Result<TxnHandle, CoordinatorError> {
    Ok(through.begin(BeginRequest { isolation, timeout: LIMIT, read_only: false }, LIMIT).await?.handle)
}

async fn text_in(through: &QueryCoordinator, txn: TxnHandle, name: &str) -> Result<String, CoordinatorError> {
    let (_, content) = through.get_in(txn, CONTAINER, name, LIMIT).await?.document.unwrap();
    Ok(content.unwrap().to_xml().unwrap())
}

/// Two doctors are on call, and each may leave if the other one stays.
#[test]
fn only_serializable_isolation_prevents_write_skew() {
    const ON_CALL: &str = "count(collection('sim')/doctor[@on = 'yes'])";
    operate(nodes(3), async |cluster| {
        let here = cluster.through("node1");
        for (isolation, conflict, left) in
            [(Isolation::Snapshot, None, "0"), (Isolation::Serializable, Some(Code::TxnConflict), "1")]
        {
            for by_query in [false, true] {
                for name in ["alice", "bob"] {
                    here.put_document(put(CONTAINER, name, "<doctor on='yes'/>", true), LIMIT).await.unwrap();
                }
                let mut leaving = Vec::new();
                for (own, other) in [("alice", "bob"), ("bob", "alice")] {
                    let txn = begin(&here, isolation).await.unwrap();
                    if by_query {
                        assert_eq!(ask(&here, txn, ON_CALL).await.unwrap(), "2");
                    } else {
                        assert!(text_in(&here, txn, other).await.unwrap().contains("yes"));
                    }
                    here.put_in(txn, put(CONTAINER, own, "<doctor on='no'/>", true), LIMIT).await.unwrap();
                    leaving.push(txn);
                }
                here.commit(leaving[0], LIMIT).await.unwrap();
                let second = here.commit(leaving[1], LIMIT).await.err().map(|error| error.code());
                let (on_call, _) = query(&here, request(ON_CALL, ReadConsistency::Strong)).await.unwrap();
                assert_eq!((second, on_call.as_str()), (conflict, left), "{isolation:?}, by query: {by_query}");
            }
        }
    });
}

#[test]
fn both_isolations_prevent_lost_updates() {
    operate(nodes(3), async |cluster| {
        let here = cluster.through("node1");
        for isolation in [Isolation::Snapshot, Isolation::Serializable] {
            here.put_document(put(CONTAINER, "n.xml", "<n>0</n>", true), LIMIT).await.unwrap();
            let both = [begin(&here, isolation).await.unwrap(), begin(&here, isolation).await.unwrap()];
            for txn in both {
                assert_eq!(text_in(&here, txn, "n.xml").await.unwrap(), "<n>0</n>");
                here.put_in(txn, put(CONTAINER, "n.xml", "<n>1</n>", true), LIMIT).await.unwrap();
            }
            here.commit(both[0], LIMIT).await.unwrap();
            assert_eq!(here.commit(both[1], LIMIT).await.unwrap_err().code(), Code::TxnConflict, "{isolation:?}");
        }
    });
}

/// Moves 7 from the account with this number to the next one.
async fn transfer(through: &QueryCoordinator, from: u64) -> Result<(), CoordinatorError> {
    let txn = begin(through, Isolation::Snapshot).await?;
    for (account, change) in [(from, -7), (from + 1, 7)] {
        let name = format!("account/{}", account % ACCOUNTS);
        let stored = text_in(through, txn, &name).await?;
        let balance: i64 = stored.trim_start_matches("<b>").trim_end_matches("</b>").parse().unwrap();
        through.put_in(txn, put(CONTAINER, &name, &format!("<b>{}</b>", balance + change), true), LIMIT).await?;
    }
    through.commit(txn, LIMIT).await.map(drop)
}

#[test]
fn queries_see_transfers_whole_while_nodes_are_killed() {
    operate(nodes(3), async |cluster| {
        let (here, is_done) = (cluster.through("node2"), Cell::new(false));
        for account in 0..ACCOUNTS {
            here.put_document(put(CONTAINER, &format!("account/{account}"), "<b>100</b>", true), LIMIT).await.unwrap();
        }
        // Until then, a stale read may miss some accounts.
        sleep(Duration::from_secs(5)).await;
        let faults = async {
            for name in ["node1", "node3"] {
                sleep(Duration::from_secs(1)).await;
                cluster.kill(name).await;
                sleep(Duration::from_secs(3)).await;
                cluster.start(name).await;
            }
            is_done.set(true);
        };
        let transfers = async {
            let mut committed = 0;
            while !is_done.get() {
                committed += u64::from(transfer(&here, 3 * committed).await.is_ok());
                sleep(Duration::from_millis(10)).await;
            }
            committed
        };
        let audit = async |consistency: ReadConsistency| {
            let mut sums = BTreeSet::new();
            while !is_done.get() {
                let sum = request("sum(collection('sim')/b)", consistency);
                sums.extend(query(&here, sum).await.ok().map(|(found, _)| found));
                sleep(Duration::from_millis(100)).await;
            }
            assert_eq!(Vec::from_iter(sums), ["1600"], "{consistency:?}");
        };
        let ((), committed, (), ()) =
            tokio::join!(faults, transfers, audit(ReadConsistency::Strong), audit(ReadConsistency::Stale));
        assert!(committed > ACCOUNTS, "{committed}");
        cluster.settled().await;
    });
}

/// Asks until the outcome of a transaction is final, and returns whether it was committed.
async fn is_committed(through: &QueryCoordinator, txn: TxnHandle) -> bool {
    eventually(|| async {
        match through.outcome(txn, true, LIMIT).await.ok()? {
            TransactionOutcome::Committed { .. } => Some(true),
            TransactionOutcome::Aborted { .. } => Some(false),
            TransactionOutcome::Open(_) | TransactionOutcome::Pending { .. } => None,
        }
    })
    .await
}

#[test]
fn commits_of_a_killed_coordinator_have_a_known_outcome() {
    let names = |txn: TxnHandle| ["a", "b", "c"].map(|side| format!("{txn}/{side}"));
    operate(nodes(3), async |cluster| {
        let (other, mut outcomes) = (cluster.through("node2"), BTreeSet::new());
        cluster.world.network.set_weather(Weather { delay_ms: (5, 5), ..Weather::default() });
        for kill_after in [0, 10, 30, 60, 500].map(Duration::from_millis) {
            let (dying, mut open) = (cluster.through("node1"), Vec::new());
            for _ in 0..8 {
                let txn = begin(&dying, Isolation::Snapshot).await.unwrap();
                for name in names(txn) {
                    dying.put_in(txn, put(CONTAINER, &name, "<k/>", true), LIMIT).await.unwrap();
                }
                open.push(txn);
            }
            let answers = join_all(open.iter().map(|txn| timeout(kill_after, dying.commit(*txn, LIMIT)))).await;
            cluster.kill("node1").await;
            for (txn, answer) in open.into_iter().zip(answers) {
                let committed = is_committed(&other, txn).await;
                assert!(committed || !matches!(answer, Ok(Ok(_))), "{txn} was acknowledged");
                for name in names(txn) {
                    let found = eventually(|| async { text(&other, CONTAINER, &name).await.ok() }).await;
                    assert_eq!(found.is_some(), committed, "{name}");
                }
                outcomes.insert(committed);
            }
            eventually(|| async {
                let (_, unfinished, _) = other.all_transactions(LIMIT).await.ok()?;
                unfinished.iter().all(|left| left.locks == 0).then_some(())
            })
            .await;
            cluster.start("node1").await;
            cluster.settled().await;
        }
        assert_eq!(Vec::from_iter(outcomes), [false, true], "the node was killed both before and after decisions");
    });
}
