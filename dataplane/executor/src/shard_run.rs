//! The run of a fragment on one shard: what access paths and operators share.

use crate::cache::counts::DocumentsAndBytes;
use crate::error::Result;
use crate::fragment::{BoundFragment, Invocation};
use crate::limits::{OPTIONAL_BUILD_MS_MIN, READ_REASON_BYTES_MAX};
use crate::replica::reader::{Document, ShardReader};
use crate::schedule::byte_channel::Sender;
use crate::schedule::short_run::ShortRun;
use crate::schedule::task::Task;
use phoenixmldb_protocol::transport::{FragmentPart, FragmentRequest, FragmentSummary, Output};
use phoenixmldb_runtime::threads;
use phoenixmldb_xdm::Sequence;
use phoenixmldb_xquery::distribute::{Needs, joined_variable};
use phoenixmldb_xquery::{DynamicContext, NoResolver};
use std::cell::{OnceCell, RefCell};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// Where the results of a shard go.
#[derive(Clone, Copy)]
pub(crate) enum Outlet<'a> {
    Channel(&'a Sender<Result<FragmentPart>>),
    Short(&'a ShortRun),
}

pub(crate) struct ShardRun<'a> {
    pub(crate) invocation: &'a Invocation,
    pub(crate) fragment: &'a BoundFragment,
    pub(crate) reader: &'a ShardReader,
    pub(crate) task: &'a Task<'a>,
    pub(crate) outlet: Outlet<'a>,
    pub(crate) summary: RefCell<FragmentSummary>,
    /// The shards of the request on this node, which share its caches. At least one.
    pub(crate) shards: usize,
    pub(crate) size: OnceCell<DocumentsAndBytes>,
}

impl<'a> ShardRun<'a> {
    /// The same work on another shard, with a summary of its own.
    pub(crate) fn on(&self, reader: &'a ShardReader) -> Self {
        Self { reader, summary: RefCell::default(), size: OnceCell::new(), ..*self }
    }

    pub(crate) fn request(&self) -> &FragmentRequest {
        &self.invocation.request
    }

    pub(crate) fn is_estimate(&self) -> bool {
        self.request().output == Output::Estimate
    }

    /// Whether the run may use and fill the caches of values and projections.
    pub(crate) fn may_cache(&self) -> bool {
        self.reader.may_cache() && !self.fragment.plan.without_indexes
    }

    fn is_large_with(&self, bytes: u64) -> bool {
        bytes.saturating_mul(self.shards as u64) > self.reader.caches.small_container_bytes_max
    }

    /// The size of the container or folder in this shard, for the choice of an access path. If it is large, an approximate count
    /// will do.
    pub(crate) fn size(&self) -> Result<DocumentsAndBytes> {
        if let Some(size) = self.size.get() {
            return Ok(*size);
        }
        let size = match self.reader.approximate_count()?.filter(|(_, bytes)| self.is_large_with(*bytes)) {
            Some(size) => size,
            None => self.reader.count_with_hidden()?,
        };
        Ok(*self.size.get_or_init(|| size))
    }

    /// Whether the documents are too many to keep their trees in memory.
    pub(crate) fn is_large(&self) -> Result<bool> {
        Ok(self.is_large_with(self.size()?.1))
    }

    /// Whether the run can afford to read all documents for a cache that it could do without.
    pub(crate) fn may_build(&self) -> Result<bool> {
        let left = self.invocation.deadline.saturating_duration_since(Instant::now());
        Ok(left >= Duration::from_millis(OPTIONAL_BUILD_MS_MIN) && !self.is_large()?)
    }

    pub(crate) fn ignores_content(&self) -> bool {
        self.fragment.plan.needs != Needs::Content && !self.fragment.selects_documents
    }

    /// Counts a document, once, before it is read. Error: the run has been canceled.
    pub(crate) fn examine(&self, document: &Document<'_>) -> Result<()> {
        self.task.checkpoint()?;
        if document.is_examined.replace(true) {
            return Ok(());
        }
        let mut summary = self.summary.borrow_mut();
        summary.documents += 1;
        if !self.ignores_content() {
            summary.bytes += document.info.text_bytes;
        }
        Ok(())
    }

    /// Adds to the reasons for which documents are read, unless they are enough to act on.
    pub(crate) fn note_reason(&self, reason: &str) {
        let all = &mut self.summary.borrow_mut().read_reason;
        if all.len() < READ_REASON_BYTES_MAX && !all.split("; ").any(|known| known == reason) {
            all.extend([
                if all.is_empty() { "" } else { "; " },
                &reason[..reason.floor_char_boundary(READ_REASON_BYTES_MAX)],
            ]);
        }
    }

    pub(crate) fn count_items(&self, items: u64) {
        self.summary.borrow_mut().items += items;
    }

    /// A context for the engine, with the documents of the joined containers in the order of the request.
    pub(crate) fn context(&self, joined: &[Sequence]) -> DynamicContext {
        let mut context = DynamicContext::new(self.request().current, Arc::new(NoResolver));
        let joined = joined.iter().enumerate().map(|(place, roots)| (joined_variable(place), roots.clone()));
        context.variables = self.fragment.variables.iter().cloned().chain(joined).collect();
        let is_canceled = self.task.is_canceled.clone();
        context.budget = threads::yielding_budget(u64::MAX, move || is_canceled(Instant::now()));
        context
    }

    /// Error: the reader is gone.
    pub(crate) fn send(&self, part: FragmentPart, bytes: usize) -> Result<()> {
        match self.outlet {
            Outlet::Channel(sender) => return self.task.send(sender, Ok(part), bytes),
            Outlet::Short(short) => short.hold(part, bytes),
        }
        Ok(())
    }

    /// Sends one of the last parts, and never waits.
    pub(crate) fn send_last(&self, part: FragmentPart) {
        match self.outlet {
            Outlet::Channel(sender) => self.task.send_last(sender, Ok(part)),
            Outlet::Short(short) => short.hold(part, 0),
        }
    }

    pub(crate) const fn short(&self) -> Option<&'a ShortRun> {
        if let Outlet::Short(short) = self.outlet { Some(short) } else { None }
    }
}
