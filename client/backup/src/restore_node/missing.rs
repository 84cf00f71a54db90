//! Finds the versions that a backup has, and that shards have lost.

use crate::job::{Cause, JobError, Observer, patient, snapshot};
use crate::{Archive, Input};
use phoenixmldb_client::admin_v1::ClusterSnapshot;
use phoenixmldb_client::documents::ListOptions;
use phoenixmldb_client::v1::{Consistency, ContainerInfo, DocumentInfo};
use phoenixmldb_client::{Client, ContainerLayout};
use phoenixmldb_status::format::plural;
use phoenixmldb_types::{ContainerName, DocumentName};
use std::collections::VecDeque;
use std::ops::RangeInclusive;

/// Most documents that are named, in documents: the rest is only counted.
const NAMED_MAX: usize = 20;

/// A container that both the cluster and the backup have, and its part in the lost shards.
pub(super) struct Affected {
    pub(super) id: u64,
    pub(super) name: ContainerName,
    /// Its place in the manifest.
    pub(super) place: usize,
    pub(super) is_keyed: bool,
    layout: ContainerLayout,
    ranges: Vec<RangeInclusive<u64>>,
}

fn parse(name: &str) -> Result<ContainerName, JobError> {
    ContainerName::parse(name).map_err(|error| JobError::new(Cause::Failed, error.to_string()))
}

pub(super) fn is_keyed(container: &ContainerInfo) -> bool {
    container.options.as_ref().is_some_and(|options| !options.shard_key_path.is_empty())
}

pub(super) fn ranges(cluster: &ClusterSnapshot, shards: &[u32]) -> Result<Vec<RangeInclusive<u64>>, JobError> {
    let range = |id: &u32| {
        let shard = cluster.shards.iter().find(|shard| shard.id == *id);
        let ends = shard.and_then(|shard| shard.range.split_once('-'));
        let hash = |text| u64::from_str_radix(text, 16).ok();
        let range = ends.and_then(|(first, last)| Some(hash(first)?..=hash(last)?));
        range.ok_or_else(|| JobError::invalid(format!("shard {id} does not exist")).next("phoenixmldb-cluster shards"))
    };
    shards.iter().map(range).collect()
}

impl Affected {
    /// `None`: the backup does not have the container.
    pub(super) async fn of(
        client: &Client,
        live: &ContainerInfo,
        archive: &Archive<Input>,
        ranges: &[RangeInclusive<u64>],
    ) -> Result<Option<Self>, JobError> {
        let Some(place) = archive.manifest().containers.iter().position(|container| container.id == live.id) else {
            return Ok(None);
        };
        // The container may have been renamed, before or after the backup.
        let layout = client.container_layout(&live.name).await?;
        Ok(Some(Self {
            id: live.id,
            name: parse(&live.name)?,
            place,
            is_keyed: is_keyed(live),
            layout,
            ranges: ranges.to_vec(),
        }))
    }

    /// Whether a document, or its directory entry, is on the shards.
    pub(super) fn has(&self, name: &DocumentName) -> bool {
        let hash = self.layout.partitioner().hash(name.as_str());
        self.ranges.iter().any(|range| range.contains(&hash))
    }

    /// Calls `visit` for each document in which the cluster is behind the backup. Versions up to `intact` were not lost.
    pub(super) async fn compare(
        &self,
        client: &Client,
        archive: &Archive<Input>,
        intact: u64,
        mut visit: impl FnMut(DocumentName, Difference),
    ) -> Result<(), JobError> {
        let taken_at = archive.manifest().source.timestamp;
        let mut listing = Listing { client, container: &self.name, page: VecDeque::new(), token: Some(String::new()) };
        let mut report = |name: DocumentName, difference: Difference| {
            if self.is_keyed || self.has(&name) {
                visit(name, difference);
            }
        };
        // The final `None` takes the rest of the listing.
        for entry in archive.documents(self.place).map(Some).chain([None]) {
            let entry = entry.transpose()?;
            let name = entry.as_ref().map(|entry| entry.name.as_str());
            while let Some(extra) = listing.next_if(|listed| name.is_none_or(|name| listed < name)).await? {
                if extra.version <= taken_at
                    && let Ok(name) = DocumentName::parse(&extra.name)
                {
                    report(name, Difference::Reappeared);
                }
            }
            let stored = listing.next_if(|listed| Some(listed) == name).await?;
            match (entry.filter(|entry| entry.version > intact), stored) {
                (Some(entry), None) => report(entry.name, Difference::Missing),
                (Some(entry), Some(stored)) if stored.version < entry.version => {
                    report(entry.name, Difference::Outdated { version: stored.version })
                }
                _ => {}
            }
        }
        Ok(())
    }
}

#[derive(Clone, Copy)]
pub(super) enum Difference {
    Missing,
    Outdated {
        version: u64,
    },
    /// It was deleted before the backup.
    Reappeared,
}

/// The documents of a container, in the order of their names.
struct Listing<'a> {
    client: &'a Client,
    container: &'a ContainerName,
    page: VecDeque<DocumentInfo>,
    token: Option<String>,
}

impl Listing<'_> {
    async fn next_if(&mut self, is_wanted: impl Fn(&str) -> bool) -> Result<Option<DocumentInfo>, JobError> {
        while self.page.is_empty()
            && let Some(page_token) = self.token.take()
        {
            let options = ListOptions { page_token, consistency: Consistency::Strong, ..ListOptions::default() };
            let page = self.client.list_documents_with(self.container.as_str(), options).await?;
            self.token = Some(page.next_page_token).filter(|token| !token.is_empty());
            self.page = page.documents.into();
        }
        Ok(if self.page.front().is_some_and(|next| is_wanted(&next.name)) { self.page.pop_front() } else { None })
    }
}

/// A container of the backup that the cluster has, and that the user has no permission to see.
#[phoenixmldb_types::boxed]
pub async fn hidden_container(
    client: &Client,
    cluster: &ClusterSnapshot,
    archive: &Archive<Input>,
) -> Result<Option<String>, JobError> {
    let visible = client.list_containers(false).await?;
    let saved = &archive.manifest().containers;
    let is_hidden = |id: u64| saved.iter().any(|one| one.id == id) && !visible.iter().any(|one| one.id == id);
    Ok(cluster.containers.iter().find(|one| is_hidden(one.id)).map(|one| one.name.clone()))
}

/// Error: the backup is newer than the replicas from which these shards have recovered.
#[phoenixmldb_types::boxed]
pub async fn check_survivors(
    observer: &dyn Observer,
    client: &Client,
    archive: &Archive<Input>,
    shards: &[u32],
) -> Result<(), JobError> {
    if shards.is_empty() {
        return Ok(());
    }
    let cluster = snapshot(client).await?;
    let loss = |shard: &u32| cluster.data_losses.iter().rfind(|loss| loss.shards.contains(shard));
    let intact = shards.iter().map(|shard| loss(shard).map_or(0, |loss| loss.intact_timestamp)).min().unwrap_or(0);
    if archive.manifest().source.timestamp <= intact {
        return Ok(());
    }
    let client = &patient(client).await?;
    let ranges = ranges(&cluster, shards)?;
    let shards: Vec<String> = shards.iter().map(ToString::to_string).collect();
    let next = format!(
        "to restore its documents, repeat the command with --refill {} in place of --accept-data-loss",
        shards.join(",")
    );
    let mut lacking = 0;
    let mut reappeared = 0;
    for live in client.list_containers(false).await?.iter().filter(|live| live.unfinished_restore.is_none()) {
        let Some(container) = Affected::of(client, live, archive, &ranges).await? else { continue };
        if container.is_keyed && cluster.data_losses.iter().any(|loss| !loss.repaired) {
            // Until then, a name may be listed with both an old and a current document.
            let why = format!("{} cannot be compared with the backup until its name directory is repaired", live.name);
            return Err(JobError::partial(why).next(format!("wait until the cluster is healthy; then, {next}")));
        }
        let note = |name: DocumentName, difference: Difference| {
            let (what, count) = match difference {
                Difference::Missing => ("missing", &mut lacking),
                Difference::Outdated { .. } => ("outdated", &mut lacking),
                Difference::Reappeared => ("reappeared", &mut reappeared),
            };
            *count += 1;
            // The user has to delete these, so all are named.
            if *count <= NAMED_MAX || matches!(difference, Difference::Reappeared) {
                observer.note(&format!("{what}: {}/{name}", live.name));
            }
        };
        container.compare(client, archive, intact, note).await?;
    }
    if lacking == 0 && reappeared > 0 {
        let why = format!("the surviving replicas have missed the deletion of {}", plural(reappeared, "document"));
        return Err(JobError::partial(why).next("delete those named above: phoenixmldb-cluster rm"));
    }
    if lacking == 0 {
        return Ok(());
    }

    let why =
        format!("the surviving replicas are older than the backup, and lack {} of it", plural(lacking, "document"));
    Err(JobError::partial(why).next(next))
}
