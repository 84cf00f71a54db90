//! Decides whether another process has the identity of this node's disk: its folder was copied, or a backup was started
//! beside the original. Both would vote, so a process takes part in Raft only after it knows that it is the only one.
//! Pure: greetings in, a decision out. `duplicate_check.rs` sends the greetings.
//!
//! ```text
//!  greet the members, and every address where this identity was seen
//!    ├─ another process has the identity ─┬─ it takes part in Raft, or has the better claim ─► this process ends
//!    │                                    └─ otherwise ──────────────────────────────────────► the other process ends
//!    ├─ a member runs, or all have answered, or time is up ──► take part in Raft
//!    └─ otherwise ───────────────────────────────────────────► greet again
//! ```
//!
//! Every node remembers the processes that have greeted it. So of two processes that greet the same member, the second
//! one learns of the first, even while the whole cluster starts and has no leader. Later the control leader checks each
//! registration again.
//!
//! No rule can find two processes on the two sides of a network partition, each with half of the members.

use super::greeting::Hello;
use crate::limits::{SEEN_PROCESSES_MAX, SILENT_MEMBERS_WAIT_MS};
use phoenixmldb_types::RaftId;
use std::collections::{BTreeSet, VecDeque};

/// What decides between two processes that have the same identity.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Claim {
    /// The identity, which is that of a disk.
    pub raft_id: RaftId,
    pub boot_id: u64,
    pub address: String,
    /// The process takes part in Raft.
    pub running: bool,
    /// The cluster last knew the node at another address.
    pub moved: bool,
}

impl From<&Hello> for Claim {
    fn from(hello: &Hello) -> Self {
        Self {
            raft_id: hello.member.raft_id,
            boot_id: hello.boot_id,
            address: hello.member.peer_address.clone(),
            running: hello.running,
            moved: hello.moved,
        }
    }
}

impl Claim {
    /// Whether these are two processes with the same identity.
    #[must_use]
    pub fn is_duplicate_of(&self, other: &Self) -> bool {
        self.raft_id == other.raft_id && self.boot_id != other.boot_id
    }

    /// Whether this process, which does not take part in Raft yet, has to give way to the other one. If both are
    /// starting, they come to the same result: the process that has not moved stays, because a copy is usually started
    /// on another machine.
    #[must_use]
    pub fn yields_to(&self, other: &Self) -> bool {
        self.is_duplicate_of(other) && (other.running || (other.moved, other.boot_id) < (self.moved, self.boot_id))
    }
}

/// The processes that have greeted this node, the latest one last.
#[derive(Default)]
pub struct SeenProcesses(VecDeque<Claim>);

impl SeenProcesses {
    /// Remembers a process in place of an earlier one with the same identity and address.
    pub fn remember(&mut self, seen: Claim) {
        self.0.retain(|known| (known.raft_id, &known.address) != (seen.raft_id, &seen.address));
        if self.0.len() >= SEEN_PROCESSES_MAX {
            self.0.pop_front();
        }
        self.0.push_back(seen);
    }

    /// Other processes with the same identity.
    pub fn duplicates_of(&self, claim: &Claim) -> impl Iterator<Item = &Claim> {
        self.0.iter().filter(|known| known.is_duplicate_of(claim))
    }
}

/// The result of greeting all addresses once.
#[derive(Default, Debug)]
pub struct GreetingRound {
    /// Members that have answered.
    pub answered: BTreeSet<RaftId>,
    /// One of them takes part in Raft, and so knows about others that do.
    pub one_runs: bool,
    /// An address accepted the connection and did not answer. It may be the other process on a busy machine.
    pub one_hangs: bool,
}

impl GreetingRound {
    /// Whether the process can stop greeting, `waited_ms` after the first greeting. While the whole cluster starts, a
    /// node that has `moved` waits longer, because a process may be starting at its former address.
    #[must_use]
    pub fn is_enough(&self, members: &BTreeSet<RaftId>, moved: bool, waited_ms: u64) -> bool {
        let all = members.is_subset(&self.answered) && (!moved || members.is_empty());
        waited_ms >= SILENT_MEMBERS_WAIT_MS || (!self.one_hangs && (self.one_runs || all))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn claim(boot_id: u64, running: bool, moved: bool) -> Claim {
        Claim { raft_id: RaftId(3), boot_id, address: format!("host{boot_id}:5433"), running, moved }
    }

    #[test]
    fn a_running_process_keeps_its_identity() {
        assert!(claim(1, false, false).yields_to(&claim(2, true, true)), "a running process always stays");
        assert!(claim(1, false, true).yields_to(&claim(2, false, false)), "a copy is started elsewhere");
        for (one, other) in [(false, false), (false, true), (true, false), (true, true)] {
            let (one, other) = (claim(1, false, one), claim(2, false, other));
            assert!(one.yields_to(&other) != other.yields_to(&one), "{one:?} {other:?}");
        }
        assert!(!claim(1, false, true).yields_to(&claim(1, true, false)), "that is this process itself");
        let other_disk = Claim { raft_id: RaftId(4), ..claim(2, true, false) };
        assert!(!claim(1, false, false).yields_to(&other_disk));
    }

    #[test]
    fn a_member_remembers_the_first_of_two_processes() {
        let mut seen = SeenProcesses::default();
        seen.remember(claim(1, false, false));
        seen.remember(claim(1, true, false));
        assert_eq!(seen.duplicates_of(&claim(1, false, false)).count(), 0);
        let first: Vec<&Claim> = seen.duplicates_of(&claim(2, false, true)).collect();
        assert_eq!(first, [&claim(1, true, false)], "as it was last");
        for raft_id in 0..SEEN_PROCESSES_MAX as u64 {
            seen.remember(Claim { raft_id: RaftId(raft_id + 10), ..claim(1, false, false) });
        }
        assert_eq!(seen.duplicates_of(&claim(2, false, true)).count(), 0, "only so many are remembered");
    }

    #[test]
    fn a_node_does_not_wait_for_dead_members() {
        let members: BTreeSet<RaftId> = [RaftId(1), RaftId(2)].into();
        let round = |answered: &[u64], one_runs, one_hangs| GreetingRound {
            answered: answered.iter().copied().map(RaftId).collect(),
            one_runs,
            one_hangs,
        };
        assert!(round(&[1, 2], false, false).is_enough(&members, false, 0));
        assert!(!round(&[1, 2], false, false).is_enough(&members, true, 0), "the original may be starting");
        assert!(round(&[1, 2], true, false).is_enough(&members, true, 0));
        assert!(!round(&[1], false, false).is_enough(&members, false, 0), "the second may know of another process");
        assert!(round(&[1], true, false).is_enough(&members, false, 0), "the cluster runs, and one member is down");
        assert!(!round(&[1], true, true).is_enough(&members, false, 0));
        assert!(round(&[], false, true).is_enough(&members, true, SILENT_MEMBERS_WAIT_MS));
        assert!(round(&[], false, false).is_enough(&BTreeSet::new(), true, 0), "a cluster of one");
    }
}
