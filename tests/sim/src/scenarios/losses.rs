//! Lost answers and lost disks.

use super::steps::{LIMIT, begin_replacing, coordinator, eventually, put, replica, store_on, text};
use crate::disasters::destroy;
use crate::history::History;
use crate::panics;
use crate::run::in_simulated_time;
use crate::world::{CONTAINER, ClusterConfig, World};
use phoenixmldb_coordinator::CoordinatorError;
use phoenixmldb_types::ShardId;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::sleep;

pub(super) async fn a_write_whose_connection_breaks_is_not_sent_again(world: Arc<World>) {
    let name = store_on(&world, ShardId(0)).await;
    let through = coordinator(&world, 5);
    through.delete_document(CONTAINER, &name, None, false, None, LIMIT).await.unwrap();
    // The followers commit the write, but the leader does not get to answer.
    phoenixmldb_raft::testing::set_apply_delay(&replica(&world, 1, ShardId(0)), Duration::from_millis(200));
    let crash = async {
        sleep(Duration::from_millis(60)).await;
        world.crash(0).await;
    };
    let (created, ()) = tokio::join!(through.put_document(put(CONTAINER, &name, "<a/>", false), LIMIT), crash);
    assert!(matches!(created, Err(CoordinatorError::WriteInDoubt { .. })), "{created:?}");
}

pub(super) async fn a_commit_whose_answer_is_lost_is_not_repeated(world: Arc<World>) {
    let name = store_on(&world, ShardId(0)).await;
    let through = coordinator(&world, 5);
    let (txn, _) = begin_replacing(&through, &name).await;
    world.network.cut(1, 5);
    let commit = tokio::spawn(async move { through.commit(txn, LIMIT).await });
    let here = coordinator(&world, 1);
    eventually(|| async { text(&here, CONTAINER, &name).await.unwrap().filter(|found| found == "<b/>") }).await;
    here.put_document(put(CONTAINER, &name, "<c/>", true), LIMIT).await.unwrap();
    // The commit outlives its caller's time limit.
    drop(commit.await.unwrap());
    sleep(LIMIT).await;
    assert_eq!(text(&here, CONTAINER, &name).await.unwrap().as_deref(), Some("<c/>"));
}

/// Three dedicated controllers survive, and one of three data nodes. It runs without the monitor, which allows no loss.
pub(super) fn two_of_three_data_nodes_are_lost() -> Vec<String> {
    in_simulated_time(1, async {
        let config =
            ClusterConfig { nodes: 6, copies: 1, controllers: true, dedicated: true, ..ClusterConfig::default() };
        let world = World::start(1, config, Arc::new(History::new(false))).await;
        let violation = match destroy(world, &["node5", "node6"]).await {
            Ok(report) if report.oracle_restarts == 1 && report.lost_writes > 0 => None,
            Ok(report) => Some(format!("scenario: too little was lost: {report:?}")),
            Err((rule, how)) => Some(format!("{rule}: {how}")),
        };
        violation.into_iter().chain(panics::take()).collect()
    })
}
