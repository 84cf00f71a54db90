//! Finds the shards that a fragment has to ask, by the values that its conditions require.

use crate::coordinator::QueryCoordinator;
use crate::limits::LOOKUP_ENTRIES_MAX;
use futures::{StreamExt, TryStreamExt};
use phoenixmldb_coordinator::limits::FAN_OUT_MAX;
use phoenixmldb_coordinator::shards::splits::follow_splits;
use phoenixmldb_coordinator::value_directories::entry::{bucket_prefix, hash_of};
use phoenixmldb_protocol::error::CoordinatorError;
use phoenixmldb_protocol::indexing::directory_lookup::buckets;
use phoenixmldb_protocol::transport::{PageRequest, Read, ShardPage};
use phoenixmldb_types::planted::{self, Bug};
use phoenixmldb_types::{DirectoryState, MapContainer, ShardId, boxed};
use phoenixmldb_xquery::distribute::index_predicates::Condition;
use std::collections::BTreeSet;
use tokio::time::Instant;

/// What a value directory has answered.
pub(crate) struct Located {
    /// The name of its index.
    pub(crate) index: String,
    /// The hashes of all documents that can meet the conditions.
    pub(crate) hashes: BTreeSet<u64>,
    /// The shards that were asked for them.
    pub(crate) asked: BTreeSet<ShardId>,
}

impl QueryCoordinator {
    /// `None` if no directory helps, and the fragment has to ask all `shards` of its container.
    #[boxed]
    pub(crate) async fn locate_values<'a>(
        &'a self,
        container: &'a MapContainer,
        conditions: &'a [Condition],
        shards: usize,
        read: Read,
        deadline: Instant,
    ) -> Result<Option<Located>, CoordinatorError> {
        let Some(at) = read.timestamp() else { return Ok(None) };
        let directories = container.index_changes.directories.iter().filter(|known| known.is_current());
        let usable = directories.filter(|known| matches!(known.state, DirectoryState::Complete(since) if since <= at));
        let best = usable
            .filter_map(|directory| Some((directory, buckets(directory, conditions)?)))
            .min_by_key(|(directory, buckets)| (buckets.len(), !directory.is_unique()));
        // Each value takes two calls.
        let Some((directory, buckets)) = best.filter(|(_, buckets)| 2 * buckets.len() < shards) else {
            return Ok(None);
        };
        if self.router().map()?.shards.awaits_repair() {
            return Ok(None);
        }
        let prefixes = Vec::from_iter(buckets.into_iter().map(|bucket| bucket_prefix(directory, bucket)));
        let reads = Vec::from_iter(prefixes.iter().map(|prefix| self.list_bucket(container, prefix, read, deadline)));
        let pages: Vec<_> = match futures::stream::iter(reads).buffer_unordered(FAN_OUT_MAX).try_collect().await {
            Ok(pages) => pages,
            Err(error) if self.lacks_coverage() => return Err(error),
            // The shards of the documents can answer without the directory, or will report what is wrong.
            Err(_) => return Ok(None),
        };
        if pages.iter().any(|(_, page)| page.more) {
            return Ok(None);
        }
        let most = if planted::on(Bug::LookupFirstEntry) { 1 } else { usize::MAX };
        let entries = pages.iter().flat_map(|(_, page)| page.documents.iter().take(most));
        Ok(Some(Located {
            index: directory.definition.name().to_owned(),
            // The content hash of an entry is the placement hash of its document.
            hashes: entries.map(|entry| entry.content_hash).collect(),
            asked: pages.iter().map(|(shard, _)| *shard).collect(),
        }))
    }

    async fn list_bucket(
        &self,
        container: &MapContainer,
        prefix: &str,
        read: Read,
        deadline: Instant,
    ) -> Result<(ShardId, ShardPage), CoordinatorError> {
        let request = PageRequest {
            container: container.id.value_directories(),
            visible: &phoenixmldb_types::Visibility::ALL,
            prefix,
            delimiter: "",
            after: None,
            count: LOOKUP_ENTRIES_MAX,
            read,
            schema_revision: (!planted::on(Bug::LookupPastDrop)).then_some(container.rules.schema_revision),
        };
        follow_splits(|| async {
            let shard = self.router().locate_hash(hash_of(container, prefix))?.id;
            let page = self.ask_nearest(shard, deadline, read, |node, read, left| async move {
                self.transport().list(&node, shard, PageRequest { read, ..request }, left).await
            });
            Ok((shard, page.await?))
        })
        .await
    }
}
