//! The generation gate of the data plane: whether every node understands a [`Feature`].
//!
//! The cluster map answers that. But control leaders before generation 11 publish no generation, and during an upgrade
//! from such a release, the features that it already had must keep working. So until the map has a generation, this
//! node establishes generation 10 by calling each peer with a request that only such nodes know. A peer that has never
//! answered counts as outdated.

use crate::coordinator::Coordinator;
use crate::limits::GENERATION_PROBE_MS_MAX;
use futures::future::join_all;
use phoenixmldb_protocol::error::CoordinatorError;
use phoenixmldb_protocol::transport::{BlocksRequest, TransportError};
use phoenixmldb_shard::ShardCommand;
use phoenixmldb_types::generation::{COMPLETE_UPGRADE, FIRST_PUBLISHED_GENERATION};
use phoenixmldb_types::{
    ClusterMap, Code, ContainerId, DocumentName, Feature, GENERATION, MapNode, NodeName, ShardId, Timestamp, boxed,
};
use std::time::Duration;

/// Why a feature cannot be used.
enum Obstacle {
    Outdated(NodeName),
    Silent(NodeName),
    /// The control leader has not seen the feature's generation on every node, or a node holds the generation.
    UpgradeIncomplete,
}

impl Obstacle {
    fn of_answer<T>(node: &NodeName, answer: &Result<T, TransportError>) -> Option<Self> {
        match answer {
            Err(TransportError::OlderRelease) => Some(Self::Outdated(node.clone())),
            Err(TransportError::Unreachable(_) | TransportError::Lost(_)) => Some(Self::Silent(node.clone())),
            // Any other answer comes from the handler of the call.
            _ => None,
        }
    }

    fn into_error(self, feature: Feature) -> CoordinatorError {
        let what = feature.description();
        let help = match self {
            Self::Outdated(_) | Self::Silent(_) => {
                "start and upgrade all nodes; see: phoenixmldb-cluster members -o wide"
            }
            Self::UpgradeIncomplete => COMPLETE_UPGRADE,
        };
        let (code, message) = match self {
            Self::Outdated(node) => {
                (Code::InvalidArgument, format!("{what} is not supported by {node}, which runs an earlier version"))
            }
            Self::Silent(node) => (
                Code::Forming,
                format!("{what} requires a current version on every node, and {node} has not reported its version"),
            ),
            Self::UpgradeIncomplete => {
                (Code::Refused, format!("{what} requires a current version on every node, and a finalized upgrade"))
            }
        };
        CoordinatorError::Control { code, message, help: help.to_owned() }
    }
}

impl Coordinator {
    /// Probes the peers that have not answered yet, if the map has no generation. Call it regularly, so that a peer is
    /// known before it is stopped for its own upgrade.
    #[boxed]
    pub async fn probe_generations(&self) {
        if let Ok(map) = self.router().map()
            && map.generation < FIRST_PUBLISHED_GENERATION
        {
            self.probe(&map).await;
        }
    }

    async fn probe(&self, map: &ClusterMap) -> Option<Obstacle> {
        let is_open = |node: &&MapNode| {
            node.data && node.name != *self.router().own() && !self.probed_peers().lock().contains(&node.raft_id)
        };
        let open: Vec<&MapNode> = map.nodes.iter().filter(is_open).collect();
        // No container has this number, so no document is read.
        let request = &BlocksRequest {
            container: ContainerId(0),
            name: DocumentName::parse("probe").expect("a plain name"),
            version: Timestamp::ZERO,
            places: Vec::new(),
            is_repair: false,
            wanted: None,
        };
        let limit = Duration::from_millis(GENERATION_PROBE_MS_MAX);
        let answers = join_all(open.iter().map(|node| self.transport().blocks(node, ShardId(0), request, limit))).await;
        let mut first = None;
        for (node, answer) in open.into_iter().zip(&answers) {
            match Obstacle::of_answer(&node.name, answer) {
                Some(obstacle) => first = first.or(Some(obstacle)),
                None => drop(self.probed_peers().lock().insert(node.raft_id)),
            }
        }
        first
    }

    async fn obstacle_to(&self, feature: Feature) -> Result<Option<Obstacle>, CoordinatorError> {
        let map = self.router().map()?;
        Ok(if map.supports(feature) {
            None
        } else if feature.generation() < FIRST_PUBLISHED_GENERATION {
            self.probe(&map).await
        } else {
            Some(Obstacle::UpgradeIncomplete)
        })
    }

    /// Whether every node understands a feature that the caller can do without.
    pub(crate) async fn supports(&self, feature: Feature) -> Result<bool, CoordinatorError> {
        Ok(self.obstacle_to(feature).await?.is_none())
    }

    /// Fails unless every node understands the feature.
    pub async fn require(&self, feature: Feature) -> Result<(), CoordinatorError> {
        self.obstacle_to(feature).await?.map_or(Ok(()), |obstacle| Err(obstacle.into_error(feature)))
    }

    /// Fails unless every replica can apply the command. Every command passes here before it is sent.
    pub(crate) async fn check_generation(&self, command: &ShardCommand) -> Result<(), CoordinatorError> {
        if self.router().map()?.generation >= GENERATION {
            return Ok(());
        }
        match command.feature() {
            Some(feature) => Box::pin(self.require(feature)).await,
            None => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_silent_peer_is_not_taken_for_an_upgraded_one() {
        let node = NodeName::parse("node2").unwrap();
        let verdict = |error| {
            let obstacle = Obstacle::of_answer::<()>(&node, &Err(error));
            obstacle.map(|obstacle| obstacle.into_error(Feature::BlockStorage).to_string())
        };
        assert_eq!(verdict(TransportError::NoReplica), None);
        let older = verdict(TransportError::OlderRelease).unwrap();
        assert_eq!(older, "a streamed document is not supported by node2, which runs an earlier version");
        let silent = verdict(TransportError::Lost(String::new())).unwrap();
        assert!(silent.ends_with("node2 has not reported its version"), "{silent}");
    }
}
