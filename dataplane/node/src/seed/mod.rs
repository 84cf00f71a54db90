//! Builds the new replicas of a restored node from a backup, so that other nodes send only what has changed.
//!
//! ```text
//!  backup ─► staged blocks, by digest ──┐
//!  leader ─► snapshot without blocks ───┼─► complete snapshot ─► content hash ─► installed ─► the Raft group opens
//!  leader ─► blocks that are not staged ┘
//! ```
//!
//! The leader's snapshot alone decides what the replica contains; the backup is only a cache of blocks. A transfer that
//! fails installs nothing, and the replica is then built by ordinary replication.

mod outline;
mod staged;
pub(crate) mod transfer;

pub(crate) use staged::StagedBlocks;

use crate::limits::{SEEDS_RUNNING_MAX, STAGED_BACKUP_IDLE_MS_MAX};
use parking_lot::Mutex;
use phoenixmldb_proto::v1::EndRestoreResponse;
use phoenixmldb_store::KvError;
use phoenixmldb_types::ShardId;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use transfer::Origin;

/// The staged backup of a node, and the replicas that are built from it.
pub(crate) struct Seeds {
    directory: PathBuf,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// Number of backups that are arriving.
    staging: usize,
    /// The complete backup, and when it was last used.
    staged: Option<(Arc<StagedBlocks>, Instant)>,
    /// `None` while the transfer runs.
    transfers: BTreeMap<ShardId, Option<Result<Origin, String>>>,
}

impl State {
    fn running(&self) -> usize {
        self.transfers.values().filter(|result| result.is_none()).count()
    }
}

/// What to do about a new replica that is not open yet.
pub(crate) enum NextStep {
    Open,
    Wait,
    /// Seed it, and call [`Seeds::record`] with the result.
    Seed(Arc<StagedBlocks>),
}

/// A backup that is arriving. New replicas wait until it is completed or dropped.
pub(crate) struct Staging<'a> {
    seeds: &'a Seeds,
    pub(crate) blocks: Arc<StagedBlocks>,
}

impl Staging<'_> {
    pub(crate) fn complete(self) {
        let mut state = self.seeds.state.lock();
        state.transfers.retain(|_, result| result.is_none());
        state.staged = Some((self.blocks.clone(), Instant::now()));
    }
}

impl Drop for Staging<'_> {
    fn drop(&mut self) {
        self.seeds.state.lock().staging -= 1;
    }
}

impl Seeds {
    /// Removes what an earlier process has staged in `directory`.
    pub(crate) fn new(directory: PathBuf) -> Self {
        if let Err(error) = std::fs::remove_dir_all(&directory)
            && error.kind() != std::io::ErrorKind::NotFound
        {
            tracing::warn!(%error, "cannot remove the staged backup in {}", directory.display());
        }
        Self { directory, state: Mutex::default() }
    }

    pub(crate) fn begin_staging(&self) -> Result<Staging<'_>, KvError> {
        let blocks = Arc::new(StagedBlocks::create(&self.directory)?);
        let _replaced = {
            let mut state = self.state.lock();
            state.staging += 1;
            state.staged.take()
        };
        Ok(Staging { seeds: self, blocks })
    }

    /// `is_new` says whether the replica has no state yet and other replicas to get it from.
    pub(crate) fn next_step(&self, shard: ShardId, is_new: impl FnOnce() -> bool) -> NextStep {
        let mut state = self.state.lock();
        match state.transfers.get(&shard) {
            Some(None) => return NextStep::Wait,
            Some(Some(_)) => return NextStep::Open,
            None if (state.staging == 0 && state.staged.is_none()) || !is_new() => return NextStep::Open,
            None => {}
        }
        match state.staged.as_ref().filter(|_| state.running() < SEEDS_RUNNING_MAX) {
            Some((blocks, _)) => {
                let blocks = blocks.clone();
                state.transfers.insert(shard, None);
                NextStep::Seed(blocks)
            }
            None => NextStep::Wait,
        }
    }

    pub(crate) fn record(&self, shard: ShardId, result: Result<Origin, String>) {
        let mut state = self.state.lock();
        state.transfers.insert(shard, Some(result));
        if let Some((_, used)) = &mut state.staged {
            *used = Instant::now();
        }
    }

    pub(crate) fn is_staged(&self) -> bool {
        self.state.lock().staged.is_some()
    }

    /// Whether the replica has been built from the staged backup, or is being built.
    pub(crate) fn has_begun(&self, shard: ShardId) -> bool {
        self.state.lock().transfers.contains_key(&shard)
    }

    pub(crate) fn is_transferring(&self) -> bool {
        self.state.lock().running() > 0
    }

    /// Discards a staged backup that nothing uses, such as that of an interrupted command.
    pub(crate) fn discard_if_idle(&self) {
        let limit = Duration::from_millis(STAGED_BACKUP_IDLE_MS_MAX);
        let mut state = self.state.lock();
        if state.running() == 0 {
            state.staged.take_if(|(_, used)| used.elapsed() > limit);
        }
    }

    /// Discards the staged backup, and reports the transfers that have ended.
    pub(crate) fn end(&self) -> EndRestoreResponse {
        let mut state = self.state.lock();
        state.staged = None;
        let mut report = EndRestoreResponse::default();
        for (shard, result) in &state.transfers {
            match result {
                Some(Ok(origin)) => {
                    report.shards.push(shard.0);
                    report.bytes_from_backup += origin.backup_bytes;
                    report.bytes_from_peers += origin.peer_bytes;
                }
                Some(Err(reason)) => report.problems.push(format!("shard {shard}: {reason}")),
                None => {}
            }
        }
        report
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn step(seeds: &Seeds, shard: u32) -> &'static str {
        match seeds.next_step(ShardId(shard), || true) {
            NextStep::Open => "open",
            NextStep::Wait => "wait",
            NextStep::Seed(_) => "seed",
        }
    }

    #[tokio::test(start_paused = true)]
    async fn new_replicas_wait_only_while_a_backup_can_help_them() {
        let folder = tempfile::tempdir().unwrap();
        let seeds = Seeds::new(folder.path().join("restoring"));
        let files = || folder.path().join("restoring").read_dir().unwrap().count();
        assert_eq!(step(&seeds, 0), "open");

        let interrupted = seeds.begin_staging().unwrap();
        assert_eq!(step(&seeds, 0), "wait");
        drop(interrupted);
        assert_eq!((step(&seeds, 0), files()), ("open", 0));

        seeds.begin_staging().unwrap().complete();
        assert!(matches!(seeds.next_step(ShardId(9), || false), NextStep::Open), "it has a state already");
        assert_eq!([0, 1, 2, 0].map(|shard| step(&seeds, shard)), ["seed", "seed", "wait", "wait"]);
        seeds.record(ShardId(0), Ok(Origin { backup_bytes: 90, peer_bytes: 5 }));
        seeds.record(ShardId(1), Err("no leader".to_owned()));
        assert_eq!([0, 1].map(|shard| step(&seeds, shard)), ["open", "open"]);

        tokio::time::advance(Duration::from_millis(STAGED_BACKUP_IDLE_MS_MAX + 1)).await;
        seeds.discard_if_idle();
        assert_eq!((step(&seeds, 2), files()), ("open", 0));
        let report = seeds.end();
        assert_eq!((report.shards, report.bytes_from_backup, report.bytes_from_peers), (vec![0], 90, 5));
        assert_eq!(report.problems, ["shard 1: no leader"]);
    }
}
