//! What the steps of a drill share: the cluster, the load, and a list of what has to be undone. A step enters into that
//! list what it is going to do before it does it, so that it may end anywhere.

use crate::error::DrillError;
use crate::guest::Guest;
use crate::limits::{PIN_MS, POLL_MS, REBALANCE_INTERVAL_MS};
use crate::load::Load;
use crate::plan::Plan;
use crate::program::Program;
use crate::server::{Broken, Server, Servers};
use crate::watcher::Watcher;
use parking_lot::Mutex;
use phoenixmldb_client::admin_v1::{ClusterSnapshot, RebalanceRequest};
use phoenixmldb_client::states::BalanceStatus;
use phoenixmldb_client::{Client, Code};
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::time::sleep;

/// What a drill has to undo.
#[allow(clippy::large_enum_variant)] // a drill has a few of them
pub(crate) enum Undo {
    Server(Broken),
    Guest(Guest),
    /// Leaderships that balancing leaves where they are.
    Pins,
    Container(String),
    /// A client of the cluster that was the primary.
    Switchover(Client),
}

/// What the steps of a drill need.
pub(crate) struct Stage<'a> {
    pub(crate) client: &'a Client,
    pub(crate) program: &'a Program,
    pub(crate) servers: &'a Servers,
    pub(crate) plan: &'a Plan,
    /// The container of the load.
    pub(crate) container: &'a str,
    pub(crate) load: &'a Load,
    pub(crate) watcher: &'a Watcher,
    pub(crate) tell: &'a dyn Fn(&str),
    pub(crate) undo: Mutex<Vec<Undo>>,
}

pub(crate) fn ms(ms: u64) -> Duration {
    Duration::from_millis(ms)
}

impl Stage<'_> {
    pub(crate) fn undo_later(&self, undo: Undo) {
        self.undo.lock().push(undo);
    }

    pub(crate) fn server(&self, node: &str) -> Result<&Server, DrillError> {
        self.servers.get(node).ok_or_else(|| DrillError::OutOfReach(node.to_owned()))
    }

    /// Has a node lead all shards that it can, and waits until each shard has followed.
    pub(crate) async fn lead(&self, node: &str) -> Result<(), DrillError> {
        if !self.undo.lock().iter().any(|undo| matches!(undo, Undo::Pins)) {
            self.undo_later(Undo::Pins);
        }
        let mut left: BTreeSet<u32> =
            self.client.transfer_shards_for(node, Vec::new(), ms(PIN_MS)).await?.into_iter().collect();
        let shards = left.len();
        let has_led_all = |cluster: &ClusterSnapshot| {
            for shard in cluster.shards.iter().filter(|shard| shard.leader == node) {
                left.remove(&shard.id);
            }
            left.is_empty()
        };
        self.watcher.until(has_led_all).await;
        (self.tell)(&format!("{node} leads {shards} {}", if shards == 1 { "shard" } else { "shards" }));
        Ok(())
    }

    /// Lets balancing move all leaderships again.
    pub(crate) async fn unpin(&self) -> Result<(), DrillError> {
        self.pin_for(ms(1)).await
    }

    /// Keeps balancing from moving any leadership for this time.
    pub(crate) async fn pin_for(&self, time: Duration) -> Result<(), DrillError> {
        let cluster = self.watcher.cluster();
        let leaders: BTreeSet<&String> = cluster.shards.iter().map(|shard| &shard.leader).collect();
        for leader in leaders.into_iter().filter(|leader| !leader.is_empty()) {
            let led = cluster.shards.iter().filter(|shard| shard.leader == *leader).map(|shard| shard.id).collect();
            // The node leads them already, so only the end of the pin is new.
            self.client.transfer_shards_for(leader, led, time).await?;
        }
        Ok(())
    }

    /// Has the cluster move replicas and leaders until the nodes are even.
    pub(crate) async fn even_out(&self) -> Result<(), DrillError> {
        let look = RebalanceRequest { dry_run: true, ..RebalanceRequest::default() };
        loop {
            let balance = self.client.rebalance(look).await?;
            if balance.balanced {
                return Ok(());
            }
            if balance.state() != BalanceStatus::Running && !balance.steps.is_empty() {
                // It is refused while a replica is missing. That ends, or the time limit of the drill does.
                drop(self.client.rebalance(RebalanceRequest::default()).await);
            }
            sleep(ms(REBALANCE_INTERVAL_MS)).await;
        }
    }

    /// Takes a node out of the cluster, and waits until others have its replicas.
    pub(crate) async fn remove(&self, name: &str) -> Result<(), DrillError> {
        loop {
            match self.client.remove_node(name).await {
                Ok(_) => break,
                Err(error) if error.code() == Some(Code::NodeNotFound) => return Ok(()),
                // Something else has to end first.
                Err(error) if error.code() == Some(Code::Refused) => sleep(ms(POLL_MS)).await,
                Err(error) => return Err(error.into()),
            }
        }
        self.watcher.until(|cluster| !cluster.nodes.iter().any(|node| node.name == name)).await;
        Ok(())
    }
}
