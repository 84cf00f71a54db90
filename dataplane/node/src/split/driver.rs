//! One attempt of a parent's leader to complete a split.
//!
//! Every pass begins with an entry in the parent's log. It saves the progress for the next leader, and it is a barrier:
//! when it has been applied, the keys of all earlier entries are in the database and among the dirty keys.

use crate::error::failed;
use crate::limits::{
    SPLIT_DRAIN_MS_MAX, SPLIT_DRAIN_POLL_MS, SPLIT_IMPORT_MS_MAX, SPLIT_IMPORT_RETRY_MS, SPLIT_LAST_PASS_MS,
    SPLIT_LAST_PASS_MS_MAX, SPLIT_OBSTACLE_POLL_MS, SPLIT_RECORD_INTERVAL_MS, SPLIT_RETRY_MS, SPLIT_UPLOAD_WAIT_MS_MAX,
    SPLIT_YIELD_FACTOR_MAX, SPLIT_YIELD_WRITES_MIN,
};
use crate::replicas::{Leading, Replicas};
use futures::future::try_join_all;
use phoenixmldb_coordinator::crash_point::reach;
use phoenixmldb_protocol::transport::TransportError;
use phoenixmldb_runtime::blocking::run_blocking;
use phoenixmldb_runtime::jobs::Claim;
use phoenixmldb_runtime::threads::run_in_background;
use phoenixmldb_shard::split::{
    self, ExportError, Fence, Import, Item, Page, Pass, Progress, SplitCommand, SplitState,
};
use phoenixmldb_shard::{Outcome, ShardCommand, meta};
use phoenixmldb_store::keyspace::{self, MetaTag};
use phoenixmldb_store::{KvError, Snapshot, content, upload};
use phoenixmldb_types::{Shard, ShardId, Split, Timestamp};
use std::time::Duration;
use tokio::time::{Instant, sleep, sleep_until};

type Result<T> = std::result::Result<T, TransportError>;

struct Driver<'a> {
    replicas: &'a Replicas,
    leading: Leading<'a>,
    split: &'a Split,
    claim: &'a Claim<'a>,
    fence: Fence,
    progress: Progress,
    is_sealed: bool,
}

/// What a pass has cost.
#[derive(Clone, Copy)]
struct PassCost {
    took: Duration,
    pages: u32,
}

impl PassCost {
    /// Whether the next pass can be expected to be short enough for the shard to pause, or as short as it will get.
    fn allows_seal(self, before: Self) -> bool {
        let has_stopped_shrinking = self.took * 10 >= before.took * 9;
        self.pages <= 1
            || self.took <= Duration::from_millis(SPLIT_LAST_PASS_MS)
            || has_stopped_shrinking && self.took <= Duration::from_millis(SPLIT_LAST_PASS_MS_MAX)
    }
}

pub(super) async fn run(replicas: &Replicas, leading: Leading<'_>, split: &Split, claim: &Claim<'_>) -> Result<()> {
    let attempt = replicas.commit_ts(leading.group, leading.timestamps).await?;
    let fence = Fence { term: leading.token.term, attempt, page: 0 };
    let mut driver = Driver { replicas, leading, split, claim, fence, progress: Progress::default(), is_sealed: false };
    if driver.stored_progress().is_ok_and(|progress| progress.copied == Timestamp::MAX) {
        return Ok(());
    }
    driver.propose(SplitCommand::Freeze { epoch: split.epoch }).await?;
    driver.progress = driver.stored_progress()?;
    if !driver.progress.scanned_from.is_empty() {
        let Progress { copied, scanned_from, .. } = driver.progress.clone();
        driver.copy(Pass::resume(split.parent, copied, scanned_from), Vec::new()).await?;
    }
    if !driver.is_sealed {
        driver.catch_up_and_seal().await?;
    }
    reach("after", "seal").await;
    driver.open_children().await
}

impl Driver<'_> {
    fn read<T>(&self, read: impl FnOnce(&dyn Snapshot, ShardId) -> std::result::Result<T, KvError>) -> Result<T> {
        let guard = self.replicas.state_changes(self.split.parent).guard();
        let found = read(&*self.replicas.kv().snapshot(), self.split.parent);
        guard.check()?;
        found.map_err(|error| failed(&error))
    }

    /// Error: the split has been canceled, or this replica no longer leads.
    fn state(&self) -> Result<SplitState> {
        if self.leading.group.leadership() != Some(self.leading.token) {
            return Err(TransportError::NotLeader { leader: None });
        }
        let state = self.read(SplitState::load)?.filter(|state| state.progress_of(self.split.epoch).is_some());
        state.ok_or_else(|| failed(&"the split has been canceled"))
    }

    fn stored_progress(&self) -> Result<Progress> {
        Ok(self.state()?.progress_of(self.split.epoch).cloned().unwrap_or_default())
    }

    async fn propose(&mut self, step: SplitCommand) -> Result<()> {
        self.replicas.propose(self.leading.group, self.leading.token, &ShardCommand::Split(step)).await?;
        self.is_sealed = matches!(self.state()?, SplitState::Sealed { .. });
        Ok(())
    }

    async fn record_progress(&mut self) -> Result<()> {
        self.propose(SplitCommand::Record { epoch: self.split.epoch, progress: self.progress.clone() }).await
    }

    /// Copies everything that the children may lack, and returns what that has cost.
    async fn catch_up(&mut self) -> Result<PassCost> {
        self.progress.until = self.read(|view, parent| meta::timestamp(view, parent, MetaTag::Resolved))?;
        self.record_progress().await?;
        let pass = self.next_pass().await?;
        self.copy(pass, Vec::new()).await
    }

    /// The keys that were written since the last pass began or, if they are unknown, a scan.
    async fn next_pass(&mut self) -> Result<Pass> {
        let dirty = self.replicas.state_changes(self.split.parent).dirty_keys().take();
        if let Some(keys) = dirty {
            return Ok(Pass::of_keys(keys));
        }
        // An entry that is being applied right now is neither collected nor visible yet.
        self.record_progress().await?;
        Ok(Pass::scan(self.split.parent, self.progress.copied))
    }

    async fn catch_up_and_seal(&mut self) -> Result<()> {
        let mut before = self.catch_up().await?;
        let mut ready_since = None;
        while !self.is_sealed {
            let cost = self.catch_up().await?;
            if !cost.allows_seal(std::mem::replace(&mut before, cost)) {
                self.claim.set_waits_for("the new shards to catch up with the writes".to_owned());
                continue;
            }
            let waited = ready_since.get_or_insert_with(Instant::now).elapsed();
            if waited < Duration::from_millis(SPLIT_UPLOAD_WAIT_MS_MAX) && self.read(upload::has_open)? {
                self.claim.set_waits_for("a streamed put to finish".to_owned());
                sleep(Duration::from_millis(SPLIT_OBSTACLE_POLL_MS)).await;
                continue;
            }
            reach("before", "seal").await;
            self.drain_and_seal().await?;
            if !self.is_sealed {
                self.claim.set_waits_for("unfinished transactions (see: phoenixmldb-cluster txn list)".to_owned());
                sleep(Duration::from_millis(SPLIT_RETRY_MS)).await;
            }
        }
        Ok(())
    }

    async fn drain_and_seal(&mut self) -> Result<()> {
        let Leading { shard, group, token, .. } = self.leading;
        let in_flight = self.replicas.in_flight(shard);
        let _held = in_flight.hold_transactions().await;
        let until = Instant::now() + Duration::from_millis(SPLIT_DRAIN_MS_MAX);
        while !self.is_sealed && Instant::now() < until {
            self.replicas.finish_noted(shard, group, token).await?;
            match self.read(split::is_drained)? {
                true => self.propose(SplitCommand::Seal { epoch: self.split.epoch }).await?,
                false => sleep(Duration::from_millis(SPLIT_DRAIN_POLL_MS)).await,
            }
        }
        Ok(())
    }

    async fn open_children(&mut self) -> Result<()> {
        let sealed_at = Instant::now();
        let pass = self.next_pass().await?;
        let mut inheritance = self.read(split::inheritance)?;
        // Stale reads that have chosen their timestamp on the parent continue on the children.
        inheritance.resolved = self.replicas.newest_resolved(self.split.parent).map_err(|error| failed(&error))?;
        let open = |child: &Shard| Item::Open { epoch: self.split.epoch, range: child.range, inheritance };
        self.copy(pass, self.split.children.iter().map(open).collect()).await?;
        let pause_ms = sealed_at.elapsed().as_millis();
        tracing::info!(shard = %self.split.parent, pause_ms, "split the shard; its children are open");
        self.progress.copied = Timestamp::MAX;
        self.record_progress().await
    }

    /// Sends the pages of a pass. `last_items` is empty, or has an item for each child that ends its last page.
    async fn copy(&mut self, mut pass: Pass, mut last_items: Vec<Item>) -> Result<PassCost> {
        let begun = Instant::now();
        let mut recorded_at = begun;
        let mut shared = self.read(split::shared_items)?;
        if self.is_sealed {
            shared.extend(self.read(split::erasure_item)?);
        }
        let mut pages = 0;
        while !pass.is_done() || pages == 0 {
            let page_begun = Instant::now();
            let Page { mut items, bytes, text_bytes, .. } = self.next_page(&mut pass).await?;
            for list in &mut items {
                list.splice(0..0, shared.iter().cloned());
            }
            shared.clear();
            if pass.is_done() {
                items.iter_mut().zip(last_items.drain(..)).for_each(|(list, last)| list.push(last));
            }
            self.fence.page += 1;
            let imports = self.split.children.iter().zip(items).filter(|(_, items)| !items.is_empty());
            try_join_all(imports.map(|(child, items)| self.import(child.id, items))).await?;
            pages += 1;
            self.progress.text_bytes = self.progress.text_bytes.saturating_add(text_bytes);
            if !pass.has_versions_left() {
                self.progress.copied = self.progress.until;
                self.progress.scanned_from.clear();
            }
            if self.is_sealed {
                continue;
            }
            if !pass.scanned_from().is_empty() {
                self.yield_to_writes(page_begun.elapsed()).await;
            }
            sleep_until(page_begun + self.time_at_copy_rate(bytes.iter().sum())).await;
            if recorded_at.elapsed() >= Duration::from_millis(SPLIT_RECORD_INTERVAL_MS) {
                self.progress.scanned_from = pass.scanned_from();
                self.record_progress().await?;
                recorded_at = Instant::now();
            }
        }
        Ok(PassCost { took: begun.elapsed(), pages })
    }

    /// Pauses a scan while client writes queue up on this node. Later passes do not pause, because they must outrun them.
    async fn yield_to_writes(&self, page_time: Duration) {
        let longest = (page_time * SPLIT_YIELD_FACTOR_MAX).min(Duration::from_millis(SPLIT_RETRY_MS));
        let until = Instant::now() + longest;
        while self.replicas.write_counts().1 >= SPLIT_YIELD_WRITES_MIN && Instant::now() < until {
            sleep(Duration::from_millis(SPLIT_DRAIN_POLL_MS)).await;
        }
    }

    /// The children's leaders send every byte to each of their followers.
    fn time_at_copy_rate(&self, bytes: usize) -> Duration {
        let rate = self.replicas.map().map_or(0, |map| map.settings.copy_bytes_per_s);
        let followers = self.split.children.first().map_or(0, |child| child.replicas.len().saturating_sub(1));
        Duration::from_micros(((bytes * followers.max(1)) as u64 * 1_000_000).checked_div(rate).unwrap_or(0))
    }

    async fn next_page(&self, pass: &mut Pass) -> Result<Page> {
        let parent = self.split.parent;
        loop {
            self.state()?;
            let map = self.replicas.map().ok_or(TransportError::NoReplica)?;
            let guard = self.replicas.state_changes(parent).guard();
            let read = || pass.next_page(&*self.replicas.kv().snapshot(), &map, self.split);
            // Once the parent is sealed, writes wait for the remaining pages.
            let page = if self.is_sealed { run_blocking(usize::MAX, read) } else { run_in_background(read) };
            guard.check()?;
            let obstacle = match page {
                Ok(page) => return Ok(page),
                Err(ExportError::Storage(error)) => format!("a readable database ({error})"),
                Err(ExportError::UnknownContainer(container)) => format!("a cluster map that lists {container}"),
                Err(ExportError::Damaged { container, name, info, block }) => {
                    let document = keyspace::document(parent, container, &name);
                    let place = block.place;
                    let read = |view: &dyn Snapshot| content::block(view, &document, &info, place);
                    let version = self.replicas.stored_version(&guard, (parent, container, &name), &info);
                    match Box::pin(version.repair_for_job(block, read)).await {
                        Ok(_) => continue,
                        Err(error) => format!("an intact replica of a document ({error})"),
                    }
                }
            };
            self.claim.set_waits_for(obstacle);
            sleep(Duration::from_millis(SPLIT_OBSTACLE_POLL_MS)).await;
        }
    }

    async fn import(&self, child: ShardId, items: Vec<Item>) -> Result<()> {
        let import = Import { fence: self.fence, is_urgent: self.is_sealed, items };
        let command = ShardCommand::Split(SplitCommand::Import(import));
        let limit = Duration::from_millis(SPLIT_IMPORT_MS_MAX);
        loop {
            match self.replicas.coordinator()?.send_import(child, &command, limit).await {
                Ok(Outcome::Done) => break,
                Ok(_) => return Err(failed(&format!("shard {child} has heard from a newer leader"))),
                Err(error) => self.claim.set_waits_for(format!("shard {child} ({error})")),
            }
            sleep(Duration::from_millis(SPLIT_IMPORT_RETRY_MS)).await;
            self.state()?;
        }
        self.claim.set_waits_for(String::new());
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_seal_waits_for_a_short_pass_or_for_passes_that_stop_shrinking() {
        let cost = |ms, pages| PassCost { took: Duration::from_millis(ms), pages };
        assert!(cost(80, 5).allows_seal(cost(9_000, 900)));
        assert!(cost(2_000, 1).allows_seal(cost(9_000, 900)), "a slow disk makes no pass shorter");
        assert!(!cost(400, 20).allows_seal(cost(2_000, 100)));
        assert!(cost(400, 20).allows_seal(cost(410, 20)));
        assert!(!cost(3_000, 150).allows_seal(cost(3_000, 150)));
    }
}
