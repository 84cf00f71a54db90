//! `dbxml:xinclude`: XInclude over the documents that the query may read.

use super::args::Args;
use super::signature::{Depends, FunctionEntry, function};
use crate::Resolver;
use crate::context::DATABASE_NAMESPACE;
use crate::eval::CallContext;
use phoenixmldb_xdm::error::{Result, fail};
use phoenixmldb_xdm::xinclude::{Resources, UNAVAILABLE, expand};
use phoenixmldb_xdm::{Node, NodeKind, Sequence};

pub(super) const TABLE: &[FunctionEntry] =
    &[function(DATABASE_NAMESPACE, "xinclude", &["node()?"], "document-node()?", xinclude)
        .depends(Depends::Documents)
        .depends(Depends::Call)];

struct Documents<'a>(&'a dyn Resolver);

impl Resources for Documents<'_> {
    fn document(&self, uri: &str) -> Result<Node> {
        self.0.document(uri)
    }

    fn text(&self, uri: &str, encoding: Option<&str>) -> Result<String> {
        let text = self.0.text(uri, encoding);
        text.map_err(|error| if error.code.local == "FOUT1170" { fail(UNAVAILABLE, error.message) } else { error })
    }
}

fn xinclude(ctx: &mut CallContext<'_>, args: Vec<Sequence>) -> Result<Sequence> {
    let Some(node) = Args::new(args).node(0)? else { return Ok(Sequence::Empty) };
    if !matches!(node.kind(), NodeKind::Document | NodeKind::Element) {
        return Err(fail("XPTY0004", "dbxml:xinclude expects a document node or an element"));
    }
    let uri = node.tree.base_uri().or(ctx.static_context.base_uri.as_ref()).cloned().unwrap_or_default();
    let dynamic = ctx.dynamic();
    let tree = expand(&node, &uri, &Documents(&*dynamic.resolver), &dynamic.budget)?;
    Ok(Sequence::from(Node::root_of(&tree)))
}
