//! A leader with a lease serves strong reads on its own, and never after another leader could have been elected.

use crate::common::sim::{Shape, Sim, is_without_quorum, pass};
use futures::FutureExt;
use phoenixmldb_raft::limits::LEASE_MS;
use phoenixmldb_raft::testing::Weather;
use phoenixmldb_raft::transport::Kind;
use phoenixmldb_raft::{Timing, Tuning, Watermark};

async fn with_leases() -> (Sim, usize) {
    let sim = Sim::start(7, Shape { allows_leases: true, ..Shape::default() }).await;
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
async fn there_is_no_lease_unless_the_nodes_allow_it() {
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

#[tokio::test(start_paused = true)]
async fn repeated_heartbeats_keep_the_leader_and_its_lease() {
    let (sim, leader) = with_leases().await;
    let term = sim.group(leader).status().term;
    let full_before = sim.net.requests(Kind::LeaseHeartbeat);
    for _ in 0..1_000 {
        pass(10).await;
        assert!(sim.group(leader).is_confirmed());
    }
    assert!((0..3).all(|at| sim.group(at).status().term == term && sim.group(at).silent_ms() <= 50));
    let full = sim.net.requests(Kind::LeaseHeartbeat) - full_before;
    assert!(full <= 12 && sim.net.requests(Kind::RepeatedHeartbeat) > 380, "{full} full heartbeats");
}

#[tokio::test(start_paused = true)]
async fn writes_do_not_interrupt_repeated_heartbeats_or_the_lease() {
    let (sim, leader) = with_leases().await;
    // One missed heartbeat would end the lease at this distance.
    sim.net.set_weather(Weather { delay_ms: (12, 12), ..Weather::default() });
    pass(1_000).await;
    let full_before = sim.net.requests(Kind::LeaseHeartbeat);
    for _ in 0..40 {
        sim.write("x").await;
        for _ in 0..20 {
            pass(5).await;
            assert!(sim.group(leader).is_confirmed());
        }
    }
    let full = sim.net.requests(Kind::LeaseHeartbeat) - full_before;
    assert!(full <= 12, "{full} full heartbeats");
}

#[tokio::test(start_paused = true)]
async fn a_replica_that_was_closed_renews_no_lease() {
    let (sim, leader) = with_leases().await;
    sim.net.isolate(&[sim.nodes[(leader + 1) % 3].id]);
    let last_voter = (leader + 2) % 3;
    sim.groups(last_voter).stop(sim.group(last_voter).id()).await;
    pass(LEASE_MS).await;
    assert!(!sim.group(leader).is_confirmed());
}

#[tokio::test(start_paused = true)]
async fn a_leader_whose_group_has_stopped_is_replaced_while_its_node_runs() {
    let (sim, leader) = with_leases().await;
    sim.groups(leader).stop(sim.group(leader).id()).await;
    pass(600).await;
    assert!((1..3).any(|offset| sim.group((leader + offset) % 3).leadership().is_some()));
}

/// The nodes are 160 ms apart, and have the timeouts of the `wan` profile until they restart.
async fn between_continents() -> (Sim, usize) {
    let (sim, leader) = with_leases().await;
    let timing = Timing { election_timeout_min_ms: 1_000, election_timeout_max_ms: 2_000, heartbeat_ms: 250 };
    for groups in (0..3).map(|at| sim.groups(at)) {
        groups.tune(Tuning { timing, ..groups.tuning() });
    }
    sim.net.set_weather(Weather { delay_ms: (80, 80), ..Weather::default() });
    pass(10_000).await;
    (sim, leader)
}

#[tokio::test(start_paused = true)]
async fn a_lease_never_lapses_between_continents() {
    let (sim, leader) = between_continents().await;
    for _ in 0..1_000 {
        pass(10).await;
        assert!(sim.group(leader).is_confirmed());
    }
}

#[tokio::test(start_paused = true)]
async fn voters_that_restart_with_short_timeouts_keep_their_long_promises() {
    let (mut sim, leader) = between_continents().await;
    sim.net.set_weather(Weather::default());
    sim.group(leader).quorum_barrier().await.unwrap();
    sim.net.isolate(&[sim.nodes[leader].id]);
    let voters = [(leader + 1) % 3, (leader + 2) % 3];
    for at in voters {
        sim.crash(at).await;
        sim.restart(at).await;
    }
    assert!(sim.group(leader).is_confirmed());
    while voters.iter().all(|at| sim.group(*at).leadership().is_none()) {
        pass(1).await;
    }
    assert!(!sim.group(leader).is_confirmed());
}

#[tokio::test(start_paused = true)]
async fn a_write_between_continents_does_not_wait_for_the_one_before() {
    let (sim, leader) = between_continents().await;
    let write = async |number: u64| {
        pass(45 * number).await;
        let begun = tokio::time::Instant::now();
        sim.group(leader).propose("next".into()).await.unwrap();
        begun.elapsed().as_millis()
    };
    let times = futures::future::join_all((0..40).map(write)).await;
    assert!(times[5..].iter().all(|ms| *ms < 200), "{times:?}");
}
