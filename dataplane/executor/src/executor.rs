//! Starts fragments and scans.
//!
//! Unless they are short, they run on threads for CPU work. They are never rejected: their query has been admitted by its coordinator. A slow reader
//! slows down the thread, and the thread ends soon after the deadline has passed or the reader is gone.

use crate::access::ordered_shards::OrderedShards;
use crate::access::scan::Scanned;
use crate::cache::Caches;
use crate::error::{Result, failed};
use crate::execute::{evaluate, execute};
use crate::fragment::{AccessObserver, BoundFragment, Invocation};
use crate::limits::{FRAGMENT_BYTES_BUFFERED, FRAGMENT_HISTORIES_BYTES, FRAGMENT_HISTORY_BYTES};
use crate::metrics::increment;
use crate::operators::join::{Fetches, JoinedContainers};
use crate::replica::reader::{DocumentVersion, OpenedDocument, ReadyReplica, Selection, ShardReader};
use crate::replica::shared_snapshot::SharedSnapshot;
use crate::replica::state::StateChanges;
use crate::schedule::byte_channel::{self, Sender};
use crate::schedule::short_run::ShortRun;
use crate::schedule::task::{IsCanceled, Task};
use crate::schedule::workers::{Job, Turn, Workers};
use crate::shard_run::{Outlet, ShardRun};
use futures::StreamExt;
use futures::stream::BoxStream;
use phoenixmldb_memory::cache::Cache;
use phoenixmldb_protocol::cluster_access::ClusterAccess;
use phoenixmldb_protocol::transport::{DocumentStream, FragmentPart, FragmentStream, FragmentSummary};
use phoenixmldb_runtime::blocking::catch_panic;
use phoenixmldb_runtime::threads::inline::History;
use phoenixmldb_store::MemoryKv;
use phoenixmldb_store::mvcc::VersionInfo;
use phoenixmldb_types::exposition::Family;
use phoenixmldb_types::limits::DOCUMENT_BYTES_MAX;
use phoenixmldb_types::{ContainerId, DocumentName, ShardId, Timestamp, Visibility};
use phoenixmldb_xdm::{Atomic, Tree};
use std::cell::{OnceCell, RefCell};
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use tokio::time::Instant;
use xxhash_rust::xxh3::xxh3_64;

/// What all fragments and scans of a node share.
pub struct Executor {
    caches: Arc<Caches>,
    /// Each fragment and scan holds a clone until it ends.
    open: Arc<()>,
    fetches: Fetches,
    /// By the container and the hash of the fragment.
    histories: Cache<(ContainerId, u64), Arc<History>>,
    observer: OnceLock<Arc<dyn AccessObserver>>,
    cores: usize,
}

/// One request for a fragment, on any number of this node's shards.
#[derive(Clone)]
pub struct Execution {
    request: Arc<SharedRequest>,
    workers: Arc<Workers>,
}

struct SharedRequest {
    executor: Arc<Executor>,
    invocation: Invocation,
    /// Bound by the first shard that runs.
    fragment: OnceLock<Result<BoundFragment>>,
    joined: JoinedContainers,
    snapshot: Arc<SharedSnapshot>,
    ordered: OrderedShards,
    /// How many have been added.
    shards: AtomicUsize,
}

/// When a task has to end, and whether its reader wants results before it does.
#[derive(Clone, Copy)]
struct Schedule {
    deadline: Option<Instant>,
    is_streaming: bool,
}

impl Executor {
    /// `decoded_bytes` is the size of the document cache. Without `auto_index`, nothing else is cached for queries.
    #[must_use]
    pub fn new(decoded_bytes: u64, auto_index: bool) -> Arc<Self> {
        Arc::new(Self {
            caches: Arc::new(Caches::new(decoded_bytes, auto_index)),
            open: Arc::default(),
            fetches: Fetches::default(),
            histories: Cache::new("queries", FRAGMENT_HISTORIES_BYTES, FRAGMENT_HISTORY_BYTES),
            observer: OnceLock::new(),
            cores: phoenixmldb_runtime::sizing::cores(),
        })
    }

    #[must_use]
    pub fn caches(&self) -> &Arc<Caches> {
        &self.caches
    }

    #[must_use]
    pub fn auto_index(&self) -> bool {
        self.caches.auto_index
    }

    /// Only the first call has an effect.
    pub fn set_observer(&self, observer: Arc<dyn AccessObserver>) {
        drop(self.observer.set(observer));
    }

    #[must_use]
    pub fn reader(&self, replica: ReadyReplica, container: ContainerId, visible: &Visibility) -> ShardReader {
        ShardReader::new(replica, container, visible, self.caches.clone())
    }

    #[must_use]
    pub fn prepare(self: &Arc<Self>, invocation: Invocation) -> Execution {
        let joined = self.fetches.share(&invocation.request);
        let key = (invocation.request.container, xxh3_64(invocation.request.query.as_bytes()));
        let Ok(history) =
            self.histories.get_or_insert_with(&key, || Ok::<_, !>((Arc::default(), size_of::<History>())));
        let request = SharedRequest {
            executor: self.clone(),
            invocation,
            fragment: OnceLock::new(),
            joined,
            snapshot: Arc::default(),
            ordered: OrderedShards::default(),
            shards: AtomicUsize::new(0),
        };
        Execution { request: Arc::new(request), workers: Workers::new(self.cores, history) }
    }

    /// Starts a scan of all documents, or of those with these sorted names.
    pub fn scan(self: &Arc<Self>, reader: ShardReader, names: Option<Vec<DocumentName>>) -> DocumentStream {
        let (job, documents) = self.job(Schedule { deadline: None, is_streaming: true }, move |task, sender| {
            reader.for_each(Selection::of(names.as_deref()), |document| {
                task.checkpoint()?;
                let content = document.encoded(DOCUMENT_BYTES_MAX)?;
                let bytes = content.encoded_bytes();
                task.send(sender, Ok(Some((document.stored(), content))), bytes).map(|()| true)
            })?;
            Ok(None)
        });
        Workers::new(1, Arc::default()).submit([job]);
        documents
    }

    /// A job for work that sends messages and returns the last one.
    fn job<T: Send + 'static>(
        self: &Arc<Self>,
        schedule: Schedule,
        work: impl FnOnce(&Task<'_>, &Sender<Result<T>>) -> Result<T> + Send + 'static,
    ) -> (Job, BoxStream<'static, Result<T>>) {
        let open = self.open.clone();
        increment(&self.caches.counters.fragments);
        let (sender, receiver) = byte_channel::channel(FRAGMENT_BYTES_BUFFERED);
        let executor = self.clone();
        let job = Box::new(move |turn: &Turn| {
            let probe = sender.clone();
            let is_canceled: IsCanceled =
                Arc::new(move |now| schedule.deadline.is_some_and(|deadline| now >= deadline) || probe.is_closed());
            let task = Task::new(turn, is_canceled, schedule.is_streaming);
            let last = executor.guarded(&task, || work(&task, &sender));
            drop(open);
            task.send_last(&sender, last);
        });
        (job, receiver.boxed())
    }

    /// Runs the work on one shard.
    fn guarded<T>(&self, task: &Task<'_>, work: impl FnOnce() -> Result<T>) -> Result<T> {
        // Without an error, the coordinator would take the replica for lost and send the same fragment to the next.
        let last = catch_panic("scanning documents", work);
        if (task.is_canceled)(Instant::now()) {
            increment(&self.caches.counters.fragments_cut_short);
        }
        last.unwrap_or_else(|error| Err(failed(error)))
    }

    /// The corrupt or missing blocks that reads have found since the start.
    #[must_use]
    pub fn damaged_blocks(&self) -> u64 {
        self.caches.counters.damaged_blocks.load(Ordering::Relaxed)
    }

    #[must_use]
    pub fn metrics(&self) -> Vec<Family> {
        let Caches { counters, documents, values, projections, positions, columns, .. } = &*self.caches;
        let counter =
            |name, help, value: &AtomicU64| Family::counter(name, help).with(&[], value.load(Ordering::Relaxed));
        let gauge = |name, help, value: u64| Family::gauge(name, help).with(&[], value);
        vec![
            counter(
                "phoenixmldb_fragments_total",
                "Query fragments and scans started on this node.",
                &counters.fragments,
            ),
            gauge(
                "phoenixmldb_fragments_running",
                "Query fragments and scans currently open on this node.",
                Arc::strong_count(&self.open) as u64 - 1,
            ),
            counter(
                "phoenixmldb_fragments_cut_short_total",
                "Query fragments and scans canceled because the deadline expired or the reader disconnected.",
                &counters.fragments_cut_short,
            ),
            counter(
                "phoenixmldb_fragment_documents_total",
                "Documents read by query fragments and scans.",
                &counters.fragment_documents,
            ),
            counter(
                "phoenixmldb_decoded_documents_hits_total",
                "Documents that query fragments found in the decoded document cache.",
                &counters.decoded_hits,
            ),
            counter(
                "phoenixmldb_decoded_documents_misses_total",
                "Documents that query fragments had to decode (cache misses).",
                &counters.decoded_misses,
            ),
            gauge(
                "phoenixmldb_decoded_documents_bytes",
                "Estimated memory used by the decoded document cache.",
                documents.bytes(),
            ),
            gauge(
                "phoenixmldb_known_values_bytes",
                "Memory used by cached values that queries have compared.",
                values.bytes(),
            ),
            gauge("phoenixmldb_projections_bytes", "Memory used by cached projections.", projections.bytes()),
            gauge("phoenixmldb_decoded_columns_bytes", "Memory used by cached columns.", columns.parts.bytes()),
            gauge("phoenixmldb_word_positions_bytes", "Memory used by cached word positions.", positions.bytes()),
            counter(
                "phoenixmldb_skipped_blocks_total",
                "Blocks of large documents that queries skipped because they did not need them.",
                &counters.skipped_blocks,
            ),
            counter(
                "phoenixmldb_damaged_blocks_total",
                "Reads that found a corrupt or missing document block on this node.",
                &counters.damaged_blocks,
            ),
            counter(
                "phoenixmldb_repaired_blocks_total",
                "Corrupt or missing blocks repaired from other replicas.",
                &counters.repaired_blocks,
            ),
        ]
    }
}

impl Execution {
    /// Starts the fragment on the shards that are ready. Others can be added later.
    pub fn add(&self, replicas: Vec<ReadyReplica>) -> Vec<FragmentStream> {
        let SharedRequest { executor, invocation, snapshot, ordered, .. } = &*self.request;
        let request = &invocation.request;
        let reader = |replica| {
            Arc::new(
                executor.reader(replica, request.container, &request.visible).for_fragment(request, snapshot.clone()),
            )
        };
        let readers = Vec::from_iter(replicas.into_iter().map(reader));
        // A shard that is asked again has to find the same keys, so the timestamp must be fixed.
        if request.limit_spans_shards && request.read.timestamp().is_some() {
            readers.iter().for_each(|reader| ordered.add(reader.clone()));
        }
        self.start(readers, |shared, run| {
            let values = execute(run, &shared.joined, &shared.ordered, shared.executor.observer.get().map(Arc::as_ref));
            shared.ordered.withdraw(run.reader);
            values
        })
    }

    /// Starts the fragment on documents that no shard has yet. They are sorted by name.
    pub fn add_trees(
        &self,
        trees: Vec<(DocumentName, Arc<Tree>)>,
        coordinator: Option<Arc<dyn ClusterAccess>>,
    ) -> FragmentStream {
        let guard = Arc::new(StateChanges::default()).guard();
        let kv = Arc::new(MemoryKv::default());
        let empty = ReadyReplica { kv, shard: ShardId(0), read_ts: Timestamp::MAX, guard, coordinator };
        let reader =
            self.request.executor.reader(empty, self.request.invocation.request.container, &Visibility::default());
        let trees: Arc<[_]> = trees.into();
        let mut streams = self.start(vec![Arc::new(reader)], move |shared, run| {
            let mut documents = Scanned::named(trees.iter().map(|(name, _)| name.clone()).collect());
            run.summary.borrow_mut().documents = trees.len() as u64;
            for (name, tree) in trees.iter().cloned() {
                let info = VersionInfo { text_bytes: tree.bytes() as u64, ..VersionInfo::default() };
                let version = DocumentVersion { name: name.clone(), info };
                documents.opened.insert(name, OpenedDocument { version, tree, results: None });
            }
            evaluate(run, documents, &shared.joined)
        });
        streams.remove(0)
    }

    /// `work` sends the results, and returns the values of an aggregate. If the attempt is interrupted, the pool repeats the shard that
    /// was running, and takes the remaining ones.
    fn start(
        &self,
        readers: Vec<Arc<ShardReader>>,
        work: impl for<'a> Fn(&SharedRequest, &'a ShardRun<'a>) -> Result<Vec<Atomic>> + Clone + Send + 'static,
    ) -> Vec<FragmentStream> {
        let shared = &self.request;
        let SharedRequest { executor, invocation: Invocation { request, deadline, .. }, .. } = &**shared;
        let deadline = *deadline;
        shared.shards.fetch_add(readers.len(), Ordering::Relaxed);
        let mut streams = Vec::with_capacity(readers.len());
        if readers.is_empty() {
            return streams;
        }
        self.workers.attempt(|turn| {
            let _cursors = shared.snapshot.share_cursors();
            let (task, short) = (Task::new(turn, Arc::new(move |now| now >= deadline), false), ShortRun::default());
            for reader in &readers {
                let last = executor.guarded(&task, || shared.run(reader, &task, Outlet::Short(&short), &work));
                increment(&executor.caches.counters.fragments);
                streams.push(short.end_shard(last));
            }
        });
        let schedule =
            Schedule { deadline: Some(deadline), is_streaming: !request.aggregate && request.sort_keys == 0 };
        let job = |reader: Arc<ShardReader>| {
            let (shared, work) = (shared.clone(), work.clone());
            executor.job(schedule, move |task, sender| shared.run(&reader, task, Outlet::Channel(sender), work))
        };
        let (jobs, pooled): (Vec<_>, Vec<_>) = readers.into_iter().skip(streams.len()).map(job).unzip();
        self.workers.submit(jobs);
        streams.extend(pooled);
        streams
    }
}

impl SharedRequest {
    /// Returns the last part, which has the summary and the values of an aggregate.
    fn run(
        &self,
        reader: &ShardReader,
        task: &Task<'_>,
        outlet: Outlet<'_>,
        work: impl for<'a> FnOnce(&Self, &'a ShardRun<'a>) -> Result<Vec<Atomic>>,
    ) -> Result<FragmentPart> {
        let started = Instant::now();
        let invocation = &self.invocation;
        let fragment =
            self.fragment.get_or_init(|| BoundFragment::new(invocation, reader.replica.coordinator.as_deref()));
        let fragment = fragment.as_ref().map_err(Clone::clone)?;
        let summary = RefCell::new(FragmentSummary { node: invocation.node.clone(), ..FragmentSummary::default() });
        let shards = self.shards.load(Ordering::Relaxed).max(1);
        let run = ShardRun { invocation, fragment, reader, task, outlet, summary, shards, size: OnceCell::new() };
        let values = work(self, &run)?;
        let mut summary = run.summary.into_inner();
        summary.items += values.len() as u64;
        summary.elapsed_us = u64::try_from(started.elapsed().as_micros()).unwrap_or(u64::MAX);
        Ok(FragmentPart { values, summary: Some(summary), ..FragmentPart::default() })
    }
}
