//! Clients that read lists and append to them in transactions. Each list is a document. Some transactions read all
//! lists with one query. This also proves which lists do not exist, so a list that another transaction creates is a
//! phantom. Another client reads lists outside transactions, with strong gets and at past timestamps.
//! [`phoenixmldb_checker::append`] checks the whole history.
//!
//! ```text
//!  0 1 2 3 4 5 6 7 8 9 …        new lists replace old ones, so queries find new lists all through a run
//!        └───────┘ in use
//! ```

use super::Clients;
use super::transactions::{ClientTransaction, settle};
use crate::api::Api;
use crate::invariants::Broken;
use crate::world::LISTS_CONTAINER;
use parking_lot::Mutex;
use phoenixmldb_checker::append::{self, Isolation as Promised};
use phoenixmldb_checker::history::{Op, Outcome, Txn};
use phoenixmldb_proto::v1::Isolation;
use phoenixmldb_raft::testing::Dice;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::time::Instant;

/// Lists in use at the same time.
const IN_USE: u64 = 5;

/// Appends after which a new list replaces the oldest one.
const APPENDS_PER_LIST: u64 = 25;

/// The history of all lists.
#[derive(Default)]
pub(crate) struct Lists {
    /// Each transaction with its id, in case the outcome has to be asked for.
    seen: Mutex<Vec<(String, Txn)>>,
    /// The gets and the reads at a timestamp, which have no id.
    reads: Mutex<Vec<Txn>>,
    /// The number of values so far. Each value is appended once.
    values: AtomicU64,
    /// Counts the beginnings and ends of transactions, which gives them an order in real time.
    tick: AtomicU64,
}

impl Lists {
    fn tick(&self) -> u64 {
        self.tick.fetch_add(1, Ordering::Relaxed)
    }

    fn oldest_in_use(&self) -> u64 {
        self.values.load(Ordering::Relaxed) / APPENDS_PER_LIST
    }
}

fn name(key: u64) -> String {
    format!("{key}.xml")
}

fn read(key: u64, numbers: &[i64]) -> Op {
    Op::Read { key, values: numbers.iter().map(|number| number.unsigned_abs()).collect() }
}

/// The reads that a query over all lists is equal to: the lists that it found, and empty reads of the others.
fn reads_of_all(mut found: BTreeMap<u64, Vec<i64>>, lists: u64) -> impl Iterator<Item = Op> {
    (0..lists).map(move |key| read(key, &found.remove(&key).unwrap_or_default()))
}

/// Reads a list outside a transaction. Also returns its version, if it exists. `None`: there was no answer.
async fn get_list(api: &Api, key: u64, at: Option<u64>) -> Option<(Op, Option<u64>)> {
    let Some(found) = api.get(LISTS_CONTAINER, &name(key), at).await.ok()? else { return Some((read(key, &[]), None)) };
    Some((read(key, &ClientTransaction::numbers(&found.text)?), Some(found.version)))
}

impl Clients {
    /// Reads lists and appends to them until the run ends.
    pub async fn appender(self: Arc<Self>, client: u64) {
        let mut dice = Dice::new(self.world.seed() ^ (client << 32));
        let lists = &self.lists;
        while !self.stopped() {
            self.pause(&mut dice).await;
            let Some(api) = self.random_node(&mut dice) else { continue };
            let invoked = lists.tick();
            let Some(txn) = self.begin(&mut dice, &api, false).await else { continue };
            let mut ops = Vec::new();
            let whole = self.append(&mut dice, &txn, &mut ops).await.is_some();
            let outcome = if whole && !dice.chance(50) {
                self.commit(&mut dice, &txn).await
            } else {
                txn.give_up().await;
                Outcome::Aborted
            };
            let completed = (outcome != Outcome::Unknown).then(|| lists.tick());
            lists.seen.lock().push((txn.id, Txn { invoked, completed, outcome, ops }));
        }
    }

    /// Reads single lists with strong gets, and all lists at the timestamps of the versions that it finds. Together they
    /// show a get that contradicts the order of commit timestamps.
    pub async fn list_reader(self: Arc<Self>) {
        let mut dice = Dice::new(self.world.seed() ^ 0x6e_75);
        let lists = &self.lists;
        while !self.stopped() {
            self.pause(&mut dice).await;
            let Some(api) = self.random_node(&mut dice) else { continue };
            let oldest = lists.oldest_in_use();
            let invoked = lists.tick();
            let Some((op, version)) = get_list(&api, oldest + dice.between(0, IN_USE - 1), None).await else {
                continue;
            };
            let completed = Some(lists.tick());
            lists.reads.lock().push(Txn { invoked, completed, outcome: Outcome::Committed, ops: vec![op] });
            let Some(at) = version.filter(|_| dice.chance(300)) else { continue };
            let reads = (oldest..oldest + IN_USE).map(|key| get_list(&api, key, Some(at)));
            let ops = futures::future::join_all(reads).await.into_iter().flatten().map(|(op, _)| op).collect();
            // A read of the past has no place in real time.
            lists.reads.lock().push(Txn { invoked: 0, completed: None, outcome: Outcome::Committed, ops });
        }
    }

    async fn append(&self, dice: &mut Dice, txn: &ClientTransaction, ops: &mut Vec<Op>) -> Option<()> {
        let lists = &self.lists;
        if dice.chance(150) {
            self.read_all_lists(dice, txn, ops).await?;
        }
        for _ in 0..dice.between(1, 4) {
            let key = lists.oldest_in_use() + dice.between(0, IN_USE - 1);
            let mut numbers = txn.get(LISTS_CONTAINER, &name(key)).await?;
            ops.push(read(key, &numbers));
            if dice.chance(600) {
                let value = lists.values.fetch_add(1, Ordering::Relaxed);
                numbers.push(i64::try_from(value).ok()?);
                ops.push(Op::Append { key, value });
                txn.put(LISTS_CONTAINER, &name(key), &numbers).await?;
            }
            if dice.chance(200) {
                self.pause(dice).await;
            }
        }
        // This query also has to see the transaction's own writes.
        if dice.chance(50) {
            self.read_all_lists(dice, txn, ops).await?;
        }
        Some(())
    }

    /// Reads all lists with one query.
    async fn read_all_lists(&self, dice: &mut Dice, txn: &ClientTransaction, ops: &mut Vec<Op>) -> Option<()> {
        // These read all documents, and use the plain, the compound, the text and the vector index.
        let all = format!("collection('{LISTS_CONTAINER}')/v");
        let query = match dice.between(0, 4) {
            0 => all,
            1 => format!("{all}[. >= '']"),
            2 => format!("{all}[@kind = 'list'][. >= '']"),
            3 => format!("{all}[@kind contains text 'list']"),
            _ => format!(
                "subsequence(for $v in {all} order by dbxml:similarity($v/@direction, [1, 0]) descending return $v, 1, 999)"
            ),
        };
        let mut found = BTreeMap::new();
        for item in txn.query(&query).await? {
            let key = item.document.strip_prefix(LISTS_CONTAINER)?.strip_prefix('/')?.strip_suffix(".xml")?;
            found.insert(key.parse().ok()?, ClientTransaction::numbers(&item.text)?);
        }
        self.history.note(&format!("{} lists at {}", found.len(), txn.id));
        // Includes lists that other transactions may create before this one ends.
        ops.extend(reads_of_all(found, self.lists.oldest_in_use() + 2 * IN_USE));
        Some(())
    }

    /// In a cluster without faults: asks for unknown outcomes, reads all lists, and checks the history. Error:
    /// something has no answer within `limit`.
    pub(crate) async fn check_lists(&self, api: &Api, limit: Duration) -> Result<(), Broken> {
        let deadline = Instant::now() + limit;
        let unsettled = |how: String| ("recovery", how);
        let lists = &self.lists;
        let mut dice = Dice::new(self.world.seed());
        let mut seen = std::mem::take(&mut *lists.seen.lock());
        for (id, txn) in seen.iter_mut().filter(|(_, txn)| txn.outcome == Outcome::Unknown) {
            txn.outcome = loop {
                match settle(api, id).await {
                    Outcome::Unknown if Instant::now() > deadline => {
                        return Err(unsettled(format!("transaction {id} has no outcome")));
                    }
                    Outcome::Unknown => self.pause(&mut dice).await,
                    known => break known,
                }
            };
            self.history.note(&format!("in the end {id} is {:?}", txn.outcome));
        }
        let last = loop {
            let invoked = lists.tick();
            if let Some(ops) = self.read_lists(&mut dice, api).await {
                break Txn { invoked, completed: Some(lists.tick()), outcome: Outcome::Committed, ops };
            }
            if Instant::now() > deadline {
                return Err(unsettled("the lists cannot be read after the last fault".to_owned()));
            }
            self.pause(&mut dice).await;
        };
        let reads = std::mem::take(&mut *lists.reads.lock());
        let history: Vec<Txn> = seen.into_iter().map(|(_, txn)| txn).chain(reads).chain([last]).collect();
        let promised = match self.transactions.isolation {
            Isolation::Snapshot => Promised::Snapshot,
            Isolation::Serializable | Isolation::Unspecified => Promised::Serializable,
        };
        for anomaly in append::check(&history, promised) {
            self.history.violation("append", anomaly);
        }
        Ok(())
    }

    async fn read_lists(&self, dice: &mut Dice, api: &Api) -> Option<Vec<Op>> {
        let txn = self.begin(dice, api, true).await?;
        let mut ops = Vec::new();
        for key in 0..self.lists.oldest_in_use() + IN_USE {
            ops.push(read(key, &txn.get(LISTS_CONTAINER, &name(key)).await?));
        }
        Some(ops)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_get_that_contradicts_the_order_of_commits_is_found() {
        let txn = |invoked, completed, ops| Txn { invoked, completed, outcome: Outcome::Committed, ops };
        let slow = txn(1, Some(9), vec![Op::Append { key: 0, value: 7 }]);
        let fast = txn(2, Some(3), vec![Op::Append { key: 1, value: 8 }]);
        let get = txn(4, Some(5), vec![read(0, &[])]);
        let at_timestamp = txn(0, None, vec![read(0, &[7]), read(1, &[])]);
        let history = [slow, fast, get, at_timestamp];
        assert_eq!(append::check(&history[..3], Promised::Serializable), []);
        assert_eq!(append::check(&history, Promised::Serializable)[0].kind, append::AnomalyKind::GNonadjacentRealTime);
    }

    #[test]
    fn write_skew_over_missing_lists_is_found() {
        let txn = |turn, ops| Txn { invoked: turn, completed: Some(10 + turn), outcome: Outcome::Committed, ops };
        let looked = |key, value| reads_of_all(BTreeMap::new(), 3).chain([Op::Append { key, value }]).collect();
        let after = txn(20, reads_of_all([(0, vec![7]), (1, vec![8])].into(), 3).collect());
        let history = [txn(0, looked(0, 7)), txn(1, looked(1, 8)), after];
        assert_eq!(append::check(&history, Promised::Snapshot), []);
        let found = append::check(&history, Promised::Serializable);
        assert_eq!(found.iter().map(|anomaly| anomaly.kind).collect::<Vec<_>>(), [append::AnomalyKind::G2Item]);
    }
}
