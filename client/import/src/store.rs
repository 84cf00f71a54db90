//! Reads documents on a thread of its own, and stores many at once.

use crate::documents::Reading;
use crate::existing::{Existing, check, compare};
use crate::findings::Unapplied;
use crate::found::Found;
use crate::labeling::Labeling;
use crate::limits::CALLS_MAX;
use crate::naming::Naming;
use crate::numbering::Numbering;
use crate::source::{Failure, Refusal, Source, Stop, Take};
use futures::{Stream, StreamExt};
use phoenixmldb_backup::job::{JobError, ShardBatches, further_places};
use phoenixmldb_client::documents::{NewDocument, PutOptions, ReadOptions};
use phoenixmldb_client::retry::batch_overload_delay;
use phoenixmldb_client::v1::{Consistency, DocumentInfo, GetDocumentResponse, SchemaViolation};
use phoenixmldb_client::{Client, ClientError, Code, PublicError};
use phoenixmldb_types::limits::WARNINGS_MAX;
use std::collections::{HashMap, HashSet};
use std::ops::ControlFlow;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use tokio::sync::{OnceCell, OwnedSemaphorePermit, Semaphore};

/// Documents in memory at once, in KiB of their text: two of the largest.
const MEMORY_KIB_MAX: u32 = 128 * 1024;

/// Text of the documents in one call, in bytes: a few calls at once stay within the memory.
const BATCH_BYTES_MAX: usize = 4 << 20;

/// Calls with many documents at once: enough that the cluster always has the next one.
const BATCHES_MAX: usize = 4;

/// A document with its share of the memory, or the reason why there is none.
type Next = Result<(Source, Option<OwnedSemaphorePermit>), Failure>;

/// A document that is still to be stored, or the outcome of one that needs no further call.
type Pending = Result<(Source, Option<OwnedSemaphorePermit>), Outcome>;

/// The files of an import, and how they become documents.
pub(crate) struct Files {
    pub(crate) found: Vec<Found>,
    pub(crate) reading: Reading,
    pub(crate) naming: Naming,
}

impl Files {
    pub(crate) fn read(self, take: &mut Take<'_>) -> ControlFlow<()> {
        let Self { found, reading, mut naming } = self;
        found.into_iter().try_for_each(|found| reading.documents(&found, &mut naming, take))
    }
}

/// Reads the files one after the other, as far ahead as the memory allows.
fn read(files: Files, window: usize) -> impl Stream<Item = Next> {
    let (sender, mut receiver) = tokio::sync::mpsc::channel(2 * window);
    let memory = Arc::new(Semaphore::new(MEMORY_KIB_MAX as usize));
    let runtime = tokio::runtime::Handle::current();
    tokio::task::spawn_blocking(move || {
        let mut take = |source: Result<Source, Failure>| {
            let next = source.map(|source| {
                let kib = u32::try_from(source.content.len() / 1024).unwrap_or(u32::MAX) + 1;
                let share = memory.clone().acquire_many_owned(kib.min(MEMORY_KIB_MAX));
                (source, runtime.block_on(share).ok())
            });
            // Nobody receives: the import has ended.
            if sender.blocking_send(next).is_ok() { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
        };
        files.read(&mut take)
    });
    // Alone, `poll_recv` would end a window after 128 documents, to let other tasks run.
    futures::stream::poll_fn(move |context| match receiver.try_recv() {
        Ok(next) => std::task::Poll::Ready(Some(next)),
        Err(_) => receiver.poll_recv(context),
    })
}

/// What became of a document.
enum Outcome {
    /// It was stored: the length of its text, and whether it replaced a document.
    Stored { bytes: u64, has_replaced: bool, warnings: Vec<SchemaViolation> },
    /// The container has it already.
    There,
    /// The rest of its file was not read.
    Stopped(Stop),
    /// The reason lies in this document. The next one may be stored.
    Refused(Refusal),
    /// No answer came in time.
    Late(Box<Refusal>, JobError),
    /// Every other document would fail, too.
    Ended(JobError),
}

/// What became of the documents.
#[derive(Default)]
pub struct Done {
    /// Documents that this run has stored.
    pub documents: u64,
    /// The size of those documents.
    pub bytes: u64,
    /// Those of `documents` that replaced a document of the same name.
    pub replaced: u64,
    /// Documents that existed, and were left as they are.
    pub there: u64,
    /// Documents and files that could not be read or stored, sorted.
    pub refused: Vec<Refusal>,
    /// Files that were not read to their end.
    pub stopped: Vec<Stop>,
    /// What the documents had in their source, and do not have in the cluster.
    pub unapplied: Vec<Unapplied>,
    /// Those of `documents` that have schema warnings.
    pub warned: u64,
    /// The first of these warnings.
    pub warnings: Vec<SchemaViolation>,
    /// The error that ended the import before its last document.
    pub ended: Option<JobError>,
}

/// Whether a write may replace a document.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Write {
    Create,
    Replace,
}

/// The documents of one batch on their way.
#[derive(Default)]
struct Batch {
    outcomes: Vec<Outcome>,
    /// Those that need calls of their own.
    singles: Vec<Source>,
}

pub(crate) struct Store<'a> {
    client: &'a Client,
    container: &'a str,
    existing: Existing,
    numbering: Option<&'a Numbering<'a>>,
    labeling: &'a Labeling,
    strips_whitespace: OnceCell<bool>,
    /// The last batch had names that were taken, so the next is read before it is written.
    expects_existing: AtomicBool,
    /// A node runs release 0.6.0, which lacks `CreateDocuments`.
    creates_singly: AtomicBool,
    /// How many calls the cluster has answered: as long as it answers some, it is busy and not gone.
    accepted: AtomicU64,
}

fn refusal(source: &Source, error: &PublicError) -> Refusal {
    // The cluster knows only the position in the record, and not the one in its file.
    if error.code == Code::MalformedDocument
        && source.origin.is_some()
        && let Err(why) = check(source)
    {
        return source.refusal(why);
    }
    let help = if error.help.is_empty() { String::new() } else { format!("; {}", error.help) };
    source.refusal(format!("{}{}{help}", error.message, further_places(error, "; ")))
}

fn stored(source: &Source, info: DocumentInfo) -> Outcome {
    // A new version keeps the creation time of the one that it replaces.
    let has_replaced = info.created_ms < info.modified_ms;
    Outcome::Stored { bytes: source.content.len() as u64, has_replaced, warnings: info.warnings }
}

/// Whether a refusal has a reason that goes away by itself.
fn passes(code: Code) -> bool {
    matches!(
        code,
        Code::Overloaded
            | Code::ShardUnavailable
            | Code::ClockUnavailable
            | Code::ControlUnavailable
            | Code::NoQuorum
            | Code::NotLeader
            | Code::ShuttingDown
    )
}

/// Even a timer of no length would delay each batch until its next tick.
async fn wait_out(delay: std::time::Duration) {
    if !delay.is_zero() {
        tokio::time::sleep(delay).await;
    }
}

impl<'a> Store<'a> {
    pub(crate) fn new(
        client: &'a Client,
        container: &'a str,
        existing: Existing,
        numbering: Option<&'a Numbering<'a>>,
        labeling: &'a Labeling,
    ) -> Self {
        Self {
            client,
            container,
            existing,
            numbering,
            labeling,
            strips_whitespace: OnceCell::new(),
            expects_existing: AtomicBool::new(existing != Existing::Compare),
            creates_singly: AtomicBool::new(false),
            accepted: AtomicU64::new(0),
        }
    }

    /// Gives a document its final name. The first one from standard input is stored here, to claim the numbered names.
    async fn named(&self, next: Next) -> Pending {
        let (source, share) = next.map_err(|failure| match failure {
            Failure::Rejected(refusal) => Outcome::Refused(refusal),
            Failure::Stopped(stop) => Outcome::Stopped(stop),
        })?;
        self.labeling.label_of(source.metadata.as_ref()).map_err(|why| Outcome::Refused(source.refusal(why)))?;
        let Some(numbering) = self.numbering.filter(|_| source.is_numbered_input) else { return Ok((source, share)) };
        if numbering.needs_claim() {
            match Box::pin(self.put(&source, Write::Create)).await? {
                None => numbering.move_to_unique_prefix(),
                Some(stored) => {
                    numbering.mark_claimed();
                    return Err(stored);
                }
            }
        }
        Ok((numbering.renamed(source), share))
    }

    /// For a document that [`Self::named`] has passed.
    fn label(&self, metadata: Option<&crate::source::Metadata>) -> Option<String> {
        self.labeling.label_of(metadata).unwrap_or_default()
    }

    /// Repeats a call for one document while the cluster is busy. `None`: it has failed with one of the `expected` codes.
    async fn call<T, F: Future<Output = Result<T, ClientError>>>(
        &self,
        source: &Source,
        expected: &[Code],
        attempt: impl Fn() -> F,
    ) -> Result<Option<T>, Outcome> {
        loop {
            let before = self.accepted.load(Ordering::Relaxed);
            let error = match attempt().await {
                Err(error) if !error.code().is_some_and(|code| expected.contains(&code)) => error,
                answer => {
                    self.accepted.fetch_add(1, Ordering::Relaxed);
                    return Ok(answer.ok());
                }
            };
            let late = match &error {
                ClientError::Refused { error, .. } if error.code.concerns_one_document() => {
                    return Err(Outcome::Refused(refusal(source, error)));
                }
                ClientError::Refused { error, .. } => passes(error.code),
                ClientError::Timeout { .. } => true,
                ClientError::Options(_) | ClientError::Unreachable { .. } | ClientError::Custom(_) => false,
            };
            if !late {
                return Err(Outcome::Ended(error.into()));
            }
            // The cluster is only busy if it has answered other calls meanwhile.
            if self.accepted.load(Ordering::Relaxed) == before {
                return Err(Outcome::Late(Box::new(source.refusal(error.to_string())), error.into()));
            }
            wait_out(error.overload_delay()).await;
        }
    }

    /// Stores one document. `None`: its name is taken.
    async fn put(&self, source: &Source, write: Write) -> Result<Option<Outcome>, Outcome> {
        let Source { name, content, media_type, metadata, .. } = source;
        // A repeated put must not take the document that it has stored itself for an existing one.
        let client = &self.client.for_one_put();
        let attempt = || async move {
            let options = PutOptions {
                label: self.label(metadata.as_ref()),
                metadata: metadata.clone(),
                no_overwrite: write == Write::Create,
                ..PutOptions::default()
            };
            match media_type {
                Some(media_type) => client.put_binary(self.container, name, media_type, content.clone(), options).await,
                None => client.put_document_with(self.container, name, content.clone(), options).await,
            }
        };
        let answer = self.call(source, &[Code::DocumentExists], attempt).await?;
        Ok(answer.map(|answer| stored(source, answer.document.unwrap_or_default())))
    }

    /// The outcome of a document whose name is taken. `None`: it has to replace the other one.
    async fn settle(&self, source: &Source, other: Option<&GetDocumentResponse>) -> Option<Outcome> {
        let strips = self.strips_whitespace.get_or_init(|| async {
            let options = self.client.get_container(self.container).await.ok().and_then(|container| container.options);
            options.is_some_and(|options| options.preserve_whitespace == Some(false))
        });
        let unread = "a document of this name exists, and could not be read to compare it, which needs the get permission; \
                      add --overwrite or --resume, or choose another name if it has a label that you lack";
        let compared = match (self.existing, other) {
            // A malformed document cannot be the one that has its name.
            (Existing::Skip, _) => check(source),
            (Existing::Compare | Existing::Overwrite, None) => Err(unread.to_owned()),
            (Existing::Compare | Existing::Overwrite, Some(other)) => {
                compare(source, self.label(source.metadata.as_ref()), other, *strips.await)
            }
        };
        match compared {
            Ok(()) => Some(Outcome::There),
            Err(why) => (self.existing != Existing::Overwrite).then(|| Outcome::Refused(source.refusal(why))),
        }
    }

    /// Stores or compares one document with calls of its own.
    async fn one(&self, source: Source) -> Result<Outcome, Outcome> {
        if let Some(outcome) = self.put(&source, Write::Create).await? {
            return Ok(outcome);
        }
        let options = || ReadOptions { consistency: Consistency::Strong, ..ReadOptions::default() };
        let read = || self.client.get_document_with(self.container, &source.name, options());
        let other = match self.existing {
            Existing::Skip => None,
            Existing::Compare | Existing::Overwrite => {
                self.call(&source, &[Code::PermissionDenied, Code::DocumentNotFound, Code::Internal], read).await?
            }
        };
        match self.settle(&source, other.as_ref()).await {
            Some(outcome) => Ok(outcome),
            None => Ok(self.put(&source, Write::Replace).await?.unwrap_or(Outcome::There)),
        }
    }

    /// Stores documents in one call, and returns those that were turned away because some name is taken.
    async fn in_one_call(&self, documents: Vec<Source>, write: Write, batch: &mut Batch) -> Vec<Source> {
        if documents.is_empty() || (write == Write::Create && self.creates_singly.load(Ordering::Relaxed)) {
            batch.singles.extend(documents);
            return Vec::new();
        }
        let new = |Source { name, content, metadata, .. }: &Source| NewDocument {
            name: name.clone(),
            content: content.clone(),
            label: self.label(metadata.as_ref()),
            metadata: metadata.clone(),
        };
        let all = documents.iter().map(new).collect();
        let answer = match write {
            Write::Create => self.client.create_documents(self.container, all).await,
            Write::Replace => self.client.put_documents(self.container, all).await,
        };
        self.creates_singly
            .fetch_or(answer.as_ref().is_err_and(|error| error.code() == Some(Code::Unsupported)), Ordering::Relaxed);
        wait_out(answer.as_ref().map_or_else(ClientError::overload_delay, |results| batch_overload_delay(results)))
            .await;
        let mut results = answer.unwrap_or_default().into_iter();
        let mut turned_away = Vec::new();
        for document in documents {
            match results.next() {
                Some(Ok(info)) => {
                    self.accepted.fetch_add(1, Ordering::Relaxed);
                    batch.outcomes.push(stored(&document, info));
                }
                Some(Err(error)) if error.code == Code::DocumentExists => turned_away.push(document),
                Some(Err(error))
                    if error.code.concerns_one_document()
                        && !matches!(error.code, Code::TxnConflict | Code::TooLarge) =>
                {
                    batch.outcomes.push(Outcome::Refused(refusal(&document, &error)));
                }
                // Alone it may succeed, or say what is wrong.
                Some(Err(_)) | None => batch.singles.push(document),
            }
        }
        turned_away
    }

    /// Reads what the container has under the names of these documents, and stores only those that are needed.
    async fn after_reading(&self, documents: Vec<Source>, batch: &mut Batch) {
        let names = documents.iter().map(|document| document.name.clone()).collect();
        let (mut absent, mut different) = (Vec::new(), Vec::new());
        match self.client.get_documents(self.container, names, Consistency::Strong, None).await {
            Ok(read) => {
                self.accepted.fetch_add(1, Ordering::Relaxed);
                self.expects_existing.store(read.documents.len() + read.omitted.len() > 0, Ordering::Relaxed);
                let name_of = |got: &GetDocumentResponse| got.document.as_ref().map(|info| info.name.clone());
                let others: HashMap<_, _> =
                    read.documents.into_iter().filter_map(|got| Some((name_of(&got)?, got))).collect();
                let omitted: HashSet<String> = read.omitted.into_iter().collect();
                for document in documents {
                    match others.get(&document.name) {
                        None if omitted.contains(&document.name) => batch.singles.push(document),
                        None => absent.push(document),
                        other => match self.settle(&document, other).await {
                            Some(outcome) => batch.outcomes.push(outcome),
                            None => different.push(document),
                        },
                    }
                }
            }
            Err(error) if error.code() == Some(Code::PermissionDenied) && self.existing == Existing::Overwrite => {
                different = documents;
            }
            Err(_) => {
                self.expects_existing.store(false, Ordering::Relaxed);
                batch.singles.extend(documents);
            }
        }
        for (documents, write) in [(absent, Write::Create), (different, Write::Replace)] {
            let turned_away = self.in_one_call(documents, write, batch).await;
            batch.singles.extend(turned_away);
        }
    }

    async fn many(&self, pending: Vec<Pending>) -> Vec<Outcome> {
        let (mut batch, mut documents, mut shares) = (Batch::default(), Vec::new(), Vec::new());
        for next in pending {
            match next {
                Ok((document, share)) => {
                    if document.media_type.is_some() { &mut batch.singles } else { &mut documents }.push(document);
                    shares.push(share);
                }
                Err(outcome) => batch.outcomes.push(outcome),
            }
        }
        if documents.len() == 1 {
            batch.singles.append(&mut documents);
        }
        if !self.expects_existing.load(Ordering::Relaxed) {
            documents = self.in_one_call(documents, Write::Create, &mut batch).await;
        }
        if !documents.is_empty() {
            Box::pin(self.after_reading(documents, &mut batch)).await;
        }
        let Batch { mut outcomes, singles } = batch;
        let singles = futures::stream::iter(singles).map(|document| self.one(document));
        let ended: Vec<_> = singles.buffer_unordered(CALLS_MAX / BATCHES_MAX).collect().await;
        outcomes.extend(ended.into_iter().map(|(Ok(outcome) | Err(outcome))| outcome));
        outcomes
    }

    pub(crate) async fn all(&self, files: Files, refused: Vec<Refusal>, mut progress: impl FnMut(u64)) -> Done {
        let layout = self.client.container_layout(self.container).await.ok();
        let batching = ShardBatches { layout, bytes_max: BATCH_BYTES_MAX };
        let window = batching.window_documents();
        let sources = read(files, window).then(|next| self.named(next));
        let divide = |all| {
            batching
                .divide(all, |next: &Pending| next.as_ref().ok().map(|(source, _)| (&*source.name, &*source.content)))
        };
        let batches = sources.ready_chunks(window).flat_map(|all| futures::stream::iter(divide(all)));
        let outcomes = batches.map(|batch| self.many(batch)).buffer_unordered(BATCHES_MAX);
        // Unless its type is erased, rustc cannot prove that a future which holds this stream is `Send`.
        let mut outcomes = outcomes.flat_map(futures::stream::iter).boxed();
        let mut done = Done { refused, ..Done::default() };
        let mut late_in_a_row = 0;
        while let Some(outcome) = outcomes.next().await {
            match outcome {
                Outcome::Stored { bytes, has_replaced, warnings } => {
                    done.warned += u64::from(!warnings.is_empty());
                    done.warnings.extend(warnings);
                    done.warnings.truncate(WARNINGS_MAX);
                    done.replaced += u64::from(has_replaced);
                    (done.documents, done.bytes) = (done.documents + 1, done.bytes + bytes);
                    late_in_a_row = 0;
                }
                Outcome::There => (done.there, late_in_a_row) = (done.there + 1, 0),
                Outcome::Refused(refusal) => done.refused.push(refusal),
                Outcome::Stopped(stop) => done.stopped.push(stop),
                Outcome::Late(refusal, error) => {
                    done.refused.push(*refusal);
                    late_in_a_row += 1;
                    // None of the calls in flight was answered: the cluster is gone, and not one document too slow.
                    if late_in_a_row >= CALLS_MAX {
                        done.ended = Some(error);
                        break;
                    }
                }
                Outcome::Ended(error) => {
                    done.ended = Some(error);
                    break;
                }
            }
            progress(done.documents + done.there);
        }
        done.refused.sort_by(|first, second| first.order().cmp(&second.order()));
        done.stopped.sort_by(|first, second| first.what.cmp(&second.what));
        done
    }
}
