//! Turns the shortages and accidents that other parts of the process have counted into incidents, which `status` shows.

use crate::descriptors::Descriptors;
use crate::log_queue;
use phoenixmldb_raft::Groups;
use phoenixmldb_types::ClusterMap;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

pub(crate) struct Shortages {
    descriptors: Descriptors,
    peer_connections_max: Arc<AtomicUsize>,
    /// The counters at the last check, by topic.
    counted: BTreeMap<&'static str, u64>,
}

impl Shortages {
    pub(crate) fn new(descriptors: Descriptors, peer_connections_max: Arc<AtomicUsize>) -> Self {
        Self { descriptors, peer_connections_max, counted: BTreeMap::new() }
    }

    /// Also adapts the peer port to the size of the cluster.
    pub(crate) fn check(&mut self, groups: &Groups, map: Option<&ClusterMap>, failed_thread_starts: u64) {
        let mut report = |topic: &'static str, total: u64, what: &str, next: &str| {
            if total > self.counted.insert(topic, total).unwrap_or(0) {
                groups.incidents().record(topic, what, next);
            }
        };
        report(
            "threads",
            failed_thread_starts,
            "threads could not be started, so some work was delayed",
            "raise the limit on tasks: TasksMax, pids.max or ulimit -u",
        );
        report(
            "log",
            log_queue::dropped_total(),
            "log lines were dropped, because their destination did not accept them",
            "check the log collector and logging.file",
        );
        report(
            "write-ahead log",
            groups.log_metrics().rewrites_total,
            "write-ahead log was deleted or emptied while in use, and has been written again",
            "exclude raftdb/*.log in the data directory from cleanup jobs and log rotation",
        );

        let nodes = map.map_or(0, |map| map.nodes.len());
        let peers = nodes.saturating_sub(1);
        self.peer_connections_max.store(self.descriptors.for_peers(peers), Ordering::Relaxed);
        if let Some(needed) = self.descriptors.needed_for(peers) {
            let what = format!("file descriptor limit of {} is too low for {nodes} nodes", self.descriptors.all());
            let next = format!("raise it to at least {needed} and restart the node: ulimit -Hn");
            groups.incidents().record("descriptors", &what, &next);
        }
    }
}
