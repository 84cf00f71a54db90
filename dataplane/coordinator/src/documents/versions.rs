//! Lists the retained versions of a document, or of all documents for a backup.

use crate::coordinator::Coordinator;
use crate::documents::list::page_size;
use crate::limits::FAN_OUT_MAX;
use crate::shards::splits::follow_splits;
use phoenixmldb_protocol::error::CoordinatorError;
use phoenixmldb_protocol::transport::{ReadConsistency, ShardVersions, ShardVersionsRequest, Version, VersionScope};
use phoenixmldb_types::planted::{self, Bug};
use phoenixmldb_types::{ContainerName, DocumentName, Feature, HashRange, MapContainer, Timestamp, boxed};
use std::time::Duration;
use tokio::time::Instant;

#[derive(Clone, Copy, Debug, Default)]
pub struct VersionsRequest<'a> {
    pub container: &'a str,
    pub name: &'a str,
    pub before: Option<Timestamp>,
    /// 0 for the default.
    pub count: u32,
}

#[derive(Debug)]
pub struct VersionsPage {
    /// On a standby: later versions are not known.
    pub safe_time: Option<Timestamp>,
    /// Newest first, including deletions.
    pub versions: Vec<Version>,
    pub more: bool,
}

/// Versions that all shards together list for one page of a history, in versions: a few megabytes with the longest names.
const HISTORY_PAGE_VERSIONS: usize = 4_096;

/// Fewest versions that a shard lists for such a page, in versions, so that its share is worth the call.
const HISTORY_SHARD_VERSIONS_MIN: usize = 16;

#[derive(Clone, Debug)]
pub struct HistoryRequest<'a> {
    pub container: &'a str,
    pub at: Timestamp,
    pub consistency: ReadConsistency,
    pub after: Option<(DocumentName, Timestamp)>,
    /// Only documents whose names have these hashes. Shard keys do not count, because they can change within a history.
    pub range: HashRange,
}

#[derive(Debug)]
pub struct HistoryPage {
    /// By name, and then oldest first.
    pub versions: Vec<Version>,
    /// What the next page follows; `None` at the end.
    pub next: Option<(DocumentName, Timestamp)>,
    /// The oldest timestamp at which the container can be read.
    pub floor: Timestamp,
}

/// Merges the lists of shards, as far as none that was cut off at `count` lacks a version.
fn history_page(shards: Vec<ShardVersions>, count: usize) -> HistoryPage {
    let position = |version: &Version| (version.name().clone(), version.at());
    let floor = shards.iter().map(|shard| shard.floor).max().unwrap_or_default();
    let cut_off = shards.iter().filter(|shard| shard.versions.len() >= count);
    let next = cut_off.filter_map(|shard| shard.versions.last().map(position)).min();
    let mut versions = merge(shards.into_iter().flat_map(|shard| shard.versions).collect());
    versions.retain(|version| next.as_ref().is_none_or(|(name, at)| (version.name(), version.at()) <= (name, *at)));
    versions.sort_by(|a, b| a.name().cmp(b.name()));
    HistoryPage { versions, next, floor }
}

/// Brings the versions of several shards into commit order. A new shard key leaves a put on one shard and a tombstone on
/// another, which together are one put.
pub(crate) fn merge(mut versions: Vec<Version>) -> Vec<Version> {
    versions.sort_by(|a, b| (a.at(), a.name(), a.as_put().is_none()).cmp(&(b.at(), b.name(), b.as_put().is_none())));
    if !planted::on(Bug::FeedShowsKeyMove) {
        versions.dedup_by(|a, b| a.at() == b.at() && a.name() == b.name());
    }
    versions
}

/// The newest `count` of the versions up to `at` that can be read on all of these shards.
fn page_of(shards: Vec<ShardVersions>, at: Timestamp, count: usize) -> VersionsPage {
    let floor = shards.iter().map(|shard| shard.floor).max().unwrap_or_default();
    let mut versions = merge(shards.into_iter().flat_map(|shard| shard.versions).collect());
    versions.reverse();
    let newer = versions.partition_point(|version| version.at() > floor);
    let existed_at_floor = at >= floor && versions.get(newer).and_then(Version::as_put).is_some();
    let retained = newer + usize::from(existed_at_floor);
    versions.truncate(retained.min(count));
    VersionsPage { versions, more: retained > count, safe_time: None }
}

impl Coordinator {
    /// One page of the retained versions of all documents of a container.
    #[boxed]
    pub async fn list_history<'a>(
        &'a self,
        request: HistoryRequest<'a>,
        limit: Duration,
    ) -> Result<HistoryPage, CoordinatorError> {
        self.require(Feature::WholeBackups)?;
        let deadline = Instant::now() + limit;
        let HistoryRequest { container, at, consistency, after, range } = request;
        self.check_given_timestamp(at.0, consistency, limit).await?;
        let container = self.find_container(&ContainerName::parse(container)?).await?;
        self.check_all_labels(&container)?;
        let read = self.container_point(container.id, consistency, Some(at.0), deadline).await?.read;
        let shards =
            self.router().shards_within(container.id, if container.is_keyed() { HashRange::ALL } else { range })?;
        let count = (HISTORY_PAGE_VERSIONS / shards.len().max(1)).max(HISTORY_SHARD_VERSIONS_MIN);
        let wanted = &ShardVersionsRequest {
            container: container.id,
            visible: self.visibility_of_past(&container),
            scope: VersionScope::All { after },
            at,
            is_stale: read.is_stale(),
            count: count as u32,
        };
        let transport = self.transport();
        let ask = |shard| {
            self.ask_reader(shard, deadline, read, move |node, left| async move {
                transport.ask(&node, (shard, wanted.clone()), left).await
            })
        };
        let listed = self.ask_shards(shards, FAN_OUT_MAX, ask).await?;
        let mut page = history_page(listed.into_iter().map(|(_, listed)| listed).collect(), count);
        page.versions.retain(|version| range.contains(container.partitioner().hash(version.name().as_str())));
        Ok(page)
    }

    /// A strong read, so that a client can make a write conditional on the first version. A standby also returns its safe time.
    #[boxed]
    pub async fn list_versions<'a>(
        &'a self,
        request: VersionsRequest<'a>,
        limit: Duration,
    ) -> Result<VersionsPage, CoordinatorError> {
        let safe_time = self.safe_time()?;
        let deadline = Instant::now() + limit;
        let count = page_size("limit", request.count)?;
        let list = |container: MapContainer| async move {
            let name = self.meant_name(&container, request.name, deadline).await?;
            let at = match safe_time {
                Some(safe_time) => safe_time,
                None => self.now(limit).await?,
            };
            let at = at.min(request.before.unwrap_or(Timestamp::MAX).prev());
            let scope = VersionScope::Document(name.clone());
            let mut visible = self.visibility_of_past(&container);
            if super::departures::needs_clearing(&container, &visible) {
                visible = self.clearing(&container, &visible, vec![name.clone()], deadline).await?;
                // A former shard would show the deletion by which the document has left it.
                if visible.departed == phoenixmldb_types::Departed::Hidden {
                    visible.labels = std::iter::empty().collect();
                }
            }
            let wanted = &ShardVersionsRequest {
                container: container.id,
                visible,
                scope,
                at,
                is_stale: safe_time.is_some(),
                count: count + 1,
            };
            let ask = |shard| self.call_leader(shard, wanted, deadline);
            // Earlier shard keys may have placed the document anywhere.
            let shards = match container.is_keyed() {
                true => self
                    .ask_shards_of(container.id, FAN_OUT_MAX, ask)
                    .await?
                    .into_iter()
                    .map(|(_, found)| found)
                    .collect(),
                false => {
                    vec![follow_splits(|| async { ask(self.router().locate(&container, &name)?.id).await }).await?]
                }
            };
            Ok(VersionsPage { safe_time, ..page_of(shards, at, count as usize) })
        };
        self.with_container(&ContainerName::parse(request.container)?, list).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_page_of_history_ends_where_a_shard_was_cut_off() {
        let name = |text| DocumentName::parse(text).unwrap();
        let shard = |floor, versions: &[(&'static str, u64)]| ShardVersions {
            floor: Timestamp(floor),
            versions: versions.iter().map(|(text, at)| Version::deletion(name(text), Timestamp(*at))).collect(),
        };
        let shards = vec![shard(1, &[("a", 9), ("b", 3), ("b", 5)]), shard(2, &[("b", 4), ("b", 6)])];
        let page = history_page(shards.clone(), 3);
        let listed = Vec::from_iter(page.versions.iter().map(|version| (version.name().as_str(), version.at().0)));
        assert_eq!(listed, [("a", 9), ("b", 3), ("b", 4), ("b", 5)]);
        assert_eq!((page.next, page.floor), (Some((name("b"), Timestamp(5))), Timestamp(2)));
        assert_eq!(history_page(shards, 4).next, None);
    }
}
