//! `QueryService`. Results arrive as a stream, with the summary in the last message. Operators list and end the running
//! queries of all nodes.

use super::context::{RequestContext, for_caller};
use super::describe::describe;
use super::query_limits::QueryLimits;
use super::query_statistics;
use super::wire::{consistency_from_wire, invalid, read_info};
use crate::error::status;
use crate::metrics::counters::{Method, NodeCounters};
use futures::{Stream, StreamExt};
use phoenixmldb_access::Call;
use phoenixmldb_coordinator::CoordinatorError;
use phoenixmldb_proto::PublicError;
use phoenixmldb_proto::deadline::limit;
use phoenixmldb_proto::v1::query_service_server::QueryService;
use phoenixmldb_proto::v1::{
    BulkUpdate, BulkUpdateProgress, BulkUpdateState, CompileRequest, CompileResponse, DescribeContainerRequest,
    DescribeContainerResponse, ExecuteRequest, ExecuteResponse, ExplainRequest, ExplainResponse, ExternalVariable,
    ItemRun, KillQueryRequest, KillQueryResponse, ListQueriesRequest, ListQueriesResponse, ListQueryStatisticsRequest,
    ListQueryStatisticsResponse, OutputForm, PackedItems, PrepareBulkUpdateRequest, PrepareBulkUpdateResponse,
    QueryHint, QueryOptions, QuerySummary, ResultItem, RunBulkUpdateRequest, RunningQuery, ShardStats, Variable,
};
use phoenixmldb_proto::violations;
use phoenixmldb_protocol::items::Style;
use phoenixmldb_protocol::query_info::{QueryId, QueryInfo};
use phoenixmldb_protocol::transport::ReadConsistency;
use phoenixmldb_query::limits::{ENDPOINT_VARIABLES_BYTES_MAX, VARIABLES_BYTES_MAX};
use phoenixmldb_query::{
    BulkLimits, BulkProgress, BulkRequest, BulkState, Hint, QueryCoordinator, QueryRequest, ResultPart, Summary, Value,
};
use phoenixmldb_types::Code;
use phoenixmldb_types::clock::Clock;
use phoenixmldb_xdm::types::Occurrence;
use phoenixmldb_xdm::{Limit, QName};
use phoenixmldb_xquery::interface::{self, Interface};
use phoenixmldb_xquery::web::Invocation;
use prost::Message;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response, Status};

pub struct QueryRpc {
    coordinator: QueryCoordinator,
    limits: QueryLimits,
    clock: Arc<dyn Clock>,
    counters: Arc<NodeCounters>,
}

impl QueryRpc {
    /// `clock` is used for `fn:current-dateTime()`, and tells how old a stale result is.
    #[must_use]
    pub fn new(
        coordinator: QueryCoordinator,
        limits: QueryLimits,
        clock: Arc<dyn Clock>,
        counters: Arc<NodeCounters>,
    ) -> Self {
        Self { coordinator, limits, clock, counters }
    }

    /// Starts a query. The stream counts it when it sends the summary or an error.
    async fn start(&self, request: Request<ExecuteRequest>) -> Result<<Self as QueryService>::ExecuteStream, Status> {
        let begun = tokio::time::Instant::now();
        let limits = self.limits;
        request.extensions().get::<Call>().inspect(|call| call.note_query(&request.get_ref().query));
        let context = RequestContext::of(&self.coordinator, &request)?;
        let (limit, peer_address) = (limits.time_for(context.timeout), context.client_address());
        let RequestContext { coordinator, endpoint, invocation, .. } = context;
        let ExecuteRequest { query, variables, options, accepts_packed: is_packed, profile } = request.into_inner();
        let consistency = consistency_from_wire(options.as_ref().map_or(0, |it| it.consistency), &coordinator)?;
        let query = query_from_wire(query, variables, options, invocation, self.clock.wall_ms())?;
        let query = limits.apply(QueryRequest { peer_address, endpoint, profile, consistency, ..query });
        let parts =
            self.coordinator.with(coordinator).query(query, limit).await.map_err(|error| limits.status(error))?;
        let (counters, clock) = (self.counters.clone(), self.clock.clone());
        let messages = ReceiverStream::new(parts).map(move |part| match part {
            Ok(part) => {
                if let ResultPart::Summary(summary) = &part {
                    counters.record_query(summary);
                    counters.record_answered(Method::Query, begun.elapsed());
                }
                Ok(result_to_wire(part, is_packed, clock.wall_ms()))
            }
            Err(error) => {
                let status = limits.status(error);
                counters.record_refused(Method::Query, &status);
                Err(status)
            }
        });
        Ok(Box::pin(messages))
    }

    fn request(
        &self,
        text: String,
        variables: Vec<Variable>,
        options: Option<QueryOptions>,
    ) -> Result<QueryRequest, Status> {
        query_from_wire(text, variables, options, None, self.clock.wall_ms())
    }
}

/// Errors: the variables are too large, or a value is not valid for its type.
pub(super) fn query_from_wire(
    text: String,
    variables: Vec<Variable>,
    options: Option<QueryOptions>,
    invocation: Option<Arc<Invocation>>,
    now_ms: u64,
) -> Result<QueryRequest, Status> {
    let options = options.unwrap_or_default();
    if options.parallel == Some(false) {
        let message = "parallel cannot be disabled: each shard evaluates its own part of a query";
        let help = "omit the option; to query a single shard, give a shard key";
        return Err(PublicError::new(Code::Unsupported, message).help(help).into());
    }
    let of_value = |value: &phoenixmldb_proto::v1::TypedValue| value.r#type.len() + value.value.len();
    let of_variable = |variable: &Variable| variable.name.len() + variable.values.iter().map(of_value).sum::<usize>();
    let bytes = variables.iter().map(of_variable).sum::<usize>();
    let max = if invocation.is_some() { ENDPOINT_VARIABLES_BYTES_MAX } else { VARIABLES_BYTES_MAX };
    if bytes > max {
        return Err(status(CoordinatorError::TooLarge { what: "the query's variables", bytes, max }));
    }
    let mut request = QueryRequest {
        text,
        variables: Vec::new(),
        structured_variables: Vec::new(),
        variable_bytes: 0,
        default_container: options.default_container,
        profile: false,
        is_read_only: false,
        hints: options.hints,
        endpoint: None,
        max_results: options.max_results,
        truncate: options.truncate,
        at: options.at_timestamp,
        consistency: if options.consistency == i32::from(phoenixmldb_proto::v1::Consistency::Stale) {
            ReadConsistency::Stale
        } else {
            ReadConsistency::Strong
        },
        shard_key: options.shard_key,
        allow_partial: options.allow_partial,
        collation: Some(options.collation).filter(|uri| !uri.is_empty()),
        skips_optimizer: options.optimize == Some(false),
        style: Style {
            method: options.method,
            indent: options.indent,
            json_nodes: options.json_nodes,
            value_types: options.value_types,
            field_delimiter: options.field_delimiter,
            escape_formulas: options.escape_formulas,
        },
        now_ms,
        peer_address: String::new(),
        invocation,
    };
    variables.iter().try_for_each(|variable| bind_variable(&mut request, variable))?;
    Ok(request)
}

/// The name of a variable is `local` or `Q{uri}local`.
fn bind_variable(request: &mut QueryRequest, variable: &Variable) -> Result<(), Status> {
    let name = match variable.name.strip_prefix("Q{").and_then(|rest| rest.split_once('}')) {
        Some((uri, local)) => QName::new("", uri, local),
        None => QName::new("", "", &*variable.name),
    };
    let values: Vec<Value<'_>> =
        variable.values.iter().map(|value| Value { type_name: &value.r#type, text: &value.value }).collect();
    request.bind(name, &values).map_err(|error| {
        let message = format!("variable ${}: {}", variable.name, error.message);
        let code = match Limit::of(&error) {
            Some(Limit::Memory) => Code::TooLarge,
            Some(Limit::NodeMemory) => Code::Overloaded,
            _ => Code::InvalidArgument,
        };
        PublicError::new(code, message).with("xquery_code", &error.code.local).into()
    })
}

fn external_variable_to_wire(variable: interface::ExternalVariable) -> ExternalVariable {
    let QName { uri, local, .. } = &variable.name;
    let occurrence = match variable.declared_type.occurrence {
        Occurrence::One => "",
        Occurrence::Empty | Occurrence::Optional => "?",
        Occurrence::Any => "*",
        Occurrence::AtLeastOne => "+",
    };
    ExternalVariable {
        name: if uri.is_empty() { local.to_string() } else { format!("Q{{{uri}}}{local}") },
        item_type: variable.declared_type.item.to_string(),
        occurrence: occurrence.to_owned(),
        has_default: variable.has_default,
    }
}

fn interface_to_wire(interface: Interface) -> CompileResponse {
    CompileResponse {
        library_namespace: interface.library_namespace.unwrap_or_default().to_string(),
        updating: interface.is_updating,
        variables: interface.variables.into_iter().map(external_variable_to_wire).collect(),
        output: interface.output.iter().map(|(name, value)| (name.local.to_string(), value.to_string())).collect(),
        rest_paths: interface.rest_paths.iter().map(ToString::to_string).collect(),
    }
}

fn hint_to_wire(Hint { code, message, help, line, column, namespace }: Hint) -> QueryHint {
    QueryHint { code: code.to_owned(), message, help, line, column, namespace }
}

fn summary_to_wire(summary: Summary, now_ms: u64) -> QuerySummary {
    let summary = summary.for_caller();
    QuerySummary {
        plan: summary.plan,
        items: summary.items,
        shards_queried: summary.shards_queried,
        shards_total: summary.shards_total,
        restricted_by: summary.restricted_by.to_owned(),
        read: Some(read_info(&summary.served, now_ms)),
        missing_shards: summary.missing.iter().map(|shard| shard.0).collect(),
        truncated: summary.truncated,
        documents_changed: summary.documents_changed,
        home: summary.home,
        warnings: violations::to_wire(summary.warnings),
        hints: summary.hints.into_iter().map(hint_to_wire).collect(),
        elapsed_us: summary.elapsed_us,
        shards: summary
            .shards
            .into_iter()
            .map(|(shard, done)| ShardStats {
                shard: shard.0,
                node: done.node,
                documents: done.documents,
                items: done.items,
                bytes: done.bytes,
                found_by: done.found_by,
                read_reason: done.read_reason,
                expected_documents: done.expected_documents,
                elapsed_us: done.elapsed_us,
            })
            .collect(),
    }
}

/// `is_packed`: the client understands packed items.
pub(super) fn result_to_wire(part: ResultPart, is_packed: bool, now_ms: u64) -> ExecuteResponse {
    let mut batch = match part {
        ResultPart::Items(batch) => batch,
        ResultPart::Summary(summary) => {
            return ExecuteResponse { summary: Some(summary_to_wire(summary, now_ms)), ..ExecuteResponse::default() };
        }
    };
    let read = batch.served.take().map(|served| read_info(&served, now_ms));
    let mut form = batch.form.take().map(|form| OutputForm {
        item_separator: form.item_separator,
        encoding: form.encoding,
        byte_order_mark: form.byte_order_mark,
        header: form.header,
    });
    if !is_packed {
        let items = batch.items().map(|(text, run)| ResultItem {
            text: text.to_owned(),
            kind: run.kind.clone(),
            document: run.document.clone(),
            form: form.take(),
        });
        return ExecuteResponse { items: items.collect(), read, ..ExecuteResponse::default() };
    }
    let runs =
        batch.runs.into_iter().map(|run| ItemRun { items: run.items as u64, kind: run.kind, document: run.document });
    let lengths = batch.lengths.into_iter().map(|length| length as u64).collect();
    let packed = PackedItems { text: batch.text.into(), lengths, runs: runs.collect(), form };
    ExecuteResponse { packed: Some(packed), read, ..ExecuteResponse::default() }
}

fn running_to_wire((id, query): (QueryId, QueryInfo), now_ms: u64) -> RunningQuery {
    let ms = |time: Duration| u64::try_from(time.as_millis()).unwrap_or(u64::MAX);
    let node = id.node.to_string();
    RunningQuery {
        id: id.to_string(),
        age_ms: ms(query.age),
        timeout_ms: ms(query.limit),
        deadline_ms: now_ms.saturating_add(ms(query.limit.saturating_sub(query.age))),
        items: query.items,
        bytes: query.bytes,
        peer_address: query.peer_address,
        transaction_id: query.transaction.map(|transaction| format!("{transaction}@{node}")).unwrap_or_default(),
        text: query.text,
        node,
    }
}

/// Errors: the update is missing, or has an invalid variable.
fn bulk_request_from_wire(update: Option<BulkUpdate>, now_ms: u64) -> Result<BulkRequest, Status> {
    let BulkUpdate { query, mut variables, default_container, shard_key, start_after, snapshot_isolation } =
        update.ok_or_else(|| invalid("update", "is required"))?;
    variables.sort_by(|one, other| one.name.cmp(&other.name));
    let encoded_variables = variables.iter().flat_map(Message::encode_length_delimited_to_vec).collect();
    let options = QueryOptions { default_container, shard_key, ..QueryOptions::default() };
    Ok(BulkRequest {
        query: query_from_wire(query, variables, Some(options), None, now_ms)?,
        encoded_variables,
        start_after,
        has_snapshot_isolation: snapshot_isolation,
    })
}

fn progress_to_wire(progress: BulkProgress) -> BulkUpdateProgress {
    let state = match progress.state {
        BulkState::Selecting => BulkUpdateState::Selecting,
        BulkState::Changing => BulkUpdateState::Changing,
        BulkState::Complete => BulkUpdateState::Complete,
    };
    BulkUpdateProgress {
        state: state.into(),
        batches: progress.batches,
        documents_processed: progress.documents_processed,
        documents_changed: progress.documents_changed,
        documents_remaining: progress.documents_remaining,
        last_document: progress.last_document,
        warnings: violations::to_wire(progress.warnings),
    }
}

#[phoenixmldb_types::boxed]
impl QueryService for QueryRpc {
    type ExecuteStream = Pin<Box<dyn Stream<Item = Result<ExecuteResponse, Status>> + Send>>;
    type RunBulkUpdateStream = Pin<Box<dyn Stream<Item = Result<BulkUpdateProgress, Status>> + Send>>;

    async fn execute(&self, request: Request<ExecuteRequest>) -> Result<Response<Self::ExecuteStream>, Status> {
        // The stream counts the query. A query that cannot start is counted here.
        let started = self.start(request).await;
        started.map(Response::new).inspect_err(|status| self.counters.record_refused(Method::Query, status))
    }

    async fn explain(&self, request: Request<ExplainRequest>) -> Result<Response<ExplainResponse>, Status> {
        let explained = async {
            let coordinator = for_caller(&self.coordinator, &request)?;
            let request = request.into_inner();
            let query = self.request(request.query, request.variables, request.options)?;
            let explained = self.coordinator.with(coordinator).explain(query).await.map_err(status)?;
            Ok(Response::new(ExplainResponse { plan: explained.plan, updating: explained.is_updating }))
        };
        self.counters.observe(Method::Explain, explained).await
    }

    async fn compile(&self, request: Request<CompileRequest>) -> Result<Response<CompileResponse>, Status> {
        let compiled = async {
            let coordinator = for_caller(&self.coordinator, &request)?;
            let limit = limit(&request);
            let interface = self
                .coordinator
                .with(coordinator)
                .compile_module(request.into_inner().module, limit)
                .await
                .map_err(status)?;
            Ok(Response::new(interface_to_wire(interface)))
        };
        self.counters.observe(Method::Explain, compiled).await
    }

    async fn describe_container(
        &self,
        request: Request<DescribeContainerRequest>,
    ) -> Result<Response<DescribeContainerResponse>, Status> {
        let described = describe(&self.coordinator, self.limits, self.clock.wall_ms(), request);
        self.counters.observe(Method::Container, described).await
    }

    async fn list_queries(
        &self,
        request: Request<ListQueriesRequest>,
    ) -> Result<Response<ListQueriesResponse>, Status> {
        let limit = limit(&request);
        let listed = async {
            let (queries, silent) = self.coordinator.all_queries(limit).await.map_err(status)?;
            let now_ms = self.clock.wall_ms();
            Ok(Response::new(ListQueriesResponse {
                queries: queries.into_iter().map(|query| running_to_wire(query, now_ms)).collect(),
                missing_nodes: silent.into_iter().map(|node| node.to_string()).collect(),
            }))
        };
        self.counters.observe(Method::RunningQueries, listed).await
    }

    async fn list_query_statistics(
        &self,
        request: Request<ListQueryStatisticsRequest>,
    ) -> Result<Response<ListQueryStatisticsResponse>, Status> {
        self.counters.observe(Method::RunningQueries, query_statistics::list(&self.coordinator, request)).await
    }

    async fn kill_query(&self, request: Request<KillQueryRequest>) -> Result<Response<KillQueryResponse>, Status> {
        let killed = async {
            let context = RequestContext::of(&self.coordinator, &request)?;
            let (id, by) = (&request.get_ref().id, context.client_address());
            self.coordinator.kill_query(id, context.limit()).await.map_err(status)?;
            tracing::info!(id, by, "query killed by an operator");
            Ok(Response::new(KillQueryResponse {}))
        };
        self.counters.observe(Method::RunningQueries, killed).await
    }

    async fn prepare_bulk_update(
        &self,
        request: Request<PrepareBulkUpdateRequest>,
    ) -> Result<Response<PrepareBulkUpdateResponse>, Status> {
        let prepared = async {
            let RequestContext { coordinator, timeout, .. } = RequestContext::of(&self.coordinator, &request)?;
            let limit = self.limits.time_for(timeout);
            let update = bulk_request_from_wire(request.into_inner().update, self.clock.wall_ms())?;
            coordinator.call().note_query(&update.query.text);
            let prepared =
                self.coordinator.with(coordinator).prepare_bulk_update(update, limit).await.map_err(status)?;
            let container = prepared.container.to_string();
            Ok(Response::new(PrepareBulkUpdateResponse { token: prepared.token, container }))
        };
        self.counters.observe(Method::Explain, prepared).await
    }

    async fn run_bulk_update(
        &self,
        request: Request<RunBulkUpdateRequest>,
    ) -> Result<Response<Self::RunBulkUpdateStream>, Status> {
        let started = async {
            let context = RequestContext::of(&self.coordinator, &request)?;
            let limits = BulkLimits {
                batch_documents: request.get_ref().batch_size,
                batch: self.limits.time_for(context.timeout),
                selection: self.limits.time_for_selection(),
            };
            let RunBulkUpdateRequest { update, token, .. } = request.into_inner();
            let mut update = bulk_request_from_wire(update, self.clock.wall_ms())?;
            update.query.peer_address = context.client_address();
            context.coordinator.call().note_query(&update.query.text);
            let messages = self
                .coordinator
                .with(context.coordinator)
                .run_bulk_update(update, token, limits)
                .await
                .map_err(status)?;
            let messages = ReceiverStream::new(messages).map(|message| message.map(progress_to_wire).map_err(status));
            Ok(Response::new(messages.boxed()))
        };
        // Counts the time until the stream starts, because the rest can take days.
        self.counters.observe(Method::Query, started).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use phoenixmldb_proto::v1::TypedValue;

    #[test]
    fn large_variables_are_refused() {
        let ask = |bytes: usize| {
            let half = || TypedValue { r#type: String::new(), value: "x".repeat(bytes / 2) };
            let variable = Variable { name: String::new(), values: vec![half(), half()] };
            query_from_wire("1".to_owned(), vec![variable], None, None, 0)
                .map_err(|refused| PublicError::from(&refused).code)
        };
        assert!(ask(VARIABLES_BYTES_MAX).is_ok());
        assert_eq!(ask(VARIABLES_BYTES_MAX + 2).unwrap_err(), Code::TooLarge);
    }
}
