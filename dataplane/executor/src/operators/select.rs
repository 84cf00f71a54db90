//! Sends the documents in which a fragment finds something, for a coordinator that evaluates the rest of the query.

use crate::access::scan::Scan;
use crate::error::Result;
use crate::limits::{
    FRAGMENT_BYTES_BUFFERED, FRAGMENT_PART_BYTES, FRAGMENT_PART_ITEMS, SELECTED_PART_DELAY_DOCUMENTS,
    SELECTED_PART_DOCUMENTS_MIN, SELECTED_TREES_PART_BYTES,
};
use crate::replica::reader::{Document, Selection};
use crate::shard_run::ShardRun;
use crate::tuples::run_over;
use phoenixmldb_protocol::transport::{DocumentContent, FragmentPart, Output, SelectedDocument};
use phoenixmldb_store::limits::UNCHANGED_BLOCKS_MIN;
use phoenixmldb_types::limits::DOCUMENT_BYTES_MAX;
use phoenixmldb_xdm::Tree;
use phoenixmldb_xquery::distribute::Runner;
use std::sync::Arc;

pub(crate) fn select(scan: Scan<'_>, runner: &mut Runner) -> Result<()> {
    let run = scan.run;
    let mut batch =
        Batch { run, documents: Vec::new(), bytes: 0, documents_max: SELECTED_PART_DOCUMENTS_MIN, delay: 0 };
    if run.fragment.plan.selects_all {
        run.reader.for_each(Selection::of(scan.documents.names.as_deref()), |document| {
            run.examine(document)?;
            batch.add(document, None).map(|()| true)
        })?;
    } else {
        scan.each_document(|document, tree| {
            match run_over(runner, &tree) {
                Ok(results) if results.is_empty() => batch.pass()?,
                Ok(_) => batch.add(document, Some(tree))?,
                // The query itself may catch the error or never reach it, unless it comes from being canceled.
                Err(_) => run.task.checkpoint().and_then(|()| batch.add(document, Some(tree)))?,
            }
            Ok(true)
        })?;
    }
    if !batch.documents.is_empty() {
        run.send_last(batch.take());
    }
    Ok(())
}

/// The next part. Parts start small and grow, because many readers want only the first documents.
struct Batch<'a> {
    run: &'a ShardRun<'a>,
    documents: Vec<SelectedDocument>,
    bytes: usize,
    documents_max: usize,
    /// Documents that did not match since the first one of this part.
    delay: usize,
}

impl Batch<'_> {
    fn add(&mut self, document: &Document<'_>, tree: Option<Arc<Tree>>) -> Result<()> {
        let request = self.run.request();
        let needs_blocks = request.output == (Output::Documents { for_update: true })
            && document.info.content_blocks() >= UNCHANGED_BLOCKS_MIN;
        let content = match tree {
            _ if needs_blocks || !self.run.invocation.is_local => {
                DocumentContent::Encoded(document.encoded(DOCUMENT_BYTES_MAX)?)
            }
            Some(tree) => DocumentContent::Tree(tree),
            None => DocumentContent::Tree(document.tree(&request.container_name, document.open()?)?),
        };
        let (bytes, bytes_max) = match &content {
            DocumentContent::Tree(tree) => (tree.bytes(), SELECTED_TREES_PART_BYTES),
            DocumentContent::Encoded(encoded) => (encoded.encoded_bytes(), FRAGMENT_PART_BYTES),
        };
        self.bytes += bytes;
        self.run.count_items(1);
        self.documents.push(SelectedDocument { stored: document.stored(), content });
        if self.documents.len() >= self.documents_max || self.bytes >= bytes_max { self.flush() } else { Ok(()) }
    }

    /// Notes a document that does not match, so that a rare match does not wait for the end of a long scan.
    fn pass(&mut self) -> Result<()> {
        self.delay += usize::from(!self.documents.is_empty());
        if self.delay >= SELECTED_PART_DELAY_DOCUMENTS { self.flush() } else { Ok(()) }
    }

    fn flush(&mut self) -> Result<()> {
        // At most two parts wait for the reader.
        let bytes = std::mem::take(&mut self.bytes).max(FRAGMENT_BYTES_BUFFERED / 2);
        self.delay = 0;
        self.documents_max = FRAGMENT_PART_ITEMS.min(2 * self.documents_max);
        self.run.send(self.take(), bytes)
    }

    fn take(&mut self) -> FragmentPart {
        let documents = std::mem::take(&mut self.documents);
        let document = documents.first().map(|first| first.stored.name.to_string()).unwrap_or_default();
        FragmentPart { document, documents, ..FragmentPart::default() }
    }
}
