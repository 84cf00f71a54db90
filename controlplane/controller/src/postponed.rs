//! Postpones the re-replication of a lost disk while `restore-node` stages a backup on the replacement.
//!
//! A postponement is a lease in the leader's memory. If the command or the leader goes away, the rebuild proceeds
//! without the backup.

use crate::limits::REBUILD_POSTPONED_MS_MAX;
use phoenixmldb_state::{Command, Relocation, node_of_lost_disk};
use phoenixmldb_types::NodeName;
use std::collections::BTreeMap;
use std::time::Duration;

/// When the postponement of each node ends, on the monotonic clock.
#[derive(Default, Debug)]
pub(crate) struct PostponedRebuilds(BTreeMap<NodeName, Duration>);

impl PostponedRebuilds {
    /// Replaces the postponement of a node. Zero ends it.
    pub(crate) fn set(&mut self, node: NodeName, postpone_ms: u64, now: Duration) {
        self.0.insert(node, now + Duration::from_millis(postpone_ms.min(REBUILD_POSTPONED_MS_MAX)));
        self.0.retain(|_, until| *until > now);
    }

    /// The command without the moves of shards that have to wait.
    pub(crate) fn filter(&self, mut command: Command, now: Duration) -> Option<Command> {
        let Command::BeginMoves { moves, .. } = &mut command else { return Some(command) };
        let waits = |relocation: &Relocation| {
            let node = node_of_lost_disk(&relocation.from.node);
            let is_postponed = self.0.iter().any(|(name, until)| Some(name.as_str()) == node && *until > now);
            is_postponed && relocation.group.as_shard().is_some()
        };
        moves.retain(|relocation| !waits(relocation));
        (!moves.is_empty()).then_some(command)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use phoenixmldb_types::shard_map::Replica;
    use phoenixmldb_types::{GroupId, RaftId, ShardId};

    #[test]
    fn only_the_shards_of_the_lost_disk_wait_and_not_for_ever() {
        let name = |text: &str| NodeName::parse(text).unwrap();
        let passes = |postponed: &PostponedRebuilds, group, from: &str, now_s| {
            let from = Replica { node: name(from), raft_id: RaftId(3) };
            let moves = vec![Relocation { group, from, replicas: Vec::new() }];
            let command = Command::BeginMoves { moves, reason: String::new(), now_ms: 0 };
            postponed.filter(command, Duration::from_secs(now_s)).is_some()
        };
        let shard = GroupId::shard(ShardId(1));
        let mut postponed = PostponedRebuilds::default();
        postponed.set(name("node3"), u64::MAX, Duration::ZERO);
        assert!(!passes(&postponed, shard, "node3-old", 1));
        assert!(passes(&postponed, shard, "node2-old", 1) && passes(&postponed, GroupId::ORACLE, "node3-old", 1));
        assert!(passes(&postponed, shard, "node3-old", REBUILD_POSTPONED_MS_MAX / 1_000));
        postponed.set(name("node3"), 0, Duration::from_secs(1));
        assert!(passes(&postponed, shard, "node3-old", 1));
    }
}
