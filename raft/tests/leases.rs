//! A leader with a lease serves strong reads on its own, and never after another leader could have been elected.

use crate::common::sim::{Shape, Sim, is_without_quorum, pass};
use futures::FutureExt;
use phoenixmldb_raft::Watermark;
use phoenixmldb_raft::limits::LEASE_MS;

async fn with_leases() -> (Sim, usize) {
    let sim = Sim::start(7, Shape::default()).await;
    (0..3).for_each(|at| sim.groups(at).use_lease_heartbeats());
    let leader = sim.write("first").await;
    pass(200).await;
    (sim, leader)
}

#[tokio::test(start_paused = true)]
async fn a_lease_replaces_the_quorum_until_it_ends() {
    let (sim, leader) = with_leases().await;
    sim.net.isolate(&[sim.nodes[leader].id]);
    assert!(matches!(sim.group(leader).read_barrier().now_or_never(), Some(Ok(()))));
    pass(LEASE_MS).await;
    assert!(is_without_quorum(&sim.group(leader).read_barrier().await));
}

#[tokio::test(start_paused = true)]
async fn a_quorum_barrier_does_not_rely_on_the_lease() {
    let (sim, leader) = with_leases().await;
    sim.group(leader).quorum_barrier().await.unwrap();
    sim.net.isolate(&[sim.nodes[leader].id]);
    assert!(sim.group(leader).is_confirmed());
    assert!(is_without_quorum(&sim.group(leader).quorum_barrier().await));
}

#[tokio::test(start_paused = true)]
async fn there_is_no_lease_until_every_node_understands_it() {
    let sim = Sim::start(7, Shape::default()).await;
    let leader = sim.write("first").await;
    pass(200).await;
    assert!(!sim.group(leader).is_confirmed());
}

#[tokio::test(start_paused = true)]
async fn a_paused_leader_has_lost_its_lease_when_it_resumes() {
    let (sim, leader) = with_leases().await;
    assert!(sim.group(leader).is_confirmed());
    sim.net.pause(sim.nodes[leader].id, std::time::Duration::from_secs(1)).await;
    assert!(sim.group(leader).leadership().is_some() && !sim.group(leader).is_confirmed());
}

#[tokio::test(start_paused = true)]
async fn a_watermark_needs_no_entry_and_survives_a_restart() {
    let (mut sim, leader) = with_leases().await;
    let follower = (leader + 1) % 3;
    let index = sim.group(leader).applied();
    sim.group(leader).announce(Watermark { index, value: 42 });
    pass(200).await;
    assert_eq!((sim.group(follower).watermark(), sim.group(follower).status().last_index), (42, index));

    sim.stop(follower).await;
    pass(10).await;
    sim.net.isolate(&[sim.nodes[follower].id]);
    sim.restart(follower).await;
    pass(10).await;
    assert_eq!(sim.group(follower).watermark(), 42);
}
