//! A Raft group has at most one leader in a term (Ongaro, "Consensus", 2014, §3.2: election safety).

use phoenixmldb_types::GroupId;
use std::collections::BTreeMap;

/// The leader of each group and term.
#[derive(Default)]
pub struct Leaders(BTreeMap<(GroupId, u64), u64>);

impl Leaders {
    /// Records that a node leads a term. Error: another node has led the same term.
    pub fn record(&mut self, group: GroupId, term: u64, node: u64) -> Result<(), String> {
        let known = *self.0.entry((group, term)).or_insert(node);
        if known != node {
            return Err(format!("group {group}, term {term}: both node{known} and node{node} lead"));
        }
        Ok(())
    }

    /// The number of leaderships so far.
    #[must_use]
    pub fn count(&self) -> usize {
        self.0.len()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn two_leaders_of_one_term_are_found() {
        let mut leaders = Leaders::default();
        leaders.record(GroupId::ORACLE, 2, 1).unwrap();
        leaders.record(GroupId::ORACLE, 3, 2).unwrap();
        leaders.record(GroupId::CONTROL, 2, 2).unwrap();
        assert!(leaders.record(GroupId::ORACLE, 2, 2).is_err());
    }
}
