//! Looks at the cluster all the time while a drill runs.
//!
//! The pure part is [`Observer`]: it counts changes of leaders and live replicas, and notices nodes that the drill has not
//! stopped.

use crate::limits::{LOOK_MS_MAX, POLL_MS};
use parking_lot::Mutex;
use phoenixmldb_client::Client;
use phoenixmldb_client::admin_v1::{ClusterSnapshot, ReplicaView, ShardView};
use phoenixmldb_client::states::{NodeStatus, ReplicaStatus};
use phoenixmldb_status::quorum::votes;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, timeout};

#[derive(Clone, Debug, Default)]
pub(crate) struct Observer {
    /// The nodes that the drill stops.
    victims: Vec<String>,
    /// Whether they stand still now.
    pub(crate) is_broken: bool,
    /// Nodes that were healthy at some time. A new one is down until its first heartbeat.
    known: BTreeSet<String>,
    leaders: BTreeMap<u32, String>,
    pub(crate) leader_changes: u64,
    /// Live replicas of the shard that had the fewest.
    pub(crate) fewest_copies: Option<usize>,
}

impl Observer {
    pub(crate) fn new(victims: &[String]) -> Self {
        Self { victims: victims.to_vec(), ..Self::default() }
    }

    /// Adds what a snapshot shows. Returns a node that is down, and that the drill has not stopped.
    pub(crate) fn see(&mut self, cluster: &ClusterSnapshot) -> Option<String> {
        for shard in cluster.shards.iter().filter(|shard| !shard.leader.is_empty()) {
            let before = self.leaders.insert(shard.id, shard.leader.clone());
            self.leader_changes += u64::from(before.is_some_and(|before| before != shard.leader));
        }
        // The controllers notice a loss only after a while. A replica that has just got its vote is unknown at first.
        let stands = |replica: &&ReplicaView| {
            replica.state() != ReplicaStatus::Down && !(self.is_broken && self.victims.contains(&replica.node))
        };
        let live = |shard: &ShardView| shard.replicas.iter().filter(votes).filter(stands).count();
        let fewest = cluster.shards.iter().map(live).min();
        self.fewest_copies = self.fewest_copies.into_iter().chain(fewest).min();
        let names =
            |state: NodeStatus| cluster.nodes.iter().filter(move |node| node.state() == state).map(|node| &node.name);
        self.known.extend(names(NodeStatus::Healthy).cloned());
        let mut lost =
            names(NodeStatus::Down).filter(|name| self.known.contains(*name) && !self.victims.contains(name));
        let also = if self.victims.is_empty() { "" } else { " also" };
        lost.next().map(|name| format!("{name} is{also} down"))
    }
}

/// The newest snapshot, and why the drill should end.
#[derive(Clone, Default)]
struct Latest {
    cluster: Arc<ClusterSnapshot>,
    taken: Option<Instant>,
    alarm: Option<String>,
}

pub(crate) struct Watcher {
    observer: Arc<Mutex<Observer>>,
    latest: watch::Receiver<Latest>,
    task: JoinHandle<()>,
}

impl Watcher {
    pub(crate) fn start(client: Client, cluster: ClusterSnapshot, victims: &[String]) -> Self {
        let observer = Arc::new(Mutex::new(Observer::new(victims)));
        let (sender, latest) = watch::channel(Latest { cluster: Arc::new(cluster), ..Latest::default() });
        let shared = observer.clone();
        let task = tokio::spawn(async move {
            loop {
                let begun = Instant::now();
                let seen = timeout(Duration::from_millis(LOOK_MS_MAX), client.get_confirmed_cluster()).await;
                if let Ok(Ok(cluster)) = seen {
                    let alarm = shared.lock().see(&cluster);
                    sender.send_modify(|latest| {
                        latest.alarm = latest.alarm.take().or(alarm);
                        (latest.cluster, latest.taken) = (Arc::new(cluster), Some(begun));
                    });
                }
                sleep(Duration::from_millis(POLL_MS)).await;
            }
        });
        Self { observer, latest, task }
    }

    pub(crate) fn cluster(&self) -> Arc<ClusterSnapshot> {
        self.latest.borrow().cluster.clone()
    }

    /// Tells whether the nodes of the drill stand still.
    pub(crate) fn set_broken(&self, is_broken: bool) {
        self.observer.lock().is_broken = is_broken;
    }

    pub(crate) fn observed(&self) -> Observer {
        self.observer.lock().clone()
    }

    /// Returns as soon as a snapshot that was asked for from now on is `good`.
    pub(crate) async fn until(&self, mut good: impl FnMut(&ClusterSnapshot) -> bool) {
        let now = Instant::now();
        let is_good = |latest: &Latest| latest.taken.is_some_and(|taken| taken >= now) && good(&latest.cluster);
        // The sender lives as long as this value.
        drop(self.latest.clone().wait_for(is_good).await);
    }

    /// Returns when a node is down that the drill has not stopped.
    pub(crate) async fn alarm(&self) -> String {
        let mut latest = self.latest.clone();
        let alarm = latest.wait_for(|latest| latest.alarm.is_some()).await;
        alarm.ok().and_then(|latest| latest.alarm.clone()).unwrap_or_default()
    }
}

impl Drop for Watcher {
    fn drop(&mut self) {
        self.task.abort();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::cluster;
    use phoenixmldb_client::admin_v1::NodeView;

    #[test]
    fn replicas_on_stopped_nodes_are_dead_before_the_cluster_notices() {
        let mut observer = Observer::new(&["node2".to_owned()]);
        assert_eq!(observer.see(&cluster()), None);
        assert_eq!((observer.fewest_copies, observer.leader_changes), (Some(3), 0));
        observer.is_broken = true;
        let mut seen = cluster();
        seen.shards[1].leader = "node1".into();
        seen.shards[2].leader.clear();
        assert_eq!(observer.see(&seen), None);
        seen.shards[2].leader = "node3".into();
        seen.nodes[1].state = "down".into();
        assert_eq!(observer.see(&seen), None, "that is the drill");
        assert_eq!((observer.fewest_copies, observer.leader_changes), (Some(2), 2));
        seen.nodes.push(NodeView { name: "node4".into(), state: "down".into(), ..NodeView::default() });
        assert_eq!(observer.see(&seen), None, "it has not begun yet");
        seen.nodes[2].state = "down".into();
        assert_eq!(observer.see(&seen).unwrap(), "node3 is also down");
    }
}
