//! Nodes whose disk went back in time: a virtual machine was restored, or a folder came from a backup.

use crate::common::sim::{Shape, Sim, pass};
use phoenixmldb_raft::testing::Weather;

/// The leader still believes that the node has the newer entries. Catching up needs the log in one case and a snapshot
/// in the other.
#[tokio::test(start_paused = true)]
async fn a_restored_disk_catches_up_and_votes_again() {
    for (seed, snapshot_threshold) in [(51, 10_000), (52, 100)] {
        let shape = Shape {
            snapshot_threshold,
            max_log_entries: snapshot_threshold,
            purge_margin_entries: 0,
            ..Shape::default()
        };
        let mut sim = Sim::start(seed, shape).await;
        let write = async |sim: &Sim, count: u64| {
            for number in 0..count {
                sim.write(&number.to_string()).await;
            }
        };
        write(&sim, 50).await;
        let leads = sim.leader().await;
        let back = (leads + 1) % 3;
        let image = sim.image(back);
        write(&sim, 400).await;
        sim.converged().await;
        sim.crash(back).await;
        sim.put_back(back, image);
        sim.restart(back).await;
        assert_eq!(sim.leader().await, leads, "or it would begin anew in any case");
        write(&sim, 50).await;
        assert_eq!(sim.converged().await.len(), 500);
        // With one node down, the group needs the vote of the restored one.
        sim.crash(leads).await;
        write(&sim, 50).await;
        assert_eq!(sim.converged().await.len(), 550);
        sim.assert_no_faults();
    }
}

/// One entry is only on the leader and on the node that is restored. Once the leader is down, nobody may be elected.
#[tokio::test(start_paused = true)]
async fn a_restored_disk_has_no_vote_until_it_has_caught_up() {
    let shape = Shape { snapshot_threshold: 200, max_log_entries: 200, purge_margin_entries: 0, ..Shape::default() };
    let mut sim = Sim::start(53, shape).await;
    let leads = sim.leader().await;
    let [back, behind] = [1, 2].map(|next| (leads + next) % 3);
    sim.write("early").await;
    let image = sim.image(back);
    for number in 0..1_000 {
        sim.write(&number.to_string()).await;
    }
    sim.converged().await;
    sim.net.isolate(&[sim.nodes[behind].id]);
    sim.group(leads).propose("confirmed by the one that goes back".into()).await.unwrap();
    sim.crash(back).await;
    sim.put_back(back, image);
    // The snapshot has a thousand chunks, and each takes 20 ms.
    sim.net.set_weather(Weather { delay_ms: (20, 20), ..Weather::default() });
    sim.restart(back).await;
    pass(2_000).await;
    assert!(sim.nodes[back].toy.0.lock().applied.len() < 10, "it has not caught up yet");

    sim.crash(leads).await;
    sim.net.heal();
    for _ in 0..200 {
        pass(100).await;
        assert!([behind, back].iter().all(|at| sim.group(*at).leadership().is_none()), "what was confirmed is lost");
    }
    // The same has to hold after another restart.
    sim.crash(back).await;
    sim.restart(back).await;
    for _ in 0..50 {
        pass(100).await;
        assert!([behind, back].iter().all(|at| sim.group(*at).leadership().is_none()), "it has forgotten again");
    }
    sim.restart(leads).await;
    sim.write("later").await;
    let applied = sim.converged().await;
    assert_eq!(applied[1_001..], ["confirmed by the one that goes back", "later"]);
    sim.assert_no_faults();
}
