//! Evaluates a query on this node, over documents that are fetched from the shards.
//!
//! ```text
//!  thread of the engine:  items ─► BatchWriter ─► queue ─┐
//!  task of the query:                                    └─► ResultSender ─► the reader
//! ```
//!
//! Batches leave while the engine still works, once the query has all its documents. The engine never waits for the reader: a slow one
//! would hold a thread. What is in the queue counts as memory of the query.

use crate::documents::read_point::ReadPoint;
use crate::error::{CoordinatorError, engine_error};
use crate::memory_pool::EvaluationMemory;
use crate::query::batch::{ItemBatch, ItemRun};
use crate::query::evaluate::{CancelOnDrop, bindings, run_engine};
use crate::query::filters::Filters;
use crate::query::query_run::QueryRun;
use crate::query::resolver::{ClusterResolver, ReadScope};
use crate::query::results::ResultSender;
use crate::shards::items::{ItemKind, OutputForm, serialize};
use crate::time::utc;
use crate::transactions::active::TransactionState;
use phoenixmldb_xdm::error::fail;
use phoenixmldb_xdm::serialize::Parameters;
use phoenixmldb_xdm::{Item, NodeKind, size};
use phoenixmldb_xquery::distribute::sources::Sources;
use phoenixmldb_xquery::{DynamicContext, Produced};
use std::sync::Arc;
use tokio::sync::mpsc;
use tokio::time::Instant;

type EngineResult<T> = phoenixmldb_xdm::error::Result<T>;

/// Collects the items of the engine in batches.
struct BatchWriter<'a> {
    resolver: &'a ClusterResolver,
    parameters: &'a Parameters,
    queue: mpsc::UnboundedSender<ItemBatch>,
    batch: ItemBatch,
    /// The kind of the items in the last run of the batch, and the serial number of their tree.
    run: Option<(ItemKind, Option<u64>)>,
    items: u64,
    items_max: u64,
}

impl BatchWriter<'_> {
    /// Returns the bytes that the item takes. It fails after the first item that is too many, so that the query ends.
    fn add(&mut self, produced: Produced<'_>) -> EngineResult<u64> {
        let kept = match produced {
            Produced::Written(text, item) => self.push(text, item),
            Produced::Item(item) => self.push(&mut serialize(item, self.parameters)?.text, Some(item)),
        };
        self.items += 1;
        if self.batch.is_full() {
            // Nobody takes it if the query has been given up.
            drop(self.queue.send(std::mem::take(&mut self.batch)));
            self.run = None;
        }
        if self.items > self.items_max { Err(fail("PXLM0006", "the result limit has been reached")) } else { Ok(kept) }
    }

    fn push(&mut self, text: &mut String, item: Option<&Item>) -> u64 {
        let kind = item.map_or(ItemKind::Node(NodeKind::Element), |item| ItemKind::of(item, self.parameters));
        let run = Some((kind, item.and_then(Item::as_node).map(|node| node.tree.serial())));
        let mut kept = (text.len() + size_of::<usize>()) as u64;
        if std::mem::replace(&mut self.run, run) != run {
            let document = item.map(|item| self.resolver.document_of(item)).unwrap_or_default();
            kept += size::places(2) + document.len() as u64;
            self.batch.runs.push(ItemRun { items: 0, kind: kind.name(), document });
        }
        self.batch.push_to_last_run(text);
        kept
    }
}

impl QueryRun<'_> {
    /// The changes of an updating query become writes of its transaction.
    pub(crate) async fn run_here(&self, point: &ReadPoint, output: &mut ResultSender) -> Result<(), CoordinatorError> {
        let Self { coordinator, request, compiled, deadline, .. } = *self;
        let mut guard = self.guard.lock().await.take();
        let writes = guard.as_ref().and_then(|guard| match guard.state() {
            TransactionState::Open(buffer) => Some(buffer.writes.clone()),
            TransactionState::Ended(_) => None,
        });
        let scope = ReadScope {
            default_container: request.default_container.clone(),
            read: point.read,
            deadline,
            restriction: self.restriction.clone(),
            allow_partial: request.allow_partial,
            transaction: self.transaction.clone(),
            writes: writes.unwrap_or_default(),
            is_updating: compiled.query.is_updating(),
            parts: compiled.parts.clone(),
            filters: Filters {
                all: compiled.filters.clone(),
                variables: request.variables.clone(),
                current: utc(request.now_ms),
            },
        };
        let resolver = Arc::new(ClusterResolver::new(coordinator.clone(), scope));
        let reservation = coordinator.queries().reservation();
        let (budget, memory) = EvaluationMemory::budget(reservation, move || Instant::now() >= deadline);
        let mut context = DynamicContext::new(utc(request.now_ms), resolver.clone());
        context.variables = bindings(&request.variables);
        context.variables.extend(request.structured_variables.iter().cloned());
        context.budget = budget.clone();
        // If the caller drops this future, nobody wants the result any more.
        let _cancel = CancelOnDrop(budget);
        let (query, style, source) = (compiled.query.clone(), request.style.clone(), resolver.clone());
        let ((queue, mut batches), items_max) = (mpsc::unbounded_channel(), output.items_max);
        let evaluation = run_engine(move || {
            let (resolver, parameters) = (&*source, &style.parameters(&query, &*source)?);
            let batch = ItemBatch::default();
            let mut writer = BatchWriter { resolver, parameters, queue, batch, run: None, items: 0, items_max };
            let (written, changes) = if query.is_updating() {
                let (sequence, updates) = query.update(&context)?;
                let changes = resolver.changes(&updates, query.static_context().copy_namespaces.1)?;
                (sequence.iter().try_for_each(|item| writer.add(Produced::Item(&item)).map(drop)), changes)
            } else {
                (query.produce(&context, parameters, &mut |produced| writer.add(produced)), Vec::new())
            };
            let is_too_long = writer.items > items_max;
            if !is_too_long {
                written?;
            }
            EngineResult::Ok((writer.batch, is_too_long, changes, OutputForm::of(parameters)))
        });
        // A transaction has to note what was read before its client learns of it.
        let sources = if guard.is_some() { Sources::Unknown } else { compiled.sources };
        let (mut evaluation, mut waiting) = (std::pin::pin!(evaluation), Vec::new());
        let evaluated = loop {
            tokio::select! {
                biased;
                evaluated = &mut evaluation => break evaluated?,
                Some(batch) = batches.recv(), if sources != Sources::Unknown => waiting.push(batch),
            }
            if (sources == Sources::None || resolver.has_fetched()) && resolver.failure().is_none() {
                send(output, waiting.drain(..)).await?;
            }
        };
        // Also if the query fails, because the client may rely on the failure.
        if let Some(guard) = &mut guard
            && guard.transaction.is_serializable()
        {
            resolver.report_reads(&mut guard.buffer().reads);
        }
        if let Some(error) = resolver.failure().or_else(|| memory.refusal()) {
            return Err(error);
        }
        let (last, is_too_long, changes, form) =
            evaluated.map_err(|error| engine_error(&error, &request.text, None))?;
        if output.summary.items == 0 {
            output.form = form;
        }
        resolver.report_shards(&mut output.summary);
        output.summary.documents_changed = changes.len() as u64;
        if let Some(mut guard) = guard {
            // Before the changes become writes: a query that is refused changes nothing.
            if is_too_long && !output.truncate {
                return Err(CoordinatorError::TooManyResults { max: items_max });
            }
            coordinator.buffer_writes(&mut guard, changes)?;
        }
        waiting.extend(std::iter::from_fn(|| batches.try_recv().ok()).chain([last]));
        send(output, waiting.into_iter()).await
    }
}

async fn send(output: &mut ResultSender, batches: impl Iterator<Item = ItemBatch>) -> Result<(), CoordinatorError> {
    for batch in batches {
        if output.send(batch).await?.is_err() {
            break;
        }
    }
    Ok(())
}
