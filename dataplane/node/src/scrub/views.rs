//! Holds the state of a shard as it was at one log entry, and hashes it on request.
//!
//! Under writes, replicas are never at the same position at the same time. So each takes a view when it applies
//! `ShardCommand::Compare`. A view borrows the database, and therefore lives on a thread that owns both.

use super::pace::Pace;
use super::verdict::Digest;
use crate::limits::{SCRUB_VIEW_HELD_MS, SCRUB_VIEWS_MAX};
use futures::future::{Either, select};
use parking_lot::Mutex;
use phoenixmldb_runtime::threads::{as_background, block_on, spawn_dedicated};
use phoenixmldb_store::keyspace::{self, MetaTag};
use phoenixmldb_store::kv::Caching;
use phoenixmldb_store::{Cf, Kv, KvError, Snapshot};
use phoenixmldb_types::ShardId;
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::sync::mpsc::sync_channel;
use std::time::Duration;
use tokio::sync::oneshot;
use xxhash_rust::xxh3::Xxh3;

struct Request {
    pace: Pace,
    reply: oneshot::Sender<Result<Digest, KvError>>,
}

/// The views that wait for their request, by shard and log index.
#[derive(Default)]
pub(crate) struct HeldViews(Mutex<HashMap<ShardId, BTreeMap<u64, oneshot::Sender<Request>>>>);

impl HeldViews {
    /// Takes a view of the database, which has applied the shard's log up to `index`. Blocks until that is done.
    pub(crate) fn hold(&self, kv: Arc<dyn Kv>, shard: ShardId, index: u64) {
        let (sender, request) = oneshot::channel();
        let (taken, is_taken) = sync_channel(1);
        // A task also ends with its runtime, where a timer that the thread polls itself would panic.
        let expiry = tokio::spawn(tokio::time::sleep(Duration::from_millis(SCRUB_VIEW_HELD_MS)));
        let serve = move || {
            let view = kv.snapshot();
            if taken.send(()).is_err() {
                return;
            }
            let Either::Left((Ok(Request { mut pace, reply }), _)) = block_on(select(request, expiry)) else { return };
            // Only now, because the log is not applied any further until the view exists.
            let found =
                as_background(|| digest(&*view, shard, &mut |bytes| !pace.after_entry(bytes) || !reply.is_closed()));
            if let Some(found) = found.transpose() {
                drop(reply.send(found));
            }
        };
        // Without a thread this comparison fails, which must not stop the replica.
        if spawn_dedicated(format!("scrub-{shard}"), serve).is_ok() && is_taken.recv().is_ok() {
            let mut views = self.0.lock();
            let held = views.entry(shard).or_default();
            held.insert(index, sender);
            if held.len() > SCRUB_VIEWS_MAX {
                held.pop_first();
            }
        }
    }

    /// Hashes and releases a view. Dropping the future ends the work.
    pub(crate) async fn digest(&self, shard: ShardId, index: u64, pace: Pace) -> Result<Digest, String> {
        let gone = || format!("the replica does not hold its state at entry {index}");
        let request = self.0.lock().get_mut(&shard).and_then(|held| held.remove(&index)).ok_or_else(gone)?;
        let (reply, found) = oneshot::channel();
        request.send(Request { pace, reply }).map_err(|_| gone())?;
        found.await.map_err(|_| gone())?.map_err(|error| error.to_string())
    }
}

/// Hashes everything that a shard stores except its log position. `None` if `proceeds` has ended the work.
fn digest(
    view: &dyn Snapshot,
    shard: ShardId,
    proceeds: &mut dyn FnMut(usize) -> bool,
) -> Result<Option<Digest>, KvError> {
    let range = keyspace::shard_range(shard);
    let position = keyspace::meta(shard, MetaTag::Position);
    let mut hasher = Xxh3::new();
    let mut keys = 0;
    for family in Cf::ALL {
        let mut cursor = view.cursor(family, range.clone(), Caching::Bypass);
        cursor.seek(&range.start);
        while let Some((key, value)) = cursor.entry()? {
            if family != Cf::Meta || key != position {
                hasher.update(&[family as u8]);
                for part in [key, value] {
                    hasher.update(&(part.len() as u64).to_be_bytes());
                    hasher.update(part);
                }
                keys += 1;
            }
            if !proceeds(key.len() + value.len()) {
                return Ok(None);
            }
            cursor.advance();
        }
    }
    Ok(Some(Digest { hash: hasher.digest(), keys }))
}

#[cfg(test)]
mod tests {
    use super::super::pace::Throttle;
    use super::*;
    use phoenixmldb_engine::RocksEngine;
    use phoenixmldb_store::Batch;

    const SHARD: ShardId = ShardId(3);

    #[tokio::test]
    async fn a_digest_covers_the_shard_as_it_was_at_its_entry() {
        let folder = tempfile::tempdir().unwrap();
        let kv: Arc<dyn Kv> = Arc::new(RocksEngine::open(folder.path()).unwrap());
        let put = |shard, tag, value: u8| {
            let mut batch = Batch::default();
            batch.put(Cf::Meta, keyspace::meta(shard, tag), vec![value]);
            kv.write(batch).unwrap();
        };
        let views = HeldViews::default();
        put(SHARD, MetaTag::LastCommit, 1);
        views.hold(kv.clone(), SHARD, 1);
        views.hold(kv.clone(), SHARD, 2);
        put(SHARD, MetaTag::Position, 9);
        put(ShardId(4), MetaTag::LastCommit, 9);
        views.hold(kv.clone(), SHARD, 3);
        put(SHARD, MetaTag::LastCommit, 2);
        views.hold(kv.clone(), SHARD, 4);

        let at = async |index| views.digest(SHARD, index, Throttle::default().pace(0)).await;
        assert!(at(1).await.is_err(), "the oldest view was released");
        let before = at(2).await.unwrap();
        assert_eq!(at(3).await, Ok(before));
        let after = at(4).await.unwrap();
        assert!(after.hash != before.hash && after.keys == 1);
    }
}
