//! Nodes that restart often. The log has to repeat what their states had only in memory, so it must reach back that
//! far.

use crate::common::Kept;
use crate::common::sim::{Shape, Sim, pass, peer};
use phoenixmldb_raft::LogBudget;

/// The log is as short as possible, and snapshots are rare.
const SHORT: Shape = Shape {
    nodes: 1,
    snapshot_threshold: 100,
    max_log_entries: 100,
    purge_margin_entries: 0,
    log_bytes_max: phoenixmldb_raft::limits::LOG_BYTES_MAX,
    sync_ms: (0, 1),
    allows_leases: false,
};

/// Writes between two restarts. They are too few for a snapshot.
const WRITES: usize = 60;

async fn live(sim: &Sim, life: usize) {
    for number in 0..WRITES {
        sim.write(&format!("{life}/{number}")).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_node_killed_before_each_snapshot_starts_again_with_everything() {
    let mut sim = Sim::start(31, SHORT).await;
    for life in 0..20 {
        live(&sim, life).await;
        let again = sim.nodes[0].toy.unflushed();
        assert!(again <= 100 + 2 * WRITES, "{again} commands are applied again: that grows with every restart");
        sim.crash(0).await;
        sim.restart(0).await;
    }
    sim.write("the end").await;
    assert_eq!(sim.converged().await.len(), 20 * WRITES + 1);
    assert!(sim.group(0).status().purged > 500, "nothing was tested: {:?}", sim.group(0).status());
    sim.assert_no_faults();
}

/// A power cut stops all nodes at once.
#[tokio::test(start_paused = true)]
async fn three_nodes_killed_together_lose_nothing() {
    let mut sim = Sim::start(32, Shape { nodes: 3, ..SHORT }).await;
    for life in 0..10 {
        live(&sim, life).await;
        for at in 0..3 {
            sim.crash(at).await;
        }
        for at in 0..3 {
            sim.restart(at).await;
        }
    }
    sim.write("the end").await;
    assert_eq!(sim.converged().await.len(), 10 * WRITES + 1);
    sim.assert_no_faults();
}

#[tokio::test(start_paused = true)]
async fn a_clean_stop_flushes_the_state() {
    let mut sim = Sim::start(33, SHORT).await;
    live(&sim, 0).await;
    assert_eq!(sim.nodes[0].toy.unflushed(), WRITES);
    sim.stop(0).await;
    assert_eq!(sim.nodes[0].toy.0.lock().applied.len(), WRITES);
    sim.restart(0).await;
    sim.write("later").await;
    assert_eq!(sim.converged().await.len(), WRITES + 1);
    sim.assert_no_faults();
}

/// Crashes a node, and leaves an older state on its disk than the log reaches back to.
async fn tear(sim: &mut Sim, at: usize, state: Kept) {
    assert!(sim.group(at).status().purged > state.0.len() as u64 + 50, "{:?}", sim.group(at).status());
    sim.crash(at).await;
    sim.nodes[at].toy.put_disk(state);
}

/// Stops a node, copies the state on its disk, and starts it again.
async fn state_now(sim: &mut Sim, at: usize) -> Kept {
    sim.stop(at).await;
    let kept = sim.nodes[at].toy.disk();
    sim.restart(at).await;
    kept
}

#[tokio::test(start_paused = true)]
async fn a_replica_with_a_gap_has_no_vote_until_it_has_caught_up() {
    let mut sim = Sim::start(34, Shape { nodes: 3, ..SHORT }).await;
    live(&sim, 0).await;
    let leads = sim.leader().await;
    let [torn, behind] = [1, 2].map(|next| (leads + next) % 3);
    let early = state_now(&mut sim, torn).await;
    for life in 1..6 {
        live(&sim, life).await;
    }
    sim.converged().await;
    let leads = sim.leader().await;
    assert_ne!(leads, torn);
    let behind = if leads == behind { 3 - leads - torn } else { behind };
    sim.net.isolate(&[sim.nodes[behind].id]);
    sim.write("confirmed by the one that is torn").await;
    tear(&mut sim, torn, early).await;
    sim.crash(leads).await;
    sim.net.heal();
    sim.restart(torn).await;
    for _ in 0..200 {
        pass(100).await;
        assert!([behind, torn].iter().all(|at| sim.group(*at).leadership().is_none()), "what was confirmed is lost");
    }
    sim.restart(leads).await;
    sim.write("later").await;
    let applied = sim.converged().await;
    assert_eq!(applied.len(), 6 * WRITES + 2);
    assert_eq!(applied[6 * WRITES], "confirmed by the one that is torn");
    sim.assert_no_faults();
}

/// The old state names this node as the only member, so it could elect itself.
#[tokio::test(start_paused = true)]
async fn a_replica_with_a_gap_does_not_elect_itself_by_old_members() {
    let mut sim = Sim::start(35, Shape { nodes: 3, ..SHORT }).await;
    let torn = sim.leader().await;
    let change = async |sim: &Sim, members: &[u64]| {
        let members: Vec<_> = members.iter().map(|id| peer(*id)).collect();
        while !matches!(sim.group(torn).change_members(&members).await, Ok(true)) {
            pass(100).await;
        }
    };
    change(&sim, &[torn as u64 + 1]).await;
    sim.write("alone").await;
    let early = state_now(&mut sim, torn).await;
    assert_eq!(sim.leader().await, torn);
    change(&sim, &[1, 2, 3]).await;
    for life in 0..6 {
        live(&sim, life).await;
    }
    sim.converged().await;
    tear(&mut sim, torn, early).await;
    sim.net.isolate(&[sim.nodes[torn].id]);
    sim.restart(torn).await;
    for _ in 0..50 {
        pass(100).await;
        assert_eq!(sim.group(torn).leadership(), None, "two lead the group");
    }
    sim.net.heal();
    sim.write("later").await;
    assert_eq!(sim.converged().await.len(), 6 * WRITES + 2);
    sim.assert_no_faults();
}

#[tokio::test(start_paused = true)]
async fn the_only_replica_with_a_gap_is_refused_and_left_unchanged() {
    let mut sim = Sim::start(36, SHORT).await;
    live(&sim, 0).await;
    let early = state_now(&mut sim, 0).await;
    for life in 1..6 {
        live(&sim, life).await;
    }
    let whole = state_now(&mut sim, 0).await;
    tear(&mut sim, 0, early).await;
    for _ in 0..2 {
        let refused = sim.try_restart(0).await.unwrap_err().to_string();
        assert!(refused.contains("the log begins at") && refused.contains("no other replica"), "{refused}");
    }
    sim.nodes[0].toy.put_disk(whole);
    sim.restart(0).await;
    sim.write("later").await;
    assert_eq!(sim.converged().await.len(), 6 * WRITES + 1);
    sim.assert_no_faults();
}

#[tokio::test(start_paused = true)]
async fn entries_from_before_a_restart_count_against_the_log_budget() {
    let mut sim = Sim::start(77, Shape { nodes: 1, ..Shape::default() }).await;
    for _ in 0..40 {
        sim.write(&"x".repeat(100_000)).await;
    }
    sim.crash(0).await;
    sim.restart(0).await;
    sim.write("after the restart").await;
    for _ in 0..10 {
        sim.groups(0).trim_logs(LogBudget { bytes: 1_000_000, can_flush: true }).await;
        tokio::time::sleep(std::time::Duration::from_millis(100)).await;
    }
    let status = sim.group(0).status();
    assert!((3..10).contains(&(status.last_index - status.purged)), "{status:?}");
    sim.crash(0).await;
    sim.restart(0).await;
    sim.write("the end").await;
    assert_eq!(sim.converged().await.len(), 42);
    sim.assert_no_faults();
}
