//! A cluster with its control plane, and the steps of its operator and its clients. Nodes are called by name.

use crate::{LIMIT, eventually, put, text};
use phoenixmldb_proto::admin::{ClusterSnapshot, NodeView};
use phoenixmldb_proto::states::NodeStatus;
use phoenixmldb_query::QueryCoordinator;
use phoenixmldb_sim::history::History;
use phoenixmldb_sim::invariants::replicas;
use phoenixmldb_sim::monitor::monitor;
use phoenixmldb_sim::world::{CONTAINER, World};
use phoenixmldb_sim::{ClusterConfig, in_simulated_time};
use phoenixmldb_status::{balanced, healthy, quorum, render};
use std::cell::Cell;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::time::{Instant, sleep};

pub(crate) const SHARDS: u32 = 8;

/// Enough for every shard to hold some.
pub(crate) const DOCUMENTS: u32 = 40;

/// Longest wait for a condition.
const PATIENCE: Duration = Duration::from_secs(60);

pub(crate) fn nodes(nodes: u64) -> ClusterConfig {
    ClusterConfig { nodes, shards: SHARDS, controllers: true, spare_nodes: 2, ..ClusterConfig::default() }
}

pub(crate) struct Cluster {
    pub(crate) world: Arc<World>,
    /// What the documents were last written with.
    round: Cell<u32>,
    is_unmonitored: Arc<AtomicBool>,
}

/// Runs a test under the monitor, on a cluster that has its documents.
pub(crate) fn operate(config: ClusterConfig, test: impl AsyncFnOnce(&Cluster)) {
    operate_with_seed(1, config, test);
}

pub(crate) fn operate_with_seed(seed: u64, config: ClusterConfig, test: impl AsyncFnOnce(&Cluster)) {
    in_simulated_time(seed, async {
        let history = Arc::new(History::new(false));
        let world = World::start(seed, config, history.clone()).await;
        let cluster = Cluster { world: world.clone(), round: Cell::new(0), is_unmonitored: Arc::default() };
        tokio::spawn(monitor(world.clone(), cluster.is_unmonitored.clone()));
        cluster.until("the first leaders are in place", |seen| healthy(seen) && balanced(seen)).await;
        cluster.write().await;
        test(&cluster).await;
        assert_eq!([history.summary().2, world.faults.lock().clone()].concat(), [""; 0]);
    });
}

pub(crate) fn node<'a>(seen: &'a ClusterSnapshot, name: &str) -> &'a NodeView {
    seen.nodes.iter().find(|node| node.name == name).unwrap()
}

pub(crate) fn is_member(seen: &ClusterSnapshot, name: &str) -> bool {
    seen.nodes.iter().any(|node| node.name == name)
}

pub(crate) fn voters(seen: &ClusterSnapshot) -> Vec<&str> {
    quorum::controllers(seen).map(|node| node.name.as_str()).collect()
}

/// What the writers saw while something was done to the cluster.
#[derive(Default, Debug)]
pub(crate) struct Writes {
    pub(crate) failures: Vec<String>,
    pub(crate) longest: Duration,
    /// The fewest voters that a shard had.
    pub(crate) fewest_voters: usize,
}

impl Cluster {
    fn at(&self, name: &str) -> usize {
        self.world.place_of(name).unwrap()
    }

    pub(crate) fn id(&self, name: &str) -> u64 {
        self.world.nodes[self.at(name)].id
    }

    pub(crate) async fn kill(&self, name: &str) {
        self.world.crash(self.at(name)).await;
    }

    pub(crate) async fn stop(&self, name: &str) {
        self.world.stop(self.at(name)).await;
    }

    pub(crate) async fn start(&self, name: &str) {
        self.world.boot(self.at(name)).await;
    }

    pub(crate) async fn empty_disk(&self, name: &str) {
        self.world.empty_disk(self.at(name)).await;
    }

    /// For a test that gives up acknowledged writes on purpose.
    pub(crate) fn stop_monitor(&self) {
        self.is_unmonitored.store(true, Ordering::Relaxed);
    }

    pub(crate) fn through(&self, name: &str) -> QueryCoordinator {
        self.world.running(self.at(name)).unwrap().coordinator.clone()
    }

    fn coordinator(&self) -> QueryCoordinator {
        let map = self.world.map();
        let mut members = map.nodes.iter().rev().filter_map(|node| self.world.running(node.raft_id.0 as usize - 1));
        members.find(|running| running.map.borrow().is_some()).unwrap().coordinator.clone()
    }

    pub(crate) async fn view(&self) -> ClusterSnapshot {
        self.world.operator.snapshot(PATIENCE).await.unwrap()
    }

    pub(crate) async fn until(&self, what: &str, holds: impl Fn(&ClusterSnapshot) -> bool) -> ClusterSnapshot {
        let deadline = Instant::now() + PATIENCE;
        loop {
            let seen = self.view().await;
            if holds(&seen) {
                return seen;
            }
            assert!(Instant::now() < deadline, "not in time: {what}\n{}{:?}", render(&seen), seen.operations);
            sleep(Duration::from_millis(100)).await;
        }
    }

    pub(crate) async fn until_down(&self, name: &str) -> ClusterSnapshot {
        self.until("the node is down", |seen| node(seen, name).state() == NodeStatus::Down).await
    }

    /// Waits until all nodes are healthy and nothing moves, and checks the documents.
    pub(crate) async fn settled(&self) -> ClusterSnapshot {
        let is_settled = |seen: &ClusterSnapshot| healthy(seen) && balanced(seen) && seen.operations.is_empty();
        let seen = self.until("the cluster has settled", is_settled).await;
        self.check().await;
        eventually(|| async { replicas::check(&self.world).await.ok() }).await;
        seen
    }

    /// All events, each with its subject in front.
    pub(crate) async fn events(&self) -> String {
        let events = self.world.operator.events(0, 0).await.unwrap().events;
        events.iter().map(|event| format!("{} {}\n", event.subject, event.text)).collect()
    }

    async fn write_round(&self, coordinator: &QueryCoordinator, seen: &mut Writes) {
        let content = format!("<o>{}</o>", self.round.get() + 1);
        for name in (0..DOCUMENTS).map(|number| format!("{number}.xml")) {
            let begun = Instant::now();
            while let Err(error) = coordinator.put_document(put(CONTAINER, &name, &content, true), LIMIT).await {
                assert!(begun.elapsed() < PATIENCE, "{name}: {error}");
                seen.failures.push(error.to_string());
                sleep(Duration::from_millis(10)).await;
            }
            seen.longest = seen.longest.max(begun.elapsed());
            sleep(Duration::from_millis(10)).await;
        }
        self.round.set(self.round.get() + 1);
    }

    pub(crate) async fn write(&self) {
        self.write_round(&self.coordinator(), &mut Writes::default()).await;
    }

    /// The documents that do not have their last content.
    pub(crate) async fn lost(&self) -> Vec<String> {
        let coordinator = self.coordinator();
        let mut lost = Vec::new();
        for name in (0..DOCUMENTS).map(|number| format!("{number}.xml")) {
            let found = eventually(|| async { text(&coordinator, CONTAINER, &name).await.ok() }).await;
            lost.extend((found != Some(format!("<o>{}</o>", self.round.get()))).then_some(name));
        }
        lost
    }

    pub(crate) async fn check(&self) {
        assert_eq!(self.lost().await, [""; 0]);
    }

    /// Writes through a node for as long as `work` takes.
    pub(crate) async fn writing(&self, through: &str, work: impl Future<Output = ()>) -> Writes {
        let is_done = Cell::new(false);
        let mut seen = Writes::default();
        let write = async {
            while !is_done.get() {
                self.write_round(&self.through(through), &mut seen).await;
            }
        };
        let count_voters = async {
            let mut fewest = usize::MAX;
            while !is_done.get() {
                let leaders = self.world.map();
                let leaders = leaders.shards.groups().filter_map(|(group, _)| self.world.leader_of(group));
                fewest = leaders.map(|leader| leader.status().voters.len()).fold(fewest, usize::min);
                sleep(Duration::from_millis(20)).await;
            }
            fewest
        };
        let work = async {
            work.await;
            is_done.set(true);
        };
        let ((), fewest_voters, ()) = tokio::join!(write, count_voters, work);
        Writes { fewest_voters, ..seen }
    }
}
