//! A client that writes and deletes amounts, and adds them up with queries that replicas answer from their caches. It
//! sometimes waits until garbage collection has removed the tombstones.
//!
//! Each query has to agree with reads of the single documents in the same transaction.

use super::Clients;
use crate::api::Api;
use phoenixmldb_raft::testing::Dice;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

const CONTAINER: &str = "totals";
const DOCUMENTS: u64 = 6;

fn name(number: u64) -> String {
    format!("{number}.xml")
}

impl Clients {
    /// Fills the container, checks it, deletes a part, and checks it again, until the run ends.
    pub async fn totaller(self: Arc<Self>) {
        let mut dice = Dice::new(self.world.seed() ^ (3 << 58));
        while !self.stopped() {
            self.pause(&mut dice).await;
            let Some(api) = self.random_node(&mut dice) else { continue };
            if self.fill_totals(&api, &mut dice).await.is_none() {
                continue;
            }
            self.check_totals(&mut dice).await;
            for _ in 0..DOCUMENTS / 2 {
                let name = name(dice.between(0, DOCUMENTS - 1));
                drop(api.delete(CONTAINER, &name, None).await);
            }
            let until = Instant::now() + Duration::from_millis(dice.between(0, 4 * self.world.config.history_ms));
            while Instant::now() < until && !self.stopped() {
                self.pause(&mut dice).await;
            }
            self.check_totals(&mut dice).await;
        }
    }

    async fn fill_totals(&self, api: &Api, dice: &mut Dice) -> Option<()> {
        api.create_container(CONTAINER, None).await.ok()?;
        let txn = self.begin(dice, api, false).await?;
        for number in 0..DOCUMENTS {
            let amount = i64::try_from(dice.between(1, 1_000)).ok()?;
            if txn.put(CONTAINER, &name(number), &[amount]).await.is_none() {
                txn.give_up().await;
                return None;
            }
        }
        self.commit(dice, &txn).await;
        Some(())
    }

    /// `None`: the reads failed.
    async fn check_totals(&self, dice: &mut Dice) -> Option<()> {
        let api = self.random_node(dice)?;
        let txn = self.begin(dice, &api, true).await?;
        let mut amounts = Vec::new();
        for number in 0..DOCUMENTS {
            amounts.extend(txn.get(CONTAINER, &name(number)).await?);
        }
        let expected = [("sum", "/v", amounts.iter().sum()), ("count", "//v", i64::try_from(amounts.len()).ok()?)];
        for (function, path, expected) in expected {
            let query = format!("{function}(collection('{CONTAINER}'){path})");
            let found: i64 = txn.query(&query).await?.first()?.text.parse().ok()?;
            self.history.note(&format!("{query} is {found} at {}", txn.id));
            if found != expected {
                self.history.violation("totals", format!("{query} is {found}, but the documents are {amounts:?}"));
            }
        }
        Some(())
    }
}
