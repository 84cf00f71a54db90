//! Checks of transactions and locks in a cluster without faults: every transaction has an outcome, on all of its shards or on
//! none, and no lock is left.

use super::Clients;
use crate::api::CALL_LIMIT;
use crate::invariants::{Broken, atomic, locks};
use phoenixmldb_raft::testing::Dice;
use phoenixmldb_shard::txn::{TxnStatus, unfinished};
use phoenixmldb_shard::txn::{lock, record};
use phoenixmldb_store::keyspace::{self, TxnPart};
use phoenixmldb_store::kv::Overlay;
use phoenixmldb_store::{Cf, KvError};
use phoenixmldb_types::GroupId;
use phoenixmldb_types::{Timestamp, TxnId};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

impl Clients {
    /// In a cluster without faults: the accounts can be read, the history of lists is possible, and every transaction
    /// is atomic. Error: a broken rule, or something has no answer within `limit`.
    pub async fn check_transactions(&self, limit: Duration) -> Result<(), Broken> {
        let unsettled = |how: String| ("recovery", how);
        let api = self.first_node().ok_or_else(|| unsettled("every node is down".to_owned()))?;
        let deadline = Instant::now() + limit;
        let mut dice = Dice::new(self.world.seed());
        while self.audit(&api, &mut dice).await.is_none() {
            if Instant::now() > deadline {
                return Err(unsettled("the accounts cannot be read after the last fault".to_owned()));
            }
            self.pause(&mut dice).await;
        }
        self.check_lists(&api, limit).await?;
        self.check_atomicity()
    }

    /// Remembers when the last delayed request arrived. From then on, locks have to end in time.
    pub async fn record_calm(self: Arc<Self>) {
        self.world.late_requests_arrived().await;
        if let Ok(now) = self.now(Instant::now() + CALL_LIMIT).await {
            self.calm_since.get_or_init(|| now);
        }
    }

    /// Waits until no lock is left. Error: a lock stays longer than it may.
    pub(crate) async fn check_locks(&self, deadline: Instant) -> Result<(), Broken> {
        let world = &self.world;
        let broken = |how: String| ("locks", how);
        let calm_since = match self.calm_since.get() {
            Some(since) => *since,
            None => self.now(deadline).await?,
        };
        for shard in &world.map().shards.shards {
            for replica in &shard.replicas {
                loop {
                    let running =
                        world.running_named(&replica.node).ok_or_else(|| broken("a node is down".to_owned()))?;
                    let left = lock::of_shard(&*running.replicas.kv().snapshot(), shard.id, 1);
                    let left = left.map_err(|error| broken(error.to_string()))?;
                    let Some((_, name, lock)) = left.first() else { break };
                    let now = self.now(deadline).await?;
                    let name = format!("{name} in shard {} on {}", shard.id, replica.node);
                    locks::check(&name, lock.txn, lock.deadline, now, calm_since).map_err(broken)?;
                    if Instant::now() > deadline {
                        return Err(broken(format!("{name} is still locked by {}", lock.txn)));
                    }
                    tokio::time::sleep(Duration::from_millis(100)).await;
                }
            }
        }
        Ok(())
    }

    /// Waits until every anchor has heard from all participants. Error: a transaction can never be forgotten.
    pub(crate) async fn check_unfinished(&self, deadline: Instant) -> Result<(), Broken> {
        for shard in self.world.map().shards.shards.iter().map(|shard| shard.id) {
            loop {
                let leader = self.world.leading(GroupId::shard(shard));
                let left = leader.map(|leader| unfinished::list(&*leader.replicas.kv().snapshot(), shard, 1));
                match left {
                    Some(Ok(left)) if left.is_empty() => break,
                    left if Instant::now() > deadline => return Err(("locks", format!("shard {shard} has {left:?}"))),
                    _ => tokio::time::sleep(Duration::from_millis(100)).await,
                }
            }
        }
        Ok(())
    }

    /// The current time of the oracle.
    async fn now(&self, deadline: Instant) -> Result<Timestamp, Broken> {
        loop {
            let unsettled = |how: &str| ("recovery", how.to_owned());
            let running = self.world.first_running().ok_or_else(|| unsettled("every node is down"))?;
            match running.timestamps.next().await {
                Ok(now) => return Ok(now),
                Err(reason) if Instant::now() > deadline => return Err(unsettled(&reason)),
                Err(_) => tokio::time::sleep(Duration::from_millis(100)).await,
            }
        }
    }

    /// Checks in the replicas' data that every transaction happened on all of its shards or on none.
    fn check_atomicity(&self) -> Result<(), Broken> {
        let broken = |how: String| ("atomic", how);
        let map = self.world.map();
        let running: Vec<_> = (0..self.world.nodes.len()).filter_map(|at| self.world.running(at)).collect();
        let mut views = BTreeMap::new();
        for shard in &map.shards.shards {
            let led = running.iter().find(|running| running.replicas.led().contains(&shard.id));
            let led = led.ok_or_else(|| broken(format!("nobody leads shard {}", shard.id)))?;
            views.insert(shard.id, led.replicas.kv().snapshot());
        }
        let damaged = |error: KvError| broken(error.to_string());
        // This includes writes without a transaction that change more than one thing.
        for (anchor, view) in &views {
            for pair in view.scan(Cf::Txn, keyspace::transactions(*anchor, TxnPart::Record, Timestamp::MAX)) {
                let start_ts = keyspace::parse_transaction(&pair.map_err(damaged)?.0).map_err(damaged)?;
                let txn = TxnId { anchor: *anchor, start_ts };
                let (decided, participants) = record::status(&**view, *anchor, txn).map_err(damaged)?;
                let mut done = Vec::new();
                for shard in participants {
                    // Children inherit what their parent has done. If it was split before it prepared, only some of them
                    // have taken part.
                    let mut answers = Vec::new();
                    for heir in map.shards.successors(shard) {
                        let view = views.get(&heir).ok_or_else(|| broken(format!("{txn} names shard {heir}")))?;
                        // On the anchor, this query would find the record. Without it, the query finds what this shard
                        // has done.
                        let mut part = Overlay::new(&**view);
                        part.delete(Cf::Txn, keyspace::transaction(heir, TxnPart::Record, start_ts));
                        answers.push((heir, record::status(&part, heir, txn).map_err(damaged)?.0));
                    }
                    if answers.iter().any(|(_, status)| *status != TxnStatus::Absent) {
                        answers.retain(|(_, status)| *status != TxnStatus::Absent);
                    }
                    done.extend(answers);
                }
                atomic::check(txn, decided, &done).map_err(broken)?;
            }
        }
        Ok(())
    }
}
