//! Networks that lose, delay and cut off messages: who leads, who may answer, and who catches up.

use crate::common::sim::{Shape, Sim, is_without_quorum, pass, peer};
use bytes::Bytes;
use phoenixmldb_raft::testing::Weather;
use phoenixmldb_raft::{GroupError, Role};
use std::time::Duration;

fn followers(leader: usize) -> [usize; 2] {
    [(leader + 1) % 3, (leader + 2) % 3]
}

#[tokio::test(start_paused = true)]
async fn a_follower_that_hears_nothing_does_not_depose_a_healthy_leader() {
    let sim = Sim::start(1, Shape::default()).await;
    let at = sim.leader().await;
    let group = sim.group(at);
    let term = group.status().term;
    let deaf = followers(at)[0];
    // This follower gets no heartbeats and no answers, but its pre-votes arrive again and again.
    for from in 0..3 {
        if from != deaf {
            sim.net.cut(sim.nodes[from].id, sim.nodes[deaf].id);
        }
    }
    for second in 0..20 {
        group.propose(Bytes::from(format!("second {second}"))).await.unwrap();
        pass(1000).await;
        assert_eq!((group.status().role, group.status().term), (Role::Leader, term));
    }
    sim.net.heal();
    assert_eq!(sim.converged().await.len(), 20);
    assert_eq!((group.status().role, group.status().term), (Role::Leader, term), "nor when it hears again");
    sim.assert_no_faults();
}

#[tokio::test(start_paused = true)]
async fn a_leader_without_answers_pauses_and_is_replaced() {
    let sim = Sim::start(2, Shape::default()).await;
    let old = sim.leader().await;
    // Its heartbeats would still arrive, and keep the followers from electing another leader.
    for follower in followers(old) {
        sim.net.cut(sim.nodes[follower].id, sim.nodes[old].id);
    }
    let group = sim.group(old);
    let new = sim.leader_within(Duration::from_secs(20)).await.expect("a new leader");
    assert_ne!(new, old);
    sim.group(new).propose(Bytes::from("later")).await.unwrap();
    assert!(is_without_quorum(&group.read_barrier().await));
    sim.net.heal();
    assert_eq!(sim.converged().await, [Bytes::from("later")]);
    sim.assert_no_faults();
}

#[tokio::test(start_paused = true)]
async fn elections_begin_150_to_300_ms_after_the_last_heartbeat() {
    let sim = Sim::start(7, Shape::default()).await;
    let mut silences = Vec::new();
    for _ in 0..100 {
        let old = sim.leader().await;
        pass(500).await;
        let stood = || followers(old).map(|at| sim.group(at).metrics().elections_total).iter().sum::<u64>();
        let before = stood();
        sim.net.isolate(&[sim.nodes[old].id]);
        let new = loop {
            match sim.leader_within(Duration::from_secs(20)).await {
                Some(at) if at != old => break at,
                _ => {}
            }
        };
        // If two candidates split the votes, the winner needed a second attempt, which starts later.
        if stood() == before + 1 {
            silences.push(sim.group(new).election().expect("it has won one").silent_ms);
        }
        sim.net.heal();
    }
    assert!(silences.len() >= 80, "{} elections were won at once", silences.len());
    assert!(silences.iter().all(|silence| (150..=300).contains(silence)), "{silences:?}");
    let (least, most) = (silences.iter().min().unwrap(), silences.iter().max().unwrap());
    assert!(most - least > 50, "they differ: {silences:?}");
}

#[tokio::test(start_paused = true)]
async fn a_deposed_leader_serves_no_strong_read() {
    let sim = Sim::start(3, Shape::default()).await;
    let old = sim.leader().await;
    let deposed = sim.group(old);
    deposed.propose(Bytes::from("before")).await.unwrap();
    sim.net.isolate(&[sim.nodes[old].id]);
    // From the cut on, reads on the old leader get an error and never an old state.
    let reads = async {
        for _ in 0..100 {
            let read = deposed.read_barrier().await;
            assert!(is_without_quorum(&read), "{read:?}");
            pass(50).await;
        }
    };
    let writes = async {
        let new = loop {
            match sim.leader_within(Duration::from_secs(20)).await {
                Some(at) if at != old => break at,
                _ => {}
            }
        };
        sim.group(new).propose(Bytes::from("after")).await.unwrap();
    };
    tokio::join!(reads, writes);
    assert_eq!(sim.nodes[old].toy.0.lock().applied, ["before"]);
    sim.net.heal();
    assert_eq!(sim.converged().await, ["before", "after"]);
    sim.assert_no_faults();
}

#[tokio::test(start_paused = true)]
async fn a_minority_acknowledges_no_proposal() {
    let sim = Sim::start(4, Shape::default()).await;
    let old = sim.leader().await;
    let minority = sim.group(old);
    sim.net.isolate(&[sim.nodes[old].id]);
    // The leader appends this before it can know that it has no quorum, so the outcome is open.
    let hung = tokio::spawn({
        let group = minority.clone();
        async move { group.propose(Bytes::from("hung")).await }
    });
    pass(2_000).await;
    for _ in 0..20 {
        let refused = minority.propose(Bytes::from("refused")).await;
        assert!(is_without_quorum(&refused), "{refused:?}");
        pass(100).await;
    }
    let new = sim.leader().await;
    assert_ne!(new, old);
    sim.group(new).propose(Bytes::from("kept")).await.unwrap();
    sim.net.heal();
    assert!(matches!(hung.await.unwrap(), Err(GroupError::Ambiguous)));
    assert_eq!(sim.converged().await, ["kept"]);
    sim.assert_no_faults();
}

#[tokio::test(start_paused = true)]
async fn a_proposal_without_a_quorum_ends_after_its_time_limit() {
    let sim = Sim::start(5, Shape::default()).await;
    let at = sim.leader().await;
    for node in &sim.nodes {
        sim.net.isolate(&[node.id]);
    }
    let begun = tokio::time::Instant::now();
    let answer = sim.group(at).propose(Bytes::from("lost")).await;
    assert!(matches!(answer, Err(GroupError::Ambiguous | GroupError::NoQuorum)), "{answer:?}");
    assert!(begun.elapsed() < Duration::from_secs(61));
    assert_eq!(sim.group(at).metrics().proposals_in_flight, 0);
}

#[tokio::test(start_paused = true)]
async fn a_follower_that_never_answers_does_not_hold_the_leader_up() {
    let sim = Sim::start(6, Shape::default()).await;
    let at = sim.leader().await;
    let hung = followers(at)[0];
    // openraft#1810: requests reach this follower, but its answers are lost.
    sim.net.cut(sim.nodes[hung].id, sim.nodes[at].id);
    let begun = tokio::time::Instant::now();
    for number in 0..200 {
        sim.group(at).propose(Bytes::from(number.to_string())).await.unwrap();
    }
    assert!(begun.elapsed() < Duration::from_secs(2), "200 writes took {:?}", begun.elapsed());
    sim.net.heal();
    assert_eq!(sim.converged().await.len(), 200);
    sim.assert_no_faults();
}

#[tokio::test(start_paused = true)]
async fn a_restarted_leader_answers_with_everything_acknowledged() {
    // openraft#1511: a restarted leader could serve a state that is still being restored.
    let mut sim = Sim::start(7, Shape { snapshot_threshold: 50, max_log_entries: 100, ..Shape::default() }).await;
    for round in 1..=5 {
        for number in 0..30 {
            sim.write(&format!("{round}/{number}")).await;
        }
        let at = sim.leader().await;
        sim.crash(at).await;
        sim.restart(at).await;
        let group = sim.group(at);
        for _ in 0..20 {
            if group.read_barrier().await.is_ok() {
                assert_eq!(sim.nodes[at].toy.0.lock().applied.len(), round * 30);
            }
            pass(20).await;
        }
        let next = sim.leader().await;
        assert_eq!(sim.nodes[next].toy.0.lock().applied.len(), round * 30);
    }
    sim.assert_no_faults();
}

#[tokio::test(start_paused = true)]
async fn a_slow_snapshot_arrives_while_the_leader_writes_and_purges() {
    // openraft#1706: a leader that purges up to its newest snapshot would have to start again for ever.
    let shape = Shape { snapshot_threshold: 200, max_log_entries: 210, ..Shape::default() };
    let mut sim = Sim::start(8, shape).await;
    let at = sim.leader().await;
    let late = followers(at)[0];
    sim.crash(late).await;
    let write = async |from: u64, to: u64| {
        for number in from..to {
            sim.write(&number.to_string()).await;
        }
    };
    write(0, 2_000).await;
    // The leader keeps the log for an unanswered append to the crashed node. It gives up after a while.
    pass(2_000).await;
    let leader = sim.leader().await;
    assert!(sim.group(leader).status().purged > 500, "{:?}", sim.group(leader).status());
    sim.restart(late).await;
    // The snapshot has two thousand chunks, and each takes 2 ms. The leader writes and purges meanwhile.
    sim.net.set_weather(Weather { delay_ms: (2, 2), ..Weather::default() });
    for number in 2_000..4_000 {
        sim.write(&number.to_string()).await;
    }
    assert_eq!(sim.converged().await.len(), 4_000);
    let sent: u64 = (0..3).map(|at| sim.group(at).metrics().snapshots_sent_total).sum();
    assert!(sent <= 2, "one or two snapshots are enough, not {sent}");
    assert!(sim.group(late).metrics().snapshots_installed_total >= 1);
    sim.assert_no_faults();
}

#[tokio::test(start_paused = true)]
async fn an_interrupted_snapshot_is_dropped_and_sent_again() {
    let shape = Shape { snapshot_threshold: 200, max_log_entries: 210, ..Shape::default() };
    let mut sim = Sim::start(9, shape).await;
    let at = sim.leader().await;
    let late = followers(at)[0];
    sim.crash(late).await;
    for number in 0..2_000 {
        sim.write(&number.to_string()).await;
    }
    // The leader keeps the log for an unanswered append to the crashed node. It gives up after a while.
    pass(2_000).await;
    let leader = sim.leader().await;
    assert!(sim.group(leader).status().purged > 500, "{:?}", sim.group(leader).status());
    sim.net.set_weather(Weather { delay_ms: (5, 5), ..Weather::default() });
    sim.restart(late).await;
    pass(3_000).await;
    assert_eq!(sim.nodes[late].toy.0.lock().applied.len(), 0, "the snapshot is on its way");
    sim.net.isolate(&[sim.nodes[late].id]);
    pass(20_000).await;
    assert_eq!(sim.nodes[late].toy.0.lock().applied.len(), 0, "half a snapshot is none");
    sim.net.heal();
    assert_eq!(sim.converged().await.len(), 2_000);
    sim.assert_no_faults();
}

#[tokio::test(start_paused = true)]
async fn a_log_of_few_large_entries_is_purged_too() {
    let sim = Sim::start(10, Shape { log_bytes_max: 100_000, ..Shape::default() }).await;
    for _ in 0..1_000 {
        sim.write(&"x".repeat(1_000)).await;
    }
    assert_eq!(sim.converged().await.len(), 1_000);
    for at in 0..3 {
        let status = sim.group(at).status();
        assert!(status.last_index - status.purged < 400, "{status:?}");
    }
    sim.assert_no_faults();
}

#[tokio::test(start_paused = true)]
async fn a_log_keeps_its_bound_between_snapshots() {
    let sim = Sim::start(10, Shape { log_bytes_max: 1_000_000, ..Shape::default() }).await;
    for _ in 0..300 {
        let leader = sim.write(&"x".repeat(10_000)).await;
        pass(100).await;
        let status = sim.group(leader).status();
        // The bound is 100 entries, and the size of a log is known to within 7 of them.
        assert!(status.last_index - status.purged <= 115, "{status:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_removed_leader_that_comes_back_does_not_lead() {
    let mut sim = Sim::start(9, Shape::default()).await;
    let led = sim.leader().await;
    sim.net.isolate(&[sim.nodes[led].id]);
    sim.replace_replica(led).await;
    assert_eq!(sim.group(led).leadership(), None);
    sim.net.heal();
    sim.write("later").await;
    assert_eq!(sim.converged().await, ["later"]);
    sim.assert_no_faults();
}

/// A member that has not heard of the change may ask the removed replica for its vote, and may lack what that replica had
/// confirmed.
#[tokio::test(start_paused = true)]
async fn a_returned_replica_votes_for_nobody_who_lacks_its_old_log() {
    let mut sim = Sim::start(8, Shape { nodes: 4, ..Shape::default() }).await;
    let leads = sim.leader().await;
    let [behind, goes, comes] = [1, 2, 3].map(|next| (leads + next) % 4);
    let members = |places: [usize; 3]| places.map(|at| peer(at as u64 + 1));
    assert!(sim.group(leads).change_members(&members([leads, behind, goes])).await.unwrap());
    sim.net.isolate(&[sim.nodes[behind].id]);
    sim.group(leads).propose(Bytes::from("confirmed by the one that goes")).await.unwrap();
    while !matches!(sim.group(leads).change_members(&members([leads, behind, comes])).await, Ok(true)) {
        pass(100).await;
    }
    let term = sim.group(goes).status().term;
    sim.replace_replica(goes).await;
    assert!(sim.group(goes).status().term >= term, "it keeps its vote");

    sim.net.heal();
    sim.net.isolate(&[sim.nodes[leads].id, sim.nodes[comes].id]);
    for _ in 0..200 {
        pass(100).await;
        assert!([behind, goes].iter().all(|at| sim.group(*at).leadership().is_none()), "two lead the group");
    }
    sim.net.heal();
    loop {
        let at = sim.leader().await;
        if let Ok(true) = sim.group(at).change_members(&members([leads, goes, comes])).await {
            break;
        }
        pass(100).await;
    }
    // With the leader down, the group needs the vote of the returned replica.
    sim.crash(leads).await;
    sim.write("later").await;
    // Followers hear the commit index a little later.
    pass(200).await;
    assert_eq!(sim.nodes[goes].toy.0.lock().applied, ["confirmed by the one that goes", "later"]);
    sim.assert_no_faults();
}

#[tokio::test(start_paused = true)]
async fn a_follower_learns_a_missed_commit_index_without_another_write() {
    let sim = Sim::start(3, Shape::default()).await;
    let at = sim.leader().await;
    let (group, follower) = (sim.group(at), followers(at)[0]);
    for cut_ms in [100, 800, 1_500, 3_000, 10_000] {
        group.propose(Bytes::from(format!("before a cut of {cut_ms} ms"))).await.unwrap();
        // The follower has the entry by then, but the notice of its commit is still held back.
        pass(20).await;
        sim.net.cut(sim.nodes[at].id, sim.nodes[follower].id);
        pass(cut_ms).await;
        sim.net.heal();
        let applied = sim.group(follower).wait_applied(group.status().last_index, Duration::from_secs(5)).await;
        assert!(applied.is_ok(), "after a cut of {cut_ms} ms");
    }
    sim.assert_no_faults();
}
