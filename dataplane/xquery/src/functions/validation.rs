//! `dbxml:validate`. The host validates, because Schematron is built on this crate.

use super::args::Args;
use super::documents::absolute;
use super::signature::{Depends, FunctionEntry, function};
use crate::context::DATABASE_NAMESPACE;
use crate::eval::CallContext;
use crate::limits::IGNORED_CHECKS_MAX;
use phoenixmldb_xdm::error::{Result, fail};
use phoenixmldb_xdm::{Atomic, Function, Item, Node, NodeKind, Sequence, Str};

pub(super) const TABLE: &[FunctionEntry] =
    &[function(DATABASE_NAMESPACE, "validate", &["node()", "item()", "map(*)"], "map(*)", validate)
        .required(2)
        .depends(Depends::Documents)];

fn is_tree(node: &Node) -> bool {
    matches!(node.kind(), NodeKind::Document | NodeKind::Element)
}

fn validate(ctx: &mut CallContext<'_>, args: Vec<Sequence>) -> Result<Sequence> {
    let ignored = ignored_checks(args.get(2))?;
    let args = Args::new(args);
    let Some(node) = args.node(0)?.filter(is_tree) else {
        return Err(fail("XPTY0004", "dbxml:validate expects a document node or an element"));
    };
    let uri = |text: &str| absolute(ctx, text, "FODC0005").map(Item::string);
    let schema = match args.get(1).first() {
        Some(Item::Node(schema)) if is_tree(&schema) => Item::Node(schema),
        Some(Item::Node(link)) => uri(link.string_value())?,
        Some(Item::Atomic(value)) => uri(&ctx.dynamic().budget.text_of(&value)?)?,
        _ => return Err(fail("XPTY0004", "the schema of dbxml:validate must be a URI, a document node or an element")),
    };
    let dynamic = ctx.dynamic();
    dynamic.resolver.validate(&node, &schema, &ignored, &dynamic)
}

/// The names in the option `ignore`.
fn ignored_checks(options: Option<&Sequence>) -> Result<Vec<Str>> {
    let Some(Item::Function(Function::Map(options))) = options.and_then(Sequence::first) else { return Ok(Vec::new()) };
    let names = options.get(&Atomic::string("ignore"));
    if options.len() > usize::from(names.is_some()) {
        return Err(fail("XPTY0004", "the only option of dbxml:validate is ignore"));
    }
    let names = names.cloned().unwrap_or_default();
    names.iter().take(IGNORED_CHECKS_MAX).map(|name| name.string_value()).collect()
}
