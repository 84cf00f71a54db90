//! Runs queries on the cluster and on the model, and tallies the outcomes.

use super::access_paths::AccessPaths;
use super::container::Container;
use super::model::Answer;
use phoenixmldb_client::query::QueryResult;
use phoenixmldb_client::v1::QueryOptions;
use phoenixmldb_client::{Client, ClientError, Transaction};
use rand::RngExt;
use rand::seq::IndexedRandom;

const QUERIES_PER_STEP: usize = 10;

/// How many of the latest queries may be repeated. The cache entries of earlier ones have probably been evicted.
const REPEATED_QUERIES_MAX: usize = 20;

#[derive(Debug, Default)]
pub(super) struct Comparisons {
    pub(super) total: u64,
    pub(super) at_old_timestamps: u64,
    pub(super) in_transactions: u64,
    /// Those in which the model returns nothing or an error, and which therefore prove little.
    pub(super) without_items: u64,
    pub(super) differences: u64,
    pub(super) paths: AccessPaths,
}

impl Comparisons {
    /// Compares the contents, and then random queries, now and at earlier timestamps.
    pub(super) async fn of_committed(&mut self, client: &Client, container: &mut Container) {
        let run = async |query: &str, at: Option<u64>| client.query_with(query, Vec::new(), options(at)).await;
        let snapshot = container.snapshot();
        let query = container.query("«contents»");
        let contents = run(&query, None).await.unwrap();
        let now = contents.summary.read.as_ref().unwrap().read_timestamp;
        self.compare("now", &query, &snapshot.answer(&query), Ok(contents));
        for _ in 0..QUERIES_PER_STEP {
            let query = next_query(container);
            let expected = snapshot.answer(&query);
            self.compare("now", &query, &expected, run(&query, None).await);
            // Between two current reads, an old one must neither trust their caches nor spoil them.
            if let Some((then, earlier)) = container.history.choose(&mut container.grammar.random) {
                self.at_old_timestamps += 1;
                self.compare("at an old timestamp", &query, &earlier.answer(&query), run(&query, Some(*then)).await);
            }
            self.compare("when repeated", &query, &expected, run(&query, None).await);
        }
        container.history.push((now, snapshot));
    }

    /// Compares queries that must see the uncommitted writes of their transaction.
    pub(super) async fn of_uncommitted(&mut self, transaction: &Transaction, container: &mut Container) {
        let snapshot = container.snapshot();
        for _ in 0..QUERIES_PER_STEP {
            let query = next_query(container);
            let result = transaction.execute_with(&query, Vec::new(), options(None)).await;
            self.in_transactions += 1;
            self.compare("in a transaction", &query, &snapshot.answer(&query), result);
        }
    }

    fn compare(&mut self, when: &str, query: &str, expected: &Answer, result: Result<QueryResult, ClientError>) {
        let mut shards = Vec::new();
        let found: Answer = match result {
            Ok(result) => {
                shards = result.summary.shards;
                Ok(result.items.into_iter().map(|item| item.text).collect())
            }
            Err(ClientError::Refused { error, .. }) => {
                Err(error.get("xquery_code").map_or_else(|| format!("{error:?}"), str::to_owned))
            }
            Err(error) => panic!("{query}: {error}"),
        };
        self.total += 1;
        self.without_items += u64::from(expected.as_deref().unwrap_or_default().is_empty());
        self.paths.record(query, &shards);
        if found != *expected {
            self.differences += 1;
            let paths: Vec<&String> = shards.iter().map(|shard| &shard.found_by).collect();
            println!("DIFFERENT {when}: {query}\n  by {paths:?}\n  {}", difference(expected, &found));
        }
    }
}

fn options(at_timestamp: Option<u64>) -> QueryOptions {
    QueryOptions { at_timestamp, method: "text".to_owned(), ..QueryOptions::default() }
}

fn next_query(container: &mut Container) -> String {
    let random = &mut container.grammar.random;
    let recent = &container.queries[container.queries.len().saturating_sub(REPEATED_QUERIES_MAX)..];
    if let Some(query) = recent.choose(random).filter(|_| random.random_bool(0.3)) {
        return query.clone();
    }
    let query = container.query("«query»");
    container.queries.push(query.clone());
    query
}

fn difference(expected: &Answer, found: &Answer) -> String {
    let (Ok(expected), Ok(found)) = (expected, found) else { return format!("expected {expected:?}, found {found:?}") };
    let at = expected.iter().zip(found).take_while(|(one, other)| one == other).count();
    let shown = |items: &[String]| format!("{:?} of {} items", items.get(at), items.len());
    format!("at position {}: expected {}, found {}", at + 1, shown(expected), shown(found))
}
