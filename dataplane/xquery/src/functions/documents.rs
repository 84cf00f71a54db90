//! Documents, collections, texts and the environment — F&O 3.1 §14.6, §14.8.

use super::args::{Args, boolean, strings};
use super::signature::{Depends, FunctionEntry, fun, function};
use super::uri;
use crate::approval::is_available;
use crate::context::{DATABASE_NAMESPACE, NodeSource};
use crate::eval::CallContext;
use phoenixmldb_xdm::error::{Result, fail, quoted};
use phoenixmldb_xdm::names::is_xml_char;
use phoenixmldb_xdm::update::Update;
use phoenixmldb_xdm::{Atomic, Item, Node, NodeKind, Sequence, Str};

pub(super) const TABLE: &[FunctionEntry] = &[
    fun("doc", &["xs:string?"], "document-node()?", doc).depends(Depends::Documents),
    fun("doc-available", &["xs:string?"], "xs:boolean", doc_available).depends(Depends::Documents),
    function(DATABASE_NAMESPACE, "binary-doc", &["xs:string?"], "xs:base64Binary?", binary_doc)
        .depends(Depends::Documents),
    function(DATABASE_NAMESPACE, "doc-at", &["xs:string?", "xs:anyAtomicType"], "document-node()?", doc_at)
        .depends(Depends::Documents),
    fun("collection", &["xs:string?"], "item()*", collection).required(0).depends(Depends::Documents),
    fun("uri-collection", &["xs:string?"], "xs:anyURI*", uri_collection).required(0).depends(Depends::Documents),
    fun("unparsed-text", &["xs:string?", "xs:string"], "xs:string?", unparsed_text)
        .required(1)
        .depends(Depends::Documents),
    fun("unparsed-text-lines", &["xs:string?", "xs:string"], "xs:string*", unparsed_text_lines)
        .required(1)
        .depends(Depends::Documents),
    fun("unparsed-text-available", &["xs:string?", "xs:string"], "xs:boolean", unparsed_text_available)
        .required(1)
        .depends(Depends::Documents),
    fun("put", PUT, "empty-sequence()", put)
        .required(2)
        .depends(Depends::Outside)
        .updating()
        .depends(Depends::Documents),
    fun("environment-variable", &["xs:string"], "xs:string?", environment_variable).depends(Depends::Context),
    fun("available-environment-variables", &[], "xs:string*", |ctx, _| {
        Ok(strings(ctx.dynamic().resolver.environment_names()))
    })
    .depends(Depends::Context),
];

/// Parameters of `fn:put` (Update Facility 3.0 §6.1). The last one has no effect, because nothing is serialized.
const PUT: &[&str] =
    &["node()", "xs:string", "element(Q{http://www.w3.org/2010/xslt-xquery-serialization}serialization-parameters)?"];

fn put(ctx: &mut CallContext<'_>, args: Vec<Sequence>) -> Result<Sequence> {
    let args = Args::new(args);
    let node = args.node(0)?.ok_or_else(|| fail("XPTY0004", "expected a node"))?;
    if !matches!(node.kind(), NodeKind::Document | NodeKind::Element) {
        return Err(fail("FOUP0001", "only document and element nodes can be stored"));
    }
    let uri = absolute(ctx, &args.text_or_empty(1)?, "FOUP0002")?;
    ctx.dynamic().resolver.accepts_put(&uri)?;
    ctx.evaluator.pending.push(node, Update::Put(Str::from(uri)));
    Ok(Sequence::Empty)
}

/// Makes a URI absolute. Error: `code` when it is neither URI nor name, or relative without a base.
pub(crate) fn absolute(ctx: &CallContext<'_>, text: &str, code: &'static str) -> Result<String> {
    if !uri::is_reference(text) {
        let named = ctx.dynamic().resolver.uri_of_name(text);
        return named.ok_or_else(|| fail(code, format!("{} is not a valid URI", quoted(text))));
    }
    let base = ctx.static_context.base_uri.as_deref();
    match uri::resolve(text, base.map(|base| base as &str)) {
        Some(absolute) => Ok(absolute),
        // Without a base URI, documents and collections may be called by plain names.
        None if base.is_none() => Ok(text.to_owned()),
        None => {
            Err(fail(code, format!("{} cannot be resolved against {}", quoted(text), quoted(base.unwrap_or_default()))))
        }
    }
}

fn doc(ctx: &mut CallContext<'_>, args: Vec<Sequence>) -> Result<Sequence> {
    let Some(text) = Args::new(args).text(0)? else { return Ok(Sequence::Empty) };
    let uri = absolute(ctx, &text, "FODC0005")?;
    if uri.contains('#') {
        return Err(fail(
            "FODC0005",
            format!("{uri} has a fragment identifier; remove it with replace(@href, '#.*', '')"),
        ));
    }
    let document = ctx.evaluator.read_document(&uri, ctx.static_context.base_uri.as_deref())?;
    source_document(ctx, document)
}

fn source_document(ctx: &mut CallContext<'_>, document: Node) -> Result<Sequence> {
    ctx.dynamic().resolver.record_source(NodeSource::Document(&document), ctx.static_context);
    ctx.evaluator.as_source(document.into())
}

fn doc_at(ctx: &mut CallContext<'_>, args: Vec<Sequence>) -> Result<Sequence> {
    let args = Args::new(args);
    let Some((text, at)) = args.text(0)?.zip(args.atomic(1)?) else { return Ok(Sequence::Empty) };
    let uri = absolute(ctx, &text, "FODC0005")?;
    let document = ctx.dynamic().resolver.document_at(&uri, &at)?;
    source_document(ctx, document)
}

fn binary_doc(ctx: &mut CallContext<'_>, args: Vec<Sequence>) -> Result<Sequence> {
    let Some(text) = Args::new(args).text(0)? else { return Ok(Sequence::Empty) };
    let uri = absolute(ctx, &text, "FODC0005")?;
    Ok(Atomic::Base64Binary(ctx.dynamic().resolver.binary(&uri)?.into()).into())
}

fn doc_available(ctx: &mut CallContext<'_>, args: Vec<Sequence>) -> Result<Sequence> {
    let Some(text) = Args::new(args).text(0)? else { return Ok(boolean(false)) };
    let Ok(uri) = absolute(ctx, &text, "FODC0005") else { return Ok(boolean(false)) };
    let base = ctx.static_context.base_uri.as_deref();
    Ok(boolean(!uri.contains('#') && is_available(ctx.evaluator.read_document(&uri, base))?))
}

pub(crate) fn collection_uri(ctx: &CallContext<'_>, args: Vec<Sequence>) -> Result<Option<String>> {
    match Args::new(args).text(0)? {
        Some(name) if ctx.dynamic().resolver.is_collection_name(&name) => Ok(Some(name.to_string())),
        text => text.map(|text| absolute(ctx, &text, "FODC0004")).transpose(),
    }
}

/// Only stylesheets have file patterns, because the planner takes the argument in a query for a folder.
fn selected_files(ctx: &CallContext<'_>, uri: Option<&str>) -> Result<Option<Vec<Str>>> {
    let uri = uri.filter(|_| ctx.evaluator.program.stylesheet.is_some());
    uri.map_or(Ok(None), |uri| crate::xslt::file_patterns::selected(&*ctx.dynamic().resolver, uri))
}

fn collection(ctx: &mut CallContext<'_>, args: Vec<Sequence>) -> Result<Sequence> {
    let uri = collection_uri(ctx, args)?;
    if let Some(uris) = selected_files(ctx, uri.as_deref())? {
        let documents = uris.into_iter().map(|uri| doc(ctx, vec![Sequence::string(uri)])).collect::<Result<_>>()?;
        return ctx.evaluator.concat(documents);
    }
    ctx.dynamic().resolver.record_source(NodeSource::Collection(uri.as_deref()), ctx.static_context);
    let items = ctx.dynamic().resolver.collection(uri.as_deref())?;
    ctx.evaluator.as_source(items)
}

fn uri_collection(ctx: &mut CallContext<'_>, args: Vec<Sequence>) -> Result<Sequence> {
    let uri = collection_uri(ctx, args)?;
    let all = || ctx.dynamic().resolver.uri_collection(uri.as_deref());
    let uris = selected_files(ctx, uri.as_deref())?.map_or_else(all, Ok)?;
    Ok(uris.into_iter().map(|uri| Item::Atomic(Atomic::AnyUri(uri))).collect())
}

/// The text of a resource, without its byte order mark. Line ends stay as they are. Errors: FOUT1170, FOUT1190,
/// FOUT1200.
pub(super) fn text_at(ctx: &CallContext<'_>, href: &str, encoding: Option<&str>) -> Result<String> {
    let text = raw_text_at(ctx, href, encoding)?;
    match text.chars().find(|c| !is_xml_char(*c)) {
        Some(c) => Err(fail("FOUT1190", format!("{href} contains {c:?}, which is not a valid XML character"))),
        None => Ok(text),
    }
}

/// The same as [`text_at`], but allows characters that XML does not have.
pub(super) fn raw_text_at(ctx: &CallContext<'_>, href: &str, encoding: Option<&str>) -> Result<String> {
    let uri = absolute(ctx, href, "FOUT1170")?;
    if uri.contains('#') {
        return Err(fail("FOUT1170", format!("{uri} has a fragment identifier")));
    }
    let text = ctx.dynamic().resolver.text(&uri, encoding)?;
    Ok(text.strip_prefix('\u{FEFF}').map_or(text.clone(), str::to_owned))
}

fn text_of(ctx: &CallContext<'_>, args: Vec<Sequence>) -> Result<Option<String>> {
    let args = Args::new(args);
    let Some(href) = args.text(0)? else { return Ok(None) };
    text_at(ctx, &href, args.text(1)?.as_deref()).map(Some)
}

fn unparsed_text(ctx: &mut CallContext<'_>, args: Vec<Sequence>) -> Result<Sequence> {
    Ok(text_of(ctx, args)?.map_or(Sequence::Empty, Sequence::string))
}

fn unparsed_text_lines(ctx: &mut CallContext<'_>, args: Vec<Sequence>) -> Result<Sequence> {
    let Some(text) = text_of(ctx, args)? else { return Ok(Sequence::Empty) };
    let text = text.replace("\r\n", "\n").replace('\r', "\n");
    let mut lines: Vec<&str> = text.split('\n').collect();
    if lines.last() == Some(&"") {
        lines.pop();
    }
    Ok(strings(lines))
}

fn unparsed_text_available(ctx: &mut CallContext<'_>, args: Vec<Sequence>) -> Result<Sequence> {
    Ok(boolean(!args[0].is_empty() && is_available(text_of(ctx, args))?))
}

fn environment_variable(ctx: &mut CallContext<'_>, args: Vec<Sequence>) -> Result<Sequence> {
    let name = Args::new(args).text_or_empty(0)?;
    let value = ctx.dynamic().resolver.environment(&name);
    Ok(value.map_or(Sequence::Empty, |value| Sequence::string(Str::from(value))))
}
