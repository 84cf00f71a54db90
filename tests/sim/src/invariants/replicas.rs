//! All replicas of a shard have the same content at the same log position.

use crate::world::World;
use phoenixmldb_types::{NodeName, Shard, ShardId};
use std::collections::BTreeMap;
use std::time::Duration;

/// Longest wait until a replica has caught up in a cluster without faults, in milliseconds.
const CATCH_UP_MS: u64 = 30_000;

/// Further attempts to hash all replicas at one log position.
const ATTEMPTS: usize = 10;

/// The content's hash at each log position, and the node that had it first.
#[derive(Default)]
pub struct Copies(BTreeMap<(ShardId, u64), (NodeName, u64)>);

impl Copies {
    /// Records the hash of a replica at a log position. Error: another replica had another hash there.
    pub fn record(&mut self, shard: ShardId, index: u64, node: &NodeName, hash: u64) -> Result<(), String> {
        let (first, known) = self.0.entry((shard, index)).or_insert_with(|| (node.clone(), hash));
        if *known != hash {
            return Err(format!("copies of shard {shard} on {first} and {node} differ at {index}"));
        }
        Ok(())
    }
}

/// Compares all replicas of all shards. Nobody may write at the same time. Error: what differs.
pub async fn check(world: &World) -> Result<(), String> {
    for shard in &world.map().shards.shards {
        // Background work may append to the log between two hashes.
        let mut found = hashes(world, shard).await?;
        for _ in 0..ATTEMPTS {
            if found.windows(2).any(|pair| pair[0].index != pair[1].index) {
                found = hashes(world, shard).await?;
            }
        }
        if found.windows(2).any(|pair| (pair[0].hash, pair[0].keys) != (pair[1].hash, pair[1].keys)) {
            return Err(format!("copies of shard {} on {:?} differ: {found:?}", shard.id, shard.replicas));
        }
    }
    Ok(())
}

#[derive(Debug)]
struct Content {
    hash: u64,
    keys: u64,
    index: u64,
}

async fn hashes(world: &World, shard: &Shard) -> Result<Vec<Content>, String> {
    let running = shard.replicas.iter().filter_map(|replica| world.running_named(&replica.node));
    let group = phoenixmldb_types::GroupId::shard(shard.id);
    let last = running.filter_map(|running| Some(running.groups.get(group)?.status().last_index)).max().unwrap_or(0);
    let mut found = Vec::new();
    for replica in &shard.replicas {
        let Some(running) = world.running_named(&replica.node) else {
            return Err(format!("{} is down", replica.node));
        };
        let hash = running.replicas.hash(shard.id, last, Duration::from_millis(CATCH_UP_MS)).await;
        let (hash, keys, index) = hash.map_err(|error| format!("shard {} on {}: {error}", shard.id, replica.node))?;
        found.push(Content { hash, keys, index });
    }
    Ok(found)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replicas_that_differ_at_one_position_are_found() {
        let mut replicas = Copies::default();
        let [a, b] = ["a", "b"].map(|name| NodeName::parse(name).unwrap());
        replicas.record(ShardId(1), 7, &a, 1).unwrap();
        replicas.record(ShardId(1), 8, &b, 2).unwrap();
        replicas.record(ShardId(1), 7, &b, 1).unwrap();
        assert!(replicas.record(ShardId(1), 8, &a, 3).is_err());
    }
}
