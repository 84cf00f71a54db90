//! Interrupted changes of members: the group finishes them, whoever began them.

use crate::common::sim::{Shape, Sim, pass, peer};
use phoenixmldb_raft::limits::APPEND_ENTRIES_MAX;
use phoenixmldb_raft::testing::{Weather, set_apply_delay};
use std::collections::BTreeSet;
use std::time::Duration;

/// Starts four nodes, of which three vote. Every message takes 10 ms, so that a change has several steps to interrupt.
async fn three_of_four(seed: u64) -> (Sim, usize) {
    let sim = Sim::start(seed, Shape { nodes: 4, ..Shape::default() }).await;
    let leads = sim.leader().await;
    let voters: Vec<_> = (0..3).map(|next| peer((leads as u64 + next) % 4 + 1)).collect();
    while !matches!(sim.group(leads).change_members(&voters).await, Ok(true)) {
        pass(50).await;
    }
    sim.net.set_weather(Weather { delay_ms: (10, 10), ..Weather::default() });
    (sim, leads)
}

fn voters(sim: &Sim, at: usize) -> BTreeSet<u64> {
    sim.group(at).status().voters.into_keys().collect()
}

/// Adds the fourth node as a learner, and returns the voters after it has replaced a follower.
async fn with_the_fourth(sim: &Sim, leads: usize) -> BTreeSet<u64> {
    let now = voters(sim, leads);
    let comes = (1..=4).find(|id| !now.contains(id)).unwrap();
    sim.group(leads).add_learner(peer(comes)).await.unwrap();
    let goes = now.iter().copied().find(|id| *id != leads as u64 + 1).unwrap();
    now.into_iter().filter(|id| *id != goes).chain([comes]).collect()
}

#[tokio::test(start_paused = true)]
async fn a_membership_change_goes_on_when_its_caller_gives_up() {
    let (sim, leads) = three_of_four(41).await;
    for patience_ms in (0..120).step_by(5) {
        let wanted = with_the_fourth(&sim, leads).await;
        let group = sim.group(leads);
        drop(tokio::time::timeout(Duration::from_millis(patience_ms), group.change_voters(wanted.clone())).await);
        pass(2_000).await;
        let status = sim.group(leads).status();
        assert!(!status.joint, "left half way after {patience_ms} ms: {status:?}");
        // At 0 ms the change was not even requested.
        assert!(patience_ms == 0 || voters(&sim, leads) == wanted, "{status:?}");
    }
    sim.assert_no_faults();
}

#[tokio::test(start_paused = true)]
async fn a_new_leader_finishes_the_membership_change_of_the_old_one() {
    let (mut sim, leads) = three_of_four(42).await;
    let wanted = with_the_fourth(&sim, leads).await;
    // A learner that is still catching up would receive the first step after the others have the second.
    pass(200).await;
    let group = sim.group(leads);
    let asked = tokio::spawn({
        let wanted = wanted.clone();
        async move { group.change_voters(wanted).await }
    });
    let others: Vec<usize> = (0..4).filter(|at| *at != leads).collect();
    while !others.iter().all(|at| sim.group(*at).status().joint) {
        assert!(!asked.is_finished(), "nobody saw it half way");
        pass(1).await;
    }
    sim.crash(leads).await;
    assert!(asked.await.unwrap().is_err());
    let heir = sim.leader().await;
    pass(2_000).await;
    let status = sim.group(heir).status();
    assert!(!status.joint, "{status:?}");
    assert_eq!(voters(&sim, heir), wanted);
    sim.assert_no_faults();
}

/// Operators stop the first node of a cluster as soon as the others are said to vote.
#[tokio::test(start_paused = true)]
async fn agreed_voters_bear_the_loss_of_the_leader_at_once() {
    let mut sim = Sim::start(43, Shape { nodes: 3, ..Shape::default() }).await;
    let leads = sim.leader().await;
    let group = sim.group(leads);
    while !matches!(group.change_members(&[peer(leads as u64 + 1)]).await, Ok(true)) {
        pass(50).await;
    }
    sim.net.set_weather(Weather { delay_ms: (10, 10), ..Weather::default() });
    for id in (1..=3).filter(|id| *id != leads as u64 + 1) {
        group.add_learner(peer(id)).await.unwrap();
    }
    let changing = group.clone();
    tokio::spawn(async move { changing.change_voters((1..=3).collect()).await });
    let mut was_early = false;
    while group.status().agreed_voters.len() < 3 {
        was_early |= group.status().voters.len() == 3;
        pass(1).await;
    }
    assert!(was_early, "the newest voters were never ahead of the agreed ones");
    drop(group);
    sim.crash(leads).await;
    assert_ne!(sim.leader().await, leads);
    sim.assert_no_faults();
}

#[tokio::test(start_paused = true)]
async fn a_learner_receives_the_log_no_faster_than_it_applies_it() {
    let (mut sim, leads) = three_of_four(44).await;
    sim.net.set_weather(Weather::default());
    let new = (leads + 3) % 4;
    sim.replace_replica(new).await;
    let leader = sim.group(leads);
    let writes = (0..6 * APPEND_ENTRIES_MAX).map(|number| leader.propose(number.to_string().into()));
    futures::future::try_join_all(writes).await.unwrap();
    let learner = sim.group(new);
    set_apply_delay(&learner, Duration::from_millis(2));
    with_the_fourth(&sim, leads).await;
    for _ in 0..6_000 {
        let status = learner.status();
        assert!(status.last_index.saturating_sub(status.applied) <= 3 * APPEND_ENTRIES_MAX, "{status:?}");
        pass(10).await;
    }
    assert_eq!(learner.applied(), leader.applied());
}
