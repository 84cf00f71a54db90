//! A replica goes on alone after the majority of its group was lost for good.

use crate::common::sim::{Shape, Sim, pass, peer};

async fn grow(sim: &Sim, leader: usize, members: &[u64]) {
    let members: Vec<_> = members.iter().map(|id| peer(*id)).collect();
    while !matches!(sim.group(leader).change_members(&members).await, Ok(true)) {
        pass(100).await;
    }
}

#[tokio::test(start_paused = true)]
async fn the_last_replica_keeps_what_it_has_and_gets_others_again() {
    // A short log, so that the state has entries which the log no longer has.
    let short = Shape { snapshot_threshold: 100, max_log_entries: 100, purge_margin_entries: 0, ..Shape::default() };
    let mut sim = Sim::start(51, short).await;
    for number in 0..300 {
        sim.write(&format!("{number}")).await;
    }
    sim.converged().await;
    let left = 2;
    sim.crash(0).await;
    sim.crash(1).await;
    pass(5_000).await;
    assert!(sim.group(left).leadership().is_none(), "one of three is no majority");
    sim.leave_alone(left).await;
    assert_eq!(sim.write("alone").await, left);
    // What was decided once lasts when the process ends.
    sim.crash(left).await;
    sim.restart(left).await;
    assert_eq!(sim.write("alone again").await, left);

    sim.restart(0).await;
    sim.replace_replica(0).await;
    grow(&sim, left, &[1, 3]).await;
    let all = sim.converged().await;
    assert_eq!((all.len(), &all[299][..], &all[300][..]), (302, &b"299"[..], &b"alone"[..]));
    sim.assert_no_faults();
}

#[tokio::test(start_paused = true)]
async fn a_group_without_any_replica_begins_again() {
    let mut sim = Sim::start(52, Shape::default()).await;
    sim.write("lost").await;
    sim.converged().await;
    sim.crash(0).await;
    sim.crash(1).await;
    sim.replace_replica(2).await;
    sim.leave_alone(2).await;
    assert_eq!(sim.write("new").await, 2);
    assert_eq!(sim.converged().await, ["new"]);
    sim.assert_no_faults();
}
