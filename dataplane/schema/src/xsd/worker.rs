//! A thread that owns one copy of an XML Schema, and validates for other threads.
//!
//! Documents arrive in batches of events, and take turns. So a long or stalled upload does not hold up other documents.

use super::original::{Original, Prepared};
use super::run::Terms;
use crate::error::SchemaError;
use crate::findings::Findings;
use crate::limits::EVENT_BATCH_BYTES_MAX;
use phoenixmldb_memory::Account;
use phoenixmldb_xdm::{Doctype, EventSink, QName, SinkError};
use std::collections::HashMap;
use std::ops::Range;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::mpsc::{Receiver, Sender, SyncSender, channel, sync_channel};
use std::sync::{Arc, LazyLock};
use std::thread::Builder;

type Task = Box<dyn FnOnce() + Send>;

/// A thread inherits the priority of the one that starts it, which is low for a long query. So one thread starts all workers.
/// If a thread cannot be started, its task is dropped.
static LAUNCHER: LazyLock<Sender<Task>> = LazyLock::new(|| {
    let (sender, tasks) = channel::<Task>();
    #[allow(clippy::disallowed_methods, reason = "a compiled XML Schema cannot leave its thread")]
    let spawn = |task: Task| drop(Builder::new().name("xml-schema".to_owned()).spawn(task));
    spawn(Box::new(move || tasks.into_iter().for_each(spawn)));
    sender
});

/// Gives the future threads of large XML Schemas the priority of the calling thread. Call it before compiling any schema.
pub fn set_thread_priority() {
    LazyLock::force(&LAUNCHER);
}

/// The ranges refer to [`Batch::text`].
enum Event {
    Doctype(Doctype),
    Start(QName),
    Namespace(Range<usize>, Range<usize>),
    Attribute(QName, Range<usize>, bool),
    Text(Range<usize>),
    End,
}

#[derive(Default)]
struct Batch {
    events: Vec<Event>,
    text: String,
}

impl Batch {
    fn store(&mut self, text: &str) -> Range<usize> {
        self.text.push_str(text);
        self.text.len() - text.len()..self.text.len()
    }

    fn replay(self, sink: &mut impl EventSink) -> Result<(), SinkError> {
        self.events.into_iter().try_for_each(|event| match event {
            Event::Doctype(doctype) => sink.doctype(&doctype),
            Event::Start(name) => sink.start_element(&name),
            Event::Namespace(prefix, uri) => sink.namespace(&self.text[prefix], &self.text[uri]),
            Event::Attribute(name, value, is_id) => sink.attribute(&name, &self.text[value], is_id),
            Event::Text(text) => sink.text(&self.text[text]),
            Event::End => sink.end_element(),
        })
    }
}

struct Request {
    document: u64,
    batch: Batch,
    is_last: bool,
    terms: Terms,
    account: Account,
    /// Only the last batch of a document has an outcome.
    reply: SyncSender<Option<Outcome>>,
}

pub(super) struct Outcome {
    pub(super) findings: Findings,
    /// What the names of all documents have added to the worker's copy.
    pub(super) interned_bytes: usize,
}

/// The thread ends when this is dropped.
pub(super) struct Worker {
    /// Each caller waits for its reply, which bounds the queue.
    requests: Sender<Request>,
    documents: AtomicU64,
    pending_batches: AtomicUsize,
}

impl Worker {
    /// Returns immediately. The new thread calls `ready` once it has its copy.
    pub(super) fn start(original: Arc<Original>, ready: impl FnOnce(Result<Self, SchemaError>) + Send + 'static) {
        drop(LAUNCHER.send(Box::new(move || match original.copy() {
            Ok(copy) => {
                let (requests, received) = channel();
                ready(Ok(Self { requests, documents: AtomicU64::new(0), pending_batches: AtomicUsize::new(0) }));
                serve(&original, &copy, received);
                original.take_back(copy);
            }
            Err(error) => ready(Err(error)),
        })));
    }

    pub(super) fn pending_batches(&self) -> usize {
        self.pending_batches.load(Ordering::Relaxed)
    }

    /// The outcome is `None` if the thread has failed.
    pub(super) fn validate<T>(&self, terms: Terms, send: impl FnOnce(&mut dyn EventSink) -> T) -> (T, Option<Outcome>) {
        let document = self.documents.fetch_add(1, Ordering::Relaxed);
        let mut relay = Relay { worker: self, document, terms, batch: Batch::default(), is_open: false };
        (send(&mut relay), relay.flush(true))
    }
}

fn serve(original: &Original, copy: &Prepared, requests: Receiver<Request>) {
    let mut open = HashMap::new();
    for Request { document, batch, is_last, terms, account, reply } in requests {
        let outcome = account.enter(|| {
            let mut run = open.remove(&document).unwrap_or_else(|| copy.start(terms));
            batch.replay(&mut run).expect("a run turns its errors into findings");
            if is_last {
                return Some(Outcome { findings: run.finish(), interned_bytes: original.interned_bytes(copy) });
            }
            open.insert(document, run);
            None
        });
        drop(reply.send(outcome));
    }
}

/// Passes the events of one document to a worker.
struct Relay<'a> {
    worker: &'a Worker,
    document: u64,
    terms: Terms,
    batch: Batch,
    /// Whether the worker holds state for the document.
    is_open: bool,
}

impl Relay<'_> {
    fn push(&mut self, event: impl FnOnce(&mut Batch) -> Event) -> Result<(), SinkError> {
        let event = event(&mut self.batch);
        self.batch.events.push(event);
        if self.batch.text.len() + size_of_val(&self.batch.events[..]) >= EVENT_BATCH_BYTES_MAX {
            self.flush(false);
        }
        Ok(())
    }

    fn flush(&mut self, is_last: bool) -> Option<Outcome> {
        let (reply, replied) = sync_channel(1);
        self.is_open = !is_last;
        self.worker.pending_batches.fetch_add(1, Ordering::Relaxed);
        drop(self.worker.requests.send(Request {
            document: self.document,
            batch: std::mem::take(&mut self.batch),
            is_last,
            terms: self.terms.clone(),
            account: phoenixmldb_memory::current().unwrap_or_default(),
            reply,
        }));
        let outcome = replied.recv();
        self.worker.pending_batches.fetch_sub(1, Ordering::Relaxed);
        outcome.ok().flatten()
    }
}

impl Drop for Relay<'_> {
    fn drop(&mut self) {
        // The source of the events may have panicked.
        if self.is_open {
            self.flush(true);
        }
    }
}

impl EventSink for Relay<'_> {
    fn doctype(&mut self, doctype: &Doctype) -> Result<(), SinkError> {
        self.push(|_| Event::Doctype(doctype.clone()))
    }

    fn start_element(&mut self, name: &QName) -> Result<(), SinkError> {
        self.push(|_| Event::Start(name.clone()))
    }

    fn namespace(&mut self, prefix: &str, uri: &str) -> Result<(), SinkError> {
        self.push(|batch| Event::Namespace(batch.store(prefix), batch.store(uri)))
    }

    fn attribute(&mut self, name: &QName, value: &str, is_id: bool) -> Result<(), SinkError> {
        self.push(|batch| Event::Attribute(name.clone(), batch.store(value), is_id))
    }

    fn end_element(&mut self) -> Result<(), SinkError> {
        self.push(|_| Event::End)
    }

    fn text(&mut self, text: &str) -> Result<(), SinkError> {
        self.push(|batch| Event::Text(batch.store(text)))
    }
}
