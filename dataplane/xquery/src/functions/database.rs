//! `dbxml:metadata`: metadata that the database has for a document, as in Berkeley DB XML, with `dbxml:label` and
//! `dbxml:author`. `dbxml:http`: error codes
//! that stand for HTTP statuses. `dbxml:containers`: the names of the containers.

use super::args::{Args, node_or_context, strings};
use super::signature::{Depends, FunctionEntry, fun, function};
use crate::context::{DATABASE_NAMESPACE, SLEEPYCAT_NAMESPACE};
use crate::eval::CallContext;
use phoenixmldb_xdm::error::{Result, fail};
use phoenixmldb_xdm::{Atomic, Function, Item, Map, QName, Sequence};

pub(super) const TABLE: &[FunctionEntry] = &[
    function(DATABASE_NAMESPACE, "metadata", VALUE, "xs:anyAtomicType?", value),
    function(DATABASE_NAMESPACE, "metadata", &["item()"], "item()?", value_or_all).depends(Depends::Focus),
    function(SLEEPYCAT_NAMESPACE, "metadata", VALUE, "xs:anyAtomicType?", value),
    function(SLEEPYCAT_NAMESPACE, "metadata", &["item()"], "item()?", value_or_all).depends(Depends::Focus),
    fun("doc-metadata", VALUE, "xs:anyAtomicType?", value),
    function(DATABASE_NAMESPACE, "label", &["node()?"], "xs:string?", label),
    function(DATABASE_NAMESPACE, "author", &["node()?"], "xs:string?", author).depends(Depends::Documents),
    function(DATABASE_NAMESPACE, "http", &["xs:integer"], "xs:QName", http),
    function(DATABASE_NAMESPACE, "containers", &[], "xs:string*", containers).depends(Depends::Documents),
];

pub(super) const LABEL_KEY: &str = "dbxml:label";

const VALUE: &[&str] = &["node()?", "xs:string"];

fn fact(ctx: &CallContext<'_>, node: &phoenixmldb_xdm::Node, key: &str) -> Option<Atomic> {
    let facts = node.tree.facts()?;
    let value = facts.get(key);
    if value.is_none() && facts.version.is_none() && key.starts_with("dbxml:") {
        ctx.dynamic().resolver.note_missing_version();
    }
    value
}

/// The value of a key for the document that a node is in. Empty when the document has no such key, or is in no
/// database.
fn value(ctx: &mut CallContext<'_>, args: Vec<Sequence>) -> Result<Sequence> {
    let args = Args::new(args);
    let (node, key) = (args.node(0)?, args.text_or_empty(1)?);
    Ok(node.and_then(|node| fact(ctx, &node, &key)).into())
}

/// For a node: a map of the metadata that users store with its document. For a key: its value for the document of the
/// context item.
fn value_or_all(ctx: &mut CallContext<'_>, args: Vec<Sequence>) -> Result<Sequence> {
    let args = Args::new(args);
    if let Some(Item::Node(node)) = args.get(0).first() {
        let kept = node.tree.facts().map(|facts| &facts.metadata).into_iter().flatten();
        let entries = kept.map(|(key, value)| (Atomic::string(key.clone()), Atomic::Untyped(value.clone()).into()));
        return Ok(Sequence::from(Function::from(Map::from_iter(entries))));
    }
    let (node, key) = (node_or_context(ctx, &args, 1)?, args.text_or_empty(0)?);
    Ok(node.and_then(|node| fact(ctx, &node, &key)).into())
}

fn label(_: &mut CallContext<'_>, args: Vec<Sequence>) -> Result<Sequence> {
    Ok(Args::new(args).node(0)?.and_then(|node| node.tree.facts()?.get(LABEL_KEY)).into())
}

fn author(ctx: &mut CallContext<'_>, args: Vec<Sequence>) -> Result<Sequence> {
    let node = Args::new(args).node(0)?;
    let facts = node.as_ref().and_then(|node| node.tree.facts());
    Ok(strings(
        facts
            .filter(|facts| ctx.dynamic().resolver.shows_authors(&facts.container))
            .and_then(|it| it.author.as_deref()),
    ))
}

fn containers(ctx: &mut CallContext<'_>, _: Vec<Sequence>) -> Result<Sequence> {
    Ok(strings(ctx.dynamic().resolver.containers()?))
}

/// The error code with which a stored endpoint responds with a status, such as `dbxml:HTTP404`.
fn http(_: &mut CallContext<'_>, args: Vec<Sequence>) -> Result<Sequence> {
    Ok(Atomic::from(status_code(Args::new(args).integer(0)?, "dbxml:http")?).into())
}

pub(super) fn status_code(status: Option<i128>, function: &str) -> Result<QName> {
    let status = status.filter(|status| (400..600).contains(status));
    let status = status.ok_or_else(|| fail("FORG0001", format!("{function} expects a status from 400 to 599")))?;
    Ok(QName::new("dbxml", DATABASE_NAMESPACE, format!("HTTP{status}")))
}
