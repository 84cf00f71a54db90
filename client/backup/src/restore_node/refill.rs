//! Refills shards that have lost data with the documents that the backup has for them.

use super::missing::{Affected, Difference, is_keyed, ranges};
use crate::job::containers::new_timestamp;
use crate::job::progress::{Progress, Stage};
use crate::job::{Cause, JobError, Observer};
use crate::restore::Done;
use crate::restore::targets::Target;
use crate::{Archive, Container, Entry, Input};
use phoenixmldb_client::Client;
use phoenixmldb_client::admin_v1::ClusterSnapshot;
use phoenixmldb_client::v1::{ChangeKind, ListChangesRequest, RepairDirectoryRequest};
use phoenixmldb_types::DocumentName;
use std::collections::{BTreeMap, HashSet};
use tokio::time::Instant;

/// Longest wait for a page of the feed, in milliseconds. A feed without events does not end a wait early.
const FEED_WAIT_MS: u32 = 100;

/// Restores the documents of shards that have lost data.
pub struct Refill<'a> {
    /// Their loss must have been accepted already.
    pub shards: &'a [u32],
    /// An earlier attempt may have removed the only record of which documents with a shard key were on the shards.
    pub is_repeated: bool,
    /// Outdated versions stay too.
    pub keeps_existing: bool,
}

/// The documents that clients have deleted after this timestamp.
async fn deleted_since(client: &Client, container: &str, since: u64) -> Result<HashSet<String>, JobError> {
    let until = new_timestamp(client).await?;
    let mut request = ListChangesRequest {
        container: container.to_owned(),
        since_timestamp: Some(since),
        ..ListChangesRequest::default()
    };
    let mut deleted = HashSet::new();
    let mut advanced = Instant::now();
    loop {
        let page = client.list_changes(request.clone()).await?;
        let changes = page.events.into_iter().filter_map(|event| event.change);
        deleted.extend(changes.filter(|change| change.kind() == ChangeKind::Delete).map(|change| change.name));
        if page.complete_timestamp >= until {
            return Ok(deleted);
        }
        if page.cursor != request.after {
            advanced = Instant::now();
        } else if advanced.elapsed() > client.options().request_timeout {
            return Err(JobError::new(Cause::Timeout, "its change feed does not advance"));
        }
        request = ListChangesRequest { after: page.cursor, since_timestamp: None, wait_ms: FEED_WAIT_MS, ..request };
    }
}

impl Refill<'_> {
    /// Stores the missing documents. It replaces only versions that are older than those of the backup, and
    /// skips containers that were deleted since the backup. One that has been created again counts as rejected.
    #[phoenixmldb_types::boxed]
    pub async fn run(
        &self,
        observer: &dyn Observer,
        client: &Client,
        cluster: &ClusterSnapshot,
        archive: &Archive<Input>,
    ) -> Result<Done, JobError> {
        let ranges = ranges(cluster, self.shards)?;
        let mut done = Done::default();
        let mut progress = Progress::new(observer, Stage::Processed, 0);
        // For all containers first, because the cluster remembers these names only as long as it keeps history.
        let mut affected = Vec::new();
        for live in client.list_containers(false).await? {
            let lost = if is_keyed(&live) { self.repair_directory(client, &live.name).await? } else { HashSet::new() };
            let may_be_outdated = self.is_repeated && live.unfinished_restore.is_none();
            match Affected::of(client, &live, archive, &ranges).await? {
                Some(container) => affected.push((container, lost, may_be_outdated)),
                // Only the operator knows whether it still holds what its predecessor did.
                None if archive.manifest().containers.iter().any(|saved| saved.name.as_str() == live.name) => {
                    let why = "it was restored or created again after the backup, so it is not refilled; restore it from \
                         the backup under another name, and copy what is missing";
                    done.refused += 1;
                    done.named.push((format!("container {}", live.name), why.to_owned()));
                }
                None => observer.note(&format!("container {} is not in the backup, so it is not refilled", live.name)),
            }
        }
        for (container, lost, may_be_outdated) in affected {
            let mut outdated = BTreeMap::new();
            let mut deleted = HashSet::new();
            if may_be_outdated {
                let note = |name: DocumentName, difference| {
                    if let Difference::Outdated { version } = difference {
                        outdated.insert(name.to_string(), version);
                    }
                };
                if !self.keeps_existing {
                    container.compare(client, archive, 0, note).await?;
                }
                let since = cluster
                    .data_losses
                    .last()
                    .map_or(archive.manifest().source.timestamp, |loss| loss.resumed_timestamp);
                match deleted_since(client, container.name.as_str(), since).await {
                    Ok(names) => deleted = names,
                    Err(error) => observer.note(&format!(
                        "documents deleted from {} since the loss may return: {}",
                        container.name, error.why
                    )),
                }
            }
            let was_lost = |_: &Container, entry: &Entry<Input>| {
                let name = entry.name.as_str();
                (container.has(&entry.name) || lost.contains(name) || container.is_keyed && self.is_repeated)
                    && !deleted.contains(name)
            };
            let target =
                Target::existing(container.place, container.name.clone(), Some(container.id)).replacing(outdated);
            done.store(client, archive, &target, was_lost, &mut progress).await?;
        }
        Ok(done)
    }

    /// Returns the names of the documents that were on the shards.
    async fn repair_directory(&self, client: &Client, container: &str) -> Result<HashSet<String>, JobError> {
        let mut request = RepairDirectoryRequest {
            container: container.to_owned(),
            shards: self.shards.to_vec(),
            page_token: String::new(),
        };
        let mut lost = HashSet::new();
        loop {
            let page = client.repair_directory(request.clone()).await?;
            lost.extend(page.lost_names);
            if page.next_page_token.is_empty() {
                return Ok(lost);
            }
            request.page_token = page.next_page_token;
        }
    }
}
