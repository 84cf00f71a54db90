//! The query timeout and result limit that an operator has configured for a node.

use crate::error::{public_error, status};
use phoenixmldb_coordinator::CoordinatorError;
use phoenixmldb_query::QueryRequest;
use phoenixmldb_types::limits::{REQUEST_DEADLINE_MS_DEFAULT, REQUEST_DEADLINE_MS_MAX};
use std::time::Duration;
use tonic::Status;

/// Limits for the queries that a node coordinates.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct QueryLimits {
    /// The longest time that a query can run. It also shortens a caller's deadline, because the client library sends one
    /// with every call and a mere default would never apply.
    pub timeout: Option<Duration>,
    /// The maximum number of result items for a query that does not set its own.
    pub max_results: Option<u64>,
}

impl QueryLimits {
    /// How long a query can run whose caller has asked for this timeout.
    pub(super) fn time_for(self, asked: Option<Duration>) -> Duration {
        self.timeout.into_iter().chain(asked).min().unwrap_or(Duration::from_millis(REQUEST_DEADLINE_MS_DEFAULT))
    }

    /// How long a bulk update can take to select its documents. The caller's deadline is for a single batch.
    pub(super) fn time_for_selection(self) -> Duration {
        self.timeout.unwrap_or(Duration::from_millis(REQUEST_DEADLINE_MS_MAX))
    }

    pub(super) fn apply(self, mut query: QueryRequest) -> QueryRequest {
        if query.max_results == 0 {
            query.max_results = self.max_results.unwrap_or(0);
        }
        query
    }

    /// The status of a failed query. If the node's timeout ended it, a longer deadline would not help.
    pub(super) fn status(self, error: CoordinatorError) -> Status {
        if matches!(&error, CoordinatorError::Deadline { limit } if Some(*limit) == self.timeout) {
            return public_error(&error).help("raise query.defaultTimeout in the node's configuration file").into();
        }
        status(error)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_shorter_of_timeout_and_deadline_applies() {
        let limits = QueryLimits { timeout: Some(Duration::from_secs(60)), max_results: None };
        assert_eq!(limits.time_for(None), Duration::from_secs(60));
        for (deadline_s, expected_s) in [(5, 5), (90, 60)] {
            let asked = Some(Duration::from_secs(deadline_s));
            assert_eq!(limits.time_for(asked), Duration::from_secs(expected_s));
            assert_eq!(QueryLimits::default().time_for(asked), Duration::from_secs(deadline_s));
        }
    }

    #[test]
    fn a_query_can_override_the_result_limit() {
        let limits = QueryLimits { timeout: None, max_results: Some(10) };
        let applied = |max_results| limits.apply(QueryRequest { max_results, ..QueryRequest::default() }).max_results;
        assert_eq!([0, 5, 20].map(applied), [10, 5, 20]);
    }
}
