//! A cache of which node leads which shard.
//!
//! A write goes straight to the leader of the document's shard, which spares the cluster a hop. The cache may be out of
//! date: then the node that gets the write passes it on, as any node does. It is refreshed beside the writes, at most
//! once in [`REFRESH_MS`], so that no call waits for it.

use crate::limits::{HOMES_MAX, MESSAGE_BYTES_MAX};
use crate::sign_in::Channel;
use parking_lot::Mutex;
use phoenixmldb_proto::admin::cluster_service_client::ClusterServiceClient;
use phoenixmldb_proto::admin::{GetTopologyRequest, GetTopologyResponse, Topology, TopologyShard};
use phoenixmldb_proto::v1::QueryOptions;
use phoenixmldb_types::Partitioner;
use phoenixmldb_types::{ContainerName, DocumentName};
use std::collections::{HashMap, HashSet};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// Age at which the cache is refreshed, in milliseconds. Leaders change seldom, and a wrong entry costs one hop.
const REFRESH_MS: u64 = 2_000;

/// The leader of the documents whose hashes are from `first` to `last`.
struct Leader {
    first: u64,
    last: u64,
    /// Its client address.
    address: Arc<str>,
}

/// What a topology response says about the hashes of documents.
#[derive(Default)]
pub(crate) struct Placements {
    /// By the current names of renamed and co-located containers.
    original_names: HashMap<String, String>,
    compact_containers: HashSet<String>,
}

impl Placements {
    pub(crate) fn of(response: GetTopologyResponse) -> Self {
        Self {
            original_names: response.original_names,
            compact_containers: response.compact_containers.into_iter().collect(),
        }
    }

    /// The name with which the documents of a container are hashed.
    pub(crate) fn name<'a>(&'a self, container: &'a str) -> &'a str {
        self.original_names.get(container).map_or(container, String::as_str)
    }

    pub(crate) fn is_compact(&self, container: &str) -> bool {
        self.compact_containers.contains(container)
    }
}

/// Equal for requests that have the same home: the one shard on which the data model keeps their documents.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(crate) struct RequestKind(u64);

impl RequestKind {
    pub(crate) fn of(identity: impl Hash) -> Self {
        let mut hasher = DefaultHasher::new();
        identity.hash(&mut hasher);
        Self(hasher.finish())
    }

    pub(crate) fn of_query(query: &str, options: &QueryOptions) -> Self {
        Self::of((query, &options.default_container, &options.shard_key))
    }
}

#[derive(Default)]
struct Known {
    /// The hashes that the server has reported.
    homes: HashMap<RequestKind, u64>,
    leaders: Vec<Leader>,
    placements: Placements,
    refreshed_at: Option<Instant>,
}

#[derive(Default)]
pub(crate) struct LeaderCache(Mutex<Known>);

pub(crate) fn cluster(channel: Channel) -> ClusterServiceClient<Channel> {
    ClusterServiceClient::new(channel).max_decoding_message_size(MESSAGE_BYTES_MAX)
}

/// Asks a node for the nodes and shards of the cluster.
pub(crate) async fn topology(channel: Channel) -> Result<Topology, tonic::Status> {
    Ok(routes(channel).await?.topology.unwrap_or_default())
}

/// As [`topology`], with the names by which the documents of renamed containers are hashed.
pub(crate) async fn routes(channel: Channel) -> Result<GetTopologyResponse, tonic::Status> {
    Ok(cluster(channel).get_topology(GetTopologyRequest {}).await?.into_inner())
}

impl LeaderCache {
    /// True at most once in [`REFRESH_MS`]. The caller that gets `true` has to refresh the cache.
    pub(crate) fn is_due(&self) -> bool {
        let now = Instant::now();
        let mut known = self.0.lock();
        let due = known.refreshed_at.is_none_or(|at| now.duration_since(at) >= Duration::from_millis(REFRESH_MS));
        if due {
            known.refreshed_at = Some(now);
        }
        due
    }

    /// Replaces the cache. If a shard has no known leader, its first replica is taken: usually that one is elected.
    pub(crate) fn learn(&self, mut response: GetTopologyResponse) {
        let topology = response.topology.take().unwrap_or_default();
        let leader = |shard: &TopologyShard| {
            let leader = Some(&shard.leader).filter(|leader| !leader.is_empty()).or(shard.replicas.first())?;
            let node = topology.nodes.iter().find(|node| node.name == *leader)?;
            let address = Arc::from(node.client_address.as_str());
            Some(Leader { first: shard.hash_first, last: shard.hash_last, address })
        };
        let mut known = self.0.lock();
        known.leaders = topology.shards.iter().filter_map(leader).collect();
        known.placements = Placements::of(response);
    }

    /// A node that was asked as a leader could not serve the call. Until the cache is refreshed, any node is asked instead.
    pub(crate) fn forget(&self, address: &str) {
        self.0.lock().leaders.retain(|leader| *leader.address != *address);
    }

    /// The client address of the leader of a document's shard. `None`: it is not known; or a name is invalid, which the
    /// server reports.
    pub(crate) fn leader(&self, container: &str, document: &str) -> Option<Arc<str>> {
        let document = DocumentName::parse(document).ok()?;
        let known = self.0.lock();
        let name = &ContainerName::parse(known.placements.name(container)).ok()?;
        let hash = Partitioner { name, is_compact: known.placements.is_compact(container) }.hash(document.as_str());
        known.leader_of(hash)
    }

    /// Takes note of the home that a successful response has reported, or of its absence.
    pub(crate) fn learn_home(&self, kind: RequestKind, home: Option<u64>) {
        let homes = &mut self.0.lock().homes;
        if homes.len() >= HOMES_MAX && home.is_some() && !homes.contains_key(&kind) {
            homes.clear();
        }
        match home {
            Some(home) => homes.insert(kind, home),
            None => homes.remove(&kind),
        };
    }

    /// Whether any request has had a home, so that the leaders are worth knowing.
    pub(crate) fn has_homes(&self) -> bool {
        !self.0.lock().homes.is_empty()
    }

    /// The client address of the leader of a request's home, which is every request's in a cluster with one shard.
    pub(crate) fn home_leader(&self, kind: RequestKind) -> Option<Arc<str>> {
        let known = self.0.lock();
        let only_shard = || known.leaders.first().filter(|it| (it.first, it.last) == (0, u64::MAX)).map(|it| it.first);
        known.leader_of(known.homes.get(&kind).copied().or_else(only_shard)?)
    }
}

impl Known {
    fn leader_of(&self, hash: u64) -> Option<Arc<str>> {
        let leader = self.leaders.iter().find(|leader| (leader.first..=leader.last).contains(&hash))?;
        Some(leader.address.clone())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use phoenixmldb_proto::admin::TopologyNode;
    use phoenixmldb_types::shard_map::document_hash;
    use std::collections::BTreeSet;

    fn two_shards() -> GetTopologyResponse {
        let node = |name: &str| TopologyNode {
            name: name.to_owned(),
            client_address: format!("{name}:5432"),
            ..TopologyNode::default()
        };
        let shard = |id: u32, hash_first: u64, hash_last: u64, leader: &str| TopologyShard {
            id,
            hash_first,
            hash_last,
            replicas: vec!["a".to_owned(), "b".to_owned()],
            leader: leader.to_owned(),
        };
        let half = u64::MAX / 2;
        let topology = Topology {
            nodes: vec![node("a"), node("b")],
            shards: vec![shard(0, 0, half, ""), shard(1, half + 1, u64::MAX, "b")],
            ..Topology::default()
        };
        GetTopologyResponse { topology: Some(topology), ..Default::default() }
    }

    #[test]
    fn a_shard_without_a_known_leader_is_led_by_its_first_replica() {
        let cache = LeaderCache::default();
        assert_eq!(cache.leader("orders", "o1.xml"), None, "nothing is known yet");
        cache.learn(two_shards());
        for name in (0..50).map(|number| format!("o{number}.xml")) {
            let hash = document_hash(&ContainerName::parse("orders").unwrap(), &DocumentName::parse(&name).unwrap());
            let expected = if hash <= u64::MAX / 2 { "a:5432" } else { "b:5432" };
            assert_eq!(cache.leader("orders", &name).as_deref(), Some(expected), "{name}");
        }
        assert_eq!(cache.leader("", "o1.xml"), None);
        cache.forget("b:5432");
        let left: BTreeSet<_> = (0..50).map(|number| cache.leader("orders", &format!("o{number}.xml"))).collect();
        assert_eq!(left, BTreeSet::from([None, Some(Arc::from("a:5432"))]));
    }

    #[test]
    fn a_renamed_container_keeps_its_leaders() {
        let cache = LeaderCache::default();
        cache.learn(two_shards());
        let leaders = |container: &str| -> Vec<_> {
            (0..50).map(|number| cache.leader(container, &format!("o{number}.xml"))).collect()
        };
        assert_ne!(leaders("archive"), leaders("orders"));
        let original_names = HashMap::from([("archive".to_owned(), "orders".to_owned())]);
        cache.learn(GetTopologyResponse { original_names, ..two_shards() });
        assert_eq!(leaders("archive"), leaders("orders"));
    }

    #[tokio::test(start_paused = true)]
    async fn the_cache_is_refreshed_now_and_then() {
        let cache = LeaderCache::default();
        assert!(cache.is_due());
        assert!(!cache.is_due());
        tokio::time::advance(Duration::from_millis(REFRESH_MS)).await;
        assert!(cache.is_due());
    }
}
