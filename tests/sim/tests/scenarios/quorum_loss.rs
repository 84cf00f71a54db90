//! What a node serves without a majority of its shards, or without a control leader, and how soon it answers.

use crate::operated::{Cluster, nodes, operate};
use crate::queries::{query, request};
use crate::{LIMIT, put, text};
use phoenixmldb_coordinator::{BeginRequest, Isolation, ReadConsistency};
use phoenixmldb_protocol::transport::Served;
use phoenixmldb_query::QueryCoordinator;
use phoenixmldb_sim::ClusterConfig;
use phoenixmldb_sim::world::CONTAINER;
use phoenixmldb_types::xquery_module::{MODULES_CONTAINER, document_of};
use phoenixmldb_types::{Code, ContainerOptions};
use std::time::Duration;
use tokio::time::{sleep, timeout};

async fn within<T>(limit_ms: u64, work: impl Future<Output = T>) -> T {
    timeout(Duration::from_millis(limit_ms), work).await.unwrap()
}

async fn read(through: &QueryCoordinator, consistency: ReadConsistency) -> Served {
    let found = through.get_document(CONTAINER, "7.xml", consistency, None, true, LIMIT).await.unwrap();
    assert!(found.document.is_some());
    found.served
}

#[test]
fn the_last_of_three_nodes_answers_at_once_and_accepts_no_write() {
    operate(nodes(3), async |cluster| {
        let last = cluster.through("node3");
        last.create_container(MODULES_CONTAINER, &ContainerOptions::default(), false, None, LIMIT).await.unwrap();
        let module = "<module>module namespace m = 'urn:m'; declare function m:f() { 42 };</module>";
        let name = document_of("urn:m").unwrap();
        last.put_document(put(MODULES_CONTAINER, name.as_str(), module, true), LIMIT).await.unwrap();
        sleep(Duration::from_secs(3)).await;
        cluster.kill("node1").await;
        cluster.kill("node2").await;
        let by_default = last.get_document(CONTAINER, "7.xml", ReadConsistency::default(), None, true, LIMIT);
        assert_eq!(within(1_500, by_default).await.unwrap_err().code(), Code::NoQuorum);
        for limit_ms in [1_300, 500] {
            let refused = within(limit_ms, last.put_document(put(CONTAINER, "7.xml", "<never/>", true), LIMIT)).await;
            assert_eq!(refused.unwrap_err().code(), Code::NoQuorum);
            assert_eq!(within(limit_ms, text(&last, CONTAINER, "7.xml")).await.unwrap_err().code(), Code::NoQuorum);
            assert!(within(limit_ms, read(&last, ReadConsistency::Stale)).await.stale);
            sleep(Duration::from_secs(3)).await;
        }
        within(10, read(&last, ReadConsistency::Stale)).await;
        // A module that is out of reach is no error in the query, so clients may try another node, or a stale read.
        let import = |consistency| query(&last, request("import module namespace m = 'urn:m'; m:f()", consistency));
        assert_eq!(import(ReadConsistency::Strong).await.unwrap_err().code(), Code::NoQuorum);
        assert_eq!(import(ReadConsistency::Stale).await.unwrap().0, "42");
        cluster.start("node1").await;
        cluster.start("node2").await;
        cluster.settled().await;
    });
}

/// With five replicas, every shard outlives the quorum of the three controllers.
fn five_replicas() -> ClusterConfig {
    ClusterConfig { copies: 5, ..nodes(5) }
}

async fn lose_controllers(cluster: &Cluster) {
    cluster.kill("node1").await;
    cluster.kill("node2").await;
}

#[test]
fn documents_and_transactions_work_without_a_control_leader() {
    operate(five_replicas(), async |cluster| {
        lose_controllers(cluster).await;
        cluster.write().await;
        let here = cluster.through("node4");
        let request = BeginRequest { isolation: Isolation::Serializable, timeout: LIMIT, read_only: false };
        let txn = here.begin(request, LIMIT).await.unwrap().handle;
        for number in 0..8 {
            here.put_in(txn, put(CONTAINER, &format!("new/{number}.xml"), "<n/>", true), LIMIT).await.unwrap();
        }
        here.commit(txn, LIMIT).await.unwrap();
        // A node that restarts serves with the map from its disk.
        cluster.kill("node5").await;
        cluster.start("node5").await;
        cluster.check().await;
    });
}

#[test]
fn stale_reads_advance_without_log_entries() {
    operate(nodes(3), async |cluster| {
        sleep(Duration::from_secs(10)).await;
        let committed = async || Vec::from_iter(cluster.view().await.shards.iter().map(|shard| shard.commit_index));
        let before = committed().await;
        for name in ["node1", "node2", "node3"] {
            let first = read(&cluster.through(name), ReadConsistency::Stale).await.read_ts;
            sleep(Duration::from_secs(5)).await;
            assert!(read(&cluster.through(name), ReadConsistency::Stale).await.read_ts.ms_since(first) >= 3_000);
        }
        assert_eq!(committed().await, before);
    });
}
