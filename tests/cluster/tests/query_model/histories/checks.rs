//! The queries that follow each step of a history.

use super::access_paths::AccessPaths;
use super::container::Container;
use crate::query_model::comparisons::Comparisons;
use phoenixmldb_client::{Client, Transaction};
use phoenixmldb_cluster_tests::answers::{Answer, Query, Reply};
use phoenixmldb_cluster_tests::drill_size;
use rand::RngExt;
use rand::seq::IndexedRandom;

/// How many of the latest queries may be repeated. The cache entries of earlier ones have probably been evicted.
const REPEATED_QUERIES_MAX: usize = 20;

#[derive(Debug, Default)]
pub(super) struct Checks {
    pub(super) comparisons: Comparisons,
    paths: AccessPaths,
    /// Asks in place of the client that has all labels, if containers have hidden documents.
    pub(super) restricted: Option<Client>,
}

impl Checks {
    /// Compares the contents, and then random queries, now and at earlier timestamps.
    pub(super) async fn of_committed(&mut self, client: &Client, container: &mut Container) {
        let snapshot = container.snapshot();
        let query = as_text(container.query("«contents»"));
        let contents = self.ask(&query, client).await;
        self.compare("now", &query, &snapshot.answer(&query.text), &contents);
        for _ in 0..queries_per_step() {
            let query = as_text(next_query(container));
            let expected = snapshot.answer(&query.text);
            let reply = self.ask(&query, client).await;
            self.compare("now", &query, &expected, &reply);
            // Between two current reads, an old one must neither trust their caches nor spoil them.
            if let Some((then, earlier)) = container.history.choose(&mut container.grammar.random) {
                let reply = self.ask(&query.at(Some(*then)), client).await;
                self.compare("at an old timestamp", &query, &earlier.answer(&query.text), &reply);
            }
            let reply = self.ask(&query, client).await;
            self.compare("when repeated", &query, &expected, &reply);
        }
        container.history.push((contents.timestamp(), snapshot));
    }

    /// Compares queries that must see the uncommitted writes of their transaction.
    pub(super) async fn of_uncommitted(&mut self, transaction: &Transaction, container: &mut Container) {
        let snapshot = container.snapshot();
        for _ in 0..queries_per_step() {
            let query = as_text(next_query(container));
            self.compare("in a transaction", &query, &snapshot.answer(&query.text), &query.ask_in(transaction).await);
        }
    }

    /// The access paths that no query has taken. A single rule is not expected to take them all.
    pub(super) fn missed_paths(&self) -> Vec<&'static str> {
        if chosen_rule().is_some() { Vec::new() } else { self.paths.never_taken() }
    }

    /// A restricted caller is not told its access paths. The caller who goes first takes the same ones, and fills their caches.
    async fn ask(&mut self, query: &Query, client: &Client) -> Reply {
        let reply = query.ask(client).await;
        let Some(restricted) = &self.restricted else { return reply };
        self.paths.record(&query.text, &reply);
        query.ask(restricted).await
    }

    fn compare(&mut self, when: &str, query: &Query, expected: &Answer, reply: &Reply) {
        self.paths.record(&query.text, reply);
        self.comparisons.with_model(when, query, expected, reply);
    }
}

/// The rule of the grammar that replaces `query`, to concentrate a run on one feature.
fn chosen_rule() -> Option<String> {
    std::env::var("PHOENIXMLDB_MODEL_RULE").ok()
}

fn queries_per_step() -> usize {
    drill_size(4, 10)
}

/// The model returns string values.
fn as_text(text: String) -> Query {
    let mut query = Query::new(text);
    "text".clone_into(&mut query.options.method);
    query
}

fn next_query(container: &mut Container) -> String {
    let random = &mut container.grammar.random;
    let recent = &container.queries[container.queries.len().saturating_sub(REPEATED_QUERIES_MAX)..];
    if let Some(query) = recent.choose(random).filter(|_| random.random_bool(0.3)) {
        return query.clone();
    }
    let query = container.query(&format!("«{}»", chosen_rule().as_deref().unwrap_or("query")));
    container.queries.push(query.clone());
    query
}
