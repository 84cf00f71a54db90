//! Work that reads a whole container must not keep its thread from other tasks: Raft has few threads, and heartbeats
//! need them.

#![allow(clippy::unwrap_used)] // a step that fails is a failed test

use phoenixmldb_node::replicas::{Replicas, ReplicasConfig};
use phoenixmldb_node::timestamps::{ClockSource, Timestamps};
use phoenixmldb_protocol::transport::RefreshRequest;
use phoenixmldb_raft::{Addresses, Groups, GroupsConfig, MemoryLog, Peer, Tuning, rpc};
use phoenixmldb_runtime::sizing::{Machine, Sizing};
use phoenixmldb_shard::limits::HISTORY_MS;
use phoenixmldb_shard::txn::{Intent, ReadSet, TxnCommand, TxnStatus};
use phoenixmldb_shard::{Change, Outcome, ShardCommand};
use phoenixmldb_store::keyspace;
use phoenixmldb_store::kv::Scan;
use phoenixmldb_store::{Batch, Cf, Kv, KvError, MemoryKv, Snapshot};
use phoenixmldb_types::clock::SystemClock;
use phoenixmldb_types::shard_map::{Epoch, HashRange, Replica, Shard, ShardMap};
use phoenixmldb_types::{
    ClusterId, ClusterMap, ContainerId, DocumentName, MapNode, NodeName, RaftId, Settings, ShardId, Timestamp, TxnId,
};
use std::ops::Range;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, mpsc};
use std::time::Duration;
use tokio::runtime::Handle;
use tokio::sync::watch;

const SHARD: ShardId = ShardId(0);

const CONTAINER: ContainerId = ContainerId(1);

/// A database in which a scan of the container lasts until another task of the same thread has run.
#[derive(Default)]
struct SlowKv {
    memory: MemoryKv,
    /// Scans during which no other task could run.
    blocking_scans: AtomicU64,
}

struct View<'a> {
    of: &'a SlowKv,
    inner: Box<dyn Snapshot + 'a>,
}

impl Kv for SlowKv {
    fn snapshot(&self) -> Box<dyn Snapshot + '_> {
        Box::new(View { of: self, inner: self.memory.snapshot() })
    }

    fn write(&self, batch: Batch) -> Result<(), KvError> {
        self.memory.write(batch)
    }

    fn flush(&self) -> Result<(), KvError> {
        self.memory.flush()
    }
}

impl Snapshot for View<'_> {
    fn get(&self, cf: Cf, key: &[u8]) -> Result<Option<bytes::Bytes>, KvError> {
        self.inner.get(cf, key)
    }

    fn scan(&self, cf: Cf, range: Range<Vec<u8>>) -> Scan<'_> {
        if (cf, &range) == (Cf::Write, &keyspace::container_range(SHARD, CONTAINER)) {
            let (said, heard) = mpsc::channel();
            // The task goes to the queue of this worker thread. It cannot run while this scan blocks the thread.
            drop(tokio::spawn(async move { said.send(()) }));
            if heard.recv_timeout(Duration::from_secs(2)).is_err() {
                self.of.blocking_scans.fetch_add(1, Ordering::SeqCst);
            }
        }
        self.inner.scan(cf, range)
    }
}

/// Gives out timestamps from a counter.
#[derive(Default)]
struct Counter(AtomicU64);

#[phoenixmldb_types::boxed]
impl ClockSource for Counter {
    async fn grant(&self, count: u32) -> Result<Timestamp, String> {
        Ok(Timestamp(1_000 + self.0.fetch_add(u64::from(count), Ordering::SeqCst)))
    }
}

/// One shard, on this node alone.
fn map() -> ClusterMap {
    let (name, raft_id) = (NodeName::parse("node1").unwrap(), RaftId(1));
    let replicas = vec![Replica { node: name.clone(), raft_id }];
    let range = HashRange { first: 0, last: u64::MAX };
    let shards = vec![Shard { id: SHARD, range, replicas, epoch: Epoch(1) }];
    let node = MapNode {
        name,
        raft_id,
        client_address: String::new(),
        peer_address: String::new(),
        controller: false,
        data: true,
        zone: String::new(),
    };
    ClusterMap {
        cluster_id: ClusterId::parse("c").unwrap(),
        incarnation: String::new(),
        version: 1,
        shards: ShardMap { epoch: Epoch(1), shards, ..ShardMap::default() },
        nodes: vec![node],
        containers: Vec::new(),
        next_container: 1,
        removed: [].into(),
        settings: Settings::default(),
        security: Default::default(),
        site: Default::default(),
        access: Arc::default(),
        restores: Default::default(),
        deleted: Default::default(),
        generation: phoenixmldb_types::GENERATION,
    }
}

fn replicas(kv: Arc<dyn Kv>, spool: &std::path::Path) -> Arc<Replicas> {
    let (runtime, cluster_id) = (Handle::current(), "c".to_owned());
    let transport = rpc::GrpcTransport::new(cluster_id.clone(), 1, Addresses::default(), runtime.clone());
    let config = GroupsConfig {
        allows_leases: true,
        lease_clock: Arc::new(phoenixmldb_raft::host::boot_time),
        ticker: phoenixmldb_raft::Ticker::start(),
        own: Peer { raft_id: 1, name: "node1".to_owned(), address: String::new() },
        cluster_id,
        tuning: Tuning::default(),
        purge_margin_entries: phoenixmldb_raft::limits::PURGE_MARGIN_ENTRIES,
        log_bytes_max: phoenixmldb_raft::limits::LOG_BYTES_MAX,
        runtime,
        on_fatal: Arc::new(|group, reason| panic!("group {group} stopped: {reason}")),
    };
    Replicas::new(ReplicasConfig {
        own: NodeName::parse("node1").unwrap(),
        groups: Groups::new(config, Arc::new(MemoryLog::default()), transport),
        kv,
        clock: Arc::new(SystemClock),
        map: watch::Sender::new(Some(Arc::new(map()))).subscribe(),
        counters: Arc::default(),
        spool: spool.to_owned(),
        history_ms: HISTORY_MS,
        sizing: Sizing::of(Machine { cores: 2, memory_bytes: 16 << 30 }, &Default::default()),
        auto_index: true,
        column_documents_min: phoenixmldb_node::limits::COLUMN_DOCUMENTS_MIN,
        recent_commits_bytes_max: phoenixmldb_node::limits::RECENT_COMMITS_BYTES_MAX,
    })
}

/// Commits the deletion of a document that is not there.
async fn commit(replicas: &Arc<Replicas>, timestamps: &Timestamps, txn: TxnId, container: ContainerId, reads: ReadSet) {
    let name = DocumentName::parse("a").unwrap();
    let commit = TxnCommand::CommitOnePhase {
        txn,
        epoch: Epoch(1),
        commit_ts: Timestamp::ZERO,
        deadline: Timestamp::MAX,
        intents: vec![Intent { container, name, change: Change::Delete, actor: Default::default() }],
        reads,
        stamp: None,
    };
    let done = replicas.write(SHARD, ShardCommand::Transaction(commit), timestamps).await.unwrap();
    assert!(matches!(done, Outcome::Transaction(TxnStatus::Committed { .. })), "{done:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn reading_a_whole_container_does_not_block_other_tasks() {
    let (kv, spool) = (Arc::new(SlowKv::default()), tempfile::tempdir().unwrap());
    let replicas = replicas(kv.clone(), spool.path());
    let timestamps = Timestamps::start(Arc::new(Counter::default()), &Handle::current());
    drop(tokio::spawn(replicas.clone().run(timestamps.clone())));
    while !replicas.led().contains(&SHARD) {
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    // Runs on a worker thread: the test function itself has a thread of its own.
    let worker = tokio::spawn(async move {
        let blocking_scans = || kv.blocking_scans.load(Ordering::SeqCst);
        replicas.count(SHARD, CONTAINER, &phoenixmldb_types::Visibility::ALL).await.unwrap();
        assert_eq!(blocking_scans(), 0, "counting");
        let txn = TxnId { anchor: SHARD, start_ts: timestamps.next().await.unwrap() };
        // The check scans the container only if something has committed since the transaction began.
        let other = TxnId { anchor: SHARD, start_ts: timestamps.next().await.unwrap() };
        commit(&replicas, &timestamps, other, ContainerId(2), ReadSet::default()).await;
        let reads = ReadSet { containers: vec![CONTAINER], ..ReadSet::default() };
        let now = timestamps.next().await.unwrap();
        let request =
            RefreshRequest { txn, reads: &reads, selections: &[], since: txn.start_ts, commit_ts: now, is_held: false };
        assert_eq!(replicas.refresh(SHARD, request, &timestamps).await.unwrap(), None);
        assert_eq!(blocking_scans(), 0, "checking what was read");
        commit(&replicas, &timestamps, txn, CONTAINER, reads).await;
        assert_eq!(blocking_scans(), 0, "committing on one shard");
    });
    worker.await.unwrap();
}
