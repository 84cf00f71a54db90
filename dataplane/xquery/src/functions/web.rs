//! The functions of HTTP endpoints: `request:` and `rest:` read the request, and `web:` builds responses.

use super::args::{Args, each_text, strings};
use super::database::status_code;
use super::signature::{Depends, FunctionEntry, function};
use super::uri::encode_component;
use crate::context::{DATABASE_NAMESPACE, OUTPUT_NAMESPACE, REST_NAMESPACE};
use crate::eval::CallContext;
use crate::web::{HTTP_NAMESPACE, INVALID_RESPONSE, REQUEST_NAMESPACE, Request, WEB_NAMESPACE, marked};
use phoenixmldb_xdm::error::{Error, Result, fail, quoted};
use phoenixmldb_xdm::{Atomic, EventSink, Node, QName, Sequence, SinkError, Str, TreeBuilder};
use std::collections::HashSet;

type Run = fn(&mut CallContext<'_>, Vec<Sequence>) -> Result<Sequence>;

/// Only the coordinator knows the request, so shards must not evaluate these.
const fn of_request(
    namespace: &'static str,
    local: &'static str,
    params: &'static [&'static str],
    result: &'static str,
    run: Run,
) -> FunctionEntry {
    function(namespace, local, params, result, run).depends(Depends::Documents)
}

const NAME_AND_DEFAULT: &[&str] = &["xs:string", "xs:string*"];
const URL: &[&str] = &["xs:string", "map(*)", "xs:string"];

pub(super) const TABLE: &[FunctionEntry] = &[
    of_request(DATABASE_NAMESPACE, "user", &[], "xs:string?", |ctx, _| Ok(strings(ctx.dynamic().resolver.user()))),
    of_request(REST_NAMESPACE, "base-uri", &[], "xs:anyURI", |ctx, _| Ok(any_uri(&paths(ctx)?.base_path))),
    of_request(REST_NAMESPACE, "build-absolute-uri", &["xs:anyAtomicType+"], "xs:anyURI", build_absolute_uri),
    of_request(REST_NAMESPACE, "uri", &[], "xs:anyURI", |ctx, _| Ok(any_uri(&paths(ctx)?.path))),
    of_request(REQUEST_NAMESPACE, "method", &[], "xs:string", |ctx, _| Ok(strings([request(ctx)?.method.as_str()]))),
    of_request(REQUEST_NAMESPACE, "path", &[], "xs:string", |ctx, _| Ok(strings([request(ctx)?.path.as_str()]))),
    of_request(REQUEST_NAMESPACE, "query", &[], "xs:string?", |ctx, _| Ok(strings(request(ctx)?.query.as_deref()))),
    of_request(REQUEST_NAMESPACE, "parameter", NAME_AND_DEFAULT, "xs:string*", |ctx, args| {
        values(&request(ctx)?.parameters, args, str::eq)
    })
    .required(1),
    of_request(REQUEST_NAMESPACE, "header", NAME_AND_DEFAULT, "xs:string*", |ctx, args| {
        values(&request(ctx)?.headers, args, str::eq_ignore_ascii_case)
    })
    .required(1),
    of_request(REQUEST_NAMESPACE, "cookie", NAME_AND_DEFAULT, "xs:string*", |ctx, args| {
        values(&request(ctx)?.cookies, args, str::eq)
    })
    .required(1),
    of_request(REQUEST_NAMESPACE, "parameter-names", &[], "xs:string*", |ctx, _| Ok(names(&request(ctx)?.parameters))),
    of_request(REQUEST_NAMESPACE, "header-names", &[], "xs:string*", |ctx, _| Ok(names(&request(ctx)?.headers))),
    of_request(REQUEST_NAMESPACE, "cookie-names", &[], "xs:string*", |ctx, _| Ok(names(&request(ctx)?.cookies))),
    function(WEB_NAMESPACE, "create-url", URL, "xs:string", |_, args| Ok(Sequence::string(url(&Args::new(args))?)))
        .required(2),
    function(WEB_NAMESPACE, "encode-url", &["xs:string"], "xs:string", encode_url),
    function(WEB_NAMESPACE, "decode-url", &["xs:string"], "xs:string", decode_url),
    function(WEB_NAMESPACE, "cookie", &["xs:string", "xs:string", "map(*)"], "xs:string", cookie).required(2),
    function(WEB_NAMESPACE, "error", &["xs:integer", "xs:string"], "item()*", error).depends(Depends::Outside),
    function(WEB_NAMESPACE, "redirect", URL, "element()", redirect).required(1).depends(Depends::Call),
    function(WEB_NAMESPACE, "response-header", &["map(*)?", "map(*)?", "map(*)?"], "element()", response_header)
        .required(0)
        .depends(Depends::Call),
];

/// A request has the passwords and cookies of visitors, which unapproved code must not collect.
pub(super) fn request<'a>(ctx: &'a CallContext<'_>) -> Result<&'a Request> {
    ctx.evaluator.dynamic.require_approved("read the request")?;
    paths(ctx)
}

/// The request, for a function that only builds links.
fn paths<'a>(ctx: &'a CallContext<'_>) -> Result<&'a Request> {
    let request = ctx.evaluator.dynamic.resolver.request();
    request.ok_or_else(|| fail("XPDY0002", "there is no HTTP request: this function works only in an endpoint"))
}

fn any_uri(text: &str) -> Sequence {
    Atomic::AnyUri(text.into()).into()
}

/// Empty segments are dropped, because a path that begins with two slashes would name another host.
fn build_absolute_uri(ctx: &mut CallContext<'_>, args: Vec<Sequence>) -> Result<Sequence> {
    let mut segments = Vec::new();
    each_text(&ctx.dynamic().budget, Args::new(args).get(0), |text| {
        for segment in text.split('/').filter(|segment| !segment.is_empty()).map(encode_component) {
            ctx.hold(size_of::<String>() + segment.len())?;
            segments.push(segment);
        }
        Ok(())
    })?;
    Ok(any_uri(&format!("{}{}", paths(ctx)?.base_path, segments.join("/"))))
}

fn values(pairs: &[(String, String)], args: Vec<Sequence>, is_same: fn(&str, &str) -> bool) -> Result<Sequence> {
    let mut args = Args::new(args);
    let wanted = args.text_or_empty(0)?;
    let found = strings(pairs.iter().filter(|(name, _)| is_same(name, &wanted)).map(|(_, value)| value.as_str()));
    Ok(if found.is_empty() { args.take(1) } else { found })
}

fn names(pairs: &[(String, String)]) -> Sequence {
    let mut seen = HashSet::new();
    strings(pairs.iter().map(|(name, _)| name.as_str()).filter(|name| seen.insert(*name)))
}

/// The entries of an optional map as text, with an entry for each value of a sequence.
fn entries(args: &Args, at: usize) -> Result<Vec<(Str, Str)>> {
    let mut entries = Vec::new();
    if args.get(at).is_empty() {
        return Ok(entries);
    }
    for (key, values) in args.map(at)?.iter() {
        entries.extend(values.atomize()?.iter().map(|value| (key.to_str(), value.to_str())));
    }
    Ok(entries)
}

fn url(args: &Args) -> Result<String> {
    let given = args.text_or_empty(0)?;
    let (path, fragment) = given.as_str().split_at(given.find('#').unwrap_or(given.len()));
    let mut url = path.to_owned();
    let mut separator = if path.contains('?') { '&' } else { '?' };
    for (name, value) in entries(args, 1)? {
        url += &format!("{separator}{}={}", encode_component(&name), encode_component(&value));
        separator = '&';
    }
    Ok(match args.text(2)?.filter(|anchor| !anchor.is_empty()) {
        Some(anchor) => format!("{url}#{}", encode_component(&anchor)),
        None => url + fragment,
    })
}

fn encode_url(_: &mut CallContext<'_>, args: Vec<Sequence>) -> Result<Sequence> {
    Ok(Sequence::string(encode_component(&Args::new(args).text_or_empty(0)?)))
}

fn decode_url(_: &mut CallContext<'_>, args: Vec<Sequence>) -> Result<Sequence> {
    let text = Args::new(args).text_or_empty(0)?.replace('+', " ");
    Ok(Sequence::string(percent_encoding::percent_decode_str(&text).decode_utf8_lossy().as_ref()))
}

fn cookie_flag(value: &str) -> Option<bool> {
    match value.to_ascii_lowercase().as_str() {
        "true" | "yes" | "on" | "1" => Some(true),
        "false" | "no" | "off" | "0" => Some(false),
        _ => None,
    }
}

/// Browsers ignore a `Max-Age` that is not written as an integer.
fn max_age_s(value: &str) -> String {
    match value.parse::<f64>() {
        Ok(seconds) if value.contains(['.', 'e', 'E']) => (seconds.ceil() as i64).to_string(),
        _ => value.to_owned(),
    }
}

/// The value of a `Set-Cookie` header. By default, scripts cannot read the cookie and other sites cannot post with it.
fn cookie(_: &mut CallContext<'_>, args: Vec<Sequence>) -> Result<Sequence> {
    const OPTIONS: [&str; 6] = ["path", "domain", "max-age", "same-site", "secure", "http-only"];
    let args = Args::new(args);
    let name = args.text_or_empty(0)?;
    if name.is_empty() || encode_component(&name) != name.as_str() {
        return Err(fail(INVALID_RESPONSE, format!("{} is not a valid cookie name", quoted(&name))));
    }
    let options = entries(&args, 2)?;
    for (option, value) in &options {
        if !OPTIONS.contains(&option.as_str()) {
            let message = format!("unknown cookie option {}; valid options: {}", quoted(option), OPTIONS.join(", "));
            return Err(fail(INVALID_RESPONSE, message));
        }
        if !value.bytes().all(|byte| byte.is_ascii_graphic() && byte != b';') {
            return Err(fail(INVALID_RESPONSE, format!("{} is not a valid {option} of a cookie", quoted(value))));
        }
    }
    let option = |wanted: &str| options.iter().find(|(name, _)| name == wanted).map(|(_, value)| value.as_str());
    let flag = |name: &str| option(name).and_then(cookie_flag);
    let parts = [
        Some(format!("{name}={}", encode_component(&args.text_or_empty(1)?))),
        Some(format!("Path={}", option("path").unwrap_or("/"))),
        option("domain").map(|domain| format!("Domain={domain}")),
        option("max-age").map(max_age_s).map(|seconds| format!("Max-Age={seconds}")),
        Some(format!("SameSite={}", option("same-site").unwrap_or("Lax"))),
        flag("secure").unwrap_or(false).then(|| "Secure".to_owned()),
        flag("http-only").unwrap_or(true).then(|| "HttpOnly".to_owned()),
    ];
    Ok(Sequence::string(parts.into_iter().flatten().collect::<Vec<_>>().join("; ")))
}

fn error(_: &mut CallContext<'_>, args: Vec<Sequence>) -> Result<Sequence> {
    let args = Args::new(args);
    Err(Box::new(Error::named(status_code(args.integer(0)?, "web:error")?, args.text_or_empty(1)?.as_str())))
}

/// 303 makes a browser follow with GET, whatever the method of the request was.
fn redirect(ctx: &mut CallContext<'_>, args: Vec<Sequence>) -> Result<Sequence> {
    let location = (Str::from("Location"), Str::from(url(&Args::new(args))?));
    response(ctx, Some("303"), &[location], &[])
}

fn response_header(ctx: &mut CallContext<'_>, args: Vec<Sequence>) -> Result<Sequence> {
    let args = Args::new(args);
    let attributes = entries(&args, 2)?;
    let status = attributes.iter().find(|(name, _)| name == "status").map(|(_, status)| status.as_str());
    let output = entries(&args, 0)?;
    let is_name =
        |name: &str| name.starts_with(|first: char| first.is_ascii_alphabetic()) && encode_component(name) == name;
    if let Some((name, _)) = output.iter().find(|(name, _)| !is_name(name) || name.contains('~')) {
        return Err(fail("SEPM0017", format!("{} is not a serialization parameter", quoted(name))));
    }
    response(ctx, status, &entries(&args, 1)?, &output)
}

fn response(
    ctx: &CallContext<'_>,
    status: Option<&str>,
    headers: &[(Str, Str)],
    output: &[(Str, Str)],
) -> Result<Sequence> {
    let mut builder = TreeBuilder::new(None);
    let mut build = || {
        builder.start_element(&QName::new("rest", REST_NAMESPACE, "response"))?;
        for (prefix, uri) in [("rest", REST_NAMESPACE), ("http", HTTP_NAMESPACE), ("output", OUTPUT_NAMESPACE)] {
            builder.namespace(prefix, uri)?;
        }
        builder.start_element(&QName::new("http", HTTP_NAMESPACE, "response"))?;
        status.map_or(Ok(()), |status| builder.attribute(&QName::local("status"), status, false))?;
        for (name, value) in headers {
            builder.start_element(&QName::new("http", HTTP_NAMESPACE, "header"))?;
            builder.attribute(&QName::local("name"), name, false)?;
            builder.attribute(&QName::local("value"), value, false)?;
            builder.end_element()?;
        }
        builder.end_element()?;
        builder.start_element(&QName::new("output", OUTPUT_NAMESPACE, "serialization-parameters"))?;
        for (name, value) in output {
            builder.start_element(&QName::new("output", OUTPUT_NAMESPACE, name.clone()))?;
            builder.attribute(&QName::local("value"), value, false)?;
            builder.end_element()?;
        }
        builder.end_element()?;
        builder.end_element()
    };
    build().map_err(|error: SinkError| fail(INVALID_RESPONSE, error.to_string()))?;
    let tree = marked(builder.finish(), true);
    ctx.hold(tree.bytes())?;
    Ok(Node::root_of(&tree).into())
}
