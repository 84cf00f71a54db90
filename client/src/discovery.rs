//! Learns the other nodes of the cluster: after the first response, and after the loss of a node. A discovery that fails
//! is repeated in the background until it succeeds, because an idle client would otherwise depend on its seeds alone.

use crate::attempt::Hedging;
use crate::connection::Connection;
use crate::error::is_transport;
use crate::incarnation::is_wrong_cluster;
use crate::leader_cache::topology;
use crate::pool::Pool;
use crate::retry::is_retryable;
use phoenixmldb_proto::PublicError;
use phoenixmldb_proto::admin::Topology;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::sync::OnceCell;
use tokio::time::timeout;
use tonic::Status;

/// First and longest pause before a failed discovery is repeated.
const RETRY_PAUSE: Duration = Duration::from_millis(100);
const RETRY_PAUSE_MAX: Duration = Duration::from_secs(2);

/// The pause after a refusal that needs an operator, such as missing credentials.
const REFUSED_PAUSE: Duration = Duration::from_secs(60);

/// Longest wait for a topology in the background, where it delays no call.
const BACKGROUND_LIMIT: Duration = Duration::from_secs(5);

#[derive(Default)]
pub(crate) struct Discovery {
    /// Set when the first attempt has ended.
    first: OnceCell<()>,
    is_retrying: Arc<AtomicBool>,
}

/// How an attempt has ended.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Outcome {
    Complete,
    Failed,
    Refused,
}

impl Discovery {
    /// Asks a node that has just answered for the other nodes, if the pool may be out of date.
    pub(crate) async fn after_response(&self, pool: &Arc<Pool>, node: &Connection) {
        if self.first.initialized() {
            if !self.is_retrying.load(Ordering::Relaxed) && pool.wants_discovery() {
                self.ask(pool, node).await;
            }
            return;
        }
        // Every call waits for the first discovery, whichever call or background refresh started it, and takes it over
        // if that one is cancelled. Otherwise a caller could have its answer and lose the only known node.
        let first = || {
            pool.wants_discovery();
            self.ask(pool, node)
        };
        self.first.get_or_init(first).await;
    }

    async fn ask(&self, pool: &Arc<Pool>, node: &Connection) {
        let outcome = match timeout(pool.connect_timeout(), topology(node.channel.clone())).await {
            Ok(response) => pool.conclude(node, response).await,
            Err(_) => Outcome::Failed,
        };
        if outcome != Outcome::Complete && !self.is_retrying.swap(true, Ordering::Relaxed) {
            tokio::spawn(retry(Arc::downgrade(pool), self.is_retrying.clone(), outcome));
        }
    }
}

impl Pool {
    /// Adds the data nodes in a topology from `node` to the pool. Returns false if it is that of another cluster.
    pub(crate) async fn learn_topology(&self, node: &Connection, topology: &Topology) -> bool {
        if node.is_seed {
            node.incarnation.learn(&topology.incarnation);
        }
        if node.incarnation.differs_from(&topology.incarnation) {
            self.found_other_cluster(node).await;
            return false;
        }
        self.learn_site(&node.incarnation, topology);
        let data = topology.nodes.iter().filter(|node| node.data && !node.client_address.is_empty());
        self.learn(data.map(|node| node.client_address.clone()));
        true
    }

    async fn conclude(&self, node: &Connection, response: Result<Topology, Status>) -> Outcome {
        match response {
            // A cluster that is bootstrapping may not know all its nodes yet.
            Ok(topology) if self.learn_topology(node, &topology).await && topology.formed => Outcome::Complete,
            Ok(_) => Outcome::Failed,
            Err(status) if is_transport(&status) => {
                self.failed(&node.address);
                Outcome::Failed
            }
            // A status without details is from a proxy, unless the method is unknown.
            Err(status) if status.details().is_empty() && status.code() != tonic::Code::Unimplemented => {
                Outcome::Failed
            }
            Err(status) if is_wrong_cluster(&status) || is_retryable(&PublicError::from(&status)) => Outcome::Failed,
            Err(_) => Outcome::Refused,
        }
    }
}

/// Repeats the discovery until it succeeds or the client is dropped.
async fn retry(pool: Weak<Pool>, is_retrying: Arc<AtomicBool>, mut outcome: Outcome) {
    let mut pause = RETRY_PAUSE;
    loop {
        tokio::time::sleep(if outcome == Outcome::Refused { REFUSED_PAUSE } else { pause }).await;
        pause = (2 * pause).min(RETRY_PAUSE_MAX);
        let Some(pool) = pool.upgrade() else { return };
        let asked = pool.ask(pool.pick(None, &[]), Hedging::Read, &topology);
        outcome = match timeout(BACKGROUND_LIMIT, asked).await {
            Ok(answer) => pool.conclude(&answer.node, answer.result).await,
            Err(_) => Outcome::Failed,
        };
        if outcome == Outcome::Complete {
            is_retrying.store(false, Ordering::Relaxed);
            return;
        }
    }
}
