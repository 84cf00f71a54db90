//! The metrics page of a data node, and the load that its heartbeats carry.

use crate::limits::LOAD_WINDOW_MS;
use crate::metrics::counters::{Method, NodeCounters, QUERY_KINDS, SHARD_BOUNDS, Sample};
use crate::metrics::document_counts::DocumentCounts;
use crate::metrics::pressure;
use crate::metrics::sliding_window::SlidingWindow;
use crate::replicas::Replicas;
use crate::scrub::state::ScrubReport;
use parking_lot::Mutex;
use phoenixmldb_engine::Engine;
use phoenixmldb_executor::Executor;
use phoenixmldb_proto::admin::NodeLoad;
use phoenixmldb_proto::internal::{ContainerCount, GroupReport};
use phoenixmldb_proto::v1::BackupReport;
use phoenixmldb_raft::{LATENCY_BOUNDS_US, Latencies};
use phoenixmldb_runtime::admission::{AdmissionStatus, QueryAdmission};
use phoenixmldb_runtime::jobs::JobStatus;
use phoenixmldb_shard::erasure::Erasure;
use phoenixmldb_store::resident::ReadCounts;
use phoenixmldb_types::clock::Clock;
use phoenixmldb_types::exposition::{Buckets, Family, Labels};
use phoenixmldb_types::{Code, GroupId, Retry, ShardId, Timestamp};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

const READS: [Method; 3] = [Method::Get, Method::Exists, Method::List];
const WRITES: [Method; 2] = [Method::Put, Method::Delete];

pub struct NodeMetrics {
    counters: Arc<NodeCounters>,
    document_counts: Arc<DocumentCounts>,
    replicas: Arc<Replicas>,
    engine: Arc<dyn Engine>,
    clock: Arc<dyn Clock>,
    admission: QueryAdmission,
    samples: Mutex<SlidingWindow<Sample>>,
}

/// Values that are looked up when the metrics page is read.
#[derive(Default)]
struct Gauges {
    transactions_prepared: u64,
    transactions_in_doubt: u64,
    latches_waiting: u64,
    writes_in_flight: u64,
    data_bytes: u64,
    reads: ReadCounts,
    automatic_indexes: u64,
    compilations: u64,
    admission: AdmissionStatus,
    pinned_ms: u64,
    jobs: BTreeMap<&'static str, JobStatus>,
    /// For each replica here, how far it is behind its leader in time.
    lag_ms: BTreeMap<ShardId, u64>,
}

/// Adds a histogram of durations, in seconds.
fn add_seconds(family: &mut Family, labels: Labels<'_>, latencies: &Latencies) {
    let bounds = LATENCY_BOUNDS_US.map(|us| us as f64 / 1e6);
    let sum = latencies.sum_us as f64 / 1e6;
    family.add_buckets(labels, Buckets { bounds: &bounds, counts: &latencies.counts, sum });
}

impl Replicas {
    /// The progress of a replica, for heartbeats.
    #[must_use]
    pub fn report(&self, shard: ShardId) -> GroupReport {
        GroupReport {
            index_builds: self.index_reports(shard),
            outdated_containers: self.outdated_containers(shard),
            split: self.split_report(shard),
            erasure_requested: Erasure::last_request(&*self.kv().latest(), shard).0,
            erased: self.erasures.erased(shard).0,
            resolved_timestamp: self.newest_resolved(shard).unwrap_or_default().0,
            ..GroupReport::default()
        }
    }
}

impl NodeMetrics {
    #[must_use]
    pub fn new(
        counters: Arc<NodeCounters>,
        document_counts: Arc<DocumentCounts>,
        replicas: Arc<Replicas>,
        engine: Arc<dyn Engine>,
        clock: Arc<dyn Clock>,
        admission: QueryAdmission,
    ) -> Self {
        let samples = Mutex::new(SlidingWindow::new(Duration::from_millis(LOAD_WINDOW_MS)));
        Self { counters, document_counts, replicas, engine, clock, admission, samples }
    }

    /// Load of the node over the last [`LOAD_WINDOW_MS`], and of each shard here. Called once per heartbeat. The caller
    /// fills in what the process as a whole uses.
    #[must_use]
    pub fn load(&self) -> (NodeLoad, BTreeMap<GroupId, GroupReport>) {
        let mut samples = self.samples.lock();
        samples.push(self.clock.monotonic(), self.counters.sample());
        let mut load = NodeLoad { data_bytes: self.engine.bytes(), ..NodeLoad::default() };
        pressure::fill(&mut load, self.admission.status());
        let mut rates: BTreeMap<ShardId, f64> = BTreeMap::new();
        if let Some(span) = samples.span() {
            let rate = |methods: &[Method]| span.per_second(|sample| sample.latencies(methods).count());
            let ms = |methods: &[Method], share| {
                let recent = span.last.latencies(methods).since(&span.first.latencies(methods));
                if recent.count() == 0 { 0.0 } else { recent.quantile_us(share) as f64 / 1e3 }
            };
            load.reads_per_s = rate(&READS);
            load.writes_per_s = rate(&WRITES);
            load.queries_per_s = rate(&[Method::Query]);
            (load.read_p50_ms, load.read_p99_ms) = (ms(&READS, 0.5), ms(&READS, 0.99));
            (load.write_p50_ms, load.write_p99_ms) = (ms(&WRITES, 0.5), ms(&WRITES, 0.99));
            let of = |shard: ShardId| move |sample: &Sample| sample.shards.get(&shard).copied().unwrap_or(0);
            rates = span.last.shards.keys().map(|shard| (*shard, span.per_second(of(*shard)))).collect();
        }
        drop(samples);
        let mut reports = BTreeMap::new();
        let map = self.replicas.map();
        let listed: BTreeSet<_> = map.iter().flat_map(|map| &map.containers).map(|container| container.id).collect();
        for shard in self.replicas.hosted() {
            let mut counts = self.document_counts.of(shard).unwrap_or_default();
            counts.retain(|id, _| listed.contains(id));
            let retained = self.document_counts.retained_size(shard);
            let containers: Vec<ContainerCount> = counts
                .iter()
                .map(|(id, (documents, bytes))| ContainerCount { id: id.0, documents: *documents, bytes: *bytes })
                .collect();
            let (documents, bytes) =
                counts.values().fold((0, 0), |(d, b), (documents, bytes)| (d + documents, b + bytes));
            load.documents += documents;
            let report = GroupReport {
                documents,
                bytes,
                containers,
                retained_bytes: retained.map_or(0, |size| size.bytes).max(bytes),
                // What has been added since the measurement may all have that key.
                largest_key_bytes: retained.map(|size| size.largest_key_bytes + bytes.saturating_sub(size.bytes)),
                requests_per_s: rates.get(&shard).copied().unwrap_or(0.0),
                ..self.replicas.report(shard)
            };
            reports.insert(GroupId::shard(shard), report);
        }
        (load, reports)
    }

    /// The backups that have lately reported to this node.
    #[must_use]
    pub fn backups(&self) -> Vec<BackupReport> {
        let now_ms = self.clock.wall_ms();
        self.counters.backups().current(tokio::time::Instant::now(), now_ms)
    }

    /// The corrupt data that this node has found since it started or replaced its database.
    #[must_use]
    pub fn corruption(&self) -> Option<String> {
        let has_damaged_block = self.replicas.executor().damaged_blocks() > self.replicas.scrub().erased_blocks();
        let block = || has_damaged_block.then(|| "a document block is corrupt or missing".to_owned());
        self.engine.corruption().or_else(block)
    }

    #[must_use]
    pub fn scrub_report(&self) -> ScrubReport {
        self.replicas.scrub().report()
    }

    /// The metrics of the data role.
    #[must_use]
    pub fn families(&self) -> Vec<Family> {
        families(&self.counters, self.replicas.executor(), &self.gauges())
    }

    fn gauges(&self) -> Gauges {
        let (latches_waiting, writes_in_flight) = self.replicas.write_counts();
        let now = Timestamp::from_ms(self.clock.wall_ms());
        let mut prepared = self.replicas.unfinished().unwrap_or_default();
        prepared.retain(|transaction| transaction.locks > 0);
        let pinned =
            self.replicas.coordinator().ok().and_then(|coordinator| {
                coordinator.snapshot_pins().oldest(Timestamp::ZERO, tokio::time::Instant::now())
            });
        let is_in_doubt = |deadline: Option<Timestamp>| deadline.is_some_and(|deadline| deadline < now);
        let map = self.replicas.map();
        let indexes = map.iter().flat_map(|map| &map.containers).flat_map(|container| &container.index_changes.added);
        Gauges {
            jobs: self.replicas.jobs.statuses(),
            pinned_ms: pinned.map_or(0, |at| now.ms_since(at)),
            automatic_indexes: indexes.filter(|index| index.is_automatic()).count() as u64,
            transactions_prepared: prepared.len() as u64,
            transactions_in_doubt: prepared.iter().filter(|part| is_in_doubt(part.deadline)).count() as u64,
            compilations: self.replicas.coordinator().map_or(0, |coordinator| coordinator.compilations_total()),
            admission: self.admission.status(),
            latches_waiting,
            writes_in_flight,
            data_bytes: self.engine.bytes(),
            reads: self.engine.read_counts(),
            lag_ms: self.lag_ms(now),
        }
    }

    /// For each replica, how far it is behind its leader in time. Leaders resolve a timestamp about once a second, and
    /// followers get it through the log or with a heartbeat. A new replica has none yet, and is left out.
    fn lag_ms(&self, now: Timestamp) -> BTreeMap<ShardId, u64> {
        let led = self.replicas.led();
        let lag_ms = |shard: ShardId| {
            if led.contains(&shard) {
                return Some((shard, 0));
            }
            let resolved = self.replicas.newest_resolved(shard).ok().filter(|ts| *ts > Timestamp::ZERO)?;
            Some((shard, now.ms_since(resolved)))
        };
        self.replicas.hosted().into_iter().filter_map(lag_ms).collect()
    }
}

/// Every metric that this crate exports.
fn families(counters: &NodeCounters, executor: &Executor, gauges: &Gauges) -> Vec<Family> {
    let mut families = labelled(counters);
    families.extend(counters.table());
    families.extend(executor.metrics());
    families.extend(pressure::families(gauges.admission));
    families.extend(super::jobs::families(&gauges.jobs));
    families.extend(super::scheduling::families(gauges.compilations));
    let pinned = Family::gauge(
        "phoenixmldb_pinned_snapshot_age_seconds",
        "Age of the oldest snapshot that a backup has pinned.",
    );
    families.push(pinned.with(&[], gauges.pinned_ms as f64 / 1_000.0));
    let mut lag = Family::gauge(
        "phoenixmldb_replica_lag_seconds",
        "Time by which the replica on this node lags behind its leader.",
    );
    for (shard, lag_ms) in &gauges.lag_ms {
        lag.add(&[("shard", &shard.to_string())], *lag_ms as f64 / 1e3);
    }
    families.push(lag);
    let ReadCounts { snapshots, point_reads, iterators } = gauges.reads;
    let help = "Operations that reads have made on the document database, by kind.";
    let mut reads = Family::counter("phoenixmldb_storage_reads_total", help);
    for (kind, count) in [("snapshot", snapshots), ("point", point_reads), ("iterator", iterators)] {
        reads.add(&[("kind", kind)], count);
    }
    families.push(reads);
    let gauge = |name, help, value: u64| Family::gauge(name, help).with(&[], value);
    families.extend([
        gauge(
            "phoenixmldb_txn_prepared",
            "Transactions holding locks on shards led by this node, counted once per shard.",
            gauges.transactions_prepared,
        ),
        gauge(
            "phoenixmldb_txn_in_doubt",
            "Prepared transactions whose deadline has passed.",
            gauges.transactions_in_doubt,
        ),
        gauge(
            "phoenixmldb_latches_waiting",
            "Writes waiting for another write to the same document.",
            gauges.latches_waiting,
        ),
        gauge(
            "phoenixmldb_writes_in_flight",
            "Undecided writes on the shards led by this node.",
            gauges.writes_in_flight,
        ),
        gauge("phoenixmldb_automatic_indexes", "Automatic indexes in the cluster.", gauges.automatic_indexes),
        gauge("phoenixmldb_data_bytes", "Size of the document database, on disk and in memory.", gauges.data_bytes),
    ]);
    families
}

/// The metrics that have labels or are histograms, and those that are computed from them.
fn labelled(counters: &NodeCounters) -> Vec<Family> {
    let sample = counters.sample();
    let mut handled = Family::counter(
        "phoenixmldb_grpc_server_handled_total",
        "Completed client requests to this node, by method and code.",
    );
    let mut answered =
        Family::histogram("phoenixmldb_request_seconds", "Latency of answered client requests, by method.");
    for method in Method::ALL {
        let latencies = &sample.requests[method as usize];
        handled.add(&[("method", method.name()), ("code", "OK")], latencies.count());
        add_seconds(&mut answered, &[("method", method.name())], latencies);
    }
    let (mut no_quorum, mut aborted) = (0, 0);
    for ((method, code), count) in &counters.refusals() {
        handled.add(&[("method", method.name()), ("code", code)], count);
        if *code == Code::NoQuorum.name() {
            no_quorum += count;
        }
        if Code::from_name(code).is_some_and(|code| code.retry() == Retry::WholeTransaction) {
            aborted += count;
        }
    }
    let mut queries = Family::histogram(
        "phoenixmldb_query_seconds",
        "Successful queries, by execution mode: per document, as an aggregate, or on the coordinator over fetched \
         documents.",
    );
    for (kind, latencies) in QUERY_KINDS.iter().zip(counters.queries()) {
        add_seconds(&mut queries, &[("kind", kind)], &latencies);
    }
    let (counts, sum) = counters.shards_touched();
    let bounds = SHARD_BOUNDS.map(|bound| bound as f64);
    let touched = Family::histogram("phoenixmldb_query_shards_touched", "Shards contacted per query.")
        .with_buckets(&[], Buckets { bounds: &bounds, counts: &counts, sum: sum as f64 });
    let mut shard_requests = Family::counter(
        "phoenixmldb_shard_requests_total",
        "Reads, writes and query fragments on this node's replicas, by shard.",
    );
    for (shard, count) in &sample.shards {
        shard_requests.add(&[("shard", &shard.to_string())], count);
    }
    let rejected =
        Family::counter("phoenixmldb_rejected_no_quorum_total", "Requests rejected because no quorum was reachable.");
    let aborted = Family::counter(
        "phoenixmldb_txn_aborted_total",
        "Requests rejected because their transaction must be retried (conflicts and timeouts).",
    )
    .with(&[], aborted);
    vec![handled, answered, queries, touched, shard_requests, rejected.with(&[], no_quorum), aborted]
}

#[cfg(test)]
mod tests {
    use super::*;
    use phoenixmldb_types::exposition::text;
    use std::collections::BTreeSet;

    /// Type and labels of each metric, by name.
    type Metrics = BTreeMap<String, (String, BTreeSet<String>)>;

    fn exported() -> Metrics {
        let counters = NodeCounters::default();
        // A shard has its line once it has been asked.
        counters.record_shard_request(ShardId(1));
        let jobs = [("expiry", JobStatus { last_success: tokio::time::Instant::now(), failures: 0 })].into();
        let gauges = Gauges { lag_ms: [(ShardId(1), 0)].into(), jobs, ..Gauges::default() };
        let page = text(&families(&counters, &Executor::new(0, true), &gauges));
        let mut metrics = Metrics::new();
        for family in page.split("# HELP ").skip(1) {
            let (name, rest) = family.split_once(' ').unwrap();
            let (_, rest) = rest.split_once(&format!("# TYPE {name} ")).unwrap();
            let (kind, lines) = rest.split_once('\n').unwrap();
            let sets = lines.lines().filter_map(|line| Some(line.split_once('{')?.1.split_once('}')?.0));
            let labels = sets.flat_map(|set| set.split(',')).map(|label| label.split_once('=').unwrap().0);
            let labels = labels.filter(|label| *label != "le").map(str::to_owned).collect();
            metrics.insert(name.to_owned(), (kind.to_owned(), labels));
        }
        metrics
    }

    fn documented() -> Metrics {
        let page = include_str!("../../../../docs/reference/metrics.md");
        let (_, chapter) = page.split_once("\n### Data role\n").expect("docs/reference/metrics.md has this heading");
        let table = chapter.split("\n#").next().unwrap();
        let rows = table.lines().filter_map(|line| line.strip_prefix("| `")).map(|row| {
            let cells: Vec<&str> = row.split('|').map(str::trim).collect();
            let labels = cells[2].split(", ").filter(|label| !label.is_empty()).map(str::to_owned).collect();
            (cells[0].trim_end_matches('`').to_owned(), (cells[1].to_owned(), labels))
        });
        rows.collect()
    }

    #[test]
    fn the_documentation_lists_exactly_the_exported_metrics() {
        assert_eq!(exported(), documented(), "left: exported, right: \"Data role\" in docs/reference/metrics.md");
    }
}
