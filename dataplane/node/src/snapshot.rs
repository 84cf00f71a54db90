//! Sends the state of a shard to another node, and installs one that arrives: chunk by chunk, never whole in memory.
//!
//! ```text
//!  send:    a thread holds a view of the database ─► one chunk ahead ─► Raft's stream
//!  install: chunks ─► file, synced, renamed ─► old state removed ─► one batch per chunk ─► log position ─► file removed
//!                                          └── after a crash from here on, the next start installs the file again
//! ```
//!
//! An installation is too large for one atomic batch. The rename makes it one step all the same: before the rename the
//! old state is complete, after it the new state is certain. An `InstallGuard` tells readers that the state was
//! replaced under them.

use crate::error::storage_fault;
use crate::limits::{SNAPSHOT_CHUNKS_BUFFERED_MAX, SNAPSHOT_WRITE_REST_PERCENT};
use bytes::Bytes;
use phoenixmldb_executor::{RunningInstall, StateChanges};
use phoenixmldb_raft::durable_file::sync_parent;
use phoenixmldb_raft::{SnapshotReader, StateFault, lower_priority};
use phoenixmldb_shard::snapshot::{self, SnapshotCursor};
use phoenixmldb_store::keyspace::{self, MetaTag};
use phoenixmldb_store::{Batch, Cf, Kv};
use phoenixmldb_types::ShardId;
use phoenixmldb_types::files::replace_with;
use std::fs::{self, File};
use std::io::{self, BufReader, BufWriter, Read, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::mpsc::{Receiver, sync_channel};
use tokio::time::Instant;
use xxhash_rust::xxh3::xxh3_64;

/// A snapshot on its way to another node. A view borrows the database, so a thread that owns both reads the chunks.
pub(crate) struct OutgoingSnapshot {
    chunks: Receiver<Result<Option<Bytes>, StateFault>>,
}

impl OutgoingSnapshot {
    /// Returns once the view is taken. Error: no thread can be started.
    pub(crate) fn begin(kv: Arc<dyn Kv>, shard: ShardId) -> Result<Self, StateFault> {
        let (sender, chunks) = sync_channel(SNAPSHOT_CHUNKS_BUFFERED_MAX);
        let (taken, began) = sync_channel(1);
        let read = move || {
            // The thread that starts this one does Raft work, and has a higher priority.
            lower_priority();
            let view = kv.snapshot();
            if taken.send(()).is_err() {
                return;
            }
            let mut place = SnapshotCursor::new(shard);
            loop {
                let chunk = place.next_chunk(&*view).map_err(storage_fault("reading a shard's snapshot"));
                let last = !matches!(chunk, Ok(Some(_)));
                // The receiver may be gone: the other node needs no more chunks.
                if sender.send(chunk.map(|chunk| chunk.map(Bytes::from))).is_err() || last {
                    return;
                }
            }
        };
        #[allow(clippy::disallowed_methods, reason = "it waits for the network, and needs the error of a failed start")]
        let started = std::thread::Builder::new().name(format!("snapshot-{shard}")).spawn(read);
        started.map_err(|error| StateFault::new("starting to read a shard's snapshot", error))?;
        began.recv().map_err(|error| StateFault::new("taking a view of a shard", error))?;
        Ok(Self { chunks })
    }
}

impl SnapshotReader for OutgoingSnapshot {
    fn next_chunk(&mut self) -> Result<Option<Bytes>, StateFault> {
        // A thread that ends without `None` or an error has panicked: the snapshot is incomplete.
        self.chunks.recv().map_err(|error| StateFault::new("reading a shard's snapshot", error))?
    }
}

/// Replaces the state of one shard by a snapshot.
pub(crate) struct SnapshotInstaller {
    pub(crate) shard: ShardId,
    pub(crate) kv: Arc<dyn Kv>,
    pub(crate) changes: Arc<StateChanges>,
    /// Snapshots wait here until they are installed.
    pub(crate) folder: PathBuf,
}

/// Longest frame that is ever written, in bytes; a longer one is damaged.
const FRAME_BYTES_MAX: u32 = 1 << 30;

fn file_fault(path: &Path) -> impl Fn(io::Error) -> StateFault {
    let what = format!("a pending snapshot in {}", path.display());
    move |error| StateFault::new(what.clone(), &error).with_corruption(error.kind() == io::ErrorKind::InvalidData)
}

/// A frame is a length, a checksum and that many bytes.
fn write_frame(file: &mut impl Write, bytes: &[u8]) -> io::Result<()> {
    let length = u32::try_from(bytes.len()).map_err(io::Error::other)?;
    file.write_all(&length.to_le_bytes())?;
    file.write_all(&xxh3_64(bytes).to_le_bytes())?;
    file.write_all(bytes)
}

fn read_frame(file: &mut impl Read) -> io::Result<Vec<u8>> {
    let (mut length, mut checksum) = ([0; 4], [0; 8]);
    file.read_exact(&mut length)?;
    file.read_exact(&mut checksum)?;
    let length = u32::from_le_bytes(length);
    if length > FRAME_BYTES_MAX {
        return Err(io::Error::new(io::ErrorKind::InvalidData, "a chunk is too long"));
    }
    let mut bytes = vec![0; length as usize];
    file.read_exact(&mut bytes)?;
    if xxh3_64(&bytes) != u64::from_le_bytes(checksum) {
        return Err(io::Error::new(io::ErrorKind::InvalidData, "a chunk is corrupt"));
    }
    Ok(bytes)
}

impl SnapshotInstaller {
    pub(crate) fn new(shard: ShardId, kv: Arc<dyn Kv>, changes: Arc<StateChanges>, folder: &Path) -> Self {
        Self { shard, kv, changes, folder: folder.to_owned() }
    }

    fn path(&self, ending: &str) -> PathBuf {
        self.folder.join(format!("shard-{}.{ending}", self.shard))
    }

    /// Replaces the shard's state by the chunks. The new state is durable when this returns.
    pub(crate) fn install(&self, chunks: Box<dyn SnapshotReader>, position: &[u8]) -> Result<(), StateFault> {
        self.save(chunks, position)?;
        self.install_saved()
    }

    /// After a crash: completes an installation whose file was complete, and removes a file that was not.
    pub(crate) fn resume(&self) -> Result<(), StateFault> {
        let partial = self.path("partial");
        match fs::remove_file(&partial) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(file_fault(&partial)(error)),
            Ok(()) | Err(_) => {}
        }
        if self.path("ready").exists() { self.install_saved() } else { Ok(()) }
    }

    /// Writes position and chunks to a file. The file has its final name only once it is complete and durable.
    fn save(&self, mut chunks: Box<dyn SnapshotReader>, position: &[u8]) -> Result<(), StateFault> {
        let (partial, ready) = (self.path("partial"), self.path("ready"));
        let failed = file_fault(&partial);
        fs::create_dir_all(&self.folder).map_err(&failed)?;
        let saved = replace_with(&ready, &partial, false, |file| {
            let mut file = BufWriter::new(file);
            write_frame(&mut file, position)?;
            while let Some(chunk) = chunks.next_chunk().map_err(io::Error::other)? {
                write_frame(&mut file, &chunk)?;
                let begun = Instant::now();
                file.flush().and_then(|()| file.get_ref().sync_data())?;
                std::thread::sleep(begun.elapsed() * SNAPSHOT_WRITE_REST_PERCENT / 100);
            }
            // An empty frame marks the end: no chunk is empty.
            write_frame(&mut file, &[])?;
            file.into_inner()?.sync_all()
        });
        saved.and_then(|()| sync_parent(&ready)).map_err(|error| error.downcast().unwrap_or_else(failed))
    }

    /// Installs the saved file. Idempotent, so that it can be repeated after a crash.
    fn install_saved(&self) -> Result<(), StateFault> {
        let ready = self.path("ready");
        let (failed, broken) = (file_fault(&ready), storage_fault("installing a shard's snapshot"));
        let mut file = BufReader::new(File::open(&ready).map_err(&failed)?);
        let position = read_frame(&mut file).map_err(&failed)?;
        let _running = RunningInstall::begin(&self.changes);
        let mut batch = Batch::default();
        snapshot::clear(&mut batch, self.shard);
        loop {
            let chunk = read_frame(&mut file).map_err(&failed)?;
            if chunk.is_empty() {
                break;
            }
            snapshot::write_chunk(&mut batch, self.shard, &chunk).map_err(&broken)?;
            self.kv.write(std::mem::take(&mut batch)).map_err(&broken)?;
        }
        batch.put(Cf::Meta, keyspace::meta(self.shard, MetaTag::Position), position);
        self.kv.write(batch).map_err(&broken)?;
        self.kv.flush().map_err(&broken)?;
        fs::remove_file(&ready).map_err(&failed)
    }
}

/// Removes the whole state of a shard. Guards of readers break as they do when a snapshot is installed. The removal is
/// durable when this returns.
pub(crate) fn remove_state(kv: &dyn Kv, shard: ShardId, changes: &StateChanges) -> Result<(), StateFault> {
    let _running = RunningInstall::begin(changes);
    let mut batch = Batch::default();
    snapshot::clear(&mut batch, shard);
    kv.write(batch).and_then(|()| kv.flush()).map_err(storage_fault("removing a shard replica"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::machine::ShardMachine;
    use phoenixmldb_engine::RocksEngine;
    use phoenixmldb_raft::ReplicatedState;

    const SHARD: ShardId = ShardId(3);
    /// Pairs and values fill far more than one chunk.
    const PAIRS: u32 = 600;
    const VALUE_BYTES: usize = 16 << 10;

    fn engine(folder: &Path) -> Arc<dyn Kv> {
        Arc::new(RocksEngine::open(&folder.join("datadb")).unwrap())
    }

    fn fill(kv: &dyn Kv, shard: ShardId, salt: u8) {
        for number in 0..PAIRS {
            let mut batch = Batch::default();
            let key = [&shard.0.to_be_bytes()[..], &number.to_be_bytes()].concat();
            let value = vec![salt ^ number as u8; VALUE_BYTES];
            batch.put(Cf::Block, key.clone(), value);
            batch.put(Cf::Write, key, vec![salt]);
            kv.write(batch).unwrap();
        }
    }

    fn hash(kv: &dyn Kv) -> (u64, u64) {
        let mut hasher = xxhash_rust::xxh3::Xxh3::new();
        let keys = snapshot::content_hash(&*kv.snapshot(), SHARD, &mut hasher).unwrap();
        (hasher.digest(), keys)
    }

    fn machine(folder: &Path, kv: &Arc<dyn Kv>) -> ShardMachine {
        ShardMachine::open(SHARD, kv.clone(), Arc::default(), &folder.join("installing")).unwrap()
    }

    #[test]
    fn a_large_state_arrives_as_it_was_when_the_snapshot_began() {
        let (from, to) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let (source, target) = (engine(from.path()), engine(to.path()));
        fill(&*source, SHARD, 1);
        fill(&*target, SHARD, 7);
        fill(&*target, ShardId(4), 7);
        let wanted = hash(&*source);
        let chunks = machine(from.path(), &source).snapshot().unwrap();
        fill(&*source, SHARD, 2);
        let mut receiver = machine(to.path(), &target);
        receiver.install(chunks, Bytes::from_static(b"position")).unwrap();
        assert_eq!(hash(&*target), wanted, "later writes are not in it, and nothing of before is left");
        assert_eq!(receiver.position().unwrap().as_deref(), Some(&b"position"[..]));
        assert_eq!(fs::read_dir(to.path().join("installing")).unwrap().count(), 0);
        let neighbour = target.snapshot();
        assert_eq!(neighbour.scan(Cf::Block, keyspace::shard_range(ShardId(4))).count(), PAIRS as usize);
    }

    #[test]
    fn a_snapshot_is_read_chunk_by_chunk() {
        let folder = tempfile::tempdir().unwrap();
        let kv = engine(folder.path());
        fill(&*kv, SHARD, 1);
        let mut chunks = OutgoingSnapshot::begin(kv.clone(), SHARD).unwrap();
        let mut sizes = Vec::new();
        while let Some(chunk) = chunks.next_chunk().unwrap() {
            sizes.push(chunk.len());
        }
        let total: usize = sizes.iter().sum();
        assert!(total > PAIRS as usize * VALUE_BYTES);
        let largest = sizes.iter().max().unwrap();
        assert!(sizes.len() > 5 && *largest < (1 << 20) + 2 * VALUE_BYTES, "{sizes:?}");
        // A snapshot that is dropped early ends its thread.
        drop(OutgoingSnapshot::begin(kv, SHARD).unwrap());
    }

    #[test]
    fn an_interrupted_installation_is_completed_or_undone() {
        let (from, to) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let (source, target) = (engine(from.path()), engine(to.path()));
        fill(&*source, SHARD, 1);
        fill(&*target, SHARD, 7);
        let before = hash(&*target);
        let folder = to.path().join("installing");
        let changes = Arc::default();
        let installer = SnapshotInstaller { shard: SHARD, kv: target.clone(), changes, folder: folder.clone() };

        // A crash while the file was written: the old state stays.
        fs::create_dir_all(&folder).unwrap();
        fs::write(installer.path("partial"), b"half of it").unwrap();
        drop(machine(to.path(), &target));
        assert_eq!((hash(&*target), installer.path("partial").exists()), (before, false));

        // A crash after the rename, with some batches written: the new state is completed.
        let chunks = OutgoingSnapshot::begin(source.clone(), SHARD).unwrap();
        installer.save(Box::new(chunks), b"there").unwrap();
        let mut half = Batch::default();
        snapshot::clear(&mut half, SHARD);
        target.write(half).unwrap();
        let mut opened = machine(to.path(), &target);
        assert_eq!(hash(&*target), hash(&*source));
        assert_eq!(opened.position().unwrap().as_deref(), Some(&b"there"[..]));
    }

    #[test]
    fn a_guard_breaks_when_the_state_is_replaced() {
        let changes = Arc::new(StateChanges::default());
        let before = changes.guard();
        assert!(before.is_intact());
        let running = RunningInstall::begin(&changes);
        let during = changes.guard();
        assert!(!before.is_intact() && !during.is_intact());
        drop(running);
        assert!(!before.is_intact() && !during.is_intact() && changes.guard().is_intact());
    }
}
