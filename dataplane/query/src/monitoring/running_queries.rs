//! The queries that run on this node, so that operators can see and end them.
//!
//! ```text
//!  a query begins ─► RunningQuery ─► its task ends, however it does ─► RunningQuery is dropped, and the list is shorter
//!                        │
//!                        └─ an operator ends it: the task drops its work, which stops it on all shards
//! ```
//!
//! Every entry belongs to a query that has one of the node's query slots, so there are never more entries than slots.

use crate::limits::{KILLED_QUERIES_MAX, QUERY_TEXT_KEPT_BYTES};
use parking_lot::Mutex;
use phoenixmldb_protocol::query_info::QueryInfo;
use phoenixmldb_types::{Timestamp, TxnHandle};
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::Instant;

/// What the caller of a query has got so far.
#[derive(Debug, Default)]
pub(crate) struct Sent {
    items: AtomicU64,
    bytes: AtomicU64,
}

impl Sent {
    pub(crate) fn add(&self, items: u64, bytes: u64) {
        self.items.fetch_add(items, Ordering::Relaxed);
        self.bytes.fetch_add(bytes, Ordering::Relaxed);
    }
}

/// A query that begins.
#[derive(Debug)]
pub(crate) struct Beginning<'a> {
    pub(crate) text: &'a str,
    pub(crate) peer_address: &'a str,
    pub(crate) transaction: Option<TxnHandle>,
    /// Wall clock, in milliseconds since 1970.
    pub(crate) now_ms: u64,
    pub(crate) limit: Duration,
}

#[derive(Debug)]
struct Entry {
    text: String,
    peer_address: String,
    transaction: Option<TxnHandle>,
    begun: Instant,
    limit: Duration,
    sent: Arc<Sent>,
    /// An operator ends the query. A `watch` would draw random numbers, on which a simulated history depends.
    killed: Notify,
}

#[derive(Debug, Default)]
struct Queries {
    running: BTreeMap<u64, Arc<Entry>>,
    newest: u64,
    /// The queries that an operator has ended last, oldest first.
    killed: VecDeque<u64>,
}

/// The running queries of a node.
#[derive(Debug, Default)]
pub(crate) struct RunningQueries(Mutex<Queries>);

/// A query in the list of running ones, until it is dropped.
#[derive(Debug)]
pub(crate) struct RunningQuery {
    number: u64,
    entry: Arc<Entry>,
    list: Arc<RunningQueries>,
}

impl RunningQuery {
    /// Where the query counts what its caller gets.
    pub(crate) fn sent(&self) -> &Arc<Sent> {
        &self.entry.sent
    }

    /// Returns when an operator has ended the query. The query's task then has to drop its work.
    pub(crate) async fn killed(&self) {
        self.entry.killed.notified().await;
    }
}

impl Drop for RunningQuery {
    fn drop(&mut self) {
        self.list.0.lock().running.remove(&self.number);
    }
}

impl RunningQueries {
    pub(crate) fn begin(self: &Arc<Self>, query: &Beginning<'_>) -> RunningQuery {
        let entry = Arc::new(Entry {
            text: query.text[..query.text.floor_char_boundary(QUERY_TEXT_KEPT_BYTES)].to_owned(),
            peer_address: query.peer_address.to_owned(),
            transaction: query.transaction,
            begun: Instant::now(),
            limit: query.limit,
            sent: Arc::default(),
            killed: Notify::new(),
        });
        let mut queries = self.0.lock();
        let number = Timestamp::from_ms(query.now_ms).0.max(queries.newest + 1);
        queries.newest = number;
        queries.running.insert(number, entry.clone());
        drop(queries);
        RunningQuery { number, entry, list: self.clone() }
    }

    /// The running queries, oldest first.
    pub(crate) fn list(&self) -> Vec<QueryInfo> {
        let queries = self.0.lock();
        let info = |(number, entry): (&u64, &Arc<Entry>)| QueryInfo {
            number: *number,
            age: entry.begun.elapsed(),
            limit: entry.limit,
            items: entry.sent.items.load(Ordering::Relaxed),
            bytes: entry.sent.bytes.load(Ordering::Relaxed),
            peer_address: entry.peer_address.clone(),
            transaction: entry.transaction,
            text: entry.text.clone(),
        };
        queries.running.iter().map(info).collect()
    }

    /// Ends a query; true also if an operator has ended it before, so that a repeated call has the same answer. False:
    /// it does not run.
    pub(crate) fn kill(&self, number: u64) -> bool {
        let mut queries = self.0.lock();
        if queries.killed.contains(&number) {
            return true;
        }
        let Some(entry) = queries.running.get(&number) else { return false };
        entry.killed.notify_one();
        queries.killed.push_back(number);
        if queries.killed.len() > KILLED_QUERIES_MAX {
            queries.killed.pop_front();
        }
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use phoenixmldb_protocol::query_info::QueryId;
    use phoenixmldb_types::NodeName;

    fn begin(list: &Arc<RunningQueries>, text: &str, now_ms: u64) -> RunningQuery {
        let (peer_address, limit) = ("10.0.0.9:50312", Duration::from_secs(30));
        list.begin(&Beginning { text, peer_address, transaction: None, now_ms, limit })
    }

    fn listed(list: &RunningQueries) -> Vec<QueryInfo> {
        list.list()
    }

    #[tokio::test(start_paused = true)]
    async fn a_query_is_listed_until_it_ends_however_that_happens() {
        let list = Arc::<RunningQueries>::default();
        let (first, second) = (begin(&list, "1 + 1", 5), begin(&list, "2", 5));
        tokio::time::advance(Duration::from_secs(2)).await;
        first.sent().add(3, 40);
        let seen = listed(&list);
        let ages: Vec<_> = seen.iter().map(|query| (query.text.as_str(), query.age.as_secs(), query.items)).collect();
        assert_eq!(ages, [("1 + 1", 2, 3), ("2", 2, 0)]);
        assert_eq!((seen[0].bytes, seen[0].peer_address.as_str()), (40, "10.0.0.9:50312"));
        drop(first);
        assert_eq!(listed(&list).len(), 1);
        let task = tokio::spawn(async move {
            let _query = second;
            panic!("nobody has foreseen this")
        });
        task.await.unwrap_err();
        assert_eq!(listed(&list), []);
    }

    #[tokio::test]
    async fn a_killed_query_hears_of_it_and_a_repeated_call_is_answered_alike() {
        let list = Arc::<RunningQueries>::default();
        let (query, other) = (begin(&list, "1", 5), begin(&list, "2", 5));
        assert!(list.kill(query.number));
        query.killed().await;
        drop(query);
        let number = listed(&list)[0].number;
        assert!(list.kill(number - 1), "it was ended by an operator before");
        assert!(!list.kill(number + 1), "no query had this number yet");
        drop(other);
        assert!(!list.kill(number), "it has ended by itself");
        for _ in 0..=KILLED_QUERIES_MAX {
            assert!(list.kill(begin(&list, "3", 5).number));
        }
        assert_eq!(list.0.lock().killed.len(), KILLED_QUERIES_MAX);
    }

    #[test]
    fn a_restarted_node_gives_no_number_again() {
        let (before, after) = (Arc::<RunningQueries>::default(), Arc::<RunningQueries>::default());
        let old: Vec<u64> = (0..100).map(|_| begin(&before, "1", 1_000).number).collect();
        let new = begin(&after, "1", 1_001).number;
        assert!(old.iter().all(|number| *number < new), "{old:?} {new}");
    }

    #[test]
    fn the_beginning_of_a_long_query_is_kept() {
        let list = Arc::<RunningQueries>::default();
        let query = begin(&list, &"é€".repeat(QUERY_TEXT_KEPT_BYTES), 5);
        let kept = listed(&list)[0].text.clone();
        assert!(kept.starts_with("é€é€") && (QUERY_TEXT_KEPT_BYTES - 3..=QUERY_TEXT_KEPT_BYTES).contains(&kept.len()));
        drop(query);
    }

    #[test]
    fn ids_are_read_back_from_text() {
        let id = QueryId { number: 0x65a_1c0d, node: NodeName::parse("node1").unwrap() };
        assert_eq!(id.to_string().parse(), Ok(id));
        for wrong in ["", "65a1c0d", "65a1c0d@", "@node1", "x@node1", "-1@node1", "1@no de"] {
            assert!(wrong.parse::<QueryId>().unwrap_err().contains("is not a valid query ID"), "{wrong}");
        }
    }
}
