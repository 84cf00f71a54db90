//! Query execution, with buffered or streamed results, and management of running queries.
//!
//! A stream is not retried after it has returned an item.

use crate::binary::refusal;
use crate::error::is_transport;
use crate::leader_cache::RequestKind;
use crate::limits::MESSAGE_BYTES_MAX;
use crate::packed_items::unpack;
use crate::retry::is_outage;
use crate::sign_in::Channel;
use crate::{Client, ClientError, Code};
use futures::FutureExt;
use futures::future::BoxFuture;
use phoenixmldb_proto::PublicError;
use phoenixmldb_proto::v1::query_service_client::QueryServiceClient;
use phoenixmldb_proto::v1::{
    Consistency, DescribeContainerRequest, DescribeContainerResponse, DescriptionView, ExecuteRequest, ExecuteResponse,
    ExplainRequest, KillQueryRequest, ListQueriesRequest, ListQueriesResponse, ListQueryStatisticsRequest,
    ListQueryStatisticsResponse, QueryOptions, QueryOrder, QuerySummary, ResultItem, TypedValue, Variable,
};
use phoenixmldb_types::generation::COMPLETE_UPGRADE;
use tokio::time::Instant;
use tonic::Streaming;

/// The complete result of a query.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct QueryResult {
    /// The result items, in order.
    pub items: Vec<ResultItem>,
    /// The shards queried, the snapshot timestamp, the elapsed time, and whether the result is stale or partial.
    pub summary: QuerySummary,
}

/// A stream of result items. Dropping the stream cancels the query on every shard.
pub struct QueryStream {
    node: String,
    ready: std::collections::VecDeque<ResultItem>,
    stream: Streaming<ExecuteResponse>,
    summary: Option<QuerySummary>,
    /// Runs the query again. A node accepts a query before it knows whether it has a quorum, so its refusal can be the
    /// first message of the stream. `None` once there is a message.
    restart: Option<BoxFuture<'static, Result<Self, ClientError>>>,
    /// Whether `restart` is running. It is kept here so that [`Self::next`] stays cancel safe.
    is_restarting: bool,
}

impl QueryStream {
    /// Returns the next item, or `None` at the end. This method is cancel safe: dropping the future loses no item.
    ///
    /// An error means that the query failed and the items returned so far are incomplete.
    pub async fn next(&mut self) -> Result<Option<ResultItem>, ClientError> {
        loop {
            if let Some(item) = self.ready.pop_front() {
                return Ok(Some(item));
            }
            if self.is_restarting
                && let Some(restart) = &mut self.restart
            {
                let restarted = restart.await;
                self.restart = None;
                *self = restarted?;
                continue;
            }
            let (message, mut items) = (self.stream.message().await, Vec::new());
            match message.and_then(|message| message.map(|message| unpack(message, &mut items)).transpose()) {
                Ok(Some(summary)) => {
                    self.restart = None;
                    self.ready = items.into();
                    self.summary = summary.or_else(|| self.summary.take());
                }
                Ok(None) if self.summary.is_some() => return Ok(None),
                // Without its summary the stream was cut off, and the result is incomplete.
                Ok(None) => return Err(self.cut("the result ended without its summary".to_owned())),
                Err(status) if is_transport(&status) => return Err(self.cut(status.message().to_owned())),
                Err(status) => {
                    let error = Box::new(PublicError::from(status));
                    self.is_restarting = self.restart.is_some() && is_outage(error.code);
                    if !self.is_restarting {
                        return Err(ClientError::Refused { error, node: self.node.clone(), attempts: 1 });
                    }
                }
            }
        }
    }

    fn cut(&self, why: String) -> ClientError {
        ClientError::Unreachable { tried: vec![(self.node.clone(), why)] }
    }

    /// Like [`QueryResult::summary`]. `None` until [`QueryStream::next`] has returned `None`.
    #[must_use]
    pub fn summary(&self) -> Option<&QuerySummary> {
        self.summary.as_ref()
    }
}

/// Binds a vector of `f32` or `f64`, such as an embedding, to a variable. The query sees a sequence of `xs:double`.
#[must_use]
pub fn vector<T: Copy + Into<f64>>(name: &str, numbers: &[T]) -> Variable {
    let value = |&number: &T| {
        let number: f64 = number.into();
        TypedValue { r#type: "xs:double".to_owned(), value: format!("{number:e}").replace("inf", "INF") }
    };
    Variable { name: name.to_owned(), values: numbers.iter().map(value).collect() }
}

pub(crate) fn queries(channel: Channel) -> QueryServiceClient<Channel> {
    QueryServiceClient::new(channel).max_decoding_message_size(MESSAGE_BYTES_MAX)
}

fn execute_request(query: &str, variables: Vec<Variable>, options: QueryOptions) -> ExecuteRequest {
    ExecuteRequest { query: query.to_owned(), variables, options: Some(options), accepts_packed: true, profile: false }
}

fn with_consistency(mut message: ExecuteRequest, consistency: Consistency) -> ExecuteRequest {
    message.options.get_or_insert_default().set_consistency(consistency);
    message
}

fn consistency_of(message: &ExecuteRequest) -> Consistency {
    message.options.as_ref().map(QueryOptions::consistency).unwrap_or_default()
}

impl Client {
    /// Runs a query with default options and returns its complete result.
    ///
    /// Errors: `QUERY_STATIC` and `QUERY_DYNAMIC`, with the W3C error code and the position in the query;
    /// `TOO_MANY_RESULTS` above 10,000 items.
    pub async fn query(&self, query: &str) -> Result<QueryResult, ClientError> {
        self.query_with(query, Vec::new(), QueryOptions::default()).await
    }

    /// Runs a query and returns its complete result. An attempt that fails partway is retried from the start.
    ///
    /// In the options, `shard_key` selects the documents with that key in containers that have a shard key path, and does
    /// not restrict other containers. `allow_partial` skips unreachable shards, and `consistency` works as in
    /// [`crate::documents::ReadOptions`]. The summary describes how the query was executed, and whether it was stale.
    pub async fn query_with(
        &self,
        query: &str,
        variables: Vec<Variable>,
        options: QueryOptions,
    ) -> Result<QueryResult, ClientError> {
        let kind = RequestKind::of_query(query, &options);
        let message = execute_request(query, variables, options);
        let leader = self.strong_reader(kind, &message);
        let read = self.run_read(leader.as_deref(), consistency_of(&message), |channel, consistency| {
            let request = self.request(with_consistency(message.clone(), consistency));
            async move {
                let mut stream = queries(channel).execute(request).await?.into_inner();
                let mut result = QueryResult::default();
                let mut complete = false;
                while let Some(message) = stream.message().await? {
                    if let Some(summary) = unpack(message, &mut result.items)? {
                        result.summary = summary;
                        complete = true;
                    }
                }
                if complete {
                    Ok(result)
                } else {
                    Err(tonic::Status::unavailable("the result ended without its summary"))
                }
            }
        });
        let (result, _) = read.await?;
        if consistency_of(&message) != Consistency::Stale {
            self.inner.leaders.learn_home(kind, result.summary.home);
        }
        Ok(result)
    }

    /// Any node serves a stale read.
    fn strong_reader(&self, kind: RequestKind, message: &ExecuteRequest) -> Option<std::sync::Arc<str>> {
        (consistency_of(message) != Consistency::Stale).then(|| self.home_leader(kind)).flatten()
    }

    /// Starts a query and streams its items as they arrive. Use this for large or slow results.
    pub async fn query_stream(
        &self,
        query: &str,
        variables: Vec<Variable>,
        options: QueryOptions,
    ) -> Result<QueryStream, ClientError> {
        self.start_query(execute_request(query, variables, options)).await
    }

    /// Like [`Client::query_stream`], and the summary's `plan` has the actual rows and time of each operator.
    pub async fn profile(
        &self,
        query: &str,
        variables: Vec<Variable>,
        options: QueryOptions,
    ) -> Result<QueryStream, ClientError> {
        self.start_query(ExecuteRequest { profile: true, ..execute_request(query, variables, options) }).await
    }

    async fn start_query(&self, message: ExecuteRequest) -> Result<QueryStream, ClientError> {
        let deadline = Instant::now() + self.options().request_timeout;
        let mut stream = self.open_query(&message, false).await?;
        if self.options().retry_policy.max_retries > 0 || consistency_of(&message) == Consistency::Unspecified {
            let client = self.clone();
            let restart = async move {
                let client = client.with_timeout(deadline.saturating_duration_since(Instant::now()));
                client.open_query(&message, true).await
            };
            stream.restart = Some(restart.boxed());
        }
        Ok(stream)
    }

    /// With `awaits_message`, an attempt lasts until the first message, so that an error in its place is retried.
    async fn open_query(&self, message: &ExecuteRequest, awaits_message: bool) -> Result<QueryStream, ClientError> {
        let kind = message.options.as_ref().map(|options| RequestKind::of_query(&message.query, options));
        let leader = kind.and_then(|kind| self.strong_reader(kind, message));
        let started = self.run_read(leader.as_deref(), consistency_of(message), |channel, consistency| {
            let request = self.request(with_consistency(message.clone(), consistency));
            async move {
                let mut stream = queries(channel).execute(request).await?.into_inner();
                let first = if awaits_message { stream.message().await? } else { None };
                let mut items = Vec::new();
                let summary = first.map(|first| unpack(first, &mut items)).transpose()?.flatten();
                Ok((stream, items, summary))
            }
        });
        let ((stream, items, summary), node) = started.await?;
        Ok(QueryStream { node, ready: items.into(), stream, summary, restart: None, is_restarting: false })
    }

    /// Returns a human-readable query plan, showing which parts run on which shards.
    pub async fn explain(
        &self,
        query: &str,
        variables: Vec<Variable>,
        options: QueryOptions,
    ) -> Result<String, ClientError> {
        let message = ExplainRequest { query: query.to_owned(), variables, options: Some(options) };
        self.run(None, |channel| {
            let request = self.request(message.clone());
            async move { Ok(queries(channel).explain(request).await?.into_inner().plan) }
        })
        .await
    }

    /// Lists the queries running on all nodes, longest-running first, and any nodes that did not respond.
    pub async fn list_queries(&self) -> Result<ListQueriesResponse, ClientError> {
        self.run(None, |channel| {
            let request = self.request(ListQueriesRequest {});
            async move { Ok(queries(channel).list_queries(request).await?.into_inner()) }
        })
        .await
    }

    /// Returns what each query shape and endpoint has cost since the nodes started, summed over all nodes. The result has
    /// the first `limit` shapes in this order; 0 selects 20.
    ///
    /// Nodes that do not respond are listed in `missing_nodes`.
    pub async fn list_query_statistics(
        &self,
        order: QueryOrder,
        limit: u32,
    ) -> Result<ListQueryStatisticsResponse, ClientError> {
        let message = ListQueryStatisticsRequest { order: order.into(), limit };
        self.run(None, |channel| {
            let request = self.request(message);
            async move { Ok(queries(channel).list_query_statistics(request).await?.into_inner()) }
        })
        .await
    }

    /// Lists the paths of the XML and JSON documents whose names begin with `prefix`, with their counts, types and values.
    /// It reads one snapshot, needs the `query` permission, and is limited as a query is.
    pub async fn describe_container(
        &self,
        container: &str,
        prefix: &str,
    ) -> Result<DescribeContainerResponse, ClientError> {
        let (container, prefix) = (container.to_owned(), prefix.to_owned());
        self.describe_container_with(DescribeContainerRequest { container, prefix, ..Default::default() }).await
    }

    /// As [`Client::describe_container`], for a subtree or by element name.
    ///
    /// Errors: `UNSUPPORTED` if the request has a path or the view `NAMES`, and the node runs release 0.6.0.
    pub async fn describe_container_with(
        &self,
        message: DescribeContainerRequest,
    ) -> Result<DescribeContainerResponse, ClientError> {
        let call = |channel| {
            let request = self.request(message.clone());
            async move { Ok(queries(channel).describe_container(request).await?.into_inner()) }
        };
        let description = self.run(None, call).await?;
        let has_options = !message.path.is_empty() || message.view() == DescriptionView::Names;
        if has_options && description.view() == DescriptionView::Unspecified {
            let error = PublicError::new(Code::Unsupported, "the node cannot describe a subtree, or by element name");
            return Err(refusal(error.help(COMPLETE_UPGRADE)));
        }
        Ok(description)
    }

    /// Cancels a running query on all shards, given its ID from [`Client::list_queries`]. The query's client receives
    /// `QUERY_KILLED`. Killing the same query again succeeds.
    ///
    /// Errors: `QUERY_NOT_FOUND` if the query is no longer running; `REFUSED` if its coordinator does not respond.
    pub async fn kill_query(&self, id: &str) -> Result<(), ClientError> {
        let message = KillQueryRequest { id: id.to_owned() };
        self.run(None, |channel| {
            let request = self.request(message.clone());
            async move { queries(channel).kill_query(request).await.map(drop) }
        })
        .await
    }
}
