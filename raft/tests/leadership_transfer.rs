//! Transfers of leadership. Nobody serves during a transfer, so it starts only if the target will take over.

use crate::common::sim::{Shape, Sim, pass};
use bytes::Bytes;
use phoenixmldb_raft::testing::Weather;
use phoenixmldb_raft::{GroupError, Role};
use std::time::Duration;
use tokio::time::Instant;

#[tokio::test(start_paused = true)]
async fn leadership_is_never_transferred_to_a_dead_member() {
    let mut sim = Sim::start(61, Shape::default()).await;
    let leads = sim.leader().await;
    let [dead, other] = [1, 2].map(|next| (leads + next) % 3);
    sim.write("before").await;
    sim.converged().await;
    pass(200).await;
    let group = sim.group(leads);
    let term = group.status().term;
    // The leader had contact with this member until a moment ago.
    sim.crash(dead).await;
    let refused = group.transfer_leader(dead as u64 + 1).await.unwrap_err();
    assert!(matches!(refused, GroupError::Refused { .. }), "{refused}");
    let begun = Instant::now();
    group.propose(Bytes::from("after")).await.unwrap();
    assert!(begun.elapsed() < Duration::from_millis(100), "writes waited {:?}", begun.elapsed());
    assert_eq!((group.status().role, group.status().term), (Role::Leader, term));
    group.transfer_leader(other as u64 + 1).await.unwrap();
    sim.assert_no_faults();
}

#[tokio::test(start_paused = true)]
async fn somebody_leads_after_a_transfer_to_a_dying_member_under_reads() {
    let mut sim = Sim::start(63, Shape::default()).await;
    let leads = sim.leader().await;
    let dying = (leads + 1) % 3;
    sim.write("before").await;
    sim.converged().await;
    sim.net.set_weather(Weather { delay_ms: (20, 20), ..Weather::default() });
    let group = sim.group(leads);
    let transfer = tokio::spawn({
        let group = group.clone();
        async move { group.transfer_leader(dying as u64 + 1).await }
    });
    // The member has asked another one, and accepted, after 80 ms. It would hear that it is to take over after 100 ms.
    pass(90).await;
    sim.crash(dying).await;
    let reads = tokio::spawn(async move {
        loop {
            drop(group.read_barrier().await);
            pass(10).await;
        }
    });
    sim.write("after").await;
    assert!(transfer.await.unwrap().is_err());
    reads.abort();
    sim.assert_no_faults();
}

#[tokio::test(start_paused = true)]
async fn leadership_is_never_transferred_to_a_member_that_reaches_no_majority() {
    let sim = Sim::start(64, Shape { nodes: 5, ..Shape::default() }).await;
    let leads = sim.leader().await;
    sim.write("before").await;
    sim.converged().await;
    let target = (leads + 1) % 5;
    // It hears everybody, and only the leader hears it.
    for other in (0..5).filter(|other| ![leads, target].contains(other)) {
        sim.net.cut(target as u64 + 1, other as u64 + 1);
    }
    let (group, term) = (sim.group(leads), sim.group(leads).status().term);
    let refused = group.transfer_leader(target as u64 + 1).await.unwrap_err();
    assert!(matches!(refused, GroupError::Refused { .. }), "{refused}");
    sim.write("after").await;
    assert_eq!((group.status().role, group.status().term), (Role::Leader, term));
    sim.net.heal();
    group.transfer_leader(target as u64 + 1).await.unwrap();
    sim.assert_no_faults();
}

#[tokio::test(start_paused = true)]
async fn a_follower_takes_over_leadership_under_load() {
    let sim = Sim::start(62, Shape::default()).await;
    let leads = sim.leader().await;
    let group = sim.group(leads);
    let load = tokio::spawn({
        let group = group.clone();
        async move { while group.propose(Bytes::from("load")).await.is_ok() {} }
    });
    pass(100).await;
    let heir = (leads as u64 + 1) % 3 + 1;
    group.transfer_leader(heir).await.unwrap();
    assert_eq!(sim.leader().await as u64 + 1, heir);
    load.await.unwrap();
    sim.assert_no_faults();
}

/// Of two members, one is told to take over, dies, and comes back with an older copy of its disk. Only the former leader has all
/// entries then.
#[tokio::test(start_paused = true)]
async fn a_leader_leads_again_when_nobody_else_can() {
    let mut sim = Sim::start(65, Shape { nodes: 2, ..Shape::default() }).await;
    let leads = sim.leader().await;
    let dying = 1 - leads;
    sim.write("before").await;
    sim.converged().await;
    let older = sim.image(dying);
    sim.write("confirmed by both").await;
    sim.converged().await;
    sim.net.set_weather(Weather { delay_ms: (20, 20), ..Weather::default() });
    let group = sim.group(leads);
    let transfer = tokio::spawn(async move { group.transfer_leader(dying as u64 + 1).await });
    // The member has accepted after 40 ms, and hears after 60 ms that it is to take over.
    pass(50).await;
    sim.crash(dying).await;
    assert!(transfer.await.unwrap().is_err());
    sim.put_back(dying, older);
    sim.restart(dying).await;
    assert_eq!(sim.write("after").await, leads);
    sim.converged().await;
    sim.assert_no_faults();
}
