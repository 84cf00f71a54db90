//! What clients of one node are told when their transaction runs on another node that hangs or is killed.

use crate::operated::{nodes, operate};
use crate::{LIMIT, eventually, text};
use futures::future::join_all;
use phoenixmldb_proto::v1::{BeginTransactionRequest, BeginTransactionResponse};
use phoenixmldb_sim::api::{Api, write_id};
use phoenixmldb_sim::world::CONTAINER;
use phoenixmldb_status::healthy;
use phoenixmldb_types::Code;
use std::cell::Cell;
use std::time::Duration;
use tokio::time::sleep;

/// Adds 1 to the document 0.xml, which begins with 1.
const INCREMENT: &str = "let $n := doc('sim/0.xml')/o return replace value of node $n with $n + 1";

fn id_of(begun: BeginTransactionResponse) -> String {
    begun.transaction.unwrap().transaction_id
}

#[test]
fn commits_are_settled_when_their_coordinator_hangs() {
    operate(nodes(3), async |cluster| {
        let [first, second, third] = [0, 1, 2].map(|at| Api::new(&cluster.world, at).within(6 * LIMIT));
        let once = || BeginTransactionRequest {
            write_id: Some(write_id(1, 1)),
            request_digest: "request".into(),
            ..Default::default()
        };
        let committed = id_of(first.begin(once()).await.unwrap());
        second.query_in(&committed, INCREMENT).await.unwrap();
        let commit = second.commit(&committed).await.unwrap();
        let open = id_of(first.begin(BeginTransactionRequest::default()).await.unwrap());
        second.put_in(&open, CONTAINER, "open.xml", "<o/>").await.unwrap();

        cluster.world.network.isolate(&[1]);
        let (put, query, repeated, lost) = tokio::join!(
            second.put_in(&open, CONTAINER, "late.xml", "<l/>"),
            second.query_in(&open, "1"),
            third.commit(&committed),
            third.commit(&open),
        );
        cluster.world.network.heal();
        assert!(put.unwrap_err().get("leader_address").is_some_and(|address| address.starts_with("node1")));
        assert_eq!(query.unwrap_err().code, Code::OutcomeUnknown);
        assert_eq!(repeated.unwrap().commit_timestamp, commit.commit_timestamp);
        assert_eq!(lost.unwrap_err().code, Code::TxnAborted);
        cluster.until("node1 is back", healthy).await;
        assert_eq!(first.commit(&open).await.unwrap_err().code, Code::TxnAborted, "the abort is final");

        cluster.kill("node1").await;
        assert_eq!(second.settle(&committed).await.unwrap(), "committed");
        let recorded = third.begin(once()).await.unwrap().earlier_commit.unwrap();
        assert_eq!(recorded.commit_timestamp, commit.commit_timestamp);
        assert_eq!(second.get(CONTAINER, "0.xml", None).await.unwrap().unwrap().text, "<o>2</o>");
        assert!(second.get(CONTAINER, "open.xml", None).await.unwrap().is_none());
    });
}

#[test]
fn contended_updates_apply_once_while_their_leader_is_killed() {
    operate(nodes(3), async |cluster| {
        let acknowledged = Cell::new(0_u64);
        let unknown = Cell::new(0_u64);
        let sessions = Cell::new(0_u128);
        for (victim, name) in ["node1", "node2", "node3"].into_iter().enumerate() {
            let is_done = Cell::new(false);
            let write = async |offset: usize| {
                let survivor = Api::new(&cluster.world, (victim + offset) % 3).within(6 * LIMIT);
                while !is_done.get() {
                    sessions.update(|count| count + 1);
                    let (status, body) = survivor.update(INCREMENT, sessions.get(), 1).await.unwrap();
                    if status == 200 {
                        acknowledged.update(|count| count + 1);
                    } else if body.contains("OUTCOME_UNKNOWN") {
                        unknown.update(|count| count + 1);
                    }
                    assert!(!body.contains("NOT_LEADER") && !body.contains("TXN_NOT_FOUND"), "{body}");
                    sleep(Duration::from_millis(1)).await;
                }
            };
            let progress = async || {
                let wanted = acknowledged.get() + 10;
                eventually(|| async { (acknowledged.get() >= wanted).then_some(()) }).await;
            };
            let kill = async {
                progress().await;
                cluster.kill(name).await;
                progress().await;
                is_done.set(true);
            };
            tokio::join!(join_all([1, 2, 1, 2].map(write)), kill);
            cluster.start(name).await;
            cluster.until("the node is back", healthy).await;
        }
        let stored = text(&cluster.through("node1"), CONTAINER, "0.xml").await.unwrap().unwrap();
        let increments = stored.trim_start_matches("<o>").trim_end_matches("</o>").parse::<u64>().unwrap() - 1;
        let possible = acknowledged.get()..=acknowledged.get() + unknown.get();
        assert!(possible.contains(&increments), "{increments}, {possible:?}");
    });
}
