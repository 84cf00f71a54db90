//! Reads documents on a thread of its own, and stores many at once.

use crate::csv::CsvImport;
use crate::documents::{Source, Take, documents};
use crate::limits::CALLS_MAX;
use crate::listing::{Found, Kind, Refusal};
use crate::naming::Naming;
use crate::numbering::Numbering;
use crate::place::Counter;
use crate::split::path::SplitPath;
use futures::{Stream, StreamExt};
use phoenixmldb_backup::job::{JobError, ShardBatches, further_places};
use phoenixmldb_client::documents::{NewDocument, PutOptions};
use phoenixmldb_client::retry::batch_overload_delay;
use phoenixmldb_client::v1::{DocumentInfo, SchemaViolation};
use phoenixmldb_client::{Client, ClientError, Code, PublicError};
use phoenixmldb_types::limits::WARNINGS_MAX;
use std::ops::ControlFlow;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// Documents in memory at once, in KiB of their text: two of the largest.
const MEMORY_KIB_MAX: u32 = 128 * 1024;

/// Text of the documents in one call, in bytes: a few calls at once stay within the memory.
const BATCH_BYTES_MAX: usize = 4 << 20;

/// Calls with many documents at once: enough that the cluster always has the next one.
const BATCHES_MAX: usize = 4;

/// A document with its share of the memory, or the reason why there is none.
type Next = Result<(Source, Option<OwnedSemaphorePermit>), Refusal>;

/// A document that is still to be stored, or the outcome of one that needs no further call.
type Pending = Result<(Source, Option<OwnedSemaphorePermit>), Outcome>;

/// The files of an import, and how they become documents.
pub(crate) struct Files {
    pub(crate) found: Vec<Found>,
    pub(crate) split: Option<SplitPath>,
    pub(crate) csv: CsvImport,
    pub(crate) naming: Naming,
    pub(crate) counter: Counter,
}

impl Files {
    pub(crate) fn read(self, take: &mut Take<'_>) -> ControlFlow<()> {
        let Self { found, split, csv, mut naming, counter } = self;
        found.into_iter().try_for_each(|found| {
            if found.kind == Kind::Rows {
                csv.documents(&found, &mut naming, &counter, take)
            } else {
                documents(&found, split.as_ref(), &mut naming, &counter, take)
            }
        })
    }
}

/// Reads the files one after the other, as far ahead as the memory allows.
fn read(files: Files, window: usize) -> impl Stream<Item = Next> {
    let (sender, mut receiver) = tokio::sync::mpsc::channel(2 * window);
    let memory = Arc::new(Semaphore::new(MEMORY_KIB_MAX as usize));
    let runtime = tokio::runtime::Handle::current();
    tokio::task::spawn_blocking(move || {
        let mut take = |source: Result<Source, Refusal>| {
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
    /// There was one of its name, which an import that goes on leaves as it is.
    There,
    /// The reason lies in this document. The next one may be stored.
    Refused(Refusal),
    /// No answer came in time.
    Late(Refusal, JobError),
    /// Every other document would fail, too.
    Ended(JobError),
}

/// What became of the documents.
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
    /// Those of `documents` that have schema warnings.
    pub warned: u64,
    /// The first of these warnings.
    pub warnings: Vec<SchemaViolation>,
    /// The error that ended the import before its last document.
    pub ended: Option<JobError>,
}

pub(crate) struct Store<'a> {
    client: &'a Client,
    container: &'a str,
    resumes: bool,
    numbering: Option<&'a Numbering<'a>>,
    /// The cluster does not take many documents in one call, because a node runs an older release.
    one_by_one: AtomicBool,
    /// How many documents the cluster has accepted: as long as it accepts some, it is busy and not gone.
    accepted: AtomicU64,
}

fn refusal(what: String, error: &PublicError) -> Refusal {
    let help = if error.help.is_empty() { String::new() } else { format!("; {}", error.help) };
    Refusal { what, why: format!("{}{}{help}", error.message, further_places(error, "; ")) }
}

/// Whether a put replaced a document. The new version keeps the creation time of the one that it replaces.
fn has_replaced(stored: &DocumentInfo) -> bool {
    stored.created_ms < stored.modified_ms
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
        resumes: bool,
        numbering: Option<&'a Numbering<'a>>,
    ) -> Self {
        Self {
            client,
            container,
            resumes,
            numbering,
            one_by_one: AtomicBool::new(resumes),
            accepted: AtomicU64::new(0),
        }
    }

    /// Gives a document its final name. The first one from standard input is stored here, to claim the numbered names.
    async fn named(&self, next: Next) -> Pending {
        let (source, share) = next.map_err(Outcome::Refused)?;
        let Some(numbering) = self.numbering.filter(|_| source.is_numbered_input) else { return Ok((source, share)) };
        if numbering.needs_claim() {
            match Box::pin(self.one(source.clone(), true)).await {
                Outcome::There => numbering.move_to_unique_prefix(),
                stored @ Outcome::Stored { .. } => {
                    numbering.mark_claimed();
                    return Err(stored);
                }
                failed @ (Outcome::Refused(_) | Outcome::Late(..) | Outcome::Ended(_)) => return Err(failed),
            }
        }
        Ok((numbering.renamed(source), share))
    }

    async fn one(&self, source: Source, no_overwrite: bool) -> Outcome {
        let Source { what, name, content, media_type, metadata, .. } = source;
        let bytes = content.len() as u64;
        // A repeated put must not take the document that it has stored itself for an existing one.
        let client = self.client.for_one_put();
        loop {
            let before = self.accepted.load(Ordering::Relaxed);
            let options = PutOptions { metadata: metadata.clone(), no_overwrite, ..PutOptions::default() };
            let answer = match &media_type {
                Some(media_type) => {
                    client.put_binary(self.container, &name, media_type, content.clone(), options).await
                }
                None => client.put_document_with(self.container, &name, content.clone(), options).await,
            };
            let error = match answer {
                Ok(answer) => {
                    self.accepted.fetch_add(1, Ordering::Relaxed);
                    let stored = answer.document.unwrap_or_default();
                    return Outcome::Stored { bytes, has_replaced: has_replaced(&stored), warnings: stored.warnings };
                }
                Err(error) => error,
            };
            let late = match &error {
                ClientError::Refused { error, .. } if error.code == Code::DocumentExists && no_overwrite => {
                    self.accepted.fetch_add(1, Ordering::Relaxed);
                    return Outcome::There;
                }
                ClientError::Refused { error, .. } if error.code.concerns_one_document() => {
                    return Outcome::Refused(refusal(what, error));
                }
                ClientError::Refused { error, .. } => passes(error.code),
                ClientError::Timeout { .. } => true,
                ClientError::Options(_) | ClientError::Unreachable { .. } | ClientError::Custom(_) => false,
            };
            if !late {
                return Outcome::Ended(error.into());
            }
            // The cluster is only busy if it has stored other documents meanwhile.
            if self.accepted.load(Ordering::Relaxed) == before {
                return Outcome::Late(Refusal { what, why: error.to_string() }, error.into());
            }
            wait_out(error.overload_delay()).await;
        }
    }

    /// Stores documents in one call. `None`: they have to be stored one by one.
    async fn in_one_call(&self, documents: &[Source]) -> Option<Vec<Result<DocumentInfo, PublicError>>> {
        if self.one_by_one.load(Ordering::Relaxed) || documents.len() < 2 {
            return None;
        }
        let new = |document: &Source| {
            let Source { name, content, metadata, .. } = document.clone();
            NewDocument { name, content, metadata }
        };
        match self.client.put_documents(self.container, documents.iter().map(new).collect()).await {
            Ok(results) => {
                wait_out(batch_overload_delay(&results)).await;
                Some(results)
            }
            Err(error) => {
                if matches!(error.code(), Some(Code::InvalidArgument | Code::Unsupported)) {
                    self.one_by_one.store(true, Ordering::Relaxed);
                }
                wait_out(error.overload_delay()).await;
                None
            }
        }
    }

    async fn many(&self, batch: Vec<Pending>) -> Vec<Outcome> {
        let (mut outcomes, mut documents, mut shares) = (Vec::new(), Vec::new(), Vec::new());
        for next in batch {
            match next {
                Ok((document, share)) => {
                    documents.push(document);
                    shares.push(share);
                }
                Err(outcome) => outcomes.push(outcome),
            }
        }
        let (mut left, documents): (Vec<Source>, Vec<Source>) =
            documents.into_iter().partition(|document: &Source| document.media_type.is_some());
        let results = self.in_one_call(&documents).await;
        for (place, document) in documents.into_iter().enumerate() {
            match results.as_ref().and_then(|results| results.get(place)) {
                Some(Ok(stored)) => {
                    self.accepted.fetch_add(1, Ordering::Relaxed);
                    let bytes = document.content.len() as u64;
                    outcomes.push(Outcome::Stored {
                        bytes,
                        has_replaced: has_replaced(stored),
                        warnings: stored.warnings.clone(),
                    });
                }
                Some(Err(error))
                    if error.code.concerns_one_document()
                        && !matches!(error.code, Code::TxnConflict | Code::TooLarge) =>
                {
                    outcomes.push(Outcome::Refused(refusal(document.what, error)));
                }
                // Alone it may succeed, or say what is wrong.
                Some(Err(_)) | None => left.push(document),
            }
        }
        let single = futures::stream::iter(left).map(|document| self.one(document, self.resumes));
        outcomes.extend(single.buffer_unordered(CALLS_MAX / BATCHES_MAX).collect::<Vec<_>>().await);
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
        let mut done = Done {
            documents: 0,
            bytes: 0,
            replaced: 0,
            there: 0,
            refused,
            warned: 0,
            warnings: Vec::new(),
            ended: None,
        };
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
                Outcome::Late(refusal, error) => {
                    done.refused.push(refusal);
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
        done.refused.sort();
        done
    }
}
