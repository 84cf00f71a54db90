//! Damage that no reader meets. Every node has a replica of every shard.

use super::steps::{LIMIT, coordinator, eventually, put, text};
use crate::invariants::replicas;
use crate::world::{CONTAINER, ClusterConfig, World};
use phoenixmldb_node::ScrubReport;
use phoenixmldb_store::{Batch, Cf, keyspace};
use phoenixmldb_types::{ContainerId, ShardId};
use std::sync::Arc;
use std::sync::atomic::Ordering;

pub(super) fn cluster() -> ClusterConfig {
    ClusterConfig { shards: 1, settings: |settings| settings.scrub_interval_ms = 3_000, ..ClusterConfig::default() }
}

async fn until_reported(world: &World, at: usize, holds: impl Fn(&ScrubReport) -> bool) -> ScrubReport {
    let report = || world.running(at).unwrap().node.metrics().scrub_report();
    eventually(|| std::future::ready(Some(report()).filter(&holds))).await
}

async fn store(world: &World) {
    let here = coordinator(world, 1);
    eventually(|| async { here.put_document(put(CONTAINER, "a.xml", "<a/>", true), LIMIT).await.ok() }).await;
}

/// It runs without the monitor, which allows no difference between replicas.
pub(super) async fn a_replica_that_differs_is_rebuilt(world: Arc<World>) {
    store(&world).await;
    let mut stray = Batch::default();
    stray.put(Cf::Block, keyspace::container(ShardId(0), ContainerId(1)), vec![1]);
    world.running(2).unwrap().replicas.kv().write(stray).unwrap();
    let report = until_reported(&world, 2, |report| report.repaired.is_some()).await;
    assert_eq!(report.repaired.as_deref(), Some("its replica differs from the majority in shard 0"));
    eventually(|| async { replicas::check(&world).await.ok() }).await;
}

pub(super) async fn a_damaged_database_is_kept_until_a_majority_is_intact(world: Arc<World>) {
    store(&world).await;
    world.crash(1).await;
    let has_damaged_file = &world.nodes[2].has_damaged_file;
    has_damaged_file.store(true, Ordering::Relaxed);
    until_reported(&world, 2, |report| report.obstacle.is_some() || !has_damaged_file.load(Ordering::Relaxed)).await;
    assert!(has_damaged_file.load(Ordering::Relaxed), "the database was erased while a peer was down");
    let here = coordinator(&world, 1);
    assert_eq!(eventually(|| async { text(&here, CONTAINER, "a.xml").await.ok() }).await.as_deref(), Some("<a/>"));
    world.boot(1).await;
    until_reported(&world, 2, |report| report.replacements == 1).await;
    assert!(!has_damaged_file.load(Ordering::Relaxed));
    eventually(|| async { replicas::check(&world).await.ok() }).await;
}
