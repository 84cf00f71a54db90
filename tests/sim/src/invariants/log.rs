//! Logs match, and committed entries are never lost (Ongaro, "Consensus", 2014, §3.2: log matching, leader
//! completeness, state machine safety).
//!
//! Nodes report entries when they write them, so that entries which are truncated later are checked too.

use phoenixmldb_types::GroupId;
use std::collections::BTreeMap;

/// An entry that a replica has written to its log.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Written {
    pub index: u64,
    pub term: u64,
    /// Hash of the whole entry.
    pub content: u64,
    /// The term of the entry before it in the same log. `None`: that entry is purged.
    pub before: Option<u64>,
}

/// What the nodes have reported about their logs.
#[derive(Default)]
pub struct Logs {
    groups: BTreeMap<GroupId, GroupLog>,
    own: BTreeMap<(GroupId, u64), ReplicaLog>,
}

#[derive(Default)]
struct GroupLog {
    /// The content and the term before of each entry, by index and term.
    entries: BTreeMap<(u64, u64), (u64, Option<u64>)>,
    /// The terms of committed entries, by index.
    committed: BTreeMap<u64, u64>,
    /// The last committed index, by the term in which a replica reported it. The term of the entry itself does not
    /// help, because leaders also commit entries of earlier leaders.
    committed_by: BTreeMap<u64, u64>,
}

/// The log of one replica.
#[derive(Default)]
struct ReplicaLog {
    terms: BTreeMap<u64, u64>,
    committed: u64,
    /// The furthest purge, up to which `terms` is forgotten. A crash may undo a purge, but the state keeps those entries.
    purged: u64,
    /// The latest term that is on the disk.
    kept_term: u64,
    /// Whether the disk was once replaced by an older copy.
    went_back: bool,
}

impl Logs {
    /// A node has written an entry. Error: another log has a different entry with the same index and term.
    pub fn written(&mut self, group: GroupId, node: u64, entry: Written) -> Result<(), String> {
        let own = self.own.entry((group, node)).or_default();
        own.terms.split_off(&entry.index);
        own.terms.insert(entry.index, entry.term);
        let Written { index, term, content, before } = entry;
        let known = self.groups.entry(group).or_default().entries.entry((index, term)).or_insert((content, before));
        if known.0 != content {
            return Err(format!("group {group}: two entries {index} of term {term}; the second is on node{node}"));
        }
        if let (Some(first), Some(second)) = (known.1, before)
            && first != second
        {
            return Err(format!(
                "group {group}: entry {index} of term {term} follows term {first}, and term {second} on node{node}"
            ));
        }
        known.1 = known.1.or(before);
        Ok(())
    }

    /// A node reports how far its log is committed and purged. Error: a different entry was committed at the same
    /// index.
    pub fn committed(&mut self, group: GroupId, node: u64, upto: u64, purged: u64) -> Result<(), String> {
        let own = self.own.entry((group, node)).or_default();
        let known = self.groups.entry(group).or_default();
        own.purged = own.purged.max(purged);
        if own.terms.first_key_value().is_some_and(|(first, _)| *first <= purged) {
            // A snapshot may have replaced the entries up to here.
            own.terms = own.terms.split_off(&(purged + 1));
        }
        if upto <= own.committed {
            return Ok(());
        }
        for (index, term) in own.terms.range(own.committed + 1..=upto) {
            let first = *known.committed.entry(*index).or_insert(*term);
            if first != *term {
                return Err(format!(
                    "group {group}: entry {index} was committed in term {first}, and in term {term} on node{node}"
                ));
            }
            let last = known.committed_by.entry(own.kept_term).or_default();
            *last = (*last).max(*index);
        }
        own.committed = upto;
        Ok(())
    }

    /// A replica has a vote with this term on its disk, so it may have sent that vote, or accepted entries of that
    /// term. Error: it had a later term before, and has forgotten its promise.
    pub fn keeps(&mut self, group: GroupId, node: u64, term: u64) -> Result<(), String> {
        let own = self.own.entry((group, node)).or_default();
        if term < own.kept_term {
            return Err(format!("group {group}: node{node} went back from term {} to {term}", own.kept_term));
        }
        own.kept_term = term;
        Ok(())
    }

    /// A node leads a term, and its log begins after `purged`. Error: the log lacks an entry that was committed before.
    pub fn leads(&mut self, group: GroupId, node: u64, term: u64, purged: u64) -> Result<(), String> {
        let own = self.own.entry((group, node)).or_default();
        let known = self.groups.entry(group).or_default();
        let Some(index) = known.committed_by.range(..term).map(|(_, index)| index).max() else { return Ok(()) };
        let committed = &known.committed[index];
        if *index <= purged.max(own.purged) || own.terms.get(index) == Some(committed) {
            return Ok(());
        }
        Err(format!(
            "group {group}: node{node} leads term {term} without entry {index} of term {committed}, committed before; it has \
             {:?} there",
            own.terms.get(index)
        ))
    }

    /// A node has truncated its log from an index on.
    pub fn cut(&mut self, group: GroupId, node: u64, from: u64) {
        self.own.entry((group, node)).or_default().terms.split_off(&from);
    }

    /// A node's disk was replaced by an older copy. Everything that was recorded about it is void, votes included.
    pub fn went_back(&mut self, group: GroupId, node: u64) {
        self.own.insert((group, node), ReplicaLog { went_back: true, ..ReplicaLog::default() });
    }

    /// A node was told that it once confirmed entries which its log lacks. Error: its disk was never replaced.
    pub fn recalled(&mut self, group: GroupId, node: u64) -> Result<(), String> {
        match self.own.get(&(group, node)) {
            Some(own) if own.went_back => Ok(()),
            _ => Err(format!("group {group}: node{node} has lost entries that it had confirmed")),
        }
    }

    /// A node has deleted its replica with the log. It still has to keep its votes.
    pub fn forgotten(&mut self, group: GroupId, node: u64) {
        let own = self.own.entry((group, node)).or_default();
        *own = ReplicaLog { kept_term: own.kept_term, went_back: own.went_back, ..ReplicaLog::default() };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const GROUP: GroupId = GroupId::ORACLE;

    fn entry(index: u64, term: u64, before: u64) -> Written {
        Written { index, term, content: index * 100 + term, before: Some(before) }
    }

    #[test]
    fn logs_that_do_not_match_are_found() {
        let mut logs = Logs::default();
        logs.written(GROUP, 1, entry(5, 2, 1)).unwrap();
        logs.written(GROUP, 2, entry(5, 2, 1)).unwrap();
        logs.written(GROUP, 3, Written { before: None, ..entry(5, 2, 1) }).unwrap();
        assert!(logs.written(GROUP, 3, Written { content: 1, ..entry(5, 2, 1) }).is_err());
        assert!(logs.written(GROUP, 3, entry(5, 2, 2)).is_err());
    }

    #[test]
    fn a_replaced_or_missing_committed_entry_is_found() {
        let mut logs = Logs::default();
        for node in [1, 2] {
            logs.written(GROUP, node, entry(1, 1, 0)).unwrap();
        }
        logs.keeps(GROUP, 1, 1).unwrap();
        logs.committed(GROUP, 1, 1, 0).unwrap();
        logs.written(GROUP, 3, entry(1, 2, 0)).unwrap();
        assert!(logs.leads(GROUP, 2, 3, 0).is_ok());
        assert!(logs.leads(GROUP, 4, 3, 1).is_ok(), "it has a snapshot of it");
        assert!(logs.leads(GROUP, 4, 1, 0).is_ok(), "deposed before it was committed, for all it knows");
        assert!(logs.leads(GROUP, 3, 3, 0).is_err());
        assert!(logs.committed(GROUP, 3, 1, 0).is_err());
    }

    #[test]
    fn a_purge_that_a_crash_undoes_loses_no_entry() {
        let mut logs = Logs::default();
        logs.written(GROUP, 1, entry(1, 1, 0)).unwrap();
        logs.committed(GROUP, 1, 1, 0).unwrap();
        logs.committed(GROUP, 1, 1, 1).unwrap();
        assert!(logs.leads(GROUP, 1, 2, 0).is_ok());
        logs.went_back(GROUP, 1);
        assert!(logs.leads(GROUP, 1, 2, 0).is_err());
    }

    #[test]
    fn earlier_leaders_may_lack_later_commits() {
        let mut logs = Logs::default();
        logs.written(GROUP, 3, entry(1, 1, 0)).unwrap();
        logs.written(GROUP, 1, entry(1, 2, 0)).unwrap();
        logs.written(GROUP, 3, entry(2, 9, 1)).unwrap();
        logs.keeps(GROUP, 3, 9).unwrap();
        logs.committed(GROUP, 3, 2, 0).unwrap();
        assert!(logs.leads(GROUP, 1, 2, 0).is_ok(), "it was cut off all the while");
        assert!(logs.leads(GROUP, 1, 10, 0).is_err());
    }

    #[test]
    fn a_forgotten_vote_is_found() {
        let mut logs = Logs::default();
        logs.keeps(GROUP, 1, 5).unwrap();
        logs.keeps(GROUP, 2, 4).unwrap();
        assert!(logs.keeps(GROUP, 1, 4).is_err());
        logs.forgotten(GROUP, 1);
        assert!(logs.keeps(GROUP, 1, 4).is_err(), "also when its copy went and came back");
        logs.keeps(GROUP, 1, 5).unwrap();
    }

    #[test]
    fn lost_confirmed_entries_are_found_unless_the_disk_went_back() {
        let mut logs = Logs::default();
        logs.written(GROUP, 1, entry(1, 1, 0)).unwrap();
        assert!(logs.recalled(GROUP, 1).is_err());
        logs.keeps(GROUP, 1, 5).unwrap();
        logs.went_back(GROUP, 1);
        logs.recalled(GROUP, 1).unwrap();
        logs.keeps(GROUP, 1, 4).unwrap();
    }

    #[test]
    fn truncated_entries_are_no_part_of_the_log() {
        let mut logs = Logs::default();
        for (index, term) in [(1, 1), (2, 1), (3, 1)] {
            logs.written(GROUP, 1, entry(index, term, 1)).unwrap();
        }
        logs.written(GROUP, 1, entry(2, 4, 1)).unwrap();
        logs.committed(GROUP, 1, 2, 0).unwrap();
        logs.written(GROUP, 2, entry(2, 1, 1)).unwrap();
        assert!(logs.committed(GROUP, 2, 2, 0).is_err());
    }
}
