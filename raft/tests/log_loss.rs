//! Nodes whose write-ahead log was deleted or cut short.

use crate::common::sim::{Shape, Sim, pass};
use std::time::Duration;

async fn write(sim: &Sim, count: u64) {
    for number in 0..count {
        sim.write(&number.to_string()).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_replica_catches_up_and_votes_again_whatever_is_left_of_its_log() {
    for nodes in [2, 3, 5] {
        for lost in [None, Some(1), Some(30), Some(1_000)] {
            let shape = Shape {
                nodes,
                snapshot_threshold: 100,
                max_log_entries: 100,
                purge_margin_entries: 0,
                ..Shape::default()
            };
            let mut sim = Sim::start(61, shape).await;
            write(&sim, 220).await;
            let leader = sim.leader().await;
            sim.crash(leader).await;
            sim.lose_log(leader, lost);
            sim.restart(leader).await;
            assert!(sim.group(leader).is_abstaining());
            write(&sim, 5).await;
            assert_eq!(sim.converged().await.len(), 225, "{nodes} nodes, {lost:?} entries lost");
            assert!(!sim.group(leader).is_abstaining());
            sim.assert_no_faults();
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_majority_that_lost_its_logs_elects_nobody() {
    let mut sim = Sim::start(62, Shape::default()).await;
    write(&sim, 10).await;
    for at in 0..3 {
        sim.crash(at).await;
    }
    for at in [0, 1] {
        sim.lose_log(at, Some(3));
    }
    for at in 0..3 {
        sim.restart(at).await;
    }
    assert_eq!(sim.leader_within(Duration::from_secs(10)).await, None);
    // Declaring the others lost is the operator's decision.
    sim.crash(1).await;
    sim.crash(2).await;
    sim.leave_alone(0).await;
    pass(1_000).await;
    assert_eq!(sim.leader().await, 0);
}

#[tokio::test(start_paused = true)]
async fn the_only_replica_does_not_open_without_its_log() {
    let mut sim = Sim::start(63, Shape { nodes: 1, ..Shape::default() }).await;
    write(&sim, 10).await;
    sim.crash(0).await;
    sim.lose_log(0, Some(1));
    let refusal = sim.try_restart(0).await.unwrap_err().to_string();
    assert!(refusal.contains("missing from the write-ahead log"), "{refusal}");
}
