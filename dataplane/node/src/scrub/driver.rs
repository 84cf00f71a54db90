//! The task that runs the passes and repairs of a node. `record.rs` and `verdict.rs` make its decisions.

use super::comparison::{Comparer, Urgency};
use super::record::{Position, Record};
use super::tables::{confirm_damage, unreadable, verify_step};
use super::verdict::{check_size, is_in_majority, sources};
use crate::limits::{SCRUB_POLL_MS, SCRUB_RETRY_MS_MAX, SCRUB_RETRY_MS_MIN};
use crate::metrics::counters::increment;
use crate::replicas::Replicas;
use phoenixmldb_engine::{Engine, TableError};
use phoenixmldb_raft::durable_file::write_durably;
use phoenixmldb_raft::{Fatal, StateFault, blocking};
use phoenixmldb_store::Cf;
use phoenixmldb_types::clock::Clock;
use phoenixmldb_types::planted::{self, Bug};
use phoenixmldb_types::{ClusterMap, GroupId, NodeName, ShardId};
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::time::Instant;

const RECORD_FILE: &str = "scrub.json";

/// What is known about the table files.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Tables {
    Trusted,
    /// A pass, a read or an earlier process has met an error.
    Suspected,
    /// A read has failed a checksum, and the files could not be verified. The next pass does that.
    Unverified,
    Damaged,
}

/// Spaces out attempts that fail.
struct Backoff {
    next_attempt: Instant,
    pause_ms: u64,
}

impl Backoff {
    fn new() -> Self {
        Self { next_attempt: Instant::now(), pause_ms: SCRUB_RETRY_MS_MIN }
    }

    fn is_due(&self) -> bool {
        Instant::now() >= self.next_attempt
    }

    fn postpone(&mut self) {
        self.next_attempt = Instant::now() + Duration::from_millis(self.pause_ms);
        self.pause_ms = (self.pause_ms * 2).min(SCRUB_RETRY_MS_MAX);
    }
}

pub(crate) struct Scrubber {
    replicas: Arc<Replicas>,
    engine: Arc<dyn Engine>,
    comparer: Comparer,
    clock: Arc<dyn Clock>,
    file: PathBuf,
    record: Record,
    tables: Tables,
    /// The families with a damaged file.
    damaged: Vec<Cf>,
    /// Why the last attempt at a repair was given up.
    obstacle: Option<String>,
    repairs: Backoff,
    passes: Backoff,
    prompts: Backoff,
}

fn name(group: GroupId) -> String {
    group.as_shard().map_or_else(|| "the timestamp oracle".to_owned(), |shard| format!("shard {shard}"))
}

fn is_on(map: &ClusterMap) -> bool {
    map.settings.scrub_interval_ms > 0
}

impl Scrubber {
    pub(crate) fn new(
        replicas: Arc<Replicas>,
        engine: Arc<dyn Engine>,
        comparer: Comparer,
        clock: Arc<dyn Clock>,
        directory: &Path,
    ) -> Self {
        let file = directory.join(RECORD_FILE);
        let record = match fs::read(&file) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                Record { ended_ms: clock.wall_ms(), ..Record::default() }
            }
            // Losing the record only makes the next pass start now.
            read => read.ok().and_then(|bytes| serde_json::from_slice(&bytes).ok()).unwrap_or_default(),
        };
        // A crash may have interrupted a repair before the damaged files were gone.
        let is_suspected =
            engine.has_suspended_compactions() || record.running_repair().is_some_and(|repair| repair.is_whole);
        replicas.scrub().suspects.lock().clone_from(&record.suspects);
        let mut scrubber = Self {
            replicas,
            engine,
            comparer,
            clock,
            file,
            record,
            tables: Tables::Trusted,
            damaged: Vec::new(),
            obstacle: None,
            repairs: Backoff::new(),
            passes: Backoff::new(),
            prompts: Backoff::new(),
        };
        if is_suspected {
            scrubber.set_tables(Tables::Suspected);
        }
        scrubber
    }

    /// Runs until the node stops.
    pub(crate) async fn run(mut self, on_fatal: Arc<dyn Fn(Fatal) + Send + Sync>) {
        // Otherwise every restart would postpone the first pass.
        if !self.file.exists() {
            self.save_or_warn();
        }
        let replicas = self.replicas.clone();
        // Beside the steps, which can take hours.
        let quarantine = async {
            loop {
                replicas.quarantine().await;
                replicas.ticker().tick(SCRUB_POLL_MS).await;
            }
        };
        tokio::select! {
        fault = self.work() => on_fatal(fault.into()),
        () = quarantine => {}
        }
    }

    async fn work(&mut self) -> StateFault {
        loop {
            let step = self.step().await;
            self.publish();
            match step {
                Ok(true) => {}
                Ok(false) => self.replicas.ticker().tick(SCRUB_POLL_MS).await,
                Err(fault) => return fault,
            }
        }
    }

    /// Does the most urgent piece of work. Returns whether more may follow at once.
    async fn step(&mut self) -> Result<bool, StateFault> {
        if self.needs_confirmation() {
            self.confirm().await;
        }
        let Some(map) = self.replicas.map().filter(|map| map.shards.is_formed()) else { return Ok(false) };
        self.update_suspects(&map);
        if self.needs_repair() {
            self.attempt_repair(&map).await?;
            return Ok(true);
        }
        if self.record.running_repair().is_some() {
            self.follow_rebuild(&map).await;
            return Ok(false);
        }
        let may_scrub = is_on(&map) && self.tables != Tables::Damaged && self.passes.is_due();
        match self.record.next(map.settings.scrub_interval_ms, self.clock.wall_ms()) {
            Some(position) if may_scrub => Ok(self.continue_pass(&map, position).await),
            Some(_) | None => Ok(false),
        }
    }

    async fn confirm(&mut self) {
        self.set_tables(Tables::Suspected);
        let verification = confirm_damage(&self.engine, &self.replicas.scrub().throttle);
        let (verified, ()) = tokio::join!(verification, self.replicas.quarantine());
        let tables = match &verified {
            Some(damaged) if damaged.is_empty() => {
                tracing::warn!(
                    "all table files are intact; if a read has failed a checksum, check this node's memory and disk"
                );
                self.engine.dismiss_corruption();
                self.replicas.scrub().report.lock().acquittals += 1;
                Tables::Trusted
            }
            Some(_) => Tables::Damaged,
            None if self.engine.corruption().is_some() => Tables::Unverified,
            None => Tables::Trusted,
        };
        self.damaged = verified.unwrap_or_default();
        self.find_unreadable();
        self.set_tables(tables);
        self.repairs = Backoff::new();
    }

    fn find_unreadable(&self) {
        let groups = self.replicas.map().map(|map| self.replicas.placed_groups(&map)).unwrap_or_default();
        let found = unreadable(&*self.engine, &self.damaged, groups);
        *self.replicas.scrub().unreadable.lock() = found;
    }

    fn needs_confirmation(&self) -> bool {
        self.tables == Tables::Suspected || (self.tables == Tables::Trusted && self.engine.corruption().is_some())
    }

    fn has_damage(&self) -> bool {
        self.tables == Tables::Damaged || !self.replicas.scrub().suspects.lock().is_empty()
    }

    fn needs_repair(&self) -> bool {
        self.has_damage() && self.repairs.is_due()
    }

    fn set_tables(&mut self, tables: Tables) {
        self.tables = tables;
        self.replicas.scrub().doubts_tables.store(tables == Tables::Suspected, Ordering::SeqCst);
    }

    /// Forgets suspects that have left this node, and stores new ones.
    fn update_suspects(&mut self, map: &ClusterMap) {
        let suspects = {
            let mut suspects = self.replicas.scrub().suspects.lock();
            suspects.retain(|shard| self.replicas.placed_groups(map).contains(&GroupId::shard(ShardId(*shard))));
            suspects.clone()
        };
        if suspects != self.record.suspects {
            self.record.suspects = suspects;
            self.save_or_warn();
        }
        if !self.has_damage() {
            self.obstacle = None;
            self.repairs = Backoff::new();
        }
    }

    /// Does one step of a pass, unless something more urgent comes up. Returns whether the pass has advanced.
    async fn continue_pass(&mut self, map: &ClusterMap, position: Position) -> bool {
        let interrupted = async {
            while !self.needs_confirmation()
                && !self.needs_repair()
                && self.replicas.map().is_some_and(|map| is_on(&map))
            {
                self.replicas.ticker().tick(SCRUB_POLL_MS).await;
                self.publish();
            }
        };
        let next = tokio::select! {
            next = self.scrub_at(map, position) => next,
            () = interrupted => return false,
        };
        match next {
            Ok(next) => {
                if next.is_none() {
                    self.record.ended_ms = self.clock.wall_ms();
                    increment(&self.replicas.counters().scrub_passes);
                }
                self.record.position = next;
                self.save_or_warn();
                self.passes = Backoff::new();
                return true;
            }
            Err(TableError::Damaged(_)) => self.set_tables(Tables::Suspected),
            Err(TableError::Failed(reason)) => tracing::warn!("the scrub is paused and will retry: {reason}"),
        }
        self.passes.postpone();
        self.needs_confirmation()
    }

    /// Returns the next position, or `None` at the end of the pass.
    async fn scrub_at(&self, map: &ClusterMap, position: Position) -> Result<Option<Position>, TableError> {
        match position {
            Position::Tables { family, key } => {
                let Some(cf) = Cf::ALL.get(family) else { return Ok(Some(Position::Shards { from: 0 })) };
                let pace = self.replicas.scrub().throttle.pace(map.settings.scrub_bytes_per_s);
                Ok(Some(match verify_step(&self.engine, *cf, key, pace).await? {
                    Some(key) => Position::Tables { family, key },
                    None => Position::Tables { family: family + 1, key: Vec::new() },
                }))
            }
            Position::Shards { from } => {
                // Exactly one node compares each shard, whichever replica leads.
                let own = self.replicas.own();
                let shards = map.shards.shards.iter();
                let ours = shards.filter(|shard| matches!(&shard.replicas[..], [first, ..] if first.node == *own));
                let Some(shard) = ours.map(|shard| shard.id).filter(|id| id.0 >= from).min() else { return Ok(None) };
                // A node that has just started would skip all of its shards.
                while !self.replicas.is_voting(GroupId::shard(shard))
                    && self.replicas.has_replica(GroupId::shard(shard))
                {
                    self.replicas.ticker().tick(SCRUB_POLL_MS).await;
                }
                if let Err(error) = self.replicas.scrub_columns(map, shard, self.clock.wall_ms()).await {
                    tracing::info!(%shard, "the scrub skips the columns of this shard until its next pass: {error}");
                }
                if map.shards.replicas_of(GroupId::shard(shard)).len() > 1
                    && !planted::on(Bug::ScrubWithoutComparison)
                    && let Err(reason) = self.comparer.compare(map, shard).await
                {
                    increment(&self.replicas.counters().scrub_skipped_shards);
                    tracing::info!(%shard, "the scrub skips this shard until its next pass: {reason}");
                }
                Ok(Some(Position::Shards { from: shard.0 + 1 }))
            }
        }
    }

    async fn attempt_repair(&mut self, map: &ClusterMap) -> Result<(), StateFault> {
        self.publish();
        let is_whole = self.tables == Tables::Damaged;
        let outcome = self.repair(map, is_whole).await?;
        self.replicas.scrub().is_erasing.store(false, Ordering::SeqCst);
        if is_whole && outcome.is_err() {
            // Cached blocks may have hidden damage before.
            self.find_unreadable();
            if self.difference().is_some() && self.repair(map, false).await?.is_ok() {
                self.find_unreadable();
                self.repairs = Backoff::new();
            }
        }
        if let Err(obstacle) = &outcome {
            if self.obstacle.as_ref() != Some(obstacle) {
                tracing::warn!("cannot repair the corrupt data now, and will retry: {obstacle}");
            }
            self.repairs.postpone();
            // Two damaged nodes that always tried at the same moment would keep refusing each other.
            let rank = map.nodes.iter().position(|node| node.name == *self.replicas.own()).unwrap_or(0);
            self.repairs.next_attempt += Duration::from_millis(SCRUB_POLL_MS * rank as u64);
        }
        self.obstacle = outcome.err();
        Ok(())
    }

    /// Discards all replicas, or the damaged ones. The inner error says why nothing was discarded.
    async fn repair(&mut self, map: &ClusterMap, is_whole: bool) -> Result<Result<(), String>, StateFault> {
        match self.plan_repair(map, is_whole).await {
            Ok(groups) if groups.is_empty() => Ok(Ok(())),
            Ok(groups) => self.discard(map, &groups, is_whole).await,
            Err(obstacle) => Ok(Err(obstacle)),
        }
    }

    /// The replicas that are damaged and can be discarded now. The error says why there are none.
    async fn plan_repair(&self, map: &ClusterMap, is_whole: bool) -> Result<Vec<GroupId>, String> {
        if !is_on(map) {
            return Err("the scrub is off, or the cluster has not been upgraded yet".to_owned());
        }
        self.record.check_budget(self.difference().filter(|_| !is_whole).as_deref(), self.clock.wall_ms())?;
        if self.replicas.hosts_split(map) {
            return Err("a shard is being split".to_owned());
        }
        let unreadable = self.replicas.scrub().unreadable.lock().clone();
        let mut damaged = self.replicas.placed_groups(map);
        damaged.retain(|group| is_whole || self.replicas.scrub().may_be_damaged(*group));
        if planted::on(Bug::RepairWithoutPeers) {
            return Ok(damaged);
        }
        let own = self.replicas.own();
        let others = |group: GroupId| -> Vec<NodeName> {
            map.shards
                .replicas_of(group)
                .iter()
                .map(|replica| replica.node.clone())
                .filter(|node| node != own)
                .collect()
        };
        if is_whole {
            // This is cheap, and usually finds an obstacle before the peers have read anything.
            for group in &damaged {
                self.check_peers(map, *group, &others(*group)).await?;
            }
        }
        let urgency = if self.tables == Tables::Damaged { Urgency::Urgent } else { Urgency::Paced };
        let mut compared = Vec::new();
        for group in damaged {
            let Some(shard) = group.as_shard() else {
                compared.push((group, Ok(others(group))));
                continue;
            };
            let answers = self.comparer.digests(map, group, urgency).await;
            if !is_whole
                && !unreadable.contains(&group)
                && answers.as_ref().is_ok_and(|answers| is_in_majority(own, answers))
            {
                self.replicas.scrub().suspects.lock().remove(&shard.0);
                continue;
            }
            match answers
                .and_then(|answers| sources(own, &answers))
                .map_err(|reason| format!("{}: {reason}", name(group)))
            {
                Err(obstacle) if is_whole => return Err(obstacle),
                sources => compared.push((group, sources)),
            }
        }
        self.replicas.scrub().is_erasing.store(is_whole, Ordering::SeqCst);
        let mut confirmed = Vec::new();
        let mut obstacle = (is_whole && compared.is_empty()).then(|| "the node holds no replicas".to_owned());
        // The comparisons may have taken hours.
        for (group, sources) in compared {
            match async { self.check_peers(map, group, &sources?).await }.await {
                Ok(()) => confirmed.push(group),
                Err(reason) if is_whole => return Err(reason),
                // A replica that cannot be repaired does not hold up the others.
                Err(reason) => obstacle = obstacle.or(Some(reason)),
            }
        }
        obstacle.filter(|_| confirmed.is_empty()).map_or(Ok(confirmed), Err)
    }

    /// Checks that a group can do without the replica here, because `sources` have everything that it has committed.
    async fn check_peers(&self, map: &ClusterMap, group: GroupId, sources: &[NodeName]) -> Result<(), String> {
        let check = async {
            check_size(map.shards.replicas_of(group).len())?;
            let index = self.replicas.settled_commit_index(map, group)?;
            self.comparer.check_vouched(map, group, sources, index).await
        };
        check.await.map_err(|reason| format!("{}: {reason}", name(group)))
    }

    /// The inner error says why nothing was discarded.
    async fn discard(
        &mut self,
        map: &ClusterMap,
        groups: &[GroupId],
        is_whole: bool,
    ) -> Result<Result<(), String>, StateFault> {
        let finding = self.engine.corruption().filter(|_| is_whole).or_else(|| self.difference()).unwrap_or_default();
        let before = self.record.clone();
        self.record.begin_repair(finding, is_whole, self.clock.wall_ms());
        // A repair that is not counted could be repeated without end by a node that keeps crashing.
        if let Err(error) = self.save() {
            self.record = before;
            return Ok(Err(format!("{} cannot be written: {error}", self.file.display())));
        }
        let erase = || self.engine.erase();
        if !self.replicas.discard(map, groups, if is_whole { Some(&erase) } else { None }).await? {
            self.record = before;
            self.save_or_warn();
            return Ok(Err("replicas are being moved".to_owned()));
        }
        let state = self.replicas.scrub();
        state.suspects.lock().retain(|shard| !groups.contains(&GroupId::shard(ShardId(*shard))));
        if is_whole {
            state.erased_blocks.store(self.replicas.executor().damaged_blocks(), Ordering::SeqCst);
            state.unreadable.lock().clear();
            self.damaged.clear();
            self.set_tables(Tables::Trusted);
        }
        self.prompts = Backoff::new();
        self.prompts.postpone();
        Ok(Ok(()))
    }

    /// Ends the running repair once all replicas vote again.
    async fn follow_rebuild(&mut self, map: &ClusterMap) {
        let mut pending = self.replicas.placed_groups(map);
        pending.retain(|group| !self.replicas.is_voting(*group));
        if pending.is_empty() {
            let is_whole = self.record.running_repair().is_some_and(|repair| repair.is_whole);
            self.record.complete_repair(self.clock.wall_ms());
            self.save_or_warn();
            self.replicas.scrub().report.lock().replacements += u64::from(is_whole);
            increment(&self.replicas.counters().scrub_repairs);
            tracing::warn!("the damaged replicas were rebuilt from their peers; check this node's disk and memory");
        } else if self.prompts.is_due() {
            // A leader learns of the empty log from one rejected append. If that reply is lost, an idle shard sends no other.
            self.prompts.postpone();
            for group in pending.into_iter().filter(|group| group.as_shard().is_some()) {
                if let Err(reason) = self.comparer.mark(map, group).await {
                    tracing::debug!(%group, reason, "cannot prompt the leader to rebuild the replica");
                }
            }
        }
    }

    /// Describes the replicas here that are unreadable, or said to differ from the majority.
    fn difference(&self) -> Option<String> {
        let unreadable: Vec<String> = self.replicas.scrub().unreadable.lock().iter().copied().map(name).collect();
        if !unreadable.is_empty() {
            return Some(format!("its replica of {} is unreadable", unreadable.join(", ")));
        }
        let shards: Vec<String> = self.replicas.scrub().suspects.lock().iter().map(u32::to_string).collect();
        (!shards.is_empty()).then(|| format!("its replica differs from the majority in shard {}", shards.join(", ")))
    }

    fn publish(&self) {
        let now_ms = self.clock.wall_ms();
        let age_s = now_ms.saturating_sub(self.record.ended_ms) / 1_000;
        self.replicas.counters().scrub_age_s.store(age_s, Ordering::Relaxed);
        let running = self.record.running_repair();
        let finding = self.difference().or_else(|| running.map(|repair| repair.finding.clone()));
        let is_repairing = self.obstacle.is_none() && (self.has_damage() || running.is_some());
        let mut report = self.replicas.scrub().report.lock();
        report.finding = finding;
        report.is_repairing = is_repairing;
        report.obstacle.clone_from(&self.obstacle);
        report.repaired = self.record.notice(now_ms).map(str::to_owned);
    }

    fn save(&self) -> io::Result<()> {
        blocking(|| write_durably(&self.file, &serde_json::to_vec(&self.record)?))
    }

    fn save_or_warn(&self) {
        if let Err(error) = self.save() {
            tracing::warn!(%error, "cannot write {}; after a restart the scrub will repeat work", self.file.display());
        }
    }
}
