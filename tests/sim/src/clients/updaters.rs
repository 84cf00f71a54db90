//! Clients that increment two documents with one updating query over HTTP. The node retries conflicts, and forwards the update to
//! a leader.
//!
//! Each increment must count exactly once, and a query that fetches both documents must find them equal.

use super::Clients;
use crate::world::CONTAINER;
use futures::future::join_all;
use phoenixmldb_raft::testing::Dice;
use std::sync::Arc;

const UPDATERS: u64 = 2;

/// Statuses that no fault explains.
const WRONG_STATUSES: [u16; 4] = [400, 415, 422, 500];

/// Binds `$uri` and `$value` for each of the documents.
fn for_each_document() -> String {
    format!(
        "for $uri in ('{CONTAINER}/updated/a.xml', '{CONTAINER}/updated/b.xml') \
         let $value := if (doc-available($uri)) then xs:integer(doc($uri)/v) else 0"
    )
}

impl Clients {
    pub(crate) async fn updaters(self: Arc<Self>) {
        let acknowledged: u64 = join_all((1..=UPDATERS).map(|client| self.update(client))).await.into_iter().sum();
        let mut dice = Dice::new(self.world.seed());
        let stored = loop {
            if let Some(stored) = self.updated_value(&mut dice).await {
                break stored;
            }
            self.pause(&mut dice).await;
        };
        if stored != acknowledged {
            self.history.violation("counter", format!("{acknowledged} updating queries have added up to {stored}"));
        }
        self.updates.fetch_add(acknowledged, std::sync::atomic::Ordering::Relaxed);
    }

    /// Returns the number of its increments.
    async fn update(&self, client: u64) -> u64 {
        let mut dice = Dice::new(self.world.seed() ^ (client << 59));
        let session = 0xD0_0000_0000 + u128::from(client);
        let query = format!("{} return put(<v>{{$value + 1}}</v>, $uri)", for_each_document());
        let mut increments = 0;
        while !self.stopped() {
            increments += 1;
            loop {
                self.pause(&mut dice).await;
                let Some(api) = self.random_node(&mut dice) else { continue };
                let answer = api.update(&query, session, increments).await;
                self.history.note(&format!("update {increments} of client {client} on {}: {answer:?}", api.node()));
                match answer {
                    Ok((200, _)) => break,
                    Ok((status, body)) if WRONG_STATUSES.contains(&status) => {
                        self.history.violation("update", format!("{status}: {body}"));
                        return increments;
                    }
                    Ok(_) | Err(_) => {}
                }
            }
            self.updated_value(&mut dice).await;
        }
        increments
    }

    /// `None`: the query has failed.
    async fn updated_value(&self, dice: &mut Dice) -> Option<u64> {
        let items = self.random_node(dice)?.query(&format!("{} return $value", for_each_document())).await.ok()?;
        let values: Vec<&str> = items.iter().map(|item| item.text.as_str()).collect();
        if !matches!(values[..], [first, second] if first == second) {
            self.history.violation("snapshot", format!("documents that are updated together are {values:?}"));
        }
        values.first()?.parse().ok()
    }
}
