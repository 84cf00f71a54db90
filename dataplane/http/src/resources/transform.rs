//! `?transform=` on a document: responds with the principal result of a stored XSLT stylesheet.

use super::documents::{self, Download};
use super::with_header;
use crate::body::RequestBody;
use crate::conditions::check_read_by_tag;
use crate::context::Context;
use crate::limits::{WARNING_CHARACTERS_MAX, WARNINGS_HEADER_BYTES_MAX};
use crate::parameters::{quoted, wrong_value};
use crate::results::{self, Messages};
use crate::{binary, json, variables, views, write_id};
use axum::http::{HeaderValue, header};
use axum::response::Response;
use futures::{StreamExt, TryStreamExt};
use phoenixmldb_proto::problem::Problem;
use phoenixmldb_proto::transform::{self, ResultDocument, Transformation};
use phoenixmldb_proto::v1::{
    DocumentFormat, ExecuteRequest, QueryOptions, ReadInfo, TransactionExecuteRequest, Variable,
};
use phoenixmldb_types::{Code, ContainerName, DocumentName, MediaType};
use phoenixmldb_xdm::names::is_ncname;
use phoenixmldb_xdm::serialize::Parameters;

/// Whether a read of a document has any parameter of a transformation.
fn is_requested(context: &Context) -> bool {
    context.parameters.text("transform").is_some() || context.parameters.variables().next().is_some()
}

fn check_address(container: &str, name: &str) -> Result<(), Problem> {
    let checked = ContainerName::parse(container).and_then(|_| DocumentName::parse(name));
    checked.map(drop).map_err(|error| Problem::invalid(error.to_string()))
}

fn query_variables(context: &Context) -> Result<Vec<Variable>, Problem> {
    let url = &context.parameters;
    let Some(stylesheet) = url.text("transform") else {
        let problem = Problem::invalid("var.NAME sets a stylesheet parameter, but the request has no stylesheet");
        return Err(problem.help("add transform=CONTAINER/NAME"));
    };
    if stylesheet.split_once('/').is_none_or(|(container, name)| check_address(container, name).is_err()) {
        let problem = wrong_value("transform", stylesheet, "the container and name of a stored stylesheet");
        return Err(problem.help("store the stylesheet as a document, and name it as in transform=styles/page.xsl"));
    }
    if let Some(name) = ["format", "shardKey"].into_iter().find(|name| url.text(name).is_some()) {
        return Err(Problem::invalid(format!("{name} cannot be combined with transform")).help(format!("omit {name}")));
    }
    if let Some((name, _)) = url.variables().find(|(name, _)| !is_ncname(transform::split_name(name).1)) {
        let problem = Problem::invalid(format!("{} is not a valid name for a stylesheet parameter", quoted(name)));
        return Err(problem.help("write var.NAME, or var.Q{URI}NAME for a name in a namespace"));
    }
    check_address(&context.container(), &context.name())?;
    let source = &format!("{}/{}", context.container(), context.name());
    let parameters = &variables::from_parameters(url.variables());
    Ok(Transformation { source, stylesheet, parameters, directory: "", with_secondary: false }.variables())
}

async fn start(context: &Context) -> Result<Messages, Problem> {
    let (query, variables) = (transform::QUERY.to_owned(), query_variables(context)?);
    let options = Some(QueryOptions {
        consistency: context.parameters.consistency()?.into(),
        at_timestamp: context.parameters.number("at")?,
        ..transform::options()
    });
    let Some(transaction_id) = context.transaction()? else {
        let request = ExecuteRequest { query, variables, options, ..Default::default() };
        return Ok(context.services.execute(request).await?.into_inner().boxed());
    };
    let request = TransactionExecuteRequest { transaction_id, query, variables, options, ..Default::default() };
    Ok(results::of_transaction(context.services.transaction_execute(request).await?.into_inner()))
}

struct Transformed {
    result: ResultDocument,
    warnings: Vec<String>,
    read: Option<ReadInfo>,
}

/// The number of warnings, and the beginnings of as many as fit.
fn warnings_header(warnings: &[String]) -> HeaderValue {
    let header = |shown: usize| {
        let first: Vec<String> =
            warnings[..shown].iter().map(|text| text.chars().take(WARNING_CHARACTERS_MAX).collect()).collect();
        json::header_value(&serde_json::json!({ "count": warnings.len(), "first": first }))
    };
    header((1..=warnings.len()).take_while(|shown| header(*shown).len() <= WARNINGS_HEADER_BYTES_MAX).count())
}

async fn run(context: &Context) -> Result<Transformed, Problem> {
    let mut messages = start(context).await?;
    let (mut items, mut summary) = (Vec::new(), None);
    while let Some(message) = messages.try_next().await? {
        items.extend(message.items);
        summary = message.summary.or(summary);
    }
    let summary = summary.ok_or_else(|| Problem::new(Code::Internal, "the result of the query is incomplete"))?;
    let warnings = transform::warnings(&items);
    let principal = transform::results(items).into_iter().find(|result| result.uri.is_none()).ok_or_else(|| {
        Problem::new(Code::QueryDynamic, "the stylesheet produced only secondary results, which a GET cannot return")
            .help("write them to files with phoenixmldb-cluster transform --output-dir, or call fn:transform")
    })?;
    Ok(Transformed { result: principal, warnings, read: summary.read })
}

/// Adapts the error of a query that the caller has not written.
async fn explained(context: &Context, mut problem: Problem) -> Problem {
    // To a query, a missing document is one dynamic error among others.
    if problem.error.get("xquery_code") == Some("FODC0002")
        && let Err(missing) = Box::pin(Download::open(context, DocumentFormat::Unspecified)).await
        && matches!(missing.error.code, Code::ContainerNotFound | Code::DocumentNotFound)
    {
        return missing;
    }
    if problem.error.get("module").is_none() {
        problem.error.metadata.retain(|key, _| key != "line" && key != "column");
    }
    if problem.error.get("xquery_code").is_some() && problem.error.help.is_empty() {
        return problem.help("check the stylesheet, its parameters and the documents that it reads");
    }
    problem
}

/// The charset is that of the bytes, whatever the declared media type says.
fn content_type(result: &ResultDocument) -> Result<MediaType, Problem> {
    let is_charset = |part: &&str| part.trim_start().to_ascii_lowercase().starts_with("charset=");
    let declared: Vec<&str> = result.media_type.split(';').filter(|part| !is_charset(part)).collect();
    let text = format!("{}; charset={}", declared.join(";"), result.encoding.to_ascii_lowercase());
    MediaType::parse(&text).map_err(|_| {
        Problem::new(Code::QueryDynamic, format!("{} is not a valid media type", quoted(&result.media_type)))
            .help("set the media-type of xsl:output to a value such as text/html")
    })
}

/// Reads a document, through a stylesheet if the request names one.
pub(crate) async fn get(context: Context, _: RequestBody) -> Result<Response, Problem> {
    if is_requested(&context) { Box::pin(respond(context)).await } else { documents::read(context).await }
}

async fn respond(context: Context) -> Result<Response, Problem> {
    let Transformed { result, warnings, read } = match Box::pin(run(&context)).await {
        Ok(outcome) => outcome,
        Err(problem) => return Err(explained(&context, problem).await),
    };
    let content_type = content_type(&result)?;
    let ResultDocument { encoding, byte_order_mark, text, .. } = result;
    let bytes = Parameters { encoding, byte_order_mark, ..Parameters::default() }.encode(text, true);
    // A stylesheet can read any document and the clock, so no version identifies its result.
    let digest = write_id::digest([content_type.as_str().as_bytes(), bytes.as_slice()]);
    let tag = digest[..8].iter().fold(0, |tag, byte| tag << 8 | u64::from(*byte));
    let mut response = Response::new(bytes.into());
    check_read_by_tag(&context, &mut response, tag)?;
    views::set_read_headers(&mut response, read.as_ref());
    if !warnings.is_empty() {
        response.headers_mut().insert("phoenixml-transform-warnings", warnings_header(&warnings));
    }
    let response = with_header(response, header::CONTENT_SECURITY_POLICY, binary::SANDBOX);
    Ok(with_header(response, header::CONTENT_TYPE, content_type.as_str()))
}
