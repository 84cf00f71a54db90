//! Counts requests of clients, queries, and the work on this node's replicas. Recording takes a few atomic additions.
//!
//! The node that a client asked counts the request, once. The node that works on a shard counts that work. A counter
//! without labels is one row of the table in this file.

use crate::error::{check_memory, status};
use crate::limits::PUT_COPIES_MAX;
use crate::memory::{puts_bytes_max, write_bytes_max};
use crate::metrics::backups::BackupReports;
use parking_lot::{Mutex, RwLock};
use phoenixmldb_coordinator::CoordinatorError;
use phoenixmldb_proto::PublicError;
use phoenixmldb_query::Summary;
use phoenixmldb_raft::{Histogram, Latencies};
use phoenixmldb_runtime::blocking::catch_panic_async;
use phoenixmldb_runtime::memory_pool::{MemoryPool, MemoryReservation};
use phoenixmldb_types::ShardId;
use phoenixmldb_types::exposition::Family;
use std::collections::BTreeMap;
use std::future::Future;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tonic::{Response, Status};

/// Kinds of requests that are counted apart.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Method {
    Put,
    Get,
    Exists,
    Delete,
    List,
    /// `Execute`, until its stream ends.
    Query,
    Explain,
    /// Any call about running queries.
    RunningQueries,
    /// Any call about containers.
    Container,
    /// Any call about transactions, except the work in them and their commit.
    Transaction,
    Commit,
    /// `ListChanges`, without its wait for the first event.
    Changes,
}

impl Method {
    /// All of them, in the order of their numbers.
    pub const ALL: [Self; 12] = [
        Self::Put,
        Self::Get,
        Self::Exists,
        Self::Delete,
        Self::List,
        Self::Query,
        Self::Explain,
        Self::RunningQueries,
        Self::Container,
        Self::Transaction,
        Self::Commit,
        Self::Changes,
    ];

    /// The value of the metrics' label `method`.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Put => "put",
            Self::Get => "get",
            Self::Exists => "exists",
            Self::Delete => "delete",
            Self::List => "list",
            Self::Query => "query",
            Self::Explain => "explain",
            Self::RunningQueries => "running-queries",
            Self::Container => "container",
            Self::Transaction => "transaction",
            Self::Commit => "commit",
            Self::Changes => "changes",
        }
    }
}

/// The values of [`Summary::kind`]: the ways in which a query can run.
pub const QUERY_KINDS: [&str; 3] = ["document", "aggregate", "here"];

/// Upper bounds of the histogram of shards per query.
pub const SHARD_BOUNDS: [u64; 7] = [0, 1, 4, 16, 64, 256, 1_024];

/// Declares [`NodeCounters`]: fields of its own, then the table of metrics without labels. A row of the table has a
/// field, the metric's type, its exported name and its help text.
macro_rules! counters {
    (
        $(#[$attribute:meta])*
        pub struct $Name:ident { $($own_fields:tt)* }
        $($field:ident: $kind:ident $exported:literal, $help:literal;)*
    ) => {
        $(#[$attribute])*
        pub struct $Name {
            $(pub(crate) $field: AtomicU64,)*
            $($own_fields)*
        }

        impl $Name {
            /// The metrics of the table, with their values.
            pub(super) fn table(&self) -> Vec<Family> {
                vec![$(Family::$kind($exported, $help).with(&[], self.$field.load(Ordering::Relaxed)),)*]
            }
        }
    };
}

counters! {
    /// The counters of a node. `export.rs` exports the fields that are not in the table.
    #[derive(Debug, Default)]
    pub struct NodeCounters {
        requests: [Histogram; Method::ALL.len()],
        refused: Mutex<BTreeMap<(Method, &'static str), u64>>,
        queries: [Histogram; QUERY_KINDS.len()],
        shards_touched: [AtomicU64; SHARD_BOUNDS.len() + 1],
        shards_touched_sum: AtomicU64,
        shard_requests: RwLock<BTreeMap<ShardId, Arc<AtomicU64>>>,
        puts: PutMemory,
        backups: BackupReports,
    }

    stale_reads: counter "phoenixmldb_stale_reads_total",
        "Stale reads and queries, served on request or because no quorum was reachable.";
    partial_queries: counter "phoenixmldb_partial_queries_total",
        "Queries that returned partial results because shards were unreachable.";
    rejected_shard_requests: counter "phoenixmldb_rejected_shard_requests_total",
        "Requests to this node's replicas that were rejected because they came from another cluster.";
    change_events: counter "phoenixmldb_change_events_total",
        "Events that this node has delivered to change feeds.";
    expired_documents: counter "phoenixmldb_expired_documents_total",
        "Expired documents that this node has deleted as the leader of their shards.";
    scrub_passes: counter "phoenixmldb_scrub_passes_total",
        "Scrub passes that this node has completed.";
    scrub_age_s: gauge "phoenixmldb_scrub_age_seconds",
        "Time since this node completed a scrub pass, or since it first started if it has completed none.";
    scrub_skipped_shards: counter "phoenixmldb_scrub_skipped_shards_total",
        "Shards that this node's scrub could not compare completely, because a replica did not respond.";
    scrub_repairs: counter "phoenixmldb_scrub_repairs_total",
        "Repairs in which this node has replaced damaged replicas from their peers.";
    clock_grants: counter "phoenixmldb_clock_grants_total",
        "Timestamp requests served by this node as leader of the timestamp oracle.";
    clock_timestamps: counter "phoenixmldb_clock_timestamps_total",
        "Timestamps issued by this node as leader of the timestamp oracle.";
}

/// Bounds the bytes of documents that clients are putting at the same time.
#[derive(Debug)]
struct PutMemory(Arc<MemoryPool>);

impl Default for PutMemory {
    fn default() -> Self {
        Self(MemoryPool::new("puts", puts_bytes_max()))
    }
}

/// The values of some counters at one moment.
#[derive(Clone, Debug, Default)]
pub struct Sample {
    /// Answered requests by method, in the order of [`Method::ALL`].
    pub requests: [Latencies; Method::ALL.len()],
    /// Requests on the replicas here, by shard.
    pub shards: BTreeMap<ShardId, u64>,
}

pub(crate) fn increment(counter: &AtomicU64) {
    counter.fetch_add(1, Ordering::Relaxed);
}

impl NodeCounters {
    pub(crate) const fn backups(&self) -> &BackupReports {
        &self.backups
    }

    /// Serves a request, and counts it and the time it took. A panic becomes an error of this request: otherwise the
    /// client would take the node for lost and send the same request to the next node.
    pub(crate) async fn observe<T>(
        &self,
        method: Method,
        work: impl Future<Output = Result<Response<T>, Status>>,
    ) -> Result<Response<T>, Status> {
        let begun = tokio::time::Instant::now();
        let result = catch_panic_async("serving a request", work).await.unwrap_or_else(|fault| Err(status(fault)));
        match &result {
            Ok(_) => self.record_answered(method, begun.elapsed()),
            Err(status) => self.record_refused(method, status),
        }
        result
    }

    /// Reserves memory for documents with `bytes` of text that are put as a whole; hold the reservation until the put is
    /// answered. Errors: they can never fit into this node's memory, or do not fit beside the other puts in progress.
    pub(crate) fn reserve_put(&self, bytes: usize) -> Result<MemoryReservation, Status> {
        let max = usize::try_from(write_bytes_max()).unwrap_or(usize::MAX);
        if bytes > max {
            let what = "the write is too large for the memory of this node: its content";
            return Err(status(CoordinatorError::TooLarge { what, bytes, max }));
        }
        check_memory(bytes as u64)?;
        self.reserve_put_memory(bytes as u64 * PUT_COPIES_MAX)
    }

    /// Reserves `bytes` of the memory for puts. Error: the other puts in progress have left too little.
    pub(crate) fn reserve_put_memory(&self, bytes: u64) -> Result<MemoryReservation, Status> {
        let reservation = self.puts.0.reservation();
        reservation.resize(bytes).map_err(status)?;
        Ok(reservation)
    }

    pub(crate) fn record_answered(&self, method: Method, took: Duration) {
        self.requests[method as usize].record(took);
    }

    pub(crate) fn record_refused(&self, method: Method, status: &Status) {
        *self.refused.lock().entry((method, PublicError::from(status).code.name())).or_default() += 1;
    }

    /// Counts a query that has succeeded.
    pub(crate) fn record_query(&self, summary: &Summary) {
        if let Some(kind) = QUERY_KINDS.iter().position(|kind| *kind == summary.kind) {
            self.queries[kind].record(Duration::from_micros(summary.elapsed_us));
        }
        let touched = u64::from(summary.shards_queried);
        increment(&self.shards_touched[SHARD_BOUNDS.partition_point(|bound| *bound < touched)]);
        self.shards_touched_sum.fetch_add(touched, Ordering::Relaxed);
        if !summary.missing.is_empty() {
            increment(&self.partial_queries);
        }
        if summary.served.stale {
            increment(&self.stale_reads);
        }
    }

    /// Counts a request on a replica of this node.
    pub(crate) fn record_shard_request(&self, shard: ShardId) {
        if let Some(counter) = self.shard_requests.read().get(&shard) {
            return increment(counter);
        }
        increment(self.shard_requests.write().entry(shard).or_default());
    }

    #[must_use]
    pub fn sample(&self) -> Sample {
        let shards = self.shard_requests.read();
        Sample {
            requests: std::array::from_fn(|method| self.requests[method].read()),
            shards: shards.iter().map(|(shard, count)| (*shard, count.load(Ordering::Relaxed))).collect(),
        }
    }

    /// Refused requests by method and code.
    #[must_use]
    pub fn refusals(&self) -> BTreeMap<(Method, &'static str), u64> {
        self.refused.lock().clone()
    }

    /// Queries that succeeded, in the order of [`QUERY_KINDS`].
    #[must_use]
    pub fn queries(&self) -> [Latencies; QUERY_KINDS.len()] {
        std::array::from_fn(|kind| self.queries[kind].read())
    }

    /// Queries by the number of shards they asked, in the buckets of [`SHARD_BOUNDS`], and the sum of those numbers.
    #[must_use]
    pub fn shards_touched(&self) -> ([u64; SHARD_BOUNDS.len() + 1], u64) {
        let counts = std::array::from_fn(|bucket| self.shards_touched[bucket].load(Ordering::Relaxed));
        (counts, self.shards_touched_sum.load(Ordering::Relaxed))
    }
}

impl Sample {
    /// The latencies of several methods as one histogram.
    #[must_use]
    pub fn latencies(&self, methods: &[Method]) -> Latencies {
        methods.iter().fold(Latencies::default(), |sum, method| sum.plus(&self.requests[*method as usize]))
    }
}
