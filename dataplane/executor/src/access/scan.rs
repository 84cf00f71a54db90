//! Hands the documents of a shard to an operator, in name order: all of them, or those that an access path has selected.

use super::cached_values::KnownPrefix;
use super::learner::Learner;
use crate::error::Result;
use crate::limits::{
    AGGREGATED_BYTES_MAX, AGGREGATED_DOCUMENTS_MAX, FILTERED_DOCUMENTS_MAX, FILTERED_DOCUMENTS_MIN,
    SCAN_PAGE_DOCUMENTS, TREE_PER_TEXT_BYTES,
};
use crate::replica::reader::{Content, Document, DocumentVersion, OpenedDocument, Selection};
use crate::scale::scaled;
use crate::shard_run::ShardRun;
use crate::tuples::run_over;
use phoenixmldb_protocol::trees;
use phoenixmldb_types::DocumentName;
use phoenixmldb_xdm::{Node, Sequence, Tree};
use phoenixmldb_xquery::distribute::Runner;
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

/// The documents that a scan looks at.
#[derive(Default)]
pub(crate) struct Scanned<'a> {
    /// Sorted; `None`: all documents.
    pub(crate) names: Option<Vec<DocumentName>>,
    /// Those of the named documents that have been read and counted already.
    pub(crate) opened: BTreeMap<DocumentName, OpenedDocument>,
    /// Stands in for the first of all documents.
    pub(crate) prefix: Option<KnownPrefix>,
    pub(crate) learner: Learner<'a>,
}

impl Scanned<'_> {
    pub(crate) fn named(names: Vec<DocumentName>) -> Self {
        Self { names: Some(names), ..Self::default() }
    }
}

pub(crate) struct Scan<'a> {
    pub(crate) run: &'a ShardRun<'a>,
    pub(crate) documents: Scanned<'a>,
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

/// Calls `visit` with the documents behind `after` that the learner lets pass, until it returns false.
///
/// Filtering and visiting take turns, because `visit` may wait for a slow reader, and must hold no cursor then. The turns
/// start short, because many readers want only the first documents.
fn each_passing(
    run: &ShardRun<'_>,
    learner: &mut Learner<'_>,
    mut after: Option<DocumentName>,
    mut visit: impl FnMut(&Document<'_>) -> Result<bool>,
) -> Result<bool> {
    let mut delay_max = FILTERED_DOCUMENTS_MIN;
    loop {
        let mut passing: Vec<DocumentVersion> = Vec::new();
        let mut delay = 0;
        let mut last = None;
        let is_at_end = run.reader.sweep(Selection::After(after.as_ref()), |document| {
            run.examine(document)?;
            if learner.observe(run, document)? {
                passing.push(document.version());
            }
            delay += usize::from(!passing.is_empty());
            if delay >= delay_max || passing.len() >= scaled(SCAN_PAGE_DOCUMENTS) {
                last = Some(document.name.clone());
            }
            Ok(last.is_none())
        })?;
        if !run.reader.revisit(&passing, &mut visit)? {
            return Ok(false);
        }
        if is_at_end {
            return Ok(true);
        }
        after = last;
        delay_max = FILTERED_DOCUMENTS_MAX.min(2 * delay_max);
    }
}

impl Scan<'_> {
    /// Calls `visit` with each document that may match, until it returns false.
    pub(crate) fn each_document(self, mut visit: impl FnMut(&Document<'_>, Arc<Tree>) -> Result<bool>) -> Result<()> {
        let Self { run, documents: Scanned { names, opened, prefix, mut learner }, joined_trees } = self;
        if names.as_ref().is_some_and(|names| names.len() == opened.len()) {
            let view = run.reader.view()?;
            for OpenedDocument { version, tree, .. } in opened.into_values() {
                run.task.checkpoint()?;
                if !visit(&view.revisited(&version), tree)? {
                    break;
                }
            }
            return Ok(());
        }
        let container = &run.request().container_name;
        // Trees beyond the shard's share would only displace each other, and those of other queries.
        let mut cached_bytes_left = run.reader.caches.documents.bytes_max() / run.shards as u64;
        let mut with_tree = |document: &Document<'_>| {
            if let Some(opened) = opened.get(document.name) {
                return visit(document, opened.tree.clone());
            }
            run.examine(document)?;
            let content = match joined_trees.get(document.name) {
                Some(tree) => Content::Tree(tree.clone()),
                None if run.ignores_content() => Content::Tree(trees::without_content(container, document.name)),
                None => document.open()?,
            };
            let tree = match cached_bytes_left {
                0 => document.uncached_tree(container, content)?,
                _ => document.tree(container, content)?,
            };
            cached_bytes_left = cached_bytes_left.saturating_sub(document.info.text_bytes * TREE_PER_TEXT_BYTES);
            visit(document, tree)
        };
        if let Some(names) = &names {
            return run.reader.for_each(Selection::Named(names), with_tree).map(drop);
        }
        if let Some(prefix) = &prefix
            && !run.reader.for_each(Selection::Named(&prefix.names), &mut with_tree)?
        {
            return Ok(());
        }
        let after = prefix.map(|prefix| prefix.last);
        if !learner.is_active() {
            return run.reader.for_each(Selection::After(after.as_ref()), with_tree).map(drop);
        }
        if each_passing(run, &mut learner, after, with_tree)? {
            learner.finish(run);
        }
        Ok(())
    }

    /// As [`Self::each_document`], with what the fragment finds in each. It does not run again where an access path has run it.
    pub(crate) fn each_result(
        mut self,
        runner: &mut Runner,
        mut visit: impl FnMut(&Document<'_>, Arc<Tree>, Sequence) -> Result<bool>,
    ) -> Result<()> {
        let opened = self.documents.opened.values_mut();
        let mut known: HashMap<u64, Sequence> =
            opened.filter_map(|opened| Some((opened.tree.serial(), opened.results.take()?))).collect();
        self.each_document(|document, tree| {
            let results = known.remove(&tree.serial()).map_or_else(|| run_over(runner, &tree), Ok)?;
            visit(document, tree, results)
        })
    }

    /// Calls `visit` with a few documents at a time, because a shard can be larger than the memory.
    pub(crate) fn each_batch(self, mut visit: impl FnMut(Vec<Node>) -> Result<()>) -> Result<()> {
        let mut roots: Vec<Node> = Vec::new();
        let mut bytes = 0;
        self.each_document(|document, tree| {
            roots.push(root_after(&roots, &tree));
            bytes += document.info.text_bytes;
            if roots.len() == scaled(AGGREGATED_DOCUMENTS_MAX) || bytes >= AGGREGATED_BYTES_MAX {
                bytes = 0;
                visit(std::mem::take(&mut roots))?;
            }
            Ok(true)
        })?;
        if roots.is_empty() { Ok(()) } else { visit(roots) }
    }
}
