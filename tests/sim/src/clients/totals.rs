//! A client that writes and deletes amounts, and adds them up with queries that replicas answer from their caches. It
//! sometimes waits until garbage collection has removed the tombstones.
//!
//! Each query has to agree with reads of the single documents in the same transaction.

use super::Clients;
use super::transactions::{ClientTransaction, STEP_MS};
use crate::world::run_to_end;
use phoenixmldb_coordinator::{Coordinator, QueryRequest, ResultPart};
use phoenixmldb_raft::testing::Dice;
use phoenixmldb_types::ContainerOptions;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, timeout};

const CONTAINER: &str = "totals";
const DOCUMENTS: u64 = 6;
const LIMIT: Duration = Duration::from_millis(STEP_MS);

fn name(number: u64) -> String {
    format!("{number}.xml")
}

/// The number that a query returns. `None`: it failed.
async fn ask(txn: &ClientTransaction<'_>, query: &str) -> Option<i64> {
    let request = QueryRequest { text: query.to_owned(), ..QueryRequest::default() };
    let mut parts = run_to_end(txn.coordinator.query_in(txn.handle, request, None, LIMIT)).ok()?;
    let mut text = String::new();
    while let ResultPart::Items(items) = timeout(LIMIT, parts.recv()).await.ok()??.ok()? {
        text.push_str(&items.text);
    }
    text.parse().ok()
}

impl Clients {
    /// Fills the container, checks it, deletes a part, and checks it again, until the run ends.
    pub async fn totaller(self: Arc<Self>) {
        let mut dice = Dice::new(self.world.seed() ^ (3 << 58));
        while !self.stopped() {
            self.pause(&mut dice).await;
            let Some(coordinator) = self.random_coordinator(&mut dice) else { continue };
            if self.fill_totals(&coordinator, &mut dice).await.is_none() {
                continue;
            }
            self.check_totals(&mut dice).await;
            for _ in 0..DOCUMENTS / 2 {
                let name = name(dice.between(0, DOCUMENTS - 1));
                drop(timeout(LIMIT, coordinator.delete_document(CONTAINER, &name, None, true, None, LIMIT)).await);
            }
            let until = Instant::now() + Duration::from_millis(dice.between(0, 4 * self.world.config.history_ms));
            while Instant::now() < until && !self.stopped() {
                self.pause(&mut dice).await;
            }
            self.check_totals(&mut dice).await;
        }
    }

    async fn fill_totals(&self, coordinator: &Coordinator, dice: &mut Dice) -> Option<()> {
        let options = ContainerOptions::default();
        timeout(LIMIT, coordinator.create_container(CONTAINER, &options, true, None, LIMIT)).await.ok()?.ok()?;
        let txn = self.begin(coordinator, false).await?;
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
        let coordinator = self.random_coordinator(dice)?;
        let txn = self.begin(&coordinator, true).await?;
        let mut amounts = Vec::new();
        for number in 0..DOCUMENTS {
            amounts.extend(txn.get(CONTAINER, &name(number)).await?);
        }
        let expected = [("sum", "/v", amounts.iter().sum()), ("count", "//v", i64::try_from(amounts.len()).ok()?)];
        for (function, path, expected) in expected {
            let query = format!("{function}(collection('{CONTAINER}'){path})");
            let found = ask(&txn, &query).await?;
            self.history.note(&format!("{query} is {found} at {}", txn.handle));
            if found != expected {
                self.history.violation("totals", format!("{query} is {found}, but the documents are {amounts:?}"));
            }
        }
        Some(())
    }
}
