//! The EXSLT functions on which XSLT 1.0 stylesheets commonly depend.

pub(super) mod dates;
pub(super) mod math;
pub(super) mod sets;
pub(super) mod strings;

use super::lexical::EXSLT_NAMESPACE;
use crate::eval::CallContext;
use crate::functions::signature::{Depends, FunctionEntry, function};
use phoenixmldb_xdm::builder::text_tree;
use phoenixmldb_xdm::error::Result;
use phoenixmldb_xdm::{Atomic, Item, Node, Sequence};

pub(crate) const DYNAMIC_NAMESPACE: &str = "http://exslt.org/dynamic";

pub(super) const TABLE: &[FunctionEntry] = &[
    function(DYNAMIC_NAMESPACE, "evaluate", &["xs:string"], "item()*", |_, _| {
        super::functions::called_dynamically("XTDE3160")
    }),
    function(EXSLT_NAMESPACE, "node-set", &["item()*"], "item()*", node_set).depends(Depends::Call),
    function(EXSLT_NAMESPACE, "object-type", &["item()*"], "xs:string", object_type),
];

/// A temporary tree is a node already, so only atomic values need a conversion.
fn node_set(ctx: &mut CallContext<'_>, mut args: Vec<Sequence>) -> Result<Sequence> {
    match args.remove(0) {
        Sequence::One(Item::Atomic(value)) => {
            let tree = text_tree(&value.to_str());
            ctx.hold(tree.bytes())?;
            Ok(Node::root_of(&tree).into())
        }
        nodes => Ok(nodes),
    }
}

fn object_type(_: &mut CallContext<'_>, args: Vec<Sequence>) -> Result<Sequence> {
    Ok(Sequence::string(match args[0].first() {
        None | Some(Item::Node(_)) => "node-set",
        Some(Item::Atomic(Atomic::Boolean(_) | Atomic::JsonBoolean(_))) => "boolean",
        Some(Item::Atomic(value)) if value.type_of().is_numeric() => "number",
        Some(Item::Atomic(_)) => "string",
        Some(Item::Function(_)) => "external",
    }))
}
