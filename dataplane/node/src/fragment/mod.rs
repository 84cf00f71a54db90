//! Runs a fragment, the part of a query that a shard evaluates, over the documents of a replica; and scans of whole
//! containers.
//!
//! ```text
//!  view at the timestamp ─► documents in name order ─► query engine ─► results ─► bounded channel ─► the coordinator
//!  (documents.rs)                                      (evaluate.rs)              (byte_channel.rs)
//! ```
//!
//! Whatever queries can share stays in memory: decoded documents (`tree_cache.rs`), compiled fragments (`compiled.rs`), the
//! number of documents of each container (`kept_counts.rs`), the parts of documents that queries look at (`projection.rs`), the
//! values that they have compared (`value_index.rs`) or sorted (`sorted_column.rs`), which paths there are (`path_summary.rs`), and what
//! the blocks of large documents have (`outlines.rs`). A fragment that only counts documents or lists their URIs reads none of them, nor
//! does one that `over_summary.rs` answers; many others run `over_projection.rs`; one with conditions reads the documents that
//! `selection.rs` chooses, and one that wants the first values those of `by_order.rs`. `joined.rs` gets the other side of a join.
//!
//! Where the coordinator needs only a part of the results, `reduce.rs` leaves out the others.
//!
//! A fragment runs on a blocking thread, because evaluating a query would hold up an async runtime. The shards of one query take turns
//! on as many threads as there are cores (`passes.rs`). A slow reader slows down the thread. The query engine checks regularly whether the
//! deadline has passed or the reader is gone, and then the thread ends. `concurrency.rs` limits the threads, `wire.rs` turns requests and
//! results into messages and back.

mod by_order;
#[cfg(test)]
mod by_order_test;
mod byte_channel;
mod compiled;
pub(crate) mod concurrency;
mod documents;
mod evaluate;
mod joined;
mod kept;
mod kept_counts;
mod kept_projection;
mod named_values;
mod outlines;
mod over_projection;
mod over_summary;
mod passes;
mod path_summary;
mod projection;
mod projection_plan;
#[cfg(test)]
mod projection_test;
mod reduce;
mod selection;
mod shared_names;
mod sorted_column;
mod tree_cache;
mod value_index;
mod wire;

pub(crate) use documents::{Documents, stored};
pub(crate) use wire::{part_from_wire, part_to_wire, request_from_wire, request_to_wire};

use crate::error::failed;
use crate::limits::{
    DECODED_PER_OUTLINE_BYTES, DECODED_PER_PROJECTION_BYTES, DECODED_PER_SUMMARY_BYTES, DECODED_PER_VALUE_BYTES,
    FRAGMENT_BYTES_BUFFERED,
};
use crate::memory::decoded_bytes_max;
use crate::metrics::counters::{NodeCounters, increment};
use compiled::CompiledFragments;
use concurrency::FragmentSlots;
use evaluate::PartSender;
use futures::StreamExt;
use joined::FetchedContainers;
use kept::Kept;
use kept_counts::KeptCounts;
use kept_projection::KeptProjection;
use named_values::NamedNodes;
use outlines::Outlines;
use passes::{PassKey, Passes, Turn};
use path_summary::PathSummary;
use phoenixmldb_coordinator::transport::{DocumentStream, FragmentRequest, FragmentStream, TransportError};
use phoenixmldb_coordinator::{KeptTree, KeptTrees, catch_panic, run_at_process_priority};
use phoenixmldb_types::limits::DOCUMENT_BYTES_MAX;
use phoenixmldb_types::{ContainerId, DocumentName, MapContainer, ShardId};
use phoenixmldb_xquery::distribute::projection::Parts;
use selection::NotedValues;
use shared_names::SharedNames;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::Instant;
use tree_cache::{TreeCache, Version};

/// What all fragments and scans of a node share.
pub(crate) struct FragmentHost {
    pub(crate) counters: Arc<NodeCounters>,
    pub(crate) slots: FragmentSlots,
    /// Whether queries keep values, parts, paths and outlines of documents for later ones.
    auto_index: bool,
    compiled: CompiledFragments,
    pub(crate) counts: KeptCounts,
    values: Kept<NamedNodes, NotedValues>,
    projections: Kept<Parts, KeptProjection>,
    paths: Kept<(), PathSummary>,
    joined: FetchedContainers,
    names: SharedNames,
    trees: TreeCache,
    pub(crate) outlines: Outlines,
    passes: Arc<Passes>,
}

impl FragmentHost {
    pub(crate) fn new(counters: Arc<NodeCounters>, auto_index: bool) -> Self {
        let (slots, compiled, counts, names, joined) = Default::default();
        let trees = TreeCache::new(decoded_bytes_max());
        let part = |part: u64| usize::try_from(decoded_bytes_max() / part).unwrap_or(usize::MAX);
        let (values, projections) =
            (Kept::new(part(DECODED_PER_VALUE_BYTES)), Kept::new(part(DECODED_PER_PROJECTION_BYTES)));
        let paths = Kept::new(part(DECODED_PER_SUMMARY_BYTES));
        let outlines = Outlines::new(if auto_index { part(DECODED_PER_OUTLINE_BYTES) } else { 0 });
        let passes = Arc::new(Passes::new(std::thread::available_parallelism().map_or(1, usize::from)));
        Self {
            counters,
            slots,
            auto_index,
            compiled,
            counts,
            values,
            projections,
            paths,
            joined,
            names,
            trees,
            outlines,
            passes,
        }
    }

    /// Removes the cached data of deleted containers.
    pub(crate) fn evict_containers(&self, is_deleted: &dyn Fn(ContainerId) -> bool) {
        self.values.evict_containers(is_deleted);
        self.projections.evict_containers(is_deleted);
        self.paths.evict_containers(is_deleted);
        self.outlines.evict_containers(is_deleted);
        self.counters.decoded_bytes.store(self.trees.evict_containers(is_deleted), Ordering::Relaxed);
        self.counters.known_values_bytes.store(self.values.bytes() as u64, Ordering::Relaxed);
        self.counters.projections_bytes.store(self.projections.bytes() as u64, Ordering::Relaxed);
    }
}

/// Stands for the shard of a tree that a query on this node has made of a fetched document, which belongs to no replica here.
const FETCHED: ShardId = ShardId(u32::MAX);

impl KeptTrees for FragmentHost {
    fn get(&self, container: ContainerId, name: &DocumentName) -> Option<KeptTree> {
        self.trees.any((FETCHED, container, name))
    }

    fn put(&self, container: ContainerId, name: &DocumentName, KeptTree { version: commit_ts, tree, parts }: KeptTree) {
        let (place, version) = ((FETCHED, container, name), Version { state: 0, commit_ts });
        // Asking counts as a use, without which a full cache never takes the tree.
        self.trees.get(place, version);
        self.counters.decoded_bytes.store(self.trees.put(place, version, (tree, parts), true), Ordering::Relaxed);
    }
}

/// Turns a panic into an error of this query. Otherwise the coordinator would take the replica for lost and send the
/// same fragment to the next replica.
fn fail_on_panic<T>(work: impl FnOnce() -> Result<T, TransportError>) -> Result<T, TransportError> {
    let work = || catch_panic("scanning documents", work);
    run_at_process_priority(work).unwrap_or_else(|error| Err(failed(&error)))
}

/// Starts a scan of all documents, or of those with these `names`, which are in their order. It holds `slot` until it ends.
pub(crate) fn scan(
    documents: Documents,
    names: Option<Vec<DocumentName>>,
    slot: OwnedSemaphorePermit,
) -> DocumentStream {
    let (sender, receiver) = byte_channel::channel(FRAGMENT_BYTES_BUFFERED);
    let running = documents.host.counters.begin_fragment();
    tokio::task::spawn_blocking(move || {
        let (_slot, _running) = (slot, running);
        let is_complete = fail_on_panic(|| {
            documents.for_each(names, |found, permit| {
                let content = found.content(DOCUMENT_BYTES_MAX)?;
                drop(permit);
                let bytes = content.encoded_bytes();
                Ok(sender.send(Ok(Some((stored(found.name, &found.info), content))), bytes))
            })
        });
        let last = match is_complete {
            Ok(true) => Ok(None),
            // The reader is gone.
            Ok(false) => return increment(&documents.host.counters.fragments_cut_short),
            Err(error) => Err(error),
        };
        sender.send(last, 0);
    });
    receiver.boxed()
}

/// Starts a fragment, which holds `slot` until it ends. The indexes of `container` can select the documents to
/// evaluate.
pub(crate) fn run(
    mut documents: Documents,
    container: Option<MapContainer>,
    node: String,
    request: Arc<FragmentRequest>,
    limit: Duration,
    slot: OwnedSemaphorePermit,
) -> FragmentStream {
    let (sender, receiver) = byte_channel::channel(FRAGMENT_BYTES_BUFFERED);
    let running = documents.host.counters.begin_fragment();
    let deadline = Instant::now() + limit;
    // Other results are wanted as soon as each shard has its first one, and a join waits for other nodes.
    let takes_turns = (request.aggregate || request.sort_keys > 0) && request.joined.is_empty();
    let pass = takes_turns.then(|| (documents.host.passes.clone(), PassKey::of(&request, documents.read_ts)));
    let work = move |sender: PartSender| {
        let (_slot, _running) = (slot, running);
        let last = fail_on_panic(|| {
            documents.indexes = container.map(|container| container.complete_indexes()).unwrap_or_default();
            evaluate::evaluate(&documents, node, &request, deadline, &sender)
        });
        if sender.is_closed() || Instant::now() >= deadline {
            increment(&documents.host.counters.fragments_cut_short);
        }
        sender.send(last, 0);
    };
    match pass {
        Some((passes, key)) => {
            let job = move |turn: Arc<Turn>| work(sender.before_waiting(Arc::new(move || turn.hand_over())));
            passes.run(key, Box::new(job));
        }
        None => drop(tokio::task::spawn_blocking(move || work(sender))),
    }
    receiver.boxed()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fragment::evaluate::tests::request;
    use crate::snapshot::StateChanges;
    use phoenixmldb_store::{Kv, KvError};
    use phoenixmldb_types::Timestamp;

    /// A database whose reads panic.
    struct PanickingKv;

    impl Kv for PanickingKv {
        fn snapshot(&self) -> Box<dyn phoenixmldb_store::Snapshot + '_> {
            panic!("nobody has foreseen this")
        }

        fn write(&self, _: phoenixmldb_store::Batch) -> Result<(), KvError> {
            Ok(())
        }

        fn flush(&self) -> Result<(), KvError> {
            Ok(())
        }
    }

    #[tokio::test]
    async fn a_panic_fails_the_query_and_frees_its_slot() {
        let host = Arc::new(FragmentHost::new(Arc::default(), true));
        let slots = &host.slots;
        let documents = || {
            let guard = Arc::new(StateChanges::default()).guard();
            let place = (ShardId(1), ContainerId(1), Timestamp::MAX);
            Documents::new(Arc::new(PanickingKv), host.clone(), guard, place)
        };
        let (limit, free) = (Duration::from_secs(60), slots.free());
        for aggregate in [false, true] {
            let request = Arc::new(request("count($D)", aggregate));
            let parts = run(documents(), None, "node1".to_owned(), request, limit, slots.open().unwrap());
            let parts: Vec<_> = parts.collect().await;
            let [Err(TransportError::Failed(reason))] = &parts[..] else { panic!("{parts:?}") };
            assert!(reason.contains("nobody has foreseen this"), "{reason}");
        }
        let scanned: Vec<_> = scan(documents(), None, slots.open().unwrap()).collect().await;
        assert!(matches!(scanned[..], [Err(TransportError::Failed(_))]), "{scanned:?}");
        while slots.free() != free {
            tokio::task::yield_now().await;
        }
    }
}
