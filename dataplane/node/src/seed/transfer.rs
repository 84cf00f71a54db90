//! Both ends of a seed transfer, as described in `proto/internal/seed.proto`. They block their thread.
//!
//! The receiver reassembles the ordinary snapshot chunks byte for byte, so one hash over the chunks covers the whole
//! content of the replica, whichever source a block came from.

use super::outline::{SplitChunk, digest, join, split};
use super::staged::StagedBlocks;
use crate::limits::MESSAGE_BYTES_MAX;
use bytes::Bytes;
use parking_lot::Mutex;
use phoenixmldb_proto::internal::SeedOutline;
use phoenixmldb_proto::internal::seed_response::Part;
use phoenixmldb_raft::{SnapshotReader, StateFault};
use phoenixmldb_shard::snapshot::SnapshotCursor;
use phoenixmldb_store::Snapshot;
use phoenixmldb_store::codec::{Reader, Writer};
use phoenixmldb_types::ShardId;
use std::io::Read;
use std::sync::Arc;
use xxhash_rust::xxh3::Xxh3;

/// The leader's connection to the node that is being seeded.
pub(crate) trait ToReceiver {
    fn send(&mut self, part: Part) -> Result<(), String>;
    /// Waits for the positions of the blocks that the receiver lacks.
    fn missing(&mut self) -> Result<Vec<u32>, String>;
}

/// The connection of the node that is being seeded to the leader.
pub(crate) trait ToLeader: Send {
    fn receive(&mut self) -> Result<Part, String>;
    fn request(&mut self, missing: Vec<u32>) -> Result<(), String>;
}

/// Where the bytes of a replica came from.
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug)]
pub(crate) struct Origin {
    pub(crate) backup_bytes: u64,
    pub(crate) peer_bytes: u64,
}

fn text(error: impl std::fmt::Display) -> String {
    error.to_string()
}

fn compress(bytes: &[u8]) -> Result<Bytes, String> {
    zstd::bulk::compress(bytes, zstd::DEFAULT_COMPRESSION_LEVEL).map(Bytes::from).map_err(text)
}

/// Output beyond the size of a message is cut off, and then fails to decode.
fn decompress(bytes: &[u8]) -> Result<Vec<u8>, String> {
    let decoder = zstd::stream::read::Decoder::with_buffer(bytes).map_err(text)?;
    let mut plain = Vec::new();
    decoder.take(MESSAGE_BYTES_MAX as u64).read_to_end(&mut plain).map_err(text)?;
    Ok(plain)
}

/// Sends everything after the header.
pub(crate) fn send_shard(view: &dyn Snapshot, shard: ShardId, to: &mut dyn ToReceiver) -> Result<(), String> {
    let mut cursor = SnapshotCursor::new(shard);
    let mut hash = Xxh3::new();
    while let Some(chunk) = cursor.next_chunk(view).map_err(text)? {
        hash.update(&chunk);
        let SplitChunk { outline, blocks } = split(&chunk).map_err(text)?;
        let digests = blocks.iter().map(|block| digest(block)).collect();
        to.send(Part::Outline(SeedOutline { entries: compress(&outline)?, digests }))?;
        let mut missing = to.missing()?;
        missing.sort_unstable();
        missing.dedup();
        let mut wanted = Writer::new();
        for position in missing {
            wanted = wanted.bytes(blocks.get(position as usize).ok_or("a block outside the chunk was requested")?);
        }
        to.send(Part::Blocks(compress(&wanted.finish())?))?;
    }
    to.send(Part::End(Bytes::copy_from_slice(&hash.digest128().to_be_bytes())))
}

/// The chunks of a snapshot, reassembled from staged blocks and what the leader sends after the header. The last call
/// fails unless the content hash matches the leader's, so nothing is installed before that check.
pub(crate) struct SeededChunks {
    leader: Box<dyn ToLeader>,
    staged: Arc<StagedBlocks>,
    hash: Xxh3,
    origin: Arc<Mutex<Origin>>,
}

impl SeededChunks {
    pub(crate) fn new(leader: Box<dyn ToLeader>, staged: Arc<StagedBlocks>, origin: Arc<Mutex<Origin>>) -> Self {
        Self { leader, staged, hash: Xxh3::new(), origin }
    }

    fn next(&mut self) -> Result<Option<Bytes>, String> {
        let SeedOutline { entries, digests } = match self.leader.receive()? {
            Part::Outline(outline) => outline,
            Part::End(hash) if hash == self.hash.digest128().to_be_bytes()[..] => return Ok(None),
            Part::End(_) => return Err("the content hash differs from the leader's".to_owned()),
            Part::Header(_) | Part::Blocks(_) => return Err("expected an outline from the leader".to_owned()),
        };
        let staged = self.staged.get(&digests).map_err(text)?;
        let missing = (0..).zip(&staged).filter(|(_, block)| block.is_none()).map(|(position, _)| position);
        self.leader.request(missing.collect())?;
        let Part::Blocks(compressed) = self.leader.receive()? else {
            return Err("expected blocks from the leader".to_owned());
        };
        let sent = decompress(&compressed)?;
        let mut sent = Reader::new("seed blocks", &sent);
        let blocks = staged.iter().map(|block| block.as_deref().map_or_else(|| sent.bytes(), Ok));
        let blocks: Vec<&[u8]> = blocks.collect::<Result<_, _>>().map_err(text)?;
        let chunk = join(&decompress(&entries)?, &blocks).map_err(text)?;
        self.hash.update(&chunk);
        let mut origin = self.origin.lock();
        origin.backup_bytes += staged.iter().flatten().map(|block| block.len() as u64).sum::<u64>();
        origin.peer_bytes += (entries.len() + size_of_val(&digests[..]) + compressed.len()) as u64;
        Ok(Some(Bytes::from(chunk)))
    }
}

impl SnapshotReader for SeededChunks {
    fn next_chunk(&mut self) -> Result<Option<Bytes>, StateFault> {
        self.next().map_err(|reason| StateFault::new("seeding a replica", reason))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::snapshot::SnapshotInstaller;
    use phoenixmldb_engine::RocksEngine;
    use phoenixmldb_shard::snapshot::content_hash;
    use phoenixmldb_store::{Batch, Cf, EncodedDocument, Kv, keyspace};
    use phoenixmldb_types::{ContainerId, DocumentName, Timestamp};
    use phoenixmldb_xdm::ParseOptions;
    use std::sync::mpsc::{Receiver, Sender, channel};

    const SHARD: ShardId = ShardId(3);
    const DOCUMENTS: u64 = 400;

    struct Leader(Sender<Part>, Receiver<Vec<u32>>);

    impl ToReceiver for Leader {
        fn send(&mut self, part: Part) -> Result<(), String> {
            self.0.send(part).map_err(text)
        }

        fn missing(&mut self) -> Result<Vec<u32>, String> {
            self.1.recv().map_err(text)
        }
    }

    struct Follower {
        parts: Receiver<Part>,
        requests: Sender<Vec<u32>>,
        tamper: fn(Part) -> Part,
    }

    impl ToLeader for Follower {
        fn receive(&mut self) -> Result<Part, String> {
            self.parts.recv().map(self.tamper).map_err(text)
        }

        fn request(&mut self, missing: Vec<u32>) -> Result<(), String> {
            self.requests.send(missing).map_err(text)
        }
    }

    /// About 8 KB of text that does not compress well.
    fn document(number: u64) -> Vec<u8> {
        let values: String =
            (0..300).map(|n| format!("<v>{}</v>", digest(&(number * 1_000 + n).to_le_bytes()))).collect();
        format!("<d>{values}</d>").into_bytes()
    }

    fn hash(kv: &dyn Kv) -> (u64, u64) {
        let mut hasher = Xxh3::new();
        let keys = content_hash(&*kv.snapshot(), SHARD, &mut hasher).unwrap();
        (hasher.digest(), keys)
    }

    /// Seeds a replica from a backup with the documents `backed_up`. Returns the result, and whether the replica equals
    /// the leader's (`Some(true)`) or is still empty (`None`).
    fn seed(backed_up: std::ops::Range<u64>, tamper: fn(Part) -> Part) -> (Result<Origin, String>, Option<bool>) {
        let folder = tempfile::tempdir().unwrap();
        let source = RocksEngine::open(&folder.path().join("source")).unwrap();
        let target: Arc<dyn Kv> = Arc::new(RocksEngine::open(&folder.path().join("target")).unwrap());
        for number in 0..DOCUMENTS {
            let key = keyspace::document(SHARD, ContainerId(1), &DocumentName::parse(&format!("d{number}")).unwrap());
            let encoded = EncodedDocument::from_text(&document(number), &ParseOptions::default()).unwrap();
            let mut batch = Batch::default();
            batch.put(Cf::Write, keyspace::version(&key, Timestamp(5)), vec![1]);
            batch.put(Cf::Block, keyspace::block(&key, Timestamp(5), u32::MAX), b"metadata".to_vec());
            for (label, block) in (0..).zip(encoded.blocks) {
                batch.put(Cf::Block, keyspace::block(&key, Timestamp(5), label), block);
            }
            source.write(batch).unwrap();
        }
        let staged = Arc::new(StagedBlocks::create(&folder.path().join("staged")).unwrap());
        for number in backed_up {
            let mut text = Some(document(number));
            staged.add_document(None, &mut || text.take()).unwrap();
        }
        let (to_follower, parts) = channel();
        let (requests, from_follower) = channel();
        let origin = Arc::new(Mutex::default());
        let chunks = SeededChunks::new(Box::new(Follower { parts, requests, tamper }), staged, origin.clone());
        let installer = SnapshotInstaller::new(SHARD, target.clone(), Arc::default(), folder.path());
        let installed = std::thread::scope(|scope| {
            let source = &source;
            scope.spawn(move || send_shard(&*source.snapshot(), SHARD, &mut Leader(to_follower, from_follower)));
            installer.install(Box::new(chunks), b"position")
        });
        let is_equal = (hash(&*target).1 > 0).then(|| hash(&*target) == hash(&source));
        (installed.map(|()| *origin.lock()).map_err(text), is_equal)
    }

    #[test]
    fn the_leader_sends_only_what_the_backup_lacks() {
        let (recent, is_equal) = seed(8..DOCUMENTS + 50, |part| part);
        let recent = recent.unwrap();
        assert_eq!(is_equal, Some(true), "documents that were deleted since do not come back");
        assert!(recent.backup_bytes > 2_500_000 && recent.peer_bytes < recent.backup_bytes / 30, "{recent:?}");

        let (useless, is_equal) = seed(0..0, |part| part);
        assert_eq!((useless.unwrap().backup_bytes, is_equal), (0, Some(true)));
    }

    #[test]
    fn a_replica_with_a_wrong_block_is_not_installed() {
        let collide = |part| match part {
            Part::Outline(mut outline) if outline.digests.len() > 1 => {
                outline.digests.swap(0, 1);
                Part::Outline(outline)
            }
            other => other,
        };
        let (seeded, is_equal) = seed(0..DOCUMENTS, collide);
        assert!(seeded.unwrap_err().contains("the content hash differs"));
        assert_eq!(is_equal, None);
    }
}
