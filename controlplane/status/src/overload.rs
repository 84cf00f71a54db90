//! Nodes that have more work than they can take. They protect themselves, so this never changes the health of the cluster.

use crate::facts::load;
use crate::format::{bytes, latency};
use crate::limits::LONG_QUEUE_WAIT_MS;
use phoenixmldb_proto::admin::{ClusterSnapshot, NodeLoad};

pub const MEMORY: &str = "memory";
pub const QUEUE: &str = "queue";

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Notice {
    pub kind: &'static str,
    pub what: String,
    pub next: &'static str,
}

#[must_use]
pub fn has_long_queue(load: &NodeLoad) -> bool {
    load.queue_wait_ms >= LONG_QUEUE_WAIT_MS
}

#[must_use]
pub fn notices(cluster: &ClusterSnapshot) -> Vec<Notice> {
    let mut notices = Vec::new();
    for (name, load) in cluster.nodes.iter().filter_map(|node| Some((&node.name, load(node)?))) {
        if load.memory_pressure {
            let what = format!(
                "{name} is under memory pressure: {} of {} in use, {} by requests",
                bytes(load.memory_bytes),
                bytes(load.memory_limit_bytes),
                bytes(load.request_memory_bytes)
            );
            notices.push(Notice { kind: MEMORY, what, next: "phoenixmldb-cluster queries --top --sort memory" });
        }
        if has_long_queue(load) {
            let what = format!(
                "{name} has a long query queue: {} running, {} waiting for up to {}",
                load.queries_running,
                load.queries_waiting,
                latency(load.queue_wait_ms as f64)
            );
            notices.push(Notice { kind: QUEUE, what, next: "phoenixmldb-cluster queries --top" });
        }
    }
    notices
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Known, findings, fixture, health, render};
    use std::collections::BTreeMap;

    #[test]
    fn overload_is_named_but_changes_no_verdict() {
        let calm = fixture::healthy();
        let busy = fixture::overloaded();
        let added = "\
Attention: node1 has a long query queue: 8 running, 212 waiting for up to 1.4s. Next: phoenixmldb-cluster queries --top
Attention: node2 is under memory pressure: 480M of 512M in use, 301M by requests. Next: phoenixmldb-cluster queries --top --sort memory
";
        assert_eq!(render(&busy), render(&calm) + added);
        assert_eq!(health(&busy), health(&calm));
        let found = |cluster| findings(&Known { cluster, nodes: &BTreeMap::new(), backup_ms_max: u64::MAX });
        assert_eq!(found(&busy), found(&calm));
    }

    #[test]
    fn a_survived_incident_is_a_notice_and_not_a_finding() {
        let calm = fixture::healthy();
        let mut shaken = calm.clone();
        shaken.problems.push(phoenixmldb_proto::admin::Problem {
            kind: "process".into(),
            level: "notice".into(),
            subject: "node1".into(),
            text: "log lines were dropped".into(),
            next: "check the log collector".into(),
        });
        let found = |cluster| findings(&Known { cluster, nodes: &BTreeMap::new(), backup_ms_max: u64::MAX });
        assert_eq!(found(&shaken), found(&calm));
        assert_eq!(crate::attention::attention(&shaken).iter().filter(|one| one.is_notice()).count(), 1);
    }

    #[test]
    fn a_short_queue_and_the_last_load_of_a_dead_node_are_not_reported() {
        let mut cluster = fixture::overloaded();
        cluster.nodes[0].load.as_mut().unwrap().queue_wait_ms = LONG_QUEUE_WAIT_MS - 1;
        cluster.nodes[1].state = "down".into();
        assert_eq!(notices(&cluster), []);
    }
}
