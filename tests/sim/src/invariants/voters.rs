//! A replica stays in the cluster map as long as it has a vote, because its node deletes it when it leaves the map.

use phoenixmldb_types::shard_map::Replica;

/// Checks the voters that the current leader of a group knows. Error: one of them is not in the map.
pub fn check(voters: impl IntoIterator<Item = u64>, placed: &[Replica]) -> Result<(), String> {
    let unplaced = voters.into_iter().find(|id| placed.iter().all(|replica| replica.raft_id.0 != *id));
    unplaced.map_or(Ok(()), |id| Err(format!("disk {id} has a vote, but no replica in the map")))
}

#[cfg(test)]
mod tests {
    use super::*;
    use phoenixmldb_types::{NodeName, RaftId};

    #[test]
    fn a_voter_outside_of_the_map_is_found() {
        let placed = [1, 2].map(|id| Replica { node: NodeName::parse("n").unwrap(), raft_id: RaftId(id) });
        assert!(check([1], &placed).is_ok());
        assert!(check([1, 3], &placed).is_err());
    }
}
