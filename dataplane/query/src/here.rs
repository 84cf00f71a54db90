//! Evaluates the plan of a query on this node. Its operators read from the shards, or leave the whole result to them.
//!
//! ```text
//!  thread of the engine:  items ─► BatchWriter ─► queue ─┐
//!  task of the query:                                    ├─► ResultSender ─► the reader
//!  or, for a delivered result:      shards ─► Merge ─────┘
//! ```
//!
//! Batches leave while the engine still works, once the query has begun to read its only source. The engine never waits
//! for the reader: a slow one would hold a thread. What is in the queue counts as memory of the query.
//!
//! A short evaluation is first attempted on the thread of the task, and sends nothing before it has ended.

use crate::endpoint::{is_one_document, needs_root, take_head};
use crate::evaluate::{CancelOnDrop, dynamic_context};
use crate::explain::statistics::Work;
use crate::explain::tree::profile;
use crate::fragments::operators::Handover;
use crate::fragments::requests::{Target, is_static_error};
use crate::query_run::QueryRun;
use crate::request::{ResultPart, Summary};
use crate::resolver::reader::{ClusterReader, ReadScope};
use crate::resolver::uris::ClusterResolver;
use crate::results::batch::{ItemBatch, ItemRun};
use crate::results::merge::{Merge, ResultSender};
use crate::results::page::{DeliveredPage, PageItem};
use phoenixmldb_coordinator::change::{DocumentKey, Write};
use phoenixmldb_coordinator::documents::read_point::ReadPoint;
use phoenixmldb_coordinator::engine::{RUNNING, run_engine};
use phoenixmldb_coordinator::transactions::active::{TransactionGuard, TransactionState};
use phoenixmldb_protocol::error::{CoordinatorError, USE_BATCHES, engine_error};
use phoenixmldb_protocol::items::{ItemKind, OutputForm, ResultItem, Style, serialize};
use phoenixmldb_protocol::time::utc;
use phoenixmldb_protocol::transport::{FragmentRequest, Output, Read, ReadConsistency};
use phoenixmldb_runtime::blocking::catch_panic;
use phoenixmldb_runtime::threads::{inline, yielding_budget};
use phoenixmldb_xdm::budget::out_of_memory;
use phoenixmldb_xdm::error::fail;
use phoenixmldb_xdm::serialize::auto;
use phoenixmldb_xdm::serialize::{Parameters, sequence_within};
use phoenixmldb_xdm::{Item, NodeKind, QueryBudget, size};
use phoenixmldb_xquery::functions::parsing::has_parameter_document;
use phoenixmldb_xquery::web_response::{RESPONSE_KIND, ResponseHead};
use phoenixmldb_xquery::{Produced, Sources};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use tokio::sync::mpsc;
use tokio::time::Instant;

type EngineResult<T> = phoenixmldb_xdm::error::Result<T>;

/// Collects the items of the engine in batches.
struct BatchWriter<'a> {
    parameters: &'a Parameters,
    resolver: &'a ClusterResolver,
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
        let item = match &produced {
            Produced::Written(_, item) => *item,
            Produced::Item(item) => Some(*item),
        };
        let json = item.map(|item| auto::json_node(item, self.parameters)).transpose()?.flatten();
        let kind = item.map_or(ItemKind::Node(NodeKind::Element), |item| ItemKind::of(item, self.parameters));
        let kept = match (json, produced) {
            (Some(mut json), _) => self.push(&mut json, ItemKind::Json, None, item),
            (None, Produced::Written(text, _)) => self.push(text, kind, None, item),
            (None, Produced::Item(whole)) => {
                let mut written = serialize(whole, self.parameters)?;
                self.push(&mut written.text, kind, Some(written.kind), item)
            }
        };
        self.count(kept)
    }

    fn add_page(&mut self, page: DeliveredPage, budget: &QueryBudget) -> EngineResult<()> {
        let reader = self.resolver.reader();
        for item in page.items(reader, self.parameters) {
            budget.charge(1)?;
            let kept = match item.map_err(|error| reader.query_error(error))? {
                PageItem::Item(item) => self.add(Produced::Item(&item))?,
                PageItem::Written(item) => {
                    let kept = item.text.len() as u64;
                    self.batch.push(item);
                    self.run = None;
                    self.count(kept)?
                }
            };
            budget.hold(kept)?;
        }
        Ok(())
    }

    /// Ends an item that takes `kept` bytes.
    fn count(&mut self, kept: u64) -> EngineResult<u64> {
        self.items += 1;
        inline::checkpoint();
        phoenixmldb_memory::check().map_err(out_of_memory)?;
        if self.batch.is_full() {
            // Nobody takes it if the query has been given up.
            drop(self.queue.send(std::mem::take(&mut self.batch)));
            self.run = None;
        }
        if self.items > self.items_max { Err(fail("PXLM0006", "the result limit has been reached")) } else { Ok(kept) }
    }

    /// `name` is that of the kind, if it may also have the types of the item's values.
    fn push(&mut self, text: &mut String, kind: ItemKind, name: Option<String>, item: Option<&Item>) -> u64 {
        let run = Some((kind, item.and_then(Item::as_node).map(|node| node.tree.serial())));
        let mut kept = (text.len() + size_of::<usize>()) as u64;
        let has_other_types = name.as_ref().zip(self.batch.runs.last()).is_some_and(|(name, last)| *name != last.kind);
        if std::mem::replace(&mut self.run, run) != run || has_other_types {
            let document = item.map(|item| self.resolver.source_of(item)).unwrap_or_default();
            kept += size::places(2) + (document.len() + name.as_ref().map_or(0, String::len)) as u64;
            self.batch.runs.push(ItemRun { items: 0, kind: name.unwrap_or_else(|| kind.name()), document });
        }
        self.batch.push_to_last_run(text);
        kept
    }
}

/// What the engine has produced.
struct Evaluation {
    /// The batches that have not been sent.
    batches: Vec<ItemBatch>,
    is_too_long: bool,
    changes: Vec<(DocumentKey, Write)>,
    parameters: Parameters,
    head: Option<ResponseHead>,
}

impl QueryRun<'_> {
    /// The changes of an updating query become writes of its transaction.
    pub(crate) async fn run_here(&self, point: &ReadPoint, output: &mut ResultSender) -> Result<(), CoordinatorError> {
        let Self { coordinator, request, compiled, deadline, .. } = *self;
        let mut guard = self.guard.lock().await.take();
        let buffer = guard
            .as_mut()
            .filter(|guard| matches!(guard.state(), TransactionState::Open(_)))
            .map(TransactionGuard::buffer);
        let (writes, write_index) = buffer.map(|buffer| (buffer.writes.clone(), buffer.write_index())).unzip();
        let is_stale = request.consistency == ReadConsistency::Stale;
        let scope = ReadScope {
            query: Some(compiled.clone()),
            default_container: request.default_container.clone(),
            namespaces: compiled.namespaces.clone(),
            read: match point.read {
                Read::At(at) if coordinator.given_timestamp().is_none() && !is_stale => Read::Snapshot(at),
                read => read,
            },
            deadline,
            current: utc(request.now_ms),
            shard_key: request.shard_key.clone(),
            only_shard: None,
            allow_partial: request.allow_partial,
            transaction: self.transaction.clone(),
            writes: writes.unwrap_or_default(),
            write_index,
            is_updating: compiled.planned.query().is_updating(),
        };
        let reading = coordinator.with(coordinator.reading_for(self.transaction.as_deref()));
        if compiled.planned.mentions_collections() {
            reading.keep_snapshot();
        }
        let mut resolver = Arc::new(ClusterResolver::new(reading, scope).for_endpoint(request));
        if self.may_respond() {
            resolver.shards.may_deliver.store(false, Ordering::Relaxed);
        }
        let ended = self.produce(&mut resolver, &mut guard, output).await;
        let reader = resolver.reader();
        reader.statistics.lock().report(&mut output.summary);
        // Any replica serves a stale read.
        output.summary.home = reader.home.lock().flatten().filter(|_| !is_stale).map(|home| home.hash);
        if request.profile && ended.is_ok() {
            output.summary.plan = profile(compiled, request, reader).await?;
        }
        let is_updating = reader.scope.is_updating;
        // As long as the reader shares the writes of the transaction, adding one would copy them all.
        drop(resolver);
        match ended {
            Ok(Some(evaluation)) => self.finish(evaluation, guard, output).await,
            Ok(None) => Ok(()),
            // An update holds every document that it changes.
            Err(CoordinatorError::QueryLimit { what }) if is_updating => {
                Err(CoordinatorError::QueryLimit { what: format!("{what}; {USE_BATCHES}") })
            }
            Err(error) => Err(error),
        }
    }

    /// Whether the first item may decide how the others are serialized.
    fn may_respond(&self) -> bool {
        // The cookie of a session is part of the head too.
        let mut invocation = self.request.invocation.iter();
        invocation.any(|invocation| self.compiled.planned.may_respond() || !invocation.request.session_id.is_empty())
    }

    /// `None` if the shards have delivered the whole result.
    async fn produce(
        &self,
        resolver: &mut Arc<ClusterResolver>,
        guard: &mut Option<TransactionGuard>,
        output: &mut ResultSender,
    ) -> Result<Option<Evaluation>, CoordinatorError> {
        let mut may_attempt = true;
        loop {
            let statistics = resolver.reader().statistics.lock().clone();
            let Some(evaluated) = self.evaluate(resolver, may_attempt, output).await.transpose() else {
                *resolver = Arc::new(resolver.restarted(self.request, statistics));
                may_attempt = false;
                continue;
            };
            let reader = resolver.reader();
            let handover = resolver.shards.handover.lock().take();
            // Before the client learns of anything, also of a failure, on which it may rely.
            if let Some(guard) = guard.as_mut().filter(|guard| guard.transaction.validates_reads()) {
                if let Some(Handover::Result { target, .. }) = &handover {
                    reader.record_read(target, &Arc::new(reader.fragment_request(target, Output::Items, None)));
                }
                reader.report_reads(&mut guard.buffer().reads);
            }
            if let Some(error) = reader.failure() {
                return Err(error);
            }
            if !matches!(handover, Some(Handover::Question(_))) {
                reader.check_read_namespaces()?;
            }
            match handover {
                Some(Handover::Question(question)) => resolver.shards.answer(question).await,
                Some(Handover::Result { target, sort_keys }) => {
                    // The transaction can go on while its client reads the result.
                    drop(guard.take());
                    match self.deliver(reader, &target, sort_keys, &evaluated?.parameters, output).await {
                        Err(error) if output.summary.items == 0 && is_worth_evaluating_here(&error, &target) => {
                            resolver.shards.may_deliver.store(false, Ordering::Relaxed);
                        }
                        ended => return ended.map(|()| None),
                    }
                }
                None => {
                    output.summary.warnings = std::mem::take(&mut reader.warnings.lock());
                    return evaluated.map(Some);
                }
            }
        }
    }

    /// Runs the engine once. `None`: it was attempted on this thread and interrupted, after which the resolver is of no use.
    async fn evaluate(
        &self,
        resolver: &Arc<ClusterResolver>,
        may_attempt: bool,
        output: &mut ResultSender,
    ) -> Result<Option<Evaluation>, CoordinatorError> {
        let Self { request, compiled, deadline, .. } = *self;
        let budget = yielding_budget(u64::MAX, move || Instant::now() >= deadline);
        let mut context = dynamic_context(request, resolver.clone());
        // Only the last evaluation changes the session.
        drop(request.invocation.as_ref().map(|invocation| invocation.take_session_change()));
        context.budget = budget.clone();
        // If the caller drops this future, nobody wants the result any more.
        let _cancel = CancelOnDrop(budget);
        let (planned, style, source) = (compiled.planned.clone(), request.style.clone(), resolver.clone());
        let ((queue, mut batches), items_max) = (mpsc::unbounded_channel(), output.items_max);
        let needs_single_json = request.needs_single_json();
        let may_respond = self.may_respond();
        let is_endpoint = request.invocation.is_some();
        let variable_bytes = request.variable_bytes as u64;
        let engine = move || {
            inline::expect_bytes(variable_bytes);
            let query = planned.query();
            let mut parameters = style.parameters(query, &*source)?;
            let is_whole = query.is_updating() || may_respond || is_endpoint && needs_root(&parameters);
            let mut whole = is_whole.then(|| query.update(&context)).transpose()?;
            let mut head = None;
            if let Some((sequence, _)) = whole.as_mut().filter(|_| may_respond) {
                head = take_head(sequence, &mut parameters, needs_single_json)?;
            }
            let batch = ItemBatch::default();
            let resolver = &*source;
            let mut writer =
                BatchWriter { parameters: &parameters, resolver, queue, batch, run: None, items: 0, items_max };
            let (written, changes) = if let Some((sequence, updates)) = whole {
                let changes = match query.is_updating() {
                    true => source.reader().changes(&updates, query.static_context().copy_namespaces.1)?,
                    false => Vec::new(),
                };
                if is_endpoint && is_one_document(&sequence, &parameters) {
                    let mut text = sequence_within(&sequence, &parameters, &context.budget)?;
                    (writer.add(Produced::Written(&mut text, None)).map(drop), changes)
                } else {
                    (sequence.iter().try_for_each(|item| writer.add(Produced::Item(&item)).map(drop)), changes)
                }
            } else {
                source.shards.may_deliver_page.store(true, Ordering::Relaxed);
                let produced = query.produce(&context, &parameters, &mut |produced| writer.add(produced));
                let page = source.shards.page.lock().take();
                (produced.and_then(|()| page.map_or(Ok(()), |page| writer.add_page(page, &context.budget))), Vec::new())
            };
            let is_too_long = writer.items > items_max;
            if !is_too_long {
                written?;
            }
            EngineResult::Ok(Evaluation { batches: vec![writer.batch], is_too_long, changes, parameters, head })
        };
        // A transaction has to note what was read before its client learns of it.
        // The form of a result is not known until its parameter document has been read.
        let must_wait = self.transaction.is_some() || has_parameter_document(compiled.planned.query().static_context());
        let sources = if must_wait || may_respond { Sources::Unknown } else { compiled.planned.sources() };
        let reader = resolver.reader();
        let may_stream = || {
            let has_begun = sources == Sources::None || reader.has_fetched.load(Ordering::Relaxed);
            sources != Sources::Unknown && has_begun && reader.failure().is_none()
        };
        let (histories, is_replay) = (compiled.histories.clone(), resolver.shards.has_answers());
        let mut waiting = Vec::new();
        let evaluated = if may_attempt && histories.of_evaluation(is_replay).is_promising() {
            let Some(evaluated) = histories.of_evaluation(is_replay).attempt(|| catch_panic(RUNNING, engine)) else {
                return Ok(None);
            };
            evaluated?
        } else {
            let mut evaluation = std::pin::pin!(run_engine(move || histories.of_evaluation(is_replay).measure(engine)));
            let mut scout = None;
            loop {
                tokio::select! {
                    biased;
                    evaluated = &mut evaluation => break evaluated?,
                    () = reader.waits.until_excessive(), if scout.is_none() => scout = Some(self.start_scout(resolver)),
                    Some(batch) = batches.recv(), if sources != Sources::Unknown => waiting.push(batch),
                }
                if may_stream() {
                    send(output, waiting.drain(..)).await?;
                }
            }
        };
        waiting.extend(std::iter::from_fn(|| batches.try_recv().ok()));
        // What a client receives before a late error must not depend on how far the engine was ahead of this task.
        if evaluated.is_err() && may_stream() {
            send(output, waiting.drain(..)).await?;
        }
        let mut evaluation = evaluated.map_err(|error| engine_error(&error, &compiled.text))?;
        evaluation.batches.splice(..0, waiting);
        Ok(Some(evaluation))
    }

    async fn finish(
        &self,
        evaluation: Evaluation,
        guard: Option<TransactionGuard>,
        output: &mut ResultSender,
    ) -> Result<(), CoordinatorError> {
        let Evaluation { batches, is_too_long, changes, parameters, head } = evaluation;
        if output.summary.items == 0 {
            output.form = OutputForm::of(&parameters);
        }
        output.summary.documents_changed = changes.len() as u64;
        if let Some(mut guard) = guard {
            // Before the changes become writes: a query that is refused changes nothing.
            if is_too_long && !output.truncate {
                return Err(CoordinatorError::TooManyResults { max: output.items_max });
            }
            self.coordinator.buffer_writes(&mut guard, changes)?;
        }
        if let Some(head) = head {
            let item = ResultItem { text: head.to_text(), kind: RESPONSE_KIND.to_owned(), document: String::new() };
            // It is no item of the result, so it is neither counted nor part of a CSV table. Fails if the reader has gone.
            drop(output.sender.send(Ok(ResultPart::Items([item].into_iter().collect()))).await);
        }
        send(output, batches.into_iter()).await
    }

    /// Streams the items of a fragment from the shards to the reader.
    async fn deliver(
        &self,
        reader: &ClusterReader,
        target: &Target,
        sort_keys: usize,
        parameters: &Parameters,
        output: &mut ResultSender,
    ) -> Result<(), CoordinatorError> {
        let begun = Instant::now();
        let method = if parameters.is_auto { "auto" } else { parameters.method.name() };
        let style = Style {
            method: method.to_owned(),
            indent: parameters.indent,
            json_nodes: parameters.json_nodes,
            value_types: parameters.value_types,
            ..Style::default()
        };
        let request = FragmentRequest { sort_keys, style, ..reader.fragment_request(target, Output::Items, None) };
        let merge = Merge::new(reader.start(target, request).await?, reader.error_mapper(&target.request));
        if let Some(sorting) = self.compiled.planned.sorting(target.request.operator) {
            merge.send_sorted(self.coordinator, sorting, reader.scope.current, output).await?;
        } else {
            merge.send_merged(output).await?;
        }
        let shards = std::mem::take(&mut output.summary.shards);
        reader.record(
            target,
            Work::PerDocument,
            Summary { items: output.summary.items, shards, ..Summary::default() },
            begun,
        );
        Ok(())
    }
}

/// Whether the error of a delivered fragment may be due to running it on the shards.
fn is_worth_evaluating_here(error: &CoordinatorError, target: &Target) -> bool {
    let is_join = target.request.fragment.as_ref().is_some_and(|fragment| !fragment.joined().is_empty());
    is_static_error(error) || is_join && matches!(error, CoordinatorError::Query { .. })
}

async fn send(output: &mut ResultSender, batches: impl Iterator<Item = ItemBatch>) -> Result<(), CoordinatorError> {
    for batch in batches {
        if output.send(batch).await?.is_err() {
            break;
        }
    }
    Ok(())
}
