//! `/app`: runs a stored endpoint with the caller's permissions.

use super::method_not_allowed;
use crate::auto_commit::{AutoCommit, Statement};
use crate::body::RequestBody;
use crate::context::Context;
use crate::endpoints::catalog::Match;
use crate::endpoints::definition::Definition;
use crate::media::{CSV, ContentType, FORM, preferences};
use crate::parameters::{Parameters, decode, quoted};
use crate::results::{Format, ResultWriter};
use axum::http::{Method, StatusCode, header};
use axum::response::{IntoResponse, Response};
use futures::StreamExt;
use phoenixmldb_proto::problem::Problem;
use phoenixmldb_proto::v1::{ExecuteRequest, Isolation, QueryOptions, TransactionExecuteRequest, Variable};
use phoenixmldb_types::Code;

/// The caller did not write the query, so its errors are the server's, unless it chose a status with `dbxml:http`.
pub(crate) fn as_endpoint_error(problem: Problem) -> Problem {
    let chosen = problem.error.get("http_status").and_then(|status| status.parse().ok());
    match (chosen, problem.error.code) {
        (Some(status), _) => problem.with_status(status),
        (None, Code::TooManyResults) => {
            problem.with_status(StatusCode::INTERNAL_SERVER_ERROR).help("return the items within one element or array")
        }
        (None, Code::QueryStatic | Code::QueryDynamic | Code::QueryLimit) => {
            problem.with_status(StatusCode::INTERNAL_SERVER_ERROR)
        }
        (None, _) => problem,
    }
}

async fn bind(
    context: &Context,
    body: &mut RequestBody,
    definition: &Definition,
    mut parameters: Vec<(String, String)>,
) -> Result<Vec<Variable>, Problem> {
    let owned = |(name, value): (&str, &str)| (name.to_owned(), value.to_owned());
    parameters.extend(context.parameters.iter().map(owned));
    let kind = ContentType::of(&context.headers);
    let text = body.read_text(&kind).await?;
    if text.is_empty() {
        return definition.bind(&parameters, None);
    }
    if definition.takes_body() {
        return definition.bind(&parameters, Some((&text, &kind)));
    }
    if kind.essence != FORM {
        return Err(Problem::invalid("this endpoint does not declare $body, so it accepts only form data as a body"));
    }
    parameters.extend(Parameters::parse(&text)?.iter().map(owned));
    definition.bind(&parameters, None)
}

/// Whether the caller prefers CSV to the endpoint's own media type. An endpoint ignores `Accept` otherwise.
fn prefers_csv(context: &Context, definition: &Definition) -> bool {
    let ranges = preferences(&context.headers, header::ACCEPT);
    let weight = |wanted: &str| ranges.iter().find(|(range, _)| range == wanted).map_or(0.0, |(_, weight)| *weight);
    // An endpoint that declares text/csv may build the text itself, so it is never overridden.
    weight(CSV) > weight(&definition.media_type.to_ascii_lowercase())
}

async fn run(context: &Context, definition: &Definition, variables: Vec<Variable>) -> Result<Response, Problem> {
    let query = definition.source.clone();
    let mut writer = ResultWriter::new(Format::Text);
    writer.text_media_type.clone_from(&definition.media_type);
    let mut options = None;
    if prefers_csv(context, definition) {
        writer = ResultWriter::new(Format::Csv);
        options = Some(QueryOptions { method: "csv".to_owned(), ..QueryOptions::default() });
    }
    if !definition.is_updating {
        let request = ExecuteRequest { query, variables, options, accepts_packed: true, profile: false };
        return writer.respond(context.services.queries().execute(request).await?.into_inner().boxed()).await;
    }
    let statement = Statement::Execute(TransactionExecuteRequest { query, variables, options, ..Default::default() });
    let committed = AutoCommit::single(statement, Isolation::Snapshot).run(context).await?;
    if committed.has_items() {
        return committed.respond(writer).await;
    }
    let mut response = StatusCode::NO_CONTENT.into_response();
    committed.describe(&mut response);
    Ok(response)
}

/// The caller must have been authenticated.
pub(crate) async fn invoke(context: Context, mut body: RequestBody) -> Result<Response, Problem> {
    let path = context.uri.path();
    let segments: Vec<String> = path.split('/').skip(2).map(decode).collect::<Result<_, _>>()?;
    let Match { endpoint, bindings } = context.catalog.find(&segments).await?.ok_or_else(|| {
        Problem::new(Code::DocumentNotFound, format!("no endpoint matches {}", quoted(path)))
            .help("GET /v1/endpoints lists the endpoints")
    })?;
    let definition = endpoint.definition.map_err(|problem| problem.with_status(StatusCode::INTERNAL_SERVER_ERROR))?;
    let method = if context.method == Method::HEAD { "GET" } else { context.method.as_str() };
    if !definition.methods().contains(&method) {
        return Ok(method_not_allowed(&context.method, definition.methods()));
    }
    let variables = bind(&context, &mut body, &definition, bindings).await?;
    run(&context, &definition, variables).await.map_err(as_endpoint_error)
}
