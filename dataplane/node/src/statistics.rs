//! The statistics of a container, as messages for clients.

use phoenixmldb_proto::v1;
use phoenixmldb_store::statistics::ContainerStatistics;
use phoenixmldb_types::ShardId;

fn to_public(statistics: &ContainerStatistics, created_ms: u64) -> v1::ContainerStatistics {
    v1::ContainerStatistics {
        documents: statistics.documents,
        bytes: statistics.text_bytes,
        nodes: statistics.nodes,
        storage_bytes: statistics.storage_bytes,
        index_bytes: statistics.index_bytes,
        average_document_bytes: statistics.text_bytes.checked_div(statistics.documents).unwrap_or(0),
        modified_ms: statistics.modified.ms().max(created_ms),
    }
}

/// Adds the total of all shards to a response, and the figures of each if `per_shard` is set.
pub(crate) fn add_statistics(
    response: &mut v1::GetContainerResponse,
    shards: &[(ShardId, ContainerStatistics)],
    per_shard: bool,
) {
    let created_ms = response.container.as_ref().map_or(0, |container| container.created_ms);
    let mut total = ContainerStatistics::default();
    for (shard, statistics) in shards {
        total.merge(statistics);
        if per_shard {
            let statistics = Some(to_public(statistics, created_ms));
            response.shards.push(v1::ContainerShard { shard: shard.0, statistics });
        }
    }
    response.statistics = Some(to_public(&total, created_ms));
}
