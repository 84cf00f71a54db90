//! Enters the documents of one part of a build, a page at a time.
//!
//! A page reads a snapshot, and sends each shard its entries, of which the shard [adds those that are
//! new](phoenixmldb_shard::value_directories). The other documents take a transaction, which compares them with the directory and
//! adds what is missing. A concurrent write of one of those values changes the same entry, so one of the two is repeated. Every page
//! can be repeated, and so can a whole part.

use super::budget::EntryBudget;
use super::claims::Claimed;
use super::entry::{EntryChange, short_hash};
use super::survey::Listing;
use crate::coordinator::Coordinator;
use crate::limits::FAN_OUT_MAX;
use futures::{StreamExt, TryStreamExt};
use phoenixmldb_protocol::error::CoordinatorError;
use phoenixmldb_protocol::transport::Stored;
use phoenixmldb_shard::{Change, Outcome, Precondition, ShardCommand, WriteOp};
use phoenixmldb_store::limits::LIST_ENTRIES_MAX;
use phoenixmldb_types::value_directory::BuildPart;
use phoenixmldb_types::{DocumentName, Feature, MapContainer, ShardId, Timestamp, boxed};
use std::collections::{BTreeMap, BTreeSet};
use tokio::time::Instant;

type Result<T> = std::result::Result<T, CoordinatorError>;

/// How far this node has got with a part.
pub(super) struct PartJob {
    pub(super) progress: BuildPart,
    after: Option<DocumentName>,
    /// `after` has not yet reached the name at which another node stopped.
    is_seeking: bool,
    /// Each failure halves the page, and each success doubles it again.
    pub(super) halvings: u32,
}

impl PartJob {
    pub(super) fn resume(progress: &BuildPart) -> Self {
        Self { progress: progress.clone(), after: None, is_seeking: progress.last_name_hash.is_some(), halvings: 0 }
    }
}

fn name_hash(name: &DocumentName) -> u64 {
    u128::from_be_bytes(short_hash(name.as_str().as_bytes())) as u64
}

/// Makes the shards refuse the entry once the build has been canceled or its index dropped.
fn fenced(mut entry: EntryChange, container: &MapContainer) -> EntryChange {
    if let Change::Put(document) = &mut entry.change {
        document.schema_revision = container.rules.schema_revision;
    }
    entry
}

impl Coordinator {
    /// `container` has only the directory that is being built. A failure leaves the job as it was.
    #[boxed]
    pub(super) async fn build_page<'a>(
        &'a self,
        container: &'a MapContainer,
        job: &'a mut PartJob,
        deadline: Instant,
    ) -> Result<()> {
        let now = || self.now(deadline.saturating_duration_since(Instant::now()));
        let at = now().await?;
        if job.is_seeking {
            return self.seek(container, job, at, deadline).await;
        }
        let count = EntryBudget::new().page_entries().checked_shr(job.halvings).unwrap_or(0).max(1);
        let listing = Listing { range: job.progress.range, after: job.after.as_ref(), count };
        let (listed, has_more) = self.listed_within(container, listing, at, deadline).await?;
        let is_direct = self.require(Feature::DirectoryBuilds).is_ok();
        let claims = self.page_claims(container, &listed, count, at, deadline).await?;
        let page = &listed[..claims.len()];
        let open: Vec<Stored> = if is_direct {
            let skipped = self.enter_unwritten(container, &claims, at, deadline).await?;
            skipped.into_iter().map(|place| page[place].clone()).collect()
        } else {
            page.to_vec()
        };
        drop(claims);
        let (mut open, mut rejected) = (&open[..], 0);
        while !open.is_empty() {
            let at = now().await?;
            let claims = self.page_claims(container, open, count, at, deadline).await?;
            let survey = self.compare_claims(open, &claims, at, deadline).await?;
            let missing =
                survey.missing.into_iter().map(|entry| if is_direct { fenced(entry, container) } else { entry });
            self.commit_entries(at, missing.collect(), deadline).await?;
            rejected += survey.rejected.len() as u64;
            open = &open[claims.len()..];
        }
        if !has_more && page.len() == listed.len() {
            job.progress.finished_at = Some(now().await?);
        }
        job.progress.documents += page.len() as u64;
        job.progress.rejected += rejected;
        if let Some(Stored { name, .. }) = page.last() {
            job.progress.last_name_hash = Some(name_hash(name));
            job.after = Some(name.clone());
        }
        Ok(())
    }

    /// Lists names, which costs a fraction of entering their documents. If the one to resume after is gone, the part begins again.
    async fn seek(&self, container: &MapContainer, job: &mut PartJob, at: Timestamp, deadline: Instant) -> Result<()> {
        let listing = Listing { range: job.progress.range, after: job.after.as_ref(), count: LIST_ENTRIES_MAX };
        let (listed, has_more) = self.listed_within(container, listing, at, deadline).await?;
        let found = listed.iter().find(|stored| Some(name_hash(&stored.name)) == job.progress.last_name_hash);
        match found.or(listed.last().filter(|_| has_more)) {
            Some(stored) => (job.after, job.is_seeking) = (Some(stored.name.clone()), found.is_none()),
            None => *job = PartJob::resume(&BuildPart::new(job.progress.range)),
        }
        Ok(())
    }

    /// Returns the places of the documents that an index rejects, or of which a shard has skipped an entry.
    #[boxed]
    async fn enter_unwritten<'a>(
        &'a self,
        container: &'a MapContainer,
        claims: &'a [Claimed<'a>],
        read_ts: Timestamp,
        deadline: Instant,
    ) -> Result<BTreeSet<usize>> {
        let map = self.router().map()?;
        let mut skipped = BTreeSet::new();
        let mut by_shard: BTreeMap<ShardId, Vec<(usize, WriteOp)>> = BTreeMap::new();
        for (place, claimed) in claims.iter().enumerate() {
            skipped.extend((!claimed.faults.is_empty()).then_some(place));
            for (name, wanted) in &claimed.values {
                let EntryChange { key, hash, change } = fenced(wanted.put_as(name.clone()), container);
                let op = WriteOp {
                    name: key.name,
                    precondition: Precondition::Unwritten(read_ts),
                    change,
                    actor: Default::default(),
                };
                match map.shards.locate(hash) {
                    Some(shard) => by_shard.entry(shard.id).or_default().push((place, op)),
                    None => drop(skipped.insert(place)),
                }
            }
        }
        let map = &map;
        let writes = futures::stream::iter(by_shard).map(|(shard, mut entries)| async move {
            // Keys in order are the cheapest to look up and to insert.
            entries.sort_by(|(_, one), (_, other)| one.name.cmp(&other.name));
            let (places, ops): (Vec<usize>, Vec<WriteOp>) = entries.into_iter().unzip();
            let command = ShardCommand::Write {
                epoch: map.shards.shard(shard).map(|shard| shard.epoch).unwrap_or_default(),
                container: container.id.value_directories(),
                commit_ts: Timestamp::ZERO,
                session: None,
                ops,
            };
            // After a refusal, the transaction waits for a newer map or reports what is wrong.
            let Outcome::Written { changes, .. } = self.send_idempotent(shard, &command, deadline).await? else {
                return Ok(places);
            };
            let existing = places.into_iter().zip(changes).filter(|(_, written)| written.existed);
            Ok::<Vec<usize>, CoordinatorError>(existing.map(|(place, _)| place).collect())
        });
        skipped.extend(writes.buffer_unordered(FAN_OUT_MAX).try_concat().await?);
        Ok(skipped)
    }
}
