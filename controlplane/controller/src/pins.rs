//! Shard leaders that an operator has chosen: the plan that moves them, and how long they stay pinned. Pure.

use crate::time_span::span;
use phoenixmldb_state::{Arrangement, ClusterState, Command};
use phoenixmldb_types::shard_map::Shard;
use phoenixmldb_types::{GroupId, NodeName, ShardId};

/// Why the nodes are uneven while the planned leaders have not taken over yet.
pub(crate) const LEADERS_RETURNING: &str = "leaders are returning to their preferred nodes";

/// Makes `to` the preferred leader of the `wanted` shards, or of all shards if `wanted` is empty. Shards without a
/// replica that stays on that node are left out.
pub(crate) fn led_by(state: &ClusterState, to: &NodeName, wanted: &[ShardId]) -> Vec<Arrangement> {
    let is_chosen = |shard: &&Shard| {
        let stays = state.voters(GroupId::shard(shard.id)).any(|replica| replica.node == *to);
        stays && (wanted.is_empty() || wanted.contains(&shard.id))
    };
    let arranged = |shard: &Shard| {
        let mut replicas = shard.replicas.clone();
        replicas.sort_by_key(|replica| replica.node != *to);
        Arrangement { shard: shard.id, replicas }
    };
    state.shards.shards.iter().filter(is_chosen).map(arranged).collect()
}

/// When the last pin expires, and how to end it earlier.
pub(crate) fn describe(state: &ClusterState, now_ms: u64) -> String {
    let left_ms = state.pinned.values().max().map_or(0, |until_ms| until_ms.saturating_sub(now_ms));
    format!(
        "an operator has pinned leaders for another {}; to release them: phoenixmldb-cluster rebalance",
        span(left_ms.div_ceil(1_000))
    )
}

/// The command that releases all pins, or `None` if there are none. It is a pin that has already expired.
pub(crate) fn release(state: &ClusterState, now_ms: u64) -> Option<Command> {
    let shards: Vec<ShardId> = state.pinned.keys().copied().filter(|shard| state.is_pinned(*shard, now_ms)).collect();
    let text = "pinned leaders are released for rebalancing".to_owned();
    (!shards.is_empty()).then_some(Command::PinLeaders { shards, until_ms: 0, text, now_ms })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::{SHARD, WALL_MS, cluster, join, name};
    use phoenixmldb_state::{Outcome, Relocation, apply};
    use phoenixmldb_types::RaftId;
    use phoenixmldb_types::shard_map::Replica;

    #[test]
    fn pins_show_their_expiry_and_can_be_released() {
        let mut state = cluster();
        let until_ms = WALL_MS + 90_000;
        let pin = Command::PinLeaders { shards: vec![ShardId(1)], until_ms, text: String::new(), now_ms: WALL_MS };
        apply(&mut state, &pin);
        assert!(describe(&state, WALL_MS).contains("for another 1m 30s;"));
        let command = release(&state, WALL_MS).unwrap();
        assert_eq!(apply(&mut state, &command), Outcome::Done);
        assert!(!state.is_pinned(ShardId(1), WALL_MS));
        assert!(release(&state, WALL_MS).is_none());
    }

    #[test]
    fn a_transfer_skips_replicas_that_are_leaving_the_node() {
        let mut state = cluster();
        join(&mut state, 4, false);
        let replica = |n: u64| Replica { node: name(n), raft_id: RaftId(n) };
        let moves = vec![Relocation { group: SHARD, from: replica(2), replicas: [1, 3, 4, 2].map(replica).into() }];
        apply(&mut state, &Command::BeginMoves { moves, reason: String::new(), now_ms: WALL_MS });
        for (to, count) in [(2, 1), (3, 2)] {
            let shards = led_by(&state, &name(to), &[]);
            assert_eq!(shards.len(), count);
            let command = Command::Arrange { shards, clock: Vec::new(), now_ms: WALL_MS };
            assert_eq!(apply(&mut state, &command), Outcome::Done);
        }
    }
}
