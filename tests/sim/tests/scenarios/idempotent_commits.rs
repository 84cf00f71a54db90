//! Attempts of one transaction race on different nodes, while a node is cut off in the middle of their commits.

use super::{LIMIT, coordinator, eventually, put, shard_of, text, with_cluster};
use phoenixmldb_coordinator::{BeginRequest, Begun, Isolation, RequestIdentity, Retry};
use phoenixmldb_query::QueryCoordinator;
use phoenixmldb_shard::SessionStamp;
use phoenixmldb_sim::world::CONTAINER;
use phoenixmldb_types::generation::{BASELINE_GENERATION, GENERATION};
use phoenixmldb_types::{GroupId, SessionId, Timestamp};
use std::sync::Arc;
use std::time::Duration;

const ROUNDS: u64 = 30;

fn name(round: u64, attempt: usize) -> String {
    format!("{round}-{attempt}.xml")
}

/// Each attempt writes a document of its own, so no write conflict hides a second commit.
async fn attempt(coordinator: QueryCoordinator, round: u64, attempt: usize) -> Option<Timestamp> {
    let request = BeginRequest { isolation: Isolation::Snapshot, timeout: LIMIT, read_only: false };
    let stamp = SessionStamp::new(SessionId(7), round, 1);
    let identity = RequestIdentity { stamp, digest: b"request", only_document: None, home: None };
    let txn = match coordinator.begin_once(request, Retry::Announced, identity, LIMIT).await.ok()? {
        Begun::AlreadyCommitted(commit) => return Some(commit.commit_ts),
        Begun::Open(open) => open.handle,
    };
    coordinator.put_in(txn, put(CONTAINER, &name(round, attempt), "<a/>", true), LIMIT).await.ok()?;
    Some(coordinator.commit_or_replay(txn, LIMIT).await.ok()?.commit.commit_ts)
}

#[test]
fn racing_attempts_commit_once_whenever_a_node_is_cut_off() {
    with_cluster(|world| async move {
        let mut failed_attempts = 0;
        for round in 1..=ROUNDS {
            let partition = async {
                tokio::time::sleep(Duration::from_micros(round * round * 50)).await;
                world.network.isolate(&[round % 5 + 1]);
            };
            let racing = (1..=3).map(|node| attempt(coordinator(&world, node), round, node));
            let (answers, ()) = tokio::join!(futures::future::join_all(racing), partition);
            world.network.heal();
            let last = coordinator(&world, 4);
            let commit_ts = eventually(|| attempt(last.clone(), round, 4)).await;
            assert!(answers.iter().flatten().all(|answer| *answer == commit_ts), "{round}: {answers:?}");
            failed_attempts += answers.iter().filter(|answer| answer.is_none()).count();
            let mut written = 0;
            for node in 1..=4 {
                let found = eventually(|| async { text(&last, CONTAINER, &name(round, node)).await.ok() }).await;
                written += usize::from(found.is_some());
            }
            assert_eq!(written, 1, "round {round}");
        }
        assert!(failed_attempts > 0, "no partition interrupted an attempt");
    });
}

#[test]
fn a_commit_with_a_write_id_takes_one_entry_on_the_shard_of_its_document() {
    with_cluster(|world| async move {
        let here = coordinator(&world, 1);
        eventually(|| attempt(here.clone(), 1, 1)).await;
        let mut entries = 0;
        for round in 2..=ROUNDS {
            let group = GroupId::shard(shard_of(&here, &name(round, 1)));
            let leader = eventually(|| async { world.leader_of(group) }).await;
            let before = leader.applied();
            attempt(here.clone(), round, 1).await.unwrap();
            text(&here, CONTAINER, &name(round, 1)).await.unwrap().unwrap();
            entries += leader.applied() - before;
        }
        assert!(entries < ROUNDS * 3 / 2, "{entries} entries, including maintenance");
    });
}

#[test]
fn a_patch_is_applied_once_while_nodes_know_different_generations() {
    with_cluster(|world| async move {
        let send = async |at: usize, method: &str, media_type: &str, key: &str| {
            let request = axum::extract::Request::builder()
                .method(method)
                .uri(format!("/v1/containers/{CONTAINER}/documents/a.json"))
                .header("Content-Type", media_type)
                .header("Idempotency-Key", key);
            let response = world.http(at, request.body(r#"{"n":1}"#.into()).unwrap()).await.unwrap();
            assert!(response.status().is_success(), "{response:?}");
            response.headers()["etag"].clone()
        };
        send(0, "PUT", "application/json", "put").await;
        for generation in [BASELINE_GENERATION, GENERATION] {
            world.nodes[1].map.send_modify(|map| Arc::make_mut(map.as_mut().unwrap()).generation = generation);
            for round in 0..12 {
                let key = format!("{generation} {round}");
                let patch = async |at: usize| send(at % 2, "PATCH", "application/merge-patch+json", &key).await;
                assert_eq!(patch(round).await, patch(round + 1).await, "generation {generation}, round {round}");
            }
        }
    });
}
