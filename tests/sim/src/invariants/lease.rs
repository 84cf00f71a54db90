//! While a leader relies on a lease, no other leader can be elected: a majority of every set of voters is bound to it.

use std::collections::BTreeSet;

/// Checks a leader that would serve a strong read without asking anybody. `is_bound` tells whether another voter is
/// unable to vote for a successor. Error: the others could elect one.
pub fn check(leader: u64, voter_sets: &[BTreeSet<u64>], is_bound: impl Fn(u64) -> bool) -> Result<(), String> {
    for voters in voter_sets {
        let free: Vec<u64> = voters.iter().copied().filter(|id| *id != leader && !is_bound(*id)).collect();
        if 2 * free.len() >= voters.len() {
            return Err(format!("node{leader} relies on a lease, but the voters {free:?} are not bound to it"));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lease_without_a_bound_majority_is_a_violation() {
        let three = [BTreeSet::from([1, 2, 3])];
        assert!(check(1, &three, |id| id == 2).is_ok());
        assert!(check(1, &three, |_| false).is_err());
        assert!(check(1, &[three[0].clone(), BTreeSet::from([1, 4, 5])], |id| id == 2).is_err());
    }
}
