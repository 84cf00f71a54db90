//! Old versions that no read can see are removed. When nobody writes any more, each document has one version left.

use crate::world::World;
use phoenixmldb_shard::retention;
use phoenixmldb_store::version_gc;
use phoenixmldb_types::Timestamp;
use std::time::Duration;
use tokio::time::Instant;

/// Longest wait, in milliseconds: the history that is kept, and a few passes of the garbage collection.
const COLLECTED_MS: u64 = 30_000;

/// Waits until no replica has old versions left. Error: one still has some.
pub async fn check(world: &World) -> Result<(), String> {
    let deadline = Instant::now() + Duration::from_millis(COLLECTED_MS);
    for shard in &world.map().shards.shards {
        for replica in &shard.replicas {
            loop {
                let running = world.running_named(&replica.node).ok_or("a node is down")?;
                let view = running.replicas.kv().snapshot();
                let found = version_gc::find(&*view, shard.id, Timestamp::MAX, None, (1, usize::MAX));
                let found = found.map_err(|error| error.to_string())?;
                let Some((container, name)) = found.documents.first() else { break };
                if Instant::now() > deadline {
                    let retention = retention::get(&*view, shard.id, container.base());
                    return Err(format!(
                        "old versions of {name} are left in shard {} on {}, under {retention:?}",
                        shard.id, replica.node
                    ));
                }
                tokio::time::sleep(Duration::from_millis(100)).await;
            }
        }
    }
    Ok(())
}
