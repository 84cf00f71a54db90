//! Clients that draw tickets from two hot counters, so that their commits are chained and replayed. One counter has a shard key, and each
//! of its tickets also creates or deletes a document, which changes the name directory.
//!
//! A counter holds the number of tickets and the client that drew the last one. Every ticket must be drawn once and in order, and no
//! result or error may show a state that never commits.

use super::Clients;
use crate::api::{Api, write_id};
use crate::world::{CONTAINER, KEYED_CONTAINER};
use futures::future::join_all;
use parking_lot::Mutex;
use phoenixmldb_proto::v1::BeginTransactionRequest;
use phoenixmldb_raft::testing::Dice;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::time::{Instant, sleep};

const CLIENTS_PER_COUNTER: u64 = 3;

/// A client makes this many calls in a row, once in the time of [`BURST_PAUSES`] longest pauses.
const BURST_CALLS: u64 = 3;
const BURST_PAUSES: u64 = 10;

/// A counter's value is this times its tickets, plus the number of a client.
const STEP: u64 = 10;

struct Counter {
    container: &'static str,
    acknowledged: AtomicU64,
    /// For each number of tickets that anybody has seen, the client that drew the last one.
    drawers: Mutex<BTreeMap<u64, u64>>,
}

impl Counter {
    fn uri(&self, name: &str) -> String {
        format!("'{}/tickets/{name}.xml'", self.container)
    }

    /// A `let` clause that binds the counter to `$value`.
    fn read(&self) -> String {
        let uri = self.uri("counter");
        format!("let $value := if (doc-available({uri})) then xs:integer(doc({uri})/d) else 0")
    }

    fn draw(&self, client: u64, shows_value: bool) -> String {
        let (counter, own) = (self.uri("counter"), self.uri(&client.to_string()));
        let mut parts =
            vec![format!("put(<d key='k0'>{{($value idiv {STEP} + 1) * {STEP} + {client}}}</d>, {counter})")];
        if self.container == KEYED_CONTAINER {
            parts.push(format!(
                "if (doc-available({own})) then delete node doc({own}) else put(<d key='k0'>0</d>, {own})"
            ));
        }
        parts.extend(shows_value.then(|| "'value ' || $value || '.'".to_owned()));
        format!("{} return ({})", self.read(), parts.join(", "))
    }

    /// `earlier` tickets were acknowledged before the request began.
    fn observe(&self, value: u64, earlier: u64) -> Result<(), String> {
        let (tickets, client) = (value / STEP, value % STEP);
        let known = *self.drawers.lock().entry(tickets).or_insert(client);
        if known != client {
            return Err(format!("ticket {tickets} of {} was drawn by {known} and by {client}", self.container));
        }
        if tickets < earlier {
            return Err(format!("{} shows {tickets} tickets after {earlier} were acknowledged", self.container));
        }
        Ok(())
    }
}

/// The value in a result or in an error.
fn shown_value(text: &str) -> Option<u64> {
    text.split("value ").find_map(|rest| rest.split_once('.')?.0.parse().ok())
}

/// One attempt in a transaction of the client. Returns its result if it has committed, now or earlier.
async fn in_transaction(api: &Api, query: &str, session: u128, sequence: u64) -> Option<String> {
    let begin =
        BeginTransactionRequest { write_id: Some(write_id(session, sequence)), will_retry: true, ..Default::default() };
    let Some(info) = api.begin(begin).await.ok()?.transaction else { return Some(String::new()) };
    let items = api.query_in(&info.transaction_id, query).await.ok()?;
    let commit = api.commit(&info.transaction_id).await.ok()?;
    Some(items.into_iter().filter(|_| !commit.replayed).map(|item| item.text).collect())
}

impl Clients {
    pub(crate) async fn ticket_drawers(self: Arc<Self>) {
        join_all(
            [(0, CONTAINER), (1, KEYED_CONTAINER)].map(|(number, container)| self.share_counter(number, container)),
        )
        .await;
    }

    async fn share_counter(&self, number: u64, container: &'static str) {
        let counter = Counter { container, acknowledged: AtomicU64::new(0), drawers: Mutex::default() };
        join_all((1..=CLIENTS_PER_COUNTER).map(|client| self.draw_tickets(&counter, number, client))).await;
        let mut dice = Dice::new(self.world.seed());
        let query = format!("{} return $value", counter.read());
        let value: u64 = loop {
            if let Some(api) = self.random_node(&mut dice)
                && let Ok(items) = api.query(&query).await
            {
                break items[0].text.parse().expect("the value is a number");
            }
            self.pause(&mut dice).await;
        };
        let acknowledged = counter.acknowledged.load(Ordering::Relaxed);
        self.updates.fetch_add(acknowledged, Ordering::Relaxed);
        if value / STEP != acknowledged || counter.drawers.lock().keys().next_back() > Some(&acknowledged) {
            self.history
                .violation("tickets", format!("{acknowledged} tickets of {container} have left the value {value}"));
        }
    }

    async fn draw_tickets(&self, counter: &Counter, number: u64, client: u64) {
        let mut dice = Dice::new(self.world.seed() ^ ((number * STEP + client) << 44));
        let session = 0xE7_0000_0000 + u128::from(number * STEP + client);
        let begun = Instant::now();
        for sequence in (1..).take_while(|_| !self.stopped()) {
            let earlier = counter.acknowledged.load(Ordering::Relaxed);
            let kind = dice.between(0, 5);
            let query = match kind {
                0 => format!(
                    "{} return (error((), 'value ' || $value || '.'), put(<d/>, 'unused/d.xml'))",
                    counter.read()
                ),
                kind => counter.draw(client, kind != 1),
            };
            // The clients of a counter meet because they pause until the same moments.
            if sequence % BURST_CALLS == 0 {
                let period_ms = BURST_PAUSES * self.pause_ms_max.max(1);
                sleep(Duration::from_millis(period_ms - begun.elapsed().as_millis() as u64 % period_ms)).await;
            }
            let answer = loop {
                let answer = match self.random_node(&mut dice) {
                    Some(api) if matches!(kind, 1 | 2) => in_transaction(&api, &query, session, sequence).await,
                    Some(api) => match api.update(&query, session, sequence).await {
                        Ok((200, body)) => Some(body),
                        Ok((422, body)) if kind == 0 => Some(body),
                        Ok((400 | 422 | 500, body)) => return self.history.violation("tickets", body),
                        Ok(_) | Err(_) => None,
                    },
                    None => None,
                };
                match answer {
                    Some(answer) => break shown_value(&answer),
                    None => self.pause(&mut dice).await,
                }
            };
            self.history
                .note(&format!("client {client} of {} sees {answer:?} in a call of kind {kind}", counter.container));
            self.answered.fetch_add(1, Ordering::Relaxed);
            let mut seen = Vec::from_iter(answer);
            if kind != 0 {
                counter.acknowledged.fetch_add(1, Ordering::Relaxed);
                seen.extend(answer.map(|value| (value / STEP + 1) * STEP + client));
            }
            for error in seen.into_iter().filter_map(|value| counter.observe(value, earlier).err()) {
                self.history.violation("tickets", error);
            }
        }
    }
}
