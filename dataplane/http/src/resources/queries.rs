//! `/v1/query`, `/v1/update`, `/v1/explain` and `/v1/queries`.

use crate::auto_commit;
use crate::body::RequestBody;
use crate::context::{Context, not_in_transaction};
use crate::json::{self, without_nulls};
use crate::media::{ContentType, JSON, XQUERY};
use crate::parameters::{self, wrong_value};
use crate::results::{self, Format, Messages, ResultWriter};
use crate::views::non_empty;
use crate::{headers, variables, write_id};
use axum::http::{HeaderValue, Method, StatusCode, header};
use axum::response::{IntoResponse, Response};
use futures::StreamExt;
use phoenixmldb_proto::local::{Script, Step};
use phoenixmldb_proto::problem::Problem;
use phoenixmldb_proto::v1::{
    Consistency, ExecuteRequest, ExplainRequest, KillQueryRequest, ListQueriesRequest, QueryOptions, RunningQuery,
    TransactionExecuteRequest, Variable, WriteId,
};
use phoenixmldb_types::Code;
use phoenixmldb_xdm::serialize::csv_layout::Layout;
use serde::Deserialize;
use serde_json::value::RawValue;
use serde_json::{Value, json};

const METHODS: [&str; 8] = ["auto", "xml", "json", "text", "adaptive", "html", "xhtml", "csv"];

/// These are preferences (RFC 7240) and not parameters, so that a client can send them to nodes that do not know them.
const VALUE_TYPES: &str = "value-types";
const SHORT_SUMMARY: &str = "short-summary";

/// The default of `maxResults`, which the skipped items must not use up.
const RESULTS_AFTER_OFFSET: u64 = 10_000;

/// A JSON request. Its members override the URL parameters.
#[derive(Deserialize, Default)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct Members {
    query: String,
    variables: Option<Box<RawValue>>,
    container: Option<String>,
    limit: Option<u64>,
    offset: Option<u64>,
    max_results: Option<u64>,
    allow_partial: Option<bool>,
    collation: Option<String>,
    optimize: Option<bool>,
    parallel: Option<bool>,
    method: Option<String>,
    indent: Option<bool>,
    json_nodes: Option<bool>,
    hints: Option<bool>,
    field_delimiter: Option<String>,
    escape_formulas: Option<bool>,
    consistency: Option<String>,
    at: Option<String>,
    shard_key: Option<String>,
    isolation: Option<String>,
}

struct Query {
    text: String,
    variables: Vec<Variable>,
    options: QueryOptions,
    offset: u64,
    isolation: Option<String>,
    is_json_request: bool,
}

impl Query {
    async fn read(context: &Context, body: &mut RequestBody) -> Result<Self, Problem> {
        if context.method != Method::POST {
            let query = context.parameters.string("query");
            let query = query.ok_or_else(|| Problem::invalid("the parameter query is missing"))?;
            return Self::new(context, Members { query, ..Members::default() }, false);
        }
        let kind = ContentType::of(&context.headers);
        kind.require(&context.method, &[XQUERY, JSON])?;
        let text = body.read_text(&kind).await?;
        let members = if kind.is_json() {
            json::parse(&text, "the request body")?
        } else {
            Members { query: text, ..Members::default() }
        };
        Self::new(context, members, kind.is_json())
    }

    fn new(context: &Context, members: Members, is_json_request: bool) -> Result<Self, Problem> {
        let url = &context.parameters;
        let positive = |name: &str, member: Option<u64>| match member.or(url.number(name)?) {
            Some(0) => Err(wrong_value(name, "0", "a positive integer")),
            count => Ok(count),
        };
        let limit = positive("limit", members.limit)?;
        let offset = members.offset.or(url.number("offset")?).unwrap_or(0);
        let count =
            limit.or(positive("maxResults", members.max_results)?).or((offset > 0).then_some(RESULTS_AFTER_OFFSET));
        let method = members.method.or(url.string("method"));
        if let Some(method) = method.as_deref().filter(|method| !METHODS.contains(method)) {
            return Err(wrong_value("method", method, &format!("one of {}", METHODS.join(", "))));
        }
        let field_delimiter = members.field_delimiter.or(url.string("fieldDelimiter"));
        if let Some(text) = &field_delimiter {
            Layout::parse_delimiter(text).map_err(|valid| wrong_value("fieldDelimiter", text, valid))?;
        }
        let optional_flag = |name: &str| url.text(name).map(|_| url.flag(name)).transpose();
        let options = QueryOptions {
            shard_key: members.shard_key.or(url.string("shardKey")),
            default_container: members.container.or(url.string("container")).unwrap_or_default(),
            consistency: parameters::consistency(members.consistency.as_deref().or(url.text("consistency")))?.into(),
            max_results: count.map_or(0, |count| count.saturating_add(offset)),
            truncate: limit.is_some(),
            allow_partial: members.allow_partial.unwrap_or(url.flag("allowPartial")?),
            method: method.unwrap_or_default(),
            at_timestamp: members
                .at
                .as_deref()
                .or(url.text("at"))
                .map(|at| parameters::number("at", at))
                .transpose()?,
            indent: members.indent.unwrap_or(url.flag("indent")?),
            json_nodes: members.json_nodes.unwrap_or(url.flag("jsonNodes")?),
            value_types: false,
            hints: members.hints.unwrap_or(url.flag("hints")?),
            field_delimiter: field_delimiter.unwrap_or_default(),
            escape_formulas: members.escape_formulas.or(optional_flag("escapeFormulas")?),
            collation: members.collation.or(url.string("collation")).unwrap_or_default(),
            optimize: members.optimize.or(optional_flag("optimize")?),
            parallel: members.parallel.or(optional_flag("parallel")?),
        };
        let variables = variables::from_request(members.variables.as_deref(), url.variables())?;
        let isolation = members.isolation.or(url.string("isolation"));
        Ok(Self { text: members.query, variables, options, offset, isolation, is_json_request })
    }

    /// Chooses the format of the response, and the serialization method that suits it.
    fn negotiate(&mut self, context: &Context) -> Result<ResultWriter, Problem> {
        let format = match self.options.method.as_str() {
            "csv" => Format::of_csv(&context.headers),
            _ => Format::negotiate(&context.headers, self.is_json_request)?,
        };
        if format.is_csv() {
            if !["", "csv"].contains(&self.options.method.as_str()) {
                return Err(wrong_value("method", &self.options.method, "csv, because the request accepts text/csv"));
            }
            self.options.method = "csv".to_owned();
        }
        if self.options.method.is_empty() && format != Format::Text {
            self.options.method = "auto".to_owned();
        }
        let has_csv_options = !self.options.field_delimiter.is_empty() || self.options.escape_formulas.is_some();
        if has_csv_options && self.options.method != "csv" {
            return Err(Problem::invalid("fieldDelimiter and escapeFormulas apply only to CSV").help("add method=csv"));
        }
        let mut writer = ResultWriter::new(format);
        writer.offset = self.offset;
        writer.embeds_nodes = self.options.method == "auto";
        Ok(writer)
    }

    fn reject_isolation(&self) -> Result<(), Problem> {
        match self.isolation {
            Some(_) => Err(Problem::invalid("isolation applies only to an update that runs in its own transaction")),
            None => Ok(()),
        }
    }

    /// The call for a transaction, without its id.
    fn into_statement(self) -> Result<TransactionExecuteRequest, Problem> {
        if self.options.at_timestamp.is_some() || self.options.consistency() != Consistency::Unspecified {
            return Err(not_in_transaction("at or consistency"));
        }
        let options = Some(self.options);
        Ok(TransactionExecuteRequest { query: self.text, variables: self.variables, options, ..Default::default() })
    }

    async fn run(self, context: &Context) -> Result<Messages, Problem> {
        self.reject_isolation()?;
        let (query, variables, options) = (self.text, self.variables, Some(self.options));
        let request = ExecuteRequest { query, variables, options, accepts_packed: true, profile: false };
        Ok(context.services.execute(request).await?.into_inner().boxed())
    }

    async fn run_in(
        self,
        context: &Context,
        transaction_id: String,
        write_id: Option<WriteId>,
        read_only: bool,
    ) -> Result<Messages, Problem> {
        self.reject_isolation()?;
        let request = TransactionExecuteRequest { transaction_id, write_id, read_only, ..self.into_statement()? };
        Ok(results::of_transaction(context.services.transaction_execute(request).await?.into_inner()))
    }
}

/// Words the rejection of an updating query for this interface.
fn with_update_route(problem: Problem) -> Problem {
    if problem.error.get("needs") != Some("update") {
        return problem;
    }
    Problem::new(Code::QueryStatic, "this query updates documents, and /v1/query is read-only")
        .help("send it to POST /v1/update")
        .with("xquery_code", "XUST0001")
        .with("needs", "update")
}

pub(crate) async fn query(context: Context, mut body: RequestBody) -> Result<Response, Problem> {
    let mut query = Query::read(&context, &mut body).await?;
    let mut writer = query.negotiate(&context)?;
    let preferences = headers::list(&context.headers, "Prefer");
    let names = preferences.iter().filter_map(|preference| preference.split([';', '=']).next());
    let prefers = |name: &str| names.clone().any(|it| it.trim_end().eq_ignore_ascii_case(name));
    query.options.value_types = prefers(VALUE_TYPES);
    writer.omits_shards = prefers(SHORT_SUMMARY);
    let messages = match context.transaction()? {
        Some(transaction_id) => query.run_in(&context, transaction_id, None, true).await,
        None => query.run(&context).await,
    };
    let mut response = writer.respond(messages.map_err(with_update_route)?).await?;
    response.headers_mut().insert(header::VARY, HeaderValue::from_static("Accept, Prefer"));
    Ok(response)
}

pub(crate) async fn update(context: Context, mut body: RequestBody) -> Result<Response, Problem> {
    let mut query = Query::read(&context, &mut body).await?;
    let mut writer = query.negotiate(&context)?;
    if let Some(transaction_id) = context.transaction()? {
        let write_id = write_id::of(&context).await?;
        return writer.respond(query.run_in(&context, transaction_id, write_id, false).await?).await;
    }
    let isolation = parameters::isolation(query.isolation.as_deref())?;
    let update = Script::single(Step::Execute(query.into_statement()?), isolation);
    let needs_replay = context.parameters.flag("replayable")?;
    let committed = auto_commit::run(&context, Script { needs_replay, ..update }).await?;
    writer.commit_timestamp = Some(committed.commit.commit_timestamp);
    auto_commit::respond(committed, writer).await
}

pub(crate) async fn explain(context: Context, mut body: RequestBody) -> Result<Response, Problem> {
    let query = Query::read(&context, &mut body).await?;
    let request = ExplainRequest { query: query.text, variables: query.variables, options: Some(query.options) };
    let explained = context.services.explain(request).await?.into_inner();
    Ok(json::ok(&json!({ "plan": explained.plan, "updating": explained.updating })))
}

fn running(query: &RunningQuery) -> Value {
    without_nulls(json!({
        "id": query.id,
        "node": query.node,
        "ageMs": query.age_ms,
        "timeoutMs": query.timeout_ms,
        "items": query.items,
        "bytes": query.bytes,
        "peerAddress": query.peer_address,
        "transaction": non_empty(&query.transaction_id),
        "text": query.text,
    }))
}

pub(crate) async fn list(context: Context, _: RequestBody) -> Result<Response, Problem> {
    let listed = context.services.list_queries(ListQueriesRequest {}).await?.into_inner();
    let queries: Value = listed.queries.iter().map(running).collect();
    Ok(json::ok(&json!({ "queries": queries, "missingNodes": listed.missing_nodes })))
}

pub(crate) async fn kill(context: Context, _: RequestBody) -> Result<Response, Problem> {
    context.services.kill_query(KillQueryRequest { id: context.name() }).await?;
    Ok(StatusCode::NO_CONTENT.into_response())
}
