//! What operators do with running queries: list those of all nodes, end one, and read what past ones have cost.

use crate::coordinator::QueryCoordinator;
use crate::limits::QUERIES_ANSWER_MS_MAX;
use futures::StreamExt;
use phoenixmldb_access::Permission;
use phoenixmldb_coordinator::limits::FAN_OUT_MAX;
use phoenixmldb_protocol::calls::{KillQuery, ListQueries, SumQueries};
use phoenixmldb_protocol::error::CoordinatorError;
use phoenixmldb_protocol::query_info::{QueryId, QueryInfo};
use phoenixmldb_protocol::query_totals::QueryTotals;
use phoenixmldb_types::{MapNode, NodeName, boxed};
use std::cmp::Reverse;
use std::time::Duration;
use tokio::time::Instant;

/// Another node is asked for that long at most.
fn answer_limit(limit: Duration) -> Duration {
    limit.min(Duration::from_millis(QUERIES_ANSWER_MS_MAX))
}

impl QueryCoordinator {
    /// The running queries that this node coordinates, oldest first.
    #[must_use]
    pub fn own_queries(&self) -> Vec<QueryInfo> {
        self.running_queries().list()
    }

    /// The running queries of all nodes, the longest running first, and the nodes that do not answer.
    #[boxed]
    pub async fn all_queries(
        &self,
        limit: Duration,
    ) -> Result<(Vec<(QueryId, QueryInfo)>, Vec<NodeName>), CoordinatorError> {
        let (map, transport, limit) = (self.router().map()?, self.transport(), answer_limit(limit));
        let nodes: Vec<MapNode> = map.nodes.iter().filter(|node| node.data).cloned().collect();
        let asked = futures::stream::iter(nodes).map(|node| async move {
            if node.name == *self.router().own() {
                return (node.name, Ok(self.own_queries()));
            }
            let answer = transport.ask(&node, ListQueries, limit).await;
            (node.name, answer)
        });
        let answers: Vec<_> = asked.buffer_unordered(FAN_OUT_MAX).collect().await;
        let (mut queries, mut silent) = (Vec::new(), Vec::new());
        for (node, answer) in answers {
            match answer {
                Ok(running) => queries.extend(
                    running.into_iter().map(|query| (QueryId { number: query.number, node: node.clone() }, query)),
                ),
                Err(_) => silent.push(node),
            }
        }
        queries.sort_by_key(|(_, query)| (Reverse(query.age), query.number));
        silent.sort();
        Ok((queries, silent))
    }

    /// What the queries that this node has coordinated have cost.
    #[must_use]
    pub fn own_query_totals(&self) -> QueryTotals {
        self.shape_statistics().totals(Instant::now())
    }

    /// What the queries of all nodes have cost, and the nodes that do not answer.
    #[boxed]
    pub async fn all_query_totals(&self, limit: Duration) -> Result<(QueryTotals, Vec<NodeName>), CoordinatorError> {
        let map = self.router().map()?;
        let others: Vec<MapNode> =
            map.nodes.iter().filter(|node| node.data && node.name != *self.router().own()).cloned().collect();
        let asked = futures::stream::iter(others).map(|node| async move {
            let answer = self.transport().ask(&node, SumQueries, answer_limit(limit)).await;
            (node.name, answer)
        });
        let mut answers = asked.buffer_unordered(FAN_OUT_MAX);
        let mut totals = self.own_query_totals();
        let mut missing = Vec::new();
        while let Some((node, answer)) = answers.next().await {
            match answer {
                Ok(other) => totals.merge(other),
                Err(_) => missing.push(node),
            }
        }
        missing.sort();
        // The name of a document is data, which `monitor` alone does not reveal.
        if !self.may(Permission::Query) {
            totals.hide_document_names();
        }
        Ok((totals, missing))
    }

    /// Ends a query that this node coordinates, on all shards. Its caller gets [`CoordinatorError::QueryKilled`]. Returns
    /// false if the query does not run; true also if an operator has ended it before.
    #[must_use]
    pub fn kill_own_query(&self, number: u64) -> bool {
        self.running_queries().kill(number)
    }

    /// Ends a query that any node coordinates, as [`QueryCoordinator::kill_own_query`].
    ///
    /// Errors: `id` names no query; the query does not run; its node does not answer.
    #[boxed]
    pub async fn kill_query(&self, id: &str, limit: Duration) -> Result<(), CoordinatorError> {
        let id: QueryId = id.parse().map_err(|rule| CoordinatorError::Field { field: "id", rule })?;
        let has_ended = if id.node == *self.router().own() {
            self.kill_own_query(id.number)
        } else if let Some(node) = self.router().map()?.node(&id.node) {
            let answer = self.transport().ask(node, KillQuery(id.number), answer_limit(limit)).await;
            answer.map_err(|error| CoordinatorError::QueryOutOfReach {
                id: id.to_string(),
                node: id.node.to_string(),
                reason: error.to_string(),
            })?
        } else {
            false
        };
        if has_ended { Ok(()) } else { Err(CoordinatorError::QueryNotFound { id: id.to_string() }) }
    }
}
