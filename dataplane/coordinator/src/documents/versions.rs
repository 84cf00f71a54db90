//! Lists the retained versions of a document.

use crate::coordinator::Coordinator;
use crate::documents::list::page_size;
use crate::limits::FAN_OUT_MAX;
use crate::shards::retry::RequestKind;
use crate::shards::splits::follow_splits;
use phoenixmldb_protocol::error::CoordinatorError;
use phoenixmldb_protocol::transport::{ShardVersions, ShardVersionsRequest, Version};
use phoenixmldb_types::planted::{self, Bug};
use phoenixmldb_types::{ContainerName, MapContainer, Timestamp, boxed};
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
    /// Newest first, including deletions.
    pub versions: Vec<Version>,
    pub more: bool,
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
    VersionsPage { versions, more: retained > count }
}

impl Coordinator {
    /// A strong read, so that a client can make a write conditional on the first version.
    #[boxed]
    pub async fn list_versions<'a>(
        &'a self,
        request: VersionsRequest<'a>,
        limit: Duration,
    ) -> Result<VersionsPage, CoordinatorError> {
        let deadline = Instant::now() + limit;
        let count = page_size("limit", request.count)?;
        let transport = self.transport();
        let list = |container: MapContainer| async move {
            let name = self.meant_name(&container, request.name, deadline).await?;
            let at = self.now(limit).await?.min(request.before.unwrap_or(Timestamp::MAX).prev());
            let wanted = &ShardVersionsRequest { container: container.id, name, at, count: count + 1 };
            let ask = |shard| {
                self.ask_leader(shard, deadline, RequestKind::Read, move |node, left| async move {
                    transport.versions(&node, shard, wanted, left).await
                })
            };
            // Earlier shard keys may have placed the document anywhere.
            let shards = match container.is_keyed() {
                true => self
                    .ask_shards_of(container.id, FAN_OUT_MAX, ask)
                    .await?
                    .into_iter()
                    .map(|(_, found)| found)
                    .collect(),
                false => vec![
                    follow_splits(|| async { ask(self.router().locate(&container, &wanted.name)?.id).await }).await?,
                ],
            };
            Ok(page_of(shards, at, count as usize))
        };
        self.with_container(&ContainerName::parse(request.container)?, list).await
    }
}
