//! The query service of a node on which two queries run. One node of its cluster does not answer.

use super::BEGUN_MS;
use phoenixmldb_proto::v1::*;
use phoenixmldb_proto::{ErrorClass, PublicError};
use phoenixmldb_types::Code;
use std::sync::LazyLock;
use tokio::sync::Barrier;
use tonic::{Request, Response, Status};

/// Variables of the scripts, and the queries that they name. The last one has ended.
pub(crate) const NAMED: [(&str, &str); 3] =
    [("SLOW", "65a1c0de4200011@node1"), ("SORTS", "65a1c0de4200012@node3"), ("ENDED_QUERY", "65a1c0de4200010@node1")];

/// Notified when the query `'endless'` has begun.
pub(crate) static ENDLESS: tokio::sync::Notify = tokio::sync::Notify::const_new();

/// The query `'slow'` waits here twice, and is then ended by an operator.
pub(crate) static SLOW_QUERY: LazyLock<Barrier> = LazyLock::new(|| Barrier::new(2));

pub(crate) struct RunningQueries;

#[tonic::async_trait]
impl QueryServiceStub for RunningQueries {
    type ExecuteStream = tokio_stream::Once<Result<ExecuteResponse, Status>>;
    type RunBulkUpdateStream = tokio_stream::Once<Result<BulkUpdateProgress, Status>>;

    /// A query about planets returns its own text, or lacks a context item. Every other one is ended by an operator.
    async fn execute(&self, request: Request<ExecuteRequest>) -> Result<Response<Self::ExecuteStream>, Status> {
        let text = request.into_inner().query;
        if text == "'endless'" {
            ENDLESS.notify_one();
            std::future::pending::<()>().await;
        }
        if text == "'slow'" {
            SLOW_QUERY.wait().await;
            SLOW_QUERY.wait().await;
        }
        if text.starts_with("count(//planet") {
            let absent = PublicError::new(Code::QueryDynamic, "the context item is absent");
            return Err(absent.with("xquery_code", "XPDY0002").with_class(ErrorClass::ContextItemAbsent).into());
        }
        if text.trim() == "isolation" {
            let updating = PublicError::new(Code::QueryStatic, "the query needs a transaction");
            return Err(updating.with("xquery_code", "XUST0001").into());
        }
        if text.contains("planet") {
            let items = vec![ResultItem { text, ..ResultItem::default() }];
            let answer = ExecuteResponse { items, summary: Some(QuerySummary::default()), ..Default::default() };
            return Ok(Response::new(tokio_stream::once(Ok(answer))));
        }
        let killed = PublicError::new(Code::QueryKilled, "an operator ended the query");
        let killed = killed.help("ask whoever runs the cluster before you send it again: it may have held up others");
        Ok(Response::new(tokio_stream::once(Err(killed.into()))))
    }

    async fn list_queries(&self, _: Request<ListQueriesRequest>) -> Result<Response<ListQueriesResponse>, Status> {
        let query = |(_, id): (&str, &str), age_ms: u64, timeout_ms: u64, text: &str| RunningQuery {
            id: id.to_owned(),
            node: id.split_once('@').unwrap().1.to_owned(),
            age_ms,
            timeout_ms,
            deadline_ms: BEGUN_MS + timeout_ms,
            peer_address: "10.0.0.9:50312".to_owned(),
            text: text.to_owned(),
            ..RunningQuery::default()
        };
        let slow = "for $o in collection('orders')//order,\n    $c in collection('customers')//customer\nreturn $o";
        // A terminal would clear its screen, and the list would have a row that is none.
        let sorts = "(: \u{1b}[2J\n65a1c0de4200099@node1  0.1s :) for $o in collection('orders') order by $o return $o";
        let queries = vec![
            query(NAMED[0], 102_400, 600_000, slow),
            RunningQuery {
                items: 1_200,
                bytes: 64_000,
                transaction_id: super::NAMED[0].1.to_owned(),
                ..query(NAMED[1], 2_340, 30_000, sorts)
            },
        ];
        Ok(Response::new(ListQueriesResponse { queries, missing_nodes: vec!["node2".to_owned()] }))
    }

    async fn list_query_statistics(
        &self,
        request: Request<ListQueryStatisticsRequest>,
    ) -> Result<Response<ListQueryStatisticsResponse>, Status> {
        let request = request.into_inner();
        let mut statistics = phoenixmldb_status::fixture::query_statistics();
        if request.order() == QueryOrder::Calls {
            statistics.shapes.sort_by_key(|shape| std::cmp::Reverse(shape.calls));
        }
        statistics.shapes.truncate(request.limit as usize);
        Ok(Response::new(statistics))
    }

    async fn kill_query(&self, request: Request<KillQueryRequest>) -> Result<Response<KillQueryResponse>, Status> {
        let id = request.into_inner().id;
        let refusal = match NAMED.iter().position(|(_, known)| *known == id) {
            Some(0 | 1) => return Ok(Response::new(KillQueryResponse {})),
            Some(_) => {
                let why = format!("query {id} does not run: it has ended, or never began");
                PublicError::new(Code::QueryNotFound, why).help("phoenixmldb-cluster queries")
            }
            None => {
                let rule = "names no query; an id is a number and a node, as 65a1c0de4200001@node1";
                PublicError::new(Code::InvalidArgument, format!("id: {id:?} {rule}"))
            }
        };
        Err(refusal.into())
    }
}
