//! What wrong clocks do to the time of the database.

use super::{LIMIT, coordinator, eventually, put, with_cluster};
use phoenixmldb_coordinator::{CoordinatorError, GetRequest, ReadConsistency};
use phoenixmldb_sim::world::{CONTAINER, World};
use phoenixmldb_types::clock::Clock;
use phoenixmldb_types::{GroupId, Timestamp};
use std::sync::Arc;
use std::time::Duration;

const MONTH_MS: i64 = 30 * 86_400_000;

/// Long enough for several comparisons of the clocks.
const SETTLE: Duration = Duration::from_secs(10);

/// The last node holds no replica of the oracle.
const BYSTANDER: usize = 4;

async fn oracle_leader(world: &World) -> usize {
    eventually(|| async {
        let leader = world.leading(GroupId::ORACLE)?;
        (0..world.nodes.len()).find(|at| world.running(*at).is_some_and(|running| Arc::ptr_eq(&running, &leader)))
    })
    .await
}

/// Asserts that a new timestamp shows the time of the bystander, apart from what failovers add.
async fn assert_in_step(world: &World) {
    let now = eventually(|| async { coordinator(world, BYSTANDER + 1).now(LIMIT).await.ok() }).await;
    let error_ms = now.ms().abs_diff(world.nodes[BYSTANDER].clock.wall_ms());
    assert!(error_ms < 10_000, "the time of the database is off by {error_ms} ms");
}

async fn write(world: &World) -> Timestamp {
    let here = coordinator(world, BYSTANDER + 1);
    eventually(|| async { here.put_document(put(CONTAINER, "a.xml", "<a/>", true), LIMIT).await.ok() }).await;
    here.now(LIMIT).await.unwrap()
}

async fn read(world: &World, at: Timestamp, consistency: ReadConsistency) -> Result<(), CoordinatorError> {
    let at = Some(at.0);
    let request =
        GetRequest { container: CONTAINER, name: "a.xml", shard_key: None, consistency, at, with_content: false };
    coordinator(world, BYSTANDER + 1).get_document_with(request, LIMIT).await.map(drop)
}

#[test]
fn the_oracle_ignores_a_jump_of_its_leaders_clock() {
    for jump_ms in [MONTH_MS, -MONTH_MS] {
        with_cluster(|world| async move {
            assert_in_step(&world).await;
            world.nodes[oracle_leader(&world).await].clock.jump(jump_ms);
            assert_in_step(&world).await;
            tokio::time::sleep(20 * SETTLE).await;
            assert_in_step(&world).await;
        });
    }
}

#[test]
fn a_leader_that_started_with_a_wrong_clock_keeps_the_time() {
    with_cluster(|world| async move {
        assert_in_step(&world).await;
        let wrong = oracle_leader(&world).await;
        for at in 0..world.nodes.len() {
            world.crash(at).await;
        }
        world.nodes[wrong].clock.jump(MONTH_MS);
        world.boot(wrong).await;
        tokio::time::sleep(SETTLE).await;
        for at in 0..world.nodes.len() {
            world.boot(at).await;
        }
        eventually(|| async {
            let is_leader = oracle_leader(&world).await == wrong;
            if !is_leader {
                drop(world.leader_of(GroupId::ORACLE)?.transfer_leader(world.nodes[wrong].id).await);
            }
            is_leader.then_some(())
        })
        .await;
        assert_in_step(&world).await;
    });
}

#[test]
fn a_time_of_day_that_a_jump_of_all_clocks_displaced_is_refused() {
    for jump_ms in [8_000, 60_000] {
        with_cluster(|world| async move {
            let time_of_day = || Timestamp::end_of_ms(world.nodes[BYSTANDER].clock.wall_ms());
            let before = write(&world).await;
            for offset_ms in [jump_ms, 0] {
                world.nodes.iter().for_each(|node| node.clock.jump(offset_ms));
                tokio::time::sleep(SETTLE).await;
                write(&world).await;
            }
            let distorted = time_of_day();
            // The next leader has to know about the jump.
            let leader = oracle_leader(&world).await;
            tokio::time::sleep(Duration::from_secs(700)).await;
            world.crash(leader).await;
            let after = write(&world).await;
            for at in [distorted, Timestamp::from_ms(distorted.ms())] {
                for consistency in [ReadConsistency::Strong, ReadConsistency::Stale] {
                    let refused = read(&world, at, consistency).await.unwrap_err().to_string();
                    assert!(refused.contains("a clock was wrong"), "{refused}");
                }
            }
            read(&world, after, ReadConsistency::Strong).await.unwrap();
            let old = read(&world, before, ReadConsistency::Strong).await;
            assert!(matches!(old, Ok(()) | Err(CoordinatorError::TooOld { .. })), "{old:?}");
            let recent = time_of_day();
            tokio::time::sleep(Duration::from_millis(100)).await;
            read(&world, recent, ReadConsistency::Strong).await.unwrap();
        });
    }
}
