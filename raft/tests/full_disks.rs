//! What a leader knows about followers with full disks, and what the group can still do.

use crate::common::sim::{Shape, Sim, pass};
use bytes::Bytes;
use phoenixmldb_raft::limits::EXHAUSTED_DISK_ALLOWANCE_BYTES;
use phoenixmldb_raft::status::DiskState;

#[tokio::test(start_paused = true)]
async fn a_leader_names_the_full_disks_that_cost_it_the_majority() {
    let mut sim = Sim::start(31, Shape::default()).await;
    let at = sim.write("before").await;
    let leader = sim.group(at);
    let [first, second] = [1, 2].map(|offset| (at + offset) % 3);
    sim.groups(first).set_disk_full(true, false);
    pass(200).await;
    assert!(leader.blocking_disks(DiskState::Full).is_empty(), "two of three have space");

    sim.groups(second).set_disk_full(true, false);
    pass(200).await;
    assert_eq!(leader.blocking_disks(DiskState::Full).len(), 2);
    assert!(leader.blocking_disks(DiskState::Exhausted).is_empty());

    sim.groups(second).set_disk_full(false, false);
    pass(200).await;
    assert!(leader.blocking_disks(DiskState::Full).is_empty());

    sim.stop(second).await;
    pass(1_000).await;
    assert_eq!(leader.blocking_disks(DiskState::Full), [sim.groups(first).config().own.name.clone()]);
}

#[tokio::test(start_paused = true)]
async fn exhausted_followers_confirm_a_new_leader_and_reject_large_entries() {
    let sim = Sim::start(32, Shape::default()).await;
    let former = sim.write("before").await;
    sim.converged().await;
    let heir = (former + 1) % 3;
    let exhausted = [former, (former + 2) % 3];
    for at in exhausted {
        sim.groups(at).set_disk_full(true, true);
    }
    pass(3_000).await;
    let leader = sim.group(heir);
    leader.read_barrier().await.unwrap();
    assert!(leader.blocking_disks(DiskState::Rejecting).is_empty());

    let large = tokio::spawn({
        let leader = leader.clone();
        async move { leader.propose(Bytes::from(vec![0; EXHAUSTED_DISK_ALLOWANCE_BYTES + 1])).await }
    });
    pass(1_000).await;
    assert!(!large.is_finished());
    assert_eq!(leader.blocking_disks(DiskState::Rejecting).len(), 2);
    leader.read_barrier().await.unwrap();

    for at in exhausted {
        sim.groups(at).set_disk_full(false, false);
    }
    large.await.unwrap().unwrap();
    pass(200).await;
    assert!(leader.blocking_disks(DiskState::Full).is_empty());
    sim.assert_no_faults();
}
