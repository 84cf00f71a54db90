//! Clients that increment the same two documents, with write ids, and retry until they have committed.
//!
//! Each increment must count exactly once. When the faults have ended, none may lose more than a few times.

use super::Clients;
use super::transactions::ClientTransaction;
use crate::api::{Api, write_id};
use crate::world::CONTAINER;
use futures::future::join_all;
use phoenixmldb_proto::v1::BeginTransactionRequest;
use phoenixmldb_raft::testing::Dice;
use phoenixmldb_types::Code;
use std::sync::Arc;
use std::time::Duration;

const DOCUMENTS: [&str; 2] = ["contended/a.xml", "contended/b.xml"];

/// Clients during the faults, and afterwards.
const FEW: u64 = 2;
const MANY: u64 = 8;

/// The third attempt reserves everything. A change of leaders may cost further ones.
const CONFLICTS_MAX: u64 = 4;

/// Long enough to wait for the reservations of all other clients.
const LIMIT_MS: u64 = 20_000;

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
        let api = self.random_node(dice)?;
        let txn = self.begin(dice, &api, true).await?;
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
            let mut begin = BeginTransactionRequest {
                isolation: self.transactions.isolation.into(),
                timeout_ms: Some(LIMIT_MS),
                write_id: Some(write_id(0xC0_0000_0000 + u128::from(client), sequence)),
                will_retry: true,
                ..BeginTransactionRequest::default()
            };
            let names = &DOCUMENTS[..dice.between(1, 2) as usize];
            let mut conflicts = 0;
            let mut api = None;
            loop {
                if begin.retry_of.is_empty() {
                    api = self.random_node(&mut dice);
                }
                let attempt = match &api {
                    Some(api) => increment_once(api, names, begin.clone()).await,
                    None => None,
                };
                if !is_calm || attempt.is_none() {
                    self.pause(&mut dice).await;
                }
                begin.retry_of = match attempt {
                    Some(Attempt::Committed) => break,
                    Some(Attempt::Conflict { transaction_id }) => transaction_id,
                    None => String::new(),
                };
                conflicts += u64::from(!begin.retry_of.is_empty());
            }
            if is_calm && conflicts > CONFLICTS_MAX {
                self.history
                    .violation("starvation", format!("a transaction has lost {conflicts} times without faults"));
            }
            increments += names.len() as i64;
        }
        increments
    }
}

enum Attempt {
    Committed,
    Conflict { transaction_id: String },
}

/// `None`: a call has failed.
async fn increment_once(api: &Api, names: &[&str], begin: BeginTransactionRequest) -> Option<Attempt> {
    let patient = api.within(Duration::from_millis(LIMIT_MS));
    // Without a transaction, the response has the commit of an earlier attempt.
    let Some(info) = patient.begin(begin).await.ok()?.transaction else { return Some(Attempt::Committed) };
    let txn = ClientTransaction::new(api.clone(), info);
    for name in names {
        let value: i64 = txn.get(CONTAINER, name).await?.into_iter().sum();
        txn.put(CONTAINER, name, &[value + 1]).await?;
    }
    match patient.commit(&txn.id).await {
        Ok(_) => Some(Attempt::Committed),
        Err(error) => (error.code == Code::TxnConflict).then_some(Attempt::Conflict { transaction_id: txn.id }),
    }
}
