//! Real nodes on simulated time: scripted scenarios of protocols and their time limits, and in `seeds` random faults.

#![allow(clippy::unwrap_used)] // a step that fails is a failed test

mod busy;
mod chains;
mod clocks;
mod conflicts;
mod connectivity;
mod containers;
mod contention;
mod control_calls;
mod control_recovery;
mod costs;
mod data_loss;
mod deletions;
mod descriptions;
mod directory_builds;
mod discarded_replicas;
mod failover;
mod feed;
mod first_leader;
mod forwarded_calls;
mod idempotent_commits;
mod lasting_faults;
mod locks;
mod log_bound;
mod operated;
mod outcomes;
mod pins;
mod placement;
mod planted;
mod queries;
mod quorum_loss;
mod rebalance;
mod replica_moves;
mod retention;
mod scaling;
mod seeds;
mod serializable;
mod shard_keys;
mod splits;
mod stalls;
mod standby;
mod timeouts;
mod transactions;
mod unique_indexes;
mod voters;

use phoenixmldb_sim::history::History;
use phoenixmldb_sim::scenarios::steps::*;
use phoenixmldb_sim::world::World;
use phoenixmldb_sim::{ClusterConfig, in_simulated_time};
use std::future::Future;
use std::sync::Arc;

/// Runs a test on a cluster of five nodes without faults. Shard n has its replicas on the nodes n + 1 to n + 3.
fn with_cluster<Fut: Future<Output = ()>>(test: impl FnOnce(Arc<World>) -> Fut) {
    in_simulated_time(1, async {
        let cluster = ClusterConfig { nodes: 5, ..ClusterConfig::default() };
        test(World::start(1, cluster, Arc::new(History::new(false))).await).await;
    });
}
