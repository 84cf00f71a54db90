//! The functions that XSLT adds to those of XPath (XSLT 3.0 §20).

use super::compile::is_element;
use super::lexical::{self, EXSLT_NAMESPACE, XSLT_NAMESPACE, recoded};
use super::plan::Operation;
use super::run::{Phase, Transformer, copy_of, snapshot};
use crate::approval::is_available;
use crate::compile::types::list_type;
use crate::context::FN_NAMESPACE;
use crate::eval::CallContext;
use crate::functions::signature::{Depends, FunctionEntry, fun};
use phoenixmldb_xdm::atomic::SCHEMA_NAMESPACE;
use phoenixmldb_xdm::error::{Result, fail};
use phoenixmldb_xdm::{Atomic, AtomicType, Item, Node, NodeKind, QName, Sequence, Str};

/// These are also available in `use-when` and other static expressions.
pub(crate) const STATIC_TABLES: &[&[FunctionEntry]] = &[
    super::exslt::TABLE,
    super::exslt::dates::TABLE,
    super::exslt::math::TABLE,
    super::exslt::sets::TABLE,
    super::exslt::strings::TABLE,
    super::schematron::TABLE,
    &[
        fun("system-property", &["xs:string"], "xs:string", |ctx, args| {
            Ok(Sequence::string(system_property_value(&name(ctx, &args[0], "", "XTDE1390")?)))
        }),
        fun("available-system-properties", &[], "xs:QName*", |_, _| {
            Ok(PROPERTIES
                .iter()
                .map(|(local, _)| Atomic::from(QName::new("xsl", XSLT_NAMESPACE, *local)).into())
                .collect())
        }),
        fun("function-available", &["xs:string", "xs:integer"], "xs:boolean", function_available).required(1),
        fun("element-available", &["xs:string"], "xs:boolean", element_available),
        fun("type-available", &["xs:string"], "xs:boolean", type_available),
    ],
];

pub(crate) const TABLE: &[FunctionEntry] = &[
    fun("key", &["xs:string", "xs:anyAtomicType*", "node()"], "node()*", key).required(2).depends(Depends::Focus),
    fun("document", &["item()*", "node()"], "node()*", document).required(1).depends(Depends::Documents),
    fun("stream-available", &["xs:string?"], "xs:boolean", stream_available).depends(Depends::Documents),
    fun("copy-of", &["item()*"], "item()*", |ctx, args| copies(ctx, args, copy_of))
        .required(0)
        .depends(Depends::Focus)
        .depends(Depends::Call),
    fun("snapshot", &["item()*"], "item()*", |ctx, args| copies(ctx, args, snapshot))
        .required(0)
        .depends(Depends::Focus)
        .depends(Depends::Call),
    fun("accumulator-before", &["xs:string"], "item()*", |ctx, args| accumulator(ctx, &args, Phase::Start))
        .depends(Depends::Focus),
    fun("accumulator-after", &["xs:string"], "item()*", |ctx, args| accumulator(ctx, &args, Phase::End))
        .depends(Depends::Focus),
    fun("unparsed-entity-uri", &["xs:string", "node()"], "xs:anyURI", unparsed_entity_uri)
        .required(1)
        .depends(Depends::Focus),
    fun("unparsed-entity-public-id", &["xs:string", "node()"], "xs:string", unparsed_entity_public_id)
        .required(1)
        .depends(Depends::Focus),
    // A static call of these compiles to an operation. A dynamic call does not see the context of XSLT.
    fun("current", &[], "item()", |_, _| called_dynamically("XTDE1360")),
    fun("current-group", &[], "item()*", |_, _| called_dynamically("XTDE1061")),
    fun("current-grouping-key", &[], "xs:anyAtomicType*", |_, _| called_dynamically("XTDE1071")),
    fun("current-merge-group", &["xs:string"], "item()*", |_, _| called_dynamically("XTDE3480")).required(0),
    fun("current-merge-key", &[], "xs:anyAtomicType*", |_, _| called_dynamically("XTDE3510")),
    fun("current-output-uri", &[], "xs:anyURI?", |_, _| Ok(Sequence::Empty)),
    fun("regex-group", &["xs:integer"], "xs:string", |_, _| Ok(Sequence::string(""))),
];

const PROPERTIES: &[(&str, &str)] = &[
    ("version", "3.0"),
    ("vendor", "PhoenixmlDb"),
    ("vendor-url", crate::context::DATABASE_NAMESPACE),
    ("product-name", "PhoenixmlDb Cluster"),
    ("product-version", env!("CARGO_PKG_VERSION")),
    ("is-schema-aware", "no"),
    ("supports-serialization", "yes"),
    ("supports-backwards-compatibility", "yes"),
    ("supports-namespace-axis", "yes"),
    ("supports-streaming", "no"),
    ("supports-dynamic-evaluation", "yes"),
    ("supports-higher-order-functions", "yes"),
    ("xpath-version", "3.1"),
    ("xsd-version", "1.1"),
];

/// The operation for a static call of a function that reads the context of XSLT.
pub(crate) fn operation(local: &str) -> Option<Operation> {
    Some(match local {
        "current-group" => Operation::CurrentGroup,
        "current-grouping-key" => Operation::CurrentGroupingKey,
        "current-merge-group" => Operation::CurrentMergeGroup,
        "current-merge-key" => Operation::CurrentMergeKey,
        "current-output-uri" => Operation::CurrentOutputUri,
        "regex-group" => Operation::RegexGroup,
        _ => return None,
    })
}

pub(super) fn called_dynamically(code: &'static str) -> Result<Sequence> {
    Err(fail(code, "this function cannot be called through a function item; call it by its name"))
}

pub(super) fn system_property_value(name: &QName) -> &'static str {
    PROPERTIES
        .iter()
        .find(|(local, _)| name.local == *local && name.uri == XSLT_NAMESPACE)
        .map_or("", |(_, value)| value)
}

pub(super) fn text(arg: &Sequence) -> Result<Str> {
    arg.first().map_or_else(|| Ok(Str::new()), |item| item.string_value())
}

fn name(ctx: &CallContext<'_>, arg: &Sequence, default: &str, code: &'static str) -> Result<QName> {
    let text = text(arg)?;
    if default.is_empty() && phoenixmldb_xdm::names::is_ncname(&text) {
        return Ok(QName::local(text));
    }
    lexical::name(&text, default, ctx.static_context).map_err(|error| recoded(error, code))
}

fn function_available(ctx: &mut CallContext<'_>, args: Vec<Sequence>) -> Result<Sequence> {
    /// Every built-in function can be called with at most this many arguments.
    const LEAST_ARITY_MAX: usize = 4;
    let name = name(ctx, &args[0], FN_NAMESPACE, "XTDE1400")?;
    let exists = |arity| ctx.function_lookup(&name, arity).is_some();
    Ok(match args.get(1) {
        Some(arity) => text(arity)?.parse().is_ok_and(exists),
        None => {
            (0..=LEAST_ARITY_MAX).any(exists)
                || ctx.evaluator.program.functions.iter().any(|f| f.name.as_ref() == Some(&name))
        }
    }
    .into())
}

fn element_available(ctx: &mut CallContext<'_>, args: Vec<Sequence>) -> Result<Sequence> {
    let name = name(ctx, &args[0], lexical::default_namespace(ctx.static_context), "XTDE1440")?;
    Ok((name.uri == XSLT_NAMESPACE && is_element(&name.local)
        || name.uri == EXSLT_NAMESPACE && name.local == "document")
        .into())
}

fn type_available(ctx: &mut CallContext<'_>, args: Vec<Sequence>) -> Result<Sequence> {
    let name = name(ctx, &args[0], &ctx.static_context.default_element_namespace, "XTDE1428")?;
    let is_known = AtomicType::from_local_name(&name.local).is_some()
        || list_type(&name).is_some()
        || matches!(&*name.local, "anyType" | "anySimpleType" | "untyped");
    Ok((name.uri == SCHEMA_NAMESPACE && is_known).into())
}

/// An argument that is a node in a document; by default the root of the context node. Error: `code`.
fn node_in_document(ctx: &CallContext<'_>, arg: Option<&Sequence>, code: &'static str) -> Result<Node> {
    let node = match arg {
        Some(arg) => arg.first().and_then(|item| item.as_node().cloned()),
        None => ctx.focus.and_then(|focus| focus.item.as_node()).map(Node::root),
    };
    let node = node.filter(|node| node.tree.kind(0) == NodeKind::Document);
    node.ok_or_else(|| fail(code, "the function needs a node in a document; pass one as its last argument"))
}

fn key(ctx: &mut CallContext<'_>, args: Vec<Sequence>) -> Result<Sequence> {
    let name = name(ctx, &args[0], "", "XTDE1260")?;
    let top = node_in_document(ctx, args.get(2), "XTDE1270");
    Transformer::with(ctx.evaluator, |transformer| {
        let key = transformer.key_named(&name)?;
        transformer.key(key, args[1].atomize()?, &top?)
    })
}

fn document(ctx: &mut CallContext<'_>, args: Vec<Sequence>) -> Result<Sequence> {
    let base_node = args.get(1).and_then(Sequence::first);
    let context = ctx.static_context;
    Transformer::with(ctx.evaluator, |transformer| {
        transformer.documents(&args[0], base_node.as_ref().and_then(Item::as_node), context)
    })
}

fn stream_available(ctx: &mut CallContext<'_>, args: Vec<Sequence>) -> Result<Sequence> {
    let uri = lexical::absolute(&text(&args[0])?, ctx.static_context.base_uri.as_deref());
    let base = ctx.static_context.base_uri.as_deref();
    Ok((!args[0].is_empty() && is_available(ctx.evaluator.read_document(&uri, base))?).into())
}

fn copies(ctx: &mut CallContext<'_>, mut args: Vec<Sequence>, copy: fn(&Node) -> Result<Node>) -> Result<Sequence> {
    let input = args.pop().map_or_else(|| ctx.context_item().cloned().map(Sequence::One), Ok)?;
    Transformer::with(ctx.evaluator, |transformer| transformer.copies_with_accumulators(&input, &copy))
}

fn accumulator(ctx: &mut CallContext<'_>, args: &[Sequence], phase: Phase) -> Result<Sequence> {
    let name = name(ctx, &args[0], "", "XTDE3340")?;
    let item = ctx.focus.map(|focus| &focus.item);
    Transformer::with(ctx.evaluator, |transformer| transformer.accumulator(&name, item, phase))
}

fn unparsed_entity_uri(ctx: &mut CallContext<'_>, args: Vec<Sequence>) -> Result<Sequence> {
    let tree = node_in_document(ctx, args.get(1), "XTDE1370")?.tree;
    let name = text(&args[0])?;
    let entity = tree.doctype().and_then(|doctype| doctype.unparsed_entity(&name));
    let uri = entity.map(|entity| lexical::absolute(entity.system_id, tree.base_uri().map(Str::as_str)));
    Ok(Atomic::AnyUri(uri.unwrap_or_default()).into())
}

fn unparsed_entity_public_id(ctx: &mut CallContext<'_>, args: Vec<Sequence>) -> Result<Sequence> {
    let tree = node_in_document(ctx, args.get(1), "XTDE1380")?.tree;
    let name = text(&args[0])?;
    Ok(Sequence::string(
        tree.doctype().and_then(|doctype| doctype.unparsed_entity(&name)?.public_id).unwrap_or_default(),
    ))
}
