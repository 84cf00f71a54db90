//! Accounts between which clients move money.
//!
//! | client | does | checked by |
//! |---|---|---|
//! | teller | transfers money from one account to another | the auditor |
//! | auditor | reads all accounts in one transaction | the total stays the same, and no account is overdrawn |

use super::Clients;
use super::transactions::ClientTransaction;
use crate::api::Api;
use crate::world::CONTAINER;
use phoenixmldb_checker::bank;
use phoenixmldb_raft::testing::Dice;
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// Accounts. Each has [`OPENING`] until a transfer writes it.
const ACCOUNTS: u64 = 5;

const OPENING: i64 = 100;

fn account_name(account: u64) -> String {
    format!("account/{account}.xml")
}

impl Clients {
    /// Transfers money until the run ends.
    pub async fn teller(self: Arc<Self>, client: u64) {
        let mut dice = Dice::new(self.world.seed() ^ (client << 36));
        while !self.stopped() {
            self.pause(&mut dice).await;
            let Some(api) = self.random_node(&mut dice) else { continue };
            let Some(txn) = self.begin(&mut dice, &api, false).await else { continue };
            match self.transfer(&mut dice, &txn).await {
                Some(()) => drop(self.commit(&mut dice, &txn).await),
                None => txn.give_up().await,
            }
        }
    }

    async fn transfer(&self, dice: &mut Dice, txn: &ClientTransaction) -> Option<()> {
        let from = dice.between(0, ACCOUNTS - 1);
        let to = (from + dice.between(1, ACCOUNTS - 1)) % ACCOUNTS;
        let held = |numbers: Vec<i64>| numbers.first().copied().unwrap_or(OPENING);
        let (source, target) =
            (held(txn.get(CONTAINER, &account_name(from)).await?), held(txn.get(CONTAINER, &account_name(to)).await?));
        let amount = i64::try_from(dice.between(1, 30)).ok()?.min(source);
        txn.put(CONTAINER, &account_name(from), &[source - amount]).await?;
        txn.put(CONTAINER, &account_name(to), &[target + amount]).await
    }

    /// Adds up all accounts until the run ends.
    pub async fn auditor(self: Arc<Self>, client: u64) {
        let mut dice = Dice::new(self.world.seed() ^ (client << 40));
        while !self.stopped() {
            self.pause(&mut dice).await;
            let Some(api) = self.random_node(&mut dice) else { continue };
            self.audit(&api, &mut dice).await;
        }
    }

    /// Reads all accounts in one transaction and checks the total. `None`: the reads failed.
    pub(super) async fn audit(&self, api: &Api, dice: &mut Dice) -> Option<()> {
        let txn = self.begin(dice, api, true).await?;
        let mut balances = Vec::new();
        for account in 0..ACCOUNTS {
            balances.push(txn.get(CONTAINER, &account_name(account)).await?.first().copied().unwrap_or(OPENING));
            if dice.chance(300) {
                self.pause(dice).await;
            }
        }
        self.history.note(&format!("balances at {}: {balances:?}", txn.id));
        self.answered.fetch_add(1, Ordering::Relaxed);
        let total = OPENING * i64::try_from(ACCOUNTS).ok()?;
        if let Some(rule) = bank::check(&balances, total) {
            self.history.violation("bank", format!("at {}: {rule}", txn.id));
        }
        Some(())
    }
}
