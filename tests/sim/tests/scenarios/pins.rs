//! A pinned snapshot stays readable under updates, until its pin lapses or a disk is full.

use crate::LIMIT;
use crate::operated::{Cluster, DOCUMENTS, nodes, operate};
use crate::queries::{query, request};
use phoenixmldb_coordinator::ReadConsistency;
use phoenixmldb_coordinator::limits::PIN_LEASE_MS;
use phoenixmldb_proto::admin::SplitShardRequest;
use phoenixmldb_query::QueryRequest;
use phoenixmldb_sim::ClusterConfig;
use phoenixmldb_types::{Code, Timestamp};
use std::time::Duration;
use tokio::time::{Instant, sleep};

const HISTORY_MS: u64 = 4_000;

fn config() -> ClusterConfig {
    ClusterConfig { shards: 4, history_ms: HISTORY_MS, ..nodes(4) }
}

/// Whether the first versions of all documents can still be read.
async fn is_readable(cluster: &Cluster, at: Timestamp) -> bool {
    let first_versions =
        QueryRequest { at: Some(at.0), ..request("count(collection('sim')/o[. = 1])", ReadConsistency::Strong) };
    match query(&cluster.through("node1"), first_versions).await {
        Ok((count, _)) => assert_eq!(count, DOCUMENTS.to_string()),
        Err(error) if error.code() == Code::TimestampTooOld => return false,
        Err(error) => panic!("{error}"),
    }
    true
}

async fn update_for_several_retentions(cluster: &Cluster) {
    let end = Instant::now() + Duration::from_millis(3 * HISTORY_MS);
    while Instant::now() < end {
        cluster.write().await;
        sleep(Duration::from_millis(HISTORY_MS / 2)).await;
    }
}

#[test]
fn a_pin_outlasts_a_restart_and_a_split_but_not_its_holder() {
    operate(config(), async |cluster| {
        cluster.stop_monitor();
        let here = cluster.through("node1");
        let at = here.now(LIMIT).await.unwrap();
        let renew = async {
            loop {
                here.pin_snapshot(at, LIMIT).await.unwrap();
                // As much shorter than a backup's interval as the retention is.
                sleep(Duration::from_millis(HISTORY_MS / 40)).await;
            }
        };
        let work = async {
            cluster.kill("node2").await;
            update_for_several_retentions(cluster).await;
            cluster.start("node2").await;
            cluster.settled().await;
            let split = SplitShardRequest { shard: Some(0), ..Default::default() };
            cluster.world.operator.split_shard(&split).await.unwrap();
            cluster.until("the shard is split", |seen| seen.shards.len() == 5).await;
            update_for_several_retentions(cluster).await;
        };
        tokio::select! { biased; () = renew => {}, () = work => {} }
        assert!(is_readable(cluster, at).await);
        sleep(Duration::from_millis(PIN_LEASE_MS)).await;
        update_for_several_retentions(cluster).await;
        assert!(!is_readable(cluster, at).await);
    });
}

#[test]
fn a_pin_yields_to_a_full_disk() {
    operate(config(), async |cluster| {
        let here = cluster.through("node1");
        let at = here.now(LIMIT).await.unwrap();
        here.pin_snapshot(at, LIMIT).await.unwrap();
        update_for_several_retentions(cluster).await;
        assert!(is_readable(cluster, at).await);
        cluster.world.running(1).unwrap().groups.set_disk_full(true, false);
        update_for_several_retentions(cluster).await;
        assert!(!is_readable(cluster, at).await);
    });
}

#[test]
fn a_pin_whose_versions_are_gone_keeps_nothing() {
    operate(config(), async |cluster| {
        let here = cluster.through("node1");
        let first = here.now(LIMIT).await.unwrap();
        update_for_several_retentions(cluster).await;
        here.pin_snapshot(first, LIMIT).await.unwrap();
        let later = here.now(LIMIT).await.unwrap();
        update_for_several_retentions(cluster).await;
        let count = QueryRequest { at: Some(later.0), ..request("count(collection('sim'))", ReadConsistency::Strong) };
        assert_eq!(query(&here, count).await.unwrap_err().code(), Code::TimestampTooOld);
    });
}
