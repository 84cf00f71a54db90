//! Hands the documents of a shard to an operator, in name order: all of them, or those that an access path has selected.

use super::learner::Learner;
use crate::error::Result;
use crate::limits::{AGGREGATED_BYTES_MAX, AGGREGATED_DOCUMENTS_MAX};
use crate::replica::reader::{Content, Document};
use crate::shard_run::ShardRun;
use phoenixmldb_coordinator::trees;
use phoenixmldb_types::DocumentName;
use phoenixmldb_xdm::{Node, Tree};
use std::collections::HashMap;
use std::sync::Arc;

pub(crate) struct Scan<'a> {
    pub(crate) run: &'a ShardRun<'a>,
    /// Sorted; `None`: all documents.
    pub(crate) names: Option<Vec<DocumentName>>,
    pub(crate) learner: Learner<'a>,
    /// For a join within the shard: the trees that the other side has, so that both sides are the same nodes.
    pub(crate) joined_trees: HashMap<DocumentName, Arc<Tree>>,
}

/// The root of a tree, after the last of `roots` in document order. That order is by the serial numbers of the trees.
pub(crate) fn root_after(roots: &[Node], tree: &Arc<Tree>) -> Node {
    match roots.last() {
        Some(last) if tree.serial() <= last.tree.serial() => Node::root_of(&tree.handle(None, None)),
        Some(_) | None => Node::root_of(tree),
    }
}

impl Scan<'_> {
    /// Calls `visit` with each document that may match, until it returns false.
    pub(crate) fn each_document(
        mut self,
        mut visit: impl FnMut(&Document<'_>, Arc<Tree>) -> Result<bool>,
    ) -> Result<()> {
        let run = self.run;
        let container = &run.request().container_name;
        let is_complete = run.reader.for_each(self.names.as_deref(), |document| {
            run.examine(document)?;
            let content = match self.joined_trees.get(document.name) {
                Some(tree) => Content::Tree(tree.clone()),
                None if run.ignores_content() => Content::Tree(trees::without_content(container, document.name)),
                None => document.open()?,
            };
            if self.learner.is_active() && !self.learner.observe(document.name, None, |sink| content.send(sink))? {
                return Ok(true);
            }
            visit(document, document.tree(container, content)?)
        })?;
        if is_complete {
            self.learner.finish(run);
        }
        Ok(())
    }

    /// Calls `visit` with a few documents at a time, because a shard can be larger than the memory.
    pub(crate) fn each_batch(self, mut visit: impl FnMut(Vec<Node>) -> Result<()>) -> Result<()> {
        let mut roots: Vec<Node> = Vec::new();
        let mut bytes = 0;
        self.each_document(|document, tree| {
            roots.push(root_after(&roots, &tree));
            bytes += document.info.text_bytes;
            if roots.len() == AGGREGATED_DOCUMENTS_MAX || bytes >= AGGREGATED_BYTES_MAX {
                bytes = 0;
                visit(std::mem::take(&mut roots))?;
            }
            Ok(true)
        })?;
        if roots.is_empty() { Ok(()) } else { visit(roots) }
    }
}
