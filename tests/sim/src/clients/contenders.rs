//! Clients that increment the same two documents, with write ids, and retry until they have committed.
//!
//! Each increment must count exactly once. When the faults have ended, none may lose more than a few times.

use super::Clients;
use super::transactions::{ClientTransaction, STEP_MS};
use crate::world::CONTAINER;
use futures::future::join_all;
use phoenixmldb_coordinator::{BeginRequest, Begun, Coordinator, CoordinatorError, Retry};
use phoenixmldb_raft::testing::Dice;
use phoenixmldb_shard::SessionStamp;
use phoenixmldb_types::SessionId;
use std::sync::Arc;
use std::time::Duration;

const DOCUMENTS: [&str; 2] = ["contended/a.xml", "contended/b.xml"];

/// Clients during the faults, and afterwards.
const FEW: u64 = 2;
const MANY: u64 = 8;

/// The third attempt reserves everything. A change of leaders may cost further ones.
const CONFLICTS_MAX: u64 = 4;

const LIMIT: Duration = Duration::from_millis(10 * STEP_MS);

impl Clients {
    pub async fn contenders(self: Arc<Self>) {
        let disturbed = join_all((0..FEW).map(|client| self.contend(client))).await;
        let calm = join_all((FEW..FEW + MANY).map(|client| self.contend(client))).await;
        let acknowledged: i64 = disturbed.into_iter().chain(calm).sum();
        let mut dice = Dice::new(self.world.seed());
        let stored = loop {
            if let Some(stored) = self.contended_total(&mut dice).await {
                break stored;
            }
            self.pause(&mut dice).await;
        };
        if stored != acknowledged {
            self.history
                .violation("counter", format!("{acknowledged} increments with write ids have added up to {stored}"));
        }
    }

    async fn contended_total(&self, dice: &mut Dice) -> Option<i64> {
        let coordinator = self.random_coordinator(dice)?;
        let txn = self.begin(&coordinator, true).await?;
        Some(
            [txn.get(CONTAINER, DOCUMENTS[0]).await?, txn.get(CONTAINER, DOCUMENTS[1]).await?]
                .concat()
                .into_iter()
                .sum(),
        )
    }

    /// Returns the number of its increments.
    async fn contend(&self, client: u64) -> i64 {
        let mut dice = Dice::new(self.world.seed() ^ ((client + 1) << 52));
        let is_calm = client >= FEW;
        let mut increments = 0;
        for sequence in (1..).take_while(|sequence| if is_calm { *sequence <= 2 } else { !self.stopped() }) {
            let stamp = SessionStamp::new(SessionId(0xC0_0000_0000 + u128::from(client)), sequence, sequence);
            let names = &DOCUMENTS[..dice.between(1, 2) as usize];
            let mut conflicts = 0;
            let mut retry = Retry::Announced;
            let mut coordinator = None;
            loop {
                if retry == Retry::Announced {
                    coordinator = self.random_coordinator(&mut dice);
                }
                let next = match &coordinator {
                    Some(coordinator) => self.increment_once(coordinator, names, stamp, retry).await,
                    None => Err(Retry::Announced),
                };
                if !is_calm || next == Err(Retry::Announced) {
                    self.pause(&mut dice).await;
                }
                let Err(next) = next else { break };
                conflicts += u64::from(next != Retry::Announced);
                retry = next;
            }
            if is_calm && conflicts > CONFLICTS_MAX {
                self.history
                    .violation("starvation", format!("a transaction has lost {conflicts} times without faults"));
            }
            increments += names.len() as i64;
        }
        increments
    }

    /// Error: how the next attempt begins.
    async fn increment_once(
        &self,
        coordinator: &Coordinator,
        names: &[&str],
        stamp: SessionStamp,
        retry: Retry,
    ) -> Result<(), Retry> {
        let request = BeginRequest { isolation: self.transactions.isolation, timeout: LIMIT, read_only: false };
        let attempt = async {
            let Begun::Open(open) = coordinator.begin_once(request, retry, stamp, &[], LIMIT).await.ok()? else {
                return Some(Ok(()));
            };
            let txn = ClientTransaction { coordinator, handle: open.handle };
            for name in names {
                let value: i64 = txn.get(CONTAINER, name).await?.into_iter().sum();
                txn.put(CONTAINER, name, &[value + 1]).await?;
            }
            match coordinator.commit_or_replay(open.handle, LIMIT).await {
                Ok(_) => Some(Ok(())),
                Err(CoordinatorError::TransactionConflict { .. }) => Some(Err(Retry::Of(open.handle))),
                Err(_) => None,
            }
        };
        tokio::time::timeout(LIMIT, attempt).await.ok().flatten().unwrap_or(Err(Retry::Announced))
    }
}
