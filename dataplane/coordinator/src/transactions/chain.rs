//! Commits a transaction behind undecided ones, and replays it if it has lost. See `docs/decisions/chained-commits.md`.

use super::active::{ActiveTransaction, Replay};
use super::attempt::{Mode, PlacedDocument, Priority};
use super::plan::{Chain, ChangesByShard, Footprint};
use super::two_phase::CommitDriver;
use crate::change::{DocumentKey, ShardChange};
use crate::coordinator::Coordinator;
use crate::limits::{HELD_BYTES_MAX, REPLAY_MS_MAX, REPLAYS_MAX};
use phoenixmldb_protocol::error::CoordinatorError;
use phoenixmldb_protocol::transport::{ContentWanted, Read, ReadRequest};
use phoenixmldb_shard::limits::LARGE_STEP_DOCUMENTS_MIN;
use phoenixmldb_shard::txn::reservation::ReservationCommand;
use phoenixmldb_shard::txn::{Basis, TxnStatus};
use phoenixmldb_shard::{Outcome, Refusal, ShardCommand};
use phoenixmldb_types::{ShardId, Timestamp, TxnId};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

fn elsewhere(changes: &ChangesByShard, home: ShardId) -> impl Iterator<Item = &ShardChange> {
    changes.iter().filter(move |(shard, _)| **shard != home).flat_map(|(_, changes)| changes)
}

/// A refusal of the only copy of a step is final, even if a lock or a reservation has caused it.
fn as_conflict(refusal: Refusal) -> Refusal {
    let Refusal::Locked { container, name, holder } = refusal else { return refusal };
    Refusal::Conflict { container, name, version: Timestamp::ZERO, writer: holder.start_ts }
}

impl Coordinator {
    /// `None` if the commit cannot be chained. This coordinator has to log the reads of the transaction.
    pub(super) async fn chain_of(
        &self,
        transaction: &Arc<ActiveTransaction>,
        footprint: &Footprint,
        bytes: u64,
        deadline: Instant,
    ) -> Result<Option<Chain>, CoordinatorError> {
        let Some(log) = transaction.read_log.get() else { return Ok(None) };
        let Footprint { writes, reads, entries, start_ts, .. } = footprint;
        let map = self.router().map()?;
        let has_global_index = |key: &DocumentKey| {
            map.containers.iter().any(|it| it.id == key.container && it.maintained_directories().next().is_some())
        };
        let is_small = writes.len() < LARGE_STEP_DOCUMENTS_MIN && bytes <= HELD_BYTES_MAX as u64;
        if !is_small || reads.has_collections() || writes.keys().any(has_global_index) {
            return Ok(None);
        }
        let changes = if writes.is_empty() { ChangesByShard::new() } else { self.place(footprint)?.changes };
        let is_entry = ShardChange::is_directory_entry;
        let has_documents = changes.iter().find(|(_, changes)| !changes.iter().all(is_entry));
        let ahead_on = log.ahead_of().map(|first| first.shard);
        let home =
            ahead_on.or_else(|| has_documents.map(|(shard, _)| *shard).filter(|shard| self.router().leads(*shard)));
        let Some(home) = home.filter(|home| elsewhere(&changes, *home).all(is_entry)) else { return Ok(None) };
        let Some(range) = map.shards.shard(home).map(|shard| shard.range) else { return Ok(None) };
        let at_home = |key: DocumentKey| PlacedDocument { shard: home, key };

        let written = BTreeSet::from_iter(changes.get(&home).into_iter().flatten().filter_map(ShardChange::key));
        for key in written.iter().filter(|key| log.found(&at_home((*key).clone())).is_none()) {
            let (read, content) = (Read::Snapshot(*start_ts), ContentWanted::Nothing);
            let request = ReadRequest {
                container: key.container,
                visible: &phoenixmldb_types::Visibility::ALL,
                name: &key.name,
                read,
                content,
            };
            self.read_on(home, request, deadline).await?;
        }
        let Some(found) = log.all_found() else { return Ok(None) };
        let mut needed = written;
        for key in reads.documents.keys().chain(writes.keys()) {
            let placement = found.get(&at_home(key.clone())).and_then(|found| found.placement);
            match entries.get(key) {
                // Whoever moves or deletes a document also writes to its shard, so its entry need not be checked.
                None => needed.insert(key.clone()),
                Some(Some(entry)) if placement.is_some_and(|found| found.hash == entry.hash) => {
                    needed.insert(key.clone())
                }
                // The entry is changed, which fails if anybody else has changed it.
                Some(None) if placement.is_none() && writes.contains_key(key) => continue,
                Some(None) if placement.is_none() => needed.insert(key.directory_entry()),
                Some(_) => return Ok(None),
            };
        }
        needed.extend(found.iter().filter(|(_, found)| found.is_ahead).map(|(placed, _)| placed.key.clone()));
        let basis = |key: DocumentKey| {
            let seen = found.get(&at_home(key.clone()))?.seen;
            Some(Basis { container: key.container, name: key.name, seen })
        };
        let bases: Option<Vec<Basis>> = needed.into_iter().map(basis).collect();
        let bases = bases.filter(|bases| bases.len() < LARGE_STEP_DOCUMENTS_MIN);
        Ok(bases.map(|bases| Chain { shard: home, hash: range.first, bases, transaction: transaction.clone() }))
    }
}

impl CommitDriver {
    /// One attempt on this node, of which no second copy exists.
    async fn ask_here(&self, request: ReservationCommand) -> Option<Outcome> {
        let (own, command) = (self.coordinator.own_node()?, ShardCommand::Reservation(request));
        let left = self.deadline.saturating_duration_since(Instant::now());
        self.coordinator.transport().write(&own, self.txn.anchor, &command, left).await.ok()
    }

    /// Has the anchor carry out the last step, of this evaluation or of a replay. A conflict is final.
    pub(super) async fn chained_step(
        &self,
        chain: &Chain,
        participants: &[ShardId],
    ) -> Result<Outcome, CoordinatorError> {
        let mut priority = Priority::of_first(self.txn.handle());
        priority.reservation.claim = self.claim.unwrap_or(priority.reservation.claim);
        let mut replayed: Option<Self> = None;
        let mut took = chain.transaction.begun.elapsed();
        for replays in 0.. {
            let driver = replayed.as_ref().unwrap_or(self);
            let claim = priority.reservation.claim;
            let step = driver.last_step(self.epoch(self.txn.anchor), participants);
            let answer = self.ask_here(ReservationCommand::Step(claim, step)).await;
            if !matches!(answer, Some(Outcome::Transaction(TxnStatus::Committed { .. }))) {
                self.ask_here(ReservationCommand::Release(claim)).await;
            }
            let (refusal, lost) = match answer {
                None | Some(Outcome::Refused(Refusal::Epoch(_))) => {
                    return Box::pin(driver.repeat_chained_step(participants)).await;
                }
                Some(Outcome::Refused(refusal)) => match as_conflict(refusal) {
                    ref refusal @ Refusal::Conflict { container, ref name, .. } => {
                        (refusal.clone(), DocumentKey { container, name: name.clone() })
                    }
                    refusal => return Ok(Outcome::Refused(refusal)),
                },
                Some(outcome) => return Ok(outcome),
            };
            let limit = Duration::from_millis(REPLAY_MS_MAX);
            if replays == REPLAYS_MAX || took > limit || Instant::now() + limit > self.deadline {
                return Ok(Outcome::Refused(refusal));
            }
            priority = driver.priority_after(priority, &lost, took);
            let begun = Instant::now();
            let again = tokio::time::timeout(limit, Box::pin(self.replay(chain, &priority, lost))).await;
            let Ok(Some(again)) = again else {
                self.ask_here(ReservationCommand::Release(priority.reservation.claim)).await;
                return Ok(Outcome::Refused(refusal));
            };
            *self.findings.replayed_documents.lock() = Some(again.plan.writes.len() as u64);
            (replayed, took) = (Some(again), begun.elapsed());
        }
        unreachable!("the last replay returns")
    }

    /// Sends the step to whichever replica leads. After an error or a lock, the caller settles the transaction.
    async fn repeat_chained_step(&self, participants: &[ShardId]) -> Result<Outcome, CoordinatorError> {
        let aborted = |reason: String| CoordinatorError::TransactionAborted { txn: self.txn.handle(), reason };
        match self.step_in_epoch(self.txn.anchor, |epoch| self.last_step(epoch, participants), self.deadline).await {
            // Unlike an ordinary conflict, it does not rule out that another copy of the step commits.
            Ok(Outcome::Refused(Refusal::Conflict { container, name, writer, .. })) => {
                Ok(Outcome::Refused(Refusal::Locked {
                    container,
                    name,
                    holder: TxnId { start_ts: writer, ..self.txn },
                }))
            }
            // Its bases cannot be spread over the children.
            Err(split @ CoordinatorError::ShardSplit { .. }) => Err(aborted(split.to_string())),
            answer => answer,
        }
    }

    /// The reservations for the replay after this evaluation.
    fn priority_after(&self, mut priority: Priority, lost: &DocumentKey, took: Duration) -> Priority {
        let conflicts = self.coordinator.conflicts();
        conflicts.record_document(lost);
        let bases = self.chain.iter().flat_map(|chain| &chain.bases);
        let keys = bases.map(|basis| DocumentKey { container: basis.container, name: basis.name.clone() });
        let all = Vec::from_iter(keys.map(|key| (PlacedDocument { shard: self.txn.anchor, key }, Mode::Exclusive)));
        priority.add(all.iter().filter(|(placed, _)| conflicts.is_contended(&placed.key)).cloned());
        priority.next(took, all)
    }

    /// Repeats the statements on the newest data. `None` if the result cannot take the place of this commit.
    async fn replay(&self, chain: &Chain, priority: &Priority, lost: DocumentKey) -> Option<Self> {
        let (coordinator, original) = (&self.coordinator, &chain.transaction);
        let container = coordinator.container_name(lost.container);
        let statements = original.statements.lock().to_repeat(&container, lost.name.as_str())?;
        coordinator.shape_statistics().record_contention(&container, lost.name.as_str());
        let writable = coordinator.writable(priority.documents.keys().map(|placed| placed.key.container).collect());
        let documents = priority.documents.keys().filter(|placed| writable.contains(&placed.key.container));
        let documents = documents.map(|placed| (placed.key.container, placed.key.name.clone())).collect();
        self.ask_here(ReservationCommand::Turn { reservation: priority.reservation, documents }).await?;

        let new_name = |change: &ShardChange| match change {
            ShardChange::DirectoryEntry(key, _) if self.footprint.entries.get(key) == Some(&None) => Some(key.clone()),
            _ => None,
        };
        let new_names = elsewhere(&self.plan.changes, chain.shard).filter_map(new_name).collect();
        let lost = PlacedDocument { shard: chain.shard, key: lost };
        let log = original.read_log.get()?.of_replay(lost, chain.hash, new_names);
        let replay = Replay(coordinator.transactions().replay_of(original, log, self.result.clone()));
        for statement in statements {
            statement.repeat(&replay).await.then_some(())?;
        }
        let buffer = replay.0.lock_open().await.ok()?.buffer().clone();
        coordinator.check_changes(&*buffer.writes).ok()?;
        let left = self.deadline.saturating_duration_since(Instant::now());
        let again = coordinator.plan_commit(&replay.0, &buffer, left).await.ok()?;
        // The directory entries are prepared already.
        let has_same_entries =
            elsewhere(&again.plan.changes, chain.shard).eq(elsewhere(&self.plan.changes, chain.shard));
        (again.txn == self.txn && has_same_entries).then(|| {
            let earlier =
                std::mem::replace(&mut *original.calls_by_shape.lock(), replay.0.calls_by_shape.lock().clone());
            coordinator.shape_statistics().record_lost_calls(&earlier);
            Self { expires: self.expires, deadline: self.deadline, claim: self.claim, ..again }
        })
    }
}
